/*-------------------------------------------------------------------------
 *
 * apply_conflict.h
 *		Apply conflicts: choosing the victim (apply_conflict.c) and reporting
 *		its error (apply_conflict_report.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CONFLICT_H
#define PGQ_CONFLICT_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "nodes/nodes.h"

#define CONFLICT_MESSAGE "transaction was aborted in favour of one that was ordered before it in the cluster"
#define CONFLICT_HINT "The transaction might succeed if retried."

/*
 * In place of an index. A victim waits for its winner's entry, and the first
 * one is long applied.
 */
#define CONFLICT_OF_TRIAL	UINT64CONST(1)

extern void conflict_shmem_init(void);

/*
 * Called in the Raft worker every 2 ms while the apply worker has been busy with one
 * entry for longer than that: cancels the sessions that block it. Must not throw or block.
 */
extern void conflict_apply_watch(int apply_pid, uint64 index, int64 busy_us);

/*
 * Must the current transaction abort because it blocks the apply worker
 * (apply_conflict.c)? Sessions check while waiting and in PRE_COMMIT.
 */
extern bool conflict_is_victim(void);

/* Does any process wait for one of our locks? Leaks into the current context. */
extern bool conflict_blocks_anyone(void);
extern _Noreturn void conflict_raise_if_victim(void);	/* ereport 40001 */

/* Was the cancel or termination caused by an apply conflict, and by nothing else? */
extern bool conflict_cancelled_us(void);
extern bool conflict_terminated_us(void);

/* xact_lose(), and xact.loss if the transaction is a victim. */
extern void conflict_note_loss(void);

/* The entry that this process blocked. */
extern uint64 conflict_winner(void);

/* The table that the apply worker was working on at the time. */
extern const char *conflict_table(void);
extern void conflict_note_table(const char *name);	/* before it locks; NULL:
													 * a schema statement */
extern void conflict_note_rows(const char *name, uint32 table_id);
extern int	conflict_errdetail(uint64 index, const char *table);

/*
 * While the apply worker locks asynchronous tables or their rows, it waits for sessions up to
 * quorum.max_apply_delay.
 */
extern void conflict_spare_writers(bool spare);
extern void conflict_lock_sparing(Oid relid, LOCKMODE mode);

/*
 * Bracket a maintenance statement. The apply worker waits for its table locks up to
 * quorum.max_apply_delay; unless holds_up, only briefly once sessions wait for that.
 */
extern void conflict_maintenance_begins(bool holds_up);
extern void conflict_maintenance_ends(void);

/* In place of the first: the apply worker waits without a limit. Another process must be ready to cancel us. */
extern void conflict_maintenance_insists(void);

/*
 * In a trial: until this transaction ends, sessions that keep it waiting are canceled after a
 * moment, and rivals after this grace. After conflict_note_deadlock(), so are those that wait for a
 * table of ours on which they have a lock already. A grace of 0 gives no session any time.
 */
extern void conflict_insist(int64 rivals_grace_us);
extern void conflict_note_deadlock(void);

/* This transaction is such a rival: it waits for its own trial, or is another member's. */
extern void conflict_note_trial(void);

/* Has the apply worker waited a while for a session that it spares, and not got past that entry? */
extern bool conflict_apply_is_held_up(void);

/* While this is on, our waits for the apply worker cost those sessions none of their time. */
extern void conflict_wait_gently(bool gently);

/* In the Raft worker: cancels those sessions. True: call again soon. */
extern bool conflict_trials_watch(int64 now_us);

/*
 * Bracket each top-level statement. In between, an apply conflict may cancel
 * the statement, and the error is converted to 40001 at its end.
 */
extern void conflict_allow_cancel(void);
extern void conflict_forbid_cancel(void);

/* The current transaction is about to end, or to release a lock: the apply worker waits a moment for its locks. */
extern void conflict_spare_transaction(void);
extern void conflict_stop_sparing_transaction(void);

/* Our entry was just decided: forget an earlier order to abort. */
extern void conflict_clear_victim(void);

/* The relation whose lock this decided transaction is asked to release, or InvalidOid. */
extern Oid	conflict_take_release_request(void);

/* ---------- replays (src/replay) ---------- */

/* In place of errcode(): 40001 for a transaction that is in no log, and may simply be run again. */
extern int	conflict_errcode(void);

/* Has such an error been raised since the last call? */
extern bool conflict_was_raised(void);

/* Was the transaction rolled back while idle, so that the current one only stands in for it? */
extern bool conflict_is_rolled_back(void);
extern void conflict_begin_stand_in(void);
extern void conflict_roll_back_idle(void);	/* a victim, while it waits for its client */

/* Outside a transaction: the last one's conflict is over. */
extern void conflict_start_over(void);

/* Has a user, or statement_timeout, canceled the client's current message? Another error may have come first. */
extern bool conflict_user_has_canceled(void);
extern void conflict_forget_user_cancel(void);

/* A session that sends itself SIGTERM sets this first, so that its client learns why. */
typedef struct TerminationReason
{
	const char *message;
	const char *detail;
	const char *hint;
} TerminationReason;

extern const TerminationReason *volatile termination_reason;
extern int	termination_errmsg(void);	/* those texts, within ereport() */

/* ---------- hooks.c ---------- */

extern void conflict_install_handlers(void);
extern void conflict_statement_begins(void);
extern void conflict_statement_ends(void);
extern void conflict_statement_fails(void); /* in PG_CATCH; may throw another
											 * error */
extern void conflict_transaction_aborted(void);
extern void conflict_before_utility(Node *stmt);
extern void conflict_after_utility(Node *stmt);
extern void conflict_before_run(void);	/* inside the statement; throws if it
										 * must not continue */
extern void conflict_watch_errors(void);	/* outside of PG_TRY blocks */

extern _Noreturn void conflict_raise(uint64 index, const char *table);

#endif							/* PGQ_CONFLICT_H */
