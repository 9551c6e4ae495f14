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
 * pg_quorum/secret is a text file with mode 0600. The Raft worker writes it
 * atomically before creating the log. A secret left without a log by a crash
 * is replaced by the next attempt to create or join a cluster.
 *
 * SQL connections between members (session/member_conn.c) log in as
 * quorum_member. Each server generates a random key at startup and sends it to
 * authenticated members along with its port; the password is
 * HMAC-SHA-256(secret, key). Without TLS, an eavesdropper sees the key but
 * lacks the secret. With TLS and no secret, the key is equivalent to the
 * password, but is encrypted. A password captured by impersonating a server
 * that is down becomes useless when that server restarts.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fmgr.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "compat.h"
#include "lib/small_file.h"
#include "worker/worker.h"

#define SECRET_NAME			"secret"
#define SECRET_FILE			SMALL_FILE_DIRECTORY "/" SECRET_NAME
#define NEW_SECRET_BYTES	16	/* written as hex */

PG_FUNCTION_INFO_V1(quorum_join_token);

/* The transport has a certificate. */
static bool tls_in_use = false;

/* What the transport has; Raft worker only. */
static uint8 secret[TP_SECRET_MAX_BYTES];
static size_t secret_len = 0;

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

/* The password of the member that has announced this key (NODE_SQL_PASSWORD_LEN). */
void
credentials_sql_password(const uint8 *key, char *password)
{
	uint8		mac[EVP_MAX_MD_SIZE];
	unsigned int len = 0;

	if (HMAC(EVP_sha256(), secret, (int) secret_len, key, NODE_SQL_KEY_LEN, mac, &len) == NULL ||
		len * 2 >= NODE_SQL_PASSWORD_LEN)
		ereport(FATAL, (errmsg("could not compute a keyed hash")));
	(void) hex_encode((const char *) mac, len, password);
	password[len * 2] = '\0';
}

static void
use_secret(Worker *w, const uint8 *bytes, size_t len)
{
	memcpy(secret, bytes, len);
	secret_len = len;
	tp_set_secret(w->tp, secret, secret_len);
}

static bool
load_secret(Worker *w, char *error)
{
	const char *path = secret_path();
	uint8		bytes[TP_SECRET_MAX_BYTES];
	char		password[NODE_SQL_PASSWORD_LEN];
	size_t		len = 0;

	if (path != NULL && tp_read_secret_file(path, bytes, &len, error) != TP_SECRET_OK)
		return false;
	use_secret(w, bytes, len);
	credentials_sql_password(node_shared->sql_key, password);
	node_sql_role_want(password);
	explicit_bzero(bytes, sizeof(bytes));
	return true;
}

static bool
write_secret(const uint8 *bytes, size_t len, char *error)
{
	mode_t		mask = umask(S_IRWXG | S_IRWXO);	/* also where the data
													 * directory is open to a
													 * group */
	uint8		line[TP_SECRET_MAX_BYTES + 1];
	bool		good;

	memcpy(line, bytes, len);
	line[len] = '\n';
	good = small_file_write(SECRET_NAME, NULL, line, len + 1);
	if (!good)
		snprintf(error, TP_TEXT_LEN, "could not write file \"%s\": %s", SECRET_FILE, strerror(errno));
	umask(mask);
	explicit_bzero(line, sizeof(line));
	return good;
}

/* Is pg_quorum/secret the secret in use? */
static bool
uses_own_file(void)
{
	return secret_path() != NULL && strcmp(secret_path(), SECRET_FILE) == 0;
}

/*
 * Remove our secret when the cluster is dissolved; never the administrator's
 * file.
 */
void
credentials_remove(void)
{
	(void) unlink(SECRET_FILE);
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
	return write_secret((const uint8 *) buf, sizeof(buf), error) && credentials_load(w, error);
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
	uint8		bytes[TP_SECRET_MAX_BYTES];

	if (!uses_own_file() || (token_len == 0 && access(SECRET_FILE, F_OK) == 0))
		return credentials_load(w, error);
	error[0] = '\0';
	if (token_len == 0)
	{
		token = bytes;
		token_len = 2 * NEW_SECRET_BYTES;
		if (!pg_strong_random(bytes, token_len))
		{
			strlcpy(error, "could not get random bytes", TP_TEXT_LEN);
			return false;
		}
	}
	use_secret(w, token, token_len);
	return load_tls(w, error);
}

/* We were admitted: keep the join token's secret as our own. */
bool
credentials_keep(const uint8 *token, size_t token_len, char *error)
{
	return token_len == 0 || !uses_own_file() || write_secret(token, token_len, error);
}

/* ---------- certificates ---------- */

/* The value of our setting, or else PostgreSQL's setting of this name. */
static const char *
or_server_setting(const char *own, const char *name)
{
	const char *server_s;

	if (own != NULL && own[0] != '\0')
		return own;
	server_s = GetConfigOption(name, true, false);
	return server_s != NULL ? server_s : "";
}

static bool
load_tls(Worker *w, char *error)
{
	const char *cert = or_server_setting(quorum_ssl_cert_file, "ssl_cert_file");
	const char *key = or_server_setting(quorum_ssl_key_file, "ssl_key_file");
	const char *ca = or_server_setting(quorum_ssl_ca_file, "ssl_ca_file");
	TpTls	   *tls;

	if (quorum_ssl == QUORUM_SSL_OFF)
	{
		tp_set_tls(w->tp, NULL);
		tls_in_use = false;
		w->certificate_expires = 0;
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

/*
 * Reload while connected. If the new files are incomplete or invalid we keep
 * using the previous certificate, as PostgreSQL does.
 */
bool
credentials_reload(Worker *w, char *error)
{
	error[0] = '\0';
	if (!load_secret(w, error))
		return false;
	if (load_tls(w, error))
		return true;
	if (!tls_in_use)
		return false;
	ereport(LOG,
			(errmsg("could not reload the certificate of this member, the former one stays in use: %s", error)));
	return true;
}

/* ---------- join tokens, in a session ---------- */

/*
 * quorum.join_token(): what a new server needs in order to join. It contains
 * the secret, unless certificates are used.
 */
Datum
quorum_join_token(PG_FUNCTION_ARGS)
{
	const char *path = secret_path();
	uint8		bytes[TP_SECRET_MAX_BYTES];
	char		error[TP_TEXT_LEN];
	size_t		len = 0;
	char	   *token;

	node_require_member();
	if (path != NULL && tp_read_secret_file(path, bytes, &len, error) != TP_SECRET_OK)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("%s", error)));
	token = palloc0(strlen(NODE_TOKEN_PREFIX) + 2 * len + 1);
	strcpy(token, NODE_TOKEN_PREFIX);
	(void) hex_encode((const char *) bytes, len, token + strlen(NODE_TOKEN_PREFIX));
	PG_RETURN_TEXT_P(cstring_to_text(token));
}
