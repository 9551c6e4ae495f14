/*-------------------------------------------------------------------------
 *
 * large_object.h
 *		Large objects, which are replicated where the whole database is.
 *
 * They stay in PostgreSQL's catalogs, with the same OID on all members. A change
 * is an 'L' record that says what the object has become, so none fails for what
 * a member lacks.
 *
 * Those that a server had before are listed in quorum._own_large_object. Their
 * changes stay there, and a record that would overwrite one stops the member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LARGE_OBJECT_H
#define PGQ_LARGE_OBJECT_H

#include "postgres.h"

#include "catalog/objectaccess.h"

#include "entry/entry.h"
#include "feature.h"

/* Part of the log's format. */
typedef enum LargeObjectAction
{
	LO_DEFINE = 1,				/* bytes: owner, privileges and comment as
								 * text, each with a terminating zero */
	LO_PAGE,					/* bytes: its data */
	LO_EMPTY,					/* it has no pages */
	LO_DROP,
	LO_DROP_ALL
} LargeObjectAction;

/* What stands for them in quorum.difference. */
#define LARGE_OBJECTS_TABLE_ID	0

/* ---------- at the origin (large_object.c) ---------- */

extern void large_object_access(ObjectAccessType access, Oid class_id, Oid object_id);

/* True: the statement is about large objects, and has been executed and recorded. */
extern bool large_object_run_utility(const Utility *u);

/* Records the pages that the transaction has written. */
extern void large_object_before_commit(void);

/* Before a replicated PREPARE: keys for its changes of local objects, or an error. */
extern void large_object_before_prepare(void);

/* The key that meets DROP OWNED and REASSIGN OWNED, but not a change of the role's attributes. */
extern void large_object_share_role(Oid role);

/* quorum.add_database() has made the whole database replicated. */
extern void large_object_database_added(void);

/* ---------- storing them (large_object_store.c) ---------- */

/* privileges and comment may be empty. */
extern void large_object_define(Oid object, const char *owner, const char *privileges, const char *comment);
extern void large_object_store_page(Oid object, int32 page, const char *data, Size len);
extern void large_object_drop(Oid object);

/*
 * The list of this server's local objects. A row may outlast its object, until the OID is used
 * again.
 */
extern bool large_object_any_listed(void);
extern bool large_object_stays_apart(Oid object);
extern void large_object_unlist(Oid object);
[[noreturn]] extern void large_object_report_collision(Oid object);

/* All members are about to have the same objects. */
extern void large_object_forget_differences(void);

/* With spare_own, those of quorum._own_large_object stay. Otherwise differences are forgotten. */
extern void large_object_drop_all(bool spare_own);
extern void large_object_apply(const WsRecord *record);

#endif							/* PGQ_LARGE_OBJECT_H */
