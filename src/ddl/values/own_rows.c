/*-------------------------------------------------------------------------
 *
 * own_rows.c
 *		Validating a new CHECK constraint on the rows that only this member has.
 *
 * The origin has validated the replicated rows, so the other members add the constraint without a
 * scan. But through inheritance or a domain, the constraint can also apply to unlogged and ordinary
 * tables. Their rows are local to each member, and the origin has not seen ours. If we marked the
 * constraint valid although such a row violates it, the planner could rely on it and return wrong
 * results. So we scan those tables.
 *
 * What a violation means depends on the time. While the transaction is applied ahead, it is not
 * decided yet, and the violation becomes the error of the origin's client. After the decision the
 * statement must not fail any more, so the constraint stays NOT VALID on this member.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rewriteHandler.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/tables/unlogged_rows.h"
#include "lib/code_limit.h"
#include "lib/subxact.h"
#include "rows/tables.h"

TransactionId own_rows_failed_in = InvalidTransactionId;

typedef struct CheckScan
{
	Relation	rel;
	AttrNumber	domain_column;
	HeapTuple	constraint;
	bool		found;			/* a violation */
} CheckScan;

bool
own_rows_in(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) != RELPERSISTENCE_TEMP && tables_id_of_oid(relid) == 0;
}

static int64
pages_with_toast(Oid relid)
{
	Relation	rel = OidIsValid(relid) ? try_table_open(relid, AccessShareLock) : NULL;
	int64		pages;

	if (rel == NULL)
		return 0;
	pages = RelationGetNumberOfBlocks(rel) + pages_with_toast(rel->rd_rel->reltoastrelid);
	table_close(rel, AccessShareLock);
	return pages;
}

int64
own_rows_pages(const List *relids, bool with_replicated)
{
	int64		pages = 0;

	foreach_oid(relid, relids)
	{
		if (own_rows_in(relid) || (with_replicated && get_rel_relkind(relid) == RELKIND_RELATION && tables_id_of_oid(relid) != 0))
			pages += pages_with_toast(relid);
	}
	return pages;
}

/* Replaces virtual generated columns by their expressions, since the rows have NULL for them. */
static Node *
expand_virtual(Node *node, void *context)
{
	Relation	rel = context;

	if (node != NULL && IsA(node, Var) && ((Var *) node)->varattno > 0)
	{
		const char	generated = TupleDescAttr(RelationGetDescr(rel), ((Var *) node)->varattno - 1)->attgenerated;

		if (generated != '\0' && generated != ATTRIBUTE_GENERATED_STORED)
			return build_column_default(rel, ((Var *) node)->varattno);
	}
	return expression_tree_mutator(node, expand_virtual, context);
}

static Node *
condition_of(HeapTuple constraint)
{
	bool		isnull;

	return stringToNode(TextDatumGetCString(SysCacheGetAttr(CONSTROID, constraint, Anum_pg_constraint_conbin, &isnull)));
}

/* Does a row violate the constraint? domain_column is the column to check if it is a domain's. */
static bool
has_violation(Relation rel, AttrNumber domain_column, HeapTuple constraint)
{
	EState	   *estate = CreateExecutorState();
	ExprContext *context = GetPerTupleExprContext(estate);
	ExprState  *condition = ExecPrepareCheck(list_make1(expand_virtual(condition_of(constraint), rel)), estate);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, snapshot, 0, NULL);
	bool		found = false;

	context->ecxt_scantuple = row;
	while (!found && table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();

		/* The condition of a domain refers to VALUE instead of a column. */
		if (domain_column != InvalidAttrNumber)
			context->domainValue_datum = slot_getattr(row, domain_column, &context->domainValue_isNull);
		found = !ExecCheck(condition, context);
		ResetExprContext(context);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	UnregisterSnapshot(snapshot);
	FreeExecutorState(estate);
	return found;
}

static void
scan_for_violation(void *arg)
{
	CheckScan  *scan = arg;

	scan->found = has_violation(scan->rel, scan->domain_column, scan->constraint);
}

/*
 * Raises an error if the table is local, and has a row that violates the constraint. For a domain,
 * the table's writers are kept out, as ALTER DOMAIN itself would do.
 */
static void
check_table(Oid relid, AttrNumber domain_column, HeapTuple constraint)
{
	Relation	rel = own_rows_in(relid) ? try_table_open(relid, domain_column != InvalidAttrNumber ? ShareLock : AccessShareLock) : NULL;
	CheckScan	scan = {rel, domain_column, constraint};

	if (rel == NULL)
		return;
	unlogged_discard_on_reader(relid);

	/* The condition is a user's code, and must not hold up the log indefinitely. */
	code_limit_scan(scan_for_violation, &scan, pages_with_toast(relid));
	if (scan.found)
		ereport(ERROR,
				(errcode(ERRCODE_CHECK_VIOLATION),
				 errmsg("check constraint \"%s\" is violated by some row of table \"%s\"",
						NameStr(((Form_pg_constraint) GETSTRUCT(constraint))->conname), RelationGetRelationName(rel)),
				 errdetail("The table is not replicated, so each member has its own rows.")));
	table_close(rel, NoLock);
}

/* Checks the columns of this domain, and of the domains over it. */
static void
check_domain(Oid domain, HeapTuple constraint)
{
	check_stack_depth();
	foreach_ptr(const FormData_pg_depend, user, ddl_dependents(TypeRelationId, domain, 0))
	{
		if (user->classid == TypeRelationId && GetSysCacheOid1(TYPEOID, Anum_pg_type_typbasetype, ObjectIdGetDatum(user->objid)) == domain)
			check_domain(user->objid, constraint);
		else if (user->classid == RelationRelationId && user->objsubid > 0 && get_atttype(user->objid, (AttrNumber) user->objsubid) == domain)
			check_table(user->objid, (AttrNumber) user->objsubid, constraint);
	}
}

static void
check_constraint(void *arg)
{
	HeapTuple	constraint = arg;
	const FormData_pg_constraint *form = (Form_pg_constraint) GETSTRUCT(constraint);

	if (OidIsValid(form->contypid))
		check_domain(form->contypid, constraint);
	else
		check_table(form->conrelid, InvalidAttrNumber, constraint);
}

bool
own_rows_satisfy(HeapTuple constraint)
{
	const FormData_pg_constraint *form = (Form_pg_constraint) GETSTRUCT(constraint);
	ErrorData  *edata;

	/* At the origin, PostgreSQL has validated all rows itself. */
	if (!apply_in_statement || !(OidIsValid(form->contypid) || own_rows_in(form->conrelid)))
		return true;
	edata = subxact_try(check_constraint, constraint);
	if (edata == NULL)
		return true;
	if (!apply_is_decided)
		ReThrowError(edata);
	own_rows_failed_in = GetTopTransactionId();
	ereport(WARNING,
			(errcode(edata->sqlerrcode),
			 errmsg("constraint \"%s\" stays NOT VALID on this member: %s", NameStr(form->conname), edata->message),
			 errhint("Correct the rows, and run VALIDATE CONSTRAINT.")));
	return false;
}
