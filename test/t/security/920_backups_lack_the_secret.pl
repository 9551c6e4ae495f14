# A base backup does not have the cluster's secret, so a copy joins only with an
# administrator's help.
#
# Set-up: logging_collector, log_statement, so that a backup has a server log with the
# token's statement.
# Set-up: quorum.secret_file, quorum.copy_conninfo, quorum.ssl, which can name files that
# backups have.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $c->nodes;
my $outside = PostgreSQL::Test::Utils::tempdir_short();

sub secret_of { return pack 'H*', $c->ask($_[0], 'SELECT quorum.join_token()') =~ /^pgq1-(\w*)/; }

sub write_file
{
	my ($file, $text) = @_;

	unlink $file;
	append_to_file($file, $text);
	chmod 0600, $file;
}

# The files of a new base backup that have one of these secrets, as it is or as in a token.
sub files_with
{
	my ($node, @secrets) = @_;
	my $dir = "$outside/backup";

	system_or_bail('rm', '-rf', $dir);
	system_or_bail('pg_basebackup', '-d', $node->connstr, '-U', 'archivist', '-D', $dir,
		'-c', 'fast', '--no-sync', '--no-manifest');
	return (run_command([ 'grep', '-rlF', (map { ('-e', $_, '-e', unpack 'H*', $_) } @secrets),
		$dir ]))[0] =~ s/\Q$dir\E\///gr;
}

sub configure
{
	my ($node, %settings) = @_;

	$node->safe_psql($db, "ALTER SYSTEM SET $_ = '$settings{$_}'") for keys %settings;
	$node->reload;
}

sub health_says
{
	my ($wanted, $what) = @_;

	$c->comes_to_be($n1, q(SELECT coalesce(string_agg(node_name || ': ' || detail, '; '
			ORDER BY node_name, detail), 'nothing')
		FROM quorum.health WHERE check_name = 'credentials'), $wanted, $what);
}

$n2->append_conf('postgresql.conf', "logging_collector = on\nlog_statement = all\n");
$c->found;
$c->ddl('CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE archivist LOGIN REPLICATION');
my $secret = secret_of($n1);

# --- what a role with only REPLICATION gets ---

is(files_with($n1, $secret), '', q(the founder's backup lacks the secret));
is(files_with($n2, $secret), '', q(so does that of a member that has joined, with its server log));

my $join = sprintf q(SELECT quorum.join_cluster('%s')), $c->address($n1);
my $copy = $c->copy_of($n1, 'copy');

$copy->start;
$c->fails_with($copy, $join, '28000', qr/HINT:.*join_token.*backup/s,
	'a copy cannot join by itself');
is($n1->safe_psql($db, 'SELECT count(*) FROM quorum.members'), 2, 'and is no member') or die;

# --- the administrator's ways ---

$copy->safe_psql($db, 'SELECT quorum.force_new_cluster()');
like(secret_of($copy), qr/^(?!$secret)\w{32}$/,
	'a copy that begins a new cluster makes a secret of its own');
is(files_with($copy, secret_of($copy)), '', 'which its backups lack, too');
$copy->stop('immediate');

my $clone = PostgreSQL::Test::Cluster->new('clone');
my @as_clone =
  ('--name', 'clone', '--address', '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port());

command_checks_all([ 'pg_quorum', 'clone',
		$n1->connstr($db) . ' user=archivist', "$outside/clone", @as_clone ],
	0, [qr/pg_quorum join/], [qr/the copy lacks the cluster's secret/],
	'a clone by a role with only REPLICATION is told what it lacks');
system_or_bail('rm', '-r', "$outside/clone");
command_ok([ 'pg_quorum', 'clone', $n1->connstr($db), $clone->data_dir, @as_clone ],
	'a superuser clones a member');
$clone->append_conf('postgresql.conf', 'port = ' . $clone->port);
$clone->start;
is(($c->try_sql($clone, $join))[0], '', 'that clone joins without a token');
$n1->safe_psql($db, q(SELECT quorum.remove_member('clone')));

# The member is paused, so that the call lasts.
my $session = $c->session($clone);
my $statement = $c->join_sql($n1);

$c->pause($n1);
$session->query_until(qr/go/, "\\echo go\n$statement;\n");
$c->comes_to_be($clone, q(SELECT query ~ 'pgq1-[*-]+''' FROM pg_stat_activity
		WHERE query ^@ 'SELECT quorum.join_cluster' AND state = 'active'),
	't', 'pg_stat_activity does not show the token of a join');
$clone->stop('immediate');
$session->{run}->kill_kill;
$c->resume($n1);

# --- files that an administrator puts into the data directory ---

my $file = $n2->data_dir . '/pg_quorum/secret';
my $hidden = $n2->data_dir . '/pg_quorum/pgsql_tmp.secret';
my $next = 'the next secret of this cluster';

rename $file, "$file.old" or die "rename: $!";
write_file($file, "$next\n");
health_says('n2: its base backups have the secret',
	'health names a secret that waits for a reload');
$n2->reload;
health_says('nothing', 'the reload puts it away');
is(files_with($n2, $secret, $next), '', 'a backup has neither the new nor the old secret');
$n2->restart;
is(secret_of($n2), $next, 'the new one is in use after a restart');
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't',
	'and the old one is still accepted');

rename "$file.old", $file or die "rename: $!";
$n2->restart;
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't', 'the rotation can be taken back');
is(join(' ', map { slurp_file($_) } glob "$hidden*"), "$secret\n",
	'which leaves only the first secret');

rename $hidden, "$hidden.old" or die "rename: $!";
$n2->restart;
$c->comes_to_be($n2, q(SELECT role, detail ~ 'backups leave out.*pg_quorum/pgsql_tmp.secret.*copy'
		FROM quorum.status),
	'stopped|t', 'a member that has lost its secret says what to do');
write_file($hidden, "$next\n");
$n2->reload;
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't',
	'the secret can be rotated in the files that backups leave out');
rename "$hidden.old", $hidden or die "rename: $!";

write_file("$outside/note", slurp_file($file));
configure($n2, 'quorum.secret_file' => "$outside/note");
$c->comes_to_be($n2, q(SELECT role, detail ~ 'only names' FROM quorum.status), 'stopped|t',
	'the note is not taken for a secret');

write_file($n2->data_dir . '/ours', "$secret\n");
configure($n2, 'quorum.secret_file' => $n2->data_dir . '/base/../ours');
$c->comes_to_be($n2, 'SELECT has_quorum FROM quorum.status', 't',
	'quorum.secret_file may be in the data directory');
is(files_with($n2, $secret), '', 'and is kept out of backups');

my $restored = $c->copy_of($n2, 'restored');

$restored->append_conf('postgresql.auto.conf', "quorum.secret_file = 'ours'");
$restored->start;
$c->fails_with($restored, $join, '28000', qr/HINT:.*join_token/s,
	'a copy of that member cannot join by itself');
$c->join_node($restored, $n1);
is(secret_of($restored), $secret, 'but joins with a token, and keeps the secret');
$n1->safe_psql($db, q(SELECT quorum.remove_member('restored')));
$restored->stop('immediate');

write_file("$outside/secret", "$secret\n");
write_file($file, "$secret\n");
configure($n2, 'quorum.secret_file' => "$outside/secret");
ok(QuorumCluster::poll(sub { slurp_file($file) !~ /$secret/ }),
	'a secret that is left in pg_quorum is put away, too');
is(slurp_file("$outside/secret"), "$secret\n", 'a file outside the data directory stays as it is');

# --- what cannot be moved, health names ---

write_file($n2->data_dir . '/passwords', '');
configure($n2, 'quorum.copy_conninfo' => 'passfile=passwords');
health_says('n2: its base backups have a password or key of quorum.copy_conninfo',
	'a password file in the data directory');
configure($n2, 'quorum.copy_conninfo' => "passfile=$outside/secret");
health_says('nothing', 'but not one outside');
configure($n2, 'quorum.copy_conninfo' => 'password=sesame');
health_says('n2: its base backups have a password or key of quorum.copy_conninfo',
	'a password in postgresql.auto.conf');

system_or_bail('openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256',
	'-nodes', '-days', 100, '-subj', '/CN=127.0.0.1', '-addext', 'subjectAltName=IP:127.0.0.1',
	'-keyout', "$outside/key", '-out', "$outside/crt");
write_file($n1->data_dir . '/pgsql_tmp.key', slurp_file("$outside/key"));
write_file($n2->data_dir . '/server.key', slurp_file("$outside/key"));
my %tls = ('quorum.ssl' => 'require', 'quorum.ssl_cert_file' => "$outside/crt",
	'quorum.ssl_ca_file' => "$outside/crt",
	'quorum.secret_file' => '', 'quorum.copy_conninfo' => '');

configure($n1, %tls, 'quorum.ssl_key_file' => 'pgsql_tmp.key');
configure($n2, %tls);
health_says('n2: its base backups have the key of its certificate',
	'a key in the data directory, unless backups skip its name');
configure($_, 'quorum.secret_file' => "$outside/secret") for $n1, $n2;
health_says('nothing', 'with a secret, the key is not enough');

write_file("$outside/secret",
	$n1->safe_psql($db, q(SELECT replace(cluster_id::text, '-', '') FROM quorum.status)));
$_->reload for $n1, $n2;
health_says(join('; ',
		map { "$_: its secret is the cluster's id, which every role can read" } 'n1', 'n2'),
	'the secret that a cluster of the first release gets');

done_testing();
