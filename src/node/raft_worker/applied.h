/*-------------------------------------------------------------------------
 *
 * applied.h
 *		Tracking which members have applied an entry (applied.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_APPLIED_H
#define PGQ_WORKER_APPLIED_H

#include "node/raft_worker/worker.h"

/*
 * Report progress within this range of indexes; the subscription ends at upto.
 */
typedef struct WireAppliedAsk
{
	uint64		from;
	uint64		upto;
} WireAppliedAsk;

typedef struct WireApplied
{
	uint64		index;			/* applied_index of the sender */
} WireApplied;

extern void applied_begin(Worker *w, int procno, RaftXactId slot_xact_id, const char *data, Size len);
extern void applied_expect(Worker *w, int procno, RaftXactId xact_id);
extern void applied_run(Worker *w);
extern void applied_drop(Worker *w, const char *why);
extern void applied_peer_changed(PeerInfo *peer);
extern void applied_ask(Worker *w, uint32 from, const WireAppliedAsk *ask);
extern void applied_reported(Worker *w, uint32 from, const WireApplied *wire);

#endif							/* PGQ_WORKER_APPLIED_H */
