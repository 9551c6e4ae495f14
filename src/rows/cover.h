/*-------------------------------------------------------------------------
 *
 * cover.h
 *		With one writer: the keys that its local locks cover.
 *
 * Two transactions that have held their locks at the same time, on one server,
 * cannot conflict in what those locks stand for, however coarse their keys are.
 * The leader refuses one all the same. Its session then finds that the key is
 * covered, and proposes again (xact/recertify.c). No key is left out, so all
 * else is certified as usual.
 *
 * Other members run a schema statement again at its place in the log, and so it
 * relies on more than PostgreSQL locks. Such a use of a key has a twin: a second
 * key that is never covered, with a local lock of its own. Correctness rests on
 * the twin; the lock turns most of its refusals into waits.
 *
 * The processes that apply entries write the shared state, without a lock. A
 * crash zeroes it, and ends all transactions that it could concern.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_COVER_H
#define PGQ_COVER_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "entry/entry.h"

extern void cover_shmem_init(void);

/* ---------- while the transaction runs ---------- */

/* Does it run on the only writer? The first answer holds until it ends. */
extern bool cover_applies(void);

/* Is this the only writer, and has no subscription or job of another member written users' tables beside it? */
extern bool cover_is_complete(void);

/* What a use of a key needs beyond PostgreSQL's locks. */
typedef enum Twin
{
	TWIN_NONE = 0,
	TWIN_RELIES = 1,			/* must precede a change that it has not seen */
	TWIN_CHANGES = 2,			/* its COMMIT waits for those that rely on it */
	TWIN_ALTERS = TWIN_RELIES | TWIN_CHANGES,
	TWIN_EXCLUDES = 4			/* waits as well, and must have seen all uses before it */
} Twin;

/* As writeset_add_key(). The origin is that of this key alone. */
extern void cover_add_key(uint64 key, bool exclusive, uint64 snapshot_index, uint32 origin, Twin twin);

/* A twin by itself, where the ordinary keys are too coarse to have one. */
extern void cover_add_twin(uint64 key, uint64 snapshot_index, Twin twin);

/* Takes the lock of TWIN_RELIES or TWIN_EXCLUDES early, so that the snapshot index can follow the wait. */
extern void cover_lock_twin(uint64 key, Twin twin);

extern bool cover_has_lock(Oid relid, LOCKMODE at_least);

/* It changes the table as a whole. Nothing is covered unless it has locked out the table's writers. */
extern void cover_require_table(Oid relid);

/* ---------- at its end ---------- */

extern void cover_before_commit(bool prepares);

/* Was this applied entry made by a session of this server that has kept its locks until then? */
extern bool cover_kept_locks(uint64 index, uint32 node, const WsReader *entry);

/* The same for an entry with WS_FLAG_PREPARED. */
extern bool cover_prepared_kept_locks(uint64 index);

/*
 * May the current transaction ignore the use of this key by such an entry with these flags? While all
 * members write, that holds only for what a claim and a prepared transaction have in common (large/claim.c).
 */
extern bool cover_has_key(uint64 key, uint16 flags);

/* ---------- applying ---------- */

/* Before records of this entry are applied, and so not committed by their own session. */
extern void cover_note_applying(const WsReader *entry);

/* Before an entry with WS_FLAG_PREPARED is applied. */
extern void cover_note_prepared(uint32 node, const WsPrepared *record);

extern void cover_note_rows_of(uint32 node);

#endif							/* PGQ_COVER_H */
