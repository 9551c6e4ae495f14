/*-------------------------------------------------------------------------
 *
 * built_in_settings.h
 *		The built-in values of settings, before a process can read pg_settings.
 *
 * We walk the table that guc.c keeps for itself.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_BUILT_IN_SETTINGS_H
#define PGQ_PG_BUILT_IN_SETTINGS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/guc.h"

typedef struct BuiltInSetting
{
	const char *name;
	const char *value;
} BuiltInSetting;

/*
 * The settings that any role can change, and for which this process would take
 * the value of its database or role. Left out are those of a transaction or of
 * the login, and placeholders, which only the application's code reads.
 */
extern List *built_in_settings(void);

/*
 * Gives those settings of other extensions that only a superuser can change their built-in values,
 * or else the configured ones again. Procedural languages keep theirs, since the functions in
 * indexes must work as they do in sessions.
 */
extern void foreign_settings_reset(bool to_built_in);

/* The names of those among them whose value is from that source, or from a higher one. */
extern List *foreign_settings_from(GucSource least);

/*
 * For the rest of this process the server takes that boolean or integer setting,
 * if it has one, as 0. SET and SHOW go on working.
 */
extern void setting_lose_effect(const char *name);

/* Visits all entries of the table. The caller includes compat.h. */
#define foreach_setting(setting) \
	for (int count_, i_ = 0; i_ == 0; i_ = -1) \
		for (struct config_generic **all_ = compat_get_guc_variables(&count_), *(setting); \
			 i_ < count_ && ((setting) = all_[i_], true); i_++)

/* The entry of that setting in the table, or NULL. An entry never moves. */
extern struct config_generic *setting_named(const char *name);

/* Does that setting have its value from an argument of the server, which outranks the files? */
extern bool setting_is_argument(const char *name);

/* The names with that prefix which have a value, and no definition. */
extern List *undefined_settings(const char *prefix);

/*
 * The settings of this process, in fewer than `size` bytes of ASCII. It needs no transaction.
 * Each line has a name, a value without its unit, and flags, separated by tabs. The flags are
 *		d	it has its default				c	the server has computed its default
 *		p	a restart would change it		s	only superusers may see it
 */
extern char *describe_settings(int size);

#endif							/* PGQ_PG_BUILT_IN_SETTINGS_H */
