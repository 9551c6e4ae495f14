/*-------------------------------------------------------------------------
 *
 * new_enum_values.h
 *		Lets a transaction use the enum values that it has added so far.
 *
 * PostgreSQL forbids that by a list, which it forgets when the transaction
 * ends. The caller must know that none of these values gets into an index
 * that would outlast a rollback.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_NEW_ENUM_VALUES_H
#define PGQ_PG_NEW_ENUM_VALUES_H

#include "postgres.h"

#include "catalog/pg_enum.h"

static inline void
new_enum_values_allow(void)
{
	AtEOXact_Enum();
}

#endif							/* PGQ_PG_NEW_ENUM_VALUES_H */
