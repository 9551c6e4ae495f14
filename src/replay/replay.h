/*-------------------------------------------------------------------------
 *
 * replay.h
 *		Public header of src/replay: running a refused transaction again in its
 *		session (quorum.replay).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPLAY_H
#define PGQ_REPLAY_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* ---------- hooks.c ---------- */

extern void replay_shmem_init(void);
extern void replay_install(void);

/* Before anything of a query can fail, at any depth. count: ExecutorRun's. */
extern void replay_before_start(const PlannedStmt *stmt);
extern void replay_before_run(uint64 count);
extern void replay_before_utility(Node *stmt);

/*
 * The client executes a plain read (xact_state/plain_read.h) without a row limit. True: it is
 * a lone read, the first statement since the session was idle, and needs no replay_before_run().
 */
extern bool replay_begins_lone_read(void);

/* The function may be called in this transaction. */
extern void replay_note_function(Oid function);
extern void replay_function_invalidated(Datum arg, int cache, uint32 hash);
extern void replay_relation_invalidated(Oid relid);
extern void replay_pre_commit(void);
extern void replay_note_caught_error(void);
extern void replay_transaction_end(bool is_commit);
extern void replay_plain_read_ends(void);	/* in place of both */

/* While an ERROR is emitted. True: the client will not get it. */
extern bool replay_absorbs_error(void);

/* ---------- read levels ---------- */

/*
 * In PG_CATCH, for an error of conflict_errcode() in ExecutorStart. A SELECT starts
 * before it can be recorded. True: the error is dismissed, and ExecutorRun raises it.
 */
extern bool replay_postpones_error(void);

extern bool replay_is_running(void);

/* ---------- sequences ---------- */

/* nextval(): a value that an earlier attempt has drawn, if there is one left. Otherwise note the new one. */
extern bool replay_reuse_value(Oid seq, int64 *value);
extern void replay_note_value(Oid seq, int64 value);

/* currval(), or with InvalidOid lastval(). */
extern void replay_note_currval(Oid seq);

#endif							/* PGQ_REPLAY_H */
