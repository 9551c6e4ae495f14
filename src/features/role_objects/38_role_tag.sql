-- Whose registers and locks are (src/features/role_objects/role_objects.c)
--
-- OIDs differ between members, so what a role stores carries a name. That of a register or a
-- lock cannot be rewritten in a transaction. It is therefore a tag, which stays while its role
-- is renamed or gives it away. A role's first tag is its name.

-- The tags that no role gives out any more. Changed only by entries of the log.
CREATE TABLE quorum._retired_tag (
	tag name PRIMARY KEY,
	role name						-- who owns what has it; NULL: that was dropped
);
INSERT INTO quorum._compared_table VALUES ('_retired_tag', '(tag, role)');
REVOKE ALL ON quorum._retired_tag FROM PUBLIC;
GRANT SELECT ON quorum._retired_tag TO PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._retired_tag', '1.1');

-- The tag that the role of this name gives out.
CREATE FUNCTION quorum._role_tag(role name) RETURNS name
AS 'MODULE_PATHNAME', 'quorum_role_tag' LANGUAGE C STABLE STRICT PARALLEL RESTRICTED;

-- Has the member the role's rights, or can it SET ROLE? From PostgreSQL 16 on, a membership may give neither.
CREATE FUNCTION quorum._acts_as(member name, role oid) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_acts_as' LANGUAGE C STABLE STRICT PARALLEL SAFE;

-- All tags of all roles. Locks have only the hash.
CREATE VIEW quorum._tags AS
SELECT tag, hashtextextended(tag::text COLLATE "C", 0) AS hash, role
FROM (SELECT tag, role FROM quorum._retired_tag UNION ALL SELECT quorum._role_tag(rolname), rolname FROM pg_roles) s;
GRANT SELECT ON quorum._tags TO PUBLIC;

-- The role that owns what has this tag; NULL: that was dropped.
CREATE FUNCTION quorum._tag_owner(tag name) RETURNS name
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	owner name;
BEGIN
	SELECT t.role INTO owner FROM quorum._retired_tag t WHERE t.tag = $1;
	IF FOUND THEN
		RETURN owner;
	ELSIF starts_with($1, 'pg_') THEN
		SELECT t.role INTO owner FROM quorum._tags t WHERE t.tag = $1;
	END IF;
	RETURN coalesce(owner, $1);
END
$$;

-- Part of the log: what has a tag of this role now belongs to the heir, or is dropped.
CREATE FUNCTION quorum._pass_tags(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._retired_tag s SET role = $2 WHERE s.role = $1;
	INSERT INTO quorum._retired_tag VALUES (quorum._role_tag($1), $2);
$$;
REVOKE ALL ON FUNCTION quorum._pass_tags(name, name) FROM PUBLIC;
