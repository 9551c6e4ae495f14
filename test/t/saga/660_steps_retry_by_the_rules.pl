# The rules for a saga's retries: attempts, pauses, deadlines and permanent failures. And the
# background worker makes no client lose a conflict.
#
# Set-up: quorum.max_member_lag, since a busy machine may hold a follower for longer.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "quorum.max_member_lag = 0\n")->ready_made;
my $leader = $c->wait_for_leader;
my ($follower, $third) = $c->others($leader);

$c->ddl(q(CREATE ROLE app LOGIN; CREATE ROLE stranger LOGIN;
	CREATE TABLE effect (key text, what text, attempt int); GRANT ALL ON effect TO app;
	CREATE FUNCTION work(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$
		INSERT INTO public.effect VALUES (ctx->>'key', 'done', (ctx->>'attempt')::int) RETURNING NULL::jsonb $f$;
	CREATE FUNCTION undo(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$
		INSERT INTO public.effect VALUES (ctx->>'key', 'undone', (ctx->>'attempt')::int) RETURNING NULL::jsonb $f$;
	CREATE FUNCTION outage(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN
		IF (ctx->>'attempt')::int <= (ctx->>'input')::int THEN RAISE connection_failure USING MESSAGE = 'attempt ' || (ctx->>'attempt'); END IF;
		RETURN public.work(ctx); END $f$;
	CREATE FUNCTION refused(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$ SELECT quorum.fail_permanently('attempt ' || (ctx->>'attempt')) $f$;
	CREATE FUNCTION asserts(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN ASSERT false, 'attempt ' || (ctx->>'attempt'); END $f$;
	CREATE FUNCTION hangs(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$ SELECT NULL::jsonb FROM pg_sleep(3600) $f$;
	CREATE FUNCTION raises_40001(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN RAISE serialization_failure; END $f$;
	CREATE FUNCTION gate(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql SET quorum.cluster_advisory_locks = off AS $f$ BEGIN
		PERFORM pg_advisory_xact_lock(42); RETURN public.work(ctx); END $f$));

sub as_app { return $_[0]->safe_psql($db, "SET ROLE app; $_[1]") }

# Starts a saga whose first step succeeds, and whose second step is the given function.
sub start
{
	my ($name, $step, $failures, @rules) = @_;

	as_app($follower, "BEGIN; SELECT quorum.start_saga('$name', '{work,$step}', '{undo}', '$failures');"
		  . join('', map { "SELECT quorum.set_saga_retry('$name', $_);" } @rules) . 'COMMIT');
}

sub ends_as
{
	my ($name, $expected, $what) = @_;

	$c->comes_to_be($follower, "SELECT state, error FROM quorum.saga WHERE name = '$name'", $expected, $what);
}

my $quick = q(first_pause => '1 ms', backoff => 1);

start('default', 'outage', 9);
start('many', 'outage', 7, "attempts => 8, $quick");
start('few', 'outage', 9, "attempts => 8, $quick", 'step => 2, attempts => 2');
start('endless', 'outage', 12, "attempts => 0, $quick");
start('timed', 'outage', 7, "timeout => '1 day', $quick");
start('state', 'outage', 9, q(permanent_errors => '{23514,08006}'));
start('class', 'outage', 9, q(permanent_errors => '{08}'));
start('other', 'outage', 1, q(permanent_errors => '{08001,22}'));
start('escapes', 'asserts', 0, q(permanent_errors => '{p0004}'));
start('permanent', 'refused', 0);
start('late', 'outage', 0, q(step => 2, deadline => now()));
start('unanswered', 'NULL', 0, q(step => 2, timeout => '100 ms'));
ends_as('default', 'compensated|step 2: attempt 5 (08006)', 'a step gets five attempts by default');
ends_as('many', 'done|', 'a saga can name more');
ends_as('few', 'compensated|step 2: attempt 2 (08006)', 'a step can name its own');
ends_as('endless', 'done|', 'or have no limit');
ends_as('timed', 'done|', 'a step with a timeout has no limit');
ends_as($_, 'compensated|step 2: attempt 1 (08006)', "a permanent error is named by its $_") for qw(state class);
ends_as('other', 'done|', 'other errors are retried');
ends_as('escapes', 'compensated|attempt 1 (P0004)', 'an error that no handler catches can be permanent');
ends_as('permanent', 'compensated|step 2: attempt 1 (Q0020)', 'a step can fail permanently');
ends_as('late', 'compensated|step 2: its deadline has passed', 'a step is not tried after its deadline');
ends_as('unanswered', 'compensated|step 2: its deadline has passed', 'an outside step has a timeout');
is($follower->safe_psql($db, q(SELECT string_agg(what, ',' ORDER BY what) FROM effect WHERE key ^@ 'late/')), 'done,undone',
	'the step before it is done and undone once');

start('hanging', 'hangs', 0, q(step => 2, timeout => '1 s'));
$c->comes_to_be($follower, q(SELECT state, error ~ 'deadline has passed' FROM quorum.saga WHERE name = 'hanging'), 'compensated|t',
	'a step that hangs is canceled at its deadline');

# Long pauses show in next_try, and the rules of a saga that waits can be changed.
start('slow', 'outage', 99, q(first_pause => '1 hour', backoff => 3, max_pause => '5 hours'));
ends_as('slow', 'running|step 2: attempt 1 (08006)', 'the first attempt is made at once');
my $hours = q(SELECT round(date_part('epoch', next_try - now()) / 3600) FROM quorum.saga WHERE name = 'slow');
is(join(',', map { as_app($follower, ($_ ? "CALL quorum.run_saga('slow');" : '') . $hours) } 0 .. 2), '1,3,5', 'pauses grow up to the longest');
as_app($follower, q(SELECT quorum.set_saga_retry('slow', deadline => now() + '2 hours')));
is(as_app($follower, $hours), '2', 'a pause ends at the deadline');
as_app($follower, q(SELECT quorum.set_saga_retry('slow', timeout => '1 ms')));
ends_as('slow', 'compensated|step 2: its deadline has passed; step 2: attempt 3 (08006)', 'the error of the last attempt is kept');

as_app($follower, qq(BEGIN; SELECT quorum.start_saga('undo', '{work,refused}', '{outage}', '99'), quorum.set_saga_retry('undo', undo_attempts => 3, $quick);
	SELECT quorum.start_saga('hopeless', '{work,refused}', '{refused}');
	SELECT quorum.start_saga('card', '{NULL}'), quorum.fail_step('card', 1, 'stolen', permanent => true); COMMIT));
ends_as('undo', 'stuck|step 1: attempt 3 (08006)', 'an undo has attempts of its own');
ends_as('hopeless', 'stuck|step 1: attempt 1 (Q0020)', 'an undo can fail permanently');
ends_as('card', 'compensated|step 1: stolen', 'and so can an outside step');

$c->fails_with($follower, "SELECT quorum.set_saga_retry('undo', $_->[0] => $_->[1])", '22023', qr/argument "$_->[0]".*DETAIL/s, "$_->[0] $_->[1] is refused")
  for [ attempts => -1 ], [ undo_attempts => -1 ], [ first_pause => "'0'" ], [ max_pause => "'-1 s'" ], [ backoff => "'NaN'" ],
  [ timeout => "'999 years'" ], [ permanent_errors => "'{check_violation}'" ];
$c->fails_with($follower, q(SELECT quorum.set_saga_retry('undo', 3, 1)), '42704', qr/no step 3/, 'an unknown step is refused');
$c->fails_with($follower, q(SET ROLE stranger; SELECT quorum.set_saga_retry('undo', attempts => 1)), '42704', qr/does not exist/,
	'another role cannot set the rules');
$c->fails_with($follower, q(SET ROLE stranger; INSERT INTO quorum.saga_retry (saga, step) VALUES ('card', 1)), '42501', qr/row-level/,
	'nor write them directly');
$c->settle;
$c->tables_equal([qw(effect quorum.saga quorum.saga_retry)], 'all members agree');
my $rules = 'SELECT * FROM quorum.saga_retry ORDER BY saga, step';
my $dumped_rules = $follower->safe_psql($db, $rules);
my ($dump) = run_command([ 'pg_dump', '-d', $follower->connstr($db) ]);
as_app($follower, 'DELETE FROM quorum.saga');
is($follower->safe_psql($db, $rules), '', 'the rules go with their saga');
my ($state) = $dump =~ /^(COPY pg_catalog\.pg_quorum_dump .*?^\\\.\n)/ms;
$follower->safe_psql($db, "$state SELECT quorum.finish_restore()");
is($follower->safe_psql($db, $rules), $dumped_rules, 'a dump has the rules');

# The worker has nothing to write while a saga waits for an outside step. The sagas are taken in
# the order in which they are due, so the end of a later one shows that the worker has been there.
my $session = $c->session($follower);
my $passes = 0;
$session->query('SET ROLE app; SET quorum.replay = off');
for my $before (q(start_saga('outside', '{NULL,NULL,NULL}')), q(finish_step('outside', 1)), q(fail_step('outside', 2, 'no')),
	q(retry_saga('outside')), q(skip_step('outside', 2, 'not needed')))
{
	my $row = q(SELECT xmin FROM pg_quorum_saga WHERE name = 'outside');

	$session->query_safe("SELECT quorum.$before");
	my $version = $follower->safe_psql($db, $row);
	$passes++;
	as_app($follower, "BEGIN; SELECT quorum.start_saga('pass $passes', '{outage}', '{}', '1'); COMMIT");
	$c->wait_until('the worker has been there', sub { $c->ask($follower, "SELECT state FROM quorum.saga WHERE name = 'pass $passes'") eq 'done' });
	is($follower->safe_psql($db, $row), $version, "no worker changes the saga after $before");
}
$session->quit;

# The worker commits a step while the client's member has not applied that.
my $hold = $c->session($leader);
for my $case ([ 'CALL quorum.run_saga(%s)', 'done' ], [ 'SELECT quorum.retry_saga(%s)', 'done' ],
	[ 'SELECT quorum.set_saga_retry(%s, attempts => 9)', 'done' ], [ 'SELECT quorum.cancel_saga(%s)', 'compensated' ])
{
	my ($call, $end) = @$case;
	my $name = 'race ' . ++$passes;
	my $client = $c->session($follower);

	$hold->query('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(42)');
	as_app($follower, "SELECT quorum.start_saga('$name', '{gate,NULL}', '{undo}')");
	$c->hold_apply($follower, 'on');
	$hold->query('SELECT pg_advisory_unlock(42)');
	$c->wait_until('the worker has done the step', sub { $c->ask($leader, "SELECT step FROM quorum.sagas WHERE name = '$name'") eq '2' });
	$client->query('SET ROLE app');
	$client->query_until(qr/sent/, "\\echo sent\n" . sprintf($call, "'$name'") . ";\n");
	$c->wait_until('the client waits', sub {
		$c->ask($follower, "SELECT count(*) FROM pg_stat_activity WHERE query ~ '$name' AND pid <> pg_backend_pid() AND (wait_event_type = 'Extension' OR state = 'idle')") > 0 });
	$c->hold_apply($follower, 'off');
	is($c->state_of_error($client, 'SELECT'), '', "the worker does not make this lose: $call");
	$client->quit;
	as_app($follower, "SELECT quorum.finish_step('$name', 2)") if $end eq 'done';
	$c->comes_to_be($follower, "SELECT state, (SELECT count(*) FROM effect WHERE key ^@ '$name/' AND what = 'done') FROM quorum.saga WHERE name = '$name'",
		"$end|1", "and the step counts once: $call");
}
$hold->quit;
$c->fails_with($follower, q(SET ROLE app; SELECT quorum.start_saga('own', '{raises_40001}'); CALL quorum.run_saga('own')), '40001', qr/RAISE/,
	'run_saga does not repeat a step that raises 40001 itself');

done_testing();
