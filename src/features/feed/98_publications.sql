-- Keeping the extension's tables out of publications (src/features/feed/publications.c)

-- PostgreSQL 15 has the first form, later majors the second.
CREATE FUNCTION quorum.pg_get_publication_tables(pubname text, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_pg_get_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.pg_get_publication_tables(text) IS
	'replaces pg_get_publication_tables() of PostgreSQL 15: leaves out the tables of schema quorum';
CREATE FUNCTION quorum.pg_get_publication_tables(pubname text[], OUT pubid oid, OUT relid oid, OUT attrs int2vector, OUT qual pg_node_tree)
RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_pg_get_publication_tables' LANGUAGE C STABLE STRICT PARALLEL SAFE;
COMMENT ON FUNCTION quorum.pg_get_publication_tables(text[]) IS 'the same for later majors';

-- Logical decoding skips the changes of a relation that has relrewrite, whatever the plugin.
-- pg_upgrade does not keep that, so the maintenance worker calls this, too.
CREATE FUNCTION quorum._hide_from_decoding() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE pg_class c SET relrewrite = c.oid FROM pg_class t
	WHERE t.oid IN (SELECT rel FROM quorum._own_table) AND c.oid IN (t.oid, t.reltoastrelid)
		AND c.relrewrite = 0
$$;
REVOKE ALL ON FUNCTION quorum._hide_from_decoding() FROM PUBLIC;

-- Under a publication FOR ALL TABLES, UPDATE and DELETE still ask for a replica identity.
DO $$
DECLARE
	rel regclass;
BEGIN
	FOR rel IN
		SELECT oid FROM pg_class c WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'd'
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)
	LOOP
		EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', rel);
	END LOOP;
	PERFORM quorum._hide_from_decoding();
END
$$;

-- After CREATE or ALTER PUBLICATION.
CREATE FUNCTION quorum._check_publication(publication name) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_publication p WHERE pubname = publication AND EXISTS (
		SELECT FROM pg_publication_rel JOIN quorum._own_table ON rel = prrelid WHERE prpubid = p.oid
		UNION ALL
		SELECT FROM pg_publication_namespace
		WHERE pnpubid = p.oid AND pnnspid = 'quorum'::regnamespace))
	THEN
		RAISE invalid_parameter_value USING MESSAGE = format('publication "%s" cannot have tables of schema quorum', publication),
			DETAIL = 'They are the state of the cluster, with its secrets, and their changes are not decoded.',
			HINT = 'Leave them out. FOR ALL TABLES does that by itself.';
	END IF;
END
$$;
REVOKE ALL ON FUNCTION quorum._check_publication(name) FROM PUBLIC;
