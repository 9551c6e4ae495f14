/*-------------------------------------------------------------------------
 *
 * own_views.c
 *		See own_views.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_class.h"
#include "jit/jit.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/own_table.h"
#include "lib/own_views.h"

void
own_views_forbid_jit(PlannedStmt *plan)
{
	/* Only expensive plans go further, so ordinary statements look nothing up. */
	if (plan->jitFlags == PGJIT_NONE)
		return;
	foreach_oid(relid, plan->relationOids)
	{
		if (get_rel_relkind(relid) == RELKIND_VIEW && own_table_or_view(relid))
			plan->jitFlags = PGJIT_NONE;
	}
}
