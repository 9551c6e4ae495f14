/*-------------------------------------------------------------------------
 *
 * xid_ceiling.c
 *		Transaction ids that ascend from one writer to the next.
 *
 * Applications store pg_current_xact_id() in rows, and poll by it. But each member
 * has its own counter, and a crash can set that back below ids that the log has.
 * So the writer keeps a ceiling above its counter, by log entries, and commits
 * no id above it. The next writer begins above the ceiling.
 *
 * The other members stay below the writer's counter. Their copy of a prepared
 * transaction then holds back pg_snapshot_xmin() at least as far as the original.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "miscadmin.h"

#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/disk_reserve.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/prepared_state.h"
#include "pg/xid_counter.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_raise_xid_ceiling);
PG_FUNCTION_INFO_V1(quorum_forget_xid_ceiling);

#define HEADROOM		100000	/* of a new ceiling */
#define FOLLOWER_GAP	10000	/* left for the other members' own transactions */
#define FAR_BELOW		1000000 /* closing a smaller gap delays no take-over */
#define SLICE_US		(USECS_PER_SEC / 5)
#define NATIVE_WAIT_US	USECS_PER_SEC

/* Estimates assume two minutes for a billion ids, until this server has measured its own rate. */
#define ASSUMED_XIDS_PER_SECOND (1000000000 / 120)

const LogCommandInfo raise_xid_ceiling_command = {"_raise_xid_ceiling",.stands_alone = true};
const LogCommandInfo forget_xid_ceiling_command = {"_forget_xid_ceiling",.stands_alone = true};

/* In shared memory.  Only the writer worker writes it, without a lock, and it is never 0. */
static pg_atomic_uint64 *xids_per_second = NULL;

void
xid_ceiling_shmem_init(void)
{
	if (shared_part(&xids_per_second, "pg_quorum xid rate", sizeof(*xids_per_second)))
		pg_atomic_init_u64(xids_per_second, ASSUMED_XIDS_PER_SECOND);
}

static uint64
next_xid(void)
{
	return U64FromFullTransactionId(ReadNextFullTransactionId());
}

/* ---------- using up ids ---------- */

/* The copies of prepared transactions should get their ids first, but one that is stuck must not stop us. */
static bool
awaits_native_transactions(void)
{
	static int64 since_us = 0;

	if (max_prepared_xacts == 0 || prepared_sum().is_complete)
		since_us = 0;
	else if (since_us == 0)
		since_us = node_monotonic_us();
	return since_us != 0 && node_monotonic_us() < since_us + NATIVE_WAIT_US;
}

/* The ids that are left before a wraparound are needed by the vacuum that prevents it. */
static bool
awaits_vacuum(uint64 xid)
{
	return next_xid() + FAR_BELOW < xid && xid_counter_nears_wraparound(FAR_BELOW);
}

/* One slice can meet a slow disk or a busy processor, so it has only a small weight. */
static void
note_rate(uint64 used, int64 elapsed_us)
{
	const uint64 former = pg_atomic_read_u64(xids_per_second);

	pg_atomic_write_u64(xids_per_second, (7 * former + used * USECS_PER_SEC / elapsed_us) / 8 + 1);
}

bool
xid_advance_to(uint64 xid)
{
	const int64 begun_us = node_monotonic_us();
	const uint64 begun_at = next_xid();

	if (begun_at >= xid)
		return true;
	xid_counter_request_vacuum();

	/* The ids need room in pg_subtrans.  Without a take-over, no member could drop a table. */
	disk_reserve_give_some();

	while (next_xid() < xid)
	{
		const int64 elapsed_us = node_monotonic_us() - begun_us;

		if (elapsed_us > SLICE_US)
		{
			note_rate(next_xid() - begun_at, elapsed_us);
			return false;
		}
		if (awaits_native_transactions() || awaits_vacuum(xid))
			return false;
		WAIT_POINT_FOR("writer-uses-up-xids", UINT64_FORMAT " left", xid - next_xid());
		CHECK_FOR_INTERRUPTS();
		xid_counter_advance(xid);
	}
	return true;
}

uint64
xid_ceiling_first_xid(const Appointment *appointment)
{
	return Max(appointment->xid_ceiling + 1, next_xid() + FOLLOWER_GAP);
}

/* Where the counter of a member that is not the writer belongs. */
static uint64
follower_xid(const Appointment *appointment)
{
	return appointment->xid_ceiling - Min(appointment->xid_ceiling, HEADROOM + FOLLOWER_GAP);
}

bool
xid_ceiling_follow(const Appointment *appointment)
{
	if (xid_ceiling_gap(appointment) == 0 || disk_free_bytes() < DISK_NEARLY_FULL_BYTES)
		return true;
	if (!xid_counter_nears_wraparound(FAR_BELOW))
		return xid_advance_to(follower_xid(appointment));
	xid_counter_request_vacuum();
	return true;
}

uint64
xid_ceiling_gap(const Appointment *appointment)
{
	const uint64 target = follower_xid(appointment);
	const uint64 next = next_xid();

	return next < target ? target - next : 0;
}

int64
xid_ceiling_seconds_left(const Appointment *appointment)
{
	const uint64 rate = pg_atomic_read_u64(xids_per_second);

	if (awaits_vacuum(follower_xid(appointment)))
		return XID_CEILING_AWAITS_VACUUM;
	return (int64) ((xid_ceiling_gap(appointment) + rate - 1) / rate);
}

bool
xid_ceiling_is_far(const Appointment *appointment)
{
	return next_xid() + FAR_BELOW < appointment->xid_ceiling;
}

/* ---------- raising it ---------- */

/* _raise_xid_ceiling(appointment, ceiling): the log's command. That of a former writer has no effect. */
Datum
quorum_raise_xid_ceiling(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_raise_xid_ceiling");
	(void) internal_sql_value("UPDATE quorum._writer SET taken_over = since, xid_ceiling = greatest(xid_ceiling, $2) WHERE since = $1",
							  SQL_INT8(PG_GETARG_INT64(0)), SQL_INT8(PG_GETARG_INT64(1)));
	appointment_load();
	PG_RETURN_VOID();
}

void
xid_ceiling_raise(const Appointment *appointment)
{
	static uint64 last_entry = 0;

	if (next_xid() + HEADROOM / 2 < appointment->xid_ceiling || node_applied_index() < last_entry)
		return;
	WAIT_POINT("writer-raises");
	jobworker_start_xact();
	last_entry = logentry_submit(log_command_call(&raise_xid_ceiling_command, UINT64_FORMAT ", " UINT64_FORMAT,
												  appointment->since, next_xid() + HEADROOM));
	jobworker_commit_xact();
}

/* ---------- forgetting it ---------- */

/*
 * _forget_xid_ceiling(nominee): the log's command. It has no effect once another member is
 * appointed or this one has taken over, since a writer's sessions rely on the ceiling.
 */
Datum
quorum_forget_xid_ceiling(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_forget_xid_ceiling");
	(void) internal_sql_value("UPDATE quorum._writer SET xid_ceiling = 0 WHERE node_id = $1 AND taken_over <> since",
							  SQL_INT8(PG_GETARG_INT64(0)));
	appointment_load();
	PG_RETURN_VOID();
}

void
xid_ceiling_forget(uint32 nominee)
{
	(void) logentry_submit(log_command_call(&forget_xid_ceiling_command, "%u", nominee));
}

/* ---------- sessions ---------- */

/* From its take-over on, the ceiling of an appointment only rises, so most calls take no lock. */
static bool
is_covered(uint64 xid)
{
	static Appointment known;

	if (known.since != writer_since() || known.taken_over != known.since || known.xid_ceiling < xid)
		known = writer_appointment();
	return known.node != node_id() || xid <= known.xid_ceiling;
}

void
xid_ceiling_await(void)
{
	int64		begun_us = 0;

	while (writer_is_single() && !is_covered(U64FromFullTransactionId(GetTopFullTransactionIdIfAny())) && writer_binds_process())
	{
		if (begun_us == 0)
			begun_us = node_monotonic_us();
		if (quorum_commit_timeout_ms != 0 && node_monotonic_us() - begun_us > quorum_commit_timeout_ms * INT64CONST(1000))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not reserve this transaction's id in the cluster"),
					 errdetail("The writer worker has not done so within quorum.commit_timeout. The transaction had no effect."),
					 errhint("See quorum.health and the server log, and try again.")));
		if (conflict_is_victim())
			conflict_raise_if_victim();
		node_pause(1);
	}
}
