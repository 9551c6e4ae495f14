-- Tables and schemas that their owner makes replicated (designation.h)

-- What must be the same on all members, a line for each item. Without a table's name, it is about
-- the schema. A member skips a constraint or an index that fails on its local rows, also on those
-- of a partition.
CREATE FUNCTION quorum._designated_lines(schema_name text, table_name text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH tree AS (
		SELECT c.oid, c.relowner FROM pg_namespace n JOIN pg_class r ON r.relnamespace = n.oid,
			LATERAL (SELECT r.oid UNION SELECT relid FROM pg_partition_tree(r.oid)) p
		JOIN pg_class c USING (oid)
		WHERE (n.nspname, r.relname) = (schema_name::name, table_name::name)
	)
	SELECT string_agg(line || E'\n', '' ORDER BY kind, replace(line, '"', '') COLLATE "C") FROM (
		SELECT 0, 'owner ' || pg_get_userbyid(nspowner) FROM pg_namespace
		WHERE nspname = schema_name AND table_name = ''
		UNION ALL
		SELECT 1, format('table %s of owner %s', oid::regclass, pg_get_userbyid(relowner)) FROM tree
		UNION ALL
		SELECT 2, format('constraint %s of %s, %s', conname, conrelid::regclass,
			pg_get_constraintdef(k.oid))
		FROM tree JOIN pg_constraint k ON conrelid = tree.oid
		WHERE contype IN ('p', 'u', 'x', 'f', 'c') AND conparentid = 0
		UNION ALL
		SELECT 3, pg_get_indexdef(indexrelid) FROM tree JOIN pg_index ON indrelid = tree.oid
		WHERE indisvalid OR indisunique
	) item(kind, line)
$$;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._confirm_designation(schema_name text, table_name text, lines text)
RETURNS void
AS 'MODULE_PATHNAME', 'quorum_confirm_designation' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
