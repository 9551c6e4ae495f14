/*-------------------------------------------------------------------------
 *
 * state.c
 *		Small accessors and reporting functions used throughout the Raft
 *		worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/raft_worker/worker.h"

uint64
worker_entropy(Worker *w)
{
	return splitmix_next(&w->entropy);
}

void
worker_set_detail(Worker *w, const char *detail)
{
	worker_set_trouble(w, 0, detail);
}

void
worker_set_trouble(Worker *w, MemberCauses causes, const char *detail)
{
	w->detail_causes = causes;
	if (detail[0] == '\0')
		detail = w->default_detail;
	if (strcmp(w->detail, detail) == 0)
		return;
	strlcpy(w->detail, detail, sizeof(w->detail));
	w->status_dirty = true;
	w->status_us = 0;
}

/* Does another member vote, also if only in the outgoing half of a joint configuration? */
bool
worker_has_other_voters(const Worker *w)
{
	foreach_member(m, raft_conf(w->raft))
		if (m->id != w->id && (m->voter || m->voter_outgoing))
			return true;
	return false;
}

bool
worker_leads(const Worker *w)
{
	return w->raft != NULL && raft_role(w->raft) == RAFT_LEADER;
}

/* Are we leader, with every possibly committed entry in our log (propose.c)? */
bool
worker_leader_ready(const Worker *w)
{
	uint64		commit;

	if (!worker_leads(w))
		return false;
	commit = raft_commit_index(w->raft);
	return commit > 0 && raft_term_at(w->raft, commit) == raft_term(w->raft);
}

/* Gives a session its verdict. What index and message mean depends on the request. */
void
answer_slot(int procno, RaftXactId xact_id, NodeVerdict verdict, uint64 index, const char *message)
{
	NodeAnswer	answer = {.verdict = verdict,.index = index};

	strlcpy(answer.message, message, sizeof(answer.message));
	node_answer_slot(procno, xact_id, &answer, 0);
}

/* The final answer to a session's request. sqlstate 0: done. */
void
answer_request(Worker *w, int procno, RaftXactId xact_id, int sqlstate, const char *fmt,...)
{
	NodeAnswer	answer = {.verdict = sqlstate == 0 ? NODE_COMMITTED : NODE_REFUSED};
	va_list		args;

	va_start(args, fmt);
	vsnprintf(answer.message, NODE_DETAIL_LEN, fmt, args);
	va_end(args);
	node_answer_slot(procno, xact_id, &answer, sqlstate);
}

RaftMember *
member_by_name(const RaftConf *conf, const char *name)
{
	for (uint32 i = 0; i < conf->nmembers; i++)
		if (strcmp(conf->members[i].name, name) == 0)
			return (RaftMember *) &conf->members[i];
	return NULL;
}

RaftMember *
member_by_address(const RaftConf *conf, const char *address)
{
	for (uint32 i = 0; i < conf->nmembers; i++)
		if (pg_strcasecmp(conf->members[i].address, address) == 0)
			return (RaftMember *) &conf->members[i];
	return NULL;
}
