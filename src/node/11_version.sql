-- The cluster's version: the lowest of its members (src/node/version.h)

-- No row stands for 1.0.
CREATE TABLE quorum._version (version text NOT NULL);
REVOKE ALL ON quorum._version FROM PUBLIC;
GRANT SELECT ON quorum._version TO PUBLIC;

-- Tables that a table sync copies only once the cluster has the version that added them.
-- Until then they stay empty, and some members do not have them.
CREATE TABLE quorum._added_table (rel regclass PRIMARY KEY, version text NOT NULL);
REVOKE ALL ON quorum._added_table FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._version', '1.1');

CREATE FUNCTION quorum._version_number(version text) RETURNS integer[]
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN CASE WHEN version ~ '^[0-9]{1,4}\.[0-9]{1,2}$' THEN string_to_array(version, '.')::integer[] END;

CREATE FUNCTION quorum._catalog_version() RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
RETURN (SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum');

-- A member that is starting does not know its cluster's id yet.
CREATE FUNCTION quorum.cluster_version() RETURNS text
LANGUAGE sql VOLATILE PARALLEL RESTRICTED
RETURN (SELECT coalesce((TABLE quorum._version), '1.0') FROM quorum.status WHERE cluster_id IS NOT NULL OR role <> 'stopped');
COMMENT ON FUNCTION quorum.cluster_version() IS 'the version of pg_quorum whose features the cluster uses; NULL without a cluster';

CREATE FUNCTION quorum._version_at_least(version text) RETURNS boolean
LANGUAGE sql VOLATILE STRICT PARALLEL RESTRICTED
RETURN quorum._version_number(coalesce(quorum.cluster_version(), quorum._catalog_version())) >= quorum._version_number(version);

CREATE FUNCTION quorum.require_version(version text, feature text DEFAULT 'this application') RETURNS void
AS 'MODULE_PATHNAME', 'quorum_require_version' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;
COMMENT ON FUNCTION quorum.require_version(text, text) IS 'raises 0A000, and names the members that are behind, unless the cluster has that version';

CREATE FUNCTION quorum._version_raised(version text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_version_raised' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Called when the version rises to 1.4. src/features/role_objects replaces this function.
CREATE FUNCTION quorum._keep_readers() RETURNS void LANGUAGE sql AS '';
REVOKE ALL ON FUNCTION quorum._keep_readers() FROM PUBLIC;

-- The log's command (src/apply/cluster_version.c).
CREATE FUNCTION quorum._raise_version(new_version text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF quorum._version_number(new_version) > quorum._version_number(quorum._catalog_version()) THEN
		RAISE feature_not_supported USING
			MESSAGE = format('the cluster has risen to a newer version of pg_quorum, %s', new_version),
			HINT = 'Install that version on this member, and run "pg_quorum upgrade".';
	END IF;
	IF quorum._version_number(new_version) > quorum._version_number(coalesce((TABLE quorum._version), '1.0')) THEN
		PERFORM quorum._keep_readers() WHERE quorum._version_number(new_version) >= '{1, 4}'
			AND NOT EXISTS (SELECT FROM quorum._version
				WHERE quorum._version_number(version) >= '{1, 4}');
		DELETE FROM quorum._version;
		INSERT INTO quorum._version VALUES (new_version);
		PERFORM quorum._share_large_objects();
		PERFORM quorum._version_raised(new_version);
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._raise_version(text) FROM PUBLIC;
