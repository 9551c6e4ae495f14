/*-------------------------------------------------------------------------
 *
 * lock_request.c
 *		The session's side of lock requests (see lock.h).
 *
 * A request is a proposal in the mailbox slot, whose entry the apply worker
 * applies. Unlike a commit, it can be abandoned at any time: the session adds
 * the request's counter to its list of abandoned ones and frees the slot, and
 * the Raft worker withdraws the request or releases its grant.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "node/mailbox.h"
#include "node/timeouts.h"
#include "storage/ipc.h"
#include "storage/proc.h"

#include "compat.h"
#include "features/lock/lock_internal.h"
#include "features/lock/sql/lock_sql.h"
#include "features/role_objects/role_objects.h"
#include "pg/client_socket.h"

/* How often a waiting request looks for a majority, and for its client. */
#define REVIEW_US	INT64CONST(100000)

/* Counter of the request to abandon at exit, or 0. */
static uint64 waiting_counter = 0;

/* The same for a lease's grant that the session has not returned to its client yet. */
static uint64 unreported_counter = 0;
static bool exit_registered = false;

/* ---------- the session ---------- */

static inline LockSession *
my_session(void)
{
	return &lock_shared->sessions[compat_my_procno()];
}

/* Returns false if the list is full. */
static bool
set_abandoned(uint64 counter)
{
	LockSession *session = my_session();

	for (int i = 0; i < LOCK_ABANDONED; i++)
	{
		uint64		zero = 0;

		if (pg_atomic_compare_exchange_u64(&session->abandoned[i], &zero, counter))
		{
			pg_atomic_fetch_add_u32(&lock_shared->abandoned, 1);
			return true;
		}
	}
	return false;
}

bool
lock_abandon(RaftXactId request)
{
	bool		set = set_abandoned(request.counter);

	lock_request_cleanup();
	return set;
}

void
lock_abandon_at_exit(const RaftXactId *request)
{
	unreported_counter = request != NULL ? request->counter : 0;
}

/* Abandon the request; the Raft worker withdraws it, or releases its grant. */
static void
lock_request_leave(void)
{
	const NodeAnswer *answer;
	bool		refused;

	if (waiting_counter == 0)
		return;

	/*
	 * A request that was never taken, or was refused, needs no cleanup. If
	 * the list is full, the worker still notices that we have left the slot.
	 */
	refused = node_post_withdraw();
	if (!refused && (answer = node_post_answer()) != NULL)
		refused = answer->verdict != NODE_COMMITTED && answer->verdict != NODE_UNKNOWN;
	if (!refused)
		(void) set_abandoned(waiting_counter);
	waiting_counter = 0;
	node_commit_order_abandon();
	if (!refused)
		lock_request_cleanup();
}

static void
at_exit(int code, Datum arg)
{
	lock_request_leave();
	if (unreported_counter != 0)
		(void) set_abandoned(unreported_counter);
	pg_atomic_write_u64(&my_session()->number, 0);
	lock_request_cleanup();
}

uint64
lock_session_register(void)
{
	LockSession *session;

	node_require(NEED_MEMBERSHIP);
	session = my_session();
	if (!exit_registered)
	{
		before_shmem_exit(at_exit, (Datum) 0);
		exit_registered = true;
		/* Clear any number left by this PGPROC's previous user. */
		pg_atomic_write_u64(&session->number, 0);
	}
	if (pg_atomic_read_u64(&session->number) == 0)
		pg_atomic_write_u64(&session->number,
							pg_atomic_fetch_add_u64(&lock_shared->session_counter, 1) + 1);
	return pg_atomic_read_u64(&session->number);
}

bool
lock_client_is_gone(void)
{
	bool		is_connected;

	if (MyProcPort == NULL || !WaitEventSetCanReportClosed())
		return false;
	is_connected = pq_check_connection();
	SetLatch(MyLatch);			/* the check may have reset it */
	if (!is_connected)
		ClientConnectionLost = InterruptPending = true;
	return !is_connected;
}

/*
 * The session's role or SET ROLE. A SECURITY DEFINER function thus locks and
 * unlocks on behalf of its caller.
 */
static uint64
lock_own_role(void)
{
	return role_tag_hash(role_committed_tag(GetUserNameFromId(GetOuterUserId(), false)));
}

void
lock_own_owner(LkOwner *owner)
{
	memset(owner, 0, sizeof(*owner));
	owner->kind = LK_OWNER_SESSION;
	owner->session = lock_session_register();
	owner->node = node_id();
	owner->incarnation = node_incarnation();
	owner->pid = (uint32) MyProcPid;
	owner->role = lock_own_role();
}

/* ---------- answers ---------- */

static LockResult
result_of_refusal(LkRefusal refusal)
{
	static const LockResult results[] = {
		[LK_REFUSED_TAKEN] = LOCK_TAKEN,
		[LK_REFUSED_NOT_HELD] = LOCK_NOT_HELD,
		[LK_REFUSED_NO_LEASE] = LOCK_NO_LEASE,
		[LK_REFUSED_LEASE_EXISTS] = LOCK_LEASE_EXISTS,
		[LK_REFUSED_DEADLOCK] = LOCK_DEADLOCK,
		[LK_REFUSED_TOO_MANY] = LOCK_TOO_MANY,
		[LK_REFUSED_TOO_MANY_OF_ROLE] = LOCK_TOO_MANY,
	};

	return refusal < lengthof(results) && results[refusal] != 0 ? results[refusal] : LOCK_REFUSED;
}

static LockResult
take_answer(const NodeAnswer *from, NodeVerdict verdict, LockAnswer *answer)
{
	strlcpy(answer->message, from->message, sizeof(answer->message));
	switch (verdict)
	{
		case NODE_COMMITTED:
			answer->index = from->index;
			answer->rows_index = from->rows_index;
			answer->token = from->conflict_index != 0 ? from->conflict_index : from->index;
			answer->timestamp_us = from->timestamp.physical_us;
			return answer->result = LOCK_GRANTED;
		case NODE_REFUSED:
			return answer->result = result_of_refusal((LkRefusal) from->conflict_key);
		case NODE_UNAVAILABLE:
		case NODE_NO_ROOM:
			return answer->result = LOCK_NO_QUORUM;
		case NODE_NOT_MEMBER:
			return answer->result = LOCK_NOT_MEMBER;
		case NODE_UNKNOWN:
			return answer->result = LOCK_UNKNOWN;
		case NODE_WITHDRAWN:
		case NODE_TOO_LARGE:
		case NODE_APPLY_CONFLICT:
			break;
	}
	return answer->result = LOCK_REFUSED;
}

static char *
lock_request_build(const LkRecord *rec, const LkItem *items, Size *len)
{
	Size		bound = lk_write_bound(rec, items);
	char	   *payload = palloc(bound);

	*len = lk_write(payload, bound, rec, items);
	if (*len == 0)
		elog(ERROR, "lock entry with arguments out of bounds");
	return payload;
}

/* ---------- a grant ---------- */

typedef struct Wait
{
	int64		begun_us;
	int64		wait_us;		/* as in lock_request() */
	int64		patience_us;	/* time for a leader to see it; 0 for no limit */
	int64		alone_us;		/* the same while no majority is known */
	int64		client_us;		/* when to look for the client */
	int64		check_us;		/* when to look for a deadlock, and how long
								 * after the last time */
	int64		check_after_us;
} Wait;

static void
begin_wait(Wait *wait, int64 wait_us, bool is_for_lease)
{
	int64		election_us = election_timeout_us();

	wait->begun_us = node_monotonic_us();
	wait->wait_us = wait_us;
	wait->patience_us = (int64) quorum_commit_timeout_ms * 1000;
	wait->check_after_us = (int64) DeadlockTimeout * 1000;
	wait->check_us = wait->begun_us + wait->check_after_us;
	if (wait_us >= 0 && wait->patience_us == 0)
		/* a leader that is lost is replaced within that time, if it can be */
		wait->patience_us = Max(wait_us, 4 * election_us);

	/* A caller that has named a time gets its answer then. A plain try outlasts an election. */
	if (wait_us < 0)
		wait->alone_us = PG_INT64_MAX;
	else
		wait->alone_us = wait_us == 0 ? 4 * election_us : Max(wait_us, election_us);

	/* A session's lock ends with the session, but a lease would keep a hold that no client knows. */
	wait->client_us = is_for_lease ? wait->begun_us + REVIEW_US : PG_INT64_MAX;
}

/*
 * The result if the wait ends now; else 0, with the time remaining in
 * *left_us.
 */
static LockResult
check_wait_timeout(const Wait *wait, int64 *left_us)
{
	int64		waited_us = node_monotonic_us() - wait->begun_us;

	*left_us = PG_INT64_MAX;
	if (node_post_is_parked())
	{
		if (wait->wait_us < 0)
			return 0;
		*left_us = wait->wait_us - waited_us;
		return *left_us <= 0 ? LOCK_TIMED_OUT : 0;
	}
	if (wait->patience_us == 0)
		return 0;
	*left_us = wait->patience_us - waited_us;
	if (*left_us <= 0 || (waited_us >= wait->alone_us && !member_may(NEED_MAJORITY)))
		return LOCK_NO_QUORUM;
	if (wait->wait_us >= 0)
		*left_us = Min(*left_us, REVIEW_US);
	/* a leader may be about to say that it is parked: then the wait counts */
	if (wait->wait_us > 0)
		*left_us = Min(*left_us, Max(wait->wait_us - waited_us, 50 * 1000));
	return 0;
}

static LockResult
wait_for_grant(Wait *wait, bool is_optional)
{
	while (node_post_answer() == NULL)
	{
		int64		left_us;
		LockResult	result = check_wait_timeout(wait, &left_us);

		if (result != 0 && node_post_answer() == NULL)
			return result;
		if (node_monotonic_us() >= wait->check_us)
		{
			if (lock_check_deadlock(is_optional, node_monotonic_us() - wait->begun_us))
				return LOCK_TIMED_OUT;
			wait->check_after_us *= 2;
			wait->check_us = node_monotonic_us() + wait->check_after_us;
		}
		if (node_monotonic_us() >= wait->client_us && !lock_client_is_gone())
			wait->client_us = node_monotonic_us() + REVIEW_US;
		left_us = Min(left_us, Min(wait->check_us, wait->client_us) - node_monotonic_us());
		(void) node_sleep_until(node_monotonic_us() + left_us, QUORUM_WAIT_LOCK);
		CHECK_FOR_INTERRUPTS();
	}
	/* If the Raft worker has lost track of the request, the caller abandons any grant. */
	return node_post_answer()->verdict == NODE_UNKNOWN ? LOCK_NO_QUORUM : 0;
}

LockResult
lock_request(LkRecord *rec, const LkItem *items, int64 wait_us, LockAnswer *answer)
{
	NodePart	part;
	RaftXactId	xact_id;
	Wait		wait;
	volatile LockResult result = 0;
	NodeAnswer	verdict;

	memset(answer, 0, sizeof(*answer));
	if (!member_may(NEED_MEMBERSHIP))
		return answer->result = LOCK_NOT_MEMBER;
	node_require(NEED_TABLES);
	Assert(rec->op == LK_OP_GRANT);
	rec->lease_ms = (uint32) quorum_lease_timeout_ms;
	rec->flags = wait_us != 0 ? 0 : rec->wanted != 0 ? LK_TRY | LK_FREE : LK_TRY;
	if (rec->value != NULL)
		rec->flags |= LK_VALUE;
	rec->deadlock_ms = (uint32) DeadlockTimeout;
	part.data = lock_request_build(rec, items, &part.len);
	xact_id = answer->request = node_next_xact_id();
	begin_wait(&wait, wait_us, rec->owner.kind == LK_OWNER_LEASE);

	node_post(NODE_REQ_PROPOSE, xact_id, &part, 1, part.len, true);
	waiting_counter = xact_id.counter;
	PG_TRY();
	{
		result = wait_for_grant(&wait, lock_rows_are_optional(items[0].key_type));
	}
	PG_CATCH();
	{
		lock_request_leave();
		PG_RE_THROW();
	}
	PG_END_TRY();

	if (result != 0)
	{
		if (node_post_answer() != NULL)
			strlcpy(answer->message, node_post_answer()->message, sizeof(answer->message));
		lock_request_leave();
		pfree((void *) part.data);
		return answer->result = result;
	}
	waiting_counter = 0;
	verdict = *node_post_answer();
	if ((rec->flags & LK_FREE) && verdict.verdict == NODE_COMMITTED)
	{
		answer->granted = verdict.conflict_index;
		verdict.conflict_index = 0;
	}
	node_commit_order_abandon();	/* frees the slot and the payload */
	pfree((void *) part.data);
	return take_answer(&verdict, verdict.verdict, answer);
}

/* ---------- everything else ---------- */

LockResult
lock_submit(const LkRecord *rec, const LkItem *items, LockAnswer *answer)
{
	NodePart	part;
	NodeAnswer	node_answer = {0};
	NodeVerdict verdict;

	memset(answer, 0, sizeof(*answer));
	if (!member_may(NEED_MEMBERSHIP))
		return answer->result = LOCK_NOT_MEMBER;
	part.data = lock_request_build(rec, items, &part.len);
	answer->request = node_next_xact_id();
	verdict = node_submit(answer->request, &part, 1, NULL, &node_answer);
	pfree((void *) part.data);
	if (verdict == NODE_WITHDRAWN)
	{
		CHECK_FOR_INTERRUPTS();
		/* the cancel was taken back meanwhile: as if it had been served */
		ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED),
						errmsg("canceling statement due to user request")));
	}
	return take_answer(&node_answer, verdict, answer);
}

LockResult
lock_renew_lease(const uint8 *id, int64 timeout_us, int64 *left_us)
{
	NodeAnswer	answer;
	int			sqlstate = 0;
	NodeVerdict verdict;

	*left_us = 0;
	if (!member_may(NEED_MEMBERSHIP))
		return LOCK_NOT_MEMBER;
	verdict = node_request(NODE_REQ_LEASE_RENEW, id, LK_UUID_LEN,
						   (int) Min(Max(timeout_us / 1000, 1), INT_MAX), &answer, &sqlstate);
	switch (verdict)
	{
		case NODE_COMMITTED:
			*left_us = (int64) answer.index;
			return LOCK_GRANTED;
		case NODE_REFUSED:
			return LOCK_NO_LEASE;
		default:
			return LOCK_NO_QUORUM;
	}
}
