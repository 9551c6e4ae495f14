/*-------------------------------------------------------------------------
 *
 * newcomer.h
 *		Members that have joined since this member's log ends (newcomer.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_NEWCOMER_H
#define PGQ_WORKER_NEWCOMER_H

#include "node/raft_worker/worker.h"

extern void newcomer_announced(Worker *w, const TpIdentity *who, const WireJoin *request);
extern bool newcomer_check_set_back(Worker *w);
extern const RaftMember *newcomer_find(Worker *w, uint32 id);

#endif							/* PGQ_WORKER_NEWCOMER_H */
