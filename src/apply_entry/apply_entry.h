/*-------------------------------------------------------------------------
 *
 * apply_entry.h
 *		What apply_entry.c and apply_worker.c share. The variables are process-local.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_ENTRY_H
#define PGQ_APPLY_ENTRY_H

#include "postgres.h"

#include "entry/entry.h"
#include "log/rlog.h"
#include "raft/raft.h"

#define PAUSE_POLL_MS		100

typedef struct Batch
{
	uint64		first;			/* 0 unless the entries come from the log */
	uint64		last;			/* applied so far in this transaction */
	Size		bytes;
	uint64		entries;
	uint64		rows;
	uint64		statements;
	RaftTimestamp timestamp;	/* of the last one with an effect */
	RaftTermRun term;			/* the last one that may have begun; else zero */
	bool		has_effect;
	bool		closed;			/* nothing more in this transaction */
	bool		handed_over;	/* its one entry was committed by an ahead
								 * session */
} Batch;

extern int	apply_failures;		/* of the current entry */
extern uint64 apply_skipped_index;	/* see skip_entry.h; 0: none */
extern WsRecord *apply_scratch; /* the record that is being read */

/* After an error in apply_data(): did a statement fail, rather than a row? */
extern bool apply_is_at_statement;

extern void apply_data(const RlogRecord *entry, Batch *batch);
extern void report_unreadable_entry(uint64 index, const char *why, bool newer);

#endif							/* PGQ_APPLY_ENTRY_H */
