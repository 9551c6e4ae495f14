/*-------------------------------------------------------------------------
 *
 * chore.h
 *		Periodic background work: what a row of a table of chores says, and the runner.
 *
 * The kernel's table is in background/kernel_chores.c, and a feature's is Feature.chores.
 * A worker calls chores_run() in each round of its loop. That runs the chores that are due,
 * one after the other, catches and logs their errors, and says how long the worker may sleep.
 * A slow chore therefore holds up the other chores of its own worker, and no others.
 *
 * A chore is due when the member meets its needs, its plan() agrees, it is not idle, and its
 * pause is over. The pause counts from the end of the last run, and is the longest of
 *
 *	- the period;
 *	- the time that the run took, times the rest factor;
 *	- retry_ms, if the run has failed.
 *
 * All state is private to the worker. A new worker begins with each chore due.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CHORE_H
#define PGQ_CHORE_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "member/permits.h"

#define CHORE_NEEDS(need)	MEMBER_NEED_BIT(NEED_##need)

/* To run a job on the tables, and to have the tables of users, which a witness lacks. */
#define CHORE_NEEDS_DATA	(CHORE_NEEDS(JOB) | CHORE_NEEDS(STORAGE))

/* The longest sleep of a worker while one of its chores is busy. */
#define CHORE_BUSY_MS		200

typedef enum ChoreWorker
{
	CHORE_IN_MAINTENANCE,		/* may wait for the disk, and for other members */
	CHORE_IN_SCHEDULER,			/* starts other workers, and must be brief */
	CHORE_IN_HOUSEKEEPER,		/* may wait for other servers; once in 5 s, on one member */
	CHORE_IN_SURVEY,			/* once before each survey, in that further database */
	CHORE_IN_OWN_WORKER			/* the worker has the table to itself */
} ChoreWorker;

typedef struct ChoreRun ChoreRun;

/* Only the name, and one of sql, run and call, are required. */
typedef struct Chore
{
	const char *name;			/* completes the sentence "could not ..." */
	ChoreWorker worker;

	/* ---------- when ---------- */

	MemberNeeds needs;			/* with none, the worker may have no database yet */
	bool		on_leader;		/* only while this member leads */
	bool		starts_late;	/* the first run waits for a period, too */
	bool		after_reload;	/* due at once when the configuration is reloaded */
	bool		after_news;		/* likewise after database_news_note_work() */
	bool		after_jobs;		/* likewise when a worker of job_slots.c has ended */
	int			period_ms;		/* 0: in each round that the worker makes anyway */
	int			rest_factor;	/* 9 limits the chore to a tenth of the time */
	int			max_rest_ms;	/* a limit for that rest; 0: none */
	int			retry_ms;

	/*
	 * Called in each round in which the needs are met, and again after a run. False: there is
	 * nothing to do. It may set the pace in *run, as by a setting. It runs no query, and must not
	 * throw.
	 */
	bool		(*plan) (ChoreRun *run);

	/* Called in each round in which the needs are not met, or plan() says no. Must not throw. */
	void		(*otherwise) (void);

	/* ---------- what ---------- */

	const char *if_sql;			/* a run does nothing unless this query has a row */
	const char *sql;			/* for chore_sql() */
	void		(*run) (ChoreRun *run);
	void		(*call) (void); /* in place of a run() that would not use its argument */
	bool		in_transaction; /* either function is called in one */

	/*
	 * For further databases: a condition on quorum._surveyed. Each chore_sql() visits one of the
	 * databases that meet it, in turn. The chore rests while there are no further databases.
	 */
	const char *surveyed;

	int			lock_timeout_ms;	/* 0: that of the worker */
	int			commit_timeout_ms;	/* likewise */

	/* ---------- errors ---------- */

	/* The first failure is logged, and then one a minute for as long as the chore fails. */
	const char *detail;			/* of that message */
	bool		is_quiet;		/* failures are routine, so the first minute's are not logged */

	/* Called after the abort, in place of the logging. */
	void		(*failed) (ChoreRun *run, const ErrorData *error);
} Chore;

/* A chore in the worker that runs it. */
struct ChoreRun
{
	const Chore *chore;
	void	   *arg;			/* of chores_add() */
	uint64		count;			/* of the runs that have ended */

	/* The pace begins as the row has it. Callbacks may change it, and the change stays. */
	int64		period_ms;
	int			rest_factor;
	int64		max_rest_ms;
	int64		idle_ms;		/* see is_idle; 0: no limit */
	bool		is_busy;		/* the worker is to make a round every CHORE_BUSY_MS */

	/* What the last run has said. These are false when a run begins. */
	bool		has_more;		/* run again at once, after the other chores */
	bool		lacks_slot;		/* for a worker: run again in the next round */
	bool		is_idle;		/* do not run before an entry is applied, or idle_ms is over */

	/* The rest is the runner's. Times are on the monotonic clock. */
	bool		job_has_ended;	/* since the last run began */
	int64		ended_us;		/* 0: the needs have never been met */
	int64		took_us;
	int64		next_log_us;	/* 0: the last run has not failed */
	uint64		index;			/* the applied index when the last run began */
	uint64		news;			/* the counter of home's work, likewise */
	int64		reload_time;	/* PgReloadTime, likewise */
	uint32		turn;			/* of the further databases */
};

typedef struct ChoreRound
{
	long		sleep_ms;
	bool		lacks_slot;		/* a chore has found no slot for a worker */
} ChoreRound;

/* Appends a ChoreRun for each row of that worker, in TopMemoryContext. The last row has no name. */
extern List *chores_add(List *runs, const Chore *table, ChoreWorker worker, void *arg);

/* The same for the tables of all features. */
extern List *chores_add_features(List *runs, ChoreWorker worker);

/* One round, outside a transaction. Throws only FATAL. */
extern ChoreRound chores_run(const List *runs, long max_sleep_ms);

/* For the rows with after_jobs. */
extern void chores_note_ended_job(const List *runs);

/* ---------- for run() ---------- */

/*
 * Runs internal SQL in a transaction of its own. Returns the first value of the last statement
 * as a number, and 0 if it has none. With Chore.surveyed, 0 also says that no visit was made.
 */
extern uint64 chore_sql(ChoreRun *run, const char *sql);

/* Does the row's if_sql find work? True if the row has no such query. */
extern bool chore_has_work(const Chore *chore);

#endif							/* PGQ_CHORE_H */
