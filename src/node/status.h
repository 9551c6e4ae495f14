/*-------------------------------------------------------------------------
 *
 * status.h
 *		What the Raft worker has last published about the cluster.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STATUS_H
#define PGQ_STATUS_H

#include "postgres.h"

#include "node/node.h"
#include "node/report.h"

typedef struct NodeMemberStatus
{
	char		name[NODE_NAME_LEN];
	char		address[NODE_ADDRESS_LEN];
	char		version[32];
	uint32		id;
	RaftMemberKind kind;
	uint32		priority;
	char		zone[RAFT_ZONE_LEN];
	bool		is_learner;
	bool		is_leader;
	bool		reachable;
	bool		port_is_closed; /* its host refuses our connections */
	bool		is_behind;		/* past quorum.max_member_lag */
	bool		has_match;		/* known on the leader only */
	uint64		match_index;
	bool		has_applied;
	uint64		applied_index;
	uint64		stopped_index;	/* entry it cannot apply, or 0 */
	char		stopped_reason[NODE_REASON_LEN];
	TimestampTz last_contact;	/* 0: never */
	uint64		lag_bytes;		/* bytes committed but not applied there */
	int64		lag_us;			/* since when */
	NodeReport	report;
	NodeSqlAddress sql;			/* port 0: not known */
	char		ip[48];			/* of sql.host, if the Raft worker knows it */
} NodeMemberStatus;

typedef struct NodeStatus
{
	pg_uuid_t	cluster_id;
	char		role[16];
	char		leader[NODE_NAME_LEN];	/* empty: none known */
	char		detail[NODE_DETAIL_LEN];
	uint64		conf_index;		/* the entry that has these members */
	bool		awaits_port;	/* this member runs, but does not listen for members yet */
	int			nmembers;
	NodeMemberStatus members[NODE_MAX_MEMBERS];
} NodeStatus;

/* A copy, palloc'ed. */
extern NodeStatus *node_status(void);

/* NULL if no member has that id. */
static inline const NodeMemberStatus *
status_find_member(const NodeStatus *status, int64 id)
{
	for (int i = 0; i < status->nmembers; i++)
	{
		if (status->members[i].id == id)
			return &status->members[i];
	}
	return NULL;
}

/* A frozen server keeps its connections, and so stays reachable. Only its silence gives it away. */
extern bool member_is_responsive(const NodeMemberStatus *member);

/*
 * For this member's report: the relation of an index job that keeps failing, or NULL. The scheduler
 * notes one of home, and one of the further databases.
 */
extern void node_note_failing_job(bool is_further, const char *relation);

/* All causes of this member's trouble, as column detail of quorum.status has them in words. */
extern MemberCauses node_own_causes(void);

/* Why the apply worker does not apply; may be empty. Returns the codes of that text. */
extern MemberCauses node_get_apply_detail(char detail[NODE_DETAIL_LEN]);

/* The answer to the last NODE_REQ_PROBE. */
extern void node_get_probed(NodeSqlAddress *sql);

#endif							/* PGQ_STATUS_H */
