/*-------------------------------------------------------------------------
 *
 * merge_types.c
 *		What the merge methods need of PostgreSQL's data types.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/json.h"
#include "utils/jsonb.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "features/async/merge_table.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_async_method_fits);

/* ---------- which method ---------- */

/* The method that one of the extension's domains carries, also for domains over it. */
static const char *
domain_method(Oid type)
{
	const char *method = NULL;

	while (method == NULL && OidIsValid(type))
	{
		HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));
		Form_pg_type form;

		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for type %u", type);
		form = (Form_pg_type) GETSTRUCT(tuple);
		if (form->typtype == TYPTYPE_DOMAIN && tables_is_own_namespace(form->typnamespace))
			method = form->typcategory == TYPCATEGORY_ARRAY ? "set" : "counter";
		type = form->typbasetype;
		ReleaseSysCache(tuple);
	}
	return method ? method : "latest";
}

bool
merge_type_is_number(Oid type)
{
	return type == INT2OID || type == INT4OID || type == INT8OID ||
		type == NUMERICOID || type == FLOAT4OID || type == FLOAT8OID;
}

/* Can its text be read as text[]? Not with the semicolons of box[], or the blanks of int2vector. */
static bool
is_plain_array(Oid type)
{
	return type != BOXARRAYOID && type_is_array(type) && get_array_type(get_element_type(type)) == type;
}

MergeMethod
merge_type_method(Oid type, const char *name)
{
	if (name == NULL)
		name = domain_method(type);
	type = getBaseType(type);
	if (strcmp(name, "counter") == 0 && merge_type_is_number(type))
		return MERGE_COUNTER;
	if (strcmp(name, "set") == 0 && (type == JSONBOID || is_plain_array(type)))
		return MERGE_SET;
	if (!OidIsValid(lookup_type_cache(type, TYPECACHE_CMP_PROC)->cmp_proc))
		return MERGE_LATEST;
	return strcmp(name, "greatest") == 0 ? MERGE_GREATEST : strcmp(name, "least") == 0 ? MERGE_LEAST : MERGE_LATEST;
}

/* _async_method_fits(type, method) - for the methods other than latest */
Datum
quorum_async_method_fits(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(merge_type_method(PG_GETARG_OID(0), text_to_cstring(PG_GETARG_TEXT_PP(1))) != MERGE_LATEST);
}

/* ---------- counters, greatest and least ---------- */

static Datum
parse_number(const char *str)
{
	return DirectFunctionCall3(numeric_in, CStringGetDatum(str), ObjectIdGetDatum(InvalidOid), Int32GetDatum(-1));
}

/* Exact for all types. Validation rounds the sum, or finds that it overflows. */
static const char *
add_numbers(const char *value, const char *plus, const char *minus)
{
	Datum		increment = DirectFunctionCall2(numeric_sub, parse_number(plus), parse_number(minus));

	return DatumGetCString(DirectFunctionCall1(numeric_out, DirectFunctionCall2(numeric_add, parse_number(value), increment)));
}

static int
compare_values(void *arg, int column, const char *a, const char *b)
{
	MergeTable *table = arg;
	TypeCacheEntry *type = lookup_type_cache(table->columns[column].type, TYPECACHE_CMP_PROC_FINFO);

	return DatumGetInt32(FunctionCall2Coll(&type->cmp_proc_finfo, table->columns[column].att->attcollation,
										   merge_table_input(table, column, a), merge_table_input(table, column, b)));
}

/* ---------- sets ---------- */

static int
split_array(const char *str, MergeElement **elements)
{
	ArrayType  *array = DatumGetArrayTypeP(OidInputFunctionCall(F_ARRAY_IN, unconstify(char *, str), TEXTOID, -1));
	Datum	   *values;
	bool	   *nulls;
	int			n;

	if (ARR_NDIM(array) > 1)
		return -1;
	deconstruct_array(array, TEXTOID, -1, false, TYPALIGN_INT, &values, &nulls, &n);
	*elements = palloc_array(MergeElement, n);
	for (int i = 0; i < n; i++)
		(*elements)[i] = (MergeElement)
	{
		nulls[i] ? NULL : TextDatumGetCString(values[i]), ""
	};
	return n;
}

static const char *
join_array(const MergeElement *elements, int n)
{
	ArrayBuildState *array = initArrayResult(TEXTOID, CurrentMemoryContext, false);

	for (int i = 0; i < n; i++)
		accumArrayResult(array, elements[i].key ? CStringGetTextDatum(elements[i].key) : (Datum) 0,
						 elements[i].key == NULL, TEXTOID, CurrentMemoryContext);
	return OidOutputFunctionCall(F_ARRAY_OUT, makeArrayResult(array, CurrentMemoryContext));
}

static int
split_object(const char *str, MergeElement **elements)
{
	Jsonb	   *object = DatumGetJsonbP(DirectFunctionCall1(jsonb_in, CStringGetDatum(str)));
	JsonbIterator *iterator = JsonbIteratorInit(&object->root);
	JsonbValue	item;
	int			n = 0;

	if (JsonbIteratorNext(&iterator, &item, true) != WJB_BEGIN_OBJECT)
		return -1;
	*elements = palloc_array(MergeElement, JB_ROOT_COUNT(object));
	while (JsonbIteratorNext(&iterator, &item, true) == WJB_KEY)
	{
		(*elements)[n].key = pnstrdup(item.val.string.val, item.val.string.len);
		(void) JsonbIteratorNext(&iterator, &item, true);
		(*elements)[n++].value = JsonbToCString(NULL, &JsonbValueToJsonb(&item)->root, 0);
	}
	return n;
}

static const char *
join_object(const MergeElement *elements, int n)
{
	StringInfo	pairs = makeStringInfo();

	for (int i = 0; i < n; i++)
		merge_json_append(pairs, elements[i].key, elements[i].value);
	return psprintf("{%s}", pairs->data);
}

void
merge_json_append(StringInfo pairs, const char *key, const char *json)
{
	if (pairs->len > 0)
		appendStringInfoString(pairs, ", ");
	escape_json(pairs, key);
	appendStringInfo(pairs, ": %s", json);
}

static int
split_value(void *table, int column, const char *str, MergeElement **elements)
{
	return ((MergeTable *) table)->columns[column].type == JSONBOID ? split_object(str, elements) : split_array(str, elements);
}

static const char *
join_value(void *table, int column, const MergeElement *elements, int n)
{
	return ((MergeTable *) table)->columns[column].type == JSONBOID ? join_object(elements, n) : join_array(elements, n);
}

void
merge_types_install(MergeRules *rules)
{
	rules->alloc = palloc0;
	rules->add = add_numbers;
	rules->compare = compare_values;
	rules->split = split_value;
	rules->join = join_value;
}
