/*-------------------------------------------------------------------------
 *
 * trigger_names.c
 *		Statements that name the trigger of a foreign key or of a deferrable constraint.
 *
 * PostgreSQL ends the name of such a trigger with its OID, which is each member's own. The text that
 * is sent has an alias in the place of the name: a hash of the trigger's constraint and function.
 * The other members put the name of their own trigger into the parse tree.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_trigger.h"
#include "utils/lsyscache.h"

#include "ddl/ddl_internal.h"
#include "rows/capture.h"

#define ALIAS_PREFIX	"!internal trigger "

/* Returns pointers to the fields of the parse tree that name a trigger. If there are any, *table is their table. */
static List *
places_of_names(Node *node, RangeVar **table)
{
	List	   *places = NIL;

	if (IsA(node, RenameStmt) && castNode(RenameStmt, node)->renameType == OBJECT_TRIGGER)
	{
		*table = castNode(RenameStmt, node)->relation;
		return list_make1(&castNode(RenameStmt, node)->subname);
	}
	if (IsA(node, CommentStmt) && castNode(CommentStmt, node)->objtype == OBJECT_TRIGGER)
	{
		List	   *names = castNode(List, castNode(CommentStmt, node)->object);

		*table = makeRangeVarFromNameList(list_truncate(list_copy(names), list_length(names) - 1));
		return list_make1(&llast_node(String, names)->sval);
	}
	foreach_node(AlterTableCmd, command, IsA(node, AlterTableStmt) ?
				 castNode(AlterTableStmt, node)->cmds : NIL)
	{
		*table = castNode(AlterTableStmt, node)->relation;
		if (command->subtype == AT_EnableTrig || command->subtype == AT_EnableAlwaysTrig ||
			command->subtype == AT_EnableReplicaTrig || command->subtype == AT_DisableTrig)
			places = lappend(places, &command->name);
	}
	return places;
}

/*
 * The alias is equal on all members, and differs between the triggers of one table. The copies of a
 * constraint for partitions have generated names, which majors choose differently, so we hash the
 * name of the original constraint.
 */
static char *
alias_of(const FormData_pg_trigger *trigger)
{
	const FormData_pg_constraint *constraint = ddl_catalog_row(ConstraintRelationId, ConstraintOidIndexId, trigger->tgconstraint);
	const Oid	other = trigger->tgconstrrelid;
	uint64		hash = keys_mix(trigger->tgfoid, (uint64) trigger->tgtype);

	while (OidIsValid(constraint->conparentid))
		constraint = ddl_catalog_row(ConstraintRelationId, ConstraintOidIndexId, constraint->conparentid);
	if (OidIsValid(other))
		hash = keys_hash_name(psprintf("%s.%s", get_namespace_name(get_rel_namespace(other)), get_rel_name(other)), hash);
	return psprintf(ALIAS_PREFIX UINT64_FORMAT, keys_hash_name(NameStr(constraint->conname), hash));
}

static bool
has_alias(const FormData_pg_trigger *trigger)
{
	return trigger != NULL && trigger->tgisinternal && OidIsValid(trigger->tgconstraint);
}

char *
trigger_names_replace(Node *stmt, char *text)
{
	RangeVar   *table = NULL;
	ListCell   *lc;

	foreach(lc, text != NULL ? places_of_names(stmt, &table) : NIL)
	{
		const char *name = *(char **) lfirst(lc);

		/*
		 * Find the trigger by the OID in its name, since the statement may have renamed it. The name
		 * has capital letters, so the text must have it in double quotes.
		 */
		const FormData_pg_trigger *trigger = strstr(name, "_ConstraintTrigger_") == NULL ? NULL :
			ddl_catalog_row(TriggerRelationId, TriggerOidIndexId, atooid(strrchr(name, '_') + 1));
		const char *quoted = has_alias(trigger) ? strstr(text, psprintf("\"%s\"", name)) : NULL;

		if (quoted != NULL)
			text = psprintf("%.*s\"%s\"%s", (int) (quoted - text), text, alias_of(trigger), quoted + strlen(name) + 2);
	}
	return text;
}

void
trigger_names_restore(Node *stmt)
{
	RangeVar   *table = NULL;
	ListCell   *place;

	foreach(place, places_of_names(stmt, &table))
	{
		char	  **name = lfirst(place);
		const Oid	relid = strncmp(*name, ALIAS_PREFIX, strlen(ALIAS_PREFIX)) == 0 ? RangeVarGetRelid(table, NoLock, true) : InvalidOid;

		foreach_ptr(FormData_pg_trigger, trigger,
					ddl_catalog_rows(TriggerRelationId, TriggerRelidNameIndexId,
									 Anum_pg_trigger_tgrelid, 1, &relid))
		{
			if (has_alias(trigger) && strcmp(alias_of(trigger), *name) == 0)
				*name = NameStr(trigger->tgname);
		}
	}
}
