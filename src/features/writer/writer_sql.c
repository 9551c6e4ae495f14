/*-------------------------------------------------------------------------
 *
 * writer_sql.c
 *		The functions that show, choose and move the writer.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "fmgr.h"
#include "utils/guc.h"

#include "ddl/tables/schema_commands.h"
#include "features/sequence/sequence_blocks.h"
#include "features/writer/writer_internal.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "member/mode_choice.h"
#include "node/databases/databases.h"
#include "node/timeouts.h"
#include "node/version.h"
#include "rows/capture.h"
#include "rows/due_tables.h"
#include "rows/internal_entry.h"
#include "rows/own_relations.h"

#define POLL_MS		5

PG_FUNCTION_INFO_V1(quorum_appoint_writer);
PG_FUNCTION_INFO_V1(quorum_set_writers);
PG_FUNCTION_INFO_V1(quorum_move_writer);
PG_FUNCTION_INFO_V1(quorum_is_writer);
PG_FUNCTION_INFO_V1(quorum_require_writer);

/* The transaction in which this process has last founded a cluster. */
static FullTransactionId founding_xid;

/*
 * The log's command. We publish the row before our commit, so that a session
 * which finds this entry applied also finds that it has replaced the writer.
 */
Datum
quorum_appoint_writer(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_appoint_writer");

	/* A concurrent quorum.set_databases('all') has come first. */
	if (PG_GETARG_INT64(1) == 0 && databases_are_all())
		PG_RETURN_VOID();
	(void) internal_sql_value("SELECT quorum._store_writer($1, $2, $3, $4)", SQL_INT8(PG_GETARG_INT64(0)), SQL_INT8(PG_GETARG_INT64(1)),
							  SQL_INT8(PG_GETARG_INT64(2)), SQL_INT8(logentry_current_index()));
	sequence_blocks_drop(InvalidOid);
	appointment_load();
	if (writer_appointment().since == logentry_current_index())
		notify_follow_writer(true);
	writer_worker_ensure();
	PG_RETURN_VOID();
}

/* ---------- showing ---------- */

/* The member that is admitted as far as we have heard, or 0. */
static uint32
admitted_node(void)
{
	Appointment appointment = writer_appointment();
	WriterNews	news = writer_news();

	if (appointment.node == node_id())
		return writer_has_lease() ? appointment.node : 0;
	return news.admitted == appointment.since && news.retired != appointment.since && member_may(NEED_MAJORITY) ? appointment.node : 0;
}

Datum
quorum_is_writer(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(node_is_loaded() && member_may(NEED_MEMBERSHIP) && writer_serves_clients());
}

Datum
quorum_require_writer(PG_FUNCTION_ARGS)
{
	writer_require();
	known_state_check_call("its writer");
	PG_RETURN_VOID();
}

static const char *
show_mode(void)
{
	if (!node_is_loaded() || !member_may(NEED_MEMBERSHIP) || (member_is(MEMBER_SYNCING) && !writer_is_single()))
		return "";
	return writer_is_single() ? "one" : "all";
}

/*
 * A member that has stopped applying the log, because its disk is full for example, misses the
 * entry that appoints the next writer. That member finds the writer in the other members' reports.
 * Otherwise its status would say that the cluster has no writer.
 */
static const NodeMemberStatus *
known_writer(const NodeStatus *status)
{
	const WriterNews news = writer_news();

	if (news.admitted <= writer_appointment().since || news.admitted == news.retired)
		return status_find_member(status, admitted_node());
	foreach_member(member, status)
	{
		if (member->report.writer_since == news.admitted && member_is_responsive(member))
			return member;
	}
	return NULL;
}

static const char *
show_writer(void)
{
	const NodeMemberStatus *writer = writer_is_single() ? known_writer(node_status()) : NULL;

	return writer == NULL || writer->port_is_closed ? "" : writer->name;
}

static const char *
show_vacancy(void)
{
	const char *cause = writer_describe_vacancy();

	return cause != NULL ? cause : "";
}

static void
define_column(const char *name, char **unused, GucShowHook show)
{
	DefineCustomStringVariable(name, "Shows a column of quorum.status.", NULL, unused, "", PGC_INTERNAL,
							   GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, NULL, NULL, show);
}

/* Not functions, which an older library would lack. quorum.status has to work with one, to say that it is too old. */
void
writer_define_status(void)
{
	static char *unused[3];

	define_column("quorum._status_writers", &unused[0], show_mode);
	define_column("quorum._status_writer", &unused[1], show_writer);
	define_column("quorum._status_vacancy", &unused[2], show_vacancy);
}

/* ---------- changing ---------- */

static Appointment
current_appointment(void)
{
	node_require(NEED_TABLES);
	if (!session_in_home_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this database does not take part in the cluster"),
				 errhint("Connect to database \"%s\".", quorum_database)));
	node_require(NEED_PROGRESS);
	if (!appointment_catch_up(quorum_read_timeout_ms * INT64CONST(1000)))
		node_report_no_quorum("", "This member could not learn within quorum.read_timeout which one writes.");
	return writer_appointment();
}

/*
 * An entry has no effect if the appointment that it names has been replaced meanwhile. That is
 * common when the writer is lost, since the cluster then appoints a successor by itself. The
 * administrator's choice must prevail over that successor. But the choice yields to a member that
 * was chosen after our entry, at "index", and to a switch between one writer and all (node 0).
 *
 * "current" is the appointment that our entry has named, and is set to the present one.
 */
static bool
must_propose_again(Appointment *current, uint32 node, uint64 index)
{
	const Appointment named = *current;

	*current = writer_appointment();
	return named.node != 0 && current->node != 0 && current->node != node &&
		current->since != named.since && current->member_since < index;
}

/* Makes that member the writer, or all if it is 0, and waits until it takes writes. */
static void
change_writer(Appointment current, uint32 node, bool ids_may_go_back)
{
	int64		deadline_us = node_monotonic_us() + CLUSTER_REQUEST_TIMEOUT_MS * INT64CONST(1000);
	char		lagging[NODE_DETAIL_LEN];
	uint64		index = 0;

	WAIT_POINT("writer-is-changed");
	writer_spare_client(true);
	do
	{
		if (current.node != node || current.since == 0)
			index = appointment_propose(&current, node, 0);
		if (ids_may_go_back)
			xid_ceiling_forget(node);
		while (node_applied_index() < index || (writer_node() == node && admitted_node() != node))
		{
			if (node_monotonic_us() > deadline_us)
				ereport(ERROR,
						(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
						 errmsg("gave up waiting for the change of writer"),
						 errhint("It continues in the background; see quorum.status, "
								 "and the server log of that member.")));
			node_pause(POLL_MS);
		}
	} while (must_propose_again(&current, node, index));
	writer_spare_client(false);
	if (writer_node() != node)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("another change of writer has overtaken this one"),
				 errhint("See quorum.status and quorum.health, and try again.")));

	/*
	 * The caller may go to any member next. A former writer that is late can still commit nothing.
	 */
	(void) node_wait_applied_elsewhere(writer_appointment().since, NODE_VOTERS_CONNECTED, node_monotonic_us() + WORKER_PING_US, lagging);
}

/*
 * No appointment can be applied before this transaction commits if it has created the extension,
 * or has emptied the extension's tables by dissolving a cluster. If the transaction has also
 * founded the cluster, nothing has been copied from this member, so it can store the row itself.
 * The apply worker reads the row after the commit.
 */
static bool
stores_row_itself(void)
{
	return FullTransactionIdIsValid(founding_xid) &&
		FullTransactionIdEquals(founding_xid, GetTopFullTransactionIdIfAny()) &&
		(version_catalog_is_uncommitted() ||
		 TransactionIdIsCurrentTransactionId(member_dissolving_xid()));
}

static void
set_writers(bool is_single, bool is_founding)
{
	const uint32 node = is_single ? node_id() : 0;
	Appointment current;

	if (stores_row_itself())
	{
		(void) internal_sql_value("SELECT quorum._store_writer("
								  "coalesce((SELECT since FROM quorum._writer), 0), $1, 0, 1)",
								  SQL_INT8(node));
		return;
	}
	current = current_appointment();

	/* The choice of all writers needs a row only if quorum.add_database() could still follow. */
	if (is_single == (current.node != 0) && (current.since != 0 || schema_is_whole_database()))
		return;
	if (!is_single && databases_are_all())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("all members cannot write while all databases are replicated"),
				 errhint("Call quorum.set_databases('home') first.")));
	if (!is_single && current.node != 0 && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._require_ascending_ids(true)");
	if (is_single)
	{
		node_require(NEED_WRITE);
		if (!is_founding)		/* the set-up's workers have yet to free their slots */
			writer_worker_reserve();
	}
	change_writer(current, node, false);
}

void
writer_founded(void)
{
	founding_xid = GetTopFullTransactionIdIfAny();
	if (choice_gives_one_writer())
		set_writers(true, true);
}

/*
 * A transaction that has called quorum.add_database() appoints its member as the one writer.
 *
 * An appointment is an entry of its own, which a rollback does not undo. So it is made as late as
 * possible, when the other members have tried the transaction and only its proposal is left. It
 * precedes that proposal, so that no crash can leave a whole database that all members write. The
 * appointment refuses no transaction of the appointed member (put_fence()).
 */
void
writer_before_proposal(void)
{
	if (!schema_database_was_added() || quorum_writers == CHOICE_ALL || databases_are_all())
		return;

	/* Each choice of the writers has left an appointment, also that of all. */
	if (current_appointment().since != 0)
		return;
	set_writers(true, false);
	ereport(NOTICE,
			(errmsg("this member is now the cluster's only writer"),
			 errdetail("With one writer, a whole database behaves as on a single server. "
					   "The other members refuse writes."),
			 errhint("To let every member write, call quorum.set_writers('all').")));
}

Datum
quorum_set_writers(PG_FUNCTION_ARGS)
{
	char	   *mode = TextDatumGetCString(required_argument(fcinfo, 0, "writers"));

	if (pg_strcasecmp(mode, "one") != 0 && pg_strcasecmp(mode, "all") != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid value \"%s\" for the cluster's writers", mode),
				 errhint("Valid values are \"one\" and \"all\".")));
	set_writers(pg_strcasecmp(mode, "one") == 0, false);
	PG_RETURN_VOID();
}

static const NodeMemberStatus *
member_named(const NodeStatus *status, const char *name)
{
	for (int i = 0; i < status->nmembers; i++)
	{
		if (strcmp(status->members[i].name, name) == 0)
			return &status->members[i];
	}
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("the cluster has no member \"%s\"", name),
			 errhint("See quorum.members.")));
}

/* Would the cluster be left without a writer, or with a worse one than it could have? */
static bool
is_bad_choice(const NodeStatus *status, const WriterCandidate *chosen, bool force)
{
	/* A marked member would pass the appointment on to a sound one; see succession_declines(). */
	if (force)
		return chosen->fitness == WRITER_UNFIT ||
			(chosen->fitness == WRITER_DAMAGED && writer_best_candidate(status, 0).fitness > WRITER_DAMAGED);

	/* Only clients can show whether such errors are over, so the administrator's word counts. */
	if (chosen->fitness >= WRITER_SERVES || chosen->obstacle == OBSTACLE_SESSION_ERRORS)
		return false;
	return chosen->fitness <= WRITER_NOT_READY || chosen->fitness < writer_best_candidate(status, 0).fitness;
}

/*
 * A member that has just started, or learned of the mode, reports its fitness with one of its
 * next pings. One with a backlog gets that time as well, since writes would wait for it.
 */
static WriterCandidate
await_fit_member(const char *name, bool force)
{
	int64		deadline_us = node_monotonic_us() + 2 * REPLACE_SILENCE_US;

	for (;;)
	{
		NodeStatus *status = node_status();
		const WriterCandidate chosen = writer_judge(member_named(status, name));
		const bool	is_refused = is_bad_choice(status, &chosen, force);
		const bool	is_overdue = node_monotonic_us() > deadline_us;

		if (!is_refused && (force || is_overdue || chosen.fitness != WRITER_LATE || chosen.member->id == writer_node()))
			return chosen;
		if (chosen.obstacle == OBSTACLE_KIND || is_overdue)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot become the writer", name),
					 chosen.obstacle == OBSTACLE_KIND ? errdetail("Its kind is %s.", member_kind_name(chosen.member->kind)) :
					 errdetail("The reason is that %s.", writer_obstacle_detail(&chosen)),
					 errhint("%s", writer_obstacle_hint(&chosen))));
		pfree(status);
		node_pause(10L * POLL_MS);
	}
}

/* quorum.move_writer(name [, force]) */
Datum
quorum_move_writer(PG_FUNCTION_ARGS)
{
	char	   *name = TextDatumGetCString(required_argument(fcinfo, 0, "name"));
	const bool	force = PG_NARGS() > 1 && !PG_ARGISNULL(1) && PG_GETARG_BOOL(1);
	Appointment current = current_appointment();
	WriterCandidate chosen;

	if (current.node == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("there is no writer to move, since all members write"),
				 errhint("Call quorum.set_writers('one') on the member that is to write.")));
	chosen = await_fit_member(name, force);
	if (chosen.obstacle == OBSTACLE_XIDS)
	{
		Assert(force);
		if (catalog_version_at_least(PGQ_V1_4))
			(void) internal_sql_value("SELECT quorum._require_ascending_ids(false)");
		ereport(WARNING,
				(errmsg("transaction ids go back when member \"%s\" becomes the writer", name),
				 errhint("Reset the position of clients that poll by transaction id, or they will miss rows.")));
	}
	change_writer(current, chosen.member->id, chosen.obstacle == OBSTACLE_XIDS);
	PG_RETURN_VOID();
}
