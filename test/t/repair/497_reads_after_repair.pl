# A repaired table has the source's rows, which may be of a later entry than the member's other tables.
# Until those have caught up, no statement sees a transaction's changes to one table without the others.
#
# Set-up: max_connections, for a session for each statement.
# Set-up: quorum.read_timeout, since the statements wait until the test lets the member go on.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_connections = 40\nquorum.read_timeout = 0\n")->found;
my ($source, undef, $target) = $c->nodes;

$c->ddl(q(CREATE TABLE owner (id int PRIMARY KEY); INSERT INTO owner VALUES (1);
	CREATE TABLE credit (id int PRIMARY KEY REFERENCES owner ON DELETE CASCADE, n int) PARTITION BY LIST (id);
	CREATE TABLE credit_1 PARTITION OF credit DEFAULT;
	CREATE TABLE debit (id int PRIMARY KEY, n int); INSERT INTO credit VALUES (1, 0); INSERT INTO debit VALUES (1, 0);
	CREATE VIEW total AS SELECT c.n + d.n AS n FROM credit c, debit d;
	CREATE FUNCTION credited() RETURNS int STABLE PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM credit); END';
	CREATE TABLE audit (n int); CREATE ROLE app; GRANT SELECT ON total TO app));

my $TRANSFER = 'BEGIN; UPDATE credit SET n = n + 1; UPDATE debit SET n = n - 1; COMMIT';
my $REPEATABLE = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
my @TOTALS = (
	'TABLE total',
	'SET ROLE app; TABLE total',
	'SET quorum.read_consistency = causal; TABLE total',
	'SELECT c.n + d.n FROM credit_1 c, debit d',
	'SELECT credited() + n FROM debit',
	q(DO $$ BEGIN PERFORM set_config(name, 'on', false) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query'); END $$;
		SELECT credited() + n FROM debit),
	'PREPARE p AS TABLE total; EXECUTE p',
	'DECLARE c CURSOR FOR TABLE total; FETCH c',
	'CREATE TEMP TABLE kept AS TABLE total; TABLE kept',
	'INSERT INTO audit TABLE total RETURNING n');

sub answer { return $_[0]{state} || $_[0]{rows}; }

# Leaves the target with the credit of a transfer, and without its debit.
sub repair_past_a_transfer
{
	my $admin = PlainSession->new($source);

	$c->hold_at($target, 'repairing');
	$c->hold_at($target, 'apply-row', '*: debit *');
	$admin->post(q(SELECT quorum.resync_table('credit', source => 'n1', target => 'n3')));
	$c->wait_held_at($target, 'repairing');
	$c->settle($c->others($target));
	$source->safe_psql($db, $TRANSFER);
	$c->release_at($target, 'repairing');
	$c->wait_held_at($target, 'apply-row');
	return $admin;
}

sub totals_are_whole
{
	my ($when) = @_;
	my ($watcher, @sessions) = PlainSession->several($target, 1 + @TOTALS);

	$sessions[$_]->post("/* $when */ $TOTALS[$_]") for 0 .. $#TOTALS;
	$c->wait_until('each waits, or has ended', sub {
		$watcher->must("SELECT count(*) FROM pg_stat_activity WHERE query ^@ '/* $when' AND wait_event_type !~ 'IO|LWLock'") == @TOTALS });
	$c->release_at($target, 'apply-row');
	is(answer(shift(@sessions)->result($QuorumCluster::PATIENCE_S)), 0, "$when: $_") for @TOTALS;
}

my $standby = PostgreSQL::Test::Cluster->new('standby');
$target->backup('standby');
$standby->init_from_backup($target, 'standby', has_streaming => 1);
$standby->start;

sub on_standby
{
	$target->wait_for_catchup($standby, 'replay', $target->safe_psql($db, 'SELECT pg_switch_wal()'));
	return answer(PlainSession->new($standby)->run($_[0]));
}

my ($before, $between, $importer, $hasty) = PlainSession->several($target, 4);
$before->must("$REPEATABLE; SELECT 1");
my $admin = repair_past_a_transfer();

is(answer($before->run('TABLE total')), 0, 'a snapshot from before the repair needs no wait');
is(answer($between->run("$REPEATABLE; SELECT n FROM debit")), 0, 'nor does another table');
my $exported = $between->must('SELECT pg_export_snapshot()');
is(answer($hasty->run('SELECT has_quorum FROM quorum.status')), 't', 'nor monitoring');
$hasty->must('SET quorum.read_timeout = 10');
is(answer($hasty->run($_)), '55000', "the wait has a limit: $_") for 'TABLE credit', 'COPY credit_1 TO STDOUT', 'BEGIN; DELETE FROM owner';
$hasty->must('ROLLBACK');
is(on_standby('TABLE total'), '40001', 'a standby refuses the table');
is(on_standby('SELECT n FROM debit'), 0, 'and no other');

totals_are_whole('after a repair');
is($admin->result($QuorumCluster::PATIENCE_S)->{state}, '', 'the repair succeeds');
$c->comes_to_be($target, 'SELECT ahead_until FROM quorum.resync_state', 0, 'no table is ahead any more');
is(on_standby('TABLE total'), 0, 'nor on the standby');

# An apply worker has ended just before it could record that.
$target->safe_psql($db,
	q(SET allow_system_table_mods = on; UPDATE quorum.resync_state SET ahead_until = log_index + 1;
	SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'pg_quorum apply worker'));
$c->comes_to_be($target, 'SELECT ahead_until FROM quorum.resync_state', 0, 'the next one does');
$standby->stop;

$importer->must("$REPEATABLE; SET TRANSACTION SNAPSHOT '$exported'");
is(answer($importer->run('COPY credit_1 TO STDOUT')), '40001', 'a snapshot from that time cannot be dumped');
is(answer($between->run('TABLE total')), '40001', 'or read');
is(answer($before->run('SELECT n FROM credit')), 0, 'the earlier one still can');
$_->must('ROLLBACK') for $before, $between, $importer;

# --- a member that has stopped, and stops again at a second table ---

$c->settle;
$c->behind_the_back($target, 'DELETE FROM credit; DELETE FROM debit');
$source->safe_psql($db, $TRANSFER);

sub stopped_at
{
	my ($table, $sql) = @_;

	$c->wait_until("it stops at $table", sub { $c->ask($target, 'SELECT detail FROM quorum.status') =~ /$table/ });
	return PlainSession->new($target, '-c quorum.read_timeout=10')->run($sql)->{state};
}

is(stopped_at('credit', q(SELECT quorum.resync_table('credit', source => 'n1'))), '', 'the first table is repaired');
is(stopped_at('debit', 'TABLE total'), '55000', 'and cannot be read yet');
$target->restart;
is(stopped_at('debit', 'TABLE total'), '55000', 'nor after a restart');
is(stopped_at('debit', 'TABLE audit'), '', 'others can');
is(stopped_at('debit', q(SELECT quorum.resync_table('debit', source => 'n1'))), '', 'the second table is repaired');
is($target->safe_psql($db, 'TABLE total'), 0, 'then both can be read');

$c->settle;
$c->tables_equal([qw(credit debit audit)], 'the members agree');

# --- a member that leaves while a table is ahead ---

$admin = repair_past_a_transfer();
$target->safe_psql($db, 'SELECT quorum.leave_cluster()');
is(answer(PlainSession->new($target, '-c quorum.read_timeout=10')->run('TABLE total')), '55000', 'a former member waits, too');
$c->release_at($target, 'apply-row');
is($target->safe_psql($db, 'TABLE total'), 0, 'until it has applied the rest');

done_testing();
