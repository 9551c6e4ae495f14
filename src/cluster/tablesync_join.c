/*-------------------------------------------------------------------------
 *
 * tablesync_join.c
 *		quorum.join_cluster().
 *
 * The calling session first checks over an SQL connection that a table sync
 * can succeed; only then does the server become a learner. The apply worker
 * performs the sync, and the leader promotes the learner once it has caught
 * up. The session only reports progress; the join continues without it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "replication/origin.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "cluster/cluster.h"
#include "cluster/log_secrets.h"
#include "copy/tablesync_source.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "lib/subxact.h"
#include "rows/tables.h"
#include "lib/internal_sql.h"
#include "copy/tablesync.h"
#include "node/status.h"

#define POLL_MS			20
#define NOTICE_US		INT64CONST(2000000)
#define PATIENCE_US		INT64CONST(60000000)	/* without progress */
#define MAX_FAILURES	5

PG_FUNCTION_INFO_V1(quorum_join_cluster);

/* ---------- joining ---------- */

static pg_noinline void
tablesync_join_check(const NodeSqlAddress *sql, RaftMemberKind kind)
{
	TablesyncSource source;

	if (kind != RAFT_KIND_WITNESS)
		tablesync_check_programs();
	tablesync_source_open(&source, sql);
	tablesync_list_databases(&source);
	if (kind == RAFT_KIND_WITNESS)
	{
		/* Clients would take such a database for the cluster's, and their writes would stay here. */
		if (source.has_all)
			tablesync_require_empty_databases();
		return;
	}
	tablesync_source_relations(&source);
	tablesync_check(&source);

	/* What an interrupted attempt has left in further databases is removed by the next one. */
	if (source.has_all && !internal_sql_has_rows(relid_by_name("quorum", "_tablesync_table")))
		tablesync_check_databases(&source);
}

/*
 * Raise an error if the table sync cannot succeed. We use a subtransaction so
 * as to release the locks on inspected tables, which would block the sync that
 * we are about to wait for.
 */
static void
check_first(const NodeSqlAddress *sql, RaftMemberKind kind)
{
	Subxact		subxact;

	subxact_begin(&subxact);
	PG_TRY();
	{
		tablesync_join_check(sql, kind);
	}
	PG_FINALLY();
	{
		member_disconnect_all();
	}
	PG_END_TRY();
	subxact_end(&subxact, false);
}

static void
tablesync_join_report(const TablesyncProgress *p)
{
	switch (p->phase)
	{
		case TABLESYNC_DATA:
			ereport(NOTICE,
					(errmsg("copying rows from member \"%s\": %u of %u tables, " UINT64_FORMAT " rows, " UINT64_FORMAT " MB%s%s",
							p->source, p->tables_done, p->tables_total, p->rows, p->bytes / (1024 * 1024),
							p->table[0] ? ", now " : "", p->table)));
			break;
		case TABLESYNC_INDEXES:
			ereport(NOTICE, (errmsg("rows are copied, creating indexes and constraints")));
			break;
		case TABLESYNC_LOG:
			ereport(NOTICE,
					(errmsg("table sync is complete, applying the log from entry " UINT64_FORMAT ", now at " UINT64_FORMAT,
							p->entry, node_applied_index())));
			break;
		default:
			break;
	}
}

/*
 * Tell the caller that an attempt has failed. Causes differ with the source,
 * and a later one may follow from the first, so we count them all alike.
 */
static void
report_failure(int failures, const char *first, const char *latest)
{
	if (failures < MAX_FAILURES)
		ereport(WARNING,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the copy begins again: %s", latest)));
	else
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the copy keeps failing: %s", first),
				 strcmp(first, latest) != 0 ?
				 errdetail("The latest attempt failed with: %s", latest) : 0,
				 errhint("It continues in the background, unless it fails twice for one reason; "
						 "see quorum.status and quorum.join_progress.")));
}

static void
require_not_fenced(void)
{
	NodeStatus *status = node_status();

	if (strcmp(status->role, "fenced") == 0 && (node_own_causes() & CAUSE_HISTORY_SPLIT) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server cannot join with its tables"),
				 errdetail("%s", status->detail),
				 errhint("Dump what you need of them, and join with a new data directory and replace => true.")));
	pfree(status);
}

/* Wait until this server is a voter, as long as there is progress. */
static void
wait_until_voter(void)
{
	int64		last_moved_us = node_monotonic_us();
	int64		last_report_us = last_moved_us;
	uint64		last_sum = 0;
	char		detail[NODE_DETAIL_LEN];
	MemberCauses causes;
	char	   *first_cause = NULL;
	int			failures = 0;
	uint32		reported_attempts = 0;

	while (!node_joined(detail, &causes))
	{
		TablesyncProgress p;
		uint64		sum;
		int64		now_us = node_monotonic_us();

		require_not_fenced();
		tablesync_get_progress(&p);
		sum = p.bytes + p.rows + p.tables_done + p.phase + node_applied_index();
		if (p.phase == TABLESYNC_STOPPED && !node_joined(detail, &causes) &&
			(causes & CAUSE_SYNC_FAILED) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the copy keeps failing: %s", detail + strlen(TABLESYNC_FAILED)),
					 errdetail("Two attempts have failed for that reason. "
							   "The server log has more."),
					 errhint(TABLESYNC_GO_ON)));
		if ((causes & CAUSE_SYNC_FAILED) != 0 && p.attempts != reported_attempts)
		{
			const char *cause = detail + strlen(TABLESYNC_FAILED);

			reported_attempts = p.attempts;
			if (first_cause == NULL)
				first_cause = pstrdup(cause);
			report_failure(++failures, first_cause, cause);
		}

		/* Some phases can take long without anything to count. */
		if (sum != last_sum ||
			((p.phase == TABLESYNC_CONNECT || p.phase == TABLESYNC_SCHEMA || p.phase == TABLESYNC_INDEXES) &&
			 (causes & CAUSE_NO_SYNC_SOURCE) == 0))
			last_moved_us = now_us;
		last_sum = sum;
		if (now_us - last_report_us >= NOTICE_US)
		{
			tablesync_join_report(&p);
			last_report_us = now_us;
		}
		if (now_us - last_moved_us > PATIENCE_US)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("gave up waiting until this member has caught up and votes"),
					 detail[0] ? errdetail("%s", detail) : 0,
					 errhint("It continues in the background; see quorum.status and quorum.join_progress.")));
		node_pause(POLL_MS);
	}
}

/*
 * Keep this statement out of the server log on error; it contains the secret.
 */
static void
hide_statement(void *arg)
{
	errhidestmt(true);
}

static bool
has_replicated_data(void)
{
	return internal_sql_has_rows(tables_catalog_oid()) ||
		internal_sql_value("SELECT 1 FROM quorum.replicated_database, quorum._version, "
						   "quorum._large_object LIMIT 1") != NULL;
}

/* quorum.join_cluster(address, token, replace, kind): returns once we have caught up. */
Datum
quorum_join_cluster(PG_FUNCTION_ARGS)
{
	char	   *address = PG_ARGISNULL(0) ? pstrdup("") : text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *token = PG_ARGISNULL(1) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(1));
	bool		replace = !PG_ARGISNULL(2) && PG_GETARG_BOOL(2);
	int			kind = quorum_member_kind;
	NodeSqlAddress sql;
	ErrorContextCallback hider = {.previous = error_context_stack,.callback = hide_statement};

	/* In the old form join_cluster(address, 'true'), an untyped value resolves to text. */
	if (token != NULL && !replace && parse_bool(token, &replace))
		token = NULL;
	if (token != NULL)
		error_context_stack = &hider;
	log_secrets_hide_activity();
	if (!PG_ARGISNULL(3))
		kind = member_kind_parse(text_to_cstring(PG_GETARG_TEXT_PP(3)));

	/* As in pg_restore: the copy takes as long as it takes, and this limit would end the session. */
	if (GetConfigOption("transaction_timeout", true, false) != NULL)
		(void) set_config_option("transaction_timeout", "0", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
	if (TransactionIdIsCurrentTransactionId(member_dissolving_xid()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("cannot join a cluster in the transaction that has left one"),
				 errdetail("The copy of the tables would wait for the end of this transaction."),
				 errhint("Leave again, commit, and then call quorum.join_cluster.")));
	if (node_may(NEED_JOIN))
		node_await_apply_worker();
	if (node_has_no_cluster() && node_applied_index() != 0 && !has_replicated_data())
	{
		replorigin_advance(replorigin_by_name(REPLICATION_ORIGIN_NAME, false), 0, InvalidXLogRecPtr, true, true);
		node_forget_progress();
	}
	kind = node_join_probe(address, token, replace, kind, &sql);
	if (!member_may(NEED_REJOIN))
		check_first(&sql, kind);
	node_join(address, token, replace, kind);
	wait_until_voter();
	FEATURES_CALL(follow_voters, NULL);
	error_context_stack = hider.previous;
	PG_RETURN_VOID();
}
