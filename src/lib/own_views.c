/*-------------------------------------------------------------------------
 *
 * own_views.c
 *		See own_views.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "jit/jit.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/own_views.h"

void
own_views_forbid_jit(PlannedStmt *plan)
{
	Oid			schema;

	/* Only expensive plans go further, so ordinary statements look nothing up. */
	if (plan->jitFlags == PGJIT_NONE)
		return;
	schema = get_namespace_oid("quorum", true);
	foreach_oid(relid, plan->relationOids)
	{
		if (get_rel_relkind(relid) == RELKIND_VIEW && get_rel_namespace(relid) == schema)
			plan->jitFlags = PGJIT_NONE;
	}
}
