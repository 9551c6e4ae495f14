/*-------------------------------------------------------------------------
 *
 * lock_tables.h
 *		C definitions for the tables of src/features/lock/sql/40_lock.sql.
 *
 * Sessions read them; only the apply worker writes them (lock_apply.c). For
 * speed we use the catalog access routines rather than SPI.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOCK_TABLES_H
#define PGQ_LOCK_TABLES_H

#include "postgres.h"

#include "features/lock/machine/lockstate.h"
#include "lib/tuple_scan.h"

typedef enum LockTable
{
	LOCK_GRANT,
	LOCK_MEMORY,
	LOCK_LEASE,
	LOCK_LOSS,
	LOCK_LOSER					/* from version 1.4 on */
} LockTable;

/* lock_grant and lock_memory begin alike */
#define Anum_key			1
#define Anum_key_type		2
#define Anum_token			3
#define Anum_mode			4

#define Anum_grant_node		5
#define Anum_grant_incarnation		6
#define Anum_grant_session	7
#define Anum_grant_pid		8
#define Anum_grant_lease	9
#define Anum_grant_request_node 10
#define Anum_grant_request_incarnation 11
#define Anum_grant_request_counter 12
#define Anum_grant_max_hold	13
#define Anum_grant_delay	14
#define Anum_grant_lease_time 15
#define Anum_grant_count	16
#define Anum_grant_acquired	17
#define Anum_grant_role		18
#define Natts_grant			18

#define Anum_memory_released 5
#define Anum_memory_released_at 6
#define Natts_memory		6

#define Anum_lease_id		1
#define Anum_lease_index	2
#define Anum_lease_ttl		3
#define Anum_lease_node		4
#define Anum_lease_incarnation		5
#define Anum_lease_pid		6
#define Anum_lease_opened	7
#define Anum_lease_name		8
#define Anum_lease_role		9
#define Natts_lease			9

#define Anum_loss_index		1
#define Anum_loss_n			2
#define Anum_loss_key		3
#define Anum_loss_key_type	4
#define Anum_loss_token		5
#define Anum_loss_mode		6
#define Anum_loss_node		7
#define Anum_loss_pid		8
#define Anum_loss_lease		9
#define Anum_loss_cause		10
#define Anum_loss_at		11
#define Anum_loss_role		12
#define Anum_loss_reason	13
#define Natts_loss			13

/* _lock_loser begins like lock_loss */
#define Anum_loser_role		3
#define Natts_loser			3

extern Relation lock_table_open(LockTable table, LOCKMODE mode);

/* The index of the primary key, or of lock_memory.released. */
extern Oid	lock_table_index(LockTable table);
extern Oid	lock_memory_order_index(void);

/* Scans for foreach_tuple(): of all rows, or of those with these first columns of the key. */
#define lock_scan_all(table) lock_scan(table, AccessShareLock, NULL)
#define lock_scan(table, mode, snapshot, ...) \
	lock_scan_begin(table, mode, snapshot, SCAN_KEYS(__VA_ARGS__))

extern TupleScan lock_scan_begin(LockTable table, LOCKMODE mode, Snapshot snapshot,
								 const ColumnValue *is);

/* The rows of one key in lock_grant or lock_memory, and the row of one grant or lease. */
#define lock_scan_key(table, mode, type, key, len, ...) \
	lock_scan(table, mode, NULL, \
			  {Anum_key, F_TEXTEQ, PointerGetDatum(lock_key_to_text(type, key, len))}, \
			  {Anum_key_type, F_INT2EQ, Int16GetDatum(type)} __VA_OPT__(,) __VA_ARGS__)
#define lock_scan_grant(mode, type, key, len, token) \
	lock_scan_key(LOCK_GRANT, mode, type, key, len, {Anum_token, F_INT8EQ, UInt64GetDatum(token)})
#define lock_scan_lease(mode, id) \
	lock_scan(LOCK_LEASE, mode, NULL, {Anum_lease_id, F_UUID_EQ, PointerGetDatum(id)})

/* The row of _lock_loser for the current row of lock_loss, if there is one. */
#define lock_scan_loser(mode, loss, snapshot) \
	lock_scan(LOCK_LOSER, mode, snapshot, \
			  {Anum_loss_index, F_INT8EQ, tuple_value(loss, Anum_loss_index)}, \
			  {Anum_loss_n, F_INT4EQ, tuple_value(loss, Anum_loss_n)})

/* A key as the tables and messages show it, and back to what the log has. */
extern text *lock_key_to_text(uint8 key_type, const char *key, Size len);
extern char *lock_key_from_text(uint8 key_type, text *shown, uint16 *len);

extern int64 lock_row_int(const TupleScan *row, int attnum);

/* What lock_grant and lock_memory say about a token, and about the other grants of its key. */
typedef struct LockStanding
{
	bool		found;			/* a grant of this key and token */
	bool		exclusive;
	uint64		newest;			/* of any mode, 0: none known */
	uint64		newest_exclusive;
} LockStanding;

extern LockStanding lock_standing_of(uint8 key_type, const char *key, Size len, uint64 token);

#endif							/* PGQ_LOCK_TABLES_H */
