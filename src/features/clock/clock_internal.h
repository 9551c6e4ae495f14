/*-------------------------------------------------------------------------
 *
 * clock_internal.h
 *		Single functions that the files of this folder share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FEATURE_CLOCK_INTERNAL_H
#define PGQ_FEATURE_CLOCK_INTERNAL_H

#include "postgres.h"

#include "node/node.h"

/* watermark_commit.c: members of Feature. */
extern void watermark_before_seal(void);
extern void watermark_decided(const NodeAnswer *answer);
extern void watermark_transaction_end(bool is_commit);

/* hlc_io.c: ERROR 22008 unless within the type's range. */
extern void hlc_check_range(int64 physical_us);

#endif							/* PGQ_FEATURE_CLOCK_INTERNAL_H */
