/*-------------------------------------------------------------------------
 *
 * apply_parallel.c
 *		Distributes a backlog of bulk changes over parallel apply workers.
 *
 * A small transaction costs its session ten times what it costs the apply
 * worker. A bulk change costs both about the same, so a few sessions can
 * outrun one process.
 *
 * When the apply worker falls behind on such entries it plans a group:
 * consecutive committed entries that only change rows of its database. It keeps
 * the first large one. Each further large entry goes to an idle parallel worker, if its
 * keys conflict with no earlier entry of the group. That worker acts as an
 * ahead session does (apply_ahead.c): it commits when the apply worker reaches
 * the entry, and after any failure the apply worker applies the entry itself.
 * This also covers the dependencies that have no key, such as on a new row of
 * a table without one.
 *
 * State is private to the process; what is shared is in apply_handover.c.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "rows/store/apply_handover.h"
#include "apply/apply_worker.h"
#include "lib/background_job.h"
#include "node/log_cursor.h"

#define LARGE_BYTES		(quorum_debug_always_busy ? 1 : 16 * 1024)
#define MIN_BACKLOG		(quorum_debug_always_busy ? 1 : 16) /* entries */
#define GROUP_ENTRIES	64
#define GROUP_BYTES		(16 * 1024 * 1024)

static LogCursor cursor;		/* runs ahead of the apply worker's own */
static uint64 planned_index = 0;	/* end of the last group */

bool
parallel_read_entry(uint64 index, RlogRecord *entry)
{
	char		error[RLOG_ERROR_LEN];

	return log_cursor_read(&cursor, index, node_commit_index(), false, entry, error) == RLOG_OK &&
		entry->type == RAFT_ENTRY_DATA && entry->len <= GROUP_BYTES &&
		log_cursor_read(&cursor, index, node_commit_index(), true, entry, error) == RLOG_OK;
}

void
parallel_close_reader(void)
{
	log_cursor_close(&cursor);
	planned_index = 0;
}

/* They exit when idle. Without a free slot of max_worker_processes there are fewer. */
static void
start_parallel_workers(void)
{
	static BackgroundWorkerHandle *workers[MAX_PARALLEL_APPLY_WORKERS];

	for (int i = 0; i < quorum_max_parallel_apply_workers; i++)
		(void) jobworker_ensure(&workers[i], "pg_quorum parallel apply worker",
								"parallel_apply_main");
}

/* Leaves a copy of the entry's keys in *keys. False: it does more than change rows of this database. */
static bool
read_keys(const RlogRecord *entry, WsRecord *scratch, WsReader *keys)
{
	WsReader	rd;

	if (!ws_read_open(&rd, entry->data, entry->len) || rd.kind != WS_KIND_TRANSACTION || (rd.flags & WS_FLAG_ALONE) != 0 ||
		rd.database != my_database_number())
		return false;
	*keys = rd;
	keys->data = memcpy(palloc(rd.pos), rd.data, rd.pos);
	while (ws_read_record(&rd, scratch))
		if (strchr("MPIUD", scratch->type) == NULL)
			return false;
	return rd.error == NULL;
}

bool
parallel_is_wanted(const RlogRecord *entry)
{
	return entry->len >= LARGE_BYTES && entry->index > planned_index && quorum_max_parallel_apply_workers > 0 &&
		node_commit_index() >= entry->index + MIN_BACKLOG;
}

void
parallel_plan(uint64 first, WsRecord *scratch)
{
	WsReader	group[GROUP_ENTRIES];
	uint64		last = node_apply_run_end(first, first + GROUP_ENTRIES - 1);
	Size		bytes = 0;
	int			nlarge = 0;

	Assert(first > planned_index);
	Assert(last < first + GROUP_ENTRIES);
	start_parallel_workers();
	for (int n = 0; first + n <= last && nlarge <= quorum_max_parallel_apply_workers && bytes < GROUP_BYTES; n++)
	{
		RlogRecord	entry;
		RaftXactId	xact_id;
		bool		depends = false;

		planned_index = first + n;
		if (!parallel_read_entry(first + n, &entry) || !read_keys(&entry, scratch, &group[n]))
			return;
		bytes += entry.len;
		if (entry.len < LARGE_BYTES || nlarge++ == 0)
			continue;
		for (int i = 0; i < n && !depends; i++)
			depends = ws_keys_conflict(&group[i], &group[n], first + n);
		memcpy(&xact_id, entry.xact_id, sizeof(xact_id));
		if (!depends && !handover_assign(xact_id, entry.index))
			return;
	}
}
