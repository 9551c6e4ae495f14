/*-------------------------------------------------------------------------
 *
 * ordered_commit.c
 *		The local commit of a log entry, in a session or in the apply worker.
 *
 * The entry's index is stored in the commit record as the LSN of a replication
 * origin, so after a crash the origin's progress shows exactly which entries
 * survived. The commit is asynchronous: the Raft log provides durability, and
 * anything lost from local WAL is applied again.
 *
 * Only one process can use the origin at a time. The owner of the next entry
 * acquires it just before writing its commit record, and releases it before
 * the following entry may commit.
 *
 * PostgreSQL invalidates other processes' caches only after the commit callbacks.
 * Another member's schema change counts as applied after that, or a session that
 * has waited for it could still miss it.
 *
 * Since PostgreSQL 16, aborting with an origin set also advances the origin,
 * which would lose the entry permanently. An error context callback, the
 * "guard", runs before the abort and resets the origin. It must ignore
 * messages below ERROR, or the commit record would lack its index.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/ipc.h"
#include "storage/sinval.h"

#include "rows/store/apply.h"
#include "rows/store/commit_time.h"
#include "rows/store/position.h"
#include "compat.h"
#include "feature.h"
#include "lib/own_error.h"
#include "lib/wait_point.h"
#include "rows/schema_log.h"
#include "pg/walwriter.h"
#include "node/node.h"

static RepOriginId cached_origin = InvalidRepOriginId;
static uint64 armed_index = 0;
static bool applies_catalogs;
static uint64 unpublished_index = 0;
static int	saved_synchronous_commit;
static ErrorContextCallback guard;
static bool exit_registered = false;

RepOriginId
ordercommit_origin(void)
{
	if (cached_origin == InvalidRepOriginId)
		cached_origin = replorigin_by_name(REPLICATION_ORIGIN_NAME, true);
	return cached_origin;
}

void
ordercommit_origin_invalidated(Datum arg, int cache, uint32 hash)
{
	cached_origin = InvalidRepOriginId;
}

/*
 * Runs inside errfinish() for messages of all levels. The SQLSTATE usually
 * tells us that a message is not an error. Otherwise we look up its level,
 * resetting the origin first in case that fails.
 */
static void
guard_callback(void *arg)
{
	RepOriginId saved = replorigin_session_origin;
	int			category = ERRCODE_TO_CATEGORY(geterrcode());

	if (armed_index == 0 || category == ERRCODE_SUCCESSFUL_COMPLETION ||
		category == ERRCODE_WARNING)
		return;
	replorigin_session_origin = InvalidRepOriginId;
	if (error_current_level() < ERROR)
		replorigin_session_origin = saved;
}

static void
ordered_commit_disarm(void)
{
	walwriter_unmute();
	synchronous_commit = saved_synchronous_commit;
	replorigin_session_origin = InvalidRepOriginId;
	replorigin_session_origin_lsn = InvalidXLogRecPtr;
	replorigin_session_origin_timestamp = 0;
	replorigin_session_reset();
	if (error_context_stack == &guard)
		error_context_stack = guard.previous;
	armed_index = 0;
}

/* At process exit, abandon our entry in whatever state it is. */
static void
at_exit(int code, Datum arg)
{
	node_commit_order_abandon();
}

void
ordercommit_committed(void)
{
	uint64		index = armed_index;

	if (index == 0)
		return;

	/* The commit record has the index. */
	Assert(replorigin_session_origin != InvalidRepOriginId);
	Assert(replorigin_session_origin_lsn == index);
	ordered_commit_disarm();
	RESUME_INTERRUPTS();
	unpublished_index = index;
	if (applies_catalogs)
		WAIT_POINT("catalogs-committed");
	else
		ordercommit_publish();
}

void
ordercommit_publish(void)
{
	if (unpublished_index != 0)
		node_commit_order_done(unpublished_index);
	unpublished_index = 0;
}

static bool
has_invalidations(void)
{
	SharedInvalidationMessage *messages;
	bool		of_init_file;

	return xactGetCommittedInvalidationMessages(&messages, &of_init_file) > 0;
}

void
ordercommit_aborted(void)
{
	/* the error has already ended the hold on interrupts */
	if (armed_index != 0)
		ordered_commit_disarm();
	node_commit_order_abandon();
}

void
ordercommit_arm(uint64 index, TimestampTz timestamp)
{
	RepOriginId origin = ordercommit_origin();
	TransactionId xid;

	Assert(armed_index == 0);
	Assert(!IsSubTransaction());
	if (origin == InvalidRepOriginId)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("replication origin \"%s\" does not exist", REPLICATION_ORIGIN_NAME),
				 errdetail("It records which entries of the log are applied on this server."),
				 errhint("Restart this server: the apply worker creates it.")));
	if (schema_log_has_notes())
		FEATURES_CALL(before_schema_commit);
	schema_log_store(index, timestamp);
	if (!exit_registered)
	{
		on_shmem_exit(at_exit, (Datum) 0);
		exit_registered = true;
	}

	/* without a transaction id there would be no commit record */
	xid = GetTopTransactionId();
	commit_time_note(timestamp);
	position_mark(xid);
	applies_catalogs = replication_is_applying() && has_invalidations();
	compat_replorigin_session_setup(origin);

	/* nothing from here to the commit record waits or is interrupted */
	HOLD_INTERRUPTS();
	saved_synchronous_commit = synchronous_commit;
	synchronous_commit = SYNCHRONOUS_COMMIT_OFF;
	walwriter_mute(node_monotonic_us());
	armed_index = index;
	guard.callback = guard_callback;
	guard.arg = NULL;
	guard.previous = error_context_stack;
	error_context_stack = &guard;
	replorigin_session_origin_lsn = index;
	replorigin_session_origin_timestamp = timestamp;
	replorigin_session_origin = origin;
	node_commit_order_committing(index, xid, GetTopFullTransactionId());
}
