/*-------------------------------------------------------------------------
 *
 * trigger_switches.c
 *		Triggers that a transaction disables and enables again.
 *
 * Programs that load rows do that, such as Rails for its fixtures. The other members fire no
 * trigger for the rows of the log. So if all triggers end as they began, and the transaction has
 * no other schema statement, they need only its rows. The statements are then taken out of the
 * write set at COMMIT, which saves the trial and the comparison of results. Their keys remain.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_trigger.h"

#include "ddl/ddl.h"
#include "ddl/statements/statements.h"
#include "rows/cover.h"
#include "rows/record_scan.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "settings.h"

/* After the record of an ALTER TABLE that only enables or disables triggers. */
void
trigger_switches_note(const DdlPlan *plan)
{
	MemoryContext old;
	List	   *tables;

	if (!plan->replicated)
		return;
	tables = ddl_altered_tables(ddl_relid(castNode(AlterTableStmt, plan->stmt)->relation));
	old = MemoryContextSwitchTo(writeset_context());
	writeset_contents.switched_tables =
		list_concat_unique_oid(writeset_contents.switched_tables, tables);
	MemoryContextSwitchTo(old);
	writeset_contents.nswitches++;
}

/* Only the one writer has no DDL locks for the other members to take over. */
bool
trigger_switches_may_cancel(void)
{
	return writeset_contents.nswitches > 0 &&
		writeset_contents.nswitches == writeset_contents.nstatements &&
		cover_applies() && cover_is_complete();
}

/* Both lists are in the order of the names. The table's lock keeps other transactions from them. */
static bool
triggers_are_as_before(Oid relid)
{
	List	   *now = ddl_catalog_rows(TriggerRelationId, TriggerRelidNameIndexId,
									   Anum_pg_trigger_tgrelid, 1, &relid);
	List	   *before = ddl_former_catalog_rows(TriggerRelationId, TriggerRelidNameIndexId,
												 Anum_pg_trigger_tgrelid, 1, &relid);
	ListCell   *a;
	ListCell   *b;

	forboth(a, now, b, before)
	{
		if (((Form_pg_trigger) lfirst(a))->tgenabled != ((Form_pg_trigger) lfirst(b))->tgenabled)
			return false;
	}
	return list_length(now) == list_length(before);
}

void
trigger_switches_before_commit(void)
{
	StringInfoData rows;
	uint32		nrows = 0;
	RecordScan *scan;
	const WsRecord *record;
	NodePart	bytes;

	/* The records are copied in memory. Beside more of them, a trial costs little. */
	if (!trigger_switches_may_cancel() || xact.prepare.gid != NULL ||
		writeset_taken_bytes() != 0 ||
		writeset_record_bytes() > (uint64) quorum_max_entry_size_kb * 1024)
		return;

	/* A schema change has a place among the merges of asynchronous tables. */
	if (tables_asynchronous_ids() != NIL)
		return;
	foreach_oid(table, writeset_contents.switched_tables)
	{
		if (!triggers_are_as_before(table))
			return;
	}
	initStringInfo(&rows);
	scan = writeset_scan_records();
	while ((record = record_scan_next(scan, &bytes)) != NULL)
	{
		if (record->type == 'X')
			continue;
		appendBinaryStringInfo(&rows, bytes.data, (int) bytes.len);
		nrows++;
	}
	record_scan_end(scan);
	writeset_replace_records(&rows, nrows, 0, 0);
	writeset_contents.statements = false;
	xact.touched = NIL;
}
