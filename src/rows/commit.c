/*-------------------------------------------------------------------------
 *
 * commit.c
 *		Committing a replicated transaction: proposal, verdict, commit order.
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
 * Parallel workers change nothing and the apply worker captures nothing. Every
 * other process that changes replicated tables proposes, including other
 * extensions' background workers.
 *
 * A transaction id is assigned at the proposal, or earlier by
 * quorum.current_xact_id(). Once an id has been exposed, the transaction goes
 * through the log even if it changed nothing; otherwise its status would read
 * "aborted" although its COMMIT succeeded.
 *
 * All state is process-local.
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
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lock.h"
#include "storage/predicate.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/resowner.h"
#include "utils/ruleutils.h"
#include "utils/timestamp.h"

#include "rows/store/apply.h"
#include "entry/held.h"
#include "node/apply_conflict.h"
#include "node/clock/clock_shmem.h"
#include "node/node.h"
#include "node/stats.h"
#include "rows/capture.h"
#include "rows/key_history.h"
#include "rows/keys.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "lib/bytes.h"
#include "rows/schema_log.h"
#include "rows/serializable/serializable.h"

/*
 * How long a refused transaction waits for the conflicting entry to be
 * applied.
 */
#define RETRY_WAIT_US	INT64CONST(500000)

#define MAX_RECHECKS	10

PG_FUNCTION_INFO_V1(quorum_current_xact_id);
PG_FUNCTION_INFO_V1(quorum_current_xact_id_if_assigned);
PG_FUNCTION_INFO_V1(quorum_last_xact_id);

static RaftXactId current_xact_id;
static bool has_xact_id = false;
static bool id_given_out = false;	/* by current_xact_id() */
static bool repeats = false;	/* last_xact_id is that of the original */
static RaftXactId last_xact_id;
static bool has_last_xact_id = false;
static HlcTimestamp decided_timestamp;
static uint64 decided_index;
static bool decided = false;
static ErrorContextCallback in_doubt;
static uint64 conflicting_index = 0;	/* the entry we conflicted with */
static bool was_replicated = false; /* the transaction that commits now */
static uint32 warned_of_peers = 0;	/* node_peers_stopped() at our last
									 * warning */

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

/* The message may end within a character. */
static char *
held_gid(const NodeAnswer *answer)
{
	const char *gid = held_holder(answer->message);

	return pnstrdup(gid, pg_encoding_verifymbstr(GetDatabaseEncoding(), gid, (int) strlen(gid)));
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
		return pstrdup("The transaction's reads are older than the changes that the leader still tracks.");
	if (!writeset_find_key(answer->conflict_key, &relid, &indexid, &kind))
		return answer->message[0] ? pstrdup(answer->message) : NULL;

	name = OidIsValid(relid) && kind != KEY_OBJECT ? get_rel_name(relid) : NULL;
	switch (kind)
	{
		case KEY_TABLE:
		case KEY_MEMBER:
			what = psprintf("Table \"%s\"", name ? name : "?");
			break;
		case KEY_READ:
			what = psprintf("What the transaction read from table \"%s\"", name ? name : "?");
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
								kind == KEY_ROW || kind == KEY_IDENTITY ? "A row with key" : "A value of",
								columns_of(indexid), name ? name : "?");
			break;
	}
	if (held_holder(answer->message) != NULL)
		return psprintf("%s is held by prepared transaction \"%s\".", what, held_gid(answer));
	initStringInfo(&text);
	appendStringInfo(&text, "%s was %s by log entry " UINT64_FORMAT, what, kind == KEY_READ ? "changed" : "used",
					 answer->conflict_index);
	if (answer->conflict_node != 0)
		appendStringInfo(&text, " of node %u", answer->conflict_node);
	appendStringInfoString(&text, ", which this transaction has not seen.");
	return text.data;
}

static void
report_refused(const NodeAnswer *answer)
{
	char	   *detail = name_conflict(answer);

	if (answer->conflict_key == 0 && answer->conflict_index == 0 && answer->message[0])
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("transaction was aborted through quorum.xact_status before its COMMIT"),
				 errdetail("%s", answer->message),
				 errhint("Its work may have been repeated elsewhere; check that before you retry.")));
	stats_add(STAT_REFUSED, 1);
	if (answer->conflict_key == 0)
		stats_add(STAT_REFUSED_TOO_OLD, 1);
	else
		conflicting_index = answer->conflict_index;
	ereport(ERROR,
			(conflict_errcode(),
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
			 errhint("Check it later with SELECT quorum.xact_status('%s').",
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
					 errhint("Retry the transaction, or change fewer rows in one. See quorum.write_set_usage for the current usage.")));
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

/* Finish the write set. May throw. */
int
commit_seal(NodePart *parts)
{
	int			nparts = writeset_seal(parts);

	if (writeset_contents.statements)
	{
		WsReader	records = {.data = parts[1].data,.len = parts[1].len,.kind = WS_KIND_TRANSACTION};

		records.nrecords = get_u32((const uint8 *) parts[0].data + 8);
		schema_log_note(records, node_id());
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
refusal_is_lifted(const NodePart *head, NodeAnswer *answer, int *nrechecks)
{
	uint8	   *keys = unconstify(void *, head->data);

	/* More than once only if this member lags by all that the leader remembers. */
	if (is_too_old(answer) && (*nrechecks)++ < MAX_RECHECKS && key_history_recheck(keys, head->len, answer->conflict_index, answer))
		return true;
	return answer->verdict == NODE_REFUSED && serializable_recheck(keys, answer);
}

/*
 * Propose, holding off query cancel: only node_propose() can tell whether
 * reporting a cancel would be truthful. The hold ends at an error or in
 * commit_decided().
 */
void
commit_propose(const NodePart *parts, int nparts, bool prepares, NodeAnswer *answer)
{
	RaftXactId	xact_id = commit_xact_id();
	int64		begun = now_us();
	Size		bytes = 0;
	int			nrechecks = 0;

	for (int i = 0; i < nparts; i++)
		bytes += parts[i].len;
	HOLD_CANCEL_INTERRUPTS();
	if (!repeats)
	{
		last_xact_id = xact_id;
		has_last_xact_id = true;
	}
	do
		(void) (prepares ? node_submit : node_propose) (xact_id, parts, nparts, conflict_is_victim, answer);
	while (refusal_is_lifted(&parts[0], answer, &nrechecks));
	stats_add(STAT_PROPOSED_BYTES, bytes);
	stats_add(STAT_VERDICT_WAIT_US, now_us() - begun);
}

/*
 * Report that we cannot commit our decided entry. Interrupts are held because
 * errfinish() checks them after a non-error message, and the cancel sent with
 * an apply conflict would replace our error. The error ends the hold.
 */
static void
report_place_lost(uint64 index)
{
	uint64		least;

	HOLD_INTERRUPTS();
	if (!ProcDiePending)
		QueryCancelPending = false;
	/* Certification should prevent this, except during a table sync. */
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

	conflict_clear_victim();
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
 * Error context callback, active from the decision until the commit record.
 * The entry is committed in the log, so no error may look to the client like a
 * plain rollback. Runs inside errfinish() for messages of all levels.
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
	errhint("Check it later with SELECT quorum.xact_status('%s').",
			node_xact_id_out(current_xact_id));
}

/*
 * The entry is decided: wait for its place in commit order, then arm the local
 * commit. The error context callback stays until XACT_EVENT_COMMIT; after an
 * error, whatever catches it resets the stack.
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
	 * Changes to ordinary tables, fenced or not, exist only in our local WAL.
	 * Later entries wait for us, so we must not wait for a standby here.
	 */
	if (!writeset_has_records() || mixed_has_ordinary_change())
		synchronous_commit = Min(synchronous, SYNCHRONOUS_COMMIT_LOCAL_FLUSH);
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

void
commit_pre_prepare(void)
{
	/* Other servers look the id up in the log, which has no entry for a decision under it. */
	if (id_given_out)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction whose id was requested"),
				 errdetail("quorum.execute_on, quorum.prepare_gid and quorum.current_xact_id do that. Its status would not tell whether it has committed."),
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

/* At abort: was the cause an apply conflict or a refusal? */
bool
commit_lost_conflict(void)
{
	return conflict_was_victim() || conflicting_index != 0;
}

/*
 * Warn, once per session and incident, that some members have stopped
 * applying.
 */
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
 * After a refusal, wait briefly for the conflicting entry to be applied.
 * Clients retry at once, and would be refused again until it is. We wait only
 * now, after releasing locks that the entry may need. Interrupts are held.
 */
void
commit_locks_released(bool is_commit)
{
	uint64		index = conflicting_index;

	if (was_replicated && is_commit && node_peers_stopped() != warned_of_peers)
		warn_of_stopped_peers();
	was_replicated = false;
	if (index == 0)
		return;
	conflicting_index = 0;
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
 * quorum.current_xact_id(): the current transaction's id, assigning one if
 * necessary. A duplicate (quorum.idempotency_key) returns the original's id.
 */
Datum
quorum_current_xact_id(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_DATUM(assign_xact_id());
}

/* Likewise, but NULL if the transaction has not needed an id so far. */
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
