/*-------------------------------------------------------------------------
 *
 * script_statements.c
 *		The statements of an extension's script, at the origin.
 *
 * CREATE EXTENSION is replicated as one statement, and each member runs the script itself. The
 * script's statements therefore get no records, and nothing can be sent between them. But making a
 * table replicated, or ordinary again, needs exactly that. So we note on which "side" each affected
 * table is before such a statement, and refuse the statement if that has changed. The steps "check"
 * and "done" run as for any other statement.
 *
 * Triggers do not fire on the other members, which get the rows that those have written here. But a
 * schema statement that a trigger issues within the script has no record either. If there is one,
 * triggers have to fire on the other members too.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "tcop/utility.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "ddl/type_oids.h"
#include "rows/tables.h"
#include "xact_state/state.h"

/* A table's side is its number if it is replicated, or one of these. */
#define SIDE_ORDINARY	0
#define SIDE_DUE		(-1)	/* ordinary, where new tables are replicated */
#define SIDE_UNLOGGED	(-2)	/* and replicated */

static int
side_of(Oid relid)
{
	const uint32 table_id = tables_id_of_oid(relid);
	const bool	is_table = ddl_is_table(relid);
	const bool	is_logged = is_table && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT;

	if (table_id != 0)
		return is_table && !is_logged ? SIDE_UNLOGGED : (int) table_id;
	return is_logged && !get_rel_relispartition(relid) && newtables_is_in_replicated_place(relid) ? SIDE_DUE : SIDE_ORDINARY;
}

/* Those that the statement can take to another side. */
static List *
movable_tables(const DdlPlan *plan)
{
	const StatementSummary summary = ddl_summarize(plan->stmt);
	Oid			partition = summary.partition != NULL ? RangeVarGetRelid(summary.partition, NoLock, true) : InvalidOid;

	if (summary.altered == NULL && !IsA(plan->stmt, AlterObjectSchemaStmt))
		return NIL;
	return list_concat(list_concat_copy(plan->relids, plan->named), OidIsValid(partition) ? list_make1_oid(partition) : NIL);
}

static void
check_side(Oid relid, int before)
{
	const int	after = side_of(relid);
	const bool	was_ordinary = before == SIDE_ORDINARY || before == SIDE_DUE;

	if (after == before || (was_ordinary && after == SIDE_ORDINARY))
		return;

	/* Only a table that this transaction has created may become replicated. It is sent whole. */
	if (!was_ordinary || !list_member_oid(xact.new_tables, relid))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the script of an extension cannot change whether table \"%s\" is replicated", get_rel_name(relid)),
				 errdetail("Each member runs the script, and would be left with rows of its own."),
				 was_ordinary ? errhint("Make that change, or call quorum.add_table, before the script runs.") :
				 errhint("Call quorum.remove_table before the script runs.")));
	(void) ddlrows_note_script(relid);	/* a new partition brings rows along */
}

void
script_run_statement(DdlPlan *plan, struct Utility *u)
{
	DdlPlan    *script = ddl_running;
	List	   *tables;
	List	   *sides = NIL;

	Assert(creating_extension);
	plan->tag = GetCommandTagName(CreateCommandTag(plan->stmt));
	ddl_search(plan);

	/* A trigger issues this statement, and it concerns more than temporary objects. */
	if ((script->event_triggers > 0 || DatumGetInt32(OidFunctionCall0(F_PG_TRIGGER_DEPTH)) > 0) &&
		(plan->temporary == 0 || plan->permanent > 0) && SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA)
		script->needs_triggers = true;
	if (plan->relids != NIL)
		DDL_STEP(plan, check);
	tables = movable_tables(plan);
	foreach_oid(table, tables)
		sides = lappend_int(sides, side_of(table));

	type_oids_execute(u);
	CommandCounterIncrement();

	foreach_oid(table, tables)
		check_side(table, list_nth_int(sides, foreach_current_index(table)));
	ddlguard_forget_dropped_tables();
	ddl_note_catalog(plan->stmt);
}
