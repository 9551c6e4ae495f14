/*-------------------------------------------------------------------------
 *
 * early_unlock.c
 *		See early_unlock.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/resowner.h"

#include "compat.h"
#include "pg/early_unlock.h"

/*
 * Children of a resource owner. Its struct is private to resowner.c, but has begun
 * with these three since 8.0, and nothing else leads to the locks of a portal that
 * was closed by COMMIT.
 */
typedef struct ResourceOwnerLinks
{
	ResourceOwner parent;
	ResourceOwner firstchild;
	ResourceOwner nextchild;
} ResourceOwnerLinks;

#define first_child(owner) (((const ResourceOwnerLinks *) (owner))->firstchild)
#define next_child(owner) (((const ResourceOwnerLinks *) (owner))->nextchild)

LOCKMODE
early_unlock_mode_held(Oid relid)
{
	LOCKMODE	mode = AccessExclusiveLock;
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	while (mode > NoLock && !compat_lock_held_by_me(&tag, mode))
		mode--;
	return mode;
}

/* Reassign all locks to the transaction; closed portals may still own some. */
static void
gather_locks(ResourceOwner owner)
{
	for (ResourceOwner child = first_child(owner); child; child = next_child(child))
	{
		Assert(ResourceOwnerGetParent(child) == owner);
		gather_locks(child);
		CurrentResourceOwner = child;
		LockReassignCurrentOwner(NULL, 0);
	}
}

void
early_unlock(LOCKTAG tag)
{
	ResourceOwner saved = CurrentResourceOwner;

	gather_locks(TopTransactionResourceOwner);
	CurrentResourceOwner = TopTransactionResourceOwner;
	for (LOCKMODE mode = AccessExclusiveLock; mode > NoLock; mode--)
		while (compat_lock_held_by_me(&tag, mode) && LockRelease(&tag, mode, false))
			;
	CurrentResourceOwner = saved;
}

void
early_unlock_relation(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	early_unlock(tag);
}
