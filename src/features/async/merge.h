/*-------------------------------------------------------------------------
 *
 * merge.h
 *		The three-way merge of one change into one row. Plain C.
 *
 * The result depends on the arguments alone, so members that merge the same
 * changes in the same order arrive at the same rows and the same conflicts.
 * test/unit/merge runs this code against a model, without a server.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MERGE_H
#define PGQ_MERGE_H

#include <stddef.h>

#include "lib/hlc.h"

/*
 * The text of each column, NULL for SQL's NULL. Equal values have equal text.
 * A null pointer in place of the array means that there is no row.
 */
typedef const char **MergeValues;

typedef enum MergeMethod
{
	MERGE_LATEST,
	MERGE_COUNTER,
	MERGE_SET,
	MERGE_GREATEST,
	MERGE_LEAST
} MergeMethod;

/* Timestamps are zero once every member has seen the write. */
typedef struct MergeRow
{
	MergeValues values;			/* replaced by a merge, never modified */
	HlcTimestamp *written;		/* per column */
	HlcTimestamp deleted;		/* the tombstone */
} MergeRow;

typedef struct MergeChange
{
	MergeValues old_values;		/* what the writer saw; NULL for INSERT */
	MergeValues new_values;		/* NULL for DELETE */
	HlcTimestamp timestamp;
	bool		stale;			/* it may be concurrent with writes that have
								 * no timestamp, and loses every conflict */
	bool		moved;			/* the row goes to or comes from another key */
} MergeChange;

typedef struct MergeConflict
{
	const char *kind;			/* as in quorum.conflicts */
	MergeValues kept;
	MergeValues lost;
	MergeValues base;
	const bool *columns;		/* which are in conflict; NULL: the whole row */
	HlcTimestamp kept_timestamp;
	HlcTimestamp lost_timestamp;
} MergeConflict;

/* An element of an array (with an empty value), or a key of an object. */
typedef struct MergeElement
{
	const char *key;			/* may be NULL */
	const char *value;
} MergeElement;

/* What the merge has to know about a table and its data types. */
typedef struct MergeRules
{
	int			ncolumns;
	MergeMethod *methods;
	void	   *arg;			/* passed to the callbacks */

	/* Zeroed memory, which the caller of merge_change() releases. */
	void	   *(*alloc) (size_t size);

	/* value + plus - minus; no argument is NULL */
	const char *(*add) (const char *value, const char *plus, const char *minus);
	int			(*compare) (void *arg, int column, const char *a, const char *b);

	/* Returns the number of elements, or -1 if the value is not a set. */
	int			(*split) (void *arg, int column, const char *value, MergeElement **elements);
	const char *(*join) (void *arg, int column, const MergeElement *elements, int n);

	/* Returns the values as the table would store them, or NULL if it cannot. */
	MergeValues (*validate) (void *arg, MergeValues values);
} MergeRules;

typedef void (*MergeReport) (void *arg, const MergeConflict *conflict);

/* report, unless NULL, is called for each conflict. */
extern void merge_change(const MergeRules *rules, MergeRow *row, const MergeChange *change,
						 MergeReport report);

extern bool merge_values_equal(const MergeRules *rules, MergeValues a, MergeValues b);

#endif							/* PGQ_MERGE_H */
