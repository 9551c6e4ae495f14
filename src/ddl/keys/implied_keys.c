/*-------------------------------------------------------------------------
 *
 * implied_keys.c
 *		Keys for what decides a statement's effect, but leaves no dependency.
 *
 * Other members run a schema statement again at its place in the log, after whatever was committed
 * while its transaction was open. ddl_keys.c has keys for the objects that the statement changes or
 * depends on. But PostgreSQL also looks at things that it neither locks nor records in pg_depend.
 * If those have changed meanwhile, the statement does not fail on the other members. It silently
 * has another effect there. For example, it names a constraint orders_check where the origin has
 * chosen orders_check1, because an older constraint has been dropped.
 *
 * This file guarantees that such a statement is refused instead. Each of these things has a key,
 * and transactions use it in one of three ways, named as in rows/cover.h:
 *
 * - TWIN_RELIES: the statement has looked at the thing. It shares the key, with a snapshot index
 *   from before it looked.
 * - TWIN_CHANGES: the statement changes the thing. It has the key exclusive, with a snapshot index
 *   in the future. So it is never refused itself, but causes the refusal of the statements that
 *   come later in the log and have not seen the change.
 * - TWIN_EXCLUDES: the same with the real snapshot index, so that it can be refused too.
 *
 * With one writer, a change waits at COMMIT for the statements that rely on the old state, instead
 * of causing their refusal. Keys are made of names, since OIDs differ between members.
 *
 * A use needs a snapshot index from before PostgreSQL looked. The later that index is, the fewer
 * needless refusals it causes, so there are three:
 *
 * - node_snapshot_index(), the present one, if a lock has kept the thing unchanged since.
 * - plan->change_index, from the statement's first change of the catalog, for what PostgreSQL looks
 *   at after it has locked the table.
 * - plan->start_index, from before the statement ran, for all else.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_type.h"
#include "parser/scansup.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/keys/implied_keys.h"
#include "ddl/statement_summary.h"
#include "node/node.h"
#include "rows/capture.h"
#include "rows/cover.h"
#include "rows/tables.h"
#include "rows/writeset_build.h"

/*
 * What a key stands for. The numbers are part of the keys, so all members must agree on them.
 *
 * - COLUMNS_OF_ROW_TYPE: the columns of a relation whose row type is used without a lock.
 * - PARTS_OF_TABLE: the comments, statistics and index options that LIKE copies.
 * - INDEXES_OF_PARTITIONS: the indexes that a new index of a partitioned table would adopt.
 * - FREED_NAME, TAKEN_NAME: the names that PostgreSQL avoids when it chooses one.
 * - OVERLOADED_NAME: the functions of one name in one schema.
 * - CASTS_AND_OPERATORS: all of them, since an expression uses them without naming them.
 * - VALUES_OF_DOMAIN: the tables that are scanned when a domain's constraint is validated.
 */
typedef enum Implied
{
	COLUMNS_OF_ROW_TYPE = 1,
	PARTS_OF_TABLE = 2,
	INDEXES_OF_PARTITIONS = 3,
	FREED_NAME = 4,
	TAKEN_NAME = 5,
	OVERLOADED_NAME = 6,
	CASTS_AND_OPERATORS = 7,
	VALUES_OF_DOMAIN = 8
} Implied;

/*
 * PostgreSQL shortens a table's name when it makes another name of it, but never below this. The 63
 * bytes of a name, less the label and the number, are shared evenly between table and columns if
 * both are long (makeObjectName()).
 */
#define KEPT_BYTES	20

static void
add_key(Implied what, Oid schema, const char *name, Twin twin, uint64 snapshot_index)
{
	const char *schema_name = get_namespace_name(schema);
	const uint32 origin = writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG);
	uint64		key = keys_mix(keys_seed(0, 'O'), what);

	Assert(twin == TWIN_RELIES || twin == TWIN_CHANGES || twin == TWIN_EXCLUDES);
	if (name == NULL)
		return;
	key = keys_mix(key, keys_hash_name(psprintf("%s.%s", schema_name != NULL ? schema_name : "", name), 0));
	if (twin == TWIN_CHANGES)
		snapshot_index += KEYS_ABOVE_ALL;

	/*
	 * A statement that has chosen a name is refused if another has taken that name first, since
	 * take_name() gives it the key both as a change and as a use. Waiting would not help, so this
	 * key is not covered and gets no twin. `twin` only selects its mode.
	 */
	if (what == TAKEN_NAME)
		writeset_add_key(key, twin != TWIN_RELIES, snapshot_index, origin);
	else
		cover_add_key(key, twin != TWIN_RELIES, snapshot_index, origin, twin);
}

static void
add_key_of_relation(Implied what, Oid relid, Twin twin, uint64 snapshot_index)
{
	add_key(what, get_rel_namespace(relid), get_rel_name(relid), twin, snapshot_index);
}

/* ---------- row types ---------- */

void
implied_keys_use_columns(Oid relid, uint64 start_index)
{
	/*
	 * Under AccessExclusiveLock no key is needed beyond the relation's own. A weaker lock keeps the
	 * columns as they are now. Without any lock, they may have changed since the statement began.
	 */
	if (!cover_has_lock(relid, AccessExclusiveLock))
		add_key_of_relation(COLUMNS_OF_ROW_TYPE, relid, TWIN_RELIES, cover_has_lock(relid, AccessShareLock) ? node_snapshot_index() : start_index);
}

/*
 * Values of a row type travel as text, and cannot be read once its columns have changed. So the
 * statement has locked the tables that store the type, and must be refused if it has missed a new
 * one.
 *
 * Adding, dropping, renaming or retyping a column takes AccessExclusiveLock. Under a weaker lock
 * the statement has changed something like a statistics target, which does not affect values.
 */
void
implied_keys_change_column(Oid relid)
{
	if (cover_has_lock(relid, AccessExclusiveLock))
		add_key_of_relation(COLUMNS_OF_ROW_TYPE, relid, TWIN_EXCLUDES, node_snapshot_index());
}

/*
 * This key keeps the validation of a domain's constraint away from a prepared transaction that has
 * locked a local table with a column of that domain (local_part_keys.c). The validation would wait
 * for that lock on that member, and the apply worker would never reach the decision that releases
 * it.
 *
 * So the prepared transaction "relies" on there being no scan, and the statement that `scans` is
 * the "change". The leader refuses a change of any key that a prepared transaction holds.
 * Concurrent writes of the domain's tables are not this key's job: the statement has locked those.
 */
void
implied_keys_of_domain(Oid type, bool scans)
{
	if (get_typtype(type) == TYPTYPE_DOMAIN)
		add_key(VALUES_OF_DOMAIN, InvalidOid, format_type_be_qualified(type), scans ? TWIN_CHANGES : TWIN_RELIES, node_snapshot_index());
}

/*
 * We looked for the tables that store the type before the statement waited for its locks. More may
 * have been created during that wait, and they need the same locks and keys.
 */
static void
add_late_type_users(const DdlPlan *plan)
{
	foreach_oid(user, list_difference_oid(ddl_type_users(plan->searched_type), plan->relids))
	{
		uint32		table_id;

		LockRelationOid(user, ShareRowExclusiveLock);
		if ((table_id = tables_id_of_oid(user)) == 0)
			continue;
		(void) find_all_inheritors(user, ShareRowExclusiveLock, NULL);
		keys_add_table_as_locked(table_id, user);
	}
}

/* ---------- parts of tables ---------- */

void
implied_keys_copy_parts(Oid relid)
{
	add_key_of_relation(PARTS_OF_TABLE, relid, TWIN_RELIES, node_snapshot_index());
}

/*
 * LIKE also copies comments, statistics and the options of indexes. COMMENT, DROP STATISTICS and
 * ALTER INDEX change those without an exclusive key of the table, which would otherwise conflict
 * with the copy. CREATE STATISTICS does have that key.
 */
static void
change_parts(const DdlPlan *plan, Oid relid)
{
	const RangeVar *altered = ddl_summarize(plan->stmt).altered;

	if (IsA(plan->stmt, CommentStmt) || IsA(plan->stmt, DropStmt) || (altered != NULL && ddl_is_index(RangeVarGetRelid(altered, NoLock, true))))
		add_key_of_relation(PARTS_OF_TABLE, ddl_table_if_index(relid), TWIN_CHANGES, node_snapshot_index());
}

/*
 * CREATE INDEX on a partitioned table, unless with ONLY, adopts a matching index of a partition
 * instead of building one. So it relies on the partitions' indexes, and a new index of a partition
 * is a change for each of its ancestors.
 */
static void
add_index_of(const DdlPlan *plan, Oid relid)
{
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && castNode(IndexStmt, plan->stmt)->relation->inh)
		add_key_of_relation(INDEXES_OF_PARTITIONS, relid, TWIN_RELIES, plan->change_index);
	foreach_oid(ancestor, get_rel_relispartition(relid) ? get_partition_ancestors(relid) : NIL)
		add_key_of_relation(INDEXES_OF_PARTITIONS, ancestor, TWIN_CHANGES, node_snapshot_index());
}

/* ---------- names that PostgreSQL chooses ---------- */

/*
 * PostgreSQL makes a name of the table's name and a label, and appends the lowest number that makes
 * it unique in the schema, as in orders_pkey1. So the result depends on all names of that "family".
 */
typedef struct ChosenName
{
	Oid			schema;
	const char *name;
	const char *family;			/* equal for all numbers */
	bool		has_number;
	bool		is_copy;		/* of another table's constraint */
} ChosenName;

/*
 * An inherited or copied constraint keeps its name, so PostgreSQL has not chosen one for it. The
 * catalog does not record a copy by LIKE, but a chosen name always begins with that of its table. A
 * copy that happens to begin so too is taken for chosen, which only costs needless keys.
 */
static bool
is_copied_constraint(const FormData_pg_constraint *constraint)
{
	const char *table = get_rel_name(constraint->conrelid);

	return !constraint->conislocal || (table != NULL && strncmp(table, NameStr(constraint->conname), Min(strlen(table), KEPT_BYTES)) != 0);
}

static ChosenName
name_of_object(const ObjectAddress *object)
{
	const FormData_pg_constraint *constraint;
	const FormData_pg_statistic_ext *statistics;
	HeapTuple	tuple;

	if (object->classId == RelationRelationId)
		return (ChosenName) {get_rel_namespace(object->objectId), get_rel_name(object->objectId)};
	if (object->classId == ConstraintRelationId && (tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(object->objectId))) != NULL)
	{
		constraint = (Form_pg_constraint) GETSTRUCT(tuple);
		return (ChosenName) {constraint->connamespace, NameStr(constraint->conname),.is_copy = is_copied_constraint(constraint)};
	}
	if (object->classId == StatisticExtRelationId && (tuple = SearchSysCacheCopy1(STATEXTOID, ObjectIdGetDatum(object->objectId))) != NULL)
	{
		statistics = (Form_pg_statistic_ext) GETSTRUCT(tuple);
		return (ChosenName) {statistics->stxnamespace, NameStr(statistics->stxname)};
	}
	return (ChosenName) {0};
}

/*
 * Does the object's name have the form of one that PostgreSQL chooses? If so, fills *chosen. It
 * does not matter here who has chosen it: a user's name is avoided just the same.
 */
static bool
find_chosen_name(const ObjectAddress *object, ChosenName *chosen)
{
	static const char *const labels[] = {"_check", "_excl", "_fkey", "_idx", "_key", "_null", "_pkey", "_seq", "_stat"};
	const char *label;

	*chosen = name_of_object(object);
	label = chosen->name != NULL ? strrchr(chosen->name, '_') : NULL;
	for (int i = 0; label != NULL && i < lengthof(labels); i++)
	{
		const size_t len = strlen(labels[i]);

		if (strncmp(label, labels[i], len) != 0 || strspn(label + len, "0123456789") != strlen(label + len))
			continue;
		chosen->family = psprintf("%s%s", pnstrdup(chosen->name, Min(label - chosen->name, KEPT_BYTES)), labels[i]);
		chosen->has_number = label[len] != '\0';
		return true;
	}
	return false;
}

void
implied_keys_free_name(const ObjectAddress *object)
{
	ChosenName	chosen;

	if (find_chosen_name(object, &chosen))
		add_key(FREED_NAME, chosen.schema, chosen.family, TWIN_CHANGES, node_snapshot_index());
}

/* The statement has created or altered this object. */
static void
take_name(const DdlPlan *plan, const ObjectAddress *object)
{
	const bool	is_constraint = object->classId == ConstraintRelationId;
	ChosenName	chosen;

	if (!find_chosen_name(object, &chosen))
		return;

	/*
	 * Two relations cannot have one name, and their own keys conflict. Constraints of different
	 * tables can, although PostgreSQL would not choose such a name, so they need this key.
	 */
	if (is_constraint)
		add_key(TAKEN_NAME, chosen.schema, chosen.name, TWIN_CHANGES, node_snapshot_index());

	/*
	 * The other members choose nothing if the name is copied, or is in the text. For a plain index,
	 * create_index_text() adds the name to the text that is sent; `made` is that index.
	 *
	 * The search of the text is approximate. If the name occurs only in a comment or within a
	 * longer word, the statement lacks the keys below.
	 */
	if (chosen.is_copy || (IsA(plan->stmt, IndexStmt) && get_rel_relkind(plan->made) == RELKIND_INDEX) ||
		strstr(ddl_text_as_written(plan), chosen.name) != NULL)
		return;

	/*
	 * They choose the same name if it is still free, and if no lower number has become free. A name
	 * without a number is PostgreSQL's first choice, so nothing lower exists.
	 */
	if (is_constraint)
		add_key(TAKEN_NAME, chosen.schema, chosen.name, TWIN_RELIES, plan->change_index);
	if (chosen.has_number)
		add_key(FREED_NAME, chosen.schema, chosen.family, TWIN_RELIES, plan->change_index);
}

/* ---------- overloaded functions ---------- */

/* Is there a function of this name outside that schema? */
static bool
has_function(const char *name, Oid outside)
{
	CatCList   *functions = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));
	bool		found = false;

	for (int i = 0; i < functions->n_members; i++)
		found |= ((Form_pg_proc) GETSTRUCT(&functions->members[i]->tuple))->pronamespace != outside;
	ReleaseSysCacheList(functions);
	return found;
}

/*
 * A new function may be a better match than its namesake in another schema. Within one schema, the
 * function's own key already conflicts with uses of its namesakes.
 */
static void
overload(Oid function)
{
	const char *name = get_func_name(function);

	if (name != NULL && has_function(name, get_func_namespace(function)))
		add_key(OVERLOADED_NAME, get_func_namespace(function), name, TWIN_CHANGES, node_snapshot_index());
}

/*
 * A function that matches better wins from anywhere in the search path, so the statement relies on
 * each schema's having no new function of a name that it calls. pg_depend does not list calls of
 * built-in functions, so we take each word before a parenthesis in the text for a call. A word that
 * is none costs at most a needless key.
 */
static void
add_calls(const DdlPlan *plan)
{
	const char *text = ddl_text_as_written(plan);
	const int	nschemas = fetch_search_path_array(NULL, 0);
	Oid		   *schemas = palloc_array(Oid, nschemas);

	(void) fetch_search_path_array(schemas, nschemas);
	for (const char *open = strchr(text, '('); open != NULL; open = strchr(open + 1, '('))
	{
		const char *end = open;
		const char *start;
		char	   *name;

		while (end > text && (scanner_isspace(end[-1]) || end[-1] == '"'))
			end--;
		for (start = end; start > text && (isalnum((unsigned char) start[-1]) || start[-1] == '_' || IS_HIGHBIT_SET(start[-1]));)
			start--;
		name = *end == '"' ? pnstrdup(start, Min(end - start, NAMEDATALEN - 1)) : downcase_truncate_identifier(start, (int) (end - start), false);

		/*
		 * This matches overload(), which adds its key only if another schema has that name. We do
		 * not expect new functions in pg_catalog.
		 */
		for (int i = 0; i < nschemas; i++)
			if (schemas[i] != PG_CATALOG_NAMESPACE && has_function(name, schemas[i]))
				add_key(OVERLOADED_NAME, schemas[i], name, TWIN_RELIES, plan->start_index);
	}
}

/* ---------- the statement ---------- */

/*
 * Does the statement's effect depend on how the functions and types in its text are defined? It
 * does if it may contain an expression, or store values of a type. The statements listed here only
 * name objects, as a function's signature does.
 */
bool
implied_keys_needs_definitions(Node *stmt)
{
	if (IsA(stmt, CreateFunctionStmt))
		return ddl_function_has_expression(castNode(CreateFunctionStmt, stmt));
	return !IsA(stmt, AlterFunctionStmt) && !IsA(stmt, AlterOwnerStmt) && !IsA(stmt, CommentStmt) && !IsA(stmt, DropStmt) &&
		!IsA(stmt, GrantStmt) && !IsA(stmt, RenameStmt);
}

void
implied_keys_of_statement(const DdlPlan *plan)
{
	add_late_type_users(plan);
	if (IsA(plan->stmt, CreateCastStmt) || (IsA(plan->stmt, DefineStmt) && castNode(DefineStmt, plan->stmt)->kind == OBJECT_OPERATOR))
		add_key(CASTS_AND_OPERATORS, InvalidOid, "", TWIN_CHANGES, node_snapshot_index());
	else if (implied_keys_needs_definitions(plan->stmt))
	{
		/* A new cast or operator can change what an expression means, without being named in it. */
		add_key(CASTS_AND_OPERATORS, InvalidOid, "", TWIN_RELIES, plan->start_index);
		add_calls(plan);
	}
	foreach_oid(relid, list_concat_copy(plan->relids, plan->named))
	{
		if (IsA(plan->stmt, IndexStmt))
			add_index_of(plan, relid);
		else
			change_parts(plan, relid);
	}
}

void
implied_keys_of_result(const DdlPlan *plan, const ObjectAddress *object)
{
	if (object->classId == ProcedureRelationId)
		overload(object->objectId);
	else
		take_name(plan, object);
}
