/*-------------------------------------------------------------------------
 *
 * writer_fitness.c
 *		The judgment of how fit each member is to be the writer; see writer_fitness.h.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/stringinfo.h"

#include "lib/shared_part.h"
#include "member/permits.h"
#include "node/timeouts.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"

/* A smaller backlog is normal under load, and delays a take-over too little to outweigh a priority. */
#define BACKLOG_US		(USECS_PER_SEC / 2)

#define POLL_MS			50

/*
 * The values of NodeReport.writer_fitness. It tells a fit member from one that has not examined
 * itself yet, and stands in for an obstacle that only a later version knows.
 */
#define COARSE_UNFIT		0
#define COARSE_LAST_CHOICE	1
#define COARSE_FIT			2

#define SEE_OTHER_CHECKS	"See its other checks in quorum.health, and its server log."

/* A new obstacle needs a row here, and the code that finds it. */
static const struct
{
	WriterFitness fitness;
	const char *detail;
	const char *hint;
}			obstacles[] = {
	[OBSTACLE_NONE] = {WRITER_FIT, NULL, NULL},
	[OBSTACLE_NOT_REPORTED] = {WRITER_UNFIT, "it has not reported that it could write",
	SEE_OTHER_CHECKS " It needs a free slot of max_worker_processes."},
	[OBSTACLE_KIND] = {WRITER_UNFIT, "it is not a data member", "Choose a data member."},
	[OBSTACLE_NO_VOTE] = {WRITER_UNFIT, "it has no vote yet", "It gets one when it has caught up."},
	[OBSTACLE_SILENT] = {WRITER_UNFIT, "it cannot be reached", "Start it, or repair the network."},
	[OBSTACLE_COPYING] = {WRITER_UNFIT, "it is copying tables", "See quorum.join_progress there."},
	[OBSTACLE_NO_SERVICE] = {WRITER_UNFIT, "it does not keep up with the log", SEE_OTHER_CHECKS},
	[OBSTACLE_NO_WORKER] = {WRITER_UNFIT, "its writer worker does not run",
	"It needs a free slot of max_worker_processes."},
	[OBSTACLE_WORKER_FAILS] = {WRITER_UNFIT, "its writer worker fails or hangs",
	"See its server log, and check its storage."},
	[OBSTACLE_NO_LEASE] = {WRITER_UNFIT, "it is appointed, but gets no lease", SEE_OTHER_CHECKS},
	[OBSTACLE_STOPPING] = {WRITER_UNFIT, "its server is shutting down", "Start it again afterwards."},
	[OBSTACLE_XIDS] = {WRITER_NOT_READY, "it has to use up transaction ids first",
		"Wait until it is ready. If the writer is lost, quorum.move_writer(name, force => true) "
	"appoints it at once, and transaction ids then go back."},
	[OBSTACLE_CONNECTIONS] = {WRITER_FAILING, "its server takes no new connections",
	"Check its postmaster, and the limits on processes and memory there."},
	[OBSTACLE_COMMITS] = {WRITER_FAILING, "its server cannot commit",
	"See its server log. After a wraparound stop, run VACUUM in all its databases."},
	[OBSTACLE_STORAGE] = {WRITER_FAILING, "its tables cannot grow",
	"Make room there, or repair the file system."},
	[OBSTACLE_APPLY_HANGS] = {WRITER_FAILING, "its commits wait for an apply worker that hangs", SEE_OTHER_CHECKS},
	[OBSTACLE_SESSION_ERRORS] = {WRITER_FAILING, "its sessions have met errors of the server within the last minutes",
	"Its server log has the errors. After a repair, wait, restart it, or call quorum.move_writer()."},
	[OBSTACLE_CERTIFICATE] = {WRITER_FLAWED, "its certificate files may keep other members from connecting",
	"See the check \"certificates\" in quorum.health."},
	[OBSTACLE_ROWS_DIFFER] = {WRITER_DAMAGED, "its rows are marked as different",
	"See quorum.differences; quorum.resync_table() repairs them."},
	[OBSTACLE_SCHEMA] = {WRITER_FLAWED, "its schema differs, an index is invalid, or copied tables are not compared yet",
	SEE_OTHER_CHECKS},
	[OBSTACLE_BACKLOG] = {WRITER_LATE, "it has to apply its backlog first",
	"Look there for load, a slow disk, and long transactions that lock replicated tables."},
	[OBSTACLE_LOGINS] = {WRITER_FAILING, "its server fails logins", "Its server log has the error."},
	[OBSTACLE_READ_ONLY] = {WRITER_FAILING, "its configuration has default_transaction_read_only = on",
	"Find out what has set that, such as a watchdog for the disk. Then reset it, and reload."},
	[OBSTACLE_INDEX] = {WRITER_FLAWED, "it has yet to build an index",
	"See quorum.index_job and quorum.maintenance_jobs there. A long transaction on that member holds up the build."},
	[OBSTACLE_STANDBYS] = {WRITER_STALLED, "it has fewer standbys than its synchronous_standby_names asks for",
	"Start its standbys, or remove the setting there and reload it."},
	[OBSTACLE_DATABASE] = {WRITER_FLAWED, "it cannot examine a database",
	"Its server log says why. Clients may be unable to use that database there."},
	[OBSTACLE_FILES] = {WRITER_DAMAGED, "it has damaged files",
	"See the check \"files\" in quorum.health."},
	[OBSTACLE_DRAINED] = {WRITER_DRAINED, "it is drained", "End it by quorum.drain(name, false)."},
	[OBSTACLE_SLOT] = {WRITER_FLAWED, "it could not continue a replication slot",
	"See the check \"slots\" in quorum.health there."},
};

/* The writer worker writes this, under the mutex. After a crash it reads the marks again. */
typedef struct WriterMarks
{
	slock_t		mutex;
	uint32		rows_differ[NODE_MAX_MEMBERS];	/* members' ids, then zeros */
	uint32		schema_differs[NODE_MAX_MEMBERS];
	uint32		drained[NODE_MAX_MEMBERS];	/* by the apply worker, without the mutex */
} WriterMarks;

static WriterMarks *marks = NULL;

void
writer_fitness_shmem_init(void)
{
	if (shared_part(&marks, "pg_quorum writer marks", sizeof(WriterMarks)))
		SpinLockInit(&marks->mutex);
}

/* ---------- what goes into the judgment ---------- */

WriterFitness
writer_obstacle_fitness(WriterObstacle obstacle)
{
	Assert(obstacle < lengthof(obstacles));
	return obstacles[obstacle].fitness;
}

void
writer_report_obstacle(NodeReport *report, WriterObstacle obstacle, const char *detail)
{
	const WriterFitness fitness = writer_obstacle_fitness(obstacle);

	report->writer_obstacle = obstacle;
	strlcpy(report->writer_detail, detail, sizeof(report->writer_detail));
	if (fitness >= WRITER_SERVES)
		report->writer_fitness = COARSE_FIT;
	else
		report->writer_fitness = fitness == WRITER_UNFIT ? COARSE_UNFIT : COARSE_LAST_CHOICE;
}

static void
store_ids(uint32 *to, const List *ids)
{
	for (int i = 0; i < NODE_MAX_MEMBERS; i++)
		to[i] = i < list_length(ids) ? list_nth_oid(ids, i) : 0;
}

void
writer_publish_marks(const List *rows_differ, const List *schema_differs)
{
	SpinLockAcquire(&marks->mutex);
	store_ids(marks->rows_differ, rows_differ);
	store_ids(marks->schema_differs, schema_differs);
	SpinLockRelease(&marks->mutex);
}

void
writer_publish_drained(const List *ids)
{
	store_ids(marks->drained, ids);
}

bool
member_is_drained(uint32 id)
{
	for (int i = 0; i < NODE_MAX_MEMBERS && id != 0; i++)
		if (marks->drained[i] == id)
			return true;
	return false;
}

static bool
is_marked(const uint32 *ids, uint32 id)
{
	bool		found = false;

	SpinLockAcquire(&marks->mutex);
	for (int i = 0; i < NODE_MAX_MEMBERS && ids[i] != 0; i++)
		found |= ids[i] == id;
	SpinLockRelease(&marks->mutex);
	return found;
}

/* ---------- the judgment ---------- */

/* Without an obstacle that we know, we go by the coarse fitness. */
static WriterObstacle
reported_obstacle(const NodeReport *report)
{
	if (report->writer_obstacle != OBSTACLE_NONE && report->writer_obstacle < lengthof(obstacles))
		return (WriterObstacle) report->writer_obstacle;
	if (report->writer_fitness == COARSE_UNFIT)
		return report->copy_phase[0] != '\0' ? OBSTACLE_COPYING : OBSTACLE_NOT_REPORTED;
	return report->writer_fitness == COARSE_LAST_CHOICE ? OBSTACLE_XIDS : OBSTACLE_NONE;
}

/*
 * An administrator may make transactions read-only by default on all members, and let chosen roles
 * write. So that setting counts against a member only if another one would serve without it.
 */
static bool
is_read_only_everywhere(void)
{
	NodeStatus *status = node_status();
	bool		found = false;

	foreach_member(m, status)
		found |= m->reachable && writer_obstacle_fitness(reported_obstacle(&m->report)) > WRITER_FAILING;
	pfree(status);
	return !found;
}

/* The leader holds entries back from idle members on purpose, which is no backlog of theirs. */
bool
writer_member_has_backlog(const NodeMemberStatus *member)
{
	return member->lag_us > BACKLOG_US + quorum_idle_member_delay_ms * INT64CONST(1000);
}

/* Of two obstacles that are equally grave, the candidate keeps the first. */
static void
add_obstacle(WriterCandidate *candidate, WriterObstacle obstacle)
{
	if (writer_obstacle_fitness(obstacle) >= candidate->fitness)
		return;
	candidate->obstacle = obstacle;
	candidate->fitness = writer_obstacle_fitness(obstacle);
}

static WriterCandidate
judge(const NodeMemberStatus *member, bool is_silent)
{
	WriterCandidate candidate = {member, WRITER_FIT, OBSTACLE_NONE};

	if (member->kind != RAFT_KIND_DATA)
		add_obstacle(&candidate, OBSTACLE_KIND);
	if (is_silent)
		add_obstacle(&candidate, OBSTACLE_SILENT);
	if (reported_obstacle(&member->report) != OBSTACLE_READ_ONLY || !is_read_only_everywhere())
		add_obstacle(&candidate, reported_obstacle(&member->report));
	if (member->is_learner)
		add_obstacle(&candidate, OBSTACLE_NO_VOTE);
	if (member->report.lacks_log_space)
		add_obstacle(&candidate, OBSTACLE_STORAGE);
	if (is_marked(marks->rows_differ, member->id))
		add_obstacle(&candidate, OBSTACLE_ROWS_DIFFER);
	if (is_marked(marks->schema_differs, member->id))
		add_obstacle(&candidate, OBSTACLE_SCHEMA);
	if (member_is_drained(member->id))
		add_obstacle(&candidate, OBSTACLE_DRAINED);
	if (member->report.certificate_trouble[0] != '\0')
		add_obstacle(&candidate, OBSTACLE_CERTIFICATE);
	if (writer_member_has_backlog(member))
		add_obstacle(&candidate, OBSTACLE_BACKLOG);
	return candidate;
}

WriterCandidate
writer_judge(const NodeMemberStatus *member)
{
	return judge(member, !member_is_responsive(member));
}

WriterCandidate
writer_judge_last_report(const NodeMemberStatus *member)
{
	return judge(member, false);
}

/* Has a maintenance job of that member failed, or is one overdue? */
static bool
lacks_maintenance(const WriterCandidate *candidate)
{
	return candidate->member->report.maintenance_trouble[0] != '\0';
}

/* The order does not depend on which member leads, or health could not name the successor. */
static int
compare_candidates(const void *first, const void *second)
{
	const WriterCandidate *a = first;
	const WriterCandidate *b = second;

	if (a->fitness != b->fitness)
		return a->fitness > b->fitness ? -1 : 1;
	if (a->fitness == WRITER_LATE && a->member->lag_us != b->member->lag_us)
		return a->member->lag_us < b->member->lag_us ? -1 : 1;
	if (a->member->priority != b->member->priority)
		return a->member->priority > b->member->priority ? -1 : 1;
	if (lacks_maintenance(a) != lacks_maintenance(b))
		return lacks_maintenance(a) ? 1 : -1;
	return (a->member->id > b->member->id) - (a->member->id < b->member->id);
}

WriterCandidate *
writer_candidates(const NodeStatus *status)
{
	WriterCandidate *candidates = palloc_array(WriterCandidate, status->nmembers);

	for (int i = 0; i < status->nmembers; i++)
		candidates[i] = writer_judge(&status->members[i]);
	qsort(candidates, status->nmembers, sizeof(WriterCandidate), compare_candidates);
	return candidates;
}

WriterCandidate
writer_best_candidate(const NodeStatus *status, uint32 except)
{
	const WriterCandidate none = {NULL, WRITER_UNFIT, OBSTACLE_NOT_REPORTED};
	const WriterCandidate *candidates = writer_candidates(status);

	for (int i = 0; i < status->nmembers; i++)
	{
		if (candidates[i].member->id != except)
			return candidates[i];
	}
	return none;
}

/* ---------- explanations ---------- */

const char *
writer_fitness_name(WriterFitness fitness)
{
	static const char *const names[] = {
		[WRITER_UNFIT] = "unfit", [WRITER_NOT_READY] = "not ready", [WRITER_FAILING] = "failing",
		[WRITER_DAMAGED] = "damaged", [WRITER_STALLED] = "stalled", [WRITER_FLAWED] = "flawed",
		[WRITER_LATE] = "late", [WRITER_FIT] = "fit", [WRITER_DRAINED] = "drained"
	};

	return names[fitness];
}

const char *
writer_obstacle_detail(const WriterCandidate *candidate)
{
	const NodeReport *report = &candidate->member->report;
	const char *detail = obstacles[candidate->obstacle].detail;

	if (detail != NULL && candidate->obstacle == report->writer_obstacle && report->writer_detail[0] != '\0')
		return psprintf("%s (%s)", detail, report->writer_detail);
	return detail;
}

const char *
writer_obstacle_hint(const WriterCandidate *candidate)
{
	return obstacles[candidate->obstacle].hint;
}

char *
writer_describe_obstacles(const NodeStatus *status, uint32 except)
{
	const WriterCandidate *candidates = writer_candidates(status);
	StringInfoData list;

	initStringInfo(&list);
	for (const WriterCandidate *c = candidates; c < candidates + status->nmembers; c++)
	{
		if (c->member->id != except && c->obstacle != OBSTACLE_NONE && c->obstacle != OBSTACLE_KIND)
			appendStringInfo(&list, "%s%s: %s", list.len > 0 ? "; " : "", c->member->name, writer_obstacle_detail(c));
	}
	return list.len > 0 ? list.data : NULL;
}

char *
writer_describe_vacancy(void)
{
	const NodeStatus *status;

	if (!writer_is_single() || writer_is_here() || !member_may(NEED_MAJORITY))
		return NULL;
	status = node_status();

	/* All members are unfit for a moment after a start. If they stay so, their own details say why. */
	if (writer_best_candidate(status, 0).fitness != WRITER_NOT_READY)
		return NULL;
	return psprintf("no member is ready to be the writer: %s", writer_describe_obstacles(status, 0));
}

/* ---------- guards ---------- */

/* The removal of a member that is of no use as writer must stay possible, whatever the others' state. */
static bool
is_indispensable(const NodeStatus *status, const NodeMemberStatus *member)
{
	const WriterCandidate next = writer_best_candidate(status, member->id);
	WriterFitness fitness = writer_judge(member).fitness;

	/* The writer may lack its lease for a moment. */
	if (member->id == writer_node() && member->reachable && fitness == WRITER_UNFIT && next.fitness == WRITER_NOT_READY)
		return true;
	return next.fitness < Min(fitness, WRITER_SERVES);
}

void
writer_require_other_than(const char *name)
{
	const int64 deadline_us = node_monotonic_us() + REPLACE_SILENCE_US;

	while (writer_is_single() && member_may(NEED_MAJORITY))
	{
		NodeStatus *status = node_status();
		const NodeMemberStatus *leaving = NULL;
		int			other_data_voters = 0;

		foreach_member(m, status)
		{
			if (strcmp(m->name, name) == 0)
				leaving = m;
			else
				other_data_voters += m->kind == RAFT_KIND_DATA && !m->is_learner;
		}

		/* The leader refuses an unknown name and the last data member, for reasons that no force overrides. */
		if (leaving == NULL || other_data_voters == 0 || !is_indispensable(status, leaving))
			return;
		if (node_monotonic_us() > deadline_us)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("without member \"%s\" the cluster would have no writer", name),
					 errdetail("No other member could take over: %s.", writer_describe_obstacles(status, leaving->id)),
					 errhint("Wait until quorum.health names a successor. "
							 "To do without one, give force => true to quorum.remove_member() or quorum.leave_cluster().")));
		pfree(status);
		node_pause(POLL_MS);
	}
}
