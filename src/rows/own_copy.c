/*-------------------------------------------------------------------------
 *
 * own_copy.c
 *		See own_copy.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/copy.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "parser/parse_collate.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/rls.h"

#include "compat.h"
#include "lib/replace_calls.h"
#include "pg/copy_defaults.h"
#include "rows/large/large_xact.h"
#include "rows/own_copy.h"

bool		own_copy_is_beginning = false;

/* As PostgreSQL: generated columns are not computed yet when rows are chosen. */
static void
check_where(Relation rel, Node *clause)
{
	Bitmapset  *used = NULL;

	pull_varattnos(clause, 1, &used);
	for (AttrNumber i = 1; i <= RelationGetNumberOfAttributes(rel); i++)
		if (TupleDescAttr(RelationGetDescr(rel), i - 1)->attgenerated &&
			(bms_is_member(i - FirstLowInvalidHeapAttributeNumber, used) ||
			 bms_is_member(0 - FirstLowInvalidHeapAttributeNumber, used)))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
					 errmsg("generated columns are not supported in COPY FROM WHERE conditions")));
}

static Node *
where_clause(ParseState *pstate, Relation rel, ParseNamespaceItem *item, Node *clause)
{
	if (clause == NULL)
		return NULL;
	addNSItemToQuery(pstate, item, false, true, true);
	clause = coerce_to_boolean(pstate, transformExpr(pstate, clause, EXPR_KIND_COPY_WHERE), "WHERE");
	assign_expr_collations(pstate, clause);
	check_where(rel, clause);
	clause = eval_const_expressions(NULL, clause);
	return (Node *) make_ands_implicit(canonicalize_qual((Expr *) clause, false));
}

/* What PostgreSQL refuses is left to it: row-level security, files. */
static bool
is_plain(Relation rel, const CopyStmt *stmt)
{
	Oid			role = stmt->is_program ? ROLE_PG_EXECUTE_SERVER_PROGRAM : ROLE_PG_READ_SERVER_FILES;

	return (stmt->filename == NULL || has_privs_of_role(GetUserId(), role)) &&
		check_enable_rls(RelationGetRelid(rel), InvalidOid, true) != RLS_ENABLED;
}

static uint64
copy_rows(ParseState *pstate, Relation rel, const CopyStmt *stmt)
{
	ParseNamespaceItem *item = addRangeTableEntryForRelation(pstate, rel, RowExclusiveLock, NULL, false, false);
	Node	   *where = where_clause(pstate, rel, item, copyObject(stmt->whereClause));
	CopyFromState copy;
	uint64		rows;

	compat_check_insert_rights(pstate, item, CopyGetAttnums(RelationGetDescr(rel), rel, stmt->attlist));
	PreventCommandIfReadOnly("COPY FROM");
	own_copy_is_beginning = true;
	copy = BeginCopyFrom(pstate, rel, where, stmt->filename, stmt->is_program, NULL, stmt->attlist, stmt->options);
	own_copy_is_beginning = false;
	copy_defaults_rewrite(copy, replace_calls_in_expression);
	long_statement_copy_begins(rel, copy);
	rows = CopyFrom(copy);
	EndCopyFrom(copy);
	return rows;
}

bool
own_copy_run(PlannedStmt *pstmt, const char *query, QueryEnvironment *env, QueryCompletion *qc)
{
	const CopyStmt *stmt = castNode(CopyStmt, pstmt->utilityStmt);
	Relation	rel = table_openrv(stmt->relation, RowExclusiveLock);
	ParseState *pstate;
	uint64		rows;

	if (!is_plain(rel, stmt))
	{
		table_close(rel, NoLock);
		return false;
	}
	pstate = make_parsestate(NULL);
	pstate->p_sourcetext = query;
	pstate->p_queryEnv = env;
	rows = copy_rows(pstate, rel, stmt);
	free_parsestate(pstate);
	table_close(rel, NoLock);
	if (qc)
		SetQueryCompletion(qc, CMDTAG_COPY, rows);
	CommandCounterIncrement();
	return true;
}
