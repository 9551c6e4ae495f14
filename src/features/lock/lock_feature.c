/*-------------------------------------------------------------------------
 *
 * lock_feature.c
 *		What the lock service registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/shmem.h"

#include "feature.h"
#include "features/lock/lock.h"

static void
define_settings(void)
{
	lock_define_settings();
	lock_define_session_settings();
}

static Size
shmem_size(void)
{
	return add_size(lock_shmem_size(), lock_holds_shmem_size());
}

static void
shmem_init(void)
{
	lock_shmem_init();
	lock_holds_shmem_init();
}

static void
execute_utility(const Utility *u)
{
	utility_execute(u);
	lock_after_utility(u->pstmt->utilityStmt);
}

static void
subtransaction_end(int nest_level, bool is_commit)
{
	if (is_commit)
		lock_subcommit(nest_level);
	else
		lock_subabort(nest_level);
}

static void
locks_released(bool is_commit)
{
	lock_transaction_end();
}

const Feature lock_feature = {
	.define_settings = define_settings,
	.shmem_size = shmem_size,
	.shmem_init = shmem_init,
	.entry_kind = &lock_entries,
	.execute_utility = execute_utility,
	.lock_rows = lock_rows_take_all,
	.lock_free_rows = lock_rows_take_free,
	.before_commit = lock_fence_is_used,
	.report_verdict = lock_fence_check_refused,
	.before_prepare = lock_pre_prepare,
	.subtransaction_end = subtransaction_end,
	.locks_released = locks_released,
};
