/*-------------------------------------------------------------------------
 *
 * settings.h
 *		The kernel's settings (settings.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SETTINGS_H
#define PGQ_SETTINGS_H

#include "postgres.h"

#include "utils/guc.h"

/* A value of quorum.max_transaction_size. */
#define TRANSACTION_SIZE_UNLIMITED_KB	PG_INT32_MAX

/* A value of quorum.member_kind. */
#define MEMBER_KIND_AUTO	(-1)

extern char *quorum_database;
extern char *quorum_node_name;
extern char settings_host_name[];	/* the boot value of quorum.node_name */
extern int	quorum_member_kind; /* RaftMemberKind, or MEMBER_KIND_AUTO */
extern const char *quorum_address;	/* as announced (node/own_address.h) */
extern const char *quorum_listen_address;
extern const uint8 *quorum_cluster_id;	/* NULL: any */
extern char *quorum_secret_file;

typedef enum QuorumSsl
{
	QUORUM_SSL_OFF,
	QUORUM_SSL_REQUIRE
} QuorumSsl;

extern int	quorum_ssl;			/* QuorumSsl */
extern char *quorum_ssl_cert_file;
extern char *quorum_ssl_key_file;
extern char *quorum_ssl_ca_file;
extern int	quorum_heartbeat_interval_ms;
extern int	quorum_election_timeout_ms;
extern int	quorum_max_log_size_mb;
extern int	quorum_reserved_space_mb;
extern int	quorum_max_write_sets_mb;
extern int	quorum_max_write_sets_per_role_mb;
extern int	quorum_commit_timeout_ms;
extern int	quorum_read_timeout_ms;
extern int	quorum_idle_member_delay_ms;
extern int	quorum_flow_control_lag_ms;
extern int	quorum_max_member_lag_ms;
extern bool quorum_leader_lease;

typedef enum QuorumMixed
{
	QUORUM_MIXED_ERROR,
	QUORUM_MIXED_WARN,
	QUORUM_MIXED_ALLOW
} QuorumMixed;

typedef enum QuorumDdl
{
	QUORUM_DDL_OFF,
	QUORUM_DDL_REPLICATED,
	QUORUM_DDL_ALL
} QuorumDdl;

typedef enum QuorumRowLocks
{
	QUORUM_ROW_LOCKS_AUTO,
	QUORUM_ROW_LOCKS_CERTIFIED,
	QUORUM_ROW_LOCKS_CLUSTER,
	QUORUM_ROW_LOCKS_ADAPTIVE
} QuorumRowLocks;

/* Each includes the one before. */
typedef enum QuorumReplay
{
	QUORUM_REPLAY_OFF,
	QUORUM_REPLAY_STATEMENT,
	QUORUM_REPLAY_TRANSACTION
} QuorumReplay;

typedef enum SerializableScope
{
	SERIALIZABLE_LOCAL,
	SERIALIZABLE_CLUSTER
} SerializableScope;

extern int	quorum_serializable;
extern bool quorum_serializable_is_chosen;	/* otherwise it is "local" with one writer */
extern bool quorum_allow_stale_state;
extern int	quorum_row_locks;
extern int	quorum_replay;
extern int	quorum_max_replays;
extern int	quorum_max_replay_size_kb;
extern int	quorum_mixed_transactions;
extern int	quorum_replicate_ddl;
extern bool quorum_require_same_result;
extern int	quorum_apply_ahead_size_kb;
extern int	quorum_prefetch_distance;	/* in rows */
extern int	quorum_max_parallel_apply_workers;

#define MAX_PARALLEL_APPLY_WORKERS 16

extern int	quorum_max_entry_size_kb;
extern int	quorum_max_transaction_size_kb;
extern bool quorum_debug_apply_hold;
extern bool quorum_debug_always_busy;
extern char *quorum_debug_apply_fails;
extern bool quorum_debug_fail_decided;
extern int	quorum_ddl_lock_timeout_ms;
extern int	quorum_max_ddl_lock_timeout_ms;
/* quorum.max_clock_offset, milliseconds */
extern int	quorum_max_clock_offset_ms;
extern int	quorum_max_apply_delay_ms;
extern char *quorum_copy_conninfo;
extern int	quorum_copy_workers;
extern int	quorum_schema_check_interval_s;
extern int	quorum_verify_rate_kb;
extern int	quorum_verify_interval_s;
extern bool quorum_auto_repair;
extern int	quorum_auto_repair_delay_s;

#define MAX_COPY_CONNINFO_LEN 2048

/* The show hook needs the state of the cluster, which only a higher layer knows. */
extern void settings_define(GucShowHook show_serializable);

/* Before and after all settings are defined. */
extern void settings_note_given(void);
extern void settings_settle(void);

/* Did the configuration have a value for this setting, which is one that identifies the member? */
extern bool settings_was_given(const char *name);

/* Why this server must take no part in a cluster, or NULL. */
extern const char *settings_rejected(void);

#endif							/* PGQ_SETTINGS_H */
