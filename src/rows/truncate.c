/*-------------------------------------------------------------------------
 *
 * truncate.c
 *		TRUNCATE of replicated tables.
 *
 * A statement trigger on each replicated table (on the root of a partitioned
 * one) notes that PostgreSQL has truncated it, CASCADE included. The statement
 * as a whole becomes one record, or several if it has very many tables. A
 * partition that is truncated by its own name has no number of its own: that
 * travels as a statement. So does each relation that is truncated without a
 * statement, as by a subscription.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "commands/trigger.h"
#include "lib/backend_util.h"
#include "rows/copied_tables.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#include "rows/ddl_record.h"
#include "rows/store/apply.h"
#include "feature.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/log_command.h"
#include "rows/tables.h"
#include "rows/tally.h"
#include "rows/truncate.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_capture_truncate);

struct TruncateScope
{
	TruncateScope *outer;
	int			nest_level;		/* of the transaction, when the statement
								 * began */
	MemoryContext context;
	const TruncateStmt *stmt;
	CommandId	done_at;		/* after BEFORE triggers, and before AFTER
								 * triggers */
	List	   *numbers;		/* of int: tables that the trigger saw */
};

static void
refuse_if_asynchronous(const RelPlan *plan)
{
	if (plan->asynchronous)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("asynchronous table \"%s\" cannot be truncated", get_rel_name(plan->relid)),
				 errdetail("The effect on rows written concurrently by other members would be undefined."),
				 errhint("Use DELETE.")));
}

void
truncate_send_relation(Relation rel, bool restart_identity, CommandId command)
{
	RelPlan    *plan = keys_plan(rel);
	char	   *name = qualified_name_of_rel(rel);

	refuse_if_asynchronous(plan);
	capture_prepare(plan);
	mixed_replicated_change();
	keys_add_table(plan, node_snapshot_index());
	ddl_put_own_statement_at(log_command(LOG_TRUNCATE_PARTITION, "%s, %s", quote_literal_cstr(name), restart_identity ? "true" : "false"),
							 command);
	tally_truncation_sent(RelationGetRelid(rel));
}

Datum
quorum_capture_truncate(PG_FUNCTION_ARGS)
{
	TriggerData *trigger = (TriggerData *) fcinfo->context;
	RelPlan    *plan;

	if (!CALLED_AS_TRIGGER(fcinfo) || !TRIGGER_FIRED_BY_TRUNCATE(trigger->tg_event))
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("quorum.capture_truncate() is a trigger of replicated tables"),
				 errhint("Use quorum.add_table.")));
	if (replication_is_applying())
		return PointerGetDatum(NULL);
	if (!node_is_loaded() && tables_id_of(trigger->tg_relation) == 0)
		return PointerGetDatum(NULL);
	node_require_loaded();
	plan = keys_plan(trigger->tg_relation);
	refuse_if_asynchronous(plan);
	if (plan->kind != REL_REPLICATED)
		return PointerGetDatum(NULL);
	capture_prepare(plan);
	mixed_replicated_change();
	keys_add_table(plan, node_snapshot_index());
	if (ddlrows_note_script(plan->relid))
		return PointerGetDatum(NULL);

	if (xact.truncation)
	{
		MemoryContext old = MemoryContextSwitchTo(xact.truncation->context);

		xact.truncation->numbers = list_append_unique_int(xact.truncation->numbers,
														(int) plan->table_id);
		MemoryContextSwitchTo(old);
	}
	else
	{
		/* uncaptured.c sends them, before their next row. The sequences may have been restarted. */
		tally_truncations();
		FEATURES_CALL(table_event, TABLE_RESTARTED, plan->relid);
	}
	return PointerGetDatum(NULL);
}

TruncateScope *
truncate_begin(const TruncateStmt *stmt)
{
	TruncateScope *scope = palloc0(sizeof(TruncateScope));

	scope->outer = xact.truncation;
	scope->nest_level = GetCurrentTransactionNestLevel();
	scope->context = CurrentMemoryContext;
	scope->stmt = stmt;
	scope->done_at = InvalidCommandId;
	xact.truncation = scope;
	return scope;
}

bool
truncate_is_running(void)
{
	return xact.truncation != NULL;
}

/* The records are written later, and get a command of their own here. */
void
truncate_note_done(void)
{
	if (xact.truncation == NULL || xact.truncation->done_at != InvalidCommandId)
		return;
	xact.truncation->done_at = GetCurrentCommandId(true);
	CommandCounterIncrement();
	tally_truncations();
}

/* A statement that is routing rows may still put some into the partition, under its older command id. */
static bool
ancestor_is_in_use(Oid relid)
{
	bool		in_use = false;
	ListCell   *lc;

	foreach(lc, get_partition_ancestors(relid))
	{
		Relation	parent = RelationIdGetRelation(lfirst_oid(lc));

		in_use |= parent->rd_refcnt > 1;
		RelationClose(parent);
	}
	return in_use;
}

static uint8
truncate_flags(const TruncateStmt *stmt)
{
	return (stmt->restart_seqs ? WS_TRUNCATE_RESTART : 0) |
		(stmt->behavior == DROP_CASCADE ? WS_TRUNCATE_CASCADE : 0);
}

/* TRUNCATE names a partition of a replicated table itself. */
static void
put_partition(TruncateScope *scope, Oid relid)
{
	Relation	rel = table_open(relid, NoLock);
	RelPlan    *plan = keys_plan(rel);

	if (plan->kind == REL_REPLICATED && rel->rd_rel->relispartition && !ddlrows_note_script(relid))
	{
		if (ancestor_is_in_use(relid))
			ddlrows_copy_at_commit(plan->table_id);
		truncate_send_relation(rel, scope->stmt->restart_seqs, scope->done_at);
		if ((truncate_flags(scope->stmt) & WS_TRUNCATE_CASCADE) != 0)
			ddl_put_truncate(NIL, WS_TRUNCATE_CASCADE, scope->done_at); /* the command cannot say so */
	}
	table_close(rel, NoLock);
}

/* After an error instead: truncate_subabort() or truncate_forget(), when the (sub)transaction ends. */
void
truncate_end(TruncateScope *scope)
{
	ListCell   *lc;

	truncate_note_done();
	if (scope->numbers != NIL)
		ddl_put_truncate(scope->numbers, truncate_flags(scope->stmt), scope->done_at);
	foreach(lc, scope->numbers)
		tally_truncation_sent(tables_oid_of((uint32) lfirst_int(lc)));
	if (scope->stmt->restart_seqs)
		foreach(lc, scope->numbers)
			FEATURES_CALL(table_event, TABLE_RESTARTED, tables_oid_of((uint32) lfirst_int(lc)));
	foreach(lc, scope->stmt->relations)
	{
		Oid			relid = RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true);

		if (OidIsValid(relid) && get_rel_relispartition(relid))
			put_partition(scope, relid);
	}
	xact.truncation = scope->outer;
}

/* A statement continues whose trigger has caught the error. */
void
truncate_subabort(int nest_level)
{
	while (xact.truncation && xact.truncation->nest_level >= nest_level)
		xact.truncation = xact.truncation->outer;
}
