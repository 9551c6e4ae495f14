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
 * While members take turns (sequence_turn.c), a block would only be recalled. A
 * claim then has one value for each call that waits, unless a statement draws many.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "storage/spin.h"

#include "features/sequence/sequence_blocks.h"
#include "lib/shared_part.h"
#include "node/node.h"
#include "node/writer/writer.h"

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

#define LOGGED_COUNT	32		/* the values that PostgreSQL's nextval() logs in advance */
#define DISTANT_COUNT	32
#define DISTANT_GROWTH	16

#define BULK_DRAWS		2		/* a statement that has drawn so many values ... */
#define BULK_GROWTH		16		/* ... claims this multiple of them in its turn */

/* The first member in a queue may have to wait for the end of a lease before it claims. */
#define QUEUE_PATIENCE_US	(SEQUENCE_LEASE_US * 3 / 2)

typedef struct Place
{
	SequenceBlock block;		/* what is left of it; OID 0: free */
	SequenceBlock next;			/* count 0: none */
	SequenceBlock coming;		/* its claim is being applied; count 0: none */
	uint32		claimed;		/* values of the newest claim */
	int64		claimed_us;
	uint64		streak;			/* values of all claims since the last pause */

	/* For ordered draws. */
	SequenceTurn turn;
	bool		is_open;		/* otherwise only calls from before granted_us may take values */
	int64		granted_us;		/* no value here is of a claim that was outdated by then */
	uint32		promised;		/* values for the calls that have waited for the claim */
	int64		rival_us;		/* when another member's last entry was applied */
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
	pg_atomic_uint64 leased_us; /* about the last draw from an open block; a hint */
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
	pg_atomic_init_u64(&shared->leased_us, 0);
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

/* The same, but makes a place if there is none. */
static Place *
lock_or_make_place(DatabaseObject seq, int64 now_us, Bucket **bucket)
{
	Place	   *place = lock_place(seq, bucket);

	if (place)
		return place;
	place = &(*bucket)->places[0];
	for (int i = 1; i < PLACES; i++)	/* the time of a free place is 0 */
		if ((*bucket)->places[i].turn.claimed_us < place->turn.claimed_us)
			place = &(*bucket)->places[i];
	*place = (Place) {.block.seq = seq,.turn = {.holder = HOLDER_UNKNOWN,.claimed_us = now_us}};
	return place;
}

/* Goes on to the next block if the first is used up. */
static bool
has_values(Place *place, Oid storage)
{
	if (place->block.count == 0 && place->next.count > 0)
	{
		place->block = place->next;
		place->next.count = 0;
	}
	return place->block.count > 0 && place->block.storage == storage;
}

static void
skip_values(SequenceBlock *block, uint32 count)
{
	Assert(count <= block->count);
	block->first = (int64) ((uint64) block->first + count * (uint64) block->increment);
	block->count -= count;
}

/*
 * Is it certain that no other member had returned a later value when the call began? The time of
 * the taking does not matter, so a process may be stopped between any two steps.
 */
static bool
is_in_order(const Place *place, const SequenceDraw *draw)
{
	if (!place->is_open)
		return draw->begun_us <= place->granted_us;
	return draw->begun_us < Max(place->granted_us, draw->fresh_us) + SEQUENCE_LEASE_US;
}

bool
sequence_blocks_take(SequenceDraw *draw)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(draw->seq), &bucket);
	bool		taken = place && has_values(place, draw->storage) &&
		(!draw->is_ordered || is_in_order(place, draw));
	bool		is_leased = taken && draw->is_ordered && place->is_open;

	if (taken)
	{
		draw->value = place->block.first;
		skip_values(&place->block, 1);
		if (place->promised > 0)
			place->promised--;
		draw->nearly_empty = place->next.count == 0 && place->claimed >= AHEAD_COUNT &&
			place->block.count == place->claimed / 4 && (!draw->is_ordered || is_leased);
	}
	SpinLockRelease(&bucket->mutex);
	if (is_leased && !sequence_blocks_leased_since(draw->begun_us - SEQUENCE_LEASE_US))
		pg_atomic_write_u64(&shared->leased_us, (uint64) draw->begun_us);
	return taken;
}

bool
sequence_blocks_has_open(const SequenceDraw *draw)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(draw->seq), &bucket);
	bool		has_open = place && place->is_open && has_values(place, draw->storage);

	SpinLockRelease(&bucket->mutex);
	return has_open;
}

bool
sequence_blocks_leased_since(int64 since_us)
{
	return (int64) pg_atomic_read_u64(&shared->leased_us) > Max(since_us, 0);
}

uint32
sequence_blocks_next_count(const SequenceDraw *draw, uint32 waiting)
{
	int64		now_us = node_monotonic_us();
	bool		is_distant = node_is_distant();
	bool		is_writer = writer_is_here();
	int64		waits_us = WAITS * (int64) pg_atomic_read_u64(&shared->wait_us);
	Bucket	   *bucket;
	Place	   *place = lock_or_make_place(object_here(draw->seq), now_us, &bucket);
	int64		lasts_us = place->streak >= BUSY_COUNT ? Max(waits_us, BUSY_US) : waits_us;
	int64		count = (int64) place->claimed * lasts_us / Max(now_us - place->claimed_us, 1);

	count = Min(count, (int64) place->claimed * (is_distant ? DISTANT_GROWTH : 2));
	count = Max(count, is_distant ? DISTANT_COUNT : 1);

	/* Otherwise each INSERT into a table that is seldom written would wait for two commits. */
	if (is_writer)
		count = Max(count, Min(place->claimed * 2, LOGGED_COUNT));
	if (waiting > 0)
	{
		place->promised = waiting;
		if (place->rival_us > Min(place->claimed_us, Max(now_us - waits_us, 0)))
			count = draw->in_statement >= BULK_DRAWS ? (int64) draw->in_statement * BULK_GROWTH : 1;
	}
	SpinLockRelease(&bucket->mutex);
	return (uint32) Min(Max(count, waiting), MAX_COUNT);
}

void
sequence_blocks_note_grant(Oid seq, int64 sent_us)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);

	if (place)
		place->granted_us = sent_us;
	SpinLockRelease(&bucket->mutex);
}

SequenceTurn
sequence_blocks_turn(Oid seq)
{
	int64		now_us = node_monotonic_us();
	Bucket	   *bucket;
	SequenceTurn turn = lock_or_make_place(object_here(seq), now_us, &bucket)->turn;

	SpinLockRelease(&bucket->mutex);
	if (now_us >= turn.queue_until_us)
		turn.nqueued = 0;
	return turn;
}

static void
set_holder(SequenceTurn *turn, uint32 holder)
{
	turn->holder = holder;
	turn->is_recalled = false;
	turn->unused.count = 0;
}

void
sequence_blocks_end_turn(Oid seq, const SequenceTurn *turn)
{
	Bucket	   *bucket;
	Place	   *place = lock_place(object_here(seq), &bucket);

	if (place && place->turn.claimed_us == turn->claimed_us)
		set_holder(&place->turn, HOLDER_NONE);
	SpinLockRelease(&bucket->mutex);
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

static void
add_block(Place *place, SequenceStep step, const SequenceBlock *block, int64 now_us)
{
	/* What is left of a closed block was for calls that have given up. */
	bool		keeps_rest = step == STEP_CLAIM || (step == STEP_OPEN_CLAIM && place->is_open);

	if (keeps_rest && place->block.count > 0 && place->block.storage == block->storage)
		place->next = *block;
	else
	{
		place->block = *block;
		place->next.count = 0;
	}
	place->is_open = step == STEP_OPEN_CLAIM;
	place->streak = block->count + (now_us - place->claimed_us < 2 * BUSY_US ? place->streak : 0);
	place->coming.count = 0;
	place->claimed = block->count;
	place->claimed_us = now_us;
}

/*
 * Closes an open block, and notes the values at its end as unused. The calls that have waited
 * for the claim keep theirs, since a member that is recalled at once would never get any.
 */
static void
close_block(Place *place, Oid storage)
{
	SequenceBlock *unused = &place->turn.unused;
	const SequenceBlock *next = &place->next;

	if (!place->is_open)
		return;
	place->is_open = false;
	if (!has_values(place, storage))
		return;
	*unused = place->block;
	place->block.count = Min(place->block.count, place->promised);
	skip_values(unused, place->block.count);
	if (next->count > 0)
	{
		SequenceBlock end = *unused;

		skip_values(&end, end.count);
		if (end.first == next->first)
			unused->count += next->count;
		else
			*unused = *next;
	}
	place->next.count = 0;
}

/* A claim takes its member out of the queue, with those before it, which have missed their turn. */
static void
update_queue(SequenceTurn *turn, uint32 node, bool has_claimed, int64 now_us)
{
	int			at = 0;

	if (now_us >= turn->queue_until_us)
		turn->nqueued = 0;
	while (at < turn->nqueued && turn->queue[at] != node)
		at++;
	if (at == 0 || (has_claimed && at < turn->nqueued))
		turn->queue_until_us = now_us + QUEUE_PATIENCE_US;
	if (has_claimed && at < turn->nqueued)
	{
		turn->nqueued -= at + 1;
		memmove(turn->queue, turn->queue + at + 1, turn->nqueued * sizeof(uint32));
	}
	else if (!has_claimed && at == turn->nqueued && at < TURN_QUEUE)
		turn->queue[turn->nqueued++] = node;
}

void
sequence_blocks_follow(SequenceStep step, uint32 node, const SequenceBlock *block)
{
	int64		now_us = node_monotonic_us();
	bool		is_rival = node != node_id();
	Bucket	   *bucket;
	Place	   *place = lock_or_make_place(block->seq, now_us, &bucket);
	SequenceTurn *turn = &place->turn;

	if (is_rival)
		place->rival_us = now_us;
	switch (step)
	{
		case STEP_CLAIM:
		case STEP_OPEN_CLAIM:
		case STEP_CLOSED_CLAIM:
			if (block->count > 0)
				add_block(place, step, block, now_us);
			else
				close_block(place, block->storage);

			/* Without an order, any number of members can have blocks. */
			set_holder(turn, step == STEP_CLAIM ? HOLDER_UNKNOWN :
					   step == STEP_OPEN_CLAIM ? node : HOLDER_NONE);
			turn->claimed_us = Max(now_us, turn->claimed_us + 1);
			update_queue(turn, node, true, now_us);
			break;
		case STEP_RECALL:
			close_block(place, block->storage);
			turn->is_recalled = turn->holder != HOLDER_NONE;
			/* FALLTHROUGH */
		case STEP_QUEUE:
			update_queue(turn, node, false, now_us);
			break;
		case STEP_RELEASE:
			if (turn->holder == node)
				set_holder(turn, HOLDER_NONE);
			break;
		case STEP_SET:
			place->block.count = place->next.count = place->coming.count = turn->unused.count = 0;
			break;
	}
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
