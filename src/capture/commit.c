/*-------------------------------------------------------------------------
 *
 * commit.c
 *		The end of a transaction: proposal, verdict, commit order, local commit.
 *
 * XACT_EVENT_PRE_COMMIT is the last moment at which an error aborts cleanly,
 * and runs after deferred constraints and triggers. What PostgreSQL checks
 * after it and could still fail (what temporary tables do ON COMMIT, the
 * serializable check) is run before the proposal, since a decided entry stands
 * whatever becomes of the session. Both may run twice.
 *
 * Once decided, the session waits for its place in commit order and commits with the
 * entry's index in its commit record (ordered_commit.c). Should it fail after the
 * decision, the apply worker applies the entry here as everywhere.
 *
 * Parallel workers change nothing and have events of their own; the apply
 * worker captures nothing. Any other process that changed replicated tables
 * proposes, a background worker of another extension included.
 *
 * State is private to the process. The id of the current transaction is drawn at
 * the proposal, or by quorum.current_xact_id(). One that was given out is decided
 * through the log even if the transaction has changed nothing: the holder of the
 * id is promised a status, and "aborted" would be wrong for a transaction whose
 * COMMIT succeeded.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_index.h"
#include "commands/tablecmds.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/predicate.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/resowner.h"
#include "utils/ruleutils.h"
#include "utils/timestamp.h"

#include "apply/apply.h"
#include "capture/callbacks.h"
#include "clock/clock.h"
#include "session/session.h"
#include "capture/capture.h"
#include "capture/keys.h"
#include "capture/session.h"
#include "tables/tables.h"
#include "capture/writeset_build.h"

/* A refused transaction: for how long it waits for what it was refused for. */
#define RETRY_WAIT_US	INT64CONST(500000)

PG_FUNCTION_INFO_V1(quorum_current_xact_id);
PG_FUNCTION_INFO_V1(quorum_current_xact_id_if_assigned);
PG_FUNCTION_INFO_V1(quorum_last_xact_id);

static RaftXactId current_xact_id;
static bool has_xact_id = false;
static bool id_given_out = false;	/* by current_xact_id() */
static bool repeats = false;	/* last_xact_id is that of the transaction it
								 * repeats */
static RaftXactId last_xact_id;
static bool has_last_xact_id = false;
static HlcTimestamp decided_timestamp;
static uint64 decided_index;
static bool decided = false;
static ErrorContextCallback in_doubt;
static uint64 find_blocker = 0; /* the entry that this transaction was refused
								 * for */
static bool was_replicated = false; /* the transaction that commits now */
static uint32 warned_of_peers = 0;	/* node_peers_stopped() when the client
									 * heard of it */

static int64
now_us(void)
{
	return node_monotonic_us();
}

RaftXactId
commit_xact_id(void)
{
	if (!has_xact_id)
	{
		current_xact_id = node_next_xact_id();
		has_xact_id = true;
		node_set_open(current_xact_id.counter, "");
	}
	return current_xact_id;
}

/* The current transaction is a duplicate of the one with this transaction id. */
void
commit_duplicate_of(RaftXactId xact_id)
{
	last_xact_id = xact_id;
	has_last_xact_id = true;
	repeats = true;
}

/* ---------- verdicts ---------- */

static char *
columns_of(Oid indexid)
{
	return pg_get_indexdef_columns(indexid, false);
}

/* "Key (id) of table "t" ...", or NULL when it is not known. */
static char *
name_conflict(const NodeAnswer *answer)
{
	Oid			relid;
	Oid			indexid;
	KeyKind		kind;
	char	   *what;
	char	   *name;
	StringInfoData text;

	if (answer->conflict_key == 0)
		return pstrdup("What the transaction had read is older than what the leader remembers of recent changes.");
	if (!writeset_find_key(answer->conflict_key, &relid, &indexid, &kind))
		return answer->message[0] ? pstrdup(answer->message) : NULL;

	name = OidIsValid(relid) && kind != KEY_OBJECT ? get_rel_name(relid) : NULL;
	switch (kind)
	{
		case KEY_TABLE:
			what = psprintf("Table \"%s\"", name ? name : "?");
			break;
		case KEY_CATALOG:
			what = pstrdup("The schema of the database");
			break;
		case KEY_OBJECT:
			{
				ObjectAddress object;
				char	   *description;

				ObjectAddressSet(object, indexid, relid);
				description = getObjectDescription(&object, true);
				what = description ? psprintf("Schema object %s", description) : pstrdup("An object of the schema");
				break;
			}
		case KEY_FENCE:
			what = pstrdup("A lock");
			break;
		default:
			if (!OidIsValid(indexid))
				what = psprintf("A row of table \"%s\"", name ? name : "?");
			else
				what = psprintf("%s (%s) of table \"%s\"",
								kind == KEY_UNIQUE ? "A value of" : "A row with key",
								columns_of(indexid), name ? name : "?");
			break;
	}
	initStringInfo(&text);
	appendStringInfo(&text, "%s was used by log entry " UINT64_FORMAT, what, answer->conflict_index);
	if (answer->conflict_node != 0)
		appendStringInfo(&text, " of node %u", answer->conflict_node);
	appendStringInfoString(&text, ", which is not in what this transaction has seen.");
	return text.data;
}

static void
report_refused(const NodeAnswer *answer)
{
	char	   *detail = name_conflict(answer);

	if (answer->conflict_key == 0 && answer->message[0])
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("transaction was aborted through quorum.xact_status before its COMMIT"),
				 errdetail("%s", answer->message),
				 errhint("Its work may have been repeated elsewhere; check that before you retry.")));
	stats_add(STAT_REFUSED, 1);
	if (answer->conflict_key == 0)
		stats_add(STAT_REFUSED_TOO_OLD, 1);
	else
		find_blocker = answer->conflict_index;
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("transaction conflicts with one that was ordered before it in the cluster"),
			 detail ? errdetail("%s", detail) : 0,
			 errhint("The transaction might succeed if retried.")));
}

static void
report_unknown(const char *detail)
{
	stats_add(STAT_UNKNOWN, 1);
	ereport(ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("status of the transaction is unknown"),
			 detail && detail[0] ? errdetail("%s", detail) : 0,
			 errhint("Ask for it later with SELECT quorum.xact_status('%s').",
					 node_xact_id_out(current_xact_id))));
}

void
commit_report_verdict(const NodeAnswer *answer)
{
	switch (answer->verdict)
	{
		case NODE_COMMITTED:
			break;
		case NODE_REFUSED:
			report_refused(answer);
			break;
		case NODE_UNAVAILABLE:
			stats_add(STAT_UNAVAILABLE, 1);
			node_report_no_quorum(answer->message, "No leader took the transaction in time.");
			break;
		case NODE_WITHDRAWN:
			stats_add(STAT_WITHDRAWN, 1);
			QueryCancelPending = false;
			ereport(ERROR,
					(errcode(ERRCODE_QUERY_CANCELED),
					 errmsg("canceling COMMIT due to user request"),
					 errdetail("The transaction had not been handed to the cluster yet; nothing was changed.")));
			break;
		case NODE_UNKNOWN:
			report_unknown(answer->message);
			break;
		case NODE_TOO_LARGE:
			ereport(ERROR,
					(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
					 errmsg("the write set of the transaction is too large for one log entry"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("Change fewer rows in one transaction.")));
			break;
		case NODE_NO_ROOM:
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("too many large transactions are being committed at the same time"),
					 errdetail("%s", answer->message),
					 errhint("Retry the transaction, or change fewer rows in one. View quorum.write_set_usage has whose they are.")));
			break;
		case NODE_APPLY_CONFLICT:
			stats_add(STAT_ABORTED_BY_APPLY, 1);
			conflict_raise_if_victim();
			break;
		case NODE_NOT_MEMBER:
			node_require_member();
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this server does not take part in the cluster at the moment"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("See column detail of quorum.status.")));
			break;
	}
}

/* ---------- pre-commit ---------- */

static const char decided_detail[] =
"The transaction is committed in the log, and applied here by the apply worker.";

/* Complete, and its schema statements were tried on the other members; may throw. */
int
commit_seal(NodePart *parts)
{
	int			nparts = writeset_seal(parts);

	ddl_callbacks.before_proposal(parts);
	return nparts;
}

/*
 * From the proposal on a cancel is dealt with by node_propose() alone: it knows
 * whether "cancelled" is the truth. Errors end the hold, or else commit_decided().
 */
void
commit_propose(const NodePart *parts, int nparts, NodeAnswer *answer)
{
	RaftXactId	xact_id = commit_xact_id();
	int64		begun = now_us();
	Size		bytes = 0;

	for (int i = 0; i < nparts; i++)
		bytes += parts[i].len;
	HOLD_CANCEL_INTERRUPTS();
	if (!repeats)
	{
		last_xact_id = xact_id;
		has_last_xact_id = true;
	}
	(void) node_propose(xact_id, parts, nparts, conflict_is_victim, answer);
	stats_add(STAT_PROPOSED_BYTES, bytes);
	stats_add(STAT_VERDICT_WAIT_US, now_us() - begun);
}

/*
 * A message that is no error looks at interrupts, and the cancel that comes
 * with being doomed would take our own error's place: hence the hold, which
 * the error ends.
 */
static void
report_place_lost(uint64 index)
{
	uint64		least;

	HOLD_INTERRUPTS();
	if (!ProcDiePending)
		QueryCancelPending = false;
	/* certification should have excluded this, but for a table sync */
	if (conflict_is_victim() && !ProcDiePending && !node_tablesync_wanted(&least))
	{
		stats_add(STAT_DEFECTS, 1);
		ereport(LOG,
				(errmsg("session was aborted in favour of an earlier entry although its own entry " UINT64_FORMAT " is decided",
						index),
				 errdetail("The apply worker applies it. Please report this: certification should have refused one of the two.")));
	}
	report_unknown(decided_detail);
}

static void
wait_for_commit_order(uint64 index)
{
	int64		begun;
	bool		mine;

	if (node_applied_index() == index - 1)
		return;
	begun = now_us();
	mine = node_commit_order_wait(index, conflict_decided_must_abort);
	stats_add(STAT_ORDER_WAITS, 1);
	stats_add(STAT_ORDER_WAIT_US, now_us() - begun);
	if (!mine)
		report_place_lost(index);
}

/*
 * While a decided entry is on its way into the commit record: whatever goes
 * wrong, the client must not take it for "nothing happened". Runs inside
 * errfinish(), for all messages.
 */
static void
error_in_doubt(void *arg)
{
	int			code = geterrcode();

	if (ERRCODE_TO_CATEGORY(code) == ERRCODE_SUCCESSFUL_COMPLETION ||
		ERRCODE_TO_CATEGORY(code) == ERRCODE_WARNING ||
		code == ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN)
		return;
	errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	errdetail("%s", decided_detail);
	errhint("Ask for it later with SELECT quorum.xact_status('%s').",
			node_xact_id_out(current_xact_id));
}

/*
 * The entry stands: wait for its place in commit order, then arm the local commit with
 * it. The callback stays until XACT_EVENT_COMMIT; after an error the stack is reset by
 * the session that catches it.
 */
void
commit_decided(const NodeAnswer *answer)
{
	int			synchronous;

	in_doubt.callback = error_in_doubt;
	in_doubt.arg = NULL;
	in_doubt.previous = error_context_stack;
	error_context_stack = &in_doubt;

	wait_for_commit_order(answer->index);
	decided = true;
	decided_index = answer->index;
	decided_timestamp.physical_us = answer->timestamp.physical_us;
	decided_timestamp.logical = answer->timestamp.logical;
	decided_timestamp.node = answer->timestamp.node;
	synchronous = synchronous_commit;
	ordercommit_arm(answer->index, (TimestampTz) answer->timestamp.physical_us);
	if (quorum_debug_fail_decided)
		elog(ERROR, "quorum.debug_fail_decided is on");

	/*
	 * what a fence alone guards, or ordinary tables hold, is in this server's
	 * WAL and nowhere else
	 */
	if (!writeset_has_records() || mixed_has_ordinary_change())
		synchronous_commit = synchronous;
	RESUME_CANCEL_INTERRUPTS();
}

bool
commit_has_to_propose(bool has_fences)
{
	if (!writeset_has_records() && !has_fences && !id_given_out)
	{
		writeset_close_file();
		return false;
	}
	PreCommit_on_commit_actions();
	PreCommit_CheckForSerializationFailure();
	if (conflict_is_victim())
	{
		stats_add(STAT_ABORTED_BY_APPLY, 1);
		conflict_raise_if_victim();
	}
	node_require_applying();
	return true;
}

/* Of any strength, from reading as well. */
static bool
locks_replicated_table(void)
{
	LockData   *all = GetLockStatusData();

	for (int i = 0; i < all->nelements; i++)
	{
		const LockInstanceData *lock = &all->locks[i];

		if (lock->pid == MyProcPid && lock->holdMask != 0 &&
			lock->locktag.locktag_type == LOCKTAG_RELATION && lock->locktag.locktag_field1 == MyDatabaseId &&
			keys_rel_kind(lock->locktag.locktag_field2) == REL_REPLICATED)
			return true;
	}
	return false;
}

void
commit_pre_prepare(void)
{
	if (writeset_has_records() || writeset_has_keys() ||
		(session_in_quorum_database() && OidIsValid(tables_catalog_oid()) && locks_replicated_table()))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of replicated tables"),
				 errdetail("A prepared transaction keeps its locks, those from reading as well, and the apply worker could not abort it when it needs them."),
				 errhint("Use COMMIT: the cluster itself makes the transaction atomic on all of its servers.")));

	/*
	 * other servers look it up in the log, where a prepared transaction never
	 * comes
	 */
	if (id_given_out)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction whose id was requested"),
				 errdetail("quorum.execute_on, quorum.prepare_gid and quorum.current_xact_id do that. Its status would be \"aborted\"."),
				 errhint("Use COMMIT.")));
}

uint64
commit_committed(void)
{
	if (!decided)
		return 0;
	if (error_context_stack == &in_doubt)
		error_context_stack = in_doubt.previous;
	clock_set_transaction_timestamp(decided_timestamp);
	was_replicated = true;
	stats_add(STAT_COMMITS, 1);
	return decided_index;
}

void
commit_forget(void)
{
	if (has_xact_id)
		node_set_open(0, NULL);
	has_xact_id = false;
	id_given_out = false;
	repeats = false;
	decided = false;
}

/* In the end of a transaction that was aborted: in favour of another one, or refused? */
bool
commit_lost_conflict(void)
{
	return conflict_was_victim() || find_blocker != 0;
}

/* Once for each client and standstill: what it writes does not arrive there. */
static void
warn_of_stopped_peers(void)
{
	warned_of_peers = node_peers_stopped();
	if (warned_of_peers == 0 || ProcDiePending)
		return;
	ereport(WARNING,
			(errmsg("a member of the cluster does not apply the log any more"),
			 errdetail("%s.", node_describe_stopped_peers()),
			 errhint("The transaction is committed. See quorum.members, and quorum.skip_entry.")));
}

/*
 * A client that is refused tries again at once, and is refused for the same reason
 * while this member has not applied the conflicting entry. So it gets its answer a
 * moment later, when nothing is locked any more that the entry may need. With
 * interrupts held.
 */
void
commit_locks_released(bool is_commit)
{
	uint64		index = find_blocker;

	if (was_replicated && is_commit && node_peers_stopped() != warned_of_peers)
		warn_of_stopped_peers();
	was_replicated = false;
	if (index == 0)
		return;
	find_blocker = 0;
	if (!is_commit && !ProcDiePending && !proc_exit_inprogress)
		(void) node_wait_applied(index, node_monotonic_us() + RETRY_WAIT_US);
}

/* Text of the current transaction's id, which other sessions may query from now on. */
static Datum
assign_xact_id(void)
{
	RaftXactId	xact_id = repeats ? last_xact_id : commit_xact_id();

	if (!repeats && !id_given_out)
	{
		node_set_open(xact_id.counter, GetUserNameFromId(GetOuterUserId(), false));
		id_given_out = true;
	}
	return CStringGetTextDatum(node_xact_id_out(xact_id));
}

/*
 * current_xact_id() - id of the current transaction, assigned now if it has none. Of
 * one that repeats another (quorum.idempotency_key): the other's.
 */
Datum
quorum_current_xact_id(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_DATUM(assign_xact_id());
}

/* The same, or NULL for a transaction that needs none so far. */
Datum
quorum_current_xact_id_if_assigned(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	if (!has_xact_id && !repeats && !writeset_has_records())
		PG_RETURN_NULL();
	PG_RETURN_DATUM(assign_xact_id());
}

/* last_xact_id() - of this session's last transaction that was proposed, or NULL. */
Datum
quorum_last_xact_id(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	if (!has_last_xact_id)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(node_xact_id_out(last_xact_id)));
}
