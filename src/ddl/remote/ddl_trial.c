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
 * it must keep no writer waiting. So its trial comes before the origin begins, only
 * defines the index, and is rolled back. A member that meets a lock is not asked again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "rows/store/apply.h"
#include "lib/disk_reserve.h"
#include "lib/internal_sql.h"
#include "pg/held_locks.h"
#include "rows/log_command.h"
#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/remote/ddl_trial.h"
#include "node/remote/sql_probe.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"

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

void
ddltrial_report_unconfirmed(const MemberAnswer *answer)
{
	const bool	is_lost = ERRCODE_TO_CATEGORY(answer->sqlstate) == ERRCODE_CONNECTION_EXCEPTION;

	/* Not class 08, which would tell the client that its own connection is broken. */
	ereport(ERROR,
			(errcode(is_lost ? ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE :
					 ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("no other member has confirmed the schema change"),
			 errdetail("Member \"%s\" applies the log, but did not run the change: %s",
					   answer->node_name, answer->message),
			 answer->hint != NULL ? errhint("%s", answer->hint) :
			 errhint("Nothing was changed on any member. "
					 "The transaction might succeed if retried.")));
}

/*
 * PostgreSQL can refuse connections on a full disk, and that must not keep a
 * DROP from making room.
 */
static bool
has_full_disk(const NodeMemberStatus *member)
{
	return member->report.disk_size > 0 && member->report.disk_free < DISK_NEARLY_FULL_BYTES;
}

bool
ddltrial_member_applies(const NodeMemberStatus *member)
{
	return member != NULL && member_is_responsive(member) && member->sql.port != 0 &&
		member->stopped_index == 0 && !member->is_behind && member->report.copy_phase[0] == '\0' &&
		!has_full_disk(member) && (!member->is_learner || member->kind == RAFT_KIND_READ_ONLY);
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

/*
 * The id is one that no entry has, so the members roll back when we have hung up. On a partitioned
 * table the statement is about to fail, and a member of 1.3 would build the index meanwhile.
 */
void
ddltrial_before_job(Oid table, const char *statement)
{
	const NodeStatus *status = node_status();
	const MemberAnswer *unreached = NULL;
	bool		is_confirmed = false;
	StringInfoData data;
	NodePart	part;
	const MemberUpload upload = {AHEAD_UPLOAD, &part, 1};
	const char *sql = psprintf(AHEAD_QUERY, node_id(), 0, (uint64) PG_INT64_MAX - MyProcPid,
							   node_snapshot_index(), "false", BRIEF_LOCK_WAIT_MS, "false");
	MemberAnswer *answers;
	int			nanswers;

	if (node_is_alone() || get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE)
		return;
	initStringInfo(&data);
	appendStringInfoSpaces(&data, WS_HEADER_SIZE);
	ws_encode_header((uint8 *) data.data, 0, 0, 1, 0);
	ws_put_statement_with(&data, GetUserNameFromId(GetUserId(), false), namespace_search_path,
						  ddl_sent_settings(), statement);
	part = (NodePart) {data.data, data.len};
	answers = member_start_all(TRIAL_APPLICATION_NAME, NIL, sql, &upload, MEMBER_WHILE_REACHABLE,
							   NULL, &nanswers);
	member_disconnect_named(TRIAL_APPLICATION_NAME);
	sql_probe_note(answers, nanswers);
	for (const MemberAnswer *answer = answers; answer < answers + nanswers; answer++)
	{
		if (answer->rows != NULL)
			is_confirmed = true;
		else if (ddltrial_is_objection(answer->sqlstate, answer->message))
			ddltrial_report_objection(answer);
		else if (answer->sqlstate == ERRCODE_CONNECTION_FAILURE &&
				 ddltrial_member_applies(status_find_member(status, answer->node_id)))
			unreached = answer;
	}
	if (!is_confirmed && unreached != NULL)
		ddltrial_report_unconfirmed(unreached);
}

/* ---------- the member that tries ---------- */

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
