/*-------------------------------------------------------------------------
 *
 * database_sessions.h
 *		Getting a database for oneself, to copy, rename or drop it.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DATABASE_SESSIONS_H
#define PGQ_DATABASE_SESSIONS_H

#include "postgres.h"

typedef enum DatabaseUse
{
	DATABASE_TO_COPY,
	DATABASE_TO_CHANGE,
	DATABASE_TO_CHANGE_BY_FORCE
} DatabaseUse;

/*
 * These two functions lock the database for the rest of the transaction, and leave no other process in it.
 *
 * database_await_vacancy() is for a client's statement. As on one server, other clients get five
 * seconds to leave, and then cause 55006. All entries of the database are applied when it returns.
 * It returns false if the name has ceased to mean that database, which is then not locked.
 *
 * database_end_sessions() is for what the cluster has decided, and ends all sessions.
 */
extern bool database_await_vacancy(Oid database, const char *name, DatabaseUse use);
extern void database_end_sessions(Oid database, DatabaseUse use);

/*
 * Asks for the database's apply worker when this transaction has released its locks. That worker
 * installs a missing extension, and resumes index jobs.
 */
extern void database_start_worker_later(Oid database);
extern void databases_locks_released(void);

/* Raises PostgreSQL's error if this server has a prepared transaction in the database. */
extern void database_refuse_if_prepared(Oid database, DatabaseUse use);

#endif							/* PGQ_DATABASE_SESSIONS_H */
