/*-------------------------------------------------------------------------
 *
 * read_only.c
 *		Reporting a member as read-only to drivers and poolers.
 *
 * libpq's target_session_attrs, other drivers and most poolers find a writable
 * server by checking transaction_read_only, default_transaction_read_only or
 * in_hot_standby. A member that has stopped applying, was removed, or has no
 * quorum shows these as "on", even in existing sessions.
 *
 * Only the displayed value changes. Tables that are not replicated remain
 * writable, and an administrator can still repair the schema. Writes to
 * replicated tables are refused by node_require_*().
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"

#include "compat.h"
#include "node/session.h"
#include "rows/session.h"

typedef struct ShownSetting
{
	const char *name;
	GucShowHook show;			/* ours */
	struct config_bool *setting;
	GucShowHook before;
} ShownSetting;

static bool in_database = false;	/* this session is in quorum.database */

static const char *show_transaction(void);
static const char *show_default(void);
static const char *show_standby(void);

static ShownSetting shown[] = {
	{"transaction_read_only", show_transaction},
	{"default_transaction_read_only", show_default},
	{"in_hot_standby", show_standby},
};

/*
 * Also called outside of transactions, when a session begins. The transaction that
 * found its database has just ended then.
 */
static const char *
read_only_show(const ShownSetting *s)
{
	if (in_database && !node_takes_writes())
		return "on";
	if (s->before)
		return s->before();
	return *s->setting->variable ? "on" : "off";
}

void
readonly_pre_commit(void)
{
	if (!in_database && MyBackendType == B_BACKEND)
		in_database = session_in_quorum_database();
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
readonly_install(void)
{
	int			count;
	struct config_generic **settings = compat_get_guc_variables(&count);

	for (int i = 0; i < count; i++)
	{
		for (int j = 0; j < lengthof(shown); j++)
		{
			if (strcmp(settings[i]->name, shown[j].name) != 0)
				continue;
			Assert(settings[i]->vartype == PGC_BOOL);
			shown[j].setting = (struct config_bool *) settings[i];
			shown[j].before = shown[j].setting->show_hook;
			shown[j].setting->show_hook = shown[j].show;
		}
	}
}
