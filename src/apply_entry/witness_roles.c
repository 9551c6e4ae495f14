/*-------------------------------------------------------------------------
 *
 * witness_roles.c
 *		Statements on roles, on a witness.
 *
 * A witness lets in only the roles that were created on it, so that an
 * application goes on to the next host. But what the cluster changes about a role
 * of the same name has to count here too: a replaced password must open no member.
 *
 * The issuer of a statement may not exist here, so it runs as the superuser, for
 * those of its roles that do. The origin has checked the issuer's privileges.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/pg_authid.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"

#include "apply_entry/witness_roles.h"
#include "compat.h"
#include "lib/internal_sql.h"
#include "lib/subxact.h"
#include "node/remote/member_role.h"

typedef struct RoleChange
{
	const WsRecord *record;
	char	   *sql;
	char	   *current_user;
	char	   *session_user;
	List	   *parsed;			/* of RawStmt */
	Node	   *stmt;			/* the one to run */
} RoleChange;

/* ---------- which roles follow ---------- */

static bool
is_followed(const char *name)
{
	Oid			role = get_role_oid(name, true);

	return OidIsValid(role) && strcmp(name, MEMBER_ROLE) != 0 &&
		internal_sql_value("SELECT origin FROM quorum._object_origin WHERE (classid, objid, origin) = ($1, $2, 'witness')",
						   SQL_OID(AuthIdRelationId), SQL_OID(role)) == NULL;
}

/* Of a list of RoleSpec; each of the result has its name. */
static List *
followed_roles(const RoleChange *change, List *roles)
{
	List	   *followed = NIL;

	foreach_node(RoleSpec, role, roles)
	{
		if (role->roletype != ROLESPEC_CSTRING)
			role->rolename = role->roletype == ROLESPEC_SESSION_USER ? change->session_user : change->current_user;
		role->roletype = ROLESPEC_CSTRING;
		if (is_followed(role->rolename))
			followed = lappend(followed, role);
	}
	return followed;
}

/* The cluster gets a role of this name. CREATEROLE must not suffice to set the password of ours that way. */
static void
note_namesake(const RoleChange *change, const char *name)
{
	if (!is_followed(name) || (is_followed(change->current_user) && superuser_arg(get_role_oid(change->current_user, false))))
		return;
	(void) internal_sql_value("SELECT quorum._set_origins(ARRAY[$1], ARRAY[$2], '{witness}')",
							  SQL_OID(AuthIdRelationId), SQL_OID(get_role_oid(name, false)));
	ereport(WARNING,
			(errmsg("role \"%s\" of this witness does not follow the cluster's new role of that name", name),
			 errhint("If it should, drop it here and create it again.")));
}

/* The cluster's role of this name may be an ordinary one. Predefined roles, and ours, mean the same everywhere. */
static bool
may_grant(const RoleChange *change, const char *name)
{
	Oid			role = get_role_oid(name, false);

	if (IsReservedName(name) || strcmp(name, "quorum_admin") == 0 ||
		(is_followed(change->current_user) && is_admin_of_role(get_role_oid(change->current_user, false), role)) ||
		internal_sql_value("SELECT 1 FROM pg_authid WHERE pg_has_role($1, oid, 'MEMBER') AND "
						   "(rolsuper OR rolcreaterole OR rolreplication OR rolname ~ '^(pg_|quorum_admin$)') LIMIT 1", SQL_OID(role)) == NULL)
		return true;
	ereport(WARNING,
			(errmsg("this witness does not follow a grant of role \"%s\"", name),
			 errdetail("The role is privileged here, and \"%s\" may not grant it here.", change->current_user),
			 errhint("If it should, repeat the grant here with quorum.replicate_ddl = off.")));
	return false;
}

/* ---------- statements ---------- */

static void
run_statement(void *arg)
{
	const RoleChange *change = arg;
	PlannedStmt pstmt = {.type = T_PlannedStmt,.commandType = CMD_UTILITY,.utilityStmt = change->stmt};

	standard_ProcessUtility(&pstmt, change->sql, false, PROCESS_UTILITY_QUERY, NULL, NULL, None_Receiver, NULL);

	/* The workers run as that role. PostgreSQL refuses this itself from 16 on. */
	CommandCounterIncrement();
	if (!superuser_arg(BOOTSTRAP_SUPERUSERID))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the role of initdb must remain a superuser")));
}

/*
 * A witness that stopped for this would cost the cluster a vote. Roles that may now have too much are locked out instead.
 * A group has no login to lose, and its members would keep its rights.
 */
static void
lock_out(const char *name, const char *reason)
{
	(void) internal_sql_value("UPDATE pg_authid SET rolcanlogin = false WHERE rolname = $1 RETURNING oid", SQL_TEXT(name));
	if (!IsReservedName(name) && strcmp(name, "quorum_admin") != 0)
		(void) internal_sql_value("DELETE FROM pg_auth_members WHERE roleid = $1 RETURNING member", SQL_OID(get_role_oid(name, true)));
	ereport(WARNING,
			(errmsg("role \"%s\" cannot log in to this witness, which could not follow a change of it: %s", name, reason),
			 errdetail("Its members lose their membership, unless it is a predefined role or quorum_admin.")));
}

static void
run_for_roles(RoleChange *change, List *roles)
{
	ErrorData  *edata = roles != NIL ? subxact_try(run_statement, change) : NULL;

	foreach_node(RoleSpec, role, edata != NULL ? roles : NIL)
		lock_out(role->rolename, edata->message);
}

/* The password of an ordinary role must not open an administrator's account here, and neither may the one that it replaces. */
static void
void_password_if_admin(const char *name)
{
	CommandCounterIncrement();
	if (!is_member_of_role(get_role_oid(name, false), get_role_oid("quorum_admin", true)))
		return;
	(void) internal_sql_value("UPDATE pg_authid SET rolpassword = NULL WHERE rolname = $1 RETURNING oid", SQL_TEXT(name));
	ereport(WARNING,
			(errmsg("role \"%s\" loses its password on this witness", name),
			 errdetail("It is an administrator here, and the cluster has changed the password of an ordinary role of that name."),
			 errhint("Give the witness's role another name, or the same rights as in the cluster.")));
}

static void
follow_alter(RoleChange *change, AlterRoleStmt *stmt)
{
	List	   *roles = followed_roles(change, list_make1(stmt->role));

	foreach_node(DefElem, option, stmt->options)
	{
		if (strcmp(option->defname, "rolemembers") != 0)
			continue;
		if (roles != NIL && stmt->action > 0 && !may_grant(change, stmt->role->rolename))
			return;
		option->arg = (Node *) followed_roles(change, (List *) option->arg);
	}
	run_for_roles(change, roles);
	if (roles != NIL && strstr(change->sql, WS_ORDINARY_PASSWORD) == change->sql)
		void_password_if_admin(stmt->role->rolename);
}

static void
follow_grant(RoleChange *change, GrantRoleStmt *stmt)
{
	foreach_node(AccessPriv, role, stmt->granted_roles)
	{
		const char *name = role->priv_name;

		if (!is_followed(name) || (stmt->is_grant && !may_grant(change, name)))
			stmt->granted_roles = foreach_delete_current(stmt->granted_roles, role);
	}
	stmt->grantor = NULL;
	stmt->grantee_roles = followed_roles(change, stmt->grantee_roles);
	if (stmt->is_grant)
		(void) subxact_try(run_statement, change);
	else
		run_for_roles(change, stmt->grantee_roles);
}

/* Not by the statement, which refuses to rename the role that this process runs as. An MD5 password is void afterwards. */
static void
follow_rename(const RoleChange *change, const RenameStmt *stmt)
{
	note_namesake(change, stmt->newname);
	if (!is_followed(stmt->subname))
		return;
	if (OidIsValid(get_role_oid(stmt->newname, true)))
		lock_out(stmt->subname, "its new name is in use");
	else
		(void) internal_sql_value("UPDATE pg_authid SET rolname = $2, rolpassword = CASE WHEN NOT rolpassword ^@ 'md5' THEN rolpassword END "
								  "WHERE rolname = $1 RETURNING oid", SQL_TEXT(stmt->subname), SQL_TEXT(stmt->newname));
}

static void
follow(RoleChange *change, Node *stmt)
{
	change->stmt = stmt;
	if (IsA(stmt, CreateRoleStmt))
		note_namesake(change, castNode(CreateRoleStmt, stmt)->role);
	else if (IsA(stmt, AlterRoleStmt))
		follow_alter(change, castNode(AlterRoleStmt, stmt));
	else if (IsA(stmt, GrantRoleStmt))
		follow_grant(change, castNode(GrantRoleStmt, stmt));
	else if (IsA(stmt, RenameStmt) && castNode(RenameStmt, stmt)->renameType == OBJECT_ROLE)
		follow_rename(change, castNode(RenameStmt, stmt));
	else if (IsA(stmt, DropRoleStmt))
	{
		DropRoleStmt *drop = castNode(DropRoleStmt, stmt);

		drop->roles = followed_roles(change, drop->roles);
		run_for_roles(change, drop->roles);
	}
	CommandCounterIncrement();
}

/* ---------- records ---------- */

/* Those that decide what its literals mean. */
static void
take_settings(RoleChange *change)
{
	static const char *const wanted[] = {"DateStyle", "standard_conforming_strings", "TimeZone", "timezone_abbreviations"};
	const WsRecord *record = change->record;

	for (uint32 i = 0; i < record->nsettings; i++)
	{
		char	   *name = pnstrdup(record->setting_names[i].data, record->setting_names[i].len);
		char	   *value = pnstrdup(record->setting_values[i].data, record->setting_values[i].len);

		if (strcmp(name, "session_authorization") == 0)
			change->session_user = value;
		for (int k = 0; k < lengthof(wanted); k++)
			if (strcmp(name, wanted[k]) == 0 && strcmp(value, GetConfigOption(name, false, false)) != 0)
				(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, LOG, false);
	}
}

static void
parse_statement(void *arg)
{
	RoleChange *change = arg;

	change->parsed = raw_parser(change->sql, RAW_PARSE_DEFAULT);
}

/* For the record of any user's statement. Its syntax may be that of a later major version. */
void
witness_follow_roles(const WsRecord *record)
{
	RoleChange	change = {.record = record,.sql = pnstrdup(record->statement.data, record->statement.len)};
	int			nest_level = NewGUCNestLevel();

	change.current_user = change.session_user = pnstrdup(record->role.data, record->role.len);
	take_settings(&change);
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) subxact_try(parse_statement, &change);
	foreach_node(RawStmt, raw, change.parsed)
		follow(&change, raw->stmt);
	PopActiveSnapshot();
	AtEOXact_GUC(true, nest_level);
}
