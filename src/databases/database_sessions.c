/*-------------------------------------------------------------------------
 *
 * database_sessions.c
 *		Getting a database for oneself, to copy, rename or drop it.
 *
 * PostgreSQL does these things only while no other process is connected to the database. It keeps
 * new ones out by a lock, for which they wait when they connect.
 *
 * The extension's workers and the sessions of other members are no reason to refuse a statement.
 * Each of them can be ended at any time, as by a restart, and its work is taken up again.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"

#include "databases/database_sessions.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/monotonic.h"
#include "lib/sleep.h"
#include "node/apply_conflict.h"
#include "node/databases/apply_turn.h"
#include "node/node.h"
#include "node/remote/member_role.h"
#include "node/version.h"
#include "rows/internal_entry.h"
#include "rows/log_command.h"

#define CLIENT_PATIENCE_US	(5 * USECS_PER_SEC) /* as in PostgreSQL */
#define APPLY_PATIENCE_US	INT64CONST(50000)
#define POLL_MS				1
#define MAX_BARRIERS		5		/* more workers can come whenever we let the apply worker in */

/* Another process that is connected to the database. */
typedef struct Occupant
{
	int			pid;
	Oid			role;
	bool		is_client;
} Occupant;

/* The OIDs of the databases for database_start_worker_later(), in TopMemoryContext. */
static List *wanted_workers = NIL;

void
database_start_worker_later(Oid database)
{
	remember_oid(TopMemoryContext, &wanted_workers, database);
}

void
databases_locks_released(void)
{
	while (wanted_workers != NIL)
	{
		apply_worker_request(llast_oid(wanted_workers));
		wanted_workers = list_delete_last(wanted_workers);
	}
}

/*
 * Unlike PostgreSQL's lock on a template, ours admits only one copy at a time. Certification would
 * refuse the second, since both have the template's key exclusively.
 */
static LOCKMODE
lock_mode_for(DatabaseUse use)
{
	return use == DATABASE_TO_COPY ? ShareRowExclusiveLock : AccessExclusiveLock;
}

/* Over a Unix socket, or with quorum.copy_conninfo, another member logs in as an administrator, and says so by its name. */
static bool
is_of_member(const PGPROC *proc)
{
	const Oid	role = proc->roleId;

	if (!OidIsValid(role) || !is_member_of_role(role, get_role_oid("quorum_admin", true)))
		return false;
	pgstat_clear_backend_activity_snapshot();
	return role == get_role_oid(MEMBER_ROLE, true) ||
		internal_sql_value("SELECT 1 FROM pg_stat_get_activity($1::integer) WHERE application_name ^@ 'pg_quorum '", SQL_INT8(proc->pid)) != NULL;
}

/* A parallel worker does not count, since it outlives its leader only briefly. */
static bool
is_client(const PGPROC *proc)
{
	const char *type = GetBackgroundWorkerTypeByPid(proc->pid);

	if (type != NULL && (strncmp(type, WORKER_TYPE_PREFIX, strlen(WORKER_TYPE_PREFIX)) == 0 || strcmp(type, "parallel worker") == 0))
		return false;
	return (proc->statusFlags & PROC_IS_AUTOVACUUM) == 0 && !is_of_member(proc);
}

static List *
occupants_of(Oid database, bool only_clients)
{
	List	   *occupants = NIL;

	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		const PGPROC *proc = &ProcGlobal->allProcs[i];
		Occupant	found = {proc->pid, proc->roleId};

		/* The entry of a process that has exited keeps its values. */
		if (proc->databaseId != database || proc == MyProc || BackendPidGetProc(found.pid) != proc)
			continue;
		found.is_client = is_client(proc);
		if (found.is_client || !only_clients)
			occupants = lappend(occupants, memcpy(palloc_object(Occupant), &found, sizeof(found)));
	}
	return occupants;
}

/* Sends each of them SIGTERM once. The list has the pids of those that have got it. */
static void
signal_occupants(const List *occupants, List **signaled)
{
	foreach_ptr(const Occupant, occupant, occupants)
	{
		if (!list_member_int(*signaled, occupant->pid) && end_process(occupant->pid))
			*signaled = lappend_int(*signaled, occupant->pid);
	}
}

/*
 * An ended process may have been building an index or installing the extension. A new apply worker
 * takes that up again. The present one is ended without a signal, after which the next would start
 * only after a pause.
 */
static void
end_apply_worker(Oid database)
{
	if (occupants_of(database, false) != NIL)
		database_start_worker_later(database);
	apply_worker_end(database);
}

static void
end_all_occupants(Oid database)
{
	List	   *occupants;
	List	   *signaled = NIL;

	end_apply_worker(database);
	while ((occupants = occupants_of(database, false)) != NIL)
	{
		signal_occupants(occupants, &signaled);
		list_free_deep(occupants);
		node_pause(POLL_MS);
	}
}

void
database_refuse_if_prepared(Oid database, DatabaseUse use)
{
	if (max_prepared_xacts > 0 && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._refuse_if_prepared($1, $2, $3)",
								  SQL_OID(database), SQL_BOOL(use == DATABASE_TO_COPY),
								  SQL_BOOL(use == DATABASE_TO_CHANGE_BY_FORCE));
}

void
database_end_sessions(Oid database, DatabaseUse use)
{
	LockSharedObject(DatabaseRelationId, database, 0, lock_mode_for(use));
	end_all_occupants(database);
}

/* ---------- for a client's statement ---------- */

/*
 * FORCE ends no session unless the current role may end all of them. For a session that the role may
 * not end, we call pg_terminate_backend(), which raises PostgreSQL's own error.
 */
static void
require_right_to_end(const List *clients)
{
	foreach_ptr(const Occupant, client, superuser() ? NIL : clients)
	{
		if (superuser_arg(client->role) ||
			(!has_privs_of_role(GetUserId(), client->role) && !has_privs_of_role(GetUserId(), ROLE_PG_SIGNAL_BACKEND)))
			(void) DirectFunctionCall2(pg_terminate_backend, Int32GetDatum(client->pid), Int64GetDatum(0));
	}
}

[[noreturn]] static void
report_clients(const char *name, DatabaseUse use, int nclients)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 use == DATABASE_TO_COPY ? errmsg("source database \"%s\" is being accessed by other users", name) :
			 errmsg("database \"%s\" is being accessed by other users", name),
			 errdetail_plural("There is %d other session using the database.",
							  "There are %d other sessions using the database.", nclients, nclients)));
}

/*
 * A process that is ended in the middle of its COMMIT leaves an entry on its way into the log.
 * Returns a log index that is higher than those of such entries.
 */
static uint64
submit_barrier(void)
{
	return logentry_submit(log_command(LOG_BARRIER, "%s", ""));
}

/* The processes that may send entries. The apply worker sends none. */
static List *
senders_in(Oid database)
{
	List	   *senders = NIL;

	foreach_ptr(Occupant, occupant, occupants_of(database, false))
	{
		if (occupant->pid != apply_worker_pid(database))
			senders = lappend(senders, occupant);
	}
	return senders;
}

static bool
are_all_signaled(const List *occupants, const List *signaled)
{
	foreach_ptr(const Occupant, occupant, occupants)
	{
		if (!list_member_int(signaled, occupant->pid))
			return false;
	}
	return true;
}

/*
 * The caller has the lock. False: the name has ceased to mean that database.
 *
 * A process that is committing exits only when the entries before its own are applied, which can
 * take the database's apply worker. So this loop is the only place that waits for such an exit: it
 * lets the apply worker past our lock in between.
 */
static bool
empty_database(Oid database, const char *name, DatabaseUse use)
{
	const LOCKMODE mode = lock_mode_for(use);
	const int64 deadline_us = node_monotonic_us() + CLIENT_PATIENCE_US;
	List	   *signaled = NIL; /* since the last barrier */
	uint64		barrier = 0;
	int			nbarriers = 0;

	while (get_database_oid(name, true) == database)
	{
		const List *clients = occupants_of(database, true);
		const List *senders;

		database_refuse_if_prepared(database, use);
		if (use == DATABASE_TO_CHANGE_BY_FORCE && !are_all_signaled(clients, signaled))
		{
			require_right_to_end(clients);
			signal_occupants(clients, &signaled);
		}
		if (use != DATABASE_TO_CHANGE_BY_FORCE && clients != NIL &&
			node_monotonic_us() > deadline_us)
			report_clients(name, use, list_length(clients));
		if (!node_wait_applied(Max(barrier, node_commit_index()), node_monotonic_us() + APPLY_PATIENCE_US))
		{
			/* The database's apply worker may be starting. All commits of this member wait until it gets past our lock. */
			node_require(NEED_CHANGE);
			UnlockSharedObject(DatabaseRelationId, database, 0, mode);
			LockSharedObject(DatabaseRelationId, database, 0, mode);
		}
		else if (clients != NIL)
			node_pause(POLL_MS);
		else if ((senders = senders_in(database)) != NIL && nbarriers < MAX_BARRIERS)
		{
			/* An entry of theirs that came during the statement would abort it with 40001. */
			if (!are_all_signaled(senders, signaled))
			{
				end_apply_worker(database);
				signal_occupants(senders_in(database), &signaled);
			}
			node_pause(POLL_MS);
		}
		else if (signaled != NIL)
		{
			barrier = submit_barrier();
			nbarriers++;
			signaled = NIL;
		}
		else
		{
			end_all_occupants(database);
			return true;
		}
	}
	return false;
}

bool
database_await_vacancy(Oid database, const char *name, DatabaseUse use)
{
	bool		is_vacant;

	/* An apply worker that waits for the lock need not have us canceled, since we are about to let it in. */
	conflict_spare_transaction();
	LockSharedObject(DatabaseRelationId, database, 0, lock_mode_for(use));
	is_vacant = empty_database(database, name, use);
	if (!is_vacant)
		UnlockSharedObject(DatabaseRelationId, database, 0, lock_mode_for(use));
	conflict_stop_sparing_transaction();
	return is_vacant;
}
