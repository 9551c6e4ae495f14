-- Who may read a register, the text key of a lock, or the value of an election (read_rights.c)

-- A grant covers what its owner has under that name, now or later. So it needs no change when a
-- lock is released, or when a register changes while there is no leader.
--
-- No role can be named "public". As the grantee it stands for all roles. As the owner it stands for
-- any holder, in the grants that _keep_readers() has made.
CREATE TABLE quorum._read_grant (
	owner name,
	kind text COLLATE "C",
	name text COLLATE "C",
	is_prefix boolean,
	grantee name,
	PRIMARY KEY (owner, kind, name, is_prefix, grantee)
);
INSERT INTO quorum._compared_table
VALUES ('_read_grant', '(owner, kind, name, is_prefix, grantee)');
REVOKE ALL ON quorum._read_grant FROM PUBLIC;
SELECT quorum._replicate_own_table('quorum._read_grant', 10);
INSERT INTO quorum._added_table VALUES ('quorum._read_grant', '1.4');

-- What a role may read as an owner, as a member of one, or as a grantee. NULL stands for any.
CREATE FUNCTION quorum._read_scopes(reader oid, with_grants boolean)
RETURNS TABLE (kind text, tag_hash bigint, name text, is_prefix boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	WITH acts_as AS (SELECT rolname FROM pg_roles WHERE pg_has_role(reader, oid, 'USAGE'))
	SELECT kind, t.hash, name, is_prefix
	FROM (
		SELECT owner, kind, name, is_prefix FROM quorum._read_grant
		WHERE with_grants AND (grantee = 'public' OR grantee IN (TABLE acts_as))
		UNION ALL
		SELECT rolname, NULL, '', true FROM acts_as) scope
	LEFT JOIN quorum._tags t ON t.role = scope.owner
	WHERE scope.owner = 'public' OR t.hash IS NOT NULL;
END
$$;
REVOKE ALL ON FUNCTION quorum._read_scopes(oid, boolean) FROM PUBLIC;

CREATE FUNCTION quorum._tag_hash(tag name) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN hashtextextended(tag::text COLLATE "C", 0);

-- Only a superuser may ask for another reader. Each call site keeps the reader's rights until its
-- query ends. PL/pgSQL keeps a simple expression until the transaction ends, so call it there in
-- a subquery.
CREATE FUNCTION quorum._may_read(reader name, kind text, tag_hash bigint, name text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_may_read' LANGUAGE C STABLE STRICT PARALLEL UNSAFE;
