/*-------------------------------------------------------------------------
 *
 * capture.c
 *		The AFTER ROW trigger on every replicated table.
 *
 * Each table has one ENABLE ALWAYS trigger, which PostgreSQL clones to
 * partitions. Its argument is the table's number; a second argument marks an
 * asynchronous table (async_capture.c). Its name sorts before those of foreign
 * key triggers, which the snapshot indexes of keys depend on (keys.c). The
 * order of records does not depend on when it fires (writeset_build.c).
 *
 * Changes that fire no trigger are found later, and also come here (uncaptured.c).
 *
 * If the library is not preloaded, the trigger finds no shared memory and
 * raises an error, so a replicated table can never be changed without the
 * cluster's knowledge. On a table that is not registered as replicated, as
 * after restoring a dump, it does nothing.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "commands/trigger.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "utils/lsyscache.h"

#include "node/databases/databases.h"
#include "rows/copied_tables.h"
#include "rows/store/apply.h"
#include "feature.h"
#include "node/node.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "rows/keys.h"
#include "rows/large/large_xact.h"
#include "rows/row_encode.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/serializable/serializable.h"
#include "rows/tally.h"
#include "rows/uncaptured.h"

PG_FUNCTION_INFO_V1(quorum_capture);

/* Check that this session may write to the relation now. */
void
capture_prepare(RelPlan *plan)
{
	node_require(NEED_WRITE);
	if (!xact.needs_writer && plan->table_id < TABLES_FIRST_OWN_ID)
		writer_require();
	if (!session_in_replicated_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is a replicated table of another database",
						get_rel_name(plan->relid)),
				 errdetail("Only database \"%s\" takes part in the cluster (quorum.database).",
						   quorum_database)));
	if (replorigin_session_origin != InvalidRepOriginId && !IsLogicalWorker())	/* features/subscription */
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("replicated table \"%s\" cannot be written by a session with a replication origin",
						get_rel_name(plan->relid)),
				 errdetail("The commit record has room for one origin, and it carries the index of the log entry."),
				 errhint("Call pg_replication_origin_session_reset() first, or use a subscription.")));
}

/*
 * The command of this transaction that inserted (or deleted) this tuple, if any. This gives the
 * true order of changes, which can differ from the order in which triggers fire.
 */
static CommandId
command_of(TupleTableSlot *slot, bool ended)
{
	HeapTupleHeader header;

	if (!TTS_IS_BUFFERTUPLE(slot))
		return InvalidCommandId;
	header = ExecFetchSlotHeapTuple(slot, false, NULL)->t_data;
	if (!TransactionIdIsCurrentTransactionId(ended ? HeapTupleHeaderGetUpdateXid(header) :
											 HeapTupleHeaderGetXmin(header)))
		return InvalidCommandId;
	return ended ? HeapTupleHeaderGetCmax(header) : HeapTupleHeaderGetCmin(header);
}

void
capture_row(Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row)
{
	RelPlan    *plan;
	uint64		snapshot_index;
	CommandId	cid;
	bool		copied;

	if (replication_is_applying())
		return;

	/* without shared memory caches are not invalidated */
	if (!node_is_loaded() && tables_id_of(rel) == 0)
		return;
	node_require_loaded();
	if (unlikely(rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE))
	{
		/* A partition has the trigger of its table, but this one's rows are elsewhere. */
		mixed_check_target(RelationGetRelid(rel), REL_ORDINARY);
		return;
	}
	plan = keys_plan(rel);
	cid = new_row ? command_of(new_row, false) : command_of(old_row, true);
	if (cid == InvalidCommandId)
		cid = GetCurrentCommandId(false);
	if (plan->kind == REL_REPLICATED || plan->asynchronous)
		uncaptured_before_row(rel, cid, old_row == NULL && command_of(new_row, false) == cid ?
							  &new_row->tts_tid : NULL);
	tally_add_command(tally_row(RelationGetRelid(rel), old_row != NULL, new_row != NULL), cid);
	if (plan->asynchronous && !mixed_has_ordinary_change())	/* a subscription starts no statement */
		mixed_check_target(plan->relid, REL_ORDINARY);
	if (plan->asynchronous)
		FEATURES_CALL(capture_row, plan, old_row, new_row, cid);
	if (plan->kind != REL_REPLICATED)
		return;
	capture_prepare(plan);
	claim_await(plan->relid);
	mixed_replicated_change();
	copied = ddlrows_will_be_copied(plan->table_id, cid, old_row && rowcodec_identity_dangles(plan, old_row));

	snapshot_index = node_snapshot_index();
	if (old_row == NULL)
	{
		keys_add_insert(plan, new_row, snapshot_index);
		if (!copied)
			rowcodec_insert(plan, new_row, cid);
	}
	else if (new_row != NULL)
	{
		bool		send_old = keys_add_update(plan, old_row, new_row, snapshot_index);

		if (!copied)
			rowcodec_update(plan, old_row, new_row, send_old, command_of(old_row, false), cid);
	}
	else
	{
		keys_add_delete(plan, old_row, snapshot_index);
		if (!copied)
			rowcodec_delete(plan, old_row, command_of(old_row, false), cid);
	}
	if (IsolationIsSerializable())
		serializable_row_changed(rel, old_row, new_row);
	stream_row_captured();
	claim_if_needed();
}

Datum
quorum_capture(PG_FUNCTION_ARGS)
{
	TriggerData *trigger = (TriggerData *) fcinfo->context;

	if (!CALLED_AS_TRIGGER(fcinfo) ||
		!TRIGGER_FIRED_AFTER(trigger->tg_event) ||
		!TRIGGER_FIRED_FOR_ROW(trigger->tg_event) ||
		strcmp(trigger->tg_trigger->tgname, CAPTURE_TRIGGER) != 0)	/* a second one would
																	 * capture rows twice */
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("quorum.capture() is the row trigger of replicated tables"),
				 errhint("Use quorum.add_table.")));
	if (TRIGGER_FIRED_BY_INSERT(trigger->tg_event))
		capture_row(trigger->tg_relation, NULL, trigger->tg_trigslot);
	else
		capture_row(trigger->tg_relation, trigger->tg_trigslot,
					TRIGGER_FIRED_BY_UPDATE(trigger->tg_event) ? trigger->tg_newslot : NULL);
	return PointerGetDatum(NULL);
}
