-- What the home database knows of the further databases (src/background/surveys.c)

-- The numbers of the further databases; none unless the cluster replicates all databases.
CREATE FUNCTION quorum._further_databases() RETURNS SETOF oid
AS 'MODULE_PATHNAME', 'quorum_further_databases' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED ROWS 5;

-- A counter that rises with each change of that database's catalogs
-- (src/node/databases/database_news.h).
CREATE FUNCTION quorum._catalog_news(database oid) RETURNS bigint
AS 'MODULE_PATHNAME', 'quorum_catalog_news' LANGUAGE C VOLATILE STRICT PARALLEL RESTRICTED;

CREATE FUNCTION quorum._visit(database oid, query text) RETURNS text
AS 'MODULE_PATHNAME', 'quorum_visit' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- At home: the first value of a query in the database of that number.
CREATE FUNCTION quorum._ask_database(database oid, query text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	answer text;
BEGIN
	IF database <> 0 THEN
		RETURN quorum._visit(database, query);
	END IF;
	EXECUTE query INTO answer;
	RETURN answer;
END
$$;

-- The words by which a message names a further database. They are empty for home.
CREATE FUNCTION quorum._in_database(database oid) RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
	SELECT coalesce((SELECT format(' in database "%s"', datname) COLLATE "default" FROM pg_database WHERE oid = database), '')
$$;

-- Runs a chore in one of these databases, and returns its number. A visit that cannot be made just
-- now is no fault, and returns 0.
CREATE FUNCTION quorum._visit_in_turn(turn bigint, databases oid[], query text) RETURNS bigint
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	database oid := databases[turn % nullif(cardinality(databases), 0) + 1];
BEGIN
	RETURN coalesce(quorum._visit(database, query)::bigint, 0);
EXCEPTION
	WHEN lock_not_available OR configuration_limit_exceeded THEN
		RETURN 0;
	WHEN OTHERS THEN
		RAISE USING ERRCODE = SQLSTATE, MESSAGE = SQLERRM || quorum._in_database(database);
END
$$;

-- The last survey of each further database. Server-local, and empty outside the home database.
CREATE TABLE quorum._survey (
	database oid PRIMARY KEY,
	facts jsonb NOT NULL,		-- the columns of quorum._surveyed
	catalog_news bigint,		-- _catalog_news() before the catalogs were last read
	has_failed boolean NOT NULL	-- for some time, no newer survey could be taken
);
REVOKE ALL ON quorum._survey FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._survey');

-- _survey_work() and _survey_catalog() explain the facts. Any of them can be NULL.
CREATE VIEW quorum._surveyed AS
SELECT database, quorum._in_database(database) AS place, catalog_news, has_failed, f.*
FROM quorum._survey JOIN quorum._further_databases() d(database) USING (database), jsonb_to_record(facts) f(
	marks jsonb, schema_differences jsonb, is_damaged boolean, has_unverified boolean, has_staged_rows boolean,
	index_jobs bigint, index_owners oid[], missing_index text, failing_job text,
	has_requests boolean, maintenance_jobs bigint, maintenance_owners oid[], maintenance_runs boolean, maintenance_trouble text,
	comparison_round timestamptz, comparison_is_due boolean, incomparable_tables text[],
	has_unlogged boolean, tablespaces oid[], unenforced_indexes text[], needs_trimming boolean,
	risky_privileges text[], inventory jsonb);
REVOKE ALL ON quorum._surveyed FROM PUBLIC;
