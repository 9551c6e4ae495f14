/*-------------------------------------------------------------------------
 *
 * release_lock.c
 *		Releasing relation locks that a decided transaction no longer needs.
 *
 * PostgreSQL holds the lock on a table that was read until end of transaction.
 * Reads have no certification key, so an earlier entry may need that table
 * exclusively while we wait to commit after that entry: a deadlock. We can
 * safely release the lock, since portals are closed, deferred triggers have
 * run and the proposal is decided.
 *
 * We keep the lock if rows were written or locked, because it prevents a table
 * rewrite from losing them. On a replicated table such a transaction has the
 * table's key, so a conflicting earlier entry would have caused a refusal.
 *
 * Locks are released only at the Raft worker's request (apply_conflict.c).
 * Doing it before every proposal would slow all transactions for a rare case.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/index.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"

#include "pg/early_unlock.h"
#include "node/apply_conflict.h"
#include "rows/capture.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "node/node.h"

static bool
may_have_changed(Oid relid, LOCKMODE held)
{
	const char	kind = get_rel_relkind(relid);
	Relation	rel;
	uint32		table_id;

	if (kind != RELKIND_INDEX && kind != RELKIND_RELATION && kind != RELKIND_MATVIEW)
		return false;			/* without rows of its own */

	/* An index's table is locked, too, unless it is being dropped. */
	rel = try_relation_open(kind == RELKIND_INDEX ? IndexGetRelation(relid, true) : relid, NoLock);
	if (rel == NULL)
		return false;
	table_id = tables_id_of(rel);
	relation_close(rel, NoLock);
	return table_id == 0 ? held > AccessShareLock : writeset_origin_of(keys_of_member(keys_seed(table_id, 'T'), node_id())) != NULL;
}

static void
release_read_locks(Oid relid)
{
	LOCKMODE	held = early_unlock_mode_held(relid);

	/* stronger ones come from schema changes and LOCK TABLE, which have keys */
	if (held == NoLock || held > RowExclusiveLock || may_have_changed(relid, held))
		return;
	early_unlock_relation(relid);
}

bool
conflict_decided_must_abort(void)
{
	Oid			relid = conflict_take_release_request();

	if (OidIsValid(relid))
		release_read_locks(relid);
	return conflict_is_victim();
}
