/*-------------------------------------------------------------------------
 *
 * log_secrets.h
 *		Keeping join tokens and passwords out of the server log.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_LOG_SECRETS_H
#define PGQ_LOG_SECRETS_H

#include "postgres.h"

/* For emit_log_hook. applying: this process runs another member's statements. */
extern void log_secrets_hide(ErrorData *edata, bool applying);
extern void log_secrets_hide_activity(void);

#endif							/* PGQ_LOG_SECRETS_H */
