/*-------------------------------------------------------------------------
 *
 * unreplicated.c
 *		Changes that a transaction's entry does not carry.
 *
 * quorum.xact_status() only tells whether an entry is in the log. If the session fails after its
 * proposal, the apply worker applies the entry, and all other changes are rolled back. So no client
 * may take the status of an entry for the outcome of those changes.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "pg/held_locks.h"
#include "rows/capture.h"
#include "rows/delivery.h"
#include "settings.h"
#include "xact_state/state.h"

int64		unreplicated_safe_until_us = 0;

/* Has the transaction locked such a relation for writing? One that it has dropped has no kind. */
static bool
has_locked(char relkind, char persistence)
{
	foreach_ptr(HeldLock, held,
				held_locks(LOCKBIT_ON(RowExclusiveLock) | LOCKBIT_ON(AccessExclusiveLock)))
	{
		if (get_rel_relkind(held->relid) == relkind &&
			get_rel_persistence(held->relid) == persistence)
			return true;
	}
	return false;
}

bool
unreplicated_has_change(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		(mixed_has_ordinary_change() || xact.has_local_large_object ||
		 has_locked(RELKIND_RELATION, RELPERSISTENCE_UNLOGGED));
}

/* With replicated changes as well, mixed.c decides whether the transaction is allowed. */
bool
unreplicated_is_all(void)
{
	return !mixed_has_replicated_change() && unreplicated_has_change();
}

void
unreplicated_check_id(void)
{
	bool		refuses;

	if (!xact.id_is_given_out || quorum_mixed_transactions == QUORUM_MIXED_ALLOW ||
		!unreplicated_is_all())
		return;

	/* A foreign server may have committed its part already, so an error would come too late. */
	refuses = quorum_mixed_transactions == QUORUM_MIXED_ERROR &&
		!has_locked(RELKIND_FOREIGN_TABLE, RELPERSISTENCE_PERMANENT);
	ereport(refuses ? ERROR : WARNING,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a transaction whose id was requested cannot change only tables that are "
					"asynchronous or not replicated"),
			 errdetail("The log does not have those changes, so quorum.xact_status() could report "
					   "a commit although they were rolled back."),
			 errhint("Call quorum.current_xact_id_if_assigned() just before COMMIT. If that gives "
					 "NULL, PostgreSQL's pg_xact_status() on this server has the outcome.")));
}
