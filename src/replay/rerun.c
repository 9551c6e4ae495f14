/*-------------------------------------------------------------------------
 *
 * rerun.c
 *		Executing recorded statements.
 *
 * This follows exec_simple_query() and exec_execute_message(), which are private
 * to postgres.c. Each statement is planned again from its text, with its
 * parameters. We are called at ReadyForQuery or in place of reading a message,
 * where PostgreSQL has no command open, and leave none open either.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/printtup.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "parser/analyze.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "compat.h"
#include "pg/start_time.h"
#include "replay/replay_internal.h"

/* A query string, in MessageContext, where it outlasts the recording. */
typedef struct ParsedQuery
{
	const char *recorded;
	char	   *source;
	List	   *statements;
} ParsedQuery;

bool		rerun_is_ahead_of_client = false;

static bool command_started = false;

/* A (sub)transaction returns to the memory context that it began in, so that must outlast a replay. */
static void
start_command(void)
{
	MemoryContextSwitchTo(MessageContext);
	if (!command_started)
		StartTransactionCommand();
	command_started = true;
}

/* Commits, unless in a block. */
static void
finish_command(void)
{
	if (get_timeout_active(STATEMENT_TIMEOUT))
		disable_timeout(STATEMENT_TIMEOUT, false);
	MemoryContextSwitchTo(MessageContext);
	if (command_started)
		CommitTransactionCommand();
	command_started = false;
}

static void
parse(ParsedQuery *query, const char *source, MemoryContext context)
{
	if (query->recorded == source)
		return;
	MemoryContextSwitchTo(context);
	query->recorded = source;
	query->source = pstrdup(source);
	debug_query_string = query->source;
	pgstat_report_activity(STATE_RUNNING, query->source);
	query->statements = pg_parse_query(query->source);
}

/* step: NULL for a simple query. */
static Portal
make_portal(const char *name, const char *source, RawStmt *statement, const ReplayStep *step)
{
	Portal		portal = CreatePortal(name, true, true);
	MemoryContext old = MemoryContextSwitchTo(portal->portalContext);
	ParamListInfo params = step != NULL ? copyParamList(step->params) : NULL;
	int			nparams = params != NULL ? params->numParams : 0;
	Oid		   *types = palloc_array(Oid, nparams + 1);
	bool		needs_snapshot = analyze_requires_snapshot(statement);
	CommandTag	tag = CreateCommandTag(statement->stmt);
	List	   *plans;

	for (int i = 0; i < nparams; i++)
		types[i] = params->params[i].ptype;
	if (needs_snapshot)
		PushActiveSnapshot(GetTransactionSnapshot());
	plans = pg_plan_queries(pg_analyze_and_rewrite_fixedparams(copyObject(statement), source, types, nparams, NULL),
							source, CURSOR_OPT_PARALLEL_OK, params);
	if (needs_snapshot)
		PopActiveSnapshot();

	/* A suspended portal outlasts the source. */
	PortalDefineQuery(portal, NULL, step != NULL ? pstrdup(source) : source, tag, plans, NULL);
	portal->visible = step != NULL;
	MemoryContextSwitchTo(old);
	CHECK_FOR_INTERRUPTS();
	PortalStart(portal, params, 0, InvalidSnapshot);
	return portal;
}

/* Of a simple query only FETCH has binary results. */
static int16
simple_format(Node *stmt)
{
	Portal		cursor = IsA(stmt, FetchStmt) ? GetPortalByName(castNode(FetchStmt, stmt)->portalname) : NULL;

	return PortalIsValid(cursor) && (cursor->cursorOptions & CURSOR_OPT_BINARY) ? 1 : 0;
}

/* False: the portal is suspended, and stays. */
static bool
run_portal(Portal portal, CommandDest dest, uint64 max_rows, QueryCompletion *qc)
{
	DestReceiver *receiver = CreateDestReceiver(dest);
	bool		completed;

	SetRemoteDestReceiverParams(receiver, portal);
	completed = compat_portal_run(portal, max_rows > 0 ? (long) max_rows : FETCH_ALL, receiver, qc);
	receiver->rDestroy(receiver);
	if (completed)
		PortalDrop(portal, false);
	return completed;
}

/* step: to be compared before anything is committed; NULL if the statement is new. */
static bool
run_simple(const ParsedQuery *query, int ordinal, const ReplayStep *step)
{
	RawStmt    *statement = list_nth_node(RawStmt, query->statements, ordinal);
	int16		format = simple_format(statement->stmt);
	QueryCompletion qc;
	Portal		portal;

	if (list_length(query->statements) > 1)
		BeginImplicitTransactionBlock();
	portal = make_portal("", query->source, statement, NULL);
	PortalSetResultFormat(portal, 1, &format);
	(void) run_portal(portal, DestRemote, 0, &qc);
	if (step != NULL && !output_matches(step, false))
		return false;
	if (ordinal == list_length(query->statements) - 1)
	{
		EndImplicitTransactionBlock();
		finish_command();
	}
	else if (IsA(statement->stmt, TransactionStmt))
		finish_command();
	else
		CommandCounterIncrement();
	EndCommand(&qc, DestRemote, false);
	return true;
}

static bool
run_extended(const ParsedQuery *query, const ReplayStep *step)
{
	RawStmt    *statement = linitial_node(RawStmt, query->statements);
	const char *name = step == llast(recording.steps) ? step->portal_name : "";
	Portal		portal = make_portal(name, query->source, statement, step);
	QueryCompletion qc;

	if (recording_shape(portal->tupDesc) != step->shape)
		return false;
	PortalSetResultFormat(portal, step->nformats, step->formats);
	if (!run_portal(portal, DestRemoteExecute, step->max_rows, &qc))
	{
		(void) output_put('s', "", 0);
		recording_statement_done(true);
		return true;
	}
	if (IsA(statement->stmt, TransactionStmt))
		finish_command();
	else
	{
		CommandCounterIncrement();
		MyXactFlags |= XACT_FLAGS_PIPELINING;
	}
	EndCommand(&qc, DestRemote, false);
	return true;
}

static bool
run_step(ParsedQuery *query, ReplayStep *step, TimestampTz deadline, MemoryContext context)
{
	bool		same;

	start_command();
	if (step->number > 0)
		BeginImplicitTransactionBlock();

	/* now() stays, as after waiting for a lock. */
	start_time_set(recording.began, step->started);
	if (deadline != 0)
		enable_timeout_at(STATEMENT_TIMEOUT, deadline);
	output_replies_before(step->number);
	rerun_is_ahead_of_client = step == llast(recording.steps) && !step->seen_whole;
	recording.current = step;
	parse(query, step->source, context);
	MemoryContextSwitchTo(context);
	same = step->ordinal >= 0 ? run_simple(query, step->ordinal, step) : run_extended(query, step);
	recording.current = NULL;
	return same && output_matches(step, true);
}

bool
rerun_steps(bool synced, TimestampTz deadline)
{
	MemoryContext context = AllocSetContextCreate(MessageContext, "pg_quorum rerun", ALLOCSET_DEFAULT_SIZES);
	ParsedQuery query = {0};
	ListCell   *lc;

	command_started = false;
	foreach(lc, recording.steps)
	{
		if (!run_step(&query, lfirst(lc), deadline, context))
			return false;
	}
	output_replies_before(INT_MAX);
	rerun_is_ahead_of_client = true;

	/* Only a block can stay open without PostgreSQL's main loop knowing. */
	if (command_started && synced)
		EndImplicitTransactionBlock();
	else if (command_started)
		BeginImplicitTransactionBlock();
	recording.left_open = command_started && !synced;
	finish_command();
	debug_query_string = NULL;
	MemoryContextDelete(context);
	return true;
}

void
rerun_rest(const char *source, int ordinal)
{
	ParsedQuery query = {0};

	command_started = false;
	parse(&query, source, MessageContext);
	for (; ordinal < list_length(query.statements); ordinal++)
	{
		start_command();
		if (StatementTimeout > 0)
			enable_timeout_after(STATEMENT_TIMEOUT, StatementTimeout);
		MemoryContextSwitchTo(MessageContext);
		(void) run_simple(&query, ordinal, NULL);
	}
	debug_query_string = NULL;
}

void
rerun_commit_left_open(void)
{
	recording.left_open = false;
	EndImplicitTransactionBlock();
	CommitTransactionCommand();
}
