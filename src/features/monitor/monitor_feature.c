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

const Feature monitor_feature = {
	.define_settings = monitor_define_settings,
	.register_workers = monitor_register_worker,
	.fill_report = monitor_fill_report,
};
