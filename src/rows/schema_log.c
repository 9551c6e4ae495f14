/*-------------------------------------------------------------------------
 *
 * schema_log.c
 *		See schema_log.h.
 *
 * A row holds a write set without keys and rows: the entry's statements, and
 * the truncations between them.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/indexing.h"
#include "catalog/pg_inherits.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "lib/shared_part.h"
#include "rows/store/apply.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "node/node.h"
#include "rows/schema_log.h"
#include "rows/writeset_put.h"

/* In TopTransactionContext, and gone with it. */
typedef struct NotedStatements
{
	MemoryContextCallback forget;
	StringInfoData value;		/* a bytea, its headers still blank */
	uint32		nrecords;
	uint32		origin;
	bool		is_replay;
	List	   *released;
	Oid			own_rows;
} NotedStatements;

static NotedStatements *noted = NULL;

/* The last entry that any database has stored since the server's start. Only the process that is next in commit order writes it. */
static pg_atomic_uint64 *latest_of_server = NULL;

static const TableShape schema_log_shape = {true, {INT8OID, TIMESTAMPTZOID, INT8OID, BYTEAOID}};

void
schema_log_shmem_init(void)
{
	if (shared_part(&latest_of_server, "pg_quorum schema log", sizeof(*latest_of_server)))
		pg_atomic_init_u64(latest_of_server, 0);
}

uint64
schema_log_latest_of_server(void)
{
	return Max(pg_atomic_read_u64(latest_of_server), node_start_index());
}

static void
forget_noted(void *arg)
{
	noted = NULL;
}

static void
begin_noting(void)
{
	MemoryContext old;

	if (noted != NULL)
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	noted = palloc0_object(NotedStatements);
	noted->forget.func = forget_noted;
	MemoryContextRegisterResetCallback(TopTransactionContext, &noted->forget);
	initStringInfo(&noted->value);
	appendStringInfoSpaces(&noted->value, VARHDRSZ + WS_HEADER_SIZE);
	MemoryContextSwitchTo(old);
}

/* Commands have no settings. They change only what a table sync copies. */
bool
schema_log_keeps(const WsRecord *record)
{
	return record->type == 'X' && record->nsettings > 0;
}

void
schema_log_note(WsReader reader, uint32 origin)
{
	WsRecord   *record = apply_make_record();

	for (size_t start = reader.pos; ws_read_record(&reader, record); start = reader.pos)
	{
		if (schema_log_keeps(record))
			begin_noting();
		else if (record->type != 'T' || noted == NULL)
			continue;
		appendBinaryStringInfo(&noted->value, (const char *) reader.data + start, (int) (reader.pos - start));
		noted->nrecords++;
		noted->origin = origin;
	}
}

bool
schema_log_has_notes(void)
{
	return noted != NULL && noted->nrecords > 0;
}

/*
 * A stored log can have entries of version 1.0, which members of that version have applied without
 * keeping them. Such a cluster has no row in quorum._version. All earlier entries are committed by
 * now, so each member finds the same.
 */
static bool
is_kept_by_all(void)
{
	return internal_sql_has_rows(relid_by_name("quorum", "_version"));
}

/* Without the executor: in a session, the transaction is decided already. */
void
schema_log_store(uint64 index, TimestampTz committed)
{
	Datum		values[4];
	bool		nulls[lengthof(values)] = {false};
	Relation	rel;

	if (!schema_log_has_notes() || !is_kept_by_all())
		return;
	pg_atomic_write_u64(latest_of_server, index);
	SET_VARSIZE(noted->value.data, noted->value.len);
	ws_encode_header((uint8 *) VARDATA(noted->value.data), 0, 0, noted->nrecords, 0);
	values[0] = Int64GetDatum((int64) index);
	values[1] = TimestampTzGetDatum(committed);
	values[2] = Int64GetDatum(noted->origin);
	values[3] = PointerGetDatum(noted->value.data);

	PushActiveSnapshot(GetLatestSnapshot());	/* for TOAST */
	rel = own_table_check(table_open(relid_by_name("quorum", "_schema_log"), RowExclusiveLock),
						  &schema_log_shape);
	CatalogTupleInsert(rel, own_table_form_tuple(rel, lengthof(values), values, nulls));
	table_close(rel, NoLock);
	PopActiveSnapshot();
	noted->nrecords = 0;
}

/* ---------- while a catch-up runs the missed statements ---------- */

/* Until the end of the transaction. */
void
schema_log_begin_replay(void)
{
	Assert(noted == NULL);
	begin_noting();
	noted->is_replay = true;
}

bool
schema_log_is_replaying(void)
{
	return noted != NULL && noted->is_replay;
}

void
schema_log_note_release(Oid relid)
{
	MemoryContext old;

	if (!schema_log_is_replaying() || !OidIsValid(relid))
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	noted->released = list_concat(noted->released, find_all_inheritors(relid, NoLock, NULL));
	MemoryContextSwitchTo(old);
}

List *
schema_log_released(void)
{
	Assert(schema_log_is_replaying());
	return noted->released;
}

void
schema_log_note_own_rows(Oid relid)
{
	Assert(schema_log_is_replaying());
	noted->own_rows = relid;
}

Oid
schema_log_own_rows(void)
{
	return schema_log_is_replaying() ? noted->own_rows : InvalidOid;
}
