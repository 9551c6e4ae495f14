/*-------------------------------------------------------------------------
 *
 * state.h
 *		The states of a transaction, and what a session keeps of it afterwards.
 *
 * state.c has the transitions. It calls nothing, and so every layer may include
 * this header. Both structs are process-local.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_XACT_STATE_H
#define PGQ_XACT_STATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "lib/hlc.h"
#include "lib/member_limits.h"
#include "raft/raft.h"

/* The order matters: a transaction is open up to XACT_LOST, and over from XACT_COMMITTED on. */
typedef enum XactState
{
	XACT_NEW,					/* has run nothing; also between transactions */
	XACT_PLAIN_READ,			/* concerns no module so far (plain_read.h) */
	XACT_LONE_READ,				/* and its one statement is not recorded for a replay */
	XACT_ACTIVE,				/* may have anything in its write set */
	XACT_SEALED,				/* its entry is complete, and certainly in no log */
	XACT_LOST,					/* has lost a conflict, and can only abort */
	XACT_PROPOSED,				/* waits for the verdict on its entry */
	XACT_IN_DOUBT,				/* has given up waiting; the entry may yet be committed */
	XACT_DECIDED,				/* its entry is committed in the log */

	/* What has become of it on this server, until its locks are released. */
	XACT_COMMITTED,
	XACT_PREPARED,
	XACT_ABORTED				/* the apply worker applies an entry that it leaves */
} XactState;

/* The statement that an entry stands for. */
typedef enum XactPurpose
{
	XACT_FOR_COMMIT,
	XACT_FOR_PREPARE,
	XACT_FOR_COMMIT_PREPARED,
	XACT_FOR_ROLLBACK_PREPARED
} XactPurpose;

/* The current transaction. All of it is zeroed once its locks are released. An id with counter 0 is none. */
typedef struct Xact
{
	XactState	state;
	RaftXactId	id;				/* see commit_xact_id() */
	bool		id_is_given_out;	/* then it needs an entry, for its status to be true */
	bool		client_asked_for_id;	/* and not a trigger or a function */
	bool		has_key;		/* an idempotency key covers it */
	RaftXactId	original_id;	/* of the transaction whose idempotency key it repeats */
	uint64		rows;			/* changed or locked, as claim.c counts them */
	int64		action_rows;	/* of foreign keys' actions, whose events join those of their cause */
	bool		uses_old_rows;	/* does more than insert, and check foreign keys */
	uint32		large_query;	/* hash of the first text that was planned to be large */

	/* The conflict that it has lost (lost.c). */
	struct
	{
		uint64		index;		/* the winner's entry; 0: none */
		uint32		table_id;	/* 0: it was not about rows */
	}			loss;
	List	   *new_tables;		/* candidates, in TopTransactionContext (rows/due_tables.h) */
	bool		needs_writer;	/* has passed writer_require(), in either mode */
	uint64		writer_since;	/* under this appointment; 0 while all write */
	bool		allows_uncaptured;	/* a superuser changes this server's tables on purpose */
	bool		has_local_large_object; /* it has changed one that is not replicated */

	/* These point into TopTransactionContext. */
	List	   *without_statement;	/* new tables that code in C has made */
	List	   *copied_at_commit;	/* numbers of tables that are sent whole; savepoints leave them */
	List	   *touched;		/* ObjectAddress of what schema statements have changed */
	List	   *dropped;		/* what they have dropped (compare/result_check.c) */
	List	   *revalidated;	/* Oids of constraints (ddl/revalidation.c) */
	List	   *notifications;	/* in the order of their issue */
	List	   *transient_objects;	/* large objects that a duplicate has created */
	List	   *local_objects;	/* those created while they were not replicated */
	struct TruncateScope *truncation;	/* the innermost that runs */

	/* The lowest nesting levels that have changed each kind of table; 0: none (rows/mixed.c). */
	struct
	{
		int			replicated_level;
		int			other_level;
		bool		warned;
	}			mixed;

	/* What it has proposed last. */
	struct
	{
		XactPurpose purpose;
		RaftXactId	id;
		uint64		index;		/* 0 until it is decided */
		HlcTimestamp timestamp;
		bool		is_in_doubt;	/* the transaction has ended without a verdict */
	}			entry;

	/* From PREPARE TRANSACTION on. */
	struct
	{
		char	   *gid;		/* in TopTransactionContext */
		bool		is_empty;	/* has written nothing at all */
		bool		has_local_part; /* has changed what is not replicated */
		int			limit;		/* the lowest max_prepared_transactions */
		char		limiting_member[NODE_NAME_LEN];
		bool		holds_preparer_lock;
	}			prepare;
} Xact;

/* What outlives a transaction. DISCARD ALL zeroes it; each comment says what else ends a field. */
typedef struct XactSession
{
	/* quorum.last_xact_id(): until a transaction has proposed an entry or repeats a key. */
	RaftXactId	last_id;

	/* quorum.transaction_hlc(): until the next COMMIT or COMMIT PREPARED with an entry. */
	HlcTimestamp last_timestamp;

	/* quorum.transaction_was_duplicate(): until the next commit with an entry. */
	bool		last_was_duplicate;

	/* The stopped members that the client knows of: until a commit finds others. */
	uint32		warned_of_peers;
} XactSession;

extern Xact xact;
extern XactSession xact_session;

extern bool xact_may_enter(XactState next);

/* The only way to change xact.state. */
static inline void
xact_enter(XactState next)
{
	Assert(xact_may_enter(next));
	xact.state = next;
}

/* The transaction has lost a conflict. It cannot commit, even if the error is caught. */
extern void xact_lose(void);

#endif							/* PGQ_XACT_STATE_H */
