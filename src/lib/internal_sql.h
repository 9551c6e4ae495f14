/*-------------------------------------------------------------------------
 *
 * internal_sql.h
 *		Running the extension's own SQL safely.
 *
 * Between internal_sql_begin() and internal_sql_end() SPI is connected and statements run
 *	- as the bootstrap superuser, or as the role given to internal_sql_begin_as();
 *	- with search_path = pg_catalog, pg_temp. Without pg_temp at its end the
 *	  temporary schema would be searched first, and the caller's temporary tables,
 *	  views and domains would take the place of catalog ones;
 *	- as a security-restricted operation: user code that still runs
 *	  (a trigger, a function of an index) cannot leave anything behind in the
 *	  session that runs later with the session's own rights.
 *
 * Any statement on a table of a user runs as its owner, a mere SELECT too:
 * internal_sql_begin_as() passes the door of user_code.h.
 *
 * What a statement has changed is visible afterwards, since SPI advances the command counter.
 *
 * The caller's privileges must have been checked. After an error the abort of
 * the (sub)transaction restores everything.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_INTERNAL_SQL_H
#define PGQ_INTERNAL_SQL_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/pg_type_d.h"
#include "nodes/pg_list.h"
#include "utils/builtins.h"
#include "utils/snapshot.h"

#include "storage/lockdefs.h"

#include "lib/user_code.h"

extern void internal_sql_begin(SavedRole *saved);
extern void internal_sql_begin_as(SavedRole *saved, Oid role);
extern void internal_sql_end(const SavedRole *saved);

/* Is there a row that is visible now? Partitions count, inheritance children do not. Runs no user code. */
extern bool internal_sql_has_rows(Oid relid);

/*
 * A copy of the first row that has this OID in its first column, or NULL. Without an index the
 * table is scanned, and without a snapshot the catalog snapshot is used.
 */
extern HeapTuple internal_sql_find_row(Oid relid, Oid index, Snapshot snapshot, Oid object);

/* Deletes those rows; true if there were any. Unlike DELETE, it fires no trigger and needs no replica identity. */
extern bool internal_sql_delete_rows(Oid relid, LOCKMODE mode);

/*
 * ERROR unless SPI's result is `expected` (SPI_OK_...). The plan of a statement that
 * has parameters is kept for the life of the process, by its text: that must
 * determine their types, and should not vary much.
 */
extern void internal_sql_run(const char *sql, int nargs, Oid *types, Datum *values,
							 const char *nulls, int expected);

/* A query under the active snapshot. */
extern void internal_sql_read(const char *sql, int nargs, Oid *types, Datum *values);

/* A query that sees what is committed now, whatever the isolation level. */
extern void internal_sql_read_latest(const char *sql, int nargs, Oid *types, Datum *values);

/* Any statement, whose text may vary. */
extern void internal_sql_execute(const char *sql);
extern void internal_sql_execute_latest(const char *sql);	/* sees what is committed now */

/* A column of the last result, counted from 1, in SPI's memory; NULL if null or no row. */
extern char *internal_sql_text(uint64 row, int column);

/*
 * Local SQL in a transaction, as superuser and with nothing but pg_catalog in the
 * search_path. The result's first value, or NULL.
 */
extern char *internal_sql_get_result(const char *sql);

typedef struct SqlArg
{
	Oid			type;
	Datum		value;
	bool		is_null;		/* only in results: see result_row.h */
} SqlArg;

#define SQL_ARG(type, datum)	((SqlArg) {type, datum})
#define SQL_BOOL(value)			((SqlArg) {BOOLOID, BoolGetDatum(value)})
#define SQL_INT4(value)			((SqlArg) {INT4OID, Int32GetDatum(value)})
#define SQL_INT8(value)			((SqlArg) {INT8OID, Int64GetDatum(value)})
#define SQL_OID(value)			((SqlArg) {OIDOID, ObjectIdGetDatum(value)})
#define SQL_TEXT(string)		((SqlArg) {TEXTOID, CStringGetTextDatum(string)})

/*
 * One statement as superuser, with any SQL_...() as its parameters; it needs no internal_sql_begin().
 * Like a catalog lookup, it sees what is committed now at any isolation level. Volatile functions in it do not.
 * These return the first column as text, in the caller's memory: of all rows, or of the first (NULL if none).
 */
#define internal_sql_column(sql, ...) internal_sql_column_with(sql, (const SqlArg[]) {{0}, ##__VA_ARGS__, {0}} + 1)
#define internal_sql_value(...) internal_sql_first(internal_sql_column(__VA_ARGS__))

/* The same for all columns: each element of the list is an array of strings. */
#define internal_sql_rows(sql, ...) \
	internal_sql_rows_with(sql, (const SqlArg[]) {{0}, ##__VA_ARGS__, {0}} + 1)

extern List *internal_sql_rows_with(const char *sql, const SqlArg *args);
extern List *internal_sql_column_with(const char *sql, const SqlArg *args);
extern char *internal_sql_first(const List *column);

/*
 * The same for one frequent statement without parameters, whose plan is to be kept for the life of
 * the process. Its text must be a constant.
 */
extern List *internal_sql_kept_column(const char *sql);

#define internal_sql_kept_value(sql) internal_sql_first(internal_sql_kept_column(sql))

/* The first column as a list of OIDs, or of other numbers that fit one. */
#define internal_sql_oids(...) internal_sql_as_oids(internal_sql_column(__VA_ARGS__))
#define internal_sql_kept_oids(sql) internal_sql_as_oids(internal_sql_kept_column(sql))

extern List *internal_sql_as_oids(const List *column);

/* What a function such as pg_get_indexdef returns for that object; "" for NULL. Needs no internal_sql_begin(). */
extern char *internal_sql_call_text(const char *function, Oid object);

#endif							/* PGQ_INTERNAL_SQL_H */
