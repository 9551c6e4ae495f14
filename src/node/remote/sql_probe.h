/*-------------------------------------------------------------------------
 *
 * sql_probe.h
 *		Reporting that this member cannot connect to another one's SQL port.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SQL_PROBE_H
#define PGQ_SQL_PROBE_H

#include "postgres.h"

#include "node/chore.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "node/report.h"

/* For callers that go on without a member's answer: have failed connections looked into. */
extern void sql_probe_note(const MemberAnswer *answers, int nanswers);

/* When the chore that calls quorum._probe_sql_ports() is due. */
extern bool sql_probe_plan(ChoreRun *run);

/* In the Raft worker. */
extern void sql_probe_fill_report(NodeReport *report);

/* Does the Raft worker reach that member, and hear from it? */
extern bool member_is_reachable(uint32 id);

#endif							/* PGQ_SQL_PROBE_H */
