/*-------------------------------------------------------------------------
 *
 * tablesync_guard.c
 *		Denying access to tables that a table sync is still loading.
 *
 * On a joining server each such table has a guard trigger, from the transaction
 * that creates or adopts it to the one that completes the sync. A catch-up closes
 * all replicated tables and large objects at once, by a row in quorum._catch_up. The
 * state is thus in the database, and survives crashes and the end of membership.
 *
 * The trigger itself rejects writes. Reads are rejected at statement start:
 * queries in ExecutorStart, COPY and schema statements in the utility hook,
 * and cascaded drops in the object access hook. Snapshots taken before the
 * sync completed are handled by tablesync_stale.c.
 *
 * TablesyncShared.guarded says whether any such table may exist, so that other
 * servers pay only one comparison per statement. The apply worker sets it
 * before creating the first trigger and clears it after dropping the last. It is
 * also set from startup until the apply worker has looked: a standby or a backup
 * gets such tables by WAL, without the marker file.
 *
 * A further database guards its tables in the same way while it is loaded. Before and
 * after that it is whole, but of another log index than the applied one. So all further
 * databases are closed for as long as the home database is, by a flag in shared memory.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "rows/loading/tablesync_progress.h"
#include "rows/store/apply.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "rows/loading/tablesync_guard.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "rows/large/large_object.h"
#include "rows/schema_log.h"
#include "rows/tables.h"

#define GUARD_TRIGGER	"!pg_quorum_loading"
#define GUARDED_TABLES \
	"SELECT tgrelid FROM pg_trigger WHERE tgname = '" GUARD_TRIGGER "' AND tgfoid = 'quorum._loading()'::regprocedure"

PG_FUNCTION_INFO_V1(quorum_loading);

/* In the apply worker: a replayed statement on the first table has read the second, which is emptied. */
static NameData misled_table;
static NameData emptied_table;

/* ---------- is a table being loaded? ---------- */

static bool
may_be_any(void)
{
	return tablesync_shared != NULL &&
		(pg_atomic_read_u32(&tablesync_shared->guarded) != 0 || pg_atomic_read_u32(&tablesync_shared->is_stuck) != 0);
}

bool
tablesync_guard_active(Oid relid)
{
	Relation	rel;
	bool		stands;

	if (!may_be_any())
		return false;

	/* Acquiring a lock that we already hold processes no invalidations. */
	AcceptInvalidationMessages();
	rel = RelationIdGetRelation(relid);
	if (!RelationIsValid(rel))
		return false;
	stands = tables_find_trigger(rel, GUARD_TRIGGER) != NULL;
	RelationClose(rel);
	return stands;
}

bool
tablesync_is_closed(void)
{
	Oid			relid = relid_by_name("quorum", "_catch_up");

	return OidIsValid(relid) && internal_sql_has_rows(relid);
}

bool
tablesync_is_loading(void)
{
	return tablesync_is_closed() || (may_be_any() && internal_sql_get_result(GUARDED_TABLES " LIMIT 1") != NULL);
}

/* Has the catch-up emptied this table, which has then ceased to be replicated? Not by a query, which would come here. */
static bool
is_released(Oid relid)
{
	Oid			list = relid_by_name("quorum", "_catch_up");

	/* Without the extension, a user may have made a relation of that name. */
	if (get_rel_relkind(list) != RELKIND_RELATION || get_atttype(list, 1) != OIDOID)
		return false;
	return internal_sql_find_row(list, InvalidOid, SnapshotSelf, relid) != NULL;
}

static bool
is_closed_to_clients(void)
{
	return (pg_atomic_read_u32(&tablesync_shared->further_are_closed) != 0 && session_in_further_database()) || tablesync_is_closed();
}

static bool
lacks_large_objects(void)
{
	return is_closed_to_clients() && internal_sql_has_rows(relid_by_name("quorum", "replicated_database"));
}

/* The extension's own tables change only in the last transaction, and show what is going on. */
static bool
is_unusable(Oid relid)
{
	uint32		table_id;

	if (!may_be_any())
		return false;
	if (tablesync_guard_active(relid))
		return true;
	if (!OidIsValid(tables_catalog_oid()))
		return false;
	if (relid < FirstNormalObjectId)
		return (relid == LargeObjectRelationId || relid == LargeObjectMetadataRelationId) && lacks_large_objects();
	table_id = tables_id_of_oid(relid);
	if (table_id == 0)
		return is_released(relid);
	return table_id < TABLES_FIRST_OWN_ID &&
		(pg_atomic_read_u32(&tablesync_shared->is_stuck) != 0 || is_closed_to_clients());
}

/* ---------- errors ---------- */

static _Noreturn void
tablesync_guard_refuse(const char *table, const char *what)
{
	char	   *progress = tablesync_progress_text();

	if (pg_atomic_read_u32(&tablesync_shared->is_stuck) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" cannot be %s, because this member cannot catch up with the cluster", table, what),
				 errhint("Use another member; quorum.health says why.")));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("table \"%s\" is being loaded with the cluster's rows", table),
			 progress ? errdetail_internal("%s", progress) : 0,
			 RecoveryInProgress() ? errhint("It can be %s once the primary's table sync is complete.", what) :
			 member_may(NEED_MEMBERSHIP) ?
			 errhint("It can be %s once the table sync is complete; see quorum.join_progress.", what) :
			 errhint("Call quorum.join_cluster to have it loaded, or drop it; see quorum.status.")));
}

/* The trigger of tables that are being loaded. */
Datum
quorum_loading(PG_FUNCTION_ARGS)
{
	if (!CALLED_AS_TRIGGER(fcinfo))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("quorum._loading() is the trigger of tables that are being loaded")));
	if (!replication_is_applying())
		tablesync_guard_refuse(RelationGetRelationName(((TriggerData *) fcinfo->context)->tg_relation), "written");
	return PointerGetDatum(NULL);
}

/* ---------- where statements meet it ---------- */

/* No error yet: the function could catch it, and the statement would be skipped for it. */
static void
note_replayed_read(Oid relid)
{
	const char *altered = apply_in_user_statement && !creating_extension ? get_rel_name(schema_log_own_rows()) : NULL;

	if (altered == NULL || !(is_unusable(relid) || list_member_oid(schema_log_released(), relid)))
		return;
	namestrcpy(&misled_table, altered);
	namestrcpy(&emptied_table, get_rel_name(relid));
}

static pg_noinline void
check_tables_of_query(const PlannedStmt *plan, int eflags)
{
	ListCell   *lc;

	if ((replication_is_applying() && !OidIsValid(schema_log_own_rows())) || IsParallelWorker() || (eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	foreach(lc, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, lc);

		if (rte->rtekind != RTE_RELATION)
			continue;
		if (replication_is_applying())
			note_replayed_read(rte->relid);
		else if (is_unusable(rte->relid))
			tablesync_guard_refuse(get_rel_name(rte->relid), "used");
	}
}

/* Around ExecutorStart: the tables are locked. */
void
tablesync_guard_check_query(const PlannedStmt *plan, int eflags)
{
	if (may_be_any())
		check_tables_of_query(plan, eflags);
}

/*
 * Check before COPY of a table. It already has its snapshot, so if the guard
 * is installed only now, it cannot see any loaded rows.
 */
void
tablesync_guard_check_copy(const RangeVar *name)
{
	Oid			relid = may_be_any() ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

	if (OidIsValid(relid) && is_unusable(relid))
		tablesync_guard_refuse(get_rel_name(relid), "used");
}

/*
 * Schema statements: the table is to become what it is in the cluster. On a
 * former member it will never be loaded, so it can be dropped.
 */
void
tablesync_guard_check_schema(Oid relid)
{
	if (may_be_any() && member_may(NEED_MEMBERSHIP) && !replication_is_applying() && tablesync_guard_active(relid))
		tablesync_guard_refuse(get_rel_name(relid), "changed");
}

/* Before a function of ours that scans the table. */
void
tablesync_guard_check_read(Oid relid)
{
	if (is_unusable(relid))
		tablesync_guard_refuse(get_rel_name(relid), "used");
}

/* Large objects are used without a query. One of this server's own may have to make room for the cluster's. */
void
tablesync_guard_check_function(Oid function)
{
	if (may_be_any() && function < FirstNormalObjectId && !replication_is_applying() &&
		strncmp(get_func_name(function), "lo_", strlen("lo_")) == 0 && !(function == F_LO_UNLINK && large_object_any_listed()))
		tablesync_guard_check_read(LargeObjectRelationId);
}

/* ---------- the apply worker ---------- */

/* Call in a transaction. The table lock ensures that later users see the change. */
void
tablesync_guard_table(const char *name, bool on)
{
	if (!on)
	{
		(void) internal_sql_get_result(psprintf("DROP TRIGGER \"" GUARD_TRIGGER "\" ON %s", name));
		return;
	}
	(void) pg_atomic_exchange_u32(&tablesync_shared->guarded, 1);	/* a barrier */
	(void) internal_sql_get_result(psprintf("CREATE TRIGGER \"" GUARD_TRIGGER "\" BEFORE INSERT "
											"OR UPDATE OR DELETE OR TRUNCATE "
											"ON %s EXECUTE FUNCTION quorum._loading(); "
											"ALTER TABLE ONLY %s ENABLE ALWAYS TRIGGER \""
											GUARD_TRIGGER "\"", name, name));
}

void
tablesync_guard_close(void)
{
	(void) pg_atomic_exchange_u32(&tablesync_shared->guarded, 1);	/* a barrier */
	(void) internal_sql_get_result("INSERT INTO quorum._catch_up VALUES (0) ON CONFLICT DO NOTHING");
}

void
tablesync_guard_close_further(bool are_closed)
{
	(void) pg_atomic_exchange_u32(&tablesync_shared->further_are_closed, are_closed);	/* a barrier */
}

void
tablesync_guard_begin_entry(void)
{
	namestrcpy(&misled_table, "");
}

/* The rows that the other members' functions have seen at that entry are nowhere to be had. */
void
tablesync_guard_check_entry(void)
{
	if (NameStr(misled_table)[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a missed statement on table \"%s\" reads table \"%s\", which is empty during a catch-up",
						NameStr(misled_table), NameStr(emptied_table)),
				 errdetail("It can run once this member's own rows of \"%s\" are saved elsewhere and deleted.", NameStr(misled_table))));
}

/* What is left of a former attempt. */
void
tablesync_guard_drop_all(void)
{
	(void) internal_sql_get_result("DO $$ DECLARE t regclass; BEGIN "
								   "FOR t IN " GUARDED_TABLES " LOOP "
								   "EXECUTE format('DROP TRIGGER \"" GUARD_TRIGGER "\" ON %s', t); END LOOP; END $$");
}

/* At its start. */
void
tablesync_guard_review(void)
{
	bool		is_begun;

	jobworker_start_xact();
	is_begun = tablesync_is_closed() || internal_sql_has_rows(relid_by_name("quorum", "_tablesync_table"));
	pg_atomic_write_u32(&tablesync_shared->guarded, is_begun || node_tablesync_is_marked());
	tablesync_guard_close_further(is_begun);
	jobworker_commit_xact();
}

/* A table sync is complete, and committed. */
void
tablesync_guard_over(void)
{
	pg_atomic_write_u32(&tablesync_shared->guarded, 0);
	tablesync_guard_close_further(false);
}
