/*-------------------------------------------------------------------------
 *
 * cause.c
 *		The table of causes (cause.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "port/atomics.h"

#include "lib/shared_part.h"
#include "member/cause.h"

#define SOURCES		(CAUSES_OF_APPLY_WORKER + 1)

static const struct
{
	MemberCause cause;
	const char *name;
	const char *detail;
}			cause_table[] = {
	{CAUSE_NEWER_FORMAT, "newer format", "It has data that was " WRITTEN_BY_NEWER "."},
	{CAUSE_EARLIER_FORMAT, "earlier format", "It has data that was " WRITTEN_BY_EARLIER "."},
	{CAUSE_HISTORY_SPLIT, "history split", "It has commits that the leader lacks."},
	{CAUSE_AUTHENTICATION, "authentication", NULL},
	{CAUSE_HANG, "hang", NULL},
	{CAUSE_SYNC_FAILED, "sync failed", NULL},
	{CAUSE_NO_SYNC_SOURCE, "no sync source", NULL},
	{CAUSE_COPY, "copy",
	 "Its data directory is a copy or a restored backup, or the member was renamed."},
	{CAUSE_CONTRADICTION, "contradiction", "Its log is damaged, or does not belong to its tables."},
	{CAUSE_REMOVAL, "removal", NULL},
	{CAUSE_DISK_FULL, "disk full", NULL},
	{CAUSE_REBUILD, "rebuild", NULL},
	{CAUSE_REPAIR_IS_OFF, "repair is off", NULL},
	{CAUSE_DAMAGED_FILES, "damaged files", NULL},
	{CAUSE_FAILURE, "failure", NULL},
};

static pg_atomic_uint32 *shared = NULL;

void
member_causes_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum causes", SOURCES * sizeof(pg_atomic_uint32)))
		return;
	for (int i = 0; i < SOURCES; i++)
		pg_atomic_init_u32(&shared[i], 0);
}

void
member_set_causes(CauseSource source, MemberCauses causes)
{
	Assert((causes & CAUSES_ARE_STATED) == 0);
	pg_atomic_write_u32(&shared[source], causes);
}

MemberCauses
member_causes(CauseSource source)
{
	return pg_atomic_read_u32(&shared[source]);
}

const char *
member_cause_name(MemberCauses bit)
{
	for (int i = 0; i < lengthof(cause_table); i++)
	{
		if (cause_table[i].cause == bit)
			return cause_table[i].name;
	}
	return NULL;
}

const char *
member_cause_detail(MemberCauses causes)
{
	for (int i = 0; i < lengthof(cause_table); i++)
	{
		if ((causes & cause_table[i].cause) != 0)
			return cause_table[i].detail;
	}
	return NULL;
}
