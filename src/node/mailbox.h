/*-------------------------------------------------------------------------
 *
 * mailbox.h
 *		Requests to the Raft worker, and proposals with a wait of their own.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MAILBOX_H
#define PGQ_MAILBOX_H

#include "postgres.h"

#include "utils/dsa.h"

#include "node/node.h"

typedef enum NodeRequestKind
{
	NODE_REQ_PROPOSE = 1,
	NODE_REQ_CREATE,
	NODE_REQ_JOIN,
	NODE_REQ_REMOVE,			/* NodeAlterRequest */
	NODE_REQ_TRANSFER,
	NODE_REQ_XACT_STATUS,
	NODE_REQ_FORCE,
	NODE_REQ_APPLIED,			/* NodeAppliedRequest */
	NODE_REQ_DISSOLVE,			/* the only member leaves */
	NODE_REQ_PROBE,				/* identify the server at that address */
	NODE_REQ_TABLESYNC_AT,		/* source: term and configuration of an entry */
	NODE_REQ_TABLESYNC_BEGUN,	/* receiver: a table sync of that entry is
								 * being loaded */
	NODE_REQ_TABLESYNC_DONE,	/* receiver: it is in the tables, durably */
	NODE_REQ_TABLESYNC_REQUIRE, /* receiver: only a table sync can follow */
	NODE_REQ_ALTER,				/* NodeAlterRequest */
	NODE_REQ_LEASE_RENEW = 20	/* payload: lease id; answer.index:
								 * microseconds left */
} NodeRequestKind;

#define ALTERS_KIND		1
#define ALTERS_PRIORITY 2
#define ALTERS_ZONE		4

/*
 * Also sent to the leader. If the change takes a vote away, and the leader has another
 * configuration than that of conf_index, it answers ERRCODE_T_R_SERIALIZATION_FAILURE.
 */
typedef struct MemberChange
{
	uint64		conf_index;		/* 0: any */
	uint32		what;			/* ALTERS_... */
	uint32		kind;
	uint32		priority;
	char		zone[RAFT_ZONE_LEN];
} MemberChange;

typedef struct NodeAlterRequest
{
	char		name[NODE_NAME_LEN];
	MemberChange change;
} NodeAlterRequest;

/* Post a request and wait for its answer. *sqlstate is 0 on success. */
extern NodeVerdict node_request(NodeRequestKind kind, const void *data, Size len,
								int timeout_ms, NodeAnswer *answer, int *sqlstate);

/*
 * Building blocks, for this process's one post. node_post() can throw only before
 * posting. node_commit_order_abandon() releases the slot from any state.
 */
extern void node_post(NodeRequestKind kind, RaftXactId xact_id, const NodePart *parts, int nparts,
					  Size len, bool apply_worker_commits);
extern bool node_has_post(void);
extern bool node_post_withdraw(void);	/* false: the worker has taken it */
extern bool node_post_is_parked(void);	/* queued on the leader */
extern const NodeAnswer *node_post_answer(void);	/* NULL: none yet */

/* Does that process wait for the answer to a post that the worker has taken? If so, to which. */
extern bool node_awaited_post(int procno, RaftXactId *xact_id);

/* In the Raft worker. */
extern void node_answer_slot(int procno, RaftXactId xact_id, const NodeAnswer *answer, int sqlstate);

/* For what does not fit into a slot. */
extern dsa_area *node_dsa(void);

extern void node_wake_raft(void);

#endif							/* PGQ_MAILBOX_H */
