/*-------------------------------------------------------------------------
 *
 * internal_entry.h
 *		Log entries that carry an internal statement rather than a transaction.
 *
 * Administrative functions use them to make all members do something.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOGENTRY_H
#define PGQ_LOGENTRY_H

#include "postgres.h"

#include "node/node.h"
#include "rows/log_command.h"

#define VERDICT(verdict)	(1U << (verdict))
#define ANY_VERDICT			PG_UINT32_MAX

/*
 * Put an entry that is no part of the session's transaction into the log. Returns
 * NODE_COMMITTED or one of the `handled` verdicts, and raises the error of any other.
 */
extern NodeVerdict propose(RaftXactId xact_id, const NodePart *parts, int nparts, uint32 handled,
						   NodeAnswer *answer);

/* Likewise for a statement of log_command(), without a key. */
extern NodeVerdict logentry_propose(RaftXactId xact_id, const char *statement, uint32 handled, NodeAnswer *answer);

/*
 * Append a statement to the log and return its index, without waiting for it
 * to be applied. Raises an error if it is not known to be in the log.
 */
extern uint64 logentry_submit(const char *statement);

/*
 * Likewise, with an exclusive key. This entry is never refused, but
 * concurrent transactions that use the key and are ordered after it are.
 */
extern uint64 logentry_submit_key(const char *statement, uint64 key);

/*
 * Likewise, certified as if the exclusive key had been read at
 * snapshot_index. Returns false if refused, with the conflicting entry in
 * *index.
 */
extern bool logentry_submit_certified(const char *statement, uint64 key, uint64 snapshot_index,
									  uint64 *index);

/* The same without waiting for the verdict. */
extern void logentry_send_certified(const char *statement, uint64 key, uint64 snapshot_index);

/* For the functions that such statements call: ERROR outside the apply worker. */
extern void logentry_require_applying(const char *function);

/* In the apply worker: the entry that is being applied, if it stands alone. */
extern uint64 logentry_current_index(void);

#endif							/* PGQ_LOGENTRY_H */
