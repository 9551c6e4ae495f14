-- Which index jobs may run side by side (src/ddl/index_jobs/concurrent_index.c)

-- Does the query of a materialized view read that other one? Through a function it may read
-- whatever its owner can.
CREATE FUNCTION quorum._may_read(reader oid, source oid) RETURNS boolean
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE used(classid, objid) AS (
		SELECT 'pg_class'::regclass::oid, reader
		UNION
		SELECT d.refclassid, d.refobjid
		FROM used u JOIN pg_rewrite w ON (u.classid, u.objid) = ('pg_class'::regclass, w.ev_class)
			JOIN pg_depend d ON (d.classid, d.objid) = (w.tableoid, w.oid)
	)
	SELECT bool_or((u.classid, u.objid) = ('pg_class'::regclass, source)
		OR p.oid IS NOT NULL AND has_table_privilege(CASE WHEN prosecdef THEN proowner ELSE relowner END, source, 'SELECT'))
	FROM used u LEFT JOIN pg_proc p ON (p.tableoid, p.oid) = (u.classid, u.objid), pg_class c WHERE c.oid = reader
$$;

-- The jobs that a worker could begin now, with the owners of their tables. One worker at a time
-- has an owner's lock. Jobs for the same name keep their order, and so does a refresh that reads
-- the view of another, unless that one keeps failing.
CREATE FUNCTION quorum._startable_index_jobs(OUT job_id bigint, OUT owner oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH job AS (
		SELECT job_id, schema_name, index_name, attempts, statement ^@ 'REFRESH' AS is_refresh, t.oid AS relid,
			coalesce(t.relowner, 10) AS owner
		FROM quorum.index_job LEFT JOIN LATERAL (
			SELECT c.oid, relowner FROM jsonb_to_recordset(depends_on) d(type text, object_names text[])
				JOIN pg_namespace n ON nspname = object_names[1]::name
				JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
			WHERE type IN ('table', 'materialized view') LIMIT 1) t ON true
	)
	SELECT job_id, owner FROM job j
	WHERE owner NOT IN (SELECT objid FROM pg_locks WHERE locktype = 'object'
		AND classid = (SELECT rel FROM quorum._own_table WHERE name = 'index_job')
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
		AND NOT EXISTS (SELECT FROM job e WHERE e.job_id < j.job_id AND (
			(e.schema_name, e.index_name) = (j.schema_name, j.index_name)
			OR e.is_refresh AND j.is_refresh AND e.attempts <= j.attempts AND e.owner <> j.owner AND quorum._may_read(j.relid, e.relid)))
$$;
