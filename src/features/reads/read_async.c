/*-------------------------------------------------------------------------
 *
 * read_async.c
 *		Read levels for asynchronous tables, and quorum.wait_sent().
 *
 * A change of such a table takes two more steps than a synchronous one before
 * another member shows it: its own member sends it to the log, and the other's
 * merge worker merges it. A query on an asynchronous table therefore waits for the
 * members whose changes its level demands (node/unsent.h), and then until its
 * snapshot shows no unmerged batch up to the entry that they name.
 *
 * These tables are there to work while members are away, so a member that cannot
 * be asked causes a WARNING and no error. So does a change that the table cannot
 * show yet because a session has locked its row: a query never waits for a row lock.
 *
 * A snapshot that has to stay, that of a transaction or of a query with stable
 * functions, is taken before we know which tables will be read. We try the same
 * wait before it, but only briefly, since most such snapshots never meet an
 * asynchronous table. No other query waits for a merge.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "features/async/async.h"
#include "features/reads/read.h"
#include "features/reads/token.h"
#include "node/clock/clock_shmem.h"
#include "node/node.h"
#include "node/unsent.h"
#include "pg/held_locks.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "rows/locks/ddl_lock.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_wait_sent);

/* The limit of a wait in advance, and for how long a session does without after one has failed. */
#define ADVANCE_US		INT64CONST(300000)
#define ADVANCE_REST_US (10 * USECS_PER_SEC)

typedef enum MergeWait
{
	MERGE_REACHED,
	MERGE_NOT_SENT,				/* by the deadline */
	MERGE_NOT_MERGED,
	MERGE_HELD_UP				/* perhaps by this transaction */
} MergeWait;

/* The result of this session's last wait. */
static UnsentResult last;

/* The now() of the transaction whose snapshot was too early for that result. A replay keeps it. */
static TimestampTz missed_by = 0;

static bool
has_asynchronous(const List *relids)
{
	foreach_oid(relid, relids)
		if (keys_is_asynchronous(relid))
			return true;
	return false;
}

/* The time by which the level counts acknowledged changes; 0 if it goes by the token. */
static int64
wanted_as_of(const ReadReached *reached)
{
	int64		begun_us = IsolationUsesXactSnapshot() ? node_monotonic_us() : reached->begun_us;

	if (reached->level == READ_STRONG)
		return reached->begun_us;
	if (reached->level == READ_BOUNDED)
		return Max(begun_us - quorum_max_staleness_ms * INT64CONST(1000), 1);
	return 0;
}

/* Was the level reached for asynchronous tables before its snapshot was taken? */
static bool
is_reached(const ReadReached *reached)
{
	return wanted_as_of(reached) != 0 && reached->merged_as_of_us >= wanted_as_of(reached);
}

/*
 * A member whose merge waits for a lock sends nothing either. So if the lock is ours, we may be
 * waiting for ourselves, or for a session of another member that is waiting for us. A DDL lock keeps
 * all members from sending.
 */
static bool
may_hold_up_merge(uint32 failures_before, int64 begun_us)
{
	if (ddl_lock_first_index() != 0)
		return node_monotonic_us() - begun_us > ADVANCE_US;
	return merge_worker_failures() != failures_before &&
		(GetTopTransactionIdIfAny() != InvalidTransactionId || held_locks(LOCK_MODES_FROM(ShareLock)) != NIL);
}

/* Sets `last`. */
static MergeWait
wait_for_changes(const ReadReached *reached, int64 deadline_us, bool warns_of_silence)
{
	const uint32 failures = merge_worker_failures();
	UnsentGoal	goal = {.as_of_us = wanted_as_of(reached)};
	uint64		least_index = goal.as_of_us != 0 ? reached->index : token_required(1);
	bool		is_sent = false;

	if (goal.as_of_us == 0)
		goal.marks = token_marks(&goal.nmarks);
	for (int polls = 0;; polls++)
	{
		bool		is_late = deadline_us != 0 && node_monotonic_us() >= deadline_us;

		is_sent = is_sent || unsent_check(&goal, is_late && warns_of_silence, &last);
		last.index = Max(last.index, least_index);
		if (is_sent && node_applied_index() >= last.index && async_is_merged(last.index, SnapshotSelf))
			return MERGE_REACHED;
		if (may_hold_up_merge(failures, goal.begun_us))
			return MERGE_HELD_UP;
		if (is_late)
			return is_sent ? MERGE_NOT_MERGED : MERGE_NOT_SENT;
		if (is_sent)
			unsent_hurry();
		node_pause(polls < 20 ? 1 : ASYNC_POLL_MS);
	}
}

static bool
snapshot_has_changes(Snapshot snapshot)
{
	return read_snapshot_holds(snapshot, last.index) && async_is_merged(last.index, snapshot);
}

/*
 * One of the tables in which a row lock delays a change that the last wait was
 * for, or InvalidOid.
 */
static Oid
delayed_table(const List *relids, Snapshot snapshot)
{
	foreach_oid(relid, relids)
		if (keys_is_asynchronous(relid) &&
			async_oldest_delay(tables_id_of_oid(relid), snapshot) <= last.index)
			return relid;
	return InvalidOid;
}

static void
note_reached(ReadReached *reached)
{
	reached->merged_as_of_us = wanted_as_of(reached) != 0 ? last.as_of_us : 0;
	reached->lacks_members = last.missing[0] != '\0';
}

/* Once for each message from the client, however many queries that runs. */
static void
warn_of_older_data(ReadLevel level, const char *detail)
{
	static TimestampTz warned_for = 0;

	if (warned_for == GetCurrentStatementStartTimestamp() && !replay_is_running())
		return;
	warned_for = GetCurrentStatementStartTimestamp();
	ereport(WARNING,
			(errcode(ERRCODE_WARNING),
			 errmsg("asynchronous tables may lack changes that read consistency \"%s\" requires", read_level_name(level)),
			 errdetail_internal("%s", detail)));
}

static void
warn_of_missing_members(const ReadReached *reached)
{
	if (reached->lacks_members)
		warn_of_older_data(reached->level, last.missing[0] == '\0' ? "A member could not be asked for its unsent changes." :
						   psprintf("Unsent changes could not be requested from %s.", last.missing));
}

/* False: no row of these tables is delayed. */
static bool
warn_of_delay(const List *relids, ReadLevel level, Snapshot snapshot)
{
	const Oid	relid = delayed_table(relids, snapshot);

	if (OidIsValid(relid))
		warn_of_older_data(level, psprintf("Changes of some rows of table \"%s\" wait for the "
										   "row locks of this transaction or another one.",
										   get_rel_name(relid)));
	return OidIsValid(relid);
}

bool
read_reach_merged(const List *relids, ReadReached *reached, Snapshot snapshot)
{
	int64		begun_us;
	MergeWait	outcome = MERGE_REACHED;
	bool		is_in_snapshot;

	if (reached->level == READ_EVENTUAL || !has_asynchronous(relids))
		return true;
	if (is_reached(reached))
	{
		warn_of_missing_members(reached);
		(void) warn_of_delay(relids, reached->level, snapshot);
		return true;
	}

	/* A replay asks for no later changes, which its snapshot could miss again. */
	begun_us = node_monotonic_us();
	if (!replay_is_running() || missed_by != GetCurrentTransactionStartTimestamp() || !snapshot_has_changes(snapshot))
		outcome = wait_for_changes(reached, quorum_read_timeout_ms > 0 ? begun_us + quorum_read_timeout_ms * INT64CONST(1000) : 0, true);
	reached->waited_us += node_monotonic_us() - begun_us;
	if (outcome == MERGE_NOT_SENT)
		read_report_late(reached->level, psprintf("Changes of asynchronous tables have not been sent by %s yet.", last.awaited));
	if (outcome == MERGE_NOT_MERGED)
		read_report_late(reached->level, "Changes of asynchronous tables have not been merged on this server yet.");
	if (outcome == MERGE_HELD_UP)
	{
		warn_of_older_data(reached->level, "Merging them may have to wait for the locks of this transaction.");
		return true;
	}
	note_reached(reached);
	warn_of_missing_members(reached);
	is_in_snapshot = snapshot_has_changes(snapshot) && (wanted_as_of(reached) != 0 || !token_outdates_snapshot());

	/* A delay that has ended since the snapshot calls for a new one. */
	if (!warn_of_delay(relids, reached->level, SnapshotSelf))
		is_in_snapshot = is_in_snapshot && !OidIsValid(delayed_table(relids, snapshot));
	if (!is_in_snapshot && IsolationUsesXactSnapshot())
		missed_by = GetCurrentTransactionStartTimestamp();
	return is_in_snapshot;
}

uint64
read_merged_index(void)
{
	return last.index;
}

bool
read_reach_merged_in_advance(ReadReached *reached, Snapshot snapshot)
{
	static int64 rests_until_us = 0;
	const int64 begun_us = node_monotonic_us();

	if (reached->level == READ_EVENTUAL || !unsent_has_worker() || begun_us < rests_until_us || is_reached(reached))
		return true;
	if (wait_for_changes(reached, begun_us + ADVANCE_US, false) != MERGE_REACHED)
	{
		rests_until_us = begun_us + ADVANCE_REST_US;
		return true;
	}
	note_reached(reached);
	return snapshot == InvalidSnapshot || snapshot_has_changes(snapshot);
}

/*
 * The query may show what any session of this member has written. Whatever of that is no longer
 * pending has been merged, so the applied index, read afterwards, stands for it.
 */
void
read_saw_changes(const List *relids)
{
	if (!has_asynchronous(relids))
		return;
	if (async_has_pending_change((HlcTimestamp) {.physical_us = PG_INT64_MAX}))
		token_add_mark((UnsentMark) {node_id(), unsent_note_written()});
	token_saw(node_snapshot_index());
}

/*
 * wait_sent(timeout) - is everything that this member has written so far in the log?
 */
Datum
quorum_wait_sent(PG_FUNCTION_ARGS)
{
	int64		deadline_us = node_monotonic_us() + token_timeout_us(PG_GETARG_INTERVAL_P(0));
	HlcTimestamp now;

	node_require(NEED_MEMBERSHIP);
	now = clock_next();
	while (async_has_pending_change(now))
	{
		if (node_monotonic_us() >= deadline_us)
			PG_RETURN_BOOL(false);
		node_pause(ASYNC_POLL_MS);
	}
	if (token_key_load() == NULL && member_may(NEED_SHOW_WRITABLE))
		token_before_propose();
	token_drop_mark(node_id());
	token_repeated(node_snapshot_index());
	PG_RETURN_BOOL(true);
}
