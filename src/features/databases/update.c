/*-------------------------------------------------------------------------
 *
 * update.c
 *		The order in which the databases of a member get a new version of the extension.
 *
 * The version of the home database is the version of the member, and the cluster
 * uses what all members have. So no further database may be older than home.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"

#include "compat.h"
#include "features/databases/databases_internal.h"
#include "lib/process_frame.h"
#include "node/version.h"
#include "settings.h"

static void
refuse_older_databases(uint32 wanted)
{
	StringInfoData older;

	initStringInfo(&older);
	foreach_oid(database, further_databases())
	{
		const char *version = database_visit(database, visit_with_sql, "SELECT extversion "
											 "FROM pg_extension WHERE extname = 'pg_quorum'");

		/* A database without the extension gets home's version when it is used. */
		if (version != NULL && version_parse(version) < wanted)
			appendStringInfo(&older, "%sDatabase \"%s\" has version %s.", older.len > 0 ? " " : "",
							 get_database_name(database), version);
	}
	if (older.len > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("extension pg_quorum has to be updated in database \"%s\" last", quorum_database),
				 errdetail_internal("%s", older.data),
				 errhint("Run \"pg_quorum upgrade\", or ALTER EXTENSION pg_quorum UPDATE in those databases.")));
}

void
update_check_order(const AlterExtensionStmt *stmt)
{
	uint32		wanted;

	/* PostgreSQL refuses other roles. */
	if (strcmp(stmt->extname, "pg_quorum") != 0 || frame_is_trusted || !IsTransactionState() || !superuser() || member_is(MEMBER_WITNESS))
		return;
	wanted = stmt->options != NIL ? version_parse(defGetString(linitial(stmt->options))) : library_version();
	if (session_in_home_database())
		refuse_older_databases(wanted);
}
