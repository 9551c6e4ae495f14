/*-------------------------------------------------------------------------
 *
 * inspect.h
 *		What tests and fuzzers may learn of the insides of a lock state.
 *
 *-------------------------------------------------------------------------
 */
#ifndef LOCK_TEST_INSPECT_H
#define LOCK_TEST_INSPECT_H

#include "features/lock/machine/lockstate.h"

typedef struct LkCounts
{
	uint32_t	grants;
	uint32_t	leases;
	uint32_t	keys;			/* held, waited for or delayed */
	uint32_t	owners;
	uint32_t	nodes;
	uint32_t	waiters;
	uint32_t	waits;			/* keys that they wait for */
	uint32_t	journal;		/* undo records */
} LkCounts;

/* A malloc'ed lk_dump(). */
extern uint8_t *dump_of(const LkState *ls, size_t *len);

extern void lk_counts(const LkState *ls, LkCounts *counts);

/* NULL, or which invariant does not hold. Slow. */
extern const char *lk_check(const LkState *ls);

#endif							/* LOCK_TEST_INSPECT_H */
