/*-------------------------------------------------------------------------
 *
 * tls.c
 *		See tls.h.
 *
 *-------------------------------------------------------------------------
 */
#include "transport/tls.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#if OPENSSL_VERSION_NUMBER < 0x30000000L
#define SSL_get1_peer_certificate SSL_get_peer_certificate
#endif

struct TpTls
{
	SSL_CTX    *ctx;
	int			refs;
};

struct TpTlsSession
{
	TpTls	   *tls;
	SSL		   *ssl;
	BIO		   *in;				/* ssl's own */
	BIO		   *out;
	bool		open;
	TlsKeys		keys;			/* none with certificates */
	char		error[TP_TEXT_LEN];
};

#define SAME_ON_ALL " (quorum.ssl has to be the same on all members)"

/* ---------- what connections share ---------- */

/* The first of OpenSSL's complaints; its queue is empty afterwards. */
static const char *
tls_why(void)
{
	unsigned long code = ERR_peek_error();
	const char *text;

	ERR_clear_error();
	if (code == 0)
		return "unknown error";
#ifdef ERR_SYSTEM_ERROR
	if (ERR_SYSTEM_ERROR(code))
		return strerror(ERR_GET_REASON(code));
#endif
	text = ERR_reason_error_string(code);
	return text !=NULL ? text : "unknown error";
}

/* A key that wants a passphrase is none that a worker can read. */
static int
no_passphrase(char *buf, int size, int for_writing, void *arg)
{
	(void) buf;
	(void) size;
	(void) for_writing;
	if (arg != NULL)
		*(bool *) arg = true;
	return -1;
}

static bool
load_key(SSL_CTX *ctx, const char *key, char *error)
{
	bool		wants_passphrase = false;
	bool		loaded;

	SSL_CTX_set_default_passwd_cb_userdata(ctx, &wants_passphrase);
	loaded = SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) == 1;
	SSL_CTX_set_default_passwd_cb_userdata(ctx, NULL);
	if (!loaded)
		snprintf(error, TP_TEXT_LEN, "could not load key file \"%.120s\": %s", key,
				 wants_passphrase ? "it must not have a passphrase" : tls_why());
	ERR_clear_error();
	return loaded;
}

static bool
fill_context(SSL_CTX *ctx, const char *cert, const char *key, const char *ca, char *error)
{
	struct stat st;

	SSL_CTX_set_default_passwd_cb(ctx, no_passphrase);
	(void) SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION);

	if (SSL_CTX_use_certificate_chain_file(ctx, cert) != 1)
		snprintf(error, TP_TEXT_LEN, "could not load certificate file \"%.120s\": %s", cert, tls_why());
	else if (stat(key, &st) != 0)
		snprintf(error, TP_TEXT_LEN, "could not read key file \"%.150s\": %s", key,
				 strerror(errno));
	else if (!tp_file_is_private(&st, "key", key, error) || !load_key(ctx, key, error))
		return false;
	else if (SSL_CTX_check_private_key(ctx) != 1)
		snprintf(error, TP_TEXT_LEN, "key file \"%.120s\" does not match the certificate: %s", key, tls_why());
	else if (SSL_CTX_load_verify_locations(ctx, ca, NULL) != 1)
		snprintf(error, TP_TEXT_LEN, "could not load CA file \"%.120s\": %s", ca, tls_why());
	else
	{
		/*
		 * A member is a server to both sides: a certificate that is for
		 * clients only (PostgreSQL's CA may have signed those of ordinary
		 * users) does not make one.
		 */
		SSL_CTX_set_purpose(ctx, X509_PURPOSE_SSL_SERVER);
		SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
		return true;
	}
	return false;
}

static int
pass_missing_crl(int ok, X509_STORE_CTX *context)
{
	if (ok || X509_STORE_CTX_get_error(context) != X509_V_ERR_UNABLE_TO_GET_CRL)
		return ok;
	/* Or it would be taken for the cause of any later failure. */
	X509_STORE_CTX_set_error(context, X509_V_OK);
	return 1;
}

bool
tp_tls_load_crls(TpTls *tls, const char *file, const char *dir, bool complete, char *error)
{
	X509_STORE *store = SSL_CTX_get_cert_store(tls->ctx);
	X509_LOOKUP *lookup;

	if (file[0] == '\0' && dir[0] == '\0')
		return true;
	ERR_clear_error();
	if (file[0] != '\0' &&
		((lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file())) == NULL ||
		 X509_load_crl_file(lookup, file, X509_FILETYPE_PEM) <= 0))
		snprintf(error, TP_TEXT_LEN, "could not load revocation list file \"%.120s\": %s", file, tls_why());
	else if (dir[0] != '\0' && (access(dir, R_OK | X_OK) != 0 || X509_STORE_load_locations(store, NULL, dir) != 1))
		snprintf(error, TP_TEXT_LEN, "could not use revocation list directory \"%.120s\": %s", dir, strerror(errno));
	else
	{
		(void) X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
		if (!complete)
			X509_STORE_set_verify_cb(store, pass_missing_crl);
		return true;
	}
	return false;
}

/* X509_V_OK, or why a server with this certificate is not accepted. */
static int
verify_certificate(const TpTls *tls, X509 *cert, STACK_OF(X509) * chain)
{
	X509_STORE_CTX *context = X509_STORE_CTX_new();
	int			result = X509_V_ERR_UNSPECIFIED;

	if (context != NULL && cert != NULL &&
		X509_STORE_CTX_init(context, SSL_CTX_get_cert_store(tls->ctx), cert, chain) == 1 &&
		X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER) == 1)
	{
		/* A handshake refuses keys and signatures below the security level, so this check must. */
		X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context),
										 SSL_CTX_get_security_level(tls->ctx));
		result = X509_verify_cert(context) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(context);
	}
	X509_STORE_CTX_free(context);
	ERR_clear_error();
	return result;
}

static bool
is_for_host(X509 *cert, const char *host)
{
	return X509_check_host(cert, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) == 1 ||
		X509_check_ip_asc(cert, host, 0) == 1;
}

bool
tp_tls_vouches_for(const TpTls *tls, const char *cert_file, const char *host)
{
	SSL_CTX    *ctx = SSL_CTX_new(TLS_method());
	STACK_OF(X509) * chain = NULL;
	bool		vouches = false;

	if (ctx != NULL && SSL_CTX_use_certificate_chain_file(ctx, cert_file) == 1 &&
		SSL_CTX_get0_chain_certs(ctx, &chain) == 1)
		vouches = verify_certificate(tls, SSL_CTX_get0_certificate(ctx), chain) == X509_V_OK &&
			is_for_host(SSL_CTX_get0_certificate(ctx), host);
	SSL_CTX_free(ctx);
	ERR_clear_error();
	return vouches;
}

int64_t
tp_tls_expires(const TpTls *tls)
{
	const X509 *cert = SSL_CTX_get0_certificate(tls->ctx);
	struct tm	tm;

	if (cert == NULL || ASN1_TIME_to_tm(X509_get0_notAfter(cert), &tm) != 1)
		return 0;
	return (int64_t) timegm(&tm);
}

/* NULL: out of memory. */
static TpTls *
tls_new(void)
{
	TpTls	   *tls = calloc(1, sizeof(TpTls));

	ERR_clear_error();
	if (tls != NULL)
		tls->ctx = SSL_CTX_new(TLS_method());
	if (tls == NULL || tls->ctx == NULL)
	{
		free(tls);
		ERR_clear_error();
		return NULL;
	}
	tls->refs = 1;
	(void) SSL_CTX_set_options(tls->ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET |
							   SSL_OP_NO_COMPRESSION);
	(void) SSL_CTX_set_session_cache_mode(tls->ctx, SSL_SESS_CACHE_OFF);
	(void) SSL_CTX_set_num_tickets(tls->ctx, 0);
	(void) SSL_CTX_set_read_ahead(tls->ctx, 1);
	return tls;
}

TpTls *
tp_tls_load(const char *cert, const char *key, const char *ca, char *error)
{
	TpTls	   *tls = tls_new();

	snprintf(error, TP_TEXT_LEN, "%s", tls == NULL ? "out of memory" : "");
	if (tls != NULL && fill_context(tls->ctx, cert, key, ca, error))
		return tls;
	tp_tls_drop(tls);
	return NULL;
}

TpTls *
tp_tls_for_keys(void)
{
	TpTls	   *tls = tls_new();

	if (tls != NULL && tp_tls_keys_prepare(tls->ctx))
		return tls;
	tp_tls_drop(tls);
	return NULL;
}

void
tp_tls_drop(TpTls *tls)
{
	if (tls == NULL || --tls->refs > 0)
		return;
	SSL_CTX_free(tls->ctx);
	free(tls);
}

/* ---------- one connection ---------- */

TpTlsSession *
tp_tls_session_new(TpTls *tls, const TlsKeys *keys, bool server)
{
	TpTlsSession *session = calloc(1, sizeof(TpTlsSession));

	ERR_clear_error();
	if (session == NULL)
		return NULL;
	session->ssl = SSL_new(tls->ctx);
	session->in = BIO_new(BIO_s_mem());
	session->out = BIO_new(BIO_s_mem());
	if (session->ssl == NULL || session->in == NULL || session->out == NULL)
	{
		SSL_free(session->ssl);
		BIO_free(session->in);
		BIO_free(session->out);
		free(session);
		ERR_clear_error();
		return NULL;
	}
	session->tls = tls;
	tls->refs++;
	BIO_set_mem_eof_return(session->in, -1);	/* "not yet", rather than the
												 * end */
	SSL_set_bio(session->ssl, session->in, session->out);
	if (server)
		SSL_set_accept_state(session->ssl);
	else
		SSL_set_connect_state(session->ssl);
	if (keys == NULL)
		return session;
	session->keys = *keys;
	if (tp_tls_keys_attach(session->ssl, &session->keys))
		return session;
	tp_tls_session_free(session);
	return NULL;
}

void
tp_tls_session_free(TpTlsSession *session)
{
	if (session == NULL)
		return;
	SSL_free(session->ssl);		/* and both buffers */
	tp_tls_drop(session->tls);
	OPENSSL_cleanse(&session->keys, sizeof(session->keys));
	free(session);
}

bool
tp_tls_put(TpTlsSession *session, const uint8_t *bytes, size_t len)
{
	size_t		put = 0;

	return BIO_write_ex(session->in, bytes, len, &put) == 1 && put == len;
}

size_t
tp_tls_pending(TpTlsSession *session, const uint8_t **bytes)
{
	char	   *data = NULL;
	long		len = BIO_get_mem_data(session->out, &data);

	*bytes = (const uint8_t *) data;
	return len > 0 ? (size_t) len : 0;
}

/* BIO_reset() would zero the whole buffer each time, which stays as large as the largest batch. */
void
tp_tls_sent(TpTlsSession *session)
{
	uint8_t		discarded[SSL3_RT_MAX_PLAIN_LENGTH];

	while (BIO_read(session->out, discarded, sizeof(discarded)) == (int) sizeof(discarded))
		;
}

/* The error message for a failed handshake. */
static void
describe_failure(TpTlsSession *session)
{
	unsigned long code = ERR_peek_error();
	long		verify = SSL_get_verify_result(session->ssl);
	const char *text = tls_why();
	bool		has_keys = session->keys.nkeys > 0;
	int			reason = !session->open && ERR_GET_LIB(code) == ERR_LIB_SSL ?
		ERR_GET_REASON(code) : 0;

	if (has_keys && !session->open)
		session->keys.refusal = tp_tls_keys_refusal(session->ssl, code);
	if (has_keys && (verify != X509_V_OK || reason == SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM))
		snprintf(session->error, sizeof(session->error),
				 "TLS: the other side uses certificates" SAME_ON_ALL);
	else if (!has_keys && reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE)
		snprintf(session->error, sizeof(session->error),
				 "TLS: the other side has no usable certificate" SAME_ON_ALL);
	else if (verify != X509_V_OK)
		snprintf(session->error, sizeof(session->error),
				 "TLS: the other side's certificate is not accepted: %s",
				 X509_verify_cert_error_string(verify));
	else if (reason == SSL_R_WRONG_VERSION_NUMBER || reason == SSL_R_HTTP_REQUEST ||
			 reason == SSL_R_UNKNOWN_PROTOCOL)
		snprintf(session->error, sizeof(session->error), "TLS: the other side does not speak it%s",
				 has_keys ? "" : SAME_ON_ALL);
	else
		snprintf(session->error, sizeof(session->error), "TLS: %s", text);
}

/* SSL_get_error() needs an empty queue. Looking at it costs much less than clearing it. */
static void
forget_errors(void)
{
	if (ERR_peek_error() != 0)
		ERR_clear_error();
}

static TlsResult
result_of(TpTlsSession *session, int rc)
{
	switch (SSL_get_error(session->ssl, rc))
	{
		case SSL_ERROR_WANT_READ:
			return TLS_MORE;
		case SSL_ERROR_ZERO_RETURN:
			return TLS_EOF;
		default:
			describe_failure(session);
			return TLS_FAILED;
	}
}

TlsResult
tp_tls_shake(TpTlsSession *session)
{
	int			rc;

	ERR_clear_error();
	rc = SSL_do_handshake(session->ssl);
	if (rc != 1)
		return result_of(session, rc);
	session->open = true;
	return TLS_DONE;
}

bool
tp_tls_is_open(const TpTlsSession *session)
{
	return session->open;
}

TlsResult
tp_tls_read(TpTlsSession *session, void *buf, size_t size, size_t *got)
{
	int			rc;

	/* Each delivery ends with a call that finds nothing. */
	if (BIO_ctrl_pending(session->in) == 0 && !SSL_has_pending(session->ssl))
		return TLS_MORE;
	forget_errors();
	rc = SSL_read_ex(session->ssl, buf, size, got);
	return rc == 1 ? TLS_DONE : result_of(session, rc);
}

TlsResult
tp_tls_write(TpTlsSession *session, const void *bytes, size_t len)
{
	size_t		done = 0;
	int			rc;

	if (len == 0)
		return TLS_DONE;
	forget_errors();
	rc = SSL_write_ex(session->ssl, bytes, len, &done);
	if (rc == 1 && done == len)
		return TLS_DONE;
	/* the buffer takes all, and nothing is negotiated again */
	if (result_of(session, rc) != TLS_FAILED)
		snprintf(session->error, sizeof(session->error), "TLS: could not write");
	return TLS_FAILED;
}

const char *
tp_tls_error(const TpTlsSession *session)
{
	return session->error;
}

TpRefusal
tp_tls_refusal(const TpTlsSession *session)
{
	return session->keys.refusal;
}

bool
tp_tls_has_heard(const TpTlsSession *session)
{
	return BIO_number_written(session->in) > 0;
}

/* ---------- peer identity ---------- */

static bool
common_name_is(X509 *cert, const char *name)
{
	const X509_NAME *subject = X509_get_subject_name(cert);
	int			at = -1;

	while ((at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0)
	{
		const ASN1_STRING *value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));

		if ((size_t) ASN1_STRING_length(value) == strlen(name) &&
			memcmp(ASN1_STRING_get0_data(value), name, strlen(name)) == 0)
			return true;
	}
	return false;
}

static bool
is_for(X509 *cert, const char *name)
{
	return name[0] != '\0' && (common_name_is(cert, name) || is_for_host(cert, name));
}

const char *
tp_tls_own_flaw(const TpTls *tls, const char *name, const char *host)
{
	X509	   *cert = SSL_CTX_get0_certificate(tls->ctx);
	STACK_OF(X509) * chain = NULL;
	int			result;
	bool		is_ours;

	(void) SSL_CTX_get0_chain_certs(tls->ctx, &chain);
	result = verify_certificate(tls, cert, chain);
	if (result != X509_V_OK)
		return X509_verify_cert_error_string(result);
	is_ours = is_for(cert, name) || is_for(cert, host);
	ERR_clear_error();
	return is_ours ? NULL : "it is for neither the name nor the address of the member";
}

bool
tp_tls_peer_is(const TpTlsSession *session, const char *name)
{
	X509	   *cert = SSL_get1_peer_certificate(session->ssl);
	bool		is = false;

	ERR_clear_error();
	if (cert != NULL)
		is = is_for(cert, name);
	X509_free(cert);
	ERR_clear_error();
	return is;
}

bool
tp_tls_peer_is_revoked(const TpTlsSession *session, const TpTls *tls)
{
	X509	   *cert = SSL_get1_peer_certificate(session->ssl);
	int			result = verify_certificate(tls, cert, SSL_get_peer_cert_chain(session->ssl));

	X509_free(cert);
	return result == X509_V_ERR_CERT_REVOKED;
}

void
tp_tls_peer_subject(const TpTlsSession *session, char *buf, size_t size)
{
	X509	   *cert = SSL_get1_peer_certificate(session->ssl);

	buf[0] = '\0';

	if (cert != NULL)
		(void) X509_NAME_oneline(X509_get_subject_name(cert), buf, (int) size);
	X509_free(cert);
	ERR_clear_error();
}
