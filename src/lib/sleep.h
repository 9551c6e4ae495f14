/*-------------------------------------------------------------------------
 *
 * sleep.h
 *		The one way to wait.
 *
 * A process checks its condition, sleeps on its latch, and checks again; the one that
 * makes the condition true sets that latch. Only those that watch several sockets
 * have a WaitEventSet of their own.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SLEEP_H
#define PGQ_SLEEP_H

#include "postgres.h"

#include "storage/latch.h"

#include "lib/monotonic.h"
#include "lib/wait_events.h"

/*
 * Sleep until the latch is set, and reset it. False, without sleeping:
 * deadline_us (node_monotonic_us() time; 0 for none) has passed. Does not
 * process interrupts.
 */
extern bool node_sleep_until(int64 deadline_us, QuorumWait why);

/* Sleep for ms or until the latch is set. Processes interrupts. */
extern void node_pause(long ms);

/*
 * The same until one of these events (WL_SOCKET_*) occurs; ms is -1 for no limit.
 * Returns those that did, and leaves interrupts to the caller.
 */
extern int	node_sleep_on_socket(pgsocket sock, int events, long ms, uint32 wait_event);

/* For a process that must neither throw nor lose a wake-up. The latch is left alone. */
extern void node_nap(long us);

/* Set the latch of a process; 0: none. */
extern void node_wake_proc(uint32 procno_plus_one);

#endif							/* PGQ_SLEEP_H */
