/*-------------------------------------------------------------------------
 *
 * reads.c
 *		The tables, scans and keys of the current transaction; see reads.h.
 *
 * Once they take more than work_mem, further scans count as reading their whole
 * relation. That can cause a needless refusal, but never misses one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/stratnum.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "rows/keys.h"
#include "rows/tables.h"
#include "rows/serializable/reads.h"

List	   *used_tables = NIL;

static MemoryContext context = NULL;
static List *covered = NIL;		/* OIDs of relations */

MemoryContext
reads_context(void)
{
	if (context == NULL)
		context = AllocSetContextCreate(TopMemoryContext, "pg_quorum reads", ALLOCSET_DEFAULT_SIZES);
	return context;
}

void
reads_forget(void)
{
	used_tables = NIL;
	covered = NIL;
	if (context != NULL)
		MemoryContextReset(context);
}

bool
reads_are_full(void)
{
	return MemoryContextMemAllocated(reads_context(), false) > (Size) work_mem * 1024;
}

void
key_array_add(KeyArray *array, uint64 key)
{
	if (array->n == array->size)
	{
		int			size = Max(array->size * 2, 16);

		array->keys = array->keys ? repalloc(array->keys, size * sizeof(uint64)) :
			MemoryContextAlloc(reads_context(), size * sizeof(uint64));
		array->size = size;
	}
	array->keys[array->n++] = key;
}

/* ---------- tables ---------- */

/* The extension's own tables are kept consistent by row locks and keys of their own. */
uint32
reads_table_id(Relation rel)
{
	const RelPlan *plan;

	if (rel->trigdesc == NULL)
		return 0;
	plan = keys_plan(rel);
	return plan->kind == REL_REPLICATED && plan->table_id < TABLES_FIRST_OWN_ID ? plan->table_id : 0;
}

/* Returns what the transaction has noted about this table, and begins the note if there is none. */
UsedTable *
reads_table(uint32 table_id)
{
	UsedTable  *table;
	Oid			relid;

	foreach_ptr(UsedTable, used, used_tables)
	{
		if (used->table_id == table_id)
			return used;
	}
	relid = tables_oid_of(table_id);
	table = append_new_in(reads_context(), &used_tables, UsedTable);
	table->table_id = table_id;
	table->relid = relid;
	table->repeatable = true;
	return table;
}

UsedTable *
reads_use_table(uint32 table_id)
{
	UsedTable  *table = reads_table(table_id);

	if (table->read_keys.n == 0)
		key_array_add(&table->read_keys, keys_of_whole_table(table_id));
	table->last_subxact = Max(table->last_subxact, GetCurrentSubTransactionId());
	return table;
}

void
reads_cover(Oid relid)
{
	remember_oid(reads_context(), &covered, relid);
}

bool
reads_are_covered(Oid relid)
{
	return list_member_oid(covered, relid);
}

/* ---------- scans ---------- */

NotedScan *
reads_add_scan(Relation rel, const Bitmapset *columns, int depends_on)
{
	UsedTable  *table = reads_use_table(reads_table_id(rel));
	MemoryContext old = MemoryContextSwitchTo(reads_context());
	NotedScan  *scan = palloc0_object(NotedScan);

	scan->table = table;
	scan->relid = RelationGetRelid(rel);
	scan->direction = ForwardScanDirection;
	scan->columns = bms_copy(columns);
	scan->depends_on = depends_on;
	table->scans = lappend(table->scans, scan);
	MemoryContextSwitchTo(old);
	reads_cover(scan->relid);
	return scan;
}

ScanPass *
reads_add_pass(NotedScan *scan, Relation rel, List *values)
{
	MemoryContext old = MemoryContextSwitchTo(reads_context());
	ScanPass   *pass = palloc0_object(ScanPass);

	pass->values = copyObject(values);
	scan->passes = lappend(scan->passes, pass);
	MemoryContextSwitchTo(old);
	ranges_read(scan, rel, pass->values);
	return pass;
}

/* Notes a read of these columns in all rows of the relation. */
void
reads_add_whole(Relation rel, const Bitmapset *columns, int depends_on)
{
	UsedTable  *table = reads_use_table(reads_table_id(rel));
	NotedScan  *scan = NULL;
	MemoryContext old;

	/* One such scan stands for all of its kind, so that repeating a query takes no more memory. */
	foreach_ptr(NotedScan, other, table->whole_scans)
	{
		if (other->relid == RelationGetRelid(rel) && other->depends_on == depends_on)
			scan = other;
	}
	if (scan == NULL)
	{
		scan = reads_add_scan(rel, columns, depends_on);
		(void) reads_add_pass(scan, rel, NIL);
		old = MemoryContextSwitchTo(reads_context());
		table->whole_scans = lappend(table->whole_scans, scan);
		MemoryContextSwitchTo(old);
	}
	else if (!bms_is_subset(columns, scan->columns))
	{
		old = MemoryContextSwitchTo(reads_context());
		scan->columns = bms_add_members(scan->columns, columns);
		MemoryContextSwitchTo(old);
		ranges_read(scan, rel, NIL);
	}
}

void
reads_add_unknown(uint32 table_id)
{
	UsedTable  *table = reads_use_table(table_id);

	table->repeatable = false;
	ranges_read_table(table);
}

/* Column number i of the index = value number i */
static Node *
lookup_condition(Relation index, int i)
{
	Oid			type = index->rd_opcintype[i];
	Param	   *value = makeNode(Param);
	Expr	   *condition;

	value->paramkind = PARAM_EXTERN;
	value->paramid = i;
	value->paramtype = type;
	condition = make_opclause(get_opfamily_member(index->rd_opfamily[i], type, type, BTEqualStrategyNumber), BOOLOID, false,
							  (Expr *) makeVar(INDEX_VAR, (AttrNumber) (i + 1), type, -1, index->rd_indcollation[i], 0),
							  (Expr *) value, InvalidOid, index->rd_indcollation[i]);
	set_opfuncid((OpExpr *) condition);
	return (Node *) condition;
}

void
reads_add_lookup(NotedScan **scan, Relation rel, Relation index, List *values, const Bitmapset *columns, int depends_on)
{
	if (values == NIL || reads_are_full())
	{
		reads_add_whole(rel, columns, depends_on);
		return;
	}
	if (*scan == NULL)
	{
		NotedScan  *made = reads_add_scan(rel, columns, depends_on);
		MemoryContext old = MemoryContextSwitchTo(reads_context());

		made->indexid = RelationGetRelid(index);
		for (int i = 0; i < list_length(values); i++)
			made->index_conditions = lappend(made->index_conditions, lookup_condition(index, i));
		MemoryContextSwitchTo(old);
		*scan = made;
	}
	(void) reads_add_pass(*scan, rel, values);
}

/* ---------- columns ---------- */

Bitmapset *
columns_all(Relation rel)
{
	Bitmapset  *columns = NULL;

	for (int i = 0; i < RelationGetNumberOfAttributes(rel); i++)
		if (!TupleDescAttr(RelationGetDescr(rel), i)->attisdropped)
			columns = bms_add_member(columns, i + 1);
	return columns;
}

static Bitmapset *
columns_add_identity(Bitmapset *columns, Relation rel)
{
	const RelPlan *plan = keys_plan(rel);

	if (plan->keyless)
		return columns_all(rel);
	for (int i = 0; i < plan->nidentity; i++)
		columns = bms_add_member(columns, plan->identity[i].attnum);
	return columns;
}

/* A row's place tells which row it is; xmin and the like change with any column. */
Bitmapset *
columns_add_expression(Bitmapset *columns, Relation rel, Node *expression, int varno)
{
	Bitmapset  *found = NULL;
	int			member = -1;

	pull_varattnos(expression, varno, &found);
	while ((member = bms_next_member(found, member)) >= 0)
	{
		int			attnum = member + FirstLowInvalidHeapAttributeNumber;

		if (attnum > 0)
			columns = bms_add_member(columns, attnum);
		else if (attnum == SelfItemPointerAttributeNumber)
			columns = columns_add_identity(columns, rel);
		else if (attnum != TableOidAttributeNumber)
			return columns_all(rel);
	}
	return columns;
}

/* Those that decide whether a row is in the index, and where. */
Bitmapset *
columns_add_index(Bitmapset *columns, Relation rel, Relation index)
{
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		if (index->rd_index->indkey.values[i] > 0)
			columns = bms_add_member(columns, index->rd_index->indkey.values[i]);
	columns = columns_add_expression(columns, rel, (Node *) RelationGetIndexExpressions(index), 1);
	return columns_add_expression(columns, rel, (Node *) RelationGetIndexPredicate(index), 1);
}

Const *
column_value(TupleTableSlot *row, AttrNumber attnum)
{
	Form_pg_attribute att = TupleDescAttr(row->tts_tupleDescriptor, attnum - 1);
	bool		isnull;
	Datum		value = slot_getattr(row, attnum, &isnull);

	return makeConst(att->atttypid, att->atttypmod, att->attcollation, att->attlen, value, isnull, att->attbyval);
}
