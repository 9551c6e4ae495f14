/*-------------------------------------------------------------------------
 *
 * database_names.c
 *		See database_names.h.
 *
 * Shared catalogs have no encoding. A name or a setting consists of the bytes that it had in the
 * database in which it was given. A table sync and the comparison of schemas read roles and settings
 * in the home database, and the properties of a further database in that database.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "mb/pg_wchar.h"
#include "nodes/parsenodes.h"
#include "utils/guc.h"
#include "utils/syscache.h"

#include "databases/database_names.h"
#include "settings.h"

/* ---------- names of databases ---------- */

const char *
database_name_flaw(Oid database)
{
	const char *name = get_database_name(database);

	if (name == NULL)
		return NULL;			/* dropped meanwhile */
	if (strpbrk(name, "\n\r") != NULL)
		return "its name has a line break";

	/*
	 * A rebuild uses such names, and drops what it finds under them (copy/tablesync_databases.c).
	 */
	if (strstr(name, "pg_quorum ") == name)
		return "its name is reserved for pg_quorum";

	/* The template0 of initdb has been dropped and created again. A joining server keeps its own, and so could not create this one. */
	if (strcmp(name, "template0") == 0)
		return "its name is reserved for the database that initdb has made";
	return NULL;
}

void
database_check_name(Oid database)
{
	const char *flaw = database_name_flaw(database);

	if (flaw != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("database \"%s\" cannot be replicated, because %s", get_database_name(database), flaw),
				 errdetail("A server that joins the cluster could not copy this database."),
				 errhint("Choose another name.")));
}

/* ---------- other text in the shared catalogs ---------- */

/* A database that is missing or not named counts as SQL_ASCII, which accepts everything. */
static int
encoding_of(const char *database_name)
{
	const Oid	database = database_name != NULL ? get_database_oid(database_name, true) : InvalidOid;

	StaticAssertStmt(PG_SQL_ASCII == InvalidOid, "a missing row has to stand for SQL_ASCII");
	return (int) GetSysCacheOid1(DATABASEOID, Anum_pg_database_encoding,
								 ObjectIdGetDatum(database));
}

static void
require_valid_in(const char *database_name, const char *text, const char *what)
{
	const int	encoding = encoding_of(database_name);

	if (text != NULL && !pg_verify_mbstr(encoding, text, (int) strlen(text), true))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s is not valid in encoding %s, which database \"%s\" has", what, pg_encoding_to_char(encoding), database_name),
				 errdetail("PostgreSQL stores it without conversion, and a server that joins the cluster has to read it in that database."),
				 errhint("Use only ASCII characters, or run the statement in database \"%s\".", database_name)));
}

/*
 * PostgreSQL checks a client_encoding against the database in which the statement runs. A table sync
 * runs the statement in the database that the setting is for, and would have to skip it there.
 */
static void
require_conversion(const char *database_name, const char *client_encoding)
{
	const int	client = pg_valid_client_encoding(client_encoding);
	const int	server = encoding_of(database_name);

	/* PostgreSQL reports an unknown name, and converts nothing from or to SQL_ASCII. */
	if (client < 0 || client == server || client == PG_SQL_ASCII || server == PG_SQL_ASCII)
		return;
	if (!OidIsValid(FindDefaultConversionProc(client, server)) || !OidIsValid(FindDefaultConversionProc(server, client)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("client encoding %s cannot be converted to encoding %s, which database \"%s\" has",
						pg_encoding_to_char(client), pg_encoding_to_char(server), database_name),
				 errdetail("A server that joins the cluster has to make this setting in that database."),
				 errhint("Choose another encoding, or let the clients set client_encoding themselves.")));
}

static void
check_setting(const char *database_name, VariableSetStmt *set)
{
	const char *value = ExtractSetVariableArgs(set);
	const char *setting = value != NULL ? psprintf("%s=%s", set->name, value) : NULL;

	require_valid_in(quorum_database, setting, "the setting");
	require_valid_in(database_name, setting, "the setting");
	if (value != NULL && pg_strcasecmp(set->name, "client_encoding") == 0)
		require_conversion(database_name != NULL ? database_name : quorum_database, value);
}

/* A comment or a security label. */
static void
check_remark(ObjectType type, Node *object, const char *text)
{
	if (type == OBJECT_ROLE || type == OBJECT_DATABASE)
		require_valid_in(type == OBJECT_ROLE ? quorum_database : strVal(object), text, "the text");
}

void
database_check_shared_text(Node *stmt)
{
	if (IsA(stmt, CreateRoleStmt))
		require_valid_in(quorum_database, castNode(CreateRoleStmt, stmt)->role, "the role's name");
	else if (IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_ROLE)
		require_valid_in(quorum_database, castNode(RenameStmt, stmt)->newname, "the role's name");
	else if (IsA(stmt, AlterRoleSetStmt))
		check_setting(castNode(AlterRoleSetStmt, stmt)->database, castNode(AlterRoleSetStmt, stmt)->setstmt);
	else if (IsA(stmt, AlterDatabaseSetStmt))
		check_setting(castNode(AlterDatabaseSetStmt, stmt)->dbname, castNode(AlterDatabaseSetStmt, stmt)->setstmt);
	else if (IsA(stmt, CommentStmt))
		check_remark(castNode(CommentStmt, stmt)->objtype, castNode(CommentStmt, stmt)->object, castNode(CommentStmt, stmt)->comment);
	else if (IsA(stmt, SecLabelStmt))
		check_remark(castNode(SecLabelStmt, stmt)->objtype, castNode(SecLabelStmt, stmt)->object, castNode(SecLabelStmt, stmt)->label);
}
