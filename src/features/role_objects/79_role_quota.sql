-- What roles store in the extension's tables (src/features/role_objects/role_quota.c)

CREATE FUNCTION quorum._saga_quota() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_saga_quota' LANGUAGE C;

-- On the tables, since roles may write them directly. What arrives through the log is not refused.
CREATE TRIGGER quota AFTER INSERT OR UPDATE ON quorum.saga FOR EACH ROW EXECUTE FUNCTION quorum._saga_quota();
CREATE TRIGGER quota AFTER INSERT OR UPDATE ON quorum.saga_step FOR EACH ROW EXECUTE FUNCTION quorum._saga_quota();

-- For a row of those tables: the share that it needs of the largest row of a dump, and why it would not fit (saga_dump.c).
CREATE FUNCTION quorum._saga_dump_form(saga_row record, OUT share double precision, OUT problem text)
AS 'MODULE_PATHNAME', 'quorum_saga_dump_form' LANGUAGE C STABLE STRICT;

CREATE VIEW quorum.storage_usage WITH (security_barrier) AS
SELECT role, resource, sum(used)::bigint AS used
FROM (
	SELECT role, text 'idempotency keys' AS resource, 1 AS used FROM quorum.idempotency
	UNION ALL
	SELECT owner, 'saga bytes', 200 + pg_column_size(name) + pg_column_size(state)
		+ coalesce(pg_column_size(input), 0) + coalesce(pg_column_size(error), 0)
	FROM quorum.saga
	UNION ALL
	SELECT owner, 'saga bytes', 200 + pg_column_size(t.saga) + pg_column_size(t.state)
		+ coalesce(pg_column_size(action), 0) + coalesce(pg_column_size(undo), 0)
		+ coalesce(pg_column_size(result), 0) + coalesce(pg_column_size(note), 0)
	FROM quorum.saga_step t JOIN quorum.saga s ON s.name = t.saga
	UNION ALL
	SELECT pg_get_userbyid(relowner), 'asynchronous bytes', 100 + bytes
	FROM (SELECT row_id, pg_column_size(data) + coalesce(pg_column_size(log_row), 0) FROM quorum.async_change
		UNION ALL SELECT row_id, pg_column_size(key) + pg_column_size(written) FROM quorum.async_row) kept(row_id, bytes)
	JOIN quorum.replicated_table ON table_id = row_id >> 32 JOIN pg_class c ON c.oid = relid
	UNION ALL
	SELECT pg_get_userbyid(owner), 'conflict bytes', bytes FROM quorum._async_conflict_sizes WHERE owner IS NOT NULL
) stored
GROUP BY role, resource
HAVING role IN (SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'MEMBER')) OR pg_has_role('quorum_admin', 'MEMBER');
GRANT SELECT ON quorum.storage_usage TO PUBLIC;
COMMENT ON VIEW quorum.storage_usage IS 'what counts against the quotas of a role';
COMMENT ON COLUMN quorum.storage_usage.role IS 'the role';
COMMENT ON COLUMN quorum.storage_usage.resource IS 'idempotency keys, saga bytes, asynchronous bytes or conflict bytes';
COMMENT ON COLUMN quorum.storage_usage.used IS 'how many';
