/*-------------------------------------------------------------------------
 *
 * internal.h
 *		What the files of the transport share. No other folder includes this.
 *
 *		transport.c		lifecycle, identity, flushing
 *		listen.c		the listener and incoming connections
 *		conn.c			one connection: its lifecycle, and batches out
 *		input.c			one connection: handshake and frames in
 *		peer.c			the member table: dialling, back-off, state
 *		request.c		one-shot requests, both sides
 *		address.c		host:port, look-up, loopback
 *		log.c			rate-limited lines
 *		secret.c		the secret file
 *		stream, tls, outq, frame, handshake, crc32c: see their headers
 *
 * Ownership: the Transport owns peers, requests, connections. A connection
 * belongs to at most one of peer->out, peer->in, a request, or serves a
 * request; when it drops it is detached from its owner first, the owner is
 * notified second, and its memory goes in libuv's close callback. So a Conn
 * pointer is valid until the end of the loop iteration even when a callback of
 * the caller closed it: code that has called one checks conn->state before
 * continuing.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TP_INTERNAL_H
#define PGQ_TP_INTERNAL_H

#include <netinet/in.h>
#include <uv.h>

#include "lib/host_port.h"
#include "transport/frame.h"
#include "transport/handshake.h"
#include "transport/outq.h"
#include "transport/stream.h"
#include "transport/tp_assert.h"
#include "transport/transport.h"

#define TP_MAX_ADDRESSES	8	/* of one host name */
#define TP_LOG_SLOTS		16
#define TP_SERVE_MAX_BYTES	(1024 * 1024)	/* a join request */

typedef struct Conn Conn;
typedef struct Peer Peer;
typedef struct Request Request;
typedef struct Resolve Resolve;

typedef struct Addresses
{
	int			n;
	struct sockaddr_storage addr[TP_MAX_ADDRESSES];
} Addresses;

/* ---------- connections (conn.c) ---------- */

typedef enum ConnState
{
	CONN_CONNECTING,
	CONN_SHAKING,
	CONN_UP,
	CONN_CLOSED					/* waiting for libuv */
} ConnState;

/* How a connection is secured, unless by certificates. An initiator begins with both false. */
typedef struct ConnWay
{
	bool		by_old_secret;	/* it uses tp->old_secret */
	bool		is_plain;		/* initiator: it does without TLS */
} ConnWay;

struct Conn
{
	Transport  *tp;
	Conn	   *prev;			/* tp->conns, newest first */
	Conn	   *next;
	Conn	   *dirty_next;		/* tp->dirty */
	bool		dirty;

	ConnState	state;
	bool		incoming;
	bool		loopback;
	bool		proven;			/* by a secret */
	bool		has_certificates;
	ConnWay		way;
	bool		was_hung_up;	/* by the other side, in answer to our TLS */
	bool		wants_writable; /* tp_send said full */
	bool		writing_batch;
	bool		refused_by_us;
	TpLoss		loss;			/* set before it is dropped */
	const char *broken;			/* to be dropped from the loop, and why */
	char		address[TP_ADDRESS_LEN];	/* numeric, of the other side */
	struct sockaddr_storage dialled;	/* the same, at the initiator */
	int			handles;		/* not closed yet */
	TpStream	stream;
	uv_timer_t	timer;

	/* at most one of these */
	Peer	   *peer;
	Request    *request;
	uint64_t	serving;		/* request id at the responding side, 0 none
								 * yet */

	Handshake	hs;
	bool		preamble_seen;
	HsOutput	raw;			/* what the handshake sends */

	/* bytes read: in[in_start .. in_end) wait to be parsed */
	uint8_t    *in;
	size_t		in_size;
	size_t		in_start;
	size_t		in_end;
	size_t		in_need;		/* the next frame wants that many */
	Assembly	lanes[2];

	OutQueue	out;
};

/* Dial. NULL: *error says why (nothing else happens). */
extern Conn *tp_conn_dial(Transport *tp, const struct sockaddr_storage *addr,
						  TpPurpose purpose, uint32_t target, const char **error);

/* False if memory is lacking; the connection then stays with the listener. */
extern bool tp_conn_accept(Transport *tp, uv_stream_t *listener);

/* Put TLS with a key from the secret under a plain connection. 0, or a libuv error. */
extern int	tp_conn_use_keys(Conn *conn);

/* Close without notifying the owner. */
extern void tp_conn_close(Conn *conn);

/* Close, log, and notify the owner. Only from inside uv_run. */
extern void tp_conn_drop(Conn *conn, const char *why);

/* The text for that error of the stream. Notes the kind of the error in conn->loss. */
extern const char *tp_conn_note_error(Conn *conn, int status);

/* The same, because of something that the protocol does not allow. */
extern void tp_conn_malformed(Conn *conn, const char *what);

/* The same, as soon as the loop runs. */
extern void tp_conn_break(Conn *conn, const char *why);

/* Hand frames to the stream; calls nothing but releases. */
extern void tp_conn_flush(Conn *conn);
extern void tp_conn_mark_dirty(Conn *conn);

/* Did the last flush stop for others' sake, not the stream's? */
extern bool tp_conn_has_more(const Conn *conn);
extern void tp_conn_set_timer(Conn *conn, int timeout_ms);

/* ---------- input (input.c) ---------- */

extern void tp_input_start(Conn *conn);
extern void tp_input_space(void *owner, uv_buf_t *buf);
extern void tp_input_read(void *owner, ssize_t nread);

/* ---------- peers (peer.c) ---------- */

struct Peer
{
	Transport  *tp;
	Peer	   *next;			/* tp->peers, by member id */
	uint32_t	id;
	char		address[TP_ADDRESS_LEN];
	TpPeerState state;
	Conn	   *out;			/* ours to it, in whatever state */
	Conn	   *in;				/* its to us, always CONN_UP */
	Resolve    *resolve;
	Addresses	addresses;
	int			address_at;		/* being tried */
	uv_timer_t	timer;			/* next dial */
	int			backoff_ms;
	bool		down_reported;	/* since a connection last came up */
	uint64_t	incarnation_id; /* of its run that last connected to us ... */
	uint64_t	former_incarnation_id;	/* ... and of the one before */
	int64_t		last_contact_us;	/* see TpPeerStats */
};

extern Peer *tp_peer_find(const Transport *tp, uint32_t member_id);
extern void tp_peer_conn_up(Peer *peer, Conn *conn);
extern void tp_peer_conn_lost(Peer *peer, Conn *conn, bool was_up, const char *why);
extern void tp_peer_message(Peer *peer, TpMessage *msg);
extern void tp_peer_dial_soon(Peer *peer, int delay_ms);
extern void tp_peer_free(Peer *peer);

/* ---------- requests (request.c) ---------- */

extern void tp_request_conn_up(Conn *conn);
extern void tp_request_conn_moved(Request *request, Conn *conn);
extern void tp_request_conn_lost(Request *request, bool was_up, TpRefusal status,
								 const char *why);
extern void tp_request_message(Conn *conn, TpMessage *msg);
extern void tp_request_free(Request *request);
extern const char *tp_request_host(const Request *request);
extern bool tp_serve_room(const Transport *tp);
extern void tp_serve_conn_up(Conn *conn);
extern void tp_serve_message(Conn *conn, TpMessage *msg);

/* ---------- addresses (address.c) ---------- */

extern void tp_address_ip(const struct sockaddr_storage *addr, char *ip, size_t size);
extern bool tp_address_numeric(const char *host, int port, Addresses *addresses);
extern bool tp_address_is_loopback(const struct sockaddr_storage *addr);
extern void tp_address_format(const struct sockaddr_storage *addr, char *text);

/* error NULL: addresses holds at least one. */
typedef void (*ResolveDone) (void *arg, const char *error, const Addresses *addresses);

/* NULL: *error says why, done will not be called. Otherwise from uv_run. */
extern Resolve *tp_resolve(Transport *tp, const char *host, int port, ResolveDone done,
						   void *arg, const char **error);
extern void tp_resolve_abandon(Resolve *resolve);

/* ---------- the listener (listen.c) ---------- */

extern void tp_listen_resume(Transport *tp);
typedef struct Listener Listener;

/* ---------- lines (log.c) ---------- */

typedef struct LogSlot
{
	uint32_t	hash;
	int64_t		at_us;
	unsigned	repeated;
} LogSlot;

typedef struct LogBucket
{
	int			tokens;
	int64_t		refilled_us;
} LogBucket;

typedef struct LogLimit
{
	LogSlot		slot[TP_LOG_SLOTS];
	int			next;
	LogBucket	complaints;
	LogBucket	changes;
	unsigned	unsaid;
} LogLimit;

/* A complaint: the same one is not repeated for a while. */
extern void tp_log(Transport *tp, TpLogLevel level, const char *format,...)
			__attribute__((format(printf, 3, 4)));

/* A member was added or removed. */
extern void tp_log_change(Transport *tp, const char *format,...)
			__attribute__((format(printf, 2, 3)));

/* ---------- the whole (transport.c) ---------- */

/* TLS handshakes that were begun in this second. */
typedef struct TlsBudget
{
	int64_t		since_us;
	int			used;
} TlsBudget;

/* How a connection calls its users: input.c, peer.c and request.c. */
typedef struct ConnEvents
{
	void		(*start) (Conn *conn);
	void		(*space) (void *owner, uv_buf_t *buf);
	void		(*read) (void *owner, ssize_t nread);
	void		(*request_moved) (Request *request, Conn *conn);
	void		(*peer_lost) (Peer *peer, Conn *conn, bool was_up, const char *why);
	void		(*request_lost) (Request *request, bool was_up, TpRefusal status, const char *why);
} ConnEvents;

struct Transport
{
	ConnEvents	events;
	uv_loop_t  *loop;
	TpConfig	config;
	TpCallbacks callbacks;
	void	   *user;
	TpIdentity	self;
	uint64_t	incarnation_id;
	uint8_t		secret[TP_SECRET_MAX_BYTES];
	size_t		secret_len;
	uint8_t		old_secret[TP_SECRET_MAX_BYTES];
	size_t		old_secret_len; /* 0: the secret is not being replaced */
	TpTls	   *tls;			/* NULL: no certificates */
	TpTls	   *keyed_tls;		/* for keys from the secret; made when first needed */
	bool		allows_plain;

	Conn	   *conns;
	Conn	   *dirty;			/* to be flushed, dropped, or reported
								 * writable */
	Peer	   *peers;
	Request    *requests;
	uint64_t	next_serving;
	int			pending;		/* incoming connections in CONN_SHAKING */
	TlsBudget	tls_budget[2];	/* unknown peers, members' addresses */

	Listener   *listener;
	Resolve    *listen_resolve;
	TpListenDone listen_done;
	int			listen_port;

	uv_prepare_t prepare;		/* flush what was sent outside of uv_run ... */
	uv_check_t	check;			/* ... and what callbacks sent */
	uv_idle_t	idle;			/* runs while dirty: no sleep before a flush */
	LogLimit	log_limit;

	bool		closing;
	void		(*closed) (void *user);
	int			refs;			/* handles and look-ups that libuv still holds */
};

static inline bool
tp_in_cluster(const Transport *tp)
{
	return tp->self.member_id != 0;
}

/* May this transport talk to more than this machine? */
static inline bool
tp_is_guarded(const Transport *tp)
{
	return tp->secret_len > 0 || tp->tls != NULL;
}

/* Do connections use TLS with a key from the secret? */
static inline bool
tp_uses_keys(const Transport *tp)
{
	return tp->secret_len > 0 && tp->tls == NULL;
}

/* Is this a connection without TLS, where that is no longer allowed? */
static inline bool
tp_conn_is_outdated(const Conn *conn)
{
	return conn->stream.tls == NULL && tp_uses_keys(conn->tp) && !conn->tp->allows_plain;
}

static inline int64_t
tp_now_us(void)
{
	return (int64_t) (uv_hrtime() / 1000);
}

/* lifetime.c */
/* The loop must not sleep before dirty connections have been looked at. */
extern void tp_keep_awake(Transport *tp);
extern void tp_ref(Transport *tp);
extern void tp_unref(Transport *tp);

#endif							/* PGQ_TP_INTERNAL_H */
