/*-------------------------------------------------------------------------
 *
 * decoding.h
 *		What logical decoding sees of the changes that this process applies.
 *
 * One TRUNCATE can arrive as several records. A subscriber must get it in one piece,
 * or its foreign keys refuse it. So we write the WAL record that ExecuteTruncateGuts()
 * would, which has no other purpose.
 *
 * All state ends with the (sub)transaction.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_DECODING_H
#define PGQ_PG_DECODING_H

#include "postgres.h"

#include "utils/relcache.h"

/* Truncations and inserts only replace storage, as in a rewrite. The second is false if nothing decodes. */
extern void decoding_hide(bool hide);
extern bool decoding_is_hidden(void);

/* The parts of a TRUNCATE, and its end. */
extern void decoding_note_truncated(Relation rel);
extern void decoding_note_options(bool restart_identity, bool cascade);
extern void decoding_end_truncate(void);

#endif							/* PGQ_PG_DECODING_H */
