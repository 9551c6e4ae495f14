/*-------------------------------------------------------------------------
 *
 * read_only_display.h
 *		Showing a server as read-only without making it so.
 *
 * We replace the show hooks of three of PostgreSQL's own settings. SHOW,
 * pg_settings and the reports to the client go through them.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_READ_ONLY_DISPLAY_H
#define PGQ_PG_READ_ONLY_DISPLAY_H

#include "postgres.h"

/*
 * transaction_read_only, default_transaction_read_only and in_hot_standby show
 * "on" while the condition holds. It is also called outside of transactions.
 */
extern void read_only_display_install(bool (*condition) (void));

#endif							/* PGQ_PG_READ_ONLY_DISPLAY_H */
