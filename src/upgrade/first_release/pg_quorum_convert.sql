-- The steps by which "pg_quorum upgrade" converts one database of the first release, as functions of
-- its session. That is a single-user backend, in which pg_quorum is not preloaded.

CREATE FUNCTION pg_temp.stage_files(applied_index bigint, OUT old_first_index bigint, OUT first_index bigint, OUT next_member bigint)
AS '$libdir/pg_quorum', 'first_release_stage_files' LANGUAGE C STRICT;

CREATE FUNCTION pg_temp.install_files() RETURNS void
AS '$libdir/pg_quorum', 'first_release_install_files' LANGUAGE C;

CREATE FUNCTION pg_temp.statuses(bigint, bigint) RETURNS TABLE (first_index bigint, last_index bigint, newest timestamptz,
	expired boolean, node_id bigint, incarnation bigint, first_counter bigint, last_counter bigint)
AS '$libdir/pg_quorum', 'first_release_statuses' LANGUAGE C STRICT;

CREATE TEMPORARY VIEW member_object AS
SELECT classid, objid FROM pg_depend
WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'
	AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'pg_quorum');

CREATE FUNCTION pg_temp.applied_index() RETURNS bigint LANGUAGE sql
RETURN coalesce((SELECT remote_lsn - '0/0' FROM pg_replication_origin_status WHERE external_id = 'pg_quorum'), 0);

CREATE FUNCTION pg_temp.has_file(name text) RETURNS boolean LANGUAGE sql
RETURN (pg_stat_file('pg_quorum/' || name, true)).size IS NOT NULL;

-- Work that only the first release can finish.
CREATE PROCEDURE pg_temp.check_member() LANGUAGE plpgsql AS $$
DECLARE
	work text := CASE
		WHEN pg_temp.has_file('image') OR pg_temp.has_file('log.old') THEN 'joining its cluster, or catching up by a copy of the tables'
		WHEN EXISTS (SELECT FROM quorum.resync_state WHERE ahead_until > pg_temp.applied_index()) THEN 'repairing a table'
	END;
BEGIN
	IF work IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this server was stopped while it was ' || work,
			HINT = 'Start the cluster with the first release, wait until this member has caught up, and stop it again. Or replace this member.';
	END IF;
END
$$;

--
-- What users have built on the extension
--

-- Takes back the privileges that differ from those of the install script, which would otherwise
-- count as the extension's own, and be missing from dumps.
CREATE PROCEDURE pg_temp.suspend_privileges() LANGUAGE plpgsql AS $$
DECLARE
	p record;
BEGIN
	CREATE TEMPORARY TABLE privilege AS
	WITH object AS (
		SELECT 'FUNCTION' AS kind, oid::regprocedure::text AS name, NULL::name AS attname, proacl AS acl,
			acldefault('f', proowner) AS standard, classid, objid
		FROM pg_proc JOIN member_object ON (classid, objid) = (tableoid, oid)
		UNION ALL
		SELECT 'TABLE', oid::regclass::text, NULL, relacl, acldefault('r', relowner), classid, objid
		FROM pg_class JOIN member_object ON (classid, objid) = (tableoid, oid)
		UNION ALL
		SELECT 'TABLE', attrelid::regclass::text, attname, attacl, NULL, NULL, NULL
		FROM pg_attribute JOIN member_object ON (classid, objid) = ('pg_class'::regclass, attrelid) WHERE attacl IS NOT NULL
		UNION ALL
		SELECT 'SCHEMA', nspname, NULL, nspacl, acldefault('n', nspowner), classid, objid
		FROM pg_namespace JOIN member_object ON (classid, objid) = (tableoid, oid)
	)
	SELECT kind, name, attname, privilege_type, is_grantable IS NOT NULL AS is_granted,
		CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS grantee,
		CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END AS option
	FROM object o LEFT JOIN pg_init_privs i ON (i.classoid, i.objoid, i.objsubid) = (o.classid, o.objid, 0),
		LATERAL (SELECT grantee, privilege_type, present.is_grantable
			FROM aclexplode(coalesce(acl, standard)) present
			FULL JOIN aclexplode(coalesce(initprivs, standard)) initial USING (grantee, privilege_type)
			WHERE present.is_grantable IS DISTINCT FROM initial.is_grantable) changed;

	FOR p IN TABLE privilege LOOP
		EXECUTE format(CASE WHEN p.is_granted THEN 'REVOKE %s %s ON %s %s FROM %s CASCADE' ELSE 'GRANT %s %s ON %s %s TO %s' END,
			p.privilege_type, '(' || quote_ident(p.attname) || ')', p.kind, p.name, p.grantee);
	END LOOP;
END
$$;

-- The old forms of join_cluster and resync_table call the new ones, which need the same privileges.
CREATE PROCEDURE pg_temp.restore_privileges() LANGUAGE plpgsql AS $$
DECLARE
	p record;
BEGIN
	FOR p IN
		SELECT privilege.*, coalesce(f.oid::regprocedure::text, name) AS target
		FROM privilege LEFT JOIN pg_proc f ON f.pronamespace = 'quorum'::regnamespace
			AND f.proname = substring(name, '^quorum\.(join_cluster|resync_table)\(')
	LOOP
		BEGIN
			EXECUTE format(CASE WHEN p.is_granted THEN 'GRANT %s %s ON %s %s TO %s %s' ELSE 'REVOKE %s %s ON %s %s FROM %s' END,
				p.privilege_type, '(' || quote_ident(p.attname) || ')', p.kind, p.target, p.grantee, p.option);
		EXCEPTION WHEN undefined_table OR undefined_column OR undefined_function THEN
			NULL;	-- an internal object that today's version lacks
		END;
	END LOOP;
END
$$;

-- Moves what the script of 1.0 cannot replace out of the extension and its schema. Users' objects
-- that refer to it are noted with a statement that defines them again, by name; so is clock_status,
-- the one such view that the script does not replace.
CREATE PROCEDURE pg_temp.set_aside() LANGUAGE plpgsql AS $$
DECLARE
	o record;
BEGIN
	CREATE TEMPORARY TABLE aside AS
	SELECT classid, objid, CASE relkind WHEN 'r' THEN 'TABLE' ELSE 'VIEW' END AS kind
	FROM pg_class JOIN member_object ON (classid, objid) = (tableoid, oid)
	WHERE relkind = 'r' OR relname ~ '^(_.*|members|stat_replication|join_progress|latches)$'
	UNION ALL
	SELECT classid, objid, 'FUNCTION'
	FROM pg_proc JOIN member_object ON (classid, objid) = (tableoid, oid)
	WHERE proname ~ '^(_(?!clock_).*|outcome|transaction_token|join_cluster|resync_table|latch_.*|semaphore_.*)$';

	CREATE TEMPORARY TABLE dependent AS
	SELECT DISTINCT CASE d.classid
		WHEN 'pg_rewrite'::regclass THEN (
			SELECT regexp_replace(pg_get_ruledef(r.oid), '^CREATE', 'CREATE OR REPLACE')
			FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class
			WHERE r.oid = d.objid AND relkind <> 'm'
				AND ((c.tableoid, c.oid) NOT IN (TABLE member_object) OR c.oid = 'quorum.clock_status'::regclass))
		WHEN 'pg_proc'::regclass THEN (
			SELECT pg_get_functiondef(oid) FROM pg_proc
			WHERE oid = d.objid AND prokind <> 'a' AND (tableoid, oid) NOT IN (TABLE member_object))
		WHEN 'pg_attrdef'::regclass THEN (
			SELECT format('ALTER TABLE ONLY %s ALTER %I SET DEFAULT %s', adrelid::regclass, attname, pg_get_expr(adbin, adrelid))
			FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
			WHERE oid = d.objid AND attgenerated = '')
		WHEN 'pg_policy'::regclass THEN (
			SELECT concat(format('ALTER POLICY %I ON %s', polname, polrelid::regclass),
				' USING (' || pg_get_expr(polqual, polrelid) || ')', ' WITH CHECK (' || pg_get_expr(polwithcheck, polrelid) || ')')
			FROM pg_policy WHERE oid = d.objid)
		WHEN 'pg_type'::regclass THEN (
			SELECT format('ALTER DOMAIN %s SET DEFAULT %s', oid::regtype, pg_get_expr(typdefaultbin, 0))
			FROM pg_type WHERE oid = d.objid AND typdefaultbin IS NOT NULL)
		END AS statement
	FROM pg_depend d JOIN aside a ON (d.refclassid, d.refobjid) = (a.classid, a.objid) WHERE d.deptype = 'n';

	CREATE SCHEMA quorum_9f2a461;
	FOR o IN SELECT kind, identity FROM aside, pg_identify_object(classid, objid, 0) LOOP
		EXECUTE format('ALTER EXTENSION pg_quorum DROP %s %s', o.kind, o.identity);
		EXECUTE format('ALTER %s %s SET SCHEMA quorum_9f2a461', o.kind, o.identity);
	END LOOP;
END
$$;

CREATE PROCEDURE pg_temp.drop_aside() LANGUAGE plpgsql AS $$
DECLARE
	command text;
	detail text;
BEGIN
	FOR command IN SELECT statement FROM dependent WHERE statement IS NOT NULL LOOP
		EXECUTE command;
	END LOOP;
	FOR command IN
		SELECT format('DROP %s %s', kind, string_agg(identity, ', ')) FROM aside, pg_identify_object(classid, objid, 0)
		GROUP BY kind ORDER BY array_position('{VIEW,FUNCTION,TABLE}', kind)
	LOOP
		EXECUTE command;
	END LOOP;
	DROP SCHEMA quorum_9f2a461;
EXCEPTION WHEN dependent_objects_still_exist OR syntax_error_or_access_rule_violation THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
	RAISE dependent_objects_still_exist USING
		MESSAGE = format('an object in database "%s" depends on a part of pg_quorum that has changed', current_database()),
		DETAIL = replace(coalesce(nullif(detail, ''), SQLERRM || ': ' || command), 'quorum_9f2a461', 'quorum'),
		HINT = 'Start the server, drop the object, and create it again after the upgrade.';
END
$$;

--
-- State
--

-- Key type 3 was a semaphore, whose grants are shared locks now; 4 was an election.
CREATE PROCEDURE pg_temp.convert_locks() LANGUAGE plpgsql AS $$
BEGIN
	CREATE TEMPORARY TABLE permit AS
	SELECT token, quorum._semaphore_key(key, weight::integer, delay::integer, token::text) AS key
	FROM quorum_9f2a461.lock_grant WHERE key_type = 3;
	CREATE INDEX ON permit (token);

	INSERT INTO quorum.lock_grant
	SELECT coalesce(p.key, g.key), CASE key_type WHEN 3 THEN 1 WHEN 4 THEN 3 ELSE key_type END, token, least(mode, 2),
		node_id, boot, session, pid, lease, request_node, request_boot, request_counter,
		max_hold, delay, lease_time, hold_count, acquired_at, 0
	FROM quorum_9f2a461.lock_grant g LEFT JOIN permit p USING (token);

	INSERT INTO quorum.lock_memory
	SELECT key, least(key_type, 3), token, mode, released, released_at FROM quorum_9f2a461.lock_memory WHERE key_type <> 3;

	INSERT INTO quorum.lock_loss
	SELECT index, n, CASE key_type WHEN 3 THEN quorum._semaphore_key(key, 1, 0, token::text) ELSE key END,
		CASE key_type WHEN 3 THEN 1 WHEN 4 THEN 3 ELSE key_type END, token, least(mode, 2),
		node_id, pid, lease, cause, lost_at, role, reason
	FROM quorum_9f2a461.lock_loss;

	INSERT INTO quorum.latch TABLE quorum_9f2a461.latch;
END
$$;

-- Each member drew every nth value of a replicated table's sequence, from a start that was rounded
-- up for it. The sequence continues above all claims and keys, except those that users have chosen
-- in the upper half of its range. Unlike setval(), RESTART is transactional.
CREATE PROCEDURE pg_temp.convert_sequences() LANGUAGE plpgsql AS $$
DECLARE
	s record;
	used bigint;
	highest_key bigint;
BEGIN
	FOR s IN
		SELECT q.*, attrelid, attname, atttypid
		FROM pg_sequence q
		JOIN pg_depend d ON (d.classid, d.objid, d.refclassid) = ('pg_class'::regclass, seqrelid, 'pg_class'::regclass)
		JOIN pg_attribute ON (attrelid, attnum) = (d.refobjid, d.refobjsubid)
		WHERE d.deptype IN ('a', 'i') AND attrelid IN (SELECT relid FROM quorum.replicated_table)
	LOOP
		EXECUTE format('SELECT last_value - (NOT is_called)::integer FROM %s', s.seqrelid::regclass) INTO used;
		highest_key := NULL;
		IF s.atttypid = ANY ('{int2,int4,int8}'::regtype[]) THEN
			EXECUTE format('SELECT max(%1$I) FROM %2$s WHERE %1$I <= $1', s.attname, s.attrelid::regclass)
			INTO highest_key USING s.seqmin / 2 + s.seqmax / 2;
		END IF;
		used := greatest(used, highest_key, (SELECT max(claimed) FROM quorum_9f2a461.sequence_claim WHERE relid = s.seqrelid));

		EXECUTE format('ALTER SEQUENCE %s INCREMENT 1 START %s RESTART %s', s.seqrelid::regclass,
			CASE WHEN s.seqstart - s.seqincrement < s.seqmin THEN s.seqmin
				ELSE greatest(s.seqstart - s.seqstart % s.seqincrement, s.seqmin) END,
			least(greatest(used, s.seqmin), s.seqmax));
		IF used >= s.seqmin THEN
			PERFORM nextval(s.seqrelid);
		END IF;
	END LOOP;
END
$$;

-- Entries of which nothing is known count as expired, for every incarnation up to now.
CREATE PROCEDURE pg_temp.convert_statuses(old_first_index bigint, first_index bigint, next_member bigint) LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO quorum.xact_status_log
	SELECT multirange(int8range(s.first_index, last_index, '[]')), node_id, incarnation,
		int8range(min(first_counter), max(last_counter), '[]'),
		range_agg(int8range(first_counter, last_counter, '[]')) FILTER (WHERE NOT expired), max(newest)
	FROM pg_temp.statuses(old_first_index, $2 - 1) s GROUP BY 1, 2, 3;

	INSERT INTO quorum.xact_status_log
	SELECT missing, node_id, -ceil(extract(epoch FROM now() - '2020-01-01 00:00 UTC')), '[0,0]', NULL, now()
	FROM generate_series(1, next_member - 1) node_id, (
		SELECT multirange(int8range(1, greatest($2, max(upper(entries))))) - coalesce(range_agg(entries), '{}')
		FROM quorum.xact_status_log) gaps (missing)
	WHERE NOT isempty(missing);
END
$$;

-- Defaults that have changed, unless the administrator has chosen a value.
CREATE PROCEDURE pg_temp.keep_defaults() LANGUAGE plpgsql AS $$
DECLARE
	s record;
BEGIN
	FOR s IN
		SELECT name, value
		FROM (VALUES ('quorum.commit_timeout', '0'), ('quorum.replicate_ddl', 'replicated'), ('quorum.max_lease_time', '30d')) old (name, value)
		JOIN pg_settings USING (name)
		WHERE source = 'default' AND NOT EXISTS (
			SELECT FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) item
			WHERE setrole = 0 AND coalesce(datname = current_database(), true) AND starts_with(item, name || '='))
	LOOP
		EXECUTE format('ALTER DATABASE %I SET %s = %L', current_database(), s.name, s.value);
	END LOOP;
END
$$;

--
-- The whole
--

-- Converts the catalog and, if asked to, stages the files. Until those are installed, the extension is
-- not in pg_catalog, for which the library starts no worker. It ends at 1.1, the first version that
-- has latches and the old names again; the ordinary update leads on from there.
CREATE PROCEDURE pg_temp.convert(with_files boolean) LANGUAGE plpgsql AS $$
DECLARE
	is_member boolean := current_database() = current_setting('quorum.database');
	staged record;
BEGIN
	IF to_regprocedure('quorum._image_begin()') IS NULL THEN
		RETURN;
	ELSIF is_member THEN
		CALL pg_temp.check_member();
		CALL pg_temp.keep_defaults();
	ELSIF with_files AND left(pg_read_binary_file('pg_quorum/member', 0, 4, true)::text, 10) IN ('\x50514d31', '\x314d5150') THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('this server is a member, but database "%s" lacks the extension', current_setting('quorum.database')),
			HINT = 'Set quorum.database in the configuration file.';
	END IF;

	CALL pg_temp.suspend_privileges();
	CALL pg_temp.set_aside();
	DELETE FROM pg_depend USING pg_extension e
	WHERE (classid, objid, refclassid) = (e.tableoid, e.oid, 'pg_namespace'::regclass) AND extname = 'pg_quorum';
	UPDATE pg_extension SET extversion = '9f2a461', extnamespace = 'pg_catalog'::regnamespace WHERE extname = 'pg_quorum';
	PERFORM set_config('role', rolname, true) FROM pg_extension JOIN pg_roles r ON r.oid = extowner WHERE extname = 'pg_quorum' AND rolsuper;
	ALTER EXTENSION pg_quorum UPDATE TO '1.1';
	RESET ROLE;
	UPDATE pg_extension SET extnamespace = 'quorum'::regnamespace WHERE extname = 'pg_quorum';

	CALL pg_temp.convert_locks();
	CALL pg_temp.convert_sequences();
	CALL pg_temp.drop_aside();
	CALL pg_temp.restore_privileges();
	IF with_files AND (is_member OR NOT pg_temp.has_file('log')) THEN
		SELECT * INTO staged FROM pg_temp.stage_files(pg_temp.applied_index());
		IF staged IS NOT NULL THEN
			CALL pg_temp.convert_statuses(staged.old_first_index, staged.first_index, staged.next_member);
			INSERT INTO quorum._version VALUES ('1.1');	-- every member that can connect is converted
		END IF;
	END IF;
END
$$;

CREATE PROCEDURE pg_temp.upgrade(with_files boolean) LANGUAGE plpgsql AS $$
BEGIN
	CALL pg_temp.convert(with_files);
	COMMIT;
	IF with_files THEN
		PERFORM pg_temp.install_files();
	END IF;
	UPDATE pg_extension SET extnamespace = 'pg_catalog'::regnamespace WHERE extname = 'pg_quorum';
END
$$;
