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
