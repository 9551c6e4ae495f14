-- Comparing the extension's own tables, as a part of the comparison of schemas

-- A listing as quorum._schema_listing() returns it, with one object for each table.
--
-- It has the columns that decide how a member behaves, and that are the same on all members at one
-- log index. That leaves out OIDs, what each member trims by its own clock, the progress of workers,
-- and the rows that clients write. A further database uses only the first three tables.
CREATE FUNCTION quorum._own_tables_listing() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off SET bytea_output = hex AS $$
	WITH own_row (name, content) AS (
		SELECT 'replicated_table', (table_id, asynchronous)::text FROM quorum.replicated_table WHERE removed_at IS NULL
		UNION ALL SELECT 'replicated_schema', schema_name FROM quorum.replicated_schema
		UNION ALL SELECT 'replicated_database', except_schemas::text FROM quorum.replicated_database
		UNION ALL
		SELECT * FROM (
			SELECT '_version', version FROM quorum._version
			UNION ALL SELECT '_databases', state FROM quorum._databases
			UNION ALL SELECT '_writer', (node_id, since)::text FROM quorum._writer
			UNION ALL SELECT '_prepared', (gid, entry)::text FROM quorum._prepared
			UNION ALL SELECT '_retired_tag', (tag, role)::text FROM quorum._retired_tag
			UNION ALL SELECT '_token_base', base::text FROM quorum._token_base
			UNION ALL SELECT 'token_key', key::text FROM quorum.token_key
			UNION ALL SELECT 'lock_grant', (key, key_type, token, mode, lease)::text FROM quorum.lock_grant
			UNION ALL SELECT 'lock_lease', (lease, ttl)::text FROM quorum.lock_lease
			UNION ALL SELECT 'election_value', (name, token, value)::text FROM quorum.election_value
			UNION ALL SELECT 'register_config', (version, old_voters, new_voters)::text FROM quorum.register_config
			UNION ALL SELECT '_feed', (name, publication, slot)::text FROM quorum._feed
		) at_home WHERE current_database() = current_setting('quorum.database')
	), own_table AS (
		SELECT 'table quorum.' || name AS object, 'cluster' AS origin, true AS tolerated,
			encode(sha256(convert_to(string_agg(content, E'\n' ORDER BY content COLLATE "C"), getdatabaseencoding())), 'hex') AS digest
		FROM own_row GROUP BY name
	)
	SELECT json_build_object('major', 0, 'has_jobs', false, 'objects', coalesce(json_agg(t), '[]')) FROM own_table t
$$;
REVOKE ALL ON FUNCTION quorum._own_tables_listing() FROM PUBLIC;
