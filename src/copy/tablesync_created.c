/*-------------------------------------------------------------------------
 *
 * tablesync_created.c
 *		Keeping track of the objects that an initial table sync creates.
 *
 * An initial sync takes many transactions, so a rollback cannot undo a failed attempt. To remove
 * exactly what the attempt has created, and nothing that the server had before, tablesync_undo.c
 * needs a list. Each transaction of the sync therefore stores what it has created in
 * quorum._tablesync_table, in a row with a negative unit. The list commits with the objects, and so
 * is complete after any crash. The same row keeps the former definitions of functions that the
 * transaction has replaced, in column table_name.
 *
 * Knowing the objects also keeps us within PostgreSQL's lock table. A transaction that works on
 * thousands of them releases its locks on them as it goes. That is safe only where no session can
 * use them: before they are committed, and while they are guarded (tablesync_guard.c) and only the
 * guard is being dropped.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "compat.h"
#include "copy/tablesync_internal.h"
#include "lib/backend_util.h"

#define CALLS_PER_UNLOCK	8

/*
 * All objects of this attempt, and what the current transaction has yet to store. These are in
 * tablesync_context, and NULL outside a table sync.
 */
static HTAB *created = NULL;	/* keys are ObjectAddress */
static StringInfo unlisted = NULL;	/* array elements for the next row */
static StringInfo replaced = NULL;	/* statements for the next row */

void
tablesync_created_begin(void)
{
	MemoryContext old = MemoryContextSwitchTo(tablesync_context);

	unlisted = makeStringInfo();
	replaced = makeStringInfo();
	created = blob_hash_create("pg_quorum created objects", ObjectAddress, ObjectAddress, 1024,
							   tablesync_context);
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
tablesync_created_note(Oid class_id, Oid object_id)
{
	appendStringInfo(unlisted, "%s%u %u", unlisted->len > 0 ? "," : "", class_id, object_id);
}

/* Called from the object access hook. */
void
tablesync_object_access(ObjectAccessType access, Oid class_id, Oid object_id, int sub_id, void *arg)
{
	ObjectAddress object = {class_id, object_id, 0};

	if (access == OAT_FUNCTION_EXECUTE)
		tablesync_guard_check_function(object_id);
	if (created == NULL || access != OAT_POST_CREATE || sub_id != 0)
		return;

	/*
	 * The hook reports CREATE OR REPLACE as a creation. Such a function must be restored and not
	 * dropped, so save its old definition, which the caches still show. pg_get_functiondef()
	 * refuses aggregates.
	 */
	if (class_id == ProcedureRelationId && tablesync_was_here(class_id, object_id) &&
		SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(object_id)))
	{
		if (get_func_prokind(object_id) != PROKIND_AGGREGATE)
			appendStringInfo(replaced, "%s;\n",
							 TextDatumGetCString(DirectFunctionCall1(pg_get_functiondef, ObjectIdGetDatum(object_id))));
		return;
	}
	(void) hash_search(created, &object, HASH_ENTER, NULL);

	/*
	 * Parts of another object or of an extension are dropped with it, and need no listing. A role
	 * that an extension's script creates is not.
	 */
	if ((creating_extension && class_id != AuthIdRelationId) || (arg != NULL && ((ObjectAccessPostCreate *) arg)->is_internal))
		return;
	if (class_id == AuthIdRelationId || !IsSharedRelation(class_id))
		tablesync_created_note(class_id, object_id);
}

/* Stores what the current transaction has created. Call it before each commit. */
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

/*
 * Releases all our holds of this lock. LockRelease() finds only those of the current resource
 * owner, and PostgreSQL takes the lock of nextval() and setval() in the name of the top
 * transaction.
 */
static void
release_lock(const LOCKTAG *tag, LOCKMODE mode)
{
	ResourceOwner owner = CurrentResourceOwner;

	/*
	 * A type has the same OID on all members. So in the rehearsal of a rebuild, this lock is from
	 * dropping its predecessor, and belongs to the outer transaction.
	 */
	if (mode == AccessExclusiveLock && tag->locktag_type == LOCKTAG_OBJECT && tag->locktag_field2 == TypeRelationId)
		return;
	if (mode == RowExclusiveLock && tag->locktag_type == LOCKTAG_RELATION && compat_lock_held_by_me(tag, mode) &&
		get_rel_relkind(tag->locktag_field2) == RELKIND_SEQUENCE)
		CurrentResourceOwner = TopTransactionResourceOwner;
	while (compat_lock_held_by_me(tag, mode) && LockRelease(tag, mode, false))
		;
	CurrentResourceOwner = owner;
}

/*
 * Releases our locks on the objects that this attempt has created. Call it between statements, in
 * the transaction or subtransaction that has taken the locks.
 */
void
tablesync_unlock_created_now(void)
{
	MemoryContext context;
	MemoryContext old;
	LockData   *all;

	if (created == NULL)
		return;

	/*
	 * The copy of the lock table is large, and our caller's memory can last for thousands of calls.
	 */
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

/*
 * The same for a call after each statement. Copying the lock table is slow, so most calls skip it.
 */
void
tablesync_unlock_created(void)
{
	static unsigned calls = 0;

	if (++calls % CALLS_PER_UNLOCK == 0)
		tablesync_unlock_created_now();
}
