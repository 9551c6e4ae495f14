/*-------------------------------------------------------------------------
 *
 * feed_message.c
 *		From the messages of pgoutput to the rows of a feed.
 *
 * A row is a jsonb object whose values are the columns' text forms. So nothing is
 * lost: a column of type jsonb can tell SQL's null from JSON's.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "replication/logicalproto.h"
#include "utils/builtins.h"
#include "utils/jsonb.h"
#include "utils/memutils.h"

#include "features/feed/feed.h"
#include "lib/backend_util.h"

typedef struct FeedRelation
{
	LogicalRepRelId relid;
	const LogicalRepRelation *described;
} FeedRelation;

HTAB *
feed_message_relations(void)
{
	return blob_hash_create("pg_quorum feed relations", LogicalRepRelId, FeedRelation, 32,
							CurrentMemoryContext);
}

static void
remember_relation(StringInfo message, HTAB *relations)
{
	MemoryContext old = MemoryContextSwitchTo(GetMemoryChunkContext(relations));
	const LogicalRepRelation *described = logicalrep_read_rel(message);

	((FeedRelation *) hash_search(relations, &described->remoteid, HASH_ENTER, NULL))->described = described;
	MemoryContextSwitchTo(old);
}

static JsonbValue
string_value(char *string)
{
	JsonbValue	value = {.type = jbvString};

	value.val.string.val = string;
	value.val.string.len = (int) strlen(string);
	return value;
}

/* A NULL string becomes JSON's null. */
static void
push_pair(JsonbParseState **state, char *key, char *string)
{
	JsonbValue	name = string_value(key);
	JsonbValue	value = string != NULL ? string_value(string) : (JsonbValue) {.type = jbvNull};

	(void) pushJsonbValue(state, WJB_KEY, &name);
	(void) pushJsonbValue(state, WJB_VALUE, &value);
}

/* Of an old row, the replica identity is all that is known. */
static Datum
row_object(const LogicalRepRelation *rel, const LogicalRepTupleData *row, bool is_old)
{
	JsonbParseState *state = NULL;

	(void) pushJsonbValue(&state, WJB_BEGIN_OBJECT, NULL);
	for (int i = 0; i < row->ncols; i++)
	{
		if (row->colstatus[i] == LOGICALREP_COLUMN_UNCHANGED || (is_old && !bms_is_member(i, rel->attkeys)))
			continue;
		push_pair(&state, rel->attnames[i],
				  row->colstatus[i] != LOGICALREP_COLUMN_NULL ? row->colvalues[i].data : NULL);
	}
	return JsonbPGetDatum(JsonbValueToJsonb(pushJsonbValue(&state, WJB_END_OBJECT, NULL)));
}

/* A message, as far as it has changes. */
typedef struct FeedChange
{
	const char *operation;
	List	   *relids;
	LogicalRepTupleData *old_row;
	LogicalRepTupleData *new_row;
} FeedChange;

static void
store_change(const FeedChange *change, const LogicalRepRelation *rel, Tuplestorestate *to, TupleDesc desc)
{
	Datum		values[FEED_COLUMNS] = {0};
	bool		nulls[FEED_COLUMNS] = {[FEED_LOG_INDEX] = true,[FEED_COMMIT_TIME] = true};

	values[FEED_OPERATION] = CStringGetTextDatum(change->operation);
	values[FEED_SCHEMA] = CStringGetTextDatum(rel->nspname);
	values[FEED_TABLE] = CStringGetTextDatum(rel->relname);
	if (change->old_row != NULL)
		values[FEED_OLD_ROW] = row_object(rel, change->old_row, true);
	if (change->new_row != NULL)
		values[FEED_NEW_ROW] = row_object(rel, change->new_row, false);
	nulls[FEED_OLD_ROW] = change->old_row == NULL;
	nulls[FEED_NEW_ROW] = change->new_row == NULL;
	tuplestore_putvalues(to, desc, values, nulls);
}

int
feed_message_store(StringInfo message, HTAB *relations, Tuplestorestate *to, TupleDesc desc)
{
	LogicalRepTupleData old_row;
	LogicalRepTupleData new_row;
	FeedChange	change = {0};
	bool		has_old_row;
	bool		ignored;

	switch (pq_getmsgbyte(message))
	{
		case LOGICAL_REP_MSG_RELATION:
			remember_relation(message, relations);
			break;
		case LOGICAL_REP_MSG_INSERT:
			change.operation = "insert";
			change.relids = lappend_oid(NIL, logicalrep_read_insert(message, &new_row));
			change.new_row = &new_row;
			break;
		case LOGICAL_REP_MSG_UPDATE:
			change.operation = "update";
			change.relids = lappend_oid(NIL, logicalrep_read_update(message, &has_old_row, &old_row, &new_row));
			change.old_row = has_old_row ? &old_row : &new_row; /* the same key */
			change.new_row = &new_row;
			break;
		case LOGICAL_REP_MSG_DELETE:
			change.operation = "delete";
			change.relids = lappend_oid(NIL, logicalrep_read_delete(message, &old_row));
			change.old_row = &old_row;
			break;
		case LOGICAL_REP_MSG_TRUNCATE:
			change.operation = "truncate";
			change.relids = logicalrep_read_truncate(message, &ignored, &ignored);
			break;
		default:
			break;				/* begin, origin, type, commit */
	}
	foreach_oid(relid, change.relids)
	{
		const FeedRelation *rel = hash_search(relations, &relid, HASH_FIND, NULL);

		if (rel == NULL)
			elog(ERROR, "pgoutput has not described relation %u", relid);
		if (to != NULL)
			store_change(&change, rel->described, to, desc);
	}
	return list_length(change.relids);
}

/* Whatever bytea_output is on this member. */
static char *
hex_form(const bytea *bytes)
{
	return psprintf("\\x%s", as_hex(VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes)));
}

Datum
feed_message_object(const char *prefix, const bytea *content, bool is_text)
{
	JsonbParseState *state = NULL;

	(void) pushJsonbValue(&state, WJB_BEGIN_OBJECT, NULL);
	push_pair(&state, "prefix", pstrdup(prefix));
	push_pair(&state, "content", is_text ? text_to_cstring(content) : hex_form(content));
	return JsonbPGetDatum(JsonbValueToJsonb(pushJsonbValue(&state, WJB_END_OBJECT, NULL)));
}

int
feed_message_store_object(Datum object, Tuplestorestate *to, TupleDesc desc)
{
	Datum		values[FEED_COLUMNS] = {[FEED_OPERATION] = CStringGetTextDatum("message"),[FEED_NEW_ROW] = object};
	bool		nulls[FEED_COLUMNS];

	for (int i = 0; i < FEED_COLUMNS; i++)
		nulls[i] = i != FEED_OPERATION && i != FEED_NEW_ROW;
	if (to != NULL)
		tuplestore_putvalues(to, desc, values, nulls);
	return 1;
}
