-- What is added to the log index of a grant to make its fencing token (src/features/lock/sql/lock_token.c)

-- No row stands for 0. Changed only by entries of the log.
CREATE TABLE quorum._token_base (base bigint NOT NULL);
INSERT INTO quorum._compared_table VALUES ('_token_base', 'base');
REVOKE ALL ON quorum._token_base FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._token_base', '1.1');

CREATE FUNCTION quorum._shown_token(log_index bigint) RETURNS bigint
LANGUAGE sql STABLE
RETURN log_index + coalesce((TABLE quorum._token_base), 0);

-- Part of the log.
CREATE FUNCTION quorum._raise_token_base(base bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._token_base WHERE base < $1;
	INSERT INTO quorum._token_base SELECT $1 WHERE NOT EXISTS (TABLE quorum._token_base);
$$;
REVOKE ALL ON FUNCTION quorum._shown_token(bigint), quorum._raise_token_base(bigint) FROM PUBLIC;
