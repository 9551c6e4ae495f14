/*-------------------------------------------------------------------------
 *
 * local_database.h
 *		Creating, renaming and dropping a database on this server alone.
 *
 * These functions need a transaction, and take effect when that commits. They make no entry, and
 * check no privileges.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCAL_DATABASE_H
#define PGQ_LOCAL_DATABASE_H

#include "postgres.h"

/* The OIDs that the writer draws. Few servers count that far, and they fit a signed integer. */
#define FIRST_DRAWN_DATABASE_OID	((Oid) 1 << 30)

/*
 * An expression of a row d of pg_database, for any major version: the options of CREATE DATABASE
 * that give a new database its encoding and locale.
 */
#define DATABASE_LOCALE_OPTIONS \
	"format('TEMPLATE template0 ENCODING %L LC_COLLATE %L LC_CTYPE %L LOCALE_PROVIDER ', " \
	"pg_encoding_to_char(d.encoding), d.datcollate, d.datctype) || " \
	"format(CASE d.datlocprovider WHEN 'i' THEN 'icu ICU_LOCALE %L' WHEN 'b' THEN 'builtin BUILTIN_LOCALE %L' ELSE 'libc' END, " \
	"coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale')) || " \
	"coalesce(' ICU_RULES ' || quote_literal(to_jsonb(d)->>'daticurules'), '')"

/*
 * These three end the sessions of the database or its template. The options are those of CREATE
 * DATABASE, as text; a tablespace that this server lacks is left out. The caller is a superuser.
 */
extern void database_create_here(Oid database, const char *name, const char *options);
extern void database_rename_here(Oid database, const char *name);
extern void database_drop_here(Oid database);

/* Raises the error that database_create_here() would, if that can be known without copying. */
extern void database_try_creation(Oid database, const char *name, const char *options);

/* Outside a transaction: removes the files of dropped databases, and those of creations that did not commit. */
extern void databases_remove_leftovers(void);

/* Has no user stored anything in the current database? */
extern bool database_is_empty(void);

struct CreatedbStmt;

/* After that statement: the new database is stale if its template is (node/writer/unlogged.h). */
extern void database_pass_on_staleness(const struct CreatedbStmt *stmt);

/* ---------- for this folder ---------- */

extern const char *database_template_of(const struct CreatedbStmt *stmt);

/* PostgreSQL's checks of that statement, up to the one for other sessions, as the current role. */
extern void database_check_creation(const struct CreatedbStmt *stmt, const char *query);

/* Locks the OID for a new database, and removes what a former one has left under it. */
extern void database_claim_oid(Oid database);

/* The changes of the catalog by database_rename_here() and database_drop_here(). */
extern void database_set_name(Oid database, const char *name);
extern void database_mark_dropped(Oid database);

/* Has database_mark_dropped() marked the database? */
extern bool database_is_dropped(Oid database);

/* These remove the row and the files of one such database, or of all. That cannot be rolled back. */
extern void database_remove(Oid database);
extern void databases_remove_dropped(void);

/* Raises an error for a name that a later drop may need. */
extern void database_refuse_reserved_name(const char *name);

#endif							/* PGQ_LOCAL_DATABASE_H */
