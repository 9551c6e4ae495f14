/*-------------------------------------------------------------------------
 *
 * member_role.h
 *		The role that members use to log in to each other.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_ROLE_H
#define PGQ_MEMBER_ROLE_H

#include "postgres.h"

#define MEMBER_ROLE		"quorum_member"

/*
 * Set the role's password if needed. Apply worker only, outside a transaction.
 */
extern void member_role_work(void);

/* Compute the palloc'd response to a challenge. */
extern char *member_proof(const char *password, const char *nonce);

#endif							/* PGQ_MEMBER_ROLE_H */
