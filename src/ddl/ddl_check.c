/*-------------------------------------------------------------------------
 *
 * ddl_check.c
 *		Rejecting schema statements that cannot work on replicated tables.
 *
 * They are refused before they have any effect, with a hint at an alternative.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "nodes/makefuncs.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "rows/tables.h"
#include "ddl/ddl_internal.h"
#include "node/session.h"

void
ddl_refuse(const char *message, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s", message),
			 errhint("%s", hint)));
}

static bool
is_own_trigger(const char *name)
{
	return name && strncmp(name, "!pg_quorum_", 11) == 0;
}

static bool
is_replicated(const RangeVar *table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	return OidIsValid(relid) && tables_id_of_oid(relid) != 0;
}

/* See ddl.h. */
bool
ddl_is_about_own_trigger(Node *stmt)
{
	if (IsA(stmt, CreateTrigStmt))
		return is_own_trigger(castNode(CreateTrigStmt, stmt)->trigname) &&
			is_replicated(castNode(CreateTrigStmt, stmt)->relation);
	if (IsA(stmt, AlterTableStmt) && list_length(castNode(AlterTableStmt, stmt)->cmds) == 1)
	{
		const AlterTableCmd *cmd = linitial_node(AlterTableCmd, castNode(AlterTableStmt, stmt)->cmds);

		return cmd->subtype == AT_EnableAlwaysTrig && is_own_trigger(cmd->name) &&
			is_replicated(castNode(AlterTableStmt, stmt)->relation);
	}
	if (IsA(stmt, DropStmt))
	{
		const DropStmt *drop = castNode(DropStmt, stmt);
		List	   *name = drop->removeType == OBJECT_TRIGGER ? linitial_node(List, drop->objects) : NIL;

		/* PostgreSQL, too, recognizes a restore by check_function_bodies */
		return (drop->missing_ok || !check_function_bodies) &&
			list_length(drop->objects) == 1 && name != NIL && is_own_trigger(strVal(llast(name))) &&
			is_replicated(makeRangeVarFromNameList(list_copy_head(name, list_length(name) - 1)));
	}
	return false;
}

static void
refuse_own_trigger(const char *name)
{
	if (is_own_trigger(name))
		ddl_refuse(psprintf("trigger \"%s\" belongs to pg_quorum", name),
				   "Use quorum.remove_table to make the table an ordinary one.");
}

/* A crash empties it on one server alone. */
static void
check_logged(const RangeVar *partition, bool unlogged)
{
	Oid			relid = RangeVarGetRelid(partition, NoLock, true);

	if (unlogged || (OidIsValid(relid) && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED))
		ddl_refuse(psprintf("partition \"%s\" of a replicated table cannot be unlogged", partition->relname),
				   "Use ALTER TABLE ... SET LOGGED, or leave out UNLOGGED.");
}

static void
check_may_inherit(const RangeVar *table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	if (OidIsValid(relid) && tables_is_asynchronous_oid(relid))
		ddl_refuse(psprintf("asynchronous table \"%s\" cannot have parents or children", table->relname),
				   "Make the table synchronous first.");
}

/* ---------- foreign keys ---------- */

/*
 * From a replicated table they must lead to one that is, or that will be when the
 * transaction commits. The other way round they hold here only.
 */
static void
check_foreign_key(const Constraint *constraint, bool replicated)
{
	Oid			target;

	if (!IsA(constraint, Constraint) || constraint->contype != CONSTR_FOREIGN || constraint->pktable == NULL)
		return;
	target = RangeVarGetRelid(constraint->pktable, NoLock, true);
	if (!OidIsValid(target))
		return;
	if (!replicated && tables_id_of_oid(target) != 0)
		ddl_warn_of_edge(get_rel_name(target));
	if (replicated && tables_id_of_oid(target) == 0 && !newtables_will_be_replicated(target))
		ddl_refuse(psprintf("a replicated table cannot refer to table \"%s\", which is not replicated",
							get_rel_name(target)),
				   "Add that table with quorum.add_table first.");
}

static void
check_constraints(List *constraints, bool replicated)
{
	ListCell   *lc;

	foreach(lc, constraints)
		check_foreign_key(lfirst(lc), replicated);
}

static void
check_columns(List *elements, bool replicated)
{
	ListCell   *lc;

	foreach(lc, elements)
	{
		if (IsA(lfirst(lc), ColumnDef))
			check_constraints(lfirst_node(ColumnDef, lc)->constraints, replicated);
		else
			check_foreign_key(lfirst(lc), replicated);
	}
}

/* ---------- functions ---------- */

static void
check_type_reference(const TypeName *type)
{
	RangeVar   *table;

	if (type == NULL || !type->pct_type || list_length(type->names) < 2)
		return;
	table = makeRangeVarFromNameList(list_copy_head(type->names, list_length(type->names) - 1));
	if (isAnyTempNamespace(get_rel_namespace(RangeVarGetRelid(table, NoLock, true))))
		ddl_refuse(psprintf("%%TYPE of temporary table \"%s\" cannot be replicated", table->relname),
				   "Name the type itself.");
}

/*
 * %TYPE records no dependency on its table. Other members would resolve the
 * name to a permanent table that the temporary one hides, or fail.
 */
void
ddl_check_signature(const CreateFunctionStmt *stmt)
{
	char	   *name;
	ListCell   *lc;

	if (isTempNamespace(QualifiedNameGetCreationNamespace(stmt->funcname, &name)))
		return;
	check_type_reference(stmt->returnType);
	foreach(lc, stmt->parameters)
		check_type_reference(lfirst_node(FunctionParameter, lc)->argType);
}

/* ---------- statements ---------- */

static void
check_alter(const AlterTableStmt *stmt, bool replicated)
{
	ListCell   *lc;
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	bool		checked_at_commit = !replicated && newtables_will_be_replicated(relid);

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *command = lfirst_node(AlterTableCmd, lc);

		switch (command->subtype)
		{
			case AT_EnableTrig:
			case AT_EnableAlwaysTrig:
			case AT_EnableReplicaTrig:
			case AT_DisableTrig:
				if (replicated) /* others bring them along from a dump */
					refuse_own_trigger(command->name);
				break;
			case AT_AddConstraint:
				if (!checked_at_commit)
					check_foreign_key((Constraint *) command->def, replicated);
				break;
			case AT_AddColumn:
				if (!checked_at_commit)
					check_constraints(((ColumnDef *) command->def)->constraints, replicated);
				break;
			case AT_AddInherit:
				check_may_inherit((RangeVar *) command->def);
				break;
			case AT_AttachPartition:
				if (IsA(command->def, PartitionCmd))
					check_may_inherit(((PartitionCmd *) command->def)->name);
				if (replicated && IsA(command->def, PartitionCmd))
					check_logged(((PartitionCmd *) command->def)->name, false);
				break;
			case AT_SetUnLogged:
				if (replicated && OidIsValid(relid) && get_rel_relispartition(relid))
					check_logged(stmt->relation, true);
				break;
			default:
				break;
		}
	}
}

/* replicated: it is about replicated tables, or makes one. */
void
ddl_check_statement(Node *stmt, bool replicated)
{
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			check_alter((AlterTableStmt *) stmt, replicated);
			break;
		case T_DropStmt:
			if (replicated && ((DropStmt *) stmt)->removeType == OBJECT_TRIGGER)
				foreach(lc, ((DropStmt *) stmt)->objects)
					refuse_own_trigger(strVal(llast(lfirst(lc))));
			break;
		case T_CreateStmt:
		case T_CreateForeignTableStmt:
			foreach(lc, ((CreateStmt *) stmt)->inhRelations)
				check_may_inherit(lfirst_node(RangeVar, lc));
			if (IsA(stmt, CreateForeignTableStmt))
				break;			/* PostgreSQL refuses its foreign keys */
			check_constraints(((CreateStmt *) stmt)->constraints, replicated);
			check_columns(((CreateStmt *) stmt)->tableElts, replicated);
			if (replicated && ((CreateStmt *) stmt)->partbound)
				check_logged(((CreateStmt *) stmt)->relation,
							 ((CreateStmt *) stmt)->relation->relpersistence == RELPERSISTENCE_UNLOGGED);
			break;
		case T_RenameStmt:
			if (replicated && ((RenameStmt *) stmt)->renameType == OBJECT_TRIGGER)
				refuse_own_trigger(((RenameStmt *) stmt)->subname);
			break;
		default:
			break;
	}
}
