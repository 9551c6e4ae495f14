/*-------------------------------------------------------------------------
 *
 * tuple_scan.h
 *		Loops over the rows of a catalog, or of one of the extension's tables.
 *
 *		foreach_tuple(row, catalog_scan(IndexRelationId, IndexIndrelidIndexId,
 *										{Anum_pg_index_indrelid, F_OIDEQ, relid}))
 *			... row->tuple ...
 *
 * The scan ends, and closes its table, when the loop is left in any way, also by break or return.
 * After an error the abort of the (sub)transaction does that.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TUPLE_SCAN_H
#define PGQ_TUPLE_SCAN_H

#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/table.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

typedef struct TupleScan
{
	Relation	rel;
	LOCKMODE	mode;			/* the lock that the end of the scan releases */
	SysScanDesc scan;
	HeapTuple	tuple;			/* the current row, valid until the next one */
} TupleScan;

/* A condition of a scan. Several come in the order of the index's columns. */
typedef struct ColumnValue
{
	AttrNumber	column;
	RegProcedure equals;
	Datum		value;
} ColumnValue;

#define SCAN_KEYS(...) ((const ColumnValue[]) {__VA_ARGS__ __VA_OPT__(,) {0}})

/* Without an index the table is scanned, and without a snapshot the catalog snapshot is used. */
#define tuple_scan(rel, mode, index, snapshot, ...) \
	tuple_scan_begin(rel, mode, index, snapshot, SCAN_KEYS(__VA_ARGS__))
#define catalog_scan(catalog, index, ...) \
	tuple_scan(table_open(catalog, AccessShareLock), AccessShareLock, index, NULL, __VA_ARGS__)

#define foreach_tuple(row, begin) \
	for (TupleScan row##_scan [[gnu::cleanup(tuple_scan_end)]] = (begin), *(row) = &row##_scan; \
		 ((row)->tuple = systable_getnext((row)->scan)) != NULL;)

/* The fixed columns of the current row, as a Form_pg_... */
#define tuple_form(Form, row) ((Form) GETSTRUCT((row)->tuple))

static inline TupleScan
tuple_scan_begin(Relation rel, LOCKMODE mode, Oid index, Snapshot snapshot, const ColumnValue *is)
{
	ScanKeyData keys[3];
	int			n;

	for (n = 0; is[n].column != InvalidAttrNumber; n++)
	{
		Assert(n < lengthof(keys));
		ScanKeyInit(&keys[n], is[n].column, BTEqualStrategyNumber, is[n].equals, is[n].value);
	}
	return (TupleScan) {rel, mode, systable_beginscan(rel, index, OidIsValid(index), snapshot,
													  n, keys)};
}

static inline void
tuple_scan_end(const TupleScan *row)
{
	systable_endscan(row->scan);
	table_close(row->rel, row->mode);
}

/* Ends the scan, and returns whether it had a row. */
static inline bool
tuple_exists(TupleScan begun)
{
	foreach_tuple(row, begun)
		return true;
	return false;
}

/* A column of the current row; 0 if it is null. */
static inline Datum
tuple_value(const TupleScan *row, AttrNumber column)
{
	bool		isnull;
	const Datum value = heap_getattr(row->tuple, column, RelationGetDescr(row->rel), &isnull);

	return isnull ? (Datum) 0 : value;
}

#endif							/* PGQ_TUPLE_SCAN_H */
