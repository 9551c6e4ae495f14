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

/* Would the map refuse `keys` because of entry `index`? Then *key is one that both use. */
extern bool recheck_conflicts(const WsReader *keys, const WsReader *entry, uint64_t index, uint64_t *key);

/* Raise the snapshot indexes below `index` to it, in a well-formed header and its keys. */
extern void recheck_advance(uint8_t *head, uint64_t index);

#endif							/* PGQ_RECHECK_H */
