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

#include "node/node.h"
#include "node/report.h"

/* report.c */
extern void monitor_fill_report(NodeReport *report);

/* http.c */
extern void monitor_define_settings(void);
extern void monitor_register_worker(void);

#endif							/* PGQ_MONITOR_H */
