/*-------------------------------------------------------------------------
 *
 * credentials.h
 *		Credentials for authenticating members (credentials.c).
 *
 * These functions are for the Raft worker. An error has TP_TEXT_LEN bytes.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_CREDENTIALS_H
#define PGQ_CREDENTIALS_H

#include "node/raft_worker/worker.h"

extern bool credentials_load(Worker *w, char *error);
extern bool credentials_reload(Worker *w, char *error);
extern bool credentials_are_left_out(void);
extern bool credentials_secret_is_cluster_id(const Worker *w);
extern bool credentials_create(Worker *w, char *error);
extern bool credentials_offer(Worker *w, const uint8 *token, size_t token_len, char *error);
extern bool credentials_keep(const uint8 *token, size_t token_len, char *error);
extern void credentials_sql_password(const WireSqlLogin *login, char *password);

#endif							/* PGQ_CREDENTIALS_H */
