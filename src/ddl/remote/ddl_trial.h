/*-------------------------------------------------------------------------
 *
 * ddl_trial.h
 *		Schema statements are tried on the other members before they are
 *		proposed (ddl_trial.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_TRIAL_H
#define PGQ_DDL_TRIAL_H

#include "postgres.h"

#include "node/node.h"
#include "node/remote/member_conn.h"
#include "node/status.h"

#define TRIAL_APPLICATION_NAME "pg_quorum trial"

/* The queries that a trial in a session of its own consists of (ddl/26_schema.sql). */
#define AHEAD_UPLOAD	"SELECT quorum._apply_ahead_receive($1)"
#define AHEAD_QUERY \
	"SELECT quorum._apply_ahead(%u, %u, " UINT64_FORMAT ", " UINT64_FORMAT ", %s, %d, %s)"

/* How long a member waits for locks, in all, while another member may be free. */
#define BRIEF_LOCK_WAIT_MS	200

/* ---------- the origin ---------- */

/* Has the sealed write set a statement that another member has to run before the proposal? */
extern bool ddltrial_is_needed(const NodePart *parts);

/*
 * Is this error caused by the statement or by a lack of resources, rather than by a condition that
 * passes?
 */
extern bool ddltrial_is_objection(int sqlstate, const char *message);
extern _Noreturn void ddltrial_report_objection(const MemberAnswer *answer);
[[noreturn]] extern void ddltrial_report_unconfirmed(const MemberAnswer *answer);

/* Does the member apply the log, according to its last report? NULL: it has left. */
extern bool ddltrial_member_applies(const NodeMemberStatus *member);

/* The oldest major version among this member and those that have confirmed. */
extern int	ddltrial_oldest_major(const MemberAnswer *answers, int nanswers);

/* ERROR if a member of an older one has not. */
extern void ddltrial_require_oldest_major(const MemberAnswer *answers, int nanswers);

/* Before CREATE INDEX CONCURRENTLY: ERROR if a member could not define the index. */
extern void ddltrial_before_job(Oid table, const char *statement);

/* ---------- the member that tries ---------- */

/*
 * Bracket a trial, whose error the second function gets, or NULL. That one raises an objection if
 * the trial has waited in vain for a lock that the apply worker could not get either. Unless it
 * is 0, total_ms limits the sum of all waits for locks.
 */
extern void ddltrial_watch_locks(int total_ms);
extern void ddltrial_judge_locks(ErrorData *failure, bool is_at_statement);

/* ---------- trial_stream.c ---------- */

/*
 * Each trial begins with a message of this size: the transaction's id (u32, u32, u64), the
 * milliseconds to wait for locks (u32), and whether the transaction is still running (u8).
 */
#define TRIAL_HEAD_SIZE 21

struct DdlPlan;

/* Around a replicated statement. The first comes when nothing is left but to run it. */
extern void trial_stream_before_statement(struct DdlPlan *plan);
extern void trial_stream_after_statement(const struct DdlPlan *plan);

/*
 * At COMMIT: sends what the members lack of the sealed write set, and waits for their answers. If
 * they have nothing yet, that is done only with may_begin. NULL: no member was asked.
 */
extern MemberStream *trial_stream_finish(const NodePart *parts, bool may_begin, int lock_wait_ms,
										 bool *was_early);

#endif							/* PGQ_DDL_TRIAL_H */
