-- complain if the script is sourced in psql rather than by CREATE EXTENSION
\echo Use "CREATE EXTENSION pg_quorum" to load this file. \quit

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
	'why it takes no part or does not apply the log, or which of its tables differ; NULL if all is well';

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

-- Always true. COPY FROM calls it for each row (src/rows/long_statement.c).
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
BEGIN
	RETURN string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") FROM (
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
		UNION ALL
		SELECT 4, 0, 'partition by ' || pg_get_partkeydef(rel) WHERE pg_get_partkeydef(rel) IS NOT NULL
		UNION ALL
		SELECT 5, 0, 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid)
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

-- Names of the settings that are replicated with a schema statement.
CREATE FUNCTION quorum._statement_settings() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_statement_settings' LANGUAGE C STABLE STRICT PARALLEL SAFE;

-- The statement that makes an empty table like this one; of CREATE TABLE AS, and of
-- copies of temporary tables.
CREATE FUNCTION quorum._table_statement(rel oid) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT concat('CREATE ', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, 'TABLE ', c.oid::regclass, ' (',
		(SELECT string_agg(concat_ws(' ', quote_ident(attname), format_type(atttypid, atttypmod),
				CASE WHEN attcollation <> typcollation THEN 'COLLATE ' || attcollation::regcollation END,
				CASE WHEN attgenerated <> '' THEN format('GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid),
						CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END)
					WHEN adbin IS NOT NULL THEN 'DEFAULT ' || pg_get_expr(adbin, adrelid) END,
				(SELECT 'CONSTRAINT ' || quote_ident(conname) FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND conkey[1] = attnum),
				CASE WHEN attnotnull THEN 'NOT NULL' END), ', ' ORDER BY attnum)
			FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
			LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
			WHERE a.attrelid = c.oid AND attnum > 0 AND NOT attisdropped), ') USING ', quote_ident(amname),
		' WITH (' || array_to_string(reloptions, ', ') || ')',
		(SELECT string_agg(format('; ALTER TABLE %s ADD CONSTRAINT %I %s', c.oid::regclass, conname, pg_get_constraintdef(o.oid)), '' ORDER BY o.oid)
			FROM pg_constraint o WHERE conrelid = c.oid AND contype IN ('c', 'p', 'u', 'x')),
		(SELECT string_agg('; ' || pg_get_indexdef(indexrelid), '' ORDER BY indexrelid)
			FROM pg_index i WHERE indrelid = c.oid AND NOT EXISTS (SELECT FROM pg_constraint o WHERE o.conindid = i.indexrelid AND o.conrelid = c.oid)))
	FROM pg_class c JOIN pg_am m ON m.oid = c.relam WHERE c.oid = rel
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
-- Row records that are too many for one entry (src/rows/staged_rows.c, which knows the columns).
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

-- Is the type's binary form free of server-local OIDs?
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
-- Which objects are the cluster's (object_origin.c)

-- An object without a row was made by the log. For roles it is the other way round, since
-- sessions of other databases create them, too. Server-local.
--
--	local	made on this server alone, or there before it joined
--	founder	there before create_cluster(); the cluster's if its table, schema or database is replicated
--	unknown	made under version 1.0
--	cluster	a role that the log has made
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
	FROM (SELECT classid, objid FROM quorum._catalog_objects() WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
	WHERE (classid, objid) NOT IN (SELECT classid, objid FROM quorum._object_origin)
$$;
-- What a member needs to catch up behind a truncated log (src/membership/tablesync_catchup.c)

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

-- One row for each object that a schema statement can create, and for some that initdb has made.
--
--	rel		the relation that it is, or is a part of
--	facts	its definition as far as the catalogs' columns show it
--	printed	the rest, as PostgreSQL prints it; NULL if that cannot be had now
--	exact	what can be compared only within one major
--
-- It is inlined, so that only the columns which the caller uses are computed. Plain tables,
-- indexes and defaults are described without opening them.
CREATE FUNCTION quorum._catalog_objects(OUT classid oid, OUT objid oid, OUT namespace oid, OUT rel oid,
	OUT owner oid, OUT acl aclitem[], OUT facts text, OUT printed text, OUT exact text) RETURNS SETOF record
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT tableoid, oid, oid, 0::oid, nspowner, coalesce(nspacl, acldefault('n', nspowner)), '', '', '' FROM pg_namespace
	UNION ALL
	-- A dump can change the order of the columns of an inheritance child.
	SELECT c.tableoid, c.oid, relnamespace, c.oid, relowner, coalesce(relacl, acldefault('r', relowner)),
		concat_ws('|', relkind, relpersistence, relrowsecurity, relforcerowsecurity, relreplident, nullif(reloftype, 0)::regtype,
			quorum._options(reloptions), CASE WHEN relkind IN ('r', 'm') THEN (SELECT amname FROM pg_am WHERE oid = relam) END,
			p.parents, CASE relkind WHEN 'f' THEN (SELECT concat(quorum._object_name('pg_foreign_server'::regclass, ftserver),
				quorum._options(ftoptions)) FROM pg_foreign_table WHERE ftrelid = c.oid) END,
			(SELECT string_agg(concat_ws('|', attname, format_type(atttypid, atttypmod), nullif(attcollation, 0)::regcollation,
					attnotnull, attgenerated, CASE WHEN NOT relispartition THEN attidentity END,
					CASE WHEN relkind IN ('r', 'p', 'm') THEN concat(attstorage, attcompression, coalesce(attstattarget, -1)) END,
					quorum._options(attoptions), quorum._options(attfdwoptions), quorum._privileges(attacl)),
					E'\n' ORDER BY CASE WHEN relispartition OR p.parents IS NULL THEN attnum END, attname)
				FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)),
		CASE relkind WHEN 'v' THEN quorum._print('view', c.oid) WHEN 'm' THEN quorum._print('view', c.oid)
			WHEN 'p' THEN quorum._print('partition key', c.oid) ELSE '' END || coalesce(pg_get_expr(relpartbound, 0), ''), ''
	FROM pg_class c LEFT JOIN (SELECT inhrelid, string_agg(inhparent::regclass::text, ',' ORDER BY inhseqno) AS parents
		FROM pg_inherits GROUP BY inhrelid) p ON inhrelid = c.oid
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
		CASE WHEN strpos(adbin::text, '{VAR ') > 0 THEN quorum._print('expression', adrelid, adbin) ELSE pg_get_expr(adbin, 0, true) END, ''
	FROM pg_attrdef d JOIN pg_class c ON c.oid = adrelid
	WHERE CASE WHEN strpos(adbin::text, ':constisnull true') > 0 AND strpos(adbin::text, '{VAR ') = 0
		THEN quorum._without_casts(pg_get_expr(adbin, 0, true)) <> 'NULL' ELSE true END
	UNION ALL
	-- NOT NULL is a constraint only in newer majors. Inherited ones are named and validated in several ways.
	SELECT tableoid, oid, connamespace, conrelid, 0::oid, NULL, concat_ws('|', contype, condeferrable, condeferred),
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
		CASE typtype WHEN 'd' THEN concat(pg_get_expr(typdefaultbin, 0, true),
			(SELECT string_agg(' ' || conname || ' ' || pg_get_constraintdef(oid, true), '' ORDER BY conname)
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
		coalesce(pg_get_expr(proargdefaults, 0, true), '') || CASE WHEN prosqlbody IS NULL THEN '' ELSE quorum._print('function', p.oid) END, ''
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
	SELECT tableoid, oid, 0::oid, 0::oid, pubowner, NULL, concat(puballtables, pubinsert, pubupdate, pubdelete, pubtruncate, pubviaroot), '', ''
	FROM pg_publication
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
CREATE FUNCTION quorum._schema_objects(OUT classid oid, OUT objid oid, OUT object text, OUT origin text, OUT mark text,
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
	), comments AS MATERIALIZED (
		SELECT classoid, objoid, string_agg(line, E'\n' ORDER BY line COLLATE "C") AS lines FROM (
			SELECT classoid, objoid, objsubid, description FROM pg_description WHERE objoid >= 16384 AND classoid <> 'pg_extension'::regclass
			UNION ALL SELECT classoid, objoid, objsubid, provider || ' ' || label FROM pg_seclabel
			UNION ALL SELECT classoid, objoid, 0, description FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass
		) c, concat((SELECT attname FROM pg_attribute WHERE attrelid = objoid AND attnum = objsubid AND objsubid > 0), '|', description) line
		GROUP BY 1, 2
	), named AS MATERIALIZED (
		SELECT o.*, quorum._object_name(o.classid, o.objid) AS object, o.rel IN (TABLE replicated) AS is_replicated,
			o.rel IN (SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')) AS is_of_table,
			o.rel IN (SELECT e.objid FROM of_extension e WHERE e.classid = 'pg_class'::regclass) AS is_of_extension,
			o.classid = 'pg_type'::regclass AND o.objid IN (
				SELECT coalesce(nullif(typelem, 0), oid) FROM stored JOIN pg_type ON oid = atttypid) AS is_stored
		-- OFFSET keeps the other conditions from being planned once for each catalog.
		FROM (SELECT * FROM quorum._catalog_objects() WHERE namespace <> ALL ((SELECT quorum._system_namespaces())::oid[]) OFFSET 0) o
		-- An extension or a range type stands for what it has made, except for replicated tables.
		WHERE (o.classid, o.objid) NOT IN (
			SELECT e.classid, e.objid FROM of_extension e WHERE e.classid <> 'pg_class'::regclass OR e.objid NOT IN (TABLE replicated)
			UNION ALL
			SELECT d.classid, d.objid FROM pg_depend d
			WHERE (deptype = 'i' AND d.classid IN ('pg_proc'::regclass, 'pg_cast'::regclass))
				OR (refclassid = 'pg_type'::regclass AND refobjid IN (
					SELECT t.oid FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname ^@ 'pg_temp_')))
	), marked AS (
		SELECT n.*, coalesce(m.origin, i.origin) AS mark, CASE WHEN NOT is_replicated THEN t.origin END AS table_mark,
			quorum._without_casts(printed) AS bare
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
	TABLE objects
	UNION ALL
	-- A role that was made on each server has a verifier with another salt on each.
	SELECT 0, 0, 'password of ' || object, CASE origin WHEN 'cluster' THEN 'unknown' ELSE 'local' END, NULL, tolerated, p.digest, NULL
	FROM roles JOIN quorum._password_digests() p ON role = objid
	UNION ALL
	-- From 16 on, a role is a member of those that it creates, with neither INHERIT nor SET.
	SELECT 0, 0, format('membership of role %s in role %s', pg_get_userbyid(member), pg_get_userbyid(roleid)),
		CASE WHEN bool_or('local' IN (m.origin, r.origin)) THEN 'local' ELSE max(greatest(m.origin, r.origin)) END,
		NULL, bool_or(m.tolerated OR r.tolerated) IS TRUE, bool_or(admin_option)::text,
		concat(bool_or(options @> '{"inherit_option": true}'), bool_or(options @> '{"set_option": true}'))
	FROM pg_auth_members a CROSS JOIN to_jsonb(a) options
	LEFT JOIN roles m ON m.objid = member LEFT JOIN roles r ON r.objid = roleid AND r.object <> 'role quorum_admin'
	WHERE coalesce(m.objid, r.objid) IS NOT NULL AND NOT options @> '{"inherit_option": false, "set_option": false}'
		AND pg_get_userbyid(member) <> 'quorum_member'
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
	WHERE grantee = 0 OR r.objid IS NOT NULL GROUP BY parname, r.object, r.origin
	UNION ALL
	SELECT 0, 0, 'settings of all roles', (TABLE whole), NULL, true, md5(quorum._options(setconfig)), NULL
	FROM pg_db_role_setting WHERE setdatabase = 0 AND setrole = 0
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

-- This member's answer in a comparison. With index jobs to do, it does not vote on indexes.
CREATE FUNCTION quorum._schema_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('major', current_setting('server_version_num')::integer / 10000,
		'has_jobs', EXISTS (SELECT FROM quorum.index_job WHERE NOT statement ^@ 'REFRESH'),
		'has_findings', EXISTS (TABLE quorum._schema_difference), 'objects', json_agg(o))
	FROM quorum._schema_objects() o
$$;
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
	UNION ALL SELECT 0, 'pg_catalog.pg_largeobject'::regclass::oid) r USING (table_id)
WHERE r.relid IS NOT NULL;
COMMENT ON VIEW quorum.differences IS
	'tables of members that differ from the majority''s, until verify() finds them equal';
COMMENT ON COLUMN quorum.differences.rel IS 'the table, or pg_largeobject for all large objects';
COMMENT ON COLUMN quorum.differences.node_name IS 'the member on which it differs';
COMMENT ON COLUMN quorum.differences.node_id IS 'number of that member';
COMMENT ON COLUMN quorum.differences.log_index IS 'the entry at which it differed';
COMMENT ON COLUMN quorum.differences.key_ranges IS
	'where it differs, as conditions on the key; NULL unless you may read the whole table';
COMMENT ON COLUMN quorum.differences.skipped IS 'the reason given to skip_entry(), if that is the cause';
GRANT SELECT ON quorum.differences TO PUBLIC;

-- A marked member shows it where administrators look first.
CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum.differences d WHERE d.node_id = m.node_id) AS differs, t.kind, t.priority, t.zone
FROM quorum._members() m LEFT JOIN quorum._member_traits() t USING (node_id);
-- In a block, or the script that leads back to 1.0 would name these columns after it has removed them.
DO $$
BEGIN
	COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
	COMMENT ON COLUMN quorum.members.priority IS 'the voter of highest priority that keeps up is made the leader';
	COMMENT ON COLUMN quorum.members.zone IS 'the place that it would fail with, as given to alter_member()';
END
$$;
COMMENT ON COLUMN quorum.members.differs IS 'whether quorum.differences has a table of this member';

CREATE OR REPLACE VIEW quorum.status AS
SELECT s.cluster_id, s.node_name, s.node_id, s.role, s.leader, s.term, s.commit_index, s.applied_index,
	s.last_index, s.has_quorum,
	coalesce(s.detail, (SELECT 'rows differ from the other members'': ' ||
		string_agg(d.rel::text, ', ' ORDER BY d.rel::text) || '; see quorum.differences and quorum.resync_table'
		FROM quorum.differences d WHERE d.node_id = s.node_id)) AS detail
FROM quorum._status() s;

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
	'compares a replicated table, by default all of them and the schema, on all members at one log index, and marks what differs';

REVOKE ALL ON FUNCTION quorum.verify(regclass) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._range_digests(regclass, text[]) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._verify_table(integer, text[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.verify(regclass) TO quorum_admin;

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

-- For each object, the members that do not have what most have. "seen" is what they have instead.
CREATE FUNCTION quorum._compare_listings(node_ids bigint[], listings json[],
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
		SELECT node_id, object, s.tolerated, major, digest, exact
		FROM suspect s CROSS JOIN member LEFT JOIN have h USING (node_id, object)
		WHERE CASE WHEN has_jobs AND object ^@ 'index ' THEN false
			WHEN h.origin IS NULL THEN required
			ELSE digest IS NOT NULL AND (required OR h.origin = 'unknown') END
	), counted AS (
		SELECT *, 2 * count(*) OVER (PARTITION BY object, digest) <= count(*) OVER (PARTITION BY object) AS outvoted,
			2 * count(*) OVER (PARTITION BY object, digest, major, exact) <= count(*) OVER (PARTITION BY object, digest, major) AS inexact,
			2 * count(digest) OVER (PARTITION BY object) <= count(*) OVER (PARTITION BY object) AS is_extra
		FROM vote
	)
	SELECT node_id, object, CASE WHEN digest IS NULL THEN 'is missing' WHEN is_extra THEN 'is missing on other members' ELSE 'differs' END,
		concat(digest, exact), tolerated OR NOT outvoted
	FROM counted WHERE outvoted OR inexact
$$;

-- Replaces what is known about these members.
CREATE FUNCTION quorum._note_differences(node_ids bigint[], findings quorum._schema_difference[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	f record;
BEGIN
	LOCK quorum._schema_difference IN EXCLUSIVE MODE;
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
BEGIN
	FOR round IN 1..3 LOOP
		SELECT array_agg(node_id) FILTER (WHERE answer IS NOT NULL) AS ids, array_agg(node_name) FILTER (WHERE answer IS NOT NULL) AS names,
			array_agg(answer::json) FILTER (WHERE answer IS NOT NULL) AS listings,
			max(log_index) AS log_index, jsonb_object_agg(node_name, failure) FILTER (WHERE failure IS NOT NULL) AS failed
		INTO asked FROM quorum._ask_members(coalesce(answered, names), $q$SELECT quorum._schema_listing()
			WHERE NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))$q$, round > 1);
		answered := coalesce(asked.names, '{}');
		failures := failures || coalesce(asked.failed, '{}');

		SELECT coalesce(array_agg(d::text), '{}'), coalesce(array_agg((node_id, object, problem)::quorum._schema_difference), '{}')
		INTO found_now, findings FROM quorum._compare_listings(asked.ids, asked.listings) d
		WHERE round < 3 OR d::text IN (SELECT unnest(found_before));
		found_before := found_now;
		EXIT WHEN NOT EXISTS (SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference);
	END LOOP;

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
	here json := quorum._schema_listing();
	me bigint := (SELECT node_id FROM quorum._status());
	mine record;
	findings quorum._schema_difference[];
	fatal text[];
BEGIN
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
		json_build_object('major', here -> 'major', 'has_jobs', here -> 'has_jobs', 'objects', mine.objects), source])
	WHERE node_id = me;
	IF fatal IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'the schema of this server is not the cluster''s: ' || fatal[1],
			DETAIL = CASE WHEN cardinality(fatal) = 1 THEN 'Nothing else differs.'
				ELSE format('%s more: %s.', cardinality(fatal) - 1, array_to_string(fatal[2:10], ', ')) END,
			HINT = 'The server log names statements that have failed. Correct the object here with quorum.replicate_ddl = off.';
	END IF;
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
-- Large objects (src/rows/large_object.h): comparing and copying them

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

-- The others, as large_object_define() takes them.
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

-- Rows of quorum.verify(); none where no member has a large object.
CREATE FUNCTION quorum._compare_large_objects(OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH member AS MATERIALIZED (
		SELECT ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL) AS names
		FROM quorum.replicated_database, quorum._version
	), holder AS MATERIALIZED (
		SELECT names FROM member WHERE EXISTS (SELECT FROM quorum.difference WHERE table_id = 0) OR EXISTS (
			SELECT FROM quorum._ask_members(names, 'SELECT 1 FROM pg_largeobject_metadata LIMIT 1', false) WHERE answer IS NOT NULL)
	), vote AS (
		SELECT a.*, CASE WHEN answer IS NOT NULL THEN 2 * count(*) OVER (PARTITION BY answer) > count(answer) OVER () END AS same
		FROM holder, quorum._ask_members(names, 'SELECT quorum._large_object_digest()', true) a
	)
	SELECT 'large objects', node_name, same, log_index, split_part(answer, ' ', 1)::bigint, split_part(answer, ' ', 2), NULL::text[],
		CASE WHEN NOT same THEN 'quorum.resync_large_objects() on a member that has the right ones repairs them' ELSE failure END
	FROM vote ORDER BY 2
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

-- ERROR unless this member could apply these statements of another member's
-- transaction; changes nothing. Called by other members before they propose it.
CREATE FUNCTION quorum._try_statements(applied_index bigint, statements bytea) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_try_statements' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._try_statements(bigint, bytea) FROM PUBLIC;

-- Applies the write set of another member's transaction that is not decided yet, and
-- commits when its entry is next in the log (src/apply/apply_ahead.c).
CREATE FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint,
	try_rows boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead(bigint, bigint, bigint, bigint, boolean) FROM PUBLIC;

-- The same for a transaction that is still running. It reads the write set as COPY data.
CREATE PROCEDURE quorum._apply_ahead_stream(node bigint, incarnation bigint, counter bigint)
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_stream' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum._apply_ahead_stream(bigint, bigint, bigint) FROM PUBLIC;

CREATE FUNCTION quorum._apply_ahead_receive(piece bytea) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_receive' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead_receive(bytea) FROM PUBLIC;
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

CREATE FUNCTION quorum._check_tables() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH relation AS (
		SELECT c.*, c.oid::regclass::text AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', 'quorum') AND c.relpersistence <> 't'
			AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
	), replicable AS (
		SELECT * FROM relation WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p'
	)
	SELECT 'warning', 'table ' || name,
		'has no primary key: UPDATE and DELETE look for rows by all columns, on each member, which is slow without an index',
		format('ALTER TABLE %s ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY', name)
	FROM replicable t
	WHERE NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = t.oid AND i.indisvalid
		AND (i.indisprimary OR i.indisreplident))
	UNION ALL
	SELECT 'warning', 'table ' || name, 'is unlogged: it stays on the server on which it is written, empty on the others',
		format('ALTER TABLE %s SET LOGGED', name)
	FROM relation WHERE relkind = 'r' AND relpersistence = 'u'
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
	SELECT 'info', 'table ' || conrelid::regclass,
		format('has exclusion constraint %I: writers on different servers can conflict although their rows do not', conname), NULL
	FROM pg_constraint JOIN replicable t ON t.oid = conrelid WHERE contype = 'x'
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
	FROM pg_trigger t JOIN quorum.tables r ON r.rel = t.tgrelid JOIN pg_proc p ON p.oid = t.tgfoid
	JOIN replicable o ON lower(o.relname) = ANY (regexp_split_to_array(lower(p.prosrc), '\W+'))
	WHERE o.oid NOT IN (SELECT rel FROM quorum.tables)
	UNION ALL
	SELECT 'warning', 'trigger ' || quote_ident(t.tgname) || ' on ' || r.name,
		'is enabled for replicas, but does not run where rows come from the log: what it does is in the log, too',
		format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname)
	FROM pg_trigger t JOIN relation r ON r.oid = t.tgrelid WHERE NOT t.tgisinternal AND t.tgenabled IN ('A', 'R')
		AND t.tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'quorum'::regnamespace)
	UNION ALL
	SELECT 'info', 'foreign table ' || name, 'is read from its source by each server for itself', NULL
	FROM relation WHERE relkind = 'f'
	UNION ALL
	SELECT 'info', 'materialized view ' || name, 'is refreshed in the background on the other servers, shortly after REFRESH returns', NULL
	FROM relation WHERE relkind = 'm'
	UNION ALL
	SELECT 'info', 'sequences', 'give unique values, but from a block per server: there are gaps, and a later row may get a smaller value', NULL
	FROM relation WHERE relkind = 'S' HAVING count(*) > 0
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
	SELECT 'warning', 'extension pg_cron', 'runs each job on every member', '-- see "Jobs that run once" in doc/using/neighbors.md'
	FROM pg_extension WHERE extname = 'pg_cron'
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
	SELECT 'error', 'subscription ' || quote_ident(subname), 'uses two_phase, but a transaction that writes replicated tables cannot be prepared',
		'-- create it again without that option'
	FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database() AND subtwophasestate <> 'd'
	UNION ALL
	SELECT 'info', 'database ' || quote_ident(datname), 'is not replicated: only one database of a server is', NULL
	FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())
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
		('index jobs', 1),
		('merging', EXISTS (SELECT FROM quorum.tables WHERE is_asynchronous)::int),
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
	SELECT 'error', 'quorum.database', format('is %L: this database does not take part', current_setting('quorum.database')),
		format('ALTER SYSTEM SET quorum.database = %L -- and restart', current_database())
	WHERE current_setting('quorum.database') <> current_database()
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
	SELECT 'warning', 'quorum.ssl', 'is off: rows cross the network in clear', 'ALTER SYSTEM SET quorum.ssl = ''require'' -- on all members'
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
		AND (current_setting('quorum.serializable') = 'local' OR NOT quorum._version_at_least('1.1'))
	UNION ALL
	SELECT 'warning', 'max_worker_processes',
		format('is %s, but %s are needed (%s); parallel queries take further ones', current_setting('max_worker_processes'), sum(workers),
			string_agg(purpose || ': ' || workers, ', ')),
		format('ALTER SYSTEM SET max_worker_processes = %s -- and restart', greatest(sum(workers), 16))
	FROM quorum._workers_needed() HAVING sum(workers) > current_setting('max_worker_processes')::int
$$;

CREATE FUNCTION quorum.check_database() RETURNS TABLE (severity text, object text, problem text, fix text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY SELECT * FROM (SELECT * FROM quorum._check_settings() UNION ALL SELECT * FROM quorum._check_tables()) found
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
-- Index jobs (src/ddl/concurrent_index.c)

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
		WHERE backend_type = 'pg_quorum index worker' AND application_name = 'job ' || o.job_id;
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
-- Which index jobs may run side by side (src/ddl/concurrent_index.c)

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
	WHERE owner NOT IN (SELECT objid FROM pg_locks WHERE locktype = 'object' AND classid = 'quorum.index_job'::regclass)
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

-- The table beside rel that remembers the highest token of each resource.
CREATE FUNCTION quorum._fence_memory(rel regclass) RETURNS regclass
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
	SELECT r.relid::regclass FROM pg_trigger t
	JOIN quorum.replicated_table r
		ON r.table_id = split_part(encode(t.tgargs, 'escape'), '\000', 1)::integer
	WHERE t.tgrelid = rel AND t.tgname = 'quorum_fence'
$$;
GRANT EXECUTE ON FUNCTION quorum._fence_memory(regclass) TO quorum_admin;

-- fence_table(rel, key_expression, token_column) - refuse rows with a token that
-- is older than one seen for their resource before. Travels to all members.
CREATE FUNCTION quorum.fence_table(rel regclass, key_expression text, token_column name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $fence$
DECLARE
	rel_schema name;
	rel_name name;
	memory_name text;
	memory_id integer;
	column_type regtype;
BEGIN
	IF rel IS NULL OR key_expression IS NULL OR token_column IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'arguments of quorum.fence_table must not be null';
	END IF;
	SELECT n.nspname, c.relname INTO rel_schema, rel_name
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
	EXECUTE format(
		'INSERT INTO %I.%I SELECT (%s)::text, max(%I) FROM %s AS %I WHERE (%s) IS NOT NULL AND %I IS NOT NULL GROUP BY 1',
		rel_schema, memory_name, key_expression, token_column, rel, rel_name, key_expression, token_column);
	SELECT table_id INTO STRICT memory_id FROM quorum.replicated_table
	WHERE relid = format('%I.%I', rel_schema, memory_name)::regclass;
	PERFORM quorum.execute_ddl(format(
		'CREATE TRIGGER quorum_fence AFTER INSERT OR UPDATE ON %I.%I FOR EACH ROW EXECUTE FUNCTION quorum.fence_row(%L, %L, %L)',
		rel_schema, rel_name, memory_id, token_column, key_expression));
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
CREATE FUNCTION quorum._election_acquire(name text, wait interval, lease uuid) RETURNS bigint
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

CREATE FUNCTION quorum.election_leader(name text,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer, OUT elected_at timestamptz)
LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT l.token, v.value, l.node_name, l.pid, l.acquired_at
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
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND quorum._shown_token(g.token) = v.token);
	INSERT INTO quorum.election_value AS v VALUES (name, token, value)
	ON CONFLICT ON CONSTRAINT election_value_pkey DO UPDATE SET token = excluded.token, value = excluded.value
		WHERE v.token <= excluded.token;
	PERFORM quorum._election_notify(name, token);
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
	token bigint := quorum._election_acquire(name, wait, lease);
BEGIN
	IF token IS NULL OR value IS NULL THEN
		RETURN token;
	ELSIF octet_length(value) > 8192 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'value of a candidate is too long',
			DETAIL = 'The limit is 8 kB.';
	END IF;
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
-- it. There is no lease and no engine state outside these two tables.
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
	USING (owner IN (SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'MEMBER')) OR pg_has_role('quorum_admin', 'MEMBER'));
CREATE POLICY own ON quorum.saga AS RESTRICTIVE FOR INSERT WITH CHECK (owner = current_user);
-- the policy of quorum.saga decides which sagas are seen here
CREATE POLICY steer ON quorum.saga_step
	USING (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga));
CREATE POLICY own ON quorum.saga_step AS RESTRICTIVE FOR INSERT
	WITH CHECK (EXISTS (SELECT FROM quorum.saga s WHERE s.name = saga AND s.owner = current_user));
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

-- The name that stays right under any search_path, of a function that can be a step.
CREATE FUNCTION quorum._step_function(step regproc) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF step IS NOT NULL AND NOT EXISTS (SELECT FROM pg_proc WHERE oid = step AND prokind = 'f'
			AND proargtypes::text = 'jsonb'::regtype::oid::text AND prorettype = 'jsonb'::regtype AND NOT proretset) THEN
		RAISE undefined_function USING MESSAGE = format('function %s cannot be a step of a saga', step),
			HINT = format('Define it as %s(ctx jsonb) RETURNS jsonb.', step);
	END IF;
	RETURN (SELECT format('%s.%I', pronamespace::regnamespace, proname) FROM pg_proc WHERE oid = step);
END
$$;

CREATE FUNCTION quorum._start_saga(name text, input jsonb, steps regproc[], undo regproc[]) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
BEGIN
	IF name IS NULL OR coalesce(cardinality(steps), 0) = 0 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga needs a name and at least one step';
	ELSIF cardinality(undo) > cardinality(steps) THEN
		RAISE invalid_parameter_value USING MESSAGE = 'a saga cannot have more undo functions than steps';
	ELSIF NOT (SELECT rolcanlogin FROM pg_roles WHERE rolname = current_user) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('role "%s" cannot own a saga', current_user),
			DETAIL = 'The background worker that runs it connects as its owner, who has no LOGIN.',
			HINT = 'Start it as a role that may log in.';
	END IF;
	INSERT INTO quorum.saga (name, input) VALUES (name, input) ON CONFLICT DO NOTHING;
	IF NOT FOUND THEN
		IF EXISTS (SELECT FROM quorum.saga s WHERE s.name = name) THEN
			RETURN false;
		END IF;
		-- another role's: "exists already" would pass for "has been started"
		RAISE duplicate_object USING MESSAGE = format('saga "%s" exists, and belongs to another role', name),
			HINT = 'Begin the names of sagas with that of your application.';
	END IF;
	INSERT INTO quorum.saga_step (saga, step, action, undo)
	SELECT name, i, quorum._step_function(steps[i]), quorum._step_function(undo[i])
	FROM generate_subscripts(steps, 1) i;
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

-- A step was done or undone: the saga goes on, or ends.
CREATE FUNCTION quorum._saga_advance(saga text, step integer, state text, result jsonb, note text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	s quorum.saga;
BEGIN
	UPDATE quorum.saga_step x SET state = state, result = coalesce(result, x.result), note = note
	WHERE x.saga = saga AND x.step = step;
	UPDATE quorum.saga x SET attempts = 0, next_try = clock_timestamp(),
		error = CASE x.state WHEN 'running' THEN NULL ELSE x.error END,		-- why it went back
		state = CASE x.state WHEN 'stuck' THEN 'compensating' ELSE x.state END
	WHERE x.name = saga RETURNING * INTO s;
	IF (quorum._saga_current_step(s)).step IS NULL THEN
		UPDATE quorum.saga x SET state = CASE s.state WHEN 'running' THEN 'done' ELSE 'compensated' END
		WHERE x.name = saga;
	END IF;
END
$$;

-- An attempt has failed: once more after 200 ms, then twice as long each time. Five failed
-- attempts of a step start the undo; ten of an undo need an administrator.
CREATE FUNCTION quorum._saga_failed(saga text, error text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.saga s SET error = $2,
		next_try = clock_timestamp() + least(interval '200 ms' * 2 ^ s.attempts, interval '1 min'),
		attempts = CASE WHEN s.state = 'running' AND s.attempts >= 4 THEN 0 ELSE s.attempts + 1 END,
		state = CASE WHEN s.state = 'running' AND s.attempts >= 4 THEN 'compensating'
			WHEN s.state = 'compensating' AND s.attempts >= 9 THEN 'stuck' ELSE s.state END
	WHERE s.name = saga
$$;

-- One step of a saga, in the caller's transaction. True: there is more to do at once.
-- Steps that fail say so in the saga; only errors that a retry cures leave here. Only
-- the owner runs it: the owner's functions would have the rights of any other role.
CREATE FUNCTION quorum._run_saga_step(saga text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(saga);
	t quorum.saga_step := quorum._saga_current_step(s);
	call text;
	ctx jsonb;
	result jsonb;
BEGIN
	IF s.owner OPERATOR(pg_catalog.<>) current_user THEN
		RAISE insufficient_privilege USING MESSAGE = pg_catalog.format('saga "%s" can be run by its owner only', saga),
			HINT = 'quorum.retry_saga has it run in the background, as its owner, at once.';
	ELSIF s.state OPERATOR(pg_catalog.=) ANY ('{done,compensated,stuck}') THEN
		RETURN false;
	ELSIF t.step IS NULL THEN		-- cancelled before its first step
		PERFORM quorum._saga_advance(saga, NULL, NULL, NULL);
		RETURN false;
	END IF;
	call := CASE s.state WHEN 'running' THEN t.action ELSE t.undo END;
	IF call IS NULL AND s.state OPERATOR(pg_catalog.=) 'running' THEN
		UPDATE quorum.saga_step x SET state = 'begun'
		WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.step OPERATOR(pg_catalog.=) t.step AND x.state OPERATOR(pg_catalog.=) 'new';
		UPDATE quorum.saga x SET next_try = 'infinity' WHERE x.name OPERATOR(pg_catalog.=) s.name;
		RETURN false;				-- until finish_step or fail_step
	END IF;
	IF call IS NOT NULL THEN
		ctx := pg_catalog.jsonb_build_object('saga', s.name, 'step', t.step, 'attempt', s.attempts OPERATOR(pg_catalog.+) 1,
			'key', pg_catalog.format('%s/%s', s.name, t.step), 'input', s.input, 'results', coalesce(
				(SELECT pg_catalog.jsonb_object_agg(x.step, x.result) FROM quorum.saga_step x
				WHERE x.saga OPERATOR(pg_catalog.=) s.name AND x.state OPERATOR(pg_catalog.=) 'done'), '{}'));
		BEGIN
			EXECUTE pg_catalog.format('SELECT %s($1)', call) INTO result USING ctx;
			SET CONSTRAINTS ALL IMMEDIATE;	-- or COMMIT would fail, again and again, and no attempt be counted
		EXCEPTION
			WHEN serialization_failure OR deadlock_detected THEN
				RAISE;
			WHEN OTHERS THEN
				PERFORM quorum._saga_failed(s.name, pg_catalog.format('step %s: %s (%s)', t.step, SQLERRM, SQLSTATE));
				RETURN false;
		END;
	END IF;
	PERFORM quorum._saga_advance(s.name, t.step, CASE s.state WHEN 'running' THEN 'done' ELSE 'undone' END, result);
	RETURN true;
END
$$;

-- run_saga(name) - here and now, until it ends, has to wait, or a step fails.
CREATE PROCEDURE quorum.run_saga(saga text) LANGUAGE plpgsql AS $$
DECLARE
	more boolean;
BEGIN
	LOOP
		more := quorum._run_saga_step(saga);
		COMMIT;
		EXIT WHEN NOT more;
	END LOOP;
END
$$;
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
		RETURN true;
	ELSIF t.state = 'done' THEN
		RETURN false;				-- said twice
	END IF;
	RAISE object_not_in_prerequisite_state USING
		MESSAGE = format('step %s of saga "%s" is not waited for', $2, saga),
		DETAIL = format('The saga is %s, the step %s.', s.state, t.state);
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

CREATE FUNCTION quorum.cancel_saga(name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	s quorum.saga := quorum._saga_for_update(name);
BEGIN
	IF s.state = 'done' THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = format('saga "%s" is done', name),
			HINT = 'What it did can be undone by another saga.';
	END IF;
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
		attempts = 0, next_try = clock_timestamp()
	WHERE x.name = s.name AND x.state IN ('running', 'compensating', 'stuck');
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
-- Transactions over this cluster and other PostgreSQL servers (doc/using/two-phase-commit.md)

-- The gid for PREPARE TRANSACTION on another server, for work that must commit if and only if
-- this transaction does. '/' and anything else may be appended.
CREATE FUNCTION quorum._gid_prefix() RETURNS text LANGUAGE sql STABLE
RETURN format('quorum/%s/', (SELECT cluster_id FROM quorum.status));

CREATE FUNCTION quorum.prepare_gid() RETURNS text LANGUAGE sql VOLATILE
RETURN quorum._gid_prefix() || quorum.current_xact_id();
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

-- The servers that are queried. Their answers can abort transactions, so the right to create a
-- foreign server must not be enough to add one.
CREATE FUNCTION quorum._resolved_servers() RETURNS SETOF name
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT m.srvname FROM pg_user_mappings m JOIN pg_foreign_server s ON s.oid = m.srvid
	WHERE m.usename = 'quorum_admin' AND pg_has_role(s.srvowner, 'quorum_admin', 'MEMBER') ORDER BY 1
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
					status := quorum.xact_status(quorum._gid_xact_id(gid));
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
		command := CASE quorum.xact_status(quorum._gid_xact_id(x.gid), decide => true)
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

-- n counts on when the register is deleted, while versions begin again. A row without an id has
-- the highest n and version among the forgotten operations of its kind.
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

-- What is known of one operation: n, version and value_hash if it is remembered.
CREATE FUNCTION quorum._register_recall(ops jsonb, op text, OUT n bigint, OUT version bigint, OUT value_hash bigint,
	OUT last_n bigint, OUT forgotten_n bigint, OUT forgotten_version bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	wanted text := quorum._register_op_id(op);
	kind boolean := quorum._register_op_is_named(op);
BEGIN
	SELECT max(o.n) FILTER (WHERE id = wanted), max(o.version) FILTER (WHERE id = wanted),
		max(o.value_hash) FILTER (WHERE id = wanted), coalesce(max(o.n), 0),
		coalesce(max(o.n) FILTER (WHERE id IS NULL AND named = kind), 0),
		coalesce(max(o.version) FILTER (WHERE id IS NULL AND named = kind), 0)
	INTO n, version, value_hash, last_n, forgotten_n, forgotten_version
	FROM quorum._register_ops(ops) o;
END
$$;

-- Adds an operation. For a deletion, version is the one that would have come next.
CREATE FUNCTION quorum._register_remember(ops jsonb, op text, n bigint, version bigint, value_hash bigint) RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	kind boolean := quorum._register_op_is_named(op);
BEGIN
	IF jsonb_typeof(ops) = 'object' AND NOT quorum._version_at_least('1.1') THEN
		RETURN (SELECT coalesce(jsonb_object_agg(k, v), '{}')
			FROM (SELECT k, v FROM jsonb_each(ops) e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, $4);
	END IF;
	RETURN (
		WITH o AS (
			SELECT *, id IS NOT NULL
				AND row_number() OVER (PARTITION BY named ORDER BY n DESC) <= CASE WHEN named THEN 256 ELSE 64 END AS stays
			FROM (SELECT * FROM quorum._register_ops(ops)
				UNION ALL SELECT $3, kind, quorum._register_op_id(op), $4, CASE WHEN kind THEN $5 END) o)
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
-- leader (doc/using/registers.md has the algorithm with the code that does each part)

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

-- Whose majority counts: node_ids of the voters. While they change there are two sets, and
-- a round needs a majority of the new one and half of the old one. A replicated table, so all members pass through the
-- same versions; an acceptor takes part only in rounds of the version that it has applied.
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
	SELECT version = config FROM quorum.register_config FOR SHARE
$$;

-- The lock keeps the floor from rising before this transaction has ended.
CREATE FUNCTION quorum._register_is_recent(node_id bigint, ballot quorum.hlc) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	LOCK quorum.register IN ROW EXCLUSIVE MODE;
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
	SELECT c.version = config, s.node_id, coalesce(to_jsonb(r), '{"accepted": null, "value": null, "version": 0}')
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
		state := to_jsonb(r) || jsonb_build_object('excess', excess);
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
	LOCK quorum.register IN SHARE MODE;
	INSERT INTO quorum.register_floor AS f VALUES ($3, before)
	ON CONFLICT ON CONSTRAINT register_floor_pkey DO UPDATE SET promised = greatest(f.promised, before);
	SELECT jsonb_build_object('set', coalesce(jsonb_agg(name) FILTER (WHERE version > 0), '[]'),
		'unset', coalesce(jsonb_agg(name) FILTER (WHERE version = 0 AND quorum.hlc_physical(promised) < before), '[]'))
	INTO state FROM quorum.register x WHERE x.node_id = $3;
END
$$;

CREATE FUNCTION quorum._register_forget(names text[], before timestamptz, OUT ok boolean, OUT node_id bigint, OUT state jsonb)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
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
	owner := quorum._tag_owner(owner);
	caller := quorum._tag_owner(caller);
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
	IF EXISTS (SELECT FROM quorum._retired_tag WHERE tag = (state->>'owner')::name AND role IS NULL) THEN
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
	until timestamptz := clock_timestamp() + interval '10 s';
	attempt integer := 0;
BEGIN
	IF name IS NULL THEN
		RAISE null_value_not_allowed USING MESSAGE = 'name of a register must not be null';
	ELSIF octet_length(name) NOT BETWEEN 1 AND 1024 THEN
		RAISE invalid_parameter_value USING MESSAGE = 'name of a register must have 1 to 1024 bytes';
	ELSIF octet_length(new_value::text) > 65536 OR octet_length(op) > 1024 THEN
		RAISE program_limit_exceeded USING MESSAGE = 'a register holds 64 kB at most, and the name of an operation has 1024 bytes';
	ELSIF change THEN
		op := coalesce(op, 'pg_' || gen_random_uuid());
	END IF;
	LOOP
		config := quorum._register_config_now();
		IF NOT change AND special <> 'rewrite' OR special = 'delete' AND NOT in_doubt THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters);
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				best := quorum._register_unless_dropped(answer.states[1]);
				value := nullif(best->'value', 'null'); version := best->'version';
				applied := false;
				IF NOT change THEN
					RETURN;
				ELSIF version = 0 THEN		-- there is nothing to delete
					past := quorum._register_recall(best->'ops', op);
					applied := past.n IS NOT NULL;
					IF NOT applied AND may_be_repeated AND past.forgotten_version > coalesce(expected, 0) THEN
						PERFORM quorum._register_report_forgotten(name, op);
					END IF;
					RETURN;
				END IF;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters);
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay
			SELECT s INTO best FROM unnest(answer.states) s ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			best := quorum._register_unless_dropped(best);
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			past := quorum._register_recall(ops, op);
			applied := change AND past.n IS NOT NULL;
			IF applied THEN		-- by an earlier attempt, whose value may have been replaced since
				IF past.n < past.last_n AND special <> 'delete' THEN
					IF past.value_hash <> value_hash THEN
						RAISE invalid_parameter_value USING
							MESSAGE = format('operation "%s" has set register "%s" to another value', op, name),
							DETAIL = format('It has made version %s.', past.version),
							HINT = 'Repeat an operation with the same arguments, and give a new one a new name.';
					END IF;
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
				ops := quorum._register_remember(ops, op, past.last_n + 1, version + 1, value_hash);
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
			answer := quorum._ask_acceptors(question, config.old_voters, config.new_voters);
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
		-- another proposer was first: let it finish
		attempt := attempt + 1;
		PERFORM pg_sleep(random() * least(0.002 * attempt, 0.1));
	END LOOP;
END
$$;

-- The set of voters as this member has applied it. The first operation of all makes it.
CREATE FUNCTION quorum._register_config_now() RETURNS quorum.register_config
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
BEGIN
	SELECT * INTO config FROM quorum.register_config;
	IF NOT FOUND THEN
		PERFORM quorum._query_self('SELECT quorum._register_reconfigure()');
		SELECT * INTO config FROM quorum.register_config;
		IF NOT FOUND THEN
			RAISE serialization_failure USING MESSAGE = 'registers were set up after this transaction''s snapshot', HINT = 'Retry.';
		END IF;
	END IF;
	RETURN config;
END
$$;

-- Follows changes of the voters, one transaction a step: (1) both sets count, (2) every
-- register is accepted by majorities of both, (3) the new set alone counts. True: a step was
-- made, and there may be another one. Called by the leader's scheduler.
CREATE FUNCTION quorum._register_reconfigure() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	config quorum.register_config;
	voters bigint[] := (SELECT array_agg(node_id ORDER BY node_id) FROM quorum.members WHERE is_voter);
	cluster uuid := (SELECT cluster_id FROM quorum.status);
	name text;
	answer record;
BEGIN
	-- not locked: the acceptor on this member has to read it, too
	SELECT * INTO config FROM quorum.register_config;
	IF NOT FOUND THEN
		INSERT INTO quorum.register_config VALUES (1, cluster, 1, voters, voters) ON CONFLICT DO NOTHING;
		RETURN true;
	ELSIF config.cluster_id <> cluster THEN		-- force_new_cluster: the others are gone
		UPDATE quorum.register_config SET cluster_id = cluster, version = version + 1, old_voters = voters, new_voters = voters
		WHERE version = config.version;
		RETURN true;
	ELSIF config.old_voters <> config.new_voters THEN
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
	ELSIF config.new_voters <> voters THEN
		UPDATE quorum.register_config SET version = version + 1, new_voters = voters WHERE version = config.version;
		RETURN true;
	END IF;
	RETURN false;
END
$$;

-- Removes the rows of deleted registers, and promises that came to nothing. An older value must
-- not come back, so every member has to confirm that it has none, and will accept none. The rows
-- outlast the attempts of any operation, which finds itself in their ops. Called by the leader.
CREATE FUNCTION quorum._register_purge() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	before timestamptz := quorum.hlc_physical(quorum.hlc_now()) - interval '15 s';
	everyone bigint[] := quorum._register_everyone();
	answer record;
	disputed text[];
	unset text[];
BEGIN
	-- Rows that only other members have are rare, and looked for once a minute.
	IF NOT quorum._version_at_least('1.1') OR extract(second FROM now()) > 5 AND
			NOT EXISTS (SELECT FROM quorum.register WHERE version = 0 AND quorum._register_is_obsolete(promised, ops, before)) THEN
		RETURN;
	END IF;
	answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_raise_floor(%L)', before), everyone, everyone);
	IF NOT answer.granted THEN
		RETURN;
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
	quorum._register_raise_floor(timestamptz), quorum._register_forget(text[], timestamptz), quorum._register_purge() FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb), quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name, text), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;
GRANT SELECT ON quorum.registers TO PUBLIC;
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
	sent_at quorum.hlc NOT NULL,	-- the timestamp of that batch's entry
	seen bigint NOT NULL			-- the changes in its later batches have seen this entry
);
COMMENT ON TABLE quorum.async_member IS 'internal: the last merged batch of each member';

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
	INSERT INTO async_member AS m VALUES (b.node_id, b.batch, b.timestamp, b.seen) ON CONFLICT (node_id)
	DO UPDATE SET batch = b.batch, sent_at = b.timestamp, seen = greatest(m.seen, b.seen) WHERE m.batch < b.batch;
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
BEGIN
	SELECT CASE WHEN EXISTS (SELECT FROM async_batch b WHERE b.node_id = me AND b.batch = s.batch) THEN 0 ELSE s.count END
	INTO n FROM async_sending s;
	IF NOT FOUND THEN
		INSERT INTO async_sending SELECT * FROM _async_next_batch(me) b WHERE b.count > 0 RETURNING count INTO n;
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

-- Needs no quorum. Until it is merged, the command itself marks the conflict on this member.
CREATE FUNCTION quorum._async_resolve(id bigint, resolved boolean, reason text DEFAULT NULL) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._async_put_command(-id, json_build_object('conflict', id, 'resolved', resolved, 'reason', reason)::text)
$$;

-- Runs as the table's owner. "kept" is the row as it is now, so the result overwrites nothing unseen.
CREATE FUNCTION quorum._async_call(rel regclass, merge_function text, path text, key jsonb, arguments jsonb) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	statement text;
BEGIN
	SELECT format($sql$
		WITH kept AS MATERIALIZED (
			SELECT t.*::%1$s AS r FROM %1$s t, jsonb_populate_record(NULL::%1$s, $1) k WHERE (%3$s) = (%4$s) FOR UPDATE OF t),
		result AS MATERIALIZED (
			SELECT %2$s(jsonb_populate_record(NULL::%1$s, $2), (SELECT r FROM kept), jsonb_populate_record(NULL::%1$s, $3)) AS r),
		updated AS (
			UPDATE %1$s t SET (%5$s) = ROW(%6$s) FROM result, jsonb_populate_record(NULL::%1$s, $1) k
			WHERE (%3$s) = (%4$s) AND NOT result.r IS NULL)
		INSERT INTO %1$s (%5$s) SELECT %6$s FROM result WHERE NOT result.r IS NULL AND NOT EXISTS (SELECT FROM kept) $sql$,
		rel, merge_function,
		string_agg(format('t.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('k.%I', attname), ', ') FILTER (WHERE key ? attname),
		string_agg(format('%I', attname), ', '), string_agg(format('(result.r).%I', attname), ', '))
	INTO statement FROM pg_attribute WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
	PERFORM set_config('search_path', path, true);
	EXECUTE statement USING coalesce(nullif(arguments->'lost', 'null'), nullif(arguments->'base', 'null'), '{}') || key,
		nullif(arguments->'base', 'null'), nullif(arguments->'lost', 'null');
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
			relid, merge_function, search_path, c.key, c.arguments))
		FROM async_table JOIN replicated_table USING (table_id)
		WHERE table_id = c.row_id >> 32 AND asynchronous AND relid IS NOT NULL AND merge_function IS NOT NULL;
		PERFORM _async_resolve(c.id, FOUND);
	EXCEPTION
		WHEN transaction_rollback OR lock_not_available THEN
			RAISE;
		WHEN OTHERS OR query_canceled OR assert_failure THEN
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

CREATE VIEW quorum._async_tables AS
SELECT table_id FROM quorum.replicated_table WHERE asynchronous AND relid IS NOT NULL;

-- Before this member sends anything; false until the log is merged up to that entry. A clone drops
-- the changes of the member that it was copied from. Those of a removed member are sent as ours.
CREATE FUNCTION quorum._async_adopt(upto bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM status);
	peers bigint[] := ARRAY(SELECT node_id FROM members WHERE node_id <> me);
BEGIN
	PERFORM FROM async_progress FOR UPDATE;
	IF EXISTS (SELECT FROM async_batch WHERE entry <= upto) THEN
		RETURN false;
	END IF;
	DELETE FROM async_sending WHERE node_id <> me;
	IF EXISTS (SELECT FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers)) THEN
		PERFORM _async_rewind(table_id) FROM _async_tables;
		DELETE FROM async_change c WHERE hlc_node(c.timestamp) = ANY (peers);
		PERFORM _async_replay(table_id) FROM _async_tables;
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

-- Afterwards: the source's log rows, with those of our changes on top that the source has not merged.
-- Nor need it have merged the batches that sessions here have seen, so that is done at once.
CREATE FUNCTION quorum._async_after_sync() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, quorum, pg_temp AS $$
	SELECT _async_rewind(table_id) FROM _async_tables;
	DELETE FROM async_change;
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id), unnest(s.timestamps) t
	WHERE s.batch <= m.batch AND o.timestamp = t;
	-- Batches that we know nothing of: this is a restored backup, whose original went on sending.
	DELETE FROM async_own o USING async_sending s JOIN async_member m USING (node_id)
	WHERE s.batch < m.batch AND hlc_node(o.timestamp) = node_id AND o.timestamp <= m.sent_at;
	DELETE FROM async_sending s WHERE s.count = 0 OR batch <= (SELECT batch FROM async_member m WHERE m.node_id = s.node_id);
	INSERT INTO async_change SELECT * FROM async_own;
	DELETE FROM async_own;
	SELECT _async_replay(table_id) FROM _async_tables;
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
		OR EXISTS (SELECT FROM pg_inherits WHERE rel IN (inhrelid, inhparent))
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
			OR a.atttypid = 'bpchar'::regtype AND a.atttypmod < 0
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
	RETURN format('UPDATE quorum.async_table SET merge_function = %L, search_path = %L WHERE table_id = %s',
		qualified, path, (SELECT table_id FROM quorum.replicated_table WHERE relid = rel));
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
		FROM quorum.register_config c,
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
	RETURN progress;
END
$$;
REVOKE ALL ON FUNCTION quorum._subscription_node(bigint, bigint), quorum._subscription_start(bigint, bigint, bigint) FROM PUBLIC;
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
	SELECT EXISTS (SELECT FROM quorum.difference WHERE skipped IS NOT NULL AND node_name = current_setting('quorum.node_name'))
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
	LOCK quorum._feed_slot IN ROW SHARE MODE;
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
	IF EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ^@ 'pg_quorum_feed_' AND slot_name NOT IN (SELECT slot FROM quorum._feed)) THEN
		LOCK quorum._feed_slot IN EXCLUSIVE MODE NOWAIT;
		PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
		WHERE slot_name ^@ 'pg_quorum_feed_' AND NOT active AND slot_name NOT IN (
			SELECT slot FROM quorum._feed UNION ALL SELECT slot FROM quorum._feed_slot WHERE unclaimed_since > now() - interval '1 min');
	END IF;
EXCEPTION WHEN lock_not_available THEN
	RETURN;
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
CREATE FUNCTION quorum._check_feeds() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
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

-- The newest value of each register: of a majority if one answers, and of this server.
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
			SELECT r.* FROM unnest(states) s, jsonb_populate_recordset(NULL::quorum.register, s) r UNION ALL TABLE quorum.register) known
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

CREATE FUNCTION quorum._dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'tokens', jsonb_build_object('last', last) FROM quorum._last_token() last WHERE last > 0
	UNION ALL
	SELECT 'database', to_jsonb(d) FROM quorum.replicated_database d
	UNION ALL
	SELECT 'schema', to_jsonb(s) FROM quorum.replicated_schema s
	UNION ALL
	SELECT 'table', jsonb_strip_nulls(jsonb_build_object('name', relid::regclass, 'asynchronous', asynchronous,
		'merge_function', a.merge_function, 'search_path', a.search_path,
		'merge_methods', (SELECT jsonb_object_agg(column_name, method) FROM quorum.async_column c WHERE c.table_id = a.table_id)))
	FROM quorum.replicated_table r LEFT JOIN quorum.async_table a ON a.table_id = r.table_id AND asynchronous WHERE relid IS NOT NULL
	UNION ALL
	SELECT 'fence', jsonb_build_object('table', tgrelid::regclass, 'memory', memory)
	FROM (SELECT tgrelid FROM quorum._fence_trigger OFFSET 0) t, quorum._fence_memory(tgrelid) memory WHERE memory IS NOT NULL
	UNION ALL
	SELECT 'register', * FROM quorum._dumped_registers()
	UNION ALL
	SELECT 'saga', jsonb_build_object('owner', owner, 'saga', s, 'steps', ARRAY(SELECT t FROM quorum.saga_step t WHERE saga = s.name ORDER BY step))
	FROM quorum.saga s
	UNION ALL
	TABLE quorum._restored
$$;

-- Any role may dump, and gets the sagas that the policy of quorum.saga would show it, and the registers if it may read them.
CREATE FUNCTION quorum.dumped_state(OUT kind text, OUT data jsonb) RETURNS SETOF record
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	caller pg_roles := (SELECT r FROM pg_roles r WHERE rolname = coalesce(nullif(current_setting('role'), 'none'), session_user));
	restricted text := nullif(current_setting('restrict_nonsystem_relation_kind', true), '');
BEGIN
	PERFORM quorum._refuse_on_witness();	-- its dump would pass for that of an empty database
	-- pg_dump forbids views, which it could be made to read by other roles. Ours cannot be replaced.
	PERFORM set_config('restrict_nonsystem_relation_kind', '', true) WHERE restricted IS NOT NULL;
	RETURN QUERY SELECT * FROM quorum._dumped_state() s
	WHERE CASE s.kind
		WHEN 'saga' THEN caller.rolbypassrls OR EXISTS (
			SELECT FROM pg_roles WHERE rolname IN (s.data->>'owner', 'quorum_admin') AND pg_has_role(caller.oid, oid, 'MEMBER'))
		WHEN 'register' THEN has_function_privilege(caller.oid, 'quorum.register_get(text)', 'EXECUTE')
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
COMMENT ON COLUMN quorum.dump.kind IS 'tokens, database, schema, table, fence, register or saga';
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

-- Those that foreign keys refer to come first.
CREATE FUNCTION quorum._restore_replicated_tables() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	missing regclass[];
	ready regclass[];
BEGIN
	PERFORM quorum.add_database(except_schemas) FROM quorum._restored, jsonb_populate_record(NULL::quorum.replicated_database, data)
	WHERE kind = 'database' AND NOT EXISTS (TABLE quorum.replicated_database) LIMIT 1;
	PERFORM quorum.add_schema(nspname) FROM pg_namespace
	WHERE nspname IN (SELECT data->>'schema_name' FROM quorum._restored WHERE kind = 'schema' EXCEPT TABLE quorum.replicated_schema);
	LOOP
		missing := ARRAY(SELECT rel FROM quorum._restored, to_regclass(data->>'name') rel WHERE kind = 'table' AND rel IS NOT NULL
			EXCEPT SELECT rel FROM quorum.tables);
		EXIT WHEN missing = '{}';
		ready := ARRAY(SELECT rel FROM unnest(missing) rel WHERE NOT EXISTS (
			SELECT FROM pg_constraint WHERE conrelid = rel AND confrelid <> rel AND confrelid = ANY (missing)));
		PERFORM quorum.add_table(rel) FROM unnest(coalesce(nullif(ready, '{}'), missing)) rel;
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
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	unknown text := (SELECT min(kind) FROM quorum._restored
		WHERE kind NOT IN ('tokens', 'database', 'schema', 'table', 'fence', 'register', 'saga'));
	last_token bigint := greatest((SELECT max((data->'last')::bigint) FROM quorum._restored WHERE kind = 'tokens'),
		(SELECT max(quorum._highest_token(to_regclass(data->>'memory'))) FROM quorum._restored WHERE kind = 'fence'));
BEGIN
	IF (SELECT cluster_id IS NULL FROM quorum.status) OR current_database() <> current_setting('quorum.database') THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'this database is not part of a cluster',
			HINT = 'Call quorum.create_cluster() first.';
	ELSIF unknown IS NOT NULL THEN
		RAISE feature_not_supported USING MESSAGE = 'the dump was written by a newer version of pg_quorum',
			DETAIL = format('Its kind of state "%s" is unknown.', unknown), HINT = 'Install that version or a later one on all members.';
	END IF;
	PERFORM quorum.require_version('1.1', 'finish_restore()');

	-- These two are no part of the transaction, and come before it holds any locks.
	IF last_token > quorum._last_token() THEN
		PERFORM quorum._submit_statement(format('SELECT quorum._raise_token_base(%s)', last_token));
	END IF;
	PERFORM quorum._restore_register(data) FROM quorum._restored WHERE kind = 'register';

	PERFORM quorum._restore_replicated_tables();
	PERFORM quorum._restore_asynchronous(to_regclass(data->>'name'), data) FROM quorum._restored WHERE kind = 'table' AND (data->'asynchronous')::boolean;
	PERFORM quorum._restore_fence(to_regclass(data->>'table'), to_regclass(data->>'memory')) FROM quorum._restored WHERE kind = 'fence';
	WITH added AS (
		INSERT INTO quorum.saga SELECT s.* FROM quorum._restored, jsonb_populate_record(NULL::quorum.saga, data->'saga') s WHERE kind = 'saga'
		ON CONFLICT DO NOTHING RETURNING name)
	INSERT INTO quorum.saga_step SELECT s.* FROM quorum._restored, jsonb_populate_recordset(NULL::quorum.saga_step, data->'steps') s
	WHERE kind = 'saga' AND s.saga IN (TABLE added) ON CONFLICT DO NOTHING;
	DELETE FROM quorum._restored;
END
$$;
COMMENT ON FUNCTION quorum.finish_restore() IS
	'after a dump was restored on this member: sets up its replicated and asynchronous tables, fences, registers and sagas, '
	'and makes fencing tokens go on above those of the dumped cluster. For superusers';

REVOKE ALL ON FUNCTION quorum._dumped_registers(), quorum._last_token(), quorum._dumped_state(), quorum._set_aside(),
	quorum._restore_replicated_tables(), quorum._restore_asynchronous(regclass, jsonb), quorum._set_merge_function_under(regclass, regproc, text),
	quorum._highest_token(regclass), quorum._restore_fence(regclass, regclass), quorum._restore_register(jsonb),
	quorum.finish_restore() FROM PUBLIC;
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

-- Why that member cannot connect to the SQL port of another one, or NULL.
CREATE FUNCTION quorum._sql_failure(node_id bigint) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_sql_failure' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- Is that member out of service because of quorum.max_member_lag?
CREATE FUNCTION quorum._is_behind(node_id bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_behind' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

-- How many of the cluster's prepared transactions that member could not prepare itself.
CREATE FUNCTION quorum._failed_prepares(node_id bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_failed_prepares' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.health AS
WITH s AS MATERIALIZED (
	SELECT *, role IN ('stopped', 'fenced', 'removed') AS is_out FROM quorum._status()
), m AS MATERIALIZED (
	SELECT m.*, r.*, m.node_id = s.node_id AS is_self, s.is_out AND m.node_id = s.node_id AS is_out,
		-- by the others that can be reached; from here, reachable says it
		(SELECT string_agg(o.node_name, ', ' ORDER BY o.node_name) FROM quorum._members() o JOIN quorum._reports() r USING (node_id)
			WHERE o.reachable AND m.node_name = ANY (string_to_array(r.not_reached, ', '))) AS missed_by
	FROM s, quorum._members() m
	LEFT JOIN quorum._reports() r(id, server_version, sends_clear_text, clock_fenced, clock_offset, disk_free, disk_size,
		certificate_expires, commits, conflicts, copy_phase, copied_bytes, copy_total, not_reached, detail) ON r.id = m.node_id
), v AS (
	SELECT count(*) AS voters, count(*) FILTER (WHERE reachable) AS reached FROM m WHERE is_voter
), checks AS (
	SELECT 1 AS rank, 'quorum' AS check_name, NULL AS node_name,
		CASE WHEN s.role = 'standby' THEN 'ok'
			WHEN s.cluster_id IS NULL OR s.is_out OR NOT s.has_quorum THEN 'critical'
			WHEN s.leader IS NULL OR (v.voters > 2 AND v.reached <= v.voters / 2 + 1) THEN 'warning' ELSE 'ok' END AS state,
		CASE WHEN s.cluster_id IS NULL OR s.is_out OR s.role = 'standby' THEN coalesce(s.detail, 'this server is not part of a cluster')
			ELSE format('%s of %s voting members reached, %s', v.reached, v.voters, coalesce(s.leader || ' leads', 'no leader')) END AS detail,
		CASE WHEN s.cluster_id IS NULL THEN 'Call quorum.create_cluster() or quorum.join_cluster().'
			WHEN s.is_out THEN 'Use another member meanwhile; see the server log of this one.'
			WHEN NOT s.has_quorum THEN 'Nothing can be committed. Start the other members, or repair the network; quorum.force_new_cluster() if they are lost permanently.'
			WHEN s.leader IS NULL THEN 'An election should end within seconds.'
			ELSE 'The next failure stops writes: bring the missing members back, or remove and replace them.' END AS hint
	FROM s, v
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
		CASE WHEN is_out OR NOT reachable THEN 'critical' WHEN missed_by IS NOT NULL OR detail IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN is_out THEN 'takes no part in the cluster'
			WHEN NOT reachable THEN 'not reached'
			WHEN missed_by IS NOT NULL THEN 'not reached by ' || missed_by
			ELSE coalesce(detail, 'reached') END,
		CASE WHEN NOT is_out AND reachable AND missed_by IS NULL THEN 'See quorum.status on that member, and its server log.'
			ELSE 'Is the server running, and is ' || address || ' open to the other members?' END
	FROM m
	UNION ALL
	SELECT 3, 'lag', node_name,
		CASE WHEN is_behind OR lag_seconds > 60 THEN 'critical' WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END || CASE WHEN is_behind THEN '; takes no writes and does not lead (quorum.max_member_lag)' ELSE '' END,
		CASE WHEN stopped_index IS NOT NULL THEN 'See the check "apply".'
			WHEN copy_phase IS NOT NULL THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m, quorum._is_behind(node_id) is_behind WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' ELSE 'ok' END,
		CASE WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason) ELSE 'the log is being applied' END,
		CASE WHEN stopped_reason LIKE 'table sync failed%' THEN
				'It cannot catch up, and does not serve. Remove the cause there if you can. Otherwise give it a new data directory, and call quorum.join_cluster() with replace => true.'
			ELSE 'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().' END
	FROM m WHERE reachable
	UNION ALL
	SELECT 5, 'clock', node_name,
		CASE WHEN clock_fenced THEN 'critical' WHEN abs(clock_offset) > max_offset / 2 THEN 'warning' ELSE 'ok' END,
		CASE WHEN abs(clock_offset) < 0.0005 THEN 'agrees with the others'
			ELSE format('%s ms from the others', round((-clock_offset * 1000)::numeric)) END || CASE WHEN clock_fenced THEN '; does not lead' ELSE '' END,
		'Check its time synchronisation (chronyc tracking, timedatectl).'
	FROM m, (SELECT extract(epoch FROM current_setting('quorum.max_clock_offset')::interval) AS max_offset) o
	WHERE reachable AND server_version IS NOT NULL
	UNION ALL
	SELECT 5, 'clock', NULL, 'warning',
		format('the hybrid clock is %s s ahead of the time of day, and goes on by its counter', round(extract(epoch FROM lead))),
		'Wall clocks were set back. Commits go on, with timestamps from the future until the time of day has caught up.'
	FROM (SELECT quorum.hlc_physical(clock) - clock_timestamp() AS lead FROM quorum._clock_state() WHERE NOT fenced) c
	WHERE lead > 2 * current_setting('quorum.max_clock_offset')::interval + interval '2 s'
	UNION ALL
	SELECT 6, 'disk', node_name,
		CASE WHEN disk_free < disk_size * 0.05 THEN 'critical' WHEN disk_free < disk_size * 0.1 THEN 'warning' ELSE 'ok' END,
		format('%s of %s free', pg_size_pretty(disk_free), pg_size_pretty(disk_size)),
		'Make room: a member whose disk is full stops to acknowledge, and does not lead.'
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
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(d.rel::text, ', ' ORDER BY d.rel::text)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.' ||
			CASE WHEN bool_or(d.rel = 'pg_largeobject'::regclass) THEN ' For large objects, quorum.resync_large_objects() does.' ELSE '' END
	FROM m LEFT JOIN quorum.differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
	UNION ALL
	SELECT 9, 'schema', node_name, 'critical',
		array_to_string((array_agg(object || ' ' || problem ORDER BY object))[:10], ', ') ||
			CASE WHEN count(*) > 10 THEN format(', and %s more', count(*) - 10) ELSE '' END,
		CASE WHEN bool_and(object ^@ 'version of ') THEN
			'Give all members the same version of the C library or ICU; then REINDEX and REFRESH VERSION where it has changed.'
			ELSE 'quorum.verify() lists all. Correct them on that member with quorum.replicate_ddl = off, or replace the member.' END
	FROM m JOIN quorum._schema_difference USING (node_id)
	GROUP BY node_name
	UNION ALL
	SELECT 9, 'trials', node_name, 'warning', 'its schema statements are not tried on every member: ' || failure,
		'Members connect to each other as role quorum_member: see pg_hba.conf and ssl there, and quorum.ssl and quorum.copy_conninfo on this one.'
	FROM m, quorum._sql_failure(node_id) failure WHERE reachable AND failure IS NOT NULL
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
	SELECT 10, 'workers', node_name, 'warning', format('background jobs have lacked a worker slot for %s s', seconds),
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
	SELECT 11, 'restore', s.node_name, 'warning', 'the sagas, registers, fences and kinds of tables of a restored dump are not in effect',
		'Call quorum.finish_restore() on that member.'
	FROM s WHERE EXISTS (TABLE quorum._restored)
)
SELECT check_name, node_name, state, detail,
	CASE WHEN state = 'ok' THEN NULL
		-- the wording of src/lib/format.h
		WHEN detail LIKE '%written by a newer version of pg_quorum%' THEN
			'Install that version of pg_quorum or a later one on that server, restart it, and run ALTER EXTENSION pg_quorum UPDATE.'
		WHEN detail LIKE '%written by an earlier version of pg_quorum%' THEN 'Stop all members and run "pg_quorum upgrade" on each.'
		ELSE hint END AS hint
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
			m.copy_phase ? 'joining' : (m.kind === 'data' || m.role === 'leader' ? m.role : m.kind) + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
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
	$('summary').textContent = (c.leader ? c.leader + ' leads in term ' + c.term : 'no leader') + ', entry ' + c.commit_index + ', as seen from ' + c.node_name;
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
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, (m.reachable ? m.role : 'not reached') + (m.kind === 'data' ? '' : ' (' + m.kind + ')'), m.address, m.applied_index,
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

CREATE VIEW quorum.metrics AS
WITH s AS MATERIALIZED (SELECT * FROM quorum._status()),
r AS MATERIALIZED (SELECT * FROM quorum._stat_replication()),
m AS MATERIALIZED (
	SELECT 'member=' || to_json(m.node_name)::text AS label, m.*, r.disk_free, r.disk_size, r.certificate_expires, r.clock_offset
	FROM quorum._members() m LEFT JOIN quorum._reports() r USING (node_id))
SELECT 'pg_quorum_' || name AS name, type, help, labels, value::float8
FROM (
	SELECT 'has_quorum', 'gauge', '1 while this member reaches a majority', NULL, has_quorum::int FROM s
	UNION ALL SELECT 'is_leader', 'gauge', '1 while this member leads the cluster', NULL, (role = 'leader')::int FROM s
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
	UNION ALL SELECT 'raft_max_loop_seconds', 'gauge', 'longest loop iteration of the Raft worker', NULL, max_loop_us / 1e6 FROM r
	UNION ALL SELECT 'locks', 'gauge', 'locks of the cluster, held and waited for', 'state="held"', count(*) FILTER (WHERE granted) FROM quorum._locks()
	UNION ALL SELECT 'locks', 'gauge', NULL, 'state="waiting"', count(*) FILTER (WHERE NOT granted) FROM quorum._locks()
	UNION ALL SELECT 'waiting_sessions', 'gauge', 'sessions of this member that wait for the cluster', NULL, count(*) FROM quorum.waits
	UNION ALL SELECT 'member_reachable', 'gauge', 'as seen from this member', label, reachable::int FROM m
	UNION ALL SELECT 'member_lag_seconds', 'gauge', 'how far the tables of a member are behind the log', label, lag_seconds FROM m
	UNION ALL SELECT 'member_lag_bytes', 'gauge', 'the same in bytes of the log', label, lag_bytes FROM m
	UNION ALL SELECT 'member_stopped', 'gauge', '1 while a member cannot apply the log', label, (stopped_index IS NOT NULL)::int FROM m
	UNION ALL SELECT 'member_clock_offset_seconds', 'gauge', 'the other clocks minus that of the member', label, clock_offset FROM m
	UNION ALL SELECT 'member_disk_free_bytes', 'gauge', 'of the fullest file system of a member', label, disk_free FROM m
	UNION ALL SELECT 'member_disk_size_bytes', 'gauge', 'of the same', label, disk_size FROM m
	UNION ALL SELECT 'member_certificate_expires_seconds', 'gauge', 'when its certificate expires, since 1970', label,
		extract(epoch FROM certificate_expires) FROM m
	UNION ALL SELECT 'health', 'gauge', 'rows of quorum.health: 0 ok, 1 warning, 2 critical',
		concat_ws(',', 'check=' || to_json(check_name)::text, 'member=' || to_json(node_name)::text),
		CASE state WHEN 'ok' THEN 0 WHEN 'warning' THEN 1 ELSE 2 END FROM quorum.health
) x(name, type, help, labels, value)
WHERE value IS NOT NULL;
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
	SELECT CASE WHEN bool_or(state = 'critical' AND coalesce(node_name = current_setting('quorum.node_name'), true)) THEN 503 ELSE 200 END,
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
-- Names of earlier releases (doc/reference/old-names.md). Those of settings are in src/old_settings.c.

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
		PERFORM quorum._latch_remaining(name);
	END IF;
	PERFORM quorum._submit_statement(format('SELECT quorum._latch_change(%L, %L, %s, %L, %L, %L, %L, %L)',
		action, name, n, call_id, to_json(clock_timestamp()) #>> '{}',	-- the same in every DateStyle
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
	WHILE quorum._latch_remaining(name) > 0 LOOP
		IF clock_timestamp() - start >= wait THEN
			RETURN false;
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
-- of a view that every role may read, which PostgreSQL runs with the rights of the reader;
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
	LOOP
		EXECUTE format('REVOKE ALL ON ROUTINE %s FROM PUBLIC', f);
	END LOOP;
END
$$;
