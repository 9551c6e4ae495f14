/*-------------------------------------------------------------------------
 *
 * lock_args.c
 *		Arguments of the lock functions, and their errors.
 *
 * A bad argument is refused before any request is sent to the cluster: 22004
 * for NULL, 22023 otherwise.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "lib/database_number.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "features/lock/lock.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_tables.h"

#define MAX_WAIT_DAYS	366
#define RECHECK_US		INT64CONST(100000)

void
lock_require_cluster(void)
{
	node_require_loaded();
	refuse_in_further_database("a lock of the cluster");
	if (!session_in_home_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only database \"%s\" takes part in the cluster", quorum_database),
				 errhint("Connect to that database, or change quorum.database.")));
	if (replication_is_applying())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("locks of the cluster cannot be used while the log is applied")));
	node_require(NEED_MEMBERSHIP);
}

/* ---------- keys ---------- */

void
lock_refuse_null(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
			 errmsg("%s must not be null", what)));
}

void
lock_text_key(text *given, uint8 type, LockKey *key)
{
	Size		len = VARSIZE_ANY_EXHDR(given);

	if (len == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("lock key must not be empty")));
	if (len > LK_MAX_KEY_LEN)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("lock key is too long"),
				 errdetail("It has %zu bytes; the limit is %d.", len, LK_MAX_KEY_LEN)));
	*key = (LockKey) {.type = type,.len = (uint16) len,.data = VARDATA_ANY(given)};
}

void
lock_get_key(FunctionCallInfo fcinfo, int argno, uint8 type, LockKey *key)
{
	if (PG_ARGISNULL(argno))
		lock_refuse_null("lock key");
	if (type == LK_KEY_BIGINT)
	{
		*key = (LockKey) {.type = type,.len = sizeof(key->number),.data = key->number};
		lk_bigint_key(PG_GETARG_INT64(argno), key->number);
		return;
	}
	lock_text_key(PG_GETARG_TEXT_PP(argno), type, key);
}

char *
lock_show_key(const LockKey *key)
{
	return text_to_cstring(lock_key_to_text(key->type, key->data, key->len));
}

/* ---------- times ---------- */

/* Convert to seconds for range checks; handles infinite intervals. */
static double
interval_seconds(const Interval *interval)
{
	return (double) interval->month * DAYS_PER_MONTH * SECS_PER_DAY +
		(double) interval->day * SECS_PER_DAY + (double) interval->time / USECS_PER_SEC;
}

int64
lock_get_time(FunctionCallInfo fcinfo, int argno, const char *what)
{
	const Interval *wait;
	double		seconds;

	if (PG_ARGISNULL(argno))
		lock_refuse_null(what);
	wait = PG_GETARG_INTERVAL_P(argno);
	seconds = interval_seconds(wait);
	if (seconds < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s must not be negative", what)));
	if (seconds > (double) MAX_WAIT_DAYS * SECS_PER_DAY)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%s is too long", what),
				 errdetail("The limit is %d days.", MAX_WAIT_DAYS)));
	return ((int64) wait->month * DAYS_PER_MONTH + wait->day) * USECS_PER_DAY + wait->time;
}

int64
lock_get_wait(FunctionCallInfo fcinfo, int argno)
{
	return lock_get_time(fcinfo, argno, "time to wait for a lock");
}

/* As a log index (lock_token.c). A value that cannot be one is not an error here. */
uint64
lock_get_token(FunctionCallInfo fcinfo, int argno)
{
	if (PG_ARGISNULL(argno))
		lock_refuse_null("fencing token");
	return (uint64) PG_GETARG_INT64(argno) - lock_token_base();
}

pg_uuid_t *
lock_get_lease(FunctionCallInfo fcinfo, int argno)
{
	if (PG_ARGISNULL(argno))
		lock_refuse_null("lease");
	return PG_GETARG_UUID_P(argno);
}

/* ---------- errors ---------- */

void
lock_check_result(const LockAnswer *answer)
{
	switch (answer->result)
	{
		case LOCK_GRANTED:
		case LOCK_TAKEN:
		case LOCK_TIMED_OUT:
		case LOCK_NOT_HELD:
			break;
		case LOCK_DEADLOCK:
			ereport(ERROR,
					(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
					 errmsg("deadlock detected"),
					 errdetail_internal("%s", answer->message),
					 errhint("The transaction might succeed if retried.")));
			break;
		case LOCK_NO_LEASE:
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("there is no such lease"),
					 errdetail("It was never opened, was closed, or its time ran out."),
					 errhint("Open one with quorum.lease_open.")));
			break;
		case LOCK_TOO_MANY:
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("too many locks and leases"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("View quorum.lock_usage shows their holders.")));
			break;
		case LOCK_LEASE_EXISTS:
			ereport(ERROR,
					(errcode(ERRCODE_DUPLICATE_OBJECT),
					 errmsg("a lease with this id exists already")));
			break;
		case LOCK_NOT_MEMBER:
			node_require(NEED_MEMBERSHIP);
			/* FALLTHROUGH */
		case LOCK_NO_QUORUM:
			node_report_no_quorum(answer->message, "No leader took the request in time.");
			break;
		case LOCK_UNKNOWN:
			ereport(ERROR,
					(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					 errmsg("whether the request took effect is unknown"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("View quorum.locks tells.")));
			break;
		case LOCK_REFUSED:
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the cluster refused the request"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0));
			break;
	}
}

/* ---------- waiting for the apply worker ---------- */

void
lock_wait_applied(uint64 index, int64 timeout_ms)
{
	int64		deadline_us = timeout_ms == 0 ? PG_INT64_MAX : node_monotonic_us() + timeout_ms * 1000;

	while (!node_wait_applied(index, Min(deadline_us, node_monotonic_us() + RECHECK_US)))
	{
		node_require(NEED_LOCK);
		if (node_monotonic_us() >= deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this member has not applied entry " UINT64_FORMAT " of the log in time", index),
					 errdetail("Its tables are at entry " UINT64_FORMAT ".", node_applied_index()),
					 errhint("Retry, or use another member.")));
	}
}

void
lock_wait_effect(uint64 index)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		lock_wait_applied(index, quorum_commit_timeout_ms);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();
		FlushErrorState();
		ereport(ERROR,
				(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
				 errmsg("the request took effect, but not on this server yet"),
				 errdetail("%s", error->message),
				 errhint("Do not repeat it.")));
	}
	PG_END_TRY();
}
