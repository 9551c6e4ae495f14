-- Sagas, idempotency keys, registers and leases as objects of their role (src/features/role_objects/role_objects.c)

-- A row that names a role conflicts with a concurrent statement that renames or drops the role.
CREATE FUNCTION quorum._row_names_role() RETURNS trigger
AS 'MODULE_PATHNAME', 'quorum_row_names_role' LANGUAGE C;

CREATE TRIGGER names_role AFTER INSERT ON quorum.saga FOR EACH ROW EXECUTE FUNCTION quorum._row_names_role('owner');

-- All registers. This member may lack some, but a majority has the newest version of each.
-- An acceptor of 1.3 has no column is_private, and no register is private while there is one.
CREATE FUNCTION quorum._register_list(OUT name text, OUT tag name, OUT is_private boolean)
RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	until constant timestamptz := clock_timestamp() + interval '10 s';
	config quorum.register_config;
	answer record;
BEGIN
	-- A member that has just started cannot log in to the others yet.
	LOOP
		config := quorum._register_latest_config()::quorum.register_config;
		IF config IS NULL THEN
			RETURN;
		END IF;
		answer := quorum._ask_acceptors(
			'SELECT true, node_id, jsonb_agg(jsonb_build_object(''name'', name, '
			'''accepted'', accepted, ''owner'', owner,
			''is_set'', version > 0, ''is_private'', '
			|| CASE WHEN quorum._version_at_least('1.4') THEN 'is_private' ELSE 'false' END
			|| ')) FROM quorum.register RIGHT JOIN quorum.status USING (node_id) GROUP BY node_id',
			config.old_voters, config.new_voters);
		EXIT WHEN answer.granted;
		IF clock_timestamp() > until THEN
			RAISE object_not_in_prerequisite_state USING
				MESSAGE = 'no majority of the voting members answers',
				DETAIL = 'This statement has to know all registers, and this member may lack some. '
					'Nothing was changed.',
				HINT = 'Repeat the statement when a majority of the members can be reached.';
		END IF;
		PERFORM pg_sleep(0.05);
	END LOOP;
	RETURN QUERY
	SELECT newest.name, newest.owner, newest.is_private FROM (
		SELECT DISTINCT ON (r.name) r.name, r.owner, r.is_private, r.is_set
		FROM unnest(answer.states) s, jsonb_to_recordset(s) AS r(name text, accepted quorum.hlc,
			owner name, is_set boolean, is_private boolean)
		ORDER BY r.name, r.accepted DESC NULLS LAST) newest
	WHERE newest.is_set;
END
$$;

-- What is stored for the role of this name, whether that exists or not: by tag, or by name.
CREATE FUNCTION quorum._role_objects(role name, tagged boolean, OUT kind text, OUT count bigint) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH tags(tag) AS (SELECT quorum._role_tag($1) UNION ALL SELECT tag FROM quorum._retired_tag s WHERE s.role = $1)
	SELECT * FROM (
		SELECT 'saga', count(*) FROM quorum.saga WHERE NOT tagged AND owner = $1
		UNION ALL
		SELECT 'idempotency key', count(*) FROM quorum.idempotency i WHERE NOT tagged AND i.role = $1
		UNION ALL
		SELECT 'register', count(*) FROM quorum._register_list() JOIN tags USING (tag) WHERE tagged
		UNION ALL
		SELECT 'lease', count(*) FROM quorum.lock_lease l JOIN tags ON l.role = hashtextextended(tag::text COLLATE "C", 0) WHERE tagged
	) o(kind, count) WHERE o.count > 0
$$;

-- The same for an error's detail; NULL: nothing.
CREATE FUNCTION quorum._describe_role_objects(role name) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT string_agg(format('%s of %s %s%s in database %s', part, count, kind,
		CASE WHEN count > 1 THEN 's' END, current_database()), E'\n')
	FROM (
		SELECT 'owner', kind, count FROM (VALUES (false), (true)) v(tagged),
			quorum._role_objects(role, tagged)
		UNION ALL
		SELECT CASE owner WHEN role THEN 'owner' ELSE 'grantee' END, 'read grant', count(*)
		FROM quorum._read_grant
		WHERE role IN (owner, grantee) GROUP BY 1) o(part, kind, count)
$$;

-- The rows of a role get the heir's name, or are deleted. A key that the heir has, too, stays the heir's.
CREATE FUNCTION quorum._pass_rows(role name, heir name) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum.saga WHERE owner = $1 AND $2 IS NULL;
	UPDATE quorum.saga SET owner = $2 WHERE owner = $1;
	DELETE FROM quorum.idempotency i WHERE i.role = $1
		AND ($2 IS NULL OR EXISTS (SELECT FROM quorum.idempotency h WHERE h.role = $2 AND h.key = i.key));
	UPDATE quorum.idempotency i SET role = $2 WHERE i.role = $1;
$$;

-- Would a new tag renew the role's quota of locks while those of the old one stay?
CREATE FUNCTION quorum._locks_would_stay(role name, heir name) RETURNS boolean
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT EXISTS (SELECT FROM quorum.lock_grant g JOIN quorum._tags s ON s.hash = g.role
			WHERE s.role = $1 AND (heir IS NOT NULL OR NOT EXISTS (SELECT FROM quorum.lock_lease l WHERE l.lease = g.lease AND l.role = g.role)))
		OR heir IS NOT NULL AND EXISTS (SELECT FROM quorum.lock_lease l JOIN quorum._tags s ON s.hash = l.role WHERE s.role = $1)
$$;

-- Leases that were dropped, and that housekeeping has yet to close.
CREATE VIEW quorum._dropped_leases AS
SELECT lease FROM quorum.lock_lease l JOIN quorum._retired_tag s ON l.role = hashtextextended(s.tag::text COLLATE "C", 0)
WHERE s.role IS NULL;

REVOKE ALL ON FUNCTION quorum._register_list(), quorum._role_objects(name, boolean),
	quorum._describe_role_objects(name),
	quorum._pass_rows(name, name), quorum._locks_would_stay(name, name) FROM PUBLIC;
