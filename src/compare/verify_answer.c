/*-------------------------------------------------------------------------
 *
 * verify_answer.c
 *		A member's answer in a comparison of rows, which verify.c reads.
 *
 * The functions run on each member under the snapshot of a cluster query (rows/cluster_query.c). An
 * answer is a line of text: the number of the table, and then "missing", "busy" if the question
 * should be asked again later, or the digest of each range. Members of different versions read each
 * other's answers.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "executor/instrument.h"
#include "executor/spi.h"
#include "fmgr.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "compare/verify_internal.h"
#include "rows/cluster_query.h"
#include "rows/tables.h"

PG_FUNCTION_INFO_V1(quorum_verify_table);
PG_FUNCTION_INFO_V1(quorum_verify_part);

/*
 * Has a repair brought this member's table beyond entry `index`? The table then has later rows than
 * the other members show at that index, and would seem to differ.
 */
static bool
repair_has_passed(uint32 table_id, uint64 index)
{
	SavedRole	saved;
	bool		found;

	internal_sql_begin(&saved);
	internal_sql_read(psprintf("SELECT 1 FROM quorum.resync_state WHERE table_id = %u AND ahead_until >= " UINT64_FORMAT,
							   table_id, index), 0, NULL, NULL);
	found = SPI_processed > 0;
	internal_sql_end(&saved);
	return found;
}

/*
 * Has this member applied a schema change since the snapshot? Partitions, the labels of an enum and
 * the names of objects are read from the newest catalogs, so equal rows can then seem to differ.
 */
static bool
schema_was_altered(void)
{
	return internal_sql_value("SELECT entry FROM quorum._schema_log WHERE entry >= $1 LIMIT 1",
							  SQL_INT8((int64) cluster_query_index())) != NULL;
}

static char *
answer_for_table(uint32 table_id, const TablePart *part, ArrayType *bounds)
{
	Oid			relid = tables_oid_of(table_id);
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%u", table_id);
	if (!OidIsValid(relid))
		appendStringInfoString(&text, " missing");
	else if (!cluster_query_locked(table_id) || repair_has_passed(table_id, cluster_query_index()) ||
			 (part != NULL && tables_is_asynchronous_id(table_id)))
		appendStringInfoString(&text, " busy");
	else
	{
		digest_append(&text, relid, part, bounds);
		if (strstr(text.data, DIGEST_FAILED) == NULL && schema_was_altered())
			appendStringInfoString(&text, " altered");
	}
	return text.data;
}

/*
 * _verify_table(table_id, bounds) - under the snapshot of a cluster query.
 */
Datum
quorum_verify_table(PG_FUNCTION_ARGS)
{
	PG_RETURN_TEXT_P(cstring_to_text(answer_for_table((uint32) PG_GETARG_INT32(0), NULL, PG_GETARG_ARRAYTYPE_P(1))));
}

/*
 * _verify_part(table_id, bounds, partition, key, low, high) - likewise. The answer begins with the
 * bytes that it has read, its processor time, and how this member sorts the key.
 */
Datum
quorum_verify_part(PG_FUNCTION_ARGS)
{
	TablePart	part = {
		text_argument_or_null(fcinfo, 2), text_argument_or_null(fcinfo, 3),
		text_argument_or_null(fcinfo, 4), text_argument_or_null(fcinfo, 5)
	};
	int64		bytes_before = digest_bytes;
	int64		pages_before = pgBufferUsage.shared_blks_read;
	clock_t		began = clock();
	const char *answer;
	const char *order = NULL;

	if (PG_ARGISNULL(0) || PG_ARGISNULL(1))
		PG_RETURN_NULL();
	answer = answer_for_table((uint32) PG_GETARG_INT32(0), &part, PG_GETARG_ARRAYTYPE_P(1));
	if (part.key != NULL)
		order = internal_sql_value("SELECT quorum._key_order(coalesce(to_regclass(nullif($2, '')), $1), $3)",
								   SQL_OID(tables_oid_of((uint32) PG_GETARG_INT32(0))),
								   SQL_TEXT(part.partition != NULL ? part.partition : ""), SQL_TEXT(part.key));
	PG_RETURN_TEXT_P(cstring_to_text(psprintf("part " INT64_FORMAT " " INT64_FORMAT " %s %s",
											  Max(digest_bytes - bytes_before, (pgBufferUsage.shared_blks_read - pages_before) * BLCKSZ),
											  (int64) (clock() - began) * USECS_PER_SEC / CLOCKS_PER_SEC,
											  order != NULL ? order : UNKNOWN_ORDER, answer)));
}
