# What one role can store or lock in the extension's tables: quotas at every isolation
# level, deleting registers, and names that need quoting.
#
# Set-up: quorum.max_conflict_size_per_role and quorum.max_locks_per_role, so that they are soon reached.
# Set-up: max_prepared_transactions, since what is prepared counts too.
# Set-up: quorum.writer_timeout, since a loaded machine must not move the one writer.
# Set-up: quorum.replay, since a replay would hide a refusal.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $db = $QuorumCluster::DB;
my $c = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 2\nquorum.writer_timeout = 60s\n")->ready_made;
my ($one, $two, $three) = $c->nodes;
my $ann = q(SET SESSION AUTHORIZATION "Ann O'Neil-Smith";);
my $bob = 'SET SESSION AUTHORIZATION bob;';
my $frozen = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;';

$c->ddl(q(CREATE ROLE "Ann O'Neil-Smith" LOGIN; CREATE ROLE bob LOGIN;
	ALTER ROLE bob SET quorum.max_idempotency_keys_per_role = 5; ALTER ROLE bob SET quorum.max_saga_size_per_role = '8kB';
	CREATE SCHEMA "Sales dept-1"; GRANT ALL ON SCHEMA "Sales dept-1", public TO PUBLIC;
	CREATE TABLE t (id serial PRIMARY KEY); GRANT ALL ON t, t_id_seq TO PUBLIC));

sub run { return $_[0]->safe_psql($db, $_[1]); }

# --- registers are deleted; the third member misses one deletion ---

run($one, "$ann SELECT quorum.register_set(n, '1') FROM unnest('{a,missed,\"It''s A-b\"}'::text[]) n");
$c->fails_with($two, "$bob SELECT quorum.register_delete('a')", '42501', qr/belongs to role/, "nobody deletes another's register");
is(run($two, "$ann SELECT quorum.register_delete('a', 7)"), 'f', 'nor one of another version');
is(run($two, "$ann SELECT quorum.register_delete('a', 1, op => 'x')"), 't', 'its owner does');
is(run($three, q(SELECT * FROM quorum.register_get('a'))), '|0', 'it reads as never set');
is(run($one, "$ann SELECT quorum.register_delete('a'), quorum.register_delete('never')"), 'f|f', 'there is nothing to delete');
is(run($one, "$bob SELECT applied, version FROM quorum.register_cas('a', 0, '2')"), 't|1', 'its name is free');
is(run($one, "$bob SELECT quorum.register_delete('a', op => 'y'); SELECT quorum.register_set('a', '3');
	SELECT quorum.register_delete('a', op => 'y'); SELECT value FROM quorum.register_get('a')"), "t\n1\nt\n3",
	'a deletion that is repeated counts once');

# A write has to reach only a majority.
ok(QuorumCluster::poll(sub {
	my $version = run($one, q(SELECT quorum.register_set('missed', '2')));

	return run($three, q(SELECT version FROM quorum.registers WHERE name = 'missed')) eq $version;
}), 'the third member has a value');
my $kept_since = run($three, q(SELECT accepted_at FROM quorum.registers WHERE name = 'missed'));
$three->stop;
$c->wait_for_leader;
is(run($one, "$ann SELECT quorum.register_delete('missed'), quorum.register_delete('It''s A-b')"), 't|t', 'a majority deletes');
$c->restart($three);
$c->settle;

# --- the quota of registers ---

# A member that has just started may have fetched some from the others.
run($_, q(SET allow_system_table_mods = on;
	INSERT INTO quorum.register (node_id, name, promised, accepted, owner, version)
	SELECT node_id, 'many' || i, b, b, 'bob', 1 FROM quorum.status, quorum.hlc_now() b, generate_series(1, 997) i
	ON CONFLICT DO NOTHING)) for $c->nodes;
$c->fails_with($one, "$bob $frozen SELECT quorum.register_set('new' || i, '1') FROM generate_series(1, 10) i",
	'54000', qr/1000 of role "bob"/, 'the quota holds under one snapshot');
is(run($two, q(SELECT sum(version) FROM generate_series(1, 10) i, quorum.register_get('new' || i))), 2, 'exactly');
is(run($one, "$bob SELECT quorum.register_set('new1', '2')"), 2, 'registers that exist can be set');
is(run($one, "$bob SELECT quorum.register_delete('new1'); SELECT quorum.register_set('newer', '1')"), "t\n1", 'deleting makes room');

# Only the other acceptors know of these. Each may have missed one of the writes above.
run($_, q(SET allow_system_table_mods = on;
	INSERT INTO quorum.register (node_id, name, promised, accepted, owner, version)
	SELECT node_id, 'more' || i, b, b, 'bob', 1 FROM quorum.status, quorum.hlc_now() b, generate_series(1, 3) i)) for $two, $three;
run($one, q(SET allow_system_table_mods = on; DELETE FROM quorum.register WHERE name = 'many1'));
$c->fails_with($one, "$bob SELECT quorum.register_set('newest', '1')", '54000', qr/too many/, 'the acceptors count, too');

# --- idempotency keys ---

my @bob = (extra_params => [ '-U', 'bob' ]);
sub keyed { return "SET quorum.idempotency_key = '$_[0]'; INSERT INTO t DEFAULT VALUES;"; }
sub as_bob { return ($c->try_sql($_[0], $_[1], @bob))[0]; }

my ($early, $open) = map { $c->session($one) } 1, 2;
$_->query_safe("SET quorum.max_idempotency_keys_per_role = 5; $bob $frozen") for $early, $open;
is(as_bob($two, join '', map { keyed("k$_") } 1 .. 4), '', 'keys within the quota');
$c->settle;
$open->query_safe(keyed('k5'));
is(as_bob($one, keyed('k6')), '53400', 'the key of an open transaction counts');
$open->query_safe('COMMIT');
is($c->state_of_error($early, keyed('k6')), '53400', 'so do keys that are newer than the snapshot');
$_->quit for $early, $open;
is(as_bob($one, keyed('k1')), '', 'a duplicate is still recognized');
is(($c->try_sql($one, $ann . keyed('k6')))[0], '', 'another role has a quota of its own');
is(run($one, "$bob SELECT * FROM quorum.storage_usage"), 'bob|idempotency keys|5', 'a role sees its own usage');

# A hundredth of this limit is several keys. Those of another member count all the same.
my $limited = 'SET quorum.max_idempotency_keys_per_role = 1000; SET SESSION AUTHORIZATION "Ann O\'Neil-Smith";';
run($one, $ann . keyed('k7'));
run($two, q(INSERT INTO quorum.idempotency SELECT 'Ann O''Neil-Smith', i, '', now() FROM generate_series(3, 990) i));
$c->settle;
run($three, $limited . keyed('k8'));
run($two, $limited . join '', map { keyed("m$_") } 1 .. 9);
$c->settle;
is(($c->try_sql($three, $limited . keyed('k9')))[0], '53400', 'the limit is not passed by writing on several members');

# --- sagas ---

my $noise = q(to_jsonb((SELECT string_agg(md5(i::text), '') FROM generate_series(1, %d) i)));
sub saga { return sprintf "SELECT quorum.start_saga('$_[0]', '{NULL}', input => $noise);", $_[1] // 1; }

is(as_bob($one, saga('large', 1000)), '53400', 'one large saga is refused');
is(as_bob($one, $frozen . join '', map { saga("s$_") } 1 .. 30), '53400', 'and many small ones');
is(as_bob($one, q(INSERT INTO quorum.saga (name) SELECT i FROM generate_series(1, 100) i)), '53400', 'also without start_saga');
is(as_bob($one, saga('fits', 200)), '', 'one that fits is started');
$c->comes_to_be($one, q(SELECT state FROM quorum.saga_step WHERE saga = 'fits'), 'begun', 'and waits for its step');
is(as_bob($one, sprintf "UPDATE quorum.saga_step SET result = $noise", 1000), '53400', 'it cannot grow without end');
is(as_bob($one, sprintf "SELECT quorum.finish_step('fits', 1, $noise)", 100), '', 'but may pass the quota in order to finish');
is(as_bob($one, saga('fits', 200)), '', 'starting it again is no error');
is(as_bob($one, saga('next')), '53400', 'starting another one is');
is(as_bob($one, 'DELETE FROM quorum.saga; ' . saga('next')), '', 'until some are deleted');

is(as_bob($one, 'BEGIN;' . saga('pending', 150) . "PREPARE TRANSACTION 'p';" . saga('small') . saga('beyond', 150)), '53400',
	'what the same session has prepared counts');
run($one, "ROLLBACK PREPARED 'p'");
is(as_bob($one, saga('beyond', 150)), '', 'until it is rolled back');

my $roomy = "SET quorum.max_saga_size_per_role = '100kB'; $bob";
run($one, $roomy . saga('counted', 50));
run($two, "SET quorum.max_saga_size_per_role = -1; $bob" . saga('elsewhere', 4000));
$c->settle;
is(($c->try_sql($one, $roomy . saga('tiny')))[0], '53400', 'what another member has stored counts at once');

run($one, $ann . q(CREATE FUNCTION "Sales dept-1"."Do it"(jsonb) RETURNS jsonb LANGUAGE sql RETURN to_jsonb(current_user);
	SELECT quorum.start_saga('A b-c', ARRAY['"Sales dept-1"."Do it"'])));
$c->comes_to_be($one, q(SELECT result FROM quorum.saga_step WHERE saga = 'A b-c'), q("Ann O'Neil-Smith"),
	'schema, function, saga and role may have any name');

# --- asynchronous tables count for their owner ---

for ([ 'anns', q("Ann O'Neil-Smith") ], [ 'bobs', 'bob' ])
{
	$c->ddl(qq(CREATE TABLE $_->[0] (id int PRIMARY KEY, v text); SELECT quorum.add_table('$_->[0]', asynchronous => true);
		ALTER TABLE $_->[0] OWNER TO $_->[1]));
}
my $small = "SET quorum.max_async_size_per_role = '100kB';";
sub fill { return "INSERT INTO $_[0] SELECT i, repeat(md5(random()::text), 10) FROM generate_series($_[1]) i;"; }
sub used { return run($one, "SELECT sum(used) FROM quorum.storage_usage WHERE role = 'bob' AND resource = '$_[0] bytes'") || 0; }

my @holders = map { $c->hold_changes($_) } $one, $two;
$open = $c->session($one);
$open->query_safe("$small $bob BEGIN; " . fill('bobs', '1, 150'));
$c->fails_with($one, "$small $bob" . fill('bobs', '151, 300'), '53400', qr/role "bob".*max_async_size_per_role/s,
	'unsent changes have a limit, and those of open transactions count');
$open->query_safe('COMMIT');
$open->quit;
cmp_ok(used('asynchronous'), '>', 150 * 320, 'the view shows them');
is(($c->try_sql($one, "$small $ann" . fill('anns', '1, 150')))[0], '', "they leave another role's tables writable");
run($two, fill('anns', '1, 3') . fill('bobs', '1, 150'));
$three->stop;
$c->wait_for_leader;
$_->quit for @holders;
$c->merged;
run($one, fill('bobs', '1000, 2000'));
$c->merged;
$c->fails_with($one, "$small $bob" . fill('bobs', '0, 0'), '53400', undef, 'timestamps that are kept for a member count, too');
$c->restart($three);
$c->comes_to_be($one, "$small $bob INSERT INTO bobs VALUES (0) RETURNING id", 0, 'until it has seen the changes');

my $holder = $c->hold_changes($one);
run($one, "$bob SELECT quorum.resolve_conflict(id) FROM generate_series(1, 5), (SELECT max(id) AS id FROM quorum.conflicts) c");
is(run($one, 'SELECT count(*) FROM quorum.async_change WHERE row_id < 0'), 1, 'a conflict that is resolved many times is stored once');
$holder->quit;
$c->merged;

my $newest = run($one, q(SELECT max(id) FROM quorum.conflicts WHERE table_name = 'bobs' AND NOT resolved));
run($_, q(ALTER SYSTEM SET quorum.max_conflict_size_per_role = '20kB'; SELECT pg_reload_conf())) for $c->nodes;
ok(QuorumCluster::poll(sub { used('conflict') <= 20 * 1024 }), 'conflicts are cut down to their limit');
cmp_ok(used('conflict'), '>', 18 * 1024, 'and no further');
$c->merged;
is(run($three, q(SELECT max(id), bool_or(resolved) FROM quorum.conflicts WHERE table_name = 'bobs')), "$newest|f", 'the newest open ones stay');
is(run($three, q(SELECT count(*) FROM quorum.conflicts WHERE table_name = 'anns')), 3, 'and so do those of another role');
$c->tables_equal(['quorum.conflicts'], 'on all members alike');

# --- LOCK TABLE ---

run($one, "$bob CREATE VIEW v AS SELECT 1 WHERE EXISTS (TABLE quorum.saga); CREATE VIEW w AS TABLE v");
is(as_bob($one, "BEGIN; LOCK $_"), '42501', "LOCK $_ is refused")
  for 'quorum.saga', 'quorum.saga IN SHARE MODE', 't, quorum.saga IN SHARE UPDATE EXCLUSIVE MODE', 'w';
is(as_bob($one, 'BEGIN; LOCK quorum.saga IN ROW EXCLUSIVE MODE; LOCK t'), '', 'what blocks no other role is not');

# PostgreSQL takes the lock of a statement before it checks privileges.
my $preparer = $c->session($one);
$preparer->query_safe("$bob BEGIN;" . run($one, q(SELECT string_agg(format('PREPARE %I AS DELETE FROM %s', relname, oid::regclass), ';')
	FROM pg_class WHERE oid IN (SELECT rel FROM quorum._own_table))));
is(($c->try_sql($one, "SET lock_timeout = '20s'; SELECT quorum.$_"))[0], '', "a prepared statement does not hold up $_")
  for q(_note_differences('{}', '{}')), q(_register_raise_floor(now() - interval '1 h'));
is(run($one, q(SELECT FROM pg_create_physical_replication_slot('pg_quorum_feed_gone'); SELECT FROM quorum._drop_feed_slots();
	SELECT count(*) FROM pg_replication_slots)), 0, 'nor keep the slot of a dropped feed');
$preparer->quit;

# --- what a dump could not hold ---

sub digits { return "(SELECT jsonb_agg(1e131071) FROM generate_series(1, $_[0]))"; }
{
	local $QuorumCluster::PATIENCE_S = 3 * $QuorumCluster::PATIENCE_S;    # it prints those digits
	$c->fails_with($one, "$ann SELECT quorum.start_saga('unfit', '{NULL}', input => " . digits(8300) . ')', '54000', qr/240 MB as text/,
		'a small saga with a huge text is refused');
}
my $deep = q((repeat('[', 1001) || repeat(']', 1001))::jsonb);
$c->fails_with($one, "$ann BEGIN; SELECT quorum.start_saga('unfit', '{NULL}'); SELECT quorum.finish_step('unfit', 1, $deep)", '54000', qr/1000 levels/,
	'so is a result that is nested too deeply');
run($one, "$ann SELECT quorum.start_saga('unfit', '{NULL}'); RESET SESSION AUTHORIZATION; UPDATE quorum.saga SET input = $deep WHERE name = 'unfit'");
is(($c->try_sql($one, "$ann SELECT quorum.cancel_saga('unfit')"))[0], '', 'one that is stored already can go on');
like(($c->try_sql($one, 'SELECT count(*) FROM quorum.dumped_state()'))[2], qr/WARNING:.*saga "unfit" may make this dump/, 'and a dump names it');
run($one, q(DELETE FROM quorum.saga WHERE name = 'unfit'));

run($one, "BEGIN; $ann SELECT quorum.start_saga('large', '{NULL,NULL}'); RESET SESSION AUTHORIZATION;
	UPDATE quorum.saga SET state = 'done' WHERE name = 'large'; UPDATE quorum.saga_step SET result = " . digits(1000) . " WHERE saga = 'large'; COMMIT");
is(run($one, q(SET client_min_messages = error; INSERT INTO quorum.dump SELECT * FROM quorum.dumped_state() WHERE 'large' IN (data#>>'{saga,name}', data#>>'{steps,0,saga}');
	SELECT string_agg(kind || jsonb_array_length(data->'steps'), ' ' ORDER BY kind) FROM quorum._restored)), 'saga0 steps1 steps1',
	'steps that are too large together are dumped apart');
is(run($one, q(DELETE FROM quorum.saga WHERE name = 'large'; SELECT FROM quorum.finish_restore();
	SELECT count(*) FROM quorum.saga_step WHERE saga = 'large' AND result = ) . digits(1000)), 2, 'and restored');

# --- the role of initdb ---

$c->fails_with($one, 'ALTER ROLE CURRENT_USER NOSUPERUSER', '0A000', qr/must remain a superuser/, 'the role of the workers is not demoted');

# --- NOTIFY: quadratic work would take hundreds of times as long as the two parts alone ---

# The notifications are the fewer, since a server built for Valgrind copies their list for each.
my $notify = q(PERFORM pg_notify('c', i::text) FROM generate_series(1, 50000) i;);
my $subtransactions = 'FOR i IN 1 .. 800000 LOOP BEGIN NULL; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP;';
my $begun = QuorumCluster::now();

$one->safe_psql($db, "DO \$\$ BEGIN $subtransactions $notify ROLLBACK; END \$\$", timeout => 600);
my $alone = QuorumCluster::now() - $begun;
note(sprintf 'alone: %.1f s', $alone);
is(($c->try_sql($one, "DO \$\$ BEGIN $notify $subtransactions ROLLBACK; END \$\$", timeout => 30 + int(5 * $alone)))[0], '',
	'a subtransaction does not pay for earlier notifications');

# --- the rows of deleted registers go ---

my $rows = q(SELECT count(*) FROM quorum.register WHERE name IN ('missed', 'It''s A-b', 'new1', 'newest'));
# Before the deletion, whether its row has gone already or is aged here.
my $late = run($three, "SELECT least('$kept_since', now() - interval '1 min')::quorum.hlc");
my $age = q(SET allow_system_table_mods = on; UPDATE quorum.register )
  . q(SET promised = (now() - interval '1 min')::quorum.hlc WHERE version = 0);
QuorumCluster::poll(sub { grep({ run($_, "$age; $rows") } $c->nodes) == 0 }, undef, 500_000);
$c->comes_to_be($_, $rows, 0, $_->name . ' forgets deleted registers') for $c->nodes;
is(run($three, q(SELECT * FROM quorum.register_get('missed'))), '|0', 'the value that a member had kept does not come back');
is(run($three, qq(SELECT ok FROM quorum.register_config,
	quorum._register_accept('missed', '$late', version, 'bob', '1', 1, '{}'))), 'f', 'nor does a late message bring it');

# --- with one writer, an idle transaction keeps only its own role's schema statements waiting ---

run($one, q(SELECT quorum.set_writers('one')));
my $writer = $c->writer;
run($writer, q(GRANT bob TO "Ann O'Neil-Smith"));
sub login { local $ENV{PGUSER} = $_[0]; return $c->session($writer); }
my ($idle, $own, $other) = map { login($_) } 'bob', 'bob', "Ann O'Neil-Smith";
my $waiting = q(SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '^CREATE TABLE patient');

$_->query(q(SET client_min_messages = warning; SET quorum.replay = off; SET lock_timeout = '1min')) for $idle, $own, $other;
# The DROP of collations excludes all other schema statements.
$idle->query('BEGIN; CREATE FUNCTION b() RETURNS int RETURN 1; DROP FUNCTION IF EXISTS a(), b();
	CREATE COLLATION b FROM "C"; DROP COLLATION IF EXISTS a, b');
$own->query_until(qr/go/, "\\echo go\nCREATE TABLE patient ();\n");
$c->wait_until('its own role waits', sub { $c->ask($writer, $waiting) });
is($c->state_of_error($other, 'BEGIN; CREATE TABLE first (); CREATE FUNCTION a() RETURNS int RETURN 1; ALTER FUNCTION a OWNER TO bob; COMMIT'), '', 'another role goes on');
$c->comes_to_be($writer, $waiting, 1, 'its own role, which came earlier, does not');
is($c->state_of_error($idle, 'COMMIT'), '40001', 'the idle transaction, which would drop that function elsewhere, is refused');
is($c->state_of_error($own, 'TABLE patient'), '', 'and the one that has waited commits');

$c->error_of($idle, 'BEGIN; CREATE TABLE "Sales dept-1".late ()');
is(($c->try_sql($writer, 'REVOKE CREATE ON SCHEMA "Sales dept-1" FROM PUBLIC'))[0], '', 'the wait at COMMIT ends too');
is($c->state_of_error($idle, 'COMMIT'), '42501', 'and what has relied on the right is refused');
$_->quit for $idle, $own, $other;
$c->settle;
is(join(' ', map { $c->ask($_, 'SELECT a()') } $c->nodes), '1 1 1', 'all members have the function');

done_testing();
