/*-------------------------------------------------------------------------
 *
 * trigger_switches.c
 *		Runs of ALTER TABLE ... ENABLE or DISABLE TRIGGER.
 *
 * Test frameworks switch the triggers of all their tables in one query string.
 * That takes no time, so the first statement's entry acquires the DDL locks of
 * the whole run, which saves a round trip for each table.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc.h"

#include "ddl/statements/statements.h"
#include "lib/backend_util.h"

#define MAX_FOLLOWING	500

static bool
only_switches_triggers(const Node *stmt)
{
	ListCell   *lc;

	if (stmt == NULL || !IsA(stmt, AlterTableStmt))
		return false;
	foreach(lc, ((const AlterTableStmt *) stmt)->cmds)
	{
		switch (lfirst_node(AlterTableCmd, lc)->subtype)
		{
			case AT_EnableTrig:
			case AT_EnableAlwaysTrig:
			case AT_EnableReplicaTrig:
			case AT_EnableTrigAll:
			case AT_EnableTrigUser:
			case AT_DisableTrig:
			case AT_DisableTrigAll:
			case AT_DisableTrigUser:
				break;
			default:
				return false;
		}
	}
	return true;
}

/* A semicolon within a name ends the run, since what comes before it does not parse. */
void
trigger_switches_reach(DdlPlan *plan, Oid relid)
{
	const char *end;
	int			nest_level;

	if (plan->pstmt->stmt_len <= 0 || !only_switches_triggers(plan->stmt) || !ddl_lock_is_missing(relid))
		return;
	end = plan->query + strnlen(plan->query, Max(plan->pstmt->stmt_location, 0) + plan->pstmt->stmt_len);
	nest_level = NewGUCNestLevel();
	set_nested_option("client_min_messages", "error");	/* the client has had the parser's notices */
	for (int i = 0; i < MAX_FOLLOWING && *end == ';'; i++)
	{
		size_t		len = strcspn(end + 1, ";");
		Node	   *next = ddl_parse_one(pnstrdup(end + 1, len));

		relid = only_switches_triggers(next) ? ddl_owned_relid(castNode(AlterTableStmt, next)->relation) : InvalidOid;
		if (!OidIsValid(relid))
			break;
		if (!get_rel_relispartition(relid)) /* that would keep this server's writers out, too */
			ddl_reach_table(plan, relid);
		end += 1 + len;
	}
	AtEOXact_GUC(true, nest_level);
}
