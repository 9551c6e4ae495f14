/*-------------------------------------------------------------------------
 *
 * call_for_caller.c
 *		Telling a SECURITY DEFINER function which role has called it.
 *
 * Such a function sees only the session's role, which need not be its caller: a superuser who
 * refreshes a materialized view runs the query as the view's owner. So users call quorum.NAME(),
 * which has the symbol of this file. It calls quorum._NAME_for() with the same arguments, and with
 * the current role as the last one. No ordinary role may execute that function itself.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

PG_FUNCTION_INFO_V1(quorum_call_for_caller);

static Oid
find_inner_function(Oid outer)
{
	const char *name = psprintf("_%s_for", get_func_name(outer));
	Oid		   *types;
	int			nargs;
	Oid			inner;

	(void) get_func_signature(outer, &types, &nargs);
	types = repalloc(types, (nargs + 1) * sizeof(Oid));
	types[nargs] = NAMEOID;
	inner = GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(name),
							PointerGetDatum(buildoidvector(types, nargs + 1)),
							ObjectIdGetDatum(get_func_namespace(outer)));
	if (!OidIsValid(inner))
		elog(ERROR, "function quorum.%s does not exist", name);
	return inner;
}

/* A set has to be returned at once, as PL/pgSQL does. */
Datum
quorum_call_for_caller(PG_FUNCTION_ARGS)
{
	LOCAL_FCINFO(call, FUNC_MAX_ARGS);
	FmgrInfo   *outer = fcinfo->flinfo;
	const int	nargs = PG_NARGS();
	NameData	caller;
	Datum		result;

	if (outer->fn_extra == NULL)
	{
		FmgrInfo   *inner = MemoryContextAlloc(outer->fn_mcxt, sizeof(FmgrInfo));

		fmgr_info_cxt(find_inner_function(outer->fn_oid), inner, outer->fn_mcxt);
		outer->fn_extra = inner;
	}
	namestrcpy(&caller, GetUserNameFromId(GetUserId(), false));
	InitFunctionCallInfoData(*call, outer->fn_extra, nargs + 1, InvalidOid, NULL,
							 fcinfo->resultinfo);
	memcpy(call->args, fcinfo->args, nargs * sizeof(NullableDatum));
	call->args[nargs].value = NameGetDatum(&caller);
	call->args[nargs].isnull = false;
	result = FunctionCallInvoke(call);
	fcinfo->isnull = call->isnull;
	return result;
}
