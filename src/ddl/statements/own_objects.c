/*-------------------------------------------------------------------------
 *
 * own_objects.c
 *		Scripts that drop, give away or grant all objects leave ours alone.
 *
 * Such a script finds schema quorum and our triggers in the catalogs, and does
 * not know them. It is to work as on one server. So its statements about our
 * objects are skipped at the origin, and nothing of them reaches the log.
 *
 * A single statement looks the same as one of a loop. Under
 * allow_system_table_mods, all of them run as they are written.
 *
 * The triggers on users' tables are left to the table of statements (ddl_ops.c).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/guc.h"

#include "ddl/statement_summary.h"
#include "ddl/statements/statements.h"
#include "feature.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "rows/own_relations.h"

/* ---------- which objects a statement names ---------- */

/*
 * Returns the names of the objects that the statement would drop, alter or grant, and sets their
 * type.
 */
static List *
targets_of(Node *stmt, ObjectType *type)
{
	switch (nodeTag(stmt))
	{
		case T_DropStmt:
			*type = castNode(DropStmt, stmt)->removeType;
			return castNode(DropStmt, stmt)->objects;
		case T_GrantStmt:
			*type = castNode(GrantStmt, stmt)->targtype == ACL_TARGET_OBJECT ?
				castNode(GrantStmt, stmt)->objtype : OBJECT_SCHEMA;
			return castNode(GrantStmt, stmt)->objects;
		case T_DropOwnedStmt:
			*type = OBJECT_ROLE;
			return castNode(DropOwnedStmt, stmt)->roles;
		case T_AlterFunctionStmt:
			*type = OBJECT_ROUTINE;
			return list_make1(castNode(AlterFunctionStmt, stmt)->func);
		case T_AlterTableStmt:
			*type = OBJECT_TABLE;
			return list_make1(castNode(AlterTableStmt, stmt)->relation);
		case T_CreateTrigStmt:
			*type = OBJECT_TRIGGER;
			return list_make1(castNode(CreateTrigStmt, stmt)->relation);
		case T_AlterOwnerStmt:
		case T_AlterObjectSchemaStmt:
		case T_RenameStmt:
			*type = ddl_object_of(stmt).type;
			if (IsA(stmt, RenameStmt) && *type == OBJECT_SCHEMA)
				return list_make1(makeString(castNode(RenameStmt, stmt)->subname));
			if (ddl_object_of(stmt).name != NULL || IsA(stmt, AlterOwnerStmt))
				return list_make1(ddl_object_of(stmt).name);
			return list_make1(IsA(stmt, RenameStmt) ? castNode(RenameStmt, stmt)->relation :
							  castNode(AlterObjectSchemaStmt, stmt)->relation);
		default:
			return NIL;
	}
}

/*
 * Looks up an object that is no relation. The result is invalid if the object cannot be in schema
 * quorum.
 */
static ObjectAddress
address_of(ObjectType type, Node *name)
{
	const bool	is_type = type == OBJECT_TYPE || type == OBJECT_DOMAIN;
	ObjectAddress object = InvalidObjectAddress;
	Relation	rel;

	if (!is_type && type != OBJECT_SCHEMA && type != OBJECT_OPCLASS && type != OBJECT_OPFAMILY &&
		!IsA(name, ObjectWithArgs))
		return object;

	/*
	 * Statements on users' objects are spared the lookup, which could raise their errors in another
	 * order.
	 */
	if (!list_member(ddl_qualified_name_of(name), makeString("quorum")) &&
		strstr(namespace_search_path, "quorum") == NULL)
		return object;
	object = get_object_address(type, is_type && IsA(name, List) ?
								(Node *) makeTypeNameFromNameList((List *) name) : name,
								&rel, AccessShareLock, true);
	if (OidIsValid(object.objectId))
		UnlockDatabaseObject(object.classId, object.objectId, 0, AccessShareLock);
	return object;
}

/*
 * Returns the extension's object that has this name, or an invalid address. A part of a relation
 * counts as the relation.
 */
static ObjectAddress
own_object(ObjectType type, Node *name)
{
	const RangeVar *relation = IsA(name, RangeVar) ? (RangeVar *) name :
		ddl_relation_of_object(type, name);
	ObjectAddress object = {RelationRelationId, ddl_relation_named(relation), 0};
	Oid			extension;

	/* Without its privileges, the role could not manage the cluster any more. */
	if (IsA(name, RoleSpec) &&
		get_rolespec_oid((RoleSpec *) name, true) == get_role_oid("quorum_admin", true))
		return address_of(OBJECT_SCHEMA, (Node *) makeString("quorum"));
	if (relation == NULL)
		object = address_of(type, name);
	else if (!tables_is_own(object.objectId))
		return InvalidObjectAddress;
	extension = OidIsValid(object.objectId) ?
		getExtensionOfObject(object.classId, object.objectId) : InvalidOid;
	return OidIsValid(extension) && extension == get_extension_oid("pg_quorum", true) ?
		object : InvalidObjectAddress;
}

/* ---------- GRANT and REVOKE ---------- */

typedef struct GrantTrial
{
	GrantStmt  *stmt;
	int			risks;			/* the privileges that would then amount to a superuser's access */
} GrantTrial;

static int
count_risks(void)
{
	return list_length(internal_sql_kept_column("SELECT quorum._risky_privileges()"));
}

static void
try_grant(void *arg)
{
	GrantTrial *trial = arg;

	ExecuteGrantStmt(trial->stmt);
	CommandCounterIncrement();
	trial->risks = count_risks();
}

/*
 * Users' own statements need these without naming them: the schema, the functions that capture
 * changes or are internal, and those that take the place of PostgreSQL's (lib/replace_calls.h).
 */
static bool
is_needed_by_all(const ObjectAddress *object)
{
	return object->classId == NamespaceRelationId || (object->classId == ProcedureRelationId &&
			internal_sql_value("SELECT 1 FROM pg_proc p "
							   "WHERE oid = $1 AND (proname ~ '^(_|capture)' "
							   "OR EXISTS (SELECT FROM pg_proc WHERE proname = p.proname "
							   "AND pronamespace = 'pg_catalog'::regnamespace))",
							   SQL_OID(object->objectId)) != NULL);
}

/*
 * Other grants are an administrator's choice. So is what a restore repeats, which PostgreSQL too
 * knows by check_function_bodies.
 */
static bool
grant_does_harm(const Utility *u, const ObjectAddress *object, Node *name)
{
	GrantTrial	trial = {.stmt = copyObjectImpl(u->pstmt->utilityStmt)};
	ErrorData  *error;

	if (!check_function_bodies && u->context == PROCESS_UTILITY_TOPLEVEL &&
		trial.stmt->targtype == ACL_TARGET_OBJECT)
		return false;

	/* For a role that does not own them, PostgreSQL would fail the script. */
	if (!superuser())
		return trial.stmt->targtype != ACL_TARGET_OBJECT || object->classId == NamespaceRelationId;
	if (!trial.stmt->is_grant)
	{
		foreach_node(RoleSpec, role, trial.stmt->grantees)
		{
			if (role->roletype == ROLESPEC_PUBLIC ? is_needed_by_all(object) :
				get_rolespec_oid(role, true) == get_role_oid("quorum_admin", true))
				return true;
		}
		return false;
	}
	if (XactReadOnly)
		return false;			/* PostgreSQL refuses it */

	/* A grantee may just have been created on another member. */
	ddl_await_current_catalog();
	trial.stmt->objects = list_make1(name);
	error = subxact_try_and_undo(try_grant, &trial);
	if (error != NULL)
		ReThrowError(error);
	return trial.risks > 0 && trial.risks > count_risks();
}

/* ---------- the statement ---------- */

/* Is this one of the statements on a relation that loops have? own_tables.c refuses the others. */
static bool
is_of_a_loop(Node *stmt, ObjectType type, Oid relid)
{
	const bool	is_listed = !IsCatalogNamespace(get_rel_namespace(relid));

	if (IsA(stmt, CreateTrigStmt))
		return OidIsValid(get_trigger_oid(relid, castNode(CreateTrigStmt, stmt)->trigname, true));
	if (IsA(stmt, AlterTableStmt))
	{
		foreach_node(AlterTableCmd, command, castNode(AlterTableStmt, stmt)->cmds)
		{
			if (!alter_switches_triggers(command) && command->subtype != AT_ValidateConstraint &&
				!(is_listed && command->subtype == AT_ChangeOwner))
				return false;
		}
		return true;
	}
	return IsA(stmt, DropStmt) && (is_listed || type == OBJECT_TRIGGER);
}

static bool
is_to_be_spared(const Utility *u, ObjectType type, const ObjectAddress *object, Node *name)
{
	Node	   *stmt = u->pstmt->utilityStmt;

	if (IsA(stmt, GrantStmt))
		return grant_does_harm(u, object, name);
	if (object->classId == RelationRelationId && is_of_a_loop(stmt, type, object->objectId))
		return true;
	if (object->classId == RelationRelationId && OidIsValid(own_table_of(object->objectId)))
		return false;
	if (IsA(stmt, RenameStmt) || IsA(stmt, AlterObjectSchemaStmt) ||
		object->classId == RelationRelationId)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied: %s belongs to pg_quorum",
						getObjectDescription(object, false)),
				 errdetail("Replication depends on it, so not even a superuser may change it."),
				 errhint("Leave out schema quorum.")));
	return true;
}

/*
 * A name may come twice in the list, so one of the users' takes the place of ours.
 * ddl_reconcile_text() adapts the text.
 */
static void
replace_schema(Utility *u, Node *other)
{
	ObjectType	type;

	u->pstmt = copyObject(u->pstmt);
	foreach_node(String, name, targets_of(u->pstmt->utilityStmt, &type))
	{
		if (strcmp(name->sval, "quorum") == 0)
			name->sval = strVal(other);
	}
}

bool
ddl_spare_own_objects(Utility *u)
{
	ObjectType	type = OBJECT_TABLE;
	List	   *names = targets_of(u->pstmt->utilityStmt, &type);
	const char *spared = NULL;
	Node	   *other = NULL;

	/* The other members run these as parts of the outer statement, and would skip nothing. */
	if (names == NIL || u->context == PROCESS_UTILITY_SUBCOMMAND || creating_extension ||
		!own_statements_are_guarded())
		return false;
	foreach_ptr(Node, name, names)
	{
		const ObjectAddress object = name != NULL ? own_object(type, name) : InvalidObjectAddress;

		if (!OidIsValid(object.objectId))
			other = name;
		else if (spared == NULL && is_to_be_spared(u, type, &object, name))
			spared = getObjectDescription(&object, false);
	}
	if (spared == NULL)
		return false;
	if (other != NULL && type != OBJECT_SCHEMA)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s belongs to pg_quorum, and cannot be named together with other objects",
						spared),
				 errhint("Leave it out.")));
	ereport(NOTICE,
			(errmsg("%s belongs to pg_quorum, skipping", spared),
			 errhint("If the statement is meant for it, set allow_system_table_mods to \"on\".")));
	if (other != NULL)
		replace_schema(u, other);
	return other == NULL;
}
