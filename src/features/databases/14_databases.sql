-- Replicating every database of a server (src/features/databases/README.md)

-- The log's command.
CREATE FUNCTION quorum._set_databases(state text, node bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_databases' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.set_databases(databases text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_databases' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.set_databases(text) IS
	'all: every database but template0 is replicated. home: only quorum.database is. Needs one writer that is the only member with tables, '
	'and closes the connections to the other databases. A rollback does not undo it';
REVOKE ALL ON FUNCTION quorum.set_databases(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.set_databases(text) TO quorum_admin;

-- For the scratch server of "pg_quorum check" (src/cluster/check.sh). The first runs a script of
-- pg_dump as a join does, and the second raises the error that a founding would get.
CREATE FUNCTION quorum._rehearse_schema(script text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_rehearse_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
CREATE FUNCTION quorum._rehearse_founding() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_rehearse_founding' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._rehearse_schema(text), quorum._rehearse_founding() FROM PUBLIC;
