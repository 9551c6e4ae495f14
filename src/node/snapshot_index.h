/*-------------------------------------------------------------------------
 *
 * snapshot_index.h
 *		The log index of a snapshot.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SNAPSHOT_INDEX_H
#define PGQ_SNAPSHOT_INDEX_H

#include "postgres.h"

#include "utils/snapshot.h"

/* It sees exactly the entries up to this one. Raises 40001 if the snapshot is too old to tell. */
extern uint64 replication_snapshot_index(Snapshot snapshot);
extern uint64 replication_snapshot_index_or_zero(Snapshot snapshot);	/* if it is too old */

#endif							/* PGQ_SNAPSHOT_INDEX_H */
