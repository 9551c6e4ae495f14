/*-------------------------------------------------------------------------
 *
 * next_statement.h
 *		Recognizing requests in messages that the session has not read yet.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NEXT_STATEMENT_H
#define PGQ_NEXT_STATEMENT_H

#include "postgres.h"

/* Do these bytes reach a Sync, and before that only prepare, describe or close statements? */
extern bool next_statement_is_not_run(const char *input, int len);

#endif							/* PGQ_NEXT_STATEMENT_H */
