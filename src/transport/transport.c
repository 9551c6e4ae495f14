/*-------------------------------------------------------------------------
 *
 * transport.c
 *		Lifecycle of a transport: creation, identity, secret and TLS, flushing.
 *
 *-------------------------------------------------------------------------
 */
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>

#include "transport/internal.h"

#define MB (1024 * 1024)

void
tp_config_default(TpConfig *config)
{
	memset(config, 0, sizeof(*config));
	config->max_message_bytes = 160 * (size_t) MB;
	config->queue_bytes = 32 * (size_t) MB;
	config->urgent_queue_bytes = 1 * (size_t) MB;
	config->handshake_timeout_ms = 5000;
	config->connect_timeout_ms = 1000;
	config->link_timeout_ms = 3000;
	config->backoff_min_ms = 50;
	config->backoff_max_ms = 2000;
	config->max_pending = 64;
	config->max_tls_per_s = 50;
	config->max_requests = 16;
}

uint8_t *
tp_message_steal(TpMessage *msg)
{
	uint8_t    *bytes = msg->heap;

	if (bytes != NULL)
	{
		msg->heap = NULL;
		return bytes;
	}
	bytes = malloc(msg->len > 0 ? msg->len : 1);
	if (bytes != NULL && msg->len > 0)
		memcpy(bytes, msg->data, msg->len);
	return bytes;
}

/* ---------- flushing ---------- */

static bool
has_drained(const Conn *conn)
{
	return conn->wants_writable && conn->peer != NULL &&
		conn->out.lane[TP_BULK].bytes <= conn->tp->config.queue_bytes / 2 &&
		conn->out.lane[TP_URGENT].bytes <= conn->tp->config.urgent_queue_bytes / 2;
}

/*
 * Process the connections that are dirty now; those that callbacks make dirty
 * meanwhile wait for the next iteration, so that a caller that refills a queue
 * whenever it becomes writable cannot keep the loop here.
 */
static void
process_dirty(Transport *tp)
{
	Conn	   *list = tp->dirty;

	if (list == NULL)
		return;
	tp->dirty = NULL;
	while (list != NULL)
	{
		Conn	   *conn = list;

		list = conn->dirty_next;
		conn->dirty = false;
		tp_conn_flush(conn);
		if (conn->state == CONN_CLOSED)
			continue;
		if (conn->broken != NULL)
			tp_conn_drop(conn, conn->broken);
		else if (has_drained(conn))
		{
			conn->wants_writable = false;
			if (tp->callbacks.writable != NULL)
				tp->callbacks.writable(tp->user, conn->peer->id);
		}
	}
	if (tp->dirty == NULL)
		uv_idle_stop(&tp->idle);
}

static void
prepare_cb(uv_prepare_t *prepare)
{
	process_dirty(prepare->data);
}

static void
check_cb(uv_check_t *check)
{
	tp_listen_resume(check->data);
	process_dirty(check->data);
}

void
tp_flush(Transport *tp)
{
	Conn	  **at = &tp->dirty;

	while (*at != NULL)
	{
		Conn	   *conn = *at;

		conn->dirty = true;
		tp_conn_flush(conn);

		/*
		 * What needs a callback stays for the loop, and what has had its
		 * share.
		 */
		if (conn->state == CONN_UP && (conn->broken != NULL || has_drained(conn) ||
									   tp_conn_has_more(conn)))
			at = &conn->dirty_next;
		else
		{
			*at = conn->dirty_next;
			conn->dirty = false;
		}
	}
	if (tp->dirty == NULL)
		uv_idle_stop(&tp->idle);
}

/* ---------- lifecycle ---------- */

Transport *
tp_create(uv_loop_t *loop, const TpConfig *config, const TpCallbacks *callbacks, void *user)
{
	Transport  *tp = calloc(1, sizeof(Transport));

	TP_ASSERT(callbacks->log != NULL && callbacks->entropy != NULL &&
			  callbacks->accept_peer != NULL && callbacks->peer_up != NULL &&
			  callbacks->peer_down != NULL && callbacks->peer_refused != NULL &&
			  callbacks->message != NULL);
	TP_ASSERT(config->max_message_bytes <= UINT32_MAX); /* a frame's field */
	if (tp == NULL)
		return NULL;
	tp->events = (ConnEvents)
	{
		tp_input_start, tp_input_space, tp_input_read, tp_request_conn_moved, tp_peer_conn_lost,
		tp_request_conn_lost
	};
	tp->loop = loop;
	tp->config = *config;
	tp->callbacks = *callbacks;
	tp->user = user;
	tp->incarnation_id = callbacks->entropy(user);
	(void) RAND_bytes((unsigned char *) &tp->incarnation_id, sizeof(tp->incarnation_id));

	/* These three cannot fail. */
	uv_prepare_init(loop, &tp->prepare);
	uv_check_init(loop, &tp->check);
	uv_idle_init(loop, &tp->idle);
	tp->prepare.data = tp;
	tp->check.data = tp;
	uv_prepare_start(&tp->prepare, prepare_cb);
	uv_check_start(&tp->check, check_cb);
	return tp;
}

/* ---------- identity and secret ---------- */

static bool
same_identity(const TpIdentity *a, const TpIdentity *b)
{
	return memcmp(a->cluster_id, b->cluster_id, TP_ID_LEN) == 0 &&
		a->member_id == b->member_id &&
		memcmp(a->instance_id, b->instance_id, TP_ID_LEN) == 0 &&
		strcmp(a->name, b->name) == 0;
}

void
tp_set_identity(Transport *tp, const TpIdentity *self)
{
	TpIdentity	clean = *self;

	clean.name[TP_NAME_LEN - 1] = '\0';
	TP_ASSERT(clean.name[0] != '\0');
	if (same_identity(&tp->self, &clean))
		return;
	tp->self = clean;

	for (Conn *conn = tp->conns; conn != NULL; conn = conn->next)
		tp_conn_break(conn, "this server's identity was changed");
	for (Peer *peer = tp->peers; peer != NULL; peer = peer->next)
		if (peer->out == NULL && peer->resolve == NULL)
			tp_peer_dial_soon(peer, 0);
}

void
tp_set_secret(Transport *tp, const uint8_t *secret, size_t len)
{
	bool		had_none = tp->secret_len == 0;

	TP_ASSERT(len <= TP_SECRET_MAX_BYTES);
	OPENSSL_cleanse(tp->secret, sizeof(tp->secret));
	if (len > 0)
		memcpy(tp->secret, secret, len);
	tp->secret_len = len;

	if (had_none && len > 0)
		for (Conn *conn = tp->conns; conn != NULL; conn = conn->next)
			if (!conn->proven)
				tp_conn_break(conn, "a shared secret is required from now on");
}

void
tp_set_old_secret(Transport *tp, const uint8_t *secret, size_t len)
{
	TP_ASSERT(len <= TP_SECRET_MAX_BYTES);
	OPENSSL_cleanse(tp->old_secret, sizeof(tp->old_secret));
	if (len > 0)
		memcpy(tp->old_secret, secret, len);
	tp->old_secret_len = len;
}

void
tp_allow_plain(Transport *tp, bool allowed)
{
	if (tp->allows_plain == allowed)
		return;
	tp->allows_plain = allowed;

	/* An acceptor that has read no preamble yet may still switch to TLS. */
	for (Conn *conn = tp->conns; conn != NULL; conn = conn->next)
		if (tp_conn_is_outdated(conn) && (conn->preamble_seen || !conn->incoming))
			tp_conn_break(conn, "TLS is required from now on");
}

void
tp_set_tls(Transport *tp, TpTls *tls)
{
	tp_tls_drop(tp->tls);
	tp->tls = tls;
	for (Conn *conn = tp->conns; conn != NULL; conn = conn->next)
		if (conn->has_certificates != (tls != NULL))
			tp_conn_break(conn, tls != NULL ? "certificates are required from now on" :
						  "certificates are not used any more");
		else if (tls != NULL && !tp_tls_is_open(conn->stream.tls))
			tp_conn_break(conn, "the certificates were reloaded during the handshake");
		else if (tls != NULL && tp_tls_peer_is_revoked(conn->stream.tls, tls))
			tp_conn_break(conn, "the other side's certificate is revoked");
}
