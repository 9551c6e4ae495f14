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
INSERT INTO quorum._local_table VALUES ('quorum._compared_table');

-- The cluster and term of the tables' last entry, and an earlier entry of that term. Unlike the directory pg_quorum,
-- this reaches standbys and restored backups by WAL (last_term.c, which knows the columns). Server-local.
CREATE TABLE quorum._last_term (cluster_id uuid NOT NULL, term bigint NOT NULL, first_index bigint NOT NULL);
REVOKE ALL ON quorum._last_term FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._last_term');

-- Each is listed by its stand-in, whose name the catalog of 1.3 has too. Columns with OIDs of
-- relations travel as names.
CREATE VIEW quorum._state_table AS
SELECT o.named AS rel,
	coalesce(array_agg(a.attname ORDER BY a.attnum) FILTER (WHERE a.attname = 'relid' OR a.atttypid = 'regclass'::regtype), '{}') AS relid_columns,
	array_agg(a.attname ORDER BY a.attnum) AS columns
FROM quorum._own_table o JOIN pg_class c ON c.oid = o.rel JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relpersistence = 'p'
	AND a.attnum > 0 AND NOT a.attisdropped AND a.attgenerated = ''
	AND NOT EXISTS (SELECT FROM quorum._local_table l WHERE l.rel = c.oid)
	AND NOT EXISTS (SELECT FROM quorum._added_table t WHERE t.rel = c.oid
		AND quorum._version_number(t.version) > quorum._version_number(coalesce((TABLE quorum._version), '1.0')))
GROUP BY o.named;
REVOKE ALL ON quorum._state_table FROM PUBLIC;

-- The tables of an initial table sync in progress, and which are done. Server-local.
-- A row with a negative unit lists in `columns` the objects that one of its transactions has created.
CREATE TABLE quorum._tablesync_table (
	unit integer PRIMARY KEY,
	relid oid NOT NULL,
	schema_name text NOT NULL,
	table_name text NOT NULL,
	columns text[] NOT NULL,
	is_binary boolean NOT NULL,	-- unused; one INSERT serves this catalog and that of 1.3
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

-- What is to be copied: tables and partitions that hold rows.
CREATE VIEW quorum._tablesync_unit AS
SELECT r.table_id, r.relid, r.schema_name, r.relation_name AS table_name,
	coalesce(c.columns, '{}') AS columns,
	true AS is_binary,	-- a member of 1.3 selects this column, but does not use the value
	pg_table_size(r.relid) AS bytes
FROM quorum._tablesync_relation r
LEFT JOIN LATERAL (
	SELECT array_agg(attname ORDER BY attnum) FILTER (WHERE attgenerated IN ('', 's')) AS columns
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

-- The database that it is copying.
CREATE FUNCTION quorum._join_database() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_join_database' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE VIEW quorum.join_progress AS
SELECT phase, source, entry, current_table AS table_name, tables_done, tables_total,
	bytes_done AS bytes, bytes_total, rows_done AS rows, bytes_per_second AS rate,
	elapsed, remaining AS estimated_time, attempts, quorum._join_database() AS database
FROM quorum._join_progress();
COMMENT ON VIEW quorum.join_progress IS
	'this server''s current or last table sync; no row if it has had none since its start';
COMMENT ON COLUMN quorum.join_progress.phase IS
	'connect, schema, data, indexes, log or done; stopped if it has failed twice for one reason';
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
COMMENT ON COLUMN quorum.join_progress.database IS
	'the database that is being copied; the totals grow as each one is reached';
GRANT SELECT ON quorum.join_progress TO PUBLIC;

-- The term of an entry, for a server that joins with its tables at that index.
CREATE FUNCTION quorum._tablesync_term(entry bigint) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_tablesync_term' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._tablesync_term(bigint) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._tablesync_term(bigint) TO quorum_admin;
