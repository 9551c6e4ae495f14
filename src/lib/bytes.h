/*-------------------------------------------------------------------------
 *
 * bytes.h
 *		Integers in byte strings: little-endian, unaligned. Plain C.
 *
 * All formats of pg_quorum, on disk and between members, are made of these.
 * Writers return the position after the value. A varint has seven bits a byte,
 * the lowest first, and the top bit set in all but the last.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_BYTES_H
#define PGQ_BYTES_H

#include <stdbool.h>
#include <stdint.h>

#define BYTES_MAX_VARINT	10

/* Unrolled, these loops compile to a single load or store. */
static inline uint8_t *
put_int(void *to, uint64_t value, int bytes)
{
	uint8_t    *p = to;

#pragma GCC unroll 8
	for (int i = 0; i < bytes; i++)
		p[i] = (uint8_t) (value >> (8 * i));
	return p + bytes;
}

static inline uint64_t
get_int(const void *from, int bytes)
{
	const uint8_t *p = from;
	uint64_t	value = 0;

#pragma GCC unroll 8
	for (int i = 0; i < bytes; i++)
		value |= (uint64_t) p[i] << (8 * i);
	return value;
}

static inline uint8_t *
put_u16(void *to, uint16_t value)
{
	return put_int(to, value, 2);
}

static inline uint8_t *
put_u32(void *to, uint32_t value)
{
	return put_int(to, value, 4);
}

static inline uint8_t *
put_u64(void *to, uint64_t value)
{
	return put_int(to, value, 8);
}

static inline uint16_t
get_u16(const void *from)
{
	return (uint16_t) get_int(from, 2);
}

static inline uint32_t
get_u32(const void *from)
{
	return (uint32_t) get_int(from, 4);
}

static inline uint64_t
get_u64(const void *from)
{
	return get_int(from, 8);
}

static inline uint8_t *
put_varint(void *to, uint64_t value)
{
	uint8_t    *p = to;

	while (value >= 0x80)
	{
		*p++ = (uint8_t) (value | 0x80);
		value >>= 7;
	}
	*p++ = (uint8_t) value;
	return p;
}

/* For qsort() and bsearch(), on elements that are or begin with a uint64_t. */
static inline int
compare_uint64s(const void *a, const void *b)
{
	uint64_t	left = *(const uint64_t *) a;
	uint64_t	right = *(const uint64_t *) b;

	return (left > right) - (left < right);
}

#endif							/* PGQ_BYTES_H */
