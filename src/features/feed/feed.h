/*-------------------------------------------------------------------------
 *
 * feed.h
 *		What the files of change capture share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FEED_H
#define PGQ_FEED_H

#include "postgres.h"

#include "access/xlogdefs.h"
#include "catalog/objectaccess.h"
#include "lib/stringinfo.h"
#include "nodes/nodes.h"
#include "utils/hsearch.h"
#include "utils/tuplestore.h"

#include "entry/entry.h"
#include "node/chore.h"

/* How the names of the feeds' slots begin. */
#define FEED_SLOT_PREFIX	"pg_quorum_feed_"

/* See feed_sent_rows.c. */
#define SENT_ROW_TABLE		"_sent_row"
#define Anum_sent_row_relid	1
#define Anum_sent_row_data	2

/* See unsent_messages.c. */
#define UNSENT_MESSAGE_TABLE	"_unsent_message"

/* The result of quorum.feed_changes(). */
typedef enum FeedColumn
{
	FEED_LOG_INDEX,
	FEED_COMMIT_TIME,
	FEED_OPERATION,
	FEED_SCHEMA,
	FEED_TABLE,
	FEED_OLD_ROW,
	FEED_NEW_ROW,
	FEED_COLUMNS
} FeedColumn;

/* One pass over a feed's slot. */
typedef struct FeedRead
{
	char	   *publication;
	XLogRecPtr	start;			/* earlier commits are not needed any more */
	uint64		after;			/* the entries that are wanted, */
	uint64		upto;			/* including this one */
	int64		max_changes;	/* no further entry once there are as many */
	Tuplestorestate *result;	/* NULL: they are only counted */
	TupleDesc	desc;

	/* set by feed_decode() */
	int64		changes;
	XLogRecPtr	quiet_until;	/* no commit before it has changes after
								 * `after` */
} FeedRead;

/* ---------- cluster_slots.c ---------- */

extern void cluster_slots_install(void);

/* ---------- feed_decode.c ---------- */

/* The caller has acquired the slot. It is advanced to read->start. */
extern void feed_decode(FeedRead *read);

/* ---------- feed_message.c ---------- */

/* For the relations that pgoutput has described, in the current memory context. */
extern HTAB *feed_message_relations(void);

/*
 * Turns a message of pgoutput into rows, without FEED_LOG_INDEX and
 * FEED_COMMIT_TIME, and returns their number. `to` may be NULL.
 */
extern int	feed_message_store(StringInfo message, HTAB *relations, Tuplestorestate *to, TupleDesc desc);

/* The same for a message of pg_logical_emit_message(), as the jsonb that the first makes of it. */
extern Datum feed_message_object(const char *prefix, const bytea *content, bool is_text);
extern int	feed_message_store_object(Datum object, Tuplestorestate *to, TupleDesc desc);

/* ---------- feed_sent_rows.c ---------- */

/* For a table with its partitions: the entry empties it, or has all of its rows, and the WAL does not show that. */
extern void feed_note_sent(Oid relid, bool emptied);
extern void feed_note_message(const char *prefix, const bytea *content, bool is_text);

/* ---------- feed_worker.c ---------- */

extern const Chore feed_chores[];

/* ---------- logical_messages.c ---------- */

extern void logical_message_put_record(const char *prefix, const bytea *content, bool is_text);
extern void logical_message_object_access(ObjectAccessType access, Oid class_id, Oid object_id);
extern bool logical_message_before_commit(void);
extern void logical_message_transaction_end(bool is_commit);
extern void logical_message_apply(const WsRecord *rec, uint64 index, uint32 node, RaftTimestamp timestamp);

/* ---------- unsent_messages.c ---------- */

/* For a transaction with messages: keeps them for later if only they would need the log now. */
extern void unsent_messages_before_commit(void);

/* ---------- publications.c ---------- */

extern void publications_after_utility(Node *stmt, bool failed);

#endif							/* PGQ_FEED_H */
