/*-------------------------------------------------------------------------
 *
 * lock_holds.c
 *		Hold counts of reentrant locks, for quorum.locks.hold_count.
 *
 * A shared hash table, protected by its own lock, has an entry for each grant
 * that a session holds more than once. That session maintains the entry, and
 * removes it when the count drops to one or at exit. If the table is full, the
 * count is merely not shown.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "utils/hsearch.h"

#include "features/lock/lock.h"
#include "features/lock/sql/lock_sql.h"
#include "lib/backend_util.h"
#include "lib/shared_part.h"

#define HOLDS_MAX	4096
#define HOLDS_TRANCHE "pg_quorum lock holds"

typedef struct HoldKey
{
	uint64		token;
	uint64		name;			/* hash of the key */
} HoldKey;

typedef struct Hold
{
	HoldKey		key;
	int64		count;
	int			pid;			/* of the session */
} Hold;

static LWLock *holds_lock = NULL;
static HTAB *holds = NULL;
static int64 mine = 0;			/* entries of this session */
static bool exit_registered = false;

void
lock_holds_shmem_init(void)
{
	HASHCTL		ctl = {.keysize = sizeof(HoldKey),.entrysize = sizeof(Hold)};

	holds = shared_hash("pg_quorum lock hold counts", HOLDS_MAX, &ctl,
						HASH_ELEM | HASH_BLOBS | HASH_FIXED_SIZE);
	if (shared_part(&holds_lock, "pg_quorum lock holds", sizeof(LWLock)))
		LWLockInitialize(holds_lock, LWLockNewTrancheId());
	if (holds_lock != NULL)
		LWLockRegisterTranche(holds_lock->tranche, HOLDS_TRANCHE);
}

static HoldKey
make_key(uint8 type, const char *key, Size len, uint64 token)
{
	return (HoldKey) {token, hash_bytes_extended((const unsigned char *) key, (int) len, type)};
}

static void
at_exit(int code, Datum arg)
{
	if (mine == 0)
		return;
	LWLockAcquire(holds_lock, LW_EXCLUSIVE);
	foreach_hash(Hold, hold, holds)
		if (hold->pid == MyProcPid)
			(void) hash_search(holds, &hold->key, HASH_REMOVE, NULL);
	LWLockRelease(holds_lock);
	mine = 0;
}

/* Set the count. Counts of one or zero are implied, and not stored. */
void
lock_holds_set(const LocalLock *lock, int64 count)
{
	HoldKey		wanted = make_key(lock->name.type, lock->name.key, lock->name.len, lock->token);
	bool		found = false;

	if (count <= 1 && mine == 0)
		return;
	if (!exit_registered)
	{
		before_shmem_exit(at_exit, (Datum) 0);
		exit_registered = true;
	}
	LWLockAcquire(holds_lock, LW_EXCLUSIVE);
	if (count <= 1)
	{
		(void) hash_search(holds, &wanted, HASH_REMOVE, &found);
		mine -= found;
	}
	else
	{
		Hold	   *hold = hash_search(holds, &wanted, HASH_ENTER_NULL, &found);

		if (hold != NULL)
		{
			*hold = (Hold)
			{
				wanted, count, MyProcPid
			};
			mine += !found;
		}
	}
	LWLockRelease(holds_lock);
}

int64
lock_holds_get(uint8 type, const char *key, Size len, uint64 token)
{
	HoldKey		wanted = make_key(type, key, len, token);
	const Hold *hold;
	int64		count = 1;

	LWLockAcquire(holds_lock, LW_SHARED);
	hold = hash_search(holds, &wanted, HASH_FIND, NULL);
	if (hold != NULL)
		count = hold->count;
	LWLockRelease(holds_lock);
	return count;
}
