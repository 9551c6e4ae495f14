-- With very many tables, choosing the next piece of background work stays cheap.
BEGIN;
SET LOCAL allow_system_table_mods = on;
SELECT plan(6);

-- The rows of a queue that a query reads. Unlike a time, that number does not depend on the machine.
CREATE FUNCTION pg_temp.rows_read(queue regclass, query text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
	counter text := 'SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_all_tables WHERE relid = $1';
	before bigint;
	after bigint;
BEGIN
	EXECUTE counter INTO before USING queue;
	EXECUTE query;
	EXECUTE counter INTO after USING queue;
	RETURN after - before;
END
$$;

-- --- maintenance jobs: the statistics date from the usual few jobs, and then a table sync adds many ---

CREATE FUNCTION pg_temp.add_jobs(command text, tables integer) RETURNS void LANGUAGE sql AS $$
	SELECT count(quorum._add_maintenance_job(command, (4000000000 + n)::oid, is_urgent => true)) FROM generate_series(1, tables) n
$$;
DELETE FROM quorum._maintenance_job;
DO $$ BEGIN PERFORM pg_temp.add_jobs('VACUUM FULL', 1), pg_temp.add_jobs('ANALYZE', 1); END $$;
ANALYZE quorum._maintenance_job;
SELECT is(ARRAY(SELECT quorum._maintenance_owners()), ARRAY[pg_get_userbyid(10)], 'a rewrite gets a worker if no other job can begin');
DO $$ BEGIN PERFORM pg_temp.add_jobs('ANALYZE', 1000), pg_temp.add_jobs('VACUUM', 1000); END $$;
SELECT cmp_ok(pg_temp.rows_read('pg_quorum__maintenance_job',
		'SELECT quorum._maintenance_owners()'), '<', 2 * 2000::bigint,
	'the scheduler does not test for each maintenance job whether it could begin');

CREATE ROLE owner_of_queued;
CREATE TABLE public.queued (id int PRIMARY KEY);
ALTER TABLE queued OWNER TO owner_of_queued;
DELETE FROM quorum._maintenance_job WHERE command <> 'VACUUM FULL';
DO $$ BEGIN PERFORM quorum._add_maintenance_job('ANALYZE', 'queued'::regclass); END $$;
SELECT is(ARRAY(SELECT quorum._maintenance_owners()), '{owner_of_queued}', 'another job comes before an older rewrite');

-- --- the background comparison ---

DELETE FROM quorum._comparison;
INSERT INTO quorum.replicated_table (table_id, relid, schema_name, table_name)
SELECT 1000000 + n, (4000000000 + n)::oid, 'public', 'many' || n FROM generate_series(1, 2000) n;
DO $$ BEGIN PERFORM quorum._begin_comparison(now()); END $$;
UPDATE quorum._comparison SET stepped_at = now() - table_id * interval '1 ms' WHERE table_id < 1002000;
SELECT is(table_id, 1002000, 'a table that has had no step comes first') FROM quorum._next_comparison();
UPDATE quorum._comparison SET is_requested = false WHERE stepped_at IS NULL;
SELECT is(table_id, 1001999, 'then the one that has waited longest') FROM quorum._next_comparison();
SELECT cmp_ok(pg_temp.rows_read('pg_quorum__comparison', 'SELECT quorum._next_comparison()'),
	'<', 100::bigint,
	'a step of the comparison does not look at all tables');

SELECT * FROM finish();
ROLLBACK;
