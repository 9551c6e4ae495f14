/*-------------------------------------------------------------------------
 *
 * write_probe.c
 *		Could a session of this server extend a table, and commit?
 *
 * The probes do what a session would do, and so need no list of causes: a full
 * volume, a quota and a file system that has become read-only all fail the first,
 * and whatever keeps the server from assigning a transaction id fails the second.
 *
 * Each raises an ERROR if it fails. Its message is for quorum.health, which
 * every role may read.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xact.h"
#include "catalog/pg_tablespace_d.h"
#include "common/file_utils.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "compat.h"
#include "features/writer/writer_internal.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/databases/surveyed.h"
#include "pg/xid_counter.h"

/* Base backups and pg_checksums skip a file of this prefix, should a crash leave it behind. */
#define PROBE_FILE		PG_TEMP_FILE_PREFIX "_quorum_probe"

/* PostgreSQL extends a table by up to 64 blocks at once, so room for a single one may be too little. */
#define THOROUGH_BLOCKS 128

/* Returns 0 or an errno. The file is not synced, just as an extended table is not. */
static int
write_blocks(const char *directory, int nblocks)
{
	static const PGAlignedBlock zeros = {0};
	const char *path = psprintf("%s/%s", directory, PROBE_FILE);
	const int	file = OpenTransientFile(path, O_WRONLY | O_CREAT | O_TRUNC | PG_BINARY);
	int			error = 0;

	if (file < 0)
		return errno;
	(void) unlink(path);
	for (int i = 0; i < nblocks && error == 0; i++)
	{
		errno = 0;
		if (pwrite(file, zeros.data, BLCKSZ, (off_t) i * BLCKSZ) != BLCKSZ)
			error = errno != 0 ? errno : ENOSPC;
	}
	(void) CloseTransientFile(file);
	return error;
}

/* A tablespace that has only temporary tables, or those of databases that are not replicated, is no reason to change the writer. */
static bool
has_our_tables(Oid tablespace)
{
	return tablespace == MyDatabaseTableSpace || tablespace == GLOBALTABLESPACE_OID ||
		jobworker_value("SELECT 1 FROM pg_class WHERE reltablespace = $1 AND relfilenode <> 0 "
						"AND relpersistence <> 't' LIMIT 1", SQL_OID(tablespace)) != NULL;
}

/* Has the write failed only because the database has no directory in a tablespace that is there? */
static bool
is_unused(const char *directory, int error)
{
	char	   *parent = pstrdup(directory);

	get_parent_directory(parent);
	return error == ENOENT && access(parent, F_OK) == 0;
}

static void
report_unwritable(const char *directory, int error)
{
	errno = error;
	ereport(ERROR, (errcode_for_file_access(), errmsg("could not write in \"%s\": %m", directory)));
}

static void
probe_tablespace(Oid tablespace, int nblocks)
{
	char	   *directory = GetDatabasePath(tablespace == GLOBALTABLESPACE_OID ? InvalidOid : MyDatabaseId, tablespace);
	const int	error = write_blocks(directory, nblocks);

	/* The second test saves a scan of pg_class each second. */
	if (error != 0 && !is_unused(directory, error) && has_our_tables(tablespace))
		report_unwritable(directory, error);
}

/*
 * The tablespaces in which further databases have tables. Each is tried in the directory of one
 * such database, since its volume is the same for all.
 */
static void
probe_further_tablespaces(int nblocks)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *places;

	jobworker_start_xact();
	MemoryContextSwitchTo(caller);
	places = internal_sql_kept_column("SELECT concat(min(database), ' ', space) "
									  "FROM quorum._surveyed JOIN pg_database d "
									  "ON d.oid = database, unnest(tablespaces) used, "
									  "coalesce(nullif(used, 0), dattablespace) space "
									  "GROUP BY space");
	jobworker_commit_xact();
	MemoryContextSwitchTo(caller);
	foreach_ptr(char, place, places)
	{
		const Oid	database = atooid(place);
		const Oid	tablespace = atooid(strchr(place, ' '));
		char	   *directory;
		int			error;

		if (tablespace == GLOBALTABLESPACE_OID)
			continue;
		directory = GetDatabasePath(database, tablespace);
		error = write_blocks(directory, nblocks);

		/* The database may just have been dropped. */
		if (error != 0 && !is_unused(directory, error))
			report_unwritable(directory, error);
	}
}

void
write_probe_storage(bool is_thorough)
{
	List	   *tablespaces = list_make2_oid(DEFAULTTABLESPACE_OID, GLOBALTABLESPACE_OID);
	DIR		   *links = AllocateDir("pg_tblspc");
	const struct dirent *link;

	while ((link = ReadDir(links, "pg_tblspc")) != NULL)
	{
		if (OidIsValid(atooid(link->d_name)))
			tablespaces = lappend_oid(tablespaces, atooid(link->d_name));
	}
	FreeDir(links);
	foreach_oid(tablespace, tablespaces)
		probe_tablespace(tablespace, is_thorough ? THOROUGH_BLOCKS : 1);
	if (surveys_are_kept())
		probe_further_tablespaces(is_thorough ? THOROUGH_BLOCKS : 1);
}

/* A commit writes WAL, and would keep an idle server checkpointing and archiving. So it needs a suspicion. */
void
write_probe_commit(bool is_suspected)
{
	MemoryContext caller = CurrentMemoryContext;

	if (!is_suspected && !xid_counter_nears_wraparound(0))
		return;
	StartTransactionCommand();
	(void) GetCurrentTransactionId();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}
