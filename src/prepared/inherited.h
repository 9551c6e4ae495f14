/*-------------------------------------------------------------------------
 *
 * inherited.h
 *		Prepared transactions from before the last change of writers.
 *
 * The one writer leaves SERIALIZABLE and advisory locks to PostgreSQL, so only its
 * server knows what a prepared transaction holds of those. The entry therefore has
 * keys for them, which are shared and refuse nothing. Sessions look for these keys
 * until all transactions from before the appointment are decided.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_INHERITED_H
#define PGQ_INHERITED_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lock.h"

/* The transaction is about to take this advisory lock on its server alone. */
extern void inherited_note_lock(const LOCKTAG *tag, LOCKMODE mode);

/* At PREPARE TRANSACTION. */
extern void inherited_add_keys(void);

/* Before an advisory lock is taken. False: such a transaction has it, and we are not to wait. */
extern bool inherited_await_lock(const LOCKTAG *tag, LOCKMODE mode, bool waits);

/* Before a SERIALIZABLE transaction reads these relations. May raise 40001. */
extern void inherited_check_reads(List *relids);

#endif							/* PGQ_INHERITED_H */
