/*-------------------------------------------------------------------------
 *
 * ddl_catalog.c
 *		Reading the catalogs that have no system cache. No object is locked.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_depend.h"
#include "utils/fmgroids.h"

#include "ddl/ddl_internal.h"

List *
ddl_catalog_rows_as_of(Snapshot snapshot, Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	Relation	catalog = table_open(catalog_id, AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple	tuple;

	Assert(nkeys <= lengthof(keys));
	for (int i = 0; i < nkeys; i++)
		ScanKeyInit(&keys[i], (AttrNumber) (first + i), BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(values[i]));
	scan = systable_beginscan(catalog, index, OidIsValid(index), snapshot, nkeys, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		rows = lappend(rows, GETSTRUCT(heap_copytuple(tuple)));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return rows;
}

List *
ddl_catalog_rows(Oid catalog_id, Oid index, AttrNumber first, int nkeys, const Oid *values)
{
	return ddl_catalog_rows_as_of(NULL, catalog_id, index, first, nkeys, values);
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
