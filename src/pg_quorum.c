/*-------------------------------------------------------------------------
 *
 * pg_quorum.c
 *		Module initialization: settings, hooks and background workers.
 *
 * Full initialization requires shared_preload_libraries. If the library is
 * loaded later, only the data types work, and functions that need shared
 * memory raise an error with a hint (node_require_loaded).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "background/background.h"
#include "node/own_address.h"
#include "rows/serializable/serializable.h"
#include "feature.h"
#include "cluster/setup.h"
#include "lib/process_frame.h"
#include "lib/user_code.h"
#include "node/node.h"
#include "node/raft_worker/entry_kind.h"
#include "pg/worker_limit.h"
#include "hooks.h"

PG_MODULE_MAGIC;

/* The writer worker needs one slot, and jobs such as building an index need another. */
#define ON_DEMAND_WORKERS	2

/*
 * What is added to PostgreSQL's default of max_worker_processes: 20 slots for the member's own
 * work (see quorum._workers_needed()), and 100 for the apply workers of busy databases. The number
 * must depend on no setting, since a physical standby needs at least its primary's value.
 */
#define DEFAULT_WORKERS		(20 + 100)

void		_PG_init(void);

/*
 * The log's flushes queue behind whatever the kernel has collected for the disk, which after
 * a bulk write can take longer than an election timeout. So backends hand their pages over as
 * they go, like the checkpointer. Any value that the administrator has set ranks higher.
 */
static void
pace_writes(void)
{
	SetConfigOption("backend_flush_after", pstrdup(GetConfigOption("checkpoint_flush_after", false, false)),
					PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT);
}

/*
 * PostgreSQL drops the workers that exceed max_worker_processes, and a member cannot work without
 * any of ours.  An explicit setting that has room for them stays as it is, because a physical
 * standby must have at least its primary's value.
 */
static void
register_workers(void)
{
	int			configured;

	worker_limit_raise_default(DEFAULT_WORKERS);
	worker_limit_suspend();
	node_register_workers();
	setup_register_workers();
	maintenance_register_worker();
	scheduler_register_worker();
	FEATURES_CALL(register_workers);
	configured = worker_limit_resume(ON_DEMAND_WORKERS);

	if (max_worker_processes != configured)
		ereport(LOG,
				(errmsg("pg_quorum has raised max_worker_processes from %d to %d, so that its workers can run",
						configured, max_worker_processes),
				 errhint("Remove that setting, here and on this server's standbys. Its default "
						 "leaves room for pg_quorum and for parallel queries.")));
}

void
_PG_init(void)
{
	features_index();
	member_permits_index();
	settings_note_given();
	frame_define_settings();
	user_code_define_settings();
	settings_define(serializable_show_setting);
	FEATURES_CALL(define_settings);
	settings_settle();
	own_address_settle();
	MarkGUCPrefixReserved("quorum");

	hooks_install_invalidation();

	if (!process_shared_preload_libraries_in_progress)
		return;

	/* Stay inactive under pg_upgrade: our workers would modify the catalogs. */
	if (IsBinaryUpgrade)
	{
		hooks_install_for_pg_upgrade();
		return;
	}

	pace_writes();
	hooks_install();
	kinds_register();
	register_workers();
}
