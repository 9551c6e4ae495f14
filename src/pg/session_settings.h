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

#endif							/* PGQ_SESSION_SETTINGS_H */
