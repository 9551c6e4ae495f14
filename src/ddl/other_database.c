/*-------------------------------------------------------------------------
 *
 * other_database.c
 *		Statements that concern the whole server.
 *
 * Roles and the replicated database itself can be changed from any database,
 * but only sessions of quorum.database can make log entries. Elsewhere such a
 * statement would count on one member alone. It is forwarded if it is a transaction
 * by itself, and otherwise refused. While all databases are replicated, each makes
 * entries of its own, and nothing is forwarded. Nothing here needs the extension's catalog.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "compat.h"
#include "ddl/ddl.h"
#include "ddl/ddl_internal.h"
#include "ddl/statement_summary.h"
#include "feature.h"
#include "lib/internal_sql.h"
#include "node/databases/databases.h"
#include "node/formation.h"
#include "node/remote/member_role.h"
#include "node/starting.h"
#include "rows/store/apply.h"
#include "settings.h"

static bool
is_shared_type(ObjectType type)
{
	return type == OBJECT_ROLE || type == OBJECT_DATABASE || type == OBJECT_PARAMETER_ACL;
}

/* Does one of them own, or have rights on, the replicated database, a parameter or a role? */
static bool
has_shared_objects(List *roles)
{
	foreach_ptr(RoleSpec, role, roles)
	{
		if (internal_sql_get_result(psprintf("SELECT 1 FROM pg_shdepend WHERE dbid = 0 AND refobjid = %u AND "
											 "classid <> 'pg_tablespace'::regclass AND classid <> 'pg_subscription'::regclass AND "
											 "(classid <> 'pg_database'::regclass OR objid = (SELECT oid FROM pg_database WHERE datname = %s))",
											 get_rolespec_oid(role, true),
											 quote_literal_cstr(quorum_database))) != NULL)
			return true;
	}
	return false;
}

static bool
changes_shared_objects(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateRoleStmt:
		case T_AlterRoleStmt:
		case T_AlterRoleSetStmt:
		case T_DropRoleStmt:
		case T_GrantRoleStmt:
		case T_AlterDatabaseStmt:
		case T_AlterDatabaseSetStmt:
			return true;
		case T_RenameStmt:
		case T_AlterOwnerStmt:
		case T_CommentStmt:
		case T_SecLabelStmt:
		case T_GrantStmt:
			return is_shared_type(ddl_object_of(stmt).type);

		/* These work within one database, but also on the shared objects of their roles. */
		case T_DropOwnedStmt:
			return has_shared_objects(castNode(DropOwnedStmt, stmt)->roles);
		case T_ReassignOwnedStmt:
			return has_shared_objects(castNode(ReassignOwnedStmt, stmt)->roles);
		default:
			return false;
	}
}

static bool
takes_database_away(Node *stmt)
{
	if (IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_DATABASE)
		return strcmp(castNode(RenameStmt, stmt)->subname, quorum_database) == 0;
	return IsA(stmt, DropdbStmt) && strcmp(castNode(DropdbStmt, stmt)->dbname, quorum_database) == 0;
}

/* ---------- the extension's roles ---------- */

static bool
is_member_role(const RoleSpec *role)
{
	return role->roletype == ROLESPEC_CSTRING && strcmp(role->rolename, MEMBER_ROLE) == 0;
}

/* Its name, or NULL. PostgreSQL itself keeps quorum_admin from being dropped, since that has privileges. */
static const char *
takes_own_role_away(Node *stmt)
{
	if (IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_ROLE)
	{
		const char *name = castNode(RenameStmt, stmt)->subname;

		return strcmp(name, MEMBER_ROLE) == 0 || strcmp(name, "quorum_admin") == 0 ? name : NULL;
	}
	foreach_ptr(RoleSpec, role, IsA(stmt, DropRoleStmt) ? castNode(DropRoleStmt, stmt)->roles : NIL)
	{
		if (is_member_role(role))
			return MEMBER_ROLE;
	}
	return NULL;
}

/* As each script of pg_dumpall does. */
static bool
sets_member_password(Node *stmt)
{
	return IsA(stmt, AlterRoleStmt) && is_member_role(castNode(AlterRoleStmt, stmt)->role) &&
		ddl_option(castNode(AlterRoleStmt, stmt)->options, "password") != NULL;
}

/* Members could not log in to each other until their next start. True: the statement is skipped. */
static bool
protect_own_roles(Node *stmt)
{
	const char *taken = takes_own_role_away(stmt);

	if ((taken == NULL && !sets_member_password(stmt)) || MyBackendType != B_BACKEND || replication_is_applying() || !node_in_cluster())
		return false;
	if (taken != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("role \"%s\" cannot be dropped or renamed while this server is a member of a cluster", taken),
				 errdetail("pg_quorum finds it by its name."),
				 errhint("Leave it as it is; it goes with the extension.")));
	if (!superuser())
		return false;			/* PostgreSQL refuses it */
	ereport(NOTICE,
			(errmsg("role \"%s\" belongs to pg_quorum, skipping", MEMBER_ROLE),
			 errdetail("Each member has its own password for it.")));
	return true;
}

/* The extension's workers and its own SQL run as that role. PostgreSQL refuses this itself from 16 on. */
static void
protect_bootstrap_superuser(Node *stmt)
{
	const AlterRoleStmt *alter = (AlterRoleStmt *) stmt;
	DefElem    *option = IsA(stmt, AlterRoleStmt) ? ddl_option(alter->options, "superuser") : NULL;

	if (option != NULL && !boolVal(option->arg) && superuser() && node_in_cluster() &&
		get_rolespec_oid(alter->role, true) == BOOTSTRAP_SUPERUSERID)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("role \"%s\" must remain a superuser",
						GetUserNameFromId(BOOTSTRAP_SUPERUSERID, false)),
				 errdetail("It is the role of initdb, as which pg_quorum works on this member."),
				 errhint("Keep clients from using it with pg_hba.conf.")));
}

/* ---------- the statement ---------- */

/* NULL if it would not mean the same in quorum.database. */
static char *
text_to_forward(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;
	DdlPlan		plan = {.pstmt = u->pstmt,.stmt = stmt,.query = u->query};
	const List *clauses = ddl_set_clauses(stmt);
	const VariableSetStmt *set = clauses != NIL ? castNode(VariableSetStmt, linitial_node(DefElem, clauses)->arg) : NULL;

	if (IsA(stmt, DropOwnedStmt) || IsA(stmt, ReassignOwnedStmt) || IsA(stmt, AlterDatabaseStmt))
		return NULL;
	if (IsA(stmt, GrantStmt) && castNode(GrantStmt, stmt)->objtype == OBJECT_DATABASE && list_length(castNode(GrantStmt, stmt)->objects) > 1)
		return NULL;
	if (set != NULL && set->kind == VAR_SET_CURRENT && (GetConfigOptionFlags(set->name, true) & GUC_LIST_QUOTE) != 0)
		return NULL;
	return ddl_text_with_current_values(&plan);
}

bool
ddl_run_server_statement(const Utility *u)
{
	Node	   *stmt = u->pstmt->utilityStmt;
	const char *statement;

	if (takes_database_away(stmt) && node_in_cluster())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("database \"%s\" cannot be dropped or renamed while this server is a member of a cluster", quorum_database),
				 errhint("Call quorum.leave_cluster() in that database first.")));
	protect_bootstrap_superuser(stmt);
	if (protect_own_roles(stmt))
		return true;
	if (quorum_replicate_ddl != QUORUM_DDL_ALL || !IsTransactionState())
		return false;
	if (formation_lacks_extension() && ddl_route(stmt) > DDL_LOCAL)
		formation_report_no_extension("quorum.replicate_ddl");
	if (session_in_replicated_database() || !changes_shared_objects(stmt) || ddl_route(stmt) != DDL_REPLICATED || !node_in_cluster())
		return false;
	statement = IsInTransactionBlock(u->context == PROCESS_UTILITY_TOPLEVEL) ? NULL : text_to_forward(u);
	if (statement == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s in this database would take effect on this member alone", GetCommandTagName(CreateCommandTag(stmt))),
				 errdetail("Roles, and the properties of database \"%s\", are the same on all members.", quorum_database),
				 errhint("Run it in database \"%s\", or SET quorum.replicate_ddl = off if it is meant for this server alone.",
						 quorum_database)));
	PreventCommandIfReadOnly(GetCommandTagName(CreateCommandTag(stmt)));
	PreventInTransactionBlock(true, GetCommandTagName(CreateCommandTag(stmt)));	/* ends a pipeline's transaction */
	ddl_forward(statement);
	return true;
}

void
ddl_server_statement_done(Node *stmt)
{
	/* After a crash, clients log in before the log has brought back what was not flushed. */
	if (member_may(NEED_MEMBERSHIP) && (IsA(stmt, DropOwnedStmt) || IsA(stmt, ReassignOwnedStmt) || changes_shared_objects(stmt)))
		ForceSyncCommit();
}
