/*-------------------------------------------------------------------------
 *
 * monitor_feature.c
 *		What monitoring registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "features/monitor/monitor.h"

static void
shmem_init(void)
{
	server_settings_shmem_init();
	drift_shmem_init();
}

const Feature monitor_feature = {
	.define_settings = monitor_define_settings,
	.shmem_init = shmem_init,
	.register_workers = monitor_register_worker,
	.after_utility = drift_after_utility,
	.table_event = drift_table_event,
	.fill_report = monitor_fill_report,
	.maintain = drift_maintain,
};
