/*-------------------------------------------------------------------------
 *
 * lamport.c
 *		SQL type quorum.lamport and its functions.
 *
 * The type is a bigint that is not negative; comparison, hash and binary form
 * are int8's own functions under other names (30_clock.sql).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/backend_util.h"
#include "lib/result_row.h"
#include "node/clock/clock_shmem.h"
#include "features/clock/lamport.h"
#include "features/clock/soft_input.h"
#include "fmgr.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "mb/pg_wchar.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(lamport_in);
PG_FUNCTION_INFO_V1(lamport_value);
PG_FUNCTION_INFO_V1(lamport_list);

static int64
check_lamport(int64 value)
{
	if (value < 0)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("a Lamport time cannot be negative: %lld", (long long) value)));
	return value;
}

Datum
lamport_in(PG_FUNCTION_ARGS)
{
	char	   *text = PG_GETARG_CSTRING(0);
	char	   *end;
	long long	value;

	errno = 0;
	value = strtoll(text, &end, 10);
	if (end != text)
		end += strspn(end, " \t\n\r\f\v");
	if (end == text ||*end != '\0')
		ereturn(fcinfo->context, (Datum) 0,
				(errcode(ERRCODE_INVALID_TEXT_REPRESENTATION),
				 errmsg("invalid input syntax for type %s: \"%s\"", "lamport", text)));
	if (errno == ERANGE || value < 0)
		ereturn(fcinfo->context, (Datum) 0,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("value \"%s\" is out of range for type %s", text, "lamport")));
	PG_RETURN_INT64(value);
}

SQL_FUNCTION(lamport_recv,
			 Int64GetDatum(check_lamport(pq_getmsgint64((StringInfo) PG_GETARG_POINTER(0)))))

SQL_FUNCTION(lamport_from_int8, Int64GetDatum(check_lamport(PG_GETARG_INT64(0))))
SQL_FUNCTION(lamport_from_int4, Int64GetDatum(check_lamport(PG_GETARG_INT32(0))))

/* ---------- the rules ---------- */

SQL_FUNCTION(lamport_tick_value, Int64GetDatum(lamport_after(PG_GETARG_INT64(0), 0)))
SQL_FUNCTION(lamport_observe_value,
			 Int64GetDatum(lamport_after(PG_GETARG_INT64(0), PG_GETARG_INT64(1))))

/* ---------- named counters ---------- */

static char *
get_name_arg(FunctionCallInfo fcinfo)
{
	text	   *arg = PG_GETARG_TEXT_PP(0);
	Size		len = VARSIZE_ANY_EXHDR(arg);

	if (len == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the name of a Lamport counter cannot be empty")));
	if (len >= LAMPORT_NAME_LEN)
		ereport(ERROR,
				(errcode(ERRCODE_NAME_TOO_LONG),
				 errmsg("the name of a Lamport counter is too long"),
				 errdetail("It can have up to %d bytes.", LAMPORT_NAME_LEN - 1)));
	return text_to_cstring(arg);
}

SQL_FUNCTION(lamport_tick_counter, Int64GetDatum(lamport_counter_move(get_name_arg(fcinfo), 0)))
SQL_FUNCTION(lamport_observe_counter,
			 Int64GetDatum(lamport_counter_move(get_name_arg(fcinfo), PG_GETARG_INT64(1))))

/* NULL where there is no such counter. */
Datum
lamport_value(PG_FUNCTION_ARGS)
{
	LamportCounter counter;

	if (!lamport_counter_read(get_name_arg(fcinfo), &counter))
		PG_RETURN_NULL();
	PG_RETURN_INT64(counter.value);
}

SQL_FUNCTION(lamport_drop, BoolGetDatum(lamport_counter_drop(get_name_arg(fcinfo))))

/*
 * Counters belong to the server, not to a database: a name made in a database
 * of another encoding may not be valid text here, and is left out.
 */
Datum
lamport_list(PG_FUNCTION_ARGS)
{
	LamportCounter *counters = palloc(sizeof(LamportCounter) * LAMPORT_MAX_COUNTERS);
	int			count;

	clock_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	count = lamport_counter_list(counters);
	for (int i = 0; i < count; i++)
		if (pg_verifymbstr(counters[i].name, strlen(counters[i].name), true))
			result_add(fcinfo,
					   SQL_TEXT(counters[i].name), SQL_INT8(counters[i].value),
					   SQL_OID(counters[i].owner));
	return (Datum) 0;
}
