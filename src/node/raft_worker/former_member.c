/*-------------------------------------------------------------------------
 *
 * former_member.c
 *		Rejoining with existing tables, for a former member or a copy of one.
 *
 *		pg_quorum/member		whose data directory this is (FormerMember), so that a
 *								copy is known even where the copied log is torn. Written
 *								by a member that runs, and by the postmaster of a copy
 *		pg_quorum/backup		stands for the mark in that file while it has the format of
 *								the first release
 *		pg_quorum/instance.new	the new identity; written once, durable before any session
 *								is notified of it, so that a server that asks again after
 *								a crash may replace the learner that was added for it
 *		pg_quorum/log.new		the new log, complete before the next step
 *		pg_quorum/log.old		renamed from log. This is the commit point;
 *								the remaining steps are idempotent
 *								and redone after a crash (former_member_finish):
 *									log.new -> log, removed goes, instance.new ->
 *									instance, log.old goes
 *
 * former_member_finish() runs in the Raft worker, and in the postmaster when
 * shared memory is made: before any process checks whether there is a log.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xlog.h"
#include "storage/fd.h"

#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

#define INSTANCE_PATH		SMALL_FILE_DIRECTORY "/" INSTANCE_FILE
#define NEW_INSTANCE_PATH	SMALL_FILE_DIRECTORY "/" INSTANCE_NEW_FILE
#define COPY_SIGNAL_FILE	NODE_DIRECTORY "/copy"	/* by pg_quorum mark-copy */
#define BACKUP_FILE			"backup"
#define BACKUP_PATH			NODE_DIRECTORY "/" BACKUP_FILE
#define NEW_LOG_DIRECTORY	NODE_DIRECTORY "/log.new"
#define OLD_LOG_DIRECTORY	NODE_DIRECTORY "/log.old"

/* Opens a log on which no member runs. A copy of a log may be torn, and is then salvaged. */
bool
log_open_aside(const char *directory, bool may_be_torn, Rlog **log, char *error)
{
	RlogOptions options = {.watch_type = RAFT_ENTRY_CONF};
	char		notice[RLOG_ERROR_LEN];
	uint64_t	damaged;
	RlogStatus	status = rlog_open(rlog_env_posix(), directory, &options, log, notice, error);

	if (status == RLOG_DAMAGED && may_be_torn)
		status = rlog_salvage(rlog_env_posix(), directory, &options, log, &damaged, notice, error);
	return status == RLOG_OK;
}

/* ---------- whose data directory this is ---------- */

bool
former_member_read(FormerMember *member)
{
	if (!small_file_get(MEMBER_FILE, MEMBER_MAGIC, member, sizeof(*member)))
		return false;
	member->name[sizeof(member->name) - 1] = '\0';
	return true;
}

/* The member that this very server was when it last ran, or 0. */
uint32
former_member_own_id(void)
{
	FormerMember member;

	return former_member_read(&member) && !member.is_copy && strcmp(member.name, quorum_node_name) == 0 ? member.id : 0;
}

/* A snapshot of a backup is still a backup. */
bool
former_member_mark(CopyKind kind)
{
	FormerMember member;

	if (!former_member_read(&member))
		return false;
	if (member.is_copy == kind || member.is_copy == COPY_BACKUP)
		return true;
	member.is_copy = kind;
	return small_file_write(MEMBER_FILE, MEMBER_MAGIC, &member, sizeof(member));
}

/* A copy that was made just after its log has no file yet that says whose that is. */
static bool
member_of_log(FormerMember *member)
{
	char		error[RLOG_ERROR_LEN];
	Rlog	   *log;

	if (file_exists(SMALL_FILE_DIRECTORY "/" MEMBER_FILE) || !file_exists(NODE_LOG_DIRECTORY))
		return false;
	if (!log_open_aside(NODE_LOG_DIRECTORY, true, &log, error))
		return false;
	memset(member, 0, sizeof(*member));
	member->id = rlog_identity(log)->node_id;
	memcpy(member->cluster_id, rlog_identity(log)->cluster_id, sizeof(member->cluster_id));
	strlcpy(member->name, quorum_node_name, sizeof(member->name));
	rlog_close(log);
	return true;
}

/*
 * Is this data directory a backup, a standby, rewound or marked? Then its log may
 * not match its tables, and the original may have voted since.
 * The postmaster calls this before recovery removes the evidence; the result
 * is persisted.
 */
bool
former_member_note_copy(void)
{
	static const char *const signs[] = {
		BACKUP_LABEL_FILE, STANDBY_SIGNAL_FILE, RECOVERY_SIGNAL_FILE, BACKUP_PATH
	};
	CopyKind	kind = file_exists(COPY_SIGNAL_FILE) ? COPY_SNAPSHOT : COPY_NONE;
	FormerMember member;

	if (small_file_check(MEMBER_FILE, MEMBER_MAGIC, sizeof(member)) == SMALL_FILE_NEWER)
		return file_exists(STANDBY_SIGNAL_FILE);
	for (int i = 0; i < lengthof(signs); i++)
		if (file_exists(signs[i]))
			kind = COPY_BACKUP;
	if (kind == COPY_BACKUP &&
		small_file_check(MEMBER_FILE, MEMBER_MAGIC, sizeof(member)) == SMALL_FILE_EARLIER &&
		!small_file_write(BACKUP_FILE, NULL, "", 0))
		ereport(FATAL, (errmsg("could not note that this data directory is a backup")));
	if (kind != COPY_NONE && member_of_log(&member) && !small_file_write(MEMBER_FILE, MEMBER_MAGIC, &member, sizeof(member)))
		ereport(FATAL, (errmsg("could not note whose data directory this is a copy of")));
	if (!former_member_read(&member))
		return false;
	if (kind != COPY_NONE && !former_member_mark(kind))
		ereport(FATAL, (errmsg("could not note that this data directory is a copy of another member's")));
	if (kind != COPY_NONE && file_exists(NEW_INSTANCE_PATH))
		(void) durable_unlink(NEW_INSTANCE_PATH, FATAL);	/* the original has drawn it */
	if (file_exists(COPY_SIGNAL_FILE))
		(void) durable_unlink(COPY_SIGNAL_FILE, FATAL);
	if (file_exists(BACKUP_PATH))
		(void) durable_unlink(BACKUP_PATH, FATAL);
	return member.is_copy != COPY_NONE || kind != COPY_NONE;
}

void
former_member_forget(void)
{
	(void) unlink(SMALL_FILE_DIRECTORY "/" MEMBER_FILE);
}

void
former_member_write(const Worker *w)
{
	FormerMember member;
	FormerMember old;

	memset(&member, 0, sizeof(member));
	member.id = w->id;
	memcpy(member.cluster_id, w->cluster_id, sizeof(member.cluster_id));
	strlcpy(member.name, quorum_node_name, sizeof(member.name));
	if (former_member_read(&old) && memcmp(&old, &member, sizeof(member)) == 0)
		return;
	(void) small_file_write(MEMBER_FILE, MEMBER_MAGIC, &member, sizeof(member));
}

/* ---------- the new identity ---------- */

bool
instance_get(const char *name, uint8 *instance, char *error)
{
	if (small_file_get(name, INSTANCE_MAGIC, instance, RAFT_INSTANCE_LEN))
		return true;
	if (!pg_strong_random(instance, RAFT_INSTANCE_LEN))
		strlcpy(error, "could not get random bytes", NODE_DETAIL_LEN);
	else if (!small_file_write(name, INSTANCE_MAGIC, instance, RAFT_INSTANCE_LEN))
		snprintf(error, NODE_DETAIL_LEN, "could not write file \"%s/%s\": %s", SMALL_FILE_DIRECTORY, name,
				 strerror(errno));
	else
		return true;
	return false;
}

/* ---------- the change ---------- */

void
former_member_finish(void)
{
	if (!file_exists(OLD_LOG_DIRECTORY))
		return;
	if (!file_exists(NODE_LOG_DIRECTORY) && rename(NEW_LOG_DIRECTORY, NODE_LOG_DIRECTORY) != 0)
	{
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("could not rename \"%s\" to \"%s\": %m", NEW_LOG_DIRECTORY, NODE_LOG_DIRECTORY)));
		return;
	}
	if (unlink(WORKER_REMOVED_FILE) != 0 && errno != ENOENT)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", WORKER_REMOVED_FILE)));
	former_member_forget();
	if (file_exists(NEW_INSTANCE_PATH) && rename(NEW_INSTANCE_PATH, INSTANCE_PATH) != 0)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("could not rename \"%s\" to \"%s\": %m", NEW_INSTANCE_PATH, INSTANCE_PATH)));
	fsync_fname(NODE_DIRECTORY, true);
	if (!rmtree(OLD_LOG_DIRECTORY, true))
		ereport(LOG, (errmsg("could not remove directory \"%s\"", OLD_LOG_DIRECTORY)));
}

/* Replace the old log with the completed new one. Sets errno on failure. */
bool
former_member_swap(void)
{
	if (rename(NODE_LOG_DIRECTORY, OLD_LOG_DIRECTORY) != 0)
		return false;
	fsync_fname(NODE_DIRECTORY, true);
	former_member_finish();
	return file_exists(NODE_LOG_DIRECTORY);
}

/* See node.h. */
bool
node_had_name(const char *name)
{
	FormerMember member;

	return former_member_read(&member) && strcmp(member.name, name) == 0;
}
