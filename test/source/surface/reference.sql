-- The public objects with their comments, and the settings, as one JSON value for reference.pl.
SET search_path = quorum, pg_catalog;

WITH routine AS (
	SELECT proname AS name, prokind AS kind, pg_get_function_arguments(p.oid) AS arguments,
		CASE WHEN prokind <> 'p' THEN pg_get_function_result(p.oid) END AS result, obj_description(p.oid, 'pg_proc') AS comment,
		CASE WHEN has_function_privilege('public', p.oid, 'EXECUTE') THEN ''
			WHEN has_function_privilege('quorum_admin', p.oid, 'EXECUTE') THEN 'quorum_admin' ELSE 'superuser' END AS who,
		-- part of a type, operator, cast or aggregate; hlc_physical() is a cast, and meant to be called as well
		prorettype = 'trigger'::regtype OR proargnames IS NULL AND prokind = 'f' AND proname <> 'hlc_physical' AND EXISTS (
			SELECT FROM pg_depend WHERE (refclassid, refobjid) = (p.tableoid, p.oid) AND classid <> 'pg_rewrite'::regclass
				AND (classid <> p.tableoid OR objid IN (SELECT aggfnoid FROM pg_aggregate))) AS is_support
	FROM pg_proc p
	WHERE pronamespace = 'quorum'::regnamespace AND proname !~ '^_'
		-- the constructors of a range type are part of it
		AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (p.tableoid, p.oid, 'i'))
), relation AS (
	SELECT relname AS name,
		CASE WHEN c.oid IN (SELECT named FROM quorum._own_table) THEN 'r' ELSE relkind END AS kind,
		obj_description(c.oid, 'pg_class') AS comment,
		CASE WHEN has_table_privilege('public', c.oid, 'SELECT') THEN ''
			WHEN has_table_privilege('quorum_admin', c.oid, 'SELECT') THEN 'quorum_admin' ELSE 'superuser' END AS who,
		(SELECT json_agg(json_build_object('name', attname, 'type', format_type(atttypid, atttypmod),
				'comment', col_description(c.oid, attnum)) ORDER BY attnum)
			FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS columns
	FROM pg_class c WHERE relnamespace = 'quorum'::regnamespace AND relkind IN ('r', 'v', 'm') AND relname !~ '^_'
), type AS (
	SELECT typname AS name, obj_description(t.oid, 'pg_type') AS comment,
		(SELECT string_agg(amname, ', ' ORDER BY amname) FROM pg_opclass JOIN pg_am a ON a.oid = opcmethod WHERE opcintype = t.oid) AS methods
	FROM pg_type t WHERE typnamespace = 'quorum'::regnamespace AND typname !~ '^_' AND typrelid = 0
), operator AS (
	SELECT concat_ws(' ', oprleft::regtype, oprname, oprright::regtype) AS name, oprresult::regtype AS result,
		obj_description(oid, 'pg_operator') AS comment
	FROM pg_operator WHERE oprnamespace = 'quorum'::regnamespace AND oprright::regtype::text !~ '_operand$'
), conversion AS (
	SELECT castsource::regtype || ' to ' || casttarget::regtype AS name, castcontext AS context
	FROM pg_cast JOIN pg_type s ON s.oid = castsource JOIN pg_type t ON t.oid = casttarget
	WHERE 'quorum'::regnamespace IN (s.typnamespace, t.typnamespace) AND t.typrelid = 0
), setting AS (
	SELECT name, context, unit, boot_val, min_val, max_val, enumvals, concat_ws(' ', short_desc, extra_desc) AS comment
	FROM pg_settings WHERE name LIKE 'quorum.%'
)
SELECT json_build_object('function', (SELECT json_agg(x) FROM routine x), 'relation', (SELECT json_agg(x) FROM relation x),
	'type', (SELECT json_agg(x) FROM type x), 'operator', (SELECT json_agg(x) FROM operator x),
	'cast', (SELECT json_agg(x) FROM conversion x), 'setting', (SELECT json_agg(x) FROM setting x));
