/*-------------------------------------------------------------------------
 *
 * ddl_rows.c
 *		Rows that a schema statement has computed: the other members get them
 *		from here.
 *
 * A new column's default or the USING of a new type may be volatile, or depend
 * on the session. Then the record that empties the table goes before the
 * statement, and its rows follow it. What depends on the moment alone (now())
 * comes out the same, and a stable default is sent as its value (column_values.c).
 *
 * The script of an extension runs on every member, and so changes rows there
 * by itself. Its changes are not captured; the tables are emptied and sent
 * after it.
 *
 * A regclass whose object was dropped is another number on each member, so no
 * record can name a row by it. A table in which such a row is changed is sent
 * at the commit.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "rows/capture.h"
#include "ddl/ddl.h"
#include "rows/delivery.h"
#include "feature.h"
#include "rows/tables.h"
#include "ddl/ddl_internal.h"
#include "ddl/tables/designation.h"
#include "ddl/tables/table_commands.h"
#include "ddl/tables/unlogged_rows.h"
#include "lib/internal_sql.h"
#include "pg/decoding.h"
#include "rows/internal_entry.h"
#include "rows/log_command.h"
#include "rows/uncaptured.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_check_rows);
PG_FUNCTION_INFO_V1(quorum_hide_rows);
PG_FUNCTION_INFO_V1(quorum_show_rows);

bool		ddlrows_are_replaced = false;

/* ---------- what slots do not see ---------- */

/*
 * PostgreSQL does not decode a rewrite, so neither are the records between these two
 * calls: a subscriber would lose its own rows. Feeds get them by the event, as at the origin.
 */
void
ddlrows_hide(void)
{
	ddl_put_own_statement(log_command(LOG_HIDE_ROWS, "%s", ""));
}

void
ddlrows_show(Oid relid, bool emptied)
{
	ddl_put_own_statement(log_command(LOG_SHOW_ROWS, "%u, %s", tables_id_of_oid(relid),
									  emptied ? "true" : "false"));
}

Datum
quorum_hide_rows(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_hide_rows");
	decoding_hide(true);
	ddlrows_are_replaced = true;
	PG_RETURN_VOID();
}

/* _show_rows(table_id, emptied) */
Datum
quorum_show_rows(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_show_rows");
	if (decoding_is_hidden())
		FEATURES_CALL(table_event, PG_GETARG_BOOL(1) ? TABLE_EMPTIED_ELSEWHERE : TABLE_ROWS_SENT, tables_oid_of(PG_GETARG_UINT32(0)));
	decoding_hide(false);
	ddlrows_are_replaced = false;
	PG_RETURN_VOID();
}

/* ---------- whole tables ---------- */

/* The replicated ones among these relations, and the roots of partitions. */
static List *
replicated_roots(List *relids)
{
	List	   *roots = NIL;

	foreach_oid(relid, relids)
	{
		if (tables_id_of_oid(relid) != 0)
			roots = list_append_unique_oid(roots, tables_oid_of(tables_id_of_oid(relid)));
	}
	return roots;
}

static void
empty_elsewhere(List *roots, bool hide)
{
	foreach_oid(root, roots)
	{
		if (hide)
			ddlrows_hide();
		ddl_put_truncate(list_make1_int(tables_id_of_oid(root)), 0, GetCurrentCommandId(false));
		if (hide)
			ddlrows_show(root, true);
	}
	/* a large table is added again, with staged rows */
	foreach_oid(root, roots)
	{
		FEATURES_CALL(table_event, TABLE_EMPTIED_ELSEWHERE, root);
		if (staged_rows_needed(root))
			table_command_remove(root);
	}
}

static void
fill_elsewhere(List *roots, bool hide)
{
	foreach_oid(root, roots)
	{
		Relation	rel = relation_open(root, AccessShareLock);

		if (hide)
			ddlrows_hide();
		if (tables_id_of(rel) != 0)
		{
			capture_existing_rows(rel);
			FEATURES_CALL(table_event, TABLE_ROWS_SENT, root);
		}
		relation_close(rel, NoLock);
		if (tables_id_of_oid(root) == 0)
			table_command_add(root, ROWS_HERE_ONLY);
		if (hide)
			ddlrows_show(root, false);
	}
}

static void
replace_elsewhere(List *roots, bool hide)
{
	foreach_oid(root, roots)
	{
		LockRelationOid(root, ExclusiveLock);
		(void) find_all_inheritors(root, ExclusiveLock, NULL);
		keys_add_table_id(tables_id_of_oid(root), root);
	}
	empty_elsewhere(roots, hide);
	fill_elsewhere(roots, hide);
}

void
ddlrows_before_commit(void)
{
	List	   *relids = NIL;

	designation_check_writes();
	unlogged_check_writes();
	if (writeset_contents.statements)
		unlogged_before_commit();
	if (xact.copied_at_commit == NIL)
		return;
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach_int(table_id, xact.copied_at_commit)
	{
		if (OidIsValid(tables_oid_of((uint32) table_id)))
			relids = lappend_oid(relids, tables_oid_of((uint32) table_id));
	}
	replace_elsewhere(relids, false);	/* their changes have no other records */
	PopActiveSnapshot();
}

/* ---------- around the record of a statement ---------- */

/* After the statement, before its record. */
void
ddlrows_empty(DdlPlan *plan)
{
	if (plan->ops->runs_script)
		plan->scripted = list_concat(plan->scripted, uncaptured_settle_all());
	plan->scripted = replicated_roots(plan->scripted);
	foreach_oid(root, list_copy(plan->scripted))
	{
		if (tables_is_asynchronous_oid(root))
			plan->scripted = list_delete_oid(plan->scripted, root);
	}
	plan->replicated |= plan->scripted != NIL;
	Assert(plan->computed == NIL);
	if (plan->ops->computed != NULL)
		plan->computed = replicated_roots(plan->ops->computed(plan));
	empty_elsewhere(plan->computed, true);
}

/* After its record. */
void
ddlrows_fill(DdlPlan *plan)
{
	fill_elsewhere(plan->computed, true);
	replace_elsewhere(plan->scripted, true);
	if (plan->scripted != NIL)
		delivery_note(FACT_ROW_WORK);
}

/* ---------- rows that each member has computed ---------- */

/* Also gives feeds the whole table, as if its rows had been sent. */
static char *
digest_of_rewritten(Oid relid)
{
	FEATURES_CALL(table_event, TABLE_EMPTIED_ELSEWHERE, relid);
	FEATURES_CALL(table_event, TABLE_ROWS_SENT, relid);
	return internal_sql_call_text("quorum.table_digest", relid);
}

/* After the record of a statement by which the other members rewrite their own rows. */
void
ddlrows_compare(Oid relid)
{
	ddl_put_own_statement(log_command(LOG_CHECK_ROWS, "%u, '%s'", tables_id_of_oid(relid),
									  digest_of_rewritten(relid)));
}

/* _check_rows(table_id, digest). After the decision, the error has this member repaired. */
Datum
quorum_check_rows(PG_FUNCTION_ARGS)
{
	const Oid	relid = tables_oid_of(PG_GETARG_UINT32(0));

	logentry_require_applying("_check_rows");
	if (strcmp(digest_of_rewritten(relid), text_to_cstring(PG_GETARG_TEXT_PP(1))) != 0)
		ereport(ERROR,
				(errcode(apply_is_decided ? ERRCODE_DATA_CORRUPTED : ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("rewritten table \"%s\" differs from the origin's", get_rel_name(relid)),
				 errhint("If quorum.verify() finds a difference already, wait for its repair. "
						 "With quorum.require_same_result = off, the origin's rows are sent.")));
	PG_RETURN_VOID();
}

/* ---------- rows that the other members read for themselves ---------- */

/* Of a table and its children, as far as this transaction has locked them against schema changes. */
static uint64
locked_blocks(Oid relid)
{
	uint64		blocks = 0;

	foreach_oid(child, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	rel = RelationIdGetRelation(child);

		if (rel == NULL)
			continue;
		if (rel->rd_rel->relkind == RELKIND_RELATION && CheckRelationLockedByMe(rel, ShareUpdateExclusiveLock, true))
			blocks += RelationGetNumberOfBlocks(rel);
		RelationClose(rel);
	}
	return blocks;
}

/* The statement may scan a table that is not replicated, whose rows on other members differ. */
void
ddlrows_note_ordinary_scan(const DdlPlan *plan)
{
	foreach_oid(relid, list_concat_copy(plan->relids, plan->named))
	{
		char		relkind = get_rel_relkind(relid);

		if (relkind != RELKIND_RELATION && relkind != RELKIND_PARTITIONED_TABLE && relkind != RELKIND_FOREIGN_TABLE)
			continue;

		/*
		 * partitions are replicated with their table; inheritance children
		 * need not be
		 */
		foreach_oid(child, relkind == RELKIND_PARTITIONED_TABLE ? list_make1_oid(relid) :
					find_all_inheritors(relid, NoLock, NULL))
		{
			if (get_rel_relkind(child) != RELKIND_FOREIGN_TABLE && tables_id_of_oid(child) == 0 &&
				!newtables_will_be_replicated(child))
				delivery_note(FACT_ORDINARY_SCAN);
		}
	}
}

/* After a statement that may scan, rewrite or index its table, which is slow on a large table. */
void
ddlrows_note_scan(const DdlPlan *plan)
{
	uint64		blocks = plan->relids == NIL || plan->light ? 0 : locked_blocks(linitial_oid(plan->relids));

	if (blocks > 0 && (int64) (blocks * (BLCKSZ / 1024)) >= quorum_apply_ahead_size_kb)
		delivery_note(FACT_ROW_WORK);
}
