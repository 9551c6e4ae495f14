/*-------------------------------------------------------------------------
 *
 * register_check.c
 *		Checking the registers after a start.
 *
 * An acceptor whose disk was set back has forgotten values. Registers leave no
 * trace in the log, so nothing tells that from a restart. Therefore a member is
 * "unchecked" after every start, until quorum._register_check() has had an answer
 * from all voters. It takes part meanwhile, but proposers rely on it only after
 * they have heard every acceptor that they reach (register.c).
 *
 * The flag is in shared memory, and in the member's reports. The scheduler or
 * its worker clears it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"

#include "feature.h"
#include "features/register/register.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/chore.h"
#include "node/node.h"

#define RETRY_MIN_MS	1000
#define RETRY_MAX_MS	60000

PG_FUNCTION_INFO_V1(quorum_registers_unchecked);
extern PGDLLEXPORT void register_check_main(Datum arg);

static pg_atomic_uint32 *is_unchecked;

bool
register_is_unchecked(const NodeStatus *status, int64 member)
{
	const NodeMemberStatus *found = status_find_member(status, member);

	return found != NULL && found->report.registers_unchecked != 0;
}

Datum
quorum_registers_unchecked(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_BOOL(register_is_unchecked(node_status(), PG_GETARG_INT64(0)));
}

void
register_check_again(void)
{
	pg_atomic_write_u32(is_unchecked, 1);
}

void
register_check_wait(int64 deadline_us)
{
	while (pg_atomic_read_u32(is_unchecked) != 0 && node_monotonic_us() < deadline_us &&
		   internal_sql_value("SELECT 1 FROM quorum.members WHERE NOT reachable") == NULL)
		node_pause(50L);
}

static void
check_registers(void)
{
	WAIT_POINT("register-check");
	if (jobworker_execute("SET LOCAL synchronous_commit = local; "
						  "SELECT WHERE quorum._register_check() = (SELECT count(*) FROM quorum.members WHERE is_voter)"))
		pg_atomic_write_u32(is_unchecked, 0);
}

void
register_check_main(Datum arg)
{
	jobworker_begin();
	check_registers();
	proc_exit(0);
}

/* How many members we can ask; 0 until we have caught up, and so know whether there are registers. */
static int
count_askable(uint64 *goal)
{
	const NodeStatus *status;
	uint64		highest = node_known_commit_index();
	int			count = 0;

	if (!member_may(NEED_SHARED_JOB))
		return 0;
	status = node_status();
	foreach_member(m, status)
		if (m->reachable && m->sql.port != 0)
		{
			count++;
			highest = Max(highest, m->applied_index);
		}
	if (*goal == 0 && count >= Min(status->nmembers, 2))
		*goal = highest;
	return *goal != 0 && node_applied_index() >= *goal ? count : 0;
}

/* The scheduler's attempts at a check. */
typedef struct CheckAttempts
{
	uint64		goal;			/* for count_askable() */
	int			askable;		/* in this round */
	int			asked;			/* by the last attempt */
	int64		pause_ms;		/* after that attempt */
	BackgroundWorkerHandle *worker;
} CheckAttempts;

static CheckAttempts attempts;

static bool
plan_check(ChoreRun *run)
{
	run->is_busy = pg_atomic_read_u32(is_unchecked) != 0;
	if (!run->is_busy)
		attempts.goal = attempts.asked = 0;
	if (!run->is_busy || jobworker_is_running(&attempts.worker))
		return false;

	/* Try at once when the number of members that can be asked has changed, else after a pause. */
	attempts.askable = count_askable(&attempts.goal);
	run->period_ms = attempts.askable == attempts.asked ? attempts.pause_ms : 0;
	return attempts.askable > 0;
}

static void
start_check(ChoreRun *run)
{
	if (chore_sql(run, "SELECT count(*) FROM quorum.register_config") == 0)
	{
		pg_atomic_write_u32(is_unchecked, 0);
		return;
	}
	attempts.pause_ms = attempts.askable == attempts.asked ?
		Min(2 * attempts.pause_ms, RETRY_MAX_MS) : RETRY_MIN_MS;
	attempts.asked = attempts.askable;

	/* Without a free worker slot, do the check here, although that holds up the scheduler. */
	if (!jobworker_ensure(&attempts.worker, "pg_quorum register check", "register_check_main"))
		check_registers();
}

static void
tend_registers(ChoreRun *run)
{
	while (chore_sql(run, "SELECT quorum._register_reconfigure()::int") != 0)
		CHECK_FOR_INTERRUPTS();

	/* Registers that DROP OWNED has dropped are read as deleted, and so written back. */
	(void) chore_sql(run, "SELECT quorum._register_operate("
					 "name, NULL, NULL, NULL, false, owner, 'rewrite') "
					 "FROM quorum.register JOIN quorum.status USING (node_id) WHERE version > 0 "
					 "AND owner IN (SELECT tag FROM quorum._retired_tag t WHERE t.role IS NULL); "
					 "SELECT quorum._register_purge()");
}

/* A server that has yet to join gets a new id, under which it has accepted nothing. */
static void
shmem_init(void)
{
	if (shared_part(&is_unchecked, "pg_quorum registers", sizeof(pg_atomic_uint32)))
		pg_atomic_init_u32(is_unchecked, access(node_log_dir(), F_OK) == 0);
	register_turn_shmem_init();
}

static void
fill_report(NodeReport *report)
{
	report->registers_unchecked = pg_atomic_read_u32(is_unchecked);
}

/* The acceptor's rows are kept by node id, and the next cluster of this server may give it the same one. */
static void
table_event(TableEvent event, Oid relid)
{
	static const char *const tables[] = {"register", "register_floor"};

	for (int i = 0; event == TABLES_RELEASED && i < lengthof(tables); i++)
	{
		Oid			table = relid_by_name("quorum", tables[i]);

		if (OidIsValid(table))
			(void) internal_sql_delete_rows(table, ExclusiveLock);
	}
}

static const Chore chores[] = {
	{
		.name = "check the registers",
		.worker = CHORE_IN_SCHEDULER,
		.retry_ms = RETRY_MIN_MS,
		.plan = plan_check,
		.run = start_check,
	},
	{
		.name = "look after the registers",
		.worker = CHORE_IN_HOUSEKEEPER,
		.if_sql = "SELECT FROM quorum.register_config LIMIT 1",
		.run = tend_registers,
	},
	{0}
};

const Feature register_feature = {
	.shmem_init = shmem_init,
	.table_event = table_event,
	.fill_report = fill_report,
	.follow_voters = registers_follow_voters,
	.chores = chores,
};
