# pg_quorum, the shell command, does what an administrator does with it.
#
# Set-up: quorum.database, since the command has to find it, and to create it.
# Set-up: quorum.node_name, for a server that replaces another.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB = 'shop';
my $c = QuorumCluster->new(nodes => 2, faults => 1, conf => "quorum.database = shop\n");
my ($n1, $n2) = $c->nodes;

# (exit code, output, what it has run)
sub command
{
	my ($node, @words) = @_;
	my ($out, $err) = ('', '');

	delete local $ENV{PGDATABASE};
	IPC::Run::run([ 'pg_quorum', '-h', $node->host, '-p', $node->port, @words ], '<', \undef, '>', \$out, '2>', \$err);
	my $code = $? >> 8;
	diag("pg_quorum @words: $code\n$out$err") if $ENV{VERBOSE};
	return ($code, $out, $err);
}
sub member { my ($node) = @_; return sprintf 'host=%s port=%d dbname=%s', $node->host, $node->port, $db; }

my ($code, $out, $err) = command($n1);
is($code, 64, 'without a command it says how it is used');
like($out, qr/switchover/, 'in full');

$c->restart($n1, $n2);
$n1->safe_psql('postgres', q(CREATE DATABASE shop TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'));
like((command($n1, 'status'))[2], qr/^pg_quorum: run CREATE EXTENSION/,
	'status says what comes first');
$n1->safe_psql($db, 'CREATE EXTENSION pg_quorum');
like((command($n1, 'status'))[1], qr/^This server: \w/m, 'status says why there are no members');
($code, $out, $err) = command($n1, 'check');
like($err, qr/^\+ in database shop: SELECT \* FROM quorum.check_database\(\)/m,
	'before there is a cluster the database is checked; it prints what it runs');

# PostgreSQL writes this file at the first connection to a database, and again after it has vacuumed a catalog.
my $cache_file = $n1->data_dir . '/base/' . $n1->safe_psql($db, q(SELECT oid FROM pg_database WHERE datname = 'postgres')) . '/pg_internal.init';
ok( QuorumCluster::poll(sub {
		$n1->safe_psql($db, 'SELECT');
		unlink $cache_file;
		$c->fault($n1, volume => 4096);
		my $works = $n1->psql('postgres', 'SELECT', stderr => \$err) != 0 && (command($n1, 'status'))[1] =~ /^This server/m;
		$c->no_fault($n1, 'volume');
		return $works;
	}),
	'status finds the database when a full volume closes database postgres');
like($err, qr/could not write init file/, '... as it did');
$n1->safe_psql($db, 'CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.create_cluster()');
$c->wait_until('n1 leads', sub { $c->ask($n1, 'SELECT role FROM quorum.status') eq 'leader' });

($code, $out, $err) = command($n2, 'join', member($n1) =~ s/ dbname.*//r);
is($code, 0, 'a server joins') or diag($err);
is($n2->safe_psql($db, 'SHOW server_encoding'), 'LATIN1', 'the database was created like the original');
like($out, qr/n2 +\| follower/, 'and is in the table of members');
unlike($err, qr/pgq1-/, 'its token is not shown');
$n1->safe_psql($db, q(SELECT quorum.add_database(); INSERT INTO t VALUES (1)));

($code, $out) = command($n2, 'status', '-o', 'json', '-q');
is($n1->safe_psql($db, "SELECT jsonb_array_length((\$\$$out\$\$::jsonb)->'members')"), '2', 'status as JSON');

# Health is still changing, as members' reports of the join arrive.
my $state;
QuorumCluster::poll(sub {
	($code, $out) = command($n2, 'check', '-o', 'json');
	$state = $n2->safe_psql($db, q(SELECT max(CASE state WHEN 'critical' THEN 2 WHEN 'warning' THEN 1 ELSE 0 END) FROM quorum.health));
	return $code == $state;
});
is($code, $state, 'check ends with the worst state');
($code, $out) = command($n1, 'switchover', 'n2');
like($out, qr/n2 +\| leader/, 'another member leads');

# --- a copy becomes a member ---

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $n3 = PostgreSQL::Test::Cluster->new('n3');
($code, $out, $err) = command($n1, 'clone', member($n1), $n3->data_dir, '--name', 'n3', '--address', "127.0.0.1:$port");
is($code, 0, 'a data directory is copied') or diag($err);
$n3->append_conf('postgresql.conf', sprintf "port = %d\nunix_socket_directories = '%s'\n", $n3->port, $n3->host);
$c->adopt_node($n3, $port);
$n3->start;
($code, $out, $err) = command($n3, 'join', member($n1));
is($code, 0, 'and joins') or diag($err);
$c->settle;
$c->tables_equal('t', 'with its rows');

# --- backup, and a new version ---

my $dir = PostgreSQL::Test::Utils::tempdir_short() . '/backup';
($code, $out, $err) = command($n1, 'backup', $dir);
is($code, 0, 'a backup is made and checked') or diag($err);
ok(-e "$dir/backup_manifest", 'there it is');
$c->comes_to_be($n2, 'SELECT count(*) FROM quorum.members WHERE reachable', 3, 'all members are up');

# Only the words say which server is meant.
sub bare_command { delete local @ENV{qw(PGHOST PGPORT PGDATABASE)}; return join '', run_command([ 'pg_quorum', @_ ]); }
like(bare_command(@$_, 'status'), qr/n1 +\| follower/, "options as for psql: @{[ map { s/[\/\d].*//r } @$_ ]}")
  for [ '-h' . $n1->host, '-p' . $n1->port ], [ '--host=' . $n1->host, '--port', $n1->port, '--no-password' ], [ '--dbname=' . member($n1) =~ s/ dbname.*//r ],
  [ '-qh', $n1->host, '--po=' . $n1->port, '--user', scalar getpwuid $<, '--' ];
like(bare_command('-D', $n2->data_dir, '-U', scalar getpwuid $<, qw(-o json status)), qr/"node_name": "n2"/, '-D names a server');
like(bare_command(@{ $_->[0] }), $_->[1], "refused: @{[ map { s/[\/=].*//r } @{ $_->[0] } ]}")
  for [ [qw(upgrade madrid)], qr/^pg_quorum: usage.*-D DIR/ ],
  [ [ 'status', member($n1) ], qr/^pg_quorum: usage/ ], [ [qw(status -h)], qr/-h needs a value/ ],
  [ [ '-h', "$dir-far", '-D', $n2->data_dir, 'upgrade' ], qr/in one way/ ], [ [qw(join berlin)], qr/MEMBER is a connection string/ ],
  [ [ '-h', 'madrid', 'clone', member($n1), "$dir-4", qw(--name x --address x) ], qr/run it on the new server/ ];

SKIP:
{
	skip 'this is not Debian', 4 unless eval { require PgCommon };
	my $major = $n1->pg_version->major;
	local $ENV{PG_CLUSTER_CONF_ROOT} = PostgreSQL::Test::Utils::tempdir;

	mkdir "$ENV{PG_CLUSTER_CONF_ROOT}/$major";
	symlink $n2->data_dir, "$ENV{PG_CLUSTER_CONF_ROOT}/$major/second" or die $!;
	like(bare_command('check'), qr/quorum.health/, "Debian's only cluster is found, on any port and socket");
	symlink $n1->data_dir, "$ENV{PG_CLUSTER_CONF_ROOT}/$major/first" or die $!;
	local $ENV{PGCLUSTER} = "$major/first";
	bare_command('--cluster', "$major/second", 'backup', "$dir-5");
	like(slurp_file("$dir-5/postgresql.conf"), qr/node_name = 'n2'/, '--cluster goes before PGCLUSTER');
	like(bare_command('status'), qr/n1 +\| follower/, 'PGCLUSTER');
	like(bare_command('--cluster', "$major/third", 'status'), qr/no cluster $major.third/, 'a cluster that does not exist');
}
is(bare_command('--version'), 'pg_quorum ' . $c->ask($n1, 'SHOW quorum.version'), '--version');
$out = bare_command('-p', $n1->port, '-d', member($n2) . " password='open sesame'", 'backup', "$dir-2");
like(slurp_file("$dir-2/postgresql.conf"), qr/node_name = 'n2'/, 'a backup is of the server that a connection string names');
unlike($out . bare_command('clone', "postgres://kim:sesame\@/shop?host=$dir", "$dir-3", qw(--name x --address x)), qr/sesame/, 'no password is printed');
unlike(bare_command(@$_), qr/sesame/, "... nor by a mistake: $_->[0]" =~ s/sesame//r)
  for [qw(--password=sesame status)], [qw(-Wsesame status)], [ 'join', 'postgres://kim:sesame@[/shop' ], [ '-d', 'password=open sesame', 'backup', "$dir-3" ];
like((command($n3, 'upgrade', '--restart', 'true'))[2], qr/has not restarted this server/, 'upgrade notices if another server is restarted');
rename $n3->data_dir, $n3->data_dir . '.far' or die $!;
like((command($n3, 'upgrade'))[2], qr/on the server's machine/, '... and refuses one whose directory is not here');
rename $n3->data_dir . '.far', $n3->data_dir or die $!;

($code, $out, $err) = command($n2, 'upgrade');
is($code, 0, 'the leader is upgraded') or diag($err);
like($err, qr/transfer_leadership.*pg_ctl.*restart.*ALTER EXTENSION pg_quorum UPDATE/s, 'another one led meanwhile');
$n2->_update_pid(1);
$c->settle;

$n3->stop;
$c->comes_to_be($n1, 'SELECT count(*) FROM quorum.members WHERE reachable', 2, 'a member is down');
like((command($n1, 'upgrade'))[2], qr/would lose its majority/, 'so another one is not restarted');
is((command($n1, 'check'))[0], 2, 'and check is critical');

my $again = $c->add_node(name => 'n3_again', conf => "quorum.node_name = 'n3'\n");
$again->start;
like((command($again, 'join', member($n1)))[2], qr/already has a member named "n3"/, 'the name of a lost member is taken');
($code, $out, $err) = command($again, 'join', '--replace', member($n1));
is($code, 0, 'join --replace') or diag($err);
$c->comes_to_be($n1, 'SELECT count(*), count(*) FILTER (WHERE reachable AND is_voter) FROM quorum.members', '3|3', '... takes its place');

# --- one writer, and members that cannot be it ---

sub status_shows
{
	my ($node, $pattern, $what) = @_;

	ok(QuorumCluster::poll(sub { ($out = (command($node, 'status'))[1]) =~ $pattern }), $what) or diag($out);
}

$n1->safe_psql($db, q(SELECT quorum.set_writers('one')));
my $postmaster = $n2->{_pid};
kill 'STOP', $postmaster;
status_shows($n1, qr/^ n2 .*\| .*takes no new connections/m, 'status shows a postmaster that hangs');
kill 'CONT', $postmaster;

$n1->safe_psql($db, q(SELECT quorum.alter_member('n2', kind => 'read_only')));
$n1->safe_psql($db, q(SELECT quorum.remove_member('n3')));

# The server lists itself only if it has not received the entry that removes it.
status_shows($again, qr/\A(?!.*^ n3 +\| (?!removed)).*^ n1 +\| not known.*^This server: removed/ms,
	'a removed server does not list itself as a follower');
like((command($n1, 'switchover'))[2], qr/has no other data member/, 'switchover says that only a read-only member is left');
done_testing();
