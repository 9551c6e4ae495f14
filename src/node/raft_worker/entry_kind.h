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

#include "lib/ilist.h"

#include "entry/entry.h"
#include "log/rlog.h"
#include "raft/raft.h"
#include "node/node.h"

typedef struct Worker Worker;
typedef struct Pending Pending;

typedef enum ProposalVerdict
{
	VERDICT_APPENDED,			/* or in the log already */
	VERDICT_REFUSED,
	VERDICT_WAITS,				/* for a conflicting entry to commit, or for
								 * room in the log */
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
typedef struct EntryApplySide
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

	/* Does what is due outside a transaction, also in an idle worker. True asks for a hand-over. */
	bool		(*between_batches) (void);
} EntryApplySide;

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
	const EntryApplySide *apply_side;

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
	 * worker and before reading the log. `before` and `after` bracket the
	 * certification of proposals while this member is running.
	 */
	void		(*start) (Worker *w);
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

/* All kinds, up to a NULL. */
extern const EntryKind *entry_kinds[];

/* Each kind that has this member. */
#define foreach_kind(kind, member) \
	for (const EntryKind *const *at_ = entry_kinds, *(kind); ((kind) = *at_) != NULL; at_++) \
		if ((kind)->member != NULL)

#define KINDS_CALL(member, ...) \
	do { \
		foreach_kind(kind_, member) \
			kind_->member(__VA_ARGS__); \
	} while (0)

/* ---------- what a kind may ask of the worker ---------- */

typedef enum PendingState
{
	PENDING_QUEUED,				/* waiting for a leader */
	PENDING_SENT,				/* forwarded in sent_term */
	PENDING_PARKED,				/* kept by its kind, on the leader or here,
								 * until it can be appended */
	PENDING_APPENDED			/* in this member's log at index, not
								 * committed */
} PendingState;

/*
 * A proposal taken from a session. It is retried even if the session gives up.
 */
struct Pending
{
	dlist_node	link;			/* in queued, sent or parked (by time),
								 * appended (by index) */
	struct Pending *chain;
	PendingState state;
	int			procno;
	RaftXactId	xact_id;
	RaftBuf    *data;
	uint64		index;
	RaftTimestamp timestamp;
	uint64		sent_term;
	int64		sent_us;
	uint64		waits_for;		/* refused once this entry is committed */
	int64		taken_us;		/* when it was taken */
	bool		was_forwarded;	/* to any leader */

	const EntryKind *kind;
	bool		withdrawn;		/* abandoned by its session */
	bool		exposed;		/* may be in a log somewhere */
	uint64		result;			/* APPENDED: result of EntryKind.appended */
	uint64		rows_index;		/* APPENDED: the last entry before it that may
								 * change rows */
	void	   *own;			/* private to a kind that made the proposal
								 * itself (procno -1) */
};

/* Visits the items of a dlist, which are linked by this member. The body may delete the item. */
#define foreach_dlist(type, item, member, list) \
	for (type *item = dlist_item_after(list, &(list)->head, offsetof(type, member)), *item##_next; \
		 item != NULL && \
		 (item##_next = dlist_item_after(list, &item->member, offsetof(type, member)), true); \
		 item = item##_next)

/* The head of a list that has never had an item is still zeroed. */
static inline void *
dlist_item_after(const dlist_head *list, const dlist_node *node, size_t offset)
{
	return node->next == NULL || node->next == &list->head ? NULL : (char *) node->next - offset;
}

extern uint32 worker_id(const Worker *w);
extern int64 worker_now_us(const Worker *w);	/* monotonic, of this loop iteration */
extern int64 worker_late_us(const Worker *w);	/* by how much this iteration is late */
extern uint64 worker_committed(const Worker *w);
extern bool worker_is_running(const Worker *w);
extern Raft *worker_raft(const Worker *w);
extern Rlog *worker_log(const Worker *w);
extern RlogReader *worker_reader(const Worker *w);
extern int	worker_npeers(const Worker *w);
extern uint32 worker_peer_id(const Worker *w, int i);
extern bool worker_peer_is_up(const Worker *w, int i);

/* This member's proposals in that state, which is not PENDING_APPENDED. */
extern dlist_head *worker_pending(Worker *w, PendingState state);

extern bool worker_leader_ready(const Worker *w);
extern bool propose_may_append(const Worker *w);
extern ProposalVerdict propose_append(Worker *w, RaftXactId xact_id, RaftBuf *data);
extern void propose_refuse(Worker *w, uint32 from, uint64 term, RaftXactId xact_id,
						   const NodeAnswer *answer);
extern void propose_withdraw(Worker *w, Pending *p);
extern Pending *pending_find(const Worker *w, RaftXactId xact_id);
extern Pending *pending_add(Worker *w, int procno, RaftXactId xact_id, RaftBuf *data);
extern void pending_requeue(Worker *w);
extern void other_version_heard(Worker *w, uint32 member);

/* data: the type's struct, and what goes behind its fields. */
extern bool peer_send(Worker *w, uint32 id, uint8 type, const void *data, Size len);

/* ---------- start-up ---------- */

/* While shared_preload_libraries are loaded. */
extern void kinds_register(void);

/* ---------- for the apply worker ---------- */

/* False: the entry is a write set. Other kinds have been flushed in either case. */
extern bool kinds_apply(uint64 index, RaftXactId xact_id, RaftTimestamp timestamp, const void *data, Size len);
extern void kinds_flush(void);
extern void kinds_forget(void);
extern void kinds_hand_over(uint64 applied_index);
extern bool kinds_between_batches(void);

#endif							/* PGQ_ENTRY_KIND_H */
