/*-------------------------------------------------------------------------
 *
 * async_change.h
 *		Changes of asynchronous tables: their format, and quorum.async_change,
 *		where they wait until they are merged.
 *
 * A change, in column "data" and in a batch (little-endian):
 *
 *	i64 physical, u32 logical, u32 node		its timestamp
 *	u32 table id	0 for a command, whose JSON text takes the place of the key.
 *					The highest bit is AsyncChange.moved.
 *	u32 schema		ImageLayout.schema when it was written, or 0: validate it
 *	key				zero-terminated (row_image.h)
 *	old image		all columns; none for INSERT
 *	new image		the columns that differ from the old ones; none for DELETE
 *
 * A batch is the concatenation of its changes. Their order does not affect the result. Those of one
 * transaction are adjacent and ascend by timestamp, so a lower timestamp begins
 * another transaction.
 *
 * A placeholder is a row of quorum.async_change that only carries the log row of a delayed row
 * (merge_delay.c), and is never sent. It has no images, and transaction id 0. Its timestamp has the
 * index of an entry in place of a time, so it comes before the row's real changes.
 *
 * Sessions insert into quorum.async_change while they hold the lock on the row
 * that they changed. Committed changes are updated and deleted only by the
 * holder of the merge lock (src/features/async/README.md). It is an ordinary
 * logged table: after a crash it agrees with the rows.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ASYNC_CHANGE_H
#define PGQ_ASYNC_CHANGE_H

#include "postgres.h"

#include "access/genam.h"

#include "features/async/async.h"
#include "features/async/row_image.h"
#include "node/clock/clock_shmem.h"
#include "rows/keys.h"

/* Columns of quorum.async_change (src/features/async/76_async.sql). */
enum
{
	Anum_change_timestamp = 1,
	Anum_change_row_id,
	Anum_change_xid,
	Anum_change_command,
	Anum_change_follows,
	Anum_change_data,
	Anum_change_log_row,
	Natts_change = Anum_change_log_row
};

typedef struct AsyncChange
{
	HlcTimestamp timestamp;
	uint32		table_id;
	uint32		schema;
	bool		moved;			/* either half of a change of the key */
	const char *key;
	const char *old_image;
	const char *new_image;

	/* set by merge_delay.c */
	int			transaction;	/* its number within one merge */
	HlcTimestamp delayed_as;	/* the timestamp for its row's placeholder, or zero */
} AsyncChange;

static inline bool
async_is_placeholder(const AsyncChange *change)
{
	return change->table_id != 0 && *change->old_image == '\0' && *change->new_image == '\0';
}

/* A scan of one of the extension's tables in the order of an index. */
typedef struct AsyncScan
{
	Relation	heap;
	Relation	index;
	IndexScanDesc scan;
	TupleTableSlot *slot;		/* the current row, deformed */
} AsyncScan;

#define async_scan_value(scan, attnum)	((scan)->slot->tts_values[(attnum) - 1])
#define async_scan_isnull(scan, attnum) ((scan)->slot->tts_isnull[(attnum) - 1])

/* If ranged, the index begins with a bigint, and async_scan_range() starts each pass. */
extern AsyncScan async_scan_begin(const char *index, bool ranged, Snapshot snapshot);
extern void async_scan_range(AsyncScan *scan, int64 low, int64 high);
extern bool async_scan_next(AsyncScan *scan);
extern void async_scan_end(AsyncScan *scan);

/* These begin a scan of a range, of one table's row ids, and of all placeholders, oldest first. */
extern AsyncScan async_scan_between(const char *index, int64 low, int64 high, Snapshot snapshot);

#define async_scan_table(index, table_id, snapshot) \
	async_scan_between(index, ASYNC_FIRST_ROW_ID(table_id), ASYNC_LAST_ROW_ID(table_id), snapshot)
#define async_scan_placeholders(snapshot) \
	async_scan_between("async_change_xid", InvalidTransactionId, InvalidTransactionId, snapshot)

/* Like foreach_tuple(): the scan ends when the loop is left in any way. */
#define foreach_async_row(scan, begin) \
	for (AsyncScan scan##_state [[gnu::cleanup(async_scan_end)]] = (begin), *scan = &scan##_state; \
		 async_scan_next(scan);)

/* Does the snapshot see a row in this range of the index? */
extern bool async_row_exists(const char *index, int64 low, int64 high, Snapshot snapshot);

/* Table id in the high bits, key hash in the low bits. Not unique per key. */
extern int64 async_row_id(uint32 table_id, const char *key);

#define ASYNC_FIRST_ROW_ID(table_id)	((int64) ((uint64) (table_id) << 32))
#define ASYNC_LAST_ROW_ID(table_id)		(ASYNC_FIRST_ROW_ID(table_id) | PG_UINT32_MAX)

/* Parses a bytea of changes, of which it makes a copy. ERROR if it is malformed. */
extern AsyncChange *async_changes_parse(Datum data, int *count);

/*
 * Inserts a change with a new timestamp. layout and the values are NULL for a
 * command. An UPDATE that has changed no value is ignored. Returns its size.
 */
extern Size async_change_record(int64 row_id, CommandId command, const ImageLayout *layout, const char *key,
								const char **old_values, const char **new_values, bool moved);

/*
 * The row's newest change was made before that command of this transaction began. Puts what
 * has happened to the row since then behind it. That starts with a change by this command or a
 * higher one, but can go on with lower ones, within which it has run.
 */
extern void async_changes_postpone(int64 row_id, const char *key, CommandId from);

/* Inserts a placeholder for the row. */
extern void async_placeholder_insert(int64 row_id, const char *key, HlcTimestamp timestamp,
									 bool moved, bytea *log_row);

/* Replaces the scan's current change with one that has this log_row. */
extern void async_change_set_log_row(AsyncScan *scan, bytea *image);

/* Replaces it with one that every member validates, whatever the table's columns are. */
extern void async_change_mark(AsyncScan *scan);

/* The applied index from before the merge worker has read the batch that it submits. */
extern uint64 async_batch_read_at;

extern int	quorum_max_unsent_kb;

/* In kB, as quorum.max_unsent counts it. */
extern int64 async_changes_size(void);

/* The word of the oldest pending change of a row that the snapshot shows, or PG_UINT64_MAX. */
extern HlcWord async_oldest_pending(Snapshot snapshot);

/* Is this process the merge worker? */
extern bool async_is_merge_worker;

/* merge_delay.c: from now on, the merge does not wait for the row locks of running transactions. */
extern void merge_delay_stop_waiting(void);

/* async_update.c: a member of Feature */
extern void async_check_updates(Query *query);

/* async_capture.c: the layout of an asynchronous table, as long as its plan is valid. */
extern ImageLayout *async_layout(RelPlan *plan);

/* async_capture.c: members of Feature */
extern void async_after_utility(Node *stmt, bool failed);
extern void async_transaction_end(bool is_commit);

/* async_capture.c; the second one before a statement changes a synchronous table */
extern void async_capture(RelPlan *plan, TupleTableSlot *old_row, TupleTableSlot *new_row, CommandId command);
extern void async_check_late_changes(Oid relid, Snapshot snapshot);

/* async_quota.c */
extern void async_quota_define_settings(void);

/* This session has just stored a change of that size; ERROR if the table's owner has too much. */
extern void async_quota_charge(Oid relid, Size change_size);

#endif							/* PGQ_ASYNC_CHANGE_H */
