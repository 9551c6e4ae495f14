-- Schemas whose tables are all replicated

-- Changed only by entries of the log.
CREATE TABLE quorum.replicated_schema (
	schema_name text PRIMARY KEY
);
COMMENT ON TABLE quorum.replicated_schema IS 'schemas that were given to add_schema()';
COMMENT ON COLUMN quorum.replicated_schema.schema_name IS 'name of the schema';
REVOKE ALL ON quorum.replicated_schema FROM PUBLIC;
GRANT SELECT ON quorum.replicated_schema TO PUBLIC;

-- At most one row: all schemas of the database are replicated ones, later ones too, but for
-- these. Changed only by entries of the log.
CREATE TABLE quorum.replicated_database (
	except_schemas name[] NOT NULL
);
COMMENT ON TABLE quorum.replicated_database IS 'one row after add_database()';
COMMENT ON COLUMN quorum.replicated_database.except_schemas IS 'the schemas that are left out';
CREATE UNIQUE INDEX ON quorum.replicated_database ((true));
REVOKE ALL ON quorum.replicated_database FROM PUBLIC;
GRANT SELECT ON quorum.replicated_database TO PUBLIC;

CREATE FUNCTION quorum.add_database(except_schemas name[] DEFAULT '{}') RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_database(name[]) IS
	'replicates every table of the database, now and later, '
	'and makes this member the one writer unless all were chosen. '
	'For a superuser, or an administrator who owns the database';

CREATE FUNCTION quorum._add_database(except_schemas name[]) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_database' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum.add_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_schema(name) IS
	'replicates every table of the schema, now and later. '
	'For the owner of the schema and of its tables';

CREATE FUNCTION quorum.remove_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_remove_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.remove_schema(name) IS
	'ends add_schema() for later tables; those that are replicated stay so';

-- Replacement for pg_notify(): also notifies on every other member at commit.
CREATE FUNCTION quorum.pg_notify(channel text, payload text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_pg_notify' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.pg_notify(text, text) IS 'replaces pg_notify(): reaches the listeners on all members';

CREATE FUNCTION quorum._add_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_add_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

CREATE FUNCTION quorum._remove_schema(name name) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_remove_schema' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Applies the write set of another member's transaction that is not decided yet, and
-- commits when its entry is next in the log (src/apply/apply_ahead.c). It waits lock_wait_ms for
-- each lock. If it insists, those who hold one for too long are canceled.
CREATE FUNCTION quorum._apply_ahead(node bigint, incarnation bigint, counter bigint, applied_index bigint,
	try_rows boolean, lock_wait_ms integer, insists boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead(bigint, bigint, bigint, bigint, boolean, integer, boolean) FROM PUBLIC;

-- The same for a transaction that is still running. It reads the write set as COPY data.
CREATE PROCEDURE quorum._apply_ahead_stream(node bigint, incarnation bigint, counter bigint)
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_stream' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum._apply_ahead_stream(bigint, bigint, bigint) FROM PUBLIC;

-- The same for one trial after another (src/apply/trial_session.c).
CREATE PROCEDURE quorum._make_trials()
AS 'MODULE_PATHNAME', 'quorum_make_trials' LANGUAGE C;
REVOKE ALL ON PROCEDURE quorum._make_trials() FROM PUBLIC;

CREATE FUNCTION quorum._apply_ahead_receive(piece bytea) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_apply_ahead_receive' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._apply_ahead_receive(bytea) FROM PUBLIC;

-- Part of the log: the digest of a table that each member has rewritten by itself
-- (tables/ddl_rows.c).
CREATE FUNCTION quorum._check_rows(table_id integer, digest text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_rows' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
REVOKE ALL ON FUNCTION quorum._check_rows(integer, text) FROM PUBLIC;
