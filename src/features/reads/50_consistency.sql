-- Read levels and causal tokens

-- The key that authenticates causal tokens, the same on all members. Changed
-- only by an entry of the log.
CREATE TABLE quorum.token_key (
	id integer PRIMARY KEY CHECK (id = 1),
	key bytea NOT NULL
);
INSERT INTO quorum._compared_table VALUES ('token_key', 'key');
COMMENT ON TABLE quorum.token_key IS 'internal: the key that authenticates causal tokens';
REVOKE ALL ON quorum.token_key FROM PUBLIC;
-- pg_read_all_data does not pass this. The key would let it end another role's transaction.
ALTER TABLE quorum.token_key ENABLE ROW LEVEL SECURITY;

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._set_token_key(key text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_token_key' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._set_token_key(text) FROM PUBLIC;

CREATE FUNCTION quorum.current_token() RETURNS text
AS 'MODULE_PATHNAME', 'quorum_current_token' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.current_token() IS 'the session''s causal token, as in quorum.causal_token';

CREATE FUNCTION quorum.wait_for(token text, timeout interval DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_for' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.wait_for(text, interval) IS
	'waits until this server has applied all that a causal token stands for; false after timeout, by default '
	'quorum.read_timeout';

CREATE FUNCTION quorum.read_info()
RETURNS TABLE (level text, served_index bigint, known_commit_index bigint,
	staleness interval, waited interval, node_name text)
AS 'MODULE_PATHNAME', 'quorum_read_info' LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 1;
COMMENT ON FUNCTION quorum.read_info() IS
	'level, log index, greatest possible age and wait of the session''s last statement that had a read level';

CREATE FUNCTION quorum.xact_status(id text, decide boolean DEFAULT false) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_xact_status' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.xact_status(text, boolean) IS
	'committed, aborted, in progress or unknown. decide: '
	'abort it if it has not reached COMMIT, which its role and '
	'quorum_admin may do';
