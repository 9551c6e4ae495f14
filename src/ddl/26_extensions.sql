-- Other extensions that do not work in a cluster.

CREATE VIEW quorum._unsupported_extension (name, reason, instead) AS VALUES
	('pgq', 'It divides events into batches by transaction ids and snapshots, which differ from member to member.',
		'a table that consumers read with FOR UPDATE SKIP LOCKED'),
	('timescaledb', 'It creates its chunks without statements, so they would exist on one member only.',
		'partitioned tables, with pg_partman for their maintenance');
GRANT SELECT ON quorum._unsupported_extension TO PUBLIC;

-- Before CREATE EXTENSION, for those that it requires too.
CREATE FUNCTION quorum._check_extension(extension name) RETURNS void
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	bad record;
BEGIN
	WITH RECURSIVE available AS MATERIALIZED (
		SELECT DISTINCT name, unnest(requires) AS required FROM pg_available_extension_versions
	), needed(name) AS (
		SELECT extension COLLATE "C" UNION SELECT required FROM needed JOIN available USING (name)
	)
	SELECT u.* INTO bad FROM quorum._unsupported_extension u JOIN needed n ON n.name::text = u.name;
	IF FOUND THEN
		RAISE feature_not_supported USING MESSAGE = format('extension "%s" does not work in a cluster', bad.name), DETAIL = bad.reason,
			HINT = format('Use %s, or install it in another database.', bad.instead);
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_extension(name) FROM PUBLIC;
