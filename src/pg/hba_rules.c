/*-------------------------------------------------------------------------
 *
 * hba_rules.c
 *		See hba_rules.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "pg/hba_rules.h"		/* before other headers that include libpq-be.h */

#include "libpq/crypt.h"
#include "libpq/scram.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/guc.h"

#include "compat.h"
#include "pg/memory_file.h"

/* No file while pg_hba.conf has no line that depends on TLS. */
static MemoryFile copy_file;
static bool copy_is_lost = false;

/* ---------- while ssl is off ---------- */

/* Only a quote at its very beginning keeps a token from being a keyword. */
static void
append_token(StringInfo to, const AuthToken *token)
{
	const char *c = token->string;

	if (!token->quoted && strpbrk(c, " \t\r,#\"\\") == NULL)
	{
		appendStringInfoString(to, c);
		return;
	}
	if (!token->quoted)
		appendStringInfoChar(to, *c++);
	appendStringInfoChar(to, '"');
	for (; *c != '\0'; c++)
	{
		if (*c == '"')
			appendStringInfoChar(to, '"');
		appendStringInfoChar(to, *c);
	}
	appendStringInfoChar(to, '"');
}

/* We write tokens, since the text of a line may name files by relative paths. */
static void
append_line(StringInfo to, const TokenizedAuthLine *line)
{
	foreach_ptr(List, field, line->fields)
	{
		foreach_ptr(AuthToken, token, field)
		{
			append_token(to, token);
			appendStringInfoChar(to, token == llast(field) ? ' ' : ',');
		}
	}
}

/* False if a line is invalid. PostgreSQL then reports that, and keeps its former rules. */
static bool
translate_lines(StringInfo copy, List *lines, const char *tls_role, bool *differs)
{
	int			line_number = 1;

	foreach_ptr(TokenizedAuthLine, line, lines)
	{
		const HbaLine *rule = line->err_msg == NULL ? parse_hba_line(line, DEBUG3) : NULL;
		bool		may_demand_tls;

		if (rule == NULL)
			return false;
		may_demand_tls = list_length(rule->roles) == 1 &&
			strcmp(((AuthToken *) linitial(rule->roles))->string, tls_role) == 0;
		if (rule->conntype == ctHostSSL && !may_demand_tls)
		{
			*differs = true;
			continue;
		}
		if (rule->conntype == ctHostNoSSL && !(may_demand_tls && rule->auth_method == uaReject))
		{
			*differs = true;
			((AuthToken *) linitial(linitial(line->fields)))->string = "host";
		}

		/* The server log names lines by their numbers. */
		for (; line_number < line->line_num; line_number++)
			appendStringInfoChar(copy, '\n');
		append_line(copy, line);
		appendStringInfoChar(copy, '\n');
		line_number++;
	}

	/* A file without lines is invalid, and this line matches no connection with TLS. */
	appendStringInfoString(copy, "local all all reject\n");
	return lines != NIL;
}

/* OpenSSL calls this in the backend, before the client has named a role. 0 fails the handshake. */
static int
load_copy(SSL *ssl, void *arg)
{
	char	   *original = HbaFileName;
	bool		is_loaded;

	if (copy_is_lost || copy_file.path[0] == '\0')
		return !copy_is_lost;
	HbaFileName = copy_file.path;
	is_loaded = load_hba();
	HbaFileName = original;
	return is_loaded;
}

/*
 * The copy is kept up even if ssl is on, since PostgreSQL keeps its former context if the new one
 * fails.
 */
void
hba_rules_reload(SSL_CTX *context, bool ssl_is_on, const char *tls_role)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum pg_hba.conf",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	FILE	   *file = compat_open_auth_file(HbaFileName, DEBUG3);
	List	   *lines = NIL;
	StringInfoData copy;
	bool		differs = false;

	initStringInfo(&copy);
	if (file != NULL)
		compat_tokenize_auth_file(HbaFileName, file, &lines, DEBUG3);
	if (translate_lines(&copy, lines, tls_role, &differs))
	{
		memory_file_close(&copy_file);
		copy_is_lost = differs && !memory_file_set(&copy_file, copy.data, copy.len);
		if (differs && !ssl_is_on)
			ereport(LOG,
					(errmsg("pg_quorum: hostssl lines of \"%s\" match no client while ssl is off, "
							"and hostnossl lines match all", HbaFileName),
					 copy_is_lost ?
					 errdetail("TLS handshakes fail, since the lines could not be copied: %m.") : 0,
					 errhint("Set ssl to on if these lines are to tell connections apart. "
							 "That needs no certificate file.")));
	}
	if (file != NULL)
		compat_free_auth_file(file);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	if (!ssl_is_on)
		SSL_CTX_set_cert_cb(context, load_copy, NULL);
}

/* ---------- lines that ask for no password ---------- */

void
hba_rules_demand_scram(Port *port)
{
	const char *detail = NULL;
	int			status;

	if (!port->ssl_in_use ||
		(port->hba->auth_method != uaTrust && port->hba->auth_method != uaIdent))
		return;
	status = CheckSASLAuth(&pg_be_scram_mech, port, get_role_password(port->user_name, &detail),
						   &detail);

	/* psql hangs up in order to prompt for the password, which is not worth a message. */
	if (status == STATUS_EOF)
		proc_exit(0);
	if (status != STATUS_OK)
		ereport(FATAL,
				(errcode(ERRCODE_INVALID_PASSWORD),
				 errmsg("password authentication failed for user \"%s\"", port->user_name),
				 detail != NULL ? errdetail_log("%s", detail) : 0));
}
