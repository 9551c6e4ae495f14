-- complain if the script is sourced in psql rather than by CREATE EXTENSION
\echo Use "CREATE EXTENSION pg_quorum" to load this file. \quit

-- ALTER DEFAULT PRIVILEGES is meant for an application's objects. It is set aside until the end of the script.
DO $$
BEGIN
	UPDATE pg_catalog.pg_default_acl SET defaclrole = 0 WHERE pg_catalog.pg_get_userbyid(defaclrole) OPERATOR(pg_catalog.=) current_user;
END
$$;

-- Created here so that it belongs to the extension, and a restored dump does not try to create
-- it again.
CREATE SCHEMA quorum;
SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

-- New files that were installed under a running server: its library is still the old one.
DO $$
DECLARE
	wanted text := (SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum');
	loaded text;
BEGIN
	LOAD 'MODULE_PATHNAME';
	loaded := coalesce(current_setting('quorum.version', true), '1.0');
	IF string_to_array(loaded, '.')::integer[] < string_to_array(wanted, '.')::integer[] THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('version %s of pg_quorum is installed, but this server still runs the library of version %s', wanted, loaded),
			HINT = 'Restart the server first; "pg_quorum upgrade" does both.';
	END IF;

	-- This is no error, because the types work, and a dump must restore on such a server.
	-- The conversion of the first release leaves the library out on purpose (src/first_release/convert.sh).
	IF (SELECT context <> 'postmaster' FROM pg_catalog.pg_settings WHERE name = 'quorum.database')
		AND pg_catalog.current_setting('application_name') <> 'pg_quorum conversion' THEN
		RAISE WARNING object_not_in_prerequisite_state USING
			MESSAGE = 'pg_quorum is not in shared_preload_libraries, so only its data types work',
			HINT = 'Add pg_quorum to shared_preload_libraries and restart the server.';
	END IF;
END
$$;

DO $$
BEGIN
	IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
	END IF;
END
$$;

GRANT USAGE ON SCHEMA quorum TO PUBLIC;

-- The extension is registered in pg_catalog, so that DROP SCHEMA public does not take it along.
-- The control file cannot demand that, since dumps of the first release name another schema.
DO $$
BEGIN
	DELETE FROM pg_catalog.pg_depend USING pg_catalog.pg_extension e
	WHERE (classid, objid, refclassid) = (e.tableoid, e.oid, 'pg_catalog.pg_namespace'::regclass) AND extname = 'pg_quorum';
	UPDATE pg_catalog.pg_extension SET extnamespace = 'pg_catalog'::regnamespace
	WHERE extname = 'pg_quorum' AND extnamespace <> 'pg_catalog'::regnamespace;
END
$$;
-- The cluster: creating, joining, leaving, and status

CREATE FUNCTION quorum.create_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_create_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.create_cluster() IS
	'makes this server the first member of a new cluster, and returns the cluster''s id';

-- The token that admits a new server. Keep it out of logs: its holder can become a member.
CREATE FUNCTION quorum.join_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_token' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.join_token() IS 'the secret that admits a new server; its holder can become a member';
REVOKE ALL ON FUNCTION quorum.join_token() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_token() TO quorum_admin;

-- Challenge-response by which a member authenticates itself over its SQL port.
CREATE FUNCTION quorum._member_proof(nonce text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_proof' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum._member_proof(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._member_proof(text) TO quorum_admin;

CREATE FUNCTION quorum.remove_member(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_member(text) IS 'removes a member, running or not; returns when that is committed';

CREATE FUNCTION quorum.alter_member(name text, priority integer DEFAULT NULL, zone text DEFAULT NULL, kind text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_alter_member' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.alter_member(text, integer, text, text) IS
	'changes what is given of a member, running or not; returns when that is committed. An empty zone is none. '
	'kind: data or read_only';
REVOKE ALL ON FUNCTION quorum.alter_member(text, integer, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.alter_member(text, integer, text, text) TO quorum_admin;

CREATE FUNCTION quorum.leave_cluster() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.leave_cluster() IS
	'removes this member. The last one dissolves the cluster, and its tables become ordinary ones';

-- These are functions of their own, so that an update keeps the privileges of those above, and what depends on them.
CREATE FUNCTION quorum.remove_member(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_member(text, boolean) IS 'force: even if no other member could be the one writer';

CREATE FUNCTION quorum.leave_cluster(force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.leave_cluster(boolean) IS 'force: even if no other member could be the one writer';

REVOKE ALL ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.remove_member(text, boolean), quorum.leave_cluster(boolean) TO quorum_admin;

CREATE FUNCTION quorum.transfer_leadership(name text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_transfer_leadership' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.transfer_leadership(text) IS
	'makes that member the leader, by default the most up-to-date one; returns when it leads';

REVOKE ALL ON FUNCTION quorum.create_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.remove_member(text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.leave_cluster() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.transfer_leadership(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.create_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.remove_member(text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.leave_cluster() TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.transfer_leadership(text) TO quorum_admin;

CREATE FUNCTION quorum.xact_status(id text, decide boolean DEFAULT false) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.xact_status(text, boolean) IS
	'committed, aborted, in progress or unknown. decide: abort it if it has not reached COMMIT, which its role and '
	'quorum_admin may do';

CREATE FUNCTION quorum._status(
	OUT cluster_id uuid, OUT node_name text, OUT node_id bigint, OUT role text,
	OUT leader text, OUT term bigint, OUT commit_index bigint, OUT applied_index bigint,
	OUT last_index bigint, OUT has_quorum boolean, OUT detail text)
AS 'MODULE_PATHNAME', 'quorum_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.status AS SELECT * FROM quorum._status();
COMMENT ON VIEW quorum.status IS 'one row: this member and its view of the cluster';
COMMENT ON COLUMN quorum.status.cluster_id IS 'id of the cluster; NULL without one';
COMMENT ON COLUMN quorum.status.node_name IS 'name of this member';
COMMENT ON COLUMN quorum.status.node_id IS 'its number in the cluster';
COMMENT ON COLUMN quorum.status.role IS
	'leader, follower, candidate, learner, removed, fenced, stopped, or standby on a physical standby';
COMMENT ON COLUMN quorum.status.leader IS 'name of the leader, if one is known';
COMMENT ON COLUMN quorum.status.term IS 'Raft term; it grows with each election';
COMMENT ON COLUMN quorum.status.commit_index IS 'newest entry that is known to be committed';
COMMENT ON COLUMN quorum.status.applied_index IS 'newest entry that this member''s tables contain';
COMMENT ON COLUMN quorum.status.last_index IS 'newest entry in this member''s log';
COMMENT ON COLUMN quorum.status.has_quorum IS 'whether this member is in contact with a majority';
COMMENT ON COLUMN quorum.status.detail IS
	'why it takes no part or does not apply the log, why no member is ready to be the writer, or which of its tables differ; NULL if all is well';

CREATE FUNCTION quorum._members(
	OUT node_name text, OUT node_id bigint, OUT address text, OUT role text,
	OUT is_voter boolean, OUT reachable boolean, OUT last_contact timestamptz,
	OUT match_index bigint, OUT lag_entries bigint, OUT lag_applied bigint,
	OUT applied_index bigint, OUT version text,
	OUT stopped_index bigint, OUT stopped_reason text,
	OUT lag_bytes bigint, OUT lag_seconds float8)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_members' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED
ROWS 5;	-- the default of 1000 would have joins of it compiled by JIT

CREATE FUNCTION quorum._member_traits(OUT node_id bigint, OUT kind text, OUT priority integer, OUT zone text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_member_traits' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- The states that this server is in, by their names in src/member/permits.c.
CREATE FUNCTION quorum._states() RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_states' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._refuse_on_witness() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_on_witness' LANGUAGE C VOLATILE PARALLEL RESTRICTED;

CREATE VIEW quorum.members AS SELECT * FROM quorum._members();
COMMENT ON VIEW quorum.members IS 'the members, as this one sees them';
COMMENT ON COLUMN quorum.members.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.members.node_id IS 'its number, which is never reused';
COMMENT ON COLUMN quorum.members.address IS 'its quorum.address';
COMMENT ON COLUMN quorum.members.role IS 'its role in Raft';
COMMENT ON COLUMN quorum.members.is_voter IS 'false for a learner, which a read-only member always is';
COMMENT ON COLUMN quorum.members.reachable IS 'whether this member is in contact with it';
COMMENT ON COLUMN quorum.members.last_contact IS 'when it was last heard from';
COMMENT ON COLUMN quorum.members.match_index IS 'newest entry that is known to be in its log; on the leader only';
COMMENT ON COLUMN quorum.members.lag_entries IS 'entries that its log lacks; on the leader only';
COMMENT ON COLUMN quorum.members.lag_applied IS 'committed entries that it has not applied; on the leader only';
COMMENT ON COLUMN quorum.members.applied_index IS 'newest entry that its tables contain';
COMMENT ON COLUMN quorum.members.version IS 'version of its pg_quorum library';
COMMENT ON COLUMN quorum.members.stopped_index IS 'the entry that it cannot apply; NULL while it applies the log';
COMMENT ON COLUMN quorum.members.stopped_reason IS 'why it cannot';
COMMENT ON COLUMN quorum.members.lag_bytes IS 'size of the committed entries that it has not applied';
COMMENT ON COLUMN quorum.members.lag_seconds IS 'how far its tables are behind the log, to a tenth of a second';

-- Large write sets of transactions that are being committed on this member: in all, where
-- role is NULL, and of each role.
CREATE FUNCTION quorum._write_sets(OUT role oid, OUT bytes bigint) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_write_sets' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.write_set_usage AS
SELECT r.rolname AS role, count(w.role) AS write_sets, coalesce(sum(w.bytes), 0)::bigint AS bytes,
	pg_size_bytes(current_setting(CASE WHEN grouping(w.role) = 1 THEN 'quorum.max_write_sets' ELSE 'quorum.max_write_sets_per_role' END)) AS quota
FROM quorum._write_sets() w LEFT JOIN pg_roles r ON r.oid = w.role
GROUP BY GROUPING SETS ((), (w.role, r.rolname));
COMMENT ON VIEW quorum.write_set_usage IS 'memory of large write sets that are being committed on this member';
COMMENT ON COLUMN quorum.write_set_usage.role IS 'the role; NULL for the total';
COMMENT ON COLUMN quorum.write_set_usage.write_sets IS 'their number';
COMMENT ON COLUMN quorum.write_set_usage.bytes IS 'their size';
COMMENT ON COLUMN quorum.write_set_usage.quota IS
	'quorum.max_write_sets_per_role, or quorum.max_write_sets for the total';

GRANT SELECT ON quorum.status, quorum.members, quorum.write_set_usage TO PUBLIC;
-- The cluster's version: the lowest of its members (src/node/version.h)

-- No row stands for 1.0.
CREATE TABLE quorum._version (version text NOT NULL);
REVOKE ALL ON quorum._version FROM PUBLIC;
GRANT SELECT ON quorum._version TO PUBLIC;

-- Tables that a table sync copies only once the cluster has the version that added them.
-- Until then they stay empty, and some members do not have them.
CREATE TABLE quorum._added_table (rel regclass PRIMARY KEY, version text NOT NULL);
REVOKE ALL ON quorum._added_table FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._version', '1.1');

CREATE FUNCTION quorum._version_number(version text) RETURNS integer[]
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN CASE WHEN version ~ '^[0-9]{1,4}\.[0-9]{1,2}$' THEN string_to_array(version, '.')::integer[] END;

CREATE FUNCTION quorum._catalog_version() RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
RETURN (SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum');

-- A member that is starting does not know its cluster's id yet.
CREATE FUNCTION quorum.cluster_version() RETURNS text
LANGUAGE sql VOLATILE PARALLEL RESTRICTED
RETURN (SELECT coalesce((TABLE quorum._version), '1.0') FROM quorum.status WHERE cluster_id IS NOT NULL OR role <> 'stopped');
COMMENT ON FUNCTION quorum.cluster_version() IS 'the version of pg_quorum whose features the cluster uses; NULL without a cluster';

CREATE FUNCTION quorum._version_at_least(version text) RETURNS boolean
LANGUAGE sql VOLATILE STRICT PARALLEL RESTRICTED
RETURN quorum._version_number(coalesce(quorum.cluster_version(), quorum._catalog_version())) >= quorum._version_number(version);

CREATE FUNCTION quorum.require_version(version text, feature text DEFAULT 'this application') RETURNS void
AS 'MODULE_PATHNAME', 'quorum_require_version' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.require_version(text, text) IS 'raises 0A000, and names the members that are behind, unless the cluster has that version';

CREATE FUNCTION quorum._version_raised(version text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_version_raised' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The log's command (src/apply/cluster_version.c).
CREATE FUNCTION quorum._raise_version(new_version text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._version_number(new_version) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('the cluster has risen to a newer version of pg_quorum, %s', new_version),
			HINT = 'Install that version on this member, and run "pg_quorum upgrade".';
	END IF;
	IF quorum._version_number(new_version) > quorum._version_number(coalesce((TABLE quorum._version), '1.0')) THEN
		DELETE FROM quorum._version;
		INSERT INTO quorum._version VALUES (new_version);
		PERFORM quorum._share_large_objects();
		PERFORM quorum._version_raised(new_version);
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._raise_version(text) FROM PUBLIC;
-- The majority is lost permanently: continue as a new single-member cluster. Superusers only.
CREATE FUNCTION quorum.force_new_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_force_new_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.force_new_cluster() IS
	'continues alone as a new cluster: after the permanent loss of the majority, or on a restored backup or a '
	'promoted standby';
REVOKE ALL ON FUNCTION quorum.force_new_cluster() FROM PUBLIC;
-- One writer (src/features/writer/README.md)

-- The last appointment, as struct Appointment describes it (src/node/writer.h). Without a row all members write.
CREATE TABLE quorum._writer (
	node_id bigint NOT NULL,
	since bigint NOT NULL,
	nonce bigint NOT NULL,
	former bigint NOT NULL,
	member_since bigint NOT NULL,
	taken_over bigint NOT NULL DEFAULT 0,
	xid_ceiling bigint NOT NULL DEFAULT 0
);
REVOKE ALL ON quorum._writer FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._writer', '1.2');

CREATE FUNCTION quorum._store_writer(replaced bigint, node bigint, new_nonce bigint, entry bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO quorum._writer SELECT 0, 0, 0, 0, 0 WHERE NOT EXISTS (TABLE quorum._writer);
	UPDATE quorum._writer SET node_id = node, since = entry, nonce = new_nonce,
		former = CASE nonce WHEN 0 THEN former ELSE since END,
		member_since = CASE node_id WHEN 0 THEN 0 WHEN node THEN member_since ELSE entry END
	WHERE since = replaced;
$$;
REVOKE ALL ON FUNCTION quorum._store_writer(bigint, bigint, bigint, bigint) FROM PUBLIC;

-- The log's commands.
CREATE FUNCTION quorum._raise_xid_ceiling(appointment bigint, ceiling bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_raise_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._forget_xid_ceiling(nominee bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_forget_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._appoint_writer(replaced bigint, node bigint, nonce bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_appoint_writer' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_writers(writers text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_writers' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.set_writers(text) IS
	'one: only an appointed member takes writes, at first this one. all: every data member does. A rollback does not undo it';

CREATE FUNCTION quorum.move_writer(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.move_writer(text) IS
	'makes that member the writer, and returns when it takes writes. The former one closes its other connections';

REVOKE ALL ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) TO quorum_admin;

CREATE FUNCTION quorum.move_writer(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.move_writer(text, boolean) IS
	'force: also if that member is a last choice. If it has yet to use up transaction ids, it writes at once, and ids go back';
REVOKE ALL ON FUNCTION quorum.move_writer(text, boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.move_writer(text, boolean) TO quorum_admin;

CREATE FUNCTION quorum.is_writer() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_writer' LANGUAGE C VOLATILE PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.is_writer() IS 'whether this member takes writes now; with one writer, never true on two members at once';

CREATE FUNCTION quorum.require_writer() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_require_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.require_writer() IS 'raises 25006 if the cluster has one writer, and that is not this member';

-- Columns of quorum.status.
CREATE FUNCTION quorum._writers() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_writers', true), '');
CREATE FUNCTION quorum._writer_name() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_writer', true), '');
-- Replicating every database of a server (src/features/databases/README.md)

-- At most one row, and only in the home database. Without a row no other database is replicated.
CREATE TABLE quorum._databases (state text NOT NULL CHECK (state IN ('founding', 'all', 'releasing')));
REVOKE ALL ON quorum._databases FROM PUBLIC;
GRANT SELECT ON quorum._databases TO PUBLIC;	-- the schema comparison reads the mode with the rights of its caller
INSERT INTO quorum._added_table VALUES ('quorum._databases', '1.3');

-- The log's command.
CREATE FUNCTION quorum._set_databases(state text, node bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_databases' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_databases(databases text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_databases' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.set_databases(text) IS
	'all: every database but template0 is replicated. home: only quorum.database is. Needs one writer that is the only member with tables, '
	'and closes the connections to the other databases. A rollback does not undo it';
REVOKE ALL ON FUNCTION quorum.set_databases(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set_databases(text) TO quorum_admin;

-- A column of quorum.status.
CREATE FUNCTION quorum._databases_mode() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED RETURN nullif(current_setting('quorum._status_databases', true), '');
-- Entries whose commit record has no replication origin (src/rows/store/own_commit.c, which knows the
-- columns). A table sync replaces the rows, since they may be of another log.
CREATE TABLE quorum._own_commit (entry bigint NOT NULL, committed timestamptz NOT NULL);
REVOKE ALL ON quorum._own_commit FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._own_commit', '1.1');
-- The cluster's undecided prepared transactions (src/prepared/prepared_table.c, which knows the columns).
CREATE TABLE quorum._prepared (
	gid text COLLATE "C" PRIMARY KEY,
	entry bigint NOT NULL,
	owner text NOT NULL,
	prepared timestamptz NOT NULL,
	preparer bigint NOT NULL,
	local_node bigint NOT NULL,
	payload bytea NOT NULL
);
ALTER TABLE quorum._prepared ALTER payload SET STORAGE EXTERNAL;
REVOKE ALL ON quorum._prepared FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._prepared', '1.1');
-- Shared or exclusive until the transaction ends, and independent of the table's own lock (private_lock.c).
-- False if it is not to be waited for, and another transaction has it.
CREATE FUNCTION quorum._private_lock(rel regclass, exclusive boolean, wait boolean DEFAULT true) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_private_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
-- Replay of refused transactions (src/replay).

CREATE FUNCTION quorum._stat_replay(
	OUT attempts bigint, OUT succeeded bigint, OUT differed bigint, OUT given_up bigint, OUT not_possible bigint)
AS 'MODULE_PATHNAME', 'quorum_stat_replay' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.stat_replay AS
SELECT attempts, succeeded, differed, given_up, not_possible FROM quorum._stat_replay();

GRANT SELECT ON quorum.stat_replay TO PUBLIC;

COMMENT ON VIEW quorum.stat_replay IS 'one row: what became of this server''s transactions that lost a conflict, since its start';
COMMENT ON COLUMN quorum.stat_replay.attempts IS 'times that a transaction was run again';
COMMENT ON COLUMN quorum.stat_replay.succeeded IS 'conflicts that the client did not notice';
COMMENT ON COLUMN quorum.stat_replay.differed IS 'conflicts reported because the replay did not give the results that the client had seen';
COMMENT ON COLUMN quorum.stat_replay.given_up IS 'conflicts reported after quorum.max_replays attempts, or whose replay was canceled';
COMMENT ON COLUMN quorum.stat_replay.not_possible IS 'conflicts reported at once, because of quorum.replay or of what the transaction had done';
-- Replicated tables: which they are, how they are captured, their statistics

-- Number and relation of each table that is or was replicated. The number is the same on all
-- members and never reused; relid is this member's, NULL once the table was dropped or
-- removed. Changed only by entries of the log.
CREATE TABLE quorum.replicated_table (
	table_id integer PRIMARY KEY,
	relid oid,
	schema_name text NOT NULL,
	table_name text NOT NULL,
	removed_at timestamptz,
	asynchronous boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE quorum.replicated_table IS 'tables that are or were replicated; quorum.tables has the present ones';
COMMENT ON COLUMN quorum.replicated_table.table_id IS 'number of the table, the same on all members and never reused';
COMMENT ON COLUMN quorum.replicated_table.relid IS 'its OID on this member; NULL once it was dropped or removed';
COMMENT ON COLUMN quorum.replicated_table.schema_name IS 'its schema';
COMMENT ON COLUMN quorum.replicated_table.table_name IS 'its name';
COMMENT ON COLUMN quorum.replicated_table.removed_at IS 'when it was dropped or removed';
COMMENT ON COLUMN quorum.replicated_table.asynchronous IS 'whether it is an asynchronous table';
REVOKE ALL ON quorum.replicated_table FROM PUBLIC;
GRANT SELECT ON quorum.replicated_table TO PUBLIC;

CREATE FUNCTION quorum.capture() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_capture' LANGUAGE C;
COMMENT ON FUNCTION quorum.capture() IS 'trigger that records changed rows of a replicated table';

-- Always true. COPY FROM calls it for each row (src/rows/large/long_statement.c).
CREATE FUNCTION quorum.capture_copied_rows() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_capture_copied_rows' LANGUAGE C STABLE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.capture_copied_rows() IS 'part of the capture of COPY FROM; not for calls by users';

CREATE FUNCTION quorum.capture_truncate() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_capture_truncate' LANGUAGE C;
COMMENT ON FUNCTION quorum.capture_truncate() IS 'trigger that records TRUNCATE of a replicated table';

-- The extension's own replicated tables have numbers of their own (src/rows/tables.c).
-- Only this script calls it, and its last part drops it.
CREATE FUNCTION quorum._replicate_own_table(rel regclass, number bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE format('CREATE TRIGGER "!pg_quorum_capture" AFTER INSERT OR UPDATE OR DELETE ON %s
		FOR EACH ROW EXECUTE FUNCTION quorum.capture(%L)', rel, 4000000000 + number);
	EXECUTE format('CREATE TRIGGER "!pg_quorum_truncate" AFTER TRUNCATE ON %s
		FOR EACH STATEMENT EXECUTE FUNCTION quorum.capture_truncate()', rel);
	EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER "!pg_quorum_capture", ENABLE ALWAYS TRIGGER "!pg_quorum_truncate"', rel);
END
$$;

-- What all members must agree on: columns, constraints, unique indexes.
-- Every new table needs it, so its plan is kept, and must suit catalogs that have grown since.
CREATE FUNCTION quorum._table_definition(rel regclass) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET jit = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off AS $$
DECLARE
	partition_key text := pg_get_partkeydef(rel);
	definition text;
BEGIN
	SELECT string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") INTO definition FROM (
		SELECT 1 AS kind, attnum::int AS rank,
			quote_ident(attname) || ' ' || format_type(atttypid, atttypmod)
			|| CASE WHEN attcollation <> typcollation THEN ' collate ' || attcollation::regcollation ELSE '' END
			|| CASE WHEN attnotnull THEN ' not null' ELSE '' END
			|| CASE attgenerated WHEN 's' THEN ' stored' WHEN 'v' THEN ' virtual' ELSE '' END AS part
		FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
		WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
		UNION ALL
		SELECT 2, 0, pg_get_constraintdef(oid) FROM pg_constraint
		WHERE conrelid = rel AND contype IN ('p', 'u', 'x', 'f', 'c')
		UNION ALL
		SELECT 3, 0, regexp_replace(pg_get_indexdef(indexrelid), '^CREATE UNIQUE INDEX .* ON (ONLY )?.* USING ', 'unique index ')
		FROM pg_index i
		WHERE indrelid = rel AND indisunique AND NOT EXISTS
			(SELECT FROM pg_constraint c WHERE c.conrelid = rel AND c.conindid = i.indexrelid AND c.contype IN ('p', 'u', 'x'))
	) parts;

	-- Starting a query costs more than its few rows, so only a partitioned table gets this one.
	IF partition_key IS NULL THEN
		RETURN definition;
	END IF;
	RETURN concat_ws(', ', definition, 'partition by ' || partition_key, string_agg(part, ', ' ORDER BY part COLLATE "C")) FROM (
		SELECT 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid) AS part
		FROM pg_partition_tree(rel) p JOIN pg_class c ON c.oid = p.relid WHERE p.level > 0
	) parts;
END
$$;

CREATE FUNCTION quorum.add_table(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_table(regclass) IS
	'replicates a table with its rows and partitions. For its owner, as a member of quorum_admin';

-- asynchronous: written without a quorum (doc/using/asynchronous.md)
CREATE FUNCTION quorum.add_table(rel regclass, asynchronous boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_table_kind' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_table(regclass, boolean) IS
	'replicates a table, or changes its kind; an asynchronous one is written without a majority, and merged';

CREATE FUNCTION quorum.remove_table(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_table(regclass) IS
	'ends the replication of a table; it stays on every member as an ordinary one';

-- parts of the log, refused outside the apply worker
CREATE FUNCTION quorum._add_table(table_id integer, schema_name text, table_name text, definition text,
	rows_are_there boolean DEFAULT false) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._add_table_staged(table_id integer, schema_name text, table_name text, definition text,
	staging_id text, chunks integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._remove_table(table_id integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_remove_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._set_asynchronous(table_id integer, asynchronous boolean, since text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_asynchronous' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- part of the log: partitions have no numbers of their own
CREATE FUNCTION quorum._truncate_partition(name text, restart_identity boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_truncate_partition' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- part of the log: around the records that stand for a rewrite (src/ddl/tables/ddl_rows.c)
CREATE FUNCTION quorum._hide_rows() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_hide_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._show_rows(table_id integer, emptied boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_show_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Names of the settings that are replicated with a schema statement.
CREATE FUNCTION quorum._statement_settings() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_statement_settings' LANGUAGE C STABLE STRICT PARALLEL SAFE;

-- The statement that makes an empty table like this one; of CREATE TABLE AS, and of
-- copies of temporary tables.
CREATE FUNCTION quorum._table_statement(rel oid) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT concat('CREATE ', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, 'TABLE ', c.oid::regclass, ' (',
		(SELECT string_agg(concat_ws(' ', quote_ident(attname),
				CASE deptype WHEN 'a' THEN 'serial' || attlen ELSE format_type(atttypid, atttypmod) END,
				CASE attcompression WHEN 'p' THEN 'COMPRESSION pglz' WHEN 'l' THEN 'COMPRESSION lz4' END,
				CASE WHEN attcollation <> typcollation THEN 'COLLATE ' || attcollation::regcollation END,
				CASE WHEN attgenerated <> '' THEN format('GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid),
						CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
					WHEN attidentity <> '' THEN
						format('GENERATED %s AS IDENTITY (SEQUENCE NAME %s START %s INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE)',
							CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, seqrelid::regclass,
							seqstart, seqincrement, seqmin, seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END)
					WHEN seqrelid IS NULL THEN 'DEFAULT ' || pg_get_expr(adbin, adrelid) END,
				coalesce((SELECT format('CONSTRAINT %I NOT NULL%s', conname, CASE WHEN connoinherit THEN ' NO INHERIT' END)
					FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND conkey[1] = attnum),
					CASE WHEN attnotnull THEN 'NOT NULL' END)), ', ' ORDER BY attnum)
			FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
			LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			LEFT JOIN (pg_depend JOIN pg_sequence ON seqrelid = objid)
				ON (classid, refclassid, refobjid, refobjsubid) = (c.tableoid, c.tableoid, c.oid, attnum)
			WHERE a.attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attislocal), ')',
		(SELECT ' INHERITS (' || string_agg(inhparent::regclass::text, ', ' ORDER BY inhseqno) || ')' FROM pg_inherits WHERE inhrelid = c.oid),
		' PARTITION BY ' || pg_get_partkeydef(c.oid), ' USING ' || quote_ident(amname),
		(SELECT ' WITH (' || string_agg(format('%s%I = %L', prefix, option_name, option_value), ', ') || ')'
			FROM (SELECT '', c.reloptions UNION ALL SELECT 'toast.', reloptions FROM pg_class WHERE oid = c.reltoastrelid) o (prefix, options),
				pg_options_to_table(options)),
		(SELECT string_agg(format('; ALTER TABLE %s ALTER %I SET STORAGE %s', c.oid::regclass, attname,
				CASE attstorage WHEN 'p' THEN 'PLAIN' WHEN 'e' THEN 'EXTERNAL' WHEN 'm' THEN 'MAIN' ELSE 'EXTENDED' END), '' ORDER BY attnum)
			FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = c.oid AND attnum > 0 AND attstorage <> typstorage),
		-- LIKE may give an identity a sequence of another type than its column's.
		(SELECT string_agg(format('; ALTER SEQUENCE %s AS %s MINVALUE %s MAXVALUE %s', seqrelid::regclass, seqtypid::regtype, seqmin, seqmax), '')
			FROM pg_depend JOIN pg_sequence ON seqrelid = objid WHERE (classid, refclassid, refobjid, deptype) = (c.tableoid, c.tableoid, c.oid, 'i')),
		(SELECT string_agg(format('; ALTER TABLE %s ADD CONSTRAINT %I %s', c.oid::regclass, conname, pg_get_constraintdef(o.oid)), '' ORDER BY o.oid)
			FROM pg_constraint o WHERE conrelid = c.oid AND contype IN ('c', 'f', 'p', 'u', 'x') AND conislocal),
		(SELECT string_agg('; ' || pg_get_indexdef(indexrelid), '' ORDER BY indexrelid)
			FROM pg_index i WHERE indrelid = c.oid AND NOT EXISTS (SELECT FROM pg_constraint o WHERE o.conindid = i.indexrelid AND o.conrelid = c.oid AND contype <> 'f')),
		(SELECT string_agg('; ' || pg_get_statisticsobjdef(oid), '' ORDER BY oid) FROM pg_statistic_ext WHERE stxrelid = c.oid),
		(SELECT string_agg(format('; COMMENT ON %s %s IS %L', kind, (pg_identify_object(classoid, objoid, objsubid)).identity, description), '')
			FROM (SELECT 'COLUMN', c.tableoid, c.oid
				UNION ALL SELECT 'INDEX', c.tableoid, indexrelid FROM pg_index WHERE indrelid = c.oid
				UNION ALL SELECT 'CONSTRAINT', tableoid, oid FROM pg_constraint WHERE conrelid = c.oid
				UNION ALL SELECT 'STATISTICS', tableoid, oid FROM pg_statistic_ext WHERE stxrelid = c.oid) part (kind, classoid, objoid)
			JOIN pg_description USING (classoid, objoid) WHERE kind <> 'COLUMN' OR objsubid > 0))
	FROM pg_class c LEFT JOIN pg_am m ON m.oid = c.relam WHERE c.oid = rel
$$;
REVOKE ALL ON FUNCTION quorum._table_statement(oid) FROM PUBLIC;

-- The same version everywhere; its schema where it may be any.
CREATE FUNCTION quorum._extension_statement(extension oid) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('CREATE EXTENSION IF NOT EXISTS %I %s VERSION %L CASCADE', extname,
		CASE WHEN extrelocatable OR NOT EXISTS (SELECT FROM pg_available_extension_versions v
			WHERE v.name = extname AND v.version = extversion AND v.schema IS NOT NULL)
		THEN 'SCHEMA ' || quote_ident(nspname) END, extversion)
	FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace WHERE e.oid = extension
$$;
REVOKE ALL ON FUNCTION quorum._extension_statement(oid) FROM PUBLIC;

CREATE FUNCTION quorum.execute_ddl(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_execute_ddl' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.execute_ddl(text) IS
	'runs a schema statement and replicates it, whatever quorum.replicate_ddl says';

CREATE FUNCTION quorum.current_xact_id() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_xact_id' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.current_xact_id() IS 'id of the current transaction, assigned now if it has none';
CREATE FUNCTION quorum.current_xact_id_if_assigned() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_xact_id_if_assigned' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.current_xact_id_if_assigned() IS 'id of the current transaction; NULL if it has none yet';
CREATE FUNCTION quorum.last_xact_id() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_last_xact_id' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.last_xact_id() IS 'id of this session''s last replicated transaction';

CREATE VIEW quorum.tables AS
SELECT r.table_id, n.nspname AS schema_name, c.relname AS table_name, c.oid::regclass AS rel,
	pg_get_userbyid(c.relowner) AS owner, c.relkind = 'p' AS is_partitioned, r.asynchronous AS is_asynchronous
FROM quorum.replicated_table r
JOIN pg_class c ON c.oid = r.relid
JOIN pg_namespace n ON n.oid = c.relnamespace;
COMMENT ON VIEW quorum.tables IS 'the replicated tables';
COMMENT ON COLUMN quorum.tables.table_id IS 'number of the table, the same on all members';
COMMENT ON COLUMN quorum.tables.schema_name IS 'its schema';
COMMENT ON COLUMN quorum.tables.table_name IS 'its name';
COMMENT ON COLUMN quorum.tables.rel IS 'the table on this member';
COMMENT ON COLUMN quorum.tables.owner IS 'its owner';
COMMENT ON COLUMN quorum.tables.is_partitioned IS 'whether it is partitioned';
COMMENT ON COLUMN quorum.tables.is_asynchronous IS 'whether it is written without a majority, and merged';
GRANT SELECT ON quorum.tables TO PUBLIC;

-- Rows of one table as one value: equal on two members exactly when the rows are.
CREATE FUNCTION quorum.table_digest(rel regclass) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_table_digest' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.table_digest(regclass) IS
	'digest of the table''s rows on this server; equal on two members if their rows are';

CREATE FUNCTION quorum._stat_replication(
	OUT commits bigint, OUT proposed_bytes bigint, OUT refused bigint,
	OUT refused_too_old bigint, OUT unknown bigint, OUT unavailable bigint,
	OUT withdrawn bigint, OUT aborted_for_apply bigint, OUT verdict_wait_us bigint,
	OUT commit_order_waits bigint, OUT commit_order_wait_us bigint, OUT defects bigint,
	OUT applied_entries bigint, OUT applied_rows bigint, OUT applied_bytes bigint,
	OUT applied_statements bigint, OUT apply_busy_us bigint, OUT apply_commits bigint, OUT applied_in_parallel bigint,
	OUT sessions_canceled bigint, OUT max_loop_us bigint, OUT since timestamptz)
AS 'MODULE_PATHNAME', 'quorum_stat_replication' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.stat_replication AS
SELECT commits,
	refused AS conflicts,
	refused_too_old AS conflicts_too_old,
	aborted_for_apply,
	sessions_canceled,
	unknown AS status_unknown,
	unavailable,
	withdrawn,
	defects,
	proposed_bytes,
	verdict_wait_us::float8 / 1000 AS verdict_wait_ms,
	commit_order_waits,
	commit_order_wait_us::float8 / 1000 AS commit_order_wait_ms,
	applied_entries,
	applied_in_parallel,
	applied_rows,
	applied_statements,
	applied_bytes,
	apply_commits,
	apply_busy_us::float8 / 1000 AS apply_busy_ms,
	CASE WHEN apply_busy_us > 0 THEN round(applied_entries * 1e6 / apply_busy_us, 1) END AS apply_entries_per_busy_second,
	max_loop_us::float8 / 1000 AS raft_max_loop_ms,
	since
FROM quorum._stat_replication();
COMMENT ON VIEW quorum.stat_replication IS 'one row: counters of this server since its start';
COMMENT ON COLUMN quorum.stat_replication.commits IS 'replicated transactions that its sessions have committed';
COMMENT ON COLUMN quorum.stat_replication.conflicts IS 'transactions that certification has refused (40001)';
COMMENT ON COLUMN quorum.stat_replication.conflicts_too_old IS
	'of those, the ones whose snapshot index was too old to be checked';
COMMENT ON COLUMN quorum.stat_replication.aborted_for_apply IS
	'transactions that an apply conflict has aborted (40001)';
COMMENT ON COLUMN quorum.stat_replication.sessions_canceled IS
	'sessions that were canceled because they blocked the apply worker';
COMMENT ON COLUMN quorum.stat_replication.status_unknown IS 'commits that ended with 40003';
COMMENT ON COLUMN quorum.stat_replication.unavailable IS 'commits that failed for lack of a majority (55000)';
COMMENT ON COLUMN quorum.stat_replication.withdrawn IS 'commits that were canceled before the cluster had taken them';
COMMENT ON COLUMN quorum.stat_replication.defects IS
	'transactions that an apply conflict aborted here although the log had committed them; should stay 0';
COMMENT ON COLUMN quorum.stat_replication.proposed_bytes IS 'size of the write sets of its sessions';
COMMENT ON COLUMN quorum.stat_replication.verdict_wait_ms IS
	'time that commits have waited for the cluster''s verdict';
COMMENT ON COLUMN quorum.stat_replication.commit_order_waits IS
	'commits that had to wait for earlier entries to commit here';
COMMENT ON COLUMN quorum.stat_replication.commit_order_wait_ms IS 'time of those waits';
COMMENT ON COLUMN quorum.stat_replication.applied_entries IS 'entries applied from the log';
COMMENT ON COLUMN quorum.stat_replication.applied_in_parallel IS 'entries that parallel apply workers have committed';
COMMENT ON COLUMN quorum.stat_replication.applied_rows IS 'rows applied from the log';
COMMENT ON COLUMN quorum.stat_replication.applied_statements IS 'statements applied from the log';
COMMENT ON COLUMN quorum.stat_replication.applied_bytes IS 'size of the applied entries';
COMMENT ON COLUMN quorum.stat_replication.apply_commits IS 'local transactions in which entries were applied';
COMMENT ON COLUMN quorum.stat_replication.apply_busy_ms IS 'time spent applying';
COMMENT ON COLUMN quorum.stat_replication.apply_entries_per_busy_second IS
	'applied_entries for each second of that time';
COMMENT ON COLUMN quorum.stat_replication.raft_max_loop_ms IS
	'longest loop iteration of the Raft worker; heartbeats are on time while it is far below quorum.election_timeout';
COMMENT ON COLUMN quorum.stat_replication.since IS 'when counting began';
GRANT SELECT ON quorum.stat_replication TO PUBLIC;
-- Row records that are too many for one entry (src/rows/large/staged_rows.c, which knows the columns).
CREATE TABLE quorum.staged_rows (
	staging_id text COLLATE "C",
	chunk integer,
	attempt integer,	-- a chunk whose status is unknown is sent again
	node_id bigint NOT NULL,	-- of the origin
	xid xid NOT NULL,	-- its local transaction
	schema_name text NOT NULL,
	table_name text NOT NULL,
	bytes_total bigint NOT NULL,
	started_at timestamptz NOT NULL,
	record_count integer NOT NULL,
	records bytea NOT NULL,
	PRIMARY KEY (staging_id, chunk, attempt)
);
COMMENT ON TABLE quorum.staged_rows IS 'internal: rows of large tables and transactions on their way to the other members';
ALTER TABLE quorum.staged_rows ALTER records SET STORAGE EXTERNAL;
SELECT quorum._replicate_own_table('quorum.staged_rows', 5);
REVOKE ALL ON quorum.staged_rows FROM PUBLIC;

-- For the maintenance worker: deletes some chunks of this member's ended transactions, and of
-- former members. The order matters: staging_protect() protects only the first chunk.
-- Later commits wait while an apply worker reads and deletes them, so it takes about a megabyte.
CREATE FUNCTION quorum._expire_staged_rows(this_node bigint) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH expired AS (
		DELETE FROM quorum.staged_rows WHERE (staging_id, chunk, attempt) IN (
			SELECT staging_id, chunk, attempt FROM (
				SELECT *, sum(bytes) OVER (ORDER BY staging_id, chunk, attempt) - bytes AS bytes_before FROM (
					SELECT staging_id, chunk, attempt, length(records) AS bytes FROM quorum.staged_rows
					WHERE (node_id = this_node AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = xid)
							OR node_id NOT IN (SELECT m.node_id FROM quorum._members() m))
						AND NOT EXISTS (SELECT FROM quorum._prepared WHERE position(convert_to(staging_id, 'UTF8') IN payload) > 0)
					ORDER BY 1, 2, 3 LIMIT 32) ended) counted
			WHERE bytes_before < 1024 * 1024)
		RETURNING 1)
	SELECT count(*) FROM expired
$$;

CREATE VIEW quorum.add_table_progress AS
SELECT schema_name, table_name, coalesce(m.node_name, node_id::text) AS node_name,
	CASE min(chunk) WHEN 1 THEN 'copying' ELSE 'ended' END AS phase,
	sum(record_count) AS rows, sum(length(records)) AS bytes, bytes_total, started_at
FROM quorum.staged_rows LEFT JOIN quorum._members() m USING (node_id)
WHERE table_name <> ''
GROUP BY staging_id, 1, 2, 3, bytes_total, started_at;
COMMENT ON VIEW quorum.add_table_progress IS 'large tables whose rows add_table() is copying';
COMMENT ON COLUMN quorum.add_table_progress.schema_name IS 'schema of the table';
COMMENT ON COLUMN quorum.add_table_progress.table_name IS 'its name';
COMMENT ON COLUMN quorum.add_table_progress.node_name IS 'the member on which add_table() was called';
COMMENT ON COLUMN quorum.add_table_progress.phase IS 'copying, or ended while the staged rows are being deleted';
COMMENT ON COLUMN quorum.add_table_progress.rows IS 'rows copied';
COMMENT ON COLUMN quorum.add_table_progress.bytes IS 'their size';
COMMENT ON COLUMN quorum.add_table_progress.bytes_total IS 'size of the table when the copy began';
COMMENT ON COLUMN quorum.add_table_progress.started_at IS 'when it began';
GRANT SELECT ON quorum.add_table_progress TO PUBLIC;

CREATE FUNCTION quorum._transaction_progress(OUT pid integer, OUT phase text, OUT bytes bigint, OUT bytes_staged bigint,
	OUT claimed_tables integer) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_transaction_progress' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

-- pg_stat_activity hides xact_start from those who may not watch the session.
CREATE VIEW quorum.transaction_progress AS
SELECT pid, phase, bytes, bytes_staged, claimed_tables, a.xact_start AS started_at
FROM quorum._transaction_progress() JOIN pg_catalog.pg_stat_activity a USING (pid)
WHERE a.xact_start IS NOT NULL;
COMMENT ON VIEW quorum.transaction_progress IS 'large transactions of this member''s sessions, as far as pg_stat_activity shows them to the caller';
COMMENT ON COLUMN quorum.transaction_progress.pid IS 'the session';
COMMENT ON COLUMN quorum.transaction_progress.phase IS
	'writing; staging, while COMMIT sends the rows in chunks; committing, while the other members finish applying them';
COMMENT ON COLUMN quorum.transaction_progress.bytes IS 'size of the changes so far';
COMMENT ON COLUMN quorum.transaction_progress.bytes_staged IS 'how much of that is on the disks of a majority';
COMMENT ON COLUMN quorum.transaction_progress.claimed_tables IS 'tables that sessions of other members cannot write until it ends';
COMMENT ON COLUMN quorum.transaction_progress.started_at IS 'when the transaction began';
GRANT SELECT ON quorum.transaction_progress TO PUBLIC;
-- Giving a foreign key the index that it has on another member (src/ddl/values/equal_indexes.c)

-- Each foreign key, with the other indexes that it could use as well.
CREATE FUNCTION quorum._other_key_indexes(OUT foreign_key oid, OUT other oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT k.oid, indexrelid FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_index ON indrelid = confrelid AND indexrelid <> conindid
	WHERE contype = 'f' AND conparentid = 0 AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
		AND indnkeyatts = cardinality(confkey) AND (indkey::int2[])[0:indnkeyatts - 1] @> confkey
$$;

-- Part of the log, and of a table sync: the foreign key and its copies for partitions come to depend
-- on that index. Does nothing if one of the two is missing here, or if the index does not suit.
CREATE FUNCTION quorum._use_index(table_name text, constraint_name text, index_name text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE family AS (
		SELECT oid, confrelid, conindid FROM pg_constraint JOIN quorum._other_key_indexes() ON foreign_key = oid
		WHERE conrelid = to_regclass(table_name) AND conname = constraint_name AND other = to_regclass(index_name)
		UNION ALL SELECT c.oid, c.confrelid, c.conindid FROM family f JOIN pg_constraint c ON conparentid = f.oid
	), moved AS (
		SELECT oid AS id, conindid AS former, indexrelid FROM family JOIN pg_index ON indrelid = confrelid
		WHERE indexrelid = to_regclass(index_name) OR indexrelid IN (SELECT relid FROM pg_partition_tree(to_regclass(index_name)))
	), constraints AS (
		UPDATE pg_constraint SET conindid = indexrelid FROM moved WHERE oid = id
	), triggers AS (
		UPDATE pg_trigger SET tgconstrindid = indexrelid FROM moved WHERE tgconstraint = id
	)
	UPDATE pg_depend SET refobjid = indexrelid FROM moved
	WHERE (classid, objid, refclassid, refobjid) = ('pg_constraint'::regclass, id, 'pg_class'::regclass, former)
$$;
-- Table sync: copying all replicated tables at one log index, for a server that joins or has
-- fallen behind

CREATE OR REPLACE FUNCTION quorum.join_cluster(address text, token text DEFAULT NULL, replace boolean DEFAULT false, kind text DEFAULT NULL)
RETURNS void AS 'MODULE_PATHNAME', 'quorum_join_cluster' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.join_cluster(text, text, boolean, text) IS
	'on the new server: joins the cluster of the member at that address, copies schema and rows, and returns when '
	'this server has caught up. No token is needed where quorum.secret_file or a certificate admits it. replace: take the '
	'place of an unreachable member of the same name. kind: data, witness or read_only; by default quorum.member_kind';
REVOKE ALL ON FUNCTION quorum.join_cluster(text, text, boolean, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean, text) TO quorum_admin;

-- Besides the replicated tables, a table sync copies all tables of this schema, which only log
-- entries change. The exceptions are unlogged tables and the server-local ones named here.
CREATE TABLE quorum._local_table (rel regclass PRIMARY KEY);
REVOKE ALL ON quorum._local_table FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._local_table');
INSERT INTO quorum._local_table VALUES ('quorum._added_table');

-- The cluster and term of the tables' last entry, and an earlier entry of that term. Unlike the directory pg_quorum,
-- this reaches standbys and restored backups by WAL (last_term.c, which knows the columns). Server-local.
CREATE TABLE quorum._last_term (cluster_id uuid NOT NULL, term bigint NOT NULL, first_index bigint NOT NULL);
REVOKE ALL ON quorum._last_term FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._last_term');

-- Columns with OIDs of relations travel as names. A table behind a view goes by the view's name
-- (tables_storage_of).
CREATE VIEW quorum._state_table AS
SELECT CASE c.relname WHEN '_idempotency' THEN to_regclass('quorum.idempotency') ELSE c.oid::regclass END AS rel,
	coalesce(array_agg(a.attname ORDER BY a.attnum) FILTER (WHERE a.attname = 'relid' OR a.atttypid = 'regclass'::regtype), '{}') AS relid_columns,
	array_agg(a.attname ORDER BY a.attnum) AS columns
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind = 'r' AND c.relpersistence = 'p'
	AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
	AND NOT EXISTS (SELECT FROM quorum._local_table l WHERE l.rel = c.oid)
	AND NOT EXISTS (SELECT FROM quorum._added_table t WHERE t.rel = c.oid
		AND quorum._version_number(t.version) > quorum._version_number(coalesce((TABLE quorum._version), '1.0')))
GROUP BY c.oid;
REVOKE ALL ON quorum._state_table FROM PUBLIC;

-- The tables of an initial table sync in progress, and which are done. Server-local.
-- A row with a negative unit lists in `columns` the objects that one of its transactions has created.
CREATE TABLE quorum._tablesync_table (
	unit integer PRIMARY KEY,
	relid oid NOT NULL,
	schema_name text NOT NULL,
	table_name text NOT NULL,
	columns text[] NOT NULL,
	is_binary boolean NOT NULL,
	bytes bigint NOT NULL,
	created boolean NOT NULL,	-- by us: goes away if it is begun again
	done boolean NOT NULL DEFAULT false
);
REVOKE ALL ON quorum._tablesync_table FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._tablesync_table');

CREATE FUNCTION quorum._loading() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_loading' LANGUAGE C;

-- The log index of the current snapshot: it sees exactly the entries up to there.
CREATE FUNCTION quorum._snapshot_index() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_snapshot_index' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum._snapshot_index() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._snapshot_index() TO quorum_admin;

-- The first statement of a REPEATABLE READ transaction that serves a table sync from this
-- member. Everything it reads afterwards is the state at `entry`.
CREATE FUNCTION quorum._tablesync_begin(
	OUT entry bigint, OUT term bigint, OUT conf_index bigint, OUT conf bytea,
	OUT snapshot text, OUT cluster_id text)
AS 'MODULE_PATHNAME', 'quorum_tablesync_begin' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._tablesync_begin() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._tablesync_begin() TO quorum_admin;

-- Before that transaction: if the cluster replicates all databases, the snapshots of this session hold back VACUUM in all.
-- Until the session ends, no maintenance job rebuilds a table or an index either.
CREATE FUNCTION quorum._hold_databases() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_hold_databases' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._hold_databases() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._hold_databases() TO quorum_admin;

-- Does this member have such a session?
CREATE FUNCTION quorum._is_being_copied() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_being_copied' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._is_being_copied() FROM PUBLIC;

-- In the further database with that OID: exports the snapshot of such a transaction again, and returns its name here.
CREATE FUNCTION quorum._share_snapshot(snapshot text, database oid) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_share_snapshot' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._share_snapshot(text, oid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._share_snapshot(text, oid) TO quorum_admin;

-- Replicated tables and what belongs to them: partitions, sequences. pg_partition_tree() would lock them.
CREATE VIEW quorum._tablesync_relation AS
WITH RECURSIVE member AS (
	SELECT r.table_id, r.relid AS root, r.relid FROM quorum.replicated_table r WHERE r.relid IS NOT NULL
	UNION ALL
	SELECT m.table_id, m.root, i.inhrelid FROM member m JOIN pg_inherits i ON i.inhparent = m.relid
	JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition
)
SELECT m.table_id, m.root::oid, c.oid AS relid, n.nspname AS schema_name, c.relname AS relation_name,
	c.relkind, NULL::oid AS owner_relid, NULL::name AS owner_column
FROM member m JOIN pg_class c ON c.oid = m.relid JOIN pg_namespace n ON n.oid = c.relnamespace
UNION ALL
-- owned, or used by a default
SELECT m.table_id, m.root::oid, s.oid, n.nspname, s.relname, s.relkind, m.relid, a.attname
FROM member m
JOIN pg_depend d ON d.refclassid = 'pg_class'::regclass AND d.refobjid = m.relid
	AND d.classid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
JOIN pg_class s ON s.oid = d.objid AND s.relkind = 'S'
JOIN pg_attribute a ON a.attrelid = m.relid AND a.attnum = d.refobjsubid
JOIN pg_namespace n ON n.oid = s.relnamespace
UNION
SELECT m.table_id, m.root::oid, s.oid, n.nspname, s.relname, s.relkind, NULL::oid, NULL
FROM member m
JOIN pg_attrdef f ON f.adrelid = m.relid
JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid AND d.refclassid = 'pg_class'::regclass
JOIN pg_class s ON s.oid = d.refobjid AND s.relkind = 'S'
JOIN pg_namespace n ON n.oid = s.relnamespace
WHERE NOT EXISTS (SELECT FROM pg_depend o WHERE o.classid = 'pg_class'::regclass AND o.objid = s.oid
	AND o.refclassid = 'pg_class'::regclass AND o.deptype IN ('a', 'i'));
REVOKE ALL ON quorum._tablesync_relation FROM PUBLIC;

-- Current positions of the cluster-wide sequences.
CREATE FUNCTION quorum._sequence_positions(OUT sequence text, OUT last_value bigint, OUT is_called boolean) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	FOR sequence IN
		SELECT format('%I.%I', n.nspname, c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relkind = 'S' AND c.relpersistence = 'p' AND n.nspname <> 'quorum' AND NOT EXISTS (
			SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid
			AND d.refclassid = 'pg_class'::regclass AND d.deptype IN ('a', 'i')
			AND NOT EXISTS (SELECT FROM quorum._tablesync_relation r WHERE r.relid = d.refobjid))
			-- as in extension_keeps_local()
			AND ((n.nspname, c.relname) <> ('cron', 'runid_seq') OR NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_cron')
				OR EXISTS (SELECT FROM quorum.tables WHERE (schema_name, table_name) = ('cron', 'job_run_details')))
	LOOP
		-- The rollback releases the sequence's lock; all of them may not fit the lock table.
		BEGIN
			EXECUTE 'SELECT last_value, is_called FROM ' || sequence INTO last_value, is_called;
			RAISE raise_exception;
		EXCEPTION WHEN raise_exception THEN
			NULL;
		END;
		RETURN NEXT;
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._sequence_positions() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._sequence_positions() TO quorum_admin;

-- A value as a table sync sends it (tablesync_value.c).
CREATE FUNCTION quorum._packed_value(value "any") RETURNS bytea
AS 'MODULE_PATHNAME', 'quorum_packed_value' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._packed_value("any") FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._packed_value("any") TO quorum_admin;

-- For a table sync with a member before 1.2: is the type's binary form free of server-local OIDs?
CREATE FUNCTION quorum._travels_binary(t oid) RETURNS boolean
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE base AS (
		SELECT oid, typtype, typbasetype, typname, typelem FROM pg_type WHERE oid = t
		UNION ALL
		SELECT p.oid, p.typtype, p.typbasetype, p.typname, p.typelem
		FROM base b JOIN pg_type p ON p.oid = b.typbasetype WHERE b.typtype = 'd'
	)
	SELECT coalesce(bool_and(typtype = 'e' OR
		(oid < 16384 AND typtype IN ('b', 'r', 'm') AND typname !~ '^_?(reg|aclitem)')), false)
	FROM base WHERE typtype <> 'd'
$$;

-- What is to be copied: tables and partitions that hold rows.
CREATE VIEW quorum._tablesync_unit AS
SELECT r.table_id, r.relid, r.schema_name, r.relation_name AS table_name,
	coalesce(c.columns, '{}') AS columns,
	coalesce(c.is_binary, true) AS is_binary,
	pg_table_size(r.relid) AS bytes
FROM quorum._tablesync_relation r
LEFT JOIN LATERAL (
	SELECT array_agg(attname ORDER BY attnum) FILTER (WHERE attgenerated IN ('', 's')) AS columns,
		bool_and(quorum._travels_binary(atttypid)) AS is_binary
	FROM pg_attribute WHERE attrelid = r.relid AND attnum > 0 AND NOT attisdropped
) c ON true
WHERE r.relkind = 'r';
REVOKE ALL ON quorum._tablesync_unit FROM PUBLIC;

-- A table's complete definition, including privileges. If it matches between two members, only
-- the rows need to be copied. It must not depend on the major version, so it omits the
-- MAINTAIN privilege, NOT NULL as a named constraint, and what partitions inherit.
CREATE FUNCTION quorum._table_fingerprint(rel regclass) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	WITH part AS (
		SELECT rel::oid AS relid UNION SELECT relid FROM pg_partition_tree(rel)
	), col AS (
		SELECT p.relid::regclass::text AS name, a.* FROM part p JOIN pg_attribute a ON a.attrelid = p.relid
		WHERE a.attnum > 0 AND NOT a.attisdropped
	)
	SELECT quorum._table_definition(rel) || '; ' || md5(string_agg(item, E'\n' ORDER BY item COLLATE "C")) FROM (
		SELECT concat_ws(' ', 'rel', c.oid::regclass, pg_get_userbyid(c.relowner), c.reloptions, c.relreplident,
			c.relrowsecurity, c.relforcerowsecurity,
			(SELECT string_agg(regexp_replace(acl::text, 'm\*?/', '/'), ',' ORDER BY acl::text COLLATE "C") FROM unnest(c.relacl) acl),
			obj_description(c.oid, 'pg_class')) AS item
		FROM part JOIN pg_class c ON c.oid = part.relid
		UNION ALL
		SELECT concat_ws(' ', 'col', name, attname, CASE attrelid WHEN rel THEN attidentity END, attstorage,
			(SELECT string_agg(o, ',' ORDER BY o COLLATE "C") FROM unnest(attoptions) o WHERE o NOT LIKE 'pg\_attver=%'),
			(SELECT string_agg(acl::text, ',' ORDER BY acl::text COLLATE "C") FROM unnest(attacl) acl),
			col_description(attrelid, attnum),
			(SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = attrelid AND adnum = attnum))
		FROM col
		UNION ALL
		SELECT concat_ws(' ', 'index', pg_get_indexdef(indexrelid), indisreplident, indisclustered)
		FROM part JOIN pg_index ON indrelid = relid
		UNION ALL
		SELECT concat_ws(' ', 'constraint', relid::regclass, conname, pg_get_constraintdef(con.oid))
		FROM part JOIN pg_constraint con ON conrelid = relid AND contype <> 'n' AND conparentid = 0
		UNION ALL
		SELECT concat_ws(' ', 'trigger', pg_get_triggerdef(tg.oid), tgenabled)
		FROM part JOIN pg_trigger tg ON tgrelid = relid WHERE NOT tgisinternal
		UNION ALL
		SELECT concat_ws(' ', 'rule', pg_get_ruledef(ru.oid), ev_enabled) FROM part JOIN pg_rewrite ru ON ev_class = relid
		UNION ALL
		SELECT concat_ws(' ', 'policy', relid::regclass, polname, polcmd, polpermissive,
			(SELECT string_agg(CASE WHEN r = 0 THEN 'public' ELSE pg_get_userbyid(r) END, ',' ORDER BY 1) FROM unnest(polroles) r),
			pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
		FROM part JOIN pg_policy ON polrelid = relid
		UNION ALL
		SELECT concat_ws(' ', 'statistics', pg_get_statisticsobjdef(st.oid)) FROM part JOIN pg_statistic_ext st ON stxrelid = relid
		UNION ALL
		SELECT concat_ws(' ', 'enum', t.oid::regtype,
			(SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid))
		FROM pg_type t WHERE t.typtype = 'e' AND t.oid IN (SELECT coalesce(nullif(e.typelem, 0), e.oid) FROM col JOIN pg_type e ON e.oid = col.atttypid)
		UNION ALL
		SELECT concat_ws(' ', 'domain', t.oid::regtype, format_type(t.typbasetype, t.typtypmod), t.typnotnull,
			(SELECT string_agg(pg_get_constraintdef(oid), ',' ORDER BY conname) FROM pg_constraint WHERE contypid = t.oid AND contype <> 'n'))
		FROM pg_type t WHERE t.typtype = 'd' AND t.oid IN (SELECT coalesce(nullif(e.typelem, 0), e.oid) FROM col JOIN pg_type e ON e.oid = col.atttypid)
		UNION ALL
		SELECT concat_ws(' ', 'composite', t.oid::regtype,
			(SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), ',' ORDER BY attnum)
			FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped))
		FROM pg_type t WHERE t.typtype = 'c' AND t.oid IN (SELECT coalesce(nullif(e.typelem, 0), e.oid) FROM col JOIN pg_type e ON e.oid = col.atttypid)
	) items
$$;
REVOKE ALL ON FUNCTION quorum._table_fingerprint(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._table_fingerprint(regclass) TO quorum_admin;

-- Progress of this server's current or most recent table sync.
CREATE FUNCTION quorum._join_progress(
	OUT phase text, OUT source text, OUT entry bigint, OUT current_table text,
	OUT tables_done integer, OUT tables_total integer,
	OUT bytes_done bigint, OUT bytes_total bigint, OUT rows_done bigint,
	OUT bytes_per_second bigint, OUT elapsed interval, OUT remaining interval, OUT attempts integer)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_join_progress' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The database that it is copying. 90_old_names.sql adds the column for it, behind the one with an old name.
CREATE FUNCTION quorum._join_database() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_database' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.join_progress AS
SELECT phase, source, entry, current_table AS table_name, tables_done, tables_total,
	bytes_done AS bytes, bytes_total, rows_done AS rows, bytes_per_second AS rate,
	elapsed, remaining AS estimated_time, attempts
FROM quorum._join_progress();
COMMENT ON VIEW quorum.join_progress IS
	'this server''s current or last table sync; no row if it has had none since its start';
COMMENT ON COLUMN quorum.join_progress.phase IS 'connect, schema, data, indexes, log or done';
COMMENT ON COLUMN quorum.join_progress.source IS 'the member that is copied from';
COMMENT ON COLUMN quorum.join_progress.entry IS 'log index of the copy';
COMMENT ON COLUMN quorum.join_progress.table_name IS 'a table that is being copied';
COMMENT ON COLUMN quorum.join_progress.tables_done IS 'tables copied; each partition counts as one';
COMMENT ON COLUMN quorum.join_progress.tables_total IS 'tables to copy';
COMMENT ON COLUMN quorum.join_progress.bytes IS 'bytes received';
COMMENT ON COLUMN quorum.join_progress.bytes_total IS 'size of the tables at the source, as an estimate of the total';
COMMENT ON COLUMN quorum.join_progress.rows IS 'rows received';
COMMENT ON COLUMN quorum.join_progress.rate IS 'bytes per second';
COMMENT ON COLUMN quorum.join_progress.elapsed IS 'time since this attempt began';
COMMENT ON COLUMN quorum.join_progress.estimated_time IS 'time until all rows are copied';
COMMENT ON COLUMN quorum.join_progress.attempts IS 'attempts since the server started';
GRANT SELECT ON quorum.join_progress TO PUBLIC;

-- The term of an entry, for a server that joins with its tables at that index.
CREATE FUNCTION quorum._tablesync_term(entry bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_tablesync_term' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._tablesync_term(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._tablesync_term(bigint) TO quorum_admin;
-- When the cluster committed the entries that the tables have, about one row for each second
-- (src/rows/store/commit_time.c, which knows the column). Server-local.
CREATE TABLE quorum._commit_time (committed timestamptz NOT NULL);
REVOKE ALL ON quorum._commit_time FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._commit_time');
-- Which objects are the cluster's (object_origin.c)

-- An object without a row was made by the log. For roles it is the other way round, since
-- sessions of other databases create them, too. Server-local.
--
--	local	made on this server alone, or there before it joined
--	founder	there before create_cluster(); the cluster's if its table, schema or database is replicated
--	unknown	made under version 1.0
--	cluster	a role that the log has made
--	witness	a role of a witness that does not follow the cluster's role of its name
--
-- The OID follows a rename, the name a pg_upgrade.
CREATE TABLE quorum._object_origin (
	classid oid,
	objid oid,
	name text,
	origin text NOT NULL,
	PRIMARY KEY (classid, objid)
);
REVOKE ALL ON quorum._object_origin FROM PUBLIC;
GRANT SELECT ON quorum._object_origin TO quorum_admin;
INSERT INTO quorum._local_table VALUES ('quorum._object_origin');

-- A null origin removes the row. What is named as the cluster's must not outlive its role.
CREATE FUNCTION quorum._set_origins(classids oid[], objids oid[], origins text[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off AS $$
	DELETE FROM quorum._object_origin WHERE (classid, objid) IN (SELECT * FROM unnest(classids, objids));
	INSERT INTO quorum._object_origin
	SELECT DISTINCT classid, objid, CASE WHEN origin <> 'cluster' THEN quorum._object_name(classid, objid) END, origin
	FROM unnest(classids, objids, origins) u(classid, objid, origin) WHERE origin IS NOT NULL;
$$;

-- For all objects that have no row.
CREATE FUNCTION quorum._add_origins(origin text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' AS $$
	SELECT quorum._set_origins(array_agg(classid), array_agg(objid), array_agg(origin))
	FROM (SELECT classid, objid FROM quorum._catalog_objects(NULL) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	WHERE (classid, objid) NOT IN (SELECT classid, objid FROM quorum._object_origin)
$$;
-- What a member needs to catch up behind a truncated log (src/membership/tablesync/tablesync_catchup.c)

-- The entries that had schema statements (src/rows/schema_log.c, which knows the columns). These
-- contain the verifiers of passwords: only who may read pg_authid can read them.
CREATE TABLE quorum._schema_log (
	entry bigint PRIMARY KEY,
	committed timestamptz NOT NULL,	-- tells it from the same entry of a cluster that has split off
	origin bigint NOT NULL,
	statements bytea				-- NULL: pruned, as all earlier rows are. Empty: skipped everywhere
);
REVOKE ALL ON quorum._schema_log FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._schema_log', '1.1');

-- For the maintenance worker. Returns the last entry that it has pruned, or 0.
CREATE FUNCTION quorum._prune_schema_log() RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH cut AS (
		SELECT max(entry) AS entry
		FROM (SELECT entry, sum(length(statements)) OVER (ORDER BY entry DESC) AS bytes
			FROM quorum._schema_log WHERE statements IS NOT NULL) newer
		WHERE bytes > pg_size_bytes(current_setting('quorum.max_schema_log_size'))
	), deleted AS (
		DELETE FROM quorum._schema_log l USING cut WHERE l.entry < cut.entry
	), emptied AS (
		UPDATE quorum._schema_log l SET statements = NULL FROM cut WHERE l.entry = cut.entry
	)
	SELECT coalesce(entry, 0) FROM cut
$$;
REVOKE ALL ON FUNCTION quorum._prune_schema_log() FROM PUBLIC;

-- While this has rows, a catch-up has committed a part of its work, and the replicated tables are
-- closed. One row is 0; the others name tables that it has emptied and that have ceased to be replicated.
CREATE TABLE quorum._catch_up (relid oid PRIMARY KEY);
REVOKE ALL ON quorum._catch_up FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._catch_up');
-- The objects of the database, each with a digest that is the same on all members (schema_check.c)
--
-- Nothing here may depend on OIDs, numbers of columns, settings or the major version, nor on
-- whether an object was made by its statement or restored from a dump. The bodies are strings, so
-- that pg_upgrade does not bind them to catalog columns that change.

-- What PostgreSQL prints for an object, or NULL if it is being changed. Printing can lock tables;
-- the rollback releases them, since all of them may not fit the lock table.
CREATE FUNCTION quorum._print(what text, id oid, expression pg_node_tree DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	printed text;
BEGIN
	printed := CASE what
		WHEN 'expression' THEN CASE WHEN expression IS NULL THEN '' ELSE pg_get_expr(expression, id, true) END
		WHEN 'constraint' THEN pg_get_constraintdef(id, true)
		WHEN 'function' THEN pg_get_function_sqlbody(id)
		WHEN 'partition key' THEN pg_get_partkeydef(id)
		WHEN 'rule' THEN pg_get_ruledef(id, true)
		WHEN 'statistics' THEN pg_get_statisticsobjdef_columns(id)
		WHEN 'trigger' THEN pg_get_triggerdef(id, true)
		WHEN 'view' THEN pg_get_viewdef(id, true) END;
	RAISE raise_exception;
EXCEPTION WHEN raise_exception OR lock_not_available OR internal_error OR undefined_table OR undefined_column THEN
	RETURN printed;
END
$$;

-- Printed SQL in which no name contains a quote of either kind, as the next two functions assume.
CREATE FUNCTION quorum._without_odd_names(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT CASE WHEN strpos(printed, '"') = 0 THEN printed ELSE (
		SELECT string_agg(CASE WHEN token[1] ~ $re$^".*['"].$re$ THEN '"' || md5(token[1]) || '"' ELSE token[1] END, '' ORDER BY n)
		FROM regexp_matches(printed, $re$'[^']*'|(?:"[^"]*")+|[^'"]+$re$, 'g') WITH ORDINALITY t(token, n)) END;
END;

-- Printed SQL without what a dump and restore change: casts move, and output columns get names.
-- Releases also differ in a few noise words.
CREATE FUNCTION quorum._without_casts(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT regexp_replace(CASE WHEN printed ~ '(UPDATE|INTO|DELETE FROM) '
			THEN regexp_replace(printed, '((?:UPDATE|INTO|DELETE FROM) (?:ONLY )?(?:"[^"]*"|[^ "])+) AS ', '\1 ', 'g') ELSE printed END,
		$re$(?x) ('[^']*') | \sON\s(TRUE|true)\M | \sNO\sINDENT | \sAS\s("[^"]*"|[a-z_][a-z0-9_]*)
		| ::("[^"]*"|[a-z0-9_.])+ (\s(varying|precision|year|month|day|hour|minute|second|to)\M)*
			(\([-0-9,]+\))? (\swith(out)?\stime\szone)? (\[\])* $re$, '\1', 'g');
END;

-- And without what majors print differently: qualifiers, parentheses and layout.
CREATE FUNCTION quorum._without_layout(printed text) RETURNS text
LANGUAGE sql IMMUTABLE
BEGIN ATOMIC
	SELECT regexp_replace(printed, $re$('[^']*')|("[^"]*"|[a-z_][a-z0-9_]*)\.|[\s()]+$re$, '\1', 'g');
END;

-- Each major has more keywords to quote, and more types that it names without their schema.
CREATE FUNCTION quorum._object_name(classid oid, objid oid) RETURNS text
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT type || ' ' || replace(regexp_replace(identity, '"([a-z_]+)"', '\1', 'g'), 'pg_catalog.', '')
	FROM pg_identify_object(classid, objid, 0);
END;

-- Without grantors, which a dump may change, and without MAINTAIN, which ALL includes from 17 on.
CREATE FUNCTION quorum._privileges(acl aclitem[]) RETURNS text
LANGUAGE sql STABLE STRICT
BEGIN ATOMIC
	SELECT string_agg(DISTINCT concat_ws(' ', CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END,
		privilege_type, is_grantable) COLLATE "C", ',')
	FROM aclexplode(nullif(acl, '{}')) WHERE privilege_type <> 'MAINTAIN';
END;

CREATE FUNCTION quorum._privilege_changes(was aclitem[], now aclitem[], OUT grantee oid, OUT change text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT grantee, concat_ws(' ', privilege_type, max(side), bool_or(is_grantable))
	FROM (SELECT 'revoked', * FROM aclexplode(nullif(was, '{}')) UNION ALL SELECT 'granted', * FROM aclexplode(nullif(now, '{}'))) p(side)
	WHERE privilege_type <> 'MAINTAIN' GROUP BY grantee, privilege_type HAVING count(DISTINCT side) = 1;
END;

-- Options or settings in any order. Recent minor versions keep pg_attver among a column's options.
CREATE FUNCTION quorum._options(options text[]) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
BEGIN ATOMIC
	SELECT string_agg(o, ',' ORDER BY replace(o, '"', '') COLLATE "C")
	FROM unnest(options) u, replace(u, ', ', ',') o WHERE NOT u ^@ 'pg_attver=';
END;

-- A fact that members of version 1.1 leave out of their digests.
CREATE FUNCTION quorum._since_1_2(version text, fact text) RETURNS text
LANGUAGE sql STABLE STRICT
BEGIN ATOMIC
	SELECT fact WHERE quorum._version_number(version) >= '{1,2}';
END;

-- One row for each object that a schema statement can create, and for some that initdb has made.
--
--	as_of	the version of the cluster, which decides what is described
--	rel		the relation that it is, or is a part of
--	facts	its definition as far as the catalogs' columns show it
--	printed	the rest, as PostgreSQL prints it; NULL if that cannot be had now
--	exact	what can be compared only within one major
--
-- It is inlined, so that only the columns which the caller uses are computed. Plain tables,
-- indexes and defaults are described without opening them.
CREATE FUNCTION quorum._catalog_objects(as_of text, OUT classid oid, OUT objid oid, OUT namespace oid, OUT rel oid,
	OUT owner oid, OUT acl aclitem[], OUT facts text, OUT printed text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT tableoid, oid, oid, 0::oid, nspowner, coalesce(nspacl, acldefault('n', nspowner)), '', '', '' FROM pg_namespace
	UNION ALL
	-- A dump can change the order of the columns of an inheritance child.
	SELECT c.tableoid, c.oid, relnamespace, c.oid, relowner, coalesce(relacl, acldefault('r', relowner)),
		concat_ws('|', relkind, relpersistence, relrowsecurity, relforcerowsecurity, relreplident, nullif(reloftype, 0)::regtype,
			quorum._options(reloptions), CASE WHEN relkind IN ('r', 'm') THEN (SELECT amname FROM pg_am WHERE oid = relam) END,
			quorum._since_1_2(as_of, (SELECT amname FROM pg_am WHERE oid = relam AND relkind = 'p')), quorum._since_1_2(as_of, n.weak_not_nulls),
			p.parents, CASE relkind WHEN 'f' THEN (SELECT concat(quorum._object_name('pg_foreign_server'::regclass, ftserver),
				quorum._options(ftoptions)) FROM pg_foreign_table WHERE ftrelid = c.oid) END,
			(SELECT string_agg(concat_ws('|', attname, format_type(atttypid, atttypmod), nullif(attcollation, 0)::regcollation,
					attnotnull, attgenerated, CASE WHEN NOT relispartition THEN attidentity END,
					CASE WHEN relkind IN ('r', 'p', 'm') THEN concat(attstorage, attcompression, coalesce(attstattarget, -1)) END,
					quorum._options(attoptions), quorum._options(attfdwoptions), quorum._privileges(attacl)),
					E'\n' ORDER BY CASE WHEN relispartition OR p.parents IS NULL THEN attnum END, attname)
				FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)),
		CASE relkind WHEN 'v' THEN quorum._print('view', c.oid) WHEN 'm' THEN quorum._print('view', c.oid)
			WHEN 'p' THEN quorum._print('partition key', c.oid) ELSE '' END ||
			CASE WHEN relpartbound IS NULL THEN '' ELSE quorum._print('expression', 0, relpartbound) END,
		-- From 16 on, only a view that CREATE OR REPLACE RULE has made has OLD and NEW. It prints qualifiers, until it is dumped.
		CASE WHEN relkind <> 'v' OR (SELECT ev_action::text LIKE '%:aliasname old %' FROM pg_rewrite WHERE ev_class = 'pg_roles'::regclass) THEN ''
			ELSE (SELECT '' FROM pg_rewrite WHERE ev_class = c.oid AND ev_type = '1' AND ev_action::text NOT LIKE '%:aliasname old %') END
	FROM pg_class c LEFT JOIN (SELECT inhrelid, string_agg(inhparent::regclass::text, ',' ORDER BY inhseqno) AS parents
		FROM pg_inherits GROUP BY inhrelid) p ON inhrelid = c.oid
	LEFT JOIN (SELECT conrelid, string_agg(concat(attname, convalidated, connoinherit), ',' ORDER BY attname) AS weak_not_nulls
		FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = conkey[1]
		WHERE contype = 'n' AND coninhcount = 0 AND (connoinherit OR NOT convalidated) GROUP BY conrelid) n ON conrelid = c.oid
	WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND c.oid >= 16384
	UNION ALL
	SELECT c.tableoid, c.oid, relnamespace, coalesce(refobjid, c.oid), relowner, coalesce(relacl, acldefault('s', relowner)),
		concat_ws('|', relpersistence, seqtypid::regtype, seqstart, seqincrement, seqmin, seqmax, seqcache, seqcycle,
			refobjid::regclass, (SELECT attname FROM pg_attribute WHERE attrelid = refobjid AND attnum = refobjsubid)), '', ''
	FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid
	LEFT JOIN pg_depend ON classid = c.tableoid AND objid = c.oid AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')
	UNION ALL
	-- That of a partitioned index stands for those of the partitions.
	SELECT c.tableoid, c.oid, relnamespace, indrelid, 0::oid, NULL,
		concat_ws('|', indrelid::regclass, (SELECT amname FROM pg_am WHERE oid = relam), indisunique, indnullsnotdistinct,
			indisclustered, indisreplident, indnkeyatts, indoption, quorum._options(reloptions),
			(SELECT string_agg(concat_ws('|', (SELECT attname FROM pg_attribute WHERE attrelid = indrelid AND attnum = k),
					(SELECT opcname FROM pg_opclass WHERE oid = class), nullif(coll, 0)::regcollation), ',' ORDER BY n)
				FROM unnest(indkey::int2[], indclass::oid[], indcollation::oid[]) WITH ORDINALITY u(k, class, coll, n))),
		CASE WHEN NOT indisvalid THEN NULL WHEN indexprs IS NULL AND indpred IS NULL THEN ''
			ELSE quorum._print('expression', indrelid, indexprs) || ' WHERE ' || quorum._print('expression', indrelid, indpred) END, ''
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE NOT relispartition AND c.oid >= 16384
	UNION ALL
	-- DEFAULT NULL is stored only if it needs a cast.
	SELECT d.tableoid, d.oid, relnamespace, adrelid, 0::oid, NULL, '',
		quorum._print('expression', CASE WHEN strpos(adbin::text, '{VAR ') > 0 THEN adrelid ELSE 0 END, adbin), ''
	FROM pg_attrdef d JOIN pg_class c ON c.oid = adrelid
	WHERE CASE WHEN strpos(adbin::text, ':constisnull true') > 0 AND strpos(adbin::text, '{VAR ') = 0
		THEN quorum._without_casts(quorum._print('expression', 0, adbin)) <> 'NULL' ELSE true END
	UNION ALL
	-- NOT NULL is a constraint only in newer majors. Inherited ones are named and validated in several ways.
	SELECT tableoid, oid, connamespace, conrelid, 0::oid, NULL, concat_ws('|', contype, condeferrable, condeferred,
			CASE WHEN contype = 'f' AND quorum._version_number(as_of) >= '{1,3}' THEN conindid::regclass END),
		CASE WHEN contype IN ('p', 'u') THEN '' ELSE quorum._print('constraint', oid) END, ''
	FROM pg_constraint WHERE contype IN ('p', 'u', 'x', 'f', 'c') AND conrelid <> 0 AND conparentid = 0 AND coninhcount = 0 AND oid >= 16384
	UNION ALL
	SELECT t.tableoid, t.oid, relnamespace, tgrelid, 0::oid, NULL, concat(tgenabled, tgfoid::regproc), quorum._print('trigger', t.oid), ''
	FROM pg_trigger t JOIN pg_class c ON c.oid = tgrelid WHERE NOT tgisinternal AND NOT tgname ^@ '!pg_quorum'
	UNION ALL
	SELECT r.tableoid, r.oid, relnamespace, ev_class, 0::oid, NULL, ev_enabled::text, quorum._print('rule', r.oid), ''
	FROM pg_rewrite r JOIN pg_class c ON c.oid = ev_class WHERE rulename <> '_RETURN' AND r.oid >= 16384
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, polrelid, 0::oid, NULL,
		concat_ws('|', polcmd, polpermissive, quorum._options(ARRAY(SELECT DISTINCT unnest(polroles)::regrole::text))),
		quorum._print('expression', polrelid, polqual) || ' CHECK ' || quorum._print('expression', polrelid, polwithcheck), ''
	FROM pg_policy p JOIN pg_class c ON c.oid = polrelid
	UNION ALL
	SELECT tableoid, oid, stxnamespace, stxrelid, stxowner, NULL, concat_ws('|', stxrelid::regclass, stxkind, coalesce(stxstattarget, -1)),
		quorum._print('statistics', oid), ''
	FROM pg_statistic_ext
	UNION ALL
	SELECT tableoid, t.oid, typnamespace, 0::oid, typowner, coalesce(typacl, acldefault('T', typowner)),
		concat_ws('|', typtype, typnotnull, format_type(nullif(typbasetype, 0), typtypmod), nullif(typcollation, 0)::regcollation,
			CASE typtype
			WHEN 'b' THEN concat_ws('|', typlen, typbyval, typalign, typstorage, typinput, typoutput, typreceive, typsend, typdefault)
			WHEN 'e' THEN ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder)::text
			WHEN 'r' THEN (SELECT concat_ws('|', rngsubtype::regtype, rngmultitypid::regtype, rngcollation::regcollation, rngcanonical,
				rngsubdiff, quorum._object_name('pg_opclass'::regclass, rngsubopc)) FROM pg_range WHERE rngtypid = t.oid)
			WHEN 'c' THEN (SELECT string_agg(concat_ws('|', attname, format_type(atttypid, atttypmod), attcollation::regcollation), ',' ORDER BY attnum)
				FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped) END),
		CASE typtype WHEN 'd' THEN concat(quorum._print('expression', 0, typdefaultbin),
			(SELECT string_agg(' ' || conname || ' ' || quorum._print('constraint', oid), '' ORDER BY conname)
				FROM pg_constraint WHERE contypid = t.oid AND contype = 'c')) ELSE '' END, ''
	FROM pg_type t
	WHERE t.oid >= 16384 AND typisdefined AND typtype <> 'm' AND typarray <> 0
		AND (typrelid = 0 OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c'))
	UNION ALL
	SELECT tableoid, p.oid, pronamespace, 0::oid, proowner, coalesce(proacl, acldefault('f', proowner)),
		concat_ws('|', (SELECT lanname FROM pg_language WHERE oid = prolang), prokind, prosecdef, proleakproof, proisstrict, provolatile,
			proparallel, procost, prorows, prosupport, proretset, prorettype::regtype, array_to_string(proallargtypes::regtype[], ','), proargmodes,
			proargnames, probin, md5(prosrc), quorum._options(proconfig),
			(SELECT concat_ws('|', aggkind, aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn, aggmtransfn, aggminvtransfn,
				aggmfinalfn, aggsortop::regoperator, aggtranstype::regtype, agginitval, aggminitval) FROM pg_aggregate WHERE aggfnoid = p.oid)),
		CASE WHEN proargdefaults IS NULL THEN '' ELSE quorum._print('expression', 0, proargdefaults) END ||
			CASE WHEN prosqlbody IS NULL THEN '' ELSE quorum._print('function', p.oid) END, ''
	FROM pg_proc p WHERE p.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, oprnamespace, 0::oid, oprowner, NULL, concat_ws('|', oprcode, oprrest, oprjoin, oprcanmerge, oprcanhash), '', ''
	FROM pg_operator WHERE oid >= 16384 AND oprcode <> 0
	UNION ALL
	SELECT tableoid, oid, opcnamespace, 0::oid, opcowner, NULL, concat_ws('|', opcintype::regtype, opcdefault), '', ''
	FROM pg_opclass WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, f.oid, opfnamespace, 0::oid, opfowner, NULL, quorum._options(ARRAY(
		SELECT concat(amopstrategy, amoppurpose, amopopr::regoperator) FROM pg_amop WHERE amopfamily = f.oid
		UNION ALL SELECT concat(amprocnum, amproc::regprocedure) FROM pg_amproc WHERE amprocfamily = f.oid)), '', ''
	FROM pg_opfamily f WHERE f.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat_ws('|', castfunc::regprocedure, castcontext, castmethod), '', ''
	FROM pg_cast WHERE oid >= 16384
	UNION ALL
	-- The column that has the locale was renamed, and ICU locales are normalized from 16 on.
	SELECT tableoid, oid, collnamespace, 0::oid, collowner, NULL, concat_ws('|', collprovider, collisdeterministic, collcollate, collctype), '',
		(to_jsonb(c) - '{oid,collnamespace,collowner,collencoding,collversion}'::text[])::text
	FROM pg_collation c WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, connamespace, 0::oid, conowner, NULL, concat_ws('|', conforencoding, contoencoding, conproc, condefault), '', ''
	FROM pg_conversion WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, c.oid, cfgnamespace, 0::oid, cfgowner, NULL, quorum._options(ARRAY(
		SELECT concat_ws('|', maptokentype, mapseqno, mapdict::regdictionary) FROM pg_ts_config_map WHERE mapcfg = c.oid)), '', ''
	FROM pg_ts_config c WHERE c.oid >= 16384
	UNION ALL
	SELECT tableoid, oid, dictnamespace, 0::oid, dictowner, NULL, concat(quorum._object_name('pg_ts_template'::regclass, dicttemplate), dictinitoption), '', ''
	FROM pg_ts_dict WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, prsnamespace, 0::oid, 0::oid, NULL, concat_ws('|', prsstart, prstoken, prsend, prsheadline, prslextype), '', ''
	FROM pg_ts_parser WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, tmplnamespace, 0::oid, 0::oid, NULL, concat_ws('|', tmplinit, tmpllexize), '', '' FROM pg_ts_template WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat_ws('|', trffromsql, trftosql), '', '' FROM pg_transform
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, lanowner, coalesce(lanacl, acldefault('l', lanowner)), concat(lanpltrusted, lanplcallfoid::regproc), '', ''
	FROM pg_language WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, concat(amtype, amhandler), '', '' FROM pg_am WHERE oid >= 16384
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, fdwowner, coalesce(fdwacl, acldefault('F', fdwowner)),
		concat_ws('|', fdwhandler::regproc, fdwvalidator::regproc, quorum._options(fdwoptions)), '', ''
	FROM pg_foreign_data_wrapper
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, srvowner, coalesce(srvacl, acldefault('S', srvowner)),
		concat_ws('|', quorum._object_name('pg_foreign_data_wrapper'::regclass, srvfdw), srvtype, srvversion, quorum._options(srvoptions)), '', ''
	FROM pg_foreign_server
	UNION ALL
	-- The view hides the options from roles without rights.
	SELECT 'pg_user_mapping'::regclass::oid, umid, 0::oid, 0::oid, 0::oid, NULL, quorum._options(umoptions),
		CASE WHEN current_setting('is_superuser')::boolean THEN '' END, ''
	FROM pg_user_mappings
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, evtowner, NULL, concat_ws('|', evtevent, evtfoid::regproc, evtenabled, evttags), '', ''
	FROM pg_event_trigger
	UNION ALL
	SELECT tableoid, oid, 0::oid, 0::oid, pubowner, NULL, concat(puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot,
		quorum._since_1_2(as_of, nullif(to_jsonb(p) ->> 'pubgencols', 'n'))), '', ''
	FROM pg_publication p
	UNION ALL
	SELECT p.tableoid, p.oid, relnamespace, prrelid, 0::oid, NULL,
		ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = prrelid AND attnum = ANY (prattrs) ORDER BY 1)::text,
		quorum._print('expression', prrelid, prqual), ''
	FROM pg_publication_rel p JOIN pg_class c ON c.oid = prrelid
	UNION ALL
	SELECT tableoid, oid, pnnspid, 0::oid, 0::oid, NULL, '', '', '' FROM pg_publication_namespace
	UNION ALL
	SELECT tableoid, oid, defaclnamespace, 0::oid, 0::oid, defaclacl, '', '', '' FROM pg_default_acl
	UNION ALL
	-- A dump has no owner for it, and a newer major may lack the version.
	SELECT tableoid, oid, 0::oid, 0::oid, 0::oid, NULL, extnamespace::regnamespace::text, '', extversion
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum')
	UNION ALL
	-- The conversion of the first release sets three settings, on those members that have not configured them.
	SELECT tableoid, d.oid, 0::oid, 0::oid, datdba, coalesce(datacl, acldefault('d', datdba)),
		concat_ws('|', datconnlimit, quorum._options(ARRAY(SELECT s FROM pg_db_role_setting, unnest(setconfig) s
			WHERE setdatabase = d.oid AND setrole = 0 AND s !~ '^quorum\.(commit_timeout|replicate_ddl|max_lease_time)='))), '', ''
	FROM pg_database d WHERE datname = current_database()
	UNION ALL
	-- Each server has its own bootstrap superuser, and its own password for quorum_member.
	SELECT 'pg_authid'::regclass::oid, r.oid, 0::oid, 0::oid, 0::oid, NULL,
		concat_ws('|', rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit,
			rolvaliduntil, quorum._options(rolconfig), '', (SELECT quorum._options(setconfig) FROM pg_db_role_setting
				WHERE setrole = r.oid AND setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()))), '', ''
	FROM pg_roles r WHERE r.oid >= 16384 AND rolname <> 'quorum_member';
END;

-- Those of PostgreSQL, of sessions and of this extension.
CREATE FUNCTION quorum._system_namespaces() RETURNS oid[]
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT array_agg(oid) FROM pg_namespace WHERE nspname ^@ 'pg_' OR nspname IN ('information_schema', 'quorum');
END;

-- The verifiers of passwords, for callers that could read them anyway.
CREATE FUNCTION quorum._password_digests(OUT role oid, OUT digest text) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF has_table_privilege('pg_authid', 'SELECT') THEN
		RETURN QUERY SELECT oid, md5(concat(rolpassword)) FROM pg_authid;
	END IF;
END
$$;

-- What members compare.
--
--	origin		cluster: every member must have it. unknown: those that have it must agree.
--				local: it is compared only if it is the cluster's on another member.
--	mark		its row in quorum._object_origin, for a table sync to pass on
--	tolerated	a difference does not fail a table sync, which cannot mend it
--	digest		NULL: this member does not vote on it now
--
-- Catalogs often have no statistics to speak of, and a nested loop would take quadratic time.
CREATE FUNCTION quorum._schema_objects(as_of text, OUT classid oid, OUT objid oid, OUT object text, OUT origin text, OUT mark text,
	OUT tolerated boolean, OUT digest text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp SET lock_timeout = '20ms'
SET jit = off SET work_mem = '64MB' SET max_parallel_workers_per_gather = 0 SET enable_nestloop = off
SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres SET extra_float_digits = 1 SET bytea_output = hex
SET lc_monetary = 'C' SET quote_all_identifiers = off SET standard_conforming_strings = on
AS $$
	WITH RECURSIVE tree(rel) AS (
		SELECT relid FROM quorum.replicated_table WHERE relid IS NOT NULL
		UNION SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = rel
	), replicated AS MATERIALIZED (
		-- The planner expects millions of rows from a recursion, and would not hash them for IN.
		SELECT DISTINCT rel FROM tree
	), stored AS MATERIALIZED (
		SELECT DISTINCT atttypid, attcollation FROM pg_attribute
		WHERE (attrelid IN (TABLE replicated) OR attrelid IN (SELECT indexrelid FROM pg_index WHERE indrelid IN (TABLE replicated)))
			AND attnum > 0 AND NOT attisdropped
	), of_extension AS MATERIALIZED (
		SELECT d.classid, d.objid, extname FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e'
	), whole AS (
		SELECT CASE WHEN EXISTS (TABLE quorum.replicated_database) THEN 'cluster' ELSE 'local' END AS origin
	), at_home AS (
		-- The home database alone lists what all databases share.
		SELECT current_database() = current_setting('quorum.database')
	), comments AS MATERIALIZED (
		SELECT classoid, objoid, string_agg(line, E'\n' ORDER BY line COLLATE "C") AS lines FROM (
			SELECT classoid, objoid, objsubid, description FROM pg_description WHERE objoid >= 16384 AND classoid <> 'pg_extension'::regclass
			UNION ALL SELECT classoid, objoid, objsubid, provider || ' ' || label FROM pg_seclabel
			UNION ALL SELECT classoid, objoid, 0, description FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass
			UNION ALL SELECT classoid, objoid, 0, label FROM (
				SELECT classoid, objoid, quorum._since_1_2(as_of, provider || ' ' || label) AS label FROM pg_shseclabel) s WHERE label IS NOT NULL
		) c, concat((SELECT attname FROM pg_attribute WHERE attrelid = objoid AND attnum = objsubid AND objsubid > 0), '|', description) line
		GROUP BY 1, 2
	), named AS MATERIALIZED (
		-- Only older majors have the word "on" in the name of a transform.
		SELECT o.*, CASE WHEN o.classid = 'pg_transform'::regclass AND quorum._version_number(as_of) >= '{1,3}'
				THEN replace(quorum._object_name(o.classid, o.objid), ' on language ', ' language ')
				ELSE quorum._object_name(o.classid, o.objid) END AS object,
			o.rel IN (TABLE replicated) AS is_replicated,
			o.rel IN (SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')) AS is_of_table,
			o.rel IN (SELECT e.objid FROM of_extension e WHERE e.classid = 'pg_class'::regclass) AS is_of_extension,
			o.classid = 'pg_type'::regclass AND o.objid IN (
				SELECT coalesce(nullif(typelem, 0), oid) FROM stored JOIN pg_type ON oid = atttypid) AS is_stored
		-- OFFSET keeps the other conditions from being planned once for each catalog.
		FROM (SELECT * FROM quorum._catalog_objects(as_of) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
		-- An extension or a range type stands for what it has made, except for replicated tables.
		WHERE (o.classid, o.objid) NOT IN (
			SELECT e.classid, e.objid FROM of_extension e WHERE e.classid <> 'pg_class'::regclass OR e.objid NOT IN (TABLE replicated)
			UNION ALL
			SELECT d.classid, d.objid FROM pg_depend d
			WHERE (deptype = 'i' AND d.classid IN ('pg_proc'::regclass, 'pg_cast'::regclass))
				OR (refclassid = 'pg_type'::regclass AND refobjid IN (
					SELECT t.oid FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname ^@ 'pg_temp_')))
	), marked AS (
		-- While all databases are replicated, every role is the cluster's.
		SELECT n.*, CASE WHEN n.classid = 'pg_authid'::regclass AND quorum._databases_mode() <> 'home'
				THEN CASE i.origin WHEN 'witness' THEN 'witness' WHEN 'dropped' THEN 'local' ELSE 'cluster' END ELSE coalesce(m.origin, i.origin) END AS mark,
			CASE WHEN NOT is_replicated THEN t.origin END AS table_mark,
			quorum._without_casts(coalesce(quorum._since_1_2(as_of, nullif(quorum._without_odd_names(printed), printed)), printed)) AS bare
		FROM named n
		LEFT JOIN (SELECT name, min(origin) AS origin FROM quorum._object_origin GROUP BY name) m ON m.name = n.object
		LEFT JOIN quorum._object_origin i ON (i.classid, i.objid) = (n.classid, n.objid)
		LEFT JOIN quorum._object_origin t ON (t.classid, t.objid) = ('pg_class'::regclass, n.rel)
		WHERE object IS NOT NULL AND (is_replicated OR NOT is_of_extension)
	), objects AS MATERIALIZED (
		SELECT m.classid, m.objid, object,
			CASE WHEN is_replicated AND m.objid = rel THEN 'cluster'
				-- A member may skip what fails on the rows of a table that is not replicated.
				WHEN is_of_table AND NOT is_replicated AND (m.classid = 'pg_constraint'::regclass OR object ^@ 'index ') THEN 'local'
				-- A failed CREATE INDEX CONCURRENTLY leaves an invalid index on its member only.
				WHEN printed IS NULL AND object ^@ 'index ' THEN 'local'
				WHEN mark = 'local' AND is_stored THEN 'unknown'
				WHEN coalesce(mark, table_mark) = 'founder' THEN
					CASE WHEN is_replicated OR is_stored OR namespace IN (
							SELECT oid FROM pg_namespace JOIN quorum.replicated_schema ON schema_name = nspname)
						OR (EXISTS (TABLE quorum.replicated_database) AND namespace NOT IN (
							SELECT oid FROM pg_namespace JOIN quorum.replicated_database ON nspname = ANY (except_schemas)))
					THEN 'cluster' ELSE 'local' END
				ELSE coalesce(mark, table_mark, CASE m.classid WHEN 'pg_authid'::regclass THEN 'local' ELSE 'cluster' END) END AS origin,
			mark, mark IS NOT DISTINCT FROM 'local' OR (is_of_table AND NOT is_replicated) OR is_of_extension AS tolerated,
			md5(replace(concat_ws('|', CASE WHEN NOT is_of_extension THEN concat(pg_get_userbyid(nullif(owner, 0)), '|', quorum._privileges(acl)) END,
				facts, lines) || quorum._without_layout(bare), '"', '')) AS digest,
			md5(nullif(m.exact || bare, '')) AS exact
		FROM marked m LEFT JOIN comments ON (classoid, objoid) = (m.classid, m.objid)
	), roles AS (
		SELECT * FROM objects WHERE classid = 'pg_authid'::regclass
	)
	SELECT * FROM objects WHERE classid <> 'pg_authid'::regclass OR (TABLE at_home)
	UNION ALL
	-- In the home database these are part of the role's digest.
	SELECT 0, 0, 'settings of ' || object, origin, NULL, true, md5(quorum._options(setconfig)), NULL
	FROM roles JOIN pg_db_role_setting ON setrole = objid JOIN pg_database d ON d.oid = setdatabase
	WHERE datname = current_database() AND NOT (TABLE at_home)
	UNION ALL
	-- A role that was made on each server has a verifier with another salt on each.
	SELECT 0, 0, 'password of ' || object, CASE origin WHEN 'cluster' THEN 'unknown' ELSE 'local' END, NULL, tolerated, p.digest, NULL
	FROM roles JOIN quorum._password_digests() p ON role = objid WHERE (TABLE at_home)
	UNION ALL
	-- From 16 on, a role is a member of those that it creates, with neither INHERIT nor SET.
	SELECT 0, 0, format('membership of role %s in role %s', pg_get_userbyid(member), pg_get_userbyid(roleid)),
		CASE WHEN bool_or('local' IN (m.origin, r.origin)) THEN 'local' ELSE max(greatest(m.origin, r.origin)) END,
		NULL, bool_or(m.tolerated OR r.tolerated) IS TRUE, bool_or(admin_option)::text,
		concat(bool_or(options @> '{"inherit_option": true}'), bool_or(options @> '{"set_option": true}'))
	FROM pg_auth_members a CROSS JOIN to_jsonb(a) options
	LEFT JOIN roles m ON m.objid = member LEFT JOIN roles r ON r.objid = roleid AND r.object <> 'role quorum_admin'
	WHERE coalesce(m.objid, r.objid) IS NOT NULL AND NOT options @> '{"inherit_option": false, "set_option": false}'
		AND pg_get_userbyid(member) <> 'quorum_member' AND (TABLE at_home)
	GROUP BY member, roleid
	UNION ALL
	-- What has been granted and revoked on the objects of PostgreSQL and of extensions.
	SELECT 0, 0, format('privileges of %s on %s', coalesce(r.object, 'PUBLIC'), quorum._object_name(g.classid, g.objid)),
		coalesce(r.origin, (TABLE whole)), NULL, true, quorum._options(array_agg(DISTINCT change)), NULL
	FROM (
		SELECT tableoid, oid, pronamespace, proowner, proacl, acldefault('f', proowner) FROM pg_proc WHERE proacl IS NOT NULL
		UNION ALL SELECT tableoid, oid, relnamespace, relowner, relacl, acldefault('r', relowner) FROM pg_class WHERE relacl IS NOT NULL
	) g(classid, objid, namespace, owner, acl, standard)
	LEFT JOIN pg_init_privs i ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	CROSS JOIN quorum._privilege_changes(coalesce(initprivs, standard), acl) LEFT JOIN roles r ON r.objid = grantee
	WHERE acl <> coalesce(initprivs, standard) AND grantee <> owner AND (grantee = 0 OR r.objid IS NOT NULL) AND (namespace = 'pg_catalog'::regnamespace
		OR (g.classid, g.objid) IN (SELECT e.classid, e.objid FROM of_extension e WHERE extname <> 'pg_quorum'))
	GROUP BY g.classid, g.objid, r.object, r.origin
	UNION ALL
	SELECT 0, 0, format('privileges of %s on parameter %s', coalesce(r.object, 'PUBLIC'), parname),
		coalesce(r.origin, (TABLE whole)), NULL, true, quorum._options(array_agg(DISTINCT change)), NULL
	FROM pg_parameter_acl CROSS JOIN quorum._privilege_changes(NULL, paracl) LEFT JOIN roles r ON r.objid = grantee
	WHERE (grantee = 0 OR r.objid IS NOT NULL) AND (TABLE at_home) GROUP BY parname, r.object, r.origin
	UNION ALL
	SELECT 0, 0, 'settings of all roles', (TABLE whole), NULL, true, md5(quorum._options(setconfig)), NULL
	FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0 AND (TABLE at_home)
	UNION ALL
	-- The list of further databases. Majors spell ICU's locales differently, and initdb comments on its own databases.
	SELECT 0, 0, 'database ' || quote_ident(datname), 'cluster', NULL, false,
		md5(concat_ws('|', oid, encoding, datlocprovider, datcollate, datctype, datistemplate, datallowconn, datconnlimit,
			pg_get_userbyid(datdba), quorum._privileges(coalesce(datacl, acldefault('d', datdba))),
			CASE WHEN oid >= 16384 THEN shobj_description(oid, 'pg_database') END,
			(SELECT quorum._options(setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid AND setrole = 0))), NULL
	FROM pg_database d
	WHERE datname NOT IN ('template0', current_database()) AND datconnlimit <> -2 AND (TABLE at_home)
		-- The table has the mode that a table sync has just copied, while quorum.status still shows this server's former one.
		AND EXISTS (SELECT FROM quorum._databases WHERE state = 'all')
	UNION ALL
	-- Both the version that the indexes were built with, and the library's.
	SELECT 0, 0, 'version of ' || quorum._object_name(tableoid, oid), 'unknown', NULL, true,
		concat_ws('|', collversion, pg_collation_actual_version(oid)), NULL
	FROM pg_collation WHERE collprovider <> 'd' AND oid IN (
		SELECT attcollation FROM stored
		UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table WHERE partrelid IN (TABLE replicated))
	UNION ALL
	SELECT 0, 0, 'version of the default collation', 'unknown', NULL, true,
		concat_ws('|', datcollversion, pg_database_collation_actual_version(oid)), NULL
	FROM pg_database WHERE datname = current_database()
		AND EXISTS (SELECT FROM stored WHERE attcollation = 'default'::regcollation)
$$;

-- Indexes that are maintained, but may lack rows. A twin has the same definition, as during REINDEX CONCURRENTLY.
-- Expressions are compared as they are stored, because printing one would lock its table.
CREATE VIEW quorum._invalid_index AS
WITH defined AS NOT MATERIALIZED (
	SELECT indexrelid, indrelid, indisready, indisvalid, relname, relnamespace, relkind,
		indisexclusion OR indisunique AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR NOT indimmediate) AS may_be_given_up,
		regexp_replace((indisunique, indnullsnotdistinct, indkey, indcollation, indclass, indexprs, indpred,
			(SELECT conexclop FROM pg_constraint WHERE conrelid = indrelid AND conindid = indexrelid AND contype = 'x'))::text,
			' :(location|list_start|list_end) -?[0-9]+', '', 'g') AS definition
	FROM pg_index i JOIN pg_class c ON c.oid = indexrelid)
SELECT indexrelid, indrelid, relname, relnamespace, may_be_given_up,
	ARRAY(SELECT t.indexrelid FROM defined t WHERE t.indrelid = d.indrelid AND t.indisvalid AND t.definition = d.definition) AS valid_twins
FROM defined d WHERE indisready AND NOT indisvalid AND relkind = 'i';
REVOKE ALL ON quorum._invalid_index FROM PUBLIC;

-- Those for which this member commits no values (src/rows/invalid_index.c).
CREATE VIEW quorum._unenforced_index AS
SELECT indexrelid, format('%I.%I', nspname, i.relname) COLLATE "default" AS index_name
FROM quorum._invalid_index i JOIN pg_namespace n ON n.oid = i.relnamespace JOIN pg_class t ON t.oid = indrelid
WHERE may_be_given_up AND valid_twins = '{}'
	AND (t.relkind = 'm' OR coalesce(pg_partition_root(indrelid), indrelid) IN (SELECT relid FROM quorum.replicated_table));
GRANT SELECT ON quorum._unenforced_index TO PUBLIC;

-- With index jobs to do, a member does not vote on indexes.
CREATE FUNCTION quorum._schema_listing_as_of(version text) RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000, 'version', version,
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'unenforced', ARRAY(SELECT index_name FROM quorum._unenforced_index),
		'key_indexes', ARRAY(SELECT json_build_array(conrelid::regclass, conname, conindid::regclass) FROM pg_constraint
			WHERE oid IN (SELECT foreign_key FROM quorum._other_key_indexes())),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects(version) o
$$;

-- This member's answer in a comparison.
CREATE FUNCTION quorum._schema_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._schema_listing_as_of((TABLE quorum._version))
$$;
-- What the home database knows of the further databases (src/features/jobs/surveys.c)

-- The numbers of the further databases; none unless the cluster replicates all databases.
CREATE FUNCTION quorum._further_databases() RETURNS SETOF oid
AS 'MODULE_PATHNAME', 'quorum_further_databases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- A counter that rises with each change of that database's catalogs (src/node/database_news.h).
CREATE FUNCTION quorum._catalog_news(database oid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_catalog_news' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._visit(database oid, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_visit' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- At home: the first value of a query in the database of that number.
CREATE FUNCTION quorum._ask_database(database oid, query text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer text;
BEGIN
	IF database <> 0 THEN
		RETURN quorum._visit(database, query);
	END IF;
	EXECUTE query INTO answer;
	RETURN answer;
END
$$;

-- The words by which a message names a further database. They are empty for home.
CREATE FUNCTION quorum._in_database(database oid) RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((SELECT format(' in database "%s"', datname) COLLATE "default" FROM pg_database WHERE oid = database), '')
$$;

-- Runs a chore in one of these databases, and returns its number. A visit that cannot be made just
-- now is no fault, and returns 0.
CREATE FUNCTION quorum._visit_in_turn(turn bigint, databases oid[], query text) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	database oid := databases[turn % nullif(cardinality(databases), 0) + 1];
BEGIN
	RETURN coalesce(quorum._visit(database, query)::bigint, 0);
EXCEPTION
	WHEN lock_not_available OR configuration_limit_exceeded THEN
		RETURN 0;
	WHEN OTHERS THEN
		RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM || quorum._in_database(database);
END
$$;

-- The last survey of each further database. Server-local, and empty outside the home database.
CREATE TABLE quorum._survey (
	database oid PRIMARY KEY,
	facts jsonb NOT NULL,		-- the columns of quorum._surveyed
	catalog_news bigint,		-- _catalog_news() before the catalogs were last read
	has_failed boolean NOT NULL	-- for some time, no newer survey could be taken
);
REVOKE ALL ON quorum._survey FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._survey');

-- _survey_work() and _survey_catalog() explain the facts. Any of them can be NULL.
CREATE VIEW quorum._surveyed AS
SELECT database, quorum._in_database(database) AS place, catalog_news, has_failed, f.*
FROM quorum._survey JOIN quorum._further_databases() d(database) USING (database), jsonb_to_record(facts) f(
	marks jsonb, schema_differences jsonb, is_damaged boolean, has_unverified boolean, has_staged_rows boolean,
	index_jobs bigint, index_owners oid[], missing_index text, failing_job text,
	has_requests boolean, maintenance_jobs bigint, maintenance_owners oid[], maintenance_runs boolean, maintenance_trouble text,
	comparison_round timestamptz, comparison_is_due boolean, incomparable_tables text[],
	has_unlogged boolean, tablespaces oid[], unenforced_indexes text[], needs_trimming boolean,
	risky_privileges text[], inventory jsonb);
REVOKE ALL ON quorum._surveyed FROM PUBLIC;
-- The settings under which each extension was created, for servers that join (src/ddl/other_extensions.c).
-- Each member writes its own rows. That of a dropped extension stays until it is created again.
CREATE TABLE quorum._script_settings (extension name PRIMARY KEY, settings text NOT NULL);
REVOKE ALL ON quorum._script_settings FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._script_settings');
-- Consistency check: all members compared at one index, differences marked and repaired

-- Tables of members that quorum.verify found to differ from the majority's.
-- Changed only by entries of the log.
CREATE TABLE quorum.difference (
	table_id integer,
	node_id bigint,
	node_name text NOT NULL,
	log_index bigint NOT NULL,
	key_ranges text[] NOT NULL,
	skipped text,	-- why: an entry was skipped there (quorum.skip_entry)
	PRIMARY KEY (table_id, node_id)
);
COMMENT ON TABLE quorum.difference IS 'internal: the marks behind quorum.differences';
REVOKE ALL ON quorum.difference FROM PUBLIC;

-- Tables of this server that may be copies of damaged ones (unverified.h). A table sync passes the list on with them.
CREATE TABLE quorum._unverified (table_id integer PRIMARY KEY);
REVOKE ALL ON quorum._unverified FROM PUBLIC;
GRANT SELECT ON quorum._unverified TO PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._unverified', '1.2');

-- Could the current role SELECT every value of the table? Only then may a view show it any.
CREATE FUNCTION quorum._may_read(rel oid) RETURNS boolean
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(oid, 'SELECT') AND NOT row_security_active(oid)
	FROM pg_class WHERE oid = rel
$$;

-- keys are data of the table
CREATE VIEW quorum.differences AS
SELECT r.relid::regclass AS rel, d.node_name, d.node_id, d.log_index,
	CASE WHEN quorum._may_read(r.relid) THEN d.key_ranges END AS key_ranges, d.skipped
FROM quorum.difference d JOIN (
	SELECT table_id, relid FROM quorum.replicated_table
	UNION ALL SELECT 0, 'pg_catalog.pg_largeobject'::regclass::oid
	UNION ALL SELECT 2147483647, 'pg_catalog.pg_matviews'::regclass::oid) r USING (table_id)
WHERE r.relid IS NOT NULL AND d.node_id IN (SELECT node_id FROM quorum._members() UNION ALL SELECT node_id FROM quorum._status());
COMMENT ON VIEW quorum.differences IS
	'tables of members that differ from the majority''s, until verify() finds them equal';
COMMENT ON COLUMN quorum.differences.rel IS 'the table; pg_largeobject for all large objects, pg_matviews for all materialized views';
COMMENT ON COLUMN quorum.differences.node_name IS 'the member on which it differs';
COMMENT ON COLUMN quorum.differences.node_id IS 'number of that member';
COMMENT ON COLUMN quorum.differences.log_index IS 'the entry at which it differed';
COMMENT ON COLUMN quorum.differences.key_ranges IS
	'where it differs, as conditions on the key; NULL unless you may read the whole table';
COMMENT ON COLUMN quorum.differences.skipped IS 'the reason given to skip_entry(), if that is the cause';
GRANT SELECT ON quorum.differences TO PUBLIC;

-- The same for all databases, as far as this one knows them. `place` names a further database.
-- quorum.status reads this view, and must work when the server has an earlier library, in order to say
-- which library is needed. So the view avoids quorum._surveyed, which calls a C function of 1.3.
CREATE VIEW quorum._all_differences AS
SELECT node_id, rel::text, '' AS place FROM quorum.differences
UNION ALL
SELECT node_id, rel, place
FROM quorum._survey, quorum._in_database(database) place, jsonb_to_record(facts) f(marks jsonb),
	jsonb_to_recordset(marks) m(node_id bigint, rel text)
WHERE place <> '' AND quorum._databases_mode() <> 'home';

-- A marked member shows it where administrators look first.
CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum._all_differences d WHERE d.node_id = m.node_id) AS differs, t.kind, t.priority, t.zone
FROM quorum._members() m LEFT JOIN quorum._member_traits() t USING (node_id);
-- In a block, or the script that leads back to 1.0 would name these columns after it has removed them.
DO $$
BEGIN
	COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
	COMMENT ON COLUMN quorum.members.priority IS 'the voter of highest priority that keeps up is made the leader';
	COMMENT ON COLUMN quorum.members.zone IS 'the place that it would fail with, as given to alter_member()';
END
$$;
COMMENT ON COLUMN quorum.members.differs IS 'whether quorum.differences has a table of this member; at home, that of any database';

CREATE OR REPLACE VIEW quorum.status AS
SELECT s.cluster_id, s.node_name, s.node_id, s.role, s.leader, s.term, s.commit_index, s.applied_index,
	s.last_index, s.has_quorum,
	nullif(concat_ws('; ', nullif(current_setting('quorum._status_vacancy', true), ''), coalesce(s.detail, (SELECT 'rows differ from the other members'': ' ||
		string_agg(rel || place, ', ' ORDER BY place, rel) || '; see quorum.differences and quorum.resync_table'
		FROM quorum._all_differences d WHERE d.node_id = s.node_id))), '') AS detail,
	quorum._writers() AS writers, quorum._writer_name() AS writer, quorum._databases_mode() AS databases
FROM quorum._status() s;
COMMENT ON COLUMN quorum.status.writers IS 'one or all: how many members take writes';
COMMENT ON COLUMN quorum.status.writer IS 'name of the one writer; NULL if all write, or if none is known to';
COMMENT ON COLUMN quorum.status.databases IS 'home or all: which databases are replicated; founding or releasing while that changes';

-- The three steps of a cluster query (cluster_query.c)
CREATE FUNCTION quorum._cluster_query_prepare(request bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_cluster_query_prepare' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._cluster_query_barrier(request bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_cluster_query_barrier' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._cluster_query_run(request bigint, log_index bigint, tables integer[], query text) RETURNS SETOF text
AS 'MODULE_PATHNAME', 'quorum_cluster_query_run' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._mark(log_index bigint, tables integer[], nodes bigint[],
	different_tables integer[], different_nodes bigint[], different_names text[], ranges text[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_mark' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Digests of ranges of the table's key; bounds are keys, as arrays in text form.
CREATE FUNCTION quorum._range_digests(rel regclass, bounds text[]) RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_range_digests' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

-- The member's answer for one table: its number, then digests, or the reason why there are
-- none.
CREATE FUNCTION quorum._verify_table(table_id integer, bounds text[]) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_verify_table' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.verify(rel regclass DEFAULT NULL,
	OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint, OUT row_count bigint,
	OUT digest text, OUT key_ranges text[], OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_verify' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.verify(regclass) IS
	'compares a replicated table or materialized view, by default all of them and the schema, on all members at one log index, and marks what differs';

REVOKE ALL ON FUNCTION quorum.verify(regclass) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._range_digests(regclass, text[]) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._verify_table(integer, text[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.verify(regclass) TO quorum_admin;

-- For the maintenance worker. A table stays in the list until an entry of the log has the result.
CREATE FUNCTION quorum._verify_copies() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	listed record;
	incomparable integer[];
BEGIN
	FOR listed IN
		SELECT table_id, CASE table_id WHEN 0 THEN 'pg_largeobject'::regclass::oid ELSE relid END AS relid, asynchronous
		FROM quorum._unverified LEFT JOIN quorum.replicated_table USING (table_id)
	LOOP
		IF listed.table_id = 2147483647 THEN		-- only a difference among materialized views makes an entry
			CONTINUE WHEN NOT (SELECT has_quorum FROM quorum.status) OR EXISTS (SELECT FROM quorum.members WHERE kind <> 'witness' AND NOT reachable);
			PERFORM quorum.verify(oid) FROM pg_class WHERE relkind = 'm';
		END IF;
		IF listed.relid IS NULL OR listed.asynchronous OR (SELECT count(*) FROM quorum.members WHERE kind <> 'witness') = 1 THEN
			incomparable := incomparable || listed.table_id;
		ELSIF (SELECT has_quorum FROM quorum.status) THEN
			PERFORM quorum.verify(listed.relid);
		END IF;
	END LOOP;
	DELETE FROM quorum._unverified WHERE table_id = ANY (incomparable);
END
$$;

-- The last resort if an entry cannot be applied (src/membership/skip_entry.c)
CREATE FUNCTION quorum.skip_entry(index bigint, reason text, everywhere boolean DEFAULT false) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_skip_entry' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.skip_entry(bigint, text, boolean) IS
	'on a member that cannot apply this entry: skips it there, or on all members that have stopped at it';
REVOKE ALL ON FUNCTION quorum.skip_entry(bigint, text, boolean) FROM PUBLIC;

CREATE FUNCTION quorum._skip_entry(index bigint, node_id bigint, reason text, tables integer[],
	nodes bigint[], names text[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_skip_entry' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- What a member's table looks like, before it becomes a replicated one
CREATE FUNCTION quorum._table_state(asker bigint, schema_name text, table_name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_table_state' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._table_state(bigint, text, text) FROM PUBLIC;

-- Tables of this member that were repaired: at which entry, with what result, and up to which
-- entry their rows are ahead of the other tables. Server-local.
CREATE TABLE quorum.resync_state (
	table_id integer PRIMARY KEY,
	log_index bigint NOT NULL,
	ahead_until bigint NOT NULL,
	good boolean NOT NULL,
	message text NOT NULL
);
COMMENT ON TABLE quorum.resync_state IS 'internal: results of repairs on this member';
REVOKE ALL ON quorum.resync_state FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.resync_state');

CREATE FUNCTION quorum._resync(table_id integer, target bigint, source bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_resync' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.resync_table(rel regclass, source text DEFAULT NULL, target text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resync_table' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.resync_table(regclass, text, text) IS
	'replaces the table''s rows on member target by those of member source; by default as quorum.differences says';
REVOKE ALL ON FUNCTION quorum.resync_table(regclass, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resync_table(regclass, text, text) TO quorum_admin;
-- The roles of a witness that has missed statements which no member keeps (src/apply/witness_roles.c)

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
-- Comparing the members' schemas (schema_check.c)

-- What the last comparison has found. The member that made it sends it to all others. Server-local.
CREATE TABLE quorum._schema_difference (
	node_id bigint NOT NULL,
	object text NOT NULL,
	problem text NOT NULL
);
REVOKE ALL ON quorum._schema_difference FROM PUBLIC;
GRANT SELECT ON quorum._schema_difference TO PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._schema_difference');

-- The same for all databases, as far as this one knows them.
CREATE VIEW quorum._all_schema_differences AS
SELECT *, '' AS place FROM quorum._schema_difference
UNION ALL
SELECT d.*, place FROM quorum._surveyed, jsonb_to_recordset(schema_differences) d(node_id bigint, object text, problem text);

-- The objects to which a committed schema change has given another definition here than at its
-- origin (result_check.c). That change is the first one after log index after_index. Server-local.
CREATE TABLE quorum._result_mark (
	after_index bigint NOT NULL,
	object text NOT NULL,
	problem text NOT NULL
);
REVOKE ALL ON quorum._result_mark FROM PUBLIC;
GRANT SELECT ON quorum._result_mark TO quorum_admin;
INSERT INTO quorum._local_table VALUES ('quorum._result_mark');

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._check_result(listing text, may_refuse boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_result' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- For each object whose digests an origin has logged: the first part in which this member differs, if any.
CREATE FUNCTION quorum._logged_results(OUT label text, OUT object text, OUT problem text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_logged_results' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- How this member's schema is known to differ from the cluster's, and since which entry, if that is
-- known. It leaves out what a new copy would not mend, and objects on which no member is right.
-- PL/pgSQL keeps the plan, for the sake of _local_findings().
CREATE FUNCTION quorum._own_schema_differences(OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	SELECT coalesce((SELECT min(entry) FROM quorum._schema_log WHERE entry > after_index), after_index + 1), object, problem
	FROM quorum._result_mark
	UNION ALL
	SELECT NULL, object, problem FROM quorum._schema_difference d JOIN quorum._status() USING (node_id)
	WHERE problem <> 'is invalid' AND NOT object ^@ 'version of ' AND object NOT IN (SELECT object FROM quorum._result_mark)
		AND EXISTS (SELECT node_id FROM quorum.members WHERE kind <> 'witness'
			EXCEPT SELECT node_id FROM quorum._schema_difference WHERE object = d.object)
	ORDER BY 1, 2;
END
$$;

-- For a member that has got a new copy of the cluster's schema.
CREATE FUNCTION quorum._clear_schema_differences() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark;
	DELETE FROM quorum._schema_difference WHERE node_id = (SELECT node_id FROM quorum._status());
$$;

-- For each object, the members that do not have what most have. "seen" is what they have instead.
-- The discredited members are those known to be wrong somewhere. All of them together weigh less
-- than one other member, so they decide only where no other one votes.
CREATE FUNCTION quorum._compare_listings(node_ids bigint[], listings json[], discredited bigint[],
	OUT node_id bigint, OUT object text, OUT problem text, OUT seen text, OUT tolerated boolean) RETURNS SETOF record
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH member AS MATERIALIZED (
		SELECT node_id, l.* FROM unnest(node_ids, listings) u(node_id, listing),
			json_to_record(listing) l(major integer, has_jobs boolean, objects json)
	), have AS MATERIALIZED (
		SELECT node_id, o.* FROM member, json_to_recordset(objects) o(object text, origin text, tolerated boolean, digest text, exact text)
	), suspect AS MATERIALIZED (
		SELECT object, bool_or(origin = 'cluster') AS required, bool_or(tolerated) AS tolerated FROM have GROUP BY object
		HAVING count(*) < cardinality(node_ids) OR min(digest) <> max(digest) OR min(exact) <> max(exact)
	), vote AS (
		SELECT node_id, object, s.tolerated, major, digest, exact,
			CASE WHEN node_id = ANY (discredited) THEN 1 ELSE cardinality(node_ids) END AS weight
		FROM suspect s CROSS JOIN member LEFT JOIN have h USING (node_id, object)
		WHERE CASE WHEN has_jobs AND object ^@ 'index ' THEN false
			WHEN h.origin IS NULL THEN required
			ELSE digest IS NOT NULL AND (required OR h.origin = 'unknown') END
	), counted AS (
		SELECT *, 2 * sum(weight) OVER (PARTITION BY object, digest) <= sum(weight) OVER (PARTITION BY object) AS outvoted,
			2 * sum(weight) OVER (PARTITION BY object, digest, major, exact) <= sum(weight) OVER (PARTITION BY object, digest, major) AS inexact,
			2 * sum(weight) FILTER (WHERE digest IS NOT NULL) OVER (PARTITION BY object) <= sum(weight) OVER (PARTITION BY object) AS is_extra
		FROM vote
	)
	SELECT node_id, object, CASE WHEN digest IS NULL THEN 'is missing' WHEN is_extra THEN 'is missing on other members' ELSE 'differs' END,
		concat(digest, exact), tolerated OR NOT outvoted
	FROM counted WHERE outvoted OR inexact
$$;

-- A member's answer in a comparison, with the newest of its marks and, if asked for, _logged_results().
CREATE FUNCTION quorum._schema_evidence(with_log boolean) RETURNS json
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('listing', quorum._schema_listing(), 'mark', (SELECT max(after_index) FROM quorum._result_mark),
		'logged', (SELECT json_agg(r) FROM quorum._logged_results() r WHERE with_log))
	WHERE NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
$$;

-- The objects in which a member contradicts the digests that an origin has logged, while another
-- member confirms those digests. If every member were refuted in some object, a digest must be out
-- of date. The log then proves nothing, and the result is NULL.
CREATE FUNCTION quorum._refuted_by_log(node_ids bigint[], evidence json[]) RETURNS quorum._schema_difference[]
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN count(DISTINCT node_id) < cardinality(node_ids) THEN array_agg((node_id, object, problem)::quorum._schema_difference) END
	FROM (
		SELECT node_id, object, problem, bool_or(problem IS NULL) OVER (PARTITION BY label) AS is_current
		FROM unnest(node_ids, evidence) u(node_id, e),
			json_to_recordset(nullif(e ->> 'logged', 'null')::json) r(label text, object text, problem text)
	) r WHERE is_current AND problem IS NOT NULL
$$;

-- Replaces what is known about these members.
CREATE FUNCTION quorum._note_differences(node_ids bigint[], findings quorum._schema_difference[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	f record;
BEGIN
	LOCK quorum._schema_difference IN SHARE UPDATE EXCLUSIVE MODE;
	FOR f IN
		SELECT * FROM unnest(findings) WHERE node_id = (SELECT node_id FROM quorum._status())
		EXCEPT TABLE quorum._schema_difference ORDER BY 2 LIMIT 100
	LOOP
		RAISE LOG 'pg_quorum: the schema of this member is not the cluster''s: % %', f.object, f.problem;
	END LOOP;
	DELETE FROM quorum._schema_difference WHERE node_id = ANY (node_ids) OR node_id NOT IN (SELECT node_id FROM quorum._members());
	INSERT INTO quorum._schema_difference SELECT * FROM unnest(findings);
END
$$;

-- Runs on every member. If this one is among node_ids, it forgets its marks up to the log index at
-- the same place of `marks`. A mark that has come since the comparison stays.
CREATE FUNCTION quorum._forget_result_marks(node_ids bigint[], marks bigint[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark WHERE after_index <= marks[array_position(node_ids, (SELECT node_id FROM quorum._status()))]
$$;

-- The first value of a query on each of these members, or why there is none.
CREATE FUNCTION quorum._ask_members(node_names text[], query text, at_one_index boolean,
	OUT node_id bigint, OUT node_name text, OUT log_index bigint, OUT answer text, OUT failure text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_ask_members' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 5;

-- For the maintenance worker (sql_probe.c).
CREATE FUNCTION quorum._probe_sql_ports() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_probe_sql_ports' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Compares the members that apply the log, have our version and are not in a table sync.
-- Returns the differences, and a row without an object for each member that failed to answer.
--
-- The first round takes the members where they are, and is normally the only one. If they seem to
-- differ, they are asked at one log index. PostgreSQL prints definitions from the newest catalogs
-- whatever the snapshot, so a difference counts only if it is the same in two such rounds.
--
-- The majority is not always right: all members but the origin may have got another result from a
-- statement. So members that are marked, or that the logged digests refute, lose their vote.
CREATE FUNCTION quorum._compare_schemas(OUT node_name text, OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	names text[] := ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL);
	answered text[];
	failures jsonb := '{}';
	asked record;
	found_now text[];
	found_before text[];
	findings quorum._schema_difference[];
	refuted quorum._schema_difference[];
	with_log boolean := EXISTS (SELECT FROM quorum._schema_difference WHERE problem <> 'is invalid');
BEGIN
	FOR round IN 1..3 LOOP
		SELECT array_agg(node_id) FILTER (WHERE answer IS NOT NULL) AS ids, array_agg(node_name) FILTER (WHERE answer IS NOT NULL) AS names,
			array_agg(answer::json -> 'listing') FILTER (WHERE answer IS NOT NULL) AS listings,
			array_agg(answer::json) FILTER (WHERE answer IS NOT NULL) AS evidence,
			array_agg(node_id) FILTER (WHERE mark IS NOT NULL) AS marked, array_agg(mark) FILTER (WHERE mark IS NOT NULL) AS marks,
			max(log_index) AS log_index, jsonb_object_agg(node_name, failure) FILTER (WHERE failure IS NOT NULL) AS failed
		INTO asked FROM quorum._ask_members(coalesce(answered, names), format('SELECT quorum._schema_evidence(%L)', with_log), round > 1),
			CAST(answer::json ->> 'mark' AS bigint) mark;
		answered := coalesce(asked.names, '{}');
		failures := failures || coalesce(asked.failed, '{}');
		refuted := CASE WHEN with_log THEN quorum._refuted_by_log(asked.ids, asked.evidence) END;

		WITH compared AS (
			SELECT * FROM quorum._compare_listings(asked.ids, asked.listings, asked.marked || ARRAY(SELECT node_id FROM unnest(refuted)))
		)
		SELECT coalesce(array_agg(d::text), '{}'), coalesce(array_agg((node_id, object, problem)::quorum._schema_difference), '{}')
		INTO found_now, findings FROM (
			TABLE compared
			UNION ALL
			-- The logged digests cover some things that the listings leave out.
			SELECT *, '', true FROM unnest(refuted) WHERE node_id NOT IN (SELECT node_id FROM compared)
			UNION ALL
			-- quorum.health and tablesync_choose.c know the wording
			SELECT node_id, 'index ' || index_name, 'is invalid', '', true
			FROM unnest(asked.ids, asked.listings) u(node_id, listing), json_array_elements_text(listing -> 'unenforced') index_name
		) d
		WHERE round < 3 OR d::text IN (SELECT unnest(found_before));
		found_before := found_now;
		EXIT WHEN (with_log OR asked.marked IS NULL) AND NOT EXISTS (SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference);
		with_log := true;
	END LOOP;

	-- A marked member that has been corrected needs an unmarked one to confirm that.
	IF cardinality(asked.marked) < cardinality(asked.ids) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._forget_result_marks(%L, %L)', array_agg(node_id), array_agg(mark)), false)
		FROM unnest(asked.marked, asked.marks) m(node_id, mark)
		WHERE node_id NOT IN (SELECT node_id FROM unnest(findings) WHERE problem <> 'is invalid') HAVING count(*) > 0;
	END IF;

	IF cardinality(asked.ids) > 1 AND
		(findings <> '{}' OR EXISTS (SELECT FROM unnest(asked.listings) l WHERE (l ->> 'has_findings')::boolean)) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._note_differences(%L, %L)', asked.ids, findings), false);
	END IF;
	RETURN QUERY SELECT node_name, asked.log_index, object, problem FROM unnest(findings) JOIN quorum._members() USING (node_id)
		UNION ALL SELECT key, NULL, NULL, value FROM jsonb_each_text(failures) ORDER BY 3, 1;
END
$$;

-- At the end of a table sync: raises an error unless this server has what its source has. The
-- copies get the origins that they have there. What this server had before stays its own if it differs.
CREATE FUNCTION quorum._check_sync(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
DECLARE
	here json;
	me bigint := (SELECT node_id FROM quorum._status());
	mine record;
	findings quorum._schema_difference[];
	fatal text[];
BEGIN
	-- A dump does not say which of two equal indexes a foreign key uses.
	PERFORM quorum._use_index(k ->> 0, k ->> 1, k ->> 2) FROM json_array_elements(source -> 'key_indexes') k;
	here := quorum._schema_listing_as_of(source ->> 'version');	-- we may have missed its rise
	SELECT array_agg(classid) FILTER (WHERE changes) AS classids, array_agg(objid) FILTER (WHERE changes) AS objids,
		array_agg(mark) FILTER (WHERE changes) AS marks, json_agg(o) AS objects INTO mine
	FROM (
		WITH h AS (SELECT * FROM json_to_recordset(here -> 'objects')
			o(classid oid, objid oid, object text, origin text, mark text, tolerated boolean, digest text, exact text)
		), s AS (SELECT * FROM json_to_recordset(source -> 'objects') o(object text, origin text, mark text, digest text))
		SELECT h.classid, h.objid, object, h.tolerated, h.digest, h.exact, s.mark,
			CASE WHEN is_copy THEN s.origin ELSE h.origin END AS origin,
			is_copy AND h.classid <> 0 AND s.mark IS DISTINCT FROM h.mark AS changes
		FROM h LEFT JOIN s USING (object),
			LATERAL (SELECT CASE WHEN s.origin IS NULL THEN false
				WHEN h.mark IS DISTINCT FROM 'local' AND (h.classid <> 0 OR NOT h.tolerated) THEN true
				ELSE h.digest = s.digest AND 'password of ' || object NOT IN (
					SELECT object FROM h JOIN s USING (object) WHERE h.classid = 0 AND h.digest <> s.digest) END IS TRUE) c(is_copy)
	) o;
	PERFORM quorum._set_origins(mine.classids, mine.objids, mine.marks);

	SELECT array_agg((node_id, object, problem)::quorum._schema_difference),
		array_agg(object || ' ' || problem ORDER BY object) FILTER (WHERE NOT tolerated) INTO findings, fatal
	FROM quorum._compare_listings(ARRAY[me, 0], ARRAY[
		json_build_object('major', here -> 'major', 'has_jobs', here -> 'has_jobs', 'objects', mine.objects), source], '{}')
	WHERE node_id = me;
	IF fatal IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'the schema of this server is not the cluster''s: ' || fatal[1],
			DETAIL = CASE WHEN cardinality(fatal) = 1 THEN 'Nothing else differs.'
				ELSE format('%s more: %s.', cardinality(fatal) - 1, array_to_string(fatal[2:10], ', ')) END,
			HINT = 'The server log names statements that have failed. Correct the object here with quorum.replicate_ddl = off.';
	END IF;
	DELETE FROM quorum._result_mark;
	PERFORM quorum._note_differences(ARRAY[me], findings);
END
$$;

-- An update from 1.0: nothing says how the objects of a member were made.
DO $$
BEGIN
	IF EXISTS (TABLE quorum.replicated_table) AND NOT EXISTS (TABLE quorum._object_origin) THEN
		PERFORM quorum._add_origins('unknown');
	END IF;
END
$$;
-- SET UNLOGGED and SET LOGGED (unlogged_rows.c)

-- Rows of an unlogged table that have such an xmin are left from the time when it was replicated. Server-local.
CREATE TABLE quorum._unlogged_copy (relid oid NOT NULL, xid xid NOT NULL);
REVOKE ALL ON quorum._unlogged_copy FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._unlogged_copy');

-- parts of the log, refused outside the apply worker
CREATE FUNCTION quorum._note_unlogged_copy(schema_name text, table_name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_note_unlogged_copy' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._refuse_own_rows(schema_name text, table_name text, digest text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_own_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._refuse_own_rows(schema_name text, table_name text, digest text, origin bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_refuse_own_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
-- The rows of materialized views (view_rows.c)

-- Of these, this server has its own rows.
CREATE VIEW quorum._own_relation AS
SELECT objid AS relid FROM quorum._object_origin WHERE classid = 'pg_catalog.pg_class'::regclass AND origin = 'local';
REVOKE ALL ON quorum._own_relation FROM PUBLIC;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._fill_view(schema_name text, view_name text, column_types text, populated boolean,
	staging_id text, chunks integer, concurrent boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_fill_view' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
-- Comparing rows in the background (verify_background.c, which explains round, pass and step)
-- How far each table is. As in quorum.difference, 0 stands for the large objects and 2147483647 for
-- all materialized views. Changed only by entries of the log.
CREATE TABLE quorum._comparison (
	table_id integer PRIMARY KEY,
	requested_at timestamptz NOT NULL,	-- of the last round
	is_requested boolean NOT NULL,		-- a pass over the table has to begin, after the one that is under way
	stepped_at timestamptz,
	compared_at timestamptz,			-- the end of the last pass
	relation text COLLATE "C",			-- where the next step begins; NULL unless a pass is under way
	key text,
	next_key text,
	range_rows integer,
	compared_rows bigint NOT NULL DEFAULT 0,
	failures integer NOT NULL DEFAULT 0,	-- of steps, in a row
	problem text,						-- of the last step
	omission text						-- what the pass has left out
);
CREATE INDEX _comparison_order ON quorum._comparison (stepped_at NULLS FIRST, table_id);
REVOKE ALL ON quorum._comparison FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._comparison', '1.3');

-- What is compared. Asynchronous tables are not equal at any one log index while they are written.
CREATE VIEW quorum._comparable AS
SELECT table_id, relid FROM quorum.replicated_table WHERE relid IS NOT NULL AND NOT asynchronous
UNION ALL SELECT 0, 'pg_catalog.pg_largeobject'::regclass::oid
UNION ALL SELECT 2147483647, 'pg_catalog.pg_matviews'::regclass::oid;

-- The relations that hold the rows of one of those. Unlike pg_partition_tree(), this takes no locks.
CREATE FUNCTION quorum._comparable_relations(table_id integer, root oid) RETURNS SETOF oid
LANGUAGE sql STABLE STRICT ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH RECURSIVE tree AS (
		SELECT oid, relkind FROM pg_class WHERE oid = root
		UNION ALL
		SELECT inhrelid, (SELECT relkind FROM pg_class WHERE oid = inhrelid)
		FROM tree JOIN pg_inherits ON inhparent = tree.oid WHERE relkind = 'p'
	)
	SELECT oid FROM tree WHERE relkind = 'r'
	UNION ALL
	SELECT oid FROM pg_class WHERE table_id = 2147483647 AND relkind = 'm'
$$;

-- A command of the log: a round begins. A pass that is under way goes on, and another one follows it.
CREATE FUNCTION quorum._begin_comparison(requested timestamptz) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._comparison WHERE table_id NOT IN (SELECT table_id FROM quorum._comparable);
	INSERT INTO quorum._comparison (table_id, requested_at, is_requested) SELECT table_id, requested, true FROM quorum._comparable
	ON CONFLICT (table_id) DO UPDATE SET requested_at = requested, is_requested = true;
$$;
REVOKE ALL ON FUNCTION quorum._begin_comparison(timestamptz) FROM PUBLIC;

-- A command of the log: a step has ended. Without a next relation, the table's pass is complete.
CREATE FUNCTION quorum._note_comparison(id integer, ended timestamptz, next_relation text, next_key_columns text,
	next_low text, next_rows integer, step_rows bigint, step_problem text, step_omission text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- The first step of a pass uses up the request. One that arrives during the pass stays for the
	-- next.
	UPDATE quorum._comparison SET is_requested = false, compared_rows = 0, omission = NULL WHERE table_id = id AND relation IS NULL;
	UPDATE quorum._comparison SET stepped_at = ended, relation = next_relation, key = next_key_columns, next_key = next_low,
		range_rows = next_rows, compared_rows = compared_rows + step_rows, problem = step_problem,
		failures = CASE WHEN step_problem IS NULL THEN 0 ELSE failures + 1 END, omission = coalesce(omission, step_omission),
		compared_at = CASE WHEN next_relation IS NULL AND coalesce(omission, step_omission) IS NULL THEN ended ELSE compared_at END
	WHERE table_id = id;
END
$$;
REVOKE ALL ON FUNCTION quorum._note_comparison(integer, timestamptz, text, text, text, integer, bigint, text, text) FROM PUBLIC;

-- Has quorum.verify_interval passed since the last round began? Each round updates the row of the
-- large objects, which always exists. The time is that of another member's clock. If that clock was
-- far in the future, we count the time as past, or no round would begin until then.
CREATE FUNCTION quorum._comparison_round_is_due() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT NOT EXISTS (SELECT FROM quorum._comparison, CAST(current_setting('quorum.verify_interval') AS interval) pause
		WHERE table_id = 0 AND requested_at BETWEEN now() - pause AND now() + pause)
$$;

-- Of the tables that are due, the one that has waited longest. After a failure a table rests, for
-- longer each time. A round has at least one step for each table, so a step must not sort all tables.
CREATE FUNCTION quorum._due_comparison() RETURNS SETOF quorum._comparison
LANGUAGE sql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET enable_sort = off SET jit = off AS $$
	SELECT * FROM quorum._comparison c
	WHERE (is_requested OR relation IS NOT NULL) AND (failures = 0 OR now() NOT BETWEEN stepped_at AND stepped_at +
			least(failures * failures * interval '1 s', interval '5 min', current_setting('quorum.verify_interval')::interval))
		AND (SELECT true FROM quorum._comparable WHERE table_id = c.table_id)
	ORDER BY stepped_at NULLS FIRST, table_id LIMIT 1
$$;

-- That table, and its relation that comes next, in the order of their names: relid is 0 if none is
-- left. next_key is where the step begins, unless the relation at which the last one ended is gone.
CREATE FUNCTION quorum._next_comparison(OUT table_id integer, OUT relid oid, OUT name text, OUT next_name text,
	OUT is_partition boolean, OUT key text, OUT next_key text, OUT range_rows integer) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH due AS MATERIALIZED (
		SELECT d.*, (SELECT relid FROM quorum._comparable WHERE table_id = d.table_id) FROM quorum._due_comparison() d
	)
	SELECT table_id, coalesce(r.oid, 0), name, next_name, r.oid IS DISTINCT FROM relid, key,
		CASE WHEN name = relation OR r.oid = relid THEN next_key END, range_rows
	FROM due LEFT JOIN LATERAL (
		SELECT oid, name, lead(name) OVER (ORDER BY name) AS next_name
		FROM (SELECT oid, oid::regclass::text COLLATE "C" FROM quorum._comparable_relations(table_id, relid) oid
			WHERE table_id <> 2147483647 OR oid NOT IN (TABLE quorum._own_relation)) n(oid, name)
		WHERE relation IS NULL OR name >= relation OR oid = relid
		ORDER BY name LIMIT 1) r ON true
$$;

-- Compares a materialized view, or the large objects, and returns why that has failed, or NULL. Only
-- if the members seem to differ does verify() look again, and mark them.
CREATE FUNCTION quorum._compare_undivided(rel oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	mark_id integer := CASE WHEN rel = 'pg_largeobject'::regclass THEN 0 ELSE 2147483647 END;
	seen record;
BEGIN
	SELECT min(format('member "%s": %s', node_name, detail)) FILTER (WHERE digest IS NULL) AS problem,
		count(DISTINCT digest) FILTER (WHERE node_name NOT IN (SELECT node_name FROM quorum.difference WHERE table_id = mark_id)) > 1 AS differs
	INTO seen FROM (
		SELECT * FROM quorum._compare_large_objects() WHERE mark_id = 0
		UNION ALL
		SELECT * FROM quorum._compare_views(rel, mark_id) WHERE mark_id <> 0 AND table_name IS NOT NULL) answer;
	IF seen.differs AND seen.problem IS NULL THEN
		PERFORM quorum.verify(rel);
	END IF;
	RETURN seen.problem;
END
$$;

-- A digest of the collation versions by which this member sorts that key of the table. Members that
-- return the same text sort the key alike. NULL if that is not known, because the key has a type
-- whose parts have collations of their own. OID 100 is the database's default collation, by which
-- jsonb sorts its strings too.
CREATE FUNCTION quorum._key_order(rel oid, key text) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT md5(string_agg(DISTINCT CASE WHEN collation_oid = 100 OR opcintype = 'jsonb'::regtype THEN
			(SELECT concat(datcollate, pg_database_collation_actual_version(oid)) FROM pg_database WHERE datname = current_database())
		WHEN collation_oid <> 0 THEN concat(pg_collation_actual_version(collation_oid)) ELSE '' END COLLATE "C", ','))
	FROM pg_index, unnest(indclass::oid[], indcollation::oid[]) k(class_oid, collation_oid)
	JOIN pg_opclass o ON o.oid = class_oid
	WHERE indrelid = rel AND indisunique AND key = (
		SELECT string_agg(attname, ', ' ORDER BY place) FROM unnest(indkey::int2[]) WITH ORDINALITY c(number, place)
		JOIN pg_attribute ON (attrelid, attnum) = (rel, number) WHERE place <= indnkeyatts)
	HAVING NOT bool_or(opcintype = ANY ('{record, anyarray, anyrange, anymultirange}'::regtype[]))
$$;

-- As _verify_table(), for a part of the table (table_part.h).
CREATE FUNCTION quorum._verify_part(table_id integer, bounds text[], partition text, key text, low text, high text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_verify_part' LANGUAGE C STABLE PARALLEL UNSAFE;

-- Between steps 2 and 3 of a cluster query in the background (cluster_query.c)
CREATE FUNCTION quorum._cluster_query_poll(log_index bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_cluster_query_poll' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- For the maintenance worker.
CREATE FUNCTION quorum._request_comparison() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_request_comparison' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum._compare_next_part(home_round timestamptz DEFAULT NULL) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_compare_next_part' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The further databases that have yet to begin or to finish home's last round.
CREATE VIEW quorum._database_to_compare AS
SELECT database FROM quorum._surveyed, quorum._comparison
WHERE table_id = 0 AND (comparison_is_due OR NOT comparison_is_due AND comparison_round IS DISTINCT FROM requested_at);

-- An error's text can quote a value of the table.
CREATE VIEW quorum.verify_progress WITH (security_barrier) AS
SELECT relid::regclass AS rel,
	CASE WHEN failures > 0 THEN 'retrying' WHEN relation IS NOT NULL THEN 'comparing'
		WHEN is_requested IS NOT FALSE THEN 'waiting' WHEN omission IS NOT NULL THEN 'left out' ELSE 'compared' END AS state,
	compared_at, coalesce(compared_rows, 0) AS compared_rows,
	(SELECT sum(greatest(reltuples, 0)::bigint)::bigint FROM quorum._comparable_relations(table_id, relid) oid JOIN pg_class USING (oid)
		WHERE table_id NOT IN (0, 2147483647)) AS estimated_rows,
	coalesce(CASE WHEN CASE table_id WHEN 2147483647 THEN pg_has_role('pg_read_all_data', 'USAGE') ELSE quorum._may_read(relid) END
		THEN problem END, omission) AS detail
FROM quorum._comparable LEFT JOIN quorum._comparison USING (table_id);
COMMENT ON VIEW quorum.verify_progress IS 'how far the comparison of rows in the background is, for each table';
COMMENT ON COLUMN quorum.verify_progress.rel IS 'the table; pg_largeobject for all large objects, pg_matviews for all materialized views';
COMMENT ON COLUMN quorum.verify_progress.state IS 'waiting, comparing, retrying, compared, or left out';
COMMENT ON COLUMN quorum.verify_progress.compared_at IS 'when the background comparison last came to the end of the table; NULL if never';
COMMENT ON COLUMN quorum.verify_progress.compared_rows IS 'the rows of the current pass over the table, or else of the last one';
COMMENT ON COLUMN quorum.verify_progress.estimated_rows IS 'the rows of the table, as the planner estimates them';
COMMENT ON COLUMN quorum.verify_progress.detail IS 'why it is left out; or why the last step has failed, if you may read the whole table';
GRANT SELECT ON quorum.verify_progress TO PUBLIC;

-- The row of quorum.health. Ten failures in a row take about five minutes.
CREATE VIEW quorum._comparison_health AS
SELECT 'comparison'::text AS check_name, NULL::text AS node_name, CASE WHEN failing_names <> '{}' THEN 'warning' ELSE 'ok' END AS state,
	concat_ws('; ',
		CASE WHEN failing_names <> '{}' THEN 'rows cannot be compared: ' || array_to_string(failing_names[:10], ', ') END,
		CASE WHEN listed = 0 THEN 'no round has begun yet'
			WHEN due > 0 THEN format('%s of %s tables are compared in this round', listed - due, listed)
			WHEN databases_due > 0 THEN format('%s further databases are still to be compared in this round', databases_due)
			ELSE 'the last round ended at ' || date_trunc('second', last_step) END,
		CASE WHEN left_out > 0 THEN format('%s left out, which only quorum.verify() compares', left_out) END) AS detail,
	'quorum.verify_progress says why. A member that cannot read its rows may have a damaged disk.'::text AS hint
FROM (
	SELECT count(*) AS listed, count(*) FILTER (WHERE is_requested OR relation IS NOT NULL) AS due, max(stepped_at) AS last_step,
		count(omission) AS left_out, (SELECT count(*) FROM quorum._database_to_compare) AS databases_due,
		array_agg(relid::regclass::text ORDER BY table_id) FILTER (WHERE failures >= 10) ||
			ARRAY(SELECT unnest(incomparable_tables) || place FROM quorum._surveyed ORDER BY database) AS failing_names
	FROM quorum._comparison JOIN quorum._comparable USING (table_id)) c
WHERE current_setting('quorum.verify_rate', true) <> '0' AND (SELECT count(*) FROM quorum._member_traits() WHERE kind <> 'witness') > 1;
-- Large objects (src/rows/large/large_object.h): comparing and copying them

-- Those that this server had before they were replicated. A table sync leaves them alone. Server-local.
CREATE TABLE quorum._own_large_object (object oid PRIMARY KEY);
REVOKE ALL ON quorum._own_large_object FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._own_large_object');
DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum._version) THEN
		INSERT INTO quorum._own_large_object SELECT oid FROM pg_catalog.pg_largeobject_metadata ON CONFLICT DO NOTHING;
	END IF;
END
$$;

-- Those of them whose changes a cluster of 1.1 has been sending, which goes on. Other members can have them: as equal
-- copies from 1.0, or because 1.1 left an OID listed when it was used again. One member cannot tell. Server-local.
CREATE TABLE quorum._shared_large_object (object oid PRIMARY KEY);
REVOKE ALL ON quorum._shared_large_object FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._shared_large_object');

-- Wherever this member can come to be in a cluster of 1.1: the update, a rise of the version, a table sync.
CREATE FUNCTION quorum._share_large_objects() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO quorum._shared_large_object SELECT object FROM quorum._own_large_object JOIN pg_largeobject_metadata ON oid = object
	WHERE EXISTS (SELECT FROM quorum.replicated_database, quorum._version v WHERE v.version = '1.1') ON CONFLICT DO NOTHING;
	IF FOUND THEN
		RAISE WARNING USING MESSAGE = 'this member has large objects that other members may lack',
			DETAIL = 'It had their OIDs before its large objects were replicated, and does not pass them on in a join or catch-up.',
			HINT = 'Call quorum.resync_large_objects() on the member that has the right ones.';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._share_large_objects() FROM PUBLIC;
DO $$
BEGIN
	IF EXISTS (TABLE quorum._version) THEN
		PERFORM quorum._share_large_objects();
	END IF;
END
$$;

-- The cluster's, as large_object_define() takes them.
CREATE VIEW quorum._large_object AS
SELECT oid, pg_get_userbyid(lomowner) AS owner, coalesce(lomacl::text, '') AS privileges,
	coalesce(obj_description(oid, 'pg_largeobject'), '') AS comment
FROM pg_catalog.pg_largeobject_metadata m WHERE NOT EXISTS (SELECT FROM quorum._own_large_object WHERE object = m.oid);
REVOKE ALL ON quorum._large_object FROM PUBLIC;

-- Their number, and a digest of all of them. The superuser of initdb may have any name.
CREATE FUNCTION quorum._large_object_digest() RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT count(*) FILTER (WHERE is_object) || ' ' || md5(coalesce(sum(('x' || left(hash, 16))::bit(64)::bigint), 0)::text) FROM (
		SELECT true, md5((oid, pg_get_userbyid(nullif(lomowner, 10)), lomacl, obj_description(oid, 'pg_largeobject'))::text)
		FROM pg_largeobject_metadata
		UNION ALL
		SELECT false, md5(oidsend(loid) || int4send(pageno) || data) FROM pg_largeobject
	) r(is_object, hash)
$$;
REVOKE ALL ON FUNCTION quorum._large_object_digest() FROM PUBLIC;

-- The members' answers for quorum.verify(), which decides `same`; none where no member has a large object.
CREATE FUNCTION quorum._compare_large_objects(OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH member AS MATERIALIZED (
		SELECT ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL) AS names
		FROM quorum.replicated_database, quorum._version
	), holder AS MATERIALIZED (
		SELECT names FROM member WHERE 0 IN (SELECT table_id FROM quorum.difference UNION ALL TABLE quorum._unverified) OR EXISTS (
			SELECT FROM quorum._ask_members(names, 'SELECT 1 FROM pg_largeobject_metadata LIMIT 1', false) WHERE answer IS NOT NULL)
	)
	SELECT 'large objects', node_name, NULL::boolean, log_index, split_part(answer, ' ', 1)::bigint, split_part(answer, ' ', 2), NULL::text[],
		coalesce(failure, split_part(answer, ' ', 3))
	FROM holder, quorum._ask_members(names, $q$SELECT concat_ws(' ', quorum._large_object_digest(),
		(SELECT 'unverified' FROM quorum._unverified WHERE table_id = 0))$q$, true) ORDER BY 2
$$;
REVOKE ALL ON FUNCTION quorum._compare_large_objects() FROM PUBLIC;

-- Before add_database() makes this member's large objects those of all.
CREATE FUNCTION quorum._check_large_objects() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other text := (
		SELECT min(node_name) FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable),
			'SELECT quorum._large_object_digest()', false)
		WHERE node_id <> (SELECT node_id FROM quorum._status()) AND NOT answer ^@ '0 '
			AND answer <> (SELECT quorum._large_object_digest()));
BEGIN
	IF other IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('member "%s" has other large objects than this one', other),
			DETAIL = 'Large objects of two servers are never merged.',
			HINT = 'Call quorum.add_database() on the member that has them, and remove those of the others with lo_unlink().';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_large_objects() FROM PUBLIC;

-- The same as a command of the log, for a member that was not asked, or has made an object since.
CREATE FUNCTION quorum._refuse_own_large_objects(exempt_node bigint, digest text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	LOCK pg_largeobject_metadata IN SHARE MODE;
	IF exempt_node <> (SELECT node_id FROM quorum._status()) AND EXISTS (TABLE pg_largeobject_metadata) AND quorum._large_object_digest() <> digest THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this member has other large objects than those that quorum.add_database() has sent',
			DETAIL = 'Large objects of two servers are never merged.',
			HINT = 'Export what you need of them, and remove them there with lo_unlink().';
	END IF;
	DELETE FROM quorum._own_large_object;
END
$$;
REVOKE ALL ON FUNCTION quorum._refuse_own_large_objects(bigint, text) FROM PUBLIC;

CREATE FUNCTION quorum.resync_large_objects() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resync_large_objects' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.resync_large_objects() IS 'replaces the large objects of all other members by those of this one. For superusers';
REVOKE ALL ON FUNCTION quorum.resync_large_objects() FROM PUBLIC;
-- Schemas whose tables are all replicated

-- Changed only by entries of the log.
CREATE TABLE quorum.replicated_schema (
	schema_name text PRIMARY KEY
);
COMMENT ON TABLE quorum.replicated_schema IS 'schemas that were given to add_schema()';
COMMENT ON COLUMN quorum.replicated_schema.schema_name IS 'name of the schema';
REVOKE ALL ON quorum.replicated_schema FROM PUBLIC;
GRANT SELECT ON quorum.replicated_schema TO PUBLIC;

-- At most one row: all schemas of the database are replicated ones, later ones too, but for
-- these. Changed only by entries of the log.
CREATE TABLE quorum.replicated_database (
	except_schemas name[] NOT NULL
);
COMMENT ON TABLE quorum.replicated_database IS 'one row after add_database()';
COMMENT ON COLUMN quorum.replicated_database.except_schemas IS 'the schemas that are left out';
CREATE UNIQUE INDEX ON quorum.replicated_database ((true));
REVOKE ALL ON quorum.replicated_database FROM PUBLIC;
GRANT SELECT ON quorum.replicated_database TO PUBLIC;

CREATE FUNCTION quorum.add_database(except_schemas name[] DEFAULT '{}') RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_database(name[]) IS
	'replicates every table of the database, now and later. For its owner, as a member of quorum_admin';

CREATE FUNCTION quorum._add_database(except_schemas name[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.add_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_schema(name) IS
	'replicates every table of the schema, now and later. For its owner, as a member of quorum_admin';

CREATE FUNCTION quorum.remove_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_schema(name) IS
	'ends add_schema() for later tables; those that are replicated stay so';

-- Replacements for PostgreSQL's sequence functions. For a cluster-wide sequence, each member
-- draws values from blocks allocated through the log.
CREATE FUNCTION quorum.nextval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_nextval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.nextval(regclass) IS 'replaces nextval(): no two members draw the same value';

CREATE FUNCTION quorum.setval(sequence regclass, value bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.setval(regclass, bigint) IS 'replaces setval(): takes effect on all members';

CREATE FUNCTION quorum.setval(sequence regclass, value bigint, is_called boolean) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.setval(regclass, bigint, boolean) IS 'replaces setval(): takes effect on all members';

CREATE FUNCTION quorum.currval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_currval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.currval(regclass) IS 'replaces currval()';

CREATE FUNCTION quorum.lastval() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_lastval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lastval() IS 'replaces lastval()';

CREATE FUNCTION quorum.pg_sequence_last_value(regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass) IS
	'replaces pg_sequence_last_value(): on the one writer, the last value that was drawn rather than claimed';

CREATE FUNCTION quorum.pg_sequence_last_value(regclass, bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_sequence_last_value_column' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.pg_sequence_last_value(regclass, bigint) IS
	'replaces column last_value of a sequence, which is its second argument, in the same way';

-- Replacement for pg_notify(): also notifies on every other member at commit.
CREATE FUNCTION quorum.pg_notify(channel text, payload text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_notify' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_notify(text, text) IS 'replaces pg_notify(): reaches the listeners on all members';

CREATE FUNCTION quorum._claim_sequence(sequence text, node bigint, incarnation bigint, first bigint, increment bigint, count bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_claim_sequence' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._set_sequence(sequence text, value bigint, is_called boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_sequence' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._add_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._remove_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_remove_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Members before version 1.3 call it before they propose a schema change.
CREATE FUNCTION quorum._try_statements(applied_index bigint, statements bytea) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_try_statements' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._try_statements(bigint, bytea) FROM PUBLIC;

-- Applies the write set of another member's transaction that is not decided yet, and
-- commits when its entry is next in the log (src/apply/apply_ahead.c).
CREATE FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint,
	try_rows boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead(bigint, bigint, bigint, bigint, boolean) FROM PUBLIC;

-- The same, but it waits so long for each lock. If it insists, those who hold one for too long are
-- canceled.
CREATE FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint,
	try_rows boolean, lock_wait_ms integer, insists boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead(bigint, bigint, bigint, bigint, boolean, integer, boolean) FROM PUBLIC;

-- The same for a transaction that is still running. It reads the write set as COPY data.
CREATE PROCEDURE quorum._apply_ahead_stream(node bigint, incarnation bigint, counter bigint)
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_stream' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum._apply_ahead_stream(bigint, bigint, bigint) FROM PUBLIC;

CREATE FUNCTION quorum._apply_ahead_receive(piece bytea) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_receive' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead_receive(bytea) FROM PUBLIC;
-- Equal OIDs of types on all members (src/ddl/type_oids.h).

-- The types whose OIDs should be equal.
CREATE VIEW quorum._type_oids (schema, name, oids) AS
	SELECT nspname, t.typname, concat_ws(',', t.oid, t.typarray, coalesce(m.oid, 0), coalesce(m.typarray, 0))
	FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace
	LEFT JOIN pg_range ON rngtypid = t.oid LEFT JOIN pg_type m ON m.oid = rngmultitypid
	WHERE t.oid >= 16384 AND (t.typtype IN ('b', 'd', 'e', 'r') AND t.typarray <> 0 OR NOT t.typisdefined)
		AND nspname !~ '^(quorum$|pg_temp_)' AND quorum._writers() = 'one';

-- For check_database(). Members that do not answer are left out.
CREATE FUNCTION quorum._check_type_oids() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (TABLE quorum._type_oids) THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT 'warning', format('type %I.%I', schema, name),
		format('has another OID on %s: a client that remembers it misreads values after a change of writer',
			string_agg(node_name, ', ' ORDER BY node_name)),
		'-- create it again, or replace those members by clones of this one'
	FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable),
			'SELECT json_agg(t) FROM quorum._type_oids t', false),
		json_populate_recordset(NULL::quorum._type_oids, answer::json) there JOIN quorum._type_oids here USING (schema, name)
	WHERE there.oids <> here.oids GROUP BY schema, name;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_type_oids() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._check_type_oids() TO quorum_admin;
-- Comparing materialized views (src/ddl/values/view_rows.c)

-- Under the snapshot of a cluster query. NULL if the view is being refreshed, or was since:
-- PostgreSQL shows the new rows to every snapshot.
CREATE FUNCTION quorum._view_digest(name text) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms' AS $$
DECLARE
	rel oid := to_regclass(name);
	digest text;
BEGIN
	digest := quorum.table_digest(rel);
	RETURN (SELECT CASE WHEN relispopulated THEN digest ELSE 'not populated' END
		FROM pg_class WHERE oid = rel AND relfilenode = pg_relation_filenode(oid));
EXCEPTION WHEN lock_not_available OR wrong_object_type THEN
	RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION quorum._view_digest(text) FROM PUBLIC;

-- Rows of quorum.verify(), for one view or, with 0, for all. A last row without a name has the
-- arguments of _mark() as its detail, if a mark is to be set or cleared.
CREATE FUNCTION quorum._compare_views(only_view oid, mark_id integer,
	OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH views AS MATERIALIZED (
		SELECT array_agg(oid::regclass::text) AS names FROM pg_class
		WHERE relkind = 'm' AND only_view IN (0, oid) AND oid NOT IN (TABLE quorum._own_relation) HAVING count(*) > 0
	), asked AS MATERIALIZED (
		SELECT names, node_name, log_index, answer::jsonb, failure,
			NOT (answer::jsonb -> 'unverified')::boolean AND node_id NOT IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id) AS has_vote
		FROM views, quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL),
			format('SELECT json_build_object(''digests'', json_object_agg(name, quorum._view_digest(name)), ''unverified'', %s IN (TABLE quorum._unverified))
				FROM unnest(%L::text[]) name', mark_id, names), true)
	), vote AS (
		SELECT name, node_name, log_index, failure, digest,
			CASE WHEN digest IS NULL THEN NULL
				WHEN count(digest) FILTER (WHERE has_vote) OVER of_view > 0
					THEN 2 * count(*) FILTER (WHERE has_vote) OVER alike > count(digest) FILTER (WHERE has_vote) OVER of_view
				WHEN count(digest) OVER of_view = (SELECT count(*) FROM quorum.members WHERE kind <> 'witness')
					THEN count(*) OVER alike = count(digest) OVER of_view END AS same
		FROM asked, unnest(names) name, jsonb_extract_path_text(answer, 'digests', name) digest
		WINDOW of_view AS (PARTITION BY name), alike AS (PARTITION BY name, digest)
	), member AS (
		SELECT node_id, node_name, bool_or(NOT same) AS differs FROM quorum._members() LEFT JOIN vote USING (node_name) GROUP BY 1, 2
		HAVING bool_or(NOT same) OR (only_view = 0 AND node_id IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id)
			AND (bool_and(same IS TRUE) OR NOT EXISTS (TABLE views) OR (SELECT count(*) FROM quorum.members WHERE kind <> 'witness') = 1))
	)
	SELECT name, node_name, same, log_index, substring(digest, '^[0-9]+')::bigint, digest, NULL::text[],
		CASE WHEN NOT same THEN 'REFRESH MATERIALIZED VIEW repairs it'
			WHEN same IS NULL THEN coalesce(failure, CASE WHEN digest IS NULL THEN 'it is missing, or was being refreshed'
			ELSE 'only members that are known or suspected to differ have answered' END) END
	FROM vote
	UNION ALL
	SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL,
		format('%s, ARRAY[%s], %L, %L, %L, %L, %L', coalesce((SELECT max(log_index) FROM asked), (SELECT applied_index FROM quorum._status())),
			mark_id, array_agg(node_id), ARRAY(SELECT mark_id FROM member WHERE differs), ARRAY(SELECT node_id FROM member WHERE differs),
			ARRAY(SELECT node_name FROM member WHERE differs), ARRAY(SELECT '{true}' FROM member WHERE differs))
	FROM member HAVING count(*) > 0
	ORDER BY 1, 2
$$;
REVOKE ALL ON FUNCTION quorum._compare_views(oid, integer) FROM PUBLIC;
-- What prevents replicating this database, or will surprise. One
-- result, instead of one error per attempt. Column fix is SQL, or an SQL comment.

CREATE VIEW quorum._unsupported_extension (name, reason, instead) AS VALUES
	('pgq', 'It divides events into batches by transaction ids and snapshots, which differ from member to member.',
		'a table that consumers read with FOR UPDATE SKIP LOCKED'),
	('timescaledb', 'It creates its chunks without statements, so they would exist on one member only.',
		'partitioned tables, with pg_partman for their maintenance');
GRANT SELECT ON quorum._unsupported_extension TO PUBLIC;

-- Before CREATE EXTENSION, for those that it requires too.
CREATE FUNCTION quorum._check_extension(extension name) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	bad record;
BEGIN
	WITH RECURSIVE available AS MATERIALIZED (
		SELECT DISTINCT name, unnest(requires) AS required FROM pg_available_extension_versions
	), needed(name) AS (
		SELECT extension COLLATE "C" UNION SELECT required FROM needed JOIN available USING (name)
	)
	SELECT u.* INTO bad FROM quorum._unsupported_extension u JOIN needed n ON n.name::text = u.name;
	IF FOUND THEN
		RAISE feature_not_supported USING MESSAGE = format('extension "%s" does not work in a cluster', bad.name), DETAIL = bad.reason,
			HINT = format('Use %s, or install it in another database.', bad.instead);
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_extension(name) FROM PUBLIC;

-- Does the cluster replicate all databases, or will the one that this server founds?
CREATE FUNCTION quorum._wants_all_databases() RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(quorum._databases_mode(), current_setting('quorum.databases')) IN ('founding', 'all')
$$;

-- The planner takes the filtered catalogs for small, and its nested loops would be quadratic in the number of tables.
CREATE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH RECURSIVE relation AS (
		SELECT c.*, c.oid::regclass::text AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum') AND c.relpersistence <> 't'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	), replicable AS (
		SELECT * FROM relation WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p'
	), column_type AS (
		SELECT DISTINCT atttypid FROM replicable r JOIN pg_attribute ON attrelid = r.oid
	), trigger_word AS MATERIALIZED (
		SELECT DISTINCT oid, regexp_split_to_table(lower(prosrc), '\W+') AS word FROM pg_proc WHERE oid IN (SELECT tgfoid FROM pg_trigger)
	), xid_type(oid) AS (
		SELECT unnest('{xid,xid8,pg_snapshot,txid_snapshot}'::regtype[])::oid
		UNION
		SELECT whole FROM xid_type x JOIN (
			SELECT oid, greatest(typbasetype, typelem) FROM pg_type
			UNION ALL SELECT reltype, atttypid FROM relation r JOIN pg_attribute ON attrelid = r.oid WHERE relkind = 'c') t(whole, part) ON part = x.oid
	), pattern(gets_xid, writes) AS (
		VALUES ('\m(txid_current|pg_current_xact_id|pg_current_snapshot)\w*"?\s*\(',
			'\m(insert\s+into|merge\s+into|delete\s+from|update\M[^;]*\mset|truncate|nextval|setval)\M')
	), routine AS (
		SELECT p.oid, proname, prorettype, coalesce(pg_get_function_sqlbody(p.oid), prosrc) AS body FROM pg_proc p
		WHERE p.oid >= 16384 AND pronamespace <> 'quorum'::regnamespace AND probin IS NULL
	), at_login(evtname, body) AS (
		SELECT evtname, body FROM pg_event_trigger JOIN routine r ON r.oid = evtfoid WHERE evtevent = 'login' AND evtenabled IN ('O', 'A')
		UNION
		SELECT evtname, r.body FROM at_login l, regexp_matches(lower(l.body), '(\w+)"?\s*\(', 'g') called JOIN routine r ON lower(proname) = called[1]
	), writers(are_several) AS (
		SELECT coalesce(quorum._writers(), current_setting('quorum.writers')) = 'all'
	), needs_one_writer(subject, severity, object, problem, fix) AS (
		SELECT 'unlogged tables', 'warning', 'table ' || name, 'is unlogged: it stays on the server on which it is written, empty on the others',
			format('ALTER TABLE %s SET LOGGED', name)
		FROM relation WHERE relkind = 'r' AND relpersistence = 'u'
		UNION ALL
		SELECT 'stored transaction ids', 'warning', format('column %s.%I', name, attname),
			'stores transaction ids: each member counts its own, so they repeat, and mean nothing on the others',
			'-- store quorum.current_xact_id() to identify a transaction, and use a feed to read changes in order'
		FROM pattern, replicable r JOIN pg_attribute ON attrelid = r.oid JOIN pg_type t ON t.oid = atttypid
		LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
		WHERE attnum > 0 AND (atttypid IN (TABLE xid_type) OR coalesce(pg_get_expr(adbin, adrelid), typdefault) ~* gets_xid)
		UNION ALL
		SELECT 'stored transaction ids', 'warning', 'function ' || oid::regprocedure,
			'may store transaction ids: each member counts its own, so they repeat, and mean nothing on the others',
			'-- store quorum.current_xact_id() to identify a transaction, and use a feed to read changes in order'
		FROM pattern, routine WHERE body ~* gets_xid AND (prorettype = 'trigger'::regtype OR body ~* writes)
		UNION ALL
		SELECT 'ascending sequences', 'info', 'sequences', 'give unique values, but from a block per server: there are gaps, and a later row may get a smaller value', NULL
		FROM relation WHERE relkind = 'S' HAVING count(*) > 0
		UNION ALL
		SELECT 'jobs of pg_cron', 'warning', 'extension pg_cron', 'runs each job on every member', '-- see "Jobs that run once" in doc/using/neighbors.md'
		FROM pg_extension WHERE extname = 'pg_cron'
		UNION ALL
		SELECT 'fixed OIDs of types', 'info', 'types',
			'can have other OIDs on each member, which misleads a client that remembers them: ' || string_agg(t.oid::regtype::text, ', ' ORDER BY typname), NULL
		FROM pg_type t WHERE t.oid >= 16384 AND typnamespace <> 'quorum'::regnamespace AND typtype IN ('b', 'e', 'r') AND typarray <> 0
			AND (t.oid IN (TABLE column_type) OR typarray IN (TABLE column_type))
		HAVING count(*) > 0
	)
	SELECT 'warning', 'table ' || name,
		'has no primary key: UPDATE and DELETE look for rows by all columns, on each member, which is slow without an index',
		format('ALTER TABLE %s ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY', name)
	FROM replicable t
	WHERE NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = t.oid AND i.indisvalid
		AND (i.indisprimary OR i.indisreplident))
	UNION ALL
	SELECT severity, object, problem, fix FROM needs_one_writer, writers WHERE are_several
	UNION ALL
	SELECT CASE WHEN bool_or(severity = 'warning') THEN 'warning' ELSE 'info' END, 'quorum.writers',
		'is all, but an application that relies on these needs one writer: ' || string_agg(DISTINCT subject, ', ' ORDER BY subject),
		CASE WHEN quorum._writers() IS NULL THEN 'ALTER SYSTEM SET quorum.writers = ''one'' -- and reload, before the cluster is founded'
			ELSE 'SELECT quorum.set_writers(''one'')' END
	FROM needs_one_writer, writers WHERE are_several HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'table ' || name, 'is unlogged: each change of writer empties it, as a crash does', NULL
	FROM relation, writers WHERE relkind = 'r' AND relpersistence = 'u' AND NOT are_several
	UNION ALL
	SELECT 'warning', 'index ' || name, 'is invalid on this server: queries do not use it, and it may lack rows',
		format('REINDEX INDEX %s', name)
	FROM relation r JOIN pg_index ON indexrelid = r.oid WHERE NOT indisvalid AND relkind = 'i'
	UNION ALL
	SELECT 'error', 'table ' || name, 'is partitioned by the hash of an enum, which differs from server to server',
		'-- partition it by LIST, or by the hash of another column'
	FROM relation r JOIN pg_partitioned_table p ON p.partrelid = r.oid
	WHERE partstrat = 'h' AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (partclass) AND opcintype = 'anyenum'::regtype)
	UNION ALL
	SELECT 'error', 'table ' || r.name, 'is an unlogged partition, which a crash would empty on one server alone',
		format('ALTER TABLE %s SET LOGGED', r.name)
	FROM relation r JOIN replicable t ON t.oid = pg_partition_root(r.oid) WHERE r.relkind = 'r' AND r.relpersistence = 'u'
	UNION ALL
	SELECT 'warning', 'table ' || r.name, 'is a partition of an unlogged table, so its rows are not replicated',
		'-- create the partitioned table without UNLOGGED, or this one with it'
	FROM relation r JOIN relation t ON t.oid = pg_partition_root(r.oid) WHERE r.relkind = 'r' AND r.relpersistence = 'p' AND t.relpersistence = 'u'
	UNION ALL
	SELECT 'info', 'table ' || conrelid::regclass,
		format('has exclusion constraint %I: writers on different servers can conflict although their rows do not', conname), NULL
	FROM writers, pg_constraint JOIN replicable t ON t.oid = conrelid WHERE contype = 'x' AND are_several
	UNION ALL
	SELECT 'info', coalesce('trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass, 'function ' || p.oid::regprocedure),
		'may write outside the database: that happens on one server only, and again when a conflict (40001) is retried', NULL
	FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang LEFT JOIN pg_trigger t ON t.tgfoid = p.oid AND t.tgparentid = 0
	WHERE l.lanname NOT IN ('c', 'internal') AND p.pronamespace <> 'pg_catalog'::regnamespace
		AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e')
		AND (NOT l.lanpltrusted OR coalesce(pg_get_function_sqlbody(p.oid), p.prosrc)
			~* '\m(dblink|dblink_exec|http_post|http_get|lo_export)\M|\mcopy\M[^;]*\mto\s+(program\M|'')')
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || t.tgrelid::regclass,
		format('mentions table %s, which is not replicated: a transaction cannot write both (quorum.mixed_transactions)', o.name),
		format('SELECT quorum.add_table(%L)', o.name)
	FROM pg_trigger t JOIN quorum.tables r ON r.rel = t.tgrelid JOIN trigger_word w ON w.oid = t.tgfoid
	JOIN replicable o ON lower(o.relname) = w.word
	WHERE NOT EXISTS (SELECT FROM quorum.tables WHERE rel = o.oid)
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || r.name,
		'is enabled for replicas, but does not run where rows come from the log: what it does is in the log, too',
		format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname)
	FROM pg_trigger t JOIN relation r ON r.oid = t.tgrelid WHERE NOT t.tgisinternal AND t.tgenabled IN ('A', 'R')
		AND t.tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)
	UNION ALL
	SELECT DISTINCT 'warning', 'event trigger ' || quote_ident(evtname),
		'writes at login: logins then fail on a read-only member, without a majority, and when they conflict',
		format('ALTER EVENT TRIGGER %I DISABLE -- or let it write only tables that are not replicated', evtname)
	FROM pattern, at_login WHERE body ~* writes
	UNION ALL
	SELECT 'info', 'foreign table ' || name, 'is read from its source by each server for itself', NULL
	FROM relation WHERE relkind = 'f'
	UNION ALL
	SELECT 'info', 'materialized view ' || name, 'sends all of its rows to the other servers at each REFRESH', NULL
	FROM relation WHERE relkind = 'm'
	UNION ALL
	SELECT 'warning', format('sequence %I.%I', schemaname, sequencename),
		'has used more than half of its values, and gaps between the servers'' blocks use up more',
		format('ALTER SEQUENCE %I.%I AS bigint NO MINVALUE NO MAXVALUE -- and widen the columns that store it', schemaname, sequencename)
	FROM pg_sequences WHERE NOT cycle AND abs(last_value::numeric - start_value) >
		abs(CASE WHEN increment_by > 0 THEN max_value ELSE min_value END - last_value::numeric)
	UNION ALL
	SELECT 'info', 'extension ' || string_agg(extname, ', ' ORDER BY extname),
		'has to be installed on each server; CREATE EXTENSION is run by itself', NULL
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum') HAVING count(*) > 0
	UNION ALL
	SELECT 'error', 'extension ' || extname, 'does not work in a cluster. ' || reason, format('DROP EXTENSION %I -- and use %s', extname, instead)
	FROM pg_extension JOIN quorum._unsupported_extension u ON u.name = extname
	UNION ALL
	SELECT 'error', 'table cron.job_run_details', 'is replicated, so the members that start a job at the same time conflict',
		'SELECT quorum.remove_table(''cron.job_run_details'')'
	FROM quorum.tables WHERE (schema_name, table_name) = ('cron', 'job_run_details')
	UNION ALL
	SELECT 'info', 'publication ' || quote_ident(pubname), 'exists on every server, but its subscribers'' replication slots do not', NULL
	FROM pg_publication
	UNION ALL
	SELECT 'warning', 'subscription ' || quote_ident(subname), 'stays on this server, and stops when this server does', NULL
	FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()
	UNION ALL
	SELECT 'error', 'subscription ' || quote_ident(subname), 'uses two_phase, which is not supported for replicated tables',
		'-- create it again without that option'
	FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() AND subtwophasestate <> 'd'
	UNION ALL
	SELECT 'info', 'database ' || quote_ident(datname), 'is not replicated: without quorum.databases = all, only one database of a server is', NULL
	FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database()) AND NOT quorum._wants_all_databases()
	UNION ALL
	SELECT 'info', 'roles', 'are copied to a joining server with their passwords, unless it has one of the same name; pg_hba.conf is not copied', NULL
	FROM pg_roles WHERE rolcanlogin AND NOT rolsuper AND rolname <> 'quorum_member' HAVING count(*) > 0
	UNION ALL
	SELECT 'warning', 'role ' || member::regrole, 'can add a server to the cluster, and thereby gain a superuser''s access',
		format('REVOKE quorum_admin FROM %s', member::regrole)
	FROM pg_auth_members JOIN pg_roles r ON r.oid = member WHERE roleid = 'quorum_admin'::regrole AND NOT rolsuper
$$;

-- The background workers that this server needs so that none has to wait, with its present work.
CREATE FUNCTION quorum._workers_needed(OUT purpose text, OUT workers bigint) RETURNS SETOF record
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT * FROM (VALUES
		('the permanent ones of pg_quorum', 4 + (current_setting('quorum.http_address') <> '')::int::bigint),
		('applying or copying in parallel',
			greatest(current_setting('quorum.max_parallel_apply_workers')::int, current_setting('quorum.copy_workers')::int)),
		('appointing the writer', (coalesce(quorum._writers(), current_setting('quorum.writers')) = 'one')::int),
		('index jobs', 1),
		('applying in the further databases', (SELECT count(*) FROM pg_database WHERE quorum._wants_all_databases()
			AND datname NOT IN ('template0', current_setting('quorum.database')) AND datconnlimit <> -2)),
		('visiting them', 2 * quorum._wants_all_databases()::int),
		('merging', EXISTS (SELECT FROM quorum.tables WHERE is_asynchronous)::int),
		('feeds', EXISTS (SELECT FROM quorum.feeds)::int),
		('sagas', least((SELECT count(DISTINCT owner) FROM quorum.saga WHERE state IN ('running', 'compensating')), 8)),
		('logical replication', (current_setting('max_logical_replication_workers') <> '0')::int +
			(SELECT count(*) FROM pg_subscription WHERE subenabled)),
		('other extensions', (SELECT count(*) FROM pg_stat_activity WHERE backend_type !~ '^(pg_quorum|logical replication|autovacuum|wal|parallel worker$)'
			AND backend_type <> ALL ('{client backend,background writer,checkpointer,archiver,startup,io worker,slotsync worker}')))
	) w(purpose, workers) WHERE w.workers > 0;
END
$$;

CREATE FUNCTION quorum._check_settings() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH address AS (
		SELECT current_setting('quorum.address') ~ '^(127\.|localhost:|\[::1\])' AS is_loopback
	)
	SELECT 'error', 'shared_preload_libraries', 'lacks pg_quorum: only its data types work',
		'-- add pg_quorum to shared_preload_libraries, and restart'
	FROM pg_settings WHERE name = 'quorum.database' AND context <> 'postmaster'
	UNION ALL
	SELECT 'error', 'quorum.database', format('is %L: this database does not take part, unless quorum.databases is all', current_setting('quorum.database')),
		format('ALTER SYSTEM SET quorum.database = %L -- and restart', current_database())
	WHERE current_setting('quorum.database') <> current_database() AND NOT quorum._wants_all_databases()
	UNION ALL
	SELECT 'warning', 'quorum.address', 'is a loopback address: only servers on this machine can join',
		'ALTER SYSTEM SET quorum.address = ''HOST:7432'' -- and restart'
	FROM address WHERE is_loopback
	UNION ALL
	SELECT 'error', 'listen_addresses', 'other machines do not reach this server, and cannot join through it',
		'ALTER SYSTEM SET listen_addresses = ''*'' -- and restart'
	FROM address WHERE NOT is_loopback AND NOT EXISTS (
		SELECT FROM unnest(string_to_array(current_setting('listen_addresses'), ',')) a
		WHERE trim(a) !~ '^(127\.|localhost$|::1$|$)')
	UNION ALL
	SELECT 'warning', 'quorum.ssl', 'is off: rows cross the network in clear',
		'ALTER SYSTEM SET quorum.ssl = ''require'' -- on all members, but only once each has a certificate and the CA''s file'
	FROM address WHERE NOT is_loopback AND current_setting('quorum.ssl') = 'off'
	UNION ALL
	SELECT 'error', name, 'is 0: members keep their progress in a replication origin', format('ALTER SYSTEM SET %s = 10 -- and restart', name)
	FROM pg_settings WHERE setting = '0' AND name = CASE
		WHEN current_setting('server_version_num')::int >= 180000 THEN 'max_active_replication_origins' ELSE 'max_replication_slots' END
	UNION ALL
	SELECT 'warning', 'max_prepared_transactions', 'is set, but PREPARE TRANSACTION is refused after a write to a replicated table', NULL
	WHERE current_setting('max_prepared_transactions') <> '0' AND NOT quorum._version_at_least('1.1')
	UNION ALL
	SELECT 'warning', 'default_transaction_isolation', 'is serializable, which prevents write skew only among the sessions of one server',
		CASE WHEN quorum._version_at_least('1.1') THEN '-- set quorum.serializable to cluster' ELSE '-- update all members to version 1.1' END
	WHERE (current_setting('default_transaction_isolation') = 'serializable'
			OR EXISTS (SELECT FROM pg_db_role_setting WHERE 'default_transaction_isolation=serializable' = ANY (setconfig)))
		AND (current_setting('quorum.serializable') = 'local' OR NOT quorum._version_at_least('1.1')) AND quorum._writers() IS DISTINCT FROM 'one'
	UNION ALL
	SELECT 'warning', 'max_worker_processes',
		format('is %s, but %s are needed (%s); parallel queries take further ones', current_setting('max_worker_processes'), sum(workers),
			string_agg(purpose || ': ' || workers, ', ')),
		format('ALTER SYSTEM SET max_worker_processes = %s -- and restart', greatest(sum(workers), 16))
	FROM quorum._workers_needed() HAVING sum(workers) > current_setting('max_worker_processes')::int
$$;

-- A server that waits for its peers refuses schema statements unless they are meant for it alone.
-- The fix asks again when it runs, since on a member it has to be replicated.
CREATE FUNCTION quorum._fix_for_this_server(fix text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN fix !~ '^(ALTER (?!SYSTEM )|DROP |CREATE )' OR current_setting('quorum.peers') = ''
			OR NOT EXISTS (SELECT FROM pg_settings WHERE name = 'quorum.peers' AND context = 'postmaster')
		THEN fix
		WHEN (SELECT cluster_id IS NULL FROM quorum._status())
		THEN 'BEGIN; SELECT set_config(''quorum.replicate_ddl'', ''off'', true) FROM quorum.status '
			'WHERE cluster_id IS NULL; ' || regexp_replace(fix, '( -- [^"]*)?$', '; COMMIT\1')
		ELSE fix END
$$;

CREATE FUNCTION quorum.check_database() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET quorum.allow_stale_state = on SET jit = off AS $$
#variable_conflict use_column
BEGIN
	-- If the library is not preloaded, any of its functions loads it, which defines the settings that are read below.
	PERFORM quorum.id_node(0);
	RETURN QUERY SELECT severity, object, problem, quorum._fix_for_this_server(fix)
		FROM (SELECT * FROM quorum._check_settings() UNION ALL SELECT * FROM quorum._check_tables()
			UNION ALL SELECT * FROM quorum._check_type_oids()) found
		ORDER BY array_position('{error,warning,info}', found.severity), found.object;
	-- superusers only, unless granted
	IF has_function_privilege('pg_hba_file_rules()', 'EXECUTE') AND current_setting('quorum.address') !~ '^(127\.|localhost:|\[::1\])' THEN
		RETURN QUERY SELECT 'error', 'pg_hba.conf', 'does not let other members in, who log in as quorum_member',
			'-- add "host all quorum_member samenet scram-sha-256", then SELECT pg_reload_conf()'
		WHERE NOT EXISTS (SELECT FROM pg_hba_file_rules() r WHERE r.type LIKE 'host%' AND r.auth_method <> 'reject'
			AND r.address !~ '^(127\.|::1|localhost|samehost)' AND r.user_name && '{all,quorum_member}'
			AND r.database && ARRAY['all', current_database()::text]);
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.check_database() IS
	'what prevents replicating this database or will surprise, and how to fix it; severity is error, warning or info';

REVOKE ALL ON FUNCTION quorum.check_database(), quorum._check_tables(), quorum._check_settings() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.check_database(), quorum._check_tables(), quorum._check_settings() TO quorum_admin;
-- The repairs of all members, the same on each: only log entries change this table. At most one row
-- has the outcome 'running', and its member has "the turn". If two members were repaired at once,
-- one could copy from the other, or too few could be left to serve.
CREATE TABLE quorum._repair (
	id bigint PRIMARY KEY,
	node_id bigint NOT NULL,
	node_name text NOT NULL,
	method text NOT NULL,
	table_id integer,
	table_name text,
	cause text NOT NULL,
	source text NOT NULL,
	requested boolean NOT NULL,
	started timestamptz NOT NULL,	-- with node_id, this identifies a repair before it has an id
	ended timestamptz,
	outcome text NOT NULL,
	detail text,
	database oid NOT NULL			-- the number of the table's database; 0 for a rebuild
);
REVOKE ALL ON quorum._repair FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._repair', '1.3');

-- This member's current or last repair, by which it goes on after a crash. Server-local.
CREATE TABLE quorum._own_repair (
	LIKE quorum._repair,
	trusts_source boolean NOT NULL,	-- an administrator has named the source
	attempts integer NOT NULL,		-- to save the source's copy
	is_loading boolean NOT NULL,	-- the copy is saved, and only a rebuild can complete the tables
	is_reported boolean NOT NULL	-- the log has the outcome
);
CREATE UNIQUE INDEX _own_repair_single ON quorum._own_repair ((true));
REVOKE ALL ON quorum._own_repair FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._own_repair');

-- quorum._repair, completed by what the log cannot say. A member that is being rebuilt applies no
-- entry, so the row of its own rebuild comes from quorum._own_repair. If a member cannot load the
-- copy that it has saved, only its status reports say so; that is the column "failure".
CREATE VIEW quorum._known_repair AS
SELECT r.*, CASE WHEN outcome = 'running' AND method = 'rebuild' THEN (
		SELECT 'cannot load the copy that it has saved: ' || substring(stopped_reason, '^table sync failed: (.*)')
		FROM quorum._members() m WHERE m.node_id = r.node_id AND reachable) END AS failure
FROM (
	TABLE quorum._repair
	UNION ALL
	SELECT NULL, node_id, node_name, method, table_id, table_name, cause, source, requested, started, ended, outcome, detail, database
	FROM quorum._own_repair
	WHERE outcome = 'running' AND method = 'rebuild' AND (node_id, started) NOT IN (SELECT node_id, started FROM quorum._repair)
) r;
REVOKE ALL ON quorum._known_repair FROM PUBLIC;

CREATE VIEW quorum.repairs AS
SELECT id, node_name, method, table_name, cause, source, requested, started, ended, outcome,
	coalesce('it ' || rtrim(failure, '.') || '. Remove the cause on that member, which keeps trying', detail) AS detail,
	(SELECT datname FROM pg_database
		WHERE method = 'table' AND CASE database WHEN 0 THEN datname = current_database() ELSE oid = database END) AS database_name
FROM quorum._known_repair;
GRANT SELECT ON quorum.repairs TO PUBLIC;
COMMENT ON VIEW quorum.repairs IS
	'the last 1,000 rebuilds and automatic repairs of tables, of all members; each is evidence of a fault';
COMMENT ON COLUMN quorum.repairs.id IS 'number of the repair, ascending; NULL on a member during its own rebuild';
COMMENT ON COLUMN quorum.repairs.node_name IS 'the member that was repaired';
COMMENT ON COLUMN quorum.repairs.method IS 'table: the rows of one table were copied. rebuild: the schema and all rows were';
COMMENT ON COLUMN quorum.repairs.table_name IS 'that table; NULL for a rebuild';
COMMENT ON COLUMN quorum.repairs.cause IS 'what was wrong with the member';
COMMENT ON COLUMN quorum.repairs.source IS 'the member that was copied from';
COMMENT ON COLUMN quorum.repairs.requested IS 'whether an administrator has called rebuild()';
COMMENT ON COLUMN quorum.repairs.started IS 'when the repair began';
COMMENT ON COLUMN quorum.repairs.ended IS 'when it ended; NULL while it is running';
COMMENT ON COLUMN quorum.repairs.outcome IS
	'running, repaired, failed (nothing was changed), or ineffective (the member was rebuilt, and still differs)';
COMMENT ON COLUMN quorum.repairs.detail IS 'what was changed, or why the repair failed or does not get on';
COMMENT ON COLUMN quorum.repairs.database_name IS 'the database of that table; NULL for a rebuild, or if the database is gone';

-- The first value of a query on that member. NULL stands for this one, in a transaction of its own.
CREATE FUNCTION quorum._ask_member(node_name text, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_ask_member' LANGUAGE C VOLATILE PARALLEL UNSAFE;

--
-- The turn, and the history
--

-- A command of the log: records the beginning or the end of a repair. The order of the log decides
-- who gets the turn: if another repair is running, a beginning is ignored, on all members alike.
-- `replaced` is the id of a repair whose turn may be taken over, or 0. The same command may come
-- twice, after a crash of its sender.
CREATE FUNCTION quorum._note_repair(repair json, replaced bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
BEGIN
	UPDATE quorum._repair SET outcome = 'failed', ended = r.started,
		detail = format('member "%s" has taken over its turn', r.node_name)
	WHERE id = replaced AND outcome = 'running';
	-- The end of a known repair.
	UPDATE quorum._repair SET (source, ended, outcome, detail) = (r.source, r.ended, r.outcome, r.detail)
	WHERE (node_id, started) = (r.node_id, r.started) AND r.outcome <> 'running';
	-- A new repair. One that has ended already, as after a rebuild without the turn, is only history.
	IF NOT EXISTS (SELECT FROM quorum._repair
		WHERE (node_id, started) = (r.node_id, r.started) OR (outcome = 'running' AND r.outcome = 'running'))
	THEN
		r.id := (SELECT coalesce(max(id), 0) + 1 FROM quorum._repair);
		INSERT INTO quorum._repair SELECT r.*;
		DELETE FROM quorum._repair WHERE id <= r.id - 1000 AND outcome <> 'running';
	END IF;
END
$$;

-- Puts that command into the log, and waits until this member has applied it.
CREATE FUNCTION quorum._submit_repair(repair json, replaced bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_submit_repair' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The name of the member for whose repair member `node` has to wait, or NULL. A member that cannot
-- be reached loses the turn if it was repairing a table. If it was being rebuilt, it may have no
-- tables now, and a second rebuild would leave the cluster with even fewer copies. So it keeps the
-- turn, unless an administrator has requested the new repair.
CREATE FUNCTION quorum._turn_holder(node bigint, is_requested boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.node_name FROM quorum._repair r JOIN quorum._members() m USING (node_id)
	WHERE outcome = 'running' AND node_id <> node AND (reachable OR (method = 'rebuild' AND NOT is_requested))
$$;

-- Takes the turn for a repair, or raises an error whose wording tablesync_note_failed_repair()
-- knows. It runs on the source, since the member that asks may be unable to apply the log.
--
-- Without a majority no entry commits, so no turn can be had. is_urgent says to go on without one,
-- because the member that asks may be the one that the majority lacks.
CREATE FUNCTION quorum._take_turn(repair json, is_urgent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._repair := json_populate_record(NULL::quorum._repair, repair);
	running bigint := (SELECT id FROM quorum._repair WHERE outcome = 'running' AND (node_id, started) <> (r.node_id, r.started));
BEGIN
	IF is_urgent AND NOT (SELECT has_quorum FROM quorum._status()) THEN
		RETURN;
	END IF;
	IF quorum._turn_holder(r.node_id, r.requested) IS NULL THEN
		PERFORM quorum._submit_repair(repair, coalesce(running, 0));
	END IF;
	-- Another member's entry may have come just before ours, so only the table shows who has won.
	IF NOT EXISTS (SELECT FROM quorum._repair WHERE (node_id, started, outcome) = (r.node_id, r.started, 'running')) THEN
		RAISE object_in_use USING MESSAGE = 'another member has the turn to be repaired';
	END IF;
END
$$;

-- Notes a new repair of this member. Returns false if the last one is not over.
CREATE FUNCTION quorum._begin_repair(method text, table_id integer, table_name text, cause text, source text,
	requested boolean, trusts_source boolean, database oid DEFAULT 0) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	DELETE FROM quorum._own_repair WHERE is_reported;
	INSERT INTO quorum._own_repair
	SELECT 0, s.node_id, s.node_name, method, table_id, table_name, cause, source, requested, clock_timestamp(),
		NULL, 'running', NULL, database, trusts_source, 0, false, false
	FROM quorum._status() s ON CONFLICT DO NOTHING;
	IF FOUND THEN
		RAISE LOG 'pg_quorum: this member is % from member "%": %',
			coalesce('repairing table ' || table_name, 'being rebuilt'), source, cause;
	END IF;
	RETURN FOUND;
END
$$;

-- Notes the outcome of this member's running repair. The detail that a rebuild has collected says
-- what it has changed, so a failure, which has changed nothing, drops it.
CREATE FUNCTION quorum._end_repair(result text, more text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	UPDATE quorum._own_repair SET outcome = result, ended = clock_timestamp(), is_loading = false,
		detail = nullif(concat_ws('; ', CASE WHEN result <> 'failed' THEN detail END, more), '')
	WHERE outcome = 'running' RETURNING * INTO r;
	IF FOUND THEN
		RAISE LOG 'pg_quorum: the % %', coalesce('repair of table ' || r.table_name, 'rebuild of this member'),
			concat_ws(': ', CASE result WHEN 'repaired' THEN 'is complete' WHEN 'failed' THEN 'has failed' ELSE 'was ineffective' END, r.detail);
	END IF;
END
$$;

-- Puts the outcome into the log, which frees the turn. The sender has to wait until it has applied
-- that entry, and this member may have stopped applying, or have a backlog. So another member sends
-- it if there is one.
CREATE FUNCTION quorum._report_repair() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair;
BEGIN
	SELECT * INTO r FROM quorum._own_repair WHERE outcome <> 'running' AND NOT is_reported;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	PERFORM quorum._ask_member((
			SELECT node_name FROM quorum.members
			WHERE node_id <> r.node_id AND reachable AND stopped_index IS NULL AND kind <> 'witness'
			ORDER BY applied_index DESC NULLS LAST LIMIT 1),
		format('SELECT quorum._submit_repair(%L, 0)', to_json(r)));
	UPDATE quorum._own_repair SET is_reported = true WHERE started = r.started;
END
$$;

--
-- Choosing a source
--

-- What _own_flaw() finds in this database.
CREATE FUNCTION quorum._local_flaw(of_table integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._own_schema_differences()) THEN 'has a schema that differs'
		WHEN EXISTS (SELECT FROM quorum.differences d WHERE node_id = s.node_id
			AND (of_table IS NULL OR rel = (SELECT relid FROM quorum.replicated_table WHERE table_id = of_table))) THEN 'has rows that differ'
		WHEN EXISTS (SELECT FROM quorum._unverified WHERE table_id = coalesce(of_table, table_id)) THEN 'has rows that are still to be compared'
		END
	FROM quorum._status() s
$$;

-- Why this member is no good source for that table of that database, or, if of_table is NULL, for
-- all databases. NULL if it knows of no reason. The member that looks for a source calls this on each
-- candidate, at home.
CREATE FUNCTION quorum._own_flaw(of_table integer, of_database oid DEFAULT 0) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN EXISTS (SELECT FROM quorum._members() WHERE node_id = s.node_id AND stopped_index IS NOT NULL) THEN 'has stopped applying the log'
		WHEN EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
			OR EXISTS (TABLE quorum._catch_up) THEN 'is copying tables itself'
		ELSE (
			SELECT flaw || quorum._in_database(database) FROM (
				SELECT of_database
				UNION ALL SELECT database FROM quorum._surveyed WHERE of_table IS NULL AND (is_damaged OR has_unverified)
			) d(database), quorum._ask_database(database, format('SELECT quorum._local_flaw(%L)', of_table)) flaw
			WHERE flaw IS NOT NULL LIMIT 1)
		END
	FROM quorum._status() s
$$;

-- The candidates whose rows in this database another member confirms, in their order. `target` is the member
-- to be repaired. A candidate may have damage that no comparison has found yet. If the target
-- copied that, two members would agree on the bad rows, and outvote the good ones. So we compare
-- the rows first:
--
--	- For the repair of one table, a member other than the target must have the candidate's rows.
--	- For a rebuild, any member may confirm a table, the target too. A table that none confirms
--	  counts against the candidate only if a third member has answered, and so has other rows.
--
-- The comparison sorts each table's keys, which the temp_file_limit of clients' sessions must not
-- prevent.
CREATE FUNCTION quorum._confirmed_here(candidates text[], target text, of_table integer) RETURNS text[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	WITH compared AS MATERIALIZED (
		SELECT v.* FROM (
			SELECT relid FROM quorum.replicated_table WHERE table_id = of_table AND relid IS NOT NULL
			UNION ALL SELECT NULL WHERE of_table IS NULL) t, quorum.verify(relid) v
		WHERE digest IS NOT NULL OR of_table IS NOT NULL
	)
	SELECT array_agg(name ORDER BY place) FROM unnest(candidates) WITH ORDINALITY c(name, place)
	WHERE NOT EXISTS (
		SELECT FROM compared own LEFT JOIN compared other ON other.table_name = own.table_name AND other.node_name <> name
		WHERE own.node_name = name GROUP BY own.table_name
		HAVING bool_or(other.digest = own.digest AND (of_table IS NULL OR other.node_name <> target)) IS NOT TRUE
			AND (of_table IS NOT NULL OR bool_or(other.node_name <> target)))
$$;

-- The first candidate that is confirmed in the table's database, or for a rebuild in all. NULL if there is none.
CREATE FUNCTION quorum._confirmed_source(candidates text[], target text, of_table integer, of_database oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	number oid;
BEGIN
	-- A database whose survey has no inventory is new, and has yet to get the extension.
	FOREACH number IN ARRAY of_database || ARRAY(SELECT quorum._further_databases() WHERE of_table IS NULL
		EXCEPT SELECT database FROM quorum._surveyed WHERE inventory IS NULL AND NOT has_failed)
	LOOP
		candidates := quorum._ask_database(number, format('SELECT quorum._confirmed_here(%L, %L, %L)', candidates, target, of_table))::text[];
		EXIT WHEN candidates IS NULL;
	END LOOP;
	RETURN candidates[1];
END
$$;

-- The members from which this one could be repaired, best first, and what is wrong with the others.
-- A data member is preferred, and then one that does not lead, since the leader has enough to do.
-- With `named`, only that member is considered, and the administrator vouches for its rows and
-- schema.
CREATE FUNCTION quorum._repair_sources(of_table integer, named text, of_database oid DEFAULT 0, OUT sound text[], OUT flaws text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	m record;
	flaw text;
BEGIN
	sound := '{}';
	FOR m IN
		SELECT o.*, r.server_version FROM quorum.members o LEFT JOIN quorum._reports() r USING (node_id)
		WHERE o.node_id <> (SELECT node_id FROM quorum._status()) AND kind <> 'witness' AND node_name = coalesce(named, node_name)
		ORDER BY kind <> 'data', role = 'leader', applied_index DESC NULLS LAST, o.node_id
	LOOP
		BEGIN
			flaw := CASE WHEN NOT m.reachable THEN 'cannot be reached'
				WHEN m.stopped_index IS NOT NULL THEN 'has stopped applying the log'
				WHEN m.kind = 'data' AND NOT m.is_voter THEN 'is joining'
				WHEN of_table IS NULL AND m.server_version / 10000 > current_setting('server_version_num')::integer / 10000
					THEN 'runs a newer PostgreSQL, whose schema pg_dump cannot read here'
				WHEN named IS NULL THEN quorum._ask_member(m.node_name, format('SELECT quorum._own_flaw(%L, %L)', of_table, of_database)) END;
		EXCEPTION WHEN connection_exception OR admin_shutdown OR crash_shutdown OR cannot_connect_now OR too_many_connections THEN
			flaw := 'does not answer on its SQL port';
		END;
		IF flaw IS NULL THEN
			sound := sound || m.node_name;
		ELSE
			flaws := concat_ws(', ', flaws, format('"%s" %s', m.node_name, flaw));
		END IF;
	END LOOP;
	flaws := coalesce(flaws, 'there is no other member with tables');
END
$$;

-- The one writer is never repaired, so it first makes the source the writer. We ask the source who
-- writes, because a member that has stopped applying does not learn that it has been replaced.
CREATE FUNCTION quorum._cease_writing(source text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
BEGIN
	IF quorum._ask_member(source, 'SELECT node_id FROM quorum._writer')::bigint IS DISTINCT FROM me THEN
		RETURN;
	END IF;
	RAISE LOG 'pg_quorum: this member hands over to member "%" as the writer, in order to be repaired', source;
	PERFORM quorum.move_writer(source);
EXCEPTION WHEN OTHERS THEN
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('this member is the writer, and could not hand over to "%s": %s', source, SQLERRM),
		HINT = 'Make another member the writer with quorum.move_writer() first.';
END
$$;

--
-- Repairs without a person
--

-- What is wrong with this member in this database. table_id is set where a copy of that table would
-- do.
--
--	stop	it has stopped applying; the arguments describe the error
--	schema	its schema differs
--	mark	a comparison has found that its rows of a table differ
--
-- A member that has stopped applying has no other finding, since what it knows of the rest is out
-- of date.
--
-- A busy member asks every second, and planning takes much longer than running, so the plan is kept.
CREATE FUNCTION quorum._local_findings(stop_reason text, stop_schema text, stop_table text,
	OUT kind text, OUT table_id integer, OUT table_name text, OUT cause text, OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	WITH plain AS (SELECT * FROM quorum.replicated_table WHERE NOT asynchronous)
	SELECT 'stop', p.table_id, p.relid::regclass::text, stop_reason, stop_table <> ''
	FROM (SELECT (SELECT coalesce(pg_partition_root(c.oid), c.oid) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE (nspname, relname) = (stop_schema, stop_table))::oid) t(relid) LEFT JOIN plain p USING (relid)
	WHERE stop_reason <> ''
	UNION ALL
	SELECT 'schema', NULL, NULL, 'its schema differs' || coalesce(' since entry ' || min(log_index), '') || ': ' ||
		array_to_string((array_agg(object || ' ' || problem ORDER BY object))[:3], ', ') ||
		CASE WHEN count(*) > 3 THEN format(', and %s more', count(*) - 3) ELSE '' END, false
	FROM quorum._own_schema_differences() HAVING count(*) > 0 AND stop_reason = ''
	UNION ALL
	-- A mark that has come with a copy may be outdated; _verify_copies() renews or clears it.
	SELECT 'mark', p.table_id, p.relid::regclass::text,
		format('its rows of %s differed at entry %s', d.rel, d.log_index) || CASE WHEN d.skipped IS NOT NULL THEN ', which was skipped' ELSE '' END, true
	FROM quorum.differences d JOIN quorum._status() s USING (node_id) LEFT JOIN plain p ON p.relid = d.rel
	WHERE stop_reason = '' AND NOT EXISTS (SELECT FROM quorum._unverified u WHERE u.table_id = coalesce(p.table_id, u.table_id));
END
$$;

-- The same for all databases, gravest first. Of many marked tables we return those whose last repair
-- is longest ago, so that a few that cannot be repaired do not hide the others. A survey only says
-- where to look: if its findings were out of date, a repair that has worked would seem to have failed.
CREATE FUNCTION quorum._findings(stop_reason text, stop_schema text, stop_table text, stop_database oid,
	OUT database oid, OUT kind text, OUT table_id integer, OUT table_name text, OUT cause text, OUT is_of_rows boolean) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET plan_cache_mode = force_generic_plan SET jit = off AS $$
#variable_conflict use_column
DECLARE
	stop_is_further boolean := stop_database <> 0 AND stop_table <> '';
BEGIN
	RETURN QUERY
	SELECT * FROM (
		SELECT 0::oid AS database, * FROM quorum._local_findings(stop_reason, stop_schema, stop_table) WHERE NOT stop_is_further
		UNION ALL
		SELECT CASE WHEN table_id IS NULL THEN 0 ELSE database END, kind, table_id, table_name,
			cause || CASE kind WHEN 'stop' THEN '' ELSE quorum._in_database(database) END, is_of_rows
		FROM (
			SELECT stop_database WHERE stop_is_further
			UNION ALL SELECT database FROM quorum._surveyed WHERE is_damaged AND stop_reason = ''
		) d(database), json_to_recordset(quorum._visit(database,
			format('SELECT json_agg(f) FROM quorum._local_findings(%L, %L, %L) f', stop_reason, stop_schema, stop_table))::json)
			f(kind text, table_id integer, table_name text, cause text, is_of_rows boolean)
	) f
	ORDER BY kind = 'mark', (SELECT max(id) FROM quorum._repair r JOIN quorum._status() USING (node_id)
		WHERE (r.database, r.table_id) = (f.database, f.table_id)) NULLS FIRST, cause
	LIMIT 6;
END
$$;

-- Why that member has had enough repairs of this kind, or NULL. A fault that keeps coming back
-- needs a person, and each copy is a load on the cluster.
CREATE FUNCTION quorum._repair_limit(node bigint, of_table integer, new_cause text, since timestamptz, of_database oid) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN bool_or(outcome = 'ineffective' AND cause = new_cause) THEN 'a rebuild has not removed this difference'
		WHEN of_table IS NULL AND bool_or(outcome IN ('repaired', 'ineffective') AND started > since)
			THEN 'it has been rebuilt once already within quorum.auto_repair_interval'
		WHEN count(*) FILTER (WHERE started > since) >= 3 THEN
			format('it has had three %s within quorum.auto_repair_interval', coalesce('repairs of table ' || max(table_name), 'attempts at a rebuild')) ||
			coalesce(', and the last has failed: ' || (array_agg(CASE outcome WHEN 'failed' THEN detail END ORDER BY id DESC))[1], '') END
	FROM quorum._repair WHERE node_id = node AND table_id IS NOT DISTINCT FROM of_table AND database = of_database AND NOT requested
$$;

-- True if a copy of the table has been tried for this very cause. Either the cause has come back
-- after a successful copy, or the copy has failed because the table's definition differs. Another
-- copy would fare no better.
CREATE FUNCTION quorum._needs_rebuild(node bigint, old_cause text) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum._repair WHERE (node_id, method, cause) = (node, 'table', old_cause)
		AND (outcome = 'repaired' OR detail ~ 'is defined differently|the schema of this server|is missing on this member|only a rebuild'))
$$;

-- Begins the repair for one finding and returns NULL, or returns the obstacle. may_rebuild says
-- that the finding has lasted for quorum.auto_repair_delay; until then the result is '' where only
-- a rebuild would do. The cheap checks come first, since the last one reads all rows on all
-- members.
CREATE FUNCTION quorum._try_repair(table_id integer, table_name text, cause text, is_of_rows boolean, may_rebuild boolean,
	database oid DEFAULT 0) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	sources record;
	source text;
	obstacle text;
BEGIN
	IF table_id IS NULL AND NOT may_rebuild THEN
		RETURN '';
	END IF;
	sources := quorum._repair_sources(table_id, NULL, database);
	source := sources.sound[1];
	IF source IS NULL THEN
		RETURN 'no other member is sound: ' || sources.flaws;
	ELSIF table_id IS NOT NULL AND quorum._ask_member(source, format('SELECT quorum._needs_rebuild(%s, %L)', me.node_id, cause))::boolean THEN
		RETURN quorum._try_repair(NULL, NULL, cause, is_of_rows, may_rebuild);
	-- With one other member, a difference does not show which of the two has the right rows.
	ELSIF is_of_rows AND cardinality(sources.sound) < 2 THEN
		RETURN format('no second member confirms that "%s" has the right rows', source) ||
			CASE WHEN sources.flaws ^@ '"' THEN ': ' || sources.flaws ELSE '' END;
	END IF;

	-- The history is read on the source, since ours is out of date if we have stopped applying.
	obstacle := quorum._ask_member(source, format($q$SELECT coalesce(quorum._repair_limit(%1$s, %2$L, %3$L, %4$L, %5$L),
			'it waits for the repair of member "' || quorum._turn_holder(%1$s, false) || '"')$q$,
		me.node_id, table_id, cause, to_json(clock_timestamp() - current_setting('quorum.auto_repair_interval')::interval) #>> '{}', database));
	-- Only an administrator may decide to give up what exists on this server alone.
	IF obstacle IS NULL AND table_id IS NULL THEN
		obstacle := 'a rebuild would lose ' || quorum._rebuild_losses(quorum._ask_member(source, 'SELECT quorum._schema_listing()')::json);
	END IF;
	IF obstacle IS NOT NULL THEN
		RETURN obstacle;
	END IF;

	IF cardinality(sources.sound) > 1 THEN
		source := quorum._ask_member(source, format('SELECT quorum._confirmed_source(%L, %L, %L, %L)', sources.sound, me.node_name, table_id, database));
	END IF;
	IF source IS NULL THEN
		RETURN format('no two other members agree on the rows of %s', coalesce(table_name, 'all tables'));
	END IF;
	PERFORM quorum._cease_writing(source);
	PERFORM quorum._begin_repair(CASE WHEN table_id IS NULL THEN 'rebuild' ELSE 'table' END, table_id, table_name, cause, source, false, false, database);
	RETURN NULL;
END
$$;

-- In the table's database. Returns what was changed.
CREATE FUNCTION quorum._resync_by_number(of_table integer, source text, target text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	SELECT quorum.resync_table((SELECT relid FROM quorum.replicated_table WHERE table_id = of_table), source, target);
	SELECT message FROM quorum.resync_state WHERE table_id = of_table AND good;
$$;

-- Carries out the repair of a table that _try_repair() has begun.
CREATE FUNCTION quorum._repair_table() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair := (SELECT o FROM quorum._own_repair o);
BEGIN
	PERFORM quorum._ask_member(r.source, format('SELECT quorum._take_turn(%L, false)', to_json(r)));
	PERFORM quorum._end_repair('repaired',
		quorum._ask_database(r.database, format('SELECT quorum._resync_by_number(%s, %L, %L)', r.table_id, r.source, r.node_name)));
END
$$;

--
-- For administrators
--

-- Has the apply worker look for a rebuild in quorum._own_repair.
CREATE FUNCTION quorum._wake_rebuild() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_wake_rebuild' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- Does any member know that the cluster's version is 1.3 or later? One that has stopped applying may not.
CREATE FUNCTION quorum._version_allows_repairs() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_version_allows_repairs' LANGUAGE C VOLATILE PARALLEL RESTRICTED;

-- The apply worker does the rebuild, once it finds a row in quorum._own_repair. That row must
-- commit while the caller's transaction is still open, and we must see its changes at any isolation
-- level. So this function writes and reads the row over a second connection to this server:
-- _ask_member(NULL, ...).
CREATE FUNCTION quorum.rebuild(source text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT m FROM quorum.members m JOIN quorum._status() s USING (node_id) WHERE s.role NOT IN ('stopped', 'fenced', 'removed', 'standby'));
	sources record;
	holder text;
	r quorum._own_repair;
BEGIN
	IF me IS NULL OR current_database() <> current_setting('quorum.database') THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'only a member of a cluster can be rebuilt, in its database quorum.database',
			HINT = 'See quorum.status. A server that takes no part has to join again.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	PERFORM quorum.require_version('1.3') WHERE NOT quorum._version_allows_repairs();
	IF source IS NOT NULL AND source NOT IN (SELECT node_name FROM quorum.members WHERE kind <> 'witness') THEN
		RAISE undefined_object USING MESSAGE = format('there is no member named "%s" that has tables', source);
	ELSIF source = me.node_name THEN
		RAISE invalid_parameter_value USING MESSAGE = format('member "%s" cannot be its own source', source);
	END IF;

	-- An earlier repair must have been reported before another can begin. If a rebuild is running
	-- already, we only wait for it.
	r := quorum._ask_member(NULL, 'SELECT quorum._report_repair(); SELECT o FROM quorum._own_repair o')::quorum._own_repair;
	IF (r.method, r.outcome) IS DISTINCT FROM ('rebuild', 'running') THEN
		sources := quorum._repair_sources(NULL, source);
		IF sources.sound = '{}' THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'there is no sound member to rebuild this one from',
				DETAIL = format('Of the others, %s.', sources.flaws),
				HINT = 'To take a member whose rows or schema are in doubt, name it: quorum.rebuild(source => ...).';
		END IF;
		holder := quorum._ask_member(sources.sound[1], format('SELECT quorum._turn_holder(%s, true)', me.node_id));
		IF holder IS NULL THEN
			PERFORM quorum._cease_writing(sources.sound[1]);
		END IF;
		IF holder IS NOT NULL OR NOT quorum._ask_member(NULL, format($q$SELECT quorum._begin_repair('rebuild', NULL, NULL, %L, %L, true, %L)$q$,
			format('role %I has called quorum.rebuild()', session_user), sources.sound[1], source IS NOT NULL))::boolean
		THEN
			RAISE object_in_use USING MESSAGE = format('member "%s" is being repaired', coalesce(holder, me.node_name)),
				HINT = 'Try again when quorum.repairs shows that it has ended.';
		END IF;
	END IF;

	PERFORM quorum._wake_rebuild();
	LOOP
		r := quorum._ask_member(NULL, 'SELECT o FROM quorum._own_repair o')::quorum._own_repair;
		EXIT WHEN r.outcome IS DISTINCT FROM 'running';
		-- From this point on the rebuild is retried forever, and the caller should not wait for
		-- that.
		IF r.is_loading AND 'sync failed' = ANY (quorum._causes(0)) THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'this member could not load the copy that it has saved',
				DETAIL = (SELECT detail FROM quorum._status()), HINT = 'It keeps trying in the background. Remove the cause.';
		END IF;
		PERFORM pg_sleep(0.1);
	END LOOP;
	-- The row is deleted if the rebuild did not get the turn.
	IF r.outcome IS NULL OR r.outcome = 'failed' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this member could not be rebuilt, and is unchanged',
			DETAIL = coalesce(r.detail, 'Another member has the turn to be repaired.');
	ELSIF r.detail IS NOT NULL THEN
		RAISE WARNING 'this member was rebuilt: %', r.detail;
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.rebuild(text) IS
	'replaces this member''s schema, roles and rows by those of member source, by default a sound one, and returns when that is done. '
	'Local objects that depend on the cluster''s are dropped. The writer hands over first. A rollback does not undo it';
REVOKE ALL ON FUNCTION quorum.rebuild(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.rebuild(text) TO quorum_admin;

-- Why that member does not heal itself, as it reports it; NULL if nothing holds it back.
CREATE FUNCTION quorum._repair_obstacle(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_repair_obstacle' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health. The fault itself has a critical row under another check.
CREATE VIEW quorum._repair_health AS
SELECT 'repair' AS check_name, m.node_name,
	CASE WHEN r.failure IS NOT NULL THEN 'critical'
		WHEN r.outcome = 'running' OR obstacle <> 'quorum.auto_repair is off' THEN 'warning'
		WHEN obstacle IS NULL AND r.outcome <> 'repaired' AND is_faulty THEN 'warning' ELSE 'ok' END AS state,
	CASE WHEN r.failure IS NOT NULL THEN format('is being rebuilt, and %s', r.failure)
		WHEN r.outcome = 'running' THEN format('is being %s from "%s": %s', done, r.source, r.cause)
		WHEN obstacle IS NOT NULL THEN 'cannot heal: ' || obstacle
		WHEN r.outcome = 'failed' THEN
			format('%scould not be %s: %s', CASE WHEN NOT is_faulty THEN 'has no known fault now, but ' END, done, r.detail)
		ELSE format('was %s from "%s" at %s: %s', done, r.source, date_trunc('second', r.ended), concat_ws('; ', r.cause, r.detail)) END AS detail,
	CASE WHEN r.failure IS NOT NULL THEN
			'It has no usable tables until then, and keeps trying. Remove the cause on that member, for example by enlarging a full volume; its server log has more. '
			'Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
		WHEN r.outcome = 'running' THEN 'It goes on by itself, also after a restart; see quorum.join_progress and quorum.status there.'
		WHEN obstacle IS NULL THEN 'Remove the cause. If the member does not try again, call quorum.resync_table() or quorum.rebuild() there; see quorum.repairs.'
		ELSE 'It heals by itself once that changes. Otherwise call quorum.resync_table() or quorum.rebuild() on that member; see quorum.repairs.' END AS hint
FROM quorum._members() m CROSS JOIN quorum._repair_obstacle(m.node_id) obstacle
CROSS JOIN LATERAL (
	SELECT m.stopped_index IS NOT NULL OR m.node_id IN (
		SELECT node_id FROM quorum._all_differences
		UNION ALL SELECT node_id FROM quorum._all_schema_differences WHERE problem <> 'is invalid')
) f(is_faulty)
LEFT JOIN (
	SELECT DISTINCT ON (node_id) *, coalesce('given the rows of ' || table_name, 'rebuilt') AS done FROM quorum._known_repair
	WHERE outcome = 'running' OR ended > now() - interval '1 day' ORDER BY node_id, id DESC NULLS FIRST
) r ON r.node_id = m.node_id
WHERE r.outcome IS NOT NULL OR (obstacle IS NOT NULL AND m.reachable);
GRANT SELECT ON quorum._repair_health TO PUBLIC;
-- Index jobs (src/ddl/index_jobs/concurrent_index.c)

-- Indexes that this server has still to create or drop CONCURRENTLY, and materialized views
-- that it has to refresh. Entries of the log add rows, the index worker deletes them. Table
-- sync copies them, so they refer to objects by name.
CREATE TABLE quorum.index_job (
	job_id bigint PRIMARY KEY,
	schema_name text NOT NULL,
	index_name text NOT NULL,
	statement text NOT NULL,
	attempts integer NOT NULL DEFAULT 0,
	last_error text,
	depends_on jsonb NOT NULL		-- results of pg_identify_object_as_address
);
COMMENT ON TABLE quorum.index_job IS
	'indexes that this member has yet to build or drop, and materialized views that it has yet to refresh';
COMMENT ON COLUMN quorum.index_job.job_id IS 'number of the job';
COMMENT ON COLUMN quorum.index_job.schema_name IS 'schema of the index or view';
COMMENT ON COLUMN quorum.index_job.index_name IS 'its name';
COMMENT ON COLUMN quorum.index_job.statement IS 'what is to be run';
COMMENT ON COLUMN quorum.index_job.attempts IS 'attempts that have failed';
COMMENT ON COLUMN quorum.index_job.last_error IS 'error of the last one; only the table''s owner sees such a job';
COMMENT ON COLUMN quorum.index_job.depends_on IS 'the objects that the statement needs';
REVOKE ALL ON quorum.index_job FROM PUBLIC;
GRANT SELECT ON quorum.index_job TO PUBLIC;

-- An error can quote whatever the owner of the table or materialized view may read.
ALTER TABLE quorum.index_job ENABLE ROW LEVEL SECURITY;
CREATE POLICY errors_for_owner ON quorum.index_job USING (last_error IS NULL OR EXISTS (
	SELECT FROM jsonb_to_recordset(depends_on) AS d(type text, object_names text[])
		JOIN pg_namespace n ON n.nspname = d.object_names[1]
		JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = d.object_names[2]
	WHERE d.type IN ('table', 'materialized view') AND pg_has_role(c.relowner, 'USAGE')));

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._index_job(schema_name text, index_name text, statement text, depends_on text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_index_job' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- depends_on of a job for this index or materialized view
CREATE FUNCTION quorum._index_job_dependencies(relation oid) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT jsonb_agg(pg_identify_object_as_address(classid, objid, objsubid))::text
	FROM (
		SELECT refclassid, refobjid, refobjsubid FROM pg_depend JOIN pg_index ON indexrelid = objid
		WHERE classid = 'pg_class'::regclass AND objid = relation
		UNION
		SELECT 'pg_class'::regclass, coalesce((SELECT indrelid FROM pg_index WHERE indexrelid = relation), relation), 0
	) d(classid, objid, objsubid)
$$;

-- The objects that these names stand for at the moment.
CREATE FUNCTION quorum._index_job_objects(depends_on jsonb) RETURNS TABLE (classid oid, objid oid, objsubid integer)
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	d record;
BEGIN
	FOR d IN SELECT * FROM jsonb_to_recordset(depends_on) AS (type text, object_names text[], object_args text[]) LOOP
		BEGIN
			IF d.type ~ '^(table|materialized view)$| column$' THEN
				-- pg_get_object_address would lock it, and thereby cancel a refresh
				RETURN QUERY SELECT 'pg_class'::regclass::oid, r::oid, coalesce(attnum, 0)
					FROM to_regclass(format('%I.%I', VARIADIC d.object_names)) r
					LEFT JOIN pg_attribute ON attrelid = r AND attname = d.object_names[3];
			ELSE
				RETURN QUERY SELECT * FROM pg_get_object_address(d.type, d.object_names, d.object_args);
			END IF;
		EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
			NULL;	-- not on this member; the job will report that
		END;
	END LOOP;
END
$$;

-- After a schema statement; "objects" is what the jobs depended on before it. A job ends with
-- any of its objects, and a refresh follows its view to a new name.
CREATE FUNCTION quorum._index_jobs_follow(objects jsonb) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	o record;
BEGIN
	FOR o IN
		SELECT job_id, objid, object_names, dropped
		FROM jsonb_to_recordset(objects) AS b(job_id bigint, classid oid, objid oid, objsubid integer)
			JOIN quorum.index_job USING (job_id),
			pg_identify_object_as_address(classid, objid, objsubid),
			LATERAL (SELECT object_names IS NULL OR
				EXISTS (SELECT FROM pg_attribute WHERE attrelid = objid AND attnum = objsubid AND attisdropped)) d(dropped)
		WHERE dropped OR (statement ^@ 'REFRESH' AND object_names <> ARRAY[schema_name, index_name])
	LOOP
		IF o.dropped THEN
			DELETE FROM quorum.index_job WHERE job_id = o.job_id;
		ELSE
			UPDATE quorum.index_job
			SET schema_name = o.object_names[1], index_name = o.object_names[2],
				statement = concat(substring(statement, '^REFRESH MATERIALIZED VIEW (?:CONCURRENTLY )?'), o.objid::regclass,
					substring(statement, ' WITH NO DATA$')),
				depends_on = quorum._index_job_dependencies(o.objid)::jsonb
			WHERE job_id = o.job_id;
		END IF;
		-- the index worker may have read the job already; from now on it waits for the row
		PERFORM pg_stat_clear_snapshot();
		PERFORM pg_cancel_backend(pid) FROM pg_stat_activity
		WHERE backend_type = 'pg_quorum index worker' AND application_name = 'job ' || o.job_id AND datname = current_database();
	END LOOP;
END
$$;

-- Does the name occur as a word, however it is quoted?
CREATE FUNCTION quorum._mentions(statement text, name text) RETURNS boolean
LANGUAGE sql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT strpos(regexp_replace(lower(' ' || statement || ' '), '[^[:alnum:]_$]+', ' ', 'g'),
		regexp_replace(lower(' ' || name || ' '), '[^[:alnum:]_$]+', ' ', 'g')) > 0
$$;

-- The jobs that must be done before a statement, on tables of that owner; NULL if none. One too
-- many only costs time. A refresh can always wait.
CREATE FUNCTION quorum._index_jobs_before(query text, renamed text, tables oid[], all_drops boolean, owner oid) RETURNS bigint[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT array_agg(DISTINCT job_id)
	FROM quorum.index_job, quorum._index_job_objects(depends_on) o
		JOIN pg_class t ON (t.tableoid, t.oid) = (o.classid, o.objid)
	WHERE NOT statement ^@ 'REFRESH' AND pg_has_role(owner, t.relowner, 'USAGE') AND (
		quorum._mentions(query, index_name)
		OR quorum._mentions(statement || jsonb_path_query_array(depends_on, '$[*].object_names'), renamed)
		OR (all_drops AND statement ^@ 'DROP')
		OR t.oid = ANY (tables))
$$;

-- part of the log: that member finishes these jobs now
CREATE FUNCTION quorum._finish_index_jobs(node bigint, job_ids text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_finish_index_jobs' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
-- What a rebuild drops, keeps and resets (tablesync_rebuild.c)
--
-- The argument `source` of these functions is the source's quorum._schema_listing().

-- This server's objects, and what a rebuild does to each.
--
--	is_local	it belongs to this server alone
--	is_dropped	it is dropped, by itself or with something that it depends on
--	is_lost		it is dropped, and the source's schema would not bring it back
--	keeps_rows	it is a table whose rows the source's copy does not have
--
-- All that is the cluster's is dropped, with three exceptions that would take local things along:
-- schemas that the source has too; extensions that are equal and have no replicated tables; and
-- tables that are not replicated, are equal, and may have rows.
CREATE FUNCTION quorum._rebuild_objects(source json, OUT classid oid, OUT objid oid, OUT object text,
	OUT is_local boolean, OUT is_dropped boolean, OUT is_lost boolean, OUT keeps_rows boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH RECURSIVE there AS MATERIALIZED (
		-- The source's objects.
		SELECT DISTINCT ON (object) * FROM json_to_recordset(source -> 'objects') o(object text, origin text, tolerated boolean, digest text, exact text)
	), replicated AS MATERIALIZED (
		-- The tables that are replicated now, or were before an earlier attempt, or were loaded by
		-- that attempt.
		SELECT relid FROM quorum._tablesync_relation UNION TABLE quorum._catch_up UNION SELECT relid FROM quorum._tablesync_table
	), here AS MATERIALIZED (
		-- This server's objects. Where it is unknown who created one, it counts as local unless the
		-- source has it too.
		SELECT h.*, c.rel, t.object IS NOT NULL AS is_there, t.tolerated AS is_tolerated_there,
			h.digest = t.digest IS TRUE AND (h.classid <> 'pg_extension'::regclass OR h.exact = t.exact) AS is_equal,
			CASE WHEN h.origin = 'cluster' OR t.object = 'schema public' THEN false
				WHEN h.origin = 'unknown' THEN t.object IS NULL ELSE t.origin IS DISTINCT FROM 'cluster' END AS is_local
		FROM quorum._schema_objects(source ->> 'version') h
		JOIN (SELECT classid, objid, rel FROM quorum._catalog_objects(NULL) OFFSET 0) c USING (classid, objid) LEFT JOIN there t USING (object)
	), kept_table AS MATERIALIZED (
		-- The third exception: ordinary tables that the source would create just so, but without
		-- our rows.
		SELECT objid FROM here JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid)
		WHERE is_equal AND is_tolerated_there AND objid NOT IN (TABLE replicated)
			AND CASE relkind WHEN 'r' THEN pg_relation_size(objid) > 0 ELSE relkind = 'p' END
	), extension_with_tables AS MATERIALIZED (
		-- These are dropped even if they are equal, since their tables cannot be dropped without
		-- them.
		SELECT refobjid FROM pg_depend WHERE deptype = 'e' AND classid = 'pg_class'::regclass
			AND (objid IN (TABLE replicated) OR quorum._object_name(classid, objid) IN (SELECT object FROM there))
	), edge AS MATERIALIZED (
		-- Dropping the first object of an edge drops the second, as DROP ... CASCADE will.
		SELECT refclassid AS from_class, refobjid AS from_id, classid, objid FROM pg_depend WHERE refobjid >= 16384 OR refclassid = 'pg_namespace'::regclass
		-- A part takes its whole along, as the rule of a view does.
		UNION SELECT classid, objid, refclassid, refobjid FROM pg_depend WHERE deptype IN ('i', 'e') AND objid >= 16384
	), dropped AS (
		-- What we drop on purpose, and then all that the edges lead to. Roles and the database are
		-- reset instead.
		SELECT classid, objid FROM here
		WHERE NOT is_local AND CASE classid
			WHEN 'pg_authid'::regclass THEN false
			WHEN 'pg_database'::regclass THEN false
			WHEN 'pg_namespace'::regclass THEN NOT is_there
			WHEN 'pg_extension'::regclass THEN NOT is_equal OR objid IN (TABLE extension_with_tables)
			ELSE NOT (is_equal AND rel IN (TABLE kept_table)) END
		UNION
		SELECT e.classid, e.objid FROM dropped d JOIN edge e ON (from_class, from_id) = (d.classid, d.objid)
	)
	SELECT classid, objid, object, is_local, d.objid IS NOT NULL,
		d.objid IS NOT NULL AND is_local AND mark IS NOT NULL AND NOT is_equal,
		classid = 'pg_class'::regclass AND object ^@ 'table '
			AND (objid NOT IN (TABLE replicated) OR (is_tolerated_there AND NOT tolerated AND objid NOT IN (TABLE quorum._catch_up))) IS TRUE
	FROM here LEFT JOIN dropped d USING (classid, objid)
$$;

-- What only this server has, and would not have after a rebuild; NULL if nothing.
CREATE FUNCTION quorum._rebuild_losses(source json) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	o record;
	has_rows boolean;
	loss text;
	losses text[] := ARRAY(
		SELECT format('replication slot %s', slot_name) FROM pg_replication_slots
		WHERE database = current_database() AND NOT slot_name ^@ 'pg_quorum_feed_'
		UNION ALL
		SELECT format('the local changes of prepared transaction "%s"', gid) COLLATE "default" FROM quorum._prepared JOIN quorum._status() ON local_node = node_id);
BEGIN
	FOR o IN
		SELECT r.*, c.relkind, c.reltablespace, r.classid = 'pg_class'::regclass AND r.objid IN (SELECT srrelid FROM pg_subscription_rel) AS is_subscribed
		FROM quorum._rebuild_objects(source) r LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (r.classid, r.objid) WHERE is_dropped ORDER BY object
	LOOP
		has_rows := false;
		IF o.keeps_rows AND o.relkind = 'r' THEN
			EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s)', o.objid::regclass) INTO has_rows;
		END IF;
		loss := CASE WHEN o.is_lost THEN 'local ' || o.object
			WHEN has_rows THEN 'the local rows of ' || o.object
			WHEN o.is_subscribed THEN 'the subscription to ' || o.object
			WHEN o.reltablespace <> 0 THEN 'the tablespace of ' || o.object END;
		IF loss IS NOT NULL THEN
			losses := array_append(losses, loss);
		END IF;
	END LOOP;
	RETURN nullif(array_to_string(losses[:5], ', '), '') ||
		CASE WHEN cardinality(losses) > 5 THEN format(', and %s more', cardinality(losses) - 5) ELSE '' END;
END
$$;

-- Makes ordinary tables of the replicated ones, which stay closed to clients, and returns the objects
-- to drop, each as "class OID". Event triggers come first, so that they do not fire. Tables
-- come next, partitions before their parents, so that no single DROP needs many locks.
CREATE FUNCTION quorum._dismantle(source json) RETURNS text[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	objects text[];
BEGIN
	WITH o AS MATERIALIZED (
		SELECT * FROM quorum._rebuild_objects(source)
	), forgotten AS (
		-- Origins are also found by name, so an old row would make the new object a local one.
		DELETE FROM quorum._object_origin g WHERE classid <> 'pg_authid'::regclass AND ((classid, objid) IN (
			SELECT classid, objid FROM o WHERE NOT is_local) OR name IN (SELECT object FROM o WHERE NOT is_local))
	)
	SELECT array_agg(classid || ' ' || objid ORDER BY classid <> 'pg_event_trigger'::regclass, NOT object ^@ 'table ', objid DESC)
	INTO objects FROM o WHERE is_dropped AND NOT is_local;
	INSERT INTO quorum._catch_up SELECT relid FROM quorum._tablesync_relation UNION SELECT relid FROM quorum._tablesync_table ON CONFLICT DO NOTHING;
	DELETE FROM quorum._tablesync_table;
	DELETE FROM quorum.replicated_table;
	RETURN coalesce(objects, '{}');
END
$$;

-- The roles here that are the cluster's, with their marks in the source's quorum._object_origin.
CREATE FUNCTION quorum._shared_roles(source json, OUT role oid, OUT mark text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT a.oid, o.mark FROM pg_authid a
	JOIN json_to_recordset(source -> 'objects') o(object text, origin text, mark text) ON object = quorum._object_name(a.tableoid, a.oid)
	WHERE a.oid >= 16384 AND origin <> 'local'
$$;

-- The roles here that count as the cluster's, and that the source lacks.
CREATE FUNCTION quorum._extra_roles(source json) RETURNS oid[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT ARRAY(
		SELECT objid FROM quorum._schema_objects(source ->> 'version') WHERE classid = 'pg_authid'::regclass AND origin = 'cluster'
			AND object NOT IN (SELECT object FROM json_to_recordset(source -> 'objects') o(object text)))
$$;

-- Before the roles are copied. A dump assumes a new database, and has no statement for what is at
-- its default there: it does not create schema public, nor remove a role's password. So we restore
-- those defaults. Returns the names of the cluster's roles that exist here. Only the home database changes roles.
CREATE FUNCTION quorum._prepare_rebuild(source json, is_home boolean) RETURNS name[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	roles oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source) WHERE is_home);
BEGIN
	IF to_regnamespace('public') IS NULL AND EXISTS (SELECT FROM json_to_recordset(source -> 'objects') o(object text) WHERE object = 'schema public') THEN
		CREATE SCHEMA public AUTHORIZATION pg_database_owner;
		GRANT USAGE ON SCHEMA public TO PUBLIC;
	END IF;
	UPDATE pg_authid SET rolpassword = NULL, rolvaliduntil = NULL, rolconnlimit = -1 WHERE oid = ANY (roles);
	RETURN ARRAY(SELECT pg_get_userbyid(unnest(roles)));
END
$$;

-- Revokes all that `acl` grants on an object, and grants `initial`. With `roles`, which are the
-- cluster's, the privileges of other roles that an administrator has created stay.
CREATE FUNCTION quorum._reset_privileges(object text, acl aclitem[], initial aclitem[], roles oid[] DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	command text;
BEGIN
	FOR command IN
		SELECT format('REVOKE ALL ON %s FROM %s CASCADE', object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
		FROM (SELECT DISTINCT grantee FROM aclexplode(nullif(acl, '{}'))) g WHERE roles IS NULL OR grantee < 16384 OR grantee = ANY (roles)
		UNION ALL
		SELECT format('GRANT %s ON %s TO %s%s', privilege_type, object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)
		FROM aclexplode(nullif(initial, '{}')) WHERE grantee = 0 OR grantee IN (SELECT oid FROM pg_authid)
	LOOP
		EXECUTE command;
	END LOOP;
END
$$;

-- In the last transaction, before the postponed statements of the dump: makes what was not dropped
-- look as in a new database, so that those statements leave it as it is on the source. Returns
-- the roles that the cluster has dropped. What belongs to the whole server is left to the home database.
CREATE FUNCTION quorum._reset_kept_objects(source json, is_home boolean) RETURNS oid[]
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	shared oid[] := ARRAY(SELECT role FROM quorum._shared_roles(source));
	extra oid[] := CASE WHEN is_home THEN quorum._extra_roles(source) END;
	roles oid[] := CASE WHEN is_home THEN shared || extra ELSE ARRAY(SELECT oid FROM pg_authid WHERE oid >= 16384) END;
	cluster_objects text[] := ARRAY(SELECT object FROM json_to_recordset(source -> 'objects') o(object text, origin text) WHERE origin <> 'local');
	db pg_database := (SELECT d FROM pg_database d WHERE datname = current_database());
	o record;
BEGIN
	-- Memberships between the cluster's roles come back with the dump; those in local roles stay.
	-- Only from PostgreSQL 16 on does a membership have an OID and dependencies, hence the detour
	-- through jsonb.
	IF is_home THEN
		DELETE FROM pg_auth_members WHERE roleid = ANY (extra) OR (member = ANY (roles) AND (roleid < 16384 OR roleid = ANY (roles || 'quorum_admin'::regrole::oid)));
		DELETE FROM pg_shdepend WHERE classid = 'pg_auth_members'::regclass AND objid NOT IN (SELECT (to_jsonb(m) ->> 'oid')::oid FROM pg_auth_members m);
		DELETE FROM pg_db_role_setting WHERE setrole = ANY (roles) AND setdatabase IN (0, db.oid);
		DELETE FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass AND objoid = ANY (roles);
	ELSE
		DELETE FROM pg_db_role_setting WHERE setdatabase = db.oid;
		DELETE FROM pg_shdescription WHERE (classoid, objoid) = ('pg_database'::regclass, db.oid);
	END IF;
	IF NOT is_home OR quorum._object_name('pg_database'::regclass, db.oid) = ANY (cluster_objects) THEN
		DELETE FROM pg_db_role_setting WHERE is_home AND setrole = 0 AND setdatabase IN (0, db.oid);
		EXECUTE format('ALTER DATABASE %I CONNECTION LIMIT -1', db.datname);
		PERFORM quorum._reset_privileges(format('DATABASE %I', db.datname), db.datacl, acldefault('d', db.datdba)) WHERE db.datacl IS NOT NULL;
	END IF;

	-- The schemas that this attempt has created have their privileges already.
	FOR o IN
		SELECT * FROM pg_namespace n WHERE nspname = 'public' OR (quorum._object_name(n.tableoid, n.oid) = ANY (cluster_objects)
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND n.tableoid || ' ' || n.oid = ANY (columns))
			AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, deptype) = (n.tableoid, n.oid, 'e')))
	LOOP
		PERFORM quorum._reset_privileges(format('SCHEMA %I', o.nspname), o.nspacl, NULL);
		UPDATE pg_namespace SET nspacl = NULL WHERE oid = o.oid;
		EXECUTE format('COMMENT ON SCHEMA %I IS %L', o.nspname, CASE o.nspname WHEN 'public' THEN 'standard public schema' END);
		IF o.nspname = 'public' THEN
			ALTER SCHEMA public OWNER TO pg_database_owner;
			GRANT USAGE ON SCHEMA public TO PUBLIC;
			UPDATE pg_namespace SET nspacl = '{pg_database_owner=UC/pg_database_owner,=U/pg_database_owner}' WHERE oid = o.oid;
		END IF;
	END LOOP;

	-- The objects of PostgreSQL, and of the extensions that were kept.
	PERFORM quorum._reset_privileges(kind || ' ' || (pg_identify_object(g.classid, g.objid, 0)).identity, acl, coalesce(initprivs, standard), roles)
	FROM (
		SELECT 'ROUTINE', tableoid, oid, pronamespace, proacl, acldefault('f', proowner) FROM pg_proc WHERE proacl IS NOT NULL
		UNION ALL SELECT 'TABLE', tableoid, oid, relnamespace, relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)
			FROM pg_class WHERE relacl IS NOT NULL
		UNION ALL SELECT 'LANGUAGE', tableoid, oid, 'pg_catalog'::regnamespace, lanacl, acldefault('l', lanowner)
			FROM pg_language WHERE lanacl IS NOT NULL AND lanpltrusted AND oid < 16384
	) g(kind, classid, objid, namespace, acl, standard)
	LEFT JOIN pg_init_privs ON (classoid, objoid, objsubid) = (g.classid, g.objid, 0)
	WHERE acl <> coalesce(initprivs, standard) AND (namespace = 'pg_catalog'::regnamespace AND g.objid < 16384 OR (g.classid, g.objid) IN (
		SELECT d.classid, d.objid FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extname <> 'pg_quorum'
			AND NOT EXISTS (SELECT FROM quorum._tablesync_table WHERE unit < 0 AND e.tableoid || ' ' || e.oid = ANY (columns))));
	PERFORM quorum._reset_privileges('PARAMETER ' || (SELECT string_agg(quote_ident(part), '.') FROM string_to_table(parname, '.') part),
		paracl, acldefault('p', 10), roles) FROM pg_parameter_acl WHERE is_home;
	RETURN extra;
END
$$;

-- A role may still own something that is local, or have privileges on it, also in another database.
-- It then stays as a local role that cannot log in. Returns a note on those, or NULL. While all databases
-- are replicated, only the origin 'dropped' makes a role local.
CREATE FUNCTION quorum._drop_roles(roles oid[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r regrole;
	kept text;
BEGIN
	FOREACH r IN ARRAY roles LOOP
		BEGIN
			EXECUTE format('DROP ROLE %s', r);
		EXCEPTION WHEN dependent_objects_still_exist OR object_in_use THEN
			EXECUTE format('ALTER ROLE %s NOLOGIN', r);
			PERFORM quorum._set_origins(ARRAY['pg_authid'::regclass::oid], ARRAY[r::oid],
				ARRAY[CASE WHEN EXISTS (TABLE quorum._databases) THEN 'dropped' ELSE 'local' END]);
			kept := concat_ws(', ', kept, r);
		END;
	END LOOP;
	RETURN 'roles that the cluster has dropped stay without LOGIN, since local objects need them: ' || kept;
END
$$;

-- After a rehearsal: an object of the cluster that this server could not create, or NULL.
CREATE FUNCTION quorum._first_missing_object(source json, extensions_only boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET quote_all_identifiers = off AS $$
	SELECT object FROM (
		SELECT object FROM json_to_recordset(source -> 'objects') o(classid oid, object text, origin text, tolerated boolean)
		WHERE origin = 'cluster' AND NOT tolerated AND (classid = 'pg_extension'::regclass
			OR NOT extensions_only AND classid IN ('pg_proc'::regclass, 'pg_type'::regclass, 'pg_collation'::regclass, 'pg_ts_dict'::regclass))
		EXCEPT
		SELECT quorum._object_name(classid, objid)
		FROM (SELECT classid, objid FROM quorum._catalog_objects(NULL) WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	) missing ORDER BY NOT object ^@ 'extension ', 1 LIMIT 1
$$;
-- Parts of the log, for CREATE, RENAME and DROP DATABASE (database_commands.c)

CREATE FUNCTION quorum._create_database(database oid, name text, options text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_create_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._rename_database(database oid, name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_rename_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._drop_database(database oid) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_drop_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Only its place in the log matters.
CREATE FUNCTION quorum._barrier() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS '';
-- Which index jobs may run side by side (src/ddl/index_jobs/concurrent_index.c)

-- Does the query of a materialized view read that other one? Through a function it may read
-- whatever its owner can.
CREATE FUNCTION quorum._may_read(reader oid, source oid) RETURNS boolean
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE used(classid, objid) AS (
		SELECT 'pg_class'::regclass::oid, reader
		UNION
		SELECT d.refclassid, d.refobjid
		FROM used u JOIN pg_rewrite w ON (u.classid, u.objid) = ('pg_class'::regclass, w.ev_class)
			JOIN pg_depend d ON (d.classid, d.objid) = (w.tableoid, w.oid)
	)
	SELECT bool_or((u.classid, u.objid) = ('pg_class'::regclass, source)
		OR p.oid IS NOT NULL AND has_table_privilege(CASE WHEN prosecdef THEN proowner ELSE relowner END, source, 'SELECT'))
	FROM used u LEFT JOIN pg_proc p ON (p.tableoid, p.oid) = (u.classid, u.objid), pg_class c WHERE c.oid = reader
$$;

-- The jobs that a worker could begin now, with the owners of their tables. One worker at a time
-- has an owner's lock. Jobs for the same name keep their order, and so does a refresh that reads
-- the view of another, unless that one keeps failing.
CREATE FUNCTION quorum._startable_index_jobs(OUT job_id bigint, OUT owner oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH job AS (
		SELECT job_id, schema_name, index_name, attempts, statement ^@ 'REFRESH' AS is_refresh, t.oid AS relid,
			coalesce(t.relowner, 10) AS owner
		FROM quorum.index_job LEFT JOIN LATERAL (
			SELECT c.oid, relowner FROM jsonb_to_recordset(depends_on) d(type text, object_names text[])
				JOIN pg_namespace n ON nspname = object_names[1]::name
				JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
			WHERE type IN ('table', 'materialized view') LIMIT 1) t ON true
	)
	SELECT job_id, owner FROM job j
	WHERE owner NOT IN (SELECT objid FROM pg_locks WHERE locktype = 'object' AND classid = 'quorum.index_job'::regclass
			AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
		AND NOT EXISTS (SELECT FROM job e WHERE e.job_id < j.job_id AND (
			(e.schema_name, e.index_name) = (j.schema_name, j.index_name)
			OR e.is_refresh AND j.is_refresh AND e.attempts <= j.attempts AND e.owner <> j.owner AND quorum._may_read(j.relid, e.relid)))
$$;
-- Clocks: the types hlc, lamport and vclock, the server's own clock, ids
-- What each function does is said where it is defined, in src/features/clock.

--
-- hlc: hybrid logical clock timestamps
--

CREATE TYPE quorum.hlc;

CREATE FUNCTION quorum.hlc_in(cstring) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_in(cstring) IS 'I/O';
CREATE FUNCTION quorum.hlc_out(quorum.hlc) RETURNS cstring
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_out(quorum.hlc) IS 'I/O';
CREATE FUNCTION quorum.hlc_recv(internal) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_recv(internal) IS 'I/O';
CREATE FUNCTION quorum.hlc_send(quorum.hlc) RETURNS bytea
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_send(quorum.hlc) IS 'I/O';

CREATE TYPE quorum.hlc (
	INPUT = quorum.hlc_in, OUTPUT = quorum.hlc_out,
	RECEIVE = quorum.hlc_recv, SEND = quorum.hlc_send,
	INTERNALLENGTH = 16, ALIGNMENT = double, STORAGE = plain
);
COMMENT ON TYPE quorum.hlc IS 'hybrid logical clock timestamp: time/counter@node';

CREATE FUNCTION quorum.hlc_eq(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_eq(quorum.hlc, quorum.hlc) IS 'implementation of = operator';
CREATE FUNCTION quorum.hlc_ne(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_ne(quorum.hlc, quorum.hlc) IS 'implementation of <> operator';
CREATE FUNCTION quorum.hlc_lt(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_lt(quorum.hlc, quorum.hlc) IS 'implementation of < operator';
CREATE FUNCTION quorum.hlc_le(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_le(quorum.hlc, quorum.hlc) IS 'implementation of <= operator';
CREATE FUNCTION quorum.hlc_gt(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_gt(quorum.hlc, quorum.hlc) IS 'implementation of > operator';
CREATE FUNCTION quorum.hlc_ge(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_ge(quorum.hlc, quorum.hlc) IS 'implementation of >= operator';

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
COMMENT ON OPERATOR quorum.= (quorum.hlc, quorum.hlc) IS 'equal';
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
COMMENT ON OPERATOR quorum.<> (quorum.hlc, quorum.hlc) IS 'not equal';
CREATE OPERATOR quorum.< (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_lt,
	COMMUTATOR = OPERATOR(quorum.>), NEGATOR = OPERATOR(quorum.>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
COMMENT ON OPERATOR quorum.< (quorum.hlc, quorum.hlc) IS 'less than';
CREATE OPERATOR quorum.<= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_le,
	COMMUTATOR = OPERATOR(quorum.>=), NEGATOR = OPERATOR(quorum.>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
COMMENT ON OPERATOR quorum.<= (quorum.hlc, quorum.hlc) IS 'less than or equal';
CREATE OPERATOR quorum.> (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_gt,
	COMMUTATOR = OPERATOR(quorum.<), NEGATOR = OPERATOR(quorum.<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
COMMENT ON OPERATOR quorum.> (quorum.hlc, quorum.hlc) IS 'greater than';
CREATE OPERATOR quorum.>= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_ge,
	COMMUTATOR = OPERATOR(quorum.<=), NEGATOR = OPERATOR(quorum.<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);
COMMENT ON OPERATOR quorum.>= (quorum.hlc, quorum.hlc) IS 'greater than or equal';

-- arithmetic: days depend on the time zone, as with timestamptz

CREATE FUNCTION quorum.hlc_pl_interval(quorum.hlc, interval) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_pl_interval(quorum.hlc, interval) IS 'implementation of + operator';
CREATE FUNCTION quorum.interval_pl_hlc(interval, quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.interval_pl_hlc(interval, quorum.hlc) IS 'implementation of + operator';
CREATE FUNCTION quorum.hlc_mi_interval(quorum.hlc, interval) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_mi_interval(quorum.hlc, interval) IS 'implementation of - operator';
CREATE FUNCTION quorum.hlc_mi(quorum.hlc, quorum.hlc) RETURNS interval
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_mi(quorum.hlc, quorum.hlc) IS 'implementation of - operator';

CREATE OPERATOR quorum.+ (
	LEFTARG = quorum.hlc, RIGHTARG = interval, FUNCTION = quorum.hlc_pl_interval,
	COMMUTATOR = OPERATOR(quorum.+)
);
COMMENT ON OPERATOR quorum.+ (quorum.hlc, interval) IS 'move the physical time forward';
CREATE OPERATOR quorum.+ (
	LEFTARG = interval, RIGHTARG = quorum.hlc, FUNCTION = quorum.interval_pl_hlc,
	COMMUTATOR = OPERATOR(quorum.+)
);
COMMENT ON OPERATOR quorum.+ (interval, quorum.hlc) IS 'move the physical time forward';
CREATE OPERATOR quorum.- (
	LEFTARG = quorum.hlc, RIGHTARG = interval, FUNCTION = quorum.hlc_mi_interval
);
COMMENT ON OPERATOR quorum.- (quorum.hlc, interval) IS 'move the physical time back';
CREATE OPERATOR quorum.- (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_mi
);
COMMENT ON OPERATOR quorum.- (quorum.hlc, quorum.hlc) IS 'difference of the physical times';

-- operator classes

CREATE FUNCTION quorum.hlc_cmp(quorum.hlc, quorum.hlc) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_cmp(quorum.hlc, quorum.hlc) IS 'less-equal-greater';
CREATE FUNCTION quorum.hlc_sortsupport(internal) RETURNS void
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_sortsupport(internal) IS 'sort support';
CREATE FUNCTION quorum.hlc_in_range_interval(quorum.hlc, quorum.hlc, interval, boolean, boolean)
RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_in_range_interval(quorum.hlc, quorum.hlc, interval, boolean, boolean) IS
	'window RANGE support';
CREATE FUNCTION quorum.hlc_hash(quorum.hlc) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_hash(quorum.hlc) IS 'hash';
CREATE FUNCTION quorum.hlc_hash_extended(quorum.hlc, bigint) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_hash_extended(quorum.hlc, bigint) IS 'hash';

CREATE OPERATOR CLASS quorum.hlc_ops DEFAULT FOR TYPE quorum.hlc USING btree AS
	OPERATOR 1 quorum.<, OPERATOR 2 quorum.<=, OPERATOR 3 quorum.=,
	OPERATOR 4 quorum.>=, OPERATOR 5 quorum.>,
	FUNCTION 1 quorum.hlc_cmp(quorum.hlc, quorum.hlc),
	FUNCTION 2 quorum.hlc_sortsupport(internal),
	FUNCTION 3 (quorum.hlc, interval)
		quorum.hlc_in_range_interval(quorum.hlc, quorum.hlc, interval, boolean, boolean),
	FUNCTION 4 btequalimage(oid);

CREATE OPERATOR CLASS quorum.hlc_ops DEFAULT FOR TYPE quorum.hlc USING hash AS
	OPERATOR 1 quorum.=,
	FUNCTION 1 quorum.hlc_hash(quorum.hlc),
	FUNCTION 2 quorum.hlc_hash_extended(quorum.hlc, bigint);

CREATE OPERATOR CLASS quorum.hlc_minmax_ops DEFAULT FOR TYPE quorum.hlc USING brin AS
	OPERATOR 1 quorum.<, OPERATOR 2 quorum.<=, OPERATOR 3 quorum.=,
	OPERATOR 4 quorum.>=, OPERATOR 5 quorum.>,
	FUNCTION 1 brin_minmax_opcinfo(internal),
	FUNCTION 2 brin_minmax_add_value(internal, internal, internal, internal),
	FUNCTION 3 brin_minmax_consistent(internal, internal, internal),
	FUNCTION 4 brin_minmax_union(internal, internal, internal);

-- aggregates

CREATE FUNCTION quorum.hlc_larger(quorum.hlc, quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_larger(quorum.hlc, quorum.hlc) IS 'larger of two';
CREATE FUNCTION quorum.hlc_smaller(quorum.hlc, quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_smaller(quorum.hlc, quorum.hlc) IS 'smaller of two';

CREATE AGGREGATE quorum.max(quorum.hlc) (
	SFUNC = quorum.hlc_larger, STYPE = quorum.hlc, COMBINEFUNC = quorum.hlc_larger,
	SORTOP = OPERATOR(quorum.>), PARALLEL = SAFE
);
COMMENT ON AGGREGATE quorum.max(quorum.hlc) IS 'largest input value';
CREATE AGGREGATE quorum.min(quorum.hlc) (
	SFUNC = quorum.hlc_smaller, STYPE = quorum.hlc, COMBINEFUNC = quorum.hlc_smaller,
	SORTOP = OPERATOR(quorum.<), PARALLEL = SAFE
);
COMMENT ON AGGREGATE quorum.min(quorum.hlc) IS 'smallest input value';

-- range

CREATE FUNCTION quorum.hlc_subdiff(quorum.hlc, quorum.hlc) RETURNS double precision
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_subdiff(quorum.hlc, quorum.hlc) IS 'difference in seconds, for ranges';

CREATE TYPE quorum.hlcrange AS RANGE (
	SUBTYPE = quorum.hlc, SUBTYPE_DIFF = quorum.hlc_subdiff,
	MULTIRANGE_TYPE_NAME = quorum.hlcmultirange
);
COMMENT ON TYPE quorum.hlcrange IS 'range of hybrid logical clock timestamps';
COMMENT ON TYPE quorum.hlcmultirange IS 'multirange of hybrid logical clock timestamps';

-- parts and casts

CREATE FUNCTION quorum.hlc_physical(quorum.hlc) RETURNS timestamptz
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_physical(quorum.hlc) IS 'physical time of a timestamp';
CREATE FUNCTION quorum.hlc_logical(quorum.hlc) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_logical(quorum.hlc) IS 'logical counter of a timestamp';
CREATE FUNCTION quorum.hlc_node(quorum.hlc) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_node(quorum.hlc) IS 'id of the node that made a timestamp';
CREATE FUNCTION quorum.hlc_make(physical timestamptz, logical bigint DEFAULT 0, node bigint DEFAULT 0)
RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_make(timestamptz, bigint, bigint) IS 'timestamp from its parts';
CREATE FUNCTION quorum.hlc_from_timestamptz(timestamptz) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.hlc_from_timestamptz(timestamptz) IS 'convert timestamptz to hlc, with counter and node 0';

CREATE CAST (quorum.hlc AS timestamptz) WITH FUNCTION quorum.hlc_physical(quorum.hlc);
CREATE CAST (timestamptz AS quorum.hlc) WITH FUNCTION quorum.hlc_from_timestamptz(timestamptz);

--
-- The server's clock
--

CREATE FUNCTION quorum.hlc_now() RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_hlc_now' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_observe(quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_hlc_observe' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.transaction_hlc() RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_transaction_hlc' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

COMMENT ON FUNCTION quorum.hlc_now() IS
	'next timestamp of this server: unique, after everything it has seen';
COMMENT ON FUNCTION quorum.hlc_observe(quorum.hlc) IS
	'move the clock past a timestamp from elsewhere, and return the next one';
COMMENT ON FUNCTION quorum.transaction_hlc() IS
	'timestamp of this session''s last replicated commit';

-- anyone may read the clock, not anyone may move it
REVOKE ALL ON FUNCTION quorum.hlc_observe(quorum.hlc) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.hlc_observe(quorum.hlc) TO quorum_admin;

--
-- Ids
--

CREATE FUNCTION quorum.next_id() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_next_id' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.id_timestamp(id bigint) RETURNS timestamptz
AS 'MODULE_PATHNAME', 'quorum_id_timestamp' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.id_timestamp(bigint) IS 'when an id of next_id() was made, to the millisecond';
CREATE FUNCTION quorum.id_node(id bigint) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_id_node' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.id_node(bigint) IS 'id of the member that made an id of next_id()';
CREATE FUNCTION quorum.id_counter(id bigint) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_id_counter' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.id_counter(bigint) IS 'counter of an id of next_id() within its millisecond';
CREATE FUNCTION quorum.id_from_timestamp(at timestamptz) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_id_from_timestamp' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

COMMENT ON FUNCTION quorum.next_id() IS
	'id in the order of time, unique in the cluster';
COMMENT ON FUNCTION quorum.id_from_timestamp(timestamptz) IS
	'smallest id made at that time or later';

--
-- What is known of the clocks
--

CREATE FUNCTION quorum._clock_state(
	OUT node_id bigint, OUT clock quorum.hlc, OUT upper_bound timestamptz,
	OUT jumps_forward bigint, OUT jumps_backward bigint,
	OUT last_jump interval, OUT last_jump_at timestamptz,
	OUT refusals bigint, OUT fenced boolean, OUT detail text)
AS 'MODULE_PATHNAME', 'quorum_clock_state' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

CREATE FUNCTION quorum._clock_peers(
	OUT node_id bigint, OUT clock_offset interval, OUT offset_error interval,
	OUT last_contact timestamptz, OUT refusals bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_clock_peers' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

-- The row of this server, then one for each other member. What only the server
-- itself can know is NULL for the others.
CREATE VIEW quorum.clock_status AS
	SELECT coalesce(m.node_name, pg_catalog.current_setting('quorum.node_name', true)) AS node_name,
		c.node_id, true AS is_local,
		NULL::interval AS clock_offset, NULL::interval AS offset_error,
		NULL::timestamptz AS last_contact, c.refusals,
		c.clock, c.upper_bound, c.jumps_forward, c.jumps_backward,
		c.last_jump, c.last_jump_at, c.fenced, c.detail
	FROM quorum._clock_state() c
	LEFT JOIN quorum.members m ON m.node_id = c.node_id
	UNION ALL
	SELECT m.node_name, p.node_id, false,
		p.clock_offset, p.offset_error, p.last_contact, p.refusals,
		NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
	FROM quorum._clock_peers() p
	LEFT JOIN quorum.members m ON m.node_id = p.node_id;

COMMENT ON VIEW quorum.clock_status IS
	'clock of this server, and how far the clocks of the other members are from it';
COMMENT ON COLUMN quorum.clock_status.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.clock_status.node_id IS 'its number';
COMMENT ON COLUMN quorum.clock_status.is_local IS 'whether it is this server';
COMMENT ON COLUMN quorum.clock_status.clock_offset IS 'another member''s wall clock minus ours';
COMMENT ON COLUMN quorum.clock_status.offset_error IS
	'bound of the error of clock_offset: half of the best recent round trip';
COMMENT ON COLUMN quorum.clock_status.last_contact IS 'when that member''s clock was last read, by our wall clock';
COMMENT ON COLUMN quorum.clock_status.refusals IS
	'timestamps refused here: all for this server, otherwise those from that member';
COMMENT ON COLUMN quorum.clock_status.clock IS 'last timestamp that this server has handed out or seen';
COMMENT ON COLUMN quorum.clock_status.upper_bound IS 'bound on disk that none of its timestamps has reached';
COMMENT ON COLUMN quorum.clock_status.jumps_forward IS
	'forward steps of its wall clock, of 10 ms or more, since its start';
COMMENT ON COLUMN quorum.clock_status.jumps_backward IS 'such steps backward';
COMMENT ON COLUMN quorum.clock_status.last_jump IS 'size of the last step';
COMMENT ON COLUMN quorum.clock_status.last_jump_at IS 'when it was noticed';
COMMENT ON COLUMN quorum.clock_status.fenced IS 'whether its clock keeps this server from leading';
COMMENT ON COLUMN quorum.clock_status.detail IS 'why it does';
GRANT SELECT ON quorum.clock_status TO PUBLIC;

--
-- lamport: a bigint that is not negative, by int8's own functions
--

CREATE TYPE quorum.lamport;

CREATE FUNCTION quorum.lamport_in(cstring) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_in(cstring) IS 'I/O';
CREATE FUNCTION quorum.lamport_out(quorum.lamport) RETURNS cstring
AS 'int8out' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_out(quorum.lamport) IS 'I/O';
CREATE FUNCTION quorum.lamport_recv(internal) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_recv(internal) IS 'I/O';
CREATE FUNCTION quorum.lamport_send(quorum.lamport) RETURNS bytea
AS 'int8send' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_send(quorum.lamport) IS 'I/O';

CREATE TYPE quorum.lamport (
	INPUT = quorum.lamport_in, OUTPUT = quorum.lamport_out,
	RECEIVE = quorum.lamport_recv, SEND = quorum.lamport_send,
	LIKE = pg_catalog.int8
);
COMMENT ON TYPE quorum.lamport IS 'Lamport time';

CREATE FUNCTION quorum.lamport_eq(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8eq' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_eq(quorum.lamport, quorum.lamport) IS 'implementation of = operator';
CREATE FUNCTION quorum.lamport_ne(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8ne' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_ne(quorum.lamport, quorum.lamport) IS 'implementation of <> operator';
CREATE FUNCTION quorum.lamport_lt(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8lt' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_lt(quorum.lamport, quorum.lamport) IS 'implementation of < operator';
CREATE FUNCTION quorum.lamport_le(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8le' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_le(quorum.lamport, quorum.lamport) IS 'implementation of <= operator';
CREATE FUNCTION quorum.lamport_gt(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8gt' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_gt(quorum.lamport, quorum.lamport) IS 'implementation of > operator';
CREATE FUNCTION quorum.lamport_ge(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8ge' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_ge(quorum.lamport, quorum.lamport) IS 'implementation of >= operator';

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
COMMENT ON OPERATOR quorum.= (quorum.lamport, quorum.lamport) IS 'equal';
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
COMMENT ON OPERATOR quorum.<> (quorum.lamport, quorum.lamport) IS 'not equal';
CREATE OPERATOR quorum.< (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_lt,
	COMMUTATOR = OPERATOR(quorum.>), NEGATOR = OPERATOR(quorum.>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
COMMENT ON OPERATOR quorum.< (quorum.lamport, quorum.lamport) IS 'less than';
CREATE OPERATOR quorum.<= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_le,
	COMMUTATOR = OPERATOR(quorum.>=), NEGATOR = OPERATOR(quorum.>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
COMMENT ON OPERATOR quorum.<= (quorum.lamport, quorum.lamport) IS 'less than or equal';
CREATE OPERATOR quorum.> (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_gt,
	COMMUTATOR = OPERATOR(quorum.<), NEGATOR = OPERATOR(quorum.<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
COMMENT ON OPERATOR quorum.> (quorum.lamport, quorum.lamport) IS 'greater than';
CREATE OPERATOR quorum.>= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_ge,
	COMMUTATOR = OPERATOR(quorum.<=), NEGATOR = OPERATOR(quorum.<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);
COMMENT ON OPERATOR quorum.>= (quorum.lamport, quorum.lamport) IS 'greater than or equal';

CREATE FUNCTION quorum.lamport_cmp(quorum.lamport, quorum.lamport) RETURNS integer
AS 'btint8cmp' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_cmp(quorum.lamport, quorum.lamport) IS 'less-equal-greater';
CREATE FUNCTION quorum.lamport_hash(quorum.lamport) RETURNS integer
AS 'hashint8' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_hash(quorum.lamport) IS 'hash';
CREATE FUNCTION quorum.lamport_hash_extended(quorum.lamport, bigint) RETURNS bigint
AS 'hashint8extended' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_hash_extended(quorum.lamport, bigint) IS 'hash';

CREATE OPERATOR CLASS quorum.lamport_ops DEFAULT FOR TYPE quorum.lamport USING btree AS
	OPERATOR 1 quorum.<, OPERATOR 2 quorum.<=, OPERATOR 3 quorum.=,
	OPERATOR 4 quorum.>=, OPERATOR 5 quorum.>,
	FUNCTION 1 quorum.lamport_cmp(quorum.lamport, quorum.lamport),
	FUNCTION 2 btint8sortsupport(internal),
	FUNCTION 4 btequalimage(oid);

CREATE OPERATOR CLASS quorum.lamport_ops DEFAULT FOR TYPE quorum.lamport USING hash AS
	OPERATOR 1 quorum.=,
	FUNCTION 1 quorum.lamport_hash(quorum.lamport),
	FUNCTION 2 quorum.lamport_hash_extended(quorum.lamport, bigint);

CREATE OPERATOR CLASS quorum.lamport_minmax_ops DEFAULT FOR TYPE quorum.lamport USING brin AS
	OPERATOR 1 quorum.<, OPERATOR 2 quorum.<=, OPERATOR 3 quorum.=,
	OPERATOR 4 quorum.>=, OPERATOR 5 quorum.>,
	FUNCTION 1 brin_minmax_opcinfo(internal),
	FUNCTION 2 brin_minmax_add_value(internal, internal, internal, internal),
	FUNCTION 3 brin_minmax_consistent(internal, internal, internal),
	FUNCTION 4 brin_minmax_union(internal, internal, internal);

CREATE FUNCTION quorum.lamport_larger(quorum.lamport, quorum.lamport) RETURNS quorum.lamport
AS 'int8larger' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_larger(quorum.lamport, quorum.lamport) IS 'larger of two';
CREATE FUNCTION quorum.lamport_smaller(quorum.lamport, quorum.lamport) RETURNS quorum.lamport
AS 'int8smaller' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_smaller(quorum.lamport, quorum.lamport) IS 'smaller of two';

CREATE AGGREGATE quorum.max(quorum.lamport) (
	SFUNC = quorum.lamport_larger, STYPE = quorum.lamport, COMBINEFUNC = quorum.lamport_larger,
	SORTOP = OPERATOR(quorum.>), PARALLEL = SAFE
);
COMMENT ON AGGREGATE quorum.max(quorum.lamport) IS 'largest input value';
CREATE AGGREGATE quorum.min(quorum.lamport) (
	SFUNC = quorum.lamport_smaller, STYPE = quorum.lamport, COMBINEFUNC = quorum.lamport_smaller,
	SORTOP = OPERATOR(quorum.<), PARALLEL = SAFE
);
COMMENT ON AGGREGATE quorum.min(quorum.lamport) IS 'smallest input value';

CREATE FUNCTION quorum.lamport_from_int8(bigint) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_from_int8(bigint) IS 'convert bigint to lamport';
CREATE FUNCTION quorum.lamport_from_int4(integer) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_from_int4(integer) IS 'convert integer to lamport';

CREATE CAST (quorum.lamport AS bigint) WITHOUT FUNCTION AS ASSIGNMENT;
CREATE CAST (bigint AS quorum.lamport) WITH FUNCTION quorum.lamport_from_int8(bigint) AS ASSIGNMENT;
CREATE CAST (integer AS quorum.lamport) WITH FUNCTION quorum.lamport_from_int4(integer) AS ASSIGNMENT;

-- Lamport's two rules, on a value ...

CREATE FUNCTION quorum.lamport_tick(own quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_tick_value' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_tick(quorum.lamport) IS 'own + 1';
CREATE FUNCTION quorum.lamport_observe(own quorum.lamport, seen quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_observe_value' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_observe(quorum.lamport, quorum.lamport) IS 'the larger of the two, plus 1';

-- ... and on a counter of this server

CREATE FUNCTION quorum.lamport_tick(name text) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_tick_counter' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_tick(text) IS
	'advances a named counter of this server, which is created if need be';
CREATE FUNCTION quorum.lamport_observe(name text, seen quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_observe_counter' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_observe(text, quorum.lamport) IS
	'moves a named counter of this server past seen, and returns its value';
CREATE FUNCTION quorum.lamport_value(name text) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_value(text) IS 'value of a named counter of this server';
CREATE FUNCTION quorum.lamport_drop(name text) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.lamport_drop(text) IS 'removes a named counter of this server; false if there is none';
CREATE FUNCTION quorum._lamport_list(OUT name text, OUT value quorum.lamport, OUT owner oid)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'lamport_list' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

REVOKE ALL ON FUNCTION quorum.lamport_drop(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.lamport_drop(text) TO quorum_admin;

CREATE VIEW quorum.lamport_counters AS
SELECT name, value, pg_get_userbyid(owner) AS owner FROM quorum._lamport_list();
COMMENT ON VIEW quorum.lamport_counters IS 'named Lamport counters of this server';
COMMENT ON COLUMN quorum.lamport_counters.name IS 'name of the counter';
COMMENT ON COLUMN quorum.lamport_counters.value IS 'its value';
COMMENT ON COLUMN quorum.lamport_counters.owner IS 'the role that made it';
GRANT SELECT ON quorum.lamport_counters TO PUBLIC;

--
-- vclock: vector clocks
--

CREATE TYPE quorum.vclock;

CREATE FUNCTION quorum.vclock_in(cstring) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_in(cstring) IS 'I/O';
CREATE FUNCTION quorum.vclock_out(quorum.vclock) RETURNS cstring
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_out(quorum.vclock) IS 'I/O';
CREATE FUNCTION quorum.vclock_recv(internal) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_recv(internal) IS 'I/O';
CREATE FUNCTION quorum.vclock_send(quorum.vclock) RETURNS bytea
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_send(quorum.vclock) IS 'I/O';

CREATE TYPE quorum.vclock (
	INPUT = quorum.vclock_in, OUTPUT = quorum.vclock_out,
	RECEIVE = quorum.vclock_recv, SEND = quorum.vclock_send,
	INTERNALLENGTH = VARIABLE, ALIGNMENT = double, STORAGE = extended
);
COMMENT ON TYPE quorum.vclock IS 'vector clock: {node:counter, ...}';

-- happened before, or the same: a partial order

CREATE FUNCTION quorum.vclock_eq(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_eq(quorum.vclock, quorum.vclock) IS 'implementation of = operator';
CREATE FUNCTION quorum.vclock_ne(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_ne(quorum.vclock, quorum.vclock) IS 'implementation of <> operator';
CREATE FUNCTION quorum.vclock_contained(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_contained(quorum.vclock, quorum.vclock) IS 'implementation of <@ operator';
CREATE FUNCTION quorum.vclock_contains(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_contains(quorum.vclock, quorum.vclock) IS 'implementation of @> operator';
CREATE FUNCTION quorum.vclock_concurrent(a quorum.vclock, b quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_concurrent(quorum.vclock, quorum.vclock) IS
	'true if neither happened before the other';
CREATE FUNCTION quorum.vclock_compare(a quorum.vclock, b quorum.vclock) RETURNS text
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_compare(quorum.vclock, quorum.vclock) IS 'before, after, equal or concurrent';

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
COMMENT ON OPERATOR quorum.= (quorum.vclock, quorum.vclock) IS 'equal';
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
COMMENT ON OPERATOR quorum.<> (quorum.vclock, quorum.vclock) IS 'not equal';
CREATE OPERATOR quorum.<@ (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_contained,
	COMMUTATOR = OPERATOR(quorum.@>), RESTRICT = contsel, JOIN = contjoinsel
);
COMMENT ON OPERATOR quorum.<@ (quorum.vclock, quorum.vclock) IS 'happened before, or equal';
CREATE OPERATOR quorum.@> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_contains,
	COMMUTATOR = OPERATOR(quorum.<@), RESTRICT = contsel, JOIN = contjoinsel
);
COMMENT ON OPERATOR quorum.@> (quorum.vclock, quorum.vclock) IS 'happened after, or equal';

-- the canonical order, for GROUP BY, DISTINCT and ORDER BY only

CREATE FUNCTION quorum.vclock_canonical_lt(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_canonical_lt(quorum.vclock, quorum.vclock) IS 'implementation of *< operator';
CREATE FUNCTION quorum.vclock_canonical_le(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_canonical_le(quorum.vclock, quorum.vclock) IS 'implementation of *<= operator';
CREATE FUNCTION quorum.vclock_canonical_gt(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_canonical_gt(quorum.vclock, quorum.vclock) IS 'implementation of *> operator';
CREATE FUNCTION quorum.vclock_canonical_ge(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_canonical_ge(quorum.vclock, quorum.vclock) IS 'implementation of *>= operator';
CREATE FUNCTION quorum.vclock_canonical_cmp(quorum.vclock, quorum.vclock) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_canonical_cmp(quorum.vclock, quorum.vclock) IS 'less-equal-greater';

CREATE OPERATOR quorum.*< (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_lt,
	COMMUTATOR = OPERATOR(quorum.*>), NEGATOR = OPERATOR(quorum.*>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
COMMENT ON OPERATOR quorum.*< (quorum.vclock, quorum.vclock) IS 'sorts before, in the canonical order';
CREATE OPERATOR quorum.*<= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_le,
	COMMUTATOR = OPERATOR(quorum.*>=), NEGATOR = OPERATOR(quorum.*>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
COMMENT ON OPERATOR quorum.*<= (quorum.vclock, quorum.vclock) IS 'sorts before or is equal, in the canonical order';
CREATE OPERATOR quorum.*> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_gt,
	COMMUTATOR = OPERATOR(quorum.*<), NEGATOR = OPERATOR(quorum.*<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
COMMENT ON OPERATOR quorum.*> (quorum.vclock, quorum.vclock) IS 'sorts after, in the canonical order';
CREATE OPERATOR quorum.*>= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_ge,
	COMMUTATOR = OPERATOR(quorum.*<=), NEGATOR = OPERATOR(quorum.*<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);
COMMENT ON OPERATOR quorum.*>= (quorum.vclock, quorum.vclock) IS 'sorts after or is equal, in the canonical order';

CREATE FUNCTION quorum.vclock_hash(quorum.vclock) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_hash(quorum.vclock) IS 'hash';
CREATE FUNCTION quorum.vclock_hash_extended(quorum.vclock, bigint) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_hash_extended(quorum.vclock, bigint) IS 'hash';

CREATE OPERATOR CLASS quorum.vclock_canonical_ops DEFAULT FOR TYPE quorum.vclock USING btree AS
	OPERATOR 1 quorum.*<, OPERATOR 2 quorum.*<=, OPERATOR 3 quorum.=,
	OPERATOR 4 quorum.*>=, OPERATOR 5 quorum.*>,
	FUNCTION 1 quorum.vclock_canonical_cmp(quorum.vclock, quorum.vclock);

CREATE OPERATOR CLASS quorum.vclock_ops DEFAULT FOR TYPE quorum.vclock USING hash AS
	OPERATOR 1 quorum.=,
	FUNCTION 1 quorum.vclock_hash(quorum.vclock),
	FUNCTION 2 quorum.vclock_hash_extended(quorum.vclock, bigint);

-- functions

CREATE FUNCTION quorum.vclock_tick(clock quorum.vclock, node text) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_tick(quorum.vclock, text) IS 'the clock after an event of that node';
CREATE FUNCTION quorum.vclock_tick(clock quorum.vclock, node_id bigint) RETURNS quorum.vclock
AS 'MODULE_PATHNAME', 'vclock_tick_id' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_tick(quorum.vclock, bigint) IS 'the clock after an event of that node';
CREATE FUNCTION quorum.vclock_merge(a quorum.vclock, b quorum.vclock) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_merge(quorum.vclock, quorum.vclock) IS 'the larger counter of each node';
CREATE FUNCTION quorum.vclock_get(clock quorum.vclock, node text) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_get(quorum.vclock, text) IS 'counter of a node; 0 if the clock lacks it';
CREATE FUNCTION quorum.vclock_entries(clock quorum.vclock, OUT node text, OUT counter bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_entries(quorum.vclock) IS 'the counters as rows';
CREATE FUNCTION quorum.vclock_prune(clock quorum.vclock, keep text[]) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_prune(quorum.vclock, text[]) IS 'the clock with only these nodes';
CREATE FUNCTION quorum.vclock_limit(clock quorum.vclock, max_entries integer) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_limit(quorum.vclock, integer) IS 'the clock with only the largest counters';

CREATE AGGREGATE quorum.vclock_merge(quorum.vclock) (
	SFUNC = quorum.vclock_merge, STYPE = quorum.vclock,
	COMBINEFUNC = quorum.vclock_merge, PARALLEL = SAFE
);
COMMENT ON AGGREGATE quorum.vclock_merge(quorum.vclock) IS 'the largest counter of each node in all input values';

CREATE FUNCTION quorum.vclock_to_jsonb(quorum.vclock) RETURNS jsonb
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_to_jsonb(quorum.vclock) IS 'convert vclock to a jsonb object of integers';
CREATE FUNCTION quorum.vclock_from_jsonb(jsonb) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.vclock_from_jsonb(jsonb) IS 'convert a jsonb object of integers to vclock';

CREATE CAST (quorum.vclock AS jsonb) WITH FUNCTION quorum.vclock_to_jsonb(quorum.vclock);
CREATE CAST (jsonb AS quorum.vclock) WITH FUNCTION quorum.vclock_from_jsonb(jsonb);
-- The operators and aggregates of the clock types, for sessions that lack quorum in their search_path
--
-- Such a session only finds those in pg_catalog. Moving ours there would break dumps and programs that
-- name them with their schema, and a copy could not use indexes, since an operator family takes one
-- operator for each pair of types. So the copies take a domain over the type. PostgreSQL converts to
-- it by itself and at no cost, as from varchar to text. Where both are visible, the original is the
-- exact match, so a statement means the same on members of all versions.

CREATE DOMAIN quorum.hlc_operand AS quorum.hlc;
COMMENT ON DOMAIN quorum.hlc_operand IS 'hlc, as the operators and aggregates in pg_catalog take it';
CREATE DOMAIN quorum.lamport_operand AS quorum.lamport;
COMMENT ON DOMAIN quorum.lamport_operand IS 'lamport, as the operators and aggregates in pg_catalog take it';
CREATE DOMAIN quorum.vclock_operand AS quorum.vclock;
COMMENT ON DOMAIN quorum.vclock_operand IS 'vclock, as the operators and aggregates in pg_catalog take it';

-- Every update runs this block again, so it skips the types that have their copies.
DO $$
DECLARE
	base regtype;
	operand regtype;
	o record;
	member record;
BEGIN
	FOREACH operand IN ARRAY '{quorum.hlc_operand, quorum.lamport_operand, quorum.vclock_operand}'::regtype[] LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_operator WHERE oprleft = operand);
		base := (SELECT typbasetype FROM pg_type WHERE oid = operand);

		-- BRIN also looks for an operator between the type of the column and that of the operand.
		FOR o IN
			SELECT op.*, p.*, lanname, is_copy, obj_description(op.oid, 'pg_operator') AS description,
				CASE WHEN is_copy THEN 'pg_catalog' ELSE 'quorum' END AS schema,
				CASE WHEN is_copy AND oprleft = base THEN operand ELSE oprleft::regtype END AS left_type,
				CASE WHEN oprright = base THEN operand ELSE oprright::regtype END AS right_type,
				(SELECT oprname FROM pg_operator WHERE oid = op.oprcom AND is_copy) AS commutator,
				(SELECT oprname FROM pg_operator WHERE oid = op.oprnegate AND is_copy) AS negator
			FROM pg_operator op JOIN pg_proc p ON p.oid = oprcode JOIN pg_language l ON l.oid = prolang,
				(VALUES (true), (false)) v(is_copy)
			WHERE oprnamespace = 'quorum'::regnamespace AND base IN (oprleft, oprright) AND (is_copy OR EXISTS (
				SELECT FROM pg_amop JOIN pg_am am ON am.oid = amopmethod WHERE amopopr = op.oid AND amname = 'brin'))
			ORDER BY proname, is_copy
		LOOP
			EXECUTE format('CREATE FUNCTION quorum.%I(%s, %s) RETURNS %s AS %s LANGUAGE %s %s STRICT %s PARALLEL SAFE',
				o.proname || '_operand', o.left_type, o.right_type, o.prorettype::regtype,
				concat_ws(', ', quote_literal(o.probin), quote_literal(o.prosrc)), o.lanname,
				CASE o.provolatile WHEN 'i' THEN 'IMMUTABLE' ELSE 'STABLE' END, CASE WHEN o.proleakproof THEN 'LEAKPROOF' END);
			EXECUTE format('COMMENT ON FUNCTION quorum.%I(%s, %s) IS %L',
				o.proname || '_operand', o.left_type, o.right_type, format('implementation of %s operator', o.oprname));
			EXECUTE format('CREATE OPERATOR %s.%s (%s)', o.schema, o.oprname, concat_ws(', ',
				format('LEFTARG = %s, RIGHTARG = %s, FUNCTION = quorum.%I', o.left_type, o.right_type, o.proname || '_operand'),
				'COMMUTATOR = OPERATOR(pg_catalog.' || o.commutator || ')', 'NEGATOR = OPERATOR(pg_catalog.' || o.negator || ')',
				'RESTRICT = ' || nullif(o.oprrest, 0)::regproc, 'JOIN = ' || nullif(o.oprjoin, 0)::regproc,
				CASE WHEN o.oprcanhash AND o.is_copy THEN 'HASHES' END, CASE WHEN o.oprcanmerge AND o.is_copy THEN 'MERGES' END));
			EXECUTE format('COMMENT ON OPERATOR %s.%s (%s, %s) IS %L', o.schema, o.oprname, o.left_type, o.right_type, o.description);
		END LOOP;

		FOR member IN
			SELECT opfname, amname, format('OPERATOR %s %s.%s (%s, %s)', amopstrategy, schema, oprname, left_type, operand) AS item
			FROM pg_amop JOIN pg_operator op ON op.oid = amopopr JOIN pg_opfamily f ON f.oid = amopfamily JOIN pg_am am ON am.oid = opfmethod,
				(VALUES ('pg_catalog', operand), ('quorum', base)) v(schema, left_type)
			WHERE amoplefttype = base AND opfnamespace = 'quorum'::regnamespace AND (left_type = operand OR amname = 'brin')
			UNION ALL
			SELECT opfname, amname, format('FUNCTION %s (%s, %s) %s', amprocnum, left_type, right_type, amproc::regprocedure)
			FROM pg_amproc JOIN pg_opfamily f ON f.oid = amprocfamily JOIN pg_am am ON am.oid = opfmethod,
				(VALUES (operand, operand), (base, operand), (operand, base)) v(left_type, right_type)
			WHERE amproclefttype = base AND opfnamespace = 'quorum'::regnamespace
				AND (amname = 'btree' AND amprocnum = 1 OR amname = 'hash' AND left_type = right_type)
		LOOP
			EXECUTE format('ALTER OPERATOR FAMILY quorum.%I USING %s ADD %s', member.opfname, member.amname, member.item);
		END LOOP;

		FOR o IN
			SELECT proname, aggtransfn::regproc, oprname, obj_description(p.oid, 'pg_proc') AS description
			FROM pg_aggregate JOIN pg_proc p ON p.oid = aggfnoid LEFT JOIN pg_operator op ON op.oid = aggsortop
			WHERE pronamespace = 'quorum'::regnamespace AND proargtypes[0] = base ORDER BY proname
		LOOP
			EXECUTE format('CREATE AGGREGATE pg_catalog.%I(%s) (SFUNC = %s, STYPE = %s, COMBINEFUNC = %3$s, PARALLEL = SAFE%5$s)',
				o.proname, operand, o.aggtransfn, base, ', SORTOP = OPERATOR(pg_catalog.' || o.oprname || ')');
			EXECUTE format('COMMENT ON AGGREGATE pg_catalog.%I(%s) IS %L', o.proname, operand, o.description);
		END LOOP;
	END LOOP;
END
$$;
-- The watermark (src/node/clock/README.md)

CREATE FUNCTION quorum.hlc_watermark() RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_hlc_watermark' LANGUAGE C STABLE PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.hlc_watermark() IS
	'timestamp up to which the current snapshot shows all rows that synchronous tables will ever get from hlc_now()';

CREATE FUNCTION quorum._watermark_state(
	OUT watermark timestamptz, OUT unheard_for interval, OUT node_id bigint, OUT pid integer,
	OUT is_silent boolean, OUT gid text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_watermark_state' LANGUAGE C VOLATILE PARALLEL RESTRICTED ROWS 1;

-- The row of quorum.health, which exists only while clients use the watermark. A healthy watermark
-- is less than a second old, and then no cause is named.
CREATE VIEW quorum._watermark_health AS
WITH watermark AS (
	SELECT w.*, m.node_name, age, CASE WHEN age < '1 s' THEN 'none' WHEN gid IS NOT NULL THEN 'prepared'
			WHEN unheard_for > '1 s' THEN 'leader' WHEN is_silent THEN 'silence'
			WHEN pid IS NOT NULL THEN 'session' ELSE 'proposal' END AS cause
	FROM quorum._watermark_state() w LEFT JOIN quorum._members() m USING (node_id),
		LATERAL (SELECT clock_timestamp() - watermark) a(age)
)
SELECT 'watermark' AS check_name,
	CASE WHEN cause IN ('silence', 'session', 'proposal') THEN node_name END AS node_name,
	CASE WHEN age < '10 s' THEN 'ok' ELSE 'warning' END AS state,
	CASE WHEN cause = 'none' THEN 'less than a second old'
		ELSE coalesce(round(extract(epoch FROM age)) || ' s old', 'not known yet') || ', held back by ' ||
			CASE cause WHEN 'prepared' THEN format('prepared transaction %L', gid)
				WHEN 'leader' THEN 'the lack of a leader'
				WHEN 'silence' THEN 'a member that the leader does not hear'
				WHEN 'session' THEN format('the transaction of process %s', pid)
				ELSE 'a commit that is not decided' END END AS detail,
	CASE cause WHEN 'prepared' THEN 'Finish it with COMMIT PREPARED or ROLLBACK PREPARED.'
		WHEN 'session' THEN 'It has called quorum.hlc_now(), and is still open: see pg_stat_activity on that member.'
		ELSE 'It goes on by itself while a majority can commit: see the other checks.' END AS hint
FROM watermark;
GRANT SELECT ON quorum._watermark_health TO PUBLIC;
-- Whose registers and locks are (src/features/role_objects/role_objects.c)
--
-- OIDs differ between members, so what a role stores carries a name. That of a register or a
-- lock cannot be rewritten in a transaction. It is therefore a tag, which stays while its role
-- is renamed or gives it away. A role's first tag is its name.

-- The tags that no role gives out any more. Changed only by entries of the log.
CREATE TABLE quorum._retired_tag (
	tag name PRIMARY KEY,
	role name						-- who owns what has it; NULL: that was dropped
);
REVOKE ALL ON quorum._retired_tag FROM PUBLIC;
GRANT SELECT ON quorum._retired_tag TO PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._retired_tag', '1.1');

-- The tag that the role of this name gives out.
CREATE FUNCTION quorum._role_tag(role name) RETURNS name
AS 'MODULE_PATHNAME', 'quorum_role_tag' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;

-- Has the member the role's rights, or can it SET ROLE? From PostgreSQL 16 on, a membership may give neither.
CREATE FUNCTION quorum._acts_as(member name, role oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_acts_as' LANGUAGE C STABLE STRICT PARALLEL SAFE;

-- All tags of all roles. Locks have only the hash.
CREATE VIEW quorum._tags AS
SELECT tag, hashtextextended(tag::text COLLATE "C", 0) AS hash, role
FROM (SELECT tag, role FROM quorum._retired_tag UNION ALL SELECT quorum._role_tag(rolname), rolname FROM pg_roles) s;
GRANT SELECT ON quorum._tags TO PUBLIC;

-- The role that owns what has this tag; NULL: that was dropped.
CREATE FUNCTION quorum._tag_owner(tag name) RETURNS name
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	owner name;
BEGIN
	SELECT t.role INTO owner FROM quorum._retired_tag t WHERE t.tag = $1;
	IF FOUND THEN
		RETURN owner;
	ELSIF starts_with($1, 'pg_') THEN
		SELECT t.role INTO owner FROM quorum._tags t WHERE t.tag = $1;
	END IF;
	RETURN coalesce(owner, $1);
END
$$;

-- Part of the log: what has a tag of this role now belongs to the heir, or is dropped.
CREATE FUNCTION quorum._pass_tags(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._retired_tag s SET role = $2 WHERE s.role = $1;
	INSERT INTO quorum._retired_tag VALUES (quorum._role_tag($1), $2);
$$;
REVOKE ALL ON FUNCTION quorum._pass_tags(name, name) FROM PUBLIC;
-- What is added to the log index of a grant to make its fencing token (src/features/lock/sql/lock_token.c)

-- No row stands for 0. Changed only by entries of the log.
CREATE TABLE quorum._token_base (base bigint NOT NULL);
REVOKE ALL ON quorum._token_base FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._token_base', '1.1');

CREATE FUNCTION quorum._shown_token(log_index bigint) RETURNS bigint
LANGUAGE sql STABLE
RETURN log_index + coalesce((TABLE quorum._token_base), 0);

-- Part of the log.
CREATE FUNCTION quorum._raise_token_base(base bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._token_base WHERE base < $1;
	INSERT INTO quorum._token_base SELECT $1 WHERE NOT EXISTS (TABLE quorum._token_base);
$$;
REVOKE ALL ON FUNCTION quorum._shown_token(bigint), quorum._raise_token_base(bigint) FROM PUBLIC;
-- Advisory locks, leases, fencing (doc/using/locks.md)

--
-- State. Changed only by entries of the log, so that it is the same on all
-- members (src/features/lock/lock_apply.c).
--

-- One row per held grant. token: index of the entry. node_id, incarnation and
-- session name the owner; for a lease's they say who asked. Unsigned numbers
-- of 64 bits are kept as the bigint of the same bits, times in milliseconds.
CREATE TABLE quorum.lock_grant (
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	node_id bigint NOT NULL,
	incarnation bigint NOT NULL,
	session bigint NOT NULL,
	pid bigint NOT NULL,
	lease uuid,
	request_node bigint NOT NULL,
	request_boot bigint NOT NULL,
	request_counter bigint NOT NULL,
	max_hold bigint NOT NULL,
	delay bigint NOT NULL,
	lease_time bigint NOT NULL,
	hold_count bigint NOT NULL,
	acquired_at timestamptz NOT NULL,
	role bigint NOT NULL,	-- hash of the name of the role that asked
	PRIMARY KEY (key, key_type, token)
) WITH (fillfactor = 50);
COMMENT ON TABLE quorum.lock_grant IS 'internal: locks that are held';

-- Released grants, for check_fence. Kept until a later grant conflicts with them, for at most
-- a day, and only the most recent ones.
CREATE TABLE quorum.lock_memory (
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	released bigint NOT NULL,
	released_at timestamptz NOT NULL,
	PRIMARY KEY (key, key_type, token)
);
COMMENT ON TABLE quorum.lock_memory IS 'internal: released locks, for check_fence()';
CREATE INDEX lock_memory_released ON quorum.lock_memory (released);

CREATE TABLE quorum.lock_lease (
	lease uuid PRIMARY KEY,
	index bigint NOT NULL,
	ttl bigint NOT NULL,
	node_id bigint NOT NULL,
	incarnation bigint NOT NULL,
	pid bigint NOT NULL,
	opened_at timestamptz NOT NULL,
	name text COLLATE "C",
	role bigint NOT NULL
);
COMMENT ON TABLE quorum.lock_lease IS 'internal: open leases';

-- The most recently revoked locks.
CREATE TABLE quorum.lock_loss (
	index bigint NOT NULL,
	n integer NOT NULL,
	key text COLLATE "C" NOT NULL,
	key_type smallint NOT NULL,
	token bigint NOT NULL,
	mode smallint NOT NULL,
	node_id bigint NOT NULL,
	pid bigint NOT NULL,
	lease uuid,
	cause smallint NOT NULL,
	lost_at timestamptz NOT NULL,
	role text COLLATE "C",
	reason text COLLATE "C",
	PRIMARY KEY (index, n)
);
COMMENT ON TABLE quorum.lock_loss IS 'internal: the rows behind quorum.lock_history';

REVOKE ALL ON quorum.lock_grant, quorum.lock_memory, quorum.lock_lease, quorum.lock_loss FROM PUBLIC;

--
-- Locks
--

-- of the session: until unlocked, or the session ends

CREATE FUNCTION quorum.advisory_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(text) IS
	'waits for an exclusive lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(text) IS
	'waits for a shared lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(bigint) IS
	'waits for an exclusive lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint) IS
	'waits for a shared lock of the session, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';

-- of the transaction: until it ends, or the savepoint before it is rolled back

CREATE FUNCTION quorum.advisory_xact_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock(text) IS
	'waits for an exclusive lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock(text, interval) IS
	'as advisory_xact_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(text) IS
	'waits for a shared lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(text, interval) IS
	'as advisory_xact_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock(bigint) IS
	'waits for an exclusive lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock(bigint, interval) IS
	'as advisory_xact_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_xact_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_xact_lock_shared(bigint) IS
	'waits for a shared lock that ends with the transaction, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_xact_lock_shared(bigint, interval) IS
	'as advisory_xact_lock_shared(), but NULL if not acquired within wait';

-- of a lease: until unlocked by token, or the lease ends

CREATE FUNCTION quorum.advisory_lock(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(text, uuid) IS
	'waits for an exclusive lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(text, interval, uuid) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(text, uuid) IS
	'waits for a shared lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(text, interval, uuid) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock(bigint, uuid) IS
	'waits for an exclusive lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock(bigint, interval, uuid) IS
	'as advisory_lock(), but NULL if not acquired within wait';
CREATE FUNCTION quorum.advisory_lock_shared(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_shared(bigint, uuid) IS
	'waits for a shared lock under a lease, and returns its fencing token';
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.try_advisory_lock_shared(bigint, interval, uuid) IS
	'as advisory_lock_shared(), but NULL if not acquired within wait';

-- several at once: all or none

CREATE FUNCTION quorum.advisory_lock_many(keys text[]) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_many(text[]) IS
	'waits for exclusive locks on all keys at once, and returns a fencing token for each';
CREATE FUNCTION quorum.advisory_lock_many(keys text[], lease uuid) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_lock_many(text[], uuid) IS
	'waits for exclusive locks on all keys at once, and returns a fencing token for each';

-- releasing

CREATE FUNCTION quorum.advisory_unlock(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock(text) IS
	'releases an exclusive lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_shared(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_shared(text) IS
	'releases a shared lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_token(key text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_token(text, bigint) IS
	'releases the lock if it is held with this token; otherwise false';
CREATE FUNCTION quorum.advisory_unlock(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock(bigint) IS
	'releases an exclusive lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_shared(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_shared(bigint) IS
	'releases a shared lock of the session; false if it holds none';
CREATE FUNCTION quorum.advisory_unlock_token(key bigint, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_token(bigint, bigint) IS
	'releases the lock if it is held with this token; otherwise false';
CREATE FUNCTION quorum.advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_all' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.advisory_unlock_all() IS
	'releases all locks of the session, but not those of its transaction';

--
-- Replacements for pg_advisory_lock() and related functions (quorum.cluster_advisory_locks)
--

CREATE FUNCTION quorum.pg_advisory_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock(bigint) IS 'replaces pg_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock(integer, integer) IS
	'replaces pg_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(bigint) IS
	'replaces pg_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_lock_shared(integer, integer) IS
	'replaces pg_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock(bigint) IS 'replaces pg_try_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock(integer, integer) IS
	'replaces pg_try_advisory_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(bigint) IS
	'replaces pg_try_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) IS
	'replaces pg_try_advisory_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(bigint) IS
	'replaces pg_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock(integer, integer) IS
	'replaces pg_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) IS
	'replaces pg_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) IS
	'replaces pg_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(bigint) IS
	'replaces pg_try_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) IS
	'replaces pg_try_advisory_xact_lock(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) IS
	'replaces pg_try_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) IS
	'replaces pg_try_advisory_xact_lock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock(bigint) IS 'replaces pg_advisory_unlock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock(integer, integer) IS
	'replaces pg_advisory_unlock(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(bigint) IS
	'replaces pg_advisory_unlock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) IS
	'replaces pg_advisory_unlock_shared(): applies on all members';
CREATE FUNCTION quorum.pg_advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_all' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_advisory_unlock_all() IS 'replaces pg_advisory_unlock_all(): applies on all members';

-- fencing

CREATE FUNCTION quorum.check_fence(key text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.check_fence(text, bigint) IS
	'lets this transaction commit only if no conflicting lock was granted after the token (Q0001)';
CREATE FUNCTION quorum.check_fence(key bigint, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.check_fence(bigint, bigint) IS
	'lets this transaction commit only if no conflicting lock was granted after the token (Q0001)';

-- administration

CREATE FUNCTION quorum.break_lock(key text, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.break_lock(text, text) IS
	'takes a lock from its holders; quorum.lock_history keeps the reason';
CREATE FUNCTION quorum.break_lock(key bigint, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.break_lock(bigint, text) IS
	'takes a lock from its holders; quorum.lock_history keeps the reason';

REVOKE ALL ON FUNCTION quorum.break_lock(text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.break_lock(bigint, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.break_lock(text, text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.break_lock(bigint, text) TO quorum_admin;

--
-- Leases
--

CREATE FUNCTION quorum.lease_open(ttl interval, name text DEFAULT NULL) RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_lease_open' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_open(interval, text) IS
	'opens a lease, under which any connection can hold locks, and returns its id';
CREATE FUNCTION quorum.lease_renew(lease uuid) RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lease_renew' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_renew(uuid) IS
	'restarts a lease''s time to live; returns for how long it is valid, counted from before the call';
CREATE FUNCTION quorum.lease_close(lease uuid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lease_close' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lease_close(uuid) IS 'ends a lease, and releases its locks';

--
-- What there is
--

CREATE FUNCTION quorum._locks(
	OUT key_type text, OUT key text, OUT mode text, OUT granted boolean, OUT node_id bigint,
	OUT pid integer, OUT lease uuid, OUT token bigint, OUT hold_count bigint,
	OUT acquired_at timestamptz, OUT expires_in interval, OUT queue_position bigint,
	OUT waited interval)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_locks' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- While process pid of node waits for a lock: a deadlock that neither the leader nor PostgreSQL
-- sees, and that this process has to end; NULL: none. PostgreSQL's own locks are those of this server.
CREATE FUNCTION quorum._deadlock(node bigint, pid integer) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE
	me(name) AS (SELECT $1 || '/' || $2),
	lock AS MATERIALIZED (
		SELECT key_type, key, mode, granted, node_id || '/' || pid AS session FROM quorum._locks()),
	edge(waiter, holder, here) AS MATERIALIZED (
		SELECT $1 || '/' || a.pid, $1 || '/' || b, true
		FROM pg_stat_activity a, unnest(pg_blocking_pids(a.pid)) b WHERE a.wait_event_type = 'Lock'
		UNION ALL
		SELECT w.session, g.session, false FROM lock w JOIN lock g USING (key_type, key)
		WHERE NOT w.granted AND g.granted AND w.session <> g.session AND 'exclusive' IN (w.mode, g.mode)),
	ahead(name) AS (
		SELECT holder FROM edge, me WHERE waiter = me.name
		UNION SELECT holder FROM ahead JOIN edge ON waiter = ahead.name),
	behind(name) AS (
		SELECT waiter FROM edge, me WHERE holder = me.name
		UNION SELECT waiter FROM behind JOIN edge ON holder = behind.name),
	cycle AS MATERIALIZED (SELECT name FROM ahead INTERSECT SELECT name FROM behind)
	SELECT string_agg(name, ', ' ORDER BY name) FROM cycle
	HAVING bool_or(name = (SELECT name FROM me))
		AND EXISTS (SELECT FROM edge WHERE here AND waiter IN (SELECT name FROM cycle) AND holder IN (SELECT name FROM cycle))
		AND (SELECT name FROM me) = (SELECT max(waiter) FROM edge
			WHERE NOT here AND starts_with(waiter, $1 || '/')
				AND waiter IN (SELECT name FROM cycle) AND holder IN (SELECT name FROM cycle))
$$;
REVOKE ALL ON FUNCTION quorum._deadlock(bigint, integer) FROM PUBLIC;

CREATE VIEW quorum.locks AS
SELECT l.key_type, l.key, l.mode, l.granted, m.node_name, l.pid, l.lease, l.token, l.hold_count,
	l.acquired_at, l.expires_in, l.queue_position, l.waited
FROM quorum._locks() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
COMMENT ON VIEW quorum.locks IS 'locks of the cluster that are held, and who waits for them';
COMMENT ON COLUMN quorum.locks.key_type IS 'text, bigint, election, pg_advisory, row or semaphore';
COMMENT ON COLUMN quorum.locks.key IS 'the lock''s key';
COMMENT ON COLUMN quorum.locks.mode IS 'exclusive, shared or permit';
COMMENT ON COLUMN quorum.locks.granted IS 'false for a request that waits';
COMMENT ON COLUMN quorum.locks.node_name IS 'member of the session that asked';
COMMENT ON COLUMN quorum.locks.pid IS 'process of that session';
COMMENT ON COLUMN quorum.locks.lease IS 'the lease under which it is held; shown to quorum_admin only';
COMMENT ON COLUMN quorum.locks.token IS 'the fencing token';
COMMENT ON COLUMN quorum.locks.hold_count IS
	'how often it is held; for a session''s lock known on its own server only';
COMMENT ON COLUMN quorum.locks.acquired_at IS 'when it was granted';
COMMENT ON COLUMN quorum.locks.expires_in IS
	'time left without a renewal; for a session''s lock known on its own server only';
COMMENT ON COLUMN quorum.locks.queue_position IS
	'place of a request in the queue, as the leader reported it within the last second';
COMMENT ON COLUMN quorum.locks.waited IS 'how long the request has waited';

CREATE FUNCTION quorum._leases(
	OUT lease uuid, OUT name text, OUT ttl interval, OUT expires_in interval, OUT node_id bigint,
	OUT pid integer, OUT opened_at timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_leases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.leases AS
SELECT l.lease, l.name, l.ttl, l.expires_in, m.node_name, l.pid, l.opened_at
FROM quorum._leases() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
COMMENT ON VIEW quorum.leases IS 'leases that are open, and by whom they were opened';
COMMENT ON COLUMN quorum.leases.lease IS 'id of the lease';
COMMENT ON COLUMN quorum.leases.name IS 'the name given to lease_open()';
COMMENT ON COLUMN quorum.leases.ttl IS 'its time to live';
COMMENT ON COLUMN quorum.leases.expires_in IS 'time left without a renewal';
COMMENT ON COLUMN quorum.leases.node_name IS 'member of the session that opened it';
COMMENT ON COLUMN quorum.leases.pid IS 'process of that session';
COMMENT ON COLUMN quorum.leases.opened_at IS 'when it was opened';

CREATE FUNCTION quorum._lock_history(
	OUT key_type text, OUT key text, OUT mode text, OUT token bigint, OUT node_id bigint,
	OUT pid integer, OUT lease uuid, OUT cause text, OUT role text, OUT reason text,
	OUT lost_at timestamptz, OUT index bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_lock_history' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.lock_history AS
SELECT h.key_type, h.key, h.mode, h.token, m.node_name, h.pid, h.lease, h.cause, h.role, h.reason,
	h.lost_at, h.index
FROM quorum._lock_history() h LEFT JOIN quorum._members() m ON m.node_id = h.node_id;
COMMENT ON VIEW quorum.lock_history IS 'locks that were taken away from their holders';
COMMENT ON COLUMN quorum.lock_history.key_type IS 'as in quorum.locks';
COMMENT ON COLUMN quorum.lock_history.key IS 'the lock''s key';
COMMENT ON COLUMN quorum.lock_history.mode IS 'the mode in which it was held';
COMMENT ON COLUMN quorum.lock_history.token IS 'its fencing token';
COMMENT ON COLUMN quorum.lock_history.node_name IS 'member of the holder';
COMMENT ON COLUMN quorum.lock_history.pid IS 'process of the holder';
COMMENT ON COLUMN quorum.lock_history.lease IS 'the lease under which it was held';
COMMENT ON COLUMN quorum.lock_history.cause IS
	'why it was taken away, such as lease expired, server restarted, hold time over or broken';
COMMENT ON COLUMN quorum.lock_history.role IS 'the role that called break_lock()';
COMMENT ON COLUMN quorum.lock_history.reason IS 'the reason given to break_lock()';
COMMENT ON COLUMN quorum.lock_history.lost_at IS 'when it was taken away';
COMMENT ON COLUMN quorum.lock_history.index IS 'the log entry that did it';

REVOKE ALL ON FUNCTION quorum._leases() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._leases() TO quorum_admin;
GRANT SELECT ON quorum.locks, quorum.lock_history TO PUBLIC;
GRANT SELECT ON quorum.leases TO quorum_admin;

-- What is left of the quotas: in all, where role is NULL, and of each role.
CREATE VIEW quorum.lock_usage AS
SELECT s.role, count(*) FILTER (WHERE NOT u.is_lease) AS locks, count(*) FILTER (WHERE u.is_lease) AS leases,
	current_setting(CASE WHEN grouping(s.role) = 1 THEN 'quorum.max_locks' ELSE 'quorum.max_locks_per_role' END)::bigint AS quota
FROM (SELECT role, false AS is_lease FROM quorum.lock_grant UNION ALL SELECT role, true FROM quorum.lock_lease) u
LEFT JOIN quorum._tags s ON s.hash = u.role
GROUP BY GROUPING SETS ((), (s.role)) HAVING s.role IS NOT NULL OR grouping(s.role) = 1;
COMMENT ON VIEW quorum.lock_usage IS 'locks and leases that count against the quotas';
COMMENT ON COLUMN quorum.lock_usage.role IS 'the role; NULL for the total';
COMMENT ON COLUMN quorum.lock_usage.locks IS 'locks that are held';
COMMENT ON COLUMN quorum.lock_usage.leases IS 'leases that are open';
COMMENT ON COLUMN quorum.lock_usage.quota IS 'quorum.max_locks_per_role, or quorum.max_locks for the total';
GRANT SELECT ON quorum.lock_usage TO PUBLIC;

-- What this session may rely on: how long its locks are certainly its own (NULL:
-- it holds none), and which of them were taken away.
CREATE FUNCTION quorum.lock_safe_time() RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lock_safe_time' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lock_safe_time() IS
	'for how long this session''s locks are certainly its own; NULL if it holds none';

CREATE FUNCTION quorum.lost_locks(OUT key_type text, OUT key text, OUT mode text, OUT token bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_lost_locks' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.lost_locks() IS 'locks that were taken away from this session';

--
-- Fencing by the rows themselves
--

CREATE FUNCTION quorum.fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_fence_row' LANGUAGE C;
COMMENT ON FUNCTION quorum.fence_row() IS 'trigger that fence_table() puts on a table';
-- a role that may put it on a table may use quorum.fence_table()
REVOKE ALL ON FUNCTION quorum.fence_row() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.fence_row() TO quorum_admin;

-- Any role that may create a child needs it. It applies only the fences of the table's own ancestors.
CREATE FUNCTION quorum.inherited_fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_inherited_fence_row' LANGUAGE C;
COMMENT ON FUNCTION quorum.inherited_fence_row() IS 'trigger of the children that inherit from a fenced table';

CREATE FUNCTION quorum._fence_children(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_fence_children' LANGUAGE C VOLATILE STRICT;
REVOKE ALL ON FUNCTION quorum._fence_children(regclass) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._fence_children(regclass) TO quorum_admin;

CREATE FUNCTION quorum._fixed_resource(resource "any") RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fixed_resource' LANGUAGE C STABLE STRICT;
GRANT EXECUTE ON FUNCTION quorum._fixed_resource("any") TO quorum_admin;

-- As the caller, who sees all committed rows of its own tables, whatever the isolation level and their policies.
CREATE FUNCTION quorum._execute_on_latest(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_execute_on_latest' LANGUAGE C VOLATILE STRICT SET row_security = off;
REVOKE ALL ON FUNCTION quorum._execute_on_latest(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._execute_on_latest(text) TO quorum_admin;

-- The table beside rel that remembers the highest token of each resource.
-- A fence that is left from a former cluster may have the id of any table.
CREATE FUNCTION quorum._fence_memory(rel regclass) RETURNS regclass
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT r.relid::regclass FROM pg_trigger t
	JOIN quorum.replicated_table r
		ON r.table_id = split_part(encode(t.tgargs, 'escape'), '\000', 1)::integer
	WHERE t.tgrelid = rel AND t.tgname = 'quorum_fence'
		AND ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = r.relid AND attnum IN (1, 2) ORDER BY attnum) = '{resource,token}'
$$;
GRANT EXECUTE ON FUNCTION quorum._fence_memory(regclass) TO quorum_admin;

-- fence_table(rel, key_expression, token_column) - refuse rows with a token that
-- is older than one seen for their resource before. Travels to all members.
CREATE FUNCTION quorum.fence_table(rel regclass, key_expression text, token_column name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	rel_schema name;
	rel_name name;
	rel_owner name;
	memory_name text;
	memory_id integer;
	column_type regtype;
BEGIN
	IF rel IS NULL OR key_expression IS NULL OR token_column IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments of quorum.fence_table must not be null';
	END IF;
	SELECT n.nspname, c.relname, pg_get_userbyid(c.relowner) INTO rel_schema, rel_name, rel_owner
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = rel;
	IF NOT EXISTS (SELECT FROM quorum.replicated_table WHERE relid = rel) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('table "%s" is not a replicated table', rel_name),
			HINT = 'Use quorum.add_table first: a fence has to hold on all servers.';
	END IF;
	IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE duplicate_object USING MESSAGE = format('table "%s" has a fence already', rel_name),
			HINT = 'Use quorum.unfence_table first.';
	END IF;
	SELECT atttypid INTO column_type FROM pg_attribute
	WHERE attrelid = rel AND attname = token_column AND attnum > 0 AND NOT attisdropped;
	IF column_type IS NULL THEN
		RAISE undefined_column USING
			MESSAGE = format('column "%s" of table "%s" does not exist', token_column, rel_name);
	END IF;
	IF column_type NOT IN ('bigint'::regtype, 'integer'::regtype) THEN
		RAISE datatype_mismatch USING
			MESSAGE = format('column "%s" of table "%s" is not of type bigint', token_column, rel_name),
			DETAIL = 'Fencing tokens are bigint.';
	END IF;
	-- an expression over a row of the table, and nothing else
	BEGIN
		EXECUTE format('SELECT pg_typeof((%s)::text) FROM (SELECT (NULL::%s).*) AS %I',
			key_expression, rel, rel_name);
	EXCEPTION WHEN syntax_error OR undefined_column OR undefined_function OR cannot_coerce OR grouping_error THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('"%s" is not an expression over columns of table "%s"', key_expression, rel_name),
			DETAIL = SQLERRM;
	END;

	-- no row may come between what is looked at and the trigger
	EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', rel);
	memory_name := left(rel_name, 57) || '_fence';
	PERFORM quorum.execute_ddl(format(
		'CREATE TABLE %I.%I (resource text COLLATE pg_catalog."C" PRIMARY KEY, token bigint NOT NULL)',
		rel_schema, memory_name));
	PERFORM quorum.add_table(format('%I.%I', rel_schema, memory_name)::regclass);
	PERFORM quorum._execute_on_latest(format(
		'INSERT INTO %I.%I SELECT resource, max(t) FROM (SELECT (%s), %I FROM %s AS %I OFFSET 0) AS fence(r, t), '
		'LATERAL (VALUES (r::text COLLATE "C"), (quorum._fixed_resource(r))) AS texts(resource) WHERE resource IS NOT NULL AND t IS NOT NULL GROUP BY 1',
		rel_schema, memory_name, key_expression, token_column, rel, rel_name));
	IF rel_owner <> current_user THEN
		PERFORM quorum.execute_ddl(format('ALTER TABLE %I.%I OWNER TO %I', rel_schema, memory_name, rel_owner));
	END IF;
	SELECT table_id INTO STRICT memory_id FROM quorum.replicated_table
	WHERE relid = format('%I.%I', rel_schema, memory_name)::regclass;
	PERFORM quorum.execute_ddl(format(
		'CREATE TRIGGER quorum_fence AFTER INSERT OR UPDATE ON %I.%I FOR EACH ROW EXECUTE FUNCTION quorum.fence_row(%L, %L, %L)',
		rel_schema, rel_name, memory_id, token_column, key_expression));
	PERFORM quorum._fence_children(rel);
END
$fence$;
COMMENT ON FUNCTION quorum.fence_table(regclass, text, name) IS
	'makes the table refuse a row whose token is older than one seen for its resource (Q0001). For its owner, as a '
	'member of quorum_admin';

CREATE FUNCTION quorum.unfence_table(rel regclass) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	memory regclass := quorum._fence_memory(rel);
BEGIN
	IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = rel AND tgname = 'quorum_fence') THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('table "%s" has no fence', rel);
	END IF;
	PERFORM quorum.execute_ddl(format('DROP TRIGGER quorum_fence ON %s', rel));
	PERFORM quorum._fence_children(rel);
	IF memory IS NOT NULL THEN
		PERFORM quorum.execute_ddl(format('DROP TABLE %s', memory));
	END IF;
END
$fence$;
COMMENT ON FUNCTION quorum.unfence_table(regclass) IS 'undoes fence_table(), and forgets the tokens that were seen';
-- Elections: on top of the locks (doc/using/locks.md)

-- The values published by elected leaders. Changed by entries of the log only.
CREATE TABLE quorum.election_value (
	name text COLLATE "C" PRIMARY KEY,
	token bigint NOT NULL,
	value text NOT NULL
);
COMMENT ON TABLE quorum.election_value IS 'internal: values that elected leaders have published';
REVOKE ALL ON quorum.election_value FROM PUBLIC;

CREATE FUNCTION quorum._submit_statement(sql text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_submit_statement' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._in_log() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_in_log' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._election_acquire(name text, wait interval, lease uuid, value text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_election_acquire' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum._election_notify(name text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_election_notify' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._submit_statement(text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._election_notify(text, bigint) FROM PUBLIC;

-- The channel on which changes of this election are reported: LISTEN there.
CREATE FUNCTION quorum.election_channel(name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_election_channel' LANGUAGE C IMMUTABLE PARALLEL SAFE;
COMMENT ON FUNCTION quorum.election_channel(text) IS
	'the NOTIFY channel on which changes of an election are reported';

CREATE FUNCTION quorum._published_value(name text, token bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_published_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._published_value(text, bigint) FROM PUBLIC;

-- quorum.locks is newer than the snapshot, and so must the value be. The join makes the query wait for
-- its read level, and has the value of a leader that is just being replaced.
CREATE FUNCTION quorum.election_leader(name text,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer, OUT elected_at timestamptz)
LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._refuse_on_witness();	-- it has the lock, but not the value
	SELECT l.token, coalesce(quorum._published_value(l.key, l.token), v.value), l.node_name, l.pid, l.acquired_at
	FROM quorum.locks l
	LEFT JOIN quorum.election_value v ON v.name = l.key AND v.token = l.token
	WHERE l.key_type = 'election' AND l.key = election_leader.name AND l.granted
$$;
COMMENT ON FUNCTION quorum.election_leader(text) IS 'who leads an election, and the value that it has published';

-- run by the apply worker of each member
CREATE FUNCTION quorum._election_value(name text, token bigint, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._election_value is part of the log and cannot be called';
	END IF;
	-- too late: another candidate has been elected
	IF NOT EXISTS (SELECT FROM quorum.lock_grant g
			WHERE g.key = $1 AND g.key_type = 3 AND quorum._shown_token(g.token) = $2) THEN
		RETURN;
	END IF;
	-- so that there are no more values than leaders, whose number quorum.max_locks bounds
	DELETE FROM quorum.election_value v
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND g.token + (SELECT quorum._shown_token(0)) = v.token);
	INSERT INTO quorum.election_value AS v VALUES (name, token, value)
	ON CONFLICT ON CONSTRAINT election_value_pkey DO UPDATE SET token = excluded.token, value = excluded.value
		WHERE v.token < excluded.token OR (v.token = excluded.token AND v.value <> excluded.value);
	-- A campaign repeats the value that its grant has brought along, which is no news.
	IF FOUND THEN
		PERFORM quorum._election_notify(name, token);
	END IF;
END
$$;

-- What could not be released, no session knows.
CREATE FUNCTION quorum._election_give_back(name text, token bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum.election_resign(name, token);
EXCEPTION WHEN OTHERS OR query_canceled THEN
	RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
		MESSAGE = format('whether election "%s" was won is unknown', name), DETAIL = SQLERRM,
		HINT = 'quorum.election_leader tells.';
END
$$;
REVOKE ALL ON FUNCTION quorum._election_give_back(text, bigint) FROM PUBLIC;

-- election_campaign(name, value, wait, lease) - returns when this session (or the
-- lease) leads: the fencing token; NULL when that was not within wait.
CREATE FUNCTION quorum.election_campaign(name text, value text DEFAULT NULL,
	wait interval DEFAULT NULL, lease uuid DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	token bigint := quorum._election_acquire(name, wait, lease, value);
BEGIN
	IF token IS NULL OR value IS NULL THEN
		RETURN token;
	END IF;
	-- A new grant has brought the value along. But a leader that campaigns again gets none,
	-- and grants carry no value before the cluster has version 1.3.
	PERFORM quorum._submit_statement(
		format('SELECT quorum._election_value(%L, %s, %L)', name, token, value));
	RETURN token;
EXCEPTION WHEN OTHERS OR query_canceled THEN
	-- an error means: not elected
	PERFORM quorum._election_give_back(name, token);
	RAISE;
END
$$;
COMMENT ON FUNCTION quorum.election_campaign(text, text, interval, uuid) IS
	'waits to be elected, publishes the value, and returns the fencing token; NULL if not elected within wait';

CREATE FUNCTION quorum.election_resign(name text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_resign(text) IS 'ends this session''s leadership';
CREATE FUNCTION quorum.election_resign(name text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_resign(text, bigint) IS
	'ends the leadership that has this token, as under a lease';

-- As check_fence: this transaction commits only if no candidate was elected since.
CREATE FUNCTION quorum.election_check_fence(name text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_election' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_check_fence(text, bigint) IS
	'lets this transaction commit only if no candidate was elected after the token (Q0001)';

-- LISTEN for changes; returns the channel.
CREATE FUNCTION quorum.election_observe(name text) RETURNS text
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	EXECUTE format('LISTEN %I', quorum.election_channel(name));
	RETURN quorum.election_channel(name);
END
$$;
COMMENT ON FUNCTION quorum.election_observe(text) IS 'LISTENs for changes of an election, and returns the channel';
-- quorum.row_locks = adaptive (hot_rows.h).

CREATE FUNCTION quorum._stat_hot_rows(OUT hot bigint, OUT requests bigint, OUT wait_us bigint, OUT given_up bigint)
AS 'MODULE_PATHNAME', 'quorum_stat_hot_rows' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.stat_hot_rows AS
SELECT hot, requests, wait_us::float8 / 1000 AS wait_ms, given_up FROM quorum._stat_hot_rows();

GRANT SELECT ON quorum.stat_hot_rows TO PUBLIC;

COMMENT ON VIEW quorum.stat_hot_rows IS 'one row: the adaptive row locks of this server''s sessions, since its start';
COMMENT ON COLUMN quorum.stat_hot_rows.hot IS 'rows and tables that have had a conflict within quorum.hot_row_time';
COMMENT ON COLUMN quorum.stat_hot_rows.requests IS 'times that a session asked the leader for hot rows';
COMMENT ON COLUMN quorum.stat_hot_rows.wait_ms IS 'time until it had them, and the changes of their previous holders';
COMMENT ON COLUMN quorum.stat_hot_rows.given_up IS 'times that it went on without an answer: no majority, a possible deadlock, or a minute gone';
-- Read levels and causal tokens

-- The key that authenticates causal tokens, the same on all members. Changed
-- only by an entry of the log.
CREATE TABLE quorum.token_key (
	id integer PRIMARY KEY CHECK (id = 1),
	key bytea NOT NULL
);
COMMENT ON TABLE quorum.token_key IS 'internal: the key that authenticates causal tokens';
REVOKE ALL ON quorum.token_key FROM PUBLIC;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._set_token_key(key text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_token_key' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._set_token_key(text) FROM PUBLIC;

CREATE FUNCTION quorum.current_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_token' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.current_token() IS 'the session''s causal token, as in quorum.causal_token';

CREATE FUNCTION quorum.wait_for(token text, timeout interval DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_for' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.wait_for(text, interval) IS
	'waits until this server has applied all that a causal token stands for; false after timeout, by default '
	'quorum.read_timeout';

CREATE FUNCTION quorum.read_info()
RETURNS TABLE (level text, served_index bigint, known_commit_index bigint,
	staleness interval, waited interval, node_name text)
AS 'MODULE_PATHNAME', 'quorum_read_info' LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;
COMMENT ON FUNCTION quorum.read_info() IS
	'level, log index, greatest possible age and wait of the session''s last statement that had a read level';
-- Idempotency keys and the transaction status log

-- One row for each key that a committed transaction had (quorum.idempotency_key);
-- a replicated table of the extension's own, kept for quorum.xact_status_retention.
CREATE TABLE quorum.idempotency (
	role name,		-- each has keys of its own
	key text COLLATE "C",
	xact_id text NOT NULL,
	committed_at timestamptz NOT NULL,
	PRIMARY KEY (role, key)
);
CREATE INDEX idempotency_committed_at ON quorum.idempotency (committed_at);
SELECT quorum._replicate_own_table('quorum.idempotency', 1);
-- keys may stand for money: only who may see everything sees them
REVOKE ALL ON quorum.idempotency FROM PUBLIC;

-- Is this transaction, or was this session's last one, a duplicate?
CREATE FUNCTION quorum.transaction_was_duplicate() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_transaction_was_duplicate' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.transaction_was_duplicate() IS
	'true if the current or last transaction had no effect, since its idempotency key had committed before';

-- The transaction status log: which transactions were committed by entries that may have
-- left the Raft log. A batch of entries has one row for each node and incarnation; node 0
-- stands for entries without a transaction. Every row is true by itself, so batches may overlap.
--
-- Each member's maintenance worker appends to its own table, and never beyond the applied
-- index: a backup or a table sync therefore has no status that its tables do not reflect.
CREATE TABLE quorum.xact_status_log (
	entries int8multirange NOT NULL,	-- log indexes of the batch
	node_id bigint NOT NULL,
	incarnation bigint NOT NULL,
	span int8range NOT NULL,			-- from the lowest committed counter to the highest
	counters int8multirange,			-- the committed ones; NULL: expired
	newest timestamptz NOT NULL
);
COMMENT ON TABLE quorum.xact_status_log IS 'internal: statuses of transactions whose entries have left the Raft log';
REVOKE ALL ON quorum.xact_status_log FROM PUBLIC;

-- Consecutive committed entries of the Raft log, as far as this member has them: one row
-- for each run of consecutive transaction ids.
CREATE FUNCTION quorum._log_xact_ids(first_index bigint, last_index bigint,
	OUT min_index bigint, OUT max_index bigint, OUT node_id bigint, OUT incarnation bigint,
	OUT min_counter bigint, OUT max_counter bigint, OUT appended timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_log_xact_ids' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
-- For a table sync as the role of quorum.copy_conninfo, which reads the same from the table.
GRANT EXECUTE ON FUNCTION quorum._log_xact_ids(bigint, bigint) TO pg_read_all_data;

CREATE FUNCTION quorum._xact_status_end() RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce(max(upper(entries)) - 1, 0) FROM quorum.xact_status_log
$$;

-- The batch that would extend the table to last_index.
CREATE FUNCTION quorum._xact_status_tail(last_index bigint) RETURNS SETOF quorum.xact_status_log
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT multirange(int8range(min(min(min_index)) OVER (), max(max(max_index)) OVER (), '[]')),
		node_id, incarnation, int8range(min(min_counter), max(max_counter), '[]'),
		range_agg(int8range(min_counter, max_counter, '[]')), max(appended)
	FROM quorum._log_xact_ids(quorum._xact_status_end() + 1, last_index)
	GROUP BY node_id, incarnation
$$;

-- Unless it is committed, the transaction is in none of the entries 1 .. absent_upto. Nothing
-- is known beyond a gap between batches, nor of an id within an expired span. An expired row with
-- incarnation -n spans all incarnations below n.
CREATE FUNCTION quorum._xact_status_lookup(node_id bigint, incarnation bigint, counter bigint, tail_upto bigint,
	OUT committed boolean, OUT absent_upto bigint)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT committed IS TRUE,
		coalesce((SELECT upper(r) - 1 FROM unnest(covered) r WHERE lower(r) = 1 AND expired IS NOT TRUE), 0)
	FROM (
		SELECT bool_or(counters @> $3) FILTER (WHERE in_span) AS committed,
			bool_or(counters IS NULL) FILTER (WHERE in_span) AS expired, range_agg(entries) AS covered
		FROM (TABLE quorum.xact_status_log UNION ALL SELECT * FROM quorum._xact_status_tail(tail_upto)) l,
			LATERAL (SELECT l.node_id = $1 AND (l.incarnation = $2 AND l.span @> $3 OR l.incarnation < -$2)) m (in_span)
	) found
$$;

-- One span for each incarnation remains, so that an expired commit is never reported as aborted.
CREATE FUNCTION quorum._xact_status_expire(before timestamptz) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH expired AS (
		DELETE FROM quorum.xact_status_log
		WHERE newest < before AND EXISTS (SELECT FROM quorum.xact_status_log WHERE newest < before AND counters IS NOT NULL)
		RETURNING entries, node_id, incarnation, span, newest
	)
	INSERT INTO quorum.xact_status_log
	SELECT (SELECT range_agg(entries) FROM expired), node_id, incarnation, range_merge(range_agg(span)), NULL, max(newest)
	FROM expired GROUP BY node_id, incarnation
$$;
-- Sagas: steps that each commit by themselves, undone in reverse order when one
-- of them fails permanently (doc/using/sagas.md)
--
-- A step's effects and its check mark are one transaction, and every such
-- transaction updates the saga's row. So certification makes a step count exactly
-- once, whichever members run it, and refuses a late one whose saga went on without
-- it. There is no lease and no engine state outside these two tables, and the
-- rules for retries in 71_saga_retry.sql.
--
-- Both tables can be written by every role, for sagas of its own: what a saga calls
-- runs as its owner, so nothing is gained by writing them directly. No session may
-- change which functions a saga calls; quorum_admin may steer every saga.

CREATE TABLE quorum.saga (
	name text COLLATE "C" PRIMARY KEY,
	owner name NOT NULL DEFAULT current_user,
	input jsonb,
	state text NOT NULL DEFAULT 'running'
		CHECK (state IN ('running', 'compensating', 'done', 'compensated', 'stuck')),
	attempts integer NOT NULL DEFAULT 0,	-- of the current step, failed
	next_try timestamptz NOT NULL DEFAULT now(),
	error text
);
COMMENT ON TABLE quorum.saga IS 'the state of sagas; DELETE removes one that is not needed any more';
COMMENT ON COLUMN quorum.saga.name IS 'name of the saga';
COMMENT ON COLUMN quorum.saga.owner IS 'the role as which its steps run';
COMMENT ON COLUMN quorum.saga.input IS 'the value given to start_saga()';
COMMENT ON COLUMN quorum.saga.state IS 'running, compensating, done, compensated or stuck';
COMMENT ON COLUMN quorum.saga.attempts IS 'failed attempts of the current step';
COMMENT ON COLUMN quorum.saga.next_try IS 'when the next attempt is due';
COMMENT ON COLUMN quorum.saga.error IS 'the last error';

CREATE INDEX saga_due ON quorum.saga (next_try) WHERE state IN ('running', 'compensating');

CREATE TABLE quorum.saga_step (
	saga text COLLATE "C" REFERENCES quorum.saga ON DELETE CASCADE,
	step integer,
	action text,		-- NULL: done outside, finish_step says so
	undo text,
	state text NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'begun', 'done', 'undone', 'skipped')),
	result jsonb,
	note text,			-- why it was skipped
	PRIMARY KEY (saga, step)
);
COMMENT ON TABLE quorum.saga_step IS 'the steps of sagas';
COMMENT ON COLUMN quorum.saga_step.saga IS 'name of the saga';
COMMENT ON COLUMN quorum.saga_step.step IS 'number of the step, from 1';
COMMENT ON COLUMN quorum.saga_step.action IS 'its function; NULL if it is done outside the database';
COMMENT ON COLUMN quorum.saga_step.undo IS 'the function that undoes it';
COMMENT ON COLUMN quorum.saga_step.state IS 'new, begun, done, undone or skipped';
COMMENT ON COLUMN quorum.saga_step.result IS 'what it has returned';
COMMENT ON COLUMN quorum.saga_step.note IS 'the reason given to skip_step()';

SELECT quorum._replicate_own_table('quorum.saga', 2), quorum._replicate_own_table('quorum.saga_step', 3);

ALTER TABLE quorum.saga ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.saga_step ENABLE ROW LEVEL SECURITY;
-- not pg_has_role(owner, ...): that is an error once the owner was dropped
CREATE POLICY steer ON quorum.saga
	USING (owner IN (SELECT rolname FROM pg_roles WHERE quorum._acts_as(current_user, oid))
		OR quorum._acts_as(current_user, (SELECT oid FROM pg_roles WHERE rolname = 'quorum_admin')));
CREATE POLICY own ON quorum.saga AS RESTRICTIVE FOR INSERT WITH CHECK (owner = current_user);
-- the policy of quorum.saga decides which sagas are seen here
CREATE POLICY steer ON quorum.saga_step
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga));
-- without the lock, the foreign key could find another role's saga that has taken the name since the snapshot
CREATE POLICY own ON quorum.saga_step AS RESTRICTIVE FOR INSERT
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga AND s.owner = current_user FOR SHARE));
GRANT SELECT, INSERT (name, input), DELETE, UPDATE (state, attempts, next_try, error) ON quorum.saga TO PUBLIC;
GRANT SELECT, INSERT (saga, step, action, undo), UPDATE (state, result, note) ON quorum.saga_step TO PUBLIC;

CREATE VIEW quorum.sagas WITH (security_invoker) AS
SELECT s.name, s.owner, s.state, t.step, s.attempts,
	CASE WHEN s.state IN ('running', 'compensating') THEN s.next_try END AS next_try, s.error
FROM quorum.saga s
LEFT JOIN LATERAL (
	SELECT x.step FROM quorum.saga_step x
	WHERE x.saga = s.name AND (s.state = 'running' AND x.state IN ('new', 'begun')
		OR s.state IN ('compensating', 'stuck') AND x.state IN ('begun', 'done'))
	ORDER BY CASE s.state WHEN 'running' THEN x.step ELSE -x.step END LIMIT 1) t ON true;
COMMENT ON VIEW quorum.sagas IS 'the sagas that the current role may manage, each with its current step';
COMMENT ON COLUMN quorum.sagas.name IS 'name of the saga';
COMMENT ON COLUMN quorum.sagas.owner IS 'the role as which its steps run';
COMMENT ON COLUMN quorum.sagas.state IS 'running, compensating, done, compensated or stuck';
COMMENT ON COLUMN quorum.sagas.step IS 'the step that is to be done or undone next';
COMMENT ON COLUMN quorum.sagas.attempts IS 'its failed attempts';
COMMENT ON COLUMN quorum.sagas.next_try IS 'when the next attempt is due';
COMMENT ON COLUMN quorum.sagas.error IS 'the last error';
GRANT SELECT ON quorum.sagas TO PUBLIC;

-- The name that stays right under any search_path, of a function that can be a step. The real name
-- of a temporary schema would soon be that of another role's session.
CREATE FUNCTION quorum._step_function(step regproc) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM pg_proc WHERE oid = step AND prokind = 'f'
			AND proargtypes::text = 'jsonb'::regtype::oid::text AND prorettype = 'jsonb'::regtype AND NOT proretset) THEN
		RAISE undefined_function USING MESSAGE = format('function %s cannot be a step of a saga', step),
			HINT = format('Define it as %s(ctx jsonb) RETURNS jsonb.', step);
	END IF;
	RETURN (SELECT format('%s.%I', regexp_replace(pronamespace::regnamespace::text, '^pg_temp_[0-9]+$', 'pg_temp'), proname)
		FROM pg_proc WHERE oid = step);
END
$$;

CREATE FUNCTION quorum._start_saga(name text, input jsonb, steps regproc[], undo regproc[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
BEGIN
	IF name IS NULL OR coalesce(cardinality(steps), 0) = 0 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga needs a name and at least one step';
	ELSIF array_ndims(steps) > 1 OR array_ndims(undo) > 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'the arrays of steps and undo functions must have one dimension';
	ELSIF cardinality(undo) > cardinality(steps) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga cannot have more undo functions than steps';
	ELSIF array_lower(undo, 1) < array_lower(steps, 1) OR array_upper(undo, 1) > array_upper(steps, 1) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'an undo function has a subscript that no step has',
			DETAIL = format('The steps have %s, the undo functions %s.', array_dims(steps), array_dims(undo)),
			HINT = 'Let both arrays begin at 1.';
	ELSIF NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = current_user) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('role "%s" cannot own a saga', current_user),
			DETAIL = 'The background worker that runs it connects as its owner, who has no LOGIN.',
			HINT = 'Start it as a role that may log in.';
	END IF;
	INSERT INTO quorum.saga (name, input) VALUES (name, input) ON CONFLICT DO NOTHING;
	IF NOT FOUND THEN
		IF EXISTS (SELECT FROM quorum.saga s WHERE s.name = name AND s.owner = current_user) THEN
			RETURN false;
		END IF;
		-- another role's: "exists already" would pass for "has been started"
		RAISE duplicate_object USING MESSAGE = format('saga "%s" exists, and belongs to another role', name),
			HINT = 'Begin the names of sagas with that of your application.';
	END IF;
	INSERT INTO quorum.saga_step (saga, step, action, undo)
	SELECT name, i, quorum._step_function(steps[i]), quorum._step_function(undo[i])
	FROM generate_subscripts(steps, 1) i;
	IF steps[array_lower(steps, 1)] IS NULL THEN
		PERFORM quorum._saga_schedule(name, '0');
	END IF;
	RETURN true;
END
$$;

-- start_saga(name, steps, undo, input) - false: there is one of that name already.
-- Names of functions are looked up here, under the caller's search_path; the body
-- was parsed when it was made, and resolves nothing else then.
CREATE FUNCTION quorum.start_saga(name text, steps text[], undo text[] DEFAULT '{}', input jsonb DEFAULT NULL)
RETURNS boolean LANGUAGE sql
RETURN quorum._start_saga(name, input, steps::regproc[], undo::regproc[]);
COMMENT ON FUNCTION quorum.start_saga(text, text[], text[], jsonb) IS
	'starts a saga with these functions for its steps and their undoing; false if the role has one of that name';

-- The saga's row, locked: whatever changes a saga does this first, so two of them never interleave.
CREATE FUNCTION quorum._saga_for_update(saga text) RETURNS quorum.saga
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga;
BEGIN
	SELECT * INTO s FROM quorum.saga x WHERE x.name = saga FOR UPDATE;
	IF NOT FOUND THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" does not exist', saga);
	END IF;
	RETURN s;
END
$$;

-- The step that is to be done, or undone, next; NULL: none is left.
CREATE FUNCTION quorum._saga_current_step(s quorum.saga) RETURNS quorum.saga_step
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT x FROM quorum.saga_step x
	WHERE x.saga = s.name AND (s.state = 'running' AND x.state IN ('new', 'begun')
		OR s.state IN ('compensating', 'stuck') AND x.state IN ('begun', 'done'))
	ORDER BY CASE s.state WHEN 'running' THEN x.step ELSE -x.step END LIMIT 1
$$;

-- The work on a step that is done outside may begin as soon as it is the current one.
CREATE FUNCTION quorum._saga_begin_outside(s quorum.saga) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.saga_step x SET state = 'begun'
	WHERE x.saga = s.name AND x.step = (SELECT step FROM quorum._saga_current_step(s)) AND x.action IS NULL AND x.state = 'new'
$$;

-- A step was done or undone: the saga goes on, or ends.
CREATE FUNCTION quorum._saga_advance(saga text, step integer, state text, result jsonb, note text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga;
BEGIN
	UPDATE quorum.saga_step x SET state = state, result = coalesce(result, x.result), note = note
	WHERE x.saga = saga AND x.step = step;
	UPDATE quorum.saga x SET attempts = 0,
		error = CASE x.state WHEN 'running' THEN NULL ELSE x.error END,		-- why it went back
		state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END
	WHERE x.name = saga RETURNING * INTO s;
	IF (quorum._saga_current_step(s)).step IS NULL THEN
		UPDATE quorum.saga x SET state = CASE s.state WHEN 'running' THEN 'done' ELSE 'compensated' END
		WHERE x.name = saga;
	END IF;
	PERFORM quorum._saga_schedule(saga, '0');
END
$$;

-- One step of a saga, in the caller's transaction. True: there is more to do at once.
-- Steps that fail say so in the saga; only errors that a retry cures leave here. Only
-- the owner runs it: the owner's functions would have the rights of any other role.
-- The search_path is the step's, and may be the choice of the database's owner. So all types
-- and operators are qualified here, which rules out CASE x WHEN.
CREATE FUNCTION quorum._run_saga_step(saga text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step := quorum._saga_current_step(s);
	own_role pg_catalog.text := pg_catalog.current_setting('role');
	is_running boolean := s.state OPERATOR(pg_catalog.=) 'running';
	call pg_catalog.text;
	ctx pg_catalog.jsonb;
	result pg_catalog.jsonb;
BEGIN
	IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
		RAISE insufficient_privilege USING MESSAGE = pg_catalog.format('saga "%s" can be run by its owner only', saga),
			HINT = 'quorum.retry_saga has it run in the background, as its owner, at once.';
	ELSIF s.state OPERATOR(pg_catalog.=) ANY ('{done,compensated,stuck}') THEN
		RETURN false;
	ELSIF t.step IS NULL THEN		-- cancelled before its first step
		PERFORM quorum._saga_advance(saga, NULL, NULL, NULL);
		RETURN false;
	ELSIF quorum._saga_expire(s, t.step) THEN
		RETURN true;
	END IF;
	call := CASE WHEN is_running THEN t.action ELSE t.undo END;
	IF call IS NULL AND is_running THEN
		PERFORM quorum._saga_schedule(s.name, '0');
		RETURN false;				-- until finish_step, fail_step or the deadline
	END IF;
	IF call IS NOT NULL THEN
		PERFORM quorum.require_writer();	-- within the step, that refusal would count as its failure
		ctx := pg_catalog.jsonb_build_object('saga', s.name, 'step', t.step, 'attempt', s.attempts OPERATOR(pg_catalog.+) 1,
			'key', pg_catalog.format('%s/%s', s.name, t.step), 'input', s.input, 'results', coalesce(
				(SELECT pg_catalog.jsonb_object_agg(x.step, x.result) FROM quorum.saga_step x
				WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.state OPERATOR(pg_catalog.=) 'done'), '{}'));
		BEGIN
			EXECUTE pg_catalog.format('SELECT %s($1)', call) INTO result USING ctx;
			SET CONSTRAINTS ALL IMMEDIATE;	-- or COMMIT would fail, again and again, and no attempt be counted
			-- another role might not see the saga, and the step would commit without its check mark
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				PERFORM pg_catalog.set_config('role', own_role, true);
			END IF;
			IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
				RAISE feature_not_supported USING MESSAGE = 'a step must not change the session authorization';
			END IF;
		EXCEPTION
			WHEN serialization_failure OR deadlock_detected THEN
				RAISE;
			WHEN OTHERS THEN
				PERFORM quorum._saga_failed(s.name, pg_catalog.format('step %s: %s (%s)', t.step, SQLERRM, SQLSTATE), SQLSTATE);
				RETURN false;
		END;
	END IF;
	PERFORM quorum._saga_advance(s.name, t.step, CASE WHEN is_running THEN 'done' ELSE 'undone' END, result);
	IF EXISTS (SELECT FROM quorum.saga_step x
		WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.step OPERATOR(pg_catalog.=) t.step AND x.state OPERATOR(pg_catalog.=) t.state)
	THEN
		RAISE feature_not_supported USING MESSAGE = pg_catalog.format('step %s of saga "%s" could not be recorded', t.step, saga),
			DETAIL = 'The writes of its transaction have no effect, as when its idempotency key has committed before.',
			HINT = 'Leave quorum.idempotency_key empty: a step counts once without it.';
	END IF;
	RETURN true;
END
$$;

-- run_saga(name) - here and now, until it ends, has to wait, or a step fails.
CREATE PROCEDURE quorum.run_saga(saga text)
AS 'MODULE_PATHNAME', 'quorum_run_saga' LANGUAGE C;
COMMENT ON PROCEDURE quorum.run_saga(text) IS
	'runs a saga in this session, until it ends, has to wait, or a step fails';

-- The step that an external worker has done, or failed to do.
CREATE FUNCTION quorum._outside_step(saga text, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step;
BEGIN
	SELECT * INTO t FROM quorum.saga_step x WHERE x.saga = s.name AND x.step = $2;
	IF t.step IS NULL OR t.action IS NOT NULL THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s that is done outside', saga, $2);
	ELSIF s.state = 'running' AND t.step = (quorum._saga_current_step(s)).step THEN
		PERFORM quorum._saga_begin_outside(s);
		RETURN true;
	ELSIF t.state = 'done' THEN
		RETURN false;				-- said twice
	ELSIF s.state = 'running' AND t.state <> 'skipped' THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('step %s of saga "%s" is not waited for yet', $2, saga),
			DETAIL = format('The call is too early: the saga is still at step %s.', (quorum._saga_current_step(s)).step),
			HINT = 'Repeat the call when quorum.sagas shows this step.';
	END IF;
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('step %s of saga "%s" is not waited for any more', $2, saga),
		DETAIL = format('The call is too late: the saga is %s, the step %s.', s.state, t.state),
		HINT = 'Do not repeat the call. The saga does not count the work of this step as done.';
END
$$;

CREATE FUNCTION quorum.finish_step(saga text, step integer, result jsonb DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_advance(saga, step, 'done', result);
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.finish_step(text, integer, jsonb) IS
	'reports that a step which is done outside the database has succeeded';

CREATE FUNCTION quorum.fail_step(saga text, step integer, error text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error));
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.fail_step(text, integer, text) IS
	'reports a failed attempt of a step that is done outside the database';

-- An overload, since programs and privileges refer to the function with three arguments.
CREATE FUNCTION quorum.fail_step(saga text, step integer, error text, permanent boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error), CASE WHEN permanent THEN 'Q0020' END);
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.fail_step(text, integer, text, boolean) IS
	'the same; after a permanent failure the saga is undone at once';

CREATE FUNCTION quorum.cancel_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	IF s.state = 'done' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = format('saga "%s" is done', name),
			HINT = 'What it did can be undone by another saga.';
	END IF;
	PERFORM quorum._saga_begin_outside(s);
	UPDATE quorum.saga x SET state = 'compensating', attempts = 0, next_try = clock_timestamp(), error = 'canceled'
	WHERE x.name = s.name AND x.state = 'running';
END
$$;
COMMENT ON FUNCTION quorum.cancel_saga(text) IS 'makes a running saga undo its steps';

CREATE FUNCTION quorum.retry_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	UPDATE quorum.saga x SET state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END,
		attempts = 0
	WHERE x.name = s.name AND x.state IN ('running', 'compensating', 'stuck');
	IF FOUND THEN
		PERFORM quorum._saga_schedule(s.name, '0');
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.retry_saga(text) IS 'retries the current step now; a stuck saga goes on';

-- The current step, or its undoing, counts as done although it was not.
CREATE FUNCTION quorum.skip_step(saga text, step integer, reason text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
BEGIN
	IF s.state IN ('done', 'compensated') OR step IS DISTINCT FROM (quorum._saga_current_step(s)).step THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('step %s is not the current one of saga "%s"', step, saga),
			HINT = 'Column step of quorum.sagas shows it.';
	END IF;
	PERFORM quorum._saga_advance(saga, step, 'skipped', NULL, reason);
END
$$;
COMMENT ON FUNCTION quorum.skip_step(text, integer, text) IS 'counts the current step, or its undoing, as done';

-- The background worker's question (src/features/jobs/scheduler.c): which saga of its role is due?
CREATE FUNCTION quorum._due_saga() RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT name FROM quorum.saga
	WHERE owner = current_user AND state IN ('running', 'compensating') AND next_try <= clock_timestamp()
	ORDER BY next_try LIMIT 1
$$;
-- How often and for how long the steps of a saga are tried (doc/using/sagas.md)

-- A step without a row has the defaults of quorum._saga_retry(), and so has a NULL. The bounds keep
-- the arithmetic from overflowing, which would fail where the failure of a step is recorded. They
-- also keep a row about as small as that of its step, so the quota need not count it.
CREATE TABLE quorum.saga_retry (
	saga text COLLATE "C",
	step integer,
	attempts integer CONSTRAINT attempts CHECK (attempts >= 0),
	undo_attempts integer CONSTRAINT undo_attempts CHECK (undo_attempts >= 0),
	first_pause interval CONSTRAINT first_pause CHECK (first_pause BETWEEN '1 ms' AND '100 years'),
	backoff double precision CONSTRAINT backoff CHECK (backoff BETWEEN 1 AND 1000),
	max_pause interval CONSTRAINT max_pause CHECK (max_pause BETWEEN '1 ms' AND '100 years'),
	timeout interval CONSTRAINT timeout CHECK (timeout BETWEEN '1 ms' AND '100 years'),
	deadline timestamptz,
	permanent_errors text COLLATE "C"
		CONSTRAINT permanent_errors CHECK (permanent_errors ~ '^(([0-9A-Z]{2}|[0-9A-Z]{5})(,|$)){0,32}$'),
	began timestamptz CONSTRAINT began CHECK (began BETWEEN '2000-01-01Z' AND '9999-01-01Z'),
	PRIMARY KEY (saga, step),
	FOREIGN KEY (saga, step) REFERENCES quorum.saga_step ON DELETE CASCADE
);
COMMENT ON TABLE quorum.saga_retry IS 'what set_saga_retry() has set for the steps of sagas; NULL stands for the default';
COMMENT ON COLUMN quorum.saga_retry.saga IS 'name of the saga';
COMMENT ON COLUMN quorum.saga_retry.step IS 'number of the step';
COMMENT ON COLUMN quorum.saga_retry.attempts IS 'how often the step is tried; 0 means no limit';
COMMENT ON COLUMN quorum.saga_retry.undo_attempts IS 'how often its undo is tried; 0 means no limit';
COMMENT ON COLUMN quorum.saga_retry.first_pause IS 'the pause after the first failed attempt';
COMMENT ON COLUMN quorum.saga_retry.backoff IS 'the factor by which each further pause grows';
COMMENT ON COLUMN quorum.saga_retry.max_pause IS 'the longest pause';
COMMENT ON COLUMN quorum.saga_retry.timeout IS 'how long the step may remain the current one';
COMMENT ON COLUMN quorum.saga_retry.deadline IS 'when the step must be done';
COMMENT ON COLUMN quorum.saga_retry.permanent_errors IS 'SQLSTATEs and their classes after which the step is not tried again, separated by commas';
COMMENT ON COLUMN quorum.saga_retry.began IS 'the time from which the timeout counts';

SELECT quorum._replicate_own_table('quorum.saga_retry', 8);
INSERT INTO quorum._added_table VALUES ('quorum.saga_retry', '1.3');

-- Roles may write this table directly, so the table itself keeps its rows from members that lack it.
CREATE FUNCTION quorum._saga_retry_version() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum.require_version('1.3', 'quorum.set_saga_retry');
	RETURN NEW;
END
$$;
CREATE TRIGGER version BEFORE INSERT ON quorum.saga_retry FOR EACH ROW EXECUTE FUNCTION quorum._saga_retry_version();

-- The policy of quorum.saga decides which sagas a role sees here.
ALTER TABLE quorum.saga_retry ENABLE ROW LEVEL SECURITY;
CREATE POLICY steer ON quorum.saga_retry
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga))
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga FOR SHARE));
GRANT SELECT, INSERT (saga, step),
	UPDATE (attempts, undo_attempts, first_pause, backoff, max_pause, timeout, deadline, permanent_errors, began)
	ON quorum.saga_retry TO PUBLIC;

-- The rules for one step, with the defaults filled in. The deadline includes the timeout, and is
-- infinite if the step has neither.
CREATE FUNCTION quorum._saga_retry(saga text, step integer) RETURNS quorum.saga_retry
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum.saga_retry;
BEGIN
	SELECT * INTO r FROM quorum.saga_retry x WHERE x.saga = $1 AND x.step = $2;
	-- A user who names a time expects the step to be tried for that long.
	r.attempts := coalesce(r.attempts, CASE WHEN r.timeout IS NULL AND coalesce(r.deadline, 'infinity') = 'infinity' THEN 5 ELSE 0 END);
	r.undo_attempts := coalesce(r.undo_attempts, 10);
	r.first_pause := coalesce(r.first_pause, '200 ms');
	r.backoff := coalesce(r.backoff, 2);
	r.max_pause := coalesce(r.max_pause, greatest(r.first_pause, '1 min'));
	r.deadline := least(r.deadline, r.began + r.timeout, 'infinity');
	RETURN r;
END
$$;

-- Sets next_try, after any change of a saga, so that a worker takes the saga up after that pause.
--
-- A step that is done outside begins here, in the transaction that makes it the current one, and
-- no worker looks at the saga before the step's deadline. If a worker recorded the beginning, its
-- transaction could make the client's finish_step() on another member fail with 40001.
CREATE FUNCTION quorum._saga_schedule(saga text, pause interval) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := (SELECT x FROM quorum.saga x WHERE x.name = $1);
	t quorum.saga_step := quorum._saga_current_step(s);
	due timestamptz := clock_timestamp() + pause;
BEGIN
	IF s.state = 'running' AND t.step IS NOT NULL THEN
		UPDATE quorum.saga_retry x SET began = clock_timestamp() WHERE x.saga = s.name AND x.step = t.step AND x.began IS NULL;
		IF t.action IS NULL THEN
			PERFORM quorum._saga_begin_outside(s);
			due := 'infinity';
		END IF;
		due := least(due, (quorum._saga_retry(s.name, t.step)).deadline);
	END IF;
	UPDATE quorum.saga x SET next_try = due WHERE x.name = s.name;
END
$$;

-- Records a failed attempt. After the last attempt of a step the saga is undone, and after the
-- last attempt of an undo the saga needs a person. Q0020 makes any attempt the last one.
CREATE FUNCTION quorum._saga_failed(saga text, error text, error_code text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga;
	r quorum.saga_retry;
	allowed integer;
	is_last boolean;
	pause_s double precision;
BEGIN
	SELECT * INTO s FROM quorum.saga x WHERE x.name = $1 AND x.state IN ('running', 'compensating') FOR UPDATE;
	IF NOT FOUND THEN		-- The saga has ended or was deleted while the attempt ran.
		RETURN;
	END IF;
	r := quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step);
	allowed := CASE s.state WHEN 'running' THEN r.attempts ELSE r.undo_attempts END;
	-- The permanent errors are those of the step. Its undo is not given up for them.
	is_last := allowed > 0 AND s.attempts >= allowed - 1 OR error_code = 'Q0020'
		OR s.state = 'running' AND string_to_array(r.permanent_errors, ',') && ARRAY[error_code, left(error_code, 2)];
	IF is_last AND s.state = 'running' THEN
		UPDATE quorum.saga x SET error = $2, attempts = 0, state = 'compensating' WHERE x.name = s.name;
		pause_s := 0;
	ELSE
		UPDATE quorum.saga x SET error = $2, attempts = least(s.attempts, 2147483646) + 1,
			state = CASE WHEN is_last THEN 'stuck' ELSE s.state END
		WHERE x.name = s.name;
		-- The power is taken by logarithms, since it would overflow after some hundred attempts.
		pause_s := exp(least(ln(date_part('epoch', r.first_pause)) + greatest(s.attempts, 0) * ln(r.backoff),
			ln(date_part('epoch', r.max_pause))));
	END IF;
	PERFORM quorum._saga_schedule(s.name, make_interval(secs => pause_s));
END
$$;

-- If the current step of a running saga is past its deadline, begins to undo the saga and returns true.
CREATE FUNCTION quorum._saga_expire(s quorum.saga, step integer) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF s.state <> 'running' OR clock_timestamp() < (quorum._saga_retry(s.name, step)).deadline THEN
		RETURN false;
	END IF;
	PERFORM quorum._saga_failed(s.name, concat_ws('; ', format('step %s: its deadline has passed', step), s.error), 'Q0020');
	RETURN true;
END
$$;

-- For the background worker: the milliseconds after which it cancels the current step, or 0 for
-- never. A deadline that is more than 24 days away counts as none, since its milliseconds would not
-- fit an integer.
CREATE FUNCTION quorum._saga_time_left(saga text) RETURNS integer
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((
		SELECT ceil(1000 * date_part('epoch', r.deadline - clock_timestamp()))
		FROM quorum.saga s, quorum._saga_retry(s.name, (quorum._saga_current_step(s)).step) r
		WHERE s.name = $1 AND s.state = 'running' AND r.deadline BETWEEN clock_timestamp() AND now() + interval '24 days'), 0)::integer
$$;

CREATE FUNCTION quorum.set_saga_retry(saga text, step integer DEFAULT NULL, attempts integer DEFAULT NULL,
	first_pause interval DEFAULT NULL, backoff double precision DEFAULT NULL, max_pause interval DEFAULT NULL,
	timeout interval DEFAULT NULL, deadline timestamptz DEFAULT NULL, permanent_errors text[] DEFAULT NULL,
	undo_attempts integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	argument text;
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM quorum.saga_step t WHERE t.saga = saga AND t.step = step) THEN
		RAISE undefined_object USING MESSAGE = format('saga "%s" has no step %s', saga, step);
	END IF;
	INSERT INTO quorum.saga_retry (saga, step)
	SELECT t.saga, t.step FROM quorum.saga_step t WHERE t.saga = saga AND t.step = coalesce(step, t.step)
	ON CONFLICT DO NOTHING;
	UPDATE quorum.saga_retry x SET attempts = coalesce(attempts, x.attempts), undo_attempts = coalesce(undo_attempts, x.undo_attempts),
		first_pause = coalesce(first_pause, x.first_pause), backoff = coalesce(backoff, x.backoff),
		max_pause = coalesce(max_pause, x.max_pause), timeout = coalesce(timeout, x.timeout), deadline = coalesce(deadline, x.deadline),
		permanent_errors = coalesce(upper(array_to_string(permanent_errors, ',')), x.permanent_errors)
	WHERE x.saga = saga AND x.step = coalesce(step, x.step);
	-- A pause that has begun goes on, but no longer than the new rules allow.
	PERFORM quorum._saga_schedule(saga, least(greatest(s.next_try, now()), clock_timestamp() + r.max_pause) - clock_timestamp())
	FROM quorum._saga_retry(saga, (quorum._saga_current_step(s)).step) r
	WHERE s.state IN ('running', 'compensating');
EXCEPTION WHEN check_violation THEN
	GET STACKED DIAGNOSTICS argument = CONSTRAINT_NAME;
	RAISE invalid_parameter_value USING MESSAGE = format('invalid value for argument "%s"', argument),
		DETAIL = CASE
			WHEN argument LIKE '%attempts' THEN 'The number must be positive, or 0 for no limit.'
			WHEN argument = 'backoff' THEN 'The factor must be between 1 and 1000.'
			WHEN argument = 'permanent_errors' THEN 'The array takes up to 32 SQLSTATEs, such as 23514, or classes, such as 22.'
			ELSE 'The interval must be between 1 ms and 100 years.' END;
END
$$;
COMMENT ON FUNCTION quorum.set_saga_retry(text, integer, integer, interval, double precision, interval, interval, timestamptz, text[], integer) IS
	'sets how often and for how long one step of a saga is tried, or each step; an argument that is left out keeps its value';

CREATE FUNCTION quorum.fail_permanently(error text) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE EXCEPTION USING ERRCODE = 'Q0020', MESSAGE = coalesce(error, 'permanent failure');
END
$$;
COMMENT ON FUNCTION quorum.fail_permanently(text) IS
	'in the function of a saga''s step or undo: raises an error after which that function is not tried again';
-- Transactions over this cluster and other PostgreSQL servers (doc/using/two-phase-commit.md)

-- The gid for PREPARE TRANSACTION on another server, for work that must commit if and only if
-- this transaction does. '/' and anything else may be appended.
CREATE FUNCTION quorum._gid_prefix() RETURNS text LANGUAGE sql STABLE
RETURN format('quorum/%s/', (SELECT cluster_id FROM quorum.status));

CREATE FUNCTION quorum.prepare_gid() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_prepare_gid' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.prepare_gid() IS
	'name for PREPARE TRANSACTION on another server, for work that commits if and only if this transaction does; a '
	'slash and any text may be appended';

CREATE FUNCTION quorum.execute_on(server name, sql text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_execute_on' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.execute_on(name, text) IS
	'runs SQL on a foreign server as part of this transaction, and returns the number of rows';

CREATE FUNCTION quorum._query_server(server name, sql text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_query_server' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._query_server(name, text) FROM PUBLIC;

-- The same on all of them at once, so that one that is silent does not delay the next.
CREATE FUNCTION quorum._query_servers(servers name[], sql text, OUT server name, OUT answer text, OUT error text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_query_servers' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._query_servers(name[], text) FROM PUBLIC;

-- The prefix has shown that the transaction is ours. So its id goes without the code, which
-- would not be recognized once its role has been renamed or dropped.
CREATE FUNCTION quorum._gid_xact_id(gid text) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN regexp_replace(split_part(gid, '/', 3), '^([0-9]+-[0-9]+-[0-9]+)-[0-9a-f]{16}$', '\1');

CREATE FUNCTION quorum._member_xact_status(node_id bigint, xid bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- As xact_status(). An id NODE:XID is of a transaction that the commit on its own member decides.
CREATE FUNCTION quorum._gid_status(gid text, decide boolean) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN id ~ '^[0-9]+:[0-9]+$'
		THEN coalesce(quorum._member_xact_status(split_part(id, ':', 1)::bigint, split_part(id, ':', 2)::bigint), 'unknown')
		ELSE quorum.xact_status(id, decide) END
	FROM quorum._gid_xact_id(gid) id
$$;

-- The servers that are queried. Their answers can abort transactions, so the right to create a
-- foreign server must not be enough to add one.
CREATE FUNCTION quorum._resolved_servers() RETURNS SETOF name
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.srvname FROM pg_user_mappings m JOIN pg_foreign_server s ON s.oid = m.srvid
	WHERE m.usename = 'quorum_admin' AND quorum._acts_as(pg_get_userbyid(s.srvowner), m.umuser) ORDER BY 1
$$;

-- What is prepared on the servers for which quorum_admin has a user mapping, and what
-- the log says of it. A server that does not answer has a row that says why.
CREATE FUNCTION quorum._prepared_xacts(only_server name DEFAULT NULL, OUT server name, OUT gid text, OUT owner name,
	OUT database name, OUT prepared timestamptz, OUT status text, OUT detail text) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer json;
	prefix text := quorum._gid_prefix();
BEGIN
	FOR server, answer, detail IN
		SELECT * FROM quorum._query_servers(ARRAY(SELECT s FROM quorum._resolved_servers() s WHERE s = coalesce(only_server, s)),
			-- all qualified: the search_path there is the choice of that database's owner
			$q$SELECT pg_catalog.json_agg(p) FROM pg_catalog.pg_prepared_xacts p
			WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() AND pg_catalog.starts_with(gid, 'quorum/')$q$) LOOP
		IF detail IS NOT NULL THEN
			gid := NULL; owner := NULL; database := NULL; prepared := NULL; status := NULL;
			RETURN NEXT;
		END IF;
		FOR gid, owner, database, prepared IN
			SELECT x.gid, x.owner, x.database, x.prepared
			FROM json_to_recordset(answer) AS x(gid text, owner name, database name, prepared timestamptz) ORDER BY x.prepared LOOP
			status := NULL; detail := NULL;
			IF NOT starts_with(gid, prefix) THEN
				detail := 'belongs to another cluster';
			ELSE
				BEGIN
					status := quorum._gid_status(gid, decide => false);
				EXCEPTION WHEN OTHERS THEN
					detail := SQLERRM;
				END;
			END IF;
			RETURN NEXT;
		END LOOP;
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._prepared_xacts(name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._prepared_xacts(name) TO quorum_admin;

CREATE VIEW quorum.prepared_xacts AS SELECT * FROM quorum._prepared_xacts();
COMMENT ON VIEW quorum.prepared_xacts IS
	'what clusters have prepared on the foreign servers for which quorum_admin has a user mapping';
COMMENT ON COLUMN quorum.prepared_xacts.server IS 'the foreign server';
COMMENT ON COLUMN quorum.prepared_xacts.gid IS 'name of the prepared transaction';
COMMENT ON COLUMN quorum.prepared_xacts.owner IS 'the role that prepared it there';
COMMENT ON COLUMN quorum.prepared_xacts.database IS 'its database there';
COMMENT ON COLUMN quorum.prepared_xacts.prepared IS 'when it was prepared';
COMMENT ON COLUMN quorum.prepared_xacts.status IS 'what xact_status() says of it';
COMMENT ON COLUMN quorum.prepared_xacts.detail IS
	'why there is no status: the server does not answer, or it belongs to another cluster';
GRANT SELECT ON quorum.prepared_xacts TO quorum_admin;

-- Finishes what is prepared there as the log says; returns how many. Where the transaction has
-- not reached COMMIT, it is aborted forever first. What is unknown is left for an
-- administrator.
CREATE FUNCTION quorum.resolve_prepared_xacts(server name DEFAULT NULL, min_age interval DEFAULT '0') RETURNS integer
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	x record;
	command text;
	done integer := 0;
	silent name[] := '{}';
BEGIN
	IF server IS NOT NULL AND server NOT IN (SELECT quorum._resolved_servers()) THEN
		RAISE undefined_object USING MESSAGE = format('server "%s" of a member of quorum_admin, with a user mapping for quorum_admin, does not exist', server),
			HINT = format('CREATE USER MAPPING FOR quorum_admin SERVER %I OPTIONS (...);', server);
	END IF;
	FOR x IN SELECT * FROM quorum._prepared_xacts(server) p
		WHERE p.status IS NOT NULL AND p.prepared <= clock_timestamp() - min_age LOOP
		CONTINUE WHEN x.server = ANY (silent);
		command := CASE quorum._gid_status(x.gid, decide => true)
			WHEN 'committed' THEN 'COMMIT' WHEN 'aborted' THEN 'ROLLBACK' END;
		CONTINUE WHEN command IS NULL;
		BEGIN
			PERFORM quorum._query_server(x.server, format('%s PREPARED %L', command, x.gid));
			done := done + 1;
		EXCEPTION
			WHEN undefined_object THEN NULL;		-- finished by its session, or another resolver
			WHEN connection_exception THEN
				RAISE WARNING '%', SQLERRM;
				silent := silent || x.server;
			WHEN OTHERS THEN RAISE WARNING '%', SQLERRM;
		END;
	END LOOP;
	RETURN done;
END
$$;
COMMENT ON FUNCTION quorum.resolve_prepared_xacts(name, interval) IS
	'commits or rolls back what is prepared on foreign servers, as the log says; returns how many';
REVOKE ALL ON FUNCTION quorum.resolve_prepared_xacts(name, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resolve_prepared_xacts(name, interval) TO quorum_admin;
-- The operations that a register remembers, so that one that is repeated counts once. They
-- are accepted together with its value (74_register.sql).
--
-- Version 1.0 has an object with the last 16, and the version that each has made. From 1.1 on it
-- is an array of arrays, the rows of _register_ops(). Operations that their callers have named are
-- kept apart from those named here, which are many and seldom repeated.

CREATE FUNCTION quorum._register_op_is_named(op text) RETURNS boolean
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN NOT starts_with(op, 'pg_');

CREATE FUNCTION quorum._register_op_id(op text) RETURNS text
LANGUAGE sql STABLE STRICT PARALLEL SAFE
RETURN left(encode(sha256(convert_to(op, getdatabaseencoding())), 'base64'), 20);

-- As _tag_owner(), by what is committed now: registers are not part of the calling transaction.
CREATE FUNCTION quorum._register_role(tag name) RETURNS name
AS 'MODULE_PATHNAME', 'quorum_register_role' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

-- Does that answer come from a change of the calling transaction, which may be rolled back?
CREATE FUNCTION quorum._register_tag_is_passing(tag name) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_register_tag_is_passing' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._register_tag_is_passing(name) FROM PUBLIC;

-- n counts on when the register is deleted, while versions begin again. A row without an id has
-- the highest n and version among the forgotten operations of its kind. From version 1.2 on,
-- the tag of its caller follows the 20 characters of a named operation's id.
CREATE FUNCTION quorum._register_ops(ops jsonb)
RETURNS TABLE (n bigint, named boolean, id text, version bigint, value_hash bigint)
LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT (e->0)::bigint, (e->1)::boolean, e->>2, (e->3)::bigint, (e->>4)::bigint
	FROM jsonb_array_elements(CASE jsonb_typeof(ops) WHEN 'array' THEN ops END) e
	UNION ALL
	SELECT v::bigint, quorum._register_op_is_named(k), quorum._register_op_id(k), v::bigint, NULL
	FROM jsonb_each(CASE jsonb_typeof(ops) WHEN 'object' THEN ops END) e(k, v)
	UNION ALL
	SELECT min(v::bigint) - 1, kind, NULL, min(v::bigint) - 1, NULL
	FROM jsonb_each(CASE jsonb_typeof(ops) WHEN 'object' THEN ops END) e(k, v), (VALUES (true), (false)) kinds(kind)
	GROUP BY kind
$$;

-- What is known of one operation: n, version and value_hash if it is remembered. Those since the register's
-- creation, as many as its version says, count for all who may change it. Earlier ones count only for their own role.
-- The defaults, here and below, serve an operation that began before the update from 1.1.
CREATE FUNCTION quorum._register_recall(ops jsonb, op text, caller name DEFAULT NULL, current_version bigint DEFAULT NULL,
	OUT n bigint, OUT version bigint, OUT value_hash bigint, OUT last_n bigint, OUT forgotten_n bigint, OUT forgotten_version bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	wanted text := quorum._register_op_id(op);
	kind boolean := quorum._register_op_is_named(op);
	is_known boolean;
BEGIN
	SELECT coalesce(max(o.n), 0), bool_or(left(id, 20) = wanted),
		coalesce(max(o.n) FILTER (WHERE id IS NULL AND named = kind), 0),
		coalesce(max(o.version) FILTER (WHERE id IS NULL AND named = kind), 0)
	INTO last_n, is_known, forgotten_n, forgotten_version
	FROM quorum._register_ops(ops) o;
	IF is_known THEN
		SELECT o.n, o.version, o.value_hash INTO n, version, value_hash
		FROM quorum._register_ops(ops) o, substr(id, 21) tag
		WHERE CASE WHEN left(id, 20) = wanted
			THEN o.n > last_n - current_version OR tag IN ('', caller::text) OR quorum._register_role(tag) = quorum._register_role(caller) END
		ORDER BY o.n LIMIT 1;
	END IF;
END
$$;

-- Adds an operation. For a deletion, version is the one that would have come next.
CREATE FUNCTION quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint, caller name DEFAULT '') RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	kind boolean := quorum._register_op_is_named(op);
	new_id text := quorum._register_op_id(op);
BEGIN
	IF kind AND quorum._version_at_least('1.2') THEN
		new_id := new_id || caller;
	END IF;
	IF jsonb_typeof(ops) = 'object' AND NOT quorum._version_at_least('1.1') THEN
		RETURN (SELECT coalesce(jsonb_object_agg(k, v), '{}')
			FROM (SELECT k, v FROM jsonb_each(ops) e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, $4);
	END IF;
	RETURN (
		WITH o AS (
			SELECT *, id IS NOT NULL
				AND row_number() OVER (PARTITION BY named ORDER BY n DESC) <= CASE WHEN named THEN 256 ELSE 64 END AS stays
			FROM (SELECT * FROM quorum._register_ops(ops)
				UNION ALL SELECT $3, kind, new_id, $4, CASE WHEN kind THEN $5 END) o)
		SELECT jsonb_agg(entry) FROM (
			SELECT jsonb_build_array(n, named, id, version, value_hash) FROM o WHERE stays
			UNION ALL
			SELECT jsonb_build_array(max(n), named, NULL, max(version)) FROM o WHERE NOT stays GROUP BY named) e(entry));
END
$$;

CREATE FUNCTION quorum._register_report_forgotten(name text, op text) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE statement_completion_unknown USING
		MESSAGE = format('whether operation "%s" has changed register "%s" is unknown', op, name),
		DETAIL = 'The register has been changed too often since to remember it.',
		HINT = 'Read it with quorum.register_get(), and go on from its current version.';
END
$$;

-- Can the row of a deleted register go? Its named operations may be repeated for an hour.
CREATE FUNCTION quorum._register_is_obsolete(promised quorum.hlc, ops jsonb, before timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE
RETURN quorum.hlc_physical(promised) < before - CASE
	WHEN EXISTS (SELECT FROM quorum._register_ops(ops) WHERE named AND n > 0) THEN interval '1 hour' ELSE interval '0' END;
-- Paxos registers: values that stay readable and writable while the cluster has no
-- leader (doc/internals/registers.md has the algorithm with the code that does each part)

-- What this member, as an acceptor, has promised and accepted. Its own: no entry of the
-- log changes it, and table sync leaves it out. A copy of a data directory gets another
-- node_id, and so has promised nothing.
CREATE TABLE quorum.register (
	node_id bigint,
	name text COLLATE "C",
	promised quorum.hlc NOT NULL,	-- no ballot below it is accepted any more
	accepted quorum.hlc,			-- the ballot at which value was accepted; NULL: none yet
	owner name NOT NULL,			-- the tag (38_role_tag.sql) of the role that has set it first; until then, that has asked for a promise
	value jsonb,
	version bigint NOT NULL DEFAULT 0,	-- 0: never set, or deleted
	ops jsonb NOT NULL DEFAULT '{}',	-- the last operations (73_register_ops.sql)
	PRIMARY KEY (node_id, name)
);
COMMENT ON TABLE quorum.register IS 'internal: what this member has promised and accepted for each register';
REVOKE ALL ON quorum.register FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register');

-- A promise for all registers at once, which lets this acceptor forget those of deleted ones.
CREATE TABLE quorum.register_floor (
	node_id bigint PRIMARY KEY,
	promised timestamptz NOT NULL	-- no earlier ballot is accepted any more
);
COMMENT ON TABLE quorum.register_floor IS 'internal: this member''s promise for all registers at once';
REVOKE ALL ON quorum.register_floor FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register_floor');

-- What the last purge has found. A disk that is set back can bring back a value whose deletion all
-- have forgotten; this tells it from a value that this acceptor has merely missed.
CREATE TABLE quorum._register_census (
	cluster_id uuid NOT NULL,
	node_id bigint NOT NULL,
	taken timestamptz NOT NULL,		-- the floor of all acceptors at the time
	partial text[] NOT NULL			-- registers that had a value on some acceptors, and not on all
);
COMMENT ON TABLE quorum._register_census IS 'internal: the registers that this member may have missed';
REVOKE ALL ON quorum._register_census FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._register_census');

-- Whose majority counts: node_ids of the voters. While they change there are two sets, and
-- a round needs a majority of the new one and half of the old one. A replicated table, so all members pass through the
-- same versions; an acceptor takes part only in rounds of the version that it has applied.
-- After quorum.force_new_cluster() it takes part in none until the ids are those of the new cluster.
CREATE TABLE quorum.register_config (
	id integer PRIMARY KEY DEFAULT 1 CHECK (id = 1),
	cluster_id uuid NOT NULL,
	version bigint NOT NULL,
	old_voters bigint[] NOT NULL,
	new_voters bigint[] NOT NULL
);
COMMENT ON TABLE quorum.register_config IS 'internal: the members whose majority decides on registers';
REVOKE ALL ON quorum.register_config FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum.register_config', 4);

CREATE VIEW quorum.registers AS
SELECT name, role AS owner, value, version, hlc_physical(accepted) AS accepted_at
FROM quorum.register, quorum._tag_owner(owner) role
WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0 AND role IS NOT NULL;
COMMENT ON VIEW quorum.registers IS 'registers as this member has last accepted them, which may be out of date';
COMMENT ON COLUMN quorum.registers.name IS 'name of the register';
COMMENT ON COLUMN quorum.registers.owner IS 'the role that set it first';
COMMENT ON COLUMN quorum.registers.value IS 'its value';
COMMENT ON COLUMN quorum.registers.version IS 'its version, from 1';
COMMENT ON COLUMN quorum.registers.accepted_at IS 'time of the ballot that wrote it';

--
-- The acceptor. Called on each voter over a connection of its own, in a transaction
-- that is flushed before the answer goes out (quorum._ask_acceptors).
--

-- The lock keeps the next version from being applied before this transaction has ended:
-- so once a majority has applied it, no round of the former one can still succeed.
CREATE FUNCTION quorum._register_config_is(config bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT version = config AND cluster_id = (SELECT s.cluster_id FROM quorum.status s) FROM quorum.register_config FOR SHARE
$$;

-- The lock keeps the floor from rising before this transaction has ended.
CREATE FUNCTION quorum._register_is_recent(node_id bigint, ballot quorum.hlc) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum._private_lock('quorum.register', exclusive => false);
	RETURN NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = $1 AND f.promised > quorum.hlc_physical(ballot));
END
$$;

-- Why that role cannot have another register, as far as this acceptor knows; NULL if it can, or
-- if this one exists. A promise counts like a register. The rows of deleted ones have a quota of
-- their own, since they stay while a member is away.
CREATE FUNCTION quorum._register_excess(name text, caller name) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE
		WHEN in_all >= 10000 OR mine >= 1000 AND limited THEN
			format('There are %s, of 10000, and %s of role "%s", of 1000.', in_all, mine, quorum._tag_owner(caller))
		WHEN all_rows >= 100000 OR my_rows >= 10000 AND limited THEN
			'Deleted registers take room until all members have confirmed the deletion.' END
	FROM (
		SELECT count(*) FILTER (WHERE counts) AS in_all, count(*) FILTER (WHERE counts AND is_mine) AS mine,
			count(*) AS all_rows, count(*) FILTER (WHERE is_mine) AS my_rows,
			(SELECT rolsuper FROM pg_roles WHERE rolname = (SELECT quorum._tag_owner(caller))) IS NOT TRUE AS limited
		FROM quorum.register r, LATERAL (SELECT version > 0 OR accepted IS NULL OR accepted OPERATOR(quorum.<) promised,
			owner = caller OR owner IN (SELECT tag FROM quorum._retired_tag WHERE role = (SELECT quorum._tag_owner(caller)))) c(counts, is_mine)
		WHERE node_id = (SELECT node_id FROM quorum.status) AND r.name <> $1
			AND NOT EXISTS (SELECT FROM quorum.register x
				WHERE x.node_id = (SELECT node_id FROM quorum.status) AND x.name = $1 AND x.version > 0)) usage
$$;

-- What was accepted here, without a promise.
CREATE FUNCTION quorum._register_read(name text, config bigint, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT c.version = config AND c.cluster_id = s.cluster_id, s.node_id, coalesce(to_jsonb(r), '{"accepted": null, "value": null, "version": 0}')
	FROM quorum.register_config c, quorum.status s LEFT JOIN quorum.register r ON r.node_id = s.node_id AND r.name = $1
$$;

-- Phase 1: promise to accept nothing below this ballot, and say what was accepted before.
CREATE FUNCTION quorum._register_prepare(name text, ballot quorum.hlc, config bigint, caller name,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	r quorum.register;
	excess text;
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config) AND quorum._register_is_recent($6, ballot);
	IF ok THEN
		IF NOT EXISTS (SELECT FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1 AND x.version > 0) THEN
			LOCK quorum.register IN SHARE UPDATE EXCLUSIVE MODE;	-- new registers are counted one at a time
			excess := quorum._register_excess($1, caller);
		END IF;
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, owner = CASE x.version WHEN 0 THEN caller ELSE x.owner END
			WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r) || jsonb_build_object('excess', excess, 'deleted_before', (
			SELECT max(taken) FROM quorum._register_census JOIN quorum.status USING (cluster_id, node_id) WHERE r.version = 0 AND $1 <> ALL (partial)));
	END IF;
END
$$;

-- Phase 2: accept the value, unless a higher ballot was promised meanwhile.
CREATE FUNCTION quorum._register_accept(name text, ballot quorum.hlc, config bigint, owner name, value jsonb, version bigint, ops jsonb,
	OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT s.node_id INTO $9 FROM quorum.status s;
	ok := quorum._register_config_is(config) AND quorum._register_is_recent($9, ballot);
	IF ok THEN
		INSERT INTO quorum.register AS x VALUES ($9, $1, ballot, ballot, $4, $5, $6, $7)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, accepted = ballot, owner = $4, value = $5, version = $6, ops = $7
			WHERE x.promised OPERATOR(quorum.<=) ballot;
		ok := FOUND;
	END IF;
END
$$;

-- Promise to accept no ballot from before that time, for any register. Says which registers have a
-- value here, and which have had neither a value nor a promise since then.
CREATE FUNCTION quorum._register_raise_floor(before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	SELECT true, s.node_id INTO ok, $3 FROM quorum.status s;
	PERFORM quorum._private_lock('quorum.register', exclusive => true);
	INSERT INTO quorum.register_floor AS f VALUES ($3, before)
	ON CONFLICT ON CONSTRAINT register_floor_pkey DO UPDATE SET promised = greatest(f.promised, before);
	SELECT jsonb_build_object('set', coalesce(jsonb_agg(name) FILTER (WHERE version > 0), '[]'),
		'unset', coalesce(jsonb_agg(name) FILTER (WHERE version = 0 AND quorum.hlc_physical(promised) < before), '[]'))
	INTO state FROM quorum.register x WHERE x.node_id = $3;
END
$$;

-- The census holds only for the acceptors that were counted in it.
CREATE FUNCTION quorum._register_note_census(before timestamptz, counted bigint[], partial text[], OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH me AS (SELECT cluster_id, node_id FROM quorum.status JOIN quorum.register_floor USING (node_id) WHERE node_id = ANY (counted) AND promised = before),
	former AS (DELETE FROM quorum._register_census USING me)
	INSERT INTO quorum._register_census SELECT cluster_id, node_id, before, $3 FROM me RETURNING true, node_id, NULL::jsonb
$$;
REVOKE ALL ON FUNCTION quorum._register_note_census(timestamptz, bigint[], text[]) FROM PUBLIC;

CREATE FUNCTION quorum._register_forget(names text[], before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._private_lock('quorum.register', exclusive => false);
	DELETE FROM quorum.register WHERE name = ANY (names) AND version = 0 AND quorum._register_is_obsolete(promised, ops, before);
	SELECT true, node_id, NULL::jsonb FROM quorum.status
$$;

--
-- The proposer
--

-- The same question to all voters; returns as soon as enough of both sets have said yes,
-- or no session can any more. The rows of those who said yes; granted: there are enough.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[],
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The same, with that much time if it is more than the usual second.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[], timeout_ms integer,
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- A round that runs out of time closes its connections, and new ones are the slowest to answer.
-- So each gets as long as its operation has taken so far.
CREATE FUNCTION quorum._register_round_ms(began timestamptz, until timestamptz) RETURNS integer
LANGUAGE sql
RETURN 1000 * date_part('epoch', greatest(least(clock_timestamp() - began, until - clock_timestamp()), '0'));
REVOKE ALL ON FUNCTION quorum._ask_acceptors(text, bigint[], bigint[], integer), quorum._register_round_ms(timestamptz, timestamptz) FROM PUBLIC;

CREATE FUNCTION quorum._query_self(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_query_self' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._register_refuse(excess text) RETURNS void
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RAISE program_limit_exceeded USING MESSAGE = 'too many registers', DETAIL = excess,
		HINT = 'Remove some with quorum.register_delete(); view quorum.registers has them.';
END
$$;

-- Even a promise takes room on all acceptors, so the quota is checked once before any is asked for.
-- STABLE, to use the snapshot that it is called with: the latest, whatever the isolation level.
CREATE FUNCTION quorum._register_check_quota(name text, caller name) RETURNS void
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._register_refuse(quorum._register_excess(name, caller))
$$;

-- A set of voters for _ask_acceptors, padded so that it takes all members to make a majority.
CREATE FUNCTION quorum._register_everyone() RETURNS bigint[]
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT array_agg(node_id) || array_fill(0::bigint, ARRAY[count(*)::integer - 1]) FROM quorum.members
$$;

-- Only its owner changes a register, members of that role, and quorum_admin.
CREATE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	owner := quorum._register_role(owner);
	caller := quorum._register_role(caller);
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

-- An acceptor's state as it counts: a register that DROP OWNED has dropped is a deleted one.
CREATE FUNCTION quorum._register_unless_dropped(state jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._register_role((state->>'owner')::name) IS NULL THEN
		RETURN state || '{"value": null, "version": 0, "ops": {}}';
	END IF;
	RETURN state;
END
$$;

-- One operation on a register. expected: the version that it must have, NULL: any; change:
-- false for a read. special: 'delete' for that change, 'rewrite' for a read that has the value
-- accepted again in any case. Runs until it is decided, or no majority answers.
CREATE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	special text DEFAULT '', OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	excess text;
	question text;
	past record;
	value_hash bigint := jsonb_hash_extended(coalesce(new_value, 'null'), 0);
	may_be_repeated boolean := op IS NOT NULL;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some,
	doubt_n bigint;					-- first as this operation of the register,
	doubt_version bigint;			-- and in place of this version
	began timestamptz := clock_timestamp();
	until timestamptz := began + interval '10 s';
	attempt_began timestamptz;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF new_value @? 'strict $.**{1001}' THEN		-- what just fits into the stack here could not be read again
		RAISE program_limit_exceeded USING MESSAGE = 'the value of a register can be nested 1000 levels deep at most';
	ELSIF change THEN
		op := coalesce(op, 'pg_' || gen_random_uuid());
	END IF;
	LOOP
		attempt_began := clock_timestamp();
		config := quorum._register_config_now();
		IF NOT change AND special <> 'rewrite' OR special = 'delete' AND NOT in_doubt THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				best := quorum._register_unless_dropped(answer.states[1]);
				value := nullif(best->'value', 'null'); version := best->'version';
				applied := false;
				IF NOT change THEN
					RETURN;
				ELSIF version = 0 THEN		-- there is nothing to delete
					past := quorum._register_recall(best->'ops', op, caller, version);
					applied := past.n IS NOT NULL;
					IF NOT applied AND may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
						PERFORM quorum._register_report_forgotten(name, op);
					ELSIF (past.value_hash <> value_hash) IS NOT TRUE THEN		-- or it is refused below
						RETURN;
					END IF;
				END IF;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay, unless it is known to have been purged
			SELECT s INTO best FROM unnest(answer.states) s
			WHERE s->'version' = '0' OR NOT EXISTS (SELECT FROM unnest(answer.states) other
				WHERE (other->>'deleted_before')::timestamptz > quorum.hlc_physical((s->>'accepted')::quorum.hlc))
			ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			owner := best->>'owner';
			IF best->'version' > '0' AND quorum._register_tag_is_passing(owner) AND quorum._register_role(owner) IS NULL THEN
				RAISE object_in_use USING MESSAGE = format('register "%s" cannot be used in this transaction', name),
					DETAIL = 'The transaction has dropped it, and a rollback would not bring it back.', HINT = 'Commit it first.';
			END IF;
			best := quorum._register_unless_dropped(best);
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			past := quorum._register_recall(ops, op, caller, version);
			applied := change AND past.n IS NOT NULL;
			IF applied THEN		-- by an earlier attempt, whose value may have been replaced since
				IF past.value_hash <> value_hash THEN
					RAISE invalid_parameter_value USING
						MESSAGE = format('operation "%s" has set register "%s" to another value', op, name),
						DETAIL = format('It has made version %s.', past.version),
						HINT = 'Repeat an operation with the same arguments, and give a new one a new name.';
				ELSIF past.n < past.last_n AND special <> 'delete' THEN
					value := nullif(new_value, 'null');
				END IF;
				version := past.version;
			ELSIF past.forgotten_n >= doubt_n THEN
				PERFORM quorum._register_report_forgotten(name, op);
			ELSIF change AND version = coalesce(expected, version) AND (version > 0 OR special <> 'delete') THEN
				IF version = 0 AND NOT in_doubt THEN
					SELECT max(s->>'excess') INTO excess FROM unnest(answer.states) s;
				END IF;
				IF excess IS NOT NULL THEN		-- or the promise would go on counting
					PERFORM quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, NULL, 0, %L)',
						name, ballot, config.version, owner, ops), quorum._register_everyone(), quorum._register_everyone());
					PERFORM quorum._register_refuse(excess);
				END IF;
				doubt_n := least(doubt_n, past.last_n + 1); doubt_version := coalesce(doubt_version, version);
				ops := quorum._register_remember(ops, op, past.last_n + 1, version + 1, value_hash, caller);
				applied := true; value := new_value; version := CASE special WHEN 'delete' THEN 0 ELSE version + 1 END;
				best := NULL;
			ELSIF may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
				PERFORM quorum._register_report_forgotten(name, op);
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND special <> 'rewrite' AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			question := format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L)',
				name, ballot, config.version, owner, coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)), ops);
			answer := quorum._ask_acceptors(question, config.old_voters, config.new_voters, quorum._register_round_ms(began, until));
			IF answer.granted THEN
				IF special <> '' THEN		-- room is made only where it is accepted
					PERFORM quorum._ask_acceptors(question, quorum._register_everyone(), quorum._register_everyone());
				END IF;
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = CASE WHEN expected IS NULL AND special <> 'delete'
						THEN format('Repeat it by quorum.register_cas, with expected_version => %s and op => %L: it counts once.', doubt_version, op)
						ELSE format('Repeat it with op => %L: it counts once.', op) END;
			END IF;
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'Nothing was changed.';
		END IF;
		PERFORM quorum._register_request_voters(config);
		-- Another proposer was first. The next ballot may make that proposer fail in turn, so the
		-- pause is long enough for several operations, however slow the disks and the network are.
		PERFORM pg_sleep(random() * least(0.002 + 16 * date_part('epoch', clock_timestamp() - attempt_began), 0.25));
	END LOOP;
END
$$;

-- The row as text, whatever the caller's snapshot: acceptors take no part in rounds of an older version.
CREATE FUNCTION quorum._register_latest_config() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_register_latest_config' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- The set of voters as this member has applied it. The first operation of all makes it.
CREATE FUNCTION quorum._register_config_now() RETURNS quorum.register_config
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config text := quorum._register_latest_config();
BEGIN
	IF config IS NULL THEN
		PERFORM quorum._query_self('SELECT quorum._register_adopt_voters()');
		config := quorum._register_latest_config();
	END IF;
	RETURN config::quorum.register_config;
END
$$;

-- Makes the cluster's voters count, unless they do or a change is under way. Reads no register.
CREATE FUNCTION quorum._register_adopt_voters() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	-- first, so that the voters are no older; not locked, since the acceptor on this member has to read it
	config quorum.register_config := (SELECT c FROM quorum.register_config c);
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
BEGIN
	IF config IS NULL THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		voters := ARRAY(SELECT min(node_id) FROM quorum.members);	-- any other has joined since, without values
		IF voters[1] = node_id FROM quorum.status THEN		-- without a round's time limit
			PERFORM quorum._query_self('SELECT quorum._register_take_over()');
		ELSIF NOT granted FROM quorum._ask_acceptors(format('SELECT true, node_id, to_jsonb(quorum._register_take_over()::text)
				FROM quorum.status WHERE node_id = %s', voters[1]), voters, voters) THEN
			RETURN false;
		END IF;
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
	ELSIF config.old_voters = config.new_voters AND config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
	ELSE
		RETURN false;
	END IF;
	RETURN true;
END
$$;

-- For a proposer that may lack its majority because those voters are out of date. The scheduler can be
-- busy for long, and this member need not take writes, so the leader is asked. Waits for one round at most.
CREATE FUNCTION quorum._register_request_voters(config quorum.register_config) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF config.cluster_id <> (SELECT cluster_id FROM quorum.status) OR
			config.new_voters <> ARRAY(SELECT node_id FROM quorum.members WHERE is_voter ORDER BY node_id) THEN
		PERFORM quorum._ask_acceptors('SELECT true, node_id, to_jsonb(quorum._register_adopt_voters()) FROM quorum.status WHERE role = ''leader''',
			ARRAY[node_id], ARRAY[node_id])
		FROM quorum.members WHERE role = 'leader';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._register_latest_config(), quorum._register_adopt_voters(),
	quorum._register_request_voters(quorum.register_config) FROM PUBLIC;

-- Follows changes of the voters, one transaction a step: (1) both sets count, (2) every
-- register is accepted by majorities of both, (3) the new set alone counts. True: a step was
-- made, and there may be another one. Called by the leader's scheduler.
CREATE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	name text;
	answer record;
BEGIN
	IF quorum._register_adopt_voters() THEN
		RETURN true;
	END IF;
	SELECT * INTO config FROM quorum.register_config WHERE old_voters <> new_voters AND cluster_id = (SELECT cluster_id FROM quorum.status);
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- once a round of this version has succeeded, none of the former can add a register
	PERFORM quorum._register_operate(' ', NULL, NULL, NULL, false, current_user);
	answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
		config.old_voters, config.new_voters);
	IF NOT answer.granted THEN
		RETURN false;
	END IF;
	-- a read under both sets
	FOR name IN SELECT DISTINCT n FROM unnest(answer.states) s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
		PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user);
	END LOOP;
	UPDATE quorum.register_config SET version = version + 1, old_voters = new_voters WHERE version = config.version;
	RETURN true;
END
$$;

-- As that member reports it (register_check.c).
CREATE FUNCTION quorum._registers_unchecked(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_registers_unchecked' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Recovers what this acceptor may have forgotten: the registers on which it and the voters differ are
-- accepted again. Returns how many voters have answered.
CREATE FUNCTION quorum._register_check() RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	states jsonb[];
	voters integer;
BEGIN
	SELECT array_agg(s), count(*) FILTER (WHERE is_voter) INTO states, voters
	FROM quorum._ask_acceptors('SELECT true, node_id, jsonb_build_object(''node_id'', node_id, ''accepted'',
			(SELECT coalesce(jsonb_object_agg(name, jsonb_build_array(accepted, version)), ''{}'') FROM quorum.register r
			WHERE r.node_id = s.node_id AND accepted IS NOT NULL))
		FROM quorum.status s', quorum._register_everyone(), quorum._register_everyone()) a,
		unnest(a.states) s JOIN quorum.members m ON m.node_id = (s->'node_id')::bigint
	WHERE is_voter OR m.node_id = (SELECT node_id FROM quorum.status);
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite')
	FROM unnest(states) s, jsonb_each(s->'accepted') e(name, a)
	GROUP BY name HAVING bool_or(a->1 > '0') AND (count(*) < cardinality(states) OR count(DISTINCT a) > 1);
	-- what it has under former ids must not come back with quorum.force_new_cluster()
	DELETE FROM quorum.register r USING quorum.status s JOIN quorum.register_config USING (cluster_id)
	WHERE r.node_id <> s.node_id AND voters = (SELECT count(*) FROM quorum.members WHERE is_voter);
	RETURN voters;
END
$$;
REVOKE ALL ON FUNCTION quorum._register_check() FROM PUBLIC;

-- Removes the rows of deleted registers, and promises that came to nothing. An older value must
-- not come back, so every member has to confirm that it has none, and will accept none. The rows
-- outlast the attempts of any operation, which finds itself in their ops. Called by the leader.
CREATE FUNCTION quorum._register_purge(age interval DEFAULT '15 s') RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' AS $$
DECLARE
	before timestamptz := quorum.hlc_physical(quorum.hlc_now()) - age;
	everyone bigint[] := quorum._register_everyone();
	answer record;
	disputed text[];
	unset text[];
	partial text[];
BEGIN
	-- Rows that only other members have are rare, and looked for once a minute.
	IF NOT quorum._version_at_least('1.1') OR extract(second FROM now()) > 5 AND
			NOT EXISTS (SELECT FROM quorum.register WHERE version = 0 AND quorum._register_is_obsolete(promised, ops, before)) THEN
		RETURN;
	END IF;
	-- An unchecked acceptor may have a value that an earlier purge has removed.
	IF EXISTS (SELECT FROM quorum.members WHERE NOT reachable OR quorum._registers_unchecked(node_id)) THEN
		RETURN;
	END IF;
	answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_raise_floor(%L)', before), everyone, everyone);
	IF NOT answer.granted THEN
		RETURN;
	END IF;
	IF quorum._version_at_least('1.2') THEN
		partial := ARRAY(SELECT name FROM unnest(answer.states) s, jsonb_array_elements_text(s->'set') name
			GROUP BY name HAVING count(*) < cardinality(answer.states));
		IF NOT granted FROM quorum._ask_acceptors(format('SELECT * FROM quorum._register_note_census(%L, %L, %L)', before, everyone, partial), everyone, everyone) THEN
			RETURN;
		END IF;
	END IF;
	SELECT array_agg(name) FILTER (WHERE is_set), array_agg(name) FILTER (WHERE NOT is_set) INTO disputed, unset
	FROM (
		SELECT name, bool_or(kind = 'set') AS is_set
		FROM unnest(answer.states) s, jsonb_each(s) e(kind, names), jsonb_array_elements_text(names) name
		GROUP BY name HAVING bool_or(kind = 'unset')) found;
	IF unset IS NOT NULL THEN
		PERFORM quorum._ask_acceptors(format('SELECT * FROM quorum._register_forget(%L, %L)', unset, before), everyone, everyone);
	END IF;
	-- for a member that has missed the deletion
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, current_user, 'rewrite') FROM unnest(disputed[:200]) name;
END
$$;

--
-- What users call
--

-- linearizable
CREATE FUNCTION quorum.register_get(name text, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_get' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_get(text) IS 'linearizable read of a register; version 0 if there is none';

CREATE FUNCTION quorum.register_set(name text, value jsonb) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_register_set' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_set(text, jsonb) IS 'sets a register, and returns its new version';

-- compare and set. The same op again counts once.
CREATE FUNCTION quorum.register_cas(name text, expected_version bigint, new_value jsonb, op text DEFAULT NULL,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_cas' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_cas(text, bigint, jsonb, text) IS
	'sets a register if it has the expected version, 0 to create it; returns what is there now. A repeated op '
	'counts once, and returns its own value and version';

-- false: there is none, or not of that version
CREATE FUNCTION quorum.register_delete(name text, expected_version bigint DEFAULT NULL, op text DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_register_delete' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.register_delete(text, bigint, text) IS
	'deletes a register; false if there is none, or not of the expected version';

REVOKE ALL ON FUNCTION quorum._register_is_recent(bigint, quorum.hlc), quorum._register_excess(text, name),
	quorum._register_raise_floor(timestamptz), quorum._register_forget(text[], timestamptz), quorum._register_purge(interval) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb), quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name, text), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;
GRANT SELECT ON quorum.registers TO PUBLIC;
-- Registers after quorum.force_new_cluster(); called by _register_adopt_voters() before the new voters count

-- The node_id under which this data directory has last accepted or promised anything.
CREATE FUNCTION quorum._register_last_acceptor() RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT node_id FROM (SELECT node_id, quorum.hlc_physical(accepted) FROM quorum.register UNION ALL TABLE quorum.register_floor) used(node_id, at)
	WHERE at IS NOT NULL ORDER BY at DESC LIMIT 1
$$;
REVOKE ALL ON FUNCTION quorum._register_last_acceptor() FROM PUBLIC;

-- The newest row of each register. Those of former ids fill in for a member that has yet to get all
-- values after its join. But once it has taken part in a purge, they may be of deleted registers.
CREATE FUNCTION quorum._register_last_rows() RETURNS SETOF quorum.register
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT DISTINCT ON (name) r.* FROM quorum.register r, quorum._register_last_acceptor() latest
	WHERE node_id = latest OR NOT EXISTS (SELECT FROM quorum.register_floor f WHERE f.node_id = latest)
	ORDER BY name, accepted DESC NULLS LAST
$$;
REVOKE ALL ON FUNCTION quorum._register_last_rows() FROM PUBLIC;

-- A new cluster begins with what this data directory has accepted last. That is under another node_id
-- after pg_upgrade, or in a backup whose WAL goes past a join. The other ids will be used again.
CREATE FUNCTION quorum._register_take_over() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum.status);
	latest bigint;
BEGIN
	PERFORM FROM quorum.register_config WHERE cluster_id <> (SELECT cluster_id FROM quorum.status) FOR SHARE;
	IF FOUND THEN
		PERFORM quorum._private_lock('quorum.register', exclusive => true);
		latest := quorum._register_last_acceptor();
		DELETE FROM quorum.register
		WHERE (node_id, name) IN (SELECT node_id, name FROM quorum.register EXCEPT SELECT node_id, name FROM quorum._register_last_rows());
		DELETE FROM quorum.register_floor WHERE node_id <> latest;
		UPDATE quorum.register SET node_id = me WHERE node_id <> me;
		UPDATE quorum.register_floor SET node_id = me WHERE node_id <> me;
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._register_take_over() FROM PUBLIC;
-- Asynchronous tables: sending and merging (src/features/async/README.md). What happens once
-- per batch is here, what happens once per row is in C. 77_async_tables.sql has what users call.

-- This member's pending changes (src/features/async/async_change.h, which knows columns and indexes).
CREATE TABLE quorum.async_change (
	"timestamp" quorum.hlc NOT NULL,
	row_id bigint NOT NULL,			-- table id and hash of the key; for a command 0, or minus a conflict's id
	xid xid8 NOT NULL,
	command cid NOT NULL,
	follows boolean NOT NULL,		-- not the first change of its transaction
	data bytea NOT NULL,
	log_row bytea					-- in a row's first change, once that differs from the change's old row
);
COMMENT ON TABLE quorum.async_change IS 'internal: this member''s pending changes of asynchronous tables';
CREATE INDEX async_change_timestamp ON quorum.async_change ("timestamp");
CREATE INDEX async_change_row ON quorum.async_change (row_id, "timestamp");
CREATE INDEX async_change_xid ON quorum.async_change (xid, "timestamp") WHERE follows;

-- The same while table sync replaces that table.
CREATE TABLE quorum.async_own (LIKE quorum.async_change);
COMMENT ON TABLE quorum.async_own IS 'internal: those changes, set aside during a table sync';

-- The batch that this member submits until it is merged here. Flushed before it is sent.
CREATE TABLE quorum.async_sending (
	node_id bigint NOT NULL,
	batch bigint NOT NULL,
	seen bigint,					-- for async_member; NULL if changes had to be left for the next batch
	count integer NOT NULL,
	table_ids integer[] NOT NULL,
	timestamps quorum.hlc[] NOT NULL,
	changes bytea NOT NULL
);
COMMENT ON TABLE quorum.async_sending IS 'internal: the batch of changes that this member is sending';
INSERT INTO quorum._local_table VALUES ('quorum.async_own'), ('quorum.async_sending');

-- Batches that the apply worker has filed and that are not merged yet.
CREATE TABLE quorum.async_batch (
	entry bigint PRIMARY KEY,
	"timestamp" quorum.hlc NOT NULL,	-- the entry's
	node_id bigint NOT NULL,
	batch bigint NOT NULL,			-- counts up per member; a repeated one is ignored
	seen bigint NOT NULL,
	changes bytea NOT NULL
);
COMMENT ON TABLE quorum.async_batch IS 'internal: batches of changes that are not merged yet';

-- One row. Its row lock is the merge lock.
CREATE TABLE quorum.async_progress (
	merged bigint NOT NULL,			-- the last entry that was merged
	changed bigint NOT NULL,		-- the last one that had rows
	forgotten bigint NOT NULL,		-- timestamps up to this one are removed
	forgotten_at timestamptz NOT NULL
);
COMMENT ON TABLE quorum.async_progress IS 'internal: how far this member has merged';
INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity');

CREATE TABLE quorum.async_member (
	node_id bigint PRIMARY KEY,
	batch bigint NOT NULL,			-- its last merged batch
	sent_at quorum.hlc NOT NULL,	-- none of its merged changes is later
	seen bigint NOT NULL			-- the changes in its later batches have seen this entry
);
COMMENT ON TABLE quorum.async_member IS 'internal: the last merged batch of each member';

-- Merged changes that were not sent under their author's id. Several copies of a former member may have them.
CREATE TABLE quorum._async_adopted (written quorum.hlc PRIMARY KEY);
REVOKE ALL ON quorum._async_adopted FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._async_adopted', '1.2');

-- Timestamps and tombstones of rows that some member may not have seen (merge_batch.c).
CREATE TABLE quorum.async_row (
	row_id bigint NOT NULL,
	entry bigint NOT NULL,
	deleted quorum.hlc NOT NULL,
	key text NOT NULL,
	written bytea NOT NULL
) WITH (fillfactor = 70);
COMMENT ON TABLE quorum.async_row IS 'internal: timestamps and tombstones of rows of asynchronous tables';
CREATE INDEX async_row_id ON quorum.async_row (row_id);

-- Tables that are or have been asynchronous.
CREATE TABLE quorum.async_table (
	table_id integer PRIMARY KEY,
	since quorum.hlc NOT NULL,		-- when its kind last changed
	merge_function text,
	search_path text				-- under which that runs
);
COMMENT ON TABLE quorum.async_table IS 'internal: merge functions of asynchronous tables';

-- The name that a table's merge function has got since it was set (merge_function.c).
CREATE TABLE quorum._async_moved_function (table_id integer PRIMARY KEY, name text NOT NULL);
REVOKE ALL ON quorum._async_moved_function FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._async_moved_function', '1.2');

CREATE TABLE quorum.async_column (
	table_id integer,
	column_name text,
	method text,					-- NULL: that of its type
	former_names text[],			-- which pending changes may still use
	PRIMARY KEY (table_id, column_name)
);
COMMENT ON TABLE quorum.async_column IS 'internal: merge methods and former names of their columns';

-- Inserted by merge_conflict.c.
CREATE TABLE quorum.async_conflict (
	id bigint NOT NULL,
	at timestamptz NOT NULL,
	row_id bigint NOT NULL,
	key jsonb NOT NULL,
	kind text NOT NULL,
	resolved boolean NOT NULL,
	call_on bigint,					-- the member that has yet to call the merge function
	arguments jsonb,				-- whole rows for that call
	kept jsonb, lost jsonb, base jsonb,
	kept_timestamp quorum.hlc, lost_timestamp quorum.hlc,
	reason text
);
COMMENT ON TABLE quorum.async_conflict IS 'internal: the rows behind quorum.conflicts';
CREATE INDEX async_conflict_id ON quorum.async_conflict (id);
CREATE INDEX async_conflict_row ON quorum.async_conflict (row_id, resolved);
CREATE INDEX async_conflict_call ON quorum.async_conflict (call_on, id);

-- Batches live for milliseconds: compressing them would be wasted.
ALTER TABLE quorum.async_batch ALTER changes SET STORAGE EXTERNAL;
ALTER TABLE quorum.async_sending ALTER changes SET STORAGE EXTERNAL, ALTER timestamps SET STORAGE EXTERNAL;

REVOKE ALL ON quorum.async_change, quorum.async_own, quorum.async_sending, quorum.async_batch, quorum.async_progress,
	quorum.async_member, quorum.async_row, quorum.async_table, quorum.async_column, quorum.async_conflict FROM PUBLIC;

CREATE FUNCTION quorum._async_merge_batch(entry bigint, entry_timestamp quorum.hlc, node_id bigint, changes bytea, lock_tables boolean) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_async_merge_batch' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_last_written(changes bytea) RETURNS quorum.hlc
AS 'MODULE_PATHNAME', 'quorum_async_last_written' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_rewind(table_id integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_rewind' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_replay(table_id integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_replay' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_submit(batch bigint, seen bigint, table_ids integer[], changes bytea) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_async_submit' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_put_command(row_id bigint, command text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_put_command' LANGUAGE C STRICT;
CREATE FUNCTION quorum._async_run_as_owner(rel regclass, statement text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_run_as_owner' LANGUAGE C STRICT;

-- Is the merge worker needed?
CREATE FUNCTION quorum._async_in_use() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	RETURN EXISTS (SELECT FROM async_table JOIN replicated_table USING (table_id) WHERE asynchronous AND relid IS NOT NULL)
		OR EXISTS (SELECT FROM async_change) OR EXISTS (SELECT FROM async_batch) OR EXISTS (SELECT FROM async_conflict)
		OR EXISTS (SELECT FROM async_progress WHERE changed > forgotten);
END
$$;

--
-- Merging. The queues swing between empty and huge, so their statistics mean nothing,
-- and cached plans are held to index scans.
--

CREATE FUNCTION quorum._async_run_command(written quorum.hlc, request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	IF request ? 'forget' THEN
		DELETE FROM async_row WHERE entry <= (request->'forget')::bigint;
		UPDATE async_progress SET forgotten = greatest(forgotten, (request->'forget')::bigint), forgotten_at = now();
	ELSIF request ? 'expire' THEN
		DELETE FROM async_conflict WHERE at < (request->>'expire')::timestamptz;
	ELSIF request ? 'trim' THEN
		DELETE FROM async_conflict WHERE row_id >> 32 IN (SELECT jsonb_array_elements(request->'trim')::bigint)
			AND (NOT resolved, id) <= ((request->'open')::boolean, (request->'id')::bigint);
	ELSIF request ? 'conflict' THEN
		UPDATE async_conflict SET resolved = resolved OR (request->'resolved')::boolean, reason = coalesce(request->>'reason', reason),
			call_on = NULL, arguments = NULL
		WHERE id = (request->'conflict')::bigint;
	ELSIF request <> '{}' THEN
		RAISE feature_not_supported USING
			MESSAGE = 'a batch of asynchronous changes was written by a newer version of pg_quorum',
			DETAIL = format('Its command %s is unknown.', request),
			HINT = 'Install that version of pg_quorum or a later one on this server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.';
	END IF;
	DELETE FROM async_change c WHERE c.timestamp = written;
END
$$;

-- A row keeps 100 open conflicts. Members lose their oldest ones in turn, so that a busy
-- member does not push out the only lost value of another.
CREATE FUNCTION quorum._async_limit_conflicts(newest integer) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	DELETE FROM async_conflict WHERE id = ANY (ARRAY(
		SELECT surplus.id
		FROM (SELECT DISTINCT row_id, key FROM (SELECT row_id, key FROM async_conflict ORDER BY id DESC LIMIT newest) n) r,
		LATERAL (SELECT id FROM async_conflict c WHERE c.row_id = r.row_id AND c.key = r.key AND NOT resolved AND call_on IS NULL
			ORDER BY row_number() OVER (PARTITION BY hlc_node(lost_timestamp) ORDER BY id DESC), id DESC OFFSET 100) surplus));
END
$$;

-- Merges the next batch; false if there is none.
CREATE FUNCTION quorum._async_merge_next(lock_tables boolean DEFAULT false) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	b async_batch;
	conflicts integer;
BEGIN
	PERFORM FROM async_progress WHERE EXISTS (SELECT FROM async_batch) FOR UPDATE;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	DELETE FROM async_batch WHERE entry = (SELECT min(entry) FROM async_batch) RETURNING * INTO b;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	INSERT INTO async_member AS m VALUES (b.node_id, b.batch, _async_last_written(b.changes), b.seen) ON CONFLICT (node_id)
	DO UPDATE SET batch = b.batch, sent_at = greatest(m.sent_at, excluded.sent_at), seen = greatest(m.seen, b.seen) WHERE m.batch < b.batch;
	IF FOUND THEN
		conflicts := _async_merge_batch(b.entry, b.timestamp, b.node_id, b.changes, lock_tables);
	END IF;
	IF conflicts > 0 THEN
		PERFORM _async_limit_conflicts(conflicts);
	END IF;
	DELETE FROM async_sending WHERE node_id = b.node_id AND batch <= b.batch;
	UPDATE async_progress SET merged = b.entry, changed = CASE WHEN conflicts IS NULL THEN changed ELSE b.entry END;
	RETURN true;
END
$$;

-- _async_merge_all(), during which the apply worker does not abort the sessions that it waits for
CREATE FUNCTION quorum._async_settle() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_async_settle' LANGUAGE C;

CREATE FUNCTION quorum._async_merge_all() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	WHILE _async_merge_next() LOOP
	END LOOP;
END
$$;

--
-- Sending
--

-- The oldest whole transactions that fit into 1 MB. A transaction is taken if its last
-- change is: another one that changed the same row afterwards did so later than that.
-- The limit grows until one transaction fits; if none fits into 32 MB, the largest is split.
-- STABLE, because all of this must see one snapshot.
CREATE FUNCTION quorum._async_next_batch(me bigint) RETURNS quorum.async_sending
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, quorum, pg_temp SET enable_sort = off AS $$
DECLARE
	result async_sending;
	megabytes integer;
	upto hlc;
	complete boolean;
	split xid8;
BEGIN
	FOREACH megabytes IN ARRAY '{1, 4, 32, 32}'::integer[] LOOP
		SELECT max(c.timestamp) INTO upto FROM (
			SELECT c.timestamp, sum(octet_length(data)) OVER (ORDER BY c.timestamp ROWS UNBOUNDED PRECEDING) - octet_length(data) AS ahead
			FROM async_change c ORDER BY c.timestamp LIMIT megabytes * 10000) c
		WHERE ahead < megabytes * 1000000;
		EXIT WHEN upto IS NULL;
		complete := NOT EXISTS (SELECT FROM async_change c WHERE c.timestamp > upto);
		SELECT me, coalesce((SELECT batch FROM async_member WHERE node_id = me), 0) + 1, (SELECT merged FROM async_progress WHERE complete),
			count(*), coalesce(array_agg(DISTINCT row_id >> 32) FILTER (WHERE row_id > 0), '{}'), array_agg(c.timestamp), string_agg(data, '')
		INTO result FROM async_change c
		WHERE c.timestamp <= upto AND (complete OR c.xid = split
			OR NOT EXISTS (SELECT FROM async_change x WHERE x.follows AND x.xid = c.xid AND x.timestamp > upto OFFSET 0));
		EXIT WHEN result.count > 0;
		IF megabytes = 32 THEN
			SELECT xid INTO split FROM async_change c WHERE c.timestamp <= upto GROUP BY xid ORDER BY sum(octet_length(data)) DESC LIMIT 1;
		END IF;
	END LOOP;
	RETURN result;
END
$$;

-- Returns the number of changes in the batch that is to be submitted now.
CREATE FUNCTION quorum._async_prepare_batch(me bigint) RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	n integer;
	is_new boolean;
	late bigint[];
	written bytea;
BEGIN
	SELECT CASE WHEN EXISTS (SELECT FROM async_batch b WHERE b.node_id = me AND b.batch = s.batch) THEN 0 ELSE s.count END
	INTO n FROM async_sending s;
	is_new := NOT FOUND;
	IF is_new THEN
		INSERT INTO async_sending SELECT * FROM _async_next_batch(me) b WHERE b.count > 0 RETURNING count INTO n;
	END IF;
	IF n > 0 THEN
		late := ARRAY(SELECT table_id FROM async_sending, replicated_table WHERE table_id = ANY (table_ids) AND NOT asynchronous);
	END IF;
	-- A schema change may have marked changes since (merge_batch.c). That of a synchronous table does not, so all of those are marked.
	IF n > 0 AND (NOT is_new OR late <> '{}') THEN
		SELECT string_agg(CASE WHEN row_id >> 32 = ANY (late) THEN overlay(data PLACING int4send(0) FROM 21) ELSE data END, '' ORDER BY c.timestamp)
		INTO written FROM async_sending s, async_change c WHERE c.timestamp = ANY (s.timestamps);
		UPDATE async_sending SET changes = written WHERE changes <> written;
	END IF;
	RETURN n;
END
$$;

-- Timestamps and tombstones are removed when all members have seen them. Each member reports
-- that with its batches, an empty one if need be; the leader then orders the removal.
CREATE FUNCTION quorum._async_cleanup(me bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off AS $$
DECLARE
	progress async_progress;
	horizon bigint;
	expired timestamptz := now() - current_setting('quorum.conflict_retention')::interval;
BEGIN
	IF EXISTS (SELECT FROM async_change WHERE row_id = 0) THEN
		RETURN;
	END IF;
	SELECT * INTO progress FROM async_progress;
	IF progress.changed > greatest(progress.forgotten, (SELECT seen FROM async_member WHERE node_id = me)) THEN
		PERFORM _async_put_command(0, '{}');
	END IF;
	IF (SELECT role FROM status) <> 'leader' THEN
		RETURN;
	END IF;
	-- Not too often under load: updating a row's timestamps is cheaper than inserting them again.
	SELECT least(min(coalesce(seen, 0)), progress.changed) INTO horizon FROM members LEFT JOIN async_member USING (node_id) WHERE kind <> 'witness';
	IF horizon > progress.forgotten AND (horizon = progress.changed OR progress.forgotten_at < now() - interval '20 s') THEN
		PERFORM _async_put_command(0, json_build_object('forget', horizon)::text);
	END IF;
	IF (SELECT at FROM async_conflict ORDER BY id LIMIT 1) < expired THEN
		PERFORM _async_put_command(0, json_build_object('expire', expired)::text);
	END IF;
END
$$;

-- What counts against quorum.max_conflict_size_per_role. Those of dropped tables have no owner.
CREATE VIEW quorum._async_conflict_sizes AS
SELECT id, resolved, row_id >> 32 AS table_id, relowner AS owner,
	100 + pg_column_size(key) + coalesce(pg_column_size(arguments), 0) + coalesce(pg_column_size(reason), 0)
		+ coalesce(pg_column_size(kept), 0) + coalesce(pg_column_size(lost), 0) + coalesce(pg_column_size(base), 0) AS bytes
FROM quorum.async_conflict LEFT JOIN quorum.replicated_table r ON r.table_id = row_id >> 32 LEFT JOIN pg_class c ON c.oid = relid;

-- The leader orders the removal of what exceeds an owner's limit: the oldest conflicts, resolved ones
-- first. Returns a hash of what it has looked at, and does nothing while that is the same.
CREATE FUNCTION quorum._async_trim_conflicts(checked bigint) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	quota bigint := 1024 * (SELECT nullif(setting::bigint, -1) FROM pg_settings WHERE name = 'quorum.max_conflict_size_per_role');
	state bigint := hashtext(concat_ws(' ', quota, (SELECT max(id) FROM async_conflict)));
BEGIN
	IF state = checked OR (pg_total_relation_size('async_conflict') > quota) IS NOT TRUE OR (SELECT role FROM status) <> 'leader'
		OR NOT _version_at_least('1.1') OR EXISTS (SELECT FROM async_change WHERE row_id = 0)
	THEN
		RETURN checked;
	END IF;
	PERFORM _async_put_command(0, json_build_object('trim', array_agg(DISTINCT table_id), 'open', bool_or(NOT resolved),
		'id', coalesce(max(id) FILTER (WHERE NOT resolved), max(id)))::text)
	FROM (SELECT *, sum(bytes) OVER (PARTITION BY owner ORDER BY resolved, id DESC) AS with_newer FROM _async_conflict_sizes) c
	WHERE with_newer > quota GROUP BY owner;
	RETURN state;
END
$$;

--
-- Merge functions
--

-- The function that a table has now. If it was dropped, there is only the name that was set.
CREATE VIEW quorum._async_merge_function AS
SELECT table_id, p.oid AS function,
	CASE WHEN p.oid IS NULL THEN merge_function ELSE format('%s.%I', pronamespace::regnamespace, proname) END AS name
FROM quorum.async_table JOIN quorum.replicated_table USING (table_id) LEFT JOIN quorum._async_moved_function m USING (table_id)
CROSS JOIN format('(%1$s, %1$s, %1$s)', relid::regclass) arguments
LEFT JOIN pg_proc p ON p.oid = CASE WHEN relid IS NOT NULL
	THEN coalesce(to_regprocedure(merge_function || arguments), to_regprocedure(m.name || arguments)) END
WHERE merge_function IS NOT NULL AND relid IS NOT NULL;
REVOKE ALL ON quorum._async_merge_function FROM PUBLIC;

-- Needs no quorum. Until it is merged, the command itself marks the conflict on this member.
CREATE FUNCTION quorum._async_resolve(id bigint, resolved boolean, reason text DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._async_put_command(-id, json_build_object('conflict', id, 'resolved', resolved, 'reason', reason)::text)
$$;

-- The SQL for a row of a conflict. From version 1.2 on it has each value as text: as JSON, a null of jsonb
-- would become NULL, a value of json would be reformatted, and an array would lose its bounds.
CREATE FUNCTION quorum._async_argument(rel regclass, image jsonb, as_text boolean) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN image IS NOT NULL AND as_text
		THEN format('CAST(%L AS %s)', '(' || string_agg(coalesce('"' || replace(replace(image->>attname, E'\\', E'\\\\'), '"', '""') || '"', ''),
			',' ORDER BY attnum) || ')', rel)
		ELSE format('jsonb_populate_record(NULL::%s, %L)', rel, image) END
	FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped
$$;

-- Runs as the table's owner. "kept" is the row as it is now, so the result overwrites nothing unseen.
CREATE FUNCTION quorum._async_call(rel regclass, merge_function text, path text, key jsonb, arguments jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	base jsonb := nullif(arguments->'base', 'null');
	lost jsonb := nullif(arguments->'lost', 'null');
	as_text boolean := arguments ? 'as_text';
	statement text;
BEGIN
	SELECT format($sql$
		WITH kept AS MATERIALIZED (
			SELECT t.*::%1$s AS r FROM %1$s t, %7$s k WHERE (%3$s) = (%4$s) FOR UPDATE OF t),
		result AS MATERIALIZED (
			SELECT %2$s(%8$s, (SELECT r FROM kept), %9$s) AS r),
		updated AS (
			UPDATE %1$s t SET (%5$s) = ROW(%6$s) FROM result, %7$s k
			WHERE (%3$s) = (%4$s) AND NOT result.r IS NULL)
		INSERT INTO %1$s (%5$s) SELECT %6$s FROM result WHERE NOT result.r IS NULL AND NOT EXISTS (SELECT FROM kept) $sql$,
		rel, merge_function,
		string_agg(format('t.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('k.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('%I', attname), ', '), string_agg(format('(result.r).%I', attname), ', '),
		quorum._async_argument(rel, coalesce(lost, base, '{}') || key, as_text),
		quorum._async_argument(rel, base, as_text), quorum._async_argument(rel, lost, as_text))
	INTO statement FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
	PERFORM set_config('search_path', path, true);
	EXECUTE statement;
END
$$;

-- Calls the merge function for the next conflict that this member has lost; false if there is
-- none. The result and the command that ends the call are one transaction, so it counts once.
-- The tables of resting roles are skipped.
CREATE FUNCTION quorum._async_call_next(me bigint, resting oid[] DEFAULT '{}') RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	c async_conflict;
	skipped bigint[] := '{}';
BEGIN
	IF resting <> '{}' THEN
		skipped := ARRAY(SELECT table_id FROM replicated_table JOIN pg_class r ON r.oid = relid WHERE relowner = ANY (resting));
	END IF;
	SELECT * INTO c FROM async_conflict x
	WHERE call_on = me AND row_id >> 32 <> ALL (skipped)
		AND NOT EXISTS (SELECT FROM async_change p WHERE p.row_id = -x.id OFFSET 0) ORDER BY id LIMIT 1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	SET LOCAL enable_seqscan TO DEFAULT;
	SET LOCAL enable_bitmapscan TO DEFAULT;
	BEGIN
		PERFORM _async_run_as_owner(relid, format('SELECT quorum._async_call(%s::oid, %L, %L, %L, %L)',
			relid, f.name, search_path, c.key, c.arguments))
		FROM async_table JOIN replicated_table USING (table_id) JOIN _async_merge_function f USING (table_id)
		WHERE table_id = c.row_id >> 32 AND asynchronous;
		PERFORM _async_resolve(c.id, FOUND);
	EXCEPTION
		WHEN transaction_rollback OR lock_not_available THEN
			RAISE;
		WHEN OTHERS OR assert_failure THEN
			RAISE WARNING 'merge function failed for conflict %: %', c.id, SQLERRM;
			PERFORM _async_resolve(c.id, false, 'merge function failed: ' || SQLERRM);
	END;
	RETURN true;
END
$$;

--
-- Copies of a member's data. They contain that member's pending changes, which also arrive
-- through the log and must not count twice.
--

-- Callers pick those with pending changes: locks on all of them may not fit the lock table.
CREATE VIEW quorum._async_tables AS
SELECT table_id FROM quorum.replicated_table WHERE asynchronous AND relid IS NOT NULL;

-- Before this member sends anything; false until the log is merged up to that entry. A clone drops
-- the changes of the member that it was copied from. Those of a removed member are sent as ours.
CREATE FUNCTION quorum._async_adopt(upto bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM status);
	peers bigint[] := ARRAY(SELECT node_id FROM members WHERE node_id <> me);
	rewound integer[];
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	IF EXISTS (SELECT FROM async_batch WHERE entry <= upto) THEN
		RETURN false;
	END IF;
	DELETE FROM async_sending WHERE node_id <> me;
	IF EXISTS (SELECT FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers)) THEN
		rewound := ARRAY(SELECT table_id FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change));	-- sessions go on writing the others
		PERFORM _async_rewind(unnest(rewound));
		DELETE FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers);
		PERFORM _async_replay(unnest(rewound));
	END IF;
	RETURN true;
END
$$;

-- Before table sync replaces the extension's tables. Writers wait until it has committed.
CREATE FUNCTION quorum._async_before_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	LOCK TABLE async_change, async_sending IN EXCLUSIVE MODE;
	DELETE FROM async_own;
	INSERT INTO async_own SELECT * FROM async_change;
	-- Remember how far each writer had got, as an empty batch that is merged already.
	INSERT INTO async_sending SELECT node_id, coalesce(batch, 0), NULL, 0, '{}', '{}', ''
	FROM (SELECT hlc_node(o.timestamp) FROM async_own o EXCEPT SELECT node_id FROM async_sending) w(node_id) LEFT JOIN async_member USING (node_id);
$$;

CREATE FUNCTION quorum._clock_start() RETURNS timestamptz
AS 'MODULE_PATHNAME', 'quorum_clock_start' LANGUAGE C STABLE;

-- Afterwards: the source's log rows, with those of our changes on top that the source has not merged.
-- Nor need it have merged the batches that sessions here have seen, so that is done at once.
CREATE FUNCTION quorum._async_after_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	SELECT _async_rewind(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	DELETE FROM async_change;
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id), unnest(s.timestamps) t
	WHERE s.batch <= m.batch AND o.timestamp = t;
	-- Batches that we know nothing of: this is a restored backup, whose original went on sending.
	-- It cannot have sent what was written since our start, however far our clock was behind.
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id)
	WHERE s.batch < m.batch AND hlc_node(o.timestamp) = node_id AND o.timestamp <= m.sent_at AND hlc_physical(o.timestamp) < _clock_start();
	DELETE FROM async_own o USING _async_adopted WHERE o.timestamp = written;
	DELETE FROM async_sending s WHERE s.count = 0 OR batch <= (SELECT batch FROM async_member m WHERE m.node_id = s.node_id);
	INSERT INTO async_change SELECT * FROM async_own;
	DELETE FROM async_own;
	SELECT _async_replay(table_id) FROM _async_tables WHERE table_id IN (SELECT row_id >> 32 FROM async_change);
	SELECT _async_merge_all();
$$;
-- Asynchronous tables: options, conflicts and status (doc/using/asynchronous.md)

-- Types that carry their merge method
CREATE DOMAIN quorum.counter AS bigint;
COMMENT ON DOMAIN quorum.counter IS 'bigint whose concurrent increments add up in an asynchronous table';
CREATE DOMAIN quorum.amount AS numeric;
COMMENT ON DOMAIN quorum.amount IS 'numeric whose concurrent increments add up in an asynchronous table';
CREATE DOMAIN quorum.tags AS text[];
COMMENT ON DOMAIN quorum.tags IS 'text array that an asynchronous table merges as a set';

--
-- Schema changes (src/features/async/async_settle.c, async_tables.c)
--

-- What a table must not have, or merging could not keep it
CREATE FUNCTION quorum._async_obstacle(rel oid) RETURNS TABLE (problem text, hint text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'it is partitioned, or has parents or children', 'Use a plain table.'
	WHERE EXISTS (SELECT FROM pg_class WHERE oid = rel AND (relkind = 'p' OR relispartition))
		-- not a temporary child, for which its member alone would reject late changes
		OR EXISTS (SELECT FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE rel IN (inhrelid, inhparent) AND relpersistence <> 't')
	UNION ALL
	SELECT 'it has no primary key', 'Rows are merged by their primary key: add one.'
	WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = rel AND indisprimary)
	UNION ALL
	SELECT 'its primary key is deferrable, or has a generated column', 'Use a plain primary key.'
	FROM pg_index WHERE indrelid = rel AND indisprimary AND (NOT indimmediate
		OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attnum = ANY (indkey) AND attgenerated <> ''))
	UNION ALL
	SELECT format('equal values of column "%s" of its primary key may differ in bytes', attname), 'Use a key of integers, uuid or text.'
	FROM pg_index i CROSS JOIN unnest(i.indkey::int2[], i.indclass::oid[], i.indcollation::oid[]) k(attnum, opclass, coll)
	JOIN pg_attribute a ON a.attrelid = rel AND a.attnum = k.attnum JOIN pg_opclass o ON o.oid = k.opclass
	WHERE indrelid = rel AND indisprimary
		AND (NOT EXISTS (SELECT FROM pg_amproc p WHERE p.amprocfamily = o.opcfamily AND p.amproclefttype = o.opcintype
				AND p.amprocrighttype = o.opcintype AND p.amprocnum = 4)
			OR o.opcintype = 'bpchar'::regtype AND NOT EXISTS (
				WITH RECURSIVE base(type, length) AS (SELECT a.atttypid, a.atttypmod
					UNION SELECT typbasetype, typtypmod FROM pg_type t JOIN base ON t.oid = type)
				SELECT FROM base WHERE length >= 0)
			OR EXISTS (SELECT FROM pg_collation WHERE oid = k.coll AND NOT collisdeterministic))
	UNION ALL
	SELECT format('two members could each write a row that unique index or exclusion constraint "%s" forbids beside the other', indexrelid::regclass),
		'Drop it, or make its columns the primary key.'
	FROM pg_index WHERE indrelid = rel AND NOT indisprimary AND (indisunique OR indisexclusion)
	UNION ALL
	SELECT format('foreign key "%s" could be violated by what is merged', conname), 'Drop it.'
	FROM pg_constraint WHERE contype = 'f' AND rel IN (conrelid, confrelid)
	UNION ALL
	SELECT format('column "%s" draws from a sequence, which needs a majority', attname), 'Use DEFAULT quorum.next_id().'
	FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
	WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND (attidentity <> '' OR EXISTS (
		SELECT FROM pg_depend p JOIN pg_class s ON s.oid = p.refobjid AND s.relkind = 'S'
		WHERE p.classid = 'pg_attrdef'::regclass AND p.objid = d.oid AND p.refclassid = 'pg_class'::regclass))
	UNION ALL
	SELECT format('counter "%s" has a CHECK constraint, which the sum of valid increments could violate', attname),
		'Drop the constraint, or use a synchronous table.'
	FROM pg_attribute a JOIN pg_constraint k ON k.conrelid = rel AND k.contype = 'c' AND a.attnum = ANY (k.conkey)
	WHERE attrelid = rel AND coalesce(
		(SELECT method = 'counter' FROM quorum.async_column JOIN quorum.replicated_table USING (table_id) WHERE relid = rel AND column_name = attname),
		atttypid IN ('quorum.counter'::regtype, 'quorum.amount'::regtype))
$$;

-- Asynchronous tables with values of this type, also inside domains, arrays, ranges and composites
CREATE FUNCTION quorum._async_tables_using(type oid) RETURNS SETOF integer
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE users(type) AS (
		SELECT type
		UNION
		SELECT CASE d.classid WHEN 'pg_type'::regclass THEN d.objid WHEN 'pg_class'::regclass THEN (SELECT reltype FROM pg_class WHERE oid = d.objid) END
		FROM users u JOIN pg_depend d ON d.refclassid = 'pg_type'::regclass AND d.refobjid = u.type)
	SELECT table_id FROM quorum.replicated_table r JOIN pg_class c ON c.oid = r.relid WHERE asynchronous AND c.reltype IN (TABLE users)
$$;

-- A session whose transaction is older than that, and that a schema change of the table would have to wait for.
-- Not one that waits for a lock itself, perhaps for that very schema change.
CREATE FUNCTION quorum._async_lock_holder(table_id integer, readers boolean, age interval) RETURNS integer
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT min(pid) FROM quorum.replicated_table r JOIN pg_locks l ON l.relation = r.relid JOIN pg_stat_activity a USING (pid)
	WHERE r.table_id = $1 AND l.database = a.datid AND a.datname = current_database() AND (readers OR l.mode <> 'AccessShareLock')
		AND a.backend_type = 'client backend' AND a.wait_event_type IS DISTINCT FROM 'Lock' AND a.xact_start < now() - age
$$;

CREATE FUNCTION quorum._async_set_kind(integer, boolean, quorum.hlc) RETURNS quorum.hlc
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.replicated_table SET asynchronous = $2 WHERE table_id = $1;
	INSERT INTO quorum.async_table VALUES ($1, coalesce($3, quorum.hlc_now()))
	ON CONFLICT (table_id) DO UPDATE SET since = excluded.since RETURNING since;
$$;

-- new_name NULL: the column was dropped
CREATE FUNCTION quorum._async_rename_column(rel oid, old_name text, new_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	id integer := (SELECT table_id FROM async_table JOIN replicated_table USING (table_id) WHERE relid = rel);
	old async_column;
BEGIN
	DELETE FROM async_column WHERE table_id = id AND column_name = new_name;
	DELETE FROM async_column WHERE table_id = id AND column_name = old_name RETURNING * INTO old;
	IF id IS NOT NULL AND new_name IS NOT NULL THEN
		INSERT INTO async_column VALUES (id, new_name, old.method, old.former_names || old_name);
	END IF;
END
$$;

--
-- Options. The C functions check privileges; their helpers here check the arguments and
-- return the statement that every member runs.
--

CREATE FUNCTION quorum.set_merge(rel regclass, column_name name, method text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_merge' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.set_merge(regclass, name, text) IS
	'sets how a column of an asynchronous table is merged: latest, counter, set, greatest or least';

CREATE FUNCTION quorum._async_method_fits(type oid, method text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_async_method_fits' LANGUAGE C STABLE STRICT;

CREATE FUNCTION quorum._async_set_merge(rel regclass, column_name name, method text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	a record;
BEGIN
	SELECT attnum, atttypid, attgenerated INTO a FROM pg_attribute WHERE attrelid = rel AND attname = column_name AND attnum > 0;
	IF NOT FOUND THEN
		RAISE undefined_column USING MESSAGE = format('column "%s" of table "%s" does not exist', column_name, rel);
	ELSIF method NOT IN ('latest', 'counter', 'set', 'greatest', 'least') THEN
		RAISE invalid_parameter_value USING MESSAGE = format('merge method "%s" does not exist', method),
			HINT = 'The methods are latest, counter, set, greatest and least.';
	ELSIF a.attgenerated <> '' OR EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND contype = 'p' AND a.attnum = ANY (conkey)) THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" is never merged', column_name),
			HINT = 'Choose a column that is neither generated nor part of the primary key.';
	ELSIF method <> 'latest' AND NOT quorum._async_method_fits(a.atttypid, method) THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" of type %s cannot be merged by method "%s"', column_name, a.atttypid::regtype, method),
			HINT = 'counter is for numbers, set for arrays and jsonb objects, greatest and least for types that have an order.';
	ELSIF method = 'counter' AND EXISTS (
		WITH RECURSIVE domains(type) AS (SELECT a.atttypid UNION SELECT typbasetype FROM pg_type JOIN domains ON oid = type AND typtype = 'd')
		SELECT FROM pg_constraint WHERE contype = 'c' AND (conrelid = rel AND a.attnum = ANY (conkey) OR contypid IN (TABLE domains)))
	THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" has a constraint, and cannot be a counter', column_name),
			DETAIL = 'Increments that are possible one by one could violate it together.',
			HINT = 'Drop the constraint, or use a synchronous table.';
	END IF;
	RETURN format('INSERT INTO quorum.async_column VALUES (%s, %L, %L) ON CONFLICT (table_id, column_name) DO UPDATE SET method = excluded.method',
		(SELECT table_id FROM quorum.replicated_table WHERE relid = rel), column_name, method);
END
$$;

CREATE FUNCTION quorum.set_merge_function(rel regclass, merge_function regproc) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_merge_function' LANGUAGE C;
COMMENT ON FUNCTION quorum.set_merge_function(regclass, regproc) IS
	'sets the function (base, kept, lost) that resolves conflicts of an asynchronous table; NULL removes it';

CREATE FUNCTION quorum._async_set_merge_function(rel regclass, merge_function oid, path text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t pg_class := (SELECT c FROM pg_class c WHERE oid = rel);
	id integer := (SELECT table_id FROM quorum.replicated_table WHERE relid = rel);
	qualified text := (SELECT format('%s.%I', pronamespace::regnamespace, proname) FROM pg_proc
		WHERE oid = merge_function AND prokind = 'f' AND NOT proretset AND prorettype = t.reltype
			AND pronargs = 3 AND t.reltype = ALL (proargtypes) AND pronamespace <> pg_my_temp_schema());
BEGIN
	IF merge_function <> 0 AND qualified IS NULL THEN
		RAISE invalid_function_definition USING MESSAGE = format('function %s cannot merge rows of table "%s"', merge_function::regprocedure, rel),
			HINT = format('Use a function (base %1$s, kept %1$s, lost %1$s) RETURNS %1$s.', rel);
	ELSIF NOT has_function_privilege(t.relowner, merge_function, 'EXECUTE') THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for function %s', qualified),
			DETAIL = 'A merge function runs as the owner of the table.';
	END IF;
	RETURN format('UPDATE quorum.async_table SET merge_function = %L, search_path = %L WHERE table_id = %s', qualified, path, id)
		|| CASE WHEN quorum._version_at_least('1.2') THEN format('; DELETE FROM quorum._async_moved_function WHERE table_id = %s', id) ELSE '' END;
END
$$;

--
-- Conflicts and status
--

-- Every value that lost; the same on all members. Visible to roles that may read the whole table.
CREATE VIEW quorum.conflicts WITH (security_barrier) AS
SELECT c.id, c.at, r.relid::regclass::text AS table_name, c.key, c.kind, c.kept, c.lost, c.base,
	k.node_name AS kept_node, l.node_name AS lost_node, c.kept_timestamp, c.lost_timestamp,
	c.resolved OR EXISTS (SELECT FROM quorum.async_change p WHERE p.row_id = -c.id AND position('"resolved" : true' IN p.data) > 0) AS resolved,
	-- a merge function's error can quote whatever the table's owner may read
	CASE WHEN c.reason ^@ 'merge function failed' AND NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = r.relid), 'USAGE')
		THEN 'merge function failed' ELSE c.reason END AS reason
FROM quorum.async_conflict c JOIN quorum.replicated_table r ON r.table_id = c.row_id >> 32
LEFT JOIN quorum._members() k ON k.node_id = quorum.hlc_node(c.kept_timestamp)
LEFT JOIN quorum._members() l ON l.node_id = quorum.hlc_node(c.lost_timestamp)
WHERE quorum._may_read(r.relid);
COMMENT ON VIEW quorum.conflicts IS
	'concurrent changes of asynchronous tables in which a value was lost; the same on all members';
COMMENT ON COLUMN quorum.conflicts.id IS 'number for resolve_conflict()';
COMMENT ON COLUMN quorum.conflicts.at IS 'when the conflict arose';
COMMENT ON COLUMN quorum.conflicts.table_name IS 'the table';
COMMENT ON COLUMN quorum.conflicts.key IS 'primary key of the row';
COMMENT ON COLUMN quorum.conflicts.kind IS
	'insert_exists, update_origin_differs, update_deleted, delete_origin_differs or rejected';
COMMENT ON COLUMN quorum.conflicts.kept IS 'the values that stayed; NULL if that side deleted the row';
COMMENT ON COLUMN quorum.conflicts.lost IS 'the values that were lost; NULL if that side deleted the row';
COMMENT ON COLUMN quorum.conflicts.base IS 'the values from which the second writer started';
COMMENT ON COLUMN quorum.conflicts.kept_node IS 'the member whose write stayed';
COMMENT ON COLUMN quorum.conflicts.lost_node IS 'the member whose write was lost';
COMMENT ON COLUMN quorum.conflicts.kept_timestamp IS 'timestamp of the write that stayed';
COMMENT ON COLUMN quorum.conflicts.lost_timestamp IS 'timestamp of the write that was lost';
COMMENT ON COLUMN quorum.conflicts.resolved IS 'whether resolve_conflict() or a merge function has dealt with it';
COMMENT ON COLUMN quorum.conflicts.reason IS 'why the change was rejected, or the merge function failed';
GRANT SELECT ON quorum.conflicts TO PUBLIC;

-- Marks it resolved on all members. The row itself is corrected by an ordinary UPDATE.
CREATE FUNCTION quorum.resolve_conflict(id bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resolve_conflict' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.resolve_conflict(bigint) IS 'marks a row of quorum.conflicts as resolved, on all members';

-- What waits to be sent from this member, and whom timestamps and tombstones are kept for.
CREATE VIEW quorum.async_status AS
SELECT m.node_name, c.unsent, c.unsent_bytes, c.oldest_unsent, b.to_merge, coalesce(a.seen, 0) AS seen,
	p.changed > greatest(a.seen, p.forgotten) AS holds_back
FROM quorum._members() m LEFT JOIN quorum.async_member a USING (node_id) CROSS JOIN quorum._status() s CROSS JOIN quorum.async_progress p
LEFT JOIN (SELECT count(*) AS unsent, coalesce(sum(octet_length(data)), 0) AS unsent_bytes, quorum.hlc_physical(quorum.min(x.timestamp)) AS oldest_unsent
	FROM quorum.async_change x WHERE row_id <> 0) c ON m.node_id = s.node_id
LEFT JOIN (SELECT count(*) AS to_merge FROM quorum.async_batch) b ON m.node_id = s.node_id
WHERE m.node_id NOT IN (SELECT node_id FROM quorum._member_traits() WHERE kind = 'witness');
COMMENT ON VIEW quorum.async_status IS 'progress of asynchronous tables, a row for each member';
COMMENT ON COLUMN quorum.async_status.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.async_status.unsent IS 'changes that wait to be sent; for this member only';
COMMENT ON COLUMN quorum.async_status.unsent_bytes IS 'their size';
COMMENT ON COLUMN quorum.async_status.oldest_unsent IS 'time of the oldest one';
COMMENT ON COLUMN quorum.async_status.to_merge IS
	'batches that have arrived and are not merged yet; for this member only';
COMMENT ON COLUMN quorum.async_status.seen IS 'the log index that the member is known to have seen';
COMMENT ON COLUMN quorum.async_status.holds_back IS
	'whether timestamps and tombstones are kept because it has not seen the latest changes';
GRANT SELECT ON quorum.async_status TO PUBLIC;

-- True when everything that was written here before is in the log; moves the causal token there.
CREATE FUNCTION quorum.wait_sent(timeout interval DEFAULT '5 s') RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_sent' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.wait_sent(interval) IS
	'waits until this member''s changes of asynchronous tables are in the log, and moves the causal token there; '
	'false after timeout';
-- Sagas, idempotency keys, registers and leases as objects of their role (src/features/role_objects/role_objects.c)

-- A row that names a role conflicts with a concurrent statement that renames or drops the role.
CREATE FUNCTION quorum._row_names_role() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_row_names_role' LANGUAGE C;

CREATE TRIGGER names_role AFTER INSERT ON quorum.saga FOR EACH ROW EXECUTE FUNCTION quorum._row_names_role('owner');

-- The tags of all registers. This member may lack some, but a majority has the newest version of each.
CREATE FUNCTION quorum._register_tags() RETURNS SETOF name
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT owner FROM (
		SELECT DISTINCT ON (r.name) r.owner, r.is_set
		FROM CAST(quorum._register_latest_config() AS quorum.register_config) c,
			quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(jsonb_build_object(''name'', name, ''accepted'', accepted, ''owner'', owner,
				''is_set'', version > 0)) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
				c.old_voters, c.new_voters) a,
			unnest(a.states) s, jsonb_to_recordset(s) AS r(name text, accepted quorum.hlc, owner name, is_set boolean)
		ORDER BY r.name, r.accepted DESC NULLS LAST) newest
	WHERE is_set
$$;

-- What is stored for the role of this name, whether that exists or not: by tag, or by name.
CREATE FUNCTION quorum._role_objects(role name, tagged boolean, OUT kind text, OUT count bigint) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH tags(tag) AS (SELECT quorum._role_tag($1) UNION ALL SELECT tag FROM quorum._retired_tag s WHERE s.role = $1)
	SELECT * FROM (
		SELECT 'saga', count(*) FROM quorum.saga WHERE NOT tagged AND owner = $1
		UNION ALL
		SELECT 'idempotency key', count(*) FROM quorum.idempotency i WHERE NOT tagged AND i.role = $1
		UNION ALL
		SELECT 'register', count(*) FROM quorum._register_tags() r(tag) JOIN tags USING (tag) WHERE tagged
		UNION ALL
		SELECT 'lease', count(*) FROM quorum.lock_lease l JOIN tags ON l.role = hashtextextended(tag::text COLLATE "C", 0) WHERE tagged
	) o(kind, count) WHERE o.count > 0
$$;

-- The same for an error's detail; NULL: nothing.
CREATE FUNCTION quorum._describe_role_objects(role name) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg(format('owner of %s %s%s in database %s', count, kind, CASE WHEN count > 1 THEN 's' END, current_database()), E'\n')
	FROM (VALUES (false), (true)) v(tagged), quorum._role_objects(role, tagged)
$$;

-- The rows of a role get the heir's name, or are deleted. A key that the heir has, too, stays the heir's.
CREATE FUNCTION quorum._pass_rows(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum.saga WHERE owner = $1 AND $2 IS NULL;
	UPDATE quorum.saga SET owner = $2 WHERE owner = $1;
	DELETE FROM quorum.idempotency i WHERE i.role = $1
		AND ($2 IS NULL OR EXISTS (SELECT FROM quorum.idempotency h WHERE h.role = $2 AND h.key = i.key));
	UPDATE quorum.idempotency i SET role = $2 WHERE i.role = $1;
$$;

-- Would a new tag renew the role's quota of locks while those of the old one stay?
CREATE FUNCTION quorum._locks_would_stay(role name, heir name) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum.lock_grant g JOIN quorum._tags s ON s.hash = g.role
			WHERE s.role = $1 AND (heir IS NOT NULL OR NOT EXISTS (SELECT FROM quorum.lock_lease l WHERE l.lease = g.lease AND l.role = g.role)))
		OR heir IS NOT NULL AND EXISTS (SELECT FROM quorum.lock_lease l JOIN quorum._tags s ON s.hash = l.role WHERE s.role = $1)
$$;

-- Leases that were dropped, and that housekeeping has yet to close.
CREATE VIEW quorum._dropped_leases AS
SELECT lease FROM quorum.lock_lease l JOIN quorum._retired_tag s ON l.role = hashtextextended(s.tag::text COLLATE "C", 0)
WHERE s.role IS NULL;

REVOKE ALL ON FUNCTION quorum._register_tags(), quorum._role_objects(name, boolean), quorum._describe_role_objects(name),
	quorum._pass_rows(name, name), quorum._locks_would_stay(name, name) FROM PUBLIC;
-- What roles store in the extension's tables (src/features/role_objects/role_quota.c)

CREATE FUNCTION quorum._saga_quota() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_saga_quota' LANGUAGE C;

-- On the tables, since roles may write them directly. What arrives through the log is not refused.
CREATE TRIGGER quota AFTER INSERT OR UPDATE ON quorum.saga FOR EACH ROW EXECUTE FUNCTION quorum._saga_quota();
CREATE TRIGGER quota AFTER INSERT OR UPDATE ON quorum.saga_step FOR EACH ROW EXECUTE FUNCTION quorum._saga_quota();

-- For a row of those tables: the share that it needs of the largest row of a dump, and why it would not fit (saga_dump.c).
CREATE FUNCTION quorum._saga_dump_form(saga_row record, OUT share double precision, OUT problem text)
AS 'MODULE_PATHNAME', 'quorum_saga_dump_form' LANGUAGE C STABLE STRICT;

CREATE VIEW quorum.storage_usage WITH (security_barrier) AS
SELECT role, resource, sum(used)::bigint AS used
FROM (
	SELECT role, text 'idempotency keys' AS resource, 1 AS used FROM quorum.idempotency
	UNION ALL
	SELECT owner, 'saga bytes', 200 + pg_column_size(name) + pg_column_size(state)
		+ coalesce(pg_column_size(input), 0) + coalesce(pg_column_size(error), 0)
	FROM quorum.saga
	UNION ALL
	SELECT owner, 'saga bytes', 200 + pg_column_size(t.saga) + pg_column_size(t.state)
		+ coalesce(pg_column_size(action), 0) + coalesce(pg_column_size(undo), 0)
		+ coalesce(pg_column_size(result), 0) + coalesce(pg_column_size(note), 0)
	FROM quorum.saga_step t JOIN quorum.saga s ON s.name = t.saga
	UNION ALL
	SELECT pg_get_userbyid(relowner), 'asynchronous bytes', 100 + bytes
	FROM (SELECT row_id, pg_column_size(data) + coalesce(pg_column_size(log_row), 0) FROM quorum.async_change
		UNION ALL SELECT row_id, pg_column_size(key) + pg_column_size(written) FROM quorum.async_row) kept(row_id, bytes)
	JOIN quorum.replicated_table ON table_id = row_id >> 32 JOIN pg_class c ON c.oid = relid
	UNION ALL
	SELECT pg_get_userbyid(owner), 'conflict bytes', bytes FROM quorum._async_conflict_sizes WHERE owner IS NOT NULL
) stored
GROUP BY role, resource
HAVING role IN (SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'MEMBER')) OR pg_has_role('quorum_admin', 'MEMBER');
GRANT SELECT ON quorum.storage_usage TO PUBLIC;
COMMENT ON VIEW quorum.storage_usage IS 'what counts against the quotas of a role';
COMMENT ON COLUMN quorum.storage_usage.role IS 'the role';
COMMENT ON COLUMN quorum.storage_usage.resource IS 'idempotency keys, saga bytes, asynchronous bytes or conflict bytes';
COMMENT ON COLUMN quorum.storage_usage.used IS 'how many';
-- Standbys and archives

-- Has that member turned archiving off, for want of an archive of its own? (own_archive.c)
CREATE FUNCTION quorum._lacks_archive(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lacks_archive' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
-- Background jobs (src/features/jobs/scheduler.c)

-- When the next job of each role is due, in ms from now. The empty role: housekeeping, if
-- there may be any; the scheduler knows when. PL/pgSQL keeps the plan for its frequent calls.
CREATE FUNCTION quorum._due_jobs(OUT role name, OUT due_in_ms bigint) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- '-infinity', which the owner may write there, has no difference to now
	RETURN QUERY SELECT owner, ceil(extract(epoch FROM greatest(min(next_try), now()) - now()) * 1000)::bigint
	FROM quorum.saga JOIN pg_roles ON rolname = owner AND rolcanlogin
	WHERE state IN ('running', 'compensating') AND next_try < 'infinity' GROUP BY owner
	UNION ALL
	SELECT '', 0 WHERE EXISTS (SELECT FROM pg_user_mappings WHERE usename = 'quorum_admin')
		OR EXISTS (SELECT FROM quorum.register_config) OR EXISTS (SELECT FROM quorum._dropped_leases);
END
$$;

-- One part; true: there is more to do at once, in another transaction.
CREATE FUNCTION quorum._housekeeping() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	-- first, so that no trouble with registers keeps it from running
	PERFORM quorum.resolve_prepared_xacts(min_age => '10 s');
	PERFORM quorum.lease_close(lease) FROM quorum._dropped_leases;
	IF NOT EXISTS (SELECT FROM quorum.register_config) THEN
		RETURN false;
	ELSIF quorum._register_reconfigure() THEN
		RETURN true;
	END IF;
	-- those that DROP OWNED has dropped are read as deleted, and so written back
	PERFORM quorum._register_operate(name, NULL, NULL, NULL, false, owner, 'rewrite')
	FROM quorum.register JOIN quorum.status USING (node_id)
	WHERE version > 0 AND owner IN (SELECT tag FROM quorum._retired_tag t WHERE t.role IS NULL);
	PERFORM quorum._register_purge();
	RETURN false;
END
$$;
REVOKE ALL ON FUNCTION quorum._due_jobs(), quorum._housekeeping() FROM PUBLIC;
-- Maintenance that reaches all members (src/features/maintenance/README.md)

-- ---------- requests, on the member where the statement ran ----------

-- What clients have done here and the other members have yet to learn. request.c adds the rows.
CREATE TABLE quorum._maintenance_request (
	object oid NOT NULL,			-- a relation, or the collation of a REFRESH VERSION
	command text NOT NULL,
	options text NOT NULL,			-- of VACUUM, separated by commas; or the tablespace of REINDEX
	columns text NOT NULL,			-- the numbers of those to be analyzed, with commas; empty for all
	statistics_target integer NOT NULL,
	resources text[] NOT NULL		-- the session's temp_file_limit and the like: names and values in turn
);
REVOKE ALL ON quorum._maintenance_request FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._maintenance_request');

-- Each request in the terms that other members understand, or NULL if its object is gone. The name
-- of a TOAST table contains an OID, so we name the table that it belongs to.
CREATE VIEW quorum._outgoing_maintenance AS
SELECT r.ctid AS place, command, (
	SELECT jsonb_strip_nulls(jsonb_build_object('command', command,
		'schema', nspname, 'name', o.name, 'is_toast', o.is_toast,
		'options', CASE WHEN command = 'REINDEX' AND options <> '' THEN ARRAY[options] ELSE string_to_array(options, ',') END,
		'statistics_target', statistics_target, 'resources', nullif(resources, '{}'),
		'columns', (SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute
			WHERE attrelid = object AND attnum = ANY (string_to_array(columns, ',')::int2[]))))
	FROM (
		SELECT collnamespace, collname, false FROM pg_collation
		WHERE oid = object AND command = 'REFRESH VERSION'
		UNION ALL
		SELECT relnamespace, relname, false FROM pg_class
		WHERE oid = object AND command <> 'REFRESH VERSION' AND relkind <> 't'
		UNION ALL
		SELECT relnamespace, relname, true FROM pg_depend JOIN pg_class c ON c.oid = refobjid
		WHERE (classid, objid, refclassid) = (c.tableoid, object, c.tableoid)
			AND reltoastrelid = object AND command <> 'REFRESH VERSION'
	) o(namespace, name, is_toast) JOIN pg_namespace n ON n.oid = o.namespace) AS request
FROM quorum._maintenance_request r;
REVOKE ALL ON quorum._outgoing_maintenance FROM PUBLIC;

-- The requests for one log entry, or NULL. The limit keeps that entry quick to apply. They stay in
-- the table until the entry is applied; only those whose object is gone are deleted here.
CREATE FUNCTION quorum._maintenance_to_send() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	requests jsonb;
	void tid[];
BEGIN
	WITH part AS MATERIALIZED (SELECT * FROM quorum._outgoing_maintenance LIMIT 200)
	SELECT jsonb_agg(request ORDER BY place) FILTER (WHERE request IS NOT NULL),
		array_agg(place) FILTER (WHERE request IS NULL)
	INTO requests, void FROM part;
	DELETE FROM quorum._maintenance_request WHERE ctid = ANY (void);
	RETURN requests;
END
$$;

-- ---------- jobs, on the other members ----------

-- What this member has yet to do. A job knows its objects by OID, and so follows them to new names.
CREATE TABLE quorum._maintenance_job (
	job_id bigint PRIMARY KEY,
	command text NOT NULL,
	relid oid NOT NULL,				-- the table; 0 for REFRESH VERSION
	object oid NOT NULL,			-- an index of that table, a collation, or 0
	index_name name,				-- finds the index if a rebuild has given it another OID
	options text[] NOT NULL,
	columns int2[],					-- NULL: all
	statistics_target integer,		-- NULL: this server's default
	resources text[],				-- as in the latest of the merged requests that had any
	requested_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	next_try timestamptz NOT NULL DEFAULT '-infinity',
	attempts integer NOT NULL DEFAULT 0,
	pid integer,					-- of the worker that has begun it
	has_failed boolean NOT NULL DEFAULT false,	-- for another reason than to yield
	last_error text,
	first_xid xid8 NOT NULL,		-- the job begins when quorum._vacuum_horizon() has reached this
	last_xid xid8 NOT NULL			-- the same for the latest of the merged requests
);
CREATE INDEX _maintenance_job_relid ON quorum._maintenance_job (relid);
REVOKE ALL ON quorum._maintenance_job FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._maintenance_job');

-- VACUUM may remove the rows that transactions before this one have deleted.
CREATE FUNCTION quorum._vacuum_horizon() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_vacuum_horizon' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The horizon at which all changes so far, the caller's included, are visible to all snapshots.
CREATE FUNCTION quorum._horizon_after_now() RETURNS xid8
AS 'MODULE_PATHNAME', 'quorum_horizon_after_now' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._vacuum_horizon(), quorum._horizon_after_now() FROM PUBLIC;

-- Adds a job, or merges it into an equal one that no worker has begun. The table is mostly empty,
-- but can gain a row for each table at once, so its statistics must not decide the plans.
--
-- A job that is to free space waits for the snapshots that are older than its request, unless it is
-- urgent. It would otherwise keep the rows which the origin has removed, and count as done.
CREATE FUNCTION quorum._add_maintenance_job(command text, relid oid, object oid DEFAULT 0,
	options text[] DEFAULT '{}', columns int2[] DEFAULT NULL, statistics_target integer DEFAULT NULL,
	is_urgent boolean DEFAULT false, resources text[] DEFAULT NULL)
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
#variable_conflict use_variable
DECLARE
	horizon xid8 := CASE WHEN command IN ('VACUUM', 'VACUUM FULL', 'CLUSTER', 'REINDEX') AND NOT is_urgent
		THEN quorum._horizon_after_now() ELSE '0' END;
BEGIN
	-- A merged VACUUM does all that either request asks for, and skips only what both would skip:
	-- an option that is true is kept, and one that is false only if both have it. We skip a locked
	-- job, because the apply worker must not wait for the job's worker.
	UPDATE quorum._maintenance_job j SET next_try = '-infinity', statistics_target = statistics_target,
		resources = coalesce(resources, j.resources),
		first_xid = least(j.first_xid, horizon), last_xid = greatest(j.last_xid, horizon),
		columns = CASE WHEN j.columns IS NOT NULL AND columns IS NOT NULL
			THEN ARRAY(SELECT DISTINCT unnest(j.columns || columns)) END,
		options = CASE WHEN command ^@ 'VACUUM'
			THEN ARRAY(SELECT o FROM unnest(j.options || options) o GROUP BY o HAVING o ~ ' true$' OR count(*) > 1)
			WHEN options = '{}' THEN j.options ELSE options END
	WHERE j.job_id = (SELECT e.job_id FROM quorum._maintenance_job e
		WHERE (e.relid, e.object, e.command) = (relid, object, command) AND e.pid IS NULL
		LIMIT 1 FOR UPDATE SKIP LOCKED);
	IF FOUND THEN
		RETURN;
	END IF;
	-- The number comes from the clock, since several processes may add jobs at the same time.
	INSERT INTO quorum._maintenance_job (job_id, command, relid, object, index_name, options, columns, statistics_target,
		resources, first_xid, last_xid)
	SELECT greatest(max(j.job_id) + 1, extract(epoch FROM clock_timestamp()) * 1000000), command, relid, object,
		(SELECT relname FROM pg_class WHERE oid = object AND command = 'REINDEX'), options, columns, statistics_target,
		resources, horizon, horizon
	FROM quorum._maintenance_job j;
END
$$;

-- Has this member rebuild the indexes that depend on a collation, and then record its version. The
-- job for that version is added last, and waits for all REINDEX jobs before it. Does nothing if the
-- recorded version is that of this member's library, or if a job is about to record it.
CREATE FUNCTION quorum._add_collation_jobs(collation_id oid) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	recorded text;
	actual text;
BEGIN
	IF collation_id = 'default'::regcollation THEN
		SELECT datcollversion, pg_database_collation_actual_version(oid) INTO recorded, actual
		FROM pg_database WHERE datname = current_database();
	ELSE
		SELECT collversion, pg_collation_actual_version(oid) INTO recorded, actual
		FROM pg_collation WHERE oid = collation_id;
	END IF;
	IF recorded IS NOT DISTINCT FROM actual OR EXISTS (SELECT FROM quorum._maintenance_job
		WHERE (relid, object) = (0, collation_id) AND options = ARRAY[actual])
	THEN
		RETURN;
	END IF;
	DELETE FROM quorum._maintenance_job WHERE (relid, object) = (0, collation_id);

	-- pg_depend has no rows for built-in collations, so we look at the index itself: at its
	-- columns, and at its expressions and predicate. A key of a composite, array, range or jsonb
	-- type may use any collation inside, so those indexes are always rebuilt.
	PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, is_urgent => true)
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE relkind = 'i' AND relpersistence <> 't' AND indisvalid AND (
		collation_id = ANY (indcollation)
		OR concat(indexprs, indpred) ~ format('[cC]ollid %s\M', collation_id)
		OR indexrelid >= 16384 AND EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass)
			AND opcintype = ANY ('{record,anyarray,anyrange,anymultirange,jsonb}'::regtype[])));
	PERFORM quorum._add_maintenance_job('REFRESH VERSION', 0, collation_id, ARRAY[actual]);
END
$$;

-- Do the files of a table hold nothing, but for the first page of each index? pg_relation_size() would
-- take a lock, for which the apply worker would cancel a job on that table.
CREATE FUNCTION quorum._has_empty_files(rel oid) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	heaps oid[] := (SELECT ARRAY[oid, reltoastrelid] FROM pg_class WHERE oid = rel);
BEGIN
	RETURN NOT EXISTS (
		SELECT FROM (SELECT unnest(heaps), 0 UNION ALL SELECT indexrelid, 1 FROM pg_index WHERE indrelid = ANY (heaps)) f(relid, pages)
		WHERE (pg_stat_file(pg_relation_filepath(relid), true)).size > pages * current_setting('block_size')::integer);
END
$$;

-- Turns one request of another member into jobs. An object that this member lacks needs none.
CREATE FUNCTION quorum._accept_maintenance_request(request jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r record;
	rel record;
BEGIN
	SELECT * INTO r FROM jsonb_to_record(request) AS (command text, schema name, name name,
		is_toast boolean, options text[], columns name[], statistics_target integer, resources text[]);
	IF r.command = 'REFRESH VERSION' THEN
		PERFORM quorum._add_collation_jobs(to_regcollation(format('%I.%I', r.schema, r.name)));
		RETURN;
	END IF;
	SELECT c.oid, c.relkind, c.reltoastrelid, indrelid INTO rel
	FROM pg_class named JOIN pg_namespace n ON n.oid = named.relnamespace
		JOIN pg_class c ON c.oid = CASE WHEN r.is_toast THEN named.reltoastrelid ELSE named.oid END
		LEFT JOIN pg_index ON indexrelid = c.oid
	WHERE nspname = r.schema AND named.relname = r.name;

	-- A further database has all tables of the extension, and uses few of them. Jobs for the unused
	-- ones would be half of what "vacuumdb --all" causes. A REINDEX with options moves the index.
	IF r.schema = 'quorum' AND current_database() <> current_setting('quorum.database') AND (r.command <> 'REINDEX' OR r.options = '{}') THEN
		IF quorum._has_empty_files(coalesce(rel.indrelid, rel.oid)) THEN
			RETURN;
		END IF;
	END IF;

	IF rel.relkind = 'i' AND r.command IN ('REINDEX', 'CLUSTER') THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.indrelid, rel.oid, r.options, resources => r.resources);
	ELSIF r.command = 'REINDEX' THEN
		PERFORM quorum._add_maintenance_job('REINDEX', indrelid, indexrelid, r.options, resources => r.resources)
		FROM pg_index WHERE indrelid = rel.oid AND rel.relkind = 't' AND indisvalid;
	ELSIF rel.relkind IN ('r', 'm', 't') OR rel.relkind IN ('p', 'f') AND r.command = 'ANALYZE' THEN
		PERFORM quorum._add_maintenance_job(r.command, rel.oid, 0, r.options,
			(SELECT array_agg(attnum) FROM pg_attribute WHERE attrelid = rel.oid AND attname = ANY (r.columns)),
			r.statistics_target, resources => r.resources);
	END IF;
END
$$;

-- What quorum._maintain() does on each member.
CREATE FUNCTION quorum._accept_maintenance(requests jsonb, is_origin boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT is_origin THEN
		PERFORM quorum._accept_maintenance_request(request) FROM jsonb_array_elements(requests) request;
		RETURN;
	END IF;
	-- If an object was renamed while the entry was on its way, the other members have not found it.
	-- Its request then reads differently by now, so it stays, and is sent again.
	DELETE FROM quorum._maintenance_request WHERE ctid = ANY (ARRAY(
		SELECT place FROM (SELECT * FROM quorum._outgoing_maintenance LIMIT 400) o
		WHERE request IN (SELECT jsonb_array_elements(requests))));
END
$$;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._maintain(origin bigint, requests text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_maintain' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- At the end of a table sync, which brings rows but neither statistics nor a visibility map. The
-- statistics come first, since plans suffer more without them. A new table has nothing to truncate.
CREATE FUNCTION quorum._add_jobs_after_sync() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	copied oid[] := ARRAY(SELECT oid FROM pg_class
		WHERE relkind IN ('r', 'p', 'm') AND relpersistence = 'p' AND relispopulated
			AND relnamespace <> 'quorum'::regnamespace
			AND (relkind = 'm' OR coalesce(pg_partition_root(oid), oid) IN (SELECT relid FROM quorum.replicated_table)));
BEGIN
	PERFORM quorum._add_maintenance_job('ANALYZE', relid) FROM unnest(copied) relid;
	PERFORM quorum._add_maintenance_job('VACUUM', relid, 0, '{truncate false}') FROM unnest(copied) relid
	WHERE pg_relation_filenode(relid) IS NOT NULL;
END
$$;

-- Likewise for the foreign tables that the source of the sync has analyzed. The others are left
-- alone, since ANALYZE may read a whole remote table, or fail each time.
CREATE FUNCTION quorum._analyze_foreign_tables(names text[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(quorum._add_maintenance_job('ANALYZE', oid)) FROM pg_class
	WHERE relkind = 'f' AND format('%s.%I', relnamespace::regnamespace, relname) IN (SELECT unnest(names))
$$;
-- Running maintenance jobs, and showing them (src/features/maintenance/README.md)

-- The jobs, each with the owner of its table, or else the bootstrap superuser. A pid outlasts a crash
-- of its worker, so the process has to confirm it.
--
-- The owner comes from a subquery. For a join, the planner would expect few jobs, and might read all
-- of pg_class for each one.
CREATE VIEW quorum._maintenance_state AS
SELECT j.*, coalesce((SELECT relowner FROM pg_class WHERE oid = relid), 10) AS owner,
	j.pid IS NOT NULL AND EXISTS (SELECT FROM pg_stat_get_activity(j.pid)
		WHERE application_name = 'maintenance job ' || job_id
			AND datid = (SELECT oid FROM pg_database WHERE datname = current_database())) AS is_running
FROM quorum._maintenance_job j;
REVOKE ALL ON quorum._maintenance_state FROM PUBLIC;

-- Would such a job make a copy of all databases begin again? job_worker.c has the same rule.
CREATE FUNCTION quorum._disturbs_copy(command text) RETURNS boolean
LANGUAGE sql IMMUTABLE RETURN command IN ('VACUUM FULL', 'CLUSTER', 'REINDEX', 'CLEAN UP');

-- The jobs that a worker could begin now. A job waits for those whose result it needs: ANALYZE
-- has to find a new index and the new order of rows. It stops waiting for one that keeps failing,
-- and for a VACUUM FULL that an old snapshot holds up.
-- The version of a collation waits in any case, since it hides the warning about corrupt indexes.
CREATE VIEW quorum._startable_maintenance AS
SELECT * FROM quorum._maintenance_state j
WHERE NOT is_running AND next_try <= clock_timestamp() AND first_xid <= (SELECT quorum._vacuum_horizon())
	AND NOT (quorum._disturbs_copy(command) AND (SELECT quorum._is_being_copied()))
	AND CASE WHEN command = 'REFRESH VERSION' THEN NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.command = 'REINDEX' AND e.job_id < j.job_id)
	ELSE NOT EXISTS (
		SELECT FROM quorum._maintenance_job e WHERE e.relid = j.relid AND CASE
			WHEN j.command = 'REINDEX' THEN e.command = 'CLEAN UP'
			WHEN j.command IN ('ANALYZE', 'VACUUM') THEN e.command IN ('VACUUM FULL', 'CLUSTER') AND e.attempts < 10
				AND ((j.command, e.command) <> ('ANALYZE', 'VACUUM FULL') OR e.first_xid <= (SELECT quorum._vacuum_horizon())) END)
	END
	AND (command = 'CLEAN UP' OR relid NOT IN (
		SELECT c.oid FROM quorum.index_job i, jsonb_to_recordset(depends_on) d(type text, object_names text[])
			JOIN pg_namespace n ON nspname = object_names[1]::name
			JOIN pg_class c ON (relnamespace, relname) = (n.oid, object_names[2]::name)
		WHERE type IN ('table', 'materialized view') AND i.attempts < 10));
REVOKE ALL ON quorum._startable_maintenance FROM PUBLIC;

-- The job that the worker of that role is to run next. Sorting would examine all jobs for each one.
-- So would a search that began with the first job each time, if many jobs have to wait.
CREATE FUNCTION quorum._next_maintenance_job(role name, may_rewrite boolean, after_job bigint)
RETURNS TABLE (job_id bigint, relid oid, attempts integer, rewrites boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
BEGIN
	RETURN QUERY SELECT j.job_id, j.relid, j.attempts, command IN ('VACUUM FULL', 'CLUSTER')
	FROM quorum._startable_maintenance j
	WHERE j.job_id > after_job AND pg_get_userbyid(owner) = role
		AND (may_rewrite OR command NOT IN ('VACUUM FULL', 'CLUSTER'))
	ORDER BY j.job_id LIMIT 1;
END
$$;

-- The roles that are to have a worker: those whose job is running, and the owner of the next job. One
-- worker is enough, unless its job has kept that of another role waiting; then there are two.
--
-- A rewrite comes last, since it may have to wait for the turn. As above, we search in the order of
-- the index and stop at the first job that can begin, because the scheduler asks several times a second.
CREATE FUNCTION quorum._maintenance_owners() RETURNS SETOF name
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_sort = off SET enable_seqscan = off SET jit = off AS $$
DECLARE
	owners oid[] := ARRAY(SELECT owner FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
	rewrites boolean;
	next_owner oid;
BEGIN
	FOREACH rewrites IN ARRAY '{false, true}'::boolean[] LOOP
		EXIT WHEN next_owner IS NOT NULL OR cardinality(owners) >= 2;
		SELECT owner INTO next_owner FROM quorum._startable_maintenance
		WHERE (command IN ('VACUUM FULL', 'CLUSTER')) = rewrites AND owner <> ALL (owners)
			AND (owners = '{}' OR requested_at < clock_timestamp() - interval '5 s')
		ORDER BY job_id LIMIT 1;
	END LOOP;
	RETURN QUERY SELECT DISTINCT pg_get_userbyid(o) FROM unnest(owners || next_owner) o WHERE o IS NOT NULL;
END
$$;

-- What an interrupted REINDEX CONCURRENTLY has left behind. The options of a job CLEAN UP are the
-- names of the table's indexes before that statement.
CREATE VIEW quorum._reindex_leftover AS
SELECT job_id, relid, indexrelid::regclass AS index
FROM quorum._maintenance_job JOIN pg_index ON indrelid = relid JOIN pg_class c ON c.oid = indexrelid
WHERE command = 'CLEAN UP' AND relname ~ '_cc(new|old)[0-9]*$' AND relname::text <> ALL (options)
	AND NOT relispartition;
REVOKE ALL ON quorum._reindex_leftover FROM PUBLIC;

-- After a statement from the log, which has canceled a REINDEX if it has locked its table. Later
-- statements of the entry must not meet an index that the origin does not have.
CREATE FUNCTION quorum._drop_reindex_leftovers() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	leftover regclass;
BEGIN
	FOR leftover IN SELECT index FROM quorum._reindex_leftover WHERE relid IN (
		SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND granted
			AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock'))
	LOOP
		EXECUTE format('DROP INDEX %s', leftover);
	END LOOP;
END
$$;

-- REINDEX blocks the changes that arrive for its table. So it runs CONCURRENTLY, unless that is
-- impossible, or the table is so small that a first attempt is likely to get by without.
CREATE FUNCTION quorum._reindex_statement(j quorum._maintenance_job) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	i record;
BEGIN
	SELECT indexrelid::regclass AS name, indexrelid >= 16384 AND relnamespace <> 'pg_toast'::regnamespace AS is_movable,
		NOT indisexclusion AND indrelid >= 16384 AND (j.attempts > 1 OR pg_relation_size(indrelid) > 8 * 1024 * 1024) AS concurrently
	INTO i FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE indrelid = j.relid AND (indexrelid = j.object OR relname = j.index_name)
	ORDER BY indexrelid = j.object DESC LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF i.concurrently THEN
		PERFORM quorum._add_maintenance_job('CLEAN UP', j.relid, 0, ARRAY(
			SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = j.relid));
	END IF;
	RETURN concat('REINDEX ',
		(SELECT format('(TABLESPACE %I) ', spcname) FROM pg_tablespace WHERE spcname = j.options[1] AND i.is_movable),
		'INDEX ', CASE WHEN i.concurrently THEN 'CONCURRENTLY ' END, i.name);
END
$$;

-- Counts an attempt at a job, and returns its statement. NULL: there is nothing left to run.
CREATE FUNCTION quorum._begin_maintenance_job(id bigint) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j quorum._maintenance_job;
	rel regclass;
BEGIN
	UPDATE quorum._maintenance_job SET pid = pg_backend_pid(), attempts = attempts + 1
	WHERE job_id = id RETURNING * INTO j;

	-- ALTER would record the library's present version, which may be newer than the rebuilt indexes.
	IF j.command = 'REFRESH VERSION' AND j.object = 'default'::regcollation THEN
		UPDATE pg_database SET datcollversion = j.options[1] WHERE datname = current_database();
	ELSIF j.command = 'REFRESH VERSION' THEN
		UPDATE pg_collation SET collversion = j.options[1] WHERE oid = j.object;
	END IF;

	SELECT oid INTO rel FROM pg_class WHERE oid = j.relid;
	IF rel IS NULL THEN
		RETURN NULL;
	END IF;

	-- A job waits only for the snapshots before its first request, or overlapping reports could hold it
	-- up forever. If a later request has to wait longer, that request gets a job of its own.
	IF j.last_xid > quorum._vacuum_horizon() THEN
		PERFORM quorum._add_maintenance_job(j.command, j.relid, j.object, j.options, resources => j.resources);
	END IF;

	-- The job gets the memory and disk space with which the statement has succeeded at its origin.
	-- The worker resets its session after each job.
	PERFORM set_config(j.resources[i], j.resources[i + 1], false) FROM generate_series(1, cardinality(j.resources), 2) i;

	IF j.command = 'REINDEX' THEN
		RETURN quorum._reindex_statement(j);
	ELSIF j.command = 'CLEAN UP' THEN
		RETURN (SELECT 'DROP INDEX CONCURRENTLY ' || index FROM quorum._reindex_leftover WHERE job_id = id LIMIT 1);
	ELSIF j.command = 'CLUSTER' THEN
		RETURN (SELECT format('CLUSTER %s USING %I', rel, relname) FROM pg_index JOIN pg_class c ON c.oid = indexrelid
			WHERE indrelid = rel AND CASE j.object WHEN 0 THEN indisclustered ELSE indexrelid = j.object END);
	ELSIF j.command = 'ANALYZE' THEN
		PERFORM set_config('default_statistics_target', j.statistics_target::text, false) WHERE j.statistics_target > 0;
		RETURN concat('ANALYZE ', rel, (SELECT ' (' || string_agg(quote_ident(attname), ', ') || ')' FROM pg_attribute
			WHERE attrelid = rel AND attnum = ANY (j.columns) AND NOT attisdropped));
	END IF;
	RETURN format('VACUUM (%s) %s', array_to_string(('FULL ' || (j.command = 'VACUUM FULL')) || j.options, ', '), rel);
END
$$;

-- After an attempt that did not succeed. The pause doubles each time, up to a minute or a quarter of an hour.
CREATE FUNCTION quorum._postpone_maintenance_job(id bigint, error text, is_failure boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._maintenance_job SET pid = NULL, last_error = error, has_failed = is_failure,
		next_try = clock_timestamp() + least(2 ^ least(attempts, 20) / 8, CASE WHEN is_failure THEN 900 ELSE 60 END) * interval '1 s'
	WHERE job_id = id
$$;

-- Cancels the jobs that are in the way: of the trial of a schema statement, for which a client of the
-- writer waits; of a copy of all databases that is to begin; and of any process, unless the cluster can
-- spare this member. REINDEX CONCURRENTLY blocks only schema statements, and would leave them an invalid index.
CREATE FUNCTION quorum._maintenance_yields(is_spare boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(pg_cancel_backend(j.pid)) FROM quorum._maintenance_state j
	WHERE j.pid IS NOT NULL AND is_running AND EXISTS (
		SELECT FROM pg_stat_activity w
		WHERE CASE WHEN wait_event_type = 'Lock' AND (wait_event = 'relation' OR (wait_event, application_name) = ('advisory', 'pg_quorum table sync'))
				THEN j.pid = ANY (pg_blocking_pids(w.pid)) END
			AND (application_name = 'pg_quorum trial' OR wait_event = 'advisory' OR NOT is_spare AND NOT EXISTS (
				SELECT FROM quorum._maintenance_job c WHERE (c.relid, c.command) = (j.relid, 'CLEAN UP'))))
$$;

-- ---------- for administrators ----------

CREATE VIEW quorum.maintenance_jobs AS
SELECT job_id, command,
	CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text
		WHEN command = 'REINDEX' THEN object::regclass::text ELSE relid::regclass::text END AS object_name,
	CASE WHEN is_running THEN 'running' WHEN has_failed THEN 'failed' ELSE 'waiting' END AS state,
	requested_at, attempts,
	-- An error can quote whatever the owner of the table may read.
	CASE WHEN pg_has_role(owner, 'USAGE') THEN last_error END AS last_error
FROM quorum._maintenance_state
UNION ALL
SELECT NULL, command, CASE WHEN command = 'REFRESH VERSION' THEN object::regcollation::text ELSE object::regclass::text END,
	'sending', NULL, 0, NULL
FROM quorum._maintenance_request;
GRANT SELECT ON quorum.maintenance_jobs TO PUBLIC;
COMMENT ON VIEW quorum.maintenance_jobs IS 'maintenance that this member has yet to do, or to pass on to the other members';
COMMENT ON COLUMN quorum.maintenance_jobs.job_id IS 'number of the job; NULL for what is to be passed on';
COMMENT ON COLUMN quorum.maintenance_jobs.command IS
	'ANALYZE, VACUUM, VACUUM FULL, CLUSTER, REINDEX, REFRESH VERSION, or CLEAN UP after a concurrent REINDEX';
COMMENT ON COLUMN quorum.maintenance_jobs.object_name IS 'the table, index or collation';
COMMENT ON COLUMN quorum.maintenance_jobs.state IS 'waiting, running, failed, or sending';
COMMENT ON COLUMN quorum.maintenance_jobs.requested_at IS 'when the first of the merged requests arrived here';
COMMENT ON COLUMN quorum.maintenance_jobs.attempts IS 'how often the job was begun';
COMMENT ON COLUMN quorum.maintenance_jobs.last_error IS 'what ended the last attempt; shown to the table''s owner only';

CREATE FUNCTION quorum.cancel_maintenance_job(job_id bigint) RETURNS boolean
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	j record;
BEGIN
	SELECT * INTO j FROM quorum._maintenance_state s WHERE s.job_id = $1;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	-- Without this index rebuilt, the warning about a collation has to stay.
	DELETE FROM quorum._maintenance_job d
	WHERE d.job_id = j.job_id OR j.command = 'REINDEX' AND d.command = 'REFRESH VERSION' AND d.job_id > j.job_id;
	PERFORM pg_cancel_backend(j.pid) WHERE j.is_running;
	RETURN true;
END
$$;
REVOKE ALL ON FUNCTION quorum.cancel_maintenance_job(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.cancel_maintenance_job(bigint) TO quorum_admin;
COMMENT ON FUNCTION quorum.cancel_maintenance_job(bigint) IS 'removes a maintenance job of this member; false if there is none of that number';

-- What this member reports about its worst job, or NULL. Any role may read that, so it has no error text.
-- On a member that the cluster can spare, the fourth attempt no longer yields (job_worker.c).
CREATE FUNCTION quorum._maintenance_trouble(warning_age_s integer) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('%s of %s %s', command, object_name, CASE WHEN has_failed THEN 'fails'
		WHEN quorum._disturbs_copy(command) AND quorum._is_being_copied() THEN 'waits for a table sync'
		WHEN first_xid > quorum._vacuum_horizon() THEN 'waits for an older transaction'
		WHEN attempts > 4 THEN 'keeps yielding to other work'
		ELSE format('is not done after %s s', floor(extract(epoch FROM now() - requested_at))) END)
	FROM (SELECT job_id, has_failed, first_xid FROM quorum._maintenance_job
		WHERE has_failed OR requested_at < now() - warning_age_s * interval '1 s'
		ORDER BY has_failed DESC, job_id LIMIT 1) worst JOIN quorum.maintenance_jobs USING (job_id)
$$;

-- An index that this database has yet to build on this member, or NULL. One that was built with
-- another version of its collation is as good as missing.
CREATE FUNCTION quorum._missing_index() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN coalesce(
		(SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE statement ^@ 'CREATE' ORDER BY job_id LIMIT 1),
		(SELECT 'for the new version of collation ' || object::regcollation FROM quorum._maintenance_job WHERE relid = 0 LIMIT 1));
END
$$;

-- That member's last report. It is not current if it is older than the last request that was applied here.
CREATE FUNCTION quorum._maintenance_report(node_id bigint, OUT jobs bigint, OUT trouble text, OUT is_current boolean)
AS 'MODULE_PATHNAME', 'quorum_maintenance_report' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health, for the members whose maintenance is not done.
CREATE VIEW quorum._maintenance_health AS
SELECT 'maintenance' AS check_name, node_name, CASE trouble WHEN '' THEN 'ok' ELSE 'warning' END AS state,
	CASE WHEN trouble <> '' THEN trouble || '; ' ELSE '' END ||
		CASE WHEN jobs > 0 THEN 'jobs left: ' || jobs ELSE 'new jobs are on their way' END AS detail,
	CASE WHEN trouble LIKE '% keeps yielding to other work%'
		THEN 'The table is too busy on that member. Run the statement there yourself, with quorum.replicate_maintenance = off. '
		ELSE 'See quorum.maintenance_jobs on that member, and look there for long transactions. ' END ||
		'A job is tried until it is done, or until quorum.cancel_maintenance_job() removes it.' ||
		CASE WHEN EXISTS (TABLE quorum._surveyed) THEN ' The count is for all databases, but quorum.maintenance_jobs and '
			'that function know only the jobs of the database that you are connected to.' ELSE '' END AS hint
FROM quorum._members() JOIN quorum._member_traits() USING (node_id), quorum._maintenance_report(node_id)
WHERE reachable AND kind <> 'witness' AND (jobs > 0 OR NOT is_current OR
	node_id = (SELECT node_id FROM quorum._status()) AND
		(EXISTS (TABLE quorum._maintenance_request) OR EXISTS (SELECT FROM quorum._surveyed WHERE has_requests)));
GRANT SELECT ON quorum._maintenance_health TO PUBLIC;
-- How far each worker of a subscription has come (src/features/subscription/README.md). The OIDs are those of the member.
CREATE TABLE quorum._subscription_progress (
	node_id bigint,
	subscription bigint,
	copied_table bigint,	-- 0: the main worker
	lsn pg_lsn,				-- of the publisher. NULL: no transaction yet; the table's copy is the first
	PRIMARY KEY (node_id, subscription, copied_table)
);
REVOKE ALL ON quorum._subscription_progress FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._subscription_progress', 7);
INSERT INTO quorum._added_table VALUES ('quorum._subscription_progress', '1.1');

-- The member under whose id a subscription keeps its progress. A physical copy of that member has
-- the subscription and this row as well, so that the two cannot both apply a transaction.
CREATE TABLE quorum._subscription_home (subscription bigint PRIMARY KEY, node_id bigint NOT NULL);
REVOKE ALL ON quorum._subscription_home FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._subscription_home');

-- Progress by transactions whose entries lack their rows, and so must not have their progress either.
CREATE TABLE quorum._subscription_local_progress (
	subscription bigint,
	copied_table bigint,
	lsn pg_lsn NOT NULL,
	PRIMARY KEY (subscription, copied_table)
);
REVOKE ALL ON quorum._subscription_local_progress FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._subscription_local_progress');

CREATE FUNCTION quorum._subscription_node(own_node bigint, sub bigint) RETURNS bigint
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((SELECT node_id FROM quorum._subscription_home WHERE subscription = sub), own_node)
$$;

-- A worker starts: returns its progress. The row is written even if it stays the same.
CREATE FUNCTION quorum._subscription_start(own_node bigint, sub bigint, tab bigint) RETURNS pg_lsn
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	node bigint := quorum._subscription_node(own_node, sub);
	progress pg_lsn;
BEGIN
	IF tab = 0 THEN
		DELETE FROM quorum._subscription_home WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		DELETE FROM quorum._subscription_local_progress WHERE subscription NOT IN (SELECT oid::bigint FROM pg_subscription);
		INSERT INTO quorum._subscription_home VALUES (sub, node) ON CONFLICT DO NOTHING;
		DELETE FROM quorum._subscription_progress p WHERE node_id = own_node AND CASE WHEN copied_table = 0
			THEN subscription NOT IN (SELECT oid::bigint FROM pg_subscription)
			ELSE subscription = sub AND copied_table NOT IN (SELECT srrelid::bigint FROM pg_subscription_rel WHERE srsubid = sub::oid AND srsubstate <> 'r') END;
	END IF;
	IF EXISTS (SELECT FROM pg_subscription_rel JOIN quorum.replicated_table ON relid = coalesce(pg_partition_root(srrelid)::oid, srrelid)
			WHERE srsubid = sub::oid AND tab IN (0, srrelid::bigint) AND NOT asynchronous)
		OR EXISTS (SELECT FROM quorum._subscription_progress WHERE (node_id, subscription, copied_table) = (node, sub, tab))
	THEN
		-- A table in state "i" has been added to the subscription again.
		INSERT INTO quorum._subscription_progress AS p VALUES (node, sub, tab) ON CONFLICT (node_id, subscription, copied_table) DO UPDATE
			SET lsn = CASE WHEN NOT EXISTS (SELECT FROM pg_subscription_rel WHERE (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i')) THEN p.lsn END
			RETURNING lsn INTO progress;
	END IF;
	DELETE FROM quorum._subscription_local_progress USING pg_subscription_rel
	WHERE (subscription, copied_table) = (sub, tab) AND (srsubid, srrelid, srsubstate) = (sub::oid, tab::oid, 'i');
	RETURN greatest(progress, (SELECT lsn FROM quorum._subscription_local_progress WHERE (subscription, copied_table) = (sub, tab)));
END
$$;
REVOKE ALL ON FUNCTION quorum._subscription_node(bigint, bigint), quorum._subscription_start(bigint, bigint, bigint) FROM PUBLIC;
-- What the log does not carry, compared between members (drift.c; doc/operating/monitoring.md)
--
-- "Drift" is a difference that would change the application's server at a failover. Each member
-- finds it by itself, in local tables:
--
--	_take_inventory()		lists this server's settings, rules of authentication, and so on
--	_compare_inventories()	keeps that list and those of the other members in quorum._inventory
--	_find_drift()			keeps the items that differ in quorum._drift
--	_judged_drift			marks those that an administrator has allowed, and hides secret values
--
-- The inventory of this server
--

-- An inventory is a JSON array of these. Members of different versions exchange it.
CREATE TYPE quorum._inventory_item AS (
	check_name text,		-- the check of quorum.health that reports it, or 'faults'
	name text,
	value text,
	is_default boolean,		-- the value is built in, so it may depend on the major version
	is_public boolean		-- every role and every client of the HTTP routes may see the value
);

CREATE FUNCTION quorum._server_settings() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_server_settings' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The lines of that function, as rows. describe_settings() explains the flags.
CREATE FUNCTION quorum._loaded_settings(OUT key text, OUT value text, OUT flags text)
RETURNS SETOF record LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT lower(field[1]), field[2], field[3]
	FROM string_to_table(quorum._server_settings(), E'\n') line, string_to_array(line, E'\t') field
	WHERE line <> ''
$$;

CREATE FUNCTION quorum._is_valid_at_start(name text, value text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_valid_at_start' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._is_valid_at_start(text, text) FROM PUBLIC;

CREATE FUNCTION quorum._database_has_tables(database oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_database_has_tables' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- What stands for a password in an inventory, which other servers store.
CREATE FUNCTION quorum._secret_digest(secret text) RETURNS text
LANGUAGE sql STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('(hidden, digest %s)',
		left(encode(sha256(textsend(concat(cluster_id, secret))), 'hex'), 8))
	FROM quorum._status()
$$;

-- A value of pg_settings in the largest unit that fits, as SHOW prints it.
CREATE FUNCTION quorum._with_unit(setting text, unit text) RETURNS text
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH scale(is_time, name, size) AS (
		VALUES (false, 'B', 1), (false, 'kB', 1024), (false, 'MB', 1048576),
			(false, 'GB', 1073741824), (true, 'ms', 1), (true, 's', 1000), (true, 'min', 60000),
			(true, 'h', 3600000), (true, 'd', 86400000)
	), amount AS (
		SELECT is_time,
			setting::numeric * size * coalesce(substring(unit, '^\d+')::integer, 1) AS total
		FROM scale WHERE name = substring(unit, '\D+') AND setting ~ '^[1-9]'
	)
	SELECT coalesce(
		(SELECT div(total, size) || name FROM amount JOIN scale USING (is_time)
			WHERE total % size = 0 ORDER BY size DESC LIMIT 1),
		setting)
$$;

-- All settings, except those that rightly differ between members. We list the exceptions, so that a
-- setting which we do not know is compared, be it of a new major version, of an extension or of the
-- application. Many are excepted by their category, whose name would be translated if lc_messages
-- were not set.
--
-- The flags are those of describe_settings(): d, the default; c, a default that the server has
-- computed; p, a change waits for a restart; s, only superusers may see the value.
CREATE FUNCTION quorum._settings_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET lc_messages = 'C' AS $$
	WITH server AS MATERIALIZED (
		SELECT * FROM quorum._loaded_settings()
	), pending AS MATERIALIZED (
		SELECT DISTINCT ON (1) lower(name) AS key, setting FROM pg_file_settings
		WHERE EXISTS (SELECT FROM server WHERE flags ~ 'p') ORDER BY 1, seqno DESC
	), compared AS (
		SELECT key, coalesce(s.name, key) AS name, flags,
			key ~ '[.]' AND key !~ '^quorum[.]' AS is_foreign,
			key ~ '[.]' AND key !~ '^quorum[.]' AND key ~ 'passw|secret|token|key' AS is_secret,
			CASE WHEN s.unit IS NULL THEN regexp_replace(value, '\s*,\s*', ', ', 'g')
				ELSE quorum._with_unit(value, s.unit) END AS value,
			flags ~ 'c' OR flags ~ 'd' AND value = coalesce(boot_val, '') AS is_default,
			-- PostgreSQL keeps the flag when the line that caused it is removed, and also sets it
			-- when a removed line had the default value. A restart changes nothing in these cases.
			flags ~ 'p' AND (key IN (SELECT key FROM pending)
				OR flags !~ '[cd]' AND value <> coalesce(boot_val, '')) AS is_pending
		FROM server LEFT JOIN pg_settings s ON lower(s.name) = key
		WHERE key IN ('search_path', 'ssl') OR NOT (
			-- What concerns the server's own logs, archive, standbys and certificates
			coalesce(category, '') ~ ('^(File Locations|Reporting and Logging|Process Title'
				'|Preset Options|Developer Options|Statistics / Monitoring'
				'|Write-Ahead Log / (Archiv|Recovery|Summariz)|Replication / (Primary|Standby)'
				'|Connections and Authentication / SSL)')
			-- Paths and addresses
			OR key ~ ('[._]((key)?file|dir|directory|path|conninfo'
				'|host|hostname|port|address(es)?)$')
			OR key ~ '^(port$|unix_socket_|bonjour)'
			-- What depends on the operating system
			OR key ~ '^huge_page|shared_memory_type$|^wal_sync_method$|^io_method$'
			-- The state of a transaction
			OR key ~ '^transaction_(isolation|read_only|deferrable)$'
			-- A member's identity, its volume, and its distance from the others
			OR key ~ ('^quorum[.](debug_.*|node_name|peers|cluster_id|member_kind|writers|version'
				'|copy_workers|reserved_space|max_log_size|election_timeout|heartbeat_interval)$')
			OR key ^@ 'quorum.' AND coalesce(short_desc, '') ^@ 'Old ')
	)
	SELECT 'settings', name,
		CASE WHEN is_secret THEN quorum._secret_digest(value)
			WHEN value = '' THEN '''''' ELSE value END ||
		CASE WHEN is_pending
			THEN format(' (%s after a restart)', coalesce(
				CASE WHEN is_secret THEN quorum._secret_digest(pending.setting) ELSE pending.setting END,
				'the default'))
			ELSE '' END,
		is_default AND NOT is_pending, flags !~ 's' AND NOT is_foreign
	FROM compared LEFT JOIN pending USING (key)
$$;

-- One line for each rule, so that comments and spacing make no difference.
CREATE FUNCTION quorum._authentication_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'authentication', 'pg_hba.conf', coalesce(string_agg(
		CASE WHEN type IS NULL THEN '(invalid)' ELSE concat_ws(' ', type,
			array_to_string(database, ','), array_to_string(user_name, ','), address, netmask,
			auth_method, (
				SELECT string_agg(CASE WHEN option ~ '^\w*(passwd|secrets)='
					THEN substring(option, '^\w*=') || quorum._secret_digest(option)
					ELSE option END, ' ')
				FROM unnest(options) option))
		END, E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_hba_file_rules() WITH ORDINALITY
	UNION ALL
	SELECT 'authentication', 'pg_ident.conf', coalesce(string_agg(
		CASE WHEN map_name IS NULL THEN '(invalid)'
			ELSE concat_ws(' ', map_name, sys_name, pg_username) END,
		E'\n' ORDER BY ordinality), ''), false, false
	FROM pg_ident_file_mappings() WITH ORDINALITY
$$;

-- The databases that are not replicated, without those that are being dropped; for the command pg_quorum, too.
-- has_tables is NULL while that database's catalog is locked.
CREATE FUNCTION quorum._other_databases(OUT name text, OUT has_tables boolean) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp ROWS 5 AS $$
	SELECT datname, quorum._database_has_tables(oid) FROM pg_database
	WHERE datname NOT IN (current_setting('quorum.database'), 'template0') AND datconnlimit <> -2
		AND oid NOT IN (SELECT quorum._further_databases())
$$;

-- The collations that some object uses, and the extensions that are installed. Each has one
-- version in the catalog, and another one in the files of this server.
CREATE FUNCTION quorum._versions_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY
	SELECT 'collations', name COLLATE "default", CASE WHEN recorded IS NOT DISTINCT FROM actual
			THEN coalesce(actual, 'no version')
			ELSE format('%s (recorded as %s)', coalesce(actual, 'no version'),
				coalesce(recorded, 'none')) END COLLATE "default", false, true
	FROM (
		SELECT 'default', datcollversion, pg_database_collation_actual_version(oid)
		FROM pg_database WHERE datname = current_database()
		UNION ALL
		SELECT oid::regcollation::text, collversion, pg_collation_actual_version(oid)
		FROM pg_collation WHERE collprovider <> 'd' AND oid = ANY (ARRAY(
			SELECT DISTINCT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass))
	) c(name, recorded, actual);

	-- Listing the available extensions reads all their control files.
	IF EXISTS (SELECT FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum')) THEN
		RETURN QUERY
		SELECT 'extensions', extname::text COLLATE "default", extversion COLLATE "default" ||
			CASE WHEN a.name IS NULL THEN ' (its files are missing)'
				WHEN default_version <> extversion
					THEN format(' (with the files of %s)', default_version)
				ELSE '' END, false, true
		FROM pg_extension LEFT JOIN pg_available_extensions() a ON a.name = extname
		WHERE extname NOT IN ('plpgsql', 'pg_quorum');
	END IF;
END
$$;

-- Paths rightly differ. But a missing right to CREATE fails a statement as a missing tablespace
-- does, and the options change plans.
CREATE FUNCTION quorum._tablespaces_inventory() RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tablespaces', spcname::text, concat('present',
		(SELECT ', with ' || string_agg(option, ' and ' ORDER BY option COLLATE "C")
			FROM unnest(spcoptions) option),
		', open to ' || (SELECT string_agg(role, ' and ' ORDER BY role COLLATE "C") FROM (
			SELECT DISTINCT coalesce(quote_ident(rolname), 'PUBLIC')
			FROM aclexplode(coalesce(spcacl, acldefault('t', spcowner)))
			LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE) grantees(role))),
		false, true
	FROM pg_tablespace
$$;

-- What is wrong with this server whatever the others have, so that no comparison would find it.
-- The files are read as they are now: the next start will read them so, and a reload that
-- PostgreSQL rejects leaves no trace. The values in them may be confidential, and are left out.
CREATE FUNCTION quorum._faults_inventory(items quorum._inventory_item[])
RETURNS SETOF quorum._inventory_item
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	(SELECT 'faults', 'configuration', 'its configuration has an error, so it may not start again: '
		-- A file can have any bytes, which need not be valid in the database's encoding.
		|| encode(textsend(concat_ws(', ', name,
			CASE WHEN name IS NULL THEN substring(error, '^[a-z ]*[a-z]') END,
			'line ' || sourceline || ' of ' || substring(sourcefile, '[^/]*$'))), 'escape'),
		false, true
	FROM pg_file_settings
	-- The view also shows an error for each valid change that waits for a restart.
	WHERE CASE WHEN error IS NULL THEN false
		WHEN name IS NULL THEN error !~ 'cannot be changed without restarting'
		ELSE NOT quorum._is_valid_at_start(name, setting) END
	ORDER BY seqno LIMIT 1)
	UNION ALL
	SELECT 'faults', name, 'its pg_hba.conf has an invalid rule, so it cannot start again',
		false, true
	FROM unnest(items)
	WHERE (check_name, name) = ('authentication', 'pg_hba.conf') AND value ~ '(?n)^[(]invalid[)]$'
	UNION ALL
	SELECT 'faults', key,
		format('its commits hang: it has %s of the %s standbys that %s = %L asks for',
			connected, needed, key, value), false, true
	FROM quorum._loaded_settings(),
		coalesce(substring(value, '(?i)^\s*(?:any|first)?\s*(\d+)\s*[(]')::numeric, 1) needed,
		(SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')) r(connected)
	WHERE key = 'synchronous_standby_names' AND value <> '' AND connected < needed
$$;

-- The inventory as it is now; `former` is the last one. Settings and rules of authentication are
-- read only after a reload, since in between the files can have changes that are not in effect. A
-- part that cannot be read becomes an item of its own, so that one damaged file does not hide the
-- other differences.
CREATE FUNCTION quorum._take_inventory(former jsonb, has_reloaded boolean) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	known quorum._inventory_item[] := ARRAY(
		SELECT i FROM jsonb_populate_recordset(NULL::quorum._inventory_item, former) i);
	items quorum._inventory_item[];
	part text;
BEGIN
	FOREACH part IN ARRAY
		'{settings,authentication,databases,extensions,tablespaces,faults}'::text[]
	LOOP
		BEGIN
			IF part = 'databases' THEN
				-- A database that is locked at the moment keeps its former state.
				items := items || ARRAY(
					SELECT (part, name, 'has tables', false, true)::quorum._inventory_item
					FROM quorum._other_databases() WHERE coalesce(has_tables,
						name IN (SELECT k.name FROM unnest(known) k WHERE check_name = part)));
			ELSIF part = 'extensions' THEN
				items := items || ARRAY(SELECT i FROM quorum._versions_inventory() i) || ARRAY(
					SELECT (check_name, name || place, value, is_default, is_public)::quorum._inventory_item
					FROM quorum._surveyed, jsonb_populate_recordset(NULL::quorum._inventory_item, inventory));
			ELSIF part = 'tablespaces' THEN
				items := items || ARRAY(SELECT i FROM quorum._tablespaces_inventory() i);
			ELSIF part = 'faults' THEN
				items := items || ARRAY(SELECT i FROM quorum._faults_inventory(items) i);
			ELSIF former IS NOT NULL AND NOT has_reloaded THEN
				items := items || ARRAY(SELECT k FROM unnest(known) k WHERE check_name = part);
			ELSIF part = 'settings' THEN
				items := items || ARRAY(SELECT i FROM quorum._settings_inventory() i);
			ELSE
				items := items || ARRAY(SELECT i FROM quorum._authentication_inventory() i);
			END IF;
		EXCEPTION WHEN syntax_error OR undefined_file OR insufficient_privilege OR io_error
			OR invalid_parameter_value OR data_corrupted OR internal_error THEN
			items := items || (part, '(unreadable)', SQLERRM, false, false)::quorum._inventory_item;
		END;
	END LOOP;
	RETURN (SELECT jsonb_agg(i ORDER BY check_name, name) FROM unnest(items) i);
END
$$;

--
-- Comparing
--

-- The last known inventory of each member, including this one. Server-local.
CREATE TABLE quorum._inventory (
	node_id bigint PRIMARY KEY,
	cluster_id uuid NOT NULL,
	checksum bigint,
	major integer,
	items jsonb,
	failure text,				-- why a newer inventory could not be fetched
	failing_since timestamptz
);
REVOKE ALL ON quorum._inventory FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._inventory');

-- Each member's value of the items that are not the same on all, and its faults. Server-local.
CREATE TABLE quorum._drift (
	check_name text,
	name text,
	node_id bigint,
	major integer NOT NULL,		-- only values of one major are compared; 0 stands for any
	value text NOT NULL,
	is_default boolean NOT NULL,
	is_public boolean NOT NULL,
	PRIMARY KEY (check_name, name, node_id)
);
REVOKE ALL ON quorum._drift FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._drift');

-- pg_read_all_data must not show pg_hba.conf and the settings of superusers.
ALTER TABLE quorum._inventory ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum._drift ENABLE ROW LEVEL SECURITY;

CREATE FUNCTION quorum._inventory_checksum(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_inventory_checksum' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._fetch_inventory(node_name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_fetch_inventory' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Fills quorum._drift from the inventories.
--
-- An item that a member lacks is no difference. Its major version may not have the setting, and a
-- missing collation or extension is the subject of the check "schema". The exceptions are a
-- tablespace, and a setting of an extension or of the application, which exists only where it is
-- set. Each major version brings its own versions of the extensions in contrib.
CREATE FUNCTION quorum._find_drift() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._drift;
	WITH listed AS MATERIALIZED (
		SELECT i.check_name, i.name, node_id,
			CASE i.check_name WHEN 'extensions' THEN major ELSE 0 END AS major,
			i.value, i.is_default, i.is_public
		FROM quorum._inventory, jsonb_populate_recordset(NULL::quorum._inventory_item, items) i
	), item AS (
		TABLE listed
		UNION ALL
		SELECT *, 0, CASE check_name WHEN 'settings' THEN 'not set' ELSE 'missing' END, true, true
		FROM (
			SELECT check_name, name, i.node_id FROM listed, quorum._inventory i
			WHERE items IS NOT NULL AND (check_name = 'tablespaces'
				OR check_name = 'settings' AND name ~ '[.]' AND name !~ '^quorum[.]')
			EXCEPT SELECT check_name, name, node_id FROM listed) unset
	)
	INSERT INTO quorum._drift
	SELECT item.* FROM item JOIN (
		SELECT check_name, name, major FROM item GROUP BY 1, 2, 3
		HAVING check_name IN ('databases', 'faults') OR name = '(unreadable)'
			OR min(value) <> max(value) AND NOT bool_and(is_default)
	) differing USING (check_name, name, major)
	ON CONFLICT DO NOTHING;
$$;

-- One round of the maintenance worker. Returns the checksum of this member's inventory.
-- It writes nothing unless something has changed.
CREATE FUNCTION quorum._compare_inventories(has_reloaded boolean) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	former quorum._inventory := (SELECT i FROM quorum._inventory i
		WHERE (cluster_id, node_id) = (me.cluster_id, me.node_id));
	own quorum._inventory := (me.node_id, me.cluster_id, NULL,
		current_setting('server_version_num')::integer / 10000,
		quorum._take_inventory(former.items, has_reloaded), NULL, NULL);
	news quorum._inventory[] := '{}';
	member record;
	has_forgotten boolean;
BEGIN
	IF me.cluster_id IS NULL THEN
		RETURN 0;
	END IF;
	own.checksum := hashtextextended(own.items::text, own.major) | 1;	-- 0 would mean none
	IF own.checksum IS DISTINCT FROM former.checksum THEN
		news := news || own;
	END IF;

	-- Fetch the inventories whose checksum has changed, and those that could not be fetched last
	-- time.
	FOR member IN
		SELECT m.node_name, node_id, i.checksum, i.major, i.items, i.failure
		FROM quorum._members() m JOIN quorum._member_traits() USING (node_id)
		LEFT JOIN (SELECT * FROM quorum._inventory WHERE cluster_id = me.cluster_id) i USING (node_id)
		WHERE reachable AND node_id <> me.node_id AND kind <> 'witness'
			AND quorum._inventory_checksum(node_id) <> 0
			AND (quorum._inventory_checksum(node_id) IS DISTINCT FROM i.checksum
				OR i.failure IS NOT NULL)
	LOOP
		BEGIN
			news := news || ARRAY(SELECT i FROM quorum._fetch_inventory(member.node_name) answer,
				jsonb_populate_record(NULL::quorum._inventory, answer::jsonb) i
				WHERE i.node_id = member.node_id);
		EXCEPTION WHEN connection_failure THEN
			-- Keep the old items. Only the first failure is stored, so that failing_since stays.
			IF member.failure IS NULL THEN
				news := news || (member.node_id, me.cluster_id, member.checksum, member.major,
					member.items, SQLERRM, clock_timestamp())::quorum._inventory;
			END IF;
		END;
	END LOOP;

	-- The inventory of a member that is down stays, since it shows what a failover has changed.
	DELETE FROM quorum._inventory WHERE cluster_id <> me.cluster_id OR node_id NOT IN (
		SELECT node_id FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
		WHERE kind <> 'witness' AND (quorum._version_number(version) < '{1,3}') IS NOT TRUE);
	has_forgotten := FOUND;
	IF has_forgotten OR news <> '{}' THEN
		DELETE FROM quorum._inventory WHERE node_id IN (SELECT node_id FROM unnest(news));
		INSERT INTO quorum._inventory SELECT * FROM unnest(news);
		PERFORM quorum._find_drift();
	END IF;
	RETURN own.checksum;
END
$$;
REVOKE ALL ON FUNCTION quorum._compare_inventories(boolean), quorum._find_drift() FROM PUBLIC;

--
-- Differences that are intended
--

CREATE TABLE quorum._allowed_drift (
	check_name text,
	name text,
	node_name text,
	PRIMARY KEY (check_name, name, node_name)
);
REVOKE ALL ON quorum._allowed_drift FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._allowed_drift', 9);
INSERT INTO quorum._added_table VALUES ('quorum._allowed_drift', '1.3');

CREATE VIEW quorum.allowed_drift AS SELECT check_name, name, node_name FROM quorum._allowed_drift;
GRANT SELECT ON quorum.allowed_drift TO PUBLIC;
COMMENT ON VIEW quorum.allowed_drift IS 'the differences between members that are intended';
COMMENT ON COLUMN quorum.allowed_drift.check_name IS 'the check of quorum.health';
COMMENT ON COLUMN quorum.allowed_drift.name IS 'what may differ, or * for anything';
COMMENT ON COLUMN quorum.allowed_drift.node_name IS 'the member that may differ, or * for any';

-- Checks the arguments of the next two functions. Returns the name as the table has it.
CREATE FUNCTION quorum._drift_key(check_name text, name text, node_name text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF num_nulls(check_name, name, node_name) > 0 THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments must not be null',
			HINT = 'Use ''*'' for any name or any member.';
	ELSIF check_name <> ALL (
		'{settings,authentication,databases,tablespaces,collations,extensions}') THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('check "%s" does not compare members', check_name),
			HINT = 'Use settings, authentication, databases, tablespaces, collations or extensions.';
	ELSIF current_database() <> current_setting('quorum.database')
		OR (SELECT cluster_id IS NULL FROM quorum._status()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this database is not part of a cluster',
			HINT = 'Connect to the replicated database of a member.';
	END IF;
	PERFORM quorum._refuse_on_witness();
	PERFORM quorum.require_version('1.3', 'allowing differences between members');
	RETURN CASE check_name WHEN 'settings' THEN lower(name) ELSE name END;
END
$$;

CREATE FUNCTION quorum.allow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	IF node_name <> '*' AND node_name NOT IN (SELECT m.node_name FROM quorum._members() m) THEN
		RAISE undefined_object USING MESSAGE = format('member "%s" does not exist', node_name),
			HINT = 'See quorum.members, or use ''*'' for any member.';
	END IF;
	-- A database, tablespace, collation or extension may be declared before it exists.
	IF key = '' OR key <> '*' AND (CASE check_name
			WHEN 'settings' THEN key !~ '[.]' AND key NOT IN (SELECT lower(s.name) FROM pg_settings s)
			WHEN 'authentication' THEN key NOT IN ('pg_hba.conf', 'pg_ident.conf') END)
		AND NOT EXISTS (SELECT FROM quorum._drift d
			WHERE d.check_name = check_name AND lower(d.name) = key) THEN
		RAISE undefined_object USING
			MESSAGE = format('check "%s" compares nothing of the name "%s"', check_name, name),
			HINT = 'Use a name from quorum.drift, or ''*'' for all.';
	END IF;
	INSERT INTO quorum._allowed_drift VALUES (check_name, key, node_name) ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION quorum.allow_drift(text, text, text) IS
	'declares for the whole cluster that a row of quorum.drift is intended, so that quorum.health '
	'does not warn of it. With a node_name, the other members must still agree. * stands for any '
	'name or member';

CREATE FUNCTION quorum.disallow_drift(check_name text, name text, node_name text DEFAULT '*')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	key text := quorum._drift_key(check_name, name, node_name);
BEGIN
	DELETE FROM quorum._allowed_drift a
	WHERE (a.check_name, a.name, a.node_name) = (check_name, key, node_name);
	IF NOT FOUND THEN
		RAISE undefined_object USING MESSAGE = 'no such difference is allowed',
			HINT = 'Give the values of a row of quorum.allowed_drift.';
	END IF;
END
$$;
COMMENT ON FUNCTION quorum.disallow_drift(text, text, text) IS
	'takes back the call of allow_drift() that had these arguments';

REVOKE ALL ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.allow_drift(text, text, text),
	quorum.disallow_drift(text, text, text), quorum._database_has_tables(oid) TO quorum_admin;

--
-- Reporting
--

-- The number of the first line that is not the same in all these texts.
CREATE FUNCTION quorum._first_different_line(texts text[]) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT number FROM unnest(texts) t, string_to_table(t, E'\n') WITH ORDINALITY l(line, number)
	GROUP BY number HAVING count(*) < cardinality(texts) OR min(line) <> max(line)
	ORDER BY number LIMIT 1
$$;

-- quorum._drift, with the administrator's exceptions. A member that is allowed to differ is exempt,
-- and the others are compared without it. A cluster with only one server for clients promises no
-- failover, so it has no drift.
--
-- Members with the same value have the same `variant`, which is the name of one of them. It lets
-- quorum.health say which members agree without showing a hidden value.
CREATE VIEW quorum._judged_drift WITH (security_barrier) AS
WITH member AS MATERIALIZED (
	SELECT node_id, node_name FROM quorum._members() JOIN quorum._member_traits() USING (node_id)
	WHERE kind <> 'witness'
), item AS (
	SELECT d.*, m.node_name, EXISTS (
		SELECT FROM quorum._allowed_drift a
		WHERE a.check_name = d.check_name AND a.node_name IN ('*', m.node_name) AND a.name IN (
			'*', CASE d.check_name WHEN 'settings' THEN lower(d.name) ELSE d.name END)) AS is_exempt
	FROM quorum._drift d JOIN member m USING (node_id)
	WHERE d.check_name <> 'faults' AND (SELECT count(*) FROM member) > 1
)
SELECT check_name, name, major, node_name, is_public,
	CASE WHEN is_public OR CASE check_name
		WHEN 'settings' THEN pg_has_role('pg_read_all_settings', 'USAGE')
		ELSE has_function_privilege('pg_catalog.pg_hba_file_rules()', 'EXECUTE') END
	THEN value END AS value,
	min(node_name) OVER (PARTITION BY check_name, name, major, is_exempt, value) AS variant,
	CASE WHEN check_name = 'authentication'
		THEN quorum._first_different_line(array_agg(value) OVER peers) END AS first_rule,
	is_exempt OR NOT (check_name = 'databases' OR name = '(unreadable)'
		OR min(value) OVER peers <> max(value) OVER peers AND NOT bool_and(is_default) OVER peers)
	AS is_allowed
FROM item WINDOW peers AS (PARTITION BY check_name, name, major, is_exempt);
REVOKE ALL ON quorum._judged_drift FROM PUBLIC;

CREATE VIEW quorum.drift AS
SELECT check_name, name, node_name, value, is_allowed FROM quorum._judged_drift ORDER BY 1, 2, 3;
GRANT SELECT ON quorum.drift TO PUBLIC;
COMMENT ON VIEW quorum.drift IS
	'what is not replicated and not the same on all members, with a row for each member';
COMMENT ON COLUMN quorum.drift.check_name IS
	'settings, authentication, databases, tablespaces, collations or extensions';
COMMENT ON COLUMN quorum.drift.name IS
	'the setting, file, database, tablespace, collation or extension';
COMMENT ON COLUMN quorum.drift.node_name IS 'the member';
COMMENT ON COLUMN quorum.drift.value IS 'what that member has; NULL if this role may not see it';
COMMENT ON COLUMN quorum.drift.is_allowed IS
	'true if quorum.health does not warn of it, because of quorum.allow_drift()';

-- Rows of quorum.health. They are never critical, since a member that differs still serves.
CREATE VIEW quorum._drift_health AS
SELECT check_name, NULL AS node_name, 'warning' AS state,
	CASE WHEN name = '(unreadable)' THEN 'a file that this check needs cannot be read on ' || string_agg(members, ', ')
		WHEN check_name = 'databases' THEN format('database "%s" is not replicated, and has tables on %s',
			name, min(members))
		ELSE CASE check_name
				WHEN 'settings' THEN name || ' differs'
				WHEN 'tablespaces' THEN format('tablespace "%s" differs', name)
				WHEN 'authentication' THEN format('%s differs, first in rule %s',
					name, min(first_rule))
				ELSE format('the version of %s %s differs', rtrim(check_name, 's'), name) END
			|| ': ' || string_agg(shown || ' on ' || members, '; ' ORDER BY members)
	END AS detail,
	CASE WHEN name = '(unreadable)' THEN 'quorum.drift shows the error to a superuser.'
		ELSE CASE check_name
			WHEN 'settings' THEN 'Give it the same value on all members, and reload or restart them.'
			WHEN 'authentication' THEN 'quorum.drift shows the rules to a superuser. '
				'Give all members the same ones, and reload them.'
			WHEN 'databases' THEN 'After a failover its rows are missing or out of date. '
				'Replicate all databases with quorum.set_databases(''all''), '
				'move the tables into a schema of the replicated database, or drop them.'
			WHEN 'tablespaces' THEN 'After a failover, statements that name it can fail. '
				'Create it on each member, with the same owner, privileges and options.'
			WHEN 'collations' THEN 'Give all members the same version of the C library or ICU; '
				'then REINDEX and REFRESH VERSION.'
			ELSE 'Install the same package on all members, and run ALTER EXTENSION ... UPDATE.' END
		|| format(' If this is intended: SELECT quorum.allow_drift(%L, %L)', check_name, name)
	END AS hint
FROM (
	SELECT check_name, name, major, min(first_rule) AS first_rule,
		string_agg(node_name, ', ' ORDER BY node_name) AS members,
		CASE WHEN bool_and(is_public) THEN min(value)
			WHEN row_number() OVER (PARTITION BY check_name, name ORDER BY variant) = 1
			THEN 'one version' ELSE 'another' END AS shown
	FROM quorum._judged_drift WHERE NOT is_allowed GROUP BY check_name, name, major, variant
) v
GROUP BY check_name, name, major
UNION ALL
-- A fault is no difference: it counts on a single server too, and cannot be declared as intended.
SELECT CASE name WHEN 'pg_hba.conf' THEN 'authentication' ELSE 'settings' END, m.node_name, 'warning',
	CASE WHEN is_public THEN value ELSE 'its configuration files cannot be read' END,
	CASE name
		WHEN 'synchronous_standby_names' THEN 'Start its standbys, or remove the setting there and '
			'reload it. Members are not standbys, and a commit waits for a majority of them anyway.'
		WHEN 'pg_hba.conf' THEN 'See pg_hba_file_rules there. Correct the file, and reload it.'
		ELSE 'See pg_file_settings there. Correct the file, and reload it.' END
FROM quorum._drift JOIN quorum._members() m USING (node_id) WHERE check_name = 'faults'
UNION ALL
-- A restart makes a fetch fail too, so only a failure that lasts is news.
SELECT 'settings', m.node_name, 'warning', 'its configuration cannot be compared: ' || failure,
	'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there.'
FROM quorum._inventory JOIN quorum._members() m USING (node_id)
WHERE reachable AND failing_since < clock_timestamp() - interval '15 s';
GRANT SELECT ON quorum._drift_health TO PUBLIC;
-- Change feeds (doc/using/change-capture.md; the README of this folder has the rules)

CREATE TABLE quorum._feed (
	name text COLLATE "C" PRIMARY KEY,
	publication name NOT NULL,
	slot name NOT NULL,				-- on each member; never used again
	cluster_id uuid NOT NULL,		-- whose log the indexes are of
	confirmed bigint NOT NULL
);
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
	SELECT jsonb_build_object('name', name, 'owner', role, 'value', value, 'version', version)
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
	SELECT 'database', to_jsonb(d) || jsonb_build_object('ordinary',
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

-- Any role may dump, and gets the sagas that the policy of quorum.saga would show it, and the registers if it may read them.
CREATE FUNCTION quorum.dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET quorum.allow_stale_state = on AS $$
DECLARE
	caller pg_roles := (SELECT r FROM pg_roles r WHERE rolname = coalesce(nullif(current_setting('role'), 'none'), session_user));
	restricted text := nullif(current_setting('restrict_nonsystem_relation_kind', true), '');
	unfit record;
BEGIN
	PERFORM quorum._refuse_on_witness();	-- its dump would pass for that of an empty database
	IF current_setting('quorum.peers', true) <> '' AND current_database() = current_setting('quorum.database', true)
		AND NOT EXISTS (TABLE quorum._version) AND NOT EXISTS (TABLE quorum.replicated_table) AND NOT EXISTS (TABLE quorum.replicated_database)
	THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this server has not joined its cluster yet',
			DETAIL = 'A dump of it would lack the cluster''s tables.', HINT = 'Dump another member. To dump what this server has, use -N quorum.';
	END IF;
	-- pg_dump forbids views, which it could be made to read by other roles. Ours cannot be replaced.
	PERFORM set_config('restrict_nonsystem_relation_kind', '', true) WHERE restricted IS NOT NULL;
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
		WHEN s.kind = 'register' THEN has_function_privilege(caller.oid, 'quorum.register_get(text)', 'EXECUTE')
			OR has_table_privilege(caller.oid, 'quorum.register', 'SELECT')
		ELSE true END
	ORDER BY 1, 2;
	PERFORM set_config('restrict_nonsystem_relation_kind', restricted, true) WHERE restricted IS NOT NULL;
END
$$;
COMMENT ON FUNCTION quorum.dumped_state() IS 'what pg_dump writes as the rows of quorum.dump';

-- pg_dump appends the condition to its query. The table itself stays empty.
CREATE TABLE quorum.dump (kind text NOT NULL, data jsonb NOT NULL);
COMMENT ON TABLE quorum.dump IS 'internal: carries sagas, registers, fences and the kinds of tables through a dump';
COMMENT ON COLUMN quorum.dump.kind IS 'tokens, database, schema, table, fence, drift, register, saga, steps of a large saga, or retry';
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
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, ''{}'')',
			data->>'name', ballot, config.version, tag, data->'value', (data->'version')::bigint), config.old_voters, config.new_voters);
	ELSIF answer.granted THEN		-- what it has may be from an attempt of ours that only some accepted
		PERFORM quorum.register_get(data->>'name');
	END IF;
	IF NOT answer.granted THEN
		RAISE serialization_failure USING MESSAGE = format('could not restore register "%s"', data->>'name'),
			DETAIL = 'No majority of the voting members has agreed.', HINT = 'Call quorum.finish_restore() again.';
	END IF;
END
$$;

CREATE FUNCTION quorum.finish_restore() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unknown text := (SELECT min(kind) FROM quorum._restored
		WHERE kind NOT IN ('tokens', 'database', 'schema', 'table', 'fence', 'drift', 'register', 'saga', 'steps', 'retry'));
	is_home boolean := current_database() = current_setting('quorum.database');
	for_home text := (SELECT string_agg(DISTINCT CASE kind WHEN 'table' THEN 'asynchronous table' ELSE kind END, ', ') FROM quorum._restored
		WHERE kind IN ('fence', 'register', 'saga') OR data->'asynchronous' = 'true');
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
	PERFORM quorum.require_version('1.1', 'finish_restore()');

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
	PERFORM quorum.require_version('1.3', 'restoring allowed differences') FROM quorum._restored WHERE kind = 'drift';
	INSERT INTO quorum._allowed_drift SELECT a.* FROM quorum._restored, jsonb_populate_record(NULL::quorum._allowed_drift, data) a
	WHERE kind = 'drift' ON CONFLICT DO NOTHING;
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
	quorum.finish_restore() FROM PUBLIC;
-- Privileges on the extension's objects that amount to a superuser's access, for quorum.health

-- Those are: admitting a server, calling what is internal and privileged, and changing the cluster's state.
CREATE FUNCTION quorum._risky_privileges() RETURNS SETOF text
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
BEGIN
	RETURN QUERY
	WITH own AS MATERIALIZED (
		SELECT classid, objid FROM pg_depend JOIN pg_extension e ON (refclassid, refobjid) = (e.tableoid, e.oid)
		WHERE extname = 'pg_quorum' AND deptype = 'e'
	), risky AS (
		SELECT own.*, 0 AS subid, a.*
		FROM own JOIN pg_proc p ON (p.tableoid, p.oid) = (classid, objid) JOIN pg_init_privs ON (classoid, objoid) = (classid, objid), aclexplode(proacl) a
		WHERE CASE WHEN proname IN ('join_token', 'join_cluster', '_member_proof') THEN grantee <> 'quorum_admin'::regrole
			ELSE proname ^@ '_' AND (prosecdef OR probin IS NOT NULL) AND NOT EXISTS (SELECT FROM aclexplode(initprivs) i WHERE i.grantee <> i.grantor) END
		UNION ALL
		SELECT own.*, 0, a.* FROM own JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid), aclexplode(relacl) a
		WHERE privilege_type = 'TRIGGER' OR privilege_type IN ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE')
			AND relname !~ '^_?idempotency$' AND NOT (relname ^@ 'saga' AND privilege_type = 'DELETE')
		UNION ALL
		SELECT own.*, attnum, a.* FROM own JOIN pg_attribute ON (classid, objid) = ('pg_class'::regclass, attrelid), aclexplode(attacl) a
		WHERE attacl IS NOT NULL AND privilege_type IN ('INSERT', 'UPDATE') AND privilege_type NOT IN (
			SELECT i.privilege_type FROM pg_init_privs, aclexplode(initprivs) i WHERE (classoid, objoid, objsubid) = (classid, objid, attnum))
		UNION ALL
		SELECT tableoid, oid, 0, a.* FROM pg_namespace, aclexplode(nspacl) a WHERE nspname = 'quorum' AND privilege_type = 'CREATE'
	)
	SELECT format('%s has %s on %s', coalesce('role ' || quote_ident(rolname), 'PUBLIC'), privilege_type, pg_describe_object(classid, objid, subid))
	FROM risky LEFT JOIN pg_roles r ON r.oid = grantee WHERE rolsuper IS NOT TRUE;
END
$$;
-- Who would take over from the one writer, for quorum.health (src/node/writer_fitness.h)

-- The judgment of each member. A member "serves" if it is a worthy successor.
CREATE FUNCTION quorum._writer_candidates(
	OUT node_id bigint, OUT fitness text, OUT serves boolean,
	OUT is_copying boolean, OUT obstacle text, OUT advice text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_writer_candidates' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- How well that member could take over as the one writer: the higher the better, and 0 if it cannot.
CREATE FUNCTION quorum._writer_fitness(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_writer_fitness' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member's volume too full for its log to grow? Its acknowledgements then count for no ordinary commit (src/node/log_room.h).
CREATE FUNCTION quorum._lacks_log_space(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lacks_log_space' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Rows of quorum.health. If all of them are ok, the loss of any one member costs no more than a change of writer.
CREATE VIEW quorum._writer_health AS
WITH member AS MATERIALIZED (
	SELECT c.*, node_name, is_voter, reachable, lag_seconds, kind, node_name IS NOT DISTINCT FROM quorum._writer_name() AS writes,
		quorum._writer_fitness(node_id) AS standing, quorum._lacks_log_space(node_id) AS is_full
	FROM quorum._writer_candidates() c JOIN quorum._members() USING (node_id) JOIN quorum._member_traits() USING (node_id)
	WHERE quorum._writers() = 'one' AND (SELECT has_quorum FROM quorum._status())
), other AS (
	SELECT * FROM member WHERE kind = 'data' AND NOT writes
), outlook AS (
	SELECT best.*, voters, working,
		-- A member that is copying tables acknowledges no entries, and one whose log is full soon ceases to.
		working - 1 > voters / 2 AS keeps_majority,
		(SELECT string_agg(node_name || ': ' || obstacle, '; ' ORDER BY standing DESC, node_id) FROM other) AS obstacles
	FROM (SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND (writes OR NOT is_full)) AS working
		FROM member WHERE is_voter) v
	LEFT JOIN (SELECT * FROM other ORDER BY standing DESC, node_id LIMIT 1) best ON true
	WHERE voters > 0
)
SELECT 'writer' AS check_name, node_name, CASE fitness WHEN 'failing' THEN 'critical' ELSE 'warning' END AS state,
	'it is the writer, but ' || obstacle AS detail,
	advice || ' It is replaced as soon as another member is better.' AS hint
FROM member WHERE writes AND fitness IN ('failing', 'damaged')
UNION ALL
SELECT 'writer', node_name, 'warning',
	CASE fitness WHEN 'unfit' THEN 'it cannot become the writer' ELSE 'it is a last choice as writer, since ' || obstacle END,
	CASE fitness WHEN 'unfit' THEN 'The reason is that ' || obstacle || '. ' ELSE '' END || advice
FROM other WHERE reachable AND is_voter AND NOT serves
UNION ALL
-- The texts are those of OBSTACLE_INDEX and OBSTACLE_DATABASE in src/node/writer_fitness.c.
SELECT 'indexes', node_name, 'warning', obstacle, advice FROM member WHERE obstacle ^@ 'it has yet to build an index'
UNION ALL
SELECT 'databases', node_name, 'warning', obstacle, advice FROM member WHERE obstacle ^@ 'it cannot examine a database'
UNION ALL
SELECT 'successor', NULL, state, detail, hint
FROM outlook, LATERAL (
	-- A single server promises no failover, and its monitoring must not be in a lasting alarm.
	SELECT 0, 'ok', 'no member could take over: the cluster has only one', NULL
	WHERE (SELECT count(*) FROM member) = 1 AND 'founding' <> ALL (quorum._states())
	UNION ALL
	SELECT 1, 'warning', 'no member could take over: ' || coalesce(obstacles, 'there is no other data member'),
		coalesce(advice, 'Let another data member join.')
	WHERE serves IS NOT TRUE
	UNION ALL
	SELECT 2, 'warning', format('no member could take over: without the writer, %s of %s voting members are no majority', working - 1, voters),
		'A failover needs three voting members that are running, have their tables, and have room on their volumes. One of them may be a witness.'
	WHERE NOT keeps_majority
	UNION ALL
	-- Flow control lets a backlog of a second stand, so only a larger one is news.
	SELECT 3, 'warning', format('%s would take over, but %s', node_name, obstacle), advice
	WHERE fitness IN ('stalled', 'flawed') OR lag_seconds > 2
	UNION ALL
	SELECT 4, 'ok', node_name || ' would take over', NULL
	ORDER BY 1 LIMIT 1) verdict(precedence, state, detail, hint);
GRANT SELECT ON quorum._writer_health TO PUBLIC;
-- Health checks, with the same result on every member

-- The status reports that members exchange once a second. Reading them never waits.
CREATE FUNCTION quorum._reports(
	OUT node_id bigint, OUT server_version integer, OUT sends_clear_text boolean, OUT clock_fenced boolean,
	OUT clock_offset float8, OUT disk_free bigint, OUT disk_size bigint, OUT certificate_expires timestamptz,
	OUT commits bigint, OUT conflicts bigint, OUT copy_phase text, OUT copied_bytes bigint, OUT copy_total bigint,
	OUT not_reached text, OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_reports' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- For how many seconds jobs on that member have lacked a background worker.
CREATE FUNCTION quorum._worker_shortage(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_worker_shortage' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- For how many seconds that member has tried to merge one batch of asynchronous changes.
CREATE FUNCTION quorum._merge_stall(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_merge_stall' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Why that member cannot connect to the SQL port of another one, or NULL.
CREATE FUNCTION quorum._sql_failure(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_sql_failure' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The index or materialized view of a job that keeps failing on that member, or NULL.
CREATE FUNCTION quorum._failing_job(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_failing_job' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- That member's logical replication slots, other than those of feeds, each followed by a space.
CREATE FUNCTION quorum._slot_names(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_slot_names' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member out of service because of quorum.max_member_lag?
CREATE FUNCTION quorum._is_behind(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_behind' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member unable to store entries until its tables are copied? One that is rebuilt keeps its log, and goes on storing them.
CREATE FUNCTION quorum._log_awaits_tables(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_log_awaits_tables' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- The causes of that member's trouble, by their names in src/member/cause.c. 0 stands for this server.
CREATE FUNCTION quorum._causes(node_id bigint) RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_causes' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- What to do about the gravest of these causes; NULL if only the server log can tell.
CREATE FUNCTION quorum._cause_hint(causes text[]) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN 'newer format' = ANY (causes) THEN
			'Install that version of pg_quorum or a later one on that server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.'
		WHEN 'earlier format' = ANY (causes) THEN 'Stop all members and run "pg_quorum upgrade" on each.'
		WHEN 'history split' = ANY (causes) THEN
			'A disk was set back, and each side has commits that the other lacks. Either dump the member that is named first, and replace it with a new data directory; '
			'or dump another, call quorum.force_new_cluster() on the first, and replace the others.'
		WHEN 'authentication' = ANY (causes) THEN
			'The servers run, but do not accept each other. Correct quorum.secret_file, or quorum.ssl and the certificates, on the one that differs, and reload it.'
		WHEN 'hang' = ANY (causes) THEN 'Check the storage of that server, and whether it is paused. It goes on by itself afterwards.' END
$$;

-- How many of the cluster's prepared transactions that member could not prepare itself.
CREATE FUNCTION quorum._failed_prepares(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_failed_prepares' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- What would keep that member's certificate from working after a restart, or NULL.
CREATE FUNCTION quorum._certificate_trouble(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_certificate_trouble' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Settings are read with missing_ok.  The planner reads them before a function has loaded the library,
-- and its error would hide the one that names shared_preload_libraries.
CREATE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out, quorum._writers() AS writers, quorum._writer_name() AS writer,
		quorum._causes(0) AS causes, quorum._states() AS states FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		quorum._causes(m.node_id) AS causes,
		-- a Raft worker that hangs keeps its connections, but sends no report
		'hang' = ANY (quorum._causes(m.node_id))
			OR s.has_quorum AND max(m.last_contact) OVER () - m.last_contact > '5 s' AS hangs,
		max(m.last_contact) OVER () - m.last_contact > '5 s' AS is_silent,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	-- A member that is copying tables acknowledges no entries, so it is of no use for a majority. Nor is one whose log is full.
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable AND NOT is_copying AND NOT is_full) AS reached,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_full) AS filled,
		count(*) FILTER (WHERE reachable AND NOT is_full) AS with_room,
		string_agg(node_name, ', ' ORDER BY node_name) FILTER (WHERE reachable AND is_copying) AS copying,
		-- The leader may reach a member that this one does not, and that member's acknowledgements count.
		count(*) FILTER (WHERE CASE WHEN reachable THEN NOT awaits_tables AND is_silent IS NOT TRUE
			ELSE (SELECT leader FROM s) <> ALL (string_to_array(coalesce(missed_by, ''), ', ')) END) AS acknowledging,
		bool_or(reachable AND awaits_tables) AS has_idle_voter
	FROM m JOIN quorum._writer_candidates() USING (node_id), quorum._log_awaits_tables(node_id) awaits_tables,
		quorum._lacks_log_space(node_id) is_full
	WHERE is_voter
), halt AS (
	-- Why nothing commits although has_quorum is true, which says only that a majority is in contact. At most one row.
	SELECT reason, advice FROM s, v, LATERAL (
		SELECT 1, 'no majority can store a commit',
			'Nothing can be committed until the copy is complete, or a missing member is back with its data; see quorum.join_progress on the member that copies.'
		WHERE has_idle_voter AND acknowledging <= voters / 2
		UNION ALL
		SELECT 2, 'the cluster is being founded',
			'It takes no writes until a majority of the servers in quorum.peers vote. If this lasts, see quorum.status on the other servers.'
		WHERE 'founding' = ANY (states)
		UNION ALL
		SELECT 3, 'too many members have a full disk',
			'Only transactions that free space can commit. Drop or truncate tables, or enlarge the volumes that the check "disk" names.'
		WHERE filled IS NOT NULL AND with_room <= voters / 2) h(precedence, reason, advice)
	WHERE has_quorum AND NOT is_out ORDER BY precedence LIMIT 1
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum OR halt.reason IS NOT NULL THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) ||
				coalesce('; not counted while copying tables: ' || v.copying, '') ||
				coalesce('; not counted while the disk is full: ' || v.filled, '') ||
				coalesce('; ' || CASE WHEN s.has_quorum THEN halt.reason ELSE s.detail END, '') END AS detail,
		CASE WHEN NOT s.has_quorum AND quorum._cause_hint(s.causes) IS NOT NULL THEN quorum._cause_hint(s.causes)
			WHEN s.cluster_id IS NULL AND current_setting('quorum.peers', true) <> '' THEN
				'It becomes a member by itself, through quorum.peers. Start the other servers, and check that they reach each other and have the same secret.'
			WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum AND v.filled IS NOT NULL THEN
				'Nothing can be committed, since a member with a full disk cannot vote. Enlarge its volume, or start the other members.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN halt.reason IS NOT NULL THEN halt.advice
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			WHEN v.copying IS NOT NULL THEN 'The next failure stops writes until the copy is complete; see quorum.join_progress there.'
			WHEN v.filled IS NOT NULL THEN 'The next failure stops writes until that volume has room; see the check "disk".'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v LEFT JOIN halt ON true
	UNION ALL
	SELECT 1, 'writer', NULL, CASE WHEN m.node_name IS NULL OR halt.reason IS NOT NULL THEN 'critical' ELSE 'ok' END,
		coalesce(m.node_name || ' is the writer, but ' || halt.reason, coalesce(m.node_name, 'no member') || ' takes writes'),
		coalesce(halt.advice, 'A change of writer takes a few seconds. It needs a majority, and a data member that keeps up with the log: see the other checks.')
	FROM s LEFT JOIN halt ON true
	LEFT JOIN m ON m.node_name = s.writer AND m.stopped_index IS NULL AND m.hangs IS NOT TRUE WHERE s.writers = 'one'
	UNION ALL
	SELECT 1, * FROM quorum._writer_health
	UNION ALL
	-- The member's name is taken from the text of src/node/raft_worker/history.c.
	(SELECT 1, 'history', coalesce(substring(detail, 'member "(.*?)" has commits'), node_name), 'critical', detail, quorum._cause_hint('{history split}')
	FROM (SELECT 1, node_name, detail, causes FROM s UNION ALL SELECT 2, node_name, detail, causes FROM m WHERE reachable AND NOT is_self) d(place)
	WHERE 'history split' = ANY (causes) ORDER BY place LIMIT 1)
	UNION ALL
	(SELECT 1, 'zones', NULL, CASE WHEN 2 * count(*) >= voters THEN 'warning' ELSE 'ok' END,
		CASE WHEN 2 * count(*) >= voters THEN format('zone %s has %s of %s voting members: its loss stops writes', zone, count(*), voters)
			ELSE 'the loss of any one zone leaves a majority' END,
		'Spread the voting members over three zones or more. A witness will do for the third.'
	FROM v, m JOIN quorum._member_traits() USING (node_id) WHERE is_voter AND zone IS NOT NULL
	GROUP BY zone, voters ORDER BY count(*) DESC, zone LIMIT 1)
	UNION ALL
	SELECT 1, 'witnesses', NULL, 'warning', 'only one voting member has tables', 'A witness cannot take its place. Let another data member join.'
	FROM m JOIN quorum._member_traits() USING (node_id) WHERE is_voter
	HAVING count(*) FILTER (WHERE kind = 'data') = 1 AND count(*) > 1
	UNION ALL
	SELECT 2, 'contact', node_name,
		CASE WHEN is_out OR NOT reachable OR hangs THEN 'critical' WHEN missed_by IS NOT NULL OR detail IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN is_out THEN 'takes no part in the cluster'
			WHEN NOT reachable THEN 'not reached'
			WHEN hangs THEN 'its disk or Raft worker hangs'
			WHEN missed_by IS NOT NULL THEN 'not reached by ' || missed_by
			ELSE coalesce(detail, 'reached') END,
		CASE WHEN NOT is_out AND reachable AND hangs THEN quorum._cause_hint('{hang}')
			WHEN NOT is_out AND reachable AND missed_by IS NULL THEN coalesce(quorum._cause_hint(causes), 'See quorum.status on that member, and its server log.')
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		-- A new member lacks the whole log, so its lag is the age of the cluster, and no cause for alarm.
		CASE WHEN is_joining AND (is_behind OR lag_seconds > 10) THEN 'warning'
			WHEN is_behind OR lag_seconds > 60 AND copy_phase IS NULL THEN 'critical'
			WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN is_joining AND lag_seconds > 0 THEN format('it is joining, and has %s to apply', pg_size_pretty(lag_bytes))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END || CASE WHEN is_behind THEN '; takes no writes and does not lead (quorum.max_member_lag)' ELSE '' END,
		CASE WHEN stopped_index IS NOT NULL THEN 'See the check "apply".'
			WHEN copy_phase IS NOT NULL OR is_joining THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m JOIN quorum._member_traits() USING (node_id), quorum._is_behind(node_id) is_behind,
		LATERAL (SELECT NOT is_voter AND (kind <> 'read_only' OR applied_index = 0)) j(is_joining)
	WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' WHEN awaited IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN stopped_reason ^@ 'stopped at entry ' THEN stopped_reason
			WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason)
			ELSE coalesce('it applies nothing, and commits nothing, until ' || awaited, 'the log is being applied') END,
		CASE WHEN stopped_index IS NULL THEN 'That normally passes by itself. If it lasts, see quorum.status and quorum.join_progress there, and its server log.'
			WHEN causes && '{newer format, earlier format}' THEN quorum._cause_hint(causes)
			WHEN stopped_reason = 'this member is being rebuilt'
				OR node_id IN (SELECT node_id FROM quorum._known_repair WHERE method = 'rebuild' AND outcome = 'running') THEN
				'It is being rebuilt, and serves no clients until that is complete. See the check "repair".'
			WHEN 'disk full' = ANY (causes) THEN
				'Enlarge its volume, or drop or truncate tables. It then goes on by itself, and loses nothing.'
			WHEN 'sync failed' = ANY (causes) THEN
				'It cannot catch up, and does not serve. Remove the cause there if you can. Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
			ELSE 'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().' END
	FROM m LEFT JOIN (
		SELECT CASE WHEN 'syncing' = ANY (states) THEN 'its tables are copied'
			WHEN 'apply starting' = ANY (states) THEN 'its apply worker has started' END FROM s
	) own(awaited) ON is_self AND NOT is_out
	WHERE reachable
	UNION ALL
	-- Not critical, or any role's row lock could take the member out of a load balancer.
	SELECT 4, 'merges', node_name, 'warning', format('its merge of asynchronous tables has not moved for %s s', seconds),
		'Look there for a transaction that locks such a table or its rows: pg_blocking_pids() of the merge worker names it. Otherwise see its server log.'
	FROM m, quorum._merge_stall(node_id) seconds WHERE reachable AND seconds >= 10
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN 'its time is right, but its clock file cannot be used'
			WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		CASE WHEN clock_fenced AND abs(clock_offset) <= max_offset / 2 THEN
				'Check whether its disk is full or failing; its server log says what is wrong with pg_quorum/clock. After a crash this passes within seconds.'
			ELSE 'Check its time synchronisation (chronyc tracking, timedatectl).' END
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset', true)::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 5, 'clock', NULL, 'warning',
		format('the hybrid clock is %s s ahead of the time of day, and goes on by its counter', round(extract(epoch FROM lead))),
		'Wall clocks were set back. Commits go on, with timestamps from the future until the time of day has caught up.'
	FROM (SELECT quorum.hlc_physical(clock) - clock_timestamp() AS lead FROM quorum._clock_state() WHERE NOT fenced) c
	WHERE lead > 2 * current_setting('quorum.max_clock_offset', true)::interval + interval '2 s'
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Enlarge the volume, or drop or truncate tables, which works on full disks too. A member whose disk is full falls behind, and needs a larger volume if it cannot get as far as the DROP.'
	FROM m WHERE reachable AND disk_size > 0
	UNION ALL
	SELECT 7, 'certificates', node_name,
		CASE WHEN sends_clear_text OR certificate_expires < now() + interval '3 days' THEN
				CASE WHEN sends_clear_text THEN 'warning' ELSE 'critical' END
			WHEN certificate_expires < now() + interval '30 days' THEN 'warning' ELSE 'ok' END,
		CASE WHEN sends_clear_text THEN 'rows cross the network unencrypted'
			WHEN certificate_expires IS NULL THEN 'none needed: only this machine is reached'
			ELSE 'expires ' || to_char(certificate_expires, 'YYYY-MM-DD') END,
		CASE WHEN sends_clear_text THEN 'Set quorum.ssl to require on all members.'
			ELSE 'Replace the file and reload that server: pg_reload_conf().' END
	FROM m WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 7, 'certificates', node_name, 'warning', trouble,
		'Its present connections go on, but new ones or a restart can fail. Correct its certificate, key or CA file, and reload that server.'
	FROM m, quorum._certificate_trouble(node_id) trouble WHERE reachable AND trouble IS NOT NULL
	UNION ALL
	SELECT 7, 'privileges', s.node_name, 'warning',
		array_to_string((array_agg(privilege ORDER BY privilege ~ 'quorum[.]_', privilege))[:5], '; ') ||
			CASE WHEN count(*) > 5 THEN format('; and %s more', count(*) - 5) ELSE '' END,
		'That amounts to a superuser''s access on all members. REVOKE it; an administrator needs only membership in quorum_admin.'
	FROM s, (SELECT quorum._risky_privileges() UNION ALL SELECT unnest(risky_privileges) || place FROM quorum._surveyed) p(privilege)
	GROUP BY s.node_name
	UNION ALL
	SELECT 8, 'versions', NULL,
		CASE WHEN count(DISTINCT version) > 1 OR count(DISTINCT server_version / 10000) > 1 OR min(version) <> min(cluster) THEN 'warning' ELSE 'ok' END,
		string_agg(DISTINCT 'pg_quorum ' || version, ', ') || '; ' ||
			string_agg(DISTINCT 'PostgreSQL ' || coalesce((server_version / 10000)::text, 'not known'), ', ') ||
			CASE WHEN bool_or(version <> cluster) THEN '; the cluster''s version is ' || min(cluster) ELSE '' END,
		'Finish the upgrade: what is new can be used when all members have it.'
	FROM m, quorum.cluster_version() cluster WHERE reachable AND version IS NOT NULL HAVING count(*) > 0
	UNION ALL
	SELECT 8, 'versions', node_name, 'critical',
		format('runs pg_quorum %s, but the cluster''s version is %s; the other members ignore it', version, cluster),
		format('Install pg_quorum %s or later there, and restart it.', cluster)
	FROM m, quorum.cluster_version() cluster WHERE quorum._version_number(version) < quorum._version_number(cluster)
	UNION ALL
	SELECT 8, 'versions', s.node_name, 'critical',
		format('the library of version %s cannot run the extension of version %s', library, catalog),
		'Install the version that the extension has, and restart the server.'
	FROM s, current_setting('quorum.version', true) library, quorum._catalog_version() catalog
	WHERE library IS NOT NULL AND (quorum._version_number(catalog) BETWEEN '{1,0}' AND quorum._version_number(library)) IS NOT TRUE
	UNION ALL
	SELECT 9, 'differences', m.node_name,
		CASE WHEN count(d) > 0 THEN 'critical' ELSE 'ok' END,
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(rel || place, ', ' ORDER BY place, rel)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.' ||
			CASE WHEN bool_or(place <> '') THEN ' Both work in the database of the table.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_largeobject') THEN ' For large objects, quorum.resync_large_objects() does.' ELSE '' END ||
			CASE WHEN bool_or(rel = 'pg_matviews')
				THEN ' For the views that quorum.verify() names, run REFRESH MATERIALIZED VIEW, and then verify again.' ELSE '' END
	FROM m LEFT JOIN quorum._all_differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
	UNION ALL
	SELECT 9, * FROM quorum._comparison_health
	UNION ALL
	SELECT 9, * FROM quorum._repair_health
	UNION ALL
	SELECT 9, 'copies', node_name, 'warning', 'it has copied tables that differ on some member, and these are not compared yet',
		'It compares them by itself, once a member that is not marked in quorum.differences answers.'
	FROM s WHERE EXISTS (TABLE quorum._unverified) OR EXISTS (SELECT FROM quorum._surveyed WHERE has_unverified)
	UNION ALL
	SELECT 9, 'schema', node_name, 'critical',
		array_to_string((array_agg(object || ' ' || problem || place ORDER BY place, object))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		CASE WHEN bool_and(object ^@ 'version of ') THEN
			'Give all members the same version of the C library or ICU; then REINDEX and REFRESH VERSION where it has changed.'
			ELSE 'quorum.verify() lists all. The member heals itself, unless the check "repair" says why it cannot; quorum.rebuild() on that member repairs it at once.' END
	FROM m JOIN quorum._all_schema_differences USING (node_id) WHERE problem <> 'is invalid'
	GROUP BY node_name
	UNION ALL
	-- Not critical, or any role's function could take the member out of a load balancer.
	SELECT 9, 'indexes', node_name, 'warning',
		'it commits no new values for invalid indexes: ' || array_to_string((array_agg(index_name ORDER BY index_name))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		'Its server log says why. Correct the function or the rows, or raise quorum.max_evaluation_time; then run REINDEX INDEX on that member. '
			'If a failed concurrent build has left the index behind, drop it.'
	FROM (
		SELECT node_name, index_name FROM m, quorum._unenforced_index WHERE is_self
		UNION ALL
		SELECT node_name, unnest(unenforced_indexes) || place FROM m, quorum._surveyed WHERE is_self
		UNION ALL
		SELECT node_name, substring(object, '^index (.*)') || place FROM m JOIN quorum._all_schema_differences USING (node_id)
		WHERE problem = 'is invalid' AND NOT is_self
	) i GROUP BY node_name
	UNION ALL
	SELECT 9, 'index jobs', node_name, 'warning', format('its index job for %s keeps failing', relation),
		'Column last_error of quorum.index_job on that member says why. Remove the cause, or drop the index; the job is repeated by itself.'
	FROM m, quorum._failing_job(node_id) relation WHERE reachable AND relation IS NOT NULL
	UNION ALL
	SELECT 9, 'trials', node_name, 'warning', 'its schema statements are not tried on every member: ' || failure,
		'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there, and quorum.ssl and quorum.copy_conninfo on this one.'
	FROM m, quorum._sql_failure(node_id) failure WHERE reachable AND failure IS NOT NULL
	UNION ALL
	SELECT 9, * FROM quorum._drift_health
	UNION ALL
	SELECT 10, 'subscription', s.node_name, 'warning', format('subscription %I is enabled, but its workers fail', u.subname), 'The server log says why.'
	FROM s, pg_subscription u JOIN pg_stat_subscription_stats e ON e.subid = u.oid
	WHERE subenabled AND EXISTS (SELECT FROM pg_subscription_rel r WHERE srsubid = u.oid AND
		CASE WHEN srsubstate = 'r' THEN apply_error_count ELSE apply_error_count + sync_error_count END > 0 AND
		NOT EXISTS (SELECT FROM pg_stat_subscription w WHERE w.subid = u.oid AND w.pid IS NOT NULL AND (srsubstate = 'r' OR w.relid IS NOT NULL)))
	UNION ALL
	SELECT 10, 'prepared', NULL, 'warning',
		format('%s prepared for more than %s; the oldest is "%s" of role %I, since %s', count(*), current_setting('quorum.prepared_warning_age', true),
			(array_agg(gid COLLATE "default" ORDER BY entry))[1], (array_agg(owner ORDER BY entry))[1], date_trunc('second', min(prepared))),
		'They hold their locks, and keep VACUUM from removing rows. If their transaction manager is gone, use COMMIT PREPARED or ROLLBACK PREPARED on any member.'
	FROM quorum._prepared WHERE prepared < clock_timestamp() - current_setting('quorum.prepared_warning_age', true)::interval HAVING count(*) > 0
	UNION ALL
	SELECT 10, 'prepared', node_name, 'warning', format('its pg_prepared_xacts lacks %s of the cluster''s prepared transactions', failed),
		'Its server log says why. Most likely its max_prepared_transactions is too low: raise that, and restart it.'
	FROM m, quorum._failed_prepares(node_id) failed WHERE reachable AND failed > 0
	UNION ALL
	SELECT 10, 'registers', node_name, 'warning', 'since its start or join, it has not compared its registers with those of all voting members',
		'That takes seconds, if all are running and it can log in to their SQL ports. Otherwise see its server log.'
	FROM m WHERE reachable AND quorum._registers_unchecked(node_id) AND EXISTS (TABLE quorum.register_config)
	UNION ALL
	SELECT 10, * FROM quorum._maintenance_health
	UNION ALL
	SELECT 10, 'workers', node_name, 'warning', format('background jobs%s have lacked a worker slot for %s s',
			(SELECT ' or the apply workers of its databases' FROM quorum._further_databases() LIMIT 1), seconds),
		'Raise max_worker_processes there, and restart it; quorum.check_database() says how many are needed.'
	FROM m, quorum._worker_shortage(node_id) seconds WHERE reachable AND seconds >= 5
	UNION ALL
	SELECT 11, 'archive', node_name, 'warning', 'its WAL is not archived: it began as a copy of a member, and has that one''s archive_command',
		'Give it an archive of its own, by another archive_command or archive_library, and restart it.'
	FROM m WHERE reachable AND quorum._lacks_archive(node_id)
	UNION ALL
	SELECT 11, 'feeds', s.node_name, 'warning', format('slot %s of a feed keeps %s of WAL', slot_name::text COLLATE "default", pg_size_pretty(bytes)),
		'Its consumer does not confirm: see quorum.feeds. Start the consumer, or use quorum.drop_feed().'
	FROM s, quorum._usable_feed_slot, LATERAL (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() - restart_lsn END) r(bytes)
	WHERE bytes > pg_size_bytes(current_setting('max_wal_size'))
	UNION ALL
	SELECT 11, 'slots', NULL, 'warning', format('members %s each have a replication slot "%s"', string_agg(node_name, ', ' ORDER BY node_name), slot),
		'Their positions are unrelated, so a consumer that moves between them loses changes without an error. Connect it to one member and drop the other slots, or use a feed.'
	FROM m, string_to_table(rtrim(quorum._slot_names(node_id)), ' ') slot GROUP BY slot HAVING count(*) > 1
	UNION ALL
	SELECT 11, * FROM quorum._watermark_health
	UNION ALL
	SELECT 11, 'restore', s.node_name, 'warning', 'the sagas, registers, fences and kinds of tables of a restored dump are not in effect',
		'Call quorum.finish_restore() on that member.'
	FROM s WHERE EXISTS (TABLE quorum._restored)
)
SELECT check_name, node_name, state, detail,
	CASE WHEN state <> 'ok' THEN hint END AS hint
FROM checks ORDER BY rank, node_name;
GRANT SELECT ON quorum.health TO PUBLIC;
COMMENT ON VIEW quorum.health IS 'one row a check: ok, warning or critical, and what to do';
COMMENT ON COLUMN quorum.health.check_name IS 'what was checked';
COMMENT ON COLUMN quorum.health.node_name IS 'the member concerned; NULL for the whole cluster';
COMMENT ON COLUMN quorum.health.state IS 'ok, warning or critical';
COMMENT ON COLUMN quorum.health.detail IS 'what was found';
COMMENT ON COLUMN quorum.health.hint IS 'what to do; NULL if the state is ok';

CREATE FUNCTION quorum._waits(OUT pid integer, OUT wait_event text, OUT waits_for text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_waits' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

CREATE FUNCTION quorum._apply_pid() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_apply_pid' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Writers of a table that a schema change has closed wait for the apply worker's table lock.
CREATE VIEW quorum.waits AS
SELECT w.pid, a.usename, a.application_name, w.wait_event, w.waits_for, a.xact_start, a.query
FROM (
	SELECT * FROM quorum._waits()
	UNION ALL
	SELECT l.pid, 'QuorumDdlLock', 'a schema change that has closed ' || l.relation::regclass || ' to writers'
	FROM pg_locks l
	WHERE NOT l.granted AND l.locktype = 'relation' AND EXISTS (
		SELECT FROM pg_locks h WHERE h.pid = quorum._apply_pid() AND h.granted AND h.mode = 'ExclusiveLock' AND h.locktype = 'relation' AND h.database = l.database AND h.relation = l.relation)
) w LEFT JOIN pg_stat_activity a USING (pid);
GRANT SELECT ON quorum.waits TO PUBLIC;
COMMENT ON VIEW quorum.waits IS 'sessions of this server that wait for the cluster, and for what';
COMMENT ON COLUMN quorum.waits.pid IS 'process of the session';
COMMENT ON COLUMN quorum.waits.usename IS 'its user';
COMMENT ON COLUMN quorum.waits.application_name IS 'its application';
COMMENT ON COLUMN quorum.waits.wait_event IS
	'name of the wait, such as QuorumMajority, QuorumCommitOrder, QuorumDdlLock or QuorumLock';
COMMENT ON COLUMN quorum.waits.waits_for IS 'the same in words';
COMMENT ON COLUMN quorum.waits.xact_start IS 'when its transaction began';
COMMENT ON COLUMN quorum.waits.query IS 'its statement';
-- The status page: one document, nothing from elsewhere. It asks /cluster once a second.
-- Names and texts get into it as text nodes only.
CREATE FUNCTION quorum._status_page() RETURNS text LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp AS $page$SELECT $html$<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>pg_quorum</title>
<style>
:root { color-scheme: light dark; --text: #1d2733; --dim: #6b7888; --line: #d6dde5; --card: #fff; --back: #f2f5f8;
	--ok: #2f9e66; --warning: #d98a00; --critical: #d33c3c; --leader: #2f6fb7 }
@media (prefers-color-scheme: dark) { :root { --text: #e5eaf0; --dim: #93a1b1; --line: #35414e; --card: #1c242d; --back: #12181e; --leader: #5b9ce0 } }
* { box-sizing: border-box }
body { margin: 0; padding: 20px; font: 14px/1.45 system-ui, "DejaVu Sans", sans-serif; color: var(--text); background: var(--back) }
header { display: flex; align-items: baseline; gap: 12px; margin-bottom: 16px; flex-wrap: wrap }
h1 { font-size: 20px; margin: 0 } h2 { font-size: 13px; margin: 0 0 8px; color: var(--dim); font-weight: 600 }
main { display: grid; grid-template-columns: minmax(380px, 1.2fr) 1fr; gap: 16px } @media (max-width: 800px) { main { display: block } section { margin-bottom: 16px } }
section { background: var(--card); border: 1px solid var(--line); border-radius: 10px; padding: 14px }
.wide { grid-column: 1 / -1 } .dim { color: var(--dim) }
.badge { padding: 2px 10px; border-radius: 10px; color: #fff; font-weight: 600 }
.ok { background: var(--ok) } .warning { background: var(--warning) } .critical { background: var(--critical) }
.numbers { display: grid; grid-template-columns: repeat(3, 1fr); gap: 10px } .numbers b { display: block; font-size: 22px; font-variant-numeric: tabular-nums }
svg { display: block; width: 100% } svg text { fill: var(--text); text-anchor: middle; font-size: 13px } svg .small { font-size: 11px; fill: var(--dim) }
.link { stroke: var(--ok); stroke-width: 2; stroke-dasharray: 4 6 } .busy { animation: flow .6s linear infinite } @keyframes flow { to { stroke-dashoffset: -10 } }
.link.gone { stroke: var(--critical); stroke-dasharray: 2 7; opacity: .6 }
table { border-collapse: collapse; width: 100% } td, th { text-align: left; padding: 5px 10px 5px 0; border-top: 1px solid var(--line); vertical-align: top } th { color: var(--dim); font-weight: 600; border: 0 }
td.n { font-variant-numeric: tabular-nums } progress { width: 100% }
</style>
<header><h1>pg_quorum</h1><span id="state" class="badge">...</span><span id="summary" class="dim"></span></header>
<main>
<section><h2>Members</h2><svg id="ring" viewBox="0 0 460 310"></svg></section>
<section><h2>Now</h2><div class="numbers" id="numbers"></div>
<h2 style="margin-top:16px">Transactions a second, two minutes</h2><svg id="chart" viewBox="0 0 400 110" preserveAspectRatio="none" height="150"></svg>
<div id="joins"></div></section>
<section class="wide"><table id="members"></table></section>
<section class="wide"><h2>Checks</h2><table id="health"></table></section>
</main>
<script>
'use strict';
const $ = id => document.getElementById(id), past = [], rates = [];
function put(parent, name, attributes, text) {
	const svg = parent.closest('svg') || name === 'svg';
	const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
	for (const a in attributes) e.setAttribute(a, attributes[a]);
	if (text !== undefined) e.textContent = text;
	return parent.appendChild(e);
}
const bytes = n => { const u = ['B', 'kB', 'MB', 'GB', 'TB']; let i = 0; while (n >= 1024 && i < 4) { n /= 1024; i++ } return (i && n < 10 ? n.toFixed(1) : Math.round(n)) + ' ' + u[i] };
// a second's worth, over the last three or so: members report once a second, each at its own time
function rate(what, member) {
	const now = past[past.length - 1], then = past[Math.max(0, past.length - 4)];
	if (now === then) return 0;
	let sum = 0;
	for (const m of now.c.members) {
		const old = then.c.members.find(o => o.node_id === m.node_id);
		if (old && (!member || member === m.node_name)) sum += Math.max(0, (m[what] || 0) - (old[what] || 0));
	}
	return sum / (now.t - then.t) * 1000;
}
const writes = (c, m) => m.node_name === c.writer ? ', writer' : '';
function stateOf(c, m) {
	const own = c.health.filter(h => h.node_name === m.node_name);
	return ['critical', 'warning'].find(s => own.some(h => h.state === s)) || 'ok';
}
function drawRing(c, busy) {
	const ring = $('ring'), n = c.members.length, at = {};
	ring.replaceChildren();
	const first = Math.max(0, c.members.findIndex(m => m.role === 'leader'));
	c.members.forEach((m, i) => {
		const angle = ((i - first) / n) * 2 * Math.PI - Math.PI / 2;
		at[m.node_name] = n === 1 ? [230, 130] : [230 + 150 * Math.cos(angle), (n === 3 ? 175 : 140) + (n === 3 ? 130 : 100) * Math.sin(angle)];
	});
	const leader = c.members.find(m => m.role === 'leader');
	for (const m of c.members) if (leader && m !== leader) {
		const [x1, y1] = at[leader.node_name], [x2, y2] = at[m.node_name];
		put(ring, 'line', {x1, y1, x2, y2, class: 'link' + (m.reachable ? busy ? ' busy' : '' : ' gone')});
	}
	for (const m of c.members) {
		const [x, y] = at[m.node_name], leads = m === leader, state = stateOf(c, m);
		put(ring, 'circle', {cx: x, cy: y, r: 34, fill: leads ? 'var(--leader)' : 'var(--card)', stroke: 'var(--' + state + ')', 'stroke-width': 4, opacity: m.reachable ? 1 : .55});
		put(ring, 'text', {x, y: y + 3, style: 'font-weight:600' + (leads ? ';fill:#fff' : '')}, m.node_name.slice(0, 9));
		if (m.reachable) put(ring, 'text', {x, y: y + 17, class: 'small', style: leads ? 'fill:#fff' : ''}, Math.round(rate('commits', m.node_name)) + '/s');
		put(ring, 'text', {x, y: y + 50, class: 'small'}, !m.reachable ? 'not reached' : m.stopped_reason ? 'stopped' :
			m.copy_phase ? 'joining' : (m.kind === 'data' || m.role === 'leader' ? m.role : m.kind) + writes(c, m) + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
	}
}
function drawChart() {
	const chart = $('chart'), top = Math.max(10, ...rates);
	chart.replaceChildren();
	const points = rates.map((r, i) => (400 - (rates.length - 1 - i) * 400 / 119) + ',' + (105 - 95 * r / top));
	if (points.length > 1) {
		put(chart, 'polygon', {points: points[0].split(',')[0] + ',105 ' + points.join(' ') + ' 400,105', fill: 'var(--leader)', opacity: .2});
		put(chart, 'polyline', {points: points.join(' '), fill: 'none', stroke: 'var(--leader)', 'stroke-width': 2});
	}
}
function table(id, head, rows) {
	const t = $(id), tr = put(t, 'tr');
	t.replaceChildren(tr);
	for (const h of head) put(tr, 'th', {}, h);
	for (const row of rows) {
		const line = put(t, 'tr');
		for (const cell of row) {
			const td = put(line, 'td', {class: 'n'});
			if (['ok', 'warning', 'critical'].includes(cell)) put(td, 'span', {class: 'badge ' + cell}, cell);
			else td.textContent = cell === null || cell === undefined ? '' : cell;
		}
	}
}
function draw(c) {
	const worst = ['critical', 'warning'].find(s => c.health.some(h => h.state === s)) || 'ok';
	const tps = rate('commits'), conflicts = rate('conflicts'), waits = Object.values(c.waits).reduce((a, b) => a + b, 0);
	$('state').textContent = worst; $('state').className = 'badge ' + worst;
	$('summary').textContent = (c.writers !== 'one' ? '' : c.writer ? c.writer + ' writes, ' : 'no writer, ') + (c.leader ? c.leader + ' leads in term ' + c.term : 'no leader') + ', entry ' + c.commit_index + ', as seen from ' + c.node_name;
	rates.push(tps); if (rates.length > 120) rates.shift();
	drawRing(c, tps > 0); drawChart();
	$('numbers').replaceChildren();
	for (const [value, name] of [[Math.round(tps), 'transactions/s'], [conflicts.toFixed(conflicts && conflicts < 10 ? 1 : 0), 'conflicts/s'],
		[Math.max(0, ...c.members.filter(m => m.reachable).map(m => m.lag_seconds || 0)).toFixed(1) + ' s', 'largest lag'],
		[c.locks_held, 'locks held'], [c.locks_waiting, 'locks waited for'], [waits, 'sessions waiting here']]) {
		const d = put($('numbers'), 'div', {class: 'dim'}); const b = put(d, 'b', {style: 'color:var(--text)'}, value); d.append(name);
	}
	$('joins').replaceChildren();
	for (const m of c.members.filter(m => m.copy_phase)) {
		put($('joins'), 'p', {}, m.node_name + ' gets its tables (' + m.copy_phase + '): ' + bytes(m.copied_bytes) + ' of ' + bytes(m.copy_total));
		put($('joins'), 'progress', {max: Math.max(m.copy_total, 1), value: Math.min(m.copied_bytes, m.copy_total)});
	}
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, (m.reachable ? m.role + writes(c, m) : 'not reached') + (m.kind === 'data' ? '' : ' (' + m.kind + ')'), m.address, m.applied_index,
		m.lag_seconds === null ? '' : m.lag_seconds.toFixed(1) + ' s, ' + bytes(m.lag_bytes), m.disk_size ? bytes(m.disk_free) : '', m.version, m.reachable ? stateOf(c, m) : 'critical']));
	const bad = c.health.filter(h => h.state !== 'ok');
	table('health', ['Check', 'Member', 'State', 'Detail', 'What to do'], bad.length ? bad.map(h => [h.check_name, h.node_name, h.state, h.detail, h.hint]) : [[c.health.length + ' checks', '', 'ok', '', '']]);
}
async function look() {
	try {
		const c = await (await fetch('cluster', {signal: AbortSignal.timeout(5000)})).json();
		past.push({t: Date.now(), c}); if (past.length > 4) past.shift();
		draw(c);
	} catch (e) {
		$('state').textContent = 'this member does not answer'; $('state').className = 'badge critical';
	}
	setTimeout(look, 1000);
}
look();
</script>
</html>
$html$$page$;
-- What quorum.http_address serves (src/features/monitor/http.c)

-- For how long flow control has paused the sessions of this server.
CREATE FUNCTION quorum._flow_wait_us() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_flow_wait_us' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- How many pages this server has requested in advance for applying (src/apply/prefetch.c).
CREATE FUNCTION quorum._prefetched_pages() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_prefetched_pages' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
-- Prometheus refuses a series that is repeated, and a check of quorum.health can have several rows for one member.
SELECT 'pg_quorum_' || name AS name, type, help, labels, max(value::float8) AS value
FROM (SELECT *, row_number() OVER () AS n FROM (
	SELECT 'has_quorum', 'gauge', '1 while this member reaches a majority', NULL, has_quorum::int FROM s
	UNION ALL SELECT 'is_leader', 'gauge', '1 while this member leads the cluster', NULL, (role = 'leader')::int FROM s
	UNION ALL SELECT 'is_writer', 'gauge', '1 while this member takes writes', NULL, quorum.is_writer()::int
	UNION ALL SELECT 'one_writer', 'gauge', '1 if the cluster appoints one writer, 0 if all members write', NULL, (quorum._writers() = 'one')::int
	UNION ALL SELECT 'term', 'gauge', 'Raft term; it grows with each election', NULL, term FROM s
	UNION ALL SELECT 'commit_index', 'gauge', 'newest entry of the log that is committed', NULL, commit_index FROM s
	UNION ALL SELECT 'applied_index', 'gauge', 'newest entry of the log that is applied on this member', NULL, applied_index FROM s
	UNION ALL SELECT 'commits_total', 'counter', 'replicated transactions committed by sessions of this member', NULL, commits FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', 'transactions refused with 40001, by cause', 'cause="certification"', refused FROM r
	UNION ALL SELECT 'conflicts_total', 'counter', NULL, 'cause="apply"', aborted_for_apply FROM r
	UNION ALL SELECT 'unavailable_total', 'counter', 'transactions that failed for want of a majority', NULL, unavailable FROM r
	UNION ALL SELECT 'status_unknown_total', 'counter', 'transactions that ended with 40003', NULL, unknown FROM r
	UNION ALL SELECT 'proposed_bytes_total', 'counter', 'write sets of sessions of this member', NULL, proposed_bytes FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', 'time that COMMIT waited, by what for', 'wait="majority"', verdict_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="commit order"', commit_order_wait_us / 1e6 FROM r
	UNION ALL SELECT 'commit_wait_seconds_total', 'counter', NULL, 'wait="flow control"', quorum._flow_wait_us() / 1e6
	UNION ALL SELECT 'applied_entries_total', 'counter', 'entries that the apply worker has applied', NULL, applied_entries FROM r
	UNION ALL SELECT 'applied_rows_total', 'counter', 'rows that the apply worker has written', NULL, applied_rows FROM r
	UNION ALL SELECT 'applied_bytes_total', 'counter', 'bytes of entries that the apply worker has applied', NULL, applied_bytes FROM r
	UNION ALL SELECT 'apply_busy_seconds_total', 'counter', 'time that the apply worker has worked', NULL, apply_busy_us / 1e6 FROM r
	UNION ALL SELECT 'prefetched_pages_total', 'counter', 'pages that were requested from the disk before applying needed them', NULL, quorum._prefetched_pages()
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster', NULL, count(*) FROM quorum.waits
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_repairs', 'gauge', 'repairs of a member in quorum.repairs; each is evidence of a fault', label,
		(SELECT count(*) FROM quorum._repair r WHERE r.node_name = m.node_name) FROM m
	UNION ALL SELECT 'member_repairing', 'gauge', '1 while a member is being repaired or rebuilt', label,
		EXISTS (SELECT FROM quorum._repair r WHERE r.node_name = m.node_name AND outcome = 'running')::int FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)) x
WHERE value IS NOT NULL
GROUP BY x.name, type, help, labels ORDER BY min(n);
GRANT SELECT ON quorum.metrics TO PUBLIC;
COMMENT ON VIEW quorum.metrics IS 'what /metrics of quorum.http_address serves';
COMMENT ON COLUMN quorum.metrics.name IS 'name of the metric';
COMMENT ON COLUMN quorum.metrics.type IS 'gauge or counter';
COMMENT ON COLUMN quorum.metrics.help IS 'its description, in the first row of each metric';
COMMENT ON COLUMN quorum.metrics.labels IS 'labels, in the syntax of Prometheus';
COMMENT ON COLUMN quorum.metrics.value IS 'the value';

-- For the status page, and pg_quorum -o json
CREATE FUNCTION quorum._cluster() RETURNS jsonb LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT to_jsonb(s) || jsonb_build_object(
		'members', (SELECT coalesce(jsonb_agg(to_jsonb(m) || coalesce(to_jsonb(r), '{}') ORDER BY m.node_name), '[]')
			FROM quorum.members m LEFT JOIN quorum._reports() r ON r.node_id = m.node_id),
		'health', (SELECT jsonb_agg(h) FROM quorum.health h),
		'locks_held', (SELECT count(*) FROM quorum._locks() l WHERE l.granted),
		'locks_waiting', (SELECT count(*) FROM quorum._locks() l WHERE NOT l.granted),
		'waits', (SELECT coalesce(jsonb_object_agg(wait_event, n), '{}') FROM (SELECT wait_event, count(*) AS n FROM quorum.waits GROUP BY 1) w))
	FROM quorum.status s
$$;

CREATE FUNCTION quorum._http(path text, OUT status integer, OUT type text, OUT body text)
RETURNS SETOF record LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp AS $$
	SELECT 200, 'text/html; charset=utf-8', quorum._status_page() WHERE path = '/'
	UNION ALL
	SELECT 200, 'application/json', quorum._cluster()::text WHERE path = '/cluster'
	UNION ALL
	-- of this member and the cluster; other members' troubles are theirs
	SELECT CASE WHEN bool_or(state = 'critical' AND coalesce(node_name = current_setting('quorum.node_name', true), true)) THEN 503 ELSE 200 END,
		'application/json', jsonb_agg(h)::text
	FROM quorum.health h WHERE path = '/health' HAVING count(*) > 0
	UNION ALL
	SELECT 200, 'text/plain; version=0.0.4; charset=utf-8', string_agg(concat(
			CASE WHEN help IS NOT NULL AND first THEN format(E'# HELP %s %s\n# TYPE %s %s\n', name, help, name, type) END,
			name, '{' || labels || '}', ' ', value, E'\n'), '' ORDER BY n)
	FROM (SELECT *, n = min(n) OVER (PARTITION BY name) AS first
		FROM (SELECT *, row_number() OVER () AS n FROM quorum.metrics WHERE path = '/metrics') x) x
	HAVING count(*) > 0
$$;
-- Taking and storing the survey of a further database (surveys.c). quorum._surveyed shows the results.

-- In a further database: what the tables say that src/node/database_news.c watches.
CREATE FUNCTION quorum._survey_work() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	marks jsonb;
	schema_differences jsonb;
	is_damaged boolean := false;
	index_jobs bigint := (SELECT count(*) FROM quorum.index_job);
	index_owners oid[];
	missing_index text;
	failing_job text;
	maintenance_jobs bigint := (SELECT count(*) FROM quorum._maintenance_job);
	maintenance_owners oid[];
	maintenance_runs boolean;
	maintenance_trouble text;
	incomparable text[];
BEGIN
	-- A new process has no plans, and planning is most of the cost. So we look first whether there is anything.
	IF EXISTS (TABLE quorum.difference) OR EXISTS (TABLE quorum._schema_difference) OR EXISTS (TABLE quorum._result_mark) THEN
		marks := (SELECT jsonb_agg(d ORDER BY node_id, rel) FROM (SELECT node_id, rel::text FROM quorum.differences) d);
		schema_differences := (SELECT jsonb_agg(d ORDER BY d) FROM quorum._schema_difference d);
		is_damaged := EXISTS (SELECT FROM quorum._local_findings('', '', ''));
	END IF;
	IF index_jobs > 0 THEN
		index_owners := ARRAY(SELECT DISTINCT owner FROM quorum._startable_index_jobs() ORDER BY 1);
		failing_job := (SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE attempts >= 3 ORDER BY job_id LIMIT 1);
	END IF;
	IF maintenance_jobs > 0 THEN
		maintenance_owners := ARRAY(SELECT oid FROM pg_roles WHERE rolname IN (SELECT quorum._maintenance_owners()) ORDER BY 1);
		maintenance_runs := EXISTS (SELECT FROM quorum._maintenance_state WHERE pid IS NOT NULL AND is_running);
		maintenance_trouble := quorum._maintenance_trouble(
			extract(epoch FROM current_setting('quorum.maintenance_warning_age')::interval)::integer);
	END IF;
	IF index_jobs + maintenance_jobs > 0 THEN
		missing_index := quorum._missing_index();
	END IF;
	IF EXISTS (SELECT FROM quorum._comparison WHERE failures >= 10) THEN
		incomparable := ARRAY(SELECT relid::regclass::text FROM quorum._comparison JOIN quorum._comparable USING (table_id)
			WHERE failures >= 10 ORDER BY table_id LIMIT 10);
	END IF;
	RETURN jsonb_build_object('marks', marks, 'schema_differences', schema_differences, 'is_damaged', is_damaged,
		'comparison_round', (SELECT requested_at FROM quorum._comparison WHERE table_id = 0), 'incomparable_tables', incomparable,
		'comparison_is_due', EXISTS (SELECT FROM quorum._comparison JOIN quorum._comparable USING (table_id) WHERE is_requested OR relation IS NOT NULL),
		'has_unverified', EXISTS (TABLE quorum._unverified), 'has_staged_rows', EXISTS (TABLE quorum.staged_rows),
		'index_jobs', index_jobs, 'index_owners', index_owners, 'missing_index', missing_index, 'failing_job', failing_job,
		'has_requests', EXISTS (TABLE quorum._maintenance_request), 'maintenance_jobs', maintenance_jobs,
		'maintenance_owners', maintenance_owners, 'maintenance_runs', maintenance_runs, 'maintenance_trouble', maintenance_trouble);
END
$$;

-- In a further database: what the catalogs say, and what changes only slowly.
CREATE FUNCTION quorum._survey_catalog() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unenforced text[];
	inventory jsonb;
BEGIN
	IF EXISTS (SELECT FROM pg_index WHERE NOT indisvalid) THEN
		unenforced := (SELECT array_agg(index_name ORDER BY index_name) FROM quorum._unenforced_index);
	END IF;
	inventory := (SELECT jsonb_agg(i ORDER BY check_name, name) FROM quorum._versions_inventory() i);
	RETURN jsonb_build_object('unenforced_indexes', unenforced, 'inventory', inventory,
		'risky_privileges', ARRAY(SELECT quorum._risky_privileges() ORDER BY 1),
		'needs_trimming',
			(SELECT max(committed) - min(committed) > interval '20 min' FROM quorum._commit_time) OR
			(SELECT sum(length(statements)) FROM quorum._schema_log) > pg_size_bytes(current_setting('quorum.max_schema_log_size')))
		|| (SELECT jsonb_build_object(
			'has_unlogged', bool_or(relpersistence = 'u' AND relnamespace <> 'quorum'::regnamespace),
			'tablespaces', array_agg(DISTINCT reltablespace) FILTER (WHERE relfilenode <> 0 AND relpersistence <> 't'))
		FROM pg_class);
END
$$;

-- At home: adds new facts to a database's row, or notes that its surveys fail. Writes nothing unless
-- something has changed, and returns whether it has. The counter is 0 if the catalogs were not read.
CREATE FUNCTION quorum._note_survey(number oid, new_facts jsonb, counter bigint, is_failure boolean) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	former quorum._survey := (SELECT s FROM quorum._survey s WHERE database = number);
	survey quorum._survey := (number, coalesce(former.facts, '{}') || new_facts, coalesce(nullif(counter, 0), former.catalog_news), is_failure);
BEGIN
	IF survey IS NOT DISTINCT FROM former THEN
		RETURN false;
	END IF;
	DELETE FROM quorum._survey WHERE database = number;
	INSERT INTO quorum._survey SELECT survey.*;
	RETURN true;
END
$$;
-- Names of earlier releases (doc/reference/old-names.md). Those of settings are in old_settings.c.

--
-- Renamed functions and arguments
--

CREATE FUNCTION quorum.outcome(token text) RETURNS text LANGUAGE sql VOLATILE STRICT
RETURN replace(quorum.xact_status(token), 'in progress', 'in_progress');
COMMENT ON FUNCTION quorum.outcome(text) IS 'old name; use quorum.xact_status';

CREATE FUNCTION quorum.transaction_token() RETURNS text LANGUAGE sql VOLATILE
RETURN coalesce(quorum.current_xact_id_if_assigned(), quorum.last_xact_id());
COMMENT ON FUNCTION quorum.transaction_token() IS 'old name; use quorum.current_xact_id or quorum.last_xact_id';

-- The second argument has no name, or "replace => true" would match both functions.
-- The body is a string: pg_upgrade cannot restore a parsed one that uses such an argument.
CREATE FUNCTION quorum.join_cluster(address text, boolean) RETURNS void
LANGUAGE sql VOLATILE STRICT SET search_path = pg_catalog, pg_temp
AS 'SELECT quorum.join_cluster($1, NULL, $2)';
COMMENT ON FUNCTION quorum.join_cluster(text, boolean) IS 'old form; use quorum.join_cluster(address, token, replace)';

-- Functions cannot differ in the names of their arguments alone, so these take other string
-- types. Any call that also matches today's function goes there, since text is preferred.
CREATE FUNCTION quorum.resync_table(rel regclass, "from" varchar, member varchar DEFAULT NULL) RETURNS void
LANGUAGE sql VOLATILE
RETURN quorum.resync_table(rel, source => "from", target => member);
COMMENT ON FUNCTION quorum.resync_table(regclass, varchar, varchar) IS
	'old argument names; use quorum.resync_table(rel, source, target)';

-- No caller has a value of this type, so a second argument without a name is never taken for it.
CREATE DOMAIN quorum._member_name AS text;
CREATE FUNCTION quorum.resync_table(rel regclass, member quorum._member_name) RETURNS void LANGUAGE sql VOLATILE
RETURN quorum.resync_table(rel, target => member);
COMMENT ON FUNCTION quorum.resync_table(regclass, quorum._member_name) IS
	'old argument name; use quorum.resync_table(rel, source, target)';

REVOKE ALL ON FUNCTION quorum.join_cluster(text, boolean), quorum.resync_table(regclass, varchar, varchar),
	quorum.resync_table(regclass, quorum._member_name) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, boolean), quorum.resync_table(regclass, varchar, varchar),
	quorum.resync_table(regclass, quorum._member_name) TO quorum_admin;

--
-- Latches: counters that are changed by entries of their own, which never conflict
--

CREATE TABLE quorum.latch (
	name text COLLATE "C" PRIMARY KEY,
	initial bigint NOT NULL,
	remaining bigint NOT NULL,
	created_by text COLLATE "C" NOT NULL,	-- identifies the call that made it
	created_at timestamptz NOT NULL,
	role name								-- whose quota it uses
);
REVOKE ALL ON quorum.latch FROM PUBLIC;
COMMENT ON TABLE quorum.latch IS 'old feature; use a counter in a replicated table';
INSERT INTO quorum._added_table VALUES ('quorum.latch', '1.1');

CREATE VIEW quorum.latches AS SELECT name, initial, remaining, created_at FROM quorum.latch;
GRANT SELECT ON quorum.latches TO PUBLIC;
COMMENT ON VIEW quorum.latches IS 'old feature; use a counter in a replicated table';
COMMENT ON COLUMN quorum.latches.name IS 'name of the latch';
COMMENT ON COLUMN quorum.latches.initial IS 'its count when it was created';
COMMENT ON COLUMN quorum.latches.remaining IS 'what is left to count down';
COMMENT ON COLUMN quorum.latches.created_at IS 'when it was created';

-- Run by the apply worker of each member, so it must not fail whatever the latch's state.
CREATE FUNCTION quorum._latch_change(action text, name text, n bigint, call_id text, at timestamptz,
	creator name DEFAULT NULL, quota bigint DEFAULT NULL, role_quota bigint DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._latch_change is part of the log and cannot be called';
	END IF;
	CASE action
		WHEN 'create' THEN
			INSERT INTO quorum.latch SELECT $2, n, n, call_id, at, creator FROM quorum.latch l
			HAVING (count(*) >= quota OR count(*) FILTER (WHERE l.role = creator) >= role_quota) IS NOT TRUE ON CONFLICT DO NOTHING;
		WHEN 'count' THEN
			UPDATE quorum.latch l SET remaining = greatest(l.remaining - n, 0) WHERE l.name = $2;
		WHEN 'drop' THEN
			DELETE FROM quorum.latch l WHERE l.name = $2;
	END CASE;
END
$$;

-- Waits until later statements see the cluster's latches. A standby answers with what it has.
CREATE FUNCTION quorum._latch_catch_up() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET quorum.read_consistency = strong AS $$
BEGIN
	IF current_setting('transaction_isolation') IN ('read committed', 'read uncommitted') AND NOT pg_is_in_recovery() THEN
		PERFORM FROM pg_extension;
	END IF;
END
$$;

CREATE FUNCTION quorum._latch_remaining(name text) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	remaining bigint := (SELECT l.remaining FROM quorum.latches l WHERE l.name = $1);
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a latch must not be null';
	ELSIF remaining IS NULL THEN
		RAISE undefined_object USING MESSAGE = format('latch "%s" does not exist', name),
			HINT = 'Create it with quorum.latch_create.';
	END IF;
	RETURN remaining;
END
$$;

-- Makes one change, and returns the latch as it is afterwards, with whether this call made it.
CREATE FUNCTION quorum._latch_submit(action text, name text, n bigint, OUT remaining bigint, OUT created boolean)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	call_id text := gen_random_uuid();
	quota bigint := nullif(current_setting('quorum.max_locks'), '0');
	role_quota bigint := nullif(current_setting('quorum.max_locks_per_role'), '0');
	creator name := coalesce(nullif(current_setting('role'), 'none'), session_user);
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a latch must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a latch must have 1 to 1024 bytes';
	ELSIF n IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'count must not be null';
	ELSIF n < 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'count must be at least 1';
	END IF;
	PERFORM quorum.require_version('1.1', 'a latch');
	IF action <> 'create' THEN
		PERFORM quorum._latch_catch_up();
		PERFORM quorum._latch_remaining(name);
	END IF;
	PERFORM quorum._submit_statement(format('SELECT quorum._latch_change(%L, %L, %s, %L, %L, %L, %L, %L)',
		action, name, n, call_id, (to_json(clock_timestamp() AT TIME ZONE 'UTC') #>> '{}') || 'Z',	-- readable whatever DateStyle and TimeZone are
		creator, quota, role_quota));
	BEGIN
		SELECT l.remaining, l.created_by = call_id INTO remaining, created FROM quorum.latch l WHERE l.name = $2;
	EXCEPTION WHEN OTHERS OR query_canceled THEN
		RAISE statement_completion_unknown USING DETAIL = SQLERRM, HINT = 'Do not repeat it.',
			MESSAGE = format('the request for latch "%s" took effect, but its result is unknown', name);
	END;
	-- Under an older snapshot the latch may merely be invisible.
	IF action = 'create' AND remaining IS NULL AND (SELECT count(*) >= quota OR count(*) FILTER (WHERE l.role = creator) >= role_quota FROM quorum.latch l) THEN
		RAISE configuration_limit_exceeded USING MESSAGE = 'too many latches', HINT = 'Drop some with quorum.latch_drop.',
			DETAIL = format('quorum.max_locks allows %s, and quorum.max_locks_per_role %s.', coalesce(quota, 0), coalesce(role_quota, 0));
	END IF;
END
$$;

-- False if there is one of that name already.
CREATE FUNCTION quorum.latch_create(name text, count bigint) RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT created IS TRUE FROM quorum._latch_submit('create', name, count)
$$;
COMMENT ON FUNCTION quorum.latch_create(text, bigint) IS 'old feature; use INSERT of a counter into a replicated table';

-- Returns what remains. Takes effect at once, whatever becomes of the transaction.
CREATE FUNCTION quorum.latch_count_down(name text, n bigint DEFAULT 1) RETURNS bigint
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT remaining FROM quorum._latch_submit('count', name, n)
$$;
COMMENT ON FUNCTION quorum.latch_count_down(text, bigint) IS 'old feature; use UPDATE of a counter in a replicated table, and NOTIFY';

-- Sessions that wait for it get an error.
CREATE FUNCTION quorum.latch_drop(name text) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum._latch_submit('drop', name, 1);
END
$$;
COMMENT ON FUNCTION quorum.latch_drop(text) IS 'old feature; use DELETE of a counter in a replicated table';

-- One round of a wait that polls: short at first, 50 ms after half a second.
CREATE FUNCTION quorum._pause(waited interval) RETURNS void LANGUAGE sql VOLATILE
RETURN pg_sleep(least(0.001 + abs(extract(epoch FROM waited)) / 10, 0.05));

-- True once nothing remains; false if that was not within wait.
CREATE FUNCTION quorum.latch_await(name text, wait interval DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	start timestamptz := clock_timestamp();
BEGIN
	IF wait < interval '0' THEN
		RAISE invalid_parameter_value USING MESSAGE = 'time to wait for a latch must not be negative';
	END IF;
	PERFORM quorum._latch_catch_up();
	WHILE quorum._latch_remaining(name) > 0 LOOP
		IF clock_timestamp() - start >= wait THEN
			PERFORM quorum._latch_catch_up();
			RETURN quorum._latch_remaining(name) = 0;
		END IF;
		PERFORM quorum._pause(clock_timestamp() - start);
	END LOOP;
	RETURN true;
END
$$;
COMMENT ON FUNCTION quorum.latch_await(text, interval) IS 'old feature; use LISTEN, and a counter in a replicated table';

--
-- Semaphores
--
-- Each call of semaphore_acquire makes up a lock key of its own, which says how many permits
-- of which semaphore it stands for, and locks it twice in shared mode. First for its session:
-- that is its ticket, whose token is its place in the queue. Then, when the permits are free,
-- for its lease: that is the grant. So the lock table is the only state, and a ticket ends
-- with its session and a grant with its lease.
--

-- Returns when the entry of this token is applied here; false if the log has no such entry.
CREATE FUNCTION quorum._wait_for_token(token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_for_token' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- delay: quorum.lock_delay in milliseconds. A long name is shortened to fit into a key.
CREATE FUNCTION quorum._semaphore_key(name text, permits integer, delay integer, id text) RETURNS text
LANGUAGE sql STABLE
RETURN format('quorum.semaphore/%s/%s/%s/%s',
	CASE WHEN octet_length(name) <= 900 THEN name ELSE left(name, 200) || md5(name) END, permits, delay, id);

-- The reverse: name, permits and delay. NULL for any other key.
CREATE FUNCTION quorum._semaphore_parts(key text) RETURNS text[] LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN starts_with(key, 'quorum.semaphore/') THEN
	regexp_match(key, '^quorum[.]semaphore/(.+)/([0-9]{1,10})/([0-9]{1,10})/[-0-9a-f]+$') END;

-- Tickets and grants (those with a lease) of the semaphore that a key belongs to. Unlike table
-- lock_grant, _locks() is up to date at every isolation level.
CREATE FUNCTION quorum._semaphore_locks(of_key text) RETURNS TABLE (key text, permits bigint, token bigint, lease uuid)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT l.key, part[2]::bigint, l.token, l.lease
	FROM quorum._locks() l, quorum._semaphore_parts(l.key) part
	WHERE l.key_type = 'text' AND l.mode = 'shared' AND l.granted AND part[1] = (quorum._semaphore_parts(of_key))[1]
$$;

-- Is it this ticket's turn? Permits must be left for it beside all grants and all earlier
-- tickets, and no grant that was taken from its holder may still be in its lock delay.
CREATE FUNCTION quorum._semaphore_is_free(key text, ticket bigint, others integer) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN coalesce(sum(permits), 0) > others THEN false ELSE NOT EXISTS (
		SELECT FROM quorum._lock_history() h, quorum._semaphore_parts(h.key) part
		WHERE part[1] = (quorum._semaphore_parts($1))[1] AND h.lease IS NOT NULL
			AND clock_timestamp() < h.lost_at + part[3]::bigint * interval '1 ms' AND part[3] <> '0') END
	FROM (SELECT DISTINCT s.key, s.permits FROM quorum._semaphore_locks($1) s WHERE s.lease IS NOT NULL OR s.token < ticket) ahead
$$;

-- The ticket must last as long as its session waits.
CREATE FUNCTION quorum._semaphore_ticket(key text, wait interval) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET quorum.lock_max_hold = 0 SET quorum.lock_delay = 0 AS $$
	SELECT CASE WHEN wait IS NULL THEN quorum.advisory_lock_shared(key) ELSE quorum.try_advisory_lock_shared(key, wait) END
$$;

-- One round of a wait that has lasted for deadlock_timeout. If a single lease has all the grants,
-- we wait for that lease in particular, and ask for one of its locks so that the leader's
-- deadlock detector knows. False: there is no such lease.
CREATE FUNCTION quorum._semaphore_wait_for_holder(key text, lease uuid, wait interval) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET deadlock_timeout = '10ms' AS $$
DECLARE
	holder record;
	token bigint;
BEGIN
	SELECT min(s.key) AS key, bool_or(s.lease = $2) AS is_ours INTO holder
	FROM quorum._semaphore_locks($1) s WHERE s.lease IS NOT NULL HAVING count(DISTINCT s.lease) = 1;
	IF NOT FOUND THEN
		RETURN false;
	ELSIF holder.is_ours THEN
		RAISE deadlock_detected USING MESSAGE = 'deadlock detected',
			DETAIL = format('The lease waits for permits of semaphore "%s" that it holds itself.', (quorum._semaphore_parts(key))[1]);
	END IF;
	token := quorum.try_advisory_lock(holder.key, wait, lease);
	IF token IS NOT NULL THEN
		PERFORM quorum.advisory_unlock_token(holder.key, token);
	END IF;
	RETURN true;
END
$$;

-- From the ticket to the grant; NULL if that took longer than wait.
CREATE FUNCTION quorum._semaphore_grant(key text, ticket bigint, others integer, lease uuid, wait interval) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	start timestamptz := clock_timestamp();
	waited interval;
	token bigint;
BEGIN
	PERFORM quorum._wait_for_token(ticket);
	LOOP
		IF NOT EXISTS (SELECT FROM quorum._leases() l WHERE l.lease = $4) THEN
			RAISE invalid_parameter_value USING MESSAGE = 'there is no such lease',
				DETAIL = 'It was never opened, was closed, or its time ran out.', HINT = 'Open one with quorum.lease_open.';
		ELSIF quorum._semaphore_is_free(key, ticket, others) THEN
			token := quorum.advisory_lock_shared(key, lease);

			-- Others may have overtaken us if the ticket was lost with this server's lease. The order
			-- of the grants in the log decides, and all earlier ones are applied here by now.
			IF (SELECT coalesce(sum(s.permits), 0) FROM quorum._semaphore_locks($1) s WHERE s.lease IS NOT NULL AND s.key <> $1
					AND s.token < (SELECT max(o.token) FROM quorum._semaphore_locks($1) o WHERE o.key = $1)) <= others THEN
				RETURN token;
			END IF;
			PERFORM quorum.advisory_unlock_token(key, token);
		END IF;
		waited := clock_timestamp() - start;
		IF waited >= wait THEN
			RETURN NULL;
		ELSIF waited >= nullif(current_setting('lock_timeout'), '0')::interval THEN
			RAISE lock_not_available USING MESSAGE = 'canceling statement due to lock timeout';
		ELSIF waited < current_setting('deadlock_timeout')::interval THEN
			PERFORM quorum._pause(waited);
		ELSIF NOT quorum._semaphore_wait_for_holder(key, lease, least(wait - waited, '250 ms')) THEN
			PERFORM quorum._pause(waited);
		END IF;
	END LOOP;
END
$$;

CREATE FUNCTION quorum._semaphore_check_name(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a semaphore must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a semaphore must have 1 to 1024 bytes';
	END IF;
END
$$;

-- Returns a token, or NULL if the permits were not free within wait. After an error nothing is held.
CREATE FUNCTION quorum.semaphore_acquire(name text, size integer, lease uuid,
	permits integer DEFAULT 1, wait interval DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	delay interval := least(current_setting('quorum.lock_delay')::interval, current_setting('quorum.max_lease_time')::interval);
	own_key text := quorum._semaphore_key(name, permits, (extract(epoch FROM delay) * 1000)::integer, gen_random_uuid()::text);
	ticket bigint;
	granted bigint;
BEGIN
	PERFORM quorum._semaphore_check_name(name);
	IF size IS NULL OR lease IS NULL OR permits IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = format('%s must not be null',
			CASE WHEN size IS NULL THEN 'size of a semaphore' WHEN lease IS NULL THEN 'lease' ELSE 'number of permits' END);
	ELSIF size < 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'size of a semaphore must be at least 1';
	ELSIF permits < 1 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'number of permits must be at least 1';
	ELSIF permits > size THEN
		RAISE invalid_parameter_value USING MESSAGE = 'more permits are asked for than there are',
			DETAIL = format('%s of %s.', permits, size);
	END IF;
	BEGIN
		ticket := quorum._semaphore_ticket(own_key, wait);
		IF ticket IS NOT NULL THEN
			granted := quorum._semaphore_grant(own_key, ticket, size - permits, lease, wait);
			PERFORM quorum.advisory_unlock_shared(own_key);
		END IF;
		RETURN granted;
	EXCEPTION WHEN OTHERS OR query_canceled THEN
		PERFORM quorum._semaphore_give_back(own_key);
		RAISE;
	END;
END
$$;
COMMENT ON FUNCTION quorum.semaphore_acquire(text, integer, uuid, integer, interval) IS
	'old feature; use quorum.try_advisory_lock(key, wait, lease) with a key for each permit';

-- An error can come between a lock's grant and our note of it, so this releases whatever there is.
CREATE FUNCTION quorum._semaphore_give_back(key text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET client_min_messages = error SET log_min_messages = error AS $$
	SELECT quorum.advisory_unlock_shared(key);
	SELECT quorum.advisory_unlock_token(s.key, s.token) FROM quorum._semaphore_locks($1) s WHERE s.key = $1 AND s.lease IS NOT NULL;
$$;

-- Releases the permits that were acquired with this token.
CREATE FUNCTION quorum.semaphore_release(name text, token bigint) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	any_key text := quorum._semaphore_key(name, 0, 0, '0');
	held text;
BEGIN
	PERFORM quorum._semaphore_check_name(name);
	-- The token may come from a member that is ahead of this one.
	IF quorum._wait_for_token(token) THEN
		SELECT s.key INTO held FROM quorum._semaphore_locks(any_key) s WHERE s.token = $2 AND s.lease IS NOT NULL;
	END IF;
	IF held IS NULL THEN
		RAISE WARNING 'token % does not hold lock "%"', token, name;
		RETURN false;
	END IF;
	RETURN quorum.advisory_unlock_token(held, token);
END
$$;
COMMENT ON FUNCTION quorum.semaphore_release(text, bigint) IS 'old feature; use quorum.advisory_unlock_token';

-- As in 40_lock.sql, but grants are shown as permits, and tickets as requests that wait.
CREATE OR REPLACE VIEW quorum.locks AS
WITH l AS (
	SELECT l.*, m.node_name, (quorum._semaphore_parts(l.key))[1] AS semaphore,
		l.lease IS NULL AND l.token IS NOT NULL AS of_session	-- a lease's id and token are hidden together
	FROM quorum._locks() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id)
SELECT key_type, key, mode, granted, node_name, pid, lease, token, hold_count, acquired_at, expires_in, queue_position, waited
FROM l WHERE semaphore IS NULL OR key_type <> 'text'
UNION ALL
SELECT 'semaphore', semaphore, 'permit', true, node_name, pid, lease, token, hold_count, acquired_at, expires_in, NULL, NULL
FROM l WHERE semaphore IS NOT NULL AND key_type = 'text' AND granted AND mode = 'shared' AND NOT of_session
UNION ALL
SELECT 'semaphore', semaphore, 'permit', false, node_name, pid, NULL, NULL, NULL, NULL, NULL,
	row_number() OVER (PARTITION BY semaphore ORDER BY token), clock_timestamp() - acquired_at
FROM l WHERE semaphore IS NOT NULL AND key_type = 'text' AND of_session;

CREATE OR REPLACE VIEW quorum.lock_history AS
SELECT CASE WHEN part IS NULL THEN h.key_type ELSE 'semaphore' END AS key_type, coalesce(part[1], h.key) AS key,
	CASE WHEN part IS NULL THEN h.mode ELSE 'permit' END AS mode,
	h.token, m.node_name, h.pid, h.lease, h.cause, h.role, h.reason, h.lost_at, h.index
FROM quorum._lock_history() h CROSS JOIN quorum._semaphore_parts(h.key) part
LEFT JOIN quorum._members() m ON m.node_id = h.node_id;

--
-- Views and columns
--

-- Members claim blocks of a sequence rather than every nth value, so there is one slot for all.
CREATE VIEW quorum.sequence_claim AS
SELECT relid, 0 AS slot, NULL::bigint AS member,
	CASE WHEN has_sequence_privilege(relid, 'SELECT, USAGE') THEN pg_sequence_last_value(relid) END AS claimed
FROM (SELECT DISTINCT relid FROM quorum._tablesync_relation WHERE relkind = 'S') s;
GRANT SELECT ON quorum.sequence_claim TO PUBLIC;
COMMENT ON VIEW quorum.sequence_claim IS 'old name; use last_value of pg_sequences';
COMMENT ON COLUMN quorum.sequence_claim.relid IS 'OID of the sequence';
COMMENT ON COLUMN quorum.sequence_claim.slot IS 'always 0';
COMMENT ON COLUMN quorum.sequence_claim.member IS 'always NULL';
COMMENT ON COLUMN quorum.sequence_claim.claimed IS 'how far the cluster has claimed its values';

-- The apply worker waits a moment for this transaction's locks, instead of aborting it at once.
CREATE FUNCTION quorum._spare_transaction() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_spare_transaction' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- Table quorum.idempotency cannot get a column, since members of 1.0 exchange its rows with ours.
-- So it moves behind a view, which takes over its name and its privileges (tables_storage_of).
DO $$
DECLARE
	item record;
	saved_timeout text := current_setting('lock_timeout');
BEGIN
	IF to_regclass('quorum._idempotency') IS NULL THEN
		-- An update runs under load. It must not queue for long: the sessions that it waits for
		-- may wait for the apply worker, which would wait behind it.
		PERFORM quorum._spare_transaction(), set_config('lock_timeout', '50ms', true);
		LOOP
			BEGIN
				ALTER TABLE quorum.idempotency RENAME TO _idempotency;
				EXIT;
			EXCEPTION WHEN lock_not_available THEN
				PERFORM pg_sleep(0.05);
			END;
		END LOOP;
		PERFORM set_config('lock_timeout', saved_timeout, true);
		CREATE VIEW quorum.idempotency AS SELECT *, xact_id AS token FROM quorum._idempotency;
		COMMENT ON VIEW quorum.idempotency IS 'idempotency keys of committed transactions';
		COMMENT ON COLUMN quorum.idempotency.role IS 'the role whose key it is';
		COMMENT ON COLUMN quorum.idempotency.key IS 'the key';
		COMMENT ON COLUMN quorum.idempotency.xact_id IS 'the transaction that used it';
		COMMENT ON COLUMN quorum.idempotency.committed_at IS 'when that committed';
		COMMENT ON COLUMN quorum.idempotency.token IS 'old name; use xact_id';
		FOR item IN SELECT a.* FROM pg_class c, aclexplode(c.relacl) a
			WHERE c.oid = 'quorum._idempotency'::regclass AND a.grantee <> c.relowner
		LOOP
			EXECUTE format('GRANT %s ON quorum.idempotency TO %s', item.privilege_type,
				CASE item.grantee WHEN 0 THEN 'PUBLIC' ELSE item.grantee::regrole::text END);
		END LOOP;
	END IF;
END
$$;

-- A renamed column appears once more under its old name, after all others.
DO $$
DECLARE
	rel regclass;
	old_name name;
	new_name name;
BEGIN
	FOR rel, old_name, new_name IN VALUES
		('quorum.stat_replication', 'sessions_doomed', 'sessions_canceled'),
		('quorum.stat_replication', 'outcome_unknown', 'status_unknown'),
		('quorum.stat_replication', 'turn_waits', 'commit_order_waits'),
		('quorum.stat_replication', 'turn_wait_ms', 'commit_order_wait_ms'),
		('quorum.stat_replication', 'raft_longest_turn_ms', 'raft_max_loop_ms'),
		('quorum.join_progress', 'table', 'table_name')
	LOOP
		CONTINUE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attname = old_name);
		EXECUTE format('CREATE OR REPLACE VIEW %s AS SELECT *, %I AS %I FROM (%s) v',
			rel, new_name, old_name, rtrim(pg_get_viewdef(rel), ';'));
		EXECUTE format('COMMENT ON COLUMN %s.%I IS %L', rel, old_name, 'old name; use ' || new_name);
	END LOOP;
END
$$;

-- Released columns keep their places, so a newer one follows those.
DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = 'quorum.join_progress'::regclass AND attname = 'database') THEN
		EXECUTE format('CREATE OR REPLACE VIEW quorum.join_progress AS SELECT *, quorum._join_database() AS database FROM (%s) v',
			rtrim(pg_get_viewdef('quorum.join_progress'::regclass), ';'));
		COMMENT ON COLUMN quorum.join_progress.database IS 'the database that is being copied; the totals grow as each one is reached';
	END IF;
END
$$;
-- Keeping the extension's tables out of publications (src/features/feed/publications.c)

-- PostgreSQL 15 has the first form, later majors the second.
CREATE FUNCTION quorum.pg_get_publication_tables(pubname text, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_pg_get_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.pg_get_publication_tables(text) IS
	'replaces pg_get_publication_tables() of PostgreSQL 15: leaves out the tables of schema quorum';
CREATE FUNCTION quorum.pg_get_publication_tables(pubname text[], OUT pubid oid, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_pg_get_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.pg_get_publication_tables(text[]) IS 'the same for later majors';

-- Logical decoding skips the changes of a relation that has relrewrite, whatever the plugin.
-- pg_upgrade does not keep that, so the maintenance worker calls this, too.
CREATE FUNCTION quorum._hide_from_decoding() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE pg_class c SET relrewrite = c.oid FROM pg_class t
	WHERE t.relnamespace = 'quorum'::regnamespace AND t.relkind = 'r' AND c.oid IN (t.oid, t.reltoastrelid) AND c.relrewrite = 0
$$;
REVOKE ALL ON FUNCTION quorum._hide_from_decoding() FROM PUBLIC;

-- Under a publication FOR ALL TABLES, UPDATE and DELETE still ask for a replica identity.
DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN
		SELECT oid FROM pg_class c WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'd'
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', rel);
	END LOOP;
	PERFORM quorum._hide_from_decoding();
END
$$;

-- After CREATE or ALTER PUBLICATION.
CREATE FUNCTION quorum._check_publication(publication name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_publication p WHERE pubname = publication AND 'quorum'::regnamespace IN (
		SELECT relnamespace FROM pg_publication_rel JOIN pg_class c ON c.oid = prrelid WHERE prpubid = p.oid
		UNION ALL
		SELECT pnnspid FROM pg_publication_namespace WHERE pnpubid = p.oid))
	THEN
		RAISE invalid_parameter_value USING MESSAGE = format('publication "%s" cannot have tables of schema quorum', publication),
			DETAIL = 'They are the state of the cluster, with its secrets, and their changes are not decoded.',
			HINT = 'Leave them out. FOR ALL TABLES does that by itself.';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_publication(name) FROM PUBLIC;
DROP FUNCTION quorum._replicate_own_table(regclass, bigint);
-- Nothing internal is callable. Functions in C and functions with other rights whose name
-- begins with an underscore belong to the extension's superuser alone. Others are the parts
-- of a policy, or of a view that every role may read, which PostgreSQL runs with the rights of the reader;
-- and functions in SQL, which do nothing that their caller could not do without them.
DO $$
DECLARE
	f regprocedure;
BEGIN
	FOR f IN
		SELECT p.oid FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
		WHERE p.pronamespace = 'quorum'::regnamespace AND starts_with(p.proname::text, '_')
			AND (l.lanname = 'c' OR p.prosecdef)
			AND NOT EXISTS (
				SELECT FROM pg_depend d JOIN pg_rewrite w ON w.oid = d.objid JOIN pg_class v ON v.oid = w.ev_class,
					aclexplode(v.relacl) a
				WHERE d.refclassid = 'pg_proc'::regclass AND d.refobjid = p.oid AND d.classid = 'pg_rewrite'::regclass
					AND a.grantee = 0 AND a.privilege_type = 'SELECT')
			AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_proc'::regclass AND refobjid = p.oid AND classid = 'pg_policy'::regclass)
	LOOP
		EXECUTE format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', f);
	END LOOP;
END
$$;

-- pg_read_all_data does not pass these. The id of a lease would let it release another role's locks,
-- and the key would let it end another role's transaction.
ALTER TABLE quorum.lock_grant ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_lease ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.lock_loss ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum.token_key ENABLE ROW LEVEL SECURITY;

-- A GRANT or REVOKE in an update records all privileges of the object as initial ones, which dumps
-- leave out. Those of roles that this script does not name are an administrator's.
DO $$
BEGIN
	WITH initial AS (
		SELECT classoid, objoid, objsubid, ARRAY(SELECT item FROM unnest(initprivs) item WHERE EXISTS (
			SELECT FROM aclexplode(ARRAY[item]) WHERE grantee < 16384 OR grantee IN (grantor, 'quorum_admin'::regrole))) AS acl
		FROM pg_init_privs WHERE privtype = 'e' AND (pg_identify_object(classoid, objoid, 0)).schema = 'quorum'
	), changed AS (
		UPDATE pg_init_privs p SET initprivs = acl FROM initial i
		WHERE (p.classoid, p.objoid, p.objsubid) = (i.classoid, i.objoid, i.objsubid) AND initprivs <> acl AND acl <> '{}' RETURNING i.*
	)
	DELETE FROM pg_shdepend s USING changed c, pg_database d
	WHERE (dbid, classid, objid, s.objsubid, deptype) = (d.oid, classoid, objoid, c.objsubid, 'i') AND datname = current_database()
		AND refobjid NOT IN (SELECT grantee FROM aclexplode(acl));
END
$$;

-- The default privileges that the beginning of the script has set aside.
DO $$
BEGIN
	UPDATE pg_default_acl SET defaclrole = r.oid FROM pg_roles r WHERE defaclrole = 0 AND rolname = current_user;
END
$$;
