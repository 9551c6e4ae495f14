/*-------------------------------------------------------------------------
 *
 * monitor.h
 *		Health reports, waits and the HTTP worker.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MONITOR_H
#define PGQ_MONITOR_H

#include "postgres.h"

#include "feature.h"
#include "node/chore.h"
#include "node/node.h"
#include "node/report.h"

/* server_settings.c */
extern void server_settings_shmem_init(void);
extern void server_settings_publish(void);	/* in the Raft worker */
extern uint64 server_settings_generation(void); /* rises with each reload */

/* drift.c */
extern void drift_shmem_init(void);
extern void drift_fill_report(NodeReport *report);
extern const Chore drift_chores[];
extern void drift_after_utility(Node *stmt, bool failed);
extern void drift_table_event(TableEvent event, Oid relid);

/* http.c */
extern void monitor_define_settings(void);
extern void monitor_register_worker(void);

#endif							/* PGQ_MONITOR_H */
