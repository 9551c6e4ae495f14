/*-------------------------------------------------------------------------
 *
 * hot_rows.h
 *		quorum.row_locks = adaptive: locks for rows on which members conflict.
 *
 * Certification decides in any case, so these locks only have to be right most of
 * the time. They are therefore in no log, but in the leader's memory: taking one
 * is a message each way, and the transaction's own entry releases it. A grant
 * names the previous holder's entry, which the new holder waits to see applied.
 * Whenever something is amiss (no leader, a deadlock, a long wait), the session
 * goes on without the lock.
 *
 *	hot_session.c	which rows a session locks, and which it reports after a loss
 *	hot_shmem.c		which rows are hot; the sessions' slots
 *	hot_worker.c	the Raft worker: from the slots to the leader, and back
 *	hot_leader.c	holders and queues
 *
 * A request lists all rows that its transaction holds or wants. So it can be
 * repeated at will, which tells the leader that its member lives, and a new
 * leader everything. It also releases what it leaves out.
 *
 * A crash loses all of it, which costs a few conflicts.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HOT_ROWS_H
#define PGQ_HOT_ROWS_H

#include "postgres.h"

#include "features/lock/worker/worker_lock.h"
#include "port/atomics.h"

/* A transaction's further rows are left to certification. One bit each in HotGrant.rows. */
#define HOT_MAX_ROWS	64

#define HOT_REPEAT_US	INT64CONST(500000)	/* between repetitions of a request */
#define HOT_SILENCE_US	(8 * HOT_REPEAT_US) /* after which the leader drops it */

typedef struct HotRow
{
	uint64		key;			/* hash of keys_row_name() */
	uint32		table_id;
} HotRow;

typedef struct HotRequest
{
	RaftXactId	xact_id;
	uint64		number;			/* grows with each request of the slot */
	uint64		applied;		/* on its member */
	uint64		session;		/* not 0: the entry also ends this session's locks in the log, */
	uint64		last_token;		/* ... up to this one (lock_rows.c) */
	uint32		procno;
	uint32		at_most;		/* so many of the free ones; 0: wait for all */
	uint32		nheld;			/* the first rows are from earlier requests */
	uint32		nrows;
	HotRow		rows[HOT_MAX_ROWS];
} HotRequest;

static inline bool
hot_request_is_empty(const HotRequest *request)
{
	return request->nrows == 0 && request->session == 0;
}

typedef struct HotGrant
{
	uint64		number;			/* of the request */
	uint64		rows;			/* bit i: it has rows[i] */
	uint64		index;			/* the last entry of their previous holders */
} HotGrant;

typedef struct HotSlot
{
	/* The session writes these; `changes` is odd meanwhile. */
	pg_atomic_uint32 changes;
	HotRequest	request;
	uint64		committed;		/* counter of its last transaction with an entry */
	uint32		losses;			/* how often it has filled `lost` */
	uint32		nlost;
	HotRow		lost[HOT_MAX_ROWS];

	/* The Raft worker writes these, `answered` last. */
	HotGrant	grant;
	pg_atomic_uint64 answered;
} HotSlot;

/* In the order of the columns of quorum.stat_hot_rows. Sessions increment them. */
typedef enum HotCounter
{
	HOT_REQUESTS,
	HOT_WAIT_US,
	HOT_GIVEN_UP,
	HOT_COUNTERS
} HotCounter;

/* ---------- hot_shmem.c ---------- */

extern HotSlot *hot_slot(int procno);
extern void hot_slot_begin_change(HotSlot *slot);
extern void hot_slot_end_change(HotSlot *slot, int procno);

/* In the Raft worker: the next slot above `after` that has changed, or -1; a copy, unless it is being changed. */
extern int	hot_slot_next_changed(int after);
extern bool hot_slot_read(int procno, HotSlot *copy);

extern bool hot_is_hot(const HotRow *row, int64 now_us);

/* In the Raft worker: one conflict was about one of these. */
extern void hot_mark(const HotRow *rows, int n, int64 now_us);
extern void hot_count(HotCounter counter, uint64 n);

/* ---------- hot_worker.c ---------- */

extern void hot_worker_run(Worker *w);
extern int64 hot_worker_deadline(void);
extern void hot_worker_message(Worker *w, uint32 from, const WireLock *wire, const uint8 *rest, Size len);
extern void hot_worker_answer(Worker *w, const HotRequest *request, const HotGrant *grant);
extern void hot_worker_announce(Worker *w, const HotRow *rows, int n);

/* ---------- hot_leader.c ---------- */

extern void hot_leader_request(Worker *w, const HotRequest *request);
extern void hot_leader_appended(Worker *w, uint64 index, RaftXactId xact_id);

/* After the iteration's proposals, before waiting requests are granted. */
extern void hot_leader_append_releases(Worker *w);

/* In each loop iteration. Returns when it has to be called again. */
extern int64 hot_leader_expire(Worker *w);

#endif							/* PGQ_HOT_ROWS_H */
