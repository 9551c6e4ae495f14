/*-------------------------------------------------------------------------
 *
 * sequences.c
 *		Cluster-wide nextval(), setval(), currval() and lastval().
 *
 * All sequences in the database are cluster-wide, except temporary and
 * unlogged ones and those owned by tables that are not replicated. The log
 * allocates blocks of values to members (sequence_claim.c), and sessions draw
 * from them in shared memory (sequence_blocks.c), so most calls need no round
 * trip. Members take turns, so that the values ascend (sequence_turn.c).
 *
 * A sequence that this transaction created or restarted has storage that no
 * other session can see. We use PostgreSQL's own functions on it, and
 * replicate its state at commit. If the transaction has merely locked a
 * sequence (RENAME, OWNER TO, add_table), the apply worker could not apply a
 * claim, so we give it new storage too.
 *
 * See lib/replace_calls.h and sequence_calls.c for how calls get here, and
 * sequence_direct.c for those that do not.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "node/databases/databases.h"
#include "rows/due_tables.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "ddl/ddl.h"
#include "feature.h"
#include "rows/loading/tablesync_guard.h"
#include "replay/replay.h"
#include "rows/capture.h"
#include "lib/backend_util.h"
#include "lib/replace_calls.h"
#include "rows/tables.h"
#include "features/reads/idempotency.h"
#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences.h"
#include "features/sequence/sequences_internal.h"
#include "node/writer/writer.h"
#include "pg/held_locks.h"
#include "rows/writeset_build.h"

PG_FUNCTION_INFO_V1(quorum_nextval);
PG_FUNCTION_INFO_V1(quorum_setval);
PG_FUNCTION_INFO_V1(quorum_currval);
PG_FUNCTION_INFO_V1(quorum_lastval);

/* What this process knows of a sequence. A table that owns one has an entry, too, for its count. */
typedef struct KnownSequence
{
	Oid			seq;			/* hash key */
	uint64		generation;		/* if current, the next two are right */
	bool		shared;
	Oid			table;			/* that owns it; InvalidOid: none */
	uint64		invalidations;	/* of this relation */
	uint64		table_invalidations;	/* of that table, when we looked */
	bool		has_value;
	int64		value;			/* currval() */
	bool		has_native_value;
	int64		native_value;	/* PostgreSQL's own, as far as we have dealt with it */
	LocalTransactionId locked_in;	/* see open_sequence() */
	TimestampTz statement;		/* the start of the last one that has drawn */
	uint32		draws;			/* by that statement */
} KnownSequence;

static HTAB *known = NULL;
static uint64 generation = 1;
static Oid	last_used = InvalidOid;

/* Some relations that are not sequences, by their OIDs' last bits. Each commit asks about all that it has changed. */
static Oid	other_relations[256];

/* ---------- which ones ---------- */

bool
sequences_session(void)
{
	return !replication_is_applying() && session_in_replicated_database() && OidIsValid(tables_catalog_oid()) &&
		!node_acts_locally(NEED_MEMBERSHIP);
}

static KnownSequence *
known_sequence(Oid seq)
{
	KnownSequence *s;
	bool		found;

	if (known == NULL)
		known = blob_hash_create("pg_quorum sequences", Oid, KnownSequence, 64, TopMemoryContext);
	s = hash_search(known, &seq, HASH_ENTER, &found);
	if (!found)
		*s = (KnownSequence) {.seq = seq};
	return s;
}

/* InvalidOid or pg_sequence: any. */
void
sequences_relation_invalidated(Oid relid)
{
	KnownSequence *s;

	if (OidIsValid(relid))
		other_relations[relid % lengthof(other_relations)] = InvalidOid;
	else
		memset(other_relations, 0, sizeof(other_relations));
	if (known == NULL)
		return;
	if (!OidIsValid(relid) || relid == SequenceRelationId)
		generation++;
	else if ((s = hash_search(known, &relid, HASH_FIND, NULL)) != NULL)
	{
		s->generation = 0;
		s->invalidations++;
	}
}

void
sequences_discard(void)
{
	last_used = InvalidOid;
	foreach_hash(KnownSequence, s, known)
		s->has_value = false;
}

bool
sequences_is_shared(Relation rel)
{
	Oid			seq = RelationGetRelid(rel);
	KnownSequence *s = known_sequence(seq);
	Oid			table = InvalidOid;
	bool		shared = false;
	int32		column;

	if (s->generation == generation && s->table_invalidations == known_sequence(s->table)->invalidations)
		return s->shared;
	if (rel->rd_rel->relkind == RELKIND_SEQUENCE &&
		rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT &&
		!IsCatalogRelation(rel) && !tables_is_own(RelationGetRelid(rel)) &&
		!extension_keeps_local(seq))
		shared = (!sequenceIsOwned(seq, DEPENDENCY_AUTO, &table, &column) &&
				  !sequenceIsOwned(seq, DEPENDENCY_INTERNAL, &table, &column)) ||
			tables_id_of_oid(table) != 0 || tablesync_guard_active(table);
	s->shared = shared;
	s->table = table;
	s->table_invalidations = known_sequence(table)->invalidations;
	s->generation = generation;
	return shared;
}

bool
sequences_is_new(Relation rel)
{
	return rel->rd_createSubid != InvalidSubTransactionId || compat_has_new_storage(rel);
}

/* ---------- values ---------- */

/* Like PostgreSQL, we lock it once for the whole transaction. A second acquisition is thus not ours. */
static Relation
open_sequence(Oid seq)
{
	KnownSequence *s = known_sequence(seq);

	if (s->locked_in != compat_proc_lxid(MyProc))
	{
		ResourceOwner owner = CurrentResourceOwner;

		CurrentResourceOwner = TopTransactionResourceOwner;
		LockRelationOid(seq, RowExclusiveLock);
		CurrentResourceOwner = owner;
		s->locked_in = compat_proc_lxid(MyProc);
	}
	return relation_open(seq, NoLock);
}

bool
sequences_locked_by_other_code(Oid relid)
{
	Oid		   *other = &other_relations[relid % lengthof(other_relations)];

	if (*other == relid || get_rel_relkind(relid) != RELKIND_SEQUENCE)
	{
		*other = relid;
		return false;
	}
	return sequences_session() &&
		(known_sequence(relid)->locked_in != compat_proc_lxid(MyProc) || held_locks_times_acquired(relid) > 1);
}

bool
sequences_is_known_value(Oid seq, int64 value)
{
	const KnownSequence *s = known_sequence(seq);

	return s->has_native_value && s->native_value == value;
}

int64
sequences_know_value(Oid seq, int64 value)
{
	KnownSequence *s = known_sequence(seq);

	s->has_native_value = true;
	s->native_value = value;
	return value;
}

/* Does this transaction hold a lock that the apply worker's setval() would wait for? */
static bool
blocks_apply_worker(Relation rel)
{
	return CheckRelationLockedByMe(rel, ShareLock, true);
}

/* One session claims at a time; the waiters then use its block. */
static void
claim_and_take(Relation rel, SequenceDraw *draw)
{
	LockDatabaseObject(RelationRelationId, draw->seq, 1, ExclusiveLock);
	while (!sequence_turn_take(draw))
	{
		CHECK_FOR_INTERRUPTS();
		if (!sequence_turn_renew_lease(draw))
			sequence_claim(rel, draw);
		writer_check_client();	/* it may have been replaced meanwhile */
	}
	UnlockDatabaseObject(RelationRelationId, draw->seq, 1, ExclusiveLock);
}

static SequenceDraw
begin_draw(Relation rel)
{
	SequenceDraw draw = {.seq = RelationGetRelid(rel),.storage = rel->rd_rel->relfilenode};
	KnownSequence *s;

	draw.is_ordered = sequence_is_ordered(draw.seq);
	if (!draw.is_ordered)
		return draw;
	s = known_sequence(draw.seq);
	if (s->statement != GetCurrentStatementStartTimestamp())
		s->draws = 0;
	s->statement = GetCurrentStatementStartTimestamp();
	draw.in_statement = s->draws++;
	draw.begun_us = node_monotonic_us();
	return draw;
}

/* Of the caller on this sequence; where it has none PostgreSQL's own function reports it. */
static bool
is_allowed(Oid seq, AclMode mode)
{
	return pg_class_aclcheck(seq, GetUserId(), mode) == ACLCHECK_OK;
}

/* With one writer, the other members use a sequence only for the tables that they may write. */
static void
require_writer(Relation rel)
{
	if (!writer_is_single() || !writer_binds_process() || mixed_has_ordinary_change())
		return;
	if (!sequences_is_shared(rel) &&
		(rel->rd_rel->relpersistence != RELPERSISTENCE_UNLOGGED ||
		 tables_is_own(RelationGetRelid(rel))))
		return;
	writer_require();
	writer_await_lease();
}

/* Outside a session that takes part in the cluster. */
static void
refuse_if_moved_alone(Oid seq)
{
	Relation	rel;

	if (!apply_evaluates_here_alone())
		return;
	rel = relation_open(seq, AccessShareLock);
	if (sequences_is_shared(rel) && !sequences_is_new(rel))
		apply_refuse_change(psprintf("sequence \"%s\"", RelationGetRelationName(rel)));
	relation_close(rel, AccessShareLock);
}

static int64
next_value(Oid seq, bool check_rights)
{
	Relation	rel;
	SequenceDraw draw;

	if (!sequences_session())
	{
		refuse_if_moved_alone(seq);
		return sequences_know_value(seq, nextval_internal(seq, check_rights));
	}
	rel = open_sequence(seq);
	require_writer(rel);
	if (!sequences_is_shared(rel) || sequences_is_new(rel) ||
		(check_rights && !is_allowed(seq, ACL_USAGE | ACL_UPDATE)))
	{
		if (sequences_is_new(rel))
			sequences_note(seq);
		relation_close(rel, NoLock);
		return sequences_know_value(seq, nextval_internal(seq, check_rights));
	}
	PreventCommandIfReadOnly("nextval()");
	PreventCommandIfParallelMode("nextval()");
	node_require(NEED_MEMBERSHIP);
	draw = begin_draw(rel);
	if (!sequence_turn_take(&draw))
	{
		if (blocks_apply_worker(rel))
		{
			sequence_renew_storage(rel);
			sequences_note(seq);
			draw.value = sequences_know_value(seq, nextval_internal(seq, check_rights));
		}
		else
			claim_and_take(rel, &draw);
	}
	if (draw.nearly_empty && !blocks_apply_worker(rel))
		sequence_claim_ahead(rel, &draw);
	relation_close(rel, NoLock);
	return draw.value;
}

static void
sequences_remember(Oid seq, int64 value)
{
	KnownSequence *s = known_sequence(seq);

	s->has_value = true;
	s->value = value;
}

/* Identity columns need no privilege on their sequence. */
Datum
quorum_nextval(PG_FUNCTION_ARGS)
{
	Oid			seq = PG_GETARG_OID(0);
	bool		needs_privileges = !replace_calls_is_identity(fcinfo);
	int64		value;

	if (needs_privileges)
		replace_calls_check_privilege(fcinfo);
	if (!replay_reuse_value(seq, &value))
	{
		value = next_value(seq, needs_privileges);
		replay_note_value(seq, value);
	}
	sequences_remember(seq, value);
	last_used = seq;
	PG_RETURN_INT64(value);
}

static void
set_value(Oid seq, int64 value, bool is_called)
{
	Relation	rel = NULL;
	bool		good = false;

	if (sequences_session())
	{
		rel = open_sequence(seq);
		require_writer(rel);
	}
	else
		refuse_if_moved_alone(seq);
	if (rel && sequences_is_shared(rel) && !sequences_is_new(rel) && is_allowed(seq, ACL_UPDATE))
	{
		const FormData_pg_sequence form = sequence_definition(seq);

		good = value >= form.seqmin && value <= form.seqmax;
	}
	if (good)
	{
		PreventCommandIfReadOnly("setval()");
		PreventCommandIfParallelMode("setval()");
		node_require(NEED_MEMBERSHIP);
		if (blocks_apply_worker(rel))
			sequence_renew_storage(rel);
	}
	if (good && !sequences_is_new(rel))
	{
		if (!idempotency_is_duplicate())
			sequence_set(rel, value, is_called);
	}
	else
	{
		if (rel && sequences_is_new(rel))
			sequences_note(seq);
		(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(seq), Int64GetDatum(value), BoolGetDatum(is_called));
		if (is_called)
			(void) sequences_know_value(seq, value);
	}
	if (rel)
		relation_close(rel, NoLock);
}

/* setval(sequence, value [, is_called]) */
Datum
quorum_setval(PG_FUNCTION_ARGS)
{
	Oid			seq = PG_GETARG_OID(0);
	int64		value = PG_GETARG_INT64(1);
	bool		is_called = PG_NARGS() < 3 || PG_GETARG_BOOL(2);

	replace_calls_check_privilege(fcinfo);

	/* A transaction that is sent again must not set the sequence back. */
	if (!features_skip_schema(false) || get_rel_relkind(seq) != RELKIND_SEQUENCE || get_rel_persistence(seq) != RELPERSISTENCE_PERMANENT)
		set_value(seq, value, is_called);
	if (is_called)
		sequences_remember(seq, value);
	PG_RETURN_INT64(value);
}

static int64
current_value(Oid seq)
{
	if (!is_allowed(seq, ACL_SELECT | ACL_USAGE))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for sequence %s", get_rel_name(seq))));
	return known_sequence(seq)->value;
}

Datum
quorum_currval(PG_FUNCTION_ARGS)
{
	Oid			seq = PG_GETARG_OID(0);

	replace_calls_check_privilege(fcinfo);
	if (!known_sequence(seq)->has_value || !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(seq)))
		return currval_oid(fcinfo); /* which reports it */
	replay_note_currval(seq);
	PG_RETURN_INT64(current_value(seq));
}

Datum
quorum_lastval(PG_FUNCTION_ARGS)
{
	replace_calls_check_privilege(fcinfo);
	if (!OidIsValid(last_used) || !SearchSysCacheExists1(RELOID, ObjectIdGetDatum(last_used)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("lastval is not yet defined in this session")));
	replay_note_currval(InvalidOid);
	PG_RETURN_INT64(current_value(last_used));
}

/* ---------- transactions ---------- */

void
sequences_before_commit(void)
{
	List	   *all = sequences_take_noted();

	if (!writeset_has_records() || !sequences_session())
		return;
	foreach_oid(seq, all)
	{
		Relation	rel = try_relation_open(seq, ShareRowExclusiveLock);

		if (rel == NULL)
			continue;
		if (sequences_is_shared(rel))
			sequence_publish(rel);
		relation_close(rel, NoLock);
	}
}

void
sequences_transaction_end(bool is_commit)
{
	sequence_claims_end(is_commit);
	(void) sequences_take_noted();
}
