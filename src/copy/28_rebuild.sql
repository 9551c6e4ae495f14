-- What a rebuild drops, keeps and resets (tablesync_rebuild.c)
--
-- The argument `source` of these functions is the source's quorum._schema_listing().

-- This server's objects, and what a rebuild does to each.
--
--	is_local	it belongs to this server alone
--	is_dropped	it is dropped, by itself or with something that it depends on
--	is_lost		it is dropped, and the source's schema would not bring it back
--	keeps_rows	it is a table whose rows the source's copy does not have
--
-- All that is the cluster's is dropped, with three exceptions that would take local things along:
-- schemas that the source has too; extensions that are equal and have no replicated tables; and
-- tables that are not replicated, are equal, and may have rows. Such a table is also kept if the
-- source's digest is of another kind (quorum._check_sync()), unless it is known to differ.
CREATE FUNCTION quorum._rebuild_objects(source json, OUT classid oid, OUT objid oid, OUT object text,
	OUT is_local boolean, OUT is_dropped boolean, OUT is_lost boolean, OUT keeps_rows boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH RECURSIVE there AS MATERIALIZED (
		-- The source's objects.
		SELECT DISTINCT ON (object) * FROM json_to_recordset(source -> 'objects')
			o(object text, origin text, tolerated boolean, definition text, digest text, exact text)
	), replicated AS MATERIALIZED (
		-- The tables that are replicated now, or were before an earlier attempt, or were loaded by
		-- that attempt.
		SELECT relid FROM quorum._tablesync_relation UNION TABLE quorum._catch_up UNION SELECT relid FROM quorum._tablesync_table
		-- If the list of replicated tables is itself damaged, their triggers still tell.
		UNION SELECT tgrelid FROM pg_trigger WHERE tgfoid = 'quorum.capture'::regproc
			AND 'table quorum.replicated_table' IN (SELECT object
				FROM quorum._own_schema_differences())
	), here AS MATERIALIZED (
		-- This server's objects. Where it is unknown who created one, it counts as local unless the
		-- source has it too.
		SELECT h.*, c.rel, t.object IS NOT NULL AS is_there, t.tolerated AS is_tolerated_there,
			coalesce(h.definition = t.definition, h.digest = t.digest) IS TRUE
				AND (h.classid <> 'pg_extension'::regclass OR h.exact = t.exact) AS is_equal,
			h.definition IS NOT NULL AND t.digest IS NOT NULL
				AND h.object NOT IN (SELECT object FROM quorum._own_schema_differences())
				AS may_be_equal,
			CASE WHEN h.origin = 'cluster' OR t.object = 'schema public' THEN false
				WHEN h.origin = 'unknown' THEN t.object IS NULL ELSE t.origin IS DISTINCT FROM 'cluster' END AS is_local
		FROM quorum._schema_objects() h
		JOIN (SELECT classid, objid, rel FROM quorum._catalog_objects()
			OFFSET 0) c USING (classid, objid) LEFT JOIN there t USING (object)
	), kept_table AS MATERIALIZED (
		-- The third exception: ordinary tables that the source would create just so, but without
		-- our rows.
		SELECT objid FROM here JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)
		WHERE (is_equal OR may_be_equal) AND is_tolerated_there
			AND objid NOT IN (TABLE replicated)
			AND CASE relkind WHEN 'r' THEN pg_relation_size(objid) > 0 ELSE relkind = 'p' END
	), extension_with_tables AS MATERIALIZED (
		-- These are dropped even if they are equal, since their tables cannot be dropped without
		-- them.
		SELECT refobjid FROM pg_depend WHERE deptype = 'e' AND classid = 'pg_class'::regclass
			AND (objid IN (TABLE replicated) OR quorum._object_name(classid, objid) IN (SELECT object FROM there))
	), edge AS MATERIALIZED (
		-- Dropping the first object of an edge drops the second, as DROP ... CASCADE will.
		SELECT refclassid AS from_class, refobjid AS from_id, classid, objid FROM pg_depend WHERE refobjid >= 16384 OR refclassid = 'pg_namespace'::regclass
		-- A part takes its whole along, as the rule of a view does.
		UNION SELECT classid, objid, refclassid, refobjid FROM pg_depend WHERE deptype IN ('i', 'e') AND objid >= 16384
	), dropped AS (
		-- What we drop on purpose, and then all that the edges lead to. Roles and the database are
		-- reset instead.
		SELECT classid, objid FROM here
		WHERE NOT is_local AND CASE classid
			WHEN 'pg_authid'::regclass THEN false
			WHEN 'pg_database'::regclass THEN false
			WHEN 'pg_namespace'::regclass THEN NOT is_there
			WHEN 'pg_extension'::regclass THEN NOT is_equal OR objid IN (TABLE extension_with_tables)
			ELSE NOT ((is_equal OR may_be_equal) AND rel IN (TABLE kept_table)) END
		UNION
		SELECT e.classid, e.objid FROM dropped d JOIN edge e ON (from_class, from_id) = (d.classid, d.objid)
	)
	SELECT classid, objid, object, is_local, d.objid IS NOT NULL,
		d.objid IS NOT NULL AND NOT is_equal AND (is_local AND mark IS NOT NULL
			OR object IN (SELECT json_object_keys(nullif(source ->> 'uncopied', 'null')::json))),
		classid = 'pg_class'::regclass AND object ^@ 'table '
			AND (objid NOT IN (TABLE replicated) OR (is_tolerated_there AND NOT tolerated AND objid NOT IN (TABLE quorum._catch_up))) IS TRUE
	FROM here LEFT JOIN dropped d USING (classid, objid)
$$;

-- What only this server has, and would not have after a rebuild; NULL if nothing.
CREATE FUNCTION quorum._rebuild_losses(source json) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	o record;
	has_rows boolean;
	loss text;
	losses text[] := ARRAY(
		SELECT format('replication slot %s', slot_name) FROM pg_replication_slots
		WHERE database = current_database() AND NOT slot_name ^@ 'pg_quorum_feed_'
			AND NOT quorum._slot_has_label(slot_name)
		UNION ALL
		SELECT format('the local changes of prepared transaction "%s"', gid) COLLATE "default" FROM quorum._prepared JOIN quorum._status() ON local_node = node_id);
BEGIN
	FOR o IN
		SELECT r.*, c.relkind, r.classid = 'pg_class'::regclass AND r.objid IN (
			-- A subscription that follows the writer has a tag, and the member takes it again.
			SELECT srrelid FROM pg_subscription_rel JOIN pg_subscription u ON u.oid = srsubid
			WHERE coalesce(shobj_description(u.oid, 'pg_subscription'), 'local') = 'local'
		) AS is_subscribed
		FROM quorum._rebuild_objects(source) r LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (r.classid, r.objid) WHERE is_dropped ORDER BY object
	LOOP
		has_rows := false;
		IF o.keeps_rows AND o.relkind = 'r' THEN
			EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', o.objid::regclass) INTO has_rows;
		END IF;
		loss := CASE WHEN o.is_lost THEN 'local ' || o.object
			WHEN has_rows THEN 'the local rows of ' || o.object
			WHEN o.is_subscribed THEN 'the subscription to ' || o.object END;
		IF loss IS NOT NULL THEN
			losses := array_append(losses, loss);
		END IF;
	END LOOP;
	RETURN nullif(array_to_string(losses[:5], ', '), '') ||
		CASE WHEN cardinality(losses) > 5 THEN format(', and %s more', cardinality(losses) - 5) ELSE '' END;
END
$$;

-- Makes ordinary tables of the replicated ones, which stay closed to clients, and returns the objects
-- to drop, each as "class OID". Event triggers come first, so that they do not fire. Tables
-- come next, partitions before their parents, so that no single DROP needs many locks.
CREATE FUNCTION quorum._dismantle(source json) RETURNS text[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	objects text[];
BEGIN
	WITH o AS MATERIALIZED (
		SELECT * FROM quorum._rebuild_objects(source)
	), forgotten AS (
		-- Origins are also found by name, so an old row would make the new object a local one.
		DELETE FROM quorum._object_origin g WHERE classid <> 'pg_authid'::regclass AND ((classid, objid) IN (
			SELECT classid, objid FROM o WHERE NOT is_local) OR name IN (SELECT object FROM o WHERE NOT is_local))
	)
	SELECT array_agg(classid || ' ' || objid ORDER BY classid <> 'pg_event_trigger'::regclass, NOT object ^@ 'table ', objid DESC)
	INTO objects FROM o WHERE is_dropped AND NOT is_local;
	INSERT INTO quorum._catch_up SELECT relid FROM quorum._tablesync_relation UNION SELECT relid FROM quorum._tablesync_table ON CONFLICT DO NOTHING;
	DELETE FROM quorum._tablesync_table;
	DELETE FROM quorum.replicated_table;
	RETURN coalesce(objects, '{}');
END
$$;

-- The roles here that are the cluster's, with their marks in the source's quorum._object_origin.
--
-- The role of initdb is one if the source has a superuser of that name. But where only the home
-- database is replicated, a password of its own shows that this server's administrator wants it so.
CREATE FUNCTION quorum._shared_roles(source json, OUT role oid, OUT mark text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT a.oid, o.mark FROM pg_authid a
	JOIN json_to_recordset(source -> 'objects') o(object text, origin text, mark text) ON object = quorum._object_name(a.tableoid, a.oid)
	WHERE a.oid >= 16384 AND origin <> 'local'
	UNION ALL
	SELECT oid, NULL FROM pg_authid
	WHERE oid = 10 AND (source -> 'superusers')::jsonb ? rolname
		AND (rolpassword IS NULL OR EXISTS (
			SELECT FROM json_to_recordset(source -> 'objects') o(object text)
			WHERE object ^@ 'superuser '))
$$;

-- The roles here that count as the cluster's, and that the source lacks.
CREATE FUNCTION quorum._extra_roles(source json) RETURNS oid[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT ARRAY(
		SELECT objid FROM quorum._schema_objects()
		WHERE classid = 'pg_authid'::regclass AND origin = 'cluster'
			AND object NOT IN (SELECT object FROM json_to_recordset(source -> 'objects') o(object text)))
$$;

-- Before the roles are copied. A dump assumes a new database, and has no statement for what is at
-- its default there: it does not create schema public, nor remove a role's password. So we restore
-- those defaults. Returns the names of the cluster's roles that exist here. Only the home database changes roles.
CREATE FUNCTION quorum._prepare_rebuild(source json, is_home boolean) RETURNS name[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	roles oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source) WHERE is_home);
BEGIN
	IF to_regnamespace('public') IS NULL AND EXISTS (SELECT FROM json_to_recordset(source -> 'objects') o(object text) WHERE object = 'schema public') THEN
		CREATE SCHEMA public AUTHORIZATION pg_database_owner;
		GRANT USAGE ON SCHEMA public TO PUBLIC;
	END IF;
	UPDATE pg_authid SET rolpassword = NULL, rolvaliduntil = NULL, rolconnlimit = -1 WHERE oid = ANY (roles);
	RETURN ARRAY(SELECT pg_get_userbyid(unnest(roles)));
END
$$;

-- Revokes all that `acl` grants on an object, and grants `initial`. With `roles`, which are the
-- cluster's, the privileges of other roles that an administrator has created stay.
CREATE FUNCTION quorum._reset_privileges(object text, acl aclitem[], initial aclitem[], roles oid[] DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('REVOKE ALL ON %s FROM %s CASCADE', object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
		FROM (SELECT DISTINCT grantee FROM aclexplode(nullif(acl, '{}'))) g WHERE roles IS NULL OR grantee < 16384 OR grantee = ANY (roles)
		UNION ALL
		SELECT format('GRANT %s ON %s TO %s%s', privilege_type, object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
		FROM aclexplode(nullif(initial, '{}')) WHERE grantee = 0 OR grantee IN (SELECT oid FROM pg_authid)
	LOOP
		EXECUTE command;
	END LOOP;
END
$$;

-- In the last transaction, before the postponed statements of the dump: makes what was not dropped
-- look as in a new database, so that those statements leave it as it is on the source. Returns
-- the roles that the cluster has dropped. What belongs to the whole server is left to the home database.
CREATE FUNCTION quorum._reset_kept_objects(source json, is_home boolean) RETURNS oid[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	shared oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source));
	extra oid[] := CASE WHEN is_home THEN quorum._extra_roles(source) END;
	roles oid[] := CASE WHEN is_home THEN shared || extra ELSE ARRAY(SELECT oid FROM pg_authid WHERE oid >= 16384) END;
	cluster_objects text[] := ARRAY(SELECT object FROM json_to_recordset(source -> 'objects') o(object text, origin text) WHERE origin <> 'local');
	db pg_database := (SELECT d FROM pg_database d WHERE datname = current_database());
	o record;
BEGIN
	PERFORM quorum._clear_schema_differences();

	-- Memberships between the cluster's roles come back with the dump; those in local roles stay.
	-- Only from PostgreSQL 16 on does a membership have an OID and dependencies, hence the detour
	-- through jsonb.
	IF is_home THEN
		DELETE FROM pg_auth_members WHERE roleid = ANY (extra) OR (member = ANY (roles) AND (roleid < 16384 OR roleid = ANY (roles || 'quorum_admin'::regrole::oid)));
		DELETE FROM pg_shdepend WHERE classid = 'pg_auth_members'::regclass AND objid NOT IN (SELECT (to_jsonb(m) ->> 'oid')::oid FROM pg_auth_members m);
		DELETE FROM pg_db_role_setting WHERE setrole = ANY (roles) AND setdatabase IN (0, db.oid);
		DELETE FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass AND objoid = ANY (roles);
	ELSE
		DELETE FROM pg_db_role_setting WHERE setdatabase = db.oid;
		DELETE FROM pg_shdescription WHERE (classoid, objoid) = ('pg_database'::regclass, db.oid);
	END IF;
	IF NOT is_home OR quorum._object_name('pg_database'::regclass, db.oid) = ANY (cluster_objects) THEN
		DELETE FROM pg_db_role_setting WHERE is_home AND setrole = 0 AND setdatabase IN (0, db.oid);
		EXECUTE format('ALTER DATABASE %I CONNECTION LIMIT -1', db.datname);
		PERFORM quorum._reset_privileges(format('DATABASE %I', db.datname), db.datacl, acldefault('d', db.datdba)) WHERE db.datacl IS NOT NULL;
	END IF;

	-- The schemas that this attempt has created have their privileges already.
	FOR o IN
		SELECT * FROM pg_namespace n WHERE nspname = 'public' OR (quorum._object_name(n.tableoid, n.oid) = ANY (cluster_objects)
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND n.tableoid || ' ' || n.oid = ANY (columns))
			AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e')))
	LOOP
		PERFORM quorum._reset_privileges(format('SCHEMA %I', o.nspname), o.nspacl, NULL);
		UPDATE pg_namespace SET nspacl = NULL WHERE oid = o.oid;
		EXECUTE format('COMMENT ON SCHEMA %I IS %L', o.nspname, CASE o.nspname WHEN 'public' THEN 'standard public schema' END);
		IF o.nspname = 'public' THEN
			ALTER SCHEMA public OWNER TO pg_database_owner;
			GRANT USAGE ON SCHEMA public TO PUBLIC;
			UPDATE pg_namespace SET nspacl = '{pg_database_owner=UC/pg_database_owner,=U/pg_database_owner}' WHERE oid = o.oid;
		END IF;
	END LOOP;

	-- The objects of PostgreSQL, and of the extensions that were kept.
	PERFORM quorum._reset_privileges(kind || ' ' || (pg_identify_object(g.classid, g.objid, 0)).identity, acl, coalesce(initprivs, standard), roles)
	FROM (
		SELECT 'ROUTINE', tableoid, oid, pronamespace, proacl, acldefault('f', proowner) FROM pg_proc WHERE proacl IS NOT NULL
		UNION ALL SELECT 'TABLE', tableoid, oid, relnamespace, relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)
			FROM pg_class WHERE relacl IS NOT NULL
		UNION ALL SELECT 'LANGUAGE', tableoid, oid, 'pg_catalog'::regnamespace, lanacl, acldefault('l', lanowner)
			FROM pg_language WHERE lanacl IS NOT NULL AND lanpltrusted AND oid < 16384
	) g(kind, classid, objid, namespace, acl, standard)
	LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	WHERE acl <> coalesce(initprivs, standard) AND (namespace = 'pg_catalog'::regnamespace AND g.objid < 16384 OR (g.classid, g.objid) IN (
		SELECT d.classid, d.objid FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extname <> 'pg_quorum'
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND e.tableoid || ' ' || e.oid = ANY (columns))));
	PERFORM quorum._reset_privileges('PARAMETER ' || (SELECT string_agg(quote_ident(part), '.') FROM string_to_table(parname, '.') part),
		paracl, acldefault('p', 10), roles) FROM pg_parameter_acl WHERE is_home;
	RETURN extra;
END
$$;

-- A role may still own something that is local, or have privileges on it, also in another database.
-- It then stays as a local role that cannot log in. Returns a note on those, or NULL. While all databases
-- are replicated, only the origin 'dropped' makes a role local.
CREATE FUNCTION quorum._drop_roles(roles oid[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r regrole;
	kept text;
BEGIN
	FOREACH r IN ARRAY roles LOOP
		BEGIN
			EXECUTE format('DROP ROLE %s', r);
		EXCEPTION WHEN dependent_objects_still_exist OR object_in_use THEN
			EXECUTE format('ALTER ROLE %s NOLOGIN', r);
			PERFORM quorum._set_origins(ARRAY['pg_authid'::regclass::oid], ARRAY[r::oid],
				ARRAY[CASE WHEN EXISTS (TABLE quorum._databases) THEN 'dropped' ELSE 'local' END]);
			kept := concat_ws(', ', kept, r);
		END;
	END LOOP;
	RETURN 'roles that the cluster has dropped stay without LOGIN, since local objects need them: ' || kept;
END
$$;

-- After a rehearsal: an object of the cluster that this server could not create, and may need, or
-- NULL. In a whole rehearsal, the statement of a table fails if the table lacks anything.
CREATE FUNCTION quorum._first_missing_object(source json, extensions_only boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET quote_all_identifiers = off AS $$
	SELECT object || coalesce(', after a failure at ' || quorum._skip_reason(object), '')
	FROM (
		SELECT object FROM json_to_recordset(source -> 'objects') o(classid oid, object text, origin text, tolerated boolean)
		WHERE origin = 'cluster' AND NOT tolerated AND CASE WHEN extensions_only
			THEN classid = 'pg_extension'::regclass ELSE object ^@ 'materialized view ' END
		EXCEPT
		SELECT quorum._object_name(classid, objid)
		FROM (SELECT classid, objid FROM quorum._catalog_objects()
			WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	) missing ORDER BY 1 LIMIT 1
$$;
