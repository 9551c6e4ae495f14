-- Maintenance that reaches all members (src/features/maintenance/README.md)

-- ---------- requests, on the member where the statement ran ----------

-- What clients have done here and the other members have yet to learn. request.c adds the rows.
CREATE TABLE quorum._maintenance_request (
	object oid NOT NULL,			-- a relation, or the collation of a REFRESH VERSION
	command text NOT NULL,
	options text NOT NULL,			-- of VACUUM, separated by commas; or the tablespace of REINDEX
	columns text NOT NULL,			-- the numbers of those to be analyzed, with commas; empty for all
	statistics_target integer NOT NULL,
	resources text[] NOT NULL		-- the session's temp_file_limit and the like: names and values in turn
);
REVOKE ALL ON quorum._maintenance_request FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._maintenance_request');

-- Each request in the terms that other members understand, or NULL if its object is gone. The name
-- of a TOAST table contains an OID, so we name the table that it belongs to.
CREATE VIEW quorum._outgoing_maintenance AS
SELECT r.ctid AS place, command, (
	SELECT jsonb_strip_nulls(jsonb_build_object('command', command,
		'schema', nspname, 'name', o.name, 'is_toast', o.is_toast,
		'options', CASE WHEN command = 'REINDEX' AND options <> '' THEN ARRAY[options] ELSE string_to_array(options, ',') END,
		'statistics_target', statistics_target, 'resources', nullif(resources, '{}'),
		'columns', (SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute
			WHERE attrelid = object AND attnum = ANY (string_to_array(columns, ',')::int2[]))))
	FROM (
		SELECT collnamespace, collname, false FROM pg_collation
		WHERE oid = object AND command = 'REFRESH VERSION'
		UNION ALL
		SELECT relnamespace, relname, false FROM pg_class
		WHERE oid = object AND command <> 'REFRESH VERSION' AND relkind <> 't'
		UNION ALL
		SELECT relnamespace, relname, true FROM pg_depend JOIN pg_class c ON c.oid = refobjid
		WHERE (classid, objid, refclassid) = (c.tableoid, object, c.tableoid)
			AND reltoastrelid = object AND command <> 'REFRESH VERSION'
	) o(namespace, name, is_toast) JOIN pg_namespace n ON n.oid = o.namespace) AS request
FROM quorum._maintenance_request r;
REVOKE ALL ON quorum._outgoing_maintenance FROM PUBLIC;

-- This body is bound to the table, whose stand-in has no ctid.
CREATE FUNCTION quorum._forget_maintenance(places tid[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
	DELETE FROM quorum._maintenance_request WHERE ctid = ANY (places);
END;

-- The requests for one log entry, or NULL. The limit keeps that entry quick to apply. They stay in
-- the table until the entry is applied; only those whose object is gone are deleted here.
CREATE FUNCTION quorum._maintenance_to_send() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	requests jsonb;
	void tid[];
BEGIN
	WITH part AS MATERIALIZED (SELECT * FROM quorum._outgoing_maintenance LIMIT 200)
	SELECT jsonb_agg(request ORDER BY place) FILTER (WHERE request IS NOT NULL),
		array_agg(place) FILTER (WHERE request IS NULL)
	INTO requests, void FROM part;
	PERFORM quorum._forget_maintenance(void);
	RETURN requests;
END
$$;

-- ---------- jobs, on the other members ----------

-- What this member has yet to do. A job knows its objects by OID, and so follows them to new names.
CREATE TABLE quorum._maintenance_job (
	job_id bigint PRIMARY KEY,
	command text NOT NULL,
	relid oid NOT NULL,				-- the table; 0 for REFRESH VERSION
	object oid NOT NULL,			-- an index of that table, a collation, or 0
	index_name name,				-- finds the index if a rebuild has given it another OID
	options text[] NOT NULL,
	columns int2[],					-- NULL: all
	statistics_target integer,		-- NULL: this server's default
	resources text[],				-- as in the latest of the merged requests that had any
	requested_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	next_try timestamptz NOT NULL DEFAULT '-infinity',
	attempts integer NOT NULL DEFAULT 0,
	pid integer,					-- of the worker that has begun it
	has_failed boolean NOT NULL DEFAULT false,	-- for another reason than to yield
	last_error text,
	first_xid xid8 NOT NULL,		-- the job begins when quorum._vacuum_horizon() has reached this
	last_xid xid8 NOT NULL			-- the same for the latest of the merged requests
);
CREATE INDEX _maintenance_job_relid ON quorum._maintenance_job (relid);
REVOKE ALL ON quorum._maintenance_job FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._maintenance_job');

-- VACUUM may remove the rows that transactions before this one have deleted.
CREATE FUNCTION quorum._vacuum_horizon() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_vacuum_horizon' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The horizon at which all changes so far, the caller's included, are visible to all snapshots.
CREATE FUNCTION quorum._horizon_after_now() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_horizon_after_now' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._vacuum_horizon(), quorum._horizon_after_now() FROM PUBLIC;

-- Adds a job, or merges it into an equal one that no worker has begun. The table is mostly empty,
-- but can gain a row for each table at once, so its statistics must not decide the plans.
--
-- A job that is to free space waits for the snapshots that are older than its request, unless it is
-- urgent. It would otherwise keep the rows which the origin has removed, and count as done.
CREATE FUNCTION quorum._add_maintenance_job(command text, relid oid, object oid DEFAULT 0,
	options text[] DEFAULT '{}', columns int2[] DEFAULT NULL, statistics_target integer DEFAULT NULL,
	is_urgent boolean DEFAULT false, resources text[] DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
#variable_conflict use_variable
DECLARE
	horizon xid8 := CASE WHEN command IN ('VACUUM', 'VACUUM FULL', 'CLUSTER', 'REINDEX') AND NOT is_urgent
		THEN quorum._horizon_after_now() ELSE '0' END;
BEGIN
	-- A merged VACUUM does all that either request asks for, and skips only what both would skip:
	-- an option that is false is kept only if both have it. True comes after auto, and wins.
	-- We skip a locked job, because the apply worker must not wait for the job's worker.
	UPDATE quorum._maintenance_job j SET next_try = '-infinity', statistics_target = statistics_target,
		resources = coalesce(resources, j.resources),
		first_xid = least(j.first_xid, horizon), last_xid = greatest(j.last_xid, horizon),
		columns = CASE WHEN j.columns IS NOT NULL AND columns IS NOT NULL
			THEN ARRAY(SELECT DISTINCT unnest(j.columns || columns)) END,
		options = CASE WHEN command ^@ 'VACUUM'
			THEN ARRAY(SELECT o FROM unnest(j.options || options) o GROUP BY o
				HAVING o !~ ' false$' OR count(*) > 1 ORDER BY o)
			WHEN options = '{}' THEN j.options ELSE options END
	WHERE j.job_id = (SELECT e.job_id FROM quorum._maintenance_job e
		WHERE (e.relid, e.object, e.command) = (relid, object, command) AND e.pid IS NULL
		LIMIT 1 FOR UPDATE SKIP LOCKED);
	IF FOUND THEN
		RETURN;
	END IF;
	-- The number comes from the clock, since several processes may add jobs at the same time.
	INSERT INTO quorum._maintenance_job (job_id, command, relid, object, index_name, options, columns, statistics_target,
		resources, first_xid, last_xid)
	SELECT greatest(max(j.job_id) + 1, extract(epoch FROM clock_timestamp()) * 1000000), command, relid, object,
		(SELECT relname FROM pg_class WHERE oid = object AND command = 'REINDEX'), options, columns, statistics_target,
		resources, horizon, horizon
	FROM quorum._maintenance_job j;
END
$$;

-- Has this member rebuild the indexes that depend on a collation, and then record its version. The
-- job for that version is added last, and waits for all REINDEX jobs before it. Does nothing if the
-- recorded version is that of this member's library, or if a job is about to record it.
CREATE FUNCTION quorum._add_collation_jobs(collation_id oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	recorded text;
	actual text;
BEGIN
	IF collation_id = 'default'::regcollation THEN
		SELECT datcollversion, pg_database_collation_actual_version(oid) INTO recorded, actual
		FROM pg_database WHERE datname = current_database();
	ELSE
		SELECT collversion, pg_collation_actual_version(oid) INTO recorded, actual
		FROM pg_collation WHERE oid = collation_id;
	END IF;
	IF recorded IS NOT DISTINCT FROM actual OR EXISTS (SELECT FROM quorum._maintenance_job
		WHERE (relid, object) = (0, collation_id) AND options = ARRAY[actual])
	THEN
		RETURN;
	END IF;
	DELETE FROM quorum._maintenance_job WHERE (relid, object) = (0, collation_id);

	-- pg_depend has no rows for built-in collations, so we look at the index itself: at its
	-- columns, and at its expressions and predicate. A key of a composite, array, range or jsonb
	-- type may use any collation inside, so those indexes are always rebuilt.
	PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, is_urgent => true)
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND (
		collation_id = ANY (indcollation)
		OR concat(indexprs, indpred) ~ format('[cC]ollid %s\M', collation_id)
		OR indexrelid >= 16384 AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass)
			AND opcintype = ANY ('{record,anyarray,anyrange,anymultirange,jsonb}'::regtype[])));
	PERFORM quorum._add_maintenance_job('REFRESH VERSION', 0, collation_id, ARRAY[actual]);
END
$$;

-- Do the files of a table hold nothing, but for the first page of each index? pg_relation_size() would
-- take a lock, for which the apply worker would cancel a job on that table.
CREATE FUNCTION quorum._has_empty_files(rel oid) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	heaps oid[] := (SELECT ARRAY[oid, reltoastrelid] FROM pg_class WHERE oid = rel);
BEGIN
	RETURN NOT EXISTS (
		SELECT FROM (SELECT unnest(heaps), 0 UNION ALL SELECT indexrelid, 1 FROM pg_index WHERE indrelid = ANY (heaps)) f(relid, pages)
		WHERE (pg_stat_file(pg_relation_filepath(relid), true)).size > pages * current_setting('block_size')::integer);
END
$$;

-- Turns one request of another member into jobs. An object that this member lacks needs none.
CREATE FUNCTION quorum._accept_maintenance_request(request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r record;
	rel record;
BEGIN
	SELECT * INTO r FROM jsonb_to_record(request) AS (command text, schema name, name name,
		is_toast boolean, options text[], columns name[], statistics_target integer, resources text[]);
	IF r.command = 'REFRESH VERSION' THEN
		PERFORM quorum._add_collation_jobs(to_regcollation(format('%I.%I', r.schema, r.name)));
		RETURN;
	END IF;
	SELECT c.oid, c.relkind, c.reltoastrelid, indrelid INTO rel
	FROM pg_class named JOIN pg_namespace n ON n.oid = named.relnamespace
		JOIN pg_class c ON c.oid = CASE WHEN r.is_toast THEN named.reltoastrelid ELSE named.oid END
		LEFT JOIN pg_index ON indexrelid = c.oid
	WHERE nspname = r.schema AND named.relname = r.name;

	-- A further database has all tables of the extension, and uses few of them. Jobs for the unused
	-- ones would be half of what "vacuumdb --all" causes. A REINDEX with options moves the index.
	IF (r.schema = 'quorum' OR r.name ^@ 'pg_quorum_') AND current_database()
		<> current_setting('quorum.database') AND (r.command <> 'REINDEX' OR r.options = '{}') THEN
		IF quorum._has_empty_files(coalesce(rel.indrelid, rel.oid)) THEN
			RETURN;
		END IF;
	END IF;

	IF rel.relkind = 'i' AND r.command IN ('REINDEX', 'CLUSTER') THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.indrelid, rel.oid, r.options, resources => r.resources);
	ELSIF r.command = 'REINDEX' THEN
		PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, r.options, resources => r.resources)
		FROM pg_index WHERE indrelid = rel.oid AND rel.relkind = 't' AND indisvalid;
	ELSIF rel.relkind IN ('r', 'm', 't') OR rel.relkind IN ('p', 'f') AND r.command = 'ANALYZE' THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.oid, 0, r.options,
			(SELECT array_agg(attnum) FROM pg_attribute WHERE attrelid = rel.oid AND attname = ANY (r.columns)),
			r.statistics_target, resources => r.resources);
	END IF;
END
$$;

-- What quorum._maintain() does on each member.
CREATE FUNCTION quorum._accept_maintenance(requests jsonb, is_origin boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT is_origin THEN
		PERFORM quorum._accept_maintenance_request(request) FROM jsonb_array_elements(requests) request;
		RETURN;
	END IF;
	-- If an object was renamed while the entry was on its way, the other members have not found it.
	-- Its request then reads differently by now, so it stays, and is sent again.
	PERFORM quorum._forget_maintenance(ARRAY(
		SELECT place FROM (SELECT * FROM quorum._outgoing_maintenance LIMIT 400) o
		WHERE request IN (SELECT jsonb_array_elements(requests))));
END
$$;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._maintain(origin bigint, requests text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_maintain' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- At the end of a table sync, which brings rows but neither statistics nor a visibility map. The
-- statistics come first, since plans suffer more without them. A new table has nothing to truncate.
CREATE FUNCTION quorum._add_jobs_after_sync() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copied oid[] := ARRAY(SELECT oid FROM pg_class
		WHERE relkind IN ('r', 'p', 'm') AND relpersistence = 'p' AND relispopulated
			AND relnamespace <> 'quorum'::regnamespace
			AND (relkind = 'm' OR coalesce(pg_partition_root(oid), oid) IN (SELECT relid FROM quorum.replicated_table)));
BEGIN
	PERFORM quorum._add_maintenance_job('ANALYZE', relid, resources => ARRAY[name, boot_val])
	FROM unnest(copied) relid, pg_settings WHERE name = 'search_path';
	PERFORM quorum._add_maintenance_job('VACUUM', relid, 0, '{truncate false}') FROM unnest(copied) relid
	WHERE pg_relation_filenode(relid) IS NOT NULL;
END
$$;
