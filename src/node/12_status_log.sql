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
