/*-------------------------------------------------------------------------
 *
 * ddl_keys.c
 *		Keys of schema statements: the objects that they change and those that
 *		they rely on.
 *
 * Two statements conflict where PostgreSQL's own locks and unique indexes on
 * the catalogs would make them meet on one server: both change the same
 * object, or one changes what the other refers to. An object is known by its
 * class and its name. So tables of different names can be created at the same
 * time on different members.
 *
 *	- exclusive: what is created, altered or dropped, under its name before and after;
 *	- shared: what a created or altered object depends on, owner and schema included.
 *	  A relation that the statement has locked against other schema changes is taken
 *	  exclusive: the log could not be applied here while that lock is held. See
 *	  excludes_relation() for the exception.
 *
 * A comment, privilege, password or setting has an exclusive key of its own, and shares that of
 * its object. All statements share the catalog's key. One of which nothing is known takes it
 * exclusively.
 *
 * A statement shares a key for the rights of each role that it acts with. One that may withdraw a
 * right marks that key, which refuses those that come later in the log, and is not held while it is prepared.
 *
 * What relies on an object that PostgreSQL does not lock (a type, a function)
 * must not have missed that it was dropped meanwhile: such keys have the
 * snapshot index of the statement's start.
 *
 * Other members run the statement at its place in the log, after whatever was
 * committed while its transaction was open. So it also has keys for objects
 * that did not exist when it ran, and would have changed its effect.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/objectaccess.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_cast.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_transform.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"
#include "utils/varlena.h"

#include "rows/capture.h"
#include "rows/delivery.h"
#include "rows/key_history.h"
#include "rows/record_scan.h"
#include "rows/tables.h"
#include "compat.h"
#include "lib/backend_util.h"
#include "lib/commit_queue.h"
#include "node/node.h"
#include "node/version.h"
#include "ddl/ddl_internal.h"
#include "ddl/keys/ddl_twins.h"
#include "ddl/keys/implied_keys.h"
#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "pg/held_locks.h"
#include "rows/writeset_build.h"

/*
 * The same on all members; NULL: missing. What is named by its types is not
 * distinguished by them: while an extension is dropped, they may have gone before
 * it.
 */
static char *
identity_of(const ObjectAddress *object)
{
	char	   *name;

	switch (object->classId)
	{
		case ProcedureRelationId:
			name = get_func_name(object->objectId);
			return name ? quote_qualified_identifier(get_namespace_name(get_func_namespace(object->objectId)), name) : NULL;
		case CastRelationId:
		case OperatorRelationId:
		case OperatorClassRelationId:
		case OperatorFamilyRelationId:
		case AccessMethodOperatorRelationId:
		case AccessMethodProcedureRelationId:
		case TransformRelationId:
			return pstrdup("");
		default:
			return getObjectIdentity(object, true);
	}
}

/* Only for text that no major quotes. */
static uint64
key_of(Oid class_id, const char *identity)
{
	return keys_mix(keys_seed(0, 'O') ^ class_id, hash_bytes_extended((const unsigned char *) identity, strlen(identity), 0));
}

static void
add_identity(Oid class_id, const char *identity, bool exclusive, uint64 snapshot_index, uint32 origin, Twin twin)
{
	/* Properties without a class, such as memberships, belong to the whole server too. */
	const uint64 seed = !OidIsValid(class_id) || IsSharedRelation(class_id) ? keys_seed_shared('O') : keys_seed(0, 'O');

	cover_add_key(keys_mix(seed ^ class_id, keys_hash_name(identity, 0)), exclusive, snapshot_index, origin, twin);
}

/* Returns its identity; NULL if the statement has created and dropped it. */
static char *
add_object(const ObjectAddress *object, bool exclusive, uint64 snapshot_index, Twin twin)
{
	char	   *identity = identity_of(object);

	/* named by OIDs, which are each member's own; the table has a key */
	if (identity != NULL && strncmp(identity, "pg_toast.", 9) != 0)
		add_identity(object->classId, identity, exclusive, snapshot_index,
					 writeset_origin(object->objectId, object->classId, KEY_OBJECT), twin);
	return identity;
}

static void
add_by_oid(Oid class_id, Oid object_id, bool exclusive, uint64 snapshot_index, Twin twin)
{
	const ObjectAddress object = {class_id, object_id, 0};

	(void) add_object(&object, exclusive, snapshot_index, twin);
}

/* ---------- objects that must not have appeared ---------- */

/* "schema." for each schema that is searched. */
static List *
search_path_prefixes(void)
{
	int			n = fetch_search_path_array(NULL, 0);
	Oid		   *path = palloc0_array(Oid, n);
	List	   *prefixes = NIL;

	(void) fetch_search_path_array(path, n);
	for (int i = 0; i < n; i++)
	{
		char	   *name = get_namespace_name(path[i]);

		if (name != NULL && path[i] != PG_CATALOG_NAMESPACE)
			prefixes = lappend(prefixes, psprintf("%s.", quote_identifier(name)));
	}
	return prefixes;
}

static void
add_absent(Oid class_id, List *prefixes, const char *name, uint64 start_index)
{
	foreach_ptr(const char, prefix, prefixes)
		add_identity(class_id, psprintf("%s%s", prefix, name), false, start_index,
					 writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), TWIN_RELIES);
}

static List *
search_path_names(void)
{
	char	   *user = GetUserNameFromId(GetUserId(), true);
	List	   *names;
	ListCell   *lc;

	if (!SplitIdentifierString(pstrdup(namespace_search_path), ',', &names))
		elog(ERROR, "invalid list syntax");
	foreach(lc, names)
		if (user != NULL && strcmp(lfirst(lc), "$user") == 0)
			lfirst(lc) = user;
	return names;
}

/* Objects of the same name that come earlier in the search path. */
static void
add_hiding_objects(Oid class_id, const char *identity, uint64 start_index)
{
	List	   *prefixes = identity ? search_path_prefixes() : NIL;

	for (int i = 0; i < list_length(prefixes); i++)
	{
		size_t		len = strlen(list_nth(prefixes, i));

		if (strncmp(identity, list_nth(prefixes, i), len) == 0)
		{
			add_absent(class_id, list_truncate(prefixes, i), identity + len, start_index);
			break;
		}
	}
}

/*
 * Statements that set privileges for a whole schema ("" for all schemas)
 * conflict with those that create objects in it, but neither kind conflicts
 * with itself. So each kind takes its own key exclusively with a future
 * snapshot index, which is never refused, and shares the other kind's key.
 *
 * Twins tell more apart: GRANT ON ALL relies on the objects, and a new object on the default privileges.
 */
static void
add_schema_contents(const char *schema, bool creates, bool sets_defaults, uint64 start_index)
{
	uint64		key = key_of(NamespaceRelationId, schema);
	uint32		origin = writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG);

	if (!creates && !sets_defaults && cover_applies())
	{
		cover_lock_twin(keys_mix(key, true), TWIN_RELIES);
		start_index = node_snapshot_index();	/* the statement has yet to run */
	}
	cover_add_key(keys_mix(key, creates), true, start_index + KEYS_ABOVE_ALL, origin, creates || sets_defaults ? TWIN_CHANGES : TWIN_NONE);
	cover_add_key(keys_mix(key, !creates), false, start_index, origin, sets_defaults ? TWIN_NONE : TWIN_RELIES);
}

void
ddlkeys_add_granted_schemas(const DdlPlan *plan, List *schemas)
{
	bool		sets_defaults = IsA(plan->stmt, AlterDefaultPrivilegesStmt);

	if (schemas == NIL)
		add_schema_contents("", false, sets_defaults, plan->start_index);
	foreach_ptr(Node, schema, schemas)
		add_schema_contents(strVal(schema), false, sets_defaults, plan->start_index);
}

/* Roles that the statement names, and the hook does not report. */
void
ddlkeys_add_roles(List *roles, bool exclusive, uint64 start_index)
{
	foreach_node(RoleSpec, name, roles)
	{
		ObjectAddress role = {AuthIdRelationId, name->roletype == ROLESPEC_PUBLIC ? InvalidOid : get_rolespec_oid(name, true), 0};

		if (OidIsValid(role.objectId))
			add_object(&role, exclusive, start_index, exclusive ? TWIN_EXCLUDES : TWIN_RELIES);
	}
}

/* The schema may be missing. */
void
ddlkeys_add_content_of(Oid schema, uint64 start_index)
{
	const char *name = get_namespace_name(schema);

	if (name != NULL)
		add_schema_contents(name, true, false, start_index);
}

/* An object with privileges, which may be new in its schema. */
static void
add_grantable(const ObjectAddress *object, uint64 start_index)
{
	Oid			schema = InvalidOid;

	if (object->classId == RelationRelationId)
		schema = get_rel_namespace(object->objectId);
	else if (object->classId == ProcedureRelationId)
		schema = get_func_namespace(object->objectId);
	else if (object->classId == TypeRelationId)
		schema = GetSysCacheOid1(TYPEOID, Anum_pg_type_typnamespace, ObjectIdGetDatum(object->objectId));
	else if (object->classId != NamespaceRelationId)
		return;
	add_schema_contents("", true, false, start_index);
	ddlkeys_add_content_of(schema, start_index);
}

/* An object that the statement may not have found. The schema is NULL if none was given. */
void
ddlkeys_add_absent(const DdlPlan *plan, Oid class_id, const char *schema, const char *name)
{
	const bool	is_searched = schema == NULL && class_id != NamespaceRelationId;

	add_absent(class_id, is_searched ? search_path_prefixes() : list_make1(""),
			   quote_qualified_identifier(schema, name), plan->start_index);
}

/* One whose definition it relies on, without a dependency. */
void
ddlkeys_add_copied(const DdlPlan *plan, Oid relid)
{
	ObjectAddress source = {RelationRelationId, relid, 0};

	add_hiding_objects(RelationRelationId, add_object(&source, false, node_snapshot_index(), TWIN_RELIES), plan->start_index);
	ddltwins_use_relation(relid, plan->start_index);
}

/* ---------- temporary objects ---------- */

static bool
depends_on_temp_schema(Oid class_id, Oid object_id, ObjectAddresses *seen)
{
	ObjectAddress object = {class_id, object_id, 0};

	if (class_id == NamespaceRelationId)
		return isTempOrTempToastNamespace(object_id);
	if (class_id == RelationRelationId)
		return isTempOrTempToastNamespace(get_rel_namespace(object_id));
	if (object_address_present(&object, seen))
		return false;
	add_exact_object_address(&object, seen);
	check_stack_depth();
	foreach_ptr(const FormData_pg_depend, row, ddl_dependencies(class_id, object_id))
	{
		if (depends_on_temp_schema(row->refclassid, row->refobjid, seen))
			return true;
	}
	return false;
}

/* Will it be dropped when this session ends? A function that returns a temporary table's rows is. */
static bool
is_temporary(Oid class_id, Oid object_id)
{
	Oid			schema;
	Oid			toast_schema;

	GetTempNamespaceState(&schema, &toast_schema);
	return OidIsValid(schema) && depends_on_temp_schema(class_id, object_id, new_object_addresses());
}

bool
ddlkeys_only_temporary(const DdlPlan *plan)
{
	if (!plan->has_keys || plan->had_permanent || (!plan->light && (plan->replicated || plan->named != NIL)))
		return false;
	foreach_ptr(const ObjectAddress, object, plan->changed)
	{
		if (!is_temporary(object->classId, object->objectId))
			return false;
	}
	if (plan->replaces_permanent)
		ddl_refuse("a replicated function cannot be replaced by one that depends on a temporary object",
				   "This server alone would drop it when the session ends. Drop the function first.");
	return true;
}

/* ---------- sessions of one member ---------- */

#define MAX_QUEUES			4	/* of one kind and statement: the lock table
								 * is small */

/* When only the commit is left: indexes of one table are still built side by side. */
static void
queue_for_relations(List *table_ids, List *others)
{
	if (cover_applies())
		return;
	list_sort(table_ids, list_int_cmp);
	list_sort(others, list_oid_cmp);
	foreach_int(table_id, list_truncate(table_ids, MAX_QUEUES))
		(void) commit_queue_enter(QUEUE_OF_TABLE_ID, (uint32) table_id, LockTimeout);
	foreach_oid(relid, list_truncate(others, MAX_QUEUES))
		(void) commit_queue_enter(QUEUE_OF_RELATION, relid, LockTimeout);
}

/* Also for the relations that it has locked without naming them, unless no other session can use those. */
static void
queue_for_statement(const DdlPlan *plan)
{
	List	   *table_ids = list_copy(plan->table_ids);
	List	   *others = list_copy(plan->named);

	foreach_ptr(const HeldLock, lock, held_locks(LOCK_MODES_FROM(AccessShareLock)))
	{
		char		kind = get_rel_relkind(lock->relid);
		uint32		table_id;

		if (lock->modes >= LOCKBIT_ON(AccessExclusiveLock) || kind == '\0' || kind == RELKIND_INDEX ||
			kind == RELKIND_TOASTVALUE || tables_is_own(lock->relid))
			continue;
		if ((table_id = tables_id_of_oid(lock->relid)) != 0)
			table_ids = list_append_unique_int(table_ids, (int) table_id);
		else
			others = list_append_unique_oid(others, lock->relid);
	}
	queue_for_relations(table_ids, others);
}

/* ---------- before and during the statement ---------- */

#define KEY_OF_ALL_NAMES	keys_seed_shared('m')
#define KEY_OF_ALL_CODE		keys_mix(KEY_OF_ALL_NAMES, 0)
#define WORD_BYTES			32	/* PostgreSQL truncates names, too */
#define PROPERTY_OF			"of %s"

void
ddlkeys_begin(DdlPlan *plan)
{
	ddltwins_begin(plan);
	plan->start_index = node_snapshot_index();
	key_history_hold(plan->start_index);
	foreach_ptr(const char, listed, search_path_names())
	{
		Oid			schema = get_namespace_oid(listed, true);
		char	   *name = pstrdup(quote_identifier(listed));

		/* One without USAGE is skipped too, until its owner or its privileges change. */
		if (!OidIsValid(schema))
			plan->missing_schemas = lappend(plan->missing_schemas, name);
		else if (!compat_may_use_schema(schema))
			plan->missing_schemas = list_concat(plan->missing_schemas, list_make2(name, psprintf(PROPERTY_OF, name)));
	}
	foreach_oid(relid, list_concat_copy(plan->relids, plan->named))
	{
		ObjectAddress named = {RelationRelationId, relid, 0};

		add_hiding_objects(RelationRelationId, identity_of(&named), plan->start_index);
	}
	DDL_STEP(plan, keys);
}

/* Can a statement name it without depending on it, as in USING or IN ROLE? Not what is dropped with every table. */
static bool
can_be_mentioned(Oid class_id, Oid object_id)
{
	if (class_id == TypeRelationId)
		return !type_is_array(object_id) && get_typtype(object_id) != TYPTYPE_COMPOSITE;
	return class_id == AuthIdRelationId || class_id == ProcedureRelationId || class_id == OperatorRelationId ||
		class_id == CastRelationId || class_id == CollationRelationId || class_id == NamespaceRelationId;
}

static void
share_or_mark(uint64 key, bool changes)
{
	cover_add_key(key, changes, node_snapshot_index() + (changes ? KEYS_ABOVE_ALL : 0), writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG),
				  changes ? TWIN_CHANGES : TWIN_RELIES);
}

/* A key for each word, so that a name meets every text that may contain it. A name without words meets all. */
void
ddlkeys_add_words(const char *words, bool changes)
{
	char		word[WORD_BYTES];
	int			len = 0;
	bool		has_words = false;

	do
	{
		const unsigned char c = pg_ascii_tolower(*words);

		if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_')
		{
			if (len < WORD_BYTES)
				word[len++] = (char) c;
		}
		else if (len > 0)
		{
			share_or_mark(keys_mix(KEY_OF_ALL_NAMES, hash_bytes_extended((unsigned char *) word, len, 0)), changes);
			has_words = true;
			len = 0;
		}
	} while (*words++ != '\0');
	if (!has_words || !changes)
		share_or_mark(keys_mix(KEY_OF_ALL_NAMES, 1), changes);
}

static void
mark_mentioned(Oid class_id, const char *identity)
{
	const char *dot = strrchr(identity, '.');

	ddlkeys_add_words(dot != NULL ? dot : identity, true);
	share_or_mark(KEY_OF_ALL_NAMES, true);
	if (class_id != AuthIdRelationId && class_id != NamespaceRelationId)
		share_or_mark(KEY_OF_ALL_CODE, true);
}

/* Does it change only how a role logs in, on which no other statement depends? */
static bool
alters_only_login(const Node *stmt)
{
	static const char *const options[] = {
		"password", "validUntil", "connectionlimit", "canlogin", "isreplication", NULL
	};

	if (!IsA(stmt, AlterRoleStmt))
		return false;
	foreach_node(DefElem, option, ((const AlterRoleStmt *) stmt)->options)
	{
		if (!name_is_listed(option->defname, options))
			return false;
	}
	return true;
}

/*
 * ENABLE or DISABLE TRIGGER has the key of its replicated table. That covers our triggers and those
 * of foreign keys, since whatever creates or drops them has it too.
 */
static bool
is_switched_with_table(const DdlPlan *plan, Oid id)
{
	const FormData_pg_trigger *trigger = ddl_catalog_row(TriggerRelationId, TriggerOidIndexId, id);

	return plan->lockmode == ShareRowExclusiveLock && ddl_summarize(plan->stmt).altered != NULL &&
		trigger != NULL && list_member_oid(plan->relids, trigger->tgrelid) &&
		(trigger->tgisinternal || ddl_has_own_name(NameStr(trigger->tgname)));
}

/* From the object access hook, while the statement runs. */
void
ddlkeys_note(DdlPlan *plan, ObjectAccessType access, Oid class_id, Oid object_id, int sub_id)
{
	ObjectAddress address;

	if ((class_id == AttrDefaultRelationId && access != OAT_POST_CREATE) || class_id == DbRoleSettingRelationId)
		return;					/* no objects by themselves */
	if (class_id == IndexRelationId || class_id == InheritsRelationId || class_id == ForeignTableRelationId)
		class_id = RelationRelationId;
	ObjectAddressSubSet(address, class_id, object_id, class_id == AttrDefaultRelationId ? sub_id : 0);
	plan->has_keys = true;
	if (plan->change_index == 0)
		plan->change_index = plan->relids == NIL && plan->named == NIL ? plan->start_index : node_snapshot_index();
	if (class_id == TriggerRelationId && access == OAT_POST_ALTER &&
		is_switched_with_table(plan, object_id))
		return;
	if (class_id == AuthIdRelationId && alters_only_login(plan->stmt))
	{
		ddlkeys_add_property(plan, class_id,
							 add_object(&address, false, plan->start_index, TWIN_RELIES));
		ddl_note_touched(class_id, object_id);
		plan->had_permanent = true;
		return;
	}
	if (class_id == RelationRelationId && sub_id != 0 && !is_temporary(class_id, object_id))
		implied_keys_change_column(object_id);
	if (access != OAT_POST_CREATE && !is_temporary(class_id, object_id))
	{
		const char *identity = add_object(&address, true, node_snapshot_index(), ddltwins_of_change(plan, &address));

		add_hiding_objects(class_id, identity, plan->start_index);
		implied_keys_free_name(&address);
		plan->had_permanent = true;
		if (identity != NULL && can_be_mentioned(class_id, object_id))
			mark_mentioned(class_id, identity);
	}

	/* The hook takes CREATE OR REPLACE for a creation. The caches still have the former function. */
	if (access == OAT_POST_CREATE && class_id == ProcedureRelationId && SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(object_id)))
		plan->replaces_permanent |= !is_temporary(class_id, object_id);
	if (access == OAT_DROP)
		return;
	*append_new_in(TopTransactionContext, &plan->changed, ObjectAddress) = address;
}

/* ---------- rights ---------- */

/* ddl_twins.c has the twins. Without a role, the key stands for the rights of all. */
static void
add_key_of_rights(List *scopes, const Oid *role, bool exclusive, uint64 snapshot_index)
{
	const char *name = !role || *role == ACL_ID_PUBLIC ? NULL : GetUserNameFromId(*role, true);

	foreach_oid(scope, scopes)
	{
		uint64		key = keys_seed_in(scope, 0, 'p');

		if (role != NULL)
			key = keys_mix(key, keys_hash_name(name != NULL ? name : "public", 0));
		cover_add_key(key, exclusive, snapshot_index,
					  writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), TWIN_NONE);
	}
}

/* The members of the last release use the home database's scope in every database. */
static List *
with_old_scope(List *scopes, const DdlPlan *plan)
{
	return cluster_had_version_at(PGQ_V1_4, plan->start_index) ? scopes :
		list_append_unique_oid(scopes, HOME_DATABASE);
}

/* The statement changes rights, and these RoleSpecs may lose some. With CASCADE, any role may. */
void
ddlkeys_change_rights(const DdlPlan *plan, List *losers, DropBehavior behavior)
{
	uint64		future = node_snapshot_index() + KEYS_ABOVE_ALL;
	List	   *scopes = with_old_scope(ddltwins_changed_scopes(plan->stmt), plan);

	/* A stored prepared transaction of version 1.1 holds this key, and no keys of rights. */
	if (list_member_oid(scopes, HOME_DATABASE))
		cover_add_key(KEY_OF_ALL_NAMES, true, future,
					  writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG), TWIN_NONE);
	add_key_of_rights(scopes, NULL, true, future);
	foreach_node(RoleSpec, role, losers)
	{
		bool		is_any = role->roletype == ROLESPEC_PUBLIC || behavior == DROP_CASCADE;
		const Oid	loser = is_any ? ACL_ID_PUBLIC : get_rolespec_oid(role, true);

		add_key_of_rights(scopes, &loser, true, future);
	}
}

/*
 * Code and the parts of CREATE SCHEMA can act as any role. A right that is gained can choose
 * another grantor, or open a schema of the search path.
 */
static bool
relies_on_all_rights(const DdlPlan *plan)
{
	foreach_ptr(const char, name, search_path_names())
	{
		Oid			schema = get_namespace_oid(name, true);

		if (OidIsValid(schema) && !compat_may_use_schema(schema))
			return true;
	}
	return plan->calls_functions || plan->ops->runs_script || (IsA(plan->stmt, GrantStmt) && !superuser()) ||
		(IsA(plan->stmt, CreateSchemaStmt) && castNode(CreateSchemaStmt, plan->stmt)->schemaElts != NIL);
}

/* Other members run the statement with the rights that its roles have at its place in the log. */
static void
add_rights(const DdlPlan *plan)
{
	List	   *scopes = with_old_scope(ddltwins_used_scopes(), plan);

	foreach_oid(role, ddltwins_acting_roles(plan))
	{
		add_by_oid(AuthIdRelationId, role, false, plan->start_index, TWIN_NONE);
		add_key_of_rights(scopes, &role, false, plan->start_index);
	}
	if (relies_on_all_rights(plan))
		add_key_of_rights(scopes, NULL, false, plan->start_index);
}

/* ---------- what objects depend on ---------- */

/*
 * A new partition, or a foreign key that refers to a table, is no part of that
 * table's definition, so it need not conflict with LIKE or CREATE VIEW. For a
 * replicated table, the table's own keys cover all weaker lock conflicts.
 */
static bool
excludes_relation(const FormData_pg_depend *dependency)
{
	char		kind = dependency->classid == RelationRelationId ? get_rel_relkind(dependency->objid) : '\0';
	bool		is_part = dependency->deptype != DEPENDENCY_NORMAL && kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE;

	return cover_has_lock(dependency->refobjid, ShareUpdateExclusiveLock) &&
		(is_part || keys_rel_kind(dependency->refobjid) != REL_REPLICATED || cover_has_lock(dependency->refobjid, AccessExclusiveLock));
}

void
ddlkeys_add_referenced(Oid class_id, Oid object_id, bool exclusive, uint64 start_index)
{
	ObjectAddress address = {class_id, object_id, 0};

	add_hiding_objects(class_id, add_object(&address, exclusive, class_id == RelationRelationId ? node_snapshot_index() : start_index,
											ddltwins_of_reference(&address, exclusive)), start_index);
	if (class_id == RelationRelationId && !cover_has_lock(object_id, AccessExclusiveLock))
		ddltwins_use_relation(object_id, start_index);
}

/* ALTER TABLE also changes temporary children, and their constraints and defaults. */
static bool
is_of_temporary_table(Oid class_id, Oid object_id)
{
	if (class_id == RelationRelationId)
		return is_temporary(class_id, object_id);
	foreach_ptr(const FormData_pg_depend, owner, ddl_dependencies(class_id, object_id))
	{
		if (owner->deptype != DEPENDENCY_NORMAL && owner->refclassid == RelationRelationId && is_temporary(owner->refclassid, owner->refobjid))
			return true;
	}
	return false;
}

/*
 * No other session could run such a statement, not even this server's apply worker after a
 * crash. The trial would show it, but only if another member answers, and has no permanent
 * object of that name.
 */
static void
check_not_temporary(const DdlPlan *plan, const FormData_pg_depend *dependency)
{
	ObjectAddress address = {dependency->refclassid, dependency->refobjid, 0};

	if (address.classId == NamespaceRelationId || dependency->deptype != DEPENDENCY_NORMAL ||
		!is_temporary(address.classId, address.objectId) || is_of_temporary_table(dependency->classid, dependency->objid))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s cannot depend on temporary %s", plan->replicated ? "a replicated table" : "a relation that all members have",
					getObjectDescription(&address, false)),
			 errhint("Create that object in a permanent schema.")));
}

static void
add_dependencies(const DdlPlan *plan, const ObjectAddress *object, bool of_relation)
{
	const uint64 start_index = plan->start_index;
	Oid			here[] = {MyDatabaseId, object->classId, object->objectId};

	foreach_ptr(const FormData_pg_depend, dependency,
				ddl_dependencies(object->classId, object->objectId))
	{
		if (of_relation)
			check_not_temporary(plan, dependency);
		ddlkeys_add_referenced(dependency->refclassid, dependency->refobjid,
							   dependency->refclassid == RelationRelationId && excludes_relation(dependency), start_index);
	}
	foreach_ptr(const FormData_pg_shdepend, row,
				ddl_catalog_rows(SharedDependRelationId, SharedDependDependerIndexId,
								 Anum_pg_shdepend_dbid, 3, here))
		ddlkeys_add_referenced(row->refclassid, row->refobjid, false, start_index);
}

/* The types that an object is made of, at any depth. Rows and literals travel with their labels and parts. */
static void
add_nested_types(Oid class_id, Oid object_id, uint64 start_index, ObjectAddresses *seen)
{
	check_stack_depth();
	foreach_ptr(const FormData_pg_depend, dependency, ddl_dependencies(class_id, object_id))
	{
		ObjectAddress type = {TypeRelationId, dependency->refobjid, 0};
		Oid			row;

		/* SELECT * expands the result of a function. */
		if (dependency->refclassid == ProcedureRelationId)
			type.objectId = GetSysCacheOid1(PROCOID, Anum_pg_proc_prorettype, ObjectIdGetDatum(dependency->refobjid));
		else if (dependency->refclassid != TypeRelationId)
			continue;
		if (type.objectId < FirstNormalObjectId || object_address_present(&type, seen))
			continue;
		add_exact_object_address(&type, seen);
		row = get_typ_typrelid(type.objectId);
		if (!OidIsValid(row) || !cover_has_lock(row, AccessExclusiveLock))
			ddlkeys_add_referenced(TypeRelationId, type.objectId, false, start_index);
		if (OidIsValid(row))
		{
			implied_keys_use_columns(row, start_index);
			add_nested_types(RelationRelationId, row, start_index, seen);
		}
		else
			add_nested_types(TypeRelationId, type.objectId, start_index, seen);
	}
}

void
ddlkeys_add_property(DdlPlan *plan, Oid class_id, const char *identity)
{
	/* Its catalog row is locked. But REVOKE ON PARAMETER may have found none. */
	add_identity(class_id, psprintf(PROPERTY_OF, identity), true, node_snapshot_index(), writeset_origin(InvalidOid, InvalidOid, KEY_CATALOG),
				 IsA(plan->stmt, GrantStmt) && !OidIsValid(class_id) && !castNode(GrantStmt, plan->stmt)->is_grant ? TWIN_ALTERS : TWIN_CHANGES);
	plan->has_keys = true;
}

/* Objects whose comment, label or privileges the statement has changed, of which the hook does not learn. */
void
ddlkeys_add_unreported(DdlPlan *plan, ObjectType type, List *names)
{
	foreach_ptr(Node, name, names)
	{
		const bool	is_bare = (type == OBJECT_TYPE || type == OBJECT_DOMAIN) && IsA(name, List);
		Node	   *sought = is_bare ? (Node *) makeTypeNameFromNameList((List *) name) : name;
		Relation	rel;
		ObjectAddress object = get_object_address(type, sought, &rel, AccessShareLock, false);
		const char *identity = add_object(&object, false, plan->start_index, TWIN_RELIES);

		if (rel != NULL)
			relation_close(rel, NoLock);
		add_hiding_objects(object.classId, identity, plan->start_index);
		ddlkeys_add_property(plan, object.classId, identity);
		ddl_note_touched(object.classId, object.objectId);
		add_dependencies(plan, &object, false);	/* the grantees among them */
	}
}

/* The statement is done, and its changes are visible. */
void
ddlkeys_end(DdlPlan *plan)
{
	ObjectAddresses *types = new_object_addresses();
	bool		is_unreported = !plan->has_keys && plan->named == NIL && plan->relids == NIL;

	Assert(plan->sent);
	ddltwins_end(plan);
	implied_keys_of_statement(plan);
	if (plan->commits_next && !cover_applies())
	{
		commit_queue_enter_briefly(QUEUE_OF_CATALOG, is_unreported);
		queue_for_statement(plan);
	}
	if (plan->relids == NIL && plan->named == NIL)
		DDL_STEP(plan, unreported);
	foreach_oid(relid, plan->named)
	{
		ObjectAddress object = {RelationRelationId, relid, 0};

		add_object(&object, true, node_snapshot_index(), ddltwins_of_change(plan, &object));
	}
	add_absent(NamespaceRelationId, plan->missing_schemas, "", plan->start_index);
	add_rights(plan);
	add_by_oid(AuthIdRelationId, GetUserId(), false, plan->start_index, TWIN_RELIES);
	add_by_oid(AuthIdRelationId, GetSessionUserId(), false, plan->start_index, TWIN_RELIES);
	if (plan->had_permanent)
		keys_add_names(true);
	keys_add_catalog(is_unreported && !plan->has_keys);
	if (plan->calls_functions || plan->ops->runs_script || (plan->relids != NIL && !plan->light))
		delivery_note(FACT_MAY_CALL_CODE);
	foreach_ptr(ObjectAddress, object, plan->changed)
	{
		/* the hook names a default by its table and column */
		if (object->classId == AttrDefaultRelationId)
			object->objectId = GetAttrDefaultOid(object->objectId, object->objectSubId);
		else
			add_object(object, true, node_snapshot_index(), ddltwins_of_result(plan));
		add_dependencies(plan, object, plan->replicated || plan->permanent > 0);
		add_grantable(object, plan->start_index);
		implied_keys_of_result(plan, object);
		if (implied_keys_needs_definitions(plan->stmt))
			add_nested_types(object->classId, object->objectId, plan->start_index, types);
	}
	plan->changed = NIL;
}

/*
 * The last transaction of CREATE or DROP INDEX CONCURRENTLY conflicts with schema statements that
 * have seen the table without this change. The table's lock comes before the queue, as in theirs.
 */
void
ddlkeys_add_index_table(Oid relid)
{
	uint32		table_id = tables_id_of_oid(relid);

	LockRelationOid(relid, AccessShareLock);
	queue_for_relations(table_id != 0 ? list_make1_int(table_id) : NIL, table_id != 0 ? NIL : list_make1_oid(relid));
	add_by_oid(RelationRelationId, relid, true, node_snapshot_index(), TWIN_CHANGES);
}

void
ddlkeys_rely_on(Oid class_id, Oid object_id)
{
	LockDatabaseObject(class_id, object_id, 0, AccessShareLock);
	add_by_oid(class_id, object_id, false, node_snapshot_index(), TWIN_RELIES);
}

void
ddlkeys_change(Oid class_id, Oid object_id)
{
	add_by_oid(class_id, object_id, true, node_snapshot_index(), TWIN_CHANGES);
}

/* A materialized view whose rows are sent. */
void
ddlkeys_add_filled_view(Oid relid, uint64 start_index)
{
	key_history_hold(start_index);
	ddlkeys_add_referenced(RelationRelationId, relid, true, start_index);
	ddlkeys_add_referenced(NamespaceRelationId, get_rel_namespace(relid), false, start_index);
	add_nested_types(RelationRelationId, relid, start_index, new_object_addresses());
}

/* ---------- no lock without a key ---------- */

static LocalTransactionId ran_utility = InvalidLocalTransactionId;

void
ddlkeys_note_utility(void)
{
	ran_utility = compat_proc_lxid(MyProc);
}

/*
 * Before the proposal: keys for the table locks that would block an earlier entry while this
 * transaction waits behind it. Those are locks of ordinary tables that it has written, and locks
 * that a utility statement took indirectly: DROP TABLE locks the tables that foreign keys refer to.
 */
void
ddlkeys_add_locked_tables(bool wrote_ordinary)
{
	if (!wrote_ordinary && ran_utility != compat_proc_lxid(MyProc))
		return;
	foreach_ptr(const HeldLock, lock, held_locks(LOCK_MODES_FROM(RowExclusiveLock)))
	{
		Oid			relid = lock->relid;
		RelKind		kind = keys_rel_kind(relid);

		if (kind == REL_ORDINARY)
			add_by_oid(RelationRelationId, relid, false, node_snapshot_index(), TWIN_NONE);
		else if (kind == REL_REPLICATED && lock->modes >= LOCKBIT_ON(ShareLock))
			keys_add_table_as_locked(tables_id_of_oid(relid), relid);
		else if (kind == REL_REPLICATED && lock->modes >= LOCKBIT_ON(ShareUpdateExclusiveLock))
			keys_add_table_light(tables_id_of_oid(relid), relid);
		/* this one also blocks statements that only refer to the table */
		if (kind == REL_REPLICATED && lock->modes >= LOCKBIT_ON(AccessExclusiveLock))
			add_by_oid(RelationRelationId, relid, true, node_snapshot_index(), TWIN_NONE);
	}
}

/* ---------- prepared transactions ---------- */

/* What the statement may name without depending on it. */
static void
hold_for_statement(const WsRecord *record)
{
	const char *words = psprintf("%.*s %.*s", (int) record->search_path.len, record->search_path.data,
								 (int) record->statement.len, record->statement.data);

	ddlkeys_add_words(words, false);
	if (strstr(words, "&\"") != NULL)	/* U&"..." can spell any name */
		share_or_mark(KEY_OF_ALL_NAMES, false);
}

/* A member that has joined or caught up runs the statements long after their trial, and they must not fail then. */
void
ddlkeys_before_prepare(bool has_local_part)
{
	RecordScan *scan;
	const WsRecord *record;
	NodePart	bytes;

	if (has_local_part)
		local_part_add_keys();
	if (!writeset_contents.statements)
		return;
	if (delivery_has(FACT_MAY_CALL_CODE))
		share_or_mark(KEY_OF_ALL_CODE, false);
	scan = writeset_scan_records();
	while ((record = record_scan_next(scan, &bytes)) != NULL)
	{
		if (record->type == 'X' && record->role.len > 0)
			hold_for_statement(record);
	}
	record_scan_end(scan);
}
