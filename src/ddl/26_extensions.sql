-- Other extensions that do not work in a cluster.

-- A server that has no cluster yet goes by the writers that it is set to have.
CREATE VIEW quorum._unsupported_extension (name, reason, instead) AS
SELECT 'pgq',
	'It divides events into batches by transaction ids, which ascend only with one writer.',
	'one writer, by quorum.set_writers(''one'')'
WHERE CASE coalesce(current_setting('quorum._status_writers', true), '')
	WHEN '' THEN current_setting('quorum.writers', true) = 'all'
	WHEN 'one' THEN NOT quorum._version_at_least('1.4') ELSE true END
UNION ALL VALUES
	('timescaledb',
		'It creates its chunks without statements, so they would exist on one member only.',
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
		RAISE feature_not_supported USING MESSAGE =
			format('extension "%s" does not work in a cluster', bad.name), DETAIL = bad.reason,
			HINT = format('Use %s, or install it in another database.', bad.instead);
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_extension(name) FROM PUBLIC;

-- Before a change after which transaction ids would not ascend from commit to commit: to all
-- writers, or else to a writer whose ids are lower. PgQ would then skip events.
CREATE FUNCTION quorum._require_ascending_ids(all_will_write boolean) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	database oid;
BEGIN
	FOR database IN SELECT 0::oid UNION ALL SELECT quorum._further_databases() LOOP
		CONTINUE WHEN quorum._ask_database(database, $q$SELECT 1 FROM pg_extension
			WHERE extname = 'pgq'$q$) IS NULL;
		RAISE feature_not_supported USING
			MESSAGE = format('%s while extension "pgq" is installed%s',
				CASE WHEN all_will_write THEN 'all members cannot write'
					ELSE 'transaction ids cannot go back' END, quorum._in_database(database)),
			DETAIL = 'It divides events into batches by transaction ids, and would skip events.',
			HINT = CASE WHEN all_will_write THEN 'Drop the extension first.'
				ELSE 'Wait until that member has used up its ids; see quorum.health.' END;
	END LOOP;
END
$$;
REVOKE ALL ON FUNCTION quorum._require_ascending_ids(boolean) FROM PUBLIC;
