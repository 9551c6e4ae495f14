-- The state of a cluster in a dump, and from there into another cluster (doc/operating/backup.md)

--
-- Dumping
--

-- The newest value of each register: of a majority if one answers, else of this server. A clone also
-- has the rows of its source, which no later deletion has reached.
CREATE FUNCTION quorum._dumped_registers() RETURNS SETOF jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config := (SELECT c FROM quorum.register_config c);
	granted boolean := false;
	states jsonb[];
BEGIN
	IF config IS NULL THEN
		RETURN;
	END IF;
	BEGIN
		SELECT * INTO granted, states FROM quorum._ask_acceptors('SELECT true, s.node_id, (SELECT jsonb_agg(to_jsonb(r) - ''ops'') FROM quorum.register r
			WHERE r.node_id = s.node_id) FROM quorum.status s', config.old_voters, config.new_voters);
	EXCEPTION WHEN object_not_in_prerequisite_state THEN
		NULL;		-- a standby, or a former member
	END;
	IF NOT granted THEN
		RAISE WARNING USING MESSAGE = 'registers are dumped as this server has them, which may be out of date',
			DETAIL = 'No majority of the voting members has answered.';
	END IF;
	RETURN QUERY
	SELECT jsonb_build_object('name', name, 'owner', role, 'value', value, 'version', version,
		'is_private', is_private IS TRUE)
	FROM (
		SELECT DISTINCT ON (name) * FROM (
			SELECT r.* FROM unnest(states) s, jsonb_populate_recordset(NULL::quorum.register, s) r
			UNION ALL SELECT * FROM quorum._register_last_rows() WHERE NOT granted) known
		ORDER BY name, accepted DESC NULLS LAST) newest, quorum._tag_owner(owner) role
	WHERE version > 0 AND role IS NOT NULL;
END
$$;

-- No higher token was given out. Tokens can be in any column, and outside the database.
CREATE FUNCTION quorum._last_token() RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._shown_token(greatest((SELECT max(entry) FROM quorum._own_commit),
		(SELECT remote_lsn - '0/0' FROM pg_replication_origin_status WHERE external_id = 'pg_quorum')::bigint))
$$;

-- Restored rows that finish_restore() has yet to set up.
CREATE TABLE quorum._restored (kind text NOT NULL, data jsonb NOT NULL);
REVOKE ALL ON quorum._restored FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._restored');

-- Any owner of a table can give a trigger that name. These are as fence_table() makes them.
CREATE VIEW quorum._fence_trigger AS
SELECT oid, tgrelid FROM pg_trigger
WHERE tgname = 'quorum_fence' AND tgparentid = 0 AND tgfoid = 'quorum.fence_row'::regproc AND tgqual IS NULL
	AND encode(tgargs, 'escape') ~ '^\d{1,9}\\000';
REVOKE ALL ON quorum._fence_trigger FROM PUBLIC;

-- Those of a replicated schema would become replicated by a restore.
CREATE VIEW quorum._ordinary_table AS
SELECT c.oid::regclass AS rel, nspname AS schema_name FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND NOT relispartition AND nspname !~ '^(pg_|quorum$|information_schema$)'
	AND NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = c.oid);
REVOKE ALL ON quorum._ordinary_table FROM PUBLIC;

CREATE FUNCTION quorum._dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tokens', jsonb_build_object('last', last) FROM quorum._last_token() last WHERE last > 0
	UNION ALL
	SELECT 'database', to_jsonb(d) || jsonb_build_object('all_write',
		NOT EXISTS (SELECT FROM quorum._writer WHERE node_id <> 0)
			AND current_database() = current_setting('quorum.database', true), 'ordinary',
		ARRAY(SELECT rel::text FROM quorum._ordinary_table WHERE schema_name <> ALL (d.except_schemas) ORDER BY 1))
	FROM quorum.replicated_database d
	UNION ALL
	SELECT 'schema', to_jsonb(s) || jsonb_build_object('ordinary',
		ARRAY(SELECT rel::text FROM quorum._ordinary_table WHERE schema_name = s.schema_name ORDER BY 1))
	FROM quorum.replicated_schema s
	UNION ALL
	SELECT 'table', jsonb_strip_nulls(jsonb_build_object('name', relid::regclass, 'asynchronous', asynchronous,
		'merge_function', (SELECT name FROM quorum._async_merge_function f WHERE f.table_id = a.table_id), 'search_path', a.search_path,
		'merge_methods', (SELECT jsonb_object_agg(column_name, method) FROM quorum.async_column c WHERE c.table_id = a.table_id)))
	FROM quorum.replicated_table r LEFT JOIN quorum.async_table a ON a.table_id = r.table_id AND asynchronous WHERE relid IS NOT NULL
	UNION ALL
	SELECT 'fence', jsonb_build_object('table', tgrelid::regclass, 'memory', memory)
	FROM (SELECT tgrelid FROM quorum._fence_trigger OFFSET 0) t, quorum._fence_memory(tgrelid) memory WHERE memory IS NOT NULL
	UNION ALL
	SELECT 'drift', to_jsonb(a) FROM quorum._allowed_drift a
	UNION ALL
	SELECT 'register', * FROM quorum._dumped_registers()
	-- A dump has no locks, so it needs no readers of those that were held at the upgrade.
	UNION ALL
	SELECT 'read grant', to_jsonb(g) FROM quorum._read_grant g
	WHERE (g.owner, g.kind) <> ('public', 'lock')
	UNION ALL
	SELECT part.* FROM quorum.saga s,
		LATERAL (SELECT (quorum._saga_dump_form(s)).share + sum((quorum._saga_dump_form(t)).share) > 1 FROM quorum.saga_step t WHERE saga = s.name) form(is_large),
		LATERAL (
			SELECT 'saga', jsonb_build_object('owner', owner, 'saga', s,
				'steps', ARRAY(SELECT t FROM quorum.saga_step t WHERE saga = s.name AND NOT is_large ORDER BY step))
			UNION ALL
			SELECT 'steps', jsonb_build_object('owner', owner, 'steps', ARRAY[t]) FROM quorum.saga_step t WHERE saga = s.name AND is_large
			UNION ALL
			SELECT 'retry', jsonb_build_object('owner', owner, 'retry', r) FROM quorum.saga_retry r WHERE saga = s.name) part
	UNION ALL
	TABLE quorum._restored
$$;

-- Any role may dump, and gets the sagas that the policy of quorum.saga would show it, and the
-- registers that it may read. A plan has the values of its parameters, so the caller must get none.
CREATE FUNCTION quorum._dumped_state_for(role name, OUT kind text, OUT data jsonb)
RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET quorum.allow_stale_state = on SET debug_print_plan = off AS $$
DECLARE
	caller pg_roles := (SELECT r FROM pg_roles r WHERE rolname = role);
	restricted text := nullif(current_setting('restrict_nonsystem_relation_kind', true), '');
	unfit record;
BEGIN
	-- pg_dump forbids views, which it could be made to read by other roles. Ours cannot
	-- be replaced.
	PERFORM set_config('restrict_nonsystem_relation_kind', '', true) WHERE restricted IS NOT NULL;
	PERFORM quorum._refuse_on_witness();	-- its dump would pass for that of an empty database
	IF current_setting('quorum.peers', true) <> '' AND current_database() = current_setting('quorum.database', true)
		AND NOT EXISTS (TABLE quorum._version) AND NOT EXISTS (TABLE quorum.replicated_table) AND NOT EXISTS (TABLE quorum.replicated_database)
	THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this server has not joined its cluster yet',
			DETAIL = 'A dump of it would lack the cluster''s tables.',
			HINT = 'Dump another member. To dump what this server has, use -T pg_quorum_dump.';
	END IF;
	-- A superuser, or an earlier version, can have stored such a saga.
	FOR unfit IN
		SELECT * FROM (SELECT name, (quorum._saga_dump_form(s)).problem FROM quorum.saga s
			UNION SELECT saga, (quorum._saga_dump_form(t)).problem FROM quorum.saga_step t) form
		WHERE problem IS NOT NULL AND (caller.rolsuper OR caller.rolbypassrls)
	LOOP
		RAISE WARNING USING MESSAGE = format('saga "%s" may make this dump or its restore fail', unfit.name),
			DETAIL = unfit.problem, HINT = 'Delete it from quorum.saga.';
	END LOOP;
	RETURN QUERY SELECT * FROM quorum._dumped_state() s
	WHERE CASE
		WHEN s.kind IN ('saga', 'steps', 'retry') THEN caller.rolbypassrls OR EXISTS (
			SELECT FROM pg_roles WHERE rolname IN (s.data->>'owner', 'quorum_admin') AND quorum._acts_as(caller.rolname, oid))
		WHEN s.kind = 'register' THEN has_table_privilege(caller.oid, 'quorum.register', 'SELECT')
			OR has_function_privilege(caller.oid, 'quorum.register_get(text)', 'EXECUTE')
			AND (s.data->'is_private' IS DISTINCT FROM 'true' OR quorum._may_read(role, s.kind,
				quorum._tag_hash(quorum._role_tag(s.data->>'owner')), s.data->>'name'))
		WHEN s.kind = 'read grant' THEN
			quorum._may_read(role, s.data->>'kind',
				quorum._tag_hash(quorum._role_tag(s.data->>'owner')), s.data->>'name')
		ELSE true END
	ORDER BY 1, 2;
	PERFORM set_config('restrict_nonsystem_relation_kind', restricted, true) WHERE restricted IS NOT NULL;
END
$$;

CREATE FUNCTION quorum.dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_call_for_caller' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.dumped_state() IS 'what pg_dump writes as the rows of quorum.dump';

-- pg_dump appends the condition to its query. The table itself stays empty.
CREATE TABLE quorum.dump (kind text NOT NULL, data jsonb NOT NULL);
COMMENT ON TABLE quorum.dump IS 'internal: carries sagas, registers, fences and the kinds of tables through a dump';
COMMENT ON COLUMN quorum.dump.kind IS 'tokens, database, schema, table, fence, drift, register, '
	'read grant, saga, steps of a large saga, or retry';
COMMENT ON COLUMN quorum.dump.data IS 'its description, by names';
GRANT SELECT ON quorum.dump TO PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.dump');
SELECT pg_catalog.pg_extension_config_dump('quorum.dump', 'UNION ALL SELECT * FROM quorum.dumped_state()');

--
-- Restoring
--

CREATE FUNCTION quorum._set_aside() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- An owner who restores a database wants its tables, and cannot call finish_restore().
	IF NOT has_table_privilege('quorum._restored', 'INSERT') THEN
		IF current_setting('pg_quorum_restore.has_warned', true) IS DISTINCT FROM 'on' THEN
			RAISE WARNING USING MESSAGE =
				'the sagas, registers, fences and kinds of tables in this dump are left out',
				DETAIL = 'Only a superuser can restore them.';
			PERFORM set_config('pg_quorum_restore.has_warned', 'on', true);
		END IF;
		RETURN NULL;
	END IF;
	IF NOT EXISTS (TABLE quorum._restored) THEN
		RAISE WARNING USING MESSAGE = 'the sagas, registers, fences and kinds of tables in this dump are not in effect yet',
			HINT = 'When the restore has ended and this server is a member of a cluster, call quorum.finish_restore().';
	END IF;
	INSERT INTO quorum._restored VALUES (NEW.*);
	RETURN NULL;
END
$$;
CREATE TRIGGER set_aside BEFORE INSERT ON quorum.dump FOR EACH ROW EXECUTE FUNCTION quorum._set_aside();

CREATE FUNCTION quorum._add_tables(rels regclass[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_tables' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._restore_replicated_tables() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- add_database() would appoint one writer, although all members of the dumped cluster wrote.
	PERFORM quorum.set_writers('all') FROM quorum._restored
	WHERE kind = 'database' AND data->'all_write' = 'true' AND quorum._writers() = 'all'
		AND current_setting('quorum.writers') = 'auto' LIMIT 1;
	PERFORM quorum.add_database(except_schemas) FROM quorum._restored, jsonb_populate_record(NULL::quorum.replicated_database, data)
	WHERE kind = 'database' AND NOT EXISTS (TABLE quorum.replicated_database) LIMIT 1;
	PERFORM quorum.add_schema(nspname) FROM pg_namespace
	WHERE nspname IN (SELECT data->>'schema_name' FROM quorum._restored WHERE kind = 'schema' EXCEPT TABLE quorum.replicated_schema);
	PERFORM quorum._add_tables(ARRAY(SELECT rel FROM quorum._restored, to_regclass(data->>'name') rel WHERE kind = 'table' AND rel IS NOT NULL
		EXCEPT SELECT rel FROM quorum.tables));
END
$$;

-- One at a time, since a table stays replicated as long as a replicated one refers to it.
CREATE FUNCTION quorum._restore_ordinary_tables() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	ordinary regclass[] := ARRAY(SELECT to_regclass(name) FROM quorum._restored, jsonb_array_elements_text(data->'ordinary') name);
	free regclass;
BEGIN
	LOOP
		SELECT relid INTO free FROM quorum.replicated_table t WHERE relid = ANY (ordinary::oid[]) AND NOT EXISTS (
			SELECT FROM pg_constraint
			JOIN quorum._tablesync_relation referring ON referring.relid = conrelid AND referring.table_id <> t.table_id
			JOIN quorum._tablesync_relation referred ON referred.relid = confrelid AND referred.table_id = t.table_id)
		LIMIT 1;
		EXIT WHEN NOT FOUND;
		PERFORM quorum.remove_table(free);
	END LOOP;
END
$$;

CREATE FUNCTION quorum._restore_asynchronous(rel regclass, data jsonb) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	merge_function regproc := to_regprocedure(format('%s(%2$s, %2$s, %2$s)', coalesce(data->>'merge_function', 'pg_catalog.none'), rel));
BEGIN
	PERFORM quorum.add_table(t.rel, asynchronous => true) FROM quorum.tables t WHERE t.rel = $1 AND NOT is_asynchronous;
	PERFORM quorum.set_merge(rel, key, value) FROM jsonb_each_text(data->'merge_methods');
	IF merge_function IS NOT NULL THEN
		PERFORM quorum._set_merge_function_under(rel, merge_function, data->>'search_path');
	ELSIF data ? 'merge_function' THEN
		RAISE WARNING USING MESSAGE = format('merge function %s of table "%s" does not exist', data->>'merge_function', rel),
			HINT = 'Create it, and call quorum.set_merge_function().';
	END IF;
END
$$;

-- set_merge_function() notes the caller's search_path, which may be another role's choice. Names here are bound already.
CREATE FUNCTION quorum._set_merge_function_under(rel regclass, merge_function regproc, path text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp
BEGIN ATOMIC
	SELECT set_config('search_path', path, true);
	SELECT quorum.set_merge_function(rel, merge_function);
	SELECT set_config('search_path', 'pg_catalog, pg_temp', true);
END;

CREATE FUNCTION quorum._highest_token(memory regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_highest_token' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The restored trigger has the number that its memory had in the other cluster.
CREATE FUNCTION quorum._restore_fence(rel regclass, memory regclass) RETURNS void
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum.execute_ddl(regexp_replace(regexp_replace(pg_get_triggerdef(oid), '^CREATE', 'CREATE OR REPLACE'),
		' quorum\.fence_row\(''\d+''', format(' quorum.fence_row(%L', table_id)))
	FROM quorum._fence_trigger, quorum.replicated_table
	WHERE tgrelid = rel AND relid = memory AND quorum._fence_memory(rel) IS DISTINCT FROM memory
$$;

-- One round of Paxos, so that the register keeps its version. One that this cluster has stays as it is.
CREATE FUNCTION quorum._restore_register(data jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config := quorum._register_config_now();
	ballot quorum.hlc := quorum.hlc_now();
	tag name := quorum._role_tag(data->>'owner');
	answer record := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', data->>'name', ballot, config.version, tag),
		config.old_voters, config.new_voters);
BEGIN
	IF answer.granted AND (SELECT s->>'version' FROM unnest(answer.states) s ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1) = '0' THEN
		answer := quorum._ask_acceptors(quorum._register_accept_question(data->>'name', ballot,
			config.version, tag, data->'value', data->'version', '{}', data->'is_private' = 'true'),
			config.old_voters, config.new_voters);
	ELSIF answer.granted THEN		-- what it has may be from an attempt of ours that only some accepted
		PERFORM quorum.register_get(data->>'name');
	END IF;
	IF NOT answer.granted THEN
		RAISE serialization_failure USING MESSAGE = format('could not restore register "%s"', data->>'name'),
			DETAIL = 'No majority of the voting members has agreed.', HINT = 'Call quorum.finish_restore() again.';
	END IF;
END
$$;

-- As with GRANT in a dump, one that names a missing role is lost, and the restore says so.
CREATE FUNCTION quorum._restore_read_grant(data jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	g quorum._read_grant := jsonb_populate_record(NULL::quorum._read_grant, data);
	missing text := (SELECT min(role::text) FROM unnest(ARRAY[g.owner, g.grantee]) role
		WHERE role <> 'public' AND role NOT IN (SELECT rolname FROM pg_roles));
BEGIN
	IF missing IS NULL THEN
		INSERT INTO quorum._read_grant VALUES (g.*) ON CONFLICT DO NOTHING;
	ELSE
		RAISE WARNING 'a read grant on % "%" is left out, since role "%" does not exist', g.kind,
			g.name, missing
			USING HINT = 'Create the role, and call quorum.grant_read().';
	END IF;
END
$$;

CREATE FUNCTION quorum.finish_restore() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unknown text := (SELECT min(kind) FROM quorum._restored
		WHERE kind NOT IN ('tokens', 'database', 'schema', 'table', 'fence', 'drift', 'register',
			'read grant', 'saga', 'steps', 'retry'));
	is_home boolean := current_database() = current_setting('quorum.database');
	for_home text := (SELECT string_agg(DISTINCT CASE kind WHEN 'table' THEN 'asynchronous table' ELSE kind END, ', ') FROM quorum._restored
		WHERE kind IN ('fence', 'register', 'read grant', 'saga') OR data->'asynchronous' = 'true');
	last_token bigint := greatest((SELECT max((data->'last')::bigint) FROM quorum._restored WHERE kind = 'tokens'),
		(SELECT max(quorum._highest_token(to_regclass(data->>'memory'))) FROM quorum._restored WHERE kind = 'fence'));
BEGIN
	IF (SELECT cluster_id IS NULL OR NOT is_home AND databases = 'home' FROM quorum.status) THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this database is not part of a cluster',
			HINT = 'Call quorum.create_cluster() first.';
	ELSIF unknown IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump was written by a newer version of pg_quorum',
			DETAIL = format('Its kind of state "%s" is unknown.', unknown), HINT = 'Install that version or a later one on all members.';
	ELSIF NOT is_home AND for_home IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump has state that only the home database can keep',
			DETAIL = format('It has these kinds: %s.', for_home), HINT = format('Restore it into database "%s".', current_setting('quorum.database'));
	END IF;

	PERFORM quorum.require_version('1.4', 'a private register or a read grant')
	WHERE EXISTS (SELECT FROM quorum._restored
		WHERE kind = 'read grant' OR data->'is_private' = 'true');

	-- These two are no part of the transaction, and come before it holds any locks.
	IF is_home AND last_token > quorum._last_token() THEN
		PERFORM quorum._submit_statement(format('SELECT quorum._raise_token_base(%s)', last_token));
	END IF;
	PERFORM quorum._restore_register(data) FROM quorum._restored WHERE kind = 'register';

	PERFORM quorum._restore_replicated_tables();
	PERFORM quorum._restore_ordinary_tables();
	IF NOT is_home THEN
		DELETE FROM quorum._restored;
		RETURN;
	END IF;
	PERFORM quorum._restore_asynchronous(to_regclass(data->>'name'), data) FROM quorum._restored WHERE kind = 'table' AND (data->'asynchronous')::boolean;
	PERFORM quorum._restore_fence(to_regclass(data->>'table'), to_regclass(data->>'memory')) FROM quorum._restored WHERE kind = 'fence';
	INSERT INTO quorum._allowed_drift SELECT a.* FROM quorum._restored, jsonb_populate_record(NULL::quorum._allowed_drift, data) a
	WHERE kind = 'drift' ON CONFLICT DO NOTHING;
	PERFORM quorum._restore_read_grant(data) FROM quorum._restored WHERE kind = 'read grant';
	WITH added AS (
		INSERT INTO quorum.saga SELECT s.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga, data->'saga') s WHERE kind = 'saga'
		ON CONFLICT DO NOTHING RETURNING name),
	steps AS (
		INSERT INTO quorum.saga_step SELECT s.* FROM quorum._restored, jsonb_populate_recordset(NULL::quorum.saga_step, data->'steps') s
		WHERE kind IN ('saga', 'steps') AND s.saga IN (TABLE added) ON CONFLICT DO NOTHING RETURNING saga, step)
	INSERT INTO quorum.saga_retry SELECT r.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga_retry, data->'retry') r
	WHERE kind = 'retry' AND (r.saga, r.step) IN (TABLE steps) ON CONFLICT DO NOTHING;
	DELETE FROM quorum._restored;
END
$$;
COMMENT ON FUNCTION quorum.finish_restore() IS
	'after a dump was restored on this member: sets up its replicated and asynchronous tables, fences, registers and sagas, '
	'and makes fencing tokens go on above those of the dumped cluster. For superusers';

REVOKE ALL ON FUNCTION quorum._dumped_registers(), quorum._last_token(), quorum._dumped_state(), quorum._set_aside(),
	quorum._add_tables(regclass[]), quorum._restore_replicated_tables(), quorum._restore_ordinary_tables(),
	quorum._restore_asynchronous(regclass, jsonb), quorum._set_merge_function_under(regclass, regproc, text),
	quorum._highest_token(regclass), quorum._restore_fence(regclass, regclass), quorum._restore_register(jsonb),
	quorum._restore_read_grant(jsonb), quorum.finish_restore() FROM PUBLIC;
