-- Change feeds (doc/using/change-capture.md; the README of this folder has the rules)

CREATE TABLE quorum._feed (
	name text COLLATE "C" PRIMARY KEY,
	publication name NOT NULL,
	slot name NOT NULL,				-- on each member; never used again
	cluster_id uuid NOT NULL,		-- whose log the indexes are of
	confirmed bigint NOT NULL
);
INSERT INTO quorum._compared_table VALUES ('_feed', '(name, publication, slot)');
REVOKE ALL ON quorum._feed FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._feed', 6);
INSERT INTO quorum._added_table VALUES ('quorum._feed', '1.1');

-- A row says that the slot has all changes of the entries after `since`, from `lsn` on.
CREATE TABLE quorum._feed_slot (
	slot name PRIMARY KEY,
	since bigint NOT NULL,
	lsn pg_lsn NOT NULL,
	has_changes boolean NOT NULL DEFAULT false,	-- at lsn: it stays until more is confirmed
	unclaimed_since timestamptz DEFAULT clock_timestamp()	-- NULL once the feed's row was seen
);
REVOKE ALL ON quorum._feed_slot FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._feed_slot');

-- Always empty (src/features/feed/feed_sent_rows.c, which knows the columns).
CREATE TABLE quorum._sent_row (relid oid NOT NULL, data bytea);
ALTER TABLE quorum._sent_row REPLICA IDENTITY NOTHING;
REVOKE ALL ON quorum._sent_row FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._sent_row');

-- The messages of transactions that have committed without the log (src/features/feed/unsent_messages.c).
CREATE TABLE quorum._unsent_message (
	lsn pg_lsn NOT NULL,			-- orders the transactions
	xact_id text NOT NULL,
	records bytea NOT NULL,			-- as in a write set
	record_count integer NOT NULL,
	PRIMARY KEY (lsn, xact_id)
);
REVOKE ALL ON quorum._unsent_message FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._unsent_message');

CREATE FUNCTION quorum._put_messages(records bytea, record_count integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_put_messages' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._put_messages(bytea, integer) FROM PUBLIC;

-- Sends the oldest ones with the calling transaction. A crash can bring a row back although its
-- messages are in the log, and the idempotency key tells so.
CREATE FUNCTION quorum._send_messages() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	unsent quorum._unsent_message;
	bytes bigint := 0;
BEGIN
	FOR unsent IN SELECT * FROM quorum._unsent_message ORDER BY lsn, xact_id LIMIT 1000 LOOP
		bytes := bytes + length(unsent.records);
		EXIT WHEN bytes > 1024 * 1024 AND bytes > length(unsent.records);
		INSERT INTO quorum.idempotency (role, key, xact_id, committed_at)
			VALUES ('', 'messages of ' || unsent.xact_id, unsent.xact_id, clock_timestamp())
			ON CONFLICT DO NOTHING;
		IF FOUND THEN
			PERFORM quorum._put_messages(unsent.records, unsent.record_count);
		END IF;
		DELETE FROM quorum._unsent_message WHERE (lsn, xact_id) = (unsent.lsn, unsent.xact_id);
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._send_messages() FROM PUBLIC;

CREATE FUNCTION quorum._feed_ask(query text, timeout_ms integer, OUT node_name text, OUT answer text, OUT error text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_feed_ask' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._feed_catch_up(log_index bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_feed_catch_up' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._committing_index() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_committing_index' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
-- PostgreSQL would log each start of decoding, once a second.
CREATE FUNCTION quorum._feed_quiet_until(name text, after bigint, OUT lsn pg_lsn, OUT has_changes boolean)
AS 'MODULE_PATHNAME', 'quorum_feed_quiet_until' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE SET log_min_messages = fatal;

--
-- This member's slots
--

-- pg_replication_slots without the columns that differ between majors.
CREATE VIEW quorum._usable_feed_slot AS
SELECT slot_name, restart_lsn, confirmed_flush_lsn FROM pg_replication_slots
WHERE slot_name ^@ 'pg_quorum_feed_' AND database = current_database() AND wal_status <> 'lost' AND confirmed_flush_lsn IS NOT NULL;
REVOKE ALL ON quorum._usable_feed_slot FROM PUBLIC;

-- Its rows may lack the changes of an entry, and so would the unchanged columns of later ones.
CREATE FUNCTION quorum._has_skipped() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum.differences JOIN quorum._status() USING (node_id)
		WHERE skipped IS NOT NULL AND rel <> 'pg_largeobject'::regclass)
$$;

-- Returns the index after which this member has the changes. The member that asks has applied
-- `applied`, and with that the publication.
CREATE FUNCTION quorum._open_feed(slot name, applied bigint) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	since bigint;
BEGIN
	PERFORM quorum._feed_catch_up(applied);
	-- Keeps the slot from being dropped. A repair may go on, since creating the slot waits for it.
	PERFORM quorum._private_lock('quorum._feed_slot', exclusive => false);
	IF slot NOT IN (SELECT slot_name FROM quorum._usable_feed_slot) THEN
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = slot;
		PERFORM pg_create_logical_replication_slot(slot, 'pgoutput');
	END IF;
	-- A repair has now committed, or will delete this row. It may leave its table ahead of the log.
	LOCK quorum._feed_slot IN ROW EXCLUSIVE MODE;
	-- After a skipped entry, the one that marks the tables is committed, and may not be applied yet.
	since := greatest(quorum._committing_index(), (SELECT max(ahead_until) FROM quorum.resync_state), (SELECT commit_index FROM quorum.status));
	INSERT INTO quorum._feed_slot SELECT slot_name, since, confirmed_flush_lsn FROM quorum._usable_feed_slot WHERE slot_name = $1;
	RETURN since;
END
$$;

-- The slots of dropped feeds, and of those whose creation was rolled back.
CREATE FUNCTION quorum._drop_feed_slots() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	UPDATE quorum._feed_slot SET unclaimed_since = NULL WHERE unclaimed_since IS NOT NULL AND slot IN (SELECT slot FROM quorum._feed);
	IF EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ^@ 'pg_quorum_feed_' AND slot_name NOT IN (SELECT slot FROM quorum._feed))
		AND quorum._private_lock('quorum._feed_slot', exclusive => true, wait => false)
	THEN
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
		WHERE slot_name ^@ 'pg_quorum_feed_' AND NOT active AND slot_name NOT IN (
			SELECT slot FROM quorum._feed UNION ALL SELECT slot FROM quorum._feed_slot WHERE unclaimed_since > now() - interval '1 min');
	END IF;
END
$$;

-- Moves each row to the first change that is not confirmed. The slot follows at the next pass,
-- when the row is on disk. True if a row has moved.
CREATE FUNCTION quorum._advance_feeds() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	due record;
	quiet record;
	advanced boolean := false;
BEGIN
	FOR due IN
		SELECT name, slot, since, greatest(since, confirmed) AS after,
			confirmed > since OR NOT has_changes AND pg_current_wal_flush_lsn() - lsn > 1024 * 1024 AS moves
		FROM quorum._feed JOIN quorum._feed_slot USING (slot) JOIN quorum._usable_feed_slot ON slot_name = slot
		WHERE cluster_id = (SELECT cluster_id FROM quorum.status) AND (confirmed > since OR confirmed_flush_lsn < lsn
			OR NOT has_changes AND pg_current_wal_flush_lsn() - lsn > 1024 * 1024)
	LOOP
		BEGIN
			quiet := quorum._feed_quiet_until(due.name, due.after);
			UPDATE quorum._feed_slot SET since = due.after, lsn = quiet.lsn, has_changes = quiet.has_changes
			WHERE slot = due.slot AND since = due.since AND due.moves;
			advanced := advanced OR FOUND;
		EXCEPTION WHEN invalid_parameter_value OR undefined_object THEN
			NULL;				-- confirmed further or dropped meanwhile
		WHEN OTHERS THEN		-- one feed must not hold up the others
			RAISE LOG 'pg_quorum: could not advance feed "%": %', due.name, SQLERRM;
		END;
	END LOOP;
	RETURN advanced;
END
$$;

--
-- The parts of the public functions that run as superuser (feed_sql.c)
--

CREATE FUNCTION quorum._feed_named(name text) RETURNS quorum._feed
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	feed quorum._feed := (SELECT f FROM quorum._feed f WHERE f.name = $1);
BEGIN
	IF feed IS NULL THEN
		RAISE undefined_object USING MESSAGE = format('feed "%s" does not exist', name), HINT = 'quorum.feeds lists them.';
	END IF;
	RETURN feed;
END
$$;

CREATE FUNCTION quorum._create_feed(name text, publication name) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	slot name := 'pg_quorum_feed_' || replace(gen_random_uuid()::text, '-', '');
	here quorum.status := (SELECT s FROM quorum.status s);
	start bigint := here.applied_index;
	left_out text;
	member record;
BEGIN
	IF octet_length(name) NOT BETWEEN 1 AND 63 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'the name of a feed must have 1 to 63 bytes';
	ELSIF EXISTS (SELECT FROM quorum._feed f WHERE f.name = $1) THEN
		RAISE duplicate_object USING MESSAGE = format('feed "%s" already exists', name);
	ELSIF NOT EXISTS (SELECT FROM pg_publication WHERE pubname = publication) THEN
		RAISE undefined_object USING MESSAGE = format('publication "%s" does not exist', publication);
	ELSIF current_setting('wal_level') <> 'logical' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'a feed requires wal_level = logical',
			HINT = 'Set that on all members, and restart them one after the other.';
	END IF;
	FOR member IN SELECT * FROM quorum._feed_ask(format('SELECT quorum._open_feed(%L, %s)', slot, start), 45000) LOOP
		start := greatest(start, member.answer::bigint);
		IF member.error IS NOT NULL AND member.node_name = here.node_name THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = format('could not create the replication slot of feed "%s"', name),
				DETAIL = member.error, HINT = 'It needs a free slot (max_replication_slots), and waits for transactions that are writing.';
		ELSIF member.error IS NOT NULL THEN
			RAISE WARNING USING MESSAGE = format('member "%s" will not have the first changes of feed "%s"', member.node_name, name),
				DETAIL = member.error;
		END IF;
	END LOOP;
	SELECT string_agg(rel::text, ', ' ORDER BY rel::text) INTO left_out
	FROM pg_publication_tables p, to_regclass(format('%I.%I', schemaname, tablename)) rel
	WHERE pubname = publication AND coalesce(pg_partition_root(rel), rel) NOT IN (SELECT t.rel FROM quorum.tables t WHERE NOT is_asynchronous);
	IF left_out IS NOT NULL THEN
		RAISE WARNING USING MESSAGE = format('feed "%s" leaves out tables that are asynchronous or not replicated', name), DETAIL = left_out;
	END IF;
	INSERT INTO quorum._feed VALUES (name, publication, slot, here.cluster_id, start);
	RETURN start;
END
$$;

CREATE FUNCTION quorum._drop_feed(name text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._feed_named(name);
	DELETE FROM quorum._feed WHERE name = $1;
$$;

CREATE FUNCTION quorum._confirm_feed(name text, log_index bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._feed_named(name);
	UPDATE quorum._feed SET confirmed = log_index WHERE name = $1 AND confirmed < log_index;
$$;

-- Where to read the changes after that entry; NULL: after the confirmed one. With the slot
-- held, we can also tell whether it was advanced from outside.
CREATE FUNCTION quorum._feed_start(name text, INOUT after bigint, is_held boolean, OUT slot name, OUT publication name, OUT lsn pg_lsn)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	feed quorum._feed := quorum._feed_named(name);
	others text;
BEGIN
	after := coalesce(after, feed.confirmed);
	slot := feed.slot;
	publication := feed.publication;
	IF feed.cluster_id <> (SELECT cluster_id FROM quorum.status) THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = format('feed "%s" belongs to a former cluster', name),
			DETAIL = 'Since quorum.force_new_cluster(), the log may lack entries that the feed has delivered.',
			HINT = 'Drop the feed, create it again, and copy the tables.';
	ELSIF after < feed.confirmed THEN
		RAISE invalid_parameter_value USING MESSAGE = format('feed "%s" does not keep the changes after entry %s', name, after),
			DETAIL = format('It begins after entry %s, where it was created or last confirmed.', feed.confirmed),
			HINT = 'Continue there, or copy the tables again.';
	END IF;
	SELECT s.lsn INTO lsn FROM quorum._feed_slot s JOIN quorum._usable_feed_slot ON slot_name = s.slot
	WHERE s.slot = feed.slot AND since <= after AND (confirmed_flush_lsn <= s.lsn OR NOT is_held) AND NOT quorum._has_skipped();
	IF NOT FOUND THEN
		SELECT string_agg(node_name, ', ' ORDER BY node_name) INTO others
		FROM quorum._feed_ask(format('SELECT available_after FROM quorum.feeds WHERE name = %L', name), 2000)
		WHERE answer::bigint <= after AND node_name <> current_setting('quorum.node_name');
		RAISE SQLSTATE 'Q0010' USING MESSAGE = format('this member does not have the changes of feed "%s" after entry %s', name, after),
			DETAIL = 'It has joined, caught up by a table sync, skipped an entry, been repaired or lost its replication slot since.',
			HINT = coalesce('Read them on one of these members: ' || others || '.',
				'No member that answers has them. Wait for the others, or copy the tables again.');
	END IF;
END
$$;

-- After a statement that may have dropped or renamed a publication.
-- STABLE, to use the snapshot that it is called with: the latest, whatever the isolation level.
CREATE FUNCTION quorum._check_feeds() RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	feed quorum._feed := (SELECT f FROM quorum._feed f WHERE publication NOT IN (SELECT pubname FROM pg_publication) LIMIT 1);
BEGIN
	IF feed IS NOT NULL THEN
		RAISE dependent_objects_still_exist USING MESSAGE = format('feed "%s" depends on publication "%s"', feed.name, feed.publication),
			HINT = 'Use quorum.drop_feed first.';
	END IF;
END
$$;

REVOKE ALL ON FUNCTION quorum._has_skipped(), quorum._open_feed(name, bigint), quorum._drop_feed_slots(), quorum._advance_feeds(), quorum._feed_named(text),
	quorum._create_feed(text, name), quorum._drop_feed(text), quorum._confirm_feed(text, bigint),
	quorum._feed_start(text, bigint, boolean), quorum._check_feeds() FROM PUBLIC;

--
-- What users call
--

CREATE FUNCTION quorum.create_feed(name text, publication name) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_create_feed' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.create_feed(text, name) IS
	'makes all members keep the changes of a publication, and returns the log index after which they begin. Like all '
	'functions of feeds, for roles with REPLICATION';

CREATE FUNCTION quorum.feed_changes(name text, after_index bigint DEFAULT NULL, max_changes integer DEFAULT 10000,
	OUT log_index bigint, OUT commit_time timestamptz, OUT operation text, OUT schema_name text, OUT table_name text,
	OUT old_row jsonb, OUT new_row jsonb) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_feed_changes' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.feed_changes(text, bigint, integer) IS
	'the changes of the transactions after that log index (NULL: the confirmed one), in order. Ends with the transaction '
	'that reaches max_changes. Q0010 if this member does not have them';

CREATE FUNCTION quorum.confirm_feed(name text, log_index bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_confirm_feed' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.confirm_feed(text, bigint) IS 'lets all members discard the changes up to that log index';

CREATE FUNCTION quorum.drop_feed(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_drop_feed' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.drop_feed(text) IS 'removes a feed, and its replication slot on each member';

CREATE FUNCTION quorum.snapshot_index() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_snapshot_index' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.snapshot_index() IS 'log index of the current snapshot, which sees exactly the entries up to there';

-- See src/features/feed/logical_messages.c. The last argument is of PostgreSQL 17 and later.
CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message text) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_text' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, text) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';
CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message bytea) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_bytea' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, bytea) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';
CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message text, flush boolean) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_text' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, text, boolean) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';
CREATE FUNCTION quorum.pg_logical_emit_message(transactional boolean, prefix text, message bytea, flush boolean) RETURNS pg_lsn
AS 'MODULE_PATHNAME', 'quorum_emit_message_bytea' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_logical_emit_message(boolean, text, bytea, boolean) IS
	'replaces pg_logical_emit_message(): a transactional message reaches the slots and feeds of all members';

CREATE VIEW quorum.feeds AS
SELECT name, publication, confirmed AS confirmed_index,
	CASE WHEN slot_name IS NOT NULL THEN greatest(since, confirmed) END AS available_after,
	CASE WHEN restart_lsn IS NOT NULL THEN (pg_current_wal_flush_lsn() - restart_lsn)::bigint END AS retained_bytes, slot AS slot_name
FROM quorum._feed LEFT JOIN (quorum._feed_slot JOIN quorum._usable_feed_slot ON slot_name = slot) USING (slot);
COMMENT ON VIEW quorum.feeds IS 'the change feeds, and what this member has of them';
COMMENT ON COLUMN quorum.feeds.name IS 'name of the feed';
COMMENT ON COLUMN quorum.feeds.publication IS 'the publication whose changes it has';
COMMENT ON COLUMN quorum.feeds.confirmed_index IS 'log index at which it was created or last confirmed';
COMMENT ON COLUMN quorum.feeds.available_after IS 'this member has the changes after that log index; NULL if it has no usable slot';
COMMENT ON COLUMN quorum.feeds.retained_bytes IS 'WAL that this member keeps for it';
COMMENT ON COLUMN quorum.feeds.slot_name IS 'its replication slot on each member';
GRANT SELECT ON quorum.feeds TO PUBLIC;
