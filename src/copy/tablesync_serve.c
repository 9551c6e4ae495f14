/*-------------------------------------------------------------------------
 *
 * tablesync_serve.c
 *		On the source: what is different in the sessions that a table sync opens.
 *
 * A table sync reads the source by ordinary SQL and pg_dump. Three things that PostgreSQL normally
 * does would make that fail or give a wrong copy, and the hooks in this file change them:
 *
 * - pg_dump keeps a lock on every table until it ends, and the default lock table has room for only
 *   some thousands. Here it keeps none. The receiver checks afterwards that nothing was changed
 *   under it (tablesync_dump.c).
 * - pg_dump leaves out the objects that were added to an extension. Here it does not see that they
 *   belong to one (tablesync_extensions.c).
 * - Planning a query evaluates the calls with constant arguments in the table's indexes and
 *   statistics. Those are the owner's code, which may fail or never return. A plain scan has no use
 *   for them, so it is planned as if the table had none.
 *
 * Any role can open a session that looks like these. So none of this may harm other sessions, and
 * each shortcut is limited to transactions or queries that cannot write.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_init_privs.h"
#include "optimizer/cost.h"
#include "parser/analyze.h"
#include "parser/parser.h"
#include "rewrite/rewriteManip.h"
#include "storage/lock.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"

#include "compat.h"
#include "lib/process_frame.h"
#include "lib/wait_point.h"
#include "copy/tablesync_internal.h"
#include "pg/hidden_indexes.h"

/* ---------- locks of pg_dump ---------- */

/*
 * Is this the pg_dump of a table sync? A transaction that has written must keep its locks, and it
 * can turn read-only afterwards, so it must also have no transaction id.
 */
static bool
is_dumping(void)
{
	return frame_active && XactReadOnly && strcmp(application_name, TABLESYNC_DUMP_NAME) == 0 &&
		!TransactionIdIsValid(GetTopTransactionIdIfAny());
}

bool
tablesync_skips_lock(const Node *stmt)
{
	return IsA(stmt, LockStmt) && ((const LockStmt *) stmt)->mode == AccessShareLock &&
		is_dumping();
}

/*
 * pg_get_viewdef() and related functions lock the tables that a definition names, and those locks
 * would pile up as well. Release them after each query. It must be the client's own query in the
 * unnamed portal, and have run to its end: a nested query or an open cursor still needs its locks.
 */
void
tablesync_query_has_run(const QueryDesc *query, uint64 count)
{
	if (is_dumping() && count == 0 && ActivePortal != NULL && ActivePortal->queryDesc == query &&
		ActivePortal->name[0] == '\0')
		LockReleaseCurrentOwner(NULL, 0);
}

/* ---------- members of extensions ---------- */

/* Gives the query's scans of that catalog the WHERE clause of `filter`, as a policy would. */
static void
filter_catalog(Query *query, Oid catalog, const char *filter)
{
	foreach_ptr(RangeTblEntry, entry, query->rtable)
	{
		Node	   *condition;

		if (entry->rtekind != RTE_RELATION || entry->relid != catalog)
			continue;
		condition = parse_analyze_fixedparams(linitial(raw_parser(filter, RAW_PARSE_DEFAULT)), filter, NULL, 0, NULL)->jointree->quals;

		/*
		 * In `filter` the catalog is the first relation. Make the condition refer to this query's.
		 */
		ChangeVarNodes(condition, 1, foreach_current_index(entry) + 1, 0);
		entry->securityQuals = lappend(entry->securityQuals, condition);
	}
}

/*
 * Hides from pg_dump that the objects with the given OIDs belong to an extension, and their initial
 * privileges. It then dumps them as ordinary objects, with all their privileges.
 */
static void
hide_added_members(Query *query)
{
	const char *oids = GetConfigOption(TABLESYNC_ADDED_MEMBERS, true, false);
	char	   *is_added;

	if (oids == NULL)
		return;
	is_added = psprintf("OPERATOR(pg_catalog.<@) %s::pg_catalog.int8multirange", quote_literal_cstr(oids));
	filter_catalog(query, DependRelationId,
				   psprintf("SELECT FROM pg_catalog.pg_depend WHERE NOT (deptype OPERATOR(pg_catalog.=) 'e' AND objid::bigint %s)", is_added));
	filter_catalog(query, InitPrivsRelationId, psprintf("SELECT FROM pg_catalog.pg_init_privs WHERE NOT objoid::bigint %s", is_added));
}

/* ---------- plain scans ---------- */

/*
 * Returns the user's table if the query only selects plain or packed columns FROM ONLY that table;
 * otherwise InvalidOid. Any other expression could call a function that writes to the table while
 * it seems to have no index, which would corrupt the indexes.
 */
static Oid
scanned_table(const Query *query)
{
	const RangeTblEntry *entry = list_length(query->rtable) == 1 ? linitial(query->rtable) : NULL;

	if (query->commandType != CMD_SELECT || entry == NULL || entry->rtekind != RTE_RELATION ||
		(entry->relkind != RELKIND_RELATION && entry->relkind != RELKIND_MATVIEW) ||
		entry->relid < FirstNormalObjectId || entry->inh)
		return InvalidOid;
	if (entry->tablesample || entry->securityQuals || query->jointree->quals || query->havingQual || query->cteList ||
		query->windowClause || query->sortClause || query->limitCount || query->limitOffset)
		return InvalidOid;
	foreach_node(TargetEntry, target, query->targetList)
	{
		const Expr *expr = target->expr;

		if (!IsA(expr, Var) && !tablesync_is_packed_column(expr))
			return InvalidOid;
	}

	/* With that setting, the planner also evaluates the table's CHECK constraints. */
	return constraint_exclusion == CONSTRAINT_EXCLUSION_ON ? InvalidOid : entry->relid;
}

PlannedStmt *
tablesync_plan(planner_hook_type next, Query *query, const char *query_string, int cursor_options, ParamListInfo params)
{
	Oid			relid = frame_active && frame_kind == FRAME_OWN ? scanned_table(query) : InvalidOid;
	PlannedStmt *volatile plan = NULL;

	if (is_dumping())
		hide_added_members(query);
	if (!OidIsValid(relid))
		return next(query, query_string, cursor_options, params);
	hidden_indexes_begin(relid);
	PG_TRY();
	{
		/* For tests: the indexes must stay hidden if the cache entry is rebuilt meanwhile. */
		if (WAIT_POINT_IS_SET("discard-caches"))
			InvalidateSystemCaches();
		plan = next(query, query_string, cursor_options, params);
	}
	PG_FINALLY();
	{
		hidden_indexes_end();
	}
	PG_END_TRY();
	return plan;
}
