-- Comparing the extension's own tables, as a part of the comparison of schemas

-- We compare the columns that decide how a member behaves, and that are the same on all members at
-- one log index. That leaves out OIDs, what each member trims by its own clock, the progress of
-- workers, and the rows that clients write. Features add their tables beside their definitions.
INSERT INTO quorum._compared_table VALUES
	('replicated_table', 'CASE WHEN removed_at IS NULL THEN (table_id, asynchronous) END', true),
	('replicated_schema', 'schema_name', true),
	('replicated_database', 'except_schemas', true),
	('_version', 'version', false),
	('_databases', 'state', false),
	('_writer', '(node_id, since)', false),
	('_prepared', '(gid, entry)', false);

-- A listing as quorum._schema_listing() returns it, with one object for each table.
CREATE FUNCTION quorum._own_tables_listing() RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET jit = off
SET bytea_output = hex AS $$
DECLARE
	t record;
	digest text;
	objects json[] := '{}';
BEGIN
	FOR t IN SELECT * FROM quorum._compared_table
		WHERE is_in_all_databases OR current_database() = current_setting('quorum.database')
	LOOP
		EXECUTE format(
			$q$SELECT md5(coalesce(string_agg(md5(c), '' ORDER BY md5(c) COLLATE "C"), ''))
			FROM quorum.%I, CAST(%s AS text) c$q$, t.name, t.content) INTO digest;
		objects := objects || json_build_object('object', 'table quorum.' || t.name, 'origin',
			'cluster', 'tolerated', true, 'digest', digest);
	END LOOP;
	RETURN json_build_object('major', 0, 'has_jobs', false, 'objects', objects);
END
$$;
REVOKE ALL ON FUNCTION quorum._own_tables_listing() FROM PUBLIC;
