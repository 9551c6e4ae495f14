/*-------------------------------------------------------------------------
 *
 * log_cursor.h
 *		Reading committed entries for a long time, outside the Raft worker.
 *
 * An RlogReader keeps a segment open. When the Raft worker opens the log again
 * it may cut that segment off, and commit other entries under its indexes. A
 * cursor notices that. After a table sync, its owner must close it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOG_CURSOR_H
#define PGQ_LOG_CURSOR_H

#include "log/rlog.h"

/* All zeroes is a closed cursor. */
typedef struct LogCursor
{
	RlogReader *reader;
	uint64		opened_us;		/* of the log that it has read */
	RlogRecord	last;			/* the entry whose data the reader holds; index 0 if none */
	bool		was_used;		/* since the last log_cursor_close_if_idle() */
} LogCursor;

/*
 * As rlog_reader_get(), or without data as rlog_reader_peek(). Reading the same entry again costs
 * nothing. Reading an earlier entry is slow, since the reader then scans a segment from its start.
 */
extern RlogStatus log_cursor_read(LogCursor *cursor, uint64 index, uint64 limit, bool with_data,
								  RlogRecord *entry, char *error);
extern void log_cursor_close(LogCursor *cursor);

/*
 * Before the apply turn is passed on: the cursors of its next holder begin at the entry that this
 * one has read last. Otherwise the worker of each database would walk over the entries of all.
 */
extern void log_cursor_leave_place(const LogCursor *cursor);

/* To be called now and then. A cursor that reads nothing would keep a removed segment open. */
extern void log_cursor_close_if_idle(LogCursor *cursor);

/* A reader without a cursor, which the caller closes. NULL if the log cannot be opened. */
extern RlogReader *log_open_reader(void);

#endif							/* PGQ_LOG_CURSOR_H */
