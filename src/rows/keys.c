/*-------------------------------------------------------------------------
 *
 * keys.c
 *		Computes the certification keys of rows and tables
 *		(doc/internals/architecture.md).
 *
 * A table has three kinds of keys. They mirror PostgreSQL's table locks, so
 * that sessions which can run concurrently on one member do not conflict:
 *
 * - table key: shared by writers, exclusive for schema changes.
 * - lockers' key: shared by transactions that lock rows, exclusive for schema
 *   changes that block them (CREATE INDEX, for example, does not).
 * - member keys: one per member, shared by all of the above. A DDL lock takes
 *   the other members' keys exclusively (rows/locks/ddl_lock.c).
 *
 * A key's snapshot index is node_snapshot_index(), read after the row is
 * locked and before anything is concluded from the row. That is why our
 * trigger must fire before foreign key triggers. The apply worker inserts a
 * child row without locking its parent, so a child that arrives while the
 * parent is being deleted must either be above the snapshot index of the
 * parent's identity key, or be visible to the foreign key check. A later
 * snapshot index would let an orphan through.
 *
 * It need not be read immediately after locking: while we hold the row lock,
 * no conflicting entry can be applied here. A session that waited for
 * another's commit has that commit in its snapshot index, because
 * node_snapshot_index() waits for it to be counted.
 *
 * REPEATABLE READ needs no lower snapshot index. A change applied between the
 * snapshot and the lock makes PostgreSQL itself raise 40001, and a change not
 * yet applied is above the snapshot index. Using the transaction's snapshot
 * instead would refuse transactions that a single server accepts.
 *
 * Inexact keys
 * ------------
 *	Overlap cannot be hashed, nor can some values (key_portable.c). The key of such an index value is made of
 *	the other columns (the room of a booking, but not its time), so it also stands for values
 *	that do not collide. The index itself tells them apart: the apply worker waits for a local
 *	transaction with a value that does (apply_index.c). So these keys take their snapshot index
 *	at COMMIT, after local transactions with the same key have committed. Only transactions of
 *	different members that commit at the same time conflict needlessly.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relation.h"
#include "catalog/index.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"

#include "lib/backend_util.h"
#include "rows/capture.h"
#include "node/node.h"
#include "rows/keys.h"
#include "rows/keys_internal.h"
#include "rows/writeset_build.h"
#include "lib/commit_queue.h"
#include "lib/monotonic.h"
#include "lib/user_code.h"
#include "rows/cover.h"
#include "xact_state/state.h"

#define QUEUES_PER_INDEX	16	/* the lock table is small */

/* Initialize a plan's per-transaction state on first use. */
static inline void
enter_transaction(RelPlan *plan)
{
	uint64		serial = writeset_serial();

	if (plan->serial == serial)
		return;
	plan->serial = serial;
	plan->table_origin = 0;
	plan->member_origin = 0;
	plan->row_origin = 0;
	plan->identity_origin = 0;
	plan->estate = NULL;
	for (int i = 0; i < plan->nuniques; i++)
	{
		memset(plan->uniques[i].origins, 0, sizeof(plan->uniques[i].origins));
		plan->uniques[i].info = NULL;
	}
}

static inline uint32
keys_origin(uint32 *known, Oid relid, Oid indexid, KeyKind kind)
{
	if (*known == 0)
		*known = writeset_origin(relid, indexid, kind);
	return *known;
}

uint64
keys_of_member(uint64 table_key, uint32 member)
{
	return keys_mix(table_key, member);
}

/* Origins are numbered per write set; a savepoint does not take them back. */
static void
add_table_key(RelPlan *plan, uint64 key, bool exclusive, uint64 snapshot_index)
{
	uint32		of = keys_origin(&plan->table_origin, plan->relid, InvalidOid, KEY_TABLE);

	writeset_add_key(key, exclusive, snapshot_index, of);
	writeset_add_key(keys_of_member(plan->table_key, node_id()), false, snapshot_index,
					 keys_origin(&plan->member_origin, plan->relid, InvalidOid, KEY_MEMBER));
}

void
keys_add_table(RelPlan *plan, uint64 snapshot_index)
{
	enter_transaction(plan);
	add_table_key(plan, plan->table_key, true, snapshot_index);
	cover_require_table(plan->relid);
	add_table_key(plan, plan->lockers_key, true, snapshot_index);
	keys_mark_table(plan->table_id, plan->relid);
}

static uint64
hash_text_form(KeyColumn *column, Datum value, uint64 seed)
{
	int			nest_level = column->needs_settings ? keys_fix_settings() : 0;
	char	   *text = OutputFunctionCall(&column->function, value);
	uint64		hash;

	if (nest_level != 0)
		AtEOXact_GUC(true, nest_level);
	if (column->method == HASH_NAME)
		hash = keys_hash_name(text, seed);
	else
		hash = hash_bytes_extended((const unsigned char *) text, strlen(text), seed);
	pfree(text);
	return hash;
}

static uint64
hash_image(const KeyColumn *column, Datum value)
{
	if (!column->typbyval)
		return datum_image_hash(value, false, column->typlen);

	/*
	 * the upper bits of a short value depend on whether it was computed or
	 * read
	 */
	return (uint64) value & (PG_UINT64_MAX >> (64 - 8 * column->typlen));
}

/* Sets *inexact if the hash also stands for other values. */
static uint64
hash_value(KeyColumn *column, Datum value, uint64 seed, bool *inexact)
{
	uint64		hash = 0;

	switch (column->method)
	{
		case HASH_EXTENDED:
			hash = DatumGetUInt64(FunctionCall2Coll(&column->function, column->collation,
													value, Int64GetDatum((int64) seed)));
			break;
		case HASH_PLAIN:
			hash = DatumGetUInt32(FunctionCall1Coll(&column->function, column->collation, value));
			break;
		case HASH_TEXT:
		case HASH_NAME:
			hash = hash_text_form(column, value, seed);
			break;
		case HASH_IMAGE:
			hash = hash_image(column, value);
			break;
		case HASH_FLOAT_IMAGE:
			hash = value_is_nan(value, column->typlen) ? PG_UINT64_MAX : hash_image(column, value);
			break;
		case HASH_CASE_MAPPED:
		case HASH_CITEXT:
			hash = keys_hash_case_mapped(value, column->method == HASH_CITEXT, seed, inexact);
			break;
		case HASH_NONE:
			Assert(false);
	}
	return keys_mix(seed, hash);
}

static uint64
identity_hash(RelPlan *plan, TupleTableSlot *slot)
{
	uint64		hash = UINT64CONST(0x70675f71756f7275);
	bool		inexact = false;

	for (int i = 0; i < plan->nidentity; i++)
	{
		bool		isnull;
		Datum		value = slot_getattr(slot, plan->identity[i].attnum, &isnull);

		hash = isnull ? keys_mix(hash, 0) : hash_value(&plan->identity[i], value, hash, &inexact);
	}
	Assert(!inexact);
	return hash;
}

typedef enum Use
{
	USE_NONE,
	USE_SHARED,
	USE_EXCLUSIVE
} Use;

static void
add_row_keys(RelPlan *plan, uint64 table_key, TupleTableSlot *slot, Use row, Use identity, uint64 snapshot_index)
{
	uint64		hash;

	add_table_key(plan, table_key, plan->coarse && (row == USE_EXCLUSIVE || identity == USE_EXCLUSIVE), snapshot_index);
	if (plan->coarse || claim_covers(plan->table_id))
		return;
	hash = identity_hash(plan, slot);

	/*
	 * every use of a row has its identity key, so an exclusive one implies
	 * the row key
	 */
	if (row != USE_NONE && identity != USE_EXCLUSIVE)
		writeset_add_key(keys_mix(plan->row_seed, hash), row == USE_EXCLUSIVE, snapshot_index,
						 keys_origin(&plan->row_origin, plan->relid, plan->identity_index, KEY_ROW));
	writeset_add_key(keys_mix(plan->identity_seed, hash), identity == USE_EXCLUSIVE, snapshot_index,
					 keys_origin(&plan->identity_origin, plan->relid, plan->identity_index, KEY_IDENTITY));
}

void
keys_add_lock(RelPlan *plan, TupleTableSlot *slot, LockTupleMode mode, uint64 snapshot_index)
{
	/*
	 * any other identity can change without a lock that excludes this
	 * transaction
	 */
	uint64		table_key = plan->has_primary_key && !plan->coarse ? plan->lockers_key : plan->table_key;
	Use			row = mode == LockTupleKeyShare ? USE_NONE :
		mode == LockTupleShare ? USE_SHARED : USE_EXCLUSIVE;
	Use			identity = mode == LockTupleExclusive ? USE_EXCLUSIVE : USE_SHARED;

	enter_transaction(plan);
	add_row_keys(plan, table_key, slot, row, identity, snapshot_index);
}

void
keys_row_name(RelPlan *plan, TupleTableSlot *row, char name[KEYS_ROW_NAME_LEN])
{
	AttrNumber	column = plan->nidentity == 1 ? plan->identity[0].attnum : 0;
	Datum		value = 0;
	bool		isnull = true;

	name += pg_ulltoa_n(plan->table_id, name);
	*name = '\0';
	if (plan->coarse || (plan->keyless && quorum_row_locks == QUORUM_ROW_LOCKS_CLUSTER))
		return;
	*name++ = '/';
	if (column > 0)
		value = slot_getattr(row, column, &isnull);
	switch (isnull ? InvalidOid : TupleDescAttr(row->tts_tupleDescriptor, column - 1)->atttypid)
	{
		case INT2OID:
			(void) pg_lltoa(DatumGetInt16(value), name);
			break;
		case INT4OID:
			(void) pg_lltoa(DatumGetInt32(value), name);
			break;
		case INT8OID:
			(void) pg_lltoa(DatumGetInt64(value), name);
			break;
		default:
			*name++ = '#';
			name[pg_ulltoa_n(identity_hash(plan, row), name)] = '\0';
			break;
	}
}

/* ---------- further unique indexes ---------- */

/*
 * The caller puts it back unless it fails. A function that was interrupted has left its
 * state in there, and a savepoint may release what that points to.
 */
static IndexInfo *
take_expressions(RelPlan *plan, UniqueKey *unique)
{
	IndexInfo  *info = unique->info;
	MemoryContext old;

	unique->info = NULL;
	if (plan->estate == NULL)
	{
		old = MemoryContextSwitchTo(writeset_context());
		plan->estate = CreateExecutorState();
		MemoryContextSwitchTo(old);
	}
	if (info == NULL)
	{
		Relation	index = index_open(unique->indexid, AccessShareLock);

		old = MemoryContextSwitchTo(plan->estate->es_query_cxt);
		info = BuildIndexInfo(index);
		info->ii_PredicateState = ExecPrepareQual(info->ii_Predicate, plan->estate);
		MemoryContextSwitchTo(old);
		index_close(index, AccessShareLock);
	}
	return info;
}

/* Evaluate as apply_index.c will, so that any failure happens here first. */
static bool
computed_values(RelPlan *plan, UniqueKey *unique, TupleTableSlot *slot, Datum *values, bool *isnull)
{
	IndexInfo  *info;
	ExprContext *econtext;
	SavedRole	saved;
	Relation	rel = NULL;
	int64		begun_us = node_monotonic_us();
	bool		wanted;

	if (unique->user_code)
	{
		rel = relation_open(plan->relid, NoLock);
		user_code_begin(&saved, rel->rd_rel->relowner);
	}
	info = take_expressions(plan, unique);
	econtext = GetPerTupleExprContext(plan->estate);
	econtext->ecxt_scantuple = slot;
	wanted = ExecQual(info->ii_PredicateState, econtext);
	if (wanted)
		FormIndexDatum(info, slot, plan->estate, values, isnull);
	unique->info = info;
	if (rel)
	{
		user_code_end(&saved);
		relation_close(rel, NoLock);
	}
	writeset_contents.evaluation_us += node_monotonic_us() - begun_us;
	return wanted;
}

typedef struct UniqueValue
{
	uint64		hash;
	bool		inexact;
} UniqueValue;

/* The key of this row; false: the row has no entry that could collide. */
static bool
unique_hash(RelPlan *plan, UniqueKey *unique, TupleTableSlot *slot, UniqueValue *key)
{
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	if (unique->computed)
	{
		if (!computed_values(plan, unique, slot, values, isnull) || unique->only_tried)
			return false;
	}
	else
		for (int i = 0; i < unique->ncolumns; i++)
			values[i] = slot_getattr(slot, unique->columns[i].attnum, &isnull[i]);

	key->hash = unique->seed;
	key->inexact = unique->inexact;
	for (int i = 0; i < unique->ncolumns; i++)
	{
		if (isnull[i])
		{
			if (unique->nulls_distinct)
				return false;
			key->hash = keys_mix(key->hash, 0);
		}
		else if (unique->columns[i].method != HASH_NONE)
			key->hash = hash_value(&unique->columns[i], values[i], key->hash, &key->inexact);
	}
	return true;
}

bool
keys_same_value(TupleTableSlot *a, TupleTableSlot *b, AttrNumber attnum)
{
	bool		null_a;
	bool		null_b;
	Datum		value_a = slot_getattr(a, attnum, &null_a);
	Datum		value_b = slot_getattr(b, attnum, &null_b);
	Form_pg_attribute att = TupleDescAttr(a->tts_tupleDescriptor, attnum - 1);

	if (null_a || null_b)
		return null_a == null_b;
	return datumIsEqual(value_a, value_b, att->attbyval, att->attlen) ||
		datum_image_eq(value_a, value_b, att->attbyval, att->attlen);
}

static bool
same_images(TupleTableSlot *a, TupleTableSlot *b, const AttrNumber *attnums, int n)
{
	for (int i = 0; i < n; i++)
	{
		if (attnums[i] == 0)	/* the whole row */
			return false;
		if (!keys_same_value(a, b, attnums[i]))
			return false;
	}
	return true;
}

static void
add_unique_key(RelPlan *plan, UniqueKey *unique, UniqueValue key, uint64 snapshot_index)
{
	if (claim_covers(plan->table_id))
		return;
	writeset_add_key(key.hash, true, snapshot_index,
					 keys_origin(&unique->origins[key.inexact], plan->relid, unique->indexid,
								 key.inexact ? KEY_INEXACT : KEY_UNIQUE));
	if (key.inexact)
		remember_oid(writeset_context(), &writeset_contents.queues,
					 (uint32) (unique->seed + key.hash % QUEUES_PER_INDEX));
}

void
keys_before_commit(void)
{
	ListCell   *lc;

	/* A prepared transaction would stay in the queue until its decision. */
	if (writeset_contents.queues == NIL || (xact.prepare.gid != NULL && cover_applies()))
		return;
	list_sort(writeset_contents.queues, list_oid_cmp);	/* no deadlock */
	foreach(lc, writeset_contents.queues)
		if (!commit_queue_enter(QUEUE_OF_INDEX_VALUES, lfirst_oid(lc), quorum_commit_timeout_ms))
		break;
	writeset_advance_keys(KEY_INEXACT, node_snapshot_index());
}

static void
forget_expressions(RelPlan *plan)
{
	if (plan->estate)
		ResetPerTupleExprContext(plan->estate);
}

bool
keys_value_name(RelPlan *plan, Oid indexid, TupleTableSlot *row, char name[KEYS_ROW_NAME_LEN])
{
	UniqueValue key = {0};
	bool		found = false;

	if (indexid == plan->identity_index && !plan->keyless)
	{
		keys_row_name(plan, row, name);
		return true;
	}
	enter_transaction(plan);
	for (int i = 0; i < plan->nuniques && !found; i++)
		found = plan->uniques[i].indexid == indexid && unique_hash(plan, &plan->uniques[i], row, &key);
	forget_expressions(plan);
	snprintf(name, KEYS_ROW_NAME_LEN, "%u/#" UINT64_FORMAT, plan->table_id, key.hash);
	return found && !key.inexact;
}

/* Add keys for unique values that appear or disappear. */
static void
add_unique_keys(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, uint64 snapshot_index)
{
	for (int i = 0; i < plan->nuniques; i++)
	{
		UniqueKey  *unique = &plan->uniques[i];
		UniqueValue old_key = {0};
		UniqueValue new_key = {0};
		bool		had = false;
		bool		has = false;

		if (old_row && new_row &&
			same_images(old_row, new_row, unique->attnums, unique->nattnums))
			continue;
		if (old_row && !unique->only_tried)
			had = unique_hash(plan, unique, old_row, &old_key);
		if (new_row)
			has = unique_hash(plan, unique, new_row, &new_key);
		if (had && has && old_key.hash == new_key.hash && !new_key.inexact)
			continue;
		/* Under an inexact key, only added values matter. */
		if (had && !old_key.inexact)
			add_unique_key(plan, unique, old_key, snapshot_index);
		if (has)
			add_unique_key(plan, unique, new_key, snapshot_index);
		if (has && unique->may_be_given_up)
			keys_rely_on_index(unique->indexid);
	}
	forget_expressions(plan);
}

void
keys_try_row(RelPlan *plan, TupleTableSlot *row)
{
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	enter_transaction(plan);
	for (int i = 0; i < plan->nuniques; i++)
		if (plan->uniques[i].user_code)
			(void) computed_values(plan, &plan->uniques[i], row, values, isnull);
	forget_expressions(plan);
}

/* ---------- rows ---------- */

void
keys_add_insert(RelPlan *plan, TupleTableSlot *row, uint64 snapshot_index)
{
	enter_transaction(plan);

	/*
	 * nothing can conflict with a row that only unique indexes distinguish
	 * from others
	 */
	if (plan->keyless)
		add_table_key(plan, plan->table_key, false, snapshot_index);
	else
		add_row_keys(plan, plan->table_key, row, USE_EXCLUSIVE, USE_EXCLUSIVE, snapshot_index);
	if (plan->nuniques > 0)
		add_unique_keys(plan, NULL, row, snapshot_index);
}

void
keys_add_delete(RelPlan *plan, TupleTableSlot *row, uint64 snapshot_index)
{
	enter_transaction(plan);
	add_row_keys(plan, plan->table_key, row, USE_EXCLUSIVE, USE_EXCLUSIVE, snapshot_index);
	if (plan->nuniques > 0)
		add_unique_keys(plan, row, NULL, snapshot_index);
}

bool
keys_add_update(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, uint64 snapshot_index)
{
	bool		identity_changed = false;
	bool		key_changed = !same_images(old_row, new_row,
										   plan->key_attnums, plan->nkey_attnums);

	enter_transaction(plan);
	if (key_changed)
		for (int i = 0; i < plan->nidentity && !identity_changed; i++)
			identity_changed = !keys_same_value(old_row, new_row, plan->identity[i].attnum);

	add_row_keys(plan, plan->table_key, old_row, USE_EXCLUSIVE,
				 key_changed ? USE_EXCLUSIVE : USE_SHARED, snapshot_index);
	if (identity_changed && !plan->keyless)
		add_row_keys(plan, plan->table_key, new_row, USE_EXCLUSIVE, USE_EXCLUSIVE, snapshot_index);
	if (plan->nuniques > 0)
		add_unique_keys(plan, old_row, new_row, snapshot_index);
	return identity_changed || plan->keyless;
}

/* ---------- schema ---------- */

void
keys_add_catalog(bool exclusive)
{
	const Twin	twin = exclusive ? TWIN_EXCLUDES : TWIN_RELIES;

	cover_add_key(keys_seed(0, 'C'), exclusive, node_snapshot_index(), writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), twin);
}

/*
 * A name change uses a future snapshot index: it conflicts with others but is
 * never refused itself. All databases share the key, since a row can name a role.
 */
void
keys_add_names(bool changes)
{
	if (!changes)
		cover_lock_twin(keys_seed_shared('N'), TWIN_RELIES);
	cover_add_key(keys_seed_shared('N'), changes, node_snapshot_index() + (changes ? KEYS_ABOVE_ALL : 0),
				  writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), changes ? TWIN_CHANGES : TWIN_RELIES);
}

uint64
keys_of_whole_table(uint32 table_id)
{
	return keys_seed(table_id, 'A');
}

void
keys_mark_table(uint32 table_id, Oid relid)
{
	writeset_add_key(keys_of_whole_table(table_id), true, node_snapshot_index() + KEYS_ABOVE_ALL,
					 writeset_origin(relid, InvalidOid, KEY_MARK));
}

static void
add_key_of_table(uint32 table_id, Oid relid, char space, bool exclusive)
{
	uint64		snapshot_index = node_snapshot_index();
	uint32		of = writeset_origin(relid, InvalidOid, KEY_TABLE);

	if (exclusive && space == 'T')
		cover_require_table(relid);
	writeset_add_key(keys_seed(table_id, space), exclusive, snapshot_index, of);
	writeset_add_key(keys_of_member(keys_seed(table_id, 'T'), node_id()), false, snapshot_index, of);
	keys_mark_table(table_id, relid);
}

void
keys_add_table_id(uint32 table_id, Oid relid)
{
	add_key_of_table(table_id, relid, 'T', true);
	add_key_of_table(table_id, relid, 'K', true);
	cover_add_twin(keys_of_whole_table(table_id), node_snapshot_index(), TWIN_EXCLUDES);	/* GRANT locks nothing */
}

void
keys_add_table_as_locked(uint32 table_id, Oid relid)
{
	add_key_of_table(table_id, relid, 'T', true);
	if (cover_has_lock(relid, ExclusiveLock))
		add_key_of_table(table_id, relid, 'K', true);
}

void
keys_add_table_light(uint32 table_id, Oid relid)
{
	add_key_of_table(table_id, relid, 'T', false);
	add_key_of_table(table_id, relid, 'L', true);
}
