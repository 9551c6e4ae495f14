/*-------------------------------------------------------------------------
 *
 * table_commands.c
 *		quorum.add_table and quorum.remove_table.
 *
 * Both take effect here at once and are replicated as a statement record, so
 * that every member does the same at the same place in the log. Rows of
 * quorum.replicated_table are never deleted, so numbers are never reused.
 *
 * The rows that a small table has here follow the statement in the same entry
 * as inserts; those of a larger one are staged (rows/existing_rows.c). The
 * other members require an empty table of the same definition: they are
 * checked beforehand (cluster_query.h), and a mismatch is an error here. Only
 * a member that is unreachable, or changes its table concurrently, may fail
 * when it applies the entry; it then stops there and reports the reason, and
 * never merges. Only an administrator can bring that about (designation.h).
 *
 * The catalog is written as the bootstrap superuser; the caller's privileges
 * are checked first.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "catalog/dependency.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "common/pg_prng.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/relcache.h"
#include "utils/partcache.h"

#include "node/databases/databases.h"
#include "rows/internal_entry.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "feature.h"
#include "lib/backend_util.h"
#include "rows/cluster_query.h"
#include "node/node.h"
#include "node/version.h"
#include "node/writer/writer.h"
#include "rows/capture.h"
#include "ddl/ddl_internal.h"
#include "ddl/tables/designation.h"
#include "ddl/tables/table_commands.h"
#include "rows/locks/ddl_lock.h"
#include "lib/internal_sql.h"
#include "rows/delivery.h"
#include "rows/log_command.h"
#include "rows/tables.h"
#include "rows/schema_log.h"
#include "rows/uncaptured.h"

PG_FUNCTION_INFO_V1(quorum_add_table);
PG_FUNCTION_INFO_V1(quorum_remove_table);
PG_FUNCTION_INFO_V1(quorum_table_state);
PG_FUNCTION_INFO_V1(quorum_do_add_table);
PG_FUNCTION_INFO_V1(quorum_do_remove_table);

#define CATCH_UP_US INT64CONST(5000000)

#define MEMBER_BITS		8		/* the low ones of a table's number */
#define FIRST_DRAWN		((1 << 16) >> MEMBER_BITS)	/* stored tables may have the lower numbers */
#define LAST_DRAWN		(PG_INT32_MAX >> MEMBER_BITS)

/* ---------- SQL on our own catalog ---------- */

/* What all members must agree on, one line an item. */
static char *
table_command_definition(Oid relid)
{
	return internal_sql_call_text("quorum._table_definition", relid);
}

static void
register_table(uint32 table_id, Relation rel)
{
	(void) internal_sql_value("INSERT INTO quorum.replicated_table (table_id, relid, schema_name, table_name) VALUES ($1::int, $2, $3, $4)",
							  SQL_INT8(table_id), SQL_OID(RelationGetRelid(rel)),
							  SQL_TEXT(get_namespace_name(RelationGetNamespace(rel))), SQL_TEXT(RelationGetRelationName(rel)));
	tables_forget_caches();
	CommandCounterIncrement();
}

/*
 * Returns the table's number. It ends in this member's, so members need not coordinate, and the lock
 * orders the sessions of one. Should members whose numbers end alike draw the same, the table's
 * exclusive key refuses one of them. Three bytes in each row's record, for some thousand tables of each member.
 */
static uint32
register_new_table(Relation rel)
{
	uint32		last = (1 << (21 - MEMBER_BITS)) - 1;
	uint32		table_id;

	LockDatabaseObject(RelationRelationId, tables_catalog_oid(), 1, ExclusiveLock);
	do
	{
		CHECK_FOR_INTERRUPTS();
		table_id = (uint32) pg_prng_uint64_range(&pg_global_prng_state, FIRST_DRAWN, last) << MEMBER_BITS | node_id() % (1 << MEMBER_BITS);
		last = Min(last + (last >> 4), LAST_DRAWN);
	} while (tables_id_is_taken(table_id));
	register_table(table_id, rel);
	UnlockDatabaseObject(RelationRelationId, tables_catalog_oid(), 1, ExclusiveLock);
	return table_id;
}

void
table_command_clear(uint32 table_id)
{
	tables_unregister(table_id);
	tables_forget_caches();
	CommandCounterIncrement();
}

/* ---------- triggers ---------- */

static const char *const our_triggers[] = {CAPTURE_TRIGGER, CAPTURE_TRUNCATE_TRIGGER};

/* Not by a statement: keeping event triggers from firing would discard all cached plans of the session. */
static void
make_trigger(Relation rel, char *name, const char *function, int16 events, List *args)
{
	CreateTrigStmt *stmt = makeNode(CreateTrigStmt);

	stmt->replace = true;
	stmt->trigname = name;
	stmt->relation = makeRangeVar(get_namespace_name(RelationGetNamespace(rel)), pstrdup(RelationGetRelationName(rel)), -1);
	stmt->funcname = list_make2(makeString("quorum"), makeString(pstrdup(function)));
	stmt->args = args;
	stmt->row = events != TRIGGER_TYPE_TRUNCATE;
	stmt->timing = TRIGGER_TYPE_AFTER;
	stmt->events = events;
	DDL_UNEXAMINED((void) CreateTriggerFiringOn(stmt, "", RelationGetRelid(rel), InvalidOid, InvalidOid, InvalidOid, InvalidOid,
												InvalidOid, NULL, false, false, TRIGGER_FIRES_ALWAYS));
	CommandCounterIncrement();
}

/*
 * Reading a partition key calls its functions. We read those of the tree as their
 * owners; PostgreSQL keeps them for as long as these relations are open.
 */
static pg_noinline List *
open_with_partition_keys(Relation root)
{
	List	   *opened = NIL;

	if (root->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		return NIL;
	foreach_oid(relid, find_all_inheritors(RelationGetRelid(root), ShareRowExclusiveLock, NULL))
	{
		Relation	rel = relation_open(relid, NoLock);
		SavedRole	saved;

		user_code_begin(&saved, rel->rd_rel->relowner);
		(void) RelationGetPartitionKey(rel);
		user_code_end(&saved);
		opened = lappend(opened, rel);
	}
	return opened;
}

void
table_command_make_triggers(uint32 table_id, Relation rel, bool asynchronous)
{
	List	   *args = list_make1(makeString(psprintf("%u", table_id)));
	List	   *opened;
	ListCell   *lc;
	SavedRole	saved;

	/* A running statement would go on without them. */
	CheckTableNotInUse(rel, "ALTER TABLE");
	if (asynchronous)
		args = lappend(args, makeString("asynchronous"));
	opened = open_with_partition_keys(rel);
	internal_sql_begin(&saved);
	make_trigger(rel, CAPTURE_TRIGGER, "capture", TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE, args);
	make_trigger(rel, CAPTURE_TRUNCATE_TRIGGER, "capture_truncate", TRIGGER_TYPE_TRUNCATE, NIL);
	internal_sql_end(&saved);
	foreach(lc, opened)
		relation_close(lfirst(lc), NoLock);
}

/* Those that the table has. A restored dump brings some along that mean nothing here (tables.h). */
static void
drop_triggers(Oid relid)
{
	ObjectAddresses *found = new_object_addresses();

	for (int i = 0; i < lengthof(our_triggers); i++)
	{
		ObjectAddress trigger = {TriggerRelationId, get_trigger_oid(relid, our_triggers[i], true)};

		if (OidIsValid(trigger.objectId))
			add_exact_object_address(&trigger, found);
	}
	DDL_UNEXAMINED(performMultipleDeletions(found, DROP_RESTRICT, PERFORM_DELETION_INTERNAL));
}

/*
 * After a statement that has enabled or disabled all of the table's, and has locked the partitions
 * that it has reached. A statement of ours would cost as much again, and discard cached plans.
 */
void
table_command_enable_triggers(Oid relid)
{
	Relation	catalog;

	if (!OidIsValid(relid) || tables_id_of_oid(relid) == 0)
		return;
	CommandCounterIncrement();
	catalog = table_open(TriggerRelationId, RowExclusiveLock);
	foreach_oid(part, tables_with_partitions(relid, NoLock))
	{
		for (int i = 0; i < lengthof(our_triggers); i++)
		{
			const Oid	trigger = get_trigger_oid(part, our_triggers[i], true);
			HeapTuple	row = get_catalog_object_by_oid(catalog, Anum_pg_trigger_oid, trigger);

			if (row == NULL ||
				((Form_pg_trigger) GETSTRUCT(row))->tgenabled == TRIGGER_FIRES_ALWAYS)
				continue;
			LockRelationOid(part, ShareRowExclusiveLock);	/* as EnableDisableTrigger() has it */
			((Form_pg_trigger) GETSTRUCT(row))->tgenabled = TRIGGER_FIRES_ALWAYS;
			CatalogTupleUpdate(catalog, &row->t_self, row);
			CacheInvalidateRelcacheByRelid(part);
		}
	}
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* ---------- checks ---------- */

void
table_command_check_version(void)
{
	if (!is_quorum_admin())
		cluster_version_require(PGQ_V1_4, "choosing replicated tables as their owner");
}

/* A partition can have another owner than its table. */
static void
check_owns_tree(Oid relid)
{
	foreach_oid(part, is_quorum_admin() ? list_make1_oid(relid) :
				tables_with_partitions(relid, NoLock))
	{
		if (!compat_owns_relation(part, GetUserId()))
			aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_TABLE, get_rel_name(part));
	}
}

void
table_command_check_permission(Oid relid)
{
	check_owns_tree(relid);
	table_command_check_version();
}

static void
check_kind(Relation rel)
{
	const char *name = RelationGetRelationName(rel);

	if (IsCatalogRelation(rel) || IsToastRelation(rel) ||
		tables_is_own(RelationGetRelid(rel)))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("system table \"%s\" cannot be replicated", name)));
	if (rel->rd_rel->relkind != RELKIND_RELATION &&
		rel->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is not a table", name),
				 errhint("Only tables and partitioned tables can be replicated.")));
	if (rel->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is %s table and cannot be replicated", name,
						rel->rd_rel->relpersistence == RELPERSISTENCE_TEMP ? "a temporary" : "an unlogged"),
				 errhint("Only permanent tables can be replicated.")));
	if (rel->rd_rel->relispartition)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is a partition", name),
				 errhint("Add the partitioned table itself; its partitions are included.")));
	if (tables_id_of(rel) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DUPLICATE_OBJECT),
				 errmsg("table \"%s\" is replicated already", name)));
}

/*
 * A crash would empty an unlogged partition on one server alone. Under a key that depends on OIDs, a row would be in the
 * partition that the origin chose, and looked for in another one. keys_check_table() has refused hash partitioning by such values.
 */
void
table_command_check_partitions(Oid relid)
{
	if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE && !get_rel_relispartition(relid))
		return;
	foreach_oid(table, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = relation_open(table, NoLock);
		PartitionKey key = RelationGetPartitionKey(rel);
		bool		differs = key != NULL && ddl_expr_sees_oids((Node *) key->partexprs);

		if (rel->rd_rel->relkind == RELKIND_RELATION && rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED)
			ddl_refuse_unlogged_partition(RelationGetRelationName(rel));
		for (int i = 0; key != NULL && key->strategy == PARTITION_STRATEGY_RANGE && i < key->partnatts; i++)
			differs |= keys_names_objects(key->parttypid[i]);
		if (differs)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("the partition key of table \"%s\" depends on OIDs, which differ from member to member",
							RelationGetRelationName(rel)),
					 errhint("Partition it by LIST of the column itself, or by another column.")));
		relation_close(rel, NoLock);
	}
}

static void
check_own_foreign_keys(Relation rel, List *added)
{
	foreach_ptr(ForeignKeyCacheInfo, key, copyObject(RelationGetFKeyList(rel)))
	{
		List	   *ancestors = get_rel_relispartition(key->confrelid) ? get_partition_ancestors(key->confrelid) : NIL;
		Oid			root = ancestors != NIL ? llast_oid(ancestors) : key->confrelid;

		if (list_member_oid(added, root) || tables_id_of_oid(key->confrelid) != 0)
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("table \"%s\" has a foreign key to table \"%s\", which is not replicated",
						RelationGetRelationName(rel), get_rel_name(key->confrelid)),
				 errdetail("Foreign key \"%s\" could not be kept on the other servers.",
						   get_constraint_name(key->conoid)),
				 errhint("Add table \"%s\" first.", get_rel_name(key->confrelid))));
	}
}

/* Partitions can have foreign keys of their own. */
void
table_command_check_foreign_keys(Oid relid, List *added)
{
	foreach_oid(table, tables_with_partitions(relid, AccessShareLock))
	{
		Relation	rel = relation_open(table, NoLock);

		check_own_foreign_keys(rel, added);
		relation_close(rel, NoLock);
	}
}

void
table_command_check_here(const char *objects)
{
	node_require(NEED_CHANGE);
	writer_require();
	if (!session_in_replicated_database())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("only %s of database \"%s\" can be replicated", objects, quorum_database),
				 errhint("Connect to that database, or change quorum.database.")));
}

void
table_command_check_unreferenced(Oid relid)
{
	List	   *leaving = tables_with_partitions(relid, AccessShareLock);
	ListCell   *lc;

	foreach(lc, internal_sql_column("SELECT DISTINCT conrelid FROM pg_constraint WHERE contype = 'f' AND "
									"(confrelid = $1 OR confrelid IN (SELECT relid FROM pg_partition_tree($1))) ORDER BY 1", SQL_OID(relid)))
	{
		Oid			other = atooid(lfirst(lc));

		if (!list_member_oid(leaving, other) && tables_id_of_oid(other) != 0)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("replicated table \"%s.%s\" has a foreign key to table \"%s\"",
							get_namespace_name(get_rel_namespace(other)), get_rel_name(other), get_rel_name(relid)),
					 errhint("Remove that table from the cluster first, or drop the foreign key.")));
	}
}

/* ---------- checking the other members ---------- */

/*
 * _table_state(asker, schema, name) - what a member says of its table, in a
 * cluster query: "missing", "rows", or "empty" and its definition. NULL if the member
 * answered.
 */
Datum
quorum_table_state(PG_FUNCTION_ARGS)
{
	char	   *schema = text_to_cstring(PG_GETARG_TEXT_PP(1));
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(2));
	Oid			relid;

	if (PG_GETARG_INT64(0) == node_id())
		PG_RETURN_NULL();
	relid = relid_by_name(schema, name);
	if (!ddl_is_table(relid))
		PG_RETURN_TEXT_P(cstring_to_text("missing"));
	if (internal_sql_has_rows(relid))
		PG_RETURN_TEXT_P(cstring_to_text("rows"));
	PG_RETURN_TEXT_P(cstring_to_text(psprintf("empty %s", table_command_definition(relid))));
}

static void
check_answer(Relation rel, const MemberAnswer *answer, const char *definition)
{
	const char *name = RelationGetRelationName(rel);
	const char *state = answer->rows ? member_value(answer->rows, 0, 0) : NULL;

	if (answer->rows == NULL)
	{
		if (designation_is_guarded(RelationGetRelid(rel)))
			designation_report_absent(answer->node_name, answer->message);
		ereport(WARNING,
				(errmsg("member \"%s\" could not be queried about its table \"%s\": %s",
						answer->node_name, name, answer->message),
				 errhint("Without an empty table of the same definition it will stop applying there.")));
		return;
	}
	if (state == NULL)
		return;
	if (strcmp(state, "missing") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("table \"%s\" does not exist on member \"%s\"", name, answer->node_name),
				 errhint("Create it there, empty and with the same definition, or create it everywhere with quorum.execute_ddl.")));
	if (strcmp(state, "rows") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" has rows on member \"%s\"", name, answer->node_name),
				 errdetail("The rows of a new replicated table come from the member where quorum.add_table is called; "
						   "rows of two members are never merged."),
				 errhint("Empty the table there, or call quorum.add_table there and empty it here.")));
	if (strncmp(state, "empty ", 6) != 0 || strcmp(keys_without_quotes(state + 6), keys_without_quotes(definition)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is defined differently on member \"%s\"", name, answer->node_name),
				 errdetail("Here: %s; there: %s.", definition, strncmp(state, "empty ", 6) == 0 ? state + 6 : state)));
}

/* A table that this transaction has created does not exist yet on the others. */
static void
check_others(Relation rel)
{
	char	   *definition;
	MemberAnswer *answers;
	int			nanswers;
	uint64		index;
	int			nest_level;

	if (rel->rd_createSubid != InvalidSubTransactionId || node_is_alone())
		return;
	nest_level = NewGUCNestLevel();
	cluster_query_fix_settings();
	definition = table_command_definition(RelationGetRelid(rel));
	AtEOXact_GUC(true, nest_level);
	answers = cluster_query(psprintf("SELECT quorum._table_state(%u, %s, %s)", node_id(),
									 quote_literal_cstr(get_namespace_name(RelationGetNamespace(rel))),
									 quote_literal_cstr(RelationGetRelationName(rel))),
							NIL, &index, &nanswers);
	for (int i = 0; i < nanswers; i++)
		if (answers[i].node_id != node_id())
			check_answer(rel, &answers[i], definition);
}

/* Warn about foreign keys from ordinary tables, once the table is added. */
static void
warn_of_references(Oid relid)
{
	ListCell   *lc;

	foreach(lc, internal_sql_column("SELECT r.oid FROM pg_catalog.pg_constraint c JOIN pg_catalog.pg_class r ON r.oid = c.conrelid "
									"WHERE c.contype = 'f' AND c.confrelid = $1 AND c.conrelid <> $1 AND NOT r.relispartition", SQL_OID(relid)))
	{
		if (tables_registered_id(atooid(lfirst(lc))) != 0)
			continue;
		ddl_warn_of_edge(get_rel_name(relid));
		break;
	}
}

/* ---------- here ---------- */

void
table_command_add_table(Oid relid)
{
	table_command_check_here("tables");
	table_command_check_permission(relid);
	/* writers are kept out later, maybe much later */
	LockRelationOid(relid, ShareUpdateExclusiveLock);
	table_command_check_permission(relid);	/* the owner may be another one
											 * now */
	table_command_add(relid, ROWS_HERE);
	warn_of_references(relid);
}

/*
 * add_table(rel) - every row of rel, now and later, is the same on all members.
 */
Datum
quorum_add_table(PG_FUNCTION_ARGS)
{
	table_command_add_table(PG_GETARG_OID(0));
	PG_RETURN_VOID();
}

/* Keeps its lock, so the table's definition cannot change until add_checked_table(). */
static void
check_table_to_add(Oid relid, List *added, AddedRows where)
{
	Relation	rel = relation_open(relid, ShareUpdateExclusiveLock);

	check_kind(rel);
	keys_check_table(relid);
	table_command_check_foreign_keys(relid, added);
	table_command_check_partitions(relid);
	mixed_replicated_change();
	if (where == ROWS_HERE)
		check_others(rel);
	relation_close(rel, NoLock);
}

static void
add_checked_table(Oid relid, AddedRows where, bool is_guarded)
{
	Relation	rel = relation_open(relid, NoLock);
	char	   *definition = table_command_definition(relid);
	uint32		table_id;
	char	   *staged = NULL;
	int			chunks = 0;
	char	   *statement;

	if (where != ROWS_EVERYWHERE && staged_rows_needed(relid))
	{
		staged = staged_rows_capture(rel, &chunks);
		delivery_note(FACT_ROW_WORK);
		if (where == ROWS_HERE)
			check_others(rel);	/* that took a while */
	}
	LockRelationOid(relid, ShareRowExclusiveLock);

	drop_triggers(relid);
	table_id = register_new_table(rel);
	table_command_make_triggers(table_id, rel, false);
	FEATURES_CALL(table_event, TABLE_ADDED, relid);

	statement = log_command(staged ? LOG_ADD_TABLE_STAGED : LOG_ADD_TABLE, "%u, %s, %s, %s%s", table_id,
							quote_literal_cstr(get_namespace_name(RelationGetNamespace(rel))),
							quote_literal_cstr(RelationGetRelationName(rel)),
							quote_literal_cstr(definition),
							staged ? psprintf(", %s, %d", quote_literal_cstr(staged), chunks) :
							where == ROWS_EVERYWHERE || where == ROWS_REPLACED ? ", true" : "");
	keys_add_catalog(false);
	keys_add_table_id(table_id, relid);
	if (where == ROWS_REPLACED)
	{
		ddlrows_hide();
		ddl_put_own_statement(log_command(LOG_TRUNCATE_PARTITION, "%s, false",
										  quote_literal_cstr(qualified_name_of_rel(rel))));
	}
	ddl_put_own_statement(statement);
	if (is_guarded)
		designation_confirm_table(relid);
	if (!staged && where != ROWS_EVERYWHERE)
		capture_existing_rows(rel);
	if (where == ROWS_REPLACED)
		ddlrows_show(relid, false);
	if (where != ROWS_EVERYWHERE)
		FEATURES_CALL(table_event, TABLE_ROWS_SENT, relid);
	relation_close(rel, NoLock);
	uncaptured_settle_table(relid);
}

/*
 * Of the tables whose rows are replaced, that of SET LOGGED has a check of its
 * own (unlogged_rows.c).
 */
static bool
needs_guard(Oid relid, AddedRows where)
{
	return (where == ROWS_HERE ||
			(where == ROWS_REPLACED && !newtables_will_be_replicated(relid))) &&
		designation_is_guarded(relid);
}

/*
 * All tables are checked before any is copied. Their order does not matter,
 * since foreign keys are not evaluated when rows are applied.
 */
void
table_command_add_all(List *relids, AddedRows where)
{
	List	   *guarded = NIL;

	foreach_oid(relid, relids)
	{
		check_table_to_add(relid, relids, where);
		if (needs_guard(relid, where))
			guarded = lappend_oid(guarded, relid);
	}
	designation_reserve(guarded);
	foreach_oid(relid, relids)
		add_checked_table(relid, where, list_member_oid(guarded, relid));
}

void
table_command_add(Oid relid, AddedRows where)
{
	if (needs_guard(relid, where))
		check_owns_tree(relid);
	table_command_add_all(list_make1_oid(relid), where);
}

bool
table_command_rows_are_equal(Oid relid)
{
	bool		equal = !ddl_is_new_relation(relid) && internal_sql_has_rows(relid) &&
		!node_is_alone();
	char	   *query = psprintf("SELECT quorum.table_digest(%s)",
								 quote_literal_cstr(qualified_rel_name(relid)));
	char		lagging[NODE_DETAIL_LEN];
	MemberAnswer *answers;
	int			nanswers;
	char	   *digest;

	if (!equal)
		return false;

	/*
	 * not a cluster query, whose part on this member would wait for our own
	 * locks
	 */
	(void) node_wait_applied_elsewhere(node_applied_index(), NODE_VOTERS_ALL, node_monotonic_us() + CATCH_UP_US, lagging);
	answers = member_query_all(NIL, query, quorum_max_ddl_lock_timeout_ms, &nanswers);
	digest = internal_sql_value(query);
	for (int i = 0; equal && i < nanswers; i++)
		equal = answers[i].rows != NULL && strcmp(member_value(answers[i].rows, 0, 0), digest) == 0;
	return equal;
}

void
table_command_remove(Oid relid)
{
	uint32		table_id = tables_id_of_oid(relid);

	mixed_replicated_change();
	keys_add_catalog(false);
	keys_add_table_id(table_id, relid);
	ddl_put_own_statement(log_command(LOG_REMOVE_TABLE, "%u", table_id));
	table_command_remove_here(table_id);
}

/*
 * remove_table(rel) - rel is an ordinary table on each member, rows as they are.
 */
Datum
quorum_remove_table(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	Relation	rel;
	uint32		table_id;

	table_command_check_here("tables");
	table_command_check_permission(relid);
	(void) features_lock_tables(InvalidOid, list_make1_oid(relid), AccessExclusiveLock);
	FEATURES_CALL(table_event, TABLE_REMOVING, relid);
	ddl_lock_acquire(list_make1_oid(relid));
	rel = relation_open(relid, ShareRowExclusiveLock);
	table_id = tables_is_own(RelationGetRelid(rel)) ? 0 : tables_id_of(rel);
	if (table_id == 0 || rel->rd_rel->relispartition)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is not a replicated table", RelationGetRelationName(rel)),
				 errhint("quorum.tables lists them.")));
	table_command_check_permission(relid);
	table_command_check_unreferenced(relid);
	relation_close(rel, NoLock);
	table_command_remove(relid);
	PG_RETURN_VOID();
}

/* ---------- on the other members, in the apply worker ---------- */

static void
check_same_definition(Relation rel, const char *wanted)
{
	char	   *have = table_command_definition(RelationGetRelid(rel));

	if (strcmp(keys_without_quotes(have), keys_without_quotes(wanted)) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" is defined differently on this server",
						RelationGetRelationName(rel)),
				 errdetail("Here: %s; in the cluster: %s.", have, wanted),
				 errhint("Change the table on this server to that definition; applying resumes automatically.")));
}

/*
 * The rows follow in the same entry, or have come before. Where they came from they are there
 * already, when the entry is applied because a crash took the commit back; and where the
 * table is an extension's, whose script has filled it on each member.
 */
static void
check_empty(Relation rel)
{
	if (OidIsValid(getExtensionOfObject(RelationRelationId, RelationGetRelid(rel))))
		(void) internal_sql_delete_rows(RelationGetRelid(rel), RowExclusiveLock);
	else if (replication_is_own_entry() && internal_sql_delete_rows(RelationGetRelid(rel), RowExclusiveLock))
		FEATURES_CALL(table_event, TABLE_REPAIRED, RelationGetRelid(rel));
	if (internal_sql_has_rows(RelationGetRelid(rel)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table \"%s\" has rows on this server", RelationGetRelationName(rel)),
				 errdetail("Its rows come from the member where quorum.add_table was called; "
						   "rows of two members are never merged."),
				 errhint("Empty the table on this server; applying resumes automatically.")));
}

/* Both _add_table(..., rows_are_there) and _add_table_staged(..., staging_id, chunks). */
Datum
quorum_do_add_table(PG_FUNCTION_ARGS)
{
	uint32		table_id = (uint32) PG_GETARG_INT32(0);
	char	   *schema = text_to_cstring(PG_GETARG_TEXT_PP(1));
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(2));
	char	   *definition = text_to_cstring(PG_GETARG_TEXT_PP(3));
	Oid			relid = relid_by_name(schema, name);
	bool		staged = PG_NARGS() == 6;
	Relation	rel;

	logentry_require_applying("_add_table");
	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("table \"%s.%s\" does not exist on this server", schema, name),
				 errdetail("It became a replicated table of the cluster: %s.", definition),
				 errhint("Create it, empty, with that definition; applying resumes automatically.")));
	rel = relation_open(relid, ShareRowExclusiveLock);
	check_kind(rel);
	/* a writer may name a partition */
	(void) tables_with_partitions(relid, ShareRowExclusiveLock);
	check_same_definition(rel, definition);
	if (staged || !PG_GETARG_BOOL(4))
		check_empty(rel);
	drop_triggers(relid);
	register_table(table_id, rel);
	table_command_make_triggers(table_id, rel, false);	/* a feed goes by them */
	if (staged && !schema_log_is_replaying())
		staged_rows_apply(PG_GETARG_DATUM(4), PG_GETARG_INT32(5), table_id, InvalidOid, false);
	relation_close(rel, NoLock);
	PG_RETURN_VOID();
}

void
table_command_remove_here(uint32 table_id)
{
	Oid			relid = tables_oid_of(table_id);
	Relation	rel = OidIsValid(relid) ? try_relation_open(relid, ShareRowExclusiveLock) : NULL;

	if (rel)
	{
		schema_log_note_release(relid);
		drop_triggers(relid);
		relation_close(rel, NoLock);
	}
	table_command_clear(table_id);
}

Datum
quorum_do_remove_table(PG_FUNCTION_ARGS)
{
	logentry_require_applying("_remove_table");
	if (OidIsValid(tables_oid_of(PG_GETARG_INT32(0))))
		FEATURES_CALL(table_event, TABLE_REMOVING, tables_oid_of(PG_GETARG_INT32(0)));
	table_command_remove_here((uint32) PG_GETARG_INT32(0));
	PG_RETURN_VOID();
}

void
ddl_refuse_unlogged_partition(const char *name)
{
	ddl_refuse(psprintf("partition \"%s\" of a replicated table cannot be unlogged", name),
			   "Use ALTER TABLE ... SET LOGGED, or leave out UNLOGGED.");
}

void
ddl_warn_of_edge(const char *target)
{
	ereport(WARNING,
			(errmsg("foreign key from an ordinary table to replicated table \"%s\" holds for changes made on this server only",
					target),
			 errdetail("Rows that other servers delete or change are not checked against the ordinary table, and nothing cascades to it."),
			 errhint("Add the ordinary table to the cluster with quorum.add_table.")));
}
