-- Sharing registers, the keys of locks and the values of elections (doc/using/sharing.md)

CREATE TRIGGER names_owner AFTER INSERT ON quorum._read_grant FOR EACH ROW
	WHEN (NEW.owner <> 'public')
EXECUTE FUNCTION quorum._row_names_role('owner');
CREATE TRIGGER names_grantee AFTER INSERT ON quorum._read_grant FOR EACH ROW
	WHEN (NEW.grantee <> 'public')
EXECUTE FUNCTION quorum._row_names_role('grantee');

-- The names of keys are private too, so a role sees only the grants on what it may read.
CREATE VIEW quorum.read_grants WITH (security_barrier) AS
SELECT kind, name, grantee, is_prefix, nullif(owner, 'public') AS owner
FROM (
	TABLE quorum._read_grant
	UNION
	SELECT role, 'register', name, false, 'public'
	FROM quorum.register, quorum._tag_owner(owner) role
	WHERE node_id = (SELECT s.node_id FROM quorum.status s) AND version > 0
		AND is_private IS NOT TRUE AND role IS NOT NULL) g
WHERE grantee = 'public'
	OR quorum._may_read(current_user, kind, quorum._tag_hash(quorum._role_tag(owner)), name);
GRANT SELECT ON quorum.read_grants TO PUBLIC;
COMMENT ON VIEW quorum.read_grants IS
	'who may read the registers, lock keys and election values of other roles';
COMMENT ON COLUMN quorum.read_grants.kind IS 'register, lock or election';
COMMENT ON COLUMN quorum.read_grants.name IS 'its name or key';
COMMENT ON COLUMN quorum.read_grants.grantee IS 'the role that may read it; public for all roles';
COMMENT ON COLUMN quorum.read_grants.is_prefix IS
	'true if the grant covers all names that begin with this one';
COMMENT ON COLUMN quorum.read_grants.owner IS
	'the role that shares it; NULL for a lock or election that was held before version 1.4, '
	'and is shared for any holder';

-- Checks the arguments of a grant or a revocation, and returns the owner whom it concerns.
CREATE FUNCTION quorum._read_grant_owner(kind text, name text, grantee name, prefix boolean,
	owner name, caller name) RETURNS name
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	unknown text := (SELECT min(role::text)
		FROM unnest(ARRAY[nullif(grantee, 'public'), owner]) role
		WHERE role NOT IN (SELECT rolname FROM pg_roles));
BEGIN
	-- First, since a server that joins lacks the roles. The view is refused where the cluster's
	-- state is unknown.
	PERFORM FROM quorum.read_grants LIMIT 0;
	IF current_database() <> current_setting('quorum.database')
		OR (SELECT cluster_id IS NULL FROM quorum._status()) THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this database is not part of a cluster',
			HINT = 'Connect to the replicated database of a member.';
	ELSIF num_nulls(kind, name, grantee, prefix) > 0 THEN
		RAISE null_value_not_allowed USING MESSAGE = 'only the owner of a read grant may be null';
	ELSIF kind NOT IN ('register', 'lock', 'election') THEN
		RAISE invalid_parameter_value USING
			MESSAGE = format('"%s" is not a kind that can be shared', kind),
			HINT = 'Use register, lock or election.';
	ELSIF octet_length(name) > 1024 OR name = '' AND NOT prefix THEN
		RAISE invalid_parameter_value USING
			MESSAGE = 'name in a read grant must have 1 to 1024 bytes',
			HINT = 'For all names, give an empty one and prefix => true.';
	ELSIF unknown IS NOT NULL THEN
		RAISE undefined_object USING MESSAGE = format('role "%s" does not exist', unknown),
			HINT =
				'Give the name without quotes. The grantee can also be ''public'', for all roles.';
	END IF;
	PERFORM quorum.require_version('1.4', 'a read grant');
	IF owner IS NULL AND kind = 'register' AND NOT prefix THEN
		owner := (SELECT quorum._register_role(r.tag) FROM quorum._register_list() r
			WHERE r.name = name);
	END IF;
	owner := coalesce(owner, caller);
	IF NOT EXISTS (SELECT FROM pg_roles
			WHERE rolname IN (owner, 'quorum_admin') AND pg_has_role(caller, oid, 'USAGE')) THEN
		RAISE insufficient_privilege USING
			MESSAGE = format('permission denied for %s "%s"', kind, name),
			DETAIL = format('Only role "%s", '
				'its members and quorum_admin decide who reads what that role owns.', owner);
	END IF;
	RETURN owner;
END
$$;

CREATE FUNCTION quorum._grant_read_for(kind text, name text, grantee name, prefix boolean,
	owner name, caller name) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
BEGIN
	owner := quorum._read_grant_owner(kind, name, grantee, prefix, owner, caller);
	INSERT INTO quorum._read_grant VALUES (owner, kind, name, prefix, grantee)
	ON CONFLICT DO NOTHING;
	IF FOUND AND (SELECT count(*) FROM quorum._read_grant g WHERE g.owner = owner) > 1000
		AND NOT (SELECT rolsuper FROM pg_roles WHERE rolname = caller)
	THEN
		RAISE program_limit_exceeded USING MESSAGE = 'too many read grants',
			DETAIL = format('Role "%s" can have 1000.', owner),
			HINT = 'Share a prefix, or share with a role that has members.';
	END IF;
END
$$;

CREATE FUNCTION quorum._revoke_read_for(kind text, name text, grantee name, prefix boolean,
	owner name, caller name) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_variable
DECLARE
	revoked boolean;
BEGIN
	owner := quorum._read_grant_owner(kind, name, grantee, prefix, owner, caller);
	DELETE FROM quorum._read_grant g
	WHERE (g.kind, g.name, g.is_prefix, g.grantee) = (kind, name, prefix, grantee)
		AND g.owner IN (owner, 'public')
		AND (g.owner = owner OR pg_has_role(caller, 'quorum_admin', 'USAGE')
			OR EXISTS (SELECT FROM quorum._held_names h
				WHERE (h.kind, h.name, h.role) = (kind, name, owner)));
	revoked := FOUND;
	-- A register from before 1.4 is public by its own state, which a rollback does not restore.
	IF (kind, grantee, prefix) = ('register', 'public', false) AND EXISTS (
		SELECT FROM quorum._register_list() r
		WHERE r.name = name AND r.is_private IS NOT TRUE AND quorum._register_role(r.tag) = owner)
	THEN
		PERFORM quorum._register_operate(name, NULL, NULL, NULL, false,
			quorum._role_tag(caller), 'hide');
		revoked := true;
	END IF;
	RETURN revoked;
END
$$;

CREATE FUNCTION quorum.grant_read(kind text, name text, grantee name, prefix boolean DEFAULT false,
	owner name DEFAULT NULL) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_call_for_caller' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.grant_read(text, text, name, boolean, name) IS
	'lets a role, or public, read the register, lock key or election of that name; '
	'with prefix, all that begin with it. '
	'owner: by default that of the register, or else the caller';

CREATE FUNCTION quorum.revoke_read(kind text, name text, grantee name, prefix boolean DEFAULT false,
	owner name DEFAULT NULL) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_call_for_caller' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.revoke_read(text, text, name, boolean, name) IS
	'takes back the grant_read() that had these arguments; false if there is none';

-- The text keys and elections that are held.
CREATE VIEW quorum._held_names AS
SELECT CASE key_type WHEN 1 THEN 'lock' ELSE 'election' END AS kind, key AS name, t.role
FROM quorum.lock_grant g LEFT JOIN quorum._tags t ON t.hash = g.role WHERE key_type IN (1, 3);
REVOKE ALL ON quorum._held_names FROM PUBLIC;

-- Part of the log, when the cluster's version rises to 1.4. Until then all roles could read these.
-- The grants name no owner, since members need not know the same roles, and an election
-- changes hands.
CREATE OR REPLACE FUNCTION quorum._keep_readers() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO quorum._read_grant SELECT DISTINCT name 'public', kind, h.name, false, name 'public'
	FROM quorum._held_names h
	ON CONFLICT DO NOTHING
$$;

-- For ALTER ROLE RENAME, and without an heir for DROP OWNED.
CREATE FUNCTION quorum._pass_read_grants(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._read_grant WHERE $1 IN (owner, grantee) AND $2 IS NULL;
	UPDATE quorum._read_grant SET owner = CASE owner WHEN $1 THEN $2 ELSE owner END,
		grantee = CASE grantee WHEN $1 THEN $2 ELSE grantee END
	WHERE $1 IN (owner, grantee);
$$;

-- For REASSIGN OWNED, which in PostgreSQL keeps an object's privileges, and passes on no default
-- privileges. A prefix would also share what the heir has of its own. So it stays, and the heir
-- gets a grant for each object under it.
CREATE FUNCTION quorum._reassign_read_grants(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH named AS (DELETE FROM quorum._read_grant WHERE owner = $1 AND NOT is_prefix
			RETURNING kind, name, grantee), owned(kind, name) AS MATERIALIZED (
		SELECT kind, name FROM quorum._held_names h WHERE h.role = $1
		UNION SELECT 'register', name FROM quorum._register_list()
		WHERE quorum._register_role(tag) = $1)
	INSERT INTO quorum._read_grant
	SELECT $2, kind, name, false, grantee FROM (
		TABLE named
		UNION SELECT kind, o.name, grantee FROM quorum._read_grant g JOIN owned o USING (kind)
		WHERE owner = $1 AND is_prefix AND starts_with(o.name, g.name)) passed
	WHERE grantee = 'public' OR grantee IN (SELECT rolname FROM pg_roles)
	ON CONFLICT DO NOTHING
$$;

REVOKE ALL ON FUNCTION quorum._read_grant_owner(text, text, name, boolean, name, name),
	quorum._pass_read_grants(name, name), quorum._reassign_read_grants(name, name) FROM PUBLIC;
