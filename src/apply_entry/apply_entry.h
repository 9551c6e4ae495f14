/*-------------------------------------------------------------------------
 *
 * apply_entry.h
 *		Applying one entry. The variables are process-local.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_APPLY_ENTRY_H
#define PGQ_APPLY_ENTRY_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "entry/entry.h"
#include "log/rlog.h"
#include "raft/raft.h"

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

extern uint64 apply_skipped_index;	/* see repair/skip_entry.h; 0: none */
extern WsRecord *apply_scratch; /* the record that is being read */

/* After an error in apply_data(): did a statement fail, rather than a row? */
extern bool apply_is_at_statement;

extern void apply_data(const RlogRecord *entry, Batch *batch);
extern void report_unreadable_entry(uint64 index, const char *why, bool newer);

/*
 * A row of quorum._schema_log, or with index PG_UINT64_MAX one of
 * quorum._prepared, in the current transaction.
 */
extern void apply_stored_write_set(uint64 index, uint32 origin_node, TimestampTz committed,
								   const void *data, Size len);

/*
 * In a PG_CATCH block: aborts the transaction, and resets all that applying keeps in this process.
 */
extern ErrorData *apply_clean_up_after_error(void);

/* witness.c */
extern bool witness_read_record(WsReader *rd, WsRecord *rec);

#endif							/* PGQ_APPLY_ENTRY_H */
