/*-------------------------------------------------------------------------
 *
 * hidden_triggers.h
 *		Keeping a table's triggers from firing, even those that are ENABLE ALWAYS.
 *
 * We remove them from the relcache entry, and mark that as invalid.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_HIDDEN_TRIGGERS_H
#define PGQ_PG_HIDDEN_TRIGGERS_H

#include "postgres.h"

#include "utils/relcache.h"

/* Also hides its foreign keys. It lasts until the table is next opened. */
extern void hidden_triggers_begin(Relation rel);

#endif							/* PGQ_PG_HIDDEN_TRIGGERS_H */
