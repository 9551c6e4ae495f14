/*-------------------------------------------------------------------------
 *
 * index_reload.h
 *		Making a new index use expressions that were stored after its creation.
 *
 * An index's cache entry that is in use is refreshed only in part, and one that
 * is new in this transaction is kept. So we replace its copy of pg_index.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_INDEX_RELOAD_H
#define PGQ_PG_INDEX_RELOAD_H

#include "postgres.h"

/* The index is locked, and the change of pg_index is visible. */
extern void index_reload(Oid index);

#endif							/* PGQ_PG_INDEX_RELOAD_H */
