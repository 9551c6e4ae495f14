/*-------------------------------------------------------------------------
 *
 * heal.c
 *		A member that cannot apply the log, or that differs, repairs itself.
 *
 * Each member looks after itself, in its maintenance worker:
 *
 *	what is wrong							action
 *	a lock; a lack of resources or files	the apply worker retries; nothing is copied
 *	an error of corruption					REINDEX, and then further steps (27_repair_steps.sql)
 *	a missing or duplicate row; a mark		REINDEX, and quorum.resync_table() (repair.c)
 *	another error of data or schema			a rebuild (copy/tablesync_rebuild.c)
 *	a comment, privilege, plain index ...	local statements (27_repair_properties.sql)
 *	a schema that differs in more			a rebuild
 *	a split history; an unknown SQLSTATE	the apply worker retries; nothing is copied
 *
 * The worker looks for such "findings" in rounds, about once a second. A rebuild waits until its
 * cause has lasted for quorum.auto_repair_delay, since an administrator may be correcting the fault
 * by hand. This file keeps those times, and drives the functions of 27_repairs.sql, which have all
 * other rules. What holds a repair back is the "obstacle". It goes into the member's report, so that
 * quorum.health shows it on every member.
 *
 * All of this happens at home. The functions visit a further database to look at its tables, and
 * to have one of them repaired.
 *
 * Only one member of the cluster is repaired at a time: the one that has "the turn". A member notes
 * its repair in quorum._own_repair before it takes the turn, and the row stays unreported until the
 * log has the outcome. So after any crash the member finds that it has to finish the repair, or to
 * give the turn back. Without that row, the other members could wait for the turn forever.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "utils/rel.h"

#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/unreadable.h"
#include "lib/wait_point.h"
#include "ddl/ddl.h"
#include "node/apply_conflict.h"
#include "repair/heal.h"
#include "copy/tablesync.h"
#include "node/databases/database_news.h"
#include "node/remote/member_conn.h"
#include "node/status.h"
#include "node/version.h"
#include "node/writer/session_errors.h"
#include "repair/repair.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_ask_member);
PG_FUNCTION_INFO_V1(quorum_submit_repair);
PG_FUNCTION_INFO_V1(quorum_run_locally);
PG_FUNCTION_INFO_V1(quorum_clear_visibility_map);
PG_FUNCTION_INFO_V1(quorum_wake_rebuild);
PG_FUNCTION_INFO_V1(quorum_repair_obstacle);

#define ROUND_MS		1000
#define IDLE_ROUND_MS	5000	/* while no entry is applied, and nothing is wrong */
#define REST_FACTOR		10		/* times as long as a round that has not helped */
#define MAX_REST_MS		(10 * 60 * 1000)
#define APPLY_WAIT_US	(30 * USECS_PER_SEC)

/* An entry that clashes with a local session's row fails only until that session is canceled. */
#define ROW_DELAY_US	USECS_PER_SEC

/* A member of the last release shows this obstacle as "ok" only if it has these very words. */
#define TURNED_OFF		"quorum.auto_repair is off"

/* Why the apply worker has stopped applying. */
typedef struct Stop
{
	char		reason[NODE_DETAIL_LEN];	/* empty: it is applying */
	int64		since_us;		/* when the delay before a repair began */
	bool		copy_may_help;	/* false: only retrying is of use */
	DatabaseNumber database;	/* of the apply worker */
	NameData	schema;			/* these two name the table that a row does not fit into */
	NameData	table;
} Stop;

/*
 * The apply worker writes the stop, and the process in heal_run() the obstacle, both under the
 * mutex. A crash leaves nothing, so the delay begins again.
 */
typedef struct HealShared
{
	slock_t		mutex;
	Stop		stop;
	char		obstacle[REPORT_FAILURE_LEN];
	volatile bool has_damaged_files;	/* the scheduler writes these two, without the mutex */
	volatile bool deters_readers;
} HealShared;

/* The columns of a finding, which is a row of quorum._findings(). */
enum
{
	FINDING_KIND,				/* "stop", "files", "schema" or "mark" */
	FINDING_TABLE_ID,			/* 0: only a rebuild would do */
	FINDING_TABLE_NAME,
	FINDING_CAUSE,
	FINDING_IS_OF_ROWS,			/* rows differ, so a second member must confirm the source */
	FINDING_DATABASE
};

static HealShared *shared = NULL;

void
heal_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum heal", sizeof(HealShared)))
		SpinLockInit(&shared->mutex);
}

/* ---------- what the apply worker has met ---------- */

/*
 * Could a copy from another member cure this error of the apply worker? Only if the error can come
 * from rows or a schema that differ from the other members'. With a lock, a connection, resources,
 * files or a format that this version cannot read, the copy would meet the same trouble. And a copy
 * overwrites data, so a class that is not listed here gets none. That includes
 * ERRCODE_QUORUM_HISTORY_SPLIT.
 */
static bool
copy_may_help(const ErrorData *edata)
{
	switch (ERRCODE_TO_CATEGORY(edata->sqlerrcode))
	{
		case ERRCODE_FEATURE_NOT_SUPPORTED:
			return !error_is_of_newer_version(edata);
		case ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE:
			return edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
				edata->sqlerrcode != ERRCODE_OBJECT_IN_USE;
		case ERRCODE_INVALID_GRANTOR:
		case ERRCODE_INVALID_ROLE_SPECIFICATION:
		case ERRCODE_CASE_NOT_FOUND:
		case ERRCODE_CARDINALITY_VIOLATION:
		case ERRCODE_DATA_EXCEPTION:
		case ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION:
		case ERRCODE_TRIGGERED_DATA_CHANGE_VIOLATION:
		case ERRCODE_DEPENDENT_PRIVILEGE_DESCRIPTORS_STILL_EXIST:
		case ERRCODE_SQL_ROUTINE_EXCEPTION:
		case ERRCODE_EXTERNAL_ROUTINE_EXCEPTION:
		case ERRCODE_EXTERNAL_ROUTINE_INVOCATION_EXCEPTION:
		case ERRCODE_INVALID_CATALOG_NAME:
		case ERRCODE_INVALID_SCHEMA_NAME:
		case ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION:
		case ERRCODE_WITH_CHECK_OPTION_VIOLATION:
		case ERRCODE_PLPGSQL_ERROR:
		case ERRCODE_INTERNAL_ERROR:
			return true;
		default:
			return false;
	}
}

static Stop
current_stop(void)
{
	Stop		stop;

	SpinLockAcquire(&shared->mutex);
	stop = shared->stop;
	SpinLockRelease(&shared->mutex);
	return stop;
}

void
heal_note_stop(const char *reason, const ErrorData *edata, bool is_of_log)
{
	const Stop	last = current_stop();
	Stop		stop = {0};

	if (edata != NULL)
	{
		session_errors_note(edata);
		strlcpy(stop.reason, reason,
				pg_mbcliplen(reason, (int) strlen(reason), NODE_DETAIL_LEN - 1) + 1);
		stop.database = my_database_number();
		stop.copy_may_help = !is_of_log && copy_may_help(edata);

		/*
		 * The apply worker reports each failed attempt, and the text may change from one to the
		 * next. So another text does not restart the delay, or the delay might never end. But the
		 * time spent waiting for a lock, say, must not count toward a rebuild for the error that
		 * follows.
		 */
		stop.since_us = last.reason[0] != '\0' && last.copy_may_help == stop.copy_may_help ?
			last.since_us : node_monotonic_us();

		/* With the name of the table, a copy of that table is tried before a rebuild. */
		if (repair_is_row_clash(edata) && edata->schema_name != NULL)
		{
			namestrcpy(&stop.schema, edata->schema_name);
			namestrcpy(&stop.table, edata->table_name);
		}
	}
	SpinLockAcquire(&shared->mutex);
	shared->stop = stop;
	SpinLockRelease(&shared->mutex);
}

void
heal_note_failed_sync(const char *reason, const ErrorData *edata)
{
	ErrorData	without_table = *edata;

	/*
	 * Without the name of a table the error is no clash of rows (repair_is_row_clash()), so the
	 * only repair that is considered is a rebuild.
	 */
	without_table.table_name = NULL;
	heal_note_stop(reason, &without_table, false);
}

/* ---------- damaged files ---------- */

bool
heal_plan_damage(ChoreRun *run)
{
	run->idle_ms = shared->deters_readers || shared->has_damaged_files ? ROUND_MS : IDLE_ROUND_MS;
	run->is_idle &= !OidIsValid(session_errors_corruption(false).database);
	return catalog_version_at_least(PGQ_V1_4);
}

void
heal_note_damage(ChoreRun *run)
{
	const Corruption error = session_errors_corruption(true);
	const char *state;

	if (OidIsValid(error.database))
		(void) internal_sql_value("SELECT quorum._note_damage($1, $2, $3, $4, $5)",
								  SQL_OID(error.database), SQL_BOOL(error.names_relation),
								  SQL_ARG(TIMESTAMPTZOID, Int64GetDatum(error.raised)),
								  SQL_ARG(BYTEAOID, CStringGetTextDatum(error.message)),
								  SQL_ARG(BYTEAOID, CStringGetTextDatum(error.place)));
	state = internal_sql_kept_value("SELECT quorum._damage_state()");
	shared->has_damaged_files = state[0] == 't';
	shared->deters_readers = state[1] == 't';
	run->is_idle = true;
}

bool
heal_has_damaged_files(void)
{
	return shared->has_damaged_files;
}

bool
heal_deters_readers(void)
{
	return shared->deters_readers;
}

/* ---------- why it does not heal ---------- */

/*
 * Publishes why this member does not heal, or with "" that nothing holds it back. Logs each change
 * once.
 */
static void
set_obstacle(const char *obstacle)
{
	char		clipped[REPORT_FAILURE_LEN];
	bool		is_new;

	strlcpy(clipped, obstacle,
			pg_mbcliplen(obstacle, (int) strlen(obstacle), REPORT_FAILURE_LEN - 1) + 1);
	SpinLockAcquire(&shared->mutex);
	is_new = strcmp(shared->obstacle, clipped) != 0;
	strlcpy(shared->obstacle, clipped, sizeof(shared->obstacle));
	SpinLockRelease(&shared->mutex);
	if (is_new && obstacle[0] != '\0')
		ereport(LOG, (errmsg("pg_quorum: this member cannot heal: %s", obstacle)));
}

void
heal_fill_report(NodeReport *report)
{
	SpinLockAcquire(&shared->mutex);
	strlcpy(report->repair_obstacle, shared->obstacle, sizeof(report->repair_obstacle));
	SpinLockRelease(&shared->mutex);
	if (report->repair_obstacle[0] != '\0' && !quorum_auto_repair)
		report->causes |= CAUSE_REPAIR_IS_OFF;
	if (shared->has_damaged_files)
		report->causes |= CAUSE_DAMAGED_FILES;
}

/* ---------- one round ---------- */

/* Calls a function for a small remedy, which the catalog of the last release lacks. */
static const char *
call_step(const char *query)
{
	/* The locks of a step hold up the apply worker, for which the next step may wait. */
	Assert(!IsTransactionState());
	return catalog_version_at_least(PGQ_V1_4) ? jobworker_value(query) : "";
}

/* What is wrong with this member, as a list of findings, the gravest first. */
static List *
read_findings(const Stop *stop)
{
	MemoryContext caller = CurrentMemoryContext;
	const char *reason = node_readable_detail(stop->reason);
	List	   *findings;

	jobworker_start_xact();
	MemoryContextSwitchTo(caller);
	findings = internal_sql_rows("SELECT kind, coalesce(table_id, 0), coalesce(table_name, ''), "
								 "cause, is_of_rows, database "
								 "FROM quorum._findings($1, $2, $3, $4)",
								 SQL_TEXT(reason), SQL_TEXT(NameStr(stop->schema)),
								 SQL_TEXT(NameStr(stop->table)), SQL_OID(stop->database));
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	return findings;
}

/*
 * Begins the repair for a finding that has lasted for that long, and returns NULL. Otherwise
 * returns the obstacle, or "" if it is merely too early. Beginning means only that
 * quorum._own_repair has the row; the caller carries the repair out.
 */
static const char *
try_finding(char *const *finding, const Stop *stop, int64 lasted_us)
{
	const bool	is_old = lasted_us >= quorum_auto_repair_delay_s * USECS_PER_SEC;
	const uint32 table_id = pg_strtoint32(finding[FINDING_TABLE_ID]);
	const char *obstacle;

	/* What a member knows of its marks and its schema is out of date once it has stopped. */
	Assert(stop->reason[0] == '\0' || strcmp(finding[FINDING_KIND], "mark") != 0);
	Assert(stop->reason[0] == '\0' || strcmp(finding[FINDING_KIND], "schema") != 0);
	if (!quorum_auto_repair)
		return TURNED_OFF;
	if (strcmp(finding[FINDING_KIND], "schema") == 0 && catalog_version_at_least(PGQ_V1_4) &&
		(obstacle = call_step(psprintf("SELECT quorum._correct_schemas('%d')", is_old))) != NULL)
		return obstacle;
	if (strcmp(finding[FINDING_KIND], "stop") == 0)
	{
		/*
		 * A lock or a lack of memory is often gone soon, so it is reported only once it has lasted.
		 */
		if (!stop->copy_may_help)
			return is_old ? psprintf("it keeps trying, since a copy would not help: %s", node_readable_detail(stop->reason)) : "";
		if (lasted_us < ROW_DELAY_US)
			return "";
	}
	obstacle = jobworker_value(psprintf("SELECT quorum._try_repair(nullif(%u, 0), nullif(%s, ''), "
										"%s, '%s', '%d', '%s')", table_id,
										quote_literal_cstr(finding[FINDING_TABLE_NAME]),
										quote_literal_cstr(finding[FINDING_CAUSE]),
										finding[FINDING_IS_OF_ROWS], is_old,
										finding[FINDING_DATABASE]));

	/* No rebuild begins before an administrator has had the time to correct the fault. */
	Assert(obstacle != NULL || table_id != 0 || is_old);
	return obstacle;
}

/*
 * Returns the method of the repair that this member is running, "table" or "rebuild", or NULL if
 * there is none. If a repair has ended and the log does not say so yet, this submits the outcome,
 * which frees the turn.
 */
static const char *
running_repair(void)
{
	const char *state = jobworker_value("SELECT CASE outcome WHEN 'running' THEN method ELSE "
										"'ended' END FROM quorum._own_repair "
										"WHERE NOT is_reported");

	if (state == NULL || strcmp(state, "ended") != 0)
		return state;
	(void) jobworker_value("SELECT quorum._report_repair()");
	return NULL;
}

/*
 * Carries out the repair of a table that quorum._own_repair describes. An error becomes its
 * outcome.
 */
static void
repair_table_now(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *volatile edata = NULL;
	volatile bool is_taking_turn = true;

	PG_TRY();
	{
		WAIT_POINT("heal-table");
		(void) jobworker_value("SELECT quorum._ask_member(source, "
							   "format('SELECT quorum._take_turn(%L, false)', to_json(o))) "
							   "FROM quorum._own_repair o");
		is_taking_turn = false;
		(void) call_step("SELECT quorum._examine_copied_table()");
		(void) jobworker_value("SELECT quorum._repair_table()");
	}
	PG_CATCH();
	{
		edata = jobworker_catch(caller);
	}
	PG_END_TRY();
	if (edata != NULL)
		tablesync_note_failed_repair(edata, is_taking_turn);

	/* If the entry still fails, the apply worker says so again, and the delay begins again. */
	heal_note_stop(NULL, NULL, false);
	if (edata != NULL && !is_taking_turn)
		(void) call_step("SELECT quorum._examine_copied_table('the copy has failed')");
}

/*
 * Finishes what an earlier round has left, or begins at most one repair. Returns true if something
 * is wrong, or has been until now.
 */
static bool
heal_round(ChoreRun *run)
{
	static int64 found_us = 0;	/* since when there have been findings; 0: there are none */
	const char *method = running_repair();
	const char *obstacle = method == NULL ? call_step("SELECT quorum._treat_damage()") : "";
	const Stop	stop = current_stop();
	List	   *findings;

	/* A smaller remedy has taken a step, and may have removed the cause of the stop. */
	if (obstacle == NULL)
	{
		heal_note_stop(NULL, NULL, false);
		run->has_more = true;
		return true;
	}
	findings = method == NULL ? read_findings(&stop) : NIL;

	/*
	 * The repair of a table begins and ends within one round. If one is still running now, a crash
	 * or an error has interrupted that round, and we end the repair so that the turn is freed. A
	 * rebuild is the apply worker's job, which has to be reminded after a restart.
	 */
	if (method != NULL && strcmp(method, "table") == 0)
		(void) jobworker_value("SELECT quorum._end_repair('failed', 'it was interrupted')");
	else if (method != NULL)
		tablesync_wake_rebuild();

	/* The delay counts from the first of an unbroken series of rounds with findings. */
	if (findings == NIL || found_us == 0)
		found_us = findings == NIL ? 0 : node_monotonic_us();
	foreach_ptr(void, finding, findings)
	{
		const int64 since_us = stop.reason[0] != '\0' ? stop.since_us : found_us;
		const char *why_not = try_finding(finding, &stop, node_monotonic_us() - since_us);

		/* Another finding may be repairable all the same. We report the obstacle of the gravest. */
		if (why_not != NULL)
		{
			obstacle = obstacle[0] != '\0' ? obstacle : why_not;
			continue;
		}
		set_obstacle("");
		found_us = 0;
		method = running_repair();
		if (method != NULL && strcmp(method, "table") == 0)
			repair_table_now();
		else
			tablesync_wake_rebuild();

		/* Free the turn at once if the repair has ended, rather than in the next round. */
		(void) running_repair();
		WAIT_POINT("heal-ended");
		return true;
	}
	set_obstacle(obstacle);
	return findings != NIL || method != NULL || obstacle[0] != '\0';
}

bool
heal_plan(ChoreRun *run)
{
	/*
	 * A round that ends at an obstacle may have compared all rows or listed the schema on several
	 * members. The next one will probably do the same, so we rest in proportion to the cost.
	 */
	run->period_ms = ROUND_MS;
	run->rest_factor = shared->obstacle[0] != '\0' ? REST_FACTOR : 0;
	run->max_rest_ms = MAX_REST_MS;

	/* New findings mostly come with an entry, so a sound member looks less often without one. */
	run->idle_ms = member_is(MEMBER_CANNOT_APPLY) ? ROUND_MS : IDLE_ROUND_MS;
	run->is_idle &= !shared->has_damaged_files;
	return true;
}

void
heal_run(ChoreRun *run)
{
	run->is_idle = !heal_round(run);
}

/*
 * A lock or a conflict is no obstacle that an administrator should hear of. An update of the
 * extension, for example, locks the tables that a round reads. node_visible_detail() goes by the
 * words before the error.
 */
void
heal_failed(ChoreRun *run, const ErrorData *edata)
{
	if (edata->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE &&
		ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_TRANSACTION_ROLLBACK)
		set_obstacle(psprintf("an attempt has failed: %s", edata->message));
}

/* ---------- SQL functions ---------- */

static PGconn *
connect_to_member(const char *name)
{
	int			count;
	const NodeSqlAddress *members = node_sql_addresses(false, &count);

	for (int i = 0; i < count; i++)
	{
		if (strcmp(members[i].name, name) == 0 && members[i].port != 0)
			return member_connect_to(member_conninfo(&members[i]), name, members[i].password);
	}
	ereport(ERROR,
			(errcode(ERRCODE_CONNECTION_FAILURE),
			 errmsg("member \"%s\" cannot be reached", name)));
}

static pg_noinline MemberRows *
query_and_disconnect(PGconn *conn, const char *query)
{
	MemberRows *volatile rows = NULL;

	PG_TRY();
	{
		rows = member_query(conn, query);
	}
	PG_CATCH();
	{
		member_disconnect(conn);
		PG_RE_THROW();
	}
	PG_END_TRY();
	member_disconnect(conn);
	return rows;
}

/*
 * _ask_member(node_name, query) - the first value of the answer. An error there is raised here.
 * With a NULL name the query runs over a second connection to this server, and so commits whatever
 * becomes of the caller's transaction.
 */
Datum
quorum_ask_member(PG_FUNCTION_ARGS)
{
	const char *query = PG_ARGISNULL(1) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(1));
	MemberRows *rows;
	PGconn	   *conn;

	node_require(NEED_MEMBERSHIP);
	if (PG_ARGISNULL(0))
	{
		conn = member_connect_self();
		rows = member_query(conn, query);
		member_release(conn);
	}
	else
		rows = query_and_disconnect(connect_to_member(text_to_cstring(PG_GETARG_TEXT_PP(0))), query);
	if (rows->n == 0 || rows->ncols == 0 || member_value(rows, 0, 0) == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(member_value(rows, 0, 0)));
}

/* quorum.rebuild() of the catalog of 1.3 calls this function, until the extension is updated. */
SQL_FUNCTION(quorum_version_allows_repairs, BoolGetDatum(true))

/*
 * _submit_repair(repair, replaced) - submits quorum._note_repair(), and waits until this member has
 * applied it. Only then can the caller read in quorum._repair whether the repair has got the turn.
 * `replaced` is the id of a running repair from which it takes the turn over, or 0.
 */
Datum
quorum_submit_repair(PG_FUNCTION_ARGS)
{
	const char *repair = quote_literal_cstr(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	uint64		index;

	index = logentry_submit(log_command(LOG_NOTE_REPAIR, "%s, " INT64_FORMAT, repair, PG_GETARG_INT64(1)));
	if (!node_wait_applied(index, node_monotonic_us() + APPLY_WAIT_US))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("member \"%s\" has not applied entry " UINT64_FORMAT " in time", quorum_node_name, index)));
	PG_RETURN_VOID();
}

/*
 * _run_locally(statement) - a schema statement that is neither replicated nor refused. The apply
 * worker waits for its locks without limit, so the transaction must not go on to wait for an entry.
 */
Datum
quorum_run_locally(PG_FUNCTION_ARGS)
{
	conflict_maintenance_insists();
	ddl_depth++;
	PG_TRY();
	{
		(void) internal_sql_get_result(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	}
	PG_FINALLY();
	{
		ddl_depth--;
		conflict_maintenance_ends();
	}
	PG_END_TRY();
	database_news_note_work();	/* the statement may have added an index job */
	PG_RETURN_VOID();
}

/* _clear_visibility_map(rel) */
Datum
quorum_clear_visibility_map(PG_FUNCTION_ARGS)
{
	const ForkNumber map = VISIBILITYMAP_FORKNUM;
	Relation	rel = relation_open(PG_GETARG_OID(0), ShareLock);
	BlockNumber n = smgrexists(RelationGetSmgr(rel), map) ? smgrnblocks(rel->rd_smgr, map) : 0;

	while (n-- > 0)
	{
		const Buffer buffer = ReadBufferExtended(rel, map, n, RBM_ZERO_AND_LOCK, NULL);

		START_CRIT_SECTION();
		PageInit(BufferGetPage(buffer), BLCKSZ, 0);
		MarkBufferDirty(buffer);
		if (RelationNeedsWAL(rel))
			log_newpage_buffer(buffer, false);
		END_CRIT_SECTION();
		UnlockReleaseBuffer(buffer);
	}
	relation_close(rel, NoLock);
	PG_RETURN_VOID();
}

/* _wake_rebuild() */
Datum
quorum_wake_rebuild(PG_FUNCTION_ARGS)
{
	node_require(NEED_MEMBERSHIP);
	tablesync_wake_rebuild();
	PG_RETURN_VOID();
}

/* _repair_obstacle(node_id) */
Datum
quorum_repair_obstacle(PG_FUNCTION_ARGS)
{
	const NodeMemberStatus *member = status_find_member(node_status(), PG_GETARG_INT64(0));

	if (member == NULL || member->report.repair_obstacle[0] == '\0')
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(node_visible_detail(member->report.repair_obstacle)));
}
