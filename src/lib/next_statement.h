/*-------------------------------------------------------------------------
 *
 * next_statement.h
 *		Recognizing requests in messages that the session has not read yet.
 *
 * Only the spelling of drivers is known here. A request that is not recognized
 * takes longer, but one that is mistaken would run in the wrong transaction.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NEXT_STATEMENT_H
#define PGQ_NEXT_STATEMENT_H

#include "postgres.h"

/* Do these bytes begin with all messages that execute COMMIT PREPARED of this transaction, and with no others? */
extern bool next_statement_commits(const char *input, int len, const char *gid);

/* Do they reach a Sync, and before that only prepare, describe or close statements? */
extern bool next_statement_is_not_run(const char *input, int len);

/* Has this rest of a query string only white space and semicolons? */
extern bool next_statement_is_blank(const char *text);

#endif							/* PGQ_NEXT_STATEMENT_H */
