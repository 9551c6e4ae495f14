/*-------------------------------------------------------------------------
 *
 * drift.c
 *		Keeping the comparison of the members' inventories up to date.
 *
 * A member's inventory lists what the log does not carry: settings, rules of authentication, other
 * databases, tablespaces, and versions of collations and extensions. It also lists faults of the
 * configuration and tables whose rows are not replicated, which need no comparison (82_drift.sql).
 * The maintenance worker takes the inventory, and the member's report carries its checksum. Another
 * member fetches the inventory only when that checksum changes. So members that are left alone make
 * no connection and write nothing, and quorum.health only reads a small local table.
 *
 * The maintenance worker alone writes the shared checksum, an atomic. After a restart it is 0
 * until the first round, and the other members keep the inventory that they have.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "features/monitor/monitor.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "node/remote/member_conn.h"
#include "node/status.h"
#include "pg/foreign_catalog.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_fetch_inventory);
PG_FUNCTION_INFO_V1(quorum_database_has_tables);
PG_FUNCTION_INFO_V1(quorum_table_has_rows);

#define APPLICATION_NAME	"pg_quorum inventory"
#define FETCH_TIMEOUT_MS	3000

/* Nothing tells us of a new table in another database, or of a new library, so we look again. */
#define ROUND_MS			5000
#define EARLY_ROUND_MS		500

/* A larger table is taken to have rows. If all of them are dead, VACUUM makes it smaller. */
#define MAX_SEARCHED_PAGES	1024

static pg_atomic_uint64 *own_checksum = NULL;

void
drift_shmem_init(void)
{
	if (shared_part(&own_checksum, "pg_quorum inventory", sizeof(pg_atomic_uint64)))
		pg_atomic_init_u64(own_checksum, 0);
}

void
drift_fill_report(NodeReport *report)
{
	server_settings_publish();
	report->inventory_checksum = pg_atomic_read_u64(own_checksum);
}

/* ---------- in the maintenance worker ---------- */

/* A number that changes with the list of members, and when one reports another inventory. */
static uint64
members_signature(void)
{
	NodeStatus *status = node_status();
	uint64		signature = status->conf_index;

	for (int i = 0; i < status->nmembers; i++)
	{
		if (status->members[i].id != node_id())
			signature = hash_combine64(signature, status->members[i].report.inventory_checksum);
	}
	pfree(status);
	return signature;
}

/* What the last round has begun with. After a failure, a reload stays unseen. */
static uint64 seen_signature = 0;
static uint64 seen_generation = 0;

/*
 * A round needs the server's settings, which the Raft worker may not have published yet. It begins
 * early after a reload here, or when another member reports a new inventory.
 */
static bool
plan_round(ChoreRun *run)
{
	const uint64 generation = server_settings_generation();
	const bool	has_news = generation != seen_generation || members_signature() != seen_signature;

	run->period_ms = has_news ? EARLY_ROUND_MS : ROUND_MS;
	return generation != 0;
}

static void
run_round(ChoreRun *run)
{
	const uint64 generation = server_settings_generation();

	seen_signature = members_signature();
	pg_atomic_write_u64(own_checksum, chore_sql(run, generation != seen_generation ?
												"SELECT quorum._compare_inventories(true)" :
												"SELECT quorum._compare_inventories(false)"));
	seen_generation = generation;
}

const Chore drift_chores[] = {
	{
		/* A witness serves no clients, and lacks the table of the differences that are intended. */
		.name = "compare the members' configurations",
		.needs = CHORE_NEEDS_DATA,
		.rest_factor = 3,
		.max_rest_ms = 15 * 1000,
		.plan = plan_round,
		.run = run_round,
	},
	{0}
};

/* _ask_briefly(node_name, query) - one value or an error; _fetch_inventory() has a fixed query */
Datum
quorum_fetch_inventory(PG_FUNCTION_ARGS)
{
	MemberAnswer *answers;
	int			nanswers;

	node_require(NEED_MEMBERSHIP);
	answers = member_query_all_as(APPLICATION_NAME,
								  list_make1(text_to_cstring(PG_GETARG_TEXT_PP(0))),
								  PG_NARGS() > 1 ? text_to_cstring(PG_GETARG_TEXT_PP(1)) :
								  "SELECT to_jsonb(i) FROM quorum._inventory i "
								  "JOIN quorum._status() USING (cluster_id, node_id)",
								  FETCH_TIMEOUT_MS, &nanswers);
	member_disconnect_named(APPLICATION_NAME);
	if (nanswers == 1 && answers[0].rows == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg_internal("%s", answers[0].message)));
	if (nanswers != 1 || answers[0].rows->n != 1 || !member_value(answers[0].rows, 0, 0))
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(member_value(answers[0].rows, 0, 0)));
}

/* _database_has_tables(oid) - NULL while that database or its catalog is locked */
Datum
quorum_database_has_tables(PG_FUNCTION_ARGS)
{
	const ForeignTables tables = foreign_catalog_tables(PG_GETARG_OID(0), "quorum");

	if (tables == FOREIGN_TABLES_UNKNOWN)
		PG_RETURN_NULL();
	PG_RETURN_BOOL(tables == FOREIGN_TABLES_SOME);
}

/* _table_has_rows(oid) - NULL while that table is locked. It keeps no lock. */
Datum
quorum_table_has_rows(PG_FUNCTION_ARGS)
{
	const Oid	relid = PG_GETARG_OID(0);
	Relation	rel;
	bool		has_rows = false;

	if (!ConditionalLockRelationOid(relid, AccessShareLock))
		PG_RETURN_NULL();
	rel = try_table_open(relid, NoLock);
	if (rel != NULL && rel->rd_rel->relkind == RELKIND_RELATION)
	{
		TupleTableSlot *slot = table_slot_create(rel, NULL);
		TableScanDesc scan = table_beginscan(rel, GetActiveSnapshot(), 0, NULL);

		has_rows = RelationGetNumberOfBlocks(rel) > MAX_SEARCHED_PAGES ||
			table_scan_getnextslot(scan, ForwardScanDirection, slot);
		ExecDropSingleTupleTableSlot(slot);
		table_endscan(scan);
	}
	if (rel != NULL)
		table_close(rel, NoLock);
	UnlockRelationOid(relid, AccessShareLock);
	PG_RETURN_BOOL(has_rows);
}

/* ---------- in sessions ---------- */

void
drift_after_utility(Node *stmt, bool failed)
{
	if (failed)
		return;
	if (IsA(stmt, AlterSystemStmt) && node_in_cluster())
		ereport(NOTICE,
				(errmsg("ALTER SYSTEM is local to member \"%s\"", quorum_node_name),
				 errdetail("The other members keep their own settings, also when they take over."),
				 errhint("quorum.alter_system() sets a value on all members.")));
	else if (IsA(stmt, CreateTableSpaceStmt) && node_in_cluster())
		ereport(NOTICE,
				(errmsg("CREATE TABLESPACE is local to member \"%s\"", quorum_node_name),
				 errdetail("A member that lacks the tablespace cannot use it when it takes over."),
				 errhint("Run it on each member.")));
}

/* A server that leaves is usually shut down next, as in an upgrade to a new major version. */
void
drift_table_event(TableEvent event, Oid relid)
{
	const char *names;

	if (event != TABLES_LEAVING)
		return;
	names = internal_sql_value("SELECT string_agg(quote_ident(name), ', ' ORDER BY name) "
							   "FROM quorum._other_databases() WHERE has_tables");
	if (names != NULL)
		ereport(WARNING,
				(errmsg("other databases with tables stay on this server: %s", names),
				 errdetail("Only database \"%s\" is replicated.", quorum_database),
				 errhint("Copy them with pg_dump before you remove this server.")));
}

/* In C, because a SECURITY DEFINER function cannot tell which role has called it. */
static Datum
declare_as_caller(Oid relid, bool is_local)
{
	(void) internal_sql_value("SELECT quorum._declare_local($1, $2, $3)", SQL_OID(relid),
							  SQL_OID(GetUserId()), SQL_BOOL(is_local));
	PG_RETURN_VOID();
}

SQL_FUNCTION(quorum_declare_local, declare_as_caller(PG_GETARG_OID(0), true))
SQL_FUNCTION(quorum_undeclare_local, declare_as_caller(PG_GETARG_OID(0), false))
