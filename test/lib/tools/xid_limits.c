/*-------------------------------------------------------------------------
 *
 * xid_limits.c
 *		Brings a running server to its limits against wraparound, without the
 *		two billion transactions that this would take.
 *
 *-------------------------------------------------------------------------
 */
#include <postgres.h>

#include <access/clog.h>
#include <access/commit_ts.h>
#include <access/subtrans.h>
#include <access/transam.h>
#include <fmgr.h>
#include <storage/lwlock.h>
#include <utils/builtins.h>

#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#endif

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(reach_xid_limit);
PG_FUNCTION_INFO_V1(skip_xids);

/* reach_xid_limit('warning', 'stop' or 'none'). A vacuum that advances datfrozenxid also sets the true limits again. */
Datum
reach_xid_limit(PG_FUNCTION_ARGS)
{
	const char *limit = text_to_cstring(PG_GETARG_TEXT_PP(0));
	TransactionId next;

	if (strcmp(limit, "none") == 0)
	{
		SetTransactionIdLimit(TransamVariables->oldestXid, TransamVariables->oldestXidDB);
		PG_RETURN_VOID();
	}
	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	next = XidFromFullTransactionId(TransamVariables->nextXid);
	TransamVariables->xidWarnLimit = next;
	if (strcmp(limit, "stop") == 0)
		TransamVariables->xidVacLimit = TransamVariables->xidStopLimit = next;
	LWLockRelease(XidGenLock);
	PG_RETURN_VOID();
}

/* skip_xids(n): as if so many transactions had aborted. */
Datum
skip_xids(PG_FUNCTION_ARGS)
{
	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	for (int i = 0; i < PG_GETARG_INT32(0); i++)
	{
		const TransactionId next = XidFromFullTransactionId(TransamVariables->nextXid);

		ExtendCLOG(next);
		ExtendCommitTs(next);
		ExtendSUBTRANS(next);
		FullTransactionIdAdvance(&TransamVariables->nextXid);
	}
	LWLockRelease(XidGenLock);
	PG_RETURN_VOID();
}
