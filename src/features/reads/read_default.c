/*-------------------------------------------------------------------------
 *
 * read_default.c
 *		The read level of a session that has chosen none.
 *
 * Where several members write, that level is strong, and "lazy": a query waits only if it uses
 * something that is replicated synchronously. Any other query is served as under eventual, so it
 * needs neither a round trip nor a majority. A function's queries decide that one by one.
 *
 * Some snapshots are fixed before it is known which tables will be read with them: that of a
 * transaction, and that of a query whose stable functions or rules share it. The session tries the
 * wait before such a snapshot, and goes on without if the wait fails. That only makes error 40001
 * rare. Results never depend on it, since each query on a replicated table checks its snapshot.
 *
 * All state here is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "parser/parsetree.h"
#include "replication/logicalworker.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/values/view_rows.h"
#include "features/reads/read.h"
#include "lib/own_table.h"
#include "lib/process_frame.h"
#include "lib/tuple_scan.h"
#include "node/node.h"
#include "node/plan_basis.h"
#include "node/writer/writer.h"
#include "pg/plan_item.h"
#include "rows/due_tables.h"
#include "rows/tables.h"

/* For so long after a snapshot was too early, the session tries the wait before each query. */
#define WARY_US		(10 * USECS_PER_SEC)

static int64 wary_until_us = 0;

/* The latest transactions that have called a stable function, and one that can see the outside. */
static LocalTransactionId stable_lxid = InvalidLocalTransactionId;
static LocalTransactionId outside_lxid = InvalidLocalTransactionId;

/* ---------- the level ---------- */

/* Runs no SQL, since every query comes here. The catalog may be of any version. */
static bool
stores_one_writer(void)
{
	const Oid	relid = own_table_oid("_writer");

	if (!OidIsValid(relid))
		return false;
	foreach_tuple(row, catalog_scan(relid, InvalidOid))
		return DatumGetInt64(tuple_value(row, 1)) != 0;
	return false;
}

/* Can another member acknowledge a commit that this server's tables do not show yet? */
static bool
others_may_write(void)
{
	const MemberState obstacle = member_obstacle(NEED_REPLICATION);

	/*
	 * A standby, and a server that is in no cluster, have no majority to ask. Nor has a removed
	 * member, but its clients must learn that the others have gone on without it.
	 */
	if (obstacle != MEMBER_NO_STATE && obstacle != MEMBER_REMOVED &&
		(member_permits[obstacle].acts_locally & MEMBER_NEED_BIT(NEED_REPLICATION)) != 0)
		return false;
	if (member_leads() && obstacle == MEMBER_NO_STATE && node_is_alone())
		return false;

	/* Shared memory has the mode only once the apply worker has opened the tables. */
	return member_may(NEED_MERGE) || !IsTransactionState() || !stores_one_writer();
}

/*
 * The answer stays the same for the client's message, and for a transaction that has one snapshot.
 * So a dump goes on when the mode changes, or when a second member joins.
 */
bool
read_default_is_strong(void)
{
	static LocalTransactionId decided_in = InvalidLocalTransactionId;
	static TimestampTz decided_for = 0;
	static bool is_strong = false;

	if (frame_active)
		return false;
	if (LocalTransactionIdIsValid(decided_in) && decided_in == compat_proc_lxid(MyProc) &&
		(IsolationUsesXactSnapshot() || decided_for == GetCurrentStatementStartTimestamp()))
		return is_strong;
	is_strong = !writer_is_single() && node_is_loaded() && session_in_home_database() &&
		!IsLogicalWorker() && others_may_write();
	decided_in = MyProc != NULL ? compat_proc_lxid(MyProc) : InvalidLocalTransactionId;
	decided_for = GetCurrentStatementStartTimestamp();
	return is_strong;
}

/* ---------- what has to wait ---------- */

/* Asks about a materialized view, or with InvalidOid about large objects. In doubt it says yes. */
static bool
has_shared_rows(Oid view)
{
	const PlanBasis basis = plan_basis;
	bool		has;

	if (IsInParallelMode() || !member_may(NEED_MEMBERSHIP))
		return true;
	has = OidIsValid(view) ? viewrows_are_shared(view) : schema_is_whole_database();

	/* The basis is to remain that of the client's query, and not of our own. */
	plan_basis = basis;
	return has;
}

bool
read_default_covers_large_objects(void)
{
	return has_shared_rows(InvalidOid);
}

bool
read_default_covers_table(Oid relid)
{
	Relation	rel;
	bool		covers;

	if (relid < FirstNormalObjectId || (rel = try_relation_open(relid, AccessShareLock)) == NULL)
		return false;
	if (tables_is_own(RelationGetRelid(rel)))
		covers = read_is_programs_data(relid);
	else if (rel->rd_rel->relkind == RELKIND_MATVIEW)
		covers = has_shared_rows(relid);
	else
		covers = tables_id_of(rel) != 0 && !tables_is_asynchronous(rel);
	relation_close(rel, AccessShareLock);
	return covers;
}

/* A monitoring view may count sagas, and still has to answer without a majority. */
bool
read_default_covers_query(const PlannedStmt *stmt)
{
	foreach_node(RangeTblEntry, table, stmt->rtable)
	{
		if (table->rtekind == RTE_RELATION && read_default_covers_table(table->relid) &&
			read_has_to_wait(stmt))
			return true;
	}
	return read_returns_large_object(stmt) && read_default_covers_large_objects();
}

/* ---------- what tries the wait in advance ---------- */

/* A volatile function takes a snapshot for each query, and an immutable one reads no table. */
static bool
borrows_snapshot(Oid function)
{
	return read_is_users_function(function) && func_volatile(function) == PROVOLATILE_STABLE;
}

/* A plan does not show the rules, triggers and CHECK constraints of a table that it changes. */
static bool
change_lends_snapshot(Oid relid)
{
	static const char call[] = ":funcid ";
	Relation	rel = relation_open(relid, NoLock);
	const TupleConstr *constraints = RelationGetDescr(rel)->constr;
	bool		lends = rel->rd_rules != NULL && rel->rd_rel->relkind != RELKIND_VIEW;

	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
		lends |= borrows_snapshot(rel->trigdesc->triggers[i].tgfoid);
	for (int i = 0; constraints != NULL && i < constraints->num_check; i++)
	{
		for (const char *at = constraints->check[i].ccbin; (at = strstr(at, call)) != NULL; at++)
			lends |= borrows_snapshot(atooid(at + strlen(call)));
	}
	relation_close(rel, NoLock);
	return lends;
}

bool
read_default_may_lend_snapshot(const PlannedStmt *stmt)
{
	/* A parallel worker cannot wait, and a query that sets no tag is a rule's. */
	if (read_calls_in_workers(stmt) || !stmt->canSetTag || read_returns_result_of_query(stmt) ||
		(wary_until_us != 0 && node_monotonic_us() < wary_until_us))
		return true;

	/* It may be the first query of a stable function that was called outside of any query. */
	if (stmt->commandType == CMD_SELECT && stmt->relationOids != NIL &&
		stable_lxid == compat_proc_lxid(MyProc))
		return true;
	foreach_node(PlanInvalItem, item, stmt->invalItems)
	{
		Oid			function;

		if (item->cacheId != PROCOID)
			continue;
		function = plan_item_function(item);
		if (!OidIsValid(function) || borrows_snapshot(function))
			return true;
	}
	foreach_int(index, stmt->resultRelations)
	{
		if (change_lends_snapshot(rt_fetch(index, stmt->rtable)->relid))
			return true;
	}
	return false;
}

void
read_default_note_early_snapshot(void)
{
	wary_until_us = node_monotonic_us() + WARY_US;
}

/* ---------- functions that the transaction calls ---------- */

/* C is among the languages that are not trusted. */
static bool
may_reach_outside(Oid function)
{
	HeapTuple	proc = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	HeapTuple	language;
	Form_pg_proc form;
	bool		may;

	if (!HeapTupleIsValid(proc))
		elog(ERROR, "cache lookup failed for function %u", function);
	form = (Form_pg_proc) GETSTRUCT(proc);
	language = SearchSysCache1(LANGOID, ObjectIdGetDatum(form->prolang));
	if (!HeapTupleIsValid(language))
		elog(ERROR, "cache lookup failed for the language of function %u", function);
	may = form->provolatile == PROVOLATILE_VOLATILE &&
		!((Form_pg_language) GETSTRUCT(language))->lanpltrusted;
	ReleaseSysCache(language);
	ReleaseSysCache(proc);
	return may;
}

/* The notes last for the transaction, since PL/pgSQL prepares a simple expression once in it. */
void
read_default_note_function(Oid function)
{
	if (borrows_snapshot(function))
		stable_lxid = compat_proc_lxid(MyProc);
	else if (function == F_PG_SLEEP ||
			 (read_is_users_function(function) && may_reach_outside(function)))
		outside_lxid = compat_proc_lxid(MyProc);
}

/*
 * One wait serves all queries of a client's message, or a trigger would cost a round trip for each
 * row. But code that sleeps, or that can talk to another member as dblink does, expects news.
 */
bool
read_default_shares_wait(void)
{
	return MyBackendType == B_BACKEND && outside_lxid != compat_proc_lxid(MyProc);
}
