/*-------------------------------------------------------------------------
 *
 * walwriter.h
 *		Keeping an asynchronous commit from waking the WAL writer in vain.
 *
 * Before PostgreSQL 17 it does so while a full page is unflushed. We point it at
 * a latch that is always set. The library is preloaded, so that latch has the
 * same address in every process.
 *
 * A wake-up matters only when the WAL writer hibernates, after 50 idle cycles.
 * Each process lets one through every 10 cycles, so none that matters is lost,
 * not even that of an unrelated commit.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_WALWRITER_H
#define PGQ_PG_WALWRITER_H

#include "postgres.h"

/* Around a commit, in one process at a time. The clock must be monotonic. */
extern void walwriter_mute(int64 now_us);
extern void walwriter_unmute(void);

#endif							/* PGQ_PG_WALWRITER_H */
