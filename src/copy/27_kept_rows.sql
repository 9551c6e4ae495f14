-- The rows that a repair removes or changes, kept so that it can be undone (kept_rows.c)
--
-- Each database of the repaired member keeps its own. The tables are server-local, so no table sync
-- replaces them. They name no type and no OID of a user's object, so a rebuild does not drop them.

-- What one repair has kept of one table or partition.
CREATE TABLE quorum._kept_set (
	id bigint PRIMARY KEY,
	table_id integer NOT NULL,
	table_name text NOT NULL,
	source text NOT NULL,
	removed timestamptz NOT NULL,
	row_count bigint NOT NULL,
	bytes bigint NOT NULL,
	has_damage boolean NOT NULL,	-- a row has a value that cannot be read
	is_pending boolean NOT NULL		-- the table still has the rows, and the repair may yet fail
);
REVOKE ALL ON quorum._kept_set FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._kept_set');

CREATE TABLE quorum._kept_row (
	set_id bigint,
	number bigint,
	old_row jsonb NOT NULL,
	unreadable text[],
	PRIMARY KEY (set_id, number)
);
REVOKE ALL ON quorum._kept_row FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._kept_row');

-- pg_read_all_data must not get here what a table's policies hide.
ALTER TABLE quorum._kept_set ENABLE ROW LEVEL SECURITY;
ALTER TABLE quorum._kept_row ENABLE ROW LEVEL SECURITY;

-- The automatic repairs whose rows did not fit. A rebuild has table_id 0, in the home database.
CREATE TABLE quorum._refused_repair (
	table_id integer PRIMARY KEY,
	refused timestamptz NOT NULL,
	room bigint NOT NULL
);
REVOKE ALL ON quorum._refused_repair FROM PUBLIC;
INSERT INTO quorum._local_table VALUES ('quorum._refused_repair');

-- Rights go by the table's number, since another role can create a table of the same name.
CREATE VIEW quorum.kept_rows WITH (security_barrier) AS
SELECT s.table_name, s.removed, s.source, r.old_row, r.unreadable
FROM quorum._kept_set s JOIN quorum._kept_row r ON r.set_id = s.id
WHERE NOT s.is_pending AND coalesce(
	(SELECT quorum._may_read(relid) FROM quorum.replicated_table t WHERE t.table_id = s.table_id),
	(SELECT rolsuper OR rolbypassrls AND pg_has_role('pg_read_all_data', 'USAGE')
		FROM pg_roles WHERE rolname = current_user));
REVOKE ALL ON quorum.kept_rows FROM PUBLIC;
GRANT SELECT ON quorum.kept_rows TO quorum_admin;
COMMENT ON VIEW quorum.kept_rows IS
	'the rows that repairs have removed or changed in this database of this member, as they were. '
	'A role sees those of the tables of which it may read all rows';
COMMENT ON COLUMN quorum.kept_rows.table_name IS
	'the table or partition, as it was named then; pg_largeobject for the pages of large objects';
COMMENT ON COLUMN quorum.kept_rows.removed IS
	'when that was; between started and ended of the row in quorum.repairs, if there is one';
COMMENT ON COLUMN quorum.kept_rows.source IS 'the member that did not have the row in this form';
COMMENT ON COLUMN quorum.kept_rows.old_row IS
	'the text of each column, by its name; quorum.kept_record() makes a row of it';
COMMENT ON COLUMN quorum.kept_rows.unreadable IS
	'the columns whose values were damaged, and are null in old_row; NULL if there are none';

-- jsonb_populate_record() would take the text of a json column for a JSON string. A cast from text
-- could be a function of the table's owner, which must not run as the administrator.
CREATE FUNCTION quorum.kept_record(base anyelement, old_row jsonb) RETURNS anyelement
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET lc_monetary = 'C' SET xmloption = content SET array_nulls = on AS $$
DECLARE
	relation oid := (SELECT typrelid FROM pg_type WHERE oid = pg_typeof(base));
BEGIN
	IF relation = 0 THEN
		RAISE datatype_mismatch USING
			MESSAGE = format('type %s is not the row type of a table', pg_typeof(base)),
			HINT = 'Name the table by a cast, as in quorum.kept_record(NULL::accounts, old_row).';
	ELSIF old_row IS NULL THEN
		RETURN NULL;
	END IF;
	RETURN record_in(textout('(' || array_to_string(ARRAY(
		SELECT '"' || regexp_replace(old_row ->> attname, '(["\\])', '\1\1', 'g') || '"'
		FROM pg_attribute WHERE attrelid = relation AND attnum > 0 AND NOT attisdropped
		ORDER BY attnum), ',', '') || ')'), pg_typeof(base), -1);
END
$$;
COMMENT ON FUNCTION quorum.kept_record(anyelement, jsonb) IS
	'the old_row of quorum.kept_rows as a row of the table whose type base has. '
	'Columns are matched by name, and those that old_row lacks are null';

--
-- The bounds
--

-- How many more bytes this database may keep.
CREATE FUNCTION quorum._room_for_rows(with_pending boolean) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT pg_size_bytes(current_setting('quorum.max_kept_rows_size')) - coalesce(sum(bytes), 0)
	FROM quorum._kept_set WHERE with_pending OR NOT is_pending
$$;

-- Deletes the sets with these ids, and returns the number of their rows.
CREATE FUNCTION quorum._delete_kept_sets(ids bigint[]) RETURNS bigint
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._kept_row WHERE set_id = ANY (ids);
	WITH gone AS (DELETE FROM quorum._kept_set WHERE id = ANY (ids) RETURNING row_count)
	SELECT coalesce(sum(row_count), 0) FROM gone;
$$;

CREATE VIEW quorum._expired_kept_set AS
SELECT id FROM quorum._kept_set
WHERE removed < now() - current_setting('quorum.kept_rows_retention', true)::interval;
REVOKE ALL ON quorum._expired_kept_set FROM PUBLIC;

CREATE FUNCTION quorum.discard_kept_rows(before timestamptz DEFAULT 'infinity') RETURNS bigint
LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET allow_system_table_mods = on AS $$
	SELECT quorum._delete_kept_sets(ARRAY(
		SELECT id FROM quorum._kept_set WHERE NOT is_pending AND removed < before))
$$;
COMMENT ON FUNCTION quorum.discard_kept_rows(timestamptz) IS
	'deletes the rows of quorum.kept_rows that were removed before that time, to make room for '
	'other repairs in this database of this member, and returns their number';
REVOKE ALL ON FUNCTION quorum.discard_kept_rows(timestamptz) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION quorum.discard_kept_rows(timestamptz) TO quorum_admin;

CREATE FUNCTION quorum._note_refused_repair(of_table integer) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	DELETE FROM quorum._refused_repair WHERE table_id = of_table;
	INSERT INTO quorum._refused_repair VALUES (of_table, now(), quorum._room_for_rows(false));
$$;

-- Why the automatic repair of that table, or with NULL a rebuild, waits for a person; or NULL.
-- Another attempt would read all rows only to be refused again, unless there is more room now. The
-- rows may have changed too, so a refusal counts for a day.
CREATE FUNCTION quorum._lack_of_room(of_table integer, table_name text) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('the rows that %s would remove do not fit into quorum.max_kept_rows_size',
		coalesce('a repair of ' || table_name, 'a rebuild'))
	FROM quorum._refused_repair
	WHERE table_id = coalesce(of_table, 0) AND refused > now() - interval '1 day'
		AND room >= quorum._room_for_rows(false)
		AND current_setting('quorum.kept_rows_retention') <> '0'
$$;

--
-- Keeping
--

-- The rows of one block of the table whose type `base` has. It skips what the server cannot read.
CREATE FUNCTION quorum._readable_rows(base anyelement, block bigint,
	OUT tid tid, OUT r anyelement, OUT unreadable text[]) RETURNS SETOF record
AS 'MODULE_PATHNAME', 'quorum_readable_rows' LANGUAGE C VOLATILE PARALLEL UNSAFE ROWS 100;

-- A hash for each of the source's rows of the table that _keep_rows() was called for.
-- The columns are an array, as a literal.
CREATE FUNCTION quorum._source_row_hashes(columns text) RETURNS SETOF bigint
AS 'MODULE_PATHNAME', 'quorum_source_row_hashes' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;

-- A FROM list for all readable rows of a table. It does not name the table as a relation, so the
-- planner opens no index, which may be damaged, and evaluates no function of the owner.
CREATE FUNCTION quorum._all_readable_rows(rel oid) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format('generate_series(0, %s) block, quorum._readable_rows(NULL::%s, block)',
		pg_relation_size(oid) / current_setting('block_size')::integer, reltype::regtype)
	FROM pg_class WHERE oid = rel
$$;

-- A query for the rows here that the source lacks. Rows are compared as a multiset, so no key and
-- no index is needed. A row with an unreadable value, or with a value in a column that the source
-- lacks, has no hash and so no match. concat() calls a type's output function, and never a cast.
CREATE FUNCTION quorum._rows_only_here(rel oid, source_columns text[]) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT format($q$
		WITH here AS MATERIALIZED (
			SELECT block, tid, unreadable IS NOT NULL AS is_damaged,
				CASE WHEN unreadable IS NULL %s
					THEN hash_array_extended(ARRAY[%s]::bytea[], 0) END AS hash
			FROM %s %s
		), differing AS MATERIALIZED (
			SELECT block, array_agg(tid) AS tids, sum(count(*)) OVER () AS total,
				bool_or(bool_or(is_damaged)) OVER () AS has_damage
			FROM (SELECT *, row_number() OVER (PARTITION BY hash) AS n FROM here) h LEFT JOIN (
				SELECT hash, count(*) FROM quorum._source_row_hashes(%L) hash GROUP BY hash
			) there USING (hash)
			WHERE n > coalesce(count, 0) GROUP BY block
		)
		SELECT total, has_damage, unreadable, jsonb_object(%L, ARRAY[%s]::text[]) AS old_row
		FROM differing, quorum._readable_rows(NULL::%s, block) WHERE tid = ANY (tids)$q$,
		string_agg(format('AND num_nulls(%s) = 1', value), ' ') FILTER (WHERE NOT is_there),
		string_agg(format('quorum._packed_value(%s)', value), ', ') FILTER (WHERE is_there),
		quorum._all_readable_rows(rel),
		-- A table sync leaves the server's own large objects alone.
		CASE rel WHEN 'pg_largeobject'::regclass
			THEN 'WHERE (r).loid NOT IN (TABLE quorum._own_large_object)' END,
		coalesce(array_agg(attname) FILTER (WHERE is_there), '{}'),
		coalesce(array_agg(attname), '{}'),
		string_agg(format('CASE num_nulls(%1$s) WHEN 0 THEN concat(%1$s) END', value), ', '),
		(SELECT reltype::regtype FROM pg_class WHERE oid = rel))
	FROM (
		SELECT attname, format('(r).%I', attname), attname = ANY (source_columns) FROM pg_attribute
		WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND attgenerated IN ('', 's')
		ORDER BY attnum
	) a(attname, value, is_there)
$$;

-- Keeps the rows of one table or partition that the source lacks. If not all can be kept, this
-- raises an error, or with may_lose returns a description of the rest.
CREATE FUNCTION quorum._keep_rows(rel oid, of_table integer, source text, source_columns text[],
	may_lose boolean) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off SET work_mem = '64MB'
SET temp_file_limit = -1 SET DateStyle = ISO SET IntervalStyle = postgres
SET extra_float_digits = 1 SET lc_monetary = 'C' SET quote_all_identifiers = off AS $$
DECLARE
	overhead constant integer := 72;	-- the header of a kept row, and its index entry
	room constant bigint := quorum._room_for_rows(true);
	kept quorum._kept_set := (coalesce((SELECT max(id) FROM quorum._kept_set), 0) + 1, of_table,
		rel::regclass::text, source, clock_timestamp(), 0, 0, false, true);
	total bigint := 0;
	o record;
BEGIN
	IF pg_relation_size(rel) = 0 THEN
		RETURN NULL;
	END IF;
	FOR o IN EXECUTE quorum._rows_only_here(rel, source_columns) LOOP
		total := o.total;
		kept.has_damage := o.has_damage;
		EXIT WHEN kept.bytes + pg_column_size(o.old_row) + overhead > room;
		kept.bytes := kept.bytes + pg_column_size(o.old_row) + overhead;
		kept.row_count := kept.row_count + 1;
		INSERT INTO quorum._kept_row VALUES (kept.id, kept.row_count, o.old_row, o.unreadable);
	END LOOP;
	INSERT INTO quorum._kept_set SELECT kept.* WHERE total > 0;
	IF kept.row_count = total THEN
		RETURN NULL;
	ELSIF may_lose THEN
		RETURN format('%s rows of %s that did not fit into quorum.kept_rows',
			total - kept.row_count, kept.table_name);
	END IF;
	RAISE configuration_limit_exceeded USING
		MESSAGE = format('the %s rows of %s that member "%s" lacks do not fit into '
			'quorum.max_kept_rows_size', total, kept.table_name, source),
		DETAIL = 'They may be the only right ones, so this member does not replace them by itself.',
		HINT = 'Raise that setting, or call quorum.resync_table() or quorum.rebuild().';
END
$$;

CREATE FUNCTION quorum._forget_pending_rows() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT quorum._delete_kept_sets(ARRAY(SELECT id FROM quorum._kept_set WHERE is_pending))
$$;

-- Returns the tables and partitions whose rows a repair has to keep. The marked ones come first,
-- since their rows are the likeliest to be wanted. The pages of large objects are rows of table 0.
CREATE FUNCTION quorum._begin_keeping(of_table integer, with_marked boolean, with_all boolean,
	OUT relid oid, OUT table_id integer, OUT is_root boolean, OUT schema_name name, OUT name name)
RETURNS SETOF record LANGUAGE sql SET search_path = pg_catalog, pg_temp SET jit = off AS $$
	SELECT quorum._forget_pending_rows();
	SELECT relid, table_id, relid = root, schema_name, relation_name
	FROM (
		SELECT relid, table_id, root, schema_name, relation_name FROM quorum._tablesync_relation
		WHERE relkind = 'r'
		UNION ALL
		SELECT oid, 0, oid, 'pg_catalog', relname FROM pg_class, quorum.replicated_database
		WHERE oid = 'pg_largeobject'::regclass
	) r, LATERAL (SELECT r.table_id IN (
		SELECT table_id FROM quorum.difference JOIN quorum._status() USING (node_id))) m(is_marked)
	WHERE (with_all OR table_id = nullif(of_table, 0) OR with_marked AND is_marked)
		AND current_setting('quorum.kept_rows_retention') <> '0'
	ORDER BY table_id <> nullif(of_table, 0), NOT is_marked, relid;
$$;

-- In the transaction from which on the rows of that table, or with 0 of all, are gone.
CREATE FUNCTION quorum._confirm_kept_rows(of_table integer) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum._kept_set SET is_pending = false, removed = now FROM clock_timestamp() now
	WHERE is_pending;
	DELETE FROM quorum._refused_repair WHERE of_table IN (table_id, 0);
$$;

-- A query for the ctids of the rows in which _keep_rows() has just found unreadable values,
-- or NULL.
CREATE FUNCTION quorum._damaged_rows(rel oid) RETURNS text
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off AS $$
	SELECT format('SELECT tid FROM %s WHERE unreadable IS NOT NULL', quorum._all_readable_rows(rel))
	FROM quorum._kept_set WHERE is_pending AND has_damage AND table_name = rel::regclass::text
$$;
