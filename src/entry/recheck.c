/*-------------------------------------------------------------------------
 *
 * recheck.c
 *		See recheck.h.
 *
 *-------------------------------------------------------------------------
 */
#include "entry/recheck.h"
#include "lib/bytes.h"

uint64_t
recheck_lowest_snapshot(const WsReader *keys)
{
	uint64_t	lowest = UINT64_MAX;

	for (uint32_t i = 0; i < keys->nkeys; i++)
	{
		WsKey		key = ws_read_key(keys, i);

		if (key.snapshot_index < lowest)
			lowest = key.snapshot_index;
	}
	return lowest;
}

static inline uint64_t
key_at(const WsReader *rd, uint32_t i)
{
	return get_u64(rd->data + WS_HEADER_SIZE + (size_t) i * WS_KEY_SIZE);
}

/* The first place from `low` on whose key is not below this one. */
static uint32_t
place_of_key(const WsReader *rd, uint32_t low, uint64_t key)
{
	uint32_t	high = rd->nkeys;

	while (low < high)
	{
		uint32_t	middle = low + (high - low) / 2;

		if (key_at(rd, middle) < key)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

uint64_t
recheck_snapshot_of(const WsReader *keys, uint64_t key)
{
	uint32_t	place = place_of_key(keys, 0, key);

	/* Of two uses, the shared one is first, and older. */
	return place < keys->nkeys && key_at(keys, place) == key ? ws_read_key(keys, place).snapshot_index : 0;
}

/* Each side skips to the other's next key, so a few keys cost little beside a million. */
bool
recheck_next_conflict(const WsReader *keys, const WsReader *entry, uint64_t index, uint32_t *place, uint64_t *key)
{
	uint32_t	mine = *place;
	uint32_t	theirs = 0;

	while (mine < keys->nkeys && (theirs = place_of_key(entry, theirs, key_at(keys, mine))) < entry->nkeys)
	{
		WsKey		use = ws_read_key(keys, mine);

		if (key_at(entry, theirs) != use.key)
		{
			mine = place_of_key(keys, mine, key_at(entry, theirs));
			continue;
		}

		/* either side can have a key twice, shared and exclusive */
		for (uint32_t i = theirs; i < entry->nkeys && key_at(entry, i) == use.key; i++)
		{
			if (index > use.snapshot_index && (use.exclusive || ws_read_key(entry, i).exclusive))
			{
				*key = use.key;
				*place = mine + 1;
				return true;
			}
		}
		mine++;
	}
	return false;
}

bool
recheck_conflicts(const WsReader *keys, const WsReader *entry, uint64_t index, uint64_t *key)
{
	uint32_t	place = 0;

	return recheck_next_conflict(keys, entry, index, &place, key);
}

void
recheck_advance(uint8_t *head, uint64_t index)
{
	recheck_advance_some(head, index, NULL, 0);
}

void
recheck_advance_some(uint8_t *head, uint64_t index, const uint64_t *keys, uint32_t nkeys)
{
	WsReader	old = {.data = head,.nkeys = get_u32(head + 4),.max_snapshot_index = get_u64(head + 16)};
	uint64_t	highest = old.max_snapshot_index > index ? old.max_snapshot_index : index;
	uint32_t	next = 0;

	/*
	 * A snapshot index is stored as its distance from the highest one. That may rise, so every key
	 * has to be written again, chosen or not. Both arrays are sorted by key.
	 */
	for (uint32_t i = 0; i < old.nkeys; i++)
	{
		WsKey		key = ws_read_key(&old, i);

		while (next < nkeys && keys[next] < key.key)
			next++;
		if (key.snapshot_index < index && (keys == NULL || (next < nkeys && keys[next] == key.key)))
			key.snapshot_index = index;
		(void) ws_write_key(head + WS_HEADER_SIZE + (size_t) i * WS_KEY_SIZE, key, highest);
	}
	put_u64(head + 16, highest);
}
