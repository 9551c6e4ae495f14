/*-------------------------------------------------------------------------
 *
 * ddl_twins.h
 *		With one writer: what a schema statement needs beyond PostgreSQL's locks.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_TWINS_H
#define PGQ_DDL_TWINS_H

#include "postgres.h"

#include "catalog/objectaddress.h"

#include "ddl/ddl_ops.h"
#include "rows/cover.h"

/* Call it before the statement's start_index is read, since it may wait for other commits. */
extern void ddltwins_begin(const DdlPlan *plan);
extern void ddltwins_end(const DdlPlan *plan);

/*
 * The twin for the key of an object that the statement refers to; that it alters or drops; that it
 * leaves behind, created or altered.
 */
extern Twin ddltwins_of_reference(const ObjectAddress *object, bool exclusive);
extern Twin ddltwins_of_change(const DdlPlan *plan, const ObjectAddress *object);
extern Twin ddltwins_of_result(const DdlPlan *plan);

/* The statement may have needed a privilege on this relation. */
extern void ddltwins_use_relation(Oid relid, uint64 start_index);

/* The OIDs of all roles whose rights the statement may use, with ACL_ID_PUBLIC. Superusers need none. */
extern List *ddltwins_acting_roles(const DdlPlan *plan);

/*
 * A role's rights have keys for each "scope", which is a DatabaseNumber. A change meets the
 * statements that use one of its scopes. These return lists of OIDs.
 */
extern List *ddltwins_used_scopes(void);
extern List *ddltwins_changed_scopes(const Node *stmt);

#endif							/* PGQ_DDL_TWINS_H */
