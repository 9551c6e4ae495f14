-- A script whose objects depend on the settings of the session that runs it.
DO $$
BEGIN
	EXECUTE format('CREATE FUNCTION seen() RETURNS text LANGUAGE sql RETURN %L', concat_ws('|',
		(SELECT reset_val FROM pg_settings WHERE name = 'search_path'),
		current_setting('application.region', true), current_setting('enable_hashjoin'), current_setting('work_mem'), current_setting('TimeZone')));
	EXECUTE format('ALTER DATABASE %I SET search_path = %s, neighbor', current_database(),
		(SELECT reset_val FROM pg_settings WHERE name = 'search_path'));
END
$$;

-- A table that the extension keeps in a cache.
CREATE TABLE job (id int PRIMARY KEY, v text);
SELECT pg_extension_config_dump('job', '');

-- One without a key, which the script fills, and default privileges.
CREATE TABLE note AS SELECT 'installed' AS v;
ALTER DEFAULT PRIVILEGES IN SCHEMA neighbor GRANT SELECT ON TABLES TO pg_monitor;
