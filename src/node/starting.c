/*-------------------------------------------------------------------------
 *
 * starting.c
 *		See starting.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "node/timeouts.h"

#include "compat.h"
#include "node/databases/databases.h"
#include "node/formation.h"
#include "node/shared_state.h"
#include "node/writer/writer.h"

#define ADMIT_PATIENCE_US	(2 * USECS_PER_SEC)
#define POLL_MS				5

static bool replay_is_over = false; /* which is final */
static bool has_seen_replay = false;
static LocalTransactionId replay_ended_in = InvalidLocalTransactionId;

void
node_log_opened(uint64 last_index)
{
	pg_atomic_write_u64(&node_shared->replay.last_index, last_index);
	pg_atomic_write_u64(&node_shared->replay.opened_us, (uint64) node_monotonic_us());
	pg_write_barrier();
}

/*
 * The log learns of a commit only with its next write, so its last entries may
 * have been acknowledged although it does not say so. A leader settles that.
 * Without one the tables must stay readable, so we soon make do with what the
 * log knows.
 */
static uint64
replay_end(void)
{
	uint64		end = Min(pg_atomic_read_u64(&node_shared->replay.last_index), pg_atomic_read_u64(&node_shared->raft_last));
	int64		open_us = node_monotonic_us() - (int64) pg_atomic_read_u64(&node_shared->replay.opened_us);

	if (open_us > DOUBT_TIMEOUTS * (int64) quorum_election_timeout_ms * 1000)
		return Min(end, node_known_commit_index());
	return end;
}

static bool
tables_lack_commits(void)
{
	MemberState obstacle = member_obstacle(NEED_REPLAY);

	pg_read_barrier();

	/* A member that says that it cannot apply the log serves what it has. */
	return obstacle == MEMBER_STARTING || (obstacle == MEMBER_NO_STATE && node_applied_index() < replay_end());
}

bool
node_is_replaying(void)
{
	if (likely(replay_is_over) || node_shared == NULL || RecoveryInProgress())
		return false;
	replay_is_over = !tables_lack_commits();
	if (!replay_is_over)
		has_seen_replay = true;
	else if (has_seen_replay)
		replay_ended_in = compat_proc_lxid(MyProc);
	return !replay_is_over;
}

bool
node_xact_may_precede_replay(void)
{
	return node_is_replaying() || (LocalTransactionIdIsValid(replay_ended_in) && replay_ended_in == compat_proc_lxid(MyProc));
}

uint64
node_replayed_index(void)
{
	return Min(node_applied_index(), pg_atomic_read_u64(&node_shared->replay.last_index));
}

void
node_await_applied_state(void)
{
	while (node_is_replaying() && member_is(MEMBER_APPLY_STARTING))
		node_pause(POLL_MS);
}

bool
node_await_replay(int64 deadline_us)
{
	while (node_is_replaying())
	{
		int64		now_us = node_monotonic_us();

		if (deadline_us != 0 && now_us >= deadline_us)
			return false;
		if (member_is(MEMBER_STARTING))
			node_pause(POLL_MS);
		else
			(void) node_wait_applied(replay_end(), now_us + POLL_MS * INT64CONST(1000));
	}
	return true;
}

/*
 * A reader may not have applied CREATE DATABASE yet, and a witness never does. A new server lacks the
 * databases, and its table sync keeps them closed. PostgreSQL's own error would end the client's
 * search. With 57P03, libpq goes on to the next host, and the writer has the last word.
 */
static void
pass_on_if_missing(const char *database)
{
	const char *obstacle;

	if (!database_name_is_expected(database) || strcmp(database, quorum_database) == 0 || writer_is_here())
		return;
	if ((obstacle = database_obstacle_at_login(database)) != NULL)
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("database \"%s\" %s", database, obstacle),
				 errdetail("This member is not the writer, and may lack a database that the cluster has."),
				 errhint("Connect to the writer.")));
}

/*
 * Reapplying the log also brings back tables and functions, whose names are looked up
 * before a read could wait. It is usually short. A long one must not keep
 * administrators from looking at it.
 */
void
node_admit_client(const char *database)
{
	if (database_name_is_replicated(database))
		(void) node_await_replay(node_monotonic_us() + ADMIT_PATIENCE_US);
	pass_on_if_missing(database);
	if (!database_name_is_replicated(database))
		return;
	formation_await_extension();
	writer_enrol_client();
}
