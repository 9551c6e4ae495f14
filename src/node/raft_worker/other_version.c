/*-------------------------------------------------------------------------
 *
 * other_version.c
 *		Files and messages of other versions of pg_quorum (doc/internals/formats.md).
 *
 * One such file keeps the member out of its cluster, before anything is
 * written. Files whose names we do not know are ignored, so that a version can
 * add one and still allow going back.
 *
 * A message of a newer version is dropped. Its sender may repeat it for as long
 * as it runs, so quorum.status shows that until it has been quiet for a while.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "lib/small_file.h"
#include "node/raft_worker/worker.h"

#define QUIET_US	INT64CONST(60000000)

/* When the last message of a newer version came; 0 if it is long ago. */
static int64 heard_us = 0;

static bool
is_of_other_version(const char *name, const char *magic, Size max_len, char *reason)
{
	return small_file_describe_version(name, small_file_check(name, magic, max_len), reason, NODE_DETAIL_LEN);
}

/* The log and the marker of a table sync are checked when they are opened. */
bool
other_version_has_file(char *reason)
{
	reason[0] = '\0';
	foreach_feature(feature, has_file_of_other_version)
	{
		if (feature->has_file_of_other_version(reason, NODE_DETAIL_LEN))
			return true;
	}
	return is_of_other_version(INCARNATION_FILE, INCARNATION_MAGIC, sizeof(uint32), reason) ||
		is_of_other_version(MEMBER_FILE, MEMBER_MAGIC, sizeof(FormerMember), reason) ||
		is_of_other_version(INSTANCE_FILE, INSTANCE_MAGIC, RAFT_INSTANCE_LEN, reason) ||
		is_of_other_version(INSTANCE_NEW_FILE, INSTANCE_MAGIC, RAFT_INSTANCE_LEN, reason) ||
		is_of_other_version(FORCED_FILE, FORCED_MAGIC, sizeof(ForcedFile), reason) ||
		clock_file_is_of_other_version(reason, NODE_DETAIL_LEN);
}

/* This member has sent something that only a newer version knows. */
void
other_version_heard(Worker *w, uint32 member)
{
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), member);
	char		reason[NODE_DETAIL_LEN];

	snprintf(reason, sizeof(reason), "a message of member \"%s\" was " WRITTEN_BY_NEWER,
			 m != NULL ? m->name : "");
	if (heard_us == 0)
		ereport(WARNING,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s", reason),
				 errhint(NEWER_HINT)));
	heard_us = w->now_us;
	worker_set_detail(w, reason);
}

/* Called periodically while the member is running. */
void
other_version_maintain(Worker *w)
{
	if (heard_us == 0 || w->now_us - heard_us < QUIET_US)
		return;
	heard_us = 0;
	if (format_says_newer(w->detail))
		worker_set_detail(w, "");
}
