-- The causes of a table sync's failures, and when it stops for one

--
-- Statements of the dump that fail (tablesync_schema.c)
--
-- Such a statement is skipped, unless a replicated table needs it. So the error that ends an
-- attempt is often only a consequence, and we report the cause in its place.
--

-- The statements that have failed since the schema was begun. Each has the first error that has
-- led to its failure, which may be its own. Server-local.
CREATE TABLE quorum._skipped_statement (
	number integer NOT NULL,
	object text NOT NULL,
	cause_object text NOT NULL,
	cause_code text NOT NULL,
	cause_message text NOT NULL
);
REVOKE ALL ON quorum._skipped_statement FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._skipped_statement');

-- Has a row while a join or a rebuild creates the schema, with the source's quorum._stubs().
-- Server-local.
CREATE TABLE quorum._new_schema (stubs jsonb);
REVOKE ALL ON quorum._new_schema FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._new_schema');

CREATE FUNCTION quorum._begin_schema(source json) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._skipped_statement;
	DELETE FROM quorum._new_schema;
	INSERT INTO quorum._new_schema VALUES ((source -> 'stubs')::jsonb);
$$;

-- A statement of pg_dump without the comment before it.
CREATE FUNCTION quorum._bare_statement(statement text) RETURNS text
LANGUAGE sql IMMUTABLE RETURN regexp_replace(statement, '^(\s|--[^\n]*\n)*', '');

-- What such a statement creates or changes: a kind and a name, as far as its beginning tells. A
-- unique index goes by its table.
CREATE FUNCTION quorum._statement_object(statement text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN m[1] = 'INDEX'
		THEN format('index %s.%s', split_part(m[3], '"', 2), btrim(m[2], '"'))
		WHEN m[1] = 'UNIQUE INDEX' THEN 'an index of ' || replace(m[3], '"', '')
		ELSE coalesce(lower(regexp_replace(m[1], ' (IF NOT EXISTS|ONLY)$', '')) || ' ' ||
			replace(m[2], '"', ''),
			left(split_part(quorum._bare_statement(statement), E'\n', 1), 60)) END
	FROM regexp_match(quorum._bare_statement(statement),
		'^(?:CREATE OR REPLACE|CREATE|ALTER) ([A-Z ]+) '
		'((?:"[^"]*"[.]?)+)(?: ON (?:ONLY )?((?:"[^"]*"[.]?)+))?') m
$$;

-- A view or a function can name itself once it exists, so the one statement of a dump cannot
-- create it. For each that may do so, this has statements that create it without its definition.
--
-- In PostgreSQL 15 the query of every view names the view twice. A function of the same name may
-- exist already, or its types may not exist yet.
CREATE FUNCTION quorum._stubs() RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_object_agg(object, stub) FROM (
		SELECT replace(format('view %s.%s', nspname, relname), '"', ''),
			format('CREATE VIEW %I.%I AS SELECT %s', nspname, relname, (
				SELECT string_agg(format('NULL::%s%s AS %I', format_type(atttypid, atttypmod),
					' COLLATE ' || nullif(attcollation, 0)::regcollation, attname), ', '
					ORDER BY attnum)
				FROM pg_attribute WHERE attrelid = c.oid))
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		JOIN pg_rewrite r ON ev_class = c.oid AND ev_type = '1'
		WHERE relkind = 'v' AND c.oid >= 16384 AND nspname !~ '^(pg_|quorum$)' AND (
			cardinality(string_to_array(ev_action::text, format(':relid %s ', c.oid))) >
				CASE WHEN current_setting('server_version_num')::integer < 160000 THEN 3 ELSE 1 END
			OR strpos(ev_action::text, format(':consttype %s ', 'regclass'::regtype::oid)) > 0
			OR EXISTS (SELECT FROM pg_depend JOIN pg_type t ON t.oid = refobjid
				WHERE (classid, objid, refclassid) = (r.tableoid, r.oid, t.tableoid)
					AND reltype IN (t.oid, typelem)))
		UNION ALL
		SELECT replace(format('%s %s.%s', kind, nspname, proname), '"', ''),
			string_agg(format('DO %L', format(
				'BEGIN CREATE %s %I.%I(%s) %s LANGUAGE sql AS ''''; EXCEPTION WHEN OTHERS THEN END',
				kind, nspname, proname, pg_get_function_arguments(p.oid),
				'RETURNS ' || pg_get_function_result(p.oid))), '; ')
		FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace,
			LATERAL (SELECT CASE prokind WHEN 'p' THEN 'procedure' ELSE 'function' END) k(kind)
		WHERE p.oid >= 16384 AND prosqlbody IS NOT NULL AND EXISTS (SELECT FROM pg_depend
			WHERE (classid, objid, refclassid, refobjid) = (p.tableoid, p.oid, p.tableoid, p.oid))
		GROUP BY kind, nspname, proname
	) s(object, stub)
$$;

-- Another way to get what a statement has failed to create, or NULL. An extension may need a
-- setting that tablesync_lift_limits() has reset.
CREATE FUNCTION quorum._second_try(statement text) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN object ^@ 'extension ' THEN (
			SELECT string_agg(format('SET LOCAL %I TO DEFAULT;', name), '') FROM pg_settings
			WHERE context = 'superuser' AND source = 'session' AND name ~ '[.]'
				AND NOT name ^@ 'quorum.' AND setting <> reset_val) || bare
		WHEN bare ^@ 'CREATE ' THEN (SELECT stubs ->> object FROM quorum._new_schema) || '; ' ||
			regexp_replace(bare, '^CREATE (OR REPLACE )?', 'CREATE OR REPLACE ') END
	FROM quorum._statement_object(statement) object, quorum._bare_statement(statement) bare
$$;

-- Notes a statement that has failed with that error. If it is needed, raises the error's cause.
-- The objects of an extension have any names, so a skipped extension may explain whatever
-- is missing.
CREATE FUNCTION quorum._statement_failed(statement text, code text, message text, detail text,
	is_needed boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	own text := quorum._statement_object(statement);
	cause record;
BEGIN
	SELECT cause_object AS object, cause_code AS code, cause_message AS message INTO cause
	FROM quorum._skipped_statement s, LATERAL (
		SELECT strpos(replace(statement, '"', ''),
			substring(s.object, ' (.*[.].*)')) > 0) n(is_named)
	WHERE code IN ('42704', '42883', '42P01', '3F000') AND (is_named OR s.object ^@ 'extension ')
	ORDER BY is_named IS NOT TRUE, number LIMIT 1;
	IF FOUND THEN
		detail := format('Therefore %s has failed: %s.', own, message);
	ELSE
		SELECT own AS object, code, message INTO cause;
	END IF;
	IF is_needed THEN
		RAISE USING ERRCODE = cause.code, TABLE = cause.object,
			MESSAGE = format('this server cannot create %s: %s', cause.object, cause.message),
			DETAIL = coalesce(nullif(detail, ''), 'A replicated table needs it.');
	END IF;
	INSERT INTO quorum._skipped_statement
	SELECT count(*), own, cause.object, cause.code, cause.message FROM quorum._skipped_statement;
END
$$;

-- The error that best explains why that object of a listing is missing, after the object that it
-- concerns. NULL if no statement has failed.
CREATE FUNCTION quorum._skip_reason(missing text) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT cause_object || ': ' || cause_message
	FROM quorum._skipped_statement, substring(object, '[^ ]*$') name
	ORDER BY CASE WHEN strpos(replace(missing, '"', ''), name) > 0 THEN length(name)
		ELSE 0 END DESC, number
	LIMIT 1
$$;

--
-- Stopping (tablesync_stop.c)
--
-- The "reason" of a failed attempt is its SQLSTATE and its object. Each attempt costs the source a
-- whole copy, so a table sync stops when a reason comes for the second time, unless that kind of
-- fault passes by itself. A reload of the configuration or a restart makes the sync go on.
--

-- The failed attempts since the last of those, with the status that each has shown. Server-local.
CREATE TABLE quorum._failed_attempt (
	loaded timestamptz NOT NULL,	-- pg_conf_load_time() of the apply worker
	number integer NOT NULL,
	code text NOT NULL,
	place text NOT NULL,
	schema_entry bigint NOT NULL,	-- the source's last schema change
	status text NOT NULL
);
REVOKE ALL ON quorum._failed_attempt FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._failed_attempt');

-- Notes a failed attempt; `object` is empty if there is none. If the sync is to stop, returns the
-- first status with that reason, and how to go on, in at most max_bytes. Otherwise returns NULL.
CREATE FUNCTION quorum._must_stop(code text, object text, status text, schema_entry bigint,
	was_new_copy boolean, max_bytes bigint) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	-- A failure without an object may be the source's own, and then the next source gets its turn.
	place text := (SELECT concat_ws(' ', quorum._join_database(),
			coalesce(nullif(object, ''), source))
		FROM quorum._join_progress());
	tail text := '. It has stopped; remove the cause, and reload the configuration';
	first text;
BEGIN
	-- Without an object, most classes describe the state of a member or of the cluster. With one,
	-- an internal error or a missing file has come from a statement, and will come again.
	-- 58000 is a failure of pg_dump for which no passing cause was found (tablesync_dump.c).
	IF NOT (CASE WHEN object = ''
		THEN left(code, 2) IN ('0A', '22', '23', '42', 'P0') OR code = '58000'
		ELSE code IN ('XX000', '58P01') OR code NOT IN ('55P03', '55006')
			AND left(code, 2) NOT IN ('08', '40', '53', '57', '58', 'XX') END)
	THEN
		RETURN NULL;
	END IF;
	DELETE FROM quorum._failed_attempt f WHERE f.loaded <> pg_conf_load_time();

	-- The fault may lie in a saved copy, so only a new copy confirms it. And a schema change at the
	-- source can spoil an attempt that runs meanwhile, so such attempts have to fail more often.
	SELECT (array_agg(f.status ORDER BY f.number))[1] INTO first FROM quorum._failed_attempt f
	WHERE (f.code, f.place) = (code, place) AND was_new_copy
	HAVING bool_or(f.schema_entry = schema_entry) OR count(*) >= 7;
	IF first IS NULL THEN
		INSERT INTO quorum._failed_attempt
		SELECT pg_conf_load_time(), count(*), code, place, schema_entry, status
		FROM quorum._failed_attempt f
		HAVING was_new_copy OR bool_or((f.code, f.place) = (code, place)) IS NOT TRUE;
		RETURN NULL;
	END IF;

	first := rtrim(first, '.');
	IF strpos(left(first, 100), object) = 0 THEN
		tail := ', at ' || left(object, 60) || tail;
	END IF;
	IF octet_length(first || tail) > max_bytes THEN
		tail := '[...]' || tail;
	END IF;
	WHILE octet_length(first || tail) > max_bytes AND first <> '' LOOP
		first := left(first, -1);
	END LOOP;
	RETURN first || tail;
END
$$;
