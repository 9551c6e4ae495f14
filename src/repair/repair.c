/*-------------------------------------------------------------------------
 *
 * repair.c
 *		quorum.resync_table(): repairing a table from another member's copy.
 *
 * A log entry (quorum._resync) names the table, the target and the source. It
 * carries the table's exclusive key, so no session on the target can hold a
 * lock on the table while waiting to commit after it. Other members ignore the
 * entry. The target's apply worker, in the entry's transaction,
 *
 * - opens a transaction on the source with a snapshot at least as recent as
 *   its own applied index;
 * - keeps the rows that the source lacks (copy/kept_rows.c);
 * - copies the source's rows into a temporary table;
 * - deletes the rows that differ and inserts those that are missing.
 *
 * The source keeps applying, so its snapshot may be at a later index, leaving
 * the repaired table ahead of the others. quorum.resync_state, a local table,
 * records that index, and the apply worker skips this table's changes up to
 * there. All of this commits atomically with the entry.
 *
 * A schema statement must not run on rows that already reflect it. So the table
 * is never ahead of one that concerns it: such a repair fails.
 *
 * Applying pauses on the target during the copy. On failure the repair is
 * rolled back, the error is recorded and the entry counts as applied, so a
 * failed repair never stops a member.
 *
 * A member that has stopped applying would never reach such an entry. There
 * the session asks the apply worker directly (ResyncShared), which repairs the
 * table at its current position. If schema statements lie between that and the
 * source, the whole member catches up by a table sync instead.
 *
 * Afterwards a cluster query fetches the result and all members' digests.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "copy/kept_rows.h"
#include "copy/tablesync_source.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/database_object.h"
#include "lib/own_error.h"
#include "lib/process_frame.h"
#include "lib/shared_part.h"
#include "node/databases/apply_turn.h"
#include "node/databases/databases.h"
#include "repair/repair_rows.h"
#include "rows/capture.h"
#include "feature.h"
#include "lib/background_job.h"
#include "lib/subxact.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "node/prepared_state.h"
#include "node/version.h"
#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "repair/repair.h"
#include "apply_entry/repair_ahead.h"
#include "rows/internal_entry.h"
#include "rows/loading/tablesync_progress.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "copy/unverified.h"
#include "compare/verify.h"
#include "repair/log_search.h"

PG_FUNCTION_INFO_V1(quorum_resync_table);
PG_FUNCTION_INFO_V1(quorum_do_resync);

#define FIND_PATIENCE_US	INT64CONST(5000000) /* until it can be reached */
#define SOURCE_PAUSE_MS		50
#define LOCK_TIMEOUT_MS		10000	/* local sessions that hold rows */
#define HERE_PATIENCE_US	INT64CONST(60000000)	/* until the apply worker
													 * takes a request */
#define MESSAGE_LEN			512
#define APPLICATION_NAME	"pg_quorum repair"
#define ANSWER_TIMEOUT_MS	10000

/*
 * The "order" for a repair is the source's id, with this bit if no administrator has asked for it.
 * The entry has the order, so the bit survives a crash. Only the target reads the order, and in an
 * automatic repair the target has also written it.
 */
#define AUTOMATIC			(UINT64CONST(1) << 32)

/* ---------- a request of a session here, where the log does not get to ---------- */

typedef enum HereState
{
	HERE_NONE,
	HERE_REQUESTED,				/* session */
	HERE_WORKING,				/* apply worker */
	HERE_DONE					/* set by the apply worker; the session resets
								 * it */
} HereState;

/*
 * A direct repair request, protected by the mutex. There is one at a time; a
 * session that exits withdraws its request unless it was already taken.
 */
typedef struct ResyncShared
{
	slock_t		mutex;
	HereState	state;
	uint64		request;		/* a counter, so that a session cannot take
								 * another's answer */
	DatabaseTable table;
	uint64		order;
	bool		stopped;
	char		message[MESSAGE_LEN];
} ResyncShared;

static ResyncShared *shared = NULL;

void
repair_shmem_init(void)
{
	repair_ahead_shmem_init();
	if (shared_part(&shared, "pg_quorum resync", sizeof(ResyncShared)))
		SpinLockInit(&shared->mutex);
}

void
repair_note_stopped(bool stopped)
{
	SpinLockAcquire(&shared->mutex);
	shared->stopped = stopped;
	SpinLockRelease(&shared->mutex);
}

bool
repair_is_row_clash(const ErrorData *edata)
{
	return edata->table_name != NULL &&
		(edata->sqlerrcode == ERRCODE_UNIQUE_VIOLATION || edata->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION ||
		 edata->sqlerrcode == ERRCODE_DATA_CORRUPTED);
}

/* ---------- the repair ---------- */

/* It may just have been started, as we may have. */
static const NodeSqlAddress *
find_source(uint32 node)
{
	int64		deadline_us = node_monotonic_us() + FIND_PATIENCE_US;

	for (;;)
	{
		int			n;
		NodeTablesyncSource *sources = node_tablesync_sources(&n);

		for (int i = 0; i < n; i++)
		{
			if (sources[i].id == node)
				return &sources[i].sql;
		}
		pfree(sources);
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("source member %u cannot be reached", node)));
		node_pause(SOURCE_PAUSE_MS);
	}
}

/* ERROR unless the source defines the table as this member does. */
static void
check_source_definition(TablesyncSource *source, uint32 table_id, const char *definition)
{
	MemberRows *rows = member_query(source->conn,
									psprintf("SELECT coalesce(quorum._table_definition(c.oid), '') FROM quorum.replicated_table r "
											 "JOIN pg_class c ON c.oid = r.relid WHERE r.table_id = %u", table_id));

	if (rows->n != 1)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("member \"%s\" has no such table", source->sql.name)));
	if (strcmp(keys_without_quotes(member_value(rows, 0, 0)), keys_without_quotes(definition)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_QUORUM_NEEDS_REBUILD),
				 errmsg("the table is defined differently on member \"%s\"", source->sql.name),
				 errhint("A schema change may be in progress; try again.")));
}

/* A table sync would bring all of its tables. */
static void
check_source_is_sound(TablesyncSource *source, uint32 table_id, uint32 node)
{
	MemberRows *rows = member_query(source->conn,
									psprintf("SELECT rel FROM quorum.differences "
											 "WHERE node_id = %u UNION " UNVERIFIED_TABLES " "
											 "EXCEPT SELECT rel FROM quorum.tables "
											 "WHERE table_id = %u", node, table_id));

	if (rows->n > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("all tables have to be copied, but table %s is known or suspected to differ on member \"%s\"",
						member_value(rows, 0, 0), source->sql.name),
				 errdetail("Repair that first, or name another source.")));
}

/* Its rows would be of a later entry than its snapshot, and we would apply the changes between once more. */
static void
check_source_is_not_ahead(TablesyncSource *source, uint32 table_id)
{
	if (member_query(source->conn, psprintf("SELECT FROM quorum.resync_state WHERE table_id = %u AND ahead_until > " UINT64_FORMAT,
											table_id, source->point.index))->n > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("member \"%s\" is still catching up after its own repair of the table", source->sql.name),
				 errdetail("Try again later, or name another source.")));
}

/* One that has changed ordinary tables can only commit as a whole, so the source's rows must not have its changes yet. */
static void
check_no_prepared_has_ended(TablesyncSource *source, Oid relid)
{
	foreach_ptr(char, entry,
				internal_sql_column(psprintf("WITH l AS MATERIALIZED (TABLE pg_locks) "
											 "SELECT entry FROM %s p "
											 "WHERE local_node = $1 AND EXISTS (SELECT FROM l own "
											 "JOIN l held USING (virtualtransaction) "
											 "WHERE own.transactionid = p.xmax AND held.mode NOT "
											 "IN ('AccessShareLock', 'RowShareLock') AND $2 IN "
											 "(held.relation, pg_partition_root(held.relation)))",
											 own_table_in_sql("_prepared")),
									SQL_INT8(node_id()), SQL_OID(relid)))
	{
		if (member_query(source->conn,
						 psprintf("SELECT FROM quorum._prepared WHERE entry = %s", entry))->n == 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("a prepared transaction that has changed both this table and ordinary tables has already ended on member \"%s\"",
							source->sql.name),
					 errdetail("Try again when it has ended here. If this member has stopped before that, use quorum.skip_entry first.")));
	}
}

/* On that member: is its table known or suspected to differ? Returns a row if so. */
static char *
doubt_query(uint32 table_id, uint32 node)
{
	return psprintf("SELECT WHERE %u IN (SELECT table_id FROM quorum.difference WHERE node_id = %u "
					"UNION ALL TABLE quorum._unverified)", table_id, node);
}

/* A member that has stopped spares its writers for a while (node/apply_conflict.c). */
static int
lock_timeout_ms(void)
{
	return LOCK_TIMEOUT_MS + (member_is(MEMBER_CANNOT_APPLY) ? Min(quorum_max_apply_delay_ms, INT_MAX - LOCK_TIMEOUT_MS) : 0);
}

/*
 * We connect to the source by our database's name. But the source is further on in the log, and may
 * have dropped or renamed the database. Each attempt would then fail, and none would lead to a rebuild.
 */
static void
require_database_at_source(const NodeSqlAddress *sql)
{
	const char *name = get_database_name(MyDatabaseId);
	PGconn	   *home = member_connect_to(psprintf("%s client_encoding=SQL_ASCII", member_conninfo_in(sql, quorum_database)), sql->name, sql->password);
	const MemberRows *rows = member_query(home, psprintf("SELECT datname FROM pg_database WHERE oid = %u", MyDatabaseId));

	member_disconnect(home);

	if (rows->n == 0 || strcmp(member_value(rows, 0, 0), name) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_QUORUM_NEEDS_REBUILD),
				 errmsg("only a rebuild can repair the table, since member \"%s\" has dropped or renamed database \"%s\"", sql->name, name),
				 errdetail("Call quorum.rebuild() in database \"%s\".", quorum_database)));
}

/* What a repair tells its caller, also if it fails. */
typedef struct RepairAttempt
{
	uint64		until;			/* the index at which the table was copied */
	bool		is_checking_schema;
} RepairAttempt;

/*
 * Copy the table from the order's source as of index `least` or later, and return
 * the actual index in attempt. Returns a description of the changes, or NULL if
 * may_sync and a table sync has been ordered.
 */
static char *
repair_table(uint32 table_id, uint64 order, uint64 least, bool may_sync, RepairAttempt *attempt)
{
	const uint32 node = (uint32) order;
	Oid			relid = tables_oid_of(table_id);
	NodeSqlAddress sql;
	TablesyncSource source;
	uint64		statement;
	uint64		deleted;
	uint64		inserted;
	const char *lost;
	SavedRole	saved;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_QUORUM_NEEDS_REBUILD),
				 errmsg("the table is missing on this member")));
	WAIT_POINT("repairing");
	sql = *find_source(node);
	if (session_in_further_database())
		require_database_at_source(&sql);
	tablesync_source_open(&source, &sql);
	source.may_lose_rows = (order & AUTOMATIC) == 0;
	LockRelationOid(relid, RowExclusiveLock);
	tablesync_source_begin(&source, least);

	/* Values such as regclass travel as names, which any statement may change. */
	statement = log_search_statement(least + 1, source.point.index, may_sync || keys_relation_names_objects(relid) ? 0 : table_id);
	if (statement != 0 && may_sync && databases_are_all())
	{
		/* With further databases there is no catch-up. The repair can go on without one, unless a statement concerns this table. */
		may_sync = false;
		if (!keys_relation_names_objects(relid))
			statement = log_search_statement(least + 1, source.point.index, table_id);

		if (statement != 0)
			ereport(ERROR,
					(errcode(ERRCODE_QUORUM_NEEDS_REBUILD),
					 errmsg("only a rebuild can repair the table, since member \"%s\" has changed the schema or copied the database in entry " UINT64_FORMAT,
							sql.name, statement),
					 errdetail("Call quorum.rebuild() in database \"%s\".", quorum_database)));
	}
	if (statement != 0 && may_sync)
	{
		check_source_is_sound(&source, table_id, node);
		(void) kept_rows_of_table(&source, table_id, true);
		kept_rows_confirm(table_id);
		tablesync_order(&source, node);
		member_disconnect(source.conn);
		return NULL;
	}
	if (statement != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("member \"%s\" has already changed the table's schema%s, in entry " UINT64_FORMAT,
						sql.name, session_in_further_database() ? " or copied its database" : "", statement),
				 errdetail("Try again when this member has applied that entry. If it cannot, replace the member.")));
	if (may_sync)				/* the member is about to serve again */
	{
		source.schema = tablesync_fetch_schema(&source);
		attempt->is_checking_schema = true;
		tablesync_check_schema(&source);
		attempt->is_checking_schema = false;
	}
	check_source_definition(&source, table_id, tablesync_table_definition(relid));
	check_source_is_not_ahead(&source, table_id);
	check_no_prepared_has_ended(&source, relid);
	if (member_query(source.conn, doubt_query(table_id, node))->n > 0)
		unverified_note_doubtful_repair(table_id);
	unverified_note_repair(&source, table_id);

	internal_sql_begin(&saved);
	(void) set_config_option("lock_timeout", psprintf("%d", lock_timeout_ms()), PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	lost = kept_rows_of_table(&source, table_id, false);
	repair_rows(&source, table_id, &deleted, &inserted);
	kept_rows_confirm(table_id);
	lost = MemoryContextStrdup(CurTransactionContext, lost != NULL ? lost : "");
	attempt->until = source.point.index;
	member_disconnect(source.conn);
	internal_sql_end(&saved);
	FEATURES_CALL(table_event, TABLE_REPAIRED, relid);
	return psprintf(UINT64_FORMAT " rows deleted, " UINT64_FORMAT " inserted, "
					"as member \"%s\" had them at entry " UINT64_FORMAT "%s%s",
					deleted, inserted, sql.name, attempt->until,
					lost[0] != '\0' ? "; it has lost " : "", lost);
}

/*
 * The SQLSTATE that is stored for a failed repair. ERRCODE_QUORUM_NEEDS_REBUILD leads to a rebuild,
 * so a user's function, as of an index, must not be able to claim it. The check of the schema runs
 * no such function, and has the SQLSTATE that a joining server's client gets.
 */
static int
failure_code(const ErrorData *edata, const RepairAttempt *attempt)
{
	const int	code = edata->sqlerrcode;

	if (attempt->is_checking_schema && code == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
		return ERRCODE_QUORUM_NEEDS_REBUILD;
	if (code == ERRCODE_QUORUM_NEEDS_REBUILD &&
		!error_comes_from(edata, "repair.c") && !error_comes_from(edata, "repair_rows.c"))
		return ERRCODE_EXTERNAL_ROUTINE_EXCEPTION;
	return code;
}

/*
 * Likewise, but roll back on error and describe it in message. Call in a
 * transaction, after entry `index`.
 */
static bool
try_repair(uint32 table_id, uint64 order, uint64 index, bool may_sync, char *message)
{
	Subxact		subxact;
	volatile bool good = false;
	volatile int code = 0;
	RepairAttempt *attempt = palloc0_object(RepairAttempt);

	subxact_begin(&subxact);
	PG_TRY();
	{
		const char *changes = repair_table(table_id, order, index, may_sync, attempt);

		strlcpy(message, changes != NULL ? changes : "", MESSAGE_LEN);
		subxact_end(&subxact, true);
		good = true;
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		if (ProcDiePending)
			PG_RE_THROW();
		edata = subxact_catch(&subxact);
		apply_rows_forget();
		if (pg_atomic_read_u32(&prepared_state->must_yield) != 0)
			ReThrowError(edata);	/* to be repeated without the prepared transaction */
		member_disconnect_all();
		QueryCancelPending = false;
		snprintf(message, MESSAGE_LEN, "%s%s%s", edata->message, edata->detail ? ": " : "",
				 edata->detail ? edata->detail : "");
		code = failure_code(edata, attempt);
		FreeErrorData(edata);
	}
	PG_END_TRY();
	if (good && message[0] == '\0')
		return true;			/* the table sync follows */
	/* a failed try leaves the table, and what is applied to it, as they are */
	repair_remember(table_id, index, good ? attempt->until : 0, good, message);
	if (catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("UPDATE quorum.resync_state SET code = $1 WHERE table_id = $2",
								  SQL_TEXT(unpack_sql_state(code)), SQL_INT8(table_id));
	if (code == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._note_refused_repair($1::int)",
								  SQL_INT8(table_id));
	ereport(LOG,
			((good ?
			  errmsg("pg_quorum: replicated table \"%s\" was repaired: %s",
					 get_rel_name(tables_oid_of(table_id)), message) :
			  errmsg("pg_quorum: replicated table \"%s\" could not be repaired: %s",
					 get_rel_name(tables_oid_of(table_id)), message)),
			 errhidecontext(true)));
	return good;
}

/*
 * _resync(table_id, target, order) - part of the log.
 */
Datum
quorum_do_resync(PG_FUNCTION_ARGS)
{
	uint32		table_id = (uint32) PG_GETARG_INT32(0);
	char		message[MESSAGE_LEN];

	logentry_require_applying("_resync");
	if ((uint32) PG_GETARG_INT64(1) != node_id())
		unverified_note_repair_elsewhere(table_id);
	else if (!try_repair(table_id, (uint64) PG_GETARG_INT64(2), logentry_current_index() - 1,
						 false, message))
		unverified_note_doubtful_repair(table_id);
	PG_RETURN_VOID();
}

/* ---------- where the log does not get to ---------- */

bool
repair_wanted_here(void)
{
	const DatabaseNumber here = my_database_number();
	bool		wanted;

	SpinLockAcquire(&shared->mutex);
	wanted = shared->stopped && shared->state == HERE_REQUESTED && shared->table.database == here;
	SpinLockRelease(&shared->mutex);
	return wanted || (here == HOME_DATABASE && tablesync_rebuild_is_wanted());
}

static void
finish_local_repair(uint64 request, const char *message)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_WORKING && shared->request == request)
	{
		strlcpy(shared->message, message, sizeof(shared->message));
		shared->state = HERE_DONE;
	}
	SpinLockRelease(&shared->mutex);
}

void
repair_requested_here(void)
{
	const DatabaseNumber here = my_database_number();
	volatile uint32 table_id = 0;
	volatile uint64 order = 0;
	volatile uint64 request = 0;
	char		message[MESSAGE_LEN];
	bool		good;

	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_REQUESTED && shared->table.database == here)
	{
		shared->state = HERE_WORKING;
		table_id = shared->table.id;
		order = shared->order;
		request = shared->request;
	}
	SpinLockRelease(&shared->mutex);
	if (table_id == 0)
		return;
	PG_TRY();
	{
		jobworker_start_xact();
		good = try_repair(table_id, order, node_applied_index(), true, message);
		jobworker_commit_xact();
		finish_local_repair(request, good ? "" : message);
	}
	PG_CATCH();
	{
		finish_local_repair(request, "the apply worker failed; see the server log");
		PG_RE_THROW();
	}
	PG_END_TRY();
}

static bool
is_stopped_here(void)
{
	bool		stopped;

	SpinLockAcquire(&shared->mutex);
	stopped = shared->stopped;
	SpinLockRelease(&shared->mutex);
	return stopped;
}

static uint64
request_local_repair(uint32 table_id, uint64 order)
{
	const DatabaseTable table = table_here(table_id);
	volatile uint64 request = 0;

	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_NONE || shared->state == HERE_DONE)
	{
		shared->state = HERE_REQUESTED;
		shared->table = table;
		shared->order = order;
		request = ++shared->request;
	}
	SpinLockRelease(&shared->mutex);
	if (request == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("another table of this member is being repaired")));

	/* The member may have stopped at an entry of another database, and ours may have no worker. */
	apply_worker_request(table.database);
	return request;
}

/*
 * True when it is answered or withdrawn; the state afterwards is another request's. The apply
 * worker takes a request only while it is stopped, so we withdraw ours if that worker has resumed.
 */
static bool
poll_local_repair(uint64 request, HereState *state, char *message)
{
	bool		done;

	SpinLockAcquire(&shared->mutex);
	*state = shared->request == request ? shared->state : HERE_NONE;
	done = *state == HERE_DONE || (*state == HERE_REQUESTED && !shared->stopped);
	if (*state == HERE_DONE)
		memcpy(message, shared->message, MESSAGE_LEN);
	if (done)
		shared->state = HERE_NONE;
	SpinLockRelease(&shared->mutex);
	return done;
}

static void
withdraw_local_repair(int code, Datum request)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->request == DatumGetUInt64(request) && shared->state == HERE_REQUESTED)
		shared->state = HERE_NONE;
	SpinLockRelease(&shared->mutex);
}

/* False if the member applies the log again before the repair has begun. */
static bool
repair_here(uint32 table_id, uint64 order)
{
	uint64		request = request_local_repair(table_id, order);
	int64		deadline_us = node_monotonic_us() + HERE_PATIENCE_US;
	char		message[MESSAGE_LEN] = "";
	HereState	state;

	PG_ENSURE_ERROR_CLEANUP(withdraw_local_repair, UInt64GetDatum(request));
	{
		WAIT_POINT("repair-requested");
		while (!poll_local_repair(request, &state, message))
		{
			if (state == HERE_NONE || (state == HERE_REQUESTED && node_monotonic_us() > deadline_us))
				ereport(ERROR,
						(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						 errmsg("the apply worker did not take the request"),
						 errhint("See column detail of quorum.status.")));
			node_pause(20L);
		}
	}
	PG_END_ENSURE_ERROR_CLEANUP(withdraw_local_repair, UInt64GetDatum(request));
	if (message[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the table could not be repaired on this member"),
				 errdetail("%s", message)));
	return state == HERE_DONE;
}

/* If the repair has turned into one. */
static void
wait_for_table_sync(void)
{
	while (member_is(MEMBER_SYNCING))
	{
		node_require(NEED_MEMBERSHIP);
		if (pg_atomic_read_u32(&tablesync_shared->is_stuck) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("the table sync that is to repair this member keeps failing"),
					 errhint("It continues in the background; quorum.health says why it fails.")));
		node_pause(20L);
	}
}

/* ---------- resync_table ---------- */

typedef struct RepairMember
{
	uint32		node_id;
	char	   *name;
	bool		reachable;
	bool		marked;
	bool		stopped;		/* at an entry that it cannot apply */
} RepairMember;

static List *
find_members(uint32 table_id)
{
	List	   *parties = NIL;
	ListCell   *lc;

	foreach(lc, internal_sql_rows("SELECT m.node_id, m.node_name, m.reachable, "
								  "d.node_id IS NOT NULL, m.stopped_index IS NOT NULL "
								  "FROM quorum._members() m LEFT JOIN quorum.difference d "
								  "ON d.node_id = m.node_id AND d.table_id = $1 "
								  "ORDER BY coalesce(m.applied_index, 0) DESC, 1",
								  SQL_INT8(table_id)))
	{
		char	  **row = lfirst(lc);
		RepairMember *party = palloc_object(RepairMember);

		party->node_id = (uint32) strtoul(row[0], NULL, 10);
		party->name = row[1];
		party->reachable = row[2][0] == 't';
		party->marked = row[3][0] == 't';
		party->stopped = row[4][0] == 't';
		if (!node_names_witness(party->name))
			parties = lappend(parties, party);
	}
	return parties;
}

static RepairMember *
member_named(List *parties, const char *name)
{
	foreach_ptr(RepairMember, party, parties)
	{
		if (strcmp(party->name, name) == 0)
			return party;
	}
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("there is no member named \"%s\"", name),
			 node_names_witness(name) ? errdetail("A witness does not count, since it has no tables.") : 0));
}

/* Only the member itself knows whether it has copied the table from a marked one (unverified.h). */
static bool
is_trusted(const RepairMember *party, uint32 table_id)
{
	int			n;
	MemberAnswer *answer;

	if (party->marked || party->stopped || !party->reachable)
		return false;
	answer = member_query_cluster(APPLICATION_NAME, list_make1(party->name), doubt_query(table_id, party->node_id), ANSWER_TIMEOUT_MS, &n);
	member_disconnect_named(APPLICATION_NAME);
	return n == 1 && answer->rows != NULL && answer->rows->n == 0;
}

/*
 * Choose the source: the named member, or else one that is not known or suspected
 * to differ, and has not stopped applying. A stopped member lacks acknowledged
 * writes even if it agrees with the majority.
 */
static RepairMember *
choose_source(List *parties, uint32 table_id, const char *name, const char *target)
{
	bool		any = false;
	RepairMember *best = NULL;

	if (name)
	{
		best = member_named(parties, name);
		if (best->stopped)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot be the source: it does not apply the log", best->name),
					 errhint("Take them from a member that does, see quorum.members.")));
		return best;
	}
	foreach_ptr(RepairMember, party, parties)
	{
		any |= party->marked || party->stopped;
		if (best == NULL && (target == NULL || strcmp(party->name, target) != 0) && is_trusted(party, table_id))
			best = party;
	}
	if (!any || best == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("it is not known which member has the right rows"),
				 errhint("Compare them with quorum.verify, or name the member: quorum.resync_table(rel, source => ...).")));
	return best;
}

/* The targets: the named member, else those that are marked, else this one. */
static List *
choose_targets(List *parties, const char *name, const RepairMember *source)
{
	List	   *targets = NIL;

	if (name)
		targets = list_make1(member_named(parties, name));
	else
	{
		foreach_ptr(RepairMember, party, parties)
		{
			if (party->marked && party != source)
				targets = lappend(targets, party);
		}
		if (targets == NIL)
			targets = list_make1(member_named(parties, quorum_node_name));
	}
	foreach_ptr(RepairMember, party, targets)
	{
		if (party == source)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("member \"%s\" cannot be its own source", party->name)));
		if (!party->reachable)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot be reached", party->name)));
	}
	return targets;
}

/* With the exclusive key of the table, above every use of it so far. */
static uint64
put_in_log(uint32 table_id, const RepairMember *target, uint64 order)
{
	return logentry_submit_key(log_command(LOG_RESYNC, "%u, %u, " UINT64_FORMAT, table_id,
										   target->node_id, order),
							   keys_seed(table_id, 'T'));
}

/* A member that has just been started shows as reachable a moment later. */
static List *
await_members(uint32 table_id)
{
	int64		deadline_us = node_monotonic_us() + USECS_PER_SEC;

	for (;;)
	{
		List	   *parties = find_members(table_id);
		bool		all_reachable = true;

		foreach_ptr(const RepairMember, party, parties)
			all_reachable &= party->reachable;
		if (all_reachable || node_monotonic_us() > deadline_us)
			return parties;
		node_pause(SOURCE_PAUSE_MS);
	}
}

/*
 * resync_table(rel, source, target) - the table's rows on that member (those that
 * are marked, else this one) become those of member `source`.
 */
Datum
quorum_resync_table(PG_FUNCTION_ARGS)
{
	Oid			relid;
	uint32		table_id;
	char	   *from = text_argument_or_null(fcinfo, 1);
	char	   *member = text_argument_or_null(fcinfo, 2);
	List	   *parties;
	RepairMember *source;
	uint64		order;
	List	   *targets;
	uint32		vouched;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the table must not be null")));
	relid = PG_GETARG_OID(0);
	node_require(NEED_MEMBERSHIP);
	require_replicated_database();
	table_id = verify_table_id(relid);
	if (tables_is_asynchronous_oid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("asynchronous table \"%s\" cannot be replaced by another member's", get_rel_name(relid)),
				 errdetail("What this member has written and not sent yet would be lost."),
				 errhint("Rejoin the member to the cluster.")));
	parties = await_members(table_id);
	source = choose_source(parties, table_id, from, member);
	targets = choose_targets(parties, member, source);
	order = source->node_id | (frame_active && MyBgworkerEntry ? AUTOMATIC : 0);

	if (is_stopped_here())
	{
		/*
		 * the log continues elsewhere: what can be repaired from here is this
		 * member
		 */
		if (list_length(targets) != 1 || strcmp(((RepairMember *) linitial(targets))->name, quorum_node_name) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this member has stopped applying the log"),
					 errhint("Call quorum.resync_table on another member, or for this one.")));
		if (repair_here(table_id, order))
		{
			wait_for_table_sync();
			PG_RETURN_VOID();
		}
	}

	/* The caller's word overrules only a doubt from before the repair, not a later finding. */
	vouched = from != NULL && !is_trusted(source, table_id) ? source->node_id : 0;
	foreach_ptr(const RepairMember, target, targets)
	{
		verify_repaired(relid, put_in_log(table_id, target, order), target->node_id, target->name,
						vouched);
	}
	(void) internal_sql_get_result("SELECT count(*) FROM quorum._compare_schemas()");
	PG_RETURN_VOID();
}
