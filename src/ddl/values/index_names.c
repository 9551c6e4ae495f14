/*-------------------------------------------------------------------------
 *
 * index_names.c
 *		Giving the indexes that PostgreSQL copies from another table the same names on all members.
 *
 * CREATE TABLE ... LIKE and a new partition copy indexes in the order of their OIDs. If two copies
 * would get the same name, the second is numbered. But OIDs differ between members, and a member
 * that has joined from a dump has its indexes in another order. So orders_a_idx and orders_a_idx1
 * could be swapped there, and a later DROP INDEX would drop different indexes on different members.
 *
 * Only a name that ends in a digit shows that this may have happened. A statement with LIKE is then
 * sent as the new table's definition, with all names spelled out. For partitions, the record's
 * setting INDEX_NAMES lists four items for each index: schema, table, the name of the root table's
 * index of which it is a part, and its own name. The other members run the statement, and then
 * rename their indexes to match.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/objectaddress.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "utils/lsyscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "lib/backend_util.h"

#define FIELDS	4

List *
ddl_indexes_of(Oid relid)
{
	Relation	rel = table_open(relid, AccessShareLock);
	List	   *indexes = RelationGetIndexList(rel);

	table_close(rel, NoLock);
	return indexes;
}

/* NULL unless it is part of another index. */
static char *
name_of_root(Oid index)
{
	return get_rel_relispartition(index) ? get_rel_name(llast_oid(get_partition_ancestors(index))) : NULL;
}

/* ---------- at the origin ---------- */

List *
index_names_numbered(const DdlPlan *plan)
{
	List	   *tables = NIL;

	foreach_ptr(const ObjectAddress, object, plan->changed)
	{
		const char *name = object->classId == RelationRelationId && ddl_is_index(object->objectId) ? get_rel_name(object->objectId) : NULL;

		if (name != NULL && isdigit((unsigned char) name[strlen(name) - 1]) &&
			list_length(ddl_indexes_of(IndexGetRelation(object->objectId, false))) > 1)
			tables = list_append_unique_oid(tables, IndexGetRelation(object->objectId, false));
	}
	return tables;
}

/* The partitions that have two equal indexes, of which the statement may have attached either. */
static List *
tables_with_choice(const DdlPlan *plan)
{
	const RangeVar *name = ddl_summarize(plan->stmt).partition;
	const Oid	partition = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;
	List	   *indexes = OidIsValid(partition) && !ddl_is_index(partition) ? ddl_indexes_of(partition) : NIL;
	List	   *tables = NIL;

	foreach_ptr(const ObjectAddress, object, plan->changed)
	{
		if (object->classId == RelationRelationId && get_rel_relkind(object->objectId) == RELKIND_PARTITIONED_INDEX)
			indexes = list_concat(indexes, find_all_inheritors(object->objectId, NoLock, NULL));
	}
	foreach_oid(index, indexes)
	{
		if (get_rel_relispartition(index) && equal_index_may_exist(index))
			tables = list_append_unique_oid(tables, IndexGetRelation(index, false));
	}
	return tables;
}

void
index_names_send(DdlPlan *plan)
{
	List	   *tables = tables_with_choice(plan);
	StringInfoData list;

	/* Only these statements can create or attach a partition. */
	if (IsA(plan->stmt, CreateStmt) || IsA(plan->stmt, CreateSchemaStmt) || plan->ops->runs_script || ddl_summarize(plan->stmt).partition != NULL)
		tables = list_concat_unique_oid(tables, index_names_numbered(plan));
	initStringInfo(&list);
	foreach_oid(table, tables)
	{
		/*
		 * List all copied indexes of the table: a name without a number is the other half of a
		 * swap.
		 */
		foreach_oid(child, ddl_indexes_of(table))
		{
			const char *root = name_of_root(child);

			if (root == NULL)
				continue;
			ddl_text_add_item(&list, get_namespace_name(get_rel_namespace(table)));
			ddl_text_add_item(&list, get_rel_name(table));
			ddl_text_add_item(&list, root);
			ddl_text_add_item(&list, get_rel_name(child));
		}
	}
	ddl_add_setting(plan, INDEX_NAMES, list.data);
}

/* ---------- on the other members ---------- */

static void
rename_index(Oid index, const char *name)
{
	RenameRelationInternal(index, name, true, true);
	CommandCounterIncrement();
}

/*
 * Gives the index this name. If another index of the table has it, the two exchange their names, by
 * way of a temporary one. Any other relation that has the name is local to this member, and keeps
 * it.
 */
static void
give_name(Oid index, List *siblings, const char *name)
{
	const Oid	schema = get_rel_namespace(index);
	const Oid	holder = get_relname_relid(name, schema);
	const char *former = get_rel_name(index);

	if (holder == index || (OidIsValid(holder) && !list_member_oid(siblings, holder)))
		return;
	if (OidIsValid(holder))
		rename_index(holder, ChooseRelationName("pg_quorum", NULL, "idx", schema, true));
	rename_index(index, name);
	if (OidIsValid(holder))
		rename_index(holder, former);
}

/* After the statement has run here. `list` is its setting INDEX_NAMES. */
void
index_names_apply(const char *list)
{
	List	   *items = ddl_text_items(list, FIELDS);

	CommandCounterIncrement();
	for (int first = 0; first < list_length(items); first += FIELDS)
	{
		/* The table can be missing, if this member has skipped the statement. */
		const Oid	relid = relid_by_name(list_nth(items, first), list_nth(items, first + 1));
		List	   *indexes = get_rel_relispartition(relid) ? ddl_indexes_of(relid) : NIL;

		foreach_oid(candidate, indexes)
		{
			const char *root = name_of_root(candidate);

			if (root != NULL && strcmp(root, list_nth(items, first + 2)) == 0)
				give_name(candidate, indexes, list_nth(items, first + 3));
		}
	}
}
