/*-------------------------------------------------------------------------
 *
 * lamport_shmem.c
 *		Named Lamport counters in shared memory, durable.
 *
 * Not a table: a value that was handed out may have left the transaction (in a
 * message, in a NOTIFY), so it must not come back when the transaction is
 * rolled back, and no session should wait for another's commit to count. Like
 * a sequence, then; and as with the clock, without a write per tick: on disk
 * there is a limit per counter, no value above its limit is handed out, and
 * after a crash a counter continues from the limit. A crash leaves a gap of up
 * to LAMPORT_STEP in the values, which Lamport's rules do not mind; a clean
 * end leaves none.
 *
 * Shared state
 * ------------
 *	table (hash)	entries come and go under table_lock exclusive.
 *	entry.value		any process, by CAS, with table_lock shared; only grows.
 *	entry.limit		under persist_lock, after the file is durable; atomic.
 *	broken			start-up only.
 *
 * persist_lock is taken before table_lock, and is the right to write the file.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/shared_part.h"
#include "node/clock/clock_shmem.h"
#include "lib/small_file.h"
#include "features/clock/lamport.h"
#include "lib/backend_util.h"
#include "lib/unreadable.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "utils/acl.h"
#include "utils/hsearch.h"
#include "node/version.h"

#define LAMPORT_FILE_NAME	"lamport"
#define LAMPORT_FILE_MAGIC	"PGQLAMP2"
#define LAMPORT_STEP		INT64CONST(8192)

typedef struct LamportEntry
{
	char		name[LAMPORT_NAME_LEN];
	pg_atomic_uint64 value;		/* last one handed out */
	pg_atomic_uint64 limit;		/* none above this without a write */
	int64		start;			/* value at start-up */
	Oid			owner;
} LamportEntry;

typedef struct LamportShared
{
	LWLock		persist_lock;
	LWLock		table_lock;
	bool		broken;
} LamportShared;

static LamportShared *lamport_shared = NULL;
static HTAB *lamport_table = NULL;

/* ---------- start and end ---------- */

static LamportEntry *
enter_counter(const char *name, int64 value, Oid owner)
{
	LamportEntry *entry;
	bool		found;

	if (hash_get_num_entries(lamport_table) >= LAMPORT_MAX_COUNTERS)
		return hash_search(lamport_table, name, HASH_FIND, NULL);
	entry = hash_search(lamport_table, name, HASH_ENTER_NULL, &found);
	if (entry && !found)
	{
		pg_atomic_init_u64(&entry->value, value);
		pg_atomic_init_u64(&entry->limit, value);
		entry->start = value;
		entry->owner = owner;
	}
	return entry;
}

static void
recover_counters(void)
{
	Size		max_len = sizeof(LamportCounter) * LAMPORT_MAX_COUNTERS;
	LamportCounter *counters = palloc(max_len);
	Size		len = 0;
	SmallFileResult result;

	result = small_file_read(LAMPORT_FILE_NAME, LAMPORT_FILE_MAGIC, counters, max_len, &len);
	if ((result != SMALL_FILE_OK && result != SMALL_FILE_ABSENT) || len % sizeof(LamportCounter) != 0)
		lamport_shared->broken = true;
	else
	{
		for (Size i = 0; i < len / sizeof(LamportCounter); i++)
		{
			counters[i].name[LAMPORT_NAME_LEN - 1] = '\0';
			(void) enter_counter(counters[i].name, counters[i].value, counters[i].owner);
		}
	}
	pfree(counters);
}

FormatVerdict
lamport_check_file_version(char *reason, Size size)
{
	SmallFileResult result = small_file_check(LAMPORT_FILE_NAME, LAMPORT_FILE_MAGIC,
											  sizeof(LamportCounter) * LAMPORT_MAX_COUNTERS);

	return small_file_describe_version(LAMPORT_FILE_NAME, result, reason, size);
}

/* A clean end: every other process is gone, leave the exact values. */
static void
write_final_values(int code, Datum arg)
{
	LamportCounter *counters;
	int			count;

	if (code != 0 || IsUnderPostmaster || lamport_shared->broken || !version_fits() ||
		hash_get_num_entries(lamport_table) == 0)
		return;
	counters = malloc(sizeof(LamportCounter) * LAMPORT_MAX_COUNTERS);
	if (counters == NULL)
		return;					/* the limits on disk are good enough */
	count = lamport_counter_list(counters);
	(void) small_file_update(LAMPORT_FILE_NAME, LAMPORT_FILE_MAGIC,
							 counters, sizeof(LamportCounter) * count);
	free(counters);
}

void
lamport_shmem_init(void)
{
	HASHCTL		info = {.keysize = LAMPORT_NAME_LEN,.entrysize = sizeof(LamportEntry)};

	lamport_table = shared_hash("pg_quorum lamport counters", LAMPORT_MAX_COUNTERS, &info,
								HASH_ELEM | HASH_STRINGS);
	if (shared_part(&lamport_shared, "pg_quorum lamport", sizeof(LamportShared)))
	{
		int			tranche = LWLockNewTrancheId();

		LWLockInitialize(&lamport_shared->persist_lock, tranche);
		LWLockInitialize(&lamport_shared->table_lock, tranche);
		recover_counters();
		if (!IsUnderPostmaster)
			on_shmem_exit(write_final_values, (Datum) 0);
	}
	if (lamport_shared != NULL)
		LWLockRegisterTranche(lamport_shared->persist_lock.tranche, "pg_quorum_lamport");
}

/* ---------- limits on disk ---------- */

static int64
limit_above(int64 value)
{
	return value > PG_INT64_MAX - LAMPORT_STEP ? PG_INT64_MAX : value + LAMPORT_STEP;
}

/* In use since start-up, and half of the way to its limit or less is left. */
static bool
runs_short(LamportEntry *entry)
{
	int64		value = pg_atomic_read_u64(&entry->value);
	int64		left = (int64) pg_atomic_read_u64(&entry->limit) - value;

	return value > entry->start && left < LAMPORT_STEP / 2 && value < PG_INT64_MAX;
}

#define NEED_DROP	(-1)

/*
 * Limits as they are to be: raised for counters that run short, and for the
 * one named to reach past need; NEED_DROP leaves that one out. Called with
 * persist_lock held.
 */
static int
plan_limits(LamportCounter *plan, const char *name, int64 need)
{
	int			count = 0;

	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	foreach_hash(LamportEntry, entry, lamport_table)
	{
		int64		value = pg_atomic_read_u64(&entry->value);
		int64		limit = pg_atomic_read_u64(&entry->limit);
		bool		named = name && strcmp(name, entry->name) == 0;

		if (named && need == NEED_DROP)
			continue;
		if (named && need > limit)
			limit = limit_above(need);
		else if (runs_short(entry))
			limit = limit_above(value);
		memcpy(plan[count].name, entry->name, LAMPORT_NAME_LEN);
		plan[count].owner = entry->owner;
		plan[count++].value = limit;
	}
	LWLockRelease(&lamport_shared->table_lock);
	return count;
}

static void
publish_limits(const LamportCounter *plan, int count)
{
	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	for (int i = 0; i < count; i++)
	{
		LamportEntry *entry = hash_search(lamport_table, plan[i].name, HASH_FIND, NULL);

		if (entry)
			pg_atomic_write_u64(&entry->limit, plan[i].value);
	}
	LWLockRelease(&lamport_shared->table_lock);
}

/* Caller holds persist_lock. */
static bool
write_limits(const char *name, int64 need)
{
	LamportCounter *plan = palloc0(sizeof(LamportCounter) * LAMPORT_MAX_COUNTERS);
	int			count = plan_limits(plan, name, need);
	bool		done = small_file_update(LAMPORT_FILE_NAME, LAMPORT_FILE_MAGIC,
										 plan, sizeof(LamportCounter) * count);

	if (done)
		publish_limits(plan, count);
	pfree(plan);
	return done;
}

static void
report_unwritable(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_IO_ERROR),
			 errmsg("the Lamport counters could not be written"),
			 errdetail("See the server log for details.")));
}

/* Ensure that the counter may reach value. */
static void
extend_limit(const char *name, int64 value)
{
	LamportEntry *entry;
	bool		done;

	LWLockAcquire(&lamport_shared->persist_lock, LW_EXCLUSIVE);
	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	entry = hash_search(lamport_table, name, HASH_FIND, NULL);
	done = entry && value <= (int64) pg_atomic_read_u64(&entry->limit);
	LWLockRelease(&lamport_shared->table_lock);
	if (!done)
		done = write_limits(name, value);
	LWLockRelease(&lamport_shared->persist_lock);
	if (!done)
		report_unwritable();
}

/* The maintenance worker's part: write before a session has to. */
void
lamport_renew_ahead(void)
{
	bool		needed = false;

	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	foreach_hash(LamportEntry, entry, lamport_table)
		needed |= runs_short(entry);
	LWLockRelease(&lamport_shared->table_lock);
	if (!needed)
		return;

	LWLockAcquire(&lamport_shared->persist_lock, LW_EXCLUSIVE);
	(void) write_limits(NULL, 0);
	LWLockRelease(&lamport_shared->persist_lock);
}

/* ---------- counters ---------- */

static void
require_counters(void)
{
	char		reason[MAXPGPATH];
	FormatVerdict verdict = FORMAT_OK;

	clock_require_loaded();
	if (lamport_shared->broken)
		verdict = lamport_check_file_version(reason, sizeof(reason));
	if (verdict != FORMAT_OK)
		report_other_version(verdict, reason);
	if (lamport_shared->broken)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the file of the Lamport counters is damaged"),
				 errdetail("See the server log for details."),
				 errhint("Restore the file \"pg_quorum/lamport\" in the data directory; or "
						 "stop the server and remove it: all counters then start again.")));
}

/* Caller holds table_lock. */
static int
count_of_role(Oid role)
{
	int			count = 0;

	foreach_hash(LamportEntry, entry, lamport_table)
		count += entry->owner == role;
	return count;
}

static void
create_counter(const char *name)
{
	LamportEntry *entry = NULL;
	bool		too_many;
	bool		exempt = superuser();

	LWLockAcquire(&lamport_shared->table_lock, LW_EXCLUSIVE);
	too_many = !exempt && count_of_role(GetUserId()) >= LAMPORT_MAX_PER_ROLE;
	if (!too_many)
		entry = enter_counter(name, 0, GetUserId());
	LWLockRelease(&lamport_shared->table_lock);
	if (too_many)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("too many Lamport counters of role \"%s\"", GetUserNameFromId(GetUserId(), false)),
				 errdetail("A role can have %d of them.", LAMPORT_MAX_PER_ROLE),
				 errhint("View quorum.lamport_counters lists them; quorum.lamport_drop() removes one.")));
	if (entry == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("too many Lamport counters"),
				 errdetail("A server has room for %d.", LAMPORT_MAX_COUNTERS),
				 errhint("Remove those no longer needed with quorum.lamport_drop().")));
}

typedef enum MoveResult
{
	MOVE_DONE,
	MOVE_NO_COUNTER,
	MOVE_AT_LIMIT,				/* *value is what is wanted */
	MOVE_OVERFLOW,
	MOVE_OF_OTHERS				/* *value is its owner */
} MoveResult;

static MoveResult
try_move(const char *name, Oid owner, int64 seen, int64 *value)
{
	LamportEntry *entry;
	MoveResult	result = MOVE_NO_COUNTER;
	uint64		last;

	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	entry = hash_search(lamport_table, name, HASH_FIND, NULL);
	if (entry != NULL && OidIsValid(entry->owner) && entry->owner != owner)
	{
		*value = entry->owner;
		result = MOVE_OF_OTHERS;
	}
	else if (entry != NULL)
	{
		last = pg_atomic_read_u64(&entry->value);
		do
		{
			int64		base = Max((int64) last, seen);

			if (base == PG_INT64_MAX)
			{
				result = MOVE_OVERFLOW;
				break;
			}
			*value = base + 1;
			if (*value > (int64) pg_atomic_read_u64(&entry->limit))
			{
				result = MOVE_AT_LIMIT;
				break;
			}
			result = MOVE_DONE;
		} while (!pg_atomic_compare_exchange_u64(&entry->value, &last, *value));
	}
	LWLockRelease(&lamport_shared->table_lock);
	return result;
}

int64
lamport_counter_move(const char *name, int64 seen)
{
	int64		value = 0;
	Oid			owner = GetUserId();

	require_counters();
	for (;;)
	{
		switch (try_move(name, owner, seen, &value))
		{
			case MOVE_DONE:
				return value;
			case MOVE_NO_COUNTER:
				create_counter(name);
				break;
			case MOVE_AT_LIMIT:
				extend_limit(name, value);
				break;
			case MOVE_OVERFLOW:
				return lamport_after(PG_INT64_MAX, 0);	/* throws */
			case MOVE_OF_OTHERS:
				/* a counter at its maximum would be unusable */
				owner = (Oid) value;
				if (!has_privs_of_role(GetUserId(), owner))
					ereport(ERROR,
							(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
							 errmsg("permission denied for Lamport counter \"%s\"", name),
							 errdetail("Only members of the role that created it may advance it.")));
				break;
		}
		CHECK_FOR_INTERRUPTS();
	}
}

bool
lamport_counter_read(const char *name, LamportCounter *counter)
{
	LamportEntry *entry;

	require_counters();
	LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	entry = hash_search(lamport_table, name, HASH_FIND, NULL);
	if (entry)
		*counter = (LamportCounter) {"", pg_atomic_read_u64(&entry->value), entry->owner};
	LWLockRelease(&lamport_shared->table_lock);
	return entry != NULL;
}

bool
lamport_counter_drop(const char *name)
{
	LamportCounter counter;
	bool		found;
	bool		done;

	if (!lamport_counter_read(name, &counter))
		return false;
	if (!is_quorum_admin() && !has_privs_of_role(GetUserId(), counter.owner))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for Lamport counter \"%s\"", name),
				 errdetail("Only members of the role that created it, "
						   "and administrators, may drop it.")));

	/* The file comes first, so that a failure leaves the counter as it was. */
	LWLockAcquire(&lamport_shared->persist_lock, LW_EXCLUSIVE);
	done = write_limits(name, NEED_DROP);
	LWLockAcquire(&lamport_shared->table_lock, LW_EXCLUSIVE);
	(void) hash_search(lamport_table, name, done ? HASH_REMOVE : HASH_FIND, &found);
	LWLockRelease(&lamport_shared->table_lock);
	LWLockRelease(&lamport_shared->persist_lock);
	if (!done)
		report_unwritable();
	return found;
}

/* Also called by the postmaster at the end, when it cannot and need not lock. */
int
lamport_counter_list(LamportCounter *counters)
{
	int			count = 0;

	if (IsUnderPostmaster)
	{
		require_counters();
		LWLockAcquire(&lamport_shared->table_lock, LW_SHARED);
	}
	foreach_hash(LamportEntry, entry, lamport_table)
	{
		memcpy(counters[count].name, entry->name, LAMPORT_NAME_LEN);
		counters[count].owner = entry->owner;
		counters[count++].value = pg_atomic_read_u64(&entry->value);
	}
	if (IsUnderPostmaster)
		LWLockRelease(&lamport_shared->table_lock);
	return count;
}

int64
lamport_after(int64 own, int64 seen)
{
	int64		base = Max(own, seen);

	if (base == PG_INT64_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("Lamport time out of range")));
	return base + 1;
}
