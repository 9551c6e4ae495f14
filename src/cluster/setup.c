/*-------------------------------------------------------------------------
 *
 * setup.c
 *		The set-up workers of a server with quorum.peers; see node/formation.h.
 *
 * One creates quorum.database (setup_database.c). The other creates the extension
 * there, and makes the calls that the Raft worker decides on. Each step can be
 * repeated after a crash. Both end when the server is a member of a cluster that
 * has been founded, and do nothing on a server that has ever had a log: a removed
 * member or a restored backup needs a person.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "feature.h"
#include "lib/background_job.h"
#include "cluster/setup.h"
#include "node/formation.h"
#include "node/node.h"
#include "node/own_address.h"
#include "node/status.h"
#include "node/version.h"

#define POLL_MS			100
#define RETRY_MS		1000
#define FOUNDER_ID		1

PGDLLEXPORT void setup_member_main(Datum arg);

void
setup_register_workers(void)
{
	BackgroundWorker worker;

	if (quorum_peers.count == 0)
		return;
	setup_database_register();
	jobworker_describe(&worker, "pg_quorum member set-up", "setup_member_main", 1);
	RegisterBackgroundWorker(&worker);
}

/* A read-only member counts once it has its tables. */
static int
count_voters(void)
{
	NodeStatus *status = node_status();
	int			voters = 0;

	for (int i = 0; i < status->nmembers; i++)
		voters += !status->members[i].is_learner ||
			(status->members[i].kind == RAFT_KIND_READ_ONLY &&
			 (status->members[i].id == node_id() ? node_applied_index() : status->members[i].applied_index) != 0);
	pfree(status);
	return voters;
}

static void
become_member(void)
{
	int			peer;
	FormationAction action = formation_take_decision(&peer);

	if (action == FORMATION_WAIT)
		return;
	if (action != FORMATION_CREATE)
		setup_database_match(quorum_peers.addresses[peer]);
	formation_set_founding(action == FORMATION_JOIN ? FOUNDING_OVER : FOUNDING_CLOSED);

	/* The leader lets us replace a member of our name only if that is silent. */
	(void) jobworker_execute(action == FORMATION_CREATE ? "SELECT quorum.create_cluster()" :
							 psprintf("SELECT quorum.join_cluster(%s, replace => true)", quote_literal_cstr(quorum_peers.addresses[peer])));
}

static void
finish_founding(void)
{
	int			nmembers = node_status()->nmembers;

	/* After a start, the Raft worker publishes the members some time after it has opened the log. */
	if (!member_may(NEED_MEMBERSHIP) || member_is(MEMBER_APPLY_STARTING) || nmembers == 0)
		return;
	if (formation_founding() == FOUNDING_CLOSED)
	{
		/* Others join only after this, so it is still to do only if we are alone. */
		if (node_id() == FOUNDER_ID && nmembers == 1)
		{
			jobworker_start_xact();
			FEATURES_CALL(table_event, TABLES_OF_NEW_CLUSTER, InvalidOid);
			jobworker_commit_xact();
			(void) jobworker_execute("SELECT quorum.add_database()");
		}
		formation_set_founding(FOUNDING_OPEN);
	}
	if (count_voters() > quorum_peers.count / 2)
		formation_set_founding(FOUNDING_OVER);
}

/* Shown until the next step has succeeded, and logged once. */
static void
report_failure(const ErrorData *edata)
{
	static char last[NODE_DETAIL_LEN];
	char		reason[NODE_DETAIL_LEN];

	snprintf(reason, sizeof(reason), "the set-up by quorum.peers failed: %s%s%s", edata->message,
			 edata->detail ? ": " : "", edata->detail ? edata->detail : "");
	if (strcmp(reason, last) != 0)
		ereport(LOG,
				(errcode(edata->sqlerrcode),
				 errmsg("pg_quorum: %s", reason),
				 edata->detail && strlen(reason) == sizeof(reason) - 1 ? errdetail_internal("%s", edata->detail) : 0,
				 edata->hint == NULL ? 0 :
				 errhint("%s%s", edata->hint,
						 member_is(MEMBER_AWAITING_PEERS) ? " If this server is not to be a member, clear quorum.peers and restart it instead." : "")));
	strlcpy(last, reason, sizeof(last));
	if (!member_may(NEED_MEMBERSHIP) || formation_founding() == FOUNDING_CLOSED)
		node_apply_detail(reason);
}

/* False after an error. */
static bool
try_step(MemoryContext context)
{
	volatile bool good = true;

	PG_TRY();
	{
		if (node_has_no_cluster())
			become_member();
		else
			finish_founding();
	}
	PG_CATCH();
	{
		report_failure(jobworker_catch(context));
		good = false;
	}
	PG_END_TRY();
	return good;
}

void
setup_member_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum set-up", ALLOCSET_DEFAULT_SIZES);
	bool		has_failed = false;

	jobworker_begin();
	version_await_verdict();
	if (node_has_no_cluster())
		(void) jobworker_execute("CREATE EXTENSION IF NOT EXISTS pg_quorum");
	formation_note_extension(true);
	while (node_has_no_cluster() || formation_founding() != FOUNDING_OVER)
	{
		bool		good;

		MemoryContextSwitchTo(context);
		good = try_step(context);
		if (good && has_failed && member_may(NEED_MEMBERSHIP))
			node_apply_detail(NULL);
		has_failed = !good || (has_failed && !member_may(NEED_MEMBERSHIP));
		MemoryContextSwitchTo(TopMemoryContext);
		MemoryContextReset(context);
		jobworker_wait(good ? POLL_MS : RETRY_MS);
	}
	proc_exit(0);
}
