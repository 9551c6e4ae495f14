/*-------------------------------------------------------------------------
 *
 * read_level.c
 *		Read levels: settings, and what each of them waits for.
 *
 *	strong				the read index (node/readindex.h), to be applied here
 *	causal, read_your_writes	the session's token (token.h) to be
 *	applied here bounded_staleness	a read index that was requested no longer ago than
 *						quorum.max_staleness, by this server's monotonic clock from
 *						the time of the request; so neither clocks nor delayed
 *						messages can make data look younger than they are
 *	eventual			nothing
 *	auto				strong or eventual, as read_default.c decides
 *
 * The wait is an ordinary one: it can be cancelled, and ends when the apply
 * worker needs a lock that the session holds.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/guc.h"

#include "compat.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "features/reads/read.h"
#include "features/reads/token.h"
#include "node/apply_conflict.h"
#include "node/starting.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/tables.h"

#define KNOWN_COMMITS_US INT64CONST(100000)

/* A wait in advance gives the majority so long to answer, and looks so often at the member. */
#define ADVANCE_ANSWER_US	USECS_PER_SEC
#define ADVANCE_POLL_US		INT64CONST(50000)

/* The setting's value when no level was chosen. */
#define READ_AUTO	(READ_STRONG + 1)

#define EVENTUAL_HINT \
	"To read what this server has, SET quorum.read_consistency = 'eventual'."

static int	read_consistency = READ_AUTO;
int			quorum_max_staleness_ms = 1000;

/* The start of the client's latest message for which a level above eventual was reached. */
static TimestampTz waited_for = 0;

/* The latest wait of a lazy level, and the transaction and message for which it was. */
static struct
{
	LocalTransactionId lxid;
	TimestampTz message;
	uint64		index;
	int64		as_of_us;
	bool		is_unused;		/* it was in advance of the query that comes now */
}			lazy_wait;

static const struct config_enum_entry levels[] = {
	{"eventual", READ_EVENTUAL, false},
	{"bounded_staleness", READ_BOUNDED, false},
	{"read_your_writes", READ_YOUR_WRITES, false},
	{"causal", READ_CAUSAL, false},
	{"strong", READ_STRONG, false},
	{"auto", READ_AUTO, false},
	{NULL, 0, false}
};

bool
read_level_is_lazy(void)
{
	return read_consistency == READ_AUTO && read_default_is_strong();
}

ReadLevel
read_level_of_local(void)
{
	return read_consistency == READ_AUTO ? READ_EVENTUAL : (ReadLevel) read_consistency;
}

ReadLevel
read_level(void)
{
	return read_level_is_lazy() ? READ_STRONG : read_level_of_local();
}

static const char *
show_level(void)
{
	return read_level_name(read_level());
}

void
read_define_settings(void)
{
	DefineCustomEnumVariable("quorum.read_consistency",
							 "Sets how up to date the data read by a statement must be.",
							 "auto: strong for synchronous tables where several members write, "
							 "otherwise eventual. SHOW gives the level that is in force.",
							 &read_consistency, READ_AUTO, levels,
							 PGC_USERSET, 0, NULL, NULL, show_level);
	DefineCustomIntVariable("quorum.max_staleness",
							"Maximum age of data under bounded_staleness.",
							NULL, &quorum_max_staleness_ms, 1000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	token_define_settings();
}

const char *
read_level_name(ReadLevel level)
{
	return levels[level].name;
}

bool
read_level_applies(void)
{
	return node_is_loaded() && !IsParallelWorker() && IsTransactionState() &&
		(MyBackendType == B_BACKEND || MyBackendType == B_BG_WORKER) &&
		!replication_is_applying() && !creating_extension &&
		session_in_replicated_database() && OidIsValid(tables_catalog_oid());
}

/* ---------- errors ---------- */

void
read_report_late(ReadLevel level, const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("read consistency \"%s\" could not be reached within quorum.read_timeout (%d ms)",
					read_level_name(level), quorum_read_timeout_ms),
			 errdetail_internal("%s", detail),
			 errhint("Retry when quorum.status shows has_quorum. " EVENTUAL_HINT)));
}

/* The error names the choice to a session that has chosen no level. */
static void
require_progress(void)
{
	const MemberState obstacle = node_obstacle(NEED_PROGRESS);

	if (obstacle != MEMBER_NO_STATE)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("read consistency \"strong\" cannot be reached, since %s",
						member_permits[obstacle].message != NULL ?
						member_permits[obstacle].message : member_permits[obstacle].summary),
				 errdetail("Other members may have changed the replicated tables."),
				 errhint("Use another member, or see quorum.status. " EVENTUAL_HINT)));
}

/* ---------- waiting ---------- */

static void
await_applied(int64 deadline_us, const ReadReached *reached)
{
	if (!node_wait_applied(reached->index, deadline_us))
		read_report_late(reached->level,
						 psprintf("The tables of this server are at entry " UINT64_FORMAT
								  " of the log, entry " UINT64_FORMAT " is required.",
								  node_applied_index(), reached->index));
}

static void
await_read_index(int64 deadline_us, ReadReached *reached)
{
	if (!node_read_index(deadline_us, &reached->index))
		read_report_late(reached->level,
						 "No leader confirmed its leadership with a majority in time.");
	await_applied(deadline_us, reached);
}

/*
 * Behind a pooler or load balancer, a client's write on another connection
 * leaves no token here. But this member usually already knows that it is
 * committed, so we also wait briefly for known commits, which needs no
 * message.
 */
static void
reach_known_commits(int64 deadline_us)
{
	int64		until_us = node_monotonic_us() + KNOWN_COMMITS_US;

	(void) node_wait_applied(node_known_commit_index(), deadline_us == 0 ? until_us : Min(until_us, deadline_us));
}

static void
reach_token(int64 deadline_us, ReadReached *reached)
{
	if (reached->level == READ_YOUR_WRITES)
		reach_known_commits(deadline_us);
	reached->index = token_required(deadline_us);
	await_applied(deadline_us, reached);
}

/*
 * Applied here, and requested no longer ago than that? The newest answer may not
 * be applied yet, so the last one that was is remembered.
 */
static bool
is_fresh(int64 max_age_us, ReadReached *reached)
{
	static int64 applied_as_of_us = 0;
	static uint64 applied_index = 0;
	int64		as_of_us;
	uint64		index;

	if (node_freshness(&as_of_us, &index) && as_of_us > applied_as_of_us &&
		node_applied_index() >= index)
	{
		applied_as_of_us = as_of_us;
		applied_index = index;
	}
	if (applied_as_of_us != 0 && node_monotonic_us() - applied_as_of_us <= max_age_us)
	{
		reached->as_of_us = applied_as_of_us;
		reached->index = applied_index;
		return true;
	}
	as_of_us = node_monotonic_us();
	if (node_freshness_is_now(&index) && node_applied_index() >= index)
	{
		reached->as_of_us = as_of_us;
		reached->index = index;
		return true;
	}
	return false;
}

static void
reach_bounded(int64 deadline_us, ReadReached *reached)
{
	int64		max_age_us = (int64) quorum_max_staleness_ms * 1000;

	node_want_freshness(max_age_us, reached->begun_us);
	if (is_fresh(max_age_us, reached))
		return;

	/*
	 * Request a read index and wait for it, retrying if it has become too
	 * old. A staleness of zero accepts the first answer, which is newer than
	 * the statement.
	 */
	for (;;)
	{
		int64		request_us = node_monotonic_us();

		await_read_index(deadline_us, reached);
		reached->as_of_us = request_us;
		if (request_us >= reached->begun_us && max_age_us == 0)
			return;
		if (node_monotonic_us() - request_us <= max_age_us || is_fresh(max_age_us, reached))
			return;
		if (deadline_us != 0 && node_monotonic_us() >= deadline_us)
			read_report_late(reached->level, "The data available in time was older than quorum.max_staleness.");
	}
}

/*
 * The session may need no replicated table at all. So it does not wait for a majority that is away,
 * nor twice for the same lag.
 */
static bool
wait_in_advance(int64 deadline_us, ReadReached *reached)
{
	static uint64 vain_index = 0;
	const int64 end_us = deadline_us != 0 ? deadline_us : PG_INT64_MAX;

	if (!member_may(NEED_READ_TRAFFIC) || node_is_replaying() || node_applied_index() < vain_index)
		return false;
	if (!node_read_index(Min(reached->begun_us + ADVANCE_ANSWER_US, end_us), &reached->index))
		return false;
	while (!node_wait_applied(reached->index, node_monotonic_us() + ADVANCE_POLL_US))
	{
		if (!member_may(NEED_READ_TRAFFIC) || node_monotonic_us() >= end_us)
		{
			vain_index = reached->index;
			return false;
		}
	}
	return true;
}

static void
wait_for_level(int64 deadline_us, ReadReached *reached)
{
	if (!node_await_replay(deadline_us))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this member has not replayed its log within quorum.read_timeout (%d ms)", quorum_read_timeout_ms),
				 errdetail("Its tables lack transactions that were committed before the server's start."),
				 errhint("Retry, or use another member; quorum.status shows the progress.")));
	switch (reached->level)
	{
		case READ_STRONG:
			/* A member of the last release that restarts does not wait out what it has promised. */
			if (writer_is_here() && cluster_version_at_least(PGQ_V1_4))
				node_want_lease(reached->begun_us);
			await_read_index(deadline_us, reached);
			break;
		case READ_CAUSAL:
		case READ_YOUR_WRITES:
			reach_token(deadline_us, reached);
			break;
		case READ_BOUNDED:
			reach_bounded(deadline_us, reached);
			break;
		case READ_EVENTUAL:
			reached->index = node_xact_may_precede_replay() ? node_replayed_index() : 0;
			break;
	}
}

/* Only a wait in advance returns false. */
static bool
wait_or_lose(bool is_advance, ReadReached *reached)
{
	volatile int64 deadline_us = quorum_read_timeout_ms > 0 ?
		reached->begun_us + (int64) quorum_read_timeout_ms * 1000 : 0;
	volatile bool is_reached = true;

	/*
	 * A cancel that the Raft worker sent must be reported as an apply
	 * conflict. (An executor hook does that, but no statement is running
	 * yet.)
	 */
	PG_TRY();
	{
		if (is_advance)
			is_reached = wait_in_advance(deadline_us, reached);
		else
			wait_for_level(deadline_us, reached);
	}
	PG_CATCH();
	{
		if (geterrcode() == ERRCODE_QUERY_CANCELED && conflict_cancelled_us())
		{
			FlushErrorState();
			conflict_raise_if_victim();
		}
		PG_RE_THROW();
	}
	PG_END_TRY();
	reached->waited_us = node_monotonic_us() - reached->begun_us;
	return is_reached;
}

static bool
reach_lazily(bool is_advance, ReadReached *reached)
{
	if (lazy_wait.lxid != compat_proc_lxid(MyProc) ||
		lazy_wait.message != GetCurrentStatementStartTimestamp() ||
		!(read_default_shares_wait() || (lazy_wait.is_unused && !is_advance)))
	{
		if (!is_advance)
			require_progress();
		if (!wait_or_lose(is_advance, reached))
			return false;
		lazy_wait.lxid = compat_proc_lxid(MyProc);
		lazy_wait.message = GetCurrentStatementStartTimestamp();
		lazy_wait.index = reached->index;
		lazy_wait.as_of_us = reached->begun_us;
	}
	lazy_wait.is_unused = is_advance;
	reached->index = lazy_wait.index;
	reached->as_of_us = lazy_wait.as_of_us;
	return true;
}

static bool
reach(ReadLevel level, bool is_advance, ReadReached *reached)
{
	const bool	is_lazy = level == READ_STRONG && read_level_is_lazy();

	Assert(is_lazy || !is_advance);
	if (level != READ_EVENTUAL && !is_lazy)
		node_require(NEED_MEMBERSHIP);
	memset(reached, 0, sizeof(*reached));
	reached->level = level;
	reached->begun_us = node_monotonic_us();
	if (level == READ_STRONG)
		reached->as_of_us = reached->begun_us;
	if (is_lazy ? !reach_lazily(is_advance, reached) : !wait_or_lose(false, reached))
		return false;
	reached->strong = level == READ_STRONG;
	if (level != READ_EVENTUAL)
		waited_for = GetCurrentStatementStartTimestamp();
	return true;
}

void
read_reach(ReadLevel level, ReadReached *reached)
{
	(void) reach(level, false, reached);
}

bool
read_try_strong(ReadReached *reached)
{
	return reach(READ_STRONG, true, reached);
}

bool
read_statement_has_waited(void)
{
	return waited_for != 0 && waited_for == GetCurrentStatementStartTimestamp();
}

bool
read_still_good(ReadLevel level, const ReadReached *reached, Snapshot snapshot)
{
	uint64		index;

	switch (level)
	{
		case READ_STRONG:
			return reached->strong;
		case READ_BOUNDED:
			return reached->as_of_us != 0 &&
				node_monotonic_us() - reached->as_of_us <= (int64) quorum_max_staleness_ms * 1000;
		case READ_CAUSAL:
		case READ_YOUR_WRITES:
			index = token_required(1);
			return index <= reached->index || read_snapshot_holds(snapshot, index);
		case READ_EVENTUAL:
			break;
	}
	return true;
}

void
read_report_too_old(ReadLevel level, uint64 index)
{
	/* A replay helps only if it will wait before it takes its snapshot. */
	const bool	can_replay = IsolationUsesXactSnapshot() || read_level_is_lazy();

	if (can_replay && !IsolationUsesXactSnapshot())
		read_default_note_early_snapshot();
	ereport(ERROR,
			(can_replay ? conflict_errcode() : errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the snapshot is older than read consistency \"%s\" requires",
					read_level_name(level)),
			 errdetail("It was taken before entry " UINT64_FORMAT " of the log was applied here, and has to be kept.",
					   index),
			 IsolationUsesXactSnapshot() ?
			 errhint("The transaction might succeed if retried. Set quorum.read_consistency before BEGIN, or before the transaction's first query.") :
			 errhint("The statement might succeed if retried. A stable function uses the snapshot of the query that calls it: set quorum.read_consistency for that one.")));
}
