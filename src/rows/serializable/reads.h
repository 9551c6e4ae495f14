/*-------------------------------------------------------------------------
 *
 * reads.h
 *		What a SERIALIZABLE transaction has read and changed.
 *
 * All of it is private to the process, and lives until the transaction ends.
 * Rolling back to a savepoint removes nothing: what was read is still known.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_READS_H
#define PGQ_READS_H

#include "postgres.h"

#include "access/sdir.h"
#include "access/skey.h"
#include "access/sysattr.h"
#include "executor/execdesc.h"
#include "nodes/bitmapset.h"
#include "nodes/primnodes.h"
#include "pgtime.h"
#include "utils/rel.h"

typedef struct KeyArray
{
	uint64	   *keys;
	int			n;
	int			size;
} KeyArray;

/* A replicated table, with all its partitions. */
typedef struct UsedTable
{
	uint32		table_id;
	Oid			relid;			/* the root */

	KeyArray	read_keys;		/* empty: not read */
	List	   *scans;			/* of NotedScan */
	List	   *whole_scans;	/* those among them without conditions */
	bool		repeatable;		/* the scans are all that was read, and their
								 * relations are still locked and unaltered */
	SubTransactionId last_subxact;	/* the highest that has read it */
	int			running;		/* scans are fetching a row, or have failed to */

	KeyArray	marks;
	bool		marked_whole;	/* in place of the marks */
} UsedTable;

/* Which changes of its rows can alter the outcome of a scan. An UPDATE is both. */
#define ROWS_VANISH		0x01
#define ROWS_APPEAR		0x02
#define ROWS_ANY_CHANGE	(ROWS_VANISH | ROWS_APPEAR)

typedef struct SortColumn
{
	AttrNumber	attnum;
	Oid			operator;
	Oid			collation;
	bool		nulls_first;
} SortColumn;

/*
 * A scan of one relation, as far as it can be repeated without its query. It may
 * find more rows than the query did. In the conditions, Param number n stands
 * for element n of a pass's values.
 */
typedef struct NotedScan
{
	UsedTable  *table;
	Oid			relid;
	Oid			indexid;		/* or InvalidOid */
	ScanDirection direction;
	List	   *index_conditions;	/* as IndexScan.indexqual */
	const pg_tz *time_zone;		/* on which they depend, or NULL */
	List	   *filter;
	Bitmapset  *columns;		/* attribute numbers of those that it uses */
	int			depends_on;		/* ROWS_... */
	List	   *order;			/* of SortColumn, if a Sort gets its rows */
	List	   *passes;			/* of ScanPass */
} NotedScan;

static inline bool
time_zone_has_changed(const NotedScan *scan)
{
	return scan->time_zone != NULL && scan->time_zone != session_timezone;
}

/* One execution of a scan. It has read all its rows, unless one of the last three is set. */
typedef struct ScanPass
{
	List	   *values;			/* of Const; NULL where it is not known */
	ItemPointerData last_row;	/* it stopped here, in the order of a B-tree */
	List	   *last_sorted;	/* of Const: its Sort stopped at these values */
	bool		stopped;		/* it stopped, and its order is arbitrary */
} ScanPass;

/* ---------- reads.c ---------- */

extern List *used_tables;		/* of UsedTable */

extern MemoryContext reads_context(void);
extern void reads_forget(void);
extern void key_array_add(KeyArray *array, uint64 key);

/* The number of a synchronous table of users, or of its root; otherwise 0. */
extern uint32 reads_table_id(Relation rel);
extern UsedTable *reads_table(uint32 table_id);

/* The transaction relies on the table's definition, and its set of partitions. */
extern UsedTable *reads_use_table(uint32 table_id);

/* Whatever is read from this relation will be noted. */
extern void reads_cover(Oid relid);
extern bool reads_are_covered(Oid relid);

/* Beyond this, only reads_add_whole() is to be used. */
extern bool reads_are_full(void);

/* The caller adds conditions, in reads_context(), and then passes. The values are copied. */
extern NotedScan *reads_add_scan(Relation rel, const Bitmapset *columns, int depends_on);
extern ScanPass *reads_add_pass(NotedScan *scan, Relation rel, List *values);

extern void reads_add_whole(Relation rel, const Bitmapset *columns, int depends_on);

/* Any row and column may have been read, in a way that cannot be repeated. */
extern void reads_add_unknown(uint32 table_id);

/* The rows that have these values in the leading columns of a B-tree. *scan is NULL at first. */
extern void reads_add_lookup(NotedScan **scan, Relation rel, Relation index, List *values,
							 const Bitmapset *columns, int depends_on);

/* Sets of attribute numbers. The Vars of the expression are those with this varno. */
extern Bitmapset *columns_all(Relation rel);
extern Bitmapset *columns_add_expression(Bitmapset *columns, Relation rel, Node *expression, int varno);
extern Bitmapset *columns_add_index(Bitmapset *columns, Relation rel, Relation index);

/* Detoasted; it may point into the slot. */
extern Const *column_value(TupleTableSlot *row, AttrNumber attnum);

/* ---------- ranges.c ---------- */

extern void ranges_read(const NotedScan *scan, Relation rel, List *values);
extern void ranges_read_table(UsedTable *table);
extern void ranges_mark(UsedTable *table, Relation rel, TupleTableSlot *old_row, TupleTableSlot *new_row);

/* ---------- scans.c, on_conflict.c: after ExecutorStart ---------- */

extern void scans_watch(QueryDesc *query);
extern void on_conflict_watch(QueryDesc *query);

/* ---------- conditions.c ---------- */

/* When the expression behind a Param of a NotedScan can be evaluated without a new error or effect. */
typedef enum Availability
{
	AVAILABLE_ALWAYS,
	AVAILABLE_WITH_SCAN,		/* the index has evaluated it */
	AVAILABLE_WITH_ROW			/* the filter has, if a row has passed it */
} Availability;

typedef struct ScanValue
{
	Expr	   *expression;
	Availability availability;
	ScanKey		key;			/* has its result, or NULL */
	ExprState  *state;			/* set when it is first needed */
} ScanValue;

/*
 * A plan's condition for a NotedScan, or NULL if it cannot be repeated. It shares parts
 * with the plan. Appends to *values, a list of ScanValue. in_pieces: the client may run other
 * statements between two rows. key: the one that the executor has made of an index
 * condition, or NULL for a filter.
 */
extern Node *conditions_convert(Node *clause, List **values, ScanKey key, bool in_pieces);

/* The conditions with these Consts for their Params, but for those whose values are not known. */
extern List *conditions_bind(const List *conditions, List *values);

/* ---------- repeat.c ---------- */

/* Do the table's scans find the same with the latest snapshot as with the transaction's? */
extern bool repeat_finds_the_same(const UsedTable *table);

#endif							/* PGQ_READS_H */
