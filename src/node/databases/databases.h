/*-------------------------------------------------------------------------
 *
 * databases.h
 *		Which databases of this server are replicated.
 *
 * By default only the home database is. With quorum.databases = all, every
 * database but template0 is, and those beside home are "further databases".
 * They share one log, one replication origin and one applied index.
 *
 * Shared state is one flag. The process that learns of a change stores the flag
 * in a file first, and the postmaster reads that file at its start. Clients of a
 * further database can connect before any worker has read the cluster's
 * tables, and must not take their database for a local one meanwhile.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DATABASES_H
#define PGQ_DATABASES_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "lib/database_number.h"

/* ---------- databases.c ---------- */

extern void databases_shmem_init(void);

/* Does the cluster replicate all databases? Never waits or throws. */
extern bool databases_are_all(void);

/* In the home database: changes the answer of databases_are_all() on this server, durably. */
extern void databases_publish(bool are_all);

/* In a transaction of the home database: raises an error if quorum.database has been changed to a further database. */
extern void databases_require_same_home(void);

/* Is this process connected to any replicated database, or to a further one? */
extern bool session_in_replicated_database(void);
extern bool session_in_further_database(void);
extern void require_replicated_database(void);	/* raises 55000 in any other */

/* Is the database of that name replicated? This needs no catalog, and so works while a client logs in. */
extern bool database_name_is_replicated(const char *name);

/* Also true on a server that is configured to replicate all databases, but has yet to get them from a cluster. */
extern bool database_name_is_expected(const char *name);

/* Why PostgreSQL is about to refuse the client, in the words that follow the name in its message. NULL if it is not. */
extern const char *database_obstacle_at_login(const char *name);

/* Raises 0A000 in a further database. `what` begins the message, as in "an asynchronous table". */
extern void refuse_in_further_database(const char *what);

/*
 * In a transaction: the OIDs, in ascending order, of all valid databases but
 * home and template0. further_databases() is empty unless databases_are_all().
 */
extern List *databases_beside_home(void);
extern List *further_databases(void);

/* ---------- database_extension.c ---------- */

/*
 * In a worker of ours, outside a transaction; it is also a DatabaseVisitor. Installs the extension
 * in the worker's database if it is missing, in one local transaction, with the version of the home
 * database. A database without tables is then replicated as a whole, as after add_database(). It
 * also updates an extension, or a row of the cluster's version, that is older than home's.
 */
extern char *database_install_extension(const char *unused);

/* For subxact_run(): visits the database with that OID, and installs the extension there. */
extern void database_have_extension(void *database);

/* Creates or updates the extension, and stores the cluster's version, in the caller's transaction. It replicates no tables. */
extern void database_create_extension(void);

/* ---------- database_visit.c ---------- */

/* Runs outside a transaction, as the bootstrap superuser. May return NULL. */
typedef char *(*DatabaseVisitor) (const char *argument);

/*
 * Calls the visitor in a short-lived worker that is connected to that database,
 * and returns a copy of its result, or raises its error. Waits for a free worker
 * slot. The worker ends if the caller is canceled or exits.
 */
extern char *database_visit(DatabaseNumber database, DatabaseVisitor visitor, const char *argument);

typedef enum VisitOutcome
{
	VISIT_DONE,
	VISIT_NO_SLOT,
	VISIT_CLOSED				/* the database is gone or locked, or the worker was terminated */
} VisitOutcome;

/*
 * The same for chores, which can be repeated later. It waits only briefly for a slot, and gives
 * the slot up when another process demands one (lib/spare_workers.h). The visitor has the caller's
 * lock_timeout and quorum.commit_timeout. If the two databases differ in their encoding, the result
 * and errors have a question mark for each byte outside ASCII.
 */
extern VisitOutcome database_try_visit(DatabaseNumber database, DatabaseVisitor visitor, const char *argument, char **result);

/* Raises the error for any outcome but VISIT_DONE: 53400 or 55P03. */
extern void database_require_visit(VisitOutcome outcome);

/* A visitor that runs internal SQL in one transaction, and returns its first value. */
extern char *visit_with_sql(const char *sql);

#endif							/* PGQ_DATABASES_H */
