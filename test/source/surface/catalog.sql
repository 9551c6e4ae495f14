-- What programs can use of the extension's catalog and settings, for surface.pl.
-- Each row is a fact, and whether it must be listed. The others are what an earlier
-- release may have listed of the same thing: a function with fewer arguments, say.
SET search_path = pg_catalog;

WITH public_routine AS (
	SELECT * FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace AND proname !~ '^_'
), parameter AS (
	SELECT p.oid, coalesce(mode, 'i') IN ('o', 't') AS is_result, n,
		concat_ws(' ', CASE mode WHEN 'v' THEN 'VARIADIC' WHEN 'b' THEN 'INOUT' END, quote_ident(nullif(name, '')),
			format_type(type, NULL), 'DEFAULT ' || pg_get_function_arg_default(p.oid, n::integer)) AS text
	FROM public_routine p,
		unnest(coalesce(proallargtypes, proargtypes::oid[]), proargmodes, proargnames) WITH ORDINALITY a (type, mode, name, n)
), routine AS (
	SELECT p.*,
		ARRAY(SELECT text FROM parameter a WHERE a.oid = p.oid AND NOT is_result ORDER BY n) AS arguments,
		ARRAY(SELECT text FROM parameter a WHERE a.oid = p.oid AND is_result ORDER BY n) AS results
	FROM public_routine p
), setting AS (
	SELECT * FROM pg_settings WHERE name LIKE 'quorum.%'
)
SELECT format('%s %s(%s) returns %s%s',
		CASE prokind WHEN 'p' THEN 'procedure' WHEN 'a' THEN 'aggregate' ELSE 'function' END,
		proname, array_to_string(arguments[:a], ', '), CASE WHEN proretset THEN 'SETOF ' END,
		CASE WHEN r > 0 THEN '(' || array_to_string(results[:r], ', ') || ')' ELSE format_type(prorettype, NULL) END),
	a = cardinality(arguments) AND r = cardinality(results)
FROM routine, generate_series(cardinality(arguments) - pronargdefaults, cardinality(arguments)) a, generate_series(0, cardinality(results)) r
UNION ALL
SELECT format('column %s.%s %s, number %s', relname, attname, format_type(atttypid, atttypmod), attnum),
	-- of tables, only those that are granted to be read
	c.oid NOT IN (SELECT named FROM quorum._own_table)
		OR has_table_privilege('quorum_admin', c.oid, 'SELECT')
FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
WHERE relnamespace = 'quorum'::regnamespace AND relkind IN ('r', 'v', 'm', 'c') AND relname !~ '^_' AND attnum > 0 AND NOT attisdropped
UNION ALL
SELECT format('%s %s%s', o.type, o.identity,
		(SELECT ' returns ' || format_type(oprresult, NULL) FROM pg_operator p WHERE (p.tableoid, p.oid) = (classid, objid))), true
FROM pg_depend JOIN pg_extension e ON (e.tableoid, e.oid) = (refclassid, refobjid), pg_identify_object(classid, objid, 0) o
WHERE extname = 'pg_quorum' AND deptype = 'e' AND o.type IN ('type', 'operator', 'operator class', 'cast')
	AND o.identity !~ '^quorum\._| AS pg_catalog\.pg_quorum_'
	AND NOT EXISTS (SELECT FROM pg_type t WHERE (t.tableoid, t.oid) = (classid, objid) AND (typrelid <> 0 OR typelem <> 0))
UNION ALL
SELECT format('role %s', rolname), true FROM pg_roles WHERE rolname = 'quorum_admin'
UNION ALL
SELECT format('setting %s %s', name, fact), true
FROM setting, unnest(ARRAY[concat_ws(' in ', vartype, unit), 'context ' || context, 'from ' || min_val || ' to ' || max_val,
	CASE WHEN name NOT IN ('quorum.node_name', 'quorum.version') THEN 'default ' || quote_literal(boot_val) END]) fact
WHERE fact IS NOT NULL
UNION ALL
SELECT format('setting %s value %s', name, unnest(enumvals)), true FROM setting;
