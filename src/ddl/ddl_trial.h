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

/*
 * In PRE_COMMIT, with the sealed write set: ERROR with the first objection of a
 * member. Nothing to do where the transaction has no statements.
 */
extern void ddltrial_before_proposal(const NodePart *parts);

/*
 * Is this error caused by the statement, rather than by a transient local
 * condition?
 */
extern bool ddltrial_is_objection(int sqlstate, const char *message);
extern void ddltrial_report_objection(const MemberAnswer *answer);

/* Before a statement that each member runs by itself later: ERROR as above. */
extern void ddltrial_before_job(const char *statement);

/* ---------- the member that tries ---------- */

/* Before the transaction of a process's first trial, in one of its own. */
extern void ddltrial_prepare_process(void);

/* ERROR unless this member could apply these records, once it has applied that entry. */
extern void ddltrial_run(uint64 index, const void *records, Size len);

/* trial_worker.c. The first returns the answers of those members whose trial worker gave one. */
extern int	trial_workers_ask(const StringInfoData *records, MemberAnswer *answers, List **others);
extern PGDLLEXPORT void trial_worker_main(Datum arg);

#endif							/* PGQ_DDL_TRIAL_H */
