/*-------------------------------------------------------------------------
 *
 * read_reads.c
 *		Deciding which statements read levels apply to.
 *
 * Some statements must answer at once whatever the state of the cluster: those
 * that read nothing (SELECT now()), those that use only temporary tables, and
 * monitoring queries. The latter use schema quorum or the statistics views,
 * and otherwise at most system catalogs. Sagas and the values of elections are
 * in that schema too, but are programs' data.
 *
 * A plan lists its relations, but only hashes of the user-defined functions it
 * depends on. A statement without relations may read through such a function,
 * so we inspect a few simple plan shapes to identify them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/plannodes.h"
#include "parser/parsetree.h"
#include "access/transam.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "compat.h"
#include "features/reads/read.h"
#include "lib/backend_util.h"
#include "rows/keys.h"
#include "rows/tables.h"
#include "lib/own_table.h"

bool
read_is_users_function(Oid function)
{
	return function >= FirstNormalObjectId &&
		!tables_is_own_namespace(get_func_namespace(function));
}

static bool
is_foreign_function(Oid function, void *context)
{
	return read_is_users_function(function);
}

static bool
calls_others(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (check_functions_in_node(node, is_foreign_function, context))
		return true;
	return expression_tree_walker(node, calls_others, context);
}

static bool
depends_on_functions(const PlannedStmt *stmt)
{
	foreach_node(PlanInvalItem, item, stmt->invalItems)
	{
		if (item->cacheId == PROCOID)
			return true;
	}
	return false;
}

/* Could a function in it read something? */
static bool
may_read_by_function(const PlannedStmt *stmt)
{
	Plan	   *plan = stmt->planTree;

	if (!depends_on_functions(stmt))
		return false;
	if (plan == NULL || stmt->subplans != NIL || plan->lefttree != NULL ||
		plan->righttree != NULL || plan->initPlan != NIL)
		return true;
	if (calls_others((Node *) plan->targetlist, NULL) || calls_others((Node *) plan->qual, NULL))
		return true;
	if (IsA(plan, Result))
		return calls_others(((Result *) plan)->resconstantqual, NULL);
	if (IsA(plan, FunctionScan))
	{
		foreach_ptr(RangeTblFunction, function, ((FunctionScan *) plan)->functions)
		{
			if (calls_others(function->funcexpr, NULL))
				return true;
		}
		return false;
	}
	return !IsA(plan, ProjectSet);
}

/* Large objects are read and written without a query. */
bool
read_function_has_to_wait(Oid function)
{
	return function == F_LO_OPEN || function == F_LO_GET_OID || function == F_LO_GET_OID_INT8_INT4 || function == F_LO_EXPORT ||
		function == F_LO_PUT || function == F_LO_UNLINK;
}

/* These built-in functions run queries with the snapshot of their caller. */
static bool
runs_queries(Oid function)
{
	return function == F_QUERY_TO_XML || function == F_TABLE_TO_XML ||
		function == F_SCHEMA_TO_XML || function == F_DATABASE_TO_XML ||
		function == F_TS_STAT_TEXT || function == F_TS_STAT_TEXT_TEXT;
}

static bool
calls_such(Node *node, void *context)
{
	bool		(**test) (Oid) = (bool (**) (Oid)) context;

	if (node == NULL)
		return false;
	if (IsA(node, FuncExpr) && (*test) (((FuncExpr *) node)->funcid))
		return true;
	return expression_tree_walker(node, calls_such, context);
}

/* A call elsewhere in the plan is found later, when the snapshot cannot be replaced any more. */
static bool
returns_result_of(const PlannedStmt *stmt, bool (*test) (Oid))
{
	const Plan *plan = stmt->planTree;

	if (plan == NULL)
		return false;
	return calls_such((Node *) plan->targetlist, (void *) &test) ||
		(IsA(plan, FunctionScan) &&
		 calls_such((Node *) ((const FunctionScan *) plan)->functions, (void *) &test));
}

bool
read_returns_large_object(const PlannedStmt *stmt)
{
	return returns_result_of(stmt, read_function_has_to_wait);
}

bool
read_returns_result_of_query(const PlannedStmt *stmt)
{
	return returns_result_of(stmt, runs_queries);
}

/* Two kinds of our own relations, which hold programs' data. */
static const char *const sagas[] = {"saga", "saga_step", "saga_retry", "sagas", NULL};
static const char *const election_values[] = {"election_value", NULL};

/* pg_stat_activity, similar views, and those that show locks. */
static const char *const monitors[] = {"pg_stat_*", "pg_statio_*", "pg_locks", "pg_settings", NULL};

static bool
has_name(Oid relid, const char *const *patterns)
{
	char	   *name = own_table_name(relid);
	bool		has = name != NULL && name_is_listed(name, patterns);

	if (name != NULL)
		pfree(name);
	return has;
}

bool
read_is_programs_data(Oid relid)
{
	return has_name(relid, sagas) || has_name(relid, election_values);
}

bool
read_table_has_to_wait(Oid relid)
{
	Oid			namespace_id = get_rel_namespace(relid);

	return !isTempNamespace(namespace_id) && (!tables_is_own(relid) || has_name(relid, sagas));
}

bool
read_may_share_snapshot(const PlannedStmt *stmt)
{
	return stmt->commandType == CMD_SELECT && depends_on_functions(stmt);
}

bool
read_calls_in_workers(const PlannedStmt *stmt)
{
	return stmt->parallelModeNeeded && depends_on_functions(stmt);
}

bool
read_has_to_wait(const PlannedStmt *stmt)
{
	bool		monitoring = false;
	bool		temporary = true;

	if (stmt->commandType == CMD_UTILITY)
		return false;

	/* Most queries begin with a user's permanent table, which this finds out most quickly. */
	if (stmt->rtable != NIL && rt_fetch(1, stmt->rtable)->rtekind == RTE_RELATION &&
		keys_rel_kind_locking(rt_fetch(1, stmt->rtable)->relid) != REL_FREE)
		return true;
	if (read_returns_large_object(stmt))
		return true;

	/* The functions cannot wait in a worker. */
	if (read_calls_in_workers(stmt))
		return true;
	if (stmt->relationOids == NIL)
		return may_read_by_function(stmt);
	foreach_oid(relid, stmt->relationOids)
	{
		Oid			namespace_id = get_rel_namespace(relid);

		/* The planner lists every constant of type oid, too. */
		if (!OidIsValid(namespace_id) || isTempNamespace(namespace_id))
			continue;
		temporary = false;
		if (tables_is_own(relid))
		{
			if (has_name(relid, election_values))
				return true;
			monitoring |= !has_name(relid, sagas);
		}
		else if (namespace_id != PG_CATALOG_NAMESPACE)
			return true;
		else if (!monitoring)
			monitoring = has_name(relid, monitors);
	}
	return temporary ? depends_on_functions(stmt) : !monitoring;
}

bool
read_is_temporary_with_triggers(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		has;

	if (!HeapTupleIsValid(tuple))
		return false;
	has = ((Form_pg_class) GETSTRUCT(tuple))->relhastriggers && isTempNamespace(((Form_pg_class) GETSTRUCT(tuple))->relnamespace);
	ReleaseSysCache(tuple);
	return has;
}

bool
read_fires_triggers(const PlannedStmt *stmt)
{
	foreach_int(number, stmt->resultRelations)
		if (read_is_temporary_with_triggers(rt_fetch(number, stmt->rtable)->relid))
			return true;
	return false;
}

/* A foreign key sets only the first flag, which stays set in the triggers that its cascade fires. */
bool
read_is_for_extension(void)
{
	return InNoForceRLSOperation() && InSecurityRestrictedOperation();
}

/* Apart from a foreign key's, only the last query of an SQL function starts without triggers. */
bool
read_is_implicit(const QueryDesc *query, int eflags)
{
	return ((eflags & EXEC_FLAG_SKIP_TRIGGERS) != 0 && query->dest->mydest != DestSQLFunction) || read_is_for_extension();
}

bool
read_sees_only_catalogs(const PlannedStmt *stmt)
{
	foreach_oid(relid, stmt->relationOids)
	{
		Oid			namespace_id = get_rel_namespace(relid);

		if ((OidIsValid(namespace_id) && namespace_id != PG_CATALOG_NAMESPACE) ||
			tables_is_own(relid))
			return false;
	}
	return true;
}

bool
read_may_see_replicated(const PlannedStmt *stmt)
{
	foreach_oid(relid, stmt->relationOids)
		if (tables_id_of_oid(relid) != 0 || get_rel_relkind(relid) == RELKIND_MATVIEW)
			return true;
	return depends_on_functions(stmt);
}
