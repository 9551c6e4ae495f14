/*-------------------------------------------------------------------------
 *
 * row_window.c
 *		Cluster-wide row locks for a plan node; see row_window.h.
 *
 * The cluster-wide lock is taken first. Once it is granted, everything that
 * the previous holder committed has been applied here. PostgreSQL's own row
 * lock, taken next, therefore finds the latest row version and rechecks it
 * (EvalPlanQual), just as after waiting for a local session. A queue job that
 * another member has completed meanwhile is skipped, and certification has
 * nothing to refuse.
 *
 * Each lock request is a log entry, so we read candidates ahead and lock them
 * in one request: as many as are certain to be asked for, up to MAX_ROWS. With
 * SKIP LOCKED we read more, and the leader grants the first free ones. Further
 * candidates are requested on demand, since a locked candidate may fail the
 * recheck.
 *
 * The client must not be able to tell (read_ahead.c). If an error is the only
 * risk, as in SET n = n + 1, we read no row that the node might not reach, and
 * keep an error back until it has dealt with the rows before.
 *
 * A rescanned node must not return rows that were read ahead earlier.
 *
 * Locks are held until end of transaction. FOR KEY SHARE, as used by foreign
 * keys, is left to certification. So is a change without a locking clause under
 * quorum.row_locks = auto, and under adaptive if the lock service finds the row
 * cold.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/snapmgr.h"

#include "node/databases/databases.h"
#include "node/writer/writer.h"
#include "rows/store/apply.h"
#include "feature.h"
#include "pg/rescan_count.h"
#include "rows/keys.h"
#include "rows/locks/read_ahead.h"
#include "rows/locks/row_window.h"
#include "rows/session.h"
#include "rows/cover.h"
#include "rows/tables.h"

#define MAX_ROWS		ROW_LOCKS_AT_ONCE
#define SKIP_AHEAD		32		/* candidates for the first free row */

typedef struct Candidate
{
	TupleTableSlot *slot;
	Relation	rel;			/* of the row to be locked; NULL: there is none */
	ItemPointerData tid;
	bool		taken;
	char		name[KEYS_ROW_NAME_LEN];
} Candidate;

struct RowWindow
{
	PlanState  *input;
	ExecProcNodeMtd next;
	void	   *node;
	RowsOfCandidate rows_of;
	LockWaitPolicy policy;		/* of all rows, if single */
	bool		single;
	RowLockCause cause;			/* of the last row that was added */
	LimitState *limit;
	RowDemand	demand;			/* on the limit, or else on the node */
	ErrorData  *error;			/* of the row behind the last candidate */
	double		loops;			/* of the input, when it was read last */
	bool		ended;
	int			at;				/* next to be returned */
	int			tried;			/* earlier candidates are locked or skipped */
	int			count;
	int			nused;			/* further candidates are not initialized */
	Candidate  *adding;			/* while rows_of runs */
	Candidate	candidates[MAX_ROWS];
};

uint64		row_window_fetch_count = 0;

bool
row_window_is_wanted(RowLockCause cause)
{
	const bool	is_auto = quorum_row_locks == QUORUM_ROW_LOCKS_AUTO;

	if (quorum_row_locks == QUORUM_ROW_LOCKS_CERTIFIED || (is_auto && cause == ROW_LOCK_CHANGE) ||
		replication_is_applying() || !node_in_cluster() || cover_is_complete())
		return false;

	/* PostgreSQL's own locks reach all clients that can write. */
	if (is_auto && (writer_is_single() || node_is_alone()))
		return false;

	/* No subscription or job of another member writes there, so the writer's own locks suffice. */
	return !session_in_further_database();
}

RowWindow *
row_window_create(PlanState *input, ExecProcNodeMtd next, void *node, RowsOfCandidate rows_of,
				  LockWaitPolicy policy, bool single, LimitState *limit, PlanState *top)
{
	MemoryContext old = MemoryContextSwitchTo(input->state->es_query_cxt);
	RowWindow  *w = palloc(sizeof(RowWindow));

	memset(w, 0, offsetof(RowWindow, candidates));
	w->input = input;
	w->next = next;
	w->node = node;
	w->rows_of = rows_of;
	w->policy = policy;
	w->single = single;
	w->limit = limit;
	w->demand = top ? read_ahead_demand(top, limit ? &limit->ps : node) : DEMAND_ALL;
	rescan_count_begin(input);
	MemoryContextSwitchTo(old);
	return w;
}

/* ---------- locks ---------- */

static void
refuse_nowait(Relation rel)
{
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("could not obtain lock on row in relation \"%s\"",
					RelationGetRelationName(rel)),
			 errdetail("A transaction of the cluster holds it; see quorum.locks.")));
}

/* Locks one row by a request of its own. False: it is to be skipped. */
static bool
lock_by_itself(Relation rel, const char *name, RowLockCause cause, LockWaitPolicy policy)
{
	bool		taken = true;

	if (policy == LockWaitSkip)
		(void) features_lock_free_rows(&name, 1, 1, cause, &taken);
	else if (!features_lock_rows(&name, 1, cause, policy == LockWaitError))
		refuse_nowait(rel);
	return taken;
}

/* Who has written a version of a row? */
typedef enum RowVersion
{
	VERSION_GONE,
	VERSION_OF_OTHER,			/* another transaction */
	VERSION_UPDATED,			/* this one */
	VERSION_INSERTED			/* this one, so that no other can see the row */
} RowVersion;

static RowVersion
name_version(Relation rel, ItemPointer tid, char *name)
{
	TupleTableSlot *row = table_slot_create(rel, NULL);
	RowVersion	version = VERSION_GONE;

	if (table_tuple_fetch_row_version(rel, tid, SnapshotAny, row))
	{
		HeapTupleHeader tuple = ExecFetchSlotHeapTuple(row, false, NULL)->t_data;

		if (!TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple)))
			version = VERSION_OF_OTHER;
		else
			version = (tuple->t_infomask & HEAP_UPDATED) != 0 ? VERSION_UPDATED : VERSION_INSERTED;
		keys_row_name(keys_plan(rel), row, name);
	}
	ExecDropSingleTupleTableSlot(row);
	return version;
}

bool
row_window_name(Relation rel, ItemPointer tid, char *name)
{
	return name_version(rel, tid, name) != VERSION_GONE;
}

/*
 * A row without a key gets a new name with each change. If the previous holder has changed it,
 * PostgreSQL is going to lock the latest version, so we need the lock of that name too. False: the
 * row is to be skipped.
 */
static bool
lock_later_names(Candidate *c, RowLockCause cause, LockWaitPolicy policy)
{
	char		latest[KEYS_ROW_NAME_LEN];

	while (cause != ROW_LOCK_CHANGE && keys_plan(c->rel)->keyless)
	{
		TableScanDesc scan = table_beginscan_tid(c->rel, SnapshotSelf);

		table_tuple_get_latest_tid(scan, &c->tid);
		table_endscan(scan);
		if (!row_window_name(c->rel, &c->tid, latest) || strcmp(latest, c->name) == 0)
			break;
		strlcpy(c->name, latest, sizeof(c->name));
		if (!lock_by_itself(c->rel, latest, cause, policy))
			return false;
	}
	return true;
}

void
row_window_add(RowWindow *w, Relation rel, ItemPointer tid, RowLockCause cause,
			   LockWaitPolicy policy)
{
	Candidate  *c = w->adding;
	const RelPlan *plan = keys_plan(rel);
	const bool	locks_all = quorum_row_locks == QUORUM_ROW_LOCKS_CLUSTER;
	RowVersion	version;

	/* The extension's own queries are written for certification. */
	if (plan->kind != REL_REPLICATED || !c->taken ||
		(quorum_row_locks == QUORUM_ROW_LOCKS_AUTO && plan->table_id >= TABLES_FIRST_OWN_ID))
		return;
	version = name_version(rel, tid, c->name);
	if (version == VERSION_GONE)
		return;

	/*
	 * A transaction neither skips nor waits for a row that it has written. The cluster's lock may
	 * belong to a session that is waiting for this very transaction.
	 */
	if (version != VERSION_OF_OTHER && cause != ROW_LOCK_CHANGE && !locks_all)
	{
		if (version == VERSION_UPDATED)
			(void) lock_by_itself(rel, c->name, cause, LockWaitSkip);
		return;
	}
	w->cause = cause;
	c->rel = rel;
	c->tid = *tid;
	if (w->single)
		return;

	/* A query that locks rows of several tables locks each row immediately. */
	c->taken = lock_by_itself(rel, c->name, cause, policy) && lock_later_names(c, cause, policy);
	c->rel = NULL;
}

/* How many more rows the node is certain to be asked for, at most MAX_ROWS. */
static int
rows_wanted(const RowWindow *w)
{
	int64		wanted = MAX_ROWS;

	if (!w->single || w->demand == DEMAND_ONE || (w->demand == DEMAND_WITH_QUERY && row_window_fetch_count != 0))
		return 1;
	if (w->limit != NULL && !w->limit->noCount)
		wanted = Min(wanted, w->limit->offset + w->limit->count - w->limit->position);
	if (w->demand == DEMAND_FETCHED && row_window_fetch_count != 0)
		wanted = Min(wanted, (int64) Min(row_window_fetch_count - w->input->state->es_processed, MAX_ROWS));
	return (int) Max(wanted, 1);
}

/* Locks the candidates from `tried` on, or a part of them. */
static void
lock_candidates(RowWindow *w, int wanted)
{
	const char *names[MAX_ROWS];
	int			places[MAX_ROWS];
	bool		taken[MAX_ROWS];
	int			n = 0;
	int			done;

	for (int i = w->tried; i < w->count; i++)
	{
		if (w->candidates[i].rel == NULL)
			continue;
		names[n] = w->candidates[i].name;
		places[n++] = i;
	}
	done = n;
	if (n > 0 && w->policy == LockWaitSkip)
	{
		done = features_lock_free_rows(names, n, wanted, w->cause, taken);
		for (int i = 0; i < done; i++)
			w->candidates[places[i]].taken = taken[i];
	}
	else if (n > 1 && w->cause != ROW_LOCK_CHANGE && w->policy == LockWaitBlock)
	{
		/*
		 * A request that waits for several rows is in the queue of each. It would deadlock with
		 * the holder of the first row who comes for the second, although both keep the order.
		 */
		if (!features_lock_rows(names, n, w->cause, true))
		{
			done = 1;
			(void) features_lock_rows(names, 1, w->cause, false);
		}
	}
	else if (n > 0 && !features_lock_rows(names, n, w->cause, w->policy == LockWaitError))
		refuse_nowait(w->candidates[places[0]].rel);
	w->tried = done < n ? places[done] : w->count;
}

/* ---------- candidates ---------- */

/* The same kind of slot as the input's: expressions above may be compiled for it. */
static TupleTableSlot *
keep_slot(RowWindow *w, Candidate *c, TupleTableSlot *slot)
{
	if (c->slot == NULL)
	{
		bool		fixed;
		const TupleTableSlotOps *ops = ExecGetResultSlotOps(w->input, &fixed);
		MemoryContext old = MemoryContextSwitchTo(w->input->state->es_query_cxt);

		c->slot = ExecAllocTableSlot(&w->input->state->es_tupleTable, slot->tts_tupleDescriptor,
									 fixed ? ops : &TTSOpsMinimalTuple);
		MemoryContextSwitchTo(old);
	}
	return ExecCopySlot(c->slot, slot);
}

static void
discard_returned(RowWindow *w)
{
	Candidate	kept[MAX_ROWS];
	int			left = w->count - w->at;

	if (w->at > 0)
	{
		memcpy(kept, w->candidates, w->at * sizeof(Candidate));
		memmove(w->candidates, w->candidates + w->at, left * sizeof(Candidate));
		memcpy(w->candidates + left, kept, w->at * sizeof(Candidate));	/* for their slots */
		w->count = left;
		w->tried -= w->at;
		w->at = 0;
	}
}

static bool
is_error_of_value(int code)
{
	int			category = ERRCODE_TO_CATEGORY(code);

	return category == ERRCODE_DATA_EXCEPTION || category == ERRCODE_FEATURE_NOT_SUPPORTED ||
		category == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION || category == ERRCODE_PROGRAM_LIMIT_EXCEEDED;
}

/*
 * Returns NULL after an error, and keeps that. No subtransaction is needed: the
 * input runs no query of its own, is not called again, and the statement is going
 * to fail. But an index may have been comparing values on a locked page.
 */
static TupleTableSlot *
next_or_error(RowWindow *w)
{
	MemoryContext context = CurrentMemoryContext;
	TupleTableSlot *volatile slot = NULL;

	PG_TRY();
	{
		slot = w->next(w->input);
	}
	PG_CATCH();
	{
		if (!is_error_of_value(geterrcode()))
			PG_RE_THROW();
		LWLockReleaseAll();
		MemoryContextSwitchTo(w->input->state->es_query_cxt);
		w->error = CopyErrorData();
		FlushErrorState();
		MemoryContextSwitchTo(context);
	}
	PG_END_TRY();
	return slot;
}

static void
read_candidates(RowWindow *w, int size, bool keeps_error)
{
	while (w->count < size && !w->ended)
	{
		TupleTableSlot *slot = keeps_error ? next_or_error(w) : w->next(w->input);
		Candidate  *c = &w->candidates[w->count];

		if (TupIsNull(slot))
		{
			w->ended = true;
			break;
		}
		if (w->count == w->nused)
			w->candidates[w->nused++].slot = NULL;
		slot = keep_slot(w, c, slot);
		c->rel = NULL;
		c->taken = true;
		w->adding = c;
		w->rows_of(w, w->node, slot);
		w->count++;
	}
}

/* Behind the candidate that the node is asking for. */
static void
read_ahead(RowWindow *w, int wanted)
{
	int			size = w->single && w->policy == LockWaitSkip ? Min(Max(2 * wanted, SKIP_AHEAD), MAX_ROWS) : wanted;
	ReadAheadRisk risk;

	if (w->ended || w->count >= size)
		return;
	risk = read_ahead_risk(w->input);
	if (risk == READ_AHEAD_SAFE)
		read_candidates(w, size, false);
	else if (risk == READ_AHEAD_MAY_FAIL)
		read_candidates(w, wanted, true);
}

TupleTableSlot *
row_window_next(RowWindow *w)
{
	if (w->loops != rescan_count(w->input))
	{
		Assert(w->error == NULL);
		w->loops = rescan_count(w->input);
		w->at = w->tried = w->count = 0;
		w->ended = false;
	}
	for (;;)
	{
		int			wanted;

		while (w->at < w->tried)
		{
			Candidate  *c = &w->candidates[w->at++];

			if (c->taken && (c->rel == NULL || lock_later_names(c, w->cause, w->policy)))
				return c->slot;
		}
		discard_returned(w);
		read_candidates(w, 1, false);
		if (w->count == 0 && w->error != NULL)
			ReThrowError(w->error);
		if (w->count == 0)
			return NULL;
		wanted = rows_wanted(w);
		read_ahead(w, wanted);
		lock_candidates(w, wanted);
	}
}
