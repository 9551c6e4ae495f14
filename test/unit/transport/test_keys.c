/*-------------------------------------------------------------------------
 *
 * test_keys.c
 *		TLS with a key from the secret: what the network sees, replacing the secret,
 *		and when plain text is accepted.
 *
 *-------------------------------------------------------------------------
 */
#define _GNU_SOURCE				/* memmem */

#include "harness.h"

#include <openssl/ssl.h>
#include <unistd.h>

#include "transport/tls_key.h"

#define SECRET_C		"a third secret for a horse"
#define RECORD_OVERHEAD	(5 + 1 + 16)	/* header, content type and tag */

/* ---------- what the network sees ---------- */

/* Stands in the connection from one member to another. */
typedef struct Relay
{
	Raw		   *from;
	Raw		   *to;
	size_t		forwarded;
	size_t		returned;
} Relay;

static void
pass_on(Relay *relay)
{
	raw_poll(relay->from);
	raw_poll(relay->to);
	raw_send(relay->to, relay->from->got + relay->forwarded, relay->from->ngot - relay->forwarded);
	raw_send(relay->from, relay->to->got + relay->returned, relay->to->ngot - relay->returned);
	relay->forwarded = relay->from->ngot;
	relay->returned = relay->to->ngot;
}

static bool
shows(const Raw *raw, const char *text)
{
	return memmem(raw->got, raw->ngot, text, strlen(text)) != NULL;
}

/* Member 1 is told that member 2 is at the listener that this returns. */
static int
lead_astray(Node *a, Node *b)
{
	char		address[64];
	int			port;
	int			listener = raw_listen(&port);

	snprintf(address, sizeof(address), "127.0.0.1:%d", port);
	CHECK(tp_peer_add(a->tp, 2, address) && tp_peer_add(b->tp, 1, "127.0.0.1:1"));
	return listener;
}

static void
test_relayed(void)
{
	Node	   *a = node_start_patient(1);
	Node	   *b = node_start_patient(2);
	int			listener = lead_astray(a, b);
	Relay		relay = {.from = raw_accept(listener),.to = raw_connect(b)};
	size_t		before;

	begin("keys: the network sees neither names nor messages, and a flush is one record");
	WAIT_FOR((pass_on(&relay), a->ups == 1));
	before = relay.forwarded;
	CHECK(node_send(a, b, 1, TP_URGENT, "card", 4) == TP_SEND_OK &&
		  node_send(a, b, 1, TP_BULK, "number", 6) == TP_SEND_OK);
	tp_flush(a->tp);
	WAIT_FOR((pass_on(&relay), b->nreceived == 2));
	CHECK(relay.forwarded - before == RECORD_OVERHEAD + 2 * FRAME_HEADER_LEN + 4 + 6);
	CHECK(!shows(relay.from, "number") && !shows(relay.from, "node1") && !shows(relay.to, "node2"));

	begin("keys: a record that is repeated ends the connection");
	raw_send(relay.to, relay.from->got + before, relay.forwarded - before);
	WAIT_FOR(b->downs == 1);
	CHECK(b->nreceived == 2);
	raw_close(relay.from);
	raw_close(relay.to);
	close(listener);
	node_stop(a);
	node_stop(b);
}

static void
test_tls_cut_off(void)
{
	Node	   *a = node_start_patient(1);
	Node	   *b = node_start_patient(2);
	int			listener;
	Relay		relay = {};

	begin("keys: two that can encrypt do not agree on plain text when TLS is cut off");
	tp_allow_plain(a->tp, true);
	tp_allow_plain(b->tp, true);
	listener = lead_astray(a, b);
	raw_hang_up_on_tls(listener);
	relay.from = raw_accept(listener);
	relay.to = raw_connect(b);
	WAIT_FOR((pass_on(&relay), a->refusals > 0));
	CHECK(a->refusal == TP_REFUSED_PLAIN && a->ups == 0 && b->asked == 0);

	begin("keys: when plain text has ended, every attempt begins with TLS");
	tp_allow_plain(a->tp, false);
	for (int i = 0; i < 3; i++)
		raw_hang_up_on_tls(listener);
	raw_close(relay.from);
	raw_close(relay.to);
	close(listener);
	node_stop(a);
	node_stop(b);
}

/* A client that is OpenSSL alone, with the key or without. NULL if the handshake fails. */
static SSL *
connect_by_openssl(SSL_CTX *ctx, Raw *raw, TlsKeys *keys)
{
	SSL		   *ssl = SSL_new(ctx);
	int			result = 0;

	SSL_set_fd(ssl, raw->fd);
	SSL_set_connect_state(ssl);
	CHECK(keys == NULL || tp_tls_keys_attach(ssl, keys));
	WAIT_FOR((result = SSL_connect(ssl)) == 1 || SSL_get_error(ssl, result) != SSL_ERROR_WANT_READ);
	if (result == 1)
		return ssl;
	SSL_free(ssl);
	return NULL;
}

static void
test_handshake(void)
{
	Node	   *a = node_start_patient(1);
	SSL_CTX    *ctx = SSL_CTX_new(TLS_client_method());
	Raw		   *raws[] = {raw_connect(a), raw_connect(a), raw_connect(a)};
	TlsKeys		keys = {};
	EVP_PKEY   *ephemeral = NULL;
	SSL		   *ssl;

	begin("keys: a TLS client without the key gets no connection");
	CHECK(connect_by_openssl(ctx, raws[0], NULL) == NULL);

	begin("keys: it is TLS 1.3 with an ephemeral exchange, even if the client would do without");
	CHECK(tp_tls_keys_prepare(ctx) &&
		  tp_tls_keys_add(&keys, (const uint8_t *) SECRET_A, strlen(SECRET_A)));
	(void) SSL_CTX_set_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX);
	ssl = connect_by_openssl(ctx, raws[1], &keys);
	CHECK(ssl != NULL && SSL_version(ssl) == TLS1_3_VERSION &&
		  SSL_get_peer_tmp_key(ssl, (void *) &ephemeral) == 1);
	EVP_PKEY_free(ephemeral);
	SSL_free(ssl);

	begin("keys: the key's name, which the network sees, is not enough");
	keys.keys[0].bytes[0] ^= 1;
	CHECK(connect_by_openssl(ctx, raws[2], &keys) == NULL);
	for (int i = 0; i < 3; i++)
		raw_close(raws[i]);
	SSL_CTX_free(ctx);
	node_stop(a);
}

/* ---------- which secrets fit ---------- */

static Node *
start_with(uint32_t id, uint8_t cluster, const char *secret, const char *old)
{
	Node	   *node = node_start(id, cluster, secret);

	if (old != NULL)
		tp_set_old_secret(node->tp, (const uint8_t *) old, strlen(old));
	return node;
}

static void
test_secrets(void)
{
	static const struct
	{
		const char *secret;
		const char *old;
		uint8_t		cluster;
		TpRefusal	why;
	}			others[] = {
		{SECRET_A, NULL, 1, TP_ACCEPT},
		{SECRET_B, NULL, 1, TP_ACCEPT},
		{SECRET_A, SECRET_B, 1, TP_ACCEPT},
		{SECRET_C, SECRET_A, 1, TP_ACCEPT},
		{SECRET_C, NULL, 1, TP_REFUSED_SECRET},
		{SECRET_C, NULL, 2, TP_REFUSED_CLUSTER},
		{SECRET_A, NULL, 2, TP_REFUSED_CLUSTER},
	};

	begin("keys: while a member replaces A by B, either fits; another secret or cluster is named");
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
	{
		Node	   *a = start_with(1, 1, SECRET_B, SECRET_A);
		Node	   *b = start_with(2, others[i].cluster, others[i].secret, others[i].old);

		node_know(a, b);
		WAIT_FOR(others[i].why == TP_ACCEPT ? node_linked(a, b) :
				 a->refusals > 0 && b->refusals > 0);
		CHECK(a->refusal == others[i].why && b->refusal == others[i].why);
		node_stop(a);
		node_stop(b);
	}
}

/* ---------- a library before 1.4 ---------- */

static void
test_earlier_library(void)
{
	TpIdentity	self = {.member_id = 9,.name = "early"};
	HsLocal		local = {
		&self, 99, (const uint8_t *) SECRET_A, strlen(SECRET_A), HS_PLAIN_NO_MATTER
	};
	Node	   *a = node_start_patient(1);
	Raw		   *raw = raw_connect(a);
	Handshake	hs;

	begin("keys: plain text is refused by default, even with the secret");
	memset(self.cluster_id, 1, TP_ID_LEN);
	CHECK(tp_peer_add(a->tp, 9, "127.0.0.1:1"));
	CHECK(!raw_handshake(raw, &hs, &local) && hs.refusal == TP_REFUSED_VERSION &&
		  !shows(raw, "node1"));
	raw_close(raw);

	begin("keys: a plain connection lasts only while that is allowed");
	tp_allow_plain(a->tp, true);
	raw = raw_connect(a);
	CHECK(raw_handshake(raw, &hs, &local));
	tp_allow_plain(a->tp, false);
	WAIT_FOR((raw_poll(raw), raw->eof));
	CHECK(node_logged(a, "TLS is required from now on"));
	raw_close(raw);
	node_stop(a);
}

void
test_keys(void)
{
	test_relayed();
	test_tls_cut_off();
	test_handshake();
	test_secrets();
	test_earlier_library();
}
