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
 * A key covers one transaction, but a setting can outlast it, and would turn
 * all later transactions into duplicates. So each SET of the key is good for
 * one transaction that commits or is prepared, and a further write is an error.
 * So is any write under a key that every session or call would find again, such
 * as that of ALTER ROLE.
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
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/execnodes.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "features/reads/idempotency.h"
#include "features/role_objects/role_objects.h"
#include "features/role_objects/role_quota.h"
#include "features/reads/token.h"
#include "features/reads/read.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "pg/session_settings.h"
#include "rows/capture.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "rows/session.h"
#include "rows/writeset_build.h"
#include "xact_state/state.h"

#define KEY_SETTING		"quorum.idempotency_key"
#define MAX_KEY_BYTES	255
#define STORED_KEY_DETAIL \
	"Every session or call would find the same key, and only the first would have an effect."

PG_FUNCTION_INFO_V1(quorum_transaction_was_duplicate);

/*
 * What we know of one value of the setting. PostgreSQL keeps it with the value as its "extra",
 * and brings both back after SET LOCAL, ROLLBACK or RESET.
 */
typedef struct Assignment
{
	uint64		number;			/* they ascend within the session */
	bool		is_stored;		/* not made by SET or set_config() */
	bool		is_used;
} Assignment;

static char *quorum_idempotency_key = NULL;
static Assignment *assignment = NULL;
static uint64 last_assignment = 0;

/* The last key that this session has used up, and last_assignment at that time. */
static char used_key[MAX_KEY_BYTES + 1];
static uint64 used_upto = 0;

typedef enum Claim
{
	CLAIM_NONE,
	CLAIM_MADE,					/* our row is in the table, uncommitted */
	CLAIM_REPEATED				/* another session's is, committed */
} Claim;

static Claim claim = CLAIM_NONE;
static char claimed_key[MAX_KEY_BYTES + 1];
static bool claim_has_write = false;	/* setval() alone uses up no key */
static int	claim_level = 0;	/* nesting level in which it was made */
static uint64 repeated_upto = 0;	/* the first one's entry is not above this */
static bool has_unkeyed_change = false; /* one began while no key was set */
static bool claiming = false;	/* our own statements are running */


/* ---------- setting ---------- */

static bool
check_key(char **newval, void **extra, GucSource source)
{
	const char *key = *newval != NULL ? *newval : "";

	if (strlen(key) > MAX_KEY_BYTES)
	{
		GUC_check_errdetail("An idempotency key has at most %d bytes.", MAX_KEY_BYTES);
		return false;
	}
	if (key[0] != '\0' && source == PGC_S_FILE)
	{
		GUC_check_errdetail(STORED_KEY_DETAIL);
		return false;
	}

	/* ALTER ROLE and the like must succeed, since a dump or an entry of the log may have them. */
	if (key[0] != '\0' && source == PGC_S_TEST)
		ereport(WARNING,
				(errmsg("writes will fail under a stored value of %s", KEY_SETTING),
				 errdetail(STORED_KEY_DETAIL),
				 errhint("Remove it, and use SET LOCAL in each transaction.")));
	if ((*extra = compat_guc_malloc(sizeof(Assignment))) == NULL)
		return false;
	*(Assignment *) *extra = (Assignment) {++last_assignment, source != PGC_S_SESSION, false};
	return true;
}

/*
 * Marks the current value if the last use of a key concerns it. A value that SET LOCAL hides at
 * that time comes back before the next transaction begins, and is marked then.
 */
static void
mark_if_used(const char *key)
{
	if (assignment->number <= used_upto && strcmp(key, used_key) == 0)
		assignment->is_used = true;
}

static void
assign_key(const char *newval, void *extra)
{
	const Assignment *replaced = assignment;

	assignment = extra;
	if (newval == NULL || newval[0] == '\0')
		return;
	if (session_settings_clause_assigns(KEY_SETTING, replaced))
		assignment->is_stored = true;
	mark_if_used(newval);
}

void
idempotency_define_settings(void)
{
	DefineCustomStringVariable(KEY_SETTING,
							   "A transaction whose key has committed before is not applied twice.",
							   "Covers one transaction, from its first change to a replicated "
							   "table. Empty: none.",
							   &quorum_idempotency_key, "",
							   PGC_USERSET, 0, check_key, assign_key, NULL);
}

/* A restore, which turns check_function_bodies off, may meet a key that it has just stored. */
static bool
key_is_set(void)
{
	return quorum_idempotency_key != NULL && quorum_idempotency_key[0] != '\0' &&
		(!assignment->is_stored || check_function_bodies);
}

static void
require_fresh_key(void)
{
	if (assignment->is_stored)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("idempotency key \"%s\" comes from a stored setting or a connection option",
						quorum_idempotency_key),
				 errdetail(STORED_KEY_DETAIL),
				 errhint("Run SET %s = '', and remove the key from the role, the database, "
						 "the function or the options.", KEY_SETTING)));
	if (assignment->is_used)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("idempotency key \"%s\" was used by an earlier transaction of this session",
						quorum_idempotency_key),
				 errdetail("A key covers one transaction, so this one would have no effect."),
				 errhint("Set a new key, or none, for new work, and the same key again for a "
						 "resend. SET LOCAL ends a key with its transaction.")));
}

static bool
idempotency_requested(void)
{
	return !claiming && (claim != CLAIM_NONE || key_is_set());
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
	strlcpy(claimed_key, quorum_idempotency_key, sizeof(claimed_key));
	key = CStringGetTextDatum(claimed_key);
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
	xact.has_key = true;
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

static _Noreturn void
report_late_key(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
			 errmsg("quorum.idempotency_key must be set before the first change of a transaction"),
			 errdetail("Changes that were made already could not be distinguished "
					   "from a duplicate.")));
}

static void
ensure_claim(void)
{
	if (claim != CLAIM_NONE && (!key_is_set() || strcmp(quorum_idempotency_key, claimed_key) == 0))
		return;
	refuse_in_further_database(KEY_SETTING);
	require_fresh_key();
	if (claim != CLAIM_NONE || is_too_late())
		report_late_key();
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
	{
		ensure_claim();
		claim_has_write = true;
	}
	return claim == CLAIM_REPEATED && kind != REL_FREE;
}

/* ---------- statements ---------- */

bool
idempotency_skips_change(Oid relid, bool replicated)
{
	if (!idempotency_requested())
	{
		has_unkeyed_change |= !claiming;
		return false;
	}
	if (!OidIsValid(relid))
		return idempotency_skips(replicated ? REL_REPLICATED : REL_ORDINARY);

	/* A claim needs a majority, which a change of such a table must not wait for. */
	if (claim == CLAIM_NONE && keys_is_asynchronous(relid))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("an idempotency key cannot cover asynchronous table \"%s\"",
						get_rel_name(relid)),
				 errdetail("The key would not be stored, so a resend would take effect again."),
				 errhint("Run SET %s = '', or make the table synchronous.", KEY_SETTING)));
	return idempotency_skips(keys_rel_kind_locking(relid));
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

/* No change has followed the key, so nothing else has noticed that it came too late. */
void
idempotency_before_commit(bool has_asynchronous_change)
{
	if (has_unkeyed_change && claim == CLAIM_NONE && key_is_set() &&
		(writeset_has_records() || has_asynchronous_change))
		report_late_key();
}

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

static void
forget_claim(void)
{
	claim = CLAIM_NONE;
	claim_level = 0;
	claim_has_write = xact.has_key = false;
}

/* After an unknown outcome the key stays fresh, too, so that the client can retry. */
void
idempotency_transaction_end(void)
{
	Assert(xact.state >= XACT_COMMITTED);
	if (claim_has_write && xact.state != XACT_ABORTED)
	{
		strlcpy(used_key, claimed_key, sizeof(used_key));
		used_upto = last_assignment;
		mark_if_used(quorum_idempotency_key);
	}
	forget_claim();
	has_unkeyed_change = false;
}

void
idempotency_subtransaction_end(int nest_level, bool is_commit)
{
	if (is_commit && claim_level == nest_level)
		claim_level = nest_level - 1;
	if (is_commit || claim_level < nest_level)
		return;
	xact.original_id = (RaftXactId) {0};
	forget_claim();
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
