/*-------------------------------------------------------------------------
 *
 * token_key.c
 *		The key that authenticates causal tokens. See token.h.
 *
 * It is a row of quorum.token_key, which only superusers may read, and gets
 * there by an entry of the log (quorum._set_token_key). It never changes, so
 * each process reads it once. The apply worker applies that entry on every
 * member, so a session can create the key in the middle of a transaction.
 *
 * Only the home database has that row. Sessions of further databases need the key for the ids of
 * their transactions too, so shared memory has a copy, under a spinlock. The process that stores
 * the row writes that copy, and the apply worker does so again after each start.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/spin.h"
#include "utils/builtins.h"
#include "utils/inval.h"

#include "lib/shared_part.h"
#include "lib/tuple_scan.h"
#include "node/databases/databases.h"
#include "features/reads/token.h"
#include "lib/own_table.h"
#include "node/node.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "rows/internal_entry.h"

#define KEY_TABLE		"token_key"
#define Anum_token_key	2
#define MAKE_PATIENCE_US	INT64CONST(5000000)

PG_FUNCTION_INFO_V1(quorum_set_token_key);

typedef struct SharedKey
{
	slock_t		mutex;
	bool		known;
	uint8		key[TOKEN_KEY_LEN];
} SharedKey;

static SharedKey *shared = NULL;

static uint8 key[TOKEN_KEY_LEN];
static bool known = false;
static bool is_current = false; /* no invalidation has come since it was read */
static Oid	table_oid = InvalidOid;

static const TableShape token_key_shape = {false, {INT4OID, BYTEAOID}};

void
token_key_shmem_init(void)
{
	if (shared_part(&shared, "pg_quorum token key", sizeof(SharedKey)))
		SpinLockInit(&shared->mutex);
}

void
token_key_relation_invalidated(Oid relid)
{
	if (OidIsValid(relid) && relid != table_oid)
		return;
	is_current = false;
	table_oid = InvalidOid;
}

static Oid
find_table(void)
{
	if (!OidIsValid(table_oid))
		table_oid = relid_by_name("quorum", KEY_TABLE);
	return table_oid;
}

/* It outlasts an invalidation: a commit needs it for its token when no table can be read any more. */
const uint8 *
token_key_cached(void)
{
	return known ? key : NULL;
}

/*
 * With a snapshot of its own: whatever the isolation level, the key counts from
 * the moment it is committed.
 */
static bool
read_table(void)
{
	Relation	rel = try_relation_open(table_oid, AccessShareLock);
	bool		found = false;

	if (rel == NULL)
		return false;
	foreach_tuple(row, tuple_scan(own_table_check(rel, &token_key_shape), AccessShareLock,
								  InvalidOid, NULL))
	{
		Datum		value = tuple_value(row, Anum_token_key);
		bytea	   *bytes = value == (Datum) 0 ? NULL : DatumGetByteaPP(value);

		if (bytes == NULL || VARSIZE_ANY_EXHDR(bytes) != TOKEN_KEY_LEN)
			continue;
		memcpy(key, VARDATA_ANY(bytes), TOKEN_KEY_LEN);
		found = true;
	}
	return found;
}

static bool
read_shared_copy(void)
{
	bool		found;

	SpinLockAcquire(&shared->mutex);
	found = shared->known;
	memcpy(key, shared->key, TOKEN_KEY_LEN);
	SpinLockRelease(&shared->mutex);
	return found;
}

void
token_key_share(void)
{
	bool		found;

	if (!session_in_home_database() || !OidIsValid(find_table()))
		return;
	found = read_table();
	SpinLockAcquire(&shared->mutex);
	shared->known = found;
	memcpy(shared->key, key, TOKEN_KEY_LEN);
	SpinLockRelease(&shared->mutex);
}

const uint8 *
token_key_load(void)
{
	pg_uuid_t	cluster;

	if (!is_current && IsTransactionState())
	{
		known = node_cluster_id(&cluster) && OidIsValid(find_table()) &&
			(session_in_further_database() ? read_shared_copy() : read_table());
		is_current = known && OidIsValid(table_oid);
	}
	return token_key_cached();
}

/* ---------- making it ---------- */

/* The command that sets a new key. */
static char *
new_key_command(void)
{
	uint8		fresh[TOKEN_KEY_LEN];
	char		hex[2 * TOKEN_KEY_LEN];
	char	   *statement;

	if (!pg_strong_random(fresh, sizeof(fresh)))
		ereport(ERROR,
				(errcode(ERRCODE_INTERNAL_ERROR),
				 errmsg("could not get random bytes for the key of causal tokens")));
	(void) hex_encode((const char *) fresh, sizeof(fresh), hex);
	statement = log_command_call(&set_token_key_command, "'%.*s'", (int) sizeof(hex), hex);
	explicit_bzero(fresh, sizeof(fresh));
	explicit_bzero(hex, sizeof(hex));
	return statement;
}

const uint8 *
token_key_make(void)
{
	char	   *statement;
	NodeAnswer	answer;
	const uint8 *have = token_key_load();

	if (have != NULL || !session_in_home_database() || !member_may(NEED_MEMBERSHIP) || !OidIsValid(find_table()))
		return have;
	statement = new_key_command();
	if (logentry_propose(node_next_xact_id(), statement, ANY_VERDICT, &answer) == NODE_COMMITTED)
		(void) node_wait_applied(answer.index, node_monotonic_us() + MAKE_PATIENCE_US);
	explicit_bzero(statement, strlen(statement));
	CHECK_FOR_INTERRUPTS();
	AcceptInvalidationMessages();
	return token_key_load();
}

/* ---------- in the apply worker ---------- */

Datum
quorum_set_token_key(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_set_token_key");
	/* keep an existing key: members that made one at the same time agree */
	(void) internal_sql_value("INSERT INTO quorum.token_key (id, key) VALUES (1, decode($1, 'hex')) ON CONFLICT DO NOTHING",
							  SQL_ARG(TEXTOID, PG_GETARG_DATUM(0)));
	if (OidIsValid(find_table()))
		CacheInvalidateRelcacheByRelid(table_oid);
	CommandCounterIncrement();
	token_key_share();
	PG_RETURN_VOID();
}
