/*-------------------------------------------------------------------------
 *
 * ranges.c
 *		The keys by which a change meets the reads that it may affect.
 *
 * A SERIALIZABLE transaction must be refused if another has changed what it has read, and that
 * includes rows which did not exist yet. So reader and writer need a common key without knowing of
 * each other. Both use keys of "ranges". A range is the rows of a table that have given values in
 *
 * - the first k columns of the row's identity, usually the primary key; with k = 0 it is the whole
 *   table; or
 * - any one other column.
 *
 * A writer marks every range that its row was or is in. A reader takes the keys of any one kind of
 * range that contains all rows that its scan can find. This guarantees that the two have a key in
 * common whenever the change can affect the scan. The reader's choice only decides how many
 * needless conflicts there are. Other indexes play no part, so it does not matter which of them a
 * member has, or is still building.
 *
 * A range of the identity has several keys: one for which rows are in it, one for updates of any
 * column, and one for the updates of each column. Thus a row whose balance changes all the time
 * does not delay the readers of its name. A range of another column has one key for everything.
 *
 * Keys must be equal on all members. So columns are known by their names, partitions by their root,
 * and values by keys_hash_equal(). The identity of a partition is its own, for both sides.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_type.h"
#include "nodes/nodeFuncs.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/selfuncs.h"
#include "utils/syscache.h"

#include "rows/capture.h"
#include "rows/serializable/reads.h"

/* Of one table and transaction. Beyond them, keys stand for the whole table. */
#define MAX_MARKS		8192
#define MAX_READ_KEYS	16384

/* A reader of more columns takes the key for any. */
#define MAX_COLUMN_KEYS	6

typedef struct RangeColumn
{
	uint64		name;
	Oid			type;			/* base type */
	Oid			family;			/* keys_equality_family() */
	double		distinct;		/* estimated number of values */
} RangeColumn;

/* Part of a RelPlan, and gone with it. */
struct RangePlan
{
	int			nidentity;		/* its leading columns that have a family */
	AttrNumber	identity[INDEX_MAX_KEYS];
	int			ncolumns;
	RangeColumn columns[FLEXIBLE_ARRAY_MEMBER]; /* by attribute number - 1 */
};

/* The values that a scan allows in one column. */
typedef struct Allowed
{
	uint64	   *hashes;			/* NULL: any */
	int			n;
} Allowed;

/* ---------- the keys ---------- */

static inline uint64
whole_range(const UsedTable *table)
{
	return keys_seed(table->table_id, 'Q');
}

static inline uint64
narrower_range(uint64 range, const RangeColumn *column, uint64 value)
{
	return keys_mix(keys_mix(range, column->name), value);
}

static inline uint64
key_of_value(const UsedTable *table, const RangeColumn *column, uint64 value)
{
	return narrower_range(keys_seed(table->table_id, 'V'), column, value);
}

#define key_of_rows(range)				keys_mix(range, 'R')
#define key_of_updates(range)			keys_mix(range, 'U')
#define key_of_column(range, column)	keys_mix(range, (column)->name)

/* Of the whole table only. */
#define key_of_deletions(range)			keys_mix(range, 'D')

/* ---------- the plan ---------- */

static double
distinct_values(Relation rel, Form_pg_attribute att)
{
	HeapTuple	tuple = SearchSysCache3(STATRELATTINH, ObjectIdGetDatum(RelationGetRelid(rel)),
										Int16GetDatum(att->attnum), BoolGetDatum(false));
	double		distinct = 0;

	if (HeapTupleIsValid(tuple))
	{
		distinct = ((Form_pg_statistic) GETSTRUCT(tuple))->stadistinct;
		ReleaseSysCache(tuple);
	}
	if (distinct == 0)
		return att->atttypid == BOOLOID ? 2 : DEFAULT_NUM_DISTINCT;
	return distinct > 0 ? distinct : Max(-distinct * rel->rd_rel->reltuples, 1);
}

/* Valid until the next keys_plan() for this relation. */
static const struct RangePlan *
range_plan(Relation rel)
{
	RelPlan    *rel_plan = keys_plan(rel);
	int			natts = RelationGetNumberOfAttributes(rel);
	struct RangePlan *plan = rel_plan->ranges;
	bool		has_constraint;

	if (plan != NULL)
		return plan;
	plan = MemoryContextAllocZero(rel_plan->context, offsetof(struct RangePlan, columns) + natts * sizeof(RangeColumn));
	plan->ncolumns = natts;
	for (int i = 0; i < natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), i);
		RangeColumn *column = &plan->columns[i];

		if (att->attisdropped)
			continue;
		column->name = keys_hash_name(NameStr(att->attname), 0);
		column->type = getBaseType(att->atttypid);
		column->family = keys_equality_family(column->type);
		column->distinct = distinct_values(rel, att);
	}

	/*
	 * Reader and writer must agree on the identity. A plain unique index may be the identity on
	 * some members only, so use it only if it is a constraint.
	 */
	has_constraint = !rel_plan->keyless && OidIsValid(get_index_constraint(rel_plan->identity_index));
	for (int k = 0; has_constraint && k < rel_plan->nidentity; k++)
	{
		if (!OidIsValid(plan->columns[rel_plan->identity[k].attnum - 1].family))
			break;
		plan->identity[plan->nidentity++] = rel_plan->identity[k].attnum;
	}
	rel_plan->ranges = plan;
	return plan;
}

/* ---------- readers ---------- */

static Node *
without_relabeling(Node *node)
{
	while (IsA(node, RelabelType))
		node = (Node *) ((RelabelType *) node)->arg;
	return node;
}

/* The hashes of a value, or of an array's elements. A NULL equals nothing, and is left out. */
static Allowed
hash_allowed(const Const *value, bool is_array, Oid type)
{
	const Datum *elements = &value->constvalue;
	const bool *nulls = &value->constisnull;
	int			n = 1;
	Allowed		allowed = {0};

	if (is_array && !value->constisnull)
	{
		ArrayType  *array = DatumGetArrayTypeP(value->constvalue);
		int16		typlen;
		bool		typbyval;
		char		typalign;

		get_typlenbyvalalign(ARR_ELEMTYPE(array), &typlen, &typbyval, &typalign);
		deconstruct_array(array, ARR_ELEMTYPE(array), typlen, typbyval, typalign, (Datum **) &elements, (bool **) &nulls, &n);
	}

	/* With too many values, the column counts as unrestricted. */
	if (n > MAX_READ_KEYS)
		return allowed;
	allowed.hashes = palloc_array(uint64, n + 1);
	for (int i = 0; i < n; i++)
		if (!nulls[i])
			allowed.hashes[allowed.n++] = keys_hash_equal(type, elements[i]);
	return allowed;
}

/*
 * If the condition is "column = value" or "column = ANY (values)", notes those values for the
 * column. Ignoring a condition is always safe: the range just gets larger.
 */
static void
restrict_column(Allowed *allowed, const struct RangePlan *plan, Node *condition, List *values, Relation index)
{
	bool		is_array = IsA(condition, ScalarArrayOpExpr) && ((ScalarArrayOpExpr *) condition)->useOr;
	List	   *args;
	Oid			operator;
	Oid			collation;
	Oid			types[2];

	if (!is_array && !(IsA(condition, OpExpr) && list_length(((OpExpr *) condition)->args) == 2))
		return;
	args = is_array ? ((ScalarArrayOpExpr *) condition)->args : ((OpExpr *) condition)->args;
	operator = is_array ? ((ScalarArrayOpExpr *) condition)->opno : ((OpExpr *) condition)->opno;
	collation = exprInputCollation(condition);

	/* Under such a collation, equal strings have different hashes. */
	if (OidIsValid(collation) && !get_collation_isdeterministic(collation))
		return;

	for (int side = 0; side < (is_array ? 1 : 2); side++)
	{
		Var		   *var = (Var *) without_relabeling(list_nth(args, side));
		Param	   *param = list_nth(args, 1 - side);
		const Const *value = IsA(param, Param) ? list_nth(values, param->paramid) : NULL;
		AttrNumber	attnum;

		if (!IsA(var, Var) || value == NULL)
			continue;
		attnum = index ? index->rd_index->indkey.values[var->varattno - 1] : var->varattno;
		if (attnum <= 0 || allowed[attnum - 1].hashes != NULL || !OidIsValid(plan->columns[attnum - 1].family) ||
			!op_in_opfamily(operator, plan->columns[attnum - 1].family))
			continue;

		/*
		 * The value may have another type than the column, and must still hash as the column's
		 * does.
		 */
		op_input_types(operator, &types[0], &types[1]);
		if (keys_equality_family(types[1 - side]) == plan->columns[attnum - 1].family)
			allowed[attnum - 1] = hash_allowed(value, is_array, types[1 - side]);
	}
}

static Allowed *
allowed_values(const NotedScan *scan, const struct RangePlan *plan, List *values)
{
	Allowed    *allowed = palloc0_array(Allowed, plan->ncolumns + 1);

	if (scan->index_conditions != NIL)
	{
		Relation	index = index_open(scan->indexid, NoLock);

		foreach_ptr(Node, condition, scan->index_conditions)
			restrict_column(allowed, plan, condition, values, index);
		index_close(index, NoLock);
	}
	foreach_ptr(Node, condition, scan->filter)
		restrict_column(allowed, plan, condition, values, NULL);
	return allowed;
}

/*
 * Adds the keys of all allowed ranges that fix the first `length` columns of the identity. `range`
 * has fixed the first k of them, and each level of the recursion fixes one more.
 */
static void
read_identity_ranges(const NotedScan *scan, const struct RangePlan *plan, const Allowed *allowed, uint64 range, int k, int length)
{
	KeyArray   *keys = &scan->table->read_keys;
	Bitmapset  *columns;
	int			attnum = -1;

	Assert(k <= length);
	Assert(length <= plan->nidentity);
	if (k < length)
	{
		attnum = plan->identity[k];
		for (int i = 0; i < allowed[attnum - 1].n; i++)
			read_identity_ranges(scan, plan, allowed, narrower_range(range, &plan->columns[attnum - 1], allowed[attnum - 1].hashes[i]),
								 k + 1, length);
		return;
	}

	/*
	 * A scan that only cares about vanishing rows need not conflict with every INSERT into the
	 * table.
	 */
	key_array_add(keys, length == 0 && scan->depends_on == ROWS_VANISH ? key_of_deletions(range) : key_of_rows(range));

	/* The fixed columns need no key: a row in which one of them changes leaves the range. */
	columns = bms_copy(scan->columns);
	for (int i = 0; i < length; i++)
		columns = bms_del_member(columns, plan->identity[i]);
	if (bms_num_members(columns) > MAX_COLUMN_KEYS)
		key_array_add(keys, key_of_updates(range));
	else
		while ((attnum = bms_next_member(columns, attnum)) >= 0)
			key_array_add(keys, key_of_column(range, &plan->columns[attnum - 1]));
	bms_free(columns);
}

/*
 * Adds the keys of one pass: those of the kind of range that is expected to have the fewest rows.
 */
void
ranges_read(const NotedScan *scan, Relation rel, List *values)
{
	const struct RangePlan *plan = range_plan(rel);
	const Allowed *allowed = allowed_values(scan, plan, values);
	int			room = MAX_READ_KEYS - scan->table->read_keys.n;
	int64		nranges = 1;
	double		share = 1;		/* of the table's rows */
	int			length = 0;
	int			best = -1;

	/*
	 * Fix as many leading columns of the identity as the scan restricts, and as we have room for.
	 */
	for (; length < plan->nidentity; length++)
	{
		int			i = plan->identity[length] - 1;

		if (allowed[i].hashes == NULL || nranges * Max(allowed[i].n, 1) * 2 > room)
			break;
		nranges *= allowed[i].n;
		share *= allowed[i].n / plan->columns[i].distinct;
	}

	/*
	 * Unless that has fixed the whole identity, one other column may be more selective. The first
	 * column of the identity is no candidate, since writers mark it only as part of the identity.
	 */
	for (int i = 0; i < plan->ncolumns && (length == 0 || length < plan->nidentity); i++)
	{
		if (allowed[i].hashes == NULL || allowed[i].n > room || (plan->nidentity > 0 && plan->identity[0] == i + 1))
			continue;
		if (allowed[i].n / plan->columns[i].distinct < share || (length == 0 && best < 0))
		{
			share = allowed[i].n / plan->columns[i].distinct;
			best = i;
		}
	}

	if (best < 0)
		read_identity_ranges(scan, plan, allowed, whole_range(scan->table), 0, length);
	else
		for (int i = 0; i < allowed[best].n; i++)
			key_array_add(&scan->table->read_keys, key_of_value(scan->table, &plan->columns[best], allowed[best].hashes[i]));
}

void
ranges_read_table(UsedTable *table)
{
	key_array_add(&table->read_keys, key_of_rows(whole_range(table)));
	key_array_add(&table->read_keys, key_of_updates(whole_range(table)));
}

/* ---------- writers ---------- */

/*
 * Marks the ranges of one version of a row. `changed` has the numbers, from 0, of the columns that
 * an UPDATE has changed, and is NULL for an INSERT or DELETE.
 */
static void
mark_version(UsedTable *table, const struct RangePlan *plan, const TupleTableSlot *row, const Bitmapset *changed, bool is_old)
{
	uint64		range = whole_range(table);
	bool		stays = changed != NULL;	/* in the range */

	/*
	 * Go from the whole table to ever narrower ranges of the identity. An updated row stays in them
	 * until we come to a column that has changed; from there on it leaves one range and enters
	 * another. Where it stays, the marks are added only once, with the old version.
	 */
	for (int k = 0;; k++)
	{
		int			i = -1;

		if (!stays)
			key_array_add(&table->marks, key_of_rows(range));
		else if (is_old)
		{
			key_array_add(&table->marks, key_of_updates(range));
			while ((i = bms_next_member(changed, i)) >= 0)
				key_array_add(&table->marks, key_of_column(range, &plan->columns[i]));
		}
		if (k == plan->nidentity)
			break;
		i = plan->identity[k] - 1;
		stays = stays && !bms_is_member(i, changed);
		range = narrower_range(range, &plan->columns[i],
							   row->tts_isnull[i] ? 0 : keys_hash_equal(plan->columns[i].type, row->tts_values[i]));
	}
	for (int i = 0; i < plan->ncolumns; i++)
	{
		const RangeColumn *column = &plan->columns[i];

		/* Any change of the row marks the range of each of its values, old and new. */
		if (OidIsValid(column->family) && !row->tts_isnull[i] && !(plan->nidentity > 0 && plan->identity[0] == i + 1) &&
			(is_old || changed == NULL || bms_is_member(i, changed)))
			key_array_add(&table->marks, key_of_value(table, column, keys_hash_equal(column->type, row->tts_values[i])));
	}
}

void
ranges_mark(UsedTable *table, Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	const struct RangePlan *plan;
	Bitmapset  *changed = NULL;

	/* Beyond so many marks, one mark for the whole table takes their place. */
	table->marked_whole |= table->marks.n > MAX_MARKS;
	if (table->marked_whole)
		return;
	plan = range_plan(rel);
	if (old_row)
		slot_getallattrs(old_row);
	if (new_row)
		slot_getallattrs(new_row);
	if (old_row && new_row)
	{
		for (int i = 0; i < plan->ncolumns; i++)
			if (OidIsValid(plan->columns[i].type) && !keys_same_value(old_row, new_row, i + 1))
				changed = bms_add_member(changed, i);

		/* An UPDATE that has changed no value affects no reader. */
		if (changed == NULL)
			return;
	}
	if (old_row)
		mark_version(table, plan, old_row, changed, true);
	if (new_row)
		mark_version(table, plan, new_row, changed, false);
	else
		key_array_add(&table->marks, key_of_deletions(whole_range(table)));
}
