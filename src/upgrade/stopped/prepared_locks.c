/*-------------------------------------------------------------------------
 *
 * prepared_locks.c
 *		Letting an update script past the locks of prepared transactions.
 *
 * A prepared transaction keeps its locks over a restart, among them those on the
 * views and tables that an update script alters. The transaction cannot be finished
 * while the cluster is stopped, and a rollback would lose its changes of ordinary
 * tables. So the single-user backend removes these locks from its own lock table.
 * The transaction's record is untouched, and the next start acquires them again.
 *
 * That is done only for the locks of reading and writing rows. A reader has
 * finished reading. A writer's rows stay where they are unless the script rewrites
 * the table, which the caller checks.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "compat.h"
#include "lib/tuple_scan.h"
#include "pg/held_locks.h"

#define ROW_MODES \
	(LOCKBIT_ON(AccessShareLock) | LOCKBIT_ON(RowShareLock) | LOCKBIT_ON(RowExclusiveLock))

PG_FUNCTION_INFO_V1(stopped_pass_prepared_locks);

/*
 * Has a prepared transaction created something that depends on this relation, such as a view?
 * The script cannot see that object, and might drop the relation from under it.
 */
static bool
has_prepared_dependent(Oid relid)
{
	SnapshotData dirty;

	InitDirtySnapshot(dirty);
	foreach_tuple(row, tuple_scan(table_open(DependRelationId, AccessShareLock), AccessShareLock,
								  DependReferenceIndexId, &dirty,
								  {Anum_pg_depend_refclassid, F_OIDEQ, RelationRelationId},
								  {Anum_pg_depend_refobjid, F_OIDEQ, ObjectIdGetDatum(relid)}))
		if (TransactionIdIsValid(dirty.xmin))
			return true;
	return false;
}

/* Returns, as oid[], the relations that have lost a writer's lock. */
Datum
stopped_pass_prepared_locks(PG_FUNCTION_ARGS)
{
	ArrayBuildState *written = initArrayResult(OIDOID, CurrentMemoryContext, false);

	if (IsPostmasterEnvironment)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("prepared transactions' locks can be passed only in single-user mode"),
				 errhint("Stop the server, and run \"pg_quorum upgrade -D DIRECTORY\".")));
	foreach_ptr(const PreparedLock, lock, held_locks_of_prepared(ROW_MODES))
	{
		if (has_prepared_dependent(lock->relid))
			continue;
		held_locks_release_prepared(lock);
		if (lock->mode == RowExclusiveLock)
			(void) accumArrayResult(written, ObjectIdGetDatum(lock->relid), false, OIDOID,
									CurrentMemoryContext);
	}
	PG_RETURN_DATUM(makeArrayResult(written, CurrentMemoryContext));
}
