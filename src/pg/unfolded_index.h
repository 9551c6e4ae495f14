/*-------------------------------------------------------------------------
 *
 * unfolded_index.h
 *		Opening an index without calling its functions.
 *
 * The relcache simplifies expressions and predicate when they are first needed,
 * which evaluates calls with constant arguments. We put them there as stored.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_UNFOLDED_INDEX_H
#define PGQ_PG_UNFOLDED_INDEX_H

#include "postgres.h"

/* Takes a RowExclusiveLock. The effect lasts until the cache entry is rebuilt. */
extern void unfolded_index_prepare(Oid index_oid);

#endif							/* PGQ_PG_UNFOLDED_INDEX_H */
