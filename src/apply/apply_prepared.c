/*-------------------------------------------------------------------------
 *
 * apply_prepared.c
 *		Prepared transactions in the apply worker.
 *
 * A prepared transaction of the cluster is two log entries, the prepare entry and the decision, and
 * both carry its records (prepared/README.md). In between, each member has a row for it in
 * quorum._prepared. That row is the truth. Each member also keeps a "native" prepared transaction
 * of PostgreSQL, which has made the changes and holds their locks, so that sessions wait for it and
 * pg_prepared_xacts lists it.
 *
 * Applying a prepare entry only inserts the row. If a session has done the work already, the
 * origin's or one that has applied ahead, it becomes the native transaction. Otherwise we make that
 * from the row a moment later, unless the decision has come by then. The delay saves most
 * transactions two flushes of WAL.
 *
 * The decision commits the native transaction if there is one, and otherwise applies the records.
 * So the native transaction is expendable. One that cannot be made is left out, and one that blocks
 * the apply worker "yields": it is rolled back, and made again afterwards. The exception is one
 * with a "local part", changes of ordinary tables that are not in the log. It is rolled back only
 * if this member needs a table sync, leaves the cluster, or skips the decision by
 * quorum.skip_entry().
 *
 * The changes take effect exactly once, whatever crashes when. Committing a native transaction
 * takes two local commits: its own, and then that of the entry. The native transaction has deleted
 * the row, so a decision that finds no row knows that the first commit has happened.
 *
 * A "listing" is a session's read of pg_prepared_xacts. A transaction manager takes a transaction
 * that is missing there for finished, so a listing waits until we have made the native transactions
 * that are due (prepared/listing.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "apply/apply_worker.h"
#include "apply_entry/apply_entry.h"
#include "apply_entry/repair_ahead.h"
#include "compat.h"
#include "feature.h"
#include "entry/held.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/spare_workers.h"
#include "lib/wait_point.h"
#include "node/databases/apply_turn.h"
#include "node/databases/database_news.h"
#include "node/databases/databases.h"
#include "repair/repair.h"
#include "copy/tablesync.h"
#include "node/mailbox.h"
#include "node/prepared_state.h"
#include "pg/logical_slots.h"
#include "rows/store/position.h"
#include "prepared/prepared.h"
#include "rows/prepared_table.h"
#include "rows/cover.h"
#include "rows/schema_log.h"
#include "rows/store/apply.h"
#include "rows/store/apply_handover.h"

#define has_notices()	catalog_version_at_least(PGQ_V1_4)

#define DELAY_US		INT64CONST(20000)
#define RETRY_US		INT64CONST(2000000)
#define REVIEW_US		INT64CONST(1000000)
#define REQUEST_MS		50
#define FIRST_WAIT_MS	20		/* for a lock; doubled each time */
#define LIMITED_WAITS	6

/*
 * The first failure is retried at once and not reported, since its abort may have released what was
 * in the way.
 */
#define QUIET_FAILURES	2

/* A transaction that is prepared in the cluster, and may have no native transaction here yet. */
typedef struct Unprepared
{
	int64		due_us;
	int			failures;
	int			timeouts;

	/*
	 * Another member is its origin. Its client may then know that it is prepared while a session
	 * here is still applying it ahead, so a listing must not miss it, and we wait for that session.
	 * The client of a local session knows nothing before that session is done.
	 */
	bool		is_foreign;
	char		gid[GIDSIZE];
} Unprepared;

static List *unprepared = NIL;	/* in TopMemoryContext */
static bool must_read_table = true; /* the list is incomplete */
static bool knows_databases = false;	/* at home: each that may have rows has its place */

/* This database's shared state. Without prepared transactions, no other process reads it. */
static PreparedDatabase *
here(void)
{
	static PreparedDatabase unread;

	return prepared_database_find(my_database_number()) ?: &unread;
}

/* Lets readers of pg_prepared_xacts know whether native transactions are still to be made. */
static void
publish_unprepared(void)
{
	uint32		nfailed = 0;

	foreach_ptr(Unprepared, item, unprepared)
		nfailed += item->failures >= QUIET_FAILURES ? 1 : 0;
	here()->nfailed = nfailed;
	pg_write_barrier();
	here()->is_complete = !must_read_table && list_length(unprepared) == (int) nfailed;
}

static Unprepared *
unprepared_find(const char *gid)
{
	foreach_ptr(Unprepared, other, unprepared)
	{
		if (strcmp(other->gid, gid) == 0)
			return other;
	}
	return NULL;
}

static void
unprepared_remove(const char *gid)
{
	Unprepared *item = unprepared_find(gid);

	if (item == NULL)
		return;
	unprepared = list_delete_ptr(unprepared, item);
	pfree(item);
}

static void
unprepared_add(const PreparedRow *row, int64 delay_us, bool is_foreign)
{
	MemoryContext old;
	Unprepared *item;

	if (member_is(MEMBER_WITNESS))
		return;					/* it keeps the row only to hold the keys */
	old = MemoryContextSwitchTo(TopMemoryContext);
	item = palloc0_object(Unprepared);
	item->due_us = node_monotonic_us() + delay_us;
	item->is_foreign = is_foreign;
	strlcpy(item->gid, row->gid, sizeof(item->gid));
	unprepared_remove(row->gid);
	unprepared = lappend(unprepared, item);
	MemoryContextSwitchTo(old);
	here()->can_yield = true;
}

/* What is in the way counts as an apply conflict, as for an entry. */
static void
begin_between_entries(void)
{
	jobworker_start_xact();
	node_apply_busy(node_applied_index() + 1);
}

static void
commit_between_entries(void)
{
	jobworker_commit_xact();
	node_apply_busy(0);
}

/* ---------- native transactions ---------- */

/* Has the session that prepares the transaction yet to finish its own PREPARE? */
static bool
is_at_work(uint32 preparer)
{
	LOCKTAG		tag = prepared_preparer_tag(preparer);

	if (LockAcquire(&tag, ShareLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		return true;
	(void) LockRelease(&tag, ShareLock, false);
	return false;
}

/*
 * Returns the row, once its session has finished or failed. Only then does it show reliably whether
 * there is a native transaction, so it is read again. NULL: there is no row, or *is_busy is set.
 */
static PreparedRow *
settled_row(const char *gid, bool *is_busy)
{
	PreparedRow *row = prepared_row_find(gid);

	*is_busy = row != NULL && is_at_work(row->preparer);
	return *is_busy ? NULL : prepared_row_find(gid);
}

/* This cannot deadlock: the session waits for nothing but an entry that we have applied already. */
static PreparedRow *
await_settled_row(const char *gid)
{
	PreparedRow *row;
	bool		is_busy;

	while ((row = settled_row(gid, &is_busy)) == NULL && is_busy)
		node_pause(1);
	return row;
}

/*
 * Notes that the transaction no longer has its session's native transaction. Only that one has the
 * predicate locks and advisory locks, which prepared/inherited.h has to make up for.
 */
static void
note_remade(const PreparedRow *row)
{
	if (pg_atomic_read_u64(&prepared_state->remade_before) <= row->index)
		(void) pg_atomic_exchange_u64(&prepared_state->remade_before, row->index + 1);
}

static void
roll_back_native(const PreparedRow *row)
{
	note_remade(row);
	FinishPreparedTransaction(row->gid, false);
}

/* The next CommitTransactionCommand() prepares the current transaction, as the row's owner. */
static void
become_native(const PreparedRow *row)
{
	Oid			owner = get_role_oid(row->owner, true);

	BeginTransactionBlock();
	CommitTransactionCommand();
	SetUserIdAndSecContext(OidIsValid(owner) ? owner : BOOTSTRAP_SUPERUSERID, 0);
	(void) PrepareTransactionBlock(row->gid);
}

/*
 * Called in a session that has applied a transaction ahead, when the prepare entry at `index` has
 * arrived. The session's open transaction becomes the native one, so that the work is not done
 * twice.
 */
void
prepared_take_over(RaftXactId xact_id, uint64 index)
{
	prepared_table_lock();
	prepare_reserve_row(xact_id);

	/* The apply worker may now apply the entry, which inserts the row. We wait for that row. */
	handover_unregister();
	become_native(prepare_take_row(NULL, index));
}

/* Makes the native transaction from the row. The current transaction becomes that, and so ends. */
static void
prepare_natively(const PreparedRow *row)
{
	Oid			saved_user;
	int			saved_context;

	Assert(!TransactionIdIsValid(row->native_xid));
	if (max_prepared_xacts == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("max_prepared_transactions is 0")));
	note_remade(row);
	prepared_row_delete(row);

	/* The decision's index is not known yet, so the records belong to no entry and no member. */
	apply_stored_write_set(PG_UINT64_MAX, 0, row->prepared, row->payload.data, row->payload.len);
	PopActiveSnapshot();
	GetUserIdAndSecContext(&saved_user, &saved_context);
	become_native(row);
	CommitTransactionCommand();
	SetUserIdAndSecContext(saved_user, saved_context);
}

/*
 * A long wait for a lock could be a deadlock. The log may have this transaction's ROLLBACK PREPARED
 * by now, and behind that the entry of a session that has one of its rows and waits for us to get
 * there. So give up soon, and look at the log again.
 *
 * After LIMITED_WAITS timeouts we wait without a limit, as for an entry, and leave the blocker to
 * node/apply_conflict.c.
 */
static void
limit_lock_waits(const Unprepared *item)
{
	if (item->timeouts < LIMITED_WAITS)
		(void) set_config_option("lock_timeout", psprintf("%d", FIRST_WAIT_MS << item->timeouts), PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_LOCAL, true, 0, false);
}

static void
note_failure(Unprepared *item, const ErrorData *edata)
{
	/*
	 * If another native transaction was in the way, it need not yield: this one would only take its
	 * place.
	 */
	pg_atomic_write_u32(&prepared_state->must_yield, 0);

	/* A timeout of limit_lock_waits() is no failure. Apply what is committed, and try again. */
	if (edata->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE && item->timeouts < LIMITED_WAITS)
	{
		item->timeouts++;
		pg_atomic_write_u64(&prepared_state->resume_index, node_commit_index());
		return;
	}
	if (++item->failures == QUIET_FAILURES)
		ereport(WARNING,
				(errcode(edata->sqlerrcode),
				 errmsg("pg_quorum: transaction \"%s\" is not in pg_prepared_xacts of this member: %s", item->gid, edata->message),
				 errdetail("It is prepared in the cluster regardless, and can be finished on any member.")));
	item->due_us = node_monotonic_us() + (item->failures < QUIET_FAILURES ? 0 : RETRY_US);
}

/*
 * Makes the native transaction, unless it exists. True: there is nothing more to do for this item.
 */
static bool
try_to_prepare(Unprepared *item)
{
	volatile bool is_done = false;

	PG_TRY();
	{
		PreparedRow *row;
		bool		is_busy = false;

		begin_between_entries();

		/* If we do not wait and the session is still at work, the item is due again shortly. */
		row = item->is_foreign ? await_settled_row(item->gid) : settled_row(item->gid, &is_busy);
		if (row != NULL && !TransactionIdIsValid(row->native_xid))
		{
			node_apply_busy(row->index);
			limit_lock_waits(item);
			prepare_natively(row);
		}
		else
			commit_between_entries();
		item->due_us = node_monotonic_us() + DELAY_US;
		is_done = !is_busy;
	}
	PG_CATCH();
	{
		ErrorData  *edata = apply_clean_up_after_error();

		note_failure(item, edata);
		FreeErrorData(edata);
	}
	PG_END_TRY();
	node_apply_busy(0);
	return is_done;
}

/*
 * Rolls back native transactions. If `blocker` is the id of one that can yield, that one is enough.
 * Otherwise all go, except that those with a local part stay unless with_local_parts is set.
 */
static void
roll_back_natives(bool with_local_parts, TransactionId blocker)
{
	List	   *rows;

	WAIT_POINT("native-yields");

	/* They have to be made again, and pg_prepared_xacts is incomplete from now on. */
	must_read_table = true;
	publish_unprepared();
	begin_between_entries();

	/* The Raft worker repeats its request, so one can arrive after the blocker has yielded. */
	if (TransactionIdIsNormal(blocker) && !TransactionIdIsInProgress(blocker))
	{
		commit_between_entries();
		return;
	}
	rows = prepared_rows(NULL);
	foreach_ptr(PreparedRow, listed, TransactionIdIsValid(blocker) ? rows : NIL)
	{
		if (listed->native_xid != blocker || prepared_has_local_part(listed))
			continue;
		roll_back_native(await_settled_row(listed->gid));
		commit_between_entries();
		return;
	}
	foreach_ptr(PreparedRow, listed, rows)
	{
		PreparedRow *row = await_settled_row(listed->gid);

		if (row == NULL || !TransactionIdIsValid(row->native_xid) || (prepared_has_local_part(row) && !with_local_parts))
			continue;
		roll_back_native(row);
		if (prepared_has_local_part(row))
			ereport(WARNING,
					(errmsg("pg_quorum: prepared transaction \"%s\" has lost its changes of tables that are not replicated", row->gid),
					 errdetail("This member needs a table sync, or has left its cluster.")));
	}
	commit_between_entries();
	here()->can_yield = false;
}

/* A visitor that stands in for home's worker. With "all", those with a local part go too. */
static char *
give_up_in_visit(const char *which)
{
	replication_begin_applying();
	apply_turn_stand_in();
	roll_back_natives(strcmp(which, "all") == 0, InvalidTransactionId);
	return NULL;
}

void
prepared_tables_replaced(void)
{
	must_read_table = true;
	knows_databases = false;
	publish_unprepared();
	for (int i = 1; i < PREPARED_PLACES; i++)
		prepared_database_free(&prepared_state->databases[i]);
}

void
prepared_tidy(void)
{
	if (my_database_number() != HOME_DATABASE && prepared_database_find(MyDatabaseId) != NULL &&
		has_notices() && jobworker_execute("SELECT WHERE quorum._withdraw_notice()"))
		prepared_database_free(here());
}

bool
prepared_must_yield(void)
{
	return pg_atomic_read_u32(&prepared_state->must_yield) != 0;
}

/* ---------- entries ---------- */

static void
apply_prepare(const RlogRecord *entry, const WsPrepared *record, RaftXactId xact_id)
{
	RaftTimestamp timestamp;
	PreparedRow *row = prepared_row_of_entry(entry->index, (NodePart) {entry->data, entry->len});
	bool		has_statements = apply_has_statements(entry->data, entry->len);

	memcpy(&timestamp, entry->timestamp, sizeof(timestamp));
	row->prepared = (TimestampTz) timestamp.physical_us;
	row->preparer = prepared_preparer_of(xact_id);
	row->local_node = record->has_local_part ? xact_id.node : 0;
	prepared_row_insert(row);

	/*
	 * Do not delay the native transaction if the entry has schema statements, whose DDL locks end
	 * now, or if a replication slot may want to decode the PREPARE.
	 */
	unprepared_add(row, has_statements || logical_slots_in_use() ? 0 : DELAY_US,
				   xact_id.node != node_id());
	publish_unprepared();
}

static void
commit_natively(const PreparedRow *row, const RlogRecord *entry)
{
	FullTransactionId own = GetTopFullTransactionId();
	bool		has_statements = apply_has_statements(row->payload.data, row->payload.len);
	int32		age = (int32) (XidFromFullTransactionId(own) - row->native_xid);
	RaftTimestamp timestamp;

	Assert(TransactionIdIsValid(row->native_xid));
	memcpy(&timestamp, entry->timestamp, sizeof(timestamp));
	if (has_statements)
		FEATURES_CALL(before_schema_commit);
	position_mark(row->native_xid);

	/*
	 * Announce the commit with two transaction ids: the one that makes the rows visible, and the
	 * one that completes the entry. Usually both are the native transaction.
	 *
	 * But schema statements leave a row in quorum._schema_log, which only the second commit writes.
	 * So the first must not record the entry as applied either (replorigin_session_origin_lsn):
	 * after a crash between the two, that row would never be written.
	 */
	node_commit_order_committing(entry->index, row->native_xid,
								 has_statements ? own : FullTransactionIdFromU64(U64FromFullTransactionId(own) - age));
	compat_replorigin_session_setup(ordercommit_origin());
	HOLD_INTERRUPTS();			/* an exit would abort with the origin set (ordered_commit.c) */
	PG_TRY();
	{
		/*
		 * As for any entry of another member, slots see our replication origin. The exception is a
		 * slot that has got the PREPARE, which had none: its consumer must not filter out the
		 * commit.
		 */
		if (!replication_is_own_entry() && !logical_slots_have_two_phase())
			replorigin_session_origin = ordercommit_origin();
		replorigin_session_origin_lsn = has_statements ? InvalidXLogRecPtr : entry->index;
		replorigin_session_origin_timestamp = (TimestampTz) timestamp.physical_us;
		FinishPreparedTransaction(row->gid, true);
	}
	PG_FINALLY();
	{
		replorigin_session_origin = InvalidRepOriginId;
		replorigin_session_reset();
	}
	PG_END_TRY();
	RESUME_INTERRUPTS();
	WAIT_POINT("prepared-committed");
}

/*
 * Applies a prepare entry or a decision. Returns true if the caller has to apply the entry's
 * records, because it is a COMMIT PREPARED that no native transaction has carried out.
 *
 * is_skipped says that an administrator has called quorum.skip_entry() for this entry. Its changes
 * must then not take effect, so the native transaction is rolled back.
 */
bool
prepared_apply_entry(const RlogRecord *entry, bool is_skipped)
{
	WsReader	rd;
	WsPrepared	record;
	RaftXactId	xact_id;
	PreparedRow *row;
	bool		commit;
	char	   *gid;

	(void) ws_read_prepared(&rd, entry->data, entry->len, &record);
	memcpy(&xact_id, entry->xact_id, sizeof(xact_id));
	cover_note_prepared(xact_id.node, &record);
	gid = pnstrdup(record.gid.data, record.gid.len);
	if (record.action == WS_PREPARE)
	{
		apply_prepare(entry, &record, xact_id);
		return false;
	}
	commit = record.action == WS_COMMIT_PREPARED;
	row = await_settled_row(gid);
	unprepared_remove(gid);
	publish_unprepared();
	if (row != NULL && TransactionIdIsValid(row->native_xid))
	{
		/*
		 * A table that a repair has copied may have these changes already. Then roll the native
		 * transaction back, and apply only the records that are still needed. That is not possible
		 * with a local part, which would be lost.
		 */
		if (commit && !is_skipped && (prepared_has_local_part(row) || !repair_covers_any(entry->index)))
		{
			if (prepared_has_local_part(row))
				tablesync_end_readers(row->native_xid);
			commit_natively(row, entry);
			row = NULL;
		}
		else
			FinishPreparedTransaction(gid, false);
	}

	/*
	 * The changes have not been committed, so our caller applies the records if this is a COMMIT.
	 */
	if (row != NULL)
	{
		prepared_row_delete(row);
		return commit;
	}

	/* A witness's table sync has left out the rows that were decided while it ran. */
	if (member_is(MEMBER_WITNESS))
		return commit;

	/* The native transaction has committed, now or before a crash. Only the bookkeeping is left. */
	schema_log_note(rd, xact_id.node);
	if (apply_has_statements(entry->data, entry->len))
		database_news_note_work();	/* they may have added index jobs */
	return false;
}

/* ---------- between entries ---------- */

/*
 * Passes the keys of all prepared transactions to the Raft worker, which has to hold them until
 * their decision. It cannot read tables, and a prepare entry may have left the log long ago.
 *
 * The Raft worker certifies nothing until then, so no image is sent that lacks a database. Each may
 * be read at another index, since the Raft worker knows of all decisions after the image's.
 */
static void
send_image(void)
{
	PreparedImage image = {.applied_index = node_applied_index()};
	StringInfoData bytes;
	dsa_pointer pointer;
	const bool	has_further = databases_are_all() && has_notices();
	List	   *rows;

	if (has_further && (member_is(MEMBER_SYNCING) || node_tablesync_is_marked()))
		return;					/* the databases may be of different copies */
	begin_between_entries();
	rows = prepared_rows(NULL);
	foreach_ptr(char, line,
				has_further ? internal_sql_column("SELECT quorum._try_further_prepared()") : NIL)
	{
		if (line[0] == '\0' || WAIT_POINT_IS_SET("database-unreadable"))
		{
			worker_slot_demand();
			commit_between_entries();
			return;
		}
		rows = lappend(rows, prepared_row_of_text(line));
	}
	initStringInfo(&bytes);
	appendStringInfoSpaces(&bytes, sizeof(image));
	foreach_ptr(PreparedRow, row, rows)
	{
		PreparedImageItem item = {.index = row->index};
		WsPrepared	record;
		WsReader	rd;

		if (!ws_read_prepared(&rd, row->payload.data, row->payload.len, &record))
			continue;

		/* The header and the keys are enough. */
		item.len = rd.pos;
		appendBinaryStringInfo(&bytes, (char *) &item, sizeof(item));
		appendBinaryStringInfo(&bytes, row->payload.data, (int) item.len);
		held_close_head(bytes.data + bytes.len - item.len);
		appendStringInfoSpaces(&bytes, (int) (MAXALIGN(item.len) - item.len));
		image.count++;
	}
	memcpy(bytes.data, &image, sizeof(image));
	pointer = dsa_allocate(node_dsa(), bytes.len);
	memcpy(dsa_get_address(node_dsa(), pointer), bytes.data, bytes.len);
	commit_between_entries();

	pointer = pg_atomic_exchange_u64(&prepared_state->image, pointer);
	if (DsaPointerIsValid(pointer))
		dsa_free(node_dsa(), pointer);
	pg_atomic_write_u64(&prepared_state->image_wanted, 0);
	node_wake_raft();
}

/*
 * Lists every row as possibly lacking its native transaction; try_to_prepare() finds out which do.
 * This is needed at the start, after a table sync, and after native transactions have yielded.
 */
static void
read_table(void)
{
	begin_between_entries();
	foreach_ptr(PreparedRow, row, prepared_rows(NULL))
	{
		prepared_table_give_notice();	/* in case someone has dropped it */
		unprepared_add(row, 0, false);
	}
	commit_between_entries();
	must_read_table = false;
}

/* Gives the further databases their places, or else frees the places of those that are gone. */
static void
review_databases(void)
{
	jobworker_start_xact();
	foreach_ptr(void, columns, internal_sql_rows("SELECT * FROM quorum._review_notices()"))
	{
		char	  **row = columns;	/* database, may_have_rows, is_awaited */
		PreparedDatabase *place = prepared_database_find(atooid(row[0]));

		if (row[1][0] == 'f' && place != NULL)
			prepared_database_free(place);
		else if (row[1][0] == 't' && !knows_databases)
			prepared_database_add(atooid(row[0]));
		else if (place != NULL && (place->nfailed > 0 || row[2][0] == 't'))
			apply_worker_request(atooid(row[0]));
	}
	jobworker_commit_xact();
}

/*
 * A further database needs its worker only to make or end a native transaction. So that worker may
 * give up its slot, and home's has it started again when there is work. True: some is waiting.
 *
 * No worker is started while the member gives up its native transactions, so we visit instead.
 */
static bool
attend_to_databases(const char *gives_up)
{
	static const char *given_up = NULL;
	static int64 reviewed_us = 0;
	static int64 requested_us = 0;
	const int64 now_us = node_monotonic_us();
	bool		has_work = false;

	if (!knows_databases && has_notices())
		review_databases();
	knows_databases = true;
	for (int i = 1; i < PREPARED_PLACES; i++)
	{
		PreparedDatabase *place = &prepared_state->databases[i];
		const DatabaseNumber database = pg_atomic_read_u32(&place->number);

		if (database != 0 && gives_up != NULL && gives_up != given_up)
		{
			apply_workers_end_all();	/* which leaves the apply turn with us */
			(void) database_visit(database, give_up_in_visit, gives_up);
			apply_turn_stand_in();
		}
		if (database == 0 || gives_up != NULL || apply_worker_pid(database) != 0)
			continue;
		if (now_us > reviewed_us + REVIEW_US && has_notices())
		{
			reviewed_us = now_us;
			review_databases();
		}
		if (place->is_complete && pg_atomic_read_u32(&place->yield_wanted) == 0)
			continue;
		has_work = true;
		if (requested_us == now_us || now_us > requested_us + REQUEST_MS * 1000)
		{
			requested_us = now_us;
			apply_worker_request(database);
		}
	}
	given_up = gives_up;
	return has_work;
}

/*
 * The work in this database. Returns the milliseconds until there is more.
 *
 * 1. Native transactions yield: the one whose id is in yield_wanted, or else all. All yield for a
 *    session that cannot lock quorum._prepared, for a repair, and for a table sync that copies from
 *    here. None is made again before the entry that was blocked, if there is one, is applied.
 * 2. It makes the native transactions that are due, and all if a listing waits. After a lock
 *    timeout it returns at once to apply the log, and the listing goes on waiting.
 */
static long
keep_natives(PreparedDatabase *place)
{
	uint64		listing = pg_atomic_read_u64(&prepared_state->listings_wanted);
	bool		is_listed = listing > pg_atomic_read_u64(&place->listings_ready);
	TransactionId blocker = pg_atomic_exchange_u32(&place->yield_wanted, 0);
	int64		next_us = PG_INT64_MAX;
	ListCell   *lc;

	if (TransactionIdIsValid(blocker) || repair_wanted_here() ||
		(place->can_yield && tablesync_is_blocked()))
	{
		roll_back_natives(false, repair_wanted_here() ? InvalidTransactionId : blocker);
		pg_atomic_write_u64(&prepared_state->resume_index,
							Min(node_applied_index() + 1, node_commit_index()));
	}
	if (!must_read_table && unprepared == NIL && !is_listed)
		return LONG_MAX;
	if (!member_may(NEED_MEMBERSHIP) || repair_wanted_here() || repair_covers_any(node_applied_index() + 1))
		return RETRY_US / 1000;

	/* Make no native transaction while what it has yielded to is still under way. */
	if (tablesync_is_passing() || node_applied_index() <
		Min(pg_atomic_read_u64(&prepared_state->resume_index), node_commit_index()))
		return DELAY_US / 1000; /* a session that commits that entry does not wake us */
	if (must_read_table)
		read_table();
	foreach(lc, unprepared)
	{
		Unprepared *item = lfirst(lc);
		int			timeouts = item->timeouts;

		if ((item->due_us <= node_monotonic_us() || (is_listed && item->failures < QUIET_FAILURES)) &&
			(try_to_prepare(item) || (item->failures == 1 && try_to_prepare(item))))
		{
			pfree(item);
			unprepared = foreach_delete_current(unprepared, lc);
		}
		else if (item->timeouts > timeouts)
			return 0;			/* a listing has to wait on */
		else
			next_us = Min(next_us, item->due_us);
	}
	publish_unprepared();
	pg_atomic_write_u64(&place->listings_ready, listing);
	return next_us == PG_INT64_MAX ? LONG_MAX : (long) (Max(next_us - node_monotonic_us(), 0) / 1000 + 1);
}

/*
 * No native transaction may outlast the tables' rows, or wait for a decision that will not arrive.
 * A stopped server or a copy may yet begin a new cluster and decide the transaction there, so it
 * keeps those that have a local part. So does a member whose rebuild may yet be refused.
 */
long
prepared_work(void)
{
	const bool	is_home = my_database_number() == HOME_DATABASE;
	const uint64 wanted = is_home ? pg_atomic_read_u64(&prepared_state->image_wanted) : 0;
	const char *gives_up = member_is(MEMBER_SYNCING) || node_is(MEMBER_REMOVED) ? "all" :
		member_may(NEED_REJOIN) || tablesync_rebuild_is_wanted() ? "most" : NULL;
	const bool	is_waiting = is_home && (attend_to_databases(gives_up) || wanted != 0);
	TransactionId blocker = pg_atomic_read_u32(&prepared_state->must_yield);
	long		wait = gives_up != NULL ? RETRY_US / 1000 : LONG_MAX;

	if (wanted != 0 && node_applied_index() >= wanted)
		send_image();

	/* A transaction that has changed a role can block the worker of any database. */
	if (TransactionIdIsValid(blocker) && apply_turn_is_mine())
	{
		const char *query = "SELECT quorum._database_of_native($1)";
		List	   *found = has_notices() ? jobworker_column(query, SQL_INT8(blocker)) : NIL;

		prepared_ask_to_yield(found != NIL ? atooid(linitial(found)) : HOME_DATABASE, blocker);
		pg_atomic_write_u32(&prepared_state->must_yield, 0);
	}
	if (gives_up != NULL && is_home)
		roll_back_natives(strcmp(gives_up, "all") == 0, InvalidTransactionId);
	else if (gives_up == NULL && prepared_database_find(my_database_number()) != NULL)
		wait = keep_natives(here());
	return is_waiting ? Min(wait, REQUEST_MS) : wait;
}
