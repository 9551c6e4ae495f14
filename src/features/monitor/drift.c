/*-------------------------------------------------------------------------
 *
 * drift.c
 *		Keeping the comparison of the members' inventories up to date.
 *
 * A member's inventory lists what the log does not carry: settings, rules of authentication,
 * other databases, tablespaces, and versions of collations and extensions. It also lists faults
 * of the configuration, which need no comparison (82_drift.sql). The maintenance worker takes the
 * inventory, and the member's report carries its checksum. Another member fetches the
 * inventory only when that checksum changes. So members that are left alone make no connection
 * and write nothing, and quorum.health only reads a small local table.
 *
 * The maintenance worker alone writes the shared checksum, an atomic. After a restart it is 0
 * until the first round, and the other members keep the inventory that they have.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "features/monitor/monitor.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "node/remote/member_conn.h"
#include "node/starting.h"
#include "node/status.h"
#include "pg/foreign_catalog.h"
#include "settings.h"

PG_FUNCTION_INFO_V1(quorum_fetch_inventory);
PG_FUNCTION_INFO_V1(quorum_database_has_tables);

#define APPLICATION_NAME	"pg_quorum inventory"
#define FETCH_TIMEOUT_MS	3000

/* Nothing tells us of a new table in another database, or of a new library, so we look again. */
#define ROUND_US			(5 * USECS_PER_SEC)
#define LOOK_US				(USECS_PER_SEC / 2)

/* A round is followed by a pause that is this many times as long, within a limit. */
#define REST_FACTOR			3
#define MAX_REST_US			(15 * USECS_PER_SEC)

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

/* A number that changes when a member comes or goes, or reports another inventory. */
static uint64
members_signature(void)
{
	NodeStatus *status = node_status();
	uint64		signature = 0;

	for (int i = 0; i < status->nmembers; i++)
	{
		signature = hash_combine64(signature, status->members[i].id);
		if (status->members[i].id != node_id())
			signature = hash_combine64(signature, status->members[i].report.inventory_checksum);
	}
	pfree(status);
	return signature;
}

/* False if the round has failed. Only the first failure in a row is logged. */
static bool
run_round(bool has_reloaded)
{
	static bool has_failed = false;
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		int64		checksum;

		jobworker_start_xact();
		checksum = pg_strtoint64(internal_sql_value("SELECT quorum._compare_inventories($1)",
													SQL_BOOL(has_reloaded)));
		jobworker_commit_xact();
		pg_atomic_write_u64(own_checksum, (uint64) checksum);
		has_failed = false;
	}
	PG_CATCH();
	{
		ErrorData  *error = jobworker_catch(context);

		if (!has_failed)
			ereport(LOG,
					(errmsg("pg_quorum: could not compare the members' configurations: %s",
							error->message)));
		FreeErrorData(error);
		has_failed = true;
	}
	PG_END_TRY();
	MemoryContextSwitchTo(context);
	return !has_failed;
}

void
drift_maintain(void)
{
	static int64 next_look_us = 0;
	static int64 next_round_us = 0;
	static uint64 seen_signature = 0;
	static uint64 seen_generation = 0;
	const int64 began_us = node_monotonic_us();
	uint64		generation;
	uint64		signature;
	int64		ended_us;

	if (began_us < next_look_us)
		return;
	next_look_us = began_us + LOOK_US;

	/* A witness never serves clients, and lacks the table of the differences that are intended. */
	if (!OidIsValid(MyDatabaseId) || !member_may(NEED_JOB))
		return;
	if (member_is(MEMBER_WITNESS))
		return;
	generation = server_settings_generation();
	signature = members_signature();

	/*
	 * A round needs the server's settings, which the Raft worker may not have published yet. It
	 * begins early after a reload here, or when another member reports a new inventory.
	 */
	if (generation == 0 ||
		(began_us < next_round_us && generation == seen_generation && signature == seen_signature))
		return;

	/* After a failure the reload stays unseen, so that the next round reads the configuration. */
	if (run_round(generation != seen_generation))
		seen_generation = generation;
	seen_signature = signature;
	ended_us = node_monotonic_us();
	next_round_us = ended_us + ROUND_US;
	next_look_us = ended_us + Min(Max(LOOK_US, REST_FACTOR * (ended_us - began_us)), MAX_REST_US);
}

/* _fetch_inventory(node_name) - that member's own row of quorum._inventory, or an error */
Datum
quorum_fetch_inventory(PG_FUNCTION_ARGS)
{
	MemberAnswer *answers;
	int			nanswers;

	node_require(NEED_MEMBERSHIP);
	answers = member_query_all_as(APPLICATION_NAME,
								  list_make1(text_to_cstring(PG_GETARG_TEXT_PP(0))),
								  "SELECT to_jsonb(i) FROM quorum._inventory i "
								  "JOIN quorum._status() USING (cluster_id, node_id)",
								  FETCH_TIMEOUT_MS, &nanswers);
	member_disconnect_named(APPLICATION_NAME);
	if (nanswers == 1 && answers[0].rows == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_CONNECTION_FAILURE),
				 errmsg_internal("%s", answers[0].message)));
	if (nanswers != 1 || answers[0].rows->n != 1)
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
				 errhint("Run it on each member, or use ALTER DATABASE ... SET, which is replicated.")));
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
