-- Large objects (src/rows/large/large_object.h): comparing and copying them

-- Those that this server had before they were replicated. A table sync leaves them alone. Server-local.
CREATE TABLE quorum._own_large_object (object oid PRIMARY KEY);
REVOKE ALL ON quorum._own_large_object FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._own_large_object');
DO $$
BEGIN
	IF NOT EXISTS (TABLE quorum._version) THEN
		INSERT INTO quorum._own_large_object SELECT oid FROM pg_catalog.pg_largeobject_metadata ON CONFLICT DO NOTHING;
	END IF;
END
$$;

-- Those of them whose changes a cluster of 1.1 has been sending, which goes on. Other members can have them: as equal
-- copies from 1.0, or because 1.1 left an OID listed when it was used again. One member cannot tell. Server-local.
CREATE TABLE quorum._shared_large_object (object oid PRIMARY KEY);
REVOKE ALL ON quorum._shared_large_object FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._shared_large_object');

-- Wherever this member can come to a state of 1.1: an old entry that raises the version, or a table
-- sync from a member that has not yet applied the next such entry.
CREATE FUNCTION quorum._share_large_objects() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO quorum._shared_large_object SELECT object FROM quorum._own_large_object JOIN pg_largeobject_metadata ON oid = object
	WHERE EXISTS (SELECT FROM quorum.replicated_database, quorum._version v WHERE v.version = '1.1') ON CONFLICT DO NOTHING;
	IF FOUND THEN
		RAISE WARNING USING MESSAGE = 'this member has large objects that other members may lack',
			DETAIL = 'It had their OIDs before its large objects were replicated, and does not pass them on in a join or catch-up.',
			HINT = 'Call quorum.resync_large_objects() on the member that has the right ones.';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._share_large_objects() FROM PUBLIC;

-- The cluster's, as large_object_define() takes them.
CREATE VIEW quorum._large_object AS
SELECT oid, pg_get_userbyid(lomowner) AS owner, coalesce(lomacl::text, '') AS privileges,
	coalesce(obj_description(oid, 'pg_largeobject'), '') AS comment
FROM pg_catalog.pg_largeobject_metadata m WHERE NOT EXISTS (SELECT FROM quorum._own_large_object WHERE object = m.oid);
REVOKE ALL ON quorum._large_object FROM PUBLIC;

-- Their number, and a digest of them. The superuser of initdb may have any name.
CREATE FUNCTION quorum._large_object_digest(with_own boolean DEFAULT true) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH counted AS (
		SELECT * FROM pg_largeobject_metadata WHERE with_own OR NOT EXISTS (
			SELECT FROM quorum._own_large_object o
			WHERE object = oid AND NOT EXISTS (SELECT FROM quorum._shared_large_object s
				WHERE s.object = o.object))
	)
	SELECT count(*) FILTER (WHERE is_object) || ' ' || md5(coalesce(sum(('x' || left(hash, 16))::bit(64)::bigint), 0)::text) FROM (
		SELECT true, md5((oid, pg_get_userbyid(nullif(lomowner, 10)), lomacl, obj_description(oid, 'pg_largeobject'))::text)
		FROM counted
		UNION ALL
		SELECT false, md5(oidsend(loid) || int4send(pageno) || data) FROM pg_largeobject
		-- A prepared transaction can leave pages of an object that is gone.
		LEFT JOIN counted ON oid = loid WHERE with_own OR oid IS NOT NULL
	) r(is_object, hash)
$$;
REVOKE ALL ON FUNCTION quorum._large_object_digest(boolean) FROM PUBLIC;

-- The members' answers for quorum.verify(), which decides `same`; none where no member has a large object.
-- A server's own objects are no damage, so they do not count. A member of 1.3 cannot leave
-- them out.
CREATE FUNCTION quorum._compare_large_objects(OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH member AS MATERIALIZED (
		SELECT ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL) AS names
		FROM quorum.replicated_database, quorum._version
	), holder AS MATERIALIZED (
		SELECT names FROM member WHERE 0 IN (SELECT table_id FROM quorum.difference UNION ALL TABLE quorum._unverified) OR EXISTS (
			SELECT FROM quorum._ask_members(names, 'SELECT 1 FROM pg_largeobject_metadata LIMIT 1', false) WHERE answer IS NOT NULL)
	)
	SELECT 'large objects', node_name, NULL::boolean, log_index, split_part(answer, ' ', 1)::bigint, split_part(answer, ' ', 2), NULL::text[],
		coalesce(failure, split_part(answer, ' ', 3))
	FROM holder,
		quorum._ask_members(names, format($q$SELECT concat_ws(' ', quorum._large_object_digest(%s),
		(SELECT 'unverified' FROM quorum._unverified WHERE table_id = 0))$q$,
		CASE WHEN quorum._version_at_least('1.4') THEN 'with_own => false' END), true) ORDER BY 2
$$;
REVOKE ALL ON FUNCTION quorum._compare_large_objects() FROM PUBLIC;

-- Before add_database() makes this member's large objects those of all.
CREATE FUNCTION quorum._check_large_objects() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	other text := (
		SELECT min(node_name) FROM quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable),
			'SELECT quorum._large_object_digest()', false)
		WHERE node_id <> (SELECT node_id FROM quorum._status()) AND NOT answer ^@ '0 '
			AND answer <> (SELECT quorum._large_object_digest()));
BEGIN
	IF other IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('member "%s" has other large objects than this one', other),
			DETAIL = 'Large objects of two servers are never merged.',
			HINT = 'Call quorum.add_database() on the member that has them, and remove those of the others with lo_unlink().';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_large_objects() FROM PUBLIC;

-- The same as a command of the log, for a member that was not asked, or has made an object since.
CREATE FUNCTION quorum._refuse_own_large_objects(exempt_node bigint, digest text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	LOCK pg_largeobject_metadata IN SHARE MODE;
	IF exempt_node <> (SELECT node_id FROM quorum._status()) AND EXISTS (TABLE pg_largeobject_metadata) AND quorum._large_object_digest() <> digest THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = 'this member has other large objects than those that quorum.add_database() has sent',
			DETAIL = 'Large objects of two servers are never merged.',
			HINT = 'Export what you need of them, and remove them there with lo_unlink().';
	END IF;
	DELETE FROM quorum._own_large_object;
END
$$;
REVOKE ALL ON FUNCTION quorum._refuse_own_large_objects(bigint, text) FROM PUBLIC;

CREATE FUNCTION quorum.resync_large_objects() RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resync_large_objects' LANGUAGE C VOLATILE PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.resync_large_objects() IS 'replaces the large objects of all other members by those of this one. For superusers';
REVOKE ALL ON FUNCTION quorum.resync_large_objects() FROM PUBLIC;
