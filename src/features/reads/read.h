/*-------------------------------------------------------------------------
 *
 * read.h
 *		Read and write levels, and statuses: what the files of this folder share.
 *
 *	read_hooks.c	where a statement meets its level (executor, utility commands)
 *	read_level.c	settings, and the wait that each level asks for
 *	read_default.c	the level of a session that has chosen none
 *	read_snapshot.c	does a snapshot hold an entry; a younger one in its place
 *	read_plan.c		does a plan know the schema changes that the wait has brought
 *	read_explain.c	what EXPLAIN ANALYZE says about it
 *	read_info.c		SQL functions
 *	token*.c		causal tokens (token.h)
 *
 * All state here is private to the process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CONSISTENCY_READ_H
#define PGQ_CONSISTENCY_READ_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "executor/execdesc.h"
#include "lib/hlc.h"
#include "node/chore.h"
#include "node/node.h"
#include "nodes/plannodes.h"
#include "tcop/dest.h"
#include "tcop/utility.h"
#include "utils/portal.h"
#include "utils/snapshot.h"

/* The order is that of the setting's values; higher is not always stronger. */
typedef enum ReadLevel
{
	READ_EVENTUAL = 0,
	READ_BOUNDED,
	READ_YOUR_WRITES,
	READ_CAUSAL,
	READ_STRONG
} ReadLevel;

extern int	quorum_max_staleness_ms;

/* The guarantee that a statement's data meet. */
typedef struct ReadReached
{
	ReadLevel	level;
	bool		strong;			/* linearizable at the moment as_of_us */
	uint64		index;			/* entries up to here are in them */
	int64		as_of_us;		/* includes all writes acknowledged before
								 * this; 0 if unknown */
	int64		begun_us;		/* time of the statement's request */
	int64		waited_us;
	int64		age_us;			/* of the data when it was served, at most; -1
								 * not known */
	int64		merged_as_of_us;	/* as_of_us for asynchronous tables, ... */
	bool		lacks_members;	/* ... but some members could not be asked */
} ReadReached;

/* ---------- settings ---------- */

extern void read_define_settings(void);

/* ---------- read_hooks.c ---------- */

extern void read_before_query(QueryDesc *query, int eflags);
extern DestReceiver *read_before_utility(Node *stmt, ProcessUtilityContext context, DestReceiver *dest);
extern void read_after_utility(Node *stmt, ProcessUtilityContext context);
extern void read_object_access(ObjectAccessType access, Oid class_id, Oid object_id);

/* ---------- read_level.c ---------- */

extern _Noreturn void read_report_too_old(ReadLevel level, uint64 index);
extern const char *read_level_name(ReadLevel level);

/* The level that is in force. It is lazy if it is strong only by default (read_default.c). */
extern ReadLevel read_level(void);
extern bool read_level_is_lazy(void);

/* The level for what uses nothing that is replicated synchronously. */
extern ReadLevel read_level_of_local(void);

/* Do levels mean anything to this process, in this database, now? */
extern bool read_level_applies(void);

/*
 * Wait until a new snapshot would satisfy the level. Raises 55000 after
 * quorum.read_timeout, or 40001 on an apply conflict.
 */
extern void read_reach(ReadLevel level, ReadReached *reached);

/* The same for a lazy level, in advance. It returns false where that would raise 55000. */
extern bool read_try_strong(ReadReached *reached);

/* Has that happened for the client's current message, above eventual? */
extern bool read_statement_has_waited(void);

/* Does this snapshot, with what it reached earlier, still satisfy the level? */
extern bool read_still_good(ReadLevel level, const ReadReached *reached, Snapshot snapshot);

/* ---------- read_default.c ---------- */

extern bool read_default_is_strong(void);

/* Does a lazy level make these wait? */
extern bool read_default_covers_query(const PlannedStmt *stmt);
extern bool read_default_covers_table(Oid relid);
extern bool read_default_covers_large_objects(void);

/* May other queries come to read with this one's snapshot? */
extern bool read_default_may_lend_snapshot(const PlannedStmt *stmt);

/* Such a snapshot was too old for one of them. */
extern void read_default_note_early_snapshot(void);

/* May a query rely on an earlier wait for the same message from the client? */
extern bool read_default_shares_wait(void);
extern void read_default_note_function(Oid function);

/* ---------- read_snapshot.c ---------- */

/* Is the entry, and all below, in the snapshot? The entry is applied here. */
extern bool read_snapshot_holds(Snapshot snapshot, uint64 index);

/* ---------- read_plan.c ---------- */

/* After a utility statement, on every member. */
extern void read_note_schema_change(const Node *stmt);

/* After the wait for that entry. Raises 40001, which allows a replay. */
extern void read_check_plan(const PlannedStmt *stmt, ReadLevel level, uint64 index);

/* ---------- read_reads.c ---------- */

/* Does the statement read anything that a level could be about? */
extern bool read_has_to_wait(const PlannedStmt *stmt);

/* The same for one table, and for a built-in function. */
extern bool read_table_has_to_wait(Oid relid);
extern bool read_function_has_to_wait(Oid function);
extern bool read_returns_large_object(const PlannedStmt *stmt);

/* Does it return the result of query_to_xml() or a similar function? */
extern bool read_returns_result_of_query(const PlannedStmt *stmt);

/* Is this relation of schema quorum about sagas or the values of elections? */
extern bool read_is_programs_data(Oid relid);

/* Is it neither built in nor ours? */
extern bool read_is_users_function(Oid function);

/* Is it a temporary table with triggers or foreign keys? Does the statement change one? They may read anything. */
extern bool read_is_temporary_with_triggers(Oid relid);
extern bool read_fires_triggers(const PlannedStmt *stmt);

/* Is the extension running SQL or users' code for its own purposes? */
extern bool read_is_for_extension(void);

/* That, or PostgreSQL checks or maintains a foreign key by this query. */
extern bool read_is_implicit(const QueryDesc *query, int eflags);

/* Does it name no relation but those of pg_catalog? */
extern bool read_sees_only_catalogs(const PlannedStmt *stmt);

/* Is it a SELECT that calls a function which is not built in? A stable one would use its snapshot. */
extern bool read_may_share_snapshot(const PlannedStmt *stmt);

/* May a parallel worker call a function that is not built in? */
extern bool read_calls_in_workers(const PlannedStmt *stmt);

/* Does it name a replicated table, or call a function that may? */
extern bool read_may_see_replicated(const PlannedStmt *stmt);

/* ---------- read_info.c ---------- */

/* Of the last statement that had a level; count: how many there were. */
extern void read_note(const ReadReached *reached);
extern uint64 read_noted(ReadReached *reached);

/* ---------- read_explain.c ---------- */

extern DestReceiver *read_explain_begin(DestReceiver *dest, List *options);

/* read_level.c: ERROR 55000 */
extern void read_report_late(ReadLevel level, const char *detail);

/* ---------- read_async.c ---------- */

/*
 * Waits for the changes of asynchronous tables that a query on these relations needs, once the
 * level is reached for the log. False: the snapshot lacks them, and the caller must take another or
 * fail. read_merged_index() is then the entry that it lacks.
 */
extern bool read_reach_merged(const List *relids, ReadReached *reached, Snapshot snapshot);
extern uint64 read_merged_index(void);

/* The same for tables that are not known yet. It gives up soon, and silently. The snapshot may be invalid. */
extern bool read_reach_merged_in_advance(ReadReached *reached, Snapshot snapshot);

/* Adds to the token what a causal query on these relations can show of asynchronous tables. */
extern void read_saw_changes(const List *relids);

/* read_repaired.c. Likewise for tables that are ahead after a repair. */
extern bool read_reach_repaired(const List *relids, bool reads_others, Snapshot snapshot);
extern _Noreturn void read_report_repaired(void);

/* ---------- write.c ---------- */

extern void write_define_settings(void);

/* At XACT_EVENT_COMMIT: entry `index` is committed here and visible. */
extern void write_before_proposal(void);
extern void write_level_committed(uint64 index);
extern void write_level_written(HlcWord written);	/* to asynchronous tables */

/* Then, when its locks are released: waits for other members if the level requires it. */
extern void write_locks_released(bool is_commit);

/* ---------- xact_status_sql.c ---------- */

extern int	quorum_xact_status_retention_s;

extern void xact_status_define_settings(void);
extern void xact_status_begin_cluster(void);

/* xact_id_owner.c */
extern void xact_id_code(RaftXactId xact_id, char code[NODE_XACT_CODE_LEN]);
extern bool xact_id_may_abort(RaftXactId xact_id, const char *code);
extern bool xact_id_may_be_foreign(RaftXactId xact_id, const char *code);

/* xact_status_chores.c */
extern const Chore xact_status_chores[];

#endif							/* PGQ_CONSISTENCY_READ_H */
