/*-------------------------------------------------------------------------
 *
 * trial_worker.c
 *		The process that makes the trials of all other members' sessions, and
 *		how they ask it (node/trial_relay.h).
 *
 * It starts with the first request and exits when it has been idle for a
 * while. Like the apply worker, it runs the statements of all roles.
 *
 * A request is the origin's applied index (8 bytes), and the records. An answer
 * is a SQLSTATE (4 bytes), 0 for success; else message, detail and hint follow,
 * each with a zero at its end.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/xact.h"
#include "pgstat.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"

#include "rows/store/apply.h"
#include "ddl/ddl.h"
#include "ddl/ddl_trial.h"
#include "lib/background_job.h"
#include "lib/bytes.h"
#include "node/trial_relay.h"
#include "node/version.h"
#include "rows/writeset_put.h"

#define IDLE_MS		5000

/* ---------- origin ---------- */

/* The next text of an answer; NULL if it is empty. */
static char *
next_text(const TrialReply *reply, Size *at)
{
	char	   *string = reply->answer + Min(*at, reply->len);

	*at += strlen(string) + 1;
	return string[0] != '\0' ? string : NULL;
}

/* False: the member has to be asked in a session. */
static bool
read_reply(const TrialReply *reply, MemberAnswer *answer)
{
	Size		at = 4;

	if (reply->is_late)
	{
		answer->sqlstate = ERRCODE_QUERY_CANCELED;
		answer->message = psprintf("it has not answered within %d ms", TRIAL_TIMEOUT_MS);
		return true;
	}
	if (reply->len < at)
		return false;
	answer->sqlstate = (int) get_u32((const uint8 *) reply->answer);
	answer->rows = answer->sqlstate == 0 ? palloc0_object(MemberRows) : NULL;
	answer->message = next_text(reply, &at);
	answer->detail = next_text(reply, &at);
	answer->hint = next_text(reply, &at);
	return answer->rows != NULL || answer->message != NULL;
}

int
trial_workers_ask(const StringInfoData *records, MemberAnswer *answers, List **others)
{
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);
	bool		have_workers = cluster_version_at_least(PGQ_V1_1);
	TrialReply	replies[NODE_MAX_MEMBERS];
	char	   *names[NODE_MAX_MEMBERS];
	int			nreplies = 0;
	int			nanswers = 0;
	StringInfoData request;

	*others = NIL;
	for (int i = 0; i < nmembers; i++)
	{
		if (!have_workers || members[i].port == 0)
		{
			*others = lappend(*others, members[i].name);
			continue;
		}
		names[nreplies] = members[i].name;
		replies[nreplies++] = (TrialReply) {.member = members[i].id};
	}
	initStringInfo(&request);
	ws_put_fixed(&request, node_applied_index(), 8);
	appendBinaryStringInfo(&request, records->data, records->len);
	trial_relay_ask(&request, replies, nreplies);
	pfree(request.data);

	for (int i = 0; i < nreplies; i++)
	{
		MemberAnswer answer = {.node_id = replies[i].member};

		strlcpy(answer.node_name, names[i], sizeof(answer.node_name));
		if (read_reply(&replies[i], &answer))
			answers[nanswers++] = answer;
		else
			*others = lappend(*others, names[i]);
	}
	return nanswers;
}

/* ---------- the worker ---------- */

static void
put_text(StringInfo to, const char *string)
{
	appendStringInfoString(to, string != NULL ? string : "");
	appendStringInfoChar(to, '\0');
}

static void
make_trial(const char *request, Size len, StringInfo answer)
{
	MemoryContext context = CurrentMemoryContext;

	PG_TRY();
	{
		ddltrial_prepare_process();
		jobworker_start_xact();
		ddltrial_run(get_u64((const uint8 *) request), request + 8, len - 8);
		jobworker_commit_xact();
		ws_put_fixed(answer, 0, 4);
	}
	PG_CATCH();
	{
		ErrorData  *edata;

		disable_all_timeouts(false);
		edata = jobworker_catch(context);
		apply_in_user_statement = false;
		ddl_depth = 0;
		ws_put_fixed(answer, (uint32) edata->sqlerrcode, 4);
		put_text(answer, edata->message);
		put_text(answer, edata->detail);
		put_text(answer, edata->hint);
	}
	PG_END_TRY();
}

void
trial_worker_main(Datum arg)
{
	MemoryContext context = AllocSetContextCreate(TopMemoryContext, "pg_quorum trial", ALLOCSET_DEFAULT_SIZES);
	int64		used_us = node_monotonic_us();

	jobworker_begin();
	if (!trial_relay_attach())
		return;
	SetConfigOption("application_name", "pg_quorum trial", PGC_USERSET, PGC_S_OVERRIDE);
	SetConfigOption("synchronous_commit", "off", PGC_USERSET, PGC_S_OVERRIDE);	/* a trial leaves nothing */
	while (node_monotonic_us() < used_us + IDLE_MS * INT64CONST(1000))
	{
		Size		len;
		const char *request = trial_relay_take(&len);
		StringInfoData answer;

		if (request == NULL)
		{
			pgstat_report_activity(STATE_IDLE, NULL);
			jobworker_wait(IDLE_MS / 5);
			continue;
		}
		pgstat_report_activity(STATE_RUNNING, "trying schema statements of another member");
		MemoryContextReset(context);
		MemoryContextSwitchTo(context);
		initStringInfo(&answer);
		if (len > 8)
			make_trial(request, len, &answer);
		trial_relay_answer(&answer);
		used_us = node_monotonic_us();
	}
}
