/*-------------------------------------------------------------------------
 *
 * setting_alias.h
 *		A second name for an integer setting.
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
#ifndef PGQ_PG_SETTING_ALIAS_H
#define PGQ_PG_SETTING_ALIAS_H

#include "postgres.h"

/* After the setting is defined. There is room for two; it must have no assign hook. */
extern void setting_alias_define(const char *old_name, const char *name);

#endif							/* PGQ_PG_SETTING_ALIAS_H */
