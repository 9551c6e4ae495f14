/*-------------------------------------------------------------------------
 *
 * idempotency.c
 *		quorum.idempotency_key: a transaction that is sent twice commits once.
 *
 * Before its first change to a replicated table, a transaction with a key
 * inserts that key into the replicated table quorum.idempotency. We call this
 * the claim. Cluster-wide primary key uniqueness then does the work:
 *
 * - If the key exists, the original has committed and its changes are visible,
 *   being part of the same entry. This transaction is a duplicate: it changes
 *   nothing and proposes nothing.
 * - If a local session holds the claim, we wait for its outcome.
 * - If another member's transaction with the key is ordered first, the apply
 *   worker meets our claim before making any other change. We thus get 40001
 *   rather than, say, a unique violation in a user table, and the retry finds
 *   the key. If we have already proposed, certification refuses us likewise.
 *
 * The claim must be the transaction's first record, so setting a key later is
 * an error at the next change. A claim that is rolled back with a savepoint is
 * made again at the next change.
 *
 * In a duplicate, ModifyTable nodes for permanent tables return no rows, so no
 * triggers fire and no defaults are computed. Everything else runs normally.
 *
 * Keys expire after quorum.xact_status_retention by a replicated DELETE
 * (maintenance.c), and thus at the same log index on all members.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/execnodes.h"
#include "parser/parsetree.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/rel.h"

#include "features/reads/idempotency.h"
#include "features/role_objects/role_objects.h"
#include "features/role_objects/role_quota.h"
#include "features/reads/token.h"
#include "features/reads/write.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "rows/capture.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "rows/session.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

#define MAX_KEY_BYTES	255

PG_FUNCTION_INFO_V1(quorum_transaction_was_duplicate);

char	   *quorum_idempotency_key = NULL;

typedef enum Claim
{
	CLAIM_NONE,
	CLAIM_MADE,					/* our row is in the table, uncommitted */
	CLAIM_REPEATED				/* another session's is, committed */
} Claim;

static Claim claim = CLAIM_NONE;
static int	claim_level = 0;	/* nesting level in which it was made */
static uint64 repeated_upto = 0;	/* the first one's entry is not above this */
static bool claiming = false;	/* our own statements are running */


/* ---------- setting ---------- */

static bool
check_key(char **newval, void **extra, GucSource source)
{
	if (*newval != NULL && strlen(*newval) > MAX_KEY_BYTES)
	{
		GUC_check_errdetail("An idempotency key has at most %d bytes.", MAX_KEY_BYTES);
		return false;
	}
	return true;
}

void
idempotency_define_settings(void)
{
	DefineCustomStringVariable("quorum.idempotency_key",
							   "A transaction whose key has committed before is not applied twice.",
							   "Takes effect at the transaction's first change to a replicated table. Empty: none.",
							   &quorum_idempotency_key, "",
							   PGC_USERSET, 0, check_key, NULL, NULL);
}

static bool
idempotency_requested(void)
{
	return !claiming &&
		(claim != CLAIM_NONE || (quorum_idempotency_key != NULL && quorum_idempotency_key[0] != '\0'));
}

/* ---------- the claim ---------- */

/* A key with an empty role belongs to every role. */
static bool
insert_row(Datum role, Datum key)
{
	Oid			types[] = {NAMEOID, TEXTOID, TEXTOID};
	Datum		values[] = {role, key, CStringGetTextDatum(node_xact_id_out(commit_xact_id()))};

	internal_sql_run("INSERT INTO quorum.idempotency (role, key, xact_id, committed_at) "
					 "SELECT $1, $2, $3, clock_timestamp() WHERE NOT EXISTS "
					 "(SELECT FROM quorum.idempotency WHERE role = '' AND key = $2) ON CONFLICT (role, key) DO NOTHING",
					 3, types, values, NULL, SPI_OK_INSERT);
	return SPI_processed == 1;
}

/* False: the row has gone meanwhile, past its retention. */
static bool
find_row(Datum role, Datum key)
{
	Oid			types[] = {NAMEOID, TEXTOID};
	Datum		values[] = {role, key};
	char	   *id_text;
	char	   *when;
	const char *code;
	RaftXactId	xact_id;

	internal_sql_run("SELECT xact_id, committed_at FROM quorum.idempotency WHERE role IN ($1, '') AND key = $2",
					 2, types, values, NULL, SPI_OK_SELECT);
	if (SPI_processed == 0)
		return false;
	id_text = internal_sql_text(0, 1);
	when = internal_sql_text(0, 2);
	if (id_text != NULL && node_xact_id_in(id_text, &xact_id, &code))
		commit_duplicate_of(xact_id);

	repeated_upto = node_snapshot_index();
	ereport(NOTICE,
			(errmsg("a transaction with idempotency key \"%s\" has committed before; this one has no effect",
					quorum_idempotency_key),
			 errdetail("Its transaction id is %s, it was made at %s.", id_text, when)));
	return true;
}

/* As the owner of the extension's tables; an error leaves restoring to its end. */
static void
make_claim(void)
{
	SavedRole	saved;
	Datum		key;
	NameData	role;

	namestrcpy(&role, GetUserNameFromId(GetOuterUserId(), false));
	internal_sql_begin(&saved);
	key = CStringGetTextDatum(quorum_idempotency_key);
	while (claim == CLAIM_NONE)
	{
		if (insert_row(NameGetDatum(&role), key))
			claim = CLAIM_MADE;
		else if (find_row(NameGetDatum(&role), key))
		{
			claim = CLAIM_REPEATED;
			(void) token_key_load();
		}
		CHECK_FOR_INTERRUPTS();
	}
	claim_level = GetCurrentTransactionNestLevel();
	internal_sql_end(&saved);
	if (claim == CLAIM_MADE)
	{
		role_objects_add(NameStr(role));
		role_quota_charge(QUOTA_IDEMPOTENCY_KEYS, NameStr(role), 1, false);
	}
}

static bool
is_too_late(void)
{
	return writeset_has_records() || mixed_has_ordinary_change();
}

static void
ensure_claim(void)
{
	if (claim != CLAIM_NONE)
		return;
	refuse_in_further_database("quorum.idempotency_key");
	if (is_too_late())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("quorum.idempotency_key must be set before the first change of a transaction"),
				 errdetail("Changes that were made already could not be distinguished from a duplicate.")));
	node_require(NEED_MEMBERSHIP);
	claiming = true;
	PG_TRY();
	{
		make_claim();
	}
	PG_FINALLY();
	{
		claiming = false;
	}
	PG_END_TRY();
}

/* Should a change to this kind of relation be skipped? */
static bool
idempotency_skips(RelKind kind)
{
	if (kind == REL_REPLICATED)
		ensure_claim();
	return claim == CLAIM_REPEATED && kind != REL_FREE;
}

/* ---------- statements ---------- */

bool
idempotency_skips_table(Oid relid)
{
	return idempotency_requested() && idempotency_skips(keys_rel_kind_locking(relid));
}

bool
idempotency_skips_schema(bool replicated)
{
	return idempotency_requested() && idempotency_skips(replicated ? REL_REPLICATED : REL_ORDINARY);
}

/* Certification, which refuses a claim on a member that lags, would come too late. */
static void
await_committed_keys(void)
{
	int64		deadline_us = quorum_read_timeout_ms == 0 ? 0 : node_monotonic_us() + quorum_read_timeout_ms * INT64CONST(1000);
	uint64		index;

	node_require(NEED_WRITE);
	if (!node_read_index(deadline_us, &index) || !node_wait_applied(index, deadline_us))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not find out whether idempotency key \"%s\" has committed before", quorum_idempotency_key),
				 errdetail("This member has not reached the cluster's current state within quorum.read_timeout."),
				 errhint("Retry on a member for which quorum.health is ok.")));
}

/* We make the claim, and take it back if it succeeds: the write that the key is meant for may be in a later transaction. */
bool
idempotency_is_duplicate(void)
{
	Subxact		subxact;

	if (!idempotency_requested() || claim != CLAIM_NONE || is_too_late())
		return claim == CLAIM_REPEATED;
	await_committed_keys();
	subxact_begin(&subxact);
	PG_TRY();
	{
		ensure_claim();
		subxact_end(&subxact, claim == CLAIM_REPEATED);
	}
	PG_CATCH();
	{
		ReThrowError(subxact_catch(&subxact));
	}
	PG_END_TRY();
	return claim == CLAIM_REPEATED;
}

/* ---------- ends ---------- */

void
idempotency_committed(bool with_entry)
{
	if (claim == CLAIM_REPEATED)
	{
		xact_session.last_was_duplicate = true;

		/*
		 * Give the original transaction the write consistency that we
		 * promise.
		 */
		write_level_committed(repeated_upto);
		token_repeated(repeated_upto);
	}
	else if (with_entry)
		xact_session.last_was_duplicate = false;
}

void
idempotency_forget(void)
{
	claim = CLAIM_NONE;
	claim_level = 0;
}

void
idempotency_subtransaction_end(int nest_level, bool is_commit)
{
	if (is_commit && claim_level == nest_level)
		claim_level = nest_level - 1;
	if (is_commit || claim_level < nest_level)
		return;
	xact.original_id = (RaftXactId) {0};
	idempotency_forget();
}

/*
 * transaction_was_duplicate() - is the current transaction a duplicate, or was
 * this session's last one that changed a replicated table, or would have?
 */
Datum
quorum_transaction_was_duplicate(PG_FUNCTION_ARGS)
{
	if (claim != CLAIM_NONE)
		PG_RETURN_BOOL(claim == CLAIM_REPEATED);
	PG_RETURN_BOOL(xact_session.last_was_duplicate);
}
