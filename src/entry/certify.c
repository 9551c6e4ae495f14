/*-------------------------------------------------------------------------
 *
 * certify.c
 *		The certification map; see certify.h.
 *
 * Keys are stored in generations of hash tables, and added only to the current
 * one. When it has its share of keys, a new generation starts, generations
 * older than one full share are dropped, and the floor rises accordingly. Keys
 * are thus never moved or deleted individually, and most lookups take one
 * probe. An entry with more than half a share of keys gets a generation of its
 * own that does not count toward the limit, so that it does not evict what
 * running transactions need. The very first generation is a small one: a few
 * thousand keys would touch all pages of a whole share.
 *
 * The tables use open addressing with linear probing. A slot is empty if both
 * its indexes are zero, so any 64-bit key can be stored. We prefetch an
 * entry's slots, so that the cache misses in a large map overlap.
 *
 * An entry that we cannot process (malformed, from a newer version, or with
 * more than MAX_ENTRY_KEYS keys) is treated as having used every key: the map
 * is emptied and the floor set to that entry. Running out of memory is handled
 * the same way, so the worst outcome is a refused transaction.
 *
 * When an entry is added incrementally, its generation and space are reserved
 * at its first key, and no other entry's keys are interleaved.
 *
 *-------------------------------------------------------------------------
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "entry/certify.h"
#include "entry/writeset.h"
#include "lib/bytes.h"

#define PREFETCH_AHEAD	12
#define MIN_KEYS		64
#define MIN_XACT_IDS		16
#define MAX_ENTRY_KEYS	(16 * 1024 * 1024)	/* a quarter of a gigabyte to half
											 * of one */
#define GENERATIONS		8		/* two, and those of entries that are large */
#define FIRST_KEYS		40000	/* of the very first generation */
#define LARGE_SHARES	8		/* keys in these, beside the largest one */

typedef struct Slot
{
	uint64_t	key;			/* first, for compare_uint64s() */
	uint64_t	exclusive;		/* index of the last use in this mode, or 0 */
	uint64_t	shared;
} Slot;

typedef struct Generation
{
	Slot	   *slots;			/* NULL: empty */
	uint32_t	mask;			/* slots - 1 */
	uint32_t	shift;
	uint32_t	count;
	uint32_t	capacity;
	bool		large;			/* made for one entry with more keys than half
								 * a share */
	uint64_t	first;			/* covers the entries from here on */
	uint64_t	highest;		/* no index in it is above this */
} Generation;

/* An entry whose keys are not all noted. */
typedef struct Backlog
{
	struct Backlog *next;
	uint64_t	index;
	RaftBuf    *payload;
	WsReader	rd;
	uint32_t	noted;			/* keys */
} Backlog;

/* A check that continues in the next iteration. */
typedef struct Check
{
	const void *payload;		/* NULL: none */
	size_t		len;
	RaftXactId	xact_id;
	uint64_t	version;		/* of the map when it began */
	uint32_t	checked;		/* keys */
	WsReader	rd;
} Check;

typedef struct XactIdSlot
{
	uint64_t	index;
	RaftXactId	xact_id;
} XactIdSlot;

struct CertMap
{
	uint32_t	share;			/* keys of one generation */
	Generation	gens[GENERATIONS];	/* newest first; [0] is the current one */
	int			ngens;
	uint64_t	floor;			/* snapshot indexes below cannot be certified */
	uint64_t	version;		/* changes whenever a verdict could change */
	uint32_t	budget;			/* keys that this iteration may still look at */
	Backlog    *backlog;		/* in log order */
	Backlog   **backlog_tail;
	Check		check;

	/* transaction ids: a ring in log order, and where in it each one stands */
	XactIdSlot *ring;
	uint32_t	ring_size;
	uint32_t	ring_start;
	uint32_t	ring_count;
	uint32_t   *where;			/* ring position + 1, or 0 if empty */
	uint32_t	where_mask;
	uint64_t	xact_ids_floor;
};

static uint32_t
power_of_two(uint32_t n)
{
	uint32_t	p = 1;

	while (p < n)
		p <<= 1;
	return p;
}

/* ---------- lifecycle ---------- */

CertMap *
cert_create(uint32_t max_keys, uint32_t max_xact_ids)
{
	CertMap    *map = calloc(1, sizeof(CertMap));

	if (map == NULL)
		return NULL;
	if (max_keys < MIN_KEYS)
		max_keys = MIN_KEYS;
	if (max_keys > UINT32_MAX / 4)
		max_keys = UINT32_MAX / 4;
	if (max_xact_ids < MIN_XACT_IDS)
		max_xact_ids = MIN_XACT_IDS;
	if (max_xact_ids > UINT32_MAX / 4)
		max_xact_ids = UINT32_MAX / 4;

	map->backlog_tail = &map->backlog;
	map->budget = UINT32_MAX;
	map->share = max_keys / 2;
	map->gens[0].first = 1;
	map->ngens = 1;
	map->xact_ids_floor = 1;

	map->ring_size = max_xact_ids;
	map->where_mask = power_of_two(2 * max_xact_ids) - 1;
	map->ring = malloc((size_t) map->ring_size * sizeof(XactIdSlot));
	map->where = calloc((size_t) map->where_mask + 1, sizeof(uint32_t));
	if (map->ring == NULL || map->where == NULL)
	{
		cert_free(map);
		return NULL;
	}
	return map;
}

/* Entries from `from` on. */
static void
drop_backlog(CertMap *map, uint64_t from)
{
	Backlog   **at = &map->backlog;
	Backlog    *item;

	while (*at != NULL && (*at)->index < from)
		at = &(*at)->next;
	map->backlog_tail = at;
	item = *at;
	*at = NULL;
	while (item != NULL)
	{
		Backlog    *next = item->next;

		raft_buf_unref(item->payload);
		free(item);
		item = next;
	}
}

void
cert_free(CertMap *map)
{
	if (map == NULL)
		return;
	drop_backlog(map, 0);
	for (int i = 0; i < map->ngens; i++)
		free(map->gens[i].slots);
	free(map->ring);
	free(map->where);
	free(map);
}

/* ---------- keys ---------- */

static inline uint32_t
slot_of(const Generation *gen, uint64_t key)
{
	return (uint32_t) (((key ^ key >> 31) * UINT64_C(0x9e3779b97f4a7c15)) >> gen->shift);
}

static inline const Slot *
find_slot(const Generation *gen, uint64_t key)
{
	if (gen->slots == NULL)
		return NULL;
	if (gen->large)
		return bsearch(&key, gen->slots, gen->count, sizeof(Slot), compare_uint64s);
	for (uint32_t i = slot_of(gen, key);; i = (i + 1) & gen->mask)
	{
		const Slot *slot = &gen->slots[i];

		if ((slot->exclusive | slot->shared) == 0)
			return NULL;
		if (slot->key == key)
			return slot;
	}
}

/* A large generation is a sorted array: the keys of its one entry arrive in order. */
static inline void
append_key(Generation *gen, WsKey key, uint64_t index)
{
	if (gen->count == 0 || gen->slots[gen->count - 1].key != key.key)
		gen->slots[gen->count++].key = key.key;
	if (key.exclusive)
		gen->slots[gen->count - 1].exclusive = index;
	else
		gen->slots[gen->count - 1].shared = index;
}

static inline void
note_key(Generation *gen, WsKey key, uint64_t index)
{
	for (uint32_t i = slot_of(gen, key.key);; i = (i + 1) & gen->mask)
	{
		Slot	   *slot = &gen->slots[i];

		if ((slot->exclusive | slot->shared) == 0)
		{
			slot->key = key.key;
			gen->count++;
			assert(gen->count <= gen->mask);
		}
		else if (slot->key != key.key)
			continue;
		if (key.exclusive && slot->exclusive < index)
			slot->exclusive = index;
		if (!key.exclusive && slot->shared < index)
			slot->shared = index;
		return;
	}
}

static inline void
prefetch_key(const CertMap *map, const WsReader *rd, uint32_t i)
{
	const Generation *gen = &map->gens[0];

	if (i < rd->nkeys && gen->slots != NULL && !gen->large)
		__builtin_prefetch(&gen->slots[slot_of(gen, ws_read_key(rd, i).key)]);
}

/* All keys; entries are covered from `first` on. */
static void
drop_generations(CertMap *map, uint64_t first)
{
	for (int i = 0; i < map->ngens; i++)
		free(map->gens[i].slots);
	memset(map->gens, 0, sizeof(map->gens));
	map->gens[0].first = first;
	map->ngens = 1;
}

static void
raise_floor(CertMap *map, uint64_t floor)
{
	if (map->floor < floor)
		map->floor = floor;
}

/* Entry `index` may have used any key. */
static void
forget_all(CertMap *map, uint64_t index)
{
	map->version++;
	drop_generations(map, index + 1);
	raise_floor(map, index);
}

/* How many generations stay behind a new one. */
static int
generations_to_keep(const CertMap *map)
{
	uint64_t	large = 0;

	for (int i = 0; i < map->ngens && i < GENERATIONS - 1; i++)
	{
		if (!map->gens[i].large)
		{
			/*
			 * a share that was cut short by a large entry does not cover
			 * enough
			 */
			if (map->gens[i].count > map->share / 2)
				return i + 1;
			continue;
		}
		large += map->gens[i].count;
		if (i > 0 && large > (uint64_t) map->share * LARGE_SHARES)
			return i;
	}
	return map->ngens < GENERATIONS ? map->ngens : GENERATIONS - 1;
}

/* The current generation is full; entry `index` is the first of a new one. */
static void
next_generation(CertMap *map, uint64_t index)
{
	int			keep = generations_to_keep(map);

	for (int i = keep; i < map->ngens; i++)
		free(map->gens[i].slots);
	memmove(&map->gens[1], &map->gens[0], sizeof(Generation) * (size_t) keep);
	memset(&map->gens[0], 0, sizeof(Generation));
	map->ngens = keep + 1;
	raise_floor(map, map->gens[keep].first - 1);
	map->gens[0].first = index;
}

/* Room for the keys of entry `index`. False: it has too many, or no memory. */
static bool
make_room(CertMap *map, const WsReader *rd, uint64_t index)
{
	Generation *gen = &map->gens[0];
	bool		large = rd->nkeys > map->share / 2;

	if (rd->nkeys > MAX_ENTRY_KEYS)
		return false;
	if (large || gen->large || (uint64_t) gen->count + rd->nkeys > gen->capacity)
	{
		if (gen->slots != NULL)
			next_generation(map, index);
		gen->large = large;
	}
	if (gen->slots == NULL)
	{
		bool		is_small = map->ngens == 1 && rd->nkeys <= FIRST_KEYS && FIRST_KEYS < map->share / 2;
		uint32_t	capacity = is_small ? FIRST_KEYS : map->share;
		uint32_t	slots = large ? rd->nkeys : power_of_two(capacity + capacity / 2);

		gen->capacity = capacity;
		gen->mask = slots - 1;
		gen->shift = 64 - (uint32_t) __builtin_ctz(slots);
		gen->slots = calloc(slots, sizeof(Slot));
		if (gen->slots == NULL)
			return false;
	}
	if (gen->highest < index)
		gen->highest = index;
	return true;
}

/* Keys [from, to) of entry `index`, for which there is room. */
static void
note_keys(CertMap *map, const WsReader *rd, uint32_t from, uint32_t to, uint64_t index)
{
	map->version++;
	for (uint32_t i = from; i < from + PREFETCH_AHEAD; i++)
		prefetch_key(map, rd, i);
	for (uint32_t i = from; i < to; i++)
	{
		prefetch_key(map, rd, i + PREFETCH_AHEAD);
		if (map->gens[0].large)
			append_key(&map->gens[0], ws_read_key(rd, i), index);
		else
			note_key(&map->gens[0], ws_read_key(rd, i), index);
	}
}

static void
note_entry(CertMap *map, const WsReader *rd, uint64_t index)
{
	if (rd->nkeys == 0)
		return;
	if (make_room(map, rd, index))
		note_keys(map, rd, 0, rd->nkeys, index);
	else
		forget_all(map, index);
}

/* Take some of this iteration's budget, and return the amount. */
static uint32_t
certify_spend(CertMap *map, uint32_t wanted)
{
	uint32_t	granted = wanted < map->budget ? wanted : map->budget;

	map->budget -= granted;
	return granted;
}

static void
process_backlog(CertMap *map)
{
	Backlog    *item;

	while ((item = map->backlog) != NULL && map->budget > 0)
	{
		uint32_t	n;

		if (item->noted == 0 && !make_room(map, &item->rd, item->index))
		{
			forget_all(map, item->index);
			item->noted = item->rd.nkeys;
		}
		n = certify_spend(map, item->rd.nkeys - item->noted);
		note_keys(map, &item->rd, item->noted, item->noted + n, item->index);
		item->noted += n;
		if (item->noted < item->rd.nkeys)
			return;
		map->backlog = item->next;
		if (map->backlog == NULL)
			map->backlog_tail = &map->backlog;
		raft_buf_unref(item->payload);
		free(item);
	}
}

/* Process the whole backlog now. */
static void
catch_up(CertMap *map)
{
	uint32_t	budget = map->budget;

	map->budget = UINT32_MAX;
	while (map->backlog != NULL)
	{
		process_backlog(map);
		map->budget = UINT32_MAX;
	}
	map->budget = budget;
}

bool
cert_begin_iteration(CertMap *map, uint32_t keys)
{
	map->budget = keys;
	process_backlog(map);
	return map->backlog != NULL;
}

/* The last use of this key that blocks it, or 0. */
static inline uint64_t
later_use(const Slot *slot, WsKey key)
{
	uint64_t	last;

	if (slot == NULL)
		return 0;
	last = slot->exclusive;
	if (key.exclusive && slot->shared > last)
		last = slot->shared;
	return last > key.snapshot_index ? last : 0;
}

/* Keys [from, to) against the map. False: *conflict says why. */
static bool
check_keys(const CertMap *map, const WsReader *rd, uint32_t from, uint32_t to,
		   CertConflict *conflict)
{
	for (uint32_t i = from; i < from + PREFETCH_AHEAD; i++)
		prefetch_key(map, rd, i);
	for (uint32_t i = from; i < to; i++)
	{
		WsKey		key = ws_read_key(rd, i);
		uint64_t	later = 0;

		prefetch_key(map, rd, i + PREFETCH_AHEAD);
		if (key.snapshot_index < map->floor)
		{
			conflict->index = map->floor;
			conflict->reason = "the transaction began too long ago to be checked";
			return false;
		}
		/* the newest one that has a later use has the latest */
		for (int g = 0; g < map->ngens && later == 0; g++)
			if (map->gens[g].highest > key.snapshot_index)
				later = later_use(find_slot(&map->gens[g], key.key), key);
		if (later != 0)
		{
			conflict->key = key.key;
			conflict->index = later;
			conflict->reason = "a row or table was changed by a transaction that committed first";
			return false;
		}
	}
	return true;
}

CertVerdict
cert_check_some(CertMap *map, RaftXactId xact_id, const void *payload, size_t len,
				CertConflict *conflict)
{
	Check	   *check = &map->check;
	uint32_t	upto;

	memset(conflict, 0, sizeof(*conflict));
	if (check->payload != payload || check->len != len ||
		!raft_xact_id_equal(check->xact_id, xact_id) || check->version != map->version)
	{
		check->payload = NULL;
		if (!ws_read_open(&check->rd, payload, len))
		{
			conflict->reason = check->rd.error;
			return CERT_REFUSED;
		}
		if (check->rd.kind != WS_KIND_TRANSACTION || check->rd.nkeys == 0)
			return CERT_PASSED; /* Lock entries are certified by the lock
								 * state instead. */
		check->checked = 0;
	}
	if (map->backlog != NULL)
		return CERT_UNFINISHED;
	check->payload = payload;
	check->len = len;
	check->xact_id = xact_id;
	check->version = map->version;
	upto = check->checked + certify_spend(map, check->rd.nkeys - check->checked);
	if (!check_keys(map, &check->rd, check->checked, upto, conflict))
	{
		check->payload = NULL;
		return CERT_REFUSED;
	}
	check->checked = upto;
	if (upto < check->rd.nkeys)
		return CERT_UNFINISHED;
	check->payload = NULL;
	return CERT_PASSED;
}

/* ---------- transaction ids ---------- */

static inline uint32_t
xact_id_hash(RaftXactId xact_id)
{
	uint64_t	h = (xact_id.counter >> 3) * UINT64_C(0x9e3779b97f4a7c15);

	h ^= ((uint64_t) xact_id.node << 32 | xact_id.incarnation) * UINT64_C(0xc2b2ae3d27d4eb4f);
	h ^= h >> 29;
	h *= UINT64_C(0xbf58476d1ce4e5b9);

	/*
	 * eight consecutive ids share a cache line, with room between them for
	 * others
	 */
	return (uint32_t) (h >> 32) ^ (uint32_t) (xact_id.counter & 7) << 1;
}

/* Where in `where` this transaction id stands, or the empty place where it would. */
static uint32_t
xact_id_place(const CertMap *map, RaftXactId xact_id)
{
	uint32_t	i = xact_id_hash(xact_id) & map->where_mask;

	while (map->where[i] != 0 &&
		   !raft_xact_id_equal(map->ring[map->where[i] - 1].xact_id, xact_id))
		i = (i + 1) & map->where_mask;
	return i;
}

/* Close the gap so that no probe sequence is broken. */
static void
remove_place(CertMap *map, uint32_t hole)
{
	uint32_t	i = hole;

	for (;;)
	{
		uint32_t	home;

		i = (i + 1) & map->where_mask;
		if (map->where[i] == 0)
			break;
		home = xact_id_hash(map->ring[map->where[i] - 1].xact_id) & map->where_mask;
		/* may it move back to the hole without passing its home? */
		if (((i - home) & map->where_mask) >= ((i - hole) & map->where_mask))
		{
			map->where[hole] = map->where[i];
			hole = i;
		}
	}
	map->where[hole] = 0;
}

static void
forget_xact_id(CertMap *map, uint32_t ring_place)
{
	uint32_t	place = xact_id_place(map, map->ring[ring_place].xact_id);

	/* a later entry with the same transaction id may have taken its place */
	if (map->where[place] == ring_place + 1)
		remove_place(map, place);
}

static void
note_xact_id(CertMap *map, uint64_t index, RaftXactId xact_id)
{
	uint32_t	ring_place;
	uint32_t	place;

	if (map->ring_count == map->ring_size)
	{
		forget_xact_id(map, map->ring_start);
		map->xact_ids_floor = map->ring[map->ring_start].index + 1;
		map->ring_start = (map->ring_start + 1) % map->ring_size;
		map->ring_count--;
	}
	ring_place = (map->ring_start + map->ring_count) % map->ring_size;
	place = xact_id_place(map, xact_id);
	map->ring[ring_place].index = index;
	map->ring[ring_place].xact_id = xact_id;
	map->where[place] = ring_place + 1;
	map->ring_count++;
}

uint64_t
cert_find_xact_id(const CertMap *map, RaftXactId xact_id)
{
	uint32_t	ring_place = map->where[xact_id_place(map, xact_id)];

	return ring_place == 0 ? 0 : map->ring[ring_place - 1].index;
}

RaftXactId
cert_xact_id_at(const CertMap *map, uint64_t index)
{
	RaftXactId	none = {0};
	uint32_t	low = 0;
	uint32_t	high = map->ring_count;

	/* the ring is in log order, with gaps */
	while (low < high)
	{
		uint32_t	middle = low + (high - low) / 2;
		const XactIdSlot *slot = &map->ring[(map->ring_start + middle) % map->ring_size];

		if (slot->index == index)
			return slot->xact_id;
		if (slot->index < index)
			low = middle + 1;
		else
			high = middle;
	}
	return none;
}

uint64_t
cert_xact_ids_floor(const CertMap *map)
{
	return map->xact_ids_floor;
}

/* ---------- the log moves ---------- */

void
cert_appended(CertMap *map, uint64_t index, RaftXactId xact_id,
			  const void *payload, size_t len)
{
	WsReader	rd;

	assert(index > 0);
	catch_up(map);
	if (ws_read_open(&rd, payload, len) && !(rd.flags & WS_FLAG_BARRIER))
		note_entry(map, &rd, index);
	else
		forget_all(map, index);
	note_xact_id(map, index, xact_id);
}

void
cert_appended_some(CertMap *map, uint64_t index, RaftXactId xact_id, RaftBuf *payload)
{
	WsReader	rd;
	Backlog    *item;

	if (!ws_read_open(&rd, payload->data, payload->len) || (rd.flags & WS_FLAG_BARRIER) ||
		(map->backlog == NULL && rd.nkeys <= map->budget) ||
		(item = malloc(sizeof(Backlog))) == NULL)
	{
		cert_appended(map, index, xact_id, payload->data, payload->len);
		(void) certify_spend(map, rd.nkeys);
		return;
	}
	note_xact_id(map, index, xact_id);
	if (rd.nkeys == 0)
	{
		free(item);
		return;
	}
	item->next = NULL;
	item->index = index;
	item->payload = raft_buf_ref(payload);
	item->rd = rd;
	item->noted = 0;
	*map->backlog_tail = item;
	map->backlog_tail = &item->next;
	process_backlog(map);
}

/*
 * Undo truncated entries. We no longer know when their keys were last used
 * before, only that it was before `from`, so we clamp to that. Leaving the
 * higher index would refuse every user of the key until the log has grown that
 * long again, which never happens if all transactions need the key.
 */
static void
clamp_generation(Generation *gen, uint64_t from)
{
	if (gen->first > from)
		gen->first = from;
	if (gen->slots == NULL || gen->highest < from)
		return;
	gen->highest = from - 1;
	for (size_t i = 0; i <= gen->mask; i++)
	{
		Slot	   *slot = &gen->slots[i];

		if (slot->exclusive >= from)
			slot->exclusive = from - 1;
		if (slot->shared >= from)
			slot->shared = from - 1;
	}
}

void
cert_truncated(CertMap *map, uint64_t from)
{
	map->version++;
	drop_backlog(map, from);
	if (from <= 1)
	{
		/* an index of zero would empty slots in the middle of a probe */
		drop_generations(map, 1);
		map->floor = 0;
	}
	else
	{
		for (int i = 0; i < map->ngens; i++)
			clamp_generation(&map->gens[i], from);
		if (map->floor >= from)
			map->floor = from - 1;
	}
	while (map->ring_count > 0)
	{
		uint32_t	last = (map->ring_start + map->ring_count - 1) % map->ring_size;

		if (map->ring[last].index < from)
			break;
		forget_xact_id(map, last);
		map->ring_count--;
	}
}

void
cert_set_floor(CertMap *map, uint64_t first)
{
	assert(first > 0);
	map->version++;
	raise_floor(map, first - 1);
	if (map->xact_ids_floor < first)
		map->xact_ids_floor = first;
	if (map->gens[0].first < first)
		map->gens[0].first = first;
}

uint64_t
cert_floor(const CertMap *map)
{
	return map->floor;
}
