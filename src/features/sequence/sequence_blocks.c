/*-------------------------------------------------------------------------
 *
 * sequence_blocks.c
 *		Blocks of sequence values allocated to this member; see
 *		sequence_blocks.h.
 *
 * Block sizes adapt to demand. The first claim is for one value. Each later
 * one is sized to last WAITS times the duration of a claim (BUSY_US under steady
 * use), but at most doubles. A rarely used sequence thus has no gaps on any
 * member, and a busy one rarely waits. A member never wastes more values than
 * it has just used.
 *
 * Where members are far apart, waiting costs more than gaps do. Blocks then
 * begin at a size that is claimed ahead of time, and grow faster.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "storage/spin.h"

#include "features/sequence/sequence_blocks.h"
#include "lib/shared_part.h"
#include "node/node.h"

#define BUCKETS			512
#define PLACES			8		/* of a bucket; the one claimed longest ago
								 * makes room */
#define MOVE_MARKS		4093
#define MAX_COUNT		65536
#define WAITS			20
#define BUSY_COUNT		32		/* after so many values without a pause, a block is to last ... */
#define BUSY_US			INT64CONST(1000000) /* ... at least so long */
#define AHEAD_COUNT		8		/* smaller blocks are not claimed ahead of
								 * time */

#define DISTANT_COUNT	32
#define DISTANT_GROWTH	16

typedef struct Place
{
	SequenceBlock block;		/* what is left of it; OID 0: free */
	SequenceBlock next;			/* count 0: none */
	SequenceBlock coming;		/* its claim is being applied; count 0: none */
	uint32		claimed;		/* values of the newest claim */
	int64		claimed_us;
	uint64		streak;			/* values of all claims since the last pause */
} Place;

typedef struct Bucket
{
	slock_t		mutex;			/* for all of the bucket */
	Place		places[PLACES];
} Bucket;

typedef struct SharedBlocks
{
	pg_atomic_uint64 wait_us;	/* for the last claim that was waited for */
	pg_atomic_uint64 ahead_seq; /* the last claim ahead of time, by word_of(); a
								 * hint, any session writes */
	pg_atomic_uint64 ahead_sent_us;
	pg_atomic_uint64 ahead_moves;
	pg_atomic_uint64 moves;
	pg_atomic_uint64 last_move[MOVE_MARKS];
	pg_atomic_uint64 last_move_index[MOVE_MARKS];	/* the entry of that move */
	Bucket		buckets[BUCKETS];
} SharedBlocks;

static SharedBlocks *shared = NULL;

void
sequence_blocks_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum sequences", sizeof(SharedBlocks)))
		return;
	pg_atomic_init_u64(&shared->wait_us, 0);
	pg_atomic_init_u64(&shared->ahead_seq, 0);
	pg_atomic_init_u64(&shared->ahead_sent_us, 0);
	pg_atomic_init_u64(&shared->ahead_moves, 0);
	pg_atomic_init_u64(&shared->moves, 0);
	for (int i = 0; i < MOVE_MARKS; i++)
	{
		pg_atomic_init_u64(&shared->last_move[i], 0);
		pg_atomic_init_u64(&shared->last_move_index[i], 0);
	}
	for (int i = 0; i < BUCKETS; i++)
		SpinLockInit(&shared->buckets[i].mutex);
}

static uint64
word_of(DatabaseObject seq)
{
	return (uint64) seq.database << 32 | seq.oid;
}

/* Copies of a template have the same OIDs, and should share neither buckets nor marks. */
static uint32
spread(DatabaseObject seq)
{
	return seq.oid + murmurhash32(seq.database);
}

static int
move_mark_of(Oid seq)
{
	return (int) (spread(object_here(seq)) % MOVE_MARKS);
}

/* The sequence's place, with its bucket locked. NULL: it has none. */
static Place *
lock_place(DatabaseObject seq, Bucket **bucket)
{
	*bucket = &shared->buckets[murmurhash32(spread(seq)) % BUCKETS];
	SpinLockAcquire(&(*bucket)->mutex);
	for (int i = 0; i < PLACES; i++)
		if (same_object((*bucket)->places[i].block.seq, seq))
			return &(*bucket)->places[i];
	return NULL;
}

bool
sequence_blocks_take(Oid seq, Oid storage, int64 *value, bool *nearly_empty)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);
	bool		taken = false;

	*nearly_empty = false;
	if (place && place->block.count == 0 && place->next.count > 0)
	{
		place->block = place->next;
		place->next.count = 0;
	}
	if (place && place->block.count > 0 && place->block.storage == storage)
	{
		*value = place->block.first;
		place->block.first = (int64) ((uint64) place->block.first + (uint64) place->block.increment);
		place->block.count--;
		*nearly_empty = place->next.count == 0 && place->claimed >= AHEAD_COUNT &&
			place->block.count == place->claimed / 4;
		taken = true;
	}
	SpinLockRelease(&bucket->mutex);
	return taken;
}

uint32
sequence_blocks_next_count(Oid seq)
{
	int64		now_us = node_monotonic_us();
	bool		is_distant = node_is_distant();
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);
	int64		count = 0;

	if (place)
	{
		int64		lasts_us = WAITS * (int64) pg_atomic_read_u64(&shared->wait_us);

		if (place->streak >= BUSY_COUNT)
			lasts_us = Max(lasts_us, BUSY_US);
		count = (int64) place->claimed * lasts_us / Max(now_us - place->claimed_us, 1);
		count = Min(count, (int64) place->claimed * (is_distant ? DISTANT_GROWTH : 2));
	}
	SpinLockRelease(&bucket->mutex);
	return (uint32) Min(Max(count, is_distant ? DISTANT_COUNT : 1), MAX_COUNT);
}

bool
sequence_blocks_added_since(Oid seq, int64 since_us)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);
	bool		added = place != NULL && place->claimed_us >= since_us;

	SpinLockRelease(&bucket->mutex);
	return added;
}

void
sequence_blocks_note_ahead(Oid seq, uint64 moves)
{
	pg_atomic_write_u64(&shared->ahead_moves, moves);
	pg_atomic_write_u64(&shared->ahead_seq, word_of(object_here(seq)));
	pg_atomic_write_u64(&shared->ahead_sent_us, (uint64) node_monotonic_us());
}

Oid
sequence_blocks_last_ahead(int64 *sent_us)
{
	uint64		word;

	*sent_us = (int64) pg_atomic_read_u64(&shared->ahead_sent_us);
	word = pg_atomic_read_u64(&shared->ahead_seq);
	return word == word_of(object_here((Oid) word)) ? (Oid) word : InvalidOid;
}

bool
sequence_blocks_ahead_is_open(Oid seq)
{
	return pg_atomic_read_u64(&shared->ahead_seq) == word_of(object_here(seq)) &&
		!sequence_blocks_moved_since(seq, pg_atomic_read_u64(&shared->ahead_moves));
}

void
sequence_blocks_note_wait(int64 wait_us)
{
	pg_atomic_write_u64(&shared->wait_us, (uint64) wait_us);
}

void
sequence_blocks_announce(const SequenceBlock *block)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(block->seq, &bucket);

	if (place)
		place->coming = *block;
	SpinLockRelease(&bucket->mutex);
}

/* The value before the block if that ends at `last`, otherwise `last`. */
static int64
before_block(const SequenceBlock *block, Oid storage, int64 last)
{
	uint64		before = (uint64) block->first - (uint64) block->increment;

	return block->storage == storage && before + block->count * (uint64) block->increment == (uint64) last ? (int64) before : last;
}

int64
sequence_blocks_last_taken(Oid seq, Oid storage, int64 claimed)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);
	int64		last = claimed;

	if (place)
	{
		last = before_block(&place->coming, storage, last);
		last = before_block(&place->next, storage, last);
		last = before_block(&place->block, storage, last);
	}
	SpinLockRelease(&bucket->mutex);
	return last;
}

void
sequence_blocks_add(const SequenceBlock *block)
{
	int64		now_us = node_monotonic_us();
	Bucket	   *bucket;
	Place	   *place = lock_place(block->seq, &bucket);

	if (place == NULL)
	{
		place = &bucket->places[0];
		for (int i = 1; i < PLACES && place->block.seq.oid != InvalidOid; i++)
			if (bucket->places[i].block.seq.oid == InvalidOid || bucket->places[i].claimed_us < place->claimed_us)
				place = &bucket->places[i];
		place->block.count = place->next.count = 0;
		place->streak = 0;
	}
	if (place->block.count > 0 && place->block.storage == block->storage)
		place->next = *block;
	else
	{
		place->block = *block;
		place->next.count = 0;
	}
	place->streak = block->count + (now_us - place->claimed_us < 2 * BUSY_US ? place->streak : 0);
	place->coming.count = 0;
	place->claimed = block->count;
	place->claimed_us = now_us;
	SpinLockRelease(&bucket->mutex);
}

void
sequence_blocks_drop(Oid seq)
{
	Bucket	   *bucket;
	Place	   *place;

	if (!OidIsValid(seq))
	{
		for (int i = 0; i < BUCKETS; i++)
		{
			bucket = &shared->buckets[i];
			SpinLockAcquire(&bucket->mutex);
			memset(bucket->places, 0, sizeof(bucket->places));
			SpinLockRelease(&bucket->mutex);
		}
		return;
	}
	place = lock_place(object_here(seq), &bucket);
	if (place)
		place->block.count = place->next.count = place->coming.count = 0;
	SpinLockRelease(&bucket->mutex);
}

void
sequence_blocks_forget_database(DatabaseNumber database)
{
	for (Bucket *bucket = shared->buckets; bucket < shared->buckets + BUCKETS; bucket++)
	{
		SpinLockAcquire(&bucket->mutex);
		for (Place *place = bucket->places; place < bucket->places + PLACES; place++)
			if (place->block.seq.database == database)
				memset(place, 0, sizeof(*place));
		SpinLockRelease(&bucket->mutex);
	}
}

uint64
sequence_blocks_moves(void)
{
	return pg_atomic_read_u64(&shared->moves);
}

void
sequence_blocks_note_move(Oid seq)
{
	/* The index comes first, so that a session which counts this move also finds its index. */
	pg_atomic_write_u64(&shared->last_move_index[move_mark_of(seq)], node_applied_index() + 1);
	(void) pg_atomic_exchange_u64(&shared->last_move[move_mark_of(seq)], pg_atomic_add_fetch_u64(&shared->moves, 1));
}

bool
sequence_blocks_moved_since(Oid seq, uint64 moves)
{
	pg_read_barrier();			/* after the caller has read the applied index */
	return pg_atomic_read_u64(&shared->last_move[move_mark_of(seq)]) > moves;
}

bool
sequence_blocks_moved_above(Oid seq, uint64 index)
{
	pg_read_barrier();			/* after the caller has counted the moves */
	return pg_atomic_read_u64(&shared->last_move_index[move_mark_of(seq)]) > index;
}
