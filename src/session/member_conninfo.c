/*-------------------------------------------------------------------------
 *
 * member_conninfo.c
 *		Connection strings for SQL connections between members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"

#include "session/member_conn.h"
#include "session/member_role.h"

char	   *quorum_copy_conninfo = NULL;

static void
append_value(StringInfo to, const char *keyword, const char *value)
{
	appendStringInfo(to, "%s='", keyword);
	for (const char *c = value; *c; c++)
	{
		if (*c == '\'' || *c == '\\')
			appendStringInfoChar(to, '\\');
		appendStringInfoChar(to, *c);
	}
	appendStringInfoString(to, "' ");
}

/* Does quorum.copy_conninfo supply credentials? */
static bool
has_own_credentials(void)
{
	PQconninfoOption *options = PQconninfoParse(quorum_copy_conninfo ? quorum_copy_conninfo : "", NULL);
	bool		found = false;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		found |= o->val != NULL && (strcmp(o->keyword, "user") == 0 ||
									strcmp(o->keyword, "password") == 0 ||
									strcmp(o->keyword, "passfile") == 0);
	PQconninfoFree(options);
	return found;
}

/*
 * Build the connection string for a member.
 *
 * Members log in as quorum_member with a password that only members can derive
 * (worker/credentials.c). The exception is a Unix socket, used when the server
 * does not listen on loopback: there pg_hba.conf usually requires a role named
 * after the operating system user.
 *
 * If the Raft transport uses TLS, so does this connection, with SCRAM channel
 * binding. quorum.copy_conninfo is appended last and overrides all of this.
 */
char *
member_conninfo_with(const NodeSqlAddress *sql, const char *options)
{
	StringInfoData text;

	initStringInfo(&text);
	append_value(&text, "host", sql->host);
	appendStringInfo(&text, "port='%u' ", sql->port);
	append_value(&text, "dbname", quorum_database);
	if (has_own_credentials() || sql->host[0] == '/' || sql->host[0] == '@')
		append_value(&text, "user", GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false));
	else
	{
		append_value(&text, "user", MEMBER_ROLE);
		append_value(&text, "password", sql->password);

		/* With libpq 16, never send a cleartext password to an impostor. */
		if (PQlibVersion() >= 160000)
			append_value(&text, "require_auth", "!password,!md5");
	}
	append_value(&text, "application_name", "pg_quorum table sync");
	append_value(&text, "client_encoding", GetDatabaseEncodingName());
	append_value(&text, "options", options);
	appendStringInfoString(&text, "keepalives='1' keepalives_idle='10' "
						   "keepalives_interval='5' keepalives_count='3' tcp_user_timeout='30000' ");
	if (quorum_ssl == QUORUM_SSL_REQUIRE)
		append_value(&text, "sslmode", "require");
	appendStringInfoString(&text, quorum_copy_conninfo ? quorum_copy_conninfo : "");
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
			append_value(&text, o->keyword, o->val);
	}
	PQconninfoFree(options);
	return text.data;
}
