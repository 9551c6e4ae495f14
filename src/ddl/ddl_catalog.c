/*-------------------------------------------------------------------------
 *
 * ddl_catalog.c
 *		Reading the catalogs where PostgreSQL has no function for it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "catalog/pg_depend.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "ddl/ddl_internal.h"
#include "lib/tuple_scan.h"
#include "pg/snapshot_swap.h"

static List *
rows_as_of(Snapshot snapshot, Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	ColumnValue keys[4] = {0};
	List	   *rows = NIL;

	Assert(nkeys < lengthof(keys));
	for (int i = 0; i < nkeys; i++)
		keys[i] = (ColumnValue) {(AttrNumber) (first + i), F_OIDEQ, ObjectIdGetDatum(values[i])};
	foreach_tuple(row, tuple_scan_begin(table_open(catalog_id, AccessShareLock), AccessShareLock,
										index, snapshot, keys))
		rows = lappend(rows, GETSTRUCT(heap_copytuple(row->tuple)));
	return rows;
}

List *
ddl_catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	return rows_as_of(NULL, catalog_id, index, first, nkeys, values);
}

List *
ddl_former_catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	List	   *rows;

	snapshot_push_without_own_changes();
	rows = rows_as_of(GetActiveSnapshot(), catalog_id, index, first, nkeys, values);
	PopActiveSnapshot();
	return rows;
}

void *
ddl_catalog_row(Oid catalog_id, Oid index, Oid object_id)
{
	List	   *rows = ddl_catalog_rows(catalog_id, index, 1, 1, &object_id);

	return rows != NIL ? linitial(rows) : NULL;
}

List *
ddl_dependents(Oid class_id, Oid object_id, int sub_id)
{
	Oid			values[] = {class_id, object_id};
	List	   *rows = ddl_catalog_rows(DependRelationId, DependReferenceIndexId, Anum_pg_depend_refclassid, 2, values);
	ListCell   *lc;

	foreach(lc, rows)
	{
		if (sub_id != 0 && ((Form_pg_depend) lfirst(lc))->refobjsubid != sub_id)
			rows = foreach_delete_current(rows, lc);
	}
	return rows;
}

List *
ddl_dependencies(Oid class_id, Oid object_id)
{
	Oid			values[] = {class_id, object_id};

	return ddl_catalog_rows(DependRelationId, DependDependerIndexId, Anum_pg_depend_classid, 2, values);
}

bool
ddl_is_table(Oid relid)
{
	const char	kind = get_rel_relkind(relid);

	return kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE;
}

bool
ddl_is_index(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_INDEX || get_rel_relkind(relid) == RELKIND_PARTITIONED_INDEX;
}

bool
ddl_is_new_relation(Oid relid)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	const bool	is_new = rel->rd_createSubid != InvalidSubTransactionId;

	relation_close(rel, AccessShareLock);
	return is_new;
}
