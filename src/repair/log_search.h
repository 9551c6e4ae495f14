/*-------------------------------------------------------------------------
 *
 * log_search.h
 *		Looking at committed entries that this member has not applied yet.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOG_SEARCH_H
#define PGQ_LOG_SEARCH_H

#include "postgres.h"

#include "entry/entry.h"
#include "log/rlog.h"

/* Arrays for any record; in TopMemoryContext, made once. */
extern WsRecord *log_search_record(void);

/* Does the entry carry the key of the whole table, as schema changes do? */
extern bool log_search_excludes_table(const WsReader *rd, uint32 table_id);

/*
 * The first entry from `first` to `last` with a schema statement on that table,
 * or for table 0 with any. 0 if there is none. Waits briefly for the entries to arrive.
 *
 * A statement that copies, renames or drops this database counts for all its tables. A table that
 * is repaired past a copy would pass its later rows on to the new database.
 */
extern uint64 log_search_statement(uint64 first, uint64 last, uint32 table_id);

#endif							/* PGQ_LOG_SEARCH_H */
