# Operating a cluster that replicates all databases: the pg_quorum command, an update of the extension,
# point-in-time recovery, pg_upgrade, and leaving. The further databases are copies of one template.
#
# Set-up: replicate_ddl = off, to update a system catalog.
use strict;
use warnings;

use IPC::Run ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 2, databases => 'all', wait_points => 1);
my ($one, $two) = $c->nodes;
my @further = qw(template1 a b);
my $HAS_EXTENSION = q(SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum');
my $INSERT = 'INSERT INTO t DEFAULT VALUES RETURNING id';

sub in_each { my ($node, $sql, @databases) = @_; return join ' ', map { $node->safe_psql($_, $sql) } @databases; }

# Returns the exit status, and what the command has printed.
sub command
{
	my $output;

	IPC::Run::run([ 'pg_quorum', @_ ], '<', \undef, '>&', \$output);
	note $output;
	return ($? >> 8, $output);
}

$one->enable_archiving;
$one->start;
$one->safe_psql('postgres', 'CREATE DATABASE a');
$one->safe_psql('a', 'CREATE TABLE t (id serial PRIMARY KEY)');
$one->safe_psql('postgres', 'CREATE DATABASE b TEMPLATE a');
$one->stop;
$c->found(version => QuorumCluster::last_release());
$one->backup('base');

# --- the command ---

my ($status, $output) = command('-d', $one->connstr('a'), 'switchover', 'n2');

is("$status " . $c->writer->name, '0 n2', 'switchover works from a further database');
unlike($output, qr/warning/, 'and does not warn of other databases');
($status, $output) = command('clone', $one->connstr('postgres'), PostgreSQL::Test::Utils::tempdir . '/clone', '--name', 'n3', '--address', '127.0.0.1:1');
is($status . ($output =~ /warning/), '0', 'nor does clone');
$two->safe_psql('postgres', q(SELECT quorum.move_writer('n1')));

# --- updating ---

my $VERSION = q(SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum');
my $current = $two->safe_psql('postgres', 'SHOW quorum.version');

$c->settle;
$c->fails_with($two, 'ALTER EXTENSION pg_quorum UPDATE', '55000', qr/Database "b" has version \d/,
	'home is not updated while another database is older');
($status) = command('-h', $two->host, '-p', $two->port, 'upgrade', '--restart', 'pg_ctl -w -D ' . $two->data_dir . ' -l ' . $two->logfile . ' restart');
$two->_update_pid(1);
is("$status " . in_each($two, $VERSION, 'postgres', @further), "0 $current $current $current $current", 'pg_quorum upgrade updates all databases');
in_each($one, 'ALTER EXTENSION pg_quorum UPDATE', @further, 'postgres');

# --- point-in-time recovery ---

my $writer = $c->writer;

sub between_commits { return $writer->safe_psql('postgres', 'SELECT pg_sleep(0.03); SELECT now(); SELECT pg_sleep(0.03)') =~ s/\n//gr; }

# The time that the tables have reached is noted once in each second.
my $idle_since = $writer->safe_psql('postgres', 'SELECT pg_sleep(1); SELECT now()') =~ s/\n//r;

in_each($writer, $INSERT, qw(a b a));
my $target = between_commits();

in_each($writer, $INSERT, qw(b a));
$c->databases_equal('the updated member applies entries');
my $last = $one->safe_psql('postgres', q(SELECT pg_walfile_name(pg_switch_wal())));

$c->wait_until('the WAL is archived', sub { $c->ask($one, "SELECT last_archived_wal >= '$last' FROM pg_stat_archiver") eq 't' });

my $copy = PostgreSQL::Test::Cluster->new('copy');

$copy->init_from_backup($one, 'base', has_restoring => 1, standby => 0);
chmod 0600, $copy->data_dir . '/pg_quorum/secret';
$c->remove_node($c->adopt_node($copy, PostgreSQL::Test::Cluster::get_free_port()));
$copy->append_conf('postgresql.conf', "archive_mode = off\nquorum.node_name = 'n1'\n");
is((command('recover', $copy->data_dir, $target))[0], 0, 'pg_quorum recover finds the place');
$c->restart($copy);
$c->wait_until('recovery has ended', sub { $c->ask($copy, 'SELECT detail FROM quorum.status') =~ /or a copy/ });
is(in_each($copy, 'SELECT count(*) FROM t', qw(a b)), '2 1', 'all databases are recovered to that time');
$c->in('a')->fails_with($copy, $INSERT, '55000', undef, 'the copy takes no writes');
my (undef, undef, $messages) = $c->try_sql($copy, 'SET client_min_messages = notice; SELECT quorum.force_new_cluster()');
my ($reached) = $messages =~ /commits up to (.*)/;

is($c->ask($copy, "SELECT '$reached'::timestamptz BETWEEN timestamptz '$idle_since' - interval '20 ms' AND '$target'"), 't',
	'force_new_cluster() reports a commit of a further database as the last one') or diag $messages;
like(in_each($copy, "$INSERT; SELECT count(*) FROM t", qw(a b)), qr/^\d+\n3 \d+\n2$/, 'then all databases take writes');

# --- pg_upgrade, as in test/t/upgrade/045_pg_upgrade.pl ---

$copy->stop;
my $upgraded = $c->add_node(name => 'upgraded');

$c->remove_node($upgraded);
command_ok([ 'pg_upgrade', '--no-sync', '-b', $ENV{PGQ_BIN}, '-d', $copy->data_dir, '-D', $upgraded->data_dir,
	'-s', $copy->host, '-p', $copy->port, '-P', $upgraded->port ], 'pg_upgrade');
$c->restart($upgraded);
$upgraded->safe_psql('postgres', 'SELECT quorum.force_new_cluster()');
like(in_each($upgraded, "$INSERT; SELECT count(*) FROM t", qw(a b)), qr/^\d+\n4 \d+\n3$/, 'after it, all databases take writes');
is(in_each($upgraded, 'SELECT databases, count(rel) FROM quorum.status LEFT JOIN quorum.tables ON true GROUP BY 1', @further), 'all|0 all|1 all|1',
	'and are replicated');

# --- leaving ---

sub is_released
{
	my ($node, $what) = @_;

	is(in_each($node, $HAS_EXTENSION, @further) . in_each($node, 'INSERT INTO t DEFAULT VALUES', qw(a b)), '0 0 0 ', $what);
}

$c->try_sql($upgraded, 'BEGIN; SELECT quorum.leave_cluster(); ROLLBACK');
is(in_each($upgraded, 'SET quorum.allow_stale_state = on; SELECT count(*) FROM quorum.replicated_table', qw(a b)), '1 1', 'a leave that is rolled back releases no database');
$upgraded->safe_psql('postgres', 'SELECT quorum.leave_cluster()');
is_released($upgraded, 'when the last member has left, all databases are ordinary ones');

$upgraded->safe_psql('postgres', 'CREATE TABLE at_home ()');
like(($c->try_sql($upgraded, 'BEGIN; INSERT INTO at_home DEFAULT VALUES; SELECT quorum.create_cluster(); COMMIT'))[2],
	qr/replicated shortly after this transaction/, 'a new cluster in a transaction that has written a table has a notice');
$c->comes_to_be($upgraded, 'SELECT databases FROM quorum.status', 'all', 'and founding ends afterwards');
is(in_each($upgraded, 'SELECT count(*) FROM quorum.tables', qw(postgres a b)), '1 1 1', 'with all tables');
$upgraded->stop;

$one->safe_psql('postgres', q(SELECT quorum.move_writer('n1')));
$one->safe_psql('postgres', q(SELECT quorum.remove_member('n2')));
$c->comes_to_be($two, 'SELECT role FROM quorum.status', 'removed', 'a member is removed');
$c->in('a')->fails_with($two, $INSERT, '25006', qr/removed/, 'it takes no writes in a further database');
is(in_each($two, 'SELECT count(*) FROM t', qw(a b)), '3 2', 'but keeps the rows');
$c->hold_at($two, 'releasing-database');
my $session = $c->session($two);

$session->query_until(qr/begun/, "\\echo begun\nDROP EXTENSION pg_quorum;\n");
$c->wait_held_at($two, 'releasing-database');
$c->kill9($two);
$c->release_at($two, 'releasing-database');
$c->restart($two);
$c->comes_to_be($two, q(SELECT count(*) FROM pg_roles WHERE rolname ~ '^quorum_'), 0, 'DROP EXTENSION removes our roles, although the server crashes');
is_released($two, 'and releases all databases');
$c->fails_with($two, 'BEGIN; CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()', '25001', qr/Commit that statement/,
	'a new cluster is refused in the transaction that creates the extension');
$two->safe_psql('postgres', 'CREATE EXTENSION pg_quorum; SELECT quorum.create_cluster()');
is(in_each($two, 'SELECT count(*) FROM quorum.tables', qw(a b)), '1 1', 'and works after it');

done_testing();
