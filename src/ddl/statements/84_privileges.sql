-- Privileges that amount to a superuser's access, for own_objects.c and quorum.health

-- Those are: admitting a server, calling what is internal and privileged, changing the cluster's
-- state, reading the file that has the secret, and choosing whom this member trusts.
CREATE FUNCTION quorum._risky_privileges() RETURNS SETOF text
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	WITH own AS MATERIALIZED (
		SELECT classid, objid FROM pg_depend JOIN pg_extension e ON (refclassid, refobjid) = (e.tableoid, e.oid)
		WHERE extname = 'pg_quorum' AND deptype = 'e' AND NOT EXISTS (
			-- A table and its stand-in have the same privileges, so we name only one of the two.
			SELECT FROM pg_class c
			WHERE (c.tableoid, c.oid) = (classid, objid) AND relname ^@ 'pg_quorum_')
	), risky AS (
		SELECT own.*, 0 AS subid, a.*
		FROM own JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid) JOIN pg_init_privs ON (classoid, objoid) = (classid, objid), aclexplode(proacl) a
		WHERE CASE WHEN proname IN ('join_token', 'join_cluster', '_member_proof', 'leave_cluster',
				'remove_member', 'alter_member', 'force_new_cluster')
			THEN grantee <> 'quorum_admin'::regrole
			ELSE proname ^@ '_' AND (prosecdef OR probin IS NOT NULL) AND NOT EXISTS (SELECT FROM aclexplode(initprivs) i WHERE i.grantee <> i.grantor) END
		UNION ALL
		SELECT own.*, 0, a.* FROM own JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid), aclexplode(relacl) a
		WHERE privilege_type = 'TRIGGER' OR privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')
			AND relname <> 'idempotency' AND NOT (relname ^@ 'saga' AND privilege_type = 'DELETE')
		UNION ALL
		SELECT own.*, attnum, a.* FROM own JOIN pg_attribute ON (classid, objid) = ('pg_class'::regclass, attrelid), aclexplode(attacl) a
		WHERE attacl IS NOT NULL AND privilege_type IN ('INSERT', 'UPDATE') AND privilege_type NOT IN (
			SELECT i.privilege_type FROM pg_init_privs, aclexplode(initprivs) i WHERE (classoid, objoid, objsubid) = (classid, objid, attnum))
		UNION ALL
		SELECT tableoid, oid, 0, a.* FROM pg_namespace, aclexplode(nspacl) a WHERE nspname = 'quorum' AND privilege_type = 'CREATE'
		UNION ALL
		SELECT tableoid, oid, 0, a.* FROM pg_proc, aclexplode(proacl) a
		WHERE proname IN ('pg_read_file', 'pg_read_binary_file', 'lo_import')
			AND pronamespace = 'pg_catalog'::regnamespace
		UNION ALL
		SELECT tableoid, oid, 0, a.* FROM pg_parameter_acl, aclexplode(paracl) a
		WHERE parname IN ('quorum.secret_file', 'quorum.ssl_ca_file',
				'quorum.copy_conninfo', 'quorum.peers') AND privilege_type = 'ALTER SYSTEM'
			AND current_database() = current_setting('quorum.database', true)
	)
	SELECT format('%s has %s on %s', coalesce('role ' || quote_ident(rolname), 'PUBLIC'), privilege_type, pg_describe_object(classid, objid, subid))
	FROM risky LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE;
END
$$;
