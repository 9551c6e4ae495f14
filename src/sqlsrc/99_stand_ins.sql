-- Each table gets its stand-in, and moves to pg_catalog (README.md). The update script also ends
-- with this statement and those behind it, so both scripts make all other objects on the
-- tables themselves.
DO $$
DECLARE
	t record;
	stand_in regclass;
	here constant oid := (SELECT oid FROM pg_database WHERE datname = current_database());
	relations constant oid := 'pg_class'::regclass;
BEGIN
	FOR t IN
		SELECT rel, name, relowner, relacl, relrowsecurity, reltype, typarray
		FROM quorum._own_table JOIN pg_class c ON c.oid = rel JOIN pg_type y ON y.oid = reltype
		WHERE rel = named AND to_regclass('quorum.pg_quorum_' || name) IS NULL AND EXISTS (
			SELECT FROM pg_depend WHERE (classid, objid, deptype) = (relations, rel, 'e'))
		ORDER BY name
	LOOP
		-- Policies must see the reader, and not the owner of the view.
		EXECUTE format('CREATE VIEW quorum.%I WITH (security_invoker = %L) AS TABLE %s',
			'pg_quorum_' || t.name, t.relrowsecurity::text, t.rel);
		stand_in := 'quorum.pg_quorum_' || t.name;
		EXECUTE format('ALTER VIEW %s OWNER TO %s', stand_in, t.relowner::regrole);

		-- The stand-in gets the table's privileges and comments. GRANT would record an
		-- administrator's choices as the extension's own, which a dump leaves out.
		UPDATE pg_class SET relacl = t.relacl WHERE oid = stand_in;
		DELETE FROM pg_init_privs WHERE (objoid, classoid) = (stand_in, relations);
		DELETE FROM pg_shdepend
		WHERE (dbid, classid, objid) = (here, relations, stand_in) AND deptype IN ('a', 'i');
		WITH part (objsubid, own_subid, acl) AS (
			SELECT 0, 0, NULL
			UNION ALL
			SELECT a.attnum, b.attnum, a.attacl FROM pg_attribute a
			JOIN pg_attribute b USING (attname)
			WHERE (a.attrelid, b.attrelid) = (t.rel, stand_in)
		), columns AS (
			UPDATE pg_attribute SET attacl = acl FROM part
			WHERE (attrelid, attnum) = (stand_in, own_subid) AND acl IS NOT NULL
		), initial AS (
			INSERT INTO pg_init_privs SELECT stand_in, classoid, own_subid, privtype, initprivs
			FROM pg_init_privs JOIN part USING (objsubid)
			WHERE (objoid, classoid) = (t.rel, relations)
		), grantees AS (
			INSERT INTO pg_shdepend SELECT dbid, classid, stand_in, own_subid, refclassid,
				refobjid, deptype
			FROM pg_shdepend JOIN part USING (objsubid)
			WHERE (dbid, classid, objid) = (here, relations, t.rel) AND deptype IN ('a', 'i')
		)
		INSERT INTO pg_description SELECT stand_in, classoid, own_subid, description
		FROM pg_description JOIN part USING (objsubid)
		WHERE (objoid, classoid) = (t.rel, relations);

		-- What takes a row of the table now gets one of the stand-in.
		IF EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_type'::regclass
			AND refobjid IN (t.reltype, t.typarray) AND deptype = 'n')
		THEN
			EXECUTE format('CREATE CAST (%s AS %s) WITH INOUT AS IMPLICIT', stand_in, t.rel);
		END IF;
	END LOOP;
	PERFORM quorum._place_tables(true);
END
$$;
