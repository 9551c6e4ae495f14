/*-------------------------------------------------------------------------
 *
 * entry_kind.h
 *		How a kind of log entry plugs into the Raft worker.
 *
 * The worker brings entries into the log and through it. What is in an entry,
 * whether it may be appended and what follows from it is known to its kind:
 * transactions (transactions.c), locks (src/lock). A kind is registered while
 * shared_preload_libraries are loaded; the worker names none of them but
 * transactions.
 *
 * Every function may be NULL. All run inside the Raft worker: they must not
 * ereport(ERROR), since a longjmp would leave uv_run() half done; must not block,
 * or heartbeats stall; and do a bounded amount of work in one loop iteration.
 *
 * The life of a proposal of this member (Pending)
 * -----------------------------------------------
 *	PROPOSAL_TAKEN		from its session, or made by the kind itself (procno -1)
 *	then one of
 *	PROPOSAL_COMMITTED	its entry is committed, and no session waits for it here
 *	PROPOSAL_REFUSED	by the leader, final
 *	PROPOSAL_WITHDRAWN	in no log, and never will be
 *	or none of them, where its session has the answer, or the worker gives it up;
 *	PROPOSAL_FREED		always the last
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ENTRY_KIND_H
#define PGQ_ENTRY_KIND_H

#include "postgres.h"

#include "entry/entry.h"
#include "raft/raft.h"
#include "session/session.h"

typedef struct Worker Worker;
typedef struct Pending Pending;

typedef enum ProposalVerdict
{
	VERDICT_APPENDED,			/* or in the log already */
	VERDICT_REFUSED,
	VERDICT_WAITS,				/* refused, if what it conflicts with is
								 * committed */
	VERDICT_PARKED,				/* the kind keeps it until it can be appended */
	VERDICT_UNFINISHED,			/* the same again in the next iteration,
								 * before any other */
	VERDICT_RETRY
} ProposalVerdict;

typedef enum ProposalEvent
{
	PROPOSAL_TAKEN,
	PROPOSAL_COMMITTED,
	PROPOSAL_REFUSED,
	PROPOSAL_WITHDRAWN,
	PROPOSAL_FREED
} ProposalEvent;

typedef struct EntryKind
{
	/* Is this payload one of ours? NULL: every one that no other kind claims. */
	bool		(*is_mine) (const void *payload, Size len);

	/*
	 * A session that waits for the rows that were changed before an entry
	 * need not wait for ours.
	 */
	bool		changes_no_rows;

	/*
	 * The leader, sure of its leadership, before it appends a proposal. The
	 * kind appends it by propose_append(), as it is or changed, or says why
	 * not. *waits_for is 0 at first and the proposal's own: the entry whose
	 * commit makes a refusal final.
	 */
	ProposalVerdict (*certify) (Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *payload, int64 age_us,
								uint64 *waits_for, NodeAnswer *answer);

	/*
	 * The log, on every member, entries of all kinds in order. buf: payload
	 * is in there; NULL: in memory that goes away. The result is for the
	 * session that proposed it (node_commit_order_give). restarted: nothing
	 * of the log before is left, and it continues with entry first;
	 * truncated: entries from there on are gone; committed: w->committed has
	 * moved; closed: until the next restarted.
	 */
	uint64		(*appended) (Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
							 const void *payload, Size len, RaftBuf *buf);
	void		(*restarted) (Worker *w, uint64 first);
	void		(*truncated) (Worker *w, uint64 from);
	void		(*committed) (Worker *w);
	void		(*closed) (Worker *w);

	/* See above. index: COMMITTED. */
	void		(*proposal) (Worker *w, Pending *p, ProposalEvent event, uint64 index);

	/*
	 * The leader forgets a proposal that it has parked: its origin does not
	 * want it any more.
	 */
	void		(*withdraw) (Worker *w, RaftXactId xact_id);

	/*
	 * The worker's start, once, when what sessions had proposed to a former
	 * worker is taken up and before the log is read. Then in each loop
	 * iteration: begin, in any state, true when something is left to do in
	 * the next one; before and after proposals are certified, while this
	 * member takes part.
	 */
	void		(*start) (Worker *w);
	bool		(*begin) (Worker *w);
	void		(*before) (Worker *w);
	void		(*after) (Worker *w);

	/* The latest time for the next loop iteration; INT64_MAX: none. */
	int64		(*deadline) (const Worker *w);

	/*
	 * Messages of this type, 20 to 63, from the same kind on other members: a
	 * struct of that format, and what was sent behind it.
	 */
	uint8		message_type;
	const struct MessageFormat *message_format;
	void		(*message) (Worker *w, uint32 from, const void *message, const uint8 *rest, Size len);

	/* Requests of this kind from sessions (NodeRequestKind). */
	uint32		request_kind;
	void		(*request) (Worker *w, int procno, RaftXactId xact_id, const char *data, Size len);

	/* Answers to raft_read_index(); others' are among them. */
	void		(*reads) (Worker *w, const RaftRead *reads, size_t n);
} EntryKind;

/* While shared_preload_libraries are loaded. */
extern void worker_register_kind(const EntryKind *kind);

/* ---------- for the worker: calls all kinds that want to know ---------- */

extern const EntryKind *kind_of(const void *payload, Size len);
extern uint64 kinds_appended(Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
							 const void *payload, Size len, RaftBuf *buf);
extern void kinds_restarted(Worker *w, uint64 first);
extern void kinds_truncated(Worker *w, uint64 from);
extern void kinds_committed(Worker *w);
extern void kinds_closed(Worker *w);
extern void kinds_withdraw(Worker *w, RaftXactId xact_id);
extern void kinds_start(Worker *w);
extern bool kinds_begin(Worker *w);
extern void kinds_before(Worker *w);
extern void kinds_after(Worker *w);
extern int64 kinds_deadline(const Worker *w);
extern void kinds_message(Worker *w, uint8 type, uint32 from, const void *message, const uint8 *rest, Size len);
extern const struct MessageFormat *kinds_format(uint8 type);
extern void kinds_request(Worker *w, uint32 request, int procno, RaftXactId xact_id, const char *data, Size len);
extern void kinds_reads(Worker *w, const RaftRead *reads, size_t n);

/* ---------- transactions.c ---------- */

extern const EntryKind transaction_entries;

/* The index under which a recent entry, of any kind, carries this id; 0: none known. */
extern uint64 transaction_find(RaftXactId xact_id);

/* May an entry that another member forwards be appended, as far as its form goes? Of any kind. */
typedef enum EntryForm
{
	ENTRY_MALFORMED,
	ENTRY_WELL_FORMED,
	ENTRY_UNFINISHED			/* read on in the next loop iteration */
} EntryForm;

extern EntryForm transaction_read_some(WsReader *rd);

/* Ids of entries below may be forgotten already. */
extern uint64 transaction_ids_floor(void);

#endif							/* PGQ_ENTRY_KIND_H */
