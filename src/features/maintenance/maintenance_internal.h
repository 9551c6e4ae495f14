/*-------------------------------------------------------------------------
 *
 * maintenance_internal.h
 *		What the files of this feature share.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MAINTENANCE_INTERNAL_H
#define PGQ_MAINTENANCE_INTERNAL_H

#include "postgres.h"

#include "feature.h"
#include "node/chore.h"
#include "node/report.h"
#include "nodes/nodes.h"
#include "rows/log_command.h"

/* ---------- request.c ---------- */

typedef enum ReplicateMaintenance
{
	REPLICATE_MAINTENANCE_OFF,
	REPLICATE_MAINTENANCE_ON,
	REPLICATE_MAINTENANCE_AUTO	/* with one writer */
} ReplicateMaintenance;

extern int	quorum_replicate_maintenance;

/* Is that Boolean option of a statement given, with that value? */
extern bool maintenance_option_is(List *options, const char *name, bool value);

/* Executes any utility statement of a session, and notes the maintenance that it has done. */
extern void maintenance_execute_and_request(const Utility *u);

/* ---------- schedule.c ---------- */

extern int	quorum_maintenance_warning_age_s;
extern const LogCommandInfo maintain_command;

extern void maintenance_shmem_init(void);
extern void maintenance_fill_report(NodeReport *report);

extern const Chore maintenance_chores[];

extern void maintenance_transaction_end(bool is_commit);

/* Grows when this process commits a transaction that has run a utility statement. */
extern uint64 maintenance_commit_count(void);

/* The log may be another one from now on, whose indexes begin again. */
extern void maintenance_forget_log(void);

/* Would the cluster's clients go unharmed if this member stopped to apply the log for a while? */
extern bool maintenance_member_is_spare(void);

#endif							/* PGQ_MAINTENANCE_INTERNAL_H */
