/*-------------------------------------------------------------------------
 *
 * concurrent_index.h
 *		CREATE INDEX CONCURRENTLY and DROP INDEX CONCURRENTLY on replicated
 *		tables (concurrent_index.c).
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_INDEXJOB_H
#define PGQ_INDEXJOB_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "storage/lockdefs.h"
#include "tcop/utility.h"

/* The state before the statement ran; outlives transactions. */
typedef struct IndexJob
{
	Oid			table;
	List	   *before;			/* its indexes */
	char	   *schema;			/* of the index that is dropped, or named */
	char	   *name;			/* or NULL */
	char	   *depends_on;		/* as in quorum.index_job */
} IndexJob;

/* Before: refuses what cannot be done that way. After: add the job to the write set. */
extern IndexJob *indexjob_before(Node *stmt);
extern void indexjob_after(Node *stmt, IndexJob *job);

/* The statement of the log that has the other members refresh a materialized view. */
extern char *indexjob_refresh_call(Oid view, bool concurrent, bool skip_data);

/* Finishes the jobs of one table; a session must not have locked it yet. */
extern void indexjob_finish_table(Oid relid);
extern void indexjob_finish_all(void);

/* After indexjob_settle(): is it an index that a job builds? Then there is nothing to be run. */
extern bool indexjob_defer(PlannedStmt *pstmt, const char *query, bool was_concurrent);

/*
 * The text of a job is a user's. These parse it (lib/user_text.h) and lock the index's table;
 * the second also runs it.
 */
extern IndexStmt *indexjob_transform(IndexStmt *stmt, const char *statement, LOCKMODE lockmode, Oid *table);
extern void indexjob_execute(const char *statement, ProcessUtilityContext context);

extern PGDLLEXPORT void indexjob_main(Datum arg);
extern bool indexjob_is_worker;

#endif							/* PGQ_INDEXJOB_H */
