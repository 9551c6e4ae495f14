/*-------------------------------------------------------------------------
 *
 * write.c
 *		quorum.write_consistency: what is guaranteed when COMMIT returns.
 *
 *	quorum			durable on a majority (the log)
 *	applied_quorum	and visible on a majority of the voting members
 *	applied_all		and visible on all of them
 *
 * The wait comes after the commit and after all locks were released, so that
 * it holds up no other session. The only callback at that point is the
 * resource release callback. Interrupts are held there and an error would be a
 * PANIC or worse, since the transaction is over: a cancel, a terminate or the
 * end of quorum.applied_timeout end the wait with a WARNING, as with
 * PostgreSQL's own synchronous replication. The commit stands.
 *
 * A statement looks up its names before it can wait for its read level. So in a
 * session above level eventual, a schema change also waits briefly for the
 * members that are up. The next statement then finds it on any of them.
 *
 * Changes of asynchronous tables have to be sent first, and are visible where they
 * are merged. Those tables are there to work while members are away, so we do not
 * wait for a member that cannot be asked, nor for a majority that is not there.
 *
 * The level that counts is that of the COMMIT: it is read at XACT_EVENT_COMMIT,
 * while SET LOCAL still holds. State is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "ddl/ddl.h"
#include "features/reads/read.h"
#include "node/node.h"
#include "node/unsent.h"
#include "rows/session.h"
#include "rows/writeset_build.h"

#define SCHEMA_CHANGE_WAIT_US	INT64CONST(2000000)
#define MERGE_POLL_US			INT64CONST(2000)

typedef enum WriteLevel
{
	WRITE_QUORUM,
	WRITE_APPLIED_QUORUM,
	WRITE_APPLIED_ALL
} WriteLevel;

static int	write_consistency = WRITE_QUORUM;
static int	applied_timeout_ms = 10000;

/* what is to be waited for once the locks are gone; 0 nothing */
static uint64 pending_index = 0;
static HlcWord pending_written = 0;
static bool pending_all;
static int	pending_timeout_ms;
static uint64 pending_schema_index = 0;

static const struct config_enum_entry level_values[] = {
	{"quorum", WRITE_QUORUM, false},
	{"applied_quorum", WRITE_APPLIED_QUORUM, false},
	{"applied_all", WRITE_APPLIED_ALL, false},
	{NULL, 0, false}
};

void
write_define_settings(void)
{
	DefineCustomEnumVariable("quorum.write_consistency",
							 "Sets on which members a transaction has taken effect when COMMIT returns.",
							 "quorum: durable on a majority; applied_quorum, applied_all: also visible to reads on a majority, or on all members.",
							 &write_consistency, WRITE_QUORUM, level_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.applied_timeout",
							"How long COMMIT waits for other members under applied_quorum and applied_all.",
							"The transaction is committed regardless. 0 means no limit.",
							&applied_timeout_ms, 10000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
}

static bool
waits_for_schema_change(void)
{
	return writeset_contents.statements && read_level() != READ_EVENTUAL;
}

void
write_before_proposal(void)
{
	if (write_consistency != WRITE_QUORUM || waits_for_schema_change())
		node_will_wait_elsewhere(commit_xact_id());
}

void
write_level_committed(uint64 index)
{
	if (waits_for_schema_change())
		pending_schema_index = index;
	if (write_consistency == WRITE_QUORUM)
		return;
	pending_index = index;
	pending_all = write_consistency == WRITE_APPLIED_ALL;
	pending_timeout_ms = applied_timeout_ms;
}

void
write_level_written(HlcWord written)
{
	if (write_consistency == WRITE_QUORUM)
		return;
	pending_written = written;
	pending_all = write_consistency == WRITE_APPLIED_ALL;
	pending_timeout_ms = applied_timeout_ms;
}

static NodeApplied
wait_merged_elsewhere(HlcWord written, int64 deadline_us, char *message)
{
	UnsentGoal	goal = {.majority_will_do = !pending_all};
	UnsentResult result = {.awaited = "the other members, since this one has not sent it"};

	for (;;)
	{
		if (goal.merged_index == 0 && !unsent_mark_is_sent((UnsentMark) {node_id(), written}, &goal.merged_index))
		{
			const char *obstacle = member_why_not(NEED_WRITER);

			goal.merged_index = 0;
			unsent_hurry();
			if (obstacle != NULL)
			{
				snprintf(message, NODE_DETAIL_LEN, "It cannot be sent yet, since %s", obstacle);
				return NODE_APPLIED_HALTED;
			}
		}
		else if (unsent_check(&goal, false, &result))
		{
			snprintf(message, NODE_DETAIL_LEN, "It could not be confirmed by %.200s", result.missing);
			return result.missing[0] == '\0' ? NODE_APPLIED : NODE_APPLIED_HALTED;
		}
		strlcpy(message, result.awaited, NODE_DETAIL_LEN);
		if (ProcDiePending || QueryCancelPending)
			return NODE_APPLIED_INTERRUPTED;
		if (deadline_us != 0 && node_monotonic_us() >= deadline_us)
			return NODE_APPLIED_LATE;
		(void) node_sleep_until(node_monotonic_us() + MERGE_POLL_US, QUORUM_WAIT_MEMBERS_APPLY);
	}
}

static void
write_warn(NodeApplied result, const char *message)
{
	const char *whom = pending_all ? "every member" : "a majority of the members";

	switch (result)
	{
		case NODE_APPLIED:
			break;
		case NODE_APPLIED_LATE:
			ereport(WARNING,
					(errmsg("the transaction is committed, but was not applied on %s within quorum.applied_timeout (%d ms)",
							whom, pending_timeout_ms),
					 message[0] ? errdetail("Not applied yet on %s.", message) :
					 errdetail("The Raft worker of this server did not answer in time.")));
			break;
		case NODE_APPLIED_INTERRUPTED:
			if (ProcDiePending)
			{
				/*
				 * The client will not see this; the connection is about to
				 * close.
				 */
				ereport(WARNING,
						(errcode(ERRCODE_ADMIN_SHUTDOWN),
						 errmsg("canceling the wait for other members and terminating connection due to administrator command"),
						 errdetail("The transaction is committed, but may not be applied on %s yet.", whom)));
				whereToSendOutput = DestNone;
			}
			else
			{
				if (ddl_utility_depth == 0) /* a procedure must be stopped */
					QueryCancelPending = false;
				ereport(WARNING,
						(errmsg("canceling the wait for other members due to user request"),
						 errdetail("The transaction is committed, but may not be applied on %s yet.", whom)));
			}
			break;
		case NODE_APPLIED_HALTED:
			ereport(WARNING,
					(errmsg("the transaction is committed, but whether it is applied on %s is not known", whom),
					 errdetail("%s.", message)));
			break;
	}
}

void
write_locks_released(bool is_commit)
{
	uint64		index = pending_index;
	HlcWord		written = pending_written;
	char		message[NODE_DETAIL_LEN];
	int64		deadline_us;
	NodeApplied result;

	if (pending_schema_index != 0 && is_commit)
		(void) node_wait_applied_elsewhere(pending_schema_index, NODE_VOTERS_CONNECTED,
										   node_monotonic_us() + SCHEMA_CHANGE_WAIT_US, message);
	pending_schema_index = 0;
	pending_index = pending_written = 0;
	if ((index == 0 && written == 0) || !is_commit)
		return;
	deadline_us = pending_timeout_ms == 0 ? 0 : node_monotonic_us() + (int64) pending_timeout_ms * 1000;
	result = index == 0 ? NODE_APPLIED :
		node_wait_applied_elsewhere(index, pending_all ? NODE_VOTERS_ALL : NODE_VOTERS_MAJORITY, deadline_us, message);
	if (result == NODE_APPLIED && written != 0)
		result = wait_merged_elsewhere(written, deadline_us, message);
	write_warn(result, message);
}
