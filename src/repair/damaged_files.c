/*-------------------------------------------------------------------------
 *
 * damaged_files.c
 *		Finding the table whose files are damaged, reading it, and building its indexes again.
 *
 * 27_repair_steps.sql has the steps that call these functions.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/tableam.h"
#include "access/xloginsert.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/bufmgr.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/internal_sql.h"
#include "member/damage.h"
#include "node/apply_conflict.h"
#include "node/version.h"
#include "repair/heal.h"

PG_FUNCTION_INFO_V1(quorum_reindex);
PG_FUNCTION_INFO_V1(quorum_read_all_values);

#define IDLE_MS		5000

bool
heal_plan_damage(ChoreRun *run)
{
	run->idle_ms = IDLE_MS;
	if (damage_take_error(NULL) || damage_is_in_files() || damage_deters_readers())
		run->is_idle = false;
	return catalog_version_at_least(PGQ_V1_4);
}

void
heal_note_damage(ChoreRun *run)
{
	DamageError error;
	const char *state;

	if (damage_take_error(&error))
		(void) internal_sql_value("SELECT quorum._note_damage($1, $2, $3, $4)",
								  SQL_OID(error.database), SQL_BOOL(error.names_relation),
								  SQL_ARG(BYTEAOID, CStringGetTextDatum(error.message)),
								  SQL_ARG(BYTEAOID, CStringGetTextDatum(error.place)));
	state = internal_sql_kept_value("SELECT quorum._damage_state()");
	damage_publish(state[0] == 't', state[1] == 't');
	run->is_idle = true;
}

/*
 * The map may say that a page which was lost is visible to all. An insert into the empty page would
 * not correct that, and index-only scans would return dead rows. VACUUM fills the map again.
 */
static void
clear_visibility_map(Relation rel)
{
	const ForkNumber map = VISIBILITYMAP_FORKNUM;
	BlockNumber blocks = smgrexists(RelationGetSmgr(rel), map) ?
		RelationGetNumberOfBlocksInFork(rel, map) : 0;

	while (blocks-- > 0)
	{
		const Buffer buffer = ReadBufferExtended(rel, map, blocks, RBM_ZERO_AND_LOCK, NULL);

		START_CRIT_SECTION();
		PageInit(BufferGetPage(buffer), BLCKSZ, 0);
		MarkBufferDirty(buffer);
		if (RelationNeedsWAL(rel))
			log_newpage_buffer(buffer, false);
		END_CRIT_SECTION();
		UnlockReleaseBuffer(buffer);
	}
}

/* An invalid index is left alone, since it would become valid on this member only. */
static void
reindex(Oid relid)
{
	Relation	rel = relation_open(relid, ShareLock);
	const Oid	toast = rel->rd_rel->reltoastrelid;
	List	   *indexes = RelationGetIndexList(rel);

	clear_visibility_map(rel);
	relation_close(rel, NoLock);

	/* The table's own indexes may need its long values. */
	if (OidIsValid(toast))
		reindex(toast);
	foreach_oid(index, indexes)
	{
		ReindexStmt *stmt = makeNode(ReindexStmt);

		stmt->kind = REINDEX_OBJECT_INDEX;
		stmt->relation = makeRangeVar(get_namespace_name(get_rel_namespace(index)),
									  get_rel_name(index), -1);
		if (get_index_isvalid(index))
			ExecReindex(make_parsestate(NULL), stmt, false);
	}
}

/*
 * _reindex(rel) - on this member only. The apply worker waits for the transaction, however long it
 * takes, so the caller must not wait for an entry before it commits.
 */
Datum
quorum_reindex(PG_FUNCTION_ARGS)
{
	DamageError outdated;

	conflict_maintenance_insists();
	PG_TRY();
	{
		reindex(PG_GETARG_OID(0));
	}
	PG_FINALLY();
	{
		conflict_maintenance_ends();
	}
	PG_END_TRY();

	/* An error of the old indexes must not count as a failure of the new ones. */
	(void) damage_take_error(&outdated);
	PG_RETURN_VOID();
}

/* _read_all_values(rel) - runs no code of users, so each error is the server's own. */
Datum
quorum_read_all_values(PG_FUNCTION_ARGS)
{
	Relation	rel = relation_open(PG_GETARG_OID(0), AccessShareLock);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan(rel, GetActiveSnapshot(), 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		slot_getallattrs(row);
		for (int i = 0; i < row->tts_nvalid; i++)
		{
			Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, i);

			if (column->attlen == -1 && !column->attisdropped && !row->tts_isnull[i])
				pfree(PG_DETOAST_DATUM_COPY(row->tts_values[i]));
		}
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	relation_close(rel, AccessShareLock);
	PG_RETURN_VOID();
}
