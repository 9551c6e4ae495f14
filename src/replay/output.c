/*-------------------------------------------------------------------------
 *
 * output.c
 *		Holding back results, and comparing a replay's with those that have left.
 *
 * Messages are held until PostgreSQL flushes them, or they fill the buffer. A
 * replay replaces held results without comparing, since the client does not know
 * them. Of results that have left we keep a count and a hash for each statement:
 * the replay must begin with the same messages, and only further ones are sent.
 *
 * Replies to Parse, Bind, Describe and Close are not produced again. They are put
 * back in their places between the new results.
 *
 * A notice that has left is not repeated.
 *
 * Messages are named by their type in the protocol. Results are 'D' DataRow, 'T' RowDescription,
 * 'C' CommandComplete and 's' PortalSuspended; 'N' is a notice. Replies are '1', '2' and '3' for
 * Parse, Bind and Close, 't' and 'n' for Describe, and 'I' for an empty query. 'A' is a
 * notification, and 'S' reports a setting.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "lib/stringinfo.h"
#include "utils/memutils.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "pg/client_messages.h"
#include "replay/replay_internal.h"
#include "settings.h"

/* What PostgreSQL itself buffers. No more is held of a transaction that has written nothing. */
#define READER_BUFFER	8192
#define KEPT_BUFFER		(64 * 1024) /* a larger one is freed when it is empty */
#define MAX_NOTICES		1000

/* In a buffer, unaligned; the body follows. */
typedef struct HeldMessage
{
	int			step;			/* that has produced it, or that it precedes */
	uint32		len;
	char		type;
	bool		of_step;
} pg_attribute_packed() HeldMessage;

typedef struct SentNotice
{
	uint64		hash;
	int			step;			/* -1: raised between two */
	bool		repeated;		/* by the current attempt */
} SentNotice;

/* In these two, `cursor` is the end of the messages of earlier transactions. */
static StringInfoData held;
static StringInfoData saved;	/* what was held when the transaction failed */

static StringInfoData replies;	/* to be put back, from `cursor` on */

static void
append(StringInfo buffer, const void *data, size_t len)
{
	if (buffer->data == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(buffer);
		MemoryContextSwitchTo(old);
	}
	if (len > 0)
		appendBinaryStringInfo(buffer, data, (int) len);
}

static inline bool
fits_held(Size len)
{
	return held.len + sizeof(HeldMessage) + len < (Size) held.maxlen;
}

static inline void
hold_fitting(HeldMessage message, const char *data)
{
	HeldMessage *place = (HeldMessage *) (held.data + held.len);

	held.len += (int) (sizeof(message) + message.len);
	*place = message;
	if (message.len > 0)
		memcpy(place + 1, data, message.len);
}

static void
hold(const HeldMessage *message, const char *data)
{
	if (!fits_held(message->len))
	{
		append(&held, NULL, 0);
		enlargeStringInfo(&held, (int) (sizeof(*message) + message->len));
	}
	hold_fitting(*message, data);
}

static void
empty(StringInfo buffer)
{
	if (buffer->maxlen > KEPT_BUFFER)
	{
		pfree(buffer->data);
		memset(buffer, 0, sizeof(*buffer));
	}
	buffer->len = buffer->cursor = 0;
}

/* The message at this offset; returns its size with the header. */
static int
read_message(const StringInfoData *buffer, int at, HeldMessage *message)
{
	memcpy(message, buffer->data + at, sizeof(*message));
	return (int) (sizeof(*message) + message->len);
}

static uint64
hash_message(char type, const char *data, size_t len, uint64 seed)
{
	return hash_bytes_extended((const unsigned char *) data, (int) len, hash_combine64(seed, (uint64) type));
}

static void
digest_add(ResultDigest *digest, char type, const char *data, size_t len)
{
	digest->count++;
	digest->hash = hash_message(type, data, len, digest->hash);
}

/* ---------- sending ---------- */

static void
note_notice(const HeldMessage *message, const char *data)
{
	SentNotice *notice;

	if (list_length(recording.notices) >= MAX_NOTICES)
	{
		recording.forbidden = true;
		return;
	}
	notice = append_new_in(recording_context, &recording.notices, SentNotice);
	notice->hash = hash_message('N', data, message->len, 0);
	notice->step = message->of_step ? message->step : -1;
	notice->repeated = true;
}

/* Sends a message, and remembers enough of it to recognize it in a replay. */
static int
send_message(const HeldMessage *message, const char *data)
{
	if (message->type == 'N')
		note_notice(message, data);
	else if (message->of_step)
	{
		ReplayStep *step = list_nth(recording.steps, message->step);

		digest_add(&step->seen, message->type, data, message->len);
		step->seen_whole = message->type == 'C' || message->type == 's';
		step->matched = step->seen;
	}
	return client_messages_put(message->type, data, message->len);
}

static pg_noinline int
release_held(void)
{
	int			end = held.len;
	int			result = 0;
	HeldMessage message;

	held.len = 0;				/* a FATAL error on the way is sent by itself */
	for (int at = 0, size; at < end && result == 0; at += size)
	{
		const char *data = held.data + at + sizeof(message);

		size = read_message(&held, at, &message);

		/* A message that no replay can follow need not be remembered. */
		if (at < held.cursor || (recording.forbidden && replay_phase == REPLAY_RECORDING))
			result = client_messages_put(message.type, data, message.len);
		else
			result = send_message(&message, data);
	}
	empty(&held);
	empty(&saved);
	return result;
}

int
output_release(void)
{
	return held.len == 0 && saved.len == 0 ? 0 : release_held();
}

/* The transaction is over: what is held stays as it is. Sends nothing, and does not throw. */
void
output_detach(void)
{
	held.cursor = held.len;
	empty(&replies);
	empty(&saved);
}

static bool
is_repeated_notice(const char *data, size_t len)
{
	uint64		hash = hash_message('N', data, len, 0);

	foreach_ptr(SentNotice, notice, recording.notices)
	{
		if (!notice->repeated && notice->hash == hash)
		{
			notice->repeated = true;
			return true;
		}
	}
	return false;
}

/*
 * In a replay: must this message be dropped? It must if the client has got its counterpart from an
 * earlier attempt, or if the replay has been found to differ.
 */
static bool
was_sent(ReplayStep *step, char type, const char *data, size_t len)
{
	if (type == 'N' && is_repeated_notice(data, len))
		return true;
	if (step == NULL)
		return false;

	/* We have only one hash for all that was sent, so we can compare only at the last message. */
	if (type != 'N' && step->matched.count < step->seen.count)
	{
		digest_add(&step->matched, type, data, len);
		recording.differs |= step->matched.count == step->seen.count && step->matched.hash != step->seen.hash;
		return true;
	}

	/* The client has seen the statement end, so one more message is a difference. */
	recording.differs |= step->seen_whole;
	return recording.differs;
}

static Size
room(void)
{
	if (replay_phase == REPLAY_RECORDING && !TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return READER_BUFFER;
	return (Size) quorum_max_replay_size_kb * 1024;
}

/* The message does not fit into the buffer. Usually we then send all that is held. */
static int
overflow(const HeldMessage *message, const char *data)
{
	int			result;

	if (replay_phase == REPLAY_BEHIND || (replay_phase > REPLAY_BEHIND && recording.differs))
	{
		/*
		 * Sending would commit us to this attempt. If it then failed, the client could not be given
		 * the first attempt's replies any more. So give the attempt up.
		 */
		recording.differs = true;
		return 0;
	}

	/*
	 * A first statement that has written nothing and returns many rows is unlikely to lose. Forbid
	 * its replay, so that its rows need not be hashed.
	 */
	if (replay_phase == REPLAY_RECORDING && message->type == 'D' && message->step == 0 &&
		!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		recording.forbidden = true;
	result = output_release();
	return result != 0 ? result : send_message(message, data);
}

static pg_noinline int
hold_or_send(char type, const char *data, size_t len)
{
	ReplayStep *step = recording.current;
	HeldMessage message = {.len = (uint32) len,.type = type};

	switch (type)
	{
		case 'D':
		case 'T':
		case 'C':
		case 's':
		case 'N':
			message.of_step = step != NULL;
			break;
		case '1':
		case '2':
		case '3':
		case 't':
		case 'n':
		case 'I':
			break;
		case 'A':
		case 'S':
			/* These may come at any time, and must not be lost with an attempt. */
			if (replay_phase != REPLAY_RECORDING)
				return client_messages_put(type, data, len);
			return output_release() != 0 ? EOF : client_messages_put(type, data, len);
		default:
			recording.forbidden = true; /* COPY, a function call, authentication */
			return output_release() != 0 ? EOF : client_messages_put(type, data, len);
	}
	if (step != NULL && type == 'D')
		step->rows++;
	if (replay_phase >= REPLAY_BEHIND && was_sent(step, type, data, len))
		return 0;
	message.step = step != NULL ? step->number : list_length(recording.steps);
	if (held.len + len > room())
		return overflow(&message, data);
	hold(&message, data);
	return 0;
}

/* Any message but an error and ReadyForQuery. */
int
output_put(char type, const char *data, size_t len)
{
	if (replay_phase != REPLAY_RECORDING)
		return hold_or_send(type, data, len);

	/* A replay does not produce these again, so they need to wait only behind results. */
	if (held.len == 0 && (recording.forbidden || type == '1' || type == '2' || type == 'n' || (type == 'T' && recording.current == NULL)))
		return client_messages_put(type, data, len);
	if (recording.forbidden)
		return release_held() != 0 ? EOF : client_messages_put(type, data, len);
	return hold_or_send(type, data, len);
}

/* A row of a lone read. If the buffer has no room for it yet, it goes the usual way. */
int
output_hold_row(const char *data, size_t len, ClientPut usual)
{
	if (held.len + len > READER_BUFFER || !fits_held(len))
		return usual('D', data, len);
	hold_fitting((HeldMessage) {.len = (uint32) len,.type = 'D',.of_step = true}, data);
	return 0;
}

/* Of a lone read that will not be replayed. Nothing else is held. */
int
output_release_rows(void)
{
	const char *at = held.data;
	const char *end = at + held.len;

	held.len = 0;
	while (at < end)
	{
		uint32		len = ((const HeldMessage *) at)->len;

		at += sizeof(HeldMessage) + len;
		if (client_messages_put('D', at - len, len) != 0)
			return EOF;
	}
	return 0;
}

/* ---------- replays ---------- */

static void
copy_buffer(StringInfo to, const StringInfoData *from)
{
	empty(to);
	append(to, from->data, from->len);
	to->cursor = from->cursor;
}

/* Before the first attempt. */
void
output_save(void)
{
	copy_buffer(&saved, &held);
	empty(&replies);
}

/* After the last one has failed: the client gets what it would have got without replays. */
void
output_restore(void)
{
	copy_buffer(&held, &saved);
}

/* Before each attempt. */
void
output_rewind(void)
{
	StringInfoData later = replies;
	HeldMessage message;

	/*
	 * Drop the held results and notices, which the attempt produces again. Keep the replies: first
	 * those that are held, and then those that the last attempt has not reached.
	 */
	memset(&replies, 0, sizeof(replies));
	for (int at = held.cursor, size; at < held.len; at += size)
	{
		size = read_message(&held, at, &message);
		if (!message.of_step && message.type != 'N')
			append(&replies, held.data + at, size);
	}
	held.len = held.cursor;
	if (later.data != NULL)
	{
		append(&replies, later.data + later.cursor, later.len - later.cursor);
		pfree(later.data);
	}
	foreach_ptr(SentNotice, notice, recording.notices)
		notice->repeated = false;
	foreach_ptr(ReplayStep, step, recording.steps)
	{
		step->rows = 0;
		memset(&step->matched, 0, sizeof(step->matched));
	}
}

/* Puts back the replies that came before the results of this step. */
void
output_replies_before(int step)
{
	HeldMessage message;

	while (replies.cursor < replies.len)
	{
		int			size = read_message(&replies, replies.cursor, &message);

		if (message.step > step)
			break;
		append(&held, replies.data + replies.cursor, size);
		replies.cursor += size;
	}
}

/* Has the replay of this step produced all that the client has? finished: CommandComplete included. */
bool
output_matches(const ReplayStep *step, bool finished)
{
	if (recording.differs)
		return false;
	if (step->seen_whole && !finished)
		return true;

	/* A notice is a result too: the replay must have raised each one that the client has seen. */
	foreach_ptr(const SentNotice, notice, recording.notices)
	{
		if (step->seen_whole && notice->step == step->number && !notice->repeated)
			return false;
	}
	return step->matched.count == step->seen.count;
}
