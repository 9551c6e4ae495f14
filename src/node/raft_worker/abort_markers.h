/*-------------------------------------------------------------------------
 *
 * abort_markers.h
 *		The entries by which quorum.xact_status() aborts transactions (abort_markers.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_ABORT_MARKERS_H
#define PGQ_WORKER_ABORT_MARKERS_H

#include "node/raft_worker/worker.h"

extern void xact_status_note_marker(RaftXactId xact_id, uint64 index);
extern void xact_status_truncated(Worker *w, uint64 from);
extern uint64 abort_marker_index(RaftXactId xact_id);
extern bool abort_markers_have_room(int most);

#endif							/* PGQ_WORKER_ABORT_MARKERS_H */
