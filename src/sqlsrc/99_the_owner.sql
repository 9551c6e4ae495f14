-- The extension's objects belong to the superuser that initdb has made, whichever role runs this
-- script. REASSIGN OWNED and DROP OWNED refuse that role, and it stays a superuser. So neither a
-- statement about another role, nor the choice of the installer on one member, can give the
-- objects away.
--
-- ALTER ... OWNER would wait for every transaction that uses a table, so we change the catalogs.

-- Replaces a role in items that read grantee=privileges/grantor. An item that PUBLIC has from the
-- role shows how PostgreSQL quotes the role's name there.
CREATE FUNCTION quorum._replace_role(acl aclitem[], former oid, successor oid) RETURNS aclitem[]
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT ARRAY(
		SELECT (CASE WHEN item::text ^@ (old || '=') THEN new || substr(head, length(old) + 1)
			ELSE head END || '/' ||
			CASE WHEN grantor = old THEN new ELSE grantor END)::aclitem
		FROM unnest(acl) item, substr(makeaclitem(0, former, 'SELECT', false)::text, 4) old,
			substr(makeaclitem(0, successor, 'SELECT', false)::text, 4) new,
			substring(item::text, '/(\w+|"(?:[^"]|"")*")$') grantor,
			left(item::text, -length(grantor) - 1) head)
$$;

DO $$
DECLARE
	bootstrap constant oid := 10;
	here constant oid := (SELECT oid FROM pg_database WHERE datname = current_database());
	former oid;
	c record;
BEGIN
	FOR former IN
		SELECT DISTINCT s.refobjid FROM pg_shdepend s JOIN pg_depend d USING (classid, objid)
		JOIN pg_extension e ON (d.refclassid, d.refobjid) = (e.tableoid, e.oid)
		WHERE extname = 'pg_quorum' AND d.deptype = 'e' AND (s.dbid, s.deptype) = (here, 'o')
	LOOP
		FOR c IN
			WITH RECURSIVE own (classid, objid) AS (
				SELECT tableoid, oid FROM pg_extension WHERE extname = 'pg_quorum'
				UNION
				SELECT d.classid, d.objid FROM own
				JOIN pg_depend d ON (refclassid, refobjid) = (own.classid, own.objid)
				WHERE deptype IN ('e', 'i', 'a')
			)
			SELECT catalog::regclass, array_agg(objid) AS objects, owner, acl
			FROM own JOIN (VALUES ('pg_class', 'relowner', 'relacl'),
					('pg_extension', 'extowner', NULL), ('pg_namespace', 'nspowner', 'nspacl'),
					('pg_opclass', 'opcowner', NULL), ('pg_operator', 'oprowner', NULL),
					('pg_opfamily', 'opfowner', NULL), ('pg_proc', 'proowner', 'proacl'),
					('pg_type', 'typowner', 'typacl')) k (catalog, owner, acl)
				ON classid = catalog::regclass
			GROUP BY catalog, owner, acl
		LOOP
			EXECUTE format('UPDATE %s SET %I = $1 %s WHERE oid = ANY ($3) AND %2$I = $2', c.catalog,
					c.owner, ', ' || c.acl || ' = quorum._replace_role(' || c.acl || ', $2, $1)')
				USING bootstrap, former, c.objects;
			UPDATE pg_attribute SET attacl = quorum._replace_role(attacl, former, bootstrap)
			WHERE c.catalog = 'pg_class'::regclass AND attrelid = ANY (c.objects)
				AND attacl IS NOT NULL;
			UPDATE pg_init_privs SET initprivs = quorum._replace_role(initprivs, former, bootstrap)
			WHERE classoid = c.catalog AND objoid = ANY (c.objects);
			DELETE FROM pg_shdepend
			WHERE (dbid, classid, refobjid) = (here, c.catalog, former) AND objid = ANY (c.objects);
		END LOOP;
	END LOOP;
END
$$;
DROP FUNCTION quorum._replace_role(aclitem[], oid, oid);
