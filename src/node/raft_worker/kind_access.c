/*-------------------------------------------------------------------------
 *
 * kind_access.c
 *		What kinds of entries may know of the Raft worker (entry_kind.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

uint32
worker_id(const Worker *w)
{
	return w->id;
}

int64
worker_now_us(const Worker *w)
{
	return w->now_us;
}

int64
worker_late_us(const Worker *w)
{
	return w->late_us;
}

uint64
worker_committed(const Worker *w)
{
	return w->committed;
}

bool
worker_is_running(const Worker *w)
{
	return w->state == WORKER_RUNNING;
}

Raft *
worker_raft(const Worker *w)
{
	return w->raft;
}

Rlog *
worker_log(const Worker *w)
{
	return w->log;
}

RlogReader *
worker_reader(const Worker *w)
{
	return w->reader;
}

int
worker_npeers(const Worker *w)
{
	return w->npeers;
}

uint32
worker_peer_id(const Worker *w, int i)
{
	return w->peers[i].id;
}

bool
worker_peer_is_up(const Worker *w, int i)
{
	return w->peers[i].up;
}

dlist_head *
worker_pending(Worker *w, PendingState state)
{
	Assert(state != PENDING_APPENDED);
	return state == PENDING_QUEUED ? &w->queued : state == PENDING_SENT ? &w->sent : &w->parked;
}
