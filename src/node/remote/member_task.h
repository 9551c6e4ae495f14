/*-------------------------------------------------------------------------
 *
 * member_task.h
 *		A query on one of several members, for the files of this folder.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_TASK_H
#define PGQ_MEMBER_TASK_H

#include "node/remote/member_conn.h"

typedef struct Connection Connection;

typedef enum TaskStep
{
	TASK_CONNECTING,
	TASK_PROVING,				/* the peer is proving its membership */
	TASK_UPLOADING,
	TASK_STREAMING,				/* sending COPY data */
	TASK_LISTENING,				/* for a notice, while the COPY goes on */
	TASK_RUNNING,
	TASK_DONE
} TaskStep;

typedef struct Task
{
	Connection *c;
	TaskStep	step;
	PGresult   *result;			/* latest result */
	const char *password;		/* the peer's password; NULL skips the proof */
	char		nonce[33];
	const MemberUpload *upload; /* NULL except in member_start_all() */
	int			part;			/* next part of the upload to send */
	Size		offset;
	bool		last;			/* STREAMING: the data ends with this upload */
	bool		resumes;		/* STREAMING: the COPY does not end with the data */
	bool		timed_out;
	bool		unsent;			/* libpq has unflushed output */
	bool		notified;		/* TASK_DONE, but the query is still running */
	bool		has_failed;		/* the same, but it has reported a failure */
	MemberAnswer *answer;
} Task;

/* Condition for stopping before all members have answered. */
typedef struct Until
{
	MemberEnough enough;
	void	   *arg;
	const MemberAnswer *answers;
	MemberGrace *grace;			/* instead of the above */
	bool		leave_slow;		/* the slower half, or without grace any task, is left at work */
} Until;

/* Begin a task for each wanted member. Both arrays are zeroed and have room for all. */
extern int	tasks_begin(Task *tasks, MemberAnswer *answers, const char *application_name, NodeSqlAddress *members,
						int nmembers, List *node_names, const char *sql, const MemberUpload *upload, ResourceOwner owner);

/* Send COPY data until the socket is full. libpq reports the query's errors only after the last. */
extern void task_stream(Task *task);

/* Complete pending connections and run sql on each. sql and until may be NULL. */
extern void member_run(Task *tasks, int ntasks, const char *sql, int timeout_ms, const Until *until);

extern bool tasks_done(const Task *tasks, int ntasks);
extern void connection_close(Connection *c);

/* If the transaction commits, a later stream may use the connection in the middle of its COPY. */
extern void connection_keep(Connection *c);

#endif							/* PGQ_MEMBER_TASK_H */
