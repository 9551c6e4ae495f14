/*-------------------------------------------------------------------------
 *
 * chunk_compression.h
 *		Compression of a large transaction's chunks, by the server's own lz4.
 *
 * Each member writes a chunk to its log, to a table and to the WAL, and again
 * when it is deleted, so the chunks can take more of the disk's time than the rows.
 *
 * A compressed chunk is 'Z', its length when expanded (u32), and an lz4 block.
 * No record has that type, so only a chunk that begins with a record may be compressed.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CHUNK_COMPRESSION_H
#define PGQ_CHUNK_COMPRESSION_H

#include "postgres.h"

#include "lib/stringinfo.h"

/* Is every member known to run a server that was built with lz4? */
extern bool chunk_compression_is_possible(void);

/* Replaces the contents of "to". False, if it would not be smaller. */
extern bool chunk_compress(const char *data, Size len, StringInfo to);

/* Appends the records of a chunk that begins with one, compressed or not. */
extern void chunk_expand(const char *data, Size len, StringInfo to);

#endif							/* PGQ_CHUNK_COMPRESSION_H */
