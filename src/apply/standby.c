/*-------------------------------------------------------------------------
 *
 * standby.c
 *		Members without clients apply bulk changes after the COMMIT.
 *
 * Applying ahead (apply_worker/apply_ahead.c) doubles the time of a bulk load,
 * for the sake of the other members' clients. A member that has none declines
 * it, and lags while it applies the entry from the log, as a standby would.
 *
 * The origin waits for that entry before its next slow transaction or trial.
 * So the lag does not accumulate, and does not make a member skip the trial of
 * a schema statement.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"

#include "apply/apply.h"
#include "session/session.h"

PG_FUNCTION_INFO_V1(quorum_has_recent_writers);
PG_FUNCTION_INFO_V1(quorum_wait_applied);

#define RECENT_US		INT64CONST(600000000)
#define CATCH_UP_MS		30000

static bool declined = false;	/* the current transaction, by some member */

void
standby_note_declined(void)
{
	declined = true;
}

void
standby_transaction_end(uint64 index)
{
	if (index != 0 && declined)
		pg_atomic_write_u64(&apply_shared->declined_index, index);
	if (index != 0 && MyBackendType == B_BACKEND)
		pg_atomic_write_u64(&apply_shared->client_commit_us, node_monotonic_us());
	declined = false;
}

/* Does not wait for a member that is down. */
void
standby_wait_for_catch_up(void)
{
	uint64		index = pg_atomic_read_u64(&apply_shared->declined_index);
	int			nanswers;

	if (index == 0)
		return;
	(void) member_query_all(NIL, psprintf("SELECT quorum._wait_applied(" UINT64_FORMAT ")", index), CATCH_UP_MS, &nanswers);
	(void) pg_atomic_compare_exchange_u64(&apply_shared->declined_index, &index, 0);
}

/* _has_recent_writers() - covers clients that connect for each transaction */
Datum
quorum_has_recent_writers(PG_FUNCTION_ARGS)
{
	int64		commit_us;

	node_require_loaded();
	commit_us = (int64) pg_atomic_read_u64(&apply_shared->client_commit_us);
	PG_RETURN_BOOL(commit_us != 0 && node_monotonic_us() - commit_us < RECENT_US);
}

/* _wait_applied(index) - false: not in time, or this member does not apply the log now */
Datum
quorum_wait_applied(PG_FUNCTION_ARGS)
{
	uint64		least;

	node_require_member();
	PG_RETURN_BOOL(node_stopped_index() == 0 && !node_tablesync_wanted(&least) &&
				   node_wait_applied((uint64) PG_GETARG_INT64(0), node_monotonic_us() + CATCH_UP_MS * INT64CONST(1000)));
}
