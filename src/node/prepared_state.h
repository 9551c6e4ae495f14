/*-------------------------------------------------------------------------
 *
 * prepared_state.h
 *		What the processes of a member share about prepared transactions
 *		(src/prepared/README.md).
 *
 * There is no lock. A crash zeroes all fields, and the apply workers start again from their
 * quorum._prepared. The state counts as incomplete until home's worker has done so.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREPARED_STATE_H
#define PGQ_PREPARED_STATE_H

#include "postgres.h"

#include "port/atomics.h"

#include "lib/database_number.h"

/* For the Raft worker, in node_dsa(): this, then for each transaction a PreparedImageItem and its bytes. */
typedef struct PreparedImage
{
	uint64		applied_index;	/* the tables had at least this entry */
	uint64		count;
} PreparedImage;

typedef struct PreparedImageItem
{
	uint64		index;
	uint64		len;
} PreparedImageItem;

/*
 * The place of home, or of a further database that may have prepared transactions. It outlasts the
 * database's apply worker, which writes it. While that has no worker, home's worker may free it.
 */
typedef struct PreparedDatabase
{
	pg_atomic_uint32 number;	/* 0 in any place but the first: it is free */
	pg_atomic_uint64 listings_ready;	/* listings_wanted, when it last had all that was due */
	volatile bool is_complete;	/* no transaction is still to be prepared natively */
	volatile bool can_yield;	/* there may be native ones that its worker could roll back */
	volatile uint32 nfailed;	/* how many could not be prepared */

	/* Any process asks that this native one yield; FrozenTransactionId asks for all. */
	pg_atomic_uint32 yield_wanted;
} PreparedDatabase;

typedef struct PreparedState
{
	/* The Raft worker wants an image from this applied index on; home's apply worker resets it. */
	pg_atomic_uint64 image_wanted;
	pg_atomic_uint64 image;		/* a dsa_pointer; the process that exchanges it frees it */
	pg_atomic_uint64 listings_wanted;	/* a session that reads pg_prepared_xacts raises it */

	/* The apply workers write these. */
	pg_atomic_uint64 remade_before; /* earlier entries may lack their session's native one */
	pg_atomic_uint64 resume_index;	/* no native one is made before this entry is applied */

	/* The Raft worker has canceled the apply worker for that purpose: the xid that blocked it, or 0. */
	pg_atomic_uint32 must_yield;
	pg_atomic_uint32 places_used;	/* the databases[] from here on were never used */
	PreparedDatabase databases[FLEXIBLE_ARRAY_MEMBER];	/* PREPARED_PLACES of them */
} PreparedState;

/* The margin is for a member whose max_prepared_transactions is lower than the cluster's. */
#define PREPARED_PLACES (max_prepared_xacts + max_worker_processes + 256)

extern PreparedState *prepared_state;

extern void prepared_shmem_init(void);

/* NULL: that database has no prepared transactions. */
extern PreparedDatabase *prepared_database_find(DatabaseNumber database);

/* Gives it a place, unless it has one. No other process may do so for that database meanwhile. */
extern void prepared_database_add(DatabaseNumber database);
extern void prepared_database_free(PreparedDatabase *place);

/* Has the database's apply worker roll that native transaction back; see yield_wanted. */
extern void prepared_ask_to_yield(DatabaseNumber database, TransactionId xid);

/* The three volatile fields, of all databases. One that has served this listing is complete. */
extern PreparedDatabase prepared_sum_for(uint64 listing);
#define prepared_sum() prepared_sum_for(PG_UINT64_MAX)

#endif							/* PGQ_PREPARED_STATE_H */
