/*-------------------------------------------------------------------------
 *
 * abort_markers.c
 *		Transaction ids that the log has permanently marked aborted
 *		(xact_status.c).
 *
 * Private to the Raft worker, and rebuilt from the log when it starts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/abort_markers.h"
#include "node/raft_worker/worker.h"

#define MARKER_BUCKETS	256

typedef struct Marker
{
	struct Marker *chain;
	RaftXactId	xact_id;
	uint64		index;
} Marker;

static Marker *markers[MARKER_BUCKETS];
static int	nmarkers = 0;

static Marker *
find_marker(RaftXactId xact_id)
{
	Marker	   *m = markers[xact_id.counter % MARKER_BUCKETS];

	while (m != NULL && !raft_xact_id_equal(m->xact_id, xact_id))
		m = m->chain;
	return m;
}

/* Drop the markers whose entries are in [from, upto). */
static void
drop_markers(uint64 from, uint64 upto)
{
	for (int i = 0; i < MARKER_BUCKETS && nmarkers > 0; i++)
	{
		Marker	  **at = &markers[i];

		while (*at != NULL)
		{
			Marker	   *m = *at;

			if (m->index >= from && m->index < upto)
			{
				*at = m->chain;
				free(m);
				nmarkers--;
			}
			else
				at = &m->chain;
		}
	}
}

/* A marker's entry is in the log now. */
void
xact_status_note_marker(Worker *w, RaftXactId xact_id, uint64 index)
{
	Marker	   *m = find_marker(xact_id);

	if (m != NULL)
		return;					/* the first one counts */
	if (nmarkers % 1024 == 1023)
		drop_markers(0, node_log_first_index());
	m = malloc(sizeof(Marker));
	if (m == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	m->xact_id = xact_id;
	m->index = index;
	m->chain = markers[xact_id.counter % MARKER_BUCKETS];
	markers[xact_id.counter % MARKER_BUCKETS] = m;
	nmarkers++;
}

/* Entries at and above from are not in the log any more. */
void
xact_status_truncated(Worker *w, uint64 from)
{
	drop_markers(from, PG_UINT64_MAX);
}

bool
xact_status_is_aborted(const Worker *w, RaftXactId xact_id)
{
	return nmarkers > 0 && find_marker(xact_id) != NULL;
}

/* The index of the transaction's abort marker, or 0. */
uint64
abort_marker_index(RaftXactId xact_id)
{
	Marker	   *marker = find_marker(xact_id);

	return marker != NULL ? marker->index : 0;
}

/* Are there fewer than `most`, apart from those that have left the log? */
bool
abort_markers_have_room(int most)
{
	if (nmarkers >= most)
		drop_markers(0, node_log_first_index());
	return nmarkers < most;
}
