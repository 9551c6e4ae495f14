/*-------------------------------------------------------------------------
 *
 * writer.h
 *		What this member knows of the cluster's one writer.
 *
 * features/writer makes the appointments, and its README has the protocol. Here
 * is what the kernel asks. An appointment is known by the index of its entry.
 *
 * All of it is in shared memory, and a crash leaves nothing: a member that has
 * started is not admitted under any appointment from before.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_WRITER_H
#define PGQ_WRITER_H

#include "postgres.h"

#include "access/transam.h"
#include "datatype/timestamp.h"

/*
 * Clients' write sets have this key shared, and appointments exclusive. While all members write, they have their member's
 * variant of it instead (keys_of_member()), which each appointment of another member has. Part of the log's format.
 */
#define WRITER_KEY			UINT64CONST(0x7772697465720001)

/* Members rely on each other's value, so another one needs a new cluster version. */
#define WRITER_LEASE_US		USECS_PER_SEC

/* For so long after a retirement a proxy may still lead here. That of contrib/haproxy needs 0.7 s. */
#define WRITER_PROXY_US		USECS_PER_SEC

/* The row of quorum._writer. */
typedef struct Appointment
{
	uint32		node;			/* 0: all members write */
	uint64		since;
	int64		nonce;			/* 0: the member has yet to accept */
	uint64		former;			/* the last accepted one before it, or 0 */
	uint64		member_since;	/* when the member replaced another; 0: it
								 * has been the writer since all wrote */
	uint64		taken_over;		/* the last one whose take-over was completed */
	uint64		xid_ceiling;	/* no writer has committed a higher xid8 */
} Appointment;

/* The latest appointments under which a member was admitted, and has retired. Pings spread them. */
typedef struct WriterNews
{
	uint64		admitted;
	uint64		retired;
} WriterNews;

/* ---------- writer.c: the member. None of these throws. ---------- */

extern void writer_shmem_init(void);

/* As of what this member has applied. */
extern Appointment writer_appointment(void);
extern uint32 writer_node(void);

#define writer_is_single() (writer_node() != 0)

/* The appointment under which this member is admitted, or 0. */
extern uint64 writer_since(void);

#define writer_is_here() (writer_since() != 0)

/* Is it certain that no other member is admitted? The second gives the lease's end. */
extern bool writer_has_lease(void);
extern int64 writer_renew_lease(void);

/* Should clients come here to write? In either mode. */
extern bool writer_serves_clients(void);

extern void writer_publish(const Appointment *appointment);

/* The transaction that has applied the last change of the appointed member, or of the mode. Noted before that is published. */
extern void writer_note_change(FullTransactionId xid);
extern FullTransactionId writer_last_change(void);

/* Lower ids were assigned before the admission, and need not be above those of the former writer. */
extern FullTransactionId writer_first_xid(void);

/* Does nothing if that appointment has been replaced. */
extern void writer_admit(uint64 since);

/* Is it so soon after the admission that a former writer may not have closed its clients yet? */
extern bool writer_has_just_taken_over(void);

/* Ends the admission irrevocably, and with it the sessions so far, which the counter tells. */
extern void writer_retire(void);
extern uint32 writer_retirements(void);
extern bool writer_has_just_retired(void);

extern WriterNews writer_news(void);
extern void writer_hear(WriterNews news);

/* The log is closed. The next may be that of another cluster, which uses the indexes again. */
extern void writer_forget_news(void);

/* In the Raft worker, before it publishes the commit: that entry may be an appointment. */
extern void writer_note_appended(uint64 index);

/* The process that is woken at each change. False: there is one already. */
extern bool writer_attach_worker(void);
extern bool writer_has_worker(void);

/* ---------- writer_clients.c: its sessions ---------- */

extern void writer_clients_shmem_init(void);

/* Not so the extension's own work, and subscriptions. */
extern bool writer_binds_process(void);

/* After authentication. The session then ends when this member retires. */
extern void writer_enrol_client(void);

/* Around an administrator's call that may itself make this member retire. */
extern void writer_spare_client(bool spare);

/* Terminates the sessions from before the last retirement. */
extern void writer_close_clients(void);

/* Ends the session with 57P01 if it is one of those. */
extern void writer_check_client(void);

/* Gives a proxy the time to close a session that was meant for the writer, before we answer as a reader. */
extern void writer_await_proxies(void);

/* On the writer, waits until it has the lease. */
extern void writer_await_lease(void);

/* A transaction that has read while another member was the writer never writes, as on a standby that is promoted. */
extern void writer_note_read(void);
extern void writer_note_snapshot(void); /* before each SERIALIZABLE read */
extern bool writer_has_read_as_reader(void);

/*
 * Before what only the writer may do; raises 25006 elsewhere. After a change of writer, the
 * transaction can then no longer commit.
 */
extern void writer_require(void);

/*
 * A wait of COMMIT is interrupted or has timed out, and its entry may take effect. True: it has to go on,
 * with this deadline. A cancel or a termination then waits for writer_transaction_end().
 */
extern bool writer_prolongs_commit(int64 *deadline_us);

/* In such a wait, for all other interrupts. On the writer they are put off, too, except for barriers. */
extern void writer_check_commit_interrupts(void);
extern void writer_transaction_end(void);

/* On the writer, waits until reads see this entry. That precedes any report of its commit. */
extern void writer_await_applied(uint64 index);

#endif							/* PGQ_WRITER_H */
