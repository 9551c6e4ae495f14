/*-------------------------------------------------------------------------
 *
 * status_log.c
 *		Filling the transaction status log from the Raft log, and finding a status.
 *
 * The Raft workers know recent ids (node/raft_worker/xact_status.c). Older ones are looked up
 * in the transaction status log (src/node/12_status_log.sql):
 *	- found: committed, whatever the state of the cluster;
 *	- absent from all entries up to some index: if the leader's map of ids begins no
 *	  later, the leader decides that it is aborted;
 *	- expired, or every member's status log has a gap: unknown.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "funcapi.h"
#include "miscadmin.h"
#include "lib/result_row.h"
#include "node/status_log.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "log/rlog.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "node/writer/writer.h"

#define LOOKUP_TIMEOUT_MS 10000

PG_FUNCTION_INFO_V1(quorum_log_xact_ids);

/* Entries of one origin whose transaction ids have consecutive counters. */
typedef struct XactIdRun
{
	uint64		first_index;	/* 0: unused */
	uint64		last_index;
	RaftXactId	first_id;
	RaftXactId	next_id;		/* that would extend the run */
	TimestampTz newest;
} XactIdRun;

static void
put_run(FunctionCallInfo fcinfo, const XactIdRun *run)
{
	if (run->first_index != 0)
		result_add(fcinfo, SQL_INT8(run->first_index), SQL_INT8(run->last_index),
				   SQL_INT8(run->first_id.node), SQL_INT8(run->first_id.incarnation),
				   SQL_INT8(run->first_id.counter), SQL_INT8(run->next_id.counter - 1),
				   SQL_TIME(run->newest));
}

static void
put_xact_ids(FunctionCallInfo fcinfo, RlogReader *reader, uint64 first, uint64 last)
{
	XactIdRun	runs[NODE_MAX_MEMBERS] = {0};

	for (uint64 index = first; index <= last; index++)
	{
		char		error[RLOG_ERROR_LEN] = "";
		RlogRecord	entry;
		RlogStatus	status = rlog_reader_peek(reader, index, last, &entry, error);
		RaftXactId	xact_id = {0};
		RaftTimestamp timestamp;
		XactIdRun  *run;

		if (status == RLOG_COMPACTED || status == RLOG_END)
			break;
		if (status == RLOG_DAMAGED)
			node_log_suspect(index);
		if (status != RLOG_OK)
			ereport(ERROR,
					(errcode(status == RLOG_DAMAGED ? ERRCODE_DATA_CORRUPTED : ERRCODE_IO_ERROR),
					 errmsg("could not read entry " UINT64_FORMAT " of the log: %s", index, error)));
		/* the id in a NOOP marks an abort */
		if (entry.type == RAFT_ENTRY_DATA)
			memcpy(&xact_id, entry.xact_id, sizeof(xact_id));
		memcpy(&timestamp, entry.timestamp, sizeof(timestamp));
		run = &runs[xact_id.node % lengthof(runs)];
		if (run->first_index == 0 || !raft_xact_id_equal(xact_id, run->next_id))
		{
			put_run(fcinfo, run);
			*run = (XactIdRun)
			{
				.first_index = index,.first_id = xact_id,.next_id = xact_id
			};
		}
		run->last_index = index;
		run->next_id.counter++;
		run->newest = Max(run->newest, timestamp.physical_us);
		CHECK_FOR_INTERRUPTS();
	}
	for (int i = 0; i < lengthof(runs); i++)
		put_run(fcinfo, &runs[i]);
}

/*
 * _log_xact_ids(first_index, last_index) - one row for each run
 */
Datum
quorum_log_xact_ids(PG_FUNCTION_ARGS)
{
	char		error[RLOG_ERROR_LEN] = "";
	RlogReader *reader;

	node_require(NEED_MEMBERSHIP);
	InitMaterializedSRF(fcinfo, 0);
	if (PG_GETARG_INT64(0) > PG_GETARG_INT64(1))
		return (Datum) 0;
	if (rlog_reader_open(rlog_env_posix(), node_log_dir(), &reader, error) != RLOG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not open the log for reading: %s", error)));
	PG_TRY();
	{
		put_xact_ids(fcinfo, reader,
					 Max((uint64) PG_GETARG_INT64(0), node_log_first_index()),
					 Min((uint64) PG_GETARG_INT64(1), node_commit_index()));
	}
	PG_FINALLY();
	{
		rlog_reader_close(reader);
	}
	PG_END_TRY();
	return (Datum) 0;
}

/* Where to look for an id, cheapest first. */
typedef enum LookupScope
{
	LOOKUP_TABLE,
	LOOKUP_TAIL,				/* and the entries that are not in the table
								 * yet */
	LOOKUP_MEMBERS				/* both, on all other members */
} LookupScope;

/* True: committed. Otherwise *absent_upto is raised to what the status log can rule out. */
static bool
status_log_lookup(RaftXactId xact_id, LookupScope scope, uint64 *absent_upto)
{
	char	   *sql = psprintf("SELECT * FROM quorum._xact_status_lookup(%u, %u, " INT64_FORMAT ", " INT64_FORMAT ")",
							   xact_id.node, xact_id.incarnation, (int64) xact_id.counter,
							   scope == LOOKUP_TABLE ? 0 : PG_INT64_MAX);
	bool		committed = false;

	if (scope == LOOKUP_MEMBERS)
	{
		int			n;
		MemberAnswer *answers = member_query_all(NIL, sql, LOOKUP_TIMEOUT_MS, &n);

		for (int i = 0; i < n; i++)
		{
			if (answers[i].rows == NULL)
				continue;
			committed |= member_value(answers[i].rows, 0, 0)[0] == 't';
			*absent_upto = Max(*absent_upto, strtou64(member_value(answers[i].rows, 0, 1), NULL, 10));
		}
	}
	else
	{
		char	  **row = linitial(internal_sql_rows(sql));

		committed = row[0][0] == 't';
		*absent_upto = Max(*absent_upto, strtou64(row[1], NULL, 10));
	}
	if (scope == LOOKUP_TAIL)
		node_want_archived(node_applied_index());	/* spares the next caller
													 * the reading */
	return committed;
}

/* A DatabaseVisitor. It takes a scope and an id, and returns absent_upto, or NULL if the transaction has committed. */
static char *
look_up_for_visitor(const char *argument)
{
	RaftXactId	xact_id;
	const char *code;
	uint64		absent_upto = 0;
	bool		committed;

	if (!node_xact_id_in(argument + 1, &xact_id, &code))
		elog(ERROR, "invalid transaction id");
	jobworker_start_xact();
	committed = status_log_lookup(xact_id, (LookupScope) (argument[0] - '0'), &absent_upto);
	jobworker_commit_xact();
	return committed ? NULL : psprintf(UINT64_FORMAT, absent_upto);
}

/* As status_log_lookup(). The home database has the status log for all databases. */
static bool
look_up_at_home(RaftXactId xact_id, LookupScope scope, uint64 *absent_upto)
{
	const char *result;

	if (!session_in_further_database())
		return status_log_lookup(xact_id, scope, absent_upto);
	result = database_visit(HOME_DATABASE, look_up_for_visitor, psprintf("%d%s", scope, node_xact_id_out(xact_id)));
	if (result != NULL)
		*absent_upto = Max(*absent_upto, strtou64(result, NULL, 10));
	return result == NULL;
}

static NodeXactStatus
find_xact_status(RaftXactId xact_id, bool decide, bool may_abort, char *role)
{
	NodeXactStatus status = node_ask_xact_status(xact_id, false, 0, decide, may_abort, role);
	uint64		absent_upto = 0;

	if (status != NODE_XACT_STATUS_EVIDENCE && status != NODE_XACT_STATUS_UNKNOWN)
		return status;
	for (LookupScope scope = LOOKUP_TABLE; scope <= LOOKUP_MEMBERS; scope++)
	{
		uint64		known = absent_upto;

		if (look_up_at_home(xact_id, scope, &absent_upto))
			return NODE_XACT_STATUS_COMMITTED;
		if (absent_upto == known)
			continue;
		status = node_ask_xact_status(xact_id, true, absent_upto, decide, may_abort, role);
		if (status != NODE_XACT_STATUS_EVIDENCE)
			return status;
	}
	return NODE_XACT_STATUS_UNKNOWN;
}

NodeXactStatus
status_log_find(RaftXactId xact_id, bool decide, bool may_abort, char *role)
{
	const NodeXactStatus status = find_xact_status(xact_id, decide, may_abort, role);

	if (status == NODE_XACT_STATUS_COMMITTED && writer_binds_process())
		writer_await_applied(node_commit_index());
	return status;
}
