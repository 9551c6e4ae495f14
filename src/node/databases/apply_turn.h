/*-------------------------------------------------------------------------
 *
 * apply_turn.h
 *		The apply workers of a server's databases, and the turn that they pass on.
 *
 * A process can change only the database to which it is connected, so each
 * database has its own apply worker. But entries commit in log order. At any time
 * one worker has the "apply turn", and only that worker applies entries. For the
 * commit order and for apply conflicts it is the apply worker of the server.
 *
 * Home's worker always runs, and has the turn while no other database is
 * replicated. It starts the others on demand. They exit when they have been idle for
 * long, or when another worker needs their slot (lib/spare_workers.h). A worker
 * that exits with the turn passes it to home.
 *
 * Shared state is the list of workers, and which of them has the turn. Both change
 * under one spinlock, together with NodeShared.apply_proc and apply_pid. Only the
 * worker that has the turn gives it away. A crash leaves nothing.
 *
 * Assertions state the invariants: those of the list in check_invariants(), those of passing the
 * turn in give_turn(), and in apply_batch() that only the worker with the turn commits entries.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_TURN_H
#define PGQ_APPLY_TURN_H

#include "postgres.h"

#include "lib/database_number.h"
#include "log/rlog_place.h"

/* Where in the log the turn was last passed on. */
typedef struct ApplyPlace
{
	uint64		log_opened_us;	/* the place means nothing in another log */
	RlogPlace	place;
} ApplyPlace;

extern void apply_turn_shmem_init(void);

/* ---------- for any process ---------- */

/* The pid of the database's apply worker, whether or not it has the turn; 0 if none runs. */
extern int	apply_worker_pid(DatabaseNumber database);

/* Wakes the database's apply worker. If none runs, home starts one as soon as a slot is free. */
extern void apply_worker_request(DatabaseNumber database);

/*
 * End the apply worker of a further database, or those of all, and wait for their exit. That is as
 * safe as any restart of an apply worker. Nothing keeps home from starting them again.
 */
extern void apply_worker_end(DatabaseNumber database);
extern void apply_workers_end_all(void);

/* ---------- for all apply workers ---------- */

/*
 * Enters this worker into the list. False: home does not expect it any more. Home's own worker
 * gets the turn, once the workers of its predecessor have exited.
 */
extern bool apply_turn_attach(void);

/* The worker is connected to its database, and can apply entries. */
extern void apply_turn_ready(void);

/* At the worker's exit, when its transaction has ended. */
extern void apply_turn_detach(bool has_failed);

extern bool apply_turn_is_mine(void);

/* It goes with the turn: only the worker that has the turn reads or writes it, without a lock. */
extern ApplyPlace *apply_turn_place(void);

/* Waits until the worker that has the turn has finished its transaction, and passes the turn here. */
extern void apply_turn_take(void);

/* Passes the turn to that database's worker. False: none runs, and the caller keeps the turn. */
extern bool apply_turn_pass(DatabaseNumber database);

/* Between transactions: exits if that is asked for, and passes the turn to a worker that waits for it. */
extern void apply_turn_serve_others(void);

/* Has apply_turn_serve_others() anything to do? */
extern bool apply_turn_others_wait(void);

/*
 * For a worker of a table sync, while home's worker has the turn and waits for it. The sessions that block
 * the caller are then canceled as if they blocked the apply worker. Home's worker calls this too, afterwards.
 */
extern void apply_turn_stand_in(void);

/* ---------- for home's worker ---------- */

/* Makes room in the list for a worker that is about to be started. False: the database has one already. */
extern bool apply_worker_expect(DatabaseNumber database);

/* Has the expected worker attached? If not, and give_up is set, it is not expected any more. */
extern bool apply_worker_has_attached(DatabaseNumber database, bool give_up);

/* Has this database's last worker failed while it had the turn? Forgets that. */
extern bool apply_worker_has_failed(DatabaseNumber database);

/* Takes the oldest request off the list. False: there is none. */
extern bool apply_worker_next_request(DatabaseNumber *database);

#endif							/* PGQ_APPLY_TURN_H */
