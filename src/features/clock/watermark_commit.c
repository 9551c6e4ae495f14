/*-------------------------------------------------------------------------
 *
 * watermark_commit.c
 *		The commit of a transaction that has drawn timestamps.
 *
 * The watermark promises that no row with an earlier timestamp will appear. If a member is silent,
 * the leader appends an entry that "cuts it off", and lets the watermark go on without it
 * (node/clock/README.md). That member's open transactions may have earlier timestamps, and must not
 * commit then. For the entries that this member has applied, we check that here. For the later ones,
 * we add the member's key to the write set, so that certification checks it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/clock/clock_internal.h"
#include "node/apply_conflict.h"
#include "node/clock/watermark.h"
#include "rows/writeset_build.h"

[[noreturn]] static void
report_cut_off(void)
{
	ereport(ERROR,
			(conflict_errcode(),
			 errmsg("the watermark has passed a timestamp of this transaction"),
			 errdetail("This member was out of contact with the leader, and quorum.hlc_watermark() has gone on without it."),
			 errhint("The transaction might succeed if retried.")));
}

void
watermark_before_seal(void)
{
	HlcWord		floor = floor_of_transaction();
	uint64		applied;

	/* The transaction has drawn no timestamp. */
	if (floor == 0)
		return;

	/*
	 * The Raft worker notes a cut-off before its entry is applied. So by reading in this order we
	 * see each cut-off up to `applied`, and certification sees the others.
	 */
	applied = node_applied_index();
	pg_read_barrier();
	if (floor < floors_cut_off_at())
		report_cut_off();
	writeset_add_key(FLOOR_KEY(node_id()), false, applied, 0);
}

/*
 * Once the transaction has its entry, its floor is no longer needed. We release it now, since on a
 * member that lags the local commit may come much later, and would hold back the watermark of all
 * members.
 */
void
watermark_decided(const NodeAnswer *answer)
{
	if (answer->verdict == NODE_COMMITTED)
		floor_release();
	else if (answer->verdict == NODE_REFUSED && answer->conflict_key == FLOOR_KEY(node_id()))
		report_cut_off();
}

void
watermark_transaction_end(bool is_commit)
{
	floor_release();
}
