-- The first part of the script that leads back to the last release: the reverse of before.sql.
-- A view that has gained a column must be dropped here.
-- make next-version keeps what stands above the first empty line.
DO $$
BEGIN
	-- The catalog already has the version that we are going to.
	IF quorum._version_number((TABLE quorum._version)) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('cannot go back to version %s of pg_quorum', quorum._catalog_version()),
			DETAIL = format('The cluster''s version has risen to %s.', (TABLE quorum._version)),
			HINT = 'Only a backup of the whole cluster from before the upgrade leads back.';
	END IF;
END
$$;

DELETE FROM quorum._local_table WHERE rel = 'quorum._added_table'::regclass;
DELETE FROM quorum._local_table WHERE rel = 'quorum.register_floor'::regclass;
DELETE FROM quorum._local_table WHERE rel = 'quorum._catch_up'::regclass;
DELETE FROM quorum._local_table WHERE rel = 'quorum._own_large_object'::regclass;
DELETE FROM quorum._local_table WHERE rel IN ('quorum._object_origin'::regclass, 'quorum._schema_difference'::regclass);

-- 24_verify.sql. Users' views depend on quorum.members, so it must stay, and no command takes
-- columns from a view. Its query is replaced further down.
DO $$
DECLARE
	members CONSTANT regclass := 'quorum.members';
	kept CONSTANT integer := 17;
BEGIN
	IF EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = members AND refobjsubid > kept) THEN
		RAISE dependent_objects_still_exist USING MESSAGE = 'other objects depend on columns kind, priority or zone of quorum.members',
			HINT = 'Drop them first: version 1.0 does not have these columns.';
	END IF;
	DELETE FROM pg_description WHERE classoid = 'pg_class'::regclass AND objoid = members AND objsubid > kept;
	WITH columns AS (DELETE FROM pg_attribute WHERE attrelid = members AND attnum > kept)
	UPDATE pg_class SET relnatts = kept WHERE oid = members;
END
$$;

-- 90_old_names.sql
DROP VIEW quorum.stat_replication, quorum.join_progress;
CREATE OR REPLACE VIEW quorum.locks AS
SELECT l.key_type, l.key, l.mode, l.granted, m.node_name, l.pid, l.lease, l.token, l.hold_count,
	l.acquired_at, l.expires_in, l.queue_position, l.waited
FROM quorum._locks() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
CREATE OR REPLACE VIEW quorum.lock_history AS
SELECT h.key_type, h.key, h.mode, h.token, m.node_name, h.pid, h.lease, h.cause, h.role, h.reason,
	h.lost_at, h.index
FROM quorum._lock_history() h LEFT JOIN quorum._members() m ON m.node_id = h.node_id;
-- In a block, or script.pl would take the table for dropped and create it again.
DO $$
BEGIN
	DROP VIEW quorum.idempotency;
	ALTER TABLE quorum._idempotency RENAME TO idempotency;
END
$$;

ALTER TABLE quorum.index_job DISABLE ROW LEVEL SECURITY;

-- 24_script_settings.sql, 81_subscription.sql
DELETE FROM quorum._local_table WHERE rel IN ('quorum._script_settings'::regclass, 'quorum._subscription_home'::regclass);

-- 82_feed.sql, 98_publications.sql
DELETE FROM quorum._local_table WHERE rel IN ('quorum._feed_slot'::regclass, 'quorum._sent_row'::regclass);
DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN SELECT oid FROM pg_class WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'f' LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', rel);
	END LOOP;
	UPDATE pg_class SET relrewrite = 0 WHERE relrewrite = oid;
END
$$;

-- 83_dump.sql
DELETE FROM quorum._local_table WHERE rel IN ('quorum.dump'::regclass, 'quorum._restored'::regclass);
ALTER EXTENSION pg_quorum DROP TABLE quorum.dump;
