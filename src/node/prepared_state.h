/*-------------------------------------------------------------------------
 *
 * prepared_state.h
 *		What the processes of a member share about prepared transactions
 *		(src/prepared/README.md).
 *
 * All fields are atomics. A crash zeroes them, and the apply worker starts again
 * from quorum._prepared.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREPARED_STATE_H
#define PGQ_PREPARED_STATE_H

#include "postgres.h"

#include "port/atomics.h"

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

typedef struct PreparedState
{
	/* The Raft worker wants an image from this applied index on; the apply worker resets it. */
	pg_atomic_uint64 image_wanted;
	pg_atomic_uint64 image;		/* a dsa_pointer; the process that exchanges it frees it */

	/* A session raises the first; the apply worker copies it when pg_prepared_xacts is complete. */
	pg_atomic_uint64 listings_wanted;
	pg_atomic_uint64 listings_ready;

	/* The apply worker writes these. */
	pg_atomic_uint32 is_complete;	/* no transaction is still to be prepared natively */
	pg_atomic_uint32 nfailed;	/* how many of them could not be */
	pg_atomic_uint32 can_yield; /* there may be native ones that it could roll back */
	pg_atomic_uint64 remade_before; /* earlier entries may lack their session's native one */

	/* The Raft worker has canceled the apply worker for that purpose: the xid that blocked it, or 0. */
	pg_atomic_uint32 must_yield;

	/* A session asks for the same, since it cannot lock quorum._prepared. The apply worker resets it. */
	pg_atomic_uint32 yield_wanted;
} PreparedState;

extern PreparedState *prepared_state;

extern void prepared_shmem_init(void);

#endif							/* PGQ_PREPARED_STATE_H */
