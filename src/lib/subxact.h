/*-------------------------------------------------------------------------
 *
 * subxact.h
 *		Runs a function whose failure is survivable.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SUBXACT_H
#define PGQ_SUBXACT_H

#include "postgres.h"

/* Could the same call succeed another time? */
extern bool error_is_transient(int sqlstate);

/*
 * Runs it in a subtransaction, in the caller's memory context. Returns its error, or
 * NULL. A transient error is thrown.
 */
extern ErrorData *subxact_try(void (*function) (void *arg), void *arg);

#endif							/* PGQ_SUBXACT_H */
