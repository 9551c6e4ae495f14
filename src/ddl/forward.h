/*-------------------------------------------------------------------------
 *
 * forward.h
 *		Running a statement in quorum.database for a session of another database.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FORWARD_H
#define PGQ_FORWARD_H

#include "postgres.h"

/* Returns when it is committed. */
extern void ddl_forward(const char *statement);

#endif							/* PGQ_FORWARD_H */
