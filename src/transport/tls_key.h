/*-------------------------------------------------------------------------
 *
 * tls_key.h
 *		TLS 1.3 with a pre-shared key that is derived from the cluster's secret.
 *
 * HKDF-SHA-256 derives the key, and the name under which the initiator offers it
 * (the "identity" of RFC 8446). By that name an acceptor that has two secrets
 * finds the right key. Each connection also has an ephemeral key exchange, so
 * recorded traffic stays unreadable if the secret becomes known later.
 *
 * Another cluster has another secret, too, but an administrator needs to tell a
 * wrong address from a wrong secret. So the initiator gives a hash of its
 * cluster's id as the server name. That name only chooses the error message.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TP_TLS_KEY_H
#define PGQ_TP_TLS_KEY_H

#include <openssl/ssl.h>

#include "transport/transport.h"

#define TLS_KEY_LEN			32
#define TLS_KEY_NAME_LEN	32	/* hexadecimal digits */

typedef struct TlsKey
{
	uint8_t		bytes[TLS_KEY_LEN];
	char		name[TLS_KEY_NAME_LEN + 1];
} TlsKey;

/*
 * What one connection knows. Each has its own copy, since the secrets can change during a
 * handshake.
 */
typedef struct TlsKeys
{
	TlsKey		keys[2];		/* the initiator offers the first */
	int			nkeys;
	char		cluster[TLS_KEY_NAME_LEN + 1];	/* "": this server has none */
	TpRefusal	refusal;		/* acceptor: why the offered key is refused */
} TlsKeys;

/* These begin with zeroed keys. False: OpenSSL has failed. */
extern bool tp_tls_keys_add(TlsKeys *keys, const uint8_t *secret, size_t len);
extern bool tp_tls_keys_set_cluster(TlsKeys *keys, const uint8_t *cluster_id);

/*
 * Restrict ctx to such keys. Each of its connections then needs the second call; keys must outlive
 * ssl.
 */
extern bool tp_tls_keys_prepare(SSL_CTX *ctx);
extern bool tp_tls_keys_attach(SSL *ssl, TlsKeys *keys);

/* Was the key refused, in a handshake that has failed with this error of OpenSSL? TP_ACCEPT: no. */
extern TpRefusal tp_tls_keys_refusal(const SSL *ssl, unsigned long error);

#endif							/* PGQ_TP_TLS_KEY_H */
