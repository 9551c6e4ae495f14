/*-------------------------------------------------------------------------
 *
 * member_stream.c
 *		Sends the same data to a query on each other member (member_conn.h).
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "node/remote/member_task.h"

/* A member is still part of the stream as long as its answer has rows. */
struct MemberStream
{
	MemberUpload upload;
	int			ntasks;
	Task		tasks[NODE_MAX_MEMBERS];
	MemberAnswer answers[NODE_MAX_MEMBERS];
};

MemberStream *
member_stream_begin(const char *application_name, const char *sql, int timeout_ms)
{
	MemberStream *stream = palloc0_object(MemberStream);
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);

	stream->ntasks = tasks_begin(stream->tasks, stream->answers, application_name, members, nmembers, NIL,
								 sql, &stream->upload, TopTransactionResourceOwner);
	member_run(stream->tasks, stream->ntasks, sql, timeout_ms, NULL);
	return stream;
}

void
member_stream_send(MemberStream *stream, const NodePart *parts, int nparts, bool last, int timeout_ms)
{
	stream->upload.parts = parts;
	stream->upload.nparts = nparts;
	for (int i = 0; i < stream->ntasks; i++)
	{
		Task	   *task = &stream->tasks[i];

		if (task->answer->rows == NULL)
			continue;
		task->step = TASK_STREAMING;
		task->part = 0;
		task->last = last;
		task_stream(task);
	}
	member_run(stream->tasks, stream->ntasks, NULL, timeout_ms, NULL);
}

bool
member_stream_end(MemberStream *stream, List **failed)
{
	bool		any = false;

	*failed = NIL;
	for (int i = 0; i < stream->ntasks; i++)
	{
		Task	   *task = &stream->tasks[i];

		any |= task->notified;
		if (!task->notified && task->c != NULL)
			connection_close(task->c);
		if (!task->notified && !task->timed_out)
			*failed = lappend(*failed, task->answer->node_name);
	}
	if (!any)
		*failed = NIL;
	return any;
}
