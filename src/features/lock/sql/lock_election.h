/*-------------------------------------------------------------------------
 *
 * lock_election.h
 *		The apply worker's part in elections.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_ELECTION_H
#define PGQ_LOCK_ELECTION_H

#include "postgres.h"

/*
 * Notify listeners on the election's channel that it has a leader, with this
 * token, or (0) has lost it. Inside a transaction.
 */
extern void election_notify(Datum name, uint64 token);

/* In the apply worker: stores the value of the leader with this token, and notifies. */
extern void election_publish(Datum name, uint64 token, text *value);

#endif							/* PGQ_LOCK_ELECTION_H */
