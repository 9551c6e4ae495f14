-- complain if the script is sourced in psql rather than by CREATE EXTENSION
\echo Use "CREATE EXTENSION pg_quorum" to load this file. \quit

-- Created here so that it belongs to the extension, and a restored dump does not try to create
-- it again.
CREATE SCHEMA quorum;
SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

DO $$
BEGIN
	IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
	END IF;
END
$$;

GRANT USAGE ON SCHEMA quorum TO PUBLIC;
-- The cluster: creating, joining, leaving, and status

CREATE FUNCTION quorum.create_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_create_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The token that admits a new server. Keep it out of logs: its holder can become a member.
CREATE FUNCTION quorum.join_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_token' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum.join_token() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_token() TO quorum_admin;

-- Challenge-response by which a member authenticates itself over its SQL port.
CREATE FUNCTION quorum._member_proof(nonce text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_member_proof' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
REVOKE ALL ON FUNCTION quorum._member_proof(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._member_proof(text) TO quorum_admin;

CREATE FUNCTION quorum.remove_member(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_member' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.leave_cluster() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_leave_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.transfer_leadership(name text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_transfer_leadership' LANGUAGE C VOLATILE PARALLEL UNSAFE;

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

CREATE FUNCTION quorum._status(
	OUT cluster_id uuid, OUT node_name text, OUT node_id bigint, OUT role text,
	OUT leader text, OUT term bigint, OUT commit_index bigint, OUT applied_index bigint,
	OUT last_index bigint, OUT has_quorum boolean, OUT detail text)
AS 'MODULE_PATHNAME', 'quorum_status' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.status AS SELECT * FROM quorum._status();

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

CREATE VIEW quorum.members AS SELECT * FROM quorum._members();

-- Large write sets of transactions that are being committed on this member: in all, where
-- role is NULL, and of each role.
CREATE FUNCTION quorum._write_sets(OUT role oid, OUT bytes bigint) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_write_sets' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.write_set_usage AS
SELECT r.rolname AS role, count(w.role) AS write_sets, coalesce(sum(w.bytes), 0)::bigint AS bytes,
	pg_size_bytes(current_setting(CASE WHEN grouping(w.role) = 1 THEN 'quorum.max_write_sets' ELSE 'quorum.max_write_sets_per_role' END)) AS quota
FROM quorum._write_sets() w LEFT JOIN pg_roles r ON r.oid = w.role
GROUP BY GROUPING SETS ((), (w.role, r.rolname));

GRANT SELECT ON quorum.status, quorum.members, quorum.write_set_usage TO PUBLIC;
-- The majority is lost permanently: continue as a new single-member cluster. Superusers only.
CREATE FUNCTION quorum.force_new_cluster() RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_force_new_cluster' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum.force_new_cluster() FROM PUBLIC;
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
REVOKE ALL ON quorum.replicated_table FROM PUBLIC;
GRANT SELECT ON quorum.replicated_table TO PUBLIC;

CREATE FUNCTION quorum.capture() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_capture' LANGUAGE C;

-- The WHERE clause of COPY FROM (src/capture/copy_from.c). If it were volatile, COPY would insert row by row.
CREATE FUNCTION quorum.capture_copied_rows() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_capture_copied_rows' LANGUAGE C STABLE PARALLEL UNSAFE;

CREATE FUNCTION quorum.capture_truncate() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_capture_truncate' LANGUAGE C;

-- The extension's own replicated tables have numbers of their own (src/tables/tables.c).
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
CREATE FUNCTION quorum._table_definition(rel regclass) RETURNS text
LANGUAGE sql STABLE STRICT SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT string_agg(part, ', ' ORDER BY kind, rank, part COLLATE "C") FROM (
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
			(SELECT FROM pg_constraint c WHERE c.conindid = i.indexrelid AND c.contype IN ('p', 'u', 'x'))
		UNION ALL
		SELECT 4, 0, 'partition by ' || pg_get_partkeydef(rel) WHERE pg_get_partkeydef(rel) IS NOT NULL
		UNION ALL
		SELECT 5, 0, 'partition ' || quote_ident(c.relname) || ' ' || pg_get_expr(c.relpartbound, c.oid)
		FROM pg_partition_tree(rel) p JOIN pg_class c ON c.oid = p.relid WHERE p.level > 0
	) parts
$$;

CREATE FUNCTION quorum.add_table(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- asynchronous: written without a quorum (doc/asynchronous.md)
CREATE FUNCTION quorum.add_table(rel regclass, asynchronous boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_table_kind' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.remove_table(rel regclass) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_table' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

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

CREATE FUNCTION quorum.current_xact_id() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_xact_id' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.current_xact_id_if_assigned() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_xact_id_if_assigned' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.last_xact_id() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_last_xact_id' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE VIEW quorum.tables AS
SELECT r.table_id, n.nspname AS schema_name, c.relname AS table_name, c.oid::regclass AS rel,
	pg_get_userbyid(c.relowner) AS owner, c.relkind = 'p' AS is_partitioned, r.asynchronous AS is_asynchronous
FROM quorum.replicated_table r
JOIN pg_class c ON c.oid = r.relid
JOIN pg_namespace n ON n.oid = c.relnamespace;
GRANT SELECT ON quorum.tables TO PUBLIC;

-- Rows of one table as one value: equal on two members exactly when the rows are.
CREATE FUNCTION quorum.table_digest(rel regclass) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_table_digest' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;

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
GRANT SELECT ON quorum.stat_replication TO PUBLIC;
-- Row records that are too many for one entry (src/capture/existing_rows.c, which knows the columns).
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
ALTER TABLE quorum.staged_rows ALTER records SET STORAGE EXTERNAL;
SELECT quorum._replicate_own_table('quorum.staged_rows', 5);
REVOKE ALL ON quorum.staged_rows FROM PUBLIC;

-- For the maintenance worker: deletes some chunks of this member's ended transactions, and of
-- former members. The order matters: staged_rows_protect() protects only the first chunk.
CREATE FUNCTION quorum._expire_staged_rows(this_node bigint) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH expired AS (
		DELETE FROM quorum.staged_rows WHERE (staging_id, chunk, attempt) IN (
			SELECT staging_id, chunk, attempt FROM quorum.staged_rows
			WHERE node_id = this_node AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid = xid)
				OR node_id NOT IN (SELECT m.node_id FROM quorum._members() m)
			ORDER BY 1, 2, 3 LIMIT 128)
		RETURNING 1)
	SELECT count(*) FROM expired
$$;

CREATE VIEW quorum.add_table_progress AS
SELECT schema_name, table_name, coalesce(m.node_name, node_id::text) AS node_name,
	CASE min(chunk) WHEN 1 THEN 'copying' ELSE 'ended' END AS phase,
	sum(record_count) AS rows, sum(length(records)) AS bytes, bytes_total, started_at
FROM quorum.staged_rows LEFT JOIN quorum._members() m USING (node_id)
GROUP BY staging_id, 1, 2, 3, bytes_total, started_at;
GRANT SELECT ON quorum.add_table_progress TO PUBLIC;
-- Table sync: copying all replicated tables at one log index, for a server that joins or has
-- fallen behind

CREATE FUNCTION quorum.join_cluster(address text, token text DEFAULT NULL, replace boolean DEFAULT false) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_join_cluster' LANGUAGE C VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum.join_cluster(text, text, boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.join_cluster(text, text, boolean) TO quorum_admin;

-- Besides the replicated tables, a table sync copies all tables of this schema, which only log
-- entries change. The exceptions are unlogged tables and the server-local ones named here.
CREATE TABLE quorum._local_table (rel regclass PRIMARY KEY);
REVOKE ALL ON quorum._local_table FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._local_table');

-- Columns with OIDs of relations travel as names.
CREATE VIEW quorum._state_table AS
SELECT c.oid::regclass AS rel,
	coalesce(array_agg(a.attname ORDER BY a.attnum) FILTER (WHERE a.attname = 'relid' OR a.atttypid = 'regclass'::regtype), '{}') AS relid_columns,
	array_agg(a.attname ORDER BY a.attnum) AS columns
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind = 'r' AND c.relpersistence = 'p'
	AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
	AND NOT EXISTS (SELECT FROM quorum._local_table l WHERE l.rel = c.oid)
GROUP BY c.oid;
REVOKE ALL ON quorum._state_table FROM PUBLIC;

-- The tables of an initial table sync in progress, and which are done. Server-local.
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

-- Replicated tables and what belongs to them: partitions, sequences.
CREATE VIEW quorum._tablesync_relation AS
WITH member AS (
	SELECT r.table_id, r.relid AS root, r.relid FROM quorum.replicated_table r WHERE r.relid IS NOT NULL
	UNION
	SELECT r.table_id, r.relid, p.relid FROM quorum.replicated_table r, pg_partition_tree(r.relid) p
	WHERE r.relid IS NOT NULL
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
			AND d.refobjid NOT IN (SELECT relid FROM quorum._tablesync_relation))
	LOOP
		EXECUTE 'SELECT last_value, is_called FROM ' || sequence INTO last_value, is_called;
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
GRANT SELECT ON quorum.join_progress TO PUBLIC;

-- The term of an entry, for a server that joins with its tables at that index.
CREATE FUNCTION quorum._tablesync_term(entry bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_tablesync_term' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._tablesync_term(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._tablesync_term(bigint) TO quorum_admin;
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
REVOKE ALL ON quorum.difference FROM PUBLIC;

-- keys are data of the table
CREATE VIEW quorum.differences AS
SELECT r.relid::regclass AS rel, d.node_name, d.node_id, d.log_index,
	CASE WHEN has_table_privilege(r.relid, 'SELECT') THEN d.key_ranges END AS key_ranges, d.skipped
FROM quorum.difference d JOIN quorum.replicated_table r USING (table_id)
WHERE r.relid IS NOT NULL;
GRANT SELECT ON quorum.differences TO PUBLIC;

-- A marked member shows it where administrators look first.
CREATE OR REPLACE VIEW quorum.members AS
SELECT m.*, EXISTS (SELECT FROM quorum.differences d WHERE d.node_id = m.node_id) AS differs
FROM quorum._members() m;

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

REVOKE ALL ON FUNCTION quorum.verify(regclass) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._range_digests(regclass, text[]) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._verify_table(integer, text[]) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.verify(regclass) TO quorum_admin;

-- The last resort if an entry cannot be applied (src/tablesync/skip_entry.c)
CREATE FUNCTION quorum.skip_entry(index bigint, reason text, everywhere boolean DEFAULT false) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_skip_entry' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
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
REVOKE ALL ON quorum.resync_state FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.resync_state');

CREATE FUNCTION quorum._resync(table_id integer, target bigint, source bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_resync' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.resync_table(rel regclass, source text DEFAULT NULL, target text DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resync_table' LANGUAGE C VOLATILE PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum.resync_table(regclass, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resync_table(regclass, text, text) TO quorum_admin;
-- Schemas whose tables are all replicated

-- Changed only by entries of the log.
CREATE TABLE quorum.replicated_schema (
	schema_name text PRIMARY KEY
);
REVOKE ALL ON quorum.replicated_schema FROM PUBLIC;
GRANT SELECT ON quorum.replicated_schema TO PUBLIC;

-- At most one row: all schemas of the database are replicated ones, later ones too, but for
-- these. Changed only by entries of the log.
CREATE TABLE quorum.replicated_database (
	except_schemas name[] NOT NULL
);
CREATE UNIQUE INDEX ON quorum.replicated_database ((true));
REVOKE ALL ON quorum.replicated_database FROM PUBLIC;
GRANT SELECT ON quorum.replicated_database TO PUBLIC;

CREATE FUNCTION quorum.add_database(except_schemas name[] DEFAULT '{}') RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._add_database(except_schemas name[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.add_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.remove_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Replacements for PostgreSQL's sequence functions. For a cluster-wide sequence, each member
-- draws values from blocks allocated through the log.
CREATE FUNCTION quorum.nextval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_nextval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.setval(sequence regclass, value bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.setval(sequence regclass, value bigint, is_called boolean) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_setval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.currval(sequence regclass) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_currval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.lastval() RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_lastval' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Replacement for pg_notify(): also notifies on every other member at commit.
CREATE FUNCTION quorum.pg_notify(channel text, payload text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_notify' LANGUAGE C VOLATILE PARALLEL UNSAFE;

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
-- commits when its entry is next in the log (src/apply_worker/apply_ahead.c).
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
	SELECT 'error', count(*) || ' large objects', 'are not replicated', '-- move them to columns of type bytea (lo_get, lo_unlink)'
	FROM pg_largeobject_metadata HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'extension ' || string_agg(extname, ', ' ORDER BY extname),
		'has to be installed on each server; CREATE EXTENSION is run by itself', NULL
	FROM pg_extension WHERE extname NOT IN ('plpgsql', 'pg_quorum') HAVING count(*) > 0
	UNION ALL
	SELECT 'info', 'publication ' || quote_ident(pubname), 'exists on every server, but its subscribers'' replication slots do not', NULL
	FROM pg_publication
	UNION ALL
	SELECT 'warning', 'subscription ' || quote_ident(subname), 'stays on this server, and stops when this server does', NULL
	FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()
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
	WHERE current_setting('max_prepared_transactions') <> '0'
	UNION ALL
	SELECT 'warning', 'default_transaction_isolation', 'is serializable, which prevents write skew only among the sessions of one server',
		'-- send those sessions to one member'
	WHERE current_setting('default_transaction_isolation') = 'serializable'
		OR EXISTS (SELECT FROM pg_db_role_setting WHERE 'default_transaction_isolation=serializable' = ANY (setconfig))
	UNION ALL
	SELECT 'warning', 'max_worker_processes', 'leaves little room for the four workers of pg_quorum, and those that copy tables',
		'ALTER SYSTEM SET max_worker_processes = 16 -- and restart'
	WHERE current_setting('max_worker_processes')::int < 8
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
REVOKE ALL ON quorum.index_job FROM PUBLIC;
GRANT SELECT ON quorum.index_job TO PUBLIC;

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
-- Clocks: the types hlc, lamport and vclock, the server's own clock, ids
-- What each function does is said where it is defined, in src/clock.

--
-- hlc: hybrid logical clock timestamps
--

CREATE TYPE quorum.hlc;

CREATE FUNCTION quorum.hlc_in(cstring) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_out(quorum.hlc) RETURNS cstring
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_recv(internal) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_send(quorum.hlc) RETURNS bytea
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE TYPE quorum.hlc (
	INPUT = quorum.hlc_in, OUTPUT = quorum.hlc_out,
	RECEIVE = quorum.hlc_recv, SEND = quorum.hlc_send,
	INTERNALLENGTH = 16, ALIGNMENT = double, STORAGE = plain
);
COMMENT ON TYPE quorum.hlc IS 'hybrid logical clock timestamp: time/counter@node';

CREATE FUNCTION quorum.hlc_eq(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_ne(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_lt(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_le(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_gt(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_ge(quorum.hlc, quorum.hlc) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
CREATE OPERATOR quorum.< (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_lt,
	COMMUTATOR = OPERATOR(quorum.>), NEGATOR = OPERATOR(quorum.>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
CREATE OPERATOR quorum.<= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_le,
	COMMUTATOR = OPERATOR(quorum.>=), NEGATOR = OPERATOR(quorum.>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
CREATE OPERATOR quorum.> (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_gt,
	COMMUTATOR = OPERATOR(quorum.<), NEGATOR = OPERATOR(quorum.<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
CREATE OPERATOR quorum.>= (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_ge,
	COMMUTATOR = OPERATOR(quorum.<=), NEGATOR = OPERATOR(quorum.<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);

-- arithmetic: days depend on the time zone, as with timestamptz

CREATE FUNCTION quorum.hlc_pl_interval(quorum.hlc, interval) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.interval_pl_hlc(interval, quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_mi_interval(quorum.hlc, interval) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_mi(quorum.hlc, quorum.hlc) RETURNS interval
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE OPERATOR quorum.+ (
	LEFTARG = quorum.hlc, RIGHTARG = interval, FUNCTION = quorum.hlc_pl_interval,
	COMMUTATOR = OPERATOR(quorum.+)
);
CREATE OPERATOR quorum.+ (
	LEFTARG = interval, RIGHTARG = quorum.hlc, FUNCTION = quorum.interval_pl_hlc,
	COMMUTATOR = OPERATOR(quorum.+)
);
CREATE OPERATOR quorum.- (
	LEFTARG = quorum.hlc, RIGHTARG = interval, FUNCTION = quorum.hlc_mi_interval
);
CREATE OPERATOR quorum.- (
	LEFTARG = quorum.hlc, RIGHTARG = quorum.hlc, FUNCTION = quorum.hlc_mi
);

-- operator classes

CREATE FUNCTION quorum.hlc_cmp(quorum.hlc, quorum.hlc) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_sortsupport(internal) RETURNS void
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_in_range_interval(quorum.hlc, quorum.hlc, interval, boolean, boolean)
RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_hash(quorum.hlc) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_hash_extended(quorum.hlc, bigint) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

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
CREATE FUNCTION quorum.hlc_smaller(quorum.hlc, quorum.hlc) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE AGGREGATE quorum.max(quorum.hlc) (
	SFUNC = quorum.hlc_larger, STYPE = quorum.hlc, COMBINEFUNC = quorum.hlc_larger,
	SORTOP = OPERATOR(quorum.>), PARALLEL = SAFE
);
CREATE AGGREGATE quorum.min(quorum.hlc) (
	SFUNC = quorum.hlc_smaller, STYPE = quorum.hlc, COMBINEFUNC = quorum.hlc_smaller,
	SORTOP = OPERATOR(quorum.<), PARALLEL = SAFE
);

-- range

CREATE FUNCTION quorum.hlc_subdiff(quorum.hlc, quorum.hlc) RETURNS double precision
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE TYPE quorum.hlcrange AS RANGE (
	SUBTYPE = quorum.hlc, SUBTYPE_DIFF = quorum.hlc_subdiff,
	MULTIRANGE_TYPE_NAME = quorum.hlcmultirange
);

-- parts and casts

CREATE FUNCTION quorum.hlc_physical(quorum.hlc) RETURNS timestamptz
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_logical(quorum.hlc) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_node(quorum.hlc) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_make(physical timestamptz, logical bigint DEFAULT 0, node bigint DEFAULT 0)
RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.hlc_from_timestamptz(timestamptz) RETURNS quorum.hlc
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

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
CREATE FUNCTION quorum.id_node(id bigint) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_id_node' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.id_counter(id bigint) RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_id_counter' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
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
GRANT SELECT ON quorum.clock_status TO PUBLIC;

--
-- lamport: a bigint that is not negative, by int8's own functions
--

CREATE TYPE quorum.lamport;

CREATE FUNCTION quorum.lamport_in(cstring) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_out(quorum.lamport) RETURNS cstring
AS 'int8out' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_recv(internal) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_send(quorum.lamport) RETURNS bytea
AS 'int8send' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

CREATE TYPE quorum.lamport (
	INPUT = quorum.lamport_in, OUTPUT = quorum.lamport_out,
	RECEIVE = quorum.lamport_recv, SEND = quorum.lamport_send,
	LIKE = pg_catalog.int8
);
COMMENT ON TYPE quorum.lamport IS 'Lamport time';

CREATE FUNCTION quorum.lamport_eq(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8eq' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_ne(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8ne' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_lt(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8lt' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_le(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8le' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_gt(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8gt' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_ge(quorum.lamport, quorum.lamport) RETURNS boolean
AS 'int8ge' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
CREATE OPERATOR quorum.< (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_lt,
	COMMUTATOR = OPERATOR(quorum.>), NEGATOR = OPERATOR(quorum.>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
CREATE OPERATOR quorum.<= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_le,
	COMMUTATOR = OPERATOR(quorum.>=), NEGATOR = OPERATOR(quorum.>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
CREATE OPERATOR quorum.> (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_gt,
	COMMUTATOR = OPERATOR(quorum.<), NEGATOR = OPERATOR(quorum.<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
CREATE OPERATOR quorum.>= (
	LEFTARG = quorum.lamport, RIGHTARG = quorum.lamport, FUNCTION = quorum.lamport_ge,
	COMMUTATOR = OPERATOR(quorum.<=), NEGATOR = OPERATOR(quorum.<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);

CREATE FUNCTION quorum.lamport_cmp(quorum.lamport, quorum.lamport) RETURNS integer
AS 'btint8cmp' LANGUAGE internal IMMUTABLE STRICT LEAKPROOF PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_hash(quorum.lamport) RETURNS integer
AS 'hashint8' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_hash_extended(quorum.lamport, bigint) RETURNS bigint
AS 'hashint8extended' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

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
CREATE FUNCTION quorum.lamport_smaller(quorum.lamport, quorum.lamport) RETURNS quorum.lamport
AS 'int8smaller' LANGUAGE internal IMMUTABLE STRICT PARALLEL SAFE;

CREATE AGGREGATE quorum.max(quorum.lamport) (
	SFUNC = quorum.lamport_larger, STYPE = quorum.lamport, COMBINEFUNC = quorum.lamport_larger,
	SORTOP = OPERATOR(quorum.>), PARALLEL = SAFE
);
CREATE AGGREGATE quorum.min(quorum.lamport) (
	SFUNC = quorum.lamport_smaller, STYPE = quorum.lamport, COMBINEFUNC = quorum.lamport_smaller,
	SORTOP = OPERATOR(quorum.<), PARALLEL = SAFE
);

CREATE FUNCTION quorum.lamport_from_int8(bigint) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_from_int4(integer) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE CAST (quorum.lamport AS bigint) WITHOUT FUNCTION AS ASSIGNMENT;
CREATE CAST (bigint AS quorum.lamport) WITH FUNCTION quorum.lamport_from_int8(bigint) AS ASSIGNMENT;
CREATE CAST (integer AS quorum.lamport) WITH FUNCTION quorum.lamport_from_int4(integer) AS ASSIGNMENT;

-- Lamport's two rules, on a value ...

CREATE FUNCTION quorum.lamport_tick(own quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_tick_value' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_observe(own quorum.lamport, seen quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_observe_value' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

-- ... and on a counter of this server

CREATE FUNCTION quorum.lamport_tick(name text) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_tick_counter' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_observe(name text, seen quorum.lamport) RETURNS quorum.lamport
AS 'MODULE_PATHNAME', 'lamport_observe_counter' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_value(name text) RETURNS quorum.lamport
AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.lamport_drop(name text) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum._lamport_list(OUT name text, OUT value quorum.lamport, OUT owner oid)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'lamport_list' LANGUAGE C VOLATILE STRICT PARALLEL SAFE;

REVOKE ALL ON FUNCTION quorum.lamport_drop(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.lamport_drop(text) TO quorum_admin;

CREATE VIEW quorum.lamport_counters AS
SELECT name, value, pg_get_userbyid(owner) AS owner FROM quorum._lamport_list();
COMMENT ON VIEW quorum.lamport_counters IS 'named Lamport counters of this server';
GRANT SELECT ON quorum.lamport_counters TO PUBLIC;

--
-- vclock: vector clocks
--

CREATE TYPE quorum.vclock;

CREATE FUNCTION quorum.vclock_in(cstring) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_out(quorum.vclock) RETURNS cstring
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_recv(internal) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_send(quorum.vclock) RETURNS bytea
AS 'MODULE_PATHNAME' LANGUAGE C STABLE STRICT PARALLEL SAFE;

CREATE TYPE quorum.vclock (
	INPUT = quorum.vclock_in, OUTPUT = quorum.vclock_out,
	RECEIVE = quorum.vclock_recv, SEND = quorum.vclock_send,
	INTERNALLENGTH = VARIABLE, ALIGNMENT = double, STORAGE = extended
);
COMMENT ON TYPE quorum.vclock IS 'vector clock: {node:counter, ...}';

-- happened before, or the same: a partial order

CREATE FUNCTION quorum.vclock_eq(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_ne(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_contained(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_contains(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_concurrent(a quorum.vclock, b quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_compare(a quorum.vclock, b quorum.vclock) RETURNS text
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE OPERATOR quorum.= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_eq,
	COMMUTATOR = OPERATOR(quorum.=), NEGATOR = OPERATOR(quorum.<>),
	RESTRICT = eqsel, JOIN = eqjoinsel, HASHES, MERGES
);
CREATE OPERATOR quorum.<> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_ne,
	COMMUTATOR = OPERATOR(quorum.<>), NEGATOR = OPERATOR(quorum.=),
	RESTRICT = neqsel, JOIN = neqjoinsel
);
CREATE OPERATOR quorum.<@ (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_contained,
	COMMUTATOR = OPERATOR(quorum.@>), RESTRICT = contsel, JOIN = contjoinsel
);
CREATE OPERATOR quorum.@> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_contains,
	COMMUTATOR = OPERATOR(quorum.<@), RESTRICT = contsel, JOIN = contjoinsel
);

-- the canonical order, for GROUP BY, DISTINCT and ORDER BY only

CREATE FUNCTION quorum.vclock_canonical_lt(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_canonical_le(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_canonical_gt(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_canonical_ge(quorum.vclock, quorum.vclock) RETURNS boolean
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_canonical_cmp(quorum.vclock, quorum.vclock) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE OPERATOR quorum.*< (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_lt,
	COMMUTATOR = OPERATOR(quorum.*>), NEGATOR = OPERATOR(quorum.*>=),
	RESTRICT = scalarltsel, JOIN = scalarltjoinsel
);
CREATE OPERATOR quorum.*<= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_le,
	COMMUTATOR = OPERATOR(quorum.*>=), NEGATOR = OPERATOR(quorum.*>),
	RESTRICT = scalarlesel, JOIN = scalarlejoinsel
);
CREATE OPERATOR quorum.*> (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_gt,
	COMMUTATOR = OPERATOR(quorum.*<), NEGATOR = OPERATOR(quorum.*<=),
	RESTRICT = scalargtsel, JOIN = scalargtjoinsel
);
CREATE OPERATOR quorum.*>= (
	LEFTARG = quorum.vclock, RIGHTARG = quorum.vclock, FUNCTION = quorum.vclock_canonical_ge,
	COMMUTATOR = OPERATOR(quorum.*<=), NEGATOR = OPERATOR(quorum.*<),
	RESTRICT = scalargesel, JOIN = scalargejoinsel
);

CREATE FUNCTION quorum.vclock_hash(quorum.vclock) RETURNS integer
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_hash_extended(quorum.vclock, bigint) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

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
CREATE FUNCTION quorum.vclock_tick(clock quorum.vclock, node_id bigint) RETURNS quorum.vclock
AS 'MODULE_PATHNAME', 'vclock_tick_id' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_merge(a quorum.vclock, b quorum.vclock) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_get(clock quorum.vclock, node text) RETURNS bigint
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_entries(clock quorum.vclock, OUT node text, OUT counter bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_prune(clock quorum.vclock, keep text[]) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_limit(clock quorum.vclock, max_entries integer) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE AGGREGATE quorum.vclock_merge(quorum.vclock) (
	SFUNC = quorum.vclock_merge, STYPE = quorum.vclock,
	COMBINEFUNC = quorum.vclock_merge, PARALLEL = SAFE
);

CREATE FUNCTION quorum.vclock_to_jsonb(quorum.vclock) RETURNS jsonb
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;
CREATE FUNCTION quorum.vclock_from_jsonb(jsonb) RETURNS quorum.vclock
AS 'MODULE_PATHNAME' LANGUAGE C IMMUTABLE STRICT PARALLEL SAFE;

CREATE CAST (quorum.vclock AS jsonb) WITH FUNCTION quorum.vclock_to_jsonb(quorum.vclock);
CREATE CAST (jsonb AS quorum.vclock) WITH FUNCTION quorum.vclock_from_jsonb(jsonb);
-- Advisory locks, leases, fencing (doc/locks.md)

--
-- State. Changed only by entries of the log, so that it is the same on all
-- members (src/lock/lock_apply.c).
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

REVOKE ALL ON quorum.lock_grant, quorum.lock_memory, quorum.lock_lease, quorum.lock_loss FROM PUBLIC;

--
-- Locks
--

-- of the session: until unlocked, or the session ends

CREATE FUNCTION quorum.advisory_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- of the transaction: until it ends, or the savepoint before it is rolled back

CREATE FUNCTION quorum.advisory_xact_lock(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_xact_lock(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_xact_lock_shared(key text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key text, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_xact_lock(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_xact_lock(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_xact_lock_shared(key bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_xact_lock_shared(key bigint, wait interval DEFAULT '0') RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_xact_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- of a lease: until unlocked by token, or the lease ends

CREATE FUNCTION quorum.advisory_lock(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock_shared(key text, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock_shared(key text, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock_shared(key bigint, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.try_advisory_lock_shared(key bigint, wait interval, lease uuid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_try_advisory_lock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- several at once: all or none

CREATE FUNCTION quorum.advisory_lock_many(keys text[]) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_lock_many(keys text[], lease uuid) RETURNS bigint[]
AS 'MODULE_PATHNAME', 'quorum_advisory_lock_many' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- releasing

CREATE FUNCTION quorum.advisory_unlock(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock_shared(key text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock_token(key text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock_shared(key bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_shared_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock_token(key bigint, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_token_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_advisory_unlock_all' LANGUAGE C VOLATILE PARALLEL UNSAFE;

--
-- Replacements for pg_advisory_lock() and related functions (quorum.cluster_advisory_locks)
--

CREATE FUNCTION quorum.pg_advisory_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_xact_lock(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_xact_lock(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_xact_lock_shared(integer, integer) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_xact_lock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_try_advisory_xact_lock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_try_advisory_xact_lock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_unlock(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_unlock(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_unlock_shared(bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_unlock_shared(integer, integer) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_shared' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum.pg_advisory_unlock_all() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_advisory_unlock_all' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- fencing

CREATE FUNCTION quorum.check_fence(key text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.check_fence(key bigint, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- administration

CREATE FUNCTION quorum.break_lock(key text, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_text' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.break_lock(key bigint, reason text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_break_lock_int8' LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum.break_lock(text, text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum.break_lock(bigint, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.break_lock(text, text) TO quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.break_lock(bigint, text) TO quorum_admin;

--
-- Leases
--

CREATE FUNCTION quorum.lease_open(ttl interval, name text DEFAULT NULL) RETURNS uuid
AS 'MODULE_PATHNAME', 'quorum_lease_open' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.lease_renew(lease uuid) RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lease_renew' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.lease_close(lease uuid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_lease_close' LANGUAGE C VOLATILE PARALLEL UNSAFE;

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

CREATE FUNCTION quorum._leases(
	OUT lease uuid, OUT name text, OUT ttl interval, OUT expires_in interval, OUT node_id bigint,
	OUT pid integer, OUT opened_at timestamptz)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_leases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.leases AS
SELECT l.lease, l.name, l.ttl, l.expires_in, m.node_name, l.pid, l.opened_at
FROM quorum._leases() l LEFT JOIN quorum._members() m ON m.node_id = l.node_id;
COMMENT ON VIEW quorum.leases IS 'leases that are open, and by whom they were opened';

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

REVOKE ALL ON FUNCTION quorum._leases() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._leases() TO quorum_admin;
GRANT SELECT ON quorum.locks, quorum.lock_history TO PUBLIC;
GRANT SELECT ON quorum.leases TO quorum_admin;

-- What is left of the quotas: in all, where role is NULL, and of each role.
CREATE VIEW quorum.lock_usage AS
SELECT r.rolname AS role, count(*) FILTER (WHERE NOT u.is_lease) AS locks, count(*) FILTER (WHERE u.is_lease) AS leases,
	current_setting(CASE WHEN grouping(u.role) = 1 THEN 'quorum.max_locks' ELSE 'quorum.max_locks_per_role' END)::bigint AS quota
FROM (SELECT role, false AS is_lease FROM quorum.lock_grant UNION ALL SELECT role, true FROM quorum.lock_lease) u
LEFT JOIN pg_roles r ON hashtextextended(r.rolname::text COLLATE "C", 0) = u.role
GROUP BY GROUPING SETS ((), (u.role, r.rolname));
GRANT SELECT ON quorum.lock_usage TO PUBLIC;

-- What this session may rely on: how long its locks are certainly its own (NULL:
-- it holds none), and which of them were taken away.
CREATE FUNCTION quorum.lock_safe_time() RETURNS interval
AS 'MODULE_PATHNAME', 'quorum_lock_safe_time' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.lost_locks(OUT key_type text, OUT key text, OUT mode text, OUT token bigint)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_lost_locks' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

--
-- Fencing by the rows themselves
--

CREATE FUNCTION quorum.fence_row() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_fence_row' LANGUAGE C;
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
-- Elections: on top of the locks (doc/locks.md)

-- The values published by elected leaders. Changed by entries of the log only.
CREATE TABLE quorum.election_value (
	name text COLLATE "C" PRIMARY KEY,
	token bigint NOT NULL,
	value text NOT NULL
);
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

CREATE FUNCTION quorum.election_leader(name text,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer, OUT elected_at timestamptz)
LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT l.token, v.value, l.node_name, l.pid, l.acquired_at
	FROM quorum.locks l
	LEFT JOIN quorum.election_value v ON v.name = l.key AND v.token = l.token
	WHERE l.key_type = 'election' AND l.key = election_leader.name AND l.granted
$$;

-- run by the apply worker of each member
CREATE FUNCTION quorum._election_value(name text, token bigint, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._election_value is part of the log and cannot be called';
	END IF;
	-- too late: another candidate has been elected
	IF NOT EXISTS (SELECT FROM quorum.lock_grant g
			WHERE g.key = $1 AND g.key_type = 3 AND g.token = $2) THEN
		RETURN;
	END IF;
	-- so that there are no more values than leaders, whose number quorum.max_locks bounds
	DELETE FROM quorum.election_value v
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND g.token = v.token);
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

CREATE FUNCTION quorum.election_resign(name text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum.election_resign(name text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- As check_fence: this transaction commits only if no candidate was elected since.
CREATE FUNCTION quorum.election_check_fence(name text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_election' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- LISTEN for changes; returns the channel.
CREATE FUNCTION quorum.election_observe(name text) RETURNS text
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	EXECUTE format('LISTEN %I', quorum.election_channel(name));
	RETURN quorum.election_channel(name);
END
$$;
-- Read levels and causal tokens

-- The key that authenticates causal tokens, the same on all members. Changed
-- only by an entry of the log.
CREATE TABLE quorum.token_key (
	id integer PRIMARY KEY CHECK (id = 1),
	key bytea NOT NULL
);
REVOKE ALL ON quorum.token_key FROM PUBLIC;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._set_token_key(key text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_token_key' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._set_token_key(text) FROM PUBLIC;

CREATE FUNCTION quorum.current_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_token' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum.wait_for(token text, timeout interval DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_for' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum.read_info()
RETURNS TABLE (level text, served_index bigint, known_commit_index bigint,
	staleness interval, waited interval, node_name text)
AS 'MODULE_PATHNAME', 'quorum_read_info' LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;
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
-- is known beyond a gap between batches, nor of an id within an expired span.
CREATE FUNCTION quorum._xact_status_lookup(node_id bigint, incarnation bigint, counter bigint, tail_upto bigint,
	OUT committed boolean, OUT absent_upto bigint)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT committed IS TRUE,
		coalesce((SELECT upper(r) - 1 FROM unnest(covered) r WHERE lower(r) = 1 AND expired IS NOT TRUE), 0)
	FROM (
		SELECT bool_or(counters @> $3) FILTER (WHERE in_span) AS committed,
			bool_or(counters IS NULL) FILTER (WHERE in_span) AS expired, range_agg(entries) AS covered
		FROM (TABLE quorum.xact_status_log UNION ALL SELECT * FROM quorum._xact_status_tail(tail_upto)) l,
			LATERAL (SELECT l.node_id = $1 AND l.incarnation = $2 AND l.span @> $3) m (in_span)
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
-- of them fails permanently (doc/sagas.md)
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
	RETURN (SELECT format('%I.%I', pronamespace::regnamespace, proname) FROM pg_proc WHERE oid = step);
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

CREATE FUNCTION quorum.fail_step(saga text, step integer, error text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._outside_step(saga, step) THEN
		PERFORM quorum._saga_failed(saga, format('step %s: %s', step, error));
	END IF;
END
$$;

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

-- The background worker's question (src/txn/scheduler.c): which saga of its role is due?
CREATE FUNCTION quorum._due_saga() RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT name FROM quorum.saga
	WHERE owner = current_user AND state IN ('running', 'compensating') AND next_try <= clock_timestamp()
	ORDER BY next_try LIMIT 1
$$;
-- Transactions over this cluster and other PostgreSQL servers (doc/two-phase-commit.md)

-- The gid for PREPARE TRANSACTION on another server, for work that must commit if and only if
-- this transaction does. '/' and anything else may be appended.
CREATE FUNCTION quorum._gid_prefix() RETURNS text LANGUAGE sql STABLE
RETURN format('quorum/%s/', (SELECT cluster_id FROM quorum.status));

CREATE FUNCTION quorum.prepare_gid() RETURNS text LANGUAGE sql VOLATILE
RETURN quorum._gid_prefix() || quorum.current_xact_id();

CREATE FUNCTION quorum.execute_on(server name, sql text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_execute_on' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._query_server(server name, sql text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_query_server' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._query_server(name, text) FROM PUBLIC;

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
	FOR server IN SELECT s FROM quorum._resolved_servers() s WHERE s = coalesce(only_server, s) LOOP
		gid := NULL; owner := NULL; database := NULL; prepared := NULL; status := NULL; detail := NULL;
		BEGIN
			answer := quorum._query_server(server, $q$SELECT json_agg(p) FROM pg_catalog.pg_prepared_xacts p
				WHERE database = pg_catalog.current_database() AND gid LIKE 'quorum/%'$q$);
		EXCEPTION WHEN OTHERS THEN
			detail := SQLERRM;
			RETURN NEXT;
			CONTINUE;
		END;
		FOR gid, owner, database, prepared IN
			SELECT x.gid, x.owner, x.database, x.prepared
			FROM json_to_recordset(answer) AS x(gid text, owner name, database name, prepared timestamptz) ORDER BY x.prepared LOOP
			status := NULL; detail := NULL;
			IF NOT starts_with(gid, prefix) THEN
				detail := 'belongs to another cluster';
			ELSE
				BEGIN
					status := quorum.xact_status(split_part(gid, '/', 3));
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
BEGIN
	IF server IS NOT NULL AND server NOT IN (SELECT quorum._resolved_servers()) THEN
		RAISE undefined_object USING MESSAGE = format('server "%s" of a member of quorum_admin, with a user mapping for quorum_admin, does not exist', server),
			HINT = format('CREATE USER MAPPING FOR quorum_admin SERVER %I OPTIONS (...);', server);
	END IF;
	FOR x IN SELECT * FROM quorum._prepared_xacts(server) p
		WHERE p.status IS NOT NULL AND p.prepared <= clock_timestamp() - min_age LOOP
		command := CASE quorum.xact_status(split_part(x.gid, '/', 3), decide => true)
			WHEN 'committed' THEN 'COMMIT' WHEN 'aborted' THEN 'ROLLBACK' END;
		CONTINUE WHEN command IS NULL;
		BEGIN
			PERFORM quorum._query_server(x.server, format('%s PREPARED %L', command, x.gid));
			done := done + 1;
		EXCEPTION
			WHEN undefined_object THEN NULL;		-- finished by its session, or another resolver
			WHEN OTHERS THEN RAISE WARNING '%', SQLERRM;
		END;
	END LOOP;
	RETURN done;
END
$$;
REVOKE ALL ON FUNCTION quorum.resolve_prepared_xacts(name, interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.resolve_prepared_xacts(name, interval) TO quorum_admin;
-- Paxos registers: values that stay readable and writable while the cluster has no
-- leader (doc/registers.md has the algorithm with the code that does each part)

-- What this member, as an acceptor, has promised and accepted. Its own: no entry of the
-- log changes it, and table sync leaves it out. A copy of a data directory gets another
-- node_id, and so has promised nothing.
CREATE TABLE quorum.register (
	node_id bigint,
	name text COLLATE "C",
	promised quorum.hlc NOT NULL,	-- no ballot below it is accepted any more
	accepted quorum.hlc,			-- the ballot at which value was accepted; NULL: none yet
	owner name NOT NULL,			-- the role that has set it first; until then, that has asked for a promise
	value jsonb,
	version bigint NOT NULL DEFAULT 0,
	ops jsonb NOT NULL DEFAULT '{}',	-- the last 16 operations: which version each of them made
	PRIMARY KEY (node_id, name)
);
REVOKE ALL ON quorum.register FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum.register');

-- Whose majority counts: node_ids of the voters. While they change there are two sets, and
-- a round needs a majority of each. A replicated table, so all members pass through the
-- same versions; an acceptor takes part only in rounds of the version that it has applied.
CREATE TABLE quorum.register_config (
	id integer PRIMARY KEY DEFAULT 1 CHECK (id = 1),
	cluster_id uuid NOT NULL,
	version bigint NOT NULL,
	old_voters bigint[] NOT NULL,
	new_voters bigint[] NOT NULL
);
REVOKE ALL ON quorum.register_config FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum.register_config', 4);

CREATE VIEW quorum.registers AS
SELECT name, owner, value, version, hlc_physical(accepted) AS accepted_at
FROM quorum.register WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0;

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
BEGIN
	SELECT s.node_id INTO $6 FROM quorum.status s;
	PERFORM quorum.hlc_observe(ballot);
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x (node_id, name, promised, owner) VALUES ($6, $1, ballot, caller)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot WHERE x.promised OPERATOR(quorum.<) ballot;
		ok := FOUND;
		SELECT * INTO r FROM quorum.register x WHERE x.node_id = $6 AND x.name = $1;
		state := to_jsonb(r);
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
	ok := quorum._register_config_is(config);
	IF ok THEN
		INSERT INTO quorum.register AS x VALUES ($9, $1, ballot, ballot, $4, $5, $6, $7)
		ON CONFLICT ON CONSTRAINT register_pkey DO UPDATE SET promised = ballot, accepted = ballot, owner = $4, value = $5, version = $6, ops = $7
			WHERE x.promised OPERATOR(quorum.<=) ballot;
		ok := FOUND;
	END IF;
END
$$;

--
-- The proposer
--

-- The same question to all voters; returns as soon as a majority of both sets has said
-- yes, or no session can any more. The rows of those who said yes; granted: a majority did.
CREATE FUNCTION quorum._ask_acceptors(question text, old_voters bigint[], new_voters bigint[],
	OUT granted boolean, OUT states jsonb[])
AS 'MODULE_PATHNAME', 'quorum_ask_acceptors' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._query_self(sql text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_query_self' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- A register that this acceptor does not have takes room on all of them permanently, whether it
-- is set in the end or not. So the quota counts before the first promise.
CREATE FUNCTION quorum._register_check_quota(name text, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	in_all bigint;
	mine bigint;
BEGIN
	IF EXISTS (SELECT FROM quorum.register r JOIN quorum.status USING (node_id) WHERE r.name = $1) THEN
		RETURN;
	END IF;
	SELECT count(*), count(*) FILTER (WHERE owner = caller) INTO in_all, mine FROM quorum.register JOIN quorum.status USING (node_id);
	IF in_all >= 10000 OR mine >= 1000 AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = caller) THEN
		RAISE program_limit_exceeded USING MESSAGE = 'too many registers',
			DETAIL = format('There are %s, of 10000, and %s of role "%s", of 1000.', in_all, mine, caller),
			HINT = 'Use those that there are: view quorum.registers has them.';
	END IF;
END
$$;

-- Only its owner changes a register, members of that role, and quorum_admin.
CREATE FUNCTION quorum._register_check_owner(name text, owner name, caller name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for register "%s"', name),
			DETAIL = format('It belongs to role "%s".', owner);
	END IF;
END
$$;

-- One operation on a register. expected: the version that it must have, NULL: any; change:
-- false for a read. Runs until it is decided, or no majority answers.
CREATE FUNCTION quorum._register_operate(name text, expected bigint, new_value jsonb, op text, change boolean, caller name,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	config quorum.register_config;
	ballot quorum.hlc;
	answer record;
	best jsonb;
	ops jsonb;
	owner name;
	in_doubt boolean := false;		-- a value of ours may have been accepted by some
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
		op := coalesce(op, gen_random_uuid()::text);
		PERFORM quorum._register_check_quota(name, caller);
	END IF;
	LOOP
		config := quorum._register_config_now();
		IF NOT change THEN
			-- a majority that has accepted the same is a value that was chosen, and none that was
			-- chosen before is missing there: no ballot is needed, and nothing is written
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_read(%L, %s)', name, config.version),
				config.old_voters, config.new_voters);
			IF answer.granted AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				value := nullif(answer.states[1]->'value', 'null'); version := answer.states[1]->'version';
				RETURN;
			END IF;
		END IF;
		ballot := quorum.hlc_now();
		answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_prepare(%L, %L, %s, %L)', name, ballot, config.version, caller),
			config.old_voters, config.new_voters);
		IF answer.granted THEN
			-- what was accepted last may have been chosen, and has to stay
			SELECT s INTO best FROM unnest(answer.states) s ORDER BY (s->>'accepted')::quorum.hlc DESC NULLS LAST LIMIT 1;
			value := nullif(best->'value', 'null'); version := best->'version'; ops := best->'ops';
			owner := CASE WHEN version > 0 THEN best->>'owner' ELSE caller END;
			IF change THEN
				PERFORM quorum._register_check_owner(name, owner, caller);
			END IF;
			applied := change AND ops ? op;
			IF applied THEN
				version := ops->op;			-- done by an earlier attempt
			ELSIF change AND version = coalesce(expected, version) THEN
				applied := true; value := new_value; version := version + 1;
				ops := (SELECT coalesce(jsonb_object_agg(k, v), '{}') FROM
					(SELECT k, v FROM jsonb_each(ops) AS e(k, v) ORDER BY v::bigint DESC LIMIT 15) e) || jsonb_build_object(op, version);
				best := NULL;
			END IF;
			-- nothing is new, and a majority has it already: chosen
			IF best IS NOT NULL AND (SELECT count(DISTINCT s->'accepted') FROM unnest(answer.states) s) = 1 THEN
				RETURN;
			END IF;
			in_doubt := in_doubt OR best IS NULL;
			answer := quorum._ask_acceptors(format('SELECT * FROM quorum._register_accept(%L, %L, %s, %L, %L, %s, %L)',
				name, ballot, config.version, owner, coalesce(best->'value', new_value), coalesce(best->'version', to_jsonb(version)), ops),
				config.old_voters, config.new_voters);
			IF answer.granted THEN
				RETURN;
			END IF;
		END IF;
		IF clock_timestamp() > until THEN
			IF in_doubt THEN
				RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
					MESSAGE = format('whether register "%s" was changed is unknown', name),
					DETAIL = 'No majority of the voting members has answered.',
					HINT = format('Repeat it with op => %L: it counts once.', op);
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
		answer := quorum._ask_acceptors('SELECT true, node_id, jsonb_agg(name) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
			config.old_voters, config.new_voters);
		IF NOT answer.granted THEN
			RETURN false;
		END IF;
		-- a read under both sets; the name ' ' shows that majorities have applied this version
		FOR name IN SELECT DISTINCT n FROM unnest(answer.states || jsonb '[" "]') s, jsonb_array_elements_text(s) n WHERE n IS NOT NULL LOOP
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

--
-- What users call
--

-- linearizable
CREATE FUNCTION quorum.register_get(name text, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_get' LANGUAGE C VOLATILE PARALLEL UNSAFE;

CREATE FUNCTION quorum.register_set(name text, value jsonb) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_register_set' LANGUAGE C VOLATILE PARALLEL UNSAFE;

-- compare and set. The same op again counts once.
CREATE FUNCTION quorum.register_cas(name text, expected_version bigint, new_value jsonb, op text DEFAULT NULL,
	OUT applied boolean, OUT value jsonb, OUT version bigint)
AS 'MODULE_PATHNAME', 'quorum_register_cas' LANGUAGE C VOLATILE PARALLEL UNSAFE;

REVOKE ALL ON FUNCTION quorum._register_config_is(bigint), quorum._register_read(text, bigint),
	quorum._register_prepare(text, quorum.hlc, bigint, name),
	quorum._register_accept(text, quorum.hlc, bigint, name, jsonb, bigint, jsonb), quorum._ask_acceptors(text, bigint[], bigint[]),
	quorum._query_self(text), quorum._register_operate(text, bigint, jsonb, text, boolean, name), quorum._register_config_now(),
	quorum._register_reconfigure() FROM PUBLIC;
GRANT SELECT ON quorum.registers TO PUBLIC;
-- Asynchronous tables: sending and merging (src/multileader/README.md). What happens once
-- per batch is here, what happens once per row is in C. 77_async_tables.sql has what users call.

-- This member's pending changes (src/capture/async_change.h, which knows columns and indexes).
CREATE TABLE quorum.async_change (
	"timestamp" quorum.hlc NOT NULL,
	row_id bigint NOT NULL,			-- table id and hash of the key; for a command 0, or minus a conflict's id
	xid xid8 NOT NULL,
	command cid NOT NULL,
	follows boolean NOT NULL,		-- not the first change of its transaction
	data bytea NOT NULL,
	log_row bytea					-- in a row's first change, once that differs from the change's old row
);
CREATE INDEX async_change_timestamp ON quorum.async_change ("timestamp");
CREATE INDEX async_change_row ON quorum.async_change (row_id, "timestamp");
CREATE INDEX async_change_xid ON quorum.async_change (xid, "timestamp") WHERE follows;

-- The same while table sync replaces that table.
CREATE TABLE quorum.async_own (LIKE quorum.async_change);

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

-- One row. Its row lock is the merge lock.
CREATE TABLE quorum.async_progress (
	merged bigint NOT NULL,			-- the last entry that was merged
	changed bigint NOT NULL,		-- the last one that had rows
	forgotten bigint NOT NULL,		-- timestamps up to this one are removed
	forgotten_at timestamptz NOT NULL
);
INSERT INTO quorum.async_progress VALUES (0, 0, 0, '-infinity');

CREATE TABLE quorum.async_member (
	node_id bigint PRIMARY KEY,
	batch bigint NOT NULL,			-- its last merged batch
	sent_at quorum.hlc NOT NULL,	-- the timestamp of that batch's entry
	seen bigint NOT NULL			-- the changes in its later batches have seen this entry
);

-- Timestamps and tombstones of rows that some member may not have seen (merge_batch.c).
CREATE TABLE quorum.async_row (
	row_id bigint NOT NULL,
	entry bigint NOT NULL,
	deleted quorum.hlc NOT NULL,
	key text NOT NULL,
	written bytea NOT NULL
) WITH (fillfactor = 70);
CREATE INDEX async_row_id ON quorum.async_row (row_id);

-- Tables that are or have been asynchronous.
CREATE TABLE quorum.async_table (
	table_id integer PRIMARY KEY,
	since quorum.hlc NOT NULL,		-- when its kind last changed
	merge_function text,
	search_path text				-- under which that runs
);

CREATE TABLE quorum.async_column (
	table_id integer,
	column_name text,
	method text,					-- NULL: that of its type
	former_names text[],			-- which pending changes may still use
	PRIMARY KEY (table_id, column_name)
);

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
CREATE INDEX async_conflict_id ON quorum.async_conflict (id);
CREATE INDEX async_conflict_row ON quorum.async_conflict (row_id, resolved);
CREATE INDEX async_conflict_call ON quorum.async_conflict (call_on, id);

-- Batches live for milliseconds: compressing them would be wasted.
ALTER TABLE quorum.async_batch ALTER changes SET STORAGE EXTERNAL;
ALTER TABLE quorum.async_sending ALTER changes SET STORAGE EXTERNAL, ALTER timestamps SET STORAGE EXTERNAL;

-- A publication FOR ALL TABLES must not make deleting from these tables fail.
ALTER TABLE quorum.async_change REPLICA IDENTITY FULL;
ALTER TABLE quorum.async_own REPLICA IDENTITY FULL;
ALTER TABLE quorum.async_sending REPLICA IDENTITY FULL;
ALTER TABLE quorum.async_progress REPLICA IDENTITY FULL;
ALTER TABLE quorum.async_row REPLICA IDENTITY FULL;
ALTER TABLE quorum.async_conflict REPLICA IDENTITY FULL;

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
	ELSIF request ? 'conflict' THEN
		UPDATE async_conflict SET resolved = resolved OR (request->'resolved')::boolean, reason = coalesce(request->>'reason', reason),
			call_on = NULL, arguments = NULL
		WHERE id = (request->'conflict')::bigint;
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
	SELECT least(min(coalesce(seen, 0)), progress.changed) INTO horizon FROM members LEFT JOIN async_member USING (node_id);
	IF horizon > progress.forgotten AND (horizon = progress.changed OR progress.forgotten_at < now() - interval '20 s') THEN
		PERFORM _async_put_command(0, json_build_object('forget', horizon)::text);
	END IF;
	IF (SELECT at FROM async_conflict ORDER BY id LIMIT 1) < expired THEN
		PERFORM _async_put_command(0, json_build_object('expire', expired)::text);
	END IF;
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
CREATE FUNCTION quorum._async_call_next(me bigint) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	c async_conflict;
BEGIN
	SELECT * INTO c FROM async_conflict x
	WHERE call_on = me AND NOT EXISTS (SELECT FROM async_change p WHERE p.row_id = -x.id OFFSET 0) ORDER BY id LIMIT 1;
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
$$;
-- Asynchronous tables: options, conflicts and status (doc/asynchronous.md)

-- Types that carry their merge method
CREATE DOMAIN quorum.counter AS bigint;
CREATE DOMAIN quorum.amount AS numeric;
CREATE DOMAIN quorum.tags AS text[];

--
-- Schema changes (src/ddl/async_settle.c, async_tables.c)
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
	c.reason
FROM quorum.async_conflict c JOIN quorum.replicated_table r ON r.table_id = c.row_id >> 32
LEFT JOIN quorum._members() k ON k.node_id = quorum.hlc_node(c.kept_timestamp)
LEFT JOIN quorum._members() l ON l.node_id = quorum.hlc_node(c.lost_timestamp)
WHERE has_table_privilege(r.relid, 'SELECT') AND NOT row_security_active(r.relid);
GRANT SELECT ON quorum.conflicts TO PUBLIC;

-- Marks it resolved on all members. The row itself is corrected by an ordinary UPDATE.
CREATE FUNCTION quorum.resolve_conflict(id bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resolve_conflict' LANGUAGE C STRICT;

-- What waits to be sent from this member, and whom timestamps and tombstones are kept for.
CREATE VIEW quorum.async_status AS
SELECT m.node_name, c.unsent, c.unsent_bytes, c.oldest_unsent, b.to_merge, coalesce(a.seen, 0) AS seen,
	p.changed > greatest(a.seen, p.forgotten) AS holds_back
FROM quorum._members() m LEFT JOIN quorum.async_member a USING (node_id) CROSS JOIN quorum._status() s CROSS JOIN quorum.async_progress p
LEFT JOIN (SELECT count(*) AS unsent, coalesce(sum(octet_length(data)), 0) AS unsent_bytes, quorum.hlc_physical(quorum.min(x.timestamp)) AS oldest_unsent
	FROM quorum.async_change x WHERE row_id <> 0) c ON m.node_id = s.node_id
LEFT JOIN (SELECT count(*) AS to_merge FROM quorum.async_batch) b ON m.node_id = s.node_id;
GRANT SELECT ON quorum.async_status TO PUBLIC;

-- True when everything that was written here before is in the log; moves the causal token there.
CREATE FUNCTION quorum.wait_sent(timeout interval DEFAULT '5 s') RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_sent' LANGUAGE C STRICT;
-- Background jobs (src/txn/scheduler.c)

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
		OR EXISTS (SELECT FROM quorum.register_config);
END
$$;

-- One part; true: there is more to do at once, in another transaction.
CREATE FUNCTION quorum._housekeeping() RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM quorum.register_config) AND quorum._register_reconfigure() THEN
		RETURN true;
	END IF;
	PERFORM quorum.resolve_prepared_xacts(min_age => '10 s');
	RETURN false;
END
$$;
REVOKE ALL ON FUNCTION quorum._due_jobs(), quorum._housekeeping() FROM PUBLIC;
-- Health checks, with the same result on every member

-- The status reports that members exchange once a second. Reading them never waits.
CREATE FUNCTION quorum._reports(
	OUT node_id bigint, OUT server_version integer, OUT sends_clear_text boolean, OUT clock_fenced boolean,
	OUT clock_offset float8, OUT disk_free bigint, OUT disk_size bigint, OUT certificate_expires timestamptz,
	OUT commits bigint, OUT conflicts bigint, OUT copy_phase text, OUT copied_bytes bigint, OUT copy_total bigint,
	OUT not_reached text, OUT detail text)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_reports' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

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
		CASE WHEN lag_seconds > 60 THEN 'critical' WHEN lag_seconds > 10 OR copy_phase IS NOT NULL THEN 'warning' ELSE 'ok' END,
		CASE WHEN copy_phase IS NOT NULL THEN format('tables are being copied to it: %s, %s of %s', copy_phase,
				pg_size_pretty(copied_bytes), pg_size_pretty(copy_total))
			WHEN lag_seconds > 0 THEN format('%s s behind, %s', round(lag_seconds::numeric, 1), pg_size_pretty(lag_bytes))
			ELSE 'none' END,
		CASE WHEN copy_phase IS NOT NULL THEN 'It catches up by itself; see quorum.join_progress there.'
			ELSE 'Look there for load, a slow disk, and long transactions that lock replicated tables. Past quorum.max_log_size it gets its tables copied again.' END
	FROM m WHERE reachable AND lag_seconds IS NOT NULL
	UNION ALL
	SELECT 4, 'apply', node_name,
		CASE WHEN stopped_index IS NOT NULL THEN 'critical' ELSE 'ok' END,
		CASE WHEN stopped_index IS NOT NULL THEN format('stopped at entry %s: %s', stopped_index, stopped_reason) ELSE 'the log is being applied' END,
		'Remove the cause there, and it goes on by itself; or pass the entry over with quorum.skip_entry().'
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
		CASE WHEN count(DISTINCT version) > 1 OR count(DISTINCT server_version / 10000) > 1 THEN 'warning' ELSE 'ok' END,
		string_agg(DISTINCT 'pg_quorum ' || version, ', ') || '; ' ||
			string_agg(DISTINCT 'PostgreSQL ' || coalesce((server_version / 10000)::text, 'not known'), ', '),
		'Finish the upgrade: what is new can be used when all members have it.'
	FROM m WHERE reachable AND version IS NOT NULL HAVING count(*) > 0
	UNION ALL
	SELECT 9, 'differences', m.node_name,
		CASE WHEN count(d) > 0 THEN 'critical' ELSE 'ok' END,
		CASE WHEN count(d) > 0 THEN 'rows differ from the other members'': ' || string_agg(d.rel::text, ', ' ORDER BY d.rel::text)
			ELSE 'none known' END,
		'See quorum.differences; quorum.resync_table() repairs them.'
	FROM m LEFT JOIN quorum.differences d ON d.node_id = m.node_id
	GROUP BY m.node_name
)
SELECT check_name, node_name, state, detail, CASE WHEN state <> 'ok' THEN hint END AS hint
FROM checks ORDER BY rank, node_name;
GRANT SELECT ON quorum.health TO PUBLIC;
COMMENT ON VIEW quorum.health IS 'one row a check: ok, warning or critical, and what to do';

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
			m.copy_phase ? 'joining' : m.role + (m.lag_seconds > 1 ? ', ' + m.lag_seconds.toFixed(1) + ' s behind' : ''));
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
	table('members', ['Member', 'Role', 'Address', 'Applied', 'Lag', 'Disk free', 'Version', 'State'], c.members.map(m => [m.node_name, m.reachable ? m.role : 'not reached', m.address, m.applied_index,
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
-- What quorum.http_address serves (src/monitor/http.c)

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
