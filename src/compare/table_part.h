/*-------------------------------------------------------------------------
 *
 * table_part.h
 *		Reading a range of a table's key through its index.
 *
 * The background comparison reads tables that may be far larger than memory. It takes one part at a
 * time: a table or partition, or a range of its key. Keys are given as arrays in text form, under
 * fix_text_forms(). The caller has passed the door to the owner's code (lib/user_code.h).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TABLE_PART_H
#define PGQ_TABLE_PART_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

typedef struct TablePart
{
	char	   *partition;		/* its qualified name; NULL: the table itself */
	char	   *key;			/* of part_key(); NULL: read all, without an index */
	char	   *low;			/* the first key, or NULL */
	char	   *high;			/* the first key behind the range, or NULL */
} TablePart;

typedef struct PartScan PartScan;

/* The names of the key's columns, as "a, b". NULL if no index can be read in their order. */
extern char *part_key(Relation rel);

/* The key that is about that many rows behind `low`; NULL if the table ends before. */
extern char *part_find_end(Relation rel, const char *low, int rows);

/* The rows that the active snapshot sees in the range, in no particular order. */
extern PartScan *part_scan_begin(Relation rel, const TablePart *part);
extern bool part_scan_next(PartScan *scan, TupleTableSlot *slot);
extern void part_scan_end(PartScan *scan);

/* One column of a key from its text form. */
extern Datum part_read_value(Form_pg_attribute column, Datum text_form);

/* The columns of a key in text form. ERROR unless there are that many. */
extern Datum *part_split_key(const char *key, int nkeys);

#endif							/* PGQ_TABLE_PART_H */
