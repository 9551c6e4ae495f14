/*-------------------------------------------------------------------------
 *
 * hlc_ops.c
 *		Order, hash, sort support, casts and arithmetic of quorum.hlc.
 *
 * The total order is (physical, logical, node). It agrees with the order of
 * the text form in the physical part, and it is the order in which the log is.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/clock/clock_internal.h"
#include "lib/backend_util.h"
#include "node/clock/hlc_type.h"
#include "common/hashfn.h"
#include "utils/fmgrprotos.h"
#include "utils/sortsupport.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(hlc_sortsupport);
PG_FUNCTION_INFO_V1(hlc_subdiff);
PG_FUNCTION_INFO_V1(hlc_make);

/* ---------- comparison ---------- */

static inline int
compare_arguments(FunctionCallInfo fcinfo)
{
	return hlc_compare(*PG_GETARG_HLC_P(0), *PG_GETARG_HLC_P(1));
}

#define HLC_COMPARISON(name, op) SQL_FUNCTION(name, BoolGetDatum(compare_arguments(fcinfo) op 0))

HLC_COMPARISON(hlc_eq, ==)
HLC_COMPARISON(hlc_ne, !=)
HLC_COMPARISON(hlc_lt, <)
HLC_COMPARISON(hlc_le, <=)
HLC_COMPARISON(hlc_gt, >)
HLC_COMPARISON(hlc_ge, >=)

SQL_FUNCTION(hlc_cmp, Int32GetDatum(compare_arguments(fcinfo)))
SQL_FUNCTION(hlc_larger, PG_GETARG_DATUM(compare_arguments(fcinfo) >= 0 ? 0 : 1))
SQL_FUNCTION(hlc_smaller, PG_GETARG_DATUM(compare_arguments(fcinfo) <= 0 ? 0 : 1))

/* ---------- sort support ---------- */

static int
compare_full(Datum a, Datum b, SortSupport ssup)
{
	return hlc_compare(*DatumGetHlcP(a), *DatumGetHlcP(b));
}

#if SIZEOF_DATUM == 8

/*
 * The abbreviated key is the clock's 64-bit word: physical and logical part in
 * order, for the years 2000 to 2142 and counters up to 4,095; beyond that it is
 * cut off at the ends, and equal keys are decided by the full comparison.
 */
static Datum
hlc_ops_abbreviate(Datum original, SortSupport ssup)
{
	HlcTimestamp *timestamp = DatumGetHlcP(original);
	uint64		logical = Min(timestamp->logical, HLC_WORD_LOGICAL_MAX);

	if (timestamp->physical_us < 0)
		return (Datum) 0;
	if (timestamp->physical_us > HLC_WORD_PHYSICAL_MAX_US)
		return (Datum) PG_UINT64_MAX;
	return (Datum) (hlc_word_at(timestamp->physical_us) | logical);
}

/*
 * Making a key takes a shift and two comparisons, and saves following two
 * pointers at every comparison. There is nothing to be gained by stopping.
 */
static bool
never_abort(int memtupcount, SortSupport ssup)
{
	return false;
}
#endif

Datum
hlc_sortsupport(PG_FUNCTION_ARGS)
{
	SortSupport ssup = (SortSupport) PG_GETARG_POINTER(0);

	ssup->comparator = compare_full;
#if SIZEOF_DATUM == 8
	if (ssup->abbreviate)
	{
		ssup->comparator = ssup_datum_unsigned_cmp;
		ssup->abbrev_converter = hlc_ops_abbreviate;
		ssup->abbrev_abort = never_abort;
		ssup->abbrev_full_comparator = compare_full;
	}
#endif
	PG_RETURN_VOID();
}

/* ---------- hash ---------- */

/* No padding in an HlcTimestamp, and equal ones are equal byte by byte. */
SQL_FUNCTION(hlc_hash, hash_any((unsigned char *) PG_GETARG_HLC_P(0), sizeof(HlcTimestamp)))

SQL_FUNCTION(hlc_hash_extended,
			 hash_any_extended((unsigned char *) PG_GETARG_HLC_P(0), sizeof(HlcTimestamp),
							   PG_GETARG_INT64(1)))

/* ---------- parts ---------- */

/* Distance in seconds, for GiST on hlcrange. */
Datum
hlc_subdiff(PG_FUNCTION_ARGS)
{
	HlcTimestamp *a = PG_GETARG_HLC_P(0);
	HlcTimestamp *b = PG_GETARG_HLC_P(1);

	PG_RETURN_FLOAT8(((double) a->physical_us - (double) b->physical_us) / USECS_PER_SEC);
}

SQL_FUNCTION(hlc_physical, TimestampTzGetDatum(PG_GETARG_HLC_P(0)->physical_us))
SQL_FUNCTION(hlc_logical, Int64GetDatum(PG_GETARG_HLC_P(0)->logical))
SQL_FUNCTION(hlc_node, Int64GetDatum(PG_GETARG_HLC_P(0)->node))

static HlcTimestamp *
make_hlc_timestamp(TimestampTz physical, int64 logical, int64 node)
{
	HlcTimestamp *timestamp = palloc(sizeof(HlcTimestamp));

	/* infinity is outside, too */
	hlc_check_range(physical);
	timestamp->physical_us = physical;
	timestamp->logical = (uint32) logical;
	timestamp->node = (uint32) node;
	return timestamp;
}

Datum
hlc_make(PG_FUNCTION_ARGS)
{
	int64		logical = PG_GETARG_INT64(1);
	int64		node = PG_GETARG_INT64(2);

	if (logical < 0 || logical > PG_UINT32_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("logical counter out of range: %lld", (long long) logical)));
	if (node < 0 || node > PG_UINT32_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("node id out of range: %lld", (long long) node)));
	PG_RETURN_HLC_P(make_hlc_timestamp(PG_GETARG_TIMESTAMPTZ(0), logical, node));
}

SQL_FUNCTION(hlc_from_timestamptz, HlcPGetDatum(make_hlc_timestamp(PG_GETARG_TIMESTAMPTZ(0), 0, 0)))

/* ---------- arithmetic: moves the physical part, keeps the rest ---------- */

static Datum
move_by_interval(const HlcTimestamp *timestamp, Datum interval, PGFunction timestamptz_function)
{
	Datum		moved = DirectFunctionCall2(timestamptz_function,
											TimestampTzGetDatum(timestamp->physical_us),
											interval);

	PG_RETURN_HLC_P(make_hlc_timestamp(DatumGetTimestampTz(moved), timestamp->logical, timestamp->node));
}

SQL_FUNCTION(hlc_pl_interval,
			 move_by_interval(PG_GETARG_HLC_P(0), PG_GETARG_DATUM(1), timestamptz_pl_interval))
SQL_FUNCTION(interval_pl_hlc,
			 move_by_interval(PG_GETARG_HLC_P(1), PG_GETARG_DATUM(0), timestamptz_pl_interval))
SQL_FUNCTION(hlc_mi_interval,
			 move_by_interval(PG_GETARG_HLC_P(0), PG_GETARG_DATUM(1), timestamptz_mi_interval))

/* As timestamptz does it: days and smaller units, no months. */
SQL_FUNCTION(hlc_mi,
			 DirectFunctionCall2(timestamp_mi,
								 TimestampGetDatum(PG_GETARG_HLC_P(0)->physical_us),
								 TimestampGetDatum(PG_GETARG_HLC_P(1)->physical_us)))

/*
 * Window frames: RANGE BETWEEN interval PRECEDING AND ... over an hlc column.
 * By physical time only: two timestamps of one microsecond are zero apart.
 */
SQL_FUNCTION(hlc_in_range_interval,
			 DirectFunctionCall5(in_range_timestamptz_interval,
								 TimestampTzGetDatum(PG_GETARG_HLC_P(0)->physical_us),
								 TimestampTzGetDatum(PG_GETARG_HLC_P(1)->physical_us),
								 PG_GETARG_DATUM(2),
								 PG_GETARG_DATUM(3),
								 PG_GETARG_DATUM(4)))
