-- Whether all databases are replicated. src/features/databases turns that on and off.

-- At most one row, and only in the home database. Without a row no other database is replicated.
CREATE TABLE quorum._databases (state text NOT NULL
	CHECK (state IN ('founding', 'all', 'releasing')));
REVOKE ALL ON quorum._databases FROM PUBLIC;
-- the schema comparison reads the mode with the rights of its caller
GRANT SELECT ON quorum._databases TO PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._databases', '1.3');

-- A column of quorum.status.
CREATE FUNCTION quorum._databases_mode() RETURNS text
LANGUAGE sql STABLE PARALLEL RESTRICTED
RETURN nullif(current_setting('quorum._status_databases', true), '');
