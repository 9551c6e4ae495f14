/*-------------------------------------------------------------------------
 *
 * database_extension.c
 *		Giving a further database the extension.
 *
 * Each member runs the script for itself, as it does in the home database. That
 * takes one local transaction, so a crash leaves either all of it or nothing.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"
#include "storage/lmgr.h"
#include "utils/guc.h"

#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "lib/wait_point.h"
#include "node/databases/databases.h"
#include "node/version.h"

static void
set_for_transaction(const char *name, const char *value)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, ERROR, false);
}

/* 0 if the extension is missing. */
static uint32
installed_version(void)
{
	return version_parse(internal_sql_value("SELECT coalesce(min(extversion), '') FROM pg_extension WHERE extname = 'pg_quorum'"));
}

/*
 * The owner of a database expects to restore its dumps. But only a superuser may comment on the extension, or
 * write to its one configuration table, whose rows describe what only the home database has. So
 * pg_dump is to find neither. It passes over a configuration table that does not exist.
 */
static void
keep_out_of_dumps(void)
{
	(void) internal_sql_get_result("COMMENT ON EXTENSION pg_quorum IS NULL");
	(void) internal_sql_get_result("UPDATE pg_extension SET extconfig = '{0}' "
								   "WHERE extname = 'pg_quorum' AND cardinality(extconfig) = 1");
}

void
database_create_extension(void)
{
	/* A server that has yet to join does not know the cluster's version, which its table sync will bring. */
	const uint32 cluster = Max(published_cluster_version(), PGQ_LAST_RELEASE);
	const uint32 installed = installed_version();

	/* The other members run the script themselves, and users' event triggers have no business with it. */
	set_for_transaction("quorum.replicate_ddl", "off");
	set_for_transaction("session_replication_role", "replica");

	/* A database may have had an earlier version for the sake of its data types, or have been created while home was updated. */
	if (installed < published_catalog_version())
		(void) internal_sql_get_result(psprintf("%s '" VERSION_FORMAT "'",
												installed == 0 ? "CREATE EXTENSION pg_quorum VERSION" : "ALTER EXTENSION pg_quorum UPDATE TO",
												VERSION_ARGS(published_catalog_version())));
	(void) internal_sql_get_result(psprintf("DELETE FROM quorum._version; INSERT INTO quorum._version VALUES ('" VERSION_FORMAT "')",
											VERSION_ARGS(cluster)));
	keep_out_of_dumps();
}

/* The extension's own objects do not count. The OID is FirstNormalObjectId. */
static bool
database_has_contents(void)
{
	return internal_sql_value("SELECT 1 FROM pg_class WHERE oid >= 16384 "
							  "AND relkind NOT IN ('i', 't') AND relpersistence <> 't' "
							  "AND relnamespace <> 'quorum'::regnamespace "
							  "AND NOT relname ^@ 'pg_quorum_' "
							  "UNION ALL SELECT 1 FROM pg_largeobject_metadata LIMIT 1") != NULL;
}

static bool
is_up_to_date(void)
{
	const uint32 version = installed_version();

	return version != 0 && version >= published_catalog_version() && version_read_cluster() >= published_cluster_version();
}

char *
database_install_extension(const char *unused)
{
	jobworker_start_xact();

	/* Several processes may find it missing. */
	if (!is_up_to_date())
		LockDatabaseObject(ExtensionRelationId, InvalidOid, 0, ExclusiveLock);
	if (!is_up_to_date())
	{
		const bool	is_new = installed_version() == 0;

		database_create_extension();

		/* There is nothing for add_database() to send, so each member can come to its result alone. */
		if (is_new && !database_has_contents())
			(void) internal_sql_value("INSERT INTO quorum.replicated_database VALUES ('{}')");
		WAIT_POINT_FOR("installing-extension", "%u", my_database_number());
	}
	jobworker_commit_xact();
	return NULL;
}

void
database_have_extension(void *database)
{
	(void) database_visit(*(Oid *) database, database_install_extension, "");
}
