/*-------------------------------------------------------------------------
 *
 * session_settings.h
 *		Settings of this session that pg_settings does not show completely.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SESSION_SETTINGS_H
#define PGQ_SESSION_SETTINGS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Names of the settings that differ from their default and that any role can change: those of
 * the planner, of memory and of extensions, and placeholders.
 */
extern List *session_settings_changed(void);

/*
 * Names and values, alternating, of the settings that decide whether an index can be built, as far
 * as they were chosen for this session, its role or its database, and not for this server.
 */
#define SESSION_RESOURCES	3
extern List *session_settings_resources(void);

/* How many names have been set that no library defines. A rollback removes none. */
extern int	session_settings_placeholders(void);

/* search_path, without the changes of deeper levels of NewGUCNestLevel(). */
extern const char *session_settings_path_at(int nest_level);

/*
 * For the assign hook of this setting: does the new value come from a function's SET clause?
 * `extra` is that of the value which it replaces; each value must have one of its own.
 */
extern bool session_settings_clause_assigns(const char *name, const void *extra);

/* What this transaction has set; and the same as SET LOCAL in another one, which may throw. */
extern List *session_settings_of_transaction(void);
extern void session_settings_set_local(const List *settings);

#endif							/* PGQ_SESSION_SETTINGS_H */
