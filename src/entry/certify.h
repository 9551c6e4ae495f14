/*-------------------------------------------------------------------------
 *
 * certify.h
 *		The certification map: which key was used last at which log index, and
 *		which recent transaction ids are in the log. Plain C, no postgres.h: lives in the
 *		Raft worker's private memory and in the unit tests.
 *
 * Built from the entries as they are appended, on every member, so that a new
 * leader already has it. Bounded: when the key table is full, the oldest half
 * of what it covers is dropped and `floor` rises; a key with a snapshot index below the
 * floor cannot be certified and is refused.
 *
 * Rule (doc/architecture.md, Certification): an exclusive use conflicts with any later use,
 * a shared use with a later exclusive one; later = at an index above the snapshot index.
 * After a truncated suffix keys that were used in it count as used right before
 * it: that can only refuse a transaction that would have passed, and only for a
 * moment. Transaction ids are removed exactly.
 *
 * In pieces: a transaction of a million keys must not keep the worker from its
 * heartbeats. cert_begin_iteration() allows a number of keys, which are noted
 * (backlog first, in log order) and checked until it is used up.
 *
 *	- An entry whose keys are not all noted is in the backlog, and nothing that
 *	  has keys passes a check before the backlog is empty. Transaction ids are never late.
 *	- A check that was not finished continues where it stopped only if nothing was
 *	  noted and nothing was cut off meanwhile; otherwise it begins again. So what
 *	  passes has been compared with the map as it is, all of it. The caller
 *	  appends nothing with keys while a check is in progress, or it takes longer.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CERTIFY_H
#define PGQ_CERTIFY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "raft/raft.h"

typedef struct CertMap CertMap;

typedef struct CertConflict
{
	uint64_t	key;			/* 0: snapshot index below the floor, or
								 * malformed */
	uint64_t	index;			/* the later use */
	const char *reason;			/* static text */
} CertConflict;

extern CertMap *cert_create(uint32_t max_keys, uint32_t max_xact_ids);
extern void cert_free(CertMap *map);

typedef enum CertVerdict
{
	CERT_PASSED,
	CERT_REFUSED,				/* *conflict has the reason */
	CERT_UNFINISHED				/* ask again in the next iteration */
} CertVerdict;

/* A new loop iteration, of at most so many keys. True: there is a backlog even so. */
extern bool cert_begin_iteration(CertMap *map, uint32_t keys);

/*
 * May this payload be appended? Malformed or of an unknown kind: no. One check
 * at a time continues over several iterations; the payload of a transaction id stays
 * where it is meanwhile, or the check begins again.
 */
extern CertVerdict cert_check_some(CertMap *map, RaftXactId xact_id, const void *payload,
								   size_t len, CertConflict *conflict);

/* The same, at once and as a whole. */
extern bool cert_check(CertMap *map, const void *payload, size_t len, CertConflict *conflict);

/* Entry `index` was appended. Noted at once and as a whole. */
extern void cert_appended(CertMap *map, uint64_t index, RaftXactId xact_id,
						  const void *payload, size_t len);

/* The same; its keys may have to wait for another iteration. */
extern void cert_appended_some(CertMap *map, uint64_t index, RaftXactId xact_id, RaftBuf *payload);

/* Entries at and above `from` were cut off. */
extern void cert_truncated(CertMap *map, uint64_t from);

/* Nothing below `first` is known (start-up, snapshot). */
extern void cert_set_floor(CertMap *map, uint64_t first);

extern uint64_t cert_find_xact_id(const CertMap *map, RaftXactId xact_id);

/* The transaction id of a recent entry; all zero when it is not known (any more). */
extern RaftXactId cert_xact_id_at(const CertMap *map, uint64_t index);
extern uint64_t cert_xact_ids_floor(const CertMap *map);
extern uint64_t cert_floor(const CertMap *map);

#endif							/* PGQ_CERTIFY_H */
