/*-------------------------------------------------------------------------
 *
 * settings.c
 *		The list of the kernel's settings.
 *
 * A feature defines its own through Feature.define_settings.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <ctype.h>
#include <limits.h>
#include <unistd.h>

#include "catalog/pg_authid.h"
#include "datatype/timestamp.h"
#include "libpq-fe.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/guc.h"
#include "utils/uuid.h"

#include "compat.h"
#include "lib/address.h"
#include "lib/code_limit.h"
#include "pg/built_in_settings.h"
#include "raft/raft.h"
#include "settings.h"

char	   *quorum_database = NULL;
char	   *quorum_node_name = NULL;
char		settings_host_name[NODE_NAME_LEN];
const char *quorum_address = NULL;
const char *quorum_listen_address = NULL;
const uint8 *quorum_cluster_id = NULL;
int			quorum_member_kind = MEMBER_KIND_AUTO;
char	   *quorum_secret_file = NULL;
int			quorum_ssl = QUORUM_SSL_OFF;
char	   *quorum_ssl_cert_file = NULL;
char	   *quorum_ssl_key_file = NULL;
char	   *quorum_ssl_ca_file = NULL;
int			quorum_heartbeat_interval_ms = 100;
int			quorum_election_timeout_ms = 1000;
int			quorum_max_log_size_mb = 4096;
int			quorum_reserved_space_mb = 32;
int			quorum_max_write_sets_mb = 1024;
int			quorum_max_write_sets_per_role_mb = 512;
int			quorum_read_timeout_ms = 10000;
int			quorum_commit_timeout_ms = 30000;
int			quorum_idle_member_delay_ms = 25;
int			quorum_flow_control_lag_ms = 1000;
int			quorum_max_member_lag_ms = 10000;
bool		quorum_leader_lease = false;
int			quorum_ddl_lock_timeout_ms = 60000;
int			quorum_max_ddl_lock_timeout_ms = 600000;
int			quorum_row_locks = QUORUM_ROW_LOCKS_AUTO;
int			quorum_replay = QUORUM_REPLAY_STATEMENT;
int			quorum_max_replays = 100;
int			quorum_max_replay_size_kb = 16 * 1024;
int			quorum_serializable = SERIALIZABLE_CLUSTER;
bool		quorum_serializable_is_chosen = false;
bool		quorum_allow_stale_state = false;
int			quorum_mixed_transactions = QUORUM_MIXED_ERROR;
int			quorum_replicate_ddl = QUORUM_DDL_ALL;
bool		quorum_require_same_result = true;
int			quorum_max_parallel_apply_workers = 2;
int			quorum_prefetch_distance = 128;
int			quorum_apply_ahead_size_kb = 2 * 1024;
int			quorum_max_entry_size_kb = 16 * 1024;
int			quorum_max_transaction_size_kb = TRANSACTION_SIZE_UNLIMITED_KB;
bool		quorum_debug_apply_hold = false;
bool		quorum_debug_always_busy = false;
char	   *quorum_debug_apply_fails = "";
bool		quorum_debug_fail_decided = false;
int			quorum_max_clock_offset_ms = 500;
int			quorum_max_apply_delay_ms = 30000;
static int	quorum_prepared_warning_age_s = 60; /* read in SQL */
char	   *quorum_copy_conninfo = NULL;
int			quorum_copy_workers = 2;
int			quorum_schema_check_interval_s = 60;
int			quorum_verify_rate_kb = 8192;
int			quorum_verify_interval_s = 86400;
bool		quorum_auto_repair = true;
int			quorum_auto_repair_delay_s = 30;
static int	quorum_auto_repair_interval_s = SECS_PER_DAY;	/* read by SQL */
static int	quorum_kept_rows_retention_s = 7 * SECS_PER_DAY;	/* read by SQL */
static int	quorum_max_kept_rows_size_kb = 1024 * 1024; /* read by SQL */
static int	quorum_max_schema_log_size_kb = 256 * 1024;	/* read in SQL */
static char *version_setting;
static char *address_setting;
static char *listen_setting;
static char *peers_setting;
static char *cluster_id_setting;

static const struct config_enum_entry member_kind_options[] = {
	{"auto", MEMBER_KIND_AUTO, false},
	{"data", RAFT_KIND_DATA, false},
	{"witness", RAFT_KIND_WITNESS, false},
	{"read_only", RAFT_KIND_READ_ONLY, false},
	{"read-only", RAFT_KIND_READ_ONLY, true},
	{NULL, 0, false}
};

static const struct config_enum_entry ssl_options[] = {
	{"off", QUORUM_SSL_OFF, false},
	{"require", QUORUM_SSL_REQUIRE, false},
	{"on", QUORUM_SSL_REQUIRE, true},
	{"true", QUORUM_SSL_REQUIRE, true},
	{"yes", QUORUM_SSL_REQUIRE, true},
	{"1", QUORUM_SSL_REQUIRE, true},
	{"required", QUORUM_SSL_REQUIRE, true},
	{"verify-ca", QUORUM_SSL_REQUIRE, true},
	{"verify-full", QUORUM_SSL_REQUIRE, true},
	{"false", QUORUM_SSL_OFF, true},
	{"no", QUORUM_SSL_OFF, true},
	{"0", QUORUM_SSL_OFF, true},
	{"disable", QUORUM_SSL_OFF, true},
	{NULL, 0, false}
};

static const struct config_enum_entry serializable_values[] = {
	{"cluster", SERIALIZABLE_CLUSTER, false},
	{"local", SERIALIZABLE_LOCAL, false},
	{NULL, 0, false}
};

static const struct config_enum_entry mixed_values[] = {
	{"error", QUORUM_MIXED_ERROR, false},
	{"warn", QUORUM_MIXED_WARN, false},
	{"allow", QUORUM_MIXED_ALLOW, false},
	{NULL, 0, false}
};

static const struct config_enum_entry row_locks_values[] = {
	{"auto", QUORUM_ROW_LOCKS_AUTO, false},
	{"certified", QUORUM_ROW_LOCKS_CERTIFIED, false},
	{"cluster", QUORUM_ROW_LOCKS_CLUSTER, false},
	{"adaptive", QUORUM_ROW_LOCKS_ADAPTIVE, false},
	{NULL, 0, false}
};

static const struct config_enum_entry replay_values[] = {
	{"off", QUORUM_REPLAY_OFF, false},
	{"statement", QUORUM_REPLAY_STATEMENT, false},
	{"transaction", QUORUM_REPLAY_TRANSACTION, false},
	{NULL, 0, false}
};

static const struct config_enum_entry ddl_values[] = {
	{"off", QUORUM_DDL_OFF, false},
	{"replicated", QUORUM_DDL_REPLICATED, false},
	{"all", QUORUM_DDL_ALL, false},
	{NULL, 0, false}
};

/* Any value but the built-in one has an extra, which PostgreSQL restores with it. */
static bool
check_serializable(int *value, void **extra, GucSource source)
{
	return source == PGC_S_DEFAULT || (*extra = compat_guc_malloc(1)) != NULL;
}

static void
assign_serializable(int value, void *extra)
{
	quorum_serializable_is_chosen = extra != NULL;
}

static bool
check_node_name(char **newval, void **extra, GucSource source)
{
	size_t		len = strlen(*newval);

	if (len == 0 || len >= NODE_NAME_LEN)
	{
		GUC_check_errdetail("A node name has 1 to %d bytes.", NODE_NAME_LEN - 1);
		return false;
	}
	for (const char *c = *newval; *c; c++)
	{
		if ((unsigned char) *c < 0x20 || *c == 0x7f)
		{
			GUC_check_errdetail("A node name must not contain control characters.");
			return false;
		}
	}
	return true;
}

static bool
check_address(char **newval, void **extra, GucSource source)
{
	return address_check_setting(newval, DEFAULT_PEER_PORT);
}

/* Its default port is known only later, so it stays as it was written. */
static bool
check_listen_address(char **newval, void **extra, GucSource source)
{
	char		address[NODE_ADDRESS_LEN];

	if (**newval == '\0' || address_normalize(*newval, DEFAULT_PEER_PORT, address))
		return true;
	GUC_check_errdetail("It must be a host, host:port, or empty.");
	return false;
}

static bool
check_cluster_id(char **newval, void **extra, GucSource source)
{
	char		digits[2 * UUID_LEN];
	int			n = 0;
	const char *c;

	if (**newval == '\0')
		return true;
	for (c = *newval; *c == '-' || (isxdigit((unsigned char) *c) && n < sizeof(digits)); c++)
	{
		if (*c != '-')
			digits[n++] = *c;
	}
	if (*c != '\0' || n != sizeof(digits))
	{
		GUC_check_errdetail("It must be a cluster_id from quorum.status, or empty.");
		return false;
	}
	*extra = compat_guc_malloc(UUID_LEN);
	return *extra != NULL && hex_decode(digits, sizeof(digits), *extra) == UUID_LEN;
}

static void
assign_cluster_id(const char *newval, void *extra)
{
	quorum_cluster_id = extra;
}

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

static bool
check_conninfo(char **newval, void **extra, GucSource source)
{
	char	   *error = NULL;
	PQconninfoOption *options;

	if (*newval == NULL || **newval == '\0')
		return true;
	if (strlen(*newval) > MAX_COPY_CONNINFO_LEN)
	{
		GUC_check_errdetail("It is too long.");
		return false;
	}
	options = PQconninfoParse(*newval, &error);
	if (options == NULL)
	{
		GUC_check_errdetail("%s", error ? error : "out of memory");
		PQfreemem(error);
		return false;
	}
	PQconninfoFree(options);
	return true;
}

/* Who this member is, and how members reach one another. */
static void
define_member(void)
{
	/* PGC_POSTMASTER variables can be defined only during preloading. */
	GucContext	at_start = process_shared_preload_libraries_in_progress ?
		PGC_POSTMASTER : PGC_SIGHUP;

	if (gethostname(settings_host_name, sizeof(settings_host_name) - 1) != 0 ||
		settings_host_name[0] == '\0')
		strlcpy(settings_host_name, "localhost", sizeof(settings_host_name));

	DefineCustomStringVariable("quorum.version",
							   "Shows the version of the loaded library.",
							   NULL, &version_setting, PGQ_VERSION,
							   PGC_INTERNAL, GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.database",
							   "The home database, which is replicated and has the state "
							   "of the cluster.",
							   NULL, &quorum_database, "postgres",
							   at_start, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.node_name",
							   "Unique name of this member.",
							   NULL, &quorum_node_name, settings_host_name,
							   at_start, 0, check_node_name, NULL, NULL);
	DefineCustomStringVariable("quorum.address",
							   "host:port on which this member listens and is reached by the others.",
							   "With quorum.peers, the default is the entry that has this host's name.",
							   &address_setting, DEFAULT_ADDRESS,
							   at_start, 0, check_address, NULL, NULL);
	DefineCustomStringVariable("quorum.listen_address",
							   "Where this member listens, if that is not quorum.address.",
							   "A host, * for all IPv4 addresses, or host:port.",
							   &listen_setting, "",
							   at_start, 0, check_listen_address, NULL, NULL);
	DefineCustomStringVariable("quorum.peers",
							   "The addresses of the founding members, in the same order on all servers.",
							   "A server without a cluster then creates or joins theirs by itself.",
							   &peers_setting, "",
							   at_start, GUC_LIST_INPUT, address_check_list, NULL, NULL);
	DefineCustomStringVariable("quorum.cluster_id",
							   "The only cluster that quorum.peers may lead to.",
							   "If it is set, no new cluster is founded, even if all servers are empty.",
							   &cluster_id_setting, "",
							   PGC_SIGHUP, 0, check_cluster_id, assign_cluster_id, NULL);
	DefineCustomStringVariable("quorum.secret_file",
							   "File containing the shared secret that authenticates members.",
							   "At least 16 bytes; owned by the server's user with mode 0600, "
							   "or by root with 0640. "
							   "Empty: pg_quorum/pgsql_tmp.secret in the data directory, "
							   "which quorum.create_cluster makes.",
							   &quorum_secret_file, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.member_kind",
							 "The kind of member as which this server joins a cluster.",
							 "With auto, that of the member it replaces, or else data. It has no effect once the server is a member.",
							 &quorum_member_kind, MEMBER_KIND_AUTO, member_kind_options,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.ssl",
							 "Whether members need certificates.",
							 "The same on all members. With off, they encrypt with a key that is "
							 "derived from the secret.",
							 &quorum_ssl, QUORUM_SSL_OFF, ssl_options,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.ssl_cert_file",
							   "File with this member's certificate.",
							   "Empty: that of ssl_cert_file.",
							   &quorum_ssl_cert_file, "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.ssl_key_file",
							   "File with the key of this member's certificate.",
							   "Empty: that of ssl_key_file.",
							   &quorum_ssl_key_file, "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.ssl_ca_file",
							   "File with the certificates of the authority that signs members' certificates.",
							   "Empty: that of ssl_ca_file.",
							   &quorum_ssl_ca_file, "",
							   PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomStringVariable("quorum.copy_conninfo",
							   "Connection parameters for the SQL port of the source member.",
							   "They override the parameters that members announce, but cannot "
							   "turn TLS off: user, passfile, sslmode, sslrootcert, host, port ...",
							   &quorum_copy_conninfo, "",
							   PGC_SIGHUP, GUC_SUPERUSER_ONLY, check_conninfo, NULL, NULL);
}

/* Times, from the shortest to the longest. node/timeouts.h has those that follow from them. */
static void
define_times(void)
{
	DefineCustomIntVariable("quorum.idle_member_delay",
							"How long entries are collected, under load, for a member without clients.",
							"0 sends and applies each entry at once.",
							&quorum_idle_member_delay_ms, 25, 0, 1000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.heartbeat_interval",
							"Time between two heartbeats of the leader.",
							NULL, &quorum_heartbeat_interval_ms, 100, 5, 60000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_clock_offset",
							"A peer or a timestamp further ahead of this server's clock is refused.",
							"A member whose clock is off by more from the majority's "
							"does not lead.",
							&quorum_max_clock_offset_ms,
							500, 1, 24 * 60 * 60 * 1000,
							PGC_SIGHUP, GUC_UNIT_MS,
							NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.election_timeout",
							"Time without a leader after which an election begins.",
							"Chosen at random for each election from [T, 2T). "
							"At least three heartbeat intervals are used.",
							&quorum_election_timeout_ms, 1000, 20, 600000,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.flow_control_lag",
							"Backlog of the members that a majority needs from which writers on this server are slowed.",
							"It is the time that they need to apply what is committed. 0: writers are never slowed.",
							&quorum_flow_control_lag_ms, 1000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_member_lag",
							"How far this member may be behind another one; 0 means no limit.",
							"Beyond that it is not ready, takes no writes and does not lead.",
							&quorum_max_member_lag_ms, 10000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_evaluation_time",
							"Maximum time that users' functions may hold up a worker that serves all roles; 0 means no limit.",
							"Counts for each entry of the log, and for each row that is merged.",
							&quorum_max_evaluation_time_ms, quorum_max_evaluation_time_ms, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.read_timeout",
							"Maximum time a statement waits for its read consistency; 0 means no limit.",
							"After that the statement fails; it never returns older data.",
							&quorum_read_timeout_ms, 10000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.commit_timeout",
							"Maximum time COMMIT waits for the cluster's verdict; 0 means no limit.",
							NULL, &quorum_commit_timeout_ms, 30000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_apply_delay",
							"How long a transaction that only reads may hold up an entry of the log that needs its table.",
							"Less while a session of this server waits for the entry.",
							&quorum_max_apply_delay_ms, 30000, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_MS, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.prepared_warning_age",
							"Age of a prepared transaction from which quorum.health warns of it.",
							NULL,
							&quorum_prepared_warning_age_s, 60, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.auto_repair",
							 "Lets this member repair itself when it cannot apply the log, or differs from the others.",
							 "It copies a table, or is rebuilt, from a sound member. quorum.repairs lists what was done.",
							 &quorum_auto_repair, true,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.auto_repair_delay",
							"How long an entry must fail, or the schema differ, before this member rebuilds itself.",
							"The rows of a single table are repaired without this delay.",
							&quorum_auto_repair_delay_s, 30, 0, INT_MAX / 1000,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.auto_repair_interval",
							"Time within which this member rebuilds itself at most once, and repairs a table at most three times.",
							"A fault that comes back sooner is left to an administrator. 0 sets no limit.",
							&quorum_auto_repair_interval_s, SECS_PER_DAY, 0, INT_MAX / 1000,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.kept_rows_retention",
							"Time for which this member keeps the rows that a repair replaces.",
							"With 0 it keeps none, and no repair can be undone.",
							&quorum_kept_rows_retention_s, 7 * SECS_PER_DAY, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_kept_rows_size",
							"Size of the rows that this member keeps from repairs, "
							"in each database.",
							"An automatic repair whose rows do "
							"not fit is left to an administrator.",
							&quorum_max_kept_rows_size_kb, 1024 * 1024, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.schema_check_interval",
							"Time between two comparisons of the members' schemas.",
							"The leader's value counts. Comparisons that take long are made less often; 0 turns them off.",
							&quorum_schema_check_interval_s, 60, 0, INT_MAX / 1000,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.verify_rate",
							"How much each member reads in a second, at most, to compare rows in the background.",
							"The leader's value counts; 0 turns the comparison off.",
							&quorum_verify_rate_kb, 8192, 0, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.verify_interval",
							"Time between the beginnings of two rounds in which rows are compared in the background.",
							"The leader's value counts. A round also begins after each start of a member.",
							&quorum_verify_interval_s, 86400, 1, INT_MAX / 1000,
							PGC_SIGHUP, GUC_UNIT_S, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.ddl_lock_timeout",
							"How long a schema statement may keep writers of its tables waiting on the other servers.",
							"After that they proceed, and the statement is refused if they commit first. 0: never keep them waiting.",
							&quorum_ddl_lock_timeout_ms, 60000, 0, INT_MAX,
							PGC_USERSET, GUC_UNIT_MS, check_ddl_lock_timeout, NULL, NULL);
	DefineCustomIntVariable("quorum.max_ddl_lock_timeout",
							"Upper bound of quorum.ddl_lock_timeout.",
							NULL, &quorum_max_ddl_lock_timeout_ms, 600000, 0, INT_MAX,
							PGC_SUSET, GUC_UNIT_MS, NULL, NULL, NULL);
}

/* Limits on memory, disk and workers. */
static void
define_sizes(void)
{
	DefineCustomIntVariable("quorum.apply_ahead_size",
							"Size of a write set or altered table from which other members apply a transaction before it is decided.",
							"Its COMMIT takes longer, and delays no other one. -1: never, except for schema changes.",
							&quorum_apply_ahead_size_kb, 2 * 1024, -1, MAX_KILOBYTES,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_entry_size",
							"Size of a transaction's rows above which they are sent in chunks, and of its keys above which it claims whole tables.",
							NULL, &quorum_max_entry_size_kb,
							16 * 1024, 64, 128 * 1024,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_transaction_size",
							"Largest write set of one transaction.",
							"The highest value means no limit.",
							&quorum_max_transaction_size_kb,
							TRANSACTION_SIZE_UNLIMITED_KB, 64, TRANSACTION_SIZE_UNLIMITED_KB,
							PGC_SUSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_write_sets_per_role",
							"Maximum memory for write sets of one role that are being committed at the same time.",
							NULL, &quorum_max_write_sets_per_role_mb, 512, 1, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_write_sets",
							"Maximum memory for write sets of transactions that are being committed at the same time.",
							NULL, &quorum_max_write_sets_mb, 1024, 1, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_log_size",
							"Log kept for members that lag.",
							NULL, &quorum_max_log_size_mb, 4096, 16, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.reserved_space",
							"Space that a member keeps on its data volume, so that it can apply DROP and TRUNCATE when the volume is full.",
							NULL, &quorum_reserved_space_mb, 32, 0, INT_MAX / 2,
							PGC_SIGHUP, GUC_UNIT_MB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_schema_log_size",
							"Size of the schema statements that are kept for members that fall behind the log.",
							"A member that has missed more has to be rebuilt.",
							&quorum_max_schema_log_size_kb, 256 * 1024, 1, INT_MAX,
							PGC_SIGHUP, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_parallel_apply_workers",
							"Workers that help the apply worker with a backlog of bulk changes.",
							"They are taken from max_worker_processes while they are needed.",
							&quorum_max_parallel_apply_workers, 2, 0, MAX_PARALLEL_APPLY_WORKERS,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.prefetch_distance",
							"Rows of the log whose pages are requested from the disk together, before they are applied.",
							"Rows whose pages are cached do not count. 0 turns prefetching off.",
							&quorum_prefetch_distance, 128, 0, 4096,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.copy_workers",
							"Tables that are copied at a time when this server joins.",
							NULL, &quorum_copy_workers, 2, 0, 16,
							PGC_SIGHUP, 0, NULL, NULL, NULL);
}

/* What statements do. */
static void
define_behavior(GucShowHook show_serializable)
{
	DefineCustomEnumVariable("quorum.replicate_ddl",
							 "Sets which schema statements are replicated.",
							 "off: only quorum.execute_ddl; replicated: those on replicated tables; all: every one.",
							 &quorum_replicate_ddl, QUORUM_DDL_ALL, ddl_values,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.require_same_result",
							 "Refuses a schema change that has another result on another member.",
							 "If this is off at COMMIT, the change commits, and such a member is marked as differing.",
							 &quorum_require_same_result, true,
							 PGC_SUSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.serializable",
							 "Sets among which sessions SERIALIZABLE holds.",
							 "cluster: those of all members. local: those of this server, which is the default with one writer. A transaction keeps the value that it had at its first query.",
							 &quorum_serializable, SERIALIZABLE_CLUSTER, serializable_values,
							 PGC_USERSET, 0, check_serializable, assign_serializable, show_serializable);
	DefineCustomEnumVariable("quorum.mixed_transactions",
							 "Transactions that change replicated and ordinary permanent tables.",
							 "Only the replicated half of such a transaction is guaranteed to survive a crash.",
							 &quorum_mixed_transactions, QUORUM_MIXED_ERROR, mixed_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.allow_stale_state",
							 "Lets a server that lacks the cluster's state answer with what it has.",
							 "Otherwise its views of that state, and pg_prepared_xacts, raise an error.",
							 &quorum_allow_stale_state, false,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.row_locks",
							 "Sets which sessions wait for row locks.",
							 "auto: a locking clause locks on all members that write. "
							 "cluster: so does every change. "
							 "adaptive: so does a change of a row that has had conflicts. "
							 "certified: only sessions of this server wait, and the others' "
							 "transactions conflict at COMMIT.",
							 &quorum_row_locks, QUORUM_ROW_LOCKS_AUTO, row_locks_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomEnumVariable("quorum.replay",
							 "Sets which transactions the server runs again when they lose a conflict in the cluster.",
							 "statement: those without BEGIN. transaction: blocks too, if the client's results stay the same.",
							 &quorum_replay, QUORUM_REPLAY_STATEMENT, replay_values,
							 PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_replays",
							"Maximum number of times that one transaction is run again.",
							NULL,
							&quorum_max_replays, 100, 1, INT_MAX,
							PGC_USERSET, 0, NULL, NULL, NULL);
	DefineCustomIntVariable("quorum.max_replay_size",
							"Maximum memory for the statements of a transaction that may be run again.",
							"A session holds back as much of the results that its client has not asked for yet.",
							&quorum_max_replay_size_kb, 16 * 1024, 64, 512 * 1024,
							PGC_USERSET, GUC_UNIT_KB, NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.leader_lease",
							 "Strong reads on the leader without a round trip.",
							 "Assumes that the members' monotonic clocks run at about the same rate.",
							 &quorum_leader_lease, false,
							 PGC_SIGHUP, 0, NULL, NULL, NULL);
}

/* For tests. */
static void
define_debugging(void)
{
	DefineCustomBoolVariable("quorum.debug_apply_hold",
							 "For tests: the apply worker of this server applies nothing.",
							 NULL, &quorum_debug_apply_hold, false,
							 PGC_SIGHUP,
							 GUC_SUPERUSER_ONLY | GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("quorum.debug_always_busy",
							 "For tests: any load is heavy enough to prefetch, and to apply in parallel and delay idle members, which is logged.",
							 NULL, &quorum_debug_always_busy, false,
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

void
settings_define(GucShowHook show_serializable)
{
	define_member();
	define_times();
	define_sizes();
	define_behavior(show_serializable);
	define_debugging();
}

/* ---------- values that were rejected ---------- */

/* PostgreSQL only warns of a bad value, and uses the default. For these that would be unsafe. */
static struct
{
	const char *name;
	char	   *given;
}			vital[] = {
	{"quorum.address"}, {"quorum.node_name"}, {"quorum.listen_address"}, {"quorum.peers"}, {"quorum.cluster_id"},
	{"quorum.ssl"}, {"quorum.member_kind"}, {"quorum.copy_conninfo"}, {"quorum.http_address"}
};

static char rejected[NODE_DETAIL_LEN];

void
settings_note_given(void)
{
	for (int i = 0; i < lengthof(vital); i++)
	{
		const char *value = GetConfigOption(vital[i].name, true, false);

		vital[i].given = value != NULL ? pstrdup(value) : NULL;
	}
}

bool
settings_was_given(const char *name)
{
	for (int i = 0; i < lengthof(vital); i++)
	{
		if (strcmp(vital[i].name, name) == 0)
			return vital[i].given != NULL;
	}
	elog(ERROR, "the given value of setting \"%s\" is not noted", name);
}

/* It also only warns of a name that we do not know, such as quorum.sslmode or quorum.listen_addresses. */
static void
reject_unknown_names(void)
{
	static const char *const words[] = {"ssl", "tls", "cert", "secret", "addr", "listen", "peer", "cluster_id", ".host", ".port"};

	foreach_ptr(char, given, undefined_settings("quorum."))
	{
		char	   *name = asc_tolower(given, strlen(given));

		for (int i = 0; i < lengthof(words); i++)
		{
			if (strstr(name, words[i]) != NULL)
				snprintf(rejected, sizeof(rejected), "there is no setting %s: correct or remove it, and restart the server", name);
		}
	}
}

void
settings_settle(void)
{
	if (process_shared_preload_libraries_in_progress)
		reject_unknown_names();
	for (int i = 0; i < lengthof(vital) && process_shared_preload_libraries_in_progress; i++)
	{
		if (vital[i].given != NULL &&
			set_config_option_ext(vital[i].name, vital[i].given, PGC_POSTMASTER, PGC_S_TEST, BOOTSTRAP_SUPERUSERID,
								  GUC_ACTION_SET, false, DEBUG5, false) == 0)
			snprintf(rejected, sizeof(rejected), "the value of %s was rejected, see the server log: correct it, and restart the server", vital[i].name);
	}
}

const char *
settings_rejected(void)
{
	return rejected[0] != '\0' ? rejected : NULL;
}
