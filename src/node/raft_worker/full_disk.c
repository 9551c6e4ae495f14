/*-------------------------------------------------------------------------
 *
 * full_disk.c
 *		Lets the cluster free space when the disks of its members are full.
 *
 * One server can drop a table on a full disk.  A member needs space for that in two places.
 *
 * The entry must fit into the logs of a majority.  While a majority has space, a leader with a full
 * disk simply hands over.  Otherwise it goes on with the rest of its segment (node/log_room.h).
 *
 * Each member must also apply the entry.  That adds a row to quorum._schema_log, and the member may
 * have stopped at earlier rows that did not fit.  Its reserve (lib/disk_reserve.h) is for this.  We
 * release the reserve only when the log has an entry that frees space, since the clients that have
 * filled the disk would otherwise use it up before an administrator could drop a table.  The
 * exception is a log that takes no entries any more, and so would never get that one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/disk_reserve.h"
#include "node/log_room.h"
#include "node/raft_worker/worker.h"

/* A member reports its room at once when that has changed by this much. */
#define REPORT_STEP_BYTES	(UINT64CONST(256) * 1024)

/* The search of the log reads this much at a time, so that heartbeats are not delayed. */
#define SEARCH_STEP_BYTES	((Size) 4 * 1024 * 1024)

static bool disk_is_full = false;

/* ---------- room in the log ---------- */

static uint64
own_room(const Worker *w)
{
	return w->health == RLOG_NO_SPACE ? rlog_room(w->log) : LOG_ROOM_AMPLE;
}

static uint64
reported_room(const NodeReport *report)
{
	return report->lacks_log_space ? report->log_room : LOG_ROOM_AMPLE;
}

/* The most that fits into the logs of a majority.  If none is reached, space is not the trouble. */
static uint64
cluster_room(Worker *w)
{
	uint64		rooms[RAFT_MAX_MEMBERS];	/* of reached voters, descending */
	int			nreached = 0;
	int			nvoters = 0;

	foreach_voter(m, raft_conf(w->raft))
	{
		const uint32 id = m->id;
		const PeerInfo *peer = peer_find(w, id);
		uint64		room;
		int			at;

		nvoters++;
		if (id != w->id && (peer == NULL || !peer_is_up(w, id)))
			continue;
		room = id == w->id ? own_room(w) : reported_room(&peer->report);
		for (at = nreached++; at > 0 && rooms[at - 1] < room; at--)
			rooms[at] = rooms[at - 1];
		rooms[at] = room;
	}
	return nreached > nvoters / 2 ? rooms[nvoters / 2] : LOG_ROOM_AMPLE;
}

void
full_disk_review_room(Worker *w)
{
	uint64		room = LOG_ROOM_AMPLE;

	if (w->state == WORKER_RUNNING)
	{
		if (own_room(w) / REPORT_STEP_BYTES != reported_room(&w->report) / REPORT_STEP_BYTES)
			w->ping_us = w->report_us = w->now_us;
		room = cluster_room(w);
	}
	if (room != pg_atomic_read_u64(&node_shared->log_room))
		pg_atomic_write_u64(&node_shared->log_room, room);
}

void
full_disk_fill_report(const Worker *w, NodeReport *report)
{
	report->lacks_log_space = w->health == RLOG_NO_SPACE;
	report->log_room = report->lacks_log_space ? own_room(w) : 0;
}

bool
full_disk_allows_append(const Worker *w)
{
	return w->health == RLOG_OK ||
		(w->health == RLOG_NO_SPACE && log_room_is_short() && log_room_suffices(own_room(w), 0, true));
}

/*
 * Sessions have checked this before, but several of them can count on the same room, and members of
 * earlier versions do not check.  One entry that does not fit would block the log for all others.
 */
bool
full_disk_allows_proposal(const Worker *w, const RaftBuf *data)
{
	return !log_room_is_short() ||
		log_room_suffices(Min(own_room(w), pg_atomic_read_u64(&node_shared->log_room)), data->len,
						  !kind_of(data->data, data->len)->changes_no_rows);
}

/* The peer must have far more room, or members with full disks would pass the lead around. */
bool
full_disk_disqualifies(const Worker *w, const PeerInfo *peer)
{
	return peer->report.lacks_log_space &&
		peer->report.log_room / 2 <= Max(own_room(w), REPORT_STEP_BYTES);
}

/* ---------- the reserve ---------- */

void
full_disk_note_entry(const void *data, Size len)
{
	WsReader	reader;

	if (disk_is_full && ws_read_open(&reader, data, len) && reader.kind == WS_KIND_TRANSACTION &&
		space_effect_of(&reader) == SPACE_DROPS && disk_reserve_release())
		ereport(LOG,
				(errmsg("this member's disk is full, so its reserve is released for an entry that frees space"),
				 errdetail("The member keeps quorum.reserved_space again when twice as much is free.")));
}

/*
 * Clients are refused before the logs of a majority are used up, so the cluster has gone on without
 * this member.  The member has to store all those entries before any DROP, and so loses nothing by
 * spending the reserve now.
 */
void
full_disk_note_blocked_log(void)
{
	if (disk_reserve_release())
		ereport(LOG,
				(errmsg("this member's log is full, so its reserve is released"),
				 errdetail("The member keeps quorum.reserved_space again when twice as much is free.")));
}

/* Looks at the entries that were appended before the disk was full, or before this worker began. */
static void
search_unapplied_entries(Worker *w, uint64 *searched)
{
	const uint64 committed = Min(w->committed, rlog_durable_index(w->log));
	Size		bytes = 0;

	*searched = Max(*searched, Max(node_applied_index(), rlog_first_index(w->log) - 1));
	while (*searched < committed && bytes < SEARCH_STEP_BYTES)
	{
		char		error[RLOG_ERROR_LEN];
		RlogRecord	record;

		if (rlog_reader_get(w->reader, *searched + 1, committed, &record, error) != RLOG_OK)
			return;
		if (record.type == RAFT_ENTRY_DATA)
			full_disk_note_entry(record.data, record.len);
		bytes += sizeof(record) + record.len;
		(*searched)++;
	}
}

void
full_disk_maintain(Worker *w)
{
	static uint64 searched = 0;

	full_disk_review_room(w);
	disk_is_full = w->state == WORKER_RUNNING && disk_free_bytes() < DISK_NEARLY_FULL_BYTES;
	if (!disk_is_full)
		searched = 0;
	else if (tables_are_known(w))
		search_unapplied_entries(w, &searched);
}
