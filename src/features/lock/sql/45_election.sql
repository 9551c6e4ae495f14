-- Elections: on top of the locks (doc/using/locks.md)

-- The values published by elected leaders. Changed by entries of the log only.
CREATE TABLE quorum.election_value (
	name text COLLATE "C" PRIMARY KEY,
	token bigint NOT NULL,
	value text NOT NULL
);
INSERT INTO quorum._compared_table VALUES ('election_value', '(name, token, value)');
COMMENT ON TABLE quorum.election_value IS 'internal: values that elected leaders have published';
REVOKE ALL ON quorum.election_value FROM PUBLIC;

CREATE FUNCTION quorum._submit_statement(sql text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_submit_statement' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._in_log() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_in_log' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._election_acquire(name text, wait interval, lease uuid, value text) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_election_acquire' LANGUAGE C VOLATILE PARALLEL UNSAFE;
CREATE FUNCTION quorum._election_notify(name text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_election_notify' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._submit_statement(text) FROM PUBLIC;
REVOKE ALL ON FUNCTION quorum._election_notify(text, bigint) FROM PUBLIC;

-- The channel on which changes of this election are reported: LISTEN there.
CREATE FUNCTION quorum.election_channel(name text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_election_channel' LANGUAGE C IMMUTABLE PARALLEL SAFE;
COMMENT ON FUNCTION quorum.election_channel(text) IS
	'the NOTIFY channel on which changes of an election are reported';

-- The values of those who lead, each with the hash of its role's tag.
CREATE VIEW quorum._leader_value AS
SELECT v.name, v.token, v.value, g.role FROM quorum.election_value v
JOIN quorum.lock_grant g ON g.key = v.name AND g.key_type = 3
	AND quorum._shown_token(g.token) = v.token;
REVOKE ALL ON quorum._leader_value FROM PUBLIC;

CREATE FUNCTION quorum._may_read_election(reader name, tag_hash bigint, name text) RETURNS boolean
LANGUAGE sql
RETURN NOT quorum._version_at_least('1.4') OR quorum._may_read(reader, 'election', tag_hash, name);

CREATE FUNCTION quorum._published_value(name text, token bigint, reader name) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_published_value' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._published_value(text, bigint, name) FROM PUBLIC;

-- quorum.locks is newer than the snapshot, and so must the value be. The join makes the query wait for
-- its read level, and has the value of a leader that is just being replaced.
CREATE FUNCTION quorum._election_leader_for(name text, caller name,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer, OUT elected_at timestamptz)
LANGUAGE sql VOLATILE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._refuse_on_witness();	-- it has the lock, but not the value
	SELECT l.token, coalesce(quorum._published_value(l.key, l.token, caller), v.value), l.node_name,
		l.pid, l.acquired_at
	FROM quorum.locks l
	LEFT JOIN quorum._leader_value v ON v.name = $1 AND v.token = l.token
		AND quorum._may_read_election(caller, v.role, $1)
	WHERE l.key_type = 'election' AND l.key = $1 AND l.granted
$$;

CREATE FUNCTION quorum.election_leader(name text,
	OUT token bigint, OUT value text, OUT node_name text, OUT pid integer,
	OUT elected_at timestamptz)
AS 'MODULE_PATHNAME', 'quorum_call_for_caller' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_leader(text) IS
	'who leads an election, and the value that it has published; '
	'the value is NULL unless you may read it';

-- run by the apply worker of each member
CREATE FUNCTION quorum._election_value(name text, token bigint, value text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	IF NOT quorum._in_log() THEN
		RAISE insufficient_privilege USING MESSAGE = 'quorum._election_value is part of the log and cannot be called';
	END IF;
	-- too late: another candidate has been elected
	IF NOT EXISTS (SELECT FROM quorum.lock_grant g
			WHERE g.key = $1 AND g.key_type = 3 AND quorum._shown_token(g.token) = $2) THEN
		RETURN;
	END IF;
	-- so that there are no more values than leaders, whose number quorum.max_locks bounds
	DELETE FROM quorum.election_value v
	WHERE NOT EXISTS (SELECT FROM quorum.lock_grant g WHERE g.key = v.name AND g.key_type = 3 AND g.token + (SELECT quorum._shown_token(0)) = v.token);
	INSERT INTO quorum.election_value AS v VALUES (name, token, value)
	ON CONFLICT (name) DO UPDATE SET token = excluded.token, value = excluded.value
		WHERE v.token < excluded.token OR (v.token = excluded.token AND v.value <> excluded.value);
	-- A campaign repeats the value that its grant has brought along, which is no news.
	IF FOUND THEN
		PERFORM quorum._election_notify(name, token);
	END IF;
END
$$;

-- What could not be released, no session knows.
CREATE FUNCTION quorum._election_give_back(name text, token bigint) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM quorum.election_resign(name, token);
EXCEPTION WHEN OTHERS OR query_canceled THEN
	RAISE EXCEPTION USING ERRCODE = 'statement_completion_unknown',
		MESSAGE = format('whether election "%s" was won is unknown', name), DETAIL = SQLERRM,
		HINT = 'quorum.election_leader tells.';
END
$$;
REVOKE ALL ON FUNCTION quorum._election_give_back(text, bigint) FROM PUBLIC;

-- election_campaign(name, value, wait, lease) - returns when this session (or the
-- lease) leads: the fencing token; NULL when that was not within wait.
CREATE FUNCTION quorum.election_campaign(name text, value text DEFAULT NULL,
	wait interval DEFAULT NULL, lease uuid DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	token bigint := quorum._election_acquire(name, wait, lease, value);
BEGIN
	IF token IS NULL OR value IS NULL THEN
		RETURN token;
	END IF;
	-- A new grant has brought the value along. But a leader that campaigns again gets none.
	PERFORM quorum._submit_statement(
		format('SELECT quorum._election_value(%L, %s, %L)', name, token, value));
	RETURN token;
EXCEPTION WHEN OTHERS OR query_canceled THEN
	-- an error means: not elected
	PERFORM quorum._election_give_back(name, token);
	RAISE;
END
$$;
COMMENT ON FUNCTION quorum.election_campaign(text, text, interval, uuid) IS
	'waits to be elected, publishes the value, and returns the fencing token; NULL if not elected within wait';

CREATE FUNCTION quorum.election_resign(name text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_resign(text) IS 'ends this session''s leadership';
CREATE FUNCTION quorum.election_resign(name text, token bigint) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_election_release' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_resign(text, bigint) IS
	'ends the leadership that has this token, as under a lease';

-- As check_fence: this transaction commits only if no candidate was elected since.
CREATE FUNCTION quorum.election_check_fence(name text, token bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_fence_election' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.election_check_fence(text, bigint) IS
	'lets this transaction commit only if no candidate was elected after the token (Q0001)';

-- LISTEN for changes; returns the channel.
CREATE FUNCTION quorum.election_observe(name text) RETURNS text
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	EXECUTE format('LISTEN %I', quorum.election_channel(name));
	RETURN quorum.election_channel(name);
END
$$;
COMMENT ON FUNCTION quorum.election_observe(text) IS 'LISTENs for changes of an election, and returns the channel';
