--
-- Correcting harmless differences of the schema in place
--
-- A comment, an owner, a privilege, a storage option, a plain index or a role's setting is a
-- "property": no row and no constraint depends on it. A member that differs only in properties
-- runs a few local statements, and goes on serving. It is not rebuilt, and stays the writer.

-- A statement that gives an object one property, and one that takes the property away. Statements
-- run in the order of their stage, and are undone in the opposite order:
--
--	0	says what the object is; if that differs, no statement helps
--	1	creates an object that is itself a property
--	2	sets the owner or the attributes of a role; 3 revokes; 4 does anything else
CREATE TYPE quorum._property AS (object text, stage integer, statement text, undo text);

-- How the privileges `acl` differ from the initial ones, for one grantee or for all.
CREATE FUNCTION quorum._privilege_properties(object text, prefix text, target text,
	initial aclitem[], acl aclitem[], of_grantee oid DEFAULT NULL) RETURNS SETOF quorum._property
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT object, max(side), CASE max(side) WHEN 3 THEN taking ELSE giving END,
		CASE max(side) WHEN 3 THEN giving ELSE taking END
	FROM (SELECT 3, * FROM aclexplode(nullif(initial, '{}'))
		UNION ALL SELECT 4, * FROM aclexplode(nullif(coalesce(acl, initial), '{}'))) p(side),
	LATERAL (SELECT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) g(name),
	concat(prefix, 'GRANT ', privilege_type, target, ' TO ', name,
		CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) giving,
	concat(prefix, 'REVOKE ', privilege_type, target, ' FROM ', name, ' CASCADE') taking
	-- As in the comparison, MAINTAIN does not count, which ALL includes from 17 on.
	WHERE privilege_type <> 'MAINTAIN' AND grantee = coalesce(of_grantee, grantee)
	GROUP BY giving, taking HAVING min(side) = max(side)
$$;

CREATE FUNCTION quorum._option_properties(object text, command text, options text[])
RETURNS SETOF quorum._property LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT object, 4, format('%s SET (%I = %L)', command, option_name, option_value),
		format('%s RESET (%I)', command, option_name)
	FROM pg_options_to_table(options) WHERE option_name <> 'pg_attver'
$$;

-- A row of pg_db_role_setting. A list of names is stored as SQL already.
CREATE FUNCTION quorum._setting_properties(object text, of_role oid, of_database oid)
RETURNS SETOF quorum._property LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT object, 4, format('%s SET %I = %s', command, option_name,
			CASE WHEN option_value <> '""' AND option_name IN ('search_path', 'temp_tablespaces',
				'local_preload_libraries', 'session_preload_libraries')
			THEN option_value ELSE quote_literal(coalesce(nullif(option_value, '""'), '')) END),
		format('%s RESET %I', command, option_name)
	FROM pg_db_role_setting, pg_options_to_table(setconfig),
		concat('ALTER ROLE ', coalesce(nullif(of_role, 0)::regrole::text, 'ALL'),
			(SELECT format(' IN DATABASE %I', datname) FROM pg_database
				WHERE oid = of_database)) command
	WHERE (setrole, setdatabase) = (of_role, of_database)
$$;

-- A plain index is built by a job, which holds up no writer. Its options are properties of
-- their own.
CREATE FUNCTION quorum._index_property(object text, index oid) RETURNS quorum._property
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT object, CASE WHEN indisunique OR indisexclusion THEN 0 ELSE 1 END,
		CASE WHEN indisunique OR indisexclusion THEN definition WHEN relkind = 'i' THEN format(
			'INSERT INTO quorum.index_job (job_id, schema_name, index_name, statement, depends_on) '
			'SELECT greatest(max(job_id) + 1, extract(epoch FROM clock_timestamp()) * 1000000), '
			'%L, %L, %L, %L FROM quorum.index_job', nspname, relname,
			regexp_replace(definition, '^CREATE INDEX', 'CREATE INDEX CONCURRENTLY IF NOT EXISTS'),
			quorum._index_job_dependencies(index))
		ELSE format('SELECT %L', definition) END,
		CASE relkind WHEN 'i' THEN format('DROP INDEX %s', index::regclass) END
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_namespace n ON n.oid = relnamespace,
	LATERAL (SELECT replace(pg_get_indexdef(index), format(' WITH (%s)', string_agg(
			format('%I=%s', option_name, CASE quote_ident(option_value) WHEN option_value
				THEN option_value ELSE quote_literal(option_value) END), ', ')), '')
		FROM pg_options_to_table(reloptions)) d(definition)
	WHERE indexrelid = index AND indisvalid
$$;

-- The properties of the objects with these names, which are those of quorum._schema_objects().
CREATE FUNCTION quorum._properties(objects text[]) RETURNS SETOF quorum._property
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' SET jit = off
SET quote_all_identifiers = off SET standard_conforming_strings = on SET TimeZone = 'UTC'
SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres SET extra_float_digits = 1 AS $$
	WITH o AS MATERIALIZED (
		SELECT classid, objid, object, identity,
			CASE type WHEN 'statistics object' THEN 'STATISTICS'
				WHEN 'table constraint' THEN 'CONSTRAINT'
				WHEN 'foreign-data wrapper' THEN 'FOREIGN DATA WRAPPER'
				ELSE upper(type COLLATE "C") COLLATE "default" END AS kind
		FROM (SELECT * FROM quorum._catalog_objects()
			WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) c,
			quorum._object_name(classid, objid) object, pg_identify_object(classid, objid, 0)
		WHERE object = ANY (objects)
	), owned(classid, objid, owner, acl, letter, word) AS (
		SELECT tableoid, oid, relowner, relacl, CASE relkind WHEN 'S' THEN 's' ELSE 'r' END, 'TABLE'
		FROM pg_class WHERE relkind NOT IN ('i', 'I')
		UNION ALL SELECT tableoid, oid, proowner, proacl, 'f', 'ROUTINE' FROM pg_proc
		UNION ALL SELECT tableoid, oid, typowner, typacl, 'T', 'TYPE' FROM pg_type
		UNION ALL SELECT tableoid, oid, nspowner, nspacl, 'n', 'SCHEMA' FROM pg_namespace
		UNION ALL SELECT tableoid, oid, datdba, datacl, 'd', 'DATABASE' FROM pg_database
		UNION ALL SELECT tableoid, oid, lanowner, lanacl, 'l', 'LANGUAGE' FROM pg_language
		UNION ALL SELECT tableoid, oid, srvowner, srvacl, 'S', 'FOREIGN SERVER'
		FROM pg_foreign_server
		UNION ALL SELECT tableoid, oid, fdwowner, fdwacl, 'F', 'FOREIGN DATA WRAPPER'
		FROM pg_foreign_data_wrapper
		UNION ALL SELECT classid, objid, coalesce(refobjid, 10), NULL, NULL, NULL FROM o
		LEFT JOIN (SELECT * FROM pg_shdepend WHERE deptype = 'o' AND dbid = (
			SELECT oid FROM pg_database WHERE datname = current_database())) s
			USING (classid, objid)
		WHERE kind IN ('STATISTICS', 'COLLATION', 'CONVERSION', 'OPERATOR', 'OPERATOR CLASS',
			'OPERATOR FAMILY', 'TEXT SEARCH CONFIGURATION', 'TEXT SEARCH DICTIONARY', 'PUBLICATION')
	), relation AS (
		SELECT o.*, relkind, reloptions, format('ALTER %s %s', kind, identity) AS command
		FROM o JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)
	), col AS (
		SELECT r.*, a.*,
			format('ALTER %s %s ALTER %I', CASE kind WHEN 'TABLE' THEN 'TABLE ONLY' ELSE kind END,
				identity, attname) AS column_command
		FROM relation r JOIN pg_attribute a ON attrelid = objid
		WHERE attnum > 0 AND NOT attisdropped AND kind <> 'INDEX'
	), here AS (
		SELECT oid FROM pg_database WHERE datname = current_database()
	)
	SELECT object, 0, '', NULL FROM o WHERE kind NOT IN ('INDEX', 'STATISTICS', 'DEFAULT ACL')
	UNION ALL
	SELECT p.* FROM o, quorum._index_property(object, objid) p
	WHERE kind = 'INDEX' AND stage IS NOT NULL
	UNION ALL
	SELECT object, 1, pg_get_statisticsobjdef(objid), 'DROP STATISTICS ' || identity
	FROM o WHERE kind = 'STATISTICS'
	UNION ALL
	SELECT object, 4, format('ALTER STATISTICS %s SET STATISTICS %s', identity, stxstattarget),
		format('ALTER STATISTICS %s SET STATISTICS -1', identity)
	FROM o JOIN pg_statistic_ext s ON (s.tableoid, s.oid) = (classid, objid)
	WHERE stxstattarget >= 0
	UNION ALL
	SELECT object, 2, format('ALTER %s %s OWNER TO %s', kind, identity, owner::regrole), NULL
	FROM o JOIN owned USING (classid, objid)
	UNION ALL
	SELECT p.* FROM o JOIN owned USING (classid, objid), quorum._privilege_properties(object, '',
		format(' ON %s %s', CASE letter WHEN 's' THEN 'SEQUENCE' ELSE word END, identity),
		acldefault(letter::"char", owner), acl) p
	UNION ALL
	SELECT p.* FROM col,
		quorum._privilege_properties(object, '', format(' (%I) ON %s', attname, identity),
			NULL, attacl) p
	UNION ALL
	-- Those on the objects of PostgreSQL and of extensions are listed for each grantee.
	SELECT p.* FROM (SELECT * FROM owned WHERE acl IS NOT NULL AND word IN ('TABLE', 'ROUTINE')
		AND EXISTS (SELECT FROM unnest(objects) name WHERE name ^@ 'privileges of ') OFFSET 0) w
	CROSS JOIN quorum._object_name(classid, objid) target
	JOIN unnest(objects) name ON right(name, length(target) + 4) = ' on ' || target
	JOIN (SELECT oid, quorum._object_name('pg_authid'::regclass, oid) FROM pg_roles
		UNION ALL SELECT 0, 'PUBLIC') g(grantee, grantee_name)
		ON name = format('privileges of %s on %s', grantee_name, target)
	LEFT JOIN pg_init_privs i ON (classoid, objoid, objsubid) = (classid, objid, 0),
	quorum._privilege_properties(name, '',
		format(' ON %s %s', word, (pg_identify_object(classid, objid, 0)).identity),
		coalesce(initprivs, acldefault(letter::"char", owner)), acl, grantee) p
	UNION ALL
	SELECT p.* FROM pg_parameter_acl, (SELECT oid, quorum._object_name('pg_authid'::regclass, oid)
		FROM pg_roles UNION ALL SELECT 0, 'PUBLIC') g(grantee, grantee_name),
	format('privileges of %s on parameter %s', grantee_name, parname) name,
	quorum._privilege_properties(name, '',
		' ON PARAMETER ' || (SELECT string_agg(quote_ident(part), '.')
			FROM string_to_table(parname, '.') part), NULL, paracl, grantee) p
	WHERE name = ANY (objects)
	UNION ALL
	SELECT p.* FROM o JOIN pg_default_acl d ON (d.tableoid, d.oid) = (classid, objid),
	quorum._privilege_properties(object,
		format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s ', defaclrole::regrole,
			' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace),
		' ON ' || CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES'
			WHEN 'T' THEN 'TYPES' WHEN 'f' THEN 'ROUTINES' WHEN 'n' THEN 'SCHEMAS'
			ELSE 'LARGE OBJECTS' END,
		CASE defaclnamespace WHEN 0
			THEN acldefault(translate(defaclobjtype::text, 'S', 's')::"char", defaclrole) END,
		defaclacl) p
	UNION ALL
	SELECT object, 4, format('%s IS %L', command, description), command || ' IS NULL'
	FROM o JOIN (SELECT classoid, objoid, objsubid, description FROM pg_description
		UNION ALL SELECT classoid, objoid, 0, description FROM pg_shdescription
		WHERE objoid >= 16384
	) d ON (classoid, objoid) = (classid, objid)
	LEFT JOIN pg_attribute ON (attrelid, attnum) = (objid, objsubid),
	LATERAL (SELECT CASE objsubid WHEN 0 THEN format('COMMENT ON %s %s', kind, identity)
		ELSE format('COMMENT ON COLUMN %s.%I', identity, attname) END) c(command)
	UNION ALL
	SELECT p.* FROM relation, quorum._option_properties(object, command, reloptions) p
	UNION ALL
	SELECT p.* FROM col, quorum._option_properties(object, column_command, attoptions) p
	UNION ALL
	SELECT object, 4, column_command || ' SET ' || what, column_command || ' SET ' || standard
	FROM col JOIN pg_type t ON t.oid = atttypid, LATERAL (VALUES
		('STATISTICS ' || attstattarget, 'STATISTICS -1'),
		('COMPRESSION ' || ('{"p": "pglz", "l": "lz4"}'::json ->> attcompression::text),
			'COMPRESSION default'),
		('STORAGE ' || quorum._storage_name(attstorage),
			'STORAGE ' || quorum._storage_name(typstorage))
	) s(what, standard) WHERE what <> standard AND relkind IN ('r', 'p', 'm')
	UNION ALL
	SELECT object, 4, format('ALTER TABLE %s CLUSTER ON %I', indrelid::regclass, relname),
		format('ALTER TABLE %s SET WITHOUT CLUSTER', indrelid::regclass)
	FROM o JOIN pg_index ON indexrelid = objid JOIN pg_class c ON c.oid = objid
	WHERE kind = 'INDEX' AND indisclustered
	UNION ALL
	SELECT object, 4, format('ALTER DATABASE %s CONNECTION LIMIT %s', identity, datconnlimit), NULL
	FROM o JOIN pg_database d ON (d.tableoid, d.oid) = (classid, objid)
	UNION ALL
	SELECT object, 2, format('ALTER ROLE %s %s CONNECTION LIMIT %s', identity, (
		SELECT string_agg(CASE WHEN is_on THEN '' ELSE 'NO' END || word, ' ') FROM unnest(
			ARRAY[rolsuper, rolinherit, rolcreaterole, rolcreatedb,
				rolcanlogin, rolreplication, rolbypassrls],
			'{SUPERUSER, INHERIT, CREATEROLE, CREATEDB, LOGIN, REPLICATION, BYPASSRLS}'::text[])
			a(is_on, word)), rolconnlimit), NULL
	FROM o JOIN pg_roles r ON r.oid = objid WHERE kind = 'ROLE'
	UNION ALL
	-- No statement makes this column NULL again.
	SELECT object, 2, format('UPDATE pg_authid SET rolvaliduntil = %L WHERE rolname = %L',
		rolvaliduntil, rolname), NULL
	FROM o JOIN pg_roles r ON r.oid = objid WHERE kind = 'ROLE'
	UNION ALL
	SELECT object, 4, format('ALTER ROLE %I PASSWORD %L', rolname, rolpassword), NULL
	FROM pg_authid, concat('password of ', quorum._object_name(tableoid, oid)) object
	WHERE object = ANY (objects)
	UNION ALL
	-- From 16 on, a membership has two further options.
	SELECT object, 4, format('GRANT %s TO %s%s', roleid::regrole, member::regrole,
			' WITH ' || nullif(concat_ws(', ', CASE WHEN admin_option THEN 'ADMIN OPTION' END,
				'SET ' || nullif(options ->> 'set_option', 'true'),
				'INHERIT ' || nullif(options ->> 'inherit_option', rolinherit::text)), '')),
		format('REVOKE %s FROM %s CASCADE', roleid::regrole, member::regrole)
	FROM pg_auth_members m JOIN pg_roles r ON r.oid = member, to_jsonb(m) options,
		format('membership of role %s in role %s', rolname, pg_get_userbyid(roleid)) object
	WHERE object = ANY (objects)
	UNION ALL
	SELECT p.* FROM (
		SELECT object, objid, unnest(ARRAY[0, (TABLE here)]) FROM o WHERE kind = 'ROLE'
		UNION ALL SELECT object, 0, objid FROM o WHERE kind = 'DATABASE'
		UNION ALL SELECT 'settings of all roles', 0, 0
		UNION ALL SELECT 'settings of ' || quorum._object_name('pg_authid'::regclass, oid),
			oid, (TABLE here)
		FROM pg_roles
	) s(name, role, database), quorum._setting_properties(name, role, database) p
	WHERE name = ANY (objects)
$$;

CREATE FUNCTION quorum._storage_name(letter "char") RETURNS text LANGUAGE sql IMMUTABLE
RETURN CASE letter WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN'
	ELSE 'EXTENDED' END;

-- The statements that give these objects the source's properties, in their order.
--
-- An index or statistics object is created without further properties, which the next comparison
-- finds. It is replaced only if nothing else explains the difference, since two majors may print
-- one definition differently.
CREATE FUNCTION quorum._corrections(objects text[], theirs json, OUT object text, OUT stage integer,
	OUT statement text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH here AS MATERIALIZED (SELECT * FROM quorum._properties(objects)),
	there AS MATERIALIZED (SELECT * FROM json_populate_recordset(NULL::quorum._property, theirs)),
	differing AS (
		SELECT object, -stage AS stage, undo AS statement FROM (TABLE here EXCEPT TABLE there) h
		UNION ALL
		SELECT object, stage, statement FROM (TABLE there EXCEPT TABLE here) t
	)
	SELECT object, stage, statement FROM (
		SELECT *, count(*) FILTER (WHERE abs(stage) = 1) OVER w = 1 AS is_one_sided,
			bool_and(abs(stage) = 1) OVER w AS is_unexplained
		FROM differing WINDOW w AS (PARTITION BY object)) d
	WHERE stage = 0 OR (abs(stage) = 1) = (is_one_sided OR is_unexplained)
	ORDER BY object, stage, statement
$$;

-- Corrects this database's properties. Returns no row if a difference is not one of properties,
-- or if no member can tell. Otherwise either `corrected` or `obstacle` is set.
-- `recurring` has the causes that have come back so often that they need a person.
CREATE FUNCTION quorum._correct_properties(recurring text[], OUT source text, OUT cause text,
	OUT corrected text, OUT obstacle text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms'
SET quorum.replicate_ddl = off SET session_replication_role = replica
SET client_min_messages = error AS $$
DECLARE
	me record := (SELECT m FROM quorum._members() m JOIN quorum._status() USING (node_id));
	objects text[] := ARRAY(SELECT DISTINCT object FROM quorum._own_schema_differences()
		WHERE object IN (SELECT object FROM quorum._schema_difference WHERE node_id = me.node_id));
	-- These are harmless by their kind, also where we know no statement that corrects them.
	harmless text :=
		'^(privileges of|membership of|settings of|password of|default acl|statistics object) ';
	theirs json;
	planned json;
	c record;
	command text;
BEGIN
	SELECT node_name INTO source FROM quorum.members
	WHERE reachable AND stopped_index IS NULL AND kind <> 'witness' AND version = me.version
		AND node_id NOT IN (SELECT node_id FROM quorum._schema_difference
			WHERE object = ANY (objects))
	ORDER BY applied_index DESC NULLS LAST LIMIT 1;
	IF objects = '{}' OR source IS NULL THEN
		RETURN;
	END IF;
	theirs := quorum._ask_member(source,
		format('SELECT json_agg(p) FROM quorum._properties(%L) p', objects));
	planned := (SELECT json_agg(p) FROM quorum._corrections(objects, theirs) p);
	IF EXISTS (SELECT FROM unnest(objects) o(object)
		LEFT JOIN json_populate_recordset(NULL::quorum._property, planned) p USING (object)
		WHERE coalesce(stage = 0, object !~ harmless))
	THEN
		RETURN;
	END IF;

	cause := (SELECT f.cause FROM quorum._local_findings('', '', '') f WHERE kind = 'schema');
	IF EXISTS (SELECT FROM unnest(recurring) earlier WHERE earlier ^@ cause) THEN
		obstacle := 'this difference was corrected three times within quorum.auto_repair_interval';
		RETURN NEXT;
		RETURN;
	END IF;
	FOR c IN
		SELECT object, array_agg(statement ORDER BY ordinality) AS statements
		FROM json_populate_recordset(NULL::quorum._property, planned) WITH ORDINALITY
		WHERE statement IS NOT NULL GROUP BY object
	LOOP
		BEGIN
			FOREACH command IN ARRAY c.statements LOOP
				PERFORM quorum._run_locally(command);
			END LOOP;
			corrected := concat_ws(', ', corrected, c.object);
		EXCEPTION
			-- The object lacks a column, say, so it differs in more than properties.
			WHEN syntax_error_or_access_rule_violation THEN
				IF c.object !~ harmless THEN
					RETURN;
				END IF;
				obstacle := SQLERRM;
			WHEN OTHERS THEN
				obstacle := SQLERRM;
		END;
	END LOOP;
	-- Statements that have changed nothing are no correction. A job builds its index later.
	IF planned::text IS NOT DISTINCT FROM (SELECT json_agg(p)::text
			FROM quorum._corrections(objects, theirs) p)
		AND NOT EXISTS (SELECT FROM json_populate_recordset(NULL::quorum._property, planned)
			WHERE stage = 1 AND statement ^@ 'INSERT')
	THEN
		corrected := NULL;
	END IF;
	obstacle := CASE WHEN corrected IS NULL THEN format(
		'a rebuild is not worth it, and %s has to be corrected in place%s', objects[1],
		': ' || obstacle) END;
	RETURN NEXT;
END
$$;

--
-- At home
--

CREATE VIEW quorum._database_that_differs AS
SELECT 0::oid AS database WHERE EXISTS (SELECT FROM quorum._own_schema_differences())
UNION ALL
SELECT database FROM quorum._surveyed, quorum._status()
WHERE schema_differences @> jsonb_build_array(jsonb_build_object('node_id', node_id))
	AND is_damaged;
REVOKE ALL ON quorum._database_that_differs FROM PUBLIC;

-- Returns NULL if only a rebuild would do, '' if nothing holds the correction back, and else
-- the obstacle.
--
-- A comparison waits for the apply worker, and so cannot follow a correction in the transaction
-- that has its locks. The next call makes up for that. A rebuild must rest on a fresh comparison,
-- too. So must a correction while another member differs: the two may have tied without a third,
-- which would be taken for the right one.
CREATE FUNCTION quorum._correct_schemas(may_rebuild boolean) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	number oid;
	result record;
	obstacle text;
BEGIN
	UPDATE quorum._own_repair SET attempts = 1 WHERE method = 'alter' AND attempts = 0;
	IF FOUND OR may_rebuild
		OR (SELECT count(DISTINCT node_id) > 1 FROM quorum._all_schema_differences
			WHERE quorum._is_mendable(object, problem))
	THEN
		PERFORM quorum._ask_database(database, 'SELECT count(*) FROM quorum._compare_schemas()')
		FROM quorum._database_that_differs;
	END IF;
	FOR number IN TABLE quorum._database_that_differs LOOP
		-- The survey may be out of date.
		CONTINUE WHEN quorum._ask_database(number,
			'SELECT count(*) FROM quorum._own_schema_differences()') = '0';
		SELECT * INTO result FROM json_to_record(quorum._ask_database(number, format(
			'SELECT to_json(r) FROM quorum._correct_properties(%L) r', ARRAY(
				SELECT r.cause FROM quorum._repair r JOIN quorum._status() USING (node_id)
				WHERE (method, database) = ('alter', number)
					AND started > now() - current_setting('quorum.auto_repair_interval')::interval
				GROUP BY r.cause HAVING count(*) >= 3)))::json)
			r(source text, cause text, corrected text, obstacle text);
		IF result.source IS NULL THEN
			RETURN NULL;
		ELSIF result.corrected IS NOT NULL THEN
			PERFORM quorum._begin_repair('alter', -1, NULL,
				result.cause || quorum._in_database(number), result.source, false, false, number);
			PERFORM quorum._end_repair('repaired', 'corrected: ' || left(result.corrected, 500));
			RETURN '';
		END IF;
		obstacle := coalesce(obstacle, result.obstacle || quorum._in_database(number));
	END LOOP;
	RETURN coalesce(obstacle, '');
END
$$;
