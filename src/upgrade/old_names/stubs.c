/*-------------------------------------------------------------------------
 *
 * stubs.c
 *		C functions that the released scripts name for the sake of old names.
 *
 * PostgreSQL looks up a function's symbol at CREATE FUNCTION, so the released
 * scripts run only if the library has these symbols. This library also serves
 * the catalog of 1.3 until the extension is updated.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"

PG_FUNCTION_INFO_V1(quorum_spare_transaction);
PG_FUNCTION_INFO_V1(quorum_try_statements);
PG_FUNCTION_INFO_V1(quorum_wait_for_token);

/*
 * _spare_transaction() - the released scripts call this while they run, so it must succeed. It
 * would shield the script from the apply worker, but these scripts run only on a stopped server
 * or in a database that is in no cluster.
 */
Datum
quorum_spare_transaction(PG_FUNCTION_ARGS)
{
	PG_RETURN_VOID();
}

/* _try_statements(applied_index, statements) - only members before 1.3 call this. */
Datum
quorum_try_statements(PG_FUNCTION_ARGS)
{
	elog(ERROR, "quorum._try_statements() has been removed");
}

/* _wait_for_token(token) - only semaphore_acquire() and semaphore_release() call this. */
Datum
quorum_wait_for_token(PG_FUNCTION_ARGS)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("semaphores have been removed from pg_quorum"),
			 errdetail("Permits that are held end with their lease."),
			 errhint("Use quorum.try_advisory_lock(key, wait, lease) with a key for each permit, "
					 "and quorum.advisory_unlock_token().")));
}
