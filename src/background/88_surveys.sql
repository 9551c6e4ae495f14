-- Taking and storing the survey of a further database (surveys.c). quorum._surveyed shows the results.
-- Features add facts of their own (Feature.survey_facts).

-- In a further database: what the tables say that src/node/databases/database_news.c watches.
CREATE FUNCTION quorum._survey_work() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	marks jsonb;
	schema_differences jsonb;
	is_damaged boolean := false;
	index_jobs bigint := (SELECT count(*) FROM quorum.index_job);
	index_owners oid[];
	failing_job text;
	incomparable text[];
	unconfirmed jsonb := '{}';
BEGIN
	-- A new process has no plans, and planning is most of the cost. So we look first whether there is anything.
	IF EXISTS (TABLE quorum.difference) OR EXISTS (TABLE quorum._schema_difference) OR EXISTS (TABLE quorum._result_mark) THEN
		marks := (SELECT jsonb_agg(d ORDER BY node_id, rel) FROM (SELECT node_id, rel::text FROM quorum.differences) d);
		schema_differences := (SELECT jsonb_agg(d ORDER BY d) FROM quorum._schema_difference d);
		is_damaged := EXISTS (SELECT FROM quorum._local_findings('', '', ''));
	END IF;
	IF index_jobs > 0 THEN
		index_owners := ARRAY(SELECT DISTINCT owner FROM quorum._startable_index_jobs() ORDER BY 1);
		failing_job := (SELECT format('%I.%I', schema_name, index_name) FROM quorum.index_job WHERE attempts >= 3 ORDER BY job_id LIMIT 1);
	END IF;
	IF EXISTS (SELECT FROM quorum._comparison WHERE failures >= 10) THEN
		incomparable := ARRAY(SELECT relid::regclass::text FROM quorum._comparison JOIN quorum._comparable USING (table_id)
			WHERE failures >= 10 ORDER BY table_id LIMIT 10);
	END IF;
	IF EXISTS (TABLE quorum._lineage) THEN
		unconfirmed :=
			(SELECT jsonb_build_object('copied_at', min(copied_at), 'due_at', min(due_at))
				FROM quorum._unconfirmed);
	END IF;
	RETURN jsonb_build_object('marks', marks, 'schema_differences', schema_differences, 'is_damaged', is_damaged,
		'comparison_round', (SELECT requested_at FROM quorum._comparison WHERE table_id = 0), 'incomparable_tables', incomparable,
		'comparison_is_due', EXISTS (SELECT FROM quorum._comparison JOIN quorum._comparable USING (table_id) WHERE is_requested OR relation IS NOT NULL),
		'has_unverified', EXISTS (TABLE quorum._unverified), 'has_staged_rows', EXISTS (TABLE quorum.staged_rows),
		'unconfirmed', unconfirmed,
		'index_jobs', index_jobs, 'index_owners', index_owners, 'failing_job', failing_job);
END
$$;

-- In a further database: what the catalogs say, and what changes only slowly.
CREATE FUNCTION quorum._survey_catalog() RETURNS jsonb
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	unenforced text[];
BEGIN
	IF EXISTS (SELECT FROM pg_index WHERE NOT indisvalid) THEN
		unenforced := (SELECT array_agg(index_name ORDER BY index_name) FROM quorum._unenforced_index);
	END IF;
	RETURN jsonb_build_object('unenforced_indexes', unenforced,
		'needs_trimming', EXISTS (TABLE quorum._expired_kept_set) OR
			(SELECT max(committed) - min(committed) > interval '20 min' FROM quorum._commit_time) OR
			(SELECT sum(length(statements)) FROM quorum._schema_log) > pg_size_bytes(current_setting('quorum.max_schema_log_size')))
		|| (SELECT jsonb_build_object(
			'has_unlogged', bool_or(relpersistence = 'u' AND relnamespace <> 'quorum'::regnamespace),
			'tablespaces', array_agg(DISTINCT reltablespace) FILTER (WHERE relfilenode <> 0 AND relpersistence <> 't'))
		FROM pg_class);
END
$$;

-- At home: adds new facts to a database's row, or notes that its surveys fail. Writes nothing unless
-- something has changed, and returns whether it has. The counter is 0 if the catalogs were not read.
CREATE FUNCTION quorum._note_survey(number oid, new_facts jsonb, counter bigint, is_failure boolean) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	former quorum._survey := (SELECT s FROM quorum._survey s WHERE database = number);
	survey quorum._survey := (number, coalesce(former.facts, '{}') || new_facts, coalesce(nullif(counter, 0), former.catalog_news), is_failure);
BEGIN
	IF survey IS NOT DISTINCT FROM former THEN
		RETURN false;
	END IF;
	DELETE FROM quorum._survey WHERE database = number;
	INSERT INTO quorum._survey SELECT survey.*;
	RETURN true;
END
$$;
