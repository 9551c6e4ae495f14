/*-------------------------------------------------------------------------
 *
 * open_cursors.c
 *		See open_cursors.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "nodes/value.h"
#include "utils/memutils.h"
#include "utils/portal.h"

#include "pg/open_cursors.h"

static MemoryContext
top_portal_context(void)
{
	static MemoryContext found = NULL;

	for (MemoryContext child = TopMemoryContext->firstchild; found == NULL && child != NULL; child = child->nextchild)
		if (strcmp(child->name, "TopPortalContext") == 0)
			found = child;
	if (found == NULL)
		elog(ERROR, "could not find the memory context of portals");
	return found;
}

List *
open_cursors(void)
{
	List	   *names = NIL;

	for (MemoryContext child = top_portal_context()->firstchild; child != NULL; child = child->nextchild)
	{
		Portal		portal = GetPortalByName(child->ident);

		if (portal != NULL && portal->status == PORTAL_READY)
			names = lappend(names, makeString(pstrdup(portal->name)));
	}
	return names;
}

void
open_cursors_close_others(const List *kept)
{
	ListCell   *lc;

	foreach(lc, list_difference(open_cursors(), kept))
		PortalDrop(GetPortalByName(strVal(lfirst(lc))), false);
}
