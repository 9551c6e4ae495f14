/*-------------------------------------------------------------------------
 *
 * async_entry.c
 *		Puts batches into the log, and commands into batches.
 *
 * The apply worker of every member, this one's too, only files the batch in
 * quorum.async_batch. So no row lock on an asynchronous table delays a
 * synchronous commit.
 *
 * The entry has the shared key of each table that it changes, and a schema
 * change has the exclusive one. So certification refuses a batch whose sender
 * has not applied the schema change, and a schema change whose session has not
 * merged the batch. Batches wait while a DDL lock is held, so that the latter
 * is rare. That session has the merge lock, too, so it cannot let a batch of
 * another table go first (async_order.c). A batch that uses the catalog therefore
 * waits for the DDL lock of any asynchronous table, and is refused by it.
 *
 * A late batch changes a table that has become synchronous. The apply worker
 * merges it at its place in the log, and the entry also has the table's
 * exclusive key: transactions that have not seen it are refused.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/inval.h"

#include "rows/locks/ddl_lock.h"
#include "features/async/async_change.h"
#include "features/async/async_tables.h"
#include "rows/capture.h"
#include "rows/internal_entry.h"
#include "rows/tables.h"
#include "node/node.h"
#include "rows/writeset_put.h"

PG_FUNCTION_INFO_V1(quorum_async_submit);
PG_FUNCTION_INFO_V1(quorum_async_put_command);

/* A key whose snapshot index is so far ahead is never the cause of a refusal. */
#define NEVER_REFUSED	((uint64) 1 << 30)

uint64		async_batch_read_at = 0;

/* Writes the header and the keys. Returns whether the batch is late. */
static bool
put_batch_keys(StringInfo to, const List *table_ids, const List *other_ids, uint64 snapshot_index)
{
	uint64		ahead = snapshot_index + NEVER_REFUSED;
	WsKey	   *keys = palloc_array(WsKey, 4 * list_length(table_ids) + list_length(other_ids) + 1);
	bool		late = false;
	int			n = 0;

	AcceptInvalidationMessages();
	foreach_int(table_id, other_ids)
		keys[n++] = (WsKey) {
			keys_of_member(keys_seed(table_id, 'T'), KEYS_ANY_MEMBER), snapshot_index, false
		};
	foreach_int(table_id, table_ids)
	{
		Oid			relid = tables_oid_of(table_id);
		uint64		table_key = keys_seed(table_id, 'T');

		keys[n++] = (WsKey)
		{
			table_key, snapshot_index, false
		};
		keys[n++] = (WsKey)
		{
			keys_of_member(table_key, KEYS_ANY_MEMBER), snapshot_index, false
		};
		if (OidIsValid(relid) && !tables_is_asynchronous_oid(relid))
		{
			keys[n++] = (WsKey)
			{
				table_key, ahead, true
			};
			keys[n++] = (WsKey)
			{
				keys_seed(table_id, 'K'), ahead, true
			};
			late = true;
		}
	}
	if (late)					/* stands for the merge lock
								 * (features/async/async_settle.c) */
		keys[n++] = (WsKey)
	{
		keys_seed(0, 'C'), ahead, false
	};
	ws_put_head(to, HOME_DATABASE, 0, keys, n);
	return late;
}

/*
 * _async_submit(batch, seen, table_ids, changes) - returns the entry's index, or NULL
 * if the batch has to be submitted again.
 */
Datum
quorum_async_submit(PG_FUNCTION_ARGS)
{
	ArrayType  *ids = PG_GETARG_ARRAYTYPE_P(2);
	bytea	   *changes = PG_GETARG_BYTEA_PP(3);
	StringInfo	head = makeStringInfo();
	List	   *table_ids = NIL;
	List	   *other_ids = NIL;
	NodePart	parts[2];
	NodeAnswer	answer;
	bool		late;

	for (int i = 0; i < ArrayGetNItems(ARR_NDIM(ids), ARR_DIMS(ids)); i++)
		table_ids = lappend_int(table_ids, ((const int32 *) ARR_DATA_PTR(ids))[i]);
	if (async_tables_using_catalog(table_ids, USES_CODE) != NIL)
		other_ids = list_difference_int(tables_asynchronous_ids(), table_ids);
	if (ddl_lock_is_held(table_ids) || ddl_lock_is_held(other_ids))
		PG_RETURN_NULL();

	late = put_batch_keys(head, table_ids, other_ids, async_batch_read_at);
	appendStringInfoChar(head, 'B');
	ws_put_fixed(head, late, 1);
	ws_put_fixed(head, PG_GETARG_INT64(0), 8);
	ws_put_fixed(head, PG_GETARG_INT64(1), 8);
	ws_put_varint(head, VARSIZE_ANY_EXHDR(changes));
	parts[0] = (NodePart)
	{
		head->data, head->len
	};
	parts[1] = (NodePart)
	{
		VARDATA_ANY(changes), VARSIZE_ANY_EXHDR(changes)
	};
	if (propose(node_next_xact_id(), parts, lengthof(parts), ANY_VERDICT, &answer) == NODE_COMMITTED)
		PG_RETURN_INT64(answer.index);
	if (answer.verdict == NODE_TOO_LARGE || answer.verdict == NODE_NO_ROOM)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("no room for a batch of %zu bytes of asynchronous changes", parts[1].len)));
	PG_RETURN_NULL();
}

/* _async_put_command(row_id, json) - it travels like a change of a row */
Datum
quorum_async_put_command(PG_FUNCTION_ARGS)
{
	async_change_record(PG_GETARG_INT64(0), FirstCommandId, NULL, text_to_cstring(PG_GETARG_TEXT_PP(1)), NULL, NULL, false);
	PG_RETURN_VOID();
}
