-- The settings under which each extension was created, for servers that join (src/ddl/other_extensions.c).
-- Each member writes its own rows. That of a dropped extension stays until it is created again.
CREATE TABLE quorum._script_settings (extension name PRIMARY KEY, settings text NOT NULL);
REVOKE ALL ON quorum._script_settings FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._script_settings');
