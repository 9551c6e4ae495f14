/*-------------------------------------------------------------------------
 *
 * ddl_lock.h
 *		DDL locks: a schema statement closes its tables to writers of the whole
 *		cluster before it runs, so that certification does not refuse it
 *		(ddl_lock.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_LOCK_H
#define PGQ_DDL_LOCK_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lockdefs.h"

#include "raft/raft.h"
#include "entry/entry.h"
#include "lib/database_number.h"

extern void ddl_lock_shmem_init(void);

/* Frees the locks and claims of a database that was dropped. */
extern void ddl_lock_forget_database(DatabaseNumber database);

/* ---------- sessions (ddl_lock.c) ---------- */

/*
 * Before a statement that takes the exclusive keys of these tables, and before it
 * takes locks: no other session writes them until this transaction ends. Ordinary and
 * asynchronous tables among them are left out, and so are those that the transaction has
 * written or locked while another one holds their DDL lock.
 * The caller has checked privileges. May wait, may throw.
 */
extern void ddl_lock_acquire(List *relids);

/* The same with asynchronous tables, for a schema change that locks them in this mode. */
extern void ddl_lock_acquire_asynchronous(List *relids, LOCKMODE mode);

/*
 * For a statement that will lock its tables in this mode: local writers are waited for first. One
 * that commits by itself keeps the locks until ddl_lock_statement_end(), which does not throw.
 */
extern void ddl_lock_acquire_behind_writers(List *relids, LOCKMODE lockmode, bool nowait, bool commits);
extern void ddl_lock_statement_end(void);

/* Without the asynchronous tables. */
extern List *ddl_lock_synchronous_of(List *relids);

/* On any of these tables, as far as the log is applied here? */
extern bool ddl_lock_is_held(const List *table_ids);

/* The entry by which this transaction has got its first DDL lock; 0: none. */
extern uint64 ddl_lock_first_index(void);

/*
 * Claims (rows/large/claim.c) last as long as their transaction, or quorum.ddl_lock_timeout. One member's
 * do not exclude each other. Returns the index of the claim, applied here; 0: try again.
 */
extern uint64 ddl_lock_try_claim(const List *table_ids, bool times_out);

/* These are about claims of other members. The wait may time out. */
extern bool ddl_lock_has_claims(void);
extern bool ddl_lock_is_claimed(uint32 table_id);
extern void ddl_lock_await_claim(uint32 table_id);

/* The lock service sets this. The claimant may be waiting for such a lock. */
extern bool session_has_cluster_locks;

/* The transaction is over; committed with an entry in the log, or otherwise. */
extern void ddl_lock_transaction_end(bool in_log);

/* ---------- the apply worker (ddl_lock_apply.c) ---------- */

/* A 'G' record; inside the transaction. */
extern void ddl_lock_apply_record(const WsRecord *rec);

/* The entry of this transaction was applied: its DDL locks end with the commit. */
extern void ddl_lock_entry_applied(RaftXactId xact_id);

/* At the start of a transaction; after its commit; after its abort. */
extern void ddl_lock_begin(void);
extern void ddl_lock_committed(void);
extern void ddl_lock_aborted(void);

/* Passes table locks on to ahead sessions that wait for them. True: call again in a moment. */
extern bool ddl_lock_hand_over(void);

/* In such a session: acquires the table locks of this transaction's DDL locks. False: it has none. */
extern bool ddl_lock_take_over(RaftXactId owner);

/*
 * Passes those locks on to the session that has taken our place, so that no writer gets in between.
 * True: call again in a moment.
 */
extern bool ddl_lock_pass_on(RaftXactId owner);

/* Outside a transaction, with or without the apply turn: what is due. Returns when to call again, in ms. */
extern long ddl_lock_work(void);

#endif							/* PGQ_DDL_LOCK_H */
