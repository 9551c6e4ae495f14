/*-------------------------------------------------------------------------
 *
 * effects.c
 *		What a rollback does not undo, and so forbids a replay.
 *
 * A replay runs everything a second time. That is wrong for an effect that the first run has left
 * behind, such as a row sent to a foreign server, or a session's advisory lock. So a transaction is
 * marked as `forbidden` as soon as it does something that is not known to be harmless.
 *
 * The lists here name what is harmless. SQL and PL/pgSQL can do nothing but run statements and call
 * functions, which we see in turn. A function in C is taken at its word if it is not volatile.
 *
 * Two things outlast a rollback without passing a hook: the positions of held cursors,
 * and the existence of a setting such as "app.user". Those we compare.
 *
 * Values of sequences are not rolled back either. A replay gets those of the
 * earlier attempts, so that it returns the ids that the client has seen.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/proclang.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "xact_state/plain_read.h"
#include "pg/open_cursors.h"
#include "pg/session_settings.h"
#include "replay/replay_internal.h"

#define MAX_RUNS	10000

/* Recording.settings_use */
#define READS_SETTINGS		1
#define CHANGES_SETTINGS	2

/* Values of one sequence at equal distances. Unsigned, so that the arithmetic wraps. */
typedef struct ValueRun
{
	Oid			seq;
	uint64		first;
	uint64		step;
	uint64		count;
	uint64		used;			/* by the current attempt */
	bool		is_stale;		/* the sequence may have been restarted since */
} ValueRun;

/* By their symbols. A final * stands for any ending. */
static const char *const harmless_built_in[] = {
	"gen_random_uuid", "uuidv7*", "clock_timestamp", "timeofday", "pg_sleep", "set_config_by_name",
	"pg_notify", "RI_FKey_*", "tsm_*", "current_query", NULL
};

/* Once a session has chosen a seed, it may count on each value. */
static const char *const harmless_without_seed[] = {
	"drandom*", "int4random", "int8random", "numeric_random", "array_shuffle", "array_sample", NULL
};

static const char *const harmless_own[] = {
	"quorum_capture*", "quorum_nextval", "quorum_currval", "quorum_lastval", "quorum_sequence_last_value*", "quorum_pg_notify",
	"quorum_emit_message_*", "quorum_hlc_now", "quorum_next_id", "quorum_check_fence_*", "quorum_fence_row",
	"quorum_transaction_was_duplicate", "quorum_row_names_role", "quorum_saga_quota", "quorum_require_version",
	"quorum_require_writer", NULL
};

/* The client of a block may rely on holding such a lock all the time. */
static const char *const transaction_locks[] = {
	"quorum_pg_advisory_xact_lock*", "quorum_pg_try_advisory_xact_lock*",
	"quorum_advisory_xact_lock*", "quorum_try_advisory_xact_lock*", NULL
};

static const char *const harmless_libraries[] = {
	"plpgsql", "uuid-ossp", "pgcrypto", "moddatetime", "insert_username", "tsm_system_*", NULL
};

/* Functions that are not built in and were found harmless, each in the place of its OID's remainder. */
static Oid	harmless_functions[64];

/* Likewise, partitioned tables that have no foreign partition. */
static Oid	local_trees[16];
static bool known_harmless[FirstGenbkiObjectId];
static bool has_seed = false;

static bool
is_watching(void)
{
	return MyBackendType == B_BACKEND && replay_phase != REPLAY_LOST && !recording.forbidden;
}

/* ---------- the session ---------- */

static void
note_seed(void)
{
	if (!has_seed)
		memset(known_harmless, 0, sizeof(known_harmless));
	has_seed = true;
}

/*
 * Called before a setting is read or changed. Setting an unknown name creates a placeholder, which
 * a rollback does not remove, and current_setting() can tell that from a name that was never set.
 * So if a transaction both reads and changes settings, a replay is right only if the number of
 * placeholders has stayed the same.
 */
static void
note_settings_use(int use)
{
	if ((recording.settings_use & use) != 0 || !is_watching())
		return;
	recording.settings_use |= use;
	if (recording.settings_use == (READS_SETTINGS | CHANGES_SETTINGS))
		recording.placeholders = session_settings_placeholders();
}

/*
 * The caught error may have been that of a SHOW of an unknown name, which fails before any hook
 * sees it. So count it as a read of settings.
 */
void
replay_note_caught_error(void)
{
	note_settings_use(READS_SETTINGS);
}

bool
effects_are_undone(void)
{
	/* The rollback has released the lock, while the client believed that it was holding it. */
	if (recording.is_block && recording.has_advisory_lock)
		return false;
	if (recording.settings_use == (READS_SETTINGS | CHANGES_SETTINGS) && recording.placeholders != session_settings_placeholders())
		return false;
	return !recording.forbidden && recording.held_cursors == open_cursors_held_state() && !open_cursors_any_waits();
}

/* ---------- functions ---------- */

static char *
attribute_of(HeapTuple function, AttrNumber attnum)
{
	bool		isnull;
	Datum		value = SysCacheGetAttr(PROCOID, function, attnum, &isnull);

	return isnull ? pstrdup("") : TextDatumGetCString(value);
}

static bool
volatile_code_is_harmless(HeapTuple function, bool built_in, bool in_block)
{
	char	   *symbol = attribute_of(function, Anum_pg_proc_prosrc);
	char	   *path = attribute_of(function, Anum_pg_proc_probin);
	const char *slash = strrchr(path, '/');
	const char *library = slash != NULL ? slash + 1 : path;
	bool		harmless;

	if (built_in)
		harmless = name_is_listed(symbol, harmless_built_in) ||
			(!has_seed && name_is_listed(symbol, harmless_without_seed));
	else if (strcmp(library, "pg_quorum") == 0)
		harmless = name_is_listed(symbol, harmless_own) ||
			(!in_block && name_is_listed(symbol, transaction_locks));
	else
		harmless = name_is_listed(library, harmless_libraries);
	pfree(symbol);
	pfree(path);
	return harmless;
}

static bool
function_is_harmless(Oid function, bool in_block)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc form;
	bool		harmless;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	if (form->prolang == INTERNALlanguageId || form->prolang == ClanguageId)
		harmless = form->provolatile != PROVOLATILE_VOLATILE || form->prokind == PROKIND_AGGREGATE ||
			volatile_code_is_harmless(tuple, form->prolang == INTERNALlanguageId, in_block);
	else
		harmless = form->prolang == SQLlanguageId ||
			form->prolang == get_language_oid("plpgsql", true);
	ReleaseSysCache(tuple);
	return harmless;
}

/* As internal_sql_begin() leaves it. Whether that is harmless was decided for its caller. */
static bool
runs_internal_sql(void)
{
	return InSecurityRestrictedOperation() && InNoForceRLSOperation() && GetUserId() == BOOTSTRAP_SUPERUSERID;
}

void
replay_note_function(Oid function)
{
	bool		built_in = function < FirstGenbkiObjectId;
	Oid		   *place = &harmless_functions[function % lengthof(harmless_functions)];

	if (function == F_SET_CONFIG)
		note_settings_use(CHANGES_SETTINGS);
	else if (function == F_CURRENT_SETTING_TEXT || function == F_CURRENT_SETTING_TEXT_BOOL)
		note_settings_use(READS_SETTINGS);
	if (function == F_SETSEED || (function == F_SET_CONFIG && !runs_internal_sql()))
		note_seed();			/* we do not see which setting it is */
	if ((built_in ? known_harmless[function] : *place == function) || !is_watching() || !IsTransactionState() ||
		runs_internal_sql())
		return;

	/*
	 * A function that is harmless only outside of a block takes an advisory lock. Whether the
	 * transaction is a block may not be known yet, so only note that. Functions that are always
	 * harmless are cached, since this runs for every call that is prepared.
	 */
	if (!function_is_harmless(function, false))
		recording.forbidden = true;
	else if (!function_is_harmless(function, true))
		recording.has_advisory_lock = true;
	else if (built_in)
		known_harmless[function] = true;
	else
		*place = function;
}

void
replay_function_invalidated(Datum arg, int cache, uint32 hash)
{
	memset(harmless_functions, 0, sizeof(harmless_functions));
}

/* ---------- statements ---------- */

static inline bool
names_nontransactional(const PlannedStmt *stmt)
{
	foreach_node(RangeTblEntry, rte, stmt->rtable)
	{
		if (rte->rtekind == RTE_RELATION && (rte->relkind == RELKIND_FOREIGN_TABLE || rte->relkind == RELKIND_SEQUENCE))
			return true;
	}
	return false;
}

static bool
has_foreign_partition(Oid relid)
{
	Oid		   *place = &local_trees[relid % lengthof(local_trees)];

	if (*place == relid)
		return false;
	foreach_oid(child, internal_sql_has_rows(ForeignTableRelationId) ?
				find_all_inheritors(relid, NoLock, NULL) : NIL)
	{
		if (get_rel_relkind(child) == RELKIND_FOREIGN_TABLE)
			return true;
	}
	*place = relid;
	return false;
}

/* The plan does not name the partitions that rows are routed to. */
static pg_noinline bool
may_reach_nontransactional(const PlannedStmt *stmt)
{
	foreach_node(RangeTblEntry, rte, stmt->resultRelations != NIL ? stmt->rtable : NIL)
	{
		if (rte->relkind == RELKIND_PARTITIONED_TABLE && rte->rellockmode == RowExclusiveLock && has_foreign_partition(rte->relid))
			return true;
	}
	return names_nontransactional(stmt);
}

static pg_noinline void
record_start(const PlannedStmt *stmt)
{
	recording_statement(NULL, 0);
	/* No step repeats what is written outside a portal, as by a domain's check at Bind. */
	if (stmt->resultRelations != NIL && replay_phase == REPLAY_RECORDING && recording.current == NULL && !recording.committing)
		recording.forbidden = true;

	/*
	 * A rollback does not undo what a foreign server has done, and a sequence that is read as a
	 * table may show another state in a replay.
	 */
	if (is_watching() && may_reach_nontransactional(stmt))
		recording.forbidden = true;
}

void
replay_before_start(const PlannedStmt *stmt)
{
	if (replay_phase == REPLAY_AT_REST && plain_read_so_far() && !names_nontransactional(stmt))
		return;					/* it may become a lone read */
	if (MyBackendType == B_BACKEND)
		record_start(stmt);
}

void
replay_before_run(uint64 count)
{
	if (MyBackendType != B_BACKEND)
		return;
	recording_statement(NULL, count);
	if (recording.postponed != NULL)
		ReThrowError(recording.postponed);
}

static bool
utility_is_harmless(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_TransactionStmt:
			/* PREPARE TRANSACTION and its decisions have a gid. */
			return castNode(TransactionStmt, stmt)->gid == NULL;
		case T_CallStmt:
		case T_ConstraintsSetStmt:
		case T_DoStmt:			/* its language's handler counts as a function */
		case T_ExecuteStmt:
		case T_LockStmt:
		case T_NotifyStmt:
		case T_VariableSetStmt:
		case T_VariableShowStmt:
			return true;
		default:
			return false;
	}
}

void
replay_before_utility(Node *stmt)
{
	if (MyBackendType != B_BACKEND)
		return;

	/* Record the statement first, because that sets `forbidden` afresh. */
	recording_statement(stmt, 0);
	if (!utility_is_harmless(stmt))
		recording.forbidden = true;
	else if (IsA(stmt, VariableSetStmt))
	{
		const char *name = castNode(VariableSetStmt, stmt)->name;

		note_settings_use(CHANGES_SETTINGS);

		/* SET seed is setseed() by another name. */
		if (name != NULL && pg_strcasecmp(name, "seed") == 0)
			note_seed();
	}
	else if (IsA(stmt, TransactionStmt))
	{
		const TransactionStmt *command = castNode(TransactionStmt, stmt);

		recording.is_block |= command->kind == TRANS_STMT_BEGIN || command->kind == TRANS_STMT_START;
		if (command->chain)
			recording_chain();
	}
}

/* ---------- sequences ---------- */

void
effects_rewind(void)
{
	foreach_ptr(ValueRun, run, recording.values)
		run->used = 0;
	recording.values_used = 0;
}

/*
 * In a replay, returns the next value of the sequence that an earlier attempt has drawn. False: the
 * caller has to draw a new one.
 */
bool
replay_reuse_value(Oid seq, int64 *value)
{
	if (replay_phase != REPLAY_BEHIND && replay_phase != REPLAY_AHEAD)
		return false;
	for (int i = recording.values_used; i < list_length(recording.values); i++)
	{
		ValueRun   *run = list_nth(recording.values, i);

		/* Move the start of the search past the runs that are used up, so that it stays short. */
		if (run->used == run->count && i == recording.values_used)
			recording.values_used++;
		if (run->used == run->count || run->seq != seq || run->is_stale)
			continue;
		*value = (int64) (run->first + run->used++ * run->step);
		return true;
	}
	return false;
}

/* Remembers a value that nextval() has drawn, so that a replay can return it again. */
void
replay_note_value(Oid seq, int64 value)
{
	ValueRun   *run;

	/* The new value replaces what currval() has returned before; see replay_note_currval(). */
	recording.forbidden |= recording.reads_old_value;
	if (!is_watching())
		return;

	/*
	 * Extend the sequence's last run if the value continues it. A bulk insert then needs few runs.
	 */
	for (int i = list_length(recording.values) - 1; i >= 0; i--)
	{
		run = list_nth(recording.values, i);
		if (run->seq != seq || run->is_stale)
			continue;
		if (run->count == 1)
			run->step = (uint64) value - run->first;
		if ((uint64) value != run->first + run->count * run->step)
			break;
		run->used = ++run->count;
		return;
	}
	run = append_new_in(recording_context, &recording.values, ValueRun);
	*run = (ValueRun) {.seq = seq,.first = (uint64) value,.count = 1,.used = 1};
	recording.forbidden = list_length(recording.values) > MAX_RUNS;
}

void
replay_relation_invalidated(Oid relid)
{
	memset(local_trees, 0, sizeof(local_trees));
	foreach_ptr(ValueRun, run, recording.values)
	{
		run->is_stale |= !OidIsValid(relid) || run->seq == relid;
	}
}

/*
 * Called for currval(), and with InvalidOid for lastval(). If this attempt has drawn no value yet,
 * the result is one from before the transaction. A later nextval() replaces that value, and a
 * rollback does not bring it back, so a replay could not give the same result.
 */
void
replay_note_currval(Oid seq)
{
	bool		overwritten = false;

	foreach_ptr(const ValueRun, run, recording.values)
	{
		if (OidIsValid(seq) && run->seq != seq)
			continue;
		if (run->used > 0)
			return;
		overwritten = true;
	}
	recording.differs |= overwritten && replay_is_running();
	recording.reads_old_value = true;
}
