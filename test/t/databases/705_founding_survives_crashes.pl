# Founding a cluster that replicates all databases: what is refused, crashes at each step, and clients meanwhile.
# Then turning that off and on again.
#
# Set-up: quorum.database, to change it by mistake.
# Set-up: max_worker_processes, to have too few.
# Set-up: wal_level, for what only the home database can have.
use strict;
use warnings;

use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 1, databases => 'all', wait_points => 1,
	conf => "wal_level = logical\n");
my $node = $c->node(1);
my $odd = q(it's "a=b");
my $MODE = 'SELECT databases FROM quorum.status';
my $LOCAL_TABLES = 'SELECT count(*) FROM quorum._ordinary_table';
my $HAS_EXTENSION = q(SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum');

sub sql { return $node->safe_psql(@_); }
sub in_each { my ($sql, @databases) = @_; return join ' ', map { sql($_, $sql) } @databases; }
sub set { sql('postgres', "ALTER SYSTEM SET $_[0]; SELECT pg_reload_conf()"); }

# The statement goes on by itself.
sub begin_in_background
{
	my ($database, $sql) = @_;
	my $session = $c->in($database)->session($node);

	$session->query_until(qr/begun/, "\\echo begun\n$sql;\n");
	return $session;
}

$c->copy_extension($node);
$node->append_conf('postgresql.conf', 'max_worker_processes = 7');
$node->start;
sql('postgres', q(CREATE EXTENSION IF NOT EXISTS pg_quorum; CREATE TABLE at_home (id int); CREATE ROLE owner; CREATE DATABASE app OWNER owner));
sql('app', q(SET ROLE owner; CREATE TABLE t (id serial PRIMARY KEY); INSERT INTO t SELECT FROM generate_series(1, 10); SELECT lo_from_bytea(4711, 'x')));
sql('postgres', q(CREATE DATABASE "it's ""a=b""" TEMPLATE app));
my %oid = map { split /\|/ } split /\n/, sql('postgres', 'SELECT datname, oid FROM pg_database');
my @further = ('template1', 'app', $odd);

# --- refusals ---

my $CREATE = 'SELECT quorum.create_cluster()';

$c->fails_with($node, $CREATE, '53400', qr/at least 8/, 'founding needs worker slots');
$node->append_conf('postgresql.conf', 'max_worker_processes = 24');
$node->restart;

set('quorum.writers = \'all\'');
$c->comes_to_be($node, 'SHOW quorum.writers', 'all', 'all members are to write');
$c->fails_with($node, $CREATE, '55000', qr/requires one writer/, 'founding needs one writer');
set('quorum.writers = \'one\'');
$c->comes_to_be($node, 'SHOW quorum.writers', 'one', 'one member is to write');

# A slot in a further database is no obstacle.
sql('app', q(SELECT pg_create_logical_replication_slot('slot', 'pgoutput')));
sql('app', 'CREATE TABLE parted (n int) PARTITION BY LIST (n); CREATE UNLOGGED TABLE part PARTITION OF parted DEFAULT');
sql($odd, 'CREATE SCHEMA quorum');
$c->fails_with($node, $CREATE, '0A000', qr/In database "app", partition "part" .*In database "\Q$odd\E", schema "quorum" already exists/s,
	'and all databases in which the extension or add_database() would fail');
is(in_each($HAS_EXTENSION, @further) . '|' . sql('postgres', 'SELECT cluster_id, databases FROM quorum.status'), '0 0 0||', 'nothing has changed');
sql('app', 'DROP TABLE parted');
sql($odd, 'DROP SCHEMA quorum');

# --- crashes, and clients ---

my $early = $c->in('app')->session($node);

$early->query_safe('BEGIN; CREATE TABLE never_committed (n int)');
$c->hold_at($node, 'installing-extension');
my $founder = begin_in_background('postgres', $CREATE);

$c->wait_held_at($node, 'installing-extension');
is(sql('postgres', $MODE), 'founding', 'quorum.status says that founding is under way');
is(sql('postgres', q(SELECT count(*) FROM pg_stat_activity WHERE datname = 'app')), 0, 'a session from before has been closed');

my $client = begin_in_background('app', 'CREATE TABLE meanwhile AS SELECT 1 AS n');

$c->wait_until('the client waits', sub { $c->held_at($node, 'installing-extension') == 2 });
is(sql('postgres', q(SELECT state FROM pg_stat_activity WHERE query ~ '^CREATE TABLE meanwhile')), 'active', 'a new one waits for the extension');
$c->hold_at($node, 'installing-extension', '*: 1');
$client->query_safe('INSERT INTO t DEFAULT VALUES');

my $held = 'installing-extension';

for my $next ([ 'founding-database', "*: $oid{app}" ], [ 'database-founded', "*: $oid{app}" ], [])
{
	$c->kill9($node);
	$c->release_at($node, $held);
	$c->hold_at($node, @$next) if @$next;
	$c->restart($node);
	$c->wait_held_at($node, $held = $next->[0]) if @$next;
}
$c->comes_to_be($node, $MODE, 'all', 'founding resumes after a crash at each step');
is(in_each($LOCAL_TABLES, 'postgres', @further), '0 0 0 0', 'no table is left out, neither at home');
is(sql('app', 'SELECT (SELECT count(*) FROM t), (TABLE meanwhile), lo_get(4711)'), '11|1|\x78', 'all rows are there');
is(sql($odd, 'INSERT INTO t DEFAULT VALUES RETURNING id'), 11, 'sequences go on');

# --- what the mode refuses ---

$c->fails_with($node, q(SELECT quorum.set_writers('all')), '0A000', qr/set_databases\('home'\)/, 'all members cannot write');
$c->in('app')->fails_with($node, 'DROP EXTENSION pg_quorum CASCADE', '0A000', qr/in this database/, 'the extension cannot be dropped in a further database');
$c->fails_with($node, q(SELECT quorum.set_databases('some')), '22023', qr/Valid values/, 'an unknown value');
$c->fails_with($node, 'SELECT quorum.set_databases(NULL)', '22004', undef, 'a null');
$c->fails_with($node, q(SET ROLE owner; SELECT quorum.set_databases('home')), '42501', undef, 'a role without rights');

$node->stop;
$node->append_conf('postgresql.conf', 'quorum.database = app');
$c->restart($node);
ok($c->log_matches($node, qr/quorum.database is "app", but the home database is "postgres"/), 'a further database cannot become the home database');
$node->stop;
$node->append_conf('postgresql.conf', 'quorum.database = postgres');
$c->restart($node);
$c->writer;

# --- turning it off ---

my $old_copy = $c->copy_of($node, 'n2');

sql($odd, 'CREATE TABLE stamped (at quorum.hlc)');
$c->hold_at($node, 'releasing-database', "*: $oid{app}");
sql('postgres', 'CREATE DATABASE dropped');
$founder = begin_in_background('postgres', q(DROP DATABASE dropped; SELECT quorum.set_databases('home')));
$c->wait_held_at($node, 'releasing-database');
$c->in($odd)->fails_with($node, 'CREATE TABLE too_late ()', '57P03', qr/ceasing/, 'a database that is about to be released takes no statements');
$c->kill9($node);
$c->release_at($node, 'releasing-database');
$c->restart($node);
$c->comes_to_be($node, $MODE, 'home', 'releasing resumes after a crash');
is(in_each($HAS_EXTENSION, @further), '0 0 1', 'the extension stays only where a table needs it');
is(in_each('INSERT INTO t DEFAULT VALUES; SELECT count(*), (SELECT count(*) FROM pg_trigger WHERE tgrelid = \'t\'::regclass) FROM t', 'app', $odd),
	'12|0 12|0', 'the tables are ordinary ones, and their sequences go on');
is(sql('postgres', 'SELECT count(*) FROM pg_database WHERE datconnlimit = -2'), 0, 'nothing remains of a database that has just been dropped');

# --- turning it on again, while clients create tables and write ---

sql('postgres', q(SELECT quorum.set_writers('all')));
$c->fails_with($node, q(SELECT quorum.set_databases('all')), '55000', qr/requires one writer/, 'set_databases() needs one writer');
sql('postgres', q(SELECT quorum.set_writers('one')));

# Adding this many tables takes so long that the client always creates another one meanwhile.
sql('app', join '; ', map { "CREATE TABLE idle_$_ (id int PRIMARY KEY)" } 1 .. 300);

my $dir = PostgreSQL::Test::Utils::tempdir;
my $pid = fork // die "fork: $!";

if ($pid == 0)
{
	for (my $n = 1; !-e "$dir/stop"; $n++)
	{
		my ($state) = $c->in('app')->try_sql($node, "BEGIN; CREATE TABLE busy_$n AS SELECT $n AS n; INSERT INTO meanwhile VALUES (-$n); COMMIT");

		append_to_file("$dir/acknowledged", "$n\n") if $state eq '';
		select undef, undef, undef, 0.02;
	}
	POSIX::_exit(0);
}
sub acknowledged { my @numbers = -e "$dir/acknowledged" ? split /\n/, slurp_file("$dir/acknowledged") : (); return @numbers; }

$c->wait_until('the client works', sub { acknowledged() > 0 });
my ($state, undef, $error) = $c->try_sql($node, q(SELECT quorum.set_databases('all')));

append_to_file("$dir/stop", '');
waitpid $pid, 0;
is($state, '', 'set_databases() succeeds beside a busy client') or diag $error;
is(in_each($LOCAL_TABLES, @further), '0 0 0', 'none of its tables is left out');
is(sql('app', 'SELECT count(*) FROM meanwhile WHERE to_regclass(\'busy_\' || -n) IS NOT NULL AND -n IN (' . join(', ', acknowledged()) . ')'),
	scalar(acknowledged()), 'none of its commits is lost');

# --- a second member ---

# The copy has the mode of the cluster, and the log reaches back to it. But its databases were not released and founded.
my $second = $c->adopt_node($old_copy, $c->raft_port($old_copy));

$c->restart($second);
$c->try_sql($second, $c->join_sql($node));
ok($c->log_matches($second, qr/databases are from before the last call/), 'a backup from before these changes cannot follow them by the log');
$c->comes_to_be($node, 'SELECT count(*) FROM quorum.members WHERE is_voter AND stopped_index IS NULL', 2, 'but is rebuilt');
$c->in($_)->ddl('INSERT INTO t DEFAULT VALUES') for 'app', $odd;
$c->databases_equal('and then has all databases');
is($c->ask($second, $MODE), 'all', 'and knows the mode');
$c->fails_with($node, q(SELECT quorum.set_databases('home')), '55000', qr/These members have tables: "n2"/, 'which can no longer change');
is(($c->try_sql($node, q(SELECT quorum.set_databases('all'))))[0], '', 'but can be repeated');

done_testing();
