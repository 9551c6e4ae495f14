/*-------------------------------------------------------------------------
 *
 * origin_session.c
 *		The libraries and resources that a statement had in its origin's session.
 *
 * Most settings travel in the statement's record. Two things need more than that: the libraries
 * that the session had loaded, and the resources for an index that is built later, by a job.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/string.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "compat.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "pg/session_settings.h"

/* ---------- libraries ---------- */

static bool
is_defined(const char *name)
{
	return GetConfigOption(name, true, false) != NULL && (GetConfigOptionFlags(name, true) & GUC_CUSTOM_PLACEHOLDER) == 0;
}

static void
load_library(void *library)
{
	load_file(library, false);
}

/* Ignores a failure, since we only guess that the statement needs this library. */
static void
try_to_load(const char *library)
{
	ErrorData  *edata = subxact_run(load_library, unconstify(char *, library), true);

	if (edata != NULL && edata->sqlerrcode == ERRCODE_QUERY_CANCELED)
		ReThrowError(edata);
}

/*
 * Loads the library that defines a setting such as pg_trgm.similarity_threshold.
 *
 * Only a privileged role may store a setting that no loaded library defines. So if an ordinary role
 * has stored one, its session had loaded the library, and the statement would fail here without it.
 * Nothing says which library that is, so we try those of all C functions until the setting exists.
 *
 * For a privileged role the setting may well be an application's own, which no library defines. We
 * then load only a library that has the name of the setting's prefix. A wrong value thus fails in
 * the trial, and not later in a process that happens to have the library.
 */
static void
load_library_of(const VariableSetStmt *set)
{
	const char *dot = set->name != NULL ? strchr(set->name, '.') : NULL;
	const char *prefix = dot != NULL ? pnstrdup(set->name, dot - set->name) : "";
	bool		is_privileged;
	ListCell   *lc;

	/* RESET ALL needs the libraries too: it keeps each setting that the role could not have stored. */
	if (set->kind != VAR_RESET_ALL && (dot == NULL || is_defined(set->name)))
		return;
	is_privileged = dot != NULL ? pg_parameter_aclcheck(set->name, GetUserId(), ACL_SET) == ACLCHECK_OK : superuser();
	foreach(lc, internal_sql_column("SELECT probin FROM (SELECT DISTINCT probin, regexp_replace(probin, '.*/', '') = $1 AS is_named "
									"FROM pg_proc WHERE probin IS NOT NULL AND oid >= 16384 OR proname = 'plpgsql_call_handler') p "
									"WHERE is_named OR NOT $2 ORDER BY is_named DESC, probin", SQL_TEXT(prefix), SQL_BOOL(is_privileged)))
	{
		try_to_load(lfirst(lc));
		if (dot != NULL && is_defined(set->name))
			return;
	}
	if (dot != NULL && !is_privileged)
		try_to_load(psprintf("$libdir/%s", prefix));	/* a library without functions */
}

void
ddl_load_libraries_for(Node *stmt)
{
	foreach_node(DefElem, clause, ddl_set_clauses(stmt))
		load_library_of(castNode(VariableSetStmt, clause->arg));
}

/* ---------- resources of an index job ---------- */

/*
 * A table sync copies quorum.index_job between versions, so that table cannot gain a column. The
 * settings therefore follow the job's statement as an SQL comment, in the form name=value. The
 * definition of an index never ends in a comment by itself.
 */
#define RESOURCES_BEGIN	" /* with"
#define RESOURCES_END	" */"

char *
ddl_job_with_resources(const char *statement)
{
	List	   *settings = session_settings_resources();
	StringInfoData to;

	initStringInfo(&to);
	appendStringInfoString(&to, statement);
	for (int i = 0; i < list_length(settings); i += 2)
		appendStringInfo(&to, "%s %s=%s", i == 0 ? RESOURCES_BEGIN : "", (char *) list_nth(settings, i), (char *) list_nth(settings, i + 1));
	appendStringInfoString(&to, settings != NIL ? RESOURCES_END : "");
	return to.data;
}

void
ddl_job_take_resources(const char *statement, bool outlasts_transaction)
{
	const char *next = NULL;
	char		name[NAMEDATALEN];
	char		value[16];
	int			len;

	if (!pg_str_endswith(statement, RESOURCES_END))
		return;

	/* Our comment is the last one. A literal in the definition may contain the same characters. */
	for (const char *at = statement; (at = strstr(at, RESOURCES_BEGIN)) != NULL; at = next)
		next = at + strlen(RESOURCES_BEGIN);
	for (; next != NULL && sscanf(next, " %63[a-z_]=%15[-0-9]%n", name, value, &len) == 2; next += len)
		(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION,
								 outlasts_transaction ? GUC_ACTION_SET : GUC_ACTION_SAVE, true, LOG, false);
}
