/*-------------------------------------------------------------------------
 *
 * copied_tables.c
 *		See copied_tables.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/extension.h"
#include "utils/memutils.h"

#include "lib/backend_util.h"
#include "rows/copied_tables.h"
#include "rows/tables.h"
#include "xact_state/state.h"

List	  **ddlrows_scripted = NULL;
List	   *ddlrows_half_altered = NIL;
List	  **ddlrows_written_midway = NULL;

/* For each of xact.copied_at_commit, the command at which it was added; in TopTransactionContext. */
static List *copied_since = NIL;

/* Its rows or columns are changed. True: by a script that the other members run, too. */
bool
ddlrows_note_script(Oid relid)
{
	if (!creating_extension || ddlrows_scripted == NULL)
		return false;
	remember_oid(TopTransactionContext, ddlrows_scripted, relid);
	return true;
}

void
ddlrows_copy_at_commit(uint32 table_id)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);

	if (!list_member_int(xact.copied_at_commit, (int) table_id))
	{
		copied_since = lappend_int(xact.copied_at_commit != NIL ? copied_since : NIL, (int) GetCurrentCommandId(false));
		xact.copied_at_commit = lappend_int(xact.copied_at_commit, (int) table_id);
	}
	MemoryContextSwitchTo(old);
}

bool
ddlrows_will_be_copied(uint32 table_id, CommandId command, bool dangling)
{
	if (table_id >= TABLES_FIRST_OWN_ID)
		return false;
	if (creating_extension && ddlrows_note_script(tables_oid_of(table_id)))
		return true;
	if (list_member_int(ddlrows_half_altered, (int) table_id))
	{
		remember_oid(TopTransactionContext, ddlrows_written_midway, tables_oid_of(table_id));
		return true;
	}
	if (dangling)
	{
		ddlrows_copy_at_commit(table_id);
		return true;
	}
	/* An enclosing statement is captured last, and the records of its functions may refer to its rows. */
	foreach_int(copied_id, xact.copied_at_commit)
	{
		if (copied_id == (int) table_id)
			return command >= (CommandId) list_nth_int(copied_since,
													   foreach_current_index(copied_id));
	}
	return false;
}
