/*-------------------------------------------------------------------------
 *
 * ddl.h
 *		Public header of src/ddl: replication of schema statements. See
 *		README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_H
#define PGQ_DDL_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "catalog/objectaccess.h"
#include "fmgr.h"
#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "storage/lockdefs.h"
#include "utils/relcache.h"

#include "entry/entry.h"
#include "rows/copied_tables.h"
#include "rows/ddl_record.h"
#include "rows/due_tables.h"
#include "rows/truncate.h"

/* utility.c: the ProcessUtility hook passes on all statements that are not ignored. */
struct Utility;
extern bool ddl_ignores(Node *stmt);

/* Before and after each utility statement, in any database (other_database.c). True: it was forwarded. */
extern bool ddl_run_server_statement(const struct Utility *u);
extern void ddl_server_statement_done(Node *stmt);
extern void ddl_run_utility(struct Utility *u);

/* The innermost statement that is running and goes into the log; NULL: none. */
extern struct DdlPlan *ddl_running;

/* The innermost statement, on any route, whose event triggers must not change what it means. */
extern struct DdlPlan *ddl_followed;

/*
 * Greater than 0 while a statement known to the cluster is running, in a
 * session or the apply worker. Its changes to replicated tables are then
 * allowed (ddl_guard.c).
 */
extern int	ddl_depth;

/* Utility statements of any kind that are running. */
extern int	ddl_utility_depth;

extern PGDLLEXPORT Datum quorum_execute_ddl(PG_FUNCTION_ARGS);

/* Set inside quorum.execute_ddl(), where every statement is replicated. */
extern bool ddl_forced;

/* ddl_guard.c */
extern void ddlguard_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg);
extern void ddlguard_forget(void);

/* Tables dropped by the statement that just ran leave quorum.replicated_table. */
extern void ddlguard_forget_dropped_tables(void);

/* ddl_keys.c, before the proposal: keys for table locks that have none yet. */
extern void ddlkeys_add_locked_tables(bool wrote_ordinary);

/* Locks the object, and conflicts with its change on other members. The caller then checks that it still exists. */
extern void ddlkeys_rely_on(Oid class_id, Oid object_id);

/* The object is created, renamed or dropped, under the name that it has now. */
extern void ddlkeys_change(Oid class_id, Oid object_id);

/* This transaction runs a utility statement, which may take such locks. */
extern void ddlkeys_note_utility(void);

/* Adds the keys that only a prepared transaction needs, or refuses it. */
extern void ddlkeys_before_prepare(bool has_local_part);

/* ddl_catalog.c: has this transaction created the relation? Waits for its lock. */
extern bool ddl_is_new_relation(Oid relid);

/* current_catalog.c */
extern void ddl_await_current_catalog(void);

/* ---------- ddl_exprs.c ---------- */

/* Could this expression yield a different value on another server, given the same time and settings? */
extern bool ddl_expr_differs(Node *expr);

/* ---------- ddl_rows.c ---------- */

extern void ddlrows_before_commit(void);	/* may throw */

/* ---------- revalidation.c ---------- */

extern Datum revalidation_row_updated(PG_FUNCTION_ARGS);	/* a trigger on pg_constraint */
extern void revalidation_before_commit(void);	/* may throw */

/* ---------- trigger_switches.c ---------- */

/* Takes statements out of the write set if they have left all triggers as they were. */
extern void trigger_switches_before_commit(void);

/* ---------- new_tables.c ---------- */

extern void newtables_note_without_statement(Oid relid);	/* the commit refuses it */
extern void newtables_before_commit(void);	/* may throw */

/* ---------- statement_triggers.c ---------- */

/* Do calls of this function have to be intercepted now? The second: before one such call. */
extern bool statement_triggers_watch(Oid function);
extern void statement_triggers_intercept(FmgrInfo *function);

/* After any call, when its SET clauses and SECURITY DEFINER are undone. */
extern void statement_triggers_returned(void);

/* ---------- temp_conflict.c ---------- */

/*
 * Call outside a transaction after an entry failed. Returns true if temporary
 * objects caused the failure.
 */
extern bool temp_conflict_resolve(const ErrorData *cause);

/* ---------- apply_ddl.c ---------- */

/* While it runs any statement: it is too late to object to that. */
extern bool apply_is_decided;

/* Has this transaction left out a statement or a validation that fails on this member's local rows? */
extern bool apply_has_skipped(void);

extern void apply_truncate(WsRecord *rec);
extern void apply_statement(WsRecord *rec);
extern bool apply_answers_query(QueryDesc *query);

/* Is a function running that the other members do not run alike? It must not change what they share: 2F002. */
extern bool apply_evaluates_here_alone(void);
extern _Noreturn void apply_refuse_change(const char *what);

/*
 * changed_tree.c: makes the text of a schema statement agree with its parse tree, or sets
 * u->lacks_text. after_other_hook: another extension's hook has had it before ours.
 */
extern void ddl_reconcile_text(struct Utility *u, bool after_other_hook);

/* own_extension.c */
extern PlannedStmt *ddl_place_own_extension(PlannedStmt *pstmt);

/*
 * own_objects.c. True: the statement is about our objects, and is skipped. It
 * may also get a tree without them.
 */
extern bool ddl_spare_own_objects(struct Utility *u);

/*
 * Refuses a client's change of our tables. Returns the statement, or a copy
 * that names tables in the place of their stand-ins.
 */
extern PlannedStmt *ddl_before_own_tables(PlannedStmt *pstmt);

/* Does to our tables what this GRANT or REVOKE has done to their stand-ins. */
extern void ddl_grant_on_own_tables(const GrantStmt *stmt);
extern bool ddl_drops_own_extension(const DropStmt *stmt);
extern bool ddl_skips_own_drop(const DropStmt *stmt);

#endif							/* PGQ_DDL_H */
