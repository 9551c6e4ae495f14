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

#include "common/hashfn.h"
#include "utils/memutils.h"

#include "node/raft_worker/worker.h"

typedef struct Marker
{
	RaftXactId	xact_id;
	uint64		index;
	char		status;			/* of simplehash.h */
} Marker;

/* An ERROR must not pass through libuv. */
static void *
allocate_or_exit(Size size)
{
	void	   *memory = MemoryContextAllocExtended(TopMemoryContext, size,
													MCXT_ALLOC_NO_OOM | MCXT_ALLOC_ZERO);

	if (memory == NULL)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	return memory;
}

#define SH_PREFIX			markers
#define SH_ELEMENT_TYPE		Marker
#define SH_KEY_TYPE			RaftXactId
#define SH_KEY				xact_id
#define SH_HASH_KEY(tb, id)	hash_bytes((const unsigned char *) &(id), sizeof(RaftXactId))
#define SH_EQUAL(tb, a, b)	raft_xact_id_equal(a, b)
#define SH_RAW_ALLOCATOR	allocate_or_exit
#define SH_SCOPE			static inline
#define SH_DECLARE
#define SH_DEFINE
#include "lib/simplehash.h"

static markers_hash *markers = NULL;	/* until the first marker */

/* Drop the markers whose entries are in [from, upto). */
static void
drop_markers(uint64 from, uint64 upto)
{
	markers_iterator iterator;
	Marker	   *m;

	if (markers == NULL)
		return;
	markers_start_iterate(markers, &iterator);
	while ((m = markers_iterate(markers, &iterator)) != NULL)
	{
		if (m->index >= from && m->index < upto)
			markers_delete_item(markers, m);
	}
}

/* A marker's entry is in the log now. Of several for one transaction, the first counts. */
void
xact_status_note_marker(RaftXactId xact_id, uint64 index)
{
	Marker	   *m;
	bool		found;

	if (markers == NULL)
		markers = markers_create(16, NULL);
	if (markers->members % 1024 == 1023)
		drop_markers(0, node_log_first_index());
	m = markers_insert(markers, xact_id, &found);
	if (!found)
		m->index = index;
}

/* Entries at and above from are not in the log any more. */
void
xact_status_truncated(Worker *w, uint64 from)
{
	drop_markers(from, PG_UINT64_MAX);
}

/* The index of the transaction's abort marker, or 0. */
uint64
abort_marker_index(RaftXactId xact_id)
{
	Marker	   *marker = markers != NULL ? markers_lookup(markers, xact_id) : NULL;

	return marker != NULL ? marker->index : 0;
}

/* Are there fewer than `most`, apart from those that have left the log? */
bool
abort_markers_have_room(int most)
{
	if (markers != NULL && markers->members >= most)
		drop_markers(0, node_log_first_index());
	return markers == NULL || markers->members < most;
}
