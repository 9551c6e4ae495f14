/*-------------------------------------------------------------------------
 *
 * next_type.h
 *		Choosing the OIDs of the next type, as pg_upgrade does.
 *
 * PostgreSQL takes them from global variables while IsBinaryUpgrade is set. That
 * flag also lets any role call functions that change the catalogs, so no user's
 * code may run while a choice is in force.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_NEXT_TYPE_H
#define PGQ_PG_NEXT_TYPE_H

#include "postgres.h"

typedef enum TypePart
{
	TYPE_ITSELF,
	TYPE_ARRAY,
	TYPE_MULTIRANGE,
	TYPE_MULTIRANGE_ARRAY,
	TYPE_PARTS
} TypePart;

/* The choice in force, or NULL. Only next_type_choose() changes it. */
extern const Oid *next_type_chosen;

/* TYPE_PARTS unused OIDs, or NULL to leave the choice to PostgreSQL again. */
extern void next_type_choose(const Oid *oids);

/*
 * The type cache assumes that an OID is never used twice. But a type that was rolled back can
 * be created again, on objects that have other OIDs by then. These two clear what would be stale.
 */
extern void next_type_created(const Oid *oids);
extern void next_type_transaction_end(bool is_abort);

#endif							/* PGQ_PG_NEXT_TYPE_H */
