-- The extension's tables are in pg_catalog, where tools do not look for tables (README.md).

-- Each table, and the relation that has its name in schema quorum: its stand-in, or the
-- table itself.
CREATE VIEW quorum._own_table AS
SELECT c.oid::regclass AS rel, n.oid::regclass AS named, n.relname AS name
FROM pg_class c JOIN pg_class n ON n.relnamespace = 'quorum'::regnamespace AND n.relname =
	CASE c.relnamespace WHEN n.relnamespace THEN c.relname ELSE substr(c.relname, 11)::name END
WHERE c.relkind = 'r' AND (c.relnamespace = 'quorum'::regnamespace
	OR c.relnamespace = 'pg_catalog'::regnamespace AND c.relname ^@ 'pg_quorum_');
REVOKE ALL ON quorum._own_table FROM PUBLIC;

-- The tables whose rows the members compare (src/compare/25_own_tables.sql). Server-local.
CREATE TABLE quorum._compared_table (
	name name PRIMARY KEY,
	content text NOT NULL,	-- an expression for what counts of a row; NULL leaves the row out
	is_in_all_databases boolean NOT NULL DEFAULT false
);
REVOKE ALL ON quorum._compared_table FROM PUBLIC;

-- Lets each table exchange its name with its stand-in, and moves the table to pg_catalog or back.
--
-- ALTER TABLE would wait for every transaction that uses the table, also for a prepared one. No
-- such transaction depends on the names, so we change them in the catalogs, without a lock.
CREATE FUNCTION quorum._place_tables(in_catalog boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	own constant oid := 'quorum'::regnamespace;
	target constant oid := CASE WHEN in_catalog THEN 'pg_catalog'::regnamespace ELSE own END;
	r record;
BEGIN
	FOR r IN
		WITH pair AS MATERIALIZED (
			SELECT rel::oid, v.oid AS stand_in FROM quorum._own_table o
			JOIN pg_class v ON v.relnamespace = own AND v.relkind = 'v'
				AND v.relname = CASE WHEN in_catalog THEN 'pg_quorum_' || o.name ELSE o.name END
			WHERE (rel = named) = in_catalog
		)
		SELECT c.oid, c.reltype, t.typarray, other.relname,
			other_array.typname AS array_name, schema
		FROM pair, LATERAL (VALUES (rel, stand_in, target),
			(stand_in, rel, own)) m (this, that, schema)
		JOIN pg_class c ON c.oid = this JOIN pg_type t ON t.oid = c.reltype
		JOIN pg_class other ON other.oid = that
		JOIN pg_type other_type ON other_type.oid = other.reltype
		JOIN pg_type other_array ON other_array.oid = other_type.typarray
		ORDER BY other.relname ^@ 'pg_quorum_' DESC		-- frees the short name first
	LOOP
		UPDATE pg_class SET relname = r.relname, relnamespace = r.schema WHERE oid = r.oid;
		UPDATE pg_type SET typname = r.relname, typnamespace = r.schema WHERE oid = r.reltype;
		UPDATE pg_type SET typname = r.array_name, typnamespace = r.schema WHERE oid = r.typarray;

		WITH moved AS (
			UPDATE pg_class SET relnamespace = r.schema, relname = CASE WHEN in_catalog
				THEN 'pg_quorum_' || relname ELSE regexp_replace(relname, '^pg_quorum_', '') END
			WHERE oid = ANY (ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = r.oid))
			RETURNING oid, relname
		)
		UPDATE pg_constraint SET connamespace = r.schema,
			conname = coalesce((SELECT relname FROM moved WHERE moved.oid = conindid), conname)
		WHERE conrelid = r.oid;
	END LOOP;

	-- The names of the row types have changed their meaning, so other sessions must compile our
	-- functions again.
	UPDATE pg_proc SET prosrc = prosrc
	WHERE pronamespace = own AND prolang = (SELECT oid FROM pg_language WHERE lanname = 'plpgsql');
END
$$;
REVOKE ALL ON FUNCTION quorum._place_tables(boolean) FROM PUBLIC;
