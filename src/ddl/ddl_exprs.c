/*-------------------------------------------------------------------------
 *
 * ddl_exprs.c
 *		Detecting expressions in schema statements whose value differs between
 *		servers.
 *
 * A table that a statement has rewritten is sent, unless ddl_value_is_portable(). The other
 * functions are for the rest: asynchronous tables, whose rows cannot be sent, and statements that
 * evaluate something without a rewrite. Immutable functions count as safe there. So do built-in
 * stable functions that depend only on settings and the transaction timestamp, such as date casts,
 * because both are sent with the statement.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/transam.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "parser/parse_expr.h"
#include "parser/parse_node.h"
#include "parser/parse_relation.h"
#include "parser/parse_type.h"
#include "rewrite/rewriteHandler.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "rows/capture.h"
#include "ddl/ddl_internal.h"
#include "lib/backend_util.h"

/*
 * Is this a built-in function that depends only on its arguments, settings and
 * the transaction timestamp?
 */
static bool
depends_on_statement_only(Oid function)
{
	static const char *const times[] = {
		"now", "transaction_timestamp", "statement_timestamp", NULL
	};
	static const char *const others[] = {
		"pg_*", "has_*", "current_*", "inet_*", "txid_*", "to_reg*", "row_security_*",
		"schema_to_*", "database_to_*", NULL
	};

	if (function >= FirstNormalObjectId)
		return false;
	if (get_func_nargs(function) == 0)
		return name_is_listed(get_func_name(function), times);
	return !name_is_listed(get_func_name(function), others);
}

static bool
function_differs(Oid function, void *context)
{
	const char	volatility = func_volatile(function);

	return volatility == PROVOLATILE_VOLATILE || (volatility == PROVOLATILE_STABLE && !depends_on_statement_only(function));
}

/* A hash of an enum is that of its OID, and the send format of arrays and rows has the OIDs of types. */
static bool
sees_oids(Oid function, List *arguments)
{
	char	   *name = function < FirstNormalObjectId ? get_func_name(function) : "";
	ListCell   *lc;

	foreach(lc, arguments)
	{
		Oid			type = exprType(lfirst(lc));

		if (strstr(name, "hash") != NULL && (type == RECORDOID || type == RECORDARRAYOID || !keys_hashes_alike(type)))
			return true;
		/* a stable function looks the number up in this server */
		if ((getBaseType(type) == OIDOID || getBaseType(type) == XIDOID) && func_volatile(function) != PROVOLATILE_IMMUTABLE)
			return true;
	}
	return strcmp(name, "array_send") == 0 || strcmp(name, "record_send") == 0;
}

static bool
oids_walker(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, FuncExpr) && sees_oids(((FuncExpr *) node)->funcid, ((FuncExpr *) node)->args))
		return true;
	return expression_tree_walker(node, oids_walker, context);
}

bool
ddl_expr_sees_oids(Node *expr)
{
	return oids_walker(expr, NULL);
}

bool
ddl_domain_differs(Oid type)
{
	DomainConstraintRef *domain;
	ListCell   *lc;

	if (OidIsValid(get_element_type(type)))
		type = get_element_type(type);
	if (get_typtype(type) != TYPTYPE_DOMAIN)
		return false;
	domain = palloc0_object(DomainConstraintRef);	/* lives until its context
													 * is reset */
	InitDomainConstraintRef(type, domain, CurrentMemoryContext, false);
	foreach(lc, domain->constraints)
	{
		if (ddl_expr_differs((Node *) lfirst_node(DomainConstraintState, lc)->check_expr))
			return true;
	}
	return false;
}

static bool
expr_walker(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, NextValueExpr))
		return true;
	/* system columns and OIDs are each server's own */
	if (IsA(node, Var) && ((Var *) node)->varattno < 0)
		return true;
	if ((IsA(node, Var) || IsA(node, Const) || IsA(node, FuncExpr) || IsA(node, CoerceViaIO) || IsA(node, RelabelType) ||
		 IsA(node, ArrayCoerceExpr)) &&
		keys_names_objects(exprType(node)) && exprType(node) != REGCONFIGOID)
		return true;
	if (IsA(node, CoerceToDomain) && ddl_domain_differs(exprType(node)))
		return true;
	if (check_functions_in_node(node, function_differs, context))
		return true;
	return expression_tree_walker(node, expr_walker, context);
}

bool
ddl_expr_differs(Node *expr)
{
	return expr_walker(expr, NULL) || ddl_expr_sees_oids(expr);
}

/* Has the column a value for rows that were there which another server would not compute? */
bool
ddl_column_differs(Oid relid, const char *name)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	AttrNumber	attnum = get_attnum(relid, name);
	Form_pg_attribute att = attnum > 0 ? TupleDescAttr(RelationGetDescr(rel), attnum - 1) : NULL;
	bool		differs = att != NULL && (att->attidentity != '\0' || ddl_expr_differs(build_column_default(rel, attnum)));

	relation_close(rel, AccessShareLock);
	return differs;
}

/* NULL if there is no such cast. The statement fails then, as it does without such a type. */
static Node *
analyze_value(Oid relid, Node *raw, Oid target)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	ParseState *pstate = make_parsestate(NULL);
	Node	   *expr;

	addNSItemToQuery(pstate, addRangeTableEntryForRelation(pstate, rel, AccessShareLock, NULL, false, true), false, true, true);
	expr = transformExpr(pstate, copyObject(raw), EXPR_KIND_ALTER_COL_TRANSFORM);
	if (OidIsValid(target))
		expr = coerce_to_target_type(pstate, expr, exprType(expr), target, -1, COERCION_ASSIGNMENT, COERCE_IMPLICIT_CAST, -1);
	free_parsestate(pstate);
	relation_close(rel, AccessShareLock);
	return expr;
}

bool
ddl_value_differs(Oid relid, Node *raw, const TypeName *type)
{
	const Oid	target = LookupTypeNameOid(NULL, type, true);
	Node	   *expr = analyze_value(relid, raw, target);

	/* ddl_expr_differs() knows which constants are safe, such as a regconfig. */
	return (keys_names_objects(target) && !(expr != NULL && IsA(expr, Const))) ||
		ddl_domain_differs(target) || ddl_expr_differs(expr);
}

static bool
is_foreign_or_mutable(Oid function, void *context)
{
	return function >= FirstGenbkiObjectId || func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

/*
 * May the value depend on more than PostgreSQL's own code? Floats depend on the processor and its
 * library, time zones on their files, and what a function makes of a text on its collation. So
 * this allows only some types and kinds of nodes, and takes a text only as the argument of a cast.
 */
static bool
needs_more_than_postgres(Node *node, void *parent)
{
	static const Oid types[] = {
		BOOLOID, INT2OID, INT4OID, INT8OID, NUMERICOID, DATEOID, TIMEOID, TIMESTAMPOID,
		INTERVALOID, UUIDOID, BYTEAOID, JSONOID, JSONBOID, TEXTOID, VARCHAROID, BPCHAROID
	};
	bool		is_listed = false;

	if (node == NULL || IsA(node, List))
		return expression_tree_walker(node, needs_more_than_postgres, parent);
	for (int i = 0; i < lengthof(types); i++)
		is_listed |= exprType(node) == types[i];
	if (!is_listed || check_functions_in_node(node, is_foreign_or_mutable, NULL))
		return true;
	if (parent != NULL && type_is_collatable(exprType(node)) &&
		(IsA(parent, OpExpr) || IsA(parent, NullIfExpr) ||
		 (IsA(parent, FuncExpr) && ((FuncExpr *) parent)->funcformat != COERCE_EXPLICIT_CAST &&
		  ((FuncExpr *) parent)->funcformat != COERCE_IMPLICIT_CAST)))
		return true;
	return !(IsA(node, Var) || IsA(node, Const) || IsA(node, FuncExpr) || IsA(node, OpExpr) ||
			 IsA(node, RelabelType) || IsA(node, CoerceViaIO) || IsA(node, BoolExpr) ||
			 IsA(node, NullTest) || IsA(node, NullIfExpr) || IsA(node, CoalesceExpr) ||
			 IsA(node, CaseExpr) || IsA(node, CaseTestExpr)) ||
		expression_tree_walker(node, needs_more_than_postgres, node);
}

bool
ddl_value_is_portable(Oid relid, Node *raw, const TypeName *type)
{
	Node	   *expr = analyze_value(relid, raw, LookupTypeNameOid(NULL, type, true));

	return expr != NULL && !needs_more_than_postgres(expr, NULL);
}

bool
ddl_function_has_expression(const CreateFunctionStmt *stmt)
{
	bool		has_expression = stmt->sql_body != NULL;
	ListCell   *lc;

	foreach(lc, stmt->parameters)
		has_expression |= lfirst_node(FunctionParameter, lc)->defexpr != NULL;
	return has_expression;
}
