# Sagas on three servers: each step and each undo takes effect exactly once, whoever
# runs it and whoever dies meanwhile; the background worker finishes all of them.
use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3)->ready_made;
my $sagas = $ENV{SAGAS} // 60;

# Steps fail at random, half of them for good (by their key), the rest now and then.
my $functions = q(
	CREATE FUNCTION do_step(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$
	BEGIN
		INSERT INTO public.effect VALUES (ctx->>'key', 1, ctx->>'saga');
		IF hashtext(ctx->>'key') % 5 = 0 OR random() < 0.1 THEN RAISE 'no luck with %', ctx->>'key'; END IF;
		RETURN to_jsonb(ctx->>'key');
	END $f$;
	CREATE FUNCTION undo_step(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$
	BEGIN
		INSERT INTO public.effect VALUES (ctx->>'key', -1, ctx->>'saga');
		IF random() < 0.1 THEN RAISE 'not undone now'; END IF;
		RETURN NULL;
	END $f$;
	GRANT USAGE ON SCHEMA public TO PUBLIC);
$c->ddl("CREATE ROLE app LOGIN; CREATE TABLE effect (key text, n int, saga text, PRIMARY KEY (key, n)); GRANT ALL ON effect TO app; $functions");

# as the owner, from all members: some sagas are run by sessions, some in the background
my $begin = sub {
	my ($node, $from, $to) = @_;
	return qq(DO \$\$ BEGIN FOR i IN $from .. $to LOOP
		PERFORM quorum.start_saga('s' || i, steps => ARRAY['do_step', 'do_step', 'do_step'], undo => ARRAY['undo_step', 'undo_step', 'undo_step']);
		COMMIT; END LOOP; END \$\$;);
};
my @runners;
for my $i (0 .. 2)
{
	my $node = $c->node($i + 1);
	my ($from, $to) = (1 + $i * $sagas / 3, ($i + 1) * $sagas / 3);
	my $file = "$PostgreSQL::Test::Utils::tmp_check/run$i.sql";
	append_to_file($file, $begin->($node, $from, $to) . join '', map { "CALL quorum.run_saga('s$_');\n" } 1 .. $sagas);
	push @runners, IPC::Run::start([ 'psql', '-XqAt', '-U', 'app', '-d', $node->connstr($db), '-f', $file ],
		'>', "$file.out", '2>', "$file.err");
}
my $ended = q(SELECT count(*) FROM quorum.saga WHERE state IN ('done', 'compensated'));
$c->wait_until('some sagas have ended', sub { ($c->ask($c->node(2), $ended) || 0) > $sagas / 10 });
my $leader = $c->wait_for_leader;
$c->kill9($leader);
# what the dead server's session had not started yet
my ($survivor) = $c->alive;
$c->wait_until('another one leads', sub { $c->leader($c->alive) });
$survivor->safe_psql($db, $begin->($survivor, 1, $sagas), extra_params => [ '-U', 'app' ]);
$c->restart($leader);
$_->finish for @runners;
$c->comes_to_be($survivor, $ended, $sagas, 'all sagas end, those of the dead server too');
$c->settle;

is($survivor->safe_psql($db, q(SELECT count(*) FROM quorum.saga s JOIN quorum.saga_step t ON t.saga = s.name
	LEFT JOIN (SELECT key, count(*) FILTER (WHERE n = 1) AS done, count(*) FILTER (WHERE n = -1) AS undone FROM effect GROUP BY key) e
		ON e.key = t.saga || '/' || t.step
	WHERE (coalesce(done, 0)::int, coalesce(undone, 0)::int) IS DISTINCT FROM CASE t.state WHEN 'done' THEN (1, 0) WHEN 'undone' THEN (1, 1) ELSE (0, 0) END
		OR s.state = 'done' AND t.state <> 'done' OR s.state = 'compensated' AND t.state = 'done')),
	'0', 'every step has taken effect as often as its saga says');
cmp_ok($survivor->safe_psql($db, q(SELECT count(DISTINCT state) FROM quorum.saga)), '==', 2, 'some went through, some went back');
$c->tables_equal([qw(effect quorum.saga quorum.saga_step)], 'all members agree');

# a step that was stopped before its COMMIT, while the saga was canceled and undone elsewhere
my ($one, $two) = $c->nodes;
$one->safe_psql($db, q(SELECT quorum.start_saga('slow', steps => ARRAY[NULL], undo => ARRAY['undo_step'])),
	extra_params => [ '-U', 'app' ]);
$c->wait_until('the step has begun', sub { $c->ask($one, q(SELECT state FROM quorum.saga_step WHERE saga = 'slow')) eq 'begun' });
$c->settle;
my $late = $c->session($one);
$late->query(q(BEGIN; SELECT quorum.finish_step('slow', 1)));
$two->safe_psql($db, q(SELECT quorum.cancel_saga('slow')));
$c->comes_to_be($two, q(SELECT state FROM quorum.saga WHERE name = 'slow'), 'compensated', 'canceled and undone');
is($c->state_of_error($late, 'COMMIT'), '40001', 'the late step is refused');
$late->quit;

# canceled elsewhere while a step runs: the step is refused, and leaves nothing
$c->node(3)->safe_psql($db, q(CREATE FUNCTION long_step(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql SET quorum.cluster_advisory_locks = off AS $f$ BEGIN
	INSERT INTO public.effect VALUES ('long', 1); PERFORM pg_advisory_xact_lock(42); RETURN NULL; END $f$));
$c->settle;
my %hold = map { $_->name => $c->session($_) } $c->nodes;
$_->query('SET quorum.cluster_advisory_locks = off; SELECT pg_advisory_lock(42)') for values %hold;
$one->safe_psql($db, q(SELECT quorum.start_saga('long', steps => ARRAY['long_step'])), extra_params => [ '-U', 'app' ]);
my $runs = q(SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted);
$c->wait_until('the step runs', sub { grep { $c->ask($_, $runs) } $c->nodes });
my ($busy) = grep { $c->ask($_, $runs) } $c->nodes;
my ($idle) = $c->others($busy);
my $worker = q(SELECT pid FROM pg_stat_activity WHERE backend_type = 'pg_quorum jobs' AND usename = 'app');
my $pid = $c->ask($busy, $worker);
$busy->safe_psql($db, "SELECT pg_terminate_backend($pid)");
$c->wait_until('another worker runs it again', sub { $c->ask($busy, $runs) && $c->ask($busy, $worker) ne $pid });
$idle->safe_psql($db, q(SELECT quorum.cancel_saga('long')));
$_->quit for values %hold;
$c->comes_to_be($idle, q(SELECT state FROM quorum.saga WHERE name = 'long'), 'compensated', 'canceled while its step ran');
$c->settle;
is($idle->safe_psql($db, q(SELECT count(*) FROM effect WHERE key = 'long')), '0', 'the step has left nothing');

# steps that would keep their check mark from being written
$c->ddl(q(CREATE ROLE clerk ROLE app; CREATE TABLE visit (saga text); GRANT ALL ON visit TO clerk;
	CREATE FUNCTION visit(ctx jsonb) RETURNS jsonb LANGUAGE sql AS $f$ INSERT INTO visit VALUES (ctx->>'saga') RETURNING ctx $f$;
	CREATE FUNCTION as_clerk(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN SET LOCAL ROLE clerk; RETURN visit(ctx); END $f$;
	CREATE FUNCTION with_key(ctx jsonb) RETURNS jsonb LANGUAGE plpgsql AS $f$ BEGIN SET LOCAL quorum.idempotency_key = 'used'; RETURN visit(ctx); END $f$));
sub outcome { return "SELECT state, (SELECT count(*) FROM visit WHERE saga = name) FROM quorum.saga WHERE name = '$_[0]'" }
$one->safe_psql($db, q(SET ROLE app; SELECT quorum.start_saga('role', '{as_clerk}'), quorum.start_saga('key', '{with_key,with_key}')));
$c->comes_to_be($one, outcome('role'), 'done|1', 'a step that changes the role counts once');
$c->comes_to_be($one, q(SELECT error ~ 'could not be recorded' FROM quorum.saga WHERE name = 'key'), 't', 'one that repeats an idempotency key fails');

# work outside can begin before a worker has looked at the saga
$one->safe_psql($db, q(BEGIN; SET ROLE app;
	SELECT quorum.start_saga('failed', '{NULL}', '{visit}'); SELECT quorum.fail_step('failed', 1, 'no') FROM generate_series(1, 5);
	SELECT quorum.start_saga('canceled', '{NULL,NULL,NULL}', '{NULL,visit,visit}'), quorum.finish_step('canceled', 1), quorum.cancel_saga('canceled'); COMMIT));
$c->comes_to_be($one, outcome($_), 'compensated|1', "an outside step is undone: $_ at once") for qw(failed canceled);
$c->fails_with($one, q(SELECT quorum.start_saga('square', '{{visit},{visit}}')), '22023', qr/one dimension/, 'steps are a list');
$c->fails_with($one, q(SELECT quorum.start_saga('shifted', '[0:1]={do_step,visit}', '{undo_step,visit}')), '22023', qr/subscript/,
	'no step gets the undo of another');
$c->fails_with($one, q(SELECT quorum.start_saga('role', '{visit}')), '42710', qr/another role/, "seeing another role's saga is not having started it");
is($one->safe_psql($db, q(BEGIN; CREATE FUNCTION pg_temp.mine(ctx jsonb) RETURNS jsonb LANGUAGE sql AS 'SELECT ctx';
	DO $$ BEGIN PERFORM quorum.start_saga('temporary', '{pg_temp.mine}'); PERFORM quorum._run_saga_step('temporary'); END $$;
	SELECT action, state FROM quorum.saga_step WHERE saga = 'temporary'; ROLLBACK)), 'pg_temp.mine|done',
	"a temporary step is not looked for in a schema that another session can get");

# the saga is the role's own in the snapshot of its INSERT, and another role's by the time of the row
$c->wait_until('no worker changes sagas', sub { $c->ask($one, q(SELECT count(*) FROM quorum.saga WHERE state IN ('running', 'compensating'))) eq '0' });
my %takes_over = (
	name => q(DELETE FROM quorum.saga WHERE name = 'name'; SELECT quorum.start_saga('name', '{NULL}')),
	heir => 'REASSIGN OWNED BY app TO clerk');
for my $saga (qw(name heir))
{
	my ($holder, $adder) = map { $c->session($one) } 1, 2;

	$one->safe_psql($db, "SET ROLE app; SELECT quorum.start_saga('$saga', '{NULL}'), quorum._run_saga_step('$saga')");
	$_->query('SET quorum.cluster_advisory_locks = off; SET ROLE app') for $holder, $adder;
	$holder->query('SELECT pg_advisory_lock(42)');
	$adder->query_until(qr/sent/, "\\echo sent\nINSERT INTO quorum.saga_step (saga, step, action) SELECT '$saga', 2, 'visit' FROM pg_advisory_xact_lock(42);\n");
	$c->wait_until('the INSERT has its snapshot', sub { $c->ask($one, $runs) });
	$one->safe_psql($db, $takes_over{$saga});
	$holder->quit;
	is($adder->query("\\echo :LAST_ERROR_SQLSTATE"), '42501', "no step gets into a saga that has become another role's: $saga");
	$adder->quit;
}

done_testing();
