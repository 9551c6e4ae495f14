-- The roles of a witness that has missed statements which no member keeps
-- (src/apply_entry/witness_roles.c)

-- They become like the source's of the same name. One that the source lacks may have been dropped.
CREATE FUNCTION quorum._align_roles(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r record;
	statement text;
BEGIN
	FOR r IN
		SELECT a.oid AS id, a.rolcanlogin AS could_login, s.*, ARRAY(SELECT json_array_elements_text(j->'member_of')) AS member_of
		FROM pg_authid a LEFT JOIN (json_array_elements(source) j CROSS JOIN json_populate_record(NULL::pg_authid, j) s) USING (rolname)
		WHERE (a.oid >= 16384 OR a.rolsuper AND s.rolsuper) AND rolname <> 'quorum_member'
			AND a.oid NOT IN (SELECT objid FROM quorum._object_origin WHERE origin = 'witness')
	LOOP
		IF r.rolname IS NOT NULL THEN
			UPDATE pg_authid SET (rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolpassword, rolvaliduntil) =
				(r.rolsuper, r.rolinherit, r.rolcreaterole, r.rolcreatedb, r.rolcanlogin, r.rolreplication, r.rolbypassrls, r.rolconnlimit, r.rolpassword, r.rolvaliduntil)
			WHERE oid = r.id;
			FOR statement IN
				SELECT format('REVOKE %s FROM %s CASCADE', roleid::regrole, member::regrole) FROM pg_auth_members
				WHERE member = r.id AND pg_get_userbyid(roleid) <> ALL (r.member_of)
			LOOP
				EXECUTE statement;
			END LOOP;
		ELSIF r.could_login AND (pg_has_role(r.id, 'quorum_admin', 'MEMBER')
			OR EXISTS (SELECT FROM pg_authid WHERE pg_has_role(r.id, oid, 'MEMBER')
				AND (rolsuper OR rolcreaterole OR rolreplication OR rolname ~ '^pg_(read|write|execute)_(server_|all_data)')))
		THEN
			UPDATE pg_authid SET rolcanlogin = false WHERE oid = r.id;
			RAISE WARNING 'role % cannot log in to this witness, since the cluster may have dropped it', r.id::regrole;
		END IF;
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._align_roles(json) FROM PUBLIC;
