/*-------------------------------------------------------------------------
 *
 * writer_worker.c
 *		The process that takes this member through the states of a writer.
 *
 * It runs on each member while the cluster has one writer. Neither fence depends
 * on it: if it stands still, the writer just does not change.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/memutils.h"

#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/version.h"
#include "rows/capture.h"
#include "rows/internal_entry.h"

#define ROUND_MS		100
#define HURRY_MS		10		/* while writes wait for us */
#define GATHER_MS		4		/* between entries with notifications */
#define PATIENCE_US		USECS_PER_SEC
#define SLOT_WAIT_US	(6 * USECS_PER_SEC) /* an idle parallel apply worker has left by then */

/* A lease is over by our clock, even if its holder's is a tenth slower. */
#define LEASE_WAIT_US	(WRITER_LEASE_US + WRITER_LEASE_US / 10)

/* Commits under way get their verdicts before the connections are closed. */
#define CLOSE_AFTER_US	(USECS_PER_SEC / 5)

extern PGDLLEXPORT void writer_worker_main(Datum arg);

typedef struct WriterWorkerShared
{
	pg_atomic_uint64 launched_us;	/* by any process */
	pg_atomic_uint64 lacks_slot_until_us;	/* likewise */
} WriterWorkerShared;

static WriterWorkerShared *shared = NULL;

typedef struct Candidacy
{
	int64		nonce;			/* in our acceptances; good for one admission */
	uint64		since;			/* the acceptance that we have seen applied, */
	int64		applied_us;		/* ... and when */
	uint32		retirements;	/* those that we have seen, */
	int64		close_us;		/* ... and when their sessions end; 0: they have */
	bool		has_failed;		/* the last round, with an error */
} Candidacy;

void
writer_worker_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum writer worker", sizeof(WriterWorkerShared)))
		return;
	pg_atomic_init_u64(&shared->launched_us, 0);
	pg_atomic_init_u64(&shared->lacks_slot_until_us, 0);
}

bool
writer_start_worker(BackgroundWorker *worker, BackgroundWorkerHandle **handle)
{
	const bool	started = jobworker_start(worker, handle);

	pg_atomic_write_u64(&shared->lacks_slot_until_us, started ? 0 : node_monotonic_us() + SLOT_WAIT_US);
	return started;
}

void
writer_ask_for_slot(ChoreRun *run)
{
	const int64 until_us = (int64) pg_atomic_read_u64(&shared->lacks_slot_until_us);

	run->lacks_slot = node_monotonic_us() < until_us;
}

/*
 * False: no slot is free. A second worker exits at once. writer_worker_ensure()
 * replaces one that has failed; if the postmaster did so too, they would multiply.
 */
static bool
launch(void)
{
	BackgroundWorker worker;

	pg_atomic_write_u64(&shared->launched_us, node_monotonic_us());
	jobworker_describe(&worker, "pg_quorum writer worker", "writer_worker_main", BGW_NEVER_RESTART);
	return writer_start_worker(&worker, NULL);
}

static bool
was_just_launched(void)
{
	return node_monotonic_us() - (int64) pg_atomic_read_u64(&shared->launched_us) < PATIENCE_US;
}

/* A cluster in which all members write spends no worker slot on this. */
void
writer_worker_ensure(void)
{
	if (writer_is_single() && !writer_has_worker() && !was_just_launched() && !launch())
		ereport(LOG,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("pg_quorum: out of background worker slots, so this member cannot become the writer"),
				 errhint("Raise max_worker_processes.")));
}

void
writer_worker_reserve(void)
{
	int64		deadline_us = node_monotonic_us() + SLOT_WAIT_US;

	while (!writer_has_worker() && !launch())
	{
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
					 errmsg("out of background worker slots, so this member cannot become the writer"),
					 errdetail("All members go on taking writes."),
					 errhint("Raise max_worker_processes. To replicate a whole database without "
							 "one writer, call quorum.set_writers('all') first.")));
		node_pause(ROUND_MS);
	}
}

/* ---------- the steps ---------- */

static int64
new_nonce(void)
{
	uint64		bits;

	if (!pg_strong_random(&bits, sizeof(bits)))
		elog(ERROR, "could not get random bytes");
	return (int64) (bits >> 1 | 1);
}

/* An entry without effect would still hold up the writer's commits, so we look first. */
static void
appoint(const Candidacy *c, const Appointment *replaced, uint32 node)
{
	uint64		index;

	if (!appointment_catch_up(PATIENCE_US) || writer_appointment().since != replaced->since)
		return;
	WAIT_POINT("writer-appoints");
	succession_log(replaced, node);
	jobworker_start_xact();
	index = appointment_propose(replaced, node, node == node_id() ? c->nonce : 0);
	jobworker_commit_xact();
	(void) node_wait_applied(index, node_monotonic_us() + PATIENCE_US);
}

static void
admit_when_alone(Candidacy *c, const Appointment *appointment)
{
	if (c->since != appointment->since)
	{
		c->since = appointment->since;
		c->applied_us = node_monotonic_us();
	}
	if (node_applied_index() < appointment->since || !writer_take_over(appointment))
		return;
	if (appointment->former != 0 && writer_news().retired != appointment->former && node_monotonic_us() < c->applied_us + LEASE_WAIT_US)
		return;

	/* No client writes before the log has the take-over, under an appointment that we asked for. */
	Assert(appointment->taken_over == appointment->since);
	Assert(appointment->nonce == c->nonce);
	WAIT_POINT("writer-admits");
	if (writer_renew_lease() <= node_monotonic_us())
		return;
	c->nonce = new_nonce();
	writer_admit(appointment->since);
	if (writer_is_here())
		ereport(LOG, (errmsg("pg_quorum: this member is now the writer")));
	if (writer_is_here() && cluster_version_at_least(PGQ_V1_4))
		logentry_send_certified(log_command_call(&note_admission_command, UINT64_FORMAT ", "
												 INT64_FORMAT, c->since, GetCurrentTimestamp()),
								0, 0);
}

static void
follow_retirement(Candidacy *c)
{
	if (c->retirements != writer_retirements())
	{
		c->retirements = writer_retirements();
		c->close_us = node_monotonic_us() + CLOSE_AFTER_US;
		ereport(LOG, (errmsg("pg_quorum: this member has ceased to be the writer, and closes its clients' connections")));
	}
	if (node_monotonic_us() < c->close_us)
		return;
	writer_close_clients();
	c->close_us = 0;
}

/* Returns for how long the appointed member, if it is this one, has lacked the lease. */
static int64
keep_lease(const Appointment *appointment)
{
	if (appointment->node != node_id())
		return 0;
	node_note_client();			/* the leader must hold no entry back from us */
	node_want_freshness(WRITER_LEASE_US, node_monotonic_us());
	return node_monotonic_us() - writer_renew_lease();
}

/* Returns the time until the next one. */
static long
run_round(Candidacy *c)
{
	Appointment appointment = writer_appointment();
	int64		lapse_us = keep_lease(&appointment);
	uint32		successor;

	/* It may be this process, or the whole machine, that has stood still. */
	if (writer_is_here() && lapse_us > quorum_writer_timeout_ms * INT64CONST(1000) &&
		!(member_may(NEED_MAJORITY) && appointment_catch_up(PATIENCE_US / 2) && writer_has_lease()))
		writer_retire();

	/* A member that cannot apply its successor's appointment should not keep clients waiting for a lease. */
	if (writer_is_here() && lapse_us > 0 && writer_news().admitted > writer_since())
		writer_retire();
	follow_retirement(c);
	cron_launcher_end_on_reader();
	if (appointment.node == 0 || !member_may(NEED_MEMBERSHIP))
		return ROUND_MS;

	WAIT_POINT("writer-checks-itself");
	self_check_run(&appointment, c->has_failed ? OBSTACLE_WORKER_FAILS : lapse_us > 0 ? OBSTACLE_NO_LEASE : OBSTACLE_NONE);
	if ((successor = succession_choose(&appointment)) != 0)
		appoint(c, &appointment, successor);
	else if (c->close_us != 0 || !member_may(NEED_APPOINT))
		return ROUND_MS;
	else if (appointment.node != node_id())
		return writer_follow(&appointment) ? ROUND_MS : HURRY_MS;
	else if (self_check_state() != OBSTACLE_NONE || succession_declines(&appointment))
		return ROUND_MS;
	else if (writer_is_here())
	{
		xid_ceiling_raise(&appointment);
		writer_hasten_index_builds();
		return ROUND_MS;
	}
	else if (self_check_awaits_marks())
		return HURRY_MS;
	else if (appointment.nonce != c->nonce)
		appoint(c, &appointment, node_id());
	else
		admit_when_alone(c, &appointment);
	return HURRY_MS;
}

/* A round costs more than an entry, so several entries follow it. True: more are expected. */
static bool
send_notifications(void)
{
	const int64 until_us = node_monotonic_us() + HURRY_MS * INT64CONST(1000);

	while (notify_send_outbox())
	{
		if (node_monotonic_us() >= until_us)
			return true;
		node_pause(GATHER_MS);
	}
	return false;
}

static long
try_round(Candidacy *c, MemoryContext context)
{
	volatile long wait_ms = PATIENCE_US / 1000;

	PG_TRY();
	{
		wait_ms = run_round(c);
		if (send_notifications())
			wait_ms = GATHER_MS;
		c->has_failed = false;
	}
	PG_CATCH();
	{
		EmitErrorReport();
		(void) jobworker_catch(context);
		c->has_failed = true;
	}
	PG_END_TRY();
	return wait_ms;
}

void
writer_worker_main(Datum arg)
{
	static const char *const settings[][2] = {{"quorum.commit_timeout", "2s"}};
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum writer", ALLOCSET_DEFAULT_SIZES);
	Candidacy	candidacy = {.nonce = new_nonce(),.retirements = writer_retirements()};

	jobworker_begin();
	version_await_verdict();
	if (!writer_attach_worker())
		proc_exit(0);
	frame_fix_settings(settings, lengthof(settings));
	while (writer_is_single() || was_just_launched())
	{
		MemoryContextSwitchTo(context);
		jobworker_wait(try_round(&candidacy, context));
		MemoryContextReset(context);
	}
	writer_close_clients();
	pg_atomic_write_u64(&shared->launched_us, 0);
	proc_exit(0);
}
