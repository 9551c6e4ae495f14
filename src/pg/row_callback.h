/*-------------------------------------------------------------------------
 *
 * row_callback.h
 *		An AFTER UPDATE trigger on a system catalog, for one query.
 *
 * CREATE TRIGGER refuses catalogs. But the executor works on its own copy of a
 * table's triggers, so we give a query that has started a trigger which no
 * catalog describes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_ROW_CALLBACK_H
#define PGQ_PG_ROW_CALLBACK_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/execnodes.h"

/* The function is called as a trigger FOR EACH ROW, when the query finishes. */
extern void row_callback_after_update(EState *estate, ResultRelInfo *catalog, PGFunction function);

#endif							/* PGQ_PG_ROW_CALLBACK_H */
