/*-------------------------------------------------------------------------
 *
 * async_order.h
 *		The order of merges and schema changes (async_order.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ASYNC_ORDER_H
#define PGQ_ASYNC_ORDER_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

typedef enum CatalogUse
{
	USES_NO_CATALOG,			/* beyond the table's own definition */
	USES_CODE,
	USES_NAMES					/* and perhaps code */
} CatalogUse;

/* What the merge of this table may take from the catalog. */
extern CatalogUse async_catalog_use(Relation rel);

/* Those of these tables that use at least so much. Waits for no lock, and runs no query. */
extern List *async_tables_using_catalog(const List *table_ids, CatalogUse least);

/* Gives the merge worker a limited time for the batches that use the catalog. Runs no query. */
extern void async_await_merge(void);

/* The same for all batches. True: they are merged. */
extern bool async_await_all_merges(void);

/* Does this transaction see a schema change that comes after that batch in the log? */
extern bool async_is_overtaken(int64 entry);

#endif							/* PGQ_ASYNC_ORDER_H */
