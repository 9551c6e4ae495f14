-- The objects of the database, each with a digest that is the same on all members (schema_check.c)
--
-- This file says which objects there are, what they are called and whose they are. Their
-- definitions are digested by schema_digest.c. Nothing here may depend on OIDs, settings or the
-- major version, nor on whether an object was made by its statement or restored from a dump.

-- A row for each of these objects that can be described now. The definition is empty for DEFAULT
-- NULL. In the class pg_db_role_setting, objid is a role, or 0 for all roles.
CREATE FUNCTION quorum._object_digests(classids oid[], objids oid[], omit_owners boolean[],
	OUT classid oid, OUT objid oid, OUT definition text, OUT layout text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_object_digests' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

-- For the role of quorum.copy_conninfo. The function also demands the right to read pg_authid.
REVOKE ALL ON FUNCTION quorum._object_digests(oid[], oid[], boolean[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._object_digests(oid[], oid[], boolean[]) TO quorum_admin;

-- Each major has more keywords to quote, and more types that it names without their schema.
CREATE FUNCTION quorum._object_name(classid oid, objid oid) RETURNS text
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT type || ' ' || replace(regexp_replace(identity, '"([a-z_]+)"', '\1', 'g'),
		'pg_catalog.', '')
	FROM pg_identify_object(classid, objid, 0);
END;

-- Without grantors, which a dump may change, and without MAINTAIN, which ALL includes from 17 on.
CREATE FUNCTION quorum._privilege_changes(was aclitem[], now aclitem[], OUT grantee oid,
	OUT change text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT grantee, concat_ws(' ', privilege_type, max(side), bool_or(is_grantable))
	FROM (SELECT 'revoked', * FROM aclexplode(nullif(was, '{}'))
		UNION ALL SELECT 'granted', * FROM aclexplode(nullif(now, '{}'))) p(side)
	WHERE privilege_type <> 'MAINTAIN' GROUP BY grantee, privilege_type
	HAVING count(DISTINCT side) = 1;
END;

-- One row for each object that a schema statement can create, and for some that initdb has made.
-- rel is the relation that it is, or is a part of.
CREATE FUNCTION quorum._catalog_objects(OUT classid oid, OUT objid oid, OUT namespace oid,
	OUT rel oid) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT tableoid, oid, oid, 0::oid FROM pg_namespace
	UNION ALL
	SELECT tableoid, oid, relnamespace, oid FROM pg_class
	WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND oid >= 16384
	UNION ALL
	SELECT c.tableoid, c.oid, relnamespace, coalesce(refobjid, c.oid)
	FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
	LEFT JOIN pg_depend ON classid = c.tableoid AND objid = c.oid
		AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')
	UNION ALL
	-- A partitioned index stands for those of the partitions.
	SELECT c.tableoid, c.oid, relnamespace, indrelid
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE NOT relispartition AND c.oid >= 16384
	UNION ALL
	SELECT d.tableoid, d.oid, relnamespace, adrelid
	FROM pg_attrdef d JOIN pg_class c ON c.oid = adrelid
	UNION ALL
	-- NOT NULL is a constraint only in newer majors. Inherited ones are named and validated in
	-- several ways.
	SELECT tableoid, oid, connamespace, conrelid FROM pg_constraint
	WHERE contype IN ('p', 'u', 'x', 'f', 'c') AND conrelid <> 0 AND conparentid = 0
		AND coninhcount = 0 AND oid >= 16384
	UNION ALL
	SELECT t.tableoid, t.oid, relnamespace, tgrelid
	FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid
	WHERE NOT tgisinternal AND NOT tgname ^@ '!pg_quorum'
	UNION ALL
	SELECT r.tableoid, r.oid, relnamespace, ev_class
	FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class
	WHERE rulename <> '_RETURN' AND r.oid >= 16384
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, polrelid
	FROM pg_policy p JOIN pg_class c ON c.oid = polrelid
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, prrelid
	FROM pg_publication_rel p JOIN pg_class c ON c.oid = prrelid
	UNION ALL
	SELECT tableoid, oid, typnamespace, 0::oid FROM pg_type
	WHERE oid >= 16384 AND typisdefined AND typtype <> 'm' AND typarray <> 0
		AND (typrelid = 0 OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c'))
	UNION ALL
	SELECT tableoid, oid, oprnamespace, 0::oid FROM pg_operator WHERE oid >= 16384 AND oprcode <> 0
	UNION ALL SELECT tableoid, oid, stxnamespace, stxrelid FROM pg_statistic_ext
	UNION ALL SELECT tableoid, oid, pronamespace, 0::oid FROM pg_proc WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, opcnamespace, 0::oid FROM pg_opclass WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, opfnamespace, 0::oid FROM pg_opfamily WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, collnamespace, 0::oid FROM pg_collation WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, connamespace, 0::oid FROM pg_conversion WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, cfgnamespace, 0::oid FROM pg_ts_config WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, dictnamespace, 0::oid FROM pg_ts_dict WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, prsnamespace, 0::oid FROM pg_ts_parser WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, tmplnamespace, 0::oid FROM pg_ts_template WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, pnnspid, 0::oid FROM pg_publication_namespace
	UNION ALL SELECT tableoid, oid, defaclnamespace, 0::oid FROM pg_default_acl
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_cast WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_language WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_am WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_transform
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_foreign_data_wrapper
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_foreign_server
	UNION ALL SELECT 'pg_user_mapping'::regclass::oid, umid, 0::oid, 0::oid FROM pg_user_mappings
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_event_trigger
	UNION ALL SELECT tableoid, oid, 0::oid, 0::oid FROM pg_publication
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid FROM pg_database WHERE datname = current_database()
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid FROM pg_extension
	WHERE extname NOT IN ('plpgsql', 'pg_quorum')
	UNION ALL
	-- The bootstrap superuser is listed apart. Each server has its own password for quorum_member.
	SELECT 'pg_authid'::regclass::oid, oid, 0::oid, 0::oid FROM pg_roles
	WHERE oid >= 16384 AND rolname <> 'quorum_member';
END;

-- Those of PostgreSQL, of sessions and of this extension.
CREATE FUNCTION quorum._system_namespaces() RETURNS oid[]
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT array_agg(oid) FROM pg_namespace
	WHERE nspname ^@ 'pg_' OR nspname IN ('information_schema', 'quorum');
END;

-- What members compare.
--
--	origin		cluster: every member must have it. unknown: those that have it must agree.
--				local: it is compared only if it is the cluster's on another member.
--	mark		its row in quorum._object_origin, for a table sync to pass on
--	tolerated	a difference does not fail a table sync, which cannot mend it
--	definition	the digest from schema_digest.c. layout: a digest of what only members of one
--				major can compare.
--	digest		stands in its place for a single value, such as a password. exact: likewise.
--
-- Without a definition or a digest, this member does not vote on the object now. A member of 1.3
-- reads only digest and exact from our listing, so those must have the values that it computes.
--
-- Catalogs often have no statistics to speak of, and a nested loop would take quadratic time.
CREATE FUNCTION quorum._schema_objects(OUT classid oid, OUT objid oid, OUT object text,
	OUT origin text, OUT mark text, OUT tolerated boolean, OUT definition text, OUT layout text,
	OUT digest text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp SET lock_timeout = '20ms'
SET jit = off SET work_mem = '64MB' SET max_parallel_workers_per_gather = 0
SET enable_nestloop = off
SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres
SET extra_float_digits = 1 SET bytea_output = hex
SET lc_monetary = 'C' SET quote_all_identifiers = off SET standard_conforming_strings = on
AS $$
	WITH RECURSIVE tree(rel) AS (
		SELECT relid FROM quorum.replicated_table WHERE relid IS NOT NULL
		UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = rel
	), replicated AS MATERIALIZED (
		-- The planner expects millions of rows from a recursion, and would not hash them for IN.
		SELECT DISTINCT rel FROM tree
	), stored AS MATERIALIZED (
		SELECT DISTINCT atttypid, attcollation FROM pg_attribute
		WHERE (attrelid IN (TABLE replicated)
			OR attrelid IN (SELECT indexrelid FROM pg_index WHERE indrelid IN (TABLE replicated)))
			AND attnum > 0 AND NOT attisdropped
	), of_extension AS MATERIALIZED (
		SELECT d.classid, d.objid, extname FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid
		WHERE deptype = 'e'
	), whole AS (
		SELECT CASE WHEN EXISTS (TABLE quorum.replicated_database) THEN 'cluster'
			ELSE 'local' END AS origin
	), at_home AS (
		-- The home database alone lists what all databases share.
		SELECT current_database() = current_setting('quorum.database')
	), named AS MATERIALIZED (
		-- Only older majors have the word "on" in the name of a transform.
		SELECT o.*, CASE WHEN o.classid = 'pg_transform'::regclass
				THEN replace(quorum._object_name(o.classid, o.objid), ' on language ', ' language ')
				ELSE quorum._object_name(o.classid, o.objid) END AS object,
			o.rel IN (TABLE replicated) AS is_replicated,
			o.rel IN (SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')) AS is_of_table,
			o.rel IN (SELECT e.objid FROM of_extension e
				WHERE e.classid = 'pg_class'::regclass) AS is_of_extension,
			o.classid = 'pg_type'::regclass AND o.objid IN (
				SELECT coalesce(nullif(typelem, 0), oid) FROM stored
				JOIN pg_type ON oid = atttypid) AS is_stored
		-- OFFSET keeps the other conditions from being planned once for each catalog.
		FROM (SELECT * FROM quorum._catalog_objects()
			WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
		-- An extension or a range type stands for what it has made, except for replicated tables.
		WHERE (o.classid, o.objid) NOT IN (
			SELECT e.classid, e.objid FROM of_extension e
			WHERE e.classid <> 'pg_class'::regclass OR e.objid NOT IN (TABLE replicated)
			UNION ALL
			SELECT d.classid, d.objid FROM pg_depend d
			WHERE (deptype = 'i' AND d.classid IN ('pg_proc'::regclass, 'pg_cast'::regclass))
				OR (refclassid = 'pg_type'::regclass AND refobjid IN (
					SELECT t.oid FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
					WHERE nspname ^@ 'pg_temp_')))
	), digested AS MATERIALIZED (
		-- The script of an extension sets the owners and privileges of its tables.
		SELECT d.* FROM (
			SELECT array_agg(classid) AS classids, array_agg(objid) AS objids,
				array_agg(is_of_extension IS TRUE) AS omit_owners
			FROM named WHERE classid <> 'pg_extension'::regclass
		) n, quorum._object_digests(classids, objids, omit_owners) d
	), ruled_view AS MATERIALIZED (
		-- From 16 on, only a view that CREATE OR REPLACE RULE has made has OLD and NEW. It prints
		-- qualifiers, until it is dumped.
		SELECT ev_class FROM pg_rewrite
		WHERE (SELECT ev_action::text NOT LIKE '%:aliasname old %' FROM pg_rewrite
				WHERE ev_class = 'pg_roles'::regclass)
			AND ev_class >= 16384 AND ev_type = '1' AND ev_action::text LIKE '%:aliasname old %'
	), marked AS (
		-- While all databases are replicated, every role is the cluster's.
		SELECT n.*,
			CASE WHEN n.classid = 'pg_authid'::regclass AND quorum._databases_mode() <> 'home'
				THEN CASE i.origin WHEN 'witness' THEN 'witness' WHEN 'dropped' THEN 'local'
					ELSE 'cluster' END
				ELSE coalesce(m.origin, i.origin) END AS mark,
			CASE WHEN NOT is_replicated THEN t.origin END AS table_mark, d.definition, d.layout
		FROM named n LEFT JOIN digested d USING (classid, objid)
		LEFT JOIN (SELECT name, min(origin) AS origin FROM quorum._object_origin GROUP BY name) m
			ON m.name = n.object
		LEFT JOIN quorum._object_origin i ON (i.classid, i.objid) = (n.classid, n.objid)
		LEFT JOIN quorum._object_origin t ON (t.classid, t.objid) = ('pg_class'::regclass, n.rel)
		WHERE object IS NOT NULL AND (is_replicated OR NOT is_of_extension)
			AND d.definition IS DISTINCT FROM ''
	), objects AS MATERIALIZED (
		SELECT m.classid, m.objid, object,
			CASE WHEN is_replicated AND m.objid = rel THEN 'cluster'
				-- A member may skip what fails on the rows of a table that is not replicated.
				WHEN is_of_table AND NOT is_replicated
					AND (m.classid = 'pg_constraint'::regclass OR object ^@ 'index ') THEN 'local'
				-- A failed CREATE INDEX CONCURRENTLY leaves an invalid index on its member only.
				WHEN definition IS NULL AND object ^@ 'index ' THEN 'local'
				WHEN mark = 'local' AND is_stored THEN 'unknown'
				WHEN coalesce(mark, table_mark) = 'founder' THEN
					CASE WHEN is_replicated OR is_stored OR namespace IN (
							SELECT oid FROM pg_namespace
							JOIN quorum.replicated_schema ON schema_name = nspname)
						OR (EXISTS (TABLE quorum.replicated_database) AND namespace NOT IN (
							SELECT oid FROM pg_namespace
							JOIN quorum.replicated_database ON nspname = ANY (except_schemas)))
					THEN 'cluster' ELSE 'local' END
				ELSE coalesce(mark, table_mark, CASE m.classid
					WHEN 'pg_authid'::regclass THEN 'local' ELSE 'cluster' END) END AS origin,
			mark, mark IS NOT DISTINCT FROM 'local' OR (is_of_table AND NOT is_replicated)
				OR is_of_extension AS tolerated, definition,
			CASE WHEN m.classid <> 'pg_class'::regclass OR m.objid NOT IN (TABLE ruled_view)
				THEN layout END AS layout,
			-- A dump has no owner for an extension, and a newer major may lack the version.
			md5('||' || replace(e.extnamespace::regnamespace::text, '"', '')) AS digest,
			md5(e.extversion) AS exact
		FROM marked m LEFT JOIN pg_extension e ON (e.tableoid, e.oid) = (m.classid, m.objid)
	), roles AS (
		SELECT * FROM objects WHERE classid = 'pg_authid'::regclass
	)
	SELECT * FROM objects WHERE classid <> 'pg_authid'::regclass OR (TABLE at_home)
	UNION ALL
	-- In the home database these are part of the role's digest.
	SELECT 0, 0, 'settings of ' || object, origin, NULL, true, g.definition, NULL, NULL, NULL
	FROM roles JOIN pg_db_role_setting s ON setrole = objid
	JOIN pg_database d ON d.oid = setdatabase,
		quorum._object_digests(ARRAY[s.tableoid], ARRAY[setrole], '{f}') g
	WHERE datname = current_database() AND NOT (TABLE at_home)
	UNION ALL
	-- A role that was made on each server has a verifier with another salt on each.
	SELECT 0, 0, 'password of ' || object,
		CASE origin WHEN 'cluster' THEN 'unknown' ELSE 'local' END,
		NULL, tolerated, NULL, NULL, md5(concat(rolpassword)), NULL
	FROM roles JOIN pg_authid a ON a.oid = objid WHERE (TABLE at_home)
	UNION ALL
	-- The role of initdb may have another name on each member, and so is required of none.
	SELECT 0, 0, part || 'superuser ' || quote_ident(rolname), 'unknown', NULL, true,
		definition, NULL, digest, NULL
	FROM pg_authid a, LATERAL (
		SELECT '', definition, NULL
		FROM quorum._object_digests(ARRAY[a.tableoid], ARRAY[a.oid], '{f}')
		WHERE (TABLE at_home)
		UNION ALL SELECT 'password of ', NULL, md5(concat(rolpassword)) WHERE (TABLE at_home)
		UNION ALL SELECT 'settings of ', definition, NULL
		FROM quorum._object_digests(ARRAY['pg_db_role_setting'::regclass::oid], ARRAY[a.oid], '{f}')
		WHERE NOT (TABLE at_home)) p(part, definition, digest)
	WHERE a.oid = 10 AND quorum._databases_mode() <> 'home'
	UNION ALL
	-- From 16 on, a role is a member of those that it creates, with neither INHERIT nor SET.
	SELECT 0, 0, format('membership of role %s in role %s',
			pg_get_userbyid(member), pg_get_userbyid(roleid)),
		CASE WHEN bool_or('local' IN (m.origin, r.origin)) THEN 'local'
			ELSE max(greatest(m.origin, r.origin)) END,
		NULL, bool_or(m.tolerated OR r.tolerated) IS TRUE, NULL, NULL, bool_or(admin_option)::text,
		concat(bool_or(options @> '{"inherit_option": true}'),
			bool_or(options @> '{"set_option": true}'))
	FROM pg_auth_members a CROSS JOIN to_jsonb(a) options
	LEFT JOIN roles m ON m.objid = member
	LEFT JOIN roles r ON r.objid = roleid AND r.object <> 'role quorum_admin'
	WHERE coalesce(m.objid, r.objid) IS NOT NULL
		AND NOT options @> '{"inherit_option": false, "set_option": false}'
		AND pg_get_userbyid(member) <> 'quorum_member' AND (TABLE at_home)
	GROUP BY member, roleid
	UNION ALL
	-- What has been granted and revoked on the objects of PostgreSQL and of extensions.
	SELECT 0, 0, format('privileges of %s on %s',
			coalesce(r.object, 'PUBLIC'), quorum._object_name(g.classid, g.objid)),
		coalesce(r.origin, (TABLE whole)), NULL, true, NULL, NULL,
		string_agg(DISTINCT change COLLATE "C", ',') COLLATE "default", NULL
	FROM (
		SELECT tableoid, oid, pronamespace, proowner, proacl, acldefault('f', proowner) FROM pg_proc
		WHERE proacl IS NOT NULL
		UNION ALL SELECT tableoid, oid, relnamespace, relowner, relacl,
			acldefault('r', relowner) FROM pg_class
		WHERE relacl IS NOT NULL
			AND (relnamespace <> 'pg_catalog'::regnamespace OR NOT relname ^@ 'pg_quorum_')
	) g(classid, objid, namespace, owner, acl, standard)
	LEFT JOIN pg_init_privs i ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	CROSS JOIN quorum._privilege_changes(coalesce(initprivs, standard), acl)
	LEFT JOIN roles r ON r.objid = grantee
	WHERE acl <> coalesce(initprivs, standard) AND grantee <> owner
		AND (grantee = 0 OR r.objid IS NOT NULL) AND (namespace = 'pg_catalog'::regnamespace
			OR (g.classid, g.objid) IN (SELECT e.classid, e.objid FROM of_extension e
				WHERE extname <> 'pg_quorum'))
	GROUP BY g.classid, g.objid, r.object, r.origin
	UNION ALL
	SELECT 0, 0, format('privileges of %s on parameter %s', coalesce(r.object, 'PUBLIC'), parname),
		coalesce(r.origin, (TABLE whole)), NULL, true, NULL, NULL,
		string_agg(DISTINCT change COLLATE "C", ',') COLLATE "default", NULL
	FROM pg_parameter_acl CROSS JOIN quorum._privilege_changes(NULL, paracl)
	LEFT JOIN roles r ON r.objid = grantee
	WHERE (grantee = 0 OR r.objid IS NOT NULL) AND (TABLE at_home)
	GROUP BY parname, r.object, r.origin
	UNION ALL
	SELECT 0, 0, 'settings of all roles', (TABLE whole), NULL, true, definition, NULL, NULL, NULL
	FROM pg_db_role_setting s, quorum._object_digests(ARRAY[s.tableoid], ARRAY[setrole], '{f}')
	WHERE setdatabase = 0 AND setrole = 0 AND (TABLE at_home)
	UNION ALL
	-- The list of further databases.
	SELECT 0, 0, 'database ' || quote_ident(datname), 'cluster', NULL, false,
		definition, NULL, NULL, NULL
	FROM pg_database d
	LEFT JOIN quorum._object_digests(ARRAY[d.tableoid], ARRAY[d.oid], '{f}') ON true
	WHERE datname NOT IN ('template0', current_database()) AND datconnlimit <> -2
		AND (TABLE at_home)
		-- The table has the mode that a table sync has just copied, while quorum.status still shows
		-- this server's former one.
		AND EXISTS (SELECT FROM quorum._databases WHERE state = 'all')
	UNION ALL
	-- Both the version that the indexes were built with, and the library's. ucs_basic and its
	-- copies sort by code point, and have a version only in newer majors.
	SELECT 0, 0, 'version of ' || quorum._object_name(tableoid, oid), 'unknown', NULL, true,
		NULL, NULL, CASE WHEN (collprovider, to_jsonb(c) ->> 'colllocale') = ('b', 'C') THEN ''
			ELSE concat_ws('|', collversion, pg_collation_actual_version(oid)) END, NULL
	FROM pg_collation c WHERE collprovider <> 'd' AND (collname <> 'ucs_basic' OR oid >= 16384)
		AND oid IN (
		SELECT attcollation FROM stored
		UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table
		WHERE partrelid IN (TABLE replicated))
	UNION ALL
	SELECT 0, 0, 'version of the default collation', 'unknown', NULL, true,
		NULL, NULL, concat_ws('|', datcollversion, pg_database_collation_actual_version(oid)), NULL
	FROM pg_database WHERE datname = current_database()
		AND EXISTS (SELECT FROM stored WHERE attcollation = 'default'::regcollation)
$$;

-- Indexes that are maintained, but may lack rows. A twin has the same definition, as during REINDEX
-- CONCURRENTLY. Expressions are compared as they are stored, because printing one would lock
-- its table.
CREATE VIEW quorum._invalid_index AS
WITH defined AS NOT MATERIALIZED (
	SELECT indexrelid, indrelid, indisready, indisvalid, relname, relnamespace, relkind,
		indisexclusion OR indisunique AND (indexprs IS NOT NULL
			OR indpred IS NOT NULL OR NOT indimmediate) AS may_be_given_up,
		regexp_replace((indisunique, indnullsnotdistinct, indkey, indcollation,
				indclass, indexprs, indpred, (SELECT conexclop FROM pg_constraint
				WHERE conrelid = indrelid AND conindid = indexrelid AND contype = 'x'))::text,
			' :(location|list_start|list_end) -?[0-9]+', '', 'g') AS definition
	FROM pg_index i JOIN pg_class c ON c.oid = indexrelid)
SELECT indexrelid, indrelid, relname, relnamespace, may_be_given_up,
	ARRAY(SELECT t.indexrelid FROM defined t WHERE t.indrelid = d.indrelid AND t.indisvalid
		AND t.definition = d.definition) AS valid_twins
FROM defined d WHERE indisready AND NOT indisvalid AND relkind = 'i';
REVOKE ALL ON quorum._invalid_index FROM PUBLIC;

-- Those for which this member commits no values (src/rows/invalid_index.c).
CREATE VIEW quorum._unenforced_index AS
SELECT indexrelid, format('%I.%I', nspname, i.relname) COLLATE "default" AS index_name
FROM quorum._invalid_index i JOIN pg_namespace n ON n.oid = i.relnamespace
JOIN pg_class t ON t.oid = indrelid
WHERE may_be_given_up AND valid_twins = '{}'
	AND (t.relkind = 'm' OR coalesce(pg_partition_root(indrelid), indrelid) IN (SELECT relid
		FROM quorum.replicated_table));
GRANT SELECT ON quorum._unenforced_index TO PUBLIC;

-- This member's answer in a comparison. With index jobs to do, it does not vote on indexes. A
-- member of 1.3 calls this function in a table sync, and needs the version for its own listing.
-- Nor does it vote on the objects that it could not copy (copy/23_left_out.sql).
CREATE FUNCTION quorum._schema_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH o AS MATERIALIZED (SELECT * FROM quorum._schema_objects())
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000,
		'version', (TABLE quorum._version),
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'unenforced', ARRAY(SELECT index_name FROM quorum._unenforced_index),
		'key_indexes', ARRAY(
			SELECT json_build_array(conrelid::regclass, conname, conindid::regclass)
			FROM pg_constraint
			WHERE oid IN (SELECT foreign_key FROM quorum._other_key_indexes())),
		'superusers', ARRAY(SELECT rolname FROM pg_roles WHERE rolsuper),
		'tablespaces', quorum._tablespace_privileges(),
		'stubs', quorum._stubs(), 'former_public', quorum._former_public(),
		'uncopied', (SELECT jsonb_object_agg(object, reason)
			FROM quorum._uncopied u LEFT JOIN o USING (object)
			WHERE u.definition IS NOT DISTINCT FROM coalesce(o.definition, o.digest)),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM o
$$;
