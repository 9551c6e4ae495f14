/*-------------------------------------------------------------------------
 *
 * early_unlock.h
 *		Releasing a lock before the end of the transaction.
 *
 * A lock can only be released by the resource owner that has it. So we walk the
 * tree of owners, whose struct is private, and give all locks to the top one.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_EARLY_UNLOCK_H
#define PGQ_PG_EARLY_UNLOCK_H

#include "postgres.h"

#include "storage/lock.h"

/* The strongest mode in which this process holds the relation's lock. */
extern LOCKMODE early_unlock_mode_held(Oid relid);

/* These release all modes. No subtransaction may be open, and no query may use the relation. */
extern void early_unlock(LOCKTAG tag);
extern void early_unlock_relation(Oid relid);

#endif							/* PGQ_PG_EARLY_UNLOCK_H */
