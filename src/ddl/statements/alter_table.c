/*-------------------------------------------------------------------------
 *
 * alter_table.c
 *		ALTER TABLE, and the same statement for indexes, views and composite types.
 *
 * The table at the end has a row for each subcommand, with the steps of DdlOps
 * (ddl_ops.h). A step of the statement does what all subcommands share, and
 * then runs that step of each.
 *
 * A step's name is that of its subcommand and its column, as in add_column_adapt(). In short:
 *
 * - At the origin, `search` finds the replicated tables, `check` refuses what cannot be replicated,
 *   and `reach` finds other tables that PostgreSQL will lock. `analyze` and `computed` find out
 *   whether members could compute different rows, which are then sent. `sent` follows the record.
 * - On the other members, `adapt` changes the parse tree so that it does not repeat the origin's
 *   checks.
 * - On every member, `jobs` names the pending index jobs that must finish first, and `done` follows
 *   the statement.
 *
 * `analyze` runs only if the statement names a replicated table. `before` runs for any table, once
 * the DDL locks are held.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "commands/tablespace.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_type.h"
#include "utils/syscache.h"

#include "rows/keys.h"
#include "rows/store/apply.h"
#include "ddl/statements/alter_table.h"
#include "ddl/statements/statements.h"
#include "ddl/tables/table_commands.h"
#include "ddl/tables/unlogged_rows.h"
#include "feature.h"
#include "lib/internal_sql.h"
#include "node/version.h"
#include "rows/schema_log.h"

typedef void (*AlterStep) (const Alter *alter, AlterTableCmd *command);

typedef enum AlterKind
{
	ALTER_UNKNOWN = 0,
	ALTER_LIGHT,				/* runs beside writers, and accepts the same
								 * rows */
	ALTER_LOCKING
} AlterKind;

typedef struct Subcommand
{
	AlterKind	kind;
	AlterStep	search;
	AlterStep	check;
	AlterStep	prepare;
	AlterStep	reach;
	AlterStep	before;
	AlterStep	analyze;
	AlterStep	computed;
	AlterStep	sent;
	AlterStep	done;
	AlterStep	jobs;
	AlterStep	adapt;
} Subcommand;

static const Subcommand *subcommand_of(const AlterTableCmd *command);

/*
 * Runs one step of each subcommand. A step may add subcommands to the statement, and remove them,
 * so we walk a copy of the list.
 */
static void
run_steps(Alter alter, size_t offset)
{
	foreach_node(AlterTableCmd, command, list_copy(alter.stmt->cmds))
	{
		AlterStep	step = *(const AlterStep *) ((const char *) subcommand_of(command) + offset);

		if (step == NULL)
			continue;
		alter.relid = ddl_relid(alter.stmt->relation);
		step(&alter, command);
	}
}

#define RUN_STEPS(step, plan, stmt, needs) \
	run_steps((Alter) {plan, castNode(AlterTableStmt, stmt), InvalidOid, needs}, offsetof(Subcommand, step))

/* ---------- ADD COLUMN, ADD CONSTRAINT ---------- */

static void
foreign_keys_search(const Alter *alter, AlterTableCmd *command)
{
	ddl_search_referenced(alter->plan, list_make1(command->def), alter->plan->relids != NIL);
}

static void
foreign_keys_check(const Alter *alter, AlterTableCmd *command)
{
	/* The foreign keys of a table that becomes replicated at the commit are checked then. */
	if (alter->plan->replicated || !newtables_will_be_replicated(alter->relid))
		ddl_check_referenced(list_make1(command->def), alter->plan->replicated);
}

static void
foreign_keys_reach(const Alter *alter, AlterTableCmd *command)
{
	ddl_reach_referenced(alter->plan, list_make1(command->def));
}

static void
rewrites_jobs(const Alter *alter, AlterTableCmd *command)
{
	alter->needs->rebuilt = alter->stmt->relation;
}

/*
 * Notes whether ADD COLUMN rewrites the table, and so rebuilds its indexes. A volatile default does
 * not count, because the other members have emptied the table by then (ddl_rows.c).
 */
static void
add_column_jobs(const Alter *alter, AlterTableCmd *command)
{
	const ColumnDef *column = castNode(ColumnDef, command->def);

	if (ddl_column_constraint(column, CONSTR_GENERATED) != NULL || get_typtype(LookupTypeNameOid(NULL, column->typeName, true)) == TYPTYPE_DOMAIN)
		rewrites_jobs(alter, command);
}

static void
columns_analyze(const Alter *alter, AlterTableCmd *command)
{
	column_values_before(alter->plan, ddl_altered_tables(alter->relid));
}

/*
 * Notes what has to be sent if the new column is filled without a rewrite. For a DEFAULT clause the
 * value may be enough, which then replaces the clause. The default of a domain needs all rows.
 *
 * Even an immutable function can give another value in another major. But the rows of an
 * asynchronous table cannot be sent, so there we trust such a function.
 */
static void
add_column_computed(const Alter *alter, AlterTableCmd *command)
{
	DdlPlan    *plan = alter->plan;
	const ColumnDef *column = castNode(ColumnDef, command->def);
	const Constraint *value = ddl_column_constraint(column, CONSTR_DEFAULT);
	const bool	can_send = !tables_is_asynchronous_oid(alter->relid);
	Oid			type;
	Node	   *of_type;

	if (ddl_first_adding(alter->stmt, column->colname) != command || !column_values_is_new(plan, alter->relid, column->colname))
		return;
	if (value != NULL)
	{
		const Node *uncast = IsA(value->raw_expr, TypeCast) ? castNode(TypeCast, value->raw_expr)->arg : value->raw_expr;

		if ((can_send && !IsA(uncast, A_Const)) || ddl_value_differs(alter->relid, value->raw_expr, column->typeName))
			plan->filled = lappend(plan->filled, column->colname);
		return;
	}

	/* The lookup does not find serial. The catalog does not show a default that SET DEFAULT has replaced. */
	type = LookupTypeNameOid(NULL, column->typeName, true);
	of_type = OidIsValid(type) ? get_typdefault(type) : NULL;
	if (!OidIsValid(type) || ddl_column_differs(alter->relid, column->colname) || ddl_expr_differs(of_type) ||
		(can_send && of_type != NULL && !IsA(strip_implicit_coercions(of_type), Const)))
		plan->computes_rows = true;
}

/*
 * While a catch-up runs the missed statements, replicated tables are empty, so validating a foreign
 * key from a local table to one of them would fail. Skipping that loses nothing: no member keeps a
 * local table's references to a replicated one valid in any case.
 */
static bool
refers_to_emptied_table(const Constraint *constraint)
{
	return constraint->contype == CONSTR_FOREIGN && schema_log_is_replaying() && tables_id_of_oid(ddl_relid(constraint->pktable)) != 0;
}

/*
 * Makes PostgreSQL accept a new constraint as valid without a scan. The origin has checked the
 * rows. A second check could fail, since the rows that they refer to may follow in the same entry.
 */
static void
adapt_constraint(Node *node)
{
	Constraint *constraint = (Constraint *) node;

	if (!IsA(node, Constraint))
		return;
	ddl_adapt_tablespace(&constraint->indexspace);
	if ((constraint->contype == CONSTR_FOREIGN || constraint->contype == CONSTR_CHECK) &&
		!constraint->skip_validation && (apply_rows_are_checked || refers_to_emptied_table(constraint)))
	{
		constraint->skip_validation = true;
		constraint->initially_valid = true;
	}
}

static bool
is_unscanned_check(const Constraint *constraint)
{
	return IsA(constraint, Constraint) && constraint->contype == CONSTR_CHECK && constraint->skip_validation && constraint->initially_valid;
}

/*
 * adapt_constraint() has skipped the scan for a new check. But the origin has not seen this
 * member's rows in those of the tables that are not replicated, so scan these now.
 */
static void
checks_done(const Alter *alter, AlterTableCmd *command)
{
	bool		has_check = false;

	foreach_ptr(const Constraint, constraint, IsA(command->def, ColumnDef) ?
				castNode(ColumnDef, command->def)->constraints : list_make1(command->def))
		has_check |= is_unscanned_check(constraint);
	if (!has_check || !OidIsValid(alter->relid))
		return;
	CommandCounterIncrement();
	foreach_oid(child, find_all_inheritors(alter->relid, NoLock, NULL))
	{
		if (own_rows_in(child))
			ddl_validate_new_checks(child);
	}
}

static void
add_column_adapt(const Alter *alter, AlterTableCmd *command)
{
	const ColumnDef *column = castNode(ColumnDef, command->def);
	Constraint *value = ddl_column_constraint(column, CONSTR_DEFAULT);
	Node	   *literal = ddl_first_adding(alter->stmt, column->colname) == command ? column_values_literal(column->colname) : NULL;

	/*
	 * If the origin has sent the value that filled the existing rows, use that. SET DEFAULT then
	 * restores the written expression for later rows.
	 */
	if (value != NULL && literal != NULL)
	{
		alter->stmt->cmds = lcons(ddl_set_default(column->colname, value->raw_expr), alter->stmt->cmds);
		value->raw_expr = literal;
	}
	else if (apply_rows_are_checked)
		ddl_split_off_default(alter->stmt, command);
	foreach_ptr(Node, constraint, column->constraints)
		adapt_constraint(constraint);
}

static void
add_constraint_adapt(const Alter *alter, AlterTableCmd *command)
{
	adapt_constraint(command->def);
}

/* ---------- ALTER COLUMN, DROP COLUMN ---------- */

/* DROP COLUMN takes the column's dependents along. A new type or expression drops its foreign keys and adds them again. */
static void
column_reach(const Alter *alter, AlterTableCmd *command)
{
	foreach_oid(relid, alter->stmt->relation->inh ?
				find_all_inheritors(alter->relid, NoLock, NULL) : list_make1_oid(alter->relid))
	{
		AttrNumber	attnum = get_attnum(relid, command->name);

		if (attnum > 0 && command->subtype == AT_DropColumn)
			ddl_reach_dropped(alter->plan, RelationRelationId, relid, attnum, command->behavior);
		else if (attnum > 0)
			ddl_reach_foreign_keys(alter->plan, relid, attnum);
	}
}

/*
 * A new type makes PostgreSQL validate the column's checks again. Does the table have a check whose
 * result can differ between members, or over time? It could then fail elsewhere.
 */
static bool
check_differs(Oid relid)
{
	bool		differs = false;

	foreach_oid(child, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	rel = try_relation_open(child, AccessShareLock);
		TupleConstr *constr = rel ? RelationGetDescr(rel)->constr : NULL;

		for (int i = 0; constr != NULL && i < constr->num_check; i++)
			differs |= constr->check[i].ccvalid && ddl_expr_differs(stringToNode(constr->check[i].ccbin));
		if (rel != NULL)
			relation_close(rel, AccessShareLock);
	}
	return differs;
}

/* Without USING, the new value is the column itself, cast to the new type. */
Node *
alter_column_new_value(const AlterTableCmd *command)
{
	Node	   *using = castNode(ColumnDef, command->def)->raw_default;
	ColumnRef  *itself = makeNode(ColumnRef);

	itself->fields = list_make1(makeString(command->name));
	return using != NULL ? using : (Node *) itself;
}

static void
column_type_analyze(const Alter *alter, AlterTableCmd *command)
{
	const ColumnDef *column = castNode(ColumnDef, command->def);
	Oid			relid = alter->relid;

	if (get_attnum(relid, command->name) <= 0)
		return;					/* the statement fails */

	columns_analyze(alter, command);
	if (ddl_value_differs(relid, alter_column_new_value(command), column->typeName))
		alter->plan->computes_rows = true;
}

/* The rewrite has run the table's checks, also those that the statement adds. */
static void
column_type_computed(const Alter *alter, AlterTableCmd *command)
{
	if (!tables_is_asynchronous_oid(alter->relid) && check_differs(alter->relid))
		alter->plan->computes_rows = true;
}

/* Like a new type, a new expression rebuilds indexes and validates checks. */
static void
set_expression_computed(const Alter *alter, AlterTableCmd *command)
{
	column_type_computed(alter, command);
	if (ddl_column_differs(alter->relid, command->name))
		alter->plan->computes_rows = true;
}

static void
column_type_jobs(const Alter *alter, AlterTableCmd *command)
{
	rewrites_jobs(alter, command);
	alter->needs->drops = true;
	/*
	 * The origin first builds the pending indexes, to find out whether they accept the new values.
	 */
	if (!replication_is_applying())
		alter->needs->tables = list_concat(alter->needs->tables, ddl_with_children(alter->stmt->relation));
}

static void
drop_column_done(const Alter *alter, AlterTableCmd *command)
{
	FEATURES_CALL(column_renamed, alter->stmt->relation, command->name, "");
}

/* ---------- VALIDATE CONSTRAINT, ALTER CONSTRAINT, DROP CONSTRAINT ---------- */

/*
 * VALIDATE CONSTRAINT normally runs beside writers. It must not if it can change which columns
 * identify a table's rows, since the writers' keys depend on that.
 */
static void
validate_search(const Alter *alter, AlterTableCmd *command)
{
	foreach_oid(changed, ddl_identities_changed_by(alter->relid, command->name))
	{
		alter->plan->light = false;
		ddl_search_if_replicated(alter->plan, changed);
	}
}

/* The search had no lock, so the indexes may have changed since. */
static void
validate_sent(const Alter *alter, AlterTableCmd *command)
{
	foreach_oid(changed, ddl_identities_changed_by(alter->relid, command->name))
		keys_add_table_as_locked(tables_id_of_oid(changed), changed);
}

/*
 * The origin has checked the rows, so mark the check as valid without a scan. The subcommand then
 * finds nothing to do.
 */
static void
validate_adapt(const Alter *alter, AlterTableCmd *command)
{
	if (!apply_rows_are_checked)
		return;
	foreach_oid(child, find_all_inheritors(RangeVarGetRelid(alter->stmt->relation,
															ShareUpdateExclusiveLock, false),
										   ShareUpdateExclusiveLock, NULL))
	{
		if (!ddl_mark_validated(get_relation_constraint_oid(child, command->name, true)))
			break;
	}
}

/* ENFORCED creates the triggers on both tables, and NOT ENFORCED drops them. */
static void
alter_constraint_reach(const Alter *alter, AlterTableCmd *command)
{
	const char *name = compat_enforced_constraint(command);

	if (name != NULL)
		ddl_reach_foreign_key(alter->plan, get_relation_constraint_oid(alter->relid, name, true));
}

static void
drop_constraint_reach(const Alter *alter, AlterTableCmd *command)
{
	ddl_reach_dropped(alter->plan, ConstraintRelationId, get_relation_constraint_oid(alter->relid, command->name, true), 0,
					  command->behavior);
}

/* ---------- triggers ---------- */

/*
 * Older members would leave our trigger disabled. Tables that are not replicated bring ours along
 * from a dump.
 */
static void
trigger_check(const Alter *alter, AlterTableCmd *command)
{
	if (alter->plan->replicated && ddl_has_own_name(command->name))
		cluster_version_require(PGQ_V1_4, "naming a trigger of pg_quorum in ALTER TABLE");
}

/*
 * ENABLE or DISABLE TRIGGER is meant for the user's triggers, also where it reaches ours. Ours must
 * stay enabled, or the table's changes would no longer be captured.
 */
static void
triggers_done(const Alter *alter, AlterTableCmd *command)
{
	if (alter->stmt->objtype == OBJECT_TABLE &&
		(command->name == NULL || ddl_has_own_name(command->name)))
		table_command_enable_triggers(alter->relid);
}

/* ---------- SET LOGGED, SET UNLOGGED, SET TABLESPACE ---------- */

/*
 * A table in a replicated place becomes replicated by SET LOGGED, which replaces its rows on the
 * other members. Have them check first that they lose none (unlogged_rows.c).
 */
static void
set_logged_before(const Alter *alter, AlterTableCmd *command)
{
	Oid			relid = ddl_owned_relid(alter->stmt->relation);

	if (OidIsValid(relid) && !get_rel_relispartition(relid) && newtables_is_in_replicated_place(relid))
		unlogged_send_check(relid);
}

static void
set_logged_sent(const Alter *alter, AlterTableCmd *command)
{
	if (OidIsValid(alter->relid))
		newtables_note(alter->relid);
	if (newtables_will_be_replicated(alter->relid) && !get_rel_relispartition(alter->relid))
		table_command_add(alter->relid, ROWS_REPLACED);
}

static void
set_unlogged_check(const Alter *alter, AlterTableCmd *command)
{
	if (alter->plan->replicated && get_rel_relispartition(alter->relid))
		ddl_refuse_unlogged_partition(alter->stmt->relation->relname);
}

static void
set_unlogged_prepare(const Alter *alter, AlterTableCmd *command)
{
	/* PostgreSQL accepts it for a partitioned table, and does nothing */
	if (get_rel_relkind(alter->relid) != RELKIND_RELATION)
		return;
	ereport(NOTICE,
			(errmsg("table \"%s\" is not replicated any more, since it becomes unlogged", alter->stmt->relation->relname)));
	stop_replicating(alter->plan, alter->relid);
}

static void
set_unlogged_sent(const Alter *alter, AlterTableCmd *command)
{
	if (list_member_oid(alter->plan->relids, alter->relid))
		unlogged_send_note(alter->relid);
}

/* Tablespaces are local. If this member lacks that one, the table stays where it is. */
static void
set_tablespace_adapt(const Alter *alter, AlterTableCmd *command)
{
	if (!OidIsValid(get_tablespace_oid(command->name, true)))
		alter->stmt->cmds = list_delete_ptr(alter->stmt->cmds, command);
}

/* ---------- the subcommands ---------- */

static const Subcommand subcommands[] = {
	/* columns */
	[AT_AddColumn] = {ALTER_LOCKING,
		.search = foreign_keys_search,.check = foreign_keys_check,.reach = foreign_keys_reach,
	.analyze = columns_analyze,.computed = add_column_computed,.done = checks_done,.jobs = add_column_jobs,.adapt = add_column_adapt},
	[AT_AlterColumnType] = {ALTER_LOCKING,
	.reach = column_reach,.analyze = column_type_analyze,.computed = column_type_computed,.jobs = column_type_jobs},
	[AT_SetExpression] = {ALTER_LOCKING,
	.reach = column_reach,.analyze = columns_analyze,.computed = set_expression_computed,.jobs = column_type_jobs},
	[AT_ColumnDefault] = {ALTER_LOCKING},
	[AT_DropColumn] = {ALTER_LOCKING,.reach = column_reach,.done = drop_column_done},
	[AT_SetNotNull] = {ALTER_LOCKING},
	[AT_DropNotNull] = {ALTER_LOCKING},
	[AT_DropExpression] = {ALTER_LOCKING},
	[AT_AddIdentity] = {ALTER_LOCKING},
	[AT_SetIdentity] = {ALTER_LOCKING},
	[AT_DropIdentity] = {ALTER_LOCKING},
	[AT_SetStorage] = {ALTER_LOCKING},
	[AT_SetCompression] = {ALTER_LOCKING},
	[AT_AlterColumnGenericOptions] = {ALTER_LOCKING},
	[AT_SetStatistics] = {ALTER_LIGHT},
	[AT_SetOptions] = {ALTER_LIGHT},
	[AT_ResetOptions] = {ALTER_LIGHT},

	/* constraints */
	[AT_AddConstraint] = {ALTER_LOCKING,
		.search = foreign_keys_search,.check = foreign_keys_check,.reach = foreign_keys_reach,
	.done = checks_done,.adapt = add_constraint_adapt},
	[AT_ValidateConstraint] = {ALTER_LIGHT,.search = validate_search,.sent = validate_sent,.adapt = validate_adapt},
	[AT_DropConstraint] = {ALTER_LOCKING,.reach = drop_constraint_reach},
	[AT_AlterConstraint] = {ALTER_LOCKING,.reach = alter_constraint_reach},

	/* parents and partitions */
	[AT_AddInherit] = {ALTER_LOCKING,.search = inherit_search,.check = inherit_check,.sent = inherit_sent},
	[AT_DropInherit] = {ALTER_LOCKING},
	[AT_AttachPartition] = {ALTER_LOCKING,
		.search = attach_search,.check = attach_check,.prepare = attach_prepare,.reach = partition_reach,
	.sent = attach_sent,.done = attach_done,.jobs = attach_jobs,.adapt = attach_adapt},
	[AT_DetachPartition] = {ALTER_LOCKING,.reach = partition_reach,.before = detach_before,.sent = detach_sent,.adapt = detach_adapt},
	[AT_DetachPartitionFinalize] = {ALTER_LOCKING,.reach = partition_reach},

	/* storage */
	[AT_SetLogged] = {ALTER_LOCKING,.before = set_logged_before,.sent = set_logged_sent},
	[AT_SetUnLogged] = {ALTER_LOCKING,.check = set_unlogged_check,.prepare = set_unlogged_prepare,.sent = set_unlogged_sent},
	[AT_SetAccessMethod] = {ALTER_LOCKING,.jobs = rewrites_jobs},
	[AT_SetTableSpace] = {ALTER_LOCKING,.adapt = set_tablespace_adapt},
	[AT_SetRelOptions] = {ALTER_LIGHT},
	[AT_ResetRelOptions] = {ALTER_LIGHT},
	[AT_ClusterOn] = {ALTER_LIGHT},
	[AT_DropCluster] = {ALTER_LIGHT},

	/* triggers, rules and policies */
	[AT_EnableTrig] = {ALTER_LOCKING,.check = trigger_check,.done = triggers_done},
	[AT_EnableAlwaysTrig] = {ALTER_LOCKING},
	[AT_EnableReplicaTrig] = {ALTER_LOCKING,.check = trigger_check,.done = triggers_done},
	[AT_DisableTrig] = {ALTER_LOCKING,.check = trigger_check,.done = triggers_done},
	[AT_EnableTrigAll] = {ALTER_LOCKING,.done = triggers_done},
	[AT_EnableTrigUser] = {ALTER_LOCKING,.done = triggers_done},
	[AT_DisableTrigAll] = {ALTER_LOCKING,.done = triggers_done},
	[AT_DisableTrigUser] = {ALTER_LOCKING,.done = triggers_done},
	[AT_EnableRule] = {ALTER_LOCKING},
	[AT_EnableAlwaysRule] = {ALTER_LOCKING},
	[AT_EnableReplicaRule] = {ALTER_LOCKING},
	[AT_DisableRule] = {ALTER_LOCKING},
	[AT_EnableRowSecurity] = {ALTER_LOCKING},
	[AT_DisableRowSecurity] = {ALTER_LOCKING},
	[AT_ForceRowSecurity] = {ALTER_LOCKING},
	[AT_NoForceRowSecurity] = {ALTER_LOCKING},

	/* the table as a whole */
	[AT_ChangeOwner] = {ALTER_LOCKING},
	[AT_AddOf] = {ALTER_LOCKING},
	[AT_DropOf] = {ALTER_LOCKING},
	[AT_ReplicaIdentity] = {ALTER_LOCKING},
	[AT_GenericOptions] = {ALTER_LOCKING},
	[AT_DropOids] = {ALTER_LOCKING},

	/* PostgreSQL makes these for other statements */
	[AT_AddColumnToView] = {ALTER_LOCKING},
	[AT_CookedColumnDefault] = {ALTER_LOCKING},
	[AT_CheckNotNull] = {ALTER_LOCKING},
	[AT_AddIndex] = {ALTER_LOCKING},
	[AT_AddIndexConstraint] = {ALTER_LOCKING},
	[AT_ReplaceRelOptions] = {ALTER_LOCKING},
};

static const Subcommand *
subcommand_of(const AlterTableCmd *command)
{
	static const Subcommand unknown = {ALTER_UNKNOWN};

	return (size_t) command->subtype < lengthof(subcommands) ? &subcommands[command->subtype] : &unknown;
}

/* ---------- the statement: at its origin ---------- */

/* ATTACH and DETACH PARTITION cannot be combined with others. */
static AlterTableCmd *
only_subcommand(const AlterTableStmt *stmt, AlterTableType type)
{
	return list_length(stmt->cmds) == 1 && linitial_node(AlterTableCmd, stmt->cmds)->subtype == type ? linitial(stmt->cmds) : NULL;
}

static bool
has_subcommand(const AlterTableStmt *stmt, AlterKind kind)
{
	foreach_ptr(AlterTableCmd, command, stmt->cmds)
	{
		if (subcommand_of(command)->kind == kind)
			return true;
	}
	return false;
}

bool
alter_switches_triggers(const AlterTableCmd *command)
{
	return command->subtype == AT_EnableAlwaysTrig || subcommand_of(command)->done == triggers_done;
}

/* A statement that only enables or disables our triggers has nothing to do. */
DdlRoute
alter_table_route(Node *node)
{
	const AlterTableStmt *stmt = castNode(AlterTableStmt, node);

	if (has_subcommand(stmt, ALTER_UNKNOWN))
		return DDL_UNKNOWN;
	foreach_node(AlterTableCmd, command, stmt->cmds)
	{
		if (!alter_switches_triggers(command) || !ddl_is_own_trigger(command->name, stmt->relation))
			return DDL_REPLICATED;
	}
	return stmt->cmds != NIL ? DDL_SKIPPED : DDL_REPLICATED;
}

/*
 * The tables that ALTER changes with this relation: its children, or a composite type's typed
 * tables.
 */
List *
ddl_altered_tables(Oid relid)
{
	List	   *tables = NIL;

	if (get_rel_relkind(relid) != RELKIND_COMPOSITE_TYPE)
		return find_all_inheritors(relid, NoLock, NULL);
	foreach_ptr(const FormData_pg_depend, user,
				ddl_dependents(TypeRelationId, get_rel_type_id(relid), 0))
	{
		if (user->classid == RelationRelationId &&
			GetSysCacheOid1(RELOID, Anum_pg_class_reloftype, ObjectIdGetDatum(user->objid)) == user->refobjid)
			tables = list_concat(tables, find_all_inheritors(user->objid, NoLock, NULL));
	}
	return tables;
}

void
alter_table_search(DdlPlan *plan)
{
	const AlterTableStmt *stmt = castNode(AlterTableStmt, plan->stmt);
	Oid			relid;

	plan->lockmode = AlterTableGetLockLevel(stmt->cmds);
	plan->light = plan->lockmode == ShareUpdateExclusiveLock && !has_subcommand(stmt, ALTER_LOCKING);
	if (stmt->objtype == OBJECT_TYPE)
		plan->type = get_rel_type_id(ddl_relid(stmt->relation));
	else
		ddl_search_name(plan, stmt->relation);

	/* It changes the table's children, too, and the tables that store its row type. */
	relid = ddl_relid(stmt->relation);
	if (OidIsValid(relid) && plan->lockmode == AccessExclusiveLock)
	{
		if (stmt->objtype == OBJECT_TYPE || (stmt->relation->inh && get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE))
			foreach_oid(table, ddl_altered_tables(relid))
				ddl_search_if_replicated(plan, table);
		ddl_search_type_users(plan, get_rel_type_id(relid));
	}
	RUN_STEPS(search, plan, plan->stmt, NULL);
}

void
alter_table_check(DdlPlan *plan)
{
	RUN_STEPS(check, plan, plan->stmt, NULL);
}

/* All members have to route rows to a partition from the same place in the log on. */
const char *
alter_table_make_plain(Node *stmt, bool always)
{
	const AlterTableCmd *detach = only_subcommand(castNode(AlterTableStmt, stmt), AT_DetachPartition);

	if (detach == NULL || !castNode(PartitionCmd, detach->def)->concurrent)
		return NULL;
	castNode(PartitionCmd, detach->def)->concurrent = false;
	return "ALTER TABLE ... DETACH CONCURRENTLY";
}

void
alter_table_prepare(DdlPlan *plan)
{
	if (plan->replicated)
		RUN_STEPS(prepare, plan, plan->stmt, NULL);
}

/*
 * Besides its owner, a role with REFERENCES may lock a table that a new foreign key refers to. That
 * does not hold for the table that is altered.
 */
bool
alter_table_permits(Node *stmt, Oid relid)
{
	return relid != ddl_relid(castNode(AlterTableStmt, stmt)->relation) && ddl_may_refer_to(relid);
}

void
alter_table_reach(DdlPlan *plan)
{
	if (OidIsValid(ddl_owned_relid(castNode(AlterTableStmt, plan->stmt)->relation)))
		RUN_STEPS(reach, plan, plan->stmt, NULL);
}

void
alter_table_before(DdlPlan *plan)
{
	if (AlterTableGetLockLevel(castNode(AlterTableStmt, plan->stmt)->cmds) == AccessExclusiveLock)
		unlogged_before_rewrite(ddl_owned_relid(castNode(AlterTableStmt, plan->stmt)->relation));
	RUN_STEPS(before, plan, plan->stmt, NULL);
}

void
alter_table_analyze(DdlPlan *plan)
{
	if (plan->relids != NIL && OidIsValid(ddl_relid(castNode(AlterTableStmt, plan->stmt)->relation)))
		RUN_STEPS(analyze, plan, plan->stmt, NULL);
}

char *
alter_table_text(const DdlPlan *plan)
{
	const AlterTableCmd *attach = only_subcommand(castNode(AlterTableStmt, plan->stmt), AT_AttachPartition);

	if (attach == NULL)
		return ddl_text_as_written(plan);
	return ddl_text_with_bound(plan, ddl_text_as_written(plan), ddl_relid(partition_of(attach)), castNode(PartitionCmd, attach->def)->bound);
}

/*
 * Returns the tables whose rows have to follow the statement, because the other members might
 * compute different ones. No expression is trusted with a rewrite, unless the rows cannot be sent,
 * or the statement has a forecast (forecast.c). In that case alter_table_sent() has them compared.
 */
List *
alter_table_computed(DdlPlan *plan)
{
	const AlterTableStmt *stmt = castNode(AlterTableStmt, plan->stmt);
	Oid			relid = ddl_relid(stmt->relation);
	List	   *tables;
	bool		can_send = true;

	if (plan->relids == NIL || !OidIsValid(relid))
		return NIL;
	RUN_STEPS(computed, plan, plan->stmt, NULL);
	tables = ddl_altered_tables(relid);
	foreach_oid(table, tables)
		can_send = can_send && !tables_is_asynchronous_oid(table);
	if (can_send && plan->forecast == NULL && column_values_were_rewritten(plan, tables))
		return tables;
	if (!plan->computes_rows && plan->filled == NIL)
		return NIL;
	if (tables_is_asynchronous_oid(relid))
		ddl_refuse("the rows of an asynchronous table cannot be computed again by a schema change",
				   "Add the column without a default, and fill it with an UPDATE.");

	/* If only defaults differ, their values may do instead of the rows. */
	if (!plan->computes_rows && column_values_send(plan, tables, plan->filled))
		return NIL;
	return tables;
}

void
alter_table_sent(DdlPlan *plan)
{
	bool		may_scan = false;

	foreach_node(AlterTableCmd, command, castNode(AlterTableStmt, plan->stmt)->cmds)
		may_scan |= !alter_switches_triggers(command);
	if (may_scan)
	{
		ddlrows_note_ordinary_scan(plan);
		ddlrows_note_scan(plan);
	}
	else
		trigger_switches_note(plan);
	if (plan->forecast != NULL && plan->computed == NIL &&
		column_values_were_rewritten(plan, plan->relids))
		ddlrows_compare(linitial_oid(plan->relids));
	RUN_STEPS(sent, plan, plan->stmt, NULL);
}

/* ---------- the statement: on every member ---------- */

void
alter_table_jobs(Node *stmt, IndexJobNeeds *needs)
{
	RUN_STEPS(jobs, NULL, stmt, needs);
}

void
alter_table_done(Node *stmt)
{
	RUN_STEPS(done, NULL, stmt, NULL);
}

/* ---------- the statement: on the other members ---------- */

/* Returns the table itself, or a child, if that has local rows. Otherwise InvalidOid. */
static Oid
table_with_own_rows(const RangeVar *name)
{
	foreach_oid(child, ddl_with_children(name))
	{
		if (own_rows_in(child) && internal_sql_has_rows(child))
			return child;
	}
	return InvalidOid;
}

bool
alter_table_adapt(Node *stmt)
{
	unlogged_discard_on_reader(ddl_relid(castNode(AlterTableStmt, stmt)->relation));
	if (AlterTableGetLockLevel(castNode(AlterTableStmt, stmt)->cmds) == AccessExclusiveLock)
		unlogged_before_rewrite(ddl_relid(castNode(AlterTableStmt, stmt)->relation));
	if (schema_log_is_replaying() && ddl_depth == 0)
		schema_log_note_own_rows(table_with_own_rows(castNode(AlterTableStmt, stmt)->relation));
	RUN_STEPS(adapt, NULL, stmt, NULL);
	return true;
}
