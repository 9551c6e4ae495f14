/*-------------------------------------------------------------------------
 *
 * worker_limit.c
 *		See worker_limit.h.
 *
 * PostgreSQL sizes its arrays of processes only after all libraries are preloaded, so the setting
 * can still change here.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"
#include "postmaster/bgworker_internals.h"
#include "utils/guc_tables.h"

#include "compat.h"
#include "pg/built_in_settings.h"
#include "pg/worker_limit.h"

static int	configured = 0;
static int	nregistered = 0;
static int	raised_to = 0;
static GucIntCheckHook former_check = NULL;

/*
 * A reload reads the low value again.  Without this hook it would complain that the setting cannot
 * be changed without a restart, and mark it as pending_restart.
 */
static bool
check_limit(int *value, void **extra, GucSource source)
{
	if (*value < nregistered)
		*value = raised_to;
	return former_check == NULL || former_check(value, extra, source);
}

/*
 * A computed default is not in any file, so a reload leaves it alone.  Every value that is set
 * ranks higher, and PostgreSQL then ignores this call.
 */
void
worker_limit_raise_default(int added)
{
	const struct config_int *setting = (struct config_int *) setting_named("max_worker_processes");

	Assert(process_shared_preload_libraries_in_progress);

	SetConfigOption(setting->gen.name, psprintf("%d", setting->boot_val + added),
					PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT);
}

void
worker_limit_suspend(void)
{
	Assert(process_shared_preload_libraries_in_progress);

	configured = max_worker_processes;
	max_worker_processes = INT_MAX;
}

int
worker_limit_resume(int spare)
{
	compat_worker_iter iter;

	Assert(max_worker_processes == INT_MAX);

	max_worker_processes = configured;
	compat_worker_foreach(iter, &BackgroundWorkerList)
		nregistered++;
	if (nregistered > configured)
	{
		struct config_int *setting = (struct config_int *) setting_named("max_worker_processes");

		raised_to = nregistered + spare;
		max_worker_processes = setting->reset_val = raised_to;
		former_check = setting->check_hook;
		setting->check_hook = check_limit;
	}
	return configured;
}
