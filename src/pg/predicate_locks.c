/*-------------------------------------------------------------------------
 *
 * predicate_locks.c
 *		See predicate_locks.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/ilist.h"
#include "storage/lwlock.h"
#include "storage/predicate.h"
#include "storage/predicate_internals.h"

#include "pg/predicate_locks.h"

/* The list is a ring through its head: an SHM_QUEUE, or a dlist_head from PostgreSQL 16 on. */
typedef dlist_node PredicateLink;

List *
predicate_locks_relations(void)
{
	SERIALIZABLEXACT *own = ShareSerializableXact();
	List	   *relids = NIL;

	if (own == InvalidSerializableXact)
		return NIL;

	/* Other processes change the list only under the exclusive lock. */
	LWLockAcquire(SerializablePredicateListLock, LW_SHARED);
	for (void *link = ((PredicateLink *) &own->predicateLocks)->next; link != &own->predicateLocks;)
	{
		const PREDICATELOCK *lock = (const PREDICATELOCK *) ((char *) link - offsetof(PREDICATELOCK, xactLink));

		relids = list_append_unique_oid(relids, GET_PREDICATELOCKTARGETTAG_RELATION(lock->tag.myTarget->tag));
		link = lock->xactLink.next;
	}
	LWLockRelease(SerializablePredicateListLock);
	return relids;
}
