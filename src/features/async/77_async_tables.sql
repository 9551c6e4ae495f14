-- Asynchronous tables: options, conflicts and status (doc/using/asynchronous.md)

-- Types that carry their merge method
CREATE DOMAIN quorum.counter AS bigint;
COMMENT ON DOMAIN quorum.counter IS 'bigint whose concurrent increments add up in an asynchronous table';
CREATE DOMAIN quorum.amount AS numeric;
COMMENT ON DOMAIN quorum.amount IS 'numeric whose concurrent increments add up in an asynchronous table';
CREATE DOMAIN quorum.tags AS text[];
COMMENT ON DOMAIN quorum.tags IS 'text array that an asynchronous table merges as a set';

--
-- Schema changes (src/features/async/async_settle.c, async_tables.c)
--

-- What a table must not have, or merging could not keep it
CREATE FUNCTION quorum._async_obstacle(rel oid) RETURNS TABLE (problem text, hint text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT 'it is partitioned, or has parents or children', 'Use a plain table.'
	WHERE EXISTS (SELECT FROM pg_class WHERE oid = rel AND (relkind = 'p' OR relispartition))
		-- not a temporary child, for which its member alone would reject late changes
		OR EXISTS (SELECT FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE rel IN (inhrelid, inhparent) AND relpersistence <> 't')
	UNION ALL
	SELECT 'it has no primary key', 'Rows are merged by their primary key: add one.'
	WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = rel AND indisprimary)
	UNION ALL
	SELECT 'its primary key is deferrable, or has a generated column', 'Use a plain primary key.'
	FROM pg_index WHERE indrelid = rel AND indisprimary AND (NOT indimmediate
		OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = rel AND attnum = ANY (indkey) AND attgenerated <> ''))
	UNION ALL
	SELECT format('equal values of column "%s" of its primary key may differ in bytes', attname), 'Use a key of integers, uuid or text.'
	FROM pg_index i CROSS JOIN unnest(i.indkey::int2[], i.indclass::oid[], i.indcollation::oid[]) k(attnum, opclass, coll)
	JOIN pg_attribute a ON a.attrelid = rel AND a.attnum = k.attnum JOIN pg_opclass o ON o.oid = k.opclass
	WHERE indrelid = rel AND indisprimary
		AND (NOT EXISTS (SELECT FROM pg_amproc p WHERE p.amprocfamily = o.opcfamily AND p.amproclefttype = o.opcintype
				AND p.amprocrighttype = o.opcintype AND p.amprocnum = 4)
			OR o.opcintype = 'bpchar'::regtype AND NOT EXISTS (
				WITH RECURSIVE base(type, length) AS (SELECT a.atttypid, a.atttypmod
					UNION SELECT typbasetype, typtypmod FROM pg_type t JOIN base ON t.oid = type)
				SELECT FROM base WHERE length >= 0)
			OR EXISTS (SELECT FROM pg_collation WHERE oid = k.coll AND NOT collisdeterministic))
	UNION ALL
	SELECT format('two members could each write a row that unique index or exclusion constraint "%s" forbids beside the other', indexrelid::regclass),
		'Drop it, or make its columns the primary key.'
	FROM pg_index WHERE indrelid = rel AND NOT indisprimary AND (indisunique OR indisexclusion)
	UNION ALL
	SELECT format('foreign key "%s" could be violated by what is merged', conname), 'Drop it.'
	FROM pg_constraint WHERE contype = 'f' AND rel IN (conrelid, confrelid)
	UNION ALL
	SELECT format('column "%s" draws from a sequence, which needs a majority', attname), 'Use DEFAULT quorum.next_id().'
	FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
	WHERE attrelid = rel AND attnum > 0 AND NOT attisdropped AND (attidentity <> '' OR EXISTS (
		SELECT FROM pg_depend p JOIN pg_class s ON s.oid = p.refobjid AND s.relkind = 'S'
		WHERE p.classid = 'pg_attrdef'::regclass AND p.objid = d.oid AND p.refclassid = 'pg_class'::regclass))
	UNION ALL
	SELECT format('counter "%s" has a CHECK constraint, which the sum of valid increments could violate', attname),
		'Drop the constraint, or use a synchronous table.'
	FROM pg_attribute a JOIN pg_constraint k ON k.conrelid = rel AND k.contype = 'c' AND a.attnum = ANY (k.conkey)
	WHERE attrelid = rel AND coalesce(
		(SELECT method = 'counter' FROM quorum.async_column JOIN quorum.replicated_table USING (table_id) WHERE relid = rel AND column_name = attname),
		atttypid IN ('quorum.counter'::regtype, 'quorum.amount'::regtype))
$$;

-- Asynchronous tables with values of this type, also inside domains, arrays, ranges and composites
CREATE FUNCTION quorum._async_tables_using(type oid) RETURNS SETOF integer
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE users(type) AS (
		SELECT type
		UNION
		SELECT CASE d.classid WHEN 'pg_type'::regclass THEN d.objid WHEN 'pg_class'::regclass THEN (SELECT reltype FROM pg_class WHERE oid = d.objid) END
		FROM users u JOIN pg_depend d ON d.refclassid = 'pg_type'::regclass AND d.refobjid = u.type)
	SELECT table_id FROM quorum.replicated_table r JOIN pg_class c ON c.oid = r.relid WHERE asynchronous AND c.reltype IN (TABLE users)
$$;

-- A session whose transaction is older than that, and that a schema change of the table would have to wait for.
-- Not one that waits for a lock itself, perhaps for that very schema change.
CREATE FUNCTION quorum._async_lock_holder(table_id integer, readers boolean, age interval) RETURNS integer
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT min(pid) FROM quorum.replicated_table r JOIN pg_locks l ON l.relation = r.relid JOIN pg_stat_activity a USING (pid)
	WHERE r.table_id = $1 AND l.database = a.datid AND a.datname = current_database() AND (readers OR l.mode <> 'AccessShareLock')
		AND a.backend_type = 'client backend' AND a.wait_event_type IS DISTINCT FROM 'Lock' AND a.xact_start < now() - age
$$;

-- Have several roles asynchronous tables, and may an ordinary role's old transaction be in the way
-- of their merge?
CREATE FUNCTION quorum._async_is_held_up(age_ms bigint) RETURNS boolean
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT count(DISTINCT relowner) > 1 AND EXISTS (
		SELECT FROM quorum.replicated_table r JOIN pg_locks l ON l.relation = r.relid
		JOIN pg_stat_activity a USING (pid)
		WHERE r.asynchronous AND l.database = a.datid AND a.datname = current_database()
			AND l.mode <> 'AccessShareLock' AND a.xact_start < now() - age_ms * interval '1 ms'
			AND NOT pg_has_role(a.usesysid, 'quorum_admin', 'USAGE'))
	FROM quorum.replicated_table JOIN pg_class c ON c.oid = relid WHERE asynchronous
$$;

CREATE FUNCTION quorum._async_set_kind(integer, boolean, quorum.hlc) RETURNS quorum.hlc
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	UPDATE quorum.replicated_table SET asynchronous = $2 WHERE table_id = $1;
	INSERT INTO quorum.async_table VALUES ($1, coalesce($3, quorum.hlc_now()))
	ON CONFLICT (table_id) DO UPDATE SET since = excluded.since RETURNING since;
$$;

-- new_name NULL: the column was dropped
CREATE FUNCTION quorum._async_rename_column(rel oid, old_name text, new_name text) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, quorum, pg_temp AS $$
DECLARE
	id integer := (SELECT table_id FROM async_table JOIN replicated_table USING (table_id) WHERE relid = rel);
	old async_column;
BEGIN
	DELETE FROM async_column WHERE table_id = id AND column_name = new_name;
	DELETE FROM async_column WHERE table_id = id AND column_name = old_name RETURNING * INTO old;
	IF id IS NOT NULL AND new_name IS NOT NULL THEN
		INSERT INTO async_column VALUES (id, new_name, old.method, old.former_names || old_name);
	END IF;
END
$$;

--
-- Options. The C functions check privileges; their helpers here check the arguments and
-- return the statement that every member runs.
--

CREATE FUNCTION quorum.set_merge(rel regclass, column_name name, method text) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_merge' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.set_merge(regclass, name, text) IS
	'sets how a column of an asynchronous table is merged: latest, counter, set, greatest or least';

CREATE FUNCTION quorum._async_method_fits(type oid, method text) RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_async_method_fits' LANGUAGE C STABLE STRICT;

CREATE FUNCTION quorum._async_set_merge(rel regclass, column_name name, method text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	a record;
BEGIN
	SELECT attnum, atttypid, attgenerated INTO a FROM pg_attribute WHERE attrelid = rel AND attname = column_name AND attnum > 0;
	IF NOT FOUND THEN
		RAISE undefined_column USING MESSAGE = format('column "%s" of table "%s" does not exist', column_name, rel);
	ELSIF method NOT IN ('latest', 'counter', 'set', 'greatest', 'least') THEN
		RAISE invalid_parameter_value USING MESSAGE = format('merge method "%s" does not exist', method),
			HINT = 'The methods are latest, counter, set, greatest and least.';
	ELSIF a.attgenerated <> '' OR EXISTS (SELECT FROM pg_constraint WHERE conrelid = rel AND contype = 'p' AND a.attnum = ANY (conkey)) THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" is never merged', column_name),
			HINT = 'Choose a column that is neither generated nor part of the primary key.';
	ELSIF method <> 'latest' AND NOT quorum._async_method_fits(a.atttypid, method) THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" of type %s cannot be merged by method "%s"', column_name, a.atttypid::regtype, method),
			HINT = 'counter is for numbers, set for arrays and jsonb objects, greatest and least for types that have an order.';
	ELSIF method = 'counter' AND EXISTS (
		WITH RECURSIVE domains(type) AS (SELECT a.atttypid UNION SELECT typbasetype FROM pg_type JOIN domains ON oid = type AND typtype = 'd')
		SELECT FROM pg_constraint WHERE contype = 'c' AND (conrelid = rel AND a.attnum = ANY (conkey) OR contypid IN (TABLE domains)))
	THEN
		RAISE feature_not_supported USING MESSAGE = format('column "%s" has a constraint, and cannot be a counter', column_name),
			DETAIL = 'Increments that are possible one by one could violate it together.',
			HINT = 'Drop the constraint, or use a synchronous table.';
	END IF;
	RETURN format('INSERT INTO quorum.async_column VALUES (%s, %L, %L) ON CONFLICT (table_id, column_name) DO UPDATE SET method = excluded.method',
		(SELECT table_id FROM quorum.replicated_table WHERE relid = rel), column_name, method);
END
$$;

CREATE FUNCTION quorum.set_merge_function(rel regclass, merge_function regproc) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_set_merge_function' LANGUAGE C;
COMMENT ON FUNCTION quorum.set_merge_function(regclass, regproc) IS
	'sets the function (base, kept, lost) that resolves conflicts of an asynchronous table; NULL removes it';

CREATE FUNCTION quorum._async_set_merge_function(rel regclass, merge_function oid, path text) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	t pg_class := (SELECT c FROM pg_class c WHERE oid = rel);
	id integer := (SELECT table_id FROM quorum.replicated_table WHERE relid = rel);
	qualified text := (SELECT format('%s.%I', pronamespace::regnamespace, proname) FROM pg_proc
		WHERE oid = merge_function AND prokind = 'f' AND NOT proretset AND prorettype = t.reltype
			AND pronargs = 3 AND t.reltype = ALL (proargtypes) AND pronamespace <> pg_my_temp_schema());
BEGIN
	IF merge_function <> 0 AND qualified IS NULL THEN
		RAISE invalid_function_definition USING MESSAGE = format('function %s cannot merge rows of table "%s"', merge_function::regprocedure, rel),
			HINT = format('Use a function (base %1$s, kept %1$s, lost %1$s) RETURNS %1$s.', rel);
	ELSIF NOT has_function_privilege(t.relowner, merge_function, 'EXECUTE') THEN
		RAISE insufficient_privilege USING MESSAGE = format('permission denied for function %s', qualified),
			DETAIL = 'A merge function runs as the owner of the table.';
	END IF;
	RETURN format('UPDATE quorum.async_table SET merge_function = %L, search_path = %L WHERE table_id = %s', qualified, path, id)
		|| format('; DELETE FROM quorum._async_moved_function WHERE table_id = %s', id);
END
$$;

--
-- Conflicts and status
--

-- Every value that lost; the same on all members. Visible to roles that may read the whole table.
CREATE VIEW quorum.conflicts WITH (security_barrier) AS
SELECT c.id, c.at, r.relid::regclass::text AS table_name, c.key, c.kind, c.kept, c.lost, c.base,
	k.node_name AS kept_node, l.node_name AS lost_node, c.kept_timestamp, c.lost_timestamp,
	c.resolved OR EXISTS (SELECT FROM quorum.async_change p WHERE p.row_id = -c.id AND position('"resolved" : true' IN p.data) > 0) AS resolved,
	-- a merge function's error can quote whatever the table's owner may read
	CASE WHEN c.reason ^@ 'merge function failed' AND NOT pg_has_role((SELECT relowner FROM pg_class WHERE oid = r.relid), 'USAGE')
		THEN 'merge function failed' ELSE c.reason END AS reason
FROM quorum.async_conflict c JOIN quorum.replicated_table r ON r.table_id = c.row_id >> 32
LEFT JOIN quorum._members() k ON k.node_id = quorum.hlc_node(c.kept_timestamp)
LEFT JOIN quorum._members() l ON l.node_id = quorum.hlc_node(c.lost_timestamp)
WHERE quorum._may_read(r.relid);
COMMENT ON VIEW quorum.conflicts IS
	'concurrent changes of asynchronous tables in which a value was lost; the same on all members';
COMMENT ON COLUMN quorum.conflicts.id IS 'number for resolve_conflict()';
COMMENT ON COLUMN quorum.conflicts.at IS 'when the conflict arose';
COMMENT ON COLUMN quorum.conflicts.table_name IS 'the table';
COMMENT ON COLUMN quorum.conflicts.key IS 'primary key of the row';
COMMENT ON COLUMN quorum.conflicts.kind IS
	'insert_exists, update_origin_differs, update_deleted, delete_origin_differs or rejected';
COMMENT ON COLUMN quorum.conflicts.kept IS 'the values that stayed; NULL if that side deleted the row';
COMMENT ON COLUMN quorum.conflicts.lost IS 'the values that were lost; NULL if that side deleted the row';
COMMENT ON COLUMN quorum.conflicts.base IS 'the values from which the second writer started';
COMMENT ON COLUMN quorum.conflicts.kept_node IS 'the member whose write stayed';
COMMENT ON COLUMN quorum.conflicts.lost_node IS 'the member whose write was lost';
COMMENT ON COLUMN quorum.conflicts.kept_timestamp IS 'timestamp of the write that stayed';
COMMENT ON COLUMN quorum.conflicts.lost_timestamp IS 'timestamp of the write that was lost';
COMMENT ON COLUMN quorum.conflicts.resolved IS 'whether resolve_conflict() or a merge function has dealt with it';
COMMENT ON COLUMN quorum.conflicts.reason IS 'why the change was rejected, or the merge function failed';
GRANT SELECT ON quorum.conflicts TO PUBLIC;

-- Marks it resolved on all members. The row itself is corrected by an ordinary UPDATE.
CREATE FUNCTION quorum.resolve_conflict(id bigint) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_resolve_conflict' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.resolve_conflict(bigint) IS 'marks a row of quorum.conflicts as resolved, on all members';

-- What waits to be sent from this member, and whom timestamps and tombstones are kept for.
CREATE VIEW quorum.async_status AS
SELECT m.node_name, c.unsent, c.unsent_bytes, c.oldest_unsent, b.to_merge, coalesce(a.seen, 0) AS seen,
	p.changed > greatest(a.seen, p.forgotten) AS holds_back
FROM quorum._members() m LEFT JOIN quorum.async_member a USING (node_id) CROSS JOIN quorum._status() s CROSS JOIN quorum.async_progress p
LEFT JOIN (SELECT count(*) AS unsent, coalesce(sum(octet_length(data)), 0) AS unsent_bytes, quorum.hlc_physical(quorum.min(x.timestamp)) AS oldest_unsent
	FROM quorum.async_change x WHERE row_id <> 0 AND x.xid <> '0') c ON m.node_id = s.node_id
LEFT JOIN (SELECT count(*) + (SELECT count(DISTINCT quorum.hlc_physical(x.timestamp))
		FROM quorum.async_change x WHERE follows AND x.xid = '0') AS to_merge
	FROM quorum.async_batch) b ON m.node_id = s.node_id
WHERE m.node_id NOT IN (SELECT node_id FROM quorum._member_traits() WHERE kind = 'witness');
COMMENT ON VIEW quorum.async_status IS 'progress of asynchronous tables, a row for each member';
COMMENT ON COLUMN quorum.async_status.node_name IS 'name of the member';
COMMENT ON COLUMN quorum.async_status.unsent IS 'changes that wait to be sent; for this member only';
COMMENT ON COLUMN quorum.async_status.unsent_bytes IS 'their size';
COMMENT ON COLUMN quorum.async_status.oldest_unsent IS 'time of the oldest one';
COMMENT ON COLUMN quorum.async_status.to_merge IS
	'batches that have arrived and are not merged yet; for this member only';
COMMENT ON COLUMN quorum.async_status.seen IS 'the log index that the member is known to have seen';
COMMENT ON COLUMN quorum.async_status.holds_back IS
	'whether timestamps and tombstones are kept because it has not seen the latest changes';
GRANT SELECT ON quorum.async_status TO PUBLIC;

-- True when everything that was written here before is in the log; moves the causal token there.
CREATE FUNCTION quorum.wait_sent(timeout interval DEFAULT '5 s') RETURNS boolean
AS 'MODULE_PATHNAME', 'quorum_wait_sent' LANGUAGE C STRICT;
COMMENT ON FUNCTION quorum.wait_sent(interval) IS
	'waits until this member''s changes of asynchronous tables are in the log, and moves the causal token there; '
	'false after timeout';

-- asynchronous: written without a quorum (doc/using/asynchronous.md)
CREATE FUNCTION quorum.add_table(rel regclass, asynchronous boolean) RETURNS void
AS 'MODULE_PATHNAME', 'quorum_add_table_kind' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
COMMENT ON FUNCTION quorum.add_table(regclass, boolean) IS
	'replicates a table, or changes its kind; '
	'an asynchronous one is written without a majority, and merged';

-- The log's command.
CREATE FUNCTION quorum._set_asynchronous(table_id integer, asynchronous boolean, since text)
RETURNS void
AS 'MODULE_PATHNAME', 'quorum_do_set_asynchronous' LANGUAGE C VOLATILE STRICT PARALLEL UNSAFE;
