/*-------------------------------------------------------------------------
 *
 * skip_entry.h
 *		quorum.skip_entry: the way out where an entry of the log cannot be applied.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SKIP_ENTRY_H
#define PGQ_SKIP_ENTRY_H

#include "postgres.h"

/*
 * In the apply worker, which cannot apply entry `index`: does a later one say that
 * this member is to skip it? Looks through a bounded part of the log behind
 * it, and continues there at the next call. Does not throw.
 */
extern bool skip_is_ordered(uint64 index);

#endif							/* PGQ_SKIP_ENTRY_H */
