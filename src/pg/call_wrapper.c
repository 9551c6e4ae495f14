/*-------------------------------------------------------------------------
 *
 * call_wrapper.c
 *		See call_wrapper.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "pg/call_wrapper.h"

void
call_wrapper_put_on(CallWrapper *wrapper, FmgrInfo *function)
{
	wrapper->wrapped = function->fn_addr;
	function->fn_addr = wrapper->wrapper;
}

void
call_wrapper_take_off(const CallWrapper *wrapper, FunctionCallInfo fcinfo)
{
	Assert(fcinfo->flinfo->fn_addr == wrapper->wrapper);
	fcinfo->flinfo->fn_addr = wrapper->wrapped;
}
