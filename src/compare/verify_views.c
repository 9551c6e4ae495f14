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

#include "access/htup_details.h"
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
		Datum		values[VERIFY_COLUMNS];
		bool		nulls[VERIFY_COLUMNS];

		heap_deform_tuple(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, values, nulls);

		/* The row without a name is not for the client. It has the arguments of the log entry. */
		if (nulls[0])
			mark = MemoryContextStrdup(caller, internal_sql_text(i, VERIFY_COLUMNS));
		else
			tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	internal_sql_end(&saved);
	return mark != NULL ? logentry_submit(log_command(LOG_MARK, "%s", mark)) : 0;
}
