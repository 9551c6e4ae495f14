/*-------------------------------------------------------------------------
 *
 * lock_election.c
 *		C support for elections (src/features/lock/sql/45_election.sql).
 *
 * An election is an exclusive lock with its own key type; the holder is the
 * leader. Every member's apply worker announces changes with NOTIFY. The
 * notification only signals a change; the state is in quorum.locks.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "common/md5.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "utils/builtins.h"
#include "utils/json.h"

#include "features/lock/sql/lock_sql.h"
#include "lib/internal_sql.h"
#include "rows/capture.h"

#define CHANNEL_PREFIX "quorum_election_"

PG_FUNCTION_INFO_V1(quorum_election_channel);
PG_FUNCTION_INFO_V1(quorum_election_notify);
PG_FUNCTION_INFO_V1(quorum_election_acquire);
PG_FUNCTION_INFO_V1(quorum_election_release);
PG_FUNCTION_INFO_V1(quorum_published_value);

/* The name itself where it fits into an identifier, else a hash of it. */
static char *
channel_of(Datum name)
{
	char	   *shown = TextDatumGetCString(name);
	char		hash[33];
	const char *error = NULL;

	if (strlen(shown) + strlen(CHANNEL_PREFIX) < NAMEDATALEN)
		return psprintf(CHANNEL_PREFIX "%s", shown);
	if (!pg_md5_hash(shown, strlen(shown), hash, &error))
		elog(ERROR, "could not compute a hash: %s", error);
	return psprintf(CHANNEL_PREFIX "%s", hash);
}

void
election_notify(Datum name, uint64 token)
{
	StringInfoData payload;

	initStringInfo(&payload);
	appendStringInfoString(&payload, "{\"election\":");
	escape_json(&payload, TextDatumGetCString(name));
	if (token != 0)
		appendStringInfo(&payload, ",\"token\":" INT64_FORMAT "}", lock_show_token(token));
	else
		appendStringInfoString(&payload, ",\"token\":null}");
	notify_deliver(channel_of(name), payload.data);
}

void
election_publish(Datum name, uint64 token, text *value)
{
	(void) internal_sql_value("SELECT quorum._election_value($1, $2, $3)", SQL_ARG(TEXTOID, name),
							  SQL_INT8(lock_show_token(token)), SQL_ARG(TEXTOID, PointerGetDatum(value)));
}

/* _election_notify(name, token) - announces a leader whose value has been stored. */
Datum
quorum_election_notify(PG_FUNCTION_ARGS)
{
	election_notify(PG_GETARG_DATUM(0), lock_get_token(fcinfo, 1));
	PG_RETURN_VOID();
}

/* election_channel(name) - where to LISTEN. */
Datum
quorum_election_channel(PG_FUNCTION_ARGS)
{
	LockKey		key;

	lock_get_key(fcinfo, 0, LK_KEY_ELECTION, &key);
	PG_RETURN_TEXT_P(cstring_to_text(channel_of(PG_GETARG_DATUM(0))));
}

/* ---------- elections ---------- */

static const text *
get_value(FunctionCallInfo fcinfo, int argno)
{
	const text *value;

	if (PG_ARGISNULL(argno))
		return NULL;
	value = PG_GETARG_TEXT_PP(argno);
	if (VARSIZE_ANY_EXHDR(value) > LK_MAX_VALUE_LEN)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("value of a candidate is too long"),
				 errdetail("The limit is 8 kB.")));
	return value;
}

/* _election_acquire(name, wait, lease, value) - wait NULL: until elected. The token. */
Datum
quorum_election_acquire(PG_FUNCTION_ARGS)
{
	LockKey		key;
	int64		wait_us;
	uint64		token;
	bool		acquired;

	lock_require_cluster();
	lock_get_key(fcinfo, 0, LK_KEY_ELECTION, &key);
	key.value = get_value(fcinfo, 3);
	wait_us = PG_ARGISNULL(1) ? -1 : lock_get_wait(fcinfo, 1);
	if (PG_ARGISNULL(2))
		acquired = lock_acquire(&key, 1, LK_EXCLUSIVE, LOCK_SCOPE_SESSION, wait_us, &token);
	else
		acquired = lock_acquire_for_lease(&key, 1, LK_EXCLUSIVE, PG_GETARG_UUID_P(2), wait_us, &token);
	if (!acquired)
		PG_RETURN_NULL();
	PG_RETURN_INT64(lock_show_token(token));
}

/*
 * _published_value(name, token, reader) - as it is now, at every isolation
 * level. The catalog of 1.3 has no reader.
 */
Datum
quorum_published_value(PG_FUNCTION_ARGS)
{
	const char *value;

	if (PG_NARGS() > 2)
		value = internal_sql_value("SELECT value FROM quorum._leader_value WHERE name = $1 "
								   "AND token = $2 AND quorum._may_read_election($3, role, name)",
								   SQL_ARG(TEXTOID, PG_GETARG_DATUM(0)),
								   SQL_INT8(PG_GETARG_INT64(1)),
								   SQL_ARG(NAMEOID, PG_GETARG_DATUM(2)));
	else
		value = internal_sql_value("SELECT value FROM quorum.election_value WHERE name = $1 "
								   "AND token = $2", SQL_ARG(TEXTOID, PG_GETARG_DATUM(0)),
								   SQL_INT8(PG_GETARG_INT64(1)));
	if (value == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(value));
}

/* election_resign(name [, token]) - with a token: what a lease leads. */
Datum
quorum_election_release(PG_FUNCTION_ARGS)
{
	LockKey		key;
	uint64		token = 0;

	lock_require_cluster();
	lock_get_key(fcinfo, 0, LK_KEY_ELECTION, &key);
	if (PG_NARGS() > 1)
	{
		token = lock_get_token(fcinfo, 1);
		if (lock_local_by_token(key.type, key.data, key.len, token) == NULL)
			PG_RETURN_BOOL(lock_release_token(&key, token));
	}
	PG_RETURN_BOOL(lock_unlock(&key, LK_EXCLUSIVE, token));
}
