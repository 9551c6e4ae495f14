/*-------------------------------------------------------------------------
 *
 * lock_statement.c
 *		SQL access to internal statements that run as log entries of their own.
 *
 * Every member's apply worker, including ours, runs the statement at the same
 * log position. The entries have no keys, so they never conflict. They are not
 * part of the caller's transaction, and survive its rollback.
 *
 * The statements call functions that run only in the apply worker
 * (quorum._in_log), and must not fail there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "utils/builtins.h"

#include "rows/store/apply.h"
#include "features/lock/sql/lock_sql.h"
#include "node/node.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_submit_statement);
PG_FUNCTION_INFO_V1(quorum_in_log);

/*
 * _submit_statement(sql) - returns when it was run here; the token of the entry.
 */
Datum
quorum_submit_statement(PG_FUNCTION_ARGS)
{
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(0));
	RaftXactId	xact_id;
	NodeAnswer	answer;

	lock_require_cluster();
	node_require(NEED_LOCK);
	xact_id = node_next_xact_id();
	(void) logentry_propose(xact_id, sql, 0, &answer);
	lock_wait_effect(answer.index);
	PG_RETURN_TEXT_P(cstring_to_text(node_xact_id_out(xact_id)));
}

/* _in_log() - is this the apply worker, running a log entry? */
Datum
quorum_in_log(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(replication_is_applying());
}
