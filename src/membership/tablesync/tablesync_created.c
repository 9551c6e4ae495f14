/*-------------------------------------------------------------------------
 *
 * tablesync_created.c
 *		The objects that a table sync creates.
 *
 * Each transaction of an initial sync lists what it has created in
 * quorum._tablesync_table, in rows with a negative unit. The list therefore
 * survives a crash along with the objects, for tablesync_undo.c. So do the former
 * definitions of functions that it has replaced, in column table_name.
 *
 * Knowing the objects also keeps us within the lock table. A transaction that
 * works on all of them gives up its locks on them as it goes, which is safe
 * where no session can use them: before they are committed, and while they
 * are guarded (tablesync_guard.c) and only the guard is being dropped.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "compat.h"
#include "membership/tablesync/tablesync_internal.h"

#define CALLS_PER_UNLOCK	8

/* These are in tablesync_context, and NULL outside a table sync. */
static HTAB *created = NULL;	/* keys are ObjectAddress */
static StringInfo unlisted = NULL;	/* array elements for the next row */
static StringInfo replaced = NULL;	/* statements for the next row */

void
tablesync_created_begin(void)
{
	MemoryContext old = MemoryContextSwitchTo(tablesync_context);
	HASHCTL		ctl = {.keysize = sizeof(ObjectAddress),.entrysize = sizeof(ObjectAddress),.hcxt = tablesync_context};

	unlisted = makeStringInfo();
	replaced = makeStringInfo();
	created = hash_create("pg_quorum created objects", 1024, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	MemoryContextSwitchTo(old);
}

void
tablesync_created_end(void)
{
	created = NULL;
	unlisted = replaced = NULL;
}

/* Is that object older than the attempt? False outside of one. */
bool
tablesync_was_here(Oid class_id, Oid object_id)
{
	ObjectAddress object = {class_id, object_id, 0};

	return created != NULL && OidIsValid(object_id) && hash_search(created, &object, HASH_FIND, NULL) == NULL;
}

void
tablesync_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg)
{
	ObjectAddress object = {class_id, object_id, 0};

	if (access == OAT_FUNCTION_EXECUTE)
		tablesync_guard_check_function(object_id);
	if (created == NULL || access != OAT_POST_CREATE || sub_id != 0)
		return;

	/* CREATE OR REPLACE: we still see the catalog as it was before. */
	if (class_id == ProcedureRelationId && tablesync_was_here(class_id, object_id) &&
		SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(object_id)))
	{
		if (get_func_prokind(object_id) != PROKIND_AGGREGATE)
			appendStringInfo(replaced, "%s;\n",
							 TextDatumGetCString(DirectFunctionCall1(pg_get_functiondef, ObjectIdGetDatum(object_id))));
		return;
	}
	(void) hash_search(created, &object, HASH_ENTER, NULL);

	/* Parts of another object are dropped with it. */
	if ((creating_extension && class_id != AuthIdRelationId) || (arg != NULL && ((ObjectAccessPostCreate *) arg)->is_internal))
		return;
	if (class_id == AuthIdRelationId || !IsSharedRelation(class_id))
		appendStringInfo(unlisted, "%s%u %u", unlisted->len > 0 ? "," : "", class_id, object_id);
}

/* Before each commit. */
void
tablesync_created_list(void)
{
	if (unlisted->len == 0 && replaced->len == 0)
		return;
	(void) internal_sql_get_result(psprintf("INSERT INTO quorum._tablesync_table "
											"SELECT least(min(unit), 0) - 1, 0, '', %s, '{%s}', false, 0, true, true "
											"FROM quorum._tablesync_table", quote_literal_cstr(replaced->data), unlisted->data));
	resetStringInfo(replaced);
	resetStringInfo(unlisted);
}

static bool
is_of_created_object(const LOCKTAG *tag)
{
	ObjectAddress object = {RelationRelationId, tag->locktag_field2, 0};

	if (tag->locktag_type == LOCKTAG_OBJECT)
		ObjectAddressSet(object, tag->locktag_field2, tag->locktag_field3);
	else if (tag->locktag_type != LOCKTAG_RELATION)
		return false;
	return hash_search(created, &object, HASH_FIND, NULL) != NULL;
}

/* sequence.c gives its lock to the top transaction. */
static void
release_lock(const LOCKTAG *tag, LOCKMODE mode)
{
	ResourceOwner owner = CurrentResourceOwner;

	if (mode == RowExclusiveLock && tag->locktag_type == LOCKTAG_RELATION && compat_lock_held_by_me(tag, mode) &&
		get_rel_relkind(tag->locktag_field2) == RELKIND_SEQUENCE)
		CurrentResourceOwner = TopTransactionResourceOwner;
	while (compat_lock_held_by_me(tag, mode) && LockRelease(tag, mode, false))
		;
	CurrentResourceOwner = owner;
}

/* Call between statements, in the (sub)transaction that has taken the locks. */
void
tablesync_unlock_created_now(void)
{
	MemoryContext context;
	MemoryContext old;
	LockData   *all;

	if (created == NULL)
		return;
	context = AllocSetContextCreate(CurrentMemoryContext, "lock status", ALLOCSET_DEFAULT_SIZES);
	old = MemoryContextSwitchTo(context);
	all = GetLockStatusData();
	MemoryContextSwitchTo(old);
	for (int i = 0; i < all->nelements; i++)
	{
		const LOCKTAG *tag = &all->locks[i].locktag;

		if (all->locks[i].pid != MyProcPid || !is_of_created_object(tag))
			continue;
		for (LOCKMODE mode = AccessShareLock; mode <= MaxLockMode; mode++)
			release_lock(tag, mode);
	}
	MemoryContextDelete(context);
}

/* Likewise, but only some of the calls do the work. */
void
tablesync_unlock_created(void)
{
	static unsigned calls = 0;

	if (++calls % CALLS_PER_UNLOCK == 0)
		tablesync_unlock_created_now();
}
