/*-------------------------------------------------------------------------
 *
 * open_cursors.h
 *		Going through the session's portals.
 *
 * pg_cursor() is too slow to be called for each row. But each portal has a
 * memory context below TopPortalContext, whose identifier is the portal's name.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_OPEN_CURSORS_H
#define PGQ_PG_OPEN_CURSORS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/portal.h"

/* The names of the cursors that are open and not being run. */
extern List *open_cursors(void);

/* Closes all of them but those of an earlier list. */
extern void open_cursors_close_others(const List *kept);

/* Changes when a cursor of an earlier transaction is moved or closed. Does not throw. */
extern uint64 open_cursors_held_state(void);

/* Has the client bound a portal, and not executed it? */
extern bool open_cursors_any_waits(void);

/* The portal that has pushed this snapshot for its utility command, or NULL. */
extern Portal open_cursors_owner_of(Snapshot snapshot);

#endif							/* PGQ_PG_OPEN_CURSORS_H */
