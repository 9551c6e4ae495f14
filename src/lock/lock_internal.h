/*-------------------------------------------------------------------------
 *
 * lock_internal.h
 *		Shared memory of the lock service: sessions (lock_request.c, lock_drop.c),
 *		the Raft worker (node/worker_lock*.c) and the apply worker (lock_shmem.c).
 *
 * Each field's comment names its writer and its lock. A crash takes
 * all of it along (lock.h).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_INTERNAL_H
#define PGQ_LOCK_INTERNAL_H

#include "lock/lock.h"
#include "session/session.h"

#define LOCK_ABANDONED	8
#define LOCK_QUEUE_MAX	(256 * 1024)	/* bytes of the queue that are shown */

/*
 * One element per PGPROC. number: set by its session at its first lock, zero again at
 * its end; all of one session's locks carry it. abandoned: counters of requests
 * that the session has left before it knew what became of them; set by the
 * session where there is a zero, zeroed by the Raft worker when they can no
 * longer be granted. It outlives a restart of the Raft worker.
 */
typedef struct LockSession
{
	pg_atomic_uint64 number;
	pg_atomic_uint64 abandoned[LOCK_ABANDONED];
} LockSession;

/*
 * A release on its way (in node_dsa()). Posted: the Raft worker's, which keeps it
 * in the list at_work until its entry is committed; then done is set. The worker
 * frees nothing, since it must not wait for a session that is stopped while it holds a
 * lock of the memory area: chunks whose last reference it drops go on the stack
 * of spent ones, which the next session that needs a chunk frees.
 */
typedef struct LockDrop
{
	dsa_pointer next;			/* stack; then at_work: Raft worker */
	dsa_pointer prev;			/* at_work */
	pg_atomic_uint32 refs;
	pg_atomic_uint32 done;		/* after index was set */
	uint32		procno;			/* to be woken; of the session that posted it */
	uint64		token;
	uint64		index;			/* of the release's entry; 0: there was
								 * nothing to release */
	bool		in_flight;		/* Raft worker: part of a proposal */
	uint8		key_type;
	uint16		len;
	char		key[FLEXIBLE_ARRAY_MEMBER];
} LockDrop;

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
} LockQueueRow;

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

typedef struct LockShared
{
	pg_atomic_uint64 session_counter;
	pg_atomic_uint32 attention; /* sessions set, Raft worker clears: check for
								 * ended sessions */
	pg_atomic_uint32 abandoned; /* how many counters there are in all places,
								 * about */
	pg_atomic_uint64 drops;		/* stack of LockDrop; sessions push, Raft
								 * worker pops all */
	pg_atomic_uint64 spent;		/* the same, the other way round: to be freed */
	dsa_pointer at_work;		/* Raft worker alone */

	pg_atomic_uint64 safe_until_us; /* Raft worker: node_monotonic_us(); 0
									 * never */

	/*
	 * The newest entry of a lock that a session of this server was notified
	 * of; any of them writes, only ever up. A crash: begins again with 0, no
	 * session was notified.
	 */
	pg_atomic_uint64 settles_at;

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

/* The Raft worker must clean up what sessions have left behind. */
extern void lock_call_attention(void);

/* lock_drop.c */
extern void lock_drop_finished(dsa_pointer dp); /* the Raft worker's reference */

#endif							/* PGQ_LOCK_INTERNAL_H */
