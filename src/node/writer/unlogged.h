/*-------------------------------------------------------------------------
 *
 * unlogged.h
 *		Emptying unlogged tables after a change of writer, in each database before it is used.
 *
 * A further database can be reset only by a visit, and a take-over cannot afford hundreds of those.
 * So a change of writer only notes that these databases are "stale". The first statement in a stale
 * database waits until a visit has reset it, and the maintenance worker resets those that no client
 * asks for. The home database needs no visit, and is never stale.
 *
 * The note is an empty file for each database, since unlogged rows outlast a clean restart. Only
 * the writer worker notes all databases, and only while this member is not admitted. A visit
 * removes the file when it has finished, so a crash at any point can only cause a second reset. No
 * row is lost by that, since no session writes in a database while it is stale.
 *
 * Shared state is one atomic counter, which rises after files have been created. A session looks
 * for its database's file only when it has not yet seen the counter's value.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_UNLOGGED_H
#define PGQ_UNLOGGED_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "node/chore.h"

/* ---------- unlogged.c ---------- */

/* Resets this database, outside a transaction. It calls `progress`, if given, for each relation. */
extern void unlogged_reset(void (*progress) (void));

/* ---------- stale_databases.c ---------- */

extern void stale_databases_shmem_init(void);

/* Durably notes that the databases with these OIDs are stale. */
extern void stale_databases_note(const List *databases);

/* In the transaction of CREATE DATABASE: a copy has the unlogged rows of its template. */
extern void stale_database_note_copy(Oid copy, Oid template);

/* Resets a stale database by a visit. False: the database cannot be entered just now. */
extern bool stale_database_reset(Oid database);

/*
 * In a session: returns when its database is not stale. A reader's queries cannot use unlogged
 * tables, so the second function does nothing on a reader.
 */
extern void stale_database_await_reset(void);
extern void stale_database_await_reset_unless_reader(void);

/* The chore that resets one stale database in each run. */
extern bool stale_databases_plan(ChoreRun *run);
extern void stale_databases_reset_next(ChoreRun *run);

#endif							/* PGQ_UNLOGGED_H */
