# A lost lock refuses the session's writes until its program has unlocked it or has recovered,
# whatever else the session does with that lock. Observers hear of each leader once.
#
# Set-up: quorum.lease_timeout, so that a slow machine loses no lock by accident.
use strict;
use warnings;

use PlainSession;
use QuorumCluster;
use Test::More;

my $c = QuorumCluster->new(nodes => 3, conf => "quorum.lease_timeout = '10min'\n");

$c->ready_made;
$c->ddl('CREATE TABLE booking (what text)');

my $leader = $c->wait_for_leader;
my ($here) = $c->others($leader);
my ($holder, $rival) = map { PlainSession->new($_) } $here, $leader;
my $key = 0;
my $write = q(INSERT INTO booking VALUES ('KEY'));
my $lost = 'SELECT count(*) FROM quorum.lost_locks()';
my ($lock, $unlock);

sub mine { return $holder->run($_[0] =~ s/KEY/$key/gr); }
sub states { return join ' ', map { mine($_)->{state} || 'ok' } @_; }
sub theirs { $rival->must($_[0] =~ s/KEY/$key/gr); $c->settle; }

# The holder acquires a new key, and loses it to the rival, who keeps it.
sub lose
{
	$_->must('DISCARD ALL') for $holder, $rival;
	$key++;
	$holder->must("SET quorum.lock_max_hold = '300ms'; $lock; RESET quorum.lock_max_hold" =~ s/KEY/$key/gr);
	theirs($lock);
}

for (
	[ 'quorum.advisory_lock(KEY)', 'quorum.advisory_unlock(KEY)', 'quorum.advisory_xact_lock(KEY)', 'quorum.try_advisory_lock(KEY)' ],
	[ q(quorum.election_campaign('KEY')), q(quorum.election_resign('KEY')), undef, q(quorum.election_campaign('KEY', 'v', '0')) ])
{
	($lock, $unlock, my ($xact_lock, @tries)) = map { $_ && "SELECT $_" } @$_;
	my ($kind, $function) = map { s/\(.*//r } @$_[ 0, 1 ];

	lose();
	is(states(map { ($_, $write) } @tries), join(' ', ('ok Q0001') x @tries), "$kind: a failed try ends no refusal");
	is(states("SET LOCAL lock_timeout = '50ms'; $lock", $write), '55P03 Q0001', 'nor does a timeout');
	is(mine($lost)->{rows}, 1, 'the lock is still listed');
	like(mine($write)->{error}, qr/give the lock up with \Q$function\E\(\).*allows other writes/, 'the hint names the way out');
	is(states($unlock, $write) . ', ' . mine($lost)->{rows}, 'ok ok, 0', 'which works while the rival has the lock');

	lose();
	theirs($unlock);
	is(states($lock, $write, $unlock, $write), 'ok ok ok ok', "$kind: a session that is unaware acquires the lock again");
	theirs($lock);
	is(states('BEGIN', $write, 'ROLLBACK') . ', ' . mine($lost)->{rows}, 'ok Q0001 ok, 1', 'its outer section does not write beside a new holder');
	theirs($unlock);
	is(states($write) . ', ' . mine($lost)->{rows}, 'ok, 0', 'but it writes while the lock is free');
	theirs($lock);
	is(states($write, $unlock, $write), 'Q0001 ok ok', 'and after its own unlock');

	for my $news ($write, $lost, 'SELECT quorum.lock_safe_time()')
	{
		lose();
		mine($_) for $news, $tries[0];
		theirs($unlock);
		mine($_) for $lock, $unlock;
		theirs($lock);
		is(states($write), 'ok', "$kind: one lock and one unlock recover after $news");
	}

	next unless $xact_lock;
	lose();
	theirs($unlock);
	is(states("BEGIN; $xact_lock; $write; COMMIT", $write, $xact_lock, $write), 'ok Q0001 ok Q0001',
		"$kind: a transaction's lock allows only that transaction's writes");
	is(states("BEGIN; TABLE booking; $xact_lock", $write, 'ROLLBACK'), 'ok Q0001 ok', 'and rescues no earlier work');
	is(states('DISCARD ALL', $write), 'ok ok', 'DISCARD ALL ends the refusals');
}

# --- an old token does not end a new leadership ---

lose();
my $token = mine('SELECT token FROM quorum.lost_locks()')->{rows};
theirs($unlock);
mine($lock);
is(mine("SELECT quorum.election_resign('KEY', $token), quorum.election_resign('KEY')")->{rows}, 'f|t', 'an old token resigns nothing');

# --- nested holds, and a member that lags ---

($lock, $unlock) = map { "SELECT quorum.advisory_$_(KEY)" } qw(lock unlock);
$holder->must('DISCARD ALL');
$key++;
mine("$lock; $lock");
theirs("SELECT quorum.break_lock(KEY, 'a test'); $lock");
is(states($unlock, $write, $unlock, $write), 'ok Q0001 ok ok', 'the inner unlock of a lost lock leaves the outer hold');

lose();
theirs($unlock);
mine("$lock; $unlock");
$c->settle;
$c->hold_apply($here, 'on');
$rival->must($lock =~ s/KEY/$key/r);
is(states($write), 'Q0001', 'a member that has not seen the new holder refuses too');
$c->hold_apply($here, 'off');

# --- notifications ---

my $observer = $c->session($here);
my $heard = $observer->query(q(SELECT quorum.election_observe('d')));

# Waits for a later notification, and counts those of the election before it.
sub notifications
{
	my ($campaign) = @_;

	$heard = '';
	$rival->must("SELECT quorum.election_campaign($campaign)");
	$rival->must(q(NOTIFY quorum_election_d, 'the end'));
	$c->wait_until('all have arrived', sub { ($heard .= $observer->query('SELECT 1')) =~ /the end/ });
	return scalar(() = $heard =~ /"token":\d+/g);
}

is(notifications(q('d', 'v')), 1, 'a campaign is reported once');
is(notifications(q('d', 'w')), 1, 'and so is a new value');
$observer->quit;

done_testing();
