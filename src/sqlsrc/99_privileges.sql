-- Nothing internal is callable. Functions in C and functions with other rights whose name
-- begins with an underscore belong to the extension's superuser alone. Others are the parts
-- of a policy, or of a view that every role may read, which PostgreSQL runs with the rights of the reader;
-- and functions in SQL, which do nothing that their caller could not do without them.
DO $$
DECLARE
	f regprocedure;
BEGIN
	FOR f IN
		SELECT p.oid FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
		WHERE p.pronamespace = 'quorum'::regnamespace AND starts_with(p.proname::text, '_')
			AND (l.lanname = 'c' OR p.prosecdef)
			AND NOT EXISTS (
				SELECT FROM pg_depend d JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class v ON v.oid = w.ev_class,
					aclexplode(v.relacl) a
				WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid AND d.classid = 'pg_rewrite'::regclass
					AND a.grantee = 0 AND a.privilege_type = 'SELECT')
			AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid AND classid = 'pg_policy'::regclass)
	LOOP
		EXECUTE format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', f);
	END LOOP;
END
$$;

-- A GRANT or REVOKE in an update records all privileges of the object as initial ones, which dumps
-- leave out. Those of roles that this script does not name are an administrator's.
DO $$
BEGIN
	WITH initial AS (
		SELECT classoid, objoid, objsubid, ARRAY(SELECT item FROM unnest(initprivs) item WHERE EXISTS (
			SELECT FROM aclexplode(ARRAY[item]) WHERE grantee < 16384 OR grantee IN (grantor, 'quorum_admin'::regrole))) AS acl
		FROM pg_init_privs WHERE privtype = 'e' AND (pg_identify_object(classoid, objoid, 0)).schema = 'quorum'
	), changed AS (
		UPDATE pg_init_privs p SET initprivs = acl FROM initial i
		WHERE (p.classoid, p.objoid, p.objsubid) = (i.classoid, i.objoid, i.objsubid) AND initprivs <> acl AND acl <> '{}' RETURNING i.*
	)
	DELETE FROM pg_shdepend s USING changed c, pg_database d
	WHERE (dbid, classid, objid, s.objsubid, deptype) = (d.oid, classoid, objoid, c.objsubid, 'i') AND datname = current_database()
		AND refobjid NOT IN (SELECT grantee FROM aclexplode(acl));
END
$$;

-- The default privileges that the beginning of the script has set aside.
DO $$
BEGIN
	UPDATE pg_default_acl SET defaclrole = r.oid FROM pg_roles r WHERE defaclrole = 0 AND rolname = current_user;
END
$$;
