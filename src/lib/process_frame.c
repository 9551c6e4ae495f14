/*-------------------------------------------------------------------------
 *
 * process_frame.c
 *		See process_frame.h.
 *
 * A setting is pinned by giving it a value as a client's startup packet does.
 * That source ranks above the configuration files, the database and the role,
 * so PostgreSQL ignores theirs, when it connects and at each reload. A startup
 * packet and SET can still change it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "mb/pg_wchar.h"
#include "nodes/parsenodes.h"
#include "postmaster/bgworker.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/backend_status.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "pg/built_in_settings.h"
#include "pg/client_socket.h"
#include "lib/backend_util.h"
#include "lib/process_frame.h"

/* A setting, because parallel workers are given those of their leader. */
#define FRAME_SETTING	"quorum.own_process"

/* What the application_name of a member's connection begins with. */
#define MEMBER_PREFIX	"pg_quorum "

bool		frame_active = false;
bool		frame_is_trusted = false;
ProcessFrame frame_kind = FRAME_OWN;

static const char *const inherited[] = {
	/* They decide what work costs, and where it is stored. */
	"backend_flush_after",
	"default_statistics_target",
	"default_tablespace",
	"default_toast_compression",
	"effective_cache_size",
	"effective_io_concurrency",
	"gin_pending_list_limit",
	"hash_mem_multiplier",
	"io_combine_limit",
	"maintenance_io_concurrency",
	"maintenance_work_mem",
	"max_parallel_maintenance_workers",
	"max_parallel_workers",
	"max_parallel_workers_per_gather",
	"random_page_cost",
	"seq_page_cost",
	"temp_buffers",
	"temp_tablespaces",
	"wal_skip_threshold",
	"work_mem",

	/* They concern connections. */
	"application_name",
	"tcp_keepalives_count",
	"tcp_keepalives_idle",
	"tcp_keepalives_interval",
	"tcp_user_timeout",

	/* The HTTP worker has to report the health that sessions see. */
	"quorum.prepared_warning_age",

	/*
	 * Nothing of ours depends on these, but functions in indexes often do,
	 * IMMUTABLE or not. They have to agree with the sessions that use the index.
	 */
	"default_text_search_config",
	"lc_numeric",
	"lc_time",
	"TimeZone",
	"timezone_abbreviations",
	NULL
};

static const char *const inherited_for_queries[] = {
	"bytea_output",
	"DateStyle",
	"extra_float_digits",
	"IntervalStyle",
	"lc_monetary",
	"vacuum_*",					/* for maintenance jobs */
	"xmlbinary",
	"xmloption",
	NULL
};

/* In every frame. The Raft log makes our commits safe, not a synchronous standby. */
static const char *const fixed[][2] = {
	{"role", "none"},
	{"synchronous_commit", "local"},
	{"default_transaction_isolation", "read committed"},
	{"default_transaction_read_only", "off"},
	{"quorum.idempotency_key", ""},
	{FRAME_SETTING, "on"},
};

/* In all but FRAME_ROLE, where they are not the built-in value. */
static const char *const fixed_for_own_work[][2] = {
	{"search_path", SAFE_SEARCH_PATH},
	{"jit", "off"},
	{"quorum.read_consistency", "eventual"},
	/* These do not exist before PL/pgSQL is loaded. */
	{"plpgsql.extra_errors", "none"},
	{"plpgsql.extra_warnings", "none"},
};

void
frame_define_settings(void)
{
	DefineCustomBoolVariable(FRAME_SETTING, "Shows whether this is a process of pg_quorum.", NULL,
							 &frame_active, false, PGC_SU_BACKEND,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, NULL, NULL, NULL);
}

static bool
must_be_pinned(const char *name, ProcessFrame kind)
{
	if (kind == FRAME_QUERIES && name_is_listed(name, inherited_for_queries))
		return false;
	return !name_is_listed(name, inherited);
}

/* The process has no user yet, whom set_config_option() would record for this source. */
static void
pin_one(const char *name, const char *value, GucContext context, int elevel)
{
	(void) set_config_option_ext(name, value, context, PGC_S_CLIENT, BOOTSTRAP_SUPERUSERID,
								 GUC_ACTION_SET, true, elevel, false);
}

static void
pin(const char *const settings[][2], int nsettings)
{
	for (int i = 0; i < nsettings; i++)
		pin_one(settings[i][0], settings[i][1], PGC_SU_BACKEND, ERROR);
}

static void
frame_begin(ProcessFrame kind)
{
	frame_kind = kind;
	pin(fixed, lengthof(fixed));

	/* A function could set these, and end us at each attempt. */
	setting_lose_effect("exit_on_error");
	setting_lose_effect("transaction_timeout");
	if (kind == FRAME_ROLE)
		return;

	/* Another extension may refuse its own built-in value; that is no reason to fail. */
	foreach_ptr(const BuiltInSetting, setting, built_in_settings())
	{
		if (must_be_pinned(setting->name, kind))
			pin_one(setting->name, setting->value, PGC_USERSET, DEBUG1);
	}
	pin(fixed_for_own_work, lengthof(fixed_for_own_work));
}

/* The beginning of bgw_extra is left for the name of a role. */
#define PLACE_IN_EXTRA	(BGW_EXTRALEN - sizeof(DatabaseNumber))

void
frame_place_worker(BackgroundWorker *worker, DatabaseNumber database)
{
	memcpy(worker->bgw_extra + PLACE_IN_EXTRA, &database, sizeof(database));
}

DatabaseNumber
frame_worker_database(void)
{
	DatabaseNumber database;

	memcpy(&database, MyBgworkerEntry->bgw_extra + PLACE_IN_EXTRA, sizeof(database));
	return database;
}

void
frame_hide_database(void)
{
	volatile PgBackendStatus *status = MyBEEntry;

	PGSTAT_BEGIN_WRITE_ACTIVITY(status);
	status->st_databaseid = InvalidOid;
	PGSTAT_END_WRITE_ACTIVITY(status);
}

void
frame_connect(const char *role, ProcessFrame kind)
{
	const DatabaseNumber database = frame_worker_database();

	frame_begin(kind);
	frame_is_trusted = true;
	my_database_number_set(database);
	if (database == HOME_DATABASE)
		BackgroundWorkerInitializeConnection(GetConfigOption("quorum.database", false, false), role, 0);
	else if (role != NULL)
		elog(ERROR, "only workers in the home database can stand in for a role");
	else
	{
		/* A template that allows no connections must get its entries, too. */
		BackgroundWorkerInitializeConnectionByOid(database, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);
		if (kind == FRAME_OWN)
		{
			frame_hide_database();
			pgstat_report_appname(psprintf("database %u", database));
		}
	}

	/* Binary input and COPY convert from it, although there is no client. */
	SetConfigOption("client_encoding", GetDatabaseEncodingName(), PGC_USERSET, PGC_S_CLIENT);
}

/* A superuser, or the user of quorum.copy_conninfo. pg_hba.conf asks about memberships at this point, too. */
static bool
may_be_member(const char *user)
{
	Oid			role = get_role_oid(user, true);

	return OidIsValid(role) && is_member_of_role(role, get_role_oid("quorum_admin", true));
}

/* Any client can choose such a name, so it counts only for a role that could add a member. */
void
frame_client_authenticated(const Port *port, const char *member_role)
{
	const char *name = port->application_name;

	if (strcmp(port->user_name, member_role) == 0 ||
		(name != NULL && strncmp(name, MEMBER_PREFIX, strlen(MEMBER_PREFIX)) == 0 && may_be_member(port->user_name)))
		frame_begin(FRAME_OWN);
}

void
frame_require(void)
{
	if (!frame_active)
		frame_begin(FRAME_OWN);
	frame_is_trusted = true;
}

void
frame_fix_settings(const char *const settings[][2], int nsettings)
{
	for (int i = 0; i < nsettings; i++)
		SetConfigOption(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_OVERRIDE);
}

/* Through ProcessUtility, so that cluster-wide locks are released as well. */
void
frame_reset_session(void)
{
	MemoryContext caller = CurrentMemoryContext;
	DiscardStmt discard = {.type = T_DiscardStmt,.target = DISCARD_ALL};
	PlannedStmt pstmt = {.type = T_PlannedStmt,.commandType = CMD_UTILITY,.utilityStmt = (Node *) &discard};

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	ProcessUtility(&pstmt, "DISCARD ALL", false, PROCESS_UTILITY_TOPLEVEL, NULL, NULL, None_Receiver, NULL);
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}
