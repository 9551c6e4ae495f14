/*-------------------------------------------------------------------------
 *
 * skip_entry.h
 *		quorum.skip_entry(): the last resort for an entry that cannot be
 *		applied.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SKIP_ENTRY_H
#define PGQ_SKIP_ENTRY_H

#include "postgres.h"

/*
 * Does a later entry tell this member to skip entry `index`? Searches a
 * bounded part of the log, resuming at the next call. Does not throw.
 */
extern bool skip_is_ordered(uint64 index);

#endif							/* PGQ_SKIP_ENTRY_H */
