/*-------------------------------------------------------------------------
 *
 * prefetch.c
 *		When to prefetch pages, and for which rows of the log.
 *
 * If the tables exceed memory, the origin's sessions wait for the disk side by
 * side, while one process here would wait for one page after the other. So that
 * process looks at a window of the next rows, of which quorum.prefetch_distance
 * may lack pages, and has their pages read together (prefetch_rows.c). Then it
 * applies these rows as usual, and opens the next window. The apply worker's
 * window extends over the following committed entries, up to one that may
 * change the schema. It leaves out the entries of other databases.
 *
 * This is only a hint, and nothing depends on what it has done. It runs in a
 * subtransaction that is always rolled back, which releases its locks at once
 * and absorbs its errors.
 *
 * Windows are opened only after applying has waited for the disk, and so not
 * while the pages are in shared buffers or in the kernel's cache.
 *
 * State is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "apply_entry/prefetch.h"
#include "compat.h"
#include "lib/database_number.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "node/log_cursor.h"
#include "node/node.h"
#include "node/stats.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "settings.h"

/* A read that takes longer has waited for the disk. The kernel's cache answers within a few microseconds. */
#define SLOW_READ_US		40

/*
 * Each microsecond of such a wait pays for prefetching so many rows. Prefetching
 * hides the waits, so the credit runs out now and then, and the next wait renews it.
 */
#define ROWS_PER_WAITED_US	4
#define MAX_CREDIT			4096

/* Rows are timed until so many have read no page. */
#define TIMED_ROWS			1024

/* Rows whose pages are cached do not count for the distance. With them a window is at most so many times as long. */
#define MAX_STRETCH			32

/* The pages that a window reads must still be in shared buffers when its rows are applied. */
#define BUFFERS_PER_ROW		16

/* A window reads this much of later entries at most. A larger entry gets windows when it is applied. */
#define WINDOW_BYTES		((Size) 256 * 1024)

/* A partition that a 'P' record within the window has named. */
typedef struct NamedLeaf
{
	uint32		number;
	Oid			relid;
} NamedLeaf;

typedef struct Window
{
	PrefetchRows *rows;
	int			nrows;
	int			ncold;			/* rows that have requested a page */
	List	   *leaves;			/* NamedLeaf, the latest first */
} Window;

/* The last window has included the entries up to this one, and so many rows after them. */
static uint64 done_index = 0;
static int	done_rows = 0;

static int64 credit = 0;		/* rows that are still worth prefetching */
static int	rows_to_time = 0;
static int64 row_begun_us;		/* valid while rows_to_time is not 0 */
static int64 reads_before_row;

static LogCursor cursor;		/* is further on than the apply worker's own */
static WsRecord *scratch = NULL;

/* ---------- the window ---------- */

static void
name_leaf(Window *window, const WsRecord *record)
{
	NamedLeaf  *leaf = palloc_object(NamedLeaf);
	Oid			schema = get_namespace_oid(pnstrdup(record->leaf_schema.data, record->leaf_schema.len), true);

	leaf->number = record->leaf;
	leaf->relid = get_relname_relid(pnstrdup(record->leaf_name.data, record->leaf_name.len), schema);
	window->leaves = lcons(leaf, window->leaves);
}

/* A partition that the window has not named was named before the first row, in a record that is applied. */
static Oid
leaf_of(const Window *window, uint32 number)
{
	foreach_ptr(const NamedLeaf, leaf, window->leaves)
	{
		if (leaf->number == number)
			return leaf->relid;
	}
	return apply_map_leaf_oid(number);
}

/* Returns false if the window is full. */
static bool
add_row(Window *window, const WsRecord *row)
{
	Oid			root_id = tables_oid_of(row->table_id);
	int			distance = Min(quorum_prefetch_distance, NBuffers / BUFFERS_PER_ROW);
	uint64		requested = prefetch_rows_requested(window->rows);

	if (window->ncold >= distance || window->nrows >= distance * MAX_STRETCH ||
		!prefetch_rows_add(window->rows, row, row->leaf != 0 ? leaf_of(window, row->leaf) : root_id, root_id))
		return false;
	window->ncold += prefetch_rows_requested(window->rows) > requested;
	window->nrows++;
	done_rows++;
	return true;
}

/* Returns false if the window ends before the last record. */
static bool
add_records(Window *window, WsReader *rd)
{
	while (ws_read_record(rd, scratch))
	{
		switch (scratch->type)
		{
			case 'I':
			case 'U':
			case 'D':
				if (!add_row(window, scratch))
					return false;
				break;
			case 'P':
				name_leaf(window, scratch);
				break;
			case 'C':
			case 'T':
			case 'X':
				/* Later rows do not come next, or are not meant for the tables as they are now. */
				return false;
			default:
				break;
		}
	}
	return rd->error == NULL;
}

static bool
read_entry(uint64 index, bool with_data, RlogRecord *entry)
{
	char		error[RLOG_ERROR_LEN];

	return log_cursor_read(&cursor, index, node_commit_index(), with_data, entry, error) == RLOG_OK;
}

/* The window has reached the end of its first entry. */
static void
add_entries_after(Window *window, uint64 first_index)
{
	Size		bytes = 0;

	for (uint64 index = first_index + 1;; index++)
	{
		RlogRecord	entry;
		WsReader	rd;

		done_index = index - 1;
		done_rows = 0;
		if (index > node_commit_index() || !read_entry(index, false, &entry))
			return;
		bytes += sizeof(entry) + entry.len;
		if (bytes > WINDOW_BYTES || !read_entry(index, true, &entry))
			return;
		if (entry.type != RAFT_ENTRY_DATA)
			continue;

		/* The cursor's next read overwrites the entry's bytes. */
		if (!ws_read_open(&rd, memcpy(palloc(entry.len), entry.data, entry.len), entry.len) ||
			(rd.kind == WS_KIND_TRANSACTION && rd.database == my_database_number() && !add_records(window, &rd)))
			return;
	}
}

static void
prefetch_window(const WsRecord *row, const WsReader *rest, uint64 index)
{
	Window		window = {.rows = prefetch_rows_begin()};
	WsReader	rd = *rest;

	if (!add_row(&window, row))
		return;
	done_rows = 0;				/* the caller is past the first row */
	if (add_records(&window, &rd) && index != 0)
		add_entries_after(&window, index);
	WAIT_POINT("prefetch");
	if (WAIT_POINT_IS_SET("prefetch-fails"))
		elog(ERROR, "a test makes prefetching fail");
	prefetch_rows_finish(window.rows);
	stats_add(STAT_PREFETCHED_PAGES, prefetch_rows_requested(window.rows));
}

/*
 * Unlike subxact_try_and_undo(), this also absorbs the errors of a damaged page
 * or a lack of memory, since applying may need neither the page nor the memory.
 */
static void
try_prefetch_window(const WsRecord *row, const WsReader *rest, uint64 index)
{
	Subxact		subxact;

	subxact_begin(&subxact);
	PG_TRY();
	{
		MemoryContextSwitchTo(TopMemoryContext);
		if (scratch == NULL)
			scratch = apply_make_record();
		MemoryContextSwitchTo(CurTransactionContext);
		prefetch_window(row, rest, index);
		subxact_end(&subxact, false);
	}
	PG_CATCH();
	{
		ErrorData  *edata = subxact_catch(&subxact);
		int			category = ERRCODE_TO_CATEGORY(edata->sqlerrcode);

		/* A cancel, or an apply conflict, is meant for the whole transaction. */
		if (category == ERRCODE_OPERATOR_INTERVENTION || category == ERRCODE_TRANSACTION_ROLLBACK)
			ReThrowError(edata);
		elog(DEBUG1, "pg_quorum: could not prefetch pages: %s", edata->message);
		FreeErrorData(edata);
	}
	PG_END_TRY();
}

/* ---------- entry points ---------- */

void
prefetch_before_row(const WsRecord *row, const WsReader *rest, uint64 index)
{
	if (index == 0 || index > done_index)
	{
		if (done_rows > 0)
			done_rows--;
		else if ((credit > 0 || quorum_debug_always_busy) && quorum_prefetch_distance > 0)
			try_prefetch_window(row, rest, index);
	}
	reads_before_row = pgBufferUsage.shared_blks_read;
	if (rows_to_time > 0)
		row_begun_us = node_monotonic_us();
}

void
prefetch_after_row(void)
{
	int64		reads = pgBufferUsage.shared_blks_read - reads_before_row;
	int64		took_us = reads > 0 && rows_to_time > 0 ? node_monotonic_us() - row_begun_us : 0;

	if (took_us > reads * SLOW_READ_US)
		credit = Min(credit + took_us * ROWS_PER_WAITED_US, MAX_CREDIT);
	else if (credit > 0)
		credit--;
	rows_to_time = reads > 0 ? TIMED_ROWS : Max(rows_to_time - 1, 0);
}

void
prefetch_close_idle_reader(void)
{
	log_cursor_close_if_idle(&cursor);
}

void
prefetch_forget_log(void)
{
	log_cursor_close(&cursor);
	done_index = 0;
	done_rows = 0;
}
