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

#include "apply/apply.h"
#include "node/clock/clock.h"
#include "features/consistency/consistency.h"
#include "lib/process_frame.h"
#include "lib/user_code.h"
#include "features/lock/lock.h"
#include "features/monitor/monitor.h"
#include "node/session.h"
#include "membership/tablesync.h"
#include "features/two_phase/txn.h"
#include "node/raft_worker/worker.h"
#include "rows/capture.h"
#include "hooks.h"
#include "old_settings.h"

PG_MODULE_MAGIC;

void		_PG_init(void);

void
_PG_init(void)
{
	frame_define_settings();
	user_code_define_settings();
	node_define_settings();
	version_define_settings();
	session_define_settings();
	tablesync_define_settings();
	clock_define_settings();
	lock_define_settings();
	write_define_settings();
	idempotency_define_settings();
	role_quota_define_settings();
	read_define_settings();
	xact_status_define_settings();
	lock_define_session_settings();
	monitor_define_settings();
	old_settings_define();
	MarkGUCPrefixReserved("quorum");

	hooks_install_invalidation();

	/* Stay inactive under pg_upgrade: our workers would modify the catalogs. */
	if (!process_shared_preload_libraries_in_progress || IsBinaryUpgrade)
		return;

	hooks_install();
	node_xact_id_code = xact_id_code;
	node_fill_report = monitor_fill_report;
	worker_register_kind(&transaction_entries);
	worker_register_kind(&lock_entries);
	lock_apply_install();
	lock_rows_install();
	node_register_workers();
	maintenance_register_worker();
	scheduler_register();
	monitor_register_worker();
}
