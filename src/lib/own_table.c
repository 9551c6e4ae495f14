/*-------------------------------------------------------------------------
 *
 * own_table.c
 *		Checking the shapes of the tables that C code accesses by column number.
 *
 * The catalog can be that of another version, or altered by a superuser. An
 * integer that is taken for a pointer would crash the whole server.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "utils/rel.h"

#include "lib/hlc.h"
#include "lib/own_table.h"

static bool
has_type(Form_pg_attribute column, Oid type)
{
	if (column->attisdropped)
		return false;
	return type == HLC_COLUMN ? column->attlen == sizeof(HlcTimestamp) : column->atttypid == type;
}

/* Returns what is wrong with the table, or NULL. */
static const char *
find_difference(Relation rel, const TableShape *shape)
{
	TupleDesc	desc = RelationGetDescr(rel);
	int			i;

	if (rel->rd_rel->relkind != RELKIND_RELATION)
		return "It is not an ordinary table.";
	for (i = 0; OidIsValid(shape->types[i]); i++)
	{
		if (i >= desc->natts || !has_type(TupleDescAttr(desc, i), shape->types[i]))
			return psprintf("Column %d is missing or has another type.", i + 1);
	}
	for (; shape->is_written && i < desc->natts; i++)
	{
		if (!TupleDescAttr(desc, i)->attisdropped)
			return psprintf("Column \"%s\" is unknown.", NameStr(TupleDescAttr(desc, i)->attname));
	}
	return NULL;
}

/* Returns the relation, or raises an error unless it has the columns that this library expects. */
Relation
own_table_check(Relation rel, const TableShape *shape)
{
	const char *name = RelationGetRelationName(rel);
	const char *difference = find_difference(rel, shape);

	if (difference != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table quorum.%s does not have the columns that this version of pg_quorum expects", name),
				 errdetail_internal("%s", difference),
				 errhint("If the table was altered, undo that. Otherwise install the version of pg_quorum that "
						 "made it, or run \"pg_quorum upgrade\" if that was an earlier one.")));
	return rel;
}

HeapTuple
own_table_form_tuple(Relation rel, int natts, const Datum *values, const bool *nulls)
{
	TupleDesc	desc = RelationGetDescr(rel);
	Datum		all_values[MaxHeapAttributeNumber];
	bool		all_nulls[MaxHeapAttributeNumber];

	Assert(natts <= desc->natts);
	for (int i = 0; i < desc->natts; i++)
	{
		all_nulls[i] = i >= natts || nulls[i];
		all_values[i] = all_nulls[i] ? (Datum) 0 : values[i];
	}
	return heap_form_tuple(desc, all_values, all_nulls);
}
