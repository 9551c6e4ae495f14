/*-------------------------------------------------------------------------
 *
 * report.h
 *		The status that a member sends, once a second, to all others: so that
 *		quorum.health is the same on each, and never waits.
 *
 * The Raft worker has it filled, sends it with its ping (worker/wire.c: fields are only
 * ever added), and publishes it beside the member's status, under status_lock. From a
 * member of an older version, and before the first ping, all of it is zero.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_REPORT_H
#define PGQ_REPORT_H

#include "postgres.h"

#define REPORT_TEXT_LEN		160

typedef struct NodeReport
{
	uint32		server_version; /* server_version_num; 0: the member does not
								 * report */
	uint32		sends_clear_text;	/* beyond this machine, and without TLS */
	uint32		clock_fenced;
	int64		clock_offset_us;	/* the other members' clocks minus its
									 * own, the median */
	uint64		disk_free;		/* of the fullest file system that it writes
								 * to, bytes */
	uint64		disk_size;
	uint64		certificate_expires;	/* seconds since 1970; 0: none in use */
	uint64		commits;		/* by its own sessions, since its start */
	uint64		conflicts;		/* of these, refused or aborted in favour of
								 * others */
	uint64		copied_bytes;	/* of tables that it gets from another member
								 * now */
	uint64		copy_total;
	char		copy_phase[16]; /* empty: it gets none */
	char		not_reached[REPORT_TEXT_LEN];	/* names of members */
	char		detail[REPORT_TEXT_LEN];	/* of its quorum.status */
} NodeReport;

/*
 * Fills in what layers above the Raft worker know. Called there once a second: must not
 * throw or block. Set while shared_preload_libraries are loaded.
 */
extern void (*node_fill_report) (NodeReport *report);

#endif							/* PGQ_REPORT_H */
