/*-------------------------------------------------------------------------
 *
 * verify_views.c
 *		The part of quorum.verify() that compares materialized views.
 *
 * A member has one mark for all of its views. They vote as on a table (verify.c),
 * and REFRESH on any member makes all equal.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/spi.h"

#include "ddl/values/view_rows.h"
#include "lib/internal_sql.h"
#include "compare/verify.h"
#include "rows/internal_entry.h"

#define VERIFY_COLUMNS	8

uint64
verify_views(ReturnSetInfo *result, Oid only)
{
	MemoryContext caller = CurrentMemoryContext;
	SavedRole	saved;
	char	   *mark = NULL;

	internal_sql_begin(&saved);
	internal_sql_execute(psprintf("SELECT * FROM quorum._compare_views(%u, %d)", only, VIEWS_TABLE_ID));
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		/* The row without a name is not for the client. It has the arguments of the log entry. */
		if (internal_sql_text(i, 1) == NULL)
			mark = MemoryContextStrdup(caller, internal_sql_text(i, VERIFY_COLUMNS));
		else
			tuplestore_puttuple(result->setResult, SPI_tuptable->vals[i]);
	}
	internal_sql_end(&saved);
	return mark != NULL ? logentry_submit(log_command(LOG_MARK, "%s", mark)) : 0;
}
