/*-------------------------------------------------------------------------
 *
 * recheck.h
 *		Certifying a write set against one entry, without the map.
 *
 * Plain C. A write set that no entry up to some index conflicts with may take
 * that index as the snapshot index of all its older keys: the verdict on the
 * rest of the log is then the verdict on all of it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RECHECK_H
#define PGQ_RECHECK_H

#include "entry/writeset.h"

/* UINT64_MAX if there is no key. */
extern uint64_t recheck_lowest_snapshot(const WsReader *keys);

/* The lowest snapshot index of this key; 0 if it is not there. */
extern uint64_t recheck_snapshot_of(const WsReader *keys, uint64_t key);

/* Would the map refuse `keys` because of entry `index`? Then *key is one that both use. */
extern bool recheck_conflicts(const WsReader *keys, const WsReader *entry, uint64_t index, uint64_t *key);

/* The same for the keys from *place on, which begins at 0 and is moved behind the one found. */
extern bool recheck_next_conflict(const WsReader *keys, const WsReader *entry, uint64_t index, uint32_t *place, uint64_t *key);

/* Raise the snapshot indexes below `index` to it, in a well-formed header and its keys. */
extern void recheck_advance(uint8_t *head, uint64_t index);

/* The same for these keys only, which are sorted. NULL: for all. */
extern void recheck_advance_some(uint8_t *head, uint64_t index, const uint64_t *keys, uint32_t nkeys);

#endif							/* PGQ_RECHECK_H */
