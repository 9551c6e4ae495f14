/*-------------------------------------------------------------------------
 *
 * worker_entry.c
 *		See worker_entry.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "postmaster/bgworker_internals.h"

#include "compat.h"
#include "pg/worker_entry.h"

void
worker_entry_replace(const char *library, const char *function, const char *our_function)
{
	compat_worker_iter iter;

	compat_worker_foreach(iter, &BackgroundWorkerList)
	{
		BackgroundWorker *worker = &compat_worker_container(RegisteredBgWorker, rw_lnode, iter.cur)->rw_worker;

		if (strcmp(worker->bgw_library_name, library) != 0 || strcmp(worker->bgw_function_name, function) != 0)
			continue;
		strlcpy(worker->bgw_library_name, "pg_quorum", BGW_MAXLEN);
		strlcpy(worker->bgw_function_name, our_function, BGW_MAXLEN);
	}
}
