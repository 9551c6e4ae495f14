/*-------------------------------------------------------------------------
 *
 * release_lock.c
 *		Locks of relations that a decided transaction does not need any more.
 *
 * PostgreSQL keeps the lock of a table that was read until the transaction ends.
 * No key stands for it, so an earlier entry may change that table's definition and
 * need it exclusively, while the transaction waits to commit behind that entry.
 * Nothing of it is going to look at the table again: portals are closed, deferred
 * triggers have run, and the proposal is decided. So it releases the lock.
 *
 * Not where rows were written or locked: their lock keeps a rewrite of the table
 * from losing them. On replicated tables such a transaction carries the table's
 * key, and an earlier entry that excludes it would have refused it.
 *
 * Only on request of the Raft worker (apply_conflict.c): to release all of them
 * before each proposal would cost every transaction what few need.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "apply/apply.h"
#include "capture/capture.h"
#include "compat.h"
#include "capture/keys_internal.h"
#include "tables/tables.h"
#include "capture/writeset_build.h"
#include "session/session.h"

/* The strongest mode in which this process holds the relation's lock. */
static LOCKMODE
strongest_held(const LOCKTAG *tag)
{
	LOCKMODE	mode = AccessExclusiveLock;

	while (mode > NoLock && !compat_lock_held_by_me(tag, mode))
		mode--;
	return mode;
}

static bool
may_have_changed(Oid relid, LOCKMODE held)
{
	Relation	rel = try_relation_open(relid, NoLock);
	Oid			table = relid;
	bool		changed = false;
	uint32		table_id;
	Oid			found;
	KeyKind		kind;

	if (rel == NULL)
		return false;
	switch (rel->rd_rel->relkind)
	{
		case RELKIND_INDEX:
			/* its table is locked, too, unless it is being dropped */
			table = rel->rd_index->indrelid;
			/* FALLTHROUGH */
		case RELKIND_RELATION:
		case RELKIND_MATVIEW:
			if (table != relid)
			{
				relation_close(rel, NoLock);
				rel = try_relation_open(table, NoLock);
				if (rel == NULL)
					return false;
			}
			table_id = tables_id_of(rel);
			if (table_id == 0)
				changed = held > AccessShareLock;
			else
				changed = writeset_find_key(keys_of_member(keys_seed(table_id, 'T'), node_id()), &found, &found, &kind);
			break;
		default:				/* without rows of its own */
			break;
	}
	relation_close(rel, NoLock);
	return changed;
}

/* So that all locks are the transaction's; a closed portal may have left some. */
static void
gather_locks(ResourceOwner owner)
{
	for (ResourceOwner child = compat_first_child(owner); child; child = compat_next_child(child))
	{
		Assert(ResourceOwnerGetParent(child) == owner);
		gather_locks(child);
		CurrentResourceOwner = child;
		LockReassignCurrentOwner(NULL, 0);
	}
}

void
release_read_locks(Oid relid)
{
	ResourceOwner saved = CurrentResourceOwner;
	LOCKTAG		tag;
	LOCKMODE	held;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	held = strongest_held(&tag);
	/* stronger ones come from schema changes and LOCK TABLE, which have keys */
	if (held == NoLock || held > RowExclusiveLock || may_have_changed(relid, held))
		return;
	gather_locks(TopTransactionResourceOwner);
	CurrentResourceOwner = TopTransactionResourceOwner;
	for (LOCKMODE mode = held; mode > NoLock; mode--)
		while (compat_lock_held_by_me(&tag, mode) && LockRelease(&tag, mode, false))
			;
	CurrentResourceOwner = saved;
}

bool
conflict_decided_must_abort(void)
{
	Oid			relid = conflict_take_release_request();

	if (OidIsValid(relid))
		release_read_locks(relid);
	return conflict_is_victim();
}
