/*-------------------------------------------------------------------------
 *
 * unchecked_input.h
 *		Reading rows with COPY's parser without checking their domains.
 *
 * For a column that is a domain, the parser gets a copy of the relcache entry
 * with the base type. For domains inside other types, we hide the constraints
 * in the type cache.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_PG_UNCHECKED_INPUT_H
#define PGQ_PG_UNCHECKED_INPUT_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "utils/relcache.h"

/* For BeginCopyFrom(): the same columns, without defaults, generated columns and domains. */
extern Relation unchecked_input_relation(Relation rel);

/* The domains anywhere within the relation's columns. */
extern List *unchecked_input_domains(Relation rel);

/*
 * Hides their constraints until the next invalidation of a constraint, so call
 * it before each row. Only for a process that never checks values of its own.
 * Each invalidation leaks a few hundred bytes.
 */
extern void unchecked_input_ignore(const List *domains);

#endif							/* PGQ_PG_UNCHECKED_INPUT_H */
