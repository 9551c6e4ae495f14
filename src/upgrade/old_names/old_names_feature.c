/*-------------------------------------------------------------------------
 *
 * old_names_feature.c
 *		Old names in configuration files, dumps and log entries.
 *
 * The update script converts what the catalogs hold. But a setting's old name
 * can also be stored where that script does not reach: in a configuration
 * file, in a dump, and in a schema statement that waits in the log. PostgreSQL
 * would ignore the first and fail at the others. So we give the value to the
 * setting's successor, and warn. SET and SHOW do not know the old names.
 *
 * quorum.xa_errors has no successor, since what it turned on always holds. A
 * hidden setting takes its stored values, and nothing reads that setting.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/parsenodes.h"
#include "utils/guc.h"

#include "compat.h"
#include "ddl/statement_summary.h"
#include "feature.h"
#include "rows/log_command.h"

#define XA_ERRORS		"quorum.xa_errors"
#define XA_ERRORS_HINT	"COMMIT PREPARED and ROLLBACK PREPARED always use SQLSTATEs of class 08."

typedef struct RenamedSetting
{
	const char *old_name;
	const char *name;
} RenamedSetting;

static const RenamedSetting renamed_settings[] = {
	{"quorum.ddl_gate_timeout", "quorum.ddl_lock_timeout"},
	{"quorum.outcome_retention", "quorum.xact_status_retention"},
};

static void
warn_of_old_name(const RenamedSetting *setting)
{
	ereport(WARNING,
			(errmsg("setting %s has been renamed to %s", setting->old_name, setting->name),
			 errhint("Use the new name.")));
}

/*
 * An old name in the configuration is a placeholder until the prefix "quorum" is reserved. Its
 * value becomes the successor's default, which survives a reload and yields to the new name.
 */
static void
take_configured_values(void)
{
	for (int i = 0; i < lengthof(renamed_settings); i++)
	{
		const RenamedSetting *setting = &renamed_settings[i];
		const char *value = GetConfigOption(setting->old_name, true, false);

		if (value == NULL || value[0] == '\0')
			continue;
		warn_of_old_name(setting);
		(void) set_config_option(setting->name, value, PGC_SIGHUP, PGC_S_DYNAMIC_DEFAULT,
								 GUC_ACTION_SET, true, WARNING, false);
	}
}

/* A statement that stores a value checks it with this source. */
static bool
check_xa_errors(bool *newval, void **extra, GucSource source)
{
	if (source == PGC_S_TEST)
		ereport(WARNING,
				(errmsg("setting %s has been removed, and has no effect", XA_ERRORS),
				 errhint(XA_ERRORS_HINT)));
	return true;
}

static void
define_settings(void)
{
	static bool unused;

	DefineCustomBoolVariable(XA_ERRORS, "Has been removed.", NULL, &unused, false, PGC_USERSET,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE, check_xa_errors, NULL, NULL);
	take_configured_values();
}

/* These statements are in no dump and in no entry of the log. */
static void
refuse_removed_setting(Node *stmt)
{
	const char *name = NULL;

	if (IsA(stmt, AlterSystemStmt))
		stmt = (Node *) castNode(AlterSystemStmt, stmt)->setstmt;
	if (IsA(stmt, VariableSetStmt) && castNode(VariableSetStmt, stmt)->kind == VAR_SET_VALUE)
		name = castNode(VariableSetStmt, stmt)->name;
	else if (IsA(stmt, VariableShowStmt))
		name = castNode(VariableShowStmt, stmt)->name;
	if (name != NULL && pg_strcasecmp(name, XA_ERRORS) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("setting %s has been removed", XA_ERRORS),
				 errhint(XA_ERRORS_HINT)));
}

/* Returns NULL unless the clause has an old name. RESET ALL has no name. */
static const RenamedSetting *
renamed_setting_of(const VariableSetStmt *clause)
{
	for (int i = 0; clause->name != NULL && i < lengthof(renamed_settings); i++)
	{
		if (pg_strcasecmp(clause->name, renamed_settings[i].old_name) == 0)
			return &renamed_settings[i];
	}
	return NULL;
}

/* Returns the statement, or a copy with the new names, since the caller's tree may be cached. */
static PlannedStmt *
rename_stored_settings(PlannedStmt *pstmt)
{
	bool		has_old_name = false;

	refuse_removed_setting(pstmt->utilityStmt);
	foreach_node(DefElem, option, ddl_set_clauses(pstmt->utilityStmt))
		has_old_name |= renamed_setting_of((VariableSetStmt *) option->arg) != NULL;
	if (!has_old_name)
		return pstmt;

	pstmt = copyObject(pstmt);
	foreach_node(DefElem, option, ddl_set_clauses(pstmt->utilityStmt))
	{
		VariableSetStmt *clause = castNode(VariableSetStmt, option->arg);
		const RenamedSetting *setting = renamed_setting_of(clause);

		if (setting == NULL)
			continue;
		warn_of_old_name(setting);
		clause->name = pstrdup(setting->name);
	}
	return pstmt;
}

/* The latch functions of 1.3's catalog send this command, also through this library. */
static const LogCommandInfo latch_change_command = {"_latch_change"};
static const LogCommandInfo *const log_commands[] = {&latch_change_command, NULL};

const Feature old_names_feature = {
	.define_settings = define_settings,
	.log_commands = log_commands,
	.before_utility = rename_stored_settings,
};
