/*-------------------------------------------------------------------------
 *
 * alter_parent.c
 *		The subcommands of ALTER TABLE that change a parent: INHERIT, ATTACH and DETACH PARTITION.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/partition.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "tcop/utility.h"
#include "utils/partcache.h"
#include "utils/ruleutils.h"

#include "ddl/statements/alter_table.h"
#include "ddl/tables/table_commands.h"
#include "ddl/tables/unlogged_rows.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/delivery.h"
#include "rows/internal_entry.h"
#include "rows/schema_log.h"
#include "rows/store/apply.h"

/*
 * Ends the replication of a table that becomes a partition. A DDL lock names a table by its number,
 * which the table is about to lose, so the lock has to come first. For a role that does not own the
 * table we do nothing, and PostgreSQL refuses the statement.
 */
void
stop_replicating(DdlPlan *plan, Oid relid)
{
	if (!OidIsValid(relid) || !compat_owns_relation(relid, GetUserId()) || tables_id_of_oid(relid) == 0)
		return;
	ddl_lock_statement(plan);
	table_command_remove(relid);
}

/* The child of a replicated table becomes one. */
void
inherit_search(const Alter *alter, AlterTableCmd *command)
{
	Oid			parent = ddl_relid(castNode(RangeVar, command->def));

	if (OidIsValid(parent) && member_may(NEED_MEMBERSHIP) && (tables_id_of_oid(parent) != 0 || newtables_will_be_replicated(parent)) &&
		ddl_may_join(alter->relid))
		alter->plan->joins = alter->relid;
}

void
inherit_check(const Alter *alter, AlterTableCmd *command)
{
	ddl_check_may_inherit(castNode(RangeVar, command->def));
}

void
inherit_sent(const Alter *alter, AlterTableCmd *command)
{
	if (alter->plan->replicated && OidIsValid(alter->relid))
		newtables_note(alter->relid);
}

RangeVar *
partition_of(const AlterTableCmd *command)
{
	return castNode(PartitionCmd, command->def)->name;
}

/* A new table that gets a replicated partition has to become replicated now. */
void
attach_search(const Alter *alter, AlterTableCmd *command)
{
	Oid			root = alter->relid;
	Oid			partition = ddl_relid(partition_of(command));

	if (!member_may(NEED_MEMBERSHIP) || alter->plan->permanent == 0 || get_rel_relkind(root) != RELKIND_PARTITIONED_TABLE ||
		!OidIsValid(partition) || get_rel_relispartition(partition) || tables_id_of_oid(root) != 0 || tables_id_of_oid(partition) == 0)
		return;
	while (get_rel_relispartition(root))
		root = get_partition_parent(root, true);
	if (!newtables_will_be_replicated(root))
		ddl_refuse(psprintf("replicated table \"%s\" cannot be a partition of \"%s\", which is not replicated",
							partition_of(command)->relname, alter->stmt->relation->relname),
				   "Add the partitioned table with quorum.add_table first.");
	alter->plan->joins = root;
}

void
attach_check(const Alter *alter, AlterTableCmd *command)
{
	const Oid	partition = ddl_relid(partition_of(command));

	ddl_check_may_inherit(partition_of(command));
	if (alter->plan->replicated && OidIsValid(partition) && get_rel_persistence(partition) == RELPERSISTENCE_UNLOGGED)
		ddl_refuse_unlogged_partition(partition_of(command)->relname);
}

/*
 * ATTACH and DETACH move rows from one table's number to another's. If members are marked as
 * differing in the first table (compare/verify_mark.c), the differing rows may be among those,
 * so mark the second table too. Otherwise such a member could become the source of a repair.
 *
 * The marks are an entry of their own. If the statement is rolled back, the next comparison clears
 * them.
 */
static void
carry_marks(Oid from, Oid to)
{
	char	   *marks = internal_sql_value("SELECT format('%L, %L, %L, %L', array_agg($2::int), array_agg(node_id), array_agg(node_name), "
										   "array_agg('{true}'::text)) FROM quorum.difference WHERE table_id = $1 AND $2 <> 0 HAVING count(*) > 0",
										   SQL_INT8(tables_id_of_oid(from)), SQL_INT8(tables_id_of_oid(to)));

	if (marks != NULL)
		(void) logentry_submit(log_command(LOG_MARK, UINT64_FORMAT ", '{}', '{}', %s", node_applied_index(), marks));
}

/*
 * The partition must have the same rows on all members before it is attached. Afterwards it is
 * replicated under its root's number, and has none of its own.
 */
void
attach_prepare(const Alter *alter, AlterTableCmd *command)
{
	Oid			partition = ddl_relid(partition_of(command));

	/*
	 * If the table is not replicated yet, add it for a moment, which sends its rows. They replace
	 * the other members' rows if those are known to be equal; otherwise the others must have none.
	 */
	if (ddl_may_join(partition) && table_command_rows_are_equal(partition))
		table_command_add(partition, ROWS_REPLACED);
	else if (ddl_may_join(partition) || newtables_will_be_replicated(partition))
		table_command_add(partition, ROWS_HERE);
	else
	{
		if (OidIsValid(partition) && compat_owns_relation(partition, GetUserId()))
			carry_marks(partition, alter->relid);
		stop_replicating(alter->plan, partition);
		return;
	}
	/*
	 * Remove it again. No other member knows it as a replicated table, so this needs no DDL lock.
	 */
	if (compat_owns_relation(partition, GetUserId()) && tables_id_of_oid(partition) != 0)
		table_command_remove(partition);
}

/* The partition gets or loses its part of each foreign key from or to the table. */
void
partition_reach(const Alter *alter, AlterTableCmd *command)
{
	ddl_reach_foreign_keys(alter->plan, alter->relid, 0);
	ddl_reach_table(alter->plan, ddl_owned_relid(partition_of(command)));
}

/* A new table gets the partition before it is replicated. Other members may have rows in it. */
void
attach_sent(const Alter *alter, AlterTableCmd *command)
{
	if (newtables_will_be_replicated(alter->relid) && !newtables_will_be_replicated(ddl_relid(partition_of(command))))
		delivery_note(FACT_ORDINARY_SCAN);
}

void
attach_jobs(const Alter *alter, AlterTableCmd *command)
{
	alter->needs->tables = list_concat(alter->needs->tables, ddl_with_children(partition_of(command)));
}

void
attach_adapt(const Alter *alter, AlterTableCmd *command)
{
	unlogged_discard_on_reader(ddl_relid(partition_of(command)));
}

/* Has this transaction built a part of a partitioned index in its place, or made it part of a new one? */
static bool
has_met_invalid_index(Oid index)
{
	foreach_oid(related, internal_sql_oids("SELECT inhrelid FROM quorum._invalid_index "
										   "JOIN pg_inherits ON inhrelid = ANY (valid_twins) "
										   "WHERE indexrelid = $1 UNION ALL SELECT inhparent "
										   "FROM pg_inherits WHERE inhrelid = $1", SQL_OID(index)))
	{
		if (ddl_is_new_relation(related))
			return true;
	}
	return false;
}

/*
 * Refuses ATTACH PARTITION if it has met an index that is invalid on this member. PostgreSQL treats
 * that otherwise than the valid index that other members may have, and the members would end up
 * with different indexes.
 */
void
attach_done(const Alter *alter, AlterTableCmd *command)
{
	/* Only the origin and a trial can object. Once the entry is decided, it is too late. */
	if (!OidIsValid(alter->relid) || tables_id_of_oid(alter->relid) == 0 ||
		(replication_is_applying() && (apply_is_decided || !apply_in_statement)))
		return;
	CommandCounterIncrement();
	foreach_oid(index, internal_sql_oids("SELECT indexrelid FROM quorum._invalid_index WHERE "
										 "indrelid = ANY (ARRAY(SELECT relid::oid FROM "
										 "pg_partition_tree($1)))",
										 SQL_OID(ddl_relid(partition_of(command)))))
	{
		if (!ddl_is_new_relation(index) && has_met_invalid_index(index))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot attach partition \"%s\" while its index \"%s\" is invalid", partition_of(command)->relname, get_rel_name(index)),
					 errdetail("The members might not end up with the same indexes."),
					 errhint("Rebuild or drop the index first.")));
	}
}

/*
 * DETACH PARTITION CONCURRENTLY leaves the partition's bound behind as a CHECK constraint, unless
 * the table has an equivalent one. We run the plain form, which does not, so a statement that adds
 * the constraint precedes it. All rows lie within the bound, so no member scans them.
 */
void
detach_before(const Alter *alter, AlterTableCmd *command)
{
	const Oid	partition = ddl_owned_relid(partition_of(command));
	PlannedStmt *pstmt = makeNode(PlannedStmt);
	Relation	rel;
	List	   *bound;
	bool		is_implied;
	int			nest_level;
	char	   *sql;

	if (!alter->plan->was_concurrent || !OidIsValid(partition) || !OidIsValid(ddl_owned_relid(alter->stmt->relation)))
		return;

	/* Lock in the order of the statement itself, which will also complain if it is no partition. */
	LockRelationOid(alter->relid, AccessExclusiveLock);
	if (!get_rel_relispartition(partition) || get_partition_parent(partition, true) != alter->relid)
		return;
	rel = table_open(partition, AccessExclusiveLock);
	bound = (List *) eval_const_expressions(NULL, (Node *) RelationGetPartitionQual(rel));
	is_implied = PartConstraintImpliedByRelConstraint(rel, bound);
	nest_level = ddl_text_print_exactly();
	sql = psprintf("ALTER TABLE %s ADD CHECK (%s)", qualified_rel_name(partition),
				   deparse_expression((Node *) make_ands_explicit(bound), deparse_context_for("partition", partition), false, false));
	AtEOXact_GUC(true, nest_level);
	table_close(rel, NoLock);

	/* The bound of a hash partition contains the OID of its parent. PostgreSQL leaves that out too. */
	if (is_implied || strstr(sql, "satisfies_hash_partition") != NULL)
		return;

	/* As a subcommand it fires no event trigger, and gets no record by itself. */
	pstmt->commandType = CMD_UTILITY;
	pstmt->utilityStmt = linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt;
	castNode(Constraint, linitial_node(AlterTableCmd, castNode(AlterTableStmt, pstmt->utilityStmt)->cmds)->def)->skip_validation = true;
	ProcessUtility(pstmt, sql, false, PROCESS_UTILITY_SUBCOMMAND, NULL, NULL, None_Receiver, NULL);

	/* The other members must lock the parent first too, or they would deadlock with its readers. */
	if (alter->plan->replicated)
		ddl_put_own_statement(psprintf("LOCK TABLE ONLY %s", qualified_rel_name(alter->relid)));
	ddl_put_statement(sql, !alter->plan->replicated, NIL);
	ddl_note_touched(RelationRelationId, partition);
}

/*
 * In a replicated schema, the detached partition stays replicated, as a table of its own. Elsewhere
 * it becomes local, and then no replicated table may refer to it.
 */
void
detach_sent(const Alter *alter, AlterTableCmd *command)
{
	Oid			table = ddl_relid(partition_of(command));

	if (!alter->plan->replicated || !OidIsValid(table) || get_rel_relkind(table) == RELKIND_FOREIGN_TABLE)
		return;
	if (schema_is_replicated(get_rel_namespace(table)))
	{
		table_command_add(table, ROWS_EVERYWHERE);
		carry_marks(alter->relid, table);
	}
	else
		table_command_check_unreferenced(table);
}

void
detach_adapt(const Alter *alter, AlterTableCmd *command)
{
	if (tables_id_of_oid(alter->relid) != 0)
		schema_log_note_release(ddl_relid(partition_of(command)));
}
