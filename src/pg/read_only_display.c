/*-------------------------------------------------------------------------
 *
 * read_only_display.c
 *		See read_only_display.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/guc_tables.h"

#include "pg/built_in_settings.h"
#include "pg/read_only_display.h"

typedef struct ShownSetting
{
	const char *name;
	GucShowHook show;			/* ours */
	struct config_bool *setting;
	GucShowHook before;
} ShownSetting;

static const char *show_transaction(void);
static const char *show_default(void);
static const char *show_standby(void);

static ShownSetting shown[] = {
	{"transaction_read_only", show_transaction},
	{"default_transaction_read_only", show_default},
	{"in_hot_standby", show_standby},
};

static bool (*is_read_only) (void) = NULL;

static const char *
read_only_show(const ShownSetting *s)
{
	if (is_read_only())
		return "on";
	if (s->before)
		return s->before();
	return *s->setting->variable ? "on" : "off";
}

static const char *
show_transaction(void)
{
	return read_only_show(&shown[0]);
}

static const char *
show_default(void)
{
	return read_only_show(&shown[1]);
}

static const char *
show_standby(void)
{
	return read_only_show(&shown[2]);
}

void
read_only_display_install(bool (*condition) (void))
{
	is_read_only = condition;
	for (int i = 0; i < lengthof(shown); i++)
	{
		shown[i].setting = (struct config_bool *) setting_named(shown[i].name);
		Assert(shown[i].setting->gen.vartype == PGC_BOOL);
		shown[i].before = shown[i].setting->show_hook;
		shown[i].setting->show_hook = shown[i].show;
	}
}
