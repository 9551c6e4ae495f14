/*-------------------------------------------------------------------------
 *
 * own_statements.c
 *		Clients do not change the extension's tables.
 *
 * A change of such a table would take effect on one member only, and could end
 * replication there without a sign. So it is refused for superusers too. Like
 * PostgreSQL's own catalogs, the tables are open under allow_system_table_mods.
 *
 * This guards against mistakes. A superuser who wants to can get around it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/dependency.h"
#include "catalog/index.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/own_table.h"
#include "lib/process_frame.h"
#include "rows/own_relations.h"
#include "rows/store/apply.h"
#include "rows/tables.h"

/* Changes of their rows are replicated like those of users' tables, and the cluster does not depend on them. */
static const char *const tables_for_clients[] = {"idempotency", "saga", "saga_retry", "saga_step", NULL};

/* This one stays empty, and pg_restore --disable-triggers alters it. */
static const char *const unguarded_tables[] = {"dump", NULL};

/* How many calls that have passed fmgr_hook are running, and at which depths they are of our functions. */
static int	call_depth = 0;
static Bitmapset *own_depths = NULL;

/* ---------- whose statement it is ---------- */

void
own_statements_call_begins(Oid function)
{
	if (tables_is_own_namespace(get_func_namespace(function)))
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		own_depths = bms_add_member(own_depths, call_depth + 1);
		MemoryContextSwitchTo(caller);
	}
	call_depth++;
}

void
own_statements_call_ends(void)
{
	own_depths = bms_del_member(own_depths, call_depth--);
}

/* Our functions call users' functions, such as the steps of a saga. */
bool
own_statements_must_see_call(Oid function)
{
	return bms_is_member(call_depth, own_depths) && !tables_is_own_namespace(get_func_namespace(function));
}

/* lib/internal_sql.h sets both flags of the security context. */
static bool
is_from_client(void)
{
	return !bms_is_member(call_depth, own_depths) && !(frame_active && frame_kind != FRAME_ROLE) &&
		!replication_is_applying() && !(InSecurityRestrictedOperation() && InNoForceRLSOperation()) &&
		!(creating_extension && CurrentExtensionObject == get_extension_oid("pg_quorum", true));
}

/* ---------- the refusal ---------- */

Oid
own_table_of(Oid relid)
{
	if (!tables_is_own(relid))
		return InvalidOid;
	if (get_rel_relkind(relid) == RELKIND_INDEX)
		relid = IndexGetRelation(relid, false);
	relid = own_table_oid(own_table_name(relid));
	return get_rel_relkind(relid) == RELKIND_RELATION ? relid : InvalidOid;
}

static void
refuse_change(Oid relid, bool of_rows)
{
	const Oid	table = own_table_of(relid);
	const char *name;

	if (!OidIsValid(table) || allowSystemTableMods || !is_from_client())
		return;
	name = own_table_name(table);
	if (name_is_listed(name, unguarded_tables) || (of_rows && name_is_listed(name, tables_for_clients)) ||
		!OidIsValid(getExtensionOfObject(RelationRelationId, table)))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied: \"%s\" is a system table of pg_quorum", psprintf("quorum.%s", name)),
			 errdetail("Replication depends on it, so not even a superuser may change it."),
			 errhint("Leave out schemas quorum and pg_catalog. The functions of pg_quorum change the cluster's state.")));
}

void
own_statements_check_rows(List *permissions)
{
	foreach_ptr(const CompatPermission, wanted, permissions)
	{
		/* SELECT FOR UPDATE asks for the privilege, but names no column. */
		if ((wanted->requiredPerms & (ACL_INSERT | ACL_DELETE)) != 0 || !bms_is_empty(wanted->updatedCols))
			refuse_change(wanted->relid, true);
	}
}

void
own_statements_check_truncate(Oid relid)
{
	refuse_change(relid, true);
}

void
own_statements_check_definition(Oid relid)
{
	refuse_change(relid, false);
}
