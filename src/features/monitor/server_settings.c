/*-------------------------------------------------------------------------
 *
 * server_settings.c
 *		The settings of this server, as a new session begins with them.
 *
 * No process that runs SQL knows them. Sessions add the settings of their database and role, and
 * our workers replace many with built-in values (lib/process_frame.h). The configuration files do
 * not tell either, since they lack the command line and may not have been loaded. But the Raft
 * worker has no database, so its settings are the postmaster's.
 *
 * The Raft worker alone writes the shared copy, at its start and after each reload, under the
 * lock. A crash leaves nothing behind.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "features/monitor/monitor.h"
#include "lib/shared_part.h"
#include "pg/built_in_settings.h"

PG_FUNCTION_INFO_V1(quorum_server_settings);
PG_FUNCTION_INFO_V1(quorum_is_valid_at_start);

/* PostgreSQL's own settings take a quarter of this. */
#define LINES_SIZE		65536

typedef struct SharedSettings
{
	LWLock		lock;
	uint64		generation;		/* 0 until the first copy */
	char		lines[LINES_SIZE];	/* see describe_settings() */
} SharedSettings;

static SharedSettings *shared = NULL;

void
server_settings_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum server settings", sizeof(SharedSettings)))
		LWLockInitialize(&shared->lock, LWLockNewTrancheId());
	if (shared != NULL)
		LWLockRegisterTranche(shared->lock.tranche, "pg_quorum_settings");
}

void
server_settings_publish(void)
{
	static TimestampTz published_reload = DT_NOBEGIN;
	MemoryContext context;
	MemoryContext caller;
	const char *lines;

	if (published_reload == PgReloadTime)
		return;
	published_reload = PgReloadTime;
	context = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum server settings",
									ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(context);
	lines = describe_settings(LINES_SIZE);

	LWLockAcquire(&shared->lock, LW_EXCLUSIVE);
	strlcpy(shared->lines, lines, LINES_SIZE);
	shared->generation++;
	LWLockRelease(&shared->lock);

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
}

uint64
server_settings_generation(void)
{
	uint64		generation;

	LWLockAcquire(&shared->lock, LW_SHARED);
	generation = shared->generation;
	LWLockRelease(&shared->lock);
	return generation;
}

/* _server_settings() - the lines of describe_settings() */
Datum
quorum_server_settings(PG_FUNCTION_ARGS)
{
	Datum		lines;

	node_require_loaded();
	LWLockAcquire(&shared->lock, LW_SHARED);
	lines = CStringGetTextDatum(shared->lines);
	LWLockRelease(&shared->lock);
	PG_RETURN_DATUM(lines);
}

/*
 * _is_valid_at_start(name, value) - would a server that starts accept this line of its files?
 *
 * Nothing is set. With PGC_S_TEST a value may name an object that this database lacks, as it may
 * at the start, when no catalog can be read.
 */
Datum
quorum_is_valid_at_start(PG_FUNCTION_ARGS)
{
	const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	const char *value = text_to_cstring(PG_GETARG_TEXT_PP(1));

	PG_RETURN_BOOL(set_config_option(name, value, PGC_POSTMASTER, PGC_S_TEST, GUC_ACTION_SET,
									 false, DEBUG5, false) != 0);
}
