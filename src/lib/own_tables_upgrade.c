/*-------------------------------------------------------------------------
 *
 * own_tables_upgrade.c
 *		See own_tables_upgrade.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "lib/internal_sql.h"
#include "lib/own_table.h"
#include "lib/own_tables_upgrade.h"

void
own_tables_show_to_pg_upgrade(void)
{
	static bool has_looked = false;

	if (has_looked)
		return;
	has_looked = true;
	if (!IsCatalogNamespace(get_rel_namespace(own_table_oid("_version"))))
		return;

	/* No standby can confirm the commit now, and the database may be read-only by default. */
	SetConfigOption("synchronous_commit", "local", PGC_SUSET, PGC_S_SESSION);
	XactReadOnly = false;
	(void) internal_sql_get_result("SELECT quorum._place_tables(false)");
}
