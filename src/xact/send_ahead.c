/*-------------------------------------------------------------------------
 *
 * send_ahead.c
 *		Having the other members apply a transaction before it is proposed.
 *
 * apply/apply_ahead.c is their side, and says why that is correct. For a slow transaction it only
 * saves time, and a member that does not answer is left out.
 *
 * For a schema change it is the trial, and silence is not consent. If every other member stopped at
 * a statement that only its origin could run, the cluster would not outlive that origin. So while
 * another member with tables is reachable and applies the log, one of them must confirm:
 *
 * 1. All are asked, and wait only briefly for locks. Usually all confirm. If one does and none
 *    objects, we go on, so that a report on a single member delays no migration.
 * 2. Otherwise we ask again, and insist. The application waits for our locks meanwhile, so the
 *    member soon cancels the queries in its way. One member is enough, and the others keep theirs.
 *    lock_timeout, statement_timeout and a cancel end our wait.
 *    We also wait while they have yet to create the database.
 * 3. If their sessions keep failing for other reasons, the client gets the last of those.
 *
 * A table that its owner makes replicated needs the confirmation of every member
 * (ddl/tables/designation.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "apply/apply_worker.h"
#include "ddl/remote/ddl_trial.h"
#include "ddl/tables/designation.h"
#include "lib/backend_util.h"
#include "lib/database_number.h"
#include "lib/wait_point.h"
#include "node/apply_conflict.h"
#include "node/remote/member_conn.h"
#include "node/remote/sql_probe.h"
#include "node/status.h"
#include "rows/capture.h"
#include "rows/delivery.h"
#include "rows/key_history.h"
#include "rows/session.h"
#include "xact/xact.h"

#define SLOWER_MEMBERS_MS	500
#define MAX_INSISTING		6	/* rounds */
#define FIRST_PAUSE_MS		50	/* between two of them; it doubles */

/* One transaction on its way to the other members. */
typedef struct Sending
{
	const NodePart *parts;
	int			nparts;
	Delivery	delivery;
	bool		is_trial;
	int64		took_ms;		/* the transaction's age when we began */
	int64		begun_us;
	MemberAnswer answers[NODE_MAX_MEMBERS]; /* the latest of each member */
	int			nanswers;
} Sending;

static int64
elapsed_ms(const Sending *sending)
{
	return (node_monotonic_us() - sending->begun_us) / 1000;
}

/* ---------- answers ---------- */

/* If certification would refuse us, that conflict is why a member fails, and the client's error. */
static void
report_conflict_if_any(const Sending *sending)
{
	NodeAnswer	verdict = {0};

	if (!key_history_recheck(unconstify(void *, sending->parts[0].data), sending->parts[0].len, node_commit_index(), &verdict) &&
		verdict.verdict == NODE_REFUSED)
		commit_report_verdict(&verdict);
}

static bool
is_objection(const Sending *sending, const MemberAnswer *answer)
{
	if (answer->rows != NULL)
		return false;
	if (!sending->is_trial)
		return sending->delivery >= DELIVERY_CHECK_STATEMENTS && ddltrial_is_objection(answer->sqlstate, answer->message) &&
			ERRCODE_TO_CATEGORY(answer->sqlstate) != ERRCODE_INSUFFICIENT_RESOURCES;

	/* SET LOGGED needs every member to look for rows that it would destroy (unlogged_rows.c). */
	if (answer->sqlstate == ERRCODE_LOCK_NOT_AVAILABLE && delivery_has(FACT_SET_LOGGED))
		return true;
	return ddltrial_is_objection(answer->sqlstate, answer->message);
}

/* Reports an objection, or else notes the answer. */
static void
take_answer(Sending *sending, MemberAnswer *answer, bool tried_rows)
{
	int			i = 0;

	if (is_objection(sending, answer))
	{
		/* A trial applies the rows too, and can miss one. */
		tried_rows |= answer->sqlstate == ERRCODE_DATA_CORRUPTED;

		/* A result that differs (0A000) can come from a schema change that was committed first. */
		if (tried_rows || answer->sqlstate == ERRCODE_FEATURE_NOT_SUPPORTED)
			report_conflict_if_any(sending);

		/* A missing or duplicate row most likely means a conflicting earlier entry. */
		if (tried_rows && (answer->sqlstate == ERRCODE_DATA_CORRUPTED ||
						   (answer->sqlstate == ERRCODE_UNIQUE_VIOLATION && sending->delivery == DELIVERY_CHECK_ROWS)))
		{
			answer->sqlstate = ERRCODE_T_R_SERIALIZATION_FAILURE;
			answer->hint = "The transaction might succeed if retried, unless the row's key names a dropped object.";
		}
		ddltrial_report_objection(answer);
	}
	while (i < sending->nanswers && strcmp(sending->answers[i].node_name, answer->node_name) != 0)
		i++;
	if (i == NODE_MAX_MEMBERS)
		return;					/* members have come and gone meanwhile */
	sending->answers[i] = *answer;
	sending->nanswers = Max(sending->nanswers, i + 1);
}

/* The member of this answer. NULL if it has left, or has answered that it does not apply the log. */
static const NodeMemberStatus *
member_to_count_on(const NodeStatus *status, const MemberAnswer *answer)
{
	if (answer->sqlstate == ERRCODE_CANNOT_CONNECT_NOW)
		return NULL;
	return status_find_member(status, answer->node_id);
}

/* For an answer that has just come: is its member reachable, and does that member apply the log? */
static bool
is_applying(const NodeStatus *status, const MemberAnswer *answer)
{
	const NodeMemberStatus *member = member_to_count_on(status, answer);

	if (member == NULL)
		return false;

	/* A member that has answered knows best. Reports are older, and a joining server may refuse us. */
	return ERRCODE_TO_CATEGORY(answer->sqlstate) == ERRCODE_CONNECTION_EXCEPTION ?
		ddltrial_member_applies(member) : member_is_responsive(member);
}

/*
 * Returns the names of the members of which one has yet to confirm, and the answer of the first.
 * Once any member has confirmed, those are only members of an older major version than all that
 * have, unless the transaction needs every member.
 */
static List *
members_to_ask_again(Sending *sending, MemberAnswer **first)
{
	const int	oldest_major = ddltrial_oldest_major(sending->answers, sending->nanswers);
	NodeStatus *status = NULL;
	bool		is_confirmed = false;
	List	   *names = NIL;

	Assert(sending->nanswers >= 0);
	for (int i = 0; i < sending->nanswers; i++)
		is_confirmed |= sending->answers[i].rows != NULL;
	for (int i = sending->nanswers - 1; i >= 0; i--)
	{
		MemberAnswer *answer = &sending->answers[i];

		if (delivery_has(FACT_NEEDS_ALL) ? answer->rows != NULL :
			is_confirmed && node_member_major(answer->node_name) >= oldest_major)
			continue;
		if (status == NULL)
			status = node_status();
		if (!is_applying(status, answer))
			continue;
		names = lappend(names, answer->node_name);
		*first = answer;
	}
	return names;
}

/* ---------- asking ---------- */

/* In an ahead session on each of these members; NIL means all. */
static void
ask_in_sessions(Sending *sending, List *members, int lock_wait_ms, bool insists, int timeout_ms, MemberGrace *grace)
{
	const MemberUpload upload = {AHEAD_UPLOAD, sending->parts, sending->nparts};
	const RaftXactId xact_id = commit_xact_id();
	const bool	try_rows = insists || sending->delivery == DELIVERY_CHECK_ROWS;
	char	   *sql = psprintf(AHEAD_QUERY, xact_id.node, xact_id.incarnation, xact_id.counter,
							   node_snapshot_index(), try_rows ? "true" : "false", lock_wait_ms,
							   insists ? "true" : "false");
	MemberAnswer *answers;
	int			nanswers;

	answers = member_start_all(sending->delivery == DELIVERY_LOG ?
							   TRIAL_APPLICATION_NAME : AHEAD_APPLICATION_NAME,
							   members, sql, &upload, timeout_ms, grace, &nanswers);
	if (sending->is_trial)
		sql_probe_note(answers, nanswers);
	for (int i = 0; i < nanswers; i++)
		take_answer(sending, &answers[i], try_rows);
}

/*
 * In the trial sessions that we keep. False: they were not used. *again: the members that have
 * failed without saying why. An early piece may have failed long ago, so its member is among those
 * too, unless we can do without it.
 */
static bool
ask_trial_sessions(Sending *sending, int lock_wait_ms, List **again)
{
	bool		was_early;
	MemberStream *stream = trial_stream_finish(sending->parts, sending->delivery == DELIVERY_LOG,
											   lock_wait_ms, &was_early);
	MemberAnswer *answers;
	int			nanswers;
	bool		is_confirmed = false;

	if (stream == NULL)
		return false;
	answers = member_stream_answers(stream, &nanswers);
	for (int i = 0; i < nanswers; i++)
		is_confirmed |= answers[i].rows != NULL && !delivery_has(FACT_SET_LOGGED);
	for (int i = 0; i < nanswers; i++)
	{
		if (answers[i].rows == NULL && (answers[i].sqlstate == 0 || (was_early && !is_confirmed)))
			*again = lappend(*again, answers[i].node_name);
		else
			take_answer(sending, &answers[i], false);
	}
	return true;
}

/* The members that are not named have applied the last piece of a stream. */
static void
note_streamed(Sending *sending, List *failed)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);

	for (int i = 0; i < nmembers; i++)
	{
		MemberAnswer answer = {.node_id = members[i].id,.rows = palloc0_object(MemberRows)};

		strlcpy(answer.node_name, members[i].name, sizeof(answer.node_name));
		if (!list_member_cstring(failed, answer.node_name))
			take_answer(sending, &answer, false);
	}
}

/* How long a member waits for a lock in the first round. 0 leaves that to the member. */
static int
first_lock_wait_ms(const Sending *sending)
{
	int			limit_ms = Min(LockTimeout > 0 ? LockTimeout : INT_MAX, StatementTimeout > 0 ? StatementTimeout : INT_MAX);

	if (delivery_lock_wait_ms() > 0 || !sending->is_trial)
		return delivery_lock_wait_ms();
	return Min(limit_ms, BRIEF_LOCK_WAIT_MS);
}

/* ---------- insisting ---------- */

[[noreturn]] static void
report_unconfirmed(const MemberAnswer *answer)
{
	if (answer->sqlstate == ERRCODE_LOCK_NOT_AVAILABLE)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout"),
				 errdetail("Another member has to run the schema change before it is committed. Member \"%s\" has waited for a lock.",
						   answer->node_name),
				 errhint("Nothing was changed on any member.")));

	if (delivery_has(FACT_NEEDS_ALL))
		designation_report_absent(answer->node_name, answer->message);
	ddltrial_report_unconfirmed(answer);
}

/*
 * Are there members that apply the log, and have all of them yet to reach this entry? The answers
 * grow old while we wait, so this goes by the reports. A member may have begun a table sync since,
 * and that can be waiting for our locks.
 */
static bool
all_lag_behind(const Sending *sending, uint64 index)
{
	NodeStatus *status = node_status();
	int			applying = 0;
	int			lagging = 0;

	for (const MemberAnswer *answer = sending->answers; answer < sending->answers + sending->nanswers; answer++)
	{
		const NodeMemberStatus *member = member_to_count_on(status, answer);

		if (!ddltrial_member_applies(member))
			continue;
		applying++;
		lagging += member->applied_index < index;
	}
	pfree(status);
	return applying > 0 && lagging == applying;
}

/*
 * An ahead session waits by itself until its member has caught up. But it cannot connect to a
 * database that the member has yet to create or rename, and the copy of a template takes any time.
 */
static void
await_database(const Sending *sending)
{
	const uint64 index = node_snapshot_index();

	while (my_database_number() != HOME_DATABASE && all_lag_behind(sending, index))
		node_pause(FIRST_PAUSE_MS);
}

/*
 * Of these members, one that has met a lock. The oldest major version has to confirm in any case.
 */
static const MemberAnswer *
one_that_met_lock(const Sending *sending, List *members)
{
	const MemberAnswer *found = NULL;

	for (int i = 0; i < sending->nanswers; i++)
	{
		const MemberAnswer *answer = &sending->answers[i];

		if (answer->sqlstate == ERRCODE_LOCK_NOT_AVAILABLE &&
			list_member_cstring(members, answer->node_name) &&
			(found == NULL ||
			 node_member_major(answer->node_name) < node_member_major(found->node_name)))
			found = answer;
	}
	return found;
}

static void
insist(Sending *sending)
{
	MemberAnswer *first = NULL;
	List	   *members = members_to_ask_again(sending, &first);
	const int64 waited_ms = one_that_met_lock(sending, members) != NULL ? elapsed_ms(sending) : 0;
	const int	lock_wait_ms = LockTimeout > 0 ? (int) Max(LockTimeout - waited_ms, 1) : INT_MAX;

	for (int round = 0; members != NIL; round++)
	{
		/* Once a member has confirmed, the others get the time for their work, but little for locks. */
		MemberGrace grace = {.allowed_us = (SLOWER_MEMBERS_MS + sending->took_ms) * 1000};
		const MemberAnswer *locked = one_that_met_lock(sending, members);
		List	   *asked = locked == NULL || delivery_has(FACT_NEEDS_ALL) ? members :
			list_make1(pstrdup(locked->node_name));

		report_conflict_if_any(sending);
		ask_in_sessions(sending, asked, lock_wait_ms, true, MEMBER_WHILE_REACHABLE, &grace);
		members = members_to_ask_again(sending, &first);
		if (members == NIL)
			return;
		if ((locked = one_that_met_lock(sending, asked)) != NULL || round + 1 == MAX_INSISTING)
			report_unconfirmed(locked != NULL ? locked : first);
		for (int64 end_us = node_monotonic_us() + (FIRST_PAUSE_MS << round) * INT64CONST(1000); node_monotonic_us() < end_us;)
			node_pause(FIRST_PAUSE_MS);
		await_database(sending);
	}
}

/* ---------- the whole ---------- */

/* This goes by the list of members, since one whose address is unknown has not even been asked. */
static void
require_all(const Sending *sending)
{
	const NodeStatus *status = node_status();

	for (const NodeMemberStatus *member = status->members;
		 member < status->members + status->nmembers; member++)
	{
		const char *reason = "it could not be asked";

		for (const MemberAnswer *answer = sending->answers;
			 answer < sending->answers + sending->nanswers; answer++)
		{
			if (strcmp(answer->node_name, member->name) == 0)
				reason = answer->rows != NULL ? NULL : answer->message;
		}
		if (reason != NULL && member->id != node_id() && member->kind != RAFT_KIND_WITNESS)
			designation_report_absent(member->name, reason);
	}
}

static void
send_to_all(Sending *sending)
{
	const int	lock_wait_ms = first_lock_wait_ms(sending);
	const int	timeout_ms = sending->is_trial ? MEMBER_WHILE_REACHABLE :
		(int) Min(AHEAD_PATIENCE_MS + 3 * sending->took_ms + lock_wait_ms, INT_MAX);

	/* Without a grace we wait for the slower members, too, any of which may object. */
	MemberGrace *grace = sending->delivery == DELIVERY_AHEAD && !sending->is_trial ? stream_grace() : NULL;
	List	   *members;

	if (stream_finish(sending->parts, timeout_ms, grace, &members))
		return;
	if (members != NIL)
		note_streamed(sending, members);
	else if (sending->is_trial && ask_trial_sessions(sending, lock_wait_ms, &members) &&
			 members == NIL)
		return;
	ask_in_sessions(sending, members, lock_wait_ms, false, timeout_ms, grace);
}

/* PostgreSQL stops the statement's timer before it commits, so we start it again for this wait. */
static void
have_confirmed_in_time(Sending *sending)
{
	const bool	needs_timer = StatementTimeout > 0 && !get_timeout_active(STATEMENT_TIMEOUT);

	if (needs_timer)
	{
		TimestampTz begun = Max(GetCurrentStatementStartTimestamp(),
								get_timeout_start_time(STATEMENT_TIMEOUT));

		enable_timeout_at(STATEMENT_TIMEOUT, TimestampTzPlusMilliseconds(begun, StatementTimeout));
	}
	PG_TRY();
	{
		send_to_all(sending);
		insist(sending);
	}
	PG_FINALLY();
	{
		if (needs_timer)
			disable_timeout(STATEMENT_TIMEOUT, true);
	}
	PG_END_TRY();
	CHECK_FOR_INTERRUPTS();
}

void
ahead_before_proposal(const NodePart *parts, int nparts)
{
	const bool	is_trial = ddltrial_is_needed(parts);
	Size		bytes = 0;
	Delivery	delivery;
	Sending    *sending;

	for (int i = 0; i < nparts; i++)
		bytes += parts[i].len;
	delivery = delivery_choose(bytes, is_trial);
	if (delivery == DELIVERY_LOG && !is_trial)
		return;

	sending = palloc0_object(Sending);
	sending->parts = parts;
	sending->nparts = nparts;
	sending->delivery = delivery;
	sending->is_trial = is_trial;
	sending->took_ms = TimestampDifferenceMilliseconds(GetCurrentTransactionStartTimestamp(), GetCurrentTimestamp());
	sending->begun_us = node_monotonic_us();
	if (!is_trial)
	{
		send_to_all(sending);
		return;
	}
	conflict_note_trial();
	have_confirmed_in_time(sending);
	if (delivery_has(FACT_NEEDS_ALL))
		require_all(sending);
	ddltrial_require_oldest_major(sending->answers, sending->nanswers);
	WAIT_POINT("tried");
}
