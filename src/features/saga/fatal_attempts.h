/*-------------------------------------------------------------------------
 *
 * fatal_attempts.h
 *		Remembering the attempts of saga steps that have ended their worker.
 *
 * A process cannot commit after a FATAL error. So it notes the attempt in shared
 * memory as it exits, and the role's next worker counts the failure. A SIGTERM from
 * another process is not the step's fault: that is how a shutdown, an eviction, an
 * apply conflict or an administrator ends it. Nor is a change of writer.
 *
 * The notes are a ring of atomics, without a lock. One that is overwritten, or
 * lost in a restart, gives its step one more attempt.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FATAL_ATTEMPTS_H
#define PGQ_FATAL_ATTEMPTS_H

#include "postgres.h"

extern void fatal_attempts_shmem_init(void);

/* Once in a role's worker. Replaces its handler of SIGTERM. */
extern void fatal_attempts_watch(void);

/* Notes are never removed, so the attempt after a counted failure needs another number. */
extern void attempt_begin(uint64 attempt);
extern void attempt_end(void);
extern bool attempt_was_fatal(uint64 attempt);

#endif							/* PGQ_FATAL_ATTEMPTS_H */
