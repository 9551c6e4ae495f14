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

#include "access/htup.h"
#include "utils/relcache.h"

/*
 * The expressions or the predicate of an index as its row of pg_index has them. The relcache
 * simplifies them, which majors do differently, and which runs users' functions.
 */
extern void *unfolded_index_node(HeapTuple index, AttrNumber column);

/* Takes a RowExclusiveLock. Once the index is closed, an invalidation ends the effect. */
extern Relation unfolded_index_open(Oid index_oid);

#endif							/* PGQ_PG_UNFOLDED_INDEX_H */
