/*-------------------------------------------------------------------------
 *
 * truncate.h
 *		Capturing TRUNCATE of replicated tables.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TRUNCATE_H
#define PGQ_TRUNCATE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "utils/relcache.h"

/* Brackets a TRUNCATE statement */
typedef struct TruncateScope TruncateScope;
extern TruncateScope *truncate_begin(const TruncateStmt *stmt);
extern void truncate_end(TruncateScope *scope);

/* The record for one table or partition, by its name. */
extern void truncate_send_relation(Relation rel, bool restart_identity, CommandId command);
extern void truncate_subabort(int nest_level);
extern bool truncate_is_running(void);
extern void truncate_note_done(void);	/* before an AFTER trigger */

#endif							/* PGQ_TRUNCATE_H */
