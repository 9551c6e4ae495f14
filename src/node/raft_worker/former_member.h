/*-------------------------------------------------------------------------
 *
 * former_member.h
 *		Whose data directory this is; see former_member.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FORMER_MEMBER_H
#define PGQ_FORMER_MEMBER_H

#include "node/raft_worker/entry_kind.h"

#define MEMBER_FILE			"member"
#define MEMBER_MAGIC		"PGQMEMBR"

typedef enum CopyKind
{
	COPY_NONE,
	COPY_BACKUP,				/* or a standby: the log does not go with the
								 * tables */
	COPY_SNAPSHOT				/* it does, as after a crash */
} CopyKind;

typedef struct FormerMember
{
	uint32		id;
	uint8		cluster_id[16];
	char		name[NODE_NAME_LEN];
	uint32		is_copy;		/* a CopyKind */
} FormerMember;

extern void former_member_finish(void); /* complete a swap interrupted by a
										 * crash */
extern bool former_member_mark(CopyKind kind);
extern bool former_member_note_copy(void);
extern bool former_member_read(FormerMember *member);
extern uint32 former_member_own_id(void);
extern void former_member_write(const Worker *w);
extern void former_member_forget(void);

/* This data directory's id, as the log knows it, made at the first use; the next one's. */
#define INSTANCE_FILE		"instance"
#define INSTANCE_NEW_FILE	"instance.new"
#define INSTANCE_MAGIC		"PGQINSTA"

extern bool instance_get(const char *name, uint8 *instance, char *error);
extern bool former_member_swap(void);

#endif							/* PGQ_FORMER_MEMBER_H */
