/*-------------------------------------------------------------------------
 *
 * prepare.c
 *		PREPARE TRANSACTION in a session.
 *
 * At XACT_EVENT_PRE_PREPARE the write set is proposed as for a commit, behind an
 * 'R' record. The apply worker stores the entry in quorum._prepared, on this
 * member too. Only then does PostgreSQL prepare the session's transaction, which
 * has no place in commit order: it makes nothing visible.
 *
 * The entry cannot be taken back, so everything that PostgreSQL would refuse is
 * checked before the proposal. If the session fails afterwards all the same, the
 * apply worker prepares the transaction as on the other members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "commands/async.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/relmapper.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "entry/held.h"
#include "lib/bytes.h"
#include "lib/commit_queue.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/clock/watermark.h"
#include "node/databases/databases.h"
#include "node/status.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "pg/early_unlock.h"
#include "pg/held_locks.h"
#include "prepared/inherited.h"
#include "prepared/listing.h"
#include "prepared/prepared.h"
#include "rows/prepared_table.h"
#include "rows/capture.h"
#include "rows/keys.h"
#include "rows/large/large_object.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "settings.h"

#define POLL_US		INT64CONST(100000)

/* TRUNCATE and CREATE TABLE AS take only the second. */
#define WRITING_MODES	(LOCKBIT_ON(RowExclusiveLock) | LOCKBIT_ON(AccessExclusiveLock))

void
prepare_note_gid(const char *gid)
{
	xact.prepare.gid = MemoryContextStrdup(TopTransactionContext, gid);
	xact.prepare.is_empty = !TransactionIdIsValid(GetTopTransactionIdIfAny());
}

/* ---------- before the proposal ---------- */

static void
refuse_locks_of_both_levels(void)
{
	List	   *of_session = held_locks_advisory(true);

	foreach_ptr(LOCALLOCKTAG, of_xact, of_session != NIL ? held_locks_advisory(false) : NIL)
		foreach_ptr(LOCALLOCKTAG, other, of_session)
			if (memcmp(&of_xact->lock, &other->lock, sizeof(LOCKTAG)) == 0)
				ereport(ERROR,
						(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						 errmsg("cannot PREPARE while holding both session-level and transaction-level locks on the same object")));
}

/*
 * Makes the checks that PostgreSQL would make only after our proposal. Returns false if the
 * transaction is being prepared by C code, and not by the statement, so that we have no gid.
 */
bool
prepare_begin(void)
{
	if (xact.prepare.gid == NULL)
		return false;
	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has operated on temporary objects")));
	if (XactHasExportedSnapshots())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has exported snapshots")));
	if (strlen(xact.prepare.gid) >= GIDSIZE)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("transaction identifier \"%s\" is too long", xact.prepare.gid)));
	refuse_locks_of_both_levels();
	AtPrepare_Notify();			/* these two only check */
	AtPrepare_RelationMap();
	return true;
}

[[noreturn]] static void
report_gid_in_use(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DUPLICATE_OBJECT),
			 errmsg("transaction identifier \"%s\" is already in use", xact.prepare.gid)));
}

[[noreturn]] static void
report_too_many(const char *member, int limit)
{
	if (limit == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("prepared transactions are disabled"),
				 errdetail("max_prepared_transactions is 0 on member \"%s\".", member),
				 errhint("Set max_prepared_transactions to a nonzero value on all members.")));
	ereport(ERROR,
			(errcode(ERRCODE_OUT_OF_MEMORY),
			 errmsg("maximum number of prepared transactions reached"),
			 errdetail("max_prepared_transactions is %d on member \"%s\".", limit, member),
			 errhint("Increase max_prepared_transactions on all members: each one prepares the transactions of all.")));
}

/*
 * Every data member prepares the transactions of all, so the lowest max_prepared_transactions is
 * the limit. A member that has not reported since we started does not count.
 */
static void
find_limit(void)
{
	NodeStatus *status = node_status();

	xact.prepare.limit = max_prepared_xacts;
	strlcpy(xact.prepare.limiting_member, quorum_node_name, NODE_NAME_LEN);
	foreach_member(member, status)
	{
		if (member->kind == RAFT_KIND_WITNESS || member->report.server_version == 0 ||
			(int) member->report.max_prepared >= xact.prepare.limit)
			continue;
		xact.prepare.limit = (int) member->report.max_prepared;
		strlcpy(xact.prepare.limiting_member, member->name, NODE_NAME_LEN);
	}
	pfree(status);
}

/*
 * Checks that the gid is free and a slot is left. The leader does that for the cluster's
 * transactions, but this server may also have local ones.
 */
static void
require_native_slot(void)
{
	if (native_is_possible(xact.prepare.gid))
		return;
	prepared_catch_up();		/* it may be decided by now */
	if (OidIsValid(native_owner(xact.prepare.gid)))
		report_gid_in_use();
	if (!native_is_possible(xact.prepare.gid))
		report_too_many(quorum_node_name, max_prepared_xacts);
}

/* Returns the replicated tables that the transaction has locked, and sets has_local_part. */
static List *
examine_locks(void)
{
	List	   *relids = NIL;

	xact.prepare.has_local_part = mixed_has_ordinary_change() || xact.has_local_large_object;
	foreach_ptr(const HeldLock, lock, held_locks(LOCK_MODES_FROM(AccessShareLock)))
	{
		Oid			relid = lock->relid;

		if (keys_rel_kind(relid) == REL_REPLICATED)
			relids = lappend_oid(relids, relid);
		else if ((lock->modes & WRITING_MODES) != 0 && get_rel_relkind(relid) == RELKIND_RELATION &&
				 get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED)
			xact.prepare.has_local_part = true;
	}
	return relids;
}

/*
 * A transaction that has done nothing belongs to no server. Its manager may
 * finish it on any member, so it is replicated if that is possible.
 */
static bool
is_replicated_although_empty(void)
{
	if (!xact.prepare.is_empty || !prepared_are_replicated() || !member_may(NEED_SHOW_WRITABLE))
		return false;
	find_limit();
	return xact.prepare.limit > 0;
}

/*
 * With one writer, even a transaction that has changed nothing replicated, but only unlogged
 * tables, say, needs an entry. Its transaction manager follows the writer, and has to find it on
 * the next one.
 */
static bool
has_to_outlast_writer(void)
{
	return (xact.writer_since != 0 || writer_is_here()) && xact.prepare.gid != NULL && !xact.prepare.is_empty &&
		!mixed_has_ordinary_change() && !xact.has_local_large_object;
}

static void
check_replicable(bool has_fences)
{
	if (xact.prepare.gid == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of replicated tables"),
				 errdetail("Only the statement PREPARE TRANSACTION is replicated.")));
	node_require(NEED_CHANGE);
	writer_require();
	if (session_in_further_database())
		cluster_version_require(PGQ_V1_4, "PREPARE TRANSACTION outside the home database");
	if (OidIsValid(get_extension_oid("pgq", true)) && catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._refuse_prepared_events()");
	if (has_fences)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has a fence"),
				 errdetail("The lock could pass to another holder before COMMIT PREPARED."),
				 errhint("Use COMMIT.")));
	large_object_before_prepare();
	if (((mixed_has_ordinary_change() && !mixed_has_replicated_change()) || xact.has_local_large_object) &&
		quorum_mixed_transactions == QUORUM_MIXED_ERROR)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of replicated tables and has changed others"),
				 errdetail("A table sync of this member would lose the changes that are not replicated."),
				 errhint("Use two transactions, or set quorum.mixed_transactions to \"allow\".")));
	find_limit();
	if (xact.prepare.limit == 0)
		report_too_many(xact.prepare.limiting_member, 0);
	require_native_slot();
}

bool
prepare_needs_entry(bool has_fences)
{
	List	   *relids;

	if (!session_in_replicated_database() || !OidIsValid(tables_catalog_oid()))
		return false;
	relids = examine_locks();

	/*
	 * A transaction that concerns this server alone is left to PostgreSQL. Its gid must still
	 * differ from those of the cluster, whose native transactions may not exist yet.
	 */
	if (relids == NIL && !writeset_has_records() && !writeset_has_keys() && !is_replicated_although_empty() && !has_to_outlast_writer())
	{
		if (xact.prepare.gid != NULL && prepared_row_find(xact.prepare.gid) != NULL)
			report_gid_in_use();
		writeset_close_file();
		return false;
	}
	check_replicable(has_fences);

	/* Lock the table now. After the proposal, the apply worker may be waiting for us. */
	prepared_table_lock();
	inherited_add_keys();

	/*
	 * Reading a table leaves no key, but a lock that lasts until the decision. So add a key that
	 * makes the leader refuse the schema statements that would have to wait for that lock.
	 */
	foreach_oid(relid, relids)
		writeset_add_key(keys_seed(tables_id_of_oid(relid), 'K'), false, node_snapshot_index(),
						 writeset_origin(relid, InvalidOid, KEY_TABLE));
	return true;
}

/*
 * Takes the lock that keeps the apply worker from making a native transaction while we are becoming
 * one. It is a session lock, since a transaction's lock would pass to the prepared transaction.
 */
void
prepare_reserve_row(RaftXactId xact_id)
{
	LOCKTAG		preparer_lock = prepared_preparer_tag(prepared_preparer_of(xact_id));

	(void) LockAcquire(&preparer_lock, ExclusiveLock, true, false);
	xact.id = xact_id;
	xact.prepare.holds_preparer_lock = true;
}

int
prepare_seal(NodePart *parts)
{
	const char *owner = GetUserNameFromId(GetUserId(), false);
	uint8	   *head = unconstify(void *, parts[0].data);
	WsPrepared	record = {
		.action = WS_PREPARE,.has_local_part = xact.prepare.has_local_part,.limit = (uint32) xact.prepare.limit,
		.gid = {xact.prepare.gid, (uint32) strlen(xact.prepare.gid)},.owner = {owner, (uint32) strlen(owner)}
	};

	/* The session holds back the watermark until the entry is decided, and the entry from then on. */
	record.floor = floor_of_transaction();

	/* Put the 'R' record between the keys and the other records, and count it in the header. */
	head[2] |= WS_FLAG_PREPARED | WS_FLAG_ALONE;
	put_u32(head + 8, get_u32(head + 8) + 1);
	parts[2] = parts[1];
	parts[1] = prepared_encode_record(&record);
	prepare_reserve_row(commit_xact_id());
	return WRITESET_PARTS + 1;
}

/* ---------- after the proposal ---------- */

/* The caller deals with interrupts. */
static bool
comes_to_be_applied(uint64 index)
{
	bool		is_applied;

	HOLD_INTERRUPTS();
	is_applied = node_wait_applied(index, node_monotonic_us() + POLL_US);
	RESUME_INTERRUPTS();
	return is_applied;
}

/*
 * Waits until the apply worker has inserted the row for the prepare entry at `index`, and deletes
 * it. That deletion stays uncommitted, and marks our transaction as the native one.
 */
PreparedRow *
prepare_take_row(const char *gid, uint64 index)
{
	int64		deadline_us = prepared_deadline_us();

	/* A later entry that needs our locks can have them from the prepared transaction. */
	conflict_spare_transaction();
	conflict_clear_victim();
	WAIT_POINT("prepare-decided");
	for (;;)
	{
		bool		is_applied = comes_to_be_applied(index);
		bool		gives_up = (ProcDiePending || QueryCancelPending || (deadline_us != 0 && node_monotonic_us() > deadline_us)) &&
			!writer_prolongs_commit(&deadline_us);

		if (InterruptPending)
			writer_check_commit_interrupts();
		if (is_applied)
			break;
		if (conflict_is_victim())
			conflict_raise_if_victim();
		if (gives_up)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					 errmsg("this member has not applied the log in time")));
	}
	foreach_ptr(PreparedRow, row, prepared_rows(gid))
	{
		if (row->index != index)
			continue;
		prepared_row_delete(row);
		return row;
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
			 errmsg("the tables of this member were replaced during PREPARE TRANSACTION")));
}

void
prepare_decided(const NodeAnswer *answer)
{
	if (answer->verdict == NODE_REFUSED && strcmp(answer->message, HELD_GID_IN_USE) == 0)
		report_gid_in_use();
	if (answer->verdict == NODE_REFUSED && strcmp(answer->message, HELD_TOO_MANY) == 0)
		report_too_many(xact.prepare.limiting_member, xact.prepare.limit);
	commit_report_verdict(answer);
	(void) prepare_take_row(xact.prepare.gid, answer->index);

	/* Unrelated transactions pass through these queues, and must not wait for the decision. */
	early_unlock(commit_queue_tag(QUEUE_OF_CLAIMS, 0));
	early_unlock(commit_queue_tag(QUEUE_OF_GRANTS, 0));
}

void
prepare_locks_released(void)
{
	LOCKTAG		preparer_lock = prepared_preparer_tag(prepared_preparer_of(xact.id));

	/* An abort has released it. */
	if (compat_lock_held_by_me(&preparer_lock, ExclusiveLock))
		(void) LockRelease(&preparer_lock, ExclusiveLock, true);
}
