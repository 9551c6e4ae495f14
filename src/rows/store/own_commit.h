/*-------------------------------------------------------------------------
 *
 * own_commit.h
 *		The index of an entry whose commit record has no replication origin.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OWN_COMMIT_H
#define PGQ_OWN_COMMIT_H

#include "postgres.h"

#include "datatype/timestamp.h"

#define OWN_COMMIT_TABLE			"_own_commit"
#define Anum_own_commit_entry		1
#define Anum_own_commit_committed	2

/* Just before the commit. True: the index is stored, and the commit record needs no origin. */
extern bool own_commit_store(uint64 index, TimestampTz timestamp);

/* The index up to which the tables reflect the log. In a transaction. */
extern uint64 own_commit_progress(uint64 origin_progress);

#endif							/* PGQ_OWN_COMMIT_H */
