/*-------------------------------------------------------------------------
 *
 * commit.c
 *		A transaction's id, the proposal of its entry, and the errors that can follow.
 *
 * src/xact has the steps before and after.
 *
 * A transaction id is assigned at the proposal, or earlier by
 * quorum.current_xact_id(). Once an id has been exposed, the transaction goes
 * through the log even if it changed nothing; otherwise its status would read
 * "aborted" although its COMMIT succeeded.
 *
 * Drivers take every error of class 40 for a rollback, and a usual retry loop
 * then does the work twice. So an unknown outcome ends the session with 08007:
 * on one server, too, only a lost connection leaves a COMMIT in doubt.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/objectaddress.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/lsyscache.h"
#include "utils/ruleutils.h"

#include "entry/held.h"
#include "lib/own_error.h"
#include "lib/process_frame.h"
#include "node/apply_conflict.h"
#include "node/mailbox.h"
#include "node/stats.h"
#include "rows/session.h"
#include "rows/store/position.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

PG_FUNCTION_INFO_V1(quorum_current_xact_id);
PG_FUNCTION_INFO_V1(quorum_current_xact_id_if_assigned);
PG_FUNCTION_INFO_V1(quorum_last_xact_id);

static ErrorContextCallback in_doubt;

RaftXactId
commit_xact_id(void)
{
	if (xact.id.counter == 0)
	{
		xact.id = node_next_xact_id();
		node_set_open(xact.id.counter, "");
	}
	return xact.id;
}

void
commit_duplicate_of(RaftXactId xact_id)
{
	xact.original_id = xact_session.last_id = xact_id;
}

/* ---------- verdicts ---------- */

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
	const KeyOrigin *origin = writeset_origin_of(answer->conflict_key);
	char	   *what;
	char	   *name;
	StringInfoData text;

	if (answer->conflict_key == 0)
		return pstrdup("The transaction's reads are older than the changes that the leader still tracks.");
	if (origin == NULL)
		return answer->message[0] ? pstrdup(answer->message) : NULL;

	name = OidIsValid(origin->relid) && origin->kind != KEY_OBJECT ? get_rel_name(origin->relid) : NULL;
	switch (origin->kind)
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

				ObjectAddressSet(object, origin->indexid, origin->relid);
				description = getObjectDescription(&object, true);
				what = description ? psprintf("Schema object %s", description) : pstrdup("An object of the schema");
				break;
			}
		case KEY_FENCE:
			what = pstrdup("A lock");
			break;
		default:
			if (!OidIsValid(origin->indexid))
				what = psprintf("A row of table \"%s\"", name ? name : "?");
			else
				what = psprintf("%s (%s) of table \"%s\"",
								origin->kind == KEY_ROW || origin->kind == KEY_IDENTITY ? "A row with key" : "A value of",
								pg_get_indexdef_columns(origin->indexid, false), name ? name : "?");
			break;
	}
	if (held_holder(answer->message) != NULL)
		return psprintf("%s is held by prepared transaction \"%s\".", what, held_gid(answer));
	initStringInfo(&text);
	appendStringInfo(&text, "%s was %s by log entry " UINT64_FORMAT, what, origin->kind == KEY_READ ? "changed" : "used",
					 answer->conflict_index);
	if (answer->conflict_node != 0)
		appendStringInfo(&text, " of node %u", answer->conflict_node);
	appendStringInfoString(&text, ", which this transaction has not seen.");
	return text.data;
}

static void
note_loss(const NodeAnswer *answer)
{
	const KeyOrigin *origin = writeset_origin_of(answer->conflict_key);
	const KeyKind kind = origin != NULL ? origin->kind : KEY_CATALOG;

	xact.loss.index = answer->conflict_index;
	if (kind == KEY_TABLE || kind == KEY_ROW || kind == KEY_IDENTITY || kind == KEY_UNIQUE || kind == KEY_INEXACT || kind == KEY_READ)
		xact.loss.table_id = tables_id_of_oid(origin->relid);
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
		note_loss(answer);
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("transaction conflicts with one that was ordered before it in the cluster"),
			 detail ? errdetail("%s", detail) : 0,
			 errhint("The transaction might succeed if retried.")));
}

/* error_in_doubt() adds the rest. */
void
commit_report_unknown(const char *detail)
{
	Assert(xact.state == XACT_IN_DOUBT || xact.state == XACT_DECIDED);
	stats_add(STAT_UNKNOWN, 1);
	ereport(ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("status of the transaction is unknown"),
			 detail[0] ? errdetail("%s", detail) : 0));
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
			commit_report_unknown(answer->message);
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
			node_require(NEED_MEMBERSHIP);
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this server does not take part in the cluster at the moment"),
					 answer->message[0] ? errdetail("%s", answer->message) : 0,
					 errhint("See column detail of quorum.status.")));
			break;
	}
}

/* ---------- the proposal ---------- */

/*
 * May the session go on after an unknown outcome, with error 40003? With a key, a retry does no
 * harm, and a client that has asked for the id knows what to do with it. Workers have no client,
 * and our own connections know the code.
 */
static bool
session_expects_doubt(void)
{
	return xact.has_key || xact.client_asked_for_id || MyBackendType != B_BACKEND || frame_active;
}

/*
 * Runs inside errfinish() for messages of all levels. While the entry is in the
 * log or may get there, no error may look to the client like a plain rollback.
 */
static void
error_in_doubt(void *arg)
{
	const XactPurpose purpose = xact.entry.purpose;
	const int	category = ERRCODE_TO_CATEGORY(geterrcode());

	/* A decision on a prepared transaction can be repeated, also in the same session. */
	const bool	is_decision = purpose != XACT_FOR_COMMIT && purpose != XACT_FOR_PREPARE;
	const bool	ends_session = !is_decision && !session_expects_doubt();

	if (category == ERRCODE_SUCCESSFUL_COMPLETION || category == ERRCODE_WARNING ||
		(xact.state == XACT_PROPOSED && !node_has_post()))
		return;
	errcode(is_decision || ends_session ? ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN :
			ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	if (xact.state == XACT_DECIDED)
		errdetail("%s", purpose == XACT_FOR_PREPARE ? "The transaction is prepared in the log of the cluster." :
				  purpose == XACT_FOR_ROLLBACK_PREPARED ? "The transaction is rolled back in the log of the cluster." :
				  "The transaction is committed in the log, and applied here by the apply worker.");
	HOLD_INTERRUPTS();			/* the id's text needs the catalogs */
	if (purpose == XACT_FOR_COMMIT || purpose == XACT_FOR_COMMIT_PREPARED)
		errhint("Check it later with SELECT quorum.xact_status('%s').", node_xact_id_out(xact.entry.id));
	else
		errhint("If pg_prepared_xacts shows it, finish it with COMMIT PREPARED or ROLLBACK PREPARED, on any member.");
	RESUME_INTERRUPTS();

	/* pg_re_throw() makes an error FATAL if no handler is left. So nothing can catch this one. */
	if (ends_session && error_current_level() == ERROR)
		PG_exception_stack = NULL;
}

/* After an error, whatever has caught it has reset the stack. */
void
commit_unwatch_errors(void)
{
	if (error_context_stack == &in_doubt)
		error_context_stack = in_doubt.previous;
}

void
commit_propose(XactPurpose purpose, RaftXactId xact_id, const NodePart *parts, int nparts, NodeAnswer *answer)
{
	if (purpose != XACT_FOR_PREPARE)
		parts = position_add_trailer(parts, &nparts);
	xact_enter(XACT_PROPOSED);
	xact.entry.purpose = purpose;
	xact.entry.id = xact_id;
	xact.entry.index = 0;
	in_doubt.callback = error_in_doubt;
	in_doubt.previous = error_context_stack;
	error_context_stack = &in_doubt;

	switch ((purpose == XACT_FOR_COMMIT ? node_propose : node_submit) (xact_id, parts, nparts, conflict_is_victim, answer))
	{
		case NODE_COMMITTED:
			xact_enter(XACT_DECIDED);
			xact.entry.index = answer->index;
			xact.entry.timestamp.physical_us = answer->timestamp.physical_us;
			xact.entry.timestamp.logical = answer->timestamp.logical;
			xact.entry.timestamp.node = answer->timestamp.node;
			break;
		case NODE_UNKNOWN:
			xact_enter(XACT_IN_DOUBT);
			break;
		default:
			xact_enter(XACT_SEALED);
			commit_unwatch_errors();
			break;
	}
}

/* ---------- SQL ---------- */

/*
 * Does the client's own text call current_xact_id()? A trigger, a default or a function may store
 * the id, and the client then knows nothing of it. Those run for each row, so we keep the answer.
 */
static bool
client_names_id_function(void)
{
	static TimestampTz examined = 0;
	static bool is_named;

	if (debug_query_string == NULL)
		return false;
	if (examined != GetCurrentStatementStartTimestamp())
	{
		char	   *lower = asc_tolower(debug_query_string, strlen(debug_query_string));

		is_named = strstr(lower, "current_xact_id") != NULL;
		examined = GetCurrentStatementStartTimestamp();
		pfree(lower);
	}
	return is_named;
}

/*
 * quorum.current_xact_id(): the current transaction's id, assigning one if
 * necessary. A duplicate (quorum.idempotency_key) returns the original's id.
 * Other sessions may query the id from now on.
 */
Datum
quorum_current_xact_id(PG_FUNCTION_ARGS)
{
	bool		repeats = xact.original_id.counter != 0;
	RaftXactId	xact_id;

	node_require_loaded();
	xact_id = repeats ? xact.original_id : commit_xact_id();
	if (!repeats && !xact.id_is_given_out)
	{
		node_set_open(xact_id.counter, GetUserNameFromId(GetOuterUserId(), false));
		xact.id_is_given_out = true;
	}
	xact.client_asked_for_id |= client_names_id_function();
	return CStringGetTextDatum(node_xact_id_out(xact_id));
}

/* Likewise, but NULL if the transaction has not needed an id so far. */
Datum
quorum_current_xact_id_if_assigned(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	if (xact.id.counter == 0 && xact.original_id.counter == 0 && !writeset_has_records())
		PG_RETURN_NULL();
	return quorum_current_xact_id(fcinfo);
}

/* last_xact_id() - of this session's last transaction that was proposed, or NULL. */
Datum
quorum_last_xact_id(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	if (xact_session.last_id.counter == 0)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(node_xact_id_out(xact_session.last_id)));
}
