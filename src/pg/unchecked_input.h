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

#include "utils/relcache.h"

typedef enum CopyForm
{
	COPY_TEXT,
	COPY_BINARY,				/* strings are read as bytea, since they may be invalid in their encoding */
	COPY_PACKED					/* binary, and all columns are read as bytea */
} CopyForm;

/* For BeginCopyFrom(): the same columns, without defaults, generated columns and domains. */
extern Relation unchecked_input_relation(Relation rel, CopyForm form);

/*
 * In between, the domains anywhere within the relation's columns have no constraints.
 * The second has to be called after an error, too. A pair may leak a few hundred bytes.
 */
extern void unchecked_input_begin(Relation rel);
extern void unchecked_input_end(void);

#endif							/* PGQ_PG_UNCHECKED_INPUT_H */
