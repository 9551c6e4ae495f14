/*-------------------------------------------------------------------------
 *
 * row_code.h
 *		What a member has to evaluate to store a row of an asynchronous table.
 *
 * A row image has no generated columns and no index entries, and reading it
 * checks the domains inside of arrays, ranges and composite values. The merge
 * does all that as the table's owner, under fixed settings. A row for which it
 * fails is rejected, so the writer must not keep that row either.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_ROW_CODE_H
#define PGQ_ROW_CODE_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "features/async/row_image.h"

/* Both set layout->code. That of a writer has only what its settings and rights can affect. */
extern void row_code_for_merge(ImageLayout *layout, Relation rel);
extern void row_code_for_writer(ImageLayout *layout, Relation rel);

/* The part of layout->code that depends on what has changed. Without old values, all of it. */
extern List *row_code_affected(const ImageLayout *layout, const char **old_values, const char **new_values);

/* In a merge, for a row with its generated columns. The executor state must always be the same. */
extern void row_code_run(const List *code, EState *estate, TupleTableSlot *row);

/* In a writer: ERROR unless a merge will store this very row. */
extern void row_code_check(const List *code, Oid relid, TupleTableSlot *row);

#endif							/* PGQ_ROW_CODE_H */
