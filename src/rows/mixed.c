/*-------------------------------------------------------------------------
 *
 * mixed.c
 *		Transactions that change both replicated and ordinary tables.
 *
 * A replicated transaction does not wait for its local WAL flush, because the
 * Raft log makes it durable. After a crash the log restores only the
 * replicated half, which would break atomicity. So a transaction that also
 * changes an ordinary permanent table, or runs a schema statement that is not
 * replicated, is refused unless quorum.mixed_transactions allows it. Temporary
 * and unlogged tables are exempt, since a crash empties them anyway.
 *
 * Foreign tables count as ordinary tables: postgres_fdw commits remotely in
 * PRE_COMMIT, before the cluster has decided, and a refusal cannot undo that.
 *
 * The check is made at statement start, so a statement counts even if it
 * affects no rows. What code in C changes is found later (uncaptured.c). We track the lowest nesting level at which each kind of
 * change was seen.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "executor/executor.h"
#include "nodes/plannodes.h"
#include "parser/parsetree.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "feature.h"
#include "lib/backend_util.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/citus.h"
#include "rows/due_tables.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "xact_state/state.h"

static char other_what[2 * NAMEDATALEN + 32];
static bool other_is_foreign = false;
static bool other_is_asynchronous = false;

static void
mixed_report_error(void)
{
	if (quorum_mixed_transactions == QUORUM_MIXED_ALLOW || xact.mixed.warned)
		return;
	xact.mixed.warned = quorum_mixed_transactions == QUORUM_MIXED_WARN;
	ereport(quorum_mixed_transactions == QUORUM_MIXED_WARN ? WARNING : ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a transaction cannot change both replicated tables and %s", other_what),
			 errdetail("%s", other_is_foreign ?
					   "The foreign server would keep its part when the cluster refuses the transaction." :
					   "After a crash of this server only the replicated changes would be recovered."),
			 other_is_asynchronous ? errhint("Use two transactions.") :
			 errhint("Use two transactions, add the table to the cluster with quorum.add_table, "
					 "run schema changes through quorum.execute_ddl, "
					 "or set quorum.mixed_transactions to \"allow\".")));
}

static void
mixed_note(int *level)
{
	int			now = GetCurrentTransactionNestLevel();

	if (*level == 0 || now < *level)
		*level = now;
}

void
mixed_replicated_change(void)
{
	mixed_note(&xact.mixed.replicated_level);
	if (xact.mixed.other_level != 0)
		mixed_report_error();
}

bool
mixed_has_replicated_change(void)
{
	return xact.mixed.replicated_level != 0;
}

/*
 * If the whole database is replicated, warn once about writing to a table that
 * is not.
 */
static void
report_left_out(Oid relid)
{
	static HTAB *written = NULL;
	bool		found;

	if (written == NULL)
		written = blob_hash_create("pg_quorum tables left out", Oid, Oid, 16, TopMemoryContext);
	(void) hash_search(written, &relid, HASH_ENTER, &found);
	if (!found && get_rel_relkind(relid) != RELKIND_FOREIGN_TABLE && !keys_is_asynchronous(relid) &&
		!tables_is_own(relid) && schema_is_whole_database())
		ereport(NOTICE,
				(errmsg("table \"%s\" is not replicated, so its rows change on this server only", get_rel_name(relid))));
}

static void
ordinary_change(Oid relid)
{
	if (newtables_will_be_replicated(relid))
	{
		mixed_replicated_change();
		return;
	}
	if (xact.mixed.other_level == 0)
	{
		other_is_foreign = get_rel_relkind(relid) == RELKIND_FOREIGN_TABLE;
		other_is_asynchronous = !other_is_foreign && keys_is_asynchronous(relid);
		snprintf(other_what, sizeof(other_what), "%s table \"%s\"",
				 other_is_foreign ? "foreign" : other_is_asynchronous ? "asynchronous" : "ordinary", get_rel_name(relid));
	}
	mixed_note(&xact.mixed.other_level);
	if (xact.mixed.replicated_level != 0)
		mixed_report_error();
}

/* The heap has counted changes of this ordinary table. They may have come from no statement. */
void
mixed_found_change(Oid relid)
{
	Relation	rel;

	citus_check_change(relid);
	if (xact.mixed.other_level != 0 || citus_keeps_local(relid))
		return;
	rel = relation_open(relid, AccessShareLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	if (rel->rd_createSubid == InvalidSubTransactionId)
		ordinary_change(relid);
	PopActiveSnapshot();
	relation_close(rel, NoLock);
}

void
mixed_check_target(Oid relid, RelKind kind)
{
	readonly_check_table(relid);
	switch (kind)
	{
		case REL_ORDINARY:
			/* A script is in the log with its statement, or that has counted as local. */
			if ((creating_extension && get_rel_relkind(relid) != RELKIND_FOREIGN_TABLE) || citus_keeps_local(relid))
				break;
			ordinary_change(relid);
			if (!newtables_will_be_replicated(relid))
				report_left_out(relid);
			break;
		case REL_REPLICATED:
			/* fail now rather than with the first row */
			node_require(NEED_MEMBERSHIP);
			break;
		case REL_FREE:
			/*
			 * That is how a superuser takes the triggers out of the way;
			 * own_statements.c refuses it otherwise.
			 */
			if (relid == TriggerRelationId && quorum_replicate_ddl == QUORUM_DDL_OFF)
				xact.allows_uncaptured = true;
			/* SET LOGGED may follow for a new table. If none does, the commit tells (new_tables.c). */
			else if (get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED &&
					 !list_member_oid(xact.new_tables, relid))
				report_left_out(relid);
			break;
	}
}

void
mixed_local_ddl(const char *what)
{
	if (xact.mixed.other_level == 0)
	{
		other_is_foreign = false;
		snprintf(other_what, sizeof(other_what), "the schema of this server alone (%s)", what);
	}
	mixed_note(&xact.mixed.other_level);
	if (xact.mixed.replicated_level != 0)
		mixed_report_error();
}

/* After ExecutorStart, which has locked the tables. */
void
mixed_check_query(QueryDesc *query, int eflags)
{
	const PlannedStmt *stmt = query->plannedstmt;
	ListCell   *lc;

	if (eflags & EXEC_FLAG_EXPLAIN_ONLY)
		return;
	foreach(lc, stmt->resultRelations)
	{
		Oid			relid = rt_fetch(lfirst_int(lc), stmt->rtable)->relid;
		RelKind		kind = keys_rel_kind(relid);

		mixed_check_target(relid, kind);
		if (kind == REL_REPLICATED)
			FEATURES_CALL(before_table_change, relid, query->snapshot);
	}
}

bool
mixed_has_ordinary_change(void)
{
	return xact.mixed.other_level != 0;
}

static void
end_level(int *level, int nest_level, bool keep)
{
	if (*level == nest_level && keep)
		*level = nest_level - 1;
	else if (*level >= nest_level)
		*level = 0;
}

void
mixed_subtransaction_end(int nest_level, bool is_commit)
{
	end_level(&xact.mixed.replicated_level, nest_level, is_commit);
	end_level(&xact.mixed.other_level, nest_level, is_commit);
}
