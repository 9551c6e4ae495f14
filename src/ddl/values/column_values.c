/*-------------------------------------------------------------------------
 *
 * column_values.c
 *		The one value that ADD COLUMN gives to all existing rows.
 *
 * For a default that is not volatile, such as now(), PostgreSQL does not rewrite the table. It
 * evaluates the default once, and keeps the result in the catalog as the value of all existing
 * rows. Another member that ran the same statement would get another value.
 *
 * We could send all rows of the table (ddl/tables/ddl_rows.c), but that would turn an instant
 * change into a slow one. Instead the statement's record carries the origin's value, and the other
 * members add the column with that as a literal. So they keep their rows, and older snapshots still
 * see them.
 *
 * This is right only if one literal reproduces the value exactly, for all affected tables. Wherever
 * that is not certain, column_values_send() returns false, and all rows are sent after all.
 *
 * The record's setting COLUMN_VALUES is a list of column names, each followed by "null", or by "="
 * and the value.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/dependency.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "lib/internal_sql.h"
#include "rows/capture.h"
#include "rows/delivery.h"

static List *expected = NIL;	/* valid within apply_statement() */

/* ---------- at the origin ---------- */

/*
 * Returns "=" and the value's text. Returns NULL unless that text reads as exactly the same value
 * under the statement's settings. With array_nulls = off, for example, it may not.
 */
static char *
literal_of(Datum value, const FormData_pg_attribute *column)
{
	const int	nest_level = ddl_text_print_exactly();
	Oid			function;
	Oid			parameter;
	bool		is_varlena;
	char	   *literal;

	getTypeOutputInfo(column->atttypid, &function, &is_varlena);
	literal = OidOutputFunctionCall(function, value);
	AtEOXact_GUC(true, nest_level);

	/* A value such as a regclass is sent as a name, which must still be valid on other members. */
	if (keys_names_objects(column->atttypid))
		delivery_note(FACT_OBJECT_NAME);
	getTypeInputInfo(column->atttypid, &function, &parameter);
	if (!datum_image_eq(value, OidInputFunctionCall(function, literal, parameter, column->atttypmod), column->attbyval, column->attlen))
		return NULL;
	return psprintf("=%s", literal);
}

/*
 * The value that the column has in the table's existing rows, as an item of the list; NULL if none
 * will do.
 */
static const char *
value_in(Oid relid, const char *name)
{
	Relation	rel = relation_open(relid, NoLock);
	AttrNumber	attnum = get_attnum(relid, name);
	const FormData_pg_attribute *column = TupleDescAttr(RelationGetDescr(rel), attnum - 1);
	bool		isnull;
	Datum		value = getmissingattr(RelationGetDescr(rel), attnum, &isnull);
	const char *item = ddl_domain_differs(column->atttypid) ? NULL : isnull ? "null" : literal_of(value, column);

	relation_close(rel, NoLock);
	return item;
}

/*
 * Each partition or child has evaluated the default by itself, and they may have got different
 * values. Returns the item on which all agree, or NULL.
 */
static const char *
common_value(const DdlPlan *plan, List *tables, const char *name)
{
	const char *common = NULL;

	foreach_oid(table, tables)
	{
		const char *value;

		/* A child that had the column before has not evaluated the default at all. */
		if (!column_values_is_new(plan, table, name))
			return NULL;

		/* These have no rows, or exist only in this session. */
		if (get_rel_relkind(table) != RELKIND_RELATION ||
			get_rel_persistence(table) == RELPERSISTENCE_TEMP)
			continue;
		value = value_in(table, name);
		if (value == NULL || (common != NULL && strcmp(common, value) != 0))
			return NULL;
		common = value;
	}
	return common != NULL ? common : "null";
}

static List *
storage_of(List *tables)
{
	List	   *files = NIL;

	foreach_oid(table, tables)
		files = lappend_oid(files, GetSysCacheOid1(RELOID, Anum_pg_class_relfilenode,
												   ObjectIdGetDatum(table)));
	return files;
}

void
column_values_before(DdlPlan *plan, List *tables)
{
	if (plan->new_columns != NULL)
		return;
	plan->new_columns = new_object_addresses();
	plan->storage = storage_of(tables);
}

bool
column_values_is_new(const DdlPlan *plan, Oid relid, const char *name)
{
	const ObjectAddress column = {RelationRelationId, relid, get_attnum(relid, name)};

	return plan->new_columns == NULL || object_address_present(&column, plan->new_columns);
}

bool
column_values_were_rewritten(const DdlPlan *plan, List *tables)
{
	foreach_oid(table, plan->storage != NIL ? tables : NIL)
	{
		if (get_rel_relkind(table) == RELKIND_RELATION &&
			!list_member_oid(plan->storage, GetSysCacheOid1(RELOID, Anum_pg_class_relfilenode,
															ObjectIdGetDatum(table))) &&
			internal_sql_has_rows(table))
			return true;
	}
	return false;
}

bool
column_values_send(DdlPlan *plan, List *tables, List *names)
{
	StringInfoData list;

	/*
	 * If a table has new storage, another part of the statement has rewritten it, so the value is
	 * in the rows and not in the catalog.
	 */
	if (!equal(plan->storage, storage_of(tables)))
		return false;
	initStringInfo(&list);
	foreach_ptr(char, name, names)
	{
		const char *value = common_value(plan, tables, name);

		if (value == NULL)
			return false;
		ddl_text_add_item(&list, name);
		ddl_text_add_item(&list, value);
	}
	ddl_add_setting(plan, COLUMN_VALUES, list.data);
	return true;
}

/* ---------- on the other members ---------- */

void
column_values_expect(const char *list)
{
	expected = list != NULL ? ddl_text_items(list, 2) : NIL;
}

Node *
column_values_literal(const char *name)
{
	/* The values are for the applied statement itself, not for one that it runs. */
	for (int i = 0; apply_in_statement && ddl_depth == 0 && i < list_length(expected); i += 2)
	{
		char	   *value = list_nth(expected, i + 1);
		A_Const    *literal;

		if (strcmp(list_nth(expected, i), name) != 0)
			continue;
		literal = makeNode(A_Const);
		literal->location = -1;
		literal->isnull = value[0] != '=';
		if (!literal->isnull)
			literal->val.sval = *makeString(value + 1);
		return (Node *) literal;
	}
	return NULL;
}
