/*-------------------------------------------------------------------------
 *
 * founding.c
 *		Beginning to replicate the databases that the founder has.
 *
 * Each database gets the extension and add_database(), in a worker of its own. The
 * checks come first, and try those steps in a transaction that is rolled back, so
 * that a refusal leaves all databases as they were.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "databases/database_names.h"
#include "ddl/object_origin.h"
#include "ddl/tables/table_commands.h"
#include "features/databases/databases_internal.h"
#include "lib/backend_util.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/sleep.h"
#include "lib/wait_point.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/due_tables.h"
#include "rows/keys.h"
#include "settings.h"

#define RETRY_MS	50

/* ---------- checking ---------- */

/* The checks of add_database(), which itself cannot be tried without log entries. */
static void
check_tables(void)
{
	List	   *relids = NIL;

	foreach_oid(relid, internal_sql_oids("SELECT rel::oid FROM quorum._ordinary_table ORDER BY 1"))
	{
		if (!extension_keeps_local(relid))
			relids = lappend_oid(relids, relid);
	}
	foreach_oid(relid, relids)
	{
		LockRelationOid(relid, AccessShareLock);
		if (get_rel_name(relid) == NULL)
			continue;			/* dropped meanwhile */
		keys_check_table(relid);
		table_command_check_foreign_keys(relid, relids);
		table_command_check_partitions(relid);
	}
}

/* A visitor. Returns the message of the error that founding would get, or NULL. */
static char *
try_this_database(const char *unused)
{
	char	   *volatile problem = NULL;

	jobworker_start_xact();
	PG_TRY();
	{
		/* The script takes half a second, and cannot fail in a database that has nothing. The OID is FirstNormalObjectId. */
		if (internal_sql_value("SELECT 1 FROM pg_class WHERE oid >= 16384 UNION ALL SELECT 1 FROM pg_namespace WHERE nspname = 'quorum' LIMIT 1") != NULL)
		{
			database_create_extension();
			(void) internal_sql_value("SELECT quorum._check_extension(extname) FROM pg_extension JOIN quorum._unsupported_extension u ON u.name = extname");
			check_tables();
		}
	}
	PG_CATCH();
	{
		problem = jobworker_catch(TopMemoryContext)->message;
	}
	PG_END_TRY();
	AbortOutOfAnyTransaction();
	return problem;
}

/* Other databases, and their names, can have any encoding. */
static void
append_problem(StringInfo problems, char *sentence)
{
	replace_foreign_bytes(sentence, (int) strlen(sentence), false);
	if (problems->len > 0)
		appendStringInfoChar(problems, '\n');
	appendStringInfoString(problems, sentence);
}

/* The setting matters only until the cluster exists. */
static const char *
hint_of_choice(void)
{
	return !node_has_no_cluster() ? "" :
		psprintf(" To replicate only database \"%s\", set quorum.databases to \"home\", and reload "
				 "the configuration.", quorum_database);
}

static void
refuse_databases(const List *sentences, const char *hint)
{
	StringInfoData problems;

	if (sentences == NIL)
		return;
	initStringInfo(&problems);
	foreach_ptr(char, sentence, sentences)
		append_problem(&problems, sentence);
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot replicate all databases of this server"),
			 errdetail_internal("%s", problems.data),
			 errhint("%s%s", hint, hint_of_choice())));
}

static void
await_prepared(void)
{
	if (catalog_version_at_least(PGQ_V1_4))
		(void) internal_sql_value("SELECT quorum._await_prepared()");
}

/* Founding would wait forever. It needs the writer worker, a visiting worker, and the apply worker of the visited database. */
static void
require_worker_slots(void)
{
	const int	needed = 3 + (int) strtol(internal_sql_value("SELECT sum(workers) FROM quorum._workers_needed() "
															 "WHERE purpose IN ('the permanent ones of pg_quorum', 'feeds', 'logical replication', 'other extensions')"), NULL, 10);

	if (max_worker_processes < needed)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("too few background worker slots to replicate all databases"),
				 errdetail("That needs at least %d, but max_worker_processes is %d.", needed, max_worker_processes),
				 errhint("Raise max_worker_processes or remove that setting, and restart the "
						 "server.%s", hint_of_choice())));
}

void
founding_check(void)
{
	List	   *sentences = NIL;

	require_worker_slots();

	await_prepared();
	foreach_oid(database, databases_beside_home())
	{
		const char *name = get_database_name(database);
		const char *flaw = database_name_flaw(database);
		const char *problem = database_visit(database, try_this_database, "");

		if (flaw != NULL)
			sentences = lappend(sentences, psprintf("Database \"%s\" could not be copied, because %s.", name, flaw));
		if (problem != NULL)
			sentences = lappend(sentences, psprintf("In database \"%s\", %s.", name, problem));
	}
	refuse_databases(sentences, "Change that, or move the database to another server.");
}

/* ---------- founding ---------- */

/*
 * Returns false if add_database() has lost a conflict with a client's transaction, and has to be
 * repeated.  It loses to every table that is created meanwhile, so a busy client could make it fail
 * forever.  Clients that create something in one of closed_schemas therefore wait.
 */
static bool
try_add_database(const List *closed_schemas)
{
	volatile bool is_added = true;

	PG_TRY();
	{
		jobworker_start_xact();
		foreach_ptr(char, schema, closed_schemas)
			LockDatabaseObject(NamespaceRelationId, atooid(schema), 0, AccessExclusiveLock);
		(void) internal_sql_value("SELECT quorum.add_database(coalesce((TABLE "
								  "quorum.replicated_database), '{}'))");
		jobworker_commit_xact();
	}
	PG_CATCH();
	{
		if (geterrcode() != ERRCODE_T_R_SERIALIZATION_FAILURE && geterrcode() != ERRCODE_T_R_DEADLOCK_DETECTED)
			PG_RE_THROW();
		FreeErrorData(jobworker_catch(TopMemoryContext));
		is_added = false;
	}
	PG_END_TRY();
	return is_added;
}

/* A visitor, also of the home database. */
static char *
add_this_database(const char *unused)
{
	List	   *closed_schemas = NIL;

	/* We lock all tables, and may deadlock with busy clients. The process that detects a deadlock loses, so we look late. */
	SetConfigOption("deadlock_timeout", "10s", PGC_SUSET, PGC_S_SESSION);
	while (!try_add_database(closed_schemas))
	{
		node_pause(RETRY_MS);
		closed_schemas = jobworker_column("SELECT oid FROM pg_namespace "
										  "WHERE nspname !~ '^(pg_|quorum$)' ORDER BY 1");
	}
	WAIT_POINT_FOR("database-founded", "%u", my_database_number());
	return NULL;
}

static char *
found_this_database(const char *unused)
{
	(void) database_install_extension(NULL);
	jobworker_start_xact();
	origin_note_existing("founder");
	jobworker_commit_xact();
	WAIT_POINT_FOR("founding-database", "%u", my_database_number());
	return add_this_database(NULL);
}

void
founding_finish(void)
{
	List	   *done = NIL;
	List	   *left;

	/* Sessions from before the founding have plans and open transactions that take their database for a local one. */
	clients_close(mode_founding_began());
	await_prepared();
	if (internal_sql_value("SELECT 1 FROM quorum.replicated_database") == NULL)
		(void) database_visit(HOME_DATABASE, add_this_database, "");

	/* Clients can create and drop databases meanwhile. */
	while ((left = list_difference_oid(further_databases(), done)) != NIL)
	{
		(void) database_visit(linitial_oid(left), found_this_database, "");
		done = lappend_oid(done, linitial_oid(left));
	}
	mode_change(DATABASES_ALL);
}
