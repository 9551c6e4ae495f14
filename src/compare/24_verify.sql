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
-- which library is needed. So the view avoids quorum._surveyed, whose C function that library
-- may lack.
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
COMMENT ON COLUMN quorum.members.kind IS 'data, witness or read_only';
COMMENT ON COLUMN quorum.members.priority IS
	'the voter of highest priority that keeps up is made the leader';
COMMENT ON COLUMN quorum.members.zone IS
	'the place that it would fail with, as given to alter_member()';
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

-- The last resort if an entry cannot be applied (src/repair/skip_entry.c)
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
	message text NOT NULL,
	code text						-- the SQLSTATE of the last repair, if that is known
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
