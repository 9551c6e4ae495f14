/*-------------------------------------------------------------------------
 *
 * citus.h
 *		The catalogs of Citus, on a cluster that is one of its workers.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CITUS_H
#define PGQ_CITUS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Is it one that all members need, although its schema is not replicated? */
extern bool citus_needs_replicated(Oid relid);

/* Those of them that exist and are not replicated yet. */
extern List *citus_tables_to_add(void);

/* Is it another one? A replicated transaction may write it. */
extern bool citus_keeps_local(Oid relid);

/* The transaction has changed rows of this ordinary table. ERROR if that distributes a table. */
extern void citus_check_change(Oid relid);

/* Before a statement of the log. It lasts until the end of the transaction. */
extern void citus_before_applying(void);

#endif							/* PGQ_CITUS_H */
