/*-------------------------------------------------------------------------
 *
 * result_check.h
 *		Checking that a schema change has the same result on all members.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_RESULT_CHECK_H
#define PGQ_RESULT_CHECK_H

#include "postgres.h"

/* From the object access hook, before an object is dropped. */
extern void result_check_note_drop(Oid class_id, Oid object_id, int sub_id, int flags);

/* At the origin, after the last schema statement of the transaction: appends the command. */
extern void result_check_before_commit(void);

#endif							/* PGQ_RESULT_CHECK_H */
