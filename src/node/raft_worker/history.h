/*-------------------------------------------------------------------------
 *
 * history.h
 *		Noticing that the history has split (history.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_HISTORY_H
#define PGQ_WORKER_HISTORY_H

#include "node/raft_worker/worker.h"

extern void history_load(const uint8 *cluster_id);
extern const RaftHistory *history_current(Worker *w);
extern void history_save(Worker *w);
extern uint64 history_save_former(const uint8 *cluster_id, RaftTermRun of_tables);
extern void history_forget(void);
extern bool history_compare(Worker *w, PeerInfo *peer);
extern bool history_admits(Worker *w, PeerInfo *peer, const RaftMsg *msg);
extern bool history_is_split_from(uint32 member);
extern bool history_is_outvoted(const Worker *w);
extern bool history_describe_split(const Worker *w, char *detail);

#endif							/* PGQ_WORKER_HISTORY_H */
