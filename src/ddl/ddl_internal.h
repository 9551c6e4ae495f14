/*-------------------------------------------------------------------------
 *
 * ddl_internal.h
 *		Declarations shared by the files that process schema statements.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_INTERNAL_H
#define PGQ_DDL_INTERNAL_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "nodes/parsenodes.h"

#include "ddl/ddl.h"

/* ---------- ddl.c ---------- */

/* The record of a statement that has done its work, and its keys. Idempotent. */
extern void ddl_send(DdlPlan *plan);

/* ---------- ddl_record.c ---------- */

extern void ddl_put_truncate(List *numbers, bool restart_identity, CommandId command);

/* The role and the settings of a statement. Functions that it calls, and its event triggers, may have others. */
typedef struct DdlIssuer DdlIssuer;

extern DdlIssuer *ddl_issuer_now(void);
extern void ddl_as_issuer(DdlPlan *plan, void (*work) (DdlPlan *plan));

/* ---------- ddl_search.c ---------- */

/* What a statement names. */
typedef struct DdlSearch
{
	DdlPlan    *plan;			/* gets the replicated tables */
	int			others;			/* relations that are not replicated */
	int			permanent;		/* of any kind, not temporary */
	int			temporary;
} DdlSearch;

extern void ddl_search(DdlSearch *search, Node *stmt);

/* The tables that it locks besides those. */
extern void ddl_reach(DdlPlan *plan, Node *stmt);

/* ---------- ddl_reach.c: these add to plan->reached ---------- */

extern void ddl_reach_table(DdlPlan *plan, Oid relid);
extern void ddl_reach_children(DdlPlan *plan, Oid relid);
extern void ddl_reach_dropped(DdlPlan *plan, Oid class_id, Oid object_id, int sub_id, DropBehavior behavior);
extern void ddl_reach_owned(DdlPlan *plan, List *roles, bool drops, DropBehavior behavior);
extern void ddl_reach_foreign_keys(DdlPlan *plan, Oid relid, AttrNumber attnum);
extern void ddl_reach_locked(DdlPlan *plan, Oid relid, bool children);

/* ---------- ddl_exprs.c ---------- */

/*
 * Could this expression yield a different value on another server, given the
 * same time and settings? If strict, distrust user functions marked IMMUTABLE;
 * that is for callers that can send the values instead.
 */
extern bool ddl_expr_differs(Node *expr, bool strict);

/* Parts of that: it computes with this server's OIDs; a constraint of this domain may not hold elsewhere. */
extern bool ddl_expr_sees_oids(Node *expr);
extern bool ddl_domain_differs(Oid type);

/* The bound of a partition, as written. */
extern bool ddl_bound_differs(const PartitionBoundSpec *bound);

/* The USING of ALTER COLUMN ... TYPE, before the statement runs. */
extern bool ddl_using_differs(Oid relid, Node *raw);
extern bool ddl_cast_differs(Oid from, const TypeName *to);

/* ---------- leave_cluster.c ---------- */

/* DROP EXTENSION pg_quorum: before the statement, and after its dependency checks. */
extern bool leave_drops_extension(const DropStmt *stmt);
extern void leave_before_drop(const DropStmt *stmt);
extern void leave_extension_dropped(Oid extension_id);

/* ---------- ddl_check.c ---------- */

extern void ddl_check_statement(Node *stmt, bool replicated);
extern void ddl_check_signature(const CreateFunctionStmt *stmt);

/* A foreign key leads from an ordinary table to this replicated one. */
extern void ddl_warn_of_edge(const char *target);

extern void ddl_refuse(const char *message, const char *hint);

/* ---------- ddl_text.c ---------- */

/*
 * The statement text for other members; NULL if it created only temporary
 * objects.
 */
extern char *ddl_text(const DdlPlan *plan);
extern char *ddl_text_as_written(const DdlPlan *plan);

/* ---------- ddl_keys.c ---------- */

extern void ddlkeys_begin(DdlPlan *plan);
extern void ddlkeys_note(DdlPlan *plan, ObjectAccessType access, Oid class_id, Oid object_id, int sub_id);
extern bool ddlkeys_only_temporary(const DdlPlan *plan);
extern void ddlkeys_end(DdlPlan *plan);
extern void ddlkeys_add_index_table(Oid relid);

/* ---------- ddl_rows.c: before the statement; around its record ---------- */

extern void ddlrows_before(DdlPlan *plan);
extern bool ddlrows_note_script(Oid relid);
extern void ddlrows_copy_at_commit(uint32 table_id);
extern void ddlrows_empty(DdlPlan *plan);
extern void ddlrows_fill(DdlPlan *plan);
extern void ddlrows_note_scans(const DdlPlan *plan);

/* ---------- concurrent_index.c ---------- */

/* how the text of a job begins */
#define CREATE_CONCURRENTLY "CREATE INDEX CONCURRENTLY "
#define DROP_CONCURRENTLY "DROP INDEX CONCURRENTLY "

extern void indexjob_add(Datum *values);
extern Datum *indexjob_to_create(Oid index);
extern bool indexjob_is_invalid_index(const char *schema, const char *name);

/* ---------- ddl_skip.c ---------- */

extern bool ddl_may_be_skipped(const char *statement, int sqlstate);

#endif							/* PGQ_DDL_INTERNAL_H */
