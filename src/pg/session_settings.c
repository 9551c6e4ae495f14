/*-------------------------------------------------------------------------
 *
 * session_settings.c
 *		See session_settings.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc_tables.h"

#include "compat.h"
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
	int			nsettings;
	struct config_generic **settings = compat_get_guc_variables(&nsettings);
	List	   *names = NIL;

	for (int i = 0; i < nsettings; i++)
	{
		if (settings[i]->context == PGC_USERSET && settings[i]->source != PGC_S_DEFAULT && is_wanted(settings[i]->group))
			names = lappend(names, pstrdup(settings[i]->name));
	}
	return names;
}
