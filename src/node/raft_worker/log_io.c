/*-------------------------------------------------------------------------
 *
 * log_io.c
 *		Writing the log, and holding back messages until it is durable.
 *
 * Entries that are appended during a round of log I/O go into the next. Each
 * round has a batch of the messages (votes, acknowledgements) that may be sent
 * only once it is durable, and the position to report to the core then.
 *
 * The measured time of a flush decides where a round runs:
 *
 *	- Inline, if the flush is too short to pay for two context switches, or if a
 *	  lone client writes. Then there is nothing to do meanwhile: the leader's
 *	  messages are already sent and the replies are not back.
 *	- On the thread pool, if several clients write to a slower disk, such as a
 *	  network volume. The next round then begins before the last has ended, so
 *	  that a commit waits for one flush instead of two. Rounds end in order.
 *	- On the pool, too, if the round could delay a heartbeat.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <signal.h>

#include "node/raft_worker/worker.h"
#include "node/version.h"

#define INLINE_SHARE		4	/* inline if recent rounds took less than 1/n
								 * of a heartbeat interval */
#define INLINE_MAX_BYTES	(Size) (256 * 1024)
#define ROUND_SPACING_US	400 /* closer rounds cost more CPU time than they
								 * save waiting */
#define LONE_ROUNDS			16	/* so many in a row show a lone client */

typedef struct Round
{
	uv_work_t	work;
	RlogIo	   *io;
	IoBatch		batch;
	int64		since_us;
	int64		took_us;		/* set by the thread that runs the round */
	bool		is_posted;		/* on the pool, and not back yet */
} Round;

/* The rounds in progress are those from number ended on. */
static Round rounds[RLOG_MAX_ROUNDS];
static uint64 begun;
static uint64 ended;

static int64 average_us;		/* from the beginning of a round to its end */
static int64 flush_us;			/* see note_times() */
static int	lone_rounds;		/* in a row, at most LONE_ROUNDS */

static Round *
round_of(uint64 number)
{
	return &rounds[number % RLOG_MAX_ROUNDS];
}

/* When the oldest round in progress began, or PG_INT64_MAX. */
int64
io_busy_since_us(void)
{
	return ended < begun ? round_of(ended)->since_us : PG_INT64_MAX;
}

/* How many rounds should be in progress at once. The log has room for some more. */
int
io_depth(void)
{
	return (int) Min(Max(flush_us / ROUND_SPACING_US, 1), RLOG_MAX_ROUNDS - 2);
}

/* Keep messages until the writes of this batch are durable. */
void
io_collect_messages(IoBatch *batch, const RaftMsg *msgs, size_t n)
{
	if (batch->nmsgs + n > batch->cap)
	{
		size_t		cap = Max(batch->cap * 2, batch->nmsgs + n + 16);
		RaftMsg    *bigger = realloc(batch->msgs, cap * sizeof(RaftMsg));

		if (bigger == NULL)
		{
			/* Drop them; Raft tolerates message loss. */
			for (size_t i = 0; i < n; i++)
			{
				RaftMsg		msg = msgs[i];

				raft_msg_free(&msg);
			}
			return;
		}
		batch->msgs = bigger;
		batch->cap = cap;
	}
	if (n > 0)
		memcpy(batch->msgs + batch->nmsgs, msgs, n * sizeof(RaftMsg));
	batch->nmsgs += n;
}

static void
io_batch_clear(IoBatch *batch)
{
	for (size_t i = 0; i < batch->nmsgs; i++)
		raft_msg_free(&batch->msgs[i]);
	batch->nmsgs = 0;
	batch->writes = false;
	batch->append_id = 0;
	batch->bytes = 0;
}

/* The batch's writes are durable: notify the core and send its messages. */
static void
batch_done(Worker *w, IoBatch *batch)
{
	if (w->raft != NULL)
	{
		if (batch->append_id != 0)
			raft_append_done(w->raft, batch->append_id, w->now_us);
		for (size_t i = 0; i < batch->nmsgs; i++)
			peer_send_raft(w, &batch->msgs[i]);
		batch->nmsgs = 0;
	}
	io_batch_clear(batch);
}

static void
note_health(Worker *w, RlogStatus status)
{
	const char *text = NULL;
	const RlogStatus former = w->health;
	RlogStatus	health = rlog_health(w->log, &text);

	if (status != RLOG_OK)
		health = status;
	w->health = health;
	if (health != RLOG_OK || former != RLOG_OK)
		full_disk_review_room(w);
	if (health == former)
		return;
	if (health == RLOG_NO_SPACE)
	{
		ereport(LOG,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("no space for the log of this member: %s", text ? text : ""),
				 errhint("Make room on its volume.  If a majority lacks space, only transactions that free some can commit.")));
		worker_set_detail(w, "No space left on device for the log");
	}
	else if (health == RLOG_OK)
	{
		ereport(LOG, (errmsg("there is space for the log of this member again")));
		worker_set_detail(w, "");
	}
}

static void
halt_if_poisoned(Worker *w)
{
	const char *text;

	if (rlog_health(w->log, &text) == RLOG_IO_ERROR)
		worker_halt(w, CAUSE_FAILURE, 0,
					"the log cannot be written, this member acknowledges nothing any more: %s", text);
}

/*
 * A round also waits for the processor, and some have more to write. So flush_us follows a
 * shorter round quickly and a longer one slowly, and stays near the time of the disk alone.
 */
static void
note_times(const Round *round, int64 now_us)
{
	average_us += (now_us - round->since_us - average_us) / 8;
	if (round->took_us < flush_us)
		flush_us -= (flush_us - round->took_us) / 4;
	else
		flush_us += Min(round->took_us - flush_us, flush_us / 32 + 8);
}

/* Finish the oldest round. Returns false, with w halted, if the log is unusable. */
static bool
finish_round(Worker *w)
{
	Round	   *round = round_of(ended++);
	RlogStatus	status = rlog_io_done(w->log, round->io);

	w->now_us = node_monotonic_us();
	note_times(round, w->now_us);
	if (status == RLOG_OK)
	{
		batch_done(w, &round->batch);
		note_health(w, RLOG_OK);
		return true;
	}
	if (status == RLOG_NO_SPACE)
	{
		/* The log keeps the writes queued, so the batch goes in front of the next one too. */
		IoBatch    *later = ended < begun ? &round_of(ended)->batch : &w->batch;
		IoBatch		newer = *later;

		*later = round->batch;
		round->batch = newer;
		io_collect_messages(later, newer.msgs, newer.nmsgs);
		later->append_id = Max(later->append_id, newer.append_id);
		later->writes = true;
		round->batch.nmsgs = 0;
		io_batch_clear(&round->batch);
		note_health(w, RLOG_NO_SPACE);
		full_disk_note_blocked_log();
		return true;
	}
	if (w->raft != NULL)
		halt_if_poisoned(w);
	return false;
}

static void
run_round(uv_work_t *work)
{
	Round	   *round = work->data;
	const int64 since_us = node_monotonic_us();

	rlog_io_run(round->io);
	round->took_us = node_monotonic_us() - since_us;
}

static void
back_from_pool(uv_work_t *work, int status)
{
	((Round *) work->data)->is_posted = false;
}

static void
post_to_pool(Worker *w, Round *round)
{
	sigset_t	all,
				saved;

	/* The pool's threads start now, and must not receive signals. */
	if (!w->pool_started)
	{
		sigfillset(&all);
		pthread_sigmask(SIG_SETMASK, &all, &saved);
	}
	round->is_posted = true;
	NODE_ASSERT(uv_queue_work(&w->loop, &round->work, run_round, back_from_pool) == 0);
	if (!w->pool_started)
		pthread_sigmask(SIG_SETMASK, &saved, NULL);
	w->pool_started = true;
}

/* A lone client has only one entry under way. */
static bool
is_lone(const Worker *w)
{
	return rlog_last_index(w->log) <= raft_commit_index(w->raft) + 1;
}

/* Runs the round that the log has given us, or has the pool run it. The result is io_start()'s. */
static bool
begin_round(Worker *w, RlogIo *io, bool overlaps)
{
	Round	   *round = round_of(begun++);
	const IoBatch empty = round->batch;

	Assert(empty.nmsgs == 0);
	*round = (Round)
	{
		.work.data = round,.io = io,.batch = w->batch,.since_us = node_monotonic_us()
	};
	w->batch = empty;
	lone_rounds = is_lone(w) ? Min(lone_rounds + 1, LONE_ROUNDS) : 0;

	tp_flush(w->tp);			/* Send first, so that followers work in
								 * parallel. */
	if (overlaps || begun > ended + 1 || round->batch.bytes > INLINE_MAX_BYTES ||
		average_us > (int64) quorum_heartbeat_interval_ms * 1000 / INLINE_SHARE)
	{
		post_to_pool(w, round);
		return false;
	}
	run_round(&round->work);
	return finish_round(w);
}

/*
 * Finish the rounds that are back from the pool, or else start the next one if it is needed and
 * may begin. Returns true if something became durable, in which case the core has a new ready.
 */
bool
io_start(Worker *w)
{
	const char *text;
	bool		overlaps;
	RlogIo	   *io;

	if (ended < begun && !round_of(ended)->is_posted)
	{
		while (ended < begun && !round_of(ended)->is_posted)
			if (!finish_round(w))
				return false;
		return true;
	}
	if (!w->batch.writes)
	{
		if (ended < begun || (w->batch.nmsgs == 0 && w->batch.append_id == 0))
			return false;
		batch_done(w, &w->batch);
		return true;
	}

	overlaps = io_depth() > 1 && (lone_rounds < LONE_ROUNDS || !is_lone(w));

	/* Until the cluster's version has risen, this member may go back to the last release. */
	rlog_set_overlap(w->log, overlaps && published_cluster_version() >= PGQ_V1_4);
	io = rlog_io_begin(w->log);
	if (io != NULL)
		return begin_round(w, io, overlaps);
	if (ended < begun)
		return false;
	if (w->health == RLOG_NO_SPACE && rlog_room(w->log) > 0)
	{
		/* Only the spare segment is missing, and messages must not wait for that. */
		const bool	has_news = w->batch.nmsgs > 0 || w->batch.append_id != 0;

		batch_done(w, &w->batch);
		w->batch.writes = true; /* so that the log tries again */
		return has_news;
	}
	if (rlog_durable_index(w->log) < rlog_last_index(w->log) ||
		rlog_health(w->log, &text) != RLOG_OK)
	{
		halt_if_poisoned(w);
		return false;			/* else no space: the next attempt comes later */
	}
	batch_done(w, &w->batch);	/* there was nothing to write after all */
	return true;
}

/* Wait for the rounds in progress, and drop all batches. The core no longer needs their results. */
void
io_abandon(Worker *w)
{
	for (; ended < begun; ended++)
	{
		while (round_of(ended)->is_posted)
			uv_run(&w->loop, UV_RUN_ONCE);
		(void) rlog_io_done(w->log, round_of(ended)->io);
		io_batch_clear(&round_of(ended)->batch);
	}
	io_batch_clear(&w->batch);
}
