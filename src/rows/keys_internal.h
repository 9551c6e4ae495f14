/*-------------------------------------------------------------------------
 *
 * keys_internal.h
 *		Declarations shared by keyplan.c, key_portable.c and keys.c.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_KEYS_INTERNAL_H
#define PGQ_KEYS_INTERNAL_H

#include "postgres.h"

#include "rows/keys.h"

/* Makes values and names print alike in all sessions, until AtEOXact_GUC() with the result. */
extern int	keys_fix_settings(void);

/* key_portable.c */

/* Of column number `i` of an index; NULL for a plain column. */
extern Node *keys_stored_expression(Relation index, int i);

/* Narrows the method that the catalogs give for column number `i` of an index. */
extern HashMethod keys_portable_method(const KeyColumn *column, Oid type, Relation index, int i);

/* Names the table and the index. Indexes with expressions may share one. */
extern uint64 keys_portable_seed(uint32 table_id, Relation rel, Relation index);

/* Sets *inexact if different texts can have this hash. */
extern uint64 keys_hash_case_mapped(Datum value, bool to_lower, uint64 seed, bool *inexact);

#endif							/* PGQ_KEYS_INTERNAL_H */
