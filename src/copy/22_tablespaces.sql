-- Tablespaces in a join or a rebuild
--
-- Each server's administrator creates them. But their owners and privileges come from the source,
-- since a server lacks those roles until it has joined.

-- On the source: for each tablespace, the statements that give it its owner and privileges.
CREATE FUNCTION quorum._tablespace_privileges() RETURNS jsonb
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_object_agg(spcname, concat(
		CASE WHEN spcowner <> 10
			THEN format('ALTER TABLESPACE %I OWNER TO %s;', spcname, spcowner::regrole) END,
		(SELECT string_agg(format('GRANT CREATE ON TABLESPACE %I TO %s%s;', spcname,
			coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'),
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), '')
		FROM aclexplode(nullif(spcacl, '{}')) WHERE grantee <> spcowner)))
	FROM pg_tablespace
$$;

-- In the last transaction of the home database.
CREATE FUNCTION quorum._match_tablespaces(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	statements text := (SELECT string_agg(source -> 'tablespaces' ->> spcname, '')
		FROM pg_tablespace);
BEGIN
	IF statements <> '' AND current_database() = current_setting('quorum.database') THEN
		EXECUTE statements;
	END IF;
END
$$;
