/*-------------------------------------------------------------------------
 *
 * hot_session.c
 *		The session's side of adaptive row locks (hot_rows.h).
 *
 * The session remembers the first rows that its transaction locks. A conflict
 * names only a table, so after a loss (xact/lost.c) all those of that table become hot.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/proc.h"

#include "compat.h"
#include "features/lock/hot/hot_rows.h"
#include "features/lock/lock_local.h"
#include "node/apply_conflict.h"
#include "node/mailbox.h"
#include "rows/session.h"
#include "xact_state/state.h"

/* Ends a deadlock that passes through something that neither we nor the leader see. */
#define LONGEST_WAIT_US		INT64CONST(60000000)

/* The previous holder's entry may be lost with its leader. */
#define LONGEST_APPLY_US	INT64CONST(10000000)

/* of the current transaction */
static HotRow used[HOT_MAX_ROWS];
static int	nused = 0;
static HotRequest request;
static int	levels[HOT_MAX_ROWS];	/* of the subtransactions that hold request.rows */

/* False for a table whose rows all have one name. */
static bool
row_of(const char *name, HotRow *row)
{
	char	   *end;

	row->table_id = (uint32) strtoul(name, &end, 10);
	row->key = hash_bytes_extended((const unsigned char *) name, (int) strlen(name), 0);
	return *end == '/';
}

static void
note_used(const HotRow *row)
{
	if (nused < HOT_MAX_ROWS)
		used[nused++] = *row;
}

/* ---------- requests ---------- */

static HotSlot *
my_slot(void)
{
	return hot_slot(compat_my_procno());
}

static void
post_request(bool wake)
{
	HotSlot    *slot = my_slot();

	request.number = slot->request.number + 1;
	request.procno = compat_my_procno();
	request.applied = node_applied_index();
	hot_slot_begin_change(slot);
	memcpy(&slot->request, &request, offsetof(HotRequest, rows) + request.nrows * sizeof(HotRow));
	hot_slot_end_change(slot, compat_my_procno());
	if (wake)
		node_wake_raft();
}

/* False: the row needs no lock, or cannot have one. */
static bool
want(const HotRow *row, int64 now_us)
{
	if (request.nrows == HOT_MAX_ROWS || !hot_is_hot(row, now_us))
		return false;
	for (int i = 0; i < request.nrows; i++)
		if (request.rows[i].key == row->key)
			return false;
	levels[request.nrows] = GetCurrentTransactionNestLevel();
	request.rows[request.nrows++] = *row;
	return true;
}

/*
 * Others may be waiting for us in a way that the leader does not know. If they are
 * on this member, PostgreSQL's own row lock will show whether that is a deadlock.
 */
static bool
may_be_in_deadlock(void)
{
	return lock_local_count() > 0 || conflict_blocks_anyone();
}

static bool
wait_for_grant(HotGrant *grant)
{
	HotSlot    *slot = my_slot();
	int64		begun_us = node_monotonic_us();

	while (pg_atomic_read_u64(&slot->answered) != request.number)
	{
		int64		check_us = node_monotonic_us() + DeadlockTimeout * INT64CONST(1000);

		while (pg_atomic_read_u64(&slot->answered) != request.number && member_may(NEED_MAJORITY) &&
			   node_sleep_until(check_us, QUORUM_WAIT_LOCK))
			CHECK_FOR_INTERRUPTS();
		if (pg_atomic_read_u64(&slot->answered) != request.number &&
			(!member_may(NEED_MAJORITY) || node_monotonic_us() - begun_us > LONGEST_WAIT_US || may_be_in_deadlock()))
			return false;
	}
	pg_read_barrier();
	*grant = slot->grant;
	return true;
}

/* Ask for the rows from request.nheld on. Returns which of those the session may go on with, the first one lowest. */
static uint64
acquire(int at_most)
{
	int64		begun_us = node_monotonic_us();
	int			first = (int) request.nheld;
	int			end = (int) request.nrows;
	HotGrant	grant;
	volatile bool answered;

	request.xact_id = commit_xact_id();
	request.at_most = at_most;
	post_request(true);
	hot_count(HOT_REQUESTS, 1);

	/* After an error, the end of the (sub)transaction withdraws the request. */
	lock_arm_timeout(at_most == 0);
	PG_TRY();
	{
		answered = wait_for_grant(&grant);
	}
	PG_FINALLY();
	{
		lock_arm_timeout(false);
	}
	PG_END_TRY();
	if (!answered)
	{
		hot_count(HOT_GIVEN_UP, 1);
		request.nheld = request.nrows;
		post_request(true);
		return PG_UINT64_MAX;
	}
	for (int i = first; i < end; i++)
		if (at_most == 0 || (grant.rows >> i & 1) != 0)
			request.rows[request.nheld++] = request.rows[i];
	request.nrows = request.nheld;
	(void) node_wait_applied(grant.index, node_monotonic_us() + LONGEST_APPLY_US);
	hot_count(HOT_WAIT_US, node_monotonic_us() - begun_us);
	return at_most == 0 ? PG_UINT64_MAX : grant.rows >> first;
}

/* As Feature.lock_rows. FOR SHARE is left to certification. */
bool
hot_rows_take_all(const char *const *names, int n, bool shared, bool nowait)
{
	int64		now_us = node_monotonic_us();
	int			wanted = 0;

	for (int i = 0; i < n && !shared; i++)
	{
		HotRow		row;

		if (!row_of(names[i], &row))
			continue;
		note_used(&row);
		wanted += want(&row, now_us);
	}
	return wanted == 0 || pg_popcount64(acquire(nowait ? wanted : 0)) >= wanted;
}

/* ---------- the end of a transaction ---------- */

/* The Raft worker reads this before it passes the proposal on. */
void
hot_rows_release_with_entry(uint64 session, uint64 last_token)
{
	request.xact_id = commit_xact_id();
	request.session = session;
	request.last_token = last_token;
	post_request(false);
}

static void
report_loss(uint32 table_id)
{
	HotSlot    *slot = my_slot();

	hot_slot_begin_change(slot);
	slot->losses++;
	slot->nlost = 0;
	for (int i = 0; i < nused; i++)
		if (used[i].table_id == table_id)
			slot->lost[slot->nlost++] = used[i];
	hot_slot_end_change(slot, compat_my_procno());
	node_wake_raft();
}

void
hot_rows_transaction_end(bool has_entry)
{
	if (nused > 0 && xact.loss.table_id != 0)
		report_loss(xact.loss.table_id);
	nused = 0;
	if (request.nrows == 0 && request.xact_id.counter == 0)
		return;
	if (has_entry)
		my_slot()->committed = request.xact_id.counter;
	request.nheld = request.nrows = 0;
	request.session = 0;
	post_request(!has_entry);
	request.xact_id.counter = 0;
}

void
hot_rows_subtransaction_end(int nest_level, bool is_commit)
{
	uint32		kept = request.nrows;

	for (; kept > 0 && levels[kept - 1] >= nest_level; kept--)
		levels[kept - 1] = nest_level - 1;
	if (is_commit || kept == request.nrows)
		return;
	request.nheld = request.nrows = kept;
	post_request(true);
}
