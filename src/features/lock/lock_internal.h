/*-------------------------------------------------------------------------
 *
 * lock_internal.h
 *		Shared memory of the lock service.
 *
 * It is used by sessions (lock_request.c, lock_drop.c), the Raft worker
 * (worker_lock*.c) and the apply worker (lock_shmem.c). Each field's comment
 * names its writer and its lock. None of it needs to survive a crash (see
 * lock.h).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_INTERNAL_H
#define PGQ_LOCK_INTERNAL_H

#include "features/lock/lock.h"

#include "port/atomics.h"
#include "storage/lwlock.h"
#include "node/mailbox.h"
#include "node/node.h"

#define LOCK_ABANDONED	8
#define LOCK_QUEUE_MAX	(256 * 1024)	/* bytes of the queue that are shown */
#define LOCK_RELEASES	8192

/* A member lags if it has not applied committed rows within this time. */
#define LOCK_LAG_US		INT64CONST(500000)

/*
 * One element per PGPROC. The session sets `number`, which identifies it as a
 * lock owner, at its first lock and clears it at exit. `abandoned` holds the
 * counters of requests that the session gave up before learning their outcome.
 * The session fills a zero element, and the Raft worker clears it once the
 * request can no longer be granted. This survives a restart of the Raft
 * worker.
 */
typedef struct LockSession
{
	pg_atomic_uint64 number;
	pg_atomic_uint64 abandoned[LOCK_ABANDONED];
} LockSession;

/*
 * A pending release, allocated in node_dsa(). Once posted it belongs to the
 * Raft worker, which keeps it in in_progress until its entry commits and then sets
 * `done`. The worker never frees one, because a stopped session could be
 * holding the DSA's lock. It pushes them on the `spent` stack instead, for the
 * next allocating session to free.
 */
typedef struct LockDrop
{
	dsa_pointer next;			/* stack; then in_progress: Raft worker */
	dsa_pointer prev;			/* in_progress */
	pg_atomic_uint32 refs;
	pg_atomic_uint32 done;		/* after index was set */
	uint32		procno;			/* to be woken; of the session that posted it */
	uint64		token;
	uint64		index;			/* of the release's entry; 0: there was
								 * nothing to release */
	bool		was_gone;		/* the grant, before that entry */
	bool		in_flight;		/* Raft worker: part of a proposal */
	uint32		proposals;		/* how many it has been part of */
	uint8		key_type;
	uint16		len;
	char		key[FLEXIBLE_ARRAY_MEMBER];
} LockDrop;

static inline LockDrop *
drop_at(dsa_pointer dp)
{
	return dsa_get_address(node_dsa(), dp);
}

/* Rows of the queue as they are kept in memory (worker_lock_queue.c sends them). */
typedef struct LockQueueRow
{
	RaftXactId	request;
	uint32		node;
	uint32		pid;
	uint32		position;
	uint8		owner_kind;
	uint8		key_type;
	uint8		mode;
	uint16		len;			/* of the key, which follows */
	int64		waited_us;
	uint8		lease[LK_UUID_LEN];
	uint64		role;			/* as in LkOwner; 0 from a leader of 1.3 */
} LockQueueRow;

/* A row of the queue, for quorum.locks (granted = false). */
typedef struct LockWaitRow
{
	LockQueueRow row;			/* position 0: not in the leader's queue, or not known */
	const char *key;			/* not zero-terminated */
} LockWaitRow;

/* The waiters known to this member; palloc'ed. */
extern LockWaitRow *lock_wait_rows(int *nrows);

typedef struct LockQueueLease
{
	uint8		id[LK_UUID_LEN];
	int64		left_us;
} LockQueueLease;

/* Then nleases x LockQueueLease, nrows x (LockQueueRow, key) */
typedef struct LockQueueHead
{
	uint32		nleases;
	uint32		nrows;
} LockQueueHead;

/* The place in such a queue, whose parts are not aligned. */
typedef struct LockQueueReader
{
	const char *at;
	LockQueueHead left;
} LockQueueReader;

/* NULL stands for an empty queue. The leases are read first, or else skipped. */
extern LockQueueReader lock_queue_open(const char *queue);
extern bool lock_queue_read_lease(LockQueueReader *reader, LockQueueLease *lease);
extern bool lock_queue_read_row(LockQueueReader *reader, LockWaitRow *waiter);

/* How far the rows went when a lock was last released (lock_snapshot.c). */
typedef struct ReleaseNote
{
	pg_atomic_uint64 fence_key;
	pg_atomic_uint64 rows_index;
	pg_atomic_uint64 displaced_index;	/* the highest of the earlier notes in
										 * this place */
} ReleaseNote;

typedef struct LockShared
{
	pg_atomic_uint64 session_counter;
	pg_atomic_uint32 attention; /* sessions set, Raft worker clears: check for
								 * ended sessions */
	pg_atomic_uint32 abandoned; /* approximate number of abandoned requests */
	pg_atomic_uint64 drops;		/* stack of LockDrop; sessions push, Raft
								 * worker pops all */
	pg_atomic_uint64 spent;		/* the same, the other way round: to be freed */
	dsa_pointer in_progress;	/* Raft worker alone */

	pg_atomic_uint64 safe_until_us; /* Raft worker: node_monotonic_us(); 0
									 * never */

	/* The Raft worker writes these too. The first precedes a new safe_until_us. */
	pg_atomic_uint64 safe_since_us; /* the safe time has had no gap since then */
	pg_atomic_uint32 is_sole_member;	/* so that no other can revoke its locks */

	/* The latest lock entry reported to any local session; monotonic. */
	pg_atomic_uint64 settles_at;

	/* The apply worker writes: the last entry that has revoked a lock. */
	pg_atomic_uint64 loss_index;

	/* The Raft worker writes these three. While the first is not applied, this member lags. */
	pg_atomic_uint64 overdue_index;
	pg_atomic_uint64 unnoted_index; /* rows_index of releases that have no note */
	ReleaseNote releases[LOCK_RELEASES];

	/* protects what follows; the Raft worker never waits for it */
	LWLock	   *lock;

	/* the queue as it is known here: Raft worker writes */
	Size		queue_len;		/* 0: there is none */
	int64		queue_us;		/* node_monotonic_us() when it was made */
	char		queue[LOCK_QUEUE_MAX];	/* LockQueueHead ... */

	/*
	 * hand-over: apply worker writes, and frees the one before; Raft worker
	 * reads
	 */
	dsa_pointer handover;
	Size		handover_len;
	uint64		handover_index;
	pg_atomic_uint32 handover_ready;	/* atomic: looked at without the lock */
	pg_atomic_uint32 handover_wanted;	/* Raft worker sets, apply worker
										 * clears */

	LockSession sessions[FLEXIBLE_ARRAY_MEMBER];	/* MaxBackends of them */
} LockShared;

extern LockShared *lock_shared;

/*
 * Ask the Raft worker to clean up after ended sessions and abandoned requests.
 */
extern void lock_request_cleanup(void);

/* lock_snapshot.c, in the Raft worker. No entry after rows_index has changed rows. */
extern void lock_snapshot_note_release(const LkGrantInfo *grant, uint64 rows_index);
extern void lock_snapshot_forget_releases(void);

/* lock_drop.c */
extern void lock_drop_finished(dsa_pointer dp); /* the Raft worker's reference */

#endif							/* PGQ_LOCK_INTERNAL_H */
