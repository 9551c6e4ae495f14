# With several writers, the only other member has to confirm a schema change, although its own
# sessions are in the way.
#
# Set-up: quorum.max_apply_delay and a wait point, so that a report ends only when the test says so.
# Set-up: quorum.replay, since a replay would hide a refusal.
# Set-up: quorum.ddl_lock_timeout, so that a DDL lock outlasts a slow machine.
# Set-up: max_prepared_transactions, for a prepared schema change.
use strict;
use warnings;

use PlainSession;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1,
	conf => "quorum.max_apply_delay = '1h'\nquorum.replay = off\nquorum.ddl_lock_timeout = '10min'\nmax_prepared_transactions = 2\n")->found;
my ($origin, $member) = $c->nodes;
my $client = PlainSession->new($origin);
my ($report, $user) = PlainSession->several($member, 2);

sub answer { return $_[0]->result($QuorumCluster::PATIENCE_S); }
sub on_all { my ($sql) = @_; $c->settle; return join ' ', map { $_->safe_psql($db, $sql) } $c->nodes; }

sub await_waiting
{
	my ($pattern) = @_;

	$c->wait_until("$pattern waits", sub {
		$c->ask($member, "SELECT count(*) FROM pg_stat_activity WHERE query ~ '$pattern' AND wait_event_type = 'Lock'") eq '1' });
}

$c->ddl('CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');

# The DDL lock passes from the apply worker to the trial session, and on to the session
# that insists.
$c->hold_at($member, 'patient-trial');
$report->must('BEGIN; TABLE t');
$client->must('BEGIN; ALTER TABLE t ADD a int');
$c->settle;
$user->post('UPDATE t SET v = 1');
await_waiting('^UPDATE');
$client->post('COMMIT');
await_waiting('_apply_ahead.*true');
$c->comes_to_be($member,
	q(SELECT count(backend_xid) FROM pg_stat_activity WHERE application_name = 'pg_quorum trial'
		AND query !~ '_apply_ahead' AND backend_xid IS NOT NULL),
	0, 'the first session has let go');
$report->must('COMMIT');
is(answer($client)->{state}, '', 'no writer gets in while the trial waits for a report');
is(answer($user)->{state}, '', 'the writer follows');
$c->release_at($member, 'patient-trial');

$user->must('BEGIN; TABLE t');
$client->must('BEGIN; ALTER TABLE t ADD b int');
$c->settle;
$user->post('UPDATE t SET v = 2');
await_waiting('^UPDATE');
is($client->run('COMMIT')->{state}, '', 'a trial gets past a transaction that has read the table and waits to write it');
like(answer($user)->{state}, qr/40001|40P01/, 'which is aborted');
$user->run('ROLLBACK');

$user->must('BEGIN; CREATE TABLE twice (mine int)');
is($client->run('CREATE TABLE twice (id int)')->{state}, '', 'an open transaction that writes holds a trial up only briefly');
is($user->run('COMMIT')->{state}, '40001', 'and is aborted');

$_->must('BEGIN; CREATE TABLE both_at_once ()') for $client, $user;
$_->post('COMMIT') for $client, $user;
my @states = sort map { answer($_)->{state} } $client, $user;
like("@states", qr/^(?:40001)? (?:40001|42P07|23505)$/, 'two trials that wait for each other end');

# A slow machine may not let the member keep the first.
my $round = 0;
ok(QuorumCluster::poll(sub {
	$round++;
	$c->hold_at($member, 'trial-kept');
	$client->must("BEGIN; ALTER TABLE t ADD p$round int; UPDATE t SET v = 3; PREPARE TRANSACTION 'p'");
	my $xid = $member->safe_psql($db,
		q(SELECT backend_xid FROM pg_stat_activity WHERE application_name = 'pg_quorum trial'
			AND query !~ '_apply_ahead' AND backend_xid IS NOT NULL));
	$c->release_at($member, 'trial-kept');
	$c->wait_until('it is prepared', sub { $c->ask($member, 'SELECT count(*) FROM pg_prepared_xacts') });
	my $is_kept = $c->ask($member, 'SELECT transaction FROM pg_prepared_xacts') eq $xid;
	$client->must(q(COMMIT PREPARED 'p'));
	$c->settle;
	return $is_kept;
}), 'a trial becomes the prepared transaction');
is(on_all("SELECT v, p$round FROM t"), '3| 3|', 'which commits');

# TRUNCATE has no trial, so the member's apply worker waits for the report.
$c->ddl('CREATE TABLE emptied (id int)');
$report->must('BEGIN; TABLE emptied');
$client->must('TRUNCATE emptied');
$c->comes_to_be($member,
	q(SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND NOT granted), 1,
	'a report holds up the log');
$user->post('INSERT INTO emptied VALUES (1)');
is(answer($user)->{state}, '', 'but no writer of its table');
$report->run('ROLLBACK');

$c->schemas_equal('both members have the same schema');
unlike(slurp_file($_->logfile), qr/could not apply entry/, $_->name . ' never stopped') for $c->nodes;

done_testing();
