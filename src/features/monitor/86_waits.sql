-- What sessions wait for, here (waits.c) and on other members

CREATE FUNCTION quorum._waits(OUT pid integer, OUT wait_event text, OUT waits_for text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_waits' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

CREATE FUNCTION quorum._apply_pid() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_apply_pid' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Writers of a table that a schema change has closed wait for the apply worker's table lock.
CREATE VIEW quorum._waiting AS
SELECT * FROM quorum._waits()
UNION ALL
SELECT l.pid, 'QuorumDdlLock',
	'a schema change that has closed ' || l.relation::regclass || ' to writers'
FROM pg_locks l
WHERE NOT l.granted AND l.locktype = 'relation' AND EXISTS (
	SELECT FROM pg_locks h
	WHERE h.pid = quorum._apply_pid() AND h.granted AND h.mode = 'ExclusiveLock'
		AND h.locktype = 'relation' AND h.database = l.database AND h.relation = l.relation);
GRANT SELECT ON quorum._waiting TO PUBLIC;

-- The processes of this server for which a session of another member may be waiting, each with its
-- part. A "helper" is a session that another member has opened here.
--
--	blocks helper, blocks apply		it has a lock that a helper, or the apply worker, waits for
--	helper, apply					it is that process; "late helper" waits for the apply worker
--	changes							it has locked a table as a schema change does
--	named							the caller has asked for it
CREATE FUNCTION quorum._awaitable_processes(named integer[]) RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH activity AS MATERIALIZED (
		SELECT pid, usename, query, backend_type = 'client backend' AS is_session,
			application_name ^@ 'pg_quorum ' AND rolsuper AS is_ours,
			state <> 'idle' AND datname = current_database() AS is_busy
		FROM pg_stat_activity LEFT JOIN pg_roles r ON r.oid = usesysid WHERE pid <> pg_backend_pid()
	), held AS MATERIALIZED (
		SELECT pid, granted, mode, relation::regclass::text
		FROM pg_locks JOIN pg_database d ON d.oid = database
		WHERE locktype = 'relation' AND datname = current_database()
	), worker(part, pid) AS (
		SELECT 'helper', pid FROM activity WHERE is_session AND is_ours AND is_busy
		UNION ALL
		SELECT 'apply', pid FROM activity WHERE pid = quorum._apply_pid()
	), process(part, pid, relation) AS (
		SELECT CASE WHEN part = 'helper' AND pid IN (
			SELECT pid FROM quorum._waits() WHERE wait_event = 'QuorumApply') THEN 'late helper'
				ELSE part END,
			pid, NULL FROM worker
		UNION ALL
		SELECT 'blocks ' || part, unnest(pg_blocking_pids(w.pid)), relation
		FROM worker w LEFT JOIN held h ON h.pid = w.pid AND NOT granted
		UNION ALL
		SELECT 'changes', pid, relation FROM held JOIN activity USING (pid)
		WHERE granted AND is_session AND NOT is_ours
			AND mode ~ '^(Share|ShareRowExclusive|(Access)?Exclusive)Lock$'
		UNION ALL
		SELECT 'named', unnest(named), NULL
	)
	SELECT coalesce(jsonb_agg(jsonb_build_object('part', part, 'pid', pid, 'relation', relation,
		'role', usename, 'query', query)), '[]')
	FROM process LEFT JOIN activity USING (pid)
$$;

-- For each session that waits for another member, the likeliest process there. The other members
-- are asked only while there is such a session. `caller` sees a query as in pg_stat_activity.
CREATE FUNCTION quorum.__awaited_for(caller name,
	OUT pid integer, OUT node_name text, OUT other_pid integer, OUT query text)
RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off AS $$
#variable_conflict use_column
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
	waiting jsonb;
	holders jsonb;
	member record;
	named integer[];
	answers jsonb := '{}';
BEGIN
	waiting := (SELECT jsonb_agg(w) FROM quorum._waiting w WHERE wait_event IN ('QuorumMember',
		'QuorumMembersApply', 'QuorumFlowControl', 'QuorumDdlLock', 'QuorumLock'));
	IF waiting IS NULL OR NOT quorum._version_at_least('1.4') THEN
		RETURN;
	END IF;
	IF waiting @> '[{"wait_event": "QuorumLock"}]' THEN
		holders := (WITH l AS MATERIALIZED (SELECT * FROM quorum._locks())
			SELECT jsonb_agg(jsonb_build_object('waiter', w.pid, 'node_id', h.node_id,
				'holder', h.pid))
			FROM l w JOIN l h USING (key_type, key)
			WHERE w.node_id = me AND NOT w.granted AND h.granted
				AND (h.node_id, h.pid) <> (me, w.pid));
	END IF;

	-- A member that is silent stays without an answer.
	FOR member IN
		SELECT * FROM quorum.members m WHERE kind <> 'witness' AND reachable
			AND (node_id = me OR last_contact > clock_timestamp() - interval '1.5 s')
	LOOP
		named := ARRAY(SELECT holder
			FROM jsonb_to_recordset(holders) h(node_id bigint, holder integer)
			WHERE node_id = member.node_id);
		BEGIN
			answers := answers || jsonb_build_object(member.node_id, CASE member.node_id
				WHEN me THEN quorum._awaitable_processes(named)
				ELSE quorum._ask_briefly(member.node_name,
					format('SELECT quorum._awaitable_processes(%L)', named))::jsonb END);
		EXCEPTION WHEN connection_failure THEN
			NULL;
		END;
	END LOOP;

	-- A schema change has locked here the tables that its trial needs there. That tells the waits
	-- of several sessions apart.
	RETURN QUERY
	WITH own AS MATERIALIZED (
		SELECT pid, relation::regclass::text FROM pg_locks WHERE locktype = 'relation'
	), process AS MATERIALIZED (
		SELECT m.node_id, m.node_name, m.reachable, m.lag_bytes, p.*,
			answer @> '[{"part": "late helper"}]' AS has_late_helper
		FROM quorum.members m, LATERAL (SELECT answers -> m.node_id::text) a(answer),
			jsonb_to_recordset(coalesce(answer, '[{"part": "silent"}]'))
				p(part text, pid integer, relation text, role name, query text)
		WHERE kind <> 'witness'
	)
	SELECT DISTINCT ON (w.pid) w.pid, p.node_name, nullif(p.pid, 0),
		CASE WHEN pg_has_role(caller, 'pg_read_all_stats', 'USAGE')
			OR EXISTS (SELECT FROM pg_roles r
				WHERE rolname = p.role AND pg_has_role(caller, r.oid, 'USAGE'))
			THEN p.query WHEN p.query IS NOT NULL THEN '<insufficient privilege>' END
	FROM jsonb_to_recordset(waiting) w(pid integer, wait_event text), process p,
		LATERAL (SELECT (w.pid, p.relation) IN (TABLE own)) t(shares_table),
		LATERAL (SELECT CASE WHEN wait_event = 'QuorumLock' THEN
				CASE WHEN part = 'named' AND holders @> jsonb_build_array(jsonb_build_object(
					'waiter', w.pid, 'node_id', node_id, 'holder', p.pid)) THEN 1 END
			WHEN node_id = me THEN NULL
			WHEN wait_event = 'QuorumDdlLock' THEN
				CASE WHEN part = 'changes' THEN CASE WHEN shares_table THEN 1 ELSE 2 END END
			WHEN wait_event = 'QuorumMember' THEN CASE part
				WHEN 'blocks helper' THEN CASE WHEN shares_table THEN 1 ELSE 2 END
				WHEN 'blocks apply' THEN CASE WHEN has_late_helper THEN 3 END
				WHEN 'apply' THEN CASE WHEN has_late_helper THEN 4 END
				WHEN 'silent' THEN CASE WHEN reachable THEN 5 END
				WHEN 'helper' THEN 6 END
			WHEN lag_bytes > 0 THEN CASE part WHEN 'blocks apply' THEN 1 WHEN 'apply' THEN 2
				WHEN 'silent' THEN 3 END END) r(rank)
	WHERE rank IS NOT NULL ORDER BY w.pid, rank, lag_bytes DESC, p.node_name, p.pid;
END
$$;

CREATE FUNCTION quorum._awaited(OUT pid integer, OUT node_name text, OUT other_pid integer,
	OUT query text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_call_for_caller' LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 5;

-- The last three columns are subqueries, so that a query without them asks no other member.
CREATE VIEW quorum.waits AS
WITH awaited AS MATERIALIZED (SELECT * FROM quorum._awaited())
SELECT w.pid, a.usename, a.application_name, w.wait_event, w.waits_for, a.xact_start, a.query,
	(SELECT node_name FROM awaited WHERE pid = w.pid) AS awaited_member,
	(SELECT other_pid FROM awaited WHERE pid = w.pid) AS awaited_pid,
	(SELECT query FROM awaited WHERE pid = w.pid) AS awaited_query
FROM quorum._waiting w LEFT JOIN pg_stat_activity a USING (pid);
GRANT SELECT ON quorum.waits TO PUBLIC;
COMMENT ON VIEW quorum.waits IS 'sessions of this server that wait for the cluster, and for what';
COMMENT ON COLUMN quorum.waits.pid IS 'process of the session';
COMMENT ON COLUMN quorum.waits.usename IS 'its user';
COMMENT ON COLUMN quorum.waits.application_name IS 'its application';
COMMENT ON COLUMN quorum.waits.wait_event IS
	'name of the wait, such as QuorumMajority, QuorumCommitOrder, QuorumDdlLock or QuorumLock';
COMMENT ON COLUMN quorum.waits.waits_for IS 'the same in words';
COMMENT ON COLUMN quorum.waits.xact_start IS 'when its transaction began';
COMMENT ON COLUMN quorum.waits.query IS 'its statement';
COMMENT ON COLUMN quorum.waits.awaited_member IS 'the member in its way';
COMMENT ON COLUMN quorum.waits.awaited_pid IS 'the process there';
COMMENT ON COLUMN quorum.waits.awaited_query IS 'its statement';
