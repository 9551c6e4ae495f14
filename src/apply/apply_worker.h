/*-------------------------------------------------------------------------
 *
 * apply_worker.h
 *		The apply worker, and the processes that apply on its behalf.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_WORKER_H
#define PGQ_APPLY_WORKER_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "lib/stringinfo.h"

#include "entry/entry.h"
#include "lib/database_number.h"
#include "log/rlog.h"
#include "node/node.h"
#include "node/version.h"

/* ---------- apply_ahead.c ---------- */

/* How long the origin and an ahead session wait for each other, in addition to the work. */
#define AHEAD_PATIENCE_MS	30000

/* What a member is asked to apply before the decision. */
typedef struct AheadRequest
{
	RaftXactId	xact_id;
	uint64		applied_index;	/* at the origin */
	NodePart	write_set;
	bool		try_rows;		/* a row that fails is an objection, too */
	int			lock_wait_ms;	/* for each lock; 0: a short time */
	bool		insists;		/* no other member has confirmed the schema change */
} AheadRequest;

/*
 * In a new transaction of an ahead session: applies the write set, and returns
 * NULL. Most failures are thrown. One is returned instead if the process has taken over DDL locks,
 * and has to keep them until ahead_await_entry() ends.
 */
extern ErrorData *ahead_apply(const AheadRequest *request);

/* The same for a write set that comes in pieces, as COPY data. All failures are thrown. */
extern void ahead_apply_pieces(AheadRequest *request);

/* Reads the next of those, and makes it the request's write set. True: it is the last one. */
extern bool ahead_read_piece(AheadRequest *request, StringInfo piece);

/* Answers the origin as member_start_all() expects it. NULL: the member confirms. */
extern void ahead_answer(const ErrorData *failure);

/* After the answer. Returns when the transaction is to be committed or prepared. */
extern void ahead_await_entry(const AheadRequest *request);

/* In an ahead session: makes this the commit of its entry. */
extern void ahead_pre_commit(void);

extern PGDLLEXPORT void parallel_apply_main(Datum arg);

/* ---------- apply_parallel.c ---------- */

/* Should a group begin with this entry? Its header is enough. */
extern bool parallel_is_wanted(const RlogRecord *entry);

/* All entries before `first` must be committed here. */
extern void parallel_plan(uint64 first, WsRecord *scratch);

/* False: unreadable, or not for a parallel worker. Valid until the next call. */
extern bool parallel_read_entry(uint64 index, RlogRecord *entry);
extern void parallel_close_reader(void);

/* ---------- apply_prepared.c ---------- */

/* In an ahead session at HANDOVER_PREPARE: the end of its statement prepares it. */
extern void prepared_take_over(RaftXactId xact_id, uint64 index);

/* For an entry with WS_FLAG_PREPARED. True: its other records are to be applied. */
extern bool prepared_apply_entry(const RlogRecord *entry, bool is_skipped);

/* Outside a transaction, and before each attempt at a table sync. Returns when to call again, in ms. */
extern long prepared_work(void);
extern void prepared_tables_replaced(void);
extern void prepared_tidy(void);	/* a further database without rows withdraws its notice */

/* After an error: was it the cancel that asks prepared_work() to remove a blocker? */
extern bool prepared_must_yield(void);

/* ---------- apply_start.c ---------- */

extern bool apply_extension_exists(void);

/* Waits until entries can be applied, and returns the applied index and the origin that records it. */
extern uint64 apply_find_start(RepOriginId *origin_id);

/* ---------- cluster_version.c ---------- */

extern VersionVerdict cluster_version_read(void);
extern long cluster_version_work(void);

/* ---------- further_workers.c ---------- */

/* Passes the apply turn toward that database's worker. In home's worker it raises an error if that fails. */
extern void further_workers_pass_turn(DatabaseNumber database);
extern long further_workers_serve_requests(void);

/* In a further database's worker: waits for the latch, or exits if the worker or its slot is better given up. */
extern void further_worker_rest(long timeout_ms, int64 last_used_us);

/* ---------- role_temp_objects.c ---------- */

/* As temp_conflict_resolve(), for the temporary objects that a dropped role has in other databases. */
extern bool role_temp_objects_resolve(const ErrorData *cause);

/* ---------- trial_session.c ---------- */

extern bool is_trial_session;

/* ---------- apply_worker.c ---------- */

/* A write set that has no entry yet, in the current transaction; its commit. */
extern void apply_undecided(RaftXactId xact_id, const void *data, Size len, bool more_follows);
extern void apply_undecided_commit(uint64 index, TimestampTz commit_time);

/* the apply worker's entry point */
extern PGDLLEXPORT void replication_apply_main(Datum arg);

/* ---------- apply_deadlock.c ---------- */

extern void deadlock_note_contested(void);
extern void deadlock_lock_contested(void);
extern void deadlock_forget_contested(void);

#endif							/* PGQ_APPLY_WORKER_H */
