/*-------------------------------------------------------------------------
 *
 * key_history.h
 *		Certifying transactions that are older than the leader's map.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEY_HISTORY_H
#define PGQ_KEY_HISTORY_H

#include "postgres.h"

#include "node/node.h"

extern void key_history_shmem_init(void);

/* ---------- sessions ---------- */

/*
 * This transaction has, or may get, a key with this snapshot index. Call it when
 * the index is read: what the log has lost by then is not brought back.
 */
extern void key_history_hold(uint64 snapshot_index);
extern void key_history_release(void);	/* end of the transaction */

/*
 * Certify the header and keys of a write set against the committed entries, at
 * least up to `least`. True: none conflicts, and the snapshot indexes in head
 * are advanced past them. Otherwise *answer is the verdict.
 */
extern bool key_history_recheck(uint8 *head, Size len, uint64 least, NodeAnswer *answer);

/*
 * Up to which entry do these keys meet no conflict, except with sessions of this member that
 * have kept their locks? That is known of the entries after `doubted`, up to `applied`.
 */
extern uint64 key_history_skip_own(NodePart head, uint64 doubted, uint64 applied);

/* Waits until the entry is applied, for a transaction that was refused. False: *answer is the verdict. */
extern bool key_history_await(uint64 index, NodeAnswer *answer);

/* ---------- the maintenance worker ---------- */

/* Before the log may be truncated up to `last`. Reports a failure, but does not throw. */
extern void key_history_save(uint64 first, uint64 last);

/* Remove what no transaction holds. */
extern void key_history_trim(void);

#endif							/* PGQ_KEY_HISTORY_H */
