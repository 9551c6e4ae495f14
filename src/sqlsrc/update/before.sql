-- The first part of the update script from the last release: what script.pl cannot derive.
-- That is ALTER TABLE, and DROP of a view or function whose result columns change.

-- Take back what ALTER DEFAULT PRIVILEGES has given to roles while the scripts of 1.0 and 1.1 ran. It shows
-- in the initial privileges of objects that each of them has created and no later one has touched.
DO $$
DECLARE
	leak record;
BEGIN
	FOR leak IN
		WITH initial AS (
			SELECT classoid, objoid, a.* FROM pg_init_privs, aclexplode(initprivs) a WHERE objsubid = 0 AND privtype = 'e'
		), object(classoid, objoid, kind, acl) AS (
			SELECT tableoid, oid, 'ROUTINE', proacl FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace
			UNION ALL SELECT tableoid, oid, 'TABLE', relacl FROM pg_class WHERE relnamespace = 'quorum'::regnamespace
			UNION ALL SELECT tableoid, oid, 'SCHEMA', nspacl FROM pg_namespace WHERE nspname = 'quorum'
		), by_default AS (
			SELECT classoid, grantee, privilege_type FROM initial, pg_identify_object(classoid, objoid, 0)
			WHERE identity ~ '^quorum($|[.](replicated_table$|_version$|join_token[(]|alter_member[(]))'
				AND grantee NOT IN (0, grantor, 'quorum_admin'::regrole)
		)
		SELECT grantee::regrole, string_agg(format('REVOKE %s ON %s %s FROM %s CASCADE', privilege_type, kind, identity, grantee::regrole), ';') AS statements
		FROM object, aclexplode(acl), pg_identify_object(classoid, objoid, 0)
		WHERE (classoid, grantee, privilege_type) IN (TABLE by_default)
			AND ((classoid, objoid, grantee, privilege_type) IN (SELECT classoid, objoid, grantee, privilege_type FROM initial)
				OR kind = 'TABLE' AND (classoid, objoid) NOT IN (SELECT classoid, objoid FROM initial))
		GROUP BY 1
	LOOP
		EXECUTE leak.statements;
		RAISE WARNING USING MESSAGE = format('role %s loses the privileges in schema quorum that it had by ALTER DEFAULT PRIVILEGES', leak.grantee),
			HINT = 'It keeps those of PUBLIC. Use GRANT if it needs more.';
	END LOOP;
END
$$;

-- Up to version 1.1, leave_cluster() deletes this row, and the server's next cluster merges nothing.
DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum.async_progress) THEN
		INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity');
	END IF;
END
$$;
