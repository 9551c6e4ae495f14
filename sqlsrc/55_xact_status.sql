-- Idempotency keys, outcomes

-- One row for each key that a committed transaction had (quorum.idempotency_key);
-- a replicated table of the extension's own, kept for quorum.xact_status_retention.
CREATE TABLE quorum.idempotency (
	role name,		-- each has keys of its own
	key text COLLATE "C",
	token text NOT NULL,
	committed_at timestamptz NOT NULL,
	PRIMARY KEY (role, key)
);
CREATE INDEX idempotency_committed_at ON quorum.idempotency (committed_at);
SELECT quorum._replicate_own_table('quorum.idempotency', 1);
-- keys may stand for money: only who may see everything sees them
REVOKE ALL ON quorum.idempotency FROM PUBLIC;

-- Is this transaction, or was this session's last one, a repetition?
CREATE FUNCTION quorum.transaction_was_duplicate() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_transaction_was_duplicate' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The archive of outcomes goes to a member that gets an image
CREATE FUNCTION quorum._outcome_files() RETURNS text[]
AS 'MODULE_PATHNAME', 'quorum_outcome_files' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._outcome_files() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._outcome_files() TO quorum_admin;
CREATE FUNCTION quorum._outcome_file(name text) RETURNS bytea
AS 'MODULE_PATHNAME', 'quorum_outcome_file' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._outcome_file(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum._outcome_file(text) TO quorum_admin;
