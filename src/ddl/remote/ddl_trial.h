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

/* The oldest major version among this member and those that have confirmed. */
extern int	ddltrial_oldest_major(const MemberAnswer *answers, int nanswers);

/* ERROR if a member of an older one has not. */
extern void ddltrial_require_oldest_major(const MemberAnswer *answers, int nanswers);

/* Before CREATE INDEX CONCURRENTLY: ERROR if a member could not define the index. */
extern void ddltrial_before_job(const char *statement);

/* ---------- the member that tries ---------- */

/* Its side of ddltrial_before_job(), in a transaction that the caller rolls back. */
extern void ddltrial_check_job(const NodePart *records);

/* For a statement that is being applied. True: it is such a check, and is done. */
extern bool ddltrial_define_only(Node *stmt, const char *query);

/*
 * Bracket a trial, whose error the second function gets, or NULL. That one raises an objection if
 * the trial has waited in vain for a lock that the apply worker could not get either. Unless it
 * is 0, total_ms limits the sum of all waits for locks.
 */
extern void ddltrial_watch_locks(int total_ms);
extern void ddltrial_judge_locks(ErrorData *failure, bool is_at_statement);

/* ---------- trial_request.c ---------- */

typedef struct TrialRequest
{
	uint64		applied_index;	/* at the origin */
	RaftXactId	xact_id;
	int			lock_wait_ms;	/* 0: the usual time */
	NodePart	data;			/* the write set; without an id, only records */
} TrialRequest;

/* Returns the answers of those members whose trial worker gave one, and the names of the others. */
extern int	trial_workers_ask(RaftXactId xact_id, int lock_wait_ms, const NodePart *parts, int nparts,
							  MemberAnswer *answers, List **others);

extern TrialRequest trial_request_read(const char *data, Size len);

#endif							/* PGQ_DDL_TRIAL_H */
