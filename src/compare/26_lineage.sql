-- Unconfirmed copies (copy/unverified.h): whose they are, and having them confirmed

-- A row for each relation whose rows this server has copied, until they are confirmed. The rows
-- are those of a partition rather than its table, so that ATTACH and DETACH change nothing here.
-- A table sync passes them on, since a copy of a copy stems from both members.
CREATE TABLE quorum._lineage (
	-- pg_largeobject stands for large objects, pg_namespace for the schema
	relid oid UNIQUE,
	sources text[] NOT NULL,		-- names of members; '' if the member is not known
	entry bigint NOT NULL,			-- at which the rows were copied
	copied_at timestamptz NOT NULL DEFAULT now(),
	confirmed_below text[],			-- the key's columns, and how far the background comparison is
	attempts integer NOT NULL DEFAULT 0,
	due_at timestamptz NOT NULL DEFAULT '-infinity'	-- of the next attempt
);
REVOKE ALL ON quorum._lineage FROM PUBLIC;
INSERT INTO quorum._added_table VALUES ('quorum._lineage', '1.4');

-- The relations that hold the rows of that table, large objects or views; with NULL, of all,
-- and the schema.
CREATE FUNCTION quorum._copied_relations(of_table integer) RETURNS SETOF oid
LANGUAGE sql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT quorum._comparable_relations(table_id, relid) FROM quorum.replicated_table
	WHERE table_id = of_table
	UNION ALL
	SELECT quorum._comparable_relations(table_id, relid) FROM quorum.replicated_table
	WHERE of_table IS NULL
	UNION ALL
	SELECT 'pg_largeobject'::regclass::oid FROM quorum.replicated_database
	WHERE coalesce(of_table, 0) = 0
	UNION ALL
	SELECT oid FROM pg_class WHERE coalesce(of_table, 2147483647) = 2147483647 AND relkind = 'm'
		AND oid NOT IN (TABLE quorum._own_relation)
	UNION ALL
	SELECT 'pg_namespace'::regclass::oid WHERE of_table IS NULL
$$;

-- This server has got the rows of that table, or with NULL of all, from those members.
CREATE FUNCTION quorum._note_lineage(of_table integer, members text[], at_entry bigint) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	DELETE FROM quorum._lineage l
	WHERE of_table IS NULL AND NOT EXISTS (SELECT FROM pg_class WHERE oid = l.relid);
	INSERT INTO quorum._lineage AS l (relid, sources, entry)
	SELECT DISTINCT relid, members, at_entry FROM quorum._copied_relations(of_table) relid
	ON CONFLICT (relid) DO UPDATE SET entry = at_entry, copied_at = now(), confirmed_below = NULL,
		attempts = 0, due_at = '-infinity', sources = CASE WHEN of_table IS NULL
			THEN ARRAY(SELECT DISTINCT unnest(l.sources || members)) ELSE members END;
$$;

-- The same for a table sync or an adoption. A new server that gets no table, view or large object
-- has copied nothing, unless the cluster has had a schema statement.
CREATE FUNCTION quorum._note_copy(source text, at_entry bigint, is_new boolean) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT quorum._note_lineage(NULL, ARRAY[source], at_entry)
	WHERE NOT is_new OR EXISTS (TABLE quorum._large_object) OR EXISTS (TABLE quorum._schema_log)
		OR EXISTS (SELECT FROM quorum._copied_relations(NULL) r
			WHERE r NOT IN ('pg_largeobject'::regclass, 'pg_namespace'::regclass))
$$;

-- The members from which this one's rows of those tables stem, unless they are confirmed.
CREATE FUNCTION quorum._own_sources(tables integer[],
	OUT table_id integer, OUT entry bigint, OUT source text) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT id, min(min(entry)) OVER (PARTITION BY id), source
	FROM unnest(tables) id, quorum._copied_relations(id) relid
		JOIN quorum._lineage USING (relid), unnest(sources) source
	GROUP BY id, source
$$;

-- The same of all members. One that does not answer may have a copy of any other.
CREATE FUNCTION quorum._sources(tables integer[], OUT node_name text,
	OUT table_id integer, OUT entry bigint, OUT source text) RETURNS SETOF record
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT node_name, s.* FROM quorum._ask_members(CASE WHEN quorum._version_at_least('1.4') THEN
		ARRAY(SELECT node_name FROM quorum._members()
			WHERE reachable AND stopped_index IS NULL) END,
		format('SELECT json_agg(s) FROM quorum._own_sources(%L) s', tables), false),
	LATERAL (
		SELECT * FROM json_to_recordset(answer::json) a(table_id integer, entry bigint, source text)
		UNION ALL SELECT unnest(tables), 0, '' WHERE failure IS NOT NULL) s
$$;

-- For a comparison of schemas: where this member's schema stems from, unless it is confirmed.
CREATE FUNCTION quorum._schema_lineage() RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object('sources', sources, 'entry', entry) FROM quorum._lineage
	WHERE relid = 'pg_namespace'::regclass AND quorum._version_at_least('1.4')
$$;

-- `copies` has the entries at which schemas were copied, by node id, and `kin` has all members that
-- have answered (quorum._compare_listings()). Returns the copies that these findings confirm,
-- or NULL.
CREATE FUNCTION quorum._confirmed_schemas(kin jsonb, copies jsonb,
	findings quorum._schema_difference[]) RETURNS jsonb
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH sound AS (
		SELECT key, ARRAY(SELECT jsonb_array_elements_text(value)) AS names FROM jsonb_each(kin)
		WHERE key NOT IN (
			SELECT node_id::text FROM unnest(findings) WHERE quorum._is_mendable(object, problem))
	)
	SELECT jsonb_object_agg(key, copies -> key) FROM sound a
	WHERE copies ? key AND (EXISTS (SELECT FROM sound b WHERE NOT quorum._are_kin(a.names, b.names))
		OR NOT EXISTS (SELECT node_id::text FROM quorum._member_traits() WHERE kind <> 'witness'
			EXCEPT SELECT key FROM sound))
$$;

-- Runs on every member, with that result. A copy that has been made since the comparison stays.
CREATE FUNCTION quorum._confirm_schema(copies jsonb) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._lineage WHERE relid = 'pg_namespace'::regclass
		AND entry = (SELECT (copies ->> node_id::text)::bigint FROM quorum._status())
$$;

-- A command of the log: at that index, those members had the right rows in a part of the table
-- (table_part.h), or in all of it. A relation is confirmed by parts that leave no gap.
CREATE FUNCTION quorum._confirm_copies(log_index bigint, of_table integer, nodes bigint[],
	partition text, key text, low text, high text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	WITH confirmed AS MATERIALIZED (
		SELECT relid FROM quorum._copied_relations(of_table) relid
		JOIN quorum._lineage USING (relid)
		WHERE (SELECT node_id FROM quorum._status()) = ANY (nodes) AND entry < log_index
			AND (partition IS NULL OR relid = to_regclass(partition))
			AND (low IS NULL OR confirmed_below = ARRAY[key, low])
	), advanced AS (
		UPDATE quorum._lineage SET confirmed_below = ARRAY[key, high]
		WHERE high IS NOT NULL AND relid = ANY (ARRAY(TABLE confirmed))
	)
	DELETE FROM quorum._lineage WHERE high IS NULL AND relid = ANY (ARRAY(TABLE confirmed))
$$;
REVOKE ALL ON FUNCTION quorum._confirm_copies(bigint, integer, bigint[], text, text, text, text)
FROM PUBLIC;

-- The copies that this member has to have confirmed; `rel` is the argument for quorum.verify().
-- Asynchronous tables are left out, since they are equal only while no session writes them.
-- The schema has table_id -1.
CREATE VIEW quorum._unconfirmed AS
SELECT l.*, coalesce(t.table_id, CASE WHEN relkind = 'm' THEN 2147483647
		WHEN c.oid = 'pg_namespace'::regclass THEN -1 ELSE 0 END) AS table_id,
	coalesce(t.relid, l.relid) AS rel
FROM quorum._lineage l JOIN pg_class c ON c.oid = l.relid
LEFT JOIN quorum.replicated_table t ON t.relid = coalesce(pg_partition_root(c.oid), c.oid)
WHERE NOT asynchronous OR relkind = 'm'
	OR c.oid IN ('pg_largeobject'::regclass, 'pg_namespace'::regclass);

-- Could a comparison confirm a copy now? That takes all members, or at least a third one.
CREATE FUNCTION quorum._can_confirm() RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(*) FILTER (WHERE reachable AND stopped_index IS NULL
			AND coalesce(lag_seconds, 0) < 2 AND (is_voter OR kind <> 'data')) >= least(count(*), 3)
		AND (SELECT has_quorum FROM quorum._status())
	FROM quorum._members() JOIN quorum._member_traits() USING (node_id) WHERE kind <> 'witness'
$$;

-- For the maintenance worker: compares some unconfirmed copies, and returns how many it has tried.
--
-- One call reads about what quorum.verify_rate allows in ten seconds. A larger table is left to
-- the background comparison, which holds no snapshot for long, unless that is off or cannot divide
-- the table. After an attempt in vain, the pause for that table doubles.
CREATE FUNCTION quorum._compare_copies() RETURNS integer
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 SET jit = off AS $$
DECLARE
	rate constant bigint := pg_size_bytes(current_setting('quorum.verify_rate'));
	budget constant bigint := 10 * coalesce(nullif(rate, 0), 8 * 1024 * 1024);
	members constant integer :=
		(SELECT count(*) FROM quorum._member_traits() WHERE kind <> 'witness');
	began constant timestamptz := clock_timestamp();
	spent bigint := 0;
	bytes bigint;
	due record;
	seen record;
	tried oid[] := '{}';
	confirmed oid[] := '{}';
	wants_round boolean := false;
BEGIN
	-- This locks the extension. DROP EXTENSION does that first, and then locks the tables in
	-- any order.
	PERFORM pg_get_object_address('extension', '{pg_quorum}', '{}');
	IF NOT EXISTS (SELECT FROM quorum._lineage WHERE due_at <= now())
		OR NOT quorum._can_confirm()
	THEN
		RETURN 0;
	END IF;
	FOR due IN
		SELECT table_id, rel, array_agg(relid) AS relations,
			bool_or(c.is_requested) AS is_requested,
			bool_or(c.relation IS NOT NULL) AS is_under_way,
			bool_or(c.omission IS NOT NULL) AS is_omitted
		FROM quorum._unconfirmed LEFT JOIN quorum._comparison c USING (table_id)
		WHERE due_at <= now() GROUP BY 1, 2 ORDER BY min(attempts), 1
	LOOP
		EXIT WHEN spent > budget OR clock_timestamp() > began + interval '2 s';
		tried := tried || due.relations;
		-- A mark is cleared by a comparison, which then confirms the copy as well.
		CONTINUE WHEN EXISTS (SELECT FROM quorum.difference JOIN quorum._status() USING (node_id)
			WHERE table_id = due.table_id);
		BEGIN
			-- The comparison confirms the schema by itself, unless there is no member to
			-- compare with.
			IF due.table_id = -1 THEN
				PERFORM quorum._compare_schemas() WHERE members > 1;
				confirmed := confirmed || ARRAY(SELECT due.rel WHERE members = 1);
				CONTINUE;
			END IF;
			bytes := (SELECT coalesce(sum(pg_table_size(r)), 0)
				FROM quorum._comparable_relations(1, due.rel) r);
			IF bytes > budget AND rate > 0 AND members > 1 AND due.table_id NOT IN (0, 2147483647)
				AND due.is_omitted IS NOT TRUE
			THEN
				wants_round := wants_round OR (due.is_requested OR due.is_under_way) IS NOT TRUE;
				CONTINUE;
			END IF;
			spent := spent + bytes;
			SELECT count(*) AS answers, count(*) FILTER (WHERE same) AS equal INTO seen
			FROM quorum.verify(due.rel);
			-- No entry confirms a view, nor large objects of which no member has any.
			IF due.table_id = 2147483647 AND seen.equal = members
				OR due.table_id = 0 AND seen.answers = 0 AND NOT EXISTS (
					SELECT FROM quorum.members
					WHERE kind <> 'witness' AND (NOT reachable OR stopped_index IS NOT NULL))
			THEN
				confirmed := confirmed || due.rel;
			END IF;
		EXCEPTION WHEN OTHERS THEN
			RAISE LOG 'pg_quorum: could not compare the copy of %: SQLSTATE %',
				due.rel::regclass, SQLSTATE;
		END;
	END LOOP;
	PERFORM quorum._request_comparison() WHERE wants_round;

	-- These row locks come last, because the comparisons wait for entries that need the same rows.
	DELETE FROM quorum._lineage l WHERE copied_at < now()
		AND (relid = ANY (confirmed) OR NOT EXISTS (SELECT FROM pg_class WHERE oid = l.relid));
	UPDATE quorum._lineage SET attempts = attempts + 1, due_at = clock_timestamp() +
		least(2 ^ least(attempts, 20) * interval '1 s',
			current_setting('quorum.verify_interval')::interval)
	WHERE due_at <= now() AND copied_at < now()
		AND (relid IN (SELECT unnest(tried))
			OR relid NOT IN (SELECT relid FROM quorum._unconfirmed));
	RETURN cardinality(tried);
END
$$;

-- The unconfirmed copies of this member in the further databases, as far as it can compare them.
CREATE VIEW quorum._unconfirmed_elsewhere AS
SELECT database, copied_at, due_at
FROM quorum._survey JOIN pg_database ON oid = database AND datallowconn,
	jsonb_to_record(facts -> 'unconfirmed') f(copied_at timestamptz, due_at timestamptz)
WHERE copied_at IS NOT NULL;

CREATE VIEW quorum._database_to_confirm AS
SELECT database FROM quorum._unconfirmed_elsewhere WHERE due_at <= now() AND quorum._can_confirm();

-- Rows of quorum.health. A copy is normally confirmed within seconds, which is worth no warning.
CREATE VIEW quorum._lineage_health AS
WITH member AS (
	SELECT node_id FROM quorum._member_traits() WHERE kind <> 'witness'
), own AS (
	SELECT min(copied_at) AS copied_at, EXISTS (TABLE quorum._unverified)
		OR EXISTS (SELECT FROM quorum._surveyed WHERE has_unverified) AS is_doubtful
	FROM (SELECT copied_at FROM quorum._unconfirmed
		UNION ALL SELECT copied_at FROM quorum._unconfirmed_elsewhere) u
	WHERE (SELECT count(*) FROM member) > 1
)
SELECT 'copies'::text AS check_name, node_name,
	CASE WHEN is_doubtful OR copied_at < now() - interval '1 min' THEN 'warning' ELSE 'ok'
		END AS state,
	CASE WHEN is_doubtful
		THEN 'it has copied tables that differ on some member, and these are not compared yet'
		ELSE 'its copies of tables or the schema are not confirmed yet, and cannot outvote a member'
		END AS detail,
	CASE WHEN is_doubtful
		THEN 'It compares them by itself, once a member that is not marked in '
			'quorum.differences answers.'
		ELSE 'It compares them by itself once all members, or at least three, keep up. '
			'quorum.verify_progress shows how far a large table is; '
			'quorum.verify() compares at once.'
		END AS hint
FROM own, quorum._status() WHERE is_doubtful OR copied_at IS NOT NULL
UNION ALL
SELECT 'copies', NULL, 'warning', 'no majority of independent members agrees on ' ||
		array_to_string((array_agg(rel || place ORDER BY place, rel))[:10], ', '),
	'Decide which member has the right rows; quorum.verify() shows how many each has, and where '
	'they differ. Then name that member as the source of quorum.resync_table(). '
	'No row is replaced until then.'
FROM (
	SELECT rel, place FROM quorum._all_differences JOIN member USING (node_id) GROUP BY 1, 2
	HAVING count(*) = (SELECT count(*) FROM member)) tie
HAVING count(*) > 0
UNION ALL
SELECT 'copies', NULL, 'warning', 'no majority of independent members agrees on ' ||
		array_to_string((array_agg(object || place ORDER BY place, object))[:10], ', '),
	'Decide which member has the right schema. '
	'Then correct the others by hand, or name that member '
	'as the source of quorum.rebuild() on each of them. No object is replaced until then.'
FROM quorum._tied_object HAVING count(*) > 0;
