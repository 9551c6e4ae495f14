/*-------------------------------------------------------------------------
 *
 * progress.c
 *		The progress of large transactions: quorum.transaction_progress.
 *
 * Shared state is one slot per process, which that process writes. Readers take
 * no lock: the numbers need not agree with each other.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"

#include "compat.h"
#include "lib/result_row.h"
#include "lib/shared_part.h"
#include "rows/large/large_xact.h"

PG_FUNCTION_INFO_V1(quorum_transaction_progress);

typedef struct LargeProgress
{
	pg_atomic_uint32 phase;
	pg_atomic_uint32 claimed_tables;
	pg_atomic_uint64 bytes;
	pg_atomic_uint64 bytes_staged;
} LargeProgress;

static LargeProgress *slots = NULL;
static LargeProgress *my_progress = NULL;	/* once this transaction is shown */

void
large_xact_shmem_init(void)
{
	if (!shared_part(&slots, "pg_quorum large transactions", mul_size(MaxBackends, sizeof(LargeProgress))))
		return;
	for (int i = 0; i < MaxBackends; i++)
	{
		pg_atomic_init_u32(&slots[i].phase, LARGE_NONE);
		pg_atomic_init_u32(&slots[i].claimed_tables, 0);
		pg_atomic_init_u64(&slots[i].bytes, 0);
		pg_atomic_init_u64(&slots[i].bytes_staged, 0);
	}
}

static LargeProgress *
large_progress(void)
{
	if (my_progress != NULL)
		return my_progress;
	my_progress = &slots[compat_my_procno()];
	pg_atomic_write_u32(&my_progress->claimed_tables, 0);
	pg_atomic_write_u64(&my_progress->bytes, 0);
	pg_atomic_write_u64(&my_progress->bytes_staged, 0);
	pg_atomic_write_u32(&my_progress->phase, LARGE_WRITING);
	return my_progress;
}

void
large_xact_report_size(uint64 bytes)
{
	pg_atomic_write_u64(&large_progress()->bytes, bytes);
}

void
large_xact_report_claims(int tables)
{
	pg_atomic_write_u32(&large_progress()->claimed_tables, tables);
}

void
large_xact_report_phase(LargePhase phase)
{
	pg_atomic_write_u32(&large_progress()->phase, phase);
}

void
large_xact_report_staged(Size bytes)
{
	pg_atomic_fetch_add_u64(&large_progress()->bytes_staged, (int64) bytes);
}

void
large_xact_forget(void)
{
	if (my_progress != NULL)
		pg_atomic_write_u32(&my_progress->phase, LARGE_NONE);
	my_progress = NULL;
}

/* _transaction_progress() - pid, phase, bytes, bytes_staged, claimed_tables */
Datum
quorum_transaction_progress(PG_FUNCTION_ARGS)
{
	static const char *const phases[] = {[LARGE_WRITING] = "writing",[LARGE_STAGING] = "staging",[LARGE_COMMITTING] = "committing"};

	node_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		LargePhase	phase = pg_atomic_read_u32(&slots[i].phase);

		if (phase != LARGE_NONE)
			result_add(fcinfo, SQL_INT4(GetPGProcByNumber(i)->pid), SQL_TEXT(phases[phase]),
					   SQL_INT8(pg_atomic_read_u64(&slots[i].bytes)),
					   SQL_INT8(pg_atomic_read_u64(&slots[i].bytes_staged)),
					   SQL_INT4(pg_atomic_read_u32(&slots[i].claimed_tables)));
	}
	return (Datum) 0;
}
