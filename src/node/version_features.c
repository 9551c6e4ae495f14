/*-------------------------------------------------------------------------
 *
 * version_features.c
 *		Features that wait for the cluster's version. See version.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"

#include "node/shared_state.h"

PG_FUNCTION_INFO_V1(quorum_require_version);

/* 0 if it is not known. */
static uint32
member_version(const NodeMemberStatus *member)
{
	const uint32 library = version_parse(member->version);

	if (member->id == node_id())
		return published_catalog_version();
	if (library != 0 && library < PGQ_LAST_RELEASE)
		return library;
	return member->reachable ? member->report.catalog_version : 0;
}

uint32
members_version(uint32 wanted, char **behind)
{
	const NodeStatus *status = &node_shared->status;
	uint32		lowest = published_catalog_version();
	StringInfoData text;

	if (behind != NULL)
		initStringInfo(&text);
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	foreach_member(member, status)
	{
		uint32		version = member_version(member);

		lowest = Min(lowest, version);
		if (behind == NULL || version >= wanted)
			continue;
		appendStringInfo(&text, "%sMember \"%s\" ", text.len > 0 ? " " : "", member->name);
		if (version == 0)
			appendStringInfoString(&text, "cannot be reached.");
		else
			appendStringInfo(&text, "has version " VERSION_FORMAT ".", VERSION_ARGS(version));
	}

	/*
	 * No member holds the cluster below the last release. An older library is
	 * shut out in any case, and a member that is away finds the rise in the log.
	 */
	lowest = status->nmembers == 0 ? 0 : Max(lowest, PGQ_LAST_RELEASE);
	LWLockRelease(node_shared->status_lock);
	if (behind != NULL)
		*behind = text.data;
	return lowest;
}

bool
cluster_version_at_least(uint32 version)
{
	if (node_shared != NULL && published_cluster_version() >= version)
		return true;
	if (node_shared == NULL || node_has_no_cluster())
		return catalog_version_at_least(version);
	/* We may have waited for the start of this member. */
	return published_cluster_version() >= version;
}

bool
cluster_had_version_at(uint32 version, uint64 index)
{
	if (published_cluster_version() < version)
		return false;
	pg_read_barrier();
	return index >= pg_atomic_read_u64(&node_shared->versions.cluster_index);
}

void
cluster_version_require(uint32 version, const char *feature)
{
	char	   *behind = NULL;

	if (cluster_version_at_least(version))
		return;
	if (node_shared != NULL)
	{
		version_require_fit();
		(void) members_version(version, &behind);
	}
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s requires version " VERSION_FORMAT " of pg_quorum on all members", feature, VERSION_ARGS(version)),
			 behind != NULL && behind[0] != '\0' ? errdetail_internal("%s", behind) : 0,
			 errhint("Run \"pg_quorum upgrade\" on each member that is behind, or remove it. "
					 "A few seconds after the last one, quorum.cluster_version() rises.")));
}

/* quorum.require_version(version text, feature text) */
Datum
quorum_require_version(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	uint32		version = version_parse(name);

	if (version == 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid version \"%s\"", name),
				 errdetail("A version has the form MAJOR.MINOR, such as \"%s\".", library_version_text())));
	cluster_version_require(version, text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}
