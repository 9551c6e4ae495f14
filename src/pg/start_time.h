/*-------------------------------------------------------------------------
 *
 * start_time.h
 *		Setting what now(), CURRENT_DATE and 'today' mean.
 *
 * PostgreSQL lets a parallel worker take over its leader's times, and asserts
 * that it is one. We pretend to be.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_START_TIME_H
#define PGQ_PG_START_TIME_H

#include "postgres.h"

#include "datatype/timestamp.h"

extern void start_time_set(TimestampTz transaction_time, TimestampTz statement_time);

#endif							/* PGQ_PG_START_TIME_H */
