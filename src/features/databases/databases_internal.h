/*-------------------------------------------------------------------------
 *
 * databases_internal.h
 *		What the files of this feature share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DATABASES_INTERNAL_H
#define PGQ_DATABASES_INTERNAL_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "executor/execdesc.h"
#include "nodes/parsenodes.h"

#include "node/chore.h"
#include "node/databases/databases.h"
#include "rows/log_command.h"

/* databases_are_all() is true in every mode but DATABASES_HOME. */
typedef enum DatabasesMode
{
	DATABASES_HOME,
	DATABASES_FOUNDING,
	DATABASES_ALL,
	DATABASES_RELEASING
} DatabasesMode;

/* ---------- mode.c ---------- */

extern const LogCommandInfo set_databases_command;

extern void mode_shmem_init(void);

extern DatabasesMode mode_current(void);
extern const char *mode_name(DatabasesMode mode);

/* When founding began; 0 if that was before the server's start. */
extern TimestampTz mode_founding_began(void);

/* In a transaction of the home database. Reads the row. */
extern DatabasesMode mode_stored(void);

/* In home's apply worker: tells this server's processes. */
extern void mode_publish(DatabasesMode mode);

/* Changes the mode through the log, and returns when this member has applied that. */
extern void mode_change(DatabasesMode mode);

/* ---------- clients.c ---------- */

/* Ends the sessions of further databases that have begun until then, and waits for their exit. */
extern void clients_close(TimestampTz until);

extern void clients_before_query(QueryDesc *query, int eflags);
extern void clients_before_utility(Node *stmt);

/* ---------- founding.c ---------- */

/* Raises an error that names all that keeps the databases from being replicated. Changes nothing. */
extern void founding_check(void);

/* Leads from DATABASES_FOUNDING to DATABASES_ALL. Can be repeated. */
extern void founding_finish(void);

/* ---------- releasing.c ---------- */

/* Leads from DATABASES_RELEASING to DATABASES_HOME. Can be repeated. */
extern void releasing_finish(void);

/* In home's apply worker, when the row is gone and the further databases have yet to follow. */
extern void releasing_without_log(void);

/* A copy of a member's database has tables that claim to be replicated. This makes them ordinary. */
extern void releasing_of_copies(void);

/* Notes that this transaction ends the cluster on this server. */
extern void releasing_note_due(void);

/* After the commit of such a transaction: waits until the further databases are released. */
extern void releasing_await(bool is_commit);

/* ---------- set_databases.c ---------- */

/* In the founder of a cluster: before the cluster exists, and after its writer has been chosen. */
extern void set_databases_check_founder(void);
extern void set_databases_of_founder(void);

/* In the maintenance worker: has a worker finish a change that was interrupted. */
extern bool set_databases_plan_resume(ChoreRun *run);
extern void set_databases_resume(void);

/* ---------- update.c ---------- */

extern void update_check_order(const AlterExtensionStmt *stmt);

#endif							/* PGQ_DATABASES_INTERNAL_H */
