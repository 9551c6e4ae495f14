/*-------------------------------------------------------------------------
 *
 * run_saga.c
 *		quorum.run_saga(): running a saga in the client's session, beside the
 *		background worker.
 *
 * The worker may run the same step at the same time, on another member. Only
 * one of the two transactions commits. If the session's transaction loses, the
 * session goes on from the state that the worker has left, and the client sees
 * no error. PL/pgSQL cannot do that, because it cannot catch an error of COMMIT.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"

#include "lib/code_limit.h"
#include "lib/subxact.h"

PG_FUNCTION_INFO_V1(quorum_run_saga);

/*
 * Run one step, and tell whether another one is due at once. The subtransaction
 * takes down the SPI connections of the step's functions after an error, which
 * SPI_rollback() does not do.
 */
static bool
run_step(const char *saga)
{
	Subxact		subxact;
	volatile bool has_more = false;

	subxact_begin(&subxact);
	PG_TRY();
	{
		Oid			type = TEXTOID;
		Datum		name = saga ? CStringGetTextDatum(saga) : (Datum) 0;
		bool		isnull;

		if (SPI_execute_with_args("SELECT quorum._run_saga_step($1)", 1, &type, &name, saga ? " " : "n",
								  false, 0) != SPI_OK_SELECT)
			elog(ERROR, "could not run a step of a saga");
		has_more = DatumGetBool(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull));
		SPI_freetuptable(SPI_tuptable);
		subxact_end(&subxact, true);
	}
	PG_CATCH();
	{
		ReThrowError(subxact_catch(&subxact));
	}
	PG_END_TRY();
	return has_more;
}

/*
 * Run and commit one step. Returns true if the caller should call again: another step is due, or
 * this one has lost a conflict and was rolled back.
 */
static bool
commit_step(const char *saga)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool has_more = true;

	PG_TRY();
	{
		bool		is_due = run_step(saga);

		SPI_commit();
		has_more = is_due;
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(context);
		error = CopyErrorData();

		/*
		 * Only a conflict is retried. If the step's own code has raised 40001, each further attempt
		 * would do the same. And within a transaction block we cannot roll back, so the client has
		 * to.
		 */
		if (error->sqlerrcode != ERRCODE_T_R_SERIALIZATION_FAILURE || error_is_raised_by_code(error) ||
			!SPI_inside_nonatomic_context())
			PG_RE_THROW();
		FlushErrorState();
		FreeErrorData(error);
		SPI_rollback();
	}
	PG_END_TRY();
	return has_more;
}

/* run_saga(name) */
Datum
quorum_run_saga(PG_FUNCTION_ARGS)
{
	const char *saga = PG_ARGISNULL(0) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		may_commit = fcinfo->context != NULL && IsA(fcinfo->context, CallContext) &&
		!castNode(CallContext, fcinfo->context)->atomic;

	SPI_connect_ext(may_commit ? SPI_OPT_NONATOMIC : 0);
	while (commit_step(saga))
		CHECK_FOR_INTERRUPTS();
	SPI_finish();
	PG_RETURN_VOID();
}
