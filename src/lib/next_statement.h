/*-------------------------------------------------------------------------
 *
 * next_statement.h
 *		Recognizing COMMIT PREPARED in messages that the session has not read yet.
 *
 * Only the spelling of drivers is known here. A statement that is not recognized
 * takes longer, but one that is mistaken would run in a prepared transaction.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_NEXT_STATEMENT_H
#define PGQ_NEXT_STATEMENT_H

#include "postgres.h"

/* Do these bytes begin with all messages that execute COMMIT PREPARED of this transaction, and with no others? */
extern bool next_statement_commits(const char *input, int len, const char *gid);

/* Has this rest of a query string only white space and semicolons? */
extern bool next_statement_is_blank(const char *text);

#endif							/* PGQ_NEXT_STATEMENT_H */
