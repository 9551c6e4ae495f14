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
#include "utils/relcache.h"

/*
 * ERROR unless the table has the columns that this library was built for. Call
 * it between opening the table and using a column number. Returns rel.
 */
extern Relation own_table_check(Relation rel);

/* heap_form_tuple() for a checked table, which may have dropped columns at its end. */
extern HeapTuple own_table_form_tuple(Relation rel, int natts, const Datum *values, const bool *nulls);

#endif							/* PGQ_OWN_TABLE_H */
