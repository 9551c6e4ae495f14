/*-------------------------------------------------------------------------
 *
 * xact_status_sql.c
 *		quorum.xact_status(): the status of a transaction, by its id.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <limits.h>

#include "miscadmin.h"
#include "node/timeouts.h"
#include "node/status_log.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "features/reads/read.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_xact_status);

int			quorum_xact_status_retention_s = 7 * 24 * 3600;

void
xact_status_define_settings(void)
{
	DefineCustomIntVariable("quorum.xact_status_retention",
							"How long statuses of transactions and idempotency keys are kept.",
							NULL, &quorum_xact_status_retention_s,
							7 * 24 * 3600, 1, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
}

/*
 * The log of a server that has dissolved a cluster goes on from that cluster's
 * last index. The status log lacks the entries before, and beyond such a gap no
 * transaction can ever be called aborted. So we record that those entries hold
 * no transaction of the new cluster.
 *
 * That is safe only if the former cluster's key is gone: its ids are then known
 * as foreign (xact_id_may_be_foreign). pg_upgrade keeps the key, and the gap.
 */
void
xact_status_begin_cluster(void)
{
	const uint64 first = node_log_first_index();

	if (first <= 1)
		return;
	(void) internal_sql_value("INSERT INTO quorum.xact_status_log "
							  "SELECT multirange(int8range(1, $1)), "
							  "0, 0, '[0,0]', '{[0,0]}', now() "
							  "WHERE NOT EXISTS (SELECT FROM quorum.token_key)", SQL_INT8(first));
}

/* Only the role whose transaction it is, its members and quorum_admin may abort it. */
static void
check_may_decide(const char *id, const char *role)
{
	Oid			owner = get_role_oid(role, true);

	if ((OidIsValid(owner) && has_privs_of_role(GetUserId(), owner)) || is_quorum_admin())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to abort transaction %s", id),
			 errdetail("It is open in a session of another role."),
			 errhint("Without decide, quorum.xact_status() changes nothing.")));
}

/*
 * The final answer: an open transaction is aborted, one whose COMMIT is in progress is
 * waited for, as long as it takes a cluster in trouble to find a leader.
 */
static NodeXactStatus
decide_xact_status(const char *id, RaftXactId xact_id, bool may_abort)
{
	int64		deadline_us = node_monotonic_us() + XACT_STATUS_PATIENCE_US;
	char		role[NAMEDATALEN] = "";
	NodeXactStatus xact_status = status_log_find(xact_id, false, may_abort, role);

	while (xact_status == NODE_XACT_STATUS_IN_PROGRESS && node_monotonic_us() < deadline_us)
	{
		bool		open = role[0] != '\0';

		if (open)
			check_may_decide(id, role);
		else
			node_pause(10L);
		xact_status = status_log_find(xact_id, open, may_abort, role);
	}
	return xact_status;
}

/*
 * xact_status(id, decide) - committed, aborted, in progress or unknown
 */
Datum
quorum_xact_status(PG_FUNCTION_ARGS)
{
	char	   *id = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char		role[NAMEDATALEN];
	RaftXactId	xact_id;
	const char *code;
	bool		may_abort;
	NodeXactStatus xact_status;
	const char *name = "unknown";

	node_require(NEED_MEMBERSHIP);
	if (!node_xact_id_in(id, &xact_id, &code))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid transaction id \"%s\"", id),
				 errhint("A transaction id is what quorum.current_xact_id() or the HINT of an "
						 "error with SQLSTATE 08007 or 40003 gave.")));
	may_abort = xact_id_may_abort(xact_id, code);
	xact_status = PG_GETARG_BOOL(1) ? decide_xact_status(id, xact_id, may_abort) :
		status_log_find(xact_id, false, may_abort, role);
	if (xact_status == NODE_XACT_STATUS_COMMITTED)
		name = "committed";
	else if (xact_status == NODE_XACT_STATUS_IN_PROGRESS)
		name = "in progress";
	/* That our log lacks it says nothing about another cluster's. */
	else if (xact_status == NODE_XACT_STATUS_ABORTED && !xact_id_may_be_foreign(xact_id, code))
		name = "aborted";
	PG_RETURN_TEXT_P(cstring_to_text(name));
}
