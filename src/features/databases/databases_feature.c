/*-------------------------------------------------------------------------
 *
 * databases_feature.c
 *		What the replication of all databases registers (feature.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "utils/guc.h"

#include "feature.h"
#include "features/databases/databases_internal.h"
#include "member/mode_choice.h"
#include "node/chore.h"
#include "node/node.h"
#include "node/version.h"

static const char *
show_mode(void)
{
	return databases_are_all() || (node_is_loaded() && member_may(NEED_MEMBERSHIP)) ? mode_name(mode_current()) : "";
}

static void
define_settings(void)
{
	static const struct config_enum_entry modes[] = {
		{"auto", CHOICE_AUTO, false},
		{"home", CHOICE_ONE, false},
		{"all", CHOICE_ALL, false},
		{NULL, 0, false}
	};
	static char *unused;

	DefineCustomEnumVariable("quorum.databases",
							 "Sets whether a cluster that this server founds replicates all databases, or only the home database.",
							 "\"all\" needs one writer. \"auto\" means \"all\" if quorum.peers "
							 "forms the cluster, unless quorum.writers is \"all\". "
							 "quorum.set_databases() changes that later, and quorum.status shows "
							 "it.",
							 &quorum_databases, CHOICE_AUTO, modes, PGC_SIGHUP, 0,
							 NULL, NULL, NULL);

	/* Not a function, which an older library would lack; see writer_define_status(). */
	DefineCustomStringVariable("quorum._status_databases", "Shows a column of quorum.status.", NULL, &unused, "", PGC_INTERNAL,
							   GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, NULL, NULL, show_mode);
}

static PlannedStmt *
before_utility(PlannedStmt *pstmt)
{
	if (!databases_are_all())
		return pstmt;
	clients_before_utility(pstmt->utilityStmt);
	if (IsA(pstmt->utilityStmt, AlterExtensionStmt))
		update_check_order(castNode(AlterExtensionStmt, pstmt->utilityStmt));
	return pstmt;
}

static void
object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if (access == OAT_DROP && class_id == ExtensionRelationId && session_in_home_database() &&
		object_id == get_extension_oid("pg_quorum", true))
		releasing_note_due();
}

static void
load_mode(void)
{
	const DatabasesMode mode = mode_stored();

	databases_require_same_home();
	if (mode != DATABASES_HOME)
		mode_publish(mode);
	if (mode != DATABASES_HOME || !databases_are_all())
		return;

	/* A table sync publishes its source's answer before it loads the row, and calls us again when it is over. */
	if (node_tablesync_is_marked())
		return;

	/* This member has left, or has missed set_databases('home'). Or else its extension is missing for no known reason. */
	if (published_catalog_version() != 0 || member_phase() == PHASE_ALONE)
		releasing_without_log();
	else
		mode_publish(DATABASES_HOME);
}

static void
table_event(TableEvent event, Oid relid)
{
	if (!session_in_home_database())
		return;
	if (event == TABLES_OPENED || event == TABLES_SYNCED)
		load_mode();
	else if (event == TABLES_BEFORE_NEW_CLUSTER)
		set_databases_check_founder();
	else if (event == TABLES_OF_NEW_CLUSTER)
		set_databases_of_founder();
	else if (event == TABLES_RELEASED)
		releasing_note_due();
}

static const LogCommandInfo *const log_commands[] = {&set_databases_command, NULL};

static const Chore chores[] = {
	{
		.name = "resume quorum.set_databases()",
		.needs = CHORE_NEEDS(JOB),
		.period_ms = 3000,
		.plan = set_databases_plan_resume,
		.call = set_databases_resume,
	},
	{0}
};

const Feature databases_feature = {
	.define_settings = define_settings,
	.shmem_init = mode_shmem_init,
	.log_commands = log_commands,
	.before_query = clients_before_query,
	.before_utility = before_utility,
	.object_access = object_access,
	.table_event = table_event,
	.locks_released = releasing_await,
	.chores = chores,
};
