/*-------------------------------------------------------------------------
 *
 * writer.c
 *		What this member knows of the cluster's one writer: the appointment, whether this member is
 *		admitted under it, and its lease.
 *
 * With quorum.writers = one, clients must never see two members act as the writer. The protocol is
 * in features/writer/README.md. This file keeps the shared state on which the protocol rests, and
 * answers the kernel's questions about it without waiting or throwing.
 *
 * - An "appointment" is a log entry that names the writer, and is known by that entry's index. Each
 *   member publishes it here when it applies the entry.
 * - The named member is "admitted" once it has taken over and the former writer's lease has ended.
 *   Only then does it take writes. It "retires" when it loses that right, and its clients' sessions
 *   then end, as they would if a single server crashed.
 * - The "lease" protects reads. A writer that is cut off from the others does not learn that it has
 *   been replaced, and would return outdated rows. So it answers only for a limited time after it
 *   has last confirmed that there is no later appointment. A successor waits that long. Writes need
 *   no lease, since certification refuses those of a replaced writer (WRITER_KEY).
 * - The "news" is the latest admission and retirement that this member has heard of. Pings spread
 *   it, so that a successor need not wait for the lease of a writer that has already retired.
 *
 * This file guarantees that the member is admitted only under the latest appointment that it has
 * applied, and that writer_has_lease() is true only while no other member can be admitted.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "compat.h"
#include "lib/shared_part.h"
#include "node/shared_state.h"
#include "node/writer/writer.h"

typedef struct WriterState
{
	/*
	 * Any process writes these, under the mutex. The atomics are read without it.
	 *
	 * appointment.since is the index of the latest appointment, whichever member it names. Our
	 * field `since` equals that while this member is admitted, and is 0 otherwise. A session ends
	 * when it finds that `retirements` has grown since it began.
	 */
	slock_t		mutex;
	Appointment appointment;
	pg_atomic_uint32 node;		/* of the appointment */
	pg_atomic_uint64 since;
	pg_atomic_uint32 retirements;
	pg_atomic_uint64 retired_us;
	pg_atomic_uint64 taken_over_us; /* the last admission after another writer */

	/*
	 * The local transaction that has applied the last change of the writer, or of the mode. A
	 * SERIALIZABLE transaction whose snapshot does not see it must not write. Nor may a transaction
	 * that has read while this member awaited its admission, if the value has changed since
	 * (writer_clients.c). The apply worker sets this before it publishes the appointment.
	 */
	pg_atomic_uint64 last_change;

	/* The next transaction id at our admission; see writer_admit(). It is set before `since`. */
	pg_atomic_uint64 first_xid;

	/*
	 * These only grow, but see writer_forget_news(). last_appended is the last entry of our log
	 * that may be an appointment, applied or not. The other two indexes are the news.
	 */
	pg_atomic_uint64 lease_until_us;
	pg_atomic_uint64 last_appended;
	pg_atomic_uint64 last_admitted;
	pg_atomic_uint64 last_retired;

	pg_atomic_uint32 worker;	/* its procno + 1 */
} WriterState;

/* Without shared memory, all members write. */
static WriterState not_loaded;
static WriterState *state = &not_loaded;

void
writer_shmem_init(void)
{
	if (!shared_part(&state, "pg_quorum writer", sizeof(WriterState)))
		return;
	SpinLockInit(&state->mutex);
	pg_atomic_init_u32(&state->node, 0);
	pg_atomic_init_u64(&state->since, 0);
	pg_atomic_init_u32(&state->retirements, 0);

	/*
	 * The server may have been the writer until it crashed, and a proxy may still send clients
	 * here. So writer_has_just_retired() counts from the start. There are no sessions to end yet.
	 */
	pg_atomic_init_u64(&state->retired_us, node_monotonic_us());
	pg_atomic_init_u64(&state->taken_over_us, 0);
	pg_atomic_init_u64(&state->last_change, 0);
	pg_atomic_init_u64(&state->first_xid, 0);
	pg_atomic_init_u64(&state->lease_until_us, 0);
	node_init_index(&state->last_appended);
	node_init_index(&state->last_admitted);
	node_init_index(&state->last_retired);
	pg_atomic_init_u32(&state->worker, 0);
}

/* Raises the value, but never lowers it, whichever process comes first. True if it was lower. */
static bool
raise_to(pg_atomic_uint64 *at, uint64 value)
{
	uint64		old = pg_atomic_read_u64(at);

	while (old < value)
	{
		if (pg_atomic_compare_exchange_u64(at, &old, value))
			return true;
	}
	return false;
}

/* ---------- the worker ---------- */

static void
detach_worker(int code, Datum arg)
{
	pg_atomic_write_u32(&state->worker, 0);
}

bool
writer_attach_worker(void)
{
	uint32		none = 0;

	if (!pg_atomic_compare_exchange_u32(&state->worker, &none, compat_my_procno() + 1))
		return false;
	before_shmem_exit(detach_worker, (Datum) 0);
	return true;
}

bool
writer_has_worker(void)
{
	return pg_atomic_read_u32(&state->worker) != 0;
}

/* ---------- news ---------- */

WriterNews
writer_news(void)
{
	WriterNews	news = {pg_atomic_read_u64(&state->last_admitted), pg_atomic_read_u64(&state->last_retired)};

	return news;
}

void
writer_hear(WriterNews news)
{
	bool		has_retired = raise_to(&state->last_retired, news.retired);

	/*
	 * Every ping calls this. Wake the writer worker, which may be waiting for a retirement, and the
	 * Raft worker, which passes the news on, only if something is new.
	 */
	if (!raise_to(&state->last_admitted, news.admitted) && !has_retired)
		return;
	node_wake_proc(pg_atomic_read_u32(&state->worker));
	node_wake_proc(pg_atomic_read_u32(&node_shared->raft_proc));
}

/*
 * Called when the Raft worker closes its log. The next log may be that of another cluster, which
 * uses the same indexes again. Old news would then make a successor believe that the writer before
 * it has retired.
 */
void
writer_forget_news(void)
{
	pg_atomic_write_u64(&state->last_retired, 0);

	/*
	 * Our own admission must stay in the news, because the log can be opened again while we remain
	 * the writer, and other members show us in quorum.status only if they hear of it. No decision
	 * of a successor depends on it. The exchange is a barrier, so an admission at this moment is
	 * either seen by the next line, or raises the value itself afterwards.
	 */
	(void) pg_atomic_exchange_u64(&state->last_admitted, 0);
	(void) raise_to(&state->last_admitted, writer_since());
}

/* ---------- appointment and admission ---------- */

Appointment
writer_appointment(void)
{
	Appointment appointment;

	SpinLockAcquire(&state->mutex);
	appointment = state->appointment;
	SpinLockRelease(&state->mutex);
	return appointment;
}

uint32
writer_node(void)
{
	return pg_atomic_read_u32(&state->node);
}

uint64
writer_since(void)
{
	return pg_atomic_read_u64(&state->since);
}

uint32
writer_retirements(void)
{
	return pg_atomic_read_u32(&state->retirements);
}

void
writer_note_change(FullTransactionId xid)
{
	pg_atomic_write_u64(&state->last_change, U64FromFullTransactionId(xid));
}

/* The barrier keeps this read after the caller's read of the appointment. */
FullTransactionId
writer_last_change(void)
{
	pg_read_barrier();
	return FullTransactionIdFromU64(pg_atomic_read_u64(&state->last_change));
}

/* The barrier keeps this read after the caller's read of the admission. */
FullTransactionId
writer_first_xid(void)
{
	pg_read_barrier();
	return FullTransactionIdFromU64(pg_atomic_read_u64(&state->first_xid));
}

/* Was this member the writer so recently that a proxy may still send clients here to write? */
bool
writer_has_just_retired(void)
{
	return !writer_is_here() && writer_is_single() && node_monotonic_us() < (int64) pg_atomic_read_u64(&state->retired_us) + WRITER_PROXY_US;
}

/*
 * Ends this member's admission, and returns the appointment under which it was admitted, or 0. The
 * caller holds the mutex.
 *
 * The retirement is counted first. Sessions read both values without the mutex, and one that finds
 * no admission must also find that it has to end. Otherwise it would go on as if on a replica, and
 * read outdated rows without noticing the change.
 */
static uint64
end_admission(bool ends_sessions)
{
	if (writer_is_here() && ends_sessions)
	{
		pg_atomic_write_u64(&state->retired_us, node_monotonic_us());
		pg_atomic_fetch_add_u32(&state->retirements, 1);
	}
	return pg_atomic_exchange_u64(&state->since, 0);
}

void
writer_publish(const Appointment *appointment)
{
	WriterNews	news = {0};

	SpinLockAcquire(&state->mutex);
	state->appointment = *appointment;
	pg_atomic_write_u32(&state->node, appointment->node);

	/*
	 * Any other appointment ends our admission, even one that names this member again. If it lets
	 * all members write, this member still takes writes, and so its sessions may stay.
	 */
	if (writer_since() != appointment->since)
		news.retired = end_admission(appointment->node != 0);
	SpinLockRelease(&state->mutex);
	writer_hear(news);
	node_wake_proc(pg_atomic_read_u32(&state->worker));
}

void
writer_admit(uint64 since)
{
	WriterNews	news = {0};

	/*
	 * Transaction ids keep growing through a change of writer, because the successor first advances
	 * its counter past the former writer's. A transaction that got its id before that could commit
	 * with a lower one, so it must not write (writer_require()).
	 *
	 * member_since is 0 if this member has replaced no other, as when the mode is turned on. Its
	 * open transactions may then go on. If the admission below fails, the value is not used, and
	 * the next admission sets it again.
	 */
	pg_atomic_write_u64(&state->first_xid, writer_appointment().member_since == 0 ? 0 : U64FromFullTransactionId(ReadNextFullTransactionId()));
	SpinLockAcquire(&state->mutex);

	/* A later appointment may have been applied since the caller has looked. */
	if (state->appointment.since == since)
	{
		if (state->appointment.former != 0)
			pg_atomic_write_u64(&state->taken_over_us, node_monotonic_us());
		pg_write_barrier();
		pg_atomic_write_u64(&state->since, since);
		news.admitted = since;
	}
	SpinLockRelease(&state->mutex);
	writer_hear(news);
}

/*
 * A writer closes its clients shortly after it retires. One that is cut off retires when it has
 * lacked its lease for quorum.writer_timeout, which is about when its successor is admitted.
 */
bool
writer_has_just_taken_over(void)
{
	if (!writer_is_here())
		return false;
	pg_read_barrier();
	return node_monotonic_us() < (int64) pg_atomic_read_u64(&state->taken_over_us) + USECS_PER_SEC;
}

void
writer_retire(void)
{
	WriterNews	news = {0};

	SpinLockAcquire(&state->mutex);

	/* The news lets a successor begin at once, without waiting for the end of our lease. */
	news.retired = end_admission(true);
	SpinLockRelease(&state->mutex);
	writer_hear(news);
}

/* ---------- the lease ---------- */

void
writer_note_appended(uint64 index)
{
	(void) raise_to(&state->last_appended, index);
}

/*
 * Extends the lease as far as the latest read index allows, and returns the lease's end.
 *
 * A read index that was requested at as_of_us is at or above every entry that was committed by
 * then. If none of those entries has replaced us, a successor is appointed after as_of_us, and
 * waits WRITER_LEASE_US from then. So the lease counts from the request, not from the answer.
 */
int64
writer_renew_lease(void)
{
	int64		as_of_us;
	uint64		index;

	/* Our log must reach the read index, or last_appended might lack an appointment. */
	if (node_freshness(&as_of_us, &index) && Max(node_commit_index(), node_applied_index()) >= index)
	{
		/*
		 * We need to have applied only up to the last entry that may be an appointment. Waiting for
		 * all entries would let one large transaction cost the writer its lease.
		 */
		pg_read_barrier();
		index = Min(index, pg_atomic_read_u64(&state->last_appended));
		if (node_applied_index() >= index)
		{
			/* An appointment is published before it counts as applied, so read it afterwards. */
			pg_read_barrier();
			if (writer_node() == node_id())
				(void) raise_to(&state->lease_until_us, as_of_us + WRITER_LEASE_US);
		}
	}
	return (int64) pg_atomic_read_u64(&state->lease_until_us);
}

bool
writer_has_lease(void)
{
	int64		now_us = node_monotonic_us();

	/*
	 * The admission is checked last. A retirement lets a successor skip its wait, so it voids the
	 * rest of the lease.
	 */
	return (now_us < (int64) pg_atomic_read_u64(&state->lease_until_us) || now_us < writer_renew_lease()) && writer_is_here();
}

bool
writer_serves_clients(void)
{
	return member_may(NEED_SHOW_WRITABLE) && (!writer_is_single() || writer_has_lease());
}
