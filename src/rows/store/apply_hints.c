/*-------------------------------------------------------------------------
 *
 * apply_hints.c
 *		Where rows were seen that are slow to find: a hash of the row, or of its
 *		key, leads to its TID.
 *
 * A hint is never trusted: apply_search.c fetches the row and compares it. So
 * nothing has to be invalidated, and hints outlast transactions. They are
 * private to the process. All are dropped when they fill maintenance_work_mem,
 * or have not been used for a while.
 *
 * Equal rows have equal hashes, and there may be millions of them. So buckets
 * are chains, and a hint is removed when it is returned.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/memutils.h"

#include "rows/store/apply.h"
#include "rows/store/apply_map.h"
#include "lib/backend_util.h"
#include "lib/monotonic.h"

#define FIRST_HINTS		1024
#define DUPLICATE_DEPTH	4		/* of a chain, where a repeated hint is noticed */
#define IDLE_US			INT64CONST(600000000)

typedef struct RowHint
{
	uint32		hash;
	uint32		next;			/* in its bucket, or among the free; 0: none */
	ItemPointerData tid;
} RowHint;

static MemoryContext hint_context = NULL;
static HTAB *habits = NULL;
static bool was_used = false;

static RowHint *hints = NULL;	/* number 0 is unused */
static uint32 *buckets = NULL;	/* as many */
static uint32 hints_size = 0;
static uint32 hints_end = 1;	/* none from here on has been used */
static uint32 first_free = 0;

SearchHabit *
apply_hints_habit(Oid relid)
{
	SearchHabit *habit;
	bool		found;

	if (habits == NULL)
	{
		if (hint_context == NULL)
			hint_context = AllocSetContextCreate(TopMemoryContext, "pg_quorum row hints", ALLOCSET_SMALL_SIZES);
		habits = blob_hash_create("pg_quorum searched tables", Oid, SearchHabit, 16, hint_context);
	}
	was_used = true;
	habit = hash_search(habits, &relid, HASH_ENTER, &found);
	if (!found)
		*habit = (SearchHabit) {.relid = relid};
	return habit;
}

SearchHabit *
apply_hints_habit_if_any(Oid relid)
{
	return habits != NULL ? hash_search(habits, &relid, HASH_FIND, NULL) : NULL;
}

/* Each table has to show again that hints would pay. */
static void
drop_hints(void)
{
	HASH_SEQ_STATUS all;
	SearchHabit *habit;

	memset(buckets, 0, hints_size * sizeof(uint32));
	hints_end = 1;
	hash_seq_init(&all, habits);
	while ((habit = hash_seq_search(&all)) != NULL)
	{
		habit->blocks_scanned = habit->long_searches = 0;
		habit->has_hints = false;
	}
}

static inline uint32 *
bucket_of_hash(uint32 hash)
{
	return &buckets[(uint64) hash * hints_size >> 32];
}

static void
link_hint(uint32 number)
{
	uint32	   *bucket = bucket_of_hash(hints[number].hash);

	hints[number].next = *bucket;
	*bucket = number;
}

/* All are in use. False: they take all the memory that they may. */
static bool
enlarge_hints(void)
{
	uint64		most = Min((uint64) maintenance_work_mem * 1024 / (sizeof(RowHint) + sizeof(uint32)), PG_INT32_MAX);
	uint32		size = Min(Max((uint64) hints_size * 2, FIRST_HINTS), most);
	uint32	   *fresh;

	if (size <= hints_size)
		return false;
	hints = hints ? repalloc_huge(hints, size * sizeof(RowHint)) : MemoryContextAllocHuge(hint_context, size * sizeof(RowHint));
	fresh = MemoryContextAllocExtended(hint_context, size * sizeof(uint32), MCXT_ALLOC_HUGE | MCXT_ALLOC_ZERO);
	if (buckets != NULL)
		pfree(buckets);
	buckets = fresh;
	hints_size = size;
	for (uint32 number = 1; number < hints_end; number++)
		link_hint(number);
	return true;
}

void
apply_hints_add(SearchHabit *habit, uint32 hash, ItemPointer tid)
{
	uint32		number;

	if (hints_size == 0)
		(void) enlarge_hints();

	/*
	 * Skip a hint that we have already. Only look at the start of the chain, since equal rows can
	 * make it very long; a duplicate that we miss does no harm.
	 */
	number = *bucket_of_hash(hash);
	for (int depth = 0; number != 0 && depth < DUPLICATE_DEPTH; depth++, number = hints[number].next)
		if (hints[number].hash == hash && ItemPointerEquals(&hints[number].tid, tid))
			return;
	if (first_free == 0 && hints_end >= hints_size && !enlarge_hints())
		drop_hints();
	if ((number = first_free) != 0)
		first_free = hints[number].next;
	else
		number = hints_end++;
	hints[number].hash = hash;
	hints[number].tid = *tid;
	link_hint(number);
	habit->has_hints = true;
}

bool
apply_hints_take(uint32 hash, ItemPointer tid)
{
	uint32	   *link = bucket_of_hash(hash);
	uint32		number;

	while (*link != 0 && hints[*link].hash != hash)
		link = &hints[*link].next;
	if ((number = *link) == 0)
		return false;
	*tid = hints[number].tid;
	*link = hints[number].next;
	hints[number].next = first_free;
	first_free = number;
	return true;
}

void
apply_hints_expire(void)
{
	static int64 used_us = 0;

	if (was_used)
		used_us = node_monotonic_us();
	was_used = false;
	if (habits == NULL || node_monotonic_us() - used_us < IDLE_US)
		return;
	MemoryContextReset(hint_context);
	habits = NULL;
	hints = NULL;
	buckets = NULL;
	hints_size = first_free = 0;
	hints_end = 1;
}
