/*-------------------------------------------------------------------------
 *
 * database_news.h
 *		Knowing without a visit that nothing of interest has changed in a further database.
 *
 * A visit costs a process, and a server can have hundreds of databases. So each
 * transaction that changes what background work looks at counts itself here,
 * once its changes are visible. A process that reads the counters before a visit knows that
 * the result is current for as long as they stay the same.
 *
 * The counters are atomics, without a lock. Databases can share a pair of them,
 * which only causes needless visits. They begin at the time of the server's start,
 * so that no value from before a crash counts as current.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DATABASE_NEWS_H
#define PGQ_DATABASE_NEWS_H

#include "postgres.h"

#include "lib/database_number.h"

typedef struct DatabaseNews
{
	uint64		work;			/* changes of marks, jobs and staged rows */
	uint64		catalog;		/* changes of PostgreSQL's catalogs */
} DatabaseNews;

extern void database_news_shmem_init(void);

extern DatabaseNews database_news(DatabaseNumber database);

/*
 * This transaction adds work for the scheduler, which is woken at the commit. Only the home
 * database depends on this call, since its commits are not searched for such changes.
 */
extern void database_news_note_work(void);

/* Makes this process the one that is woken for each change of work. */
extern void database_news_listen(void);

/* In the listener: it has passed on all changes of work from before that monotonic time. */
extern void database_news_note_heard(int64 time_us);

/* Was a mark set or cleared in the last moments, which the listener has yet to pass on? */
extern bool database_news_has_unheard_marks(void);

/* For each transaction, just before its commit and at its end. The call at the end does not throw. */
extern void database_news_pre_commit(void);
extern void database_news_transaction_end(bool is_commit);

#endif							/* PGQ_DATABASE_NEWS_H */
