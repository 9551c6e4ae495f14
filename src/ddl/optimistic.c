/*-------------------------------------------------------------------------
 *
 * optimistic.c
 *		A schema statement on small, quiet tables first runs without its DDL lock.
 *
 * The lock is a log entry of its own, and costs as much as such a statement. It
 * has two effects: writers of other members wait, and this member has applied
 * all earlier entries before the statement runs. Loading a schema needs neither.
 *
 * So we go without where the statement is cheap to repeat, and no other member
 * has written its tables lately. We accept only one result: it has changed
 * something, no trial has met a lock, and certification has passed it. An error,
 * or "already exists, skipping", may be due to entries that are not applied
 * here yet. In all such cases src/replay runs the statement again, with the
 * lock, and the client gets only the second result.
 *
 * All state is process-local, and ends with the transaction.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/evtcache.h"

#include "ddl/ddl_internal.h"
#include "ddl/ddl_lock_internal.h"
#include "ddl/ddl_trial.h"
#include "ddl/optimistic.h"
#include "node/apply_conflict.h"
#include "node/flow_control.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

#define MAX_BLOCKS	(128 * 1024 / BLCKSZ)
#define QUIET_US	INT64CONST(10000000)

typedef enum OptimisticState
{
	OPTIMISTIC_NO,
	OPTIMISTIC_ALLOWED,
	OPTIMISTIC_RUNNING,
	OPTIMISTIC_GIVEN_UP,		/* an exception block may have caught the error */
	OPTIMISTIC_PROPOSED
} OptimisticState;

static OptimisticState state = OPTIMISTIC_NO;

void
optimistic_allow(void)
{
	state = OPTIMISTIC_ALLOWED;
}

/* What they log or send would be repeated. */
static bool
has_event_triggers(void)
{
	return EventCacheLookup(EVT_DDLCommandStart) != NIL || EventCacheLookup(EVT_DDLCommandEnd) != NIL ||
		EventCacheLookup(EVT_SQLDrop) != NIL || EventCacheLookup(EVT_TableRewrite) != NIL;
}

bool
optimistic_begin(const List *table_ids, bool builds_index)
{
	uint64		snapshot_index = node_applied_index();
	const ListCell *lc;

	/* Without a majority, readers would wait for the statement's table locks. */
	if ((state != OPTIMISTIC_ALLOWED && state != OPTIMISTIC_RUNNING) || !node_has_quorum() ||
		node_is_behind() || has_event_triggers() || ddl_lock_is_held(table_ids))
		return false;
	foreach(lc, table_ids)
	{
		uint32		id = (uint32) lfirst_int(lc);

		if (node_monotonic_us() < apply_table_changed_us(id) + QUIET_US ||
			maintenance_blocks(tables_oid_of(id)) > (builds_index ? 0 : MAX_BLOCKS))
			return false;
	}

	/* A transaction that acquires the lock meanwhile must not be refused because of us. */
	foreach(lc, table_ids)
		writeset_add_key(ddl_lock_key((uint32) lfirst_int(lc)), false, snapshot_index,
						 writeset_origin(tables_oid_of((uint32) lfirst_int(lc)), InvalidOid, KEY_TABLE));
	state = OPTIMISTIC_RUNNING;
	return true;
}

bool
optimistic_is_running(void)
{
	return state >= OPTIMISTIC_RUNNING;
}

void
optimistic_give_up(void)
{
	if (state == OPTIMISTIC_ALLOWED)
		state = OPTIMISTIC_NO;
	if (state != OPTIMISTIC_RUNNING && state != OPTIMISTIC_GIVEN_UP)
		return;
	state = OPTIMISTIC_GIVEN_UP;
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("the statement has to run again with its DDL lock"),
			 errhint("The transaction might succeed if retried.")));
}

/* A cancel, a timeout or a deadlock is not about the state of the tables. */
bool
optimistic_doubts_error(void)
{
	return (state == OPTIMISTIC_RUNNING || state == OPTIMISTIC_GIVEN_UP) && ddltrial_is_objection(geterrcode(), "");
}

void
optimistic_before_proposal(void)
{
	if (state == OPTIMISTIC_RUNNING)
		state = OPTIMISTIC_PROPOSED;
	optimistic_give_up();
}

void
optimistic_forget(void)
{
	state = OPTIMISTIC_NO;
}
