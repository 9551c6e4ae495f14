/*-------------------------------------------------------------------------
 *
 * table_digest.h
 *		What quorum.verify needs of table_digest.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DIGEST_H
#define PGQ_DIGEST_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "utils/array.h"
#include "utils/relcache.h"

#include "compare/table_part.h"

typedef struct Digest
{
	uint64		rows;
	uint64		first;
	uint64		second;
} Digest;

/*
 * Of the table as the current snapshot shows it, partitions included: one for
 * each key range, one more than there are bounds. bounds may be NULL. With a part, only that is
 * read, and the function gives up if a statement waits for its lock.
 */
extern Digest *digest_table(Oid relid, const TablePart *part, ArrayType *bounds, int *ndigests);

/* The bytes of rows, in text form, that this process has digested. */
extern int64 digest_bytes;

extern Oid	digest_range_index(Relation rel);
extern char *digest_out(const Digest *digest);
extern bool digest_in(const char *text, Digest *digest);

/* Appends the digests of digest_table(), each behind a blank; or DIGEST_FAILED and the error. */
#define DIGEST_FAILED "no digest: "
extern void digest_append(StringInfo to, Oid relid, const TablePart *part, ArrayType *bounds);

#endif							/* PGQ_DIGEST_H */
