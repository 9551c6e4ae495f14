/*-------------------------------------------------------------------------
 *
 * writer_fitness.h
 *		How fit each member is to be the one writer.
 *
 * There is one judgment, and the succession, quorum.health, quorum.move_writer()
 * and the guards of membership changes all use it. So health cannot promise a
 * successor that the succession would not appoint.
 *
 * Each member examines itself (features/writer/self_check.c), and reports its
 * gravest obstacle. The member that judges it adds what is known from outside:
 * its kind, its silence, its backlog and its marks.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITER_FITNESS_H
#define PGQ_WRITER_FITNESS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "node/status.h"

/* What would happen if the member were the writer, from worst to best. */
typedef enum WriterFitness
{
	WRITER_UNFIT,				/* It would never be admitted. */
	WRITER_NOT_READY,			/* No client could write for minutes. */
	WRITER_FAILING,				/* Some or all clients could not write. */
	WRITER_DAMAGED,				/* Its writes would overwrite good rows. */
	WRITER_DRAINED,				/* It would serve, against the administrator's wish. */
	WRITER_STALLED,				/* Its commits would wait for standbys that it lacks. */
	WRITER_FLAWED,				/* It would serve, but perhaps not for each table. */
	WRITER_LATE,				/* It would serve after its backlog. */
	WRITER_FIT
} WriterFitness;

/* A member of this fitness or better is a worthy successor, and is not replaced once it is admitted. */
#define WRITER_SERVES	WRITER_STALLED

/* These values are sent to other members, so a new one goes to the end. */
typedef enum WriterObstacle
{
	OBSTACLE_NONE = 0,
	OBSTACLE_NOT_REPORTED,
	OBSTACLE_KIND,
	OBSTACLE_NO_VOTE,
	OBSTACLE_SILENT,
	OBSTACLE_COPYING,
	OBSTACLE_NO_SERVICE,
	OBSTACLE_NO_WORKER,
	OBSTACLE_WORKER_FAILS,
	OBSTACLE_NO_LEASE,
	OBSTACLE_STOPPING,
	OBSTACLE_XIDS,
	OBSTACLE_CONNECTIONS,
	OBSTACLE_COMMITS,
	OBSTACLE_STORAGE,
	OBSTACLE_APPLY_HANGS,
	OBSTACLE_SESSION_ERRORS,
	OBSTACLE_CERTIFICATE,
	OBSTACLE_ROWS_DIFFER,
	OBSTACLE_SCHEMA,
	OBSTACLE_BACKLOG,
	OBSTACLE_LOGINS,
	OBSTACLE_READ_ONLY,
	OBSTACLE_INDEX,
	OBSTACLE_STANDBYS,
	OBSTACLE_DATABASE,
	OBSTACLE_FILES,
	OBSTACLE_DRAINED,
	OBSTACLE_SLOT
} WriterObstacle;

/* The judgment of one member. Its pointers lead into the NodeStatus that was judged. */
typedef struct WriterCandidate
{
	const NodeMemberStatus *member; /* NULL: there is no such member */
	WriterFitness fitness;
	WriterObstacle obstacle;
} WriterCandidate;

extern void writer_fitness_shmem_init(void);

/* ---------- what goes into the judgment ---------- */

extern WriterFitness writer_obstacle_fitness(WriterObstacle obstacle);

/* Puts this member's obstacle into its report. The detail may be empty. Does not throw. */
extern void writer_report_obstacle(NodeReport *report, WriterObstacle obstacle, const char *detail);

/* The writer worker publishes the ids of the members whose rows, and whose schemas, are known to differ. */
extern void writer_publish_marks(const List *rows_differ, const List *schema_differs);

/* The apply worker publishes the drained members. Any thread may ask, since that takes no lock. */
extern void writer_publish_drained(const List *ids);
extern bool member_is_drained(uint32 id);

/* ---------- the judgment ---------- */

/* All status->nmembers members, palloc'd, in the order in which they would be appointed. */
extern WriterCandidate *writer_candidates(const NodeStatus *status);

/* The first of those other than member `except`, which may be 0. */
extern WriterCandidate writer_best_candidate(const NodeStatus *status, uint32 except);

/* One member. The second disregards silence, for a caller that has a time limit of its own. */
extern WriterCandidate writer_judge(const NodeMemberStatus *member);
extern WriterCandidate writer_judge_last_report(const NodeMemberStatus *member);

extern bool writer_member_has_backlog(const NodeMemberStatus *member);

/* ---------- explanations ---------- */

extern const char *writer_fitness_name(WriterFitness fitness);

/* A clause such as "it is copying tables", and sentences that say what to do. Both are NULL without an obstacle. */
extern const char *writer_obstacle_detail(const WriterCandidate *candidate);
extern const char *writer_obstacle_hint(const WriterCandidate *candidate);

/* The obstacles of all data members but `except`, each after its member's name; NULL if they have none. */
extern char *writer_describe_obstacles(const NodeStatus *status, uint32 except);

/* Why the cluster will stay without a writer for a while, or NULL. */
extern char *writer_describe_vacancy(void);

/* ---------- guards ---------- */

/*
 * Before that member is removed or made read-only. Raises 55000 if the cluster has one writer, and
 * no other member could be that. Waits a few seconds for one that is about to report its fitness.
 */
extern void writer_require_other_than(const char *name);

#endif							/* PGQ_WRITER_FITNESS_H */
