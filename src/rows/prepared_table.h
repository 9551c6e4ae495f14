/*-------------------------------------------------------------------------
 *
 * prepared_table.h
 *		Table quorum._prepared, and the 'R' records that change it.
 *
 * Rows are read as they are now, whatever the isolation level. A native prepared
 * transaction has deleted its row, which therefore names it and goes with its commit.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PREPARED_TABLE_H
#define PGQ_PREPARED_TABLE_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "lib/stringinfo.h"
#include "nodes/pg_list.h"
#include "storage/itemptr.h"
#include "storage/lock.h"
#include "utils/snapshot.h"

#include "entry/entry.h"
#include "node/node.h"

typedef struct PreparedRow
{
	char	   *gid;
	uint64		index;			/* of the prepare entry */
	char	   *owner;
	TimestampTz prepared;
	uint32		preparer;		/* see prepared_preparer_tag() */
	uint32		local_node;		/* whose native transaction has changes that are
								 * not in the log; 0: none */
	NodePart	payload;		/* of the entry */

	/* only in rows that were read */
	ItemPointerData tid;
	TransactionId native_xid;	/* the running transaction that has deleted it, if any */
} PreparedRow;

/* In the current memory context. NULL and NIL also if the extension is too old for the table. */
extern PreparedRow *prepared_row_find(const char *gid);
extern List *prepared_rows(const char *gid);	/* NULL: all */
extern void prepared_row_free(PreparedRow *row);

/* Those with an earlier entry. In a SERIALIZABLE transaction, also those that were decided after its snapshot. */
extern List *prepared_rows_before(uint64 index);

/* Those that are undecided as far as this snapshot can tell. */
extern List *prepared_rows_in(Snapshot snapshot);

/* Before a session reads a row to delete it, so that the row stays in its place. The apply worker's reads keep their lock. */
extern void prepared_table_lock(void);

/* Tells the other databases, durably, that this one may have rows. An insertion does so too. */
extern void prepared_table_give_notice(void);

/* The gid, owner, index and payload of a prepare entry, or of a line of _further_prepared(). */
extern PreparedRow *prepared_row_of_entry(uint64 index, NodePart payload);
extern PreparedRow *prepared_row_of_text(const char *line);
extern void prepared_row_insert(const PreparedRow *row);
extern void prepared_row_delete(const PreparedRow *row);

/* The session that proposes a prepare entry holds this lock until its own PREPARE has ended. */
extern uint32 prepared_preparer_of(RaftXactId xact_id);
extern LOCKTAG prepared_preparer_tag(uint32 preparer);

extern NodePart prepared_encode_record(const WsPrepared *record);

/* Has it changed ordinary tables of this server? */
extern bool prepared_has_local_part(const PreparedRow *row);

#endif							/* PGQ_PREPARED_TABLE_H */
