/*-------------------------------------------------------------------------
 *
 * write.h
 *		Write levels (quorum.write_consistency).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITE_H
#define PGQ_WRITE_H

#include "postgres.h"

#include "lib/hlc.h"

extern void write_define_settings(void);

/* At XACT_EVENT_COMMIT: entry `index` is committed here and visible. */
extern void write_before_proposal(void);
extern void write_level_committed(uint64 index);
extern void write_level_written(HlcWord written);	/* to asynchronous tables */

/* Then, when its locks are released: waits for other members if the level requires it. */
extern void write_locks_released(bool is_commit);

#endif							/* PGQ_WRITE_H */
