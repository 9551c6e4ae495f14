/*-------------------------------------------------------------------------
 *
 * incarnation.c
 *		Numbers the starts of this server, so that transaction ids are never
 *		given out twice.
 *
 * A start's number is above that of every start before it, and not below the
 * seconds since 2020: a data directory that is restored from an old copy has
 * forgotten some of its starts, but not that time has passed. Should the clock
 * have lied, the log may still show a transaction id of ours with a higher number; then
 * numbering continues from there (incarnation_raise).
 *
 * File pg_quorum/incarnation, text: one number and its bitwise complement. Written
 * again (temporary file, fsync, rename, fsync of the directory) by the Raft
 * worker at each start before any transaction id can be made. A crash leaves the old or
 * the new number; the new one is used only after it is durable. A file that
 * cannot be believed counts as none.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <time.h>


#include "lib/small_file.h"
#include "worker/worker.h"

#define INCARNATION_MAGIC		"PGQSTART"
#define INCARNATION_EPOCH_S	1577836800	/* 2020-01-01 */

/* FATAL when it cannot be made durable. */
static void
write_count(uint32 count)
{
	if (!small_file_write(INCARNATION_FILE, INCARNATION_MAGIC, &count, sizeof(count)))
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("the number of this start of the server could not be made durable")));
}

uint32
incarnation_start(void)
{
	uint32		count = 0;
	uint32		now_s = (uint32) (time(NULL) - INCARNATION_EPOCH_S);
	Size		len;

	if (small_file_read(INCARNATION_FILE, INCARNATION_MAGIC, &count, sizeof(count), &len) == SMALL_FILE_DAMAGED)
		count = 0;				/* the time is above it */
	count = Max(count + 1, now_s);
	write_count(count);
	return count;
}

/* The number `seen` was used before, in a past that was forgotten here. */
uint32
incarnation_raise(uint32 seen)
{
	ereport(LOG,
			(errmsg("this member has given out transaction ids that it does not remember"),
			 errdetail("The log has one of start %u; starts are counted on from there.", seen)));
	write_count(seen + 1);
	return seen + 1;
}
