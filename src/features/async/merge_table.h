/*-------------------------------------------------------------------------
 *
 * merge_table.h
 *		An asynchronous table while changes are merged into it. Private to
 *		src/features/async and to the process.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MERGE_TABLE_H
#define PGQ_MERGE_TABLE_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "features/async/async_change.h"
#include "rows/capture.h"
#include "lib/internal_sql.h"
#include "features/async/merge.h"

/* Parallel to ImageLayout.columns. */
typedef struct MergeColumn
{
	Form_pg_attribute att;
	Oid			type;			/* the base type of a domain */
	int32		typmod;
	FmgrInfo	input;
	Oid			ioparam;
	void	   *domain_cache;
	List	   *former_names;
} MergeColumn;

/* The log entry whose batch is merged. */
typedef struct MergeEntry
{
	int64		index;
	HlcTimestamp timestamp;
	uint32		node_id;
	int			nconflicts;		/* recorded so far */
} MergeEntry;

typedef struct MergeTable
{
	uint32		table_id;
	bool		asynchronous;	/* false: no longer; the changes are late ones */
	HlcTimestamp since;			/* when it last became asynchronous */
	bool		has_function;
	bool		has_evaluated;	/* code or names, which depend on the catalog */
	bool		may_differ;		/* from other members', after this merge */
	char	   *obstacle;		/* why changes cannot be merged, or NULL */

	Relation	rel;
	ImageLayout *layout;
	MergeColumn *columns;
	MergeRules	rules;
	SavedRole	caller;			/* to be restored */

	EState	   *estate;
	ResultRelInfo *target;
	ResultRelInfo *constraints; /* and generated columns; NULL until needed */
	EState	   *constraints_estate; /* has its memory */
	const char *index_error;	/* why its indexes are not open, or NULL */
	Relation	primary_key;	/* NULL only with an obstacle */
	ScanKeyData scan_keys[INDEX_MAX_KEYS];
	TupleTableSlot *old_slot;	/* the locked row; holds no buffer pin */
	TupleTableSlot *new_slot;
	bool		row_has_moved;	/* the batch gives the current row another key */

	/* for conflicts */
	MergeEntry *entry;
	const char *key;			/* of the current row */
} MergeTable;

/* merge_table.c */

/* Runs as the table's owner until it is closed. NULL: dropped or removed. Closing marks this member if it may differ. */
extern MergeTable *merge_table_open(uint32 table_id, LOCKMODE lockmode);
extern void merge_table_close(MergeTable *table);

/* By its current or a former name; -1 if it was dropped. */
extern int	merge_table_column(const MergeTable *table, const char *name, int guess);

/* The value of column i that has this text. */
extern Datum merge_table_input(MergeTable *table, int i, const char *str);

/* Columns that the image lacks come from "others", if not NULL. */
extern MergeValues merge_table_read_image(const MergeTable *table, const char *image, MergeValues others);

/* Converts a change to the current schema. Returns why that is impossible, or NULL. */
extern const char *merge_table_decode(MergeTable *table, const AsyncChange *from, MergeChange *to);

/* Do today's constraints forbid a change that merge_table_decode() would copy as it is? */
extern bool merge_table_forbids(MergeTable *table, const AsyncChange *change);

/* The key as this server writes it: another major may quote the names in it otherwise. */
extern const char *merge_table_own_key(MergeTable *table, const char *key);

/* Fills scan_keys. False if it is from before the primary key was changed. */
extern bool merge_table_read_key(MergeTable *table, const char *key);

/* Locks the row with this key and returns it, or NULL. */
extern MergeValues merge_table_lock_row(MergeTable *table, const char *key);

/* The same without a lock: the row's last committed version. */
extern MergeValues merge_table_read_row(MergeTable *table, const char *key);

/* Would storing a row with this key wait for a transaction that precedes that one? */
extern bool merge_table_row_is_locked(MergeTable *table, const char *key, TransactionId before);

/* Replaces what merge_table_lock_row() has just returned. Fires no triggers. */
extern void merge_table_write_row(MergeTable *table, MergeValues locked, MergeValues values);

/*
 * For a member whose table may show the change already, and so will not be written: throws
 * what merge_table_write_row() throws on the others.
 */
extern void merge_table_rehearse(MergeTable *table, MergeValues log_row, MergeValues values);

/* Then, if it was not written: gives it the generated columns that the others have computed. */
extern void merge_table_regenerate(MergeTable *table, const char *key, MergeValues log_row, MergeValues values);

/*
 * Runs the function in a subtransaction. Returns the message of an error that the
 * data has caused, or NULL; transient errors are thrown.
 */
extern const char *merge_try(MergeTable *table, void (*function) (void *arg), void *arg);

/* Between the rows of one merge_try(): each gets quorum.max_evaluation_time. */
extern void merge_restart_time_limit(void);

/* merge_delay.c */

/* Returns the batch's changes and all placeholders, and numbers their transactions. */
extern AsyncChange *merge_delay_add_placeholders(const AsyncChange *batch, int *count);

/* Sets delayed_as in those changes, which must be sorted by table and key. */
extern void merge_delay_choose(AsyncChange *changes, int count, int64 entry, LOCKMODE lockmode);

/* merge_types.c */
extern void merge_types_install(MergeRules *rules);
extern bool merge_type_is_number(Oid type);

/* By name, or the type's own for NULL. MERGE_LATEST if the method does not fit the type. */
extern MergeMethod merge_type_method(Oid type, const char *name);

/* Appends to the comma-separated pairs of a JSON object. */
extern void merge_json_append(StringInfo pairs, const char *key, const char *json);

/* merge_conflict.c */
extern void merge_conflict_record(void *table, const MergeConflict *conflict);
extern void merge_conflict_reject(MergeTable *table, const AsyncChange *change, const char *reason);

#endif							/* PGQ_MERGE_TABLE_H */
