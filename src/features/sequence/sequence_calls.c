/*-------------------------------------------------------------------------
 *
 * sequence_calls.c
 *		Values of sequences that PostgreSQL draws without asking the planner.
 *
 * Calls of nextval() and related functions become calls of ours when a query is planned
 * (lib/replace_calls.h). What is left:
 *	- defaults that COPY fills in: we run that COPY ourselves (rows/own_copy.h);
 *	- ALTER TABLE for existing rows: calls in DEFAULT and USING are replaced in the
 *	  statement. Not for ordinary tables, which each member fills by itself: there only
 *	  sequences that the transaction has created are allowed, as for serial;
 *	- a few others (CHECK constraints, the client's fast path): refused.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/copy.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "replication/logicalworker.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/statement_summary.h"
#include "node/writer/writer.h"
#include "rows/own_copy.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"
#include "lib/internal_sql.h"
#include "lib/replace_calls.h"
#include "features/sequence/sequence_blocks.h"
#include "features/sequence/sequences.h"
#include "features/sequence/sequences_internal.h"

static const Oid functions[] = {F_NEXTVAL, F_SETVAL_REGCLASS_INT8, F_SETVAL_REGCLASS_INT8_BOOL, F_CURRVAL, F_LASTVAL};

static bool altering_table = false;
static bool drawn_unseen = false;	/* by ALTER TABLE */

/* ---------- before a statement ---------- */

/* The other members get the rows from this server, or do not have the table. */
static bool
is_filled_here_only(Oid relid)
{
	return tables_id_of_oid(relid) != 0 || newtables_will_be_replicated(relid) ||
		isAnyTempNamespace(get_rel_namespace(relid));
}

/* OWNED BY may make it shared again. It has moved since the block was claimed. */
static void
drop_block_if_local(const RangeVar *name)
{
	Relation	rel = relation_openrv_extended(name, AccessShareLock, true);

	if (rel == NULL)
		return;
	if (!sequences_is_shared(rel))
		sequence_blocks_drop(RelationGetRelid(rel));
	relation_close(rel, AccessShareLock);
}

PlannedStmt *
sequences_before_utility(PlannedStmt *pstmt)
{
	Node	   *stmt = pstmt->utilityStmt;
	const RangeVar *table = ddl_summarize(stmt).altered;
	Oid			relid;

	if ((IsA(stmt, TruncateStmt) || GetCommandLogLevel(stmt) == LOGSTMT_DDL) && sequences_session())
		sequence_await_claim_ahead();
	if (IsA(stmt, AlterSeqStmt) && sequences_session())
		drop_block_if_local(castNode(AlterSeqStmt, stmt)->sequence);
	if (table == NULL)
		return pstmt;
	altering_table = true;
	if (!sequences_session())
		return pstmt;
	pstmt = copyObject(pstmt);
	relid = RangeVarGetRelid(table, NoLock, true);
	if (OidIsValid(relid) && is_filled_here_only(relid))
		ddl_rewrite_row_values(pstmt->utilityStmt, relid, replace_calls_in_raw_expression);
	return pstmt;
}

void
sequences_utility_failed(void)
{
	altering_table = drawn_unseen = own_copy_is_beginning = false;
}

/* ---------- calls that were not replaced ---------- */

void
sequences_object_access(ObjectAccessType access, Oid class_id, Oid object_id)
{
	if ((access == OAT_DROP || access == OAT_POST_ALTER) && class_id == RelationRelationId &&
		get_rel_relkind(object_id) == RELKIND_SEQUENCE && get_rel_persistence(object_id) == RELPERSISTENCE_PERMANENT &&
		sequences_session())
	{
		Relation	rel = relation_open(object_id, AccessShareLock);

		if (CheckRelationLockedByMe(rel, ShareLock, true))
			sequence_add_key(rel);
		relation_close(rel, NoLock);
	}
	if (access != OAT_FUNCTION_EXECUTE || IsLogicalWorker())	/* its defaults are left to sequence_direct.c */
		return;
	for (int i = 0; i < lengthof(functions); i++)
	{
		if (object_id != functions[i] || own_copy_is_beginning || !sequences_session())
			continue;
		if (altering_table)
		{
			drawn_unseen = true;
			return;
		}
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s() cannot be called here", get_func_name(object_id)),
				 errdetail("Sequences are shared by all members, but a call in this context would bypass the cluster."),
				 errhint("Call quorum.%s(), which takes the same arguments, or call %s() in a query.",
						 get_func_name(object_id), get_func_name(object_id))));
	}
}

/* ---------- ALTER TABLE, ALTER SEQUENCE, DISCARD ---------- */

static void
check_sequence(Oid seq, Oid table)
{
	Relation	rel = try_relation_open(seq, AccessShareLock);

	if (rel == NULL)
		return;

	/* After joining again it would draw from its own position. */
	if (!OidIsValid(table) && node_is(MEMBER_REMOVED) && rel->rd_createSubid == InvalidSubTransactionId && sequences_is_shared(rel))
		node_require(NEED_MEMBERSHIP);
	if (sequences_is_new(rel))
		sequences_note(seq);
	else if (OidIsValid(table) && drawn_unseen && sequences_is_shared(rel))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("ALTER TABLE cannot fill rows of table \"%s\" from sequence \"%s\"",
						get_rel_name(table), RelationGetRelationName(rel)),
				 errdetail("Other members can use the sequence concurrently."),
				 errhint("Add the column without a default, fill it with UPDATE, then set the default.")));
	relation_close(rel, NoLock);
}

/* It may have been this server's own until this OWNED BY. */
static void
check_new_owner(Oid seq, List *options)
{
	Relation	rel = relation_open(seq, AccessShareLock);

	if (ddl_option(options, "owned_by") != NULL && writeset_has_records() &&
		!sequences_is_new(rel) && sequences_is_shared(rel))
		sequence_publish_drawn(rel);
	relation_close(rel, NoLock);
}

/*
 * ALTER SEQUENCE copies the position to new storage, which makes the blocks void. That position is
 * the last claimed value, so the one writer would skip the rest of its block.
 */
void
sequences_alter(const Utility *u)
{
	const AlterSeqStmt *stmt = castNode(AlterSeqStmt, u->pstmt->utilityStmt);
	const Oid	seq = RangeVarGetRelid(stmt->sequence, NoLock, true);
	const Oid	former_storage = sequence_storage(seq);
	const bool	restarts = ddl_option(stmt->options, "restart") != NULL;
	Relation	rel;

	utility_execute(u);
	if (restarts || !writer_is_single() || !writer_is_here() || !sequences_session())
		return;
	CommandCounterIncrement();
	if ((rel = try_relation_open(seq, AccessShareLock)) == NULL)
		return;
	if (sequences_is_shared(rel) && sequences_is_new(rel))
		sequence_give_back_unused(rel, former_storage);
	relation_close(rel, NoLock);
}

/* Those that the default of a new column draws from. */
static void
check_column(Oid relid, const char *column)
{
	foreach_ptr(char, seq,
				internal_sql_column("SELECT p.refobjid FROM pg_attrdef d "
									"JOIN pg_depend p ON p.classid = 'pg_attrdef'::regclass "
									"AND p.objid = d.oid AND p.refclassid = 'pg_class'::regclass "
									"JOIN pg_class s ON s.oid = p.refobjid "
									"WHERE d.adrelid = $1 AND d.adnum = $2 AND s.relkind = 'S'",
									SQL_OID(relid), SQL_INT8(get_attnum(relid, column))))
		check_sequence(atooid(seq), relid);
}

static void
check_table(Oid relid, List *added_columns)
{
	foreach_oid(seq, getOwnedSequences(relid))
		check_sequence(seq, InvalidOid);
	if (!drawn_unseen || is_filled_here_only(relid))
		return;
	foreach_ptr(char, column, added_columns)
		check_column(relid, column);
}

void
sequences_after_utility(Node *stmt)
{
	StatementSummary summary = ddl_summarize(stmt);
	const RangeVar *name = IsA(stmt, AlterSeqStmt) ? castNode(AlterSeqStmt, stmt)->sequence : summary.altered;
	Oid			relid;

	if (IsA(stmt, DiscardStmt) && castNode(DiscardStmt, stmt)->target != DISCARD_PLANS &&
		castNode(DiscardStmt, stmt)->target != DISCARD_TEMP)
		sequences_discard();
	if (name == NULL || !sequences_session())
	{
		altering_table = altering_table && summary.altered == NULL;
		return;
	}
	CommandCounterIncrement();
	relid = RangeVarGetRelid(name, NoLock, true);
	if (OidIsValid(relid) && IsA(stmt, AlterSeqStmt))
	{
		check_sequence(relid, InvalidOid);
		check_new_owner(relid, castNode(AlterSeqStmt, stmt)->options);
	}
	else if (OidIsValid(relid))
		check_table(relid, summary.added_columns);
	if (summary.altered != NULL)
		altering_table = drawn_unseen = false;
}

/* ---------- COPY ---------- */

static bool
finds_call(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, NextValueExpr) || (IsA(node, FuncExpr) && OidIsValid(replace_calls_of(((FuncExpr *) node)->funcid))))
		return true;
	return expression_tree_walker(node, finds_call, context);
}

/* Are there columns that this COPY fills from a sequence? */
static bool
needs_sequence(Relation rel, const CopyStmt *stmt)
{
	TupleDesc	desc = RelationGetDescr(rel);
	List	   *given = ddl_option(stmt->options, "default") != NULL ? NIL :
		CopyGetAttnums(desc, rel, stmt->attlist);

	for (AttrNumber i = 1; i <= desc->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, i - 1);

		if (column->attisdropped || column->attgenerated || list_member_int(given, i))
			continue;
		if (finds_call(build_column_default(rel, i), NULL))
			return true;
	}
	return false;
}

bool
sequences_copy(const Utility *u)
{
	const CopyStmt *stmt = castNode(CopyStmt, u->pstmt->utilityStmt);
	Relation	rel;
	bool		is_done;

	if (!stmt->is_from || !sequences_session())
		return false;
	/* To a later hook the name may mean something else: Citus sends intermediate results so. */
	rel = table_openrv_extended(stmt->relation, RowExclusiveLock, true);
	if (rel == NULL)
		return false;
	is_done = needs_sequence(rel, stmt) && own_copy_run(u, rel);
	table_close(rel, NoLock);
	return is_done;
}
