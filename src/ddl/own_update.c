/*-------------------------------------------------------------------------
 *
 * own_update.c
 *		ALTER EXTENSION pg_quorum UPDATE on a member under load.
 *
 * The scripts lock tables that the apply worker writes, so it waits for the
 * update as it does for maintenance. The update must then wait no more: a
 * session that has one of those tables may be waiting for the apply worker.
 * So it takes its locks before the first script, all of them or none.
 *
 * The apply worker reads the cluster's version again and again while versions
 * differ. The worker locks the extension before it does (cluster_version_read()),
 * so the update locks the extension too, and the worker waits while it holds no
 * table.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"
#include "utils/varlena.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "lib/internal_sql.h"
#include "lib/sleep.h"
#include "lib/subxact.h"
#include "node/apply_conflict.h"
#include "node/starting.h"
#include "node/version.h"

#define TURN_MS				100
#define DEADLOCK_CHECK_MS	10

/* What the script to each version closes to writers, views before their tables. 485_update_under_load.pl checks it. */
static const struct
{
	uint32		version;
	const char *relations;
}			altered[] = {
	{PGQ_V1_4, "metrics, health, _writer_health, _maintenance_health, _repair_health, repairs, "
	"_drift_health, _judged_drift, _known_repair, async_status, join_progress, stat_replication, "
	"locks, lock_history, registers, latches, sequence_claim, _state_table, idempotency, "
	"_idempotency, latch, _tablesync_unit, saga_retry, resync_state, register, _schema_log, waits, "
	"_unsupported_extension"},
};

static List *
relations_to_lock(uint32 from, uint32 to)
{
	const Oid	schema = get_namespace_oid("quorum", false);
	List	   *names = NIL;
	List	   *relids = NIL;

	for (size_t i = 0; i < lengthof(altered); i++)
	{
		List	   *more;

		if (altered[i].version > from && altered[i].version <= to &&
			SplitIdentifierString(pstrdup(altered[i].relations), ',', &more))
			names = list_concat(more, names);
	}
	foreach_ptr(char, name, names)
		relids = list_append_unique_oid(relids, get_relname_relid(name, schema));
	return list_delete_oid(relids, InvalidOid);
}

/* Who finds a deadlock is its victim. We look far more often than others, and lose only an attempt. */
static TimeoutId
start_deadlock_checks(void)
{
	static TimeoutId timer = MAX_TIMEOUTS;

	if (timer == MAX_TIMEOUTS)
		timer = RegisterTimeout(USER_TIMEOUT, CheckDeadLockAlert);
	enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), DEADLOCK_CHECK_MS), DEADLOCK_CHECK_MS);
	return timer;
}

static void
wait_for_locks_until(TimestampTz until)
{
	long		left_ms = TimestampDifferenceMilliseconds(GetCurrentTimestamp(), until);

	LockTimeout = (int) Max(left_ms, 1);
}

/* Returns the relation that was not to be had, and then keeps no lock. */
static Oid
try_to_lock(const List *relids, TimestampTz until)
{
	const int	lock_timeout = LockTimeout;
	const bool	logs_waits = log_lock_waits;
	const TimeoutId timer = start_deadlock_checks();
	volatile int locked = 0;
	ErrorData  *volatile edata = NULL;
	Subxact		subxact;

	subxact_begin(&subxact);
	log_lock_waits = false;		/* it would report each check */
	PG_TRY();
	{
		wait_for_locks_until(until);
		LockDatabaseObject(ExtensionRelationId, get_extension_oid("pg_quorum", false), 0, AccessExclusiveLock);
		for (; locked < list_length(relids); locked++)
		{
			wait_for_locks_until(until);
			LockRelationOid(list_nth_oid(relids, locked), AccessExclusiveLock);
			CHECK_FOR_INTERRUPTS(); /* a timeout may have come with the lock */
		}
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	disable_timeout(timer, false);
	LockTimeout = lock_timeout;
	log_lock_waits = logs_waits;
	if (edata == NULL)
		return InvalidOid;
	if (edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE && edata->sqlerrcode != ERRCODE_T_R_DEADLOCK_DETECTED)
		ReThrowError(edata);
	return list_nth_oid(relids, locked);
}

/*
 * Only a long attempt outlasts transactions that overlap. Only a short one does no harm when the
 * session that we wait for needs one that waits behind us, as a register's caller needs its acceptor.
 * So attempts take 1, 2, 1, 4, 1, 2, 1, 8, ... times TURN_MS. Each begins where the last one
 * failed.
 */
static void
lock_all(List *relids)
{
	const TimestampTz limit = LockTimeout > 0 ? TimestampTzPlusMilliseconds(GetCurrentTimestamp(), LockTimeout) : DT_NOEND;

	for (int64 attempt = 1;; attempt++)
	{
		TimestampTz until = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), TURN_MS * (attempt & -attempt));
		Oid			busy = try_to_lock(relids, Min(until, limit));

		if (!OidIsValid(busy))
			return;
		if (GetCurrentTimestamp() >= limit)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("The update needs \"quorum.%s\", which another transaction is using.", get_rel_name(busy))));
		relids = lcons_oid(busy, list_delete_oid(relids, busy));
		node_nap(TURN_MS * 1000L);	/* for those that have queued */
		CHECK_FOR_INTERRUPTS();
	}
}

void
own_update_prepare(const AlterExtensionStmt *stmt)
{
	uint32		from;
	uint32		to;
	List	   *relids;

	if (strcmp(stmt->extname, "pg_quorum") != 0)
		return;

	/* Who tries to upgrade an older cluster member by member is to keep the way back. */
	version_require_converted();
	if (!node_in_cluster() || !superuser() || XactReadOnly)
		return;
	from = version_parse(internal_sql_value("SELECT coalesce(min(extversion), '') FROM pg_extension WHERE extname = 'pg_quorum'"));
	to = stmt->options != NIL ? version_parse(defGetString(linitial(stmt->options))) : library_version();
	relids = from != 0 && to != 0 ? relations_to_lock(from, to) : NIL;
	if (relids == NIL)
		return;
	conflict_maintenance_begins(true);
	conflict_maintenance_ends();	/* leaves it to this transaction */
	lock_all(relids);
}
