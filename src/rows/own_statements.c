/*-------------------------------------------------------------------------
 *
 * own_statements.c
 *		Clients do not change the extension's tables, or PostgreSQL's catalogs.
 *
 * A change of such a table would take effect on one member only, and could end
 * replication there without a sign. So it is refused for superusers too. Our
 * tables are open under allow_system_table_mods. The catalogs are open under
 * quorum.replicate_ddl = off, which keeps all changes of the schema local.
 *
 * This guards against mistakes. A superuser who wants to can get around it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_replication_origin.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_statistic_ext_data.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "catalog/pg_tablespace.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/own_table.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "pg/row_callback.h"
#include "rows/due_tables.h"
#include "rows/own_relations.h"
#include "rows/store/apply.h"
#include "rows/tables.h"
#include "settings.h"

/*
 * Changes of their rows are replicated like those of users' tables, and the cluster does not depend
 * on them.
 */
static const char *const tables_for_clients[] = {
	"idempotency", "saga", "saga_retry", "saga_step", NULL
};

/* This one stays empty, and pg_restore --disable-triggers alters it. */
static const char *const unguarded_tables[] = {"dump", NULL};

/*
 * How many calls that have passed fmgr_hook are running, and at which depths they are of our
 * functions.
 */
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

bool
own_statements_in_own_function(void)
{
	return !bms_is_empty(own_depths);
}

/* Our functions call users' functions, such as the steps of a saga. */
bool
own_statements_must_see_call(Oid function)
{
	return bms_is_member(call_depth, own_depths) &&
		!tables_is_own_namespace(get_func_namespace(function));
}

/* lib/internal_sql.h sets both flags of the security context. */
bool
own_statements_is_from_client(void)
{
	return !bms_is_member(call_depth, own_depths) && !(frame_active && frame_kind != FRAME_ROLE) &&
		!replication_is_applying() &&
		!(InSecurityRestrictedOperation() && InNoForceRLSOperation()) &&
		!(creating_extension && CurrentExtensionObject == get_extension_oid("pg_quorum", true));
}

/* ---------- PostgreSQL's catalogs ---------- */

/*
 * Each member has its own rows in these, whatever statement writes them. Large objects are shared
 * only with a whole database.
 */
static bool
is_local_catalog(Oid relid)
{
	if (relid == LargeObjectRelationId || relid == LargeObjectMetadataRelationId)
		return !schema_is_whole_database();
	return relid == StatisticRelationId || relid == StatisticExtDataRelationId ||
		relid == TableSpaceRelationId ||
		relid == SubscriptionRelationId || relid == SubscriptionRelRelationId ||
		relid == ReplicationOriginRelationId;
}

/* The script of an extension runs on all members. */
static bool
is_guarded_catalog(Oid relid)
{
	return IsCatalogRelationOid(relid) && quorum_replicate_ddl != QUORUM_DDL_OFF &&
		!creating_extension && own_statements_is_from_client() &&
		(IsSharedRelation(relid) || session_in_replicated_database()) && node_in_cluster() &&
		!is_local_catalog(relid);
}

void
own_statements_watch_catalog(EState *estate, Oid relid, PGFunction row_updated)
{
	foreach_ptr(ResultRelInfo, target, estate->es_opened_result_relations)
		if (RelationGetRelid(target->ri_RelationDesc) == relid && is_guarded_catalog(relid))
			row_callback_after_update(estate, target, row_updated);
}

void
own_statements_refuse_catalog(Oid relid)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("direct changes of system catalog \"%s\" are not replicated",
					get_rel_name(relid)),
			 relid != DatabaseRelationId ? errdetail("The members of the cluster would differ.") :
			 errdetail("Only an UPDATE of datistemplate, datallowconn, datconnlimit or datdba is."),
			 errhint("Use a schema statement, or set quorum.replicate_ddl to \"off\" and make the "
					 "change on each member.")));
}

/* ---------- the refusal ---------- */

bool
own_statements_are_guarded(void)
{
	return !allowSystemTableMods && own_statements_is_from_client();
}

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

	if (of_rows && is_guarded_catalog(relid))
		own_statements_refuse_catalog(relid);
	if (!OidIsValid(table) || !own_statements_are_guarded())
		return;
	name = own_table_name(table);
	if (name_is_listed(name, unguarded_tables) ||
		(of_rows && name_is_listed(name, tables_for_clients)) ||
		!OidIsValid(getExtensionOfObject(RelationRelationId, table)))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied: \"%s\" is a system table of pg_quorum",
					psprintf("quorum.%s", name)),
			 errdetail("Replication depends on it, so not even a superuser may change it."),
			 errhint("Leave out schemas quorum and pg_catalog. "
					 "The functions of pg_quorum change the cluster's state.")));
}

void
own_statements_check_rows(List *permissions)
{
	foreach_ptr(const CompatPermission, wanted, permissions)
	{
		/*
		 * SELECT FOR UPDATE asks for the privilege, but names no column. An UPDATE of pg_database
		 * is left to src/databases, and one of convalidated alone to ddl/revalidation.c.
		 */
		int			column = 0;
		const bool	revalidates = wanted->relid == ConstraintRelationId &&
			bms_get_singleton_member(wanted->updatedCols, &column) &&
			column + FirstLowInvalidHeapAttributeNumber == Anum_pg_constraint_convalidated;

		if ((wanted->requiredPerms & (ACL_INSERT | ACL_DELETE)) != 0 ||
			(!bms_is_empty(wanted->updatedCols) && wanted->relid != DatabaseRelationId &&
			 !revalidates))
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
