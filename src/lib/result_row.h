/*-------------------------------------------------------------------------
 *
 * result_row.h
 *		Returning rows from SQL functions, with any SQL_...() as their columns.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RESULT_ROW_H
#define PGQ_RESULT_ROW_H

#include "postgres.h"

#include "utils/timestamp.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"

#define SQL_FLOAT8(value)	((SqlArg) {FLOAT8OID, Float8GetDatum(value)})
#define SQL_TIME(value)		((SqlArg) {TIMESTAMPTZOID, TimestampTzGetDatum(value)})
#define SQL_INTERVAL(us)	((SqlArg) {INTERVALOID, IntervalPGetDatum(interval_from_us(us))})
#define SQL_NULL			((SqlArg) {.is_null = true})

/* The column is evaluated only if it is not null. */
#define SQL_NULL_IF(condition, column) ((condition) ? SQL_NULL : (column))
#define SQL_NULL_IF_EMPTY(string) SQL_NULL_IF((string)[0] == '\0', SQL_TEXT(string))

/* The result of a function that returns one row, and a row more after InitMaterializedSRF(). */
#define result_row(fcinfo, ...) result_row_with(fcinfo, RESULT_COLUMNS(__VA_ARGS__))
#define result_add(fcinfo, ...) result_add_with(fcinfo, RESULT_COLUMNS(__VA_ARGS__))
#define RESULT_COLUMNS(...) (const SqlArg[]) {__VA_ARGS__}, lengthof(((SqlArg[]) {__VA_ARGS__}))

static inline HeapTuple
result_tuple(FunctionCallInfo fcinfo, TupleDesc desc, const SqlArg *columns, int count)
{
	Datum		values[FUNC_MAX_ARGS];
	bool		nulls[FUNC_MAX_ARGS];

	/* A test stops at such a mistake. Without assertions it must not cost more than an error. */
	Assert(desc->natts == count);
	if (desc->natts != count || count > lengthof(values))
		elog(ERROR, "unexpected result type of %s()", get_func_name(fcinfo->flinfo->fn_oid));
	for (int i = 0; i < count; i++)
	{
		values[i] = columns[i].value;
		nulls[i] = columns[i].is_null;
	}
	return heap_form_tuple(desc, values, nulls);
}

static inline Datum
result_row_with(FunctionCallInfo fcinfo, const SqlArg *columns, int count)
{
	TupleDesc	desc;

	if (get_call_result_type(fcinfo, NULL, &desc) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	return HeapTupleGetDatum(result_tuple(fcinfo, BlessTupleDesc(desc), columns, count));
}

static inline void
result_add_with(FunctionCallInfo fcinfo, const SqlArg *columns, int count)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	HeapTuple	tuple = result_tuple(fcinfo, result->setDesc, columns, count);

	tuplestore_puttuple(result->setResult, tuple);
	heap_freetuple(tuple);
}

#endif							/* PGQ_RESULT_ROW_H */
