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
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/async.h"
#include "fmgr.h"
#include "nodes/pg_list.h"
#include "utils/builtins.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"

#include "node/databases/databases.h"
#include "node/listeners.h"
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

typedef struct Notification
{
	int			nest_level;
	char	   *payload;
	char		channel[FLEXIBLE_ARRAY_MEMBER];
} Notification;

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
notify_before_proposal(void)
{
	ListCell   *lc;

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
	foreach(lc, xact.notifications)
	{
		const Notification *n = lfirst(lc);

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
	notify_deliver(pnstrdup(record->channel.data, record->channel.len), pnstrdup(record->payload.data, record->payload.len));
}
