/*-------------------------------------------------------------------------
 *
 * lock_local.c
 *		This session's lock counts (see lock_local.h).
 *
 * We keep a hash table of locks, and a stack of the transaction's holds with
 * one element per run of acquisitions of a lock at one nesting level. Ending a
 * level thus examines only its own holds.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "features/lock/lock_local.h"
#include "features/lock/sql/lock_sql.h"
#include "rows/locks/ddl_lock.h"

typedef struct XactHold
{
	LocalLock  *lock;
	int			level;
	int64		count;
} XactHold;

static MemoryContext context = NULL;
static HTAB *locks = NULL;
static XactHold *stack = NULL;
static int	depth = 0;
static int	stack_size = 0;
static slist_head to_release = SLIST_STATIC_INIT(to_release);

static uint32
name_hash(const void *key, Size keysize)
{
	const LockName *name = key;

	return hash_bytes((const unsigned char *) name->key, name->len) ^
		(name->type << 2 | name->is_aside << 1 | name->exclusive);
}

static int
name_compare(const void *a, const void *b, Size keysize)
{
	const LockName *left = a;
	const LockName *right = b;

	return !(left->type == right->type && left->exclusive == right->exclusive &&
			 left->is_aside == right->is_aside &&
			 left->len == right->len && memcmp(left->key, right->key, left->len) == 0);
}

static void
lock_local_create(void)
{
	HASHCTL		ctl = {
		.keysize = sizeof(LockName),.entrysize = sizeof(LocalLock),
		.hash = name_hash,.match = name_compare
	};

	if (locks != NULL)
		return;
	context = AllocSetContextCreate(TopMemoryContext, "pg_quorum locks", ALLOCSET_SMALL_SIZES);
	ctl.hcxt = context;
	locks = hash_create("pg_quorum locks of this session", 16, &ctl,
						HASH_ELEM | HASH_FUNCTION | HASH_COMPARE | HASH_CONTEXT);
}

LocalLock *
lock_local_find(const LockName *name)
{
	return locks ? hash_search(locks, name, HASH_FIND, NULL) : NULL;
}

LocalLock *
lock_local_by_token(uint8 type, const char *key, Size len, uint64 token)
{
	for (int i = 0; i < 4; i++)
	{
		LockName	name = {type,.exclusive = (i & 1) != 0, (uint16) len, key,.is_aside = (i & 2) != 0};
		LocalLock  *lock = lock_local_find(&name);

		if (lock != NULL && lock->token == token)
			return lock;
	}
	return NULL;
}

void
lock_local_make_room(int holds)
{
	lock_local_create();
	if (depth + holds > stack_size)
	{
		int			wanted = Max(stack_size * 2, depth + holds + 16);

		stack = stack ? repalloc_huge(stack, wanted * sizeof(XactHold)) :
			MemoryContextAlloc(context, wanted * sizeof(XactHold));
		stack_size = wanted;
	}
}

void
lock_local_reserve(const LockName *name)
{
	LocalLock  *lock;

	lock_local_make_room(1);
	if (lock_local_find(name) == NULL)
	{
		char	   *bytes = MemoryContextAlloc(context, Max(name->len, 1));

		memcpy(bytes, name->key, name->len);
		lock = hash_search(locks, name, HASH_ENTER, NULL);
		session_has_cluster_locks = true;
		*lock = (LocalLock) {.name = *name,.drop = InvalidDsaPointer};
		/* Point the key at our own copy of the bytes. */
		lock->name.key = bytes;
	}
}

static void
hold_in_xact(LocalLock *lock)
{
	int			level = GetCurrentTransactionNestLevel();

	lock->xact_holds++;
	if (depth > 0 && stack[depth - 1].lock == lock && stack[depth - 1].level == level)
	{
		stack[depth - 1].count++;
		return;
	}
	Assert(depth < stack_size);
	stack[depth].lock = lock;
	stack[depth].level = level;
	stack[depth].count = 1;
	depth++;
}

LocalLock *
lock_local_note(const LockName *name, uint64 token, LockScope scope)
{
	LocalLock  *lock = lock_local_find(name);

	Assert(lock != NULL);
	lock->token = token;
	lock->has_failed_fence = false; /* the session relies on it again */
	if (scope == LOCK_SCOPE_XACT)
		hold_in_xact(lock);
	else
		lock->session_holds++;
	return lock;
}

void
lock_local_forget(LocalLock *lock)
{
	char	   *bytes = unconstify(char *, lock->name.key);
	int			kept = 0;

	if (lock->is_watched)
		lock_watch_end(lock);
	if (lock->xact_holds > 0)
	{
		for (int i = 0; i < depth; i++)
			if (stack[i].lock != lock)
				stack[kept++] = stack[i];
		depth = kept;
	}
	(void) hash_search(locks, &lock->name, HASH_REMOVE, NULL);
	session_has_cluster_locks = lock_local_count() > 0;
	pfree(bytes);
}

static void
put_for_release(LocalLock *lock)
{
	if (lock->session_holds > 0 || lock->xact_holds > 0)
	{
		lock_holds_set(lock, lock->session_holds + lock->xact_holds);
		return;
	}
	if (lock->releasing)
		return;
	lock->releasing = true;
	slist_push_head(&to_release, &lock->link);
}

void
lock_local_end_level(int level, bool keep)
{
	int			first = depth;

	while (first > 0 && stack[first - 1].level >= level)
		first--;
	if (keep && level > 1)
	{
		for (int i = first; i < depth; i++)
			stack[i].level = level - 1;
		return;
	}
	while (depth > first)
	{
		XactHold   *hold = &stack[--depth];

		hold->lock->xact_holds -= hold->count;
		put_for_release(hold->lock);
	}
}

void
lock_local_drop_session_holds(uint32 key_types)
{
	foreach_local_lock(lock)
	{
		if ((key_types & (1u << lock->name.type)) == 0)
			continue;
		lock->session_holds = 0;
		if (lock->name.is_aside)
			lock_local_forget(lock);
		else
			put_for_release(lock);
	}
}

slist_head *
lock_local_releases(void)
{
	return &to_release;
}

LocalLock *
lock_local_next_release(void)
{
	LocalLock  *lock;

	if (slist_is_empty(&to_release))
		return NULL;
	lock = slist_container(LocalLock, link, slist_pop_head_node(&to_release));
	lock->releasing = false;
	return lock;
}

int64
lock_local_count(void)
{
	return locks ? hash_get_num_entries(locks) : 0;
}

HTAB *
lock_local_table(void)
{
	return locks;
}
