/*-------------------------------------------------------------------------
 *
 * commit.c
 *		The steps of COMMIT and PREPARE TRANSACTION, in their order.
 *
 * We propose at XACT_EVENT_PRE_COMMIT, after deferred constraints and
 * triggers, while an error still aborts cleanly. PostgreSQL runs two more
 * steps afterwards that can fail: ON COMMIT actions of temporary tables and
 * the serializability check. A decided entry cannot be taken back, so we run
 * both before proposing; they are idempotent.
 *
 * Once the entry is decided, the session waits for its place in commit order
 * and commits with the entry's index in its commit record (ordered_commit.c).
 * If it fails after the decision, the apply worker applies the entry, just as
 * on other members.
 *
 * A transaction whose changes are all in tables that the log does not carry can
 * have an entry too, for the keys of its locks or for its notifications. That
 * entry decides nothing: the local commit does, so the outcome is never in doubt.
 *
 * Parallel workers change nothing and the apply worker captures nothing. Every
 * other process that changes replicated tables proposes, including other
 * extensions' background workers.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "storage/predicate.h"

#include "apply/apply_worker.h"
#include "ddl/ddl.h"
#include "entry/recheck.h"
#include "feature.h"
#include "lib/bytes.h"
#include "xact_state/plain_read.h"
#include "lib/wait_point.h"
#include "compare/result_check.h"
#include "node/apply_conflict.h"
#include "node/log_room.h"
#include "node/stats.h"
#include "node/writer/writer.h"
#include "prepared/inherited.h"
#include "prepared/prepared.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "rows/delivery.h"
#include "rows/key_history.h"
#include "rows/large/large_object.h"
#include "rows/large/large_xact.h"
#include "rows/cover.h"
#include "rows/schema_log.h"
#include "rows/serializable/serializable.h"
#include "rows/session.h"
#include "rows/store/apply.h"
#include "rows/store/position.h"
#include "rows/uncaptured.h"
#include "rows/writeset_build.h"
#include "rows/writeset_put.h"
#include "xact/xact.h"

#define MAX_RECHECKS	10

/* The bounds of a wait for an entry that the transaction can do without. */
#define OPTIONAL_WAIT_MIN_MS	100
#define OPTIONAL_WAIT_MAX_MS	2000

/* ---------- up to the verdict ---------- */

/* An exception block or a savepoint has caught the conflict's error, and with it may have dropped a change. */
static void
refuse_if_lost(void)
{
	if (likely(xact.state != XACT_LOST))
		return;
	if (conflict_is_victim())
		conflict_raise_if_victim();
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("transaction conflicts with one that was ordered before it in the cluster"),
			 errdetail("The conflict was reported earlier, and that error was caught."),
			 errhint("%s", CONFLICT_HINT)));
}

/*
 * Add what has left no record or key so far, except for notifications. True: a feature needs an
 * entry even without records.
 */
static bool
complete_write_set(void)
{
	bool		needs_entry;

	large_object_before_commit();
	uncaptured_collect();		/* before tables are added or sent whole */
	ddlrows_before_commit();
	newtables_before_commit();
	unreplicated_check_id();	/* before two-phase commit asks for the id itself */
	unreplicated_safe_until_us = 0;
	needs_entry = features_before_commit(); /* after new tables were added */
	trigger_switches_before_commit();	/* after all that may add a statement */
	needs_entry |= position_before_commit();
	if (writeset_has_records())
	{
		result_check_before_commit();
		ddlkeys_add_locked_tables(mixed_has_ordinary_change());
		cover_before_commit(xact.prepare.gid != NULL);
		keys_before_commit();	/* last of what waits for long */
		keys_require_valid_indexes();
	}
	if (delivery_has(FACT_OBJECT_NAME))
		keys_add_names(false);
	return needs_entry;
}

/*
 * Returns an index at which this member could still write. An appointment is
 * published before it counts as applied, hence this order.
 */
static uint64
index_as_writer(void)
{
	uint64		index = node_applied_index();

	pg_read_barrier();
	writer_require();
	return index;
}

/* With this key, the leader refuses a member that has lost the right to write. */
static void
add_writer_key(void)
{
	uint64		index = index_as_writer();

	if (xact.writer_since != 0)
		writeset_add_key(WRITER_KEY, false, index, 0);
	else if (writer_binds_process())
		writeset_add_key(keys_of_member(WRITER_KEY, node_id()), false, index, 0);
}

static WsReader
sealed_records(const NodePart *parts)
{
	WsReader	records = {.data = parts[1].data,.len = parts[1].len,.kind = WS_KIND_TRANSACTION};

	records.nrecords = get_u32((const uint8 *) parts[0].data + 8);
	return records;
}

/* Finish the write set. May throw. */
static int
seal_write_set(NodePart *parts)
{
	int			nparts = writeset_seal(parts);

	if (writeset_contents.statements)
		schema_log_note(sealed_records(parts), node_id());
	if (log_room_is_short())
	{
		WsReader	records = sealed_records(parts);

		log_room_require(space_effect_of(&records), parts[0].len + parts[1].len);
	}
	return nparts;
}

/* Refused only because the leader has forgotten the entries since a snapshot index? */
static bool
is_too_old(const NodeAnswer *answer)
{
	return answer->verdict == NODE_REFUSED && answer->conflict_key == 0 && answer->conflict_index != 0;
}

/* Can it be proposed again, with later snapshot indexes? Otherwise *answer is final. */
static bool
refusal_is_lifted(const NodePart *head, NodeAnswer *answer, int *nrechecks, int *ncovered)
{
	uint8	   *keys = unconstify(void *, head->data);

	if (answer->verdict != NODE_REFUSED)
		return false;
	if (recertify(keys, head->len, answer, ncovered))
		return true;

	/* More than once only if this member lags by all that the leader remembers. */
	if (is_too_old(answer) && (*nrechecks)++ < MAX_RECHECKS && key_history_recheck(keys, head->len, answer->conflict_index, answer))
		return true;

	/* An appointment that came too late has no effect. Any other ends in an error that says so. */
	if (answer->verdict == NODE_REFUSED && answer->conflict_key == WRITER_KEY &&
		node_wait_applied(answer->conflict_index, quorum_commit_timeout_ms == 0 ? 0 : node_monotonic_us() + quorum_commit_timeout_ms * INT64CONST(1000)))
	{
		recheck_advance_some(keys, index_as_writer(), &answer->conflict_key, 1);
		return true;
	}
	return answer->verdict == NODE_REFUSED && serializable_recheck(keys, answer);
}

/*
 * We hold off query cancel: only the mailbox can tell whether reporting one
 * would be truthful. The hold ends at an error, or when the local commit is ready.
 */
static void
await_verdict(XactPurpose purpose, const NodePart *parts, int nparts, NodeAnswer *answer)
{
	int64		begun = node_monotonic_us();
	Size		bytes = 0;
	int			nrechecks = 0;
	int			ncovered = 0;

	for (int i = 0; i < nparts; i++)
		bytes += parts[i].len;

	/* That may wait for another session, and we may lose meanwhile. So check afterwards. */
	recertify_before_proposal();
	refuse_if_lost();
	xact_enter(XACT_SEALED);
	HOLD_CANCEL_INTERRUPTS();
	do
		commit_propose(purpose, commit_xact_id(), parts, nparts, answer);
	while (refusal_is_lifted(&parts[0], answer, &nrechecks, &ncovered) && xact.state == XACT_SEALED);
	WAIT_POINT("verdict");
	recertify_after_verdict(ncovered);
	stats_add(STAT_PROPOSED_BYTES, bytes);
	stats_add(STAT_VERDICT_WAIT_US, node_monotonic_us() - begun);
}

/*
 * Propose the transaction to the cluster and wait for the verdict. Once the
 * proposal is posted, it may get into the log regardless of what happens to this
 * backend.
 */
static void
propose_write_set(bool prepares, NodeAnswer *answer)
{
	NodePart	parts[WRITESET_PARTS + 1];
	int			nparts;

	PreCommit_on_commit_actions();
	PreCommit_CheckForSerializationFailure();
	inherited_recheck_reads();
	if (conflict_is_victim())
	{
		stats_add(STAT_ABORTED_BY_APPLY, 1);
		conflict_raise_if_victim();
	}
	node_require(NEED_WRITE);
	if (xact.needs_writer)
		add_writer_key();
	if (my_database_number() != HOME_DATABASE)
		writeset_add_key(ws_database_key(my_database_number()), false, node_snapshot_index(), 0);
	FEATURES_CALL(before_seal);
	serializable_before_seal();
	(void) cover_applies();		/* for the header */
	nparts = seal_write_set(parts);
	ahead_before_proposal(parts, nparts);
	claim_before_proposal(parts);
	if (prepares)
		nparts = prepare_seal(parts);
	FEATURES_CALL(before_proposal);
	notify_await_outbox();
	await_verdict(prepares ? XACT_FOR_PREPARE : XACT_FOR_COMMIT, parts, nparts, answer);
	FEATURES_CALL(decided, answer);
}

/* ---------- COMMIT ---------- */

/*
 * Report that we cannot commit our decided entry. Interrupts are held because
 * errfinish() checks them after a non-error message, and the cancel sent with
 * an apply conflict would replace our error. The error ends the hold.
 */
static void
report_place_lost(uint64 index)
{
	HOLD_INTERRUPTS();
	if (!ProcDiePending)
		QueryCancelPending = false;
	/* Certification should prevent this, except during a table sync. */
	if (conflict_is_victim() && !ProcDiePending && !member_is(MEMBER_SYNCING))
	{
		stats_add(STAT_DEFECTS, 1);
		ereport(LOG,
				(errmsg("session was aborted in favour of an earlier entry although its own entry " UINT64_FORMAT " is decided",
						index),
				 errdetail("The apply worker applies it. Please report this: certification should have refused one of the two.")));
	}
	commit_report_unknown("");
}

/* False: the session has given up. */
static bool
wait_for_commit_order(uint64 index)
{
	int64		begun;
	bool		mine;

	conflict_clear_victim();
	if (node_applied_index() == index - 1)
		return true;
	begun = node_monotonic_us();
	mine = node_commit_order_wait(index, conflict_decided_must_abort);
	stats_add(STAT_ORDER_WAITS, 1);
	stats_add(STAT_ORDER_WAIT_US, node_monotonic_us() - begun);
	return mine;
}

static void
arm_local_commit(void)
{
	int			synchronous = synchronous_commit;

	Assert(xact.state == XACT_DECIDED);
	position_of_own_entry();
	ordercommit_arm(xact.entry.index, (TimestampTz) xact.entry.timestamp.physical_us);
	if (quorum_debug_fail_decided)
		elog(ERROR, "quorum.debug_fail_decided is on");

	/*
	 * Changes to ordinary tables, with a fence or not, exist only in our local WAL.
	 * Later entries wait for us, so we must not wait for a standby here.
	 */
	if (!writeset_has_records() || mixed_has_ordinary_change() || xact.has_local_large_object)
		synchronous_commit = Min(synchronous, SYNCHRONOUS_COMMIT_LOCAL_FLUSH);
}

/* The entry decides the transaction. */
static void
commit_by_log(void)
{
	NodeAnswer	answer;

	propose_write_set(false, &answer);
	commit_report_verdict(&answer);
	if (!wait_for_commit_order(answer.index))
		report_place_lost(answer.index);
	arm_local_commit();
	RESUME_CANCEL_INTERRUPTS();
}

static void
commit_without_entry(void)
{
	if (xact.writer_since != 0 && xact.needs_writer)
	{
		writer_await_lease();	/* for unlogged tables */
		if (writer_is_single())
			writer_require();	/* we may have moved the writer ourselves */
	}
	writeset_close_file();
}

/*
 * The waits for the verdict and for the commit order each get a third of the safe time, so that the
 * transaction can still commit afterwards. If that is too short for any answer, they get it all.
 */
static int
optional_wait_ms(void)
{
	const int64 third_ms = (unreplicated_safe_until_us - node_monotonic_us()) / 3000;
	const int	wait_ms = (int) Min(third_ms, OPTIONAL_WAIT_MAX_MS);

	if (unreplicated_safe_until_us == 0 || third_ms < OPTIONAL_WAIT_MIN_MS)
		return quorum_commit_timeout_ms;
	return quorum_commit_timeout_ms == 0 ? wait_ms : Min(wait_ms, quorum_commit_timeout_ms);
}

/*
 * Proposes an entry that has none of the transaction's changes, and waits for its place in the
 * commit order. False: that has taken too long. The entry may then get into the log or not.
 */
static bool
try_entry(int wait_ms)
{
	const int	commit_timeout_ms = quorum_commit_timeout_ms;
	volatile bool is_next = false;

	quorum_commit_timeout_ms = wait_ms;
	PG_TRY();
	{
		NodeAnswer	answer;

		propose_write_set(false, &answer);

		/* From here on an error is a plain rollback, and the entry's status means nothing. */
		commit_unwatch_errors();
		xact.entry.id = xact_session.last_id = (RaftXactId) {0};
		if (answer.verdict != NODE_UNKNOWN && answer.verdict != NODE_UNAVAILABLE)
			commit_report_verdict(&answer);
		is_next = answer.verdict == NODE_COMMITTED && wait_for_commit_order(answer.index);
	}
	PG_FINALLY();
	{
		quorum_commit_timeout_ms = commit_timeout_ms;
	}
	PG_END_TRY();
	return is_next;
}

/*
 * For a transaction whose changes are all outside the log. If it commits at the place of its entry,
 * no later holder of its locks can miss those changes. Without a verdict it commits all the same,
 * unless a feature needs the entry or a lock may have expired.
 */
static void
commit_beside_entry(bool needs_entry)
{
	Assert(!xact.id_is_given_out);
	if (try_entry(needs_entry ? quorum_commit_timeout_ms : optional_wait_ms()))
	{
		arm_local_commit();
		RESUME_CANCEL_INTERRUPTS();
		return;
	}
	node_commit_order_abandon();
	xact.entry.index = 0;
	xact_enter(XACT_ACTIVE);
	if (conflict_is_victim())
		conflict_raise_if_victim();
	RESUME_CANCEL_INTERRUPTS();
	InterruptPending = true;	/* the wait may have put a cancel aside */
	CHECK_FOR_INTERRUPTS();
	if (needs_entry ||
		(unreplicated_safe_until_us != 0 && node_monotonic_us() >= unreplicated_safe_until_us))
		node_report_no_quorum("", "The transaction's locks could not be checked in time.");
	if (writeset_has_records())
		ereport(WARNING,
				(errmsg("notifications may be delivered on this server alone, or twice"),
				 errdetail("The cluster has not confirmed them in time.")));
	commit_without_entry();
}

void
xact_pre_commit(void)
{
	bool		needs_entry;
	bool		log_decides;

	plain_read_ends();
	replay_pre_commit();
	readonly_pre_commit();
	refuse_if_lost();
	ahead_pre_commit();
	if (replication_is_applying())
		return;
	revalidation_before_commit();
	needs_entry = complete_write_set();
	log_decides = writeset_has_records() || xact.id_is_given_out;

	/* This must add the last records. */
	notify_before_proposal(!log_decides && !needs_entry && unreplicated_safe_until_us == 0);
	large_xact_before_commit();
	if (!log_decides && !needs_entry && !writeset_has_records() &&
		(unreplicated_safe_until_us == 0 || !member_may(NEED_PROMPT_WRITE)))
		commit_without_entry();
	else if (log_decides || !unreplicated_has_change())
		commit_by_log();
	else
		commit_beside_entry(needs_entry);
}

/* ---------- PREPARE TRANSACTION ---------- */

static void
refuse_prepare_with_id(void)
{
	/* Other servers look the id up in the log, which has no entry for a decision under it. */
	if (xact.id_is_given_out)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction whose id was requested"),
				 errdetail("quorum.prepare_gid and quorum.current_xact_id do that. Its status would not tell whether it has committed."),
				 errhint("Use COMMIT.")));
}

void
xact_pre_prepare(void)
{
	NodeAnswer	answer;
	bool		has_fences = false;

	plain_read_ends();
	refuse_if_lost();
	if (replication_is_applying())
		return;
	refuse_prepare_with_id();
	revalidation_before_commit();
	if (prepare_begin())
	{
		has_fences = complete_write_set();
		notify_before_proposal(false);
	}
	else
	{
		large_object_before_commit();
		uncaptured_collect();
	}
	FEATURES_CALL(before_prepare);
	if (!prepare_needs_entry(has_fences))
		return;
	ddlkeys_before_prepare(xact.prepare.has_local_part);
	large_xact_before_commit();
	propose_write_set(true, &answer);
	prepare_decided(&answer);
	RESUME_CANCEL_INTERRUPTS();
}
