/*-------------------------------------------------------------------------
 *
 * end.c
 *		What follows a transaction, whichever way it has ended.
 *
 * Each step appears once, for all outcomes. Nothing here may throw.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "databases/database_sessions.h"
#include "ddl/ddl.h"
#include "node/databases/database_news.h"
#include "rows/locks/ddl_lock.h"
#include "ddl/type_oids.h"
#include "feature.h"
#include "lib/user_code.h"
#include "node/apply_conflict.h"
#include "node/flow_control.h"
#include "node/stats.h"
#include "prepared/prepared.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "rows/key_history.h"
#include "rows/large/large_xact.h"
#include "rows/serializable/serializable.h"
#include "rows/session.h"
#include "rows/store/apply.h"
#include "rows/store/apply_handover.h"
#include "rows/tally.h"
#include "rows/uncaptured.h"
#include "rows/writeset_build.h"
#include "xact/xact.h"

/* ---------- what the session keeps ---------- */

/* Has the transaction, or the prepared one that it has finished, committed through the log? */
static bool
has_committed_entry(void)
{
	return xact.state == XACT_COMMITTED && xact.entry.index != 0 && xact.entry.purpose != XACT_FOR_ROLLBACK_PREPARED;
}

/*
 * An id's status only says whether its entry is in the log. Returns one whose
 * status is that of the client's changes; none while those may be prepared.
 */
static RaftXactId
id_of_outcome(void)
{
	const RaftXactId none = {0};
	const bool	is_decided = xact.entry.index != 0;

	switch (xact.entry.purpose)
	{
		case XACT_FOR_COMMIT:
			return xact.entry.id;
		case XACT_FOR_PREPARE:
			return is_decided || xact.entry.is_in_doubt ? none : xact.entry.id;
		case XACT_FOR_COMMIT_PREPARED:
			return is_decided ? xact.entry.id : none;
		case XACT_FOR_ROLLBACK_PREPARED:
			return is_decided ? xact.id : none; /* no entry has this one */
	}
	pg_unreachable();
}

static void
update_session(void)
{
	if (xact.entry.id.counter != 0 && xact.original_id.counter == 0)
		xact_session.last_id = id_of_outcome();
	if (has_committed_entry())
		xact_session.last_timestamp = xact.entry.timestamp;
}

void
xact_discard_session(void)
{
	memset(&xact_session, 0, sizeof(xact_session));
}

/* ---------- the outcome ---------- */

static void
forget_transaction(void)
{
	writeset_reset();
	key_history_release();
	serializable_forget();
	large_xact_forget();
	stream_forget();
	uncaptured_forget();
	ddlguard_forget();
	type_oids_transaction_end(xact.state == XACT_ABORTED);
	if (xact.id.counter != 0)
		node_set_open(0, NULL);
	user_code_transaction_end();
}

static pg_noinline void
notify_modules(void)
{
	const bool	is_commit = xact.state == XACT_COMMITTED;
	const bool	is_abort = xact.state == XACT_ABORTED;

	/* The entry that our commit record carries, or 0. The apply worker applies all others. */
	const uint64 index = is_commit && xact.entry.purpose == XACT_FOR_COMMIT ? xact.entry.index : 0;

	/* Must come first: the apply worker may be waiting for our entry. */
	if (is_abort)
	{
		ordercommit_aborted();
		conflict_transaction_aborted();
		lost_protect_next_attempt();
	}

	/* Must precede the wakeup of sessions waiting for these entries. */
	FEATURES_CALL(transaction_end, is_commit);
	database_news_transaction_end(is_commit);

	/* As early as possible: the owner of the next entry is waiting. */
	if (is_commit)
		ordercommit_committed();
	commit_unwatch_errors();
	if (index != 0)
		stats_add(STAT_COMMITS, 1);
	update_session();
	claim_transaction_end(index);
	ddl_lock_transaction_end(!is_abort && xact.entry.index != 0);
	if (is_commit)
		features_committed(xact.entry.index);
	replay_transaction_end(!is_abort);
	forget_transaction();
	conflict_watch_errors();
}

void
xact_end(XactState outcome)
{
	const XactState last = xact.state;

	Assert(outcome >= XACT_COMMITTED);
	xact_enter(outcome);
	if (outcome == XACT_COMMITTED && last <= XACT_LONE_READ)
	{
		Assert(!writeset_has_records() && !writeset_has_keys());
		Assert(xact.id.counter == 0);
		xact_enter(XACT_NEW);
		replay_plain_read_ends();
	}
	else
	{
		xact.entry.is_in_doubt = last == XACT_PROPOSED || last == XACT_IN_DOUBT;
		notify_modules();
	}
}

/* ---------- without its locks ---------- */

/*
 * Warn, once per session and incident, that some members have stopped
 * applying.
 */
static void
warn_of_stopped_peers(void)
{
	xact_session.warned_of_peers = node_peers_stopped();
	if (xact_session.warned_of_peers == 0 || ProcDiePending)
		return;
	ereport(WARNING,
			(errmsg("a member of the cluster does not apply the log any more"),
			 errdetail("%s.", node_describe_stopped_peers()),
			 errhint("The transaction is committed. The check \"apply\" in quorum.health says what to do.")));
}

void
xact_locks_released(void)
{
	const bool	is_abort = xact.state == XACT_ABORTED;
	bool		has_waited;

	ordercommit_publish();		/* before the apply worker finds our slot free */
	handover_unregister();
	databases_locks_released();
	if (xact.prepare.holds_preparer_lock)
		prepare_locks_released();

	/* These may wait, so they must follow the release of the NOTIFY queue's lock (rows/notify.c). */
	features_locks_released(!is_abort);
	if (has_committed_entry() && node_peers_stopped() != xact_session.warned_of_peers)
		warn_of_stopped_peers();
	if (xact.loss.index != 0)
		lost_await_winner();
	has_waited = !is_abort && (flow_control_after_commit() || xact.entry.index != 0);

	/*
	 * A cancel has come too late. PostgreSQL would raise it when it logs the statement's duration,
	 * and the client would take a commit for a failure. A procedure goes on, and must be stopped.
	 */
	if (has_waited && ddl_utility_depth == 0)
		QueryCancelPending = false;
	xact_enter(XACT_NEW);
	memset(&xact, 0, sizeof(xact));
}

/* ---------- subtransactions ---------- */

void
xact_subcommit(void)
{
	int			level = GetCurrentTransactionNestLevel();

	writeset_subcommit(level);
	mixed_subtransaction_end(level, true);
	tally_subcommit(level);
	notify_subcommit(level);
	FEATURES_CALL(subtransaction_end, level, true);
}

void
xact_subabort(SubTransactionId subxact)
{
	int			level = GetCurrentTransactionNestLevel();

	/* The error may be the cancel of an apply conflict, which has not become 40001 yet. */
	if (conflict_is_victim())
		xact_lose();
	replay_note_caught_error();
	writeset_subabort(level);
	mixed_subtransaction_end(level, false);
	tally_subabort(level);
	notify_subabort(level);
	truncate_subabort(level);
	serializable_subabort(subxact);
	ddlguard_forget();
	FEATURES_CALL(subtransaction_end, level, false);
}
