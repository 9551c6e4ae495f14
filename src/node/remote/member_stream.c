/*-------------------------------------------------------------------------
 *
 * member_stream.c
 *		Sends the same data to a query on each other member (member_conn.h).
 *
 * The faster half of the members sets the pace. What a slower one has not taken
 * is kept for it, up to a limit. Then we wait until it has taken all of that, so
 * the time is what this member has cost us, and counts against the grace.
 *
 *-------------------------------------------------------------------------
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "node/remote/member_task.h"

/* Several times what a socket holds. */
#define MAX_KEPT_BYTES	((Size) 32 * 1024 * 1024)

/* A member that takes longer to connect gets the data later, and then begins its work later. */
#define CONNECT_MS		250

/* Once it has connected, a member is part of the stream as long as its answer has rows. */
struct MemberStream
{
	const char *sql;
	MemberUpload upload;		/* the parts that are kept, and then those being sent */
	NodePart   *parts;			/* the same array */
	int			room;
	MemoryContext kept;
	Size		kept_bytes;
	int			ntasks;
	Task		tasks[NODE_MAX_MEMBERS];
	MemberAnswer answers[NODE_MAX_MEMBERS];
};

static MemberStream *
stream_create(const char *application_name, const char *sql, bool resumes)
{
	MemberStream *stream = palloc0_object(MemberStream);
	int			nmembers;
	NodeSqlAddress *members = node_sql_addresses(false, &nmembers);

	stream->sql = sql;
	stream->room = 16;
	stream->parts = palloc_array(NodePart, stream->room);
	stream->kept = AllocSetContextCreate(CurrentMemoryContext, "pg_quorum stream", ALLOCSET_DEFAULT_SIZES);
	for (int i = 0; i < nmembers; i++)
		stream->tasks[i].resumes = resumes;
	stream->ntasks = tasks_begin(stream->tasks, stream->answers, application_name, members, nmembers, NIL,
								 sql, &stream->upload, TopTransactionResourceOwner);
	return stream;
}

MemberStream *
member_stream_begin(const char *application_name, const char *sql, int timeout_ms,
					MemberGrace *grace)
{
	MemberStream *stream = stream_create(application_name, sql, false);
	Until		until = {.grace = grace};

	member_run(stream->tasks, stream->ntasks, sql, timeout_ms, &until);
	return stream;
}

static void
stream_append(MemberStream *stream, const NodePart *parts, int nparts)
{
	while (stream->upload.nparts + nparts > stream->room)
		stream->parts = repalloc_array(stream->parts, NodePart, stream->room *= 2);
	stream->upload.parts = stream->parts;
	for (int i = 0; i < nparts; i++)
	{
		stream->parts[stream->upload.nparts++] = parts[i];
		stream->kept_bytes += parts[i].len;
	}
}

/* The last parts are still in the caller's memory. */
static void
stream_keep(MemberStream *stream, int nparts)
{
	for (int i = stream->upload.nparts - nparts; i < stream->upload.nparts; i++)
	{
		NodePart   *part = &stream->parts[i];

		if (part->len > 0)
			part->data = memcpy(MemoryContextAlloc(stream->kept, part->len), part->data, part->len);
	}
}

MemberStream *
member_stream_resume(const char *application_name, const char *sql, NodePart head)
{
	MemoryContext old = MemoryContextSwitchTo(TopTransactionContext);
	MemberStream *stream = stream_create(application_name, sql, true);
	const Until until = {.leave_slow = true};

	member_run(stream->tasks, stream->ntasks, sql, CONNECT_MS, &until);
	stream_append(stream, &head, 1);
	stream_keep(stream, 1);
	MemoryContextSwitchTo(old);
	return stream;
}

static void
stream_start_over(MemberStream *stream)
{
	for (int i = 0; i < stream->ntasks; i++)
		stream->tasks[i].part = 0;
	stream->upload.nparts = 0;
	stream->kept_bytes = 0;
	MemoryContextReset(stream->kept);
}

void
member_stream_send(MemberStream *stream, const NodePart *parts, int nparts, bool last, int timeout_ms, MemberGrace *grace)
{
	MemoryContext old = MemoryContextSwitchTo(GetMemoryChunkContext(stream));
	Until		until = {.grace = grace};

	stream_append(stream, parts, nparts);
	for (int i = 0; i < stream->ntasks; i++)
	{
		Task	   *task = &stream->tasks[i];

		task->last = last;
		if (task->answer->rows == NULL)
			continue;
		task->step = TASK_STREAMING;
		task_stream(task);
	}

	/* Wait for all members after the last part, or if too much is kept for the slow ones. */
	until.leave_slow = !last && stream->kept_bytes < MAX_KEPT_BYTES;
	member_run(stream->tasks, stream->ntasks, stream->sql, timeout_ms, &until);
	if (tasks_done(stream->tasks, stream->ntasks))
		stream_start_over(stream);
	else
		stream_keep(stream, nparts);
	MemoryContextSwitchTo(old);
}

MemberAnswer *
member_stream_answers(MemberStream *stream, int *nanswers)
{
	for (int i = 0; i < stream->ntasks; i++)
	{
		Task	   *task = &stream->tasks[i];

		/* A session that has reported a failure may hold locks for our transaction. */
		if (task->c != NULL && task->notified)
			connection_keep(task->c);
		else if (task->c != NULL && !task->has_failed)
			connection_close(task->c);
		if (!task->notified && !task->has_failed && !task->timed_out)
			task->answer->sqlstate = 0;
	}
	*nanswers = stream->ntasks;
	return stream->answers;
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
