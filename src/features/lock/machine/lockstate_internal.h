/*-------------------------------------------------------------------------
 *
 * lockstate_internal.h
 *		Internal data structures of the lock state machine.
 *
 *	lockstate.c		grants and leases: what entries do, and undoing them
 *	lockqueue.c		the leader: certifying, the queue, deadlocks
 *	locktime.c		the leader: leases, hold times, delays
 *	lockstate_io.c		from tables, to another process; questions
 *	lockquota.c		how much there may be, in all and of one role
 *
 * Lifetime: keys and owners are counted (refs): by linked grants, by grants
 * that only the journal knows any more, by waiters, by a delay, by a lease.
 * The session that drops the last one frees.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCKSTATE_INTERNAL_H
#define PGQ_LOCKSTATE_INTERNAL_H

#include "lib/splitmix.h"
#include "features/lock/machine/lockstate.h"

/*
 * A circular doubly linked list. An empty head or unlinked node points to
 * itself.
 */
typedef struct Link
{
	struct Link *prev;
	struct Link *next;
} Link;

#define container(type, member, link) \
	((type *) ((char *) (link) - offsetof(type, member)))
/* Visits the items of a list, which are linked by this member. The body may unlink the item. */
#define foreach_item(type, item, member, head) \
	for (type *item = item_after(type, member, head, head), *item##_next; \
		 item != NULL && (item##_next = item_after(type, member, &item->member, head), true); \
		 item = item##_next)

#define item_after(type, member, link, head) \
	((link)->next == (head) ? NULL : container(type, member, (link)->next))

static inline void
link_init(Link *l)
{
	l->prev = l->next = l;
}

static inline bool
link_alone(const Link *l)
{
	return l->next == l;
}

static inline void
link_before(Link *where, Link *l)
{
	l->prev = where->prev;
	l->next = where;
	where->prev->next = l;
	where->prev = l;
}

static inline void
link_remove(Link *l)
{
	l->prev->next = l->next;
	l->next->prev = l->prev;
	link_init(l);
}

/* A hash table. Each item begins with its LkChain. */
typedef struct LkChain
{
	struct LkChain *next;
	uint64_t	hash;
} LkChain;

typedef struct LkTable
{
	LkChain   **buckets;
	uint32_t	mask;
	uint32_t	count;
} LkTable;

#define foreach_with_hash(type, item, table, value) \
	for (type *item = (type *) (table).buckets[(value) & (table).mask]; item != NULL; \
		 item = (type *) item->chain.next)
#define foreach_in_table(type, item, table) \
	for (uint32_t bucket = 0; bucket <= (table).mask; bucket++) \
		foreach_with_hash(type, item, table, bucket)

typedef struct LkKey
{
	LkChain		chain;
	uint32_t	refs;
	Link		holders;		/* LkGrant.by_key */
	Link		waits;			/* LkWait.by_key, first in line first */
	Link		dirty;			/* in LkState.dirty: a request may be
								 * grantable now */
	Link		waited;			/* in LkState.waited: has waiters */
	Link		delayed;		/* in LkState.delayed */
	int64_t		delayed_until_us;
	uint64_t	delay_index;	/* of the entry */
	uint64_t	delay_role;		/* whose quota a delay counts towards */
	uint8_t		type;
	uint16_t	len;
	char		key[];
} LkKey;

/* An incarnation of a member whose sessions hold locks. */
typedef struct LkNode
{
	Link		link;
	uint32_t	node;
	uint32_t	incarnation;
	uint32_t	grants;
	uint32_t	lease_ms;		/* the longest that was promised */
	uint32_t	least_lease_ms; /* the shortest that something was granted
								 * under */
	int64_t		renewed_us;
	uint32_t	idle_ms;		/* see lockidle.c */
	Link		owners;			/* LkOwnerRec.by_node */
} LkNode;

/* A role's quota usage, while it is not zero. */
typedef struct LkRole
{
	LkChain		chain;			/* its hash is the role */
	uint32_t	used;
} LkRole;

typedef struct LkOwnerRec
{
	LkChain		chain;
	uint32_t	refs;
	LkOwner		id;
	LkNode	   *node;			/* sessions that hold something */
	Link		by_node;
	uint32_t	ngrants;
	Link		grants;			/* LkGrant.by_owner, in order of tokens */
	Link		waiters;		/* LkWaiter.by_owner */
	Link		asking;			/* LkWaiter.by_session: for a lease */
	struct LkLease *lease;		/* open */
} LkOwnerRec;

typedef struct LkLease
{
	Link		link;			/* in LkState.leases */
	LkOwnerRec *owner;
	LkLeaseInfo info;
	int64_t		renewed_us;
	uint32_t	idle_ms;		/* see lockidle.c */
} LkLease;

typedef struct LkGrant
{
	Link		by_key;
	Link		by_owner;
	Link		timed;			/* in LkState.timed: has a maximum hold time */
	LkKey	   *key;
	LkOwnerRec *owner;
	LkGrantInfo info;			/* its key points into `key` */
	int64_t		seen_us;		/* when it was appended here, or we began to
								 * lead */
} LkGrant;

typedef struct LkWait
{
	Link		by_key;
	struct LkWaiter *waiter;
	LkKey	   *key;
	uint8_t		mode;
} LkWait;

typedef struct LkWaiter
{
	LkChain		chain;
	Link		link;			/* in LkState.waiters */
	RaftXactId	xact_id;
	uint32_t	from;
	LkOwner		requester;		/* as in the request */
	LkOwnerRec *owner;
	Link		by_owner;
	LkOwnerRec *session;		/* of a request for a lease: the waiting
								 * session */
	Link		by_session;
	int64_t		since_us;
	int64_t		refreshed_us;
	int64_t		check_us;		/* look for a deadlock then; INT64_MAX never */
	int64_t		check_interval_us;
	bool		suspended;		/* its member cannot be reached */
	void	   *data;
	/* while looking for a cycle */
	uint64_t	visit;
	struct LkWaiter *parent;
	LkWait	   *parent_wait;	/* what parent waits for */
	struct LkWaiter *visit_next;
	uint32_t	nwaits;
	LkWait		waits[];
} LkWaiter;

typedef enum UndoKind
{
	UNDO_GRANTED = 1,
	UNDO_GONE,
	UNDO_COUNTED,
	UNDO_LEASE_OPENED,
	UNDO_LEASE_GONE
} UndoKind;

typedef struct Undo
{
	uint64_t	index;
	UndoKind	kind;
	int32_t		delta;			/* COUNTED */
	LkGrant    *grant;
	LkLease    *lease;
} Undo;

/* Requests of starts before this one are refused: they were released. */
typedef struct LkFloor
{
	uint32_t	node;
	uint32_t	incarnation;
	uint64_t	index;
} LkFloor;

#define LK_MAX_FLOORS	64
#define LK_MAX_DOWN		64

struct LkState
{
	LkTable		keys;
	LkTable		owners;
	Link		nodes;
	Link		leases;
	Link		timed;
	Link		delayed;
	uint32_t	ngrants;
	uint32_t	nleases;
	uint32_t	nwaits;
	uint32_t	ndelays;
	int64_t		delay_due_us;	/* the earliest end; may be too early */
	LkTable		roles;
	uint32_t	quota;			/* 0: none */
	uint32_t	role_quota;
	uint64_t	last_index;		/* of a lock entry */
	bool		broken;			/* memory ran out where that could not be
								 * reported */

	Undo	   *journal;		/* [start, end) in log order */
	size_t		undo_start;
	size_t		undo_end;
	size_t		undo_cap;

	bool		leading;
	Link		waiters;		/* in order of since_us */
	LkTable		waiter_table;
	Link		waited;
	Link		dirty;
	uint64_t	visit;
	int64_t		check_us;		/* of the waiters, the earliest; may be too
								 * early */
	int64_t		due_us;			/* of leases and holds, the earliest; may be
								 * too early */
	int64_t		scanned_us;

	LkFloor		floors[LK_MAX_FLOORS];
	int			nfloors;
	uint32_t	down[LK_MAX_DOWN];
	int			ndown;
};

/* lockstate.c */
extern LkGrant *lks_find_grant(const LkState *ls, uint8_t key_type, const char *name, size_t len,
							   uint64_t token);
extern LkGrant *lks_find_held(const LkOwnerRec *owner, const LkKey *key, uint8_t mode);

/* NULL: no memory. */
extern LkGrant *lks_add_grant(LkState *ls, const LkGrantInfo *info, int64_t now_us);
extern LkLease *lks_add_lease(LkState *ls, const LkLeaseInfo *info, int64_t now_us);

/* Is this mode compatible with the locks that other owners hold? */
extern bool lks_fits_holders(const LkKey *key, const LkOwner *owner, uint8_t mode);

/* lockquota.c */
extern void lks_use(LkState *ls, uint64_t role, int32_t change);
extern LkRefusal lks_over_quota(const LkState *ls, uint64_t role, uint32_t more);

/* lockqueue.c */
extern LkWaiter *lks_find_waiter(const LkState *ls, RaftXactId xact_id);

extern bool lks_is_free(const LkState *ls, const LkItem *item, const LkOwner *owner);

/* locktable.c */
extern void lks_due_at(LkState *ls, int64_t at_us);
extern void lks_set_delay(LkState *ls, LkKey *key, uint32_t delay_ms, uint64_t index,
						  int64_t now_us);
extern void lks_end_delay(LkState *ls, LkKey *key);
extern void lks_table_add(LkTable *table, LkChain *item, uint64_t hash);
extern void lks_table_remove(LkTable *table, LkChain *item);
extern LkNode *lks_find_node(const LkState *ls, uint32_t node, uint32_t incarnation);
extern LkOwnerRec *lks_find_session(const LkState *ls, const LkRecord *rec);
extern LkLease *lks_find_lease(const LkState *ls, const uint8_t *id);
extern void lks_mark_dirty(LkState *ls, LkKey *key);
extern LkKey *lks_find_key(const LkState *ls, uint8_t type, const char *key, size_t len);
extern LkKey *lks_get_key(LkState *ls, uint8_t type, const char *key, size_t len);
extern void lks_key_unref(LkState *ls, LkKey *key);
extern LkOwnerRec *lks_find_owner(const LkState *ls, const LkOwner *id);
extern LkOwnerRec *lks_get_owner(LkState *ls, const LkOwner *id);
extern void lks_owner_unref(LkState *ls, LkOwnerRec *owner);

#endif							/* PGQ_LOCKSTATE_INTERNAL_H */
