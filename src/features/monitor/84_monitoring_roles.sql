-- A schema in which the usual queries on replication lag see the members
--
-- PostgreSQL's own functions must stay as they are, since backup tools act on them. So a role for
-- monitoring finds these first in its search_path. They are ordinary objects, which are replicated
-- and dumped as any others. Only the bodies of functions name the extension, so that nothing here
-- depends on it.

CREATE FUNCTION quorum._create_monitoring_schema() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $create$
BEGIN
	CREATE SCHEMA quorum_monitor;
	GRANT USAGE ON SCHEMA quorum_monitor TO PUBLIC;

	CREATE FUNCTION quorum_monitor.pg_is_in_recovery() RETURNS boolean
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT pg_is_in_recovery() OR cluster_id IS NOT NULL AND NOT quorum.is_writer()
		FROM quorum.status
	$$;

	-- A member that is cut off cannot know its lag. It is as old as its last contact.
	CREATE FUNCTION quorum_monitor.pg_last_xact_replay_timestamp() RETURNS timestamptz
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT coalesce(pg_last_xact_replay_timestamp(), (
			SELECT least(now() - lag_seconds * interval '1 s', CASE WHEN NOT has_quorum THEN (
				SELECT coalesce(max(last_contact) FILTER (WHERE NOT reachable),
					pg_postmaster_start_time())
				FROM quorum.members) END)
			FROM quorum.status JOIN quorum.members USING (node_id)
			WHERE quorum_monitor.pg_is_in_recovery()))
	$$;

	-- Many queries take equal positions for no lag, so these differ by the bytes to be applied.
	CREATE FUNCTION quorum_monitor.pg_last_wal_receive_lsn() RETURNS pg_lsn
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn()
			WHEN quorum_monitor.pg_is_in_recovery() THEN pg_current_wal_lsn() END
	$$;

	CREATE FUNCTION quorum_monitor.pg_last_wal_replay_lsn() RETURNS pg_lsn
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE (
			SELECT lsn - least(greatest(lag_bytes, (NOT has_quorum)::integer), lsn - '0/0')
			FROM quorum.status JOIN quorum.members USING (node_id),
				quorum_monitor.pg_last_wal_receive_lsn() lsn) END
	$$;

	-- PostgreSQL's own would fail in a query that has found the server to be in recovery.
	CREATE FUNCTION quorum_monitor.pg_is_wal_replay_paused() RETURNS boolean
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END
	$$;

	CREATE FUNCTION quorum_monitor.pg_get_wal_replay_pause_state() RETURNS text
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT CASE WHEN pg_is_in_recovery() THEN pg_get_wal_replay_pause_state()
			ELSE 'not paused' END
	$$;

	-- As on a primary, a member that is down has no row.
	CREATE FUNCTION quorum_monitor.readers() RETURNS SETOF pg_stat_replication
	LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
		SELECT r.* FROM quorum.status s, quorum.members m,
			LATERAL (SELECT CASE WHEN NOT pg_is_in_recovery()
				THEN pg_current_wal_lsn() END) wal(lsn),
			jsonb_populate_record(NULL::pg_stat_replication, jsonb_build_object(
				'usename', 'quorum_member', 'application_name', m.node_name,
				'client_addr', substring(address, '^(\d+[.]\d+[.]\d+[.]\d+):'),
				'client_hostname', substring(address, '^(.*):'),
				'state', CASE WHEN is_voter OR kind = 'read_only' THEN 'streaming'
					ELSE 'catchup' END,
				'sent_lsn', lsn, 'write_lsn', lsn, 'flush_lsn', lsn,
				'replay_lsn', lsn - least(coalesce(lag_bytes, 0), lsn - '0/0'),
				'write_lag', '0', 'flush_lag', '0', 'replay_lag', lag_seconds * interval '1 s',
				'sync_priority', is_voter::integer, 'reply_time', last_contact,
				'sync_state', CASE WHEN is_voter THEN 'quorum' ELSE 'async' END)) r
		WHERE reachable AND m.node_id <> s.node_id AND kind <> 'witness' AND quorum.is_writer()
	$$;

	CREATE VIEW quorum_monitor.pg_stat_replication AS
	TABLE pg_catalog.pg_stat_replication UNION ALL SELECT * FROM quorum_monitor.readers();
	GRANT SELECT ON quorum_monitor.pg_stat_replication TO PUBLIC;
	GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA quorum_monitor TO PUBLIC;
END
$create$;

-- The search_path that is stored for that role's sessions in this database, or NULL.
CREATE VIEW quorum._role_search_path AS
SELECT r.oid, rolname, rolcanlogin, rolsuper, (
	SELECT substr(setting, 13) FROM pg_db_role_setting, unnest(setconfig) setting
	WHERE setrole IN (0, r.oid) AND setting ^@ 'search_path=' AND setdatabase IN (0,
		(SELECT oid FROM pg_database WHERE datname = current_database()))
	ORDER BY setrole = 0, setdatabase = 0 LIMIT 1) AS path
FROM pg_roles r;
REVOKE ALL ON quorum._role_search_path FROM PUBLIC;

CREATE FUNCTION quorum.set_up_monitoring(role name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	rest text[] := (SELECT quorum._setting_elements('search_path',
		coalesce(path, (SELECT value FROM quorum._loaded_settings() WHERE key = 'search_path'),
			'"$user", public'))
		FROM quorum._role_search_path WHERE rolname = role);
	target pg_roles := (SELECT r FROM pg_roles r WHERE rolname = role);
BEGIN
	IF rest IS NULL THEN
		RAISE undefined_object USING MESSAGE = format('role "%s" does not exist', role);
	ELSIF target.rolsuper THEN
		RAISE feature_not_supported USING MESSAGE = format('role "%s" is a superuser', role),
			DETAIL = 'Its new tables and extensions would go into schema quorum_monitor.',
			HINT = 'Give the monitoring tool a role of its own, in role pg_monitor.';
	ELSIF to_regnamespace('quorum_monitor') IS NULL THEN
		PERFORM quorum._create_monitoring_schema();
	ELSIF NOT (SELECT rolsuper FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner
		WHERE nspname = 'quorum_monitor') THEN
		RAISE insufficient_privilege
			USING MESSAGE = 'schema "quorum_monitor" is not a superuser''s',
			DETAIL = 'Its owner could run code as the role.', HINT = 'Drop or rename that schema.';
	END IF;
	-- In another database, any owner could create a schema of that name.
	EXECUTE format('ALTER ROLE %I IN DATABASE %I SET search_path = quorum_monitor, pg_catalog%s',
		role, current_database(), (SELECT string_agg(', ' || quote_literal(name), '')
			FROM unnest(rest) name WHERE name NOT IN ('quorum_monitor', 'pg_catalog', '')));
	IF EXISTS (SELECT FROM pg_shdepend JOIN pg_database d ON d.oid = dbid
		WHERE datname = current_database() AND refobjid = target.oid AND deptype = 'o') THEN
		RAISE WARNING 'role "%" owns objects, but now has to name the schema of new ones', role
			USING HINT = format('To undo that: ALTER ROLE %I IN DATABASE %I RESET search_path',
				role, current_database());
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.set_up_monitoring(name) IS 'shows members to that role as standbys';
REVOKE ALL ON FUNCTION quorum.set_up_monitoring(name), quorum._create_monitoring_schema()
	FROM PUBLIC;

-- A row of quorum.health. A single server has no lag to watch.
CREATE VIEW quorum._monitoring_health AS
SELECT 'monitoring' AS check_name, NULL AS node_name, 'warning' AS state,
	'alerts on lag cannot fire for these roles with pg_monitor: ' ||
		string_agg(quote_ident(rolname), ', ' ORDER BY rolname) COLLATE "default" AS detail,
	format('They see no standby. On the writer: SELECT quorum.set_up_monitoring(%L)',
		min(rolname::text)) COLLATE "default" AS hint
FROM quorum._role_search_path
WHERE rolcanlogin AND NOT rolsuper AND pg_has_role(oid, 'pg_monitor', 'USAGE')
	AND (coalesce(path, '') !~ '\mquorum_monitor\M.*\mpg_catalog\M'
		OR NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'quorum_monitor'))
	AND (SELECT count(*) > 1 FROM quorum._members())
HAVING count(*) > 0;
GRANT SELECT ON quorum._monitoring_health TO PUBLIC;
