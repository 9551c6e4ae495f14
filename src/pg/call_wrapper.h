/*-------------------------------------------------------------------------
 *
 * call_wrapper.h
 *		Running code around one call of a function, with access to its arguments.
 *
 * fmgr_hook sees neither arguments nor the trigger event, and its event for the
 * end of a call comes after SET clauses and SECURITY DEFINER were undone. But
 * fmgr_security_definer() reads the function's address after FHET_START, from
 * the FmgrInfo that the hook was given. So we change it there.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_CALL_WRAPPER_H
#define PGQ_PG_CALL_WRAPPER_H

#include "postgres.h"

#include "fmgr.h"

/* Each wrapper has a static one. It is in use only until the wrapper is entered. */
typedef struct CallWrapper
{
	PGFunction	wrapper;
	PGFunction	wrapped;
} CallWrapper;

/* At FHET_START: the call goes to the wrapper. The last one that is put on runs first. */
extern void call_wrapper_put_on(CallWrapper *wrapper, FmgrInfo *function);

/* The wrapper's first step. FunctionCallInvoke(fcinfo) then calls what it wraps. */
extern void call_wrapper_take_off(const CallWrapper *wrapper, FunctionCallInfo fcinfo);

#endif							/* PGQ_PG_CALL_WRAPPER_H */
