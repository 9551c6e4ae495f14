/*-------------------------------------------------------------------------
 *
 * log_search.c
 *		See log_search.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "node/log_cursor.h"
#include "rows/store/apply.h"
#include "repair/log_search.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/schema_log.h"
#include "rows/writeset_put.h"

#define ARRIVAL_US		(10 * USECS_PER_SEC)
#define ARRIVAL_POLL_MS	5

WsRecord *
log_search_record(void)
{
	static WsRecord *record = NULL;
	MemoryContext old;

	if (record == NULL)
	{
		old = MemoryContextSwitchTo(TopMemoryContext);
		record = apply_make_record();
		MemoryContextSwitchTo(old);
	}
	return record;
}

static bool
has_exclusive_key(const WsReader *rd, uint64 key)
{
	for (uint32_t i = 0; i < rd->nkeys; i++)
		if (ws_read_key(rd, i).key == key)
			return ws_read_key(rd, i).exclusive;
	return false;
}

bool
log_search_excludes_table(const WsReader *rd, uint32 table_id)
{
	return has_exclusive_key(rd, keys_seed(table_id, 'T'));
}

static bool
has_statement(const RlogRecord *entry, uint32 table_id)
{
	WsRecord   *record = log_search_record();
	WsReader	rd;

	if (entry->type != RAFT_ENTRY_DATA || !ws_read_open(&rd, entry->data, entry->len) || rd.kind != WS_KIND_TRANSACTION)
		return false;
	if (my_database_number() != HOME_DATABASE && has_exclusive_key(&rd, ws_database_key(my_database_number())))
		return true;
	if (table_id != 0 && !log_search_excludes_table(&rd, table_id))
		return false;
	while (ws_read_record(&rd, record))
	{
		if (schema_log_keeps(record))
			return true;
	}
	return false;
}

/* Sets *index to the entry that it has found, or could not read yet. */
static bool
search_arrived(uint64 *index, uint64 last, uint32 table_id)
{
	RlogReader *reader = log_open_reader();
	uint64		durable = node_durable_commit_index();
	uint64		committed = Min(last, durable);
	char		error[RLOG_ERROR_LEN];
	RlogRecord	entry;
	bool		found = false;

	if (reader == NULL)
		return false;
	while (!found && *index <= committed && rlog_reader_get(reader, *index, committed, &entry, error) == RLOG_OK)
	{
		found = has_statement(&entry, table_id);
		*index += !found;
	}
	rlog_reader_close(reader);
	return found;
}

uint64
log_search_statement(uint64 first, uint64 last, uint32 table_id)
{
	int64		deadline_us = node_monotonic_us() + ARRIVAL_US;

	while (!search_arrived(&first, last, table_id))
	{
		if (first > last)
			return 0;
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("entry " UINT64_FORMAT " of the log has not reached this member", first)));
		node_pause(ARRIVAL_POLL_MS);
	}
	return first;
}
