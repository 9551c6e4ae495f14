/*-------------------------------------------------------------------------
 *
 * feed_feature.c
 *		What change capture registers (feature.h), and what becomes of slots when
 *		this member's tables change other than by entries.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_inherits.h"
#include "utils/rel.h"

#include "compat.h"
#include "feature.h"
#include "features/feed/feed.h"
#include "lib/internal_sql.h"
#include "node/report.h"
#include "node/version.h"
#include "pg/logical_slots.h"
#include "rows/store/position.h"

/* The slot worker opens them again, from the index that the member has then. */
static void
close_feeds(void)
{
	(void) internal_sql_get_result("LOCK quorum._feed_slot IN SHARE ROW EXCLUSIVE MODE; "
								   "DELETE FROM quorum._feed_slot");
}

/* Does a decoded DELETE say which row it was? */
static bool
has_replica_identity(Oid relid)
{
	bool		has = true;

	foreach_oid(child, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = table_open(child, NoLock);

		has &= rel->rd_rel->relkind != RELKIND_RELATION || rel->rd_rel->relreplident == REPLICA_IDENTITY_FULL ||
			OidIsValid(RelationGetReplicaIndex(rel));
		table_close(rel, NoLock);
	}
	return has;
}

static void
table_event(TableEvent event, Oid relid)
{
	switch (event)
	{
		case TABLES_CLOSED:
		case TABLES_SYNCED:
			logical_slots_invalidate("A table sync replaces the rows of the replicated tables, "
									 "which cannot be decoded.", false);
			close_feeds();
			position_forget();
			if (catalog_version_at_least(PGQ_V1_4))
				(void) internal_sql_get_result("DELETE FROM quorum._slot_copy");
			break;
		case TABLE_REPAIRED:
			/* A local slot can deliver the difference, as deletes and inserts. */
			logical_slots_invalidate("A table was repaired, which the slot cannot deliver.",
									 has_replica_identity(relid));
			close_feeds();
			break;
		case TABLES_MISS_ENTRY:
			logical_slots_invalidate("An entry was skipped.", true);
			close_feeds();
			break;
		case TABLE_EMPTIED_ELSEWHERE:
		case TABLE_ROWS_SENT:
			feed_note_sent(relid, event == TABLE_EMPTIED_ELSEWHERE);
			break;
		default:
			break;
	}
}

static void
report_slots(NodeReport *report)
{
	logical_slots_list(FEED_SLOT_PREFIX, report->slots, sizeof(report->slots));
}

const Feature feed_feature = {
	.shmem_init = position_shmem_init,
	.register_workers = cluster_slots_install,
	.record_type = 'E',
	.apply_record = logical_message_apply,
	.after_utility = publications_after_utility,
	.object_access = logical_message_object_access,
	.table_event = table_event,
	.before_commit = logical_message_before_commit,
	.transaction_end = logical_message_transaction_end,
	.fill_report = report_slots,
	.chores = feed_chores,
};
