/*-------------------------------------------------------------------------
 *
 * staged_rows.h
 *		Records that are too many for one entry.
 *
 * They are staged: inserted in chunks into the replicated table
 * quorum.staged_rows, by an entry each. The transaction's own entry then names
 * them, so it still takes effect at once, and its rows are on a majority's disk.
 *
 * The maintenance worker deletes the chunks when their transaction has ended,
 * also after a crash. If that races with the transaction's proposal and wins,
 * certification refuses the transaction.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STAGED_ROWS_H
#define PGQ_STAGED_ROWS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "utils/rel.h"

#include "entry/entry.h"

#define STAGED_CHUNK_BYTES	((Size) 1024 * 1024)

typedef struct Staging
{
	char	   *id;
	const char *schema_name;	/* both empty unless these are the existing */
	const char *table_name;		/* rows of one table */
	uint64		bytes_total;
	TimestampTz started_at;
	int			chunks;
	int			first_attempt;	/* the attempt that stored chunk 1 */
} Staging;

/* ---------- at the origin ---------- */

/* rel may be NULL. */
extern void staging_begin(Staging *staging, Relation rel, uint64 bytes_total);

/*
 * Store the next chunk, and wait until it is applied here. Survives a change of
 * the leader. The caller has called writeset_divert(); what was diverted is lost.
 */
extern void staging_store(Staging *staging, const char *data, Size len, uint32 nrecords);

/* After an entry that has stored or deleted chunks, and was begun at that time: lets the other members keep pace. */
extern void staging_await_members(uint64 index, int64 begun_us);

/* Makes this transaction conflict with the expiry of its chunks. */
extern void staging_protect(const Staging *staging);

/*
 * Stores a text as a chunk, which the other members see at once. It disappears with this
 * transaction's entry, or soon after its abort. The transaction commits only if the text has stayed
 * until then.
 */
extern void staging_post_note(const char *note);

/* The notes that other members have posted, one after the other, or NULL. Never waits. */
extern char *staging_notes_of_others(void);

/* ---------- where the transaction is applied ---------- */

/* Appends the chunk's bytes, and returns its number of records. */
extern uint32 staging_fetch(Datum id, int chunk, StringInfo to);

/*
 * ws_read_record(), with the records of the chunks in place of each 'C' record.
 * *chunk is state, and zero at the first call.
 */
extern bool staged_read_record(WsReader *rd, WsReader *chunk, WsRecord *record);

/* ---------- all rows of a materialized view (rows/existing_rows.c) ---------- */

/* The caller has locked it against refreshes. Returns the id of the staging. */
extern char *staged_rows_capture_view(Relation view, int *chunks);

#endif							/* PGQ_STAGED_ROWS_H */
