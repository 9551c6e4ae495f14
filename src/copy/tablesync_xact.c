/*-------------------------------------------------------------------------
 *
 * tablesync_xact.c
 *		The local transactions of a table sync; the last one sets the applied
 *		index.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/varlena.h"

#include "rows/store/apply.h"
#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "copy/last_term.h"
#include "node/version.h"
#include "pg/built_in_settings.h"
#include "rows/tables.h"
#include "copy/tablesync_internal.h"

MemoryContext tablesync_context = NULL;

/*
 * Lifts the limit that is meant for clients' sessions, or restores it. The cluster may have built
 * an index under a higher limit. A member that has dropped its tables could then never load them,
 * and no ALTER DATABASE would reach it. The timeouts bind none of our processes (process_frame.h).
 *
 * The settings of other extensions get their built-in values for that time. They are meant for
 * clients too: PostGIS, for example, refuses to be installed while pgaudit.log is set.
 *
 * Call it outside a transaction, so that no rollback undoes it.
 */
void
tablesync_lift_limits(bool is_lifted)
{
	Assert(!IsTransactionState());
	SetConfigOption("temp_file_limit", is_lifted ? "-1" : NULL, PGC_SUSET, PGC_S_SESSION);
	foreign_settings_reset(is_lifted);
}

void
tablesync_begin(void)
{
	jobworker_start_xact();
	MemoryContextSwitchTo(tablesync_context);
}

void
tablesync_begin_step(void)
{
	jobworker_start_xact();
	MemoryContextSwitchTo(CurTransactionContext);
}

void
tablesync_end(void)
{
	jobworker_commit_xact();
	MemoryContextSwitchTo(tablesync_context);
}

void
tablesync_end_unflushed(void)
{
	(void) set_config_option("synchronous_commit", "off", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	tablesync_end();
}

/*
 * Check that every table has its trigger and its quorum.replicated_table row.
 */
static void
tablesync_check_complete(const TablesyncSource *source)
{
	foreach_ptr(const TablesyncRelation, r, source->relations)
	{
		Oid			relid;

		if (!r->is_root)
			continue;
		relid = get_relname_relid(r->name, get_namespace_oid(r->schema, false));
		if (tables_id_of_oid(relid) != r->table_id || tables_oid_of(r->table_id) != relid)
			ereport(ERROR,
					(errcode(ERRCODE_INTERNAL_ERROR),
					 errmsg("table \"%s.%s\" did not become replicated table number %u",
							r->schema, r->name, r->table_id)));
	}
}

void
tablesync_set_sequence(const char *name, const char *value, bool is_called)
{
	Oid			relid = RangeVarGetRelid(makeRangeVarFromNameList(textToQualifiedNameList(cstring_to_text(name))), RowExclusiveLock, true);

	if (get_rel_relkind(relid) == RELKIND_SEQUENCE)
		(void) internal_sql_get_result(psprintf("SELECT setval(%u::oid, %s, %s)", relid, value, is_called ? "true" : "false"));

	/* Ours and that of setval(), which is not transactional. All of them may not fit the lock table. */
	while (OidIsValid(relid) && holds_row_exclusive(relid))
		UnlockRelationOid(relid, RowExclusiveLock);
}

/* Set sequences to the source's values; later entries advance them. */
static void
tablesync_set_sequences(const TablesyncSource *source)
{
	const MemberRows *rows = source->sequences;
	ListCell   *lc;

	for (int i = 0; i < rows->n; i++)
		tablesync_set_sequence(member_value(rows, i, 0), member_value(rows, i, 1), member_value(rows, i, 2)[0] == 't');
	foreach(lc, tablesync_text_array(source->analyzed_foreign))
	{
		char	   *relid = internal_sql_value("SELECT oid FROM pg_class WHERE relkind = 'f' "
											   "AND oid = to_regclass($1)", SQL_TEXT(lfirst(lc)));

		if (relid != NULL)
			FEATURES_CALL(table_event, TABLE_ANALYZED_AT_SOURCE, atooid(relid));
	}
	FEATURES_CALL(table_event, TABLES_SYNCED, InvalidOid);
}

void
tablesync_commit(const TablesyncSource *source)
{
	const NodeTablesyncPoint *point = &source->point;
	RepOriginId origin;

	tablesync_set_sequences(source);
	tablesync_check_complete(source);
	if (source->further != NULL)
	{
		/* The commit of the home database follows in the WAL, and flushes this one. */
		WAIT_POINT_FOR("database-commit", "%s", NameStr(source->further->name));
		tablesync_end();
		node_apply_busy(0);
		return;
	}
	origin = ordercommit_origin();
	last_term_note(point->index, point->term);
	WAIT_POINT("tablesync-commit");

	/* A session that sees these tables must act by their version. */
	version_publish_cluster(version_read_cluster(), point->index);
	tables_forget_caches();
	Assert(!tablesync_is_closed());
	node_tablesync_loaded(point);
	ordercommit_arm(point->index, GetCurrentTimestamp());
	tablesync_end();
	(void) replorigin_get_progress(origin, true);
	Assert(replorigin_get_progress(origin, false) >= point->index);
	node_tablesync_done(point);
	WAIT_POINT("tablesync-done");
	Assert(node_applied_index() >= point->index);
	node_apply_busy(0);
}
