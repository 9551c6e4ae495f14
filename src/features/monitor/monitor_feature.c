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
#include "node/remote/sql_probe.h"
#include "node/stats.h"
#include "node/version.h"
#include "repair/heal.h"
#include "rows/loading/tablesync_progress.h"

static void
shmem_init(void)
{
	server_settings_shmem_init();
	drift_shmem_init();
}

/* In the catalog of 1.3, quorum._survey_catalog() has these facts. */
static const char *
survey_facts(bool reads_catalog)
{
	if (!reads_catalog || !catalog_version_at_least(PGQ_V1_4))
		return NULL;
	return "jsonb_build_object('inventory', "
		"(SELECT jsonb_agg(i ORDER BY check_name, name) FROM quorum._versions_inventory() i), "
		"'risky_privileges', ARRAY(SELECT quorum._risky_privileges() ORDER BY 1))";
}

/* In the Raft worker (node/report.h). */
static void
monitor_fill_report(NodeReport *report)
{
	report->commits = stats_get(STAT_COMMITS);
	report->conflicts = stats_get(STAT_REFUSED) + stats_get(STAT_ABORTED_BY_APPLY);
	sql_probe_fill_report(report);
	drift_fill_report(report);
	heal_fill_report(report);
	tablesync_progress_brief(report->copy_phase, sizeof(report->copy_phase),
							 &report->copied_bytes, &report->copy_total);
}

const Feature monitor_feature = {
	.define_settings = monitor_define_settings,
	.shmem_init = shmem_init,
	.register_workers = monitor_register_worker,
	.after_utility = drift_after_utility,
	.table_event = drift_table_event,
	.fill_report = monitor_fill_report,
	.chores = drift_chores,
	.survey_facts = survey_facts,
};
