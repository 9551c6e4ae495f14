-- A program that uses the names of earlier releases (doc/reference/old-names.md)
\set VERBOSITY terse
\pset format unaligned
\pset null (null)
CREATE TABLE old_names (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v text);
SELECT quorum.add_table('old_names');
CREATE ROLE regress_old_program;
GRANT ALL ON old_names TO regress_old_program;

-- each old object names its successor
SELECT proname, pg_get_function_identity_arguments(oid) AS arguments, obj_description(oid) AS comment FROM pg_proc
WHERE pronamespace = 'quorum'::regnamespace AND obj_description(oid) LIKE 'old %' ORDER BY 1, 2;
SELECT relname, attname, description FROM pg_description JOIN pg_class c ON c.oid = objoid AND classoid = c.tableoid
LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum = objsubid
WHERE relnamespace = 'quorum'::regnamespace AND description LIKE 'old %' ORDER BY 1, 2;

--
-- tokens and outcomes
--
\c
SET ROLE regress_old_program;
SELECT quorum.transaction_token();
BEGIN;
SET LOCAL quorum.idempotency_key = 'old names';
INSERT INTO old_names (v) VALUES ('a');
SELECT quorum.transaction_token() AS first \gset
SELECT quorum.outcome(token => :'first'), quorum.xact_status(:'first');
COMMIT;
SELECT quorum.transaction_token() = :'first' AS of_the_last, quorum.outcome(:'first');
BEGIN;
INSERT INTO old_names (v) VALUES ('b');
SELECT quorum.transaction_token() AS second \gset
ROLLBACK;
SELECT :'second' <> :'first' AS another, quorum.outcome(:'second'), quorum.outcome(NULL);
BEGIN;
SET LOCAL client_min_messages = warning;
SET LOCAL quorum.idempotency_key = 'old names';
INSERT INTO old_names (v) VALUES ('a');
SELECT quorum.transaction_token() = :'first' AS of_the_original;
COMMIT;
SELECT quorum.outcome('nonsense');
SELECT token FROM quorum.idempotency;
RESET ROLE;

--
-- columns
--
SELECT token = :'first' AS token, token = xact_id AS same FROM quorum.idempotency WHERE key = 'old names';
COPY quorum.idempotency (key) TO STDOUT \g | grep -x 'old names'
BEGIN;
TRUNCATE quorum.idempotency;
SELECT count(*) FROM quorum.idempotency;
ROLLBACK;
DELETE FROM quorum.idempotency WHERE token = :'first' RETURNING key;
SELECT (sessions_doomed, outcome_unknown, turn_waits, turn_wait_ms, raft_longest_turn_ms) =
	(sessions_canceled, status_unknown, commit_order_waits, commit_order_wait_ms, raft_max_loop_ms) AS same
FROM quorum.stat_replication;
SELECT "table", table_name FROM quorum.join_progress;
SELECT slot, member, claimed >= 2 AS claimed FROM quorum.sequence_claim WHERE relid = 'old_names_id_seq'::regclass;

--
-- arguments: no call of either release is ambiguous
--
CREATE FUNCTION pg_temp.resolves(call text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE OR REPLACE FUNCTION pg_temp.caller() RETURNS void RETURN quorum.%s', call);
	RETURN pg_get_function_identity_arguments(refobjid) FROM pg_depend
	WHERE objid = 'pg_temp.caller()'::regprocedure AND classid = 'pg_proc'::regclass AND refclassid = classid;
END
$$;
SELECT call, pg_temp.resolves(call) FROM unnest(ARRAY[
	$$join_cluster('a')$$, $$join_cluster('a', true)$$, $$join_cluster('a', 't')$$, $$join_cluster('a', NULL)$$,
	$$join_cluster('a', replace => true)$$, $$join_cluster(address => 'a', replace => true)$$,
	$$join_cluster('a', token => 't')$$, $$join_cluster('a', 't', true)$$,
	$$resync_table('old_names')$$, $$resync_table('old_names', 'a')$$, $$resync_table('old_names', NULL, 'b')$$,
	$$resync_table('old_names', 'a'::name)$$, $$resync_table('old_names', 'a'::varchar)$$,
	$$resync_table('old_names', 'a'::varchar, 'b'::text)$$,
	$$resync_table('old_names', source => 'a', target => 'b')$$, $$resync_table('old_names', target => 'b')$$,
	$$resync_table('old_names', "from" => 'a'::text)$$, $$resync_table('old_names', member => 'b'::text)$$,
	$$resync_table('old_names', 'a', member => 'b')$$, $$resync_table(member => 'b', "from" => 'a', rel => 'old_names')$$
]) call;
SELECT quorum.resync_table('old_names', "from" => 'nowhere');
SET ROLE regress_old_program;
SELECT quorum.resync_table('old_names', "from" => 'one');
SELECT quorum.resync_table('old_names', member => 'one');
SELECT quorum.join_cluster('127.0.0.1:1', true);

--
-- semaphores, for a role without rights
--
SELECT quorum.lease_open('10 min') AS lease, quorum.lease_open('10 min') AS other \gset
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 2) AS p1 \gset
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 2, '0');
SELECT quorum.semaphore_acquire(name => 'pool', size => 3, lease => :'other', permits => 1, wait => '0') AS p2 \gset
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 1, '10 ms');
SELECT key_type, key, mode, granted, lease, token FROM quorum.locks WHERE key LIKE '%pool%';
-- neither a lock nor a semaphore of a similar name is affected
SELECT quorum.try_advisory_lock('pool') > 0 AS locked, quorum.advisory_unlock('pool');
SELECT quorum.semaphore_release(n, quorum.semaphore_acquire(n, 1, :'lease', 1, '0'))
FROM unnest(ARRAY['pool/1', 'pool/1/0/0', E'p\nool''', repeat('x', 1024)]) n;
SELECT quorum.semaphore_acquire(repeat('x', 1023) || n, 1, :'lease', 1, '0') > 0 AS acquired FROM unnest('{a,b,a}'::text[]) n;
SELECT quorum.semaphore_acquire('large', 2147483647, :'lease', n, '0') > 0 AS acquired FROM unnest('{2147483646,2,1}'::int[]) n;
-- a wait that fails leaves nothing behind
SET lock_timeout = '20ms';
SELECT quorum.semaphore_acquire('pool', 3, :'lease');
RESET lock_timeout;
SET statement_timeout = '100ms';
SELECT quorum.semaphore_acquire('pool', 3, :'lease');
RESET statement_timeout;
SELECT granted, count(*) FROM quorum.locks WHERE key = 'pool' GROUP BY 1;
-- bad arguments
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 4);
SELECT quorum.semaphore_acquire('pool', 0, :'lease');
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 0);
SELECT quorum.semaphore_acquire('pool', 3, NULL);
SELECT quorum.semaphore_acquire('pool', 3, gen_random_uuid());
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 1, '-1 s');
SELECT quorum.semaphore_acquire('', 3, :'lease');
SELECT quorum.semaphore_acquire(NULL, 3, :'lease');
SELECT quorum.semaphore_release('pool', NULL);
\set VERBOSITY sqlstate
SELECT quorum.semaphore_release('another', :p1), quorum.semaphore_release('pool', 1 << 30);
SELECT quorum.semaphore_release('pool', :p1), quorum.semaphore_release('pool', :p1);
\set VERBOSITY terse
-- permits are no part of the transaction, nor seen through its snapshot
BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 2, '0') > :p2 AS freed;
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 1, '0');
ROLLBACK;
SELECT quorum.semaphore_acquire('pool', 3, :'other', 1, '0');
SELECT quorum.lease_close(:'other');
RESET ROLE;
-- a lease that has all permits waits for itself
SET deadlock_timeout = '10ms';
SELECT quorum.semaphore_acquire('pool', 3, :'lease', 2);
RESET deadlock_timeout;
-- permits that were taken away: the history has them, and quorum.lock_delay holds
SET quorum.lock_max_hold = '50ms';
SELECT quorum.semaphore_acquire('brief', 1, :'lease') > 0 AS acquired;
SET quorum.lock_delay = '1min';
SELECT quorum.lease_open('10 min') AS other \gset
SELECT quorum.semaphore_acquire('brief', 1, :'other') > 0 AS after_the_hold;
RESET quorum.lock_max_hold;
RESET quorum.lock_delay;
DO $$ BEGIN WHILE EXISTS (SELECT FROM quorum.locks WHERE key = 'brief') LOOP PERFORM pg_sleep(0.01); END LOOP; END $$;
SELECT quorum.semaphore_acquire('brief', 1, :'lease', 1, '0') AS within_the_delay;
SELECT key_type, key, mode, cause FROM quorum.lock_history WHERE key = 'brief';
SELECT quorum.lease_close(:'lease'), quorum.lease_close(:'other');
SELECT count(*) FROM quorum.locks WHERE key_type = 'semaphore';

--
-- latches
--
SET ROLE regress_old_program;
SELECT quorum.latch_create('start', 3), quorum.latch_create(name => 'start', count => 5);
SELECT quorum.latch_count_down('start'), quorum.latch_count_down(name => 'start', n => 1);
SELECT quorum.latch_await('start', '10 ms');
SELECT name, initial, remaining, abs(extract(epoch FROM now() - created_at)) < 600 AS recent FROM quorum.latches;
BEGIN; SELECT quorum.latch_count_down('start'); ROLLBACK;
SELECT quorum.latch_await('start'), quorum.latch_count_down('start', 7);
SELECT quorum.latch_drop('start');
SELECT quorum.latch_await('start');
SELECT quorum.latch_count_down('start');
SELECT quorum.latch_drop('start');
SELECT quorum.latch_create('', 1);
SELECT quorum.latch_create('n', 0);
SELECT quorum.latch_create(NULL, 1);
SELECT quorum.latch_await(NULL);
SELECT quorum.latch_await('n', '-1 s');
DELETE FROM quorum.latches;
RESET ROLE;
SELECT quorum._latch_change('drop', 'n', 1, '', now());

--
-- settings
--
CREATE TEMP VIEW both_names AS
SELECT current_setting('quorum.ddl_gate_timeout') AS old, current_setting('quorum.ddl_lock_timeout') AS successor;
SET quorum.ddl_gate_timeout = '5s';
TABLE both_names;
BEGIN;
SET LOCAL quorum.ddl_lock_timeout = '6s';
TABLE both_names;
COMMIT;
TABLE both_names;
RESET quorum.ddl_lock_timeout;
TABLE both_names;
-- beyond quorum.max_ddl_lock_timeout, which the old name did not know; parallel workers take it, too
SET quorum.ddl_lock_timeout = '1h';
SET quorum.ddl_gate_timeout = '1h';
BEGIN;
SELECT count(set_config(name, 'on', true)) FROM pg_settings WHERE name IN ('force_parallel_mode', 'debug_parallel_query');
SELECT current_setting('quorum.ddl_lock_timeout');
COMMIT;
RESET ALL;
TABLE both_names;
SET quorum.outcome_retention = '1d';
SET quorum.sequence_stride = 16;
SELECT name, setting, unit, context, short_desc FROM pg_settings
WHERE name IN ('quorum.ddl_gate_timeout', 'quorum.outcome_retention', 'quorum.sequence_stride') ORDER BY 1;

DROP FUNCTION pg_temp.caller;
DROP TABLE old_names;
DROP ROLE regress_old_program;
