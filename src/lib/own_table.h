/*-------------------------------------------------------------------------
 *
 * own_table.h
 *		Safe access by column number to the extension's own tables.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_TABLE_H
#define PGQ_OWN_TABLE_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/pg_type_d.h"
#include "utils/relcache.h"

/* quorum.hlc has no fixed OID, so it is recognized by its size. */
#define HLC_COLUMN		PG_UINT32_MAX
#define SHAPE_MAX_COLUMNS	18

typedef struct TableShape
{
	bool		is_written;		/* else further columns do no harm */
	Oid			types[SHAPE_MAX_COLUMNS + 1]; /* up to the first InvalidOid */
} TableShape;

/*
 * ERROR unless the table has the columns that this library was built for. Call
 * it between opening the table and using a column number. Returns rel.
 */
extern Relation own_table_check(Relation rel, const TableShape *shape);

/* heap_form_tuple() for a checked table, which may have dropped columns at its end. */
extern HeapTuple own_table_form_tuple(Relation rel, int natts, const Datum *values, const bool *nulls);

#endif							/* PGQ_OWN_TABLE_H */
