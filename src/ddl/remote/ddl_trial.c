/*-------------------------------------------------------------------------
 *
 * ddl_trial.c
 *		What counts as an objection to a schema change.
 *
 * After the decision no member may fail. So in PRE_COMMIT the origin has the
 * other members apply a write set that has schema statements: the "trial"
 * (xact/send_ahead.c, apply/apply_ahead.c). It shares no state with the origin's
 * session, so what depends on its temporary objects or settings fails there, too.
 *
 * A member confirms, objects or abstains. It objects with an error that the
 * statement causes, or a lack of resources, and the client gets that error. It
 * abstains for what passes: a lock, a conflict, a timeout, a lost connection. A lock
 * is an objection only if the apply worker could not get it either: that of a
 * prepared transaction which is the member's own, or has a part that is.
 *
 * CREATE INDEX CONCURRENTLY becomes an index job, whose failure stops no member, and
 * it must keep no writer waiting. So members only define the index and roll that
 * back, before the origin begins, and none of them has to confirm it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "parser/parse_utilcmd.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "rows/store/apply.h"
#include "lib/internal_sql.h"
#include "pg/held_locks.h"
#include "rows/log_command.h"
#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/remote/ddl_trial.h"
#include "node/node.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

#define JOB_LOCK_TIMEOUT	"500ms"
#define LOCK_SAMPLE_MS		20
#define HELD_BY_PREPARED	"could not obtain a lock that a prepared transaction holds"

/* ---------- origin ---------- */

bool
ddltrial_is_needed(const NodePart *parts)
{
	WsReader	rd = {.data = parts[1].data,.len = parts[1].len,.kind = WS_KIND_TRANSACTION};
	WsRecord   *record;

	if (!writeset_contents.statements || node_is_alone())
		return false;
	rd.nrecords = ws_read_nrecords(parts[0].data);
	record = apply_make_record();
	while (ws_read_record(&rd, record))
	{
		const LogCommandInfo *command;

		if (record->type != 'X')
			continue;
		command = record->role.len == 0 ? log_command_find(record->statement.data, record->statement.len) : NULL;
		if (command == NULL || !command->untried)
			return true;
	}
	if (rd.error)
		elog(ERROR, "could not read the write set: %s", rd.error);
	return false;
}

bool
ddltrial_is_objection(int sqlstate, const char *message)
{
	if ((sqlstate == ERRCODE_LOCK_NOT_AVAILABLE || sqlstate == ERRCODE_T_R_SERIALIZATION_FAILURE) && strcmp(message, HELD_BY_PREPARED) == 0)
		return true;
	switch (ERRCODE_TO_CATEGORY(sqlstate))
	{
		case ERRCODE_CONNECTION_EXCEPTION:
		case ERRCODE_OPERATOR_INTERVENTION:
		case ERRCODE_TRANSACTION_ROLLBACK:
			return false;
		case ERRCODE_INTERNAL_ERROR:

			/*
			 * A race for a catalog row that no lock protects, as between
			 * GRANT and ALTER TABLE. PostgreSQL has no SQLSTATE for it, and
			 * does not translate the message.
			 */
			return strcmp(message, "tuple concurrently updated") != 0 &&
				strcmp(message, "tuple concurrently deleted") != 0;
		default:
			return sqlstate != ERRCODE_LOCK_NOT_AVAILABLE;
	}
}

void
ddltrial_report_objection(const MemberAnswer *answer)
{
	ereport(ERROR,
			(errcode(answer->sqlstate),
			 errmsg_internal("%s", answer->message),
			 answer->detail ?
			 errdetail("Member \"%s\" cannot execute the statement: %s", answer->node_name, answer->detail) :
			 errdetail("Member \"%s\" cannot execute the statement.", answer->node_name),
			 answer->hint ? errhint("%s", answer->hint) :
			 errhint("Nothing was changed on any member.")));
}

int
ddltrial_oldest_major(const MemberAnswer *answers, int nanswers)
{
	int			oldest = COMPAT_SERVER_VERSION / 10000;

	for (int i = 0; i < nanswers; i++)
		if (answers[i].rows != NULL)
			oldest = Min(oldest, node_member_major(answers[i].node_name));
	return oldest;
}

/*
 * A statement that an older PostgreSQL does not know would stop all its members
 * permanently. So at least one member of the oldest major version must have run the trial.
 */
void
ddltrial_require_oldest_major(const MemberAnswer *answers, int nanswers)
{
	const int	oldest_tried = ddltrial_oldest_major(answers, nanswers);

	for (int i = 0; i < nanswers; i++)
	{
		int			major = node_member_major(answers[i].node_name);

		if (major < oldest_tried)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not check that PostgreSQL %d can execute the statement", major),
					 errdetail("Member \"%s\" runs that version and did not try it: %s", answers[i].node_name, answers[i].message),
					 errhint("Retry when that member is available, run the statement there, or remove the member.")));
	}
}

void
ddltrial_before_job(const char *statement)
{
	const RaftXactId none = {0};
	MemberAnswer *answers;
	int			nanswers;
	List	   *others;
	StringInfoData record;
	NodePart	part;

	if (node_is_alone())
		return;
	initStringInfo(&record);
	ws_put_statement_with(&record, GetUserNameFromId(GetUserId(), false), namespace_search_path, ddl_sent_settings(), statement);
	part.data = record.data;
	part.len = record.len;
	answers = palloc0_array(MemberAnswer, NODE_MAX_MEMBERS);
	nanswers = trial_workers_ask(none, 0, &part, 1, answers, &others);
	for (int i = 0; i < nanswers; i++)
		if (answers[i].rows == NULL && ddltrial_is_objection(answers[i].sqlstate, answers[i].message))
			ddltrial_report_objection(&answers[i]);
}

/* ---------- the member that tries ---------- */

static bool defines_only = false;

void
ddltrial_check_job(const NodePart *records)
{
	WsReader	rd = {.data = records->data,.len = records->len,.kind = WS_KIND_TRANSACTION,.nrecords = PG_UINT32_MAX};
	WsRecord   *record = apply_make_record();
	List	   *parsed = NIL;
	Node	   *stmt;

	if (ws_read_record(&rd, record) && record->type == 'X' && rd.pos == rd.len)
		parsed = pg_parse_query(pnstrdup(record->statement.data, record->statement.len));
	stmt = list_length(parsed) == 1 ? linitial_node(RawStmt, parsed)->stmt : NULL;
	if (stmt == NULL || !IsA(stmt, IndexStmt) || !((IndexStmt *) stmt)->concurrent || ((IndexStmt *) stmt)->unique)
		elog(ERROR, "trial without a transaction is not of CREATE INDEX CONCURRENTLY");

	replication_begin_ahead();
	SetConfigOption("lock_timeout", JOB_LOCK_TIMEOUT, PGC_SUSET, PGC_S_OVERRIDE);
	(void) GetTopTransactionId();	/* the apply worker does not spare such a transaction */
	PushActiveSnapshot(GetTransactionSnapshot());
	defines_only = true;
	PG_TRY();
	{
		apply_statement(record);
	}
	PG_FINALLY();
	{
		defines_only = false;
	}
	PG_END_TRY();
	PopActiveSnapshot();
}

bool
ddltrial_define_only(Node *stmt, const char *query)
{
	Oid			relid;

	if (!defines_only)
		return false;
	relid = RangeVarGetRelidExtended(castNode(IndexStmt, stmt)->relation, ShareLock, 0, RangeVarCallbackOwnsRelation, NULL);
	(void) compat_define_index_unbuilt(relid, transformIndexStmt(relid, copyObject((IndexStmt *) stmt), query));
	return true;
}

static TimeoutId sampler = MAX_TIMEOUTS;
static LOCKTAG awaited;
static volatile sig_atomic_t wait_left_ms;	/* negative once the trial is canceled */

/*
 * In a timer's handler, since the error of a lock timeout does not name the lock.
 * After FATAL the timer runs on until the process is gone.
 */
static void
sample_awaited_lock(void)
{
	const LOCK *lock = MyProc == NULL ? NULL : *(LOCK *volatile *) &MyProc->waitLock;

	if (lock == NULL)
		return;
	awaited = lock->tag;
	if (wait_left_ms >= 0 && (wait_left_ms -= LOCK_SAMPLE_MS) < 0)
		InterruptPending = QueryCancelPending = true;
}

static void
object_if_held_by_prepared(void)
{
	TransactionId xid = awaited.locktag_lockmethodid == 0 ? InvalidTransactionId : held_locks_prepared_blocker(&awaited, MyProc->waitLockMode);
	const char *gid;

	if (!TransactionIdIsValid(xid))
		return;
	gid = internal_sql_value("SELECT gid FROM pg_prepared_xacts WHERE transaction = $1 AND gid NOT IN (SELECT gid FROM quorum._prepared)",
							 SQL_ARG(XIDOID, TransactionIdGetDatum(xid)));
	if (gid != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg_internal(HELD_BY_PREPARED),
				 errdetail("Transaction \"%s\" is prepared on that member alone.", gid),
				 errhint("Finish it there with COMMIT PREPARED or ROLLBACK PREPARED, and retry.")));

	/* The same SQLSTATE as from its keys (local_part_keys.c). */
	gid = internal_sql_value("SELECT gid FROM pg_prepared_xacts JOIN quorum._prepared USING (gid) WHERE transaction = $1 AND local_node = $2",
							 SQL_ARG(XIDOID, TransactionIdGetDatum(xid)), SQL_ARG(INT8OID, Int64GetDatum(node_id())));
	if (gid != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg_internal(HELD_BY_PREPARED),
				 errdetail("Transaction \"%s\" has changes on that member that are not replicated.", gid),
				 errhint("Finish it with COMMIT PREPARED or ROLLBACK PREPARED, and retry.")));
}

void
ddltrial_watch_locks(int total_ms)
{
	wait_left_ms = total_ms > 0 ? total_ms : INT_MAX;
	if (sampler == MAX_TIMEOUTS)
		sampler = RegisterTimeout(USER_TIMEOUT, sample_awaited_lock);
	memset(&awaited, 0, sizeof(awaited));
	enable_timeout_every(sampler, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), LOCK_SAMPLE_MS), LOCK_SAMPLE_MS);
}

void
ddltrial_judge_locks(ErrorData *failure, bool is_at_statement)
{
	disable_timeout(sampler, false);

	/* Our own cancel stands for a lock timeout, and must not strike after the trial. */
	if (wait_left_ms < 0)
		QueryCancelPending = false;
	if (wait_left_ms < 0 && failure != NULL && failure->sqlerrcode == ERRCODE_QUERY_CANCELED)
		failure->sqlerrcode = ERRCODE_LOCK_NOT_AVAILABLE;
	if (failure == NULL || !is_at_statement || failure->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	object_if_held_by_prepared();
	PopActiveSnapshot();
}
