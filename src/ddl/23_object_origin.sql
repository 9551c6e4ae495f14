-- Which objects are the cluster's (object_origin.c)

-- An object without a row was made by the log. For roles it is the other way round, since
-- sessions of other databases create them, too. Server-local.
--
--	local	made on this server alone, or there before it joined
--	founder	there before create_cluster(); the cluster's if its table, schema or database is replicated
--	unknown	made under version 1.0
--	cluster	a role that the log has made
--	witness	a role of a witness that does not follow the cluster's role of its name
--
-- The OID follows a rename, the name a pg_upgrade.
CREATE TABLE quorum._object_origin (
	classid oid,
	objid oid,
	name text,
	origin text NOT NULL,
	PRIMARY KEY (classid, objid)
);
REVOKE ALL ON quorum._object_origin FROM PUBLIC;
GRANT SELECT ON quorum._object_origin TO quorum_admin;
INSERT INTO quorum._local_table VALUES ('quorum._object_origin');

-- A null origin removes the row. What is named as the cluster's must not outlive its role.
CREATE FUNCTION quorum._set_origins(classids oid[], objids oid[], origins text[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off AS $$
	DELETE FROM quorum._object_origin WHERE (classid, objid) IN (SELECT * FROM unnest(classids, objids));
	INSERT INTO quorum._object_origin
	SELECT DISTINCT classid, objid, CASE WHEN origin <> 'cluster' THEN quorum._object_name(classid, objid) END, origin
	FROM unnest(classids, objids, origins) u(classid, objid, origin) WHERE origin IS NOT NULL;
$$;

-- For all objects that have no row.
CREATE FUNCTION quorum._add_origins(origin text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' AS $$
	SELECT quorum._set_origins(array_agg(classid), array_agg(objid), array_agg(origin))
	FROM (SELECT classid, objid FROM quorum._catalog_objects()
		WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	WHERE (classid, objid) NOT IN (SELECT classid, objid FROM quorum._object_origin)
$$;
