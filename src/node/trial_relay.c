/*-------------------------------------------------------------------------
 *
 * trial_relay.c
 *		See trial_relay.h: the sides of the session and of the trial worker.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "compat.h"
#include "lib/shared_part.h"
#include "node/mailbox.h"
#include "node/shared_state.h"
#include "node/trial_inbox.h"

#define GRACE_MS	2000

TrialInbox *trial_inbox = NULL;

void
trial_relay_shmem_init(void)
{
	if (!shared_part(&trial_inbox, "pg_quorum trial", sizeof(TrialInbox)))
		return;
	pg_atomic_init_u32(&trial_inbox->worker_proc, 0);
	pg_atomic_init_u32(&trial_inbox->state, INBOX_EMPTY);
}

/* ---------- the origin's session ---------- */

static void
read_replies(const char *at, const char *end, TrialReply *replies, int nreplies)
{
	TrialReplyHead head;

	for (; at < end; at += head.len)
	{
		memcpy(&head, at, sizeof(head));
		at += sizeof(head);
		for (TrialReply *reply = replies; reply < replies + nreplies; reply++)
		{
			if (reply->member != head.member)
				continue;
			reply->is_late = head.len == 0;
			reply->answer = reply->is_late ? NULL : memcpy(palloc0(head.len + 1), at, head.len);
			reply->len = head.len;
		}
	}
}

void
trial_relay_ask(const StringInfoData *request, TrialReply *replies, int nreplies)
{
	const char *replied = node_shared->slots[compat_my_procno()].small;
	uint32		head[] = {my_database_number(), nreplies};
	StringInfoData post;
	NodeAnswer	answer;
	int			sqlstate;

	if (request->len > TRIAL_MAX_BYTES || nreplies == 0)
		return;
	initStringInfo(&post);
	appendBinaryStringInfo(&post, (const char *) head, sizeof(head));
	for (int i = 0; i < nreplies; i++)
		appendBinaryStringInfo(&post, (const char *) &replies[i].member, sizeof(uint32));
	appendBinaryStringInfo(&post, request->data, request->len);
	if (node_request(NODE_REQ_TRIAL, post.data, post.len, TRIAL_TIMEOUT_MS + GRACE_MS, &answer, &sqlstate) == NODE_COMMITTED &&
		sqlstate == 0)
		read_replies(replied, replied + answer.index, replies, nreplies);
	pfree(post.data);
}

/* ---------- the trial worker ---------- */

static void
leave_answer(const char *data, Size len)
{
	memcpy(trial_inbox->data, data, len);
	trial_inbox->len = len;
	(void) pg_atomic_exchange_u32(&trial_inbox->state, INBOX_ANSWER);
}

static void
detach(int code, Datum arg)
{
	if (pg_atomic_read_u32(&trial_inbox->state) == INBOX_RUNNING)
		leave_answer("", 0);
	(void) pg_atomic_exchange_u32(&trial_inbox->worker_proc, 0);
	node_wake_raft();
}

bool
trial_relay_attach(void)
{
	uint32		none = 0;

	if (!pg_atomic_compare_exchange_u32(&trial_inbox->worker_proc, &none, compat_my_procno() + 1))
		return false;
	before_shmem_exit(detach, (Datum) 0);
	return true;
}

bool
trial_relay_is_asked(void)
{
	return pg_atomic_read_u32(&trial_inbox->state) == INBOX_REQUEST;
}

const char *
trial_relay_take(Size *len)
{
	uint32		state = INBOX_REQUEST;

	if (!pg_atomic_compare_exchange_u32(&trial_inbox->state, &state, INBOX_RUNNING))
		return NULL;
	if (trial_inbox->database != my_database_number())
	{
		(void) pg_atomic_exchange_u32(&trial_inbox->state, INBOX_REQUEST);
		proc_exit(0);
	}
	*len = trial_inbox->len;
	return trial_inbox->data;
}

void
trial_relay_answer(const StringInfoData *answer)
{
	Assert(pg_atomic_read_u32(&trial_inbox->state) == INBOX_RUNNING);
	leave_answer(answer->data, answer->len <= NODE_INLINE_SIZE ? answer->len : 0);
	node_wake_raft();
}
