/*-------------------------------------------------------------------------
 *
 * lock_local.h
 *		The locks that this session believes it holds.
 *
 * The cluster knows each of a session's locks as one grant with one token. How
 * often it was acquired, and in which scope (session or subtransaction), is
 * tracked only here, as for PostgreSQL's advisory locks.
 *
 * A revoked grant stays here until the session notices, so callers must check
 * the lock tables before relying on one.
 *
 * All state is process-local. Only lock_local_note() and the reservation
 * before it can throw, when out of memory.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_LOCAL_H
#define PGQ_LOCK_LOCAL_H

#include "postgres.h"

#include "lib/ilist.h"
#include "utils/dsa.h"

#include "lib/backend_util.h"

typedef struct LockName
{
	uint8		type;			/* LOCK_KEY_* */
	bool		exclusive;
	uint16		len;
	const char *key;
	bool		is_aside;		/* the holds of a lost grant (lock_lost.c) */
} LockName;

typedef struct LocalLock
{
	LockName	name;			/* hash key; owns its bytes */
	uint64		token;			/* 0: reserved, not granted yet */
	uint64		index;			/* the grant's entry; not in the tables until
								 * applied */
	uint32		log_number;		/* of that entry */
	uint64		other_mode_index;	/* the session's latest grant of this key
									 * in the other mode, or 0 */
	bool		is_watched;		/* by lock_watch.c */
	bool		has_warned;		/* a write has reported its loss */
	bool		has_failed_fence;	/* check_fence() has reported its loss */
	bool		is_loss_reported;	/* by an error or a function's result */
	int64		held_until_us;	/* monotonic: quorum.lock_max_hold is not over
								 * before; 0 if there is none */
	dsa_pointer drop;			/* its preallocated release (lock.h) */
	int64		session_holds;	/* by advisory_lock ... */
	int64		xact_holds;		/* by advisory_xact_lock ..., all levels */
	int64		doubtful_holds; /* of session_holds, if set aside */
	slist_node	link;			/* in the list of those to be released */
	bool		releasing;
} LocalLock;

typedef enum LockScope
{
	LOCK_SCOPE_SESSION,
	LOCK_SCOPE_XACT
} LockScope;

extern LocalLock *lock_local_find(const LockName *name);

/* Any mode, by token; also one that is set aside. */
extern LocalLock *lock_local_by_token(uint8 type, const char *key, Size len, uint64 token);

/*
 * Room for one more hold, so that lock_local_note() cannot fail after a grant; for several keys of one
 * request make room for all of them first.
 */
extern void lock_local_make_room(int holds);
extern void lock_local_reserve(const LockName *name);
extern LocalLock *lock_local_note(const LockName *name, uint64 token, LockScope scope);

/* Forget the lock regardless of its counts. */
extern void lock_local_forget(LocalLock *lock);

/*
 * End a transaction nesting level (1 is the top). If `keep`, its holds pass to
 * the parent. Locks with no holds left are queued for release: see
 * lock_local_releases() and lock_local_next_release().
 */
extern void lock_local_end_level(int level, bool keep);
extern void lock_local_drop_session_holds(uint32 key_types);	/* of these types: 1 <<
																 * LkKeyType */
extern slist_head *lock_local_releases(void);	/* LocalLock.link */
extern LocalLock *lock_local_next_release(void);

extern int64 lock_local_count(void);

/* All of them, in no order. Only an error may end the loop early. */
#define foreach_local_lock(lock) foreach_hash(LocalLock, lock, lock_local_table())

extern HTAB *lock_local_table(void);

#endif							/* PGQ_LOCK_LOCAL_H */
