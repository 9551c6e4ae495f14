/*-------------------------------------------------------------------------
 *
 * member_kind.c
 *		The kind of this member, and what it refuses its clients.
 *
 * The kind is part of the cluster's configuration. But that of a joining server
 * may not name it yet, and that of a removed one names it no more, while the
 * tables of a witness must never pass for complete. So a witness also has a file
 * that says so. It is written before its log is created, and removed with the log.
 *
 * NodeShared.kind comes from that file, and then from the Raft worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "fmgr.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/acl.h"

#include "lib/process_frame.h"
#include "lib/small_file.h"
#include "node/shared_state.h"
#include "pg/client_socket.h"

#define WITNESS_FILE	"witness"
#define WITNESS_PATH	SMALL_FILE_DIRECTORY "/" WITNESS_FILE

#define WITNESS_DETAIL	"A witness votes and keeps the log, but has neither the cluster's tables nor its roles."
#define ELSEWHERE_HINT	"Connect to a member whose kind in quorum.members is data."

PG_FUNCTION_INFO_V1(quorum_refuse_on_witness);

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
	pg_atomic_init_u32(&node_shared->kind, access(WITNESS_PATH, F_OK) == 0 ? RAFT_KIND_WITNESS : RAFT_KIND_DATA);
}

bool
node_kind_store(RaftMemberKind kind)
{
	if (kind == RAFT_KIND_WITNESS && !small_file_write(WITNESS_FILE, NULL, "", 0))
		return false;
	if (kind != RAFT_KIND_WITNESS && access(WITNESS_PATH, F_OK) == 0 && durable_unlink(WITNESS_PATH, LOG) != 0)
		return false;
	pg_atomic_write_u32(&node_shared->kind, kind);
	return true;
}

void
node_kind_publish(const RaftMember *self)
{
	if (self != NULL)
		pg_atomic_write_u32(&node_shared->kind, self->kind);
}

RaftMemberKind
node_member_kind(void)
{
	if (node_shared == NULL || pg_atomic_read_u32(&node_shared->membership) == NODE_NONE)
		return RAFT_KIND_DATA;
	return (RaftMemberKind) pg_atomic_read_u32(&node_shared->kind);
}

bool
node_has_all_tables(void)
{
	return node_shared != NULL && pg_atomic_read_u32(&node_shared->membership) == NODE_MEMBER &&
		pg_atomic_read_u32(&node_shared->kind) == RAFT_KIND_DATA && pg_atomic_read_u64(&node_shared->applied_index) != 0;
}

bool
node_is_witness(void)
{
	return node_member_kind() == RAFT_KIND_WITNESS;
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

static void
report_witness(int sqlstate)
{
	ereport(ERROR,
			(errcode(sqlstate),
			 errmsg("this member is a witness"),
			 errdetail(WITNESS_DETAIL),
			 errhint(ELSEWHERE_HINT)));
}

void
node_require_data_member(void)
{
	RaftMemberKind kind = node_member_kind();

	if (likely(kind == RAFT_KIND_DATA) || frame_is_trusted)
		return;
	if (kind == RAFT_KIND_WITNESS)
		report_witness(ERRCODE_READ_ONLY_SQL_TRANSACTION);
	ereport(ERROR,
			(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
			 errmsg("this member is read-only"),
			 errdetail("It serves reads, and changes nothing that is replicated."),
			 errhint(ELSEWHERE_HINT)));
}

void
node_refuse_on_witness(void)
{
	if (unlikely(node_is_witness()) && !frame_is_trusted)
		report_witness(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
}

/* A server that is joining lacks the tables, too. */
Datum
quorum_refuse_on_witness(PG_FUNCTION_ARGS)
{
	if (node_is_loaded())
		node_require_joined();
	PG_RETURN_VOID();
}

/*
 * An application's role does not exist here, so it would hear that its
 * password is wrong. With 57P03, libpq goes on to the next host. All failures get
 * the same answer, which thus does not reveal which roles exist.
 */
void
node_explain_login(const Port *port, int status)
{
	if (!node_is_witness() || status == STATUS_EOF || strcmp(port->database_name, quorum_database) != 0 ||
		(status == STATUS_OK && OidIsValid(get_role_oid(port->user_name, true))))
		return;
	ereport(FATAL,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("this member is a witness, and authentication failed for user \"%s\"", port->user_name),
			 errdetail(WITNESS_DETAIL),
			 errhint(ELSEWHERE_HINT)));
}

void
node_explain_error(ErrorData *edata)
{
	if (edata->sqlerrcode == ERRCODE_UNDEFINED_TABLE && edata->hint == NULL && node_is_witness() &&
		MyProcPort != NULL && strcmp(MyProcPort->database_name, quorum_database) == 0)
		edata->hint = pstrdup("This member is a witness, which has no tables. " ELSEWHERE_HINT);
}
