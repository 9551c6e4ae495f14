/*-------------------------------------------------------------------------
 *
 * certify.h
 *		The certification map: the last use of each key, and recent transaction
 *		ids.
 *
 * Plain C. Every member's Raft worker builds the map as entries are appended,
 * so a new leader already has it. Its size is bounded: when it is full, the
 * older half is dropped and `floor` rises. A key whose snapshot index is below
 * the floor cannot be certified, and is refused.
 *
 * The rule (doc/internals/architecture.md): an exclusive use conflicts with any use
 * above its snapshot index, and a shared use with any exclusive one. After log
 * truncation, keys of the removed entries count as used just before the
 * truncation point. That can only cause a brief false conflict. Transaction
 * ids are removed exactly.
 *
 * A transaction with a million keys must not delay heartbeats, so the work is
 * incremental. cert_begin_iteration() sets a budget of keys, which is spent
 * first on the backlog, in log order, and then on checks.
 *
 * - An entry whose keys have not all been added is in the backlog. No payload
 *   with keys passes a check until the backlog is empty. Transaction ids are
 *   always added at once.
 * - An unfinished check resumes only if the map has not changed, and otherwise
 *   restarts, so a payload that passes has been compared with the whole
 *   current map. To avoid restarts, the caller appends nothing with keys
 *   during a check.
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

/*
 * Start a loop iteration with a budget of keys. Returns true if a backlog
 * remains.
 */
extern bool cert_begin_iteration(CertMap *map, uint32_t keys);

/*
 * May this payload be appended? Malformed payloads and unknown kinds may not.
 * One check at a time can span iterations; it restarts if the payload moves.
 */
extern CertVerdict cert_check_some(CertMap *map, RaftXactId xact_id, const void *payload,
								   size_t len, CertConflict *conflict);

/* Add all keys of newly appended entry `index` at once. */
extern void cert_appended(CertMap *map, uint64_t index, RaftXactId xact_id,
						  const void *payload, size_t len);

/* Likewise, but keys beyond the budget go to the backlog. */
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
