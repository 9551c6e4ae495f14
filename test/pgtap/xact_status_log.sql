-- Look-ups in the transaction status log: gaps and expiry never turn into "absent".
BEGIN;
SET LOCAL allow_system_table_mods = on;
SELECT plan(8);
DELETE FROM quorum.xact_status_log;
CREATE FUNCTION pg_temp.lookup(incarnation int, counter int) RETURNS text
RETURN quorum._xact_status_lookup(7, incarnation, counter, 0)::text;

SELECT is(pg_temp.lookup(1, 1), '(f,0)', 'an empty log rules out nothing');
INSERT INTO quorum.xact_status_log VALUES
	('{[1,10]}', 7, 1, '[1,11]', '{[1,4],[6,11]}', '2020-01-01'),
	('{[11,20]}', 7, 1, '[12,22]', '{[12,14],[16,22]}', '2020-01-03'),
	('{[31,40]}', 7, 2, '[1,10]', '{[1,10]}', '2020-01-05');
SELECT is(pg_temp.lookup(1, 4), '(t,20)', 'committed');
SELECT is(pg_temp.lookup(1, 5), '(f,20)', 'absent, but only up to the gap');
SELECT is(pg_temp.lookup(2, 5), '(t,20)', 'committed behind the gap');
DO $$ BEGIN PERFORM quorum._xact_status_expire('2020-01-02'); END $$;
SELECT is(pg_temp.lookup(1, 4), '(f,0)', 'an expired commit is not ruled out');
SELECT is(pg_temp.lookup(1, 15), '(f,20)', 'a later id still is');
DO $$ BEGIN PERFORM quorum._xact_status_expire('2020-01-04'); END $$;
SELECT is(count(*), 1::bigint, 'expired rows of an incarnation are merged') FROM quorum.xact_status_log WHERE incarnation = 1;
SELECT is(pg_temp.lookup(1, 4), '(f,0)', 'and keep the whole span');
SELECT * FROM finish();
ROLLBACK;
