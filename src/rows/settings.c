/*-------------------------------------------------------------------------
 *
 * settings.c
 *		Settings of the session side (doc/reference/settings.md).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "rows/capture.h"
#include "node/session.h"
#include "apply/apply.h"
#include "rows/session.h"

int			quorum_ddl_lock_timeout_ms = 60000;
int			quorum_max_ddl_lock_timeout_ms = 600000;
int			quorum_row_locks = QUORUM_ROW_LOCKS_CERTIFIED;
int			quorum_mixed_transactions = QUORUM_MIXED_ERROR;
int			quorum_replicate_ddl = QUORUM_DDL_ALL;
int			quorum_max_parallel_apply_workers = 2;
int			quorum_apply_ahead_size_kb = 2 * 1024;
int			quorum_max_transaction_size_kb = 128 * 1024;
int			quorum_max_unsent_kb = 10 * 1024 * 1024;
static int	quorum_conflict_retention_s = 30 * SECS_PER_DAY;	/* read in SQL */
bool		quorum_debug_apply_hold = false;
char	   *quorum_debug_apply_fails = "";
bool		quorum_debug_fail_decided = false;

static const struct config_enum_entry mixed_values[] = {
	{"error", QUORUM_MIXED_ERROR, false},
	{"warn", QUORUM_MIXED_WARN, false},
	{"allow", QUORUM_MIXED_ALLOW, false},
	{NULL, 0, false}
};

static const struct config_enum_entry row_locks_values[] = {
	{"certified", QUORUM_ROW_LOCKS_CERTIFIED, false},
	{"cluster", QUORUM_ROW_LOCKS_CLUSTER, false},
	{NULL, 0, false}
};

static const struct config_enum_entry ddl_values[] = {
	{"off", QUORUM_DDL_OFF, false},
	{"replicated", QUORUM_DDL_REPLICATED, false},
	{"all", QUORUM_DDL_ALL, false},
	{NULL, 0, false}
};

/*
 * Check only when we can report an error. Values from files and roles may be
 * read before the upper bound is, so they are clamped at use instead.
 */
static bool
check_ddl_lock_timeout(int *value, void **extra, GucSource source)
{
	if (source < PGC_S_SESSION || *value <= quorum_max_ddl_lock_timeout_ms)
		return true;
	GUC_check_errdetail("It must not exceed quorum.max_ddl_lock_timeout (%d ms).", quorum_max_ddl_lock_timeout_ms);
	return false;
}

void
session_define_settings(void)
{
	DefineCustomEnumVariable("quorum.mixed_transactions",
							 "Transactions that change replicated and ordinary permanent tables.",
							 "Only the replicated half of such a transaction is guaranteed to survive a crash.",
							 &quorum_mixed_transactions, QUORUM_MIXED_ERROR, mixed_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.row_locks",
							 "Sets which sessions wait for row locks.",
							 "certified: sessions of this server; the others' transactions conflict at COMMIT. cluster: sessions of all members.",
							 &quorum_row_locks, QUORUM_ROW_LOCKS_CERTIFIED, row_locks_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.replicate_ddl",
							 "Sets which schema statements are replicated.",
							 "off: only quorum.execute_ddl; replicated: those on replicated tables; all: every one.",
							 &quorum_replicate_ddl, QUORUM_DDL_ALL, ddl_values,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.ddl_lock_timeout",
							"How long a schema statement may keep writers of its tables waiting on the other servers.",
							"After that they proceed, and the statement is refused if they commit first. 0: never keep them waiting.",
							&quorum_ddl_lock_timeout_ms, 60000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, check_ddl_lock_timeout, NULL, NULL);
	DefineCustomIntVariable("quorum.max_ddl_lock_timeout",
							"Upper bound of quorum.ddl_lock_timeout.",
							NULL, &quorum_max_ddl_lock_timeout_ms, 600000, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_apply_delay",
							"How long a transaction that only reads may hold up an entry of the log that needs its table.",
							"Less while a session of this server waits for the entry.",
							&quorum_max_apply_delay_ms, 30000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.apply_ahead_size",
							"Size of a write set or altered table from which other members apply a transaction before it is decided.",
							"Its COMMIT takes longer, and delays no other one. -1: never.",
							&quorum_apply_ahead_size_kb, 2 * 1024, -1, MAX_KILOBYTES,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_parallel_apply_workers",
							"Workers that help the apply worker with a backlog of bulk changes.",
							"They are taken from max_worker_processes while they are needed.",
							&quorum_max_parallel_apply_workers, 2, 0, MAX_PARALLEL_APPLY_WORKERS,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_transaction_size",
							"Largest write set of one transaction.",
							NULL, &quorum_max_transaction_size_kb,
							128 * 1024, 64, 1000 * 1024,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_unsent",
							"Maximum size of unsent changes to asynchronous tables on this server.",
							"Beyond it, writes to asynchronous tables fail.", &quorum_max_unsent_kb,
							10 * 1024 * 1024, 64, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.conflict_retention",
							"How long conflicts of asynchronous tables are kept.",
							"The leader's value counts.", &quorum_conflict_retention_s,
							30 * SECS_PER_DAY, 1, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.debug_apply_hold",
							 "For tests: the apply worker of this server applies nothing.",
							 NULL, &quorum_debug_apply_hold, false,
							 PGC_SIGHUP,
							 GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE,
							 NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.debug_apply_fails",
							   "For tests: this server cannot apply changes of rows of the table with this name.",
							   NULL, &quorum_debug_apply_fails, "",
							   PGC_SIGHUP,
							   GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE,
							   NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.debug_fail_decided",
							 "For tests: transactions fail here after the cluster has committed them.",
							 NULL, &quorum_debug_fail_decided, false,
							 PGC_SUSET,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE,
							 NULL, NULL, NULL);
}

bool
session_in_quorum_database(void)
{
	static Oid	known = InvalidOid; /* a process never changes its database */
	static bool answer = false;

	if (MyDatabaseId != known)
	{
		char	   *name;

		if (!OidIsValid(MyDatabaseId))
			return false;
		name = get_database_name(MyDatabaseId);
		answer = name != NULL && strcmp(name, quorum_database) == 0;
		known = MyDatabaseId;
	}
	return answer;
}
