/*-------------------------------------------------------------------------
 *
 * entry_kind.h
 *		The interface between the Raft worker and the kinds of log entries.
 *
 * The worker replicates entries without interpreting them. An entry's kind
 * knows what it contains, whether it may be appended, and what its effects
 * are. Transactions (transactions.c) are the kernel's kind; a feature
 * registers another as Feature.entry_kind.
 *
 * Every callback of an EntryKind is optional. All run in the Raft worker, so they must not
 * ereport(ERROR), which would longjmp out of uv_run(); must not block, which
 * would stall heartbeats; and must do bounded work per loop iteration.
 *
 * The `proposal` callback reports these events for a local proposal:
 *
 * - PROPOSAL_TAKEN, always first: taken from a session, or created by the kind
 *   itself (procno -1).
 * - PROPOSAL_COMMITTED: committed, with no session waiting for it.
 * - PROPOSAL_REFUSED: finally refused by the leader.
 * - PROPOSAL_WITHDRAWN: in no log, and never will be.
 * - PROPOSAL_FREED, always last.
 *
 * At most one of the middle three occurs. None does if the session receives
 * the verdict itself or the worker gives the proposal up.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ENTRY_KIND_H
#define PGQ_ENTRY_KIND_H

#include "postgres.h"

#include "entry/entry.h"
#include "raft/raft.h"
#include "node/session.h"

typedef struct Worker Worker;
typedef struct Pending Pending;

typedef enum ProposalVerdict
{
	VERDICT_APPENDED,			/* or in the log already */
	VERDICT_REFUSED,
	VERDICT_WAITS,				/* refused once the conflicting entry commits */
	VERDICT_PARKED,				/* the kind keeps it until it can be appended */
	VERDICT_UNFINISHED,			/* resume in the next iteration, before any
								 * other */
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

/* A kind's side in the apply worker. Only apply is required; all may throw but forget. */
typedef struct EntryApplier
{
	/* Called in the batch's transaction. If it throws, forget follows. */
	void		(*apply) (uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len);

	/* Before an entry of another kind, and before the commit: write what apply has deferred. */
	void		(*flush) (void);

	/* Discard cached state: the transaction aborted, or the tables were replaced. */
	void		(*forget) (void);

	/*
	 * Pass the state at applied_index to the Raft worker, outside a transaction:
	 * when the apply worker starts, and whenever one of the kinds wants it.
	 */
	void		(*hand_over) (uint64 applied_index);
	bool		(*hand_over_wanted) (void);
} EntryApplier;

typedef struct EntryKind
{
	/* Is this payload of our kind? NULL claims all that no other kind does. */
	bool		(*is_mine) (const void *payload, Size len);

	/*
	 * If set, sessions waiting for earlier row changes can ignore our
	 * entries.
	 */
	bool		changes_no_rows;

	/* NULL for transactions, whose write sets the apply worker reads itself. */
	const EntryApplier *applier;

	/*
	 * Certify a proposal; called on a leader that has committed an entry in
	 * its term. The kind either appends it with propose_append(), possibly
	 * modified, or explains why not. *waits_for, initially 0 and kept per
	 * proposal, is the entry whose commit makes a refusal final.
	 */
	ProposalVerdict (*certify) (Worker *w, uint32 from, RaftXactId xact_id, RaftBuf *payload, int64 age_us,
								uint64 *waits_for, NodeAnswer *answer);

	/*
	 * Log events, delivered in order on every member for entries of all
	 * kinds.
	 *
	 * - appended: buf holds the payload, or is NULL if the payload is
	 * transient. The result is passed to the proposing session. - restarted:
	 * the log was discarded and continues at `first`. - truncated: entries
	 * from the given index on were removed. - committed: w->committed has
	 * advanced. - closed: no more events until the next `restarted`.
	 */
	uint64		(*appended) (Worker *w, uint64 index, RaftXactId xact_id, RaftTimestamp timestamp,
							 const void *payload, Size len, RaftBuf *buf);
	void		(*restarted) (Worker *w, uint64 first);
	void		(*truncated) (Worker *w, uint64 from);
	void		(*committed) (Worker *w);
	void		(*closed) (Worker *w);

	/* See the file header. index is valid for PROPOSAL_COMMITTED. */
	void		(*proposal) (Worker *w, Pending *p, ProposalEvent event, uint64 index);

	/* On the leader: drop a parked proposal that its origin has withdrawn. */
	void		(*withdraw) (Worker *w, RaftXactId xact_id);

	/*
	 * `start` is called once, after recovering the proposals of a previous
	 * worker and before reading the log. `begin` is called in every loop
	 * iteration, and returns true if work remains for the next. `before` and
	 * `after` bracket the certification of proposals while this member is
	 * running.
	 */
	void		(*start) (Worker *w);
	bool		(*begin) (Worker *w);
	void		(*before) (Worker *w);
	void		(*after) (Worker *w);

	/* The latest time for the next loop iteration; INT64_MAX: none. */
	int64		(*deadline) (const Worker *w);

	/*
	 * Message type (20 to 63) for talking to the same kind on other members.
	 * A message is a struct in message_format plus optional trailing data.
	 */
	uint8		message_type;
	const struct MessageFormat *message_format;
	void		(*message) (Worker *w, uint32 from, const void *message, const uint8 *rest, Size len);

	/* Requests of this kind from sessions (NodeRequestKind). */
	uint32		request_kind;
	void		(*request) (Worker *w, int procno, RaftXactId xact_id, const char *data, Size len);

	/* Results of raft_read_index(), including those requested by others. */
	void		(*reads) (Worker *w, const RaftRead *reads, size_t n);
} EntryKind;

/* While shared_preload_libraries are loaded. */
extern void kinds_register(void);

/* ---------- for the apply worker ---------- */

/* False: the entry is a write set. Other kinds have been flushed in either case. */
extern bool kinds_apply(uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len);
extern void kinds_flush(void);
extern void kinds_forget(void);
extern void kinds_hand_over(uint64 applied_index);
extern bool kinds_want_hand_over(void);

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

/* Is a forwarded entry well-formed? Applies to all kinds. */
typedef enum EntryForm
{
	ENTRY_MALFORMED,
	ENTRY_WELL_FORMED,
	ENTRY_UNFINISHED			/* continue in the next loop iteration */
} EntryForm;

extern EntryForm transaction_read_some(WsReader *rd);

/* Ids of entries below may be forgotten already. */
extern uint64 transaction_ids_floor(void);

#endif							/* PGQ_ENTRY_KIND_H */
