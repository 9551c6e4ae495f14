/*-------------------------------------------------------------------------
 *
 * mode.c
 *		The row that says which databases are replicated, and the log entry that changes it.
 *
 * Shared state is a copy of that row. The apply worker of the home database writes
 * it, without a lock, and reads the row again after a crash.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "port/atomics.h"
#include "utils/timestamp.h"

#include "features/databases/databases_internal.h"
#include "lib/internal_sql.h"
#include "lib/shared_part.h"
#include "lib/wait_point.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/internal_entry.h"

PG_FUNCTION_INFO_V1(quorum_do_set_databases);

typedef struct SharedMode
{
	pg_atomic_uint32 mode;
	pg_atomic_uint64 founding_began;
} SharedMode;

const LogCommandInfo set_databases_command = {"_set_databases",.stands_alone = true,.for_witness = true};

static const char *const names[] = {"home", "founding", "all", "releasing"};
static SharedMode *shared = NULL;

void
mode_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum mode of databases", sizeof(SharedMode)))
		return;
	pg_atomic_init_u32(&shared->mode, DATABASES_HOME);
	pg_atomic_init_u64(&shared->founding_began, 0);
}

DatabasesMode
mode_current(void)
{
	DatabasesMode mode;

	if (!databases_are_all())
		return DATABASES_HOME;

	/* At the server's start, and in a table sync, the flag is known before the row. */
	mode = (DatabasesMode) pg_atomic_read_u32(&shared->mode);
	return mode != DATABASES_HOME ? mode : DATABASES_ALL;
}

TimestampTz
mode_founding_began(void)
{
	return (TimestampTz) pg_atomic_read_u64(&shared->founding_began);
}

const char *
mode_name(DatabasesMode mode)
{
	return names[mode];
}

static DatabasesMode
mode_named(const char *name)
{
	for (DatabasesMode mode = 0; mode < lengthof(names); mode++)
	{
		if (strcmp(name, names[mode]) == 0)
			return mode;
	}
	elog(ERROR, "unknown mode of databases \"%s\"", name);
}

/* The extension need not exist. */
DatabasesMode
mode_stored(void)
{
	const char *name = published_catalog_version() != 0 ?
		internal_sql_value("TABLE quorum._databases") : NULL;

	return name != NULL ? mode_named(name) : DATABASES_HOME;
}

void
mode_publish(DatabasesMode mode)
{
	const bool	were_all = databases_are_all();

	if (mode == DATABASES_HOME)
		databases_publish(false);
	pg_atomic_write_u32(&shared->mode, mode);
	pg_write_barrier();
	databases_publish(mode != DATABASES_HOME);
	if (mode == DATABASES_FOUNDING && !were_all)
		pg_atomic_write_u64(&shared->founding_began, GetCurrentTimestamp());
}

static void
mode_store(DatabasesMode mode)
{
	(void) internal_sql_value("DELETE FROM quorum._databases");
	if (mode != DATABASES_HOME)
		(void) internal_sql_value("INSERT INTO quorum._databases VALUES ($1)", SQL_TEXT(names[mode]));
}

/*
 * The log's command. Founding and releasing change the databases of one member outside the log. Another
 * member meets their entries only if it was joining at that moment, or comes from an earlier backup.
 */
Datum
quorum_do_set_databases(PG_FUNCTION_ARGS)
{
	const DatabasesMode mode = mode_named(text_to_cstring(PG_GETARG_TEXT_PP(0)));

	logentry_require_applying("_set_databases");
	if (PG_GETARG_INT64(1) != node_id() && !member_is(MEMBER_WITNESS))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this member's databases are from before the last call of quorum.set_databases()"),
				 errhint("Call quorum.rebuild(), or replace this member by a new clone.")));

	/* A concurrent quorum.set_writers('all') has come first. */
	if (!writer_is_single())
		PG_RETURN_VOID();
	mode_store(mode);
	mode_publish(mode);
	PG_RETURN_VOID();
}

void
mode_change(DatabasesMode mode)
{
	const uint64 index = logentry_submit(log_command_call(&set_databases_command, "'%s', %u", names[mode], node_id()));

	while (!node_wait_applied(index, node_monotonic_us() + USECS_PER_SEC))
		node_require(NEED_PROGRESS);
	WAIT_POINT_FOR("databases-changed", "%s", names[mode]);
}
