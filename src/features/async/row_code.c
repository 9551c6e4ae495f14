/*-------------------------------------------------------------------------
 *
 * row_code.c
 *		See row_code.h.
 *
 * Expressions are read from the catalogs. Those in the relcache have been
 * simplified, with functions inlined under the session's search_path.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteHandler.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "compat.h"
#include "features/async/row_code.h"
#include "pg/unfolded_index.h"
#include "lib/user_code.h"

typedef struct RowCode
{
	Expr	   *expr;
	AttrNumber	generated;		/* the column that it computes, or 0 */
	Bitmapset  *columns;		/* of the layout, on which it depends */
	ExprState  *state;			/* in a merge, once it has run */
} RowCode;

/* ---------- collecting ---------- */

static void
add_code(ImageLayout *layout, Expr *expr, AttrNumber generated)
{
	RowCode    *code = palloc0_object(RowCode);
	Bitmapset  *used = NULL;

	code->expr = expr;
	code->generated = generated;
	pull_varattnos((Node *) expr, 1, &used);
	for (int i = 0; i < layout->ncolumns; i++)
	{
		int			member = layout->columns[i].attnum - FirstLowInvalidHeapAttributeNumber;

		if (bms_is_member(member, used))
			code->columns = bms_add_member(code->columns, i);
		used = bms_del_member(used, member);
	}

	/* It reads a generated column, or the whole row. */
	if (!bms_is_empty(used))
		code->columns = bms_add_range(code->columns, 0, layout->ncolumns - 1);
	layout->code = lappend(layout->code, code);
}

/* CASE WHEN predicate THEN expression IS NULL END */
static Expr *
index_expression(Expr *predicate, Expr *expression)
{
	NullTest   *test = makeNode(NullTest);
	CaseWhen   *when = makeNode(CaseWhen);
	CaseExpr   *result = makeNode(CaseExpr);

	if (predicate == NULL)
		return expression;
	test->arg = expression;
	when->expr = predicate;
	when->result = (Expr *) test;
	result->casetype = BOOLOID;
	result->args = list_make1(when);
	result->defresult = (Expr *) makeBoolConst(false, true);
	return (Expr *) result;
}

static void
add_index_code(ImageLayout *layout, Oid index_oid)
{
	HeapTuple	index = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index_oid));
	Expr	   *predicate;
	List	   *expressions;

	if (!HeapTupleIsValid(index))
		elog(ERROR, "cache lookup failed for index %u", index_oid);
	predicate = unfolded_index_node(index, Anum_pg_index_indpred);
	expressions = unfolded_index_node(index, Anum_pg_index_indexprs);
	ReleaseSysCache(index);
	foreach_ptr(Expr, expression, expressions)
		add_code(layout, index_expression(predicate, expression), InvalidAttrNumber);
	if (predicate != NULL && expressions == NIL)
		add_code(layout, predicate, InvalidAttrNumber);
}

void
row_code_for_merge(ImageLayout *layout, Relation rel)
{
	for (AttrNumber attnum = 1; attnum <= RelationGetNumberOfAttributes(rel); attnum++)
		if (TupleDescAttr(RelationGetDescr(rel), attnum - 1)->attgenerated == ATTRIBUTE_GENERATED_STORED)
			add_code(layout, (Expr *) build_column_default(rel, attnum), attnum);
	foreach_oid(index, RelationGetIndexList(rel))
		add_index_code(layout, index);
}

/* The column's value, written as text and read again. */
static void
add_round_trip(ImageLayout *layout, Form_pg_attribute att)
{
	Oid			type = getBaseType(att->atttypid);
	CoerceViaIO *trip = makeNode(CoerceViaIO);

	/* Only these can have a domain inside. */
	if (type < FirstNormalObjectId || !(type_is_array(type) || type_is_rowtype(type) || type_is_range(type) || type_is_multirange(type)))
		return;
	trip->arg = (Expr *) makeVar(1, att->attnum, att->atttypid, att->atttypmod, att->attcollation, 0);
	trip->resulttype = type;
	add_code(layout, (Expr *) trip, InvalidAttrNumber);
}

void
row_code_for_writer(ImageLayout *layout, Relation rel)
{
	row_code_for_merge(layout, rel);
	foreach_ptr(RowCode, code, layout->code)
	{
		if (!user_code_is_called(list_make1(code->expr)))
			layout->code = foreach_delete_current(layout->code, code);
	}
	for (int i = 0; i < layout->ncolumns; i++)
		add_round_trip(layout, TupleDescAttr(RelationGetDescr(rel), layout->columns[i].attnum - 1));
}

List *
row_code_affected(const ImageLayout *layout, const char **old_values, const char **new_values)
{
	List	   *affected = NIL;

	foreach_ptr(RowCode, piece, layout->code)
	{
		bool		has_changed = old_values == NULL;

		for (int i = -1; !has_changed && (i = bms_next_member(piece->columns, i)) >= 0;)
			has_changed = !row_image_same_value(old_values[i], new_values[i]);
		if (has_changed)
			affected = lappend(affected, piece);
	}
	return affected;
}

/* ---------- evaluating ---------- */

static Datum
evaluate(ExprState *state, EState *estate, TupleTableSlot *row, bool *isnull)
{
	GetPerTupleExprContext(estate)->ecxt_scantuple = row;
	return ExecEvalExprSwitchContext(state, GetPerTupleExprContext(estate), isnull);
}

void
row_code_run(const List *code, EState *estate, TupleTableSlot *row)
{
	foreach_ptr(RowCode, piece, code)
	{
		bool		isnull;

		if (piece->generated != InvalidAttrNumber)
			continue;
		if (piece->state == NULL)
			piece->state = ExecPrepareExpr(piece->expr, estate);
		(void) evaluate(piece->state, estate, row, &isnull);
	}
}

static void
check_generated(TupleTableSlot *row, AttrNumber attnum, Datum value, bool isnull)
{
	Form_pg_attribute att = TupleDescAttr(row->tts_tupleDescriptor, attnum - 1);
	bool		stored_isnull;
	Datum		stored = slot_getattr(row, attnum, &stored_isnull);

	if (isnull != stored_isnull || (!isnull && !datum_image_eq(value, stored, att->attbyval, att->attlen)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("other members would compute another value for generated column \"%s\"", NameStr(att->attname)),
				 errdetail("A function in its expression is declared IMMUTABLE, but depends on more than its arguments."),
				 errhint("Give the function its settings with ALTER FUNCTION ... SET, or fill an ordinary column by a trigger.")));
}

static void
check_context(void *name)
{
	errcontext("evaluating a row of asynchronous table \"%s\" as other members will: as its owner, with search_path pg_catalog",
			   (const char *) name);
}

void
row_code_check(const List *code, Oid relid, TupleTableSlot *row)
{
	ErrorContextCallback context = {error_context_stack, check_context, get_rel_name(relid)};
	SavedRole	saved;
	EState	   *estate;

	error_context_stack = &context;

	/*
	 * Evaluate as a merge will: as the table's owner, and with fixed settings. An error then
	 * reaches the writer, instead of stopping the merge later.
	 */
	user_code_begin(&saved, user_code_owner_of(relid));
	row_image_fix_settings();
	estate = CreateExecutorState();
	foreach_ptr(const RowCode, each, code)
	{
		bool		isnull;
		Datum		value = evaluate(ExecPrepareExpr(each->expr, estate), estate, row, &isnull);

		if (each->generated != InvalidAttrNumber)
			check_generated(row, each->generated, value, isnull);
	}
	FreeExecutorState(estate);
	user_code_end(&saved);
	error_context_stack = context.previous;
}
