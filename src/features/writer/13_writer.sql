-- One writer (src/features/writer/README.md)

CREATE FUNCTION quorum._store_writer(replaced bigint, node bigint, new_nonce bigint, entry bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO quorum._writer SELECT 0, 0, 0, 0, 0 WHERE NOT EXISTS (TABLE quorum._writer);
	UPDATE quorum._writer SET node_id = node, since = entry, nonce = new_nonce,
		former = CASE nonce WHEN 0 THEN former ELSE since END,
		member_since = CASE node_id WHEN 0 THEN 0 WHEN node THEN member_since ELSE entry END
	WHERE since = replaced;
$$;
REVOKE ALL ON FUNCTION quorum._store_writer(bigint, bigint, bigint, bigint) FROM PUBLIC;

-- The log's commands.
CREATE FUNCTION quorum._raise_xid_ceiling(appointment bigint, ceiling bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_raise_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._forget_xid_ceiling(nominee bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_forget_xid_ceiling' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._appoint_writer(replaced bigint, node bigint, nonce bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_appoint_writer' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_writers(writers text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_writers' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.set_writers(text) IS
	'one: only an appointed member takes writes, at first this one. all: every data member does. A rollback does not undo it';

CREATE FUNCTION quorum.move_writer(name text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.move_writer(text) IS
	'makes that member the writer, and returns when it takes writes. The former one closes its other connections';

REVOKE ALL ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set_writers(text), quorum.move_writer(text) TO quorum_admin;

CREATE FUNCTION quorum.move_writer(name text, force boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_move_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.move_writer(text, boolean) IS
	'force: also if that member is a last choice. If it has yet to use up transaction ids, it writes at once, and ids go back';
REVOKE ALL ON FUNCTION quorum.move_writer(text, boolean) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.move_writer(text, boolean) TO quorum_admin;

CREATE FUNCTION quorum.is_writer() RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_is_writer' LANGUAGE C VOLATILE PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.is_writer() IS 'whether this member takes writes now; with one writer, never true on two members at once';

CREATE FUNCTION quorum.require_writer() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_require_writer' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.require_writer() IS 'raises 25006 if the cluster has one writer, and that is not this member';
