/*-------------------------------------------------------------------------
 *
 * credentials.c
 *		Credentials for authenticating members: certificate, secret, SQL
 *		password.
 *
 * Members always authenticate, even on loopback, which other users of the
 * machine can reach. With quorum.ssl they use certificates. Otherwise they use
 * a shared secret from quorum.secret_file or, by default, pg_quorum/secret.
 * The first member generates that file (credentials_create), and others
 * receive the secret in the result of quorum.join_token().
 *
 * The secret is a line of text, which secret_file.c keeps out of base backups.
 * The Raft worker writes it before creating the log. One left without a log by a crash
 * is replaced by the next attempt to create or join a cluster.
 *
 * SQL connections between members (node/remote/member_conn.c) log in as
 * quorum_member. Each server generates a random key at startup and sends it to
 * authenticated members along with its port; the password is
 * HMAC-SHA-256(secret, key). On a plain connection to version 1.3, an eavesdropper
 * sees the key but lacks the secret. With certificates and no secret, the key is equivalent to the
 * password, but is encrypted. A password captured by impersonating a server
 * that is down becomes useless when that server restarts. A reload makes a new
 * key if a member was removed, or if the password's secret is given up.
 *
 * While the secret is being replaced, the old one is in a second file, whose
 * name ends in ".old". Another member may then have either secret, or both. The
 * password is derived from the old one; the XOR of both derivations is sent
 * with the key, and a short hash of the password tells which candidate is right.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "lib/backend_util.h"
#include "lib/address.h"
#include "node/own_address.h"
#include "node/raft_worker/secret_file.h"
#include "node/raft_worker/worker.h"
#include "pg/own_certificate.h"

#define BLANKS				" \t\r\n"
#define NEW_SECRET_BYTES	16	/* written as hex */

PG_FUNCTION_INFO_V1(quorum_join_token);

/* The transport has a certificate. */
static bool tls_in_use = false;

typedef struct Secret
{
	uint8		bytes[TP_SECRET_MAX_BYTES];
	size_t		len;			/* 0: none */
} Secret;

/* What the transport has; Raft worker only. */
static Secret secret;
static Secret old_secret;

static bool load_tls(Worker *w, char *error);

/* ---------- the secret ---------- */

/* Returns NULL if members authenticate by certificate only. */
static const char *
secret_path(void)
{
	if (quorum_secret_file != NULL && quorum_secret_file[0] != '\0')
		return quorum_secret_file;
	return quorum_ssl == QUORUM_SSL_REQUIRE ? NULL : SECRET_FILE;
}

static void
derive(const Secret *from, const uint8 *key, uint8 mac[SHA256_DIGEST_LENGTH])
{
	if (HMAC(EVP_sha256(), from->bytes, (int) from->len, key, NODE_SQL_KEY_LEN, mac, NULL) == NULL)
		ereport(FATAL, (errmsg("could not compute a keyed hash")));
}

static void
apply_mask(uint8 *bytes, const uint8 *mask)
{
	for (int i = 0; i < SHA256_DIGEST_LENGTH; i++)
		bytes[i] ^= mask[i];
}

static bool
is_password_of(const WireSqlLogin *login, const uint8 *mac)
{
	uint8		hash[SHA256_DIGEST_LENGTH];

	return memcmp(SHA256(mac, SHA256_DIGEST_LENGTH, hash), login->check, sizeof(login->check)) == 0;
}

/* The password of the member that has announced this login (NODE_SQL_PASSWORD_LEN). */
void
credentials_sql_password(const WireSqlLogin *login, char *password)
{
	uint8		mac[SHA256_DIGEST_LENGTH];

	derive(&secret, login->key, mac);
	if (!is_password_of(login, mac))
		apply_mask(mac, login->mask);

	/* A member that has yet to get the new secret has only our old one. */
	if (!is_password_of(login, mac))
		derive(old_secret.len > 0 ? &old_secret : &secret, login->key, mac);
	password[hex_encode((const char *) mac, sizeof(mac), password)] = '\0';
}

/* Our own login for the present key and secrets, and its password. */
static void
derive_login(WireSqlLogin *login, char *password)
{
	uint8		mac[SHA256_DIGEST_LENGTH];
	uint8		hash[SHA256_DIGEST_LENGTH];

	memcpy(login->key, node_shared->sql_key, sizeof(login->key));
	derive(old_secret.len > 0 ? &old_secret : &secret, login->key, mac);
	derive(&secret, login->key, login->mask);
	apply_mask(login->mask, mac);
	memcpy(login->check, SHA256(mac, sizeof(mac), hash), sizeof(login->check));
	credentials_sql_password(login, password);
}

static void
renew_login(Worker *w)
{
	char		former[NODE_SQL_PASSWORD_LEN];
	char		password[NODE_SQL_PASSWORD_LEN];

	node_sql_own_password(former);
	derive_login(&w->sql_login, password);

	/* With the same key, the mask would have given the next password away. */
	if (node_shared->sql_key_is_stale || strcmp(password, former) != 0)
	{
		if (!pg_strong_random(node_shared->sql_key, sizeof(node_shared->sql_key)))
			ereport(FATAL, (errmsg("could not generate random bytes")));
		node_shared->sql_key_is_stale = false;
		derive_login(&w->sql_login, password);
	}
	node_sql_role_want(password);
	w->status_dirty = true;
}

static void
use_secrets(Worker *w, const Secret *current, const Secret *old)
{
	secret = *current;
	old_secret = *old;
	tp_set_secret(w->tp, secret.bytes, secret.len);
	tp_set_old_secret(w->tp, old_secret.bytes, old_secret.len);
}

/* ASCII in UTF-16, as Windows PowerShell writes it. */
static void
narrow_secret(Secret *given)
{
	if (given->len < 2 + 2 * TP_SECRET_MIN_BYTES || given->len % 2 != 0 || memcmp(given->bytes, "\xff\xfe", 2) != 0)
		return;
	for (size_t i = 3; i < given->len; i += 2)
	{
		if (given->bytes[i] != 0)
			return;
	}
	given->len = given->len / 2 - 1;
	for (size_t i = 0; i < given->len; i++)
		given->bytes[i] = given->bytes[2 + 2 * i];
}

/* Drop what editors add: a byte order mark, and white space around it. */
static void
trim_secret(Secret *given)
{
	size_t		from;
	size_t		to;

	narrow_secret(given);
	from = given->len >= 3 && memcmp(given->bytes, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
	to = given->len;
	while (from < to && given->bytes[from] != '\0' && strchr(BLANKS, given->bytes[from]) != NULL)
		from++;
	while (from < to && given->bytes[to - 1] != '\0' && strchr(BLANKS, given->bytes[to - 1]) != NULL)
		to--;
	if (to - from < TP_SECRET_MIN_BYTES)
		return;
	memmove(given->bytes, given->bytes + from, to - from);
	given->len = to - from;
}

/* An old secret that cannot be read is no reason to stop this member. */
static void
read_old_secret(const char *path, Secret *old)
{
	char		old_path[MAXPGPATH];
	char		place[MAXPGPATH];
	char		error[TP_TEXT_LEN];

	snprintf(old_path, sizeof(old_path), "%s" OLD_SECRET_SUFFIX, path);
	if (!secret_file_find(old_path, place))
		return;
	if (!tp_read_secret_file(place, old->bytes, &old->len, error))
		ereport(LOG, (errmsg("the old secret is not accepted: %s", error)));
	else
		ereport(LOG,
				(errmsg("the old secret in file \"%s\" is accepted, too",
						file_exists(old_path) ? old_path : place),
				 errhint("When all members have the new one, "
						 "remove the file and reload the configuration.")));
	trim_secret(old);
}

static bool
load_secret(Worker *w, char *error)
{
	const char *path = secret_path();
	Secret		current = {.len = 0};
	Secret		old = {.len = 0};

	secret_files_hide();
	if (path != NULL)
	{
		if (!secret_file_read(path, current.bytes, &current.len, error))
			return false;
		trim_secret(&current);
		read_old_secret(path, &old);
	}
	use_secrets(w, &current, &old);
	renew_login(w);
	explicit_bzero(&current, sizeof(current));
	explicit_bzero(&old, sizeof(old));
	return true;
}

/*
 * Is the secret in use ours to write? The administrator's is not, unless a
 * backup has left it out.
 */
static bool
uses_own_file(void)
{
	const char *path = secret_path();

	return path != NULL && (strcmp(path, SECRET_FILE) == 0 || secret_file_is_left_out(path));
}

/* Is this a copy of a member that needs a token, or a new secret? */
bool
credentials_are_left_out(void)
{
	return secret_path() != NULL && secret_file_is_left_out(secret_path());
}

/* The conversion of the first release makes it so, for members that had no secret. */
bool
credentials_secret_is_cluster_id(const Worker *w)
{
	char		id[2 * sizeof(w->cluster_id)];

	(void) hex_encode((const char *) w->cluster_id, sizeof(w->cluster_id), id);
	return (secret.len == sizeof(id) && memcmp(secret.bytes, id, sizeof(id)) == 0) ||
		(old_secret.len == sizeof(id) && memcmp(old_secret.bytes, id, sizeof(id)) == 0);
}

/*
 * On the first member: generate a secret unless other credentials are
 * configured.
 */
bool
credentials_create(Worker *w, char *error)
{
	uint8		bytes[NEW_SECRET_BYTES];
	char		buf[NEW_SECRET_BYTES * 2];

	if (!uses_own_file())
		return credentials_load(w, error);
	if (!pg_strong_random(bytes, sizeof(bytes)))
	{
		strlcpy(error, "could not get random bytes", TP_TEXT_LEN);
		return false;
	}
	(void) hex_encode((const char *) bytes, sizeof(bytes), buf);
	return secret_file_write(secret_path(), (const uint8 *) buf, sizeof(buf), error) &&
		credentials_load(w, error);
}

/* ---------- a server that joins ---------- */

/*
 * Choose credentials for a join request: our own if we have any, else the join
 * token's secret. With neither we use a random secret, so that all members
 * reject us and we never trust an unauthenticated peer.
 */
bool
credentials_offer(Worker *w, const uint8 *token, size_t token_len, char *error)
{
	Secret		offered = {.len = token_len};
	Secret		none = {.len = 0};

	if (!uses_own_file() || (token_len == 0 && !credentials_are_left_out()))
		return credentials_load(w, error);
	error[0] = '\0';
	if (token_len == 0)
	{
		offered.len = 2 * NEW_SECRET_BYTES;
		if (!pg_strong_random(offered.bytes, offered.len))
		{
			strlcpy(error, "could not get random bytes", TP_TEXT_LEN);
			return false;
		}
	}
	memcpy(offered.bytes, token, token_len);
	use_secrets(w, &offered, &none);
	return load_tls(w, error);
}

/* We were admitted: keep the join token's secret as our own. */
bool
credentials_keep(const uint8 *token, size_t token_len, char *error)
{
	return token_len == 0 || !uses_own_file() ||
		secret_file_write(secret_path(), token, token_len, error);
}

/* ---------- certificates ---------- */

/* How other members can verify PostgreSQL's own certificate. */
static NodeSqlCertificate
sql_certificate(const TpTls *tls)
{
	const char *file = GetConfigOption("ssl_cert_file", false, false);
	char		host[NODE_ADDRESS_LEN];
	int			port;

	if (!ssl_setting_is_on())
		return SQL_CERTIFICATE_FOREIGN; /* the server shows one of its own making */
	if (host_port_parse(quorum_address, host, &port) && tp_tls_vouches_for(tls, file, host))
		return SQL_CERTIFICATE_OF_HOST;
	return tp_tls_vouches_for(tls, file, quorum_node_name) ? SQL_CERTIFICATE_OF_NAME : SQL_CERTIFICATE_FOREIGN;
}

/*
 * Open connections are not verified again, so a mistake in the files would show only at the next
 * restarts, when it stops the cluster.  We judge our certificate as a member with our CA file
 * would.  This is only a warning, since the other members may have other CA files.
 */
static void
check_own_certificate(Worker *w, const TpTls *tls)
{
	char		host[NODE_ADDRESS_LEN];
	int			port;
	const char *flaw;

	if (!host_port_parse(quorum_address, host, &port))
		host[0] = '\0';
	flaw = tp_tls_own_flaw(tls, quorum_node_name, host);
	if (flaw == NULL)
		return;
	snprintf(w->certificate_trouble, sizeof(w->certificate_trouble),
			 "members with the same CA file refuse its certificate: %s", flaw);
	ereport(WARNING,
			(errcode(ERRCODE_CONFIG_FILE_ERROR),
			 errmsg("members with the same CA file refuse the certificate of this member: %s", flaw),
			 errdetail("The certificate is in \"%s\", and the CA file is \"%s\".",
					   node_ssl_setting("ssl_cert_file"), node_ssl_setting("ssl_ca_file")),
			 errhint("Correct the files and reload, before a member restarts or reconnects.")));
}

static bool
load_tls(Worker *w, char *error)
{
	const char *cert = node_ssl_setting("ssl_cert_file");
	const char *key = node_ssl_setting("ssl_key_file");
	const char *ca = node_ssl_setting("ssl_ca_file");
	TpTls	   *tls;

	w->certificate_trouble[0] = '\0';
	if (quorum_ssl == QUORUM_SSL_OFF)
	{
		tp_set_tls(w->tp, NULL);
		tls_in_use = false;
		w->certificate_expires = 0;
		w->sql_login.certificate = SQL_CERTIFICATE_UNSIGNED;
		return true;
	}
	if (ca[0] == '\0')
	{
		strlcpy(error, "quorum.ssl needs quorum.ssl_ca_file or ssl_ca_file, to verify other members",
				TP_TEXT_LEN);
		return false;
	}
	tls = tp_tls_load(cert, key, ca, error);
	if (tls == NULL)
		return false;

	/* PostgreSQL's lists need not cover an authority of the members' own. */
	if (!tp_tls_load_crls(tls, node_ssl_setting("ssl_crl_file"), node_ssl_setting("ssl_crl_dir"),
						  quorum_ssl_ca_file == NULL || quorum_ssl_ca_file[0] == '\0', error))
	{
		tp_tls_drop(tls);
		return false;
	}
	check_own_certificate(w, tls);
	w->sql_login.certificate = sql_certificate(tls);
	w->certificate_expires = (uint64) tp_tls_expires(tls);
	tp_set_tls(w->tp, tls);
	tls_in_use = true;
	return true;
}

/* ---------- both ---------- */

/*
 * Pass the secret and certificate to the transport. On failure, fills error
 * (TP_TEXT_LEN bytes).
 */
bool
credentials_load(Worker *w, char *error)
{
	error[0] = '\0';
	return load_secret(w, error) && load_tls(w, error);
}

static void
keep_former(Worker *w, const char *credential, const char *error)
{
	snprintf(w->certificate_trouble, sizeof(w->certificate_trouble),
			 "it keeps its former %s until it restarts: %s", credential, error);
	ereport(WARNING,
			(errcode(ERRCODE_CONFIG_FILE_ERROR),
			 errmsg("could not reload the %s of this member, the former one stays in use: %s",
					credential, error),
			 errhint("Correct the files and reload.  After a restart this member could "
					 "not take part.")));
}

/*
 * Reload while connected. If the new files are incomplete or invalid we keep
 * using the previous certificate, as PostgreSQL does. The same goes for a secret
 * whose file is there but unusable, since that mistake is made on all members alike.
 */
bool
credentials_reload(Worker *w, char *error)
{
	char		secret_error[TP_TEXT_LEN];
	char		place[MAXPGPATH];
	const bool	has_loaded_secret = load_secret(w, secret_error);

	error[0] = '\0';
	if (!has_loaded_secret && (secret.len == 0 || !secret_file_find(secret_path(), place)))
	{
		strlcpy(error, secret_error, TP_TEXT_LEN);
		return false;
	}
	if (!load_tls(w, error))
	{
		if (!tls_in_use)
			return false;
		keep_former(w, "certificate", error);
	}
	if (!has_loaded_secret)
		keep_former(w, "secret", secret_error);
	return true;
}

/* ---------- join tokens, in a session ---------- */

/*
 * quorum.join_token(): what a new server needs in order to join. It contains
 * the secret, unless certificates are used, and the ticket of readmission.c.
 */
Datum
quorum_join_token(PG_FUNCTION_ARGS)
{
	const char *path = secret_path();
	Secret		own = {.len = 0};
	char		error[TP_TEXT_LEN];
	NodeTicket	ticket;
	char	   *token;

	node_require(NEED_MEMBERSHIP);
	own_address_await_port(ERROR);
	if (path != NULL && !secret_file_read(path, own.bytes, &own.len, error))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("%s", error)));
	trim_secret(&own);
	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	ticket = node_shared->ticket;
	LWLockRelease(node_shared->status_lock);
	token = psprintf(NODE_TOKEN_PREFIX "%s", as_hex(own.bytes, own.len));
	if (ticket.removals > 0)
		token = psprintf("%s-%s", token, as_hex(&ticket, sizeof(ticket)));
	PG_RETURN_TEXT_P(cstring_to_text(token));
}
