# A statement that reaches a server while its workers start gets the answer of a settled server,
# whichever worker is late, and also if a crash has taken the last commits from the tables.
#
# Set-up: max_connections, for a session for each statement.
# Set-up: quorum.read_timeout, since the statements wait until the test lets the worker go on.
# Set-up: quorum.node_name, to halt a member.
use strict;
use warnings;

use File::Path qw(rmtree);
use PlainSession;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, conf => "max_connections = 40\nquorum.read_timeout = 0\n")->found;
my ($one, $two, $late) = $c->nodes;

$c->ddl(q(CREATE TABLE t (round int); INSERT INTO t VALUES (0); CREATE MATERIALIZED VIEW m AS TABLE t; SELECT lo_from_bytea(9000, '0');
	CREATE TYPE mood AS ENUM ('a'); CREATE SEQUENCE free; CREATE UNLOGGED TABLE u (id int);
	CREATE TABLE used (id int PRIMARY KEY); INSERT INTO used VALUES (1), (2), (3); CREATE ROLE app LOGIN));
my $id = $late->safe_psql($db, 'SELECT node_id FROM quorum.status');
my $PUT = q(SELECT lo_put(9000, 0, 'x'));
my $RELABEL = q(UPDATE pg_enum SET enumlabel = 'b' WHERE enumtypid = 'mood'::regtype);

sub answer { return $_[0]{state} || $_[0]{rows}; }

# Starts the stopped server, and sends each statement while a worker is held. %right has the answers.
sub at_start
{
	my ($point, $what, %right) = @_;
	my @statements = sort keys %right;

	$c->hold_at($late, $point);
	$c->restart($late);
	$c->wait_held_at($late, $point);
	my ($watcher, @sessions) = PlainSession->several($late, 1 + @statements);
	$sessions[$_]->post("/* sent */ $statements[$_]") for 0 .. $#statements;
	$c->wait_until('each waits, or has ended', sub {
		$watcher->must(q(SELECT count(*) FROM pg_stat_activity WHERE query ^@ '/* sent' AND wait_event_type !~ 'IO|LWLock')) == @statements });
	$c->release_at($late, $point);
	is(answer(shift(@sessions)->result($QuorumCluster::PATIENCE_S)), $right{$_}, "$what, $point: $_") for @statements;
}

# The commit stays in the WAL buffers.
sub crash_after
{
	my ($sql, $origin) = @_;

	kill 'STOP', split /\n/, $late->safe_psql($db, q(CHECKPOINT; SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'));
	($origin // $late)->safe_psql($db, $sql);
	$c->settle if $origin;
	$c->kill9($late);
}

# --- after a crash ---

my $holder = PlainSession->new($one);
my $round = 0;

$holder->must('SELECT pg_advisory_lock(1)');
for my $point (qw(log-opening log-opened apply-starting))
{
	$round++;
	$c->ddl("CREATE OR REPLACE PROCEDURE latest(OUT int) LANGUAGE sql AS 'SELECT 0'");
	crash_after("BEGIN; UPDATE t SET round = $round RETURNING lo_put(9000, 0, '$round'); DELETE FROM used WHERE id = $round;
		CREATE OR REPLACE PROCEDURE latest(OUT int) LANGUAGE sql AS 'SELECT $round'; COMMIT");
	at_start($point, 'after a crash',
		map({ $_ => $round } 'TABLE t', "CREATE TABLE copy_$round AS TABLE t; COMMIT; TABLE copy_$round",
			'REFRESH MATERIALIZED VIEW m; COMMIT; TABLE m', 'CREATE TEMP TABLE mine AS TABLE t; TABLE mine',
			'BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t', q(SELECT encode(lo_get(9000), 'escape')),
			'CALL latest(NULL)', "COPY used FROM PROGRAM 'echo $round'; SELECT $round",
			q(SELECT encode(loread(lo_open(9000, 262144), 9), 'escape'))),
		'SELECT pg_try_advisory_lock(1)' => 'f',
		$RELABEL => '0A000',
		'SELECT quorum.snapshot_index() > 0' => 't',
		'SELECT quorum.hlc_node(quorum.hlc_now()), quorum.id_node(quorum.next_id())' => "$id|$id");
	$c->settle;
}
$holder->must('SELECT pg_advisory_unlock(1)');

for my $origin ($late, $one)
{
	$c->ddl('ALTER ROLE app LOGIN');
	crash_after('ALTER ROLE app NOLOGIN', $origin);
	$c->hold_at($late, 'apply-starting');
	$c->restart($late);
	like(($late->psql($db, 'SELECT', extra_params => [ '-U', 'app' ]))[2], qr/not permitted to log in/, 'a role stays locked out by ' . $origin->name);
	$c->release_at($late, 'apply-starting');
}

# --- an apply worker ends before it has been ready ---

$c->hold_at($late, 'apply-starting');
$late->restart;
$late->safe_psql('template1', sprintf 'SELECT pg_terminate_backend(%d, 60000)', $c->wait_held_at($late, 'apply-starting'));
$c->release_at($late, 'apply-starting');
$one->safe_psql($db, 'UPDATE t SET round = -1');
$c->comes_to_be($late, 'TABLE t', -1, 'the next one goes on where the tables are');

# --- a reader beside one writer ---

$one->safe_psql($db, q(SELECT quorum.set_writers('one')));
$c->settle;
for my $point (qw(log-opening apply-starting))
{
	$late->stop;
	at_start($point, 'a reader', 'TABLE u' => '0A000', 'BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t' => '0A000',
		map { $_ => '25006' } $PUT, 'TABLE t FOR UPDATE', 'BEGIN; LOCK t', 'INSERT INTO u VALUES (1)', q(SELECT nextval('free')));
}
$late->stop;
$late->append_conf('postgresql.conf', "quorum.node_name = 'other'");
at_start('log-opening', 'halted', 'TABLE u' => '0A000', $RELABEL => '0A000', $PUT => '55000');
$late->append_conf('postgresql.conf', "quorum.node_name = 'n3'");
$late->restart;
$c->writer->safe_psql($db, q(SELECT quorum.set_writers('all')));
$c->settle;

# --- removed ---

$late->safe_psql($db, 'SELECT quorum.leave_cluster()');
$late->stop;
at_start('log-opening', 'removed', $PUT => '25006', q(SELECT nextval('free')) => '25006', 'UPDATE t SET round = 0' => '25006');
$c->join_node($late);
$c->settle;

# --- without its log ---

$late->stop;
rmtree($late->data_dir . '/pg_quorum/log');
at_start('log-opening', 'without its log', 'TABLE t' => -1,
	map { $_ => '55000' } $PUT, 'SELECT pg_try_advisory_lock(1)', q(SELECT nextval('free')), 'CREATE TABLE own ()', 'CREATE ROLE own');
$late->safe_psql($db, 'BEGIN; SELECT quorum.leave_cluster(); ROLLBACK');
$c->fails_with($late, 'SELECT pg_try_advisory_lock(1)', '55000', qr/log is missing/, 'also if its leaving was rolled back');
is($late->safe_psql($db, 'SHOW transaction_read_only'), 'on', 'it draws no writing clients');
$late->safe_psql($db, 'SELECT quorum.leave_cluster()');
for my $when ('having left', 'after a restart')
{
	is(($c->try_sql($late, "BEGIN; CREATE TABLE own (); SELECT pg_advisory_lock(1); $PUT; ROLLBACK"))[0], '', "$when, it is a plain server");
	$late->restart;
}

# --- the last member leaves before it knows that its last entry is committed ---

$late->safe_psql($db, 'SELECT quorum.create_cluster(); SELECT quorum.add_database()');
crash_after('UPDATE t SET round = -2');
at_start('log-opened', 'alone', 'SELECT FROM quorum.leave_cluster(); COMMIT; TABLE t' => "\n-2");

$_->stop('immediate') for $c->nodes;
done_testing();
