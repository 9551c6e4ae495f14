# A periodic job is one row. Test builds have such a row at the end of
# src/background/kernel_chores.c, and the runner gives it all that this file observes: a period of
# 200 ms, a rest of twice its time, a second's pause after a failure, a lock timeout, and the need
# of a majority. Only lower bounds of times are asserted, so a slow machine passes.
#
# Set-up: no add_database(), since the chore's tables belong to one server.
# Set-up: replicate_ddl = off, for the same reason.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 2, wait_points => 1)->found(add_database => 0);
my ($node, $other) = $c->nodes;
my $FAILURE = qr/LOG: .*pg_quorum: could not do the test's chore: /;

sub sql { return $node->safe_psql($db, shift); }
sub attempts { return sql('SELECT last_value * is_called::int FROM chore_attempt'); }

# Returns the number of the last attempt before the new ones.
sub await_attempts
{
	my ($count) = @_;
	my $before = attempts();

	$c->wait_until("$count more attempts", sub { attempts() >= $before + $count });
	return $before;
}

# Waits for two rounds of the maintenance worker, by holding it in another chore.
sub await_rounds
{
	for my $round (1 .. 2)
	{
		$c->hold_at($node, 'archiving');
		$c->wait_held_at($node, 'archiving');
		$c->release_at($node, 'archiving');
		Time::HiRes::sleep(0.3);	# This paces the rounds, to let a period pass.
	}
	return;
}

# The shortest time from the end of a run to the beginning of the next, after that attempt.
sub shortest_pause
{
	return sql("SELECT extract(epoch FROM min(pause)) FROM (SELECT began - lag(ended)
		OVER (ORDER BY attempt) AS pause FROM chore_run WHERE attempt > $_[0]) p");
}

$c->only_on($node, q(CREATE SEQUENCE chore_attempt; CREATE TABLE chore_order (seconds float8);
	CREATE TABLE chore_run (attempt bigint, began timestamptz, slept text, ended timestamptz)));
$c->hold_at($node, 'test-chore');

# --- when it runs ---

await_rounds();
is(attempts(), 0, 'a chore does nothing while its query finds no work');

sql('INSERT INTO chore_order VALUES (0)');
cmp_ok(shortest_pause(await_attempts(5)), '>=', 0.2, 'then it runs once in each period');

sql('UPDATE chore_order SET seconds = 0.3');
await_attempts(1);
cmp_ok(shortest_pause(await_attempts(3)), '>=', 0.6, 'a slow one keeps to its share of the time');
sql('UPDATE chore_order SET seconds = 0');

# --- its plans ---

my $offset = -s $node->logfile;

sql('ALTER SYSTEM SET log_planner_stats = on; SELECT pg_reload_conf()');
await_attempts(8);
sql('ALTER SYSTEM RESET log_planner_stats; SELECT pg_reload_conf()');
my $log = slurp_file($node->logfile, $offset);
cmp_ok(scalar(() = $log =~ /"INSERT INTO public.chore_run/g), '>=', 4,
	'a plain query is planned each time');
cmp_ok(scalar(() = $log =~ /"SELECT FROM public.chore_order"/g), '<=', 1,
	'but not one whose plan is kept');

# --- failures ---

my $pid = sql(q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum maintenance'));

$offset = -s $node->logfile;
$c->only_on($node, 'ALTER TABLE chore_run ADD CONSTRAINT refuses CHECK (false) NOT VALID');
my $began = clock_gettime(CLOCK_MONOTONIC);
await_attempts(4);
cmp_ok(clock_gettime(CLOCK_MONOTONIC) - $began, '>=', 3, 'a chore that fails pauses for longer');
is(scalar(() = slurp_file($node->logfile, $offset) =~ /$FAILURE.*"refuses"/g), 1,
	'and is logged once');

$c->only_on($node, 'ALTER TABLE chore_run DROP CONSTRAINT refuses');
my $last = await_attempts(2);
cmp_ok(sql("SELECT count(*) FROM chore_run WHERE attempt > $last"), '>=', 1,
	'it recovers by itself');
is(sql("SELECT backend_type FROM pg_stat_activity WHERE pid = $pid"), 'pg_quorum maintenance',
	'in the same worker');

# The chore's own setting shows in a row that it writes.
$c->only_on($node, q(ALTER TABLE chore_run ADD waits text DEFAULT current_setting('lock_timeout')));
$last = await_attempts(2);
is(sql("SELECT DISTINCT waits FROM chore_run WHERE attempt > $last"), '77ms',
	'it has its own lock timeout');

my $holder = $c->session($node);
$holder->query_safe('BEGIN; LOCK chore_run');
ok($c->log_matches($node, qr/${FAILURE}canceling statement due to lock timeout/),
	'a new failure is logged again');
$holder->quit;

# --- the member's state ---

$other->stop;
$c->wait_until('the majority is lost',
	sub { $c->ask($node, 'SELECT has_quorum FROM quorum.status') eq 'f' });
await_rounds();
$last = attempts();
await_rounds();
is(attempts(), $last, 'it rests while the member lacks what it needs');
$other->start;
await_attempts(1);
cmp_ok(attempts(), '>', $last, 'and goes on afterwards');

done_testing();
