/*-------------------------------------------------------------------------
 *
 * lock_views.c
 *		quorum.locks and related views and functions.
 *
 * Grants are read from the local tables, so they need no message; waiters come
 * from the leader's last report. We wait briefly, and only for grants and
 * releases already reported to local sessions.
 *
 * A lease's id or token is enough to release it, so both are shown only to
 * superusers and members of quorum_admin. A text key is shown only to those who may read it
 * (features/role_objects/read_rights.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relscan.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "lib/backend_util.h"
#include "lib/result_row.h"
#include "rows/tables.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_internal.h"
#include "features/lock/lock_tables.h"
#include "features/role_objects/read_rights.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/version.h"

#define SAFE_WAIT_US	INT64CONST(100000)

PG_FUNCTION_INFO_V1(quorum_locks);
PG_FUNCTION_INFO_V1(quorum_leases);
PG_FUNCTION_INFO_V1(quorum_lock_history);
PG_FUNCTION_INFO_V1(quorum_lock_safe_time);
PG_FUNCTION_INFO_V1(quorum_lost_locks);

/* A column of the scan's row that is passed by reference, and may be null. */
#define SQL_COLUMN(type, row, attnum) \
	SQL_NULL_IF(tuple_value(row, attnum) == 0, SQL_ARG(type, tuple_value(row, attnum)))

/* The current role, for one call of a view. */
typedef struct LockViewer
{
	bool		is_admin;		/* capabilities are shown */
	List	   *rights;			/* NIL until a key needs them */
} LockViewer;

/* ---------- quorum.locks ---------- */

/* role is that of the holder or waiter, as in LkOwner. */
static bool
is_key_hidden(LockViewer *viewer, uint8 key_type, Datum key, uint64 role)
{
	const uint32 version = published_cluster_version();

	if ((key_type != LK_KEY_TEXT && key_type != LK_KEY_ELECTION) ||
		(version != 0 && version < PGQ_V1_4))
		return false;

	/*
	 * Waiters come from memory, but only the home database knows whose they
	 * are. A witness gets no grants.
	 */
	if (!session_in_home_database() || !catalog_version_at_least(PGQ_V1_4))
		return !read_rights_are_total(GetUserId());
	if (viewer->rights == NIL)
		viewer->rights = read_rights_of(GetUserId(), !member_is(MEMBER_WITNESS));
	return !read_rights_cover(viewer->rights, key_type == LK_KEY_TEXT ? "lock" : "election", role,
							  TextDatumGetCString(key));
}

/*
 * The key for display. For a row lock: the table, plus the key if the user may
 * read it.
 */
static Datum
shown_key(uint8 key_type, Datum key)
{
	char	   *name;
	char	   *row;
	Oid			relid;

	if (key_type != LK_KEY_ROW)
		return key;
	name = TextDatumGetCString(key);
	relid = tables_oid_of((uint32) strtoul(name, &row, 10));
	if (!OidIsValid(relid) || get_rel_name(relid) == NULL)
		return CStringGetTextDatum(pnstrdup(name, row - name));
	name = DatumGetCString(DirectFunctionCall1(regclassout, ObjectIdGetDatum(relid)));
	if (*row == '/' && may_read_table(relid))
		name = psprintf("%s (%s)", name, row + 1);
	return CStringGetTextDatum(name);
}

/*
 * Remaining time of a lease: the leader's report, and where that has not come yet
 * (right after the lease was opened, or after an election) what is left of its
 * first time to live, before which it cannot expire. -1: neither is known.
 */
static int64
lease_left_us(const TupleScan *lease)
{
	Datum		id = tuple_value(lease, Anum_lease_id);
	int64		reported_us = lock_lease_left_us(DatumGetUUIDP(id)->data);
	int64		first_us;

	if (reported_us >= 0)
		return reported_us;
	first_us = lock_row_int(lease, Anum_lease_opened) +
		lock_row_int(lease, Anum_lease_ttl) * 1000 - GetCurrentTimestamp();
	return first_us > 0 ? first_us : -1;
}

/* The least of what is known of its end; false: nothing is. */
static bool
expires_in(const TupleScan *row, Datum lease, bool here, int64 *left_us)
{
	int64		max_hold_ms = lock_row_int(row, Anum_grant_max_hold);
	int64		left = PG_INT64_MAX;

	if (lease != 0)
		foreach_tuple(its_row, lock_scan_lease(AccessShareLock, DatumGetUUIDP(lease)))
		{
			int64		known = lease_left_us(its_row);

			if (known >= 0)
				left = known;
		}
	else if (here)
		left = Max(lock_safe_us(), 0);
	if (max_hold_ms > 0)
	{
		TimestampTz end = lock_row_int(row, Anum_grant_acquired) + max_hold_ms * 1000;

		left = Min(left, Max(end - GetCurrentTimestamp(), 0));
	}
	*left_us = left;
	return left != PG_INT64_MAX;
}

static void
put_grant(FunctionCallInfo fcinfo, const TupleScan *row, LockViewer *viewer)
{
	uint8		key_type = (uint8) lock_row_int(row, Anum_key_type);
	uint64		token = (uint64) lock_row_int(row, Anum_token);
	Datum		key = tuple_value(row, Anum_key);
	Datum		lease = tuple_value(row, Anum_grant_lease);
	bool		of_lease = lease != 0;
	bool		here = lock_row_int(row, Anum_grant_node) == node_id() &&
		lock_row_int(row, Anum_grant_incarnation) == node_incarnation();
	uint64		role = (uint64) lock_row_int(row, Anum_grant_role);
	int64		holds = lock_row_int(row, Anum_grant_count);
	int64		left_us;

	if (!of_lease && here)
	{
		uint16		len;
		char	   *bytes = lock_key_from_text(key_type, DatumGetTextPP(key), &len);

		holds = lock_holds_get(key_type, bytes, len, token);
	}
	result_add(fcinfo,
			   SQL_TEXT(lk_key_type_name(key_type)),
			   SQL_NULL_IF(is_key_hidden(viewer, key_type, key, role),
			   			SQL_ARG(TEXTOID, shown_key(key_type, key))),
			   SQL_TEXT(lk_mode_name((uint8) lock_row_int(row, Anum_mode))),
			   SQL_BOOL(true),
			   SQL_INT8(lock_row_int(row, Anum_grant_node)),
			   SQL_INT4(lock_row_int(row, Anum_grant_pid)),
			   SQL_NULL_IF(!of_lease || !viewer->is_admin, SQL_ARG(UUIDOID, lease)),
			   SQL_NULL_IF(of_lease && !viewer->is_admin, SQL_INT8(lock_show_token(token))),
			   SQL_NULL_IF(!of_lease && !here, SQL_INT8(holds)),
			   SQL_TIME(lock_row_int(row, Anum_grant_acquired)),
			   SQL_NULL_IF(!expires_in(row, lease, here, &left_us), SQL_INTERVAL(left_us)),
			   SQL_NULL, SQL_NULL);
}

static void
put_waiter(FunctionCallInfo fcinfo, const LockQueueRow *row, const char *key, LockViewer *viewer)
{
	bool		of_lease = row->owner_kind == LK_OWNER_LEASE;
	Datum		shown = shown_key(row->key_type,
								  PointerGetDatum(lock_key_to_text(row->key_type, key, row->len)));

	result_add(fcinfo,
			   SQL_TEXT(lk_key_type_name(row->key_type)),
			   SQL_NULL_IF(is_key_hidden(viewer, row->key_type, shown, row->role),
			   			SQL_ARG(TEXTOID, shown)),
			   SQL_TEXT(lk_mode_name(row->mode)),
			   SQL_BOOL(false),
			   SQL_INT8(row->node),
			   SQL_INT4(row->pid),
			   SQL_NULL_IF(!of_lease || !viewer->is_admin,
			   			SQL_ARG(UUIDOID, PointerGetDatum(row->lease))),
			   SQL_NULL, SQL_NULL, SQL_NULL, SQL_NULL,
			   SQL_NULL_IF(row->position == 0, SQL_INT8(row->position)),
			   SQL_INTERVAL(Max(row->waited_us, 0)));
}

/* _locks() - grants and waiters. Nothing where there is no cluster. */
Datum
quorum_locks(PG_FUNCTION_ARGS)
{
	LockViewer	viewer = {.is_admin = is_quorum_admin()};
	LockWaitRow *waiters;
	int			nwaiters;

	InitMaterializedSRF(fcinfo, 0);
	node_require_loaded();
	if (node_id() == 0)
		return (Datum) 0;
	lock_settle();
	foreach_tuple(row, lock_scan_all(LOCK_GRANT))
		put_grant(fcinfo, row, &viewer);
	waiters = lock_wait_rows(&nwaiters);
	for (int i = 0; i < nwaiters; i++)
		put_waiter(fcinfo, &waiters[i].row, waiters[i].key, &viewer);
	return (Datum) 0;
}

/* ---------- quorum.leases ---------- */

static void
put_lease(FunctionCallInfo fcinfo, const TupleScan *row)
{
	int64		left_us = lease_left_us(row);

	result_add(fcinfo,
			   SQL_COLUMN(UUIDOID, row, Anum_lease_id),
			   SQL_COLUMN(TEXTOID, row, Anum_lease_name),
			   SQL_INTERVAL(lock_row_int(row, Anum_lease_ttl) * 1000),
			   SQL_NULL_IF(left_us < 0, SQL_INTERVAL(left_us)),
			   SQL_INT8(lock_row_int(row, Anum_lease_node)),
			   SQL_INT4(lock_row_int(row, Anum_lease_pid)),
			   SQL_TIME(lock_row_int(row, Anum_lease_opened)));
}

/* _leases() - for quorum_admin: the ids are capabilities. */
Datum
quorum_leases(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	node_require_loaded();
	foreach_tuple(row, lock_scan_all(LOCK_LEASE))
		put_lease(fcinfo, row);
	return (Datum) 0;
}

/* ---------- quorum.lock_history ---------- */

/* A loss from before version 1.4 has no known holder, and keeps its readers. */
static bool
is_loss_hidden(LockViewer *viewer, const TupleScan *loss, Datum key)
{
	if (!catalog_version_at_least(PGQ_V1_4))
		return false;

	/* A later snapshot than that of the scan may lack the holder of a loss. */
	foreach_tuple(loser, lock_scan_loser(AccessShareLock, loss, loss->scan->snapshot))
		return is_key_hidden(viewer, (uint8) lock_row_int(loss, Anum_loss_key_type), key,
							 (uint64) lock_row_int(loser, Anum_loser_role));
	return false;
}

static void
put_loss(FunctionCallInfo fcinfo, const TupleScan *row, LockViewer *viewer)
{
	uint8		key_type = (uint8) lock_row_int(row, Anum_loss_key_type);
	Datum		key = shown_key(key_type, tuple_value(row, Anum_loss_key));
	bool		is_hidden = is_loss_hidden(viewer, row, key);	/* the reason may quote the key */

	result_add(fcinfo,
			   SQL_TEXT(lk_key_type_name(key_type)),
			   SQL_NULL_IF(is_hidden, SQL_ARG(TEXTOID, key)),
			   SQL_TEXT(lk_mode_name((uint8) lock_row_int(row, Anum_loss_mode))),
			   SQL_INT8(lock_show_token((uint64) lock_row_int(row, Anum_loss_token))),
			   SQL_INT8(lock_row_int(row, Anum_loss_node)),
			   SQL_INT4(lock_row_int(row, Anum_loss_pid)),
			   SQL_NULL_IF(!viewer->is_admin, SQL_COLUMN(UUIDOID, row, Anum_loss_lease)),
			   SQL_TEXT(lk_reason_name((LkReason) lock_row_int(row, Anum_loss_cause))),
			   SQL_COLUMN(TEXTOID, row, Anum_loss_role),
			   SQL_NULL_IF(is_hidden, SQL_COLUMN(TEXTOID, row, Anum_loss_reason)),
			   SQL_TIME(lock_row_int(row, Anum_loss_at)),
			   SQL_INT8(lock_row_int(row, Anum_loss_index)));
}

/* _lock_history() - locks that were taken from their holders. */
Datum
quorum_lock_history(PG_FUNCTION_ARGS)
{
	LockViewer	viewer = {.is_admin = is_quorum_admin()};

	InitMaterializedSRF(fcinfo, 0);
	node_require_loaded();
	foreach_tuple(row, lock_scan_all(LOCK_LOSS))
		put_loss(fcinfo, row, &viewer);
	return (Datum) 0;
}

/* ---------- what this session may rely on ---------- */

/*
 * lock_safe_time() - for how long the locks that this session holds are certainly
 * its own, whatever happens to the network: from when the last confirmed renewal
 * of the server's lease was sent, on the monotonic clock, and within
 * quorum.lock_max_hold. Zero: may be lost, or one of them is. NULL: it holds none.
 */
Datum
quorum_lock_safe_time(PG_FUNCTION_ARGS)
{
	int64		safe_us;
	bool		has_locks = false;

	lock_require_cluster();
	foreach_local_lock(lock)
		has_locks |= !lock->name.is_aside || lock_is_lost(lock);
	if (!has_locks)
		PG_RETURN_NULL();
	(void) lock_wait_safe(SAFE_WAIT_US);
	safe_us = lock_safe_us();

	/*
	 * Check after reading the time: any earlier loss is in the tables by
	 * then.
	 */
	foreach_local_lock(lock)
		if (lock_is_lost(lock))
		{
			lock->is_loss_reported = true;
			safe_us = 0;
		}
		else if (lock->token != 0 && !lock->name.is_aside && lock->held_until_us != 0)
			safe_us = Min(safe_us, lock->held_until_us - node_monotonic_us());
	PG_RETURN_INTERVAL_P(interval_from_us(Max(safe_us, 0)));
}

/* lost_locks() - what this session acquired, never released, and has no more. */
Datum
quorum_lost_locks(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	lock_require_cluster();
	foreach_local_lock(lock)
	{
		const text *key;

		if (!lock_is_lost(lock))
			continue;
		lock->is_loss_reported = true;
		key = lock_key_to_text(lock->name.type, lock->name.key, lock->name.len);
		result_add(fcinfo,
				   SQL_TEXT(lk_key_type_name(lock->name.type)),
				   SQL_ARG(TEXTOID, PointerGetDatum(key)),
				   SQL_TEXT(lk_mode_name(lock->name.exclusive ? LK_EXCLUSIVE : LK_SHARED)),
				   SQL_INT8(lock_show_token(lock->token)));
	}
	return (Datum) 0;
}
