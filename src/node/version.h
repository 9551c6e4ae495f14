/*-------------------------------------------------------------------------
 *
 * version.h
 *		The versions of the library, of the catalog and of the cluster.
 *
 * The library runs on the catalog (pg_extension.extversion) of its own version
 * and of the last release. A member's version is that of its catalog.
 * The cluster's version is the lowest of its members, once a log entry has
 * raised it (apply/cluster_version.c). It never falls. So
 *
 *		cluster <= catalog <= library
 *
 * and whatever other members must understand is used only from the cluster's
 * version on that introduced it.
 *
 * Older data is converted while all members are stopped (src/upgrade/stopped).
 * That leaves the cluster's version as it was, because members may have stopped at
 * different entries, and each entry has to be applied under the same version on
 * all of them. Until the first leader has raised the version, a member only
 * applies its log (MEMBER_UPGRADING).
 *
 * The apply worker compares library and catalog when the server starts. The
 * other workers wait for its verdict, and all of them exit if it is negative.
 *
 * Shared state is NodeShared.versions, all atomics. The apply worker publishes
 * there what it reads in the database; a session that creates or joins a
 * cluster publishes the catalog's version. After a crash both are read again.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_VERSION_H
#define PGQ_VERSION_H

#include "postgres.h"

/* Version MAJOR.MINOR as the number 100 * MAJOR + MINOR; 0 if unknown. */
#define PGQ_V1_0	100
#define PGQ_V1_1	101
#define PGQ_V1_2	102
#define PGQ_V1_3	103
#define PGQ_V1_4	104

/*
 * The last release: the oldest catalog that this library runs, and the oldest
 * library that it works with. "make next-version" sets it.
 */
#define PGQ_LAST_RELEASE	PGQ_V1_3

#define VERSION_FORMAT			"%u.%u"
#define VERSION_ARGS(version)	(uint32) (version) / 100, (uint32) (version) % 100

typedef enum VersionVerdict
{
	VERSION_UNCHECKED = 0,
	VERSION_FITS,				/* or there is no catalog */
	VERSION_NEWER,				/* the catalog is newer than the library */
	VERSION_UNCONVERTED,		/* it is older than the last release */
	VERSION_UNKNOWN				/* it is of no release */
} VersionVerdict;

/* ---------- for features ---------- */

/* Without a cluster, these two go by the catalog. The second raises 0A000. */
extern bool cluster_version_at_least(uint32 version);
extern void cluster_version_require(uint32 version, const char *feature);

extern bool catalog_version_at_least(uint32 version);

/*
 * For code that applies an entry: was the entry written before the cluster had this version? A
 * stored log can be of any release, so only this test may name a version up to the last release.
 */
#define entry_predates(version)	(published_cluster_version() < (version))

/* Does not wait. May also be false for a few entries after the one that raised it. */
extern bool cluster_had_version_at(uint32 version, uint64 index);

/* ---------- the numbers ---------- */

extern uint32 version_parse(const char *text);
extern const char *library_version_text(void);
extern uint32 library_version(void);

/* As last published. They do not wait. */
extern uint32 published_catalog_version(void);
extern uint32 published_cluster_version(void);

/*
 * The version to which the cluster may rise; 0 while the members are not known.
 * *behind, if not NULL, gets a palloc'd description of those below `wanted`.
 */
extern uint32 members_version(uint32 wanted, char **behind);

/* ---------- comparing library and catalog ---------- */

/* In a transaction. The first publishes the catalog's version. */
extern VersionVerdict version_read_catalog(void);
extern bool version_catalog_is_uncommitted(void);
extern void version_publish_verdict(VersionVerdict verdict);

/* The apply worker publishes the cluster's version; a session marks it stale to have it read again. */
extern uint32 version_read_cluster(void);
extern void version_publish_cluster(uint32 version, uint64 index);
extern void version_mark_cluster_stale(bool is_stale);
extern bool version_cluster_is_stale(void);

/* First in each worker that starts with the server; exits if it must not run. */
extern void version_await_verdict(void);

/* What the administrator should do about this server's versions, or "". */
extern const char *version_advice(void);

/* False if no worker runs because of the verdict; the second then raises 55000. */
extern bool version_fits(void);
extern void version_require_fit(void);

/* The same for VERSION_UNCONVERTED alone. */
extern void version_require_converted(void);

/* The same before a function of ours is called that may not fit the catalog. */
extern bool version_refuses_function(Oid function);
extern void version_check_function(Oid function);

#endif							/* PGQ_VERSION_H */
