-- Running maintenance jobs, and showing them (src/features/maintenance/README.md)

-- The jobs, each with the owner of its table, or else the bootstrap superuser. A pid outlasts a crash
-- of its worker, so the process has to confirm it.
--
-- The owner comes from a subquery. For a join, the planner would expect few jobs, and might read all
-- of pg_class for each one.
CREATE VIEW quorum._maintenance_state AS
SELECT j.*, coalesce((SELECT relowner FROM pg_class WHERE oid = relid), 10) AS owner,
	j.pid IS NOT NULL AND EXISTS (SELECT FROM pg_stat_get_activity(j.pid)
		WHERE application_name = 'maintenance job ' || job_id
			AND datid = (SELECT oid FROM pg_database WHERE datname = current_database())) AS is_running
FROM quorum._maintenance_job j;
REVOKE ALL ON quorum._maintenance_state FROM PUBLIC;

-- Would such a job make a copy of all databases begin again? job_worker.c has the same rule.
CREATE FUNCTION quorum._disturbs_copy(command text) RETURNS boolean
LANGUAGE sql IMMUTABLE RETURN command IN ('VACUUM FULL', 'CLUSTER', 'REINDEX', 'CLEAN UP');

-- The jobs that a worker could begin now. A job waits for those whose result it needs: ANALYZE
-- has to find a new index and the new order of rows. It stops waiting for one that keeps failing,
-- and for a VACUUM FULL that an old snapshot holds up.
-- The version of a collation waits in any case, since it hides the warning about corrupt indexes.
CREATE VIEW quorum._startable_maintenance AS
SELECT * FROM quorum._maintenance_state j
WHERE NOT is_running AND next_try <= clock_timestamp() AND first_xid <= (SELECT quorum._vacuum_horizon())
	AND NOT (quorum._disturbs_copy(command) AND (SELECT quorum._is_being_copied()))
	AND CASE WHEN command = 'REFRESH VERSION' THEN NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.command = 'REINDEX' AND e.job_id < j.job_id)
	ELSE NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.relid = j.relid AND CASE
			WHEN j.command = 'REINDEX' THEN e.command = 'CLEAN UP'
			WHEN j.command IN ('ANALYZE', 'VACUUM') THEN e.command IN ('VACUUM FULL', 'CLUSTER') AND e.attempts < 10
				AND ((j.command, e.command) <> ('ANALYZE', 'VACUUM FULL') OR e.first_xid <= (SELECT quorum._vacuum_horizon())) END)
	END
	AND (command = 'CLEAN UP' OR relid NOT IN (
		SELECT c.oid FROM quorum.index_job i, jsonb_to_recordset(depends_on) d(type text, object_names text[])
			JOIN pg_namespace n ON nspname = object_names[1]::name
			JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
		WHERE type IN ('table', 'materialized view') AND i.attempts < 10));
REVOKE ALL ON quorum._startable_maintenance FROM PUBLIC;

-- The job that the worker of that role is to run next. Sorting would examine all jobs for each one.
-- So would a search that began with the first job each time, if many jobs have to wait.
CREATE FUNCTION quorum._next_maintenance_job(role name, may_rewrite boolean, after_job bigint)
RETURNS TABLE (job_id bigint, relid oid, attempts integer, rewrites boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
BEGIN
	RETURN QUERY SELECT j.job_id, j.relid, j.attempts, command IN ('VACUUM FULL', 'CLUSTER')
	FROM quorum._startable_maintenance j
	WHERE j.job_id > after_job AND pg_get_userbyid(owner) = role
		AND (may_rewrite OR command NOT IN ('VACUUM FULL', 'CLUSTER'))
	ORDER BY j.job_id LIMIT 1;
END
$$;

-- The roles that are to have a worker: those whose job is running, and the owner of the next job. One
-- worker is enough, unless its job has kept that of another role waiting; then there are two.
--
-- A rewrite comes last, since it may have to wait for the turn. As above, we search in the order of
-- the index and stop at the first job that can begin, because the scheduler asks several times a second.
CREATE FUNCTION quorum._maintenance_owners() RETURNS SETOF name
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
DECLARE
	owners oid[] := ARRAY(SELECT owner FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
	rewrites boolean;
	next_owner oid;
BEGIN
	FOREACH rewrites IN ARRAY '{false, true}'::boolean[] LOOP
		EXIT WHEN next_owner IS NOT NULL OR cardinality(owners) >= 2;
		SELECT owner INTO next_owner FROM quorum._startable_maintenance
		WHERE (command IN ('VACUUM FULL', 'CLUSTER')) = rewrites AND owner <> ALL (owners)
			AND (owners = '{}' OR requested_at < clock_timestamp() - interval '5 s')
		ORDER BY job_id LIMIT 1;
	END LOOP;
	RETURN QUERY SELECT DISTINCT pg_get_userbyid(o) FROM unnest(owners || next_owner) o WHERE o IS NOT NULL;
END
$$;

-- What an interrupted REINDEX CONCURRENTLY has left behind. The options of a job CLEAN UP are the
-- names of the table's indexes before that statement.
CREATE VIEW quorum._reindex_leftover AS
SELECT job_id, relid, indexrelid::regclass AS index
FROM quorum._maintenance_job JOIN pg_index ON indrelid = relid JOIN pg_class c ON c.oid = indexrelid
WHERE command = 'CLEAN UP' AND relname ~ '_cc(new|old)[0-9]*$' AND relname::text <> ALL (options)
	AND NOT relispartition;
REVOKE ALL ON quorum._reindex_leftover FROM PUBLIC;

-- After a statement from the log, which has canceled a REINDEX if it has locked its table. Later
-- statements of the entry must not meet an index that the origin does not have.
CREATE FUNCTION quorum._drop_reindex_leftovers() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leftover regclass;
BEGIN
	FOR leftover IN SELECT index FROM quorum._reindex_leftover WHERE relid IN (
		SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND granted
			AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock'))
	LOOP
		EXECUTE format('DROP INDEX %s', leftover);
	END LOOP;
END
$$;

-- REINDEX blocks the changes that arrive for its table. So it runs CONCURRENTLY, unless that is
-- impossible, or the table is so small that a first attempt is likely to get by without.
CREATE FUNCTION quorum._reindex_statement(j quorum._maintenance_job) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	i record;
BEGIN
	SELECT indexrelid::regclass AS name, indexrelid >= 16384 AND relnamespace <> 'pg_toast'::regnamespace AS is_movable,
		NOT indisexclusion AND indrelid >= 16384 AND (j.attempts > 1 OR pg_relation_size(indrelid) > 8 * 1024 * 1024) AS concurrently
	INTO i FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE indrelid = j.relid AND (indexrelid = j.object OR relname = j.index_name)
	ORDER BY indexrelid = j.object DESC LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF i.concurrently THEN
		PERFORM quorum._add_maintenance_job('CLEAN UP', j.relid, 0, ARRAY(
			SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = j.relid));
	END IF;
	RETURN concat('REINDEX ',
		(SELECT format('(TABLESPACE %I) ', spcname) FROM pg_tablespace WHERE spcname = j.options[1] AND i.is_movable),
		'INDEX ', CASE WHEN i.concurrently THEN 'CONCURRENTLY ' END, i.name);
END
$$;

-- Counts an attempt at a job, and returns its statement. NULL: there is nothing left to run.
CREATE FUNCTION quorum._prepare_maintenance_job(id bigint) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j quorum._maintenance_job;
	rel regclass;
BEGIN
	UPDATE quorum._maintenance_job SET pid = pg_backend_pid(), attempts = attempts + 1
	WHERE job_id = id RETURNING * INTO j;

	-- ALTER would record the library's present version, which may be newer than the rebuilt indexes.
	IF j.command = 'REFRESH VERSION' AND j.object = 'default'::regcollation THEN
		UPDATE pg_database SET datcollversion = j.options[1] WHERE datname = current_database();
	ELSIF j.command = 'REFRESH VERSION' THEN
		UPDATE pg_collation SET collversion = j.options[1] WHERE oid = j.object;
	END IF;

	SELECT oid INTO rel FROM pg_class WHERE oid = j.relid;
	IF rel IS NULL THEN
		RETURN NULL;
	END IF;

	-- A job waits only for the snapshots before its first request, or overlapping reports could hold it
	-- up forever. If a later request has to wait longer, that request gets a job of its own.
	IF j.last_xid > quorum._vacuum_horizon() THEN
		PERFORM quorum._add_maintenance_job(j.command, j.relid, j.object, j.options, resources => j.resources);
	END IF;

	-- The job gets the memory and disk space with which the statement has succeeded at its origin.
	-- The worker resets its session after each job.
	PERFORM set_config(j.resources[i], j.resources[i + 1], false)
	FROM generate_series(1, cardinality(j.resources), 2) i
	WHERE j.resources[i] <> 'search_path';

	IF j.command = 'REINDEX' THEN
		RETURN quorum._reindex_statement(j);
	ELSIF j.command = 'CLEAN UP' THEN
		RETURN (SELECT 'DROP INDEX CONCURRENTLY ' || index FROM quorum._reindex_leftover WHERE job_id = id LIMIT 1);
	ELSIF j.command = 'CLUSTER' THEN
		RETURN (SELECT format('CLUSTER %s USING %I', rel, relname) FROM pg_index JOIN pg_class c ON c.oid = indexrelid
			WHERE indrelid = rel AND CASE j.object WHEN 0 THEN indisclustered ELSE indexrelid = j.object END);
	ELSIF j.command = 'ANALYZE' THEN
		PERFORM set_config('default_statistics_target', j.statistics_target::text, false) WHERE j.statistics_target > 0;
		RETURN concat('ANALYZE ', rel, (SELECT ' (' || string_agg(quote_ident(attname), ', ') || ')' FROM pg_attribute
			WHERE attrelid = rel AND attnum = ANY (j.columns) AND NOT attisdropped));
	END IF;
	RETURN format('VACUUM (%s) %s', array_to_string(('FULL ' || (j.command = 'VACUUM FULL')) || j.options, ', '), rel);
END
$$;

-- The same, and then gives the session the client's search path, which must not count for any query
-- of ours. The statement has qualified names.
CREATE FUNCTION quorum._begin_maintenance_job(id bigint) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	statement text := quorum._prepare_maintenance_job(id);
	path text := (SELECT resources[array_position(resources, 'search_path') + 1]
		FROM quorum._maintenance_job WHERE job_id = id);
BEGIN
	PERFORM set_config('search_path', path, false) WHERE path IS NOT NULL;
	RETURN statement;
END
$$;

-- After an attempt that did not succeed. The pause doubles each time, up to a minute or a quarter of an hour.
CREATE FUNCTION quorum._postpone_maintenance_job(id bigint, error text, is_failure boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._maintenance_job SET pid = NULL, last_error = error, has_failed = is_failure,
		next_try = clock_timestamp() + least(2 ^ least(attempts, 20) / 8, CASE WHEN is_failure THEN 900 ELSE 60 END) * interval '1 s'
	WHERE job_id = id
$$;

-- Cancels the jobs that are in the way: of the trial of a schema statement, for which a client of the
-- writer waits; of a copy of all databases that is to begin; and of any process, unless the cluster can
-- spare this member. REINDEX CONCURRENTLY blocks only schema statements, and would leave them an invalid index.
CREATE FUNCTION quorum._maintenance_yields(is_spare boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(pg_cancel_backend(j.pid)) FROM quorum._maintenance_state j
	WHERE j.pid IS NOT NULL AND is_running AND EXISTS (
		SELECT FROM pg_stat_activity w
		WHERE CASE WHEN wait_event_type = 'Lock' AND (wait_event = 'relation' OR (wait_event, application_name) = ('advisory', 'pg_quorum table sync'))
				THEN j.pid = ANY (pg_blocking_pids(w.pid)) END
			AND (application_name = 'pg_quorum trial' OR wait_event = 'advisory' OR NOT is_spare AND NOT EXISTS (
				SELECT FROM quorum._maintenance_job c WHERE (c.relid, c.command) = (j.relid, 'CLEAN UP'))))
$$;

-- ---------- for administrators ----------

CREATE VIEW quorum.maintenance_jobs AS
SELECT job_id, command,
	CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text
		WHEN command = 'REINDEX' THEN object::regclass::text ELSE relid::regclass::text END AS object_name,
	CASE WHEN is_running THEN 'running' WHEN has_failed THEN 'failed' ELSE 'waiting' END AS state,
	requested_at, attempts,
	-- An error can quote whatever the owner of the table may read.
	CASE WHEN pg_has_role(owner, 'USAGE') THEN last_error END AS last_error
FROM quorum._maintenance_state
UNION ALL
SELECT NULL, command, CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text ELSE object::regclass::text END,
	'sending', NULL, 0, NULL
FROM quorum._maintenance_request;
GRANT SELECT ON quorum.maintenance_jobs TO PUBLIC;
COMMENT ON VIEW quorum.maintenance_jobs IS 'maintenance that this member has yet to do, or to pass on to the other members';
COMMENT ON COLUMN quorum.maintenance_jobs.job_id IS 'number of the job; NULL for what is to be passed on';
COMMENT ON COLUMN quorum.maintenance_jobs.command IS
	'ANALYZE, VACUUM, VACUUM FULL, CLUSTER, REINDEX, REFRESH VERSION, or CLEAN UP after a concurrent REINDEX';
COMMENT ON COLUMN quorum.maintenance_jobs.object_name IS 'the table, index or collation';
COMMENT ON COLUMN quorum.maintenance_jobs.state IS 'waiting, running, failed, or sending';
COMMENT ON COLUMN quorum.maintenance_jobs.requested_at IS 'when the first of the merged requests arrived here';
COMMENT ON COLUMN quorum.maintenance_jobs.attempts IS 'how often the job was begun';
COMMENT ON COLUMN quorum.maintenance_jobs.last_error IS 'what ended the last attempt; shown to the table''s owner only';

CREATE FUNCTION quorum.cancel_maintenance_job(job_id bigint) RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j record;
BEGIN
	SELECT * INTO j FROM quorum._maintenance_state s WHERE s.job_id = $1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- Without this index rebuilt, the warning about a collation has to stay.
	DELETE FROM quorum._maintenance_job d
	WHERE d.job_id = j.job_id OR j.command = 'REINDEX' AND d.command = 'REFRESH VERSION' AND d.job_id > j.job_id;
	PERFORM pg_cancel_backend(j.pid) WHERE j.is_running;
	RETURN true;
END
$$;
REVOKE ALL ON FUNCTION quorum.cancel_maintenance_job(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.cancel_maintenance_job(bigint) TO quorum_admin;
COMMENT ON FUNCTION quorum.cancel_maintenance_job(bigint) IS 'removes a maintenance job of this member; false if there is none of that number';

-- What this member reports about its worst job, or NULL. Any role may read that, so it has no error text.
-- On a member that the cluster can spare, the fourth attempt no longer yields (job_worker.c).
CREATE FUNCTION quorum._maintenance_trouble(warning_age_s integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('%s of %s %s', command, object_name, CASE WHEN has_failed THEN 'fails'
		WHEN quorum._disturbs_copy(command) AND quorum._is_being_copied() THEN 'waits for a table sync'
		WHEN first_xid > quorum._vacuum_horizon() THEN 'waits for an older transaction'
		WHEN attempts > 4 THEN 'keeps yielding to other work'
		ELSE format('is not done after %s s', floor(extract(epoch FROM now() - requested_at))) END)
	FROM (SELECT job_id, has_failed, first_xid FROM quorum._maintenance_job
		WHERE has_failed OR requested_at < now() - warning_age_s * interval '1 s'
		ORDER BY has_failed DESC, job_id LIMIT 1) worst JOIN quorum.maintenance_jobs USING (job_id)
$$;

-- An index that this database has yet to build on this member, or NULL. One that was built with
-- another version of its collation is as good as missing.
CREATE FUNCTION quorum._missing_index() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(
		(SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE statement ^@ 'CREATE' ORDER BY job_id LIMIT 1),
		(SELECT 'for the new version of collation ' || object::regcollation FROM quorum._maintenance_job WHERE relid = 0 LIMIT 1));
END
$$;

-- In a further database: this feature's facts for the survey (src/background/surveys.c).
CREATE FUNCTION quorum._survey_maintenance() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	jobs bigint := (SELECT count(*) FROM quorum._maintenance_job);
	owners oid[];
	runs boolean;
	trouble text;
	missing_index text;
BEGIN
	-- A new process has no plans, and planning is most of the cost. So we look first for any jobs.
	IF jobs > 0 THEN
		owners := ARRAY(SELECT oid FROM pg_roles
			WHERE rolname IN (SELECT quorum._maintenance_owners()) ORDER BY 1);
		runs := EXISTS (SELECT FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
		trouble := quorum._maintenance_trouble(extract(
			epoch FROM current_setting('quorum.maintenance_warning_age')::interval)::integer);
	END IF;
	IF jobs > 0 OR EXISTS (TABLE quorum.index_job) THEN
		missing_index := quorum._missing_index();
	END IF;
	RETURN jsonb_build_object('has_requests', EXISTS (TABLE quorum._maintenance_request),
		'maintenance_jobs', jobs, 'maintenance_owners', owners, 'maintenance_runs', runs,
		'maintenance_trouble', trouble, 'missing_index', missing_index);
END
$$;

-- That member's last report. It is not current if it is older than the last request that was applied here.
CREATE FUNCTION quorum._maintenance_report(node_id bigint, OUT jobs bigint, OUT trouble text, OUT is_current boolean)
AS 'MODULE_PATHNAME', 'quorum_maintenance_report' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health, for the members whose maintenance is not done.
CREATE VIEW quorum._maintenance_health AS
SELECT 'maintenance' AS check_name, node_name, CASE trouble WHEN '' THEN 'ok' ELSE 'warning' END AS state,
	CASE WHEN trouble <> '' THEN trouble || '; ' ELSE '' END ||
		CASE WHEN jobs > 0 THEN 'jobs left: ' || jobs ELSE 'new jobs are on their way' END AS detail,
	'See quorum.maintenance_jobs on that member, and look there for long transactions. '
		'If a job keeps yielding, run its statement there yourself, with '
		'quorum.replicate_maintenance = off. ' ||
		'A job is tried until it is done, or until quorum.cancel_maintenance_job() removes it.' ||
		CASE WHEN EXISTS (TABLE quorum._surveyed) THEN ' The count is for all databases, but quorum.maintenance_jobs and '
			'that function know only the jobs of the database that you are connected to.' ELSE '' END AS hint
FROM quorum._members() JOIN quorum._member_traits() USING (node_id), quorum._maintenance_report(node_id)
WHERE reachable AND kind <> 'witness' AND (jobs > 0 OR NOT is_current OR
	node_id = (SELECT node_id FROM quorum._status()) AND
		(EXISTS (TABLE quorum._maintenance_request) OR EXISTS (SELECT FROM quorum._surveyed WHERE has_requests)));
GRANT SELECT ON quorum._maintenance_health TO PUBLIC;
