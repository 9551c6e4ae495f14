/*-------------------------------------------------------------------------
 *
 * replication.h
 *		Public face of the replication layer towards pg_quorum.c.
 *
 * Session side (capture, keys, write set, commit), apply side (apply worker,
 * brute-force abort), table designation, sequences, DDL. Each file's header
 * says what it shares with whom.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPLICATION_H
#define PGQ_REPLICATION_H

#include "postgres.h"

#include "raft/raft.h"
#include "utils/snapshot.h"

/* called by pg_quorum.c */

/* the apply worker's entry point */
extern PGDLLEXPORT void replication_apply_main(Datum arg);

/* ---------- between the session side and the apply side ---------- */

/* True in the apply worker while it applies: capture does nothing. */
extern bool replication_is_applying(void);

/* This process fills tables with what is in the log already (copy workers). */
extern void replication_become_applier(void);

/*
 * A session runs statements as the apply worker does, in a subtransaction that it
 * rolls back (ddl/ddl_trial.c).
 */
extern void replication_begin_trial(void);
extern void replication_end_trial(void);
extern bool ddltrial_is_running(void);

/*
 * True in the apply worker while it applies an entry that a session of this very
 * member proposed: the session failed after the decision, or a crash has taken
 * its commit back.
 */
extern bool replication_is_own_entry(void);
extern void replication_note_entry(uint32 node, RaftTimestamp timestamp);	/* the apply worker, before it applies an entry */
extern RaftTimestamp replication_entry_timestamp(void);

/*
 * The local commit of log entry `index` in the current transaction (used by
 * sessions in PRE_COMMIT and by the apply worker): origin setup with its guard,
 * async commit, restored at COMMIT or ABORT.
 * ordered_commit.c; its transaction callback calls node_commit_order_done/abandon.
 */
extern void ordercommit_arm(uint64 index, TimestampTz stamp);

/*
 * The entry at which this snapshot stands: it shows every entry up to there and
 * none above (tablesync_snapshot.c). Any MVCC snapshot that was taken in this life of
 * the server; ERROR 40001 for one so old that it cannot be told any more.
 */
extern uint64 replication_snapshot_index(Snapshot snapshot);

/*
 * Doom (apply_conflict.c): has the apply worker decided that this session's current
 * transaction must go? Sessions poll it where they wait and in PRE_COMMIT.
 */
extern bool conflict_is_doomed(void);
extern _Noreturn void conflict_report_doomed(void);	/* ereport 40001 */

/*
 * The same for a decided transaction that waits to commit, which must go only if it
 * does not help to release what it has read (release_lock.c).
 */
extern bool conflict_decided_must_go(void);

#endif							/* PGQ_REPLICATION_H */
