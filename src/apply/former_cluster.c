/*-------------------------------------------------------------------------
 *
 * former_cluster.c
 *		Noting in the tables which cluster they were forced out of.
 *
 * A backup or standby gets the tables by WAL, but not the Raft worker's files,
 * so only this note keeps it from joining that cluster again (tablesync_join.c).
 * The session that forces cannot write it: the new log stays even if its
 * transaction does not commit. The first entry of a term is the apply worker's,
 * so the note precedes all commits of the new cluster.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "apply/apply_worker.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/raft_worker/former_member.h"
#include "node/starting.h"

#define NOTE_QUERY	"INSERT INTO quorum._former_cluster SELECT substring($1 FROM 'of cluster (\\S+)')::uuid EXCEPT TABLE quorum._former_cluster"

void
former_cluster_note(void)
{
	static int64 seen_us = 0;
	int64		opened_us = node_log_opened_us();
	char		detail[NODE_DETAIL_LEN];

	if (opened_us == seen_us)
		return;
	seen_us = opened_us;
	if (!former_member_was_forced(detail))
		return;
	jobworker_start_xact();
	if (catalog_version_at_least(PGQ_V1_2))
		(void) internal_sql_value(NOTE_QUERY, SQL_TEXT(detail));
	jobworker_commit_xact();
}
