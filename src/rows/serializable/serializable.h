/*-------------------------------------------------------------------------
 *
 * serializable.h
 *		SERIALIZABLE across the members: what the rest of the kernel calls.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SERIALIZABLE_H
#define PGQ_SERIALIZABLE_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "executor/execdesc.h"
#include "utils/rel.h"

#include "node/node.h"

/* quorum.serializable */
/* For SHOW quorum.serializable, whose default depends on whether the cluster has one writer. */
extern const char *serializable_show_setting(void);

/*
 * These three are for a session in the replicated database, and only while
 * IsolationIsSerializable(). The first follows ExecutorStart, and all others
 * that wrap the plan's nodes. old_row is NULL for an INSERT, new_row for a DELETE.
 */
extern void serializable_query_started(QueryDesc *query);
extern void serializable_before_utility(Node *stmt);
extern void serializable_row_changed(Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row);

extern void serializable_after_utility(const Node *stmt);
extern void serializable_object_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern void serializable_subabort(SubTransactionId subxact);

/* Add read keys and marks to the write set. */
extern void serializable_before_seal(void);

/*
 * The leader has refused the write set whose header and keys are in head. True:
 * that was for a read key, but the reads still give the same rows; head has
 * been advanced, and can be proposed again. Otherwise *answer is the verdict.
 */
extern bool serializable_recheck(uint8 *head, NodeAnswer *answer);

extern void serializable_forget(void);	/* end of the transaction */

#endif							/* PGQ_SERIALIZABLE_H */
