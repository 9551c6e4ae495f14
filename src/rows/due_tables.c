/*-------------------------------------------------------------------------
 *
 * due_tables.c
 *		See due_tables.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "commands/extension.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/tuple_scan.h"
#include "node/starting.h"
#include "node/version.h"
#include "rows/citus.h"
#include "rows/due_tables.h"
#include "rows/tables.h"
#include "xact_state/state.h"

/* ---------- schemas ---------- */

/* Whose tables are never replicated. */
bool
schema_is_system(Oid schema, const char *name)
{
	return IsCatalogNamespace(schema) || IsToastNamespace(schema) || isAnyTempNamespace(schema) ||
		tables_is_own_namespace(schema) || strcmp(name, "information_schema") == 0;
}

bool
schemas_are_known(void)
{
	return node_in_cluster() && version_fits() && OidIsValid(tables_catalog_oid());
}

bool
schema_is_replicated(Oid schema)
{
	char	   *name = get_namespace_name(schema);

	return name != NULL && schemas_are_known() &&
		!schema_is_system(schema, name) &&
		internal_sql_value("SELECT 1 FROM quorum.replicated_schema WHERE schema_name = $1 UNION ALL "
						   "SELECT 1 FROM quorum.replicated_database WHERE $1 <> ALL (except_schemas::text[])", SQL_TEXT(name)) != NULL;
}

bool
schema_is_whole_database(void)
{
	return schemas_are_known() &&
		internal_sql_kept_value("SELECT 1 FROM quorum.replicated_database") != NULL;
}

/* ---------- tables ---------- */

/*
 * pg_cron's log of runs stays local, because all members would write it at the same moment, unless
 * it has been added by hand. quorum._sequence_positions() leaves out its sequence, too.
 */
bool
extension_keeps_local(Oid relid)
{
	const char *name = get_rel_name(relid);
	Oid			extension;

	if (name == NULL || (strcmp(name, "job_run_details") != 0 && strcmp(name, "runid_seq") != 0))
		return false;
	extension = getExtensionOfObject(RelationRelationId, relid);
	if (!OidIsValid(extension) || strcmp(get_extension_name(extension), "pg_cron") != 0)
		return false;
	return tables_id_of_oid(get_relname_relid("job_run_details", get_rel_namespace(relid))) == 0;
}

static bool
has_replicated_parent(Oid relid)
{
	foreach_tuple(row, catalog_scan(InheritsRelationId, InheritsRelidSeqnoIndexId,
									{Anum_pg_inherits_inhrelid, F_OIDEQ, ObjectIdGetDatum(relid)}))
	{
		Oid			parent = tuple_form(Form_pg_inherits, row)->inhparent;

		if (tables_id_of_oid(parent) != 0 || newtables_will_be_replicated(parent))
			return true;
	}
	return false;
}

bool
newtables_is_in_replicated_place(Oid relid)
{
	return (schema_is_replicated(get_rel_namespace(relid)) || has_replicated_parent(relid) || citus_needs_replicated(relid)) &&
		!extension_keeps_local(relid);
}

/* Is it one that the commit adds? */
bool
newtables_is_due(Relation rel)
{
	return (rel->rd_rel->relkind == RELKIND_RELATION || rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE) &&
		rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT && !rel->rd_rel->relispartition &&
		tables_id_of(rel) == 0 && newtables_is_in_replicated_place(RelationGetRelid(rel));
}

void
newtables_note(Oid relid)
{
	remember_oid(TopTransactionContext, &xact.new_tables, relid);
}

bool
newtables_will_be_replicated(Oid relid)
{
	Relation	rel = list_member_oid(xact.new_tables, relid) ? try_relation_open(relid, AccessShareLock) : NULL;
	bool		due = false;

	if (rel)
	{
		due = rel->rd_rel->relispartition ? newtables_will_be_replicated(get_partition_parent(relid, true)) : newtables_is_due(rel);
		relation_close(rel, NoLock);
	}
	return due;
}
