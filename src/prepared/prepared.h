/*-------------------------------------------------------------------------
 *
 * prepared.h
 *		The public header of src/prepared: PREPARE TRANSACTION on replicated
 *		tables. See README.md.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREPARED_H
#define PGQ_PREPARED_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "tcop/dest.h"

#include "node/node.h"

/* ---------- prepare.c, in the order in which hooks.c calls it ---------- */

extern void prepare_note_gid(const char *gid);

/* At XACT_EVENT_PRE_PREPARE: what PostgreSQL itself would refuse later. False: no statement has asked for it. */
extern bool prepare_begin(void);

/* With the write set complete. False: it is prepared on this server alone. */
extern bool prepare_needs_entry(bool has_fences);

/* Puts the 'R' record among the sealed parts, which have room for it, and returns their number. */
extern int	prepare_seal(NodePart *parts);

/* Throws unless the entry is committed. */
extern void prepare_decided(const NodeAnswer *answer);

/* Until the end of the statement, errors say that the transaction is prepared in the log. */
extern void prepare_watch_errors(void);

/* Waits for the entry's row and deletes it, unless that is done. Then PostgreSQL may prepare the transaction. */
extern void prepare_take_row(void);

/* At the end of the transaction. True: it has an entry. */
extern bool prepare_forget(void);
extern void prepare_locks_released(void);

/* ---------- defer.c, for hooks.c ---------- */

extern void defer_note_begin(void);

/* At PREPARE TRANSACTION. True: the caller proposes the entry now, and calls defer_prepare() in place of PostgreSQL's PREPARE. */
extern bool defer_begin(const PlannedStmt *pstmt, const char *query, CommandDest dest);
extern void defer_prepare(const NodePart *parts, int nparts, uint64 index);

/* The open transaction has its prepare entry. To its client, the session is idle. */
extern bool defer_is_active(void);

/* True: it commits as the entry of its decision. */
extern bool defer_pre_commit(void);

/* At the end of the transaction; the first not at an abort. */
extern void defer_block_has_ended(void);
extern void defer_forget(void);

/* ---------- defer.c, at ReadyForQuery ---------- */

/* An error has left a failed block, of which the client knows nothing. */
extern bool defer_has_failed(void);
extern void defer_end_failed_block(void);

/* After the flush. Returns with COMMIT PREPARED as the next statement, or outside any transaction. */
extern void defer_await_commit(void);

/* ---------- finish.c ---------- */

/* COMMIT or ROLLBACK PREPARED. False: the transaction is this server's own, and left to PostgreSQL. */
extern bool prepared_finish(const char *gid, bool commit, bool is_top_level);

/* The entry that this transaction has decided another one with, or 0. Returns it only once. */
extern uint64 prepared_take_decision(void);

/* ---------- listing.c ---------- */

/* A query is about to read pg_prepared_xacts. */
extern void prepared_before_listing(void);

#endif							/* PGQ_PREPARED_H */
