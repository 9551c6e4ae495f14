/*-------------------------------------------------------------------------
 *
 * cluster_version.c
 *		Raising the cluster's version (node/version.h), in the apply worker.
 *
 * When all members, learners included, report a version above the cluster's,
 * the leader appends a call of quorum._raise_version(). The version is thus a
 * row of quorum._version like any other replicated state: it changes at the
 * same log index everywhere, and a table sync copies it. The call is
 * idempotent, so it is simply sent again until it has been applied.
 *
 * Up to the last release, the version rises at once and whatever the others
 * report, since no member takes writes before. So a converted cluster needs only
 * a majority. A member whose catalog is older than the new version stops at that
 * entry until it is updated.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "node/timeouts.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"

#include "apply/apply_worker.h"
#include "compat.h"
#include "lib/background_job.h"
#include "node/databases/databases.h"
#include "node/formation.h"
#include "rows/tables.h"
#include "rows/internal_entry.h"
#include "feature.h"

PG_FUNCTION_INFO_V1(quorum_version_raised);

/* Publish the versions of catalog and cluster, as the database has them. */
VersionVerdict
cluster_version_read(void)
{
	VersionVerdict verdict;
	uint32		cluster = PGQ_V1_0;

	jobworker_start_xact();

	/* DROP EXTENSION and ALTER EXTENSION UPDATE take this lock first, and then those of the tables in any order. */
	LockDatabaseObject(ExtensionRelationId, get_extension_oid("pg_quorum", true), 0, AccessShareLock);
	verdict = version_read_catalog();
	formation_publish_superuser();
	if (verdict == VERSION_FITS && published_catalog_version() != 0)
		cluster = version_read_cluster();
	if (verdict == VERSION_FITS)
		FEATURES_CALL(table_event, TABLES_OPENED, InvalidOid);
	jobworker_commit_xact();
	version_publish_cluster(cluster, node_applied_index());
	return verdict;
}

static void
raise_when_agreed(void)
{
	static int64 due_us = 0;
	uint32		version = member_leads() ? members_version(0, NULL) : 0;
	int64		now_us = node_monotonic_us();
	char	   *statement;

	if (version <= published_cluster_version())
	{
		due_us = 0;
		return;
	}
	if (due_us == 0)
		due_us = now_us + (node_is_alone() || member_is(MEMBER_UPGRADING) ? 0 : AGREEMENT_US);
	if (now_us < due_us)
		return;
	due_us = now_us + AGREEMENT_US;
	statement = log_command(LOG_RAISE_VERSION, "'" VERSION_FORMAT "'", VERSION_ARGS(version));
	logentry_send_certified(statement, 0, PG_INT64_MAX);
	pfree(statement);
}

/*
 * Once in each iteration of the main loop, outside a transaction. Returns the
 * milliseconds until it should be called again.
 */
long
cluster_version_work(void)
{
	static int64 read_us = 0;
	bool		is_stale = version_cluster_is_stale();

	/* Nothing can change before another library is loaded. */
	if (!is_stale && published_cluster_version() == library_version())
		return LONG_MAX;
	if (is_stale || node_monotonic_us() >= read_us)
	{
		(void) cluster_version_read();
		if (is_stale)
			version_mark_cluster_stale(false);
		read_us = node_monotonic_us() + CATALOG_POLL_MS * INT64CONST(1000);
		raise_when_agreed();
	}
	return CATALOG_POLL_MS;
}

/*
 * quorum._version_raised(version text). The entry is committed in the log, so
 * sessions may rely on it before our transaction ends: whatever they propose
 * comes after it.
 */
Datum
quorum_version_raised(PG_FUNCTION_ARGS)
{
	char	   *version = text_to_cstring(PG_GETARG_TEXT_PP(0));

	logentry_require_applying("_version_raised");
	version_publish_cluster(version_parse(version), node_known_commit_index());

	/* Each database has a copy of the row, for the extension's SQL. Founding writes the first ones. */
	if (version_parse(version) > PGQ_V1_3 && !member_is(MEMBER_WITNESS))
	{
		foreach_oid(database, further_databases())
			(void) database_visit(database, database_install_extension, "");
	}
	tables_forget_caches();		/* layouts of asynchronous tables go by it */
	ereport(LOG, (errmsg("pg_quorum: the cluster's version is now %s", version)));
	PG_RETURN_VOID();
}
