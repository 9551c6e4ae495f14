/*-------------------------------------------------------------------------
 *
 * sequence_direct.c
 *		Values that code in C has drawn with PostgreSQL's own nextval().
 *
 * No hook sees such a call. It takes the values behind the sequence's position,
 * which the cluster has not given out yet, and it leaves two traces: a lock on
 * the sequence, and another currval(). The commit looks for them and claims
 * those values, by an entry of its own. If another entry has moved the sequence
 * during the transaction, they may have been given out twice, and it is refused.
 *
 * setval() need not change currval(). It is known by the LSN of the sequence's
 * page. That may be another process's as well, and then the entry only repeats
 * where the sequence stands.
 *
 * All state is process-local.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/fmgrprotos.h"

#include "compat.h"
#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences.h"
#include "features/sequence/sequences_internal.h"
#include "lib/subxact.h"
#include "node/node.h"
#include "pg/held_locks.h"

typedef struct CurrentValue
{
	Oid			seq;
	int64		value;
	bool		exists;
} CurrentValue;

/* sequence_blocks_moves(), and the end of the WAL, at some time before this transaction's first draw. */
static uint64 moves_before = 0;
static XLogRecPtr wal_before = InvalidXLogRecPtr;
static LocalTransactionId noted_for = InvalidLocalTransactionId;

/* A later value, for one sequence. */
static Oid	covered_seq = InvalidOid;
static uint64 covered_moves;

/* Reading the end of the WAL takes a lock. Without a new entry, no sequence has been written since the last time. */
static void
note_beginning(void)
{
	static uint64 noted_index = 0;
	uint64		index = node_applied_index();

	moves_before = sequence_blocks_moves();
	if (index != noted_index)
	{
		noted_index = index;
		wal_before = GetXLogInsertRecPtr();
	}
}

/* A worker may draw before its first statement; a client cannot. */
void
sequence_direct_statement(void)
{
	if (noted_for != compat_proc_lxid(MyProc) && MyProcPort != NULL)
		note_beginning();
	noted_for = compat_proc_lxid(MyProc);
}

void
sequence_direct_transaction_end(void)
{
	note_beginning();
	covered_seq = InvalidOid;
}

bool
sequence_direct_is_disturbed(Oid seq)
{
	return sequence_blocks_moved_since(seq, seq == covered_seq ? covered_moves : moves_before);
}

void
sequence_direct_covered(Oid seq)
{
	covered_seq = seq;
	covered_moves = sequence_blocks_moves();
}

/* Throws if this session has none. The caller of an identity's sequence needs no privilege on it. */
static void
get_current_value(void *arg)
{
	CurrentValue *current = arg;
	Oid			user;
	int			context;

	GetUserIdAndSecContext(&user, &context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, context | SECURITY_LOCAL_USERID_CHANGE);
	current->value = DatumGetInt64(DirectFunctionCall1(currval_oid, ObjectIdGetDatum(current->seq)));
	SetUserIdAndSecContext(user, context);
}

/* Runs in a subtransaction itself: PostgreSQL asserts that none is rolled back directly within a COMMIT. */
static void
try_current_value(void *arg)
{
	((CurrentValue *) arg)->exists = subxact_try(get_current_value, arg) == NULL;
}

/* The session would keep values that were never claimed if this transaction failed. */
static void
refuse_if_cached(Relation rel)
{
	if (sequence_definition(RelationGetRelid(rel)).seqcache > 1)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function in C cannot draw from sequence \"%s\", which has a cache", RelationGetRelationName(rel)),
				 errdetail("Other members might give out the cached values, too."),
				 errhint("Use ALTER SEQUENCE ... CACHE 1.")));
}

/* current is NULL if this session has no currval(). */
static bool
may_have_set(Relation rel, const int64 *current)
{
	Buffer		buffer = ReadBuffer(rel, 0);
	XLogRecPtr	written;
	SequencePosition at;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	written = PageGetLSN(BufferGetPage(buffer));
	UnlockReleaseBuffer(buffer);
	if (written <= wal_before || written > XactLastRecEnd)
		return false;
	sequence_read_position(rel, &at);
	return !at.is_called || (current != NULL && *current == at.last_value);
}

static void
collect_sequence(Relation rel)
{
	CurrentValue current = {.seq = RelationGetRelid(rel)};
	bool		has_value = subxact_try(try_current_value, &current) == NULL && current.exists;
	bool		has_drawn = has_value && !sequences_is_known_value(current.seq, current.value);

	if (has_drawn)
		(void) sequences_know_value(current.seq, current.value);
	if (sequences_is_new(rel))
	{
		sequences_note(current.seq);
		return;
	}
	if (has_drawn)
		refuse_if_cached(rel);
	else if (!may_have_set(rel, has_value ? &current.value : NULL))
		return;					/* it was only read, as by pg_sequences */
	node_require(NEED_MEMBERSHIP);

	/* Sessions of this member claim one at a time, as they do for a block. */
	LockDatabaseObject(RelationRelationId, current.seq, 1, ExclusiveLock);
	sequence_claim_drawn(rel, has_drawn);
	UnlockDatabaseObject(RelationRelationId, current.seq, 1, ExclusiveLock);
	if (CheckRelationLockedByMe(rel, ShareLock, true))
		sequence_publish(rel);
}

void
sequence_direct_collect(void)
{
	foreach_ptr(HeldLock, held, held_locks(LOCKBIT_ON(RowExclusiveLock)))
	{
		Oid			relid = held->relid;
		Relation	rel;

		if (!sequences_locked_by_other_code(relid))
			continue;
		rel = relation_open(relid, NoLock);
		if (sequences_is_shared(rel))
			collect_sequence(rel);
		relation_close(rel, NoLock);
	}
}
