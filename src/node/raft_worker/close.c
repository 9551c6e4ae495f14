/*-------------------------------------------------------------------------
 *
 * close.c
 *		Stopping the consensus core, closing the log, and failing their
 *		waiters.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "lib/small_file.h"
#include "node/raft_worker/applied.h"
#include "node/raft_worker/worker.h"

static void
tablesync_close(Worker *w)
{
	w->needs_tablesync = false;
	w->tablesync_marked = false;
	if (w->tablesync_procno_set)
		answer_request(w, w->tablesync_procno, w->tablesync_xact_id, ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE,
					   "this server takes no part in its cluster now");
	w->tablesync_procno_set = false;
}

/*
 * Stop participating, and report why in the server log and quorum.status.
 * Retry after retry_us or, if that is 0, only at a configuration reload.
 */
void
worker_halt(Worker *w, MemberCause cause, int64 retry_us, const char *fmt,...)
{
	char		detail[NODE_DETAIL_LEN];
	char		shown[NODE_DETAIL_LEN];
	const char *hint;
	bool		news;
	va_list		args;

	va_start(args, fmt);
	vsnprintf(detail, sizeof(detail), fmt, args);
	va_end(args);

	/* quorum.status has no column for a hint */
	hint = cause == CAUSE_NEWER_FORMAT ? NEWER_HINT :
		cause == CAUSE_EARLIER_FORMAT ? EARLIER_HINT : NULL;
	strlcpy(shown, detail, sizeof(shown));
	if (hint != NULL)
	{
		strlcat(shown, ". ", sizeof(shown));
		strlcat(shown, hint, sizeof(shown));
	}

	news = strcmp(shown, w->detail) != 0;
	worker_close(w);
	w->state = WORKER_HALTED;
	w->halt_cause = cause;
	w->retry_open_us = retry_us > 0 ? w->now_us + retry_us : 0;
	worker_set_detail(w, shown);
	status_publish(w);
	if (news)
		ereport(LOG,
				(errmsg("this server takes no part in its cluster"),
				 errdetail("%s", detail),
				 hint != NULL ? errhint("%s", hint) : 0));
}

/* The cause of a halt after the log has given that status. */
MemberCause
worker_cause_of_log(RlogStatus status)
{
	return status == RLOG_NEWER ? CAUSE_NEWER_FORMAT : CAUSE_FAILURE;
}

/* Halt because of something in the log that cannot be read. */
void
worker_halt_unreadable(Worker *w, const char *what, FormatVerdict verdict)
{
	Assert(verdict != FORMAT_OK);
	worker_halt(w, member_cause_of_format(verdict), 0, "%s %s", what,
				verdict == FORMAT_NEWER ? "was " WRITTEN_BY_NEWER :
				verdict == FORMAT_EARLIER ? "was " WRITTEN_BY_EARLIER : "is damaged");
}

/* Undo worker_open(). Sessions' proposals stay queued until we run again. */
void
worker_close(Worker *w)
{
	Raft	   *raft = w->raft;

	member_set_leading(false);
	member_set_quorum(false);
	w->raft = NULL;				/* callbacks do nothing from here on */
	KINDS_CALL(closed, w);
	writer_forget_news();
	read_forget(w);
	io_abandon(w);
	if (raft != NULL)
		raft_free(raft);
	if (w->reader != NULL)
		rlog_reader_close(w->reader);
	w->reader = NULL;
	if (w->log != NULL)
	{
		if (rlog_health(w->log, NULL) == RLOG_IO_ERROR)
			w->log_failed = true;
		rlog_close(w->log);
	}
	w->log = NULL;
	tp_flush(w->tp);
	tp_unlisten(w->tp);
	w->listening = false;
	for (int i = 0; i < w->npeers; i++)
		tp_peer_remove(w->tp, w->peers[i].id);
	w->npeers = 0;
	pending_forget_log(w);
	remote_drop(w);
	admin_drop(w);
	xact_status_drop(w);
	applied_drop(w, "this server takes no part in its cluster any more");
	w->committed = 0;
	w->fed_from = w->fed_to = 0;
	tablesync_close(w);
	w->recovering = false;
	w->default_detail[0] = '\0';
	if (w->state == WORKER_RUNNING)
		w->state = WORKER_HALTED;
	w->status_dirty = true;
}

/* The file keeps a removed member out after a restart, too. */
void
worker_halt_removed(Worker *w)
{
	(void) small_file_write(WORKER_REMOVED_NAME, NULL, "", 0);
	admin_confirm_removal(w);
	tp_flush(w->tp);
	worker_halt(w, CAUSE_REMOVAL, 0, "this member was removed from its cluster");
	w->may_join_again = true;
}
