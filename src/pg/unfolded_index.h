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

#include "utils/relcache.h"

/* Takes a RowExclusiveLock. Once the index is closed, an invalidation ends the effect. */
extern Relation unfolded_index_open(Oid index_oid);

#endif							/* PGQ_PG_UNFOLDED_INDEX_H */
