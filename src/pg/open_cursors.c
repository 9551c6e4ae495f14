/*-------------------------------------------------------------------------
 *
 * open_cursors.c
 *		See open_cursors.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "nodes/value.h"
#include "utils/memutils.h"
#include "utils/portal.h"

#include "compat.h"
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

/* The next named portal that is not being run; the first one after NULL. */
static Portal
next_portal(Portal after)
{
	MemoryContext child = after != NULL ? after->portalContext->nextchild : top_portal_context()->firstchild;

	for (; child != NULL; child = child->nextchild)
	{
		Portal		portal = GetPortalByName(child->ident);

		if (portal != NULL && portal->portalContext == child && portal->status == PORTAL_READY)
			return portal;
	}
	return NULL;
}

List *
open_cursors(void)
{
	List	   *names = NIL;

	for (Portal portal = NULL; (portal = next_portal(portal)) != NULL;)
		names = lappend(names, makeString(pstrdup(portal->name)));
	return names;
}

uint64
open_cursors_held_state(void)
{
	uint64		state = 0;

	for (Portal portal = NULL; (portal = next_portal(portal)) != NULL;)
		if (portal->createSubid == InvalidSubTransactionId)
			state = hash_bytes_extended((const unsigned char *) &portal->portalPos, sizeof(portal->portalPos), state + portal->atEnd);
	return state;
}

static bool
portal_waits(Portal portal)
{
	return portal != NULL && portal->status == PORTAL_READY && portal->createSubid != InvalidSubTransactionId &&
		portal->atStart && !portal->atEnd && !portal->portalPinned;
}

bool
open_cursors_any_waits(void)
{
	for (Portal portal = NULL; (portal = next_portal(portal)) != NULL;)
		if (portal_waits(portal))
			return true;
	return portal_waits(GetPortalByName(""));
}

void
open_cursors_close_others(const List *kept)
{
	foreach_ptr(Node, name, list_difference(open_cursors(), kept))
		PortalDrop(GetPortalByName(strVal(name)), false);
}

Portal
open_cursors_owner_of(Snapshot snapshot)
{
	for (MemoryContext child = top_portal_context()->firstchild; child != NULL; child = child->nextchild)
	{
		Portal		portal = GetPortalByName(child->ident);

		if (portal == NULL || portal->portalContext != child)
			portal = GetPortalByName("");
		if (portal != NULL && portal->portalSnapshot == snapshot)
			return portal;
	}
	return NULL;
}
