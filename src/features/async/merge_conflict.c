/*-------------------------------------------------------------------------
 *
 * merge_conflict.c
 *		Records the values that lost in quorum.async_conflict, as JSON.
 *
 * A conflict's id is made of its log entry and its position in the merge of
 * that entry, so it is the same on every member.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/pg_type.h"
#include "common/jsonapi.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "features/async/async_change.h"
#include "lib/own_table.h"
#include "features/async/merge_table.h"
#include "node/clock/hlc_type.h"
#include "node/version.h"

/* More than the largest batch can cause (quorum._async_next_batch). */
#define CONFLICTS_PER_ENTRY 1000000

/* Columns of quorum.async_conflict, from 0. The last ones may be null. */
enum
{
	CONFLICT_ID,
	CONFLICT_AT,
	CONFLICT_ROW_ID,
	CONFLICT_KEY,
	CONFLICT_KIND,
	CONFLICT_RESOLVED,
	CONFLICT_CALL_ON,
	CONFLICT_ARGUMENTS,
	CONFLICT_KEPT,
	CONFLICT_LOST,
	CONFLICT_BASE,
	CONFLICT_KEPT_TIMESTAMP,
	CONFLICT_LOST_TIMESTAMP,
	CONFLICT_REASON,
	CONFLICT_COLUMNS
};

static const TableShape async_conflict_shape = {true,
{INT8OID, TIMESTAMPTZOID, INT8OID, JSONBOID, TEXTOID, BOOLOID, INT8OID, JSONBOID,
JSONBOID, JSONBOID, JSONBOID, HLC_COLUMN, HLC_COLUMN, TEXTOID}};

/* A number if the column is numeric, otherwise a string. Never fails. */
static const char *
text_json(const MergeTable *table, int column, const char *str)
{
	StringInfo	json = makeStringInfo();

	if (str == NULL)
		return "null";
	if (column >= 0 && merge_type_is_number(table->columns[column].type) &&
		strlen(str) < 1000 && strpbrk(str, "eE") == NULL && IsValidJsonNumber(str, strlen(str)))
		return str;
	escape_json(json, str);
	return json->data;
}

/* 0 for SQL's NULL. */
static Datum
json_datum(const char *json)
{
	return strcmp(json, "null") == 0 ? (Datum) 0 : DirectFunctionCall1(jsonb_in, CStringGetDatum(json));
}

/* The text must be valid for the column. */
static const char *
natural_json(MergeTable *table, int column, const char *str)
{
	Oid			type = str ? table->columns[column].type : InvalidOid;

	if (type == BOOLOID)
		return str[0] == 't' ? "true" : "false";
	if (type == JSONBOID || (type == JSONOID && strstr(str, "\\u0000") == NULL))
		return str;
	if (type_is_array(type))
		return TextDatumGetCString(DirectFunctionCall1(array_to_json, merge_table_input(table, column, str)));
	return text_json(table, column, str);
}

typedef struct ShownValue
{
	MergeTable *table;
	int			column;
	const char *str;
	const char *json;
} ShownValue;

static void
try_natural_json(void *arg)
{
	ShownValue *value = arg;

	value->json = natural_json(value->table, value->column, value->str);
	(void) json_datum(value->json);
}

/* Type json takes more than jsonb does. Such a value is shown as a string, or its change would be rejected. */
static const char *
value_json(MergeTable *table, int column, const char *str)
{
	Oid			type = table->columns[column].type;
	ShownValue	value = {table, column, str};

	/* A batch of 1.1 or earlier must give the conflict that the other members have stored. */
	if ((type != JSONOID && !type_is_array(type)) || entry_predates(PGQ_V1_2))
		return natural_json(table, column, str);
	return merge_try(table, try_natural_json, &value) == NULL ? value.json : text_json(table, column, str);
}

static const char *
row_json(MergeTable *table, MergeValues values, const bool *columns, bool as_text)
{
	StringInfo	pairs = makeStringInfo();

	if (values == NULL)
		return "null";
	for (int i = 0; i < table->layout->ncolumns; i++)
		if (columns == NULL || columns[i])
			merge_json_append(pairs, table->layout->columns[i].name,
							  as_text ? text_json(table, -1, values[i]) : value_json(table, i, values[i]));
	return psprintf("{%s}", pairs->data);
}

/* As it was written, whatever the schema is now. */
static const char *
image_json(const MergeTable *table, const char *image)
{
	StringInfo	pairs = makeStringInfo();

	foreach_image_column(name, value, image)
		merge_json_append(pairs, name, text_json(table, merge_table_column(table, name, 0), value));
	return pairs->len > 0 ? psprintf("{%s}", pairs->data) : "null";
}

static const char *
key_json(const MergeTable *table, const char *key)
{
	StringInfo	pairs = makeStringInfo();

	for (int k = 0; k < table->layout->nkeys; k++)
	{
		int			column = table->layout->keys[k];

		merge_json_append(pairs, table->layout->columns[column].name,
						  text_json(table, column, row_image_next_key_value(&key)));
	}
	return psprintf("{%s}", pairs->data);
}

/* 0 for SQL's NULL. */
static Datum
timestamp_datum(const HlcTimestamp *timestamp)
{
	return hlc_is_zero(*timestamp) ? (Datum) 0 : HlcPGetDatum(timestamp);
}

static void
insert_conflict(MergeTable *table, const char *key, const char *kind, Datum *values)
{
	MergeEntry *entry = table->entry;
	Relation	conflicts = own_table_check(table_open(own_table_oid("async_conflict"),
													   RowExclusiveLock), &async_conflict_shape);
	bool		nulls[CONFLICT_COLUMNS] = {false};

	values[CONFLICT_ID] = Int64GetDatum(entry->index * CONFLICTS_PER_ENTRY + ++entry->nconflicts);
	values[CONFLICT_AT] = TimestampTzGetDatum(entry->timestamp.physical_us);
	values[CONFLICT_ROW_ID] = Int64GetDatum(async_row_id(table->table_id, key));
	values[CONFLICT_KEY] = json_datum(key_json(table, key));
	values[CONFLICT_KIND] = CStringGetTextDatum(kind);
	values[CONFLICT_RESOLVED] = BoolGetDatum(false);
	for (int i = CONFLICT_CALL_ON; i < CONFLICT_COLUMNS; i++)
		nulls[i] = values[i] == (Datum) 0;
	CatalogTupleInsert(conflicts, own_table_form_tuple(conflicts, CONFLICT_COLUMNS, values, nulls));
	table_close(conflicts, NoLock);
}

void
merge_conflict_record(void *arg, const MergeConflict *conflict)
{
	MergeTable *table = arg;
	Datum		values[CONFLICT_COLUMNS] = {
		[CONFLICT_KEPT] = json_datum(row_json(table, conflict->kept, conflict->columns, false)),
		[CONFLICT_LOST] = json_datum(row_json(table, conflict->lost, conflict->columns, false)),
		[CONFLICT_BASE] = json_datum(row_json(table, conflict->base, conflict->columns, false)),
		[CONFLICT_KEPT_TIMESTAMP] = timestamp_datum(&conflict->kept_timestamp),
		[CONFLICT_LOST_TIMESTAMP] = timestamp_datum(&conflict->lost_timestamp),
	};

	if (table->has_function && table->asynchronous)
	{
		/* See quorum._async_argument(). A batch of 1.1 or earlier gives JSON on all members. */
		bool		as_text = !entry_predates(PGQ_V1_2);

		values[CONFLICT_CALL_ON] = Int64GetDatum(conflict->lost_timestamp.node);
		values[CONFLICT_ARGUMENTS] = json_datum(psprintf("{\"base\": %s, \"lost\": %s%s}",
														 row_json(table, conflict->base, NULL, as_text),
														 row_json(table, conflict->lost, NULL, as_text),
														 as_text ? ", \"as_text\": true" : ""));
	}
	insert_conflict(table, table->key, conflict->kind, values);
}

/* A change that the table cannot take any more. */
void
merge_conflict_reject(MergeTable *table, const AsyncChange *change, const char *reason)
{
	Datum		values[CONFLICT_COLUMNS] = {
		[CONFLICT_LOST] = json_datum(image_json(table, change->new_image)),
		[CONFLICT_BASE] = json_datum(image_json(table, change->old_image)),
		[CONFLICT_LOST_TIMESTAMP] = timestamp_datum(&change->timestamp),
		[CONFLICT_REASON] = CStringGetTextDatum(reason),
	};

	insert_conflict(table, change->key, "rejected", values);
}
