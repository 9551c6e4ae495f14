/*-------------------------------------------------------------------------
 *
 * outbox.c
 *		Messages, reads and loads that wait for the next ready (ready.c).
 *
 *-------------------------------------------------------------------------
 */
#include <stdlib.h>
#include <string.h>

#include "raft/raft_assert.h"
#include "raft/raft_internal.h"

/* Room for one more element behind the first n. False: out of memory. */
bool
raft_array_grow(void **array, size_t *cap, size_t n, size_t size)
{
	size_t		want = *cap > 0 ? *cap * 2 : 32;
	void	   *bigger;

	RAFT_ASSERT(n <= *cap);
	RAFT_ASSERT((*array == NULL) == (*cap == 0));

	if (n < *cap)
		return true;
	bigger = realloc(*array, want * size);
	if (bigger == NULL)
		return false;
	*array = bigger;
	*cap = want;
	return true;
}

void
raft_send(Raft *r, uint32_t to, RaftMsg *msg, bool after)
{
	RaftOutSet *set = &r->sets[r->filling];
	RaftMsgQueue *q = after ? &set->after : &set->now;

	RAFT_ASSERT(to != RAFT_NONE && to != r->cfg.id);
	RAFT_ASSERT(!r->fenced);
	RAFT_ASSERT(msg->type >= RAFT_MSG_PREVOTE && msg->type <= RAFT_MSG_SNAPSHOT);


	/* votes and acknowledgements wait for the disk (P-01) */
	RAFT_ASSERT(after || (msg->type != RAFT_MSG_VOTE && msg->type != RAFT_MSG_VOTE_RESP));
	RAFT_ASSERT(after || msg->type != RAFT_MSG_APPEND_RESP);

	/* lost, like any message may be */
	if (!raft_array_grow((void **) &q->msgs, &q->cap, q->n, sizeof(RaftMsg)))
	{
		raft_msg_free(msg);
		return;
	}
	msg->from = r->cfg.id;
	msg->to = to;
	if (msg->term == 0)
		msg->term = r->hard.term;
	msg->timestamp = r->timestamp;
	memcpy(msg->instance, r->cfg.instance, RAFT_INSTANCE_LEN);
	RAFT_ASSERT(msg->term == r->hard.term || msg->type <= RAFT_MSG_PREVOTE_RESP);
	RAFT_ASSERT(msg->commit <= r->hard.commit);
	q->msgs[q->n++] = *msg;
}

void
raft_emit_read(Raft *r, uint64_t id, bool ok, uint64_t index)
{
	RaftReadQueue *q = &r->sets[r->filling].reads;

	RAFT_ASSERT(ok || index == 0);
	RAFT_ASSERT(!ok || r->leader != RAFT_NONE);

	if (!raft_array_grow((void **) &q->reads, &q->cap, q->n, sizeof(RaftRead)))
		return;
	q->reads[q->n].id = id;
	q->reads[q->n].ok = ok;
	q->reads[q->n].index = index;
	q->n++;
}

RaftLoad *
raft_emit_load(Raft *r)
{
	RaftOutSet *set = &r->sets[r->filling];

	RAFT_ASSERT(r->role == RAFT_LEADER);

	return set->nloads < RAFT_MAX_MEMBERS ? &set->loads[set->nloads++] : NULL;
}

static void
free_queue(RaftMsgQueue *q)
{
	RAFT_ASSERT(q->n <= q->cap);

	for (size_t i = 0; i < q->n; i++)
		raft_msg_free(&q->msgs[i]);
	free(q->msgs);
}

void
raft_outbox_free(Raft *r)
{
	/* messages of the set that was handed out are the driver's */
	r->sets[r->filling ^ 1].now.n = 0;
	r->sets[r->filling ^ 1].after.n = 0;
	for (int i = 0; i < 2; i++)
	{
		free_queue(&r->sets[i].now);
		free_queue(&r->sets[i].after);
		free(r->sets[i].reads.reads);
	}
}
