/*-------------------------------------------------------------------------
 *
 * member_kind.c
 *		The kind of this member.
 *
 * The kind is part of the cluster's configuration. But that of a joining server
 * may not name it yet, and that of a removed one names it no more, while the
 * tables of a witness must never pass for complete. So a witness also has a file
 * that says so. It is written before its log is created, and removed with the log.
 *
 * member_kind() comes from that file, and then from the Raft worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "miscadmin.h"
#include "storage/fd.h"

#include "lib/small_file.h"
#include "node/databases/databases.h"
#include "node/shared_state.h"
#include "pg/client_socket.h"

#define WITNESS_FILE	"witness"
#define WITNESS_PATH	SMALL_FILE_DIRECTORY "/" WITNESS_FILE

static const char *const kind_names[] = {
	[RAFT_KIND_DATA] = "data",
	[RAFT_KIND_WITNESS] = "witness",
	[RAFT_KIND_READ_ONLY] = "read_only",
};

const char *
member_kind_name(RaftMemberKind kind)
{
	Assert(kind < lengthof(kind_names));
	return kind_names[kind];
}

RaftMemberKind
member_kind_parse(const char *name)
{
	for (int i = 0; i < lengthof(kind_names); i++)
	{
		if (pg_strcasecmp(name, kind_names[i]) == 0)
			return (RaftMemberKind) i;
	}
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid kind of member \"%s\"", name),
			 errhint("Valid kinds are \"data\", \"witness\" and \"read_only\".")));
}

/* ---------- this member's kind ---------- */

void
node_kind_init(void)
{
	member_set_kind(access(WITNESS_PATH, F_OK) == 0 ? RAFT_KIND_WITNESS : RAFT_KIND_DATA);
}

bool
node_kind_store(RaftMemberKind kind)
{
	if (kind == RAFT_KIND_WITNESS && !small_file_write(WITNESS_FILE, NULL, "", 0))
		return false;
	if (kind != RAFT_KIND_WITNESS && access(WITNESS_PATH, F_OK) == 0 && durable_unlink(WITNESS_PATH, LOG) != 0)
		return false;
	member_set_kind(kind);
	return true;
}

void
node_kind_publish(const RaftMember *self)
{
	if (self != NULL)
		member_set_kind(self->kind);
}

bool
node_names_witness(const char *name)
{
	const NodeStatus *status = &node_shared->status;
	bool		found = false;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	for (int i = 0; i < status->nmembers; i++)
		found |= status->members[i].kind == RAFT_KIND_WITNESS && strcmp(status->members[i].name, name) == 0;
	LWLockRelease(node_shared->status_lock);
	return found;
}

/* ---------- clients ---------- */

void
node_explain_error(ErrorData *edata)
{
	if (edata->sqlerrcode == ERRCODE_UNDEFINED_TABLE && edata->hint == NULL && member_is(MEMBER_WITNESS) &&
		MyProcPort != NULL && database_name_is_replicated(MyProcPort->database_name))
		edata->hint = pstrdup("This member is a witness, which has no tables. " MEMBER_ELSEWHERE_HINT);
}
