/*-------------------------------------------------------------------------
 *
 * rerun.c
 *		Executing recorded statements.
 *
 * This follows exec_simple_query() and exec_execute_message(), which are private
 * to postgres.c. A statement that is still prepared is bound again, and any
 * other is planned from its text.
 *
 * We are called at ReadyForQuery or in place of reading a message,
 * where PostgreSQL has no command open, and leave none open either.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/printtup.h"
#include "access/xact.h"
#include "commands/prepare.h"
#include "miscadmin.h"
#include "parser/analyze.h"
#include "parser/parser.h"
#include "pgstat.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

#include "compat.h"
#include "pg/start_time.h"
#include "replay/replay_internal.h"

/* A query string, in rerun_context, where it outlasts the recording. */
typedef struct ParsedQuery
{
	const char *recorded;
	char	   *source;
	List	   *statements;
} ParsedQuery;

MemoryContext rerun_context = NULL;

static bool command_started = false;

static void
start_command(void)
{
	MemoryContextSwitchTo(rerun_context);
	if (!command_started)
		StartTransactionCommand();
	command_started = true;
	MemoryContextSwitchTo(rerun_context);
}

/* Commits, unless in a block. */
static void
finish_command(void)
{
	if (get_timeout_active(STATEMENT_TIMEOUT))
		disable_timeout(STATEMENT_TIMEOUT, false);
	MemoryContextSwitchTo(rerun_context);
	if (command_started)
		CommitTransactionCommand();
	command_started = false;
}

/*
 * Parses a step's query string, unless the step before had the same. Earlier statements of the
 * transaction may have changed standard_conforming_strings, so use the value from when the string
 * arrived. The client has had the parser's notices, and must not get them twice.
 */
static void
parse(ParsedQuery *query, const ReplayStep *step)
{
	const bool	conforming_strings = standard_conforming_strings;
	const int	min_messages = client_min_messages;

	if (query->statements != NIL && query->recorded == step->source)
		return;
	debug_query_string = NULL;
	MemoryContextReset(rerun_context);
	MemoryContextSwitchTo(rerun_context);
	query->recorded = step->source;
	query->source = pstrdup(step->source);
	debug_query_string = query->source;
	pgstat_report_activity(STATE_RUNNING, query->source);
	standard_conforming_strings = step->conforming_strings;
	client_min_messages = ERROR;
	PG_TRY();
	{
		query->statements = pg_parse_query(query->source);
	}
	PG_FINALLY();
	{
		standard_conforming_strings = conforming_strings;
		client_min_messages = min_messages;
	}
	PG_END_TRY();
}

/*
 * Returns the client's prepared statement for this step, or NULL if the client has closed it or
 * reused its name. It is better than the text, because its constants were read under the settings
 * of the time at which it was prepared.
 */
static CachedPlanSource *
still_prepared(const ReplayStep *step, const Oid *types, int nparams)
{
	PreparedStatement *found = step != NULL && step->statement_name != NULL ? FetchPreparedStatement(step->statement_name, false) : NULL;
	CachedPlanSource *prepared = found != NULL ? found->plansource : NULL;

	if (prepared == NULL || strcmp(prepared->query_string, step->source) != 0 || prepared->num_params != nparams)
		return NULL;
	return nparams == 0 || memcmp(prepared->param_types, types, nparams * sizeof(Oid)) == 0 ? prepared : NULL;
}

/* Plans the statement and starts a portal for it. `step` is NULL for a simple query. */
static Portal
make_portal(const char *name, const char *source, RawStmt *statement, const ReplayStep *step)
{
	Portal		portal = CreatePortal(name, true, true);
	MemoryContext old = MemoryContextSwitchTo(portal->portalContext);
	ParamListInfo params = step != NULL ? copyParamList(step->params) : NULL;
	int			nparams = params != NULL ? params->numParams : 0;
	Oid		   *types = palloc_array(Oid, nparams + 1);
	bool		needs_snapshot = analyze_requires_snapshot(statement);
	CachedPlanSource *prepared;

	for (int i = 0; i < nparams; i++)
		types[i] = params->params[i].ptype;
	if (step != NULL)
		source = pstrdup(source);	/* a suspended portal outlasts it */
	if (needs_snapshot)
		PushActiveSnapshot(GetTransactionSnapshot());
	prepared = still_prepared(step, types, nparams);
	if (prepared != NULL)
	{
		CachedPlan *plan = GetCachedPlan(prepared, params, NULL, NULL);

		PortalDefineQuery(portal, NULL, source, prepared->commandTag, plan->stmt_list, plan);
	}
	else
	{
		CommandTag	tag = CreateCommandTag(statement->stmt);
		List	   *queries = pg_analyze_and_rewrite_fixedparams(step != NULL ? copyObject(statement) : statement, source, types, nparams, NULL);

		PortalDefineQuery(portal, NULL, source, tag, pg_plan_queries(queries, source, CURSOR_OPT_PARALLEL_OK, params), NULL);
	}
	if (needs_snapshot)
		PopActiveSnapshot();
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

/*
 * Runs statement number `ordinal` of a query string. `step` is its recording, or NULL if the
 * statement has not run before. Returns false if the results differ from those that the client has.
 */
static bool
run_simple(const ParsedQuery *query, int ordinal, const ReplayStep *step)
{
	RawStmt    *statement = list_nth_node(RawStmt, query->statements, ordinal);
	int16		format = simple_format(statement->stmt);
	QueryCompletion qc;
	Portal		portal;

	/* The statements of one string form one transaction, as in exec_simple_query(). */
	if (list_length(query->statements) > 1)
		BeginImplicitTransactionBlock();
	portal = make_portal("", query->source, statement, NULL);
	PortalSetResultFormat(portal, 1, &format);
	(void) run_portal(portal, DestRemote, 0, &qc);

	/* Compare before the commit below, after which a difference could not be undone. */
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

	/* The client has had the columns described, and would misread rows of another shape. */
	if (recording_shape(portal->tupDesc) != step->shape)
		return false;
	PortalSetResultFormat(portal, step->nformats, step->formats);
	if (!run_portal(portal, DestRemoteExecute, step->max_rows, &qc))
	{
		/* The Execute message had a row limit, and the client may go on with another. */
		(void) output_put('s', "", 0);
		recording_statement_done(true);
		return true;
	}
	if (IsA(statement->stmt, TransactionStmt))
		finish_command();
	else
	{
		CommandCounterIncrement();

		/* As in exec_execute_message(): a later statement must know that it is not the first. */
		MyXactFlags |= XACT_FLAGS_PIPELINING;
	}
	EndCommand(&qc, DestRemote, false);
	return true;
}

static bool
run_step(ParsedQuery *query, ReplayStep *step, TimestampTz deadline)
{
	bool		same;

	start_command();
	if (step->in_block)
		BeginImplicitTransactionBlock();

	/* now() stays, as after waiting for a lock. */
	start_time_set(recording.began, step->started);
	if (deadline != 0)
		enable_timeout_at(STATEMENT_TIMEOUT, deadline);
	output_replies_before(step->number);

	/* From here on, the attempt produces what the client is still waiting for. */
	if (replay_phase == REPLAY_BEHIND && step == llast(recording.steps) && !step->seen_whole)
		replay_enter(REPLAY_AHEAD);
	recording.current = step;
	parse(query, step);
	same = step->ordinal >= 0 ? run_simple(query, step->ordinal, step) : run_extended(query, step);
	recording.current = NULL;
	return same && output_matches(step, true);
}

bool
rerun_steps(bool synced, TimestampTz deadline)
{
	ParsedQuery query = {0};

	command_started = false;
	foreach_ptr(ReplayStep, step, recording.steps)
	{
		if (!run_step(&query, step, deadline))
			return false;
	}
	output_replies_before(INT_MAX);
	if (replay_phase == REPLAY_BEHIND)
		replay_enter(REPLAY_AHEAD);

	/* Only a block can stay open without PostgreSQL's main loop knowing. */
	if (command_started && synced)
		EndImplicitTransactionBlock();
	else if (command_started)
		BeginImplicitTransactionBlock();
	recording.left_open = command_started && !synced;
	finish_command();
	debug_query_string = NULL;
	return true;
}

void
rerun_rest(const ReplayStep *step)
{
	ParsedQuery query = {0};

	command_started = false;
	parse(&query, step);
	for (int ordinal = step->ordinal + 1; ordinal < list_length(query.statements); ordinal++)
	{
		start_command();
		if (StatementTimeout > 0)
			enable_timeout_after(STATEMENT_TIMEOUT, StatementTimeout);

		/* These statements are new, so there is nothing to compare. */
		(void) run_simple(&query, ordinal, NULL);
	}
	debug_query_string = NULL;
}

/*
 * Commits an implicit transaction that a replay has left open for the rest of a pipeline. Sync
 * would not, since the main loop does not know of that transaction.
 */
void
rerun_commit_left_open(void)
{
	recording.left_open = false;
	EndImplicitTransactionBlock();
	CommitTransactionCommand();
}
