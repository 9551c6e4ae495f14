/*-------------------------------------------------------------------------
 *
 * worker.c
 *		The Raft worker: startup, event loop, shutdown.
 *
 * libuv's loop is nested in PostgreSQL's: we wait on our latch, libuv's epoll
 * descriptor and postmaster death, then call uv_run(UV_RUN_NOWAIT). We exit at
 * once if the postmaster dies, so that an orphan cannot continue to lead.
 *
 * The worker is initialized as a backend without a database, only so that it
 * appears in pg_stat_activity. It never runs a transaction.
 *
 * At shutdown a leader first tries briefly to transfer leadership; then we
 * finish log I/O and close the log. None of that is needed for crash safety.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "utils/guc.h"
#include "utils/wait_event.h"

#include "compat.h"
#include "lib/wait_point.h"
#include "node/plain_text.h"
#include "node/preload_guard.h"
#include "node/raft_worker/applied.h"
#include "node/raft_worker/floors.h"
#include "node/raft_worker/full_disk.h"
#include "node/raft_worker/new_address.h"
#include "node/raft_worker/newcomer.h"
#include "node/raft_worker/trials.h"
#include "node/raft_worker/unsent.h"
#include "node/raft_worker/wal_stall.h"
#include "node/raft_worker/watch.h"
#include "node/raft_worker/worker.h"
#include "node/readindex.h"

#define LEAVE_US		INT64CONST(400000)	/* for handing over at shutdown */
#define APPLY_PATIENCE_US	INT64CONST(5000000)
#define IDLE_MAX_MS		1000

static Worker worker;

/*
 * At exit, make sure that sessions no longer take this member for the leader.
 */
static void
on_exit_worker(int code, Datum arg)
{
	pg_atomic_write_u64(&node_reads->lease_until_us, 0);
	member_set_leading(false);
	member_set_quorum(false);
	pg_atomic_write_u32(&node_shared->raft_proc, 0);
}

static void
keepalive_tick(uv_timer_t *timer)
{
}

/*
 * The core has detected an inconsistency; continuing could corrupt the
 * cluster.
 */
static void
core_assertion_failed(const char *file, int line, const char *expr)
{
	ereport(PANIC,
			(errcode(ERRCODE_INTERNAL_ERROR),
			 errmsg("consensus core: assertion failed at %s:%d: %s", file, line, expr)));
}

/* Before that version, uv_backend_timeout() overlooks sockets that the loop has yet to watch. */
static_assert(UV_VERSION_HEX >= 0x012C00, "pg_quorum needs libuv 1.44 or later");

static void
worker_start(Worker *w)
{
	memset(w, 0, sizeof(*w));
	if (!pg_strong_random(&w->entropy, sizeof(w->entropy)))
		ereport(FATAL, (errcode(ERRCODE_INTERNAL_ERROR),
						errmsg("could not get random bytes")));
	raft_on_assert = core_assertion_failed;

	/* Each round of the log that is being flushed takes one of libuv's threads. */
	setenv("UV_THREADPOOL_SIZE", psprintf("%d", RLOG_MAX_ROUNDS), 1);
	if (uv_loop_init(&w->loop) != 0 ||
		uv_timer_init(&w->loop, &w->keepalive) != 0 ||
		uv_timer_start(&w->keepalive, keepalive_tick, 3600 * 1000, 3600 * 1000) != 0)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY),
						errmsg("could not create the event loop")));
	w->now_us = node_monotonic_us();
	dlist_init(&w->queued);
	dlist_init(&w->sent);
	dlist_init(&w->parked);
	dlist_init(&w->appended);
	dlist_init(&w->remote);
	dlist_init(&w->admin);
	dlist_init(&w->xact_status);
	dlist_init(&w->applied);
	if (!peer_create_transport(w))
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY),
						errmsg("could not create the transport")));
	mailbox_init(w);
	kinds_start(w);
	wire_check();
	applied_drop(w, "");		/* requests to a previous worker */
	read_init(w);
	w->status_dirty = true;
	worker_open(w);
	pg_atomic_write_u32(&node_shared->raft_proc, compat_my_procno() + 1);
}

static void
worker_reload(Worker *w)
{
	ProcessConfigFile(PGC_SIGHUP);
	worker_configure(w);
	w->status_dirty = true;
}

/* On SIGTERM, transfer leadership if there is a successor. */
static void
begin_shutdown(Worker *w)
{
	writer_retire();			/* this iteration's ping tells the others */
	w->leaving = true;
	w->leave_deadline_us = w->now_us + LEAVE_US;
	if (worker_leads(w))
		worker_hand_over(w);
}

static bool
may_shut_down(const Worker *w)
{
	if (w->raft == NULL || w->now_us >= w->leave_deadline_us)
		return true;
	return raft_role(w->raft) != RAFT_LEADER || raft_transferee(w->raft) == RAFT_NONE;
}

/*
 * While the clock is fenced, we neither lead nor timestamp entries
 * (clock_shmem.h).
 */
static void
check_clock_fence(Worker *w)
{
	char		why[NODE_DETAIL_LEN];
	bool		fenced = clock_is_fenced(why, sizeof(why));

	if (fenced != w->clock_fenced)
	{
		w->clock_fenced = fenced;
		if (fenced)
			ereport(LOG,
					(errmsg("this member does not lead while its clock is off"),
					 errdetail("%s", why)));
		else
			ereport(LOG, (errmsg("the clock of this member is correct again")));
		/* Do not overwrite the reason for a halt. */
		if (w->state == WORKER_RUNNING)
			worker_set_detail(w, fenced ? why : "");
	}
}

/* Has applying stopped? Peers are to know at once. */
static void
check_apply_stopped(Worker *w)
{
	uint64		index = member_stopped_index();

	/* The reason can change at the same entry. */
	if (index != 0)
	{
		LWLockAcquire(node_shared->status_lock, LW_SHARED);
		strlcpy(w->stopped_reason, node_shared->apply_detail, sizeof(w->stopped_reason));
		LWLockRelease(node_shared->status_lock);
	}
	if (index != w->stopped_index)
	{
		w->stopped_index = index;
		w->ping_us = w->report_us = w->now_us;
		w->status_dirty = true;
	}
	if (index != 0 && worker_leads(w) && raft_transferee(w->raft) == RAFT_NONE)
		worker_hand_over(w);
}

/* Periodic work that is not needed in every iteration. */
static void
worker_maintain(Worker *w)
{
	if (w->now_us < w->maintain_us)
		return;
	w->maintain_us = w->now_us + 200 * 1000;
	if (!PostmasterIsAlive())
		proc_exit(1);
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
	check_clock_fence(w);
	preload_guard_review(false);
	exposure_review(w);
	if (w->state == WORKER_ALONE)
		discover_run(w);
	if (w->state == WORKER_RUNNING)
	{
		int64		wal_us = wal_responsive_us(w->now_us);

		status_quorum(w);
		member_note_responsive(Min(io_busy_since_us(), wal_us));
		raft_set_term_floor(w->raft, seconds_since_2020());
		tp_allow_plain(w->tp, !plain_text_has_ended());
		peer_maintain(w);
		check_apply_stopped(w);
	}
	slow_members_review(w);
	full_disk_maintain(w);
	if (w->state == WORKER_RUNNING && newcomer_check_set_back(w) && check_applied(w))
	{
		truncate_log(w);

		/* the log retries on each write call, even with nothing queued */
		if (w->health == RLOG_NO_SPACE && !rlog_io_busy(w->log))
			w->batch.writes = true;
		admin_announce_address(w);
		new_address_announce(w);
		if (!w->listening && w->now_us >= w->listen_retry_us)
			worker_listen(w);

		/* a leader that is fenced, behind, hanging or without log space hands over */
		if (worker_leads(w) && raft_transferee(w->raft) == RAFT_NONE &&
			(w->clock_fenced || w->slow.own.is_behind || member_is(MEMBER_HANGING) || w->health != RLOG_OK))
			worker_hand_over(w);

		/* a leader that has stopped applying cannot serve its sessions */
		if (!member_is(MEMBER_APPLY_STARTING))
			w->apply_missing_us = 0;
		else if (w->apply_missing_us == 0)
			w->apply_missing_us = w->now_us;
		else if (worker_leads(w) && raft_transferee(w->raft) == RAFT_NONE &&
				 w->now_us - w->apply_missing_us > APPLY_PATIENCE_US)
		{
			w->apply_missing_us = w->now_us;
			worker_hand_over(w);
		}

		/* no other member could take them either */
		if (worker_leads(w) && !full_disk_allows_append(w) && w->nposted > 0 &&
			raft_conf(w->raft)->nmembers == 1)
			mailbox_take_posted(w, w->detail);
	}
	else if (w->state == WORKER_HALTED && w->retry_open_us != 0 &&
			 w->now_us >= w->retry_open_us)
		worker_open(w);
}

/* One iteration of the event loop. */
static void
worker_iterate(Worker *w)
{
	w->now_us = node_monotonic_us();
	w->late_us = w->awake_us != 0 ? w->now_us - w->awake_us : 0;
	if (WAIT_POINT_IS_SET("commit-learned") && w->state == WORKER_RUNNING && raft_commit_index(w->raft) > w->committed)
		WAIT_POINT("commit-learned");
	if (w->state == WORKER_RUNNING && !w->tables_checked)
		(void) check_applied(w);
	w->unfinished = transactions_begin_iteration(w);
	mailbox_copy_some(w);
	if (pacing_round_is_due(w))
		mailbox_collect(w);
	if (w->state == WORKER_RUNNING)
	{
		/* before any message about this iteration's input leaves */
		read_publish_lease(w);
		pacing_begin(w);
		if (w->now_us >= worker_tick_us(w) && (worker_leads(w) || worker_may_campaign(w)))
		{
			peers_report_fitness(w);
			raft_tick(w->raft, w->now_us, worker_entropy(w));
		}
		propose_run(w);
		kinds_after(w);
		w->late_us = 0;
		admin_run(w);
		xact_status_run(w);
		floors_run(w);
		worker_review_lease(w);
		(void) read_run(w);
		ready_process(w);

		/* If our leadership was just established, continue at once. */
		if (w->state == WORKER_RUNNING && w->now_us >= w->retry_us &&
			(w->nposted > 0 || !dlist_is_empty(&w->queued) || !dlist_is_empty(&w->remote)) &&
			propose_may_take(w))
		{
			propose_run(w);
			kinds_after(w);
			ready_process(w);
		}
	}
	else if (w->state == WORKER_HALTED && w->retry_open_us == 0)
	{
		pending_give_up(w, w->detail);
		if (w->nposted > 0)
			mailbox_take_posted(w, w->detail);
	}
	if (w->join != NULL)
		join_run(w);
	trials_run(w);
	if (w->state == WORKER_RUNNING)
	{
		tablesync_run(w);
		unsent_run(w);
		if (!pacing_holds_commits(w))
			publish_commits(w);
		applied_run(w);
		peer_ping(w);
		tp_flush(w->tp);
		watch_apply(w);
		watch_workers(w);
	}
	read_wake();
	worker_maintain(w);
	if (w->status_dirty && w->now_us >= w->status_us)
		status_publish(w);
}

/* Opening and closing the log are not counted: no member takes part meanwhile. */
static void
note_iteration(int64 took_us)
{
	if ((uint64) took_us > pg_atomic_read_u64(&node_shared->max_loop_us))
		pg_atomic_write_u64(&node_shared->max_loop_us, (uint64) took_us);
}

static long
sleep_ms(Worker *w)
{
	int64		wake_us = w->now_us + (int64) IDLE_MAX_MS * 1000;
	int64		now_us = node_monotonic_us();
	int			uv_ms;

	/* Large proposals are processed one piece per iteration. */
	if (w->unfinished || w->taking.buf != NULL || propose_has_work(w))
		return 0;
	wake_us = Min(wake_us, w->maintain_us + (w->state == WORKER_RUNNING || member_is(MEMBER_AWAITING_PEERS) ? 0 : 800 * 1000));
	if (w->status_dirty)
		wake_us = Min(wake_us, w->status_us);
	if (w->leaving)
		wake_us = Min(wake_us, w->leave_deadline_us);
	if (w->join != NULL)
		wake_us = Min(wake_us, now_us + 20 * 1000);
	if (w->state == WORKER_RUNNING)
	{
		if ((worker_leads(w) || worker_may_campaign(w)))
			wake_us = Min(wake_us, worker_tick_us(w));
		wake_us = Min(wake_us, w->ping_us);
		wake_us = Min(wake_us, floors_deadline());
		wake_us = Min(wake_us, read_deadline(w));
		if (w->ring_limited)
			wake_us = Min(wake_us, now_us + 5 * 1000);
		if (w->watch_us != 0)
			wake_us = Min(wake_us, w->watch_us);
		if (w->batch.writes || w->batch.nmsgs > 0)
			wake_us = Min(wake_us, now_us + 50 * 1000);
		wake_us = Min(wake_us, Max(kinds_deadline(w), now_us + 1000));
		if (!dlist_is_empty(&w->applied))
			wake_us = Min(wake_us, w->applied_us);
		if (!dlist_is_empty(&w->queued) || !dlist_is_empty(&w->remote))
			wake_us = Min(wake_us, Max(w->retry_us, now_us + 5 * 1000));
		if (!dlist_is_empty(&w->sent) || !dlist_is_empty(&w->admin) ||
			!dlist_is_empty(&w->xact_status) || w->tablesync_procno_set)
			wake_us = Min(wake_us, now_us + 50 * 1000);
	}
	wake_us = Min(wake_us, pacing_deadline(w));
	uv_update_time(&w->loop);
	uv_ms = uv_backend_timeout(&w->loop);
	if (uv_ms >= 0)
		wake_us = Min(wake_us, now_us + (int64) uv_ms * 1000);
	if (wake_us <= now_us)
		return 0;
	return (long) ((wake_us - now_us + 999) / 1000);
}

void
node_raft_main(Datum arg)
{
	Worker	   *w = &worker;
	WaitEventSet *set;
	WaitEvent	events[3];

	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
	pqsignal(SIGPIPE, SIG_IGN);
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnection(NULL, NULL, 0);
	version_await_verdict();
	before_shmem_exit(on_exit_worker, (Datum) 0);

	worker_start(w);
	set = compat_create_wait_event_set(3);
	AddWaitEventToSet(set, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(set, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	AddWaitEventToSet(set, WL_SOCKET_READABLE, uv_backend_fd(&w->loop), NULL, NULL);

	for (;;)
	{
		long		timeout_ms;
		int64		begun_us;
		bool		running;

		/* Reset before checking for work, to avoid lost wakeups. */
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			worker_reload(w);
		}
		if (ShutdownRequestPending && !w->leaving)
			begin_shutdown(w);

		w->now_us = begun_us = node_monotonic_us();
		running = w->state == WORKER_RUNNING;
		uv_run(&w->loop, UV_RUN_NOWAIT);
		worker_iterate(w);
		if (running && w->state == WORKER_RUNNING)
			note_iteration(node_monotonic_us() - begun_us);
		if (w->leaving && may_shut_down(w))
			break;
		preload_guard_follow_membership();
		timeout_ms = sleep_ms(w);
		w->awake_us = node_monotonic_us() + (int64) timeout_ms * 1000;
		if (timeout_ms > 0)
			(void) WaitEventSetWait(set, timeout_ms, events, lengthof(events), PG_WAIT_EXTENSION);
	}

	preload_guard_review(true);
	worker_close(w);
	ereport(DEBUG1, (errmsg_internal("pg_quorum raft worker ends")));

	/*
	 * Exit with 1, so that the postmaster restarts us if only we were
	 * terminated.
	 */
	proc_exit(1);
}
