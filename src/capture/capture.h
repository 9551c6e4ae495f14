/*-------------------------------------------------------------------------
 *
 * capture.h
 *		From changes to the write set: triggers, TRUNCATE, row locks, and what
 *		a transaction may mix.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CAPTURE_H
#define PGQ_CAPTURE_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"
#include "utils/rel.h"

#include "capture/keys.h"
#include "entry/writeset.h"

#define CAPTURE_TRIGGER			"!pg_quorum_capture"
#define CAPTURE_TRUNCATE_TRIGGER "!pg_quorum_truncate"

/* capture.c */
extern void capture_prepare(RelPlan *plan);
extern void capture_existing_rows(Relation rel);

/* async_capture.c; the second one before a statement changes a synchronous table */
extern void async_capture(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, CommandId command);
extern void async_check_late_changes(Oid relid, Snapshot snapshot);

/* truncate.c: brackets a TRUNCATE statement */
typedef struct TruncateScope TruncateScope;
extern TruncateScope *truncate_begin(const TruncateStmt *stmt);
extern void truncate_end(TruncateScope *scope);
extern void truncate_subabort(int nest_level);
extern void truncate_forget(void);
extern void truncate_put(List *numbers, bool restart_identity);	/* the record by itself */

/* rowlocks.c */
extern void rowlocks_watch(QueryDesc *query);
extern void rowlocks_watch_changes(QueryDesc *query);	/* rowlocks_modify.c */
extern void rowlocks_take_ddl_locks(const LockStmt *stmt);
extern void rowlocks_lock_table(const LockStmt *stmt);

/* notify.c */
extern void notify_issued(const char *channel, const char *payload);
extern void notify_before_proposal(void);
extern void notify_subcommit(int nest_level);
extern void notify_subabort(int nest_level);
extern void notify_forget(void);
extern void notify_apply(const WsRecord *record);

/* mixed.c */
/* refused_often.c */
extern void refused_often_note(bool in_log, bool in_favour_of_another);
extern void refused_often_begin(void);
extern void refused_often_statement(const PlannedStmt *stmt);

extern void mixed_replicated_change(void);
extern void mixed_check_target(Oid relid, RelKind kind);
extern void mixed_local_ddl(const char *what);
extern void mixed_check_query(QueryDesc *query, int eflags);
extern bool mixed_has_ordinary_change(void);
extern void mixed_reset(void);
extern void mixed_subcommit(int nest_level);
extern void mixed_subabort(int nest_level);

#endif							/* PGQ_CAPTURE_H */
