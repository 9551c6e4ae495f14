/*-------------------------------------------------------------------------
 *
 * role_temp_objects.c
 *		Temporary objects of other databases that make a committed DROP ROLE fail.
 *
 * Only this member has them, and often a crash has left them behind. ddl/remote/temp_conflict.c
 * removes those of the entry's own database, which PostgreSQL's error lists. For any other
 * database that error has only a count, so we visit the database and make the list there.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"

#include "apply/apply_worker.h"
#include "ddl/ddl.h"
#include "lib/background_job.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"

#define MESSAGE_OF_DROP_ROLE	"role \"%s\" cannot be dropped because some objects depend on it"

/* A DatabaseVisitor. It takes the role's OID, and returns NULL if the role has no temporary objects here. */
static char *
remove_here(const char *role)
{
	ErrorData	cause = {.sqlerrcode = ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST};

	cause.message = psprintf("The role with OID %s is being dropped.", role);
	cause.detail = visit_with_sql(psprintf("SELECT string_agg(DISTINCT (pg_identify_object(classid, objid, 0)).schema || '.', ' ') "
										   "FROM pg_shdepend WHERE dbid = %u AND refobjid = %s", MyDatabaseId, role));
	return temp_conflict_resolve(&cause) ? cause.detail : NULL;
}

bool
role_temp_objects_resolve(const ErrorData *cause)
{
	const char *role;
	bool		found = false;
	ListCell   *lc;

	if (!databases_are_all() || cause->message_id == NULL || strcmp(cause->message_id, MESSAGE_OF_DROP_ROLE) != 0)
		return false;

	/* The error has the role's name only within its translated message. */
	jobworker_start_xact();
	role = internal_sql_value("SELECT oid FROM pg_roles WHERE format($1, rolname) = $2",
							  SQL_TEXT(_(MESSAGE_OF_DROP_ROLE)), SQL_TEXT(cause->message));
	foreach(lc, role == NULL ? NIL :
			internal_sql_column("SELECT DISTINCT CASE datname WHEN current_setting('quorum.database') THEN 0 ELSE dbid END "
								"FROM pg_shdepend JOIN pg_database d ON d.oid = dbid WHERE refobjid = $1 AND dbid <> $2",
								SQL_OID(atooid(role)), SQL_OID(MyDatabaseId)))
	{
		char	   *removed;

		(void) database_try_visit(atooid(lfirst(lc)), remove_here, role, &removed);
		found |= removed != NULL;
	}
	jobworker_commit_xact();
	return found;
}
