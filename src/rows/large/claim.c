/*-------------------------------------------------------------------------
 *
 * claim.c
 *		A large transaction claims tables: its largest ones, and contested ones.
 *
 * Each changed row has keys, so a transaction of a hundred million rows would fill the memory and
 * the entry. It would also lose against any small transaction of another member that touches one of
 * its rows first. A "claim" solves both: it reserves a whole table for this member.
 *
 * A claim is a DDL lock without a table lock (rows/locks/ddl_lock.c). Once it is in the log, the
 * keys that the table's rows have so far are certified and dropped, and further rows get none. In
 * their place the claimant uses the table's "member keys". There is one for each member, and every
 * transaction that changes or locks a row shares that of its own member (rows/keys.c). The claimant
 * takes them all exclusive, with the claim's index as snapshot index. So certification alone still
 * decides, and correctness does not depend on the lock: the claimant conflicts with whatever else
 * has used the table since the claim.
 *
 * Two things keep such conflicts from happening:
 *
 * 1. Sessions of other members wait for the claim to end, before they lock a row. The claim must
 *    not be a table lock there: those members store the claimant's rows while it is still running
 *    (stream.c), and a table lock would exclude the sessions that do so.
 *
 * 2. Sessions of this member go on, and may claim the table too. PostgreSQL's locks order them. So
 *    both they and the claimant may skip this member's entries, by advancing the snapshot indexes
 *    of their member keys past those. While a claim exists, this member's proposals queue for a
 *    lock that claimants take exclusive, and all others shared. Otherwise another entry would get
 *    between the skipping and the proposal.
 *
 * An entry may be skipped only if its transaction has kept its locks until it took effect. One that
 * failed after its proposal has not: the apply worker applies its entry, and no snapshot index is
 * moved past that. Nor has a prepared transaction, unless its own session has left its locks here
 * (rows/cover.c). Only the keys of rows can tell whether such a prepared transaction is in the way,
 * so the claim of a table that it has used is put off.
 *
 * Small transactions of other members can starve one of far fewer rows, too. So a table is
 * "contested" once a large transaction has lost on it (xact/lost.c), and the next large ones claim
 * it early. They keep the keys of their rows, so those claims may time out without harm.
 *
 * In this file, `origin` is not a member. It is the number of a KeyOrigin, which says what a key
 * stands for (writeset_build.h). A "head" is the header and the keys of a write set, without its
 * records.
 *
 * Shared state is zero after a crash, which also ends all transactions that it could concern.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_extension.h"
#include "common/hashfn.h"
#include "parser/parsetree.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "lib/shared_part.h"
#include "entry/recheck.h"
#include "rows/locks/ddl_lock.h"
#include "lib/commit_queue.h"
#include "lib/database_object.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "rows/prepared_table.h"
#include "rows/capture.h"
#include "rows/cover.h"
#include "rows/key_history.h"
#include "rows/large/large_xact.h"
#include "rows/session.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "settings.h"
#include "xact_state/state.h"

#define MAX_CLAIMS_AT_ONCE	1024

/*
 * A member may join while the proposal is on its way. Node ids are consecutive, so we also take the
 * keys of so many ids above the highest.
 */
#define FUTURE_MEMBERS		16

/* No claim is put off once the keys take so many times quorum.max_entry_size. */
#define MAX_ENTRIES_OF_KEYS	8

#define COSTLY_KEYS			65536
#define CONTESTS			256

/*
 * For so long, a contest ends only when the query that has lost commits, so that the query's retry
 * still finds the table contested. Later, any claimant's commit ends it, since the retry may never
 * come.
 */
#define CONTEST_US			INT64CONST(10000000)

/* Sessions write this without a lock. A torn value costs a needless claim, or another loss. */
typedef struct Contest
{
	DatabaseTable table;		/* id 0: none */
	uint32		large_query;	/* of the loser (xact_state/state.h) */
	bool		claims_at_once; /* it has lost although it had claimed the table */
	int64		since_us;
} Contest;

typedef struct ClaimShared
{
	pg_atomic_uint32 claimants; /* open transactions that have claims */

	/*
	 * The index of the last claim or commit of such a transaction. It is written under the lock
	 * QUEUE_OF_CLAIMS. Other transactions of this member skip entries up to here.
	 */
	pg_atomic_uint64 last_index;

	/*
	 * Up to here, an entry of this member may have lost its locks before it took effect, and must
	 * not be skipped. See claim_note_own_record().
	 */
	pg_atomic_uint64 doubt_index;
	Contest		contests[CONTESTS]; /* see contest_of() */
} ClaimShared;

typedef struct Claim
{
	uint32		table_id;
	uint32		nkeys;			/* of its rows, when it was claimed */
	uint32		origin;			/* for the members' keys */
	uint64		index;
} Claim;

static ClaimShared *shared = NULL;

/* Of the current transaction, in writeset_context(). */
static List *claims = NIL;
static Bitmapset *contested = NULL; /* claimed for that reason, with keys */
static bool is_claimant = false;
static uint32 highest_member = 0;
static uint32 keys_left = 0;	/* by the last attempt to drop some */

void
claim_shmem_init(void)
{
	if (!shared_part(&shared, "pg_quorum claims", sizeof(ClaimShared)))
		return;
	pg_atomic_init_u32(&shared->claimants, 0);
	node_init_index(&shared->last_index);
	node_init_index(&shared->doubt_index);
}

/*
 * The lock lasts until the transaction ends or is prepared. Waiting for it is waiting for another
 * commit in the cluster, so quorum.commit_timeout applies, and lock_timeout does not. After that
 * timeout we go on without the lock. That can only cause a needless refusal, since certification
 * still decides.
 */
static void
queue_for_proposal(void)
{
	commit_queue_enter_in_mode(QUEUE_OF_CLAIMS, is_claimant, quorum_commit_timeout_ms);
}

static void
note_highest_member(void)
{
	uint32		ids[NODE_MAX_MEMBERS];

	highest_member = Max(highest_member, node_id());
	for (int n = node_other_members(ids); n > 0; n--)
		highest_member = Max(highest_member, ids[n - 1]);
}

/* ---------- claims of other members ---------- */

static void
refuse_if_claimed(uint32 table_id)
{
	if (ddl_lock_is_claimed(table_id))
		ereport(ERROR,
				(conflict_errcode(),
				 errmsg("transaction conflicts with a large transaction of another member"),
				 errdetail("That one has claimed table \"%s\".", get_rel_name(tables_oid_of(table_id))),
				 errhint("The transaction might succeed if retried.")));
}

void
claim_await(Oid relid)
{
	uint32		table_id = ddl_lock_has_claims() && OidIsValid(relid) ? tables_id_of_oid(relid) : 0;

	if (table_id == 0 || !ddl_lock_is_claimed(table_id))
		return;

	/*
	 * Wait only if we have not used the table yet. If we have, we would be refused in the end, and
	 * our row locks are in the claimant's way meanwhile. So fail at once.
	 */
	if (writeset_origin_of(keys_of_member(keys_seed(table_id, 'T'), node_id())) == NULL)
		ddl_lock_await_claim(table_id);
	refuse_if_claimed(table_id);
}

/* ---------- claiming ---------- */

static bool
is_key_of_row(KeyKind kind)
{
	return kind == KEY_ROW || kind == KEY_IDENTITY || kind == KEY_UNIQUE || kind == KEY_INEXACT;
}

static int
compare_by_table(const ListCell *a, const ListCell *b)
{
	return (int) ((const Claim *) lfirst(a))->table_id - (int) ((const Claim *) lfirst(b))->table_id;
}

static int
compare_by_keys(const ListCell *a, const ListCell *b)
{
	return (int) ((const Claim *) lfirst(b))->nkeys - (int) ((const Claim *) lfirst(a))->nkeys;
}

/*
 * Returns the tables with the most keys of rows, as many as it takes to leave no more than `wanted`
 * such keys.
 */
static List *
choose_tables(const KeyOrigin *origins, uint32 norigins, uint32 wanted)
{
	uint32	   *counts = writeset_count_keys();
	List	   *parts = NIL;
	List	   *tables = NIL;
	uint32		left = 0;
	int			n = 0;

	for (uint32 i = 0; i < norigins; i++)
	{
		Claim		part = {.nkeys = counts[i]};

		if (part.nkeys > 0 && is_key_of_row(origins[i].kind) && (part.table_id = tables_id_of_oid(origins[i].relid)) != 0)
			parts = lappend(parts, memcpy(palloc_object(Claim), &part, sizeof(part)));
	}

	/*
	 * Keys are counted by partition, index and kind. Add those parts up for each replicated table.
	 */
	list_sort(parts, compare_by_table);
	foreach_ptr(Claim, part, parts)
	{
		Claim	   *last = tables != NIL ? llast(tables) : NULL;

		left += part->nkeys;
		if (last != NULL && last->table_id == part->table_id)
			last->nkeys += part->nkeys;
		else
			tables = lappend(tables, part);
	}
	list_sort(tables, compare_by_keys);
	while (left > wanted && n < MAX_CLAIMS_AT_ONCE)
		left -= ((Claim *) list_nth(tables, n++))->nkeys;
	return list_truncate(tables, n);
}

/*
 * Removes the tables that a prepared transaction has used whose locks are not on this server.
 * Member keys would conflict with it until its decision, whatever the rows.
 */
static List *
without_held_tables(List *tables)
{
	ListCell   *table;

	note_highest_member();
	foreach_ptr(const PreparedRow, row, prepared_rows(NULL))
	{
		WsReader	holder;

		if (cover_prepared_kept_locks(row->index) || !ws_read_open(&holder, row->payload.data, row->payload.len))
			continue;
		foreach(table, tables)
		{
			uint64		table_key = keys_seed(((Claim *) lfirst(table))->table_id, 'T');
			uint32		member = highest_member;

			/* It has used the table if it has any member's key of it. */
			while (member > 0 && recheck_snapshot_of(&holder, keys_of_member(table_key, member)) == 0)
				member--;
			if (member > 0)
				tables = foreach_delete_current(tables, table);
		}
	}
	return tables;
}

/* Puts a claim of these tables into the log, and returns its index once it is applied here. */
static uint64
claim_in_log(const List *table_ids, bool times_out)
{
	uint64		index;

	if (!is_claimant)
		pg_atomic_fetch_add_u32(&shared->claimants, 1);
	is_claimant = true;
	note_highest_member();

	/*
	 * The lock keeps this member's proposals back until last_index includes the claim, so that they
	 * know to skip its entry.
	 *
	 * Each attempt is a consensus round. It fails if the outcome is unknown, or if the leader
	 * refuses it; it has then waited until the entry in its way is applied here. If that entry was
	 * another member's claim, we give up.
	 */
	LockSharedObject(ExtensionRelationId, 0, QUEUE_OF_CLAIMS, ExclusiveLock);
	do
	{
		foreach_int(table_id, table_ids)
			refuse_if_claimed((uint32) table_id);
	} while ((index = ddl_lock_try_claim(table_ids, times_out)) == 0);
	pg_atomic_write_u64(&shared->last_index, index);
	UnlockSharedObject(ExtensionRelationId, 0, QUEUE_OF_CLAIMS, ExclusiveLock);

	/*
	 * Our member keys will be compared with the entries from here on, so the log must keep those.
	 */
	key_history_hold(index);
	return index;
}

/*
 * Certifies the keys of these tables' rows up to the claim at `index`, and raises the usual error
 * if one conflicts. Marks in `chosen` the origins whose keys can then be dropped.
 */
static void
certify_rows(const List *table_ids, uint64 index, bool *chosen)
{
	uint32		norigins;
	const KeyOrigin *origins = writeset_origins(&norigins);
	bool	   *exact = palloc0_array(bool, norigins);
	NodeAnswer	answer;
	NodePart	head;

	for (uint32 i = 0; i < norigins; i++)
	{
		chosen[i] = is_key_of_row(origins[i].kind) && list_member_int(table_ids, (int) tables_id_of_oid(origins[i].relid));

		/*
		 * An inexact key stands for many values of a unique index or an exclusion constraint, so
		 * checking it would find false conflicts. It needs no check: all entries up to the claim
		 * are applied here, so PostgreSQL has compared our values with theirs.
		 */
		exact[i] = chosen[i] && origins[i].kind != KEY_INEXACT;
	}
	head = writeset_head_of(exact);
	if (!key_history_recheck(unconstify(void *, head.data), head.len, index, &answer))
		commit_report_verdict(&answer);
}

static void
remember_claims(const List *tables, uint64 index)
{
	MemoryContext old = MemoryContextSwitchTo(writeset_context());

	Assert(is_claimant);
	Assert(index != 0);
	foreach_ptr(Claim, table, tables)
	{
		Claim	   *claim = memcpy(palloc_object(Claim), table, sizeof(Claim));

		claim->index = index;
		claim->origin = writeset_origin(tables_oid_of(claim->table_id), InvalidOid, KEY_MEMBER);
		claims = lappend(claims, claim);
		writeset_contents.claimed = bms_add_member(writeset_contents.claimed, (int) claim->table_id);
	}
	MemoryContextSwitchTo(old);
	writeset_contents.large = true;
	large_xact_report_claims(list_length(claims));
}

static void
claim_largest_tables(uint32 limit)
{
	MemoryContext scratch;
	MemoryContext old;
	const KeyOrigin *origins;
	uint32		norigins;
	List	   *tables;
	List	   *table_ids = NIL;
	bool	   *dropped;

	/*
	 * If the last attempt has left many keys, wait until they have grown by half. Otherwise each
	 * further row would try again.
	 */
	if (likely(writeset_key_count() < Max(limit, keys_left + keys_left / 2)))
		return;
	scratch = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum claim", ALLOCSET_DEFAULT_SIZES);
	old = MemoryContextSwitchTo(scratch);
	origins = writeset_origins(&norigins);

	/* Drop down to half of the limit, so that the next claim is not due at once. */
	tables = choose_tables(origins, norigins, limit / 2);

	/* Beyond this size, claim even so: a likely refusal is better than keys without a bound. */
	if (writeset_key_count() / MAX_ENTRIES_OF_KEYS < limit)
		tables = without_held_tables(tables);

	/* remember_claims() can add one more origin for each table. */
	dropped = palloc0_array(bool, norigins + list_length(tables));
	foreach_ptr(Claim, table, tables)
		table_ids = lappend_int(table_ids, (int) table->table_id);
	if (tables != NIL)
	{
		uint64		index = claim_in_log(table_ids, false);

		certify_rows(table_ids, index, dropped);
		remember_claims(tables, index);
	}
	writeset_drop_keys(dropped);
	keys_left = writeset_key_count();
	MemoryContextSwitchTo(old);
	MemoryContextDelete(scratch);
}

/* ---------- contested tables ---------- */

static Contest *
contest_of(DatabaseTable table)
{
	return &shared->contests[(table.id + murmurhash32(table.database)) % CONTESTS];
}

/*
 * A large transaction has lost on this table, and is aborting. Tables can share a slot; the later
 * loss then replaces the earlier one.
 */
void
claim_contest(uint32 table_id)
{
	const DatabaseTable table = table_here(table_id);

	*contest_of(table) = (Contest) {table, xact.large_query, bms_is_member((int) table_id, contested), node_monotonic_us()};
}

static void
claim_if_contested(Oid relid)
{
	uint32		table_id = tables_id_of_oid(relid);
	Contest		contest = *contest_of(table_here(table_id));
	MemoryContext old;

	/*
	 * A claim holds up other members, so a transaction must really have used many rows to get one.
	 * The planner's estimate is not enough, nor is having the same query text as the loser
	 * (large_query). The exception is a query that has lost although it had claimed the table. Its
	 * claim came too late, and it would always lose over its first rows.
	 */
	if (table_id == 0 || table_id_if_here(contest.table) != table_id ||
		(xact.rows < CLAIM_LARGE_ROWS && !(contest.claims_at_once && contest.large_query == xact.large_query)))
		return;

	/*
	 * The table may be claimed already. And this kind of claim serves only to make other members
	 * wait, which quorum.ddl_lock_timeout = 0 forbids.
	 */
	if (claim_covers(table_id) || bms_is_member((int) table_id, contested) ||
		quorum_ddl_lock_timeout_ms == 0)
		return;

	/*
	 * Note the table first. claim_in_log() raises a conflict if another member has claimed the
	 * table, and claim_contest() must then see that we have tried.
	 */
	old = MemoryContextSwitchTo(TopTransactionContext);
	contested = bms_add_member(contested, (int) table_id);
	MemoryContextSwitchTo(old);
	(void) claim_in_log(list_make1_int((int) table_id), true);
}

/*
 * The transaction has just become large, so claim the contested tables that it has used so far.
 * Those are the tables of which it has a member key. That key does not show how a table was used,
 * so this includes tables in which only a foreign key has locked rows.
 */
static void
become_large(void)
{
	uint32		norigins;
	const KeyOrigin *origins = writeset_origins(&norigins);

	xact.rows = CLAIM_LARGE_ROWS;
	for (uint32 i = 0; i < norigins; i++)
		if (origins[i].kind == KEY_MEMBER)
			claim_if_contested(origins[i].relid);
}

static void
end_contests(void)
{
	for (int table_id = -1; (table_id = bms_next_member(contested, table_id)) >= 0;)
	{
		Contest    *contest = contest_of(table_here((uint32) table_id));

		if (table_id_if_here(contest->table) == (uint32) table_id &&
			(contest->large_query == xact.large_query || node_monotonic_us() - contest->since_us > CONTEST_US))
			contest->table.id = 0;
	}
}

void
claim_forget_database(DatabaseNumber database)
{
	for (int i = 0; i < CONTESTS; i++)
		if (shared->contests[i].table.database == database)
			shared->contests[i].table.id = 0;
}

/* ---------- statements and rows ---------- */

static void
before_use(Oid relid, bool may_claim)
{
	claim_await(relid);
	if (may_claim)
		claim_if_contested(relid);
}

/*
 * Does the statement change or lock rows that exist already? Only a transaction that does makes a
 * table contested when it loses (xact/lost.c). One that only inserts has lost over a duplicate
 * value or a deleted parent row, and an earlier claim would not cure that.
 *
 * The first row mark is enough to recognize the check of a foreign key, which has only one. A wrong
 * answer costs a needless claim or another loss.
 */
static bool
uses_old_rows(const PlannedStmt *stmt)
{
	const ModifyTable *modify = (const ModifyTable *) stmt->planTree;

	if (IsA(modify, ModifyTable) && (modify->operation != CMD_INSERT || modify->onConflictAction != ONCONFLICT_NONE))
		return true;
	return stmt->hasModifyingCTE || (stmt->rowMarks != NIL && linitial_node(PlanRowMark, stmt->rowMarks)->markType != ROW_MARK_KEYSHARE);
}

void
claim_before_query(const QueryDesc *query)
{
	const PlannedStmt *stmt = query->plannedstmt;
	const Plan *input = IsA(stmt->planTree, ModifyTable) ? outerPlan(stmt->planTree) : stmt->planTree;
	bool		may_claim;

	/*
	 * Remember the first query that is expected to write or lock many rows, by a hash of its text.
	 * That is how a contest recognizes the retry of the transaction that has lost.
	 */
	if (input->plan_rows >= CLAIM_LARGE_ROWS && xact.large_query == 0 && (stmt->resultRelations != NIL || stmt->rowMarks != NIL))
		xact.large_query = hash_bytes((const unsigned char *) query->sourceText, (int) strlen(query->sourceText));
	xact.uses_old_rows |= uses_old_rows(stmt);
	may_claim = xact.large_query != 0 || xact.rows >= CLAIM_LARGE_ROWS;
	if (!may_claim && !ddl_lock_has_claims())
		return;
	foreach_int(result, stmt->resultRelations)
		before_use(rt_fetch(result, stmt->rtable)->relid, may_claim);
	foreach_node(PlanRowMark, mark, stmt->rowMarks)
	{
		/*
		 * Every row lock waits for another member's claim. But FOR KEY SHARE, which checks of
		 * foreign keys take, is no reason to claim the table: it conflicts with few writes, and a
		 * claim would hold up all of them.
		 */
		if (RowMarkRequiresRowShareLock(mark->markType))
			before_use(rt_fetch(mark->rti, stmt->rtable)->relid, may_claim && mark->markType != ROW_MARK_KEYSHARE);
	}
}

void
claim_statement_is_large(Oid relid)
{
	if (xact.rows < CLAIM_LARGE_ROWS)
		become_large();
	claim_if_contested(relid);
}

void
claim_if_needed(void)
{
	if (++xact.rows == CLAIM_LARGE_ROWS)
		become_large();
	claim_largest_tables((uint32) ((Size) quorum_max_entry_size_kb * 1024 / WS_KEY_SIZE));
}

/*
 * Logging and certifying many keys on every member takes longer than a claim's round. On the one
 * writer a claim holds up no session, unless it lasts as long as a prepared transaction.
 */
void
claim_before_commit(void)
{
	if (writeset_key_count() >= COSTLY_KEYS && xact.prepare.gid == NULL && cover_is_complete())
		claim_largest_tables(COSTLY_KEYS);
}

/* ---------- the proposal ---------- */

/*
 * The apply worker applies an entry of this member, so its session has released its locks early. No
 * entry up to here may be skipped any more. Chunks of staged rows are applied like that by design,
 * and change no user's table.
 */
void
claim_note_own_record(const WsReader *rd, const WsRecord *record)
{
	if ((rd->flags & WS_FLAG_LARGE) != 0 || (record->table_id != 0 && record->table_id != TABLES_STAGED_ROWS_ID))
		pg_atomic_write_u64(&shared->doubt_index, node_commit_index());
}

/*
 * Advances the snapshot indexes of the member keys past this member's entries up to `last`, which
 * is applied here. It stops at any other entry that conflicts, for which the leader will refuse us.
 * Returns false if nothing has changed.
 */
static bool
skip_own_entries(uint64 last)
{
	uint32		norigins;
	const KeyOrigin *origins = writeset_origins(&norigins);
	bool	   *chosen;

	if (last == 0 || writeset_lowest_snapshot(KEY_MEMBER) >= last)
		return false;
	chosen = palloc_array(bool, norigins);
	for (uint32 i = 0; i < norigins; i++)
		chosen[i] = origins[i].kind == KEY_MEMBER;

	/* doubt_index is raised before an entry counts as applied, so read it after `last`. */
	pg_read_barrier();
	writeset_advance_keys(KEY_MEMBER, key_history_skip_own(writeset_head_of(chosen), pg_atomic_read_u64(&shared->doubt_index), last));
	return true;
}

static void
add_keys_of_claims(void)
{
	Assert(is_claimant);
	note_highest_member();
	foreach_ptr(const Claim, claim, claims)
	{
		for (uint32 member = 1; member <= highest_member + FUTURE_MEMBERS; member++)
			writeset_add_key(keys_of_member(keys_seed(claim->table_id, 'T'), member), true, claim->index, claim->origin);
	}

	/*
	 * The first round may read much of the log, so it comes before the lock that holds up all other
	 * proposals. The second takes the few entries that came meanwhile, up to the last one that is
	 * visible here.
	 */
	(void) skip_own_entries(node_applied_index());
	queue_for_proposal();
	(void) skip_own_entries(node_snapshot_index());
}

void
claim_before_proposal(NodePart *parts)
{
	bool		changed = claims != NIL;
	uint32		norigins;
	const KeyOrigin *origins = writeset_origins(&norigins);

	/*
	 * A statement that was already running when another member's claim arrived has not waited for
	 * it. If we committed, that large transaction would lose, so the small one gives up.
	 */
	for (uint32 i = 0; ddl_lock_has_claims() && i < norigins; i++)
		if (origins[i].kind == KEY_MEMBER)
			refuse_if_claimed(tables_id_of_oid(origins[i].relid));

	if (claims != NIL)
	{
		WAIT_POINT("claimant-proposes");
		add_keys_of_claims();
	}
	else
	{
		/*
		 * We have no claim, but a local claimant's entry would conflict with our member keys. Wait
		 * for one that is proposing, and then skip its entry.
		 */
		if (pg_atomic_read_u32(&shared->claimants) > 0)
			queue_for_proposal();
		pg_read_barrier();
		changed = skip_own_entries(pg_atomic_read_u64(&shared->last_index));
	}

	/* The keys are encoded in parts[0] already, so encode them again. */
	if (changed)
		parts[0] = writeset_seal_keys();
}

void
claim_transaction_end(uint64 index)
{
	/* Our entry has all member keys exclusive, so this member's other writers must skip it. */
	if (claims != NIL && index != 0)
		pg_atomic_write_u64(&shared->last_index, index);
	if (is_claimant)
		pg_atomic_fetch_sub_u32(&shared->claimants, 1);
	if (contested != NULL && xact.state != XACT_ABORTED)
		end_contests();
	contested = NULL;
	is_claimant = false;
	claims = NIL;
	keys_left = 0;
}
