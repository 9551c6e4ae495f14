-- Schema public in a join or a rebuild
--
-- A dump assumes that the schema public of initdb exists under that name, on the source and here.

-- On the source: the name that this schema has now, if it is another one and all roles may use it.
CREATE FUNCTION quorum._former_public() RETURNS name
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT nspname FROM pg_namespace, aclexplode(nspacl)
	WHERE oid = 2200 AND nspname <> 'public'
		AND (grantee, grantor, privilege_type) = (0, nspowner, 'USAGE')
$$;

-- In the last transaction. The dump lacks the privilege that initdb has granted. And if the source
-- has no schema public, ours would make a later CREATE SCHEMA fail, so it goes unless it is in use.
CREATE FUNCTION quorum._match_public(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	former text := source ->> 'former_public';
BEGIN
	IF former IN (SELECT nspname FROM pg_namespace) THEN
		EXECUTE format('GRANT USAGE ON SCHEMA %I TO PUBLIC', former);
	END IF;
	IF to_regnamespace('public') IS NOT NULL AND EXISTS (TABLE quorum.replicated_database)
		AND NOT EXISTS (SELECT FROM json_to_recordset(source -> 'objects') o(object text)
			WHERE object = 'schema public')
	THEN
		BEGIN
			DROP SCHEMA public;
			DELETE FROM quorum._object_origin WHERE name = 'schema public';
		EXCEPTION WHEN dependent_objects_still_exist THEN
			NULL;
		END;
	END IF;
END
$$;
