/*-------------------------------------------------------------------------
 *
 * vclock_ops.c
 *		Orders, functions and hash of quorum.vclock.
 *
 * Two orders
 * ----------
 * The one that means something is the partial order <@, @>, =: happened before
 * or the same. There is no < on purpose.
 *
 * For GROUP BY, DISTINCT and merge joins there is a total order with its own
 * operators *<, *<=, *>=, *>. It sorts by the number of events known (the sum
 * of the counters) and then by content, so it is a linear extension of the
 * partial order: sorting puts causes before effects, but that a *< b says
 * nothing about a and b.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "features/clock/vclock.h"
#include "lib/backend_util.h"
#include "lib/result_row.h"
#include "common/int128.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(vclock_compare);
PG_FUNCTION_INFO_V1(vclock_tick);
PG_FUNCTION_INFO_V1(vclock_tick_id);
PG_FUNCTION_INFO_V1(vclock_merge);
PG_FUNCTION_INFO_V1(vclock_get);
PG_FUNCTION_INFO_V1(vclock_entries);
PG_FUNCTION_INFO_V1(vclock_prune);
PG_FUNCTION_INFO_V1(vclock_limit);

/* ---------- the partial order ---------- */

/* Equal clocks are equal byte by byte. */
SQL_FUNCTION(vclock_eq, byteaeq(fcinfo))
SQL_FUNCTION(vclock_ne, byteane(fcinfo))

static VClockOrder
order_of_args(FunctionCallInfo fcinfo)
{
	return vclock_order(PG_GETARG_VCLOCK_P(0), PG_GETARG_VCLOCK_P(1));
}

/* Is the order of the arguments this one, or are they equal? */
static bool
are_in_order(FunctionCallInfo fcinfo, VClockOrder wanted)
{
	VClockOrder order = order_of_args(fcinfo);

	return order == wanted || order == VCLOCK_EQUAL;
}

SQL_FUNCTION(vclock_contained, BoolGetDatum(are_in_order(fcinfo, VCLOCK_BEFORE)))
SQL_FUNCTION(vclock_contains, BoolGetDatum(are_in_order(fcinfo, VCLOCK_AFTER)))
SQL_FUNCTION(vclock_concurrent, BoolGetDatum(order_of_args(fcinfo) == VCLOCK_CONCURRENT))

Datum
vclock_compare(PG_FUNCTION_ARGS)
{
	static const char *const words[] = {
		[VCLOCK_EQUAL] = "equal",
		[VCLOCK_BEFORE] = "before",
		[VCLOCK_AFTER] = "after",
		[VCLOCK_CONCURRENT] = "concurrent"
	};

	PG_RETURN_TEXT_P(cstring_to_text(words[order_of_args(fcinfo)]));
}

/* ---------- the canonical order ---------- */

/* Sum of the counters, which does not fit into 64 bits. */
static INT128
count_events(const VClock *clock)
{
	INT128		sum = int64_to_int128(0);

	for (uint32 i = 0; i < clock->count; i++)
		int128_add_int64(&sum, clock->entries[i].counter);
	return sum;
}

static int
canonical_cmp(FunctionCallInfo fcinfo)
{
	const VClock *a = PG_GETARG_VCLOCK_P(0);
	const VClock *b = PG_GETARG_VCLOCK_P(1);
	const int	by_events = int128_compare(count_events(a), count_events(b));

	if (by_events != 0)
		return by_events;
	for (uint32 i = 0; i < Min(a->count, b->count); i++)
	{
		int			cmp = vclock_compare_names(vclock_item(a, i), vclock_item(b, i));

		if (cmp != 0)
			return cmp;
		if (a->entries[i].counter != b->entries[i].counter)
			return a->entries[i].counter < b->entries[i].counter ? -1 : 1;
	}
	return a->count == b->count ? 0 : (a->count < b->count ? -1 : 1);
}

#define CANONICAL_COMPARISON(name, op) SQL_FUNCTION(name, BoolGetDatum(canonical_cmp(fcinfo) op 0))

CANONICAL_COMPARISON(vclock_canonical_lt, <)
CANONICAL_COMPARISON(vclock_canonical_le, <=)
CANONICAL_COMPARISON(vclock_canonical_gt, >)
CANONICAL_COMPARISON(vclock_canonical_ge, >=)
SQL_FUNCTION(vclock_canonical_cmp, Int32GetDatum(canonical_cmp(fcinfo)))

/* ---------- hash ---------- */

SQL_FUNCTION(vclock_hash, hashvarlena(fcinfo))
SQL_FUNCTION(vclock_hash_extended, hashvarlenaextended(fcinfo))

/* ---------- functions ---------- */

static VClock *
vclock_ops_tick(const VClock *clock, const char *name, uint32 length)
{
	VClockItem *items;
	uint32		count = vclock_items(clock, &items);
	int			at = vclock_find(clock, name, length);

	if (vclock_name_problem(length))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid node name in a vclock"),
				 errdetail_internal("%s", vclock_name_problem(length))));
	if (at < 0)
	{
		items[count] = (VClockItem)
		{
			.name = name,.length = length,.counter = 1
		};
		return vclock_from_items(items, count + 1, NULL);
	}
	if (items[at].counter == PG_INT64_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("vclock counter out of range")));
	items[at].counter++;
	return vclock_build(items, count);
}

Datum
vclock_tick(PG_FUNCTION_ARGS)
{
	text	   *node = PG_GETARG_TEXT_PP(1);

	PG_RETURN_POINTER(vclock_ops_tick(PG_GETARG_VCLOCK_P(0), VARDATA_ANY(node),
									  VARSIZE_ANY_EXHDR(node)));
}

/* A node id is a node name of digits. */
Datum
vclock_tick_id(PG_FUNCTION_ARGS)
{
	int64		id = PG_GETARG_INT64(1);
	char		name[32];

	if (id < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("node id out of range: %lld", (long long) id)));
	snprintf(name, sizeof(name), INT64_FORMAT, id);
	PG_RETURN_POINTER(vclock_ops_tick(PG_GETARG_VCLOCK_P(0), name, strlen(name)));
}

/* The larger of both counters, node by node. Also the aggregate's transition. */
Datum
vclock_merge(PG_FUNCTION_ARGS)
{
	VClockItem *a;
	VClockItem *b;
	uint32		acount = vclock_items(PG_GETARG_VCLOCK_P(0), &a);
	uint32		bcount = vclock_items(PG_GETARG_VCLOCK_P(1), &b);
	VClockItem *merged = palloc(sizeof(VClockItem) * ((Size) acount + bcount + 1));
	uint32		count = 0;
	uint32		i = 0;
	uint32		j = 0;
	VClock	   *result;

	while (i < acount || j < bcount)
	{
		int			cmp;

		if (i == acount || j == bcount)
			cmp = i == acount ? 1 : -1;
		else
			cmp = vclock_compare_names(a[i], b[j]);
		merged[count] = cmp <= 0 ? a[i] : b[j];
		if (cmp == 0)
			merged[count].counter = Max(a[i].counter, b[j].counter);
		count++;
		i += cmp <= 0;
		j += cmp >= 0;
	}
	result = vclock_build(merged, count);
	pfree(merged);
	pfree(a);
	pfree(b);
	PG_RETURN_POINTER(result);
}

/* A missing node counts as 0. */
Datum
vclock_get(PG_FUNCTION_ARGS)
{
	VClock	   *clock = PG_GETARG_VCLOCK_P(0);
	text	   *node = PG_GETARG_TEXT_PP(1);
	int			at = vclock_find(clock, VARDATA_ANY(node), VARSIZE_ANY_EXHDR(node));

	PG_RETURN_INT64(at < 0 ? 0 : clock->entries[at].counter);
}

Datum
vclock_entries(PG_FUNCTION_ARGS)
{
	VClock	   *clock = PG_GETARG_VCLOCK_P(0);

	InitMaterializedSRF(fcinfo, 0);
	for (uint32 i = 0; i < clock->count; i++)
		result_add(fcinfo,
				   SQL_TEXT(pnstrdup(vclock_name(clock, i), clock->entries[i].length)),
				   SQL_INT8(clock->entries[i].counter));
	return (Datum) 0;
}

/* ---------- pruning ---------- */

/* Keep only the nodes listed. */
Datum
vclock_prune(PG_FUNCTION_ARGS)
{
	VClock	   *clock = PG_GETARG_VCLOCK_P(0);
	VClockItem *items;
	uint32		count = vclock_items(clock, &items);
	Datum	   *names;
	bool	   *nulls;
	int			nnames;

	deconstruct_array(PG_GETARG_ARRAYTYPE_P(1), TEXTOID, -1, false, TYPALIGN_INT,
					  &names, &nulls, &nnames);
	for (uint32 i = 0; i < count; i++)
		items[i].counter = 0;
	for (int i = 0; i < nnames; i++)
	{
		text	   *name = nulls[i] ? NULL : DatumGetTextPP(names[i]);
		int			at = name == NULL ? -1 : vclock_find(clock, VARDATA_ANY(name), VARSIZE_ANY_EXHDR(name));

		CHECK_FOR_INTERRUPTS();
		if (at >= 0)
			items[at].counter = clock->entries[at].counter;
	}
	PG_RETURN_POINTER(vclock_build(items, count));
}

/* Larger counters first, equal ones by name. */
static int
compare_by_counter(const void *a, const void *b)
{
	const VClockItem *left = a;
	const VClockItem *right = b;

	if (left->counter != right->counter)
		return left->counter > right->counter ? -1 : 1;
	return vclock_compare_names(*left, *right);
}

/* Keep only the max_entries nodes with the largest counters. */
Datum
vclock_limit(PG_FUNCTION_ARGS)
{
	VClockItem *items;
	uint32		count = vclock_items(PG_GETARG_VCLOCK_P(0), &items);
	int32		max_entries = PG_GETARG_INT32(1);

	if (max_entries < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("a vclock cannot be limited to %d nodes", max_entries)));
	if (count > (uint32) max_entries)
	{
		qsort(items, count, sizeof(VClockItem), compare_by_counter);
		count = max_entries;
	}
	PG_RETURN_POINTER(vclock_from_items(items, count, NULL));
}
