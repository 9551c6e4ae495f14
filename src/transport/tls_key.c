/*-------------------------------------------------------------------------
 *
 * tls_key.c
 *		See tls_key.h.
 *
 *-------------------------------------------------------------------------
 */
#include "transport/tls_key.h"

#include <openssl/err.h>
#include <openssl/kdf.h>
#include <stdio.h>
#include <string.h>

#include "transport/tp_assert.h"

/* A pre-shared key is bound to a hash function, so all suites must have the same one. */
#define SUITES	"TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"

static const uint8_t aes_128_gcm_sha256[] = {0x13, 0x01};

static bool
derive(const uint8_t *from, size_t from_len, const char *label, uint8_t *out, size_t len)
{
	EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
	bool		derived = ctx != NULL && EVP_PKEY_derive_init(ctx) == 1 &&
		EVP_PKEY_CTX_set_hkdf_md(ctx, EVP_sha256()) == 1 &&
		EVP_PKEY_CTX_set1_hkdf_key(ctx, from, (int) from_len) == 1 &&
		EVP_PKEY_CTX_add1_hkdf_info(ctx, (const uint8_t *) label, (int) strlen(label)) == 1 &&
		EVP_PKEY_derive(ctx, out, &len) == 1;

	EVP_PKEY_CTX_free(ctx);
	return derived;
}

static bool
derive_name(const uint8_t *from, size_t from_len, const char *label,
			char name[TLS_KEY_NAME_LEN + 1])
{
	uint8_t		hash[TLS_KEY_NAME_LEN / 2];

	if (!derive(from, from_len, label, hash, sizeof(hash)))
		return false;
	for (size_t i = 0; i < sizeof(hash); i++)
		snprintf(name + 2 * i, 3, "%02x", hash[i]);
	return true;
}

bool
tp_tls_keys_add(TlsKeys *keys, const uint8_t *secret, size_t len)
{
	TlsKey	   *key = &keys->keys[keys->nkeys++];

	TP_ASSERT(keys->nkeys <= 2 && len > 0);
	return derive(secret, len, "pg_quorum tls key", key->bytes, sizeof(key->bytes)) &&
		derive_name(secret, len, "pg_quorum tls key name", key->name);
}

bool
tp_tls_keys_set_cluster(TlsKeys *keys, const uint8_t *cluster_id)
{
	return derive_name(cluster_id, TP_ID_LEN, "pg_quorum tls server name", keys->cluster);
}

/* OpenSSL takes a pre-shared key in the form of a session to resume. */
static bool
make_session(SSL *ssl, const TlsKey *key, SSL_SESSION **session)
{
	const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_128_gcm_sha256);

	*session = SSL_SESSION_new();
	if (*session != NULL && cipher != NULL &&
		SSL_SESSION_set1_master_key(*session, key->bytes, sizeof(key->bytes)) == 1 &&
		SSL_SESSION_set_cipher(*session, cipher) == 1 &&
		SSL_SESSION_set_protocol_version(*session, TLS1_3_VERSION) == 1)
		return true;
	SSL_SESSION_free(*session);
	*session = NULL;
	return false;
}

static int
offer_key(SSL *ssl, const EVP_MD *hash, const uint8_t **name, size_t *name_len,
		  SSL_SESSION **session)
{
	const TlsKeys *keys = SSL_get_app_data(ssl);

	(void) hash;
	*name = (const uint8_t *) keys->keys[0].name;
	*name_len = TLS_KEY_NAME_LEN;
	return make_session(ssl, &keys->keys[0], session);
}

/* Without a session the handshake fails, because we have no certificate either. */
static int
find_key(SSL *ssl, const uint8_t *name, size_t name_len, SSL_SESSION **session)
{
	TlsKeys    *keys = SSL_get_app_data(ssl);

	for (int i = 0; i < keys->nkeys; i++)
	{
		if (name_len == TLS_KEY_NAME_LEN && CRYPTO_memcmp(name, keys->keys[i].name, name_len) == 0)
			return make_session(ssl, &keys->keys[i], session);
	}
	keys->refusal = TP_REFUSED_SECRET;
	*session = NULL;
	return 1;
}

/* OpenSSL calls this after find_key(). The alert tells the initiator why its key is refused. */
static int
check_cluster(SSL *ssl, int *alert, void *arg)
{
	TlsKeys    *keys = SSL_get_app_data(ssl);
	const char *cluster = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);

	(void) arg;
	if (keys->refusal == TP_ACCEPT)
		return SSL_TLSEXT_ERR_NOACK;
	if (cluster != NULL && keys->cluster[0] != '\0' && strcmp(cluster, keys->cluster) != 0)
		keys->refusal = TP_REFUSED_CLUSTER;
	*alert = keys->refusal == TP_REFUSED_CLUSTER ? SSL_AD_UNRECOGNIZED_NAME :
		SSL_AD_UNKNOWN_PSK_IDENTITY;
	return SSL_TLSEXT_ERR_ALERT_FATAL;
}

bool
tp_tls_keys_prepare(SSL_CTX *ctx)
{
	SSL_CTX_set_psk_use_session_callback(ctx, offer_key);
	SSL_CTX_set_psk_find_session_callback(ctx, find_key);
	(void) SSL_CTX_set_tlsext_servername_callback(ctx, check_cluster);

	/* These hold whatever openssl.cnf says. */
	(void) SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX);
	return SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) == 1 &&
		SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) == 1 &&
		SSL_CTX_set_ciphersuites(ctx, SUITES) == 1;
}

bool
tp_tls_keys_attach(SSL *ssl, TlsKeys *keys)
{
	if (SSL_set_app_data(ssl, keys) != 1)
		return false;
	if (SSL_is_server(ssl))
		return true;

	/*
	 * An acceptor could ignore the key and show a certificate. No authority is trusted, so that
	 * fails.
	 */
	SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
	return keys->cluster[0] == '\0' || SSL_set_tlsext_host_name(ssl, keys->cluster) == 1;
}

TpRefusal
tp_tls_keys_refusal(const SSL *ssl, unsigned long error)
{
	const TlsKeys *keys = SSL_get_app_data(ssl);
	int			alert = ERR_GET_LIB(error) == ERR_LIB_SSL ?
		ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET : 0;

	if (alert == SSL_AD_UNKNOWN_PSK_IDENTITY)
		return TP_REFUSED_SECRET;
	return alert == SSL_AD_UNRECOGNIZED_NAME ? TP_REFUSED_CLUSTER : keys->refusal;
}
