/*-------------------------------------------------------------------------
 *
 * writer_internal.h
 *		What the files of this feature share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITER_INTERNAL_H
#define PGQ_WRITER_INTERNAL_H

#include "postgres.h"

#include "feature.h"
#include "lib/background_job.h"
#include "node/chore.h"
#include "node/status.h"
#include "node/writer/writer.h"
#include "node/writer/writer_fitness.h"
#include "rows/log_command.h"

/* ---------- appointment.c ---------- */

extern const LogCommandInfo appoint_writer_command;
extern const LogCommandInfo note_admission_command;

/* Applies all that the cluster has committed. False: not within that time. */
extern bool appointment_catch_up(int64 patience_us);

/* Returns the entry's index. It has no effect if `replaced` has been replaced by then. Node 0 is all members. */
extern uint64 appointment_propose(const Appointment *replaced, uint32 node, int64 nonce);

/* Publishes the table's row, in a transaction of the apply worker. */
extern void appointment_load(void);

/* ---------- cron_launcher.c ---------- */

extern void cron_launcher_shmem_init(void);
extern void cron_launcher_install(void);

/* In each round of the worker. */
extern void cron_launcher_end_on_reader(void);

/* ---------- login_probe.c ---------- */

/* In the worker, outside a transaction. Both do nothing unless it is due, and neither waits. */
extern void login_probe_read_settings(void);
extern void login_probe_run(void);

/* Their results. The first is NULL unless the last login has failed by the server's fault. */
extern const char *login_probe_failure(void);
extern bool login_probe_finds_read_only(void);

/* ---------- postmaster_probe.c ---------- */

extern bool postmaster_is_stopping(void);

/* In each round of the worker; it never waits. Returns why the server takes no connections, or NULL. */
extern const char *postmaster_probe(void);

/* ---------- self_check.c ---------- */

extern void self_check_shmem_init(void);

/* In each round of the worker, outside a transaction. `known` is an obstacle that the worker has met itself. */
extern void self_check_run(const Appointment *appointment, WriterObstacle known);

/* As of the last self_check_run(): are our rows marked as different, or could it not tell? */
extern bool self_check_may_be_marked(void);

/* Is a mark in a further database so new that self_check_may_be_marked() may not know of it yet? */
extern bool self_check_awaits_marks(void);

/* Has this member yet to build an index that the cluster has committed? As of the last second. */
extern bool self_check_lacks_index(void);

/* Within long work of the worker, which would otherwise count as hanging. */
extern void self_check_note_progress(void);

/* In any process; these do not throw. The first has only what keeps this member from applying or proposing. */
extern WriterObstacle self_check_state(void);
extern void self_check_fill_report(NodeReport *report);

/* ---------- succession.c ---------- */

extern int	quorum_writer_timeout_ms;

/* In each round of the worker: the member that this one should appoint now, or 0. */
extern uint32 succession_choose(const Appointment *appointment);

/* After that: is this member appointed, but has to leave the writes to a sound one? */
extern bool succession_declines(const Appointment *appointment);

/* Says in the server log why this member is about to appoint that one. */
extern void succession_log(const Appointment *replaced, uint32 successor);

/* ---------- take_over.c ---------- */

/*
 * In the worker, outside a transaction: the first before each admission, the second while another
 * member is appointed. False: there is more to do, so call again soon.
 */
extern bool writer_take_over(const Appointment *appointment);
extern bool writer_follow(const Appointment *appointment);

/* Likewise, while this member is admitted. */
extern void writer_hasten_index_builds(void);

/* ---------- xid_ceiling.c ---------- */

extern const LogCommandInfo raise_xid_ceiling_command;
extern const LogCommandInfo forget_xid_ceiling_command;

/* Where a new writer's ids begin, and whether it takes long to get there. */
extern uint64 xid_ceiling_first_xid(const Appointment *appointment);
extern bool xid_ceiling_is_far(const Appointment *appointment);

extern void xid_ceiling_shmem_init(void);

/*
 * How many ids this member has yet to use up until it is level with the writer, and how many
 * seconds that will take at its recent rate.  Any process can ask; both read only shared memory.
 * There is no estimate while the member waits for the vacuum that prevents a wraparound.
 */
#define XID_CEILING_AWAITS_VACUUM (-1)

extern uint64 xid_ceiling_gap(const Appointment *appointment);
extern int64 xid_ceiling_seconds_left(const Appointment *appointment);

/* These use up ids for a moment, outside a transaction. False: there is more to do. */
extern bool xid_advance_to(uint64 xid);
extern bool xid_ceiling_follow(const Appointment *appointment);

/* Proposes a new ceiling if the counter is near it or above. Does not wait until that is applied. */
extern void xid_ceiling_raise(const Appointment *appointment);

/* Lets that member, which has just been nominated, begin with the ids that it has. They then go back. */
extern void xid_ceiling_forget(uint32 nominee);

/* In a session of the writer, before its proposal. */
extern void xid_ceiling_await(void);

/* ---------- write_probe.c ---------- */

/* In the worker, outside a transaction. Each raises an ERROR if a session could not do the same. */
extern void write_probe_storage(bool is_thorough);
extern void write_probe_commit(bool is_suspected);

/* ---------- writer_worker.c ---------- */

extern void writer_worker_shmem_init(void);
extern void writer_worker_ensure(void);

/* jobworker_start(), for a caller that tries again each second. */
extern bool writer_start_worker(BackgroundWorker *worker, BackgroundWorkerHandle **handle);

/* A chore: if that has just failed, the scheduler ends the job of a role to make room. */
extern void writer_ask_for_slot(ChoreRun *run);

/*
 * Starts it before the first appointment, which would stop all writes if no slot were free. Raises
 * 53400 then.
 */
extern void writer_worker_reserve(void);

/* ---------- writer_sql.c ---------- */

extern void writer_define_status(void);
extern void writer_founded(void);
extern void writer_before_proposal(void);

/* ---------- writer_statements.c ---------- */

extern void writer_before_query(QueryDesc *query, int eflags);
extern PlannedStmt *writer_before_utility(PlannedStmt *pstmt);
extern void writer_object_access(ObjectAccessType access, Oid class_id, Oid object_id);

#endif							/* PGQ_WRITER_INTERNAL_H */
