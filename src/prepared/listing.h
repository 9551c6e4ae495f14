/*-------------------------------------------------------------------------
 *
 * listing.h
 *		What a session can know of prepared transactions, beyond quorum._prepared.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LISTING_H
#define PGQ_LISTING_H

#include "postgres.h"

/* Is this a member, of a cluster whose version has prepared transactions? */
extern bool prepared_are_replicated(void);

/* The end of a wait that begins now, by quorum.commit_timeout; 0: none. */
extern int64 prepared_deadline_us(void);

/* Waits until all that was acknowledged anywhere is applied here. Throws if that takes too long. */
extern void prepared_catch_up(void);

/* These read this server's pg_prepared_xacts as it is. InvalidOid: there is no such transaction. */
extern Oid	native_owner(const char *gid);
extern bool native_is_possible(const char *gid);	/* the name and a slot are free */

#endif							/* PGQ_LISTING_H */
