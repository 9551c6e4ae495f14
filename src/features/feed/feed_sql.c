/*-------------------------------------------------------------------------
 *
 * feed_sql.c
 *		The functions of feeds. They check rights; most of the rest is 82_feed.sql.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_publication.h"
#include "funcapi.h"
#include "replication/slot.h"
#include "utils/builtins.h"
#include "utils/pg_lsn.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "features/feed/feed.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "lib/result_row.h"
#include "node/node.h"
#include "node/remote/member_conn.h"
#include "node/snapshot_index.h"

#define CATCH_UP_US		(10 * USECS_PER_SEC)

PG_FUNCTION_INFO_V1(quorum_create_feed);
PG_FUNCTION_INFO_V1(quorum_drop_feed);
PG_FUNCTION_INFO_V1(quorum_confirm_feed);
PG_FUNCTION_INFO_V1(quorum_feed_changes);
PG_FUNCTION_INFO_V1(quorum_feed_quiet_until);
PG_FUNCTION_INFO_V1(quorum_feed_catch_up);
PG_FUNCTION_INFO_V1(quorum_committing_index);
PG_FUNCTION_INFO_V1(quorum_feed_ask);

/* ---------- checks ---------- */

/* A feed shows what a replication slot does, and so takes the same right. */
static void
check_caller(void)
{
	if (!superuser() && !has_rolreplication(GetUserId()))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to use feeds"),
				 errdetail("A feed shows all rows of its tables, whatever their privileges and policies."),
				 errhint("Use a role with the REPLICATION attribute.")));
	node_require(NEED_TABLES);
	if (!session_in_home_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only database \"%s\" takes part in the cluster", quorum_database)));
}

/* As an SQL literal. */
static char *
feed_name(FunctionCallInfo fcinfo)
{
	return quote_literal_cstr(TextDatumGetCString(required_argument(fcinfo, 0, "name")));
}

static void
wait_until_applied(uint64 index, int64 deadline_us)
{
	if (!node_wait_applied(index, deadline_us))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this member has not applied entry " UINT64_FORMAT " yet", index),
				 errhint("Try again, or use another member.")));
}

/*
 * Wait for all that is committed: the consumer may come from a member that has applied more than
 * this one.
 */
static void
catch_up(void)
{
	int64		deadline_us = node_monotonic_us() + CATCH_UP_US;
	uint64		index;

	if (!node_read_index(deadline_us, &index))
		node_report_no_quorum("", "This member cannot tell how far the log goes.");
	wait_until_applied(index, deadline_us);
}

static uint64
checked_index(int64 index)
{
	if (index >= 0 && (uint64) index > node_applied_index())
		catch_up();
	if (index < 0 || (uint64) index > node_applied_index())
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the log has no entry " INT64_FORMAT, index),
				 errhint("Use a log index that quorum.feed_changes or quorum.snapshot_index has returned.")));
	return (uint64) index;
}

/* ---------- managing feeds ---------- */

Datum
quorum_create_feed(PG_FUNCTION_ARGS)
{
	char	   *name = feed_name(fcinfo);
	char	   *publication = NameStr(*DatumGetName(required_argument(fcinfo, 1, "publication")));
	Oid			oid;
	char	   *start;

	check_caller();
	PreventCommandIfReadOnly("create_feed()");
	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("cannot create a feed in a transaction that has performed writes"),
				 errdetail("Its replication slots would wait for this transaction."),
				 errhint("Commit first.")));
	catch_up();
	oid = get_publication_oid(publication, true);
	start = internal_sql_get_result(psprintf("SELECT quorum._create_feed(%s, %s)", name, quote_literal_cstr(publication)));

	/* Not earlier: the slots would wait for a transaction that waits for this lock. */
	ddlkeys_rely_on(PublicationRelationId, oid);
	if (get_publication_oid(publication, true) != oid)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("publication \"%s\" was concurrently renamed or dropped", publication)));
	PG_RETURN_INT64(strtoi64(start, NULL, 10));
}

Datum
quorum_drop_feed(PG_FUNCTION_ARGS)
{
	char	   *name = feed_name(fcinfo);

	check_caller();
	catch_up();
	(void) internal_sql_get_result(psprintf("SELECT quorum._drop_feed(%s)", name));
	PG_RETURN_VOID();
}

Datum
quorum_confirm_feed(PG_FUNCTION_ARGS)
{
	char	   *name = feed_name(fcinfo);
	int64		index = DatumGetInt64(required_argument(fcinfo, 1, "log_index"));

	check_caller();
	catch_up();					/* or it would conflict with the last one */
	(void) internal_sql_get_result(psprintf("SELECT quorum._confirm_feed(%s, " UINT64_FORMAT ")", name, checked_index(index)));
	PG_RETURN_VOID();
}

/* ---------- reading ---------- */

/* Returns the name of the slot, and fills in where to start. ERROR if this member cannot deliver that. */
static char *
find_start(const char *name, const char *after, FeedRead *read)
{
	const char *sql = psprintf("SELECT slot, publication, after, lsn - '0/0' "
							   "FROM quorum._feed_start(%s, %s, %s)",
							   name, after, MyReplicationSlot != NULL ? "true" : "false");
	char	  **row = linitial(internal_sql_rows(sql));

	read->publication = row[1];
	read->after = strtou64(row[2], NULL, 10);
	read->start = strtou64(row[3], NULL, 10);
	return row[0];
}

/*
 * The order matters. What is applied before the second check is known to have
 * come by entries, and while we hold the slot no other process advances it.
 */
static void
read_feed(const char *name, const char *after, FeedRead *read)
{
	compat_slot_acquire(find_start(name, after, read));
	PG_TRY();
	{
		read->upto = node_applied_index();
		(void) find_start(name, after, read);
		feed_decode(read);
	}
	PG_FINALLY();
	{
		ReplicationSlotRelease();
	}
	PG_END_TRY();
}

Datum
quorum_feed_changes(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	char	   *name = feed_name(fcinfo);
	FeedRead	read = {.max_changes = PG_ARGISNULL(2) ? PG_INT64_MAX : PG_GETARG_INT32(2)};

	check_caller();
	if (read.max_changes < 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("max_changes must be at least 1")));
	if (PG_ARGISNULL(1) || internal_sql_get_result(psprintf("SELECT name FROM quorum._feed WHERE name = %s", name)) == NULL)
		catch_up();

	/* A snapshot sees an entry before it counts as applied. If no rows come, the consumer skips to that snapshot's index. */
	wait_until_applied(replication_snapshot_index_or_zero(GetLatestSnapshot()), node_monotonic_us() + CATCH_UP_US);
	InitMaterializedSRF(fcinfo, 0);
	read.result = result->setResult;
	read.desc = result->setDesc;
	read_feed(name, PG_ARGISNULL(1) ? "NULL" : psprintf(UINT64_FORMAT, checked_index(PG_GETARG_INT64(1))), &read);
	return (Datum) 0;
}

/* _feed_quiet_until(name, after) - where the first change after that entry is, or the end of the WAL. */
Datum
quorum_feed_quiet_until(PG_FUNCTION_ARGS)
{
	FeedRead	read = {.max_changes = 1};

	check_caller();
	read_feed(feed_name(fcinfo), psprintf(INT64_FORMAT, PG_GETARG_INT64(1)), &read);
	return result_row(fcinfo,
					  SQL_ARG(LSNOID, LSNGetDatum(read.quiet_until)),
					  SQL_BOOL(read.changes > 0));
}

/* ---------- for 82_feed.sql ---------- */

Datum
quorum_feed_catch_up(PG_FUNCTION_ARGS)
{
	check_caller();
	(void) checked_index(PG_GETARG_INT64(0));
	PG_RETURN_VOID();
}

/* _committing_index() - no later entry has a commit record here. */
Datum
quorum_committing_index(PG_FUNCTION_ARGS)
{
	node_require(NEED_MEMBERSHIP);
	PG_RETURN_INT64((int64) node_committing_index());
}

/* _feed_ask(query, timeout_ms) - the first value, or the error, of each member. */
Datum
quorum_feed_ask(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	MemberAnswer *answers;
	int			nanswers;

	node_require(NEED_MEMBERSHIP);
	InitMaterializedSRF(fcinfo, 0);
	answers = member_query_cluster("pg_quorum query", NIL, text_to_cstring(PG_GETARG_TEXT_PP(0)), PG_GETARG_INT32(1), &nanswers);
	for (int i = 0; i < nanswers; i++)
	{
		const MemberRows *rows = answers[i].rows;
		const char *texts[] = {answers[i].node_name, rows != NULL && rows->n > 0 ? member_value(rows, 0, 0) : NULL,
		rows == NULL ? answers[i].message : NULL};
		AttInMetadata *columns = TupleDescGetAttInMetadata(result->setDesc);

		tuplestore_puttuple(result->setResult, BuildTupleFromCStrings(columns, (char **) texts));
	}
	return (Datum) 0;
}
