/*-------------------------------------------------------------------------
 *
 * preload_guard.h
 *		Keeping a member that is started without this library from posing as the writer.
 *
 * Such a server would look like any primary, so a host list would lead clients to its stale rows.
 * Therefore a member refuses an ALTER SYSTEM that drops the library. Its files can be edited all
 * the same, so it also keeps the line of pg/read_only_line.h for as long as it belongs to a
 * cluster.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PRELOAD_GUARD_H
#define PGQ_PRELOAD_GUARD_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* In the session, around the statement. */
extern void preload_guard_before_alter_system(const AlterSystemStmt *stmt);
extern void preload_guard_after_alter_system(void);

/*
 * In the Raft worker, which runs even if quorum.database is missing. The first puts the line right,
 * and is called periodically and at shutdown, since tools replace that file. The second is cheap,
 * and does so only when the server has joined or left.
 */
extern void preload_guard_review(bool may_wait);
extern void preload_guard_follow_membership(void);

#endif							/* PGQ_PRELOAD_GUARD_H */
