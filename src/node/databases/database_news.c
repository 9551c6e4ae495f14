/*-------------------------------------------------------------------------
 *
 * database_news.c
 *		See database_news.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "port/atomics.h"
#include "storage/sinval.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/monotonic.h"
#include "lib/shared_part.h"
#include "lib/sleep.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_catalog_news);

#define COUNTER_PAIRS	4096

/* A listener that takes longer than this has no worker slot, or has ended. A take-over must not wait for it. */
#define HEARING_US		(2 * USECS_PER_SEC)

typedef struct NewsCounters
{
	pg_atomic_uint64 work;
	pg_atomic_uint64 catalog;
} NewsCounters;

typedef struct NewsShared
{
	pg_atomic_uint32 listener;	/* its process number plus one */
	pg_atomic_uint64 marked_us; /* of the last change of marks */
	pg_atomic_uint64 heard_us;
	NewsCounters counters[COUNTER_PAIRS];
} NewsShared;

/* The extension's tables that quorum._survey_work() reads, besides quorum.difference. */
static const char *const work_tables[] = {
	"_schema_difference", "_result_mark", "_unverified", "_lineage", "_comparison",
	"index_job", "_maintenance_job", "_maintenance_request", "staged_rows", "_subscription"
};

static NewsShared *shared = NULL;

/* What the committing transaction has changed. */
static bool changes_marks = false;
static bool changes_work = false;
static bool changes_catalog = false;

void
database_news_shmem_init(void)
{
	const uint64 start = (uint64) GetCurrentTimestamp();

	if (!shared_part(&shared, "pg_quorum database news", sizeof(NewsShared)))
		return;
	pg_atomic_init_u32(&shared->listener, 0);
	pg_atomic_init_u64(&shared->marked_us, 0);
	pg_atomic_init_u64(&shared->heard_us, 0);
	for (int i = 0; i < COUNTER_PAIRS; i++)
	{
		pg_atomic_init_u64(&shared->counters[i].work, start);
		pg_atomic_init_u64(&shared->counters[i].catalog, start);
	}
}

static NewsCounters *
counters_of(DatabaseNumber database)
{
	return &shared->counters[murmurhash32(database) % COUNTER_PAIRS];
}

/* ---------- reading ---------- */

DatabaseNews
database_news(DatabaseNumber database)
{
	NewsCounters *counters = counters_of(database);
	DatabaseNews news = {pg_atomic_read_u64(&counters->work), pg_atomic_read_u64(&counters->catalog)};

	pg_memory_barrier();
	return news;
}

/* _catalog_news(database) */
Datum
quorum_catalog_news(PG_FUNCTION_ARGS)
{
	node_require_loaded();
	PG_RETURN_INT64((int64) database_news(PG_GETARG_OID(0)).catalog);
}

void
database_news_listen(void)
{
	pg_atomic_write_u32(&shared->listener, compat_my_procno() + 1);
}

void
database_news_note_heard(int64 time_us)
{
	pg_atomic_write_u64(&shared->heard_us, time_us);
}

bool
database_news_has_unheard_marks(void)
{
	const int64 marked_us = (int64) pg_atomic_read_u64(&shared->marked_us);

	return marked_us > (int64) pg_atomic_read_u64(&shared->heard_us) && node_monotonic_us() < marked_us + HEARING_US;
}

/* ---------- counting ---------- */

/* We go by the table's lock, since SQL, the apply worker and other code in C all take that lock to write. */
static bool
has_written(const char *table)
{
	return holds_row_exclusive(relid_by_name("quorum", table));
}

void
database_news_note_work(void)
{
	changes_work = true;
}

void
database_news_pre_commit(void)
{
	SharedInvalidationMessage *messages;
	bool		of_init_file;

	if (likely(!databases_are_all()) || !TransactionIdIsValid(GetTopTransactionIdIfAny()) || !session_in_further_database())
		return;
	changes_catalog = xactGetCommittedInvalidationMessages(&messages, &of_init_file) > 0;
	changes_marks = has_written("difference");
	changes_work |= changes_marks;
	for (size_t i = 0; i < lengthof(work_tables) && !changes_work; i++)
		changes_work = has_written(work_tables[i]);
}

void
database_news_transaction_end(bool is_commit)
{
	if (is_commit && changes_catalog)
		(void) pg_atomic_fetch_add_u64(&counters_of(my_database_number())->catalog, 1);
	if (is_commit && changes_work)
	{
		(void) pg_atomic_fetch_add_u64(&counters_of(my_database_number())->work, 1);
		if (changes_marks)
			pg_atomic_write_u64(&shared->marked_us, node_monotonic_us());
		node_wake_proc(pg_atomic_read_u32(&shared->listener));
	}
	changes_marks = changes_work = changes_catalog = false;
}
