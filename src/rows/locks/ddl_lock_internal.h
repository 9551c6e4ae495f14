/*-------------------------------------------------------------------------
 *
 * ddl_lock_internal.h
 *		Shared memory and payload of DDL locks, between ddl_lock.c and
 *		ddl_lock_apply.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DDL_LOCK_INTERNAL_H
#define PGQ_DDL_LOCK_INTERNAL_H

#include "postgres.h"

#include "storage/condition_variable.h"
#include "storage/lock.h"
#include "storage/spin.h"

#include "lib/database_object.h"
#include "node/node.h"
#include "rows/locks/ddl_lock.h"

/* Beyond these, schema changes go without a DDL lock, and certification alone decides. */
#define DDL_LOCK_MAX_OWNERS 64	/* on one server */
#define DDL_LOCK_MAX_TABLES WS_MAX_TRUNCATE /* in the cluster; what fits one record */

#define DDL_LOCK_LEASE_US	INT64CONST(5000000) /* without an entry from the
												 * owner's server */
#define DDL_LOCK_RENEW_US	INT64CONST(1000000)

typedef enum DdlLockAction
{
	DDL_LOCK_ACQUIRE = 1,
	DDL_LOCK_RENEW,
	DDL_LOCK_RELEASE,
	DDL_LOCK_ACQUIRE_ACCESS,	/* also excludes readers of asynchronous
								 * tables */
	DDL_LOCK_CLAIM				/* without a table lock (rows/large/claim.c) */
} DdlLockAction;

/* A transaction of this server that holds DDL locks. */
typedef struct DdlLockOwner
{
	RaftXactId	xact_id;		/* node 0: free */
	DatabaseNumber database;
	VirtualTransactionId vxid;
	bool		ended;			/* without an entry: its locks are to be
								 * released */
	int64		deadline_us;	/* no renewal after it */
	int64		renewed_us;
} DdlLockOwner;

/* A locked table, as the apply worker of its database knows. */
typedef struct DdlLockTable
{
	DatabaseTable table;		/* id 0: free */
	RaftXactId	owner;
	LOCKMODE	mode;			/* NoLock: a claim */
	int64		until_us;
} DdlLockTable;

/*
 * All under mutex. owners: written by their sessions, and by the apply worker that has the
 * apply turn, which frees those that have ended. tables: each apply worker writes those of its
 * database, and a session that commits frees its own. Zero after a crash: this server forgets all DDL
 * locks, and those of its own sessions expire on the others.
 */
typedef struct DdlLockShared
{
	slock_t		mutex;
	DdlLockOwner owners[DDL_LOCK_MAX_OWNERS];
	int			ntables;		/* places in use, or freed by a session */
	DdlLockTable tables[DDL_LOCK_MAX_TABLES];
	int			nclaims;		/* of other members, in any database; a hint
								 * without the mutex */
	ConditionVariable released;
} DdlLockShared;

extern DdlLockShared *ddl_lock_shared;

/* Payload of an entry; palloc'ed. Keys only where it acquires, which it does in the caller's database. */
extern NodePart ddl_lock_payload(DatabaseNumber database, DdlLockAction action, RaftXactId owner,
								 const List *table_ids, uint64 snapshot_index);

/* NULL if there is none. The caller holds the mutex. */
extern DdlLockOwner *ddl_lock_find_owner(RaftXactId xact_id);

#endif							/* PGQ_DDL_LOCK_INTERNAL_H */
