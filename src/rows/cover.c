/*-------------------------------------------------------------------------
 *
 * cover.c
 *		With one writer: which conflicts PostgreSQL's own locks have already ruled out.
 *
 * The problem. Certification keys are coarser than PostgreSQL's locks. One key can stand for many
 * values of an index, or for a whole table. So the leader refuses some transactions that a single
 * server would run side by side. Applications that use one writer expect a single server, and do
 * not retry.
 *
 * Covered keys. If two transactions have held their locks at the same time on the same server, they
 * cannot conflict in what those locks protect: one would have waited for the other. A key that
 * stands only for such things is "covered". It still goes into the write set, and the leader still
 * refuses the second transaction. That session then asks this file whether the conflict may be
 * ignored, and proposes again (xact/recertify.c).
 *
 * This file guarantees that a conflict is ignored only if both of these hold:
 *
 * - The key is covered in both transactions (cover_has_key()).
 * - The other transaction ran on this server, and kept its locks until its entry took effect
 *   (cover_kept_locks()). A session that fails after its proposal releases its locks, and the apply
 *   worker applies its entry later. In between, we could have locked the same row without seeing
 *   that change. This is also why no key can simply be left out.
 *
 * In doubt the answer is no. That costs a needless 40001, whereas a wrong yes could make members
 * differ.
 *
 * There is one further case, which also holds while all members write. A large transaction's claim
 * of a table may pass a prepared transaction that has its locks on this server. The second
 * condition applies there too, but the prepared transaction needs no covered keys; see
 * cover_has_key().
 *
 * Twins. Other members run a schema statement again at its place in the log. So the statement
 * relies on things that PostgreSQL does not lock, such as the function that a new view calls. For
 * such a use, ignoring the covered key would be wrong. The use therefore gets a "twin": a second
 * key that is derived from the first, and is never covered. There are three basic kinds:
 *
 * - TWIN_RELIES: the transaction has used the object. It is refused if a change that it has not
 *   seen comes before it in the log.
 * - TWIN_CHANGES: it has changed the object. It is never refused for that, but causes the refusal
 *   of those that rely on the old state and come later in the log.
 * - TWIN_EXCLUDES: it has changed the object, in a way that depends on who uses the object, as DROP
 *   does. It is also refused if a use that it has not seen comes before it.
 *
 * The kinds are bits, and TWIN_ALTERS combines the first two.
 *
 * In this file, a key's `origin` is not a member. It is the number of a KeyOrigin, which says what
 * the key stands for (writeset_build.h).
 *
 * Each twin has a local lock, by which a change waits at COMMIT until those that rely on the old
 * state have committed. Correctness rests on the twin keys alone. The locks only turn most refusals
 * into waits, so they may be skipped whenever they are hard to get.
 *
 * The processes that apply entries write the shared state, without a lock. A crash zeroes it, and
 * also ends all transactions that it could concern.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/lock.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/commit_queue.h"
#include "lib/shared_part.h"
#include "node/writer/writer.h"
#include "pg/early_unlock.h"
#include "rows/capture.h"
#include "rows/cover.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

/*
 * The modes of a twin's lock. Each of the first two conflicts with the other and not with itself,
 * so many transactions can rely on an object at once, and changes do not wait for each other here.
 * The third conflicts with all three.
 */
#define RELYING_MODE	ShareLock
#define CHANGING_MODE	RowExclusiveLock
#define EXCLUDING_MODE	ExclusiveLock

/*
 * An entry is "lockless" if it has taken effect here without the locks of the session that made it.
 * We keep bounds, not a list. Entries below a bound that did keep their locks are treated as if
 * they had not, which is the safe side.
 *
 * - lockless_index: no later entry is lockless.
 * - decision_index: no later entry is the COMMIT PREPARED of a transaction whose prepare entry is
 *   lockless. Only the apply worker writes it, so it cannot go back.
 * - foreign_index: roughly the last entry by which another member has changed users' rows. It only
 *   decides whether locks of the cluster are taken, so a value that is a little low does no harm.
 */
typedef struct CoverShared
{
	pg_atomic_uint64 lockless_index;
	pg_atomic_uint64 decision_index;
	pg_atomic_uint64 foreign_index;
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

/*
 * The answer is kept, because a write set must be built in one way from its first key to its last:
 * if it claimed to be covered but lacked the twins of its first statements, those would be
 * unprotected.
 */
bool
cover_applies(void)
{
	if (writeset_contents.cover == COVER_UNDECIDED)
		writeset_contents.cover = writer_is_here() ? COVER_BY_LOCKS : COVER_NONE;
	return writeset_contents.cover != COVER_NONE;
}

/*
 * Do the locks of this server order all writers of users' tables? Callers then skip the DDL lock
 * and the cluster's row locks, which cost a consensus round and only make other members' sessions
 * wait. Subscriptions and jobs can write on other members even with one writer. Once one has done
 * so, we take those locks again, until the next appointment.
 *
 * A wrong yes costs a refusal at worst, since certification still sees every key.
 */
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

/*
 * PostgreSQL's lock table is small, and a migration can touch thousands of objects. Beyond its
 * share of that table, a transaction does without the locks, and risks a refusal instead.
 */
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

	/*
	 * The last steps of COMMIT come after cover_before_commit(), and can still add a use
	 * (keys_add_names()). So we may already hold this lock in CHANGING_MODE. If two such
	 * transactions also asked for RELYING_MODE, they would deadlock. So release ours, and queue for
	 * the exclusive mode.
	 */
	if (compat_lock_held_by_me(&tag, CHANGING_MODE) && LockRelease(&tag, CHANGING_MODE, false))
		twin = TWIN_EXCLUDES;
	if (commit_queue_lock(QUEUE_OF_TWIN, (uint32) key, twin == TWIN_RELIES ? RELYING_MODE : EXCLUDING_MODE, true))
		writeset_contents.twin_locks++;
}

/*
 * Adds the twin of `key`. A use is a shared key and a change an exclusive one, so the leader's
 * ordinary rule gives each kind its effect. Locks are named by the low half of the key; a collision
 * only causes a needless wait.
 */
static void
add_twin(uint64 key, uint64 snapshot_index, uint32 origin, Twin twin)
{
	Assert(twin != TWIN_NONE);
	Assert(writeset_contents.cover == COVER_BY_LOCKS ||
		   writeset_contents.cover == COVER_LACKS_LOCK);
	if ((twin & TWIN_RELIES) != 0)
	{
		LOCKTAG		tag = commit_queue_tag(QUEUE_OF_TWIN, (uint32) key);

		/*
		 * The caller has already read the object, so waiting for a change that is committing would
		 * not help: the twin gets us refused either way. Take the lock only if it is free, so that
		 * later changes wait for us.
		 */
		if (may_lock_twin() && LockAcquire(&tag, RELYING_MODE, false, true) == LOCKACQUIRE_OK)
			writeset_contents.twin_locks++;
		writeset_add_key(twin_of(key), false, snapshot_index, origin);
	}
	if (twin == TWIN_RELIES)
		return;

	/*
	 * The transaction changes the object. A snapshot index in the future keeps this key from ever
	 * being refused itself. Only TWIN_EXCLUDES gets the real index, since it must have seen all
	 * earlier uses.
	 */
	writeset_add_key(twin_of(key), true, twin == TWIN_EXCLUDES ? snapshot_index : node_applied_index() + KEYS_ABOVE_ALL, origin);

	/* The wait for those that rely on the object is left to cover_before_commit(). */
	append_oid_in(writeset_context(), &writeset_contents.changed_twins, (uint32) key);
}

void
cover_add_key(uint64 key, bool exclusive, uint64 snapshot_index, uint32 origin, Twin twin)
{
	if (cover_applies())
	{
		if (twin != TWIN_NONE)
			add_twin(key, snapshot_index, origin, twin);

		/* cover_has_key() cannot tell from the kind of such a key that it is covered. */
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
	/*
	 * Without ShareLock, other sessions can write the table beside us. A conflict on the table's
	 * key is then a real one, and certification has to decide it.
	 */
	if (cover_applies() && !cover_has_lock(relid, ShareLock))
		writeset_contents.cover = COVER_LACKS_LOCK;
}

/* ---------- at its end ---------- */

/*
 * Lets the transactions that rely on the old state of what we have changed commit first. If we
 * entered the log before them, their twins would get them refused.
 */
void
cover_before_commit(bool prepares)
{
	if (!cover_applies() || writeset_contents.changed_twins == NIL)
		return;

	/* All transactions take these locks in the same order, to avoid deadlocks. */
	list_sort(writeset_contents.changed_twins, list_oid_cmp);
	list_deduplicate_oid(writeset_contents.changed_twins);

	/*
	 * First wait without keeping any lock. Such a wait can be long, and a lock that we held
	 * meanwhile would hold up every new statement that uses that object. On a deadlock, stop
	 * waiting: the twins will decide which transaction is refused.
	 */
	foreach_oid(twin, writeset_contents.changed_twins)
	{
		if (!commit_queue_lock(QUEUE_OF_TWIN, twin, CHANGING_MODE, false))
			return;
	}

	/*
	 * Now take the locks and keep them, so that new statements wait until they can see our changes.
	 * A prepared transaction takes none. It may stay undecided for long, and others may rely on the
	 * old state until its decision.
	 */
	foreach_oid(twin, prepares ? NIL : writeset_contents.changed_twins)
	{
		if (may_lock_twin() && commit_queue_lock(QUEUE_OF_TWIN, twin, CHANGING_MODE, true))
			writeset_contents.twin_locks++;
	}
}

/*
 * Might this entry have taken effect without the locks of its session? We know nothing of the
 * entries that the tables already had when the server started, or that a table sync has brought.
 */
static bool
may_be_lockless(uint64 index)
{
	/* The bound is raised before an entry counts as applied, so read it after the applied index. */
	pg_read_barrier();
	return index <= pg_atomic_read_u64(&shared->lockless_index) || index <= node_start_index();
}

/*
 * The member that has proposed the entry does not matter here, since any member may decide a
 * prepared transaction. What matters is where it was prepared, and cover_note_prepared() has looked
 * at that.
 */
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

	/*
	 * This case also holds while all members write. A large transaction that has claimed a table
	 * (large/claim.c) replaces the keys of its rows by KEY_MEMBER keys, which stand for all rows
	 * that one member writes there. Those conflict with every prepared transaction that has used
	 * the table, whatever the rows. If that transaction has its locks on this server, the locks
	 * have kept the rows apart.
	 *
	 * The next proposal says by WS_FLAG_PASSES_HELD that the session has checked the prepared
	 * transactions.
	 */
	if (origin != NULL && origin->kind == KEY_MEMBER && (flags & WS_FLAG_PREPARED) != 0)
		return true;

	/*
	 * Otherwise we must know what the key stands for, and both sides must rest on local locks. The
	 * other entry says so by WS_FLAG_COVERED; without that it has no twins. We do not if
	 * cover_require_table() has found a lock missing.
	 */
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
			/*
			 * Locks of rows, tables and index values protect these, even where one key stands for
			 * many values (KEY_INEXACT). The exception is the extension's own tables, for whose
			 * rows it adds keys without taking a lock. staging_protect() does so for a row of
			 * quorum.staged_rows. If we ignored a conflict with the deletion of that row, we would
			 * commit an entry whose chunks are gone.
			 */
			return OidIsValid(origin->relid) && !tables_is_own(origin->relid);
		default:
			/* Only keys from cover_add_key(). Twins, and the reads of SERIALIZABLE, never are. */
			return origin->is_covered;
	}
}

/* ---------- applying ---------- */

/*
 * The entry that is being applied has lost its locks. Callers do not pass its index, but a
 * committed entry is not above the commit index. Several processes can apply entries at once, and
 * the loop keeps one from lowering the bound that another has set.
 */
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
	/* cover_has_key() ignores no conflict with other entries, so they need not move the bound. */
	if ((entry->flags & (WS_FLAG_COVERED | WS_FLAG_PREPARED)) != 0)
		note_lockless();
}

/*
 * If another member has prepared a transaction, our native transaction for it is made from its
 * records. It then lacks the locks of rows that were locked but not changed, such as the parent of
 * a new child row. So neither the prepare entry nor the later decision counts as having kept its
 * locks.
 */
void
cover_note_prepared(uint32 node, const WsPrepared *record)
{
	if (record->action == WS_PREPARE && node != node_id())
		note_lockless();
	else if (record->action == WS_COMMIT_PREPARED && may_be_lockless(record->prepare_index))
		pg_atomic_write_u64(&shared->decision_index, node_commit_index());
}

/*
 * Makes cover_is_complete() false until the next appointment. Node 0 means that the records belong
 * to no entry yet, as when a native prepared transaction is made from them.
 */
void
cover_note_rows_of(uint32 node)
{
	if (node != node_id() && node != 0)
		pg_atomic_write_u64(&shared->foreign_index, node_applied_index() + 1);
}
