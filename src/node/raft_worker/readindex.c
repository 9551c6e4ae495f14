/*-------------------------------------------------------------------------
 *
 * readindex.c
 *		The Raft worker's side of linearizable reads (node/readindex.h).
 *
 * One batch of reads is in progress at a time, and all that arrive meanwhile
 * share the next, which makes concurrent readers cheap. Continuous readers
 * would settle into two alternating groups, each waiting out the other's
 * round. So after a batch we wait up to a millisecond for the woken sessions
 * to return ("gathering"); arrivals do not wake us during that time. A batch
 * that fails because of a leader change is retried until it succeeds or its
 * sessions give up.
 *
 * The core would time out a read itself, but gets no ticks while this member
 * may not campaign, so batches have their own timeout here.
 *
 * We also refresh the read index periodically while sessions are using bounded
 * staleness.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "node/readindex.h"
#include "node/timeouts.h"

#include "node/raft_worker/worker.h"

#define RETRY_US		INT64CONST(10000)
#define RETRY_ALONE_US	INT64CONST(200000)	/* when all have given up */
#define GATHER_US		INT64CONST(1000)	/* what the loop can sleep, too */
#define GATHER_MIN		3		/* active sessions */
#define DEMAND_US		INT64CONST(3000000) /* after the last reader of
											 * bounded age */

static struct
{
	uint64		id;				/* of the batch in progress; 0 none */
	uint64		last_id;
	uint64		ticket;			/* the newest one that it answers */
	int			batch;			/* so many tickets are in it */
	int64		begun_us;
	uint64		started;		/* tickets up to here are in a batch, or
								 * answered */
	int64		retry_us;
	int64		answered_us;	/* when the last batch came back */
	int			concurrent_readers; /* recent number of concurrent readers */
	int64		refresh_us;		/* when data of bounded age are due again; 0
								 * no */

	uint32		to_wake;		/* bits of batches: that are answered, ... */
	uint32		unanswered;		/* ... and that failed */
}			reads;

void
read_init(Worker *w)
{
	memset(&reads, 0, sizeof(reads));
	reads.started = pg_atomic_read_u64(&node_reads->done_ticket);
	reads.last_id = pg_atomic_read_u64(&node_reads->begun) % READ_BATCHES;

	/* whatever a former worker had begun */
	reads.unanswered = ~(uint32) 0;
}

/* How many readers to gather before starting the next batch. */
static int
gather_target(const Worker *w)
{
	if (reads.concurrent_readers < GATHER_MIN || w->now_us - reads.answered_us >= GATHER_US)
		return 1;
	return reads.concurrent_readers - reads.concurrent_readers / 4;
}

static void
set_wake_at(uint64 ticket)
{
	if (pg_atomic_read_u64(&node_reads->wake_at) != ticket)
	{
		pg_atomic_write_u64(&node_reads->wake_at, ticket);
		pg_memory_barrier();
	}
}

/* Is any session still waiting? */
static bool
reads_have_waiters(void)
{
	uint64		done = pg_atomic_read_u64(&node_reads->done_ticket);

	for (int procno = 0; procno < MaxBackends; procno++)
		if (pg_atomic_read_u64(&node_reads->slots[procno].ticket) > done)
			return true;
	return false;
}

static uint32
batch_bit(uint64 id)
{
	return (uint32) 1 << (id % READ_BATCHES);
}

/* The current batch failed; sessions still waiting join the next one. */
static void
retry_batch(Worker *w)
{
	reads.unanswered |= batch_bit(reads.id);
	reads.id = 0;
	reads.started = pg_atomic_read_u64(&node_reads->done_ticket);
	reads.retry_us = w->now_us + (reads_have_waiters() ? RETRY_US : RETRY_ALONE_US);
}

static int64
patience_us(void)
{
	return 2 * election_timeout_us();
}

/* When data of bounded age are to be refreshed next; 0: no session wants any. */
static int64
refresh_due(Worker *w)
{
	int64		demand_us = (int64) pg_atomic_read_u64(&node_reads->demand_us);
	int64		staleness_us;
	int64		every_us;

	if (demand_us == 0)
		return 0;
	if (w->now_us - demand_us > DEMAND_US)
	{
		pg_atomic_write_u64(&node_reads->demand_us, 0);
		pg_atomic_write_u64(&node_reads->demand_staleness_us, 0);
		return 0;
	}
	staleness_us = (int64) pg_atomic_read_u64(&node_reads->demand_staleness_us);
	every_us = Min((int64) quorum_heartbeat_interval_ms * 1000, staleness_us / 4);
	/* Below this interval, readers are better off asking for themselves. */
	every_us = Max(every_us, 2000);
	return (int64) pg_atomic_read_u64(&node_reads->fresh_us) + every_us;
}

/* True: a request was passed to the core. */
bool
read_run(Worker *w)
{
	uint64		last_ticket;
	bool		wanted;

	if (reads.id != 0 && w->now_us - reads.begun_us > patience_us())
		retry_batch(w);
	reads.refresh_us = refresh_due(w);

	if (reads.id != 0 || w->now_us < reads.retry_us)
		return false;
	set_wake_at(reads.started + gather_target(w));
	last_ticket = pg_atomic_read_u64(&node_reads->last_ticket);
	wanted = last_ticket >= reads.started + gather_target(w);

	if (!wanted && (reads.refresh_us == 0 || w->now_us < reads.refresh_us))
		return false;
	set_wake_at(PG_UINT64_MAX);

	/*
	 * Fix the batch's tickets before the request; later writes need not be
	 * covered.
	 */
	pg_memory_barrier();
	reads.id = ++reads.last_id;
	reads.ticket = last_ticket;
	reads.batch = (int) Min(last_ticket - reads.started, MaxBackends);
	reads.started = last_ticket;
	reads.begun_us = node_monotonic_us();

	pg_atomic_write_u64(&node_reads->begun, read_begun_make(reads.id, last_ticket));
	raft_read_index(w->raft, reads.id, w->now_us);
	return true;
}

/* The core's answers. */
void
read_answered(Worker *w, const RaftRead *answers, size_t n)
{
	for (size_t i = 0; i < n; i++)
	{
		if (answers[i].id != reads.id)
			continue;			/* given up */
		if (!answers[i].ok)
		{
			retry_batch(w);
			continue;
		}
		reads.to_wake |= batch_bit(reads.id) | reads.unanswered;
		reads.unanswered = 0;
		reads.id = 0;
		reads.answered_us = w->now_us;

		if (answers[i].index > pg_atomic_read_u64(&node_reads->done_index))
		{
			pg_atomic_write_u64(&node_reads->done_index, answers[i].index);
			pg_atomic_write_u64(&node_reads->fresh_index, answers[i].index);
		}
		pg_memory_barrier();
		if ((uint64) reads.begun_us > pg_atomic_read_u64(&node_reads->fresh_us))
			pg_atomic_write_u64(&node_reads->fresh_us, (uint64) reads.begun_us);
		pg_atomic_write_u64(&node_reads->done_ticket, reads.ticket);
		/* those of this batch, and later arrivals */
		reads.concurrent_readers = Max(reads.batch + (int) Min(pg_atomic_read_u64(&node_reads->last_ticket) - reads.started, MaxBackends),
									   reads.concurrent_readers - reads.concurrent_readers / 8 - 1);
	}
}

/*
 * Wake the answered sessions. We do this after sending, so that the next round
 * is in flight while they run.
 */
void
read_wake(void)
{
	uint32		batches = reads.to_wake;

	if (batches == 0)
		return;
	reads.to_wake = 0;

	node_reads_wake(batches);
}

/* The leader has changed: retry immediately what failed without one. */
void
read_role_changed(Worker *w)
{
	reads.retry_us = 0;
}

/* The core is gone, with its pending reads. */
void
read_forget(Worker *w)
{
	pg_atomic_write_u64(&node_reads->lease_until_us, 0);
	pg_memory_barrier();
	if (reads.id != 0)
		retry_batch(w);
}

/* When read_run() has something to do without being woken; INT64_MAX: never. */
int64
read_deadline(const Worker *w)
{
	int64		deadline_us = INT64_MAX;
	uint64		last_ticket;

	if (reads.id != 0)
		return reads.begun_us + patience_us();

	if (reads.refresh_us != 0)
		deadline_us = Max(reads.refresh_us, reads.retry_us);
	/* read_run() has not seen this yet, or waits for more */
	set_wake_at(reads.started + gather_target(w));
	last_ticket = pg_atomic_read_u64(&node_reads->last_ticket);
	if (last_ticket >= reads.started + gather_target(w))
		deadline_us = Min(deadline_us, reads.retry_us);
	else if (gather_target(w) > 1)	/* arrivals may not wake us */
		deadline_us = Min(deadline_us, Max(reads.retry_us, reads.answered_us + GATHER_US));
	return deadline_us;
}

/*
 * Must be called before sending any message of this ready: sessions reading
 * under the lease rely on it (readindex.h).
 */
void
read_publish_lease(Worker *w)
{
	uint64		commit = raft_commit_index(w->raft);
	uint64		until_us = (uint64) raft_lease_until(w->raft);
	bool		changed = false;

	if (pg_atomic_read_u64(&node_shared->raft_commit) != commit)
	{
		pg_atomic_write_u64(&node_shared->raft_commit, commit);
		pg_write_barrier();
		changed = true;
	}
	if (pg_atomic_read_u64(&node_reads->lease_until_us) != until_us)
	{
		pg_atomic_write_u64(&node_reads->lease_until_us, until_us);
		changed = true;
	}
	if (changed)
		pg_memory_barrier();
}
