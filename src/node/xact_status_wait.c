/*-------------------------------------------------------------------------
 *
 * xact_status_wait.c
 *		Progress of the transaction status log, and questions to the Raft
 *		worker.
 *
 * The maintenance worker writes archived_index: the transaction ids of all
 * entries up to there are durable in the status log, so the Raft log may be
 * truncated. It is 0 after a start, which keeps the whole log. archive_wanted
 * is the index up to which a process waits for that; setting it wakes the
 * worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "compat.h"
#include "node/shared_state.h"

uint64
node_log_first_index(void)
{
	return pg_atomic_read_u64(&node_shared->log_first);
}

uint64
node_archived_index(void)
{
	return pg_atomic_read_u64(&node_shared->archived_index);
}

void
node_set_archived_index(uint64 index)
{
	pg_atomic_write_u64(&node_shared->archived_index, index);
}

void
node_want_archived(uint64 index)
{
	/* a request that is overwritten by a lower one is repeated */
	if (pg_atomic_exchange_u64(&node_shared->archive_wanted, index) != index)
		node_wake_proc(pg_atomic_read_u32(&node_shared->maintenance_proc));
}

uint64
node_archive_wanted(void)
{
	return pg_atomic_read_u64(&node_shared->archive_wanted);
}

static void
maintenance_gone(int code, Datum arg)
{
	pg_atomic_write_u32(&node_shared->maintenance_proc, 0);
}

void
node_maintenance_ready(void)
{
	before_shmem_exit(maintenance_gone, (Datum) 0);
	pg_atomic_write_u32(&node_shared->maintenance_proc, compat_my_procno() + 1);
}

/* ---------- queries ---------- */

NodeXactStatus
node_ask_xact_status(RaftXactId xact_id, bool looked, uint64 absent_upto, bool decide, bool may_abort, char *role)
{
	NodeXactStatusRequest request;
	NodeAnswer	answer;
	int			sqlstate;

	memset(&request, 0, sizeof(request));
	request.xact_id = xact_id;
	request.looked = looked;
	request.absent_upto = absent_upto;
	request.decide = decide;
	request.may_abort = may_abort;
	(void) node_request(NODE_REQ_XACT_STATUS, &request, sizeof(request), 0, &answer, &sqlstate);
	if (sqlstate != 0)
		ereport(ERROR, (errcode(sqlstate), errmsg("%s", answer.message)));
	strlcpy(role, answer.message, NAMEDATALEN);
	return (NodeXactStatus) answer.index;
}
