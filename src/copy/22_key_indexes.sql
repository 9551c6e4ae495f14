-- Giving a foreign key the index that it has on another member (src/ddl/values/equal_indexes.c)

-- Each foreign key, with the other indexes that it could use as well.
CREATE FUNCTION quorum._other_key_indexes(OUT foreign_key oid, OUT other oid) RETURNS SETOF record
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT k.oid, indexrelid FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_index ON indrelid = confrelid AND indexrelid <> conindid
	WHERE contype = 'f' AND conparentid = 0 AND indisunique AND indimmediate AND indisvalid AND indpred IS NULL
		AND indnkeyatts = cardinality(confkey) AND (indkey::int2[])[0:indnkeyatts - 1] @> confkey
$$;

-- Part of the log, and of a table sync: the foreign key and its copies for partitions come to depend
-- on that index. Does nothing if one of the two is missing here, or if the index does not suit.
CREATE FUNCTION quorum._use_index(table_name text, constraint_name text, index_name text) RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE family AS (
		SELECT oid, confrelid, conindid FROM pg_constraint JOIN quorum._other_key_indexes() ON foreign_key = oid
		WHERE conrelid = to_regclass(table_name) AND conname = constraint_name AND other = to_regclass(index_name)
		UNION ALL SELECT c.oid, c.confrelid, c.conindid FROM family f JOIN pg_constraint c ON conparentid = f.oid
	), moved AS (
		SELECT oid AS id, conindid AS former, indexrelid FROM family JOIN pg_index ON indrelid = confrelid
		WHERE indexrelid = to_regclass(index_name) OR indexrelid IN (SELECT relid FROM pg_partition_tree(to_regclass(index_name)))
	), constraints AS (
		UPDATE pg_constraint SET conindid = indexrelid FROM moved WHERE oid = id
	), triggers AS (
		UPDATE pg_trigger SET tgconstrindid = indexrelid FROM moved WHERE tgconstraint = id
	)
	UPDATE pg_depend SET refobjid = indexrelid FROM moved
	WHERE (classid, objid, refclassid, refobjid) = ('pg_constraint'::regclass, id, 'pg_class'::regclass, former)
$$;
