# A session that holds one of PostgreSQL's advisory locks ends before another can have that lock.
#
# Set-up: no add_database(), since several members are to write.
# Set-up: quorum.lease_timeout, since it is waited out.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

local $SIG{PIPE} = 'IGNORE';

my $c = QuorumCluster->new(nodes => 3, defaults => 1, conf => "quorum.lease_timeout = '5s'\n");

$c->found(add_database => 0);
$c->ddl('CREATE TABLE booking (what text); CREATE TABLE job AS SELECT 0 AS n;
	CREATE TABLE mail AS SELECT generate_series(1, 2) AS id');
$c->add_tables('booking', 'job', 'mail');

my $ENDED = qr/^57P01 terminating connection because it cannot keep its advisory lock/;
my ($n1, $n2, $n3) = $c->nodes;
my $rival = PlainSession->new($n1);

sub holder
{
	my ($node, @statements) = @_;
	my $session = PlainSession->new($node);

	$session->run($_) for @statements;
	return $session;
}

# What the session says to the statement that it runs, or else to a new one.
sub fate
{
	my ($session, $is_busy) = @_;

	$session->post('SELECT 1') unless $is_busy;
	return 'alive' if eval { $session->result($QuorumCluster::PATIENCE_S) };
	return "$session->{partial}{state} $session->{partial}{error}";
}

sub raft_worker
{
	return $c->ask($_[0],
		q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum raft worker'));
}

# --- a member that is cut off ---

my $lasting = holder($n2, 'SELECT pg_advisory_lock(100)');
$n1->safe_psql($QuorumCluster::DB, q(SELECT quorum.transfer_leadership('n2')));

my %holders = (
	'idle' => holder($n3, 'SELECT pg_advisory_lock(1)'),
	'shared' => holder($n3, 'SELECT pg_try_advisory_lock_shared(2)'),
	'idle in a transaction' => holder($n3, 'BEGIN; SELECT pg_advisory_xact_lock(3)'),
	'in a failed transaction' => holder($n3, 'SELECT pg_advisory_lock(4)',
		'BEGIN; SELECT 1 / 0', 'SELECT'),
	'with one of two locks left' => holder($n3,
		'SELECT pg_advisory_lock(5), pg_try_advisory_xact_lock(50)'));
my $busy = holder($n3, 'SELECT pg_advisory_lock(6)');
my $committing =
  holder($n3, q(BEGIN; SELECT pg_advisory_xact_lock(7); INSERT INTO booking VALUES ('cut off')));
my $former = holder($n3, 'SELECT pg_advisory_lock(8), pg_advisory_xact_lock(80)',
	'SELECT pg_advisory_unlock(8)');
my $aware = holder($n3, 'SELECT quorum.advisory_lock(9)');
my $of_row = holder($n3, 'BEGIN; SELECT FROM job FOR UPDATE');
my @of_mail = map { holder($n3, "BEGIN; SELECT FROM mail WHERE id = $_ FOR UPDATE") } 1, 2;
my $worker = raft_worker($n3);

kill 'STOP', $worker;
$busy->post('DO $$ BEGIN LOOP BEGIN PERFORM pg_sleep(1); '
	  . 'EXCEPTION WHEN OTHERS OR query_canceled THEN END; END LOOP; END $$');
$committing->post('COMMIT');
$rival->must('SELECT pg_advisory_xact_lock(g) FROM generate_series(1, 7) g');
$rival->must('SELECT FROM job FOR UPDATE; UPDATE job SET n = 1');
like(fate($holders{$_}), $ENDED, "the session ends: $_") for sort keys %holders;
like(fate($busy, 1), $ENDED, 'the session ends: busy, and catching all errors');
like(fate($committing, 1), qr/^(?:57P01|08007) /,
	'a COMMIT that is under way ends with the connection');
is(fate($former), 'alive', 'a session that has released its locks goes on');
$rival->must('SELECT FROM mail FOR UPDATE');
$of_mail[0]->post('COMMIT');
kill 'CONT', $worker;
$c->settle;
is($of_mail[0]->result($QuorumCluster::PATIENCE_S)->{state}, '40001',
	'a transaction that has only locked a row fails, even before its member knows of the loss');
is($of_mail[1]->run(q(INSERT INTO booking VALUES ('mail'); COMMIT))->{state}, '40001',
	'so does one that writes another table under a lost row lock');
is($rival->must('SELECT count(*) FROM booking'), 0, 'that COMMIT has no effect');
is($of_row->run('UPDATE job SET n = 2; COMMIT')->{state}, '40001',
	'the holder of a row goes on, and loses to the next one');
is($aware->must('SELECT key FROM quorum.lost_locks()'), 9,
	'a holder by a function of schema quorum goes on, and is told');
is(fate($lasting) . ' ' . $rival->must('SELECT pg_try_advisory_lock(100)'), 'alive f',
	'a holder that reaches the majority outlasts a change of leader and several renewals');
$lasting->must('SELECT pg_advisory_unlock(100)');

# --- quorum.lock_max_hold ---

my $slow = holder($n3, q(SET quorum.lock_max_hold = '1h'; SELECT pg_advisory_lock(10)),
	q(SET quorum.lock_max_hold = '2s'; SELECT pg_advisory_lock(11)));
my $prompt = holder($n3, q(SELECT pg_advisory_lock(12)),
	q(SET quorum.lock_max_hold = '2s'; SELECT pg_advisory_xact_lock(13)));
my $later = holder($n3, q(SET quorum.lock_max_hold = '2s'; SELECT pg_advisory_lock(14)));
$rival->must('SELECT pg_advisory_xact_lock(11), pg_advisory_xact_lock(14)');
like(fate($slow), qr/$ENDED.*lock_max_hold/, 'the session ends after quorum.lock_max_hold');
is(fate($prompt), 'alive', 'but not if it has released that lock in time');

# --- a server that stands still ---

# The session wakes up last, when its server has a new lease.
my $pid = $prompt->must('SELECT pg_backend_pid()');
my @others = grep { $_ != $pid } $c->pids($n3);
$c->pause($n3);
$rival->must('SELECT pg_advisory_xact_lock(12)');
kill 'CONT', @others;
$c->settle;
my $next = holder($n3, 'SELECT pg_advisory_lock(15)');
$prompt->post('SELECT 1');
$c->resume($n3);
like(fate($prompt, 1), $ENDED, 'a session that has stood still answers nothing more');
is(fate($next), 'alive', 'a new holder on its server goes on');
$next->must('SELECT pg_advisory_unlock(15)');

# --- one writer ---

$c->ddl(q(SELECT quorum.set_writers('one')));
my $writer = $c->writer;
my $on_writer = holder($writer, 'SELECT pg_advisory_lock(16)');
my ($successor) = $c->others($writer);
my $moved_at = QuorumCluster::now();
$writer->safe_psql($QuorumCluster::DB, "SELECT quorum.move_writer('${\ $successor->name}')");
$c->wait_until('another member is the writer',
	sub { $c->ask($successor, 'SHOW transaction_read_only') eq 'off' });
PlainSession->new($successor)->must('SELECT pg_advisory_lock(16)');
cmp_ok(QuorumCluster::now() - $moved_at, '>=', 1,
	"a new writer leaves the former one a second to end the lock's holder");
like(fate($on_writer, 1), qr/^57P01/, 'which it does');
$_->stop('immediate') for $c->nodes;

# --- a cluster of one ---

my $single = QuorumCluster->new(nodes => 1, prefix => 's', defaults => 1,
	conf => "quorum.lease_timeout = '1s'\n")->found(add_database => 0);
my $node = $single->node(1);
$single->ddl('CREATE TABLE job AS SELECT 1 AS id');
$single->add_tables('job');
my $sole = holder($node, 'SELECT pg_advisory_lock(1)');
is($sole->must(q(BEGIN; SELECT id FROM job FOR UPDATE; SELECT key_type FROM quorum.locks; COMMIT)),
	"1\npg_advisory", 'a cluster of one locks no row in the cluster');
$worker = raft_worker($node);
kill 'STOP', $worker;
$single->wait_until('the safe time is over',
	sub { $sole->must(q(SELECT quorum.lock_safe_time() = '0')) eq 't' });
kill 'CONT', $worker;
is(fate($sole), 'alive', 'and its holders do not end');

done_testing();
