/*-------------------------------------------------------------------------
 *
 * session_settings.c
 *		See session_settings.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "nodes/makefuncs.h"
#include "utils/guc_tables.h"

#include "compat.h"
#include "pg/built_in_settings.h"
#include "pg/session_settings.h"

static bool
is_wanted(enum config_group group)
{
	return group == CUSTOM_OPTIONS || group == RESOURCES_MEM || group == QUERY_TUNING_METHOD || group == QUERY_TUNING_COST ||
		group == QUERY_TUNING_GEQO || group == QUERY_TUNING_OTHER;
}

List *
session_settings_changed(void)
{
	List	   *names = NIL;

	foreach_setting(setting)
	{
		if (setting->context == PGC_USERSET && setting->source != PGC_S_DEFAULT &&
			is_wanted(setting->group))
			names = lappend(names, pstrdup(setting->name));
	}
	return names;
}

List *
session_settings_resources(void)
{
	/* The least values are those that every major version accepts. */
	static const char *const names[SESSION_RESOURCES] = {"maintenance_work_mem", "max_parallel_maintenance_workers", "temp_file_limit"};
	static const int least[SESSION_RESOURCES] = {1024, 0, -1};
	static const struct config_int *found[SESSION_RESOURCES];	/* they never move */
	List	   *result = NIL;

	for (int k = 0; k < SESSION_RESOURCES; k++)
	{
		if (found[k] == NULL)
			found[k] = (const struct config_int *) setting_named(names[k]);
		if (found[k]->gen.source >= PGC_S_GLOBAL)
			result = lappend(lappend(result, pstrdup(names[k])), psprintf("%d", Max(*found[k]->variable, least[k])));
	}
	return result;
}

int
session_settings_placeholders(void)
{
	int			count = 0;

	foreach_setting(setting)
		count += (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0;
	return count;
}

const char *
session_settings_path_at(int nest_level)
{
	static const struct config_generic *path = NULL;
	const char *value = namespace_search_path;

	if (path == NULL)
		path = setting_named("search_path");
	for (const GucStack *stack = path->stack; stack != NULL && stack->nest_level > nest_level; stack = stack->prev)
		value = stack->prior.val.stringval;
	return value;
}

/* A SET within the function finds the same entry of the stack, but replaces the clause's value. */
bool
session_settings_clause_assigns(const char *name, const void *extra)
{
	const GucStack *stack = setting_named(name)->stack;

	return stack != NULL && stack->state == GUC_SAVE && stack->prior.extra == extra;
}

/* In reverse alphabetical order: session_authorization resets role. */
List *
session_settings_of_transaction(void)
{
	int			nsettings;
	struct config_generic **settings = compat_get_guc_variables(&nsettings);
	List	   *result = NIL;

	for (int i = nsettings - 1; i >= 0; i--)
	{
		const char *name = settings[i]->name;
		const char *value = settings[i]->stack != NULL && settings[i]->context >= PGC_SUSET ? GetConfigOption(name, false, false) : NULL;

		if (value != NULL)
			result = lappend(result, makeDefElem(pstrdup(name), (Node *) makeString(pstrdup(value)), -1));
	}
	return result;
}

/* The session's right to each value was checked when it was first set. */
void
session_settings_set_local(const List *settings)
{
	foreach_ptr(const DefElem, setting, settings)
	{
		GucContext	context = (GetConfigOptionFlags(setting->defname, false) & GUC_CUSTOM_PLACEHOLDER) != 0 ? PGC_USERSET : PGC_SUSET;

		(void) set_config_option(setting->defname, strVal(setting->arg), context, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR, false);
	}
}
