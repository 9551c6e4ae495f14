/*-------------------------------------------------------------------------
 *
 * type_oids.h
 *		Equal OIDs of types on all members.
 *
 * Drivers look up the OID of hstore, or of an enum's array, once for the life of
 * their process. So with one writer the origin of a statement draws the OIDs of
 * base, enum, domain and range types, and its record carries them. A table sync
 * takes the source's. Where one is in use the member draws another, and
 * check_database() says so.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_TYPE_OIDS_H
#define PGQ_TYPE_OIDS_H

#include "postgres.h"

#include "catalog/objectaccess.h"

#include "feature.h"

/* In place of utility_execute(), for any statement that may create a type. */
extern void type_oids_execute(const Utility *u);

/*
 * The OIDs for what this transaction applies from now on; NULL: none. It is a list of
 * identifiers, with schema, name and TYPE_PARTS numbers for each type. has_schemas is for
 * the whole of a source's catalog.
 */
extern void type_oids_expect(const char *packed, bool has_schemas);

extern void type_oids_object_access(ObjectAccessType access);
extern void type_oids_transaction_end(bool is_abort);

#endif							/* PGQ_TYPE_OIDS_H */
