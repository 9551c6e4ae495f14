/*-------------------------------------------------------------------------
 *
 * check.h
 *		What tests and the simulation ask about the private state of one core.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TEST_RAFT_CHECK_H
#define PGQ_TEST_RAFT_CHECK_H

#include "raft/raft.h"

/* NULL, or which invariant does not hold. */
extern const char *raft_check_invariants(const Raft *r);
extern uint64_t raft_uncommitted_bytes(const Raft *r);

#endif							/* PGQ_TEST_RAFT_CHECK_H */
