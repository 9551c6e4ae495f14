-- The last part of the update script from the last release: what needs the new objects.

-- before.sql has moved the objects with old names to schema quorum_old_names. What users have
-- stored with them stays there as ordinary objects, and the rest is dropped.

-- The successors get the owners and privileges of the three old views. GRANT and REVOKE would
-- record an administrator's choices as the extension's own, which a dump leaves out.
DO $$
DECLARE
	v record;
	lost text;
BEGIN
	FOR v IN
		SELECT o.oid AS old, n.oid AS new, o.relname, o.relowner, o.relacl, n.relacl AS own_acl
		FROM pg_class o JOIN pg_class n USING (relname)
		WHERE o.relnamespace = 'quorum_old_names'::regnamespace AND o.relkind = 'v'
			AND n.relnamespace = 'quorum'::regnamespace
	LOOP
		SELECT string_agg(item, ', ') INTO lost FROM (
			SELECT format('%s on column %I', attacl, attname) FROM pg_attribute a
			WHERE attrelid IN (v.old, v.new) AND attacl IS NOT NULL AND NOT EXISTS (
				SELECT FROM pg_attribute b WHERE b.attname = a.attname
					AND b.attrelid IN (v.old, v.new) AND b.attrelid <> a.attrelid
					AND (a.attrelid = v.old OR b.attacl @> a.attacl))
			UNION ALL
			SELECT format('%s on table quorum._idempotency', item) FROM unnest(v.own_acl) item
			WHERE v.relname = 'idempotency'
				AND NOT coalesce(v.relacl, acldefault('r', v.relowner)) @> item
				AND NOT acldefault('r', (SELECT relowner FROM pg_class WHERE oid = v.new)) @> item
		) l (item);
		IF lost IS NOT NULL THEN
			RAISE WARNING 'privileges under old names do not pass to quorum.%', v.relname
				USING DETAIL = format('They were %s.', lost);
		END IF;

		EXECUTE format('ALTER TABLE %s OWNER TO %s', v.new::regclass, v.relowner::regrole);
		UPDATE pg_class SET relacl = coalesce(v.relacl, acldefault('r', relowner))
		WHERE oid = v.new;
		UPDATE pg_attribute n SET attacl = o.attacl FROM pg_attribute o
		WHERE (n.attrelid, o.attrelid, n.attname) = (v.new, v.old, o.attname)
			AND coalesce(n.attacl, o.attacl) IS NOT NULL;
		UPDATE pg_init_privs n SET initprivs = o.initprivs FROM pg_init_privs o
		WHERE (n.objoid, o.objoid, n.objsubid, o.objsubid) = (v.new, v.old, 0, 0)
			AND (n.classoid, o.classoid) = ('pg_class'::regclass, 'pg_class'::regclass)
			AND v.relname <> 'idempotency';

		DELETE FROM pg_shdepend USING pg_database d WHERE datname = current_database()
			AND (dbid, classid, objid, deptype) = (d.oid, 'pg_class'::regclass, v.new, 'a');
		INSERT INTO pg_shdepend
		SELECT dbid, classid, v.new, coalesce(n.attnum, 0), refclassid, refobjid, deptype
		FROM pg_shdepend JOIN pg_database d ON d.oid = dbid AND datname = current_database()
		LEFT JOIN pg_attribute o ON (o.attrelid, o.attnum) = (objid, objsubid)
		LEFT JOIN pg_attribute n ON (n.attrelid, n.attname) = (v.new, o.attname)
		WHERE (classid, objid, deptype) = ('pg_class'::regclass, v.old, 'a')
			AND (objsubid = 0 OR n.attnum IS NOT NULL);
	END LOOP;
END
$$;

-- The objects that before.sql has noted follow the names of those views. A script may replace
-- only what belongs to its extension. An object that cannot follow stays with the old view.
DO $$
DECLARE
	f record;
BEGIN
	FOR f IN
		SELECT * FROM json_to_recordset(current_setting('pg_quorum_update.followers')::json)
			r (kind text, identity text, definition text)
	LOOP
		BEGIN
			EXECUTE format('ALTER EXTENSION pg_quorum ADD %s %s', f.kind, f.identity);
			EXECUTE f.definition;
			EXECUTE format('ALTER EXTENSION pg_quorum DROP %s %s', f.kind, f.identity);
		EXCEPTION WHEN syntax_error_or_access_rule_violation OR data_exception
			OR feature_not_supported OR object_in_use
		THEN
			RAISE WARNING '% could not be defined again: %', f.identity, SQLERRM;
		END;
	END LOOP;
END
$$;

-- The old objects are written again on today's names, so that a dump can restore them.
-- A latch or a semaphore cannot work, so its functions say so.
CREATE OR REPLACE VIEW quorum_old_names.idempotency AS
SELECT *, xact_id AS token FROM quorum.idempotency;

CREATE OR REPLACE VIEW quorum_old_names.join_progress AS
SELECT phase, source, entry, table_name, tables_done, tables_total, bytes, bytes_total, rows, rate,
	elapsed, estimated_time, attempts, table_name AS "table", database
FROM quorum.join_progress;

CREATE OR REPLACE VIEW quorum_old_names.stat_replication AS
SELECT *, sessions_canceled AS sessions_doomed, status_unknown AS outcome_unknown,
	commit_order_waits AS turn_waits, commit_order_wait_ms AS turn_wait_ms,
	raft_max_loop_ms AS raft_longest_turn_ms
FROM quorum.stat_replication;

DO $$
DECLARE
	f record;
BEGIN
	FOR f IN
		SELECT oid, proname FROM pg_proc
		WHERE pronamespace = 'quorum_old_names'::regnamespace AND proname ~ '^(latch|semaphore)_'
	LOOP
		EXECUTE format(
			'CREATE OR REPLACE FUNCTION quorum_old_names.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L',
			f.proname, pg_get_function_arguments(f.oid), pg_get_function_result(f.oid),
			format('BEGIN RAISE feature_not_supported USING MESSAGE = %L, HINT = %L; END',
				format('function quorum.%s has been removed', f.proname),
				CASE WHEN f.proname ^@ 'latch'
				THEN 'Use a counter in a replicated table, and NOTIFY.'
				ELSE 'Use quorum.try_advisory_lock(key, wait, lease) with a key for each permit.'
				END));
	END LOOP;
END
$$;

-- Each old object is dropped unless something needs it. The others leave the extension.
--
-- Members update at different moments, and may have objects of their own, so they need not keep
-- the same ones. The kept objects therefore count as local, and the members do not compare them.
DO $$
DECLARE
	has_latches constant boolean := EXISTS (TABLE quorum_old_names.latch);
	old_schema constant oid := 'quorum_old_names'::regnamespace;
	kept_schema name;
	classes oid[] := ARRAY['pg_namespace'::regclass];
	objects oid[] := ARRAY[old_schema];
	o record;
	users text;
BEGIN
	-- A table sync from an updated member may have brought a schema of the first name.
	SELECT candidate INTO STRICT kept_schema
	FROM generate_series(1, 1000) i, concat('quorum_kept', '_' || nullif(i, 1)) candidate
	WHERE to_regnamespace(candidate) IS NULL ORDER BY i LIMIT 1;
	EXECUTE format('ALTER SCHEMA quorum_old_names RENAME TO %I', kept_schema);

	FOR o IN
		SELECT classid, objid, type, identity
		FROM pg_depend, pg_identify_object(classid, objid, 0)
		WHERE (refclassid, refobjid) = ('pg_namespace'::regclass, old_schema)
		ORDER BY array_position('{function, view, table, type}', type), identity COLLATE "C"
	LOOP
		BEGIN
			IF o.type = 'table' AND has_latches THEN
				RAISE WARNING 'the stored latches are kept in the ordinary table %', o.identity
					USING DETAIL = 'The table is not replicated, so a new member gets no rows.',
					HINT = 'Copy what you need into a replicated table, and drop this one.';
			ELSE
				EXECUTE format('DROP %s %s', o.type, o.identity);
				CONTINUE;
			END IF;
		EXCEPTION WHEN dependent_objects_still_exist THEN
			GET STACKED DIAGNOSTICS users = PG_EXCEPTION_DETAIL;
			RAISE WARNING '% % is kept as an ordinary object, since other objects use it',
				o.type, o.identity USING DETAIL = users, HINT = format(
				'Give those objects the successors that the changelog names, and drop schema %I.',
				kept_schema);
		END;
		EXECUTE format('ALTER EXTENSION pg_quorum DROP %s %s', o.type, o.identity);
		classes := classes || o.classid;
		objects := objects || o.objid;
	END LOOP;

	IF cardinality(objects) = 1 THEN
		EXECUTE format('DROP SCHEMA %I', kept_schema);
		RETURN;
	END IF;
	EXECUTE format('ALTER EXTENSION pg_quorum DROP SCHEMA %I', kept_schema);
	EXECUTE format('COMMENT ON SCHEMA %I IS %L', kept_schema,
		'what the update of pg_quorum to 1.4 has kept of its old names');
	-- Logical decoding skips the extension's tables by this field.
	UPDATE pg_class c SET relrewrite = 0 FROM pg_class t
	WHERE t.relnamespace = old_schema AND c.oid IN (t.oid, t.reltoastrelid) AND c.relrewrite <> 0;
	PERFORM quorum._set_origins(classes, objects,
		array_fill('local'::text, ARRAY[cardinality(objects)]));
END
$$;

-- What needs no conversion, but the administrator's attention.
DO $$
DECLARE
	o record;
BEGIN
	-- A permit was a shared lock under a lease all along, and stays one.
	FOR o IN
		SELECT part[1] AS name, sum(part[2]::bigint) AS permits
		FROM quorum.lock_grant,
			regexp_match(key, '^quorum[.]semaphore/(.+)/([0-9]{1,10})/[0-9]+/[-0-9a-f]+$') part
		WHERE lease IS NOT NULL AND part IS NOT NULL GROUP BY 1 ORDER BY 1
	LOOP
		RAISE WARNING 'the permits of semaphore "%" are kept as shared locks', o.name USING
			DETAIL = format('Leases hold %s. In quorum.locks, their keys begin with "%s".',
				o.permits, 'quorum.semaphore/'),
			HINT = 'They end with their leases, or by quorum.advisory_unlock_token(key, token).';
	END LOOP;

	-- PostgreSQL records no dependencies for a body that is a string.
	FOR o IN
		SELECT p.oid::regprocedure AS function, mention[1] AS name
		FROM pg_proc p, regexp_match(prosrc, '(?ix) ( \mquorum\.(?:outcome|latches|_idempotency)\M
			| \m(?:transaction_token|latch_(?:create|count_down|await|drop)|sequence_claim
				|semaphore_(?:acquire|release)|ddl_gate_timeout|outcome_retention|sequence_stride
				|xa_errors
				|sessions_doomed|outcome_unknown|turn_waits|turn_wait_ms|raft_longest_turn_ms)\M )'
			) mention
		WHERE p.oid >= 16384 AND mention IS NOT NULL
			AND (SELECT nspname FROM pg_namespace WHERE oid = pronamespace) !~ '^quorum($|_kept)'
		ORDER BY p.oid
	LOOP
		RAISE WARNING 'function % mentions %, which has been removed', o.function, o.name
			USING HINT = 'The changelog of pg_quorum 1.4 names the successor.';
	END LOOP;
END
$$;
