-- complain if the script is sourced in psql rather than by CREATE EXTENSION
\echo Use "CREATE EXTENSION pg_quorum" to load this file. \quit

-- ALTER DEFAULT PRIVILEGES is meant for an application's objects. It is set aside until the end of the script.
DO $$
BEGIN
	UPDATE pg_catalog.pg_default_acl SET defaclrole = 0 WHERE pg_catalog.pg_get_userbyid(defaclrole) OPERATOR(pg_catalog.=) current_user;
END
$$;

-- Created here so that it belongs to the extension, and a restored dump does not try to create
-- it again.
CREATE SCHEMA quorum;
SELECT pg_catalog.set_config('search_path', 'quorum, pg_temp', true);

-- New files that were installed under a running server: its library is still the old one.
DO $$
DECLARE
	wanted text := (SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_quorum');
	loaded text;
BEGIN
	LOAD 'MODULE_PATHNAME';
	loaded := coalesce(current_setting('quorum.version', true), '1.0');
	IF string_to_array(loaded, '.')::integer[] < string_to_array(wanted, '.')::integer[] THEN
		RAISE object_not_in_prerequisite_state USING
			MESSAGE = format('version %s of pg_quorum is installed, but this server still runs the library of version %s', wanted, loaded),
			HINT = 'Restart the server first; "pg_quorum upgrade" does both.';
	END IF;

	-- This is no error, because the types work, and a dump must restore on such a server.
	-- The upgrade of a stopped server leaves the library out on purpose (src/upgrade/stopped).
	IF (SELECT context <> 'postmaster' FROM pg_catalog.pg_settings WHERE name = 'quorum.database')
		AND pg_catalog.current_setting('application_name') <> 'pg_quorum conversion' THEN
		RAISE WARNING object_not_in_prerequisite_state USING
			MESSAGE = 'pg_quorum is not in shared_preload_libraries, so only its data types work',
			HINT = 'Add pg_quorum to shared_preload_libraries and restart the server.';
	END IF;
END
$$;

DO $$
BEGIN
	IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles WHERE rolname = 'quorum_admin') THEN
		CREATE ROLE quorum_admin NOLOGIN;
	END IF;
END
$$;

GRANT USAGE ON SCHEMA quorum TO PUBLIC;
