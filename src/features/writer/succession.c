/*-------------------------------------------------------------------------
 *
 * succession.c
 *		When the writer is replaced, and by which member.
 *
 * The writer is replaced by the best other member (node/writer/writer_fitness.h), once
 * that has been the better one for quorum.writer_timeout without a break. So a
 * fault that all members share changes nothing, and neither does one that passes.
 *
 * Each member watches the writer, so that a new leader already knows for how
 * long it has been missing. A wrong decision here closes connections, but the
 * fences keep it from doing more harm.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "features/writer/writer_internal.h"
#include "member/permits.h"
#include "node/timeouts.h"

/* In this time a member that was unfit for a moment has recovered, and its report has arrived. */
#define SECOND_CHANCE_US	(5 * WORKER_PING_US)

int			quorum_writer_timeout_ms = 3000;

static int64 sound_seen_us = 0;

/* The Raft worker renews our own report only once a second, and we know better. */
static const NodeStatus *
current_status(void)
{
	NodeStatus *status = node_status();

	foreach_member(m, status)
	{
		if (m->id != node_id())
			continue;
		self_check_fill_report(&m->report);
		m->last_contact = GetCurrentTimestamp();
	}
	return status;
}

/* As of the writer's last report, is there no reason to prefer a member of that fitness? */
static bool
is_good_enough(const Appointment *appointment, const NodeMemberStatus *writer, WriterFitness rival)
{
	const WriterFitness fitness = writer_judge_last_report(writer).fitness;

	/* Closing all connections is too high a price for a backlog or a flaw, which load or a role can cause. */
	if (fitness >= WRITER_SERVES && writer_news().admitted == appointment->since)
		return true;
	return fitness != WRITER_UNFIT && fitness >= rival;
}

/* For how long the writer has been silent or not good enough, as far as we have watched it. */
static int64
missing_us(const Appointment *appointment, const NodeMemberStatus *writer, WriterFitness rival)
{
	static uint64 watched = 0;
	static int64 watched_us = 0;
	static int64 well_us = 0;
	int64		now_us = node_monotonic_us();

	/* After a gap, it is this member that has stood still. */
	if (appointment->since != watched || now_us - watched_us > 2 * WORKER_PING_US)
		well_us = now_us;
	else if (writer != NULL && is_good_enough(appointment, writer, rival))
		well_us = Max(well_us, now_us - Max(GetCurrentTimestamp() - writer->last_contact, 0));
	watched = appointment->since;
	watched_us = now_us;
	return now_us - well_us;
}

/*
 * Appointing is the leader's job, since it hears all members. But it needs a working
 * writer worker for that, and must have applied the log. Otherwise any member stands in.
 */
static bool
may_appoint(const NodeStatus *status)
{
	foreach_member(m, status)
	{
		if (m->is_leader && m->reachable &&
			(writer_judge_last_report(m).fitness == WRITER_UNFIT || writer_member_has_backlog(m)))
			return true;
	}
	return member_leads();
}

/* Is it certain that this writer will not come back under its appointment? Then there is nothing to wait for. */
static bool
is_gone(const Appointment *appointment, const NodeMemberStatus *writer)
{
	return writer == NULL || writer->kind != RAFT_KIND_DATA || writer->port_is_closed ||
		(writer_news().retired == appointment->since && appointment->node != node_id());
}

/*
 * A damaged member would overwrite good rows at once, whereas a sound one is often unfit for a
 * moment: after its start, a long election or a failed probe. So we note when we have last seen a
 * sound member. We must assume that there was one while we stood still or lacked a majority.
 */
static void
watch_sound_members(const NodeStatus *status)
{
	static int64 watched_us = 0;
	const int64 now_us = node_monotonic_us();

	if (now_us - watched_us > 2 * WORKER_PING_US || !member_may(NEED_MAJORITY) ||
		writer_best_candidate(status, 0).fitness > WRITER_DAMAGED)
		sound_seen_us = now_us;
	watched_us = now_us;
}

static bool
awaits_sound_member(void)
{
	return node_monotonic_us() - sound_seen_us < SECOND_CHANCE_US;
}

/*
 * The member that has nominated us may not have known of our mark, and after a restart we
 * nominate ourselves. But we have applied the log up to the appointment, so we do know.
 */
bool
succession_declines(const Appointment *appointment)
{
	return appointment->node == node_id() && !writer_is_here() && self_check_may_be_marked() &&
		awaits_sound_member();
}

uint32
succession_choose(const Appointment *appointment)
{
	const NodeStatus *status = current_status();
	const NodeMemberStatus *writer = status_find_member(status, appointment->node);
	const WriterCandidate best = writer_best_candidate(status, appointment->node);
	const bool	is_missing = missing_us(appointment, writer, best.fitness) > quorum_writer_timeout_ms * INT64CONST(1000);

	watch_sound_members(status);
	if (!member_may(NEED_MAJORITY) || best.fitness == WRITER_UNFIT ||
		(best.fitness == WRITER_DAMAGED && awaits_sound_member()))
		return 0;

	/* Only another data member with a vote is ever appointed. */
	Assert(best.member->id != appointment->node);
	Assert(best.member->kind == RAFT_KIND_DATA && !best.member->is_learner);
	if (succession_declines(appointment) && best.fitness > WRITER_DAMAGED)
		return best.member->id;
	return (is_missing || is_gone(appointment, writer)) && may_appoint(status) ? best.member->id : 0;
}

void
succession_log(const Appointment *replaced, uint32 successor)
{
	const NodeStatus *status = current_status();
	const NodeMemberStatus *next = status_find_member(status, successor);
	const char *obstacles = writer_describe_obstacles(status, 0);

	if (next != NULL && successor != replaced->node)
		ereport(LOG,
				(errmsg("pg_quorum: appointing member \"%s\" as the writer", next->name),
				 obstacles != NULL ? errdetail("These members are not fully fit: %s.", obstacles) : 0));
}
