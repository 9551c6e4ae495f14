/*-------------------------------------------------------------------------
 *
 * hidden_indexes.h
 *		Planning a query as if a table had no indexes and no extended statistics.
 *
 * The planner evaluates their constant expressions before get_relation_info_hook
 * is called. So we remove them from the relcache entry for a while.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_HIDDEN_INDEXES_H
#define PGQ_PG_HIDDEN_INDEXES_H

#include "postgres.h"

/* For one table at a time. The second has to be called after an error, too. */
extern void hidden_indexes_begin(Oid relid);
extern void hidden_indexes_end(void);

/* In the relcache callback, which follows the rebuilding of an open entry. */
extern void hidden_indexes_renew(void);

#endif							/* PGQ_PG_HIDDEN_INDEXES_H */
