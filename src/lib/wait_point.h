/*-------------------------------------------------------------------------
 *
 * wait_point.h
 *		Named places at which a test can hold a process.
 *
 * They exist only in the builds of test/lib/tools/stage.sh, which defines
 * PGQ_WAIT_POINTS. In any other they are no code, and their arguments are not
 * evaluated. A test's side is hold_at() in test/lib/perl/QuorumCluster.pm.
 *
 * A process that is held takes interrupts, unless these are held off, and
 * leaves its latch alone.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WAIT_POINT_H
#define PGQ_WAIT_POINT_H

#ifdef PGQ_WAIT_POINTS

extern bool wait_point_is_set(const char *name);
extern void wait_point_wait(const char *name, const char *format,...) pg_attribute_printf(2, 3);

/* The other arguments, as for printf(), say what the process works on. A test can select by that. */
#define WAIT_POINT_FOR(name, ...) (wait_point_is_set(name) ? wait_point_wait(name, __VA_ARGS__) : (void) 0)

/* For a process that does something other than wait there. */
#define WAIT_POINT_IS_SET(name) wait_point_is_set(name)
#else
#define WAIT_POINT_IS_SET(name) false
#define WAIT_POINT_FOR(name, ...) ((void) 0)
#endif

#define WAIT_POINT(name) WAIT_POINT_FOR(name, "%s", "")

#endif							/* PGQ_WAIT_POINT_H */
