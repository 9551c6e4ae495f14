/*-------------------------------------------------------------------------
 *
 * lock_lease.c
 *		Leases, locks held under them, and quorum.break_lock().
 *
 * A lease outlives connections: any session that knows its id can renew it, on
 * any member. Only the cluster tracks its locks; the session keeps no counts
 * and has nothing to release.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/timestamp.h"
#include "utils/uuid.h"

#include "feature.h"
#include "features/role_objects/role_objects.h"
#include "lib/backend_util.h"
#include "features/lock/sql/lock_sql.h"
#include "features/lock/lock_tables.h"
#include "node/node.h"
#include "rows/own_relations.h"

#define MIN_TTL_US			(100 * INT64CONST(1000))
#define RENEW_TIMEOUT_US	(10 * USECS_PER_SEC)
#define TOKEN_PATIENCE_US	(20 * INT64CONST(1000))

PG_FUNCTION_INFO_V1(quorum_lease_open);
PG_FUNCTION_INFO_V1(quorum_lease_renew);
PG_FUNCTION_INFO_V1(quorum_lease_close);

/* ---------- leases ---------- */

/*
 * lease_open(ttl, name) - its id. It ends by itself when it was not renewed for
 * its time to live.
 */
Datum
quorum_lease_open(PG_FUNCTION_ARGS)
{
	pg_uuid_t  *id;
	int64		ttl_us;
	LkRecord	rec = {.op = LK_OP_LEASE_OPEN};
	LockAnswer	answer;

	lock_require_cluster();
	ttl_us = lock_get_time(fcinfo, 0, "time to live of a lease");
	if (ttl_us < MIN_TTL_US || ttl_us > quorum_max_lease_time_s * USECS_PER_SEC)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("time to live of a lease is out of range"),
				 errdetail("It can be from 100 milliseconds to quorum.max_lease_time (%d s).", quorum_max_lease_time_s)));

	node_require(NEED_LOCK);
	id = DatumGetUUIDP(DirectFunctionCall1(gen_random_uuid, (Datum) 0));
	memcpy(rec.lease, id->data, LK_UUID_LEN);
	rec.ttl_ms = (uint32) ((ttl_us + 999) / 1000);
	lock_own_owner(&rec.owner);
	rec.node = rec.owner.node;
	rec.incarnation = rec.owner.incarnation;
	rec.pid = rec.owner.pid;
	rec.opener = rec.owner.role;
	if (!PG_ARGISNULL(1))
	{
		text	   *name = PG_GETARG_TEXT_PP(1);

		if (VARSIZE_ANY_EXHDR(name) >= LK_MAX_NAME_LEN)
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("name of a lease is too long"),
					 errdetail("The limit is %d bytes.", LK_MAX_NAME_LEN - 1)));
		rec.name = VARDATA_ANY(name);
		rec.name_len = (uint16) VARSIZE_ANY_EXHDR(name);
	}
	(void) lock_submit(&rec, NULL, &answer);
	lock_check_result(&answer);
	lock_wait_effect(answer.index);
	PG_RETURN_UUID_P(id);
}

static void
report_no_lease(void)
{
	LockAnswer	answer = {.result = LOCK_NO_LEASE};

	lock_check_result(&answer);
}

/* lease_renew(lease) - how long it is good for, counted from before the call. */
Datum
quorum_lease_renew(PG_FUNCTION_ARGS)
{
	pg_uuid_t  *id;
	LockAnswer	answer = {0};
	int64		left_us = 0;

	lock_require_cluster();
	id = lock_get_lease(fcinfo, 0);
	answer.result = lock_renew_lease(id->data, RENEW_TIMEOUT_US, &left_us);
	lock_check_result(&answer);
	if (left_us <= 0)
		report_no_lease();
	PG_RETURN_INTERVAL_P(interval_from_us(left_us));
}

/* lease_close(lease) - and all that is held under it. False: there is none. */
Datum
quorum_lease_close(PG_FUNCTION_ARGS)
{
	LkRecord	rec = {.op = LK_OP_LEASE_CLOSE};
	LockAnswer	answer;

	lock_require_cluster();
	memcpy(rec.lease, lock_get_lease(fcinfo, 0)->data, LK_UUID_LEN);
	lock_guard_before_lease_close(lock_get_lease(fcinfo, 0));
	switch (lock_submit(&rec, NULL, &answer))
	{
		case LOCK_NO_LEASE:
		case LOCK_NOT_HELD:
			ereport(WARNING,
					(errcode(ERRCODE_WARNING),
					 errmsg("there is no such lease")));
			PG_RETURN_BOOL(false);
		default:
			lock_check_result(&answer);
	}
	lock_wait_effect(answer.index);
	PG_RETURN_BOOL(true);
}

/* ---------- what is held under them ---------- */

/* The newest grant of this key in this mode that the lease has; 0: none. */
static uint64
token_of_lease(const LockKey *key, uint8 mode, const pg_uuid_t *lease)
{
	uint64		token = 0;

	foreach_tuple(row, lock_scan_key(LOCK_GRANT, AccessShareLock, key->type, key->data, key->len))
	{
		Datum		held_by = tuple_value(row, Anum_grant_lease);

		if (held_by != 0 && memcmp(DatumGetUUIDP(held_by)->data, lease->data, UUID_LEN) == 0 &&
			lock_row_int(row, Anum_mode) == mode)
			token = Max(token, (uint64) lock_row_int(row, Anum_token));
	}
	return token;
}

/* Removes one hold of a lease's grant. */
static LockResult
submit_release(const LockKey *key, uint64 token, LkReason reason, LockAnswer *answer)
{
	const LkRecord rec = {.op = LK_OP_RELEASE,.reason = reason,.nitems = 1};
	const LkItem item = {.key_type = key->type,.token = token,.len = key->len,.key = key->data};

	return lock_submit(&rec, &item, answer);
}

/*
 * Waits until the previous holder's writes are visible. If they are late, the wait fails or the
 * session ends, the grant is given back. But if the lease already held one of the keys, it is kept.
 */
static bool
keeps_grant(const LockAnswer *answer, volatile bool was_held, LockAttempt *attempt)
{
	volatile bool is_kept = false;

	if (was_held || answer->token != answer->index)
	{
		lock_wait_effect(answer->index);
		return true;
	}
	lock_abandon_at_exit(&answer->request);
	PG_TRY();
	{
		is_kept = lock_attempt_keeps_grant(attempt, answer->index);
	}
	PG_FINALLY();
	{
		lock_abandon_at_exit(NULL);
		if (!is_kept && !lock_abandon(answer->request))
			elog(LOG, "a lock that was granted to a lease could not be released");
	}
	PG_END_TRY();
	return is_kept;
}

/* No client would learn the tokens, and so none would release these holds. */
static void
release_if_client_is_gone(const LockKey *keys, int nkeys, const uint64 *tokens)
{
	LockAnswer	answer;

	if (!lock_client_is_gone())
		return;
	HOLD_INTERRUPTS();
	for (int i = 0; i < nkeys; i++)
		(void) submit_release(&keys[i], tokens[i], LK_GIVEN_UP, &answer);
	RESUME_INTERRUPTS();
	CHECK_FOR_INTERRUPTS();
}

bool
lock_acquire_for_lease(const LockKey *keys, int nkeys, uint8 mode, const pg_uuid_t *lease,
					   int64 wait_us, uint64 *tokens)
{
	LkItem	   *items = palloc0(nkeys * sizeof(LkItem));
	bool		was_held = false;	/* the answer tells that of the first key only */
	LockAttempt attempt = lock_attempt_begin(wait_us);
	LkRecord	rec = {.nitems = (uint16) nkeys};
	LockAnswer	answer;

	lock_own_owner(&rec.owner);
	rec.owner.kind = LK_OWNER_LEASE;
	memcpy(rec.owner.lease, lease->data, LK_UUID_LEN);
	for (int i = 0; i < nkeys; i++)
	{
		items[i].key_type = keys[i].type;
		items[i].mode = mode;
		items[i].len = keys[i].len;
		items[i].key = keys[i].data;
		was_held = was_held || (i > 0 && token_of_lease(&keys[i], mode, lease) != 0);
	}
	do
	{
		if (!was_held && !lock_attempt_may_ask(&attempt))
			return false;
		if (lock_request_with_timeout(&rec, items, keys[0].value, attempt.wait_us,
									  &answer) != LOCK_GRANTED)
		{
			lock_check_result(&answer);
			return false;
		}
	} while (!keeps_grant(&answer, was_held, &attempt));

	/* If the lease has ended while we waited, our entry has granted nothing. */
	if (!tuple_exists(lock_scan_lease(AccessShareLock, lease)))
		report_no_lease();
	tokens[0] = answer.token;
	for (int i = 1; i < nkeys; i++)
	{
		tokens[i] = token_of_lease(&keys[i], mode, lease);
		if (tokens[i] == 0)		/* lost since */
			tokens[i] = answer.token;
	}
	release_if_client_is_gone(keys, nkeys, tokens);
	for (int i = 0; i < nkeys; i++)
	{
		lock_guard_keep_of_lease(&keys[i], mode, tokens[i], lease);
		lock_snapshot_after_grant(&keys[i], mode, tokens[i]);
	}
	FEATURES_CALL(lease_got_lock, answer.index);
	return true;
}

bool
lock_wait_for_token(uint64 token)
{
	uint64		known;

	if ((int64) token <= 0)
		return false;
	known_state_check_call("its locks");
	if (node_wait_applied(token, node_monotonic_us() + TOKEN_PATIENCE_US))
		return true;

	/* Is the token bogus, or is this member behind? */
	if (!node_read_index(quorum_read_timeout_ms == 0 ? 0 : node_monotonic_us() + quorum_read_timeout_ms * INT64CONST(1000), &known))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("whether token " INT64_FORMAT " is valid cannot be determined now", lock_show_token(token)),
				 errdetail("This server has no contact with a majority of the cluster."),
				 errhint("Retry when quorum.status shows has_quorum.")));
	if (token > known)
		return false;
	lock_wait_applied(token, quorum_read_timeout_ms);
	return true;
}

/* Does a lease of this role hold the key by this token? If another owner does, sets *detail. */
static bool
is_of_own_lease(const LockKey *key, uint64 token, const char **detail)
{
	foreach_tuple(row, lock_scan_grant(AccessShareLock, key->type, key->data, key->len, token))
	{
		uint64		role = (uint64) lock_row_int(row, Anum_grant_role);	/* 0: any */

		if (tuple_value(row, Anum_grant_lease) == 0)
			*detail = "It was given to another session, which has to release it.";
		else if (role == 0 || role_has_tag(GetUserNameFromId(GetOuterUserId(), false), role))
			return true;
		else
			*detail = "It was given to another role, which has to release it.";
	}
	return false;
}

/* A lease's lock, by its token alone. */
bool
lock_release_token(const LockKey *key, uint64 token)
{
	LockAnswer	answer;
	const char *detail = NULL;

	if (!lock_wait_for_token(token) || !is_of_own_lease(key, token, &detail) ||
		submit_release(key, token, LK_RELEASED, &answer) == LOCK_NOT_HELD)
	{
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("token " INT64_FORMAT " does not hold lock \"%s\"",
						lock_show_token(token), lock_show_key(key)),
				 detail ? errdetail("%s", detail) : 0));
		return false;
	}
	lock_check_result(&answer);
	lock_guard_released(key, token);
	lock_wait_effect(answer.index);
	return true;
}

/* ---------- break_lock ---------- */

/* A reason may be long; it is cut where the log has its limit. */
static Datum
break_lock(FunctionCallInfo fcinfo, uint8 key_type)
{
	LockKey		key;
	LkRecord	rec = {.op = LK_OP_BREAK};
	LockAnswer	answer;
	text	   *reason;
	char	   *role;

	lock_require_cluster();
	lock_get_key(fcinfo, 0, key_type, &key);
	if (PG_ARGISNULL(1) || VARSIZE_ANY_EXHDR(PG_GETARG_TEXT_PP(1)) == 0)
		ereport(ERROR,
				(errcode(PG_ARGISNULL(1) ? ERRCODE_NULL_VALUE_NOT_ALLOWED : ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("a reason must be given to break a lock")));
	reason = PG_GETARG_TEXT_PP(1);
	if (VARSIZE_ANY_EXHDR(reason) > LK_MAX_TEXT_LEN)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("reason to break a lock is too long"),
				 errdetail("The limit is %d bytes.", LK_MAX_TEXT_LEN)));
	role = GetUserNameFromId(GetSessionUserId(), false);

	rec.broken = (LkItem) {.key_type = key.type,.len = key.len,.key = key.data};
	rec.role = role;
	rec.role_len = (uint16) strlen(role);
	rec.text = VARDATA_ANY(reason);
	rec.text_len = (uint16) VARSIZE_ANY_EXHDR(reason);
	if (lock_submit(&rec, NULL, &answer) == LOCK_NOT_HELD)
	{
		ereport(WARNING,
				(errcode(ERRCODE_WARNING),
				 errmsg("no session holds lock \"%s\"", lock_show_key(&key))));
		PG_RETURN_BOOL(false);
	}
	lock_check_result(&answer);
	lock_wait_effect(answer.index);
	PG_RETURN_BOOL(true);
}

/* break_lock(key, reason) - take it from its holder; quorum.lock_history records it. */
SQL_FUNCTION(quorum_break_lock_text, break_lock(fcinfo, LK_KEY_TEXT))
SQL_FUNCTION(quorum_break_lock_int8, break_lock(fcinfo, LK_KEY_BIGINT))
