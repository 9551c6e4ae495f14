/*-------------------------------------------------------------------------
 *
 * role_objects.h
 *		Sagas, idempotency keys, registers and leases as objects of their role.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROLE_OBJECTS_H
#define PGQ_ROLE_OBJECTS_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"
#include "nodes/nodes.h"

/* ---------- role_tag.c; see src/features/role_objects/38_role_tag.sql ---------- */

/* What the role of this name marks its registers and locks with. */
extern const char *role_tag(const char *role);

/* The same for something new, which outlasts a rollback: ERROR if this transaction has changed the tag. */
extern const char *role_committed_tag(const char *role);

/* Has this transaction dropped or given away what has this tag? */
extern bool role_tag_is_passing(const char *tag);

/* The tag that takes the place of this one when it is retired. */
extern const char *role_tag_after(const char *tag);

/* The form in which locks have a tag. */
extern uint64 role_tag_hash(const char *tag);

/* Does what has a tag with this hash belong to the role of this name? */
extern bool role_has_tag(const char *role, uint64 hash);

/* ---------- role_objects.c ---------- */

/* This transaction has inserted a row for the role, and must not outlast its name. */
extern void role_objects_add(const char *role);

/* After a statement that goes into the log: the objects follow their role. */
extern void role_objects_follow(Node *stmt);

/* After one that does not, in any database: ERROR if it has renamed an owner. */
extern void role_objects_check_local(Node *stmt);

/* From the object access hook, in any database: ERROR if the role owns any. */
extern void role_objects_check_drop(Oid role, bool replicated);

/* ---------- saga_dump.c ---------- */

/*
 * For a row of quorum.saga or quorum.saga_step. One that was unfit before may stay so; old_row may
 * be NULL.
 */
extern void saga_require_dumpable(HeapTuple row, HeapTuple old_row, TupleDesc desc);

/* role_objects_feature.c: commands of the log */
extern const struct LogCommandInfo pass_tags_command;

#endif							/* PGQ_ROLE_OBJECTS_H */
