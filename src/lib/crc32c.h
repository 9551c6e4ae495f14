/*-------------------------------------------------------------------------
 *
 * crc32c.h
 *		CRC-32C (Castagnoli) computed incrementally: crc = crc32c_start(); crc
 *		= crc32c_add(crc, data, len) ...; crc32c_finish(crc).
 *
 * TCP's own checksum is 16 bits wide and lets about one damaged segment in
 * 65,000 through; such a frame must never become a log entry.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CRC32C_H
#define PGQ_CRC32C_H

#include <stddef.h>
#include <stdint.h>

static inline uint32_t
pgq_crc32c_start(void)
{
	return 0xFFFFFFFF;
}

extern uint32_t pgq_crc32c_add(uint32_t crc, const void *data, size_t len);

/* The table-driven fallback, exposed for tests. */
extern uint32_t pgq_crc32c_add_table(uint32_t crc, const void *data, size_t len);

static inline uint32_t
pgq_crc32c_finish(uint32_t crc)
{
	return crc ^ 0xFFFFFFFF;
}

#endif							/* PGQ_CRC32C_H */
