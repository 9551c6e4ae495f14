/*-------------------------------------------------------------------------
 *
 * stale_databases.c
 *		Which databases have unlogged rows from before a change of writer; see unlogged.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"

#include "compat.h"
#include "lib/background_job.h"
#include "lib/disk_reserve.h"
#include "lib/shared_part.h"
#include "lib/sleep.h"
#include "lib/small_file.h"
#include "lib/spare_workers.h"
#include "lib/wait_point.h"
#include "node/databases/databases.h"
#include "node/writer/unlogged.h"
#include "node/writer/writer.h"

#define FILE_PREFIX		"stale_database-"
#define RETRY_MS		100

/* Locks on parts of a database's row in pg_database. PostgreSQL itself locks only part 0. */
#define LOCK_OF_VISIT	1
#define LOCK_OF_SESSION	2

/* It begins at 1, since files may be left from before the server's start. */
static pg_atomic_uint64 *notes = NULL;

/* The counter's value when this process last found no file that concerns it. */
static uint64 notes_seen = 0;

void
stale_databases_shmem_init(void)
{
	if (shared_part(&notes, "pg_quorum stale databases", sizeof(*notes)))
		pg_atomic_init_u64(notes, 1);
}

/* ---------- the files ---------- */

static char *
path_of(Oid database)
{
	return psprintf(SMALL_FILE_DIRECTORY "/" FILE_PREFIX "%u", database);
}

/* If we cannot tell, the database counts as stale, and the visit then reports the error. */
static bool
is_stale(Oid database)
{
	return access(path_of(database), F_OK) == 0 || errno != ENOENT;
}

void
stale_databases_note(const List *databases)
{
	if (databases == NIL)
		return;
	foreach_oid(database, databases)
	{
		const char *path = path_of(database);
		const int	file = OpenTransientFile(path, O_WRONLY | O_CREAT);

		if (file < 0 || CloseTransientFile(file) != 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not create file \"%s\": %m", path)));
	}
	(void) pg_atomic_fetch_add_u64(notes, 1);
	fsync_fname(SMALL_FILE_DIRECTORY, true);
}

/* A dropped database with the copy's OID may have left a file, too. */
void
stale_database_note_copy(Oid copy, Oid template)
{
	if (is_stale(template))
	{
		LockSharedObject(DatabaseRelationId, copy, LOCK_OF_VISIT, ExclusiveLock);
		stale_databases_note(list_make1_oid(copy));
	}
	else if (is_stale(copy))
		(void) durable_unlink(path_of(copy), ERROR);
}

/* ---------- resetting ---------- */

/* The lock keeps a second visit from emptying what sessions have written after the first. */
static char *
reset_if_stale(const char *unused)
{
	before_shmem_exit(jobworker_unlock_at_exit, (Datum) 0);
	jobworker_start_xact();
	LockSharedObjectForSession(DatabaseRelationId, MyDatabaseId, LOCK_OF_VISIT, ExclusiveLock);
	jobworker_commit_xact();
	if (!is_stale(MyDatabaseId))
		return NULL;
	WAIT_POINT_FOR("stale-database-resetting", "%u", MyDatabaseId);
	unlogged_reset(NULL);
	WAIT_POINT_FOR("stale-database-reset", "%u", MyDatabaseId);
	(void) durable_unlink(path_of(MyDatabaseId), ERROR);
	return NULL;
}

static VisitOutcome
visit(Oid database)
{
	char	   *result;

	/* A connection may have to write a cache file, which fails if the volume is full. */
	disk_reserve_give_some();
	return database_try_visit(database, reset_if_stale, "", &result);
}

bool
stale_database_reset(Oid database)
{
	const VisitOutcome outcome = visit(database);

	if (outcome == VISIT_NO_SLOT)
		worker_slot_demand();
	return outcome == VISIT_DONE;
}

/* ---------- in sessions ---------- */

static bool
has_unseen_notes(void)
{
	return notes != NULL && pg_atomic_read_u64(notes) != notes_seen;
}

void
stale_database_await_reset(void)
{
	uint64		count;

	/* A parallel worker's leader has waited, and a standby has no unlogged rows. */
	if (likely(!has_unseen_notes()) || !writer_binds_process() || !IsTransactionState() ||
		IsInParallelMode() || RecoveryInProgress() || !IsUnderPostmaster)
		return;
	count = pg_atomic_read_u64(notes);
	if (is_stale(MyDatabaseId))
	{
		/* All clients of a database come at once after a failover, and one visit serves them. */
		LockSharedObject(DatabaseRelationId, MyDatabaseId, LOCK_OF_SESSION, ExclusiveLock);
		while (is_stale(MyDatabaseId) && !stale_database_reset(MyDatabaseId))
			node_pause(RETRY_MS);
		UnlockSharedObject(DatabaseRelationId, MyDatabaseId, LOCK_OF_SESSION, ExclusiveLock);
	}
	notes_seen = count;
}

/* A database that has ceased to be replicated has no reader. */
void
stale_database_await_reset_unless_reader(void)
{
	if (unlikely(has_unseen_notes()) &&
		(writer_is_here() || !writer_is_single() || !session_in_further_database()))
		stale_database_await_reset();
}

/* ---------- in the maintenance worker ---------- */

/* The lowest OID above `after` that has a file, or InvalidOid. */
static Oid
next_stale_database(Oid after)
{
	DIR		   *directory = AllocateDir(SMALL_FILE_DIRECTORY);
	const struct dirent *item;
	Oid			next = InvalidOid;

	while ((item = ReadDir(directory, SMALL_FILE_DIRECTORY)) != NULL)
	{
		if (strncmp(item->d_name, FILE_PREFIX, strlen(FILE_PREFIX)) == 0)
		{
			const Oid	database = atooid(item->d_name + strlen(FILE_PREFIX));

			if (database > after && (!OidIsValid(next) || database < next))
				next = database;
		}
	}
	FreeDir(directory);
	return next;
}

bool
stale_databases_plan(ChoreRun *run)
{
	return has_unseen_notes() && !WAIT_POINT_IS_SET("stale-databases-wait-for-clients");
}

/* The lock waits for the commit of a copy, which has its file before we can see its row. */
static bool
forget_if_dropped(Oid database)
{
	bool		is_dropped;

	jobworker_start_xact();
	LockSharedObject(DatabaseRelationId, database, LOCK_OF_VISIT, ExclusiveLock);
	is_dropped = !list_member_oid(databases_beside_home(), database);
	if (is_dropped)
		(void) unlink(path_of(database));
	jobworker_commit_xact();
	return is_dropped;
}

/* The databases take turns, so that one whose reset fails does not keep the others stale. */
void
stale_databases_reset_next(ChoreRun *run)
{
	static Oid	last = InvalidOid;
	const uint64 count = pg_atomic_read_u64(notes);

	last = next_stale_database(last);
	if (!OidIsValid(last))
		last = next_stale_database(InvalidOid);
	if (!OidIsValid(last))
		notes_seen = count;
	else if (!forget_if_dropped(last))
		run->period_ms = visit(last) == VISIT_DONE ? run->chore->period_ms : run->chore->retry_ms;
}
