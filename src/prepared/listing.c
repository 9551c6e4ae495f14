/*-------------------------------------------------------------------------
 *
 * listing.c
 *		Reading pg_prepared_xacts.
 *
 * A transaction manager that does not find a gid there concludes that the
 * transaction is finished, and forgets its decision. So whatever the read level,
 * the view waits until it has all that was prepared anywhere.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "node/prepared_state.h"
#include "node/status.h"
#include "node/timeouts.h"
#include "prepared/listing.h"
#include "prepared/prepared.h"
#include "rows/own_relations.h"
#include "rows/tables.h"
#include "settings.h"

#define REVIEW_US	(USECS_PER_SEC / 10)
#define NOT_SERVED	"This member does not reach a majority, or does not apply the log."

bool
prepared_are_replicated(void)
{
	return node_in_cluster() && OidIsValid(tables_catalog_oid());
}

int64
prepared_deadline_us(void)
{
	return quorum_commit_timeout_ms == 0 ? 0 : node_monotonic_us() + quorum_commit_timeout_ms * INT64CONST(1000);
}

[[noreturn]] static void
report_not_current(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("could not determine which transactions are prepared in the cluster"),
			 errdetail("%s", detail),
			 errhint("Retry, or use another member. "
					 "quorum.local_prepared_xacts() does not wait.")));
}

/*
 * The end of the next wait. Between two waits we see whether there is still a
 * point in waiting, since the member may stop applying or be cut off meanwhile.
 */
static int64
next_review_us(int64 deadline_us, int64 interval_us, const char *late)
{
	int64		now_us = node_monotonic_us();

	if (!member_may(NEED_CURRENT))
		report_not_current(NOT_SERVED);
	if (deadline_us != 0 && now_us >= deadline_us)
		report_not_current(late);
	return deadline_us == 0 ? now_us + interval_us : Min(deadline_us, now_us + interval_us);
}

void
prepared_catch_up(void)
{
	int64		deadline_us = prepared_deadline_us();
	uint64		index;

	node_require(NEED_MEMBERSHIP);

	/* Asking again starts over, so each attempt must outlast a round trip between distant members. */
	while (!node_read_index(next_review_us(deadline_us, REVIEW_US + 2 * election_timeout_us(), NOT_SERVED), &index))
		continue;
	while (!node_wait_applied(index, next_review_us(deadline_us, REVIEW_US, "This member has not applied the log in time.")))
		continue;
}

static void
await_native_transactions(void)
{
	int64		deadline_us = prepared_deadline_us();
	uint64		ticket = pg_atomic_add_fetch_u64(&prepared_state->listings_wanted, 1);

	node_wake_apply();
	while (!prepared_sum_for(ticket).is_complete)
	{
		if (deadline_us != 0 && node_monotonic_us() > deadline_us)
			report_not_current("This member has not prepared them in time.");
		node_pause(1);
	}
}

/* The cluster prepares nothing while this member has no room, but may have done so before it came. */
static bool
may_have_prepared(void)
{
	const NodeStatus *status;
	Oid			table;

	if (max_prepared_xacts > 0)
		return true;
	status = node_status();
	for (int i = 0; i < status->nmembers; i++)
	{
		if (status->members[i].report.max_prepared > 0)
			return true;
	}
	table = relid_by_name("quorum", "_prepared");
	return OidIsValid(table) && !IsInParallelMode() && internal_sql_has_rows(table);
}

void
prepared_before_listing(void)
{
	bool		may_have_any = may_have_prepared();
	uint32		nfailed;

	known_state_check_listing(may_have_any);
	if (!may_have_any || !prepared_are_replicated() || member_may(NEED_JOIN))
		return;					/* a server outside the cluster has no log to wait for */
	if (member_is(MEMBER_WITNESS))
		return;					/* it prepares nothing */
	prepared_catch_up();
	if (!prepared_sum().is_complete)
		await_native_transactions();
	nfailed = prepared_sum().nfailed;
	if (nfailed > 0)
		report_not_current(psprintf("This member lacks %u of them, and its server log says why. It can finish them regardless.", nfailed));
}

/*
 * Returns the number of native transactions, and sets *owner if one has this gid. We call the
 * view's function directly. A query would cost each PREPARE a tenth of its time, and would wait
 * like a listing.
 */
static int
scan_natives(const char *gid, Oid *owner)
{
	ReturnSetInfo result = {.type = T_ReturnSetInfo,.econtext = CreateStandaloneExprContext(),.allowedModes = SFRM_ValuePerCall};
	FmgrInfo	function;
	bool		isnull;

	LOCAL_FCINFO(fcinfo, 0);
	fmgr_info(F_PG_PREPARED_XACT, &function);
	InitFunctionCallInfoData(*fcinfo, &function, 0, InvalidOid, NULL, (Node *) &result);
	*owner = InvalidOid;
	for (int count = 0;; count++)
	{
		Datum		row = FunctionCallInvoke(fcinfo);

		if (result.isDone == ExprEndResult)
		{
			FreeExprContext(result.econtext, true);
			return count;
		}
		if (strcmp(TextDatumGetCString(GetAttributeByName(DatumGetHeapTupleHeader(row), "gid", &isnull)), gid) == 0)
			*owner = DatumGetObjectId(GetAttributeByName(DatumGetHeapTupleHeader(row), "ownerid", &isnull));
	}
}

Oid
native_owner(const char *gid)
{
	Oid			owner;

	(void) scan_natives(gid, &owner);
	return owner;
}

bool
native_is_possible(const char *gid)
{
	Oid			owner;

	return scan_natives(gid, &owner) < max_prepared_xacts && !OidIsValid(owner);
}
