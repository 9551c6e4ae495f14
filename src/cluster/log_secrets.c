/*-------------------------------------------------------------------------
 *
 * log_secrets.c
 *		Keeping join tokens and passwords out of the server log.
 *
 * A token is an argument of a function call, so log_statement, a syntax error
 * or a slow call would write it. We overwrite it in every message.
 *
 * Passwords are in quorum.copy_conninfo, and in statements that this server
 * runs on behalf of other members (CREATE USER MAPPING). There we cut the text
 * where a password may begin. We leave the statements of clients as PostgreSQL
 * logs them; otherwise a role could hide its statements from an audit.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "cluster/log_secrets.h"
#include "node/node.h"

#define PASSWORD	"password"

/* What may stand between the pieces of a token: all that clean_token() ignores, and the ways of SQL and psql to write that. */
static char *
skip_gap(char *str)
{
	for (;;)
	{
		if ((str[0] == '\\' && str[1] != '\0') || (str[0] == 'E' && str[1] == '\''))
			str += 2;
		else if (*str != '\0' && (IS_HIGHBIT_SET(*str) || strchr(" \t\r\n\f\v'\"`|+.", *str) != NULL))
			str++;
		else
			return str;
	}
}

/* NULL if no token begins here. */
static char *
skip_prefix(char *str)
{
	for (const char *c = NODE_TOKEN_PREFIX; *c != '\0'; c++)
	{
		if (pg_ascii_tolower(*str) != (unsigned char) *c)
			return NULL;
		str = skip_gap(str + 1);
	}
	return str;
}

/* In place. True if there was one. */
static bool
hide_tokens(char *str)
{
	bool		found = false;

	for (; *str != '\0'; str++)
	{
		char	   *piece = skip_prefix(str);

		/* A pasted token may be broken into pieces, by line ends or quotes. Hide them all. */
		while (piece != NULL)
		{
			Size		len = strspn(piece, "0123456789abcdefABCDEF-");

			/* A word may follow that begins with such letters, as DEFAULT does. */
			if (len == 0 || (len <= strlen("defa") && !IS_HIGHBIT_SET(piece[len]) && isalpha((unsigned char) piece[len])))
				break;
			memset(piece, '*', len);
			found = true;
			piece = skip_gap(piece + len);
		}
	}
	return found;
}

/* Does a value follow, as in SQL or a connection string? Not so in "password is required". */
static bool
begins_value(const char *str)
{
	return (*str != '\0' && strchr("='$/-", *str) != NULL) ||
		pg_strncasecmp(str, "e'", 2) == 0 || pg_strncasecmp(str, "u&", 2) == 0;
}

/*
 * Cuts the string where a password may begin, in place. We do not look for the password's end,
 * because quotes may be nested.
 */
static bool
hide_password(char *str)
{
	for (; *str != '\0'; str++)
	{
		char	   *value;

		/* A bytea literal may be the records of a statement on trial, with a password in them. */
		if (strncmp(str, "'\\x", 3) == 0)
		{
			strlcpy(str, "...", strlen(str) + 1);
			return true;
		}
		if (pg_strncasecmp(str, PASSWORD, strlen(PASSWORD)) != 0)
			continue;

		/*
		 * The word may be a quoted option name. Cut only if a value follows, not in ordinary prose.
		 */
		value = str + strlen(PASSWORD);
		value += strspn(value, "\" \t\r\n\f");
		if (begins_value(value))
		{
			strlcpy(value, "...", strlen(value) + 1);
			return true;
		}
	}
	return false;
}

/* Reads no catalog: there may be no transaction, or a failed one. */
static bool
is_privileged(void)
{
	return MyProcPort == NULL || strcmp(GetConfigOption("is_superuser", false, false), "on") == 0;
}

static bool
works_for_cluster(void)
{
	if (MyBgworkerEntry != NULL)
		return strcmp(MyBgworkerEntry->bgw_library_name, "pg_quorum") == 0;

	/* another member's connection */
	return application_name != NULL && strncmp(application_name, "pg_quorum", strlen("pg_quorum")) == 0 && is_privileged();
}

static bool
hide_secrets(char *str, bool ours)
{
	bool		found;

	if (str == NULL)
		return false;
	found = hide_tokens(str);
	if (ours || (strstr(str, "copy_conninfo") != NULL && is_privileged()))
		found |= hide_password(str);
	return found;
}

/*
 * A join can take hours, and pg_read_all_stats may read the statements of all sessions meanwhile.
 */
void
log_secrets_hide_activity(void)
{
	char	   *statement = pstrdup(debug_query_string != NULL ? debug_query_string : "");

	if (hide_tokens(statement))
		pgstat_report_activity(STATE_RUNNING, statement);
	pfree(statement);
}

void
log_secrets_hide(ErrorData *edata, bool applying)
{
	char	   *fields[] = {edata->message, edata->detail, edata->detail_log, edata->hint, edata->context, edata->internalquery};
	bool		ours = applying || works_for_cluster();
	const char *detail = edata->detail_log != NULL ? edata->detail_log : edata->detail;
	char	   *statement;

	for (int i = 0; i < lengthof(fields); i++)
		(void) hide_secrets(fields[i], ours);

	/* The statement is not ours to change, so log a copy in its place. */
	if (debug_query_string == NULL || edata->hide_stmt ||
		(edata->elevel < log_min_error_statement && edata->elevel != LOG))
		return;
	statement = pstrdup(debug_query_string);
	if (hide_secrets(statement, ours))
	{
		edata->hide_stmt = true;
		edata->detail_log = psprintf("%s%sStatement: %s", detail ? detail : "", detail ? "\n" : "", statement);
	}
	pfree(statement);
}
