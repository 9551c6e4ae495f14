/*-------------------------------------------------------------------------
 *
 * cause.h
 *		Why a member is in trouble, as codes.
 *
 * Column detail of quorum.status says it in words, which may quote anything: the
 * name of a table, or a row. So decisions and advice go by these codes.
 *
 * The codes are in shared memory. The Raft worker and the apply worker each set
 * their own, together with their text and under its lock. A crash leaves nothing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_CAUSE_H
#define PGQ_MEMBER_CAUSE_H

#include "postgres.h"

#include "lib/format.h"

/* Members send these bits to each other in their reports, so the values are final. */
typedef enum MemberCause
{
	CAUSE_FAILURE = 0x0001,		/* none of the others; only the text tells */
	CAUSE_NEWER_FORMAT = 0x0002,
	CAUSE_EARLIER_FORMAT = 0x0004,
	CAUSE_HISTORY_SPLIT = 0x0008,
	CAUSE_AUTHENTICATION = 0x0010,
	CAUSE_HANG = 0x0020,
	CAUSE_SYNC_FAILED = 0x0040,
	CAUSE_NO_SYNC_SOURCE = 0x0080,
	CAUSE_COPY = 0x0100,		/* the data directory is a copy, or was set back */
	CAUSE_CONTRADICTION = 0x0200,	/* of the log with itself or the tables */
	CAUSE_REMOVAL = 0x0400,
	CAUSE_DISK_FULL = 0x0800,	/* an entry cannot be applied for lack of space */
	CAUSE_REBUILD = 0x1000,		/* it has stopped applying in order to be rebuilt */
	CAUSE_REPAIR_IS_OFF = 0x2000,	/* quorum.auto_repair keeps it from healing; only in reports */
	CAUSE_DAMAGED_FILES = 0x4000	/* quorum._damage has a grave row; only in reports */
} MemberCause;

/* A set of causes. */
typedef uint32 MemberCauses;

/* Each report has this bit. A member that misses it there may look for causes in the text. */
#define CAUSES_ARE_STATED	((MemberCauses) 1 << 30)

#define MEMBER_HANGS_TEXT	"this member's disk or Raft worker hangs"

typedef enum CauseSource
{
	CAUSES_OF_RAFT_WORKER,
	CAUSES_OF_APPLY_WORKER		/* and of the set-up, which shares its text */
} CauseSource;

extern void member_causes_shmem_init(void);
extern void member_set_causes(CauseSource source, MemberCauses causes);
extern MemberCauses member_causes(CauseSource source);

/* The cause of a halt at data that cannot be read. */
static inline MemberCause
member_cause_of_format(FormatVerdict verdict)
{
	return verdict == FORMAT_NEWER ? CAUSE_NEWER_FORMAT :
		verdict == FORMAT_EARLIER ? CAUSE_EARLIER_FORMAT : CAUSE_FAILURE;
}

/* For quorum.health. NULL if no cause has this bit. */
extern const char *member_cause_name(MemberCauses bit);

/* A sentence for the DETAIL of an error about the first of these causes, or NULL. */
extern const char *member_cause_detail(MemberCauses causes);

#endif							/* PGQ_MEMBER_CAUSE_H */
