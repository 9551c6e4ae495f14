/*-------------------------------------------------------------------------
 *
 * take_over.c
 *		The steps by which a change of writer looks like the crash and restart of one server.
 *
 * Applications that use one writer expect what a single server guarantees across a restart:
 * unlogged tables are empty, and transaction ids go on ascending. Neither is replicated, so a new
 * writer has to arrange both before it is admitted. It resets its unlogged tables, or in a further
 * database leaves that to the first client (node/writer/unlogged.h). And it advances its
 * transaction ids above the "ceiling", which no former writer has exceeded in a commit
 * (xid_ceiling.c). Sequences need no step here, since each appointment discards all members'
 * blocks.
 *
 * The worker calls these functions again and again, and every step can be repeated, so a crash in
 * between does no harm. The last step is an entry that raises the ceiling, and only that records
 * the take-over as done. The other members take the same steps in the background, so that little is
 * left when they are appointed.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "compat.h"
#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/disk_reserve.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "node/databases/surveyed.h"
#include "node/writer/unlogged.h"

/* When this member ceased to be a reader; 0 once no transaction from before is left. */
static TimestampTz reader_until = 0;

/*
 * Resets the home database, and notes the further ones as stale. It leaves out those whose survey
 * is current, and says that they have nothing unlogged.
 */
static void
begin_reset(void)
{
	MemoryContext caller = CurrentMemoryContext;

	/* The notes need a little space. Without a take-over, no member could drop a table. */
	disk_reserve_give_some();
	unlogged_reset(self_check_note_progress);
	if (!surveys_are_kept())
		return;
	jobworker_start_xact();
	stale_databases_note(internal_sql_oids("SELECT quorum._further_databases() EXCEPT "
										   "SELECT database FROM quorum._surveyed "
										   "WHERE NOT has_unlogged "
										   "AND catalog_news = quorum._catalog_news(database)"));
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
}

/*
 * A database whose surveys fail would probably fail its first client too, so that one is reset
 * before the admission. The error makes this member unfit, and another one takes over instead.
 */
static void
reset_failing_databases(void)
{
	if (!surveys_are_kept())
		return;
	foreach_ptr(char, database, jobworker_column("SELECT database FROM quorum._surveyed "
												 "WHERE has_failed AND has_unlogged IS NOT FALSE"))
	{
		if (!stale_database_reset(atooid(database)))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("pg_quorum: could not take over the database with OID %s", database),
					 errdetail("The database is locked, its directory is missing, "
							   "or no worker slot is free."),
					 errhint("This member tries again, unless another one takes over.")));
		self_check_note_progress();
	}
}

bool
writer_take_over(const Appointment *appointment)
{
	static uint64 begun = 0;	/* for this appointment */
	static uint64 first_xid = 0;

	/* Only the appointed member takes over, once it has all of its predecessor's commits. */
	Assert(appointment->node == node_id());
	Assert(node_applied_index() >= appointment->since);
	if (appointment->taken_over == appointment->since)
		return true;
	if (begun != appointment->since)
	{
		/*
		 * Reset only if no take-over has been completed since this member replaced another. A
		 * writer that is merely appointed again keeps its unlogged rows.
		 */
		if (appointment->taken_over < appointment->member_since)
		{
			reader_until = GetCurrentTimestamp();
			begin_reset();
			reset_failing_databases();
		}
		first_xid = xid_ceiling_first_xid(appointment);
		begun = appointment->since;
	}

	/* An administrator has had the ceiling forgotten meanwhile. */
	if (appointment->xid_ceiling == 0)
		first_xid = Min(first_xid, xid_ceiling_first_xid(appointment));
	if (!xid_advance_to(first_xid))
		return false;
	WAIT_POINT("writer-takes-over");

	/* We are done only when this entry is applied, which a later call sees in taken_over. */
	xid_ceiling_raise(appointment);
	return false;
}

/*
 * An index job waits for all older transactions. On a reader that is right, since reports are what a
 * reader is for. But the writer's clients rely on the index, and would scan the table meanwhile. So we
 * end the sessions from our time as a reader that are in the way, as a restart would have.
 */
void
writer_hasten_index_builds(void)
{
	static const char end_blockers[] =
		"SELECT CASE WHEN pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE backend_type = $2) "
		"THEN pg_terminate_backend(pid) END "
		"FROM pg_stat_activity WHERE backend_type = 'client backend' AND xact_start < $1";
	List	   *ended;

	if (reader_until == 0 || !self_check_lacks_index())
		return;
	jobworker_start_xact();
	ended = internal_sql_column(end_blockers, SQL_ARG(TIMESTAMPTZOID, TimestampTzGetDatum(reader_until)), SQL_TEXT(INDEX_WORKER_TYPE));
	if (ended == NIL)
		reader_until = 0;
	foreach_ptr(char, verdict, ended)
	{
		if (verdict != NULL)
			ereport(LOG,
					(errmsg("pg_quorum: ending a session that keeps the new writer from building an index"),
					 errdetail("Its transaction began while this member was a reader.")));
	}
	jobworker_commit_xact();
}

bool
writer_follow(const Appointment *appointment)
{
	static uint64 reset_for = 0;

	/* Once for each change of the member. The step from all writers to one is no such change. */
	if (reset_for != appointment->member_since && appointment->member_since != 0)
	{
		begin_reset();
		reset_for = appointment->member_since;
	}
	return xid_ceiling_follow(appointment);
}
