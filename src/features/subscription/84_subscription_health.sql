-- What the home database knows of the subscriptions of all databases: for the chore that has them
-- follow the writer, and for quorum.health (README.md)

-- Those of this database, stored or local. No column may show a connection string.
CREATE VIEW quorum._subscription_fact AS
SELECT coalesce(s.name, h.name) AS name, sub, holder, cluster_id, hashname(owner) AS owner_hash,
	coalesce(s.is_enabled, h.is_enabled) AS is_enabled, needs_16, disabled_because,
	tag = 'local' AS is_to_stay, is_copy, can_follow, has_replicated_table, has_ready_table,
	is_copying OR EXISTS (SELECT FROM quorum._subscribed_table t
		WHERE (t.node_id, t.subscription) = (s.node_id, s.subscription) AND state <> 'r')
		AS is_copying,
	count(*) FILTER (WHERE is_copy IS NOT TRUE) OVER (PARTITION BY coalesce(s.name, h.name))
		+ count(*) FILTER (WHERE holder IS NOT NULL AND is_copy)
			OVER (PARTITION BY coalesce(s.name, h.name)) > 1 AS shares_name
FROM quorum._stored_subscription s FULL JOIN quorum._subscription_here h USING (sub);

-- For a survey. A new process has no plans, so we look first whether there is anything.
CREATE FUNCTION quorum._survey_subscriptions() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_subscription) OR EXISTS (SELECT FROM quorum._subscription) THEN
		RETURN jsonb_build_object('subscriptions',
			ARRAY(SELECT f FROM quorum._subscription_fact f ORDER BY name, sub));
	END IF;
	RETURN '{"subscriptions": []}';
END
$$;

-- At home: the same for all databases. A row without a holder is not a stored one.
CREATE VIEW quorum._all_subscriptions AS
SELECT 0::oid AS database, '' AS place, * FROM quorum._subscription_fact
UNION ALL
SELECT database, format(' in database "%s"', datname) COLLATE "default", f.*
FROM quorum._survey JOIN pg_database d ON d.oid = database AND datconnlimit <> -2,
	jsonb_to_recordset(facts->'subscriptions') f(name name, sub oid, holder bigint, cluster_id text,
		owner_hash integer, is_enabled boolean, needs_16 boolean, disabled_because text,
		is_to_stay boolean, is_copy boolean, can_follow boolean, has_replicated_table boolean,
		has_ready_table boolean, is_copying boolean, shares_name boolean)
WHERE EXISTS (TABLE quorum._databases);
REVOKE ALL ON quorum._subscription_fact, quorum._all_subscriptions FROM PUBLIC;

-- The chore. It reconciles one database that needs it, and returns 2. Otherwise it returns 1 if
-- there are subscriptions, and 0 if there are none.
CREATE FUNCTION quorum._follow_subscriptions(own_node bigint, writer bigint, turn bigint)
RETURNS bigint LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	due oid[];
BEGIN
	IF NOT EXISTS (SELECT FROM pg_subscription) AND NOT EXISTS (SELECT FROM quorum._subscription)
		AND NOT EXISTS (SELECT FROM quorum._survey WHERE facts->'subscriptions' <> '[]')
	THEN
		RETURN 0;
	END IF;
	PERFORM quorum._drop_subscription_here(sub) FROM (
		SELECT u.oid FROM pg_subscription u JOIN pg_database d ON d.oid = subdbid
		WHERE datconnlimit = -2 AND datname = 'pg_quorum_dropped_' || d.oid OFFSET 0) u(sub);

	-- A role can be renamed in another database, and a copy can be dropped from there.
	SELECT array_agg(DISTINCT database) INTO due
	FROM quorum._all_subscriptions LEFT JOIN pg_subscription u ON u.oid = sub
	WHERE CASE WHEN holder IS NULL THEN u.oid IS NOT NULL
			AND (is_copy OR writer <> 0 AND can_follow AND is_to_stay IS NULL AND NOT shares_name)
		WHEN own_node <> quorum._subscription_place(writer, holder) THEN u.oid IS NOT NULL
		WHEN u.oid IS NULL THEN NOT shares_name
		ELSE holder <> own_node OR NOT can_follow OR is_enabled AND NOT subenabled
			OR cluster_id <> (SELECT me.cluster_id::text FROM quorum._status() me)
			OR owner_hash <> hashname(pg_get_userbyid(subowner)) END;
	IF due IS NULL THEN
		RETURN 1;
	ELSIF due[turn % cardinality(due) + 1] = 0 THEN
		PERFORM quorum._reconcile_subscriptions(own_node, writer, '');
	ELSE
		PERFORM quorum._visit_in_turn(turn, due, format(
			$q$SELECT 1 FROM quorum._reconcile_subscriptions(%s, %s, '')$q$, own_node, writer));
	END IF;
	RETURN 2;
END
$$;
REVOKE ALL ON FUNCTION quorum._survey_subscriptions(),
	quorum._follow_subscriptions(bigint, bigint, bigint) FROM PUBLIC;

-- Rows of quorum.health.
CREATE VIEW quorum._subscription_health AS
WITH u AS MATERIALIZED (
	SELECT *, format('subscription %I%s', name, place) COLLATE "default" AS it
	FROM quorum._all_subscriptions
), me AS MATERIALIZED (
	SELECT node_id, node_name, (SELECT nullif(node_id, 0) FROM quorum._writer) AS writer
	FROM quorum._status()
), running AS (
	-- One further worker, with its origin, copies the tables.
	SELECT count(*) + bool_or(is_copying)::integer AS workers, bool_or(needs_16) AS needs_16,
		string_agg(it, ', ' ORDER BY it) AS them
	FROM u, me WHERE holder IS NOT NULL AND is_enabled AND writer IS NOT NULL HAVING count(*) > 0
)
SELECT 'subscription' AS check_name, node_name, 'warning' AS state, detail, hint
FROM me, u LEFT JOIN pg_stat_subscription_stats e ON e.subid = sub, LATERAL (
	SELECT count(pid) > 0 AS runs, count(relid) > 0 AS copies
	FROM pg_stat_subscription WHERE subid = sub) w, LATERAL (
	SELECT 1, it || ' is enabled, but its workers fail', 'The server log says why.'
	WHERE is_enabled AND (has_ready_table AND apply_error_count > 0 AND NOT runs
		OR is_copying AND apply_error_count + sync_error_count > 0 AND NOT copies)
	UNION ALL
	SELECT 2, it || ' of this member has the name of one that follows the writer',
		'Rename or drop it. Until then this member cannot run the other one.'
	WHERE holder IS NULL AND NOT is_copy AND shares_name
	UNION ALL
	SELECT 3, it || ' is enabled, but does not run', 'If that lasts, the server log says why.'
	WHERE is_enabled AND NOT runs AND holder IS NOT NULL AND node_id = coalesce(writer, holder)
	UNION ALL
	SELECT 4, it || ' was disabled, since ' || disabled_because, 'Mend that, and enable it.'
	WHERE disabled_because IS NOT NULL
	UNION ALL
	SELECT 5, it || ' does not follow the writer, and stops when this member does',
		'It follows once all members have version 1.4, if all its tables are replicated.'
	WHERE writer IS NOT NULL AND holder IS NULL AND NOT is_copy AND is_to_stay IS NULL
		AND has_replicated_table
	ORDER BY 1 LIMIT 1) finding(precedence, detail, hint)
UNION ALL
SELECT 'subscription', node_name, 'warning', format('as the writer it could not run %s', them), hint
FROM running, quorum._inventory JOIN quorum._members() USING (node_id)
JOIN quorum._member_traits() USING (node_id), LATERAL (
	SELECT format('Raise %s to %s there.', name, needed)
	FROM jsonb_to_recordset(items) i(name text, value text) JOIN (VALUES
		('max_logical_replication_workers', workers),
		(CASE WHEN major < 18 THEN 'max_replication_slots'
			ELSE 'max_active_replication_origins' END, workers + 1)) n(name, needed) USING (name)
	WHERE substring(value, '^\d{1,9}')::integer < needed
	UNION ALL
	SELECT 'Upgrade it, since PostgreSQL 15 lacks origin = none.' WHERE needs_16 AND major < 16
) lack(hint)
WHERE is_voter AND kind = 'data';
GRANT SELECT ON quorum._subscription_health TO PUBLIC;
