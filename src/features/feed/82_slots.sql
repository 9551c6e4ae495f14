-- Logical slots that belong to the cluster (the README of this folder has the design).
-- The two tables are filled in the home database alone, for the slots of all databases.

CREATE TABLE quorum._slot (
	name name PRIMARY KEY,
	id uuid NOT NULL,				-- tells it from an earlier slot of that name
	database oid NOT NULL,			-- its number
	plugin name NOT NULL,
	is_temporary boolean NOT NULL,	-- only the writer has it then
	cluster_id uuid NOT NULL,
	confirmed pg_lsn				-- NULL while it is being created
);
REVOKE ALL ON quorum._slot FROM PUBLIC;
INSERT INTO quorum._compared_table VALUES ('_slot', '(name, id)');
SELECT quorum._replicate_own_table('quorum._slot', 13);
INSERT INTO quorum._added_table VALUES ('quorum._slot', '1.4');

-- This member's real slot of that name has all changes after `since`.
CREATE TABLE quorum._slot_copy (
	name name PRIMARY KEY,
	id uuid NOT NULL,
	database oid NOT NULL,
	since pg_lsn,					-- NULL: it could not be made, for the next reason
	problem text,
	seen_in timestamptz,			-- the start of the server under which it was last found
	was_served boolean,				-- this member took writes then
	ticked_at pg_lsn				-- this member's WAL position at its last tick
);
REVOKE ALL ON quorum._slot_copy FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._slot_copy');

CREATE FUNCTION quorum._keep_copies() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_keep_copies' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._tick(stop_unless_after bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_tick' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The real slots. Only the whole row has the real restart_lsn (src/lib/replace_calls.c).
CREATE VIEW quorum._labeled_slot AS
SELECT slot_name AS name, active, confirmed_flush_lsn AS flushed, wal_status = 'lost' AS is_lost,
	(to_json(s) ->> 'restart_lsn')::pg_lsn AS restart
FROM pg_get_replication_slots() s WHERE quorum._slot_has_label(slot_name);
GRANT SELECT ON quorum._labeled_slot TO PUBLIC;

-- is_whole: this member could continue the slot. is_dropped: a client has dropped it here. A slot
-- can also be missing after a restore or pg_upgrade, which is why seen_in counts.
CREATE VIEW quorum._slot_state AS
SELECT s.*, since, problem, active, flushed, is_lost, restart,
	(since <= confirmed AND NOT is_lost) IS TRUE AS is_whole,
	(r.name IS NULL AND seen_in = pg_postmaster_start_time()
		AND (was_served OR quorum.is_writer())) IS TRUE AS is_dropped
FROM quorum._slot s LEFT JOIN quorum._slot_copy c USING (name, id)
LEFT JOIN quorum._labeled_slot r ON r.name = c.name;
REVOKE ALL ON quorum._slot_state FROM PUBLIC;

-- Whatever makes, drops or advances copies has this lock. It assigns no transaction id, for which a
-- new slot would wait.
CREATE FUNCTION quorum._lock_slot_copies() RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._private_lock('quorum._slot_copy', exclusive => true)
$$;

--
-- Creating and opening a slot (cluster_slots.c). Each returns a position, if only 0/0.
--

CREATE FUNCTION quorum._require_slot_server(slot name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum.is_writer() THEN
		RAISE read_only_sql_transaction USING
			MESSAGE = format('replication slot "%s" can be used only on the cluster''s writer',
					slot), DETAIL =
					'The slot belongs to the cluster, and this member keeps a copy for a failover.',
			HINT = 'Connect with a list of all hosts and target_session_attrs=read-write, '
				'or through a proxy that asks /writer.';
	END IF;
END
$$;

-- LSNs mean something else in each local slot, so a consumer must not find its name twice.
-- Of a member that does not answer, the last report counts.
CREATE FUNCTION quorum._check_slot_name(slot name) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other text;
BEGIN
	IF EXISTS (SELECT FROM quorum._slot WHERE name = slot) THEN
		RAISE duplicate_object USING MESSAGE = format('replication slot "%s" already exists', slot),
			DETAIL = 'The slot belongs to the cluster, but this member has no copy of it.',
			HINT = 'Use or drop the slot on a writer that has it; see quorum.health.';
	END IF;
	SELECT min(node_name) INTO other FROM quorum.members
	LEFT JOIN quorum._feed_ask(format('SELECT count(*) FROM pg_replication_slots '
		'WHERE slot_name = %L AND NOT quorum._slot_has_label(slot_name)', slot), 2000)
		USING (node_name)
	WHERE node_name <> current_setting('quorum.node_name')
		AND coalesce(answer <> '0', slot = ANY (string_to_array(quorum._slot_names(node_id), ' ')));
	IF other IS NOT NULL THEN
		RAISE duplicate_object USING
			MESSAGE = format('replication slot "%s" already exists on member "%s"', slot, other),
			DETAIL = 'A consumer that moved between the two slots would miss changes.',
			HINT = 'Choose another name, or drop that slot.';
	END IF;
	RETURN '0/0';
END
$$;

CREATE FUNCTION quorum._register_slot(slot name, db oid, plugin name, is_temporary boolean)
RETURNS pg_lsn LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	new_id constant uuid := gen_random_uuid();
BEGIN
	PERFORM quorum._require_slot_server(slot), quorum._lock_slot_copies();
	-- The new slot has taken the name here, so a copy that we had has been dropped.
	DELETE FROM quorum._slot s WHERE name = slot AND (confirmed IS NULL OR s.is_temporary OR id IN (
		SELECT id FROM quorum._slot_copy WHERE seen_in = pg_postmaster_start_time()));
	PERFORM quorum._check_slot_name(slot);
	INSERT INTO quorum._slot
	SELECT slot, new_id, db, plugin, is_temporary, cluster_id FROM quorum.status;
	DELETE FROM quorum._slot_copy WHERE name = slot;
	INSERT INTO quorum._slot_copy
	VALUES (slot, new_id, db, '0/0', NULL, pg_postmaster_start_time(), true);
	RETURN '0/0';
END
$$;

-- In the new slot's database. It warns of the tables whose changes are no entries.
CREATE FUNCTION quorum._first_tick() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	left_out text;
BEGIN
	SELECT string_agg(rel::text, ', ' ORDER BY rel::text) INTO left_out FROM (
		SELECT rel FROM quorum.tables WHERE is_asynchronous
		UNION ALL
		SELECT oid FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p' AND oid >= 16384
			AND oid NOT IN (SELECT rel FROM quorum._own_table) AND NOT EXISTS (
				SELECT FROM pg_trigger
				WHERE tgrelid = pg_class.oid AND tgname = '!pg_quorum_capture')
		LIMIT 10) t;
	IF left_out IS NOT NULL THEN
		RAISE WARNING 'the replication slot leaves out tables that are asynchronous or '
			'not replicated'
			USING DETAIL = left_out;
	END IF;
	PERFORM quorum._tick(0);
END
$$;

-- Has the members that answer make their copies, or copy those of the source.
CREATE FUNCTION quorum._spread_slot(slot name, source name) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	member record;
BEGIN
	PERFORM quorum._slot_start(source) WHERE source IS NOT NULL;
	IF (SELECT is_temporary FROM quorum._slot WHERE name = slot) THEN
		RETURN '0/0';
	END IF;
	FOR member IN
		SELECT node_name, coalesce(error, answer) AS problem
		FROM quorum._feed_ask(format('SELECT quorum._open_slot_copy(%L, %L, %s)',
			slot, source, quorum._committing_index()), 20000)
		WHERE coalesce(error, answer) IS NOT NULL
	LOOP
		RAISE WARNING USING DETAIL = member.problem, MESSAGE = format(
			'member "%s" will not have the first changes of replication slot "%s"',
			member.node_name, slot);
	END LOOP;
	RETURN '0/0';
END
$$;

CREATE FUNCTION quorum._begin_slot(slot name, start pg_lsn) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE quorum._slot SET confirmed = start
	WHERE name = slot AND id IN (SELECT id FROM quorum._slot_copy) AND start > '0/0';
	IF NOT FOUND THEN
		RAISE serialization_failure USING HINT = 'Try again.',
			MESSAGE = format('the writer has changed while replication slot "%s" was created',
				slot);
	END IF;
	RETURN start;
END
$$;

-- What the cluster has confirmed. An error if this member could not go on from there.
CREATE FUNCTION quorum._slot_start(slot name) RETURNS pg_lsn
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s constant quorum._slot_state := (SELECT s FROM quorum._slot_state s WHERE name = slot);
BEGIN
	PERFORM quorum._require_slot_server(slot);
	IF s.confirmed IS NULL THEN
		RAISE undefined_object USING MESSAGE = format('replication slot "%s" does not exist', slot);
	ELSIF s.cluster_id <> (SELECT cluster_id FROM quorum.status) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('replication slot "%s" belongs to a former cluster', slot),
			DETAIL = 'Since quorum.force_new_cluster(), the tables may lack what it has sent.',
			HINT = 'Drop the slot, create it again, and copy the tables.';
	ELSIF NOT s.is_whole THEN
		RAISE SQLSTATE 'Q0010' USING MESSAGE = format(
				'this member does not have the changes of replication slot "%s" after %s',
				slot, s.confirmed),
			DETAIL = 'It has joined, had a table sync, skipped an entry or been repaired since.',
			HINT = 'Move the writer to a member that has them. '
				'Or drop the slot, and copy the tables again.';
	END IF;
	RETURN s.confirmed;
END
$$;

--
-- This member's copies
--

-- In the slot's database. PostgreSQL would log each attempt. After a repair,
-- entries up to ahead_until leave some rows out.
CREATE FUNCTION quorum._create_slot_copy(slot name, plugin name, source name) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET log_min_messages = fatal AS $$
DECLARE
	applied constant bigint := (SELECT applied_index FROM quorum.status);
	since pg_lsn;
BEGIN
	PERFORM quorum._keep_copies();
	IF source IS NOT NULL THEN
		RETURN (pg_copy_logical_replication_slot(source, slot, false, plugin)).lsn;
	END IF;
	since := (pg_create_logical_replication_slot(slot, plugin)).lsn;
	IF quorum._has_skipped() OR applied < ANY (SELECT ahead_until FROM quorum.resync_state) THEN
		PERFORM pg_drop_replication_slot(slot);
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'a table awaits its repair';
	END IF;
	RETURN since;
END
$$;

-- Makes the copies that are missing, or that of one slot. It writes only at its end, since a new
-- slot waits for transactions that have written.
CREATE FUNCTION quorum._make_slot_copies(slot name DEFAULT NULL, source name DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum._slot_state;
	made quorum._slot_copy[] := '{}';
	start pg_lsn;
BEGIN
	PERFORM quorum._lock_slot_copies();
	PERFORM set_config('lock_timeout', CASE WHEN slot IS NULL THEN '1s' ELSE '15s' END, true);
	FOR s IN SELECT * FROM quorum._slot_state
		WHERE since IS NULL AND NOT is_temporary AND coalesce(name = slot, confirmed IS NOT NULL)
	LOOP
		BEGIN
			PERFORM pg_drop_replication_slot(name) FROM quorum._labeled_slot WHERE name = s.name;
			IF source IS NOT NULL
				AND source NOT IN (SELECT name FROM quorum._slot_state WHERE is_whole)
			THEN
				RAISE 'this member lacks changes of replication slot "%"', source;
			END IF;
			start := CASE s.database WHEN 0 THEN quorum._create_slot_copy(s.name, s.plugin, source)
				ELSE quorum._visit(s.database, format('SELECT quorum._create_slot_copy(%L, %L, %L)',
					s.name, s.plugin, source))::pg_lsn END;
			made := made || (s.name, s.id, s.database, start, NULL,
				pg_postmaster_start_time(), false, NULL)::quorum._slot_copy;
		EXCEPTION WHEN OTHERS THEN
			PERFORM quorum._keep_copies();
			made := made || (s.name, s.id, s.database, NULL, SQLERRM,
				NULL, false, NULL)::quorum._slot_copy;
		END;
	END LOOP;
	DELETE FROM quorum._slot_copy WHERE name IN (SELECT name FROM unnest(made));
	INSERT INTO quorum._slot_copy SELECT * FROM unnest(made);
END
$$;

-- For the writer, which has applied that entry. Returns why there is no copy, or NULL.
CREATE FUNCTION quorum._open_slot_copy(slot name, source name, applied bigint) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._feed_catch_up(applied);
	SELECT quorum._make_slot_copies(slot, source);
	SELECT problem FROM quorum._slot_copy WHERE name = slot;
$$;

-- Runs a query in that database, where the home database needs no visit. One slot's error must not
-- hold up the others, and the next round tries again.
CREATE FUNCTION quorum._for_slots_of(db oid, query text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF db = 0 THEN
		EXECUTE query;
	ELSE
		PERFORM quorum._visit(db, query);
	END IF;
EXCEPTION WHEN OTHERS THEN
	RAISE DEBUG 'could not run "%": %', query, SQLERRM;
END
$$;

-- The slot worker's first step. It forgets the copies that are of no use, and drops in its next
-- round the slots that it has forgotten. An invalidated one stays until its consumer makes progress
-- elsewhere, so that an unread slot stays lost. Returns the number of slots.
CREATE FUNCTION quorum._forget_slot_copies() RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	applied constant bigint := (SELECT applied_index FROM quorum.status);
BEGIN
	PERFORM quorum._lock_slot_copies();
	PERFORM pg_drop_replication_slot(name) FROM quorum._labeled_slot
	WHERE NOT active AND name NOT IN (
		SELECT name FROM quorum._slot_copy JOIN quorum._slot USING (name, id)
		WHERE since IS NOT NULL);
	-- pg_upgrade keeps a slot from PostgreSQL 17 on, but not its label.
	PERFORM pg_drop_replication_slot(name)
	FROM quorum._slot_copy JOIN pg_replication_slots ON slot_name = name
	WHERE seen_in <> pg_postmaster_start_time() AND NOT active AND NOT quorum._slot_has_label(name);
	PERFORM quorum._for_slots_of(database, format('SELECT quorum._tick(%s)', applied))
	FROM (SELECT database FROM quorum._slot_copy EXCEPT SELECT database FROM quorum._slot) d
	WHERE quorum.is_writer();
	DELETE FROM quorum._slot_copy WHERE id NOT IN (SELECT id FROM quorum._slot_state
		WHERE since IS NULL OR is_dropped OR NOT is_lost OR flushed >= confirmed OR active);
	-- PostgreSQL does not notice that pg_resetwal has removed a slot's WAL.
	DELETE FROM quorum._slot_copy c USING quorum._labeled_slot r
	WHERE c.name = r.name AND CASE WHEN seen_in <> pg_postmaster_start_time() AND NOT is_lost
		THEN (pg_stat_file('pg_wal/' || pg_walfile_name(restart + 1), true)).size IS NULL END;
	UPDATE quorum._slot_copy SET seen_in = pg_postmaster_start_time(),
		was_served = quorum.is_writer()
	WHERE since IS NOT NULL AND name IN (SELECT name FROM quorum._labeled_slot)
		AND (seen_in, was_served) <> (pg_postmaster_start_time(), quorum.is_writer());
	RETURN (SELECT count(*) FROM quorum._slot);
END
$$;

-- In the slot's database. PostgreSQL would log each start of decoding.
CREATE FUNCTION quorum._advance_slot_copy(slot name, confirmed pg_lsn) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET log_min_messages = fatal AS $$
	SELECT quorum._keep_copies();
	SELECT FROM pg_replication_slot_advance(slot, confirmed);
$$;

-- Releases the WAL that is confirmed, and returns for how many slots. The one writer leaves that to
-- the consumer, which would find its slot in use.
CREATE FUNCTION quorum._advance_slot_copies() RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._lock_slot_copies();
	SELECT count(quorum._for_slots_of(database,
		format('SELECT quorum._advance_slot_copy(%L, %L)', name, confirmed)))
	FROM quorum._slot_state WHERE is_whole AND flushed < confirmed AND NOT active
		AND (SELECT writer IS DISTINCT FROM node_name FROM quorum.status);
$$;

-- Tells the cluster what consumers have done here. A tick gives the WAL's end a position, for
-- consumers that wait for that end, and lets slots of an idle database move on.
CREATE FUNCTION quorum._store_slots() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	serves constant boolean := quorum.is_writer();
	wal constant pg_lsn := pg_current_wal_insert_lsn();
	due oid[];
BEGIN
	PERFORM quorum._lock_slot_copies();
	due := ARRAY(
		SELECT DISTINCT database FROM quorum._slot_copy JOIN quorum._labeled_slot USING (name)
		WHERE serves AND NOT is_lost AND id IN (SELECT id FROM quorum._slot)
			AND (active OR wal - coalesce(ticked_at, '0/0') > 16384));
	PERFORM quorum._for_slots_of(db, 'SELECT quorum._tick(0)') FROM unnest(due) db;
	UPDATE quorum._slot_copy SET ticked_at = wal WHERE database = ANY (due);
	DELETE FROM quorum._slot WHERE id IN (SELECT id FROM quorum._slot_state
		WHERE is_dropped OR serves AND ((confirmed IS NULL OR is_temporary) AND active IS NOT TRUE
		OR database <> 0 AND database NOT IN (SELECT oid FROM pg_database)));
	UPDATE quorum._slot s SET confirmed = flushed FROM quorum._slot_state t
	WHERE s.id = t.id AND is_whole AND flushed > s.confirmed;
END
$$;

--
-- Health
--

-- A slot that this member could not continue, or ''. The writer worker asks once a second.
CREATE FUNCTION quorum._missing_slot() RETURNS name
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (TABLE quorum._slot) THEN
		RETURN '';
	END IF;
	RETURN (SELECT coalesce(min(name), '') FROM quorum._slot_state
		WHERE NOT (is_whole OR is_temporary OR is_dropped OR confirmed IS NULL));
END
$$;

CREATE VIEW quorum._slot_health AS
SELECT format('replication slot "%s" %s', name::text COLLATE "default", detail) AS detail, hint
FROM quorum._slot_state,
	LATERAL (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() END) w (wal),
	LATERAL (VALUES
		(is_lost, 'has been invalidated on this member',
			'See the server log. If no member can continue the slot, drop it on the writer.'),
		(since IS NULL, 'has no copy on this member' || coalesce(': ' || problem, ''),
			'A copy needs wal_level = logical, the plugin, and room in max_replication_slots.'),
		(since > confirmed AND NOT is_lost,
			'lacks the changes before ' || since || ' on this member',
			'It has joined or been repaired. This ends when the consumer has confirmed so far.'),
		(wal - restart > pg_size_bytes(current_setting('max_wal_size')),
			'keeps ' || pg_size_pretty(wal - restart) || ' of WAL',
			'Its consumer does not confirm. Start the consumer, or drop the slot on the writer.'),
		(confirmed - wal > 1024 ^ 3, 'is far ahead of this member''s pg_current_wal_lsn()',
			'Consumers that stop at that LSN would stall here. '
			'Stop this member, run "pg_resetwal -l '
			|| CASE WHEN wal IS NOT NULL THEN pg_walfile_name(confirmed) END || '", and start it.')
	) c (applies, detail, hint)
WHERE applies AND confirmed IS NOT NULL AND NOT is_temporary AND NOT is_dropped;
REVOKE ALL ON quorum._slot_health FROM PUBLIC;

REVOKE ALL ON FUNCTION quorum._lock_slot_copies(), quorum._require_slot_server(name),
	quorum._check_slot_name(name), quorum._register_slot(name, oid, name, boolean),
	quorum._first_tick(), quorum._spread_slot(name, name),
	quorum._begin_slot(name, pg_lsn), quorum._slot_start(name),
	quorum._create_slot_copy(name, name, name), quorum._make_slot_copies(name, name),
	quorum._open_slot_copy(name, name, bigint), quorum._for_slots_of(oid, text),
	quorum._forget_slot_copies(), quorum._advance_slot_copy(name, pg_lsn),
	quorum._advance_slot_copies(), quorum._store_slots(), quorum._missing_slot() FROM PUBLIC;

--
-- What takes the place of PostgreSQL's functions (src/lib/replace_calls.h)
--

CREATE FUNCTION quorum.pg_logical_slot_get_changes(slot_name name, upto_lsn pg_lsn,
	upto_nchanges integer, VARIADIC options text[], OUT lsn pg_lsn, OUT xid xid, OUT data text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_slot_get_changes' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_slot_get_changes(name, pg_lsn, integer, text[]) IS
	'replaces pg_logical_slot_get_changes(): also reads a slot of the cluster';
CREATE FUNCTION quorum.pg_logical_slot_get_binary_changes(slot_name name, upto_lsn pg_lsn,
	upto_nchanges integer, VARIADIC options text[], OUT lsn pg_lsn, OUT xid xid, OUT data bytea)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_slot_get_binary_changes' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_slot_get_binary_changes(name, pg_lsn, integer, text[]) IS
	'replaces pg_logical_slot_get_binary_changes(): also reads a slot of the cluster';
CREATE FUNCTION quorum.pg_logical_slot_peek_changes(slot_name name, upto_lsn pg_lsn,
	upto_nchanges integer, VARIADIC options text[], OUT lsn pg_lsn, OUT xid xid, OUT data text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_slot_peek_changes' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_slot_peek_changes(name, pg_lsn, integer, text[]) IS
	'replaces pg_logical_slot_peek_changes(): also reads a slot of the cluster';
CREATE FUNCTION quorum.pg_logical_slot_peek_binary_changes(slot_name name, upto_lsn pg_lsn,
	upto_nchanges integer, VARIADIC options text[], OUT lsn pg_lsn, OUT xid xid, OUT data bytea)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_slot_peek_binary_changes' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_slot_peek_binary_changes(name, pg_lsn, integer, text[]) IS
	'replaces pg_logical_slot_peek_binary_changes(): also reads a slot of the cluster';
CREATE FUNCTION quorum.pg_replication_slot_advance(INOUT slot_name name, upto_lsn pg_lsn,
	OUT end_lsn pg_lsn)
AS 'MODULE_PATHNAME', 'quorum_slot_advance' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_replication_slot_advance(name, pg_lsn) IS
	'replaces pg_replication_slot_advance(): also advances a slot of the cluster';
CREATE FUNCTION quorum.pg_copy_logical_replication_slot(src_slot_name name, dst_slot_name name,
	OUT slot_name name, OUT lsn pg_lsn)
AS 'MODULE_PATHNAME', 'quorum_slot_copy' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_copy_logical_replication_slot(name, name) IS
	'replaces pg_copy_logical_replication_slot(): also copies a slot of the cluster';
CREATE FUNCTION quorum.pg_copy_logical_replication_slot(src_slot_name name, dst_slot_name name,
	temporary boolean, OUT slot_name name, OUT lsn pg_lsn)
AS 'MODULE_PATHNAME', 'quorum_slot_copy' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_copy_logical_replication_slot(name, name, boolean) IS
	'replaces pg_copy_logical_replication_slot(): also copies a slot of the cluster';
CREATE FUNCTION quorum.pg_copy_logical_replication_slot(src_slot_name name, dst_slot_name name,
	temporary boolean, plugin name, OUT slot_name name, OUT lsn pg_lsn)
AS 'MODULE_PATHNAME', 'quorum_slot_copy' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_copy_logical_replication_slot(name, name, boolean, name) IS
	'replaces pg_copy_logical_replication_slot(): also copies a slot of the cluster';
CREATE FUNCTION quorum.pg_current_wal_lsn() RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_current_wal_lsn' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.pg_current_wal_lsn() IS
	'replaces pg_current_wal_lsn(): while there are slots, it is past all commits';
CREATE FUNCTION quorum.pg_current_wal_flush_lsn() RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_current_wal_flush_lsn' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.pg_current_wal_flush_lsn() IS
	'replaces pg_current_wal_flush_lsn(): while there are slots, it is past all commits';
