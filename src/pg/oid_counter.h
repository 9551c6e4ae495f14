/*-------------------------------------------------------------------------
 *
 * oid_counter.h
 *		Moving the server's OID counter, as pg_resetwal can.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_OID_COUNTER_H
#define PGQ_PG_OID_COUNTER_H

#include "postgres.h"

/*
 * OIDs are divided into ranges, which belong to 16 owners in turn. Advance the
 * counter to the next range of this owner, unless it is in one.
 */
extern void oid_counter_enter_range(uint32 owner);

#endif							/* PGQ_PG_OID_COUNTER_H */
