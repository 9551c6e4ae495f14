/*-------------------------------------------------------------------------
 *
 * timeouts.h
 *		Time-outs that depend on one another.
 *
 * One that matters to a single file stays there.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TIMEOUTS_H
#define PGQ_TIMEOUTS_H

#include "postgres.h"

#include "settings.h"

/* ---------- elections ---------- */

/* quorum.election_timeout as Raft uses it: at least three heartbeats. */
static inline int64
election_timeout_us(void)
{
	return (int64) Max(quorum_election_timeout_ms, 3 * quorum_heartbeat_interval_ms) * 1000;
}

/* After this many election timeouts, loss of quorum is not just an election. */
#define NO_QUORUM_TIMEOUTS		4

/* quorum.force_new_cluster() watches that long, and at least this. */
#define FORCE_PATIENCE_US		INT64CONST(2000000)

/* How many election timeouts reads wait for a leader to commit the end of the log. */
#define DOUBT_TIMEOUTS			4

/* By how many a stopped member defers its campaign, and one that is behind. */
#define STOPPED_YIELDS			5
#define BEHIND_YIELDS			1

/* ---------- what members learn from pings ---------- */

#define WORKER_PING_US			INT64CONST(1000000)

/* A member that has been silent for this long may be replaced. */
#define REPLACE_SILENCE_US		(3 * WORKER_PING_US)

/* The cluster's version rises when the members have agreed on it for AGREEMENT_US. */
#define CATALOG_POLL_MS			200
#define AGREEMENT_US			INT64CONST(2000000)

StaticAssertDecl(AGREEMENT_US > CATALOG_POLL_MS * INT64CONST(1000) + WORKER_PING_US,
				 "a member must have time to notice a change of its catalog, and to report it");

/* ---------- joins and other changes of membership ---------- */

/* One message of a join; the Raft worker's attempts in all; the session's wait for its answer. */
#define JOIN_REQUEST_TIMEOUT_MS 15000
#define ADMIN_PATIENCE_US		INT64CONST(50000000)
#define CLUSTER_REQUEST_TIMEOUT_MS 60000

StaticAssertDecl(ADMIN_PATIENCE_US > JOIN_REQUEST_TIMEOUT_MS * INT64CONST(2000), "a lost message must be repeated");
StaticAssertDecl(CLUSTER_REQUEST_TIMEOUT_MS * INT64CONST(1000) > ADMIN_PATIENCE_US,
				 "the session must learn why the Raft worker gave up");

/* ---------- proposals that the leader has parked ---------- */

/* The origin repeats them; the leader drops those that are not repeated. */
#define PARKED_REFRESH_US		INT64CONST(3000000)
#define PARKED_STALE_US			INT64CONST(10000000)

StaticAssertDecl(PARKED_STALE_US > 3 * PARKED_REFRESH_US, "a parked proposal must survive two lost repetitions");

/* ---------- quorum.xact_status() ---------- */

/* The wait for the transaction's origin; and for an answer, in the session and in the Raft worker. */
#define ORIGIN_WAIT_US			INT64CONST(2000000)
#define XACT_STATUS_PATIENCE_US INT64CONST(30000000)

StaticAssertDecl(XACT_STATUS_PATIENCE_US > ORIGIN_WAIT_US, "a question must outlast a silent origin");

#endif							/* PGQ_TIMEOUTS_H */
