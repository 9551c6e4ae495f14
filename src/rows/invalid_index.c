/*-------------------------------------------------------------------------
 *
 * invalid_index.c
 *		Refusing values that an invalid unique or exclusion index has let in.
 *
 * Certification compares a value only with those above its snapshot index. For
 * all earlier ones the cluster relies on the origin's index. One that this
 * member has given up (store/apply_index.c, ddl/index_jobs/forced_index.h) lacks rows, so
 * a transaction that adds a value to it must not commit here.
 *
 * The apply worker gives an index up without a lock that excludes writers. So
 * we look at COMMIT, when all keys have their snapshot indexes, and read
 * pg_index itself: the caches may not know yet of an entry that counts as applied.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_index.h"
#include "utils/snapmgr.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/keys.h"
#include "rows/writeset_build.h"

void
keys_rely_on_index(Oid index)
{
	remember_oid(writeset_context(), &writeset_contents.checking_indexes, index);
}

/* False if it has been dropped. */
static bool
is_invalid(Oid index)
{
	HeapTuple	tuple;

	InvalidateCatalogSnapshot();
	tuple = internal_sql_find_row(IndexRelationId, IndexRelidIndexId, NULL, index);
	return tuple != NULL && !((Form_pg_index) GETSTRUCT(tuple))->indisvalid;
}

void
keys_require_valid_indexes(void)
{
	foreach_oid(index, writeset_contents.checking_indexes)
	{
		const char *name;

		if (!is_invalid(index))
			continue;

		/* Not every invalid index forbids the commit. The view lists those that do. */
		PushActiveSnapshot(GetTransactionSnapshot());
		name = internal_sql_value("SELECT index_name FROM quorum._unenforced_index "
								  "WHERE indexrelid = $1", SQL_OID(index));
		PopActiveSnapshot();
		if (name != NULL)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot commit new values, because index \"%s\" is invalid on this member", name),
					 errdetail("The index may lack rows, so it cannot enforce its unique or exclusion constraint."),
					 errhint("Write on another member, or remove the cause that the server log names and run REINDEX on this one. "
							 "If a failed concurrent build has left the index behind, drop it.")));
	}
}
