/*-------------------------------------------------------------------------
 *
 * prefetch.h
 *		Asking the kernel for the pages that the next rows of the log will need.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREFETCH_H
#define PGQ_PREFETCH_H

#include "postgres.h"

#include "entry/entry.h"

/* ---------- prefetch.c ---------- */

/*
 * Call this before each row is applied. `rest` reads the records that follow
 * the row. `index` is that of the row's entry if the caller goes on with the
 * next entries of the log, and otherwise 0.
 */
extern void prefetch_before_row(const WsRecord *row, const WsReader *rest, uint64 index);

/* Call this after each row, to learn whether applying waits for the disk. */
extern void prefetch_after_row(void);

/* Call this now and then, so that an unused reader keeps no removed file of the log open. */
extern void prefetch_close_idle_reader(void);

/* Call this if the log may have been replaced. */
extern void prefetch_forget_log(void);

/* ---------- prefetch_rows.c ---------- */

/*
 * A set of rows whose pages are requested together. It lives in the current
 * memory context, and only the rollback of the current subtransaction releases
 * its relations and locks.
 */
typedef struct PrefetchRows PrefetchRows;

extern PrefetchRows *prefetch_rows_begin(void);

/*
 * Adds an 'I', 'U' or 'D' record of the table `relid`, which is `root_id` or a
 * partition of it. The bytes of its values must stay until the end. Returns
 * false if the set has as many locks as it may take.
 */
extern bool prefetch_rows_add(PrefetchRows *rows, const WsRecord *row, Oid relid, Oid root_id);

/* Follows all searches to their last pages. */
extern void prefetch_rows_finish(PrefetchRows *rows);

/* The number of pages that were requested so far. */
extern uint64 prefetch_rows_requested(const PrefetchRows *rows);

#endif							/* PGQ_PREFETCH_H */
