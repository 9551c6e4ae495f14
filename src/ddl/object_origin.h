/*-------------------------------------------------------------------------
 *
 * object_origin.h
 *		Remembering which objects belong to this server alone.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_OBJECT_ORIGIN_H
#define PGQ_OBJECT_ORIGIN_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/nodes.h"

/* Collects the objects that are created; an outermost utility statement forgets the earlier ones. */
extern void origin_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern void origin_forget(void);

/* After a statement that the other members do not run, and after one that they do. */
extern void origin_note_local(void);
extern void origin_note_replicated(Node *stmt);

/* All that exists now has this origin (quorum._object_origin). In a transaction. */
extern void origin_note_existing(const char *origin);

#endif							/* PGQ_OBJECT_ORIGIN_H */
