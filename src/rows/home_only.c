/*-------------------------------------------------------------------------
 *
 * home_only.c
 *		A further database refuses what only the home database offers.
 *
 * Each database has the whole extension, but the tables of locks, sagas, feeds and the like are
 * filled in the home database alone. Elsewhere a view would show nothing, and a function would
 * act on rows that no worker reads. So each public function and relation of the extension gives
 * 0A000 in a further database, unless it is listed here. A new one is thus refused until its author
 * has thought about further databases.
 *
 * Only what a user names is checked. The extension's own code knows what it uses.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/process_frame.h"
#include "lib/user_code.h"
#include "node/databases/databases.h"
#include "rows/own_relations.h"
#include "rows/tables.h"

/* What works in every database. A final star stands for any ending, and names with a leading underscore are internal. */
static const char *const functions_for_all[] = {
	"_*",

	/* The replacements of PostgreSQL's functions (lib/replace_calls.h). */
	"nextval", "currval", "lastval", "setval", "pg_*",

	/* Clocks. */
	"hlc*", "id_*", "interval_pl_hlc*", "lamport_*", "max", "min", "next_id", "transaction_hlc", "vclock_*",

	/* Transactions and reads. */
	"current_token", "current_xact_id", "current_xact_id_if_assigned", "last_xact_id", "read_info",
	"wait_for", "xact_status", "local_prepared_xacts",

	/* The member. */
	"cluster_version", "is_writer", "require_version", "require_writer", "set_up_monitoring",

	/* The tables of the database in which they are called. */
	"add_database", "add_schema", "add_table", "cancel_maintenance_job", "capture*", "check_database", "dumped_state",
	"execute_ddl", "finish_restore", "remove_schema", "remove_table", "resync_large_objects", "resync_table",
	"table_digest", "verify", "discard_kept_rows", "kept_record",
	NULL
};

static const char *const relations_for_all[] = {
	"_*",

	/* They are read from the member's memory. */
	"clock_status", "join_progress", "lamport_counters", "members", "stat_replay", "stat_replication", "status",
	"transaction_progress", "waits", "write_set_usage",

	/* Each database has rows of its own. */
	"add_table_progress", "difference", "differences", "dump", "index_job", "maintenance_jobs", "replicated_database",
	"replicated_schema", "replicated_table", "resync_state", "staged_rows", "tables",
	"verify_progress",
	"kept_rows",
	NULL
};

/* lib/internal_sql.h and lib/user_code.h set both flags of the security context. REFRESH MATERIALIZED VIEW sets only the first. */
static bool
is_own_code(void)
{
	return frame_active || own_statements_in_own_function() ||
		(InSecurityRestrictedOperation() && InNoForceRLSOperation()) ||
		(creating_extension && CurrentExtensionObject == get_extension_oid("pg_quorum", true));
}

/* ---------- functions ---------- */

bool
home_only_function(Oid function)
{
	return function >= FirstNormalObjectId && session_in_further_database() &&
		tables_is_own_namespace(get_func_namespace(function)) &&
		!name_is_listed(get_func_name(function), functions_for_all);
}

void
home_only_check_call(Oid function)
{
	if (home_only_function(function) && !is_own_code())
		refuse_in_further_database(psprintf("quorum.%s()", get_func_name(function)));
}

/* ---------- relations ---------- */

/*
 * The list also has the relations that views are made of, with the view's owner as checkAsUser. A
 * view of ours that works everywhere may be made of any others, but a user's view may not.
 */
void
home_only_check_relations(List *permissions)
{
	Oid			trusted_owner = InvalidOid;
	List	   *suspects = NIL;

	foreach_ptr(CompatPermission, wanted, permissions)
	{
		if (wanted->requiredPerms == 0 || !tables_is_own(wanted->relid))
			continue;
		if (!name_is_listed(own_table_name(wanted->relid), relations_for_all))
			suspects = lappend(suspects, wanted);
		else if (own_table_is_true_view(wanted->relid) && own_table_name(wanted->relid)[0] != '_')
			trusted_owner = user_code_owner_of(wanted->relid);
	}
	if (suspects == NIL || is_own_code())
		return;

	/* The error should name what the query names. */
	foreach_ptr(const CompatPermission, wanted, suspects)
	{
		if (!OidIsValid(wanted->checkAsUser))
			refuse_in_further_database(psprintf("quorum.%s", own_table_name(wanted->relid)));
	}
	foreach_ptr(const CompatPermission, wanted, suspects)
	{
		if (wanted->checkAsUser != trusted_owner)
			refuse_in_further_database(psprintf("quorum.%s", own_table_name(wanted->relid)));
	}
}
