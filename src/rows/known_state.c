/*-------------------------------------------------------------------------
 *
 * known_state.c
 *		A server that lacks the cluster's state does not answer questions about it.
 *
 * An empty list of locks, sagas or prepared transactions tells a program that there
 * are none. So a server that was or is to be a member raises 55000 instead.
 *
 * Each public relation of the extension counts as such a question, unless it is
 * listed here. A member that merely lags answers as of its applied index, as it
 * does for replicated tables.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/extension.h"
#include "common/string.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "compat.h"
#include "lib/backend_util.h"
#include "lib/internal_sql.h"
#include "lib/process_frame.h"
#include "node/databases/databases.h"
#include "node/node.h"
#include "node/version.h"
#include "rows/own_relations.h"
#include "rows/tables.h"
#include "settings.h"

/* Why a server may not know. A data member, and a server that has nothing to do with a cluster, have none of them. */
#define ON_READ_ONLY	0x01
#define ON_WITNESS		0x02
#define ON_STANDBY		0x04
#define ON_JOINING		0x08
#define ON_FORMER		0x10
#define ON_ANY			0x1f

/* Where else a relation is right. Views named stat_* or *_progress are so anywhere. */
static const struct
{
	const char *name;
	int			states;
}			exceptions[] = {
	/* They describe this server. */
	{"clock_status", ON_ANY},
	{"drift", ON_ANY},
	{"dump", ON_ANY},
	{"health", ON_ANY},
	{"index_job", ON_ANY},
	{"kept_rows", ON_ANY},
	{"lamport_counters", ON_ANY},
	{"maintenance_jobs", ON_ANY},
	{"members", ON_ANY},
	{"metrics", ON_ANY},
	{"status", ON_ANY},
	{"waits", ON_ANY},
	{"write_set_usage", ON_ANY},

	/* They need the memory of a running member. */
	{"async_status", ON_READ_ONLY},
	{"feeds", ON_READ_ONLY},
	{"history", ON_READ_ONLY | ON_WITNESS | ON_STANDBY},
	{"leases", ON_READ_ONLY | ON_WITNESS},
	{"lock_history", ON_READ_ONLY | ON_WITNESS},
	{"locks", ON_READ_ONLY | ON_WITNESS},

	/* It shows what a data member has accepted. */
	{"registers", 0},
};

static int
states_that_know(Oid relid)
{
	const char *name = own_table_name(relid);

	for (int i = 0; i < lengthof(exceptions); i++)
	{
		if (strcmp(name, exceptions[i].name) == 0)
			return exceptions[i].states;
	}
	if (name[0] == '_' || strstr(name, "stat_") == name || pg_str_endswith(name, "_progress"))
		return ON_ANY;
	if (!own_table_is_true_view(relid) &&
		pg_class_aclcheck(relid, ACL_ID_PUBLIC, ACL_SELECT) != ACLCHECK_OK)
		return ON_ANY;			/* internal */
	return ON_READ_ONLY | ON_STANDBY;	/* they have the tables */
}

/* The last member clears these when it leaves. */
static bool
has_traces_of_cluster(void)
{
	Oid			version = relid_by_name("quorum", "_version");

	return OidIsValid(tables_catalog_oid()) &&
		(internal_sql_has_rows(tables_catalog_oid()) || (OidIsValid(version) && internal_sql_has_rows(version)));
}

/* One of ON_..., or 0. */
static int
server_state(void)
{
	node_require_loaded();
	switch (node_obstacle(NEED_ALL_STATE))
	{
		case MEMBER_NO_STATE:
			return 0;
		case MEMBER_STANDBY:
			return has_traces_of_cluster() ? ON_STANDBY : 0;
		case MEMBER_AWAITING_PEERS:
			return has_traces_of_cluster() ? ON_FORMER : ON_JOINING;
		case MEMBER_LOG_MISSING:
		case MEMBER_UNJOINED:
		case MEMBER_PLAIN:
			return has_traces_of_cluster() ? ON_FORMER : 0;
		case MEMBER_EMPTY:
			return ON_JOINING;
		case MEMBER_WITNESS:
			return ON_WITNESS;
		case MEMBER_READ_ONLY:
			return ON_READ_ONLY;
		default:
			return ON_FORMER;
	}
}

/* The extension's own SQL, which is security-restricted, knows what it reads. */
bool
known_state_is_doubtful(void)
{
	if (likely(member_may(NEED_ALL_STATE)))
		return false;
	return !quorum_allow_stale_state && !frame_is_trusted && !InSecurityRestrictedOperation() && !creating_extension &&
		!IsInParallelMode() && session_in_replicated_database();
}

static void
require_state(int states, const char *what)
{
	int			state = server_state();

	if ((state & ~states) == 0)
		return;
	version_require_converted();
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this server does not know the cluster's state of %s", what),
			 errdetail("%s", state == ON_READ_ONLY ? "This member is read-only." :
					   state == ON_WITNESS ? "This member is a witness." :
					   state == ON_STANDBY ? "This server is a standby." :
					   state == ON_JOINING ? "It has not finished joining; see quorum.status." :
					   "It takes no part in the cluster; see quorum.status."),
			 errhint("Use a data member. To work with what this server has, "
					 "SET quorum.allow_stale_state = on.")));
}

void
known_state_check(List *permissions)
{
	bool		only_named = false;
	List	   *own = NIL;

	if (!known_state_is_doubtful())
		return;
	foreach_ptr(CompatPermission, wanted, permissions)
	{
		if ((wanted->requiredPerms & ACL_SELECT) == 0 || !tables_is_own(wanted->relid))
			continue;
		if (states_that_know(wanted->relid) != ON_ANY)
			own = lappend(own, wanted);
		else if (own_table_is_true_view(wanted->relid))
			only_named = true;	/* quorum.health may be made of any others */
	}
	foreach_ptr(const CompatPermission, wanted, own)
	{
		if (!only_named || !OidIsValid(wanted->checkAsUser))
			require_state(states_that_know(wanted->relid),
						  psprintf("quorum.%s", own_table_name(wanted->relid)));
	}
}

void
known_state_check_call(const char *what)
{
	if (known_state_is_doubtful())
		require_state(ON_READ_ONLY | ON_WITNESS, what);
}

/* A server that has never had the tables cannot tell whether the cluster prepares transactions. */
void
known_state_check_listing(bool may_have_any)
{
	if (known_state_is_doubtful())
		require_state(may_have_any ? ON_READ_ONLY : ON_ANY & ~(ON_JOINING | ON_WITNESS), "prepared transactions");
}

/* Members that take no writes, and standbys, refuse by themselves. */
void
known_state_check_finish(void)
{
	require_state(ON_READ_ONLY | ON_WITNESS | ON_STANDBY, "prepared transactions");
}
