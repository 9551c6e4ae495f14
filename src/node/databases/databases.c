/*-------------------------------------------------------------------------
 *
 * databases.c
 *		Which databases of this server are replicated.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "port/atomics.h"
#include "storage/fd.h"
#include "utils/fmgroids.h"
#include "utils/relcache.h"

#include "lib/shared_part.h"
#include "lib/small_file.h"
#include "lib/tuple_scan.h"
#include "member/mode_choice.h"
#include "member/permits.h"
#include "node/databases/databases.h"
#include "node/own_address.h"
#include "settings.h"

/* This file exists while the cluster replicates all databases. It has the OID of the home database. */
#define ALL_DATABASES_FILE	"all_databases"
#define ALL_DATABASES_MAGIC	"PGQALLDB"
#define ALL_DATABASES_PATH	SMALL_FILE_DIRECTORY "/" ALL_DATABASES_FILE

/* What PostgreSQL stores in datconnlimit when a DROP DATABASE has begun. */
#define INVALID_DATABASE_LIMIT	(-2)

static pg_atomic_uint32 *shared_are_all = NULL;

void
databases_shmem_init(void)
{
	if (shared_part(&shared_are_all, "pg_quorum databases", sizeof(*shared_are_all)))
		pg_atomic_init_u32(shared_are_all, access(ALL_DATABASES_PATH, F_OK) == 0);
}

bool
databases_are_all(void)
{
	return shared_are_all != NULL && pg_atomic_read_u32(shared_are_all) != 0;
}

void
databases_publish(bool are_all)
{
	if (are_all == databases_are_all())
		return;
	if (!are_all)
		(void) durable_unlink(ALL_DATABASES_PATH, ERROR);
	else if (!small_file_write(ALL_DATABASES_FILE, ALL_DATABASES_MAGIC, &MyDatabaseId, sizeof(MyDatabaseId)))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", ALL_DATABASES_PATH)));
	pg_atomic_write_u32(shared_are_all, are_all);
}

void
databases_require_same_home(void)
{
	Oid			home;

	if (databases_are_all() && small_file_get(ALL_DATABASES_FILE, ALL_DATABASES_MAGIC, &home, sizeof(home)) &&
		home != MyDatabaseId && get_database_name(home) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pg_quorum: quorum.database is \"%s\", but the home database is \"%s\"", quorum_database, get_database_name(home)),
				 errdetail("Each replicated database has the extension, but only the home database has the cluster's state."),
				 errhint("Change quorum.database back, and restart the server.")));
}

bool
session_in_further_database(void)
{
	return databases_are_all() && my_database_number() != HOME_DATABASE && MyDatabaseId != Template0DbOid;
}

bool
session_in_replicated_database(void)
{
	return session_in_home_database() || session_in_further_database();
}

bool
database_name_is_replicated(const char *name)
{
	/* A connection for physical replication has an empty name. */
	return strcmp(name, quorum_database) == 0 || (databases_are_all() && name[0] != '\0' && strcmp(name, "template0") != 0);
}

bool
database_name_is_expected(const char *name)
{
	return database_name_is_replicated(name) ||
		(name[0] != '\0' && !member_may(NEED_ROLES) &&
		 choice_expects_all_databases(quorum_peers.count > 0));
}

static void
report_home_only(const char *what)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s is not supported in this database", what),
			 errdetail("The cluster replicates all databases, but offers that only in its home database, \"%s\".", quorum_database),
			 errhint("Connect to database \"%s\".", quorum_database)));
}

void
require_replicated_database(void)
{
	if (!session_in_replicated_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only database \"%s\" takes part in the cluster", quorum_database)));
}

void
refuse_in_further_database(const char *what)
{
	if (session_in_further_database())
		report_home_only(what);
}

/* We look the name up as PostgreSQL does at a login: without the index, until some session has loaded that index. */
const char *
database_obstacle_at_login(const char *name)
{
	const Oid	index = criticalSharedRelcachesBuilt ? DatabaseNameIndexId : InvalidOid;

	foreach_tuple(row, catalog_scan(DatabaseRelationId, index,
									{Anum_pg_database_datname, F_NAMEEQ, CStringGetDatum(name)}))
		return tuple_form(Form_pg_database, row)->datallowconn ? NULL :
			"is not currently accepting connections";
	return "does not exist";
}

List *
databases_beside_home(void)
{
	List	   *oids = NIL;

	foreach_tuple(row, catalog_scan(DatabaseRelationId, InvalidOid))
	{
		Form_pg_database database = tuple_form(Form_pg_database, row);

		if (database->oid != Template0DbOid && database->datconnlimit != INVALID_DATABASE_LIMIT &&
			strcmp(NameStr(database->datname), quorum_database) != 0)
			oids = lappend_oid(oids, database->oid);
	}
	list_sort(oids, list_oid_cmp);
	return oids;
}

List *
further_databases(void)
{
	return databases_are_all() ? databases_beside_home() : NIL;
}
