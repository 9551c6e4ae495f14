/*-------------------------------------------------------------------------
 *
 * report.h
 *		The status report that each member sends to all others once a second.
 *
 * It lets quorum.health give the same answer on every member without waiting.
 * The Raft worker sends the report with its ping (node/raft_worker/wire.c) and publishes
 * received reports under status_lock. Fields that the sender's version does
 * not have are zero, as is everything before the first ping.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPORT_H
#define PGQ_REPORT_H

#include "postgres.h"

#include "member/cause.h"
#include "node/clock/clock_shmem.h"

#define REPORT_TEXT_LEN		160
#define REPORT_FAILURE_LEN	320
#define REPORT_SLOTS_LEN	1024

/* See raft_worker/exposure.c. The view quorum.health knows these numbers. */
#define EXPOSED_SECRET		1
#define EXPOSED_KEY			2
#define EXPOSED_CONNINFO	4
#define EXPOSED_CLUSTER_ID	8

typedef struct NodeReport
{
	uint32		server_version; /* server_version_num; 0: the member does not
								 * report */
	uint32		catalog_version;	/* see version.h */
	uint32		cluster_version;
	uint32		sends_clear_text;	/* node_sends_clear_text() */
	uint32		clock_fenced;
	MemberCauses causes;		/* the codes of `detail` */
	int64		clock_offset_us;	/* median of the other clocks minus its
									 * own */
	uint64		disk_free;		/* bytes, on its fullest file system */
	uint64		disk_size;
	uint32		lacks_log_space;	/* it cannot make the log's next segment */
	uint64		log_room;		/* if so, the bytes that still fit */
	uint64		certificate_expires;	/* seconds since 1970; 0: none in use */
	uint32		exposed;		/* the credentials in its base backups: EXPOSED_* */
	uint64		commits;		/* by local sessions since server start */
	uint64		conflicts;		/* refused, or aborted by an apply conflict */
	uint32		worker_shortage_s;	/* for how long jobs have lacked a slot */
	uint32		lacks_archive;	/* it does not archive, since it is a copy */
	uint32		max_prepared;	/* max_prepared_transactions */
	uint32		has_lz4;		/* its server was built with it */
	uint32		failed_prepares;	/* missing in its pg_prepared_xacts */
	uint32		registers_unchecked;	/* against other voters, since its start */
	uint32		merge_stalled_s;	/* for how long its merge has not moved */
	uint32		writer_fitness; /* see writer_fitness.c */
	uint32		writer_obstacle;	/* a WriterObstacle */
	uint64		writer_since;	/* the appointment under which it is admitted, or 0 */
	uint64		inventory_checksum; /* see features/monitor/drift.c; 0: none */
	uint32		maintenance_jobs;	/* that it has left */
	uint64		maintenance_index;	/* its applied index when it counted them */
	char		maintenance_trouble[REPORT_TEXT_LEN];	/* a job that fails or is overdue */
	uint32		log_awaits_tables;	/* it stores no entries until a table sync ends */
	uint64		copied_bytes;	/* progress of a running table sync */
	uint64		copy_total;
	char		copy_phase[16]; /* empty if no table sync is running */
	char		not_reached[REPORT_TEXT_LEN];	/* members it cannot reach */
	char		detail[REPORT_TEXT_LEN];	/* quorum.status.detail */
	char		writer_detail[REPORT_TEXT_LEN]; /* of that obstacle */
	char		sql_failure[REPORT_FAILURE_LEN];	/* why it cannot connect to a
													 * member's SQL port */
	char		certificate_trouble[REPORT_FAILURE_LEN];	/* found at the last
															 * reload */
	char		repair_obstacle[REPORT_FAILURE_LEN];	/* why it does not heal itself */
	char		failing_job[REPORT_TEXT_LEN];	/* an index job's relation */
	char		slots[REPORT_SLOTS_LEN];	/* names of its logical slots */
} NodeReport;

#endif							/* PGQ_REPORT_H */
