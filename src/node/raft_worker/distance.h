/*-------------------------------------------------------------------------
 *
 * distance.h
 *		Telling distance from the round trips of pings (distance.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WORKER_DISTANCE_H
#define PGQ_WORKER_DISTANCE_H

#include "node/raft_worker/worker.h"

extern void distance_note(Worker *w, PeerInfo *peer, int64 round_trip_us);

#endif							/* PGQ_WORKER_DISTANCE_H */
