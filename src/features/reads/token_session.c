/*-------------------------------------------------------------------------
 *
 * token_session.c
 *		The session's causal token, exposed as quorum.causal_token.
 *
 * The setting is a view of what the session has seen (token.h). SET merges a
 * token in, so an older token has no effect, and neither ROLLBACK nor RESET
 * moves it back. We report it to the client whenever it advances: with the
 * response to COMMIT, and after a causal read inside a transaction.
 *
 * Behind a pooler, the client that has read may not be the one that got the last
 * report. So the end of each transaction with a causal read reports it too, even
 * if it has not advanced.
 *
 * A token can be set when tables cannot be read (connection options, ALTER
 * ROLE ... SET, parallel workers). We then check only its syntax, and
 * authenticate it when a statement next needs it.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "node/databases/databases.h"
#include "rows/store/apply.h"
#include "features/async/async.h"
#include "node/clock/clock_shmem.h"
#include "compat.h"
#include "features/reads/read.h"
#include "features/reads/token.h"
#include "features/lock/lock.h"
#include "pg/client_socket.h"
#include "lib/format.h"
#include "xact_state/plain_read.h"
#include "node/node.h"

PG_FUNCTION_INFO_V1(quorum_current_token);
PG_FUNCTION_INFO_V1(quorum_wait_for);

#define TOKEN_SETTING	"quorum.causal_token"
#define KEY_POLL_MS		10

/* What the check hook hands to the assign hook. */
typedef struct SetToken
{
	bool		checked;
	CausalToken token;
} SetToken;

static char *quorum_causal_token = NULL;

static uint64 required = 0;
static uint64 seen = 0;
static uint64 seen_committed = 0;	/* by the transaction in progress, decided
									 * in the log */
static HlcTimestamp seen_timestamp;
static UnsentMark marks[TOKEN_MAX_MARKS];
static int	nmarks = 0;
static bool outdates_snapshot = false;
static bool report_due = false;
static bool reporting = false;
static bool follows_updates = false;

static CausalToken pending;
static char pending_text[TOKEN_TEXT_LEN + 1];
static bool has_pending = false;

/* the text for shown_index, once made */
static char shown[TOKEN_TEXT_LEN + 1];
static uint64 shown_index = 0;
static bool marks_changed = false;

/* ---------- checking ---------- */

/* NULL: it is one of this cluster's. Else why not. */
static const char *
find_fault(const CausalToken *token, const uint8 *key)
{
	pg_uuid_t	cluster;

	if (node_cluster_id(&cluster) &&
		memcmp(token->cluster, cluster.data, TOKEN_CLUSTER_LEN) != 0)
		return "It is a token of another cluster.";
	if (!token_is_authentic(token, key))
		return "It was not issued by this cluster.";
	return NULL;
}

static const char newer_fault[] = "It was " WRITTEN_BY_NEWER ".";

/* Why token_decode() has refused this text. */
static const char *
decoding_fault(const char *text)
{
	return token_is_newer(text) ? newer_fault : "It is not a well-formed token.";
}

static const char *
fault_hint(const char *fault)
{
	return fault == newer_fault ? NEWER_HINT :
		"Tokens come from quorum.causal_token or quorum.current_token(), "
		"on any member of this cluster.";
}

static void
report_bad_token(const char *why)
{
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("invalid causal token"),
			 errdetail("%s", why),
			 errhint("%s", fault_hint(why))));
}

/*
 * Wait for the key that is needed to check a token. A valid token implies that
 * the key is in the log. Returns NULL on timeout.
 */
static const uint8 *
wait_for_key(int64 deadline_us)
{
	const uint8 *key;

	while ((key = token_key_load()) == NULL)
	{
		if (deadline_us != 0 && node_monotonic_us() >= deadline_us)
			return NULL;
		node_pause(KEY_POLL_MS);
	}
	return key;
}

/* ---------- what the session has seen ---------- */

/* A session may outlive its server's cluster. */
static void
forget_former_log(void)
{
	static uint32 log_number = 0;

	if (likely(log_number == node_log_number()))
		return;
	log_number = node_log_number();
	required = seen = shown_index = 0;
	nmarks = 0;
	shown[0] = '\0';
}

void
token_drop_mark(uint32 node)
{
	for (int i = 0; i < nmarks; i++)
	{
		if (marks[i].node != node)
			continue;
		marks[i] = marks[--nmarks];
		marks_changed = true;
	}
}

/*
 * An index serves without the member that has written, and keeps the token short. We do this between
 * transactions, since the index can be later than a snapshot that shows all of the mark.
 */
static void
replace_sent_marks(void)
{
	for (int i = nmarks - 1; i >= 0; i--)
	{
		uint64		index;

		/* This member shows its own changes already, and must not have to wait for their merge. */
		if (!unsent_mark_is_sent(marks[i], &index) || (marks[i].node == node_id() && index > unsent_own().merged_index))
			continue;
		token_drop_mark(marks[i].node);
		token_repeated(index);
	}
}

static void
take_in_mark(UnsentMark mark)
{
	int			i = 0;

	/* A cluster has no more members than there is room for, and the marks of former ones go. */
	if (nmarks == TOKEN_MAX_MARKS)
		replace_sent_marks();
	while (i < nmarks && marks[i].node != mark.node)
		i++;
	if (i == TOKEN_MAX_MARKS || (i < nmarks && marks[i].word >= mark.word))
		return;
	marks[i] = mark;
	nmarks = Max(nmarks, i + 1);
	marks_changed = true;
}

void
token_add_mark(UnsentMark mark)
{
	forget_former_log();
	take_in_mark(mark);
	report_due = true;
}

const UnsentMark *
token_marks(int *count)
{
	*count = nmarks;
	return marks;
}

/* Changes of this member need no wait, but they may have committed after the transaction's snapshot. */
static bool
has_own_mark_after_snapshot(const CausalToken *token)
{
	if (!IsTransactionState() || !IsolationUsesXactSnapshot() || !FirstSnapshotSet)
		return false;
	for (int i = 0; i < token->nmarks; i++)
		if (token->marks[i].node == node_id() && token->marks[i].word >= hlc_word_at(GetCurrentTransactionStartTimestamp()))
			return true;
	return false;
}

bool
token_outdates_snapshot(void)
{
	return outdates_snapshot;
}

static void
take_in(const CausalToken *token)
{
	outdates_snapshot |= has_own_mark_after_snapshot(token);
	required = Max(required, token->index);
	for (int i = 0; i < token->nmarks; i++)
		take_in_mark(token->marks[i]);
	if (token->index > seen)
	{
		seen = token->index;
		seen_timestamp = token->timestamp;
	}

	/*
	 * one that is too far ahead is not merged, and does not matter to the
	 * index
	 */
	if (clock_is_loaded())
		(void) clock_observe(token->timestamp, 0, NULL);
}

static void
check_pending(int64 deadline_us)
{
	const uint8 *key = wait_for_key(deadline_us);
	const char *fault;

	if (key == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the causal token cannot be checked on this server yet"),
				 errdetail("This member's tables have not reached the entry that holds the cluster's key for tokens."),
				 errhint("Try again, or on another member; quorum.status shows how far this one is.")));
	has_pending = false;
	fault = find_fault(&pending, key);
	if (fault != NULL)
		report_bad_token(fault);
	take_in(&pending);
}

uint64
token_required(int64 deadline_us)
{
	forget_former_log();
	if (has_pending)
		check_pending(deadline_us);
	return required;
}

/* The newest text that can be made; "" when there is none. */
static const char *
token_current(void)
{
	const uint8 *key = token_key_cached();
	CausalToken token;
	pg_uuid_t	cluster;

	forget_former_log();
	if ((seen == shown_index && !marks_changed) || key == NULL || !node_cluster_id(&cluster))
		return shown;
	memcpy(token.cluster, cluster.data, TOKEN_CLUSTER_LEN);
	token.index = seen;
	token.timestamp = seen_timestamp;
	token.nmarks = nmarks;
	memcpy(token.marks, marks, token.nmarks * sizeof(UnsentMark));
	token_encode(&token, key, shown);
	shown_index = seen;
	marks_changed = false;
	return shown;
}

/* Outside of a statement, send the client a ParameterStatus message. False if we cannot. */
static bool
token_session_send(const char *text)
{
	char		status[sizeof(TOKEN_SETTING) + sizeof(shown)];

	if (whereToSendOutput != DestRemote || ActivePortal != NULL || has_pending)
		return false;
	memcpy(status, TOKEN_SETTING, sizeof(TOKEN_SETTING));
	strlcpy(status + sizeof(TOKEN_SETTING), text, sizeof(shown));
	pq_putmessage_noblock('S', status, sizeof(TOKEN_SETTING) + strlen(text) + 1);
	report_due = false;
	return true;
}

/*
 * Assigning the setting makes the server report it, once for each query, but only if it has changed.
 * On PostgreSQL 15 that also costs two passes over all settings. So a top-level commit sends the
 * message itself, and a report stays due until one has.
 */
static void
token_session_report(void)
{
	const char *text = token_current();

	/* A worker's output may be redirected, but it has no client. */
	report_due = text[0] != '\0' && MyProcPort != NULL;
	if (!report_due || token_session_send(text))
		return;
	reporting = true;
	PG_TRY();
	{
		SetConfigOption(TOKEN_SETTING, text, PGC_USERSET, PGC_S_SESSION);
	}
	PG_FINALLY();
	{
		reporting = false;
	}
	PG_END_TRY();
}

static void
see_entry(uint64 index)
{
	if (index <= seen)
		return;
	clock_message_timestamp(&seen_timestamp);
	seen = index;
}

void
token_saw(uint64 index)
{
	forget_former_log();
	plain_read_ends();
	report_due = true;
	if (index <= seen && seen == shown_index && !marks_changed)
		return;
	see_entry(index);
	(void) token_key_load();
	if (IsTransactionBlock() && !IsInParallelMode())
		token_session_report();
}

void
token_follows_updates(void)
{
	(void) token_key_load();
	follows_updates = true;
}

/* ---------- commits ---------- */

/*
 * The token of the commit has to include one that was set before it could be checked. If that one
 * is bad, it is left for the next read to report.
 */
void
token_before_commit(void)
{
	const uint8 *key = token_key_load();

	if (has_pending && key != NULL && find_fault(&pending, key) == NULL)
		check_pending(1);
}

void
token_before_propose(void)
{
	if (!session_in_replicated_database())
		return;
	(void) token_key_make();
	token_before_commit();
}

void
token_entry_decided(uint64 index, RaftTimestamp timestamp)
{
	forget_former_log();
	required = Max(required, index);
	if (index > seen)
	{
		seen = index;
		seen_timestamp.physical_us = timestamp.physical_us;
		seen_timestamp.logical = timestamp.logical;
		seen_timestamp.node = timestamp.node;
	}
	seen_committed = index;
	has_pending = false;		/* a valid token is older than our entry */
}

void
token_repeated(uint64 index)
{
	forget_former_log();
	required = Max(required, index);
	see_entry(index);
	report_due = true;
}

static void
note_followed_updates(void)
{
	if (follows_updates && seen_committed == 0)
		token_repeated(node_snapshot_index());
	follows_updates = false;
}

void
token_committed(void)
{
	outdates_snapshot = false;
	note_followed_updates();
	if ((report_due || seen_committed != 0) && !IsParallelWorker() && !replication_is_applying())
	{
		replace_sent_marks();
		token_session_report();
	}
	seen_committed = 0;
}

void
token_aborted(void)
{
	outdates_snapshot = false;
	note_followed_updates();
	seen_committed = 0;

	/* What the client has read stays read. A setting that we assigned now would be rolled back. */
	if (report_due && MyProcPort != NULL && !proc_exit_inprogress && token_current()[0] != '\0')
		(void) token_session_send(token_current());
}

/* ---------- the setting ---------- */

static bool
check_token(char **newval, void **extra, GucSource source)
{
	SetToken	set;
	const uint8 *key = NULL;
	const char *fault = NULL;

	if (reporting || (*newval)[0] == '\0')
		return true;
	memset(&set, 0, sizeof(set));
	if (!token_decode(*newval, &set.token))
		fault = decoding_fault(*newval);
	else if (source == PGC_S_SESSION && IsTransactionState() && !IsParallelWorker() &&
			 member_may(NEED_MEMBERSHIP) && session_in_replicated_database())
	{
		key = token_key_load();
		if (key != NULL)
			fault = find_fault(&set.token, key);
		set.checked = key != NULL;
	}
	if (fault != NULL)
	{
		GUC_check_errcode(ERRCODE_INVALID_PARAMETER_VALUE);
		GUC_check_errmsg("invalid causal token");
		GUC_check_errdetail("%s", fault);
		GUC_check_errhint("%s", fault_hint(fault));
		return false;
	}
	*extra = compat_guc_malloc(sizeof(set));
	if (*extra == NULL)
		return false;
	memcpy(*extra, &set, sizeof(set));
	return true;
}

static void
assign_token(const char *newval, void *extra)
{
	const SetToken *set = extra;

	if (set == NULL || IsParallelWorker())
		return;
	forget_former_log();
	if (set->checked)
		take_in(&set->token);
	else if ((set->token.index > required || set->token.nmarks > 0) &&
			 (!has_pending || set->token.index >= pending.index))
	{
		pending = set->token;
		strlcpy(pending_text, newval, sizeof(pending_text));
		has_pending = true;
	}
}

static const char *
show_token(void)
{
	/* set, but it could not be checked yet */
	return has_pending && (pending.index > seen || pending.nmarks > 0) ? pending_text : token_current();
}

void
token_define_settings(void)
{
	CausalToken token = {0};
	uint8		key[TOKEN_KEY_LEN] = {0};
	char		unused[TOKEN_TEXT_LEN + 1];

	/*
	 * OpenSSL's first MAC takes milliseconds. Sessions inherit this one from
	 * the postmaster.
	 */
	token_encode(&token, key, unused);

	DefineCustomStringVariable(TOKEN_SETTING,
							   "Identifies what this session has seen; set it in another session to see at least as much.",
							   "Moves forward with each commit, and with reads under causal consistency.",
							   &quorum_causal_token, "",
							   PGC_USERSET, GUC_REPORT, check_token, assign_token, show_token);
}

/* ---------- SQL ---------- */

/*
 * current_token() - quorum.causal_token.
 */
Datum
quorum_current_token(PG_FUNCTION_ARGS)
{
	(void) token_key_load();
	PG_RETURN_TEXT_P(cstring_to_text(show_token()));
}

int64
token_timeout_us(const Interval *interval)
{
	double		us = (double) interval->time +
		((double) interval->day + 30.0 * interval->month) * USECS_PER_DAY;

	if (us < 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("timeout must not be negative")));
	return us > (double) (PG_INT64_MAX / 4) ? PG_INT64_MAX / 4 : (int64) us;
}

/* Raises *index to the entry that has the token's unsent changes. A member that is away may come back in time. */
static bool
wait_for_marks(const CausalToken *token, int64 deadline_us, uint64 *index)
{
	UnsentGoal	goal = {.marks = token->marks,.nmarks = token->nmarks};
	UnsentResult result;

	while (!unsent_check(&goal, false, &result) || result.missing[0] != '\0')
	{
		if (deadline_us != 0 && node_monotonic_us() >= deadline_us)
			return false;
		node_pause(ASYNC_POLL_MS);
	}
	*index = Max(*index, result.index);
	return true;
}

/*
 * wait_for(token, timeout) - has this server applied what the token stands for
 * within timeout (quorum.read_timeout when NULL)?
 */
Datum
quorum_wait_for(PG_FUNCTION_ARGS)
{
	int64		deadline_us = 0;
	CausalToken token;
	const uint8 *key;
	const char *fault;

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	node_require(NEED_MEMBERSHIP);
	require_replicated_database();
	if (!PG_ARGISNULL(1))
		deadline_us = node_monotonic_us() + token_timeout_us(PG_GETARG_INTERVAL_P(1));
	else if (quorum_read_timeout_ms > 0)
		deadline_us = node_monotonic_us() + (int64) quorum_read_timeout_ms * 1000;
	if (!token_decode(text_to_cstring(PG_GETARG_TEXT_PP(0)), &token))
		report_bad_token(decoding_fault(text_to_cstring(PG_GETARG_TEXT_PP(0))));
	key = wait_for_key(deadline_us);
	if (key == NULL)
		PG_RETURN_BOOL(false);
	fault = find_fault(&token, key);
	if (fault != NULL)
		report_bad_token(fault);
	if (!wait_for_marks(&token, deadline_us, &token.index))
		PG_RETURN_BOOL(false);
	if (!node_wait_applied(token.index, deadline_us) || !async_wait_merged(token.index, deadline_us))
		PG_RETURN_BOOL(false);

	/* The wait cannot help a snapshot that the transaction has to keep. */
	if (IsolationUsesXactSnapshot() && FirstSnapshotSet &&
		(has_own_mark_after_snapshot(&token) || !read_snapshot_holds(GetTransactionSnapshot(), token.index) ||
		 !async_is_merged(token.index, GetTransactionSnapshot())))
		lock_snapshot_outdated(token.index);
	PG_RETURN_BOOL(true);
}
