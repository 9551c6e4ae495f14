-- Settings and rules of pg_hba.conf for all members (README.md)

-- Only log entries write this table. The rules are the lines of the row named pg_hba.conf.
CREATE TABLE quorum._setting (
	name text PRIMARY KEY,			-- in lower case
	value text,						-- NULL: it was reset, which a member that is down has yet to do
	changed timestamptz NOT NULL,
	is_public boolean NOT NULL		-- every role may see the value
);
REVOKE ALL ON quorum._setting FROM PUBLIC;
ALTER TABLE quorum._setting ENABLE ROW LEVEL SECURITY;	-- against pg_read_all_data
INSERT INTO quorum._added_table VALUES ('quorum._setting', '1.4');

-- Which change of each setting this member has written into its files, or why not. Server-local.
CREATE TABLE quorum._taken_setting (
	name text PRIMARY KEY,
	node_id bigint NOT NULL,		-- a clone has its source's rows, but may have other files
	major integer NOT NULL,			-- so has a server after pg_upgrade
	changed timestamptz NOT NULL,
	refusal text					-- it quotes no value, since every role sees it in quorum.health
);
REVOKE ALL ON quorum._taken_setting FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._taken_setting');

CREATE FUNCTION quorum._alter_system(statement text, is_trial boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_alter_system' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._write_hba(contents bytea, is_trial boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_write_hba' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

--
-- This member's files
--

-- The elements of a list whose elements ALTER SYSTEM quotes, or else the value by itself.
-- PostgreSQL shows that flag nowhere, so pg_dump has these names too.
CREATE FUNCTION quorum._setting_elements(name text, value text) RETURNS text[]
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN name !~ '^(search_path|temp_tablespaces|\w+_libraries)$' OR btrim(value) = ''
		THEN ARRAY[value]
		ELSE ARRAY(
			SELECT CASE WHEN part[1] IS NOT NULL THEN replace(part[1], '""', '"')
				WHEN name ~ '_libraries$' THEN rtrim(part[2])
				ELSE lower(rtrim(part[2]) COLLATE "C") END COLLATE "default"
			FROM regexp_matches(value, '\s*(?:"((?:[^"]|"")*)"\s*|([^",\s][^,]*))(?:,|$)',
				'g') part) END
$$;

CREATE FUNCTION quorum._alter_system_statement(name text, value text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN value IS NULL THEN format('ALTER SYSTEM RESET %I', name)
		ELSE format('ALTER SYSTEM SET %I = %s', name, (
			SELECT string_agg(quote_literal(e), ', ')
			FROM unnest(quorum._setting_elements(name, value)) e))
	END
$$;

CREATE FUNCTION quorum._has_library(library text, is_plugin boolean) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (
		SELECT FROM pg_config, unnest('{"",.so}'::text[]) suffix,
			unnest(CASE WHEN library ~ '/' THEN ARRAY[library]
				WHEN is_plugin THEN ARRAY['$libdir/plugins/' || library]
				ELSE ARRAY(SELECT folder || '/' || library FROM string_to_table(
					current_setting('dynamic_library_path'), ':') folder) END) path
		WHERE name = 'PKGLIBDIR'
			AND NOT (pg_stat_file(replace(path, '$libdir', setting) || suffix, true)).isdir)
$$;

-- Why this server cannot take the value, or NULL. ALTER SYSTEM itself would accept a missing
-- library or certificate, which fails every login or the next start. The first call also makes a
-- name with a dot known to this process, as ALTER SYSTEM requires before PostgreSQL 17.
CREATE FUNCTION quorum._setting_refusal(name text, value text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
	SELECT CASE WHEN value IS NULL AND name !~ '[.]' THEN NULL
		WHEN quorum._is_valid_at_start(name, coalesce(value, '')) IS NOT TRUE
			AND value IS NOT NULL OR value ~ '\n' THEN 'the value is invalid there'
		WHEN value IS NULL THEN NULL
		WHEN name ~ '^\w+_preload_libraries$' AND EXISTS (
			SELECT FROM unnest(quorum._setting_elements(name, value)) library
			WHERE NOT quorum._has_library(library, name ^@ 'local'))
			THEN 'a library is missing there'
		-- PostgreSQL compares these with other settings only when it starts, and then stops.
		WHEN name = 'wal_level' AND lower(value) = 'minimal' AND
			(current_setting('max_wal_senders') <> '0' OR current_setting('archive_mode') <> 'off')
			THEN 'max_wal_senders or archive_mode needs more there'
		WHEN name = 'wal_level' AND lower(value) <> 'logical' AND EXISTS (
			SELECT FROM pg_replication_slots WHERE slot_type = 'logical')
			THEN 'a logical replication slot needs more there'
		WHEN name = 'max_connections' AND value ~ '^\s*\d+\s*$' THEN (
			SELECT 'the reserved connections need more there' FROM pg_settings s
			WHERE s.name ~ 'reserved_connections$' HAVING sum(setting::integer) >= value::integer)
		WHEN name = 'ssl' THEN (
			SELECT format('the file of %s is missing there', min(file))
			FROM unnest('{ssl_cert_file,ssl_key_file}'::text[]) file
			WHERE value::boolean AND (pg_stat_file(current_setting(file), true)).isdir IS NOT FALSE
			HAVING count(*) > 0)
	END
$$;

-- A value among the server's arguments overrides all files.
CREATE FUNCTION quorum._is_argument(name text) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT name IN (SELECT replace(lower(word[1]), '-', '_') FROM regexp_matches(
		encode(pg_read_binary_file('postmaster.opts'), 'escape'),
		'"(?:--|-c)?([\w.][\w.-]*)=', 'g') word)
$$;

-- pg_hba.conf with these rules in its marked block; NULL if it has them. The file can have any
-- bytes, so it is handled in the escape format.
CREATE FUNCTION quorum._hba_with(rules text) RETURNS bytea
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT decode(nullif(CASE WHEN part IS NOT NULL THEN part[1] || block || part[2]
		WHEN block = '' OR file ~ '(^|\n)$' THEN file || block
		ELSE file || E'\n' || block END, file), 'escape')
	FROM encode(pg_read_binary_file(current_setting('hba_file')), 'escape') file,
		regexp_match(file, '^(.*\n|)# BEGIN pg_quorum\M.*\n# END pg_quorum[^\n]*\n?(.*)$') part,
		coalesce(E'# BEGIN pg_quorum: quorum.set_hba_rules() replaces this block\n' ||
			encode(textsend(rules), 'escape') || E'\n# END pg_quorum\n', '') block
$$;

-- _write_hba() calls it while pg_hba_file_rules reads the draft.
CREATE FUNCTION quorum._require_valid_hba() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	draft text := current_setting('hba_file');
	bad record;
BEGIN
	-- From PostgreSQL 16 on, a rule can be in an included file.
	FOR bad IN SELECT line_number, error, nullif(to_jsonb(r) ->> 'file_name', draft) AS included
		FROM pg_hba_file_rules() r WHERE type IS NULL
	LOOP
		RAISE config_file_error USING MESSAGE = 'pg_hba.conf would have an invalid rule',
			DETAIL = format('Line %s: %s', coalesce(bad.line_number || ' of ' || bad.included, (
				SELECT bad.line_number - min(number) || ' of the shared rules'
				FROM string_to_table(encode(pg_read_binary_file(draft), 'escape'), E'\n')
					WITH ORDINALITY l(line, number)
				WHERE line ~ '^# (BEGIN|END) pg_quorum'
				HAVING bad.line_number BETWEEN min(number) AND max(number)),
				bad.line_number || ' of the file'), coalesce(bad.error, 'invalid')),
			HINT = 'Correct the rule.';
	END LOOP;
END
$$;

-- Has this member applied that entry, or does it within the time?
CREATE FUNCTION quorum._applies_within(entry bigint, patience interval) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	deadline timestamptz := clock_timestamp() + patience;
BEGIN
	WHILE (SELECT applied_index < entry FROM quorum._status()) LOOP
		IF clock_timestamp() > deadline THEN
			RETURN false;
		END IF;
		PERFORM pg_sleep(0.005);
	END LOOP;
	RETURN true;
END
$$;

-- The settings that this member has yet to write. It writes each change of a setting once, so that
-- an administrator can override a value locally. The block of rules is always kept as it should be.
CREATE VIEW quorum._due_setting AS
SELECT s.name, s.value, s.changed, me.node_id, server.major, t.refusal, is_new
FROM quorum._status() me, quorum._setting s LEFT JOIN quorum._taken_setting t USING (name),
	(SELECT current_setting('server_version_num')::integer / 10000) server(major),
	LATERAL (SELECT (t.node_id, t.major, t.changed)
		IS DISTINCT FROM (me.node_id, server.major, s.changed)) change(is_new)
WHERE is_new OR t.refusal IS NOT NULL OR s.name = 'pg_hba.conf' AND s.value IS NOT NULL;
REVOKE ALL ON quorum._due_setting FROM PUBLIC;

-- Writes what is due, and reloads. The maintenance worker calls it in each round, and a member that
-- has made a change calls it at once. Returns the refusals by name; NULL if `entry` is not applied.
CREATE FUNCTION quorum._follow_settings(entry bigint) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s record;
	why text;
	hba bytea;
	has_written boolean := false;
BEGIN
	IF NOT quorum._applies_within(entry, '2 s') THEN
		RETURN NULL;
	ELSIF NOT EXISTS (TABLE quorum._due_setting) THEN
		RETURN '{}';
	END IF;
	-- Without it, one process could write an old value over the new one of another.
	LOCK quorum._taken_setting IN SHARE UPDATE EXCLUSIVE MODE;
	FOR s IN TABLE quorum._due_setting LOOP
		BEGIN
			why := NULL;
			IF s.name = 'pg_hba.conf' THEN
				hba := quorum._hba_with(s.value);
				PERFORM quorum._write_hba(hba, false);
				has_written := has_written OR hba IS NOT NULL;
			ELSE
				why := CASE WHEN s.value IS NOT NULL AND quorum._is_argument(s.name)
					THEN 'it is among the arguments of that server'
					ELSE quorum._setting_refusal(s.name, s.value) END;
				IF why IS NULL THEN
					PERFORM quorum._alter_system(
						quorum._alter_system_statement(s.name, s.value), false);
					has_written := true;
				END IF;
			END IF;
		EXCEPTION WHEN OTHERS THEN
			GET STACKED DIAGNOSTICS why := PG_EXCEPTION_DETAIL;
			IF s.is_new THEN
				RAISE LOG 'pg_quorum: could not take the cluster''s %: %', s.name, SQLERRM
					USING DETAIL = why;
			END IF;
			why := 'its server log says why';
		END;
		IF s.is_new OR why IS DISTINCT FROM s.refusal THEN
			DELETE FROM quorum._taken_setting WHERE name = s.name;
			INSERT INTO quorum._taken_setting VALUES (s.name, s.node_id, s.major, s.changed, why);
		END IF;
	END LOOP;
	PERFORM pg_reload_conf() WHERE has_written;
	RETURN (SELECT coalesce(jsonb_object_agg(name, refusal), '{}') FROM quorum._taken_setting);
END
$$;

-- Faults for this member's inventory, which quorum.health shows on all members.
CREATE FUNCTION quorum._untaken_settings(items quorum._inventory_item[],
	OUT name text, OUT value text)
RETURNS SETOF record LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE t.name WHEN 'pg_hba.conf' THEN 'rules' ELSE 'values' END,
		'it cannot take the cluster''s ' ||
			string_agg(format('%s (%s)', t.name, refusal), ', ' ORDER BY t.name)
	FROM quorum._taken_setting t JOIN quorum._setting USING (name, changed)
	WHERE refusal IS NOT NULL GROUP BY 1
	UNION ALL
	SELECT 'restart', 'it needs a restart for ' || string_agg(i.name, ', ' ORDER BY i.name)
	FROM unnest(items) i JOIN quorum._setting s ON s.name = lower(i.name)
	WHERE check_name = 'settings' AND i.value ~ ' after a restart[)]$' HAVING count(*) > 0
$$;

--
-- Changing them
--

-- The log's command. A witness takes no settings, and keeps only the history.
CREATE FUNCTION quorum._store_setting(key text, new_value text, is_public boolean, facts jsonb)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._setting WHERE name = key;
	INSERT INTO quorum._setting SELECT key, new_value, (facts ->> 'started')::timestamptz, is_public
	WHERE 'witness' <> ALL (quorum._states());
	SELECT quorum._note_event(facts || jsonb_build_object('event', 'setting',
		'detail', key || CASE WHEN new_value IS NULL THEN ' is reset'
			WHEN is_public THEN ' = ' || new_value ELSE ' is changed' END,
		'public_detail', CASE WHEN key ~ '^(quorum[.]|pg_hba[.]conf$|\w+$)' THEN key
			ELSE 'a setting' END || ' is changed'));
$$;

CREATE FUNCTION quorum._require_place_to_manage(what text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF current_database() <> current_setting('quorum.database')
		OR (SELECT cluster_id IS NULL FROM quorum._status()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this database is not part of a cluster',
			HINT = 'Connect to the replicated database of a member.';
	END IF;
	PERFORM quorum._refuse_on_witness(), quorum.require_version('1.4', what);
END
$$;

-- Puts a change into the log, and has each member take it now, to tell the caller how that went.
CREATE FUNCTION quorum._spread_setting(key text, value text, is_public boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	query text := format('SELECT quorum._follow_settings(%s)', quorum._submit_command(
		format('SELECT quorum._store_setting(%L, %L, %L, %L)', key, value, is_public,
			quorum._requested_here())));
	member record;
	refusals jsonb;
BEGIN
	FOR member IN SELECT * FROM quorum.members WHERE kind <> 'witness' ORDER BY node_name LOOP
		BEGIN
			refusals := CASE WHEN member.node_name = current_setting('quorum.node_name')
					THEN quorum._ask_member(NULL, query)
				WHEN member.reachable THEN quorum._ask_briefly(member.node_name, query) END;
		EXCEPTION WHEN OTHERS THEN
			refusals := NULL;
		END;
		IF refusals IS NULL THEN
			RAISE WARNING 'member "%" has not confirmed the change', member.node_name
				USING HINT = 'It takes the change by itself when it has applied the log.';
		ELSIF refusals ->> key IS NOT NULL THEN
			RAISE WARNING 'member "%" cannot take %: %', member.node_name, key, refusals ->> key
				USING HINT = 'It keeps what it has, and tries again. See quorum.health.';
		END IF;
	END LOOP;
END
$$;

CREATE FUNCTION quorum.alter_system(name text, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lc_messages = 'C' AS $$
DECLARE
	key text := lower(name);
	s pg_settings := (SELECT p FROM pg_settings p WHERE lower(p.name) = key);
	refusal text;
BEGIN
	PERFORM quorum._require_place_to_manage('a setting for all members');
	IF key IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of setting must not be null';
	ELSIF s.name IS NULL AND (key !~ '^[a-z_][\w$]*([.][a-z_][\w$]*)+$' OR length(key) > 63
		OR key ^@ 'quorum.' OR key = 'pg_hba.conf') THEN
		RAISE undefined_object USING
			MESSAGE = format('unrecognized configuration parameter "%s"', name),
			HINT = 'See pg_settings.';
	-- Members may differ in what they log, but they need not.
	ELSIF key = 'quorum.database' OR quorum._rightly_differs(key, s.category, s.short_desc)
		AND coalesce(s.category, '') !~ '(When|What) to Log|^Statistics' THEN
		RAISE feature_not_supported USING
			MESSAGE = format('parameter "%s" cannot be set for all members', key),
			DETAIL = 'Each server has its own value.', HINT = 'Use ALTER SYSTEM on each member.';
	END IF;
	refusal := quorum._setting_refusal(key, value);
	IF refusal IS NOT NULL THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('invalid value for parameter "%s"', key),
			DETAIL = format('Member "%s" cannot take it: %s.',
				current_setting('quorum.node_name'), refusal),
			HINT = coalesce(CASE key WHEN 'ssl' THEN 'For "on", install a certificate first.' END,
				'Available values: ' || array_to_string(s.enumvals, ', ') || '.',
				'The range is ' || s.min_val || ' to ' || s.max_val ||
					coalesce(', in ' || s.unit, '') || '.',
				'Give the value as postgresql.conf has it, without quotes. NULL resets it.');
	END IF;
	PERFORM quorum._alter_system(quorum._alter_system_statement(key, value), true);
	PERFORM quorum._spread_setting(key, value, (key !~ '[.]' OR key ^@ 'quorum.') AND EXISTS (
		SELECT FROM quorum._loaded_settings() l
		WHERE l.key = lower(alter_system.name) AND flags !~ 's'));
	IF s.context = 'postmaster' THEN
		RAISE NOTICE 'parameter "%" changes when a member is restarted', key
			USING HINT = 'Restart them one at a time. quorum.health names those that are left.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.alter_system(text, text) IS
	'sets a value on all members; NULL resets it. No rollback undoes that';

CREATE FUNCTION quorum.set_hba_rules(rules text[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	lines text := nullif(array_to_string(rules, E'\n'), '');
BEGIN
	PERFORM quorum._require_place_to_manage('a rule for all members');
	IF rules IS NULL OR EXISTS (SELECT FROM unnest(rules) rule
		WHERE rule IS NULL OR rule ~ '[\n\r]|\\$|^# (BEGIN|END) pg_quorum') THEN
		RAISE invalid_parameter_value USING
			MESSAGE = 'each rule must be one whole line of pg_hba.conf',
			HINT = 'An empty array removes all rules.';
	END IF;
	PERFORM quorum._write_hba(quorum._hba_with(lines), true);
	PERFORM quorum._spread_setting('pg_hba.conf', lines, false);
END
$$;
COMMENT ON FUNCTION quorum.set_hba_rules(text[]) IS
	'replaces the lines that all members add to pg_hba.conf';

REVOKE ALL ON FUNCTION quorum.alter_system(text, text), quorum.set_hba_rules(text[]),
	quorum._spread_setting(text, text, boolean), quorum._store_setting(text, text, boolean, jsonb),
	quorum._follow_settings(bigint) FROM PUBLIC;

-- The same roles see a value as in quorum.drift, and none sees a secret.
CREATE VIEW quorum.settings AS
SELECT name, CASE WHEN quorum._is_secret_setting(name) THEN NULL
	WHEN is_public OR CASE name
		WHEN 'pg_hba.conf' THEN has_function_privilege('pg_catalog.pg_hba_file_rules()', 'EXECUTE')
		ELSE pg_has_role('pg_read_all_settings', 'USAGE') END THEN value END AS value
FROM quorum._setting WHERE value IS NOT NULL ORDER BY name;
GRANT SELECT ON quorum.settings TO PUBLIC;
COMMENT ON VIEW quorum.settings IS 'what is set for all members';
COMMENT ON COLUMN quorum.settings.name IS 'a setting, or pg_hba.conf';
COMMENT ON COLUMN quorum.settings.value IS 'NULL if confidential';
