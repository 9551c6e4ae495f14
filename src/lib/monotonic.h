/*-------------------------------------------------------------------------
 *
 * monotonic.h
 *		Time for deadlines and durations; the same in all processes of a
 *		server.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MONOTONIC_H
#define PGQ_MONOTONIC_H

extern int64 node_monotonic_us(void);

#endif							/* PGQ_MONOTONIC_H */
