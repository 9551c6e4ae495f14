/*-------------------------------------------------------------------------
 *
 * role_quota.c
 *		Limits on what one role stores in the extension's replicated tables.
 *
 * A counter in a table would make all transactions of a role conflict, and
 * counting its rows each time would be too slow. So each server remembers its
 * last count, and adds what its own sessions have stored since, and the most
 * that can have arrived through the log. It counts again when that sum passes
 * the limit. Only transactions that run on other members at the same time are
 * missed.
 *
 * A table sync and REASSIGN OWNED are not added up. So it also counts again
 * whenever its own sessions have stored a hundredth of the limit.
 *
 * A count uses the latest snapshot, whatever the isolation level, and includes
 * what the open and prepared transactions of this server have announced.
 *
 * Sessions write the shared state under its spinlock. It is only a cache: after
 * a crash, or if another role has taken the place, the rows are counted again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/htup_details.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "storage/spin.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "compat.h"
#include "features/role_objects/role_objects.h"
#include "features/role_objects/role_quota.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "node/node.h"
#include "node/stats.h"

PG_FUNCTION_INFO_V1(quorum_saga_quota);

#define QUOTA_KINDS		(QUOTA_SAGAS + 1)
#define REMEMBERED		251		/* roles, for each kind */
#define COUNTS_PER_LIMIT 100

/* For a row of a saga, besides its values; the same as in quorum.storage_usage. */
#define SAGA_ROW_BYTES	200

typedef struct QuotaCount
{
	Oid			role;
	int64		counted;
	int64		stored;			/* by this server's sessions; only grows */
	int64		stored_before;	/* the count began at this value of it */
	int64		arrived_before; /* and at this one of quota_arrived() */
} QuotaCount;

/* What a backend has stored in its transaction; void once that has ended. */
typedef struct QuotaOpen
{
	TransactionId xid;
	Oid			role;
	int64		amount;
} QuotaOpen;

typedef struct QuotaShared
{
	slock_t		mutex;
	QuotaCount	counts[REMEMBERED][QUOTA_KINDS];
	QuotaOpen	open[FLEXIBLE_ARRAY_MEMBER][QUOTA_KINDS];	/* by process number, then spare ones */
} QuotaShared;

#define OPEN_PLACES		(MaxBackends + max_prepared_xacts)

static QuotaShared *quotas = NULL;

static int	max_keys = 10000000;
static int	max_saga_kb = 256 * 1024;

void
role_quota_define_settings(void)
{
	DefineCustomIntVariable("quorum.max_idempotency_keys_per_role",
							"Maximum number of idempotency keys that are kept for one role; -1 means no limit.",
							NULL, &max_keys, max_keys, -1, INT_MAX, PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_saga_size_per_role",
							"Maximum total size of the sagas of one role; -1 means no limit.",
							NULL, &max_saga_kb, max_saga_kb, -1, INT_MAX, PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
}

void
role_quota_shmem_init(void)
{
	const Size	size = offsetof(QuotaShared, open) + sizeof(QuotaOpen) * QUOTA_KINDS * OPEN_PLACES;

	if (shared_part(&quotas, "pg_quorum quotas of roles", size))
		SpinLockInit(&quotas->mutex);
}

static QuotaOpen
read_open(int place, QuotaKind kind)
{
	QuotaOpen	open;

	SpinLockAcquire(&quotas->mutex);
	open = quotas->open[place][kind];
	SpinLockRelease(&quotas->mutex);
	return open;
}

/* If the last transaction of this process has been prepared, its amount moves to a spare place. */
static void
set_prepared_aside(QuotaKind kind, const QuotaOpen *own)
{
	bool		is_moved = false;

	if (max_prepared_xacts == 0 || !TransactionIdIsValid(own->xid) || !TransactionIdIsInProgress(own->xid))
		return;
	for (int i = MaxBackends; i < OPEN_PLACES && !is_moved; i++)
	{
		TransactionId former = read_open(i, kind).xid;

		if (TransactionIdIsValid(former) && TransactionIdIsInProgress(former))
			continue;
		SpinLockAcquire(&quotas->mutex);
		is_moved = quotas->open[i][kind].xid == former;
		if (is_moved)
			quotas->open[i][kind] = *own;
		SpinLockRelease(&quotas->mutex);
	}
}

/* Open transactions come first: one that commits meanwhile counts twice rather than not at all. */
static int64
quota_count(QuotaKind kind, Oid role, const char *role_name)
{
	const char *sql = kind == QUOTA_SAGAS ?
		"SELECT coalesce(sum(used), 0) FROM quorum.storage_usage "
		"WHERE role = $1::name AND resource = 'saga bytes'" :
		"SELECT count(*) FROM quorum.idempotency WHERE role = $1::name";
	int64		used = 0;

	for (int i = 0; i < OPEN_PLACES; i++)
	{
		QuotaOpen	open = read_open(i, kind);

		/* The query below sees our own rows, but not those of other open transactions. */
		if (i != compat_my_procno() && open.role == role && TransactionIdIsInProgress(open.xid))
			used += open.amount;
	}
	CommandCounterIncrement();
	return used + strtoi64(internal_sql_value(sql, SQL_TEXT(role_name)), NULL, 10);
}

/* Grows by at least what other members have stored for any role. An entry has one key at most. */
static int64
quota_arrived(QuotaKind kind)
{
	if (kind == QUOTA_IDEMPOTENCY_KEYS)
		return (int64) node_applied_index();
	return (int64) (stats_get(STAT_APPLIED_BYTES) + SAGA_ROW_BYTES * stats_get(STAT_APPLIED_ROWS));
}

[[noreturn]] static void
quota_report_exceeded(QuotaKind kind, const char *role, int64 used)
{
	if (kind == QUOTA_SAGAS)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("the sagas of role \"%s\" take too much room", role),
				 errdetail("They would have %lld kB, and quorum.max_saga_size_per_role is %d kB.",
						   (long long) (used + 1023) / 1024, max_saga_kb),
				 errhint("Delete those that have ended from quorum.saga.")));
	ereport(ERROR,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("role \"%s\" has too many idempotency keys", role),
			 errdetail("quorum.max_idempotency_keys_per_role is %d.", max_keys),
			 errhint("Raise it, or let keys expire sooner with quorum.xact_status_retention.")));
}

void
role_quota_charge(QuotaKind kind, const char *role, int64 amount, bool overdraft)
{
	int64		limit = (kind == QUOTA_SAGAS ? max_saga_kb * INT64CONST(1024) : max_keys) * (overdraft ? 2 : 1);
	Oid			role_id = get_role_oid(role, true);
	TransactionId xid = GetTopTransactionId();
	QuotaCount *count = &quotas->counts[role_id % REMEMBERED][kind];
	QuotaOpen  *open = &quotas->open[compat_my_procno()][kind];
	int64		arrived = quota_arrived(kind);
	QuotaCount	last;
	int64		since;
	int64		used;

	if (limit < 0 || !OidIsValid(role_id) || superuser_arg(role_id))
		return;
	if (open->xid != xid)
		set_prepared_aside(kind, open);
	SpinLockAcquire(&quotas->mutex);

	/* Announce the amount before checking, so that two sessions cannot both miss the other's. */
	if (open->xid != xid || open->role != role_id)
		*open = (QuotaOpen) {xid, role_id, 0};
	open->amount += amount;
	count->stored += amount;
	last = *count;
	SpinLockRelease(&quotas->mutex);
	since = last.stored - last.stored_before;

	/* No count is needed if we have stored little since the last, and even the worst case fits. */
	if (last.role == role_id && since <= limit / COUNTS_PER_LIMIT &&
		last.counted + since + arrived - last.arrived_before <= limit)
		return;

	used = quota_count(kind, role_id, role);
	SpinLockAcquire(&quotas->mutex);

	/*
	 * Remember the values from before the count. What has been stored meanwhile may then count
	 * twice, but is never missed.
	 */
	*count = (QuotaCount) {role_id, used, count->stored, last.stored, arrived};
	if (used > limit)
		open->amount -= amount;
	SpinLockRelease(&quotas->mutex);
	if (used > limit)
		quota_report_exceeded(kind, role, used);
}

/* As stored, which may be compressed. */
static int64
variable_bytes(HeapTuple row, TupleDesc desc)
{
	int64		bytes = 0;

	for (int i = 0; i < desc->natts; i++)
	{
		bool		isnull;
		Datum		value = heap_getattr(row, i + 1, desc, &isnull);

		if (!isnull && TupleDescAttr(desc, i)->attlen == -1)
			bytes += (int64) toast_datum_size(value);
	}
	return bytes;
}

/* Row trigger after INSERT and UPDATE on the tables whose first column is the name of a saga. */
Datum
quorum_saga_quota(PG_FUNCTION_ARGS)
{
	TriggerData *trigger = (TriggerData *) fcinfo->context;
	Oid			type = TEXTOID;
	TupleDesc	desc;
	bool		is_update;
	int64		growth;
	Datum		saga;
	bool		isnull;
	SavedRole	saved;

	if (!CALLED_AS_TRIGGER(fcinfo))
		elog(ERROR, "not called as a trigger");
	desc = RelationGetDescr(trigger->tg_relation);
	is_update = TRIGGER_FIRED_BY_UPDATE(trigger->tg_event);
	saga_require_dumpable(is_update ? trigger->tg_newtuple : trigger->tg_trigtuple, is_update ? trigger->tg_trigtuple : NULL, desc);
	growth = is_update ? variable_bytes(trigger->tg_newtuple, desc) - variable_bytes(trigger->tg_trigtuple, desc) :
		variable_bytes(trigger->tg_trigtuple, desc) + SAGA_ROW_BYTES;

	/* A row that shrinks is not credited. The next count will see that. */
	if (growth <= 0 || quotas == NULL)
		return PointerGetDatum(NULL);

	/*
	 * The saga's owner is charged, not the current role. An UPDATE may overdraw, so that a saga
	 * that has begun can finish.
	 */
	saga = heap_getattr(trigger->tg_trigtuple, 1, desc, &isnull);
	internal_sql_begin(&saved);
	internal_sql_run("SELECT owner FROM quorum.saga WHERE name = $1", 1, &type, &saga, NULL, SPI_OK_SELECT);
	if (SPI_processed > 0)
		role_quota_charge(QUOTA_SAGAS, internal_sql_text(0, 1), growth, is_update);
	internal_sql_end(&saved);
	return PointerGetDatum(NULL);
}
