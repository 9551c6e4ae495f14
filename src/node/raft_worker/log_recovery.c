/*-------------------------------------------------------------------------
 *
 * log_recovery.c
 *		Recovering a log that has lost acknowledged entries.
 *
 * We keep everything before the first damaged record, truncate the rest and
 * fetch it from the leader again (rlog_salvage, RaftDisk.nonvoting_until).
 * Until then we neither vote nor campaign, because the other members may be
 * relying on entries that we no longer have. This state is kept in the log's
 * metadata, so it survives a restart.
 *
 * A log that was set back with its disk shows no damage. We learn of that loss
 * from the other members (receive.c), and recover in the same way.
 *
 * The tables may be ahead of such a log, since their changes are in local WAL.
 * The core hands out those entries again, but publish_commits() skips what was
 * already published or applied, so nothing is applied twice. We resume voting
 * only when the log has also caught up with the tables (log_recovery_check):
 * applied entries were committed with our acknowledgement, even if the log has
 * forgotten that.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

#define REOPEN_US	INT64CONST(500000)

/*
 * Salvage a log that rlog_open() found damaged. Returns RLOG_OK if it is now
 * open; otherwise w is halted.
 */
RlogStatus
log_recovery_open(Worker *w, const RlogOptions *options, const char *error)
{
	char		notice[RLOG_ERROR_LEN] = "";
	char		reason[RLOG_ERROR_LEN] = "";
	uint64_t	damaged = 0;
	RlogStatus	status;

	status = rlog_salvage(rlog_env_posix(), NODE_LOG_DIRECTORY, options, &w->log, &damaged,
						  notice, reason);
	if (status == RLOG_OK)
	{
		ereport(WARNING,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the log of this member is damaged at entry " UINT64_FORMAT,
						(uint64) (damaged != 0 ? damaged : rlog_last_index(w->log) + 1)),
				 errdetail("%s", notice[0] != '\0' ? notice : error),
				 errhint("Check the storage for hardware or file system errors.")));
		return RLOG_OK;
	}
	w->log = NULL;
	if (status == RLOG_DAMAGED)
		worker_halt(w, CAUSE_CONTRADICTION, 0,
					"the log's metadata is gone, and with it this member's votes (%.90s): join again with an empty data directory, by quorum.join_cluster(address, true)",
					reason);
	else
		worker_halt(w, worker_cause_of_log(status), 2 * INT64CONST(1000000),
					"the log cannot be opened: %s", reason);
	return status;
}

/* The member runs with the log it has: are there entries to recover? */
void
log_recovery_begin(Worker *w)
{
	uint64		until = rlog_nonvoting_until(w->log);

	w->recovering = until != 0;
	if (!w->recovering)
		return;
	snprintf(w->default_detail, sizeof(w->default_detail),
			 "this member has forgotten entries: its log was damaged or set back, and ends before entry " UINT64_FORMAT
			 "; it does not vote until it has everything up to entry " UINT64_FORMAT " again%s",
			 (uint64) rlog_last_index(w->log) + 1, until,
			 worker_has_other_voters(w) ? "" : ", and there is no other member to get it from");
	ereport(LOG, (errmsg("%s", w->default_detail)));
	worker_set_detail(w, "");
}

/* This peer knows that we once had the committed entries up to known_index. */
void
log_recovery_compare(Worker *w, const PeerInfo *peer, uint64 known_index)
{
	if (!raft_history_shows_loss(&peer->history, w->raft, known_index))
		return;
	raft_lost_entries(w->raft, known_index);
	(void) rlog_suspend_voting(w->log, known_index);	/* the next round of I/O reports a failure */
	w->batch.writes = true;
	w->ping_us = 0;
	if (!w->recovering)
		log_recovery_begin(w);
}

/*
 * An entry is unreadable: reopen the log, which verifies all of it. Another
 * member can lead meanwhile.
 */
void
log_recovery_reopen(Worker *w, uint64 index, const char *error)
{
	worker_halt(w, CAUSE_FAILURE, REOPEN_US,
				"entry " UINT64_FORMAT " of the log cannot be read, so the log is being checked: %.150s",
				index, error);
}

/*
 * Called in every loop iteration. Resume voting if recovery is complete; and
 * check the apply worker's reports of damaged entries, which are expected
 * while those are being fetched again.
 */
void
log_recovery_check(Worker *w)
{
	uint64		durable = rlog_durable_index(w->log);
	uint64		suspect = pg_atomic_read_u64(&node_shared->suspect_index);

	if (suspect != 0)
	{
		pg_atomic_write_u64(&node_shared->suspect_index, 0);
		if (!w->recovering && suspect <= durable)
		{
			log_recovery_reopen(w, suspect, "the apply worker found it damaged");
			return;
		}
	}
	if (!w->recovering || raft_is_recovering(w->raft) || !tables_are_known(w))
		return;
	if (durable < pg_atomic_read_u64(&node_shared->applied_index))
		return;
	if (rlog_resume_voting(w->log) != RLOG_OK)
		return;					/* the next round of I/O says why */
	w->batch.writes = true;
	w->recovering = false;
	w->default_detail[0] = '\0';
	ereport(LOG,
			(errmsg("this member has recovered the entries that its damaged log had lost, and votes again"),
			 errdetail("Its log reaches to entry " UINT64_FORMAT ".", durable)));
	worker_set_detail(w, "");
}
