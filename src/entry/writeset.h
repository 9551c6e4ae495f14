/*-------------------------------------------------------------------------
 *
 * writeset.h
 *		The payload of a transaction's log entry: keys for certification, then
 *		row changes and statements in the order in which they happened.
 *
 * Byte layout (little-endian; "varint" is LEB128, unsigned):
 *
 *	header, 24 bytes
 *		u8	version			1
 *		u8	kind			WS_KIND_TRANSACTION; WS_KIND_LOCK: records as in
 *							features/lock/machine/lock_payload.h, header and keys as here
 *		u16 flags			WS_FLAG_*
 *		u32 nkeys
 *		u32 nrecords
 *		u32 database		its number (lib/database_number.h); always 0 before 1.3
 *		u64 max_snapshot_index		highest snapshot index of any key
 *	keys, nkeys x 12 bytes, sorted by (key, mode), no duplicates
 *		u64 key
 *		u32 (max_snapshot_index - snapshot index) << 1 | exclusive; a difference that does not fit
 *			is stored as 0x7fffffff, which reads as snapshot index 0
 *	records, nrecords times
 *		u8	type, then:
 *		'M' varint command: what follows was done by that command of the transaction
 *		'P' varint leaf, string schema, string name: what stands for the partition of
 *			that name from here on, up to the next 'M'
 *		'I' row, tuple (new)
 *		'U' row, u8 flags, [varint command], key, tuple (new)
 *		'D' row, u8 flags, [varint command], tuple (old key columns)
 *		row:	varint table_id, varint leaf (0: the table has no partitions)
 *		key:	with flag 1 a tuple (old key columns); else varint n, n x varint
 *			position of a key column, whose value has not changed
 *		flags:	1 see key, 2 the old row was made by this transaction, by the command
 *			that follows, 4 in 'D': an update has moved it to another partition (1.2)
 *		'T' varint n, n x varint table_id, u8 flags: 1 RESTART IDENTITY, 2 CASCADE (1.2; only for decoding)
 *		'X' u8 may_fail, string role, string search_path, varint nsettings,
 *			nsettings x (string name, string value), string statement
 *			an empty role is the apply worker's own: statements of ours only;
			may_fail: skipped on members where it fails, since no replicated table needs it
 *		'G' u8 action, transaction id of the owner (u32 node, u32 incarnation, u64 counter),
 *			varint n, n x varint table_id: a DDL lock (ddl_lock.c)
 *		'N' string channel, string payload: a notification
 *		'E' string prefix, u8 is_text, varint length, bytes: a message for logical decoding (1.2)
 *		'B' u8 late, u64 number, u64 seen, varint length, bytes: a batch of changes of
 *			asynchronous tables (features/async/async_entry.c)
 *		'C' string staging id, varint first, varint last, varint n, n x varint table_id:
 *			stands for the records in these chunks of quorum.staged_rows, which
 *			change those tables and hold no 'C', 'T' or 'X' (rows/large/large_xact.c). A
 *			chunk may be compressed (rows/large/chunk_compression.h), so there is no record 'Z'
 *		'L' u8 action, varint OID, varint page, varint length, bytes: a change of a
 *			large object (features/large_object/large_object.h)
 *		'R' u8 action, u8 flags, u64 index of the prepare entry (0 in that
 *			entry), [u64 floor], varint limit, string gid, string owner: the first record
 *			of an entry with WS_FLAG_PREPARED. Flags: 1 has_local_part, 2 the floor of its
 *			timestamps is there (1.3).
 *			A COMMIT repeats the keys and records of the
 *			prepare entry; a ROLLBACK has none (1.1)
 *		string: varint length, bytes
 *		tuple:	varint natts (live columns in attnum order), then for each
 *				'n' null | 'u' unchanged, not sent | 'b' varint len, bytes
 *				(the type's in-memory form, only for built-in types whose form
 *				holds no OID; or in parts, rows/packed_value.c) | 't' varint len, text form |
 *				'c' varint len, u32 length of the in-memory form, that form compressed by pglz (1.1)
 *		in-memory form: by value, typlen bytes, low byte first; fixed length by
 *			reference, typlen bytes; varlena, the bytes after the header of the
 *			detoasted, uncompressed value (the reader makes a new header)
 *		columns are those of the numbered table (of the root, for a partition),
 *			generated ones included; in an old tuple every column that is not part
 *			of the identity is 'u'. Without an identity all of them are.
 *	trailer, 16 bytes, only with WS_FLAG_TRAILER: the fields of WsTrailer
 *
 * table_id is the cluster-wide number that quorum.add_table gives out; each
 * member maps it to its own relation OID in quorum.replicated_table.
 *
 * Reading is bounded and never trusts a length (an entry may come from a
 * member of another version). This header is shared by the session's side
 * (writeset_build.c: build), the Raft worker's (certify.c: keys only) and the
 * apply worker's (apply_worker.c: records).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITESET_H
#define PGQ_WRITESET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "raft/raft.h"

#define WS_VERSION				1
#define WS_KIND_TRANSACTION		1
#define WS_KIND_LOCK			2
#define WS_FLAG_ALONE			1	/* applied in a transaction of its own:
									 * all before is visible */
#define WS_FLAG_NO_OWN_ROWS	2	/* a hint: no record has WS_ROW_OWN */
#define WS_FLAG_PIECE			4	/* continues earlier pieces; never in the
									 * log (rows/large/stream.c) */
#define WS_FLAG_LARGE			8	/* has 'C' records, or has claimed tables */
#define WS_FLAG_PREPARED		16	/* prepares or decides a transaction */
#define WS_FLAG_COVERED			32	/* made under the locks of the only writer
									 * (rows/cover.h; 1.2) */
#define WS_FLAG_BARRIER			128 /* conflicts with every key whose snapshot
									 * index is below the entry */
#define WS_FLAG_PASSES_HELD		512 /* its origin has compared it with what was
									 * prepared up to its lowest snapshot index (1.2) */
#define WS_FLAG_TRAILER			1024	/* ends with a trailer; WsReader hides both (1.4) */
#define WS_TRAILER_SIZE			16
#define WS_HEADER_SIZE			24
#define WS_KEY_SIZE				12
#define WS_MAX_DELTA			0x7fffffffu
#define WS_ROW_HAS_OLD			1
#define WS_ROW_OWN				2
#define WS_ROW_MOVED			4
#define WS_PREPARED_LOCAL_PART	1
#define WS_PREPARED_FLOOR		2
#define WS_TRUNCATE_RESTART		1
#define WS_TRUNCATE_CASCADE		2

/* ---------- reading: plain C, no postgres.h (writeset_read.c) ---------- */

typedef struct WsKey
{
	uint64_t	key;
	uint64_t	snapshot_index;
	bool		exclusive;
} WsKey;

/* What goes into the position of an entry (rows/store/position.h). */
typedef struct WsTrailer
{
	uint64_t	lsn;
	uint32_t	changes;		/* without a trailer, the number of records */
	uint32_t	flags;			/* TRAILER_* */
} WsTrailer;

typedef struct WsReader
{
	const uint8_t *data;
	size_t		len;
	size_t		pos;			/* next record */
	uint8_t		kind;			/* WS_KIND_...; records are read here of
								 * transactions only */
	uint16_t	flags;
	uint32_t	nkeys;
	uint32_t	nrecords;
	uint32_t	database;		/* whose apply worker applies the records */
	uint32_t	records_read;
	uint64_t	max_snapshot_index;
	WsTrailer	trailer;
	const char *error;			/* static text once something was malformed */
	bool		newer;			/* the error is something that only a newer
								 * version knows */
} WsReader;

typedef struct WsColumn
{
	char		kind;			/* 'n', 'u', 'b', 'c', 't' */
	const uint8_t *data;
	uint32_t	len;
} WsColumn;

typedef struct WsString
{
	const char *data;			/* not zero-terminated */
	uint32_t	len;
} WsString;

#define WS_MAX_COLUMNS	1664	/* PostgreSQL's MaxTupleAttributeNumber */
#define WS_MAX_KEY		32		/* INDEX_MAX_KEYS */
#define WS_MAX_SETTINGS 32
#define WS_MAX_TRUNCATE 4096

/* Among the settings of a statement: when it was issued, in microseconds as PostgreSQL counts them. */
#define WS_TRANSACTION_TIME "transaction_timestamp"
#define WS_STATEMENT_TIME	"statement_timestamp"

/*
 * Begins an ALTER ROLE that gives a password to a role which is neither a superuser nor in quorum_admin.
 * It is meant for witnesses, and a comment so that members of any version can run the statement.
 */
#define WS_ORDINARY_PASSWORD "/* of an ordinary role */ "

typedef struct WsTuple
{
	uint32_t	natts;
	WsColumn   *cols;			/* caller-owned array of WS_MAX_COLUMNS */
} WsTuple;

typedef enum WsPreparedAction
{
	WS_PREPARE = 1,
	WS_COMMIT_PREPARED,
	WS_ROLLBACK_PREPARED
} WsPreparedAction;

/* An 'R' record. */
typedef struct WsPrepared
{
	uint8_t		action;
	bool		has_local_part; /* the origin has changed what is not replicated */
	uint64_t	prepare_index;
	uint64_t	floor;	/* see node/clock/watermark.h; 0 if it has none */
	uint32_t	limit;			/* of prepared transactions, this one included */
	WsString	gid;
	WsString	owner;
} WsPrepared;

typedef struct WsRecord
{
	char		type;			/* 'M', 'P', 'I', 'U', 'D', 'T', 'X', 'G',
								 * 'N', 'E', 'B', 'C', 'L', 'R' */
	uint32_t	table_id;
	uint32_t	leaf;
	uint32_t	command;		/* 'M'; 'U', 'D': see own */
	bool		own;			/* command made the old row */
	bool		has_old;		/* old_tuple is present: which row it was */
	bool		moved;			/* 'D': to another partition */
	WsTuple		old_tuple;
	WsTuple		new_tuple;
	/* 'P' */
	WsString	leaf_schema;
	WsString	leaf_name;
	/* 'T', 'G', 'C' */
	uint32_t	ntables;
	uint32_t   *table_ids;		/* caller-owned array of WS_MAX_TRUNCATE */
	bool		restart_identity;
	bool		cascade;
	/* 'X' */
	bool		may_fail;
	WsString	role;
	WsString	search_path;
	uint32_t	nsettings;
	WsString	setting_names[WS_MAX_SETTINGS];
	WsString	setting_values[WS_MAX_SETTINGS];
	WsString	statement;
	/* 'G' */
	uint8_t		ddl_lock_action;
	RaftXactId	ddl_lock_owner;
	/* 'N' */
	WsString	channel;
	WsString	payload;
	/* 'E'; channel is the prefix, chunk has the bytes */
	bool		is_text;
	/* 'B' */
	WsString	chunk;			/* its changes; bytes of any value */
	bool		batch_late;
	uint64_t	batch_number;
	uint64_t	batch_seen;
	/* 'C'; chunk is the staging id */
	uint32_t	first_chunk;
	uint32_t	last_chunk;
	/* 'L'; chunk has the bytes */
	uint8_t		object_action;
	uint32_t	object_id;
	uint32_t	object_page;
} WsRecord;

/* Header and key array checked as a whole; false with rd->error set. */
extern bool ws_read_open(WsReader *rd, const void *data, size_t len);

/* Must all before it be committed when it is applied? Looks at the header only. */
extern bool ws_stands_alone(const void *data, size_t len);

/* The number of the entry's database; that of home, 0, unless the entry is a write set. Likewise. */
extern uint32_t ws_database_of(const void *data, size_t len);

extern WsKey ws_read_key(const WsReader *rd, uint32_t i);

/* The number of records, by a header that is not checked. */
extern uint32_t ws_read_nrecords(const void *header);

/*
 * Do both have a key that is exclusive in at least one of them? Marks,
 * whose snapshot index is above `index`, that of the later entry, do not count.
 */
extern bool ws_keys_conflict(const WsReader *a, const WsReader *b, uint64_t index);

/* Next record; false at the end (error NULL) or when malformed (error set). */
extern bool ws_read_record(WsReader *rd, WsRecord *rec);

/* False unless the entry has WS_FLAG_PREPARED and is well-formed so far. Leaves *rd behind the record. */
extern bool ws_read_prepared(WsReader *rd, const void *data, size_t len, WsPrepared *record);

/* ---------- writing: plain C, too (writeset_write.c) ---------- */

/* These write WS_HEADER_SIZE and WS_KEY_SIZE bytes, and return the place after them. */
extern uint8_t *ws_write_header(uint8_t *to, uint16_t flags, uint32_t nkeys, uint32_t nrecords,
								uint32_t database, uint64_t max_snapshot_index);
extern uint8_t *ws_write_key(uint8_t *to, WsKey key, uint64_t max_snapshot_index);

#endif							/* PGQ_WRITESET_H */
