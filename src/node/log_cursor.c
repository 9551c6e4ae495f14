/*-------------------------------------------------------------------------
 *
 * log_cursor.c
 *		See log_cursor.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/log_cursor.h"
#include "node/shared_state.h"

RlogStatus
log_cursor_read(LogCursor *cursor, uint64 index, uint64 limit, bool with_data, RlogRecord *entry, char *error)
{
	uint64		opened_us;

	pg_read_barrier();			/* limit was read first; pairs with
								 * node_log_opened() */
	opened_us = pg_atomic_read_u64(&node_shared->replay.opened_us);
	if (cursor->opened_us != opened_us)
		log_cursor_close(cursor);
	cursor->opened_us = opened_us;

	if (cursor->reader == NULL)
	{
		char	   *dir = node_log_dir();
		RlogStatus	status = rlog_reader_open(rlog_env_posix(), dir, &cursor->reader, error);

		pfree(dir);
		if (status != RLOG_OK)
			return status;
	}
	return (with_data ? rlog_reader_get : rlog_reader_peek) (cursor->reader, index, limit, entry, error);
}

void
log_cursor_close(LogCursor *cursor)
{
	if (cursor->reader != NULL)
		rlog_reader_close(cursor->reader);
	cursor->reader = NULL;
}
