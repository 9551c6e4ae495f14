/*-------------------------------------------------------------------------
 *
 * tls.h
 *		TLS under a stream: OpenSSL between two buffers, without a socket.
 *
 * Both sides prove that they have the secret (tls_key.h), or both show a
 * certificate and check the other's against the CA, with TLS 1.2 at least. There
 * are no session tickets and no renegotiation. The certificate's subject is
 * checked once the handshake above (handshake.h) has delivered the peer's
 * claimed identity.
 *
 * A TpTls is what connections share: certificate, key, CA. It stays until the
 * last of them is gone, so new files are a new TpTls for new connections. A
 * TpTlsSession is one connection's, and its stream's alone.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TP_TLS_H
#define PGQ_TP_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "transport/tls_key.h"

typedef struct TpTlsSession TpTlsSession;

/*
 * PostgreSQL's rule for its own key: the server's user alone, or root and its group. kind is "key"
 * or "secret" (secret.c). False: error (TP_TEXT_LEN) says why.
 */
extern bool tp_file_is_private(const struct stat *st, const char *kind, const char *path,
							   char *error);

/* For sessions that have keys from the secret instead of certificates. NULL: out of memory. */
extern TpTls *tp_tls_for_keys(void);

/* keys is copied, and is NULL if tls has a certificate. NULL: out of memory. */
extern TpTlsSession *tp_tls_session_new(TpTls *tls, const TlsKeys *keys, bool server);
extern void tp_tls_session_free(TpTlsSession *session);

typedef enum TlsResult
{
	TLS_DONE,
	TLS_MORE,					/* more input is needed */
	TLS_EOF,					/* the other side has closed the session */
	TLS_FAILED					/* tp_tls_error() says why; send what is left,
								 * close */
} TlsResult;

/* Bytes from the network. False: out of memory. */
extern bool tp_tls_put(TpTlsSession *session, const uint8_t *bytes, size_t len);

/* Bytes for the network: those that wait, and that so many are on their way. */
extern size_t tp_tls_pending(TpTlsSession *session, const uint8_t **bytes);
extern void tp_tls_sent(TpTlsSession *session);

/* Do the lists of tls revoke what the other side has shown in this session? */
extern bool tp_tls_peer_is_revoked(const TpTlsSession *session, const TpTls *tls);

/* TLS_DONE: the handshake is over. */
extern TlsResult tp_tls_shake(TpTlsSession *session);
extern bool tp_tls_is_open(const TpTlsSession *session);

/* Plain bytes; TLS_DONE: *got of them. */
extern TlsResult tp_tls_read(TpTlsSession *session, void *buf, size_t size, size_t *got);

/* All of them, or failure. */
extern TlsResult tp_tls_write(TpTlsSession *session, const void *bytes, size_t len);

extern const char *tp_tls_error(const TpTlsSession *session);

/*
 * If the handshake has failed because the acceptor lacks the initiator's key:
 * why. Otherwise TP_ACCEPT.
 */
extern TpRefusal tp_tls_refusal(const TpTlsSession *session);

/* Has the other side sent anything? */
extern bool tp_tls_has_heard(const TpTlsSession *session);

/* Is the other side's certificate for this host name, address or node name? */
extern bool tp_tls_peer_is(const TpTlsSession *session, const char *name);

/* Its subject, for messages. */
extern void tp_tls_peer_subject(const TpTlsSession *session, char *text, size_t size);

#endif							/* PGQ_TP_TLS_H */
