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
	'replicates a table with its rows and partitions. For its owner';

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
COMMENT ON COLUMN quorum.stat_replication.status_unknown IS
	'commits whose outcome was unknown to their session';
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
