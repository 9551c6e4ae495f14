/*-------------------------------------------------------------------------
 *
 * cluster_slots.c
 *		Which logical slots belong to the cluster, and PostgreSQL's functions for them.
 *
 * The README has the design, and 82_slots.sql most of the rules.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "replication/origin.h"
#include "replication/walsender.h"
#include "storage/proc.h"
#include "utils/fmgroids.h"
#include "utils/pg_lsn.h"

#include "compat.h"
#include "features/feed/feed.h"
#include "lib/replace_calls.h"
#include "lib/result_row.h"
#include "node/databases/databases.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "pg/logical_slots.h"
#include "pg/slot_decoding.h"
#include "replay/replay.h"
#include "rows/store/apply.h"
#include "rows/store/position.h"

/* The transaction that makes or advances this member's copies. */
static LocalTransactionId copies_lxid = InvalidLocalTransactionId;

#define keeps_copies() \
	(LocalTransactionIdIsValid(copies_lxid) && copies_lxid == compat_proc_lxid(MyProc))

/*
 * Calls that function of 82_slots.sql for the acquired slot, in the home database. A walsender has
 * no transaction, or one that must take no snapshot, and a change must commit at once.
 */
static XLogRecPtr
call_at_home(const char *function, const char *arguments, bool only_reads)
{
	const char *sql = psprintf("SELECT quorum.%s('%s'%s) - '0/0'", function,
							   NameStr(MyReplicationSlot->data.name), arguments);

	return strtou64(only_reads && !am_walsender && session_in_home_database() ?
					internal_sql_value(sql) : database_visit(HOME_DATABASE, visit_with_sql, sql),
					NULL, 10);
}

/* Makes the acquired slot, which is new, the cluster's. `source` is SQL. */
static void
share_slot(const char *source)
{
	const ReplicationSlotPersistentData *slot = &MyReplicationSlot->data;

	slot_add_label();
	if (keeps_copies())
		return;
	(void) call_at_home("_register_slot", psprintf(", %u, %s, %d = 1", my_database_number(),
												   quote_literal_cstr(NameStr(slot->plugin)),
												   slot->persistency == RS_TEMPORARY), false);

	/* The first tick makes the database count positions. The second follows the copies. */
	(void) database_visit(my_database_number(), visit_with_sql, "SELECT quorum._first_tick()");
	(void) call_at_home("_spread_slot", psprintf(", %s", source), false);
	(void) database_visit(my_database_number(), visit_with_sql, "SELECT quorum._tick(0)");
}

static bool
is_for_cluster(void)
{
	return !RecoveryInProgress() && session_in_replicated_database() && node_may(NEED_MEMBERSHIP) &&
		strncmp(NameStr(MyReplicationSlot->data.name), FEED_SLOT_PREFIX,
				strlen(FEED_SLOT_PREFIX)) != 0 && cluster_version_at_least(PGQ_V1_4);
}

static XLogRecPtr
open_slot(bool is_new)
{
	if (!is_new && slot_has_label(NameStr(MyReplicationSlot->data.name)) && !keeps_copies())
		return call_at_home("_slot_start", "", true);
	if (is_new && is_for_cluster() && (keeps_copies() || writer_node() == node_id()))
		share_slot("NULL");
	else if (is_new && is_for_cluster() && MyReplicationSlot->data.persistency != RS_TEMPORARY)
		(void) call_at_home("_check_slot_name", "", false);
	return InvalidXLogRecPtr;
}

/* A copy may have decoded no commit yet. It begins after all that this member has applied. */
static XLogRecPtr
begin_slot(XLogRecPtr position)
{
	if (!keeps_copies())
		return call_at_home("_begin_slot", psprintf(", '%X/%X'", LSN_FORMAT_ARGS(position)), false);
	if (position_last() == 0)
		elog(ERROR, "the entries of this database have no positions");
	return position_last();
}

void
cluster_slots_install(void)
{
	slot_decoding_install(open_slot, begin_slot);
}

/* ---------- PostgreSQL's functions (lib/replace_calls.h) ---------- */

/* Entries commit asynchronously. A consumer expects a commit to be in the WAL that it can read. */
static FunctionCallInfo
flush_entries(FunctionCallInfo fcinfo)
{
	replace_calls_check_privilege(fcinfo);
	if (!RecoveryInProgress() && logical_slots_in_use())
		(void) replorigin_get_progress(ordercommit_origin(), true);
	return fcinfo;
}

/* Begins a call on the slot that the first argument names. True if that is the cluster's. */
static bool
names_cluster_slot(FunctionCallInfo fcinfo)
{
	replay_note_function(F_PG_REPLICATION_SLOT_ADVANCE);	/* no rollback undoes any of them */
	(void) flush_entries(fcinfo);
	CheckSlotPermissions();
	return !PG_ARGISNULL(0) && slot_has_label(NameStr(*PG_GETARG_NAME(0)));
}

#define READER(verb, kind, confirms) \
	SQL_FUNCTION(quorum_slot_##verb##kind, names_cluster_slot(fcinfo) ? \
				 slot_decoding_read(pg_logical_slot_peek##kind, fcinfo, confirms) : \
				 pg_logical_slot_##verb##kind(fcinfo))

READER(get, _changes, true)
READER(get, _binary_changes, true)
READER(peek, _changes, false)
READER(peek, _binary_changes, false)
SQL_FUNCTION(quorum_current_wal_lsn, pg_current_wal_lsn(flush_entries(fcinfo)))
SQL_FUNCTION(quorum_current_wal_flush_lsn, pg_current_wal_flush_lsn(flush_entries(fcinfo)))

/* Acquires the slot that this argument names, and returns its name and position after the step. */
static Datum
with_slot(FunctionCallInfo fcinfo, int argument, void (*step) (FunctionCallInfo))
{
	volatile XLogRecPtr position = InvalidXLogRecPtr;

	compat_slot_acquire(NameStr(*PG_GETARG_NAME(argument)));
	PG_TRY();
	{
		step(fcinfo);
		position = MyReplicationSlot->data.confirmed_flush;
	}
	PG_FINALLY();
	{
		ReplicationSlotRelease();
	}
	PG_END_TRY();
	return result_row(fcinfo, SQL_ARG(NAMEOID, PG_GETARG_DATUM(argument)),
					  SQL_ARG(LSNOID, LSNGetDatum(position)));
}

static void
advance_slot(FunctionCallInfo fcinfo)
{
	const XLogRecPtr confirmed = MyReplicationSlot->data.confirmed_flush;

	if (compat_slot_is_invalid(MyReplicationSlot) || PG_GETARG_LSN(1) < confirmed)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot advance replication slot to %X/%X",
						LSN_FORMAT_ARGS(PG_GETARG_LSN(1))),
				 errdetail("The slot is at %X/%X already, or has been invalidated.",
						   LSN_FORMAT_ARGS(confirmed))));
	slot_decoding_advance(Min(PG_GETARG_LSN(1), position_last()));
}

SQL_FUNCTION(quorum_slot_advance, names_cluster_slot(fcinfo) ?
			 with_slot(fcinfo, 0, advance_slot) : pg_replication_slot_advance(fcinfo))

/* PostgreSQL copies a slot without decoding. The other members copy their copies of the source. */
static void
adopt_copy(FunctionCallInfo fcinfo)
{
	const char *source = NameStr(*PG_GETARG_NAME(0));
	const bool	is_temporary = MyReplicationSlot->data.persistency == RS_TEMPORARY;

	if (!is_temporary)
		MyReplicationSlot->data.persistency = RS_EPHEMERAL; /* an error drops it */
	if (slot_has_label(source))
		share_slot(quote_literal_cstr(source));
	else if (is_for_cluster() && !is_temporary)
		(void) call_at_home("_check_slot_name", "", false);
	if (slot_has_label(source) && !keeps_copies())
		(void) begin_slot(MyReplicationSlot->data.confirmed_flush);
	if (!is_temporary)
		ReplicationSlotPersist();
}

/* PostgreSQL's three functions differ only in the number of their arguments. */
SQL_FUNCTION(quorum_slot_copy, (pg_copy_logical_replication_slot_a(flush_entries(fcinfo)),
								with_slot(fcinfo, 1, adopt_copy)))

/* ---------- for 82_slots.sql ---------- */

PG_FUNCTION_INFO_V1(quorum_keep_copies);

/* _keep_copies() - marks this transaction so. It releases the slot of a caught error. */
Datum
quorum_keep_copies(PG_FUNCTION_ARGS)
{
	copies_lxid = compat_proc_lxid(MyProc);
	if (MyReplicationSlot != NULL)
		ReplicationSlotRelease();
	PG_RETURN_VOID();
}

/* _tick(stop_unless_after) - makes the transaction a stop, or with 0 a tick */
SQL_FUNCTION(quorum_tick, (position_request(PG_GETARG_INT64(0) != 0 ? TRAILER_STOP : TRAILER_TICK,
											 PG_GETARG_INT64(0)), (Datum) 0))
