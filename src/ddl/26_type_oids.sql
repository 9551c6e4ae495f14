-- Equal OIDs of types on all members (src/ddl/type_oids.h).

-- The types whose OIDs should be equal.
CREATE VIEW quorum._type_oids (schema, name, oids) AS
	SELECT nspname, t.typname, concat_ws(',', t.oid, t.typarray, coalesce(m.oid, 0), coalesce(m.typarray, 0))
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
	LEFT JOIN pg_range ON rngtypid = t.oid LEFT JOIN pg_type m ON m.oid = rngmultitypid
	WHERE t.oid >= 16384 AND (t.typtype IN ('b', 'd', 'e', 'r') AND t.typarray <> 0 OR NOT t.typisdefined)
		AND nspname !~ '^(quorum$|pg_temp_)' AND quorum._writers() = 'one';

-- For check_database(). Members that do not answer are left out.
CREATE FUNCTION quorum._check_type_oids() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (TABLE quorum._type_oids) THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT 'warning', format('type %I.%I', schema, name),
		format('has another OID on %s: a client that remembers it misreads values after a change of writer',
			string_agg(node_name, ', ' ORDER BY node_name)),
		'-- create it again, or replace those members by clones of this one'
	FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable),
			'SELECT json_agg(t) FROM quorum._type_oids t', false),
		json_populate_recordset(NULL::quorum._type_oids, answer::json) there JOIN quorum._type_oids here USING (schema, name)
	WHERE there.oids <> here.oids GROUP BY schema, name;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_type_oids() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._check_type_oids() TO quorum_admin;
