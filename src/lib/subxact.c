/*-------------------------------------------------------------------------
 *
 * subxact.c
 *		See subxact.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "tcop/pquery.h"

#include "lib/subxact.h"

bool
error_is_transient(int sqlstate)
{
	switch (ERRCODE_TO_CATEGORY(sqlstate))
	{
		case ERRCODE_TRANSACTION_ROLLBACK:
		case ERRCODE_INSUFFICIENT_RESOURCES:
		case ERRCODE_OPERATOR_INTERVENTION:
		case ERRCODE_SYSTEM_ERROR:
		case ERRCODE_INTERNAL_ERROR:
			return true;
		default:
			return sqlstate == ERRCODE_LOCK_NOT_AVAILABLE;
	}
}

/*
 * PostgreSQL admits a subtransaction while a block commits or prepares, but its rollback asserts
 * that the parent does neither. So outside of a block's statements it gets a parent that is only
 * ever released.
 */
void
subxact_begin(Subxact *subxact)
{
	subxact->context = CurrentMemoryContext;
	subxact->owner = CurrentResourceOwner;
	subxact->is_wrapped = IsTransactionBlock() && !IsSubTransaction() && ActivePortal == NULL;
	if (subxact->is_wrapped)
		BeginInternalSubTransaction(NULL);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(subxact->context);
}

void
subxact_end(const Subxact *subxact, bool commit)
{
	if (commit)
		ReleaseCurrentSubTransaction();
	else
		RollbackAndReleaseCurrentSubTransaction();
	if (subxact->is_wrapped)
		ReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(subxact->context);
	CurrentResourceOwner = subxact->owner;
}

ErrorData *
subxact_catch(const Subxact *subxact)
{
	ErrorData  *edata;

	MemoryContextSwitchTo(subxact->context);
	edata = CopyErrorData();
	FlushErrorState();
	subxact_end(subxact, false);
	return edata;
}

ErrorData *
subxact_run(void (*function) (void *arg), void *arg, bool commit)
{
	Subxact		subxact;
	ErrorData  *volatile edata = NULL;

	subxact_begin(&subxact);
	PG_TRY();
	{
		function(arg);
		subxact_end(&subxact, commit);
	}
	PG_CATCH();
	{
		edata = subxact_catch(&subxact);
	}
	PG_END_TRY();
	return edata;
}

static ErrorData *
unless_transient(ErrorData *edata)
{
	if (edata != NULL && error_is_transient(edata->sqlerrcode))
		ReThrowError(edata);
	return edata;
}

ErrorData *
subxact_try(void (*function) (void *arg), void *arg)
{
	return unless_transient(subxact_run(function, arg, true));
}

ErrorData *
subxact_try_and_undo(void (*function) (void *arg), void *arg)
{
	return unless_transient(subxact_run(function, arg, false));
}
