/*-------------------------------------------------------------------------
 *
 * append.c
 *		The leader appends a certified proposal; every member registers a new
 *		entry.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

/*
 * Is this id of ours one that we have yet to assign? Then an earlier start did,
 * which may have had the same number as this one. The top bit of a counter only
 * marks an id that is derived from another (ORPHAN_BIT).
 */
static bool
is_forgotten(RaftXactId xact_id)
{
	uint32		incarnation = pg_atomic_read_u32(&node_shared->incarnation);

	if (xact_id.incarnation != incarnation)
		return xact_id.incarnation > incarnation;
	return (xact_id.counter & PG_INT64_MAX) > pg_atomic_read_u64(&node_shared->xact_id_counter);
}

/*
 * Register a newly appended entry. buf is the buffer that holds data, or NULL.
 */
void
ready_note_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
					uint8 type, const void *data, Size len, RaftBuf *buf)
{
	/* Later timestamps must exceed this entry's, even if it is a no-op. */
	(void) clock_observe(to_hlc(timestamp), 0, NULL);
	if (type == RAFT_ENTRY_DATA)
	{
		uint64		result = kinds_appended(w, index, xact_id, timestamp, data, len, buf);

		full_disk_note_entry(data, len);
		if (xact_id.node == w->id)
		{
			if (is_forgotten(xact_id))
				pg_atomic_write_u32(&node_shared->incarnation, incarnation_raise(xact_id.incarnation));
			pending_appended(w, index, xact_id, timestamp, result);
		}
		if (!kind_of(data, len)->changes_no_rows)
			w->rows_index = Max(w->rows_index, index);
	}
	else if (type == RAFT_ENTRY_NOOP && xact_id.node != 0)
		xact_status_note_marker(xact_id, index);
}

bool
propose_may_append(const Worker *w)
{
	return worker_leader_ready(w) && raft_transferee(w->raft) == RAFT_NONE &&
		!w->clock_fenced && full_disk_allows_append(w);
}

/* Append a certified proposal. The caller keeps its reference to data. */
ProposalVerdict
propose_append(Worker *w, RaftXactId xact_id, RaftBuf *data)
{
	HlcTimestamp timestamp;
	uint64_t	index;

	if (!propose_may_append(w) || clock_now(&timestamp) != CLOCK_OK)
		return VERDICT_RETRY;
	if (raft_propose(w->raft, RAFT_ENTRY_DATA, from_hlc(timestamp), xact_id, data, &index) != RAFT_OK)
		return VERDICT_RETRY;
	raft_buf_ref(data);			/* the core consumed a reference */

	/* the next proposal is certified against this one as well */
	if (w->fed_from == 0)
		w->fed_from = index;
	w->fed_to = index;
	ready_note_appended(w, index, xact_id, from_hlc(timestamp), RAFT_ENTRY_DATA,
						data->data, data->len, data);
	return VERDICT_APPENDED;
}
