/*-------------------------------------------------------------------------
 *
 * held.h
 *		The keys that prepared transactions hold until they are decided.
 *
 * Plain C. Like the certification map, every member's Raft worker keeps this
 * as entries are appended. The map refuses what was concurrent with a prepare
 * entry; this refuses what comes between that entry and its decision.
 *
 * A prepare entry can be older than the log. So after held_restart() the set is
 * incomplete until the caller has passed the older ones to held_restore().
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_HELD_H
#define PGQ_HELD_H

#include "entry/certify.h"
#include "entry/writeset.h"

/* Reasons for a refusal. They travel between members. The first is followed by the gid. */
#define HELD_KEY_IS_HELD	"held by prepared transaction "
#define HELD_GID_IN_USE		"the identifier is in use"
#define HELD_TOO_MANY		"too many transactions are prepared"
#define HELD_IS_DECIDED		"the transaction is decided already"

typedef struct HeldXact HeldXact;

/* All zero: empty and complete. */
typedef struct HeldSet
{
	HeldXact   *newest;
	uint64_t	lacks_below;	/* prepare entries below this are missing; 0: none */
} HeldSet;

typedef struct HeldConflict
{
	CertConflict cause;			/* its index must commit before the refusal is final */
	WsString	gid;			/* of the holder of cause.key, unless that is 0 */
} HeldConflict;

/* The gid in a reason that begins with HELD_KEY_IS_HELD; otherwise NULL. */
extern const char *held_holder(const char *reason);

/* Is this a COMMIT or ROLLBACK PREPARED? Its keys need no certification: they were held. */
extern bool held_is_decision(const void *payload, size_t len);

/* May the payload be appended, as entry `index`? CERT_UNFINISHED: the set is incomplete. */
extern CertVerdict held_check(const HeldSet *set, uint64_t index, const void *payload, size_t len, HeldConflict *conflict);

extern void held_appended(HeldSet *set, uint64_t index, const void *payload, size_t len);
extern void held_truncated(HeldSet *set, uint64_t from);
extern void held_committed(HeldSet *set, uint64_t index);

/* Entries follow from `first` on. */
extern void held_restart(HeldSet *set, uint64_t first);

/*
 * Add a prepare entry that was undecided at some committed index from
 * lacks_below - 1 on. After the last one, the caller resets lacks_below.
 * False: out of memory, or the entry cannot be read. The set then stays incomplete.
 */
extern bool held_restore(HeldSet *set, uint64_t index, const void *payload, size_t len);

/*
 * held_restore() needs an entry only up to the end of its first record. This makes a copy of that
 * part an entry of its own, whose header promises neither further records nor a trailer.
 */
extern void held_close_head(void *head);

#endif							/* PGQ_HELD_H */
