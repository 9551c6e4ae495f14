-- The first part of the update script from the last release: what script.pl cannot derive.
-- That is ALTER TABLE, and DROP or SET SCHEMA of a view or function whose result columns change.

-- This version lacks the old names of 1.3, but users' objects may depend on them. So the old
-- objects move to a schema of their own here, and after.sql drops those that nothing needs.
-- Messages are warnings, since PostgreSQL shows no notice of an extension's script.

-- Settings of roles, databases and functions get their new names. Where one list has both names,
-- the later entry stays, which is the one that took effect.
DO $$
DECLARE
	old_names constant text[] :=
		'{quorum.ddl_gate_timeout, quorum.outcome_retention, quorum.sequence_stride,
		quorum.xa_errors}';
	new_names constant text[] :=
		'{quorum.ddl_lock_timeout, quorum.xact_status_retention, NULL, NULL}';
	o record;
	renamed text[];
BEGIN
	FOR o IN
		SELECT * FROM (
			SELECT NULL::oid, setdatabase, setrole, setconfig,
				concat_ws(' in ', coalesce('role ' || nullif(setrole, 0)::regrole, 'all roles'),
					(SELECT 'database ' || quote_ident(datname) FROM pg_database
					WHERE oid = setdatabase))
			FROM pg_db_role_setting
			UNION ALL
			SELECT oid, NULL, NULL, proconfig, pg_describe_object(tableoid, oid, 0)
			FROM pg_proc WHERE proconfig IS NOT NULL
		) s (function, database, role, settings, description)
		WHERE EXISTS (SELECT FROM unnest(settings) item
			WHERE lower(split_part(item, '=', 1)) = ANY (old_names))
	LOOP
		SELECT array_agg(name || value ORDER BY n) INTO renamed FROM (
			SELECT DISTINCT ON (1) CASE WHEN i IS NULL THEN given ELSE new_names[i] END,
				substr(item, length(given) + 1), n
			FROM unnest(o.settings) WITH ORDINALITY u (item, n), split_part(item, '=', 1) given,
				array_position(old_names, lower(given)) i
			ORDER BY 1, n DESC
		) s (name, value, n) WHERE name IS NOT NULL;

		UPDATE pg_proc SET proconfig = renamed WHERE oid = o.function;
		UPDATE pg_db_role_setting SET setconfig = renamed
		WHERE (setdatabase, setrole) = (o.database, o.role);
		DELETE FROM pg_db_role_setting WHERE setconfig IS NULL;
		RAISE WARNING 'the settings of % had old names, and were converted', o.description
			USING DETAIL = format('They were %s, and are %s.', o.settings, coalesce(renamed, '{}'));
	END LOOP;

	FOR o IN
		SELECT oid, parname, paracl, new_name FROM pg_parameter_acl
		JOIN unnest(old_names, new_names) u (parname, new_name) USING (parname)
	LOOP
		IF o.new_name IS NULL OR o.new_name IN (SELECT parname FROM pg_parameter_acl) THEN
			DELETE FROM pg_parameter_acl WHERE oid = o.oid;
			DELETE FROM pg_shdepend WHERE (classid, objid) = ('pg_parameter_acl'::regclass, o.oid);
			RAISE WARNING 'the privileges on setting % were removed with that setting', o.parname
				USING DETAIL = format('They were %s.', o.paracl);
		ELSE
			UPDATE pg_parameter_acl SET parname = o.new_name WHERE oid = o.oid;
			RAISE WARNING 'the privileges on setting % have passed to %', o.parname, o.new_name;
		END IF;
	END LOOP;
END
$$;

-- Three views are made again without their old columns. A view or function that uses only the
-- other columns is to follow the name, so we note its definition while that prints the name.
-- All other objects stay with the old view. Among them are those that use its whole row, and
-- those with a user's type whose constants could run a domain's check with our rights.
SELECT set_config('extra_float_digits', '3', true), set_config('DateStyle', 'ISO', true);
DO $$
DECLARE
	views constant regclass[] :=
		'{quorum.idempotency, quorum.join_progress, quorum.stat_replication}';
	old_columns constant name[] := '{token, table, sessions_doomed, outcome_unknown, turn_waits,
		turn_wait_ms, raft_longest_turn_ms}';
BEGIN
	PERFORM set_config('pg_quorum_update.followers', coalesce(json_agg(f), '[]')::text, true)
	FROM (
		SELECT c.tableoid AS classid, c.oid AS objid, r.tableoid AS user_class, r.oid AS user_id,
			'VIEW' AS kind, ev_action::text AS tree,
			format('CREATE OR REPLACE VIEW %s %s AS %s', c.oid::regclass,
				'WITH (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(c.oid))
		FROM pg_class c JOIN pg_rewrite r ON ev_class = c.oid AND ev_type = '1'
		WHERE relkind = 'v' AND relpersistence = 'p' AND c.oid <> ALL (views) AND r.oid IN (
			SELECT objid FROM pg_depend WHERE refobjid = ANY (views))
		UNION ALL
		SELECT tableoid, oid, tableoid, oid, 'ROUTINE', prosqlbody::text, pg_get_functiondef(oid)
		FROM pg_proc WHERE prosqlbody IS NOT NULL AND oid IN (
			SELECT objid FROM pg_depend WHERE refobjid = ANY (views))
	) o (classid, objid, user_class, user_id, kind, tree, definition),
		LATERAL (SELECT kind, identity, definition FROM pg_identify_object(classid, objid, 0)) f
	WHERE tree NOT LIKE '%:varattno 0 %' AND NOT EXISTS (
		SELECT FROM pg_depend d
		LEFT JOIN pg_attribute ON (refclassid, refobjid, refobjsubid) =
			('pg_class'::regclass, attrelid, attnum)
		LEFT JOIN pg_type t ON (refclassid, refobjid) = (t.tableoid, t.oid)
		WHERE (d.classid, d.objid) = (user_class, user_id)
			AND (attrelid = ANY (views) AND attname = ANY (old_columns)
				OR typtype NOT IN ('b', 'e') OR typelem <> 0)
			OR (d.classid, d.objid, deptype) = (o.classid, o.objid, 'e'));
END
$$;

CREATE SCHEMA quorum_old_names;
GRANT USAGE ON SCHEMA quorum_old_names TO PUBLIC;

ALTER VIEW quorum.join_progress SET SCHEMA quorum_old_names;
ALTER VIEW quorum.stat_replication SET SCHEMA quorum_old_names;

DO $$
DECLARE
	f regprocedure;
BEGIN
	ALTER VIEW quorum.idempotency SET SCHEMA quorum_old_names;
	ALTER TABLE quorum._idempotency RENAME TO idempotency;

	DELETE FROM quorum._added_table WHERE rel = 'quorum.latch'::regclass;
	ALTER TABLE quorum.latch SET SCHEMA quorum_old_names;
	ALTER VIEW quorum.latches SET SCHEMA quorum_old_names;
	ALTER VIEW quorum.sequence_claim SET SCHEMA quorum_old_names;
	ALTER DOMAIN quorum._member_name SET SCHEMA quorum_old_names;
	FOR f IN
		SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace
			AND proname = ANY ('{outcome, transaction_token, latch_create, latch_count_down,
				latch_drop, latch_await, semaphore_acquire, semaphore_release}')
		UNION ALL
		SELECT unnest(ARRAY['quorum.join_cluster(text, boolean)',
			'quorum.resync_table(regclass, varchar, varchar)',
			'quorum.resync_table(regclass, quorum_old_names._member_name)']::regprocedure[])
	LOOP
		EXECUTE format('ALTER FUNCTION %s SET SCHEMA quorum_old_names', f);
	END LOOP;
END
$$;

-- An earlier repair has no code, so a copy of the table is tried again before a rebuild.
ALTER TABLE quorum.resync_state ADD COLUMN code text;

-- The owner of a table no longer needs quorum_admin for these functions, nor the owner of
-- a counter.
REVOKE ALL ON FUNCTION quorum.fence_row(), quorum._fence_children(regclass),
	quorum._fixed_resource("any"), quorum._execute_on_latest(text), quorum.lamport_drop(text)
	FROM quorum_admin;

-- The registers that exist keep their readers.
ALTER TABLE quorum.register ADD COLUMN is_private boolean;
