/*-------------------------------------------------------------------------
 *
 * member_conninfo.c
 *		Connection strings for SQL connections between members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include <arpa/inet.h>

#include "catalog/pg_authid.h"
#include "commands/dbcommands.h"
#include "libpq/pqcomm.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "node/databases/databases.h"
#include "node/remote/remote.h"
#include "node/remote/member_conn.h"
#include "node/remote/member_role.h"
#include "node/shared_state.h"
#include "node/version.h"

const char *
node_ssl_setting(const char *name)
{
	char		own[NAMEDATALEN];
	const char *value;

	snprintf(own, sizeof(own), "quorum.%s", name);
	value = GetConfigOption(own, true, false);
	if (value == NULL || value[0] == '\0')
		value = GetConfigOption(name, true, false);
	return value != NULL ? value : "";
}

/* The value that quorum.copy_conninfo gives to that keyword, or NULL. */
static char *
configured(const char *keyword)
{
	PQconninfoOption *options = PQconninfoParse(quorum_copy_conninfo ? quorum_copy_conninfo : "", NULL);
	char	   *value = NULL;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (o->val != NULL && strcmp(o->keyword, keyword) == 0)
			value = pstrdup(o->val);
	PQconninfoFree(options);
	return value;
}

/* Does quorum.copy_conninfo set one of these keywords, which end with NULL? */
static bool
is_configured(const char *const *keywords)
{
	while (*keywords != NULL && configured(*keywords) == NULL)
		keywords++;
	return *keywords != NULL;
}

static bool
has_own_credentials(void)
{
	static const char *const keywords[] = {"user", "password", "passfile", NULL};

	return is_configured(keywords);
}

static bool
has_own_verification(void)
{
	const char *mode = configured("sslmode");

	return mode != NULL && strncmp(mode, "verify-", strlen("verify-")) == 0;
}

static bool
is_numeric_host(const char *host)
{
	struct in6_addr address;

	return inet_pton(AF_INET, host, &address) == 1 || inet_pton(AF_INET6, host, &address) == 1;
}

/* NULL if the Raft worker does not know it. */
static char *
ip_of_host(const char *host)
{
	const NodeStatus *status = &node_shared->status;
	char	   *ip = NULL;

	LWLockAcquire(node_shared->status_lock, LW_SHARED);
	for (const NodeMemberStatus *m = status->members; m < status->members + status->nmembers && ip == NULL; m++)
		if (m->ip[0] != '\0' && strcmp(m->sql.host, host) == 0)
			ip = pstrdup(m->ip);
	LWLockRelease(node_shared->status_lock);
	return ip;
}

/*
 * First try the address that the Raft worker is connected to, which takes no
 * name server. The name follows, since the SQL port may listen on another of
 * its addresses.
 */
static void
append_host(StringInfo to, const NodeSqlAddress *sql)
{
	static const char *const own_route[] = {"host", "hostaddr", "port", "service", NULL};
	const char *ip = is_unixsock_path(sql->host) || is_numeric_host(sql->host) ? NULL : ip_of_host(sql->host);

	if (ip == NULL || is_configured(own_route))
	{
		conninfo_append(to, "host", sql->host);
		return;
	}
	conninfo_append(to, "host", psprintf("%s,%s", sql->host, sql->host));
	conninfo_append(to, "hostaddr", psprintf("%s,", ip));
}

/* A member of 1.3 may offer no TLS. No such member is left once the cluster's version has risen. */
static bool
needs_tls(const NodeSqlAddress *sql)
{
	const char *host = configured("host");

	if (is_unixsock_path(host != NULL ? host : sql->host) && configured("hostaddr") == NULL)
		return false;
	return quorum_ssl == QUORUM_SSL_REQUIRE || sql->certificate == SQL_CERTIFICATE_UNSIGNED ||
		published_cluster_version() >= PGQ_V1_4;
}

/*
 * Require TLS, and that the other end of it is this member, before a password
 * is sent. Its certificate shows that if the members' authority has signed it.
 * Otherwise SCRAM does, with channel binding: only the member has the verifier.
 */
static void
append_tls(StringInfo to, const NodeSqlAddress *sql)
{
	static const char *const own_route[] = {"host", "hostaddr", "port", "sslmode", NULL};
	bool		by_name = sql->certificate == SQL_CERTIFICATE_OF_NAME && is_numeric_host(sql->host);
	bool		is_signed = quorum_ssl == QUORUM_SSL_REQUIRE &&
		(by_name || sql->certificate == SQL_CERTIFICATE_OF_HOST);

	conninfo_append(to, "gssencmode", "disable");	/* or it would replace TLS */
	if (has_own_verification())
		return;
	if (!is_signed || is_configured(own_route))
	{
		conninfo_append(to, "sslmode", "require");
		conninfo_append(to, "channel_binding", "require");

		/* libpq would verify the certificate by ~/.postgresql/root.crt, if there is such a file. */
		conninfo_append(to, "sslrootcert", DEVNULL "/none");
		return;
	}
	if (by_name)
	{
		conninfo_append(to, "hostaddr", sql->host);
		conninfo_append(to, "host", sql->name);
	}
	conninfo_append(to, "sslmode", "verify-full");
	conninfo_append(to, "sslrootcert", node_ssl_setting("ssl_ca_file"));

	/* libpq needs a list from each authority, which ours may not have. */
	if (quorum_ssl_ca_file == NULL || quorum_ssl_ca_file[0] == '\0')
	{
		conninfo_append(to, "sslcrl", node_ssl_setting("ssl_crl_file"));
		conninfo_append(to, "sslcrldir", node_ssl_setting("ssl_crl_dir"));
	}
}

/*
 * Build the connection string for a member.
 *
 * Members log in as quorum_member with a password that only members can derive
 * (node/raft_worker/credentials.c). The exception is a Unix socket, used when the server
 * does not listen on loopback: there pg_hba.conf usually requires a role named
 * after the operating system user.
 *
 * Of a keyword's values the last one counts, so quorum.copy_conninfo overrides
 * all of this. It cannot turn TLS off, though.
 */
char *
member_conninfo_with(const NodeSqlAddress *sql, const char *options)
{
	bool		by_socket = is_unixsock_path(sql->host);
	bool		is_encrypted = needs_tls(sql);
	StringInfoData text;

	initStringInfo(&text);
	append_host(&text, sql);
	appendStringInfo(&text, "port='%u' ", sql->port);
	conninfo_append(&text, "dbname", session_in_further_database() ? get_database_name(MyDatabaseId) : quorum_database);
	if (has_own_credentials() || by_socket)
		conninfo_append(&text, "user", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false));
	else
	{
		conninfo_append(&text, "user", MEMBER_ROLE);
		conninfo_append(&text, "password", sql->password);

		/* With libpq 16, never send a cleartext password to an impostor. */
		if (PQlibVersion() >= 160000)
			conninfo_append(&text, "require_auth", "!password,!md5");
	}
	conninfo_append(&text, "application_name", "pg_quorum table sync");
	conninfo_append(&text, "client_encoding", GetDatabaseEncodingName());
	conninfo_append(&text, "options", options);
	appendStringInfoString(&text, "connect_timeout='10' keepalives='1' keepalives_idle='10' "
						   "keepalives_interval='5' keepalives_count='3' tcp_user_timeout='30000' ");
	if (is_encrypted)
		append_tls(&text, sql);
	appendStringInfoString(&text, quorum_copy_conninfo ? quorum_copy_conninfo : "");
	if (is_encrypted && configured("sslmode") != NULL && !has_own_verification())
		conninfo_append(&text, "sslmode", "require");
	return text.data;
}

char *
member_conninfo_public(const char *conninfo, char **password)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);
	StringInfoData text;

	if (options == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	*password = NULL;
	initStringInfo(&text);
	for (PQconninfoOption *o = options; o->keyword != NULL; o++)
	{
		if (o->val == NULL)
			continue;
		if (strcmp(o->keyword, "password") == 0)
			*password = pstrdup(o->val);
		else
			conninfo_append(&text, o->keyword, o->val);
	}
	PQconninfoFree(options);
	return text.data;
}
