/*-------------------------------------------------------------------------
 *
 * saga_dump.h
 *		No role may store a saga that would make a dump, or its restore, fail.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_SAGA_DUMP_H
#define PGQ_SAGA_DUMP_H

#include "postgres.h"

#include "access/htup.h"
#include "access/tupdesc.h"

/* For a row of quorum.saga or quorum.saga_step. One that was unfit before may stay so; old_row may be NULL. */
extern void saga_require_dumpable(HeapTuple row, HeapTuple old_row, TupleDesc desc);

#endif							/* PGQ_SAGA_DUMP_H */
