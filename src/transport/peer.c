/*-------------------------------------------------------------------------
 *
 * peer.c
 *		The member table: dialling and the state of each peer.
 *
 * The outgoing direction of a peer is in one of four states:
 *
 *		waiting			the timer will dial (or there is no identity yet)
 *		connecting		peer->resolve or peer->out is at work
 *		up				peer->out is CONN_UP
 *		refused			as waiting, at the longest back-off
 *
 * Invariant: out == NULL and resolve == NULL in waiting and refused, and the
 * timer runs there whenever we have an identity.
 *
 * The incoming direction is just peer->in. When a process dies both directions
 * drop, one after the other; incarnation ids tell whether a connection that
 * drops later belonged to a run of the peer that is already known to be gone.
 *
 *-------------------------------------------------------------------------
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "transport/internal.h"

Peer *
tp_peer_find(const Transport *tp, uint32_t member_id)
{
	Peer	   *peer = tp->peers;

	while (peer != NULL && peer->id < member_id)
		peer = peer->next;
	return peer != NULL && peer->id == member_id ? peer : NULL;
}

/* ---------- dialling ---------- */

static int
backoff_with_jitter(Peer *peer, int backoff_ms)
{
	Transport  *tp = peer->tp;
	uint64_t	half = (uint64_t) backoff_ms / 2;

	/* Between half and all of it, so that members do not march in step. */
	return (int) (half + tp->callbacks.entropy(tp->user) % (half + 1));
}

/* The outgoing direction failed or dropped: when to try again. */
static void
back_off(Peer *peer)
{
	int			max_ms = peer->tp->config.backoff_max_ms;

	TP_ASSERT(peer->out == NULL && peer->resolve == NULL);
	if (peer->state == TP_PEER_REFUSED)
	{
		tp_peer_dial_soon(peer, backoff_with_jitter(peer, max_ms));
		return;
	}
	peer->state = TP_PEER_WAITING;
	tp_peer_dial_soon(peer, backoff_with_jitter(peer, peer->backoff_ms));
	peer->backoff_ms = peer->backoff_ms * 2 < max_ms ? peer->backoff_ms * 2 : max_ms;
}

static void
dial_failed(Peer *peer, TpLoss loss, const char *why)
{
	Transport  *tp = peer->tp;

	back_off(peer);
	tp_log(tp, TP_LOG_INFO, "could not connect to member %u at %s: %s", peer->id,
		   peer->address, why);
	tp->callbacks.peer_down(tp->user, peer->id, false, loss, why);
}

static void
dial_refused(Peer *peer, TpRefusal refusal, bool by_us, const char *detail, const char *why)
{
	Transport  *tp = peer->tp;

	peer->state = TP_PEER_REFUSED;
	back_off(peer);
	tp_log(tp, TP_LOG_WARNING, "no connection to member %u at %s: %s", peer->id,
		   peer->address, why);
	tp->callbacks.peer_refused(tp->user, peer->id, refusal, by_us, detail);
}

/*
 * Try the addresses of the peer's host in turn; loss and why: the last attempt's error.
 */
static void
dial_next_address(Peer *peer, TpLoss loss, const char *why)
{
	Transport  *tp = peer->tp;

	TP_ASSERT(peer->out == NULL && peer->resolve == NULL);
	for (; peer->address_at < peer->addresses.n; peer->address_at++)
	{
		const struct sockaddr_storage *addr = &peer->addresses.addr[peer->address_at];

		loss = TP_LOSS_OTHER;
		peer->out = tp_conn_dial(tp, addr, TP_PURPOSE_PEER, peer->id, &why);
		if (peer->out != NULL)
		{
			peer->out->peer = peer;
			peer->address_at++;
			peer->state = TP_PEER_CONNECTING;
			return;
		}
	}
	if (why == tp_refusal_text(TP_REFUSED_LOOPBACK))
		dial_refused(peer, TP_REFUSED_LOOPBACK, true, "", why);
	else
		dial_failed(peer, loss, why);
}

static void
peer_resolved(void *arg, const char *error, const Addresses *addresses)
{
	Peer	   *peer = arg;

	peer->resolve = NULL;
	if (error == NULL)
		peer->addresses = *addresses;

	/* While the name service is down, what it said before is worth a try. */
	else if (peer->addresses.n == 0)
	{
		dial_failed(peer, TP_LOSS_OTHER, error);
		return;
	}
	peer->address_at = 0;
	dial_next_address(peer, TP_LOSS_OTHER, "no address");
}

static void
peer_dial(Peer *peer)
{
	Transport  *tp = peer->tp;
	char		host[TP_ADDRESS_LEN];
	Addresses	numeric;
	const char *error;
	int			port;

	if (!tp_in_cluster(tp) || peer->out != NULL || peer->resolve != NULL)
		return;
	if (!host_port_parse(peer->address, host, &port))
		TP_ASSERT(false);		/* tp_peer_add checked it */

	if (tp_address_numeric(host, port, &numeric))
	{
		peer_resolved(peer, NULL, &numeric);
		return;
	}
	peer->state = TP_PEER_CONNECTING;
	peer->resolve = tp_resolve(tp, host, port, peer_resolved, peer, &error);
	if (peer->resolve == NULL)
		dial_failed(peer, TP_LOSS_OTHER, error);
}

static void
timer_cb(uv_timer_t *timer)
{
	peer_dial(timer->data);
}

void
tp_peer_dial_soon(Peer *peer, int delay_ms)
{
	if (!tp_in_cluster(peer->tp))
		return;
	uv_update_time(peer->tp->loop);
	uv_timer_start(&peer->timer, timer_cb, (uint64_t) delay_ms, 0);
}

/* ---------- what connections report ---------- */

/*
 * A run of the peer that was replaced by another one is over, and cannot connect
 * again, unless both are running: an administrator has started a copy.
 */
static void
notice_copies(Peer *peer, uint64_t incarnation_id)
{
	if (incarnation_id == peer->incarnation_id)
		return;
	if (incarnation_id == peer->former_incarnation_id)
		tp_log(peer->tp, TP_LOG_WARNING,
			   "two servers are running as member %u: has its data directory been copied?",
			   peer->id);
	peer->former_incarnation_id = peer->incarnation_id;
	peer->incarnation_id = incarnation_id;
}

static void
incoming_up(Peer *peer, Conn *conn)
{
	Conn	   *old = peer->in;

	notice_copies(peer, conn->hs.remote_incarnation_id);
	peer->in = conn;
	if (old != NULL)
		tp_conn_close(old);

	/*
	 * A newer run of the peer has introduced itself, so our connection leads
	 * to one that is gone, even if its machine could not tell us.
	 */
	if (peer->state == TP_PEER_UP && peer->out->hs.remote_incarnation_id != conn->hs.remote_incarnation_id)
	{
		peer->backoff_ms = peer->tp->config.backoff_min_ms;
		tp_conn_drop(peer->out, "the member was restarted");
	}

	/* It is up: no point in waiting out a back-off. */
	else if (peer->state == TP_PEER_WAITING || peer->state == TP_PEER_REFUSED)
	{
		peer->backoff_ms = peer->tp->config.backoff_min_ms;
		tp_peer_dial_soon(peer, 0);
	}
}

void
tp_peer_conn_up(Peer *peer, Conn *conn)
{
	Transport  *tp = peer->tp;

	peer->down_reported = false;
	peer->last_contact_us = tp_now_us();
	if (conn->incoming)
	{
		incoming_up(peer, conn);
		return;
	}

	TP_ASSERT(conn == peer->out);
	peer->state = TP_PEER_UP;
	peer->backoff_ms = tp->config.backoff_min_ms;
	tp_log_change(tp, "connected to member %u \"%s\" at %s", peer->id,
				  conn->hs.remote.name, peer->address);
	tp->callbacks.peer_up(tp->user, peer->id);
}

static void
report_lost(Peer *peer, TpLoss loss, const char *why)
{
	Transport  *tp = peer->tp;

	if (peer->down_reported)
		return;
	peer->down_reported = true;
	tp_log_change(tp, "lost the connection with member %u at %s: %s", peer->id,
				  peer->address, why);
	tp->callbacks.peer_down(tp->user, peer->id, true, loss, why);
}

void
tp_peer_conn_lost(Peer *peer, Conn *conn, bool was_up, const char *why)
{
	if (conn == peer->in)
	{
		bool		stale = peer->state == TP_PEER_UP &&
			peer->out->hs.remote_incarnation_id != conn->hs.remote_incarnation_id;

		peer->in = NULL;
		if (!stale)
			report_lost(peer, conn->loss, why);
		return;
	}

	TP_ASSERT(conn == peer->out);
	peer->out = NULL;
	if (was_up)
	{
		peer->state = TP_PEER_WAITING;
		back_off(peer);
		report_lost(peer, conn->loss, why);
	}
	else if (conn->hs.state == HS_FAILED && conn->hs.refusal != TP_REFUSED_PROTOCOL)
		dial_refused(peer, conn->hs.refusal, conn->refused_by_us, conn->hs.detail, why);
	else
		dial_next_address(peer, conn->loss, why);
}

/* ---------- the table ---------- */

static Peer *
peer_new(Transport *tp, uint32_t member_id)
{
	Peer	   *peer = calloc(1, sizeof(Peer));
	Peer	  **at = &tp->peers;

	if (peer == NULL)
		return NULL;
	peer->tp = tp;
	peer->id = member_id;
	peer->backoff_ms = tp->config.backoff_min_ms;
	uv_timer_init(tp->loop, &peer->timer);
	peer->timer.data = peer;

	while (*at != NULL && (*at)->id < member_id)
		at = &(*at)->next;
	peer->next = *at;
	*at = peer;
	return peer;
}

/* Give up what the outgoing direction is doing. */
static void
stop_dialling(Peer *peer)
{
	if (peer->resolve != NULL)
		tp_resolve_abandon(peer->resolve);
	peer->resolve = NULL;
	if (peer->out != NULL)
		tp_conn_close(peer->out);
	peer->out = NULL;
	peer->state = TP_PEER_WAITING;
}

bool
tp_peer_add(Transport *tp, uint32_t member_id, const char *address)
{
	Peer	   *peer = tp_peer_find(tp, member_id);

	TP_ASSERT(member_id != 0);
	if (!tp_address_valid(address))
		return false;
	if (peer != NULL && strcmp(peer->address, address) == 0)
		return true;
	if (peer == NULL)
	{
		peer = peer_new(tp, member_id);
		if (peer == NULL)
			return false;
	}
	snprintf(peer->address, sizeof(peer->address), "%s", address);
	peer->addresses.n = 0;
	peer->backoff_ms = tp->config.backoff_min_ms;

	/* One in use is reported when it goes, and dialled again by that. */
	if (peer->state == TP_PEER_UP)
		tp_conn_break(peer->out, "the member's address was changed");
	else
	{
		stop_dialling(peer);
		tp_peer_dial_soon(peer, 0);
	}
	return true;
}

static void
timer_closed_cb(uv_handle_t *handle)
{
	free(handle->data);
}

/* Take it off the table, in silence. */
void
tp_peer_free(Peer *peer)
{
	Peer	  **at = &peer->tp->peers;

	while (*at != peer)
		at = &(*at)->next;
	*at = peer->next;

	stop_dialling(peer);
	if (peer->in != NULL)
		tp_conn_close(peer->in);
	peer->in = NULL;
	uv_close((uv_handle_t *) &peer->timer, timer_closed_cb);
}

void
tp_peer_remove(Transport *tp, uint32_t member_id)
{
	Peer	   *peer = tp_peer_find(tp, member_id);

	if (peer != NULL)
		tp_peer_free(peer);
}

bool
tp_peer_stats(const Transport *tp, uint32_t member_id, TpPeerStats *stats)
{
	const Peer *peer = tp_peer_find(tp, member_id);

	if (peer == NULL)
		return false;
	snprintf(stats->address, sizeof(stats->address), "%s", peer->address);
	stats->state = peer->state;
	stats->incoming = peer->in != NULL;
	stats->last_contact_us = peer->last_contact_us;
	return true;
}

void
tp_peer_ip(const Transport *tp, uint32_t member_id, char *ip, size_t size)
{
	const Peer *peer = tp_peer_find(tp, member_id);

	ip[0] = '\0';
	if (peer != NULL && peer->state == TP_PEER_UP)
		tp_address_ip(&peer->addresses.addr[peer->address_at - 1], ip, size);
}

/* ---------- sending ---------- */

TpSendResult
tp_send(Transport *tp, uint32_t member_id, uint8_t type, TpLane lane, const TpPart *parts,
		int nparts, TpRelease release, void *arg)
{
	Peer	   *peer = tp_peer_find(tp, member_id);
	size_t		limit = lane == TP_URGENT ? tp->config.urgent_queue_bytes :
		tp->config.queue_bytes;
	size_t		queued;
	size_t		total = 0;
	TpSendResult result;
	Conn	   *conn;

	if (peer == NULL)
		return TP_SEND_DOWN;
	for (int i = 0; i < nparts; i++)
	{
		if (parts[i].len > tp->config.max_message_bytes - total)
			return TP_SEND_TOO_LARGE;
		total += parts[i].len;
	}
	conn = peer->out;
	if (peer->state != TP_PEER_UP || conn->broken != NULL)
		return TP_SEND_DOWN;

	queued = conn->out.lane[lane].bytes;
	if (queued > 0 && queued + total > limit)
	{
		conn->wants_writable = true;
		return TP_SEND_FULL;
	}
	result = tp_outq_add(&conn->out, type, lane, parts, nparts, total, release, arg);
	if (result == TP_SEND_OK)
		tp_conn_mark_dirty(conn);
	return result;
}
