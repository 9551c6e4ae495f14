/*-------------------------------------------------------------------------
 *
 * repair_ahead.c
 *		Tables that a repair has brought to a later log index than the other
 *		tables (see repair/repair.c).
 *
 * A repair copies one table from another member, which may have applied more of the log than we
 * have. The table then already has the changes of entries that we have yet to apply. Until our
 * applied index gets there, two things need care:
 *
 * - The apply worker must skip that table's changes, or it would apply them twice: repair_covers().
 * - A snapshot of that time shows parts of transactions, those that concern this table. So its
 *   readers wait (features/reads/read_repaired.c).
 *
 * The state is in quorum.resync_state, and commits with the repair, so it is right after a crash.
 * One shared value lets readers see cheaply that no table of any database is affected.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "executor/spi.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "apply_entry/repair_ahead.h"
#include "lib/tuple_scan.h"
#include "node/databases/databases.h"
#include "node/node.h"

/* Columns of quorum.resync_state. */
#define STATE_TABLE_ID		1
#define STATE_LOG_INDEX		2
#define STATE_AHEAD_UNTIL	3

#define STILL_AHEAD			PG_UINT64_MAX

/* Both fields are written under the mutex. After a crash, the tables are read again. */
typedef struct AheadShared
{
	slock_t		mutex;

	/*
	 * A full xid: a snapshot with this xmin or a later one shows no such table. 0 if there was
	 * none since the server's start.
	 */
	pg_atomic_uint64 level_from;

	/* The highest index of such a table in a further database, whose apply worker may have exited. */
	uint64		further_until;
} AheadShared;

static AheadShared *shared = NULL;

/*
 * After a start, the apply worker of a further database may not run before its readers. So each
 * of these reads the table once. Has this session done so?
 */
static bool has_looked = false;

/* private to the apply worker; few, and mostly none */
static Ahead *ahead = NULL;
static int	nahead = 0;

void
repair_ahead_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum tables ahead", sizeof(AheadShared)))
		return;
	SpinLockInit(&shared->mutex);
	pg_atomic_init_u64(&shared->level_from, 0);
}

/* A table of this process's database is ahead until that index. */
static void
publish_ahead(uint64 until)
{
	const bool	is_further = !session_in_home_database();

	SpinLockAcquire(&shared->mutex);
	if (is_further)
		shared->further_until = Max(shared->further_until, until);
	pg_atomic_write_u64(&shared->level_from, STILL_AHEAD);
	SpinLockRelease(&shared->mutex);
}

/* ---------- in the apply worker ---------- */

/* Also those that the others have caught up with, which repair_tidy() has yet to record. */
static void
read_ahead(void)
{
	SavedRole	saved;
	MemoryContext old;

	internal_sql_begin(&saved);
	internal_sql_run("SELECT table_id, ahead_until FROM quorum.resync_state WHERE ahead_until > 0", 0, NULL, NULL, NULL, SPI_OK_SELECT);
	old = MemoryContextSwitchTo(TopMemoryContext);
	if (ahead)
		pfree(ahead);
	ahead = palloc_array(Ahead, SPI_processed + 1);
	nahead = (int) SPI_processed;
	MemoryContextSwitchTo(old);
	for (int i = 0; i < nahead; i++)
	{
		ahead[i].table_id = (uint32) strtoul(internal_sql_text(i, 1), NULL, 10);
		ahead[i].until = strtoull(internal_sql_text(i, 2), NULL, 10);
		publish_ahead(ahead[i].until);
	}
	internal_sql_end(&saved);
}

void
repair_load(void)
{
	jobworker_start_xact();
	read_ahead();
	jobworker_commit_xact();
}

/* quorum.force_new_cluster() on a backup has dropped that entry, and will use its index again. */
static bool
is_beyond_log(uint64 index)
{
	char	   *query;
	bool		is_beyond;

	if (!member_may(NEED_MEMBERSHIP) || !node_is_alone())
		return false;
	query = psprintf("SELECT FROM quorum._status() WHERE role = 'leader' AND last_index < " UINT64_FORMAT, index);
	is_beyond = jobworker_execute(query);
	pfree(query);
	return is_beyond;
}

static bool
is_still_ahead(uint64 until)
{
	return until > node_applied_index() && !is_beyond_log(until);
}

/*
 * In home's worker, when none of its own tables is ahead. Older snapshots may still show the mixed
 * state, so only new ones are declared safe.
 */
static void
publish_level(void)
{
	uint64		until;
	uint64		next_xid;

	SpinLockAcquire(&shared->mutex);
	until = shared->further_until;
	SpinLockRelease(&shared->mutex);
	if (is_still_ahead(until))
		return;
	next_xid = U64FromFullTransactionId(ReadNextFullTransactionId());
	SpinLockAcquire(&shared->mutex);
	if (shared->further_until == until)
	{
		shared->further_until = 0;
		pg_atomic_write_u64(&shared->level_from, next_xid);
	}
	SpinLockRelease(&shared->mutex);
}

/*
 * Once the other tables have caught up, removes the state. It would be misread after joining
 * another cluster, whose log has the same indexes.
 */
void
repair_tidy(void)
{
	for (int i = 0; i < nahead; i++)
		if (is_still_ahead(ahead[i].until))
			return;
	if (nahead > 0)
		(void) jobworker_execute("UPDATE quorum.resync_state SET ahead_until = 0");
	nahead = 0;
	if (repair_any_is_ahead() && session_in_home_database())
		publish_level();
}

bool
repair_covers_any(uint64 index)
{
	for (int i = 0; i < nahead; i++)
		if (index <= ahead[i].until)
			return true;
	return false;
}

bool
repair_covers(uint32 table_id, uint64 index)
{
	for (int i = 0; i < nahead; i++)
		if (ahead[i].table_id == table_id && index <= ahead[i].until)
			return true;
	return false;
}

void
repair_remember(uint32 table_id, uint64 index, uint64 until, bool good, const char *message)
{
	/* a failed try leaves what an earlier one has done */
	(void) internal_sql_value("INSERT INTO quorum.resync_state AS s "
							  "(table_id, log_index, ahead_until, good, message) "
							  "VALUES ($1, $2, $3, $4, $5) ON CONFLICT (table_id) DO UPDATE "
							  "SET log_index = $2, good = $4, message = $5, "
							  "ahead_until = CASE WHEN $4 THEN $3 ELSE s.ahead_until END",
							  SQL_ARG(INT4OID, Int32GetDatum((int32) table_id)), SQL_INT8(index),
							  SQL_INT8(until), SQL_BOOL(good), SQL_TEXT(message));
	CommandCounterIncrement();
	read_ahead();
}

/* ---------- in readers ---------- */

bool
repair_any_is_ahead(void)
{
	return pg_atomic_read_u64(&shared->level_from) == STILL_AHEAD;
}

bool
repair_xact_may_see_ahead(void)
{
	const uint64 from = shared != NULL ? pg_atomic_read_u64(&shared->level_from) : 0;

	if (unlikely(!has_looked) && session_in_further_database())
		return true;

	/* A standby has no apply worker to tell. */
	if (likely(from == 0))
		return RecoveryInProgress();
	if (from == STILL_AHEAD)
		return true;

	/* The short form of an xid wraps around. */
	return TransactionIdPrecedes(TransactionXmin, (TransactionId) from) &&
		U64FromFullTransactionId(ReadNextFullTransactionId()) - from <= PG_INT32_MAX;
}

/*
 * The tables that are at a later index in this snapshot. This scans the table directly, because it
 * is called while a query is starting.
 */
List *
repair_ahead_in(Snapshot snapshot)
{
	Relation	rel = table_open(relid_by_name("quorum", "resync_state"), AccessShareLock);
	List	   *tables = NIL;

	foreach_tuple(row, tuple_scan(rel, AccessShareLock, InvalidOid, snapshot))
	{
		const uint64 until = DatumGetUInt64(tuple_value(row, STATE_AHEAD_UNTIL));
		Ahead	   *table;

		/*
		 * The copy was of no later index than the repair's own entry, or the state has been
		 * cleared.
		 */
		if (until <= DatumGetUInt64(tuple_value(row, STATE_LOG_INDEX)))
			continue;
		table = palloc_object(Ahead);
		table->table_id = DatumGetUInt32(tuple_value(row, STATE_TABLE_ID));
		table->until = until;
		tables = lappend(tables, table);
		if (!has_looked && session_in_further_database())
			publish_ahead(until);
	}
	has_looked = true;
	return tables;
}
