/*-------------------------------------------------------------------------
 *
 * subxact.h
 *		Internal subtransactions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SUBXACT_H
#define PGQ_SUBXACT_H

#include "postgres.h"

#include "utils/resowner.h"

typedef struct Subxact
{
	MemoryContext context;
	ResourceOwner owner;
	bool		is_wrapped;		/* in a second one */
} Subxact;

/* The caller's memory context stays current throughout. */
extern void subxact_begin(Subxact *subxact);
extern void subxact_end(const Subxact *subxact, bool commit);

/* In PG_CATCH: rolls back and returns the error. */
extern ErrorData *subxact_catch(const Subxact *subxact);

/* Could the same call succeed another time? */
extern bool error_is_transient(int sqlstate);

/*
 * Runs it in a subtransaction, in the caller's memory context. Returns its error, or
 * NULL. A transient error is thrown.
 */
extern ErrorData *subxact_try(void (*function) (void *arg), void *arg);

/* Also rolls back after success, which releases the function's locks. */
extern ErrorData *subxact_try_and_undo(void (*function) (void *arg), void *arg);

/* Like those two, but returns every error, even a cancel. */
extern ErrorData *subxact_run(void (*function) (void *arg), void *arg, bool commit);

#endif							/* PGQ_SUBXACT_H */
