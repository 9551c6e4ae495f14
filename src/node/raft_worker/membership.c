/*-------------------------------------------------------------------------
 *
 * membership.c
 *		Membership changes and leadership transfer.
 *
 * An AdminOp comes from a local session, another member (WIRE_ADMIN), a
 * joining server, or the worker itself, and is retried until it completes.
 * Each loop iteration advances every op by one step: the leader proposes the
 * change and waits, and other members ask the leader. A leader change restarts
 * the step, so all steps must be idempotent.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/timeouts.h"
#include "postmaster/postmaster.h"

#include "node/plain_text.h"
#include "node/raft_worker/new_address.h"
#include "node/raft_worker/worker.h"

#define ADMIN_TRY_AGAIN		(-1)
#define ANNOUNCE_US			INT64CONST(1000000)
#define ABSENCE_PATIENCE_US INT64CONST(5000000)
#define TOO_MANY_WITNESSES	"the cluster cannot have more witnesses than data members"
#define PROMOTE_MAX_LAG		1000	/* entries not yet in the learner's tables */
#define PROMOTE_MAX_LAG_US	INT64CONST(200000)

typedef enum AdminOrigin
{
	ADMIN_FROM_SESSION,
	ADMIN_FROM_MEMBER,
	ADMIN_FROM_REQUEST,			/* a join request */
	ADMIN_FROM_SELF
} AdminOrigin;

typedef struct AdminOp
{
	dlist_node	link;
	AdminKind	kind;
	AdminOrigin origin;
	int			procno;			/* FROM_SESSION */
	RaftXactId	slot_xact_id;
	uint32		member;			/* FROM_MEMBER */
	uint64		member_op;
	uint64		request;		/* FROM_REQUEST */
	char		name[NODE_NAME_LEN];
	char		address[NODE_ADDRESS_LEN];
	uint8		instance[RAFT_INSTANCE_LEN];
	bool		replace;
	MemberChange change;		/* ADMIN_ALTER; ADMIN_ADD: its kind */

	uint64		id;				/* ours, for the reply to a forwarded one */
	uint64		request_term;	/* forwarded to the leader of this term */
	uint64		conf_index;		/* the change is this entry */
	uint64		conf_term;
	uint32		target;			/* of a transfer in progress */
	bool		tried;
	bool		repeated;		/* an earlier attempt may have succeeded */
	int64		deadline_us;
} AdminOp;

/* ---------- answers ---------- */

static void
op_free(AdminOp *op)
{
	dlist_delete(&op->link);
	free(op);
}

static void
reply_to_joiner(Worker *w, AdminOp *op, int sqlstate, const char *message)
{
	WireJoinReply reply;
	RaftBuf    *conf = NULL;
	uint8	   *bytes;
	Size		len;

	memset(&reply, 0, sizeof(reply));
	reply.sqlstate = sqlstate;
	strlcpy(reply.message, message, sizeof(reply.message));
	if (sqlstate == 0)
	{
		const RaftConf *now = raft_conf(w->raft);
		const RaftMember *added = member_by_name(now, op->name);

		join_introduce(w, &reply);
		reply.conf_index = now->index;
		reply.id = added != NULL ? added->id : 0;
		conf = raft_conf_encode(now);
		if (conf == NULL)
			return;				/* the requester will retry */
	}
	else if (sqlstate == ADMIN_TRY_AGAIN && w->raft != NULL)
	{
		const RaftMember *leader = raft_conf_find(raft_conf(w->raft), raft_leader(w->raft));

		if (leader != NULL && leader->id != w->id)
			strlcpy(reply.address, leader->address, sizeof(reply.address));
	}
	bytes = malloc(WIRE_MAX_FIELDS + (conf != NULL ? conf->len : 0));
	if (bytes != NULL)
	{
		len = wire_encode(WIRE_JOIN_REPLY, &reply, bytes);
		if (conf != NULL)
		{
			memcpy(bytes + len, conf->data, conf->len);
			len += conf->len;
		}
		(void) tp_reply(w->tp, op->request, WIRE_JOIN_REPLY, bytes, len);
		free(bytes);
	}
	raft_buf_unref(conf);
}

/* The op has come to its end. */
static pg_attribute_printf(4, 5) void
admin_finish(Worker *w, AdminOp *op, int sqlstate, const char *fmt,...)
{
	char		message[NODE_DETAIL_LEN];
	va_list		args;

	va_start(args, fmt);
	vsnprintf(message, sizeof(message), fmt, args);
	va_end(args);
	switch (op->origin)
	{
		case ADMIN_FROM_SESSION:
			answer_request(w, op->procno, op->slot_xact_id, sqlstate, "%s", message);
			break;
		case ADMIN_FROM_MEMBER:
			{
				WireAdminReply reply;

				memset(&reply, 0, sizeof(reply));
				reply.id = op->member_op;
				reply.sqlstate = sqlstate;
				strlcpy(reply.message, message, sizeof(reply.message));
				(void) peer_send(w, op->member, WIRE_ADMIN_REPLY, &reply, sizeof(reply));
				break;
			}
		case ADMIN_FROM_REQUEST:
			reply_to_joiner(w, op, sqlstate, message);
			break;
		case ADMIN_FROM_SELF:
			if (sqlstate > 0)
				ereport(LOG, (errmsg("%s", message)));
			break;
	}
	op_free(op);
}

/* ---------- where ops come from ---------- */

static AdminOp *
new_op(Worker *w, AdminKind kind, AdminOrigin origin)
{
	AdminOp    *op = calloc(1, sizeof(AdminOp));

	if (op == NULL)
		return NULL;
	op->kind = kind;
	op->origin = origin;
	op->id = ++w->next_op;
	op->deadline_us = w->now_us + ADMIN_PATIENCE_US;
	dlist_push_tail(&w->admin, &op->link);
	return op;
}

void
admin_request(Worker *w, int procno, RaftXactId xact_id, NodeRequestKind kind,
			  const char *data, Size len)
{
	NodeAlterRequest alter = {0};
	AdminOp    *op;

	if (w->state != WORKER_RUNNING)
	{
		answer_request(w, procno, xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server takes no part in a cluster%s%s",
					   w->detail[0] ? ": " : "", w->detail);
		return;
	}
	if (kind != NODE_REQ_TRANSFER)
	{
		memcpy(&alter, data, sizeof(alter));
		data = alter.name;
		len = strlen(alter.name);
	}
	op = new_op(w, kind == NODE_REQ_REMOVE ? ADMIN_REMOVE : kind == NODE_REQ_ALTER ? ADMIN_ALTER : ADMIN_TRANSFER,
				ADMIN_FROM_SESSION);
	if (op == NULL || len >= sizeof(op->name))
	{
		if (op != NULL)
			op_free(op);
		answer_request(w, procno, xact_id, ERRCODE_UNDEFINED_OBJECT,
					   "there is no member of that name");
		return;
	}
	op->procno = procno;
	op->slot_xact_id = xact_id;
	memcpy(op->name, data, len);
	op->change = alter.change;
}

void
admin_message(Worker *w, uint32 from, const WireAdmin *wire)
{
	AdminOp    *op;
	const RaftMember *self;

	if (wire->kind > ADMIN_ALTER)
		other_version_heard(w, from);
	if (wire->kind != ADMIN_REMOVE && wire->kind != ADMIN_TRANSFER && wire->kind != ADMIN_ADDRESS &&
		(wire->kind != ADMIN_ALTER || wire->change.kind > RAFT_KIND_READ_ONLY))
		return;
	self = raft_conf_find(raft_conf(w->raft), from);
	if (wire->kind == ADMIN_ADDRESS && (self == NULL || !tp_address_valid(wire->address)))
		return;
	if (wire->kind == ADMIN_ADDRESS && strcmp(self->name, wire->name) != 0)
	{
		new_address_passed_on(w, wire);
		return;
	}
	op = new_op(w, wire->kind, ADMIN_FROM_MEMBER);
	if (op == NULL)
		return;
	op->member = from;
	op->member_op = wire->id;
	op->change = wire->change;
	strlcpy(op->name, wire->name, sizeof(op->name));
	strlcpy(op->address, wire->address, sizeof(op->address));
}

void
admin_add(Worker *w, uint64 request, const WireJoin *join)
{
	AdminOp    *op = new_op(w, ADMIN_ADD, ADMIN_FROM_REQUEST);

	if (op == NULL)
		return;
	op->request = request;
	op->replace = join->replace != 0;
	op->change.kind = join->kind;
	memcpy(op->instance, join->instance, sizeof(op->instance));
	strlcpy(op->name, join->name, sizeof(op->name));
	strlcpy(op->address, join->address, sizeof(op->address));
}

/* ---------- on the leader ---------- */

static int
count_voters(const RaftConf *conf)
{
	int			n = 0;

	for (uint32 i = 0; i < conf->nmembers; i++)
		n += conf->members[i].voter;
	return n;
}

/* Every majority must have a member with tables. */
static bool
has_data_member_to_spare(const RaftConf *conf)
{
	int			spare = 0;

	for (uint32 i = 0; i < conf->nmembers; i++)
		spare += (conf->members[i].kind == RAFT_KIND_DATA) - (conf->members[i].kind == RAFT_KIND_WITNESS);
	return spare > 0;
}

/* Would only witnesses vote without it? */
static bool
is_last_data_voter(const RaftConf *conf, const RaftMember *m)
{
	for (const RaftMember *other = conf->members; other < conf->members + conf->nmembers; other++)
		if (other != m && other->voter && other->kind == RAFT_KIND_DATA)
			return false;
	return true;
}

static void
drop_member(RaftConf *conf, uint32 id)
{
	uint32		n = 0;

	for (uint32 i = 0; i < conf->nmembers; i++)
		if (conf->members[i].id != id)
			conf->members[n++] = conf->members[i];
	memset(&conf->members[n], 0, (RAFT_MAX_MEMBERS - n) * sizeof(RaftMember));
	conf->nmembers = n;
}

/*
 * Propose *target. RAFT_OK: op->conf_index is its entry. RAFT_INVALID has ended
 * the op; anything else is tried again in a later iteration.
 */
static RaftStatus
propose_conf(Worker *w, AdminOp *op, const RaftConf *target)
{
	RaftXactId	none = {0};
	HlcTimestamp timestamp;
	uint64_t	index;
	RaftStatus	status;

	if (w->clock_fenced || !full_disk_allows_append(w) || clock_now(&timestamp) != CLOCK_OK)
		return RAFT_BUSY;
	status = raft_propose_conf(w->raft, target, from_hlc(timestamp), none, &index);
	if (status == RAFT_OK && op != NULL)
	{
		op->conf_index = index;
		op->conf_term = raft_term(w->raft);
		op->tried = true;
	}
	else if (status == RAFT_INVALID && op != NULL)
		admin_finish(w, op, ERRCODE_INTERNAL_ERROR, "the change of membership is not possible");
	return status;
}

/*
 * Check on a change that was already proposed. Returns true if that is all
 * there is to do for now.
 */
static bool
change_in_progress(Worker *w, AdminOp *op)
{
	const RaftConf *committed = raft_committed_conf(w->raft);

	if (op->conf_index == 0)
		return false;
	if (op->conf_term != raft_term(w->raft))
	{
		op->conf_index = 0;		/* outcome unknown; start over */
		return false;
	}
	if (committed->index >= op->conf_index && !committed->joint)
		admin_finish(w, op, 0, "%s", "");
	return true;
}

/* Would the currently active voters of `target` form a majority? */
static bool
others_have_majority(Worker *w, const RaftConf *target)
{
	int			voters = 0;
	int			active = 0;

	foreach_voter(m, target)
	{
		uint32		id = m->id;
		PeerInfo   *peer = peer_find(w, id);
		RaftPeerStatus status;

		voters++;
		active += id == w->id || (peer != NULL && peer->up && peer->tablesync_index == 0 &&
								  raft_peer_status(w->raft, id, &status) && status.recent_active);
	}
	return active > voters / 2;
}

/*
 * A configuration counts as soon as it is in the log, and cannot be taken back. If
 * its majority does not answer, nothing commits any more. So we wait, and then end the op.
 */
static bool
can_do_without(Worker *w, AdminOp *op, const RaftConf *target)
{
	if (count_voters(target) == count_voters(raft_conf(w->raft)))
		return true;
	if (op->change.conf_index != 0 && op->change.conf_index != raft_conf(w->raft)->index)
		admin_finish(w, op, ERRCODE_T_R_SERIALIZATION_FAILURE, "the members have changed meanwhile");
	else if (others_have_majority(w, target))
		return true;
	else if (w->now_us > op->deadline_us - ADMIN_PATIENCE_US + ABSENCE_PATIENCE_US)
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 "without the vote of member \"%s\" no majority would be left: first start or remove the members "
					 "that are down, and let those catch up that are in a table sync", op->name);
	return false;
}

static void
lead_remove(Worker *w, AdminOp *op)
{
	RaftConf	target = *raft_conf(w->raft);
	const RaftMember *m = member_by_name(&target, op->name);

	if (m == NULL)
	{
		if (op->tried && raft_conf(w->raft)->index <= raft_commit_index(w->raft))
			admin_finish(w, op, 0, "%s", "");
		else if (!op->tried)
			admin_finish(w, op, ERRCODE_UNDEFINED_OBJECT, "there is no member named \"%s\"", op->name);
		return;
	}
	if (is_last_data_voter(&target, m))
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 count_voters(&target) == 1 ? "the last voting member cannot be removed" :
					 "the last voting member that has tables cannot be removed");
		return;
	}
	drop_member(&target, m->id);
	if (can_do_without(w, op, &target))
		(void) propose_conf(w, op, &target);
}

/*
 * Is the member that op would replace gone? A connection can outlive its
 * server, so we wait until the member is either heard or silent for long. Ends
 * the op if it is heard.
 */
static bool
is_gone(Worker *w, AdminOp *op, uint32 id)
{
	TpPeerStats stats;

	if (!tp_peer_stats(w->tp, id, &stats) || !stats.incoming ||
		w->now_us - stats.last_contact_us > REPLACE_SILENCE_US)
		return true;
	if (stats.last_contact_us > op->deadline_us - ADMIN_PATIENCE_US)
		admin_finish(w, op, ERRCODE_OBJECT_IN_USE,
					 "member \"%s\" cannot be replaced: it is running and reachable; stop it, or call quorum.remove_member",
					 op->name);
	return false;
}

/*
 * May m have been added for this server, which asks again because it missed the answer?
 * Not if m has a log, as a voter or a connected member has. Even otherwise we cannot know,
 * since copies of a data directory share its instance id. So m is replaced, though
 * without being asked to: no member id is given out twice.
 */
bool
admin_has_added(Worker *w, const RaftMember *m, const uint8 *instance)
{
	return memcmp(m->instance, instance, RAFT_INSTANCE_LEN) == 0 &&
		!m->voter && !m->voter_outgoing && m->id != w->id && !peer_is_up(w, m->id);
}

static void
lead_add(Worker *w, AdminOp *op)
{
	RaftConf	target = *raft_conf(w->raft);
	RaftMember	replaced = {0};
	RaftMember *m;
	bool		asks_again;

	m = member_by_name(&target, op->name);
	asks_again = m != NULL && admin_has_added(w, m, op->instance);
	if (asks_again && m->kind != op->change.kind)
	{
		admin_finish(w, op, ERRCODE_DUPLICATE_OBJECT, "an earlier call has added \"%s\" as a member of kind %s",
					 op->name, member_kind_name(m->kind));
		return;
	}
	/* A server that has lost its data may have lost its name, too. */
	if (m == NULL && op->replace)
		m = member_by_address(&target, op->address);
	if (m != NULL && !op->replace && !asks_again)
	{
		admin_finish(w, op, ERRCODE_DUPLICATE_OBJECT,
					 JOIN_NAME_IS_TAKEN, op->name);
		return;
	}
	if (m != NULL && (m->id == w->id || is_last_data_voter(&target, m)))
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 m->id == w->id ? "member \"%s\" cannot be replaced now: it leads the cluster" :
					 "member \"%s\" cannot be replaced: it is the last voting member with tables", op->name);
		return;
	}
	if (m != NULL && !is_gone(w, op, m->id))
		return;
	if (m != NULL)
	{
		replaced = *m;
		drop_member(&target, m->id);
	}
	if (op->change.kind == RAFT_KIND_WITNESS && !has_data_member_to_spare(&target))
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, TOO_MANY_WITNESSES);
		return;
	}
	if (target.nmembers >= NODE_MAX_MEMBERS)
	{
		admin_finish(w, op, ERRCODE_PROGRAM_LIMIT_EXCEEDED,
					 "the cluster has %d members, which is the limit", NODE_MAX_MEMBERS);
		return;
	}

	/* ids grow: the newest comes last */
	m = &target.members[target.nmembers++];
	memset(m, 0, sizeof(*m));
	m->id = target.next_id++;
	m->learner = true;
	m->kind = (uint8) op->change.kind;
	m->priority = m->kind == RAFT_KIND_WITNESS ? 0 : replaced.priority;
	strlcpy(m->zone, replaced.zone, sizeof(m->zone));
	memcpy(m->instance, op->instance, RAFT_INSTANCE_LEN);
	strlcpy(m->name, op->name, sizeof(m->name));
	strlcpy(m->address, op->address, sizeof(m->address));
	(void) propose_conf(w, op, &target);
}

static void
lead_address(Worker *w, AdminOp *op)
{
	RaftConf	target = *raft_conf(w->raft);
	RaftMember *m = member_by_name(&target, op->name);

	if (m == NULL || strcmp(m->address, op->address) == 0)
	{
		admin_finish(w, op, 0, "%s", "");
		return;
	}
	strlcpy(m->address, op->address, sizeof(m->address));
	(void) propose_conf(w, op, &target);
}

/* Why m cannot be changed so, or NULL. */
static const char *
objection_to_change(const RaftConf *conf, const RaftMember *m, const MemberChange *change)
{
	if (m->kind == RAFT_KIND_WITNESS && (change->what & ALTERS_PRIORITY) != 0 && change->priority != 0)
		return "a witness has no priority, since it leads only until a data member can";
	if ((change->what & ALTERS_KIND) == 0 || change->kind == m->kind)
		return NULL;
	if (m->kind == RAFT_KIND_WITNESS || change->kind == RAFT_KIND_WITNESS)
		return "to become a witness or cease to be one, it has to join again with a new data directory";
	if (is_last_data_voter(conf, m))
		return "it is the last voting member with tables";
	if (m->kind == RAFT_KIND_DATA && !has_data_member_to_spare(conf))
		return TOO_MANY_WITNESSES;
	return NULL;
}

static void
lead_alter(Worker *w, AdminOp *op)
{
	RaftConf	target = *raft_conf(w->raft);
	RaftMember *m = member_by_name(&target, op->name);
	const char *objection;

	if (m == NULL)
	{
		admin_finish(w, op, ERRCODE_UNDEFINED_OBJECT, "there is no member named \"%s\"", op->name);
		return;
	}
	objection = objection_to_change(&target, m, &op->change);
	if (objection != NULL)
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE, "member \"%s\" cannot be altered: %s", op->name, objection);
		return;
	}
	if ((op->change.what & ALTERS_PRIORITY) != 0)
		m->priority = op->change.priority;
	if ((op->change.what & ALTERS_ZONE) != 0)
		strlcpy(m->zone, op->change.zone, sizeof(m->zone));
	if ((op->change.what & ALTERS_KIND) != 0)
		m->kind = (uint8) op->change.kind;

	/* The way back is that of any learner: promote_learners(). */
	if (m->kind == RAFT_KIND_READ_ONLY)
	{
		m->voter = false;
		m->learner = true;
	}
	if (can_do_without(w, op, &target))
		(void) propose_conf(w, op, &target);
}

/*
 * The voter with the longest log among those that could take over the lead, or
 * NULL. A member whose clock is off would decline, and the transfer would time
 * out. That is the case for a second after each crash.
 */
static const RaftMember *
next_leader(Worker *w, bool needs_right_clock)
{
	const RaftMember *best = NULL;
	uint64		best_match = 0;

	foreach_voter(m, raft_conf(w->raft))
	{
		const PeerInfo *peer = peer_find(w, m->id);
		RaftPeerStatus status;

		if (m->kind != RAFT_KIND_DATA || peer_is_unfit(w, m->id) ||
			!raft_peer_status(w->raft, m->id, &status) || !status.recent_active)
			continue;
		if (needs_right_clock && (peer == NULL || peer->report.clock_fenced))
			continue;
		if (best == NULL || status.match > best_match)
		{
			best = m;
			best_match = status.match;
		}
	}
	return best;
}

static void
lead_transfer(Worker *w, AdminOp *op)
{
	const RaftConf *conf = raft_conf(w->raft);
	const RaftMember *m = NULL;

	if (op->target != 0)
	{
		if (raft_transferee(w->raft) != op->target)
			admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						 "the member did not take over leadership in time");
		return;
	}
	if (op->name[0] != '\0')
	{
		m = member_by_name(conf, op->name);
		if (m == NULL)
		{
			admin_finish(w, op, ERRCODE_UNDEFINED_OBJECT, "there is no member named \"%s\"", op->name);
			return;
		}
		if (m->kind != RAFT_KIND_DATA)
		{
			admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						 "member \"%s\" cannot be given the lead: it is of kind %s", m->name, member_kind_name(m->kind));
			return;
		}
		if (m->id == w->id)
		{
			admin_finish(w, op, 0, "%s", "");
			return;
		}
	}
	else if ((m = next_leader(w, true)) == NULL)
		m = next_leader(w, false);	/* the report about its clock may be old */
	if (m == NULL || !m->voter)
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 m == NULL ? "there is no other voting member that could lead" :
					 "a learner cannot lead");
		return;
	}
	if (peer_is_unfit(w, m->id))
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 "member \"%s\" cannot lead: it hangs, has stopped applying, or is more than quorum.max_member_lag behind",
					 m->name);
		return;
	}
	if (raft_transferee(w->raft) != RAFT_NONE)
		return;					/* wait for the change in progress */
	if (raft_transfer(w->raft, m->id, w->now_us) == RAFT_OK)
		op->target = m->id;
	else
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 "leadership cannot be handed over now");
}

/* As of its last report. In a very busy cluster, many entries are a short time. */
static bool
has_nearly_all(const Worker *w, const PeerInfo *peer)
{
	uint64		bytes;
	int64		lag_us;

	lag_of(w, peer->applied_index, w->now_us, &bytes, &lag_us);
	return peer->applied_index + PROMOTE_MAX_LAG >= raft_commit_index(w->raft) || (bytes > 0 && lag_us < PROMOTE_MAX_LAG_US);
}

/*
 * Promote learners whose log and tables have both caught up. One that cannot
 * apply the log remains a learner, and so does a read-only member.
 */
static void
promote_learners(Worker *w)
{
	const RaftConf *conf = raft_conf(w->raft);

	if (conf->joint || conf->index > raft_commit_index(w->raft))
		return;
	for (uint32 i = 0; i < conf->nmembers; i++)
	{
		const RaftMember *m = &conf->members[i];
		PeerInfo   *peer;
		RaftConf	target;

		if (!m->learner || m->kind == RAFT_KIND_READ_ONLY || !raft_caught_up(w->raft, m->id))
			continue;
		peer = peer_find(w, m->id);
		if (peer == NULL || !peer->has_applied || peer->applied_index < conf->index || peer->backlog.is_behind ||
			!has_nearly_all(w, peer))
			continue;
		target = *conf;
		target.members[i].learner = false;
		target.members[i].voter = true;
		(void) propose_conf(w, NULL, &target);
		return;
	}
}

/*
 * Demote a voter whose table sync outlasts the log.
 *
 * A voter acknowledges nothing during a table sync, so we must retain the log
 * from the sync's index on. If more than quorum.max_log_size is written
 * meanwhile, the sync is useless, and so would the next one be. A learner
 * receives the log from the start of its sync (need_tablesync.c), so we demote
 * the member and promote it when it has caught up. That does not reduce
 * availability, as it was not acknowledging anyway.
 */
static void
demote_outlasted(Worker *w)
{
	const RaftConf *conf = raft_conf(w->raft);

	if (conf->joint || conf->index > raft_commit_index(w->raft))
		return;
	for (uint32 i = 0; i < conf->nmembers; i++)
	{
		const RaftMember *m = &conf->members[i];
		PeerInfo   *peer = peer_find(w, m->id);
		RaftConf	target;

		if (!m->voter || m->id == w->id || peer == NULL || !peer->up ||
			!tablesync_outlasts_log(w, peer))
			continue;
		target = *conf;
		target.members[i].learner = true;
		target.members[i].voter = false;
		if (count_voters(&target) < 2 || !others_have_majority(w, &target) || propose_conf(w, NULL, &target) != RAFT_OK)
			continue;
		ereport(LOG,
				(errmsg("member \"%s\" is demoted to learner: more than quorum.max_log_size was written during its table sync",
						m->name),
				 errdetail("It votes again when it has caught up.")));
		return;
	}
}

/* ---------- elsewhere ---------- */

void
admin_reply(Worker *w, uint32 from, const WireAdminReply *reply)
{
	foreach_dlist(AdminOp, op, link, &w->admin)
	{
		if (op->id != reply->id || op->request_term == 0)
			continue;
		if (reply->sqlstate == ADMIN_TRY_AGAIN)
			op->request_term = 0;
		else if (op->kind == ADMIN_REMOVE && op->repeated &&
				 reply->sqlstate == ERRCODE_UNDEFINED_OBJECT)
			admin_finish(w, op, 0, "%s", "");	/* removed by the previous
												 * leader */
		else
			admin_finish(w, op, reply->sqlstate, "%s", reply->message);
		return;
	}
}

static void
ask_leader(Worker *w, AdminOp *op)
{
	uint32		leader = raft_leader(w->raft);
	WireAdmin	wire;

	if (op->kind == ADMIN_TRANSFER && op->tried && leader != RAFT_NONE)
	{
		/* the leader has changed since the request: is it the desired one? */
		const RaftMember *m = raft_conf_find(raft_conf(w->raft), leader);

		if (op->target != leader && (op->name[0] == '\0' || (m && strcmp(m->name, op->name) == 0)))
		{
			admin_finish(w, op, 0, "%s", "");
			return;
		}
	}
	if (leader == RAFT_NONE || op->request_term == raft_term(w->raft) || !peer_is_up(w, leader))
		return;
	memset(&wire, 0, sizeof(wire));
	wire.id = op->id;
	wire.kind = op->kind;
	wire.change = op->change;
	strlcpy(wire.name, op->name, sizeof(wire.name));
	strlcpy(wire.address, op->address, sizeof(wire.address));
	if (peer_send(w, leader, WIRE_ADMIN, &wire, sizeof(wire)))
	{
		op->request_term = raft_term(w->raft);
		op->target = leader;
		op->repeated = op->tried;

		/* the removal of an unknown name must fail, however often it is sent */
		if (op->kind != ADMIN_REMOVE || member_by_name(raft_conf(w->raft), op->name) != NULL)
			op->tried = true;
	}
}

static void
admin_step(Worker *w, AdminOp *op)
{
	static void (*const lead[]) (Worker *w, AdminOp *op) = {
		[ADMIN_ADD] = lead_add,
		[ADMIN_REMOVE] = lead_remove,
		[ADMIN_TRANSFER] = lead_transfer,
		[ADMIN_ADDRESS] = lead_address,
		[ADMIN_ALTER] = lead_alter,
	};

	if (w->now_us >= op->deadline_us)
	{
		admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					 "the cluster did not answer in time (is there a leader and a majority?)");
		return;
	}
	if (worker_leads(w))
	{
		if (op->origin != ADMIN_FROM_MEMBER && op->request_term != 0)
		{
			/* We became leader meanwhile, so handle it ourselves. */
			if (op->kind == ADMIN_TRANSFER && op->name[0] == '\0')
			{
				admin_finish(w, op, 0, "%s", "");	/* we are the target */
				return;
			}
			op->request_term = 0;
			op->target = 0;
		}
		if (!worker_leader_ready(w) || change_in_progress(w, op))
			return;
		lead[op->kind] (w, op);
		return;
	}

	/* a transfer that began here has made another member leader */
	if (op->kind == ADMIN_TRANSFER && op->request_term == 0 && op->target != 0)
	{
		if (raft_leader(w->raft) == RAFT_NONE)
			return;
		if (raft_leader(w->raft) == op->target)
			admin_finish(w, op, 0, "%s", "");
		else
			admin_finish(w, op, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						 "another member took over leadership");
		return;
	}
	if (op->origin == ADMIN_FROM_MEMBER || op->origin == ADMIN_FROM_REQUEST)
	{
		admin_finish(w, op, ADMIN_TRY_AGAIN, "%s", "");
		return;
	}
	ask_leader(w, op);
}

/*
 * Our configured address differs from the one in the cluster's configuration.
 * The leader cannot reach us, so we do not know who it is: notify all
 * candidates until the configuration is updated.
 */
void
admin_announce_address(Worker *w)
{
	const RaftMember *self = raft_conf_find(raft_conf(w->raft), w->id);
	WireAdmin	wire;

	if (self == NULL || !w->listening || strcmp(self->address, quorum_address) == 0 ||
		w->now_us < w->announce_us)
		return;
	if (w->announce_us == 0)
		ereport(LOG,
				(errmsg("address of this member changes from \"%s\" to \"%s\"",
						self->address, quorum_address)));
	w->announce_us = w->now_us + ANNOUNCE_US;
	if (worker_leads(w))
	{
		AdminOp    *op = new_op(w, ADMIN_ADDRESS, ADMIN_FROM_SELF);

		if (op == NULL)
			return;
		strlcpy(op->name, self->name, sizeof(op->name));
		strlcpy(op->address, quorum_address, sizeof(op->address));
		return;
	}
	memset(&wire, 0, sizeof(wire));
	wire.kind = ADMIN_ADDRESS;
	strlcpy(wire.name, self->name, sizeof(wire.name));
	strlcpy(wire.address, quorum_address, sizeof(wire.address));
	for (int i = 0; i < w->npeers; i++)
		if (w->peers[i].up)
			(void) peer_send(w, w->peers[i].id, WIRE_ADMIN, &wire, sizeof(wire));
}

void
admin_run(Worker *w)
{
	foreach_dlist(AdminOp, op, link, &w->admin)
		admin_step(w, op);
	if (worker_leader_ready(w) && raft_transferee(w->raft) == RAFT_NONE)
	{
		promote_learners(w);
		demote_outlasted(w);
	}
}

/* This member stops running: fail the requests that wait for it. */
void
admin_drop(Worker *w)
{
	foreach_dlist(AdminOp, op, link, &w->admin)
	{
		if (op->origin == ADMIN_FROM_SESSION)
			answer_request(w, op->procno, op->slot_xact_id,
						   ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
						   "this server takes no part in its cluster any more");
		op_free(op);
	}
}

/* This member was removed: the requests for that have succeeded. */
void
admin_confirm_removal(Worker *w)
{
	foreach_dlist(AdminOp, op, link, &w->admin)
	{
		if (op->kind != ADMIN_REMOVE || !op->tried)
			continue;
		if (strcmp(op->name, quorum_node_name) == 0)
			admin_finish(w, op, 0, "%s", "");
		else if (op->origin == ADMIN_FROM_SESSION)
			admin_finish(w, op, ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN,
						 "this member was removed before it learned whether member \"%s\" is: see quorum.members on another one", op->name);
	}
}

/* The responding member and its SQL port. */
void
join_introduce(const Worker *w, WireJoinReply *reply)
{
	strlcpy(reply->name, quorum_node_name, sizeof(reply->name));
	reply->is_encrypted = plain_text_has_ended();
	reply->sql_port = PostPortNumber;
	reply->sql_login = w->sql_login;
	tablesync_socket_dir(reply->socket_dir, sizeof(reply->socket_dir));
	memcpy(reply->cluster_id, w->cluster_id, sizeof(reply->cluster_id));
}
