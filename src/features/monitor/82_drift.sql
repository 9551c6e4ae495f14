-- What the log does not carry, compared between members (drift.c; doc/operating/monitoring.md)
--
-- "Drift" is a difference that would change the application's server at a failover. Each member
-- finds it by itself, in local tables:
--
--	_take_inventory()		lists this server's settings, rules of authentication, and so on
--	_compare_inventories()	keeps that list and those of the other members in quorum._inventory
--	_find_drift()			keeps the items that differ in quorum._drift
--	_judged_drift			marks those that an administrator has allowed, and hides secret values
--
-- The inventory of this server
--

-- An inventory is a JSON array of these. Members of different versions exchange it.
CREATE TYPE quorum._inventory_item AS (
	check_name text,		-- the check of quorum.health that reports it, or 'faults'
	name text,
	value text,
	is_default boolean,		-- the value is built in, so it may depend on the major version
	is_public boolean		-- every role and every client of the HTTP routes may see the value
);

CREATE FUNCTION quorum._server_settings() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_server_settings' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The lines of that function, as rows. describe_settings() explains the flags.
CREATE FUNCTION quorum._loaded_settings(OUT key text, OUT value text, OUT flags text)
RETURNS SETOF record LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT lower(field[1]), field[2], field[3]
	FROM string_to_table(quorum._server_settings(), E'\n') line, string_to_array(line, E'\t') field
	WHERE line <> ''
$$;

CREATE FUNCTION quorum._is_valid_at_start(name text, value text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_valid_at_start' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._is_valid_at_start(text, text) FROM PUBLIC;

CREATE FUNCTION quorum._database_has_tables(database oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_database_has_tables' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- What stands for a password in an inventory, which other servers store.
CREATE FUNCTION quorum._secret_digest(secret text) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('(hidden, digest %s)',
		left(encode(sha256(textsend(concat(cluster_id, secret))), 'hex'), 8))
	FROM quorum._status()
$$;

-- A value of pg_settings in the largest unit that fits, as SHOW prints it.
CREATE FUNCTION quorum._with_unit(setting text, unit text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH scale(is_time, name, size) AS (
		VALUES (false, 'B', 1), (false, 'kB', 1024), (false, 'MB', 1048576),
			(false, 'GB', 1073741824), (true, 'ms', 1), (true, 's', 1000), (true, 'min', 60000),
			(true, 'h', 3600000), (true, 'd', 86400000)
	), amount AS (
		SELECT is_time,
			setting::numeric * size * coalesce(substring(unit, '^\d+')::integer, 1) AS total
		FROM scale WHERE name = substring(unit, '\D+') AND setting ~ '^[1-9]'
	)
	SELECT coalesce(
		(SELECT div(total, size) || name FROM amount JOIN scale USING (is_time)
			WHERE total % size = 0 ORDER BY size DESC LIMIT 1),
		setting)
$$;

-- We list the settings that rightly differ between members, so that one which we do not know is
-- compared, be it of a new major version, of an extension or of the application. Many go by their
-- category, whose name would be translated if the caller did not set lc_messages.
CREATE FUNCTION quorum._rightly_differs(key text, category text, short_desc text) RETURNS boolean
LANGUAGE sql IMMUTABLE RETURN key NOT IN ('search_path', 'ssl') AND (
	-- What concerns the server's own logs, archive, standbys and certificates
	coalesce(category, '') ~ ('^(File Locations|Reporting and Logging|Process Title'
		'|Preset Options|Developer Options|Statistics / Monitoring'
		'|Write-Ahead Log / (Archiv|Recovery|Summariz)|Replication / (Primary|Standby)'
		'|Connections and Authentication / SSL)')
	-- Paths and addresses
	OR key ~ ('[._]((key)?file|dir|directory|path|conninfo'
		'|host|hostname|port|address(es)?)$')
	OR key ~ '^(port$|unix_socket_|bonjour)'
	-- What depends on the operating system
	OR key ~ '^huge_page|shared_memory_type$|^wal_sync_method$|^io_method$'
	-- The state of a transaction
	OR key ~ '^transaction_(isolation|read_only|deferrable)$'
	-- A member's identity, its volume, and its distance from the others
	OR key ~ ('^quorum[.](debug_.*|node_name|peers|cluster_id|member_kind|writers|version'
		'|copy_workers|reserved_space|max_log_size|election_timeout|heartbeat_interval)$')
	OR key ^@ 'quorum.' AND coalesce(short_desc, '') ^@ 'Old ');

CREATE FUNCTION quorum._is_secret_setting(key text) RETURNS boolean LANGUAGE sql IMMUTABLE
RETURN key ~ '[.]' AND key !~ '^quorum[.]' AND key ~ 'passw|secret|token|key';

-- All other settings.
--
-- The flags are those of describe_settings(): d, the default; c, a default that the server has
-- computed; p, a change waits for a restart; s, only superusers may see the value.
CREATE FUNCTION quorum._settings_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET lc_messages = 'C' AS $$
	WITH server AS MATERIALIZED (
		SELECT * FROM quorum._loaded_settings()
	), pending AS MATERIALIZED (
		SELECT DISTINCT ON (1) lower(name) AS key, setting FROM pg_file_settings
		WHERE EXISTS (SELECT FROM server WHERE flags ~ 'p') ORDER BY 1, seqno DESC
	), compared AS (
		SELECT key, coalesce(s.name, key) AS name, flags,
			key ~ '[.]' AND key !~ '^quorum[.]' AS is_foreign,
			quorum._is_secret_setting(key) AS is_secret,
			CASE WHEN s.unit IS NULL THEN regexp_replace(value, '\s*,\s*', ', ', 'g')
				ELSE quorum._with_unit(value, s.unit) END AS value,
			flags ~ 'c' OR flags ~ 'd' AND value = coalesce(boot_val, '') AS is_default,
			-- PostgreSQL keeps the flag when the line that caused it is removed, and also sets it
			-- when a removed line had the default value. A restart changes nothing in these cases.
			flags ~ 'p' AND (key IN (SELECT key FROM pending)
				OR flags !~ '[cd]' AND value <> coalesce(boot_val, '')) AS is_pending
		FROM server LEFT JOIN pg_settings s ON lower(s.name) = key
		WHERE NOT quorum._rightly_differs(key, category, short_desc)
	)
	SELECT 'settings', name,
		CASE WHEN is_secret THEN quorum._secret_digest(value)
			WHEN value = '' THEN '''''' ELSE value END ||
		CASE WHEN is_pending
			THEN format(' (%s after a restart)', coalesce(
				CASE WHEN is_secret THEN quorum._secret_digest(pending.setting) ELSE pending.setting END,
				'the default'))
			ELSE '' END,
		is_default AND NOT is_pending, flags !~ 's' AND NOT is_foreign
	FROM compared LEFT JOIN pending USING (key)
$$;

-- One line for each rule, so that comments and spacing make no difference.
CREATE FUNCTION quorum._authentication_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'authentication', 'pg_hba.conf', coalesce(string_agg(
		CASE WHEN type IS NULL THEN '(invalid)' ELSE concat_ws(' ', type,
			array_to_string(database, ','), array_to_string(user_name, ','), address, netmask,
			auth_method, (
				SELECT string_agg(CASE WHEN option ~ '^\w*(passwd|secrets)='
					THEN substring(option, '^\w*=') || quorum._secret_digest(option)
					ELSE option END, ' ')
				FROM unnest(options) option))
		END, E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_hba_file_rules() WITH ORDINALITY
	UNION ALL
	SELECT 'authentication', 'pg_ident.conf', coalesce(string_agg(
		CASE WHEN map_name IS NULL THEN '(invalid)'
			ELSE concat_ws(' ', map_name, sys_name, pg_username) END,
		E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_ident_file_mappings() WITH ORDINALITY
$$;

-- The databases that are not replicated, without those that are being dropped; for the command pg_quorum, too.
-- has_tables is NULL while that database's catalog is locked.
CREATE FUNCTION quorum._other_databases(OUT name text, OUT has_tables boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp ROWS 5 AS $$
	SELECT datname, quorum._database_has_tables(oid) FROM pg_database
	WHERE datname NOT IN (current_setting('quorum.database'), 'template0') AND datconnlimit <> -2
		AND oid NOT IN (SELECT quorum._further_databases())
$$;

-- The collations that some object uses, and the extensions that are installed. Each has one
-- version in the catalog, and another one in the files of this server.
CREATE FUNCTION quorum._versions_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT 'collations', name COLLATE "default", CASE WHEN recorded IS NOT DISTINCT FROM actual
			THEN coalesce(actual, 'no version')
			ELSE format('%s (recorded as %s)', coalesce(actual, 'no version'),
				coalesce(recorded, 'none')) END COLLATE "default", false, true
	FROM (
		SELECT 'default', datcollversion, pg_database_collation_actual_version(oid)
		FROM pg_database WHERE datname = current_database()
		UNION ALL
		SELECT oid::regcollation::text, collversion, pg_collation_actual_version(oid)
		FROM pg_collation WHERE collprovider <> 'd' AND oid = ANY (ARRAY(
			SELECT DISTINCT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass))
	) c(name, recorded, actual);

	-- Listing the available extensions reads all their control files.
	IF EXISTS (SELECT FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum')) THEN
		RETURN QUERY
		SELECT 'extensions', extname::text COLLATE "default", extversion COLLATE "default" ||
			CASE WHEN a.name IS NULL THEN ' (its files are missing)'
				WHEN default_version <> extversion
					THEN format(' (with the files of %s)', default_version)
				ELSE '' END, false, true
		FROM pg_extension LEFT JOIN pg_available_extensions() a ON a.name = extname
		WHERE extname NOT IN ('plpgsql', 'pg_quorum');
	END IF;
END
$$;

-- Paths rightly differ. But a missing right to CREATE fails a statement as a missing tablespace
-- does, and the options change plans.
CREATE FUNCTION quorum._tablespaces_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tablespaces', spcname::text, concat('present',
		(SELECT ', with ' || string_agg(option, ' and ' ORDER BY option COLLATE "C")
			FROM unnest(spcoptions) option),
		', open to ' || (SELECT string_agg(role, ' and ' ORDER BY role COLLATE "C") FROM (
			SELECT DISTINCT coalesce(quote_ident(rolname), 'PUBLIC')
			FROM aclexplode(coalesce(spcacl, acldefault('t', spcowner)))
			LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE) grantees(role))),
		false, true
	FROM pg_tablespace
$$;

CREATE FUNCTION quorum._table_has_rows(rel oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_table_has_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The first 101 tables that have rows on this member, and are neither replicated nor declared as
-- local. A partition counts as its root. A table that is locked at the moment is listed if
-- `former` has it. Large objects count as the rows of pg_largeobject.
--
-- In a database that is replicated as a whole, a table is ordinary only by choice. With
-- one writer, a failover does to an unlogged table what a crash does on one server.
CREATE FUNCTION quorum._undesignated_tables(former text[]) RETURNS SETOF text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET enable_nestloop = off AS $$
DECLARE
	declared text[] := ARRAY(SELECT name FROM quorum._allowed_drift
		WHERE check_name = 'tables' AND node_name IN ('*', current_setting('quorum.node_name')));
	candidate record;
	listed integer := 0;
BEGIN
	IF EXISTS (TABLE quorum.replicated_database) OR '*' = ANY (declared) THEN
		RETURN;
	END IF;
	IF EXISTS (TABLE pg_largeobject_metadata) AND 'pg_largeobject' <> ALL (declared) THEN
		RETURN NEXT 'pg_largeobject';
	END IF;
	FOR candidate IN
		WITH leaf AS MATERIALIZED (
			SELECT oid,
				coalesce(CASE WHEN relispartition THEN pg_partition_root(oid) END, oid)::oid AS root
			FROM pg_class WHERE relkind = 'r' AND oid >= 16384
				AND (relpersistence = 'p'
					OR relpersistence = 'u' AND (SELECT quorum._writers()) = 'all')
				AND relnamespace <> 'quorum'::regnamespace AND NOT relname ^@ 'pg_quorum_'
		), filled AS MATERIALIZED (
			-- The size of the file rules out most empty tables, which then need not be opened.
			SELECT * FROM (
				SELECT * FROM leaf
				WHERE NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = root)
					AND NOT EXISTS (SELECT FROM pg_depend
						WHERE classid = 'pg_class'::regclass AND objid = root AND deptype = 'e')
				OFFSET 0) ordinary
			WHERE (pg_stat_file(pg_relation_filepath(oid), true)).size > 0
		)
		SELECT root::regclass::text AS name, array_agg(oid) AS leaves FROM filled
		WHERE NOT EXISTS (SELECT FROM unnest(declared) d WHERE d = root::regclass::text)
		GROUP BY root ORDER BY root::regclass::text COLLATE "C"
	LOOP
		IF EXISTS (SELECT FROM unnest(candidate.leaves) leaf
			WHERE coalesce(quorum._table_has_rows(leaf), candidate.name = ANY (former))) THEN
			RETURN NEXT candidate.name;
			listed := listed + 1;
			EXIT WHEN listed > 100;
		END IF;
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._table_has_rows(oid), quorum._undesignated_tables(text[]) FROM PUBLIC;

-- What is wrong with this server whatever the others have, so that no comparison would find it.
-- The files are read as they are now: the next start will read them so, and a reload that
-- PostgreSQL rejects leaves no trace. The values in them may be confidential, and are left out.
CREATE FUNCTION quorum._faults_inventory(items quorum._inventory_item[])
RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	(SELECT 'faults', 'configuration', 'its configuration has an error, so it may not start again: '
		-- A file can have any bytes, which need not be valid in the database's encoding.
		|| encode(textsend(concat_ws(', ', name,
			CASE WHEN name IS NULL THEN substring(error, '^[a-z ]*[a-z]') END,
			'line ' || sourceline || ' of ' || substring(sourcefile, '[^/]*$'))), 'escape'),
		false, true
	FROM pg_file_settings
	-- The view also shows an error for each valid change that waits for a restart.
	WHERE CASE WHEN error IS NULL THEN false
		WHEN name IS NULL THEN error !~ 'cannot be changed without restarting'
		ELSE NOT quorum._is_valid_at_start(name, setting) END
	ORDER BY seqno LIMIT 1)
	UNION ALL
	SELECT 'faults', name, 'its pg_hba.conf has an invalid rule, so it cannot start again',
		false, true
	FROM unnest(items)
	WHERE (check_name, name) = ('authentication', 'pg_hba.conf') AND value ~ '(?n)^[(]invalid[)]$'
	UNION ALL
	SELECT 'faults', key,
		format('its commits hang: it has %s of the %s standbys that %s = %L asks for',
			connected, needed, key, value), false, true
	FROM quorum._loaded_settings(),
		coalesce(substring(value, '(?i)^\s*(?:any|first)?\s*(\d+)\s*[(]')::numeric, 1) needed,
		(SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) r(connected)
	WHERE key = 'synchronous_standby_names' AND value <> '' AND connected < needed
	UNION ALL
	SELECT 'faults', name, value, false, true FROM quorum._untaken_settings(items)
$$;

-- The inventory as it is now; `former` is the last one. Settings and rules of authentication are
-- read only after a reload, since in between the files can have changes that are not in effect. A
-- part that cannot be read becomes an item of its own, so that one damaged file does not hide the
-- other differences.
CREATE FUNCTION quorum._take_inventory(former jsonb, has_reloaded boolean) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known quorum._inventory_item[] := ARRAY(
		SELECT i FROM jsonb_populate_recordset(NULL::quorum._inventory_item, former) i);
	items quorum._inventory_item[];
	part text;
BEGIN
	FOREACH part IN ARRAY
		'{settings,authentication,databases,tables,extensions,tablespaces,faults}'::text[]
	LOOP
		BEGIN
			IF part = 'databases' THEN
				-- A database that is locked at the moment keeps its former state.
				items := items || ARRAY(
					SELECT (part, name, 'has tables', false, true)::quorum._inventory_item
					FROM quorum._other_databases() WHERE coalesce(has_tables,
						name IN (SELECT k.name FROM unnest(known) k WHERE check_name = part)));
			ELSIF part = 'tables' THEN
				items := items || ARRAY(
					SELECT (part, name, 'has rows', false, true)::quorum._inventory_item
					FROM quorum._undesignated_tables(
						ARRAY(SELECT k.name FROM unnest(known) k WHERE check_name = part)) name);
			ELSIF part = 'extensions' THEN
				items := items || ARRAY(SELECT i FROM quorum._versions_inventory() i) || ARRAY(
					SELECT (check_name, name || place, value, is_default, is_public)::quorum._inventory_item
					FROM quorum._surveyed, jsonb_populate_recordset(NULL::quorum._inventory_item, inventory));
			ELSIF part = 'tablespaces' THEN
				items := items || ARRAY(SELECT i FROM quorum._tablespaces_inventory() i);
			ELSIF part = 'faults' THEN
				items := items || ARRAY(SELECT i FROM quorum._faults_inventory(items) i);
			ELSIF former IS NOT NULL AND NOT has_reloaded THEN
				items := items || ARRAY(SELECT k FROM unnest(known) k WHERE check_name = part);
			ELSIF part = 'settings' THEN
				items := items || ARRAY(SELECT i FROM quorum._settings_inventory() i);
			ELSE
				items := items || ARRAY(SELECT i FROM quorum._authentication_inventory() i);
			END IF;
		EXCEPTION WHEN syntax_error OR undefined_file OR insufficient_privilege OR io_error
			OR invalid_parameter_value OR data_corrupted OR internal_error THEN
			items := items || (part, '(unreadable)', SQLERRM, false, false)::quorum._inventory_item;
		END;
	END LOOP;
	RETURN (SELECT jsonb_agg(i ORDER BY check_name, name) FROM unnest(items) i);
END
$$;

--
-- Comparing
--

-- The last known inventory of each member, including this one. Server-local.
CREATE TABLE quorum._inventory (
	node_id bigint PRIMARY KEY,
	cluster_id uuid NOT NULL,
	checksum bigint,
	major integer,
	items jsonb,
	failure text,				-- why a newer inventory could not be fetched
	failing_since timestamptz
);
REVOKE ALL ON quorum._inventory FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._inventory');

-- Each member's value of the items that are not the same on all, its undesignated tables and its
-- faults. Server-local.
CREATE TABLE quorum._drift (
	check_name text,
	name text,
	node_id bigint,
	major integer NOT NULL,		-- only values of one major are compared; 0 stands for any
	value text NOT NULL,
	is_default boolean NOT NULL,
	is_public boolean NOT NULL,
	PRIMARY KEY (check_name, name, node_id)
);
REVOKE ALL ON quorum._drift FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._drift');

-- pg_read_all_data must not show pg_hba.conf and the settings of superusers.
ALTER TABLE quorum._inventory ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum._drift ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION quorum._inventory_checksum(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_inventory_checksum' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._fetch_inventory(node_name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fetch_inventory' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The first value of a query on another member. Raises 08006 after any failure, or 3 s of silence.
CREATE FUNCTION quorum._ask_briefly(node_name text, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fetch_inventory' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Fills quorum._drift from the inventories.
--
-- An item that a member lacks is no difference. Its major version may not have the setting, and a
-- missing collation or extension is the subject of the check "schema". The exceptions are a
-- tablespace, and a setting of an extension or of the application, which exists only where it is
-- set. Each major version brings its own versions of the extensions in contrib.
CREATE FUNCTION quorum._find_drift() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._drift;
	WITH listed AS MATERIALIZED (
		SELECT i.check_name, i.name, node_id,
			CASE i.check_name WHEN 'extensions' THEN major ELSE 0 END AS major,
			i.value, i.is_default, i.is_public
		FROM quorum._inventory, jsonb_populate_recordset(NULL::quorum._inventory_item, items) i
	), item AS (
		TABLE listed
		UNION ALL
		SELECT *, 0, CASE check_name WHEN 'settings' THEN 'not set' ELSE 'missing' END, true, true
		FROM (
			SELECT check_name, name, i.node_id FROM listed, quorum._inventory i
			WHERE items IS NOT NULL AND (check_name = 'tablespaces'
				OR check_name = 'settings' AND name ~ '[.]' AND name !~ '^quorum[.]')
			EXCEPT SELECT check_name, name, node_id FROM listed) unset
	)
	INSERT INTO quorum._drift
	SELECT item.* FROM item JOIN (
		SELECT check_name, name, major FROM item GROUP BY 1, 2, 3
		HAVING check_name IN ('databases', 'tables', 'faults') OR name = '(unreadable)'
			OR min(value) <> max(value) AND NOT bool_and(is_default)
	) differing USING (check_name, name, major)
	ON CONFLICT DO NOTHING;
$$;

-- One round of the maintenance worker. Returns the checksum of this member's inventory.
-- It writes nothing unless something has changed.
CREATE FUNCTION quorum._compare_inventories(has_reloaded boolean) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	former quorum._inventory := (SELECT i FROM quorum._inventory i
		WHERE (cluster_id, node_id) = (me.cluster_id, me.node_id));
	own quorum._inventory;
	news quorum._inventory[] := '{}';
	member record;
	has_forgotten boolean;
BEGIN
	IF me.cluster_id IS NULL THEN
		RETURN 0;
	END IF;
	-- Two other features look at the same things, and at the same moments.
	IF quorum._version_at_least('1.4') THEN
		PERFORM quorum._watch_members(), quorum._follow_settings(0);
	END IF;
	own := (me.node_id, me.cluster_id, NULL, current_setting('server_version_num')::integer / 10000,
		quorum._take_inventory(former.items, has_reloaded), NULL, NULL)::quorum._inventory;
	own.checksum := hashtextextended(own.items::text, own.major) | 1;	-- 0 would mean none
	IF own.checksum IS DISTINCT FROM former.checksum THEN
		news := news || own;
	END IF;

	-- Fetch the inventories whose checksum has changed, and those that could not be fetched last
	-- time.
	FOR member IN
		SELECT m.node_name, node_id, i.checksum, i.major, i.items, i.failure
		FROM quorum._members() m JOIN quorum._member_traits() USING (node_id)
		LEFT JOIN (SELECT * FROM quorum._inventory WHERE cluster_id = me.cluster_id) i USING (node_id)
		WHERE reachable AND node_id <> me.node_id AND kind <> 'witness'
			AND quorum._inventory_checksum(node_id) <> 0
			AND (quorum._inventory_checksum(node_id) IS DISTINCT FROM i.checksum
				OR i.failure IS NOT NULL)
	LOOP
		BEGIN
			news := news || ARRAY(SELECT i FROM quorum._fetch_inventory(member.node_name) answer,
				jsonb_populate_record(NULL::quorum._inventory, answer::jsonb) i
				WHERE i.node_id = member.node_id);
		EXCEPTION WHEN connection_failure THEN
			-- Keep the old items. Only the first failure is stored, so that failing_since stays.
			IF member.failure IS NULL THEN
				news := news || (member.node_id, me.cluster_id, member.checksum, member.major,
					member.items, SQLERRM, clock_timestamp())::quorum._inventory;
			END IF;
		END;
	END LOOP;

	-- The inventory of a member that is down stays, since it shows what a failover has changed.
	DELETE FROM quorum._inventory WHERE cluster_id <> me.cluster_id OR node_id NOT IN (
		SELECT node_id FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
		WHERE kind <> 'witness' AND (quorum._version_number(version) < '{1,3}') IS NOT TRUE);
	has_forgotten := FOUND;
	IF has_forgotten OR news <> '{}' THEN
		DELETE FROM quorum._inventory WHERE node_id IN (SELECT node_id FROM unnest(news));
		INSERT INTO quorum._inventory SELECT * FROM unnest(news);
		PERFORM quorum._find_drift();
	END IF;
	RETURN own.checksum;
END
$$;
REVOKE ALL ON FUNCTION quorum._compare_inventories(boolean), quorum._find_drift() FROM PUBLIC;

--
-- Differences that are intended
--

CREATE TABLE quorum._allowed_drift (
	check_name text,
	name text,
	node_name text,
	PRIMARY KEY (check_name, name, node_name)
);
REVOKE ALL ON quorum._allowed_drift FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._allowed_drift', 9);
INSERT INTO quorum._added_table VALUES ('quorum._allowed_drift', '1.3');

CREATE VIEW quorum.allowed_drift AS SELECT check_name, name, node_name FROM quorum._allowed_drift;
GRANT SELECT ON quorum.allowed_drift TO PUBLIC;
COMMENT ON VIEW quorum.allowed_drift IS 'the differences between members that are intended';
COMMENT ON COLUMN quorum.allowed_drift.check_name IS 'the check of quorum.health';
COMMENT ON COLUMN quorum.allowed_drift.name IS 'what may differ, or * for anything';
COMMENT ON COLUMN quorum.allowed_drift.node_name IS 'the member that may differ, or * for any';

-- Checks the arguments of the next functions. Returns the name as the table has it.
CREATE FUNCTION quorum._drift_key(check_name text, name text, node_name text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF num_nulls(check_name, name, node_name) > 0 THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments must not be null',
			HINT = 'Use ''*'' for any name or any member.';
	ELSIF check_name <> ALL (
		'{settings,authentication,databases,tables,tablespaces,collations,extensions}') THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('check "%s" does not compare members', check_name),
			HINT = 'Use settings, authentication, databases, tables, tablespaces, collations or '
				'extensions.';
	ELSIF current_database() <> current_setting('quorum.database')
		OR (SELECT cluster_id IS NULL FROM quorum._status()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this database is not part of a cluster',
			HINT = 'Connect to the replicated database of a member.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	RETURN CASE check_name WHEN 'settings' THEN lower(name) ELSE name END;
END
$$;

CREATE FUNCTION quorum.allow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	IF node_name <> '*' AND node_name NOT IN (SELECT m.node_name FROM quorum._members() m) THEN
		RAISE undefined_object USING MESSAGE = format('member "%s" does not exist', node_name),
			HINT = 'See quorum.members, or use ''*'' for any member.';
	END IF;
	-- A database, tablespace, collation or extension may be declared before it exists.
	IF key = '' OR key <> '*' AND (CASE check_name
			WHEN 'settings' THEN key !~ '[.]' AND key NOT IN (SELECT lower(s.name) FROM pg_settings s)
			WHEN 'tables' THEN key NOT IN (SELECT oid::regclass::text FROM pg_class
				WHERE relkind IN ('r', 'p') AND NOT relispartition)
			WHEN 'authentication' THEN key NOT IN ('pg_hba.conf', 'pg_ident.conf') END)
		AND NOT EXISTS (SELECT FROM quorum._drift d
			WHERE d.check_name = check_name AND lower(d.name) = key) THEN
		RAISE undefined_object USING
			MESSAGE = format('check "%s" compares nothing of the name "%s"', check_name, name),
			HINT = format('Use a name from quorum.%s, or ''*'' for all.',
				CASE check_name WHEN 'tables' THEN 'health' ELSE 'drift' END);
	END IF;
	INSERT INTO quorum._allowed_drift VALUES (check_name, key, node_name) ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION quorum.allow_drift(text, text, text) IS
	'declares for the whole cluster that a row of quorum.drift is intended, so that quorum.health '
	'does not warn of it. With a node_name, the other members must still agree. * stands for any '
	'name or member';

CREATE FUNCTION quorum.disallow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	DELETE FROM quorum._allowed_drift a
	WHERE (a.check_name, a.name, a.node_name) = (check_name, key, node_name);
	IF NOT FOUND THEN
		RAISE undefined_object USING MESSAGE = 'no such difference is allowed',
			HINT = 'Give the values of a row of quorum.allowed_drift.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.disallow_drift(text, text, text) IS
	'takes back the call of allow_drift() that had these arguments';

-- allow_drift() or disallow_drift() for the owner of a table. The next two functions call it as
-- a superuser.
CREATE FUNCTION quorum._declare_local(rel regclass, caller oid, is_local boolean) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	root regclass := coalesce(pg_partition_root(rel), rel);
	owner oid := (SELECT relowner FROM pg_class
		WHERE oid = root AND relkind IN ('r', 'p') AND relpersistence <> 't');
BEGIN
	IF owner IS NULL THEN
		RAISE wrong_object_type USING
			MESSAGE = format('"%s" is not a permanent or unlogged table', rel),
			HINT = 'Other relations need no declaration.';
	ELSIF NOT pg_has_role(caller, owner, 'USAGE') THEN
		RAISE insufficient_privilege USING MESSAGE = format('must be owner of table %s', root);
	ELSIF NOT is_local THEN
		DELETE FROM quorum._allowed_drift
		WHERE (check_name, name, node_name) = ('tables',
			quorum._drift_key('tables', root::text, '*'), '*');
		RETURN;
	ELSIF root IN (SELECT relid FROM quorum.replicated_table) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('table %s is replicated', root),
			HINT = 'Call quorum.remove_table() first.';
	END IF;
	INSERT INTO quorum._allowed_drift
	VALUES ('tables', quorum._drift_key('tables', root::text, '*'), '*') ON CONFLICT DO NOTHING;
END
$$;

CREATE FUNCTION quorum.declare_local(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_declare_local' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.declare_local(regclass) IS
	'declares for the whole cluster that each member is to have its own rows in the table of this '
	'name, so that quorum.health does not warn of them. For its owner';

CREATE FUNCTION quorum.undeclare_local(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_undeclare_local' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.undeclare_local(regclass) IS
	'takes back declare_local(), if it was called. For the table''s owner';

REVOKE ALL ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text), quorum._database_has_tables(oid) TO quorum_admin;

--
-- Reporting
--

-- The number of the first line that is not the same in all these texts.
CREATE FUNCTION quorum._first_different_line(texts text[]) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT number FROM unnest(texts) t, string_to_table(t, E'\n') WITH ORDINALITY l(line, number)
	GROUP BY number HAVING count(*) < cardinality(texts) OR min(line) <> max(line)
	ORDER BY number LIMIT 1
$$;

-- quorum._drift, with the administrator's exceptions. A member that is allowed to differ is exempt,
-- and the others are compared without it. A cluster with only one server for clients promises no
-- failover, so it has no drift.
--
-- Members with the same value have the same `variant`, which is the name of one of them. It lets
-- quorum.health say which members agree without showing a hidden value.
CREATE VIEW quorum._judged_drift WITH (security_barrier) AS
WITH member AS MATERIALIZED (
	SELECT node_id, node_name FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
	WHERE kind <> 'witness'
), item AS (
	SELECT d.*, m.node_name, EXISTS (
		SELECT FROM quorum._allowed_drift a
		WHERE a.check_name = d.check_name AND a.node_name IN ('*', m.node_name) AND a.name IN (
			'*', CASE d.check_name WHEN 'settings' THEN lower(d.name) ELSE d.name END)) AS is_exempt
	FROM quorum._drift d JOIN member m USING (node_id)
	WHERE d.check_name NOT IN ('tables', 'faults') AND (SELECT count(*) FROM member) > 1
)
SELECT check_name, name, major, node_name, is_public,
	CASE WHEN is_public OR CASE check_name
		WHEN 'settings' THEN pg_has_role('pg_read_all_settings', 'USAGE')
		ELSE has_function_privilege('pg_catalog.pg_hba_file_rules()', 'EXECUTE') END
	THEN value END AS value,
	min(node_name) OVER (PARTITION BY check_name, name, major, is_exempt, value) AS variant,
	CASE WHEN check_name = 'authentication'
		THEN quorum._first_different_line(array_agg(value) OVER peers) END AS first_rule,
	is_exempt OR NOT (check_name = 'databases' OR name = '(unreadable)'
		OR min(value) OVER peers <> max(value) OVER peers AND NOT bool_and(is_default) OVER peers)
	AS is_allowed
FROM item WINDOW peers AS (PARTITION BY check_name, name, major, is_exempt);
REVOKE ALL ON quorum._judged_drift FROM PUBLIC;

CREATE VIEW quorum.drift AS
SELECT check_name, name, node_name, value, is_allowed FROM quorum._judged_drift ORDER BY 1, 2, 3;
GRANT SELECT ON quorum.drift TO PUBLIC;
COMMENT ON VIEW quorum.drift IS
	'what is not replicated and not the same on all members, with a row for each member';
COMMENT ON COLUMN quorum.drift.check_name IS
	'settings, authentication, databases, tablespaces, collations or extensions';
COMMENT ON COLUMN quorum.drift.name IS
	'the setting, file, database, tablespace, collation or extension';
COMMENT ON COLUMN quorum.drift.node_name IS 'the member';
COMMENT ON COLUMN quorum.drift.value IS 'what that member has; NULL if this role may not see it';
COMMENT ON COLUMN quorum.drift.is_allowed IS
	'true if quorum.health does not warn of it, because of quorum.allow_drift()';

-- Rows of quorum.health. They are never critical, since a member that differs still serves.
CREATE VIEW quorum._drift_health AS
SELECT check_name, NULL AS node_name, 'warning' AS state,
	CASE WHEN name = '(unreadable)' THEN 'a file that this check needs cannot be read on ' || string_agg(members, ', ')
		WHEN check_name = 'databases' THEN format('database "%s" is not replicated, and has tables on %s',
			name, min(members))
		ELSE CASE check_name
				WHEN 'settings' THEN name || ' differs'
				WHEN 'tablespaces' THEN format('tablespace "%s" differs', name)
				WHEN 'authentication' THEN format('%s differs, first in rule %s',
					name, min(first_rule))
				ELSE format('the version of %s %s differs', rtrim(check_name, 's'), name) END
			|| ': ' || string_agg(shown || ' on ' || members, '; ' ORDER BY members)
	END AS detail,
	CASE WHEN name = '(unreadable)' THEN 'quorum.drift shows the error to a superuser.'
		ELSE CASE check_name
			WHEN 'settings' THEN 'Give it the same value on all members, by quorum.alter_system().'
			WHEN 'authentication' THEN 'quorum.drift shows the rules to a superuser. '
				'Give all members the same ones, and reload them.'
			WHEN 'databases' THEN 'After a failover its rows are missing or out of date. '
				'Replicate all databases with quorum.set_databases(''all''), '
				'move the tables into a schema of the replicated database, or drop them.'
			WHEN 'tablespaces' THEN 'After a failover, statements that name it can fail. '
				'Create it on each member, with the same owner, privileges and options.'
			WHEN 'collations' THEN 'Give all members the same version of the C library or ICU; '
				'then REINDEX and REFRESH VERSION.'
			ELSE 'Install the same package on all members, and run ALTER EXTENSION ... UPDATE.' END
		|| format(' If this is intended: SELECT quorum.allow_drift(%L, %L)', check_name, name)
	END AS hint
FROM (
	SELECT check_name, name, major, min(first_rule) AS first_rule,
		string_agg(node_name, ', ' ORDER BY node_name) AS members,
		CASE WHEN bool_and(is_public) THEN min(value)
			WHEN row_number() OVER (PARTITION BY check_name, name ORDER BY variant) = 1
			THEN 'one version' ELSE 'another' END AS shown
	FROM quorum._judged_drift WHERE NOT is_allowed GROUP BY check_name, name, major, variant
) v
GROUP BY check_name, name, major
UNION ALL
-- An inventory is some seconds old, so this leaves out what was designated or declared since.
SELECT 'tables', m.node_name, 'warning',
	'it has rows that are not replicated, in ' ||
		array_to_string((array_agg(name ORDER BY name))[:10], ', ') ||
		CASE WHEN count(*) > 100 THEN ', and many more tables'
			WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
	'The other members lack these rows. Replicate each table with quorum.add_table(), for which it '
		'must be logged. ' ||
		CASE WHEN bool_or(name = 'pg_largeobject')
			THEN 'Only quorum.add_database() replicates large objects. ' ELSE '' END ||
		format('If it is to stay local: SELECT quorum.declare_local(%L)', min(name))
FROM quorum._drift d JOIN quorum._members() m USING (node_id)
WHERE check_name = 'tables' AND NOT EXISTS (TABLE quorum.replicated_database)
	AND name NOT IN (SELECT format('%I.%I', schema_name, table_name) FROM quorum.replicated_table
		WHERE relid IS NOT NULL)
	AND NOT EXISTS (SELECT FROM quorum._allowed_drift a
		WHERE a.check_name = 'tables' AND a.name IN ('*', d.name)
			AND a.node_name IN ('*', m.node_name))
GROUP BY m.node_name
UNION ALL
-- A fault is no difference: it counts on a single server too, and cannot be declared as intended.
SELECT CASE WHEN name IN ('pg_hba.conf', 'rules') THEN 'authentication' ELSE 'settings' END,
	m.node_name, 'warning',
	CASE WHEN is_public THEN value ELSE 'its configuration files cannot be read' END,
	CASE name
		WHEN 'synchronous_standby_names' THEN 'Start its standbys, or remove the setting there and '
			'reload it. Members are not standbys, and a commit waits for a majority of them anyway.'
		WHEN 'pg_hba.conf' THEN 'See pg_hba_file_rules there. Correct the file, and reload it.'
		WHEN 'restart' THEN 'Restart the members one at a time, the writer last.'
		WHEN 'values' THEN 'Remove the cause there, or call quorum.alter_system() again.'
		WHEN 'rules' THEN 'Remove the cause there, or call quorum.set_hba_rules() again.'
		ELSE 'See pg_file_settings there. Correct the file, and reload it.' END
FROM quorum._drift JOIN quorum._members() m USING (node_id) WHERE check_name = 'faults'
UNION ALL
-- A restart makes a fetch fail too, so only a failure that lasts is news.
SELECT 'settings', m.node_name, 'warning', 'its configuration cannot be compared: ' || failure,
	'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there.'
FROM quorum._inventory JOIN quorum._members() m USING (node_id)
WHERE reachable AND failing_since < clock_timestamp() - interval '15 s';
GRANT SELECT ON quorum._drift_health TO PUBLIC;
