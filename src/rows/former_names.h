/*-------------------------------------------------------------------------
 *
 * former_names.h
 *		The names in a row's record, as they are at its place among the records.
 *
 * A row is captured at the end of its statement, but has that statement's command id.
 * It is therefore applied before the schema statements that a function or trigger has
 * run meanwhile, and must not use the names that those have given.
 *
 * All results are in the current memory context.
 *
 *-------------------------------------------------------------------------
 */
#ifndef PGQ_FORMER_NAMES_H
#define PGQ_FORMER_NAMES_H

#include "postgres.h"

/* A schema statement is recorded under this command. */
extern void former_names_note_statement(CommandId command);
extern void former_names_forget(void);	/* with the write set */

/* The names below are for a record of this command. */
extern void former_names_begin_row(CommandId command);

extern void former_names_of_relation(Oid relid, char **schema, char **name);

/* text is the value's present form, which is freed if it is an enum's and has been another. */
extern char *former_names_of_value(Oid output_function, Datum value, char *text);

#endif							/* PGQ_FORMER_NAMES_H */
