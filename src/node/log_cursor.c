/*-------------------------------------------------------------------------
 *
 * log_cursor.c
 *		See log_cursor.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/databases/apply_turn.h"
#include "node/log_cursor.h"
#include "node/shared_state.h"

RlogStatus
log_cursor_read(LogCursor *cursor, uint64 index, uint64 limit, bool with_data, RlogRecord *entry, char *error)
{
	uint64		opened_us;
	RlogStatus	status;

	pg_read_barrier();			/* limit was read first; pairs with
								 * node_log_opened() */
	opened_us = pg_atomic_read_u64(&node_shared->replay.opened_us);
	if (cursor->opened_us != opened_us)
		log_cursor_close(cursor);
	cursor->opened_us = opened_us;
	cursor->was_used = true;

	if (index != 0 && index == cursor->last.index)
	{
		*entry = cursor->last;
		return RLOG_OK;
	}
	cursor->last.index = 0;

	if (cursor->reader == NULL)
	{
		char	   *dir = node_log_dir();

		status = rlog_reader_open(rlog_env_posix(), dir, &cursor->reader, error);
		pfree(dir);
		if (status != RLOG_OK)
			return status;
	}
	if (apply_turn_is_mine() && apply_turn_place()->log_opened_us == opened_us)
		rlog_reader_suggest(cursor->reader, apply_turn_place()->place);
	status = (with_data ? rlog_reader_get : rlog_reader_peek) (cursor->reader, index, limit, entry, error);
	if (status == RLOG_OK && with_data)
		cursor->last = *entry;
	return status;
}

void
log_cursor_leave_place(const LogCursor *cursor)
{
	*apply_turn_place() = (ApplyPlace) {cursor->opened_us, rlog_reader_place(cursor->reader)};
}

void
log_cursor_close(LogCursor *cursor)
{
	if (cursor->reader != NULL)
		rlog_reader_close(cursor->reader);
	cursor->reader = NULL;
	cursor->last.index = 0;
}

void
log_cursor_close_if_idle(LogCursor *cursor)
{
	if (!cursor->was_used)
		log_cursor_close(cursor);
	cursor->was_used = false;
}

RlogReader *
log_open_reader(void)
{
	RlogReader *reader = NULL;
	char		error[RLOG_ERROR_LEN] = "";
	char	   *dir = node_log_dir();

	if (rlog_reader_open(rlog_env_posix(), dir, &reader, error) != RLOG_OK)
		reader = NULL;
	pfree(dir);
	return reader;
}
