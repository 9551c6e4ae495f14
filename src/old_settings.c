/*-------------------------------------------------------------------------
 *
 * old_settings.c
 *		Names that settings had in earlier releases (doc/reference/old-names.md).
 *
 * PostgreSQL has no aliases for an extension's settings. So an old name is a
 * setting of its own that shares its successor's variable, and either name
 * shows and changes the one value. PostgreSQL keeps the source and the reset
 * value for each name, and our hooks pass them on to the other. Otherwise the
 * configuration file could override a SET of the other name, and RESET would
 * forget what the file or the role has set under the other name.
 *
 * The stack of values to be restored remains separate: if one transaction sets
 * both names and is rolled back, the first value may stay.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/memutils.h"

#include "compat.h"
#include "old_settings.h"

typedef struct RenamedSetting
{
	struct config_int *old;
	struct config_int *successor;
	GucIntCheckHook check_successor;	/* the hook that ours has replaced */
	int			old_at_start;	/* the old name's variable, until it is shared */
} RenamedSetting;

/* The "extra" of a value. */
typedef struct SettingOrigin
{
	GucSource	source;
	bool		was_assigned;
} SettingOrigin;

static int	unused_sequence_stride = 8;

static bool
note_origin(void **extra, GucSource source)
{
	SettingOrigin *origin = compat_guc_malloc(sizeof(SettingOrigin));

	if (origin == NULL)
		return false;
	origin->source = source;
	origin->was_assigned = false;
	*extra = origin;
	return true;
}

/* Only the successor's name has its limits, which a parallel worker must not apply to the old name's value. */
static bool
check_successor(const RenamedSetting *renamed, int *value, void **extra, GucSource source)
{
	if (renamed->check_successor != NULL && !InitializingParallelWorker &&
		!renamed->check_successor(value, extra, source))
		return false;
	Assert(*extra == NULL);
	return note_origin(extra, source);
}

/* One name is being assigned a value; let the other know where it comes from. */
static void
pass_on(const struct config_int *from, struct config_int *to, int value, SettingOrigin *origin)
{
	if (origin != NULL && !origin->was_assigned)
	{
		origin->was_assigned = true;
		compat_set_guc_source(&to->gen, origin->source);
		if (origin->source <= PGC_S_OVERRIDE)
			to->reset_val = value;
	}
	else if (value == from->reset_val)
		compat_set_guc_source(&to->gen, Max(from->gen.reset_source, to->gen.reset_source));
	else
		compat_set_guc_source(&to->gen, PGC_S_SESSION); /* restored by a transaction's end */
	to->gen.scontext = to->gen.context;
}

static bool
check_old(int *value, void **extra, GucSource source)
{
	return note_origin(extra, source);
}

/* A hook is not told which setting it is called for, so each needs its own. */
#define RENAMED_SETTING(name) \
	static RenamedSetting name; \
	static bool name##_check(int *value, void **extra, GucSource source) \
	{ \
		return check_successor(&(name), value, extra, source); \
	} \
	static void name##_assign(int value, void *extra) \
	{ \
		pass_on((name).successor, (name).old, value, extra); \
	} \
	static void name##_assign_old(int value, void *extra) \
	{ \
		pass_on((name).old, (name).successor, value, extra); \
	}

RENAMED_SETTING(retention)
RENAMED_SETTING(ddl_timeout)

static struct config_int *
find_setting(const char *name)
{
	int			count;
	struct config_generic **settings = compat_get_guc_variables(&count);

	for (int i = 0; i < count; i++)
	{
		if (settings[i]->vartype == PGC_INT && strcmp(settings[i]->name, name) == 0)
			return (struct config_int *) settings[i];
	}
	elog(ERROR, "there is no integer setting \"%s\"", name);
}

static bool
is_from_alter_system(const struct config_generic *setting)
{
	return setting->sourcefile != NULL && strstr(setting->sourcefile, PG_AUTOCONF_FILENAME) != NULL;
}

/* Of two values that were read before we were loaded, would a have replaced b? */
static bool
takes_precedence(const struct config_generic *a, const struct config_generic *b)
{
	if (a->source != b->source)
		return a->source > b->source;
	if (is_from_alter_system(a) != is_from_alter_system(b))
		return is_from_alter_system(a);
	return a->sourceline > b->sourceline;
}

static void
define_old_name(RenamedSetting *renamed, const char *old_name, const char *name,
				GucIntCheckHook check, GucIntAssignHook assign, GucIntAssignHook assign_old)
{
	struct config_int *successor = find_setting(name);
	struct config_int *old;
	struct config_int *winner;
	struct config_int *loser;

	renamed->old_at_start = successor->boot_val;
	DefineCustomIntVariable(old_name, MemoryContextStrdup(TopMemoryContext, psprintf("Old name; use %s.", name)), NULL,
							&renamed->old_at_start, successor->boot_val, successor->min, successor->max,
							successor->gen.context, successor->gen.flags | GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
	old = find_setting(old_name);

	winner = takes_precedence(&old->gen, &successor->gen) ? old : successor;
	loser = winner == old ? successor : old;
	*successor->variable = *winner->variable;
	old->variable = successor->variable;
	loser->reset_val = winner->reset_val;
	pass_on(winner, loser, *successor->variable, NULL);

	Assert(successor->assign_hook == NULL);
	renamed->old = old;
	renamed->successor = successor;
	renamed->check_successor = successor->check_hook;
	successor->check_hook = check;
	successor->assign_hook = assign;
	old->check_hook = check_old;
	old->assign_hook = assign_old;
}

void
old_settings_define(void)
{
	define_old_name(&retention, "quorum.outcome_retention", "quorum.xact_status_retention",
					retention_check, retention_assign, retention_assign_old);
	define_old_name(&ddl_timeout, "quorum.ddl_gate_timeout", "quorum.ddl_lock_timeout",
					ddl_timeout_check, ddl_timeout_assign, ddl_timeout_assign_old);

	DefineCustomIntVariable("quorum.sequence_stride",
							"Old setting; has no effect.",
							"Any number of members can draw from a sequence, since each claims blocks of values.",
							&unused_sequence_stride, 8, 1, 64,
							process_shared_preload_libraries_in_progress ? PGC_POSTMASTER : PGC_SIGHUP,
							GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
}
