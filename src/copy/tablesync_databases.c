/*-------------------------------------------------------------------------
 *
 * tablesync_databases.c
 *		Giving this server the further databases of a table sync's source, as yet without their contents.
 *
 * A further database must have the source's OID and locale, which cannot be changed. So one that
 * differs is dropped and created again. This runs in the apply worker of the home database, after
 * the roles have been copied; tablesync_further.c then loads each database.
 *
 * A joining server may have only empty databases beside home, and all of them are replaced, even
 * template1. Whatever a failed attempt has left is thus in databases that it has created, and
 * those are dropped. A rebuild keeps the cluster's databases, and with them their local objects.
 *
 * Each step looks at what exists, and so can be repeated after a crash. A new database allows no
 * connections until the last transaction of its load.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/builtins.h"

#include "compat.h"
#include "databases/database_sessions.h"
#include "databases/local_database.h"
#include "lib/background_job.h"
#include "lib/wait_point.h"
#include "copy/tablesync_internal.h"
#include "node/databases/databases.h"
#include "rows/store/apply.h"

#define REHEARSAL_DATABASE	"pg_quorum rehearsal"

/* What a visit to a local database has found. */
#define IS_EMPTY			'e'
#define HAS_CONTENTS		'c'
#define IS_REPLICATED		'r' /* a second letter, after one of those two */

#define FINGERPRINT			"concat_ws(', ', encoding, " TABLESYNC_LOCALE ")"

/* ---------- the source's databases ---------- */

void
tablesync_list_databases(TablesyncSource *source)
{
	MemberRows *rows;

	if (source->conn == NULL)
		source->has_all = saved_copy_has_further();
	else
	{
		rows = member_query(source->conn, "TABLE quorum._databases");
		source->has_all = rows->n > 0;
		if (source->has_all && strcmp(member_value(rows, 0, 0), "all") != 0)
			tablesync_conflict("member \"%s\" has not finished quorum.set_databases()",
							   source->sql.name);
	}
	if (!source->has_all || member_is(MEMBER_WITNESS))
		return;
	rows = tablesync_query(source->conn,
						   "SELECT oid, datname, datallowconn, datistemplate, " FINGERPRINT
						   ", " DATABASE_LOCALE_OPTIONS
						   " || (SELECT format(' TABLESPACE %I', spcname) "
						   "FROM pg_tablespace WHERE oid = dattablespace) "
						   "FROM pg_database d WHERE oid <> " CppAsString2(Template0DbOid)
						   " AND datname <> current_database() AND datconnlimit <> -2 "
						   "ORDER BY oid DESC");
	for (int i = 0; i < rows->n; i++)
	{
		TablesyncDatabase *database = palloc0_object(TablesyncDatabase);

		database->oid = atooid(member_value(rows, i, 0));
		namestrcpy(&database->name, member_value(rows, i, 1));
		database->allows_connections = member_value(rows, i, 2)[0] == 't';
		database->is_template = member_value(rows, i, 3)[0] == 't';
		database->fingerprint = member_value(rows, i, 4);
		database->options = member_value(rows, i, 5);
		source->databases = lappend(source->databases, database);
	}
}

static const TablesyncDatabase *
source_database(const TablesyncSource *source, Oid oid)
{
	foreach_ptr(TablesyncDatabase, database, source->databases)
	{
		if (database->oid == oid)
			return database;
	}
	return NULL;
}

/* ---------- this server's databases ---------- */

static bool
has_locale_of(Oid oid, const TablesyncDatabase *wanted)
{
	return tablesync_same_locale(wanted->fingerprint,
								 internal_sql_value("SELECT " FINGERPRINT " FROM pg_database d "
													"WHERE oid = $1", SQL_OID(oid)));
}

/* A DatabaseVisitor. Returns two of the letters that are defined above. */
static char *
inspect_database(const char *unused)
{
	bool		is_empty;
	bool		is_replicated;

	replication_begin_applying();	/* the tables may be closed to others */
	jobworker_start_xact();
	is_empty = database_is_empty();
	is_replicated = OidIsValid(get_extension_oid("pg_quorum", true)) &&
		internal_sql_value("SELECT 1 FROM quorum.replicated_database") != NULL;
	jobworker_commit_xact();
	return psprintf("%c%c", is_empty ? IS_EMPTY : HAS_CONTENTS, is_replicated ? IS_REPLICATED : ' ');
}

Oid
tablesync_free_database_oid(const TablesyncSource *source)
{
	Oid			oid = FirstNormalObjectId;

	while (source_database(source, oid) != NULL || get_database_name(oid) != NULL)
		oid++;
	return oid;
}

bool
tablesync_home_oid_is_taken(const TablesyncSource *source)
{
	return source_database(source, MyDatabaseId) != NULL;
}

/* In a transaction. */
void
tablesync_check_home_oid(const TablesyncSource *source)
{
	if (tablesync_home_oid_is_taken(source))
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_DATABASE),
				 errmsg("database \"%s\" of this server has OID %u, which database \"%s\" has in the cluster",
						quorum_database, MyDatabaseId, NameStr(source_database(source, MyDatabaseId)->name)),
				 errdetail("The cluster replicates all databases, and each but the home database has the same OID on all members."),
				 errhint("Begin with a new data directory, and create the database by CREATE DATABASE %s OID %u. Or use \"pg_quorum clone\".",
						 quote_identifier(quorum_database), tablesync_free_database_oid(source))));
}

/* In a transaction. */
void
tablesync_require_empty_databases(void)
{
	foreach_oid(database, databases_beside_home())
	{
		if (database_visit(database, inspect_database, "")[0] == HAS_CONTENTS)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("database \"%s\" of this server is not empty",
							get_database_name(database)),
					 errdetail("The cluster replicates all databases, so a member can have none of its own."),
					 errhint("Dump what you need of it, and drop or empty it. You can restore it in the cluster.")));
	}
}

/*
 * In a transaction: the OIDs of the databases that a rebuild loads in place. The others are dropped. Of those, the ones that
 * were replicated have been dropped by the cluster. What is in the rest exists only here, and is added to `losses`.
 */
List *
tablesync_kept_databases(const TablesyncSource *source, StringInfo losses)
{
	List	   *kept = NIL;

	foreach_oid(oid, databases_beside_home())
	{
		const TablesyncDatabase *wanted = source_database(source, oid);
		const char *found = database_visit(oid, inspect_database, "");

		if (found[1] == IS_REPLICATED && wanted != NULL &&
			has_locale_of(oid, wanted))
			kept = lappend_oid(kept, oid);
		else if (found[1] != IS_REPLICATED && found[0] == HAS_CONTENTS && losses != NULL)
			appendStringInfo(losses, "%slocal database \"%s\"", losses->len > 0 ? ", " : "", get_database_name(oid));
	}
	return kept;
}

/* ---------- making them match ---------- */

/* This function and the next two need a transaction. */
static void
drop_database(Oid oid)
{
	if (get_database_name(oid) == NULL)
		return;
	database_drop_here(oid);
}

static void
create_closed_database(Oid oid, const char *name, const char *options)
{
	database_create_here(oid, name, psprintf("%s ALLOW_CONNECTIONS false", options));
	WAIT_POINT_FOR("database-creating", "%s", name);
}

/* In two rounds, since two databases may have exchanged their names. */
static void
rename_databases(const TablesyncSource *source, List *kept)
{
	List	   *renamed = NIL;

	foreach_oid(oid, kept)
	{
		if (strcmp(get_database_name(oid), NameStr(source_database(source, oid)->name)) == 0)
			continue;
		database_rename_here(oid, psprintf("pg_quorum renamed %u", oid));
		renamed = lappend_oid(renamed, oid);
	}
	foreach_oid(to_rename, renamed)
		database_rename_here(to_rename, NameStr(source_database(source, to_rename)->name));
}

/* Outside a transaction. For tablesync_undo_databases(), a join notes that it has come this far. */
static void
begin_replacing(const TablesyncSource *source)
{
	if (tablesync_rebuilds(source))
	{
		databases_publish(true);
		return;
	}
	tablesync_begin();
	tablesync_created_note(DatabaseRelationId, InvalidOid);
	tablesync_created_list();
	tablesync_end();

	/* From here on, clients take all databases for the cluster's, and cannot write. A client may have written since the first check. */
	databases_publish(true);
	tablesync_begin();
	foreach_oid(occupied, databases_beside_home())
		database_end_sessions(occupied, DATABASE_TO_CHANGE);
	tablesync_end();
	tablesync_begin();
	tablesync_require_empty_databases();
	tablesync_end();
}

/* Outside a transaction. */
void
tablesync_match_databases(const TablesyncSource *source)
{
	List	   *kept;

	node_apply_busy(source->point.index);
	begin_replacing(source);
	tablesync_begin();
	kept = tablesync_rebuilds(source) ? tablesync_kept_databases(source, NULL) : NIL;

	/* A database that PostgreSQL has begun to drop keeps its name, so it is included. */
	foreach_oid(oid, internal_sql_oids("SELECT oid FROM pg_database WHERE oid NOT IN ($1, $2)",
									   SQL_OID(MyDatabaseId), SQL_OID(Template0DbOid)))
	{
		if (!list_member_oid(kept, oid))
			drop_database(oid);
	}
	rename_databases(source, kept);
	tablesync_end();
	WAIT_POINT("databases-dropped");
	databases_remove_leftovers();
	foreach_ptr(const TablesyncDatabase, database, source->databases)
	{
		if (list_member_oid(kept, database->oid))
			continue;
		tablesync_begin();
		create_closed_database(database->oid, NameStr(database->name), database->options);
		if (!tablesync_rebuilds(source))
		{
			tablesync_created_note(DatabaseRelationId, database->oid);
			tablesync_created_list();
		}
		tablesync_end();
	}
	node_apply_busy(0);
}

/* ---------- after a failed join ---------- */

/* In a transaction: creates a database of initdb again, if it is missing. Returns whether it has. */
static bool
restore_database(Oid oid, const char *name)
{
	if (OidIsValid(get_database_oid(name, true)) || oid == MyDatabaseId || list_member_oid(databases_beside_home(), oid))
		return false;
	database_create_here(oid, name, "TEMPLATE template0");
	return true;
}

/*
 * Drops the databases among the objects that a join has created, and returns the other objects. If the join had begun
 * to replace this server's databases, we bring back those of initdb. Outside a transaction.
 */
List *
tablesync_undo_databases(List *objects)
{
	bool		has_begun = false;

	tablesync_begin();
	foreach_ptr(ObjectAddress, object, list_copy(objects))
	{
		if (object->classId != DatabaseRelationId)
			continue;
		has_begun = true;
		drop_database(object->objectId);
		objects = list_delete_ptr(objects, object);
	}
	tablesync_end();
	if (!has_begun)
		return objects;
	databases_remove_leftovers();
	tablesync_begin();
	if (restore_database(Template1DbOid, "template1"))
		(void) internal_sql_value("UPDATE pg_database SET datistemplate = true, datacl = (SELECT datacl FROM pg_database WHERE oid = $2) WHERE oid = $1",
								  SQL_OID(Template1DbOid), SQL_OID(Template0DbOid));
	(void) restore_database(PostgresDbOid, "postgres");
	tablesync_end();
	databases_publish(false);
	return objects;
}

/* ---------- a stand-in for a database that a rebuild has yet to create ---------- */

/* Outside a transaction. */
void
tablesync_drop_rehearsal_database(void)
{
	const char *oid;

	tablesync_begin();
	oid = internal_sql_value("SELECT oid FROM pg_database WHERE datname = '" REHEARSAL_DATABASE "' AND NOT datallowconn");
	if (oid != NULL)
		drop_database(atooid(oid));
	tablesync_end();
	if (oid != NULL)
		databases_remove_leftovers();
}

/*
 * Returns an empty database with that one's locale. The real one cannot be created yet: if the rebuild is refused,
 * the member goes on with the log, which would create it again. Outside a transaction.
 */
Oid
tablesync_rehearsal_database(const TablesyncSource *source, const TablesyncDatabase *database)
{
	const char *found;
	Oid			oid;

	tablesync_begin();
	found = internal_sql_value("SELECT oid FROM pg_database "
							   "WHERE datname = '" REHEARSAL_DATABASE "'");
	if (found != NULL && !has_locale_of(atooid(found), database))
		found = NULL;
	oid = found != NULL ? atooid(found) : tablesync_free_database_oid(source);
	tablesync_end();
	if (found != NULL)
		return oid;
	tablesync_drop_rehearsal_database();
	tablesync_begin();
	create_closed_database(oid, REHEARSAL_DATABASE, database->options);
	tablesync_end();
	return oid;
}
