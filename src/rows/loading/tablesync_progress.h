/*-------------------------------------------------------------------------
 *
 * tablesync_progress.h
 *		Shared memory of a table sync, and how far the sync has come.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLESYNC_PROGRESS_H
#define PGQ_TABLESYNC_PROGRESS_H

#include "postgres.h"

#include "port/atomics.h"
#include "storage/s_lock.h"

#include "node/node.h"

#define TABLESYNC_CONNINFO_LEN	(2 * MAX_COPY_CONNINFO_LEN)
#define TABLESYNC_NAME_LEN		(2 * NAMEDATALEN + 8)

typedef enum TablesyncPhaseShown
{
	TABLESYNC_IDLE = 0,			/* none since this server started */
	TABLESYNC_CONNECT,
	TABLESYNC_SCHEMA,
	TABLESYNC_DATA,
	TABLESYNC_INDEXES,
	TABLESYNC_LOG,				/* in the tables; the log follows */
	TABLESYNC_STOPPED			/* see copy/23_failures.sql */
} TablesyncPhaseShown;

/*
 * Zero at the server's start. The apply worker writes, its copy workers add to
 * the counters and leave their error; sessions read. The counters are atomic,
 * the rest is under the mutex. A crash starts with nothing: the tables and the
 * mark (node/tablesync_state.c) say how far it had come.
 */
typedef struct TablesyncShared
{
	slock_t		mutex;
	TablesyncPhaseShown phase;
	uint64		entry;
	uint32		attempts;
	int64		begun_us;
	int64		copy_begun_us;
	int64		copy_ended_us;
	uint32		tables_total;
	uint64		bytes_total;
	char		source[NODE_NAME_LEN];
	NameData	database;
	char		table[TABLESYNC_NAME_LEN];
	char		culprit[TABLESYNC_NAME_LEN];	/* tablesync_blame() */
	int			culprit_sqlstate;
	pg_atomic_uint32 tables_done;
	pg_atomic_uint64 bytes;
	pg_atomic_uint64 rows;
	pg_atomic_uint32 guarded;	/* tablesync_guard.c */
	pg_atomic_uint32 further_are_closed;	/* tablesync_guard_close_further() */
	pg_atomic_uint32 is_stuck;	/* a catch-up keeps failing */
	pg_atomic_uint32 rebuild_is_wanted; /* any process: quorum._own_repair may have one */
	pg_atomic_uint64 replaced_xid;	/* tablesync_stale.c; 0: none since server
									 * start */

	/* for copy workers, of this attempt only */
	pg_atomic_uint32 attempt;	/* 0: stop */
	char		conninfo[TABLESYNC_CONNINFO_LEN];
	char		snapshot[64];
	int			error_sqlstate; /* 0 none: the first that a worker met */
	char		error[NODE_DETAIL_LEN];
} TablesyncShared;

extern TablesyncShared *tablesync_shared;

/* How quorum.status.detail begins while an attempt has failed. */
#define TABLESYNC_FAILED	"table sync failed: "
#define TABLESYNC_GO_ON \
	"Remove the cause, and then call pg_reload_conf() on this server, or restart it."
#define TABLESYNC_NO_SOURCE	"no source for a table sync is reachable now"

extern void tablesync_show_phase(TablesyncPhaseShown phase);
extern void tablesync_show_database(const char *name);
extern void tablesync_show_table(const char *schema, const char *name);

/* If this attempt ends with that SQLSTATE, it has failed at that object. */
extern void tablesync_blame(int sqlstate, const char *object);

typedef struct TablesyncProgress
{
	TablesyncPhaseShown phase;
	const char *phase_name;
	char		source[NODE_NAME_LEN];
	char		table[TABLESYNC_NAME_LEN];
	uint64		entry;
	uint32		attempts;
	uint32		tables_done;
	uint32		tables_total;
	uint64		bytes;
	uint64		bytes_total;
	uint64		rows;
	int64		elapsed_us;
	uint64		rate;			/* bytes a second; 0 not known */
	int64		remaining_us;	/* of the copying; -1 not known */
} TablesyncProgress;

extern void tablesync_get_progress(TablesyncProgress *p);

/* How far it is, as a sentence; NULL: none has been begun. */
extern char *tablesync_progress_text(void);

extern void tablesync_shmem_init(void);

/* For the member's report; an empty phase: no tables are being copied. Does not throw. */
extern void tablesync_progress_brief(char *phase, Size phase_size, uint64 *bytes,
									 uint64 *bytes_total);

/*
 * In any process: quorum._own_repair has a new rebuild. The second is true
 * until the apply worker has looked.
 */
extern void tablesync_wake_rebuild(void);
extern bool tablesync_rebuild_is_wanted(void);

#endif							/* PGQ_TABLESYNC_PROGRESS_H */
