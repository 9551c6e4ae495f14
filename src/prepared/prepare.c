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
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/relmapper.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "entry/held.h"
#include "lib/bytes.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/starting.h"
#include "node/status.h"
#include "node/version.h"
#include "pg/held_locks.h"
#include "prepared/listing.h"
#include "prepared/prepared.h"
#include "prepared/prepared_table.h"
#include "rows/capture.h"
#include "rows/keys.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "settings.h"

#define POLL_US		INT64CONST(100000)

/* Of the current transaction. */
static struct
{
	char	   *gid;			/* in TopTransactionContext */
	bool		is_empty;		/* has written nothing at all */
	bool		has_local_part; /* has changed what is not replicated */
	int			limit;			/* the lowest max_prepared_transactions */
	char		limiting_member[NODE_NAME_LEN];
	bool		has_entry;
}			current;

static ErrorContextCallback in_doubt;

/* A session lock, since the transaction's own would pass to the prepared one. */
static LOCKTAG preparer_lock;
static bool holds_preparer_lock = false;

void
prepare_note_gid(const char *gid)
{
	current.gid = MemoryContextStrdup(TopTransactionContext, gid);
	current.is_empty = !TransactionIdIsValid(GetTopTransactionIdIfAny());
}

/* ---------- before the proposal ---------- */

bool
prepare_begin(void)
{
	if (current.gid == NULL)
		return false;
	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has operated on temporary objects")));
	if (XactHasExportedSnapshots())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has exported snapshots")));
	if (strlen(current.gid) >= GIDSIZE)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("transaction identifier \"%s\" is too long", current.gid)));
	AtPrepare_Notify();			/* these two only check */
	AtPrepare_RelationMap();
	return true;
}

static _Noreturn void
report_gid_in_use(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_DUPLICATE_OBJECT),
			 errmsg("transaction identifier \"%s\" is already in use", current.gid)));
}

static _Noreturn void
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

/* A member that has not reported since we started does not count. */
static void
find_limit(void)
{
	NodeStatus *status = node_status();

	current.limit = max_prepared_xacts;
	strlcpy(current.limiting_member, quorum_node_name, NODE_NAME_LEN);
	for (int i = 0; i < status->nmembers; i++)
	{
		const NodeMemberStatus *member = &status->members[i];

		if (member->kind == RAFT_KIND_WITNESS || member->report.server_version == 0 ||
			(int) member->report.max_prepared >= current.limit)
			continue;
		current.limit = (int) member->report.max_prepared;
		strlcpy(current.limiting_member, member->name, NODE_NAME_LEN);
	}
	pfree(status);
}

/* The leader checks the same for the cluster's transactions, but this server may have its own. */
static void
require_native_slot(void)
{
	if (native_is_possible(current.gid))
		return;
	prepared_catch_up();		/* it may be decided by now */
	if (OidIsValid(native_owner(current.gid)))
		report_gid_in_use();
	if (!native_is_possible(current.gid))
		report_too_many(quorum_node_name, max_prepared_xacts);
}

/* Returns the replicated tables that the transaction has locked, and sets has_local_part. */
static List *
examine_locks(void)
{
	List	   *relids = NIL;
	ListCell   *lc;

	current.has_local_part = mixed_has_ordinary_change();
	foreach(lc, held_locks(LOCK_MODES_FROM(AccessShareLock)))
	{
		const HeldLock *lock = lfirst(lc);
		Oid			relid = lock->relid;

		if (keys_rel_kind(relid) == REL_REPLICATED)
			relids = lappend_oid(relids, relid);
		else if ((lock->modes & LOCKBIT_ON(RowExclusiveLock)) != 0 && get_rel_relkind(relid) == RELKIND_RELATION &&
				 get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED)
			current.has_local_part = true;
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
	if (!current.is_empty || !prepared_are_replicated() || !node_is_member() || !node_takes_writes() ||
		node_member_kind() != RAFT_KIND_DATA)
		return false;
	find_limit();
	return current.limit > 0;
}

static void
check_replicable(bool has_fences)
{
	if (current.gid == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of replicated tables"),
				 errdetail("Only the statement PREPARE TRANSACTION is replicated.")));
	node_require_member();
	node_require_data_member();
	cluster_version_require(PGQ_V1_1, "PREPARE TRANSACTION on replicated tables");
	if (has_fences)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that has a fence"),
				 errdetail("The lock could pass to another holder before COMMIT PREPARED."),
				 errhint("Use COMMIT.")));
	if (mixed_has_ordinary_change() && !mixed_has_replicated_change() && quorum_mixed_transactions == QUORUM_MIXED_ERROR)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot PREPARE a transaction that holds locks of replicated tables and has changed others"),
				 errdetail("A table sync of this member would lose the changes that are not replicated."),
				 errhint("Use two transactions, or set quorum.mixed_transactions to \"allow\".")));
	find_limit();
	if (current.limit == 0)
		report_too_many(current.limiting_member, 0);
	require_native_slot();
}

bool
prepare_needs_entry(bool has_fences)
{
	List	   *relids;
	ListCell   *lc;

	if (!session_in_quorum_database() || !OidIsValid(tables_catalog_oid()))
		return false;
	relids = examine_locks();
	if (relids == NIL && !writeset_has_records() && !writeset_has_keys() && !is_replicated_although_empty())
	{
		if (current.gid != NULL && prepared_row_find(current.gid) != NULL)
			report_gid_in_use();
		writeset_close_file();
		return false;
	}
	check_replicable(has_fences);
	prepared_table_lock();		/* not later, when the apply worker may wait for us */

	/* Its statements may run again at the decision, long after their trial. */
	if (writeset_contents.statements)
		ddlkeys_add_mentioned(false);

	/* Reading leaves no key, but a lock that lasts until the decision. */
	foreach(lc, relids)
		writeset_add_key(keys_seed(tables_id_of_oid(lfirst_oid(lc)), 'K'), false, node_snapshot_index(),
						 writeset_origin(lfirst_oid(lc), InvalidOid, KEY_TABLE));
	return true;
}

int
prepare_seal(NodePart *parts)
{
	const char *owner = GetUserNameFromId(GetUserId(), false);
	uint8	   *head = unconstify(void *, parts[0].data);
	WsPrepared	record = {
		.action = WS_PREPARE,.has_local_part = current.has_local_part,.limit = (uint32) current.limit,
		.gid = {current.gid, (uint32) strlen(current.gid)},.owner = {owner, (uint32) strlen(owner)}
	};

	head[2] |= WS_FLAG_PREPARED | WS_FLAG_ALONE;
	put_u32(head + 8, get_u32(head + 8) + 1);
	parts[2] = parts[1];
	parts[1] = prepared_encode_record(&record);

	preparer_lock = prepared_preparer_tag(prepared_preparer_of(commit_xact_id()));
	(void) LockAcquire(&preparer_lock, ExclusiveLock, true, false);
	holds_preparer_lock = true;
	return WRITESET_PARTS + 1;
}

/* ---------- after the proposal ---------- */

/* Runs inside errfinish(). No error may look to the client like a rollback. */
static void
error_after_entry(void *arg)
{
	int			category = ERRCODE_TO_CATEGORY(geterrcode());

	if (category == ERRCODE_SUCCESSFUL_COMPLETION || category == ERRCODE_WARNING)
		return;
	errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN);
	errdetail("The transaction is prepared in the log of the cluster.");
	errhint("Finish it with COMMIT PREPARED or ROLLBACK PREPARED, on any member.");
}

static void
await_own_row(uint64 index)
{
	int64		deadline_us = prepared_deadline_us();

	while (!node_wait_applied(index, node_monotonic_us() + POLL_US))
	{
		if (conflict_is_victim())
			conflict_raise_if_victim();
		if (deadline_us != 0 && node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
					 errmsg("this member has not applied the log in time")));
	}
}

void
prepare_decided(const NodeAnswer *answer)
{
	PreparedRow *row;

	if (answer->verdict == NODE_REFUSED && strcmp(answer->message, HELD_GID_IN_USE) == 0)
		report_gid_in_use();
	if (answer->verdict == NODE_REFUSED && strcmp(answer->message, HELD_TOO_MANY) == 0)
		report_too_many(current.limiting_member, current.limit);
	commit_report_verdict(answer);

	current.has_entry = true;
	in_doubt.callback = error_after_entry;
	in_doubt.previous = error_context_stack;
	error_context_stack = &in_doubt;

	/* A later entry that needs our locks can have them from the prepared transaction. */
	conflict_spare_transaction();
	conflict_clear_victim();
	WAIT_POINT("prepare-decided");
	await_own_row(answer->index);
	row = prepared_row_find(current.gid);
	if (row == NULL || row->index != answer->index)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN),
				 errmsg("the tables of this member were replaced during PREPARE TRANSACTION")));
	prepared_row_delete(row);
	RESUME_CANCEL_INTERRUPTS();
}

bool
prepare_forget(void)
{
	bool		had_entry = current.has_entry;

	if (error_context_stack == &in_doubt)
		error_context_stack = in_doubt.previous;
	current.gid = NULL;
	current.is_empty = current.has_entry = false;
	return had_entry;
}

void
prepare_locks_released(void)
{
	/* An abort has released it. */
	if (holds_preparer_lock && compat_lock_held_by_me(&preparer_lock, ExclusiveLock))
		(void) LockRelease(&preparer_lock, ExclusiveLock, true);
	holds_preparer_lock = false;
}
