/*-------------------------------------------------------------------------
 *
 * own_update.c
 *		ALTER EXTENSION pg_quorum UPDATE on a member under load.
 *
 * The scripts lock tables that the apply worker writes, so it waits for the
 * update as it does for maintenance. The update must then wait for nobody: a
 * session that has one of those tables may be waiting for the apply worker.
 * So it takes its locks before the first script, all of them or none.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/varlena.h"

#include "ddl/ddl_internal.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "node/apply_conflict.h"
#include "node/node.h"
#include "node/starting.h"
#include "node/version.h"

/* What the script to each version closes to writers, views before their tables. 485_update_under_load.pl checks it. */
static const struct
{
	uint32		version;
	const char *relations;
}			altered[] = {
	{PGQ_V1_1, "metrics, health, add_table_progress, async_status, conflicts, differences, join_progress, lock_history, lock_usage, "
		"locks, members, registers, stat_replication, _tablesync_relation, _state_table, "
	"idempotency, _idempotency, index_job, replicated_database, saga, saga_step, xact_status_log"},
	{PGQ_V1_2, "metrics, health, status, differences, saga, saga_step, lock_lease, lock_grant, lock_loss, token_key"},
};

static List *
altered_between(uint32 older, uint32 newer)
{
	List	   *relids = NIL;

	for (size_t i = 0; i < lengthof(altered); i++)
	{
		List	   *names;
		ListCell   *lc;

		if (altered[i].version <= older || altered[i].version > newer)
			continue;
		(void) SplitIdentifierString(pstrdup(altered[i].relations), ',', &names);
		foreach(lc, names)
			relids = list_append_unique_oid(relids, get_relname_relid(lfirst(lc), get_namespace_oid("quorum", false)));
	}
	return list_delete_oid(relids, InvalidOid);
}

/* Too short for a session that waits for us to look for a deadlock. */
static int
brief_wait_ms(void)
{
	return Max(DeadlockTimeout / 2, 1);
}

/*
 * Waits first_ms for the first relation, and others_ms for all others together.
 * Returns the one that was not to be had, and then keeps no lock.
 */
static Oid
try_to_lock(const List *relids, int first_ms, int others_ms)
{
	const int	lock_timeout = LockTimeout;
	volatile int locked = 0;
	ErrorData  *volatile edata = NULL;
	Subxact		subxact;

	subxact_begin(&subxact);
	PG_TRY();
	{
		int64		begun_us;

		LockTimeout = first_ms;
		LockRelationOid(linitial_oid(relids), AccessExclusiveLock);
		begun_us = node_monotonic_us();
		while (++locked < list_length(relids))
		{
			int			left_ms = others_ms - (int) ((node_monotonic_us() - begun_us) / 1000);

			LockTimeout = Max(left_ms, 1);
			LockRelationOid(list_nth_oid(relids, locked), AccessExclusiveLock);
		}
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	LockTimeout = lock_timeout;
	if (edata != NULL && edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE)
		ReThrowError(edata);
	return edata != NULL ? list_nth_oid(relids, locked) : InvalidOid;
}

/* Each attempt begins where the last one failed, and waits longer there if that was its beginning too. */
static void
lock_all(List *relids)
{
	const int64 begun_us = node_monotonic_us();
	int64		first_ms = brief_wait_ms();
	int64		left_ms = LockTimeout > 0 ? LockTimeout : PG_INT32_MAX;
	Oid			busy;

	while (OidIsValid(busy = try_to_lock(relids, (int) Min(first_ms, left_ms), (int) Min(brief_wait_ms(), left_ms))))
	{
		if (LockTimeout > 0)
			left_ms = LockTimeout - (node_monotonic_us() - begun_us) / 1000;
		if (left_ms <= 0)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("The update needs \"quorum.%s\", which another transaction is using.", get_rel_name(busy))));
		if (busy == linitial_oid(relids))
			first_ms += brief_wait_ms();
		relids = lcons_oid(busy, list_delete_oid(relids, busy));
	}
}

void
own_update_prepare(const AlterExtensionStmt *stmt)
{
	uint32		from;
	uint32		to;
	List	   *relids;

	if (strcmp(stmt->extname, "pg_quorum") != 0 || !node_in_cluster() || !superuser() || XactReadOnly)
		return;
	from = version_parse(internal_sql_value("SELECT coalesce(min(extversion), '') FROM pg_extension WHERE extname = 'pg_quorum'"));
	to = stmt->options != NIL ? version_parse(defGetString(linitial(stmt->options))) : library_version();
	relids = from != 0 && to != 0 ? altered_between(Min(from, to), Max(from, to)) : NIL;
	if (relids == NIL)
		return;
	conflict_maintenance_begins(true);
	conflict_maintenance_ends();	/* leaves it to this transaction */
	lock_all(relids);
}
