-- The repairs of all members, the same on each: only log entries change this table. At most one row
-- has the outcome 'running', and its member has "the turn". If two members were repaired at once,
-- one could copy from the other, or too few could be left to serve.
CREATE TABLE quorum._repair (
	id bigint PRIMARY KEY,
	node_id bigint NOT NULL,
	node_name text NOT NULL,
	method text NOT NULL,
	table_id integer,
	table_name text,
	cause text NOT NULL,
	source text NOT NULL,
	requested boolean NOT NULL,
	started timestamptz NOT NULL,	-- with node_id, this identifies a repair before it has an id
	ended timestamptz,
	outcome text NOT NULL,
	detail text,
	database oid NOT NULL			-- the number of the table's database; 0 for a rebuild
);
REVOKE ALL ON quorum._repair FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._repair', '1.3');

-- How many rows the repairs of quorum._repair have kept, and in which databases of their members.
CREATE TABLE quorum._repair_kept (
	repair_id bigint PRIMARY KEY,
	kept_rows bigint NOT NULL,
	kept_in text[] NOT NULL
);
REVOKE ALL ON quorum._repair_kept FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._repair_kept', '1.4');

-- This member's current or last repair, by which it goes on after a crash. Server-local.
CREATE TABLE quorum._own_repair (
	LIKE quorum._repair,
	trusts_source boolean NOT NULL,	-- an administrator has named the source
	attempts integer NOT NULL,		-- to save the source's copy
	is_loading boolean NOT NULL,	-- the copy is saved, and only a rebuild can complete the tables
	is_reported boolean NOT NULL	-- the log has the outcome
);
CREATE UNIQUE INDEX _own_repair_single ON quorum._own_repair ((true));
REVOKE ALL ON quorum._own_repair FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._own_repair');

-- quorum._repair, completed by what the log cannot say. A member that is being rebuilt applies no
-- entry, so the row of its own rebuild comes from quorum._own_repair. If a member cannot load the
-- copy that it has saved, only its status reports say so; that is the column "failure".
CREATE VIEW quorum._known_repair AS
SELECT r.*, CASE WHEN outcome = 'running' AND method = 'rebuild' THEN (
		SELECT 'cannot load the copy that it has saved: ' ||
			substr(stopped_reason, strpos(stopped_reason, ':') + 2)
		FROM quorum._members() m WHERE m.node_id = r.node_id AND reachable
			AND 'sync failed' = ANY (quorum._causes(m.node_id))) END AS failure
FROM (
	TABLE quorum._repair
	UNION ALL
	SELECT NULL, node_id, node_name, method, table_id, table_name, cause, source, requested,
		started, ended, outcome, detail, database
	FROM quorum._own_repair
	WHERE outcome = 'running' AND method = 'rebuild'
		AND (node_id, started) NOT IN (SELECT node_id, started FROM quorum._repair)
) r;
REVOKE ALL ON quorum._known_repair FROM PUBLIC;

-- An error can quote rows, so only roles that may read all rows see it (src/node/visible_detail.c).
CREATE FUNCTION quorum._visible_detail(detail text, is_error boolean) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_visible_detail' LANGUAGE C STABLE STRICT PARALLEL SAFE;

CREATE VIEW quorum.repairs AS
SELECT id, node_name, method, table_name, quorum._visible_detail(cause, false) AS cause,
	source, requested, started, ended, outcome,
	coalesce('it ' || rtrim(failure, '.') || '. Remove the cause on that member',
		quorum._visible_detail(detail, outcome = 'failed')) AS detail,
	(SELECT datname FROM pg_database
		WHERE method <> 'rebuild' AND CASE database WHEN 0 THEN datname = current_database()
			ELSE oid = database END) AS database_name,
	kept_rows, kept_in
FROM quorum._known_repair LEFT JOIN quorum._repair_kept ON repair_id = id;
GRANT SELECT ON quorum.repairs TO PUBLIC;
COMMENT ON VIEW quorum.repairs IS
	'the last 1,000 rebuilds and automatic repairs of tables, of all members; '
	'each is evidence of a fault';
COMMENT ON COLUMN quorum.repairs.id IS
	'number of the repair, ascending; NULL on a member during its own rebuild';
COMMENT ON COLUMN quorum.repairs.node_name IS 'the member that was repaired';
COMMENT ON COLUMN quorum.repairs.method IS
	'table: the rows of one table were copied. rebuild: the schema and all rows were. '
	'reindex: the indexes of one table were built again. '
	'alter: comments, privileges, options or plain indexes were corrected in place';
COMMENT ON COLUMN quorum.repairs.table_name IS 'that table; NULL for a rebuild';
COMMENT ON COLUMN quorum.repairs.cause IS 'what was wrong with the member';
COMMENT ON COLUMN quorum.repairs.source IS
	'the member that was copied from; for a reindex, the member itself';
COMMENT ON COLUMN quorum.repairs.requested IS 'whether an administrator has called rebuild()';
COMMENT ON COLUMN quorum.repairs.started IS 'when the repair began';
COMMENT ON COLUMN quorum.repairs.ended IS 'when it ended; NULL while it is running';
COMMENT ON COLUMN quorum.repairs.outcome IS
	'running, repaired, failed (nothing was changed), '
	'or ineffective (the member still differs after a rebuild, '
	'or has unreadable rows after a reindex)';
COMMENT ON COLUMN quorum.repairs.detail IS
	'what was changed, or why the repair failed or does not get on';
COMMENT ON COLUMN quorum.repairs.database_name IS
	'the database of that table; NULL for a rebuild, or if the database is gone';
COMMENT ON COLUMN quorum.repairs.kept_rows IS
	'how many rows the repair has removed or changed, and put into quorum.kept_rows on the '
	'repaired member; NULL if none';
COMMENT ON COLUMN quorum.repairs.kept_in IS 'the databases whose quorum.kept_rows got those rows';

-- The first value of a query on that member. NULL stands for this one, in a transaction of its own.
CREATE FUNCTION quorum._ask_member(node_name text, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_ask_member' LANGUAGE C VOLATILE PARALLEL UNSAFE;

--
-- The turn, and the history
--

-- A command of the log: records the beginning or the end of a repair. The order of the log decides
-- who gets the turn: if another repair is running, a beginning is ignored, on all members alike.
-- `replaced` is the id of a repair whose turn may be taken over, or 0. The same command may come
-- twice, after a crash of its sender.
CREATE FUNCTION quorum._note_repair(repair json, replaced bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
BEGIN
	UPDATE quorum._repair SET outcome = 'failed', ended = r.started,
		detail = format('member "%s" has taken over its turn', r.node_name)
	WHERE id = replaced AND outcome = 'running';
	-- The end of a known repair.
	UPDATE quorum._repair
	SET (source, ended, outcome, detail) = (r.source, r.ended, r.outcome, r.detail)
	WHERE (node_id, started) = (r.node_id, r.started) AND r.outcome <> 'running';
	-- A new repair. One that has ended already, as after a rebuild without the turn, is
	-- only history.
	IF NOT EXISTS (SELECT FROM quorum._repair
		WHERE (node_id, started) = (r.node_id, r.started)
			OR (outcome = 'running' AND r.outcome = 'running'))
	THEN
		r.id := (SELECT coalesce(max(id), 0) + 1 FROM quorum._repair);
		INSERT INTO quorum._repair SELECT r.*;
		DELETE FROM quorum._repair WHERE id <= r.id - 1000 AND outcome <> 'running';
	END IF;
	IF repair ->> 'kept_rows' IS NOT NULL AND quorum._version_at_least('1.4') THEN
		DELETE FROM quorum._repair_kept WHERE repair_id NOT IN (SELECT id FROM quorum._repair);
		INSERT INTO quorum._repair_kept SELECT id, kept_rows, kept_in
		FROM quorum._repair, json_to_record(repair) k(kept_rows bigint, kept_in text[])
		WHERE (node_id, started) = (r.node_id, r.started) ON CONFLICT DO NOTHING;
	END IF;
END
$$;

-- Puts that command into the log, and waits until this member has applied it.
CREATE FUNCTION quorum._submit_repair(repair json, replaced bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_submit_repair' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The name of the member for whose repair member `node` has to wait, or NULL. A member that cannot
-- be reached loses the turn if it was repairing a table. If it was being rebuilt, it may have no
-- tables now, and a second rebuild would leave the cluster with even fewer copies. So it keeps the
-- turn, unless an administrator has requested the new repair.
CREATE FUNCTION quorum._turn_holder(node bigint, is_requested boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.node_name FROM quorum._repair r JOIN quorum._members() m USING (node_id)
	WHERE outcome = 'running' AND node_id <> node
		AND (reachable OR (method = 'rebuild' AND NOT is_requested))
$$;

-- Takes the turn for a repair, or raises 55006. It runs on the source, since the member that asks
-- may be unable to apply the log. A member of the last release also goes by the error's message.
--
-- Without a majority no entry commits, so no turn can be had. is_urgent says to go on without one,
-- because the member that asks may be the one that the majority lacks.
--
-- A catalog of 1.3 cannot read our digests, so it would drop each table that is not replicated as
-- one that differs, with its rows. Its healing waits then, but a requested rebuild would not.
CREATE FUNCTION quorum._take_turn(repair json, is_urgent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
	running bigint := (SELECT id FROM quorum._repair
		WHERE outcome = 'running' AND (node_id, started) <> (r.node_id, r.started));
BEGIN
	IF r.requested AND r.method = 'rebuild' AND coalesce(repair ->> 'version', '1.3') = '1.3' THEN
		RAISE feature_not_supported USING
			MESSAGE = format('member "%s" has to be upgraded before it is rebuilt from this one',
				r.node_name),
			DETAIL = 'Run pg_quorum upgrade there, or name a source that has its version.';
	END IF;
	IF is_urgent AND NOT (SELECT has_quorum FROM quorum._status()) THEN
		RETURN;
	END IF;
	IF quorum._turn_holder(r.node_id, r.requested) IS NULL THEN
		PERFORM quorum._submit_repair(repair, coalesce(running, 0));
	END IF;
	-- Another member's entry may have come just before ours, so only the table shows who has won.
	IF NOT EXISTS (SELECT FROM quorum._repair
			WHERE (node_id, started, outcome) = (r.node_id, r.started, 'running')) THEN
		RAISE object_in_use USING MESSAGE = 'another member has the turn to be repaired';
	END IF;
END
$$;

-- Notes a new repair of this member. Returns false if the last one is not over.
CREATE FUNCTION quorum._begin_repair(method text, table_id integer, table_name text, cause text,
	source text, requested boolean, trusts_source boolean, database oid DEFAULT 0) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	DELETE FROM quorum._own_repair WHERE is_reported;
	INSERT INTO quorum._own_repair
	SELECT 0, s.node_id, s.node_name, method, table_id, table_name, cause, source, requested,
		clock_timestamp(), NULL, 'running', NULL, database, trusts_source, 0, false, false
	FROM quorum._status() s ON CONFLICT DO NOTHING;
	IF FOUND AND method IN ('table', 'rebuild') THEN
		RAISE LOG 'pg_quorum: this member is % from member "%": %',
			coalesce('repairing table ' || table_name, 'being rebuilt'), source, cause;
	END IF;
	RETURN FOUND;
END
$$;

-- Notes the outcome of this member's running repair. The detail that a rebuild has collected says
-- what it has changed, so a failure, which has changed nothing, drops it.
CREATE FUNCTION quorum._end_repair(result text, more text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	UPDATE quorum._own_repair SET outcome = result, ended = clock_timestamp(), is_loading = false,
		detail = nullif(concat_ws('; ', CASE WHEN result <> 'failed' THEN detail END, more), '')
	WHERE outcome = 'running' RETURNING * INTO r;
	IF FOUND THEN
		RAISE LOG 'pg_quorum: the % %', coalesce('repair of table ' || r.table_name,
			CASE r.method WHEN 'alter' THEN 'repair of the schema'
				ELSE 'rebuild of this member' END),
			concat_ws(': ', CASE result WHEN 'repaired' THEN 'is complete'
				WHEN 'failed' THEN 'has failed' ELSE 'was ineffective' END, r.detail);
	END IF;
END
$$;

-- The fields of quorum._repair_kept for this member's last repair. A database that has been dropped
-- or cannot be visited is left out, since the turn must be freed in any case.
CREATE FUNCTION quorum._kept_by_own_repair() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair := (SELECT o FROM quorum._own_repair o);
	number oid;
	n bigint;
	total bigint;
	names text[];
BEGIN
	FOR number IN
		SELECT r.database UNION SELECT quorum._further_databases()
		WHERE r.method = 'rebuild' AND r.outcome <> 'failed' ORDER BY 1
	LOOP
		BEGIN
			n := quorum._ask_database(number, format('SELECT sum(row_count) FROM quorum._kept_set '
				'WHERE NOT is_pending AND removed >= %L', to_json(r.started) #>> '{}'));
		EXCEPTION WHEN OTHERS THEN
			RAISE LOG 'pg_quorum: could not count the rows that the repair has kept: %', SQLERRM;
			CONTINUE;
		END;
		CONTINUE WHEN coalesce(n, 0) = 0;
		total := coalesce(total, 0) + n;
		names := names || coalesce((SELECT datname FROM pg_database WHERE oid = number),
			current_database())::text;
	END LOOP;
	RETURN jsonb_build_object('kept_rows', total, 'kept_in', names);
END
$$;

-- Puts the outcome into the log, which frees the turn. The sender has to wait until it has applied
-- that entry, and this member may have stopped applying, or have a backlog. So another member sends
-- it if there is one.
CREATE FUNCTION quorum._report_repair() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	SELECT * INTO r FROM quorum._own_repair WHERE outcome <> 'running' AND NOT is_reported;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	PERFORM quorum._ask_member((
			SELECT node_name FROM quorum.members
			WHERE node_id <> r.node_id AND reachable AND stopped_index IS NULL AND kind <> 'witness'
			ORDER BY applied_index DESC NULLS LAST LIMIT 1),
		format('SELECT quorum._submit_repair(%L, 0)', to_jsonb(r) || quorum._kept_by_own_repair()));
	UPDATE quorum._own_repair SET is_reported = true WHERE started = r.started;
END
$$;
