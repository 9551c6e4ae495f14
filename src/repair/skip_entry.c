/*-------------------------------------------------------------------------
 *
 * skip_entry.c
 *		quorum.skip_entry(): the last resort for an entry that cannot be
 *		applied.
 *
 * The decision is itself a log entry, quorum._skip_entry(index, node, ...). An
 * apply worker that has stopped at `index` reads ahead to find it, and then
 * treats `index` as a no-op. The decision thus survives crashes, reaches
 * members that are down, and works even if every member has stopped at the
 * same entry.
 *
 * When the decision is later applied in log order, all members mark the
 * affected tables as differing on the members that skipped
 * (quorum.difference). Until the mark is cleared, those members have no vote
 * in quorum.verify() and are not used as a repair source.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "compat.h"
#include "ddl/values/view_rows.h"
#include "node/databases/databases.h"
#include "node/status.h"
#include "lib/format.h"
#include "node/log_cursor.h"
#include "node/node.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "log/rlog.h"
#include "repair/skip_entry.h"
#include "repair/log_search.h"
#include "copy/unverified.h"
#include "rows/internal_entry.h"
#include "rows/large/large_object.h"
#include "rows/large/staged_rows.h"

PG_FUNCTION_INFO_V1(quorum_skip_entry);
PG_FUNCTION_INFO_V1(quorum_do_skip_entry);

#define SEARCH_ENTRIES	5000	/* in one call */
#define SKIP_WAIT_US	INT64CONST(30000000)

/* ---------- reading the log ---------- */

/* Does this entry tell this member to skip entry `index`? */
static bool
orders_skip(const RlogRecord *entry, uint64 index)
{
	WsRecord   *record = log_search_record();
	WsReader	rd;
	char		buf[128];
	size_t		at;
	unsigned long long which;
	unsigned int node;

	if (entry->type != RAFT_ENTRY_DATA || !ws_stands_alone(entry->data, entry->len) ||
		!ws_read_open(&rd, entry->data, entry->len) || rd.kind != WS_KIND_TRANSACTION ||
		!ws_read_record(&rd, record) || record->type != 'X' || record->role.len != 0)
		return false;
	if (log_command_of(record->statement.data, record->statement.len, &at) != LOG_SKIP_ENTRY)
		return false;
	snprintf(buf, sizeof(buf), "%.*s", (int) (record->statement.len - at), record->statement.data + at);
	return sscanf(buf, "%llu, %u,", &which, &node) == 2 &&
		which == index && (node == 0 || node == node_id());
}

bool
skip_is_ordered(uint64 index)
{
	/* of the entry in question; searched up to here */
	static uint64 about = 0;
	static uint64 searched;
	static bool ordered;
	static LogCursor cursor;
	uint64		last = node_durable_commit_index();
	RlogRecord	entry;
	char		error[RLOG_ERROR_LEN];

	if (about != index)
	{
		about = index;
		searched = index;
		ordered = false;
		log_cursor_close(&cursor);	/* a table sync may have come between */
	}
	for (int i = 0; i < SEARCH_ENTRIES && !ordered && searched < last; i++)
	{
		/* committed, but maybe not here yet */
		if (log_cursor_read(&cursor, searched + 1, last, true, &entry, error) != RLOG_OK)
		{
			log_cursor_close(&cursor);
			break;
		}
		ordered = orders_skip(&entry, index);
		searched++;
	}
	return ordered;
}

/* ---------- what the entry had changed ---------- */

static List *
tables_of_statement(const WsReader *rd, List *ids)
{
	foreach_ptr(char, id, internal_sql_column("SELECT table_id FROM quorum.replicated_table"))
	{
		const int	table_id = pg_strtoint32(id);

		if (log_search_excludes_table(rd, (uint32) table_id))
			ids = list_append_unique_int(ids, table_id);
	}
	return ids;
}

static bool
has_large_object(WsReader rd)
{
	WsRecord   *record = log_search_record();
	WsReader	chunk = {0};

	while (staged_read_record(&rd, &chunk, record))
		if (record->type == 'L')
			return true;
	return false;
}

/* A chunk that cannot be read may be the very reason for skipping. */
static bool
may_change_large_objects(const WsReader *rd)
{
	Subxact		subxact;
	volatile bool may;

	subxact_begin(&subxact);
	PG_TRY();
	{
		may = has_large_object(*rd);
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		ErrorData  *edata = subxact_catch(&subxact);

		if (ERRCODE_TO_CATEGORY(edata->sqlerrcode) == ERRCODE_OPERATOR_INTERVENTION)
			ReThrowError(edata);
		may = internal_sql_value("SELECT 1 FROM quorum.replicated_database") != NULL;
	}
	PG_END_TRY();
	return may;
}

/* The numbers of the tables that it changes, as an array's elements. */
static char *
tables_of(WsReader *rd)
{
	WsRecord   *record = log_search_record();
	List	   *ids = may_change_large_objects(rd) ? list_make1_int(LARGE_OBJECTS_TABLE_ID) : NIL;
	StringInfoData text;

	while (ws_read_record(rd, record))
	{
		switch (record->type)
		{
			case 'I':
			case 'U':
			case 'D':
				if (ids == NIL || llast_int(ids) != (int) record->table_id)
					ids = list_append_unique_int(ids, (int) record->table_id);
				break;
			case 'C':
			case 'T':
				for (uint32_t i = 0; i < record->ntables; i++)
					ids = list_append_unique_int(ids, (int) record->table_ids[i]);
				break;
			case 'X':
				if (log_command_of(record->statement.data, record->statement.len, NULL) ==
					LOG_FILL_VIEW)
					ids = list_append_unique_int(ids, VIEWS_TABLE_ID);
				ids = tables_of_statement(rd, ids);
				break;
			default:
				break;
		}
	}
	initStringInfo(&text);
	foreach_int(id, ids)
		appendStringInfo(&text, "%s%d", text.len > 0 ? ", " : "", id);
	return text.data;
}

/* Returns NULL if the entry is of another database, whose number is then in *database. */
static char *
read_changed_tables(uint64 index, bool everywhere, DatabaseNumber *database)
{
	RlogReader *reader = log_open_reader();
	char		error[RLOG_ERROR_LEN] = "";
	char	   *tables = NULL;
	RlogRecord	entry;
	WsReader	rd;

	if (reader == NULL || rlog_reader_get(reader, index, node_durable_commit_index(), &entry, error) != RLOG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not read entry " UINT64_FORMAT " of the log", index),
				 error[0] ? errdetail("%s.", error) : 0));
	*database = entry.type == RAFT_ENTRY_DATA ? ws_database_of(entry.data, entry.len) : HOME_DATABASE;
	if (*database == my_database_number() && entry.type == RAFT_ENTRY_DATA && ws_read_open(&rd, entry.data, entry.len) &&
		rd.kind == WS_KIND_TRANSACTION)
		tables = tables_of(&rd);
	rlog_reader_close(reader);
	if (*database != my_database_number() && list_member_oid(further_databases(), *database))
		return NULL;
	if (*database != my_database_number() && !everywhere)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE),
				 errmsg("entry " UINT64_FORMAT " is of a database that this member does not have", index),
				 errhint("Use quorum.rebuild(). If no member has that database, use quorum.skip_entry(..., everywhere => true).")));
	if (tables == NULL && !everywhere)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("entry " UINT64_FORMAT " is not a transaction, and all members must agree on it", index),
				 errhint("Use quorum.skip_entry(..., everywhere => true).")));
	return tables ? tables : "";
}

/* ---------- quorum.skip_entry ---------- */

static void
require_stopped_at(uint64 index)
{
	uint64		stopped = member_stopped_index();

	if (stopped == index)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 stopped == 0 ? errmsg("this member is applying the log, so there is nothing to skip") :
			 errmsg("this member is stopped at entry " UINT64_FORMAT " of the log, not at " UINT64_FORMAT, stopped, index),
			 errhint("Call it on a member that quorum.members shows with this stopped_index.")));
}

/* A member of the right version can apply such an entry, so nothing need be lost. */
static void
refuse_if_newer(uint64 index)
{
	char		detail[NODE_DETAIL_LEN];

	if ((node_get_apply_detail(detail) & CAUSE_NEWER_FORMAT) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("entry " UINT64_FORMAT " of the log was " WRITTEN_BY_NEWER, index),
				 errdetail("It can be skipped only with everywhere => true, in case no version can apply it."),
				 errhint(NEWER_HINT)));
}

/* Members that have not applied it: this one, or all of those. Two arrays' elements. */
static void
members_without(uint64 index, bool everywhere, StringInfo ids, StringInfo names)
{
	ListCell   *lc;

	foreach(lc, internal_sql_rows("SELECT node_id, node_name FROM quorum._members() "
								  "WHERE node_id = $1 OR ($2 AND coalesce(applied_index, 0) < $3)",
								  SQL_INT8(node_id()), SQL_BOOL(everywhere), SQL_INT8(index)))
	{
		char	  **row = lfirst(lc);
		const char *comma = ids->len > 0 ? ", " : "";

		if (node_names_witness(row[1]))
			continue;			/* no comparison would clear its marks */
		appendStringInfo(ids, "%s%s", comma, row[0]);
		appendStringInfo(names, "%s%s", comma, quote_literal_cstr(row[1]));
	}
}

/*
 * Only the entry's database knows its tables, and keeps their marks. The reason travels as UTF-8,
 * since that database can have another encoding.
 */
static void
skip_in_database(DatabaseNumber database, uint64 index, const char *reason, bool everywhere)
{
	const char *hex = internal_sql_value("SELECT encode(convert_to($1, 'UTF8'), 'hex')", SQL_TEXT(reason));

	(void) database_visit(database, visit_with_sql,
						  psprintf("SELECT quorum.skip_entry(" UINT64_FORMAT ", convert_from(decode('%s', 'hex'), 'UTF8'), '%d')",
								   index, hex, everywhere));
}

/*
 * quorum.skip_entry(index, reason, everywhere): skip the entry at which the
 * apply worker has stopped, here or on every member stopped there.
 */
Datum
quorum_skip_entry(PG_FUNCTION_ARGS)
{
	uint64		index = (uint64) PG_GETARG_INT64(0);
	char	   *reason = text_to_cstring(PG_GETARG_TEXT_PP(1));
	bool		everywhere = PG_GETARG_BOOL(2);
	StringInfoData ids;
	StringInfoData names;
	char	   *tables;
	char	   *order;
	NodeAnswer	answer;
	DatabaseNumber database;

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to skip an entry of the log")));
	node_require(NEED_MEMBERSHIP);
	require_stopped_at(index);
	if (!everywhere)
		refuse_if_newer(index);
	tables = read_changed_tables(index, everywhere, &database);
	if (tables == NULL)
	{
		skip_in_database(database, index, reason, everywhere);
		PG_RETURN_VOID();
	}
	initStringInfo(&ids);
	initStringInfo(&names);
	members_without(index, everywhere, &ids, &names);
	order = log_command(LOG_SKIP_ENTRY, UINT64_FORMAT ", %u, %s, ARRAY[%s]::int[], ARRAY[%s]::bigint[], ARRAY[%s]::text[]",
						index, everywhere ? 0 : node_id(), quote_literal_cstr(reason), tables, ids.data, names.data);

	/* The verdict arrives only when most of the backlog is applied, which may take any time. */
	(void) logentry_propose(node_next_xact_id(), order, VERDICT(NODE_UNKNOWN), &answer);
	if (!node_wait_applied(index, node_monotonic_us() + SKIP_WAIT_US))
		ereport(WARNING,
				(errmsg("the entry has not been skipped yet"),
				 errhint("It will be skipped once a majority has the order; see quorum.members.")));
	PG_RETURN_VOID();
}

/*
 * _skip_entry(index, node, reason, tables, nodes, names) - part of the log.
 */
Datum
quorum_do_skip_entry(PG_FUNCTION_ARGS)
{
	Oid			types[] = {INT8OID, TEXTOID, INT4ARRAYOID, INT8ARRAYOID, TEXTARRAYOID};
	Datum		values[] = {PG_GETARG_DATUM(0), PG_GETARG_DATUM(2), PG_GETARG_DATUM(3),
	PG_GETARG_DATUM(4), PG_GETARG_DATUM(5)};
	SavedRole	saved;

	logentry_require_applying("_skip_entry");
	internal_sql_begin(&saved);
	internal_sql_run("INSERT INTO quorum.difference (table_id, node_id, node_name, log_index, key_ranges, skipped) "
					 "SELECT t, n, m, $1, '{true}', $2 FROM unnest($3) t, unnest($4, $5) AS d (n, m) "
					 "ON CONFLICT (table_id, node_id) DO UPDATE SET skipped = excluded.skipped",
					 lengthof(types), types, values, NULL, SPI_OK_INSERT);

	/* Until the next comparison of schemas (schema_check.c), which such a row brings about. */
	internal_sql_run("INSERT INTO quorum._schema_difference "
					 "SELECT n, 'the schema change of entry ' || entry, 'was skipped' "
					 "FROM quorum._schema_log, unnest($4) n "
					 "WHERE entry = $1 AND (SELECT count(*) FROM quorum._members()) > 1",
					 lengthof(types), types, values, NULL, SPI_OK_INSERT);
	if (PG_GETARG_INT64(1) == 0)
		internal_sql_run("UPDATE quorum._schema_log SET statements = '' WHERE entry = $1 "
						 "AND statements IS NOT NULL", 1, types, values, NULL, SPI_OK_UPDATE);
	internal_sql_end(&saved);
	unverified_note_marks(PG_GETARG_DATUM(3));
	ereport(LOG,
			(errmsg("pg_quorum: entry " UINT64_FORMAT " of the log was skipped by an administrator: %s",
					(uint64) PG_GETARG_INT64(0), TextDatumGetCString(PG_GETARG_DATUM(2))),
			 errhidecontext(true)));
	PG_RETURN_VOID();
}
