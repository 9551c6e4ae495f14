/*-------------------------------------------------------------------------
 *
 * leave_cluster.c
 *		quorum.leave_cluster() and DROP EXTENSION.
 *
 * If other members remain, leaving is a membership change, and our tables stay
 * as read-only copies. The last member dissolves the cluster instead: its
 * tables become ordinary ones in the calling transaction, and the log is
 * removed. If that transaction does not commit, the tables are left read-only
 * and without a cluster; repeating the call fixes that.
 *
 * DROP EXTENSION does the same on a removed member or a copy of a member. The
 * apply worker drops the roles and the replication origin after the commit.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_subscription.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgwriter.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/inval.h"

#include "cluster/cluster.h"
#include "compat.h"
#include "feature.h"
#include "lib/process_frame.h"
#include "cluster/leave_cluster.h"
#include "copy/tablesync.h"
#include "node/version.h"
#include "rows/prepared_table.h"
#include "rows/tables.h"
#include "ddl/ddl.h"
#include "ddl/tables/table_commands.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/own_address.h"
#include "catalog/pg_extension.h"

PG_FUNCTION_INFO_V1(quorum_leave_cluster);

/* Also those that are newer than our snapshot, or are created while we wait for the lock of one. */
static void
release_tables(void)
{
	SavedRole	saved;
	const char *id = "-1";

	internal_sql_begin(&saved);
	while ((id = internal_sql_value("SELECT min(table_id) FROM quorum.replicated_table WHERE relid IS NOT NULL AND table_id > $1::bigint",
									SQL_TEXT(id))) != NULL)
		table_command_remove_here((uint32) strtoul(id, NULL, 10));
	internal_sql_end(&saved);

	/* Until a checkpoint, the progress of subscriptions into them is durable only in a table of the cluster. */
	if (CountDBSubscriptions(MyDatabaseId) > 0)
		RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE | CHECKPOINT_WAIT);
}

/*
 * Empty the extension's tables that log entries maintain, and our notes on how members differ.
 * A captured change could not be committed without the log.
 */
static void
clear_cluster_state(void)
{
	ListCell   *lc;

	foreach(lc,
			internal_sql_column("SELECT rel::oid FROM quorum._state_table UNION ALL "
								"SELECT unnest('{quorum._unlogged_copy, quorum._schema_difference, "
								"quorum._result_mark, quorum._shared_large_object, "
								"quorum.resync_state}'::regclass[])"))
	{
		Oid			relid = tables_storage_of(atooid(lfirst(lc)));

		(void) internal_sql_delete_rows(relid, ExclusiveLock);
		CacheInvalidateRelcacheByRelid(relid);	/* sessions cache rows of some */
	}
	CommandCounterIncrement();
	tables_forget_caches();
}

void
leave_release_database(void)
{
	release_tables();
	clear_cluster_state();
}

/* Its tables would cease to be replicated. */
static void
refuse_drop_in_further_database(void)
{
	if (session_in_further_database() && !frame_is_trusted && !member_is(MEMBER_WITNESS))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot drop extension pg_quorum in this database while all databases are replicated"),
				 errhint("It goes by itself with quorum.set_databases('home'), or with the extension in database \"%s\".", quorum_database)));
}

/* A restore turns check_function_bodies off. */
static void
refuse_drop_on_member(void)
{
	if (!node_may(NEED_JOIN))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot drop extension pg_quorum while this server is a member of a cluster"),
				 check_function_bodies ? errhint("Call quorum.leave_cluster first.") :
				 errhint("To restore a dump over this database, use \"pg_quorum restore --clean\".")));
}

/* Such a one keeps its locks until it is decided, except on a removed member (apply/apply_prepared.c). */
static void
refuse_drop_with_local_part(void)
{
	foreach_ptr(const PreparedRow, row, node_is(MEMBER_REMOVED) ? NIL : prepared_rows(NULL))
	{
		if (prepared_has_local_part(row) && TransactionIdIsValid(row->native_xid))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("cannot drop extension pg_quorum while transaction \"%s\" is prepared", row->gid),
					 errdetail("It has changed both replicated and ordinary tables."),
					 errhint("Call quorum.force_new_cluster, finish the transaction, and call quorum.leave_cluster.")));
	}
}

/* With that setting, a server that has no cluster looks for one. */
static void
warn_of_peers(void)
{
	if (quorum_peers.count > 0)
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("quorum.peers is still set, so this server will try to found or join a cluster again"),
				 errdetail("Meanwhile it shows as read-only, and refuses schema statements in this database."),
				 errhint("To make it a plain server, remove quorum.peers, quorum.writers and "
						 "quorum.databases from its configuration, and restart it.")));
}

void
leave_before_drop(const Node *stmt)
{
	const DropStmt *drop = IsA(stmt, DropStmt) ? (const DropStmt *) stmt : NULL;

	if (drop == NULL || !ddl_drops_own_extension(drop) || ddl_skips_own_drop(drop))
		return;
	refuse_drop_in_further_database();
	refuse_drop_on_member();
	if (!superuser())			/* other roles must not lock the tables */
		return;
	refuse_drop_with_local_part();
	if (!tablesync_has_whole_tables())
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the replicated tables of this server lack rows"),
				 errdetail("They were in the middle of a table sync."),
				 errhint("Do not use them as a copy of the cluster's.")));

	/* Our workers lock the extension before its tables, so this order avoids a deadlock. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("pg_quorum", true), 0,
					   AccessExclusiveLock);
	release_tables();
}

void
leave_object_dropped(Oid class_id, Oid object_id)
{
	if (class_id != ExtensionRelationId || object_id != get_extension_oid("pg_quorum", true))
		return;
	refuse_drop_in_further_database();
	if (!session_in_home_database())
		return;
	refuse_drop_on_member();
	if (member_may(NEED_REJOIN))
		node_dissolve();
	warn_of_peers();
}

/* Just after a start, the known commit index lacks its last commits. */
void
leave_await_whole_log(void)
{
	uint64		index;

	while (!node_read_index(node_monotonic_us() + USECS_PER_SEC, &index) ||
		   !node_wait_applied(index, node_monotonic_us() + USECS_PER_SEC))
	{
		node_require(NEED_WRITE);
	}
}

Datum
quorum_leave_cluster(PG_FUNCTION_ARGS)
{
	bool		has_left = node_has_no_cluster();

	if (!has_left)
		node_require(NEED_MEMBERSHIP);
	if (!node_is_alone())
	{
		FEATURES_CALL(table_event, TABLES_LEAVING, InvalidOid);
		node_leave(PG_NARGS() > 0 && PG_GETARG_BOOL(0));
		FEATURES_CALL(table_event, TABLES_LEFT, InvalidOid);
		PG_RETURN_VOID();
	}

	if (!has_left)
		leave_await_whole_log();
	if (!has_left && prepared_rows(NULL) != NIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("the last member cannot leave while the cluster has prepared transactions"),
				 errhint("Finish them with COMMIT PREPARED or ROLLBACK PREPARED.")));
	if (!has_left && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._refuse_further_prepared()");
	FEATURES_CALL(table_event, TABLES_RELEASING, InvalidOid);
	release_tables();

	/* A transaction whose locks we have waited for may have left its entry to the apply worker. */
	if (!has_left)
		leave_await_whole_log();
	clear_cluster_state();
	FEATURES_CALL(table_event, TABLES_RELEASED, InvalidOid);
	if (has_left)
		member_begin_dissolution();
	else
		node_dissolve();
	warn_of_peers();
	PG_RETURN_VOID();
}
