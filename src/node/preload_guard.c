/*-------------------------------------------------------------------------
 *
 * preload_guard.c
 *		See preload_guard.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/varlena.h"

#include "compat.h"
#include "member/state.h"
#include "node/preload_guard.h"
#include "node/version.h"
#include "pg/built_in_settings.h"
#include "pg/read_only_line.h"

#define LIBRARIES	"shared_preload_libraries"

/* A member that has stopped or lost its log counts, and so does a copy of a member. */
static bool
belongs_to_cluster(void)
{
	const MemberPhase phase = member_phase();

	if (phase == PHASE_ALONE)
		return member_is(MEMBER_LOG_MISSING);
	return phase != PHASE_REMOVED;
}

/* ---------- the line ---------- */

/*
 * Until its extension is updated, a member can go back to the library of the last release, which
 * would not cancel the line.
 */
static bool
update_line(bool may_wait)
{
	if (!belongs_to_cluster())
		return read_only_line_set(false, may_wait);
	return published_catalog_version() < PGQ_V1_4 || read_only_line_set(true, may_wait);
}

static void
report_failure(int level)
{
	ereport(level,
			(errcode_for_file_access(),
			 errmsg("pg_quorum could not update file \"%s\": %m", PG_AUTOCONF_FILENAME),
			 errdetail("A line there makes a member read-only if it starts without pg_quorum."),
			 errhint("Remove the cause. The update is then repeated by itself.")));
}

void
preload_guard_review(bool may_wait)
{
	static bool has_failed = false;

	if (update_line(may_wait))
		has_failed = false;
	else if (errno != EBUSY && !has_failed)
	{
		report_failure(LOG);
		has_failed = true;
	}
}

void
preload_guard_follow_membership(void)
{
	static bool belonged = false;

	if (belongs_to_cluster() == belonged)
		return;
	belonged = !belonged;
	preload_guard_review(false);
}

/* The statement may have removed the line, or overridden it. */
void
preload_guard_after_alter_system(void)
{
	if (!update_line(true))
		report_failure(WARNING);
}

/* ---------- ALTER SYSTEM ---------- */

/* Splits the value as PostgreSQL does, and so overwrites it. */
static bool
names_library(char *value)
{
	List	   *paths;

	if (value == NULL || !SplitDirectoriesString(value, ',', &paths))
		return false;
	foreach_ptr(char, path, paths)
	{
		const char *separator = last_dir_separator(path);
		const char *file = separator != NULL ? separator + 1 : path;

		if (strcmp(file, "pg_quorum") == 0 || strcmp(file, "pg_quorum" DLSUFFIX) == 0)
			return true;
	}
	return false;
}

/* A statement that the role may not run is left to PostgreSQL's own error. */
static bool
drops_library(VariableSetStmt *set)
{
	if (set->kind == VAR_RESET_ALL ? !superuser() :
		pg_strcasecmp(set->name, LIBRARIES) != 0 ||
		pg_parameter_aclcheck(LIBRARIES, GetUserId(), ACL_ALTER_SYSTEM) != ACLCHECK_OK)
		return false;
	if (set->kind == VAR_SET_VALUE)
		return !names_library(ExtractSetVariableArgs(set));

	/* After a reset the server's arguments count, or else postgresql.conf. */
	return !setting_is_argument(LIBRARIES) && !names_library(configured_value(LIBRARIES, false));
}

/* A standby is read-only without the library, too. */
void
preload_guard_before_alter_system(const AlterSystemStmt *stmt)
{
	if (!belongs_to_cluster() || RecoveryInProgress() || !drops_library(stmt->setstmt))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 errmsg("cannot remove pg_quorum from %s on a member of a cluster", LIBRARIES),
			 errdetail("After its next start this server would miss the cluster's changes."),
			 stmt->setstmt->kind == VAR_SET_VALUE ?
			 errhint("List each library by itself, as in %s = 'pg_quorum', 'pg_stat_statements'. "
					 "To make this a plain server, call quorum.leave_cluster and drop the "
					 "extension first.", LIBRARIES) :
			 errhint("Name pg_quorum in %s in postgresql.conf first.", LIBRARIES)));
}
