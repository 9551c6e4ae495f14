/*-------------------------------------------------------------------------
 *
 * delivery.c
 *		See delivery.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/proc.h"

#include "rows/capture.h"
#include "rows/delivery.h"
#include "rows/writeset_build.h"

/* Well above the cost of an ahead session. */
#define SLOW_EVALUATION_US INT64CONST(100000)

/* The first rule whose facts are all true decides. */
static const struct
{
	uint32		facts;
	Delivery	delivery;
}			rules[] = {
	/* A member may lack the object, or store the value uncompressed. */
	{FACT_OBJECT_NAME, DELIVERY_CHECK_ROWS},
	{FACT_FITS_COMPRESSED, DELIVERY_CHECK_ROWS},

	/*
	 * A statement that a trigger runs is ordered after the row that fired it,
	 * and may change its type or make its partition.
	 */
	{FACT_TEXT_VALUE | FACT_NESTED_STATEMENT, DELIVERY_CHECK_ROWS},

	/* A statement that fails on a member's local rows is skipped, but what follows may need it. */
	{FACT_ORDINARY_SCAN | FACT_REPLICATED_CHANGE, DELIVERY_CHECK_ROWS},

	/* It may take long, so it is not tried twice to learn its error. */
	{FACT_ROW_WORK, DELIVERY_CHECK_STATEMENTS},

	/* Later commits would wait while the apply worker is busy with it. */
	{FACT_SLOW, DELIVERY_AHEAD},
};

void
delivery_note(DeliveryFact fact)
{
	writeset_contents.facts |= fact;
}

bool
delivery_has(DeliveryFact fact)
{
	return (writeset_contents.facts & fact) != 0;
}

static bool
can_apply_ahead(void)
{
	return quorum_apply_ahead_size_kb >= 0 && !node_is_alone();
}

Delivery
delivery_choose(Size bytes, bool is_tried)
{
	uint32		facts = writeset_contents.facts;

	/* Whatever the setting: only an ahead session keeps writers out from its check to the commit. */
	if ((facts & FACT_SET_LOGGED) != 0 && !node_is_alone())
		return DELIVERY_CHECK_ROWS;
	if (mixed_has_replicated_change())
		facts |= FACT_REPLICATED_CHANGE;
	if (bytes >= (Size) quorum_apply_ahead_size_kb * 1024 || writeset_contents.large ||
		writeset_contents.evaluation_us >= SLOW_EVALUATION_US)
		facts |= FACT_SLOW;
	for (int i = 0; i < lengthof(rules); i++)
	{
		if ((facts & rules[i].facts) == rules[i].facts)
			return is_tried || can_apply_ahead() ? rules[i].delivery : DELIVERY_LOG;
	}
	return DELIVERY_LOG;
}

/*
 * SET LOGGED waits for the other members' transactions as it does for local ones. No deadlock
 * detector sees that wait, so it has a limit even without lock_timeout.
 */
int
delivery_lock_wait_ms(void)
{
	if (!delivery_has(FACT_SET_LOGGED))
		return 0;
	if (LockTimeout > 0)
		return LockTimeout;
	return Max(Min(quorum_ddl_lock_timeout_ms, quorum_max_ddl_lock_timeout_ms), DeadlockTimeout);
}

bool
delivery_may_stream(void)
{
	return !writeset_contents.statements && !delivery_has(FACT_TRUNCATION) && can_apply_ahead();
}
