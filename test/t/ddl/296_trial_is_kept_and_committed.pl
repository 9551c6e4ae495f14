# A member commits its trial of a schema statement, instead of running the statement again.
# It does so also if the apply worker has applied other entries in between.
#
# Set-up: quorum.max_log_size, so that a member falls behind the log.
use strict;
use warnings;

use IPC::Run;
use QuorumCluster;
use Test::More;
use WireClient;

# Set-up: quorum.auto_repair is off, since members are stopped or made to differ on purpose.
QuorumCluster::without_auto_repair();

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, wait_points => 1, faults => 1, conf => "quorum.max_log_size = '16MB'")->found;
my ($first, $origin, $member) = $c->nodes;
my $WORKER =
  q(FROM pg_stat_activity WHERE application_name = 'pg_quorum trial' AND backend_xid IS NOT NULL);
my $column = 'c0';
my $client;

$c->ddl(q(CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 100); CREATE TABLE other (id int PRIMARY KEY)));

sub propose
{
	$c->release_at($origin, 'tried');
	return $client->finish;
}

sub finish
{
	$c->release_at($member, 'trial-kept');
	$c->settle;
}

# Adds a column up to the proposal, and returns the transaction of the member's trial.
# A slow machine may not let it keep the first.
sub try_and_keep
{
	my $more = shift // '';
	my $xid;

	$c->wait_until('a trial is kept', sub {
		$column++;
		$c->hold_at($origin, 'tried');
		$c->hold_at($member, 'trial-kept');
		$client = IPC::Run::start([ 'psql', '-Xqc', "ALTER TABLE t ADD COLUMN $column int DEFAULT 7; $more", $origin->connstr($db) ], '2>', \my $err);
		$c->wait_held_at($origin, 'tried');
		return 1 if $xid = $member->safe_psql($db, "SELECT backend_xid $WORKER");
		propose();
		finish();
		return 0;
	});
	$c->wait_held_at($member, 'trial-kept');
	return $xid;
}

sub made_by { return $member->safe_psql($db, "SELECT xmin FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = '$column'"); }

sub outcome_of { return $member->safe_psql($db, "SELECT pg_xact_status('$_[0]')"); }

sub has_column { is($_->safe_psql($db, "SELECT sum($column) FROM t"), 700, "$_[0]: " . $_->name) for $c->nodes; }

# The apply worker waits for the trial session, which is held.
sub entry_arrives
{
	my $index = $origin->safe_psql($db, 'SELECT commit_index FROM quorum.status');

	$c->comes_to_be($member, "SELECT commit_index >= $index AND applied_index < $index AND wait_event_type = 'Extension'
		FROM quorum.status, pg_stat_activity WHERE backend_type = 'pg_quorum apply worker' AND state = 'active'", 't', 'the entry waits');
}

my $xid = try_and_keep();
ok(propose(), 'the statement commits');
entry_arrives();
finish();
is(outcome_of($xid), 'committed', 'the trial has committed');
has_column('kept');
is($member->safe_psql($db, 'SELECT max(entry) FROM quorum._schema_log'), $origin->safe_psql($db, 'SELECT max(entry) FROM quorum._schema_log'),
	'members that catch up will find it');

$xid = try_and_keep('ALTER TABLE other DISABLE TRIGGER ALL; ALTER TABLE other ENABLE TRIGGER ALL;' x 100);
propose();
entry_arrives();
finish();
is(outcome_of($xid), 'committed', 'so has that of 200 statements');

$xid = try_and_keep();
$first->safe_psql($db, 'INSERT INTO other VALUES (1)');
$c->comes_to_be($member, 'SELECT count(*) FROM other', 1, 'rows do not wait for a kept trial');
propose();
entry_arrives();
finish();
is(outcome_of($xid), 'committed', 'which still commits');
has_column('after rows');

$xid = try_and_keep();
$first->safe_psql($db, 'TRUNCATE other');
$c->comes_to_be($member, 'SELECT count(*) FROM other', 0, 'nor does a truncation wait');
propose();
entry_arrives();
finish();
is(outcome_of($xid), 'committed', 'and the trial commits');
has_column('after a truncation');

try_and_keep();
propose();
entry_arrives();
$member->safe_psql($db, "SELECT pg_terminate_backend(pid, 60000) $WORKER");
finish();
has_column('the session is terminated');

try_and_keep();
propose();
entry_arrives();
$c->kill9($member);
$c->release_at($member, 'trial-kept');
$c->restart($member);
$c->settle;
has_column('the member is killed');

try_and_keep();
$origin->safe_psql($db, 'SELECT pg_terminate_backend(' . $c->wait_held_at($origin, 'tried') . ', 60000)');
ok(!propose(), 'a transaction ends without an entry');
finish();
$c->comes_to_be($member, "SELECT count(backend_xid) $WORKER", 0, 'so does its trial');
is(made_by(), '', 'and leaves nothing');

# FATAL leaves the timers of a trial running.
my $logged = -s $member->logfile;
$c->hold_at($member, 'trying');
$client = IPC::Run::start([ 'psql', '-Xqc', 'ALTER TABLE other ADD terminated int', $origin->connstr($db) ], '2>', \my $warning);
my $trying = $c->wait_held_at($member, 'trying');
$c->fault($member, 'slow_exit');
$member->safe_psql($db, "SELECT pg_terminate_backend($trying, 60000)");
$c->no_fault($member, 'slow_exit');
$c->release_at($member, 'trying');
$client->finish;
$c->settle;
unlike(PostgreSQL::Test::Utils::slurp_file($member->logfile, $logged), qr/terminated by signal/, 'a trial that is terminated exits in order');

$c->hold_at($member, 'index-worker');
$origin->safe_psql($db, 'CREATE INDEX CONCURRENTLY waits ON t (c1)');
$c->wait_held_at($member, 'index-worker');
$origin->safe_psql($db, 'ALTER INDEX waits RENAME TO done');
$c->settle;
is($member->safe_psql($db, q(SELECT indisvalid FROM pg_index WHERE indexrelid = 'done'::regclass)), 't', 'a statement builds the index whose job it needs done');
$c->release_at($member, 'index-worker');

# A session that has cached the absence of a schema waits for the lock under which that is created.
my ($creator, $waiter) = map { WireClient->new($_) } $origin, $member;
my $MIGRATE = 'SELECT FROM pg_advisory_xact_lock(1); CREATE SCHEMA IF NOT EXISTS once';

$waiter->run("BEGIN; $MIGRATE; ROLLBACK; BEGIN; SELECT to_regnamespace('once')");
$creator->run("BEGIN; $MIGRATE");
$waiter->post(simple(q(SELECT to_regnamespace('once') FROM pg_advisory_xact_lock(1); COMMIT)));
$c->comes_to_be($member, 'SELECT count(*) FROM quorum.locks WHERE NOT granted', 1, 'a second migration waits');
$c->hold_at($member, 'catalogs-committed');
$creator->run('COMMIT');
$c->wait_held_at($member, 'catalogs-committed');
is($member->safe_psql($db, 'SELECT applied_index < (SELECT max(entry) FROM quorum._schema_log) FROM quorum.status'), 't',
	'a statement does not count as applied before caches are invalidated');
$c->release_at($member, 'catalogs-committed');
is($waiter->replies, 'T [once] SELECT_1 COMMIT ready:I', "a lock's next holder knows the schema of the previous one");

# --- table syncs beside a kept trial ---

try_and_keep();
propose();
entry_arrives();
my $repair = IPC::Run::start([ 'psql', '-Xqc', "SELECT quorum.resync_table('t', 'n1', 'n3')", $member->connstr($db) ], '>', \my $out);
$c->comes_to_be($member, q(SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT quorum.resync_table%'), 1, 'a repair is asked for');
finish();
ok($repair->finish, 'it succeeds');
has_column('after a repair');

$c->leave_behind($member, sub { }, sub {
	try_and_keep();
	$c->pause($member);
	propose();

	# More than the 16 MB that the leader sends without an acknowledgement, and that it would find when it resumes.
	$first->safe_psql($db, q(INSERT INTO log_filler SELECT repeat('x', 1000000);) x 18 . 'DELETE FROM log_filler');
});
$c->resume($member);
finish();
$c->comes_to_be($member, 'SELECT phase FROM quorum.join_progress', 'done', 'the member catches up by a table sync');
has_column('after a catch-up');

try_and_keep();
propose();
entry_arrives();
my $joiner = $c->add_node;
$joiner->start;
$joiner->safe_psql($db, 'CREATE EXTENSION pg_quorum');
my $join = IPC::Run::start([ 'psql', '-Xqc', $c->join_sql($first), $joiner->connstr($db) ], '>', \$out);
$c->comes_to_be($first, 'SELECT count(*) FROM quorum.members', 4, 'a server is admitted');
$c->release_at($member, 'trial-kept');
ok($join->finish, 'it joins');
$c->settle;
has_column('after a join');
$c->schemas_equal('all have the same schema');

done_testing();
