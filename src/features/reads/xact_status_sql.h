/*-------------------------------------------------------------------------
 *
 * xact_status_sql.h
 *		Statuses of transactions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_XACT_STATUS_SQL_H
#define PGQ_XACT_STATUS_SQL_H

#include "postgres.h"

#include "node/chore.h"
#include "node/node.h"

extern int	quorum_xact_status_retention_s;

extern void xact_status_define_settings(void);
extern void xact_status_begin_cluster(void);

/* xact_id_owner.c */
extern void xact_id_code(RaftXactId xact_id, char code[NODE_XACT_CODE_LEN]);
extern bool xact_id_may_abort(RaftXactId xact_id, const char *code);
extern bool xact_id_may_be_foreign(RaftXactId xact_id, const char *code);

/* xact_status_chores.c */
extern const Chore xact_status_chores[];

#endif							/* PGQ_XACT_STATUS_SQL_H */
