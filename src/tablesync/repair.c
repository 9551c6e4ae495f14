/*-------------------------------------------------------------------------
 *
 * repair.c
 *		quorum.resync_table: a member whose table differs gets it from another.
 *
 * An entry of the log says which member takes which table from which source
 * (quorum._resync). It carries the table's exclusive key, so no transaction that
 * has touched the table before it can come after it: none of this member's
 * sessions holds a lock on it and waits for its place in commit order. All other
 * members ignore the entry. There the apply worker, in the entry's own
 * transaction,
 *	- connects to the other member's SQL port, and begins a transaction there
 *	  whose snapshot is at an entry no earlier than everything applied here;
 *	- copies the table's rows into a temporary table;
 *	- deletes what is not the same there, and inserts what is missing then; so
 *	  rows that are right stay untouched.
 * The other member continues meanwhile, so its snapshot may be at a later entry.
 * Then the table is ahead of the others here: quorum.resync_state remembers up to
 * where, and the apply worker leaves out the entries' changes of this table up to
 * there. It is all one transaction, with the entry's progress.
 *
 * Applying pauses on this one member while the rows are copied. What goes wrong
 * (no connection, another definition) undoes the repair, is remembered, and the
 * entry counts as applied: a repair that fails does not stop a member.
 *
 * A member that has stopped at an entry which its table does not allow will never
 * come to such an entry. There a session asks the apply worker directly
 * (ResyncShared): the same is done at the point where it stands, in a transaction
 * of its own.
 *
 * The result is fetched afterwards, along with digests of all members, by a
 * cluster query. quorum.resync_state is this member's own and not part of the log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "capture/capture.h"
#include "compat.h"
#include "lib/background_job.h"
#include "lib/subxact.h"
#include "session/session.h"
#include "tablesync/tablesync_internal.h"
#include "lib/internal_sql.h"
#include "tablesync/repair.h"
#include "tables/tables.h"
#include "tablesync/verify.h"

PG_FUNCTION_INFO_V1(quorum_resync_table);
PG_FUNCTION_INFO_V1(quorum_do_resync);

#define FIND_PATIENCE_US	INT64CONST(5000000) /* until it can be reached */
#define SOURCE_PAUSE_MS		50
#define LOCK_TIMEOUT		"10s"	/* local sessions that hold rows */
#define HERE_PATIENCE_US	INT64CONST(60000000)	/* until the apply worker
													 * takes a request */
#define MESSAGE_LEN			512

/* ---------- a request of a session here, where the log does not get to ---------- */

typedef enum HereState
{
	HERE_NONE,
	HERE_REQUESTED,				/* session */
	HERE_WORKING,				/* apply worker */
	HERE_DONE					/* apply worker; the session makes NONE of it */
} HereState;

/*
 * All under the mutex; stopped is the apply worker's. Zero at the server's start,
 * crash restarts included: the session is gone then, too. One request at a time;
 * a session that goes away before it was taken takes it back.
 */
typedef struct ResyncShared
{
	slock_t		mutex;
	HereState	state;
	uint64		request;		/* a counter, so that a session cannot take
								 * another's answer */
	uint32		table_id;
	uint32		source;
	bool		stopped;
	char		message[MESSAGE_LEN];
} ResyncShared;

static ResyncShared *shared = NULL;

Size
repair_shmem_size(void)
{
	return MAXALIGN(sizeof(ResyncShared));
}

void
repair_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("pg_quorum resync", repair_shmem_size(), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(*shared));
	SpinLockInit(&shared->mutex);
}

void
repair_note_stopped(bool stopped)
{
	SpinLockAcquire(&shared->mutex);
	shared->stopped = stopped;
	SpinLockRelease(&shared->mutex);
}

/* ---------- tables that are ahead ---------- */

typedef struct Ahead
{
	uint32		table_id;
	uint64		until;			/* entries up to here are in the table */
} Ahead;

/* private to the apply worker; few, and mostly none */
static Ahead *ahead = NULL;
static int	nahead = 0;

static void
read_ahead(void)
{
	SavedRole	saved;
	MemoryContext old;

	internal_sql_begin(&saved);
	internal_sql_run(psprintf("SELECT table_id, ahead_until FROM quorum.resync_state WHERE ahead_until > " UINT64_FORMAT,
							  node_applied_index()), 0, NULL, NULL, NULL, SPI_OK_SELECT);
	old = MemoryContextSwitchTo(TopMemoryContext);
	if (ahead)
		pfree(ahead);
	ahead = palloc_array(Ahead, SPI_processed + 1);
	nahead = (int) SPI_processed;
	MemoryContextSwitchTo(old);
	for (int i = 0; i < nahead; i++)
	{
		ahead[i].table_id = (uint32) strtoul(internal_sql_text(i, 1), NULL, 10);
		ahead[i].until = strtoull(internal_sql_text(i, 2), NULL, 10);
	}
	internal_sql_end(&saved);
}

void
repair_load(void)
{
	jobworker_start_xact();
	read_ahead();
	jobworker_commit_xact();
}

/* What is passed must not be taken for something, should the server join another cluster. */
void
repair_tidy(void)
{
	for (int i = 0; i < nahead; i++)
		if (ahead[i].until > node_applied_index())
			return;
	if (nahead > 0)
		(void) jobworker_execute("UPDATE quorum.resync_state SET ahead_until = 0");
	nahead = 0;
}

bool
repair_covers_any(uint64 index)
{
	for (int i = 0; i < nahead; i++)
		if (index <= ahead[i].until)
			return true;
	return false;
}

bool
repair_covers(uint32 table_id, uint64 index)
{
	for (int i = 0; i < nahead; i++)
		if (ahead[i].table_id == table_id && index <= ahead[i].until)
			return true;
	return false;
}

static void
repair_remember(uint32 table_id, uint64 index, uint64 until, bool good, const char *message)
{
	SavedRole	saved;
	Oid			types[] = {INT4OID, INT8OID, INT8OID, BOOLOID, TEXTOID};
	Datum		values[] = {Int32GetDatum((int32) table_id), Int64GetDatum((int64) index),
	Int64GetDatum((int64) until), BoolGetDatum(good), CStringGetTextDatum(message)};

	internal_sql_begin(&saved);
	/* a failed try leaves what an earlier one has done */
	internal_sql_run("INSERT INTO quorum.resync_state AS s (table_id, log_index, ahead_until, good, message) "
					 "VALUES ($1, $2, $3, $4, $5) ON CONFLICT (table_id) DO UPDATE SET log_index = $2, good = $4, message = $5, "
					 "ahead_until = CASE WHEN $4 THEN $3 ELSE s.ahead_until END",
					 lengthof(types), types, values, NULL, SPI_OK_INSERT);
	CommandCounterIncrement();
	internal_sql_end(&saved);
	read_ahead();
}

/* ---------- the repair ---------- */

static bool
is_reachable(uint32 node, NodeSqlAddress *sql)
{
	int			n;
	NodeTablesyncSource *sources = node_tablesync_sources(&n);
	bool		found = false;

	for (int i = 0; i < n && !found; i++)
	{
		found = sources[i].id == node;
		if (found)
			*sql = sources[i].sql;
	}
	pfree(sources);
	return found;
}

/* It may just have been started, as we may have. */
static void
find_source(uint32 node, NodeSqlAddress *sql)
{
	int64		deadline_us = node_monotonic_us() + FIND_PATIENCE_US;

	while (!is_reachable(node, sql))
	{
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_CONNECTION_FAILURE),
					 errmsg("member %u, which is to give the rows, cannot be reached", node)));
		node_pause(SOURCE_PAUSE_MS);
	}
}

/* ERROR unless the source defines the table as this member does. */
static void
check_source_definition(TablesyncSource *source, uint32 table_id, const char *definition)
{
	MemberRows *rows = member_query(source->conn,
									psprintf("SELECT quorum._table_definition(c.oid) FROM quorum.replicated_table r "
											 "JOIN pg_class c ON c.oid = r.relid WHERE r.table_id = %u", table_id));

	if (rows->n != 1)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("member \"%s\" has no such table", source->sql.name)));
	if (member_value(rows, 0, 0) == NULL || strcmp(member_value(rows, 0, 0), definition) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the table is defined differently on member \"%s\"", source->sql.name),
				 errhint("A schema change may be on its way: try again.")));
}

/*
 * Make the table what member `node` has, at an entry of `least` or above, which
 * goes to *until. Returns a description of what was done.
 */
static char *
repair_table(uint32 table_id, uint32 node, uint64 least, uint64 *until)
{
	Oid			relid = tables_oid_of(table_id);
	NodeSqlAddress sql;
	TablesyncSource source;
	uint64		deleted;
	uint64		inserted;
	SavedRole	saved;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("the table is missing on this member")));
	find_source(node, &sql);
	tablesync_source_open(&source, &sql);
	LockRelationOid(relid, RowExclusiveLock);
	tablesync_source_begin(&source, least);
	check_source_definition(&source, table_id, ddl_callbacks.table_definition(relid));

	internal_sql_begin(&saved);
	(void) set_config_option("lock_timeout", LOCK_TIMEOUT, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
	repair_rows(&source, table_id, &deleted, &inserted);
	*until = source.point.index;
	member_disconnect(source.conn);
	internal_sql_end(&saved);
	return psprintf(UINT64_FORMAT " rows deleted, " UINT64_FORMAT " inserted, as member \"%s\" had them at entry " UINT64_FORMAT,
					deleted, inserted, sql.name, *until);
}

/*
 * The same, with what goes wrong undone and described in message. `index`: the entry
 * behind which this stands. In a transaction.
 */
static bool
try_repair(uint32 table_id, uint32 node, uint64 index, char *message)
{
	Subxact		subxact;
	volatile bool good = false;
	uint64	   *until = palloc0_object(uint64);

	subxact_begin(&subxact);
	PG_TRY();
	{
		strlcpy(message, repair_table(table_id, node, index, until), MESSAGE_LEN);
		subxact_end(&subxact, true);
		good = true;
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		if (ProcDiePending)
			PG_RE_THROW();
		edata = subxact_catch(&subxact);
		member_disconnect_all();
		QueryCancelPending = false;
		snprintf(message, MESSAGE_LEN, "%s%s%s", edata->message, edata->detail ? ": " : "",
				 edata->detail ? edata->detail : "");
		FreeErrorData(edata);
	}
	PG_END_TRY();
	/* a failed try leaves the table, and what is applied to it, as they are */
	repair_remember(table_id, index, good ? *until : 0, good, message);
	ereport(LOG,
			((good ?
			  errmsg("pg_quorum: replicated table \"%s\" is made the same as the others': %s",
					 get_rel_name(tables_oid_of(table_id)), message) :
			  errmsg("pg_quorum: replicated table \"%s\" could not be made the same as the others': %s",
					 get_rel_name(tables_oid_of(table_id)), message)),
			 errhidecontext(true)));
	return good;
}

/*
 * _resync(table_id, target, source) - part of the log.
 */
Datum
quorum_do_resync(PG_FUNCTION_ARGS)
{
	char		message[MESSAGE_LEN];

	logentry_require_applying("_resync");
	if ((uint32) PG_GETARG_INT64(1) == node_id())
		(void) try_repair((uint32) PG_GETARG_INT32(0), (uint32) PG_GETARG_INT64(2),
						  logentry_current_index() - 1, message);
	PG_RETURN_VOID();
}

/* ---------- where the log does not get to ---------- */

bool
repair_wanted_here(void)
{
	bool		wanted;

	SpinLockAcquire(&shared->mutex);
	wanted = shared->stopped && shared->state == HERE_REQUESTED;
	SpinLockRelease(&shared->mutex);
	return wanted;
}

static void
answer_here(uint64 request, const char *message)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_WORKING && shared->request == request)
	{
		strlcpy(shared->message, message, sizeof(shared->message));
		shared->state = HERE_DONE;
	}
	SpinLockRelease(&shared->mutex);
}

void
repair_requested_here(void)
{
	volatile uint32 table_id = 0;
	volatile uint32 source = 0;
	volatile uint64 request = 0;
	char		message[MESSAGE_LEN];
	bool		good;

	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_REQUESTED)
	{
		shared->state = HERE_WORKING;
		table_id = shared->table_id;
		source = shared->source;
		request = shared->request;
	}
	SpinLockRelease(&shared->mutex);
	if (table_id == 0)
		return;
	PG_TRY();
	{
		jobworker_start_xact();
		good = try_repair(table_id, source, node_applied_index(), message);
		jobworker_commit_xact();
		answer_here(request, good ? "" : message);
	}
	PG_CATCH();
	{
		answer_here(request, "the apply worker met an error, see the server log");
		PG_RE_THROW();
	}
	PG_END_TRY();
}

static bool
is_stopped_here(void)
{
	bool		stopped;

	SpinLockAcquire(&shared->mutex);
	stopped = shared->stopped;
	SpinLockRelease(&shared->mutex);
	return stopped;
}

static uint64
ask_here(uint32 table_id, uint32 source)
{
	volatile uint64 request = 0;

	SpinLockAcquire(&shared->mutex);
	if (shared->state == HERE_NONE || shared->state == HERE_DONE)
	{
		shared->state = HERE_REQUESTED;
		shared->table_id = table_id;
		shared->source = source;
		request = ++shared->request;
	}
	SpinLockRelease(&shared->mutex);
	if (request == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("another table of this member is being repaired")));
	return request;
}

/* True when it is answered; the state afterwards is another request's. */
static bool
poll_here(uint64 request, HereState *state, char *message)
{
	bool		done = false;

	SpinLockAcquire(&shared->mutex);
	*state = shared->request == request ? shared->state : HERE_NONE;
	if (*state == HERE_DONE)
	{
		memcpy(message, shared->message, MESSAGE_LEN);
		shared->state = HERE_NONE;
		done = true;
	}
	SpinLockRelease(&shared->mutex);
	return done;
}

static void
take_back(uint64 request)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->request == request && shared->state == HERE_REQUESTED)
		shared->state = HERE_NONE;
	SpinLockRelease(&shared->mutex);
}

static void
repair_here(uint32 table_id, uint32 source)
{
	uint64		request = ask_here(table_id, source);
	int64		deadline_us = node_monotonic_us() + HERE_PATIENCE_US;
	char		message[MESSAGE_LEN];
	HereState	state;

	PG_TRY();
	{
		while (!poll_here(request, &state, message))
		{
			if (state == HERE_NONE || (state == HERE_REQUESTED && node_monotonic_us() > deadline_us))
				ereport(ERROR,
						(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
						 errmsg("the apply worker did not take the request"),
						 errhint("See column detail of quorum.status.")));
			node_pause(20L);
		}
	}
	PG_CATCH();
	{
		take_back(request);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (message[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the table could not be repaired on this member"),
				 errdetail("%s", message)));
}

/* ---------- resync_table ---------- */

typedef struct Party
{
	uint32		node_id;
	char	   *name;
	bool		reachable;
	bool		marked;
	bool		stopped;		/* at an entry that it cannot apply */
	uint64		applied;
} Party;

static List *
find_parties(uint32 table_id)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *parties = NIL;
	SavedRole	saved;

	internal_sql_begin(&saved);
	internal_sql_read_latest(psprintf("SELECT m.node_id, m.node_name, m.reachable, coalesce(m.applied_index, 0), d.node_id IS NOT NULL, "
									  "m.stopped_index IS NOT NULL "
									  "FROM quorum._members() m LEFT JOIN quorum.difference d ON d.node_id = m.node_id AND d.table_id = %u "
									  "ORDER BY 4 DESC, 1", table_id), 0, NULL, NULL);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		MemoryContext old = MemoryContextSwitchTo(caller);
		Party	   *party = palloc_object(Party);

		party->node_id = (uint32) strtoul(internal_sql_text(i, 1), NULL, 10);
		party->name = pstrdup(internal_sql_text(i, 2));
		party->reachable = internal_sql_text(i, 3)[0] == 't';
		party->applied = strtoull(internal_sql_text(i, 4), NULL, 10);
		party->marked = internal_sql_text(i, 5)[0] == 't';
		party->stopped = internal_sql_text(i, 6)[0] == 't';
		parties = lappend(parties, party);
		MemoryContextSwitchTo(old);
	}
	internal_sql_end(&saved);
	return parties;
}

static Party *
party_named(List *parties, const char *name)
{
	ListCell   *lc;

	foreach(lc, parties)
	{
		if (strcmp(((Party *) lfirst(lc))->name, name) == 0)
			return lfirst(lc);
	}
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("there is no member named \"%s\"", name)));
}

/*
 * The source: the named member, or one that is not marked and applies the log,
 * where some are and do not. A member that has stopped applying lacks what the
 * others have acknowledged since, whatever the majority of the members has.
 */
static Party *
choose_source(List *parties, const char *name, const char *target)
{
	bool		any = false;
	Party	   *best = NULL;
	ListCell   *lc;

	if (name)
	{
		best = party_named(parties, name);
		if (best->stopped)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot give the rows: it does not apply the log", best->name),
					 errhint("Take them from a member that does, see quorum.members.")));
		return best;
	}
	foreach(lc, parties)
	{
		Party	   *party = lfirst(lc);

		any |= party->marked || party->stopped;
		if (best == NULL && !party->marked && !party->stopped && party->reachable && (target == NULL || strcmp(party->name, target) != 0))
			best = party;
	}
	if (!any || best == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("it is not known which member has the right rows"),
				 errhint("Compare them with quorum.verify, or name the member: quorum.resync_table(rel, source => ...).")));
	return best;
}

/* The targets: the named member, else those that are marked, else this one. */
static List *
choose_targets(List *parties, const char *name, const Party *source)
{
	List	   *targets = NIL;
	ListCell   *lc;

	if (name)
		targets = list_make1(party_named(parties, name));
	else
	{
		foreach(lc, parties)
		{
			if (((Party *) lfirst(lc))->marked && lfirst(lc) != source)
				targets = lappend(targets, lfirst(lc));
		}
		if (targets == NIL)
			targets = list_make1(party_named(parties, quorum_node_name));
	}
	foreach(lc, targets)
	{
		Party	   *party = lfirst(lc);

		if (party == source)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("member \"%s\" cannot take the rows from itself", party->name)));
		if (!party->reachable)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("member \"%s\" cannot be reached", party->name)));
	}
	return targets;
}

/* With the exclusive key of the table, above every use of it so far. */
static uint64
put_in_log(uint32 table_id, const Party *target, const Party *source)
{
	return logentry_submit_key(psprintf("SELECT quorum._resync(%u, %u, %u)", table_id,
										target->node_id, source->node_id),
							   keys_seed(table_id, 'T'));
}

static char *
optional_text(FunctionCallInfo fcinfo, int n)
{
	return PG_ARGISNULL(n) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(n));
}

/*
 * resync_table(rel, source, target) - the table's rows on that member (those that
 * are marked, else this one) become those of member `source`.
 */
Datum
quorum_resync_table(PG_FUNCTION_ARGS)
{
	Oid			relid;
	uint32		table_id;
	char	   *from = optional_text(fcinfo, 1);
	char	   *member = optional_text(fcinfo, 2);
	List	   *parties;
	Party	   *source;
	List	   *targets;
	ListCell   *lc;

	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the table must not be null")));
	relid = PG_GETARG_OID(0);
	node_require_member();
	if (!session_in_quorum_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only database \"%s\" takes part in the cluster", quorum_database)));
	table_id = verify_table_id(relid);
	if (tables_is_asynchronous_oid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("asynchronous table \"%s\" cannot be replaced by another member's", get_rel_name(relid)),
				 errdetail("What this member has written and not sent yet would be lost."),
				 errhint("Let the member join the cluster again.")));
	parties = find_parties(table_id);
	source = choose_source(parties, from, member);
	targets = choose_targets(parties, member, source);

	if (is_stopped_here())
	{
		/*
		 * the log continues elsewhere: what can be repaired from here is this
		 * member
		 */
		if (list_length(targets) != 1 || strcmp(((Party *) linitial(targets))->name, quorum_node_name) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this member has stopped applying the log"),
					 errhint("Call quorum.resync_table on another member, or for this one.")));
		repair_here(table_id, source->node_id);
		PG_RETURN_VOID();
	}
	foreach(lc, targets)
	{
		const Party *target = lfirst(lc);

		verify_repaired(relid, put_in_log(table_id, target, source), target->node_id, target->name);
	}
	PG_RETURN_VOID();
}
