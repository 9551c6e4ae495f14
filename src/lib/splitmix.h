/*-------------------------------------------------------------------------
 *
 * splitmix.h
 *		SplitMix64 (Steele, Lea and Flood, 2014): a generator and a hash. Plain
 *		C.
 *
 * For code that runs without PostgreSQL or must be reproducible from a seed.
 * Not for secrets. Hashes of lock keys are stored in the log and must never
 * change.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SPLITMIX_H
#define PGQ_SPLITMIX_H

#include <stddef.h>

#include "lib/bytes.h"

#define SPLITMIX_GAMMA	UINT64_C(0x9e3779b97f4a7c15)

static inline uint64_t
splitmix(uint64_t z)
{
	z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
	return z ^ (z >> 31);
}

static inline uint64_t
splitmix_next(uint64_t *state)
{
	return splitmix(*state += SPLITMIX_GAMMA);
}

static inline uint64_t
splitmix_bytes(uint64_t seed, const void *data, size_t len)
{
	uint64_t	h = splitmix(seed ^ len);

	for (size_t at = 0; at < len; at += 8)
		h = splitmix((h ^ get_int((const uint8_t *) data + at, len - at < 8 ? (int) (len - at) : 8)) + SPLITMIX_GAMMA);
	return h;
}

#endif							/* PGQ_SPLITMIX_H */
