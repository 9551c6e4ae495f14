/*-------------------------------------------------------------------------
 *
 * standby.h
 *		Physical standbys and WAL archives of a member.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STANDBY_H
#define PGQ_STANDBY_H

#include "postgres.h"

#include "node/report.h"

/* sync_standby.c */
extern void sync_standby_committed(uint64 index);
extern void sync_standby_wait(bool is_commit);

/* own_archive.c: two in the postmaster before it starts any process; in the maintenance worker; in the Raft worker */
extern void own_archive_identify(void);
extern void own_archive_check(void);
extern void own_archive_note(void);
extern void own_archive_report(NodeReport *report);

#endif							/* PGQ_STANDBY_H */
