-- Idempotency keys, and the expiry of the transaction status log (src/node/12_status_log.sql)

-- One row for each key that a committed transaction had (quorum.idempotency_key);
-- a replicated table of the extension's own, kept for quorum.xact_status_retention.
CREATE TABLE quorum.idempotency (
	role name,		-- each has keys of its own
	key text COLLATE "C",
	xact_id text NOT NULL,
	committed_at timestamptz NOT NULL,
	PRIMARY KEY (role, key)
);
COMMENT ON TABLE quorum.idempotency IS 'idempotency keys of committed transactions';
COMMENT ON COLUMN quorum.idempotency.role IS 'the role whose key it is';
COMMENT ON COLUMN quorum.idempotency.key IS 'the key';
COMMENT ON COLUMN quorum.idempotency.xact_id IS 'the transaction that used it';
COMMENT ON COLUMN quorum.idempotency.committed_at IS 'when that committed';
CREATE INDEX idempotency_committed_at ON quorum.idempotency (committed_at);
SELECT quorum._replicate_own_table('quorum.idempotency', 1);
-- keys may stand for money: only who may see everything sees them
REVOKE ALL ON quorum.idempotency FROM PUBLIC;

-- Is this transaction, or was this session's last one, a duplicate?
CREATE FUNCTION quorum.transaction_was_duplicate() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_transaction_was_duplicate' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.transaction_was_duplicate() IS
	'true if the current or last transaction had no effect, '
	'since its idempotency key had committed before';

-- One span for each incarnation remains, so that an expired commit is never reported as aborted.
CREATE FUNCTION quorum._xact_status_expire(before timestamptz) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH expired AS (
		DELETE FROM quorum.xact_status_log
		WHERE newest < before AND EXISTS (SELECT FROM quorum.xact_status_log
			WHERE newest < before AND counters IS NOT NULL)
		RETURNING entries, node_id, incarnation, span, newest
	)
	INSERT INTO quorum.xact_status_log
	SELECT (SELECT range_agg(entries) FROM expired), node_id, incarnation,
		range_merge(range_agg(span)), NULL, max(newest)
	FROM expired GROUP BY node_id, incarnation
$$;
