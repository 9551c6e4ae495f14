/*-------------------------------------------------------------------------
 *
 * ddl_twins.c
 *		With one writer: what a schema statement needs beyond PostgreSQL's locks.
 *
 * Other members run a schema statement again at its place in the log, and there it must have the
 * effect that it had at its origin. With several writers, the keys of ddl_keys.c see to that. With
 * one writer those keys are covered: conflicts on them between the writer's sessions are ignored,
 * so that statements which one server runs side by side both commit.
 *
 * But PostgreSQL does not lock all that a statement uses. Suppose that a transaction creates a
 * table, and another revokes its role's right to do so, and commits first. On one server both
 * succeed. The other members, however, would run the REVOKE first, and then fail on the CREATE
 * TABLE.
 *
 * This file guarantees that a statement comes before any change, which it has not seen, of an
 * object, a name or a right that it has used. It does so by choosing a "twin" for each use: a key
 * that is never covered, with a local lock (rows/cover.c has the mechanism).
 *
 * - TWIN_RELIES: the statement has used the thing. It is refused if a change overtakes it.
 * - TWIN_CHANGES: it changes the thing. Its COMMIT waits for those that rely on the old state.
 * - TWIN_ALTERS: both.
 * - TWIN_EXCLUDES: it changes the thing, and is refused if it has missed any use or change of it.
 *
 * Too weak a twin lets members differ or stop. Too strong a twin causes waits and refusals that one
 * server does not have. Most branches below pick the weakest twin that is safe.
 *
 * A twin matters only between two transactions of the same server, so unlike other keys it may be
 * made of OIDs. A conflict with a transaction of another server, such as a former writer, is never
 * ignored, and the ordinary keys decide it.
 *
 * In a statement's plan, `relids` are the replicated tables that it names, and `named` its other
 * permanent relations. `start_index` is the snapshot index from before it ran.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/catcache.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "ddl/ddl_internal.h"
#include "ddl/keys/ddl_twins.h"
#include "ddl/statement_summary.h"
#include "node/node.h"
#include "rows/capture.h"
#include "settings.h"

/*
 * Rights are no objects with keys of their own, so their twins are made of a subject and an OID:
 *
 * - RIGHTS_OF_ROLE: all that one role, or PUBLIC, may do.
 * - RIGHTS_ON_RELATION: the privileges on one relation, whichever role has them.
 * - RIGHTS_ON_COLUMNS: all privileges on columns.
 * - RIGHTS_ON_OWN_FUNCTIONS: PUBLIC's privileges on functions, where an ordinary role revokes them.
 * - RIGHTS_OF_ALL: the rights of every role, for statements whose acting roles are unknown.
 * - MEMBERSHIPS: which role is a member of which.
 */
typedef enum Subject
{
	RIGHTS_OF_ROLE,
	RIGHTS_ON_RELATION,
	RIGHTS_ON_COLUMNS,
	RIGHTS_ON_OWN_FUNCTIONS,
	RIGHTS_OF_ALL,
	MEMBERSHIPS
} Subject;

/* RIGHTS_ON_OWN_FUNCTIONS is changed under ACL_ID_PUBLIC, and relied on under InvalidOid. */
StaticAssertDecl(ACL_ID_PUBLIC == InvalidOid, "both must give the same twin");

/* The scope by which a change of the whole server's rights reaches the further databases. */
#define ALL_FURTHER		((DatabaseNumber) OID_MAX)

List *
ddltwins_used_scopes(void)
{
	return session_in_home_database() ? list_make1_oid(HOME_DATABASE) :
		list_make2_oid(my_database_number(), ALL_FURTHER);
}

/* A privilege on a database matters only in that database, wherever it is revoked. */
List *
ddltwins_changed_scopes(const Node *stmt)
{
	const GrantStmt *grant = IsA(stmt, GrantStmt) ? (const GrantStmt *) stmt : NULL;
	List	   *scopes = NIL;

	if (!grant || grant->objtype == OBJECT_PARAMETER_ACL || grant->objtype == OBJECT_TABLESPACE)
		return list_make2_oid(HOME_DATABASE, ALL_FURTHER);
	if (grant->objtype != OBJECT_DATABASE)
		return list_make1_oid(my_database_number());
	foreach_node(String, name, grant->objects)
		scopes = lappend_oid(scopes, strcmp(name->sval, quorum_database) == 0 ? HOME_DATABASE :
							 get_database_oid(name->sval, false));
	return scopes;
}

/* The letter in the seed keeps these keys apart from all other kinds of key. */
static uint64
key_of_subject(DatabaseNumber scope, Subject subject, Oid id)
{
	return keys_mix(keys_mix(keys_seed_in(scope, 0, 'w'), subject), id);
}

static void
note_subject(const Node *stmt, Subject subject, Oid id, Twin twin)
{
	List	   *scopes = list_make1_oid(subject == MEMBERSHIPS ? HOME_DATABASE :
										my_database_number());

	Assert(twin == TWIN_RELIES || twin == TWIN_CHANGES || twin == TWIN_EXCLUDES);
	if (subject == RIGHTS_OF_ROLE || subject == RIGHTS_OF_ALL)
		scopes = twin == TWIN_RELIES ? ddltwins_used_scopes() : ddltwins_changed_scopes(stmt);

	/*
	 * Wait first, so that the snapshot index includes what we waited for. A change waits at COMMIT.
	 */
	foreach_oid(scope, scopes)
	{
		if (twin != TWIN_CHANGES)
			cover_lock_twin(key_of_subject(scope, subject, id), twin);
		cover_add_twin(key_of_subject(scope, subject, id), node_snapshot_index(), twin);
	}
}

/* ---------- objects ---------- */

/*
 * Does our lock keep other sessions from changing this relation's name and columns? For a table any
 * lock does, since such changes need AccessExclusiveLock. An index can be renamed, and a sequence
 * altered, under a weaker lock.
 */
static bool
is_locked_table(const ObjectAddress *object)
{
	return object->classId == RelationRelationId && cover_has_lock(object->objectId, AccessShareLock) &&
		!ddl_is_index(object->objectId) && get_rel_relkind(object->objectId) != RELKIND_SEQUENCE;
}

/*
 * A reference needs no twin if a lock already keeps the object as it is. `exclusive` says that the
 * statement also changes the object, as a new index or trigger changes its table.
 */
Twin
ddltwins_of_reference(const ObjectAddress *object, bool exclusive)
{
	if (!cover_applies())
		return TWIN_NONE;
	return (is_locked_table(object) ? TWIN_NONE : TWIN_RELIES) | (exclusive ? TWIN_CHANGES : TWIN_NONE);
}

/*
 * The twin for an object as the statement leaves it, created or altered. Our COMMIT has to wait for
 * the statements that have used the former definition, or have found the name free.
 */
Twin
ddltwins_of_result(const DdlPlan *plan)
{
	/* ADD VALUE need not wait: no statement can have relied on the lack of a label. */
	return IsA(plan->stmt, AlterEnumStmt) && castNode(AlterEnumStmt, plan->stmt)->oldVal == NULL ? TWIN_NONE : TWIN_CHANGES;
}

/* The twin for an existing object that the statement alters or drops. */
Twin
ddltwins_of_change(const DdlPlan *plan, const ObjectAddress *object)
{
	if (!cover_applies())
		return TWIN_NONE;

	/*
	 * Under a weak lock, PostgreSQL lets other statements on the table run beside this one, so both
	 * must be able to commit. The lock keeps the name and columns that we rely on.
	 */
	if (is_locked_table(object) && !cover_has_lock(object->objectId, AccessExclusiveLock))
		return TWIN_CHANGES;

	/*
	 * The statement changes the values or constraints of a type, or renames a schema. Row records
	 * contain enum labels and the schemas of partitions, so it has locked the affected tables. But
	 * it could lock only the tables that it saw, and must not have missed a new one.
	 */
	if (OidIsValid(plan->type) || (IsA(plan->stmt, RenameStmt) && object->classId == NamespaceRelationId))
		return TWIN_EXCLUDES;
	switch (nodeTag(plan->stmt))
	{
		/* These do not look at what depends on the object, so a new dependent does no harm. */
		case T_AlterEnumStmt:
		case T_AlterFunctionStmt:
		case T_AlterOwnerStmt:
		case T_AlterRoleStmt:
		case T_AlterSeqStmt:
		case T_AlterTSConfigurationStmt:
		case T_CommentStmt:
		case T_GrantStmt:
		case T_RenameStmt:
			return TWIN_RELIES | ddltwins_of_result(plan);
		default:
			/* DROP, for one, would fail or drop more if the object had gained a dependent. */
			return TWIN_EXCLUDES;
	}
}

/*
 * Do the table, its schema and all its parts keep their names? The answer is valid only for a
 * statement that has not taken AccessExclusiveLock on the table.
 *
 * `altered` is set for the subcommands of ALTER TABLE, of which none drops or renames anything
 * under a weaker lock. RENAME and SET SCHEMA are statements of other kinds.
 */
static bool
keeps_names(Node *stmt)
{
	return ddl_summarize(stmt).altered != NULL || IsA(stmt, CommentStmt) || IsA(stmt, CreateStatsStmt) || IsA(stmt, CreateStmt) ||
		IsA(stmt, CreateTrigStmt) || IsA(stmt, GrantStmt) || IsA(stmt, IndexStmt) || IsA(stmt, SecLabelStmt);
}

/* ---------- rights that it uses ---------- */

/*
 * The current role, and the owners of the statement's tables, since PostgreSQL builds indexes with
 * the rights of the table's owner. A "light" statement, such as COMMENT or GRANT, leaves the rows
 * alone and so builds none.
 */
static List *
issuer_and_owners(const DdlPlan *plan)
{
	List	   *roles = list_make1_oid(GetUserId());

	foreach_oid(relid, plan->light ? NIL : list_concat_copy(plan->relids, plan->named))
	{
		Oid			owner = GetSysCacheOid1(RELOID, Anum_pg_class_relowner,
											ObjectIdGetDatum(relid));

		if (OidIsValid(owner))
			roles = list_append_unique_oid(roles, owner);
	}
	return roles;
}

List *
ddltwins_acting_roles(const DdlPlan *plan)
{
	List	   *roles = NIL;

	/*
	 * A superuser needs no privilege. Any other role has those of PUBLIC, and may have those of
	 * pg_database_owner, whose membership is not recorded in pg_auth_members.
	 */
	foreach_oid(role, issuer_and_owners(plan))
		if (!superuser_arg(role))
			roles = list_concat_unique_oid(roles, list_make3_oid(role, ACL_ID_PUBLIC,
																 ROLE_PG_DATABASE_OWNER));

	/* The list grows while we walk it, so this also finds indirect memberships. */
	foreach_oid(role, roles)
	{
		CatCList   *groups = SearchSysCacheList1(AUTHMEMMEMROLE, ObjectIdGetDatum(role));

		for (int i = 0; i < groups->n_members; i++)
			roles = list_append_unique_oid(roles, ((Form_pg_auth_members) GETSTRUCT(&groups->members[i]->tuple))->roleid);
		ReleaseSysCacheList(groups);
	}
	return roles;
}

static void
rely_on_rights(const DdlPlan *plan)
{
	List	   *roles = ddltwins_acting_roles(plan);

	/* An extension's script and the elements of CREATE SCHEMA can act as other roles. */
	if (plan->ops->runs_script || (IsA(plan->stmt, CreateSchemaStmt) && castNode(CreateSchemaStmt, plan->stmt)->schemaElts != NIL))
		note_subject(plan->stmt, RIGHTS_OF_ALL, InvalidOid, TWIN_RELIES);
	foreach_oid(relied_on, roles)
		note_subject(plan->stmt, RIGHTS_OF_ROLE, relied_on, TWIN_RELIES);

	/*
	 * Migrations commonly create a function and revoke EXECUTE from PUBLIC. If that counted as a
	 * change of all rights of PUBLIC, any two such migrations would wait for each other. So it has
	 * a subject of its own, on which the statements of such a migration do not rely.
	 */
	if (roles != NIL && !IsA(plan->stmt, GrantStmt) && !IsA(plan->stmt, CreateFunctionStmt) && !IsA(plan->stmt, CommentStmt))
		note_subject(plan->stmt, RIGHTS_ON_OWN_FUNCTIONS, InvalidOid, TWIN_RELIES);
}

/*
 * The statement may have needed a privilege on this relation; a superuser needs none. No lock keeps
 * REVOKE out, and PostgreSQL may have checked the privilege at any time during the statement. So
 * the twin gets the index from before the statement.
 */
void
ddltwins_use_relation(Oid relid, uint64 start_index)
{
	if (cover_applies() && !superuser())
		cover_add_twin(key_of_subject(my_database_number(), RIGHTS_ON_RELATION, relid), start_index,
					   TWIN_RELIES);
}

/* ---------- rights that it changes ---------- */

/* These roles may lose rights. If one of them is PUBLIC, the subject is `of_public`. */
static void
change_rights_of(const Node *stmt, const List *grantees, Subject of_public)
{
	foreach_node(RoleSpec, role, grantees)
	{
		if (role->roletype == ROLESPEC_PUBLIC)
			note_subject(stmt, of_public, ACL_ID_PUBLIC, TWIN_CHANGES);
		else
			note_subject(stmt, RIGHTS_OF_ROLE, get_rolespec_oid(role, true), TWIN_CHANGES);
	}
	note_subject(stmt, RIGHTS_OF_ALL, InvalidOid, TWIN_CHANGES);
}

static bool
is_on_relations(const GrantStmt *stmt)
{
	return stmt->objtype == OBJECT_TABLE || stmt->objtype == OBJECT_SEQUENCE;
}

/*
 * All twins here are TWIN_CHANGES, which waits only at COMMIT. So they can be added after the
 * statement has run, when we know that it has changed something.
 *
 * A REVOKE on other objects than relations changes the rights of its grantees as a whole.
 * RIGHTS_ON_OWN_FUNCTIONS, on which fewer statements rely, is only for an ordinary role's REVOKE. A
 * superuser can also revoke EXECUTE on built-in functions, which any statement may need.
 */
static void
grant_twins(const DdlPlan *plan, const GrantStmt *stmt)
{
	bool		is_on_functions = ddl_is_function_type(stmt->objtype);

	if (stmt->is_grant)
	{
		/*
		 * A new privilege makes no statement fail. But REVOKE on a table also removes the
		 * privileges on its columns. If a REVOKE that has not seen our grant came later in the log,
		 * the other members would remove the grant, and this one would keep it.
		 */
		foreach_node(AccessPriv, privilege, stmt->privileges)
		{
			if (privilege->cols != NIL)
				note_subject(plan->stmt, RIGHTS_ON_COLUMNS, InvalidOid, TWIN_CHANGES);
		}
	}
	else if (is_on_relations(stmt))
	{
		/*
		 * Wait only for statements that have used these relations, not for all of the role's. ON
		 * ALL TABLES IN SCHEMA can also reach a table that is new on the other members, so it
		 * counts as a change of the roles' rights as well.
		 */
		foreach_oid(relid, list_concat_copy(plan->relids, plan->named))
			note_subject(plan->stmt, RIGHTS_ON_RELATION, relid, TWIN_CHANGES);
		if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA)
			change_rights_of(plan->stmt, stmt->grantees, RIGHTS_OF_ROLE);
	}
	else
		change_rights_of(plan->stmt, stmt->grantees,
						 is_on_functions && !superuser() ?
						 RIGHTS_ON_OWN_FUNCTIONS : RIGHTS_OF_ROLE);

	/*
	 * CASCADE can take rights from roles that the statement does not name. Every ordinary role
	 * relies on the rights of PUBLIC, so that subject reaches them all.
	 */
	if (!stmt->is_grant && stmt->behavior == DROP_CASCADE)
		note_subject(plan->stmt, RIGHTS_OF_ROLE, ACL_ID_PUBLIC, TWIN_CHANGES);
}

/*
 * Role memberships must not form a cycle. Two concurrent statements could form one together, and
 * the second would then fail on the other members. So changes of membership run one at a time.
 */
static void
membership_twins(Node *stmt)
{
	List	   *options = IsA(stmt, AlterRoleStmt) ? castNode(AlterRoleStmt, stmt)->options :
		IsA(stmt, CreateRoleStmt) ? castNode(CreateRoleStmt, stmt)->options : NIL;
	List	   *members = IsA(stmt, GrantRoleStmt) ? castNode(GrantRoleStmt, stmt)->grantee_roles : NIL;

	/* The options "rolemembers" and "adminmembers" list the roles that join or leave. */
	foreach_node(DefElem, option, options)
	{
		if (strstr(option->defname, "members") != NULL)
			members = list_concat(members, (List *) option->arg);
	}
	if (members == NIL)
		return;
	note_subject(stmt, MEMBERSHIPS, InvalidOid, TWIN_EXCLUDES);
	change_rights_of(stmt, members, RIGHTS_OF_ROLE);
	if (IsA(stmt, GrantRoleStmt) && castNode(GrantRoleStmt, stmt)->behavior == DROP_CASCADE)
		note_subject(stmt, RIGHTS_OF_ROLE, ACL_ID_PUBLIC, TWIN_CHANGES);
}

/* ---------- the statement ---------- */

/*
 * Will the statement take the key of the whole catalog exclusively? It then has to wait for all
 * other schema statements, and can do so only before it runs. A wrong answer costs a needless wait
 * or refusal.
 *
 * A statement takes that key if we do not learn which objects it has looked for. Another
 * transaction could create one of them and commit first, and the other members would then find it.
 */
static bool
will_exclude_all(const DdlPlan *plan)
{
	return plan->ops->excludes_all != NULL && plan->ops->excludes_all(plan);
}

void
ddltwins_begin(const DdlPlan *plan)
{
	if (!cover_applies())
		return;

	/* Every schema statement gets the catalog's key at its end (keys_add_catalog()). */
	cover_lock_twin(keys_seed(0, 'C'), will_exclude_all(plan) ? TWIN_EXCLUDES : TWIN_RELIES);
	membership_twins(plan->stmt);
	rely_on_rights(plan);

	/* REVOKE on a table also removes what was granted on its columns; see grant_twins(). */
	if (IsA(plan->stmt, GrantStmt) && !castNode(GrantStmt, plan->stmt)->is_grant && is_on_relations(castNode(GrantStmt, plan->stmt)))
		note_subject(plan->stmt, RIGHTS_ON_COLUMNS, InvalidOid, TWIN_RELIES);
}

void
ddltwins_end(const DdlPlan *plan)
{
	ListCell   *id;
	ListCell   *relid;

	if (!cover_applies())
		return;

	/* A GRANT or REVOKE that has changed no right need not wait for anything. */
	if (IsA(plan->stmt, GrantStmt) && plan->effect == GRANT_CHANGES_RIGHTS)
		grant_twins(plan, castNode(GrantStmt, plan->stmt));

	/*
	 * Each replicated table of the statement gets a twin too, because its lock is not enough: GRANT
	 * takes none, and an index or the schema can be renamed without locking out other statements.
	 */
	forboth(id, plan->table_ids, relid, plan->relids)
	{
		Twin		twin = keeps_names(plan->stmt) ? TWIN_RELIES : TWIN_ALTERS;

		/*
		 * Under AccessExclusiveLock the statement may have changed anything about the table.
		 * Otherwise it relies on the names, and perhaps changes one.
		 */
		cover_add_twin(keys_of_whole_table((uint32) lfirst_int(id)), node_snapshot_index(),
					   cover_has_lock(lfirst_oid(relid), AccessExclusiveLock) ? TWIN_EXCLUDES : twin);
	}
	foreach_oid(table, list_concat_copy(plan->relids, plan->named))
		ddltwins_use_relation(table, plan->start_index);
}
