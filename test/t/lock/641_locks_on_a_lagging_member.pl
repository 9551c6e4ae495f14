# Locks on a member that lags, clients that go away, and elections that follow one another.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3);

$c->ready_made;
$c->ddl('CREATE TABLE invoice (number int); CREATE TABLE other (n int)');

my $leader = $c->wait_for_leader;
my ($here, $third) = $c->others($leader);
my ($slow, $watcher) = PlainSession->several($here, 2);
my $fast = PlainSession->new($leader);
my $pid = $slow->must('SELECT pg_backend_pid()');
my $next = 'INSERT INTO invoice SELECT coalesce(max(number), 0) + 1 FROM invoice';

sub answer { return $_[0]->result($QuorumCluster::PATIENCE_S) // die 'no answer'; }
sub duplicates { $c->settle; return $fast->must('SELECT count(*) - count(DISTINCT number) FROM invoice'); }
sub waiters { return $fast->must("SELECT count(*) FROM quorum.locks WHERE key = '$_[0]' AND NOT granted"); }
sub is_free { return $fast->must("SELECT quorum.try_advisory_xact_lock('$_[0]') > 0") eq 't'; }

sub post_and_wait
{
	$slow->post($_[0]);
	$c->wait_until('the call waits', sub {
		$watcher->must("SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND state = 'active' AND wait_event_type = 'Extension'") });
}

# Another member's holder writes an invoice, which this member lacks when it takes its snapshot.
sub after_lag
{
	my ($begin, $call, @then) = @_;

	$c->settle;
	$c->hold_apply($here, 'on');
	$fast->must("SELECT pg_advisory_xact_lock(7), quorum.advisory_xact_lock(7); $next");
	if ($call =~ /FENCE/)
	{
		my $token = $fast->must('SELECT quorum.advisory_xact_lock(7)');
		$call =~ s/FENCE/$token/;
	}
	$call =~ s/CAUSAL/$fast->must('SELECT quorum.current_token()')/e;
	$slow->must($begin) if $begin;
	post_and_wait($call);
	$c->hold_apply($here, 'off');
	my @states = map { $_->{state} || 'ok' } answer($slow), map { $slow->run($_) } @then;
	$slow->must('ROLLBACK');
	return "@states";
}

# --- snapshots that are older than the lock ---

my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
for my $call ('pg_advisory_xact_lock(7)', 'quorum.advisory_xact_lock_shared(7)', q(quorum.wait_for('CAUSAL', '10 min')))
{
	is(after_lag($repeatable, "SELECT $call", $next), 'ok 40001', 'an old snapshot is not used after ' . $call =~ s/\(.*//r);
}
is(after_lag('BEGIN ISOLATION LEVEL SERIALIZABLE', 'SELECT pg_advisory_xact_lock(7)', 'COPY invoice TO STDOUT'), 'ok 40001', 'nor by COPY');
is(after_lag($repeatable, 'SELECT quorum.check_fence(7, FENCE)'), '40001', 'check_fence fails at once');
is(after_lag('', "$next, quorum.check_fence(7, FENCE)"), 'ok', 'a single statement that calls it is replayed');
is(duplicates(), 0, 'with the rows');
is(after_lag($repeatable, 'SELECT pg_advisory_lock(7)', 'INSERT INTO other VALUES (1)', 'COMMIT', $repeatable, $next, 'COMMIT', 'SELECT pg_advisory_unlock(7)'),
	'ok ok ok ok ok ok ok', 'a transaction that reads nothing with its old snapshot commits');
is(duplicates(), 0, 'and the next one has the rows');

$slow->must("$repeatable; SELECT 1");
$fast->must('INSERT INTO other VALUES (2)');
is($slow->run("SELECT pg_advisory_xact_lock(7); $next; COMMIT")->{state}, '', 'rows that were not written under the lock refuse nothing');

# --- a member that lags keeps no lock from the others ---

my $lease = $fast->must(q(SELECT quorum.lease_open('1 h')));
for my $owner ('', ", '$lease'")
{
	my $what = $owner ? 'a lease' : 'a session';

	$fast->must(q(SELECT quorum.advisory_lock('lag')));
	$c->settle;
	$slow->post("SELECT quorum.advisory_lock('lag'$owner)");
	$c->wait_until('it waits', sub { waiters('lag') });
	$c->hold_apply($here, 'on');
	$fast->must($next);
	$fast->must(q(SELECT quorum.advisory_unlock('lag')));
	ok(QuorumCluster::poll(sub { is_free('lag') }), "$what gives back a lock that its member cannot use");
	is($slow->result(0), undef, 'and goes on waiting');
	is($watcher->must("SELECT quorum.try_advisory_lock('try', '100 ms'$owner)"), '', 'a try ends with its time');
	$c->hold_apply($here, 'off');
	my $token = answer($slow)->{rows};
	is($slow->must("SELECT quorum.advisory_unlock_token('lag', $token)"), 't', 'it gets the lock when its member has caught up');
	ok(QuorumCluster::poll(sub { is_free('lag') }), 'with one hold');
}

# --- a client that waits under a lease goes away ---

for my $waits_for_end (1, 0)
{
	my $client = PlainSession->new($third);

	$fast->must(q(SELECT quorum.advisory_lock('gone')));
	$client->post("SELECT quorum.advisory_lock('gone', '$lease')");
	$c->wait_until('it waits', sub { waiters('gone') });
	close $client->{socket};
	ok(QuorumCluster::poll(sub { !waiters('gone') }), 'the request of a closed connection is withdrawn') if $waits_for_end;
	$fast->must(q(SELECT quorum.advisory_unlock('gone')));
	$slow->must("SELECT quorum.advisory_unlock_token('gone', quorum.advisory_lock('gone', '$lease'))");
	ok(QuorumCluster::poll(sub { is_free('gone') }), 'no hold remains after the client has asked again and unlocked');
}

# --- the causal token ---

my $pooled = PlainSession->new($third);
$pooled->must("SELECT quorum.advisory_lock('causal', '$lease')");
$c->settle;
$c->hold_apply($here, 'on');
$fast->must($next);
$pooled->must("SELECT quorum.advisory_lock('later', '$lease')");
my $causal = $pooled->must('SHOW quorum.causal_token');
is($watcher->run("SELECT quorum.wait_for('$causal', '0')")->{rows}, 'f', "the token of a lease's grant covers the rows before it");
$c->hold_apply($here, 'off');

# --- a leader is never seen without its value ---

$c->settle;
my ($seen, $without) = (0, 0);
for my $round (1 .. 20)
{
	$fast->post("SELECT quorum.election_campaign('e$round', 'value')");
	my $row;
	QuorumCluster::poll(sub { ($row = $watcher->must("SELECT value IS NULL FROM quorum.election_leader('e$round') WHERE token > 0")) ne '' }, undef, 100);
	$seen++ if $row ne '';
	$without++ if $row eq 't';
	answer($fast);
}
is("$seen $without", '20 0', 'a leader and its value appear together');

# --- each leader goes on with a lease's time ---

# No term lasts as long as the lease, unless the machine stalls.
my $kept = $fast->must(q(SELECT quorum.lease_open('1 h')));
my $dead = $fast->must(q(SELECT l FROM quorum.lease_open('4 s') l WHERE quorum.advisory_lock('dead', l) > 0));
my $asked = QuorumCluster::now();
my $promised = $asked + ($fast->run("SELECT extract(epoch FROM quorum.lease_renew('$dead'))")->{rows} || 0);
my $terms = 0;
ok(QuorumCluster::poll(sub {
	$fast->run(sprintf "SELECT quorum.transfer_leadership('%s')", $c->node(1 + $terms++ % 3)->name);
	return $fast->run(q(SELECT quorum.try_advisory_xact_lock('dead') > 0))->{rows} eq 't';
}, undef, 400_000), "elections do not keep a dead holder's lock");
cmp_ok(QuorumCluster::now(), '>', $promised, 'which lasts as long as was promised');
is($fast->must("SELECT quorum.lease_renew('$kept') > '59 min'"), 't', 'other leases live on');

# --- without a majority ---

$c->kill9($c->others($here));
$c->poll_no_quorum($here);
is($slow->run(q(SET quorum.commit_timeout = '1h'; SELECT quorum.try_advisory_lock('alone', '100 ms')))->{state}, '55000',
	'a try does not wait for quorum.commit_timeout');

done_testing();
