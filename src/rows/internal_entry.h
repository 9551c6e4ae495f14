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

#include "node/session.h"

/*
 * Append a statement to the log and return its index, without waiting for it
 * to be applied. Raises an error if it is not known to be in the log.
 *
 * Every member's apply worker, including ours, runs the statement as
 * superuser. It must call a function guarded by logentry_require_applying(),
 * and must not fail for member-local reasons. If `alone` is set, all earlier
 * entries are committed and visible when it runs.
 */
extern uint64 logentry_submit(const char *statement, bool alone);

/*
 * Likewise, alone, with an exclusive key. This entry is never refused, but
 * concurrent transactions that use the key and are ordered after it are.
 */
extern uint64 logentry_submit_key(const char *statement, uint64 key);

/*
 * Likewise, not alone, certified as if the exclusive key had been read at
 * snapshot_index. Returns false if refused, with the conflicting entry in
 * *index.
 */
extern bool logentry_submit_certified(const char *statement, uint64 key, uint64 snapshot_index,
									  uint64 *index);

/* The same without waiting for the verdict. Does not throw. */
extern void logentry_send_certified(const char *statement, uint64 key, uint64 snapshot_index);

/* The error for an entry that node_submit() could not put into the log. */
extern _Noreturn void logentry_report_failure(const NodeAnswer *answer);

/* For the functions that such statements call: ERROR outside the apply worker. */
extern void logentry_require_applying(const char *function);

/* In the apply worker: the entry that is being applied, if it stands alone. */
extern uint64 logentry_current_index(void);

#endif							/* PGQ_LOGENTRY_H */
