--
-- Tables whose files are damaged
--
-- Such a table goes through these steps, the smallest remedy first:
--
--	reindex		its indexes are built again
--	read		all its values are read, which shows whether the rows themselves are damaged
--	compare		it is compared with the other members', since a lost page gives no error
--	copy		it waits for the repair that a mark or a failing entry leads to (27_repairs.sql)
--	rebuild		it is unreadable, or REINDEX has not helped; only a rebuild replaces its files
--	person		the same, but no other member has a copy

-- Server-local, and empty outside the home database.
CREATE TABLE quorum._damage (
	database oid,
	relid oid,					-- a table, partition, materialized view or catalog
	table_id integer,			-- if it is replicated
	table_name text NOT NULL,
	has_copy boolean NOT NULL,	-- a rebuild would replace it
	is_grave boolean NOT NULL,	-- the cluster's clients would meet the damage
	files text NOT NULL,		-- _files_of() at the last step
	error text NOT NULL,
	step text NOT NULL,
	stepped timestamptz NOT NULL DEFAULT clock_timestamp(),
	reindexes integer NOT NULL DEFAULT 0,
	is_reindexed boolean NOT NULL DEFAULT false,	-- since the last error
	is_unreported boolean NOT NULL DEFAULT false,	-- quorum.repairs lacks that REINDEX as yet
	PRIMARY KEY (database, relid)
);
REVOKE ALL ON quorum._damage FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._damage');

CREATE FUNCTION quorum._run_locally(statement text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_run_locally' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- The map may say that a lost page is visible to all. An insert into the empty page would not
-- correct that, and index-only scans would return dead rows. VACUUM fills the map again.
CREATE FUNCTION quorum._clear_visibility_map(rel oid) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_clear_visibility_map' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

--
-- In the table's database
--

-- Changes when the table or one of its indexes gets a new file. NULL if the table is gone.
CREATE FUNCTION quorum._files_of(rel oid) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT pg_relation_filenode(oid) || ARRAY(SELECT pg_relation_filenode(indexrelid) FROM pg_index
		WHERE indrelid IN (c.oid, reltoastrelid) ORDER BY 1)::text
	FROM pg_class c WHERE oid = rel
$$;

-- These tables, as rows of quorum._damage. Damage to a local table concerns no other member.
CREATE FUNCTION quorum._as_damaged(relids oid[], error text) RETURNS json
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_agg(d) FROM (
		SELECT c.oid AS relid, table_id, c.oid::regclass::text AS table_name, has_copy,
			has_copy OR relnamespace IN ('pg_catalog'::regnamespace, 'quorum'::regnamespace)
				AS is_grave,
			quorum._files_of(c.oid) AS files, error
		FROM pg_class c
		LEFT JOIN quorum.replicated_table r ON r.relid = coalesce(pg_partition_root(c.oid), c.oid),
		LATERAL (SELECT table_id IS NOT NULL
			OR relkind = 'm' AND c.oid NOT IN (TABLE quorum._own_relation)) h(has_copy)
		WHERE c.oid = ANY (relids) AND relkind IN ('r', 'm') AND relpersistence <> 't') d
$$;

-- The relations of these kinds whose name is a word of the text.
CREATE FUNCTION quorum._relations_in(words text, kinds "char"[]) RETURNS oid[]
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT array_agg(oid) FROM pg_class
	WHERE relkind = ANY (kinds) AND CASE WHEN strpos(words, relname) > 0 THEN
		words ~ ('(^|\W)' || regexp_replace(relname, '([[:punct:]])', '\\\1', 'g') || '(\W|$)') END
$$;

-- The tables that an error may concern. PostgreSQL gives the relation only as an argument of the
-- message: the path of its file, or the name of an index or TOAST table. Those are the same in
-- every language. If that relation does not exist, the error is dismissed. A sound server raises
-- one, for example, when the function of a new index reads that index.
--
-- Some messages name no relation. We then take the tables in the statement or context, or else all.
CREATE FUNCTION quorum._locate_damage(names_relation boolean, raw_message bytea, raw_place bytea)
RETURNS json LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	message text := convert_from(raw_message, getdatabaseencoding());
	path text := substring(message, '(?:base|global|pg_tblspc)[\w/]*/\d+');
	relids oid[];
BEGIN
	relids := CASE WHEN NOT names_relation THEN coalesce(
			quorum._relations_in(convert_from(raw_place, getdatabaseencoding()), '{r, m, p}'),
			ARRAY(SELECT relid FROM quorum.replicated_table))
		WHEN path IS NULL THEN quorum._relations_in(message, '{i, t}')
		ELSE ARRAY(SELECT oid FROM pg_class WHERE pg_relation_filepath(oid) = path) END;
	relids := relids || ARRAY(SELECT indrelid FROM pg_index WHERE indexrelid = ANY (relids));
	relids := relids || ARRAY(SELECT oid FROM pg_class WHERE reltoastrelid = ANY (relids));
	RETURN quorum._as_damaged(
		ARRAY(SELECT unnest(relids) UNION SELECT quorum._comparable_relations(0, unnest(relids))),
		message);
END
$$;

-- Builds the indexes of these tables again, and returns the first error, or NULL. The error of a
-- lock is raised, since it says nothing about the table.
CREATE FUNCTION quorum._try_reindex(relids oid[]) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s'
SET temp_file_limit = -1 SET session_replication_role = replica AS $$
DECLARE
	rel oid;
BEGIN
	-- The TOAST table comes first, since the table's own indexes may need its long values. An
	-- invalid index is left alone, since it would become valid on this member only.
	FOR rel IN
		SELECT part FROM pg_class, unnest(ARRAY[reltoastrelid, oid]) WITH ORDINALITY p(part, n)
		WHERE oid = ANY (relids) AND part <> 0 ORDER BY n
	LOOP
		PERFORM quorum._clear_visibility_map(rel);
		PERFORM quorum._run_locally(format('REINDEX INDEX %s', index)) FROM unnest(ARRAY(
			SELECT indexrelid::regclass FROM pg_index WHERE indrelid = rel AND indisvalid)) index;
	END LOOP;
	RETURN NULL;
EXCEPTION
	WHEN lock_not_available OR transaction_rollback THEN
		RAISE;
	WHEN OTHERS OR assert_failure THEN
		RETURN SQLERRM;
END
$$;

-- The error that shows the table to be unreadable, or NULL.
CREATE FUNCTION quorum._try_reading(rel oid) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '2s' AS $$
BEGIN
	PERFORM quorum.table_digest(rel);
	RETURN NULL;
EXCEPTION
	WHEN data_corrupted OR index_corrupted OR undefined_file THEN
		RETURN SQLERRM;
	-- A value that cannot be printed is no sign of damage.
	WHEN internal_error OR data_exception OR feature_not_supported OR program_limit_exceeded THEN
		RETURN NULL;
END
$$;

-- Compares the table, which marks this member if it differs. False if there is no result.
CREATE FUNCTION quorum._compare_damaged(rel oid) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET temp_file_limit = -1 AS $$
	WITH t AS (SELECT coalesce(pg_partition_root(rel), rel) AS root)
	SELECT CASE WHEN root NOT IN (SELECT relid FROM quorum._comparable)
			AND root NOT IN (SELECT oid FROM pg_class WHERE relkind = 'm'
				EXCEPT TABLE quorum._own_relation) THEN true
		ELSE (SELECT count(digest) >= least(2, count(*))
				AND bool_or(digest IS NOT NULL AND node_name = current_setting('quorum.node_name'))
			FROM quorum.verify(root)) IS NOT FALSE END
	FROM t
$$;

--
-- At home
--

CREATE FUNCTION quorum._add_damage(of_database oid, tables json, first_step text, is_proven boolean)
RETURNS void LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	INSERT INTO quorum._damage AS d
		(database, relid, table_id, table_name, has_copy, is_grave, files, error, step)
	SELECT of_database, relid, table_id, table_name, has_copy, is_grave AND is_proven, files, error,
		first_step
	FROM json_populate_recordset(NULL::quorum._damage, tables)
	-- A table that passed for readable has failed again. Another REINDEX counts toward the limit.
	ON CONFLICT (database, relid) DO UPDATE
	SET (step, error, is_grave, is_reindexed) = (first_step, excluded.error,
		excluded.is_grave, false)
	WHERE is_proven AND d.step IN ('compare', 'copy')
$$;

-- In the scheduler, for an error that src/node/writer/session_errors.c has kept. One that is older
-- than the last repair may be of the old files. If the damage is still there, another
-- error follows.
CREATE FUNCTION quorum._note_damage(database_oid oid, names_relation boolean, raised timestamptz,
	message bytea, place bytea) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	number oid := (
		SELECT 0::oid FROM pg_database WHERE (oid, datname) = (database_oid, current_database())
		UNION ALL SELECT d FROM quorum._further_databases() d WHERE d = database_oid);
	tables json;
BEGIN
	IF number IS NOT NULL THEN
		tables := quorum._ask_database(number,
			format('SELECT quorum._locate_damage(%L, %L, %L)', names_relation, message, place));
		PERFORM quorum._add_damage(number, tables, 'reindex', true) WHERE NOT EXISTS (
			SELECT FROM quorum._own_repair WHERE ended BETWEEN raised AND clock_timestamp());
	END IF;
END
$$;

-- Has this member damaged files, and should readers stay away? Each is "t" or "f".
-- Readers are sent away from a member with
-- damaged files or rows, but only if they have a better one to go to. A comparison without a
-- majority marks all members.
CREATE FUNCTION quorum._damage_state() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
	me bigint := (SELECT node_id FROM quorum._status());
	in_files boolean := EXISTS (SELECT FROM quorum._damage WHERE is_grave);
BEGIN
	IF NOT in_files AND NOT EXISTS (SELECT FROM quorum._all_differences WHERE node_id = me) THEN
		RETURN 'ff';
	END IF;
	RETURN concat(in_files, EXISTS (SELECT FROM quorum.members
		WHERE node_id <> me AND kind <> 'witness' AND reachable AND stopped_index IS NULL
			AND NOT differs AND 'damaged files' <> ALL (quorum._causes(node_id))));
END
$$;

-- Puts a REINDEX into quorum.repairs. Damage that concerns no other member is not listed there.
CREATE FUNCTION quorum._report_reindex(d quorum._damage, outcome text, detail text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF d.is_grave AND quorum._begin_repair('reindex', coalesce(d.table_id, -1), d.table_name,
		format('the files of %s are damaged: %s', d.table_name, d.error),
		(SELECT node_name FROM quorum._status()), false, false, d.database)
	THEN
		PERFORM quorum._end_repair(outcome, detail);
	END IF;
END
$$;

-- The step "reindex". The writer hands over first if it can, since REINDEX stops its writes, and
-- its rows are in doubt. REINDEX overwrites no row, so it needs neither a source nor the turn.
CREATE FUNCTION quorum._reindex_damaged(INOUT d quorum._damage)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT s FROM quorum._status() s);
	failure text;
BEGIN
	IF 3 <= greatest(d.reindexes, (SELECT count(*) FROM quorum._repair r
		WHERE (r.node_id, r.method, r.database, r.table_name)
				= (me.node_id, 'reindex', d.database, d.table_name)
			AND started > now() - current_setting('quorum.auto_repair_interval')::interval))
	THEN
		d.step := CASE WHEN d.has_copy AND d.is_grave THEN 'rebuild' ELSE 'person' END;
		RETURN;
	END IF;
	BEGIN
		PERFORM quorum._cease_writing(sound[1])
		FROM quorum._repair_sources(coalesce(d.table_id, -1), NULL, d.database)
		WHERE d.is_grave AND quorum._writer_name() = me.node_name AND sound <> '{}';
	EXCEPTION WHEN OTHERS THEN
		RAISE LOG 'pg_quorum: %', SQLERRM;
	END;
	failure := quorum._ask_database(d.database,
		format('SELECT quorum._try_reindex(%L)', ARRAY[d.relid]));
	-- Only the next step shows whether new indexes were enough.
	PERFORM quorum._report_reindex(d, 'failed', failure) WHERE failure IS NOT NULL;
	d.is_unreported := failure IS NULL;
	d.reindexes := d.reindexes + 1;
	d.is_reindexed := failure IS NULL;
	d.files := quorum._ask_database(d.database, format('SELECT quorum._files_of(%s)', d.relid));
	d.step := 'read';
END
$$;

-- Takes one step for a table. Returns its row afterwards, without a step if the table is well.
CREATE FUNCTION quorum._damage_step(INOUT d quorum._damage)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	me record := (SELECT m FROM quorum._members() m JOIN quorum._status() USING (node_id));
	answer text;
BEGIN
	IF d.database = 0 OR d.database IN (SELECT quorum._further_databases()) THEN
		answer := quorum._ask_database(d.database, format('SELECT quorum._files_of(%s)', d.relid));
	END IF;
	IF answer IS NULL THEN
		d.step := NULL;
	-- A person may have run REINDEX. If that was not enough, the error will come again.
	ELSIF answer <> d.files THEN
		SELECT answer, 'read', true INTO d.files, d.step, d.is_reindexed;
	ELSIF d.step = 'reindex' AND current_setting('quorum.auto_repair')::boolean THEN
		d := quorum._reindex_damaged(d);
	ELSIF d.step = 'read' THEN
		answer := quorum._ask_database(d.database,
			format('SELECT quorum._try_reading(%s)', d.relid));
		PERFORM quorum._report_reindex(d,
			CASE WHEN answer IS NULL THEN 'repaired' ELSE 'ineffective' END,
			'its indexes were built again' || CASE WHEN answer IS NULL THEN ''
				ELSE ', but some rows are still unreadable' END)
		WHERE d.is_unreported;
		d.is_unreported := false;
		d.step := CASE WHEN answer IS NULL THEN 'compare' WHEN d.has_copy THEN 'rebuild'
			ELSE 'person' END;
		d.is_grave := d.is_grave OR d.step = 'rebuild';
		d.error := coalesce(answer, d.error);
	ELSIF me.stopped_index IS NOT NULL THEN
		RETURN;
	ELSIF d.step = 'compare' THEN
		IF NOT d.is_grave OR quorum._ask_database(d.database,
			format('SELECT quorum._compare_damaged(%s)', d.relid))::boolean
		THEN
			d.step := 'copy';
		END IF;
	ELSIF d.step = 'copy' AND NOT quorum._ask_database(d.database, format(
		'SELECT EXISTS (SELECT FROM quorum.difference WHERE (node_id, table_id) = (%s, %L))',
		me.node_id, d.table_id))::boolean
	THEN
		d.step := CASE WHEN NOT d.is_reindexed THEN 'reindex' END;
	END IF;
END
$$;

-- Takes a step for the table that has waited longest, and returns NULL. If there is none to take,
-- returns the obstacle, or ''.
CREATE FUNCTION quorum._treat_damage() RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	was quorum._damage;
	d quorum._damage;
	obstacle text;
BEGIN
	FOR was IN SELECT * FROM quorum._damage ORDER BY stepped LOOP
		BEGIN
			d := quorum._damage_step(was);
		EXCEPTION WHEN OTHERS THEN
			obstacle := coalesce(obstacle, format('an attempt has failed: %s', SQLERRM));
			CONTINUE;
		END;
		IF d IS DISTINCT FROM was THEN
			ASSERT d.step IS DISTINCT FROM 'rebuild' OR d.has_copy AND d.is_grave,
				'a member is rebuilt only for a table that the rebuild replaces';
			DELETE FROM quorum._damage WHERE (database, relid) = (d.database, d.relid);
			d.stepped := clock_timestamp();
			INSERT INTO quorum._damage SELECT d.* WHERE d.step IS NOT NULL;
			RETURN NULL;
		END IF;
		obstacle := coalesce(obstacle, CASE d.step WHEN 'reindex' THEN 'quorum.auto_repair is off'
			WHEN 'compare' THEN CASE WHEN 'cannot apply' <> ALL (quorum._states()) THEN format(
				'no other member has answered the comparison of %s', d.table_name) END
			WHEN 'person' THEN format('no other member can replace the damaged table %s%s',
				d.table_name, quorum._in_database(d.database)) END);
	END LOOP;
	RETURN coalesce(obstacle, '');
END
$$;

-- Before the copy of a table. If a page of rows was lost, the indexes still point to it. They would
-- refuse the copied rows, or later lead to the wrong ones. A REINDEX that fails, as it does on
-- duplicate rows, is repeated after the copy. `failure` instead says that the copy has failed, and
-- the table is then read, since unreadable rows need a rebuild.
CREATE FUNCTION quorum._examine_copied_table(failure text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	r quorum._own_repair := (SELECT o FROM quorum._own_repair o);
	relids text := format('ARRAY(SELECT quorum._comparable_relations(table_id, relid)
		FROM quorum.replicated_table WHERE table_id = %L)', r.table_id);
BEGIN
	BEGIN
		failure := coalesce(failure,
			quorum._ask_database(r.database, format('SELECT quorum._try_reindex(%s)', relids)));
	EXCEPTION WHEN lock_not_available OR transaction_rollback THEN
		failure := SQLERRM;
	END;
	PERFORM quorum._add_damage(r.database, quorum._ask_database(r.database,
		format('SELECT quorum._as_damaged(%s, %L)', relids, 'its repair is not complete'))::json,
		'read', false)
	WHERE failure IS NOT NULL;
END
$$;

-- Rows of quorum.health. Only the member itself knows the tables.
CREATE VIEW quorum._damage_health AS
SELECT 'files' AS check_name, node_name,
	CASE WHEN is_reported OR bool_or(is_grave) THEN 'critical' ELSE 'warning' END AS state,
	'it has damaged files' || coalesce(': ' || array_to_string((array_agg(
		table_name || quorum._in_database(database) || ' (' || error || ')'
			ORDER BY table_name))[:3],
		', ') || CASE WHEN count(d) > 3 THEN format(', and %s more', count(d) - 3)
			WHEN count(d) > 0 THEN '' END, '') AS detail,
	'It heals itself, unless the check "repair" says why it cannot. '
	'After a correction by hand, run '
		'REINDEX TABLE there. Check its disk; its server log has the errors.' AS hint
FROM quorum._members() m
CROSS JOIN LATERAL (SELECT reachable AND 'damaged files' = ANY (quorum._causes(node_id)))
	r(is_reported)
LEFT JOIN quorum._damage d ON node_id = (SELECT node_id FROM quorum._status())
	AND (is_grave OR step IN ('reindex', 'person'))
GROUP BY node_name, is_reported HAVING is_reported OR count(d) > 0;
GRANT SELECT ON quorum._damage_health TO PUBLIC;
