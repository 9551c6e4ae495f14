/*-------------------------------------------------------------------------
 *
 * member_role.h
 *		The role by which members of the cluster log in to each other's servers.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_MEMBER_ROLE_H
#define PGQ_MEMBER_ROLE_H

#include "postgres.h"

#define MEMBER_ROLE		"quorum_member"

/* The apply worker, outside a transaction: give the role its password, if that is due. */
extern void member_role_work(void);

/* What a member answers to a nonce; palloc'ed. */
extern char *member_proof(const char *password, const char *nonce);

#endif							/* PGQ_MEMBER_ROLE_H */
