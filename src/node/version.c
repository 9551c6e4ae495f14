/*-------------------------------------------------------------------------
 *
 * version.c
 *		Comparing library and catalog. See version.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/syscache.h"

#include "lib/internal_sql.h"
#include "lib/tuple_scan.h"
#include "node/plain_text.h"
#include "node/shared_state.h"

#define VERDICT_POLL_MS		2

/* "MAJOR.MINOR" as a number; 0 for anything else. */
uint32
version_parse(const char *text)
{
	size_t		major_len = strspn(text, "0123456789");
	const char *minor = text + major_len + 1;

	if (major_len == 0 || major_len > 4 || text[major_len] != '.' ||
		minor[0] == '\0' || strlen(minor) > 2 || strspn(minor, "0123456789") != strlen(minor))
		return 0;
	return (uint32) (strtoul(text, NULL, 10) * 100 + strtoul(minor, NULL, 10));
}

/* The Makefile takes PGQ_VERSION from the control file. */
const char *
library_version_text(void)
{
	return PGQ_VERSION;
}

uint32
library_version(void)
{
	static uint32 version = 0;

	if (version == 0)
		version = version_parse(PGQ_VERSION);
	return version;
}

uint32
published_catalog_version(void)
{
	return pg_atomic_read_u32(&node_shared->versions.catalog);
}

uint32
published_cluster_version(void)
{
	return pg_atomic_read_u32(&node_shared->versions.cluster);
}

static VersionVerdict
published_verdict(void)
{
	return (VersionVerdict) pg_atomic_read_u32(&node_shared->versions.verdict);
}

void
version_shmem_init(NodeVersions *versions)
{
	pg_atomic_init_u32(&versions->verdict, VERSION_UNCHECKED);
	pg_atomic_init_u32(&versions->catalog, 0);
	pg_atomic_init_u32(&versions->cluster, 0);
	node_init_index(&versions->cluster_index);
	pg_atomic_init_u32(&versions->cluster_is_stale, 0);
}

/* ---------- the catalog ---------- */

/* This database's extension. */
typedef struct ExtensionCatalog
{
	VersionVerdict verdict;
	uint32		version;		/* 0 if there is none */
	bool		is_uncommitted; /* created or updated by this transaction */
} ExtensionCatalog;

static ExtensionCatalog
read_catalog(void)
{
	ExtensionCatalog catalog = {.verdict = VERSION_FITS};

	foreach_tuple(row, catalog_scan(ExtensionRelationId, ExtensionNameIndexId,
									{Anum_pg_extension_extname, F_NAMEEQ,
									CStringGetDatum("pg_quorum")}))
	{
		Datum		name = tuple_value(row, Anum_pg_extension_extversion);

		catalog.version = version_parse(TextDatumGetCString(name));
		catalog.is_uncommitted =
			TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row->tuple->t_data));
		if (catalog.version < PGQ_V1_0)
			catalog.verdict = VERSION_UNKNOWN;
		else if (catalog.version > library_version())
			catalog.verdict = VERSION_NEWER;
		else if (catalog.version < PGQ_LAST_RELEASE)
			catalog.verdict = VERSION_UNCONVERTED;
	}
	return catalog;
}

VersionVerdict
version_read_catalog(void)
{
	ExtensionCatalog catalog = read_catalog();

	pg_atomic_write_u32(&node_shared->versions.catalog, catalog.version);
	return catalog.verdict;
}

bool
version_catalog_is_uncommitted(void)
{
	return read_catalog().is_uncommitted;
}

bool
catalog_version_at_least(uint32 version)
{
	if (node_shared != NULL && published_cluster_version() >= version)
		return true;
	if (!IsTransactionState())
		return node_shared != NULL && published_catalog_version() >= version;
	return read_catalog().version >= version;
}

/* ---------- what follows from the verdict ---------- */

static const char *
advice_for(VersionVerdict verdict, uint32 catalog)
{
	static char advice[NODE_DETAIL_LEN];

	switch (verdict)
	{
		case VERSION_NEWER:
			snprintf(advice, sizeof(advice),
					 "extension pg_quorum was updated by a newer version, " VERSION_FORMAT ", but the library is version %s: "
					 "install pg_quorum " VERSION_FORMAT " or later, and restart the server",
					 VERSION_ARGS(catalog), PGQ_VERSION, VERSION_ARGS(catalog));
			return advice;
		case VERSION_UNCONVERTED:
			return "extension pg_quorum was created by an earlier version, whose data version " PGQ_VERSION " must convert: "
				"stop all members, and run \"pg_quorum upgrade -D DIRECTORY\" on each";
		case VERSION_UNKNOWN:
			return "extension pg_quorum has a version that the library, version " PGQ_VERSION ", cannot run: "
				"install the version that pg_extension.extversion names, or run ALTER EXTENSION pg_quorum UPDATE, and restart the server";
		case VERSION_UNCHECKED:
		case VERSION_FITS:
			break;
	}

	/* The library can run this catalog. If that is older, its new features wait for the update. */
	if (catalog == 0 || catalog >= library_version())
		return "";
	snprintf(advice, sizeof(advice),
			 "the library is version %s, the extension still " VERSION_FORMAT ": run ALTER EXTENSION pg_quorum UPDATE",
			 PGQ_VERSION, VERSION_ARGS(catalog));
	return advice;
}

const char *
version_advice(void)
{
	return advice_for(published_verdict(), published_catalog_version());
}

static void
report_misfit(int elevel, VersionVerdict verdict, uint32 catalog)
{
	ereport(elevel,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("pg_quorum is not running: %s", advice_for(verdict, catalog)),
			 errdetail("Replicated tables can be read, but neither are they kept up to date nor can they be written.")));
}

void
version_publish_verdict(VersionVerdict verdict)
{
	pg_atomic_write_u32(&node_shared->versions.verdict, verdict);
	if (verdict != VERSION_FITS)
	{
		report_misfit(WARNING, verdict, published_catalog_version());
		if (!member_stop_before_start())
			return;
		LWLockAcquire(node_shared->status_lock, LW_EXCLUSIVE);
		strlcpy(node_shared->status.role, member_phase_role(PHASE_STOPPED), sizeof(node_shared->status.role));
		node_shared->status.detail[0] = '\0';
		LWLockRelease(node_shared->status_lock);
	}
}

void
version_await_verdict(void)
{
	while (published_verdict() == VERSION_UNCHECKED)
	{
		node_pause(VERDICT_POLL_MS);
		if (ShutdownRequestPending)
			proc_exit(1);
	}
	if (published_verdict() != VERSION_FITS)
		proc_exit(0);			/* not started again */
}

bool
version_fits(void)
{
	return published_verdict() <= VERSION_FITS;
}

void
version_require_fit(void)
{
	if (!version_fits())
		report_misfit(ERROR, published_verdict(), published_catalog_version());
}

void
version_require_converted(void)
{
	if (published_verdict() == VERSION_UNCONVERTED)
		report_misfit(ERROR, VERSION_UNCONVERTED, published_catalog_version());
}

/*
 * An unconverted catalog lacks tables that our functions in C use, and the first
 * release declares some of these functions differently, so that a call could
 * crash. There, only the support of our types is left, with which the tables can
 * be read, and quorum.status.
 */
bool
version_refuses_function(Oid function)
{
	HeapTuple	tuple;
	Form_pg_proc form;
	bool		is_suspect;

	if (published_verdict() == VERSION_FITS || !IsTransactionState())
		return false;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	is_suspect = form->prolang == ClanguageId && (form->provolatile == PROVOLATILE_VOLATILE || form->proretset) &&
		strcmp(NameStr(form->proname), "_status") != 0 && form->pronamespace == get_namespace_oid("quorum", true);
	ReleaseSysCache(tuple);
	return is_suspect && read_catalog().verdict == VERSION_UNCONVERTED;
}

void
version_check_function(Oid function)
{
	if (version_refuses_function(function))
		report_misfit(ERROR, VERSION_UNCONVERTED, published_catalog_version());
}

void
version_mark_cluster_stale(bool is_stale)
{
	pg_atomic_write_u32(&node_shared->versions.cluster_is_stale, is_stale);
}

bool
version_cluster_is_stale(void)
{
	return pg_atomic_read_u32(&node_shared->versions.cluster_is_stale) != 0;
}

/* As this transaction sees it. A new cluster has no row yet, and one of 1.0 never had one. */
uint32
version_read_cluster(void)
{
	return version_parse(internal_sql_get_result("SELECT coalesce((TABLE quorum._version), '1.0')"));
}

/* The entry that has raised the version is at or below this index. */
void
version_publish_cluster(uint32 version, uint64 index)
{
	if (version == published_cluster_version())
		return;
	if (version >= PGQ_V1_4)
		plain_text_set_ended(true);
	pg_atomic_write_u64(&node_shared->versions.cluster_index, index);
	pg_write_barrier();
	pg_atomic_write_u32(&node_shared->versions.cluster, version);
	member_set_cluster_tables(version > PGQ_V1_0);
	member_set_upgrading(version < PGQ_LAST_RELEASE);
}
