/*-------------------------------------------------------------------------
 *
 * delivery.h
 *		How a transaction reaches the other members.
 *
 * The writer of a record notes what is true of it. The rules of delivery.c
 * alone draw conclusions.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_DELIVERY_H
#define PGQ_DELIVERY_H

#include "postgres.h"

/* Each way includes those above it. A schema change is applied ahead in any case. */
typedef enum Delivery
{
	DELIVERY_LOG,				/* it needs no ahead session */
	DELIVERY_AHEAD,				/* it is applied before it is proposed */
	DELIVERY_CHECK_STATEMENTS,	/* a statement that fails there aborts it */
	DELIVERY_CHECK_ROWS			/* so does a row that cannot be stored */
} Delivery;

typedef enum DeliveryFact
{
	/* of a row */
	FACT_TEXT_VALUE = 1 << 0,	/* or the name of a partition */
	FACT_OBJECT_NAME = 1 << 1,	/* a value names a catalog object */
	FACT_FITS_COMPRESSED = 1 << 2,	/* an index takes a value only so */

	/* of a statement */
	FACT_TRUNCATION = 1 << 3,
	FACT_NESTED_STATEMENT = 1 << 4, /* issued while another one was running */
	FACT_ROW_WORK = 1 << 5,		/* it reads or writes rows on each member */
	FACT_ORDINARY_SCAN = 1 << 6,	/* rows that are local to each member */
	FACT_MAY_CALL_CODE = 1 << 9,	/* users' functions, on each member */
	FACT_SET_LOGGED = 1 << 10,	/* a member that has rows of its own stops at it */
	FACT_NEEDS_ALL = 1 << 11,	/* every member with tables has to confirm the trial */

	/* delivery_choose() finds these itself */
	FACT_REPLICATED_CHANGE = 1 << 7,
	FACT_SLOW = 1 << 8			/* or its rows are being sent already */
} DeliveryFact;

/* For the rest of the transaction; a rolled-back savepoint takes nothing back. */
extern void delivery_note(DeliveryFact fact);
extern bool delivery_has(DeliveryFact fact);

/* For a write set of that size. No setting turns off the trial of a schema change. */
extern Delivery delivery_choose(Size bytes, bool is_tried);

/*
 * How long an ahead session has to wait for a lock, in milliseconds. Normally 0: the session may
 * give up at once and leave the transaction to the apply worker.
 */
extern int	delivery_lock_wait_ms(void);

/* May its rows be applied ahead while it is still running (stream.c)? */
extern bool delivery_may_stream(void);

/* ---------- unreplicated.c: changes that the entry does not carry ---------- */

/*
 * Has the transaction changed what other sessions can see, but the write set does not show? That is
 * an ordinary, asynchronous or unlogged table, or a local large object.
 */
extern bool unreplicated_has_change(void);

/* The same, and it has changed nothing that is replicated. */
extern bool unreplicated_is_all(void);

/* At COMMIT: refuses such a transaction if its id has been given out. */
extern void unreplicated_check_id(void);

/*
 * The end of the safe time of the transaction's locks, by node_monotonic_us(), or 0. Until then it
 * may commit although the cluster has not checked them. src/xact/commit.c clears this, and reads it
 * after Feature.before_commit.
 */
extern int64 unreplicated_safe_until_us;

#endif							/* PGQ_DELIVERY_H */
