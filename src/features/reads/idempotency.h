/*-------------------------------------------------------------------------
 *
 * idempotency.h
 *		quorum.idempotency_key.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_IDEMPOTENCY_H
#define PGQ_IDEMPOTENCY_H

#include "postgres.h"

extern void idempotency_define_settings(void);

/* May throw. True: the statement is to have no effect. */
extern bool idempotency_skips_change(Oid relid, bool replicated);

/* Before an effect that no rollback undoes. True: the transaction is a duplicate. It uses up no key. */
extern bool idempotency_is_duplicate(void);

extern void idempotency_before_commit(bool has_asynchronous_change);
extern void idempotency_committed(bool with_entry);
extern void idempotency_transaction_end(void);
extern void idempotency_subtransaction_end(int nest_level, bool is_commit);

#endif							/* PGQ_IDEMPOTENCY_H */
