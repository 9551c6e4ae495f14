/*-------------------------------------------------------------------------
 *
 * lock_pg.c
 *		Cluster-wide versions of PostgreSQL's advisory lock functions.
 *
 * The planner hook replaces calls to pg_advisory_lock() and related functions
 * with these (lib/replace_calls.h). We take both a cluster-wide lock and
 * PostgreSQL's local one. The latter excludes sessions that have
 * quorum.cluster_advisory_locks off, and appears in pg_locks.
 *
 * When waiting, we request the cluster-wide lock first, because the leader
 * must know all waiters to detect deadlocks. When trying, we take the local
 * lock first, so that a lock held by a local session costs no message.
 *
 * Unlocking releases whatever the session holds, regardless of the current
 * setting. A session that cannot keep a cluster-wide lock ends (lock_watch.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "storage/lock.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "features/lock/lock_tables.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "node/databases/databases.h"
#include "prepared/inherited.h"
#include "rows/store/apply.h"
#include "node/formation.h"
#include "rows/own_copy.h"
#include "lib/replace_calls.h"
#include "features/lock/sql/lock_sql.h"
#include "node/writer/writer.h"

static bool quorum_cluster_advisory_locks = true;
static bool is_chosen = false;

/* Any value but the built-in one has an extra, which PostgreSQL restores with it. */
static bool
check_setting(bool *value, void **extra, GucSource source)
{
	return source == PGC_S_DEFAULT || (*extra = compat_guc_malloc(1)) != NULL;
}

static void
assign_setting(bool value, void *extra)
{
	is_chosen = extra != NULL;
}

static const char *
show_setting(void)
{
	return quorum_cluster_advisory_locks && (is_chosen || !writer_is_single()) ? "on" : "off";
}

void
lock_pg_define_setting(void)
{
	DefineCustomBoolVariable("quorum.cluster_advisory_locks",
							 "Makes pg_advisory_lock() and related functions cluster-wide.",
							 "If off, they apply only to the sessions of one server. That is the default with one writer.",
							 &quorum_cluster_advisory_locks, true,
							 PGC_USERSET, 0, check_setting, assign_setting, show_setting);
}

/* Both names of one lock, from one bigint or two integers, which are different keys. */
typedef struct AdvisoryLock
{
	LOCKTAG		tag;
	LOCKMODE	lockmode;
	uint8		mode;
	LockKey		key;
	char text[	32];
} AdvisoryLock;

static void
get_lock(FunctionCallInfo fcinfo, int how, AdvisoryLock *lock)
{
	memset(lock, 0, sizeof(*lock));
	if (PG_NARGS() == 1)
	{
		uint64		key = (uint64) PG_GETARG_INT64(0);

		SET_LOCKTAG_ADVISORY(lock->tag, MyDatabaseId, (uint32) (key >> 32), (uint32) key, 1);
		snprintf(lock->text, sizeof(lock->text), INT64_FORMAT, (int64) key);
	}
	else
	{
		SET_LOCKTAG_ADVISORY(lock->tag, MyDatabaseId, PG_GETARG_INT32(0), PG_GETARG_INT32(1), 2);
		snprintf(lock->text, sizeof(lock->text), "%d, %d", PG_GETARG_INT32(0), PG_GETARG_INT32(1));
	}
	lock->lockmode = (how & HOW_SHARED) ? ShareLock : ExclusiveLock;
	lock->mode = (how & HOW_SHARED) ? LK_SHARED : LK_EXCLUSIVE;
	lock->key.type = LK_KEY_PG_ADVISORY;
	lock->key.data = lock->text;
	lock->key.len = (uint16) strlen(lock->text);
}

/* A lock from before the switch to one writer must go on excluding, on whichever member it is held. */
static bool
is_held_in_cluster(const AdvisoryLock *lock)
{
	if (compat_lock_held_by_me(&lock->tag, lock->lockmode))
		return lock_local_of(&lock->key, lock->mode) != NULL;
	return tuple_exists(lock_scan_key(LOCK_GRANT, AccessShareLock,
									  lock->key.type, lock->key.data, lock->key.len));
}

/* NULL stands for a lock that is free. */
static bool
counts_in_cluster(const AdvisoryLock *lock)
{
	const LocalLock *held = lock != NULL ? lock_local_of(&lock->key, lock->mode) : NULL;

	/* Otherwise the unlock of this hold would release the earlier one in the cluster. */
	if (held != NULL && held->session_holds > 0)
		return true;
	return quorum_cluster_advisory_locks && !replication_is_applying() && session_in_home_database() &&
		!node_acts_locally(NEED_MEMBERSHIP) && (is_chosen || !writer_is_single() || (lock != NULL && is_held_in_cluster(lock)));
}

static bool
takes_advisory_lock(Oid function)
{
	const char *name = function < FirstGenbkiObjectId ? get_func_name(function) : NULL;

	return name != NULL && strstr(name, "advisory") != NULL && strstr(name, "unlock") == NULL;
}

/* A call that has passed no planner would not exclude sessions of other members. */
void
lock_pg_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	const char *name;

	if (access != OAT_FUNCTION_EXECUTE)
		return;
	if (quorum_cluster_advisory_locks && formation_lacks_extension() && takes_advisory_lock(object_id))
		formation_report_no_extension("quorum.cluster_advisory_locks");
	if (!OidIsValid(replace_calls_of(object_id)) || own_copy_is_beginning || IsLogicalWorker())
		return;
	name = get_func_name(object_id);
	if (strstr(name, "advisory") != NULL && counts_in_cluster(NULL))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s() would act on this server alone", name),
				 errdetail("Advisory locks are shared by all members, but a call in this context bypasses the cluster."),
				 errhint("Call quorum.%s(), which takes the same arguments, or set quorum.cluster_advisory_locks to off.", name)));
}

/*
 * For a lock of this server alone that was just granted. Its holder may have ended because the lease has
 * run out, or be a prepared transaction that has yielded. False: it is released again.
 */
static bool
keep_local_lock(const AdvisoryLock *lock, bool session, bool waits)
{
	bool		is_kept;

	if (!writer_is_single() || !writer_binds_process() || !session_in_replicated_database())
		return true;
	lock_guard_note_local_lock();
	PG_TRY();
	{
		is_kept = inherited_await_lock(&lock->tag, lock->lockmode, waits);
		writer_await_lease();
	}
	PG_CATCH();
	{
		(void) LockRelease(&lock->tag, lock->lockmode, session);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (!is_kept)
		(void) LockRelease(&lock->tag, lock->lockmode, session);
	return is_kept;
}

static bool
try_lock(const AdvisoryLock *lock, bool session)
{
	LockScope	scope = session ? LOCK_SCOPE_SESSION : LOCK_SCOPE_XACT;
	bool		in_cluster = counts_in_cluster(lock);
	volatile bool acquired = false;
	uint64		token;

	if (LockAcquire(&lock->tag, lock->lockmode, session, true) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	if (!in_cluster)
		return keep_local_lock(lock, session, false);
	PG_TRY();
	{
		acquired = lock_acquire(&lock->key, 1, lock->mode, scope, 0, &token);
	}
	PG_FINALLY();
	{
		if (!acquired)
			(void) LockRelease(&lock->tag, lock->lockmode, session);
	}
	PG_END_TRY();
	return acquired;
}

static void
wait_for_lock(const AdvisoryLock *lock, bool session)
{
	uint64		token;

	if (!counts_in_cluster(lock))
	{
		(void) LockAcquire(&lock->tag, lock->lockmode, session, false);
		(void) keep_local_lock(lock, session, true);
		return;
	}
	(void) lock_acquire(&lock->key, 1, lock->mode, session ? LOCK_SCOPE_SESSION : LOCK_SCOPE_XACT, -1, &token);
	if (LockAcquire(&lock->tag, lock->lockmode, session, true) != LOCKACQUIRE_NOT_AVAIL)
		return;
	/* its holder here has the setting off, or is about to end its transaction */
	PG_TRY();
	{
		(void) LockAcquire(&lock->tag, lock->lockmode, session, false);
	}
	PG_CATCH();
	{
		if (session)
			(void) lock_unlock(&lock->key, lock->mode, 0);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

/*
 * Our successor may have granted the same lock. So may a predecessor, to a session that it has yet
 * to end, or to a prepared transaction. False: a try fails.
 */
static bool
await_other_writers(const AdvisoryLock *lock, int how)
{
	if (!node_is_loaded() || !writer_binds_process() || !session_in_replicated_database())
		return true;
	while (writer_has_just_taken_over())
		node_pause(10L);
	writer_await_lease();
	return inherited_await_lock(&lock->tag, lock->lockmode, (how & HOW_TRY) == 0);
}

static Datum
lock_pg_acquire(FunctionCallInfo fcinfo, int how)
{
	AdvisoryLock lock;
	bool		session = (how & HOW_XACT) == 0;

	if (quorum_cluster_advisory_locks && is_chosen && session_in_further_database() && !replication_is_applying())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("quorum.cluster_advisory_locks is not supported in this database"),
				 errdetail("Outside the home database, advisory locks are those of the writer, and end with its sessions."),
				 errhint("Turn the setting off for this database, with ALTER DATABASE ... SET.")));
	get_lock(fcinfo, how, &lock);
	if (!await_other_writers(&lock, how))
		PG_RETURN_BOOL(false);
	if (how & HOW_TRY)
		PG_RETURN_BOOL(try_lock(&lock, session));
	wait_for_lock(&lock, session);
	PG_RETURN_VOID();
}

static Datum
lock_pg_release(FunctionCallInfo fcinfo, int how)
{
	AdvisoryLock lock;
	const LocalLock *held;

	get_lock(fcinfo, how, &lock);
	if (!LockRelease(&lock.tag, lock.lockmode, true))	/* which warns */
		PG_RETURN_BOOL(false);
	held = lock_local_of(&lock.key, lock.mode);
	PG_RETURN_BOOL(held == NULL || held->session_holds == 0 ||
				   lock_unlock(&lock.key, lock.mode, 0));
}

#define ADVISORY(name, call) \
	SQL_FUNCTION(quorum_pg_ ## name, (replace_calls_check_privilege(fcinfo), call))

ADVISORY(advisory_lock, lock_pg_acquire(fcinfo, 0))
ADVISORY(advisory_lock_shared, lock_pg_acquire(fcinfo, HOW_SHARED))
ADVISORY(try_advisory_lock, lock_pg_acquire(fcinfo, HOW_TRY))
ADVISORY(try_advisory_lock_shared, lock_pg_acquire(fcinfo, HOW_TRY | HOW_SHARED))
ADVISORY(advisory_xact_lock, lock_pg_acquire(fcinfo, HOW_XACT))
ADVISORY(advisory_xact_lock_shared, lock_pg_acquire(fcinfo, HOW_XACT | HOW_SHARED))
ADVISORY(try_advisory_xact_lock, lock_pg_acquire(fcinfo, HOW_XACT | HOW_TRY))
ADVISORY(try_advisory_xact_lock_shared, lock_pg_acquire(fcinfo, HOW_XACT | HOW_TRY | HOW_SHARED))
ADVISORY(advisory_unlock, lock_pg_release(fcinfo, 0))
ADVISORY(advisory_unlock_shared, lock_pg_release(fcinfo, HOW_SHARED))

PG_FUNCTION_INFO_V1(quorum_pg_advisory_unlock_all);

Datum
quorum_pg_advisory_unlock_all(PG_FUNCTION_ARGS)
{
	replace_calls_check_privilege(fcinfo);
	LockReleaseSession(USER_LOCKMETHOD);
	if (lock_local_count() > 0)
		lock_unlock_all(LOCKS_PG_ADVISORY);
	PG_RETURN_VOID();
}
