/*-------------------------------------------------------------------------
 *
 * conn.c
 *		One connection, from connect or accept to close.
 *
 *		CONN_CONNECTING -> CONN_SHAKING -> CONN_UP
 *			  any of them -> CONN_CLOSED -> freed by libuv's close callbacks
 *
 * An initiator does not know which secret the acceptor has, nor whether it can
 * encrypt. If the first way fails for such a reason, a new connection tries the
 * next one at once, and the owner hears only of the last.
 *
 * What is read and what it means: input.c.
 *
 *-------------------------------------------------------------------------
 */
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "transport/internal.h"

#define FLUSH_MAX_BYTES		(2 * OUTQ_BATCH_BYTES)	/* in one go */

static bool dial_next_way(Conn *conn);

/* ---------- the end ---------- */

static void
conn_handle_closed(void *owner)
{
	Conn	   *conn = owner;
	Transport  *tp = conn->tp;

	TP_ASSERT(conn->handles > 0 && conn->state == CONN_CLOSED);
	if (--conn->handles > 0)
		return;

	for (Conn **at = &tp->dirty; *at != NULL; at = &(*at)->dirty_next)
	{
		if (*at == conn)
		{
			*at = conn->dirty_next;
			break;
		}
	}
	tp_assembly_free(&conn->lanes[0]);
	tp_assembly_free(&conn->lanes[1]);
	free(conn->in);
	free(conn);
}

static void
timer_closed_cb(uv_handle_t *handle)
{
	conn_handle_closed(handle->data);
}

void
tp_conn_close(Conn *conn)
{
	Transport  *tp = conn->tp;

	if (conn->state == CONN_CLOSED)
		return;
	if (conn->incoming && conn->state == CONN_SHAKING)
	{
		TP_ASSERT(tp->pending > 0);
		tp->pending--;
	}
	conn->state = CONN_CLOSED;

	if (conn->prev == NULL)
		tp->conns = conn->next;
	else
		conn->prev->next = conn->next;
	if (conn->next != NULL)
		conn->next->prev = conn->prev;

	tp_stream_close(&conn->stream);
	uv_close((uv_handle_t *) &conn->timer, timer_closed_cb);

	/* The socket is closed: no peer reads the queued bytes any more. */
	tp_outq_clear(&conn->out);
}

/*
 * "the shared secrets differ", and what the side that refused had to add.
 */
static void
describe_refusal(const Conn *conn, char *text, size_t size)
{
	const Handshake *hs = &conn->hs;

	snprintf(text, size, "%s%s%s%s%s", conn->refused_by_us ? "" : "refused by the other side: ",
			 tp_refusal_text(hs->refusal),
			 hs->detail[0] != '\0' ? " (" : "", hs->detail, hs->detail[0] != '\0' ? ")" : "");
}

static bool
was_refused(const Conn *conn)
{
	return conn->hs.state == HS_FAILED && conn->hs.refusal != TP_REFUSED_PROTOCOL;
}

static void
log_unknown_peer(Conn *conn, const char *why)
{
	Transport  *tp = conn->tp;
	char		host[TP_ADDRESS_LEN];

	/* without the port, which differs each time */
	snprintf(host, sizeof(host), "%s", conn->address);
	if (strrchr(host, ':') != NULL)
		*strrchr(host, ':') = '\0';

	if (conn->hs.remote.name[0] != '\0')
		tp_log(tp, TP_LOG_WARNING, "connection from %s, which says it is member %u \"%s\": %s",
			   host, conn->hs.remote.member_id, conn->hs.remote.name, why);
	else
		/* a client that only looks whether the port is open is no news */
		tp_log(tp, conn->in_end > 0 || tp_stream_has_failed(&conn->stream) ? TP_LOG_WARNING : TP_LOG_DEBUG,
			   "connection from %s: %s", host, why);
}

const char *
tp_conn_note_error(Conn *conn, int status)
{
	const TpTlsSession *tls = conn->stream.tls;

	conn->was_hung_up = (status == UV_EOF || status == UV_ECONNRESET) && tls != NULL &&
		!tp_tls_has_heard(tls);
	if (status == UV_EOF)
		return "closed by the other side";
	if (status == UV_ECONNREFUSED)
		conn->loss = TP_LOSS_PORT_CLOSED;
	else if (status == UV_EPROTO && tls != NULL && tp_tls_refusal(tls) != TP_ACCEPT)
	{
		conn->hs.state = HS_FAILED;
		conn->hs.refusal = tp_tls_refusal(tls);
		conn->refused_by_us = conn->incoming;
	}
	else if (status == UV_EPROTO && tp_stream_has_failed(&conn->stream))
		conn->loss = TP_LOSS_TLS;
	return tp_stream_error(&conn->stream, status);
}

void
tp_conn_drop(Conn *conn, const char *why)
{
	bool		was_up = conn->state == CONN_UP;
	Peer	   *peer = conn->peer;
	Request    *request = conn->request;
	char		refusal[2 * TP_TEXT_LEN];

	if (conn->state == CONN_CLOSED)
		return;
	if (was_refused(conn))
	{
		describe_refusal(conn, refusal, sizeof(refusal));
		why = refusal;
	}

	tp_conn_close(conn);
	if (!was_up && !conn->incoming && dial_next_way(conn))
		return;
	if (peer != NULL)
		conn->tp->events.peer_lost(peer, conn, was_up, why);
	else if (request != NULL)
		conn->tp->events.request_lost(request, was_up, was_refused(conn) ? conn->hs.refusal :
									  TP_REFUSED_INTERNAL, why);
	else if (!was_up)
		log_unknown_peer(conn, why);
}

void
tp_conn_break(Conn *conn, const char *why)
{
	if (conn->state == CONN_CLOSED || conn->broken != NULL)
		return;
	conn->broken = why;
	tp_conn_mark_dirty(conn);
}

/* Something that the protocol does not allow. */
void
tp_conn_malformed(Conn *conn, const char *what)
{
	char		why[TP_TEXT_LEN + 16];

	snprintf(why, sizeof(why), "dropped: %s", what);
	tp_conn_drop(conn, why);
}

/* ---------- timers ---------- */

static void
timer_cb(uv_timer_t *timer)
{
	Conn	   *conn = timer->data;

	if (conn->state == CONN_CONNECTING)
		tp_conn_drop(conn, "connecting timed out");
	else if (conn->state == CONN_SHAKING)
		tp_conn_drop(conn, "the handshake timed out");
	else
		tp_conn_drop(conn, "timed out");
}

void
tp_conn_set_timer(Conn *conn, int timeout_ms)
{
	uv_update_time(conn->tp->loop);
	if (timeout_ms > 0)
		uv_timer_start(&conn->timer, timer_cb, (uint64_t) timeout_ms, 0);
	else
		uv_timer_stop(&conn->timer);
}

/* ---------- sending ---------- */

/* Being active is all that it is for. */
static void
idle_cb([[maybe_unused]] uv_idle_t *idle)
{
}

void
tp_conn_mark_dirty(Conn *conn)
{
	Transport  *tp = conn->tp;

	if (conn->dirty || conn->state == CONN_CLOSED)
		return;
	conn->dirty = true;
	conn->dirty_next = tp->dirty;
	tp->dirty = conn;

	/* The loop must not sleep before dirty connections have been looked at. */
	uv_idle_start(&tp->idle, idle_cb);
}

/*
 * As much as the stream takes, but bounded: where the other side reads as
 * fast as we write, a long message would starve the loop.
 */
void
tp_conn_flush(Conn *conn)
{
	size_t		written = 0;

	while (conn->state == CONN_UP && conn->broken == NULL && !conn->stream.writing &&
		   tp_outq_next_batch(&conn->out))
	{
		OutBatch   *batch = &conn->out.batch;
		size_t		bytes = batch->bytes;
		int			status = tp_stream_write(&conn->stream, batch->bufs, batch->nbufs);

		if (status < 0)
			tp_conn_break(conn, tp_conn_note_error(conn, status));
		else if (status == 1)
			conn->writing_batch = true;
		else
			tp_outq_batch_done(&conn->out);
		if (status != 0)
			break;
		written += bytes;
		if (written >= FLUSH_MAX_BYTES && tp_conn_has_more(conn))
		{
			tp_conn_mark_dirty(conn);
			break;
		}
	}
}

bool
tp_conn_has_more(const Conn *conn)
{
	return conn->state == CONN_UP && conn->broken == NULL && !conn->stream.writing &&
		conn->out.messages > 0;
}

static void
on_written(void *owner, int status)
{
	Conn	   *conn = owner;

	if (conn->state == CONN_CLOSED)
		return;
	if (status < 0)
	{
		tp_conn_drop(conn, tp_conn_note_error(conn, status));
		return;
	}
	if (conn->writing_batch)
	{
		conn->writing_batch = false;
		tp_outq_batch_done(&conn->out);
	}
	tp_conn_mark_dirty(conn);
}

/* ---------- the beginning ---------- */

/* The other side's process may need longer to answer than its kernel did. */
static void
on_reached(void *owner)
{
	Conn	   *conn = owner;

	tp_conn_set_timer(conn, conn->tp->config.handshake_timeout_ms);
}

static void
on_connect(void *owner, int status)
{
	Conn	   *conn = owner;

	if (conn->state == CONN_CLOSED)
		return;
	if (status < 0)
	{
		tp_conn_drop(conn, tp_conn_note_error(conn, status));
		return;
	}
	(void) uv_tcp_nodelay(&conn->stream.tcp, 1);
	conn->tp->events.start(conn);
}

int
tp_conn_use_keys(Conn *conn)
{
	Transport  *tp = conn->tp;
	TlsKeys		keys = {0};
	int			status = UV_ENOMEM;

	if (tp->keyed_tls == NULL)
		tp->keyed_tls = tp_tls_for_keys();
	if (tp->keyed_tls != NULL &&
		(conn->way.by_old_secret || tp_tls_keys_add(&keys, tp->secret, tp->secret_len)) &&
		(tp->old_secret_len == 0 || tp_tls_keys_add(&keys, tp->old_secret, tp->old_secret_len)) &&
		(!tp_in_cluster(tp) || tp_tls_keys_set_cluster(&keys, tp->self.cluster_id)))
		status = tp_stream_tls_init(&conn->stream, tp->keyed_tls, &keys, conn->incoming);
	OPENSSL_cleanse(&keys, sizeof(keys));
	return status;
}

static Conn *
conn_new(Transport *tp, bool incoming)
{
	Conn	   *conn = calloc(1, sizeof(Conn));

	if (conn == NULL)
		return NULL;
	conn->tp = tp;
	conn->incoming = incoming;
	if (tp_stream_init(&conn->stream, tp->loop, conn) != 0)
	{
		free(conn);
		return NULL;
	}
	conn->stream.on_reached = on_reached;
	conn->stream.on_connect = on_connect;
	conn->stream.on_space = tp->events.space;
	conn->stream.on_read = tp->events.read;
	conn->stream.on_written = on_written;
	conn->stream.on_closed = conn_handle_closed;
	uv_timer_init(tp->loop, &conn->timer);
	conn->timer.data = conn;
	conn->handles = 2;

	conn->next = tp->conns;
	if (tp->conns != NULL)
		tp->conns->prev = conn;
	tp->conns = conn;

	conn->has_certificates = tp->tls != NULL;
	if (tp->tls != NULL && tp_stream_tls_init(&conn->stream, tp->tls, NULL, incoming) != 0)
	{
		tp_conn_close(conn);
		return NULL;
	}
	return conn;
}

static Conn *
dial(Transport *tp, const struct sockaddr_storage *addr, TpPurpose purpose,
	 uint32_t target, ConnWay way, const char **error)
{
	Conn	   *conn;
	int			status = 0;

	conn = conn_new(tp, false);
	if (conn == NULL)
	{
		*error = "out of memory";
		return NULL;
	}
	conn->loopback = tp_address_is_loopback(addr);
	conn->hs.purpose = purpose;
	conn->hs.target = target;
	tp_address_format(addr, conn->address);
	conn->dialled = *addr;
	conn->way = way;
	if (tp_uses_keys(tp) && !way.is_plain)
		status = tp_conn_use_keys(conn);
	if (status == 0)
		status = tp_stream_connect(&conn->stream, (const struct sockaddr *) addr);
	if (status < 0)
	{
		*error = uv_strerror(status);
		tp_conn_close(conn);
		return NULL;
	}
	tp_conn_set_timer(conn, tp->config.connect_timeout_ms);
	return conn;
}

Conn *
tp_conn_dial(Transport *tp, const struct sockaddr_storage *addr, TpPurpose purpose,
			 uint32_t target, const char **error)
{
	ConnWay		first = {0};

	if (tp_is_guarded(tp) || tp_address_is_loopback(addr))
		return dial(tp, addr, purpose, target, first, error);
	*error = tp_refusal_text(TP_REFUSED_LOOPBACK);
	return NULL;
}

/* This attempt has failed. True: its owner has a new connection in its place. */
static bool
dial_next_way(Conn *conn)
{
	Transport  *tp = conn->tp;
	ConnWay		way = conn->way;
	const char *error;
	Conn	   *next;

	if (conn->hs.refusal == TP_REFUSED_SECRET && !way.by_old_secret && tp->old_secret_len > 0)
		way.by_old_secret = true;
	else if (conn->was_hung_up && tp_uses_keys(tp) && tp->allows_plain && !way.by_old_secret)
		way.is_plain = true;
	else
		return false;
	next = dial(tp, &conn->dialled, conn->hs.purpose, conn->hs.target, way, &error);
	if (next == NULL)
		return false;
	next->peer = conn->peer;
	next->request = conn->request;
	if (next->peer != NULL)
		next->peer->out = next;
	else
		tp->events.request_moved(next->request, next);
	return true;
}

/* Is a member known to live at this address, whatever the port? */
static bool
is_members_address(const Transport *tp, const struct sockaddr_storage *addr)
{
	char		ip[INET6_ADDRSTRLEN] = "";
	char		buf[INET6_ADDRSTRLEN] = "";

	tp_address_ip(addr, ip, sizeof(ip));
	for (const Peer *peer = tp->peers; peer != NULL; peer = peer->next)
		for (int i = 0; i < peer->addresses.n; i++)
		{
			tp_address_ip(&peer->addresses.addr[i], buf, sizeof(buf));
			if (strcmp(ip, buf) == 0)
				return true;
		}
	return false;
}

/*
 * A handshake with certificates takes a signature, some milliseconds in which the
 * loop does nothing else. So they are rate-limited, and unknown peers cannot use
 * up those of members.
 */
static bool
may_shake_hands(Transport *tp, const struct sockaddr_storage *addr)
{
	TlsBudget  *budget = &tp->tls_budget[is_members_address(tp, addr) ? 1 : 0];
	int64_t		now_us = tp_now_us();

	if (tp->tls == NULL)
		return true;
	if (budget->since_us == 0 || now_us - budget->since_us >= 1000000)
		*budget = (TlsBudget)
	{
		now_us, 0
	};
	return budget->used++ < tp->config.max_tls_per_s;
}

/* Make room for one more unknown peer: drop the oldest. */
static void
drop_oldest_pending(Transport *tp)
{
	Conn	   *oldest = NULL;

	for (Conn *conn = tp->conns; conn != NULL; conn = conn->next)
		if (conn->incoming && conn->state == CONN_SHAKING)
			oldest = conn;
	TP_ASSERT(oldest != NULL);
	tp_conn_drop(oldest, "dropped: too many connections are in their handshake");
}

bool
tp_conn_accept(Transport *tp, uv_stream_t *listener)
{
	struct sockaddr_storage addr;
	int			len = sizeof(addr);
	Conn	   *conn = conn_new(tp, true);

	if (conn == NULL)
		return false;
	memset(&addr, 0, sizeof(addr));
	if (tp_stream_accept(&conn->stream, listener) != 0 ||
		uv_tcp_getpeername(&conn->stream.tcp, (struct sockaddr *) &addr, &len) != 0)
	{
		tp_conn_close(conn);	/* it has gone again */
		return true;
	}
	if (!may_shake_hands(tp, &addr))
	{
		tp_log(tp, TP_LOG_WARNING, "connections are closed at once: more than %d TLS handshakes a second",
			   tp->config.max_tls_per_s);
		tp_conn_close(conn);
		return true;
	}
	conn->loopback = tp_address_is_loopback(&addr);
	tp_address_format(&addr, conn->address);
	(void) uv_tcp_nodelay(&conn->stream.tcp, 1);

	if (tp->pending >= tp->config.max_pending)
		drop_oldest_pending(tp);
	conn->tp->events.start(conn);
	return true;
}
