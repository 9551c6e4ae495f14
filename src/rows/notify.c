/*-------------------------------------------------------------------------
 *
 * notify.c
 *		Delivering NOTIFY to listeners on every member.
 *
 * As on a single server, a notification is delivered when its transaction
 * commits, in commit order. Notifications are therefore records of the write
 * set, and the other members' apply workers issue them in the transaction that
 * applies the entry. Local delivery is left to PostgreSQL.
 *
 * We see NOTIFY in the utility hook and pg_notify() through
 * lib/replace_calls.h. Records are written just before the proposal, when we
 * know whether there is anything else to propose: a transaction that only
 * notifies must not fail for lack of quorum, so it is then delivered locally,
 * with a WARNING.
 *
 * PostgreSQL queues notifications after XACT_EVENT_PRE_COMMIT, when the entry
 * is already decided, under a lock that it holds until the transaction's locks
 * are released. That step must neither fail nor deadlock:
 *
 * - It fails if the queue is full. So sessions are refused before proposing
 *   when the queue is nearly full, and the apply worker drops notifications
 *   and closes the sessions that listen.
 * - The lock holder never waits for an entry. It has either passed its place
 *   in commit order or has none (another database), and post-commit waits
 *   happen after locks are released (hooks.c).
 *
 * On the one writer, a transaction that only notifies waits for no majority. It leaves its records
 * in the "outbox", which the writer worker sends. README.md says how order and loss are handled.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/async.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "compat.h"
#include "lib/bytes.h"
#include "lib/commit_queue.h"
#include "lib/shared_part.h"
#include "node/databases/databases.h"
#include "node/listeners.h"
#include "node/version.h"
#include "rows/writeset_put.h"
#include "rows/store/apply.h"
#include "rows/capture.h"
#include "rows/own_copy.h"
#include "rows/writeset_build.h"
#include "lib/replace_calls.h"
#include "node/writer/writer.h"
#include "xact_state/state.h"

PG_FUNCTION_INFO_V1(quorum_pg_notify);

/*
 * Fraction of the NOTIFY queue; the rest is reserved for decided transactions.
 */
#define SESSIONS_MAY_FILL		0.9
#define APPLY_WORKER_MAY_FILL	0.95

/* In an entry from the outbox, a record without a channel has this, nothing, or the writer's id. */
#define OUTBOX_LOST				"lost"

typedef struct Notification
{
	int			nest_level;
	char	   *payload;
	char		channel[FLEXIBLE_ARRAY_MEMBER];
} Notification;

/* Sessions and the writer worker change it under its lock. A crash loses it. */
static struct
{
	LWLock		lock;
	uint32		sender;			/* the writer worker's procno + 1 */
	uint64		since;			/* the appointment under which it is used */
	bool		is_open;		/* the last entry from it was committed */
	bool		is_in_doubt;	/* that entry is under way, or has failed */
	bool		is_gathering;	/* the writer worker will look again soon, unasked */
	bool		was_used;		/* by the writer, as far as our apply worker knows */
	uint32		added;			/* counts transactions, ... */
	uint32		settled;		/* ... and those whose entries are no longer under way */
	DatabaseNumber database;	/* of all records */
	uint64		database_index; /* that database was not dropped up to this entry */
	uint32		nrecords;
	int			len;
	char		records[128 * 1024];
}		   *outbox = NULL;

void
notify_shmem_init(void)
{
	if (shared_part(&outbox, "pg_quorum notifications", sizeof(*outbox)))
		LWLockInitialize(&outbox->lock, LWLockNewTrancheId());
}

/* ---------- the outbox ---------- */

static void
put_record(StringInfo to, const char *channel, const char *payload)
{
	appendStringInfoChar(to, 'N');
	ws_put_string(to, channel);
	ws_put_string(to, payload);
}

/* Takes this transaction's place among those that notify, behind all that are in the outbox. */
void
notify_await_outbox(void)
{
	const LOCKTAG tag = commit_queue_tag(QUEUE_OF_NOTIFICATIONS, 0);

	if (xact.notifications == NIL || !writer_is_here())
		return;
	(void) LockAcquire(&tag, ShareLock, false, false);
	for (uint32 added = outbox->added;
		 (int32) (added - outbox->settled) > 0 && outbox->since == writer_since(); node_pause(1))
	{
		node_require(NEED_WRITE);
		node_wake_proc(outbox->sender);
	}
}

/* False: the transaction needs an entry of its own. */
static bool
add_to_outbox(void)
{
	const LOCKTAG tag = commit_queue_tag(QUEUE_OF_NOTIFICATIONS, 0);
	StringInfo	records = makeStringInfo();
	bool		is_added;

	put_record(records, "", psprintf("%u", node_id()));
	foreach_ptr(const Notification, n, xact.notifications)
		put_record(records, n->channel, n->payload);
	(void) LockAcquire(&tag, ExclusiveLock, false, false);
	writer_require();
	LWLockAcquire(&outbox->lock, LW_EXCLUSIVE);
	if (outbox->since < xact.writer_since)
	{
		outbox->since = xact.writer_since;
		outbox->is_open = outbox->is_in_doubt = false;
		outbox->added = outbox->settled = outbox->nrecords = outbox->len = 0;
	}
	if (outbox->len == 0)
		outbox->database = my_database_number();
	is_added = outbox->is_open && outbox->since == xact.writer_since &&
		outbox->database == my_database_number() &&
		records->len <= (int) sizeof(outbox->records) - outbox->len;
	if (outbox->len == 0 && !outbox->is_gathering)
		node_wake_proc(outbox->sender);
	if (is_added)
	{
		memcpy(outbox->records + outbox->len, records->data, records->len);
		outbox->len += records->len;
		outbox->nrecords += 1 + list_length(xact.notifications);
		outbox->added++;
		outbox->database_index = node_applied_index();
	}
	LWLockRelease(&outbox->lock);
	return is_added;
}

/* In the writer worker. False: there was nothing to send. Otherwise it is to call again soon. */
bool
notify_send_outbox(void)
{
	WsKey		keys[2] = {{WRITER_KEY, node_applied_index()}}; /* before the admission is read */
	const bool	may_send = writer_is_here() && member_may(NEED_PROMPT_WRITE);
	StringInfo	entry = makeStringInfo();
	DatabaseNumber database;
	NodeAnswer	answer;
	uint32		added;

	outbox->sender = compat_my_procno() + 1;
	LWLockAcquire(&outbox->lock, LW_EXCLUSIVE);
	outbox->is_gathering = may_send && outbox->since == writer_since() &&
		(!outbox->is_open || outbox->is_in_doubt || outbox->len > 0);
	if (!outbox->is_gathering)
	{
		LWLockRelease(&outbox->lock);
		return false;
	}
	database = outbox->len > 0 ? outbox->database : HOME_DATABASE;
	keys[1] = (WsKey) {ws_database_key(database), outbox->database_index};
	ws_put_head(entry, HOME_DATABASE, WS_FLAG_ALONE, keys, database == HOME_DATABASE ? 1 : 2);
	put_u32((uint8 *) entry->data + 8, 1 + outbox->nrecords);
	put_u32((uint8 *) entry->data + 12, database);
	put_record(entry, "", outbox->is_in_doubt ? OUTBOX_LOST : "");
	appendBinaryStringInfo(entry, outbox->records, outbox->len);
	outbox->nrecords = outbox->len = 0;
	outbox->is_in_doubt = true;
	added = outbox->added;
	LWLockRelease(&outbox->lock);

	(void) node_submit(node_next_xact_id(), &(NodePart) {entry->data, entry->len}, 1, NULL,
					   &answer);
	outbox->is_open = answer.verdict == NODE_COMMITTED;
	outbox->is_in_doubt = !outbox->is_open;
	outbox->settled = added;
	return true;
}

/* After an appointment was applied, or else read from the tables, whose history is unknown. */
void
notify_follow_writer(bool is_applied)
{
	if (is_applied && outbox->was_used)
		listeners_close();
	outbox->was_used = !is_applied && writer_is_single();
}

/* ---------- sessions ---------- */

/* Record a notification that PostgreSQL has accepted. */
void
notify_issued(const char *channel, const char *payload)
{
	const Notification *last = xact.notifications == NIL ? NULL : llast(xact.notifications);
	Notification *new;
	MemoryContext old;

	if (replication_is_applying() || !session_in_replicated_database() || !node_in_cluster())
		return;

	/* A trigger may notify of a change that any member can make. */
	if (!mixed_has_ordinary_change())
		writer_require();
	if (payload == NULL)
		payload = "";
	/* Skip consecutive duplicates, which PostgreSQL would collapse anyway. */
	if (last != NULL && last->nest_level <= GetCurrentTransactionNestLevel() &&
		strcmp(last->channel, channel) == 0 && strcmp(last->payload, payload) == 0)
		return;
	old = MemoryContextSwitchTo(TopTransactionContext);
	new = palloc(offsetof(Notification, channel) + strlen(channel) + 1);
	new->nest_level = GetCurrentTransactionNestLevel();
	new->payload = pstrdup(payload);
	strcpy(new->channel, channel);
	xact.notifications = lappend(xact.notifications, new);
	MemoryContextSwitchTo(old);
}

/* Replacement for pg_notify(). */
Datum
quorum_pg_notify(PG_FUNCTION_ARGS)
{
	replace_calls_check_privilege(fcinfo);
	(void) pg_notify(fcinfo);
	notify_issued(text_to_cstring(PG_GETARG_TEXT_PP(0)),
				  PG_ARGISNULL(1) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}

/*
 * The executor may call PostgreSQL's pg_notify(), whose arguments we cannot learn. With one writer,
 * its own listeners are all that one server would have.
 */
void
notify_not_replaced(void)
{
	const bool	is_refused = !writer_is_single();

	if (own_copy_is_beginning || replication_is_applying() || !session_in_replicated_database() ||
		!node_in_cluster())
		return;
	ereport(is_refused ? ERROR : WARNING,
			(errcode(is_refused ? ERRCODE_FEATURE_NOT_SUPPORTED : ERRCODE_WARNING),
			 errmsg("pg_notify() reaches the listeners of this server alone"),
			 errdetail("A call in this context bypasses the cluster."),
			 errhint("Call quorum.pg_notify(), which takes the same arguments.")));
}

static double
queue_usage(void)
{
	return DatumGetFloat8(DirectFunctionCall1(pg_notification_queue_usage, (Datum) 0));
}

void
notify_before_proposal(bool may_use_outbox)
{
	if (xact.notifications == NIL)
		return;
	if (!writeset_has_records() && !member_may(NEED_SHOW_WRITABLE))
	{
		ereport(WARNING,
				(errmsg("notifications are delivered on this server alone"),
				 errdetail("It cannot reach a majority of the cluster, or does not apply its log.")));
		return;
	}
	if (queue_usage() > SESSIONS_MAY_FILL)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("too many notifications in the NOTIFY queue"),
				 errhint("See pg_notification_queue_usage(): a listening session is in a long-running transaction.")));

	/* Without an id and outside SERIALIZABLE, the transaction has nothing left that could fail. */
	if (may_use_outbox && xact.writer_since != 0 && !IsolationIsSerializable() &&
		GetTopTransactionIdIfAny() == InvalidTransactionId && cluster_version_at_least(PGQ_V1_4) &&
		strcmp(GetConfigOption("quorum.write_consistency", false, false), "quorum") == 0 &&
		add_to_outbox())
		return;
	foreach_ptr(const Notification, n, xact.notifications)
	{
		writeset_begin(GetCurrentCommandId(false));
		writeset_put_byte('N');
		writeset_put_string(n->channel);
		writeset_put_string(n->payload);
		writeset_end();
	}
}

/* Levels never decrease along the list, so only its end belongs to this subtransaction. */
void
notify_subcommit(int nest_level)
{
	for (int i = list_length(xact.notifications) - 1; i >= 0; i--)
	{
		Notification *n = list_nth(xact.notifications, i);

		if (n->nest_level < nest_level)
			break;
		n->nest_level = nest_level - 1;
	}
}

void
notify_subabort(int nest_level)
{
	while (xact.notifications != NIL && ((Notification *) llast(xact.notifications))->nest_level >= nest_level)
		xact.notifications = list_delete_last(xact.notifications);
}

/* ---------- the apply worker ---------- */

void
notify_deliver(const char *channel, const char *payload)
{
	if (queue_usage() > APPLY_WORKER_MAY_FILL)
	{
		ereport(WARNING,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("pg_quorum: a notification of another member is not delivered here, since the NOTIFY queue is full")));
		listeners_close();
	}
	else
		Async_Notify(channel, payload);
}

void
notify_apply(const WsRecord *record)
{
	static FullTransactionId own_xid;
	const char *payload = pnstrdup(record->payload.data, record->payload.len);

	if (FullTransactionIdEquals(own_xid, GetTopFullTransactionId()))
		return;					/* the writer's listeners have had the rest of this entry */
	if (record->channel.len > 0)
	{
		notify_deliver(pnstrdup(record->channel.data, record->channel.len), payload);
		return;
	}
	outbox->was_used = true;
	if (strcmp(payload, OUTBOX_LOST) == 0)
		listeners_close();
	else if (strtoul(payload, NULL, 10) == node_id())
		own_xid = GetTopFullTransactionId();

	/* Queue and forget the notifications so far, or equal ones that follow would be dropped. */
	PreCommit_Notify();
	AtAbort_Notify();
}
