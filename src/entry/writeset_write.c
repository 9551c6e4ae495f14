/*-------------------------------------------------------------------------
 *
 * writeset_write.c
 *		Writing the header and the keys of a write set. Plain C; the format is in writeset.h.
 *
 *-------------------------------------------------------------------------
 */
#include "entry/writeset.h"
#include "lib/bytes.h"

uint8_t *
ws_write_header(uint8_t *to, uint16_t flags, uint32_t nkeys, uint32_t nrecords, uint32_t database,
				uint64_t max_snapshot_index)
{
	*to++ = WS_VERSION;
	*to++ = WS_KIND_TRANSACTION;
	to = put_int(to, flags, 2);
	to = put_u32(to, nkeys);
	to = put_u32(to, nrecords);
	to = put_u32(to, database);
	return put_u64(to, max_snapshot_index);
}

uint8_t *
ws_write_key(uint8_t *to, WsKey key, uint64_t max_snapshot_index)
{
	uint64_t	delta = max_snapshot_index - key.snapshot_index;

	if (delta > WS_MAX_DELTA)
		delta = WS_MAX_DELTA;
	return put_u32(put_u64(to, key.key), (uint32_t) delta << 1 | (key.exclusive ? 1 : 0));
}
