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
#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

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
	const char *difference = find_difference(rel, shape);

	if (difference != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table quorum.%s does not have the columns that this version of "
						"pg_quorum expects", own_table_name(RelationGetRelid(rel))),
				 errdetail_internal("%s", difference),
				 errhint("If the table was altered, undo that. "
						 "Otherwise install the version of pg_quorum that "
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

/* ---------- names ---------- */

static bool
is_in_catalog(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	const FormData_pg_class *form;
	bool		is;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_class) GETSTRUCT(tuple);
	is = form->relnamespace == PG_CATALOG_NAMESPACE &&
		strncmp(NameStr(form->relname), OWN_TABLE_PREFIX, strlen(OWN_TABLE_PREFIX)) == 0;
	ReleaseSysCache(tuple);
	return is;
}

/*
 * The tables move without a lock. We look in schema quorum first, so a move to pg_catalog between
 * the two lookups cannot make both miss.
 */
Oid
own_table_oid(const char *name)
{
	const Oid	named = get_relname_relid(name, get_namespace_oid("quorum", true));
	char		in_catalog[NAMEDATALEN] = OWN_TABLE_PREFIX;
	Oid			relid;

	if (OidIsValid(named) && get_rel_relkind(named) != RELKIND_VIEW)
		return named;
	strlcat(in_catalog, name, sizeof(in_catalog));
	relid = get_relname_relid(in_catalog, PG_CATALOG_NAMESPACE);
	return OidIsValid(relid) ? relid : named;
}

char *
own_table_name(Oid relid)
{
	char	   *name = get_rel_name(relid);

	if (name != NULL && strncmp(name, OWN_TABLE_PREFIX, strlen(OWN_TABLE_PREFIX)) == 0)
		memmove(name, name + strlen(OWN_TABLE_PREFIX), strlen(name) - strlen(OWN_TABLE_PREFIX) + 1);
	return name;
}

char *
own_table_in_sql(const char *name)
{
	return psprintf(is_in_catalog(own_table_oid(name)) ?
					"pg_catalog." OWN_TABLE_PREFIX "%s" : "quorum.%s", name);
}

bool
own_table_or_view(Oid relid)
{
	const Oid	schema = get_rel_namespace(relid);

	if (schema == PG_CATALOG_NAMESPACE)
		return is_in_catalog(relid);
	return OidIsValid(schema) && schema == get_namespace_oid("quorum", true);
}

bool
own_table_is_true_view(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_VIEW && own_table_oid(own_table_name(relid)) == relid;
}
