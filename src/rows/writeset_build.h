/*-------------------------------------------------------------------------
 *
 * writeset_build.h
 *		Building the write set of this process's current transaction.
 *
 * Everything is private to the process. The caller brackets a record:
 *
 *	writeset_begin(cid); writeset_put_*(...); writeset_end();
 *
 * An error inside the bracket is harmless: it ends the (sub)transaction, which
 * drops whatever was written since its start.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITESET_BUILD_H
#define PGQ_WRITESET_BUILD_H

#include "postgres.h"

#include "lib/stringinfo.h"

#include "node/node.h"

/* ---------- records ---------- */

extern void writeset_begin(CommandId cid);
extern void writeset_put_byte(uint8 value);
extern void writeset_put_varint(uint64 value);
extern void writeset_put_bytes(const void *data, Size len);
extern void writeset_put_string(const char *text);	/* varint length, bytes */
extern void writeset_put_value(char kind, const void *data, Size len);	/* kind, then the same */
extern void writeset_end(void);

/*
 * A counter that changes whenever the next record might not follow the
 * previous one in the final entry. Records must then repeat any context they
 * rely on.
 */
extern uint64 writeset_stretch(void);

/*
 * Redirect encoded rows (row_encode.h) to a separate buffer, until
 * writeset_divert_end() or the end of the (sub)transaction.
 */
extern void writeset_divert(void);
extern const char *writeset_diverted(Size *len, uint32 *nrecords);
extern void writeset_divert_empty(void);
extern void writeset_divert_end(void);

/* ---------- pieces, for stream.c ---------- */

/* Are there more than min_len bytes of new records, in their final order so far? */
extern bool writeset_has_piece(Size min_len);

/* Hand out those records. They stay valid until the next one is begun. */
extern void writeset_take_piece(NodePart *records, uint32 *nrecords);

/*
 * Reduce the sealed records to those that have not been handed out. False if
 * they do not begin with the earlier pieces.
 */
extern bool writeset_last_piece(NodePart *records, uint32 *nrecords);

/* The length of the pieces so far. */
extern uint64 writeset_taken_bytes(void);

/* ---------- all records, for large_xact.c ---------- */

extern uint64 writeset_record_bytes(void);

/* Does quorum.max_transaction_size refuse this size? */
extern bool writeset_exceeds_limit(uint64 bytes);

/* The most bytes of what has to go into one entry. */
extern Size writeset_entry_limit(void);

/* In their final order (record_scan.h). None may be added until the scan ends. */
extern struct RecordScan *writeset_scan_records(void);

/* At COMMIT. The first taken_bytes, of n_taken records, stand for the pieces so far. */
extern void writeset_replace_records(const StringInfoData *records, uint32 n, Size taken_bytes, uint32 n_taken);

/* ---------- keys ---------- */

/* What a key stands for, to name it when it conflicts. */
typedef enum KeyKind
{
	KEY_TABLE,
	KEY_MEMBER,					/* keys_of_member() */
	KEY_ROW,
	KEY_IDENTITY,
	KEY_UNIQUE,
	KEY_INEXACT,				/* stands for many values of an index (keys.c) */
	KEY_READ,					/* of a SERIALIZABLE transaction */
	KEY_MARK,					/* refuses readers, and is never refused */
	KEY_CATALOG,
	KEY_OBJECT,					/* relid: OID of any catalog object; indexid:
								 * its class */
	KEY_FENCE					/* relid: number of the fence (lock_fence.c) */
} KeyKind;

typedef struct KeyOrigin
{
	Oid			relid;
	Oid			indexid;
	KeyKind		kind;
	bool		is_covered;		/* although its kind does not say so (cover.h) */
} KeyOrigin;

/* Number of this transaction for (relation, index, kind); 0 when there are too many. */
extern uint32 writeset_origin(Oid relid, Oid indexid, KeyKind kind);
extern uint32 writeset_covered_origin(uint32 origin);	/* a copy with is_covered */
extern void writeset_add_key(uint64 key, bool exclusive, uint64 snapshot_index, uint32 origin);

/* Gives all keys of that kind a later snapshot index. */
extern void writeset_advance_keys(KeyKind kind, uint64 snapshot_index);
extern uint64 writeset_lowest_snapshot(KeyKind kind);	/* PG_UINT64_MAX: no key */

/* The origins so far. The arrays below have an element for each; results are palloc'd. */
extern const KeyOrigin *writeset_origins(uint32 *n);
extern uint32 *writeset_count_keys(void);

/* A write set without records, with the keys of the chosen origins. */
extern NodePart writeset_head_of(const bool *chosen);

/* Drops the keys of the chosen origins, whatever savepoint is rolled back, and repetitions of the keys of tables. */
extern void writeset_drop_keys(const bool *chosen);

/* Counts transactions that built something here; caches compare with it. */
extern uint64 writeset_serial(void);

/* For what lives as long as the write set. */
extern MemoryContext writeset_context(void);

/* ---------- the transaction ---------- */

/* See cover.h. */
typedef enum CoverState
{
	COVER_UNDECIDED,
	COVER_NONE,
	COVER_BY_LOCKS,
	COVER_LACKS_LOCK			/* it has twins, but no key is covered */
} CoverState;

/* Set by the writers of records; a rolled-back savepoint does not clear them. */
typedef struct WritesetContents
{
	uint32		facts;			/* private to delivery.c */
	bool		statements;
	int			nstatements;	/* records of statements */
	int			nswitches;		/* those of them that only switch triggers */
	List	   *switched_tables;	/* OIDs (ddl/statements/trigger_switches.c) */
	bool		own_rows;		/* changes rows that the transaction inserted */
	bool		large;			/* has staged records or claims (large_xact.h) */
	int64		evaluation_us;	/* spent on index expressions of its rows */
	List	   *queues;			/* ids for keys_before_commit() */
	List	   *checking_indexes;	/* OIDs for keys_require_valid_indexes() */
	struct Bitmapset *claimed;	/* table ids (large/claim.c) */
	CoverState	cover;
	int			twin_locks;		/* how many it has taken */
	List	   *changed_twins;	/* ids of their locks */
} WritesetContents;

extern WritesetContents writeset_contents;

/* Has this transaction claimed the table? Then its rows need no keys. */
extern bool claim_covers(uint32 table_id);

extern bool writeset_has_records(void);
extern bool writeset_has_keys(void);
extern uint32 writeset_record_count(void);
extern uint32 writeset_key_count(void); /* may include duplicates */

/* Payload, in at most WRITESET_PARTS parts; lives until writeset_reset(). */
#define WRITESET_PARTS 2
extern int	writeset_seal(NodePart *parts);

/* The first part again, after keys were added or advanced. */
extern NodePart writeset_seal_keys(void);

/* What a key stands for; NULL: not ours. */
extern const KeyOrigin *writeset_origin_of(uint64 key);

/* When there is nothing to seal: rolled-back savepoints may have spilled. */
extern void writeset_close_file(void);

extern void writeset_reset(void);	/* end of the transaction */

/* Sub-transaction ends; called while it is still the current one. */
extern void writeset_subcommit(int nest_level);
extern void writeset_subabort(int nest_level);

#endif							/* PGQ_WRITESET_BUILD_H */
