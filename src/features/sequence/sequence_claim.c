/*-------------------------------------------------------------------------
 *
 * sequence_claim.c
 *		Log entries that advance sequences.
 *
 * PostgreSQL's own sequence relation says on each member how far the cluster
 * has claimed the values; only entries of the log move it:
 *
 *	_claim_sequence		a block for one member, after all earlier blocks; and the
 *						other steps by which members take turns (sequence_turn.c)
 *	_set_sequence		setval(), and where a transaction leaves a sequence that it has
 *						created or restarted
 *
 * A claim names its values. They are unique if no other entry has moved the
 * sequence since it was read, so claims are certified: each has an exclusive
 * key of the sequence, with the index that was applied before the relation was
 * read. A refused claim is repeated. Entries have absolute values, so a member
 * that applies them again after a crash, with a relation that has lost its
 * last changes or not, ends where the others are.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_sequence.h"
#include "common/int.h"
#include "commands/sequence.h"
#include "fmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "rows/store/apply_handover.h"
#include "ddl/ddl.h"
#include "rows/capture.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences_internal.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "rows/internal_entry.h"
#include "rows/writeset_build.h"

PG_FUNCTION_INFO_V1(quorum_do_claim_sequence);
PG_FUNCTION_INFO_V1(quorum_do_set_sequence);

#define BLOCKS_OF_RANGE	64		/* a block is at most this part of a
								 * sequence's values */
#define AHEAD_WAIT_US	INT64CONST(2000000) /* a claim that has not arrived by
											 * then was refused */

/* In place of the incarnation: the claim gives no block, its last value is in use already. */
#define CLAIM_OF_DRAWN	(-1)
#define CLAIM_OF_SET	(-2)

/* Otherwise that argument has the SequenceStep above the 32 bits of the incarnation. */
#define STEP_SHIFT		32

typedef struct AppliedStep
{
	SequenceStep step;
	uint32		node;
	SequenceBlock block;		/* of a recall: `first` is the supposed holder */
	char	   *name;			/* of a recall */
} AppliedStep;

/* What the apply worker's transaction has done, for its commit. In TopTransactionContext. */
static List *applied = NIL;
static List *recalls = NIL;

/* This transaction sets a sequence of which another member may have an open block. */
static bool ends_turn = false;

/* ---------- where a sequence stands ---------- */

void
sequence_read_position(Relation rel, SequencePosition *at)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, SnapshotAny, 0, NULL);
	bool		isnull;

	if (!table_scan_getnextslot(scan, ForwardScanDirection, slot))
		elog(ERROR, "sequence \"%s\" is empty", RelationGetRelationName(rel));
	at->last_value = DatumGetInt64(slot_getattr(slot, SEQ_COL_LASTVAL, &isnull));
	at->is_called = DatumGetBool(slot_getattr(slot, SEQ_COL_CALLED, &isnull));
	at->maybe_set = DatumGetInt64(slot_getattr(slot, SEQ_COL_LOG, &isnull)) == 0;
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
}

static void
set_here(Oid seq, int64 value, bool is_called)
{
	(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(seq), Int64GetDatum(value), BoolGetDatum(is_called));
}

Oid
sequence_storage(Oid seq)
{
	return GetSysCacheOid1(RELOID, Anum_pg_class_relfilenode, ObjectIdGetDatum(seq));
}

FormData_pg_sequence
sequence_definition(Oid seq)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(seq));
	FormData_pg_sequence form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", seq);
	form = *(Form_pg_sequence) GETSTRUCT(tuple);
	ReleaseSysCache(tuple);
	return form;
}

/*
 * The values behind the position, up to `count`. False: there are none, and the sequence
 * does not cycle. Differences are unsigned: the range may be that of all integers.
 */
static bool
next_values(const FormData_pg_sequence *form, const SequencePosition *at, uint32 count, SequenceBlock *block)
{
	bool		up = form->seqincrement > 0;
	uint64		step = up ? (uint64) form->seqincrement : -(uint64) form->seqincrement;
	uint64		range = ((uint64) form->seqmax - (uint64) form->seqmin) / step;
	uint64		left;

#define DISTANCE(from) (up ? (uint64) form->seqmax - (uint64) (from) : (uint64) (from) - (uint64) form->seqmin)

	block->increment = form->seqincrement;
	block->first = at->last_value;
	if (at->is_called && DISTANCE(at->last_value) >= step)
		block->first += form->seqincrement;
	else if (at->is_called)
	{
		if (!form->seqcycle)
			return false;
		block->first = up ? form->seqmin : form->seqmax;
	}
	left = DISTANCE(block->first) / step;
	count = (uint32) Min((uint64) count, range / BLOCKS_OF_RANGE + 1);
	block->count = (uint32) Min((uint64) count - 1, left) + 1;
	return true;
#undef DISTANCE
}

/* ---------- sessions: claims ---------- */

/* A copy of an object's catalog row without this transaction's changes. NULL: it is new. */
static HeapTuple
committed_row(Oid catalog_id, Oid object)
{
	HeapTuple	tuple;

	PushCopiedSnapshot(GetCatalogSnapshot(catalog_id));
	GetActiveSnapshot()->curcid = FirstCommandId;
	tuple = internal_sql_find_row(catalog_id, get_object_oid_index(catalog_id),
								  GetActiveSnapshot(), object);
	PopActiveSnapshot();
	return tuple;
}

/* Its name for the apply workers until this transaction, which may have renamed it or its schema, commits. */
static char *
committed_name_of(Relation rel)
{
	HeapTuple	tuple = committed_row(RelationRelationId, RelationGetRelid(rel));
	Form_pg_class form;

	if (tuple == NULL)
		return qualified_name_of_rel(rel);
	form = (Form_pg_class) GETSTRUCT(tuple);
	tuple = committed_row(NamespaceRelationId, form->relnamespace);
	if (tuple == NULL)
		elog(ERROR, "could not find schema %u", form->relnamespace);
	return quote_qualified_identifier(NameStr(((Form_pg_namespace) GETSTRUCT(tuple))->nspname), NameStr(form->relname));
}

uint64
sequence_key(const char *name)
{
	return keys_mix(keys_seed(0, 'N'), keys_hash_name(name, 0));
}

static void
report_exhausted(Relation rel, const FormData_pg_sequence *form)
{
	bool		up = form->seqincrement > 0;

	ereport(ERROR,
			(errcode(ERRCODE_SEQUENCE_GENERATOR_LIMIT_EXCEEDED),
			 errmsg(up ? "nextval: reached maximum value of sequence \"%s\" (%lld)" :
					"nextval: reached minimum value of sequence \"%s\" (%lld)",
					RelationGetRelationName(rel), (long long) (up ? form->seqmax : form->seqmin))));
}

char *
sequence_statement(const char *name, SequenceStep step, const SequenceBlock *block)
{
	return log_command_call(&claim_sequence_command,
							"%s, %u, " INT64_FORMAT ", " INT64_FORMAT ", " INT64_FORMAT ", %u",
							quote_literal_cstr(name), node_id(),
							(int64) step << STEP_SHIFT | node_incarnation(),
							block->first, block->increment, block->count);
}

void
sequence_await_entry(uint64 index)
{
	while (!node_wait_applied(index, node_monotonic_us() + USECS_PER_SEC))
		node_require(NEED_WRITE);
}

/* The caller, who has the lock for claims (sequences.c), and the sessions that wait for it. */
static uint32
count_waiting_calls(Oid seq)
{
	LOCKTAG		tag;

	SET_LOCKTAG_OBJECT(tag, MyDatabaseId, RelationRelationId, seq, 1);
	return (uint32) LockWaiterCount(&tag);
}

/* False: not sent, refused, or not known; *index: the entry to wait for, if it was sent. */
static bool
sequence_claim_one(Relation rel, const SequenceDraw *draw, bool wait, uint64 *index,
				   int64 *sent_us, bool *disturbed)
{
	FormData_pg_sequence form = sequence_definition(RelationGetRelid(rel));
	uint64		moves = sequence_blocks_moves();
	uint64		snapshot_index = node_applied_index();	/* before the relation
														 * and the turn are read */
	char	   *name = committed_name_of(rel);
	SequenceStep step = STEP_CLAIM;
	uint32		waiting = 0;
	SequencePosition at;
	SequenceBlock block;
	char	   *statement;

	*disturbed = sequence_direct_is_disturbed(RelationGetRelid(rel));
	sequence_read_position(rel, &at);
	if (draw->is_ordered)
	{
		if (!sequence_turn_allows_claim(draw, name, at.is_called, snapshot_index, wait))
			return false;
		waiting = wait ? count_waiting_calls(draw->seq) : 0;
	}
	if (!next_values(&form, &at, sequence_blocks_next_count(draw, waiting), &block))
	{
		/* The last values may be in a block that has just been opened, and can be recalled. */
		if (wait && !(draw->is_ordered && sequence_blocks_moved_above(draw->seq, snapshot_index)))
			report_exhausted(rel, &form);
		return false;
	}
	if (draw->is_ordered)
		step = block.count > waiting ? STEP_OPEN_CLAIM : STEP_CLOSED_CLAIM;

	/*
	 * An entry that has moved the sequence, and is still being applied, makes the leader refuse this
	 * claim. No session receives the verdict of a claim ahead of time. Sessions notice a refusal only
	 * by a later move, so they would wait for this claim until AHEAD_WAIT_US has passed.
	 */
	if (!wait && sequence_blocks_moved_above(RelationGetRelid(rel), snapshot_index))
		return false;

	/* last_value is reckoned back from the claims, which cannot pass the start of a cycle. */
	if (!wait && at.is_called && (block.increment > 0 ? block.first <= at.last_value : block.first >= at.last_value))
		return false;
	statement = sequence_statement(name, step, &block);
	*sent_us = node_monotonic_us();
	if (wait)
		return logentry_submit_certified(statement, sequence_key(name), snapshot_index, index);
	sequence_blocks_note_ahead(RelationGetRelid(rel), moves);
	logentry_send_certified(statement, sequence_key(name), snapshot_index);
	return false;
}

/* A second claim would only conflict with the one that is under way. False: none is. */
static bool
await_open_claim(Oid seq)
{
	uint64		index = node_applied_index();	/* before the marks */
	int64		sent_us;

	(void) sequence_blocks_last_ahead(&sent_us);
	if (!sequence_blocks_ahead_is_open(seq) || node_monotonic_us() >= sent_us + AHEAD_WAIT_US)
		return false;
	WAIT_POINT("awaiting-claim");
	return node_wait_applied(index + 1, sent_us + AHEAD_WAIT_US);
}

void
sequence_claim(Relation rel, SequenceDraw *draw)
{
	bool		granted;
	bool		disturbed;
	int64		sent_us = 0;
	uint64		index = 0;

	node_require(NEED_WRITE);
	if (await_open_claim(RelationGetRelid(rel)))
		return;
	granted = sequence_claim_one(rel, draw, true, &index, &sent_us, &disturbed);
	sequence_await_entry(index);
	if (!granted)
	{
		if (sent_us != 0)
			draw->refusals++;
		return;
	}
	if (!disturbed)
		sequence_direct_covered(RelationGetRelid(rel));
	sequence_blocks_note_grant(RelationGetRelid(rel), sent_us);
	sequence_blocks_note_wait(node_monotonic_us() - sent_us);
}

static void
report_concurrent_use(Relation rel)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access to sequence \"%s\"", RelationGetRelationName(rel)),
			 errdetail("A function in C has drawn from it directly, while the cluster gave out the same values."),
			 errhint("The transaction might succeed if retried.")));
}

static char *
set_statement(const char *name, int64 value, bool is_called)
{
	return log_command_call(&set_sequence_command, "%s, " INT64_FORMAT ", %s",
					   quote_literal_cstr(name), value, is_called ? "true" : "false");
}

static char *
drawn_statement(const char *name, int kind, int64 value)
{
	return log_command_call(&claim_sequence_command, "%s, %u, %d, " INT64_FORMAT ", 1, 1", quote_literal_cstr(name), node_id(), kind, value);
}

void
sequence_claim_drawn(Relation rel, bool has_drawn)
{
	Oid			seq = RelationGetRelid(rel);
	char	   *name = committed_name_of(rel);
	bool		granted = false;

	while (!granted)
	{
		uint64		snapshot_index = node_applied_index();	/* before the rest is read */
		uint64		index = 0;
		SequencePosition at;

		if (has_drawn && sequence_direct_is_disturbed(seq))
			report_concurrent_use(rel);
		if (CheckRelationLockedByMe(rel, ShareLock, true))
			return;				/* the caller publishes it */
		node_require(NEED_WRITE);
		sequence_read_position(rel, &at);
		if (!has_drawn && at.is_called && sequence_direct_is_disturbed(seq))
			return;				/* that entry came later */
		granted = logentry_submit_certified(!at.is_called ? set_statement(name, at.last_value, false) :
											drawn_statement(name, at.maybe_set ? CLAIM_OF_SET : CLAIM_OF_DRAWN, at.last_value),
											sequence_key(name), snapshot_index, &index);
		sequence_await_entry(index);
	}
}

void
sequence_claim_ahead(Relation rel, SequenceDraw *draw)
{
	bool		disturbed;
	int64		sent_us;

	(void) sequence_claim_one(rel, draw, false, NULL, &sent_us, &disturbed);
}

void
sequence_await_claim_ahead(void)
{
	int64		ahead_sent_us;
	Oid			ahead_seq = sequence_blocks_last_ahead(&ahead_sent_us);

	while (OidIsValid(ahead_seq))
	{
		uint64		index = node_applied_index();	/* first: a block is added
													 * before its index */
		int64		deadline_us = ahead_sent_us + AHEAD_WAIT_US;

		if (sequence_blocks_added_since(ahead_seq, ahead_sent_us) || node_monotonic_us() >= deadline_us)
			ahead_seq = InvalidOid;
		else
			(void) node_wait_applied(index + 1, deadline_us);
	}
}

void
sequence_set(Relation rel, int64 value, bool is_called)
{
	const Oid	seq = RelationGetRelid(rel);
	const SequenceTurn former = sequence_blocks_turn(seq);
	char	   *name = committed_name_of(rel);
	bool		granted = false;
	uint64		index = 0;
	SequencePosition at;
	SequenceTurn turn;

	sequence_read_position(rel, &at);

	/* A reader may draw values for its ordinary tables, but must not set back those of the writer. */
	if (writer_is_single())
		writer_require();
	/* A former writer's entry that comes late must not undo its successor's claims. */
	while (!granted)
	{
		uint64		snapshot_index = writer_is_single() ? node_applied_index() : PG_INT64_MAX;

		writer_check_client();
		node_require(NEED_WRITE);
		granted = logentry_submit_certified(set_statement(name, value, is_called),
											sequence_key(name), snapshot_index, &index);
		sequence_await_entry(index);
	}
	sequence_direct_covered(seq);

	/* A holder that has not applied the entry would go on with its block. */
	turn = sequence_blocks_turn(seq);
	if (sequence_is_ordered(seq) && sequence_turn_is_elsewhere(&turn, at.is_called))
		sequence_turn_outlast(seq, &former, index);
}

void
sequence_renew_storage(Relation rel)
{
	SequencePosition at;
	SavedRole	saved;

	sequence_read_position(rel, &at);
	ResetSequence(RelationGetRelid(rel));
	CommandCounterIncrement();
	internal_sql_begin(&saved); /* nextval() needs fewer privileges than
								 * setval() */
	set_here(RelationGetRelid(rel), at.last_value, at.is_called);
	internal_sql_end(&saved);
}

void
sequence_give_back_unused(Relation rel, Oid former_storage)
{
	const Oid	seq = RelationGetRelid(rel);
	const FormData_pg_sequence form = sequence_definition(seq);
	SequencePosition at;
	SavedRole	saved;
	int64		drawn;

	sequence_read_position(rel, &at);
	drawn = sequence_blocks_last_taken(seq, former_storage, at.last_value);
	if (!at.is_called || drawn == at.last_value || drawn < form.seqmin || drawn > form.seqmax)
		return;

	/*
	 * This transaction can lose its lock and commit all the same, by the apply worker. Other
	 * sessions would draw from the block meanwhile, and those values would be given out again. So
	 * the block goes now, at the price of a gap if the transaction is rolled back.
	 */
	sequence_blocks_drop(seq);
	internal_sql_begin(&saved); /* the owner may have revoked its own UPDATE */
	set_here(seq, drawn, true);
	internal_sql_end(&saved);
}

/*
 * This transaction has a lock against the apply worker's entries, so nothing has moved
 * the sequence up to the index that is applied now.
 */
void
sequence_add_key(Relation rel)
{
	char	   *name = committed_name_of(rel);
	uint64		snapshot_index = node_applied_index();
	uint32		origin = writeset_origin(RelationGetRelid(rel), RelationRelationId, KEY_OBJECT);

	writeset_add_key(sequence_key(name), true, snapshot_index, origin);
}

void
sequence_publish(Relation rel)
{
	SequencePosition at;

	sequence_add_key(rel);
	sequence_read_position(rel, &at);
	if (rel->rd_createSubid == InvalidSubTransactionId &&
		sequence_is_ordered(RelationGetRelid(rel)))
	{
		const SequenceTurn turn = sequence_blocks_turn(RelationGetRelid(rel));

		ends_turn = ends_turn || sequence_turn_is_elsewhere(&turn, true);
	}

	/* otherwise CREATE has said it */
	if (rel->rd_createSubid == InvalidSubTransactionId || at.is_called ||
		at.last_value != sequence_definition(RelationGetRelid(rel)).seqstart)
		ddl_put_own_statement(set_statement(qualified_name_of_rel(rel), at.last_value,
											at.is_called));
}

void
sequence_publish_drawn(Relation rel)
{
	FormData_pg_sequence form = sequence_definition(RelationGetRelid(rel));
	SequencePosition at;

	/* After setval(..., false), the values before the next one count as drawn. */
	sequence_read_position(rel, &at);
	if (at.is_called || (at.last_value != form.seqstart && !pg_sub_s64_overflow(at.last_value, form.seqincrement, &at.last_value)))
		ddl_put_own_statement(drawn_statement(qualified_name_of_rel(rel), CLAIM_OF_DRAWN,
											  at.last_value));
}

/* ---------- the apply worker ---------- */

static void
note_applied(SequenceStep step, uint32 node, const SequenceBlock *block, const text *name)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	AppliedStep *copy = palloc(sizeof(AppliedStep));

	*copy = (AppliedStep) {step, node, *block, step == STEP_RECALL ? text_to_cstring(name) : NULL};
	applied = lappend(applied, copy);
	if (step == STEP_RECALL)
		recalls = lappend(recalls, copy);
	MemoryContextSwitchTo(old);
}

/* The sequence that an entry is about, if it is here. */
static Oid
sequence_of_entry(text *name)
{
	Oid			seq = RangeVarGetRelid(makeRangeVarFromNameList(textToQualifiedNameList(name)), NoLock, true);

	return OidIsValid(seq) && get_rel_relkind(seq) == RELKIND_SEQUENCE ? seq : InvalidOid;
}

static bool
is_in_range(Oid seq, int64 value)
{
	FormData_pg_sequence form = sequence_definition(seq);

	return value >= form.seqmin && value <= form.seqmax;
}

static SequencePosition
lock_position(Oid seq)
{
	Relation	rel = relation_open(seq, RowExclusiveLock);
	SequencePosition at;

	sequence_read_position(rel, &at);
	relation_close(rel, NoLock);
	return at;
}

/*
 * Has this member's sequence handed out this value, or later ones? It may have
 * been each member's own before, and a claim must not take it back to values
 * that are in this member's tables.
 */
static bool
is_past(Oid seq, int64 value)
{
	FormData_pg_sequence form = sequence_definition(seq);
	SequencePosition at = lock_position(seq);

	if (at.last_value == value)
		return at.is_called;
	return !form.seqcycle && (form.seqincrement > 0 ? at.last_value > value : at.last_value < value);
}

static int64
last_of(const SequenceBlock *block)
{
	uint64		distance = ((uint64) block->count - 1) * (uint64) block->increment;

	return (int64) ((uint64) block->first + distance);
}

static void
apply_claim(SequenceStep step, uint32 node, int64 incarnation, SequenceBlock *block)
{
	const Oid	seq = block->seq.oid;
	const int64 last = last_of(block);
	const bool	is_own = node == node_id();

	if (!is_in_range(seq, last))
		return;					/* altered meanwhile */
	if (is_own && incarnation == node_incarnation())
		sequence_blocks_announce(block);
	else
		block->count = 0;
	if (!is_past(seq, last) || (incarnation == CLAIM_OF_SET && !is_own))
		set_here(seq, last, true);
	if (!is_own || incarnation >= 0)
		sequence_blocks_note_move(seq);
	WAIT_POINT("claim-applied");
	if (incarnation != CLAIM_OF_DRAWN)
		note_applied(incarnation == CLAIM_OF_SET ? STEP_SET : step, node, block, NULL);
}

/* The values come back only if they are the last ones: code in C may have drawn behind them. */
static void
give_back(const SequenceBlock *unused)
{
	const Oid	seq = unused->seq.oid;
	SequencePosition at = lock_position(seq);
	int64		drawn;

	if (at.is_called && at.last_value == last_of(unused) &&
		!pg_sub_s64_overflow(unused->first, unused->increment, &drawn) && is_in_range(seq, drawn))
	{
		set_here(seq, drawn, true);
		sequence_blocks_note_move(seq);
	}
}

/* _claim_sequence(sequence text, node, step and incarnation, first, increment, count) */
Datum
quorum_do_claim_sequence(PG_FUNCTION_ARGS)
{
	SequenceBlock block = {.first = PG_GETARG_INT64(3),.increment = PG_GETARG_INT64(4),.count = PG_GETARG_INT64(5)};
	uint32		node = (uint32) PG_GETARG_INT64(1);
	int64		word = PG_GETARG_INT64(2);
	SequenceStep step = word < 0 ? STEP_CLAIM : (SequenceStep) (word >> STEP_SHIFT);
	Oid			seq;

	logentry_require_applying("_claim_sequence");
	seq = sequence_of_entry(PG_GETARG_TEXT_PP(0));
	if (!OidIsValid(seq))
		PG_RETURN_VOID();		/* dropped meanwhile */
	block.seq = object_here(seq);
	block.storage = sequence_storage(seq);
	if (step <= STEP_CLOSED_CLAIM)
	{
		apply_claim(step, node, word < 0 ? word : (uint32) word, &block);
		PG_RETURN_VOID();
	}
	if (step == STEP_RELEASE && block.count > 0)
		give_back(&block);

	/* This tells sessions that the leader refuses their member's claim ahead of time. */
	if (step == STEP_RECALL && node != node_id())
		sequence_blocks_note_move(seq);
	note_applied(step, node, &block, PG_GETARG_TEXT_PP(0));
	PG_RETURN_VOID();
}

/* _set_sequence(sequence text, value, is_called) */
Datum
quorum_do_set_sequence(PG_FUNCTION_ARGS)
{
	SequenceBlock none = {0};
	Oid			seq;

	logentry_require_applying("_set_sequence");
	seq = sequence_of_entry(PG_GETARG_TEXT_PP(0));
	if (!OidIsValid(seq) || !is_in_range(seq, PG_GETARG_INT64(1)))
		PG_RETURN_VOID();
	if (handover_is_registered())
	{
		/*
		 * The transaction may yet be rolled back. New storage makes the
		 * change transactional.
		 */
		LockRelationOid(seq, ShareRowExclusiveLock);
		ResetSequence(seq);
		CommandCounterIncrement();
	}
	set_here(seq, PG_GETARG_INT64(1), PG_GETARG_BOOL(2));
	sequence_blocks_note_move(seq);
	none.seq = object_here(seq);
	note_applied(STEP_SET, node_id(), &none, NULL);
	PG_RETURN_VOID();
}

void
sequence_claims_end(bool is_commit)
{
	if (!is_commit)
		applied = recalls = NIL;
	foreach_ptr(AppliedStep, entry, applied)
		sequence_blocks_follow(entry->step, entry->node, &entry->block);
	applied = NIL;
}

void
sequence_claims_after_end(bool is_commit)
{
	List	   *to_answer = recalls;
	bool		has_to_wait = ends_turn && is_commit;

	recalls = NIL;
	ends_turn = false;
	foreach_ptr(AppliedStep, entry, to_answer)
		sequence_turn_answer(entry->block.seq.oid, entry->name, (uint32) entry->block.first);
	if (has_to_wait)
		sequence_turn_outlast_commit();
}
