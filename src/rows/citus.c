/*-------------------------------------------------------------------------
 *
 * citus.c
 *		See citus.h.
 *
 * Citus keeps its catalogs in pg_catalog, and most of them hold OIDs, which differ
 * from member to member. So a cluster can store shards, but cannot know which
 * tables are distributed: it is a worker "without metadata". citus_add_node()
 * writes some of those catalogs regardless. Nothing reads the rows on such a
 * worker, so they stay on the member that got them.
 *
 * The list of nodes has no OIDs, and a worker needs it to send a shard to another.
 * It must not be replicated without the worker's group number. With the initial
 * number a member takes itself for the coordinator, and rolls back the real one's
 * prepared transactions on all nodes that it knows.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "catalog/pg_namespace.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "lib/backend_util.h"
#include "rows/citus.h"
#include "rows/tables.h"

#define CATALOG_PREFIX	"pg_dist_"
#define PROPAGATION		"citus.enable_ddl_propagation"

static const char *const replicated_catalogs[] = {
	"pg_dist_authinfo", "pg_dist_local_group", "pg_dist_node", "pg_dist_poolinfo", NULL
};

/* "" for a table that is none of them. */
static const char *
catalog_name(Oid relid)
{
	const char *name = get_rel_namespace(relid) == PG_CATALOG_NAMESPACE ? get_rel_name(relid) : NULL;

	return name != NULL && strncmp(name, CATALOG_PREFIX, strlen(CATALOG_PREFIX)) == 0 ? name : "";
}

bool
citus_needs_replicated(Oid relid)
{
	return name_is_listed(catalog_name(relid), replicated_catalogs);
}

List *
citus_tables_to_add(void)
{
	List	   *relids = NIL;

	for (int i = 0; replicated_catalogs[i] != NULL; i++)
	{
		Oid			relid = get_relname_relid(replicated_catalogs[i], PG_CATALOG_NAMESPACE);

		if (OidIsValid(relid) && tables_id_of_oid(relid) == 0)
			relids = lappend_oid(relids, relid);
	}
	return relids;
}

bool
citus_keeps_local(Oid relid)
{
	return catalog_name(relid)[0] != '\0' && !citus_needs_replicated(relid);
}

void
citus_check_change(Oid relid)
{
	if (strcmp(catalog_name(relid), "pg_dist_partition") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a cluster cannot hold the metadata of Citus tables"),
				 errdetail("Only this member would know that the table is distributed. A cluster can be a worker, but not the coordinator."),
				 errhint("On the coordinator, call stop_metadata_sync_to_node() for this worker, with clear_metadata => false.")));
}

/* Citus would send the statement on to other nodes, or refuse it because this is not the coordinator. */
void
citus_before_applying(void)
{
	const char *value = GetConfigOption(PROPAGATION, true, false);

	if (value != NULL && strcmp(value, "off") != 0)
		(void) set_config_option(PROPAGATION, "off", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true, 0, false);
}
