-- What quorum.http_address serves (src/features/monitor/http.c)

-- For how long flow control has paused the sessions of this server.
CREATE FUNCTION quorum._flow_wait_us() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_flow_wait_us' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- How many pages this server has requested in advance for applying (src/apply_entry/prefetch.c).
CREATE FUNCTION quorum._prefetched_pages() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_prefetched_pages' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
-- Prometheus refuses a series that is repeated, and a check of quorum.health can have several rows for one member.
SELECT 'pg_quorum_' || name AS name, type, help, labels, max(value::float8) AS value
FROM (SELECT *, row_number() OVER () AS n FROM (
	SELECT 'has_quorum', 'gauge', '1 while this member reaches a majority', NULL, has_quorum::int FROM s
	UNION ALL SELECT 'is_leader', 'gauge', '1 while this member leads the cluster', NULL, (role = 'leader')::int FROM s
	UNION ALL SELECT 'is_writer', 'gauge', '1 while this member takes writes', NULL, quorum.is_writer()::int
	UNION ALL SELECT 'one_writer', 'gauge', '1 if the cluster appoints one writer, 0 if all members write', NULL, (quorum._writers() = 'one')::int
	UNION ALL SELECT 'term', 'gauge', 'Raft term; it grows with each election', NULL, term FROM s
	UNION ALL SELECT 'commit_index', 'gauge', 'newest entry of the log that is committed', NULL, commit_index FROM s
	UNION ALL SELECT 'applied_index', 'gauge', 'newest entry of the log that is applied on this member', NULL, applied_index FROM s
	UNION ALL SELECT 'commits_total', 'counter', 'replicated transactions committed by sessions of this member', NULL, commits FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', 'transactions refused with 40001, by cause', 'cause="certification"', refused FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', NULL, 'cause="apply"', aborted_for_apply FROM r
	UNION ALL SELECT 'unavailable_total', 'counter', 'transactions that failed for want of a majority', NULL, unavailable FROM r
	UNION ALL SELECT 'status_unknown_total', 'counter', 'transactions with an unknown outcome',
		NULL, unknown FROM r
	UNION ALL SELECT 'proposed_bytes_total', 'counter', 'write sets of sessions of this member', NULL, proposed_bytes FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', 'time that COMMIT waited, by what for', 'wait="majority"', verdict_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="commit order"', commit_order_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="flow control"', quorum._flow_wait_us() / 1e6
	UNION ALL SELECT 'applied_entries_total', 'counter', 'entries that the apply worker has applied', NULL, applied_entries FROM r
	UNION ALL SELECT 'applied_rows_total', 'counter', 'rows that the apply worker has written', NULL, applied_rows FROM r
	UNION ALL SELECT 'applied_bytes_total', 'counter', 'bytes of entries that the apply worker has applied', NULL, applied_bytes FROM r
	UNION ALL SELECT 'apply_busy_seconds_total', 'counter', 'time that the apply worker has worked', NULL, apply_busy_us / 1e6 FROM r
	UNION ALL SELECT 'prefetched_pages_total', 'counter', 'pages that were requested from the disk before applying needed them', NULL, quorum._prefetched_pages()
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL
	SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster',
		NULL, count(*) FROM quorum._waiting
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_repairs', 'gauge', 'repairs of a member in quorum.repairs; each is evidence of a fault', label,
		(SELECT count(*) FROM quorum._repair r WHERE r.node_name = m.node_name) FROM m
	UNION ALL SELECT 'member_repairing', 'gauge', '1 while a member is being repaired or rebuilt', label,
		EXISTS (SELECT FROM quorum._repair r WHERE r.node_name = m.node_name AND outcome = 'running')::int FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)) x
WHERE value IS NOT NULL
GROUP BY x.name, type, help, labels ORDER BY min(n);
GRANT SELECT ON quorum.metrics TO PUBLIC;
COMMENT ON VIEW quorum.metrics IS 'what /metrics of quorum.http_address serves';
COMMENT ON COLUMN quorum.metrics.name IS 'name of the metric';
COMMENT ON COLUMN quorum.metrics.type IS 'gauge or counter';
COMMENT ON COLUMN quorum.metrics.help IS 'its description, in the first row of each metric';
COMMENT ON COLUMN quorum.metrics.labels IS 'labels, in the syntax of Prometheus';
COMMENT ON COLUMN quorum.metrics.value IS 'the value';

-- For the status page, and pg_quorum -o json
CREATE FUNCTION quorum._cluster() RETURNS jsonb LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT to_jsonb(s) || jsonb_build_object(
		'members', (SELECT coalesce(jsonb_agg(to_jsonb(m) || coalesce(to_jsonb(r), '{}') ||
				jsonb_build_object('is_drained', m.node_id IN (SELECT node_id FROM quorum._drained))
				ORDER BY m.node_name), '[]')
			FROM quorum.members m LEFT JOIN quorum._reports() r ON r.node_id = m.node_id),
		'successor', (SELECT node_name
			FROM quorum._members(), quorum._writer_fitness(node_id) standing
			WHERE s.writers = 'one' AND node_name IS DISTINCT FROM s.writer AND standing > 0
			ORDER BY standing DESC LIMIT 1),
		'health', (SELECT jsonb_agg(h) FROM quorum.health h),
		'locks_held', (SELECT count(*) FROM quorum._locks() l WHERE l.granted),
		'locks_waiting', (SELECT count(*) FROM quorum._locks() l WHERE NOT l.granted),
		'waits', (SELECT coalesce(jsonb_object_agg(wait_event, n), '{}')
			FROM (SELECT wait_event, count(*) AS n FROM quorum._waiting GROUP BY 1) w))
	FROM quorum.status s
$$;

-- HTTP clients do not log in, so they must not see what users have named or written. Most checks
-- can quote such text, if only within an error. So a row of quorum.health keeps its detail and hint
-- only if its check is known to be made of numbers and the names of members.
CREATE FUNCTION quorum._public_check(health jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN health->>'check_name' IN ('zones', 'witnesses', 'lag', 'merges', 'clock', 'disk',
			'versions', 'copies', 'registers', 'workers', 'archive', 'restore', 'drain') THEN health
		ELSE health || jsonb_build_object(
			'detail', coalesce(substring(health->>'detail', '^stopped at entry \d+'),
				'shown in SQL only'),
			'hint', CASE WHEN health->>'state' <> 'ok'
				THEN 'See quorum.health, or run "pg_quorum status".' END) END
$$;

-- quorum._cluster() by the same rule. The details of a member can quote errors and name tables.
CREATE FUNCTION quorum._public_cluster() RETURNS jsonb LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT c || jsonb_build_object('detail', NULL,
		'members', ARRAY(SELECT m || jsonb_build_object('detail', NULL,
			'stopped_reason', 'stopped at entry ' || (m->>'stopped_index'))
			FROM jsonb_array_elements(c->'members') m),
		'health', ARRAY(SELECT quorum._public_check(h) FROM jsonb_array_elements(c->'health') h),
		'history', (SELECT coalesce(jsonb_agg(e), '[]') FROM (
			SELECT started, event, node_name, public_detail AS detail, public_cause AS cause,
				extract(epoch FROM duration) AS seconds
			FROM quorum._all_events ORDER BY started DESC LIMIT 10) e))
	FROM quorum._cluster() c
$$;

CREATE FUNCTION quorum._http(path text, OUT status integer, OUT type text, OUT body text)
RETURNS SETOF record LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT 200, 'text/html; charset=utf-8', quorum._status_page() WHERE path = '/'
	UNION ALL
	SELECT 200, 'application/json', quorum._public_cluster()::text WHERE path = '/cluster'
	UNION ALL
	SELECT 200, 'text/plain; charset=utf-8', E'alive\n' WHERE path = '/liveness'
	UNION ALL
	-- The thread has checked all but the lag. As for Patroni, a limit that is no size is no limit.
	SELECT CASE WHEN lags THEN 503 ELSE 200 END, 'text/plain; charset=utf-8',
		CASE WHEN lags THEN E'this member lags\n' ELSE E'ready\n' END
	FROM (SELECT lag_bytes > pg_size_bytes(substring(path, '=(\d{1,6} ?[kMGT]B|\d{1,18})B?$'))
		FROM quorum._members() JOIN quorum._status() USING (node_id)
		WHERE path ^@ '/replica?lag=') own(lags)
	UNION ALL
	-- of this member and the cluster; other members' troubles are theirs
	SELECT CASE WHEN bool_or(state = 'critical' AND coalesce(node_name = current_setting('quorum.node_name', true), true)) THEN 503 ELSE 200 END,
		'application/json', jsonb_agg(quorum._public_check(to_jsonb(h)))::text
	FROM quorum.health h WHERE path = '/health' HAVING count(*) > 0
	UNION ALL
	SELECT 200, 'text/plain; version=0.0.4; charset=utf-8', string_agg(concat(
			CASE WHEN help IS NOT NULL AND first THEN format(E'# HELP %s %s\n# TYPE %s %s\n', name, help, name, type) END,
			name, '{' || labels || '}', ' ', value, E'\n'), '' ORDER BY n)
	FROM (SELECT *, n = min(n) OVER (PARTITION BY name) AS first
		FROM (SELECT *, row_number() OVER () AS n FROM quorum.metrics WHERE path = '/metrics') x) x
	HAVING count(*) > 0
$$;
