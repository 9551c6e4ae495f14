/*-------------------------------------------------------------------------
 *
 * hot_shmem.c
 *		Shared memory of adaptive row locks (hot_rows.h).
 *
 * The Raft worker notes when a row last had a conflict, and sessions read that
 * without a lock: a torn read costs one needless lock, or one conflict. Once
 * several rows of a table are hot, all are, since the next conflict is likely to
 * be about yet another one.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "miscadmin.h"
#include "port/pg_bitutils.h"

#include "features/lock/hot/hot_rows.h"
#include "lib/result_row.h"
#include "lib/shared_part.h"

#define MARKS			8192
#define PROBES			4
#define ROWS_OF_HOT_TABLE 8
#define TABLES			256

PG_FUNCTION_INFO_V1(quorum_stat_hot_rows);

typedef struct HotMark
{
	pg_atomic_uint64 key;
	pg_atomic_uint64 at_us;		/* 0: unused */
} HotMark;

typedef struct HotShared
{
	pg_atomic_uint64 counters[HOT_COUNTERS];
	HotMark		marks[MARKS];
	HotSlot		slots[FLEXIBLE_ARRAY_MEMBER];	/* MaxBackends; then `changed` */
} HotShared;

/* The Raft worker's own: the different rows of a table's latest conflicts. */
typedef struct HotTable
{
	uint32		table_id;
	uint64		keys[ROWS_OF_HOT_TABLE];
	int64		at_us[ROWS_OF_HOT_TABLE];
} HotTable;

static HotShared *shared = NULL;
static pg_atomic_uint32 *changed = NULL;	/* a bit for each slot: sessions set, the Raft worker clears */

static int
changed_words(void)
{
	return (MaxBackends + 31) / 32;
}

void
hot_rows_shmem_init(void)
{
	const Size	size = offsetof(HotShared, slots) + MaxBackends * sizeof(HotSlot) +
		changed_words() * sizeof(pg_atomic_uint32);
	const bool	is_new = shared_part(&shared, "pg_quorum hot rows", size);

	/* The bitmap of changed slots follows the slots, in the same allocation. */
	if (shared != NULL)
		changed = (pg_atomic_uint32 *) &shared->slots[MaxBackends];
	if (!is_new)
		return;
	for (int i = 0; i < HOT_COUNTERS; i++)
		pg_atomic_init_u64(&shared->counters[i], 0);
	for (int i = 0; i < MARKS; i++)
	{
		pg_atomic_init_u64(&shared->marks[i].key, 0);
		pg_atomic_init_u64(&shared->marks[i].at_us, 0);
	}
	for (int i = 0; i < MaxBackends; i++)
	{
		pg_atomic_init_u32(&shared->slots[i].changes, 0);
		pg_atomic_init_u64(&shared->slots[i].answered, 0);
	}
	for (int i = 0; i < changed_words(); i++)
		pg_atomic_init_u32(&changed[i], 0);
}

/* ---------- slots ---------- */

HotSlot *
hot_slot(int procno)
{
	return &shared->slots[procno];
}

void
hot_slot_begin_change(HotSlot *slot)
{
	pg_atomic_fetch_add_u32(&slot->changes, 1);
}

void
hot_slot_end_change(HotSlot *slot, int procno)
{
	pg_atomic_fetch_add_u32(&slot->changes, 1);
	pg_atomic_fetch_or_u32(&changed[procno / 32], 1U << (procno % 32));
}

int
hot_slot_next_changed(int after)
{
	for (int from = after + 1; from < MaxBackends; from = (from / 32 + 1) * 32)
	{
		uint32		bits = pg_atomic_read_u32(&changed[from / 32]) >> (from % 32);

		if (bits != 0)
		{
			int			procno = from + pg_rightmost_one_pos32(bits);

			pg_atomic_fetch_and_u32(&changed[procno / 32], ~(1U << (procno % 32)));
			return procno;
		}
	}
	return -1;
}

bool
hot_slot_read(int procno, HotSlot *copy)
{
	HotSlot    *slot = hot_slot(procno);
	uint32		before = pg_atomic_read_u32(&slot->changes);

	pg_read_barrier();
	memcpy(copy, slot, sizeof(HotSlot));
	pg_read_barrier();
	return before % 2 == 0 && pg_atomic_read_u32(&slot->changes) == before;
}

/* ---------- marks ---------- */

static uint64
table_key(uint32 table_id)
{
	return hash_bytes_uint32_extended(table_id, 0);
}

static bool
is_recent(HotMark *mark, int64 now_us)
{
	int64		at_us = (int64) pg_atomic_read_u64(&mark->at_us);

	return at_us != 0 && now_us - at_us < quorum_hot_row_time_ms * INT64CONST(1000);
}

static bool
is_marked(uint64 key, int64 now_us)
{
	for (int i = 0; i < PROBES; i++)
	{
		HotMark    *mark = &shared->marks[(key + i) % MARKS];

		if (pg_atomic_read_u64(&mark->key) == key)
			return is_recent(mark, now_us);
	}
	return false;
}

bool
hot_is_hot(const HotRow *row, int64 now_us)
{
	return is_marked(row->key, now_us) || is_marked(table_key(row->table_id), now_us);
}

static void
set_mark(uint64 key, int64 at_us)
{
	HotMark    *chosen = NULL;

	for (int i = 0; i < PROBES; i++)
	{
		HotMark    *mark = &shared->marks[(key + i) % MARKS];
		bool		same = pg_atomic_read_u64(&mark->key) == key;

		if (same || chosen == NULL || pg_atomic_read_u64(&mark->at_us) < pg_atomic_read_u64(&chosen->at_us))
			chosen = mark;
		if (same)
			break;
	}
	pg_atomic_write_u64(&chosen->key, key);
	pg_atomic_write_u64(&chosen->at_us, (uint64) at_us);
}

/* A table is as hot as the coldest of its latest rows. */
static void
mark_table(const HotRow *row, int64 now_us)
{
	static HotTable tables[TABLES];
	HotTable   *table = &tables[row->table_id % TABLES];
	int			chosen = 0;
	int64		oldest_us = now_us;

	if (table->table_id != row->table_id)
		memset(table, 0, sizeof(*table));
	table->table_id = row->table_id;
	for (int i = 1; i < ROWS_OF_HOT_TABLE && table->keys[chosen] != row->key; i++)
		if (table->keys[i] == row->key || table->at_us[i] < table->at_us[chosen])
			chosen = i;
	table->keys[chosen] = row->key;
	table->at_us[chosen] = now_us;
	for (int i = 0; i < ROWS_OF_HOT_TABLE; i++)
		oldest_us = Min(oldest_us, table->at_us[i]);
	if (oldest_us != 0)
		set_mark(table_key(row->table_id), oldest_us);
}

void
hot_mark(const HotRow *rows, int n, int64 now_us)
{
	for (int i = 0; i < n; i++)
		set_mark(rows[i].key, now_us);
	if (n > 0)
		mark_table(&rows[0], now_us);
}

/* ---------- quorum.stat_hot_rows ---------- */

void
hot_count(HotCounter counter, uint64 n)
{
	pg_atomic_fetch_add_u64(&shared->counters[counter], n);
}

Datum
quorum_stat_hot_rows(PG_FUNCTION_ARGS)
{
	SqlArg		columns[1 + HOT_COUNTERS] = {};
	int64		now_us = node_monotonic_us();
	int64		hot = 0;

	node_require_loaded();
	for (int i = 0; i < MARKS; i++)
		hot += is_recent(&shared->marks[i], now_us);
	columns[0].value = Int64GetDatum(hot);
	for (int i = 0; i < HOT_COUNTERS; i++)
		columns[1 + i].value = Int64GetDatum((int64) pg_atomic_read_u64(&shared->counters[i]));
	return result_row_with(fcinfo, columns, lengthof(columns));
}
