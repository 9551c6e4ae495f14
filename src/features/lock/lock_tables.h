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

#include "access/genam.h"
#include "lib/stringinfo.h"
#include "utils/rel.h"

#include "features/lock/machine/lockstate.h"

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

/* Rows of one key; in lock_grant or lock_memory. */
extern SysScanDesc lock_scan_key(Relation rel, LockTable table, uint8 key_type, Datum key_text);
extern SysScanDesc lock_scan_token(Relation rel, LockTable table, uint8 key_type, Datum key_text,
								   uint64 token);

/* A copy of the row of _lock_loser for that of lock_loss; NULL if there is none. */
extern HeapTuple lock_find_loser(Relation losers, HeapTuple loss, TupleDesc loss_desc, Snapshot snapshot);

/* A key as the tables and messages show it, and back to what the log has. */
extern text *lock_key_to_text(uint8 key_type, const char *key, Size len);
extern char *lock_key_from_text(uint8 key_type, text *shown, uint16 *len);

extern int64 lock_row_int(HeapTuple tuple, int attnum, TupleDesc desc);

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
