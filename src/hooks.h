/*-------------------------------------------------------------------------
 *
 * hooks.h
 *		Installation of the hooks and callbacks in hooks.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HOOKS_H
#define PGQ_HOOKS_H

/* Invalidation callbacks; needed however the library was loaded. */
extern void hooks_install_invalidation(void);

/* All other hooks; call only while processing shared_preload_libraries. */
extern void hooks_install(void);

/* In place of hooks_install(), in a server that pg_upgrade has started. */
extern void hooks_install_for_pg_upgrade(void);

#endif							/* PGQ_HOOKS_H */
