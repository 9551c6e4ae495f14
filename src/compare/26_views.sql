-- Comparing materialized views (src/ddl/values/view_rows.c)

-- Under the snapshot of a cluster query. NULL if the view is being refreshed, or was since:
-- PostgreSQL shows the new rows to every snapshot.
CREATE FUNCTION quorum._view_digest(name text) RETURNS text
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp SET lock_timeout = '100ms' AS $$
DECLARE
	rel oid := to_regclass(name);
	digest text;
BEGIN
	digest := quorum.table_digest(rel);
	RETURN (SELECT CASE WHEN relispopulated THEN digest ELSE 'not populated' END
		FROM pg_class WHERE oid = rel AND relfilenode = pg_relation_filenode(oid));
EXCEPTION WHEN lock_not_available OR wrong_object_type THEN
	RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION quorum._view_digest(text) FROM PUBLIC;

-- Rows of quorum.verify(), for one view or, with 0, for all. A last row without a name has the
-- arguments of _mark() as its detail, if a mark is to be set or cleared.
CREATE FUNCTION quorum._compare_views(only_view oid, mark_id integer,
	OUT table_name text, OUT node_name text, OUT same boolean, OUT log_index bigint,
	OUT row_count bigint, OUT digest text, OUT key_ranges text[], OUT detail text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH views AS MATERIALIZED (
		SELECT array_agg(oid::regclass::text) AS names FROM pg_class
		WHERE relkind = 'm' AND only_view IN (0, oid) AND oid NOT IN (TABLE quorum._own_relation) HAVING count(*) > 0
	), asked AS MATERIALIZED (
		SELECT names, node_name, log_index, answer::jsonb, failure,
			(answer::jsonb -> 'unverified')::boolean AS is_unverified,
			node_id IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id) AS is_marked
		FROM views, quorum._ask_members(ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL),
			format('SELECT json_build_object(''digests'', json_object_agg(name, quorum._view_digest(name)), ''unverified'', %s IN (TABLE quorum._unverified))
				FROM unnest(%L::text[]) name', mark_id, names), true)
	), copied AS MATERIALIZED (
		SELECT node_name, array_agg(source) AS sources FROM views, quorum._sources(ARRAY[mark_id])
		GROUP BY 1
	), answer AS MATERIALIZED (
		SELECT name, node_name, log_index, failure, digest, is_unverified, is_marked,
			sources || node_name AS kin, '' = ANY (sources || node_name) AS is_last
		FROM asked LEFT JOIN copied USING (node_name), unnest(names) name,
			jsonb_extract_path_text(answer, 'digests', name) digest
	), voter AS (
		-- Kin that agrees shares one vote and its marks, as in verify_vote.c.
		SELECT *, NOT is_unverified AND NOT is_marked AND NOT EXISTS (
			SELECT FROM answer b WHERE (b.name, b.digest) = (a.name, a.digest)
				AND quorum._are_kin(a.kin, b.kin) AND (b.is_marked
					OR NOT b.is_unverified AND (b.is_last, b.node_name) < (a.is_last, a.node_name))
			) AS has_vote
		FROM answer a
	), vote AS (
		SELECT name, node_name, log_index, failure, digest,
			CASE WHEN digest IS NULL THEN NULL
				WHEN count(digest) FILTER (WHERE has_vote) OVER of_view > 0
					THEN 2 * count(*) FILTER (WHERE has_vote) OVER alike > count(digest) FILTER (WHERE has_vote) OVER of_view
				WHEN count(digest) OVER of_view = (SELECT count(*) FROM quorum.members WHERE kind <> 'witness')
					THEN count(*) OVER alike = count(digest) OVER of_view END AS same
		FROM voter
		WINDOW of_view AS (PARTITION BY name), alike AS (PARTITION BY name, digest)
	), member AS (
		SELECT node_id, node_name, bool_or(NOT same) AS differs FROM quorum._members() LEFT JOIN vote USING (node_name) GROUP BY 1, 2
		HAVING bool_or(NOT same) OR (only_view = 0 AND node_id IN (SELECT node_id FROM quorum.difference WHERE table_id = mark_id)
			AND (bool_and(same IS TRUE) OR NOT EXISTS (TABLE views) OR (SELECT count(*) FROM quorum.members WHERE kind <> 'witness') = 1))
	)
	SELECT name, node_name, same, log_index, substring(digest, '^[0-9]+')::bigint, digest, NULL::text[],
		CASE WHEN NOT same THEN 'REFRESH MATERIALIZED VIEW repairs it'
			WHEN same IS NULL THEN coalesce(failure, CASE WHEN digest IS NULL THEN 'it is missing, or was being refreshed'
			ELSE 'only members that are known or suspected to differ have answered' END) END
	FROM vote
	UNION ALL
	SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL,
		format('%s, ARRAY[%s], %L, %L, %L, %L, %L', coalesce((SELECT max(log_index) FROM asked), (SELECT applied_index FROM quorum._status())),
			mark_id, array_agg(node_id), ARRAY(SELECT mark_id FROM member WHERE differs), ARRAY(SELECT node_id FROM member WHERE differs),
			ARRAY(SELECT node_name FROM member WHERE differs), ARRAY(SELECT '{true}' FROM member WHERE differs))
	FROM member HAVING count(*) > 0
	ORDER BY 1, 2
$$;
REVOKE ALL ON FUNCTION quorum._compare_views(oid, integer) FROM PUBLIC;
