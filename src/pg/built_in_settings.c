/*-------------------------------------------------------------------------
 *
 * built_in_settings.c
 *		See built_in_settings.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "lib/stringinfo.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"

#include "compat.h"
#include "pg/built_in_settings.h"

static const char *
built_in_value(struct config_generic *setting)
{
	switch (setting->vartype)
	{
		case PGC_BOOL:
			return ((struct config_bool *) setting)->boot_val ? "on" : "off";
		case PGC_INT:
			return psprintf("%d", ((struct config_int *) setting)->boot_val);
		case PGC_REAL:
			return psprintf("%.17g", ((struct config_real *) setting)->boot_val);
		case PGC_ENUM:
			return config_enum_lookup_by_value((struct config_enum *) setting, ((struct config_enum *) setting)->boot_val);
		case PGC_STRING:
			break;
	}
	return ((struct config_string *) setting)->boot_val ? ((struct config_string *) setting)->boot_val : "";
}

List *
built_in_settings(void)
{
	List	   *result = NIL;

	foreach_setting(setting)
	{
		BuiltInSetting *found;

		if (setting->context != PGC_USERSET || setting->source >= PGC_S_CLIENT ||
			(setting->flags & (GUC_NO_RESET_ALL | GUC_CUSTOM_PLACEHOLDER)) != 0)
			continue;
		found = palloc_object(BuiltInSetting);
		found->name = setting->name;
		found->value = built_in_value(setting);
		result = lappend(result, found);
	}
	return result;
}

List *
foreign_settings_from(GucSource least)
{
	int			nsettings;
	struct config_generic **settings = compat_get_guc_variables(&nsettings);
	List	   *found = NIL;

	for (int i = 0; i < nsettings; i++)
	{
		const char *name = settings[i]->name;

		if (settings[i]->group == CUSTOM_OPTIONS && settings[i]->context == PGC_SUSET &&
			settings[i]->source >= least && strncmp(name, "pl", 2) != 0 &&
			strncmp(name, "quorum.", strlen("quorum.")) != 0)
			found = lappend(found, pstrdup(name));
	}
	return found;
}

void
foreign_settings_reset(bool to_built_in)
{
	foreach_ptr(const char, name, foreign_settings_from(PGC_S_DYNAMIC_DEFAULT))
		(void) set_config_option(name, to_built_in ? built_in_value(setting_named(name)) : NULL,
								 PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SET, true, DEBUG1, false);
}

struct config_generic *
setting_named(const char *name)
{
	foreach_setting(setting)
	{
		if (strcmp(setting->name, name) == 0)
			return setting;
	}
	return NULL;
}

bool
setting_is_argument(const char *name)
{
	return setting_named(name)->source == PGC_S_ARGV;
}

void
setting_lose_effect(const char *name)
{
	struct config_generic *found = setting_named(name);

	if (found == NULL)
		return;
	if (found->vartype == PGC_BOOL)
	{
		struct config_bool *setting = (struct config_bool *) found;

		/*
		 * Turn off the variable that PostgreSQL reads, and let the setting write to a dummy
		 * from now on. SET and SHOW then still work, but change nothing.
		 */
		*setting->variable = false;
		setting->variable = MemoryContextAllocZero(TopMemoryContext, sizeof(bool));
		setting->assign_hook = NULL;
	}
	else
	{
		struct config_int *setting = (struct config_int *) found;

		Assert(found->vartype == PGC_INT);
		*setting->variable = 0;
		setting->variable = MemoryContextAllocZero(TopMemoryContext, sizeof(int));
		setting->assign_hook = NULL;
	}
}

List *
undefined_settings(const char *prefix)
{
	List	   *names = NIL;

	foreach_setting(setting)
	{
		if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 &&
			pg_strncasecmp(setting->name, prefix, strlen(prefix)) == 0)
			names = lappend(names, pstrdup(setting->name));
	}
	return names;
}

/* The end of a long text is replaced by a hash, so that one value cannot crowd out the others. */
static void
append_field(StringInfo line, const char *field)
{
	const int	length = (int) strlen(field);
	const int	shown = Min(length, 256);

	for (int i = 0; i < shown; i++)
	{
		if (field[i] >= ' ' && field[i] <= '~')
			appendStringInfoChar(line, field[i]);
		else
			appendStringInfo(line, "\\x%02x", (unsigned char) field[i]);
	}
	if (shown < length)
		appendStringInfo(line, "... (%08x)", hash_bytes((const unsigned char *) field, length));
	appendStringInfoChar(line, '\t');
}

char *
describe_settings(int size)
{
	StringInfoData lines;

	initStringInfo(&lines);
	foreach_setting(setting)
	{
		const bool	is_set_placeholder = (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 &&
			setting->source != PGC_S_DEFAULT;

		/* A reload flags a line of the files even if an argument of the server overrides it. */
		const bool	is_pending = (setting->status & GUC_PENDING_RESTART) != 0 &&
			setting->source != PGC_S_ARGV;
		const int	start = lines.len;
		const char *value;

		if ((setting->flags & GUC_NO_SHOW_ALL) != 0 && !is_set_placeholder)
			continue;
		value = GetConfigOption(setting->name, false, false);
		append_field(&lines, setting->name);
		append_field(&lines, value != NULL ? value : "");
		appendStringInfo(&lines, "%s%s%s%s\n",
						 setting->source == PGC_S_DEFAULT ? "d" : "",
						 setting->source == PGC_S_DYNAMIC_DEFAULT ? "c" : "",
						 is_pending ? "p" : "",
						 (setting->flags & GUC_SUPERUSER_ONLY) != 0 ? "s" : "");
		if (lines.len >= size)
		{
			lines.data[start] = '\0';
			break;
		}
	}
	return lines.data;
}
