/*-------------------------------------------------------------------------
 *
 * role_quota.h
 *		Limits on what one role stores in the extension's replicated tables.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROLE_QUOTA_H
#define PGQ_ROLE_QUOTA_H

#include "postgres.h"

typedef enum QuotaKind
{
	QUOTA_IDEMPOTENCY_KEYS,		/* in keys */
	QUOTA_SAGAS					/* in bytes */
} QuotaKind;

extern void role_quota_define_settings(void);
extern void role_quota_shmem_init(void);

/*
 * This transaction has just stored that much for the role; ERROR if it is too
 * much. With overdraft the limit is doubled, so that work can be finished.
 */
extern void role_quota_charge(QuotaKind kind, const char *role, int64 amount, bool overdraft);

#endif							/* PGQ_ROLE_QUOTA_H */
