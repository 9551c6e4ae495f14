/*-------------------------------------------------------------------------
 *
 * writer_feature.c
 *		What the one writer registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "utils/guc.h"

#include "databases/local_database.h"
#include "features/writer/writer_internal.h"
#include "lib/database_number.h"
#include "member/mode_choice.h"
#include "node/chore.h"
#include "node/writer/unlogged.h"
#include "rows/capture.h"

static void
define_settings(void)
{
	static const struct config_enum_entry modes[] = {
		{"auto", CHOICE_AUTO, false},
		{"all", CHOICE_ALL, false},
		{"one", CHOICE_ONE, false},
		{NULL, 0, false}
	};

	DefineCustomEnumVariable("quorum.writers",
							 "Sets whether all members take writes in a cluster that this server founds, or one.",
							 "\"auto\" gives one writer as soon as a whole database is replicated. "
							 "quorum.set_writers() changes that later, and quorum.status shows it.",
							 &quorum_writers, CHOICE_AUTO, modes, PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.writer_timeout",
							"Time after which a writer that is silent or unfit is replaced.",
							"A writer that has been cut off for this long closes its clients' connections.",
							&quorum_writer_timeout_ms, 3000, 1500, 3600000, PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	writer_define_status();
}

static void
shmem_init(void)
{
	/* This is our first call after all libraries are loaded. */
	if (process_shmem_requests_in_progress)
		cron_launcher_install();
	writer_worker_shmem_init();
	stale_databases_shmem_init();
	xid_ceiling_shmem_init();
	self_check_shmem_init();
	cron_launcher_shmem_init();
}

static void
table_event(TableEvent event, Oid relid)
{
	if (event == TABLES_OPENED || (event == TABLES_SYNCED && session_in_home_database()))
	{
		appointment_load();
		notify_follow_writer(false);
		writer_worker_ensure();
	}
	else if (event == TABLES_OF_NEW_CLUSTER)
		writer_founded();
}

/* The other members run no statement for a new database (databases/local_database.c). */
static void
after_utility(Node *stmt, bool failed)
{
	if (IsA(stmt, CreatedbStmt) && !failed)
		database_pass_on_staleness(castNode(CreatedbStmt, stmt));
}

static void
transaction_end(bool is_commit)
{
	writer_transaction_end();
}

static const LogCommandInfo *const log_commands[] = {
	&appoint_writer_command, &raise_xid_ceiling_command, &forget_xid_ceiling_command,
	&note_admission_command, NULL
};

static const Chore chores[] = {
	{
		.name = "start the writer worker",
		.call = writer_worker_ensure,
	},
	{
		.name = "make room for the writer's workers",
		.worker = CHORE_IN_SCHEDULER,
		.run = writer_ask_for_slot,
	},
	{
		.name = "reset the unlogged tables of a further database",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 20,
		.rest_factor = 4,
		.max_rest_ms = 1000,
		.retry_ms = 1000,
		.plan = stale_databases_plan,
		.run = stale_databases_reset_next,
		.is_quiet = true,
	},
	{0}
};

const Feature writer_feature = {
	.define_settings = define_settings,
	.shmem_init = shmem_init,
	.log_commands = log_commands,
	.before_query = writer_before_query,
	.before_utility = writer_before_utility,
	.after_utility = after_utility,
	.object_access = writer_object_access,
	.table_event = table_event,
	.before_seal = xid_ceiling_await,
	.before_proposal = writer_before_proposal,
	.transaction_end = transaction_end,
	.fill_report = self_check_fill_report,
	.chores = chores,
};
