-- Comparing the members' schemas (schema_check.c)

-- What the last comparison has found. The member that made it sends it to all others. Server-local.
CREATE TABLE quorum._schema_difference (
	node_id bigint NOT NULL,
	object text NOT NULL,
	problem text NOT NULL
);
REVOKE ALL ON quorum._schema_difference FROM PUBLIC;
GRANT SELECT ON quorum._schema_difference TO PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._schema_difference');

-- The same for all databases, as far as this one knows them.
CREATE VIEW quorum._all_schema_differences AS
SELECT *, '' AS place FROM quorum._schema_difference
UNION ALL
SELECT d.*, place FROM quorum._surveyed, jsonb_to_recordset(schema_differences) d(node_id bigint, object text, problem text);

-- The objects to which a committed schema change has given another definition here than at its
-- origin (result_check.c). That change is the first one after log index after_index. Server-local.
CREATE TABLE quorum._result_mark (
	after_index bigint NOT NULL,
	object text NOT NULL,
	problem text NOT NULL
);
REVOKE ALL ON quorum._result_mark FROM PUBLIC;
GRANT SELECT ON quorum._result_mark TO quorum_admin;
INSERT INTO quorum._local_table VALUES ('quorum._result_mark');

-- part of the log, refused outside the apply worker
CREATE FUNCTION quorum._check_result(listing text, may_refuse boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_check_result' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- For each object whose digests an origin has logged: the first part in which this member differs, if any.
CREATE FUNCTION quorum._logged_results(OUT label text, OUT object text, OUT problem text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_logged_results' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Is that object of a listing the role of initdb, or a part of it?
CREATE FUNCTION quorum._is_of_superuser(object text) RETURNS boolean LANGUAGE sql IMMUTABLE
RETURN object ~ '^(password of |settings of )?superuser ';

-- Is a difference of this kind to be mended by a new copy? Not one of the superuser: members that
-- have joined with version 1.3 lack its password, and would outvote the founder.
CREATE FUNCTION quorum._is_mendable(object text, problem text) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN problem NOT IN ('is invalid', 'could not be copied') AND NOT object ^@ 'version of '
	AND NOT quorum._is_of_superuser(object);

-- The objects in which every member differs from the majority, because there is none.
CREATE VIEW quorum._tied_object AS
WITH member AS (SELECT node_id FROM quorum.members WHERE kind <> 'witness')
SELECT object, place FROM quorum._all_schema_differences JOIN member USING (node_id)
WHERE quorum._is_mendable(object, problem) GROUP BY 1, 2
HAVING count(DISTINCT node_id) = (SELECT count(*) FROM member);

-- How this member's schema is known to differ from the cluster's, and since which entry, if that is
-- known. It leaves out what a new copy would not mend, and objects on which no member is right.
-- PL/pgSQL keeps the plan, for the sake of _local_findings().
CREATE FUNCTION quorum._own_schema_differences(OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
BEGIN
	RETURN QUERY
	SELECT coalesce((SELECT min(entry) FROM quorum._schema_log WHERE entry > after_index), after_index + 1), object, problem
	FROM quorum._result_mark
	UNION ALL
	SELECT NULL, object, problem FROM quorum._schema_difference d JOIN quorum._status() USING (node_id)
	WHERE quorum._is_mendable(object, problem)
		AND object NOT IN (SELECT object FROM quorum._result_mark)
		AND EXISTS (SELECT node_id FROM quorum.members WHERE kind <> 'witness'
			EXCEPT SELECT node_id FROM quorum._schema_difference WHERE object = d.object)
	ORDER BY 1, 2;
END
$$;

-- For a member that has got a new copy of the cluster's schema.
CREATE FUNCTION quorum._clear_schema_differences() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark;
	DELETE FROM quorum._schema_difference WHERE node_id = (SELECT node_id FROM quorum._status());
$$;

-- Are two members kin (copy/unverified.h)? Each array has a member's name and its sources.
CREATE FUNCTION quorum._are_kin(one text[], other text[]) RETURNS boolean
LANGUAGE sql IMMUTABLE STRICT RETURN one && other OR '' = ANY (one || other);

-- For each object, the members that do not have what most have. "seen" is what they have instead.
-- The discredited members are those known to be wrong somewhere. All of them together weigh less
-- than one other member, so they decide only where no other one votes.
--
-- `kin` has, by node id, each member's name and the sources of its unconfirmed schema. Kin that
-- agrees on an object shares one vote, as in verify_vote.c. On the `tied` objects no member is
-- discredited, since a later fault in another object must not decide a tie.
CREATE FUNCTION quorum._compare_listings(node_ids bigint[], listings json[], discredited bigint[],
	kin jsonb DEFAULT '{}', tied text[] DEFAULT '{}',
	OUT node_id bigint, OUT object text, OUT problem text, OUT seen text, OUT tolerated boolean) RETURNS SETOF record
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
	WITH member AS MATERIALIZED (
		SELECT node_id, l.*, ARRAY(SELECT jsonb_array_elements_text(kin -> node_id::text)) AS names
		FROM unnest(node_ids, listings) u(node_id, listing),
			json_to_record(listing) l(major integer, has_jobs boolean, uncopied jsonb, objects json)
	), have AS MATERIALIZED (
		SELECT node_id, object, origin, tolerated, coalesce(definition, digest) AS digest,
			coalesce(layout, exact) AS exact
		FROM member, json_to_recordset(objects) o(object text, origin text, tolerated boolean,
			definition text, layout text, digest text, exact text)
	), suspect AS MATERIALIZED (
		SELECT object, bool_or(origin = 'cluster') AS required, bool_or(tolerated) AS tolerated FROM have GROUP BY object
		HAVING count(*) < cardinality(node_ids) OR min(digest) <> max(digest) OR min(exact) <> max(exact)
	), answer AS MATERIALIZED (
		SELECT node_id, object, s.tolerated, major, digest, exact, names,
			CASE WHEN node_id = ANY (discredited) AND object <> ALL (tied) THEN 1
				ELSE cardinality(node_ids) END AS weight
		FROM suspect s CROSS JOIN member LEFT JOIN have h USING (node_id, object)
		WHERE CASE WHEN has_jobs AND object ^@ 'index ' OR uncopied ? object THEN false
			WHEN h.origin IS NULL THEN required
			ELSE digest IS NOT NULL AND (required OR h.origin = 'unknown') END
	), shared AS (
		-- Of kin, the member with the most weight votes. A copy of an unknown member comes last.
		SELECT a.node_id, object,
			bool_or((a.major, a.exact) IS NOT DISTINCT FROM (b.major, b.exact))
			AS is_exact
		FROM answer a JOIN answer b USING (object)
		WHERE a.digest IS NOT DISTINCT FROM b.digest AND quorum._are_kin(a.names, b.names)
			AND (-b.weight, '' = ANY (b.names), b.node_id) < (-a.weight,
				'' = ANY (a.names), a.node_id)
		GROUP BY 1, 2
	), vote AS (
		SELECT node_id, object, tolerated, major, digest, exact,
			CASE WHEN is_exact IS NULL THEN weight ELSE 0 END AS weight,
			CASE WHEN is_exact THEN 0 ELSE weight END AS exact_weight
		FROM answer LEFT JOIN shared USING (node_id, object)
	), counted AS (
		SELECT *, 2 * sum(weight) OVER (PARTITION BY object, digest) <= sum(weight) OVER (PARTITION BY object) AS outvoted,
			2 * sum(exact_weight) OVER (PARTITION BY object, digest, major, exact)
				<= sum(exact_weight) OVER (PARTITION BY object, digest, major) AS inexact,
			2 * sum(weight) FILTER (WHERE digest IS NOT NULL) OVER (PARTITION BY object) <= sum(weight) OVER (PARTITION BY object) AS is_extra
		FROM vote
	)
	SELECT node_id, object, CASE WHEN digest IS NULL THEN 'is missing' WHEN is_extra THEN 'is missing on other members' ELSE 'differs' END,
		concat(digest, exact), tolerated OR NOT outvoted
	FROM counted WHERE outvoted OR inexact
	UNION ALL
	SELECT node_id, object, 'could not be copied', '', true FROM suspect
	JOIN member ON uncopied ? object
$$;

-- A member's answer in a comparison, with the newest of its marks and, if asked for, _logged_results().
-- There is none for an asker of another version, which may not have heard of our update yet.
-- This function takes a snapshot of its own, so the caller reads our tables, at the log index of
-- the query.
CREATE FUNCTION quorum._schema_evidence(with_log boolean, askers_version text,
	own_tables json DEFAULT NULL, lineage json DEFAULT NULL) RETURNS json
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('listing', quorum._schema_listing(), 'own_tables', own_tables,
		'lineage', lineage,
		'mark', (SELECT max(after_index) FROM quorum._result_mark),
		'logged', (SELECT json_agg(r) FROM quorum._logged_results() r
			WHERE with_log AND (r.object IN (SELECT object FROM quorum._uncopied)) IS NOT TRUE))
	WHERE NOT EXISTS (SELECT FROM quorum._join_progress() WHERE phase NOT IN ('log', 'done'))
		AND askers_version = (SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum')
$$;

-- The objects in which a member contradicts the digests that an origin has logged, while another
-- member confirms those digests. If every member were refuted in some object, a digest must be out
-- of date. The log then proves nothing, and the result is NULL.
CREATE FUNCTION quorum._refuted_by_log(node_ids bigint[], evidence json[]) RETURNS quorum._schema_difference[]
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT CASE WHEN count(DISTINCT node_id) < cardinality(node_ids) THEN array_agg((node_id, object, problem)::quorum._schema_difference) END
	FROM (
		SELECT node_id, object, problem, bool_or(problem IS NULL) OVER (PARTITION BY label) AS is_current
		FROM unnest(node_ids, evidence) u(node_id, e),
			json_to_recordset(nullif(e ->> 'logged', 'null')::json) r(label text, object text, problem text)
	) r WHERE is_current AND problem IS NOT NULL
$$;

-- Replaces what is known about these members. If this member is not among them, it keeps what it
-- knows about the objects in which it differs itself, or else a tie would seem to be decided
-- against it.
CREATE FUNCTION quorum._note_differences(node_ids bigint[], findings quorum._schema_difference[]) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
	f record;
BEGIN
	LOCK quorum._schema_difference IN SHARE UPDATE EXCLUSIVE MODE;
	FOR f IN
		SELECT * FROM unnest(findings) WHERE node_id = me
		EXCEPT TABLE quorum._schema_difference ORDER BY 2 LIMIT 100
	LOOP
		RAISE LOG 'pg_quorum: the schema of this member is not the cluster''s: % %', f.object, f.problem;
	END LOOP;
	DELETE FROM quorum._schema_difference
	WHERE node_id NOT IN (SELECT node_id FROM quorum._members())
		OR node_id = ANY (node_ids) AND (me = ANY (node_ids)
			OR object NOT IN (SELECT object FROM quorum._schema_difference WHERE node_id = me));
	INSERT INTO quorum._schema_difference
	SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference;
END
$$;

-- Runs on every member. If this one is among node_ids, it forgets its marks up to the log index at
-- the same place of `marks`. A mark that has come since the comparison stays.
CREATE FUNCTION quorum._forget_result_marks(node_ids bigint[], marks bigint[]) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._result_mark WHERE after_index <= marks[array_position(node_ids, (SELECT node_id FROM quorum._status()))]
$$;

-- The first value of a query on each of these members, or why there is none.
CREATE FUNCTION quorum._ask_members(node_names text[], query text, at_one_index boolean,
	OUT node_id bigint, OUT node_name text, OUT log_index bigint, OUT answer text, OUT failure text) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_ask_members' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE ROWS 5;

-- For the maintenance worker (sql_probe.c).
CREATE FUNCTION quorum._probe_sql_ports() RETURNS integer
AS 'MODULE_PATHNAME', 'quorum_probe_sql_ports' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- Compares the members that apply the log, have our version and are not in a table sync.
-- Returns the differences, and a row without an object for each member that failed to answer.
--
-- The first round takes the members where they are, and is normally the only one. If they seem to
-- differ, they are asked at one log index. PostgreSQL prints definitions from the newest catalogs
-- whatever the snapshot, so a difference counts only if it is the same in two such rounds.
--
-- The majority is not always right: all members but the origin may have got another result from a
-- statement. So members that are marked, or that the logged digests refute, lose their vote.
-- Nor has an unconfirmed copy of the schema a vote of its own; the comparison confirms it.
CREATE FUNCTION quorum._compare_schemas(OUT node_name text, OUT log_index bigint, OUT object text, OUT problem text) RETURNS SETOF record
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
#variable_conflict use_column
DECLARE
	names text[] := ARRAY(SELECT node_name FROM quorum._members() WHERE reachable AND stopped_index IS NULL);
	our_version text := (SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum');
	answered text[];
	failures jsonb := '{}';
	asked record;
	found_now text[];
	found_before text[];
	findings quorum._schema_difference[];
	refuted quorum._schema_difference[];
	with_log boolean := EXISTS (SELECT FROM quorum._schema_difference
		WHERE problem NOT IN ('is invalid', 'could not be copied'));
BEGIN
	FOR round IN 1..3 LOOP
		SELECT array_agg(node_id) FILTER (WHERE answer IS NOT NULL) AS ids, array_agg(node_name) FILTER (WHERE answer IS NOT NULL) AS names,
			array_agg(answer::json -> 'listing') FILTER (WHERE answer IS NOT NULL) AS listings,
			array_agg(answer::json -> 'own_tables') FILTER (WHERE answer IS NOT NULL) AS own_tables,
			array_agg(answer::json) FILTER (WHERE answer IS NOT NULL) AS evidence,
			jsonb_object_agg(node_id, to_jsonb(sources || node_name))
				FILTER (WHERE answer IS NOT NULL) AS kin,
			jsonb_object_agg(node_id, entry) FILTER (WHERE entry IS NOT NULL) AS copies,
			array_agg(node_id) FILTER (WHERE mark IS NOT NULL) AS marked, array_agg(mark) FILTER (WHERE mark IS NOT NULL) AS marks,
			max(log_index) AS log_index, jsonb_object_agg(node_name, failure) FILTER (WHERE failure IS NOT NULL) AS failed
		INTO asked FROM quorum._ask_members(coalesce(answered, names),
				format('SELECT quorum._schema_evidence(%L, %L, quorum._own_tables_listing(), '
					'quorum._schema_lineage())', with_log, our_version), round > 1),
			CAST(answer::json ->> 'mark' AS bigint) mark,
			json_to_record(nullif(answer::json ->> 'lineage', 'null')::json) l(sources text[],
				entry bigint);
		answered := coalesce(asked.names, '{}');
		failures := failures || coalesce(asked.failed, '{}');
		refuted := CASE WHEN with_log THEN quorum._refuted_by_log(asked.ids, asked.evidence) END;

		WITH compared AS (
			SELECT * FROM quorum._compare_listings(asked.ids, asked.listings,
				asked.marked || ARRAY(SELECT node_id FROM unnest(refuted)), asked.kin,
				ARRAY(SELECT object FROM quorum._tied_object WHERE place = ''
					EXCEPT SELECT object FROM unnest(refuted)))
		)
		SELECT coalesce(array_agg(d::text), '{}'), coalesce(array_agg((node_id, object, problem)::quorum._schema_difference), '{}')
		INTO found_now, findings FROM (
			TABLE compared
			UNION ALL
			-- These rows may change between two rounds, so what a member has instead does
			-- not count.
			SELECT node_id, object, 'has other rows', '', true
			FROM quorum._compare_listings(asked.ids, asked.own_tables, '{}', asked.kin)
			UNION ALL
			-- The logged digests cover some things that the listings leave out.
			SELECT *, '', true FROM unnest(refuted) WHERE node_id NOT IN (SELECT node_id FROM compared)
			UNION ALL
			-- quorum.health and tablesync_choose.c know the wording
			SELECT node_id, 'index ' || index_name, 'is invalid', '', true
			FROM unnest(asked.ids, asked.listings) u(node_id, listing), json_array_elements_text(listing -> 'unenforced') index_name
		) d
		WHERE round < 3 OR d::text IN (SELECT unnest(found_before));
		found_before := found_now;
		EXIT WHEN (with_log OR asked.marked IS NULL) AND NOT EXISTS (SELECT * FROM unnest(findings) EXCEPT TABLE quorum._schema_difference);
		with_log := true;
	END LOOP;

	-- A marked member that has been corrected needs an unmarked one to confirm that.
	IF cardinality(asked.marked) < cardinality(asked.ids) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._forget_result_marks(%L, %L)', array_agg(node_id), array_agg(mark)), false)
		FROM unnest(asked.marked, asked.marks) m(node_id, mark)
		WHERE node_id NOT IN (SELECT node_id FROM unnest(findings)
			WHERE problem NOT IN ('is invalid', 'could not be copied')) HAVING count(*) > 0;
	END IF;

	IF asked.copies IS NOT NULL THEN
		PERFORM quorum._ask_members(names,
			format('SELECT quorum._confirm_schema(%L)', copies), false)
		FROM quorum._confirmed_schemas(asked.kin, asked.copies, findings) copies
		WHERE copies IS NOT NULL;
	END IF;

	IF cardinality(asked.ids) > 1 AND
		(findings <> '{}' OR EXISTS (SELECT FROM unnest(asked.listings) l WHERE (l ->> 'has_findings')::boolean)) THEN
		PERFORM quorum._ask_members(names, format('SELECT quorum._note_differences(%L, %L)', asked.ids, findings), false);
	END IF;
	RETURN QUERY SELECT node_name, asked.log_index, object, problem FROM unnest(findings) JOIN quorum._members() USING (node_id)
		UNION ALL SELECT key, NULL, NULL, value FROM jsonb_each_text(failures) ORDER BY 3, 1;
END
$$;

-- At the end of a table sync: raises an error unless this server has what its source has. The
-- copies get the origins that they have there. What this server had before stays its own if it differs.
--
-- After a join or a rebuild, this server may do without some
-- objects (copy/23_left_out.sql). It then also lacks those that the source could not copy.
--
-- A source of 1.3 has digests of another kind in the place of definitions. Of such an object we
-- learn only whether both servers have it. So what was known against this server stays known.
CREATE FUNCTION quorum._check_sync(source json) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB' SET enable_nestloop = off AS $$
DECLARE
	here json;
	me bigint := (SELECT node_id FROM quorum._status());
	mine record;
	findings quorum._schema_difference[];
	fatal text[];
	first_fatal text;
	is_new boolean := EXISTS (TABLE quorum._new_schema);
	uncopied jsonb;
BEGIN
	-- A dump does not say which of two equal indexes a foreign key uses.
	PERFORM quorum._use_index(k ->> 0, k ->> 1, k ->> 2) FROM json_array_elements(source -> 'key_indexes') k;
	PERFORM quorum._match_public(source), quorum._match_tablespaces(source) WHERE is_new;
	here := quorum._schema_listing();
	SELECT array_agg(classid) FILTER (WHERE changes) AS classids, array_agg(objid) FILTER (WHERE changes) AS objids,
		array_agg(mark) FILTER (WHERE changes) AS marks, json_agg(o) AS objects,
		count(*) FILTER (WHERE NOT is_comparable) AS incomparable INTO mine
	FROM (
		WITH h AS (SELECT * FROM json_to_recordset(here -> 'objects')
			o(classid oid, objid oid, object text, origin text, mark text, tolerated boolean,
				definition text, layout text, digest text, exact text)
		), s AS (SELECT * FROM json_to_recordset(source -> 'objects')
			o(object text, origin text, mark text, definition text, digest text, exact text))
		SELECT h.classid, h.objid, object, h.tolerated, s.mark, is_comparable,
			-- The source's own values keep what cannot be compared from counting as a difference.
			CASE WHEN is_comparable THEN coalesce(h.definition, h.digest)
				ELSE s.digest END AS digest,
			CASE WHEN is_comparable THEN coalesce(h.layout, h.exact) ELSE s.exact END AS exact,
			CASE WHEN is_copy THEN s.origin ELSE h.origin END AS origin,
			is_copy AND h.classid <> 0 AND s.mark IS DISTINCT FROM h.mark AS changes
		FROM h LEFT JOIN s USING (object),
			LATERAL (SELECT h.definition IS NULL OR s.digest IS NULL) k(is_comparable),
			LATERAL (SELECT CASE WHEN s.origin IS NULL THEN false
				WHEN h.mark IS DISTINCT FROM 'local' AND (h.classid <> 0 OR NOT h.tolerated) THEN true
				ELSE coalesce(h.definition = s.definition, h.digest = s.digest)
					AND 'password of ' || object NOT IN (
					SELECT object FROM h JOIN s USING (object) WHERE h.classid = 0 AND h.digest <> s.digest) END IS TRUE) c(is_copy)
	) o;
	PERFORM quorum._set_origins(mine.classids, mine.objids, mine.marks);

	IF NOT is_new THEN
		uncopied := here -> 'uncopied';
	ELSE
		DELETE FROM quorum._uncopied;
		INSERT INTO quorum._uncopied
		SELECT key, coalesce(definition, digest), value
		FROM json_each_text(nullif(source ->> 'uncopied', 'null')::json)
		LEFT JOIN json_to_recordset(here -> 'objects') o(object text, definition text, digest text)
			ON object = key;
	END IF;

	-- The second round leaves out what this server can do without.
	FOR round IN 1..2 LOOP
		SELECT array_agg((node_id, object, problem)::quorum._schema_difference),
			array_agg(object || ' ' || problem ORDER BY object) FILTER (WHERE NOT tolerated),
			min(object) FILTER (WHERE NOT tolerated) INTO findings, fatal, first_fatal
		FROM quorum._compare_listings(ARRAY[me, 0], ARRAY[
			json_build_object('major', here -> 'major', 'has_jobs', here -> 'has_jobs',
				'uncopied', uncopied, 'objects', mine.objects), source], '{}')
		WHERE node_id = me;
		EXIT WHEN round = 2 OR fatal IS NULL OR NOT is_new;
		WITH noted AS (
			INSERT INTO quorum._uncopied
			SELECT * FROM quorum._dispensable(
				ARRAY(SELECT object FROM unnest(findings) WHERE problem IN ('is missing', 'differs')
					AND object || ' ' || problem = ANY (fatal)),
				here -> 'objects', source -> 'objects')
			RETURNING *
		)
		SELECT jsonb_object_agg(object, reason) INTO uncopied FROM noted;
	END LOOP;
	IF fatal IS NOT NULL THEN
		RAISE object_not_in_prerequisite_state USING TABLE = first_fatal,
			MESSAGE = 'the schema of this server is not the cluster''s: ' || fatal[1] ||
				coalesce('; it cannot create ' || quorum._skip_reason(first_fatal), ''),
			DETAIL = CASE WHEN cardinality(fatal) = 1 THEN 'Nothing else differs.'
				ELSE format('%s more: %s.', cardinality(fatal) - 1, array_to_string(fatal[2:10], ', ')) END,
			HINT = 'The server log names statements that have failed. Correct the object here with quorum.replicate_ddl = off.';
	END IF;
	IF mine.incomparable > 0 THEN
		RAISE LOG 'pg_quorum: the definitions of % objects are not compared with the source''s',
			mine.incomparable USING DETAIL = 'The source has another version of pg_quorum.';
		findings := ARRAY(SELECT unnest(findings)
			UNION SELECT d FROM quorum._schema_difference d WHERE node_id = me);
	ELSE
		DELETE FROM quorum._result_mark;
	END IF;
	PERFORM quorum._note_differences(ARRAY[me], findings);
	IF is_new THEN
		DELETE FROM quorum._new_schema;
		DELETE FROM quorum._skipped_statement;
		DELETE FROM quorum._failed_attempt;
	END IF;
END
$$;
