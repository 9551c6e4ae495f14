/*-------------------------------------------------------------------------
 *
 * role_objects.c
 *		Sagas, idempotency keys, registers and leases as objects of their role.
 *
 * They are not in pg_shdepend, so we do for them what it does for a table:
 * they follow RENAME and REASSIGN OWNED, go with DROP OWNED, and prevent DROP
 * ROLE. We act once PostgreSQL has checked the statement's privileges.
 *
 * Sagas, keys and read grants are rows of replicated tables, which the statement's
 * transaction rewrites. Registers and leases change outside of transactions;
 * for them it retires the role's tag (role_tag.c), on each member at its
 * place in the log. Housekeeping then closes the leases that were dropped.
 *
 * Certification stands in for PostgreSQL's lock on the role: a transaction that
 * inserts such a row has a shared key for the role's name, and these statements
 * have an exclusive one.
 *
 * A statement that does not go into the log cannot change what all members
 * share, so it is refused if it would leave objects without their role.
 *
 * All these objects are in the home database. So DROP OWNED and REASSIGN OWNED leave them alone in
 * a further database, as they do with the tables of other databases. An entry changes only one
 * database, so a further one refuses to rename a role that has such objects.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/rel.h"

#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "compat.h"
#include "features/role_objects/role_objects.h"
#include "node/remote/member_conn.h"
#include "rows/capture.h"
#include "ddl/ddl.h"
#include "lib/internal_sql.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/log_command.h"
#include "rows/writeset_build.h"

/* Owns the sagas and keys of roles that were dropped unnoticed. No role can have this name. */
#define DROPPED_ROLE		"pg_dropped_role"

PG_FUNCTION_INFO_V1(quorum_acts_as);
PG_FUNCTION_INFO_V1(quorum_row_names_role);

/* A statement from the log was checked at its origin. */
static bool
is_in_charge(void)
{
	return MyBackendType == B_BACKEND && member_may(NEED_MEMBERSHIP) && !replication_is_applying();
}

static void
add_role_key(const char *role, bool exclusive, uint64 snapshot_index)
{
	writeset_add_key(keys_mix(keys_seed_shared('R'), role_tag_hash(role)), exclusive, snapshot_index,
					 writeset_origin(get_role_oid(role, true), AuthIdRelationId, KEY_OBJECT));
}

void
role_objects_add(const char *role)
{
	uint64		snapshot_index = node_snapshot_index();

	AcceptInvalidationMessages();
	if (!OidIsValid(get_role_oid(role, true)))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("role \"%s\" was concurrently renamed or dropped", role)));
	add_role_key(role, false, snapshot_index);
}

/* AFTER INSERT trigger; its argument is the column with the role's name. */
Datum
quorum_row_names_role(PG_FUNCTION_ARGS)
{
	const TriggerData *trigger = (TriggerData *) fcinfo->context;
	TupleDesc	desc;

	if (!CALLED_AS_TRIGGER(fcinfo) || trigger->tg_trigger->tgnargs != 1)
		elog(ERROR, "not called as a trigger with one argument");
	desc = RelationGetDescr(trigger->tg_relation);
	if (writeset_has_records())
		role_objects_add(SPI_getvalue(trigger->tg_trigtuple, desc, SPI_fnumber(desc, trigger->tg_trigger->tgargs[0])));
	return PointerGetDatum(NULL);
}

/* ---------- what a role owns ---------- */

static bool
owns_any(const char *role, bool tagged)
{
	return internal_sql_value("SELECT kind FROM quorum._role_objects($1::name, $2)",
							  SQL_TEXT(role), SQL_BOOL(tagged)) != NULL;
}

static void
asking_context(void *arg)
{
	errcontext("asking database \"%s\" what role \"%s\" owns there; the statement can be run in that database instead",
			   quorum_database, (const char *) arg);
}

/* For an error's detail; NULL if the role owns nothing. */
static char *
describe_objects(const char *role)
{
	char	   *sql = psprintf("SELECT quorum._describe_role_objects(%s)", quote_literal_cstr(role));
	ErrorContextCallback context = {error_context_stack, asking_context, unconstify(char *, role)};
	PGconn	   *conn;
	char	   *objects;

	if (session_in_home_database())
		return internal_sql_value(sql);
	if (session_in_further_database())
		return database_visit(HOME_DATABASE, visit_with_sql, sql);
	error_context_stack = &context;
	conn = member_connect_self();
	objects = member_value(member_query(conn, sql), 0, 0);
	member_disconnect(conn);
	error_context_stack = context.previous;
	return objects;
}

/* ---------- statements that are refused ---------- */

void
role_objects_check_drop(Oid role, bool replicated)
{
	char	   *name;
	char	   *objects;

	if (!is_in_charge())
		return;
	name = GetUserNameFromId(role, false);
	if (replicated)
		add_role_key(name, true, node_snapshot_index());
	objects = describe_objects(name);
	if (objects != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("role \"%s\" cannot be dropped because some objects depend on it", name),
				 errdetail_internal("%s", objects),
				 errhint("Use REASSIGN OWNED or DROP OWNED in database \"%s\", with quorum.replicate_ddl set to \"all\".",
						 quorum_database)));
}

void
role_objects_check_local(Node *stmt)
{
	char	   *objects;

	if (!IsA(stmt, RenameStmt) || ((RenameStmt *) stmt)->renameType != OBJECT_ROLE || !is_in_charge())
		return;
	objects = describe_objects(((RenameStmt *) stmt)->subname);
	if (objects != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
				 errmsg("role \"%s\" cannot be renamed on this server alone", ((RenameStmt *) stmt)->subname),
				 errdetail_internal("%s", objects),
				 errhint("Rename it in database \"%s\", with quorum.replicate_ddl set to \"all\".", quorum_database)));
}

/* ---------- statements that objects follow ---------- */

/* "quorum.function(role, heir)". Without an heir the objects are dropped. */
static char *
call_with(const char *function, const char *role, const char *heir)
{
	return psprintf("SELECT quorum.%s(%s, %s)", function, quote_literal_cstr(role), heir ? quote_literal_cstr(heir) : "NULL");
}

static _Noreturn void
report_newer_objects(const char *role)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("role \"%s\" has objects that are newer than this transaction's snapshot",
					role),
			 errhint("The transaction might succeed if retried.")));
}

static void
pass_rows(const char *role, const char *heir)
{
	add_role_key(role, true, node_snapshot_index());
	if (heir != NULL)
		add_role_key(heir, false, node_snapshot_index());
	if (!owns_any(role, false))
		return;
	(void) internal_sql_get_result(call_with("_pass_rows", role, heir));
	if (owns_any(role, false))
		report_newer_objects(role);
}

/* Grants to the role count only if_grantee, and those of a prefix only if_prefix. */
static bool
has_read_grants(const char *role, bool if_grantee, bool if_prefix)
{
	return catalog_version_at_least(PGQ_V1_4) &&
		internal_sql_value("SELECT 1 FROM quorum._read_grant WHERE (owner = $1::name OR $2 "
						   "AND grantee = $1::name) AND ($3 OR NOT is_prefix) LIMIT 1",
						   SQL_TEXT(role), SQL_BOOL(if_grantee), SQL_BOOL(if_prefix)) != NULL;
}

/*
 * After pass_rows(), and before pass_tags(). REASSIGN OWNED leaves a role its prefixes, and what it
 * may read.
 */
static void
pass_read_grants(const char *role, const char *heir, bool is_reassign)
{
	if (!has_read_grants(role, !is_reassign, true))
		return;
	(void) internal_sql_get_result(call_with(is_reassign ? "_reassign_read_grants" :
											 "_pass_read_grants", role, heir));
	if (has_read_grants(role, !is_reassign, !is_reassign))
		report_newer_objects(role);
}

/* After pass_rows(), which has the keys. */
static void
pass_tags(const char *role, const char *heir)
{
	char	   *call = log_command_call(&pass_tags_command, "%s, %s", quote_literal_cstr(role), heir ? quote_literal_cstr(heir) : "NULL");

	(void) internal_sql_get_result(call);
	ddl_put_own_statement(call);
}

/*
 * A name gets a new role. What is still stored under it is that of a former
 * role, dropped under version 1.0 or on a server that was no member.
 */
static void
clear_name(const char *name)
{
	pass_rows(name, DROPPED_ROLE);
	pass_read_grants(name, NULL, false);
	if (owns_any(name, true))
		pass_tags(name, DROPPED_ROLE);
}

/* Other sessions can take locks with a tag until its retirement commits, and dropped leases stay for a while. */
static bool
has_former_locks(const char *role, const char *heir)
{
	const char *current = role_tag(role);
	StringInfoData tags;

	initStringInfo(&tags);
	for (const char *tag = role; strcmp(tag, current) != 0; tag = role_tag_after(tag))
		appendStringInfo(&tags, ", %s", quote_literal_cstr(tag));
	return internal_sql_value(psprintf("SELECT 1 FROM quorum._tags t WHERE tag IN (NULL%s) "
									   "AND (t.role IS NULL OR t.role = %s) AND hash IN "
									   "(SELECT role FROM quorum.lock_grant UNION ALL SELECT role "
									   "FROM quorum.lock_lease) LIMIT 1", tags.data,
									   heir ? quote_literal_cstr(heir) : "NULL")) != NULL;
}

/* The lock service counts by tag, so any role could renew its own quota with these statements. */
static void
check_quota_stays(const char *role, const char *heir)
{
	if (!has_createrole_privilege(GetUserId()) &&
		(internal_sql_value(call_with("_locks_would_stay", role, heir))[0] == 't' ||
		 has_former_locks(role, heir)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("role \"%s\" holds locks of the cluster", role),
				 errhint("Release them first, or run the statement as a role with CREATEROLE.")));
}

/* Its steps will run as the heir, so PostgreSQL's rule for functions applies. */
static void
check_may_give_sagas(const char *role, const char *heir)
{
	/* A saga that is started after this check makes us lose. */
	add_role_key(role, true, node_snapshot_index());
	if (!compat_can_set_role(GetUserId(), get_role_oid(heir, false)) &&
		internal_sql_value("SELECT 1 FROM quorum.saga WHERE owner = $1::name LIMIT 1",
						   SQL_TEXT(role)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be able to SET ROLE \"%s\"", heir),
				 errdetail("Role \"%s\" has sagas, whose steps would run as that role.", role),
				 errhint("Delete them from quorum.saga first.")));
}

static void
pass_owned(List *roles, const char *heir)
{
	foreach_node(RoleSpec, spec, roles)
	{
		char	   *role = get_rolespec_name(spec);

		if (heir != NULL && strcmp(role, heir) == 0)
			continue;
		if (heir != NULL)
			check_may_give_sagas(role, heir);
		pass_rows(role, heir);
		pass_read_grants(role, heir, heir != NULL);
		if (!owns_any(role, true))
			continue;
		check_quota_stays(role, heir);
		pass_tags(role, heir);
	}
}

/* In a further database, for a name that a role gets or gives up. */
static void
require_unused_at_home(const char *name)
{
	char	   *objects;

	add_role_key(name, true, node_snapshot_index());
	objects = describe_objects(name);
	if (objects != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the objects of role \"%s\" cannot be passed on from this database", name),
				 errdetail_internal("%s", objects),
				 errhint("Run the statement in database \"%s\".", quorum_database)));
}

void
role_objects_follow(Node *stmt)
{
	const bool	is_rename = IsA(stmt, RenameStmt) &&
		((RenameStmt *) stmt)->renameType == OBJECT_ROLE;
	const RenameStmt *rename = is_rename ? (RenameStmt *) stmt : NULL;
	const char *created = IsA(stmt, CreateRoleStmt) ? ((CreateRoleStmt *) stmt)->role : NULL;

	if (!is_in_charge())
		return;
	if (session_in_further_database())
	{
		if (rename != NULL)
			require_unused_at_home(rename->subname);
		if (rename != NULL || created != NULL)
			require_unused_at_home(rename != NULL ? rename->newname : created);
	}
	else if (created != NULL)
		clear_name(created);
	else if (IsA(stmt, DropOwnedStmt))
		pass_owned(((DropOwnedStmt *) stmt)->roles, NULL);
	else if (IsA(stmt, ReassignOwnedStmt))
		pass_owned(((ReassignOwnedStmt *) stmt)->roles, get_rolespec_name(((ReassignOwnedStmt *) stmt)->newrole));
	else if (rename != NULL)
	{
		clear_name(rename->newname);
		pass_rows(rename->subname, rename->newname);
		pass_read_grants(rename->subname, rename->newname, false);
		/* Even if it owns nothing: a register may be on its way. */
		pass_tags(rename->subname, rename->newname);
	}
}

Datum
quorum_acts_as(PG_FUNCTION_ARGS)
{
	Oid			member = get_role_oid(NameStr(*PG_GETARG_NAME(0)), false);

	PG_RETURN_BOOL(has_privs_of_role(member, PG_GETARG_OID(1)) || compat_can_set_role(member, PG_GETARG_OID(1)));
}
