/*-------------------------------------------------------------------------
 *
 * record.c
 *		Recording the statements of a client's transaction.
 *
 * We do not see the client's messages. A statement begins when one of our hooks
 * is first called in its portal, and ends with CommandComplete. What does not
 * fit that pattern makes the recording incomplete, and so forbids a replay: a
 * statement that ends without having begun, a second Execute of one portal, a
 * procedure that commits, an error that the client has seen.
 *
 * Most transactions are a lone read: one prepared SELECT. Its portal has all that a step
 * needs, so we make the step only if the statement fails or the transaction goes on.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/datum.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "ddl/ddl.h"
#include "node/apply_conflict.h"
#include "node/databases/databases.h"
#include "pg/open_cursors.h"
#include "replay/replay_internal.h"
#include "settings.h"

typedef struct KnownType
{
	Oid			type;
	int16		len;
	bool		by_value;
} KnownType;

Recording	recording;
ReplayPhase replay_phase = REPLAY_RECORDING;
MemoryContext recording_context = NULL;

/* The client's statement, recorded or not. These outlast a transaction. */
static bool in_statement = false;
static bool is_simple = false;
static int	next_ordinal = 0;	/* within a simple query; -1: not known */
static bool conforming_strings; /* when its text was parsed */
static bool chains = false;		/* the next transaction has no BEGIN */

void
recording_clear(void)
{
	output_detach();
	memset(&recording, 0, sizeof(recording));
	MemoryContextReset(recording_context);
	recording.held_cursors = open_cursors_held_state();
}

static bool
mode_allows_replay(void)
{
	return quorum_replay >= (recording.is_block ? QUORUM_REPLAY_TRANSACTION : QUORUM_REPLAY_STATEMENT);
}

bool
recording_is_replayable(void)
{
	return !recording.forbidden && recording.steps != NIL && mode_allows_replay();
}

uint32
recording_shape(TupleDesc desc)
{
	uint32		hash = 0;

	for (int i = 0; desc != NULL && i < desc->natts; i++)
	{
		const FormData_pg_attribute *column = TupleDescAttr(desc, i);
		const char *name = NameStr(column->attname);

		hash = hash_combine(hash, hash_bytes((const unsigned char *) name, (int) strlen(name)));
		hash = hash_combine(hash_combine(hash, column->atttypid), column->atttypmod);
	}
	return hash;
}

static bool
has_room(Size size)
{
	return MemoryContextMemAllocated(recording_context, false) + size <= (Size) quorum_max_replay_size_kb * 1024;
}

/* Most parameters are of a few built-in types, and a lookup in the catalog cache would cost more than the copy. */
static KnownType *
place_of_type(Oid type)
{
	static KnownType known[32];

	return &known[type % lengthof(known)];
}

static Datum
copy_value(Datum value, Oid type)
{
	KnownType  *known = place_of_type(type);

	if (known->type != type)
	{
		known->type = InvalidOid;
		get_typlenbyval(type, &known->len, &known->by_value);
		known->type = type < FirstGenbkiObjectId ? type : InvalidOid;
	}
	return known->by_value ? value : datumCopy(value, false, known->len);
}

static Size
params_size(const ParamListInfoData *params)
{
	return params == NULL ? 0 : offsetof(ParamListInfoData, params) + params->numParams * sizeof(ParamExternData);
}

/* Copies to *room, and advances that. */
static void *
place(char **room, const void *data, Size size)
{
	void	   *copy = *room;

	*room += size;
	return memcpy(copy, data, size);
}

/* One allocation, with its parts in the order of their alignment. source: NULL for the portal's. */
static ReplayStep *
make_step(Portal portal, const char *source, uint64 count)
{
	ParamListInfo params = is_simple ? NULL : portal->portalParams;
	int			nformats = is_simple || portal->tupDesc == NULL ? 0 : portal->tupDesc->natts;
	Size		source_size = source != NULL ? 0 : strlen(portal->sourceText) + 1;
	Size		name_size = portal->name[0] == '\0' ? 0 : strlen(portal->name) + 1;
	Size		statement_size = portal->prepStmtName == NULL ? 0 : strlen(portal->prepStmtName) + 1;
	Size		size = sizeof(ReplayStep) + params_size(params) + nformats * sizeof(int16) + source_size + name_size + statement_size;
	ReplayStep *step = has_room(size) ? palloc(size) : NULL;
	char	   *room;

	if (step == NULL)
		return NULL;
	room = (char *) (step + 1);
	*step = (ReplayStep) {.ordinal = is_simple ? next_ordinal : -1,.nformats = nformats};
	if (params != NULL)
	{
		Assert(params->paramFetch == NULL); /* they are those of a Bind message */
		step->params = place(&room, params, params_size(params));
		for (ParamExternData *param = step->params->params; param < step->params->params + params->numParams; param++)
			if (!param->isnull && OidIsValid(param->ptype))
				param->value = copy_value(param->value, param->ptype);
	}
	if (nformats > 0)
		step->formats = place(&room, portal->formats, nformats * sizeof(int16));
	step->source = source != NULL ? source : place(&room, portal->sourceText, source_size);
	step->portal_name = name_size == 0 ? "" : place(&room, portal->name, name_size);
	step->statement_name = statement_size == 0 ? NULL : place(&room, portal->prepStmtName, statement_size);
	step->conforming_strings = is_simple ? conforming_strings : standard_conforming_strings;
	if (!is_simple)
	{
		step->shape = recording_shape(portal->tupDesc);

		/* Other portals run to their end at once, so `count` is not the client's limit there. */
		step->max_rows = portal->strategy == PORTAL_ONE_SELECT ? count : 0;
	}
	return step;
}

static pg_noinline bool
add_step(Portal portal, uint64 count)
{
	const ReplayStep *last = recording.steps != NIL ? llast(recording.steps) : NULL;
	bool		same_query = is_simple && last != NULL && next_ordinal > 0 && last->ordinal == next_ordinal - 1;
	MemoryContext old = MemoryContextSwitchTo(recording_context);
	ReplayStep *step = make_step(portal, same_query ? last->source : NULL, count);

	if (step != NULL)
	{
		step->number = list_length(recording.steps);
		step->in_block = IsTransactionBlock();
		step->started = GetCurrentStatementStartTimestamp();
		recording.began = GetCurrentTransactionStartTimestamp();
		recording.steps = lappend(recording.steps, step);
		recording.current = step;
	}
	MemoryContextSwitchTo(old);
	return step != NULL && has_room(0);
}

static bool
can_record(Portal portal, Node *utility)
{
	if (recording.forbidden || !portal->atStart || (is_simple && next_ordinal < 0))
		return false;
	if (portal->tupDesc != NULL && portal->formats == NULL)
		return false;			/* an Execute message names a function's cursor */

	/* If the transaction has written before its first step, a replay would lack that change. */
	if (recording.steps == NIL && (!session_in_replicated_database() || TransactionIdIsValid(GetTopTransactionIdIfAny())))
		return false;

	/* It may be SET LOCAL quorum.replay. */
	return mode_allows_replay() || (recording.is_block && utility != NULL && IsA(utility, VariableSetStmt));
}

bool
replay_begins_lone_read(void)
{
	Portal		portal = ActivePortal;
	const ParamListInfoData *params = portal->portalParams;

	if (replay_phase != REPLAY_AT_REST || recording.forbidden || portal->strategy != PORTAL_ONE_SELECT || portal->cplan == NULL ||
		portal->formats == NULL)
		return false;

	/* The step may have to be made while an error is reported, where the catalogs cannot be read. */
	for (int i = 0; params != NULL && i < params->numParams; i++)
		if (place_of_type(params->params[i].ptype)->type != params->params[i].ptype)
			return false;
	replay_enter(REPLAY_RECORDING);
	is_simple = false;
	in_statement = true;
	recording.stepless = portal;
	return true;
}

void
recording_make_step(void)
{
	Portal		portal = recording.stepless;

	recording.stepless = NULL;
	if (portal != NULL && !recording.forbidden && !add_step(portal, 0))
		recording.forbidden = true;
}

/* Called for all queries and utility statements, of which the outermost one in the client's portal counts. */
void
recording_statement(Node *utility, uint64 count)
{
	Portal		portal = ActivePortal;

	replay_end_rest();
	if (replay_phase != REPLAY_RECORDING)
		return;
	if (in_statement)
		return;
	if (debug_query_string == NULL)
	{
		/* A deferred trigger at Sync, unless it is a FunctionCall message. */
		recording.committing |= DatumGetInt32(pg_trigger_depth(NULL)) > 0;
		return;
	}
	if (!PortalIsValid(portal) || portal->status != PORTAL_ACTIVE ||
		(portal->sourceText != debug_query_string && strcmp(portal->sourceText, debug_query_string) != 0))
		return;
	in_statement = true;
	is_simple = portal->cplan == NULL;
	if (next_ordinal == 0)
		conforming_strings = standard_conforming_strings;
	recording.committing = false;
	recording.forbidden = !can_record(portal, utility) || !add_step(portal, count);
}

bool
replay_postpones_error(void)
{
	MemoryContext old;

	replay_end_rest();
	if (MyBackendType != B_BACKEND || replay_phase != REPLAY_RECORDING || in_statement ||
		recording.forbidden || (recording.is_block && !conflict_is_rolled_back()) || !mode_allows_replay())
		return false;
	old = MemoryContextSwitchTo(recording_context);
	recording.postponed = CopyErrorData();
	MemoryContextSwitchTo(old);
	FlushErrorState();
	return true;
}

bool
replay_is_running(void)
{
	return replay_phase >= REPLAY_BEHIND;
}

/* The client's statement has failed, or its replay has ended. */
void
recording_interrupted(void)
{
	in_statement = false;
	recording.current = NULL;
	recording.stepless = NULL;
}

void
recording_resume_at(int ordinal)
{
	next_ordinal = ordinal;
}

/* At CommandComplete or PortalSuspended. */
void
recording_statement_done(bool suspended)
{
	ReplayStep *step = recording.current;

	if (suspended && step != NULL)
	{
		/* A replay has to stop after as many rows. */
		step->max_rows = step->rows;

		/* We would not know whether the client has closed it. */
		recording.forbidden |= step->portal_name[0] != '\0';
	}
	if (replay_phase != REPLAY_RECORDING)
		return;
	if (!in_statement)
	{
		recording.forbidden = true;
		next_ordinal = -1;
	}
	else if (is_simple && next_ordinal >= 0)
		next_ordinal++;
	recording_interrupted();
}

void
recording_chain(void)
{
	chains = true;
}

void
recording_transaction_end(void)
{
	recording_clear();
	recording.forbidden = chains || ddl_utility_depth > 0;	/* a procedure goes on */
	chains = false;
}

/* At ReadyForQuery. */
void
recording_ready(char status)
{
	recording_interrupted();
	next_ordinal = 0;
	chains = false;
	recording.committing = false;
	if (status == 'I')
	{
		recording_clear();
		replay_enter(REPLAY_AT_REST);
	}
	else if (recording.steps == NIL)
		recording.forbidden = true;
}
