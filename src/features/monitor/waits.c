/*-------------------------------------------------------------------------
 *
 * waits.c
 *		quorum.waits: which sessions of this server wait for the cluster, and
 *		for what.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/proc.h"

#include "lib/result_row.h"
#include "node/databases/apply_turn.h"
#include "node/flow_control.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_waits);
PG_FUNCTION_INFO_V1(quorum_apply_pid);
PG_FUNCTION_INFO_V1(quorum_flow_wait_us);

static const char *const waits_for[QUORUM_WAITS] = {
	[QUORUM_WAIT_COMMIT] = "a majority of the members, to store the transaction's entry",
	[QUORUM_WAIT_APPLY] = "an entry of the log, to be applied here",
	[QUORUM_WAIT_MEMBERS_APPLY] = "other members, to apply the transaction (quorum.write_consistency)",
	[QUORUM_WAIT_READ_INDEX] = "the leader, to say how far a strong read has to see",
	[QUORUM_WAIT_LOCK] = "a lock or row lock of the cluster that another session holds",
	[QUORUM_WAIT_DDL_LOCK] = "a schema change or a large transaction, which holds the table's DDL lock",
	[QUORUM_WAIT_FLOW_CONTROL] = "members that a majority needs, to work off their backlog (quorum.flow_control_lag)",
	[QUORUM_WAIT_MEMBER] = "other members, to try a schema change or to answer a query",
};

/* A row for each process that waits now: read without locks, as pg_stat_activity does. */
Datum
quorum_waits(PG_FUNCTION_ARGS)
{

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		const volatile PGPROC *proc = &ProcGlobal->allProcs[i];
		QuorumWait	wait = node_wait_of_event(proc->wait_event_info);
		int			pid = proc->pid;
		const char *name = wait == QUORUM_WAIT_COMMIT ? "QuorumMajority" : quorum_wait_names[wait];

		if (wait == QUORUM_WAIT_OTHER || pid == 0)
			continue;

		/*
		 * a session is not woken when its entry is decided, only when it is
		 * next
		 */
		if (wait == QUORUM_WAIT_COMMIT && node_wait_state(i) == NODE_WAIT_COMMIT_ORDER)
			result_add(fcinfo, SQL_INT4(pid), SQL_TEXT("QuorumCommitOrder"),
					   SQL_TEXT("earlier entries of the log, to be committed here"));
		else
			result_add(fcinfo, SQL_INT4(pid), SQL_TEXT(name), SQL_TEXT(waits_for[wait]));
	}
	return (Datum) 0;
}

Datum
quorum_apply_pid(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_INT32(apply_worker_pid(my_database_number()));
}

Datum
quorum_flow_wait_us(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_INT64((int64) flow_control_waited_us());
}
