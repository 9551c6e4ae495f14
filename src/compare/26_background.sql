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
