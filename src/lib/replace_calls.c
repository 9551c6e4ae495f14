/*-------------------------------------------------------------------------
 *
 * replace_calls.c
 *		See replace_calls.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/sequence.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteManip.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "compat.h"
#include "lib/replace_calls.h"

#define RESTART_LSN_COLUMN	10	/* of pg_get_replication_slots() */

bool		replace_calls_as_standby = false;

/* Substrings that indicate such a call in the source of an SQL function. */
static const char *const words[] = {"nextval", "setval", "currval", "lastval", "pg_notify", "pg_advisory", "pg_try_advisory",
"pg_get_publication_tables", "pg_logical_emit_message", "pg_sequence", "_slot", "pg_current_wal"};

static const Oid replaced[] = {
	F_NEXTVAL,
	F_SETVAL_REGCLASS_INT8,
	F_SETVAL_REGCLASS_INT8_BOOL,
	F_CURRVAL,
	F_LASTVAL,
	F_PG_SEQUENCE_LAST_VALUE,
	F_PG_NOTIFY,
	F_EMIT_MESSAGE_TEXT,
	F_EMIT_MESSAGE_BYTEA,
	F_PG_GET_PUBLICATION_TABLES,
	F_PG_LOGICAL_SLOT_GET_CHANGES, F_PG_LOGICAL_SLOT_GET_BINARY_CHANGES,
	F_PG_LOGICAL_SLOT_PEEK_CHANGES, F_PG_LOGICAL_SLOT_PEEK_BINARY_CHANGES,
	F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME, F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL,
	F_PG_COPY_LOGICAL_REPLICATION_SLOT_NAME_NAME_BOOL_NAME,
	F_PG_REPLICATION_SLOT_ADVANCE, F_PG_CURRENT_WAL_LSN, F_PG_CURRENT_WAL_FLUSH_LSN,
	F_PG_ADVISORY_LOCK_INT8,
	F_PG_ADVISORY_LOCK_SHARED_INT8,
	F_PG_TRY_ADVISORY_LOCK_INT8,
	F_PG_TRY_ADVISORY_LOCK_SHARED_INT8,
	F_PG_ADVISORY_UNLOCK_INT8,
	F_PG_ADVISORY_UNLOCK_SHARED_INT8,
	F_PG_ADVISORY_LOCK_INT4_INT4,
	F_PG_ADVISORY_LOCK_SHARED_INT4_INT4,
	F_PG_TRY_ADVISORY_LOCK_INT4_INT4,
	F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4,
	F_PG_ADVISORY_UNLOCK_INT4_INT4,
	F_PG_ADVISORY_UNLOCK_SHARED_INT4_INT4,
	F_PG_ADVISORY_UNLOCK_ALL,
	F_PG_ADVISORY_XACT_LOCK_INT8,
	F_PG_ADVISORY_XACT_LOCK_SHARED_INT8,
	F_PG_TRY_ADVISORY_XACT_LOCK_INT8,
	F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT8,
	F_PG_ADVISORY_XACT_LOCK_INT4_INT4,
	F_PG_ADVISORY_XACT_LOCK_SHARED_INT4_INT4,
	F_PG_TRY_ADVISORY_XACT_LOCK_INT4_INT4,
	F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT4_INT4,
};

/* The function with the same name and arguments in that schema, if it has that language. */
static Oid
namesake(Oid function, Oid schema, Oid language)
{
	HeapTuple	given = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	HeapTuple	tuple;
	Oid			found = InvalidOid;

	if (!HeapTupleIsValid(given))
		return InvalidOid;
	tuple = SearchSysCache3(PROCNAMEARGSNSP, CStringGetDatum(NameStr(((Form_pg_proc) GETSTRUCT(given))->proname)),
							PointerGetDatum(&((Form_pg_proc) GETSTRUCT(given))->proargtypes), ObjectIdGetDatum(schema));
	ReleaseSysCache(given);
	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	if (((Form_pg_proc) GETSTRUCT(tuple))->prolang == language)
		found = ((Form_pg_proc) GETSTRUCT(tuple))->oid;
	ReleaseSysCache(tuple);
	return found;
}

/*
 * See replace_calls.h. The caller needs no privileges on the schema; and it must be a
 * function of ours, which only superusers can create.
 */
Oid
replace_calls_of(Oid function)
{
	for (int i = 0; i < lengthof(replaced); i++)
		if (replaced[i] == function)
			return namesake(function, get_namespace_oid("quorum", true), ClanguageId);
	return InvalidOid;
}

/* Not while planning: a plan can outlive a REVOKE, and be run by another role. */
void
replace_calls_check_privilege(FunctionCallInfo fcinfo)
{
	Oid			original;

	if (fcinfo->flinfo->fn_extra != NULL)
		return;
	original = namesake(fcinfo->flinfo->fn_oid, PG_CATALOG_NAMESPACE, INTERNALlanguageId);
	if (OidIsValid(original) && !compat_may_execute(original))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, get_func_name(original));
	fcinfo->flinfo->fn_extra = fcinfo->flinfo;	/* anything but NULL */
}

/* As the planner would later. A replacement has no defaults or names, and a user's default may contain a call. */
static void
expand_arguments(FuncExpr *call)
{
	HeapTuple	original = SearchSysCache1(PROCOID, ObjectIdGetDatum(call->funcid));

	if (!HeapTupleIsValid(original))
		elog(ERROR, "cache lookup failed for function %u", call->funcid);
	call->args = expand_function_arguments(call->args, false, call->funcresulttype, original);
	ReleaseSysCache(original);
}

static Const *
sequence_constant(Oid seq)
{
	return makeConst(REGCLASSOID, -1, InvalidOid, sizeof(Oid), ObjectIdGetDatum(seq), false, true);
}

static Node *
wrap_last_value(Var *var, replace_rte_variables_context *context)
{
	static const Oid types[] = {REGCLASSOID, INT8OID};
	const RangeTblEntry *rte = context->callback_arg;
	Oid			ours;

	if (var->varattno != SEQ_COL_LASTVAL || !OidIsValid(replace_calls_of(F_PG_SEQUENCE_LAST_VALUE)))
		return (Node *) copyObject(var);
	ours = GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid,
						   CStringGetDatum(get_func_name(F_PG_SEQUENCE_LAST_VALUE)),
						   PointerGetDatum(buildoidvector(types, lengthof(types))), ObjectIdGetDatum(get_namespace_oid("quorum", false)));
	return (Node *) makeFuncExpr(ours, INT8OID, list_make2(sequence_constant(rte->relid), copyObject(var)),
								 InvalidOid, InvalidOid, COERCE_EXPLICIT_CALL);
}

/*
 * In a slot of the cluster, restart_lsn is a real LSN, and can exceed the confirmed position, which
 * is the next column. Debezium would take that for lost WAL, so we show the lower of the two.
 */
static Node *
cap_restart_lsn(Var *var, replace_rte_variables_context *context)
{
	Var		   *other = copyObject(var);
	CoalesceExpr *cap = makeNode(CoalesceExpr);

	if (var->varattno != RESTART_LSN_COLUMN)
		return (Node *) other;
	other->varattno = other->varattnosyn = RESTART_LSN_COLUMN + 1;
	*cap = (CoalesceExpr) {cap->xpr, LSNOID, InvalidOid, list_make2(other, copyObject(var)), -1};
	return (Node *) makeFuncExpr(F_PG_LSN_SMALLER, LSNOID, list_make2(copyObject(var), cap),
								 InvalidOid, InvalidOid, COERCE_EXPLICIT_CALL);
}

/* Not with GROUP BY: a subquery needs the very column that is grouped by. */
static void
replace_last_values(Query *query)
{
	for (int i = 0; i < list_length(query->rtable); i++)
	{
		RangeTblEntry *rte = list_nth(query->rtable, i);
		const Node *call = rte->functions != NIL ?
			linitial_node(RangeTblFunction, rte->functions)->funcexpr : NULL;

		if (is_funcclause(call) && ((FuncExpr *) call)->funcid == F_PG_GET_REPLICATION_SLOTS &&
			query->groupClause == NIL)
			*query = *(Query *) replace_rte_variables((Node *) query, i + 1, 0, cap_restart_lsn,
													  NULL, NULL);
		if (rte->relkind == RELKIND_SEQUENCE && query->groupClause == NIL)
			*query = *(Query *) replace_rte_variables((Node *) query, i + 1, 0, wrap_last_value, rte, NULL);
	}
}

/*
 * An aggregate in pg_catalog that takes one of our domains is the copy of one that takes the base type
 * (features/clock/31_operands.sql). Only for the original can min() and max() be read from an index.
 */
static void
replace_aggregate(Aggref *call)
{
	TargetEntry *argument = list_length(call->args) == 1 ? linitial(call->args) : NULL;
	Expr	   *value;
	Oid			type;
	Oid			original;

	if (argument == NULL || !IsA(argument->expr, CoerceToDomain) || get_func_namespace(call->aggfnoid) != PG_CATALOG_NAMESPACE)
		return;
	value = castNode(CoerceToDomain, argument->expr)->arg;
	type = exprType((Node *) value);
	original = GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(get_func_name(call->aggfnoid)),
							   PointerGetDatum(buildoidvector(&type, 1)), ObjectIdGetDatum(get_namespace_oid("quorum", true)));
	if (!OidIsValid(original) || get_func_prokind(original) != PROKIND_AGGREGATE || get_func_rettype(original) != call->aggtype)
		return;
	call->aggfnoid = original;
	call->aggargtypes = list_make1_oid(type);
	argument->expr = value;
}

/*
 * Replace calls in place. Also reports identity column expressions, whose
 * replacements do not fit in place.
 */
static bool
replace_in(Node *node, void *identity_found)
{
	Oid			ours;

	if (node == NULL)
		return false;
	if (IsA(node, FuncExpr))
	{
		FuncExpr   *call = (FuncExpr *) node;

		ours = replace_calls_of(call->funcid);
		if (OidIsValid(ours) || call->funcid >= FirstNormalObjectId)
			expand_arguments(call);
		if (OidIsValid(ours))
			call->funcid = ours;
		else if (replace_calls_as_standby && call->funcid == F_PG_IS_IN_RECOVERY)
		{
			/* A constant would not fit in place. */
			call->funcid = F_BOOLEQ;
			call->args = list_make2(makeBoolConst(true, false), makeBoolConst(true, false));
		}
	}
	else if (IsA(node, OpExpr))
	{
		/* a user's operator */
		set_opfuncid((OpExpr *) node);
		ours = replace_calls_of(((OpExpr *) node)->opfuncid);
		if (OidIsValid(ours))
			((OpExpr *) node)->opfuncid = ours;
	}
	else if (IsA(node, Aggref) && ((Aggref *) node)->aggfnoid >= FirstNormalObjectId)
		replace_aggregate((Aggref *) node);
	else if (IsA(node, NextValueExpr))
		*(bool *) identity_found = true;
	if (IsA(node, Query))
	{
		replace_last_values((Query *) node);
		return query_tree_walker((Query *) node, replace_in, identity_found, 0);
	}
	return expression_tree_walker(node, replace_in, identity_found);
}

/* The parser gives that form only to calls of some functions in pg_catalog. */
bool
replace_calls_is_identity(FunctionCallInfo fcinfo)
{
	const FuncExpr *call = (FuncExpr *) fcinfo->flinfo->fn_expr;

	return call != NULL && IsA(call, FuncExpr) && call->funcid == fcinfo->flinfo->fn_oid && call->funcformat == COERCE_SQL_SYNTAX;
}

static Node *
identity_value(const NextValueExpr *next)
{
	Oid			nextval = replace_calls_of(F_NEXTVAL);
	Const	   *seq = sequence_constant(next->seqid);
	FuncExpr   *call;

	if (!OidIsValid(nextval))
		return (Node *) copyObject(next);
	call = makeFuncExpr(nextval, INT8OID, list_make1(seq), InvalidOid, InvalidOid, COERCE_SQL_SYNTAX);
	if (next->typeId == INT8OID)
		return (Node *) call;
	return (Node *) makeFuncExpr(next->typeId == INT2OID ? F_INT2_INT8 : F_INT4_INT8, next->typeId,
								 list_make1(call), InvalidOid, InvalidOid, COERCE_IMPLICIT_CAST);
}

static Node *
replace_identity(Node *node, void *context)
{
	if (node == NULL)
		return NULL;
	if (IsA(node, NextValueExpr))
		return identity_value((NextValueExpr *) node);
	if (IsA(node, Query))
		return (Node *) query_tree_mutator((Query *) node, replace_identity, context, 0);
	return expression_tree_mutator(node, replace_identity, context);
}

Node *
replace_calls_in_expression(Node *node)
{
	bool		identity_found = false;

	(void) replace_in(node, &identity_found);
	return identity_found ? replace_identity(node, NULL) : node;
}

Query *
replace_calls(Query *parse)
{
	if (parse->commandType == CMD_UTILITY)
		return parse;
	return (Query *) replace_calls_in_expression((Node *) parse);
}

static bool
may_mean_users_function(const FuncCall *call)
{
	FuncCandidateList candidate = FuncnameGetCandidates(call->funcname, list_length(call->args), NIL, true, true, false, true);

	for (; candidate != NULL; candidate = candidate->next)
		if (candidate->oid >= FirstNormalObjectId && get_func_namespace(candidate->oid) != get_namespace_oid("quorum", true))
			return true;
	return false;
}

/* Before names are looked up: a call that names no schema, or PostgreSQL's. */
static bool
replace_names(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, FuncCall))
	{
		FuncCall   *call = (FuncCall *) node;
		const char *name = strVal(llast(call->funcname));

		if (list_length(call->funcname) == 1 ||
			(list_length(call->funcname) == 2 && strcmp(strVal(linitial(call->funcname)), "pg_catalog") == 0))
			for (int i = 0; i < lengthof(replaced); i++)
				if (strcmp(name, get_func_name(replaced[i])) == 0 && OidIsValid(replace_calls_of(replaced[i])) &&
					!may_mean_users_function(call))
				{
					call->funcname = list_make2(makeString("quorum"), makeString(pstrdup(name)));
					break;
				}
	}
	return raw_expression_tree_walker(node, replace_names, context);
}

void
replace_calls_in_raw_expression(Node *node)
{
	(void) replace_names(node, NULL);
}

/* EXECUTE can stand in EXPLAIN and CREATE TABLE AS. */
static List *
execute_arguments(Node *stmt)
{
	if (IsA(stmt, ExplainStmt))
		return execute_arguments(castNode(ExplainStmt, stmt)->query);
	if (IsA(stmt, CreateTableAsStmt))
		return execute_arguments(castNode(CreateTableAsStmt, stmt)->query);
	if (IsA(stmt, Query) && castNode(Query, stmt)->commandType == CMD_UTILITY)
		return execute_arguments(castNode(Query, stmt)->utilityStmt);
	return IsA(stmt, ExecuteStmt) ? castNode(ExecuteStmt, stmt)->params : NIL;
}

PlannedStmt *
replace_calls_in_arguments(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;

	if ((IsA(stmt, CallStmt) ? castNode(CallStmt, stmt)->funcexpr->args : execute_arguments(stmt)) == NIL)
		return pstmt;
	if (!IsTransactionState() || !OidIsValid(replace_calls_of(F_NEXTVAL)))
		return pstmt;			/* without the extension */
	pstmt = copyObject(pstmt);
	if (IsA(stmt, CallStmt))
	{
		FuncExpr   *call = castNode(CallStmt, pstmt->utilityStmt)->funcexpr;

		call->args = (List *) replace_calls_in_expression((Node *) call->args);
	}
	else
		(void) replace_names((Node *) execute_arguments(pstmt->utilityStmt), NULL);
	return pstmt;
}

static bool
parsed_body_calls(const char *body)
{
	for (int i = 0; i < lengthof(replaced); i++)
		if (strstr(body, psprintf(":funcid %u ", replaced[i])) != NULL ||
			strstr(body, psprintf(":opfuncid %u ", replaced[i])) != NULL)
			return true;
	return false;
}

/* Also where a name may be written with its characters as escapes (U&"..."). */
static bool
source_may_call(const char *source)
{
	for (const char *p = source; *p; p++)
	{
		if (pg_strncasecmp(p, "u&", 2) == 0)
			return true;
		for (int i = 0; i < lengthof(words); i++)
			if (pg_strncasecmp(p, words[i], strlen(words[i])) == 0)
				return true;
	}
	return false;
}

bool
replace_calls_in_body(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	bool		answer = false;

	if (!HeapTupleIsValid(tuple))
		return false;
	if (((Form_pg_proc) GETSTRUCT(tuple))->prolang == SQLlanguageId)
	{
		bool		isnull;
		Datum		body = SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosqlbody, &isnull);

		if (replace_calls_as_standby)
			answer = true;
		else if (!isnull)
			answer = parsed_body_calls(TextDatumGetCString(body));
		else
		{
			body = SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &isnull);
			answer = !isnull && source_may_call(TextDatumGetCString(body));
		}
	}
	ReleaseSysCache(tuple);
	return answer;
}
