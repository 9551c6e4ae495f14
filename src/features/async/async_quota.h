/*-------------------------------------------------------------------------
 *
 * async_quota.h
 *		The limit on what is kept for the asynchronous tables of one owner.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ASYNC_QUOTA_H
#define PGQ_ASYNC_QUOTA_H

#include "postgres.h"

extern void async_quota_define_settings(void);

/* This session has just stored a change of that size; ERROR if the table's owner has too much. */
extern void async_quota_charge(Oid relid, Size change_size);

#endif							/* PGQ_ASYNC_QUOTA_H */
