/*-------------------------------------------------------------------------
 *
 * highest_token.c
 *		The one step of quorum.finish_restore() that reads a table of a user.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "storage/lmgr.h"
#include "utils/fmgrprotos.h"

#include "lib/internal_sql.h"

PG_FUNCTION_INFO_V1(quorum_highest_token);

/*
 * _highest_token(memory) - of a fence. Rows can have tokens from elsewhere; one that
 * would leave no room above it is ignored.
 */
Datum
quorum_highest_token(PG_FUNCTION_ARGS)
{
	Oid			memory = PG_GETARG_OID(0);
	SavedRole	saved;
	const char *found;
	int64		highest;

	LockRelationOid(memory, AccessShareLock);
	internal_sql_begin_as(&saved, user_code_owner_of(memory));
	internal_sql_read_latest(psprintf("SELECT max(token)::bigint FROM ONLY %s WHERE token < (1::bigint << 62)",
									  DatumGetCString(DirectFunctionCall1(regclassout, ObjectIdGetDatum(memory)))), 0, NULL, NULL);
	found = internal_sql_text(0, 1);
	highest = found != NULL ? strtoi64(found, NULL, 10) : 0;
	internal_sql_end(&saved);
	PG_RETURN_INT64(highest);
}
