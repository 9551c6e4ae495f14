-- What a member needs to catch up behind a truncated log (src/copy/tablesync_catchup.c)

-- The entries that had schema statements (src/rows/schema_log.c, which knows the columns). These
-- contain passwords and their verifiers, so row security hides them from a role that may read
-- all tables.
CREATE TABLE quorum._schema_log (
	entry bigint PRIMARY KEY,
	committed timestamptz NOT NULL,	-- tells it from the same entry of a cluster that has split off
	origin bigint NOT NULL,
	statements bytea				-- NULL: pruned, as all earlier rows are. Empty: skipped everywhere
);
REVOKE ALL ON quorum._schema_log FROM PUBLIC;
ALTER TABLE quorum._schema_log ENABLE ROW LEVEL SECURITY;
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
