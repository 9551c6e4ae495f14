/*-------------------------------------------------------------------------
 *
 * cover.c
 *		See cover.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/commit_queue.h"
#include "lib/shared_part.h"
#include "node/version.h"
#include "node/writer.h"
#include "pg/early_unlock.h"
#include "rows/capture.h"
#include "rows/cover.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

/* Each of the first two conflicts with the other, and not with itself. */
#define RELYING_MODE	ShareLock
#define CHANGING_MODE	RowExclusiveLock
#define EXCLUDING_MODE	ExclusiveLock

typedef struct CoverShared
{
	pg_atomic_uint64 lockless_index;	/* entries up to here may have lost their locks */
	pg_atomic_uint64 decision_index;	/* the last decision on such a one */
	pg_atomic_uint64 foreign_index; /* about the last with users' rows of another member */
} CoverShared;

static CoverShared *shared = NULL;

void
cover_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum cover", sizeof(CoverShared)))
		return;
	node_init_index(&shared->lockless_index);
	node_init_index(&shared->decision_index);
	node_init_index(&shared->foreign_index);
}

/* ---------- while the transaction runs ---------- */

bool
cover_applies(void)
{
	if (writeset_contents.cover == COVER_UNDECIDED)
		writeset_contents.cover = writer_is_here() ? COVER_BY_LOCKS : COVER_NONE;
	return writeset_contents.cover != COVER_NONE;
}

bool
cover_is_complete(void)
{
	return writer_is_here() && pg_atomic_read_u64(&shared->foreign_index) <= writer_since();
}

static uint64
twin_of(uint64 key)
{
	return keys_mix(key, 'W');
}

/* The lock table is small. */
static bool
may_lock_twin(void)
{
	return writeset_contents.twin_locks < max_locks_per_xact;
}

void
cover_lock_twin(uint64 key, Twin twin)
{
	LOCKTAG		tag = commit_queue_tag(QUEUE_OF_TWIN, (uint32) key);

	Assert(twin == TWIN_RELIES || twin == TWIN_EXCLUDES);
	if (!cover_applies() || !may_lock_twin())
		return;

	/* Two that did so at COMMIT would wait for each other. */
	if (compat_lock_held_by_me(&tag, CHANGING_MODE) && LockRelease(&tag, CHANGING_MODE, false))
		twin = TWIN_EXCLUDES;
	if (commit_queue_lock(QUEUE_OF_TWIN, (uint32) key, twin == TWIN_RELIES ? RELYING_MODE : EXCLUDING_MODE, true))
		writeset_contents.twin_locks++;
}

static void
add_twin(uint64 key, uint64 snapshot_index, uint32 origin, Twin twin)
{
	MemoryContext old;

	if ((twin & TWIN_RELIES) != 0)
	{
		LOCKTAG		tag = commit_queue_tag(QUEUE_OF_TWIN, (uint32) key);

		/* It is too late to wait for a change. */
		if (may_lock_twin() && LockAcquire(&tag, RELYING_MODE, false, true) == LOCKACQUIRE_OK)
			writeset_contents.twin_locks++;
		writeset_add_key(twin_of(key), false, snapshot_index, origin);
	}
	if (twin == TWIN_RELIES)
		return;
	writeset_add_key(twin_of(key), true, twin == TWIN_EXCLUDES ? snapshot_index : node_applied_index() + KEYS_ABOVE_ALL, origin);
	old = MemoryContextSwitchTo(writeset_context());
	writeset_contents.changed_twins = lappend_oid(writeset_contents.changed_twins, (uint32) key);
	MemoryContextSwitchTo(old);
}

void
cover_add_key(uint64 key, bool exclusive, uint64 snapshot_index, uint32 origin, Twin twin)
{
	if (cover_applies())
	{
		if (twin != TWIN_NONE)
			add_twin(key, snapshot_index, origin, twin);
		origin = writeset_covered_origin(origin);
	}
	writeset_add_key(key, exclusive, snapshot_index, origin);
}

void
cover_add_twin(uint64 key, uint64 snapshot_index, Twin twin)
{
	if (cover_applies() && twin != TWIN_NONE)
		add_twin(key, snapshot_index, writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), twin);
}

bool
cover_has_lock(Oid relid, LOCKMODE at_least)
{
	return early_unlock_mode_held(relid) >= at_least;
}

void
cover_require_table(Oid relid)
{
	if (cover_applies() && !cover_has_lock(relid, ShareLock))
		writeset_contents.cover = COVER_LACKS_LOCK;
}

/* ---------- at its end ---------- */

/* A prepared transaction keeps none of these locks: others may rely on the old state until its decision. */
void
cover_before_commit(bool prepares)
{
	ListCell   *lc;

	if (!cover_applies() || writeset_contents.changed_twins == NIL)
		return;
	list_sort(writeset_contents.changed_twins, list_oid_cmp);
	list_deduplicate_oid(writeset_contents.changed_twins);

	/* The long waits come first, while we are in no queue that others would have to join. */
	foreach(lc, writeset_contents.changed_twins)
	{
		if (!commit_queue_lock(QUEUE_OF_TWIN, lfirst_oid(lc), CHANGING_MODE, false))
			return;
	}
	foreach(lc, prepares ? NIL : writeset_contents.changed_twins)
	{
		if (may_lock_twin() && commit_queue_lock(QUEUE_OF_TWIN, lfirst_oid(lc), CHANGING_MODE, true))
			writeset_contents.twin_locks++;
	}
}

static bool
may_be_lockless(uint64 index)
{
	pg_read_barrier();
	return index <= pg_atomic_read_u64(&shared->lockless_index) || index <= node_start_index();
}

/* Any member may decide a prepared transaction; cover_note_prepared() has looked at its origin. */
bool
cover_prepared_kept_locks(uint64 index)
{
	return !may_be_lockless(index) && index > pg_atomic_read_u64(&shared->decision_index);
}

bool
cover_kept_locks(uint64 index, uint32 node, const WsReader *entry)
{
	return (entry->flags & WS_FLAG_PREPARED) != 0 ? cover_prepared_kept_locks(index) : node == node_id() && !may_be_lockless(index);
}

bool
cover_has_key(uint64 key, uint16 flags)
{
	const KeyOrigin *origin = writeset_origin_of(key);

	if (origin != NULL && origin->kind == KEY_MEMBER && (flags & WS_FLAG_PREPARED) != 0)
		return published_cluster_version() >= PGQ_V1_2;
	if (origin == NULL || (flags & WS_FLAG_COVERED) == 0 || !cover_applies() || writeset_contents.cover != COVER_BY_LOCKS)
		return false;
	switch (origin->kind)
	{
		case KEY_TABLE:
		case KEY_MEMBER:
		case KEY_ROW:
		case KEY_IDENTITY:
		case KEY_UNIQUE:
		case KEY_INEXACT:
			/* The extension adds keys for rows of its own that it has not locked. */
			return OidIsValid(origin->relid) && !tables_is_own_namespace(get_rel_namespace(origin->relid));
		default:
			return origin->is_covered;
	}
}

/* ---------- applying ---------- */

static void
note_lockless(void)
{
	uint64		index = node_commit_index();
	uint64		known = pg_atomic_read_u64(&shared->lockless_index);

	while (known < index && !pg_atomic_compare_exchange_u64(&shared->lockless_index, &known, index))
		;
}

void
cover_note_applying(const WsReader *entry)
{
	if ((entry->flags & (WS_FLAG_COVERED | WS_FLAG_PREPARED)) != 0)
		note_lockless();
}

/* A native transaction that was made from records lacks the locks of the rows that it has not changed. */
void
cover_note_prepared(uint32 node, const WsPrepared *record)
{
	if (record->action == WS_PREPARE && node != node_id())
		note_lockless();
	else if (record->action == WS_COMMIT_PREPARED && may_be_lockless(record->prepare_index))
		pg_atomic_write_u64(&shared->decision_index, node_commit_index());
}

void
cover_note_rows_of(uint32 node)
{
	if (node != node_id() && node != 0)
		pg_atomic_write_u64(&shared->foreign_index, node_applied_index() + 1);
}
