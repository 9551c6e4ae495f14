/*-------------------------------------------------------------------------
 *
 * tablesync_xact.c
 *		The local transactions of a table sync; the last one sets the applied index.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "replication/origin.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "apply/apply_internal.h"
#include "capture/tables.h"
#include "tablesync/tablesync_internal.h"

MemoryContext tablesync_context = NULL;

void
tablesync_begin(void)
{
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(tablesync_context);
}

void
tablesync_end(void)
{
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(tablesync_context);
}

/* Each carries its number now, by its trigger and in quorum.replicated_table. */
void
tablesync_check_all_there(const TablesyncSource *source)
{
	ListCell   *lc;

	foreach(lc, source->relations)
	{
		const TablesyncRelation *r = lfirst(lc);
		Oid			relid;
		Relation	rel;
		uint32		id;

		if (!r->is_root)
			continue;
		relid = get_relname_relid(r->name, get_namespace_oid(r->schema, false));
		rel = relation_open(relid, AccessShareLock);
		id = tables_id_of(rel);
		relation_close(rel, NoLock);
		if (id != r->table_id || tables_oid_of(r->table_id) != relid)
			ereport(ERROR,
					(errcode(ERRCODE_INTERNAL_ERROR),
					 errmsg("table \"%s.%s\" did not become replicated table number %u",
							r->schema, r->name, r->table_id)));
	}
}

void
tablesync_commit(const NodeTablesyncPoint *point)
{
	RepOriginId origin = ordercommit_origin();

	tables_forget_caches();
	node_tablesync_loaded(point);
	ordercommit_arm(point->index, GetCurrentTimestamp());
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(tablesync_context);
	(void) replorigin_get_progress(origin, true);
	node_tablesync_done(point);
}
