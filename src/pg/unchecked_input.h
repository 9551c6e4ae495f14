/*-------------------------------------------------------------------------
 *
 * unchecked_input.h
 *		Reading rows with COPY's parser without checking their domains.
 *
 * The parser gets a copy of the relcache entry in which all columns are bytea,
 * and the caller converts the values. For domains inside other types, we hide
 * the constraints in the type cache.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_UNCHECKED_INPUT_H
#define PGQ_PG_UNCHECKED_INPUT_H

#include "postgres.h"

#include "utils/relcache.h"

/*
 * For BeginCopyFrom(): the same columns, all of type bytea, and none with a default or generated.
 */
extern Relation unchecked_input_relation(Relation rel);

/*
 * In between, the domains anywhere within the relation's columns have no constraints.
 * The second has to be called after an error, too. A pair may leak a few hundred bytes.
 */
extern void unchecked_input_begin(Relation rel);
extern void unchecked_input_end(void);

#endif							/* PGQ_PG_UNCHECKED_INPUT_H */
