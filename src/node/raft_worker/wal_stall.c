/*-------------------------------------------------------------------------
 *
 * wal_stall.c
 *		Noticing that the disk of the WAL hangs.
 *
 * It may be another disk than that of the log. The Raft worker writes no WAL, so it
 * watches those who do, by their wait events, and takes none of their LWLocks.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xlog.h"
#include "storage/proc.h"
#include "utils/wait_event.h"

#include "node/raft_worker/worker.h"

static bool
any_process_writes_wal(void)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		uint32		event = *(volatile uint32 *) &ProcGlobal->allProcs[i].wait_event_info;

		if (event == WAIT_EVENT_WAL_WRITE || event == WAIT_EVENT_WAL_SYNC ||
			event == WAIT_EVENT_WAL_INIT_WRITE || event == WAIT_EVENT_WAL_INIT_SYNC)
			return true;
	}
	return false;
}

int64
wal_responsive_us(int64 now_us)
{
	static XLogRecPtr was_written = InvalidXLogRecPtr;
	static int64 responsive_us = 0;
	XLogRecPtr	written = GetXLogWriteRecPtr();

	if (written != was_written || !any_process_writes_wal())
		responsive_us = now_us;
	was_written = written;
	return responsive_us;
}
