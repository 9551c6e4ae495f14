/*-------------------------------------------------------------------------
 *
 * status_log.h
 *		The status of a transaction, however old its id is.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_STATUS_LOG_H
#define PGQ_STATUS_LOG_H

#include "postgres.h"

#include "node/node.h"

/*
 * As node_ask_xact_status(), but it also asks the status log. On the one writer, a committed
 * transaction is visible when this returns.
 */
extern NodeXactStatus status_log_find(RaftXactId xact_id, bool decide, bool may_abort, char *role);

#endif							/* PGQ_STATUS_LOG_H */
