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

/* For a table sync: COMMIT PREPARED counts only with its row in quorum._schema_log, which commits after the rest. */
extern uint64 replication_snapshot_whole_index(Snapshot snapshot);

#endif							/* PGQ_SNAPSHOT_INDEX_H */
