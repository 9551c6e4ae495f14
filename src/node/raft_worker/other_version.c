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
 * A peer whose library is older than the last release counts as down, since it
 * would write entries by other rules. Only pings pass, from which we learn of its upgrade.
 * Ours say that we have stopped applying, and why. Every release logs that reason,
 * and then goes on without waiting for us.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "feature.h"
#include "lib/small_file.h"
#include "node/raft_worker/worker.h"
#include "node/version.h"

#define QUIET_US	INT64CONST(60000000)

/* When the last message of a newer version came; 0 if it is long ago. */
static int64 heard_us = 0;

/*
 * Is one of the small files of another version? Then reason names that file. The log and the marker
 * of a table sync are checked when they are opened.
 */
FormatVerdict
other_version_check_files(char *reason)
{
	static const struct
	{
		const char *name;
		const char *magic;
		Size		max_len;
	}			files[] = {
		{INCARNATION_FILE, INCARNATION_MAGIC, sizeof(uint32)},
		{MEMBER_FILE, MEMBER_MAGIC, sizeof(FormerMember)},
		{INSTANCE_FILE, INSTANCE_MAGIC, RAFT_INSTANCE_LEN},
		{INSTANCE_NEW_FILE, INSTANCE_MAGIC, RAFT_INSTANCE_LEN},
		{FORCED_FILE, FORCED_MAGIC, sizeof(ForcedFile)},
	};
	FormatVerdict verdict = FORMAT_OK;

	reason[0] = '\0';
	foreach_feature(feature, check_file_version)
	{
		if (verdict == FORMAT_OK)
			verdict = feature->check_file_version(reason, NODE_DETAIL_LEN);
	}
	for (int i = 0; verdict == FORMAT_OK && i < lengthof(files); i++)
	{
		SmallFileResult result = small_file_check(files[i].name, files[i].magic, files[i].max_len);

		verdict = small_file_describe_version(files[i].name, result, reason, NODE_DETAIL_LEN);
	}
	return verdict != FORMAT_OK ? verdict : clock_check_file_version(reason, NODE_DETAIL_LEN);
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
	worker_set_trouble(w, CAUSE_NEWER_FORMAT, reason);
}

/* Called periodically while the member is running. */
void
other_version_maintain(Worker *w)
{
	if (heard_us == 0 || w->now_us - heard_us < QUIET_US)
		return;
	heard_us = 0;
	if (w->detail_causes == CAUSE_NEWER_FORMAT)
		worker_set_detail(w, "");
}

/* ---------- peers that are too old ---------- */

bool
other_version_is_too_old(const PeerInfo *peer)
{
	return peer->library_version != 0 && peer->library_version < PGQ_LAST_RELEASE;
}

static void
describe_peer(const Worker *w, const PeerInfo *peer, char *detail, Size size)
{
	const RaftMember *m = raft_conf_find(raft_conf(w->raft), peer->id);

	snprintf(detail, size,
			 "member \"%s\" runs pg_quorum %s, with which version %s cannot work: "
			 "stop that member, and run \"pg_quorum upgrade -D DIRECTORY\" there",
			 m != NULL ? m->name : "", peer->version, library_version_text());
}

/* Takes the version from a peer's ping. */
void
other_version_note_peer(Worker *w, PeerInfo *peer, const char *version)
{
	const bool	was_too_old = other_version_is_too_old(peer);
	char		detail[NODE_DETAIL_LEN];

	strlcpy(peer->version, version, sizeof(peer->version));
	peer->library_version = version_parse(version);
	if (other_version_is_too_old(peer) == was_too_old)
		return;
	w->ping_us = w->status_us = 0;
	w->status_dirty = true;
	peer->up = was_too_old && peer_is_connected(w, peer);
	if (peer->up)
		raft_peer_up(w->raft, peer->id, w->now_us);
	if (was_too_old)
		return;
	describe_peer(w, peer, detail, sizeof(detail));
	ereport(WARNING, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("%s", detail)));
}

/* Such a peer shows the reason beside its own advice to skip the entry, which would lose data. */
void
other_version_fill_ping(const PeerInfo *peer, WirePing *ping)
{
	if (!other_version_is_too_old(peer))
		return;
	ping->stopped_index = ping->applied_index + 1;
	snprintf(ping->stopped_reason, sizeof(ping->stopped_reason),
			 "it runs pg_quorum %s, which cannot work with version %s: stop all members, "
			 "and run \"pg_quorum upgrade -D DIRECTORY\" on each. Do not call skip_entry()",
			 library_version_text(), peer->version);
}

/* Describes the first such peer that runs, in NODE_DETAIL_LEN bytes. False if there is none. */
bool
other_version_describe_peer(const Worker *w, char *detail)
{
	for (const PeerInfo *peer = w->peers; peer < w->peers + w->npeers; peer++)
	{
		if (!other_version_is_too_old(peer) || peer->gone_us != 0 || !peer_is_connected(w, peer))
			continue;
		describe_peer(w, peer, detail, NODE_DETAIL_LEN);
		return true;
	}
	return false;
}
